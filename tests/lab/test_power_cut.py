# SPDX-License-Identifier: Apache-2.0
"""Hosts lose their power: the leader, and all of them together."""

from __future__ import annotations

import patience
from fleet import Cluster
from jobs import AGENT_TTL_S, NEEDS, NEW_LEADER_S, nothing_left_over, others_of, start_jobs
from lab import wait_until
from testing import lab_test
from witness import assert_nothing_bounced, of_host, wait_once_each

TOPIC = "faults"
SHARED = True
ALONE = True


@lab_test(tier="ci", deadline_s=60)
def test_power_cut_of_the_leader(cluster: Cluster) -> None:
    before = start_jobs(cluster, 12)
    crashed = cluster.wait_leader()
    others = others_of(cluster, crashed)

    begin = patience.now()
    crashed.power_cut()
    # The new leader gives every host its full time to call, counted from when it leads.
    after = wait_once_each(others, before, NEW_LEADER_S + AGENT_TTL_S + 2)
    print(f"       the units of a crashed leader ran elsewhere after {patience.now() - begin:.1f} s")
    assert {unit: after[unit] for unit in of_host(before, *others)} == of_host(before, *others)

    crashed.boot()
    assert_nothing_bounced(cluster, after)
    assert nothing_left_over(crashed)


@lab_test(tier="ci", deadline_s=90)
def test_the_first_one_back_after_a_power_cut_of_all(cluster: Cluster) -> None:
    """It starts nothing before there is a majority, and does not claim that there is nothing to start."""
    placed, one = set(start_jobs(cluster, 3)), cluster.hosts[0]
    for host in cluster.hosts:
        host.power_cut()
    one.boot()
    wait_until(lambda: cluster.status(one), 20, "it to miss a leader", accept=lambda s: "no leader" in s)
    assert "no other is started" in cluster.status(one)
    for words in (["list-units"], ["list-unit-files"], ["list-machines"], ["cat", "job@0"], ["status", "job@0"]):
        said = cluster.ctl(one, *words, check=False)
        assert said.returncode == 1 and not said.stdout and "has no cluster state" in said.stderr, (words, said)
    assert "until 2 of these 3 voters are up" in cluster.ctl(one, "list-members").stderr
    for host in others_of(cluster, one):
        host.boot_begin()
    for host in others_of(cluster, one):
        host.boot_finish()
    cluster.wait_ready(3)
    wait_once_each(cluster.hosts, sorted(placed), 15)
