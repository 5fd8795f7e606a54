#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures run --pipe beside socat with TLS, and exec beside ssh. It needs root. Exits with 1 if a goal is missed."""

from __future__ import annotations

import argparse
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median

LAB = Path(__file__).resolve().parent.parent / "lab"
sys.path[:0] = [str(LAB), str(LAB / "harness")]

import test_remote  # type: ignore[import]  # noqa: E402
from files import GROWTH_MAX_MB, describe, memory_mb, timed  # noqa: E402
from fleet import Cluster, write_service  # type: ignore[import]  # noqa: E402
from lab import Host, Lab, exit_on_signals, wait_until  # type: ignore[import]  # noqa: E402
from witness import fleetd_pid  # type: ignore[import]  # noqa: E402

MIB = 1024 * 1024
SOCAT = "socat -b 131072 -t 60"  # Its default buffer of 8 KiB would be a low bar.
SHORT_ROUNDS = 5  # Starts and commands for each round of transfers.


def compare(what: str, times: list[float], floor_name: str, floor: list[float], limit: float) -> bool:
    ratio = median(times) / median(floor)
    print(f"{what}: {describe(times)}, {ratio:.2f} times {floor_name}: {describe(floor)}{'' if ratio <= limit else '  MISSED'}")
    return ratio <= limit


def prepare(cluster: Cluster, home: Host, size_mib: int) -> None:
    """Both ways have the same programs at their ends. The sink fails unless it gets all bytes."""
    for host in cluster.hosts:
        host.write("/root/source", f"#!/bin/sh\nexec dd if=/dev/zero bs=128K count={size_mib * 8} status=none\n", 0o755)
        host.write("/root/sink", f"#!/bin/sh\ntest $(wc -c) = {size_mib * MIB} && echo complete\n", 0o755)
    cluster.ctl(home, "client-cert", "socat", "--role=viewer", "--file=/root/socat.pem")
    for port, program in ((7001, "sink"), (7002, "source")):
        home.run(["systemd-run", *SOCAT.split(), f"OPENSSL-LISTEN:{port},fork,cert=/root/socat.pem,verify=0",
                  f"EXEC:/root/{program}"])
        wait_until(lambda: home.run(["ss", "-Hltn", f"sport = :{port}"]).stdout, 20, "socat")
    cluster.ctl(home, "start", write_service(home, "box.service", {"MachineID": home.machine_id}))


def measure(cluster: Cluster, size_mib: int, rounds: int) -> bool:
    client, home = cluster.others_of(cluster.wait_leader())
    prepare(cluster, home, size_mib)
    pipe, tls = f"fleetctl run -q --pipe --machine={home.name}", f"{SOCAT} - OPENSSL:{home.ip}"
    transfers = {"input": [f"/root/source | {way} | grep complete" for way in (f"{pipe} /root/sink", f"{tls}:7001,verify=0")],
                 "output": [f"{way} </dev/null | /root/sink" for way in (f"{pipe} /root/source", f"{tls}:7002,verify=0")]}
    starts: list[float] = []

    def start_a_unit() -> None:
        path = write_service(client, f"small-{len(starts)}.service", {"MachineID": home.machine_id, "ReserveMemory": "1M"})
        starts.append(timed(client, f"fleetctl start {path}"))

    def race(what: str, scripts: list[str], floor_name: str, count: int, limit: float) -> bool:
        times = [timed(client, script) for script in scripts * count]
        return compare(what, times[0::2], floor_name, times[1::2], limit)

    usual = SHORT_ROUNDS * rounds
    for _ in range(usual):
        start_a_unit()
    before_mb = {host: memory_mb(host, "VmRSS") for host in cluster.hosts}
    for host in cluster.hosts:
        host.run(["sh", "-c", f"echo 5 >/proc/{fleetd_pid(host)}/clear_refs"])  # Resets VmHWM.
    met = [race(f"{size_mib} MiB of {name}", scripts, "direct TLS", rounds, 1.5) for name, scripts in transfers.items()]
    with ThreadPoolExecutor() as pool:
        transfer = pool.submit(timed, client, "; ".join(scripts[0] for scripts in transfers.values()))
        while not transfer.done():
            start_a_unit()
        transfer.result()
    met.append(compare("a unit's start meanwhile", starts[usual:], "the usual", starts[:usual], 2))
    growth_mb = max(memory_mb(host, "VmHWM") - before_mb[host] for host in cluster.hosts)
    met.append(growth_mb <= GROWTH_MAX_MB)
    print(f"the most that a fleetd has grown: {growth_mb:.1f} MB{'' if met[-1] else '  MISSED'}")
    ssh = f"ssh -n -o UserKnownHostsFile={test_remote.FOLDER}/known {home.ip} true"
    met.append(race("exec of true", ["fleetctl exec box true </dev/null", ssh], "ssh", usual, 1))
    return all(met)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--size", type=int, default=1024, help="of each transfer, in MiB (default: 1024)")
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
