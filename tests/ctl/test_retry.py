# SPDX-License-Identifier: Apache-2.0
"""How fleetctl reacts to errors of the API: which it retries, and what it decides by. Run by test_ctl.py."""

from __future__ import annotations

import json
import time

from bench import Bench

SERVICE = "[Service]\nExecStart=/bin/sleep inf\n"


def limits_rate(b: Bench, method: str, path: str, seconds: int, times: int = 9) -> None:
    body = json.dumps({"error": {"code": 429, "message": "too many requests"}})
    head = f"HTTP/1.1 429 Too Many Requests\r\nRetry-After: {seconds}\r\nConnection: close\r\nContent-Length: {len(body)}"
    b.fake.on(method, path, close=True, raw=f"{head}\r\n\r\n{body}".encode(), times=times)


def test_a_rate_limited_change_is_sent_again_after_the_pause(b: Bench) -> None:
    b.file("a.service", SERVICE)
    limits_rate(b, "POST", "/units", 1, times=1)
    begin = time.monotonic()
    b.expect(["submit", "a"], 0, "Unit a.service inactive\n", "")
    assert time.monotonic() - begin >= 1 and len(b.fake.requests("POST", "/units")) == 2


def test_a_lasting_rate_limit_is_reported(b: Bench) -> None:
    limits_rate(b, "GET", "/units/a.service", 1)
    b.expect(["--request-timeout=1", "cat", "a"], 1, "", "Error retrieving Unit a.service: too many requests\n")
    assert len(b.fake.log) == 2, b.fake.log


def test_a_pause_beyond_the_request_timeout_is_not_waited_for(b: Bench) -> None:
    limits_rate(b, "GET", "/units/a.service", 3600)
    b.expect(["cat", "a"], 1, "", ["too many requests"])
    assert len(b.fake.log) == 1, b.fake.log


def fails(b: Bench, path: str, status: int, times: int = 1, **error: str) -> None:
    b.fake.on("GET", path, status=status, times=times, json={"error": {"code": status, **error}})


def test_the_reason_of_an_error_decides_and_not_its_text(b: Bench) -> None:
    fails(b, "/machines", 503, reason="no-leader", message="an election is in progress")
    b.expect(["list-machines"], 0, ["10.0.0.1"], ["WARNING: an election is in progress; showing"])
    fails(b, "/machines", 503, reason="something-new", message="no leader: reworded")
    b.expect(["list-machines"], 1, "", ["no leader: reworded"])
    fails(b, "/history/a.service", 404, reason="unit-destroyed", message="gone", detail="root removed it")
    b.expect(["history", "a"], 4, "", "Unit a.service not found: root removed it\n")


def test_no_cluster_is_said_without_a_prefix(b: Bench) -> None:
    for error in ({"reason": "no-cluster", "message": "run init"}, {"message": "this host belongs to no cluster yet"}):
        for verb, path in (("list-units", "/state"), ("list-machines", "/machines")):
            b.clean()
            fails(b, path, 503, 9, **error)
            b.expect([verb], 1, "", error["message"] + "\n")


def test_status_prints_the_error_of_a_machine_once(b: Bench) -> None:
    machine = {"machineID": "a" * 32, "hostname": "node1", "unit": {"activeState": "failed"}, "fleet": {"error": "boom"}}
    b.fake.add("a.service", SERVICE, "launched")
    for fields, count in (({"reason": "reworded", "quotedMachineID": "a" * 32}, 0), ({"reason": "x", "quotedMachineID": ""}, 1),
                          ({"reason": "an older leader: boom"}, 1), ({"reason": "an older leader"}, 1)):
        b.fake.on("GET", "/status/a.service", times=1, json={"name": "a.service", "machines": [machine], **fields})
        assert b.expect(["status", "a"], 3, None, "")[1].count("boom") == count, fields


def test_run_tells_an_expired_job_by_the_reason(b: Bench) -> None:
    old = "unit does not exist: it was destroyed at noon"
    for error, code in (({"reason": "unit-expired", "message": "reworded", "detail": "it was too late"}, 124),
                        ({"reason": "unit-destroyed", "message": old + " (ExpireSec=1s)", "detail": "root did it"}, 125),
                        ({"message": old + " (ExpireSec=1s is over)"}, 124), ({"message": old}, 125)):
        b.clean()
        b.fake.on("POST", "/output", json={"units": [{"name": "x.service", "ended": True, "state": "gone"}]})
        fails(b, "/history/x.service", 404, 1, **error)
        b.expect(["run", "--wait", "--unit=x", "true"], code, "", [error.get("detail", "it was destroyed at noon")])


CHANGES = [("/units", ["stop", "a"]), ("/units", ["destroy", "a"]), ("/units", ["start", "a"]), ("/units", ["restart", "a"]),
           ("/units", ["run", "true"]), ("/rollouts", ["rollback", "a"])]


def test_a_change_without_a_response_is_repeated_with_its_key(b: Bench) -> None:
    keys = set()
    for path, command in CHANGES:
        b.fake.reset()
        b.fake.add("a.service", SERVICE, "launched")
        b.fake.on("GET", "/status", json={"retrySince": 7}, times=1)
        b.fake.on("GET", "/status", json={"retrySince": 9})
        b.fake.on("POST", path, close=True, times=1)
        b.fake.on("POST", "/rollouts", status=204)
        b.expect([*command[:1], "--no-block", *command[1:]], 0, None, None)
        key = b.fake.keys[0][0]
        assert b.fake.keys == [(key, None), (key, "7")], (command, b.fake.keys)
        first, second = b.fake.requests("POST", path)
        assert first == second, command
        keys.add(key)
    assert len(keys) == len(CHANGES)


def test_a_change_is_not_repeated_to_a_fleetd_without_keys(b: Bench) -> None:
    for path, command in CHANGES:
        b.fake.reset()
        b.fake.add("a.service", SERVICE, "launched")
        b.fake.on("POST", path, close=True)
        _, _, err = b.expect(command, 1, "", ["the outcome is unknown"])
        assert "safe" not in err and len(b.fake.requests("POST", path)) == 1, (command, err)


def test_a_change_is_not_repeated_after_an_upgrade_or_a_downgrade(b: Bench) -> None:
    for before, after in (({}, {"retrySince": 7}), ({"retrySince": 7}, {})):
        b.fake.reset()
        b.fake.on("GET", "/status", json=before, times=1)
        b.fake.on("GET", "/status", json=after)
        b.fake.on("POST", "/units", close=True, times=1)
        b.expect(["run", "true"], 1, "", ["the outcome is unknown"])
        assert len(b.posted()) == 1, before


def test_a_retry_that_does_not_reach_the_registry_leaves_the_outcome_unknown(b: Bench) -> None:
    for status in (403, 503):
        b.fake.reset()
        b.fake.on("GET", "/status", json={"retrySince": 7})
        b.fake.on("POST", "/units", status=504, message="outcome unknown: the leader was lost", times=1)
        b.fake.on("POST", "/units", status=status, message="nothing was changed")
        b.expect(["--request-timeout=1", "run", "true"], 1, "", ["outcome unknown: the leader was lost\n"])


def test_the_refusal_of_a_retry_is_the_outcome(b: Bench) -> None:
    b.fake.on("GET", "/status", json={"retrySince": 7})
    b.fake.on("POST", "/units", close=True, times=1)
    b.fake.on("POST", "/units", status=409, message="unit x.service: it exists already")
    b.expect(["run", "--unit=x", "true"], 1, "", "Error running the command: unit x.service: it exists already\n")
