# SPDX-License-Identifier: Apache-2.0
"""Power cuts in each step of rounds and failovers, with real databases. The home and the mirror lose their page cache."""

from __future__ import annotations

import json
import time
from typing import Any

import page_cache
from containers import set_up_podman
from databases import DEADLINE_S, FIRST, LIMIT_S, NAMES, STARTED, UNITS, Databases
from fleet import PORT, Cluster, helpers_directory
from lab import VM, Host, wait_until
from packages import like_a_server
from systems import root_of
from test_mirror_lists import was_listed
from test_moves import get, sh
from testing import lab_test
from vm_fleet import add_vms

TOPIC = "streams"
SEND_ROUND, TAKE_OVER, RETIRE = 11, 14, 7  # protocol/move_task.h
RECORD = "/var/lib/.fleet-mirror-*[0-9]"
# The watcher runs this script, too, and cannot write to /run.
WRAPPER = f"""#!/bin/sh
while test -e /root/hold-$1; do : >/run/held; sleep 1; done
test $1 != {SEND_ROUND} || : >/run/task-$1
exec $0.real "$@"
"""
# Each script ends in a step of a round, and stops the round's processes there. A new process is slow on a virtual machine.
WORKERS = "$(cat $slice/fleetd-move-*/cgroup.procs)"
UNTIL = f"exec 9<> <(:); until {{}}; do read -t 0.02 -u 9; done 2>/dev/null; kill -STOP {WORKERS}; true"
STEPS = {
    "scan": f"rm -f /run/task-{SEND_ROUND}; " + UNTIL.format(f"test -e /run/task-{SEND_ROUND}"),
    "pause": UNTIL.format(f"read frozen <$slice/{FIRST}/cgroup.freeze && test $frozen = 1"),
    # The spare slot has some directories of this round, and lacks others.
    "transfer": ": >/run/now; " + UNTIL.format('for file in /var/lib/.fleet-move-*-postgres-service/[01]/data/pg_wal/0*; do '
                                               'test $file -nt /run/now && break; done'),
    "commit": f"read old <{RECORD}; " + UNTIL.format(f'read new <{RECORD} && test "$new" != "$old"'),
}
SLICE = "for slice in /sys/fs/cgroup{/unified,}/system.slice; do test -d $slice && break; done; "
ISOLATE = f"""table inet isolate {{
    chain in {{ type filter hook input priority 0; iifname lo accept; tcp dport {PORT} drop; tcp sport {PORT} drop; }}
    chain out {{ type filter hook output priority 0; oifname lo accept; tcp dport {PORT} drop; tcp sport {PORT} drop; }}
}}"""


def exists(host: Host, path: str) -> bool:
    return sh(host, "test -e $0; echo $?", path) == "0\n"


def give_own_disk(host: Host) -> None:
    host.power_cut()
    page_cache.give_own_disk(host)
    host.boot()


def switch_on(host: Host) -> None:
    """A slow boot does not end while one of its jobs is a task on hold."""
    host.boot_begin()
    if isinstance(host, VM):
        host.wait_shell()
    else:
        host.boot_finish()


