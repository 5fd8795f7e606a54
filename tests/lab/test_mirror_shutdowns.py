# SPDX-License-Identifier: Apache-2.0
"""A home that shuts down loses no acknowledged row, with the README's options, and the default timeouts of fleet and logind.

FLEET_LAB_SHUTDOWNS sets the number of shutdowns in the long test.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

from databases import PROGRAMS, SQLITE
from fleet import TOP, Cluster
from lab import Host, wait_until
from test_mirrors import ask, others
from test_moves import ctl, write
from test_shutdown import give_logind, wait_holding
from testing import Needs, NotHere, lab_test

TOPIC = "streams"
NEEDS = Needs(hosts=4, spare=1, deadline_s=400)
SHUTDOWNS = int(os.environ.get("FLEET_LAB_SHUTDOWNS", "20"))
PORTS = {"sqlite": "7000", "postgres": "7001"}
FIRST = "sqlite.service"
DEADLINE_S = 120
FAILOVER_S = 40  # A failover would have come by then: it waits 12 s for the lease, and 11 s for the stop.


def hasten(program: str) -> str:
    assert "sleep(0.5)" in program
    return program.replace("sleep(0.5)", "sleep(0.1)")


class Rows:
    """Databases on one home. The host outside tries to write to all three servers, all the time.

    A database numbers its rows without gaps. So if it loses a row, it acknowledges that number twice.
    """

    def __init__(self, cluster: Cluster, names: Sequence[str] = ("sqlite",), service: str = "", has_logind: bool = True) -> None:
        self.cluster, self.names, self.client = cluster, names, cluster.lab.hosts[-1]
        options = re.findall(r"^(?:Mirror|Failover)\w+=.*", (TOP / "README.md").read_text(), re.MULTILINE)
        assert len(options) == 3, options
        if has_logind:
            give_logind(cluster, *cluster.hosts)
        for host in cluster.hosts:
            host.write("/usr/local/bin/sqlite.py", hasten(SQLITE))
            for name in names:
                host.write(f"/usr/local/bin/{name}.sh", PROGRAMS[name].server + "\n")
        for name in names:
            write(cluster, f"data/{name}.service", "[Service]", "User=nobody", f"StateDirectory={name}", "KillSignal=SIGINT",
                  "KillMode=mixed", f"ExecStart=/bin/sh /usr/local/bin/{name}.sh /var/lib/{name} {PORTS[name]}", service,
                  "[X-Fleet]", "UpdateWatchSec=1", *(options if name == "sqlite" else [f"MachineOf={FIRST}"]))
        cluster.wait_voters(3)
        ctl(cluster, "apply", "/root/data")
        for name in names:
            self.count(name)  # It creates the table.
            self.start_clients(name)
        self.check_ledgers()

    def start_clients(self, name: str) -> None:
        load = hasten(PROGRAMS[name].load) if name == "postgres" else PROGRAMS[name].load
        self.client.write(f"/root/ledger-{name}", "")
        # Debian's wrapper around psql is slow to start.
        self.client.write(f"/root/load-{name}", "PATH=$(echo /usr/lib/postgresql/*/bin):$PATH\n"
                                                f"while :; do {load} >>/root/ledger-{name}; sleep 1; done 2>/dev/null\n")
        for host in self.cluster.hosts:
            self.client.run(["systemd-run", f"--unit=load-{name}-{host.name}", "sh", "-c", f". /root/load-{name}", host.ip,
                             PORTS[name]])

    def count(self, name: str) -> int:
        """The number of rows, after the database's own check of its files."""
        [home] = self.cluster.wait_active(f"{name}.service")
        return int(wait_until(lambda: self.client.run(["sh", "-c", PROGRAMS[name].check, home.ip, PORTS[name]]).stdout.strip(),
                              DEADLINE_S, f"{name} to pass its check", accept=str.isdigit))

    def ledger(self, name: str) -> list[int]:
        return [int(line.split()[0]) for line in (self.client.root / f"root/ledger-{name}").read_text().split("\n")[:-1]]

    def check_ledgers(self) -> None:
        """Waits for new rows first."""
        for name in self.names:
            known = len(self.ledger(name))
            wait_until(lambda: len(self.ledger(name)) > known + 5, DEADLINE_S, f"{name} to acknowledge rows")
            rows = self.ledger(name)
            lost = [(later, earlier) for earlier, later in zip(rows, rows[1:]) if later <= earlier]
            assert not lost, f"{name} has lost these ranges of rows: {lost}"

    def begin(self, home_leads: bool = False) -> tuple[Host, Host]:
        """Returns the home and the mirror, whose copy lacks some rows."""
        row = wait_until(lambda: json.loads(ctl(self.cluster, "list-mirrors", FIRST, "-o", "json"))[0], DEADLINE_S, "the mirror",
                         accept=lambda row: (row["state"], row["failover"]) == ("ready", "automatic"))
        home, mirror = (self.cluster.lab.host(row[role]) for role in ("home", "mirror"))
        give_lead(self.cluster, home if home_leads else others(self.cluster, home, mirror)[0])
        self.check_ledgers()
        return home, mirror

    def hand_over(self, home: Host, mirror: Host, *verb: str, is_slow: bool = True) -> None:
        """A slow host stays down until the databases work on the mirror. Any other reboots at once."""
        home.hold_reboots()
        shut_down(home, *verb)
        home.hold_reboots(is_slow)
        self.check_ledgers()
        assert self.cluster.wait_active(FIRST) == [mirror]
        home.hold_reboots(False)
        if verb != ("reboot",):
            home.boot()
        wait_until(lambda: home.is_up, DEADLINE_S, f"{home.name} to boot")
        self.cluster.wait_ready(3, DEADLINE_S)

    def check_awaited(self, mirror: Host) -> None:
        self.cluster.wait_leader()
        try:
            wait_until(lambda: mirror.is_active(FIRST), FAILOVER_S, "a failover")
        except TimeoutError:
            return
        raise AssertionError(f"the home is not awaited:\n{ask(self.cluster, 'events')}")

    def end(self) -> None:
        self.check_ledgers()
        self.client.systemctl("stop", "load-*")
        for name in self.names:
            assert self.count(name) >= max(self.ledger(name)), name


