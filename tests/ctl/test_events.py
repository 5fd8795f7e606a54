# SPDX-License-Identifier: Apache-2.0
"""fleetctl events. Run by test_ctl.py."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from bench import Bench
from fake_fleetd import MACHINES, Json
from test_lists import on_terminal

ONE = MACHINES[0]["id"]
GAP = {"error": {"code": 410, "message": "they were dropped", "reason": "events-missed", "detail": "a-7"}}


def event(number: int, **more: Any) -> Json:
    return {"number": number, "at": 1000 * number, "kind": "unit.started", "severity": "info", "cursor": f"a-{number}", **more}


def page(b: Bench, *events: Json, **more: Any) -> None:
    answer = {"events": events, "cursor": events[-1]["cursor"] if events else "a-0", "more": False, "keptSince": 0}
    b.fake.on("GET", "/events", times=1, json=answer | more)


def queries(b: Bench) -> list[dict[str, str]]:
    return [request[2] for request in b.fake.requests("GET", "/events")]


def test_events_are_printed_page_after_page(b: Bench) -> None:
    page(b, event(1, unit="a.service", user="uid 0 on node1"), more=True)
    page(b, event(2, kind="problem.began", severity="error", problem="unit-failed", unit="a.service", machineID=ONE,
                  hostname="node1", reason="exit\nstatus \x1b[2J1"), event(3, kind="machine.lost", machineID="feed"))
    b.expect(["events"], 0, "Jan 01 00:00:01 info    unit.started a.service (by root on node1)\n"
             "Jan 01 00:00:02 error   problem.began unit-failed a.service on node1: exit status  [2J1\n"
             "Jan 01 00:00:03 info    machine.lost feed\n", "")
    assert [query.get("cursor") for query in queries(b)] == [None, "a-1"]
    page(b, event(1))
    assert json.loads(b.run("events", "-o", "json")[1]) == event(1, unit="", machineID="", hostname="", user="", reason="",
                                                                 problem="")
    page(b)
    b.expect(["events"], 0, "", "")


def test_the_options_of_events_are_those_of_journalctl(b: Bench) -> None:
    page(b, keptSince=7000)
    b.expect(["events", "-u", "web", "-p", "warning", "-n3", "--since=@5", "--until=@9", "--machine=node1", "--kind=unit",
              "--user=alice", "--label=app=shop"], 0, "", ["has all events only since Thu 1970-01-01 00:00:07 UTC"])
    assert queries(b) == [{"unit": "web.service", "severity": "warning..error", "last": "3", "since": "5000", "until": "9000",
                           "machineID": ONE, "kind": "unit", "user": "alice", "label": "app=shop"}], queries(b)
    page(b, keptSince=7000)
    b.expect(["events", "--since=@8"], 0, "", "")
    for wrong in (["-p", "bad"], ["--since=soon"], ["-n", "-1"], ["-f", "--until=now"], ["--exec="], ["--grep=x"],
                  ["--since=@9", "--until=@5"], ["--after-cursor=a", "--cursor-file=b"]):
        b.expect(["events", *wrong], 2, "", None)
    b.expect(["events", "--machine=nosuch"], 4, "", ["there is no machine"])


def test_a_follower_outlasts_a_leader_and_a_gap(b: Bench) -> None:
    page(b, event(1))
    b.fake.on("GET", "/events", times=1, status=503, message="no leader: an election")
    b.fake.on("GET", "/events", times=1, close=True)
    b.fake.on("GET", "/events", times=1, status=410, json=GAP)
    page(b, event(8))
    b.fake.on("GET", "/events", status=403, message="the certificate was revoked")
    out = b.expect(["events", "-f", "-o", "json"], 1, None, ["some events were missed: they were dropped", "revoked"])[1]
    assert [json.loads(line)["number"] for line in out.splitlines()] == [1, 8]
    assert queries(b)[0] == {"last": "10"}
    assert [query["cursor"] for query in queries(b)[1:]] == ["a-1", "a-1", "a-1", "a-7", "a-8"], queries(b)


def test_a_gap_is_no_success(b: Bench) -> None:
    b.file("cursor", "a-1\n")
    b.fake.on("GET", "/events", times=1, status=410, json=GAP)
    page(b, event(8))
    b.expect(["events", "--cursor-file=cursor"], 1, ["unit.started"], ["some events were missed"])
    assert Path(b.folder, "cursor").read_text() == "a-8\n"


def test_the_cursor_is_saved_only_after_the_delivery(b: Bench) -> None:
    cursor = Path(b.folder, "cursor")
    page(b, event(1), event(2), event(3))
    b.expect(["events", "--cursor-file=cursor", "--exec", "tee -a got | grep -qv '\"number\":2'"], 1, "",
             ["the command failed for event 2 with exit status 1"])
    assert cursor.read_text() == "a-1\n"
    page(b, event(2), event(3), cursor="a-9")
    b.expect(["events", "-n0", "--cursor-file=cursor", "--exec=cat >>got"], 0, "", "")
    assert queries(b)[-1] == {"cursor": "a-1", "waitMs": "0"} and cursor.read_text() == "a-9\n"
    assert [json.loads(line)["number"] for line in Path(b.folder, "got").read_text().splitlines()] == [1, 2, 2, 3]
    page(b, event(10))
    with open("/dev/full", "w") as full:
        b.expect(["events", "--cursor-file=cursor"], 1, None, ["cannot write"], stdout=full)
    assert cursor.read_text() == "a-9\n"


def test_a_wrong_cursor_file_is_left_alone(b: Bench) -> None:
    b.file("notes", "Remember this.\n")
    b.expect(["events", "--cursor-file=notes"], 1, "", ["does not contain a cursor"])
    b.expect(["events", "--cursor-file=nosuch/cursor"], 1, "", ["cannot write the cursor file"])
    b.expect(["events", "--cursor-file", b.folder], 1, "", ["not a regular file"])
    assert queries(b) == [] and Path(b.folder, "notes").read_text() == "Remember this.\n"


def test_history_shows_the_whole_time_in_80_columns(b: Bench) -> None:
    b.fake.add("web.service", "[Service]\nExecStart=/bin/true\n")
    b.fake.on("GET", "/history/web.service", json={
        "revisions": [{"revision": 1, "state": "done", "created": 61000, "user": "alice (uid 1000) on node1",
                       "message": "the first",
                       "reason": "all instances are healthy"}],
        "events": [{"name": "web@12345678.service", "event": "restarted", "at": 62000, "machineID": ONE,
                    "reason": "least loaded machine that fits"}]})
    lines = on_terminal(b, "history", "web")[0]
    assert max(map(len, lines)) <= 80 and "1970-01-01 00:01:01" in lines[1] and "1970-01-01 00:01:02" in "".join(lines), lines


def test_history_has_one_name_for_root_on_a_terminal(b: Bench) -> None:
    b.fake.add("web.service", "[Service]\nExecStart=/bin/true\n")
    b.fake.on("GET", "/history/web.service", json={"revisions": [], "events": [
        {"name": "web.service", "event": "moved", "at": 62000, "machineID": ONE, "user": "uid 0 on node1",
         "reason": "rebalanced (uid 0 on node1)"}]})
    row = on_terminal(b, "history", "web", columns=200)[0][-1]
    assert row.endswith("root on node1  rebalanced (root on node1)"), row
    b.expect(["history", "web"], 0, ["uid 0 on node1\trebalanced (uid 0 on node1)\n"], "")
