# SPDX-License-Identifier: Apache-2.0
"""Other schedulers place units beside fleet's own: the example of docs/reference/external-schedulers.md runs as users run it."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from caller import ask
from fleet import TOP, Cluster, write_service
from lab import Host, wait_until
from pages import example, start_script
from testing import Needs, lab_test
from witness import homes, lives, wait_once_each

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3, conf={"memory": "1G", "api_listen": "0.0.0.0:49153"})
ROOM = 1 << 30
EXAMPLE = TOP / "docs/examples/packing-scheduler.py"
DEADLINE_S = 20


@contextmanager
def scheduler(host: Host, name: str) -> Iterator[Path]:
    """Runs the example with this name at the socket of the host. Yields the file with what it says."""
    said = host.dir / f"{name}.log"
    with open(said, "w") as log:
        process = subprocess.Popen([sys.executable, EXAMPLE, name, host.root / "run/fleet.sock"], stdout=log,
                                   stderr=subprocess.STDOUT)
        try:
            yield said
        finally:
            running = process.poll() is None
            process.kill()
            process.wait()
    assert running, said.read_text()


def start(cluster: Cluster, *names: str, **xfleet: str) -> None:
    """Starts units without waiting for them."""
    host = cluster.hosts[0]
    cluster.ctl(host, "start", "--no-block", *(write_service(host, name, xfleet) for name in names))


def hosts_of(cluster: Cluster, names: list[str]) -> set[str]:
    return {host for copies in homes(cluster.hosts, *names).values() for host in copies}


@lab_test(tier="slow")
def test_new_content_starts_first_on_another_machine(cluster: Cluster) -> None:
    one, options = cluster.hosts[0], {"Scheduler": "packer", "UpdateOrder": "start-first", "UpdateWatchSec": "1s"}
    with scheduler(one, "packer"):
        cluster.ctl(one, "apply", write_service(one, "db.service", options))
        before = lives(cluster.hosts, "db.service")
        assert cluster.ctl(one, "apply", write_service(one, "db.service", options, "/bin/false"), check=False).returncode == 1
        assert lives(cluster.hosts, "db.service") == before
    cluster.ctl(one, "destroy", "db")


@lab_test(tier="slow")
def test_packing_beside_spreading(cluster: Cluster) -> None:
    packed, spread = ([f"{kind}{number}.service" for number in range(6)] for kind in ("packed", "spread"))
    with scheduler(cluster.hosts[0], "packer") as said:
        start(cluster, *packed, Scheduler="packer")
        start(cluster, *spread)
        wait_once_each(cluster.hosts, packed + spread, DEADLINE_S)
        assert len(hosts_of(cluster, packed)) == 1, said.read_text()
        assert len(hosts_of(cluster, spread)) > 1
        [home] = [host for host in cluster.hosts if host.name in hosts_of(cluster, packed)]
        assert f"packed0.service -> {home.name}" in said.read_text()
        for verb in ("explain", "history"):
            told = cluster.ctl(home, verb, "packed0.service").stdout
            assert "placed by the scheduler packer (uid 0 on node1)" in told, told
        # It empties a machine that is drained, and drain waits for that.
        cluster.ctl(home, "drain", home.name)
        assert home.name not in hosts_of(cluster, packed) and len(hosts_of(cluster, packed)) == 1
        cluster.ctl(home, "undrain", home.name)


@lab_test(tier="slow")
def test_a_scheduler_that_is_gone(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    before = lives(cluster.hosts, "packed*")
    assert len(before) == 6
    late = cluster.ctl(one, "start", write_service(one, "late.service", {"Scheduler": "packer"}), check=False)
    assert late.returncode == 1 and late.stderr.endswith(
        "Unit late.service has no machine yet: its scheduler, packer, has not placed it\n"), late
    for verb in ("explain", "status"):
        told = cluster.ctl(cluster.hosts[1], verb, "late.service", check=False)
        assert "its scheduler, packer, has not placed it" in told.stdout + told.stderr, told
    assert lives(cluster.hosts, "packed*") == before
    with scheduler(cluster.hosts[2], "packer"):
        wait_once_each(cluster.hosts, ["late.service"], DEADLINE_S)
    cluster.ctl(one, "destroy", "*")


@lab_test(tier="story", pages=["../reference/external-schedulers.md"])
def test_a_scheduler_with_a_certificate(cluster: Cluster) -> None:
    one, two, _ = cluster.hosts
    cluster.ctl(one, "client-cert", "laptop", "--role=operator", "--file=/root/laptop.pem")
    one.install(EXAMPLE, "/root/packing-scheduler.py")
    start(cluster, "far.service", Scheduler="far")
    process = one.popen(["python3", "/root/packing-scheduler.py", "far", f"https://{two.ip}:49153", "/root/laptop.pem"],
                        stdout=subprocess.DEVNULL)
    try:
        wait_once_each(cluster.hosts, ["far.service"], DEADLINE_S)
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    told = cluster.ctl(one, "explain", "far.service").stdout
    assert "placed by the scheduler far (client laptop)" in told, told
    cluster.ctl(one, "destroy", "far.service")


@lab_test(tier="slow")
def test_the_role_scheduler(cluster: Cluster) -> None:
    """The example works with this role, which allows nothing else."""
    one, two, _ = cluster.hosts
    one.install(EXAMPLE, "/root/packing-scheduler.py")
    start(cluster, "narrow.service", Scheduler="packer")
    url = f"https://{two.ip}:49153"
    start_script(one, example("../reference/external-schedulers.md", "client-cert", {"node1": two.name}))
    try:
        wait_once_each(cluster.hosts, ["narrow.service"], DEADLINE_S)
    finally:
        one.systemctl("stop", "example")
    for verb in ("journal", "cat", "destroy"):
        refused = cluster.ctl(one, f"--endpoint={url}", "--cert-file=/root/packer.pem", verb, "narrow.service", check=False)
        assert refused.returncode == 1 and "this needs the role" in refused.stderr, refused
    cluster.ctl(one, "destroy", "narrow.service")


@lab_test(tier="slow")
def test_two_schedulers_compete(cluster: Cluster) -> None:
    """Each machine has memory for two units, so there is room for six. Two schedulers want four places each, and fleet's own
    wants one."""
    names = {who: [f"{who}{number}.service" for number in range(count)] for who, count in (("red", 4), ("blue", 4), ("own", 1))}
    everyone = [name for group in names.values() for name in group]

    def placed() -> list[str]:
        """The units that run. At no time has a machine more than it can hold."""
        status, state = ask(cluster.hosts[0], "GET", "cluster")
        assert status == 200 and all(row["reservedMemory"] <= ROOM for row in state["machines"]), state
        return list(homes(cluster.hosts, *everyone))

    with scheduler(cluster.hosts[1], "red") as red, scheduler(cluster.hosts[2], "blue") as blue:
        for turn in range(5):
            for who, group in names.items():
                start(cluster, *group, ReserveMemory="350M", **({} if who == "own" else {"Scheduler": who}))
            first = wait_until(placed, DEADLINE_S, "all machines to be full", accept=lambda running: len(running) == 6)
            homes_of_first = [host for copies in homes(cluster.hosts, *first).values() for host in copies]
            assert sorted(homes_of_first.count(host.name) for host in cluster.hosts) == [2, 2, 2], homes_of_first
            # When some give up their places, the others get them.
            cluster.ctl(cluster.hosts[0], "destroy", *first[:3])
            others = sorted(set(everyone) - set(first[:3]))
            wait_until(placed, DEADLINE_S, f"{others} to run in turn {turn}", accept=lambda running: sorted(running) == others)
            cluster.ctl(cluster.hosts[0], "destroy", *others)
        assert " -> " in red.read_text() and " -> " in blue.read_text()
