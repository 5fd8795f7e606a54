# SPDX-License-Identifier: Apache-2.0
"""Scripts, and how a seed draws one. Each choice has a hash of its own, so a new act changes no other line."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple


class Act(NamedTuple):
    function: Callable[..., None]
    choices: Sequence[Sequence[str]]  # For each argument.
    overlaps: Sequence[str]  # For the act's judge.meanwhile(). Each is drawn for one of the act's lines.
    seeds: str  # A digit for each line: "113" gives two lines to the seeds 1, 4, 7 and so on, and one to 3, 6 and 9.


def draw(acts: Mapping[str, Act], seed: int) -> str:
    """The seeds 1 to 3 share each act's arguments and overlaps among them, as do 4 to 6."""
    def shuffled(items: Sequence[str], *purpose: object) -> list[str]:
        return sorted(items, key=lambda item: hashlib.sha256(repr((triple, purpose, item)).encode()).digest())

    triple, position = divmod(seed - 1, 3)
    lines = {}
    for name, act in acts.items():
        others = shuffled([*act.overlaps, *[""] * (len(act.seeds) - len(act.overlaps))], name)
        for turn, (digit, other) in enumerate(zip(act.seeds, others)):
            if int(digit) == position + 1:
                line = " ".join([name, *(shuffled(choices, name)[turn % len(choices)] for choices in act.choices)])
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
