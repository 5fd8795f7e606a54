# SPDX-License-Identifier: Apache-2.0
"""exec, port-forward and run --pipe with two versions of fleetctl and fleetd."""

from __future__ import annotations

from lab import Lab, wait_until
from test_pipes import begin, shell
from test_streams import begin as begin_exec
from test_versions import LEVEL_10, NAMES, lead_from, previous_build, start_old, switch
from testing import lab_test

TOPIC = "upgrades"


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_streams_wait_for_the_last_host(lab: Lab) -> None:
    cluster, _ = start_old(lab, LEVEL_10, {"agent_ttl": "30s", "voters": "3"})
    client, home, last = cluster.hosts
    client.install(previous_build(LEVEL_10) / "fleetctl/fleetctl", "/usr/bin/old-fleetctl")
    client.install(cluster.build / "fleetctl/fleetctl", "/usr/bin/fleetctl")

    def pipes_work() -> None:
        for program in ("fleetctl", "old-fleetctl"):
            done = shell(client, f"seq 400000 | {program} run -q --pipe --machine={home.name} cat | cmp - <(seq 400000)")
            assert (done.returncode, done.stderr) == (0, ""), done

    def streams_are_refused() -> None:
        for words, code in (("exec job@1 true", 125), ("port-forward job 80", 1)):
            done = shell(client, f"fleetctl {words}")
            assert done.returncode == code and "older" in done.stderr and done.stderr.count("\n") == 1, done

    pipes_work()
    streams_are_refused()
    running = begin(client, "--pipe", f"--machine={home.name}", "sh", "-c", "echo begun; cat")
    switch(cluster, client, cluster.build)
    switch(cluster, home, cluster.build)
    for leader in (last, client):
        lead_from(cluster, leader)
        pipes_work()
        streams_are_refused()
    switch(cluster, last, cluster.build)
    wait_until(lambda: cluster.ctl(client, "exec", "job@1", "true"), 30, "a command in a unit from before the upgrade")
    pipes_work()
    out, err = running.communicate("still\n", timeout=60)
    assert (running.returncode, out) == (0, "still\n"), err
    [job, *_] = [unit for unit in NAMES if cluster.where_truly(unit) == [home]]
    lead_from(cluster, last)
    running = begin_exec(client, job, "echo; cat")
    last.power_cut()
    cluster.ctl(client, "--request-timeout=30", "exec", job, "true")
    assert running.communicate("still\n", timeout=60) == ("still\n", "")
