#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Kills the leader of many real lab hosts, whose voters get no more processor time than the others. Needs root."""

from __future__ import annotations

import argparse
import sys
import time
from pathlib import Path

from lab_systems import Cluster, Fleet, Host, Lab, wait_until

GROUP = 10  # Hosts that join together.
VOTERS = 5


def accepted_connections(hosts: list[Host]) -> int:
    total = 0
    for host in hosts:
        lines = Path(f"/proc/{host.pid1}/net/snmp").read_text().splitlines()
        names, values = (line.split() for line in lines if line.startswith("Tcp:"))
        total += int(values[names.index("PassiveOpens")])
    return total


def start(lab: Lab) -> Fleet:
    cluster = Cluster(lab, hosts=lab.hosts[:VOTERS])
    cluster.start()
    cluster.wait_voters(VOTERS)
    fleet = Fleet(cluster)
    for first in range(VOTERS, len(lab.hosts), GROUP):
        group = lab.hosts[first:first + GROUP]
        cluster.give_token(*group)
        cluster.hosts += group
        for host in group:
            cluster.configure(host)
            cluster.install(host)
            host.systemctl("start", "--no-block", "fleetd")
        fleet.wait_whole()
    return fleet


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/bench storm", description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--build", type=Path, required=True, help="the build directory")
    parser.add_argument("--hosts", type=int, default=180, help="lab hosts")
    parser.add_argument("--kills", type=int, default=3, help="how often the leader is killed")
    options = parser.parse_args()
    if options.hosts < VOTERS:
        parser.error(f"needs at least {VOTERS} hosts")
    with Lab(hosts=options.hosts, build=options.build.resolve()) as lab:
        fleet = start(lab)
        for number in range(options.kills):
            time.sleep(5)  # Every host has a heartbeat of this leader.
            voters = wait_until(fleet.voters, 60, f"{VOTERS} voters", accept=lambda hosts: len(hosts) == VOTERS)
            writer = next(host for host in voters if host is not fleet.leader())
            connections = accepted_connections(voters)
            with fleet.leader_killed([writer], f"written{number}") as write_s:
                written = time.monotonic()
                fleet.wait_ready(options.hosts - 1, writer)
                print(f"{options.hosts} hosts, leader killed: next write after {write_s:.2f} s, all sessions after "
                      f"{write_s + time.monotonic() - written:.1f} s; the voters accepted "
                      f"{accepted_connections(voters) - connections} connections", flush=True)
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
