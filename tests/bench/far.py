#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures a laptop that is far from two lab hosts, by ssh and by HTTPS: the round trips beyond the login, and the bytes. The row
"fast" compares an upload without any delay with that of 3.2.0. Exits with 1 if a goal is missed.
It needs root, and Quadlet: on Debian 12, run it by "tests/lab/release.py trixie"."""

from __future__ import annotations

import argparse
import statistics
import sys
from pathlib import Path

LAB = Path(__file__).resolve().parent.parent / "lab"
sys.path[1:1] = [str(LAB), str(LAB / "harness")]

import debs  # type: ignore[import]  # noqa: E402
from containers import write_bytes, write_quadlet  # type: ignore[import]  # noqa: E402
from far_laptop import API_PORT, GOALS, WAYS, Application, Cost, FarLaptop  # type: ignore[import]  # noqa: E402
from fleet import Cluster  # type: ignore[import]  # noqa: E402
from lab import Lab, exit_on_signals  # type: ignore[import]  # noqa: E402
from real_applications import real_image  # type: ignore[import]  # noqa: E402
from test_versions import LEVEL_14, previous_build  # type: ignore[import]  # noqa: E402
from testing import NotHere  # type: ignore[import]  # noqa: E402

ROWS = ("commands", "upload", "fast")
UPLOAD_RATIO = 1.2
KB, MB = 1000, 1000_000


def login_round_trips(laptop: FarLaptop, way: str) -> int:
    """The fewest of three logins: one of ssh's may take a round trip more."""
    costs: list[Cost] = [laptop.ctl(way, "list-settings") for _ in range(3)]
    return int(min(cost.round_trips - len(cost.requests) for cost in costs))


def commands(laptop: FarLaptop, sizes: list[int]) -> bool:
    logins, is_met = {way: login_round_trips(laptop, way) for way in WAYS}, True
    counts: dict[tuple[str, str], int] = {}  # With the fewest services.
    print("round trips of the login: " + "; ".join(f"{count} by {way}" for way, count in logins.items()))
    for size in sorted(sizes):
        application = Application(laptop, f"app{size}", size)
        laptop.ctl("HTTPS", f"apply {application.file}")
        for way in WAYS:
            print(f"{size} services, by {way}")
            for row, cost in application.measure(way).items():
                count = cost.round_trips - logins[way] - cost.polls
                meets = count <= min(GOALS[row], counts.setdefault((way, row), count))
                print(f"    {row}: {count} round trips, and {cost.polls} while it waits; {cost.sent / KB:.0f} kB sent, "
                      f"{cost.received / KB:.0f} kB received; {cost.took_s:.1f} s{'' if meets else ' MISSED'}", flush=True)
                is_met &= meets
        laptop.ctl("HTTPS", f"destroy {application.name}/")
    return is_met


def upload(laptop: FarLaptop, way: str, uplink_mbit: int) -> bool:
    """The image is WordPress with Apache and PHP. The time is the upload's own, without the build and the start."""
    base, host = laptop.registry.push("wordpress:1", real_image("wordpress")), laptop.host
    host.write("/root/blog/src/Containerfile", f"FROM {base}\nCMD sleep infinity\n")
    write_quadlet(host, "blog/blog.build", "SetWorkingDirectory=src")
    write_quadlet(host, "blog/blog.container", "Image=blog.build")
    debs.install(host, "zstd")
    host.run(["podman", "pull", "-q", base], timeout=1800)
    size, floor = (int(host.run(["bash", "-eo", "pipefail", "-c", f"podman save -q {base} | {pack} | wc -c"],
                                timeout=1800).stdout) for pack in ("cat", "zstd -3"))
    floor_s = floor * 8 / (uplink_mbit * MB)
    cost = laptop.ctl(way, "apply --no-block blog/")
    meets = cost.sent <= UPLOAD_RATIO * floor and cost.sending_s <= UPLOAD_RATIO * floor_s
    print(f"the first upload of an image of {size / MB:.0f} MB, by {way}\n"
          f"    zstd -3: {floor / MB:.0f} MB, which take {floor_s:.0f} s on the uplink\n"
          f"    fleet: {cost.sent / MB:.0f} MB, {cost.sent / floor:.2f} times as many; {cost.sending_s:.0f} s, "
          f"{cost.sending_s / floor_s:.2f} times as long; {len(cost.requests)} requests{'' if meets else ' MISSED'}", flush=True)
    return bool(meets)


