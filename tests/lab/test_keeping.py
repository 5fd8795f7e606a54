# SPDX-License-Identifier: Apache-2.0
"""Drains, scaling and placement keep a service running: the budget of moves, remaining replicas, ports, pinned units."""

from __future__ import annotations

from fleet import Cluster, write_service
from lab import wait_until
from testing import Needs, lab_test
from witness import homes

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3)
LOG = "/run/replicas.log"


@lab_test(tier="slow")
def test_scaling_down_starts_the_remaining_replica_first(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    command = '/bin/sh -c "test ! -e /run/broken-%i && exec sleep infinity"'
    cluster.ctl(one, "start", write_service(one, "app@.service", {"Replicas": "3", "UpdateWatchSec": "1s"}, command))
    for host in cluster.hosts:
        host.write("/run/broken-1", "")
    cluster.ctl(one, "kill", "-s", "KILL", "app@1")
    wait_until(lambda: cluster.ctl(one, "is-failed", "app@1"), 10, "app@1 to fail")
    refused = cluster.ctl(one, "scale", "app@=1", check=False)
    assert refused.returncode == 1 and "Not scaled down" in refused.stderr, refused
    assert sorted(homes(cluster.hosts, "app@*")) == ["app@2.service", "app@3.service"]

    cluster.ctl(one, "scale", "--force", "app@=2")
    for host in cluster.hosts:
        host.run(["rm", "/run/broken-1"])
    cluster.ctl(one, "scale", "app@=1")
    assert sorted(homes(cluster.hosts, "app@*")) == ["app@1.service"]
    cluster.ctl(one, "destroy", "app@")


@lab_test(tier="long")
def test_a_drain_stops_one_replica_at_a_time(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    rules = {"Replicas": "3", "OnDisconnect": "stop"}
    service = {"ExecStartPre": "/bin/sleep 1", "ExecStartPost": f"/bin/sh -c 'echo $$(date +%%s.%%N) 1 >>{LOG}'",
               "ExecStop": f"/bin/sh -c 'echo $$(date +%%s.%%N) -1 >>{LOG}'"}
    cluster.ctl(one, "cordon", one.name, three.name)
    cluster.ctl(one, "start", write_service(one, "q@.service", rules, service=service))
    cluster.ctl(one, "uncordon", one.name, three.name)
    cluster.ctl(one, "drain", two.name)
    lines = [line.split() for host in cluster.hosts for line in host.run(["cat", LOG], check=False).stdout.splitlines()]
    changes = [int(change) for _, change in sorted(lines, key=lambda line: float(line[0]))]
    assert changes == [1, 1, 1] + [-1, 1] * 3, lines
    cluster.ctl(one, "destroy", "q@")
    cluster.ctl(one, "uncordon", two.name)


@lab_test(tier="long")
def test_units_with_one_port_get_machines_of_their_own(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    cluster.ctl(one, "start", *(write_service(one, f"load{number}.service", {"MachineID": host.name})
                                for number, host in enumerate([two, two, two, three, three, three])))
    files = [write_service(one, f"site{number}.service", {"Announce": "8060"}) for number in range(4)]
    cluster.ctl(one, "start", *files[:3])
    assert len({home for found in homes(cluster.hosts, "site*").values() for home in found}) == 3
    assert cluster.ctl(one, "start", files[3], check=False).returncode == 1
    assert "port 8060/tcp is taken by site0.service" in cluster.ctl(one, "explain", "site3").stdout
    cluster.ctl(one, "destroy", "load*", "site*")


@lab_test(tier="long", deadline_s=120)
def test_a_pinned_unit_returns_with_its_drained_machine(cluster: Cluster) -> None:
    leader = cluster.wait_leader()
    home = cluster.others_of(leader)[0]
    cluster.wait_voters(3)
    cluster.ctl(leader, "start", write_service(leader, "db.service", {"MachineID": home.name}))
    assert cluster.ctl(leader, "drain", home.name, check=False).returncode == 1
    home.shut_down()
    wait_until(lambda: cluster.state_of(home, leader), 60, "the machine to be lost", accept=lambda state: state == "lost")
    home.boot()
    home.systemctl("start", "fleetd")
    wait_until(lambda: home.is_active("db.service"), 30, "the unit to return")
    cluster.ctl(leader, "destroy", "db")
    cluster.ctl(leader, "uncordon", home.name)


@lab_test(tier="slow")
def test_a_crash_loop_is_visible(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    command = '/bin/sh -c "echo >>/run/starts; test $$(wc -l </run/starts) -gt 3 && exec sleep infinity; sleep 0.2; exit 1"'
    cluster.ctl(one, "start", write_service(one, "crashy.service", {"MachineID": one.name}, command, {"Restart": "always"}))
    wait_until(lambda: cluster.ctl(one, "list-units", "--no-legend", "--fields=active,restarts", "crashy").stdout.split(), 10,
               "three restarts", accept=lambda row: row == ["active", "3"])
    status = cluster.ctl(one, "status").stdout
    assert "State: running" in status and f"Restarted: crashy.service on {one.name}, 3 times" in status, status
    metrics = one.run(["curl", "-s", "--unix-socket", "/run/fleet.sock", "http://fleet/metrics"]).stdout
    assert "fleet_local_restarts_total 3\n" in metrics, metrics
    cluster.ctl(one, "restart", "crashy")
    wait_until(lambda: cluster.ctl(one, "status").stdout, 10, "a healthy cluster", accept=lambda text: "Restarted" not in text)
    cluster.ctl(one, "destroy", "crashy")
