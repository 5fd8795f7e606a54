# SPDX-License-Identifier: Apache-2.0
"""fleetctl top: its tables and JSON, and what it does on a terminal. Run by test_ctl.py."""

from __future__ import annotations

import fcntl
import json
import os
import pty
import select
import signal
import struct
import subprocess
import termios
import time

from bench import Bench
from fake_fleetd import Json

MIB = 1024 * 1024
ONE: Json = {
    "machineID": "a" * 32, "hostname": "node1", "memory": 4096 * MIB, "otherMemory": 512 * MIB, "reservedMemory": 300 * MIB,
    "usedMemory": 740 * MIB, "cpuPercent": 400, "otherCpuPercent": 7, "reservedCpuPercent": 50, "usedCpuPercent": 110,
    "tasks": 90, "units": [
        {"name": "small.service", "reservedMemory": 200 * MIB, "reservedCpuPercent": 0, "usedMemory": 20 * MIB,
         "usedCpuPercent": 90, "cpuUsec": 61230000, "tasks": 3},
        {"name": "web@1.service", "reservedMemory": 100 * MIB, "reservedCpuPercent": 50, "usedMemory": 200 * MIB,
         "peakMemory": 300 * MIB, "usedCpuPercent": 10, "cpuUsec": 4000000000, "tasks": 12}]}
TWO: Json = {"machineID": "b" * 32, "hostname": "node2", "error": "it did not respond within 1 s", "reservedMemory": MIB,
             "reservedCpuPercent": 0,
             "units": [{"name": "web@2.service", "reservedMemory": MIB, "reservedCpuPercent": 0}]}
TABLES = """\
MACHINE  MEMORY  OTHERS  RESERVED    USED  CPUS  RCPU  %CPU  TASKS
node1      4.0G  512.0M    300.0M  740.0M     4    50   110     90
node2         -       -      1.0M       -     -     0     -      -  it did not respond within 1 s

UNIT           MACHINE  RESERVED    USED    PEAK  RCPU  %CPU      TIME  TASKS
small.service  node1      200.0M   20.0M       -     0    90   1:01.23      3
web@1.service  node1      100.0M  200.0M  300.0M    50    10  66:40.00     12
web@2.service  node2        1.0M       -       -     0     -         -      -
"""


def test_top_once(b: Bench) -> None:
    b.fake.on("GET", "/usage", json={"machines": [ONE, TWO]})
    b.expect(["top", "--once"], 0, TABLES, "")
    b.expect(["top"], 0, TABLES, "")  # Without a terminal.
    _, out, _ = b.expect(["top", "--no-legend", "web@"], 0, None, "")
    assert [line.split()[0] for line in out.splitlines() if line] == ["node1", "node2", "web@1.service", "web@2.service"]
    _, out, _ = b.expect(["top", "-n", "2", "-d", "0.1s"], 0, None, "")
    assert out == TABLES + "\n" + TABLES


def test_top_shows_disks(b: Bench) -> None:
    units = [{"name": "db.service", "dataSize": 3 * MIB}]
    b.fake.on("GET", "/usage", json={"machines": [ONE | {"diskSize": 900 * MIB, "diskFree": 5 * MIB, "units": units}]})
    lines = [line.split() for line in b.expect(["top", "--once"], 0, None, "")[1].splitlines()]
    assert [line[-2:] for line in lines] == [["DISK", "FREE"], ["900.0M", "5.0M"], [], ["TASKS", "DATA"], ["-", "3.0M"]], lines
    units[0]["restorePointSize"] = 2 * MIB
    lines = [line.split() for line in b.expect(["top", "--once"], 0, None, "")[1].splitlines()]
    assert [line[-2:] for line in lines[3:]] == [["DATA", "POINT"], ["3.0M", "2.0M"]], lines


def test_top_for_scripts(b: Bench) -> None:
    b.fake.on("GET", "/usage", json={"machines": [TWO, ONE]})
    rows = json.loads(b.expect(["top", "--once", "-o", "json"], 0, None, "")[1])
    assert [row["hostname"] for row in rows["machines"]] == ["node1", "node2"]
    assert rows["units"][1] == {
        "unit": "web@1.service", "machine": "a" * 32, "hostname": "node1", "reservedMemory": 100 * MIB, "usedMemory": 200 * MIB,
        "peakMemory": 300 * MIB, "reservedCpuPercent": 50, "usedCpuPercent": 10, "cpuUsec": 4000000000, "tasks": 12,
        "dataSize": None, "restorePointSize": None}
    for name in ("machines", "units"):  # What is not known is null.
        assert len({tuple(sorted(row)) for row in rows[name]}) == 1, rows[name]
    assert rows["machines"][1]["usedMemory"] is None and rows["machines"][0]["error"] is None


