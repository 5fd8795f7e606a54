# SPDX-License-Identifier: Apache-2.0
"""fleetctl rebalance, and where other commands mention it. Run by test_ctl.py."""

from __future__ import annotations

import json
import signal
import time

from bench import Bench
from fake_fleetd import MACHINES, Json

SERVICE = "[Service]\nExecStart=/bin/sleep inf\n"
ONE, TWO = (machine["id"] for machine in MACHINES)


def move(unit: str, **more: object) -> Json:
    return {"unit": unit, "from": TWO, "to": ONE, "reason": "it has less to do", "handover": True, **more}


def plans(b: Bench, *moves: Json, times: int | None = None, more: bool = False, obstacle: str = "") -> None:
    b.fake.on("GET", "/rebalance", times=times, json={"moves": list(moves), "more": more, "obstacle": obstacle})


def uneven(b: Bench, *units: str) -> list[Json]:
    """The plan moves these units, one after the other."""
    moves = [move(unit) for unit in units]
    for unit in units:
        b.fake.add(unit, SERVICE, "launched")
    for one in moves:
        plans(b, one, times=1)
    plans(b)
    b.fake.on("POST", "/rebalance", status=204)
    return moves


def test_each_move_is_told_and_waited_for(b: Bench) -> None:
    uneven(b, "a.service", "b.service")
    b.expect(["rebalance"], 0, "a.service moves from node2 to node1: it has less to do\n"
             "b.service moves from node2 to node1: it has less to do\n2 units moved\n", "")
    assert [request[3] for request in b.fake.requests("POST", "/rebalance")] == [
        {"unit": "a.service", "to": ONE}, {"unit": "b.service", "to": ONE}]
    order = [path for method, path, *_ in b.fake.log if path in ("/rebalance", "/wait")]
    assert order == ["/rebalance", "/rebalance", "/wait"] * 2 + ["/rebalance"], order


def test_nothing_to_do(b: Bench) -> None:
    plans(b)
    b.expect(["rebalance"], 0, "No unit moved: no move would improve the balance\n", "")
    b.expect(["rebalance", "--dry-run"], 0, "No unit would move: no move would improve the balance\n", "")
    b.expect(["rebalance", "-o", "json"], 0, "[]\n", "")
    assert not b.fake.requests("POST", "/rebalance")


def test_the_plan_alone(b: Bench) -> None:
    moves = [move("a.service"), move("b.service", handover=False)]
    plans(b, *moves, more=True, obstacle="node3 does not respond")
    b.expect(["rebalance", "--dry-run"], 0, "a.service would move from node2 to node1: it has less to do\n"
             "b.service would move from node2 to node1, stopping first: it has less to do\nAt least 2 units would move\n",
             "No unit can be moved now: node3 does not respond\n")
    out = b.expect(["rebalance", "--dry-run", "--max-moves=2", "-o", "json"], 0, None, None)[1]
    assert json.loads(out) == moves and b.fake.requests("GET", "/rebalance")[-1][2] == {"max": "2"}
    assert not b.fake.requests("POST", "/rebalance")


def test_a_number_of_moves(b: Bench) -> None:
    moves = uneven(b, "a.service", "b.service", "c.service")
    out = b.expect(["rebalance", "--max-moves=2", "-o", "json"], 0, None, "")[1]
    assert json.loads(out) == moves[:2] and len(b.fake.requests("POST", "/rebalance")) == 2
    for wrong in ("0", "-1"):
        b.expect(["rebalance", f"--max-moves={wrong}"], 2, "", "fleetctl rebalance: --max-moves must be at least 1\n")


def test_a_move_that_fails_ends_it(b: Bench) -> None:
    uneven(b, "a.service", "b.service", "c.service")
    b.fake.fates["b.service"] = {"state": "failed", "reason": "node2 runs it on, for on node1 it failed: exit-code"}
    b.expect(["rebalance"], 1, "a.service moves from node2 to node1: it has less to do\n"
             "b.service moves from node2 to node1: it has less to do\n1 unit moved\n",
             ["Unit b.service failed on node1: node2 runs it on, for on node1 it failed: exit-code",
              "No more units will be moved.\n"])
    assert len(b.fake.requests("POST", "/rebalance")) == 2


def test_no_unit_moves_twice(b: Bench) -> None:
    """Somebody else brings it back each time."""
    b.fake.add("a.service", SERVICE, "launched")
    plans(b, move("a.service"))
    b.fake.on("POST", "/rebalance", status=204)
    b.expect(["rebalance"], 0, ["1 unit moved\n"], "")


def test_a_moment_of_trouble(b: Bench) -> None:
    b.fake.on("GET", "/rebalance", status=503, message="no leader: it is being elected", times=1)
    plans(b, obstacle="node1 does not respond", times=1)
    plans(b, move("x.service"), times=1)
    b.fake.on("POST", "/rebalance", status=409, message="the plan has changed", times=1)
    b.fake.on("POST", "/rebalance", status=504, message="outcome unknown", times=1)
    uneven(b, "a.service")
    b.expect(["rebalance"], 0, "a.service moves from node2 to node1: it has less to do\n1 unit moved\n", None)
    asked = [request[3]["unit"] for request in b.fake.requests("POST", "/rebalance")]
    assert asked == ["x.service", "a.service", "a.service"], asked  # It is asked again for the same move.


def test_an_obstacle_that_stays(b: Bench) -> None:
    plans(b, move("a.service"), obstacle="node3 does not respond")
    b.expect(["rebalance"], 1, "", "Waiting: node3 does not respond\nError moving units: node3 does not respond\n"
             "No more units will be moved.\n")


def test_interrupted(b: Bench) -> None:
    uneven(b, "a.service", "b.service")
    b.fake.fates["a.service"] = {"settled": False, "reason": "node2 still stops it"}
    process = b.start("rebalance")
    deadline = time.monotonic() + 30
    while not b.fake.requests("POST", "/wait") and time.monotonic() < deadline:
        time.sleep(0.01)
    process.send_signal(signal.SIGINT)
    out, err = process.communicate(timeout=30)
    assert process.returncode == 130 and out == "a.service moves from node2 to node1: it has less to do\n", (out, err)
    assert "no longer waiting for 1 unit (a.service)" in err and err.endswith("No more units will be moved.\n"), err
    assert len(b.fake.requests("POST", "/rebalance")) == 1


def test_an_old_leader(b: Bench) -> None:
    b.expect(["rebalance"], 1, "", ["the leader's fleetd is too old for this command; upgrade it"])


def test_undrain_mentions_it(b: Bench) -> None:
    b.fake.on("POST", "/availability", json={})
    plans(b, move("a.service"), times=1)
    plans(b, move("a.service"), move("b.service"), more=True, times=1)
    plans(b)
    for says in ("fleetctl rebalance would move 1 unit\n", "fleetctl rebalance would move at least 2 units\n", ""):
        b.expect(["undrain", "node2"], 0, "Machine node2 accepts new units\n", says)


def test_join_mentions_it(b: Bench) -> None:
    b.fake.on("POST", "/join", json={"cluster": "c" * 32, "machineID": ONE, "machines": 3})
    plans(b, move("a.service"))
    b.expect(["join", "node2"], 0, ["the cluster now has 3 machines\n"], "fleetctl rebalance would move 1 unit\n")
