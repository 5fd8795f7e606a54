# SPDX-License-Identifier: Apache-2.0
"""plan, and drain --dry-run: what they ask, print and exit with. Run by test_ctl.py."""

from __future__ import annotations

import json
from typing import Any

from bench import Bench
from fake_fleetd import MACHINES, Json

ONE, TWO = (machine["id"] for machine in MACHINES)
LISTS = ("moves", "unplaced", "waiting", "queued", "finishing", "unknown", "down")
GIB = 1 << 30


def entry(unit: str, reason: str = "", origin: str = ONE, to: str = "") -> Json:
    return {"unit": unit, "from": origin, "to": to, "cause": "", "reason": reason}


def loss(name: str, **members: Any) -> Json:
    return {"name": name, "ok": True, "moves": 0, "unplaced": 0, "unknown": 0, "down": 0, "majority": True, "brake": False,
            "overfilled": 0, "reason": "", **members}


def answers(b: Bench, **members: Any) -> Json:
    plan = {"ok": True, "lost": [], "drained": [], "units": [], "fullest": None, "brake": False, "losses": [], "untried": [],
            "voters": {"count": 3, "remaining": 2, "majority": True},
            "unreserved": {"count": 0, "unmeasured": 0, "overfilled": []},
            "counts": {name: len(members.get(name, [])) for name in LISTS}, **{name: [] for name in LISTS}, **members}
    b.fake.on("POST", "/plan", times=1, json=plan)
    return plan


def asked(b: Bench) -> Any:
    return b.fake.requests("POST", "/plan")[-1][3]


def test_plan_with_changes_exits_0(b: Bench) -> None:
    answers(b, lost=[ONE], moves=[entry("a.service", to=TWO)], down=[entry("a.service", "no other instance is active")],
            unknown=[entry("p.service", "its scheduler, packer, decides")],
            fullest={"machineID": TWO, "percent": 75, "memory": 4 * GIB, "reservedMemory": 3 * GIB, "cpuPercent": 200,
                     "reservedCpuPercent": 50},
            unreserved={"count": 1, "unmeasured": 0,
                        "overfilled": [{"machineID": TWO, "memory": 4 * GIB, "neededMemory": 5 * GIB}]})
    b.expect(["plan", "--lose", "node1", "--lose=zone=a,b", "--drain=bbbb"], 0,
             "Unit a.service would move from node1 to node2\n"
             "Unit p.service has an unknown outcome: its scheduler, packer, decides\n"
             "Unit a.service would be down meanwhile: no other instance is active\n"
             "The plan places 1 unit without checking for free memory, because it has no ReserveMemory=\n"
             "The fullest machine would be node2: 75% reserved (3.0G of 4.0G memory, 0.5 of 2 CPUs)\n"
             "The voters would keep their majority (2 of 3 left)\n", ["WARNING: node2 would need 5.0G of its 4.0G memory"])
    assert asked(b) == {"lose": ["zone=a,b", ONE], "drain": [TWO]} and b.fake.keys == []


def test_plan_that_leaves_units_without_a_machine_exits_1(b: Bench) -> None:
    members: Json = {"ok": False, "lost": [ONE, TWO], "brake": True, "unplaced": [entry("a.service", "too large")],
                     "waiting": [entry("w.service", "no ssd", "")], "counts": {"unplaced": 1001, "waiting": 1},
                     "voters": {"count": 3, "remaining": 1, "majority": False}}
    answers(b, **members)
    b.expect(["plan", "--lose=node1,node2"], 1,
             ["Unit a.service would have no machine: too large\n... and 1000 more\nUnit w.service has no machine now: no ssd\n",
              "would lose their majority (1 of 3 left)", "The mass-failure brake would hold all moves"], "")
    plan = answers(b, **members)
    assert json.loads(b.expect(["plan", "-o", "json", "--lose=node1"], 1, None, "")[1]) == plan


def test_plan_of_each_loss(b: Bench) -> None:
    answers(b, ok=False, untried=["zone=d"], losses=[
        loss("zone=a", moves=3, down=1), loss("zone=b", ok=False, unplaced=2, reason="a.service: too large"),
        loss("zone=c", ok=False, majority=False)])
    out = b.expect(["plan", "--lose-any=zone"], 1, None, ["has not tried the loss of zone=d"])[1]
    assert [" ".join(line.split()) for line in out.splitlines()] == [
        "LOSS RESULT MOVES UNPLACED DOWN REASON", "zone=a ok 3 0 1 -", "zone=b fails 0 2 0 a.service: too large",
        "zone=c fails 0 0 0 the voters would lose their majority"]
    assert asked(b)["loseAnyBy"] == "zone"


def test_plan_sends_the_request_of_apply(b: Bench) -> None:
    b.file("app/a.service", "[Service]\nExecStart=/bin/true\n")
    b.fake.on("GET", "/level", json={"level": 10})
    b.fake.on("POST", "/units", json={"units": []})
    b.run("apply", "--dry-run", "--prune", "app")
    answers(b, units=[{"name": "a.service", "action": "changed", "restarts": 1, "warnings": ["mind the gap"]},
                      {"name": "old.service", "destroyed": True}])
    b.expect(["plan", "--prune", "--lose-any", "app"], 0, "Unit a.service would be changed\nUnit a.service would be restarted\n"
             "Unit old.service would be destroyed: its file was removed\n", "WARNING: a.service: mind the gap\n")
    assert {**asked(b), "dryRun": True} == {**b.posted()[0], "lose": [], "drain": [], "loseAny": True, "loseAnyBy": ""}
    answers(b, units=[{"name": "a.service", "action": "unchanged"}])
    b.expect(["plan", "app"], 0, "No unit would change or move\n", "")


def test_plan_refuses_what_it_cannot_answer(b: Bench) -> None:
    b.expect(["plan", "--lose=node9"], 4, "", ['there is no machine "node9"'])
    for option in ("--lose=", "--lose=,", "--lose-any=zone=a", "--prune"):
        b.expect(["plan", option], 2, "", ["fleetctl plan: --"])
    b.expect(["plan"], 1, "", ["is older than this fleetctl"])
    b.fake.on("POST", "/plan", times=1, status=404,
              json={"error": {"message": "no machine has the metadata a=b", "reason": "not-found"}})
    b.expect(["plan", "--lose=a=b"], 4, "", "Error planning: no machine has the metadata a=b\n")
    b.fake.on("POST", "/plan", json={"ok": True})
    b.expect(["plan"], 1, "", ["is not a plan"])


def test_plan_is_the_dry_run_of_drain(b: Bench) -> None:
    answers(b, ok=False, drained=[ONE], moves=[entry("a.service", to=TWO)], waiting=[entry("w.service", "no ssd", "")])
    b.expect(["drain", "--dry-run", "node1"], 0, "Unit a.service would move from node1 to node2\n", "")
    for args, code in ((["node1"], 1), (["--no-block", "node1"], 0)):
        answers(b, ok=False, drained=[ONE], unplaced=[entry("db.service", "it is sticky")])
        b.expect(["drain", "--dry-run", *args], code, "Unit db.service would stay on node1: it is sticky\n", "")
    assert asked(b) == {"drain": [ONE]} and b.fake.requests("POST", "/availability") == []
