#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures HTTPS requests through a published name, beside HAProxy configured by hand.
It needs root. Exits with 1 below 0.9 times."""

from __future__ import annotations

import argparse
import statistics
import sys
from pathlib import Path

LAB = Path(__file__).resolve().parent.parent / "lab"
sys.path[:0] = [str(LAB), str(LAB / "harness")]

from fleet import Cluster, install_names, write_service  # type: ignore[import]  # noqa: E402
from lab import Host, Lab, exit_on_signals  # type: ignore[import]  # noqa: E402
from publishing import PUBLISH, copy_example, prepare, self_signed  # type: ignore[import]  # noqa: E402

GOAL = 0.9
DEFAULTS = "global\n maxconn 1000\ndefaults\n mode http\n timeout connect 1s\n timeout client 1m\n timeout server 1m\n"
BACKEND = "frontend web\n bind :8080\n http-request return content-type text/plain string hello\n"
BY_HAND = ("listen port{port}\n bind :{port} ssl crt /root/site.pem\n option forwardfor\n option {mode}\n"
           " server web {address}:8080\n")
PORTS = {"published": 443, "by hand": 444, "by hand, with a connection for each request": 445}


def set_up(cluster: Cluster) -> None:
    entry, other = cluster.hosts
    for host in cluster.hosts:
        prepare(host)
        install_names(host, cluster.build)
    copy_example(entry, "publish")
    entry.write("/root/site.pem", self_signed(entry, f"DNS:{entry.name}"))
    other.write("/root/web.cfg", DEFAULTS + BACKEND)
    web = write_service(entry, "web.service", {"MachineID": other.name, "Announce": "8080", "Publish": f"https://{entry.name}"},
                        "/usr/sbin/haproxy -f /root/web.cfg")
    cluster.ctl(entry, "set", "service_network=10.96.0.0/16")
    cluster.ctl(entry, "set-credential", "publish.own.site", "--file=/root/site.pem")
    cluster.ctl(entry, "apply", PUBLISH, web, timeout=180)
    entry.write("/root/hand.cfg", DEFAULTS + BY_HAND.format(port=444, mode="http-keep-alive", address=other.ip)
                + BY_HAND.format(port=445, mode="http-server-close", address=other.ip))
    entry.run(["systemd-run", "-pType=notify", "/usr/sbin/haproxy", "-Ws", "-f", "/root/hand.cfg"])
    other.run(["curl", "-skf", f"https://{entry.name}/"])


def rate(client: Host, url: str, seconds: int) -> float:
    said = client.run(["wrk", "-t1", "-c32", f"-d{seconds}", url], timeout=seconds + 30).stdout
    if "Non-2xx" in said or "Socket errors" in said:
        sys.exit(said)
    return float(said.split("Requests/sec:")[1].split()[0])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--seconds", type=int, default=5, help="of each measurement (default: 5)")
    parser.add_argument("--rounds", type=int, default=5, help="default: 5")
    options = parser.parse_args()
    exit_on_signals()
    with Lab(2, build=options.build.resolve()) as lab:
        cluster = Cluster(lab)
        cluster.start()
        set_up(cluster)
        entry, other = cluster.hosts
        rounds = [[rate(other, f"https://{entry.name}:{port}/", options.seconds) for port in PORTS.values()]
                  for _ in range(options.rounds)]
    medians = [statistics.median(rates) for rates in zip(*rounds)]
    for name, median in zip(PORTS, medians):
        print(f"{name}: {median:.0f} requests a second; published is {medians[0] / median:.2f} times that")
    return 0 if medians[0] >= GOAL * medians[1] else 1


if __name__ == "__main__":
    sys.exit(main())
