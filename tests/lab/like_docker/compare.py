# SPDX-License-Identifier: Apache-2.0
"""Compares what the programs have seen under Docker and under fleet. Pure."""

from __future__ import annotations

from dataclasses import dataclass

# The values by step, service, aspect and subject. A fact of the whole project has the service "".
Facts = dict[tuple[str, str, str, str], set[str]]

STEPS = ("first run", "second run", "exit", "end")
ABSENT = "(absent)"


@dataclass(frozen=True)
class Difference:
    step: str
    service: str
    aspect: str
    subject: str
    docker: str
    fleet: str

    def __str__(self) -> str:
        what = " ".join(word for word in (self.aspect, self.subject) if word)
        return f"{self.step}: {self.service or 'the project'}: {what}: Docker {self.docker!r}, fleet {self.fleet!r}"


def text_of(values: set[str] | None) -> str:
    return ABSENT if values is None else " | ".join(sorted(values))


def differences(docker: Facts, fleet: Facts) -> list[Difference]:
    """In the order of the steps. It leaves out what only follows from a difference that it has."""
    found: list[Difference] = []
    lost: set[str] = set()
    for step in STEPS:
        keys = sorted(key for key in docker.keys() | fleet.keys() if key[0] == step)
        here = [Difference(*key, text_of(docker.get(key)), text_of(fleet.get(key)))
                for key in keys if docker.get(key) != fleet.get(key)]
        lost |= {difference.service for difference in here if is_loss(difference)}
        found += [difference for difference in here if not follows(difference, lost)]
        if any(difference.aspect == "command" for difference in here):
            break
    return found


def is_loss(difference: Difference) -> bool:
    """Whether the service runs on only one side, or has ever run on only one."""
    is_first_start = (difference.step, difference.aspect) == (STEPS[0], "starts")
    return difference.aspect == "state" or (is_first_start and "0" in (difference.docker, difference.fleet))


def follows(difference: Difference, lost: set[str]) -> bool:
    """Whether only one side has the fact, because only there the services in 'lost' run."""
    if ABSENT not in (difference.docker, difference.fleet):
        return False
    return difference.service in lost or (difference.aspect == "reach" and bool(lost))
