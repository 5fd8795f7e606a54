# SPDX-License-Identifier: Apache-2.0
"""A host chooses its address and its host name, but cannot send other hosts' clients astray with them.
The limits on what a host may claim cost an honest host nothing."""

from __future__ import annotations

import json

from fleet import Cluster, write_service
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "faults"
SHARED = True
NEEDS = Needs(hosts=2)


def addresses(cluster: Cluster, host: Host, service: str) -> list[str]:
    services = json.loads(cluster.ctl(host, "list-services", "-o", "json", service).stdout)
    return [address for listed in services for instance in listed.get("instances", [])
            for address in instance.get("addresses", [])]


def wait_journal(host: Host, text: str) -> None:
    wait_until(lambda: host.run(["journalctl", "-u", "fleetd", "-o", "cat"]).stdout, 15, f"{host.name} to log {text!r}",
               accept=lambda journal: text in journal)


@lab_test(tier="ci")
def test_a_name_never_leads_to_loopback(cluster: Cluster) -> None:
    leader = cluster.wait_leader()
    other, = cluster.others_of(leader)
    cluster.ctl(leader, "start", write_service(leader, "web.service", {"MachineID": other.name, "Announce": "80"}))
    assert addresses(cluster, leader, "web") == [other.ip]

    cluster.configure(other, {"public_ip": "127.0.0.1", "cluster_address": f"{other.ip}:7390"})
    other.systemctl("restart", "fleetd")
    wait_until(lambda: cluster.ctl(leader, "list-machines").stdout, 15, "the new address",
               accept=lambda text: "127.0.0.1" in text)
    assert addresses(cluster, leader, "web") == []
    wait_journal(leader, "has no address in DNS records")

    cluster.configure(other)
    other.systemctl("restart", "fleetd")
    wait_until(lambda: addresses(cluster, leader, "web"), 15, "the old address", accept=lambda found: found == [other.ip])
    cluster.ctl(leader, "destroy", "web.service")


@lab_test(tier="ci")
def test_a_host_name_stays_with_its_first_machine(cluster: Cluster) -> None:
    leader = cluster.wait_leader()
    other, = cluster.others_of(leader)
    other.run(["hostname", leader.name])
    try:
        other.systemctl("restart", "fleetd")
        wait_journal(leader, f'is listed as "{other.name}", because its host name "{leader.name}" names machine')
        names = cluster.ctl(leader, "list-machines", "--no-legend", "--fields=hostname").stdout.split()
        assert sorted(names) == sorted([leader.name, other.name]), names
    finally:
        other.run(["hostname", other.name])
        other.systemctl("restart", "fleetd")


@lab_test(tier="long", deadline_s=600)
def test_a_busy_host_loses_no_run(cluster: Cluster) -> None:
    leader = cluster.wait_leader()
    cluster.ctl(leader, "run", "--wait", "--times=200", "--parallel=20", "true", timeout=500)
    journal = leader.journal("fleetd", 100000)
    assert "unexpected report" not in journal and "some are dropped" not in journal, journal
