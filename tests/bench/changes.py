# SPDX-License-Identifier: Apache-2.0
"""The later phases of cluster.py: rollouts, boots, jobs and drains in the full cluster, ordered with fleetctl.

Each phase checks with the counters of the simulated hosts that the change is complete, and that nothing else has moved.
"""

from __future__ import annotations

import argparse
import shutil
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

from meter import Meter
from voters import Cluster, Failure, Voter, cpu_s, wait_for

REPLICAS_MAX = 1000
AT_ONCE_PER_TTL_S = 2500  # The replicas that one transaction may change while leases exist.
JOB = "[Service]\nType=oneshot\nExecStart=/bin/true\n[X-Fleet]\nRunOnce=yes\n"


def host_names(first: int, end: int) -> list[str]:
    return [f"host{number}" for number in range(first, end)]


class Changes:
    def __init__(self, cluster: Cluster, meter: Meter, options: argparse.Namespace) -> None:
        self.cluster = cluster
        self.hosts = cluster.hosts
        self.meter = meter
        self.options = options
        self.deadline_s: float = options.deadline
        self.revision = 0
        self.drained = 0  # The first hosts.

    def ctl(self, voter: Voter, verb: str, *arguments: str) -> None:
        done = voter.ctl(verb, *([] if verb == "submit" else [f"--deadline={self.deadline_s:.0f}s"]), *arguments)
        if done.returncode != 0:
            raise Failure(f"fleetctl {verb} has exited with {done.returncode}: {done.stderr.strip()[-1000:]}")

    def write_files(self, names: list[str], text: str) -> list[str]:
        for name in names:
            (self.cluster.directory / name).write_text(text)
        return [str(self.cluster.directory / name) for name in names]

    def new_revision(self, names: list[str], option: str, watch: str = "0") -> list[str]:
        self.revision += 1
        return self.write_files(names, f"[Service]\nExecStart=/bin/sleep {self.revision}d\n[X-Fleet]\n{option}\n"
                                       f"UpdateParallel={self.options.parallel}\nUpdateWatchSec={watch}\n")

    def expect(self, before: dict[str, int], **increases: int) -> None:
        for counter, increase in increases.items():
            found = self.hosts.command()[counter] - before[counter]
            if found != increase:
                raise Failure(f"the hosts' counter \"{counter}\" has risen by {found} instead of {increase}")

    @contextmanager
    def step(self, name: str, what: str, **increases: int) -> Iterator[None]:
        """Afterwards, the counters of the hosts must have risen by these numbers, and no other leader may have been elected."""
        before, elections = self.hosts.command("survey"), self.cluster.elections()
        with self.meter.phase(name):
            begin = time.monotonic()
            yield
            print(f"{what}: {time.monotonic() - begin:.1f} s")
        self.hosts.command("survey")
        self.expect(before, **({"units": 0, "removed": 0, "opened": 0, "expired": 0} | increases))
        if self.cluster.elections() != elections:
            raise Failure(f"{what}: another leader was elected")

    def roll(self, name: str, what: str, names: list[str], option: str, instances: int) -> None:
        with self.step(f"{name}-start", f"start of {what}", started=instances, units=instances):
            self.ctl(self.cluster.leader, "apply", *self.new_revision(names, option))
        with self.step(name, f"rollout of {what}", started=instances):
            self.ctl(self.cluster.leader, "apply", *self.new_revision(names, option))

    def change_templates(self, names: list[str], what: str) -> None:
        """The commands that need no rollout. The last one removes the templates."""
        each = self.options.replicas
        kept, surplus = each - each // 2, len(names) * (each // 2)

        def run(name: str, *arguments: str, **increases: int) -> None:
            with self.step(f"templates-{name}", f"{name} of {what}", **increases):
                self.ctl(self.cluster.leader, *arguments)

        directory = self.cluster.directory / "many"
        directory.mkdir()
        for name in names:
            shutil.copy(self.cluster.directory / name, directory)
        run("adoption", "apply", str(directory), started=0)
        run("reapply", "apply", str(directory), started=0)
        files = self.new_revision(names, f"Replicas={each}")
        run("dry-run", "apply", "--dry-run", *files, started=0)
        run("dry-run-one", "apply", "--dry-run", files[0], started=0)
        for file in files:
            shutil.copy(file, directory)
        run("all-at-once", "apply", "--all-at-once", str(directory), started=len(names) * each)
        whole = names[:AT_ONCE_PER_TTL_S * self.options.ttl // each] if self.options.leased > 0 else names
        print(f"one transaction changes {len(whole) * each} replicas:")
        run("rollback", "rollback", *whole, started=len(whole) * each)
        run("one-transaction", "apply", "--all-at-once", "--prune", str(directory), started=len(whole) * each)
        run("restart", "restart", "--all-at-once", *names)
        run("stop", "stop", *names)
        run("start-again", "start", *names)
        run("scale-down", "scale", f"many*={kept}", units=-surplus, removed=surplus)
        pruned = min(len(whole), len(names) // 2)
        for name in names[:pruned]:
            (directory / name).unlink()
        run("prune", "apply", "--prune", str(directory), units=-pruned * kept, removed=pruned * kept)
        rest = names[pruned:]
        run("destroy", "destroy", *rest, units=-len(rest) * kept, removed=len(rest) * kept)

    def rollouts(self) -> None:
        hosts, count, each = self.hosts.command()["sessions"], self.options.templates, self.options.replicas
        self.roll("replicas", f"{REPLICAS_MAX} replicas", ["large@.service"], f"Replicas={REPLICAS_MAX}", REPLICAS_MAX)
        if count > 0:
            names, what = [f"many{number}@.service" for number in range(count)], f"{count} templates of {each} replicas"
            self.roll("templates", what, names, f"Replicas={each}", count * each)
            self.change_templates(names, what)
        self.roll("global", f"a global unit on {hosts} hosts", ["everywhere.service"],
                  "Global=yes\nMachineMetadata=simulated=yes", hosts)

    def boot(self) -> None:
        count = self.options.drain
        before = self.hosts.command(f"first {count}")
        with self.step("boot", f"{count} hosts with new boot ids have their {before['first']} units again",
                       started=before["first"], opened=count):
            self.hosts.command(f"boot {count}")
            self.hosts.wait("units", before["units"], self.deadline_s)

    def jobs(self) -> None:
        count, units = self.options.jobs, self.hosts.command()["units"]
        if count == 0:
            return
        with self.step("jobs", f"{count} jobs have succeeded", started=count, removed=count):
            self.ctl(self.cluster.leader, "submit", *self.write_files(["job@.service"], JOB))
            self.ctl(self.cluster.leader, "start", *(f"job@{number}.service" for number in range(count)))
            self.hosts.wait("units", units, self.deadline_s)

    def choose_drained(self, count: int) -> tuple[list[str], int]:
        """Returns the names of the next hosts, and how many units must leave them. Global units stay."""
        names = host_names(self.drained, self.drained + count)
        self.drained += count
        globals_count = self.options.globals + ("rollout" in self.options.phases)
        return names, self.hosts.command(f"first {self.drained}")["first"] - globals_count * self.drained

    def drains(self) -> None:
        for name, count in (("drain", 1), ("drains", self.options.drain)):
            names, moves = self.choose_drained(count)
            with self.step(name, f"drain of {count} hosts with {moves} units", started=moves, removed=moves, first=-moves):
                self.ctl(self.cluster.leader, "drain", *names)

    def updated(self, voter: Voter, template: str) -> int:
        """How many replicas the second revision has reached."""
        rollout = voter.api().call("GET", f"/rollouts/{template}")
        return int(rollout["updated"] or 0) if rollout["revision"] == 2 else 0

    def failover(self) -> None:
        """Kills the leader during a rollout and a drain. The clients talk to another voter, and must not notice."""
        cluster, option = self.cluster, f"Replicas={REPLICAS_MAX}"
        cluster.revive(self.deadline_s)
        self.hosts.wait_spares(self.deadline_s)
        self.ctl(cluster.find_leader(), "apply", *self.new_revision(["failover@.service"], option))
        # A replica that is updated during its handover moves once more. All other units must move once, or not at all.
        self.hosts.command("skip failover@")
        names, moves = self.choose_drained(self.options.drain)
        others = [voter for voter in cluster.voters if voter is not cluster.leader]
        before, begin_s = self.hosts.command(), sum(cpu_s(voter.process.pid) for voter in others)
        elections = sum(voter.elections() for voter in others)
        with ExitStack() as stack:
            pool = ThreadPoolExecutor()
            stack.callback(pool.shutdown, wait=False)  # After a failure, the clients end with this program.
            stack.enter_context(self.meter.profile("failover", others))
            for voter in others:
                stack.enter_context(self.meter.stall_watch(f"failover ({voter.name})", voter))
            clients = [pool.submit(self.ctl, others[0], "apply", *self.new_revision(["failover@.service"], option, "1s"))]
            wait_for(lambda: self.updated(others[0], "failover@.service") > 0 or clients[0].done(), self.deadline_s,
                     "the rollout")
            clients.append(pool.submit(self.ctl, others[0], "drain", *names))
            wait_for(lambda: self.hosts.command()["units"] > before["units"] or clients[1].done(), self.deadline_s, "the drain")
            begin = time.monotonic()
            cluster.kill_leader()
            for client in clients:
                client.result()
            print(f"leader killed during a rollout of {REPLICAS_MAX} replicas and a drain of {len(names)} hosts: "
                  f"both have ended after {time.monotonic() - begin:.1f} s")
        cluster.find_leader()
        print(f"    {cluster.elections() - elections} elections; processor time of both voters "
              f"{sum(cpu_s(voter.process.pid) for voter in others) - begin_s:.2f} s")
        self.expect(before, units=0, started=moves, removed=moves, first=-moves)
        if self.hosts.command("skip ")["first"] != before["first"] - moves:
            raise Failure("replicas have stayed on the drained hosts")
