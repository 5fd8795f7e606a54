# SPDX-License-Identifier: Apache-2.0
"""Commands that take an application's name."""

from __future__ import annotations

import json
import re

from containers import Image, give_podman, podman
from fleet import TOP, Cluster
from lab import Lab, wait_until
from pages import Reader, form, on_terminal
from testing import lab_test

TOPIC = "compose"
SLEEP = "[Service]\nExecStart=/bin/sh -c 'echo I am %n; exec sleep infinity'\n"
COMMAND = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo %n >>/run/ran'\n"
QUICK = "[X-Fleet]\nUpdateWatchSec=100ms\n"
FILES = {
    "shop/db.service": f"[Unit]\nOnFailure=alert.service\n{SLEEP}StateDirectory=db\nLoadCredential=own\n"
                       f"LoadCredential=common\n{QUICK}",
    "shop/web@.service": f"{SLEEP}StateDirectory=web-%i\n{QUICK}Replicas=2\nSticky=no\n",
    "shop/alert.service": COMMAND,
    "shop/dump.service": COMMAND,
    "shop/dump.timer": "[Timer]\nOnCalendar=2099-01-01\n",
    "shop/migrate.service": f"{COMMAND}[X-Fleet]\nRunOnce=yes\n",
    "a/deploy/one.service": f"{SLEEP}LoadCredential=common\n{QUICK}",
    "b/deploy/two.service": SLEEP + QUICK,
    "wiki/db.service": SLEEP,
}


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_commands_take_a_name(cluster: Cluster) -> None:
    host, other = cluster.hosts

    def ctl(*words: str, status: int = 0) -> str:
        """On the host that has none of the directories."""
        done = cluster.ctl(other, *words, check=False)
        assert done.returncode == status, done
        return done.stdout + done.stderr

    def terminal(command: str, status: int = 0) -> str:
        code, text = on_terminal(host, command, as_person=True)
        assert code == status, text
        return text

    def wait_state(name: str, state: str) -> None:
        wait_until(lambda: json.loads(ctl("list-applications", "-o", "json")), 30, f"{name} to be {state}",
                   accept=lambda rows: [row["state"] for row in rows if row["name"] == name] == [state])

    def pids(unit: str) -> list[int]:
        return [one.main_pid(unit) for one in cluster.where_truly(unit)]

    for one in cluster.hosts:
        one.run(["sh", "-c", "mount --make-rshared / && touch /run/ran"])
    for path, text in FILES.items():
        host.write(f"/root/{path}", text)
    for name in ("own", "common"):
        cluster.ctl(host, "set-credential", name, input="secret")
    terminal("fleetctl apply shop a/deploy b/deploy")
    bystander = pids("one.service")
    wait_state("shop", "running")
    for words in (["status", "--full"], ["list-units"], ["list-unit-files"], ["events"], ["journal", "-n100"], ["top"]):
        text = ctl(*words, "shop/")
        assert "web@2.service" in text and "db.service" in text and "one.service" not in text, (words, text)
        assert "Application shoe/ not found" in ctl(*words, "shoe/", status=4)

    ctl("stop", "db")
    assert "shop is degraded: db.service: it is stopped" in ctl("status", "shop/", status=3)
    for verb in ("stop", "unload"):
        ctl(verb, "shop/")
        wait_state("shop", "stopped")
        assert not pids("web@1.service")
        ctl("start", "shop/")
        wait_state("shop", "running")
    before = pids("web@1.service")
    ctl("restart", "shop/")
    assert pids("web@1.service") not in ([], before)
    assert host.read("/run/ran") + other.read("/run/ran") == "migrate.service\n"

    # A follower gets a unit that is added later.
    other.run(["systemd-run", "--unit=follower", "fleetctl", "journal", "-f", "shop/"])
    wait_until(lambda: "db.service" in other.journal("follower.service", 50), 30, "the first lines")
    host.write("/root/shop/late.service", SLEEP + QUICK)
    terminal("fleetctl apply shop")
    wait_until(lambda: "I am late.service" in other.journal("follower.service", 50), 30, "the new unit's line")
    other.systemctl("stop", "follower")

    # Another directory, and a renamed one.
    before = pids("db.service")
    for command, status in (("apply wiki", 1), ("apply --dry-run wiki", 1), ("apply --prune wiki", 1), ("diff wiki", 1),
                            ("verify --fatal-warnings wiki", 1), ("apply --dry-run wiki >/dev/null", 0),
                            ("apply --dry-run wiki/db.service", 0)):
        assert "db.service: it belongs to application shop" in terminal(f"fleetctl {command}", status), command
    terminal("mv shop store && fleetctl apply --force store && cd store && fleetctl list-units ./")
    ctl("status", "shop/", status=4)
    for one in cluster.hosts:
        one.systemctl("restart", "fleetd")
    cluster.wait_ready()
    wait_state("store", "running")
    assert pids("db.service") == before

    terminal("fleetctl apply --as=staging wiki")
    wait_state("staging", "running")
    assert terminal("fleetctl destroy staging/").split() == ["Destroyed", "staging-db.service"]

    # Two directories with one name. A repeated command does not reach the other one.
    assert "/root/a/deploy/" in ctl("destroy", "deploy/", status=1)
    terminal("cd b && fleetctl destroy deploy/")
    assert "not from /root/b/deploy" in terminal("cd b && fleetctl destroy deploy/", 1)
    ctl("destroy", "b/deploy/", status=4)

    [home] = cluster.where_truly("db.service")
    text = ctl("destroy", "store/")
    assert f"/var/lib/db on {home.name}" in text and "rm -rf /var/lib/web-2" in text and "common; one.service uses" in text, text
    for command in re.findall(r"to delete it: fleetctl (.*)", text):
        ctl(*command.split())
    home.run(["test", "!", "-e", "/var/lib/db"])
    assert ctl("list-credentials", "--no-legend", "--fields=name") == "common\n"
    assert ctl("list-unit-files", "--no-legend", "--fields=unit") == "one.service\n" and pids("one.service") == bystander


