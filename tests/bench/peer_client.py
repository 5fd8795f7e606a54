#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Runs in a lab host for peers.py: does one piece of work with one system, and prints its times in seconds as JSON.

    peer_client.py SYSTEM WORK [ARGUMENT...]
"""

from __future__ import annotations

import json
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

DEADLINE_S = 600
SERVICE = "[Service]\nExecStart=/bin/sleep {seconds}\n"
JOB = "[Service]\nType=oneshot\nExecStart=/bin/true\n"
FOREVER_S = 1000000
STAMPED = "/usr/local/bin/stamped"  # peers.py installs it.


def run(*command: str) -> None:
    done = subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    if done.returncode != 0:
        sys.stderr.write(done.stderr)
    done.check_returncode()


def timed(work: Callable[..., object], *arguments: object) -> float:
    begin = time.perf_counter()
    work(*arguments)
    return time.perf_counter() - begin


def begin_of(work: Callable[..., object], *arguments: object) -> float:
    """Returns the wall clock, which all lab hosts share."""
    begin = time.time()
    work(*arguments)
    return begin


def stamped_service(name: str) -> str:
    return f"[Service]\nExecStart={STAMPED} {name}\n"


def write_unit(directory: str, name: str, text: str) -> str:
    Path(directory).mkdir(parents=True, exist_ok=True)
    Path(directory, name).write_text(text)
    return f"{directory}/{name}"


class Systemd:
    DIRECTORY = "/run/systemd/system"

    def one(self, name: str) -> float:
        write_unit(self.DIRECTORY, f"alone-{name}.service", stamped_service(name))
        return begin_of(run, "systemctl", "start", f"alone-{name}.service")

    def jobs(self, name: str, count: int, at_once: int) -> float:
        """Instances of one template: the cheapest way, because systemd searches its unit directories only once."""
        write_unit(self.DIRECTORY, f"alone-{name}@.service", JOB)
        units = [f"alone-{name}@{number}.service" for number in range(count)]
        return sum(timed(run, "systemctl", "start", *units[first:first + at_once]) for first in range(0, count, at_once))

    def job_files(self, name: str, count: int, at_once: int) -> float:
        """Each job is a new unit file, as in fleet."""
        def run_group(units: list[str]) -> None:
            paths = [Path(write_unit(self.DIRECTORY, unit, JOB)) for unit in units]
            run("systemctl", "start", *units)
            for path in paths:
                path.unlink()

        units = [f"alone-{name}-{number}.service" for number in range(count)]
        return sum(timed(run_group, units[first:first + at_once]) for first in range(0, count, at_once))

    def clear(self) -> None:
        run("sh", "-c", f"systemctl stop 'alone-*'; rm -f {self.DIRECTORY}/alone-*")


class Fleet:
    DIRECTORY = "/root/units"

    def one(self, name: str) -> float:
        return begin_of(run, "fleetctl", "start", write_unit(self.DIRECTORY, f"{name}.service", stamped_service(name)))

    def jobs(self, name: str, count: int) -> float:
        return timed(run, "fleetctl", "run", "--wait", "--quiet", f"--times={count}", "/bin/true")

    def deploy(self, count: int, at_once: int, revision: int) -> float:
        text = SERVICE.format(seconds=FOREVER_S + revision)
        text += f"[X-Fleet]\nReplicas={count}\nUpdateParallel={at_once}\nUpdateWatchSec=0\n"
        return timed(run, "fleetctl", "apply", write_unit(self.DIRECTORY, "web@.service", text))

    def write(self, name: str) -> None:
        run("fleetctl", "submit", write_unit(self.DIRECTORY, f"{name}.service", JOB))

    def clear(self) -> None:
        run("fleetctl", "destroy", "*")


class Nomad:
    """Uses the HTTP API with blocking queries, so the start of Nomad's large client program does not count."""

    def call(self, method: str, path: str, body: object = None) -> tuple[Any, str]:
        request = urllib.request.Request(f"http://127.0.0.1:4646/v1/{path}", None if body is None else json.dumps(body).encode(),
                                         method=method)
        with urllib.request.urlopen(request, timeout=60) as response:
            return json.loads(response.read() or "null"), response.headers.get("X-Nomad-Index", "0")

    def wait(self, path: str, condition: Callable[[Any], bool]) -> None:
        index, end = "0", time.monotonic() + DEADLINE_S
        while True:
            value, index = self.call("GET", f"{path}?index={index}&wait=1s")
            if condition(value):
                return
            if time.monotonic() > end:
                raise TimeoutError(f"{path}: {value}")

    def submit(self, name: str, kind: str, count: int, command: list[str], **group: object) -> None:
        task = {"Name": "task", "Driver": "raw_exec", "Config": {"command": command[0], "args": command[1:]},
                "Resources": {"CPU": 1, "MemoryMB": 10}, "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1}}
        groups = [{"Name": "group", "Count": count, "EphemeralDisk": {"SizeMB": 10}, "Tasks": [task], **group}]
        self.call("POST", "jobs", {"Job": {"ID": name, "Type": kind, "Datacenters": ["*"], "TaskGroups": groups}})

    def run_until(self, name: str, kind: str, count: int, command: list[str], state: str) -> None:
        self.submit(name, kind, count, command)
        self.wait(f"job/{name}/summary", lambda summary: summary["Summary"]["group"][state] == count)

    def one(self, name: str) -> float:
        return begin_of(self.run_until, name, "service", 1, [STAMPED, name], "Running")

    def jobs(self, name: str, count: int) -> float:
        return timed(self.run_until, name, "batch", count, ["/bin/true"], "Complete")

    def deploy(self, count: int, at_once: int, revision: int) -> float:
        begin = time.perf_counter()
        self.submit("web", "service", count, ["/bin/sleep", str(FOREVER_S + revision)],
                    Update={"MaxParallel": at_once, "MinHealthyTime": 0, "HealthCheck": "task_states"})
        version = self.call("GET", "job/web")[0]["Version"]
        self.wait("job/web/deployment", lambda it: bool(it) and it["JobVersion"] == version and it["Status"] == "successful")
        return time.perf_counter() - begin

    def write(self, name: str) -> None:
        self.call("POST", f"namespace/{name}", {"Name": name})

    def clear(self) -> None:
        for job in self.call("GET", "jobs")[0]:
            self.call("DELETE", f"job/{job['ID']}")
        self.wait("allocations", lambda allocations: all(it["ClientStatus"] not in ("pending", "running") for it in allocations))
        self.call("PUT", "system/gc")


def write_when_told(system: Fleet | Nomad, name: str) -> float:
    """Waits for a line, and then tries until a write succeeds. Returns the monotonic clock, which all lab hosts share."""
    print("ready", flush=True)
    sys.stdin.readline()
    end = time.monotonic() + DEADLINE_S
    while time.monotonic() < end:
        try:
            system.write(name)
            return time.monotonic()
        except (OSError, subprocess.CalledProcessError):
            time.sleep(0.02)
    raise TimeoutError("no write succeeded")


def main() -> None:
    system: Any = {"systemd": Systemd, "fleet": Fleet, "nomad": Nomad}[sys.argv[1]]()
    work, arguments = sys.argv[2], [int(text) if text.isdigit() else text for text in sys.argv[3:]]
    print(json.dumps(write_when_told(system, sys.argv[3]) if work == "write" else getattr(system, work)(*arguments)))


if __name__ == "__main__":
    main()
