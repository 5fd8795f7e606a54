# SPDX-License-Identifier: Apache-2.0
"""fleetctl plan says what then really happens, and the leader warns when there is no room for a loss."""

from __future__ import annotations

import json
from typing import Any

from caller import ask
from fleet import Cluster, write_service
from lab import Host, wait_until
from testing import lab_test
from witness import homes, lives

TOPIC = "observing"
CONF = {"agent_ttl": "3s", "memory": "1G", "reserved_memory": "0"}
TIMER = "[Timer]\nOnCalendar=yearly\n"


def plan(cluster: Cluster, on: Host, code: int, *arguments: str) -> dict[str, Any]:
    result = cluster.ctl(on, "plan", "-o", "json", *arguments, check=False)
    assert result.returncode == code, result
    return dict(json.loads(result.stdout))


def say(cluster: Cluster, on: Host, code: int, *arguments: str) -> str:
    result = cluster.ctl(on, *arguments, check=False)
    assert result.returncode == code, result
    return result.stdout + result.stderr


def units_of(entries: list[dict[str, str]]) -> list[str]:
    return [entry["unit"] for entry in entries]


def warnings(host: Host) -> list[str]:
    return [problem["reason"] for problem in ask(host, "GET", "problems")[1].get("problems", [])
            if problem["kind"] == "no-spare-room"]


@lab_test(tier="story", pages=["placement.md"], hosts=3, conf=CONF)
def test_a_power_cut_comes_as_planned(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    victim = cluster.wait_leader()
    one = cluster.others_of(victim)[0]
    write_service(one, "big.service", {"ReserveMemory": "700M", "Prefer": f"hostname={victim.name}"})
    write_service(one, "web@.service", {"Replicas": "2", "ReserveMemory": "400M", "UpdateWatchSec": "100ms"})
    write_service(one, "small@.service", {"Replicas": "6", "UpdateWatchSec": "100ms"})
    write_service(one, "report.service", execstart="/bin/true", service={"Type": "oneshot"})
    one.write("/root/units/report.timer", TIMER)
    first = plan(cluster, one, 0, "/root/units")
    assert cluster.units(one) == []
    cluster.ctl(one, "apply", "/root/units")
    before = lives(cluster.hosts, "*@*.service", "big.service")
    for move in first["moves"]:
        assert cluster.where(move["unit"]) == [cluster.host_of(move["to"])] or move["unit"].startswith("report"), move
    assert say(cluster, one, 0, "plan", "/root/units") == "No unit would change or move\n"

    assert "big.service would have no machine" in say(cluster, one, 1, "plan", f"--lose={victim.name}")
    loss = plan(cluster, one, 1, f"--lose={victim.name}")
    assert units_of(loss["unplaced"]) == ["big.service"] and "big.service" in units_of(loss["down"]), loss
    assert len(loss["moves"]) >= 2 and loss["voters"]["majority"] and loss["unreserved"]["unmeasured"] == 0, loss
    assert lives(cluster.hosts, "*@*.service", "big.service") == before

    expected = homes(cluster.others_of(victim), "*@*.service", "big.service")
    expected |= {move["unit"]: [cluster.host_of(move["to"]).name] for move in loss["moves"] if "@" in move["unit"]}
    victim.power_cut()
    wait_until(lambda: homes(cluster.others_of(victim), "*@*.service", "big.service"), 30, f"the planned placements, {expected}",
               accept=lambda found: found == expected)
    assert "big.service has no machine now" in say(cluster, one, 1, "plan")
    assert units_of(plan(cluster, one, 1, "/root/units")["waiting"]) == ["big.service"]


@lab_test(tier="long", hosts=5, conf={**CONF, "voters": "5"}, deadline_s=400)
def test_zones_drains_and_the_warning(cluster: Cluster) -> None:
    cluster.wait_voters(5)
    one, two, three, four, five = cluster.hosts
    zones = [{"op": "add", "path": f"/{machine.id}/metadata/zone",
              "value": "aabbc"[cluster.hosts.index(cluster.host_of(machine.id))]}
             for machine in cluster.machines(one)]
    assert ask(one, "PATCH", "machines", zones)[0] == 204
    cluster.ctl(one, "apply",
                write_service(one, "web@.service", {"Replicas": "4", "ReserveMemory": "600M", "UpdateWatchSec": "100ms"}),
                write_service(one, "db.service", {"Sticky": "yes", "Prefer": f"hostname={five.name}"},
                              service={"StateDirectory": "db"}))
    wait_until(lambda: ask(one, "GET", "homes")[1]["homes"], 20, "the home of db.service")

    text = say(cluster, one, 1, "plan", "--lose=zone=a")
    assert "mass-failure brake" in text and "keep their majority (3 of 5 left)" in text, text
    assert "lose their majority" in say(cluster, one, 1, "plan", "--lose=zone=a", f"--lose={three.name}")
    say(cluster, one, 1, "plan", "--lose-any")
    say(cluster, one, 1, "plan", "--lose-any=zone")
    assert [each["ok"] for each in plan(cluster, one, 1, "--lose-any")["losses"]] == [True, True, True, True, False]
    say(cluster, one, 4, "plan", "--lose-any=rack")

    # A dry run exits like the real command: with a sticky unit, with room, with a running job, and without room.
    job = write_service(one, "job.service", {"RunOnce": "yes", "MachineID": two.name}, "/bin/sleep 8", {"Type": "oneshot"})
    for host, code, piece in ((five, 1, "db.service would stay"), (two, 0, "job.service would finish first")):
        if host is two:
            cluster.ctl(one, "start", "--no-block", job)
            wait_until(lambda: two.systemctl("is-active", "job.service", check=False).stdout == "activating\n", 20, "the job")
        assert piece in say(cluster, one, code, "drain", "--dry-run", host.name)
        say(cluster, one, code, "drain", host.name)
        cluster.ctl(one, "undrain", host.name)
    assert warnings(one) == []

    more = write_service(one, "search.service", {"ReserveMemory": "600M"})
    assert "search.service would be placed on" in say(cluster, one, 0, "plan", more)
    assert not any(each["ok"] for each in plan(cluster, one, 1, "--lose-any", more)["losses"])
    cluster.ctl(one, "apply", more)
    too_much = write_service(one, "extra.service", {"ReserveMemory": "600M"})
    for command in (["plan", too_much], ["apply", "--dry-run", too_much], ["apply", too_much], ["drain", "--dry-run", four.name],
                    ["drain", four.name]):
        say(cluster, one, 1, *command)
    cluster.ctl(one, "destroy", "extra.service")
    cluster.ctl(one, "undrain", four.name)

    [reason] = wait_until(lambda: warnings(one), 90, "the warning")
    assert "no other machine has capacity for" in reason and "try: fleetctl plan --lose-any" in say(cluster, one, 0, "status")
    assert cluster.ctl(one, "is-system-running").stdout == "running\n"
    assert 'fleet_problems{kind="no-spare-room",severity="warning"} 1' in one.run(
        ["curl", "-s", "--unix-socket", "/run/fleet.sock", "http://fleet/metrics/cluster"]).stdout
    cluster.ctl(one, "transfer-leadership")
    assert len(warnings(one)) == 1
    cluster.ctl(one, "destroy", "search.service")
    wait_until(lambda: not warnings(one), 90, "the end of the warning")
    events = wait_until(lambda: [event["kind"] for event in ask(one, "GET", "events?kind=problem.*")[1]["events"]
                                 if event["problem"] == "no-spare-room"], 10, "both events", accept=lambda kinds: len(kinds) >= 2)
    assert events == ["problem.began", "problem.ended"], events
