# SPDX-License-Identifier: Apache-2.0
"""What fleetctl prints about mirrors. Run by test_ctl.py."""

from __future__ import annotations

import json
import os
from typing import Any

import test_plan
from bench import Bench
from fake_fleetd import MACHINES, Json

ONE, TWO = (machine["id"] for machine in MACHINES)
MIRRORED = "[Service]\nExecStart=/bin/true\nStateDirectory=db\n[X-Fleet]\nMirrorIntervalSec=30s\n"


def mirror(**members: Any) -> Json:
    return {"unit": "db.service", "home": "node1", "homeID": ONE, "mirror": "node2", "mirrorID": TWO, "state": "ready",
            "hasCopy": True, "ageSeconds": 12, "failover": "automatic", "lossSeconds": 25, "reason": "", "fault": "",
            "pauseMs": 40, "doneBytes": 0, "totalBytes": 0, **members}


def without_copy(state: str, **members: Any) -> Json:
    return mirror(state=state, hasCopy=False, ageSeconds=None, failover="none", lossSeconds=None, **members)


MANUAL = mirror(unit="wiki.service", failover="manual", lossSeconds=None, reason="it has no FailoverMaxLossSec=")
PLAIN = without_copy("none", unit="log.service", mirror="", mirrorID="")


def lists(b: Bench, *mirrors: Json, times: int | None = None) -> None:
    b.fake.on("GET", "/mirrors", times=times, json={"mirrors": mirrors})


def test_mirrors_are_listed(b: Bench) -> None:
    b.expect(["list-mirrors"], 1, "", ["too old for mirrors"])
    lists(b, mirror(), PLAIN, MANUAL)
    rows = [[cell for cell in line.split("\t") if cell] for line in b.expect(["list-mirrors"], 0, None, "")[1].splitlines()]
    assert rows == [["UNIT", "HOME", "MIRROR", "STATE", "AGE", "FAILOVER", "FAULT"],
                    ["db.service", "node1", "node2", "ready", "12s", "fails over, and loses at most 25s", "-"],
                    ["log.service", "node1", "-", "none", "-", "waits for its home", "-"],
                    ["wiki.service", "node1", "node2", "ready", "12s", "waits for a person", "-"]], rows
    assert json.loads(b.expect(["list-mirrors", "-o", "json", "db"], 0, None, "")[1]) == [mirror()]
    b.expect(["list-mirrors", "--no-legend", "--fields=pause", "db"], 0, "40ms\n", "")


def test_mirrors_in_the_status(b: Bench) -> None:
    b.fake.add("db.service", MIRRORED, "launched")
    machines = [{"machineID": ONE, "hostname": "node1", "unit": {"activeState": "active"}}]
    for item, text in ((mirror(),
                        "Data: mirror on node2, 12s old\n             without node1 it fails over, and loses at most 25s\n"),
                       (MANUAL, "it waits for a person: it has no FailoverMaxLossSec=\n"),
                       (without_copy("failing", fault="no rsync"), "Data: mirror on node2, no copy yet (no rsync)\n"),
                       (without_copy("copying", mirror=""), "Data: waiting for a new mirror\n"),
                       (PLAIN, "Data: no mirror\n             without node1 it waits for its home\n")):
        b.fake.on("GET", "/status/db.service", times=1, json={"name": "db.service", "machines": machines, "mirror": item})
        b.expect(["status", "db"], 0, [text], "")
    lists(b, mirror(), PLAIN, MANUAL)
    b.fake.on("GET", "/problems", json={"state": "running", "problems": []})
    b.fake.on("GET", "/members", json={"members": []})
    b.expect(["status"], 0, ["Data: 1 unit has no mirror", "it waits for a person: it has no FailoverMaxLossSec=\n",
                             "db.service: mirror on node2, 12s old; without node1 it fails over"], "")


