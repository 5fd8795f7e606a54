# SPDX-License-Identifier: Apache-2.0
"""Applies the five laws (README.md) to one line of a script. An act does everything through its Judge."""

from __future__ import annotations

import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import patience
from lab import Host
from year import laws
from year.site import COMMAND_DEADLINE_S, Site, holds_within
from year.visitor import SITES

RECEIVERS = ("/hook", "mail")
MIRRORED = {"shop": "uploads", "blog": "posts", "notes": "uploads"}
SERVE_S = 20  # After a command. It covers a visit that still waits for its timeout.
RECOVER_S = 120  # After a host has gone.
REST_S = 240
REMEDY_ROUNDS = 3


@dataclass
class Command:
    text: str
    status: int | None = None
    output: str = ""


@dataclass
class Record:
    """What the judges of all lines share, so that each loss counts once, and none falls between two lines."""

    written_off: set[tuple[str, str]] = field(default_factory=set)  # The store and the name of each lost write.
    failed_visits: set[laws.Visit] = field(default_factory=set)
    interruptions: list[laws.Interruption] = field(default_factory=list)


@dataclass
class Judge:
    site: Site
    on_breach: Callable[[Judge, int, str], None]
    record: Record
    meanwhile: Callable[[], None] = lambda: None  # Plays the overlapping act, if the line has one.
    began: float = field(default_factory=time.monotonic)
    commands: list[Command] = field(default_factory=list)
    down: set[str] = field(default_factory=set)  # Sites that no command has to keep serving at present.
    taken_back: dict[str, tuple[float, float]] = field(default_factory=dict)  # By store.
    fault_at: float | None = None
    lost_host: str = ""  # That of the fault.
    forecast_s: dict[str, float] = field(default_factory=dict)  # By site: the loss that was forecast for that fault.
    intact: set[str] = field(default_factory=set)  # Sites that must lose nothing by that fault.

    def __post_init__(self) -> None:
        self.last_event = max((event["number"] for event in self.site.events("unit.failed-over")), default=0)

    def require(self, law: int, holds: object, complaint: str) -> bool:
        if not holds:
            self.on_breach(self, law, complaint)
        return bool(holds)

    # Law 2.

    def serves(self, site: str, within_s: float = SERVE_S) -> bool:
        since = time.monotonic()
        return holds_within(within_s, lambda: laws.serves(self.site.visits(site, since)), 0.5)

    def require_serving(self, law: int, occasion: str, within_s: float = SERVE_S) -> None:
        def failing() -> list[str]:
            return [site for site in self.site.names if site not in self.down and not laws.serves(self.site.visits(site, since))]

        since = time.monotonic()
        if not holds_within(within_s, lambda: not failing(), 0.5):
            for site in failing():
                last = self.site.visits(site)[-1]
                self.require(law, False, f"{site} does not serve after {occasion}: {last.status} {last.text}")

    @contextmanager
    def without(self, *sites: str) -> Iterator[None]:
        """A command in the block need not leave these sites serving. That excuses no failed request: see interrupting()."""
        before, self.down = self.down, self.down | set(sites)
        yield
        self.down = before

    @contextmanager
    def interrupting(self, *sites: str) -> Iterator[None]:
        """Requests to these sites may fail during the block. Name a site only if the manual says that the step interrupts it."""
        began = time.monotonic()
        yield
        for site in sites:
            interruption = laws.Interruption(site, began, time.monotonic())
            self.record.interruptions.append(interruption)
            count = sum(not visit.is_acknowledged and interruption.covers(visit) for visit in self.site.visits(site))
            print(f"        {site} may be interrupted from {began - self.began:.0f} s to {interruption.ended - self.began:.0f} s;"
                  f" {count} requests have failed", flush=True)

    def interrupted_by(self, absence: laws.Absence, host: Host) -> list[str]:
        places = self.site.places()
        sites = laws.interrupted_sites(absence, [unit for unit, machine in places if machine == host.machine_id],
                                       [unit for unit, machine in places if machine != host.machine_id],
                                       host in (self.site.host("primary"), self.site.host("standby")))
        return [site for site in self.site.names if site in sites]

    def check_requests(self) -> None:
        for site in self.site.names:
            visits = [visit for visit in self.site.visits(site) if visit not in self.record.failed_visits]
            self.record.failed_visits |= {visit for visit in visits if not visit.is_acknowledged}
            for lost in laws.lost_requests(visits, self.record.interruptions):
                self.require(2, False, f"{site} has lost {len(lost)} requests with the statuses "
                                       f"{sorted({visit.status for visit in lost})}, from {lost[0].began - self.began:.1f} s "
                                       f"to {lost[-1].ended - self.began:.1f} s of the line; the first: {lost[0].text}")

    @contextmanager
    def running(self, text: str, may_fail: bool = False) -> Iterator[Command]:
        """The command runs beside the block. Its input ends with the block."""
        command, process = Command(text), self.site.start(text)
        self.commands.append(command)
        yield command
        try:
            command.output = process.communicate("", COMMAND_DEADLINE_S * patience.FACTOR)[0]
        except subprocess.TimeoutExpired as error:
            command.output = (error.output or b"").decode()
            raise
        command.status = process.returncode
        assert may_fail or command.status == 0, f"'{text}' has failed"
        if command.status == 0:
            self.require_serving(2, f"'{text}'")

    def run(self, text: str, may_fail: bool = False) -> Command:
        with self.running(text, may_fail) as command:
            return command

    # Law 3.

    def require_alert(self, words: str, since: float) -> None:
        """A problem with these words must be listed, and reach all receivers."""
        def is_told() -> bool:
            summaries.update(problem["summary"] for problem in self.site.problems() if words in problem["summary"])
            return all(any(summary in text for text in self.site.alerts(receiver, since) for summary in summaries)
                       for receiver in RECEIVERS)

        summaries: set[str] = set()
        self.require(3, holds_within(since + laws.ALERT_S + laws.HELD_BACK_S - time.monotonic(), is_told, 3),
                     f"after three minutes, a receiver has no alert about {words}; its problems are {sorted(summaries)}")

    def require_outage(self, site: str) -> None:
        """The site is down since the power cut, and stays so until the team acts."""
        assert self.fault_at
        self.require_alert(f"https://{site}.test is down", self.fault_at)

    def check_loss_messages(self, fault_at: float) -> None:
        def messages() -> list[laws.Message]:
            return self.site.messages(RECEIVERS[0])

        self.require(3, holds_within(RECOVER_S, lambda: not laws.is_still_lost(messages(), self.lost_host)),
                     f"no alert resolves the loss of {self.lost_host}")
        sent = laws.messages_of_loss(messages(), self.lost_host, fault_at)
        for message in sent:
            text = "\n            ".join(line[:150] for line in message.lines)
            print(f"        after {message.at - fault_at:.0f} s: {text}", flush=True)
        self.require(3, len(sent) <= laws.LOSS_MESSAGES_MAX, f"the loss of {self.lost_host} has sent {len(sent)} messages")

    def check_alerts(self, site: str) -> None:
        visits, messages = self.site.visits(site, self.began), self.site.messages(RECEIVERS[0])
        silent, false = laws.silent_outages(visits, messages), laws.false_resolutions(visits, messages)
        self.require(3, not silent, f"{site} has failed for two minutes without an alert that names its URL, from {silent[:1]}")
        self.require(3, not false, f"while {site} was down, the alerts said {false}")

    def require_protection(self, site: str) -> None:
        if not holds_within(RECOVER_S, lambda: self.site.mirror(site)["failover"] == "automatic"):
            self.require(3, False, f"{site} would not fail over: {self.site.mirror(site)['reason']}")

    def unrest(self, is_thorough: bool) -> list[str]:
        def is_fading(problem: dict[str, Any]) -> bool:
            return not is_thorough and problem["kind"] == "site-failing" and problem["unit"].startswith(SITES)

        return ([f"{problem['kind']}: {problem['summary']}: {problem['reason']}" for problem in self.site.problems()
                 if problem["kind"] != "old-data-kept" and not is_fading(problem)]
                or [f"{row['name']} is {row['state']}: {row['reason']}" for row in self.site.listed("list-applications")
                    if row["state"] != "running"]
                or [f"the mirror of {row['unit']} is {row['state']}: {row['reason']}"
                    for row in self.site.listed("list-mirrors " + " ".join(f"{site}/" for site in self.site.names))
                    if (row["state"], row["failover"]) != ("ready", "automatic")]
                or [f"the proxy of {host.name} does not serve {site}" for host in self.site.servers for site in self.site.names
                    if not self.site.get(site, "/", "--resolve", f"{site}.test:443:{host.ip}")])

    def rest(self, is_thorough: bool = False) -> None:
        """The warning about a failing site outlasts the failure by a minute. Only a thorough rest waits for that."""
        if not holds_within(REST_S, lambda: not self.unrest(is_thorough), 3):
            self.require(3, False, f"the cluster does not come to rest: {self.unrest(is_thorough)}")
            assert holds_within(SERVE_S, lambda: not self.unrest(is_thorough)), "the year cannot go on"

    # Law 4.

    def require_plan(self, plan: dict[str, Any], before: set[tuple[str, str]]) -> None:
        def is_decided() -> bool:
            """An application that asks for a person will not move later."""
            found[:] = laws.departures(plan, before, self.site.places())
            return not found or any(all(text.startswith(site) for text in found) and "--mirror" in " ".join(self.remedies(site))
                                    and any(move["unit"].startswith(site) and move.get("failover") for move in plan["moves"])
                                    for site in SITES)

        found: list[str] = []
        holds_within(RECOVER_S, is_decided, 3)
        reasons = [problem["reason"] for problem in self.site.problems() if problem["unit"].startswith(SITES)]
        self.require(4, not found, f"contrary to the plan, {', '.join(found)}: {reasons}")

    def cut_power(self, host: Host) -> None:
        self.site.step_away_from(host)
        host.power_cut()
        self.fault_at, self.lost_host = time.monotonic(), host.name

    @contextmanager
    def losing(self, host: Host, by_hand: str = "", released: tuple[str, ...] = ()) -> Iterator[None]:
        """Cuts the power before the block. After it, the forecasts must come true.

        The site 'by_hand' has no automatic failover. The block rolls out the templates in 'released', which may move them.
        """
        for site in set(self.site.names) - {by_hand}:
            self.require_protection(site)
        self.site.step_away_from(host)
        interrupted = self.interrupted_by("power-cut", host)
        before, asked = self.site.places(), time.monotonic()
        plan = self.site.listed(f"plan --lose={host.name}")
        mirrors = {site: mirror for site in self.site.names if (mirror := self.site.mirror(site))["home"] == host.name}
        planned = {move["unit"]: move["to"] for move in plan["moves"] if move.get("failover")}
        forecast_s = {}
        for site, mirror in mirrors.items():
            target = mirror["mirrorID"] if mirror["failover"] == "automatic" else None
            self.require(4, planned.get(mirror["unit"]) == target, f"plan and list-mirrors differ: {planned}, {mirror}")
            if target:
                forecast_s[site] = mirror["lossSeconds"]
        with self.interrupting(*interrupted):
            self.cut_power(host)
            self.forecast_s = {site: loss_s + time.monotonic() - asked for site, loss_s in forecast_s.items()}
            with self.without(*SITES):
                yield
            self.require_plan(plan, {place for place in before if not place[0].startswith(released)})
            with self.without(*mirrors.keys() - forecast_s.keys()):
                self.require_serving(4, f"the loss of {host.name}", RECOVER_S)

    # Law 5.

    def remedies(self, site: str) -> list[str]:
        return laws.remedies("\n".join(f"{problem['reason']}\n{problem['advice']}" for problem in self.site.problems()
                                       if problem["unit"].startswith(site) and problem["severity"] == "error"))

    def type_remedies(self, site: str) -> bool:
        """Types what the site's problems advise, in their order, until the site serves."""
        holds_within(laws.ALERT_S, lambda: self.remedies(site) or self.serves(site, 3))
        typed = []
        with self.without(site):
            for _ in range(REMEDY_ROUNDS):
                typed += [self.run(remedy, may_fail=True) for remedy in self.remedies(site)]
                if self.serves(site, SERVE_S / 2):
                    return True
        results = {command.text: command.output.strip()[-300:] if command.status else "done" for command in typed}
        return self.require(5, False, f"{site} does not serve after the remedies {results}")

    def take_kept_copy(self, site: str) -> None:
        def offers() -> list[str]:
            return [command for command in laws.remedies(self.site.shell("fleetctl status || true")) if "--kept=" in command]

        if self.require(5, holds_within(RECOVER_S, offers), f"status names no way to the newer data of {site}"):
            self.run(offers()[0])

    # Law 1.

    def restore(self, arguments: str, stores: Sequence[str]) -> None:
        """'stores' are those that the team has named."""
        assert self.site.saved_at
        with self.without(*SITES):
            self.run(f"fleetctl run --like=backup-data restore {arguments}")  # The control has no other command.
        self.taken_back |= dict.fromkeys(stores, (self.site.saved_at, time.monotonic()))

    def check_writes(self, site: str) -> None:
        visits, stores = self.site.visits(site), self.site.get(site, "/stored")
        assert stores, f"the data of {site} cannot be read"
        for store, names in stores.items():
            lost = [visit for visit in laws.lost_writes(visits, set(names), None)
                    if (store, visit.name) not in self.record.written_off]
            self.record.written_off |= {(store, visit.name) for visit in lost}
            lost = laws.lost_writes(lost, (), self.taken_back.get(store))
            if not lost:
                continue
            complaint = f"{len(lost)} acknowledged {store} of {lost[-1].began - lost[0].began:.0f} s are lost"
            if self.fault_at is None or store != MIRRORED[site] or site in self.intact:
                self.require(1, False, complaint)
            else:
                self.check_failover(site, lost, self.fault_at, complaint)

    def check_failover(self, site: str, lost: list[laws.Visit], fault_at: float, complaint: str) -> None:
        def is_told(receiver: str) -> bool:
            return any(unit in text and "failed over" in text and laws.reported_loss_s(text) == reported_s
                       for text in self.site.alerts(receiver, fault_at))

        unit = self.site.data_unit(site)
        reported_s = laws.reported_loss_s(" ".join(event["reason"] for event in self.site.events("unit.failed-over")
                                                   if event["number"] > self.last_event and event["unit"] == unit))
        print(f"        {complaint}; fleet reports at most {reported_s} s", flush=True)
        if self.require(1, not laws.exceeds(lost, reported_s, fault_at), f"{complaint}, but the report says {reported_s}"):
            self.require(1, holds_within(laws.HELD_BACK_S, lambda: all(map(is_told, RECEIVERS))),
                         f"no alert tells that {complaint}")
        if site in self.forecast_s:
            self.require(4, not laws.exceeds(lost, self.forecast_s[site], fault_at), f"{complaint}, more than was forecast")

    # After the act.

    def conclude(self) -> None:
        self.rest()
        self.require_serving(3, "the end of all problems")
        if "notes" in self.site.names:
            self.require(3, holds_within(SERVE_S, lambda: self.site.get("notes", "/neighbour")),
                         "notes does not reach the undeclared port of its neighbour, and no problem says so")
        self.check_requests()
        if self.fault_at is not None:
            self.check_loss_messages(self.fault_at)
        for site in self.site.names:
            self.check_writes(site)
            self.check_alerts(site)
