# SPDX-License-Identifier: Apache-2.0
"""Power cuts in each phase of an update with RollbackWithState=, and of its return. The hosts lose their page cache.

Each phase gets three cuts. The database's home stays away for longer than a failover needs. The web server's home returns at
once, and leads in every other phase. The mirror always leads, so another leader must continue.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from fleet import Cluster, helpers_directory
from lab import Host, Lab, wait_until
from restore_points import Notes, give_proxies
from test_moves import sh
from testing import Needs, lab_test
from year.laws import remedies

TOPIC = "streams"
NEEDS = Needs(hosts=4, own_disks=True, deadline_s=900)
DB = "notes-db.service"
AGENT_TTL_S, INTERVAL_S = 7, 5
FAILOVER_S = AGENT_TTL_S + 15  # By then, the lease of a lost home has ended, and a failover has begun.
SEND_ROUND, COPY, FINISH, CHECK, EXCHANGE = 11, 19, 20, 22, 23  # protocol/move_task.h
TASKS = {"copying": COPY, "stopping": FINISH, "return-preparing": CHECK, "return-stopping": CHECK, "exchanging": EXCHANGE}
BY_USER = ("return-preparing", "return-closing")
# A power cut ends each hold, because it empties /run.
WRAPPER = """#!/bin/sh
hold() { while test -e /run/hold-$1; do : >/run/held; sleep 0.1; done; }
hold before-$1
test -e /run/hold-after-$1 || exec $0.real "$@"
$0.real "$@" || exit
hold after-$1
"""
PREPARE = "ExecPrepare=/bin/sh -c 'while test -e /run/hold-prepare; do touch /run/held; sleep 0.1; done'"
RESTART = ("[Service]", "Restart=always", "RestartSec=1")


class Cuts(Notes):
    """The web server is on the first host. The two others are the database's home and its mirror in turn."""

    def __init__(self, lab: Lab) -> None:
        cluster = Cluster(lab, {"agent_ttl": f"{AGENT_TTL_S}s"}, hosts=lab.hosts[:3],
                          host_conf={number: {"metadata": "role=web" if number == 1 else "role=db"} for number in (1, 2, 3)})
        cluster.start()
        give_proxies(cluster)
        super().__init__(cluster, "notes", ["MachineMetadata=role=web", "RollbackWithState=yes", PREPARE, *RESTART],
                         ["MachineMetadata=role=db", f"MirrorIntervalSec={INTERVAL_S}", "FailoverMaxLossSec=2min",
                          "FailoverDelaySec=0", *RESTART])
        for host in cluster.hosts:
            program = f"{helpers_directory(cluster.build)}/fleet-move"
            host.run(["mv", program, f"{program}.real"])
            host.write(program, WRAPPER, 0o755)
            host.sync()
        self.apply()
        self.version = 1

    def mirror(self) -> dict[str, Any]:
        [mirror] = self.listed("list-mirrors", DB)
        return dict(mirror)

    def roles(self) -> dict[str, Host]:
        """Waits until the mirror could take over with a fresh copy."""
        def is_ready(mirror: dict[str, Any]) -> bool:
            time.sleep(0.5)
            return mirror["failover"] == "automatic" and mirror["ageSeconds"] <= INTERVAL_S

        mirror = wait_until(self.mirror, 120, "the mirror", accept=is_ready)
        self.copied_at = time.monotonic() - 2 * INTERVAL_S  # The copy has all earlier writes.
        return {"web": self.desk, "db": self.cluster.lab.host(mirror["home"]), "mirror": self.cluster.lab.host(mirror["mirror"])}

    def lead(self, host: Host) -> None:
        if self.cluster.wait_leader() is not host:
            wait_until(lambda: self.ctl("transfer-leadership", host.name) is not None, 60, "the new leader")

    # Holding a phase.

    def hold(self, host: Host, what: str) -> None:
        (host.root / "run/held").unlink(missing_ok=True)
        (host.root / f"run/hold-{what}").touch()

    def wait_held(self, *hosts: Host) -> None:
        for host in hosts:
            wait_until((host.root / "run/held").exists, 90, f"{host.name} to reach its hold")

    def release(self) -> None:
        for host in self.cluster.hosts:
            for path in list((host.root / "run").glob("hold-*")) if host.is_up else ():
                path.unlink()

    def begin(self, phase: str, flaw: str) -> None:
        if phase in BY_USER:
            self.ctl("rollback", "--with-state", "--no-block", "notes/")
        else:
            self.apply("--no-block", flaw=flaw)

    def hold_task(self, task: int, roles: dict[str, Host], victim: str) -> None:
        """One home has done its task, and has not replied. The other one has not begun. A home that is cut is the former."""
        done, waiting = ("web", "db") if victim == "web" else ("db", "web")
        self.hold(roles[done], f"after-{task}")
        self.hold(roles[waiting], f"before-{task}")

    @contextmanager
    def closing(self, phase: str, flaw: str, roles: dict[str, Host], victim: str) -> Iterator[None]:
        """A proxy whose master is stopped goes on serving, and confirms nothing."""
        host = roles["db" if victim == "web" else "web"]
        self.hold(self.desk, f"before-{CHECK if phase in BY_USER else COPY}")
        self.begin(phase, flaw)
        self.wait_held(self.desk)
        pid = str(host.main_pid("publish-proxy.service"))
        sh(host, "kill -STOP $0", pid)
        self.release()
        yield
        sh(host, "kill -CONT $0", pid)

    @contextmanager
    def reaching(self, phase: str, flaw: str, roles: dict[str, Host], victim: str) -> Iterator[None]:
        if phase.endswith("closing"):
            with self.closing(phase, flaw, roles, victim):
                yield
            return
        held = [self.desk]
        if phase in TASKS:
            self.hold_task(TASKS[phase], roles, victim)
            held.append(roles["db"])
        elif phase == "kept":  # The mirror still has the data from before the update.
            self.hold(self.desk, f"notes-web-{self.newest + 1}")
        else:
            self.hold(self.desk, {"preparing": "prepare", "trying": f"notes-web-{self.newest + 1}",
                                  "restarting": f"notes-web-{self.version}"}[phase])
        self.begin(phase, flaw)
        self.wait_held(*held)
        if phase == "kept":
            self.hold(roles["db"], f"before-{SEND_ROUND}")
            (self.desk.root / f"run/hold-notes-web-{self.newest}").unlink()
            self.wait_served(self.newest)
        yield

    # A cut, and what follows.

    def cut(self, phase: str, flaw: str, victim: str, leader: str) -> dict[str, Host]:
        """Returns the roles from before the cut."""
        if phase in BY_USER:
            self.apply()
            self.earlier, self.version = self.version, self.newest
            self.wait_served(self.version)
        else:
            self.earlier = self.version
        self.lead(self.roles()[leader])
        roles = self.roles()
        with self.reaching(phase, flaw, roles, victim):
            self.wait_point(phase=phase)
            roles[victim].power_cut()
            self.cut_at = time.monotonic()
        self.release()
        return roles

    def boot(self, host: Host) -> None:
        host.boot()
        self.cluster.wait_ready(deadline_s=90)

    def type_remedies(self) -> None:
        """Until the update has ended whole. With all hosts up, it must come to its verdict by itself."""
        def has_ended() -> bool:
            point = self.point()
            if not point["open"] and point["outcome"] != "failed":
                return True
            if point["open"] and all(host.is_up for host in self.cluster.hosts):
                return False
            text = "\n".join(problem["advice"] for problem in self.problems() if problem["kind"] == "rollout-stuck")
            for remedy in remedies(text):
                if remedy.split()[1] in ("rollback", "move", "resume"):
                    self.typed.append(remedy)
                    print(f"    $ {remedy}\n{self.ctl(*remedy.split()[1:], '--no-block', status=None)}", end="", flush=True)
            time.sleep(1)
            return False

        self.typed: list[str] = []
        wait_until(has_ended, 180, "the end of the update")

    def judge(self, phase: str, flaw: str, home: Host) -> dict[str, Any]:
        """A failover may cost the writes since the last round, and a user's return those of the new version. Nothing else may."""
        point = self.point()
        print(f"    {point['outcome']}: {point['reason']}", flush=True)
        is_new = point["outcome"] == "done"
        assert not (is_new and flaw) and point["outcome"] != "unprotected", point
        assert point["outcome"] != "undone" or self.typed or phase in BY_USER, point
        self.version = self.newest if is_new else self.earlier
        self.wait_served(self.version)
        if point["outcome"] == "undone":
            self.written_off |= {(store, visit.word) for visit in self.visits() if visit.text == str(self.newest)
                                 for store in ("notes-web", "notes-db")}
        if self.mirror()["home"] != home.name:
            print(f"    the database has left {home.name}", flush=True)
            self.written_off |= {("notes-db", visit.word) for visit in self.visits(self.copied_at) if visit.began < self.cut_at}
        self.check()
        return point

    def lose(self, phase: str, flaw: str, victim: str, leader: str) -> None:
        with self.case(f"a {'bad' if flaw else 'good'} update; power cut of {victim} in the phase {phase}; {leader} leads"):
            roles = self.cut(phase, flaw, victim, leader)
            if victim == "mirror":
                self.cluster.wait_leader(other_than=roles[victim])
            elif victim == "db" and phase in ("preparing", "copying"):  # An update holds up no failover before its stop.
                wait_until(lambda: roles["mirror"].is_active(DB), 90, "the failover")
            elif victim == "db":
                wait_until(lambda: time.monotonic() > self.cut_at + FAILOVER_S or roles["mirror"].is_active(DB), 90, "a failover")
            self.boot(roles[victim])
            self.type_remedies()
            point = self.judge(phase, flaw, roles["db"])
            if phase in ("return-stopping", "exchanging", "restarting") or (phase == "trying" and flaw):
                assert point["outcome"] == "returned" and not self.typed, f"a sealed update has needed {self.typed}: {point}"

    def lose_for_good(self, phase: str, flaw: str) -> None:
        """The home comes back only when the site serves again, and must change nothing then."""
        with self.case(f"a {'bad' if flaw else 'good'} update; the database's home does not return from the phase {phase}"):
            roles = self.cut(phase, flaw, "db", "web")
            self.type_remedies()
            assert f"fleetctl move {DB} --mirror" in self.typed, self.typed
            assert self.judge(phase, flaw, roles["db"])["outcome"] == "undone"
            assert roles["mirror"].is_active(DB)
            self.boot(roles["db"])
            assert self.roles()["db"] is roles["mirror"]
            self.check()


