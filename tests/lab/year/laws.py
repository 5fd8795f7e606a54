# SPDX-License-Identifier: Apache-2.0
"""The pure parts of the laws (README.md). All times are seconds of the monotonic clock, which the lab's hosts share."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from itertools import groupby
from typing import Any, Literal, NamedTuple

from year.visitor import SITES

STREAK = 4  # A site serves if this number of visits in a row have succeeded.
ALERT_S = 120
POSTGRES_SITES = ("shop", "blog")
HELD_BACK_S = 60  # The add-on alerts holds a change back for at most this time, unless a host is lost.
LOSS_MESSAGES_MAX = 5
STARTED = "Alerts now run"

Absence = Literal["drain", "shutdown", "power-cut"]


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


class Message(NamedTuple):
    """What a receiver has got at once. The lines lack the cluster's name and their indentation."""

    at: float
    lines: list[str]


class Interruption(NamedTuple):
    """An act has said that the site's requests may fail in this time."""

    site: str
    began: float
    ended: float

    def covers(self, visit: Visit) -> bool:
        return visit.site == self.site and visit.ended >= self.began and visit.began <= self.ended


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


def outages(visits: Sequence[Visit]) -> list[list[Visit]]:
    """The failed visits of each outage. Single successes end no outage."""
    found: list[list[Visit]] = [[]]
    for is_acknowledged, group in groupby(visits, lambda visit: visit.is_acknowledged):
        if not is_acknowledged:
            found[-1] += group
        elif serves(list(group)):
            found.append([])
    return [failed for failed in found if failed]


def lost_requests(visits: Sequence[Visit], interruptions: Sequence[Interruption]) -> list[list[Visit]]:
    """Law 2: for each outage, the failed visits that no interruption covers."""
    return outages([visit for visit in visits
                    if visit.is_acknowledged or not any(interruption.covers(visit) for interruption in interruptions)])


def serving_units(site: str, units: Collection[str]) -> list[str]:
    """The site's web servers and its own database, without its jobs."""
    return [unit for unit in units if unit.startswith((f"{site}-web", f"{site}-db"))]


def interrupted_sites(absence: Absence, units_there: Collection[str], units_elsewhere: Collection[str],
                      is_needed_for_commits: bool) -> set[str]:
    """Law 2: the sites that the manual allows a host's absence to interrupt. README.md has the reasons."""
    def is_interrupted(site: str) -> bool:
        if "address.service" in units_there:
            return True
        if absence == "drain":
            return False
        if is_needed_for_commits and site in POSTGRES_SITES:
            return True
        if absence == "power-cut":
            return bool(serving_units(site, units_there))
        return any(not has_replica_elsewhere(unit) for unit in serving_units(site, units_there))

    def has_replica_elsewhere(unit: str) -> bool:
        return "@" in unit and any(other.startswith(unit.partition("@")[0] + "@") for other in units_elsewhere)

    return set(filter(is_interrupted, SITES))


def summary_of(line: str) -> str:
    """What an alert's line and its RESOLVED have in common."""
    return re.split(r": | \(it was", line.partition(": ")[2])[0]


def silent_outages(visits: Sequence[Visit], messages: Sequence[Message]) -> list[Visit]:
    """Law 3: the first visit of each outage that has lasted ALERT_S without an alert that the site's URL is down or fails.

    An earlier alert counts if it was not resolved, and the add-on has not started again.
    """
    def is_told(first: Visit) -> bool:
        url, alerts = f"https://{first.site}.test", set()
        for at, line in ((message.at, line) for message in messages if message.at <= first.began + ALERT_S
                         for line in message.lines):
            if line.startswith(f"ERROR: {url} is down") or (line.startswith("WARNING: requests") and f" fail: {url}:" in line):
                alerts.add(summary_of(line))
            elif line.startswith("RESOLVED"):
                alerts.discard(summary_of(line))
            elif line.startswith(STARTED) and at < first.began:
                alerts.clear()
        return bool(alerts)

    return [failed[0] for failed in outages(visits) if failed[-1].began - failed[0].began >= ALERT_S and not is_told(failed[0])]


def false_resolutions(visits: Sequence[Visit], messages: Sequence[Message]) -> list[str]:
    """Law 3: the lines that resolve an alert about a site during the outage in which that alert was sent."""
    found = []
    for failed in outages(visits):
        site, told = failed[0].site, set()
        about = rf"https://{site}\.test is down|requests to {site}-web|{site}-(web|db)\S* has (no machine|failed)"
        for line in (line for message in messages if failed[0].began < message.at < failed[-1].began for line in message.lines):
            if not line.startswith("RESOLVED"):
                told.add(summary_of(line))
            elif summary_of(line) in told and re.match(about, summary_of(line)):
                found.append(line)
    return found


def messages_of_loss(messages: Sequence[Message], host: str, lost_at: float) -> list[Message]:
    """Law 3: the messages from a power cut until the host is resolved; none if it has returned before it was lost.

    One does not count if it only resolves what was told before, or repeats old failovers, as each start of the add-on does.
    """
    earlier = {line for message in messages if message.at < lost_at for line in message.lines if "has failed over" in line}
    told: set[str] = set()
    found = []
    for message in (message for message in messages if message.at >= lost_at):
        told |= {summary_of(line) for line in message.lines if not line.startswith("RESOLVED")}
        if any(summary_of(line) in told and line not in earlier for line in message.lines):
            found.append(message)
        if f"{host} is lost" in told and f"RESOLVED: {host} is lost" in message.lines:
            break
    return found if f"{host} is lost" in told else []


def is_still_lost(messages: Sequence[Message], host: str) -> bool:
    """Whether the add-on has told of the host's loss since its last start, and has not resolved it."""
    lines = [line for message in messages for line in message.lines
             if summary_of(line) == f"{host} is lost" or line.startswith(STARTED)]
    return bool(lines) and not lines[-1].startswith(("RESOLVED", STARTED))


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
