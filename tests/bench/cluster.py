#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures three real voters with thousands of simulated hosts, which use the real protocol and start no processes."""

from __future__ import annotations

import argparse
import os
import signal
import statistics
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from changes import REPLICAS_MAX, REPLICAS_OF_MANY, Changes
from meter import Meter
from voters import Api, Cluster, Failure, Voter, accepted_connections, cpu_s, end_children, enter_namespaces, print_logs, wait_for

PHASES = ("start", "idle", "list", "kill", "lose", "rollout", "boot", "jobs", "drain", "failover")
OPTIONS = [{"section": "Service", "name": "ExecStart", "value": "/bin/sleep infinity"}]
BATCH = 1000  # Units in one request, as fleetctl sends them.
EMPTY_HOSTS = 3
UNITS_MAX = 200000


class Bench:
    def __init__(self, cluster: Cluster, options: argparse.Namespace) -> None:
        self.cluster = cluster
        self.hosts = cluster.hosts
        self.options = options
        self.deadline_s: float = options.deadline
        self.unit_count = 0
        self.empty_p99_s = 0.0
        self.meter = Meter(cluster, options.perf)

    def wait_active(self, api: Api, names: list[str]) -> None:
        left, end = set(names), time.monotonic() + self.deadline_s
        while left:
            units = api.call("POST", "/wait", {"units": sorted(left)})["units"]
            left -= {unit["name"] for unit in units if unit["state"] == "active"}
            if time.monotonic() > end:
                raise Failure(f"{len(left)} units did not become active: {units[0]}")

    def starts(self, where: str) -> float:
        """Starts single units, one after the other, and waits until each is active. Returns the 99th percentile."""
        leader = self.cluster.leader
        api, times, begin_s = leader.api(), [], cpu_s(leader.process.pid)
        for _ in range(self.options.starts):
            name, begin = f"single{self.unit_count}.service", time.monotonic()
            api.call("POST", "/units", {"units": [{"name": name, "options": OPTIONS, "desiredState": "launched"}]})
            self.wait_active(api, [name])
            times.append(time.monotonic() - begin)
            self.unit_count += 1
        p99_s = statistics.quantiles(times, n=100, method="inclusive")[98]
        print(f"one more start, {where}: median {statistics.median(times) * 1000:.1f} ms, p99 {p99_s * 1000:.1f} ms; "
              f"{(cpu_s(leader.process.pid) - begin_s) / len(times) * 1000:.2f} ms of the leader's processor time")
        return p99_s

    def join(self) -> None:
        self.hosts.command(f"join {EMPTY_HOSTS}")
        self.hosts.wait("sessions", EMPTY_HOSTS, self.deadline_s)
        if "start" in self.options.phases:
            self.empty_p99_s = self.starts("empty cluster")
        with self.meter.phase("join"):
            begin = time.monotonic()
            self.hosts.command(f"join {self.options.hosts - EMPTY_HOSTS}")
            self.hosts.wait("sessions", self.options.hosts, self.deadline_s)
            print(f"{self.options.hosts} hosts have joined after {time.monotonic() - begin:.1f} s")

    def fill(self) -> None:
        each = self.options.instances
        names = [f"app{number // each}@{number % each}.service" for number in range(self.options.units)]
        batches = [names[first:first + BATCH] for first in range(0, len(names), BATCH)]
        with self.meter.phase("fill"):
            api, begin = self.cluster.leader.api(), time.monotonic()
            for batch in batches:
                templates = [{"name": name.replace("@0.", "@."), "options": OPTIONS} for name in batch if "@0." in name]
                api.call("POST", "/units", {"units": templates + [{"name": name, "desiredState": "launched"} for name in batch]})
            stored_s = time.monotonic() - begin
            self.unit_count += len(names)
            self.hosts.wait("units", self.unit_count, self.deadline_s)
            sent_s = time.monotonic() - begin
            for batch in batches:
                self.wait_active(api, batch)
            print(f"{len(names)} units: stored after {stored_s:.1f} s, placed and sent after {sent_s:.1f} s, "
                  f"reported as active after {time.monotonic() - begin:.1f} s")

    def start(self) -> None:
        with self.meter.phase("start", watches_stalls=False):
            print(f"    p99 is {self.starts('full cluster') / self.empty_p99_s:.1f} times that of the empty cluster")

    def idle(self) -> None:
        with self.meter.phase("idle", watches_stalls=False):
            pid = self.cluster.leader.process.pid
            begin, begin_s = time.monotonic(), cpu_s(pid)
            time.sleep(self.options.idle)
            print(f"idle: the leader uses {(cpu_s(pid) - begin_s) / (time.monotonic() - begin) * 100:.1f} % of a core")

    def list_units(self) -> None:
        with self.meter.phase("list"):
            begin = time.monotonic()
            done = self.cluster.leader.ctl("list-units", "--no-legend")
            took_s, lines = time.monotonic() - begin, done.stdout.count("\n")
            if lines != self.unit_count:
                raise Failure(f"list-units printed {lines} of {self.unit_count} units: {done.stderr.strip()}")
            print(f"list-units: {took_s:.2f} s")

    def start_globals(self) -> None:
        options = [*OPTIONS, {"section": "X-Fleet", "name": "Global", "value": "true"}]
        units = [{"name": f"global{number}.service", "options": options, "desiredState": "launched"}
                 for number in range(self.options.globals)]
        with self.meter.phase("globals"):
            begin = time.monotonic()
            self.cluster.leader.api().call("POST", "/units", {"units": units})
            self.hosts.wait("units", self.unit_count + len(units) * self.options.hosts, self.deadline_s)
            print(f"{len(units)} global units: sent after {time.monotonic() - begin:.1f} s")

    def write(self, voter: Voter) -> bool:
        try:
            voter.api().call("POST", "/units", {"units": [{"name": "written.service", "options": OPTIONS}]})
        except Failure:
            return False
        return True

    def kill(self) -> None:
        cluster, before, connections = self.cluster, self.hosts.command(), accepted_connections()
        print(f"the leader's memory: at most {cluster.find_leader().memory_mb('VmHWM'):.0f} MB")
        others = [voter for voter in cluster.voters if voter is not cluster.leader]
        begin_s = {pid: cpu_s(pid) for pid in [voter.process.pid for voter in others] + [self.hosts.process.pid]}
        with ExitStack() as stack:
            stack.enter_context(self.meter.profile("kill", cluster.voters))
            for voter in others:
                stack.enter_context(self.meter.stall_watch(f"kill ({voter.name})", voter))
            begin = time.monotonic()
            cluster.kill_leader()
            wait_for(lambda: self.write(others[0]), self.deadline_s, "a write")
            write_s = time.monotonic() - begin
            wait_for(lambda: self.hosts.command()["opened"] >= before["opened"] + self.options.hosts, self.deadline_s, "sessions")
            self.hosts.wait("sessions", self.options.hosts, self.deadline_s)
            sessions_s = time.monotonic() - begin
        used_s = {pid: cpu_s(pid) - seconds for pid, seconds in begin_s.items()}
        leader, after = cluster.find_leader(), self.hosts.command()
        print(f"leader killed: next write after {write_s:.2f} s, all sessions after {sessions_s:.1f} s")
        print(f"    {(accepted_connections() - connections) / self.options.hosts:.1f} connections for each host, "
              f"{cluster.elections()} elections, {after['removed'] - before['removed']} units moved")
        print(f"    processor time: simulated hosts {used_s.pop(self.hosts.process.pid):.2f} s, "
              f"new leader {used_s.pop(leader.process.pid):.2f} s, other voter {sum(used_s.values()):.2f} s")

    def lose(self) -> None:
        with self.meter.phase("lose"):
            begin = time.monotonic()
            wanted = self.unit_count + self.options.globals * (self.options.hosts - self.options.lose)
            lost = wanted - self.hosts.command(f"lose {self.options.lose}")["units"]
            self.hosts.wait("units", wanted, self.deadline_s)
            print(f"{self.options.lose} hosts lost: their {lost} units are on other hosts "
                  f"{time.monotonic() - begin - self.options.ttl:.1f} s after agent_ttl ({self.options.ttl} s)")

    def run(self) -> None:
        print("The hosts are simulated. They use the real protocol with TLS, and start no processes.")
        self.join()
        self.fill()
        changes = Changes(self.cluster, self.meter, self.options)
        for name, measure in zip(PHASES, (self.start, self.idle, self.list_units, self.kill, self.lose, changes.rollouts,
                                          changes.boot, changes.jobs, changes.drains, changes.failover)):
            if name == "kill" and self.options.globals > 0:
                self.start_globals()
            if name in self.options.phases:
                measure()
        print(f"the present leader's memory: at most {self.cluster.leader.memory_mb('VmHWM'):.0f} MB")
        self.meter.print_stalls()


