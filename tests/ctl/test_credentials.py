# SPDX-License-Identifier: Apache-2.0
"""set-credential, list-credentials and remove-credential: what is sent, and what is never shown. Run by test_ctl.py."""

from __future__ import annotations

import base64
import json
import os
import pty
import signal
import subprocess
import termios

from bench import Bench

SET = "Credential db is set (version 1)\n"


def accept(b: Bench) -> None:
    b.fake.on("PUT", "/credentials/db", json={"name": "db", "version": 1, "valueChanged": True})


def sent(b: Bench) -> list[bytes]:
    return [base64.b64decode(entry[3]["value"]) for entry in b.fake.requests("PUT", "/credentials/db")]


def test_a_credential_keeps_its_bytes(b: Bench) -> None:
    binary = bytes(range(256)) * 1024
    accept(b)
    b.file("key", binary)
    b.expect(["set-credential", "db", "--file=key"], 0, SET, "")
    b.expect(["set-credential", "db"], 0, SET, "", stdin=" two\nlines \n")
    b.expect(["set-credential", "db", "--file=-"], 0, SET, ["ends in a newline"], stdin="word\n")
    b.expect(["set-credential", "db", "--force"], 0, SET, "")
    assert sent(b) == [binary, b" two\nlines \n", b"word\n", b""]


def test_a_bad_credential_is_not_sent(b: Bench) -> None:
    accept(b)
    b.file("large", b"x" * (256 * 1024 + 1))
    b.expect(["set-credential", "db"], 1, "", ["the value is empty"])
    b.expect(["set-credential", "db", "--file=large"], 1, "", ["larger than the limit of 256 KiB"])
    b.expect(["set-credential", "db", "--file=missing"], 1, "", ["cannot open missing"])
    b.expect(["set-credential", "db", "--only-on="], 2, "", ["--only-on needs machines"], stdin="x")
    for others in (["--readmit="], ["--readmit=a", "--only-on=a"], ["--readmit=a", "--file=large"]):
        b.expect(["set-credential", "db", *others], 2, "", ["--readmit needs machines"])
    for others in (["--no-restart"], ["--only-on=a", "--file=large"]):
        b.expect(["set-credential", "db*", *others], 2, "", ["is a prefix"], stdin="x")
    for words in (["db", "hunter2"], ["db=hunter2"]):
        assert "hunter2" not in b.expect(["set-credential", *words], 2, "", None)[2]
    assert sent(b) == []


def test_no_credential_goes_over_plain_http(b: Bench) -> None:
    for words in (["set-credential", "db"], ["backup", "--with-credentials", "file"]):
        b.expect(["--endpoint=http://127.0.0.1:1", *words], 1, "", ["refused over plain HTTP"], stdin="x")


def ask_on_terminal(b: Bench, terminal: int) -> subprocess.Popen[str]:
    running = b.start("set-credential", "db", stdin=terminal)
    prompt = "Value of credential db (not shown): "
    assert running.stderr and running.stderr.read(len(prompt)) == prompt
    assert not termios.tcgetattr(terminal)[3] & termios.ECHO
    return running


def test_a_terminal_does_not_show_a_credential(b: Bench) -> None:
    accept(b)
    master, terminal = pty.openpty()
    try:
        for typed, code in ((b"hunter2\n", 0), (b"first line\nsecond line", 1), (None, -signal.SIGINT)):
            running = ask_on_terminal(b, terminal)
            if typed is None:
                running.send_signal(signal.SIGINT)
            else:
                os.write(master, typed)
            running.communicate(timeout=60)
            assert running.returncode == code and termios.tcgetattr(terminal)[3] & termios.ECHO, typed
    finally:
        os.close(master)
        os.close(terminal)
    assert sent(b) == [b"hunter2"]


def test_list_and_remove_credentials(b: Bench) -> None:
    listed: dict[str, object] = {"name": "db", "state": "set", "version": 2, "changed": 0, "unitCount": 0, "outdatedCount": 0}
    b.fake.on("GET", "/credentials", json={"credentials": [listed, {**listed, "name": "token"}]})
    defaults: dict[str, object] = {"user": "", "onlyOn": [], "units": [], "outdated": []}
    assert json.loads(b.expect(["list-credentials", "d*", "-o", "json"], 0, None, "")[1]) == [listed | defaults]
    b.fake.on("DELETE", "/credentials/db", status=409, message="it is used by web.service")
    b.expect(["remove-credential", "db"], 1, "", "Error removing credential db: it is used by web.service\n")
