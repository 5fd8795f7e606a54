# SPDX-License-Identifier: Apache-2.0
"""The bench of every test in tests/ctl: the fleetctl to test, and a fake fleetd for it."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from typing import IO, Any

import fake_fleetd

# Of an output: the exact text, or a list of what must be in it, or None for anything.
Wanted = str | list[str] | None


class Skip(Exception):
    """Raised by a test that misses something it needs."""


class Bench:
    """A folder with unit files, a fake fleetd, and a way to run fleetctl with both."""

    def __init__(self, program: str) -> None:
        self.program = os.path.abspath(program)
        self.folder = tempfile.mkdtemp(prefix="ctl")
        self.socket = os.path.join(self.folder, "sock")
        self.fake = fake_fleetd.Fake(self.socket)
        self.fake.start()

    def file(self, name: str, text: str | bytes) -> None:
        path = os.path.join(self.folder, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "wb") as f:
            f.write(text.encode() if isinstance(text, str) else text)

    def start(self, *args: str | bytes, env: Mapping[str, str] | None = None, stdout: int | IO[str] = subprocess.PIPE,
              stdin: int = subprocess.DEVNULL, stderr: int = subprocess.PIPE) -> subprocess.Popen[str]:
        full = {k: v for k, v in os.environ.items() if not k.startswith("FLEETCTL_") and k != "CI"}
        full.update({"FLEETCTL_ENDPOINT": "unix://" + self.socket, "LC_ALL": "C", "TZ": "UTC"}, **(env or {}))
        return subprocess.Popen([self.program, *args], cwd=self.folder, env=full, stdin=stdin,
                                stdout=stdout, stderr=stderr, text=True)

    def run(self, *args: str | bytes, stdin: str | None = None, **kwargs: Any) -> tuple[int, str, str]:
        p = self.start(*args, stdin=subprocess.PIPE if stdin is not None else subprocess.DEVNULL, **kwargs)
        try:
            out, err = p.communicate(stdin, timeout=60)
        except subprocess.TimeoutExpired:
            p.kill()
            p.communicate()
            raise
        assert "Sanitizer" not in err and "runtime error" not in err, err
        return p.returncode, out or "", err

    def expect(self, args: Sequence[str | bytes], code: int, out: Wanted, err: Wanted, **kwargs: Any) -> tuple[int, str, str]:
        got = self.run(*args, **kwargs)
        assert got[0] == code, f"{args}: exit {got[0]}, not {code}: {got}"
        for name, text, want in (("stdout", got[1], out), ("stderr", got[2], err)):
            if isinstance(want, str):
                assert text == want, f"{args}: {name} is {text!r}, not {want!r}"
            for part in want if isinstance(want, list) else []:
                assert part in text, f"{args}: {name} lacks {part!r}: {text!r}"
        return got

    def clean(self) -> None:
        self.fake.reset()
        for entry in os.listdir(self.folder):
            path = os.path.join(self.folder, entry)
            if os.path.isdir(path) and not os.path.islink(path):
                shutil.rmtree(path)
            elif path != self.socket:
                os.unlink(path)

    def posted(self) -> list[Any]:
        return [entry[3] for entry in self.fake.requests("POST", "/units")]
