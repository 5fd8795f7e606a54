# SPDX-License-Identifier: Apache-2.0
"""Equal units on three hosts, for tests in which hosts fail."""

from __future__ import annotations

from fleet import Cluster, write_service
from lab import Host
from testing import Needs
from witness import Life, lives, of_host, wait_once_each

AGENT_TTL_S = 3
NEEDS = Needs(hosts=3, conf={"agent_ttl": f"{AGENT_TTL_S}s"})
NEW_LEADER_S = 3


def start_jobs(cluster: Cluster, count: int) -> dict[str, list[Life]]:
    """Starts so many equal units, and nothing else; returns where they run."""
    for host in cluster.hosts:  # Whatever a failed test before this one has left.
        if not host.is_up:
            host.boot()
        host.thaw()
        host.mend()
    cluster.wait_ready(3)
    cluster.wait_voters(3)
    one = cluster.hosts[0]
    cluster.ctl(one, "destroy", "*")
    write_service(one, "job@.service")
    names = [f"job@{number}.service" for number in range(count)]
    cluster.ctl(one, "start", *(f"/root/units/{name}" for name in names))
    running = wait_once_each(cluster.hosts, names, 5)
    for host in cluster.hosts:
        assert of_host(running, host), f"nothing runs on {host.name}"
    return running


def others_of(cluster: Cluster, *hosts: Host) -> list[Host]:
    return [host for host in cluster.hosts if host not in hosts]


def nothing_left_over(host: Host) -> bool:
    return host.run(["ls", "/run/fleet/units"]).stdout == "" and not lives([host], "job@*")
