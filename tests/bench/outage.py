#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures at a visitor how long a site is down, and prints where each second goes. Exits with 1 if a goal is missed. It needs
root, and Quadlet for the site with data: on Debian 12, run it by "tests/lab/release.py trixie"."""

from __future__ import annotations

import argparse
import json
import re
import subprocess
import sys
import time
from collections.abc import Callable
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

import mirrors
import outage_updates
from containers import Image, Registry, set_up_podman, write_quadlet  # type: ignore[import]
from internet import NAME  # type: ignore[import]
from lab import exit_on_signals  # type: ignore[import]
from lab_systems import Cluster, Host, Lab, wait_until
from pages import example  # type: ignore[import]
from test_outage import ADDON_UNITS, DEADLINE_S, Site, SiteWithoutData  # type: ignore[import]
from testing import NotHere  # type: ignore[import]

WITH_DATA = ("move", "drain", "cut", "cut-leader", "reliable", "reliable-leader")
WITHOUT_DATA = ("idle", "reboot")
ROWS = (*WITH_DATA, *WITHOUT_DATA, *outage_updates.ROWS, "rounds")
MARGIN_S, RELIABLE_MARGIN_S = 3, 10

PROGRAM = """#!/bin/sh
trap 'exit 0' TERM
echo program $1 begins
sleep 2
httpd -p $2 -h /www
echo program $1 listens
sleep inf & wait
"""
PAGE = "#!/bin/sh\necho Content-Type: text/plain; echo; exec wget -qO- http://db:5432/\n"
COMPOSE = """name: shop
services:
  db:
    image: IMAGE
    command: /program db 5432
    restart: always
    expose: ["5432"]
    volumes: ["data:/data"]
    healthcheck: {test: "wget -qO- 127.0.0.1:5432", interval: 30s}
  web:
    image: IMAGE
    command: /program web 8080
    restart: always
    expose: ["8080"]
    volumes: ["uploads:/uploads"]
    depends_on: {db: {condition: service_healthy}}
    healthcheck: {test: "wget -qO- 127.0.0.1:8080", interval: 30s}
