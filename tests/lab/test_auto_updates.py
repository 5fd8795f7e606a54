# SPDX-License-Identifier: Apache-2.0
"""The add-on updates, with a private registry. A run of its job is a night. With MIN_AGE=1s, an image is old enough if an earlier
run has seen it."""

from __future__ import annotations

import json
import time
from typing import Any

from containers import PASSWORD, USER, Image, give_podman, inside, podman, write_quadlet
from fleet import TOP, Cluster
from lab import wait_until
from pages import Reader, example
from test_alerts import Receiver, apply_alerts
from test_recovery import restore
from testing import lab_test

TOPIC = "containers"
MARK = "AutoUpdate=registry"
SERVICE = ("[Service]", "Restart=always", "[X-Fleet]", "UpdateWatchSec=3s")
COMPOSE = """services:
  web:
    image: {}
    restart: always
    labels: [io.containers.autoupdate=registry]
    x-fleet: {{UpdateWatchSec: 3s}}
"""


class Nights:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.host = cluster, cluster.hosts[0]
        self.registry = give_podman(cluster, private=True)
        self.digests: dict[str, str] = {}
        podman(self.host, "login", "--authfile=/root/auth.json", "-u", USER, "-p", PASSWORD, self.registry.address)
        self.ctl("set-credential", "registry-auth", "--file=/root/auth.json")

    def ctl(self, *arguments: str) -> str:
        return self.cluster.ctl(self.host, *arguments, timeout=300).stdout

    def listed(self, *arguments: str) -> Any:
        return json.loads(self.ctl(*arguments, "-o", "json"))

    def push(self, repository: str, version: str) -> str:
        """A bad version crashes, and its output tries to pass for something else."""
        crash = {"Cmd": ["/bin/sh", "-c", r"printf '\033[2J\n--clear\n$(touch /root/taken)\n'; exit 1"]}
        image = Image(version, config=crash if version.startswith("bad") else {})
        self.digests[version] = image.digest
        return self.registry.push(f"{repository}:1", image)

    def apply(self, name: str, image: str, *lines: str) -> None:
        write_quadlet(self.host, f"{name}/{name}.container", f"Image={image}", *lines)
        self.ctl("apply", f"/root/{name}")

    def add(self, *settings: str) -> None:
        self.host.run(["sh", "-c", 'cd /root && fleetctl add --now updates "$@"', "-", *(f"-E{each}" for each in settings)],
                      timeout=300)

    def night(self) -> str:
        time.sleep(1)
        self.ctl("start", "updates.service")
        report = next(notice["text"] for notice in self.listed("list-notices") if notice["topic"] == "updates")
        print(report)
        return str(report)

    def runs(self, unit: str) -> set[str]:
        hosts = {state["hostname"] for state in self.listed("list-units", unit) if state["active"] == "active"}
        return {inside(host, unit, "cat /www/index.html").strip() for host in self.cluster.hosts if host.name in hosts}

    def short(self, version: str) -> str:
        return self.digests[version].removeprefix("sha256:")[:12]

    def attempts(self, application: str) -> list[str]:
        messages = [release["message"] for release in reversed(self.listed("list-releases", application))]
        return [version for message in messages for version in self.digests if self.short(version) in message]

    def warnings(self) -> dict[str, str]:
        return {notice["name"]: f"{notice['topic']} {notice['text']}" for notice in self.listed("list-notices")
                if notice["state"] != "good"}

    def checks(self, repository: str) -> int:
        log = self.host.run(["journalctl", "-o", "cat", "-u", self.registry.UNIT]).stdout
        return sum(f'"GET /v2/{repository}/manifests/1 ' in line for line in log.splitlines())


@lab_test(tier="story", hosts=1, pages=["auto-updates.md"])
def test_the_guide_finds_a_newer_image(cluster: Cluster) -> None:
    registry, host = give_podman(cluster), cluster.hosts[0]
    host.write("/etc/containers/registries.conf.d/example.conf",
               f'[[registry]]\nprefix = "example.org"\nlocation = "{registry.address}"\ninsecure = true\n')
    registry.push("wiki:3", Image("old"))
    host.write("/root/wiki/wiki.container", example("auto-updates.md", "Image=") + "UpdateWatchSec=1s\n")
    cluster.ctl(host, "apply", "/root/wiki")
    registry.push("wiki:3", Image("new"))
    Reader(cluster, TOP / "docs/guide/auto-updates.md").follow()


# What happens by day, and what the wiki runs after the night. The other days change nothing.
MONTH = {
    2: ("v2", "v1"), 3: ("", "v2"),
    5: ("bad1", "v2"),
    9: ("move the job", "v2"),
    11: ("withdrawn", "v2"), 12: ("v2", "v2"),
    14: ("v3", "v2"), 15: ("refuse", "v2"), 18: ("accept", "v3"),
    20: ("bad2", "v3"),
    23: ("bad1", "v3"),
    26: ("v4", "v3"), 27: ("", "v4"),
}


