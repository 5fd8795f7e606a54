# SPDX-License-Identifier: Apache-2.0
"""Units that move because a cluster is uneven: by "fleetctl rebalance", or by themselves within a budget."""

from __future__ import annotations

import json
import re
import subprocess

from fleet import Cluster, write_service
from lab import wait_until
from test_rollouts import SERVER, Visitor
from testing import Needs, lab_test
from witness import assert_stays, homes, lives

TOPIC = "faults"
NEEDS = Needs(hosts=3, deadline_s=120)


def loads(cluster: Cluster) -> list[int]:
    """How many copies of web@ each host runs."""
    found = homes(cluster.hosts, "web@*")
    return [sum(copies.count(host.name) for copies in found.values()) for host in cluster.hosts]


def start_web(cluster: Cluster, replicas: int) -> None:
    one = cluster.hosts[0]
    cluster.wait_ready()
    for host in cluster.hosts:
        host.write("/root/server.py", SERVER)
    cluster.ctl(one, "start", write_service(one, "web@.service", {"Replicas": str(replicas)},
                                            "/usr/bin/python3 /root/server.py %i up", {"Type": "notify"}))


@lab_test(tier="slow")
def test_even_again_after_a_drain(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    start_web(cluster, 6)
    assert loads(cluster) == [2, 2, 2]
    visitor = Visitor(cluster, 6)
    cluster.ctl(one, "drain", three.name)
    assert loads(cluster) == [3, 3, 0]
    assert cluster.ctl(two, "undrain", three.name).stderr == "fleetctl rebalance would move 2 units\n"

    plan = json.loads(cluster.ctl(two, "rebalance", "--dry-run", "-o", "json").stdout)
    assert [move["to"] for move in plan] == [three.machine_id] * 2 and all(move["handover"] for move in plan), plan
    assert loads(cluster) == [3, 3, 0]
    before = lives(cluster.hosts, "web@*")
    done = cluster.ctl(two, "rebalance")
    assert loads(cluster) == [2, 2, 2], done
    assert [line.split()[0] for line in done.stdout.splitlines()[:-1]] == [move["unit"] for move in plan], done
    assert done.stdout.endswith("\n2 units moved\n"), done
    assert re.fullmatch(r"(web@\d\.service: waiting for .*\n)*", done.stderr), done  # A slow move shows its progress.
    after = lives(cluster.hosts, "web@*")
    assert {unit for unit in before if before[unit] != after[unit]} == {move["unit"] for move in plan}
    past = cluster.ctl(one, "history", plan[0]["unit"]).stdout
    assert re.search(r"rebalanced; node. has 3 instances, node.* \(uid 0 on node2\)", past), past

    counts = visitor.finish()
    assert counts.get("failed", 0) == 0 and counts["up"] > 10, counts
    again = cluster.ctl(one, "rebalance")
    assert again.stdout == "No unit moved: no move would improve the balance\n" and again.stderr == "", again


@lab_test(tier="slow")
def test_a_move_that_fails_leaves_the_old_copy(cluster: Cluster) -> None:
    one, _, three = cluster.hosts
    start_web(cluster, 6)
    cluster.ctl(one, "drain", three.name)
    three.run(["rm", "/root/server.py"])
    cluster.ctl(one, "undrain", three.name)
    failed = cluster.ctl(one, "rebalance", check=False)
    assert failed.returncode == 1 and "0 units" not in failed.stdout, failed
    assert "failed on node3 (" in failed.stderr and "the old copy still runs on" in failed.stderr, failed
    assert failed.stderr.endswith("No more units will be moved.\n"), failed
    assert loads(cluster) == [3, 3, 0]


@lab_test(tier="long")
def test_another_leader_goes_on(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    cluster.wait_voters(3)
    start_web(cluster, 12)
    cluster.ctl(one, "drain", three.name)
    cluster.ctl(one, "undrain", three.name)
    asked = next(host for host in (one, two) if host is not cluster.leader())
    process = asked.popen(["fleetctl", "rebalance"], stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert process.stdout is not None and " moves from " in process.stdout.readline()
    leader = cluster.wait_leader()
    leader.systemctl("kill", "--signal=KILL", "fleetd")
    out, errors = process.communicate(timeout=90)
    assert process.returncode == 0 and out.endswith("\n4 units moved\n"), (out, errors)
    assert loads(cluster) == [4, 4, 4]


@lab_test(tier="long", hosts=4, spare=1, deadline_s=120)
def test_a_new_machine_gets_units_by_itself(cluster: Cluster) -> None:
    one, late = cluster.hosts[0], cluster.lab.hosts[3]
    start_web(cluster, 8)
    late.write("/root/server.py", SERVER)
    cluster.hosts.append(late)
    cluster.configure(late, {"join": None, "join_token_file": None})
    cluster.install(late)
    late.systemctl("start", "fleetd")
    visitor = Visitor(cluster, 8)
    joined = cluster.ctl(late, "join", one.ip, "--token-file=-", input=cluster.ctl(one, "join-token").stdout)
    assert joined.stderr == "fleetctl rebalance would move 2 units\n", joined
    assert_stays(lambda: loads(cluster)[3], 2, "the load of the new machine")
    cluster.ctl(one, "set", "rebalance_moves_per_hour=3600")
    wait_until(lambda: loads(cluster), 60, "the new machine to have its part", accept=lambda found: found == [2, 2, 2, 2])
    counts = visitor.finish()
    assert counts.get("failed", 0) == 0 and counts["up"] > 10, counts
