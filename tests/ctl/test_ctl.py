# SPDX-License-Identifier: Apache-2.0
"""Runs the real fleetctl against a pretend fleetd (fake_fleetd.py), mostly along its paths of error.

    test_ctl.py FLEETCTL [NAME...]      NAME: only the tests with this in their name

Ends with the line "N passed, N failed"; exit 1 if one failed."""

from __future__ import annotations

import base64
import hashlib
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
import traceback
from typing import Any

import fake_fleetd
import test_access
import test_addon_scripts
import test_addons
import test_alert_decisions
import test_against
import test_application_status
import test_applications
import test_apply_json
import test_as
import test_branches
import test_builds
import test_bundles
import test_completions
import test_compose_apply
import test_compose_edits
import test_compose_env_files
import test_compose_forms
import test_compose_messages
import test_compose_reach
import test_convert
import test_convert_routes
import test_convert_running
import test_credentials
import test_dashboard
import test_directories
import test_events
import test_habits
import test_homes
import test_hostile
import test_issuer
import test_labels
import test_laptop
import test_lists
import test_logs
import test_membership
import test_mirrors
import test_plan
import test_problems
import test_progress
import test_proxy
import test_quadlets
import test_rebalance
import test_reboots
import test_releases
import test_restore_points
import test_remote
import test_restore_plan
import test_retry
import test_rollouts
import test_rules
import test_run
import test_runs
import test_slips
import test_top
import test_unit_files
import test_update_decisions
import test_uploads
import test_urls
from bench import Bench, Skip
from fake_fleetd import Json

SERVICE = "[Service]\nExecStart=/bin/sleep inf\n"
OTHER = "[Service]\nExecStart=/bin/true\n"
LEGEND = "aaaaaaaa.../10.0.0.1"
# Nothing takes so long on a machine that is merely busy. What is tested not to wait would wait longer.
STUCK_S = 15


# --- submit, load, start ---

def test_submit_then_again(b: Bench) -> None:
    b.file("a.service", SERVICE)
    b.expect(["submit", "a"], 0, "Unit a.service inactive\n", "")
    b.expect(["submit", "a.service"], 0, "", "")
    assert len(b.posted()) == 1
    b.expect(["cat", "a"], 0, SERVICE, "")


def test_all_units_are_one_transaction(b: Bench) -> None:
    for n in "abc":
        b.file(f"{n}.service", SERVICE)
    b.expect(["start", "a", "b", "c", "a"], 0, [f"Unit {n}.service launched on {LEGEND}\n" for n in "abc"], "")
    assert [[u["name"] for u in body["units"]] for body in b.posted()] == [["a.service", "b.service", "c.service"]]
    assert all(u["desiredState"] == "launched" and u["ifAbsent"] for u in b.posted()[0]["units"])
    assert b.fake.requests("POST", "/wait")[0][3]["generations"]["a.service"] == 1


def test_a_broken_file_stops_all(b: Bench) -> None:
    b.file("a.service", SERVICE)
    b.file("broken.service", "[Service]\n\nExecStart\n")
    b.file("torn.service", "[X-Fleet]\nMachineID=1\nGlobal=true\n")
    b.file("empty.service", "")
    b.expect(["start", "a", "broken", "torn", "empty"], 1, "", "".join([
        "Error creating units: failed getting Unit(broken.service) from file: line 3: unexpected newline encountered while parsing option name\n",
        "Error creating units: torn.service: MachineID cannot be used with Global\n",
        "Error creating units: empty.service: not a unit file: it has no options\n"]))
    assert b.fake.log == []


def test_options_without_a_section(b: Bench) -> None:
    b.file("bare.service", "ExecStart=/bin/true\n")
    b.expect(["start", "bare"], 1, "",
             "Error creating units: bare.service: line 1: ExecStart= is before the first section and is ignored: "
             "put it below the header of its section, such as [Service]\n")
    assert b.fake.log == []


def test_bad_files(b: Bench) -> None:
    os.mkdir(os.path.join(b.folder, "dir.service"))
    b.file("latin.service", b"[Unit]\nDescription=\xe4\n")
    b.file("huge.service", "[Service]\n" + "Environment=A=" + "x" * 1000 + "\n" * 300000)
    b.file("sub/a.service", SERVICE)
    b.file("a.service", SERVICE)
    b.file("web-.service", SERVICE + "[X-Fleet]\nOnDisconnect=stop\n")
    for verb in ("submit", "verify"):
        b.expect([verb, "web-"], 1, "", ["a unit with OnDisconnect=stop cannot be named web-.service: "])
    b.expect(["submit", "dir"], 1, "", "Error creating units: failed getting Unit(dir.service) from file: Is a directory\n")
    b.expect(["submit", "latin"], 1, "", ["latin.service: the option \"Description\"", "not valid UTF-8"])
    b.expect(["submit", "huge"], 1, "", ["Unit(huge.service) from file: "])
    b.expect(["submit", "a", "sub/a"], 1, "",
             "Error creating units: a.service and sub/a.service are both unit a.service\n")
    b.expect(["submit", "a b"], 1, "", ["invalid character ' ' in unit name"])
    assert b.fake.log == []


def test_a_fifo_does_not_hang(b: Bench) -> None:
    os.mkfifo(os.path.join(b.folder, "fifo.service"))
    b.expect(["submit", "fifo"], 1, "", ["fifo.service"])


def test_unknown_unit(b: Bench) -> None:
    b.expect(["start", "nosuch"], 4, "",
             "Error creating units: unable to find Unit(nosuch.service) in Registry or on filesystem\n")
    b.expect(["start", "t@1"], 4, "", ["unable to find template Unit(t@.service) in Registry or on filesystem"])


def test_unknown_requirement_warns(b: Bench) -> None:
    b.file("a.service", SERVICE + "[X-Fleet]\nBogus=1\n")
    b.expect(["submit", "a"], 0, "Unit a.service inactive\n",
             'WARNING: Unit a.service: unrecognized requirement in [X-Fleet] section: "Bogus"\n')


FLEET_VALUES = [
    ("MachineMetadata=zone=z1,host=h2", "write MachineMetadata=zone=z1 and MachineMetadata=host=h2 on two lines"),
    ("MachineMetadata=zone=z1 host=h2", "write MachineMetadata=zone=z1 and MachineMetadata=host=h2 on two lines"),
    ("MachineMetadata=zone==z2", "write MachineMetadata=zone=z2"),
    ("Global=y", "write Global=yes"),
    ("Global=enabled", "write Global=yes"),
    ("Global=true  # everywhere", "the comment is part of the value"),
    ("Conflicts=web", "did you mean web.service?"),
    ("Conflicts=web.service,db*.service", "write Conflicts=web.service db*.service"),
    ("MachineOf=web", "did you mean web.service?"),
]


def test_values_without_effect_warn(b: Bench) -> None:
    """They are ignored, as before, but with a warning: the unit may run elsewhere than its author wants."""
    for line, says in FLEET_VALUES:
        b.clean()
        b.file("a.service", SERVICE + f"[X-Fleet]\n{line}\n")
        for words, out in ((["verify", "a.service"], ""), (["submit", "a"], None), (["load", "a"], None),
                           (["start", "a"], None)):
            said = b.expect(words, 0, out, ["WARNING: ", "a.service: line 4: ", says])
            assert said[2].count("\n") == 1, said
    for section in ("x-fleet", "Fleet", "X-fleet"):
        b.file("b.service", SERVICE + f"[{section}]\nGlobal=yes\n")
        b.expect(["verify", "b"], 0, "",
                 f"WARNING: b.service: line 4: the section [{section}] is ignored: write [X-Fleet]\n")


def test_files_mean_what_systemd_reads(b: Bench) -> None:
    """A line that systemd reads on the disk is never lost on its way into the cluster."""
    b.file("a.service", "[Service]\n#ExecStart=/bin/old \\\nUser=nobody\nExecStart=/bin/true\n")
    for verb in ("verify", "submit"):
        b.expect([verb, "a.service"], 0, None,
                 ["a.service: line 2: this comment ends in a backslash, but line 3, User=, counts"])
    b.expect(["cat", "a"], 0, "[Service]\nUser=nobody\nExecStart=/bin/true\n", "")
    b.file("b.service", "[Service]\r\nExecStart=/bin/true \\\r\n# the rest\r\n  --a\r\nUser=nobody\r\n")
    b.expect(["submit", "b"], 0, "Unit b.service inactive\n", "")
    b.expect(["cat", "b"], 0, "[Service]\nExecStart=/bin/true \\\n  --a\nUser=nobody\n", "")


def test_a_line_that_would_change_sides_is_refused(b: Bench) -> None:
    b.file("a.service", "[Service]\nExecStart=/bin/echo hi \\ \nUser=nobody\n")
    for verb in ("verify", "submit", "load", "start"):
        b.expect([verb, "a.service"], 1, "", ["line 2: ExecStart= ends in a backslash with a space after it",
                                              "line 3, User=", "remove the space"])
    assert b.fake.log == []


def test_long_lines(b: Bench) -> None:
    """systemd takes lines of up to 1 MiB."""
    blob = "Environment=BLOB=" + 100000 * "x" + "\n"
    b.file("a.service", SERVICE + blob)
    b.expect(["submit", "a"], 0, "Unit a.service inactive\n", "")
    b.expect(["cat", "a"], 0, SERVICE + blob, "")


def test_a_template_warns_once(b: Bench) -> None:
    b.file("t@.service", SERVICE + "[X-Fleet]\nGlobal=y\n")
    said = b.expect(["submit", "t@1", "t@2", "t@3"], 0, None, ["Unit t@.service: line 4: "])
    assert said[2].count("\n") == 1, said


def test_instances(b: Bench) -> None:
    b.file("sub/t@.service", SERVICE)
    b.file("sub/t@own.service", OTHER)
    b.expect(["submit", "sub/t@1", "sub/t@own"], 0, "Unit t@1.service inactive\nUnit t@own.service inactive\n", "")
    assert b.posted()[0]["units"][0]["options"][0]["value"] == "/bin/sleep inf"
    assert b.posted()[0]["units"][1]["options"][0]["value"] == "/bin/true"
    b.fake.add("t@.service", OTHER)
    b.expect(["submit", "t@2"], 0, "Unit t@2.service inactive\n", "")
    assert "options" not in b.posted()[1]["units"][0]
    b.expect(["submit", "sub/t@3"], 0, "Unit t@3.service inactive\n",
             "WARNING: Unit t@.service in registry differs from local template unit file sub/t@.service. "
             "Add --replace to override.\n")
    b.expect(["start", "t@"], 1, "",
             'Error creating units: cannot activate template "t@.service": name an instance, such as t@1.service, or set Replicas= in its [X-Fleet] section\n')


def test_scale_refuses(b: Bench) -> None:
    for word, why in (("web@", '"web@" is not NAME@=NUMBER, such as web@=5'), ("web@=-1", '"web@=-1" is not NAME@=NUMBER, such as web@=5'),
                      ("web@=3x", '"web@=3x" is not NAME@=NUMBER, such as web@=5'),
                      ("web=3", "web.service is not a template: only templates (NAME@) have replicas")):
        b.expect(["scale", word], 1, "", f"Error scaling units: {why}\n")
    b.expect(["scale", "web@=3", "web@.service=4"], 1, "", "Error scaling units: web@.service is given twice\n")
    assert {method for method, *_ in b.fake.log} == {"GET"}
    b.expect(["scale", "web@=3"], 4, "", "Error scaling units: unit web@.service is not stored (fleetctl apply FILE stores it)\n")


