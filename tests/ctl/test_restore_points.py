# SPDX-License-Identifier: Apache-2.0
"""What fleetctl says and does with RollbackWithState=. Run by test_ctl.py."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import time
from pathlib import Path
from typing import Any

import test_application_status
import test_applications
import test_compose_apply
from bench import Bench
from fake_fleetd import MACHINES, Json
from test_addon_scripts import FLEETCTL, TOP, defaults, pretend, sticky, wait_for
from test_releases import DB, WEB, changes, first, has_shop, release
from test_rollouts import SERVICE, has_journal, rollout

OLD = "shop-old.service"
CRASH: Json = {"reason": f"{WEB}: it has crashed", "failedUnit": WEB, "failedRevision": 8}
SINCE = "2027-01-15 08:00:00 UTC"
STOPPED = "Stopped shop/, and made a restore point on node2 and node3\n"
NO_LOSS = "Rolled back shop/ with its data; no write is lost\n"


def point(phase: str, outcome: str = "", **more: Any) -> Json:
    web: Json = {"name": WEB, "change": "changed", "revision": 8, "previousRevision": 7}
    if outcome in ("returned", "undone"):
        web["returnRevision"] = 9
    return {"id": 5, "application": "1234abcd", "applicationName": "shop", "release": 7, "phase": phase, "outcome": outcome,
            "open": phase not in ("kept", "ended"), "opened": outcome in ("done", "failed"), "doing": phase, "reason": "",
            "remark": "", "leak": "", "created": 1, "stopped": 1800000000000,
            "units": [web, {"name": DB, "change": "unchanged"}, {"name": OLD, "change": "removed"}],
            "parts": [{"hostname": host, "units": [unit], "directories": names}
                      for host, unit, names in (("node3", WEB, ["web"]), ("node2", DB, ["volume:db", "log"]))], **more}


def goes(b: Bench, *states: Json | int) -> None:
    """The responses for the point, of which the last one stays. A number is a status."""
    for state in states:
        times = None if state is states[-1] else 1
        if isinstance(state, int):
            b.fake.on("GET", "/restore-points", times=times, status=state)
        else:
            b.fake.on("GET", "/restore-points", times=times, json={"restorePoints": [state], "version": state["phase"]})


def updates(b: Bench, *states: Json | int, now: Json | None = None) -> None:
    """'now' is the unit's newest rollout."""
    b.clean()
    b.file(WEB, SERVICE + "[X-Fleet]\nRollbackWithState=yes\n")
    has_journal(b, WEB, "no such column")
    b.fake.on("GET", "/level", json={"level": 15, "newest": 15})
    b.fake.on("POST", "/units", json={"version": 9, "units": [
        {"name": WEB, "action": "changed", "desiredState": "launched", "revision": 8, "generation": 1,
         "restorePoint": {"id": 5, "applicationName": "shop"}}, {"name": OLD, "destroyed": True}]})
    b.fake.on("GET", f"/rollouts/{WEB}", json=now or rollout(WEB, 9, "done"))
    goes(b, *states)


def awaited(b: Bench) -> set[str]:
    return {unit for request in b.fake.requests("POST", "/wait") for unit in request[3]["units"]}


