# SPDX-License-Identifier: Apache-2.0
"""A cluster that "apply" would refuse for a unit is a problem, however it gets there."""

from __future__ import annotations

import json

from fleet import Cluster, write_service
from lab import wait_until
from testing import lab_test

TOPIC = "observing"
VOTERS = "WARNING: the cluster no longer fits db.service: FailoverMaxLossSec= needs three voters"


@lab_test(tier="long", hosts=3, deadline_s=240)
def test_each_way_to_fewer_voters_warns_and_is_a_problem(cluster: Cluster) -> None:
    one, two, three = cluster.hosts

    def wait_unfit(*units: str) -> None:
        def listed() -> list[list[str]]:
            problems = json.loads(cluster.ctl(one, "status", "-o", "json").stdout)["problems"]
            return [[problem["unit"] for problem in problems if problem["kind"] == "cluster-unfit"]]

        wait_until(listed, 30, f"cluster-unfit for {units}", accept=lambda seen: seen == [list(units)])

    cluster.wait_voters(3)
    cluster.ctl(one, "cordon", three.name)
    cluster.ctl(one, "apply", write_service(one, "db.service", {
        "Sticky": "yes", "MirrorIntervalSec": "10s", "FailoverMaxLossSec": "2min", "UpdateWatchSec": "100ms",
    }, service={"StateDirectory": "db", "TimeoutStopSec": "2"}), timeout=120)
    wait_unfit()

    assert VOTERS in cluster.ctl(one, "set", "voters=1").stderr
    wait_unfit("db.service")
    cluster.ctl(one, "set", "voters=3")
    wait_unfit()
    cluster.wait_voters(3)

    assert VOTERS in cluster.ctl(three, "leave", timeout=120).stderr
    wait_unfit("db.service")
    shown = cluster.ctl(one, "status", "db").stdout
    assert "Warning: the cluster no longer fits db.service" in shown and "(running)" not in shown, shown

    cluster.ctl(one, "apply", write_service(one, "db.service", {
        "Sticky": "yes", "MirrorIntervalSec": "10s", "UpdateWatchSec": "100ms",
    }, service={"StateDirectory": "db"}), timeout=120)
    wait_unfit()
    voter = cluster.wait_leader()
    other = two if voter is one else one
    said = cluster.ctl(voter, "remove-machine", "--force", other.name, timeout=120).stderr
    assert "the cluster no longer fits db.service: a mirror needs two machines" in said, said