class Pair:
    """Two hosts, which are the home and the mirror in turn. The third host has the clients.

    Emulation is slow, so at most one of the two is a virtual machine. It is the first mirror. Each scenario but lose_leader()
    swaps the roles, and their order makes the virtual machine the victim of each.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.faults = {""}
        self.is_virtual = bool(cluster.lab.vms)
        self.client, *servers = cluster.lab.hosts
        self.home, self.mirror = servers
        give_own_disk(self.home)
        if self.is_virtual:
            like_a_server(self.home)
            set_up_podman([self.home], root_of("containers"))
            add_vms(cluster, [self.home])
        else:
            give_own_disk(self.mirror)
            set_up_podman(servers)
        for host in servers:
            program = ("/usr/libexec" if self.is_virtual else helpers_directory(cluster.build)) + "/fleet-move"
            host.run(["mv", program, f"{program}.real"])
            host.write(program, WRAPPER, 0o755)
        self.data = Databases(cluster, self.client, servers)
        wait_until(lambda: sum("podman=" in machine.metadata for machine in cluster.machines(self.client)) == 2, 60, "Podman")
        self.data.ctl("cordon", self.mirror.name)
        wait_until(lambda: self.data.ctl("apply", "--no-block", "/root/data") or True, DEADLINE_S, "three voters")
        self.data.check(self.home)
        if not self.is_virtual:  # The rounds then use hints and lists. Only the volumes are on no overlay.
            sh(self.home, "for data in /var/lib/containers/storage/volumes/[ps]*-container/_data; do "
                          "mkdir $data/many && cd $data/many && touch $(seq 2000) || exit; done")
        self.start_load(self.home)
        self.data.ctl("uncordon", self.mirror.name)

    def start_load(self, home: Host) -> None:
        self.data.start_load(home)
        self.mirrored = {name: max(self.data.ledger(name)) for name in NAMES}  # A copy from now on must have these rows.
        self.since = time.monotonic()

    def listed(self) -> Any:
        """Also prints each new fault of the mirror."""
        time.sleep(1)
        [item] = (item for item in json.loads(self.data.ctl("list-mirrors", "-o", "json")) if item["unit"] == FIRST)
        if item["fault"] not in self.faults:
            print(f"    {item['fault']}", flush=True)
            self.faults.add(item["fault"])
        return item

    def begin(self, what: str, leader: Host) -> None:
        """Waits until the mirror has some of the clients' new rows. A former home must have started nothing."""
        print(f"{what}; home {self.home.name}, leader {leader.name}", flush=True)
        wait_until(lambda: self.data.ctl("transfer-leadership", leader.name) or True, DEADLINE_S, "the new leader")
        wait_until(lambda: (time.monotonic() - self.since, self.listed()), 2 * DEADLINE_S, "a round", accept=lambda seen: (
            seen[1]["failover"] == "automatic" and seen[1]["ageSeconds"] < seen[0]))
        assert not exists(self.mirror, STARTED)
        watchers = sh(self.home, "systemctl list-units --state=running --no-legend 'watch-fleet-state@*'")
        assert len(watchers.splitlines()) == len(NAMES), watchers

    def hold(self, host: Host, task: int) -> None:
        sh(host, "rm -f /run/held; touch $0; sync $0", f"/root/hold-{task}")

    def release(self, host: Host) -> None:
        sh(host, "rm -f /root/hold-*; sync /root")

    def wait_for(self, host: Host, path: str) -> None:
        host.run(["sh", "-c", "until test -e $0; do sleep 1; done", path], timeout=DEADLINE_S)

    def cut_in(self, step: str, victim: Host) -> None:
        wait_until(lambda: self.is_virtual or was_listed(self.mirror), DEADLINE_S, "a listed round")
        watched = self.home if step in ("scan", "pause") else self.mirror
        watched.run(["bash", "-c", SLICE + STEPS[step]], timeout=DEADLINE_S)
        victim.power_cut()
        if watched is not victim:
            watched.run(["bash", "-c", f"{SLICE}kill -CONT {WORKERS}; true"])

    def boot(self, host: Host) -> None:
        host.boot()
        self.cluster.wait_ready(deadline_s=DEADLINE_S)

    def check_failover(self, is_automatic: bool = True) -> None:
        """Afterwards the two have changed their roles."""
        found = self.data.check(self.mirror)
        self.data.stop_load()
        lost_s = self.data.lost_s(found)
        moves = wait_until(lambda: get(self.cluster, "moves"), DEADLINE_S, "the moves")
        reported_s = max(moves, key=lambda move: move["id"]).get("lossSeconds")
        print(f"    lost {lost_s:.1f} s of writes; reported: {reported_s}", flush=True)
        assert all(found[name] >= self.mirrored[name] for name in NAMES), (found, self.mirrored)
        assert (reported_s is None and not is_automatic) or lost_s <= reported_s <= LIMIT_S
        self.start_load(self.mirror)
        if not self.home.is_up:
            self.boot(self.home)
        self.release(self.home)
        self.home, self.mirror = self.mirror, self.home

    def lose_home(self, step: str, leader: Host) -> None:
        self.begin(f"power cut of the home in the step {step}", leader)
        self.cut_in(step, self.home)
        self.check_failover()

    def take_over_by_hand(self) -> None:
        self.data.ctl("stop", *UNITS)
        sh(self.home, f"rm {STARTED}")
        wait_until(lambda: self.data.ctl("move", "--mirror", "--dry-run", FIRST), DEADLINE_S, "a look at the copy")
        self.data.ctl("move", "--mirror", "--no-block", FIRST)
        self.release(self.home)
        wait_until(self.listed, DEADLINE_S, "the new home", accept=lambda item: item["home"] == self.mirror.name)
        wait_until(lambda: self.data.ctl("start", "--no-block", *UNITS) or True, DEADLINE_S, "the start")
        self.check_failover(is_automatic=False)

    def lose_mirror(self, step: str, leader: Host) -> None:
        """No later round may repair the copy before the programs have checked it."""
        self.begin(f"power cut of the mirror in the step {step}", leader)
        self.cut_in(step, self.mirror)
        self.hold(self.home, SEND_ROUND)
        self.boot(self.mirror)
        self.take_over_by_hand()

    def lose_leader(self, step: str) -> None:
        self.begin(f"power cut of the leader in the step {step}", self.client)
        self.cut_in(step, self.client)
        self.boot(self.client)
        found = self.data.check(self.home)
        assert all(found[name] >= max(self.data.ledger(name)) for name in NAMES)
        self.start_load(self.home)

    def lose_in_failover(self, step: str, victim: Host) -> None:
        """The victim leads. In the step "start", the new home has only just installed the copy."""
        self.begin(f"power cut of {victim.name} in the step {step} of a failover", victim)
        held = self.home if step == "retire" else self.mirror
        if step in ("install", "retire"):
            self.hold(held, RETIRE if step == "retire" else TAKE_OVER)
        self.home.power_cut()
        if step == "retire":
            self.wait_for(self.mirror, STARTED)
            switch_on(self.home)
        if step != "wait":
            self.wait_for(held, STARTED if step == "start" else "/run/held")
        victim.power_cut()
        switch_on(victim)
        self.release(held)
        is_automatic = (step, victim) != ("wait", self.mirror)
        if not is_automatic:  # The boot has made the copy's age unknown.
            wait_until(lambda: "age of the copy" in self.data.ctl("explain", FIRST), DEADLINE_S, "the reason")
            wait_until(lambda: self.data.ctl("move", "--mirror", "--dry-run", FIRST), DEADLINE_S, "the end of the lease")
            assert not exists(self.mirror, STARTED)
            self.data.ctl("move", "--mirror", "--no-block", FIRST)
        self.check_failover(is_automatic)

    def cut_home_off(self) -> None:
        """The clients still reach it."""
        self.begin("the home is cut off", self.client)
        self.hold(self.mirror, TAKE_OVER)
        self.home.run(["nft", "-f", "-"], input=ISOLATE + "\n")
        self.wait_for(self.mirror, "/run/held")
        assert sh(self.home, f"pgrep -lu nobody -x 'python3|postgres|mariadbd'; rm {STARTED}") == ""
        self.release(self.mirror)
        self.home.run(["nft", "delete table inet isolate"])
        self.check_failover()

    def fill_disk(self, victim: Host) -> None:
        self.begin(f"the disk of {victim.name} is full", self.client)
        sh(victim, "fallocate -l $(df -B1 --output=avail / | tail -n 1) /filler")
        wait_until(self.listed, DEADLINE_S, "the fault", accept=lambda item: "space" in item["fault"])
        self.hold(self.home, SEND_ROUND)
        sh(victim, "rm /filler; sync /")
        self.home.power_cut()
        self.check_failover()

    def end(self) -> None:
        self.begin("the mirror works again", self.client)


