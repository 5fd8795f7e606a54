# SPDX-License-Identifier: Apache-2.0
"""The decisions of the add-on alerts, as tables of input and output. Run by test_ctl.py."""

from __future__ import annotations

import json
import subprocess
from typing import Any

from bench import Bench
from fake_fleetd import Json
from test_addon_scripts import TOP, pretend
from test_problems import problem

FAILOVER = {"number": 31, "at": 1801369572000, "kind": "unit.failed-over", "severity": "warning", "unit": "db.service",
            "machineID": "b", "hostname": "node2", "reason": "from node3 to its mirror; the writes of at most 17s are lost"}


def decide(b: Bench, modules: str, program: str, given: Any, addon: str = "alerts") -> Any:
    text = "".join((TOP / f"addons/{addon}/lib/{module}.jq").read_text() for module in modules.split())
    return json.loads(subprocess.check_output(["jq", "-L", TOP / f"addons/{addon}/lib", text + program], input=json.dumps(given),
                                              text=True, env=pretend(b)))


def warning(kind: str, *parts: str, unit: str = "db.service", reason: str = "any words") -> Json:
    found = problem(kind, kind, unit=unit, reason=reason) | {"severity": "warning"}
    return {"problems": [found | {"parts": parts} if parts else found]}


SETTINGS = {"severity": "warning", "ignored": "", "name": "fleet", "size": 1800}
WELL: Json = {"problems": []}


def replay(b: Bench, timeline: dict[int, Json], **settings: str) -> list[tuple[int, Json]]:
    """The add-on reads the latest list every 5 s, while it may have news. Returns each message after the start, with its time."""
    steps = [{"now": now, "list": timeline[max(at for at in timeline if at <= now)], "isNew": now in timeline}
             for now in range(0, max(timeline) + 700, 5)]
    found = decide(b, "incidents backlog", f"""
        def messages: message("fleet"; 1800) as $first | $first, (rest($first) | messages);
        [foreach .[] as $step (null; .known as $known
            | if $step.isNew or .isPending
              then $step.list | compare($known; {json.dumps(SETTINGS | settings)} + {{now: $step.now}})
              else .changes = [] end;
            select(.changes != []) | messages | [$step.now, .])]""", steps)
    return [(at, message) for at, message in found if [change["state"] for change in message["changes"]] != ["started"]]