def parse_options() -> argparse.Namespace:
    def names(text: str) -> list[str]:
        return [name for name in text.split(",") if name]

    parser = argparse.ArgumentParser(prog="tools/bench cluster", description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--build", type=Path, required=True, help="the build directory")
    parser.add_argument("--hosts-build", type=Path, help="another build directory for the simulated hosts")
    parser.add_argument("--hosts", type=int, default=5000, help="simulated hosts")
    parser.add_argument("--units", type=int, help="units (30 for each host)")
    parser.add_argument("--instances", type=int, default=100, help="units of each template")
    parser.add_argument("--globals", type=int, default=0, help="global units, started before the leader is killed")
    parser.add_argument("--lose", type=int, help="hosts to lose (a tenth)")
    parser.add_argument("--templates", type=int,
                        help=f"templates of {REPLICAS_OF_MANY} replicas that are rolled out at once (one for each 25 hosts)")
    parser.add_argument("--parallel", default="10%", help="UpdateParallel= of the rollouts")
    parser.add_argument("--drain", type=int, help="hosts that are booted or drained together (a twentieth)")
    parser.add_argument("--jobs", type=int, help="jobs (one for each host)")
    parser.add_argument("--starts", type=int, default=300, help="single starts in each cluster")
    parser.add_argument("--idle", type=float, default=10, help="seconds to idle")
    parser.add_argument("--ttl", type=int, default=10, help="agent_ttl in seconds")
    parser.add_argument("--deadline", type=float, default=300, help="seconds that each step may take")
    parser.add_argument("--phases", type=names, default=",".join(PHASES), help="the phases after join and fill")
    parser.add_argument("--perf", type=names, default="",
                        help="steps to profile, as the list of stalls names them, into perf-NAME.data")
    parser.add_argument("--keep", type=Path, help="a new directory in which the voters' data and logs remain")
    options = parser.parse_args()
    options.units = 30 * options.hosts if options.units is None else options.units
    options.lose = options.hosts // 10 if options.lose is None else options.lose
    options.drain = max(options.hosts // 20, 1) if options.drain is None else options.drain
    room = max(UNITS_MAX - options.units - options.units // max(options.instances, 1) - 2 * options.starts - 2 * REPLICAS_MAX, 0)
    options.jobs = min(options.hosts, room // 2) if options.jobs is None else options.jobs
    if options.templates is None:
        options.templates = min(options.hosts // 25, room // 2 // (REPLICAS_OF_MANY + 1))
    if options.hosts < EMPTY_HOSTS or options.starts < 2 or options.instances < 1 or 3 * options.lose >= options.hosts:
        parser.error("needs at least 3 hosts, 2 starts and 1 instance, and may lose less than a third of the hosts")
    if {"drain", "failover"} & set(options.phases) and not 0 < 2 * options.drain + 1 < options.hosts - options.lose:
        parser.error("the drains need more hosts, or a smaller --drain")
    if not set(options.phases) <= set(PHASES):
        parser.error(f"the phases are {', '.join(PHASES)}")
    return options


def main() -> int:
    options = parse_options()
    enter_namespaces()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    sys.stdout = os.fdopen(sys.stdout.fileno(), "w", buffering=1, closefd=False)
    with tempfile.TemporaryDirectory(prefix="fleet-bench.", dir="/var/tmp") as scratch:
        directory = Path(scratch) if options.keep is None else options.keep.resolve()
        directory.mkdir(exist_ok=options.keep is None)
        try:
            cluster = Cluster(options.build.resolve(), (options.hosts_build or options.build).resolve(), directory,
                              {"agent_ttl": f"{options.ttl}s"})
            Bench(cluster, options).run()
        except Failure as failure:
            print(f"tools/bench: {failure}", file=sys.stderr)
            print_logs(directory, 8)
            return 1
        finally:
            end_children()
    return 0


if __name__ == "__main__":
    sys.exit(main())
