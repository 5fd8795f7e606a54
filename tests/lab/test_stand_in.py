# SPDX-License-Identifier: Apache-2.0
"""A fleetd that cannot start is not a lost host: something answers for it (programs/stand_in/stand_in.c), so nothing runs twice; and a
host that is lost while its fleetd is dead, or that was booted without fleetd, is told apart from that."""

from __future__ import annotations

import time

from fleet import Cluster, write_service
from lab import Host, wait_until
from testing import Needs, lab_test
from witness import Life, assert_nothing_bounced, assert_stays, homes, lives, of_host, start_jobs, wait_once_each

TOPIC = "faults"
SHARED = True
AGENT_TTL_S = 4
NEEDS = Needs(hosts=3, conf={"agent_ttl": f"{AGENT_TTL_S}s"})
NAMES = [f"job@{number}.service" for number in range(6)]
LONG_S = 3 * AGENT_TTL_S + 2  # Without anybody who answers, the units run elsewhere after about 5 s.

BREAK_PROGRAM = "cp /usr/sbin/fleetd /root/fleetd && printf '#!/bin/sh\\nexit 1\\n' >/usr/sbin/fleetd.new && " \
                "chmod 755 /usr/sbin/fleetd.new && mv /usr/sbin/fleetd.new /usr/sbin/fleetd"
MEND_PROGRAM = "mv /root/fleetd /usr/sbin/fleetd"


def kill(host: Host) -> None:
    host.systemctl("kill", "--signal=KILL", "fleetd")


def runs_on(cluster: Cluster, host: Host, before: dict[str, list[Life]]) -> None:
    """fleetd is dead on this host, and is started in vain once a second."""
    assert_stays(lambda: lives(cluster.hosts, "job@*"), LONG_S, "who runs what")
    assert lives(cluster.hosts, "job@*") == before
    assert cluster.state_of(host) == "hung"


@lab_test(tier="slow", deadline_s=120)
def test_a_program_that_ends_at_once(cluster: Cluster) -> None:
    """The fleetd before it was of a version that knew nothing of stand-ins, and has left no note for one."""
    before = start_jobs(cluster, NAMES)
    host = cluster.others_of(cluster.wait_leader())[0]
    one = cluster.others_of(host)[0]
    host.run(["rm", "/run/fleet/stand-in.conf"])
    host.run(["sh", "-c", BREAK_PROGRAM])
    kill(host)
    runs_on(cluster, host, before)
    unit = next(iter(of_host(before, host)))
    said = cluster.ctl(one, "explain", unit, check=False)
    assert f"fleetd does not respond on {host.name}" in said.stdout + said.stderr, said
    assert f"fleetd does not respond on {host.name}" in cluster.ctl(one, "list-machines").stderr
    host.run(["sh", "-c", MEND_PROGRAM])
    assert_nothing_bounced(cluster, before)


@lab_test(tier="long", deadline_s=120)
def test_a_configuration_that_cannot_be_used(cluster: Cluster) -> None:
    """fleetd ends later then: it has asked for the port each time. And the leader's fleetd is the one that is dead."""
    before = start_jobs(cluster, NAMES)
    host = cluster.wait_leader()
    cluster.configure(host, {"cluster_listen": "192.0.2.1:7390"})
    kill(host)
    runs_on(cluster, host, before)
    cluster.configure(host)
    assert_nothing_bounced(cluster, before)


@lab_test(tier="long", deadline_s=120)
def test_data_that_are_damaged(cluster: Cluster) -> None:
    """fleetd ends later still: it listens already."""
    before = start_jobs(cluster, NAMES)
    host = cluster.others_of(cluster.wait_leader())[0]
    host.run(["sh", "-c", "cd /var/lib/fleet && cp -a raft /root/raft && for f in raft/metadata*; do echo damaged >$f; done"])
    kill(host)
    runs_on(cluster, host, before)
    assert int(host.show("fleetd", "NRestarts")) > 3
    host.run(["sh", "-c", "systemctl stop fleetd; cd /var/lib/fleet && rm -rf raft && cp -a /root/raft raft"])
    host.systemctl("start", "fleetd")
    assert_nothing_bounced(cluster, before)


@lab_test(tier="long", deadline_s=120)
def test_a_fleetd_that_takes_long_to_start(cluster: Cluster) -> None:
    """It has taken the port over from the stand-in, and cannot say anything before it has read its data."""
    before = start_jobs(cluster, NAMES)
    host = cluster.others_of(cluster.wait_leader())[0]
    host.run(["sh", "-c", BREAK_PROGRAM])
    kill(host)
    wait_until(lambda: cluster.state_of(host), 20, f"{host.name} to be known to hang", accept=lambda state: state == "hung")
    host.run(["mkfifo", "/var/lib/fleet/superseded"])  # fleetd reads it, and waits for that as for a slow disk.
    host.run(["sh", "-c", MEND_PROGRAM])
    runs_on(cluster, host, before)
    for _ in range(4):  # It ends after all, and begins anew.
        kill(host)
        assert_stays(lambda: lives(cluster.hosts, "job@*"), AGENT_TTL_S + 3, "who runs what")
    host.run(["rm", "/var/lib/fleet/superseded"])
    kill(host)
    assert_nothing_bounced(cluster, before)


