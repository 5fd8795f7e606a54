# SPDX-License-Identifier: Apache-2.0
"""A leader's process ends: how the voters elect the next one, and how all hosts find it. And other overloads."""

from __future__ import annotations

import re
import subprocess
import sys

import faults
from fleet import PORT, TOP, Cluster, write_service
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "speed"
SHARED = True
ALONE = True
NEEDS = Needs(hosts=3)
HANG_S = 120


def dialled(host: Host) -> set[str]:
    """The addresses to whose cluster port the host has a connection."""
    lines = host.run(["ss", "-Htn", "state", "established", f"dport = :{PORT}"]).stdout.splitlines()
    return {line.split()[-1].rpartition(":")[0] for line in lines}


@lab_test(tier="ci", deadline_s=60)
def test_voters_do_not_wait_for_a_killed_leader(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    leader = cluster.wait_leader()
    one, two = cluster.others_of(leader)
    wait_until(lambda: two.ip in dialled(one) and one.ip in dialled(two), 10, "the followers to connect to each other")

    leader.run(["systemctl", "kill", "--signal=KILL", "fleetd"])
    cluster.ctl(one, "submit", write_service(one, "after.service"))
    assert any("has closed its connections" in host.journal("fleetd.service") for host in (one, two))


@lab_test(tier="long", deadline_s=300)
def test_a_thousand_hosts_lose_their_leader(cluster: Cluster) -> None:
    """With the benchmark's simulated hosts, beside the lab."""
    done = subprocess.run([sys.executable, "-B", TOP / "tests/bench/cluster.py", "--build", cluster.build, "--hosts=1000",
                           "--units=2000", "--leased=1000", "--phases=kill,freeze"],
                          capture_output=True, text=True, timeout=280)
    assert done.returncode == 0, done.stdout + done.stderr
    counts = r"([\d.]+) connections for each host, (\d+) elections, (\d+) units moved"
    killed, frozen = re.findall(counts, done.stdout)
    for calls, elections, moved in (killed, frozen):
        assert float(calls) < 8 and (elections, moved) == ("1", "0"), done.stdout
    assert done.stdout.count(" 0 of 1000 leases have expired") == 2, done.stdout


def survive(cluster: Cluster, *arguments: str) -> None:
    done = subprocess.run([sys.executable, "-B", TOP / "tests/bench/incidents.py", "--build", cluster.build, *arguments],
                          capture_output=True, text=True, timeout=280)
    assert done.returncode == 0, done.stdout + done.stderr


@lab_test(tier="long", deadline_s=300)
def test_a_leader_stands_still_and_returns(cluster: Cluster) -> None:
    survive(cluster, "standstill")


@lab_test(tier="long", deadline_s=300)
def test_all_voters_restart_together(cluster: Cluster) -> None:
    survive(cluster, "restart")


@lab_test(tier="long", deadline_s=300)
def test_leases_outlast_restarts_kills_and_a_rotation(cluster: Cluster) -> None:
    survive(cluster, "--hosts=1000", "rolling", "interrupted", "kills", "rotation")


@lab_test(tier="long", deadline_s=300)
def test_hosts_that_reboot_during_an_election_are_admitted(cluster: Cluster) -> None:
    survive(cluster, "--hosts=2000", "reboots")


@lab_test(tier="long", deadline_s=300)
def test_a_slow_leader_keeps_its_sessions(cluster: Cluster) -> None:
    survive(cluster, "slow")


@lab_test(tier="long", deadline_s=300)
def test_the_leader_is_killed_while_it_places(cluster: Cluster) -> None:
    survive(cluster, "filling")


@lab_test(tier="long", deadline_s=300)
def test_many_clients_depose_no_leader(cluster: Cluster) -> None:
    survive(cluster, "clients")


@lab_test(tier="long", deadline_s=300)
def test_a_follower_catches_up_during_writes(cluster: Cluster) -> None:
    survive(cluster, "behind")


@lab_test(tier="long", deadline_s=300)
def test_the_leader_runs_out_of_descriptors(cluster: Cluster) -> None:
    survive(cluster, "descriptors")


@lab_test(tier="long", deadline_s=240)
def test_writes_go_on_while_the_leaders_disk_hangs(cluster: Cluster) -> None:
    faults.install(cluster)
    for host in cluster.hosts:
        host.systemctl("restart", "fleetd")
        cluster.wait_ready(3)
    cluster.wait_voters(3)
    leader = cluster.wait_leader()
    other = cluster.others_of(leader)[0]
    faults.set_faults(leader, sync_ms=HANG_S * 1000)
    try:
        for name in ("first.service", "second.service"):
            unit = write_service(other, name, {"MachineID": other.machine_id})
            wait_until(lambda: cluster.ctl(other, "start", unit, check=False, timeout=HANG_S / 2).returncode == 0, HANG_S / 4,
                       f"{name} to start")
    finally:
        faults.set_faults(leader)
        leader.power_cut()
        leader.boot()
    cluster.wait_ready(3)
