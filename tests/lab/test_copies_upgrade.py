# SPDX-License-Identifier: Apache-2.0
"""A cluster of 2.6.0 is upgraded host by host in the middle of paused rollouts, and no unit restarts."""

from __future__ import annotations

from lab import Lab, wait_until
from test_copies import GOOD, NEWER, apply, pause, revisions, rollout
from test_versions import LEVEL_6, check_alike, lead_from, start_old, switch, wait_newest_level
from testing import lab_test
from witness import assert_stays, lives

TOPIC = "upgrades"
UNITS = ("s.service", "g.service", "job@*")


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_upgrade_during_paused_rollouts(lab: Lab) -> None:
    cluster, _ = start_old(lab, LEVEL_6, {"agent_ttl": "15s", "voters": "3"})
    one = cluster.hosts[0]
    home = pause(cluster, "s.service")
    assert cluster.ctl(one, "resume", "s", check=False).returncode == 1  # Now there are two previous machines.
    assert apply(cluster, "g.service", GOOD, {"Global": "yes"}) == 0
    apply(cluster, "g.service", NEWER, {"Global": "yes", "UpdateCanary": "1"})
    before = lives(cluster.hosts, *UNITS)
    assert [life.host for life in before["s.service"]] == [home.name]

    for host in cluster.hosts:
        switch(cluster, host, cluster.build)
        if host is one:
            lead_from(cluster, one)
            lead_from(cluster, cluster.hosts[2])
        check_alike(cluster)
        assert lives(cluster.hosts, *UNITS) == before
    wait_newest_level(cluster, one)
    assert_stays(lambda: lives(cluster.hosts, *UNITS) == before, 3, "whether all units run on")
    assert lives(cluster.hosts, *UNITS) == before
    assert revisions(cluster, "s.service")[home.name] == (1, "being-replaced")
    assert sorted(revisions(cluster, "g.service").values()) == [(1, "held-back"), (1, "held-back"), (2, "current")]
    assert [rollout(cluster, one, unit)["state"] for unit in UNITS[:2]] == ["paused", "paused"]

    # The old copy is now looked after like one of this version.
    home.power_cut()
    home.boot()
    cluster.wait_ready()
    wait_until(lambda: [host for host in cluster.where_truly("s.service") if GOOD in host.show("s.service", "ExecStart")], 60,
               "the old revision to start again", accept=bool)
