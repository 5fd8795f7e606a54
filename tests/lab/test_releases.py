# SPDX-License-Identifier: Apache-2.0
"""Hosts of two releases of Debian in one cluster, as while one host after the other is upgraded: their libraft, libsystemd and
other libraries differ. The other release's fleetd runs on this machine's files, with all of its libraries."""

from __future__ import annotations

import os
import platform
import re
import subprocess
import sys
from pathlib import Path

import release
from fleet import TOP, Cluster, write_service
from lab import Host, Lab, wait_until
from test_ledger import start_clients, stop_clients
from test_versions import check_alike, check_ledger, check_units
from testing import lab_test
from witness import fleetd_pid, wait_once_each

TOPIC = "packages"
ALONE = True  # Building takes all processors.
OTHER = "bookworm" if platform.freedesktop_os_release().get("VERSION_CODENAME") == "trixie" else "trixie"
FOLDER = "/opt/other"
NAMES = [f"job@{number}.service" for number in range(6)]


def on_other(*command: str | Path) -> str:
    """What a command says that runs on the other release's files."""
    return subprocess.run([sys.executable, "-B", TOP / "tests/lab/release.py", OTHER, *command], check=True, text=True,
                          stdout=subprocess.PIPE, env=os.environ | {"PYTHONPATH": f"{TOP}/tests/lab:{TOP}/tests/lab/harness"}, cwd=TOP).stdout


def build_other() -> list[Path]:
    """fleetd, built for the other release, its loader, and its libraries."""
    build = TOP / f"build-{OTHER}"
    on_other("/usr/bin/python3", "-B", "-c", "import pathlib, sys, release; release.build(pathlib.Path(sys.argv[1]))", build)
    needed = re.findall(r"(/\S+) \(0x", on_other("ldd", build / "fleetd/fleetd"))
    root = release.installed(OTHER)
    return [build / "fleetd/fleetd", *(root / path.lstrip("/") for path in needed)]


def bring(host: Host, files: list[Path]) -> None:
    """Gives a host that fleetd; its units run on."""
    loader = next(path.name for path in files if path.name.startswith("ld-linux"))
    for path in files:
        host.install(path, f"{FOLDER}/{path.name}")
    host.write("/usr/sbin/fleetd.new", f'#!/bin/sh\nexec {FOLDER}/{loader} --library-path {FOLDER} {FOLDER}/fleetd "$@"\n', 0o755)
    host.run(["mv", "/usr/sbin/fleetd.new", "/usr/sbin/fleetd"])
    host.systemctl("restart", "fleetd")


def lead(cluster: Cluster, host: Host) -> None:
    cluster.ctl(host, "promote", host.name)
    wait_until(lambda: cluster.ctl(host, "transfer-leadership", host.name, check=False), 30, f"{host.name} to lead",
               accept=lambda done: done.returncode == 0)
    wait_until(cluster.leader, 20, f"{host.name} to lead", accept=lambda leader: leader is host)
    cluster.ctl(host, "promote", "--automatic", host.name)


@lab_test(tier="long", hosts=5, spare=1, conf={"agent_ttl": "3s", "voters": "3"}, deadline_s=1500)
def test_hosts_of_two_releases(lab: Lab, cluster: Cluster) -> None:
    """Either leads, adds members, sends snapshots and takes them, while clients write."""
    files = build_other()
    one, two, three, _ = cluster.hosts
    write_service(one, "job@.service")
    cluster.ctl(one, "start", *(f"/root/units/{name}" for name in NAMES))
    running = wait_once_each(cluster.hosts, NAMES, 15)
    start_clients(cluster)
    for host in (two, three):
        bring(host, files)
        cluster.wait_ready(4)
        check_units(cluster, running)
    cluster.wait_voters(3)

    newcomer = next(host for host in lab.hosts if host not in cluster.hosts)
    for leader in (two, one, three):
        lead(cluster, leader)
        # Each leader replaces voters: a new voter gets the leader's snapshot or log.
        for host in cluster.hosts:
            if host is not leader:
                cluster.ctl(leader, "demote", host.name, timeout=60)
                cluster.wait_voters(3)
                cluster.ctl(leader, "promote", "--automatic", host.name, timeout=60)
                cluster.wait_voters(3)
        pid = fleetd_pid(leader)
        leader.systemctl("kill", "--signal=KILL", "fleetd")
        wait_until(lambda: fleetd_pid(leader), 20, "another fleetd", accept=lambda now: now not in (0, pid))
        cluster.wait_ready(4)
        cluster.wait_voters(3)
        check_units(cluster, running)

    stop_clients(cluster)
    check_ledger(cluster)
    check_alike(cluster)
    lead(cluster, three)
    cluster.add(newcomer)
    check_units(cluster, running)