def test_alerts_find_the_changes(b: Bench) -> None:
    """Each list lasts for 100 s."""
    lost, blind = WELL | {"failovers": [FAILOVER]}, {"problems": [problem("no-leader", "no leader")]}
    overdue = warning("notice-overdue", "backup")
    mail = [warning("notice-warning", "alerts.mail", unit="alerts.service", reason=text)
            for text in ("<a> 1", "<a> 2", "<a> <b>")]
    rows: list[tuple[dict[str, str], list[Json], list[str]]] = [
        ({}, [lost, lost, blind, lost, WELL], ["happened", "", "began", "ended", ""]),
        ({}, [lost, WELL | {"failovers": [FAILOVER | {"at": 5}]}], ["happened", "happened"]),
        ({"severity": "error"}, [warning("disk-low"), lost], ["", "happened"]),
        ({"ignored": "disk-low unit.failed-over"}, [warning("disk-low"), lost], ["", ""]),
        ({"severity": "error"}, mail, ["began", "", "began"]),
        ({}, [warning("old-data-kept", *parts) for parts in ("1", "", "1", "12", "2")], ["began", "", "", "began", ""]),
        ({}, [warning("old-data-kept"), WELL], ["", ""]),
        ({}, [warning("old-data-kept"), warning("old-data-kept", "1"), warning("old-data-kept"), WELL],
         ["", "began", "", "ended"]),
        ({}, [overdue, warning("notice-error", "backup"), WELL], ["began", "began", "ended ended"]),
        ({}, [overdue, warning("notice-error", "other", reason="backup: x")], ["began", "began ended"]),
        ({}, [overdue, WELL | {"leftOut": 1}, WELL], ["began", "", "ended"]),
    ]
    for settings, lists, expected in rows:
        messages = replay(b, {100 * index: one for index, one in enumerate(lists)}, **settings)
        found = [" ".join(change["state"] for at, message in messages for change in message["changes"]
                          if at // 100 == index and change["state"] != "started") for index in range(len(lists))]
        assert found == expected, (settings, lists, found)


def test_the_first_alert_counts_a_problem_that_it_reports_after_its_end(b: Bench) -> None:
    messages = replay(b, {0: {"problems": [fault("run-failed", "a.service")]}, 5: WELL})
    assert "Open problems: 1." in messages[0][1]["text"], messages


def test_alerts_decide_alike_for_other_words(b: Bench) -> None:
    recorded = [json.loads(line) for line in (TOP / "tests/data/problems-14.jsonl").read_text().splitlines()]
    expected = [["began machine-lost", "began voter-away", "happened unit.failed-over"],
                ["ended machine-lost", "ended voter-away", "began mirror-behind", "began old-data-kept"],
                ["happened unit.failed-over", "began old-data-kept"]]
    for words in ({}, dict.fromkeys(("reason", "summary", "advice"), "other words")):
        lists = [one | {key: [item | words for item in one[key]] for key in ("problems", "failovers")} for one in recorded]
        messages = replay(b, {100 * index: one for index, one in enumerate(lists)})
        found = [[f"{change['state']} {change['kind']}" for at, message in messages for change in message["changes"]
                  if at // 100 == index and change["state"] != "started"] for index in range(len(lists))]
        assert [sorted(one) for one in found] == [sorted(one) for one in expected], found


def fault(kind: str, unit: str = "", host: str = "", since: int = 0, **more: Any) -> Json:
    """The summary is short: the kind, and the unit or else the host."""
    is_warning = kind in ("site-failing", "voter-away", "mirror-behind", "failover-blocked", "old-data-kept", "notice-warning",
                          "disk-low", "no-spare-room", "unit-not-serving")
    return problem(kind, f"{kind} {unit or host}".strip(), unit=unit, machineID=host, since=1000 * since,
                   severity="warning" if is_warning else "error", **more)


def down(unit: str, *causes: Json, since: int = 0) -> Json:
    references = [{key: cause[key] for key in ("kind", "unit", "machineID")} for cause in causes]
    return fault("site-down", unit, since=since, causes=references)


def kept(*parts: str) -> Json:
    return fault("old-data-kept", "db", since=-5000, parts=parts)


def listed(*problems: Json, settled: bool = True, lost: int = 0) -> Json:
    return {"problems": problems, "settled": settled,
            "failovers": [FAILOVER | {"number": number, "unit": f"db{number}"} for number in range(lost)]}


def told(messages: list[tuple[int, Json]]) -> list[str]:
    return [f"{at} " + "; ".join(line.removeprefix("[fleet] ").split(": the reason")[0].split(" to node2")[0].strip()
                                 for line in message["text"].splitlines() if "Alerts now run" not in line)
            for at, message in messages]


def test_alerts_tell_an_outage_once_and_resolve_nothing_early(b: Bench) -> None:
    db, host, failing = fault("unit-failed", "db", "a"), fault("machine-lost", host="a"), fault("site-failing", "web")
    unplaced, blind = fault("unit-unplaced", "web"), listed(fault("no-leader"), settled=False)
    early, stuck = fault("unit-failed", "db", "a", since=-500), fault("unit-waiting", "web", "b", since=10)
    rows: list[tuple[str, dict[int, Json], list[str]]] = [
        ("a database fails, and its site with it",
         {0: listed(db, settled=False), 10: listed(down("web", db), db), 40: listed(down("web", db), db, failing),
          100: listed(failing), 160: WELL},
         ["20 ERROR: site-down web; cause: unit-failed db", "180 RESOLVED: site-down web"]),
        ("the cause changes its kind",
         {0: listed(down("web", db), db), 50: listed(down("web", stuck), stuck), 200: WELL},
         ["10 ERROR: site-down web; cause: unit-failed db", "245 RESOLVED: site-down web"]),
        ("an election", {0: listed(down("web", db), db), 50: blind, 55: listed(down("web", db), db)},
         ["10 ERROR: site-down web; cause: unit-failed db"]),
        ("a site that comes and goes", {0: listed(down("web")), 30: WELL, 40: listed(down("web")), 70: WELL},
         ["10 ERROR: site-down web", "115 RESOLVED: site-down web"]),
        ("a unit fails again on its next machine",
         {0: listed(db), 50: listed(settled=False), 80: listed(fault("unit-failed", "db", "b")), 200: WELL},
         ["10 ERROR: unit-failed db", "90 ERROR: unit-failed db", "220 RESOLVED: unit-failed db; RESOLVED: unit-failed db"]),
        ("a global unit recovers on one machine", {0: listed(db, fault("unit-failed", "db", "b")), 50: listed(db)},
         ["10 ERROR: unit-failed db; ERROR: unit-failed db", "70 RESOLVED: unit-failed db"]),
        ("a hung machine is lost", {0: listed(fault("machine-hung", host="a")), 50: listed(host), 200: WELL},
         ["10 ERROR: machine-hung a", "60 ERROR: machine-lost a", "220 RESOLVED: machine-hung a; RESOLVED: machine-lost a"]),
        ("a machine is replaced, and its site needs a person",
         {0: listed(down("web", host), host), 100: listed(down("web", unplaced), unplaced), 300: WELL},
         ["10 ERROR: site-down web; cause: machine-lost a", "160 RESOLVED: machine-lost a; ERROR: unit-unplaced web",
          "345 RESOLVED: site-down web; RESOLVED: unit-unplaced web"]),
        ("another fault, long after a loss", {0: listed(host), 900: listed(host, fault("unit-failed", "job", "b", since=900))},
         ["10 ERROR: machine-lost a", "910 ERROR: unit-failed job"]),
        ("an error that follows a loss, and lasts", {0: listed(host), 50: listed(host, stuck)},
         ["10 ERROR: machine-lost a", "110 ERROR: unit-waiting web"]),
        ("the units of a lost machine fill another one's disk",
         {0: listed(host), 50: listed(host, fault("disk-low", host="b", since=50)), 100: listed(host), 200: WELL},
         ["10 ERROR: machine-lost a", "220 RESOLVED: machine-lost a"]),
        ("a machine returns with a further copy of old data",
         {0: listed(kept("1")), 50: listed(kept("1"), host), 200: listed(kept("1", "2"))},
         ["10 WARNING: old-data-kept db", "60 ERROR: machine-lost a", "220 RESOLVED: machine-lost a; WARNING: old-data-kept db"]),
        # These replay public reports about other alerting tools.
        ("prometheus/alertmanager#2754: an alert that was sent, and is inhibited later, is never resolved",
         {0: listed(db), 50: listed(down("web", db), db), 100: WELL},
         ["10 ERROR: unit-failed db", "60 ERROR: site-down web; cause: unit-failed db",
          "145 RESOLVED: unit-failed db; RESOLVED: site-down web"]),
        ("prometheus/alertmanager#1153: an inhibited alert stays silent after its source has ended",
         {0: listed(down("web", db), db), 50: listed(db)},
         ["10 ERROR: site-down web; cause: unit-failed db", "95 RESOLVED: site-down web; ERROR: unit-failed db"]),
        ("NagiosEnterprises/nagioscore#572: a recovery is sent for a service whose problem never was",
         {0: listed(host), 50: listed(host, stuck), 80: listed(host), 200: WELL},
         ["10 ERROR: machine-lost a", "220 RESOLVED: machine-lost a"]),
        ("Icinga/icinga2#5843: services notify between the recovery of their host and their own",
         {0: listed(host), 500: listed(stuck | {"since": 500000}), 530: WELL},
         ["10 ERROR: machine-lost a", "530 RESOLVED: machine-lost a"]),
        ("Icinga/icinga2#5823: a service's recovery is lost if its host was down meanwhile",
         {0: listed(early), 50: listed(early, host), 200: listed(early), 300: WELL},
         ["10 ERROR: unit-failed db", "60 ERROR: machine-lost a", "220 RESOLVED: machine-lost a",
          "320 RESOLVED: unit-failed db"]),
        ("louislam/uptime-kuma#5452: each service of a dead host sends a notification",
         {0: listed(host, *(fault("mirror-behind", f"u{n}") for n in range(48))), 200: WELL},
         ["10 ERROR: machine-lost a; " + "; ".join(f"also: mirror-behind u{n}" for n in range(6)) + ", and 42 more",
          "220 RESOLVED: machine-lost a"]),
    ]
    for story, timeline, expected in rows:
        assert (found := told(replay(b, timeline))) == expected, (story, found)
    only_errors = {0: listed(down("web")), 50: listed(failing), 200: WELL}
    assert told(replay(b, only_errors, severity="error")) == ["10 ERROR: site-down web", "220 RESOLVED: site-down web"]
    assert told(replay(b, {0: listed(down("web", db), db)}, ignored="site-down")) == ["10 ERROR: unit-failed db"]


def test_alerts_send_five_messages_for_a_dead_host(b: Bench) -> None:
    """Three sites fail over at different times, and a fourth waits for the host."""
    host = fault("machine-lost", host="a", since=30)
    spans = [(10, 45, fault("notice-error", "postgres-watch", since=10)), (30, 2000, host),
             (30, 2005, fault("voter-away", host="a", since=30)), (90, 2030, fault("notice-warning", "postgres-watch", since=90)),
             (100, 2010, fault("no-spare-room", since=100)), (330, 2010, fault("unit-waiting", "worker", "b", since=330)),
             (2000, 9999, fault("old-data-kept", "web0", since=2000, parts=["1"]))]
    for number, (begin, end) in enumerate([(35, 60), (35, 120), (70, 400), (35, 2010)]):
        spans += [(begin, end, down(f"web{number}", host, since=begin)),
                  (begin + 20, end + 60, fault("site-failing", f"web{number}", since=begin + 20)),
                  (end + 60, 2030, fault("mirror-behind", f"web{number}", since=end + 60))]
    failovers = (50, 110, 390)
    times = {0, *failovers, *(time for begin, end, _ in spans for time in (begin, end) if time < 9999)}
    messages = replay(b, {now: listed(*(one for begin, end, one in spans if begin <= now < end), settled=not 0 < now < 35,
                                      lost=sum(at <= now for at in failovers)) for now in times})
    last = next(at for at, message in messages if "RESOLVED: machine-lost" in message["text"])
    assert len([at for at, _ in messages if at <= last]) <= 5, told(messages)
    text = "\n".join(message["text"] for _, message in messages)
    assert text.count("the writes of at most 17s are lost") == 3 and "WARNING: old-data-kept" in text, text
    for begin, end, one in spans:
        times_of = {state: [at for at, message in messages if f"{state}: {one['summary']}" in message["text"]]
                    for state in ("ERROR", "RESOLVED")}
        assert all(at >= end for at in times_of["RESOLVED"]), (one, told(messages))
        if one["kind"] == "site-down":
            assert len(times_of["ERROR"]) == len(times_of["RESOLVED"]) == 1 and times_of["ERROR"][0] <= begin + 30, told(messages)


def test_alerts_count_each_part_of_a_long_message(b: Bench) -> None:
    """No two of the three long lines fit into one message, although all have less than twice its size."""
    host = fault("machine-lost", host="a", since=10)
    sites = [down(f"web{number}", host, since=10) | {"reason": "x" * 900} for number in range(3)]
    messages = replay(b, {0: WELL, 10: listed(host, *sites), 30: listed(host, *sites, lost=1), 60: listed(host, lost=1),
                          200: listed(lost=1)})
    assert [at for at, _ in messages] == [20, 20, 20, 105, 220], told(messages)
    assert "are lost" in messages[3][1]["text"], told(messages)


def test_alerts_omit_only_delivered_failovers(b: Bench) -> None:
    lost = decide(b, "changes", "lost_writes", FAILOVER)
    others = [lost | {"unit": "db"}, lost | {"since": 5}, lost | {"state": "began"}]
    for delivered, expected in (("", [lost, *others]), ("1 a\n" + decide(b, "backlog", "failover_key", lost), others)):
        found = decide(b, "backlog", f"without_delivered({json.dumps(delivered)})", {"changes": [lost, *others]})
        assert found == {"changes": expected}, found


def test_alerts_put_a_new_problem_into_the_subject(b: Bench) -> None:
    ended = problem("unit-failed", "[x] ERROR: old") | {"state": "ended"}
    began = problem("unit-failed", "new") | {"state": "began"}
    for changes, subject, priority in (([ended, began], "[x] ERROR: new", "high"), ([ended], "[x] RESOLVED", "default")):
        found = decide(b, "message", 'message("x"; 1800) | [mail_subject, ntfy_priority]', {"changes": changes})
        assert found[0].startswith(subject) and found[1] == priority, found


def test_alerts_keep_the_important_changes(b: Bench) -> None:
    ranked = [{"state": "happened", "unit": "a", "severity": "warning"}, {"unit": "", "severity": "warning"},
              {"unit": "a", "severity": "error"}, {"unit": "a", "severity": "warning"}]
    for count in range(1, 5):
        merged = decide(b, "backlog", f"merge({count})", [{"changes": ranked[:2], "leftOut": 10}, {"changes": ranked[2:]}])
        assert merged == {"changes": ranked[:count], "leftOut": 14 - count}, merged


def test_alerts_have_the_whole_reason(b: Bench) -> None:
    reason = "x" * 490 + " fleetctl apply --pull"
    assert reason in decide(b, "message", 'line("fleet")', problem("unit-failed", "web has failed", reason=reason))
    line = decide(b, "message", 'line("fleet")', decide(b, "changes", "lost_writes", FAILOVER))
    assert line in (TOP / "docs/guide/alerts.md").read_text(), line