def test_apply_reports_each_outcome_of_an_update_in_one_stop(b: Bench) -> None:
    good, bad = rollout(WEB, 8, "done"), rollout(WEB, 9, "paused", reason="it has crashed again")
    failed = CRASH | {"leak": "it has a port"}
    for end, now, status, result, has, lacks in (
            (point("kept", "done"), good, 0, "ok", [STOPPED, "is rolled out (revision 8)"], ["Rolled back"]),
            (point("ended", "returned", **CRASH), None, 1, "rolled-back",
             [STOPPED, f"Unit {WEB}: revision 8 failed before any visitor reached it: it has crashed\n", "no such column",
              NO_LOSS, "kept on node2 and node3, with any write of a client without Needs=",
              "to delete it: fleetctl clean --what=failed shop/"], ["rolled out"]),
            (point("ended", "returned", **CRASH), bad, 1, "rolled-back", ["crashed again", "but is not healthy"], ["no write"]),
            (point("ended", "returned", doubt="it has connected", **CRASH), None, 1, "rolled-back",
             [f"with its data, as of {SINCE}", "it has connected during the update", "--what=failed"], ["no write", "visitor"]),
            (point("kept", "done", leak="it is connected", leakOnHost=True), good, 0, "ok",
             ["would not have returned by itself, because it is connected"], ["Rolled back"]),
            (point("kept", "done", leak="it has a port"), good, 0, "ok", [STOPPED], ["it has a port"]),
            (point("ended", "undone", **failed), None, 1, "rolled-back",
             [f"with its data, as of {SINCE}"], ["no write", "visitor"]),
            (point("kept", "failed", **failed), None, 1, "failed",
             ["revision 8 failed: it has crashed", "because it may have acknowledged writes: it has a port",
              f"since {SINCE}: fleetctl rollback --with-state shop/\n"], ["Rolled back", "visitor"]),
            (point("ended", "failed", remark="its home was removed", **CRASH), None, 1, "failed",
             ["has ended: its home was removed", "fleetctl restore shop/"], ["--with-state"]),
            (point("ended", "aborted", reason="no space"), None, 1, "failed", ["shop/ was not updated", "no space"], ["Stopped"]),
            (point("ended", "unprotected", reason="no space"), good, 0, "ok",
             ["without a restore point (--force), so its data cannot return after a failure: no space"], ["Stopped"])):
        updates(b, point("copying"), end, now=now)
        code, out, err = b.run("apply", "-o", "json", WEB)
        assert code == status and all(err.count(text) == 1 for text in has) and not any(text in err for text in lacks), (end, err)
        assert json.loads(out)["units"][0]["result"] == result, out
        assert (OLD in awaited(b)) == (status == 0), end


def test_an_update_in_one_stop_is_followed_across_a_change_of_leader(b: Bench) -> None:
    updates(b, point("trying"), 204, 503, point("kept", "done", awaitsMirror=True), point("kept", "done", awaitsRoutes=True),
            point("kept", "done"), now=rollout(WEB, 8, "done"))
    b.expect(["apply", WEB], 0, [STOPPED], "")
    assert [request[2].get("after", "") for request in b.fake.requests("GET", "/restore-points")] == [
        "", "trying", "trying", "trying", "kept", "kept"]


def test_an_update_in_one_stop_goes_on_without_its_command(b: Bench) -> None:
    goes_on = "The update of shop/ in one stop goes on"
    updates(b, point("copying"))
    b.expect(["apply", "--no-block", WEB], 0, [goes_on], "")
    assert not b.fake.requests("GET", "/restore-points")
    b.expect(["apply", "--deadline=1", WEB], 1, "", ["Timed out", goes_on])
    updates(b)
    b.fake.on("GET", "/restore-points", times=1, json={"restorePoints": [point("copying")]})
    b.fake.on("GET", "/restore-points", sleep=10, close=True)
    process = b.start("apply", WEB)
    wait_for(lambda: len(b.fake.requests("GET", "/restore-points")) > 1)
    process.send_signal(signal.SIGINT)
    assert goes_on in process.communicate(timeout=60)[1] and process.returncode == 130 and not awaited(b)


def test_start_with_replace_follows_the_restore_point(b: Bench) -> None:
    updates(b, point("ended", "returned", **CRASH))
    b.expect(["start", "--replace", WEB], 1, [STOPPED, NO_LOSS], ["revision 8 failed"])
    updates(b, point("kept", "done"))
    b.expect(["start", "--replace", WEB], 0, [STOPPED], "")
    assert WEB in awaited(b)


def test_a_dry_run_says_that_the_application_would_stop(b: Bench) -> None:
    updates(b)
    first(b, "POST", "/units", json={"version": 9, "units": [{"name": WEB, "action": "changed", "stopsApplication": "shop"}]})
    b.expect(["apply", "--dry-run", WEB], 0, ["All of shop/ would be stopped for a restore point"], "")