@lab_test(tier="long", hosts=1, deadline_s=300)
def test_a_pod_with_a_volume_and_a_url(cluster: Cluster) -> None:
    [host] = cluster.hosts
    registry = give_podman(cluster)
    registry.push("plain:1", Image("plain"))
    host.write("/root/blog/blog.pod", f"[Pod]\n{QUICK}")
    host.write("/root/blog/rows.container",
               f"[Container]\nImage={registry.address}/plain:1\nPod=blog.pod\nVolume=rows:/rows\nStopTimeout=1\n")
    for verb in ("apply", "stop", "start", "restart"):
        cluster.ctl(host, verb, "/root/blog/", timeout=120)
    wait_until(lambda: cluster.ctl(host, "status", "blog/"), 30, "the application to run")

    cluster.ctl(host, "set", "service_network=10.96.0.0/24")
    host.write("/root/blog/site.service", "[Service]\nExecStart=systemd-socket-activate --accept --listen=81 /bin/true\n"
                                          f"{QUICK}Announce=81\nPublish=https://blog.example\n")
    cluster.ctl(host, "apply", "/root/blog/", check=False)
    wait_until(lambda: cluster.ctl(host, "list-applications").stdout, 30, "the URL",
               accept=lambda text: "degraded" in text and "https://blog.example (no proxy" in text)

    text = cluster.ctl(host, "destroy", "blog/").stdout
    # The command is Podman's until the machine has reported the volume.
    [command] = re.findall(r"Kept the volume rows .* to delete it(?: there)?: (.*)", text)
    assert "rows" in podman(host, "volume", "ls")
    host.run(command.split())
    assert "rows" not in podman(host, "volume", "ls")


@lab_test(tier="story", pages=["applications.md"])
def test_guide_applications(lab: Lab) -> None:
    Reader(form(lab), TOP / "docs/guide/applications.md").follow()
