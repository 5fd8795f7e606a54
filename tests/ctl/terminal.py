# SPDX-License-Identifier: Apache-2.0
"""fleetctl on a pseudo-terminal, with a model of the screen. An escape sequence that the model lacks is an error."""

from __future__ import annotations

import fcntl
import os
import re
import select
import struct
import subprocess
import termios
import time
from collections.abc import Mapping

from bench import Bench

TOKEN = re.compile(r"\x1b\[(\??\d*)([A-Za-z])|(.)", re.DOTALL)
DEADLINE_S = 30


class Screen:
    """'lines' has the history, too. The cursor cannot go up into it."""

    def __init__(self, columns: int, rows: int) -> None:
        self.columns, self.rows = columns, rows
        self.lines = [""]
        self.y = self.x = self.top = 0
        self.wraps = True

    def feed(self, text: str) -> None:
        for number, command, character in TOKEN.findall(text):
            if command:
                self._obey(number, command)
            elif character == "\r":
                self.x = 0
            elif character == "\n":
                self._down()
            else:
                self._put(character)

    def _down(self) -> None:
        self.y += 1
        self.lines += [""] * (self.y + 1 - len(self.lines))
        self.top = max(self.top, self.y + 1 - self.rows)

    def _put(self, character: str) -> None:
        assert character >= " ", repr(character)
        if self.x >= self.columns and self.wraps:
            self.x = 0
            self._down()
        self.x = min(self.x, self.columns - 1)
        line = self.lines[self.y].ljust(self.x)
        self.lines[self.y] = line[:self.x] + character + line[self.x + 1:]
        self.x += 1

    def _obey(self, number: str, command: str) -> None:
        if command == "A":
            assert int(number) > 0  # Terminals disagree about 0.
            self.y = max(self.top, self.y - int(number))
        elif command in "JK" and not number:
            self.lines[self.y] = self.lines[self.y][:self.x]
            if command == "J":
                del self.lines[self.y + 1:]
        elif number == "?7":
            self.wraps = command == "h"
        else:
            assert command == "m", number + command

    def narrow(self, columns: int) -> None:
        """Wraps the lines again, as tmux and most other terminals do."""
        pieces = [[line[i:i + columns] for i in range(0, len(line) or 1, columns)] for line in self.lines]
        self.y = sum(map(len, pieces[:self.y]))
        self.lines, self.columns = sum(pieces, []), columns

    def text(self) -> str:
        return "\n".join(line.rstrip() for line in self.lines)


class Terminal:
    """The terminal is fleetctl's controlling one, and has its three streams."""

    def __init__(self, b: Bench, *args: str, columns: int = 80, rows: int = 24, env: Mapping[str, str] = {}) -> None:
        self.fd, theirs = os.openpty()
        self.screen = Screen(columns or 80, rows or 24)
        self.raw = ""
        self._set_size(columns, rows)
        self.process = subprocess.Popen(
            ["setsid", "--ctty", b.program, *args], cwd=b.folder, stdin=theirs, stdout=theirs, stderr=theirs,
            env={**{key: value for key, value in os.environ.items() if key == "PATH" or key.endswith("SAN_OPTIONS")},
                 "FLEETCTL_ENDPOINT": f"unix://{b.socket}", "HOME": b.folder, "TERM": "xterm", "TZ": "UTC", **env})
        os.close(theirs)

    def __enter__(self) -> Terminal:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self.fd)

    def _set_size(self, columns: int, rows: int) -> None:
        fcntl.ioctl(self.fd, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def _read(self, end: float) -> bool:
        """Returns false at the end of the output."""
        assert select.select([self.fd], [], [], max(0, end - time.monotonic()))[0], self.screen.text()
        try:
            text = os.read(self.fd, 65536).decode()
        except OSError:  # EIO: fleetctl has closed the terminal.
            return False
        self.raw += text
        self.screen.feed(text)
        return True

    def wait_for(self, words: str) -> str:
        end = time.monotonic() + DEADLINE_S
        while words not in self.screen.text() or not self.screen.wraps:
            assert self._read(end), f"no {words!r} in:\n{self.screen.text()}"
        return self.screen.text()

    def narrow(self, columns: int) -> None:
        self._set_size(columns, self.screen.rows)
        self.screen.narrow(columns)

    def type(self, keys: str) -> None:
        os.write(self.fd, keys.encode())

    def finish(self, status: int) -> str:
        """What stays on the screen and in its history, with each time as "Ns"."""
        end = time.monotonic() + DEADLINE_S
        while self._read(end):
            pass
        assert self.process.wait() == status, self.screen.text()
        assert self.screen.wraps and self.screen.x == 0 and self.screen.y == len(self.screen.lines) - 1, self.raw
        return re.sub(r" +\d+s\b", " Ns", self.screen.text())
