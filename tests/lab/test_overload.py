# SPDX-License-Identifier: Apache-2.0
"""A leader's process ends: how the voters elect the next one, and how all hosts find it."""

from __future__ import annotations

import re
import subprocess
import sys

from fleet import PORT, TOP, Cluster, write_service
from lab import Host, wait_until
from testing import Needs, lab_test

SHARED = True
ALONE = True
NEEDS = Needs(hosts=3)


def dialled(host: Host) -> set[str]:
    """The addresses to whose cluster port the host has a connection."""
    lines = host.run(["ss", "-Htn", "state", "established", f"dport = :{PORT}"]).stdout.splitlines()
    return {line.split()[-1].rpartition(":")[0] for line in lines}


@lab_test(deadline_s=60)
def test_voters_do_not_wait_for_a_killed_leader(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    leader = cluster.wait_leader()
    one, two = cluster.others_of(leader)
    wait_until(lambda: two.ip in dialled(one) and one.ip in dialled(two), 10, "the followers to connect to each other")

    leader.run(["systemctl", "kill", "--signal=KILL", "fleetd"])
    cluster.ctl(one, "submit", write_service(one, "after.service"))
    assert any("has closed its connections" in host.journal("fleetd.service") for host in (one, two))


@lab_test(deadline_s=300, long=True)
def test_a_thousand_hosts_lose_their_leader(cluster: Cluster) -> None:
    """With the benchmark's simulated hosts, beside the lab."""
    done = subprocess.run([sys.executable, "-B", TOP / "tests/bench/cluster.py", "--build", cluster.build, "--hosts=1000",
                           "--units=2000", "--phases=kill"], capture_output=True, text=True, timeout=280)
    assert done.returncode == 0, done.stdout + done.stderr
    counts = r"([\d.]+) connections for each host, (\d+) elections, (\d+) units moved"
    [(calls, elections, moved)] = re.findall(counts, done.stdout)
    assert float(calls) < 8 and (elections, moved) == ("1", "0"), done.stdout