def give_lead(cluster: Cluster, host: Host) -> None:
    """A transfer fails while a voter that has just started is catching up."""
    wait_until(lambda: cluster.leader() is host or cluster.ctl(host, "transfer-leadership", host.name), DEADLINE_S,
               f"{host.name} to lead")


def shut_down(host: Host, *verb: str) -> None:
    host.systemctl(*verb, check=False, timeout=DEADLINE_S)  # The shutdown may end it before it exits.
    wait_until(lambda: not host.is_up, DEADLINE_S, f"{host.name} to be off")


@lab_test(tier="long", deadline_s=300 + 90 * SHUTDOWNS)
def test_shutdowns_and_reboots_lose_no_row(cluster: Cluster) -> None:
    if not any(Path("/usr/lib/postgresql").glob("*/bin/postgres")):
        raise NotHere("PostgreSQL is missing: tools/setup long")
    rows = Rows(cluster, list(PORTS))
    cases = [("poweroff", True, True), ("reboot", False, False), ("reboot", True, True),
             ("poweroff", False, True), ("reboot", True, False), ("reboot", False, True)]
    for number in range(SHUTDOWNS):
        verb, home_leads, is_slow = cases[number % len(cases)]
        home, mirror = rows.begin(home_leads)
        wait_holding(home)
        began = time.monotonic()
        rows.hand_over(home, mirror, verb, is_slow=is_slow)
        print(f"    {verb} of the {'leader' if home_leads else 'follower'} {home.name}: {time.monotonic() - began:.0f} s, "
              f"rows {[len(rows.ledger(name)) for name in PORTS]}", flush=True)
    rows.end()


@lab_test(tier="long")
def test_without_logind(cluster: Cluster) -> None:
    rows = Rows(cluster, has_logind=False)
    rows.hand_over(*rows.begin(), "start", "poweroff.target")
    rows.end()


@lab_test(tier="long")
def test_a_unit_writes_during_a_slow_stop(cluster: Cluster) -> None:
    """The database serves during its ExecStop=, which outlasts logind's delay of 5 s."""
    rows = Rows(cluster, service="ExecStop=/bin/sh -c 'sleep 8; touch /var/lib/sqlite/stopped'")
    home, mirror = rows.begin(home_leads=True)
    rows.hand_over(home, mirror, "poweroff")
    mirror.run(["test", "-e", "/var/lib/sqlite/stopped"])
    rows.end()


@lab_test(tier="long")
def test_with_an_open_console(cluster: Cluster) -> None:
    rows = Rows(cluster)
    home, mirror = rows.begin()
    with mirror.popen(["fleetctl", "run", "-q", f"--like={FIRST}", "sh", "-c", "exec cat >/var/lib/sqlite/typed"],
                      stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as console:
        print("a line", file=console.stdin, flush=True)
        wait_until(lambda: home.read("/var/lib/sqlite/typed"), DEADLINE_S, "the console to write")
        rows.hand_over(home, mirror, "poweroff")
    assert mirror.read("/var/lib/sqlite/typed") == "a line\n"
    rows.end()


@lab_test(tier="long")
def test_the_home_is_awaited_if_its_mirror_was_down(cluster: Cluster) -> None:
    """The mirror loses only its network. After a boot, the unknown age of its copy would prevent a failover anyway."""
    rows = Rows(cluster)
    home, mirror = rows.begin()
    mirror.cut()
    rows.check_ledgers()
    shut_down(home, "poweroff")
    mirror.mend()
    rows.check_awaited(mirror)
    home.boot()
    rows.end()


@lab_test(tier="long")
def test_the_home_is_awaited_if_only_fleetd_stops(cluster: Cluster) -> None:
    rows = Rows(cluster)
    home, mirror = rows.begin()
    home.systemctl("stop", "fleetd")
    rows.check_awaited(mirror)
    home.systemctl("start", "fleetd")
    rows.end()