# ---- rollback ----

def returns(b: Bench, end: Json, **plan: Any) -> None:
    b.clean()
    has_shop(b)
    first(b, "GET", f"/rollouts/{WEB}", json=rollout(WEB, 9, "done"))
    first(b, "POST", "/rollbacks", json={
        "result": "rolled-back", "newest": 7, "undoes": 7, "returnsTo": 6, "left": [], "warnings": [],
        "units": [{"name": WEB, "fromRevision": 8, "toRevision": 7}], "restorePoint": point("kept", "done"), **plan})
    goes(b, point("return-preparing", "done"), end)


def with_person(b: Bench, answer: bytes, *args: str) -> int:
    ours, theirs = os.openpty()
    try:
        os.write(ours, answer)
        process = b.start(*args, stdin=theirs, stdout=theirs)
        process.communicate(timeout=60)
    finally:
        os.close(ours)
        os.close(theirs)
    return process.returncode


def test_rollback_with_state_says_what_it_discards(b: Bench) -> None:
    plan = [f"  {WEB} goes back from revision 8 to 7\n", "  /var/lib/web on node3 goes back\n",
            "  volume:db, /var/lib/log on node2 go back\n", f"all writes since {SINCE}"]
    returns(b, point("ended", "undone"), discardsSince=1800000000000)
    b.expect(["rollback", "--with-state", "--dry-run", "shop/"], 0, ["shop/: would undo release 7", *plan], "")
    assert not changes(b)
    b.expect(["rollback", "--with-state", "shop/"], 0, [*plan, f"Rolled back shop/ with its data, as of {SINCE}\n"],
             ["later writes is kept on node2 and node3", "and all other old copies: fleetctl clean --what=moved shop/"])
    assert [(body["withState"], body["restorePoint"], body["ifNewest"]) for _, body in changes(b)] == [(True, 5, 7)]

    returns(b, point("kept", "done", remark="node2 does not respond"), discardsSince=1800000000000)
    b.expect(["rollback", "--with-state", "shop/"], 1, None, ["shop/ was not rolled back", "node2 does not respond"])
    returns(b, point("ended", "aborted"), aborts=True)
    b.expect(["rollback", "shop/"], 0, ["shop/: aborting release 7", "Aborted the update of shop/"], None)
    assert "withState" not in changes(b)[0][1]


def test_rollback_with_state_discards_only_what_a_person_has_seen(b: Bench) -> None:
    for discards, answer, status, sent in ((True, b"n\n", 1, []), (True, b"y\n", 0, [True]), (False, b"", 0, [None])):
        plan: Json = {"discardsSince": 1} if discards else {}
        returns(b, point("ended", "undone"), **plan)
        assert with_person(b, answer, "rollback", "--with-state", "shop/") == status, (plan, answer)
        assert [body.get("withState") for _, body in changes(b)] == sent, (plan, answer)


def test_rollback_with_state_takes_only_applications(b: Bench) -> None:
    has_shop(b)
    first(b, "GET", "/applications", json={"applications": [{"name": "shop", "id": "1234abcd", "units": [WEB]}]}, times=1)
    b.expect(["rollback", "--with-state", "shop-web"], 2, "", ["use: fleetctl rollback --with-state shop/\n"])
    b.expect(["rollback", "--with-state", "--to=3", "shop/"], 2, "", ["--to"])
    first(b, "GET", "/level", json={"level": 14})
    b.expect(["rollback", "--with-state", "shop/"], 1, "", ["requires fleet 3.3.0"])
    assert not changes(b)


# ---- lists ----