@lab_test(tier="long", hosts=4, spare=1, deadline_s=900)
def test_a_month_of_nights(cluster: Cluster) -> None:
    receiver, nights = Receiver(cluster), Nights(cluster)
    image = nights.push("wiki", "v1")
    write_quadlet(nights.host, "wiki/migrate.container", f"Image={image}", MARK, "Exec=/bin/true", "[Service]", "Type=oneshot",
                  "[X-Fleet]", "RunOnce=yes")
    nights.apply("wiki", image, MARK, *SERVICE, "UpdateOnFailure=rollback", "Needs=migrate.service")
    apply_alerts(cluster, WEBHOOK_URL=f"{receiver.url}/hook", WEBHOOK_FORMAT="json")
    nights.add("MIN_AGE=1s")

    def alerts() -> list[dict[str, Any]]:
        return [change for request in receiver.requests("/hook") for change in json.loads(request["body"])["changes"]
                if change["state"] == "began"]

    failed = {**dict.fromkeys(range(6, 11), "bad1"), 21: "bad2", 22: "bad2"}
    version = "v1"
    for day in range(1, 31):
        event, version = MONTH.get(day, ("", version))
        if event == "move the job":
            cluster.ctl(nights.host, "transfer-leadership", cluster.others_of(cluster.wait_leader())[0].name)
        elif event in ("refuse", "accept"):
            user = USER if event == "accept" else "another"
            nights.host.run(["sed", "-i", f"s/^[a-z]*:/{user}:/", "/etc/lab-registry.htpasswd"])
        elif event:
            nights.push("wiki", event)
        report = nights.night()
        assert nights.runs("wiki.service") == {version}, (day, report)
        assert ("delayed: wiki/" in report) == (15 <= day < 18), (day, report)
        assert ("updated: wiki/" in report) == (day in (3, 18, 27)), (day, report)
        topics = [text.split()[0] for text in nights.warnings().values()]
        assert topics == ([f"update-failed.{nights.short(failed[day])}"] if day in failed else []), (day, nights.warnings())
        if day in (6, 21):
            receiver.wait(f"update-failed.{nights.short(failed[day])}", deadline_s=120)

    assert nights.attempts("wiki/") == ["v2", "bad1", "v3", "bad2", "v4"]
    expected = [[f"update-failed.{nights.short(bad)}"] for bad in ("bad1", "bad2")]
    assert [alert["parts"] for alert in alerts()] == expected, alerts()
    assert not any("\x1b" in alert["reason"] or "\n" in alert["reason"] for alert in alerts()), alerts()
    assert all(host.run(["test", "-e", "/root/taken"], check=False).returncode == 1 for host in cluster.hosts)
    nights.ctl("apply", "/root/wiki")
    assert nights.runs("wiki.service") == {"v4"} and nights.listed("list-releases", "wiki/")[0]["tag"] == "1"


@lab_test(tier="long", hosts=2, spare=1, deadline_s=600)
def test_a_bad_night_returns_with_the_data(cluster: Cluster) -> None:
    receiver, nights = Receiver(cluster), Nights(cluster)
    lines = (MARK, *SERVICE, "RollbackWithState=yes")
    write_quadlet(nights.host, "wiki/worker.container", f"Image={nights.push('worker', 'w1')}", *lines)
    nights.apply("wiki", nights.push("wiki", "v1"), "Volume=pages:/data", *lines)
    nights.ctl("exec", "wiki", "sh", "-c", "echo 1 >/data/schema")
    apply_alerts(cluster, WEBHOOK_URL=f"{receiver.url}/hook", WEBHOOK_FORMAT="json")
    nights.add("MIN_AGE=0")

    image = Image("bad", config={"Cmd": ["/bin/sh", "-c", "echo 2 >/data/schema; exit 1"]})
    nights.digests["bad"] = image.digest
    nights.registry.push("wiki:1", image)
    nights.push("worker", "w2")
    for _ in range(2):
        nights.night()
        assert nights.runs("wiki.service") == {"v1"} and nights.ctl("exec", "wiki", "cat", "/data/schema") == "1\n"
    receiver.wait(f"update-failed.{nights.short('bad')}", deadline_s=120)

    # The worker's image was not at fault.
    nights.push("wiki", "v2")
    assert "updated: wiki/" in nights.night()
    assert nights.runs("wiki.service") == {"v2"} and nights.runs("worker.service") == {"w2"}
    assert sorted(nights.attempts("wiki/")) == ["bad", "v2", "w2", "w2"]
    began = [change for request in receiver.requests("/hook") for change in json.loads(request["body"])["changes"]
             if change["state"] == "began"]
    assert [alert["parts"] for alert in began] == [[f"update-failed.{nights.short('bad')}"]], began

    # The failed data is still a warning, whose advice leaves the restore point of the good night.
    problems = json.loads(cluster.ctl(nights.host, "status", "-o", "json", check=False).stdout)["problems"]
    [advice] = [problem["advice"] for problem in problems if problem["kind"] == "old-data-kept"]
    assert "deleted" in nights.ctl(*advice.split()[1:])
    assert "would undo" in nights.ctl("rollback", "--with-state", "--dry-run", "wiki/")

    assert "Kept the restore point" in nights.ctl("destroy", "wiki/")
    assert "deleted the restore point" in nights.ctl("clean", "--what=moved", "wiki/")


