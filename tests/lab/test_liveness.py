# SPDX-License-Identifier: Apache-2.0
"""A daemon that is silent is not a host that is dead: what runs there runs on, and is not started a second time."""

from __future__ import annotations

from fleet import Cluster
from lab import Host, wait_until
from testing import Needs, lab_test
from witness import assert_nothing_bounced, assert_stays, fleetd_pid, homes, lives, of_host, start_jobs, wait_once_each

TOPIC = "faults"
SHARED = True
AGENT_TTL_S = 4
NEEDS = Needs(hosts=3, conf={"agent_ttl": f"{AGENT_TTL_S}s"})
NAMES = [f"job@{number}.service" for number in range(9)]


def hangs_and_returns(cluster: Cluster, host: Host, seconds: float) -> None:
    before = start_jobs(cluster, NAMES)
    others = cluster.others_of(host)
    host.run(["systemctl", "kill", "--signal=STOP", "fleetd"])
    try:
        if seconds > AGENT_TTL_S + 8:
            wait_until(lambda: cluster.state_of(host, others[0]), seconds, f"{host.name} to be known to hang",
                       accept=lambda state: state == "hung")
        assert_stays(lambda: lives(cluster.hosts, "job@*"), seconds, "who runs what")
    finally:
        host.run(["systemctl", "kill", "--signal=CONT", "fleetd"])
    assert_nothing_bounced(cluster, before)


@lab_test(tier="slow", deadline_s=120)
def test_fleetd_of_the_leader_stopped_by_a_signal(cluster: Cluster) -> None:
    hangs_and_returns(cluster, cluster.wait_leader(), AGENT_TTL_S + 9)


@lab_test(tier="long", deadline_s=120)  # The next but three sees a hung follower, too.
def test_fleetd_of_a_follower_stopped_by_a_signal(cluster: Cluster) -> None:
    hangs_and_returns(cluster, cluster.others_of(cluster.wait_leader())[0], 15)


@lab_test(tier="long", deadline_s=180)
def test_fleetd_stopped_on_purpose_for_long(cluster: Cluster) -> None:
    """Of a follower and of the leader: with systemctl stop, for twice the ttl after that is known."""
    for pick in (lambda leader: cluster.others_of(leader)[0], lambda leader: leader):
        before = start_jobs(cluster, NAMES)
        host = pick(cluster.wait_leader())
        others = cluster.others_of(host)
        host.systemctl("stop", "fleetd")
        wait_until(lambda: cluster.state_of(host, others[0]), 20, f"{host.name} to be known as stopped",
                   accept=lambda state: state == "stopped")
        assert_stays(lambda: lives(cluster.hosts, "job@*"), 2 * AGENT_TTL_S, "who runs what")
        host.systemctl("start", "fleetd")
        assert_nothing_bounced(cluster, before)


@lab_test(tier="slow", deadline_s=120)
def test_a_host_that_dies_while_its_fleetd_is_stopped(cluster: Cluster) -> None:
    before = start_jobs(cluster, NAMES)
    host = cluster.others_of(cluster.wait_leader())[0]
    others = cluster.others_of(host)
    host.systemctl("stop", "fleetd")
    host.power_cut()
    after = wait_once_each(others, NAMES, AGENT_TTL_S + 5)
    kept = of_host(before, *others)
    assert {unit: after[unit] for unit in kept} == kept
    host.boot()
    cluster.wait_ready(3)


@lab_test(tier="ci", deadline_s=120)
def test_a_host_that_is_shut_down_in_order(cluster: Cluster) -> None:
    """fleetd is stopped then, too, but not only fleetd: its units are placed on others."""
    start_jobs(cluster, NAMES)
    host = cluster.others_of(cluster.wait_leader())[0]
    host.reboot()
    wait_once_each(cluster.hosts, NAMES, AGENT_TTL_S + 15)
    cluster.wait_ready(3)


@lab_test(tier="ci", deadline_s=120)
def test_leader_host_frozen(cluster: Cluster) -> None:
    before = start_jobs(cluster, NAMES)
    frozen = cluster.wait_leader()
    others = cluster.others_of(frozen)
    frozen.freeze()
    try:
        assert_stays(lambda: lives(others, "job@*"), 3 * AGENT_TTL_S, "who runs what")
    finally:
        frozen.thaw()
    assert_nothing_bounced(cluster, before)


@lab_test(tier="slow", deadline_s=120)
def test_a_hung_host_that_dies_is_replaced(cluster: Cluster) -> None:
    before = start_jobs(cluster, NAMES)
    host = cluster.others_of(cluster.wait_leader())[0]
    others = cluster.others_of(host)
    host.run(["systemctl", "kill", "--signal=STOP", "fleetd"])
    wait_until(lambda: cluster.state_of(host, others[0]), 20, f"{host.name} to be known to hang",
               accept=lambda state: state == "hung")
    host.power_cut()
    after = wait_once_each(others, NAMES, AGENT_TTL_S + 8)
    kept = of_host(before, *others)
    assert {unit: after[unit] for unit in kept} == kept
    host.boot()
    cluster.wait_ready(3)


