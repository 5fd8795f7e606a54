# SPDX-License-Identifier: Apache-2.0
"""What fleetctl shows of jobs and timers. Run by test_ctl.py."""

from __future__ import annotations

import json
from typing import Any

from bench import Bench
from fake_fleetd import MACHINES, Json

ONE = MACHINES[0]["id"]
HOUR = 3600 * 1000


def run(name: str, number: int | None, result: str, **more: Any) -> Json:
    """As GET /runs has it, which leaves no member out but empty labels."""
    ended = result not in ("running", "waiting")
    return {"name": name, "run": number, "result": result, "reason": "", "exitStatus": 0 if ended else None, "machineID": ONE,
            "planned": None, "begin": None, "end": None, "cpuUsec": None, "peakMemory": None, "invocationID": "", "hash": "abc",
            "place": None, **more}


def test_runs_are_listed_by_time(b: Bench) -> None:
    runs = [run("a.service", None, "waiting", place=2, machineID="", reason="no room"),
            run("b.service", 7, "succeeded", planned=HOUR, begin=HOUR + 2000, end=HOUR + 5500, cpuUsec=1234567, peakMemory=2048),
            run("b.service", 8, "running", begin=3 * HOUR),
            run("c.service", 1, "failed", begin=2 * HOUR, end=2 * HOUR + 65000, exitStatus=3, labels={"app": "x"}),
            run("d.service", None, "waiting", place=1, machineID="")]
    b.fake.on("GET", "/runs", json={"runs": runs})
    b.expect(["list-runs", "--no-legend", "--fields=unit,run,planned,begin,duration,result,reason"], 0, [
        "b.service\t7\t1970-01-01 01:00:00\t1970-01-01 01:00:02\t3s 500ms\t"], "")
    lines = b.run("list-runs", "--no-legend", "--fields=unit,result,exit,cpu,memory,reason")[1].splitlines()
    assert [line.split("\t") for line in lines] and [line.split() for line in lines] == [
        ["b.service", "succeeded", "0", "1.235s", "2.0K", "-"], ["c.service", "failed", "3", "-", "-", "exit", "status", "3"],
        ["b.service", "running", "-", "-", "-", "-"], ["d.service", "waiting", "-", "-", "-", "place", "1", "in", "the", "queue"],
        ["a.service", "waiting", "-", "-", "-", "place", "2", "in", "the", "queue:", "no", "room"]], lines
    said = json.loads(b.run("list-runs", "-o", "json", "--label=app=x")[1])
    assert said == [dict(runs[3], hostname="node1")], said
    assert "labels" in json.loads(b.run("list-runs", "-o", "json", "b*")[1])[0]


def test_the_runs_of_one_unit(b: Bench) -> None:
    b.fake.on("GET", "/runs", json={"runs": [run("b.service", 7, "succeeded")]})
    b.expect(["list-runs", "b"], 0, ["UNIT", "REASON\n", "b.service\t7\t", "aaaaaaaa.../10.0.0.1"], "")
    b.expect(["list-runs", "b*", "c@"], 0, ["b.service"], "")
    assert [request[2] for request in b.fake.requests("GET", "/runs")] == [{"unitName": "b.service"}, {}]
    b.expect(["list-runs", "--fields=bogus"], 2, "", None)


def test_timers_are_listed_as_by_systemctl(b: Bench) -> None:
    far = 4102444800000  # 2100
    timers: list[Json] = [
        {"name": "w.timer", "activates": "w.service", "machineID": "", "next": None, "last": None, "planned": None, "result": "",
         "reason": "no machine fits"},
        {"name": "b.timer", "activates": "backup.service", "machineID": ONE, "next": far + 1000, "last": 1000, "planned": 900,
         "result": "failed", "reason": ""},
        {"name": "a.timer", "activates": "a.service", "machineID": ONE, "next": far, "last": None, "planned": None, "result": "",
         "reason": ""}]
    b.fake.on("GET", "/timers", json={"timers": timers})
    lines = b.run("list-timers", "--no-legend", "--fields=unit,next,last,activates,result,reason")[1].splitlines()
    assert [line.split()[0] for line in lines] == ["a.timer", "b.timer", "w.timer"], lines
    assert lines[1].split() == ["b.timer", "2100-01-01", "00:00:01", "1970-01-01", "00:00:01", "backup.service", "failed", "-"]
    assert lines[2].endswith("no machine fits"), lines
    b.expect(["list-timers"], 0, ["UNIT", "NEXT", "LEFT", "LAST", "PASSED", "MACHINE", "ACTIVATES", "RESULT", "REASON\n", "d "], "")
    assert [timer["name"] for timer in json.loads(b.run("list-timers", "-o", "json", "backup")[1])] == ["b.timer"]


