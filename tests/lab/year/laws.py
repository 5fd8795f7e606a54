# SPDX-License-Identifier: Apache-2.0
"""The pure parts of the laws (README.md). All times are seconds of the monotonic clock, which the lab's hosts share."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from itertools import groupby
from typing import Any, NamedTuple

STREAK = 4  # A site serves if this number of visits in a row have succeeded.
ALERT_S = 120


class Visit(NamedTuple):
    began: float
    ended: float
    site: str
    name: str
    status: int
    text: str

    @property
    def is_acknowledged(self) -> bool:
        return self.status == 200


def lost_writes(visits: Sequence[Visit], stored: Collection[str], taken_back: tuple[float, float] | None) -> list[Visit]:
    """Law 1. A restore may take back the writes between the start of its backup and its own end."""
    return [visit for visit in visits if visit.is_acknowledged and visit.name not in stored
            and not (taken_back and visit.ended >= taken_back[0] and visit.began <= taken_back[1])]


def exceeds(lost: Sequence[Visit], limit_s: float | None, fault_at: float) -> bool:
    """Laws 1 and 4: whether writes are lost outside the last 'limit_s' before a power cut. None allows no loss."""
    return any(limit_s is None or visit.ended < fault_at - limit_s or visit.began > fault_at for visit in lost)


def reported_loss_s(text: str) -> int | None:
    """The figure that a person reads in an event or an alert."""
    found = re.search(r"at most ((?:\d+(?:h|min|s)\b ?)+)", text)
    if found is None:
        return None
    return sum(int(count) * {"h": 3600, "min": 60, "s": 1}[unit] for count, unit in re.findall(r"(\d+)(\w+)", found[1]))


def serves(visits: Sequence[Visit]) -> bool:
    """Law 2."""
    return len(visits) >= STREAK and all(visit.is_acknowledged for visit in visits[-STREAK:])


def silent_outages(visits: Sequence[Visit], alerts_at: Sequence[float]) -> list[Visit]:
    """Law 3: the first visit of each outage that has lasted ALERT_S without an alert. Single successes end no outage."""
    outages: list[list[Visit]] = [[]]
    for is_acknowledged, group in groupby(visits, lambda visit: visit.is_acknowledged):
        if not is_acknowledged:
            outages[-1] += group
        elif serves(list(group)):
            outages.append([])
    return [failed[0] for failed in outages if failed and failed[-1].began - failed[0].began >= ALERT_S
            and not any(0 <= at - failed[0].began <= ALERT_S for at in alerts_at)]


def departures(plan: Mapping[str, Any], before: set[tuple[str, str]], after: set[tuple[str, str]]) -> list[str]:
    """Law 4: how the places of active units differ from the plan of a loss or a drain. A place is a unit and a machine ID.

    Only a failover must end on the planned machine: placement.md allows other units to get another one.
    """
    gone, found = {*plan["lost"], *plan["drained"]}, []
    for move in plan["moves"]:
        machines = {machine for unit, machine in after if unit == move["unit"]} - gone
        if not machines and (move["unit"], move["from"]) not in before:
            continue  # Such as a job that waits for its timer.
        if move.get("failover") and machines != {move["to"]}:
            found.append(f"{move['unit']} has not failed over")
        elif not machines:
            found.append(f"{move['unit']} has not moved")
    staying = {unit for unit, _ in before} - {move["unit"] for move in plan["moves"]}
    return found + [f"{unit} has moved" for unit, _ in sorted(after - before) if unit in staying]


def remedies(text: str) -> list[str]:
    """Law 5: the commands in fleet's words, in their order. A team does not type one that gives its data up."""
    commands = re.findall(r"fleetctl [a-z][^;,()\"\n]*?(?=[;,()\"]|[.:](?: |$)|$)", text, re.MULTILINE)
    return [command for command in dict.fromkeys(map(str.strip, commands))
            if not {"--empty", "clean", "destroy"} & set(command.split())]
