# SPDX-License-Identifier: Apache-2.0
"""Habits from systemctl and journalctl that work with fleetctl, too. Run by test_ctl.py."""

from __future__ import annotations

import json
import re
from collections.abc import Callable

from bench import Bench
from fake_fleetd import Json

SERVICE = "[Service]\nExecStart=/bin/sleep inf\n"
ONE: Json = {"machineID": "a" * 32, "hostname": "node1", "machineIP": "10.0.0.1"}
TWO: Json = {"machineID": "b" * 32, "hostname": "node2"}


def answer_units(machines: list[Json]) -> Callable[[Json], Json]:
    """The answer to a request about several units: every one of them is on these machines."""
    return lambda body: {"units": [{"name": name, "desiredState": "launched", "machines": machines} for name in body["units"]]}


def test_reset_failed_names_the_failed_runs_that_it_leaves(b: Bench) -> None:
    """The problem with a machine is only systemd's state there, which the command resets."""
    for name in ("a", "b", "global"):
        b.fake.add(f"{name}.service", SERVICE, "loaded", machine="a" * 32)
    b.fake.add("finished.service", SERVICE, "inactive")
    b.fake.on("POST", "/orders", call=answer_units([ONE]))
    b.fake.on("GET", "/problems", json={"problems": [
        {"kind": kind, "unit": f"{name}.service", "machineID": machine} for kind, name, machine in (
            ("run-failed", "a", ""), ("run-overdue", "b", ""), ("run-failed", "global", "a" * 32), ("run-failed", "finished", ""))]})
    for arguments, named in (("a", "a"), ("b global", ""), ("", "a finished")):
        said = b.expect(["reset-failed", *arguments.split()], 0, "", None)[2]
        assert re.findall(r"run-failed stays .*: fleetctl start (\w+)\.service$", said, re.M) == named.split(), said


def entry(usec: int, message: str, machine: str = "a") -> Json:
    return {"__REALTIME_TIMESTAMP": str(usec), "_MACHINE_ID": machine * 32, "MESSAGE": message}


def test_no_pager_means_nothing(b: Bench) -> None:
    b.fake.add("a.service", SERVICE)
    verbs = re.findall(r"^\t([a-z][a-z-]*) ", b.run("help")[1].split("COMMANDS:\n")[1].split("\n\n")[0], re.M)
    assert len(verbs) > 30
    for verb in verbs:
        assert "no-pager" not in b.run(verb, "--no-pager", "--help")[2], verb
    b.expect(["cat", "--no-pager", "a"], 0, SERVICE, "")
    b.expect(["--no-pager", "list-unit-files", "--no-legend", "--fields=unit"], 0, "a.service\n", "")


def test_long_options_with_one_dash_work(b: Bench) -> None:
    b.fake.add("a.service", SERVICE)
    b.expect(["list-unit-files", "-no-legend=true", "-fields=unit,dstate"], 0, "a.service\tinactive\n", "")


def test_reboot_must_be_asked_for_exactly(b: Bench) -> None:
    for line in ("", "--all --required", "--all node1", "--resume --dry-run", "--all --parallel=0", "--all --until=-1h"):
        b.expect(["reboot", *line.split()], 2, "", ["fleetctl reboot: "])
    assert b.run("rebo", "--all")[0] == 2
    assert "rebalance" in b.run("reb", "--help")[1]
    b.expect(["--req=5", "list-unit-files", "--no-legend"], 0, "", "")


def test_words_of_others_are_answered(b: Bench) -> None:
    for word, answer in (("logs", "fleetctl journal UNIT"), ("enable", "starts again after a reboot"),
                         ("is-enabled", "list-unit-files"),
                         ("daemon-reload", "is not needed"), ("edit", "fleetctl apply"), ("nodes", "fleetctl list-machines"),
                         ("ps", "fleetctl list-units"), ("rm", "fleetctl destroy")):
        b.expect([word, "x"], 2, "", [f'Error: "{word}" is', answer])


def test_a_misspelled_command_suggests_the_nearest(b: Bench) -> None:
    for typed, meant in (("statr", "start"), ("satus", "status"), ("list-machine-s", "list-machines"), ("unlod", "unload")):
        b.expect([typed, "x"], 2, "", f'Error: unknown command "{typed}" for "fleetctl" (did you mean {meant}?)\n')