def test_mirrors_start_and_apply_wait_for_the_first_copy(b: Bench) -> None:
    b.file("db.service", MIRRORED)
    b.fake.on("GET", "/level", json={"level": 13})
    b.expect(["start", "--no-block", "db.service"], 0, None, "")
    assert not b.fake.requests("GET", "/mirrors")
    for verb in ("start", "apply"):
        for item in (without_copy("copying", mirror=""), without_copy("failing", fault="node2 lacks rsync"),
                     mirror(mirror="node3")):
            lists(b, item, without_copy("failing", unit="other.service", fault="no space"), times=1)
        b.expect([verb, "db.service"], 0, ["Unit db.service has its mirror on node3\n"], "")
        for item in (mirror(state="failing"), without_copy("failing", copyUnknown=True)):
            lists(b, item | {"fault": "node2 does not respond"}, times=1)
            b.expect([verb, "db.service"], 0, None, ["WARNING: the mirror of db.service on node2 is behind: node2 does not"])
    for item, code, text in ((without_copy("failing", fault="no rsync"), 1, "db.service has no working mirror: no rsync"),
                             (mirror(state="unfit", fault="no user db"), 1, "db.service has no working mirror: no user db"),
                             (without_copy("copying", doneBytes=1 << 20, totalBytes=1 << 30), 0,
                              "to node2 is still in progress (1")):
        del b.fake.rules[1:]
        lists(b, item)
        for verb in ("start", "apply"):
            b.expect([verb, "--deadline=500ms", "db.service"], code, None, [text])


def test_mirrors_keep_a_person_from_an_empty_start(b: Bench) -> None:
    lists(b, mirror())
    b.fake.on("POST", "/homes", json={"machineID": TWO, "desiredState": "inactive"})
    for flags, code, text in (((), 1, "use --mirror instead of --empty"), (("--force",), 0, "WARNING")):
        ours, theirs = os.openpty()
        with open(ours), open(theirs):
            process = b.start("move", "db", "--empty", *flags, stdin=theirs, stdout=theirs)
            said = process.communicate(timeout=60)[1]
        assert process.returncode == code and text in said and len(b.fake.requests("POST", "/homes")) == 1 - code, said
    b.expect(["move", "db", "--empty"], 0, None, ["WARNING: db.service has a mirror on node2, 12s old;", "--mirror"])
    b.expect(["move", "db", "--force"], 2, "", ["--force is only for --empty"])


def test_mirrors_move_names_the_loss(b: Bench) -> None:
    loss = "the writes of at most 14s are lost"
    move = {"id": 7, "unit": "db.service", "units": {"db.service": "inactive"}, "directories": ["db"], "from": ONE, "to": TWO,
            "phase": "stopping", "kind": "failover", "loss": loss, "warnings": ["repeat any migration"]}
    b.fake.on("POST", "/moves", json=move)
    b.fake.on("GET", "/moves", times=1, json={"moves": [dict(move, phase="done", loss=loss.replace("14", "15"))]})
    b.fake.on("GET", "/moves", json={"moves": [dict(move, phase="failed", reason="the copy is gone")]})
    b.expect(["move", "db", "--mirror", "--empty"], 2, "", ["--mirror cannot be used with"])
    b.expect(["move", "db", "--mirror", "--dry-run"], 0, ["would fail over from", loss], ["WARNING: repeat any migration"])
    b.expect(["move", "db", "--mirror"], 0, ["is failing over", "at most 15s are lost", "clean --what=moved db.service"], None)
    assert b.fake.requests("POST", "/moves")[-1][3]["mirror"] is True
    b.expect(["move", "db", "--mirror"], 1, None, ["the copy is gone"])


def test_mirrors_in_a_plan(b: Bench) -> None:
    entry = dict(test_plan.entry("db.service", "the writes of at most 25s are lost", to=TWO), failover=True)
    test_plan.answers(b, lost=[ONE], moves=[entry])
    b.expect(["plan", "--lose=node1"], 0,
             ["db.service would fail over from node1 to node2: the writes of at most 25s are lost\n"], "")
    test_plan.answers(b, losses=[test_plan.loss("node1", moves=1, failovers=1, lossSeconds=25)])
    b.expect(["plan", "--lose-any"], 0, ["1 unit would fail over, and lose the writes of at most 25s"], "")


def test_mirrors_after_confirm_lost(b: Bench) -> None:
    b.fake.on("POST", "/confirm-lost", status=204)
    b.fake.on("GET", "/homes", json={"homes": [{"unit": "db.service", "hostname": "node1"}]})
    for item, text in ((mirror(), "db.service fails over to its mirror on node2"), (MANUAL, "fleetctl move db.service --mirror")):
        lists(b, item, times=1)
        assert "--empty" not in b.expect(["confirm-lost", "node1"], 0, None, [text])[2]


def test_mirrors_in_a_reboot(b: Bench) -> None:
    b.fake.on("POST", "/reboots", json={"machines": [ONE],
                                        "mirrorMoves": [{"unit": "db.service", "home": "node1", "mirror": "node2"}]})
    b.expect(["reboot", "--dry-run", "node1"], 0, None,
             ["db.service restarts on its mirror, node2, with all its data before node1"])
