#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures what RestrictServices=yes or AllPorts=yes adds to a container's start and to a connection, on one lab host. Exits with
1 if a goal is missed. It needs root and Quadlet: on Debian 12, run it by "tests/lab/release.py trixie"."""

from __future__ import annotations

import argparse
import statistics
import sys
import time
from collections.abc import Callable
from pathlib import Path

LAB = Path(__file__).resolve().parent.parent / "lab"
sys.path[1:1] = [str(LAB), str(LAB / "harness")]

from fleet import Cluster  # type: ignore[import]  # noqa: E402
from lab import Lab, exit_on_signals, wait_until  # type: ignore[import]  # noqa: E402
from processor_time import Meter  # type: ignore[import]  # noqa: E402
from test_private_ports import ctl, service_address, write_server  # type: ignore[import]  # noqa: E402
from test_restrictions import Client, prepare  # type: ignore[import]  # noqa: E402
from testing import NotHere  # type: ignore[import]  # noqa: E402

START_RATIO, CONNECTION_RATIO = 1.15, 1.05
ALL_PORTS_START_RATIO = 1.05
VALUES = ("no", "yes")

# One process is client and server, so that the scheduler adds no noise. Its sockets are in the networks of the given processes.
# Each client is "PID:PORT", and they take turns. For each, it prints the median time of a connection with one request and
# response.
CONNECT = """
import os, socket, statistics, sys, time
address, server, *words = sys.argv[1:]
clients = [(word.split(":")[0], int(word.split(":")[1])) for word in words]
networks = {pid: open(f"/proc/{pid}/ns/net") for pid in (server, *dict(clients))}
os.setns(networks[server])
listeners = {port: socket.create_server(("", port)) for port in {port for _, port in clients}}
times = {client: [] for client in clients}
for pid, port in clients * 5000:
    os.setns(networks[pid])
    begin = time.perf_counter()
    with socket.create_connection((address, port), 10) as client, listeners[port].accept()[0] as accepted:
        client.send(b"?")
        accepted.send(accepted.recv(1))
        client.recv(1)
    times[pid, port].append(time.perf_counter() - begin)
print(*map(statistics.median, times.values()))
"""


def report(what: str, without_s: float, with_s: float) -> float:
    print(f"{what}: {without_s * 1000:.4g} ms without the option, {with_s * 1000:.4g} ms with it, "
          f"{with_s / without_s:.2f} times as long")
    return with_s / without_s


def compare_starts(cluster: Cluster, meter: Meter, what: str, rounds: int, undo: Callable[[str], object]) -> float:
    def start(value: str) -> tuple[float, float]:
        used_s, begin_s = meter.total_s(), time.perf_counter()
        ctl(cluster, "start", f"/root/{value}.container")
        took = time.perf_counter() - begin_s, meter.total_s() - used_s
        undo(value)
        return took

    # The kinds take turns to be first, because a start also pays for the rest of the stop before it.
    turns = [{value: start(value) for value in VALUES[::(-1) ** turn]} for turn in range(rounds)]
    columns = [[turn[value] for turn in turns] for value in VALUES]
    report(f"{what}, processor time", *(statistics.median(used_s for _, used_s in column) for column in columns))
    return report(what, *(statistics.median(took_s for took_s, _ in column) for column in columns))


def measure(cluster: Cluster, meter: Meter, rounds: int, later_rounds: int, all_ports: bool) -> list[str]:
    """Returns the goals that are missed. A container of each kind runs all the time, as on a host in use.

    With 'all_ports', all containers are restricted, and the connections go to an announced port and through the gate.
    """
    def destroy(name: str) -> None:
        ctl(cluster, "destroy", name)
        wait_until(lambda: len(list(host.root.glob("etc/containers/networks/fleet-*"))) == 1, 30, "its network to be removed")

    [host] = cluster.hosts
    image = prepare(cluster)
    ctl(cluster, "start", write_server(cluster, "db", image, host, [], "Announce=7000", "RestrictServices=yes",
                                       f"AllPorts={VALUES[all_ports]}"),
        write_server(cluster, "other", image, host))
    for value in VALUES:
        write_server(cluster, value, image, host, ["StopSignal=KILL"], "Needs=db", "Announce=8080", "DynamicPort=yes",
                     *(["RestrictServices=yes", f"AllPorts={value}"] if all_ports else [f"RestrictServices={value}"]))
    start_ratio = ALL_PORTS_START_RATIO if all_ports else START_RATIO
    rows: list[tuple[str, int, Callable[[str], object]]] = [
        ("the first start on a host", rounds, destroy), ("a later start", later_rounds, lambda name: ctl(cluster, "stop", name))]
    ratios = {what: compare_starts(cluster, meter, what, count, undo) / start_ratio for what, count, undo in rows}
    ctl(cluster, "start", *VALUES)
    server, first, second = (Client(host, name).pid for name in ("db", *VALUES))
    clients = [f"{first}:7000", f"{second}:{7001 if all_ports else 7000}"]
    times = host.run(["python3", "-c", CONNECT, service_address(host, "db"), server, *clients], timeout=120).stdout
    ratios["a connection"] = report("a connection", *map(float, times.split())) / CONNECTION_RATIO
    return [what for what, ratio in ratios.items() if ratio > 1]


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/bench restrictions", description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--rounds", type=int, default=15, help="first starts of each kind (default: 15)")
    parser.add_argument("--later-rounds", type=int, default=100, help="later starts of each kind (default: 100)")
    parser.add_argument("--all-ports", action="store_true", help="measure AllPorts= instead of RestrictServices=")
    options = parser.parse_args()
    exit_on_signals()
    meter = Meter()
    with Lab(1, build=options.build.resolve()) as lab:
        cluster = Cluster(lab)
        cluster.start()
        missed = measure(cluster, meter, options.rounds, options.later_rounds, options.all_ports)
    if missed:
        print(f"MISSED: {', '.join(missed)}")
    return 1 if missed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except NotHere as error:
        sys.exit(f"tools/bench: {error}")
