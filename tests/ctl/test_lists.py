# SPDX-License-Identifier: Apache-2.0
"""Lists on a terminal and in a pipe, and earlier revisions of units. Run by test_ctl.py."""

from __future__ import annotations

import contextlib
import json
import os

from bench import Bench
from fake_fleetd import MACHINES

SERVICE = "[Service]\nExecStart=/bin/sleep inf\n"
NODE1 = MACHINES[0]["id"]
REASON = "exit status 1: the disk of this machine has no free space left"
RUN = {"name": "nightly-backup.service", "run": 3, "result": "failed", "reason": REASON, "machineID": NODE1,
       "planned": 1700000000000, "begin": 1700000000000, "end": 1700000005000}


def on_terminal(b: Bench, *args: str, columns: int = 80) -> tuple[list[str], str]:
    """The lines on the terminal, and standard error."""
    ours, theirs = os.openpty()
    with open(ours, "rb", buffering=0) as terminal:
        try:
            process = b.start(*args, stdout=theirs, env={"COLUMNS": str(columns)})
        finally:
            os.close(theirs)
        shown = b""
        with contextlib.suppress(OSError):  # EIO: fleetctl has closed the terminal.
            while chunk := terminal.read(4096):
                shown += chunk
    said = process.communicate(timeout=60)[1]
    assert process.returncode == 0, said
    return shown.decode().splitlines(), said


def test_a_terminal_names_machines_by_host_name(b: Bench) -> None:
    b.fake.states = [{"name": "a.service", "machineID": NODE1, "systemdActiveState": "active", "systemdSubState": "running"}]
    b.file("a.service", SERVICE)
    assert on_terminal(b, "start", "a")[0] == ["Unit a.service launched on node1"]
    b.expect(["restart", "a"], 0, "Unit a.service launched on node1\n", None, env={"FLEETCTL_HOSTNAMES": "true"})
    assert on_terminal(b, "list-units")[0] == ["UNIT       MACHINE  ACTIVE  SUB", "a.service  node1    active  running"]
    assert f"{NODE1}/10.0.0.1" in on_terminal(b, "list-units", "--full")[0][1]
    b.expect(["list-units", "--no-legend"], 0, "a.service\taaaaaaaa.../10.0.0.1\tactive\trunning\n", "")
    b.fake.machines = [MACHINES[0], MACHINES[1] | {"hostname": "node1"}]
    assert "aaaaaaaa.../10.0.0.1" in on_terminal(b, "list-units")[0][1]


def test_a_terminal_shows_the_state_of_machines(b: Bench) -> None:
    b.fake.machines = [MACHINES[0] | {"availability": "draining"}, MACHINES[1] | {"state": "lost"}]
    lines, said = on_terminal(b, "list-machines")
    assert not said, said
    assert [line.split() for line in lines[1:]] == [["node1", "aaaaaaaa...", "10.0.0.1", "ready", "draining", "disk=ssd,zone=b"],
                                                    ["node2", "bbbbbbbb...", "-", "lost", "active", "-"]], lines
    b.expect(["list-machines", "--no-legend"], 0, "aaaaaaaa...\t10.0.0.1\tdisk=ssd,zone=b\n", ["is lost and not listed"])


def test_tables_fit_the_terminal(b: Bench) -> None:
    b.fake.on("GET", "/runs", json={"runs": [RUN]})
    for columns, hint in ((200, ""), (120, ""), (100, "terminal: duration, planned ("), (80, "Omitted"), (60, "Omitted")):
        lines, said = on_terminal(b, "list-runs", columns=columns)
        assert max(map(len, lines)) <= columns and hint in said and bool(hint) == bool(said), (lines, said)
        assert REASON in " ".join(" ".join(lines).split()), lines
    lines, said = on_terminal(b, "list-runs", "--fields=unit,planned,run", columns=40)
    assert lines[1] == "nightly-backu…  2023-11-14 22:13:20  3" and "Shortened" in said, (lines, said)
    assert len(on_terminal(b, "list-runs", "--full", columns=40)[0]) == 2
    b.expect(["list-runs", "--fields=planned?"], 2, "", ["Invalid key"])


def test_lists_with_a_machine_have_the_field_hostname(b: Bench) -> None:
    b.fake.add("a.service", SERVICE, "launched", machine=NODE1)
    b.fake.states = [{"name": "a.service", "machineID": NODE1}]
    b.fake.on("GET", "/runs", json={"runs": [RUN]})
    b.fake.on("GET", "/timers", json={"timers": [{"name": "a.timer", "machineID": NODE1}]})
    b.fake.on("GET", "/members", json={"members": [{"machineID": NODE1, "hostname": "node1"}]})
    for verb in ("list-units", "list-unit-files", "list-runs", "list-timers", "list-members"):
        b.expect([verb, "--no-legend", "--fields=hostname"], 0, "node1\n", "")
        assert json.loads(b.run(verb, "-o", "json")[1])[0]["hostname"] == "node1", verb
    b.fake.on("GET", "/services", json={"services": [{"name": "web", "instances": [{"hostname": "node1"}] * 2}]})
    b.expect(["list-services", "--no-legend", "--fields=hostname"], 0, "node1\n", "")
    b.fake.on("GET", "/history/a.service", json={"events": [{"machineID": NODE1}]})
    assert json.loads(b.run("history", "a", "-o", "json")[1])["events"][0]["hostname"] == "node1"


def test_revisions_of_an_older_leader_are_refused(b: Bench) -> None:
    b.fake.on("GET", "/history/a.service", json={"name": "a.service", "revisions": []})
    b.expect(["cat", "--revision=1", "a"], 1, "", "--revision requires fleet 2.8.0 or newer on the leader\n")
    for wrong in ("0", "x", "1..2", "-1", ""):
        b.expect(["cat", f"--revision={wrong}", "a"], 2, "", ["expected a number"])
    b.expect(["diff", "--revision=1..2..3", "a"], 2, "", ["or two such as 2..4"])