def test_top_says_why_there_is_nothing(b: Bench) -> None:
    b.fake.on("GET", "/usage", status=503, message="no leader: an election is under way")
    b.expect(["top", "--once"], 1, "", ["Unable to query the machines", "no leader"])
    b.expect(["top", "-n", "x"], 2, "", ["--iterations"])


class Screen:
    """fleetctl top on a terminal."""

    def __init__(self, b: Bench, *args: str) -> None:
        self.ours, self.theirs = pty.openpty()
        fcntl.ioctl(self.theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 12, 60, 0, 0))
        self.before = termios.tcgetattr(self.theirs)
        env = {**os.environ, "FLEETCTL_ENDPOINT": "unix://" + b.socket, "TERM": "xterm", "LC_ALL": "C"}
        # With a session of its own, so that Ctrl-C reaches it as from a real terminal.
        self.process = subprocess.Popen(["setsid", "--ctty", b.program, "top", *args], stdin=self.theirs, stdout=self.theirs,
                                        stderr=self.theirs, env=env)
        self.text = ""

    def wait(self, *wanted: str) -> str:
        """Reads on until all of this was drawn, and returns what was drawn since the last call."""
        deadline = time.monotonic() + 20
        while not all(part in self.text for part in wanted):
            assert time.monotonic() < deadline, f"no {wanted} in {self.text!r}"
            if select.select([self.ours], [], [], 1)[0]:
                self.text += os.read(self.ours, 65536).decode()
        text, self.text = self.text, ""
        return text

    def end(self, code: int) -> None:
        """It ends, and the terminal is as it was."""
        assert self.process.wait(20) == code
        self.wait("\033[?25h")
        assert termios.tcgetattr(self.theirs) == self.before
        os.close(self.ours)
        os.close(self.theirs)


def test_top_on_a_terminal(b: Bench) -> None:
    b.fake.on("GET", "/usage", json={"machines": [ONE, TWO]})
    screen = Screen(b, "-d", "60")
    drawn = screen.wait("\033[?25l", "by CPU", "q quit", "small.service", "\033[J")
    assert drawn.index("small.service") < drawn.index("web@1.service")
    assert termios.tcgetattr(screen.theirs) != screen.before
    lines = drawn[drawn.index("\033[H") + 3:].replace("\033[K", "").replace("\033[J", "").split("\r\n")  # The terminal adds the \r.
    assert len(lines) <= 12 and max(map(len, lines)) <= 60, lines
    for key, title, first, second in (("m", "by memory", "web@1", "small"), ("N", "by name", "small", "web@1"),
                                      ("r", "by name, reversed", "web@1", "small"), ("T", "by time", "web@1", "small"),
                                      ("P", "by CPU", "small", "web@1")):
        os.write(screen.ours, key.encode())
        drawn = screen.wait(title, "\033[J")
        assert drawn.index(first) < drawn.index(second), (key, drawn)
    os.write(screen.ours, b"q")
    screen.end(0)


def test_top_ends_in_other_ways(b: Bench) -> None:
    b.fake.on("GET", "/usage", json={"machines": [ONE]})
    screen = Screen(b)
    screen.wait("node1", "\033[J")
    os.write(screen.ours, b"\x03")
    screen.end(130)
    screen = Screen(b)
    screen.wait("node1", "\033[J")
    screen.process.send_signal(signal.SIGTERM)
    screen.end(-signal.SIGTERM)
    screen = Screen(b, "-n", "2", "-d", "0.1s")
    screen.end(0)


def test_top_takes_keys_while_it_waits_for_hosts(b: Bench) -> None:
    b.fake.on("GET", "/usage", json={"machines": [ONE]}, times=1)
    b.fake.on("GET", "/usage", json={"machines": [ONE]}, sleep=60)
    screen = Screen(b, "-d", "0.1s")
    screen.wait("by CPU", "\033[J")
    os.write(screen.ours, b"M")
    screen.wait("by memory")
    os.write(screen.ours, b"q")
    screen.end(0)
