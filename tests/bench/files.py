#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures how a large program reaches three lab hosts, beside scp. It needs root. Exits with 1 if a goal is missed."""

from __future__ import annotations

import argparse
import statistics
import subprocess
import sys
from pathlib import Path

LAB = Path(__file__).resolve().parent.parent / "lab"
sys.path[:0] = [str(LAB), str(LAB / "harness")]

import test_remote  # type: ignore[import]  # noqa: E402
from fleet import Cluster, write_service  # type: ignore[import]  # noqa: E402
from lab import Host, Lab, exit_on_signals, wait_until  # type: ignore[import]  # noqa: E402
from witness import fleetd_pid  # type: ignore[import]  # noqa: E402

MB = 1000 * 1000
PROGRAM = "/root/app/bin/sleep"
UNIT = "[Service]\nType=exec\nExecStart=%Y/bin/sleep infinity\n[X-Fleet]\nGlobal=yes\n"
USUAL_STARTS = 15
GROWTH_MAX_MB = 20


def timed(host: Host, script: str) -> float:
    """Seconds by the host's own shell, without the time to enter the host."""
    said = host.run(["bash", "-ec", f"begin=$EPOCHREALTIME; {{ {script}; }} >&2; echo $begin $EPOCHREALTIME"], timeout=600).stdout
    begin, end = map(float, said.split())
    return end - begin


def memory_mb(host: Host, field: str) -> float:
    lines = host.read(f"/proc/{fleetd_pid(host)}/status").splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(f"{field}:")) * 1024 / MB


class Bench:
    def __init__(self, cluster: Cluster, size_mb: int) -> None:
        self.cluster = cluster
        self.size_mb = size_mb
        self.client, self.other = cluster.others_of(cluster.wait_leader())
        self.starts = 0
        self.client.write("/root/app/app.service", UNIT)

    def new_program(self) -> None:
        """Removes the previous round's unit, so that each round measures a first start."""
        self.cluster.ctl(self.client, "destroy", "app.service", check=False)
        self.client.run(["sh", "-ec", f"mkdir -p /root/app/bin; cp /bin/sleep {PROGRAM}; head -c {self.size_mb * MB} "
                         f"/dev/urandom >>{PROGRAM}; truncate -s {self.size_mb * MB} {PROGRAM}; sync {PROGRAM}"], timeout=600)

    def scp(self) -> float:
        took_s = timed(self.client, "; ".join(f"scp -q -O {PROGRAM} {host.ip}:/root/copy" for host in self.cluster.hosts))
        for host in self.cluster.hosts:
            host.run(["rm", "/root/copy"])
        return took_s

    def start_another_unit(self) -> float:
        self.starts += 1
        return timed(self.other, f"fleetctl start {write_service(self.other, f'small-{self.starts}.service')}")

    def starts_during_a_transfer(self) -> list[float]:
        transfer = self.client.popen(["fleetctl", "start", "/root/app/app.service"], stdout=subprocess.DEVNULL,
                                     stderr=subprocess.DEVNULL)
        times = []
        while transfer.poll() is None:
            times.append(self.start_another_unit())
        if transfer.returncode != 0:
            sys.exit("the program could not be started")
        return times

    def pieces_sent_again(self) -> int:
        return self.cluster.ctl(self.client, "--debug", "apply", "/root/app").stderr.count("POST /fleet/v1/uploads")


def describe(times_s: list[float]) -> str:
    return f"{1000 * statistics.median(times_s):.0f} ms ({1000 * min(times_s):.0f} to {1000 * max(times_s):.0f})"


def measure(cluster: Cluster, size_mb: int, rounds: int) -> bool:
    bench = Bench(cluster, size_mb)
    usual = [bench.start_another_unit() for _ in range(USUAL_STARTS)]
    before_mb = {host: memory_mb(host, "VmRSS") for host in cluster.hosts}
    for host in cluster.hosts:
        host.run(["sh", "-c", f"echo 5 >/proc/{fleetd_pid(host)}/clear_refs"])  # Resets VmHWM.
    scp, fleet, during = [], [], []
    for _ in range(rounds):
        bench.new_program()
        scp.append(bench.scp())
        fleet.append(timed(bench.client, "fleetctl start /root/app/app.service"))
        wait_until(lambda: len(cluster.where_truly("app.service")) == 3, 1, "the program to run on all hosts")
    for _ in range(rounds):
        bench.new_program()
        during += bench.starts_during_a_transfer()
    again = bench.pieces_sent_again()
    growth_mb = max(memory_mb(host, "VmHWM") - before_mb[host] for host in cluster.hosts)
    copy_ratio = statistics.median(fleet) / statistics.median(scp)
    start_ratio = statistics.median(during) / statistics.median(usual)
    print(f"scp of {size_mb} MB to three hosts, one after the other: {describe(scp)}")
    print(f"the start of a small unit, usually: {describe(usual)}")
    results = [
        (f"fleetctl start, until it runs on three hosts: {describe(fleet)}, {copy_ratio:.2f} times scp", copy_ratio <= 2),
        (f"the start of a small unit meanwhile: {describe(during)}, {start_ratio:.2f} times as long", start_ratio <= 2),
        (f"pieces that an apply of the unchanged program sends: {again}", again == 0),
        (f"the most that a fleetd has grown: {growth_mb:.1f} MB", growth_mb <= GROWTH_MAX_MB),
    ]
    for text, met in results:
        print(f"{text}{'' if met else '  MISSED'}")
    return all(met for _, met in results)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--size", type=int, default=100, help="of the program, in MB (default: 100)")
    parser.add_argument("--rounds", type=int, default=3, help="default: 3")
    options = parser.parse_args()
    exit_on_signals()
    with Lab(3, build=options.build.resolve()) as lab:
        cluster = Cluster(lab)
        cluster.start()
        cluster.wait_voters(3)
        test_remote.prepare(cluster)
        return 0 if measure(cluster, options.size, options.rounds) else 1


if __name__ == "__main__":
    sys.exit(main())
