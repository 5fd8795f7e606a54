# SPDX-License-Identifier: Apache-2.0
"""A Compose file means under fleet what it means under Docker: see like_docker/README.md."""

from __future__ import annotations

import os

from fleet import Cluster
from lab import Lab
from like_docker.judge import Judge, select
from test_versions import previous_build
from testing import Needs, lab_test

TOPIC = "like-docker"
NEEDS = Needs(hosts=4, spare=2, deadline_s=7200)
RELEASE_3_2_0 = "97032748"
# By fixed file: the service, the aspect and the subject of its fault in that version.
FAULTS = {
    "early-check": ("queue", "starts", ""),
    "external-volume": ("db", "state", ""),
    "finished-service": ("", "command", ""),
    "first-datagram": ("app", "reach", "stats:8125/udp"),
    "optional-password": ("web", "state", ""),
    "postgres-18": ("db", "state", ""),
    "slow-import": ("db", "content", "/data"),
    "two-networks": ("proxy", "reach", "db:5432/tcp"),
    "unnamed-ports": ("app", "reach", "mail:1025/tcp"),
}


def require_agreement(cluster: Cluster, files: str, seed: int) -> None:
    verdicts = Judge(cluster, select(files, seed)).judge_all()
    failed = [verdict for verdict in verdicts if verdict.faults]
    for verdict in failed:
        print(verdict.report(seed), flush=True)
    assert not failed, f"{len(failed)} of {len(verdicts)} files differ: {' '.join(verdict.case.name for verdict in failed)}"


@lab_test(tier="ci", deadline_s=900)
def test_a_short_seed_agrees(cluster: Cluster) -> None:
    require_agreement(cluster, "2-7", 1)


@lab_test(tier="long")
def test_files_agree(cluster: Cluster) -> None:
    files = os.environ.get("FLEET_DOCKER_FILES", "fixed 1-200")
    require_agreement(cluster, files, int(os.environ.get("FLEET_DOCKER_SEED", "1")))


@lab_test(tier="long", deadline_s=1800)
def test_an_older_version_shows_each_fault(lab: Lab) -> None:
    """The control: a judge that finds nothing here is blind."""
    lab.build = previous_build(RELEASE_3_2_0)
    cluster = Cluster(lab, hosts=lab.hosts[:-2])
    cluster.start()
    verdicts = Judge(cluster, select(" ".join(FAULTS), 1)).judge_all()
    for verdict in verdicts:
        print("".join(f"{verdict.case.name}: {fault}\n" for fault in verdict.faults), end="")
    unnoticed = [verdict.case.name for verdict in verdicts
                 if FAULTS[verdict.case.name] not in [(each.service, each.aspect, each.subject) for each in verdict.faults]]
    assert not unnoticed, unnoticed