def cut_in_rounds(pair: Pair) -> None:
    """In each step, either the home or the mirror leads when it is cut. The programs check a copy from after each cut."""
    for number, step in enumerate(STEPS):
        if not pair.is_virtual:
            pair.lose_leader(step)
        pair.lose_mirror(step, pair.client if number % 2 else pair.mirror)
        pair.lose_home(step, pair.home if number % 2 else pair.client)
    pair.end()


def cut_in_failovers(pair: Pair) -> None:
    pair.fill_disk(pair.mirror)
    pair.fill_disk(pair.home)
    pair.lose_in_failover("wait", pair.mirror)
    pair.cut_home_off()
    pair.lose_in_failover("install", pair.mirror)
    pair.lose_in_failover("retire", pair.home)
    pair.lose_in_failover("start", pair.mirror)
    pair.lose_in_failover("wait", pair.client)
    pair.lose_in_failover("retire", pair.mirror)
    for step in () if pair.is_virtual else ("install", "start", "retire"):
        pair.lose_in_failover(step, pair.client)
    pair.end()


@lab_test(tier="long", hosts=3, deadline_s=3000)
def test_power_cuts_in_rounds(cluster: Cluster) -> None:
    cut_in_rounds(Pair(cluster))


@lab_test(tier="long", hosts=3, deadline_s=3000)
def test_power_cuts_in_failovers(cluster: Cluster) -> None:
    cut_in_failovers(Pair(cluster))


@lab_test(tier="long", topic="vms", hosts=2, spare=1, systems={2: "containers"}, vms=1, conf={"agent_ttl": "20s"},
          deadline_s=7200)
def test_rounds_on_virtual_machines(cluster: Cluster) -> None:
    cut_in_rounds(Pair(cluster))


@lab_test(tier="long", topic="vms", hosts=2, spare=1, systems={2: "containers"}, vms=1, conf={"agent_ttl": "20s"},
          deadline_s=7200)
def test_failovers_on_virtual_machines(cluster: Cluster) -> None:
    cut_in_failovers(Pair(cluster))