def test_a_misspelled_option_suggests_the_nearest(b: Bench) -> None:
    for typed, meant in (("--replce", "--replace"), ("--feilds=unit", "--fields"), ("--no-legent", "--no-legend"),
                         ("--json", "--output=json")):
        b.expect(["list-units", typed], 2, "", f"Error: unknown flag: {typed.split('=')[0]} (did you mean {meant}?)\n")


def test_help_begins_with_what_everybody_needs(b: Bench) -> None:
    listed = b.run("help")[1].split("COMMANDS:\n")[1].split("\n\n")[0]
    everyday, *groups = re.split(r"^    [A-Za-z ]+:\n", listed, flags=re.M)
    verbs = [re.findall(r"^\t([a-z][a-z-]*) ", group, re.M) for group in (everyday, *groups)]
    assert verbs[0] == ["setup", "add", "apply", "start", "list-units", "status", "journal", "exec", "rollback", "restore"]
    assert len(groups) >= 3 and all(group == sorted(group) and group for group in verbs[1:]), verbs
    named = [verb for group in verbs for verb in group]
    assert len(named) == len(set(named)), named
    alone = b.run()[1]
    assert everyday + "\n" in alone and "fleetctl help" in alone and len(alone.splitlines()) < 24, alone
    assert b.run("--help")[1] == b.run("help")[1]
    for verb in verbs[0]:
        assert f"EXAMPLES:\n\tfleetctl {verb}" in b.run("help", verb)[1], verb


def test_help_says_what_each_force_overrules(b: Bench) -> None:
    verbs = "apply clean destroy leave move remove-credential remove-machine rotate-authority scale set-credential".split()
    texts = [text for verb in verbs for text in re.findall(r"^\t--force {2,}(.*)", b.run("help", verb)[1], re.M)]
    assert len(texts) == len(set(texts)) == len(verbs), texts


def test_start_of_stored_units_by_pattern(b: Bench) -> None:
    for name in ("web@.service", "web@1.service", "web@2.service", "db.service"):
        b.fake.add(name, SERVICE, "loaded" if name != "web@.service" else "inactive")
    b.expect(["start", "web@*"], 0, ["Unit web@1.service launched", "Unit web@2.service launched"], "")
    assert [unit["name"] for unit in b.posted()[0]["units"]] == ["web@1.service", "web@2.service"]
    b.expect(["start", "nosuch*"], 4, "", "Error starting units: no stored unit matches nosuch*\n")
    b.expect(["load", "web@*"], 0, "", "")  # It would stop them.
    b.expect(["start", "folder/*.service"], 1, "", ["invalid character '*'"])  # A shell's, which has matched no file.
    assert len(b.posted()) == 1


def test_cat_of_several(b: Bench) -> None:
    b.fake.add("a.service", SERVICE)
    b.fake.add("b@1.service", "[Service]\nExecStart=/bin/true\n")
    b.expect(["cat", "a", "b@*"], 0, f"# a.service\n{SERVICE}\n# b@1.service\n[Service]\nExecStart=/bin/true\n", "")
    b.expect(["cat", "a", "nosuch"], 4, f"# a.service\n{SERVICE}", "Unit nosuch.service not found\n")


def test_lists_by_state(b: Bench) -> None:
    b.fake.states = [{"name": f"{active}.service", "machineID": "a" * 32, "systemdLoadState": "loaded",
                      "systemdActiveState": active, "systemdSubState": sub}
                     for active, sub in (("active", "running"), ("failed", "failed"), ("inactive", "dead"))]
    names = ["list-units", "--no-legend", "--fields=unit"]
    b.expect([*names, "--failed"], 0, "failed.service\n", "")
    b.expect(["--failed", "--no-legend", "--fields=unit"], 0, "failed.service\n", "")
    b.expect([*names, "--state=running,dead"], 0, "active.service\ninactive.service\n", "")
    b.expect([*names, "--all"], 0, "active.service\nfailed.service\ninactive.service\n", "")
    b.fake.add("a.service", SERVICE, "launched")
    b.fake.add("b.service", SERVICE)
    b.expect(["list-unit-files", "--no-legend", "--fields=unit", "--state=launched"], 0, "a.service\n", "")
    b.fake.add("everywhere.service", f"{SERVICE}\n[X-Fleet]\nGlobal=yes\n", "launched", current="inactive")
    b.expect(["list-unit-files", "--no-legend", "--fields=unit", "--state=inactive"], 0, "b.service\n", "")


