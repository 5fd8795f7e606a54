# SPDX-License-Identifier: Apache-2.0
"""An argument that names an application, and is also a local directory. Run by test_ctl.py."""

from __future__ import annotations

import os
import subprocess
from typing import Any

from bench import Bench
from test_directories import SERVICE

STOPPING = ("stop", "unload", "kill", "restart", "try-restart", "rollback", "resume")
CHANGING = ("start", "load", "reload", "reset-failed", "pause")
READING = ("cat", "list-units", "is-active")


def outcome(b: Bench, verb: str, argument: str, local_file: str, applied_from: str = "/prod/site", person: bool = False) -> str:
    """The application has web.service. Returns "refused", "warned" or "silent"."""
    b.clean()
    b.file(f"site/{local_file}", SERVICE)
    b.fake.add("web.service", SERVICE, "launched")
    b.fake.on("GET", "/applications", json={"applications": [{"name": "site", "id": "1234abcd", "directory": applied_from}]})
    b.fake.on("GET", "/applications/1234abcd", json={"units": ["web.service"], "triggered": []})
    ours, theirs = os.openpty()
    try:
        terminal = theirs if person else subprocess.DEVNULL
        process = b.start(verb, argument, stdin=terminal, stdout=terminal)
        said = process.communicate(timeout=60)[1]
    finally:
        os.close(ours)
        os.close(theirs)
    if "was applied from /prod/site, not from" not in said:
        return "silent"
    assert "1234abcd/" in said, said
    if b.fake.log[-1][1] != "/applications/1234abcd":
        return "warned"
    assert process.returncode == 1, (verb, said)
    return "refused"


def test_another_directory_of_the_same_name_is_not_the_application(b: Bench) -> None:
    for verbs, in_script, for_person in ((("destroy", *STOPPING), "refused", "refused"), (CHANGING, "warned", "refused"),
                                         (READING, "warned", "warned")):
        for verb in verbs:
            assert outcome(b, verb, "./site/", "other.service") == in_script, verb
            assert outcome(b, verb, "site/", "web.service", person=True) == for_person, verb


def test_a_name_that_is_also_a_directory_keeps_working_in_scripts(b: Bench) -> None:
    for argument, local_file, wanted in (("site/", "web.service", "warned"), ("site/", "README", "silent"),
                                         ("site/", "other.service", "refused"), ("./site/", "web.service", "refused"),
                                         ("./site/", "README", "refused"), ("1234abcd/", "other.service", "silent")):
        assert outcome(b, "stop", argument, local_file) == wanted, (argument, local_file)
        assert (b.fake.units["web.service"]["desiredState"] == "launched") == (wanted == "refused"), (argument, local_file)
    assert outcome(b, "destroy", "site/", "README") == "refused"
    outcome(b, "stop", "./site/", "other.service", applied_from=os.path.realpath(f"{b.folder}/site"))
    assert b.fake.units["web.service"]["desiredState"] == "loaded"


def staging(b: Bench) -> None:
    """The application has one volume and one credential of its own, and shares one of each with shop.service."""
    b.clean()
    for unit in ("web.service", "db.service"):
        b.fake.add(unit, SERVICE)
    shared = {"usedBy": "shop.service"}
    b.fake.on("GET", "/applications", json={"applications": [{"name": "staging", "id": "1234abcd", "directory": "/staging"}]})
    b.fake.on("GET", "/applications/1234abcd", json={
        "units": ["web.service", "db.service"], "triggered": [], "credentials": [{"name": "own"}, {"name": "common", **shared}],
        "data": [{"name": "db", "unit": "db.service", "hostname": "one", "canClean": True},
                 {"name": "media", "unit": "web.service", "hostname": "one", "canClean": True, **shared}]})
    b.fake.on("GET", "/moves", json={"moves": [
        {"id": number, "unit": unit, "state": "done", "from": "two", "directories": [name]}
        for number, unit, name in ((7, "db.service", "db"), (8, "web.service", "media"), (9, "shop.service", "shop"))]})
    b.fake.on("POST", "/clean-moved", json={})
    b.fake.on("DELETE", "/credentials/own", json={})


def deletions(b: Bench) -> list[object]:
    return [entry[3] or entry[1] for entry in b.fake.log if entry[0] == "DELETE" or entry[1].startswith("/clean")]


def test_purge_of_a_preview_finds_the_credentials_of_pruned_services(b: Bench) -> None:
    staging(b)
    b.fake.on("GET", "/applications", json={"applications": [
        {"name": "staging", "id": "1234abcd", "directory": "/compose.yaml/shop/staging"}]})
    b.fake.on("GET", "/credentials", json={"credentials": [
        {"name": name, "state": "set", "unitCount": count} for name, count in (
            ("staging-shop-job.KEY", 0), ("staging-shop-admin-web.KEY", 1), ("shop-job.KEY", 0), ("staging-shop-key", 0))]})
    for _ in range(2):
        b.fake.rules.insert(0, b.fake.rules.pop())
    said = b.expect(["destroy", "--purge", "--dry-run", "staging/"], 0,
                    ["Would delete the credential staging-shop-job.KEY"], "")[1]
    assert said.count("Would delete the credential") == 2, said


