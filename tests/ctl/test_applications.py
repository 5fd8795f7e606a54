# SPDX-License-Identifier: Apache-2.0
"""An argument that names an application, and is also a local directory. Run by test_ctl.py."""

from __future__ import annotations

import os
import subprocess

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
