# SPDX-License-Identifier: Apache-2.0
"""A voter with outdated data leaves consensus when the recovered cluster proves itself, whichever version either side has."""

from __future__ import annotations

from pathlib import Path

from fleet import Cluster
from lab import wait_until
from test_recovery import JOBS, join_again, recover, start_jobs
from test_versions import previous_build
from testing import lab_test
from witness import wait_once_each

TOPIC = "upgrades"
WITHOUT_PROOF_IN_REFUSALS = "e162bde8"  # 2.6.0
CONF = {"voters": "3", "feature_level": "6"}


def come_back_after_a_recovery(cluster: Cluster, recovered_by: Path) -> None:
    """One lost voter returns with this version, and one with the older version. Each is alone, so it has no leader."""
    survivor, new, old = cluster.hosts
    cluster.wait_voters(3)
    for host in cluster.hosts:
        host.systemctl("stop", "fleetd", timeout=60)
    cluster.install(old, previous_build(WITHOUT_PROOF_IN_REFUSALS))
    cluster.install(survivor, recovered_by)
    recover(cluster, survivor)
    for host in (new, old):
        host.systemctl("start", "fleetd")
        wait_until(lambda: cluster.status(host), 30, f"{host.name} to take no part",
                   accept=lambda text: "takes no part in its cluster" in text)


@lab_test(tier="long", hosts=3, deadline_s=900, conf=CONF)
def test_recovered_by_this_version(cluster: Cluster) -> None:
    come_back_after_a_recovery(cluster, cluster.build)


@lab_test(tier="long", hosts=3, deadline_s=900, conf=CONF)
def test_recovered_by_an_older_version(cluster: Cluster) -> None:
    come_back_after_a_recovery(cluster, previous_build(WITHOUT_PROOF_IN_REFUSALS))


@lab_test(tier="long", hosts=3, deadline_s=180)
def test_a_mistaken_recovery_is_undone(cluster: Cluster) -> None:
    """The steps of docs/guide/recovery.md."""
    mistaken, *others = cluster.hosts
    cluster.wait_voters(3)
    start_jobs(cluster, mistaken)
    for host in others:
        host.systemctl("stop", "fleetd", timeout=60)
    recover(cluster, mistaken)
    for host in others:
        host.systemctl("start", "fleetd")
        wait_until(lambda: cluster.status(host), 30, f"{host.name} to take no part",
                   accept=lambda text: "takes no part in its cluster" in text)

    mistaken.systemctl("stop", "fleetd", timeout=60)
    for host in others:
        host.run(["rm", "/var/lib/fleet/superseded"])
        host.systemctl("restart", "fleetd", timeout=60)
    join_again(cluster, mistaken, others[0])
    cluster.wait_ready(3, 60)
    cluster.wait_voters(3, 60)
    wait_once_each(cluster.hosts, JOBS, 30)
