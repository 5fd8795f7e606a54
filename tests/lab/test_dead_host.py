# SPDX-License-Identifier: Apache-2.0
"""A dead host leaves its services long before its units move."""

from __future__ import annotations

import time

from fleet import Cluster, install_names
from lab import Host, wait_until
from testing import lab_test
from witness import assert_stays, lives

TOPIC = "publishing"
TTL_S = 120  # A machine is suspected after half of it, so only the pings can explain a quick change.
WEB = """[Service]
ExecStart=/usr/bin/python3 -m http.server -d /usr/share/common-licenses 8080
[X-Fleet]
Replicas=3
Conflicts=web@*
Announce=8080
HealthCheck=tcp://127.0.0.1:8080
"""


def listed(client: Host) -> int:
    command = ["dig", "+short", "-p", "353", "@127.0.0.1", "SRV", "_._tcp.web.fleet.internal"]
    return len(client.run(command).stdout.splitlines())


@lab_test(tier="long", hosts=3, deadline_s=240, conf={"agent_ttl": f"{TTL_S}s"})
def test_clients_avoid_a_dead_host(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    leader = cluster.wait_leader()
    client, follower = cluster.others_of(leader)
    install_names(client, cluster.build)
    client.write("/root/web@.service", WEB)
    cluster.ctl(client, "set", "service_network=10.96.0.0/16")
    cluster.ctl(client, "apply", "/root/web@.service")
    before = lives([client], "web@*")

    for victim, role in ((follower, "a follower"), (leader, "the leader")):
        wait_until(lambda: listed(client) == 3, 60, "all instances")
        victim.power_cut()
        begin = time.monotonic()
        wait_until(lambda: listed(client) < 3, TTL_S / 10, f"{role} to leave")
        print(f"       {role} has left its service after {time.monotonic() - begin:.2f} s")
        assert_stays(lambda: listed(client) > 0, 1, "that the service has instances")
        client.run(["curl", "-sf", "--fail-early", "-m", "10", "http://web.fleet.internal:8080/?[1-20]"])
        assert cluster.state_of(victim, client) != "lost"
        victim.boot()
    wait_until(lambda: listed(client) == 3, 60, "all instances")
    assert lives([client], "web@*") == before


@lab_test(tier="long", hosts=3, deadline_s=240, conf={"agent_ttl": f"{TTL_S}s"})
def test_clients_avoid_a_silent_leader_without_an_election(cluster: Cluster) -> None:
    """A host without a vote does not notice an election, either."""
    cluster.wait_voters(3)
    cluster.ctl(cluster.hosts[0], "set", "voters=1")
    cluster.wait_voters(1)
    leader = cluster.wait_leader()
    client = cluster.others_of(leader)[0]
    install_names(client, cluster.build)
    client.write("/root/web@.service", WEB)
    cluster.ctl(client, "apply", "/root/web@.service")
    for silence, end in ((leader.freeze, leader.thaw), (leader.power_cut, leader.boot)):
        wait_until(lambda: listed(client) == 3, 60, "all instances")
        silence()
        begin = time.monotonic()
        wait_until(lambda: listed(client) == 2, TTL_S / 10, "the leader to leave")
        print(f"       the leader has left its service after {time.monotonic() - begin:.2f} s")
        end()
    wait_until(lambda: listed(client) == 3, 60, "all instances")
