# SPDX-License-Identifier: Apache-2.0
"""What a step of cluster.py costs the leader: processor time, memory, the longest stall of its loop, and a profile."""

from __future__ import annotations

import multiprocessing
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from multiprocessing.connection import Connection
from pathlib import Path

from voters import Cluster, Voter, cpu_s

PING_PAUSE_S = 0.02


@dataclass
class Stalls:
    longest_s: float = 0.0
    busiest_s: float = 0.0  # The most processor time of the loop during one wait,
    window: str = ""  # and when that was, for "perf report --time".


def ping(voter: Voter, owner: Connection) -> None:
    """Sends requests that the voter's loop serves itself, until the owner asks for the stalls."""
    api, stalls = voter.api(), Stalls()
    schedstat = Path(f"/proc/{voter.process.pid}/schedstat")
    while not owner.poll(PING_PAUSE_S):
        before_ns, begin = int(schedstat.read_text().split()[0]), time.monotonic()
        api.call("GET", "/status")
        end, used_s = time.monotonic(), (int(schedstat.read_text().split()[0]) - before_ns) / 1e9
        stalls.longest_s = max(stalls.longest_s, end - begin)
        if used_s > stalls.busiest_s:
            stalls.busiest_s, stalls.window = used_s, f"{begin:.3f},{end:.3f}"
    owner.send(stalls)


class Meter:
    def __init__(self, cluster: Cluster, profiled: list[str]) -> None:
        self.cluster = cluster
        self.profiled = profiled
        self.stalls: dict[str, Stalls] = {}

    @contextmanager
    def stall_watch(self, name: str, voter: Voter) -> Iterator[None]:
        ours, theirs = multiprocessing.Pipe()
        pinger = multiprocessing.Process(target=ping, args=(voter, theirs), daemon=True)
        pinger.start()
        theirs.close()
        try:
            yield
            ours.send(None)
            self.stalls[name] = ours.recv()
        finally:
            pinger.kill()
            pinger.join()

    @contextmanager
    def profile(self, name: str, voters: list[Voter]) -> Iterator[None]:
        if name not in self.profiled:
            yield
            return
        perf = subprocess.Popen(["perf", "record", "-q", "-F", "299", "--call-graph=dwarf", "--clockid=monotonic", "-p",
                                 ",".join(str(voter.process.pid) for voter in voters), "-o", f"perf-{name}.data"])
        try:
            yield
        finally:
            perf.send_signal(signal.SIGINT)
            perf.wait()

    @contextmanager
    def phase(self, name: str, watches_stalls: bool = True) -> Iterator[None]:
        """Prints what the phase has cost the leader."""
        leader, hosts = self.cluster.find_leader(), self.cluster.hosts
        begin_s, hosts_begin_s = cpu_s(leader.process.pid), hosts.cpu_s()
        with ExitStack() as stack:
            stack.enter_context(self.profile(name, [leader]))
            if watches_stalls:
                stack.enter_context(self.stall_watch(name, leader))
            yield
        print(f"    processor time: leader {cpu_s(leader.process.pid) - begin_s:.2f} s, simulated hosts "
              f"{hosts.cpu_s() - hosts_begin_s:.2f} s; the leader has {leader.memory_mb('VmRSS'):.0f} MB")

    def print_stalls(self) -> None:
        print("longest stall of the loop (and most processor time in one stall):")
        for name, stalls in self.stalls.items():
            window = f"; perf report --time {stalls.window}" if name.split()[0] in self.profiled else ""
            print(f"    {name}: {stalls.longest_s * 1000:.0f} ms ({stalls.busiest_s * 1000:.0f} ms){window}")