def near_upload_s(build: Path, image: bytes) -> float:
    """By HTTPS from the next host, to a new cluster, which has none of the image's chunks."""
    with Lab(2, build=build) as lab:
        server, client = lab.hosts
        cluster = Cluster(lab, {"api_listen": f"0.0.0.0:{API_PORT}"}, hosts=[server])
        cluster.start()
        client.install(build / "fleetctl/fleetctl", "/usr/bin/fleetctl")
        certificate = cluster.ctl(server, "client-cert", "laptop", "--role=operator", "--file=-").stdout
        client.write("/root/laptop.pem", certificate, 0o600)
        client.write("/root/app/app.service", "[Service]\nExecStart=ls %Y/image.tar\n")
        write_bytes(client, "/root/app/image.tar", image)
        client.run(["sync", "/root/app/image.tar"], timeout=600)
        begin, end = map(float, client.run(["bash", "-ec", (
            f"begin=$EPOCHREALTIME; fleetctl --endpoint=https://{server.ip}:{API_PORT} --cert-file=/root/laptop.pem "
            "submit /root/app/app.service >&2; echo $begin $EPOCHREALTIME")], timeout=600).stdout.split())
        return end - begin


def fast(build: Path, pairs: int) -> bool:
    """Each version is both client and server. They run by turns, and a loss within the older one's spread is none."""
    image, old = b"".join(real_image("wordpress").blobs.values()), previous_build(LEVEL_14)
    times: dict[Path, list[float]] = {old: [], build: []}
    for pair in range(pairs):
        for one in (old, build) if pair % 2 == 0 else (build, old):
            times[one].append(near_upload_s(one, image))
    before_s, now_s = statistics.median(times[old]), statistics.median(times[build])
    meets = now_s - before_s <= max(times[old]) - min(times[old])
    print(f"the first upload of an image of {len(image) / MB:.0f} MB on a fast network, by HTTPS\n"
          f"    {LEVEL_14}: {before_s:.2f} s ({min(times[old]):.2f} to {max(times[old]):.2f})\n"
          f"    this tree: {now_s:.2f} s ({min(times[build]):.2f} to {max(times[build]):.2f}), "
          f"{now_s / before_s:.2f} times as long{'' if meets else ' MISSED'}", flush=True)
    return meets


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/bench far", description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=ROWS)
    parser.add_argument("--services", nargs="+", type=int, default=[4, 40], help="of each application (default: 4 40)")
    parser.add_argument("--round-trip", type=int, default=100, help="in ms (default: 100)")
    parser.add_argument("--uplink", type=int, default=20, help="in Mbit/s (default: 20)")
    parser.add_argument("--turns", type=int, default=5, help="of each version in the row fast (default: 5)")
    options = parser.parse_args()
    exit_on_signals()
    is_met = True
    if "commands" in options.rows:
        with Lab(3, build=options.build.resolve()) as lab:
            is_met &= commands(FarLaptop(lab, options.round_trip, options.uplink), options.services)
    for way in WAYS if "upload" in options.rows else ():
        with Lab(2, build=options.build.resolve()) as lab:  # A new cluster has none of the image's chunks.
            is_met &= upload(FarLaptop(lab, options.round_trip, options.uplink), way, options.uplink)
    if "fast" in options.rows:
        is_met &= fast(options.build.resolve(), options.turns)
    return 0 if is_met else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except NotHere as error:
        sys.exit(f"tools/bench: {error}")
