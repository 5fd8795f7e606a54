# SPDX-License-Identifier: Apache-2.0
"""Two servers and a witness, as in docs/guide/machines.md: a cordoned voter keeps the majority, and gets no data."""

from __future__ import annotations

from fleet import Cluster
from lab import wait_until
from pages import example, run_script
from test_mirrors import AUTOMATIC, ask, check_failover, copies, problem, start_ledger, wait_rounds
from test_moves import DB, ctl, write
from testing import lab_test

TOPIC = "streams"


@lab_test(tier="long", hosts=3, deadline_s=400)
def test_a_witness_only_votes(cluster: Cluster) -> None:
    *servers, witness = cluster.hosts
    cluster.wait_voters(3)
    run_script(witness, example("machines.md", "fleetctl cordon"))
    ctl(cluster, "start", write(cluster, "agent.service", "[Service]", "ExecStart=/bin/sleep inf", "[X-Fleet]", "Global=yes"))
    assert witness.systemctl("is-active", "agent.service").stdout.strip() == "active"
    home, mirror = start_ledger(cluster, *AUTOMATIC)
    assert {home, mirror} == set(servers)
    ctl(cluster, "plan", "--lose-any", says="1 unit would fail over")

    home.power_cut()
    wait_until(lambda: ask(cluster, "events", "--kind=unit.failed-over"), 120, "the failover")
    wait_until(lambda: problem(cluster, "mirror-behind"), 120, "the lack of a mirror",
               accept=lambda why: "no other machine can take" in why)
    assert not copies(witness)
    home.boot()
    check_failover(cluster, home, mirror)
    assert wait_rounds(cluster, besides=mirror) is home

    # Without the witness, the unit keeps running, but the loss of its home would leave no leader.
    witness.power_cut()
    wait_until(lambda: problem(cluster, "failover-blocked"), 150, "the warning")
    assert mirror.systemctl("is-active", DB).stdout.strip() == "active"
