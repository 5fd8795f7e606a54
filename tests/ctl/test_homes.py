# SPDX-License-Identifier: Apache-2.0
"""fleetctl move and clean. Run by test_ctl.py."""

from __future__ import annotations

from bench import Bench
from fake_fleetd import MACHINES
from terminal import Terminal

ONE = MACHINES[0]["id"]


def test_move_needs_to_know_what_the_unit_finds(b: Bench) -> None:
    b.expect(["move", "db", "node1", "--cancel"], 2, "", ["--cancel takes only a unit"])
    b.expect(["move", "db", "node1", "--empty", "--copied"], 2, "", ["use either --copied"])
    b.expect(["move", "db", "--copied"], 2, "", ["--copied needs the machine"])
    b.expect(["move", "shop/"], 2, "", ["shop/ is an application"])
    b.expect(["clean", "--what=state", "db", "shop/"], 2, "", ["shop/ is an application", "fleetctl list-data --all"])
    b.expect(["clean", "db"], 2, "", ["clean needs --what=state"])
    b.expect(["clean", "db", "--what=cache"], 2, "", ["clean needs --what=state"])
    assert not b.fake.requests("POST", "/homes") and not b.fake.requests("POST", "/clean")


def test_move_names_the_new_home_and_stranded_units(b: Bench) -> None:
    b.fake.on("POST", "/homes", json={"machineID": ONE, "desiredState": "inactive", "stranded": ["log.service"]})
    b.expect(["move", "db", "node1", "--copied"], 0, ["Unit db.service has its home on"], ["log.service needs it (MachineOf=)"])


def test_move_warns_of_outdated_copies(b: Bench) -> None:
    for desired, flag, warns in (("launched", "--copied", True), ("loaded", "--copied", False), ("launched", "--empty", False)):
        b.fake.on("POST", "/homes", times=1, json={"machineID": ONE, "desiredState": desired})
        said = b.expect(["move", "--no-block", "db", "node1", flag], 0, None, ["old state of db.service stays on the machine"])[2]
        assert ("WARNING: db.service was not stopped before the move" in said) == warns, said
    b.fake.on("POST", "/homes", json={"machineID": ONE, "desiredState": "launched", "oldHomeIsGone": True})
    said = b.expect(["move", "--no-block", "db", "node1", "--copied"], 0, None, ["without the later changes on its old home"])[2]
    assert "stop" not in said, said


def test_clean_says_what_it_has_deleted(b: Bench) -> None:
    b.fake.on("POST", "/clean", times=1, status=409, json={"error": {"code": 409, "message": "web.service is started"}})
    b.fake.on("POST", "/clean", json={"machineID": ONE, "directories": ["db", "db-log"],
                                      "displaced": 2, "displacedOn": ["a", "b"]})
    b.expect(["clean", "--what=state", "web", "db"], 1,
             [": deleted /var/lib/db, /var/lib/db-log", "cleaned on a, b: deleted 2 earlier"], ["web.service is started"])


RESTORE = {"id": 7, "kind": "restore", "restoreID": 1800000000001, "phase": "done", "from": ONE, "to": ONE, "directories": ["db"]}


def displaced(*ids: int) -> dict[str, object]:
    copies = [{"machineID": ONE, "path": f"/var/lib/{id}", "restoreID": id} for id in ids]
    return {"displaced": len(ids), "displacedCopies": copies}


def deletions(b: Bench) -> list[dict[str, object]]:
    bodies = [request[3] for path in ("/clean", "/clean-moved") for request in b.fake.requests("POST", path)]
    return [body for body in bodies if not body.get("dryRun")]


def test_a_dry_run_of_clean_lists_each_copy_once(b: Bench) -> None:
    b.fake.on("GET", "/level", times=1, json={"level": 14})
    b.expect(["clean", "--what=state", "--dry-run", "db"], 1, "", ["until all hosts run fleet 3.3.0"])
    b.fake.on("GET", "/level", json={"level": 15})
    b.fake.on("GET", "/moves", json={"moves": [RESTORE, RESTORE | {"id": 9, "kind": None, "restoreID": None}]})
    b.fake.on("POST", "/clean-moved", json=displaced(1800000000001))
    said = b.expect(["clean", "--what=moved", "--dry-run", "db"], 0,
                    ["Would delete .fleet-move-1800000000001-* on", "a restore has replaced", ".fleet-move-9-* on"], None)[1]
    assert len(said.splitlines()) == 2, said
    b.fake.on("POST", "/clean", json={"machineID": ONE, "directories": ["db"], "mirrors": [ONE]} | displaced(1800000000001))
    b.expect(["clean", "--what=state", "--dry-run", "db"], 0,
             ["Would delete /var/lib/db on", "the mirror's copy on", "Would delete /var/lib/1800000000001 on"], None)
    assert not deletions(b)


def test_clean_says_which_copy_it_has_deleted(b: Bench) -> None:
    b.fake.on("GET", "/moves", json={"moves": [RESTORE, RESTORE | {"id": 9, "kind": "failover", "restoreID": None}]})
    b.fake.on("POST", "/clean-moved", json={})
    said = b.expect(["clean", "--what=moved", "db"], 0, None, [
        ".fleet-move-1800000000001-*: the data that a restore has replaced\n",
        ".fleet-move-9-*: the data from before a failover\n"])
    assert said[1].count(": deleted the old copy of /var/lib/db\n") == 2, said


def test_a_person_deletes_data_without_a_record_only_by_force(b: Bench) -> None:
    def expect(arguments: list[str], *parts: str) -> None:
        with Terminal(b, "clean", "--what=moved", *arguments, columns=300) as terminal:
            screen = terminal.finish(0)
        assert all(part in screen for part in parts), screen

    b.fake.on("GET", "/level", times=1, json={"level": 14})
    b.fake.on("GET", "/moves", times=1, json={"moves": []})
    expect(["db"], "No move has left", "cannot list it", "--force deletes it")
    assert not b.fake.requests("POST", "/clean-moved")
    b.fake.on("GET", "/level", json={"level": 15})
    b.fake.on("GET", "/moves", times=2, json={"moves": [RESTORE]})
    b.fake.on("POST", "/clean-moved", json=displaced(1800000000000))
    expect(["--dry-run", "db"], "Would keep /var/lib/1800000000000 on", "only --force")
    expect(["db"], "deleted the old copy", "Kept /var/lib/1800000000000 on", "only --force")
    b.fake.on("GET", "/moves", json={"moves": []})
    expect(["db", "web"], "Kept /var/lib/1800000000000 on", "only --force")
    expect(["--force", "--dry-run", "db"], "Would delete /var/lib/1800000000000 on")
    assert [body.get("id") for body in deletions(b)] == [7]
    expect(["--force", "db"], "deleted 1 earlier copy")


def test_a_script_deletes_data_without_a_record_as_in_3_2(b: Bench) -> None:
    b.fake.on("GET", "/level", json={"level": 15})
    b.fake.on("GET", "/moves", json={"moves": []})
    b.fake.on("POST", "/clean-moved", json=displaced(1800000000000))
    b.expect(["clean", "--what=moved", "--dry-run", "db"], 0, ["Would delete /var/lib/1800000000000 on"], None)
    assert not deletions(b)
    b.fake.on("GET", "/level", json={"level": 14})
    b.expect(["clean", "--what=moved", "db"], 0, ["deleted 1 earlier copy"], None)
    assert deletions(b) == [{"unit": "db.service", "displaced": True}]
