# SPDX-License-Identifier: Apache-2.0
"""examples/git: a timer that applies a directory of a git repository."""

from __future__ import annotations

import json
import shutil
from typing import Any

from fleet import TOP, Cluster
from lab import Host, wait_until
from testing import NotHere, lab_test
from witness import lives

EXAMPLE = TOP / "examples" / "git"
REPOSITORY = "/srv/deploy"
SERVICE = "fleet-git@shop.service"
STATE = "/var/lib/fleet-git/shop"
PLAIN = "[Service]\nExecStart=/bin/sleep infinity\n"


def web(command: str) -> str:
    return f"[Service]\nExecStart={command}\n[X-Fleet]\nReplicas=2\nUpdateWatchSec=2s\nUpdateOnFailure=rollback\n"


def commit(host: Host, subject: str, files: dict[str, str | None]) -> None:
    for name, text in files.items():
        if text is None:
            host.run(["rm", "-r", f"{REPOSITORY}/{name}"])
        else:
            host.write(f"{REPOSITORY}/{name}", text)
    git = ["git", "-C", REPOSITORY, "-c", "user.name=test", "-c", "user.email=test@fleet.invalid"]
    host.run([*git, "add", "--all"])
    host.run([*git, "commit", "--quiet", "--message", subject])


def tick(host: Host) -> bool:
    return host.systemctl("start", SERVICE, check=False, timeout=300).returncode == 0


def results(host: Host) -> dict[str, tuple[str, str]]:
    return {unit["name"]: (unit["action"], unit["result"]) for unit in json.loads(host.read(f"{STATE}/result.json"))["units"]}


def revisions(cluster: Cluster) -> list[Any]:
    path = "http://fleet/fleet/v1/history/web@.service"
    return list(json.loads(cluster.hosts[0].run(["curl", "-sf", "--unix-socket", "/run/fleet.sock", path]).stdout)["revisions"])


@lab_test(hosts=3, deadline_s=600, long=True)
def test_a_timer_applies_a_repository(cluster: Cluster) -> None:
    if shutil.which("jq") is None:
        raise NotHere("jq is missing: tools/setup automation")
    host = cluster.hosts[0]
    cluster.wait_voters(3)
    host.run(["git", "init", "--quiet", "--initial-branch=main", REPOSITORY])
    commit(host, "first $(reboot) 'ü'",
           {"shop/web@.service": web("/bin/sleep 1d"), "shop/db.service": PLAIN, "shop/old.service": PLAIN})
    host.install(EXAMPLE / "fleet-git-apply", "/usr/local/bin/fleet-git-apply")
    for name in ("fleet-git@.service", "fleet-git@.timer"):
        host.install(EXAMPLE / name, f"/etc/systemd/system/{name}", 0o644)
    host.write("/etc/fleet-git/shop.conf", f"REPOSITORY=file://{REPOSITORY}\nDIRECTORY=shop\n")
    host.write(f"/etc/systemd/system/{SERVICE}.d/test.conf", "[Unit]\nStartLimitIntervalSec=0\n")
    host.systemctl("enable", "--now", "fleet-git@shop.timer")
    wait_until(lambda: host.run(["grep", " 0$", f"{STATE}/applied"]), 120, "the timer to apply the first commit")
    wait_until(lambda: host.show("fleet-git@shop.timer", "SubState"), 10, "the timer to wait again",
               accept=lambda state: state == "waiting")
    host.systemctl("stop", "fleet-git@shop.timer")  # From here on, the test decides when it ticks.
    assert results(host) == dict.fromkeys(("web@.service", "db.service", "old.service"), ("created", "ok"))
    assert revisions(cluster)[0]["message"].endswith(" first $(reboot) 'ü'")

    # A number from "scale" stays, and a removed file is pruned.
    cluster.ctl(host, "scale", "web@.service=3")
    commit(host, "second", {"shop/web@.service": web("/bin/sleep 2d"), "shop/old.service": None})
    assert tick(host)
    assert results(host) == {"web@.service": ("changed", "ok"), "db.service": ("unchanged", "ok"),
                             "old.service": ("destroyed", "ok")}
    units = ("web@*", "db.service", "old.service")
    running = lives(cluster.hosts, *units)
    assert sorted(running) == ["db.service", "web@1.service", "web@2.service", "web@3.service"], running

    # A person's rollback stays, also after a commit to another directory.
    cluster.ctl(host, "rollback", "web@.service", timeout=120)
    running, history = lives(cluster.hosts, *units), revisions(cluster)
    commit(host, "elsewhere", {"README": "text\n"})
    assert tick(host) and revisions(cluster) == history

    # Nothing is pruned without the repository, without the directory, or for an empty directory.
    host.run(["mv", REPOSITORY, f"{REPOSITORY}.away"])
    assert not tick(host)
    host.run(["mv", f"{REPOSITORY}.away", REPOSITORY])
    commit(host, "no directory", {"shop": None})
    assert not tick(host)
    commit(host, "no units", {"shop/README": "text\n"})
    assert not tick(host)
    assert lives(cluster.hosts, *units) == running and revisions(cluster) == history

    # A commit that the cluster has rolled back is not applied again, and the service stays failed.
    commit(host, "broken", {"shop/web@.service": web("/bin/false"), "shop/db.service": PLAIN})
    assert not tick(host) and results(host)["web@.service"] == ("changed", "rolled-back")
    running, history = lives(cluster.hosts, *units), revisions(cluster)
    assert not tick(host) and "broken have failed before" in host.journal(SERVICE)
    assert "web@.service: rolled-back: " in host.journal(SERVICE)
    assert lives(cluster.hosts, *units) == running and revisions(cluster) == history

    # A commit that has not reached the cluster is tried again.
    commit(host, "fixed", {"shop/web@.service": web("/bin/sleep 3d")})
    host.systemctl("stop", "fleetd")
    assert not tick(host)
    host.systemctl("start", "fleetd")
    cluster.wait_ready()
    assert tick(host) and results(host)["web@.service"] == ("changed", "ok")
    assert lives(cluster.hosts, "db.service")["db.service"] == running["db.service"]

    # A rollback stays, too, if the script has not seen the end of the rollout.
    count = len(revisions(cluster))
    commit(host, "cut off", {"shop/web@.service": web("/bin/sleep 4d")})
    host.systemctl("start", "--no-block", SERVICE)
    wait_until(lambda: len(revisions(cluster)) > count, 60, "the new revision")
    host.systemctl("kill", "--signal=KILL", SERVICE)
    cluster.ctl(host, "rollback", "web@.service", timeout=120)
    history = revisions(cluster)
    assert not tick(host) and "cut off was interrupted" in host.journal(SERVICE) and revisions(cluster) == history
    host.run(["rm", f"{STATE}/pending"])
    assert tick(host) and revisions(cluster) != history