@lab_test(tier="long", hosts=1, deadline_s=600)
def test_what_a_night_leaves_alone(cluster: Cluster) -> None:
    nights = Nights(cluster)
    image, host = nights.push("app", "v1"), nights.host
    host.write("/root/shop/compose.yaml", COMPOSE.format(nights.push("shop", "v1")))
    nights.ctl("apply", "/root/shop/compose.yaml")
    write_quadlet(host, "pair/pair@.container", f"Image={image}", MARK, *SERVICE, "Replicas=2")
    nights.ctl("apply", "/root/pair")
    nights.apply("data", image, MARK, "Volume=data:/data", *SERVICE)
    nights.apply("told", image, MARK, "Volume=told:/data", *SERVICE, "RollbackWithState=no")
    nights.apply("plain", image, *SERVICE)
    nights.apply("stopped", image, MARK, *SERVICE)
    nights.apply("pinned", f"{nights.registry.address}/app@{nights.digests['v1']}", MARK, *SERVICE)
    nights.ctl("stop", "stopped.service")
    write_quadlet(host, "alone.container", f"Image={image}", MARK, *SERVICE)
    nights.ctl("start", "/root/alone.container")
    nights.add("MIN_AGE=0")

    # One check serves all applications, and the release. Without a rule for failures, the add-on rolls back.
    nights.push("app", "v2")
    nights.push("shop", "bad")
    before = nights.checks("app")
    assert nights.night() == "checked 2 images; updated: pair/ told/; failed: shop/; held: data/ no application"
    assert nights.checks("app") == before + 1
    assert nights.runs("pair@1.service") == nights.runs("pair@2.service") == nights.runs("told.service") == {"v2"}
    assert all(nights.runs(f"{unit}.service") == {"v1"} for unit in ("shop-web", "data", "plain", "pinned", "alone"))
    assert nights.runs("stopped.service") == set() and "RollbackWithState=" in nights.warnings()["data.service"]

    # The memory is in the cluster's backup. A user's rollback holds.
    nights.ctl("rollback", "pair/")
    nights.ctl("backup", "--with-credentials", "/root/fleet.backup")
    host.systemctl("stop", "fleetd")
    host.run(["sh", "-c", "rm -rf /var/lib/fleet/*"])
    restore(cluster, host, "/root/fleet.backup")
    cluster.wait_ready()
    wait_until(lambda: {each["name"]: each["state"] for each in nights.listed("list-applications")}, 120, "the applications",
               accept=lambda states: states["shop"] == states["pair"] == "running")
    assert nights.night() == "checked 2 images; failed: shop/; held: data/ no application; waiting: pair/"
    assert nights.attempts("shop/") == ["bad"] and nights.runs("pair@1.service") == {"v1"}

    # A release gets the digest of the check, although the tag has moved since. One that no machine has named is refused.
    shop = nights.push("shop", "v3")
    ask = ["curl", "-sf", "--unix-socket", "/run/fleet.sock", "--json", "@-", "http://localhost/fleet/v1/pull"]
    reply: dict[str, Any] = {}
    for _ in range(100):
        body = {"release": True, "unit": "shop-web.service", "machineID": reply.get("machineID", "")}
        reply = json.loads(host.run(ask, input=json.dumps(body)).stdout)
        if "digest" in reply:
            break
    nights.push("shop", "v4")
    for digest, status in (("sha256:" + "0" * 64, 1), (nights.digests["v3"], 0)):
        host.write("/root/resolved.json", json.dumps({shop: reply | {"unit": "shop-web.service", "digest": digest}}))
        result = cluster.ctl(host, "release", "--resolved=/root/resolved.json", "shop/", check=False, timeout=120)
        assert result.returncode == status, result
    assert nights.runs("shop-web.service") == {"v3"}
    assert cluster.ctl(host, "release", "--tag=1", "shop/", check=False).returncode == 1
    nights.ctl("apply", "/root/shop/compose.yaml")
    assert nights.runs("shop-web.service") == {"v3"}

    host.write("/root/updates/updates.env", "MODE=notify\n")
    nights.ctl("apply", "/root/updates")
    nights.night()
    assert nights.runs("shop-web.service") == {"v3"}
    assert all("newer image" in nights.warnings()[f"{unit}.service"] for unit in ("plain", "shop-web")), nights.warnings()
    nights.ctl("destroy", "updates/")
    assert nights.listed("list-notices") == []
