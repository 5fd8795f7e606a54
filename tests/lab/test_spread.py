# SPDX-License-Identifier: Apache-2.0
"""Units fill the machines by what they need, and are spread over zones."""

from __future__ import annotations

import time
from collections import Counter

from fleet import Cluster, write_service
from lab import Host, wait_until
from testing import lab_test
from witness import homes, lives

TOPIC = "features"
ZONES = ("a", "b", "b", "c")


@lab_test(tier="slow", hosts=3, conf={"memory": "1G"})
def test_units_fill_the_cluster(cluster: Cluster) -> None:
    """Three of them fit on each host. The next one is told why it does not, and starts when there is room."""
    one = cluster.hosts[0]
    path = write_service(one, "web@.service", {"Replicas": "9"}, service={"MemoryMax": "300M"})
    cluster.ctl(one, "apply", path)
    assert Counter(host for hosts in homes(cluster.hosts, "web@*").values() for host in hosts) == \
        {host.name: 3 for host in cluster.hosts}
    extra = write_service(one, "extra.service", service={"MemoryMax": "250M"})
    refused = cluster.ctl(one, "start", extra, check=False)
    assert refused.returncode == 1, refused
    for part in ("fits on no machine", "3 too little memory", "250M of memory (MemoryMax)", "is free"):
        assert part in refused.stderr, refused.stderr
    begin = time.monotonic()
    cluster.ctl(one, "scale", "web@=8")
    cluster.wait_active("extra.service", deadline_s=5)
    print(f"       it runs {time.monotonic() - begin:.2f} s after another one was asked to go")


@lab_test(tier="long", topic="faults", hosts=4)
def test_a_zone_fails(cluster: Cluster) -> None:
    """The instances are as even over the other zones as can be, also with a zone that has more machines."""
    one = cluster.hosts[0]
    for host, zone in zip(cluster.hosts, ZONES):
        host.write("/etc/fleet/fleet.conf.d/zone.conf", f"metadata = zone={zone}\n")
        host.systemctl("reload", "fleetd")
    wait_until(lambda: cluster.ctl(one, "list-machines", "--fields=metadata").stdout, 5, "the zones",
               accept=lambda text: text.count("zone=") == len(ZONES))
    path = write_service(one, "web@.service", {"Replicas": "9", "SpreadBy": "zone"})
    cluster.ctl(one, "apply", path)

    def by_zone(hosts: list[Host]) -> dict[str, int]:
        zones = {host.name: zone for host, zone in zip(cluster.hosts, ZONES)}
        return dict(Counter(zones[host] for found in homes(hosts, "web@*").values() for host in found))

    assert by_zone(cluster.hosts) == {"a": 3, "b": 3, "c": 3}
    cluster.wait_voters(3)
    cluster.hosts[3].power_cut()
    wait_until(lambda: by_zone(cluster.hosts[:3]), 30, "the other zones to take over",
               accept=lambda found: sorted(found.values()) == [4, 5])


@lab_test(tier="slow", hosts=3, conf={"memory": "1G"})
def test_restarts_in_a_full_cluster(cluster: Cluster) -> None:
    """No other host has room for a second copy, so each unit restarts where it is; and nothing else moves."""
    one = cluster.hosts[0]
    options = {"UpdateOrder": "start-first", "UpdateWatchSec": "0"}
    names = ("one.service", "two.service", "three.service")
    cluster.ctl(one, "start", *(write_service(one, name, options, service={"MemoryMax": "600M"}) for name in names))
    before = homes(cluster.hosts, *names)
    lived = lives(cluster.hosts, *names)
    cluster.ctl(one, "restart", "one")
    assert homes(cluster.hosts, *names) == before
    after = lives(cluster.hosts, *names)
    assert {name for name in names if lived[name] != after[name]} == {"one.service"}


@lab_test(tier="slow", hosts=3, conf={"memory": "1G"})
def test_rebalance_moves_what_it_said(cluster: Cluster) -> None:
    """Of two units on one host, one moves to an empty host, and the other stays."""
    one, two, three = cluster.hosts
    cluster.ctl(one, "drain", two.name, three.name)
    cluster.ctl(one, "start", *(write_service(one, name, service={"MemoryMax": "300M"}) for name in ("a.service", "b.service")))
    cluster.ctl(one, "undrain", two.name, three.name)
    moved = cluster.ctl(one, "rebalance").stdout
    assert moved.count(" moves from ") == 1, moved
    assert "No unit moved" in cluster.ctl(one, "rebalance").stdout