@lab_test(tier="long", deadline_s=120)
def test_a_hung_host_dies_and_another_one_has_its_address(cluster: Cluster) -> None:
    """Then somebody accepts connections at its address, but that proves nothing."""
    before = start_jobs(cluster, NAMES)
    host, heir = cluster.others_of(cluster.wait_leader())
    others = cluster.others_of(host)
    host.run(["systemctl", "kill", "--signal=STOP", "fleetd"])
    wait_until(lambda: cluster.state_of(host, others[0]), 20, f"{host.name} to be known to hang",
               accept=lambda state: state == "hung")
    host.power_cut()
    device = heir.run(["sh", "-c", f"ip -o -4 address show to {heir.ip} | awk '{{ print $2 }}'"]).stdout.strip()
    heir.run(["ip", "address", "add", f"{host.ip}/24", "dev", device])
    try:
        for other in others:
            other.run(["ip", "neighbour", "flush", "to", host.ip])
        after = wait_once_each(others, NAMES, AGENT_TTL_S + 8)
        assert cluster.state_of(host, others[0]) == "lost"
    finally:
        heir.run(["ip", "address", "del", f"{host.ip}/24", "dev", device])
    kept = of_host(before, *others)
    assert {unit: after[unit] for unit in kept} == kept
    host.boot()
    for other in others:
        other.run(["ip", "neighbour", "flush", "to", host.ip])
    cluster.wait_ready(3)


@lab_test(tier="ci", deadline_s=120)
def test_a_host_that_reboots_within_the_ttl(cluster: Cluster) -> None:
    """Nobody has missed it, but nothing runs there any more: its units are started again, there and at once."""
    before = start_jobs(cluster, NAMES)
    host = cluster.others_of(cluster.wait_leader())[0]
    mine = of_host(before, host)
    host.power_cut()
    host.boot()
    wait_until(lambda: homes([host], "job@*"), AGENT_TTL_S + 10, "its units to run again",
               accept=lambda seen: sorted(seen) == sorted(mine))
    after = wait_once_each(cluster.hosts, NAMES, 10)
    kept = of_host(before, *cluster.others_of(host))
    assert {unit: after[unit] for unit in kept} == kept
    assert fleetd_pid(host)


SLOWLY = "for i in 1 2 3; do kill -STOP $0; sleep 11; kill -CONT $0; sleep 0.03; done; kill -STOP $0"


@lab_test(tier="long", deadline_s=180)
def test_a_slow_fleetd_is_killed_and_nothing_starts(cluster: Cluster) -> None:
    """As on a host without free memory: fleetd runs only for moments, and neither it nor the stand-in starts in time."""
    before = start_jobs(cluster, NAMES)
    host = cluster.others_of(cluster.wait_leader())[0]
    others = cluster.others_of(host)
    host.write("/run/systemd/system/fleetd.service.d/slow.conf", "[Service]\nExecStartPre=/bin/sleep 100\n")
    host.write("/run/systemd/system/fleet-stand-in.service.d/slow.conf", "[Service]\nExecStartPre=/bin/sleep 80\n")
    host.systemctl("daemon-reload")
    with host.popen(["sh", "-c", SLOWLY, str(fleetd_pid(host))]) as slowly:
        while slowly.poll() is None:
            assert_stays(lambda: lives(cluster.hosts, "job@*"), 2, "who runs what")
    assert_stays(lambda: lives(cluster.hosts, "job@*"), 3 * AGENT_TTL_S, "who runs what")
    host.systemctl("kill", "--signal=KILL", "fleetd")
    assert_stays(lambda: lives(cluster.hosts, "job@*"), 4 * AGENT_TTL_S, "who runs what")
    assert lives(cluster.hosts, "job@*") == before and cluster.state_of(host, others[0]) == "hung"
    host.power_cut()
    wait_once_each(others, NAMES, AGENT_TTL_S + 8)
    host.boot()
    cluster.wait_ready(3)


@lab_test(tier="ci")
def test_the_daemons_are_protected_up_to_the_root(cluster: Cluster) -> None:
    """The kernel protects a service only as far as its slices are protected."""
    host, daemons = cluster.hosts[0], ("fleetd.service", "fleet-lease.service", "fleet-stand-in.service")
    assert {host.show(unit, "Slice") for unit in daemons} == {"fleetd.slice"}
    assert host.show("fleetd.service", "ControlGroup") == "/fleetd.slice/fleetd.service"
    assert int(host.show("fleetd.slice", "CPUWeight")) > 100
    for protection in ("MemoryMin", "MemoryLow"):
        shares = [int(host.show(unit, protection)) for unit in daemons]
        assert min(shares) > 0 and sum(shares) <= int(host.show("fleetd.slice", protection))
