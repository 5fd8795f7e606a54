# SPDX-License-Identifier: Apache-2.0
"""The agent alone, on a host with a real systemd: driven by agent-probe, no cluster."""

from __future__ import annotations

import hashlib
import os
import random
import re
import signal
import statistics
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import patience
from lab import Host, Lab, wait_until
from testing import lab_test
from witness import assert_stays, reloads

TOPIC = "faults"
SLEEP = "[Service]\nExecStart=/bin/sleep 9999\n"
OTHER = "[Service]\nExecStart=/bin/sleep 8888\n"
BAD = "[Service]\nType=nonsense\n"
ONESHOT = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo x >>/run/ran.%n'\n"
FAILS = "[Service]\nType=oneshot\nExecStart=/bin/false\n"
STUBBORN = "[Service]\nTimeoutStopSec=3\nExecStart=/bin/sh -c 'trap : TERM; : >/run/deaf; while :; do sleep 0.1; done'\n"
INSTALL = SLEEP + "[Install]\nWantedBy=multi-user.target\n"


class Probe:
    """An agent in a host, and the last report of every unit."""

    def __init__(self, lab: Lab) -> None:
        self.host: Host = lab.hosts[0]
        assert lab.build is not None
        self.host.install(lab.build / "tests/lab/harness/agent-probe", "/tmp/agent-probe")
        self.start()

    def start(self) -> None:
        self.connected = False
        self.losses = 0
        self.reports: dict[str, dict[str, str]] = {}
        probe = "exec /tmp/agent-probe /run/fleet/units /run/fleet/agent.state >&3"  # Only its log goes to the journal.
        self.process = self.host.popen(["sh", "-c", f"exec systemd-cat -t agent-probe sh -c '{probe}' 3>&1"],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        threading.Thread(target=self._read, daemon=True).start()
        wait_until(lambda: self.connected, 20, "the agent to reach systemd")

    def _read(self) -> None:
        for line in self.process.stdout or ():
            words = line.rstrip("\n").split(" ")
            if words[0] == "bus":
                self.connected = words[1] == "1"
                self.losses += not self.connected
            elif words[0] == "report":
                head, error = line.rstrip("\n").split(" error=", 1)
                self.reports[words[2]] = dict(w.split("=", 1) for w in head.split(" ")[3:]) | {"error": error}

    def share(self, wanted: dict[str, tuple[str, str, int]], removed: tuple[str, ...] = (),
              complete: bool = False, restart: int = 0) -> None:
        """'wanted': name to text, desired state, generation; 'restart': what began before it is restarted."""
        lines = [f"remove {name}" for name in removed]
        for name, (text, desired, generation) in wanted.items():
            path = f"/tmp/{hashlib.sha1(text.encode()).hexdigest()}.text"
            if not (self.host.root / path.lstrip("/")).exists():
                self.host.write(path, text)
            lines.append(f"want {name} {path} {desired} {generation} {restart}")
        assert self.process.stdin is not None
        self.process.stdin.write("\n".join([*lines, "complete" if complete else "go", ""]))
        self.process.stdin.flush()

    def wait(self, names: str | list[str], deadline_s: float = 20, **fields: Any) -> None:
        """Until the last report of each says so."""
        def missing() -> list[Any]:
            return [(name, self.reports.get(name)) for name in ([names] if isinstance(names, str) else names)
                    if any(self.reports.get(name, {}).get(key) != str(value) for key, value in fields.items())][:3]
        wait_until(missing, deadline_s, f"reports of {fields}", accept=lambda found: not found)

    def kill(self) -> None:
        self.host.run(["sh", "-c", "kill -9 $(pidof agent-probe)"])
        self.process.wait()

    def kill_when_noted(self, name: str, share: Callable[[], None], deadline_s: float = 10) -> bool:
        """Kills the agent as soon as it has noted that it is about to restart the unit. Was it in time: does it not
        know yet that systemd has accepted that?"""
        entry = re.compile(rf"^{re.escape(name)} \S+ \S+ (\d+) \S+ \S+ \S+ (\d+) [0-9a-f]+ \d$", re.M)
        [pid] = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split()
        with open(f"/proc/{self.host.pid1}/root/run/fleet/agent.state") as state:
            state.seek(0, os.SEEK_END)
            seen, until = "", patience.now() + deadline_s
            share()
            while not entry.search(seen):  # Nobody tells of it, and it is over in a millisecond.
                seen += state.read()
                assert patience.now() < until, f"no restart of {name} was noted"
            os.kill(int(pid), signal.SIGKILL)
            self.process.wait()
            seen += state.read()
        asked, restarting = map(int, entry.findall(seen)[-1])
        return asked < restarting

    def quit(self) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write("quit\n")
        self.process.stdin.flush()
        assert self.process.wait(10) == 0  # Nothing was left on its loop.

    def pids(self, names: list[str]) -> list[int]:
        return [self.host.main_pid(name) for name in names]


def many(prefix: str, count: int) -> list[str]:
    return [f"{prefix}{number}.service" for number in range(count)]


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_a_batch_lives_and_a_bad_unit_hurts_nobody(lab: Lab) -> None:
    probe, names = Probe(lab), many("a", 20)
    odd = {"bad.service": (BAD, "launched", 1), "once.service": (ONESHOT, "launched", 1),
           "fails.service": (FAILS, "launched", 1), "idle.service": (SLEEP, "loaded", 1),
           "idlebad.service": (BAD, "loaded", 1), "wanted.service": (INSTALL, "launched", 1)}
    probe.share({name: (SLEEP, "launched", 1) for name in names} | odd)
    probe.wait(names + ["wanted.service"], active="active", generation=1, result="done", launched=1, gone=0)
    probe.wait("bad.service", generation=1, result="error", load="bad-setting")
    probe.wait("idlebad.service", generation=1, result="error", load="bad-setting")
    probe.wait("once.service", generation=1, result="done", active="inactive")
    probe.wait("fails.service", generation=1, result="failed", active="failed")
    probe.wait("idle.service", generation=1, result="done", active="inactive", load="loaded", launched=0)
    assert "bad unit file setting" in probe.reports["bad.service"]["error"]
    assert probe.host.systemctl("is-enabled", "a1.service", check=False).stdout == "linked-runtime\n"
    assert "wanted.service" in probe.host.show("multi-user.target", "Wants")

    probe.share({"bad.service": (SLEEP, "launched", 2)})
    probe.wait("bad.service", generation=2, result="done", active="active", error="")
    probe.host.run(["rm", "/run/systemd/system/a3.service"])
    probe.share({}, complete=True)
    probe.wait([*names, *odd], gone=1)
    assert probe.host.run(["ls", "/run/fleet/units"]).stdout == ""
    assert "/run/fleet" not in probe.host.run(["ls", "-lR", "/run/systemd/system"]).stdout
    probe.quit()


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_death_of_the_agent_and_its_bus_touches_no_unit(lab: Lab) -> None:
    probe, names = Probe(lab), many("a", 10)
    share = {name: (SLEEP, "launched", 1) for name in names} | {"once.service": (ONESHOT, "launched", 1)}
    probe.share(share, complete=True)
    probe.wait(names, active="active", result="done")
    probe.wait("once.service", result="done")
    probe.host.systemctl("stop", "a0.service")
    probe.wait("a0.service", active="inactive")
    pids = probe.pids(names)

    def nothing_changed() -> None:
        probe.wait([*names, "once.service"], generation=1, result="done", gone=0)
        assert probe.pids(names) == pids
        assert probe.host.read("/run/ran.once.service") == "x\n"

    probe.kill()
    probe.start()
    nothing_changed()
    probe.share(share, complete=True)
    nothing_changed()
    probe.host.systemctl("daemon-reload")
    probe.host.systemctl("restart", "dbus", check=False)
    nothing_changed()
    probe.host.systemctl("daemon-reexec")
    wait_until(lambda: probe.losses > 0 and probe.connected, 10, "the agent to connect again")
    nothing_changed()
    probe.quit()
    assert probe.pids(names) == pids

    # The memory lost too: what runs is adopted; what does not is started, because nobody knows that it was.
    probe.host.run(["rm", "/run/fleet/agent.state"])
    probe.start()
    probe.share(share, complete=True)
    probe.wait(names, active="active", generation=1, result="done")
    assert probe.pids(names)[1:] == pids[1:]
    probe.quit()


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_new_content_restarts_once_and_only_its_unit(lab: Lab) -> None:
    probe, names = Probe(lab), many("a", 5)
    probe.share({name: (SLEEP, "launched", 1) for name in names})
    probe.wait(names, active="active", result="done")
    pids = probe.pids(names)
    probe.share({"a0.service": (OTHER, "launched", 2), "a1.service": (SLEEP, "launched", 2)})
    probe.wait(["a0.service", "a1.service"], active="active", generation=2, result="done")
    now = probe.pids(names)
    assert now[0] != pids[0] and now[1:] == pids[1:]
    assert probe.host.read(f"/proc/{now[0]}/cmdline") == "/bin/sleep\0" "8888\0"
    assert probe.host.show("a0.service", "NRestarts") == "0"
    assert probe.host.show("a0.service", "NeedDaemonReload") == "no"
    probe.share({"a2.service": (OTHER, "loaded", 2)})
    probe.wait("a2.service", active="inactive", generation=2, result="done", launched=0)
    probe.share({"a2.service": (OTHER, "launched", 3)})
    probe.wait("a2.service", active="active", generation=3, result="done", launched=1)
    probe.quit()


def sleeps(seconds: int, unit: str = "", service: str = "") -> str:
    return f"[Unit]\n{unit}\n[Service]\n{service}\nExecStart=/bin/sleep {seconds}\n"


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_new_content_without_a_reload(lab: Lab) -> None:
    """A service to which nothing refers is stopped and started."""
    exits = "[Service]\nExecStart=/bin/sh -c 'trap \"exit 3\" TERM; while :; do sleep 0.1; done' {}\n"
    probe, names = Probe(lab), ["alone.service", "in@1.service", "exits.service"]
    before, pids = 0, [0]
    for generation in range(1, 5):
        text = sleeps(9000 + generation, "After=network.target\nWants=network-online.target")
        probe.share({"alone.service": (text, "launched", generation), "in@1.service": (text, "launched", generation),
                     "exits.service": (exits.format(9000 + generation), "launched", generation)})
        probe.wait(names, active="active", generation=generation, result="done")
        now = probe.pids(names)
        assert not set(now) & {0, *pids}
        assert [probe.host.read(f"/proc/{pid}/cmdline").split("\0")[-2] for pid in now] == [str(9000 + generation)] * 3
        pids = now
        if generation == 2:  # systemd may have missed the first trial, which came with its file.
            before = reloads(probe.host)
    assert reloads(probe.host) == before
    # A job must not run twice, even if the agent is killed: systemd restarts it.
    for generation in (1, 2):
        probe.share({"once.service": (sleeps(0, "", f"Type=oneshot\nRemainAfterExit=yes\nNice={generation}"), "launched", generation)})
        probe.wait("once.service", active="active", generation=generation, result="done")
    assert reloads(probe.host) == before + 1
    probe.quit()


# What refers to x.service, or what x.service refers to: a unit of the host, and options of x.service.
REFERENCES = {
    "requires": ("BindsTo={0}\nAfter={0}", ""), "part": ("PartOf={0}", ""), "needs": ("Requires={0}", ""), "wants": ("Wants={0}", ""),
    "upholds": ("Upholds={0}", ""), "follows": ("StopPropagatedFrom={0}", ""), "after": ("After={0}", ""),
    "unneeded": ("StopWhenUnneeded=yes", "Wants={0}"),
}


@lab_test(tier="ci", hosts=1, deadline_s=90)
def test_new_content_leaves_other_units_running(lab: Lab) -> None:
    """A restart takes along who depends on the unit. A stop would leave them stopped, so these take a reload."""
    probe = Probe(lab)
    names = [f"{name}.service" for name in REFERENCES]
    others = [f"other-{name}" for name in names]

    def share(generation: int) -> None:
        probe.share({name: (sleeps(9000 + generation, own.format(other)), "launched", generation)
                     for name, other, (_, own) in zip(names, others, REFERENCES.values())})
        probe.wait(names, active="active", generation=generation, result="done")

    for name, other, (option, _) in zip(names, others, REFERENCES.values()):
        probe.host.write(f"/run/systemd/system/{other}", sleeps(9999, option.format(name)))
    share(1)
    for generation in (2, 3):
        probe.host.systemctl("start", *others)
        pids = probe.pids(names)
        for name in names:  # One by one: a reload for one would serve all.
            before = reloads(probe.host)
            probe.share({name: (sleeps(9000 + generation, REFERENCES[name.removesuffix(".service")][1].format(f"other-{name}")),
                                "launched", generation)})
            probe.wait(name, active="active", generation=generation, result="done")
            assert reloads(probe.host) == before + 1, name
        assert not set(probe.pids(names)) & {0, *pids}
        # After a restart, systemd 257 itself leaves a unit with StopPropagatedFrom= stopped.
        wait_until(lambda: [other for other in others if probe.host.show(other, "ActiveState") != "active"], 10,
                   "the others to run", accept=lambda down: down in ([], ["other-follows.service"]))
    probe.quit()


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_content_that_systemd_refuses_stops_nothing(lab: Lab) -> None:
    """The old process runs on, and the next good content replaces it."""
    probe = Probe(lab)
    bad = {"bad.service": BAD, "nothing.service": "[Service]\nRestart=no\n", "needs.service": sleeps(1, "Requires=missing.service"),
           "manual.service": sleeps(1, "RefuseManualStart=yes"),
           "masked.service": sleeps(1), "dropin.service": sleeps(1)}
    probe.share({name: (sleeps(9000), "launched", 1) for name in bad})
    probe.wait(list(bad), active="active", generation=1, result="done")
    pids = probe.pids(list(bad))
    # An operator has not told systemd of these yet.
    probe.host.run(["ln", "-s", "/dev/null", "/etc/systemd/system/masked.service"])
    probe.host.run(["mkdir", "/etc/systemd/system/dropin.service.d"])
    probe.host.write("/etc/systemd/system/dropin.service.d/a.conf", "[Service]\nType=nonsense\nExecStart=\n")
    for name, text in bad.items():
        probe.share({name: (text, "launched", 2)})
        probe.wait(name, active="active", generation=2, result="error")
    assert probe.pids(list(bad)) == pids
    probe.host.run(["rm", "-r", "/etc/systemd/system/masked.service", "/etc/systemd/system/dropin.service.d"])
    probe.share({name: (sleeps(9003), "launched", 3) for name in bad})
    probe.wait(list(bad), active="active", generation=3, result="done")
    assert not set(probe.pids(list(bad))) & {0, *pids}
    probe.quit()


@lab_test(tier="ci", hosts=1, deadline_s=120)
def test_new_content_comes_exactly_once_also_when_the_agent_is_killed(lab: Lab) -> None:
    """Between the stop and the start, too, and without a leader who would say again what is to run."""
    probe, name = Probe(lab), "a.service"
    chance = random.Random(7)

    def share(generation: int) -> None:
        # Slow enough to be killed in every part of it.
        text = (f"[Service]\nExecStartPre=/bin/sh -c 'echo {generation} >>/run/starts; sleep 0.05'\n"
                f"ExecStart=/bin/sleep {9000 + generation}\nExecStop=/bin/sleep 0.05\n")
        probe.share({name: (text, "launched", generation)}, complete=True)

    def runs(generation: int) -> bool:
        return (probe.host.show(name, "ActiveState") == "active" and
                probe.host.read(f"/proc/{probe.host.main_pid(name)}/cmdline") == f"/bin/sleep\0{9000 + generation}\0")

    share(1)
    probe.wait(name, active="active", generation=1, result="done")
    halfway = 0
    for generation in range(2, 25):
        share(generation)
        time.sleep(chance.uniform(0, 0.15))  # When it is killed is left to chance: no condition to wait for.
        probe.kill()
        *_, last = (line.split() for line in probe.host.read("/run/fleet/agent.state").splitlines() if line.count(" ") > 5)
        was_halfway = last[0] == name and last[5] == "2"
        halfway += was_halfway
        probe.start()
        if was_halfway:
            wait_until(lambda: probe.host.show(name, "ActiveState"), 10, "the unit to be started without a leader",
                       accept=lambda state: state == "active")
        share(generation)
        probe.wait(name, active="active", generation=generation, result="done")
        assert runs(generation)
    print(f"       killed halfway {halfway} times")
    assert halfway > 2
    assert probe.host.read("/run/starts").split() == [str(generation) for generation in range(1, 25)]

    # Stopped in an orderly way, the agent leaves the start to systemd.
    slow = "[Service]\nExecStart=/bin/sleep {}\nExecStop=/bin/sleep 1\n"
    probe.share({"slow.service": (slow.format(9001), "launched", 1)})
    probe.wait("slow.service", active="active", generation=1, result="done")
    before = probe.host.main_pid("slow.service")
    probe.share({"slow.service": (slow.format(9002), "launched", 2)})
    probe.wait("slow.service", active="deactivating")
    os.kill(probe.host.pid1, signal.SIGSTOP)  # A busy systemd would miss the call of an agent that has gone.
    print("quit", file=probe.process.stdin, flush=True)
    assert_stays(probe.process.poll, 1, "the agent's exit status")
    assert probe.process.returncode is None
    os.kill(probe.host.pid1, signal.SIGCONT)
    assert probe.process.wait(10) == 0
    wait_until(lambda: probe.host.main_pid("slow.service"), 10, "systemd to start the unit", accept=lambda pid: pid not in (0, before))
    probe.host.systemctl("daemon-reload")  # As in a package upgrade. It hides that the older content runs.
    probe.start()
    probe.share({"slow.service": (slow.format(9002), "launched", 2)}, complete=True)
    probe.wait("slow.service", active="active", generation=2, result="done")
    assert probe.host.read(f"/proc/{probe.host.main_pid('slow.service')}/cmdline") == "/bin/sleep\0" "9002\0"
    probe.quit()


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_the_next_agent_keeps_only_a_run_that_an_agent_has_started(lab: Lab) -> None:
    probe, name = Probe(lab), "a.service"
    host = probe.host
    text = "[Service]\nType=exec\nExecStart=/bin/sleep {}\nExecStop=/bin/sleep 1\n"

    def update(content: str, generation: int) -> int:
        probe.share({name: (content, "launched", generation)}, complete=True)
        probe.wait(name, active="active", generation=generation, result="done")
        return host.main_pid(name)

    def seconds(pid: int) -> str:
        return host.read(f"/proc/{pid}/cmdline").split("\0")[1]

    update(text.format(9001), 1)
    probe.share({name: (text.format(9002), "launched", 2)})
    probe.wait(name, active="deactivating")
    probe.kill()
    host.systemctl("start", name)
    assert seconds(host.main_pid(name)) == "9001"
    host.systemctl("daemon-reload")  # It hides that the older content runs.
    probe.start()
    pid = update(text.format(9002), 2)
    assert seconds(pid) == "9002"

    # The agent is killed before the reply to its start, and only [X-Fleet] changes meanwhile.
    probe.kill()
    sent, mark, _ = host.read("/run/fleet/agent.state").rpartition(" start-sent\n")
    assert mark
    host.write("/run/fleet/agent.state", sent + mark)
    probe.start()
    assert update(text.format(9002) + "[X-Fleet]\nConflicts=b.service\n", 3) == pid
    probe.quit()


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_what_lost_its_file_is_still_ours(lab: Lab) -> None:
    probe, names = Probe(lab), ["a.service", "wanted.service"]
    share = {"a.service": (SLEEP, "launched", 1), "wanted.service": (INSTALL, "launched", 1)}
    probe.share(share, complete=True)
    probe.wait(names, active="active", result="done")
    pids = probe.pids(names)

    def repaired() -> None:
        probe.wait(names, load="loaded", active="active", generation=1, result="done", error="")
        wait_until(lambda: [probe.host.show(name, "FragmentPath") for name in names], 10, "systemd to have the files",
                   accept=lambda paths: paths == [f"/run/systemd/system/{name}" for name in names]
                   or paths == [f"/run/fleet/units/{name}" for name in names])
        assert probe.pids(names) == pids
        assert sorted(probe.host.run(["ls", "/run/fleet/units"]).stdout.split()) == names

    def lose(path: str) -> None:
        probe.host.run(["sh", "-c", f"rm -r {path}"])
        probe.host.systemctl("daemon-reload")

    for path in ("/run/fleet/units/*", "/run/fleet/units"):
        lose(path)
        probe.wait("a.service", load="not-found")
        repaired()
    for path in ("/run/fleet/units/*", "/run/fleet"):  # With the memory, or with nothing but systemd's links.
        probe.quit()
        lose(path)
        probe.start()
        probe.wait(names, load="not-found", active="active")
        probe.share(share, complete=True)
        repaired()
    probe.quit()
    lose("/run/fleet/units/*")
    probe.start()
    probe.share({}, complete=True)
    probe.wait(names, gone=1)
    assert probe.pids(names) == [0, 0]
    probe.quit()


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_a_name_that_systemd_does_not_take(lab: Lab) -> None:
    """It has no row among the states that systemd tells: those of the others must not move up. Nor do they suffer from a
    name that an older fleet has stored, and that is fleet's own by now."""
    probe = Probe(lab)
    share = {".service": (SLEEP, "launched", 1), "fleet.service": (SLEEP, "launched", 1), "a.service": (SLEEP, "launched", 1), "b.service": (SLEEP, "loaded", 1),
             "fails.service": (FAILS, "launched", 1)}
    probe.share(share, complete=True)

    def as_they_are() -> None:
        probe.wait(".service", result="error", active="inactive")
        probe.wait("a.service", active="active", result="done", error="")
        probe.wait("b.service", active="inactive", result="done", error="")
        probe.wait("fails.service", active="failed", result="failed")

    as_they_are()
    probe.wait("fleet.service", result="error", active="inactive")
    assert "is fleet's own on this host" in probe.reports["fleet.service"]["error"]
    pids = probe.pids(["a.service"])
    probe.quit()
    probe.start()
    as_they_are()
    probe.share(share, complete=True)
    probe.host.systemctl("daemon-reload")
    as_they_are()
    probe.share({}, removed=(".service",))
    probe.wait(".service", gone=1)
    as_they_are_but = ["a.service", "fails.service"]
    assert [probe.reports[name]["active"] for name in as_they_are_but] == ["active", "failed"]
    assert probe.pids(["a.service"]) == pids
    probe.quit()


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_a_failed_unit_that_systemd_forgets_has_failed(lab: Lab) -> None:
    probe = Probe(lab)
    probe.share({"a.service": ("[Unit]\nCollectMode=inactive-or-failed\n"
                               "[Service]\nExecStart=/bin/sh -c 'sleep 0.3; exit 3'\n", "launched", 1)})
    probe.wait("a.service", active="failed", result="done")
    probe.quit()


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_a_unit_that_does_not_stop_holds_up_nobody(lab: Lab) -> None:
    probe = Probe(lab)
    probe.share({"slow.service": (STUBBORN, "launched", 1), "a.service": (SLEEP, "launched", 1)})
    probe.wait(["slow.service", "a.service"], active="active")
    wait_until(lambda: (probe.host.root / "run/deaf").exists(), 20, "the shell of slow.service to ignore what stops it")
    probe.share({"b.service": (SLEEP, "launched", 1)}, removed=("slow.service", "a.service"))
    probe.wait("b.service", active="active", result="done")
    probe.wait("a.service", gone=1)
    assert probe.host.show("slow.service", "ActiveState") == "deactivating"
    probe.share({"slow.service": (STUBBORN, "launched", 2)})
    probe.wait("slow.service", active="active", generation=2, result="done")
    probe.share({}, removed=("slow.service",))
    probe.wait("slow.service", gone=1)
    probe.quit()


@lab_test(tier="long", hosts=1, deadline_s=120)
def test_a_restart_happens_exactly_once_also_when_the_agent_is_killed(lab: Lab) -> None:
    probe = Probe(lab)
    # Slow enough to be killed in every part of it: while it stops, between, and while it starts.
    often = "[Unit]\nStartLimitIntervalSec=0\n"
    counted = (often + "[Service]\nExecStartPre=/bin/sh -c 'echo x >>/run/starts.%n; sleep 0.05'\nExecStart=/bin/sleep 9999\n"
               "ExecStop=/bin/sleep 0.05\n")
    once = often + "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh -c 'echo x >>/run/starts.%n'\n"
    texts = {"a.service": counted, "once.service": once}
    names = list(texts)

    def starts() -> list[int]:
        return [probe.host.read(f"/run/starts.{name}").count("x") for name in names]

    def wanted(generation: int) -> dict[str, tuple[str, str, int]]:
        return {name: (text, "launched", generation) for name, text in texts.items()}

    probe.share(wanted(1))
    probe.wait(names, active="active", generation=1, result="done")
    probe.share(wanted(2), restart=2)
    probe.wait(names, active="active", generation=2, result="done")
    assert starts() == [2, 2]
    # Another change, and the same restart as before.
    probe.share(wanted(3), restart=2)
    probe.wait(names, generation=3)
    assert starts() == [2, 2]

    # An operator's stop is no obstacle: a restart starts.
    probe.host.systemctl("stop", *names)
    probe.share(wanted(4), restart=4)
    probe.wait(names, active="active", generation=4, result="done")
    assert starts() == [3, 3]

    chance = random.Random(7)
    for generation in range(5, 17):
        probe.share(wanted(generation), restart=generation)
        time.sleep(chance.uniform(0, 0.15))  # When it is killed is left to chance: no condition to wait for.
        probe.kill()
        probe.start()
        probe.share(wanted(generation), restart=generation, complete=True)
        probe.wait(names, active="active", generation=generation, result="done")
        assert starts() == [generation - 1] * 2, f"after restart {generation}"
        assert [probe.host.show(name, "NRestarts") for name in names] == ["0", "0"]

    # Killed just when systemd has heard of it, and back when that has long done it.
    generation, hits, began = 16, 0, starts()[0] - 16
    while hits < 3:
        generation += 1
        assert generation < 100, "the agent was never killed in time"
        before = probe.host.show("a.service", "InvocationID")
        share = {"a.service": (counted, "launched", generation)}
        noted = probe.kill_when_noted("a.service", lambda: probe.share(share, restart=generation))

        def came_through() -> str:
            """Whether systemd was asked for it before; "": it is at it."""
            now, active, job = (probe.host.show("a.service", key) for key in ("InvocationID", "ActiveState", "Job"))
            return "" if active != "active" or job not in ("", "0") else "no" if now == before else "yes"
        hits += wait_until(came_through, 10, "the restart, if there is one") == "yes" and noted
        probe.start()
        probe.share(share, restart=generation)
        probe.wait("a.service", active="active", generation=generation, result="done")
        assert starts()[0] == began + generation, f"after restart {generation}"

    # Without its memory, the agent takes what runs as it is.
    counts = starts()
    probe.kill()
    probe.host.run(["rm", "/run/fleet/agent.state"])
    probe.start()
    probe.share(wanted(101), restart=100, complete=True)
    probe.wait(names, active="active", generation=101, result="done")
    assert starts() == counts
    probe.share({}, removed=tuple(names))
    probe.wait(names, gone=1)
    probe.quit()


@lab_test(tier="long", hosts=1, deadline_s=120)
def test_300_units_start_as_fast_as_systemd_starts_them(lab: Lab) -> None:
    probe, rounds = Probe(lab), []
    probe.host.write("/run/floor.service", SLEEP)
    for round in range(3):  # By turns: the machine is not equally fast all the time.
        names, floor_names = many(f"a{round}-", 300), many(f"floor{round}-", 300)
        probe.host.run(["sh", "-c", "for i; do cp /run/floor.service /run/systemd/system/$i; done", "sh", *floor_names])
        began = time.monotonic()
        probe.host.systemctl("start", *floor_names, timeout=60)
        floor_s = time.monotonic() - began
        probe.host.systemctl("stop", *floor_names, timeout=60)
        began = time.monotonic()
        probe.share({name: (SLEEP, "launched", 1) for name in names})
        probe.wait(names, 60, active="active", result="done")
        rounds.append((floor_s, time.monotonic() - began))
        probe.share({}, removed=tuple(names))
        probe.wait(names, 60, gone=1)
    floor_s, took_s = (statistics.median(times) for times in zip(*rounds))
    print(f"       300 units: {took_s:.2f} s, floor {floor_s:.2f} s")
    assert took_s < 2 * floor_s + 0.5  # The aim is 1.5; a test must not fail for another's load.
    probe.quit()


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_new_content_starts_once_if_the_agent_dies_in_a_call(lab: Lab) -> None:
    probe, name = Probe(lab), "a.service"

    def share(generation: int) -> None:
        text = f"[Service]\nExecStartPre=/bin/sh -c 'echo {generation} >>/run/starts'\nExecStart=/bin/sleep infinity\n"
        probe.share({name: (text, "launched", generation)}, complete=True)

    def die_after(method: str, generation: int) -> None:
        print(f"die-after {method}", file=probe.process.stdin)
        share(generation)
        probe.process.wait(20)
        probe.start()

    def finish(generation: int) -> None:
        share(generation)
        probe.wait(name, active="active", generation=generation, result="done")
        starts = probe.host.read("/run/starts").split()
        assert starts == [str(number) for number in range(1, generation + 1)], starts

    for generation, method in enumerate(["StartUnit", "StopUnit", "GetUnit", "ResetFailedUnit", "StartUnit"], 1):
        die_after(method, generation)
        finish(generation)
    die_after("StartUnit", 6)  # This start does not count for the next content.
    probe.wait(name, active="active")
    die_after("Get", 7)
    probe.host.systemctl("daemon-reload")
    finish(7)


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_the_hosts_own_unit_returns_if_the_connection_breaks(lab: Lab) -> None:
    probe, name = Probe(lab), "own.service"
    probe.host.write(f"/usr/lib/systemd/system/{name}", "[Service]\nExecStart=/bin/sleep 9001\n")
    probe.host.systemctl("start", name)
    for generation, method in enumerate(["Reload", "StartUnit"], 1):
        probe.share({name: ("[Service]\nExecStart=/bin/sleep 9002\n[X-Fleet]\nOverrideHostUnit=yes\n", "launched", generation)})
        probe.wait(name, active="active", generation=generation, result="done")
        print(f"cut-before {method}", file=probe.process.stdin)
        probe.share({}, removed=(name,))
        wait_until(lambda: "9001" in probe.host.read(f"/proc/{probe.host.main_pid(name)}/cmdline"), 10, "the host's unit")
        probe.wait(name, gone=1)
        assert probe.losses == generation
