# SPDX-License-Identifier: Apache-2.0
"""Viewers use up each limit of the API. Root's commands work all the same, and no session ends."""

from __future__ import annotations

import subprocess
from pathlib import Path

from caller import ask
from fleet import Cluster, write_service
from testing import Needs, lab_test

TOPIC = "faults"
SHARED = True
PORT = 49160
NEEDS = Needs(hosts=2, conf={"api_http_listen": f"127.0.0.1:{PORT}", "voters": "1"})
VIEWERS = Path(__file__).parent / "harness/viewers.py"


def ended_sessions(cluster: Cluster) -> int:
    return sum(host.journal("fleetd", 100000).count("The session to the leader has ended") for host in cluster.hosts)


def exhaust(cluster: Cluster, limit: str) -> str:
    """Runs root's commands while viewers exceed the limit. Returns the response that refused a viewer."""
    [host] = cluster.others_of(cluster.wait_leader())
    unit = f"{limit}.service"
    host.install(VIEWERS, "/root/viewers.py")
    cluster.ctl(host, "start", write_service(host, unit, {"MachineID": host.name}))
    host.write(f"/root/units/large-{unit}", f"[Service]\nExecStart=/bin/true\n[Unit]\nDescription={200000 * 'x'}\n")
    before = ended_sessions(cluster)
    with host.popen(["python3", "/root/viewers.py", str(PORT), limit, unit], stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE) as viewers:
        assert viewers.stdout is not None
        refusal = str(viewers.stdout.readline())
        cluster.ctl(host, "kill", "--signal=CONT", unit)
        cluster.ctl(host, "submit", f"/root/units/large-{unit}")
        assert "Main PID" in cluster.ctl(host, "status", unit).stdout
    assert ended_sessions(cluster) == before
    return refusal


def assert_429(refusal: str, reason: str) -> None:
    assert "HTTP/1.1 429" in refusal and "Retry-After: 1" in refusal and reason in refusal, refusal


@lab_test(tier="ci")
def test_viewers_use_up_connections(cluster: Cluster) -> None:
    assert_429(exhaust(cluster, "connections"), "too many connections: the limit for address 127.0.0.2 is 64")


@lab_test(tier="ci")
def test_viewers_use_up_queries_to_a_machine(cluster: Cluster) -> None:
    """The response names the machine that could not be queried, as it names one that is unreachable."""
    assert "too many open queries to this machine" in exhaust(cluster, "journals")


@lab_test(tier="ci")
def test_viewers_use_up_memory_for_bodies(cluster: Cluster) -> None:
    assert_429(exhaust(cluster, "uploads"), "too many bytes in request bodies")


@lab_test(tier="ci")
def test_viewers_use_up_time_for_reads(cluster: Cluster) -> None:
    options = [{"section": "Unit", "name": "Documentation", "value": f"man:page{number}"} for number in range(500)]
    for number in range(40):  # A list of them is a page of 1 MiB.
        status, reply = ask(cluster.hosts[0], "PUT", f"units/big{number}.service", {"options": options})
        assert status == 201, reply
    assert_429(exhaust(cluster, "reads"), "too many reads")
