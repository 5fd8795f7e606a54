#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures HTTPS requests through a published name, and a published TCP port, beside HAProxy configured by hand.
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
# Both keep their connections to the instance's own address for ever. The first has the usual rules of a public site.
BY_HAND = """frontend site
 bind :81
 bind :444 ssl crt /root/site.pem alpn h2,http/1.1
 acl challenge path_beg /.well-known/acme-challenge/
 http-request redirect scheme https unless {{ ssl_fc }} || challenge
 http-request del-header x-forwarded- -m beg
 http-request del-header forwarded
 http-request del-header x-real-ip
 http-request set-header X-Forwarded-Proto https
 use_backend acme if challenge
 use_backend web if {{ req.hdr(host),field(1,:) -i {name} }}
frontend bare
 bind :445 ssl crt /root/site.pem
 default_backend web
listen tcp
 mode tcp
 bind :2223
 server web {address}:8080
backend acme
backend web
 option forwardfor
 server web {address}:8080
"""
PORTS = {"published": 443, "by hand": 444, "by hand, without any rule": 445}
TCP_PORTS = {"published": 2222, "by hand": 2223}
# The scheme, the ports, and the script of wrk. A TCP port passes the requests on unread.
ROWS = {"GET": ("https", PORTS, ""),
        "POST": ("https", PORTS, 'wrk.method = "POST"; wrk.body = "a=1"'),
        "TCP": ("http", TCP_PORTS, ""),
        "TCP-connect": ("http", TCP_PORTS, 'wrk.headers["Connection"] = "close"')}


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
    entry.write(web, entry.read(web) + f"[X-Fleet]\nPublish=tcp://{entry.name}:{TCP_PORTS['published']}\n")
    cluster.ctl(entry, "set", "service_network=10.96.0.0/16")
    cluster.ctl(entry, "set-credential", "publish.own.site", "--file=/root/site.pem")
    cluster.ctl(entry, "apply", PUBLISH, web, timeout=180)
    entry.write("/root/hand.cfg", DEFAULTS + BY_HAND.format(name=entry.name, address=other.ip))
    entry.run(["systemd-run", "-pType=notify", "/usr/sbin/haproxy", "-Ws", "-f", "/root/hand.cfg"])
    other.run(["curl", "-skf", f"https://{entry.name}/"])


def rate(client: Host, url: str, seconds: int) -> float:
    said = client.run(["wrk", "-t1", "-c32", "-s/root/wrk.lua", f"-d{seconds}", url], timeout=seconds + 30).stdout
    if "Non-2xx" in said or "Socket errors" in said:
        sys.exit(said)
    return float(said.split("Requests/sec:")[1].split()[0])


def compare(cluster: Cluster, row: str, options: argparse.Namespace) -> bool:
    """The machine's speed drifts, so each ratio is of one round."""
    entry, other = cluster.hosts
    scheme, ports, script = ROWS[row]
    other.write("/root/wrk.lua", script)
    # Each closed connection keeps its port for a minute, and a host has about 28,000 of them.
    seconds, count = (1, min(options.rounds, 3)) if row == "TCP-connect" else (options.seconds, options.rounds)
    rounds = [{name: rate(other, f"{scheme}://{entry.name}:{port}/", seconds) for name, port in ports.items()}
              for _ in range(count)]
    ratios = {name: [rates["published"] / rates[name] for rates in rounds] for name in ports}
    for name, own in ratios.items():
        print(f"{row}, {name}: {statistics.median(rates[name] for rates in rounds):.0f} requests a second; "
              f"published is {statistics.median(own):.2f} times that ({min(own):.2f} to {max(own):.2f})")
    return statistics.median(ratios["by hand"]) >= GOAL


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--seconds", type=int, default=5, help="of each measurement (default: 5)")
    parser.add_argument("--rounds", type=int, default=5, help="default: 5")
    parser.add_argument("--row", action="append", choices=ROWS, help="measure only this; may be repeated")
    options = parser.parse_args()
    exit_on_signals()
    with Lab(2, build=options.build.resolve()) as lab:
        cluster = Cluster(lab)
        cluster.start()
        set_up(cluster)
        results = [compare(cluster, row, options) for row in options.row or ROWS]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
