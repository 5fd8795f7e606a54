#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures fleet, systemd alone, and Nomad (from PATH) on the same three lab hosts, in alternating order. Needs root."""

from __future__ import annotations

import argparse
import os
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

from lab_systems import Cluster, Fleet, Host, Lab, LabError, Nomad, System, wait_until
from peer_client import STAMPED

ROWS = ("one", "jobs", "rollout", "idle", "kill")
STARTS = 15
IDLE_S = 10
QUIET_S, QUIET_CORES, QUIET_DEADLINE_S = 0.25, 0.2, 30


def hosts_cpu_s(hosts: list[Host]) -> float:
    """The processor time of all processes of the hosts."""
    return sum(int((host.cgroup / "cpu.stat").read_text().split()[1]) for host in hosts) / 1e6


def wait_quiet(hosts: list[Host]) -> None:
    """A system goes on working after its client has ended. That must not slow down the next measurement."""
    for _ in range(int(QUIET_DEADLINE_S / QUIET_S)):
        before_s = hosts_cpu_s(hosts)
        time.sleep(QUIET_S)
        if hosts_cpu_s(hosts) - before_s < QUIET_CORES * QUIET_S:
            return
    print(f"    (the hosts are still busy after {QUIET_DEADLINE_S} s)", flush=True)


def alternate(measures: dict[str, Callable[[int], float]], rounds: int) -> dict[str, list[float]]:
    """Each round begins with another system."""
    names = list(measures)
    times: dict[str, list[float]] = {name: [] for name in names}
    for number in range(rounds):
        first = number % len(names)
        for name in names[first:] + names[:first]:
            times[name].append(measures[name](number))
    return times


def report(title: str, times: dict[str, list[float]]) -> None:
    """The ratios are to the first system."""
    base = statistics.median(next(iter(times.values())))
    print(title)
    for name, values in times.items():
        median = statistics.median(values)
        print(f"    {name:24}{median:8.3f} s ({min(values):.3f} to {max(values):.3f}), {median / base:.2f} times", flush=True)


def for_each(systems: list[System], measure: Callable[[System, int], float]) -> dict[str, Callable[[int], float]]:
    return {system.name: partial(measure, system) for system in systems}


def daemon_usage(host: Host, pid: int) -> tuple[float, float]:
    """The processor time of a process in seconds, and its resident memory in MB."""
    fields = host.read(f"/proc/{pid}/stat").rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"), int(fields[21]) * os.sysconf("SC_PAGE_SIZE") / 1e6