def test_differs(b: Bench) -> None:
    b.fake.add("a.service", OTHER)
    b.file("a.service", SERVICE)
    b.expect(["submit", "a"], 0, "", "WARNING: Unit a.service in registry differs from local unit file a.service. "
             "Add --replace to override.\n")
    assert b.posted() == []


def test_replace(b: Bench) -> None:
    b.fake.add("a.service", OTHER, "launched")
    b.file("a.service", SERVICE)
    b.expect(["submit", "--replace", "a"], 0, "",
             "Warning: can not replace Unit(a.service) in state 'launched', use the appropriate command "
             "(fleetctl start --replace a.service)\n")
    assert b.posted() == []
    b.expect(["start", "--replace", "a"], 0, f"Unit a.service launched on {LEGEND}\n", "")
    assert b.posted()[0]["units"][0]["ifHash"]
    b.expect(["start", "--replace", "a"], 0, "Found same Unit(a.service) in Registry, nothing to do\n"
             f"Unit a.service launched on {LEGEND}\n", "")
    b.expect(["cat", "a"], 0, SERVICE, "")
    b.fake.add("b.service", OTHER)
    b.expect(["start", "--replace", "b"], 1, "", ["nothing to replace Unit(b.service) with"])


def test_replace_instance_from_new_template(b: Bench) -> None:
    b.fake.add("t@.service", OTHER)
    b.fake.add("t@1.service", OTHER)
    b.file("t@.service", SERVICE)
    b.expect(["submit", "--replace", "t@1"], 0, "Unit t@1.service inactive\n", "")
    b.expect(["cat", "t@1"], 0, SERVICE, "")


def test_others_changed_it_meanwhile(b: Bench) -> None:
    b.file("a.service", SERVICE)
    b.fake.on("POST", "/units", status=409, message="unit a.service exists", times=2)
    b.expect(["start", "a"], 0, f"Unit a.service launched on {LEGEND}\n", "")
    b.fake.on("POST", "/units", status=504, message="outcome unknown: the leader was lost", times=9)
    b.expect(["stop", "a"], 1, "", "Error stopping units: outcome unknown: the leader was lost\n")


def test_a_conflict_is_retried_three_times(b: Bench) -> None:
    b.file("a.service", SERVICE)
    b.fake.on("POST", "/units", status=409, message="unit a.service exists", times=4)
    b.expect(["submit", "a"], 1, "", ["unit a.service exists"])
    b.fake.on("POST", "/units", status=409, message="unit a.service exists", times=3)
    b.expect(["submit", "a"], 0, None, "")


def test_a_job_that_another_client_has_just_started_is_not_run_again(b: Bench) -> None:
    b.file("new.service", OTHER)
    b.fake.on("GET", "/units/new.service", status=404, message="unit does not exist", times=1)
    b.fake.add("new.service", OTHER, "launched")
    finished = {"desiredState": "inactive", "result": "succeeded"}
    b.fake.on("GET", "/units/new.service", json=b.fake.units["new.service"] | finished, times=1)
    b.expect(["start", "new"], 0, f"Unit new.service launched on {LEGEND}\n", "")
    assert [body["units"][0].get("again", False) for body in b.posted()] == [False], b.posted()


def test_a_conflict_in_a_later_request_does_not_start_the_first_units_again(b: Bench) -> None:
    names = [f"u{i:04}.service" for i in range(1001)]
    for name in names:
        b.fake.add(name, OTHER, "launched")
    for _ in range(3):  # Two dry runs, and the first request.
        b.fake.on("POST", "/units", call=lambda body: {"units": [dict(u, generation=1) for u in body["units"]]}, times=1)
    b.fake.on("POST", "/units", status=409, message="unit u1000.service has changed", times=1)
    b.expect(["start", "--no-block", *names], 0, None, "")
    assert [unit["name"] for unit in b.posted()[-1]["units"]] == ["u1000.service"]


def test_a_unit_that_others_took_away_meanwhile(b: Bench) -> None:
    """The unit exists, and is launched, only when it is read first."""
    for verb, rest, code, why in (("stop", "inactive", 1, "Unable to stop unit a.service in state inactive\n"),
                                  ("stop", None, 4, "Unit a.service not found\n"),
                                  ("unload", None, 4, "Unit a.service not found\n")):
        b.fake.reset()
        b.fake.add("a.service", SERVICE, "launched")
        b.fake.on("GET", "/units/a.service", json=dict(b.fake.units["a.service"]), times=1)
        b.fake.on("POST", "/units", status=409, message="unit a.service has changed", times=1)
        if rest:
            b.fake.units["a.service"]["desiredState"] = rest
        else:
            del b.fake.units["a.service"]
        b.expect([verb, "a"], code, "", why)


def test_a_few_names_do_not_list_a_large_cluster(b: Bench) -> None:
    names = [f"u{i:04}.service" for i in range(5000)]
    for name in names:
        b.fake.add(name, SERVICE, "launched")
    b.expect(["restart", *names[-9:]], 0, [f"Unit u4999.service launched on {LEGEND}\n"], None)
    pages = len(b.fake.requests("GET", "/units"))
    assert b.run("list-unit-files")[0] == 0
    assert pages < len(b.fake.requests("GET", "/units")) - pages


def test_many_names_do_not_list_a_large_cluster(b: Bench) -> None:
    for name in ["u@.service", *(f"u@{i:04}.service" for i in range(3000))]:
        b.fake.add(name, SERVICE, "inactive")
    for knows_names, stored, new, pages in ((True, range(300), range(3000, 3400), 6), (False, range(300, 600), range(3400, 3800), 35)):
        b.fake.knows_names = knows_names
        before = len(b.fake.requests("GET", "/units"))
        assert b.run("start", "--no-block", *(f"u@{i:04}.service" for i in [*new, *stored]))[0] == 0
        assert len(b.fake.requests("GET", "/units")) - before <= pages
        assert [unit["name"] for unit in b.posted()[-1]["units"] if unit.get("ifAbsent")] == [f"u@{i}.service" for i in new]
        assert b.fake.requests("GET", f"/units/u@{new[0]}.service") == []


def test_many_units_go_in_chunks(b: Bench) -> None:
    names = [f"u{i:04}.service" for i in range(1500)]
    for name in names:
        b.file(name, OTHER)
    b.expect(["submit", *names], 0, ["Unit u0000.service inactive\n", "Unit u1499.service inactive\n"], "")
    sizes = [(len(body["units"]), body.get("dryRun", False)) for body in b.posted()]
    assert sizes == [(1000, True), (500, True), (1000, False), (500, False)], sizes
    assert b.fake.requests("GET", "/units/u0000.service") == []
    code, out, _ = b.run("start", *names)
    assert code == 0 and out.count(" launched on ") == 1500


def test_too_many_replicas_are_split(b: Bench) -> None:
    """Unless a part is not valid alone."""
    names = ["a@.service", "b@.service", "c@.service"]
    refusal = {"error": {"code": 413, "message": "too many", "reason": "too-many-replicas", "detail": "1000 500 500"}}
    for refusals, expected in ((1, [(1, "dryRun"), (2, "dryRun"), (1,), (2,)]), (2, [(1, "dryRun"), (3,)])):
        for name in names:
            b.fake.add(name, OTHER, "inactive")
        b.fake.on("POST", "/units", status=413, json=refusal, times=refusals)
        assert b.run("destroy", *names)[0] == 0
        sent = [(len(body["units"]), *body.keys() & {"dryRun", "divisible"}) for body in b.posted()]
        assert sent[-len(expected) - 1:] == [(3, "divisible"), *expected], sent


def test_a_later_request_without_an_answer(b: Bench) -> None:
    """The outcome for its units is unknown: they may have been changed."""
    names = [f"u{i:04}.service" for i in range(1001)]
    for name in names:
        b.fake.add(name, OTHER, "launched")
    for _ in range(3):  # Both are tried, and the first is done.
        b.fake.on("POST", "/units", json={"units": []}, times=1)
    b.fake.on("POST", "/units", status=504, message="outcome unknown: the leader was lost")
    b.expect(["restart", *names], 1, "", "Error restarting units: the first 1000 of 1001 units were changed, the others may have been: "
             "outcome unknown: the leader was lost\n")


def test_big_units_go_in_chunks(b: Bench) -> None:
    text = "[Service]\n" + "".join(f"Environment=A{i}={'x' * 1000}\n" for i in range(200))
    for i in range(9):
        b.file(f"b{i}.service", text)
    b.expect(["submit", *[f"b{i}" for i in range(9)]], 0, None, "")
    assert all(entry[4] < 1024 * 1024 for entry in b.fake.log)
    assert len(b.fake.units) == 9


def test_dry_run_refusal_changes_nothing(b: Bench) -> None:
    for i in range(1001):
        b.file(f"u{i:04}.service", OTHER)
    b.fake.on("POST", "/units", status=400, message="unit u1000.service: no", times=1)
    b.expect(["submit", *[f"u{i:04}" for i in range(1001)]], 1, "", "Error creating units: unit u1000.service: no\n")
    assert b.fake.units == {}


# --- restart ---

