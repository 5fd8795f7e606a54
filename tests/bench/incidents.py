#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Overloads that have brought down other cluster managers, with three real voters and simulated hosts.

After each incident, all hosts must have sessions, a write must succeed, and no living host may have been lost.
In the incidents of WITH_LEASES, each host has a lease, and none may expire.
"""

from __future__ import annotations

import argparse
import os
import resource
import signal
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from voters import Cluster, Failure, Voter, cpu_s, end_children, enter_namespaces, print_logs, wait_for

OPTIONS = [{"section": "Service", "name": "ExecStart", "value": "/bin/sleep infinity"}]
LEASED = [*OPTIONS, {"section": "X-Fleet", "name": "OnDisconnect", "value": "stop"}]
WITH_LEASES = ("rolling", "interrupted", "kills", "rotation")
BATCH = 1000
TTL_S = 10
DEADLINE_S = 90
CLIENTS = 32


def expect(condition: object, what: str) -> None:
    if not condition:
        raise Failure(what)


def succeeds(work: Callable[[], object]) -> bool:
    try:
        work()
    except Failure:
        return False
    return True


class Incidents:
    def __init__(self, cluster: Cluster, host_count: int, leased: bool) -> None:
        self.cluster = cluster
        self.hosts = cluster.hosts
        self.host_count = host_count
        self.unit_count = self.dead_count = 0
        self.hosts.command(f"join {host_count}")
        self.hosts.wait("sessions", host_count, DEADLINE_S)
        if leased:
            for first in range(0, host_count, BATCH):
                self.launch(cluster.leader, f"leased{first}-", min(BATCH, host_count - first), LEASED)
            self.hosts.wait("leases", host_count, DEADLINE_S)
        else:
            self.launch(cluster.leader, "app", min(3 * host_count, BATCH))
        self.hosts.wait("units", self.unit_count, DEADLINE_S)
        self.leader = cluster.find_leader()
        self.followers = [voter for voter in cluster.voters if voter is not self.leader]
        self.elections, self.opened = cluster.elections(), self.hosts.command()["opened"]

    def launch(self, voter: Voter, prefix: str, count: int, options: list[dict[str, str]] = OPTIONS) -> None:
        units = [{"name": f"{prefix}{number}.service", "options": options, "desiredState": "launched"} for number in range(count)]
        wait_for(lambda: succeeds(lambda: voter.api().call("POST", "/units", {"units": units})), DEADLINE_S, "a write")
        self.unit_count += count

    def wait_new_sessions(self) -> None:
        wait_for(lambda: self.hosts.command()["opened"] >= self.opened + self.host_count, DEADLINE_S, "new sessions", 0.1)
        self.hosts.wait("sessions", self.host_count, DEADLINE_S)

    def expect_undisturbed(self) -> None:
        expect(self.cluster.elections() == self.elections, "there was an election")
        expect(self.hosts.command()["opened"] == self.opened, "hosts have opened new sessions")

    def standstill(self) -> None:
        """The leader stops without closing a connection. It continues when all its deadlines for the machines have passed."""
        end = time.monotonic() + 1.5 * TTL_S
        self.leader.process.send_signal(signal.SIGSTOP)
        self.wait_new_sessions()
        wait_for(lambda: time.monotonic() > end, DEADLINE_S, "the old leader's deadlines", 0.1)
        self.leader.process.send_signal(signal.SIGCONT)

    def restart(self) -> None:
        """All voters are down for longer than agent_ttl."""
        for voter in self.cluster.voters:
            voter.kill()
        time.sleep(1.5 * TTL_S)
        for voter in self.cluster.voters:
            voter.start()
        self.wait_new_sessions()

    def reboots(self) -> None:
        """Some hosts die with the leader, and half of the others reboot. Their calls keep the new leader's port busy."""
        self.hosts.wait_spares(DEADLINE_S)
        self.dead_count = 40  # More than MASS_SESSIONS, so the new leader extends its grace period.
        self.host_count -= self.dead_count
        self.hosts.command(f"lose {self.dead_count}")
        self.leader.kill()
        self.wait_new_sessions()
        self.hosts.command(f"boot {self.host_count // 2}")
        self.hosts.wait("sessions", self.host_count, DEADLINE_S)
        self.leader.start()

    def slow(self) -> None:
        """The leader gets a fifth of its time. Hosts that then close their sessions would slow it down further."""
        for _ in range(4 * TTL_S):
            self.leader.process.send_signal(signal.SIGSTOP)
            time.sleep(0.2)
            self.leader.process.send_signal(signal.SIGCONT)
            time.sleep(0.05)
        self.expect_undisturbed()

    def filling(self) -> None:
        """The leader is killed while it places many units, and its successor while the hosts connect to it."""
        for batch in range(3):
            self.launch(self.leader, f"more{batch}-", 1000)
        self.leader.kill()
        self.leader.start()
        wait_for(lambda: self.hosts.command()["opened"] > self.opened, DEADLINE_S, "a new session", 0.005)
        wait_for(lambda: succeeds(self.cluster.find_leader), DEADLINE_S, "a leader")
        self.cluster.leader.kill()
        self.cluster.leader.start()

    def clients(self) -> None:
        """Many clients write and list as fast as they can. The cluster may refuse requests."""
        def work(client: int) -> int:
            api, done = self.cluster.voters[client % 3].api(), 0
            for number in range(20):
                unit = {"name": f"client{client}-{number}.service", "options": OPTIONS}
                done += succeeds(lambda: api.call("POST", "/units", {"units": [unit]}))
                done += succeeds(lambda: api.call("GET", "/state" if number % 2 else "/units"))
            return done

        with ThreadPoolExecutor(CLIENTS) as pool:
            expect(min(pool.map(work, range(CLIENTS))) > 0, "a client got no request through")
        self.expect_undisturbed()

    def behind(self) -> None:
        """A follower needs a snapshot, while writes go on that cause further snapshots."""
        follower, api = self.followers[0], self.leader.api()
        written = 0

        def write() -> None:
            nonlocal written
            written += 1
            options = [*OPTIONS, *[{"section": "Service", "name": "Environment", "value": f"A={written}{'x' * 2000}"}] * 25]
            units = [{"name": f"large{written}-{number}.service", "options": [*options, {
                "section": "Unit", "name": "Description", "value": str(number)}]} for number in range(8)]
            api.call("POST", "/units", {"units": units})
            api.call("POST", "/units", {"units": [{"name": unit["name"], "destroy": True} for unit in units[1:]]})

        def has_caught_up() -> bool:
            write()
            return succeeds(lambda: follower.api().call("GET", f"/units/large{written - 1}-0.service?stale=yes"))

        follower.kill()
        for _ in range(130):  # Three times the bytes after which a snapshot is taken.
            write()
        follower.start()
        wait_for(has_caught_up, DEADLINE_S, "the follower to catch up")
        expect(self.cluster.elections() == self.elections, "there was an election")

    def descriptors(self) -> None:
        """The leader can open no more files, and more hosts call. It must neither spin nor fill its log, and must recover."""
        pid, log = self.leader.process.pid, self.leader.directory / "log"
        numbers = {int(name) for name in os.listdir(f"/proc/{pid}/fd")}
        first_free = min(set(range(len(numbers) + 1)) - numbers)
        limits = resource.getrlimit(resource.RLIMIT_NOFILE)
        lines, begin_s = log.read_bytes().count(b"\n"), cpu_s(pid)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (first_free, limits[1]))
        self.host_count += 20
        self.hosts.command("join 20")
        waiting = self.leader.api()
        waiting.connect()
        time.sleep(TTL_S)
        expect(self.leader.process.poll() is None, "the leader has ended")
        expect(cpu_s(pid) - begin_s < TTL_S / 5, "the leader spins")
        expect(log.read_bytes().count(b"\n") - lines < 5 * TTL_S, "the leader fills its log")
        resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
        waiting.close()

    def find_leader(self) -> Voter:
        wait_for(lambda: succeeds(self.cluster.find_leader), DEADLINE_S, "a leader")
        return self.cluster.leader

    def wait_spares(self) -> None:
        """A few hosts may back off, because they have called a voter that was still starting."""
        wait_for(lambda: self.hosts.command("survey")["spares"] >= 1.98 * self.host_count, DEADLINE_S, "spare connections", 0.2)

    def expect_leases(self, after: str) -> None:
        counters = self.hosts.command("survey")
        print(f"{time.strftime('%T')} {after}: {counters['spares']} spare connections", flush=True)
        expect(counters["expired"] == 0, f"{counters['expired']} leases have expired after {after}")

    def restart_voter(self, voter: Voter, number: signal.Signals) -> None:
        """Returns as soon as the voter responds again."""
        voter.process.send_signal(number)
        wait_for(lambda: voter.process.poll() is not None, DEADLINE_S, f"the end of {voter.name}")
        voter.start()
        wait_for(lambda: succeeds(lambda: voter.api().call("GET", "/units/leased0-0.service")), DEADLINE_S, voter.name)

    def replace_leader(self, number: signal.Signals) -> None:
        """Returns as soon as all hosts have sessions again."""
        self.opened = self.hosts.command()["opened"]
        self.restart_voter(self.find_leader(), number)
        self.wait_new_sessions()
        self.expect_leases(f"{number.name} to the leader")

    def restart_followers(self) -> None:
        leader = self.find_leader()
        for voter in self.cluster.voters:
            if voter is not leader:
                self.restart_voter(voter, signal.SIGTERM)
        self.expect_leases("the restart of the followers")

    def interrupted(self) -> None:
        """The leader crashes when the followers have just restarted."""
        self.wait_spares()
        self.restart_followers()
        self.replace_leader(signal.SIGKILL)

    def rolling(self) -> None:
        """The voters restart without a pause: the followers, the leader, and then its successor."""
        self.restart_followers()
        self.replace_leader(signal.SIGTERM)
        self.replace_leader(signal.SIGTERM)

    def kills(self) -> None:
        """Two leaders in a row are killed, and the third when the restarted voters have their spare connections."""
        self.wait_spares()
        self.replace_leader(signal.SIGKILL)
        self.replace_leader(signal.SIGKILL)
        self.wait_spares()
        self.replace_leader(signal.SIGKILL)

    def rotation(self) -> None:
        """The leader is killed while a new CA issues certificates, and its successor when the old CA is dropped."""
        self.wait_spares()
        self.find_leader().api().call("POST", "/authority", {"action": "rotate"})
        for stage in ("reissuing", "steady"):
            api = self.find_leader().api()
            wait_for(lambda: api.call("GET", "/authority")["stage"] == stage, 2 * DEADLINE_S, f"the stage {stage}", 0.5)
            self.expect_leases(f"the step to {stage}")
            self.replace_leader(signal.SIGKILL)

    def check(self) -> None:
        """The last unit is placed, and agent_ttl passes, so that a verdict on a machine would have come."""
        asked = self.followers[1]
        self.hosts.wait("sessions", self.host_count, DEADLINE_S)
        self.launch(asked, "after", 1)
        self.hosts.wait("units", self.unit_count, DEADLINE_S)
        time.sleep(TTL_S)
        self.expect_leases("the incident")
        expect(self.hosts.command()["removed"] == 0, "units have moved")
        events = asked.ctl("events", "--kind=machine.lost")
        lost = sum(" host" in line for line in events.stdout.splitlines())
        expect(events.returncode == 0 and lost <= self.dead_count, f"hosts were lost: {events.stdout}{events.stderr}")
        for voter in self.cluster.voters:
            expect(voter.process.poll() is None, f"{voter.name} has ended")
            wait_for(lambda: succeeds(lambda: voter.api().call("GET", "/units/after0.service")), DEADLINE_S, voter.name)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, required=True, help="the build directory")
    parser.add_argument("--hosts", type=int, default=60, help="simulated hosts")
    parser.add_argument("incident", nargs="+", help="only those with leases can follow each other",
                        choices=("standstill", "restart", "reboots", "slow", "filling", "clients", "behind", "descriptors",
                                 *WITH_LEASES))
    options = parser.parse_args()
    enter_namespaces()
    with tempfile.TemporaryDirectory(prefix="fleet-bench.", dir="/var/tmp") as scratch:
        try:
            build = options.build.resolve()
            incidents = Incidents(Cluster(build, build, Path(scratch), {"agent_ttl": f"{TTL_S}s"}), options.hosts,
                                  leased=options.incident[0] in WITH_LEASES)
            for incident in options.incident:
                getattr(incidents, incident)()
            incidents.check()
        except Failure as failure:
            print(f"{' '.join(options.incident)}: {failure}", file=sys.stderr)
            print_logs(Path(scratch), 12)
            return 1
        finally:
            end_children()
    return 0


if __name__ == "__main__":
    sys.exit(main())
