# SPDX-License-Identifier: Apache-2.0
"""Real hosts in a cluster that the benchmark's simulated hosts make large."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from copies import assert_alone, prepare
from fleet import PORT, Cluster, write_service
from lab import Host, wait_until
from testing import lab_test
from witness import assert_stays, lives

SIMULATED = 100
AGENT_TTL_S = 10
UNIT = "leased.service"


@contextmanager
def simulated_hosts(cluster: Cluster, host: Host) -> Iterator[None]:
    host.install(cluster.build / "tests/bench/bench-hosts", "/usr/bin/bench-hosts")
    token = cluster.ctl(host, "join-token").stdout.strip()
    with host.popen(["bench-hosts", f"{cluster.wait_leader().ip}:{PORT}", token, "0"], stdin=subprocess.PIPE,
                    stdout=subprocess.DEVNULL) as process:
        print(f"join {SIMULATED}", file=process.stdin, flush=True)
        wait_until(lambda: len(cluster.machines(host)) == len(cluster.hosts) + SIMULATED, 90, "the simulated hosts")
        yield


def connections(host: Host, to: Host) -> set[str]:
    """The host's ends of its connections to that cluster port."""
    lines = host.run(["ss", "-Htn", "state", "established", "dst", f"{to.ip}:{PORT}"]).stdout.splitlines()
    return {line.split()[-2] for line in lines}


@lab_test(hosts=5, conf={"agent_ttl": f"{AGENT_TTL_S}s", "voters": "3", "metadata": "real=yes"}, deadline_s=300, long=True)
def test_a_lease_outlasts_the_leader_on_a_spare_connection(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    leader = cluster.wait_leader()

    def workers() -> list[Host]:
        members = json.loads(cluster.ctl(leader, "list-members", "--output=json").stdout)
        return [cluster.host_of(member["machine"]) for member in members if member["role"] == "host"]

    wait_until(lambda: len(workers()) == 1, 30, "a standby")
    [worker] = workers()
    others = [host for host in cluster.others_of(leader) if host is not worker]
    prepare(cluster.hosts)
    cluster.ctl(leader, "cordon", *(host.machine_id for host in cluster.others_of(worker)))
    cluster.ctl(leader, "start", write_service(leader, UNIT, {"OnDisconnect": "stop", "MachineMetadata": "real=yes"},
                                               execstart="/usr/bin/python3 /root/copy.py %n obeys",
                                               service={"TimeoutStopSec": "1"}))
    cluster.ctl(leader, "uncordon", others[0].machine_id)
    with simulated_hosts(cluster, others[0]):
        wait_until(lambda: all(connections(worker, host) for host in others), 30, "spare connections")
        assert_stays(lambda: lives([worker], UNIT), 3, "the unit")
        spares, before = {host: connections(worker, host) for host in others}, lives([worker], UNIT)
        leader.cut()
        successor = cluster.wait_leader(other_than=leader)
        assert_stays(lambda: lives([worker], UNIT), AGENT_TTL_S, "the unit")
        assert before and lives([worker], UNIT) == before
        assert spares[successor] & connections(worker, successor)
        leader.mend()

        worker.cut()
        wait_until(lambda: lives(others, UNIT), 3 * AGENT_TTL_S, "the unit to move")
        worker.mend()
        assert_alone(cluster.hosts, [UNIT])

        options = {"Replicas": "600", "MachineMetadata": "simulated=yes", "UpdateWatchSec": "0"}
        cluster.ctl(successor, "apply", *(write_service(successor, f"{name}@.service", options) for name in "ab"))
        assert len(cluster.units(successor)) == 1201
        cluster.ctl(successor, "destroy", "a@*", "b@*")
        assert len(cluster.units(successor)) == 1