def cut_in(lab: Lab, phases: Sequence[tuple[str, str]]) -> None:
    """Each phase has the flaw of its update."""
    site = Cuts(lab)
    with site.visited(0.5):
        site.check()
        for number, (phase, flaw) in enumerate(phases):
            site.lose(phase, flaw, "web", "mirror" if number % 2 else "web")
            site.lose(phase, flaw, "mirror", "mirror")
            site.lose(phase, flaw, "db", "db" if number % 2 else "web")


@lab_test(tier="long")
def test_cuts_while_the_old_version_serves(lab: Lab) -> None:
    """The bad update then needs the copy that the cut has interrupted."""
    cut_in(lab, [("preparing", ""), ("copying", "crash")])


@lab_test(tier="long")
def test_cuts_in_the_stop(lab: Lab) -> None:
    cut_in(lab, [("closing", "crash"), ("stopping", "crash")])


@lab_test(tier="long")
def test_cuts_in_a_good_release(lab: Lab) -> None:
    cut_in(lab, [("trying", ""), ("kept", "")])


@lab_test(tier="long")
def test_cuts_in_a_bad_release(lab: Lab) -> None:
    cut_in(lab, [("trying", "crash"), ("return-stopping", "crash")])


@lab_test(tier="long")
def test_cuts_in_the_return(lab: Lab) -> None:
    cut_in(lab, [("exchanging", "crash"), ("restarting", "crash")])


@lab_test(tier="long")
def test_cuts_in_a_later_return(lab: Lab) -> None:
    cut_in(lab, [("return-preparing", ""), ("return-closing", "")])


@lab_test(tier="long")
def test_a_home_never_returns(lab: Lab) -> None:
    site = Cuts(lab)
    with site.visited(0.5):
        site.check()
        site.lose_for_good("trying", "")
        site.lose_for_good("exchanging", "crash")
