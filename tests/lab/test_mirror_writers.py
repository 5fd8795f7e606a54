# SPDX-License-Identifier: Apache-2.0
"""Whatever fleet runs on mirrored data has the lease, is frozen in a round, and fails over with the data."""

from __future__ import annotations

import subprocess

from fleet import Cluster
from lab import Host, wait_until
from test_mirrors import AUTOMATIC, ask, check_failover, others, start_ledger, wait_rounds
from test_moves import DB, ctl, write
from test_versions import wait_newest_level
from testing import lab_test

TOPIC = "streams"
# A round fails unless it freezes this program.
SCRIBBLE = """#!/usr/bin/python3 -S
import sys, time
open(f"/run/began-{sys.argv[1]}", "w").close()
with open(f"/var/lib/db/{sys.argv[1]}", "ab", buffering=0) as file:
    while file.write(b"x"):
        time.sleep(0.002)
"""


def service(cluster: Cluster, name: str, *lines: str) -> str:
    return write(cluster, f"{name}.service", "[Service]", f"ExecStart=/usr/local/bin/scribble {name}", "TimeoutStopSec=2", *lines)


def has_lease(host: Host, unit: str) -> bool:
    return "fleet-lease.service" in host.show(unit, "BindsTo")


def start_writers(cluster: Cluster) -> tuple[Host, Host]:
    """The database, a second service, and a timer's job. Returns the home and the mirror."""
    for host in cluster.hosts:
        host.write("/usr/local/bin/scribble", SCRIBBLE, 0o755)
    home, mirror = start_ledger(cluster, *AUTOMATIC, "MachineMetadata=disk=ssd")
    ctl(cluster, "load", write(cluster, "clean.service", "[Service]", "Type=oneshot", "StateDirectory=db", "TimeoutStopSec=2",
                               "ExecStart=/bin/touch /var/lib/db/cleaned /run/cleaned", "[X-Fleet]", "RunOnce=yes"))
    ctl(cluster, "start", write(cluster, "clean.timer", "[Timer]", "OnCalendar=*:*:0/10", "AccuracySec=1s"),
        service(cluster, "second", "StateDirectory=db/logs"))
    return home, mirror


def cut_off(cluster: Cluster, home: Host, mirror: Host, *services: str) -> None:
    wait_rounds(cluster, 3)
    home.cut()
    cluster.wait_leader(other_than=home)
    wait_until(lambda: mirror.is_active(DB) or ask(cluster, "explain", DB), 90, "the failover", accept=lambda done: done is True)
    assert home.run(["pgrep", "-x", "scribble"], check=False).returncode == 1
    wait_until(lambda: all(map(mirror.is_active, services)) and (mirror.root / "run/cleaned").exists(), 60, "the writers")
    check_failover(cluster, home, mirror)


@lab_test(tier="long", hosts=3, deadline_s=400, conf={"metadata": "disk=ssd"})
def test_all_writers_fail_over_with_the_data(cluster: Cluster) -> None:
    home, mirror = start_writers(cluster)
    [third] = others(cluster, home, mirror)
    ctl(cluster, "start", service(cluster, "by-path", "ReadWritePaths=/var/lib/db"))
    ctl(cluster, "apply", service(cluster, "pinned", "StateDirectory=db", "[X-Fleet]", f"MachineID={home.machine_id}",
                                  "UpdateWatchSec=1"), says="stays behind in a failover")
    with home.popen(["fleetctl", "run", "--like=db", "scribble", "console"], stdin=subprocess.DEVNULL):
        try:
            wait_until((home.root / "run/began-console").exists, 30, "the console")
            cut_off(cluster, home, mirror, "second.service", "by-path.service")
        finally:
            home.power_cut()
    assert (mirror.root / "var/lib/db/console").exists() and not (mirror.root / "run/began-console").exists()
    assert not list(third.root.glob("run/began-*")) and not third.journal("clean.timer").count("clean.timer")


@lab_test(tier="long", hosts=3, deadline_s=400, conf={"metadata": "disk=ssd", "feature_level": "13"})
def test_an_upgrade_restarts_no_writer(cluster: Cluster) -> None:
    home, mirror = start_writers(cluster)
    ctl(cluster, "load", service(cluster, "long", "Type=oneshot", "StateDirectory=db"))
    home.systemctl("start", "--no-block", "long.service")
    wait_until((home.root / "run/began-long").exists, 30, "the long run")
    running = [DB, "second.service", "long.service", "clean.timer"]
    before = home.show_units(running, ["InvocationID", "ActiveState"])
    assert not has_lease(home, "clean.service")
    for host in cluster.hosts:
        cluster.configure(host, {"feature_level": None})
        host.systemctl("reload", "fleetd")
    wait_newest_level(cluster, home)
    wait_until(lambda: has_lease(home, "clean.service"), 30, "the lease of the idle job")
    wait_rounds(cluster, 3)
    assert home.show_units(running, ["InvocationID", "ActiveState"]) == before and not has_lease(home, "second.service")

    home.systemctl("stop", "long.service")
    ctl(cluster, "restart", "second.service")
    wait_until(lambda: has_lease(home, "long.service") and has_lease(home, "second.service"), 30, "the other leases")
    cut_off(cluster, home, mirror, "second.service")


@lab_test(tier="long", hosts=3, deadline_s=300, conf={"metadata": "disk=ssd"})
def test_writers_move_along_and_prepare_under_the_lease(cluster: Cluster) -> None:
    _, home = start_writers(cluster)
    ctl(cluster, "move", DB)
    wait_until(lambda: home.is_active("second.service") and home.is_active("clean.timer"), 60, "the writers to follow")
    ctl(cluster, "apply", "--no-block", service(
        cluster, "second", "StateDirectory=db/logs", "[X-Fleet]",
        "ExecPrepare=/bin/sh -c 'test ! -e /var/lib/db/rows.db || exec scribble prepare'"))
    wait_until((home.root / "run/began-prepare").exists, 30, "the preparation")
    wait_rounds(cluster, besides=home)
    home.cut()
    wait_until(lambda: home.run(["pgrep", "-x", "scribble"], check=False).returncode == 1, 60, "the end of all writers")
