# SPDX-License-Identifier: Apache-2.0
"""Scripts, and how a seed draws one. Each choice has a hash of its own, so a new act changes no other line."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple


class Act(NamedTuple):
    function: Callable[..., None]
    choices: Sequence[Sequence[str]]  # For each argument.
    overlaps: Sequence[str]  # One of these may be drawn for the act's judge.meanwhile().
    times: int  # In each seed, with different first arguments.


def draw(acts: Mapping[str, Act], seed: str) -> str:
    def shuffled(items: Sequence[str], *purpose: object) -> list[str]:
        return sorted(items, key=lambda item: hashlib.sha256(repr((seed, purpose, item)).encode()).digest())

    lines = {}
    for name, act in acts.items():
        for turn in range(act.times):
            line = " ".join([name, *(shuffled(choices, name)[turn % len(choices)] for choices in act.choices)])
            other = shuffled(["", *act.overlaps], name, turn)[0]
            lines[f"{name} {turn}"] = f"{line} + {other}" if other else line
    return "".join(f"{lines[key]}\n" for key in shuffled(list(lines)))


def parse(acts: Mapping[str, Act], script: str) -> list[list[list[str]]]:
    """The words of the one or two acts of each line. Raises ValueError for a line that cannot be played."""
    lines = []
    for number, line in enumerate(script.splitlines(), 1):
        steps = [step.split() for step in line.partition("#")[0].split("+")]
        if steps == [[]]:
            continue
        for step in steps:
            if not step or step[0] not in acts:
                raise ValueError(f"line {number}: the acts are: {', '.join(acts)}")
            choices = acts[step[0]].choices
            if len(step) != 1 + len(choices) or any(word not in words for word, words in zip(step[1:], choices)):
                raise ValueError(f"line {number}: write: {' '.join([step[0], *map('|'.join, choices)])}")
        if len(steps) > (2 if acts[steps[0][0]].overlaps else 1):
            raise ValueError(f"line {number}: {steps[0][0]} has too many overlapping acts")
        lines.append(steps)
    return lines
