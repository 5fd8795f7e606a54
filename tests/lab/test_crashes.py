# SPDX-License-Identifier: Apache-2.0
"""What counts as a crash, and that the count of restarts is systemd's."""

from __future__ import annotations

from fleet import Cluster, write_service
from lab import wait_until
from testing import Needs, lab_test

TOPIC = "observing"
SHARED = True
NEEDS = Needs(hosts=1)


def crashes(cluster: Cluster, unit: str) -> list[str]:
    return cluster.ctl(cluster.hosts[0], "events", unit, "--kind=unit.crashed").stdout.splitlines()


def restarts(cluster: Cluster, unit: str) -> str:
    return cluster.ctl(cluster.hosts[0], "list-units", "--no-legend", "--fields=restarts", unit).stdout.strip()


@lab_test(tier="long")
def test_an_exit_status_at_a_requested_stop_is_no_crash(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    for seconds in (1000, 1001):
        cluster.ctl(one, "apply", write_service(one, "jvm.service", {"UpdateWatchSec": "200ms"},
                                                f"/bin/sh -c \"trap 'exit 143' TERM; sleep {seconds} & wait\""))
    for verb in ["restart", "stop", "start"] * 15:  # What the host reports depends on when it reads systemd's signals.
        cluster.ctl(one, verb, "jvm")
    one.systemctl("kill", "--signal=KILL", "jvm.service")
    seen = wait_until(lambda: crashes(cluster, "jvm"), 15, "the real crash", accept=lambda lines: "KILL" in "".join(lines))
    assert len(seen) == 1, seen


@lab_test(tier="long")
def test_a_service_that_a_socket_would_start_can_crash(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    cluster.ctl(one, "load", write_service(one, "asked.service", service={"Restart": "on-failure"}))
    one.systemctl("start", "asked.service")
    cluster.wait_active("asked.service")
    one.systemctl("kill", "--signal=KILL", "asked.service")
    wait_until(lambda: crashes(cluster, "asked"), 15, "the event")


@lab_test(tier="long")
def test_the_count_of_restarts_outlives_fleetd(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    cluster.ctl(one, "start", write_service(one, "counted.service", service={"Restart": "always"}))
    one.systemctl("kill", "--signal=KILL", "counted.service")
    wait_until(lambda: restarts(cluster, "counted") == "1", 15, "the restart")
    one.systemctl("restart", "fleetd")
    cluster.wait_ready()
    cluster.wait_active("counted.service")
    assert restarts(cluster, "counted") == "1"


@lab_test(tier="long")
def test_following_ends_with_its_reader(cluster: Cluster) -> None:
    assert cluster.hosts[0].run(["sh", "-c", "fleetctl events -f -n 1 | head -n 1"], timeout=20).stdout