def test_purge_deletes_only_what_no_other_application_uses(b: Bench) -> None:
    staging(b)
    b.expect(["destroy", "--purge", "web"], 2, "", ["--purge takes only applications"])
    b.expect(["destroy", "--purge", "--dry-run", "staging/"], 0,
             ["Would destroy web.service", "Would delete /var/lib/db on one", "Would delete the old copy of /var/lib/db",
              "Would delete the credential own", "Would keep /var/lib/media on one; shop.service uses it"], "")
    assert len(b.fake.units) == 2 and not deletions(b)
    b.fake.on("POST", "/clean", json={"machineID": "one", "directories": ["db"]})
    said = b.expect(["destroy", "--purge", "staging/"], 0, ["Kept /var/lib/media", "Kept the credential common"], "")[1]
    assert not b.fake.units and "Kept /var/lib/db" not in said, said
    assert deletions(b) == [{"unit": "db.service", "id": 7, "force": True}, {"unit": "db.service", "displaced": True},
                            "/credentials/own"]

    staging(b)
    b.fake.on("POST", "/clean", status=409, message="its home is lost")
    b.expect(["destroy", "--purge", "staging/"], 1, ["Kept /var/lib/db on one; to delete it: fleetctl clean"], ["home is lost"])


def test_no_command_deletes_what_another_application_has(b: Bench) -> None:
    """The command "clean" deletes all data of a unit."""
    for other, text in (("usedBy", "shop.service uses it, too"), ("leftBy", "the destroyed shop.service has left it, too")):
        for purge, code in ((list[str](), 0), (["--purge"], 1)):
            staging(b)
            home: dict[str, Any] = {"unit": "db.service", "hostname": "one", "canClean": True}
            application = next(rule["json"] for rule in b.fake.rules if rule["path"] == "/applications/1234abcd")
            application.update(credentials=[], data=[{"name": "own", **home}, {"name": "db", **home, other: "shop.service"}])
            said = b.expect(["destroy", *purge, "staging/"], code, [text, "rm -rf /var/lib/own"], "")[1]
            assert "--what=state" not in said and not deletions(b), said


def test_purge_names_the_data_of_a_destroyed_unit(b: Bench) -> None:
    staging(b)
    application = next(rule["json"] for rule in b.fake.rules if rule["path"] == "/applications/1234abcd")
    application.update(credentials=[], data=[dict(application["data"][0], unitDestroyed=True)])
    b.expect(["destroy", "--purge", "staging/"], 1, ["Kept /var/lib/db on one; to delete it: fleetctl clean"], "")
    assert not deletions(b)


def test_purge_deletes_data_of_several_units_once(b: Bench) -> None:
    for data, units in (([("a", "web"), ("a", "db")], ["web"]), ([("a", "web"), ("a", "db"), ("b", "db")], ["web", "db"])):
        staging(b)
        b.fake.on("GET", "/applications/1234abcd", json={
            "units": ["web.service", "db.service"], "triggered": [], "credentials": [],
            "data": [{"name": name, "unit": f"{unit}.service", "hostname": "one", "canClean": True} for name, unit in data]})
        b.fake.on("GET", "/moves", json={"moves": []})
        b.fake.on("POST", "/clean", json={"machineID": "one", "directories": ["a"]})
        b.fake.rules.reverse()  # The first rule that matches counts.
        assert "Kept" not in b.expect(["destroy", "--purge", "staging/"], 0, None, "")[1]
        assert deletions(b) == [{"unit": f"{unit}.service", "displaced": True} for unit in units]


def test_purge_deletes_data_that_has_passed_to_another_unit(b: Bench) -> None:
    staging(b)
    application = next(rule["json"] for rule in b.fake.rules if rule["path"] == "/applications/1234abcd")
    application.update(credentials=[], data=[
        {"name": name, "unit": f"{unit}.service", "hostname": "one", "canClean": is_present}
        for name, unit, is_present in (("a", "web", True), ("b", "web", False), ("b", "db", True))])
    b.fake.on("POST", "/clean", json={"machineID": "one", "directories": ["a", "b"]})
    b.expect(["destroy", "--purge", "staging/"], 0, None, "")
    assert deletions(b) == [{"unit": "web.service", "displaced": True, "directories": ["b"]}]


def test_purge_asks_a_person(b: Bench) -> None:
    for answer, agrees in ((b"\n", False), (b"yesterday\n", False), (b"y\n", True)):
        staging(b)
        b.fake.on("POST", "/clean", json={"machineID": "one", "directories": ["db"]})
        ours, theirs = os.openpty()
        try:
            os.write(ours, answer)
            process = b.start("destroy", "--purge", "staging/", stdin=theirs, stdout=theirs)
            assert "Continue? [y/N]" in process.communicate(timeout=60)[1]
        finally:
            os.close(ours)
            os.close(theirs)
        assert (process.returncode == 0, not b.fake.units, bool(deletions(b))) == (agrees,) * 3, answer