def test_the_journal_of_one_run(b: Bench) -> None:
    b.fake.add("a.service", "[Service]\nType=oneshot\n")
    b.fake.add("b.service", "[Service]\nType=oneshot\n")
    answer = {"run": 7, "entries": [{"__REALTIME_TIMESTAMP": "1", "MESSAGE": "said"}], "more": False,
              "machines": [{"machineID": ONE, "hostname": "node1"}]}
    b.fake.on("POST", "/journals", times=2, json=answer)
    b.expect(["journal", "a", "--run=-1"], 0, ["said\n"], "")
    b.expect(["journal", "a", "--run", "7", "-n5"], 0, ["said\n"], "")
    asked = [request[3] for request in b.fake.requests("POST", "/journals")]
    assert [(body["run"], body["lines"]) for body in asked] == [(-1, 10000), (7, 5)], asked
    b.fake.on("POST", "/journals", times=1, status=404, message="unit a.service: of its runs, only the numbers 1 to 3 are known")
    b.expect(["journal", "a", "--run=9"], 1, "", ["only the numbers 1 to 3 are known\n"])
    b.fake.on("POST", "/journals", json={key: value for key, value in answer.items() if key != "run"})
    b.expect(["journal", "a", "--run=-1"], 1, "", ["too old for --run; upgrade it\n"])
    b.expect(["journal", "a", "--run=0"], 2, "", ["run numbers start at 1; -1 is the latest run\n"])
    b.expect(["journal", "a", "b", "--run=1"], 2, "", ["--run needs exactly one unit, but 2 are selected\n"])
    b.fake.on("GET", "/history/gone.service", status=404, message="unit does not exist: it was destroyed at noon")
    b.expect(["journal", "gone", "--run=-1"], 4, "", "Unit gone.service does not exist: it was destroyed at noon\n")


def test_the_status_of_a_finished_job(b: Bench) -> None:
    b.fake.add("a.service", "[Service]\nType=oneshot\n")
    last = run("a.service", 7, "failed", begin=1000, end=4000, exitStatus=3, cpuUsec=1500000, peakMemory=2048)
    b.fake.on("GET", "/status/a.service", json={"name": "a.service", "desiredState": "inactive", "machines": [], "lastRun": last})
    b.fake.on("POST", "/journals", json={"run": 7, "entries": [{"__REALTIME_TIMESTAMP": "1", "MESSAGE": "said"}], "machines": []})
    b.expect(["status", "a"], 3, [
        "a.service\n", "      Fleet: inactive\n", "   Last run: 7, failed (exit status 3)\n", "    Machine: aaaaaaaa.../10.0.0.1\n",
        "      Begin: Thu 1970-01-01 00:00:01 UTC\n", "   Duration: 3s\n", "Exit status: 3\n", "     Memory: 2.0K (peak)\n",
        "        CPU: 1.500s\n\n", "said\n"], "")


def test_a_finished_job_is_started_and_not_restarted(b: Bench) -> None:
    b.fake.add("a.service", "[Service]\nType=oneshot\n")
    b.fake.units["a.service"]["result"] = "succeeded"
    b.expect(["restart", "a"], 0, "", 'Job a.service has ended (succeeded): "fleetctl start a.service" runs it again\n')
    b.expect(["list-unit-files", "--no-legend", "--fields=unit,result"], 0, "a.service\tsucceeded\n", "")


def test_a_job_that_has_failed_for_good(b: Bench) -> None:
    for name, result in (("a.service", "succeeded"), ("b.service", "failed"), ("c.service", "expired")):
        b.fake.add(name, "[Service]\nType=oneshot\n")
        b.fake.units[name].update(result=result, reason="exit status 3")
    b.expect(["is-failed", "a"], 1, "inactive\n", "")
    b.expect(["is-failed", "b", "c"], 0, "failed\nfailed\n", "")
    b.expect(["list-unit-files", "--failed", "--no-legend", "--fields=unit"], 0, "b.service\nc.service\n", "")
    b.fake.on("GET", "/members", json={"members": [], "doing": ""})
    b.fake.on("GET", "/rollouts", json={})
    b.expect(["status"], 0, ["b.service has failed: exit status 3", "c.service has failed: exit status 3"], None)


def test_verify_warns_of_clocks_and_timers(b: Bench) -> None:
    b.file("a.timer", "[Timer]\nOnCalendar=*-*-* 02:30 Europe/Berlin\nOnCalendar=02:30 Asia/Tokyo\nOnCalendar=daily\n")
    b.file("a.service", "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n")
    said = b.expect(["verify", "a.timer"], 0, "", [
        "a.timer: line 2: OnCalendar=*-*-* 02:30 Europe/Berlin: ", "line 4: OnCalendar=daily: ", "write OnCalendar=daily UTC, or",
        "a.timer starts a.service only once"])[2]
    assert "Tokyo" not in said, said
    said = b.expect(["verify", "a.service", "a.timer"], 0, "", ["a.timer starts a.service only once"])[2]
    assert said.count("only once") == 1, said
    b.file("import.service", "[Service]\nType=oneshot\nMemoryMax=1G\nExecStart=/bin/true\n")
    b.expect(["verify", "import.service"], 0, "", ["write RunOnce=yes in [X-Fleet]"])
