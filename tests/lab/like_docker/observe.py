# SPDX-License-Identifier: Apache-2.0
"""Takes one file through two runs, an exit and its end, and records what its programs see. It is the same for both runtimes."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from lab import Host, wait_until
from like_docker import programs, sights
from like_docker.case import Case, Service
from like_docker.compare import Facts
from like_docker.probes import Ended, Process, Switchboard, socket_of
from like_docker.programs import History
from like_docker.runtimes import RUNNING, Outcome, Runtime
from like_docker.sights import Sights

SETTLE_S = 60
LOG_DELAY_S = 15
STARTS_MAX = 3  # Of one container in one step. Then it is in a loop of restarts.
DEFAULT_GRACE_S = 9  # Docker's default is 10 s.
CLOSED_PORT = "9"
LOG_LINES = [(1, "to the output"), (2, "to the errors"), (1, '  "quoted", 100% ü $HOME \\n'), (1, "long " + "x" * 3000)]


@dataclass
class Observation:
    facts: Facts = field(default_factory=dict)
    notes: set[tuple[str, str]] = field(default_factory=set)
    output: str = ""


def answer_at(client: Host, address: str, port: int) -> str:
    with socket_of(client) as connection:
        connection.settimeout(sights.TIMEOUTS_S["tcp"])
        try:
            connection.connect((address, port))
            return connection.recv(256).decode() or "closed at once"
        except OSError:
            return "no connection"


class Observer:
    def __init__(self, case: Case, runtime: Runtime, switchboard: Switchboard, outside: Host, registry: str) -> None:
        self.case, self.runtime, self.outside, self.registry = case, runtime, outside, registry
        self.histories = {name: History(service) for name, service in case.services.items()}
        self.observation = Observation()
        self.step = ""
        self.earlier_starts = dict.fromkeys(case.services, 0)  # Those before this step.
        switchboard.expect(runtime.hosts, case.project, self.on_process)

    def record(self, service: str, seen: Sights) -> None:
        """Replicas, and the starts of one step, may each see something else."""
        for (aspect, subject), value in seen.items():
            self.observation.facts.setdefault((self.step, service, aspect, subject), set()).add(value)

    def begin(self, step: str) -> None:
        self.step = step
        self.earlier_starts = {name: len(history.starts) for name, history in self.histories.items()}

    def serving(self) -> list[tuple[Service, Process]]:
        return [(history.service, process) for history in self.histories.values() for process in history.serving]

    # What happens in a container.

    def on_process(self, name: str, process: Process) -> None:
        history = self.histories[name]
        if process.arguments[1:] == ["check"]:
            programs.check(history, process)
            return
        is_first = len(history.starts) < history.service.replicas
        history.starts.append(process)
        if is_first and self.step == "first run":
            self.look_at_dependencies(history.service, process)
            self.record(name, sights.of_itself(history.service, process))
            for fd, line in LOG_LINES:
                process.ask("say", fd, f"probe {name} {line}")
        programs.PROGRAMS[history.service.script.program](history.service, process)

    def look_at_dependencies(self, service: Service, process: Process) -> None:
        """Only what the condition promises is the same in each run under Docker."""
        for name, condition in service.dependencies.items():
            other = self.histories[name]
            if condition == "service_healthy":
                self.record(service.name, sights.of_reach(process, [name], other.service.script.listens, "first reach"))
            times = {"service_started": [start.started_at for start in other.starts], "service_healthy": other.passed_at,
                     "service_completed_successfully": [start.ended_at for start in other.starts if start.ended_at]}[condition]
            if condition != "service_started":
                self.record(service.name, {("order", f"{name} {condition}"): str(any(at <= process.started_at for at in times))})

    # What the test looks at.

    def look(self, see: Callable[[Service, Process], Sights]) -> None:
        for service, process in self.serving():
            with suppress(Ended):
                self.record(service.name, see(service, process))

    def look_at_order(self) -> None:
        """A process may connect later than one that has started after it, so this comes when all are there."""
        for history in self.histories.values():
            for name in history.service.dependencies:
                own, others = ([start.started_at for start in each.starts] for each in (history, self.histories[name]))
                if own and others:
                    self.record(history.service.name, {("order", f"{name} service_started"): str(min(others) <= min(own))})

    def look_at_network(self) -> None:
        for target in {service.name: service for service, _ in self.serving()}.values():
            names, listeners = [target.name, *target.script.names], target.script.listens
            self.look(lambda _, process: sights.of_reach(process, names, listeners)
                      | sights.of_reach(process, [target.name], [CLOSED_PORT]))
        for service, process in self.serving():
            for port in service.script.published:
                self.record(service.name, {("published", f"{port} outside"): answer_at(self.outside, process.host.ip, port),
                                           ("published", f"{port} on its host"): answer_at(process.host, "127.0.0.1", port)})

    def look_at_log(self) -> None:
        """The order of two streams is not defined."""
        def read() -> list[str]:
            lines[:] = [line for line in self.runtime.log(self.case.project).splitlines() if line.startswith("probe ")]
            return lines

        lines: list[str] = []
        count = len(LOG_LINES) * sum(min(len(each.starts), each.service.replicas) for each in self.histories.values())
        with suppress(TimeoutError):
            wait_until(read, LOG_DELAY_S, "the log", accept=lambda found: len(found) >= count)
        for line in lines:
            self.record(line.split()[1], {("log", line.split(" ", 2)[2][:32]): f"{lines.count(line)} times, {len(line)} long"})

    # The steps.

    def state_of(self, name: str) -> str:
        history = self.histories[name]
        activities = self.runtime.activities(self.case.project, name)
        if len(history.serving) == history.service.replicas and activities == {RUNNING}:
            return "serves"
        if len(history.starts) - self.earlier_starts[name] >= STARTS_MAX * history.service.replicas:
            return "keeps failing"
        if all(start.ended.is_set() for start in history.starts) and not activities:
            return "does not run"
        return "starting"

    def settle(self) -> bool:
        """Waits until no service is starting. Returns whether that has happened."""
        def read() -> dict[str, str]:
            states.update({name: self.state_of(name) for name in self.histories})
            return states

        states: dict[str, str] = {}
        with suppress(TimeoutError):
            wait_until(read, SETTLE_S, "the services", accept=lambda found: "starting" not in found.values())
        for name, history in self.histories.items():
            self.record(name, {("state", ""): states[name], ("starts", ""): str(len(history.starts) - self.earlier_starts[name])})
        return "starting" not in states.values()

    def note(self, outcome: Outcome) -> bool:
        self.record("", {("command", ""): "succeeds" if outcome.succeeded else "fails"})
        self.observation.notes.update(outcome.notes)
        self.observation.output += f"--- {self.step}\n{outcome.output.strip()}\n"
        return outcome.succeeded

    def run(self, step: str, release: int) -> bool:
        self.begin(step)
        self.runtime.write(self.case.project, self.case.files(self.registry, release))
        succeeded = self.note(self.runtime.up(self.case.project))
        return self.settle() and succeeded

    def first_run(self) -> bool:
        works = self.run("first run", 1)
        self.look_at_order()
        self.look(lambda service, process: sights.of_writing(service, process, f"by-{service.name}"))
        self.look(sights.of_files)
        self.look_at_network()
        self.look_at_log()
        return works

    def second_run(self) -> bool:
        works = self.run("second run", 2)
        self.look(lambda _, process: {("variable", "RELEASE"): process.variables.get("RELEASE", "")})
        self.look(sights.of_files)
        self.look_at_network()
        return works

    def exits(self) -> None:
        self.begin("exit")
        self.look(lambda service, process: sights.of_writing(service, process, "before-exit"))
        for service, process in self.serving():
            if service.script.exits is not None:
                process.exit(service.script.exits)
        self.settle()
        self.look(sights.of_files)

    def end(self, works: bool) -> None:
        """Without 'works', it only removes the project."""
        outcome = self.runtime.down(self.case.project)
        self.step = "end"
        if not works:
            return
        self.note(outcome)
        for name, history in self.histories.items():
            for process in history.starts:
                if process.exit_status is None:
                    self.record(name, {("stop", ""): describe_stop(history.service, process)})

    def observe(self) -> Observation:
        works = self.first_run() and self.second_run()
        if works and any(service.script.exits is not None for service in self.case.services.values()):
            self.exits()
        self.end(works)
        return self.observation


def describe_stop(service: Service, process: Process) -> str:
    if not process.ended.wait(SETTLE_S) or process.ended_at is None:
        return "it still runs"
    if process.signalled_at is None:
        return "killed without a signal"
    if not service.script.ignores_signals:
        return process.signals[0]
    is_early = process.ended_at - process.signalled_at < DEFAULT_GRACE_S
    return f"{' '.join(process.signals)}, and killed {'before' if is_early else 'after'} {DEFAULT_GRACE_S} s"
