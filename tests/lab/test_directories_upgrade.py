# SPDX-License-Identifier: Apache-2.0
"""A directory that 2.6.0 has applied is applied again after an upgrade, and no unit restarts, moves or stops."""

from __future__ import annotations

from lab import Lab, wait_until
from test_directories import QUICK, SLEEP, ctl, write
from test_versions import LEVEL_6, start_old, switch, wait_newest_level
from testing import lab_test
from witness import assert_stays, lives

TOPIC = "upgrades"
COUNT = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo %n >>/run/counted'\n"
NEVER = "[Timer]\nOnCalendar=2099-01-01 12:00\n"


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_an_unchanged_directory_changes_nothing_after_an_upgrade(lab: Lab) -> None:
    cluster, _ = start_old(lab, LEVEL_6, {"agent_ttl": "15s", "voters": "3"})
    one, two, three = cluster.hosts

    def counted() -> list[str]:
        return sorted(name for host in cluster.hosts for name in host.run(["cat", "/run/counted"], check=False).stdout.split())

    d = write(cluster, "old", {
        "u-first.service": f"[Unit]\nOnFailure=u-page.service u-spare.service\n{SLEEP}{QUICK}MachineID={one.name}\nAnnounce=80\n",
        "u-page.service": COUNT + QUICK, "u-spare.service": SLEEP + QUICK,
        "u-client.service": SLEEP + QUICK + "Needs=u-first\n",
        "u-listen.socket": f"[Socket]\nListenStream=127.0.0.1:4711\n{QUICK}MachineID={one.name}\n",
        "u-listen.service": SLEEP + QUICK,
        "u-backup.timer": NEVER + QUICK, "u-backup.service": COUNT,
        "u-night.timer": NEVER + "Unit=u-night.target\n" + QUICK, "u-night.target": "[Unit]\nWants=u-part.service\n",
        "u-part.service": COUNT + "RemainAfterExit=yes\n" + QUICK})
    ctl(cluster, "cordon", one.name)  # These units get other machines than their starters.
    ctl(cluster, "start", *(f"{d}/{name}" for name in ("u-spare.service", "u-part.service")))
    ctl(cluster, "uncordon", one.name)
    ctl(cluster, "cordon", two.name, three.name)  # A socket works only beside its service.
    ctl(cluster, "load", f"{d}/u-listen.service")
    ctl(cluster, "start", f"{d}/u-listen.socket")
    ctl(cluster, "start", "u-listen.service")
    ctl(cluster, "uncordon", two.name, three.name)
    ctl(cluster, "apply", d)
    before, runs = lives(cluster.hosts, "u-*"), counted()

    for host in (three, two, one):
        switch(cluster, host, cluster.build)
    wait_newest_level(cluster, one)
    [home] = cluster.where_truly("u-client.service")
    wait_until(lambda: home.show("u-client.service", "Environment"), 15, "the new drop-in for Needs=",
               accept=lambda text: "U_FIRST_SERVICE_PORT=80" in text)
    assert lives(cluster.hosts, "u-*") == before

    plan = ctl(cluster, "apply", "--dry-run", d).stdout
    said = ctl(cluster, "apply", d).stderr
    assert lives(cluster.hosts, "u-*") == before, plan
    assert_stays(lambda: lives(cluster.hosts, "u-*") == before, 3, "whether all units run on")
    assert counted() == runs and "restart" not in plan, plan
    assert "u-first.service starts it, but the two may be on different machines" in said, said
    assert ctl(cluster, "diff", d).stdout == ""
