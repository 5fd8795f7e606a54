#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures fleetctl setup on three lab hosts beside the installation of their packages, and a remote status beside ssh. Exits
with 1 if a goal is missed. It needs root."""

from __future__ import annotations

import argparse
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

LAB = Path(__file__).resolve().parent.parent / "lab"
sys.path[1:1] = [str(LAB), str(LAB / "harness")]

from lab import Lab, exit_on_signals  # type: ignore[import]  # noqa: E402
from processor_time import Meter  # type: ignore[import]  # noqa: E402
from servers import BASE_PACKAGES, PODMAN, apt_install, laptop, rent, rented  # type: ignore[import]  # noqa: E402
from systems import root_of  # type: ignore[import]  # noqa: E402

EXTRA_S, STATUS_RATIO, ROUNDS = 15, 1.2, 15


def measure_setup(lab: Lab, meter: Meter, packages: list[str]) -> float:
    """Returns how much longer setup takes than the packages alone."""
    def report(what: str, begin_s: float, used_s: float) -> float:
        took_s = time.perf_counter() - begin_s
        print(f"{what}: {took_s:.1f} s, with {meter.total_s() - used_s:.1f} s of processor time")
        return took_s

    with ThreadPoolExecutor(3) as pool:
        for caches in ("cold", "warm"):  # setup finds them warm, too.
            begin = time.perf_counter(), meter.total_s()
            list(pool.map(lambda host: apt_install(host, *packages), lab.hosts[:3]))
            floor_s = report(f"the packages in parallel, with {caches} caches", *begin)
            list(pool.map(lambda host: host.run(["apt-get", "-y", "autopurge", *packages], timeout=600), lab.hosts[:3]))
    begin = time.perf_counter(), meter.total_s()
    laptop(lab, "fleetctl setup root@node1 root@node2 root@node3")
    return report("setup", *begin) - floor_s


def measure_status(lab: Lab) -> float:
    def took_ms(command: str) -> float:
        return int(laptop(lab, f"begin=$(date +%s%N); {command} >/dev/null; echo $(($(date +%s%N) - begin))")) / 1e6

    laptop(lab, "rm -f .ssh/config")  # With ssh's default key exchange.
    ssh, status = zip(*[(took_ms("ssh root@node1 true"), took_ms("fleetctl status")) for _ in range(ROUNDS)])
    ratio = float(statistics.median(status) / statistics.median(ssh))
    print(f"a remote status: {statistics.median(status):.0f} ms, {ratio:.2f} times as long as ssh HOST true")
    return ratio


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/bench setup", description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--release", choices=("bookworm", "trixie"), default="trixie", help="of the hosts (default: trixie)")
    options = parser.parse_args()
    exit_on_signals()
    meter = Meter()
    roots = {number: root_of(name) for number, name in rented(options.release, 3).items()}
    with Lab(4, build=options.build.resolve(), roots=roots) as lab:
        rent(lab, options.release)
        goals = {"setup": measure_setup(lab, meter, BASE_PACKAGES + (PODMAN if options.release == "trixie" else [])) <= EXTRA_S,
                 "a remote status": measure_status(lab) <= STATUS_RATIO}
    for goal in (goal for goal, is_met in goals.items() if not is_met):
        print(f"MISSED: {goal}")
    return 0 if all(goals.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
