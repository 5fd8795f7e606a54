# SPDX-License-Identifier: Apache-2.0
"""A thousand jobs, while a host loses its power and leaders are killed. Each job notes its begin and its end in a ledger on its
host's disk."""

from __future__ import annotations

import json
from collections import Counter

from fleet import Cluster
from lab import Host, wait_until
from testing import lab_test

TOPIC = "faults"
JOBS = 1000
LEDGER = "/root/ledger"
UNIT = f"""[Service]
Type=oneshot
ExecStart=/bin/sh -c 'echo begin %i >>{LEDGER}; sleep 0.2; echo end %i >>{LEDGER}'
[X-Fleet]
RunOnce=yes
"""


def ledger(hosts: list[Host], word: str) -> Counter[str]:
    """How often each job has begun, or ended, on any host."""
    lines = [line.split() for host in hosts for line in host.run(["cat", LEDGER], check=False).stdout.splitlines()]
    return Counter(line[1] for line in lines if line[0] == word)


def runs_of_jobs(cluster: Cluster, asked: Host) -> dict[str, list[tuple[str, str]]]:
    """The result and the machine of each job's runs."""
    found: dict[str, list[tuple[str, str]]] = {}
    for run in json.loads(cluster.ctl(asked, "list-runs", "--output=json", "many@*").stdout):
        job = run["name"].removeprefix("many@").removesuffix(".service")
        found.setdefault(job, []).append((run["result"], run["machineID"]))
    return found


@lab_test(tier="long", hosts=3, deadline_s=1800)
def test_each_of_a_thousand_jobs_succeeds_once(cluster: Cluster) -> None:
    first = cluster.hosts[0]
    first.write("/root/units/many@.service", UNIT)
    cluster.ctl(first, "start", "--no-block", *(f"/root/units/many@{i}.service" for i in range(1, JOBS + 1)), timeout=120)

    def wait_ended(count: int) -> None:
        wait_until(lambda: len(ledger([host for host in cluster.hosts if host.is_up], "end")), 1500, f"{count} jobs to end",
                   accept=lambda ended: ended >= count)

    for part in range(1, 4):
        wait_ended(part * JOBS // 8)
        leader = cluster.wait_leader()
        leader.run(["kill", "-KILL", str(leader.main_pid("fleetd"))])
    lost = cluster.others_of(cluster.wait_leader())[0]
    lost.power_cut()
    wait_ended(JOBS // 2)
    lost.boot()
    asked = cluster.wait_leader()
    runs = wait_until(lambda: runs_of_jobs(cluster, asked), 1500, "all jobs to succeed",
                      accept=lambda jobs: sum(any(run[0] == "succeeded" for run in job) for job in jobs.values()) == JOBS)

    # A job runs again only because of the lost machine: that one has interrupted it, or was lost before it could tell of its
    # success. Then there are two successes, or the late news of the first one has stopped the second run.
    begun = ledger(cluster.hosts, "begin")
    assert len(ledger(cluster.hosts, "end")) == JOBS
    assert set(ledger(cluster.others_of(lost), "begin").values()) == {1}
    for job, told in runs.items():
        there = [result for result, machine in told if machine == lost.machine_id]
        elsewhere = [result for result, machine in told if machine != lost.machine_id]
        assert begun[job] <= len(told), f"job {job} has begun {begun[job]} times: {told}"
        assert there.count("succeeded") <= 1, f"job {job}: {told}"
        assert elsewhere in ([], ["succeeded"], ["interrupted"] if "succeeded" in there else []), f"job {job}: {told}"
