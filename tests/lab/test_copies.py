# SPDX-License-Identifier: Apache-2.0
"""Each copy of a unit has its own revision. The old copy of a paused rollout is protected, restarted, moved, counted and
announced as what it is."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from fleet import Cluster, write_service
from lab import Host, wait_until
from testing import Needs, lab_test
from witness import assert_stays, lives

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3, conf={"agent_ttl": "15s"})  # No machine is lost while it reboots.
GOOD = "/bin/sleep infinity"
NEWER = "/bin/sleep 100000"
BAD = "/bin/false"
START_FIRST = {"UpdateOrder": "start-first"}
MIB = 1 << 20


def apply(cluster: Cluster, name: str, program: str, options: Mapping[str, str], *arguments: str, memory: str = "50M") -> int:
    path = write_service(cluster.hosts[0], name, {"UpdateWatchSec": "1s", **options}, program, {"MemoryMax": memory})
    return cluster.ctl(cluster.hosts[0], "apply", *arguments, path, check=False).returncode


def rollout(cluster: Cluster, host: Host, unit: str) -> dict[str, Any]:
    rows: list[dict[str, Any]] = json.loads(cluster.ctl(host, "list-rollouts", "-o", "json").stdout)
    return next(row for row in rows if row["name"] == unit)


def revisions(cluster: Cluster, unit: str) -> dict[str, tuple[int, str]]:
    """The revision and the role of each copy, by host name."""
    rows = json.loads(cluster.ctl(cluster.hosts[0], "list-units", "-o", "json", unit).stdout)
    return {row["hostname"]: (row["revision"], row["copy"]) for row in rows}


def pause(cluster: Cluster, unit: str, old: Mapping[str, str] = {}, new: Mapping[str, str] = {}) -> Host:
    """Revision 2 fails, and the rollout pauses. Returns the host of the old copy."""
    assert apply(cluster, unit, GOOD, {**START_FIRST, **old}, memory="60M") == 0
    [home] = cluster.where_truly(unit)
    assert apply(cluster, unit, BAD, {**START_FIRST, **new}, memory="10M") == 1
    assert cluster.where_truly(unit) == [home]
    return home


def ports(cluster: Cluster, service: str) -> dict[str, int]:
    rows = json.loads(cluster.ctl(cluster.hosts[0], "list-services", "-o", "json").stdout)
    return {instance["hostname"]: instance["ports"][0]["port"]
            for row in rows if row["name"] == service for instance in row["instances"]}


def reserved_mib(cluster: Cluster, host: Host, unit: str) -> list[int]:
    usage = json.loads(host.run(["curl", "-s", "--unix-socket", "/run/fleet.sock", "http://fleet/fleet/v1/usage"]).stdout)
    [machine] = (machine for machine in usage["machines"] if machine["hostname"] == host.name)
    return [item.get("reservedMemory", 0) // MIB for item in machine["units"] if item["name"] == unit]


@lab_test(tier="slow")
def test_the_old_copy_keeps_its_process_port_and_memory(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    home = pause(cluster, "s.service", {"Announce": "http:8001"}, {"Announce": "web:8002"})
    before = lives(cluster.hosts, "s.service")
    assert revisions(cluster, "s.service")[home.name] == (1, "being-replaced")
    table = cluster.ctl(one, "list-units", "--no-legend", "--fields=revision,active", "s.service").stdout
    assert sorted(line.split() for line in table.splitlines()) == [["1", "active"], ["2", "failed"]], table
    assert ports(cluster, "http") == ports(cluster, "s") == {home.name: 8001}
    assert reserved_mib(cluster, home, "s.service") == [60]
    for _ in cluster.hosts:
        assert cluster.ctl(one, "resume", "s", check=False).returncode == 1
        assert lives(cluster.hosts, "s.service") == before
    cluster.ctl(one, "destroy", "s")


@lab_test(tier="long")
def test_the_old_copy_survives_a_reboot_a_drain_and_a_lost_machine(cluster: Cluster) -> None:
    home = pause(cluster, "r.service")
    home.power_cut()
    home.boot()
    cluster.wait_ready()
    wait_until(lambda: cluster.where_truly("r.service"), 30, "the old revision to start again", accept=bool)

    cluster.ctl(home, "drain", home.name)
    [second] = cluster.where_truly("r.service")
    assert second is not home and GOOD in second.show("r.service", "ExecStart")
    cluster.ctl(home, "undrain", home.name)
    assert rollout(cluster, home, "r.service")["state"] == "paused"

    assert cluster.ctl(home, "resume", "r", check=False).returncode == 1
    assert cluster.where_truly("r.service") == [second]
    second.power_cut()
    wait_until(lambda: [host for host in cluster.where_truly("r.service") if GOOD in host.show("r.service", "ExecStart")], 90,
               "the old revision to run elsewhere", accept=bool)
    reason = rollout(cluster, home, "r.service")["reason"]
    assert f"{second.name} is lost" in reason and "still runs" not in reason, reason
    second.boot()
    cluster.wait_ready()
    cluster.ctl(home, "destroy", "r")


@lab_test(tier="long")
def test_a_global_unit_announces_the_port_of_each_revision(cluster: Cluster) -> None:
    assert apply(cluster, "g.service", GOOD, {"Global": "yes", "Announce": "http:8001"}) == 0
    apply(cluster, "g.service", NEWER, {"Global": "yes", "Announce": "web:8002", "UpdateCanary": "1"}, memory="20M")
    copies = revisions(cluster, "g.service")
    assert sorted(copies.values()) == [(1, "held-back"), (1, "held-back"), (2, "current")], copies
    assert ports(cluster, "g") == {name: 8000 + revision for name, (revision, _) in copies.items()}
    assert ports(cluster, "http") == {name: 8001 for name, (revision, _) in copies.items() if revision == 1}
    assert sorted(reserved_mib(cluster, host, "g.service") for host in cluster.hosts) == [[20], [50], [50]]
    cluster.ctl(cluster.hosts[0], "resume", "g")
    assert ports(cluster, "http") == {} and set(ports(cluster, "web").values()) == {8002}
    cluster.ctl(cluster.hosts[0], "destroy", "g")


@lab_test(tier="long")
def test_a_new_leader_keeps_a_good_revision(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    options = {"Replicas": "3", "Conflicts": "u@*", "UpdateOnFailure": "rollback"}
    assert apply(cluster, "u@.service", GOOD, options) == 0
    cluster.ctl(one, "scale", "u@=4", check=False)
    assert apply(cluster, "u@.service", NEWER, options, "--no-block") == 0
    wait_until(lambda: rollout(cluster, one, "u@.service")["updated"], 20, "u@4 to be updated", accept=bool)
    cluster.wait_leader().systemctl("restart", "fleetd")
    cluster.wait_ready()
    cluster.ctl(one, "cordon", one.name)
    cluster.ctl(one, "uncordon", one.name)
    assert_stays(lambda: rollout(cluster, one, "u@.service")["revision"], 3, "the revision")
    found = rollout(cluster, one, "u@.service")
    assert (found["revision"], found["state"]) == (2, "running") and "not connected" not in json.dumps(found), found
    cluster.ctl(one, "destroy", "u@")