def test_a_unit_that_could_not_be_started_has_failed(b: Bench) -> None:
    """systemd calls the unit inactive, so only this output shows the failure."""
    b.fake.machines = [{"id": "a" * 32, "hostname": "node1", "state": "ready"}]
    b.fake.on("GET", "/members", json={"voters": 1, "members": []})
    states = {"bad": ("inactive", "error", "no ExecStart="), "lonely": ("inactive", "dependency", "no db.service"),
              "old": ("active", "error", "the new content is refused"), "over": ("inactive", "done", ""),
              "reset": ("inactive", "failed", "exit code 1"), "fine": ("active", "done", "")}
    states = {f"{name}.service": state for name, state in states.items()}
    states["ear.socket"] = ("inactive", "failed", "its service is not loaded")
    for name, (active, result, error) in states.items():
        b.fake.add(name, SERVICE, "launched", machine="a" * 32)
        b.fake.states.append({"name": name, "machineID": "a" * 32, "systemdActiveState": active,
                              "result": result, "error": error})
    b.expect(["--failed", "--no-legend", "--fields=unit"], 0, "bad.service\nlonely.service\nold.service\near.socket\n", "")
    b.expect(["status"], 0, ["State: degraded (bad.service has failed, ",
                             "Error: bad.service has failed on node1: no ExecStart=\n",
                             "Error: lonely.service has failed on node1: no db.service\n",
                             "Error: old.service has failed on node1: the new content is refused\n",
                             "Error: ear.socket has failed on node1: its service is not loaded\n"], "")
    b.expect(["is-failed", "bad"], 0, "failed\n", "")
    b.expect(["is-active", "old"], 0, "active\n", "")
    b.expect(["is-failed", "reset"], 1, "inactive\n", "")


def test_a_server_of_the_first_fleet_is_only_read(b: Bench) -> None:
    b.file("a.service", SERVICE)
    b.fake.on("POST", "/units", status=405, message="only GET supported against this resource")
    b.expect(["submit", "a"], 1, "", ["the first fleet (coreos/fleet), from which this fleetctl can only read"])


def test_a_file_with_another_ending(b: Bench) -> None:
    b.file("job.unit", SERVICE)
    b.expect(["verify", "job.unit"], 1, "", ["job.unit exists, but a unit file's name must end in .service"])
    b.expect(["start", "job.unit"], 4, "", ["job.unit exists, but a unit file's name must end in .service"])


def test_restart_says_that_a_file_has_changed(b: Bench) -> None:
    for name in ("a.service", "w@1.service", "w@2.service", "same.service"):
        b.fake.add(name, SERVICE, "launched")
    for name in ("a.service", "w@.service"):
        b.file(name, SERVICE.replace("inf", "9"))
    b.file("same.service", SERVICE)
    _, _, err = b.expect(["restart", "a", "w@*", "same"], 0, None, None)
    assert re.findall("differs from local unit file ([^ ]+)[.] ", err) == ["a.service", "w@.service"], err


def test_start_has_a_deadline(b: Bench) -> None:
    b.fake.add("a.service", SERVICE)
    b.fake.fates["a.service"] = {"state": "waiting", "settled": False}
    b.expect(["start", "--deadline=100ms", "a"], 1, "", ["timed out waiting for unit a.service"])


# --- journal ---

