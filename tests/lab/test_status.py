# SPDX-License-Identifier: Apache-2.0
"""fleetctl status APP/ of a Compose application: what a new user asks is on one screen."""

from __future__ import annotations

import json
import re

from compose_project import Project, service
from containers import Image
from fleet import Cluster
from lab import Host, wait_until
from publishing import prepare
from test_container_cluster import with_addresses
from testing import lab_test

TOPIC = "compose"
URL = "http://shop.example.test"
COMMIT = "git add -A && git -c user.name=a -c user.email=a@git.test commit -qm {} && git rev-parse --short=7 HEAD"
APPLY = "SUDO_USER=alice fleetctl apply compose.yaml"
FAILS = ["sh", "-c", "echo 'no such setting: COLOUR' >&2; exit 3"]


def screen(host: Host, columns: int, *parts: str, status: int = 0) -> str:
    """What a terminal shows, without its line breaks."""
    done = host.run(["script", "-qec", f"stty cols {columns} rows 50; fleetctl status shop/", "/dev/null"], input="",
                    check=False, timeout=90)
    lines = done.stdout.splitlines()
    text = " ".join(done.stdout.split())
    assert len(lines) <= 30 and max(map(len, lines)) <= columns, done.stdout
    assert done.returncode == status and all(re.search(part, text) for part in parts), f"{done.returncode}\n{done.stdout}"
    return text


def check(host: Host, *parts: str, status: int = 0) -> str:
    screen(host, 120, *parts, status=status)
    return screen(host, 80, *parts, status=status)


@lab_test(tier="long", hosts=3, deadline_s=1200, conf={"agent_ttl": "10s"})
def test_one_screen_tells_of_the_site_its_release_and_its_loss(cluster: Cluster) -> None:
    registry = with_addresses(cluster)
    web, plain = registry.push("web:1", Image("web")), registry.push("plain:1", Image("plain"))
    project = Project(cluster, "shop", {
        "web": service(web, volumes=["uploads:/uploads"], **{"x-fleet": {"Publish": URL, "UpdateOnFailure": "rollback"}}),
        "worker": service(plain, deploy={"replicas": 2}),
        "cache": service(plain),
        "db": service(plain, volumes=["data:/data"], stop_grace_period="2s",
                      **{"x-fleet": {"MirrorIntervalSec": "10s", "FailoverMaxLossSec": "2min"}}),
        "migrate": {"image": plain, "command": ["true"], "x-fleet": {"RunOnce": "yes"}},
    }, volumes={"data": {}, "uploads": {}})
    one = project.host
    for host in cluster.hosts:
        prepare(host)
    cluster.wait_voters(3)
    project.run("fleetctl add --now publish && git init -q . && git remote add origin https://git.test/acme/shop.git")
    first = project.run(COMMIT.format("first")).strip()
    project.run(APPLY)
    [home] = cluster.where("shop-web.service")
    text = check(one, "^● shop is up", f"{URL}/? responds with 200", f"Release: 1 by alice .* commit {first}",
                 f"does not survive the loss of {home.name}.*web has no mirror", r"worker running 2/2", r"migrate finished",
                 r"db on \w+; mirror on \w+.*; no backup", f"web on {home.name}; no mirror")
    assert "volume" not in text and "network" not in text, text
    project.run("fleetctl status", 0, "fleetctl status shop/")
    project.run("fleetctl status --full shop/", 0, f"{URL}", "shop-worker@2.service", "Main PID:")
    assert len(json.loads(project.run("fleetctl status -o json shop/"))) == 6

    project.file["services"]["web"]["environment"] = {"COLOR": "red"}
    second = project.run(COMMIT.format("second")).strip()
    project.run(f"{APPLY} --message='Make it red'")
    project.run("fleetctl notify backup --unit=shop-db.service --ttl=1d")
    check(one, "^● shop is up", f"Release: 2 by alice .* commit {second}.*Make it red", r"db on .*; backup \w+ ago")

    project.run("fleetctl notify queue --unit=shop-cache.service --severity=warning 'it is nearly full'")
    text = check(one, r"^● shop is up, but has \d warning", "cache warning 1/1", "Warning: shop-cache.service .*nearly full")
    assert "(running)" not in project.run("fleetctl status shop-cache", 0, "nearly full")
    project.run("fleetctl notify queue --unit=shop-cache.service --clear")

    project.file["services"]["web"]["command"] = FAILS
    third = project.run(COMMIT.format("third")).strip()
    project.run(APPLY, 1)
    wait_until(lambda: cluster.ctl(one, "status", "shop/"), 120, "the rollback")
    check(one, "^● shop is up, but", rf"Release: 3 \(failed, and rolled back\) by alice .* commit {third}",
          r"Why: shop-web.service: .*(status[ =]3|COLOUR)", "Last error: no such setting: COLOUR",
          f"Last good: 2 by alice .* commit {second}")
    project.run(re.findall(r"fleetctl journal -S .*", project.run("fleetctl status shop/"))[0], 0, "no such setting: COLOUR")

    # The frozen host is neither the leader nor the one that is asked.
    leader = cluster.leader()
    assert leader is not None
    silent = cluster.others_of(leader)[0]
    silent.systemctl("kill", "--kill-whom=main", "--signal=STOP", "fleetd.service")
    shown = cluster.ctl(leader, "status", "shop/", check=False, timeout=90).stdout
    silent.systemctl("kill", "--kill-whom=main", "--signal=CONT", "fleetd.service")
    assert f"responds with 200; not served by {silent.name}" in shown, shown

    asked = cluster.others_of(home)[0]
    home.power_cut()
    wait_until(lambda: cluster.ctl(asked, "status", "shop/", check=False, timeout=90).stdout, 120, "the loss of the home",
               accept=lambda shown: f"Cause: {home.name} is lost" in shown)
    text = check(asked, "^× shop is down", f"{URL}/? is down", f"{home.name} is lost", status=3)
    assert "web running" not in text, text
