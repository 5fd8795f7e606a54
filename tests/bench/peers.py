#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures fleet, systemd alone, and Nomad (from PATH) on the same three lab hosts, in alternating order. Needs root."""

from __future__ import annotations

import argparse
import os
import shutil
import statistics
import sys
import time
from collections.abc import Callable
from pathlib import Path

from lab_systems import Cluster, Fleet, Host, Lab, Nomad, System

ROWS = ("one", "jobs", "rollout", "idle", "kill")
STARTS = 15
IDLE_S = 10


def alternate(systems: list[System], rounds: int, measure: Callable[[System, int], float]) -> dict[str, list[float]]:
    """Each round begins with another system."""
    times: dict[str, list[float]] = {system.name: [] for system in systems}
    for number in range(rounds):
        first = number % len(systems)
        for system in systems[first:] + systems[:first]:
            times[system.name].append(measure(system, number))
    return times


def report(title: str, times: dict[str, list[float]]) -> None:
    """The ratios are to the first system."""
    base = statistics.median(next(iter(times.values())))
    print(title)
    for name, values in times.items():
        median = statistics.median(values)
        print(f"    {name:8}{median:8.3f} s ({min(values):.3f} to {max(values):.3f}), {median / base:.2f} times", flush=True)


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

    def one(self) -> None:
        systems = [self.systemd, *self.clusters]
        report("start one new unit", alternate(systems, STARTS, lambda system, number: system.work("one", f"one{number}")))
        for system in systems:
            system.work("clear")

    def run_jobs(self, system: System, number: int) -> float:
        if system is self.systemd:  # fleet runs one job for each processor on each host.
            share, at_once = self.count // len(self.hosts), len(os.sched_getaffinity(0))
            running = [system.start_work(host, "jobs", f"jobs{number}", share, at_once) for host in self.hosts]
            return float(max(system.finish_work(process) for process in running))
        took_s: float = system.work("jobs", f"jobs{number}", self.count)
        system.work("clear")
        return took_s

    def jobs(self) -> None:
        report(f"{self.count} short jobs", alternate([self.systemd, *self.clusters], self.rounds, self.run_jobs))

    def roll_out(self, system: System, number: int) -> float:
        at_once = max(1, self.count // 10)
        system.work("deploy", self.count, at_once, 2 * number)
        took_s: float = system.work("deploy", self.count, at_once, 2 * number + 1)
        system.work("clear")
        return took_s

    def rollout(self) -> None:
        report(f"rollout of {self.count}, a tenth at a time", alternate(self.clusters, self.rounds, self.roll_out))

    def idle(self) -> None:
        print(f"idle with {self.count // 3} units; the daemon of each host, without helper processes")
        for system in self.clusters:
            system.work("deploy", self.count // 3, self.count // 3, 1000)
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
        report("the leader's process is killed: next write", alternate(self.clusters, self.rounds, self.kill_leader))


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
        for row in options.rows.split(","):
            getattr(bench, row)()
    return 0


if __name__ == "__main__":
    sys.exit(main())
