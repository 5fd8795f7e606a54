# SPDX-License-Identifier: Apache-2.0
"""Docker Compose and fleet, each with the commands that a user types."""

from __future__ import annotations

import http.client
import json
import socket
import subprocess
from abc import ABC, abstractmethod
from dataclasses import dataclass, field
from urllib.parse import quote

from containers import write_bytes
from lab import Host

TIMEOUT_S = 300
RUNNING = "running"


@dataclass
class Outcome:
    succeeded: bool
    output: str
    notes: list[tuple[str, str]] = field(default_factory=list)  # The name and the service of each note in the JSON of "apply".


class Runtime(ABC):
    def __init__(self, hosts: list[Host]) -> None:
        self.hosts = hosts

    def write(self, project: str, files: dict[str, str]) -> None:
        for path, text in files.items():
            write_bytes(self.hosts[0], f"/root/{project}/{path}", text.encode())

    def run(self, project: str, *command: str) -> subprocess.CompletedProcess[str]:
        return self.hosts[0].run(["env", "-C", f"/root/{project}", *command], check=False, timeout=TIMEOUT_S)

    @abstractmethod
    def up(self, project: str) -> Outcome: ...

    @abstractmethod
    def down(self, project: str) -> Outcome: ...

    @abstractmethod
    def log(self, project: str) -> str: ...

    @abstractmethod
    def activities(self, project: str, service: str) -> set[str]:
        """Of the service's containers: RUNNING, or another word for one that starts or stops. One that stays down has none."""


class Docker(Runtime):
    def compose(self, project: str, *arguments: str) -> Outcome:
        ran = self.run(project, "docker", "compose", "--progress=quiet", *arguments)
        return Outcome(ran.returncode == 0, ran.stdout + ran.stderr)

    def up(self, project: str) -> Outcome:
        return self.compose(project, "up", "--detach")

    def down(self, project: str) -> Outcome:
        return self.compose(project, "down", "--volumes")

    def log(self, project: str) -> str:
        """Compose 2.26 begins each line with the terminal's code that clears it."""
        return self.compose(project, "logs", "--no-log-prefix").output.replace("\x1b[2K", "")

    def activities(self, project: str, service: str) -> set[str]:
        """Asks the API, because the client is too expensive for polling."""
        labels = [f"com.docker.compose.project={project}", f"com.docker.compose.service={service}"]
        connection = http.client.HTTPConnection("docker")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.connect(str(self.hosts[0].root / "run/docker.sock"))
            connection.request("GET", "/containers/json?all=1&filters=" + quote(json.dumps({"label": labels})))
            return {container["State"] for container in json.load(connection.getresponse())} - {"created", "exited"}


class Fleet(Runtime):
    def up(self, project: str) -> Outcome:
        ran = self.run(project, "fleetctl", "apply", "--output=json", "compose.yaml")
        notes = json.loads(ran.stdout).get("notes", [])
        return Outcome(ran.returncode == 0, ran.stderr, [(note["name"], note["service"]) for note in notes])

    def down(self, project: str) -> Outcome:
        ran = self.run(project, "fleetctl", "destroy", f"{project}/")
        return Outcome(ran.returncode == 0, ran.stdout + ran.stderr)

    def log(self, project: str) -> str:
        return self.run(project, "fleetctl", "journal", "--lines=1000", "--output=cat", f"{project}/").stdout

    def activities(self, project: str, service: str) -> set[str]:
        """Asks systemd."""
        stem = f"{project}-{service}".replace("_", "-")
        units = [unit for host in self.hosts for unit in host.show_units([f"{stem}.servic?", f"{stem}@*.service"], ["SubState"])]
        return {unit["SubState"] for unit in units} - {"dead", "exited", "failed"}