volumes: {data: {}, uploads: {}}
"""

# A line of the journal, who has worked until then, and on what.
MILESTONES = (
    (r"Stopping shop-(\w+)\.service", "fleet", "orders the stop of"),
    (r"Stopped shop-(\w+)\.service", "Podman", "stops"),
    (r"Starting (plain)\.service", "lease", "ends, and fleet starts the container without data:"),
    (r"Starting shop-(\w+)\.service", "fleet", "provides the data and the needs of"),
    (r"program (\w+) begins", "Podman", "starts"),
    (r"program (\w+) listens", "program", "begins to listen:"),
    (r"Started shop-(\w+)\.service", "check", "passes for"),
)


class Step(NamedTuple):
    ended: float
    who: str
    what: str


def read_steps(host: Host, since: float) -> list[Step]:
    journal = subprocess.check_output(["journalctl", "-qoshort-unix", f"--since=@{since:.0f}", "-D", host.dir / "journal"],
                                      text=True, errors="replace")
    return [Step(float(at), who, f"{what} {name}") for pattern, who, what in MILESTONES
            for at, name in re.findall(rf"^([\d.]+) \S+ \S+ {pattern}", journal, re.MULTILINE)]


def report(text: str, is_met: bool) -> bool:
    print(text + ("" if is_met else "  MISSED"), flush=True)
    return is_met


class Shop:
    """A converted Compose site with a mirror, as in docs/guide/survive.md."""

    def __init__(self, cluster: Cluster) -> None:
        set_up_podman(cluster.hosts)
        self.cluster, self.site, self.is_tuned = cluster, Site(cluster), False
        image = Registry(self.site.outside).push("shop:1", Image("the page", {"program": PROGRAM, "www/cgi-bin/page": PAGE}))
        for host in cluster.hosts:
            host.run(["podman", "pull", "-q", image])
        cluster.hosts[0].write("/root/compose.yaml", COMPOSE.replace("IMAGE", image))
        write_quadlet(cluster.hosts[0], "plain.container", f"Image={image}", "[X-Fleet]", "OnDisconnect=stop")
        self.site.shell(f"fleetctl convert --publish=web=http://{NAME} compose.yaml shop\n"
                        "printf '[X-Fleet]\\nUpdateWatchSec=1s\\n' | tee -a plain.container shop/*.container\n"
                        + example("survive.md", "MirrorIntervalSec=", {"fleetctl move": "#", "wiki": "shop"}))

    def settle(self) -> Host:
        """Returns the home. The visitor uses the proxy of another host."""
        def states() -> set[tuple[str, str]]:
            time.sleep(0.5)
            return {(it["state"], it["failover"]) for it in json.loads(self.site.shell("fleetctl list-mirrors -o json"))}

        for host in self.cluster.hosts:
            if not host.is_up:
                host.boot()
        self.cluster.wait_ready()
        wait_until(states, DEADLINE_S, "the mirror", accept={("ready", "automatic")}.__eq__)
        [home] = self.cluster.wait_active("shop-db.service")
        self.site.visit_at(self.cluster.others_of(home)[0].ip)
        return home

    def measure(self, title: str, act: Callable[[], object], margin_s: float, excused: tuple[str, ...] = ("program",)) -> bool:
        """The outage is the longest time between two good responses."""
        began = time.time() - 1
        act()
        self.site.wait_served(time.time())
        served = [at for at, result in self.site.visits(began) if result == "good"]
        down, up = max(pairwise(served), key=lambda gap: gap[1] - gap[0])
        steps = sorted(step for host in self.cluster.hosts for step in read_steps(host, began) if down < step.ended < up)
        spans = [(step.ended - before.ended, step)
                 for before, step in pairwise([Step(down, "", ""), *steps, Step(up, "fleet", "sends the visitor there")])]
        floor_s = sum(took_s for took_s, step in spans if step.who == "program")
        floor_s += sum(step.ended - down for step in steps if step.who == "lease" and "lease" in excused)
        is_met = report(f"{title}: down for {up - down:.1f} s; {' and '.join(excused)}: {floor_s:.1f} s; "
                        f"the rest: {up - down - floor_s:.1f} s (goal: {margin_s} s)", up - down <= floor_s + margin_s)
        for took_s, step in spans:
            print(f"    {took_s:5.2f} s  {step.who} {step.what}", flush=True)
        return is_met

    def tune(self) -> None:
        self.settle()
        for host in self.cluster.hosts:
            host.run(["bash", "-ec", example("survive.md", "agent_ttl =")])
        self.site.shell(example("survive.md", "TimeoutStopSec=", {"wiki/*": "plain.container shop/*", "wiki": "shop"}))
        self.is_tuned = True

    def cut(self, home: Host, leads: bool) -> bool:
        """A container with a lease and without data is on the home, too."""
        others = self.cluster.others_of(home)
        names, leader = " ".join(host.name for host in others), home if leads else others[0]
        self.site.shell(f"fleetctl cordon {names}; fleetctl start plain.container; fleetctl uncordon {names}")
        if self.cluster.wait_leader() is not leader:
            self.site.shell(f"fleetctl transfer-leadership {leader.name}")
        self.settle()
        title = "a power cut of the home" + ", which leads" * leads
        is_met = (self.measure(f"{title}, with the settings for a reliable network", home.power_cut, RELIABLE_MARGIN_S)
                  if self.is_tuned else self.measure(title, home.power_cut, MARGIN_S, ("lease", "program")))
        self.settle()
        self.site.shell("fleetctl destroy plain.service")
        return is_met

    def run(self, row: str) -> bool:
        if row.startswith("reliable") and not self.is_tuned:
            self.tune()
        home = self.settle()
        planned = {"move": "fleetctl move shop-db",
                   "drain": f"fleetctl drain --with-state {home.name}; fleetctl uncordon {home.name}"}
        if row in planned:
            return self.measure(f"a {row}", lambda: self.site.shell(planned[row]), MARGIN_S)
        return self.cut(home, row.endswith("-leader"))


class Addons:
    def __init__(self, cluster: Cluster) -> None:
        self.site = SiteWithoutData(cluster)

    def run(self, row: str) -> bool:
        if row == "reboot":
            results = self.site.reboot()
            failed = len(results) - results.count("good")
            return report(f"a rolling reboot behind dns: {failed} of {len(results)} visits fail", failed == 0)
        time.sleep(20)  # The add-ons finish their first steps.
        shares = self.site.idle_shares(60)
        together = sum(shares[unit] for unit in ADDON_UNITS)
        return report(f"idle on three hosts: the add-ons take {together:.2f} % of a core; "
                      + ", ".join(f"{unit} {share:.2f} %" for unit, share in shares.items()), together < shares["fleetd"])


def run_rows(kind: Callable[[Cluster], Shop | Addons | outage_updates.Updates], rows: list[str], build: Path) -> list[bool]:
    if not rows:
        return []
    with Lab(4, build=build) as lab:
        cluster = Cluster(lab, hosts=lab.hosts[:3])
        cluster.start()
        bench = kind(cluster)
        return [bench.run(row) for row in rows]


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/bench outage", description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=ROWS)
    options = parser.parse_args()
    exit_on_signals()
    build = options.build.resolve()
    results = run_rows(Shop, [row for row in WITH_DATA if row in options.rows], build)
    results += run_rows(Addons, [row for row in WITHOUT_DATA if row in options.rows], build)
    results += run_rows(outage_updates.Updates, [row for row in outage_updates.ROWS if row in options.rows], build)
    if "rounds" in options.rows:
        results += [mirrors.run_part(name, build, 1024) for name in mirrors.OUTAGE_PARTS]
    return 0 if all(results) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except NotHere as error:
        sys.exit(f"tools/bench: {error}")