def test_restart(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.fake.add("b.service", SERVICE, "loaded")
    b.fake.add("idle.service", SERVICE)
    b.fake.add("g.service", "[X-Fleet]\nGlobal=true\n", "launched")
    b.fake.fates["g.service"] = {"machineID": "", "machineIP": "", "done": 2, "wanted": 2}
    b.expect(["restart", "a", "b.service", "nosuch", "idle", "g", "a"], 4,
             "Triggered global unit g.service restart\n"
             f"Unit a.service launched on {LEGEND}\nUnit b.service launched on {LEGEND}\n"
             "Unit g.service launched on 2/2 machines\n",
             "Unit(b.service) already loaded, starting.\nUnit nosuch.service not found\n"
             "Unable to restart unit idle.service in state inactive (use fleetctl start)\n"
             "Unit(a.service) was restarted.\nUnit(g.service) was restarted.\n")
    assert b.posted() == [{"units": [{"name": f"{n}.service", "restart": True} for n in "abg"]}], b.posted()
    # It waits for this restart, not for what was before.
    [wait] = b.fake.requests("POST", "/wait")
    assert wait[3]["until"] == "settled" and wait[3]["generations"]["a.service"] == 5, wait
    assert b.fake.units["b.service"]["desiredState"] == "launched"


def test_restart_of_what_is_inactive_is_no_failure(b: Bench) -> None:
    b.fake.add("idle.service", SERVICE)
    b.expect(["restart", "idle"], 0, "", "Unable to restart unit idle.service in state inactive (use fleetctl start)\n")
    b.expect(["restart", "idl*", "x*"], 0, "", "No unit matches x*\n")
    assert b.posted() == [] and b.fake.requests("POST", "/wait") == []


def test_restart_by_pattern_without_waiting(b: Bench) -> None:
    for n in "ab":
        b.fake.add(f"{n}.service", SERVICE, "launched")
    b.expect(["restart", "--no-block", "*.service"], 0,
             "Triggered unit a.service restart\nTriggered unit b.service restart\n", "")
    assert b.fake.requests("POST", "/wait") == []


def test_restart_that_fails(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.fake.fates["a.service"] = {"state": "failed", "reason": "exit-code", "hostname": "node1"}
    b.expect(["restart", "a"], 1, "", [f"Unit a.service failed on {LEGEND}: exit-code"])
    b.fake.on("POST", "/units", status=400, message="unit a.service: it is inactive", times=1)
    b.expect(["restart", "a"], 1, "", "Error restarting units: unit a.service: it is inactive\n")


def test_restart_is_not_asked_for_twice(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.fake.on("POST", "/units", status=504, message="outcome unknown: the leader was lost")
    b.expect(["restart", "a"], 1, "", "Error restarting units: outcome unknown: the leader was lost\n")
    assert len(b.posted()) == 1
    b.fake.rules.clear()
    b.fake.on("POST", "/units", status=404, message="unit a.service: it does not exist", times=1)  # Refused: nothing was done.
    b.expect(["restart", "a"], 0, [f"Unit a.service launched on {LEGEND}\n"], None)


def test_restart_of_many_does_none_twice(b: Bench) -> None:
    """Somebody destroys a unit of the second request after the first one was applied."""
    names = [f"u{i:04}.service" for i in range(1001)]
    for name in names:
        b.fake.add(name, SERVICE, "launched")
    restarted: list[str] = []

    def change(body: Json) -> Json:
        restarted.extend(change["name"] for change in body["units"] if not body.get("dryRun"))
        return {"units": [{"name": change["name"], "generation": 5000} for change in body["units"]]}

    for _ in range(3):  # Both are tried, and the first is done.
        b.fake.on("POST", "/units", call=change, times=1)
    b.fake.on("POST", "/units", status=404, message="unit u1000.service does not exist", times=1)
    b.fake.on("POST", "/units", call=change)
    for name in names:
        b.fake.units[name]["generation"] = 4000
    code, out, err = b.run("restart", *names)
    assert code == 0 and out.count(" launched on ") == 1001, (code, err[:500])
    assert sorted(restarted) == names, (len(restarted), len(names))


def test_restart_by_a_leader_that_cannot(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.fake.on("POST", "/units", json={"version": 9, "units": [{"name": "a.service", "generation": 1}]})
    b.expect(["restart", "a"], 1, "", "Error restarting units: unit a.service was not restarted: the leader's fleetd is "
             "too old; upgrade it\n")


# --- status, journal ---

def machine(n: int, active: str = "active", **more: Any) -> Json:
    m = fake_fleetd.MACHINES[n]
    unit = {"loadState": "loaded", "activeState": active,
            "subState": {"active": "running", "failed": "failed"}.get(active, "dead"),
            "fragmentPath": "/run/systemd/system/a.service", "unitFileState": "linked-runtime",
            "description": "A thing"}
    return {"machineID": m["id"], "hostname": m["hostname"], "machineIP": m.get("primaryIP", ""),
            "machineState": "ready", "unit": unit, **more}


def entry(usec: int, message: str | list[int] | None) -> Json:
    return {"__REALTIME_TIMESTAMP": str(usec), "_HOSTNAME": "node1", "SYSLOG_IDENTIFIER": "sh", "_PID": "7",
            "MESSAGE": message}


def test_status(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.fake.hosts["a.service"] = [machine(
        0, processes=[{"path": "/a", "pid": 7, "command": "/bin/sleep inf"}, {"path": "/a", "pid": 8, "command": "x\033[1m"}],
        journal=[entry(0, "hello")])]
    b.fake.hosts["a.service"][0]["unit"].update(mainPID=7, tasks=2, tasksMax=100, memory=1536, cpuNSec=5000000,
                                                controlGroup="/system.slice/a.service", statusText="fine",
                                                documentation=["man:a(1)"], execMainPID=7)
    _, out, _ = b.expect(["status", "a"], 0, None, "")
    assert out == f"""● a.service - A thing
    Machine: {LEGEND} (node1)
     Loaded: loaded (/run/systemd/system/a.service; linked-runtime)
     Active: active (running)
       Docs: man:a(1)
      Fleet: launched
   Main PID: 7
     Status: "fine"
      Tasks: 2 (limit: 100)
     Memory: 1.5K
        CPU: 5ms
     CGroup: /system.slice/a.service
             ├─7 /bin/sleep inf
             └─8 x [1m

Jan 01 00:00:00 node1 sh[7]: hello
""", out


def test_status_shows_no_image_for_another_revision(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.fake.on("GET", "/status/a.service", json={
        "name": "a.service", "desiredState": "launched", "hash": "new", "image": "r.test/shop:v2",
        "machines": [machine(0, fleet={"hash": "new"}), machine(1, fleet={"hash": "old"})]})
    new, old = b.expect(["status", "a"], 0, None, "")[1].split("(node2)")
    assert "Image: r.test/shop:v2" in new and "Image:" not in old, (new, old)


def test_status_exit_codes(b: Bench) -> None:
    units: dict[str, list[Json]] = {
        "dead": [machine(0, "inactive")], "half": [machine(0), machine(1, "failed")],
        "mute": [machine(0), machine(1, error="it does not respond: lost, nothing heard of it for 9 s")],
        "nowhere": [], "good": [machine(0), machine(1, "reloading")]}
    for n, hosts in units.items():
        b.fake.add(f"{n}.service", SERVICE, "launched")
        b.fake.hosts[f"{n}.service"] = hosts
    b.expect(["status", "good"], 0, ["● good.service - A thing\n", "\n\n↻ good.service - A thing\n    Machine: bbbbbbbb... (node2)\n"], "")
    b.expect(["status", "dead"], 3, ["○ dead.service", "Active: inactive (dead)\n"], "")
    b.expect(["status", "half"], 3, ["● half.service", "Active: active (running)\n", "× half.service", "Active: failed\n"], "")
    b.expect(["status", "mute"], 1, ["(node2): it does not respond: lost, nothing heard of it for 9 s\n"], "")
    b.expect(["status", "nowhere"], 3, "", "Unit nowhere.service does not appear to be loaded.\n")
    b.expect(["status", "nosuch"], 4, "", "Unit nosuch.service does not exist.\n")
    b.fake.on("GET", "/units/web@.service", json={"name": "web@.service"})
    b.expect(["status", "web"], 4, "", "Unit web.service does not exist (did you mean web@?)\n")
    b.expect(["status", "nosuch", "dead", "good"], 4, ["\n○ dead.service", "\n\n● good.service"], None)
    b.expect(["status", "g*", "x*"], 0, ["good.service"], "No unit matches x*\n")
    b.expect(["status", "--lines=-1", "good"], 2, "", ["--lines must not be negative"])
    b.expect(["status", "-o", "cat", "good"], 2, "", "fleetctl status: --output must be text, json or json-pretty\n")
    _, out, _ = b.expect(["status", "-o", "json", "good", "dead"], 3, None, "")
    assert [(u["name"], len(u["machines"])) for u in json.loads(out)] == [("good.service", 2), ("dead.service", 1)]
    b.fake.on("GET", "/status/good.service", status=404, message="", times=1)  # A leader that does not know the path.
    b.expect(["status", "good"], 1, "", ["Error retrieving unit: ", "is older than this fleetctl, and does not support GET /fleet/v1/status/good.service: upgrade"])


def test_status_without_a_leader(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.fake.hosts["a.service"] = [machine(0)]
    b.fake.on("GET", "/status/a.service", stale=False, status=503, message="no leader: none")
    b.expect(["status", "a"], 0, ["Active: active"], ["WARNING: no leader: none; showing this"])


def test_journal(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    lines = [entry(1000000, "one"), entry(2500000, "two\nlines\n"), entry(3000000, [27, 91, 51, 109, 114, 0xff]),
             entry(4000000, [27, 91, 51, 109, 114, 101, 100]), entry(5000000, None), entry(6000000, "a\x07b")]
    answer = {"entries": lines, "machines": [machine(0)], "cursor": "c", "more": False}

    def journal(*args: str) -> str:
        b.fake.journals["a.service"] = [answer]
        return b.expect(["journal", *args, "a"], 0, None, "")[1]

    blob = "r\ufffd\n"
    head = "Jan 01 00:00:0{} node1 sh[7]: "
    assert journal() == (head.format(1) + "one\n" + head.format(2) + "two\n    lines\n" + head.format(3) + blob +
                         head.format(4) + "red\n" + head.format(5) + "[too large]\n" + head.format(6) + "a b\n")
    assert journal("-o", "cat") == "one\ntwo\nlines\n" + blob + "red\n[too large]\na b\n"
    b.fake.journals["a.service"] = [dict(answer, entries=[dict(entry(1000000, "a\u202eb\tc"), SYSLOG_IDENTIFIER="x\nJan 01 y")])]
    b.expect(["journal", "a"], 0, "Jan 01 00:00:01 node1 x Jan 01 y[7]: a b\tc\n", "")
    assert journal("-o", "short-iso", "-n", "1").startswith("1970-01-01T00:00:06+0000 node1 sh[7]: ")
    assert journal("-o", "short-unix", "-n5").startswith("2.500000 node1 sh[7]: two\n")
    assert journal("-o", "short-precise", "--sudo", "--ssh-port=9").startswith("Jan 01 00:00:01.000000 node1")
    assert [json.loads(line) for line in journal("-o", "json").splitlines()] == lines
    queries = [entry[2] for entry in b.fake.requests("GET", "/journal/a.service")]
    assert queries[0] == {"lines": "10", "waitMs": "0", "past": "yes"} and queries[-1]["fields"] == "all", queries


def test_journal_of_one_machine(b: Bench) -> None:
    """Even a machine that the unit has left: only its journal has the reason of the failure there."""
    b.fake.add("a.service", SERVICE, "launched")
    there = {"entries": [entry(1000000, "one")], "machines": [machine(0)], "cursor": "c", "more": False}
    b.fake.journals["a.service"] = [there]
    b.expect(["journal", "a", "--machine", "node2", "-o", "cat"], 0, "one\n", "")
    assert b.fake.requests("GET", "/journal/a.service")[-1][2]["machineID"] == b.fake.machines[1]["id"]
    b.fake.on("POST", "/journals", json=there)
    b.expect(["journal", "a", "--machine=node2", "-g", "o", "-o", "cat"], 0, "one\n", "")
    assert b.fake.requests("POST", "/journals")[-1][2]["machineID"] == b.fake.machines[1]["id"]
    b.expect(["journal", "a", "--machine=nosuch"], 4, "", ['there is no machine "nosuch"'])
    b.fake.journals["a.service"] = [{"name": "a.service", "more": False}]
    b.expect(["journal", "a", "--machine=node2"], 1, "", ["node2 does not have unit a.service."])


def test_journal_in_several_answers(b: Bench) -> None:
    b.fake.add("several.service", SERVICE, "launched")
    both = [machine(0), machine(1, error="it does not respond: suspected, nothing heard of it for 3 s")]
    b.fake.journals["several.service"] = [
        {"entries": [entry(1, "1"), entry(3, "3")], "machines": both, "cursor": "x:y=;z", "more": True},
        {"entries": [entry(2, "2"), entry(4, "4")], "machines": both, "cursor": "end", "more": False}]
    b.expect(["journal", "-n", "4", "-o", "cat", "several"], 1, "1\n2\n3\n4\n",
             "Machine node2 (bbbbbbbb): it does not respond: suspected, nothing heard of it for 3 s\n")
    assert [e[2].get("cursor") for e in b.fake.requests("GET", "/journal/several.service")] == [None, "x:y=;z"]


def test_journal_of_nothing(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.expect(["journal"], 2, "", ["Name a unit, or '*' for all"])
    b.expect(["journal", "nosuch"], 4, "", "Unit nosuch.service does not exist.\n")
    b.expect(["journal", "a"], 1, "", "Unit a.service does not appear to be running.\n")
    b.expect(["journal", "-n", "-1", "a"], 2, "", "--lines must not be negative\n")
    b.fake.on("GET", "/journal/a.service", status=503, message="no leader: none", times=1)
    b.expect(["journal", "a"], 1, "", "Error reading the journal of unit a.service: no leader: none\n")


def test_journal_names_a_past_machine_that_cannot_be_read(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    left = {"name": "a.service", "machineID": "b" * 32, "hostname": "node2", "until": 1000, "error": "it does not respond"}
    reply = {"machines": [machine(0)], "entries": [entry(1, "new") | {"__REALTIME_TIMESTAMP": "2000000"}], "notAsked": [left]}
    b.fake.on("GET", "/journal/a.service", json=reply)
    b.fake.on("POST", "/journals", json=reply)
    said = "Unit a.service was on node2 until Thu 1970-01-01 00:00:01 UTC; its entries there are not shown: it does not respond\n"
    b.expect(["journal", "-o", "cat", "a"], 0, "new\n", said)
    b.expect(["journal", "-o", "cat", "-n", "1", "a"], 0, "new\n", "")
    b.expect(["journal", "-o", "cat", "--since=-1h", "a"], 1, "new\n", said)


def test_journal_follows(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    one = {"machines": [machine(0)], "more": False}
    b.fake.journals["a.service"] = [{**one, "entries": [entry(1, "old")], "cursor": "c1"},
                                    {**one, "entries": [], "cursor": "c1"},
                                    {**one, "entries": [entry(2, "new")], "cursor": "c2"}]
    p = b.start("journal", "-f", "-o", "cat", "a")
    assert p.stdout
    assert [p.stdout.readline(), p.stdout.readline()] == ["old\n", "new\n"]
    # It goes on: through a server that is away for a moment...
    b.fake.on("GET", "/journal/a.service", status=503, message="no leader: none", times=1)
    with b.fake.lock:
        b.fake.journals["a.service"] = [{**one, "entries": [entry(3, "again")], "cursor": "c3"}]
    assert p.stdout.readline() == "again\n"
    # ...and until it is told to stop.
    assert p.poll() is None
    p.send_signal(signal.SIGINT)
    _, err = p.communicate(timeout=20)
    assert p.returncode == -signal.SIGINT and "no leader: none (retrying for 30 s)" in err, (p.returncode, err)
    queries = [e[2] for e in b.fake.requests("GET", "/journal/a.service")]
    assert queries[0]["waitMs"] == "0" and int(queries[1]["waitMs"]) > 1000 and queries[1]["cursor"] == "c1", queries
    assert len(queries) < 12, "it asks again and again"
    # The others are heard, too, after a machine that has ended the wait.
    assert next(query["waitMs"] for query in queries if query.get("cursor") == "c2") == "0", queries


def test_journal_follows_through_trouble(b: Bench) -> None:
    """Old lines come in several answers, and new ones may wait for earlier ones of another machine: none is lost."""
    b.fake.add("a.service", SERVICE, "launched")
    behind = machine(0) | {"more": True}
    first, both = {"machines": [behind], "more": True}, {"machines": [behind, machine(1)], "more": True}
    b.fake.on("POST", "/journals", json=first | {"entries": [entry(1, "1")], "cursor": "c1"}, times=1)
    b.fake.on("POST", "/journals", status=503, message="no leader: none", times=1)
    b.fake.on("POST", "/journals", json={"machines": [machine(0)], "entries": [entry(2, "2")], "cursor": "c2"}, times=1)
    b.fake.on("POST", "/journals", json=both | {
        "entries": [entry(3, "3") | {"_MACHINE_ID": behind["machineID"]}, entry(9, "9")], "cursor": "c3"}, times=1)
    b.fake.on("POST", "/journals", status=404, message="unit a.service does not exist")
    b.expect(["journal", "-f", "-n", "all", "-o", "cat", "a"], 1, "1\n2\n3\n9\n",
             ["no leader: none (retrying for 30 s)", "unit a.service does not exist"])
    assert [e[3]["cursor"] for e in b.fake.requests("POST", "/journals")] == ["", "c1", "c1", "c2", "c3"]


# --- waiting ---

def test_failed(b: Bench) -> None:
    b.file("x.service", SERVICE)
    b.file("y.service", SERVICE)
    b.fake.fates["x.service"] = {"state": "failed", "reason": "start job failed: exit-code", "hostname": "node2"}
    b.expect(["start", "x", "y"], 1, f"Unit y.service launched on {LEGEND}\n",
             f"Unit x.service failed on {LEGEND}: start job failed: exit-code (see: fleetctl journal x.service)\n")


def test_finished_and_no_block(b: Bench) -> None:
    b.file("x.service", SERVICE)
    b.fake.fates["x.service"] = {"state": "finished"}
    b.expect(["start", "--full", "x"], 0, "Unit x.service finished on aaaaaaaa0000000000000000000000aa/10.0.0.1\n", "")
    b.expect(["start", "x", "--no-block"], 0, "Triggered unit x.service start\n", "")
    assert len(b.fake.requests("POST", "/wait")) == 1


def test_unplaced(b: Bench) -> None:
    b.file("x.service", SERVICE)
    b.fake.fates["x.service"] = {"state": "unplaced", "reason": "0 of 2 machines fit", "machines": [
        {"machineID": "1234abcd" * 4, "hostname": "node1", "reason": "MachineMetadata region=eu not met"},
        {"machineID": "5678abcd" * 4, "hostname": "node2", "reason": "is drained"}]}
    b.expect(["start", "x"], 1, "", "Unit x.service fits on no machine: 0 of 2 machines fit\n"
             "  node1 (1234abcd): MachineMetadata region=eu not met\n  node2 (5678abcd): is drained\n")


def test_another_scheduler_places_it(b: Bench) -> None:
    b.file("x.service", SERVICE)
    waits = {"state": "waiting", "settled": False, "machineID": "", "scheduler": "packer",
             "reason": "its scheduler, packer, has not placed it"}
    b.fake.fates["x.service"] = waits
    began = time.monotonic()
    b.expect(["start", "x"], 1, "", "x.service: its scheduler, packer, has not placed it\n"
             "Unit x.service has no machine yet: its scheduler, packer, has not placed it\n")
    start_s = time.monotonic() - began
    b.expect(["stop", "x"], 0, "Unit x.service loaded\n", "Successfully stopped units [x.service].\n")
    assert time.monotonic() - began - start_s < start_s / 2


def test_global(b: Bench) -> None:
    b.file("g.service", SERVICE + "[X-Fleet]\nGlobal=true\n")
    b.fake.fates["g.service"] = {"machineID": "", "done": 2, "wanted": 2}
    b.expect(["start", "g"], 0,
             "Triggered global unit g.service start\nUnit g.service launched on 2/2 machines\n", "")
    b.expect(["stop", "g"], 0, "Triggered global unit g.service stop\nUnit g.service loaded on 2/2 machines\n",
             "Successfully stopped units [g.service].\n")
    b.fake.fates["g.service"] = {"machineID": "", "state": "failed", "done": 1, "wanted": 2, "reason": "1 of 2 failed",
                                 "hostname": "", "machinesLeftOut": 7,
                                 "machines": [{"machineID": "1234abcd", "hostname": "n1", "reason": "exit-code"}]}
    b.expect(["start", "g"], 1, "Triggered global unit g.service start\n",
             "Unit g.service failed: 1 of 2 failed (see: fleetctl journal g.service)\n  n1 (1234abcd): exit-code\n"
             "  and 7 more machines (fleetctl explain g.service)\n")


def test_somebody_else_destroyed_it(b: Bench) -> None:
    b.file("x.service", SERVICE)
    b.fake.fates["x.service"] = {"state": "gone", "machineID": ""}
    b.expect(["start", "x"], 1, "", "Unit x.service is gone, not launched: another request changed it\n")


def test_deadline_says_why(b: Bench) -> None:
    b.file("x.service", SERVICE)
    b.fake.fates["x.service"] = {"settled": False, "state": "waiting", "reason": "node1 is starting it"}
    begin = time.monotonic()
    b.expect(["start", "--block-attempts=2", "x"], 1, "", "".join([
        "x.service: node1 is starting it\n",
        "timed out waiting for unit x.service to report state launched: node1 is starting it\n",
        "The change continues: \"fleetctl list-units\" and \"fleetctl list-unit-files\" show its progress.\n"]))
    assert 3.5 < time.monotonic() - begin < STUCK_S


def test_interrupt_stops_waiting_only(b: Bench) -> None:
    b.file("x.service", SERVICE)
    b.fake.fates["x.service"] = {"settled": False, "state": "waiting"}
    p = b.start("start", "x")
    while not b.fake.requests("POST", "/wait"):
        assert p.poll() is None
        time.sleep(0.01)
    p.send_signal(signal.SIGINT)
    out, err = p.communicate(timeout=STUCK_S)
    assert p.returncode == 130 and out == "", (p.returncode, out, err)
    assert err.startswith("Interrupted: no longer waiting for 1 unit (x.service).\nThe change continues"), err


def test_leader_lost_while_waiting(b: Bench) -> None:
    b.file("x.service", SERVICE)
    b.fake.on("POST", "/wait", status=503, message="no leader: 1 of 3 voters", times=2)
    b.fake.on("POST", "/wait", close=True, times=1)
    b.expect(["start", "x"], 0, f"Unit x.service launched on {LEGEND}\n",
             "no leader: 1 of 3 voters (the change is stored; retrying for 30 s to get its result)\n")


def test_wait_refused(b: Bench) -> None:
    b.file("x.service", SERVICE)
    b.fake.on("POST", "/wait", status=400, message="no such until")
    b.expect(["start", "x"], 1, "", ["Error waiting for units: no such until\n"])


# --- stop, unload, destroy ---

def test_stop_unknown_and_known(b: Bench) -> None:
    for n in "abc":
        b.fake.add(f"{n}.service", SERVICE, "launched")
    b.expect(["stop", "a", "nope", "b"], 4, f"Unit a.service loaded on {LEGEND}\nUnit b.service loaded on {LEGEND}\n",
             "Unit nope.service not found\nSuccessfully stopped units [a.service b.service].\n")
    assert b.fake.units["c.service"]["desiredState"] == "launched"
    b.expect(["unload", "a", "b"], 0, "Unit a.service inactive\nUnit b.service inactive\n",
             "Successfully unloaded units [a.service b.service].\n")
    b.expect(["stop", "a"], 1, "", "Unable to stop unit a.service in state inactive\n")
    b.expect(["stop", "nope"], 4, "", "Units not found in registry: nope.service\n")
    b.expect(["destroy", "a", "b"], 0, "Destroyed a.service\nDestroyed b.service\n", "")
    b.expect(["destroy", "--no-block", "c"], 0, "Triggered unit c.service destroy\n", "")
    assert b.fake.units == {}


def test_patterns(b: Bench) -> None:
    b.fake.add("web@.service", SERVICE)
    for n in ("web@1", "web@2", "db"):
        b.fake.add(f"{n}.service", SERVICE, "launched")
    b.expect(["stop", "web@*", "zz*"], 0, None,
             "No unit matches zz*\nSuccessfully stopped units [web@1.service web@2.service].\n")
    b.expect(["destroy", "web@[12]*"], 0, "Destroyed web@1.service\nDestroyed web@2.service\n", "")
    assert sorted(b.fake.units) == ["db.service", "web@.service"]
    b.expect(["list-unit-files", "--no-legend", "--fields=unit", "d?.service", "web*"], 0,
             "db.service\nweb@.service\n", "")


def test_stop_of_a_failed_unit_is_done(b: Bench) -> None:
    b.fake.add("x.service", SERVICE, "launched")
    b.fake.fates["x.service"] = {"state": "failed", "activeState": "failed"}
    b.expect(["stop", "x"], 0, f"Unit x.service loaded on {LEGEND}\n", "Successfully stopped units [x.service].\n")


def test_stop_of_what_is_only_loaded(b: Bench) -> None:
    b.fake.add("x.service", SERVICE, "loaded")
    b.expect(["stop", "x"], 0, f"Unit x.service loaded on {LEGEND}\n", "Successfully stopped units [x.service].\n")
    assert b.posted()[-1]["units"] == [{"name": "x.service", "desiredState": "loaded", "stop": True}]
    b.fake.fates["x.service"] = {"activeState": "activating"}
    b.expect(["stop", "x"], 0, f"Unit x.service loaded on {LEGEND}\n", ["Unit x.service was stopped, but is activating again: "])
    b.fake.old = True
    b.expect(["stop", "x"], 1, "", ["Unit x.service is still running: ", "the leader's fleetd is too old to stop it"])
    b.fake.fates["x.service"] = {"activeState": "inactive"}
    b.expect(["stop", "x"], 0, f"Unit x.service loaded on {LEGEND}\n", "Successfully stopped units [x.service].\n")


def unheard(state: str, text: str) -> Json:
    return {"unheard": [{"machineID": "bbbbbbbb0000000000000000000000bb", "hostname": "node2", "machineState": state,
                         "reason": f"node2 (bbbbbbbb) {text}: x.service may run there until it is back"}]}


def test_a_machine_that_is_not_heard(b: Bench) -> None:
    """It is unknown whether the unit has stopped there: this is neither a success nor a failure."""
    lost = "node2 (bbbbbbbb) is lost: x.service may run there until it is back\n"
    stored = "The change is stored, and takes effect when the machine is reachable again.\n"
    for verb, state in (("stop", "unplaced"), ("unload", "inactive"), ("destroy", "gone")):
        b.fake.add("x.service", SERVICE, "launched")
        b.fake.fates["x.service"] = {"state": state, "machineID": "", **unheard("lost", "is lost")}
        done = "Unit x.service is destroyed, and no reachable machine runs it\n" if verb == "destroy" else ""
        b.expect([verb, "x"], 5, "", lost + done + stored)
    # One that has moved is restarted where it is now, a global one is not where nobody hears of it.
    b.fake.add("x.service", SERVICE, "launched")
    b.fake.fates["x.service"] = unheard("lost", "is lost")
    b.expect(["restart", "x"], 0, f"Unit x.service launched on {LEGEND}\n", lost + "Unit(x.service) was restarted.\n")
    b.expect(["start", "x"], 0, f"Unit x.service launched on {LEGEND}\n", "")
    b.fake.fates["x.service"] = {"machineID": "", "done": 2, "wanted": 2, **unheard("lost", "is lost")}
    b.expect(["restart", "x"], 5, "Unit x.service launched on 2/2 machines\n", [lost])


def test_a_machine_that_is_missing_is_waited_for(b: Bench) -> None:
    b.fake.add("x.service", SERVICE, "launched")
    b.fake.fates["x.service"] = {"settled": False, "state": "waiting", **unheard("missing", "is missing")}
    b.expect(["stop", "--block-attempts=1", "x"], 5, "", [
        "node2 (bbbbbbbb) is missing: x.service may run there until it is back\n", "timed out waiting for unit x.service"])


def test_a_machine_that_is_silent_for_a_moment(b: Bench) -> None:
    b.fake.add("x.service", SERVICE, "launched")
    answer = {"name": "x.service", "settled": True, "state": "loaded", "machineID": "aaaaaaaa0000000000000000000000aa",
              "machineIP": "10.0.0.1"}
    b.fake.on("POST", "/wait", json={"units": [{**answer, **unheard("suspected", "does not answer")}]}, times=2)
    b.expect(["stop", "x"], 0, f"Unit x.service loaded on {LEGEND}\n", "Successfully stopped units [x.service].\n")
    assert len(b.fake.requests("POST", "/wait")) == 3


def test_skipped_by_systemd(b: Bench) -> None:
    where = {"machineID": "bbbbbbbb0000000000000000000000bb", "hostname": "node2", "reason": "ConditionPathExists=/x"}
    said = "Unit x.service was skipped on node2 (bbbbbbbb): ConditionPathExists=/x is not met\n"
    b.file("x.service", SERVICE)
    b.fake.fates["x.service"] = {"state": "finished", "skipped": [where]}
    b.expect(["start", "x"], 0, "", said)
    b.fake.fates["x.service"] = {"machineID": "", "done": 1, "wanted": 2, "skipped": [where]}
    b.expect(["start", "x"], 0, "Unit x.service launched on 1/2 machines\n", said)


def test_where_a_global_unit_does_not_apply(b: Bench) -> None:
    b.file("g.service", SERVICE + "[X-Fleet]\nGlobal=true\n")
    b.fake.fates["g.service"] = {"machineID": "", "done": 2, "wanted": 2, "unfit": [
        {"machineID": f"{n}234abcd", "hostname": f"n{n}", "reason": "no disk"} for n in range(7)]}
    b.expect(["start", "g"], 0, ["launched on 2/2"], "".join(
        f"Unit g.service does not apply to n{n} ({n}234abcd): no disk\n" for n in range(5)) +
        "... and 2 more machines (fleetctl explain g.service, fleetctl status g.service)\n")
    b.expect(["stop", "g"], 0, None, "Successfully stopped units [g.service].\n")


def test_is_active_where_nobody_knows(b: Bench) -> None:
    b.fake.add("x.service", SERVICE, "launched")
    row = {"name": "x.service", "machineID": "bbbbbbbb0000000000000000000000bb", "systemdActiveState": "active"}
    b.fake.states = [row]
    b.expect(["is-active", "x"], 0, "active\n", "")
    b.fake.fates["x.service"] = unheard("hung", "answers")  # What it said last.
    b.expect(["is-active", "x"], 0, "active\n", "")
    b.fake.fates["x.service"] = unheard("missing", "is missing")
    b.expect(["is-active", "x"], 5, "unknown\n", "node2 (bbbbbbbb) is missing: x.service may run there until it is back\n")
    b.expect(["is-failed", "--quiet", "x"], 5, "", "")
    stopped = {**row, "machineID": "aaaaaaaa0000000000000000000000aa", "systemdActiveState": "inactive"}
    b.fake.states.append(stopped)  # A global unit, that was stopped where it could be.
    b.expect(["is-active", "--quiet", "x"], 5, "", "")
    b.fake.states[1] = {**stopped, "systemdActiveState": "active"}  # It runs elsewhere by now.
    b.expect(["is-active", "x"], 0, "active\n", "")


# --- lists ---

def test_a_lost_machine_is_told_to_the_person(b: Bench) -> None:
    b.fake.machines = [dict(machine) for machine in b.fake.machines]
    b.fake.machines[1]["state"] = "lost"
    b.expect(["list-machines", "--no-legend", "--fields=ip"], 0, "10.0.0.1\n",
             "Machine bbbbbbbb... (node2) is lost and not listed; --fields=machine,hostname,state lists all machines\n")
    b.expect(["list-machines", "--no-legend", "--fields=hostname,state"], 0, "node1\tready\nnode2\tlost\n", "")
    assert '"state":"lost"' in b.run("list-machines", "--output=json")[1]


def test_what_waits_for_an_upgrade_is_told(b: Bench) -> None:
    b.fake.machines = [dict(machine, featureLevel=level) for machine, level in zip(b.fake.machines, (0, 1))]
    told = "The features of fleet 2.1.0 are unavailable until node1 (2.0.0) is upgraded: this and that\n"
    b.expect(["list-machines", "--no-legend", "--fields=hostname,version,level"], 0, "node1\t2.0.0\t0\nnode2\t-\t1\n", told)
    assert [row["level"] for row in json.loads(b.run("list-machines", "--output=json")[1])] == [0, 1]
    b.fake.machines = [dict(machine, featureLevel=1) for machine in b.fake.machines]
    b.expect(["list-machines", "--no-legend", "--fields=hostname"], 0, "node1\nnode2\n", "")


def test_missing_machines_are_told_in_any_form(b: Bench) -> None:
    b.fake.machines = [dict(machine, state="missing") for machine in b.fake.machines]
    warning = ("WARNING: 2 of 2 machines became unreachable together: their units are not rescheduled until enough of "
               "them return, or you mark them as lost (fleetctl confirm-lost MACHINE...)\n")
    b.expect(["list-machines", "--no-legend", "--fields=hostname,state"], 0, "node1\tmissing\nnode2\tmissing\n", warning)
    b.expect(["list-machines", "--output=json"], 0, ['"state":"missing"'], warning)
    b.expect(["list-machines", "--no-legend"], 0, "", [warning, "Machine bbbbbbbb... (node2) is missing and not listed"])


def test_what_a_silent_machine_said_last_is_listed_with_a_warning(b: Bench) -> None:
    b.fake.machines = [dict(b.fake.machines[0]), dict(b.fake.machines[1], state="missing")]
    b.fake.states = [{"name": f"{n}.service", "machineID": machine["id"], "systemdActiveState": "active"}
                     for n in (1, 2) for machine in b.fake.machines]
    b.expect(["list-units", "--fields=unit,machine"], 0, None, "WARNING: node2 is missing: its units are shown as last reported\n")
    b.expect(["list-units", "--fields=unit"], 0, None, "")
    b.expect(["list-units", "--state=failed"], 0, None, "")


def test_a_machine_whose_fleetd_does_not_answer_is_listed_and_told(b: Bench) -> None:
    b.fake.machines = [dict(machine) for machine in b.fake.machines]
    b.fake.machines[1]["state"] = "hung"
    b.expect(["list-machines", "--no-legend", "--fields=hostname"], 0, "node1\nnode2\n",
             "fleetd does not respond on node2, but the host is up: its units keep running, and are not rescheduled unless "
             "the host goes down (run there: systemctl status fleetd)\n")


# --- machines ---


def test_machines_are_named_by_id_prefix_and_host_name(b: Bench) -> None:
    ids = [machine["id"] for machine in b.fake.machines]
    for path, verb, availability in (("/availability", "cordon", "cordoned"), ("/availability", "uncordon", "active"),
                                     ("/availability", "undrain", "active")):
        b.fake.on("POST", path, json={})
        b.expect([verb, "node1", "bbbb", ids[1]], 0, ["Machine node1 ", "Machine node2 "], "")
        assert b.fake.requests("POST", path)[-1][3] == {"machines": ids, "availability": availability}
    b.fake.on("POST", "/confirm-lost", status=204)
    b.expect(["confirm-lost", "--full", "node2"], 0, f"Machine {ids[1]} is marked as lost: its units are rescheduled\n", "")
    assert b.fake.requests("POST", "/confirm-lost")[-1][3] == {"machines": [ids[1]]}


def test_a_machine_that_is_not_there_changes_nothing(b: Bench) -> None:
    for verb in ("cordon", "uncordon", "drain", "undrain", "confirm-lost"):
        b.expect([verb, "node1", "node7"], 4, "", 'there is no machine "node7" (fleetctl list-machines)\n')
        b.expect([verb, ""], 4, "", 'there is no machine "" (fleetctl list-machines)\n')
        b.expect([verb], 2, "", ["No machines given"])
    b.fake.machines = [dict(machine, hostname="same") for machine in b.fake.machines]
    b.expect(["drain", "same"], 1, "", ['"same" matches more than one machine, so use an ID: ', "ready), "])
    assert not b.fake.requests("POST", "/availability") and not b.fake.requests("POST", "/confirm-lost")


# --- backup ---

BACKUP: Json = {"id": "0123456789abcdef", "cluster": "c" * 32, "made": "2026-07-29T12:00:03Z", "version": "2.0",
                "host": "node1", "changes": 77, "units": 3, "contents": 2, "machines": 1, "size": 10}


def backup_piece(offset: int, data: bytes) -> Json:
    return {"offset": offset, "data": base64.b64encode(data).decode()}


def test_backup_is_fetched_in_pieces(b: Bench) -> None:
    path = os.path.join(b.folder, "cluster.backup")
    b.fake.on("GET", "/backup", json=BACKUP)
    b.fake.on("GET", "/backup/0123456789abcdef", json=backup_piece(0, b"01234"), times=1)
    b.fake.on("GET", "/backup/0123456789abcdef", json=backup_piece(5, b"56789"), times=1)
    says = (f"3 units, 1 machine, as of 2026-07-29T12:00:03Z (change 77), cluster {'c' * 32}, by node1 (fleet 2.0)\n")
    old = open(path, "w")  # Whatever has that name is replaced, whoever has it open.
    b.expect(["backup", path], 0, f"{path} written: {says}", "")
    assert os.fstat(old.fileno()).st_nlink == 0
    assert [request[2]["offset"] for request in b.fake.requests("GET", "/backup/0123456789abcdef")] == ["0", "5"]
    assert os.stat(path).st_mode & 0o777 == 0o600
    content = open(path, "rb").read()
    head, _, tail = content.partition(b"\n\n")
    assert head.startswith(b"fleet-backup 1\ncluster: cccc") and b"\nsize: 10" in head
    assert tail == b"0123456789sha256: " + hashlib.sha256(content[:-73]).hexdigest().encode() + b"\n"
    assert os.listdir(b.folder).count("cluster.backup") == len([n for n in os.listdir(b.folder) if n.startswith("cluster")]) == 1

    b.expect(["backup", "--verify", path], 0, f"{path} is valid: {says}", "")
    open(path, "wb").write(content[:-80] + b"X" + content[-79:])
    b.expect(["backup", "--verify", path], 1, "", f"{path} is damaged: its checksum does not match\n")
    open(path, "wb").write(content[:-1])
    b.expect(["backup", "--verify", path], 1, "", f"{path} is damaged: it ends too early\n")
    b.expect(["backup", "--verify", "/etc/hostname"], 1, "", "/etc/hostname is not a fleet backup\n")
    open(path, "wb").write(content.replace(b"fleet-backup 1", b"fleet-backup 2").replace(b"version: 2.0", b"version: 9.9"))
    b.expect(["backup", "--verify", path], 1, "", ["was written by fleet 9.9", "use fleet 9.9 or later"])


def test_backup_to_standard_output(b: Bench) -> None:
    b.fake.on("GET", "/backup", json=BACKUP)
    b.fake.on("GET", "/backup/0123456789abcdef", json=backup_piece(0, b"abcdefghij"))
    b.expect(["backup", "-"], 0, ["fleet-backup 1\n", "\n\nabcdefghijsha256: "], ["backup written: 3 units"])


def test_backup_begins_anew_with_another_leader(b: Bench) -> None:
    path = os.path.join(b.folder, "cluster.backup")
    b.fake.on("GET", "/backup", json=BACKUP)
    b.fake.on("GET", "/backup/0123456789abcdef", json=backup_piece(0, b"01234"), times=1)
    b.fake.on("GET", "/backup/0123456789abcdef", status=404, message="there is no such backup (any more)", times=1)
    b.fake.on("GET", "/backup/0123456789abcdef", json=backup_piece(0, b"0123456789"))
    b.expect(["backup", path], 0, [" written: 3 units"], "")
    b.expect(["backup", "--verify", path], 0, [" is valid: "], "")


def test_backup_that_fails_leaves_the_old_one(b: Bench) -> None:
    path = os.path.join(b.folder, "cluster.backup")
    open(path, "w").write("the old one")
    answers: list[Json] = [
        dict(status=503, message="no leader: nobody answers"), dict(status=429, message="4 backups"),
        dict(json=dict(BACKUP, size=0)), dict(json=dict(BACKUP, host="two\nlines")), dict(json={}),
        dict(json=dict(BACKUP, size=1 << 40))]
    for answer in answers:
        b.fake.on("GET", "/backup", times=1, **answer)
        b.expect(["backup", path], 1, "", [f"Error making a backup in {path}: "])
    b.fake.on("GET", "/backup", status=404, message="", times=1)
    b.expect(["backup", path], 1, "", ["the leader's fleetd is too old to make a backup"])
    for piece in (backup_piece(1, b"01234"), backup_piece(0, b""), backup_piece(0, b"01234567890"), {},
                  {"offset": 0, "data": "???="}):
        b.fake.on("GET", "/backup", json=BACKUP, times=1)
        b.fake.on("GET", "/backup/0123456789abcdef", json=piece, times=1)
        b.expect(["backup", path], 1, "", [f"Error making a backup in {path}: "])
    b.expect(["backup", b.folder], 1, "", f"Error making a backup in {b.folder}: {b.folder} is not a regular file (use - for standard output)\n")
    b.expect(["backup", "/nowhere/at/all"], 1, "", ["No such file or directory"])
    b.expect(["backup"], 2, "", ["One file must be provided"])
    assert open(path).read() == "the old one"
    assert [n for n in os.listdir(b.folder) if n.startswith("cluster")] == ["cluster.backup"]


def test_drain_waits_until_all_have_left(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched")
    b.fake.add("b.service", SERVICE, "launched")
    b.fake.on("POST", "/availability", json={"units": ["a.service", "b.service"]})
    b.expect(["drain", "node2"], 0, "Unit a.service active on node1\nUnit b.service active on node1\n"
             "Machine node2 drained\n", "")
    b.fake.fates["b.service"] = {"machineID": b.fake.machines[1]["id"], "machineIP": "", "reason": "it fits nowhere else"}
    b.expect(["drain", "node2"], 1, "Unit a.service active on node1\n",
             "Unit b.service stays on node2: it fits nowhere else\n")
    b.fake.fates["b.service"] |= {"state": "failed", "reason": "it has failed (see: fleetctl journal b)"}
    b.expect(["drain", "node2"], 1, "Unit a.service active on node1\n",
             "Unit b.service stays on node2: it fits on no other machine (fleetctl explain b.service); "
             "it has failed (see: fleetctl journal b)\n")
    b.fake.fates["b.service"] = {"settled": False, "reason": "node2 still stops it"}
    b.expect(["drain", "--deadline=200ms", "node2"], 1, "Unit a.service active on node1\n",
             ["timed out waiting for unit b.service to report state elsewhere"])
    b.expect(["drain", "--no-block", "node2"], 0, "Machine node2 is being drained\n", "")


def test_drain_lets_jobs_end(b: Bench) -> None:
    """However a job has ended, it is not on the machine any more."""
    b.fake.add("job.service", SERVICE, "launched")
    b.fake.on("POST", "/availability", json={"units": ["job.service"], "runningJobs": ["job.service"]})
    b.fake.fates["job.service"] = {"machineID": b.fake.machines[1]["id"], "machineIP": "", "state": "failed",
                                   "result": "failed", "exitStatus": 3, "reason": "exit status 3"}
    b.expect(["drain", "--deadline=0", "node2"], 0, "Unit job.service failed on node2\nMachine node2 drained\n", "")
    assert b.fake.requests("POST", "/availability")[0][3]["deadlineMs"] == 1


def members(leader: int | None, *roles: str, doing: str = "") -> Json:
    ids = [machine["id"] for machine in fake_fleetd.MACHINES]
    return {"members": [{"machineID": id, "role": role, "leader": number == leader}
                        for number, (id, role) in enumerate(zip(ids, roles))], "doing": doing}


def test_votes_are_wished_and_waited_for(b: Bench) -> None:
    ids = [machine["id"] for machine in b.fake.machines]
    b.fake.on("POST", "/members", status=204)
    b.fake.on("GET", "/members", times=2, json=members(0, "voter", "standby"))
    b.fake.on("GET", "/members", times=1, status=503, message="no leader: x")
    b.fake.on("GET", "/members", json=members(0, "voter", "voter"))
    b.expect(["promote", "node2", "bbbb"], 0, "Machine node2 is a voter\n", "")
    assert b.fake.requests("POST", "/members")[-1][3] == {"machines": [ids[1]], "preference": "voter"}
    assert len(b.fake.requests("GET", "/members")) == 4
    b.fake.rules.pop()
    b.fake.on("GET", "/members", json=members(1, "host", "voter", doing="x keeps its vote for now"))
    b.expect(["demote", "node1"], 0, "Machine node1 is a non-voter\n", "")
    assert b.fake.requests("POST", "/members")[-1][3] == {"machines": [ids[0]], "preference": "never"}
    b.expect(["demote", "--deadline=300ms", "node2"], 1, "",
             "timed out waiting for the change: x keeps its vote for now (it continues; see fleetctl list-members)\n")
    asked = len(b.fake.requests("GET", "/members"))
    b.expect(["promote", "--no-block", "node1"], 0, "Machine node1 will become a voter\n", "")
    b.expect(["demote", "--automatic", "node1"], 0,
             "Machine node1 gets its role automatically\n", "")
    assert b.fake.requests("POST", "/members")[-1][3] == {"machines": [ids[0]], "preference": "automatic"}
    assert len(b.fake.requests("GET", "/members")) == asked


def test_a_wish_that_is_refused(b: Bench) -> None:
    b.fake.on("POST", "/members", status=409, message="that would leave 1 voter of 3")
    b.expect(["demote", "node1"], 1, "", "Error changing the voters: that would leave 1 voter of 3\n")
    for verb in ("promote", "demote"):
        b.expect([verb, "node1", "node7"], 4, "", 'there is no machine "node7" (fleetctl list-machines)\n')
        b.expect([verb], 2, "", ["No machines given"])
    assert len(b.fake.requests("POST", "/members")) == 1


def test_leadership_is_transferred(b: Bench) -> None:
    ids = [machine["id"] for machine in b.fake.machines]
    b.fake.on("POST", "/leadership", json={"leader": ids[0]})
    b.fake.on("GET", "/members", times=2, json=members(0, "voter", "voter"))
    b.fake.on("GET", "/members", times=1, json=members(None, "voter", "voter"))
    b.fake.on("GET", "/members", json=members(1, "voter", "voter"))
    b.expect(["transfer-leadership", "node2"], 0, "Machine node2 is now the leader\n", "")
    assert b.fake.requests("POST", "/leadership")[-1][3] == {"from": ids[0], "to": ids[1]}
    b.expect(["transfer-leadership", "node2"], 0, "Machine node2 is already the leader\n", "")
    assert len(b.fake.requests("POST", "/leadership")) == 1
    b.expect(["transfer-leadership", "--deadline=300ms"], 1, "",
             "timed out waiting for the change (it continues; see fleetctl list-members)\n")
    assert b.fake.requests("POST", "/leadership")[-1][3] == {"from": ids[1]}
    b.expect(["transfer-leadership", "node1", "--no-block"], 0, "Machine node2 is transferring the leadership\n", "")
    b.expect(["transfer-leadership", "node7"], 4, "", 'there is no machine "node7" (fleetctl list-machines)\n')
    b.expect(["transfer-leadership", "node1", "node2"], 2, "", None)
    b.fake.rules = [rule for rule in b.fake.rules if rule["path"] != "/leadership"]
    b.fake.on("POST", "/leadership", status=409, message="node1 cannot lead: it does not vote")
    b.expect(["transfer-leadership", "node1"], 1, "",
             "Error transferring leadership: node1 cannot lead: it does not vote\n")


def test_list_services(b: Bench) -> None:
    def service(name: str, ports: list[Json], *addresses: str) -> Json:
        return {"name": name, "dnsName": f"{name}.fleet.internal", "ports": ports, "units": [f"{name}.service"],
                "instances": [{"addresses": [address]} for address in addresses]}

    http: Json = {"name": "http", "port": 80, "protocol": "tcp"}
    b.fake.on("GET", "/services", json={"services": [service("dns", [{"name": "", "port": 53, "protocol": "udp"}]),
                                                     service("web", [http], "10.0.0.1", "10.0.0.2", "10.0.0.1")]}, times=2)
    b.expect(["list-services"], 0, "SERVICE\tPORTS\tACTIVE\tADDRESSES\t\tUNITS\ndns\t53/udp\t0\t-\t\t\tdns.service\n"
             "web\thttp:80\t3\t10.0.0.1 10.0.0.2\tweb.service\n", "")
    b.expect(["list-services", "--no-legend", "--fields=dns,units", "w*"], 0, "web.fleet.internal\tweb.service\n", "")
    b.fake.on("GET", "/services", json={"services": [service("web", [http], "10.0.0.1") | {"address": "10.96.0.7"},
                                                     service("late", [http])]})
    b.expect(["list-services", "late", "--no-legend"], 0, "late\t-\thttp:80\t0\t-\tlate.service\n", ["service_network is exhausted"])
    b.expect(["list-services", "web"], 0, "SERVICE\tADDRESS\t\tPORTS\tACTIVE\tADDRESSES\tUNITS\n"
             "web\t10.96.0.7\thttp:80\t1\t10.0.0.1\tweb.service\n", "")


def test_lists_to_the_byte(b: Bench) -> None:
    b.expect(["list-machines"], 0, "MACHINE\t\tIP\t\tMETADATA\n"
             "aaaaaaaa...\t10.0.0.1\tdisk=ssd,zone=b\nbbbbbbbb...\t-\t\t-\n", "")
    b.expect(["list-machines", "--no-legend", "--full", "--fields", "machine"], 0,
             "aaaaaaaa0000000000000000000000aa\nbbbbbbbb0000000000000000000000bb\n", "")
    b.fake.states = [{"name": "hello.service", "hash": "0123456789" * 4, "machineID": "aaaaaaaa0000000000000000000000aa",
                      "systemdLoadState": "loaded", "systemdActiveState": "active", "systemdSubState": "running",
                      "revision": 12, "copy": "held-back"},
                     {"name": "z.service", "machineID": "c" * 32, "systemdActiveState": "failed"}]
    b.expect(["list-units"], 0, "UNIT\t\tMACHINE\t\t\tACTIVE\tSUB\n"
             "hello.service\taaaaaaaa.../10.0.0.1\tactive\trunning\nz.service\tcccccccc...\t\tfailed\t-\n", "")
    b.expect(["list-units", "--no-legend", "--fields", "unit,load,hash"], 0,
             "hello.service\tloaded\t0123456\nz.service\t-\t-\n", "")
    b.expect(["list-units", "--no-legend", "--fields", "revision,copy"], 0, "12\theld-back\n-\t-\n", "")
    b.fake.add("g.service", "[X-Fleet]\nGlobal=true\n[Unit]\nDescription=About all\n", "launched")
    b.fake.add("p.service", SERVICE, "launched", machine="aaaaaaaa0000000000000000000000aa")
    b.expect(["list-unit-files", "--fields", "unit,dstate,state,target,global,desc"], 0,
             "UNIT\t\tDSTATE\t\tSTATE\t\tTARGET\t\t\tGLOBAL\tDESC\n"
             "g.service\tlaunched\t-\t\tglobal\t\t\ttrue\tAbout all\n"
             f"p.service\tlaunched\tlaunched\t{LEGEND}\tfalse\t-\n", "")
    b.expect(["list-unit-files", "--fields", "tmachine", "--no-legend"], 0, None,
             'WARNING: The "tmachine" field is deprecated. Use "target" instead\n')


def test_lists_json(b: Bench) -> None:
    b.fake.add("p.service", SERVICE, "launched", machine="aaaaaaaa0000000000000000000000aa")
    rows = json.loads(b.run("list-unit-files", "-o", "json")[1])
    assert rows[0]["unit"] == "p.service" and rows[0]["hostname"] == "node1" and rows[0]["global"] is False, rows
    rows = json.loads(b.run("list-machines", "--output=json-pretty")[1])
    assert [r["machine"][:1] for r in rows] == ["a", "b"] and rows[0]["metadata"] == {"zone": "b", "disk": "ssd"}
    assert json.loads(b.run("list-units", "-o", "json")[1]) == []


def test_list_fields_are_checked_first(b: Bench) -> None:
    b.expect(["list-units", "--fields", ""], 2, "", "Must define output format\n")
    for fields, wrong in (("unit,Machine", "Machine"), ("unit,,sub", ""), ("unit,", "")):
        b.expect(["list-units", "--fields", fields], 2, "",
                 f'Invalid key in output format: "{wrong}" '
                 "(valid keys: unit, load, active, sub, machine, hash, result, error, labels, revision, copy, hostname, restarts)\n")
    assert b.fake.log == []


def test_paging(b: Bench) -> None:
    for i in range(250):
        b.fake.add(f"u{i:03}.service", OTHER)
    for page, requests in ((100, 3), (50, 6), (1, 251)):
        b.fake.page, b.fake.log = page, []
        _, out, _ = b.run("list-unit-files", "--no-legend", "--fields=unit")
        assert out.split() == [f"u{i:03}.service" for i in range(250)]
        assert len(b.fake.log) == requests
    b.fake.on("GET", "/units", json={"units": [], "nextPageToken": "x"})
    b.expect(["list-unit-files"], 1, "", ["repeats the same page"])


def test_huge_answer(b: Bench) -> None:
    units = [{"name": f"u{i:05}.service", "desiredState": "inactive", "hash": "0" * 40, "options": [
        {"section": "Service", "name": "Environment", "value": "x" * 500}]} for i in range(20000)]
    b.fake.on("GET", "/units", json={"units": units})
    code, out, err = b.run("list-unit-files", "--no-legend", "--fields=unit")
    assert code == 0 and out.count("\n") == 20000, err
    b.fake.rules = []
    b.fake.on("GET", "/units", raw=b" " * (65 * 1024 * 1024))
    b.expect(["list-unit-files"], 1, "", ["is larger than 64 MiB"])


def test_stale_reads(b: Bench) -> None:
    b.fake.on("GET", "/machines", stale=False, status=503, message="no leader: 1 of 3 voters is here")
    b.expect(["list-machines", "--no-legend", "--fields=ip"], 0, "10.0.0.1\n-\n",
             "WARNING: no leader: 1 of 3 voters is here; showing this machine's local data, which may be out of date\n")
    assert b.fake.log[1][2] == {"lost": "yes", "stale": "yes"}
    b.fake.add("a.service", SERVICE)
    b.fake.on("GET", "/units/a.service", stale=False, status=503, message="no leader: x")
    assert b.run("cat", "a")[:2] == (0, SERVICE)
    b.expect(["stop", "a"], 1, "", "Error stopping units: no leader: x\n")


def test_a_list_begins_again_when_the_leader_goes(b: Bench) -> None:
    """The leader goes before the second page, or before the machines are read for the first one."""
    for name in "abc":
        b.fake.add(f"{name}.service", OTHER, "launched", "launched", "1" * 32)
    b.fake.page = 2
    for path in ("/units", "/machines"):
        b.fake.rules = []
        old = {"name": "old.service", "desiredState": "launched", "machineID": "1" * 32}
        b.fake.on("GET", "/units", times=1, json={"units": [old], "nextPageToken": "1="})
        b.fake.on("GET", path, stale=False, status=503, message="no leader: x")
        code, out, err = b.run("list-unit-files", "--no-legend", "--fields=unit,target")
        assert code == 0 and out.split()[::2] == ["a.service", "b.service", "c.service"], (path, out, err)
        assert err.count("WARNING: no leader") == 1, err


def test_no_cluster(b: Bench) -> None:
    b.fake.on("GET", "/units", status=503, message="this host belongs to no cluster yet: fleetctl init or join")
    b.expect(["list-unit-files"], 1, "", ""
             "this host belongs to no cluster yet: fleetctl init or join\n")


def test_a_member_of_no_machine(b: Bench) -> None:  # It was removed, and is still to leave the consensus.
    b.fake.on("GET", "/members", json={"members": [{"machineID": "", "hostname": "", "serverID": "1f", "role": "standby"}]})
    b.expect(["list-members", "--no-legend", "--fields=machine,role"], 0, "-\tstandby\n", "")


def test_members_and_explain(b: Bench) -> None:
    b.fake.on("GET", "/members", json={"members": [
        {"machineID": "a" * 32, "hostname": "n1", "serverID": "1f", "address": "n1:7390", "role": "voter", "leader": True,
         "state": "ready", "preference": "automatic", "value": "z"},
        {"machineID": "b" * 32, "hostname": "n2", "serverID": "2f", "address": "n2:7390", "role": "host", "leader": False,
         "state": "ready", "preference": "never", "leaving": True}], "doing": "from 1 to 3 voters"})
    b.expect(["list-members"], 0, "MACHINE\t\tHOSTNAME\tROLE\tLEADER\tSTATE\tPREFERENCE\tSPREAD\n"
             "aaaaaaaa...\tn1\t\tvoter\tyes\tready\tautomatic\tz\nbbbbbbbb...\tn2\t\t-\tno\tready\tleaves\t\t-\n",
             "Voters: from 1 to 3 voters\n")
    b.expect(["list-members", "--no-legend", "--fields=address,server"], 0, "n1:7390\t1f\nn2:7390\t2f\n",
             "Voters: from 1 to 3 voters\n")
    assert json.loads(b.run("list-members", "-o", "json")[1])[1]["role"] == "host"
    b.fake.on("GET", "/explain/x.service", json={"name": "x.service", "target": "b" * 32, "reason": "fewest units", "machines": [
        {"machineID": "a" * 32, "hostname": "n1", "units": 3, "reason": "conflicts with y.service"},
        {"machineID": "b" * 32, "hostname": "n2", "units": 0, "reason": ""}]})
    b.expect(["explain", "x"], 0, ["x.service is on bbbbbbbb...: fewest units\n",
                                   "aaaaaaaa...\tn1\t\t3\tconflicts with y.service\n", "bbbbbbbb...\tn2\t\t0\tis here\n"], "")
    assert json.loads(b.run("explain", "x", "-o", "json")[1])["target"] == "b" * 32
    b.expect(["explain", "y"], 4, "", "Unit y.service not found\n")


def test_explain_where_there_is_no_target(b: Bench) -> None:
    everywhere = {"name": "all.service", "reason": "on 1 machine", "machines": [
        {"machineID": "a" * 32, "hostname": "n1", "units": 3, "reason": "", "wanted": True},
        {"machineID": "b" * 32, "hostname": "n2", "units": 3, "reason": "conflicts with y.service"}]}
    b.fake.on("GET", "/explain/all.service", json=everywhere)
    b.expect(["explain", "all"], 0, ["all.service is global: on 1 machine\n", "aaaaaaaa...\tn1\t\t3\tis here\n"], "")
    b.fake.on("GET", "/explain/t@.service", json={"name": "t@.service", "machines": [
        {"machineID": "a" * 32, "hostname": "n1", "units": 3, "reason": ""}]})
    b.expect(["explain", "t@"], 0, "t@.service is a template: only its instances are placed\n", "")


def test_who_may_get_a_copy_of_the_data(b: Bench) -> None:
    """Explanations for people appear only on a terminal."""
    member: Json = {"machineID": "a" * 32, "role": "host", "leader": False, "state": "ready", "preference": "automatic"}
    listed = {"members": [{**member, "hostname": "n1", "role": "standby"}, {**member, "hostname": "n2"},
                          {**member, "hostname": "n3", "untrusted": True}, {**member, "hostname": "n4", "preference": "never"}]}
    cases: list[tuple[Json, str]] = [
        ({}, "unless the setting host_role is lower than admin and all machines run fleet 2.2.0"),
        ({"trusted": "promoted"}, 'chosen only after "fleetctl promote"')]
    for trusted, words in cases:
        b.clean()
        b.fake.on("GET", "/members", json={**listed, **trusted})
        b.expect(["list-members", "--no-legend", "--fields=hostname,data"], 0,
                 "n1\tkept\nn2\tallowed\nn3\tunpromoted\nn4\tnever\n", "")
        main, terminal = os.openpty()
        try:
            ctl = b.start("list-members", "--fields=hostname,data", stdout=terminal)
            said = ctl.communicate(timeout=60)[1]
        finally:
            os.close(terminal)
            os.close(main)
        assert ctl.returncode == 0 and "private key of its certificate authority" in said and words in said, said


# --- settings ---


def test_settings_are_listed(b: Bench) -> None:
    b.expect(["list-settings"], 0, "NAME\t\t\tVALUE\tDEFAULT\tMEANING\n"
             "failure_limit_burst\t0\t0\tAfter so many failures\nvoters\t\t\t5\t5\tHow many hosts vote\n", "")
    b.expect(["list-settings", "--no-legend", "--fields=name,limits"], 0,
             "failure_limit_burst\t0 to 32\nvoters\t1, 3, 5 or 7\n", "")
    assert json.loads(b.run("list-settings", "-o", "json")[1])[1] == fake_fleetd.SETTINGS[1]
    b.expect(["list-settings", "--fields=unit"], 2, "",
             'Invalid key in output format: "unit" (valid keys: name, value, default, limits, meaning)\n')
    b.expect(["list-settings", "voters"], 2, "", None)
    b.fake.on("GET", "/settings", stale=False, status=503, message="no leader: x")
    b.expect(["list-settings", "--no-legend", "--fields=value"], 0, "0\n5\n", ["WARNING: no leader: x"])


def test_set(b: Bench) -> None:
    b.expect(["set", "voters=3", "failure_limit_burst=2"], 0, "failure_limit_burst=2\nvoters=3\n", "")
    b.expect(["set", "voters="], 0, "voters=5\n", "")
    bodies = [entry[3] for entry in b.fake.requests("PATCH", "/settings")]
    assert bodies == [{"settings": {"voters": "3", "failure_limit_burst": "2"}}, {"settings": {"voters": None}}], bodies
    # A value may have a "=" of its own.
    b.expect(["set", "voters=a=b"], 0, "voters=a=b\n", "")


def test_set_keeps_a_changed_setting_with_new(b: Bench) -> None:
    b.expect(["set", "--new", "voters=3"], 0, "voters=3\n", "")
    b.expect(["set", "--new", "voters=7"], 0, "voters=3 is kept\n", "")
    b.expect(["set", "--new", "voters=7", "failure_limit_burst=2"], 0, "voters=3 is kept\nfailure_limit_burst=2\n", "")
    assert [entry[3]["settings"] for entry in b.fake.requests("PATCH", "/settings")] == [
        {"voters": "3"}, {"failure_limit_burst": "2"}]


def test_a_public_service_network_gets_a_warning(b: Bench) -> None:
    b.fake.settings.append({"name": "service_network", "value": "", "default": "", "limits": "", "meaning": ""})
    for network in ("10.96.0.0/16", "172.31.0.0/16", "100.64.0.0/10", "fd00:96::/112", ""):
        b.expect(["set", f"service_network={network}"], 0, f"service_network={network}\n", "")
    for network in ("172.32.0.0/16", "10.0.0.0/7", "2001:db8::/112"):
        b.expect(["set", f"service_network={network}"], 0, f"service_network={network}\n", [f"{network} is not a private network"])


def test_set_that_is_refused(b: Bench) -> None:
    for args, err in ((["set"], "No settings given"), (["set", "voters"], '"voters" is not NAME=VALUE\n'),
                      (["set", "voters=3", "=3"], '"=3" is not NAME=VALUE\n'), (["set", ""], '"" is not NAME=VALUE\n'),
                      (["set", "voters=3", "voters="], "voters is given twice\n")):
        b.expect(args, 2, "", [err])
    b.expect(["set", b"voters=\xff"], 2, "", "A setting is not valid UTF-8\n")
    assert not b.fake.log
    b.expect(["set", "votes=3"], 1, "", 'Error changing the cluster\'s settings: there is no setting "votes"\n')
    b.fake.on("PATCH", "/settings", status=503, message="no leader: x", times=1)
    b.expect(["set", "voters=3"], 1, "", "Error changing the cluster's settings: no leader: x\n")


def test_settings_of_an_old_cluster(b: Bench) -> None:
    b.fake.on("PATCH", "/settings", status=404, message="")
    b.fake.on("GET", "/settings", status=404, message="")
    said = "the leader's fleetd is too old for cluster settings; upgrade it\n"
    b.expect(["set", "voters=3"], 1, "", "Error changing the cluster's settings: " + said)
    b.expect(["list-settings"], 1, "", "Error retrieving the cluster's settings: " + said)


# --- errors at the edge ---

def test_nobody_there(b: Bench) -> None:
    b.expect(["--endpoint", "unix:///nonexistent/sock", "cat", "a"], 1, "",
             "Error retrieving Unit a.service: cannot reach fleetd at /nonexistent/sock: No such file or directory. "
             "Is fleetd running? (systemctl status fleetd)\n")
    dead = os.path.join(b.folder, "dead")
    with socket.socket(socket.AF_UNIX) as s:
        s.bind(dead)
    b.expect(["--endpoint", "unix://" + dead, "cat", "a"], 1, "", ["Connection refused. Is fleetd running?"])
    b.expect(["--endpoint", "http://127.0.0.1:1", "cat", "a"], 1, "", ["Connection refused", "api_listen"])


def test_errors_of_the_server(b: Bench) -> None:
    answers: list[tuple[Json, str]] = [
        (dict(status=400, message="bad\nthing\x1b[1m"), "bad thing [1m\n"),
        (dict(status=500, message=""), "responded to GET /fleet/v1/units/a.service with status 500\n"),
        (dict(status=500, raw=b"<html>no"), "with status 500\n"),
        (dict(status=200, raw=b"{\"name\": "), "is not a JSON object\n"),
        (dict(status=200, raw=b"[1]"), "is not a JSON object\n"),
        (dict(status=200, raw=b"\xff\xfe"), "is not a JSON object\n"),
        (dict(status=200), "sent an empty response to GET /fleet/v1/units/a.service\n"),
        (dict(status=301), "with status 301\n"),
        (dict(close=True), "was lost before a response arrived"),
        (dict(close=True, raw=b"garbage\r\n\r\n"), "does not speak HTTP"),
        (dict(close=True, raw=b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n{"), "was lost before")]
    for what, text in answers:
        b.fake.rules = []
        b.fake.on("GET", "/units/a.service", **what)
        _, _, err = b.expect(["cat", "a"], 1, "", ["Error retrieving Unit a.service: ", text])
        assert err.count("\n") == 1, err


def test_odd_answers_are_survived(b: Bench) -> None:
    for obj in ({"units": [1, None, {}, {"name": 5, "options": {"a": 1}}, {"name": "x", "options": [None, {"name": 1}]}]},
                {"units": None}, {"units": "x"}, {}):
        b.fake.rules = []
        b.fake.on("GET", "/units", json=obj)
        for args in (["list-unit-files"], ["list-unit-files", "-o", "json"], ["stop", "*"]):
            code, _, err = b.run(*args)
            assert code in (0, 1, 4), (obj, args, code, err)
    b.fake.rules = []
    b.file("a.service", SERVICE)
    b.fake.on("POST", "/units", json={"units": [{"name": "a.service", "generation": "7"}, 3]})
    b.fake.on("POST", "/wait", json={"units": [3, {"name": "b"}, {"name": "a.service", "settled": True, "state": 1}]})
    b.expect(["start", "a"], 1, "", None)


def test_slow_server(b: Bench) -> None:
    b.fake.on("GET", "/units/a.service", sleep=20, status=500)
    begin = time.monotonic()
    b.expect(["--request-timeout=0.5", "cat", "a"], 1, "", ["no response from fleetd at", "within 0.5 s"])
    assert time.monotonic() - begin < STUCK_S
    b.file("n.service", SERVICE)
    b.fake.on("POST", "/units", sleep=20, status=500)
    b.expect(["--request-timeout=0.5", "submit", "n"], 1, "",
             ["within 0.5 s; the outcome is unknown\n"])


def test_usage(b: Bench) -> None:
    for args in (["stop"], ["cat"], ["nonsense"], ["list-"], ["--bogus"], ["cat", "-x", "a"],
                 ["list-units", "--replace"], ["help", "nonsense"], ["submit", "--no-block", "a"]):
        _, _, err = b.expect(args, 2, "", None)
        assert err.count("\n") == 1, err
    b.expect(["start"], 2, "", ["No units given"])
    b.expect(["version"], 0, ["fleetctl version "], "")
    for line in ("", "help", "-h", "help start", "start --help"):
        b.expect(line.split(), 0, ["NAME:\n\tfleetctl", "OPTIONS:\n"], "")
    assert b.fake.log == []


def test_stdout_that_cannot_be_written(b: Bench) -> None:
    with open("/dev/full", "w") as full:
        code, _, err = b.run("list-machines", stdout=full)
    assert code == 1 and err == "cannot write to stdout: No space left on device\n", (code, err)
    p = subprocess.run(["sh", "-c", 'exec "$0" list-machines >&-', b.program], capture_output=True, text=True,
                       env=dict(os.environ, FLEETCTL_ENDPOINT="unix://" + b.socket, LC_ALL="C"), timeout=60)
    assert p.returncode == 1 and p.stderr == "cannot write to stdout: Bad file descriptor\n", p


def main() -> int:
    # A shell's background commands ignore it, and so would the fleetctl that a test interrupts.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    os.umask(0o022)  # Files that others cannot read get a warning.
    bench = Bench(sys.argv[1])
    passed, failed = 0, 0
    modules = (test_application_status,
               test_access, test_addon_scripts, test_addons, test_issuer, test_applications, test_apply_json, test_as,
               test_completions, test_directories, test_events, test_habits, test_hostile, test_labels, test_lists,
               test_membership, test_rebalance, test_remote, test_retry, test_rollouts, test_rules, test_run, test_runs, test_top,
               test_branches, test_builds, test_progress, test_compose_env_files,
               test_convert, test_credentials, test_dashboard, test_homes, test_plan, test_problems, test_quadlets, test_reboots,
               test_convert_routes, test_mirrors, test_against, test_proxy, test_slips, test_unit_files, test_alert_decisions,
               test_compose_apply, test_compose_edits, test_compose_messages, test_convert_running, test_laptop, test_restore_plan,
               test_compose_forms, test_compose_reach, test_logs, test_releases, test_restore_points, test_update_decisions,
               test_urls, test_bundles, test_uploads)
    tests = {**globals(), **{name: value for module in modules for name, value in vars(module).items()}}
    for name, test in sorted(tests.items()):
        if not name.startswith("test_") or not callable(test) or (sys.argv[2:] and not any(part in name for part in sys.argv[2:])):
            continue
        try:
            test(bench)
            passed += 1
        except Skip as reason:
            print(f"skipped {name}: {reason}")
        except Exception:
            failed += 1
            print(f"FAILED {name}\n{traceback.format_exc()}")
        bench.clean()
    bench.fake.stop()
    shutil.rmtree(bench.folder)
    print(f"{passed} passed, {failed} failed")
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    sys.exit(main())