def test_status_and_list_releases_show_the_restore_point(b: Bench) -> None:
    now = int(time.time() * 1000)
    kept = {"stopped": now - 7_230_000, "expires": now + 176_500_000}
    for state, line, cell in (
            (point("copying", doing="copying on node2"),
             "Update: updating to release 7 in one stop: copying on node2", "in one stop"),
            (point("exchanging", "undone"), "Update: returning to before release 7", "data returning"),
            (point("kept", "done", **kept),
             "from before release 7, on node2 and node3; 2h 0min old, expires in 2", "restore point"),
            (point("kept", "failed", leak="it has a port", **kept),
             "not by itself, because it may have acknowledged writes: it has a port fleetctl rollback --with-state shop/",
             "restore point"),
            (point("ended", "aborted"), None, "aborted")):
        if line is not None:
            test_application_status.has_shop(b, {"restorePoint": state})
            out = b.expect(["status", "shop/"], 0, None, "")[1]
            assert line in " ".join(out.split()), out
        b.clean()
        has_shop(b)
        first(b, "GET", "/releases", json={"releases": [release(7, restorePoint=state), release(6)]})
        b.expect(["list-releases", "--no-legend", "--fields=change"], 0, f"apply; {cell}\napply\n", "")
    assert [item["restorePoint"] for item in json.loads(b.run("list-releases", "-o", "json")[1])] == [state, None]


def test_clean_deletes_the_restore_point_of_an_application(b: Bench) -> None:
    has_shop(b)
    part = {"from": MACHINES[0]["id"], "phase": "done", "kind": "restore-point", "restoreID": 1800000000000}
    moves = [part | {"id": 1, "unit": WEB, "directories": ["web"]}, part | {"id": 2, "unit": DB, "directories": ["db"]}]
    b.fake.on("GET", "/moves", json={"moves": moves})
    b.fake.on("POST", "/clean-moved", json={})
    out = b.expect(["clean", "--what=moved", "--dry-run", "shop/"], 0, None, "")[1]
    assert out.count("its application's restore point\n") == out.count("\n") == 2, out
    b.expect(["clean", "--what=moved", "shop/"], 0, ["deleted the restore point of /var/lib/db\n"], "")
    b.expect(["clean", "--what=moved", "blog/"], 0, ["blog/ has no restore point"], "")


def has_copies(b: Bench) -> None:
    """A restore point, the data of two failed releases, and discarded writes."""
    copy = {"from": MACHINES[0]["id"], "phase": "done", "kind": "restore", "unit": WEB, "directories": ["web"]}
    failed = copy | {"ofFailedRelease": True}
    moves = [copy | {"id": 1, "kind": "restore-point"}, failed | {"id": 2}, failed | {"id": 3}, copy | {"id": 4}]
    first(b, "GET", "/moves", json={"moves": moves})
    first(b, "POST", "/clean-moved", json={})


def cleaned(b: Bench) -> list[int]:
    """0 is the search for copies without a record."""
    return [request[3].get("id", 0) for request in b.fake.requests("POST", "/clean-moved")]


def test_clean_frees_the_failed_data_and_keeps_the_way_back(b: Bench) -> None:
    for what, argument, ids in (("failed", "shop/", [2, 3]), ("failed", WEB, [2, 3]), ("failed", "blog/", []),
                                ("moved", "shop/", [1, 2, 3, 4, 0])):
        b.clean()
        has_shop(b)
        has_copies(b)
        b.expect(["clean", f"--what={what}", argument], 0, None if ids else "No failed release has left data of blog/\n",
                 ["That was"] if ids else "")
        assert cleaned(b) == ids, (what, argument)


def test_destroy_names_the_copies_that_stay(b: Bench) -> None:
    test_applications.staging(b)
    copy = {"from": "two", "phase": "done", "unit": "db.service", "directories": ["db"]}
    first(b, "GET", "/moves", json={"moves": [copy | {"kind": "restore-point"}, copy | {"kind": "restore"},
                                              copy | {"phase": "failed"}, copy | {"unit": "shop.service"}]})
    said = b.expect(["destroy", "staging/"], 0, None, "")[1]
    assert [line for line in said.splitlines() if "--what=moved" in line] == [
        f"Kept the {what} of /var/lib/db on two; to delete it: fleetctl clean --what=moved db.service"
        for what in ("restore point", "old copy")], said


