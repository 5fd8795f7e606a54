# SPDX-License-Identifier: Apache-2.0
"""Plays a script on a site, and reports the breaches of the laws."""

from __future__ import annotations

import re
import time
from textwrap import indent
from typing import NamedTuple

from year.acts import ACTS
from year.draw import parse
from year.expected import EXPECTED, Expected
from year.judge import Judge, Record
from year.site import Site
from year.visitor import TIMEOUT_S


class Breach(NamedTuple):
    line: str
    law: int
    complaint: str
    expected: Expected | None


class Year:
    def __init__(self, site: Site, script: str) -> None:
        self.site = site
        self.lines = parse(ACTS, script)
        self.played: list[str] = []
        self.breaches: list[Breach] = []
        self.record = Record()

    def play_line(self, steps: list[list[str]]) -> None:
        def on_breach(judge: Judge, law: int, complaint: str) -> None:
            expected = next((entry for entry in excuses if entry.law == law and re.search(entry.pattern, complaint)), None)
            self.breaches.append(Breach(self.played[-1], law, complaint, expected))
            print(f"        {'expected' if expected else 'BREACH'}: law {law}: {complaint}", flush=True)
            if expected not in handled:
                handled.append(expected)
                (expected.repair if expected else self.explain)(judge)

        def play_next() -> None:
            if waiting:
                name, *arguments = waiting.pop(0)
                ACTS[name].function(judge, *arguments)

        waiting, excuses = list(steps), [entry for entry in EXPECTED if any(map(entry.is_for, steps))]
        handled: list[Expected | None] = []
        judge = Judge(self.site, on_breach, self.record, play_next)
        try:
            play_next()
            judge.conclude()
            if steps is self.lines[-1]:
                judge.rest(is_thorough=True)
                time.sleep(TIMEOUT_S)  # No later line would judge a visit that still hangs.
                judge.check_requests()
        except Exception:
            self.explain(judge)
            raise

    def explain(self, judge: Judge) -> None:
        text = "".join(f"$ {command.text}\n{command.output}(exit status {command.status})\n" for command in judge.commands)
        judge.commands.clear()
        text += self.site.shell(f"set +e; fleetctl status; fleetctl events --since=-{time.monotonic() - judge.began:.0f}s; true")
        print(indent(text, " " * 12), end="", flush=True)

    def play(self) -> None:
        """Goes on after a breach, for as long as the cluster comes to rest."""
        began = time.monotonic()
        first_day: list[list[str]] = []
        for steps in [first_day, *self.lines]:
            self.played.append(" + ".join(map(" ".join, steps)) or "# the first day")
            print(f"{time.monotonic() - began:5.0f} s {self.played[-1]}", flush=True)
            self.play_line(steps)
        for entry in EXPECTED:
            if any(entry.is_for(step) for steps in self.lines for step in steps):
                outcome = "Failed as expected" if any(breach.expected is entry for breach in self.breaches) else "Did NOT fail"
                print(f"{outcome}: {entry.act}, law {entry.law}: {entry.fault}")

    def require_laws(self) -> None:
        try:
            self.play()
            found = [f"{line}: law {law}: {complaint}" for line, law, complaint, expected in self.breaches if not expected]
            assert not found, "\n".join(["the laws are broken:", *found])
        except BaseException:
            print("To replay these acts:\n\nFLEET_YEAR_SCRIPT='", *self.played[1:], "' ./tools/check --long=year\n", sep="\n")
            raise
