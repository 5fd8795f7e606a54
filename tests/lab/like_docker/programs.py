# SPDX-License-Identifier: Apache-2.0
"""What the process in a container does after its start. Some programs are shaped like the entry points of official images."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from like_docker.case import Service
from like_docker.probes import Process, now

WARM_UP_S = 1.0
COOKIE_DELAY_S = 2.0
IMPORT_S = 10.0


@dataclass
class History:
    """All processes of a service, under Docker or under fleet."""

    service: Service
    starts: list[Process] = field(default_factory=list)
    passed_at: list[float] = field(default_factory=list)  # The health checks.

    @property
    def serving(self) -> list[Process]:
        return [process for process in self.starts if process.is_serving]


def split_listener(text: str) -> tuple[str, str, str]:
    """The address, the port and the protocol."""
    address, _, rest = text.rpartition(":")
    port, _, protocol = rest.partition("/")
    return address or "0.0.0.0", port, protocol or "tcp"


def server(service: Service, process: Process) -> None:
    """Answers on each port with the service's name and that port. After a failure, it exits with 1."""
    for listener in service.script.listens:
        address, port, protocol = split_listener(listener)
        if process.ask("listen", address, port, protocol, f"{service.name}:{port}") != "":
            process.exit(1)
    if service.script.ignores_signals:
        process.ask("ignore-signals")
    process.serving_at = now()


def slow_server(service: Service, process: Process) -> None:
    process.ended.wait(WARM_UP_S)
    server(service, process)


def job(service: Service, process: Process) -> None:
    process.ended.wait(WARM_UP_S)
    process.exit(0)


def importer(service: Service, process: Process) -> None:
    """PostgreSQL and MariaDB: only a start on an empty directory imports, and nothing listens meanwhile."""
    if process.ask("stat", "/data/a") == "ENOENT":
        process.ask("append", "/data/a", "table")
        process.ended.wait(IMPORT_S)
        process.ask("append", "/data/b", "table")
    server(service, process)


def postgres_18(service: Service, process: Process) -> None:
    """It refuses a mount at the path that earlier versions have used."""
    if " /var/lib/postgresql/data " in process.ask("read", "/proc/self/mountinfo"):
        process.exit(1)
    server(service, process)


def rabbitmq(service: Service, process: Process) -> None:
    """It cannot read a cookie that its check has made first."""
    process.ended.wait(COOKIE_DELAY_S)
    if process.ask("read", "/data/cookie").startswith("check"):
        process.exit(1)
    process.ask("append", "/data/cookie", "server")
    server(service, process)


PROGRAMS: dict[str, Callable[[Service, Process], None]] = {
    program.__name__: program for program in (server, slow_server, job, importer, postgres_18, rabbitmq)}


def check(history: History, process: Process) -> None:
    """The command "probe check" passes if the service's program on that host serves."""
    if history.service.script.program == "rabbitmq" and process.ask("stat", "/data/cookie") == "ENOENT":
        process.ask("append", "/data/cookie", "check")
    passes = any(main.host is process.host for main in history.serving)
    if passes:
        history.passed_at.append(now())
    process.exit(0 if passes else 1)