def test_clean_finds_a_destroyed_application(b: Bench) -> None:
    here, found = os.path.realpath(f"{b.folder}/gone"), [2, 3]
    for directories, argument, said, ids in ((["/a/gone"], "gone/", "", found), (["/a/gone"], "./gone/", "not found", []),
                                             (["/a/gone"], "one/", "not found", []),
                                             (["/a/gone", "/b/gone"], "gone/", "/a/gone/, /b/gone/", []),
                                             (["/a/gone", "/b/gone"], "/a/gone/", "", found),
                                             ([here, "/b/gone"], "gone/", "", found), (["/a/gone", here], "gone/", "", [])):
        b.clean()
        b.file("gone/README", "")
        has_copies(b)
        b.fake.on("GET", "/applications", json={"applications": []})
        b.fake.on("GET", "/data", json={"data": [{"name": "other.service"}, *(
            {"name": unit, "applicationDirectory": directory} for unit, directory in zip((WEB, DB), directories))]})
        code, _, err = b.run("clean", "--what=failed", argument)
        assert (code != 0) == bool(said) and said in err and cleaned(b) == ids, (directories, argument, err)


# ---- Compose ----

WIKI = """name: wiki
services:
  web:
    image: wiki:3
    volumes: [media:/media, named:/named, ./uploads:/uploads, /srv/thumbs:/thumbs]
    x-fleet: {RollbackWithState: "yes", %s}
  cache: {image: redis, volumes: [/data]}
volumes: {media: , named: {name: films}}
"""


def test_compose_translates_what_a_restore_point_excludes(b: Bench) -> None:
    words = "volume:media volume:named volume:films ./uploads cache /srv/thumbs"
    for command, name, films in (("diff", "wiki", "films"), ("diff --as=qa", "qa-wiki", "qa-films")):
        text = WIKI % f"RollbackExclude: '{words}'"
        text = text.replace(", /srv/thumbs:/thumbs", "") if name != "wiki" else text  # A copy may share no path.
        _, out, err = test_compose_apply.run(b, command, text, {})
        assert [line for line in out.splitlines() if line.startswith("RollbackExclude")] == [
            f"RollbackExclude={word}" for word in (f"volume:systemd-{name}-media", f"volume:{films}",
                                                   f"volume:systemd-{name}-uploads", f"{name}-cache", "/srv/thumbs")], (out, err)
    for keys, said in (("RollbackExclude: volume:medai", "names volume:medai"), ("RollbackExclude: db", "names db"),
                       ("UpdateOrder: start-first, SharedState: 'yes'", "UpdateOrder: start-first")):
        code, _, err = test_compose_apply.run(b, "verify", WIKI % keys, {})
        assert code == 1 and said in err and "RollbackWithState=" not in err, err


# ---- the backup ----

def test_a_backup_saves_no_half_of_an_update(b: Bench) -> None:
    """An update is in progress at first, and another one begins during the first copy."""
    data = sticky("db.service", "m1", "db")
    env = pretend(b, fleetctl=f'[[ $1 != --endpoint=* ]] || shift{FLEETCTL}', curl="""echo '{"clusterID": "ab"}'""",
                  sleep='cd "$STATE"; [ ! -e idle ] || mv idle list-data',
                  restic="""[ "$1" = backup ] || exec echo []
                            cat "$STATE/copied" >>"$STATE/saved"; echo '{"snapshot_id": "1"}'""",
                  **{"fleet-data": """cd "$STATE"; echo whole >copied
                                      ! grep -q updating list-data || echo half >copied
                                      [ ! -e next ] || { mv next list-data; echo half >copied; }
                                      while [ "$1" != -- ]; do shift; done; exec "${@:2}" """})
    b.file("list-data", json.dumps([data | {"updating": True}]))
    b.file("idle", json.dumps([data | {"updateMark": "a"}]))
    b.file("next", json.dumps([data | {"updateMark": "b"}]))
    said = subprocess.run([TOP / "addons/backup/bin/save"], env=env | defaults("backup"), text=True, capture_output=True,
                          timeout=60)
    assert said.returncode == 0 and Path(b.folder, "saved").read_text() == "whole\n", said
    assert not Path(b.folder, "idle").exists() and not Path(b.folder, "next").exists()