class Bench:
    def __init__(self, hosts: list[Host], clusters: list[System], options: argparse.Namespace) -> None:
        self.hosts = hosts
        self.clusters = clusters
        self.systemd = System(hosts)
        self.count: int = options.count
        self.rounds: int = options.rounds
        for host in hosts:
            self.systemd.install_client(host)
            host.write(STAMPED, "#!/bin/sh\ndate +%s.%N >/run/started-$1\nexec sleep infinity\n", 0o755)

    def start_one(self, system: System, number: int) -> float:
        """The process itself records the end, because each system reports a start at another moment."""
        name = f"{system.name}{number}"
        wait_quiet(self.hosts)
        begin = float(system.work("one", name))
        paths = [host.root / f"run/started-{name}" for host in self.hosts]
        return float(wait_until(lambda: "".join(path.read_text() for path in paths if path.exists()), 60, "the process")) - begin

    def one(self) -> None:
        systems = [self.systemd, *self.clusters]
        report("start one new unit, until its process exists", alternate(for_each(systems, self.start_one), STARTS))
        for system in systems:
            system.work("clear")

    def run_jobs_alone(self, work: str, number: int) -> float:
        """fleet runs one job for each processor on each host."""
        at_once = len(os.sched_getaffinity(0))
        shares = {host: len(range(index, self.count, len(self.hosts))) for index, host in enumerate(self.hosts)}
        wait_quiet(self.hosts)
        running = [self.systemd.start_work(host, work, f"jobs{number}", share, at_once) for host, share in shares.items()]
        return float(max(self.systemd.finish_work(process) for process in running))

    def run_jobs(self, system: System, number: int) -> float:
        wait_quiet(self.hosts)
        took_s: float = system.work("jobs", f"jobs{number}", self.count)
        system.work("clear")
        return took_s

    def jobs(self) -> None:
        alone: dict[str, Callable[[int], float]] = {"systemd, a file each": partial(self.run_jobs_alone, "job_files"),
                                                    "systemd, one template": partial(self.run_jobs_alone, "jobs")}
        report(f"{self.count} short jobs", alternate(alone | for_each(self.clusters, self.run_jobs), self.rounds))

    def roll_out(self, system: System, number: int) -> float:
        at_once = max(1, self.count // 10)
        system.work("deploy", self.count, at_once, 2 * number)
        wait_quiet(self.hosts)
        took_s: float = system.work("deploy", self.count, at_once, 2 * number + 1)
        system.work("clear")
        return took_s

    def rollout(self) -> None:
        report(f"rollout of {self.count}, a tenth at a time", alternate(for_each(self.clusters, self.roll_out), self.rounds))

    def idle(self) -> None:
        print(f"idle with {self.count // 3} units; the daemon of each host, without helper processes")
        for system in self.clusters:
            system.work("deploy", self.count // 3, self.count // 3, 1000)
            wait_quiet(self.hosts)
            pids = {host: host.main_pid(system.service) for host in self.hosts}
            before = {host: (daemon_usage(host, pid)[0], time.monotonic()) for host, pid in pids.items()}
            time.sleep(IDLE_S)
            for host, pid in pids.items():
                (cpu_s, memory_mb), (before_s, begin) = daemon_usage(host, pid), before[host]
                print(f"    {system.name:8}{host.name}: {(cpu_s - before_s) / (time.monotonic() - begin) * 100:.1f} % of a core, "
                      f"{memory_mb:.0f} MB", flush=True)
            system.work("clear")

    def kill_leader(self, system: System, number: int) -> float:
        time.sleep(2)  # The servers connect to the one that was restarted.
        with system.leader_killed(self.hosts, f"written{number}") as took_s:
            return took_s

    def kill(self) -> None:
        report("the leader's process is killed: next write", alternate(for_each(self.clusters, self.kill_leader), self.rounds))

    def run(self, row: str) -> bool:
        """A row that fails does not end the others."""
        try:
            getattr(self, row)()
        except (subprocess.SubprocessError, LabError) as error:
            print(f"tools/bench: the row '{row}' has failed: {error}", file=sys.stderr, flush=True)
            for system in self.clusters:
                with suppress(subprocess.SubprocessError):
                    system.work("clear")
            return False
        return True


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/bench peers", description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--build", type=Path, required=True, help="the build directory")
    parser.add_argument("--count", type=int, default=300, help="jobs, and replicas in the rollout")
    parser.add_argument("--rounds", type=int, default=3, help="rounds of the jobs, the rollout and the kill")
    parser.add_argument("--rows", default=",".join(ROWS), help="the measurements")
    parser.add_argument("--without-nomad", action="store_true", help="measure only fleet and systemd")
    options = parser.parse_args()
    program = shutil.which("nomad")
    if program is None and not options.without_nomad:
        parser.error("nomad is not in PATH: install it, or pass --without-nomad")
    if options.count < 3 or options.rounds < 1 or not set(options.rows.split(",")) <= set(ROWS):
        parser.error(f"needs a count of at least 3, and a round; the rows are {', '.join(ROWS)}")
    with Lab(hosts=3, build=options.build.resolve()) as lab:
        cluster = Cluster(lab)
        cluster.start()
        cluster.wait_voters(3)
        clusters: list[System] = [Fleet(cluster)]
        if program is not None and not options.without_nomad:
            nomad = Nomad(lab.hosts)
            nomad.start(Path(program))
            clusters.append(nomad)
        bench = Bench(lab.hosts, clusters, options)
        passed = [bench.run(row) for row in options.rows.split(",")]
    return 0 if all(passed) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