def test_journal_searches_on_the_hosts(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.fake.on("POST", "/journals", json={"entries": [entry(5, "found")], "machines": [ONE], "cursor": "c"})
    b.expect(["journal", "-u", "a", "--since=@100", "--until", "@200", "-g", "err|fail", "-p", "warning", "-o", "cat"], 0,
             "found\n", "")
    asked = b.fake.requests("POST", "/journals")[0][3]
    assert asked["units"] == ["a.service"] and asked["pattern"] == "err|fail" and asked["priorities"] == 0b11111
    assert asked["sinceUsec"] == 100000000 and asked["untilUsec"] == 200000000 and asked["oldestFirst"]
    b.expect(["journal", "a", "-g", "x", "-o", "cat"], 0, "found\n", "")
    asked = b.fake.requests("POST", "/journals")[1][3]
    assert asked["lines"] == 10 and "oldestFirst" not in asked and "sinceUsec" not in asked
    b.expect(["journal", "a", "-p", "notice..err", "-e", "-o", "cat"], 0, "found\n", "")
    asked = b.fake.requests("POST", "/journals")[2][3]
    assert asked["lines"] == 1000 and asked["priorities"] == 0b111000
    b.expect(["journal", "-xeu", "a", "-p", "0", "-o", "cat"], 0, "found\n", "")
    b.expect(["journal", "a", "--since", "soon"], 2, "", ['--since: "soon" is not a valid time'])
    b.expect(["journal", "a", "-p", "bad"], 2, "", ['--priority: "bad" is not a priority'])


def test_journal_of_several_units(b: Bench) -> None:
    for name in ("web@1.service", "web@2.service", "db.service"):
        b.fake.add(name, SERVICE, "launched", machine="a" * 32)
    b.fake.add("web@3.service", SERVICE)  # On no machine: a pattern does not mean it.
    b.fake.on("POST", "/journals", json={"entries": [entry(1, "x")], "machines": [ONE]})
    b.expect(["journal", "-o", "cat", "web@*", "-u", "db"], 0, "x\n", "")
    assert b.fake.requests("POST", "/journals")[0][3]["units"] == ["web@1.service", "web@2.service", "db.service"]


def test_a_whole_journal_comes_by_time(b: Bench) -> None:
    """One machine has more entries than fit an answer: later entries of the other machine wait for them."""
    b.fake.add("a.service", SERVICE, "launched")
    more = {**ONE, "more": True}
    b.fake.on("POST", "/journals", times=1, json={
        "entries": [entry(1, "1"), entry(9, "9", "b"), entry(3, "3")], "machines": [more, TWO], "cursor": "c1", "more": True})
    b.fake.on("POST", "/journals", json={"entries": [entry(5, "5")], "machines": [ONE, TWO], "cursor": "c2", "more": False})
    b.expect(["journal", "-n", "all", "-o", "cat", "a"], 0, "1\n3\n5\n9\n", "")
    assert [e[3]["cursor"] for e in b.fake.requests("POST", "/journals")] == ["", "c1"]


def test_journal_says_what_was_not_searched(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.expect(["journal", "a", "-g", "x"], 1, "", ["is too old to search or merge journals"])  # The pretended leader is.
    b.fake.on("POST", "/journals", json={"machines": [
        {**ONE, "searchedFrom": 1000000000000000}, {**TWO, "error": "its fleetd is too old for this question"}]})
    b.expect(["journal", "a", "-g", "x"], 1, "", [
        "Machine node2 (bbbbbbbb): its fleetd is too old for this question\n",
        "Machine node1 (aaaaaaaa): only entries since Sun 2001-09-09 01:46:40 UTC were searched", "-- No entries --\n"])


def test_journal_without_entries_says_so(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.fake.journals["a.service"] = [{"name": "a.service", "machines": [ONE], "cursor": "c"}]
    b.expect(["journal", "a"], 0, "", "-- No entries --\n")


# --- what systemd does to units at once ---

def test_reload_and_kill(b: Bench) -> None:
    for name in ("a.service", "b.service"):
        b.fake.add(name, SERVICE, "launched", machine="a" * 32)
    b.fake.add("nowhere.service", SERVICE, "launched")  # It fits on no machine: a pattern does not mean it.
    b.fake.on("POST", "/orders", call=answer_units([ONE, TWO]))
    b.expect(["reload", "a", "b", "a"], 0, "", "")
    b.expect(["kill", "-s", "SIGHUP", "--kill-whom=main", "*"], 0, "", "")
    b.expect(["kill", "a"], 0, "", "")
    b.expect(["try-restart", "--no-block", "a"], 0, "", "")
    b.expect(["reset-failed"], 0, "", "")
    asked = [request[3] for request in b.fake.requests("POST", "/orders")]
    assert [(a["order"], a["units"]) for a in asked] == [
        ("reload", ["a.service", "b.service"]), ("kill", ["a.service", "b.service"]), ("kill", ["a.service"]),
        ("try-restart", ["a.service"]), ("reset-failed", ["a.service", "b.service"])], asked
    assert (asked[1]["signal"], asked[1]["whom"], asked[2]["signal"], asked[2]["whom"]) == (1, "main", 15, "all")
    assert asked[0]["waitMs"] > 0 and asked[3]["waitMs"] == 0
    b.expect(["kill", "-s", "LOUD", "a"], 2, "", ['"LOUD" is not a signal'])


def test_an_order_that_fails(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.expect(["reload", "a"], 1, "", ["too old for this command; upgrade it"])  # The pretended leader is.
    b.expect(["reload", "nosuch"], 4, "", "Unit nosuch.service not found\n")
    b.fake.on("POST", "/orders", times=1, call=answer_units([]))
    b.expect(["reload", "a"], 1, "", "Unit a.service is not on any machine\n")
    b.fake.on("POST", "/orders", times=1, call=answer_units(
        [ONE, {**TWO, "error": "its fleetd is too old for this question"}]))
    b.expect(["reload", "a"], 1, "", "Unit a.service: reload failed on node2: its fleetd is too old for this command; upgrade it\n")


def test_an_order_is_not_sent_twice(b: Bench) -> None:
    """libcurl sends a request again if a connection that it has kept ends without an answer."""
    b.fake.add("a.service", SERVICE, "launched")
    b.fake.on("POST", "/orders", close=True)
    b.expect(["kill", "a"], 1, "", ["Error running kill on units: "])
    assert len(b.fake.requests("POST", "/orders")) == 1


def test_show(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.fake.on("POST", "/properties", call=answer_units([{**ONE, "properties": {
        "MainPID": "7", "Id": "a.service", "ActiveEnterTimestamp": "1000000000000000", "TimeoutStopUSec": "90000000"}}]))
    b.expect(["show", "a", "-p", "MainPID", "--value"], 0, "7\n", "")
    b.expect(["show", "a", "-p", "TimeoutStopUSec,MainPID", "-pActiveEnterTimestamp"], 0,
             "TimeoutStopUSec=1min 30s\nMainPID=7\nActiveEnterTimestamp=Sun 2001-09-09 01:46:40 UTC\n", "")
    assert b.fake.requests("POST", "/properties")[0][3]["properties"] == ["MainPID"]


def test_stop_warns_of_what_can_start_it_again(b: Bench) -> None:
    for name in ("a.service", "a.socket", "a.timer"):
        b.fake.add(name, SERVICE, "launched", machine="a" * 32)
    there = {"a.service": {"activeState": "inactive", "triggeredBy": ["a.socket", "a.timer", "own.path"]},
             "a.socket": {"activeState": "active"}, "a.timer": {"activeState": "inactive"}}

    def answer(body: Json) -> Json:
        known = [name for name in body["units"] if name in there]
        return {"units": [{"name": name, "machines": [{**ONE, "unit": there[name]}]} for name in known],
                "unknown": [name for name in body["units"] if name not in there]}
    b.fake.on("POST", "/statuses", call=answer)
    done = "Successfully stopped units [a.service].\n"
    b.expect(["stop", "a"], 0, None, done + "Unit a.service was stopped, but a.socket can start it again\n")
    _, _, said = b.expect(["stop", "a.service", "a.socket"], 0, None, None)  # That is how it is done.
    assert "again" not in said, said


# --- status ---

def test_status_of_many_is_one_request(b: Bench) -> None:
    machine = {**ONE, "unit": {"activeState": "active"}}
    names = [f"u{n:03}.service" for n in range(200)]
    for name in names:
        b.fake.add(name, SERVICE, "launched")

    def some(body: Json) -> Json:  # No host has room for more than 50 at a time.
        return {**answer_units([machine])({"units": body["units"][:50]}), "left": body["units"][50:]}
    b.fake.on("POST", "/statuses", call=some)
    _, out, _ = b.expect(["status", "u*"], 0, None, "")
    assert re.findall(r"^● (\S+)", out, re.M) == names
    assert len(b.fake.requests("POST", "/statuses")) == 4
    assert not [entry for entry in b.fake.log if entry[1].startswith("/status/")]


def test_status_of_many_with_an_old_host(b: Bench) -> None:
    for name in ("a.service", "b.service"):
        b.fake.add(name, SERVICE, "launched")
        b.fake.hosts[name] = [{**ONE, "unit": {"activeState": "active"}}]
    b.fake.on("POST", "/statuses", call=answer_units([{**ONE, "error": "its fleetd is too old for this question"}]))
    b.expect(["status", "a", "b"], 0, ["● a.service", "● b.service"], "")


def test_a_voter_that_joins_a_new_leader_is_not_unreachable(b: Bench) -> None:
    voters = [{"machineID": letter * 32, "hostname": letter, "role": "voter", "state": "joining"} for letter in "abc"]
    b.fake.on("GET", "/members", json={"voters": 3, "members": [{**voters[0], "state": "ready", "leader": True}, *voters[1:]]})
    b.expect(["status"], 0, ["Voters: 3 (survives the loss of 1), leader: a\n"], None)


def test_status_of_the_cluster(b: Bench) -> None:
    """Under a leader that has no list of problems."""
    b.fake.machines = [{"id": "a" * 32, "hostname": "node1", "state": "ready"},
                       {"id": "b" * 32, "hostname": "node2", "state": "lost"},
                       {"id": "c" * 32, "hostname": "node3", "state": "ready", "availability": "draining"}]
    b.fake.on("GET", "/members", json={"voters": 3, "doing": "node2 is replaced", "members": [
        {"machineID": "a" * 32, "hostname": "node1", "role": "voter", "state": "ready", "leader": True},
        {"machineID": "b" * 32, "hostname": "node2", "role": "voter", "state": "lost"}]})
    b.fake.add("a.service", SERVICE, "launched", machine="a" * 32)
    b.fake.add("big.service", SERVICE, "launched")
    b.fake.units["big.service"]["reason"] = "fits nowhere"
    b.fake.states = [{"name": "a.service", "machineID": "a" * 32, "systemdActiveState": "failed"},
                     {"name": "c.service", "machineID": "c" * 32, "systemdActiveState": "activating"}]
    b.expect(["status"], 0, """× cluster
      State: degraded (node2 is lost, a.service has failed, big.service has no machine)
   Machines: 3, 1 lost (node2), 1 drained (node3)
     Voters: 2 (cannot survive the loss of a voter), leader: node1, unreachable: node2
      Units: 1 waiting, 1 failed
In progress: c.service is activating on node3
             voters: node2 is replaced
      Error: node2 is lost: it does not respond
             machine-lost; try: fleetctl list-members
      Error: a.service has failed on node1: it failed after it had started
             unit-failed; try: fleetctl status a.service
      Error: big.service has no machine: fits nowhere
             unit-unplaced; try: fleetctl status big.service
""", "")
    b.expect(["status", "-o", "json"], 0, ['"state":"degraded"', '"kind":"unit-unplaced"'], "")
    b.expect(["is-system-running"], 1, "degraded\n", "")


def test_status_of_the_cluster_counts_what_units_do(b: Bench) -> None:
    ids = [letter * 32 for letter in "abc"]
    b.fake.machines = [{"id": id_, "hostname": f"node{i}", "state": "ready", "availability": "draining" if i == 1 else "active"}
                       for i, id_ in enumerate(ids, 1)]
    b.fake.on("GET", "/members", json={"voters": 5, "members": [
        {"machineID": id_, "hostname": f"node{i}", "role": "voter", "state": "ready", "leader": i == 1} for i, id_ in enumerate(ids, 1)]})
    b.fake.add("web@.service", SERVICE)
    b.fake.add("idle.service", SERVICE)
    for name, desired, active in (("a", "launched", "active"), ("b", "launched", "activating"), ("c", "loaded", "inactive")):
        b.fake.add(f"{name}.service", SERVICE, desired, machine=ids[0])
        b.fake.states.append({"name": f"{name}.service", "machineID": ids[0], "systemdActiveState": active})
    b.expect(["status"], 0, ["State: running\n", "Machines: 3, 1 draining (node1)\n",
                             "Voters: 3 (survives the loss of 1), leader: node1\n",
                             "Units: 1 running, 1 starting, 1 stopped, 1 inactive\n"], "")


def test_a_refreshing_unit_is_active(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched", machine="a" * 32)
    b.fake.states = [{"name": "a.service", "machineID": "a" * 32, "systemdActiveState": "refreshing"}]
    b.fake.hosts["a.service"] = [{**ONE, "unit": {"activeState": "refreshing"}}]
    b.fake.on("GET", "/members", json={"members": []})
    b.expect(["is-active", "a"], 0, "refreshing\n", "")
    b.expect(["status", "a"], 0, ["Active: refreshing"], "")
    b.expect(["status"], 0, ["Units: 1 running\n", "a.service is refreshing on "], "")
    b.fake.states.append({"name": "a.service", "machineID": "b" * 32, "systemdActiveState": "failed"})
    b.expect(["is-failed", "a"], 0, "failed\n", "")
