# SPDX-License-Identifier: Apache-2.0
"""A host's clock is wrong: the status says so, and its units run once."""

from __future__ import annotations

import json
import time

import clock
from fleet import Cluster
from lab import Host, Lab, wait_until
from testing import lab_test
from witness import assert_nothing_bounced, assert_stays, lives, start_jobs, wait_once_each

TOPIC = "faults"
NAMES = [f"job@{number}.service" for number in range(6)]
YEARS_S = 730 * 86400


def start_cluster(lab: Lab) -> Cluster:
    for host in lab.hosts:
        clock.install(host)
    cluster = Cluster(lab, {"agent_ttl": "4s"})
    cluster.start()
    return cluster


def wait_problems(cluster: Cluster, asked: Host, kind: str, wanted: dict[Host, str]) -> None:
    """Waits until exactly these hosts have a problem of that kind, with these words in their reasons."""
    def reasons() -> dict[str, str]:
        status = json.loads(cluster.ctl(asked, "status", "--output=json", check=False).stdout)
        return {each["machineID"]: each["reason"] for each in status["problems"] if each["kind"] == kind}

    wait_until(reasons, 30, f"{kind} of {wanted}", accept=lambda seen: len(seen) == len(wanted) and all(
        words in seen.get(host.machine_id, "") for host, words in wanted.items()))


@lab_test(tier="long", deadline_s=180)
def test_a_clock_that_is_years_ahead(lab: Lab) -> None:
    cluster = start_cluster(lab)
    before = start_jobs(cluster, NAMES)
    leader = cluster.wait_leader()
    host = cluster.others_of(leader)[0]
    others = cluster.others_of(host)
    clock.shift(host, YEARS_S)
    wait_problems(cluster, leader, "clock-wrong", {host: "730d ahead of the leader's clock"})
    leader.systemctl("restart", "fleetd")
    host.systemctl("restart", "fleetd")
    wait_problems(cluster, leader, "machine-hung", {host: "it refuses the handshake"})
    assert_stays(lambda: lives(cluster.hosts, "job@*"), 12, "who runs what")
    wait_problems(cluster, leader, "clock-wrong", {host: "730d ahead"})
    status = cluster.status(host)
    assert f"clock shows {time.gmtime(clock.wall_s(host)).tm_year}" in status and "fleetctl join" not in status, status
    clock.shift(host, -YEARS_S)
    assert_nothing_bounced(cluster, before)
    wait_problems(cluster, leader, "clock-wrong", {})

    clock.shift(host, YEARS_S)  # After a boot, none of its units runs there.
    host.power_cut()
    host.boot()
    wait_once_each(others, NAMES, 15)


@lab_test(tier="long", deadline_s=120)
def test_the_clock_of_the_leader_is_behind(lab: Lab) -> None:
    cluster = start_cluster(lab)
    cluster.wait_voters(3)
    leader = cluster.wait_leader()
    clock.shift(leader, -3600)
    wait_problems(cluster, leader, "clock-wrong", {leader: "1h behind the clocks of most machines"})
    clock.shift(leader, 3600)
    wait_problems(cluster, leader, "clock-wrong", {})