@lab_test(tier="long", deadline_s=120)
def test_the_host_loses_its_power_then(cluster: Cluster) -> None:
    before = start_jobs(cluster, NAMES)
    host = cluster.others_of(cluster.wait_leader())[0]
    others = cluster.others_of(host)
    host.run(["sh", "-c", BREAK_PROGRAM])
    kill(host)
    runs_on(cluster, host, before)
    host.power_cut()
    after = wait_once_each(others, NAMES, AGENT_TTL_S + 8)
    kept = of_host(before, *others)
    assert {unit: after[unit] for unit in kept} == kept

    host.boot()  # fleetd cannot start there, and what has moved is not to come back.
    assert_stays(lambda: lives(others, "job@*"), LONG_S, "who runs what")
    assert homes([host], "job@*") == {}
    assert cluster.state_of(host) == "lost"
    host.run(["sh", "-c", MEND_PROGRAM])
    cluster.wait_ready(3)


@lab_test(tier="ci", deadline_s=120)
def test_a_host_that_is_booted_without_fleetd(cluster: Cluster) -> None:
    """Within the ttl: nobody has missed it yet, and something answers there again, but it runs nothing."""
    start_jobs(cluster, NAMES)
    host = cluster.others_of(cluster.wait_leader())[0]
    others = cluster.others_of(host)
    cluster.configure(host, {"cluster_listen": "192.0.2.1:7390"})
    host.power_cut()
    host.boot()
    wait_once_each(others, NAMES, AGENT_TTL_S + 8)
    cluster.configure(host)
    cluster.wait_ready(3)


@lab_test(tier="long", deadline_s=120)
def test_a_host_whose_fleetd_was_stopped_and_does_not_start_any_more(cluster: Cluster) -> None:
    """It is booted so fast that nobody misses it, and refuses connections as it may if fleetd was stopped."""
    start_jobs(cluster, NAMES)
    leader = cluster.wait_leader()
    host = cluster.others_of(leader)[0]
    host.systemctl("disable", "--now", "fleetd")
    wait_until(lambda: leader.journal("fleetd"), 15, "the leader to have asked there",
               accept=lambda text: f"({host.name}): fleetd was stopped there" in text)
    host.power_cut()
    host.boot()
    wait_once_each(cluster.others_of(host), NAMES, AGENT_TTL_S + 30)
    host.systemctl("enable", "--now", "fleetd")
    cluster.wait_ready(3)


@lab_test(tier="slow", deadline_s=120)
def test_a_unit_that_must_not_run_unheard(cluster: Cluster) -> None:
    """OnDisconnect=stop: it is stopped there, and runs elsewhere, whoever answers for fleetd."""
    one = cluster.hosts[0]
    start_jobs(cluster, NAMES)
    cluster.ctl(one, "start", write_service(one, "once.service", {"OnDisconnect": "stop"}))
    [home] = [host for host in cluster.hosts if homes([host], "once.service")]
    host_units = lives([home], "job@*")
    home.run(["sh", "-c", BREAK_PROGRAM])
    kill(home)
    wait_until(lambda: homes(cluster.hosts, "once.service"), 30, "once.service to run elsewhere",
               accept=lambda seen: len(seen.get("once.service", [])) == 1 and seen["once.service"] != [home.name])
    assert lives([home], "job@*") == host_units
    home.run(["sh", "-c", MEND_PROGRAM])
    cluster.wait_ready(3)
    cluster.ctl(one, "destroy", "once.service")


@lab_test(tier="ci", deadline_s=120)
def test_who_gets_the_port(cluster: Cluster) -> None:
    """The stand-in gives it back to any fleetd, also to one whose unit file knows nothing of it; and takes it again where
    somebody else has only read what fleetd reads first."""
    before = start_jobs(cluster, NAMES)
    host = cluster.others_of(cluster.wait_leader())[0]
    service = host.read("/etc/systemd/system/fleetd.service")
    stands_in = host.read("/etc/systemd/system/fleet-stand-in.service")
    host.systemctl("stop", "fleetd")
    wait_until(lambda: host.run(["ss", "-Hltn", "sport", "=", "7390"]).stdout, 5, "the stand-in to listen")

    host.run(["sh", "-c", "cat /run/fleet/boot-id"])
    wait_until(lambda: host.run(["ss", "-Hltn", "sport", "=", "7390"]).stdout, 5, "the stand-in to listen again")

    host.run(["rm", "/etc/systemd/system/fleet-stand-in.service"])
    host.write("/etc/systemd/system/fleetd.service",
               "".join(line for line in service.splitlines(True) if "ExecStopPost" not in line))
    host.systemctl("daemon-reload")
    begin = time.monotonic()
    host.systemctl("start", "fleetd")
    assert time.monotonic() - begin < 5
    assert host.show("fleetd", "NRestarts") == "0"
    assert_nothing_bounced(cluster, before)

    host.write("/etc/systemd/system/fleet-stand-in.service", stands_in)
    host.write("/etc/systemd/system/fleetd.service", service)
    host.systemctl("daemon-reload")
