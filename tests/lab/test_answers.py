# SPDX-License-Identifier: Apache-2.0
"""What each command answers where a machine's state is not known, late or wrong: one table, and a cluster that is
brought into each situation. In all of them the unit is on a machine that was told to keep it, and runs there."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import NamedTuple

from fleet import Cluster, write_service
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "faults"
SHARED = True
NEEDS = Needs(hosts=5, conf={"agent_ttl": "4s"})

WAITS = ("--deadline=2s",)  # Nobody else answers in time.
MAY_RUN = "{unit} may keep running there until it is back\n"


class Answer(NamedTuple):
    """'out' is all of stdout, or None for anything; 'part' is in what is said on either. {unit}, {name} (of its machine),
    {host} (name and id) and {legend} stand in them. 'waits': until its deadline, for nobody answers before."""

    code: int
    out: str | None = ""
    part: str = ""
    waits: bool = False


LOST = Answer(5, "", "{host} is lost: " + MAY_RUN)
MISSING = Answer(5, "", "{host} is missing, together with others: " + MAY_RUN, waits=True)
SILENT = Answer(5, "", "{host} is up, but fleetd does not respond there: " + MAY_RUN, waits=True)
STOPPED = Answer(5, "", "{host} is up, but fleetd was stopped there: " + MAY_RUN, waits=True)
LATE = Answer(1, "", "timed out waiting for unit {unit} to report state launched: ", waits=True)
LATE_LOAD = Answer(1, "", "timed out waiting for unit {unit} to report state loaded: ", waits=True)
GONE = Answer(4, "", "Unit {unit} not found\n")
LEFT_OUT = {"apply_global": Answer(5, None, "to be updated when fleetd responds on their machines again: {name}\n"),
            "apply_replicas": Answer(5, None, ".service is not updated yet: fleetd does not respond on {name}\n")}
# The commands that need no answer from the unit's machine.
STORED = {
    "diff": Answer(1, None, "\n+ExecStart=/bin/sleep 100000\n"),
    "history": Answer(0, None, "{legend}"),
    "list-rollouts": Answer(0, None, "REASON\n{unit}\t"),
    "pause": Answer(1, "", "no rollout of unit {unit} is running (fleetctl list-rollouts"),
    "resume": Answer(1, "", "no rollout of unit {unit} is paused (fleetctl list-rollouts"),
}


def unreachable(why: str) -> dict[str, Answer]:
    """The commands that only the unit's machine can answer."""
    return {command: Answer(1, "", f"Unit {{unit}}: {command} failed on {{name}}: it does not respond: {why}")
            for command in ("reload", "try-restart", "kill", "reset-failed")} | {
                "status": Answer(1, None, f"it does not respond: {why}"),
                "show": Answer(1, "", f"Unit {{unit}} on {{name}}: it does not respond: {why}"),
                "journal": Answer(1, "", f"Machine {{host}}: it does not respond: {why}"),
                "top": Answer(0, None, f"it does not respond: {why}"),
                "run": Answer(0, "", "Waiting for a machine: "),
                **STORED}


def silent(state: str, why: str) -> dict[str, Answer]:
    """Where the unit stays on a machine that does not answer."""
    late = Answer(1, "", f"{why}\nTimed out waiting for rollouts.\n", waits=True)
    return {"apply": late,
            "rollback": late,
            "apply_unchanged": Answer(0, "Unit {unit} is unchanged\n", "Unit {unit} has not settled: "),
            "scale": Answer(5, "", "@1.service may keep running there until it is back\n", waits=True),
            "list-units": Answer(0, None, f"WARNING: {{name}} is {state}: its units are shown as last reported\n"),
            **unreachable(f"{state}, no heartbeat for ")}


# situation: {command: answer}. What follows a "_" in a command names a variant of it.
ANSWERS: dict[str, dict[str, Answer]] = {
    "lost": {
        "stop": LOST,
        "unload": LOST,
        "destroy": LOST,
        "restart": LOST,
        "is-active": Answer(5, "unknown\n", "{host} is lost: " + MAY_RUN),
        "is-failed": Answer(5, "unknown\n", "{host} is lost: " + MAY_RUN),
        "start": Answer(1, "", "Unit {unit} fits on no machine: "),
        "load": Answer(1, "", "Unit {unit} fits on no machine: "),
        "explain": Answer(0, None, "{unit} is not on any machine: MachineID= pins it to {name}: the machine is lost\n"),
        "apply": Answer(1, "", "MachineID= pins it to {name}: the machine is lost\nTimed out", waits=True),
        "rollback": Answer(1, None, "not scheduled: {unit}\n"),
        "apply_unchanged": Answer(1, None, "Unit {unit} has no machine: MachineID= pins it to {name}: the machine is lost"),
        "apply_global": Answer(0, None, "lost machines, to be updated when they are back: {name}\n"),
        "scale": Answer(5, "", "{host} is lost: scale-lost@1.service may keep running there until it is back\n"),
        "list-units": Answer(0, "UNIT\tMACHINE\tACTIVE\tSUB\n"),
        "rebalance": Answer(0, None, "No unit moved"),
        **unreachable("lost, no heartbeat for "),
    },
    "missing": {
        "stop": MISSING,
        "unload": MISSING,
        "destroy": MISSING,
        "restart": MISSING,
        "is-active": Answer(5, "unknown\n", "{host} is missing, together with others: " + MAY_RUN),
        "is-failed": Answer(5, "unknown\n", "{host} is missing, together with others: " + MAY_RUN),
        "start": LATE,
        "load": LATE_LOAD,
        "explain": Answer(0, None, "{unit} is on {name}: {name} is missing, together with others: "),
        **silent("missing", "{name} does not respond"),
    },
    # fleetd hangs, or was stopped on purpose; its units run on, and are as it said last. It is waited for.
    "hung": {
        "stop": SILENT,
        "unload": SILENT,
        "destroy": SILENT,
        "restart": SILENT,
        "is-active": Answer(0, "active\n"),
        "is-failed": Answer(1, "active\n"),
        "start": LATE,
        "load": LATE_LOAD,
        "explain": Answer(0, None, "{unit} is on {name}: fleetd does not respond on {name}, but the machine is up: "),
        **LEFT_OUT,
        **silent("hung", "fleetd does not respond on {name}"),
    },
    "stopped": {
        "stop": STOPPED,
        "unload": STOPPED,
        "destroy": STOPPED,
        "restart": STOPPED,
        "is-active": Answer(0, "active\n"),
        "is-failed": Answer(1, "active\n"),
        "start": LATE,
        "load": LATE_LOAD,
        "explain": Answer(0, None, "{unit} is on {name}: fleetd was stopped on {name}: its units keep running, "),
        **LEFT_OUT,
        **silent("stopped", "fleetd does not respond on {name}"),
    },
    # The leader was killed a moment ago, and the machines still have to call the new one.
    "leaderless": {
        "is-active": Answer(0, "active\n"),
        "stop": Answer(0, "Unit {unit} loaded on {legend}\n", "Successfully stopped units [{unit}].\n"),
        "restart": Answer(0, "Unit {unit} launched on {legend}\n", "Unit({unit}) was restarted.\n"),
        "unload": Answer(0, "Unit {unit} inactive\n", "Successfully unloaded units [{unit}].\n"),
        "destroy": Answer(0, "Destroyed {unit}\n"),
        "is-failed": Answer(1, "active\n"),
        "start": Answer(0, "Unit {unit} launched on {legend}\n"),
        "load": Answer(0, "Unit {unit} loaded on {legend}\n"),
        "try-restart": Answer(0),
        "reload": Answer(1, "", "Job type reload is not applicable for unit {unit}."), # It has no ExecReload=.
        "kill": Answer(0),
        "reset-failed": Answer(0),
        "show": Answer(0, None, "\nId={unit}\n"),
        "status": Answer(0, None, " Active: active (running) since "),
        "journal": Answer(0, None, "Started {unit}"),
        "list-units": Answer(0, None, "\tactive\trunning\n"),
        "explain": Answer(0, None, "{unit} is on {name}: MachineID={name}\n"),
        "apply": Answer(0, "Unit {unit} is rolled out (revision 2)\n"),
        "rollback": Answer(0, "Rolled back {unit} to revision 1 (now 3)\n"),
        "apply_unchanged": Answer(0, "Unit {unit} is unchanged\n"),
        "scale": Answer(0, "Destroyed scale-leaderless@1.service\n"),
        "run": Answer(0, "", "Running as unit: "),
        "top": Answer(0, None, "\n{unit} "),
        **STORED,
    },
    # Somebody else has destroyed it.
    "destroyed": {
        "stop": Answer(4, "", "Units not found in registry: {unit}\n"),
        "unload": Answer(4, "", "Units not found in registry: {unit}\n"),
        "destroy": Answer(4, "", "Units not found in registry: {unit}\n"),
        "is-active": Answer(4, "inactive\n"),
        "is-failed": Answer(4, "inactive\n"),
        "start": Answer(4, "", "unable to find Unit({unit}) in Registry or on filesystem\n"),
        "load": Answer(4, "", "unable to find Unit({unit}) in Registry or on filesystem\n"),
        "status": Answer(4, "", "Unit {unit} does not exist: it was destroyed at "),
        "journal": Answer(4, None, "Unit {unit} does not exist: it was destroyed at "),
        **dict.fromkeys(("restart", "try-restart", "reload", "kill", "reset-failed", "show", "cat", "explain"), GONE),
        "apply": Answer(0, "Unit {unit} is rolled out (revision 1)\n"),
        "history": Answer(4, "", "Unit {unit} not found: it was destroyed at "),
        "scale": Answer(4, "", "unit {unit} is not stored (fleetctl apply"),
        **dict.fromkeys(("rollback", "pause", "resume"), Answer(4, "", "unit {unit} does not exist\n")),
    },
}


def wait_state(cluster: Cluster, host: Host, asked: Host, state: str) -> None:
    wait_until(lambda: cluster.state_of(host, asked), 30, f"{host.name} to be {state}",
               accept=lambda now: now == state)


def unit_of(situation: str, command: str) -> str:
    return f"{command}-{situation}{'@' if command in ('scale', 'apply_replicas') else ''}.service"


def start_units(cluster: Cluster, situation: str, home: Host) -> None:
    """One unit for each command, on the machine that is going to be in trouble."""
    one = cluster.hosts[0]
    cluster.ctl(one, "start", *(write_unit(one, unit_of(situation, command), home) for command in ANSWERS[situation]))
    cluster.ctl(one, "apply", *(write_unit(one, unit_of(situation, command), home, changed=True)
                                for command in ("rollback", "list-rollouts")))


def write_unit(host: Host, unit: str, home: Host, changed: bool = False) -> str:
    options = {"apply_global": {"Global": "yes"},
               "apply_replicas": {"Replicas": "5", "MaxPer": "machine=1"},
               "scale": {"Replicas": "1", "MachineID": home.name}}.get(unit.split("-")[0], {"MachineID": home.name})
    if unit.startswith(("apply", "rollback", "list-rollouts")):
        options["UpdateWatchSec"] = "0"
    return write_service(host, unit, options, "/bin/sleep 100000" if changed else "/bin/sleep infinity")


def arguments(command: str, unit: str, home: Host, asked: Host) -> list[str]:
    if command.startswith(("apply", "diff")):
        return [write_unit(asked, unit, home, changed=command != "apply_unchanged")]
    others: dict[str, list[str]] = {"scale": [f"{unit}=0"], "run": [f"--machine={home.name}", "true"], "rebalance": [],
                                    "top": ["--once"]}
    return others.get(command, [unit])


def check(cluster: Cluster, situation: str, home: Host, asked: Host) -> None:
    """Asks every command of the situation, and says all that is wrong, not only the first."""
    wrong = []

    def ask(command: str) -> None:
        unit, wanted = unit_of(situation, command), ANSWERS[situation][command]
        words = {"unit": unit, "name": home.name, "host": f"{home.name} ({home.machine_id[:8]})",
                 "legend": f"{home.machine_id[:8]}.../{home.ip}"}
        got = cluster.ctl(asked, command.split("_")[0], *(WAITS if wanted.waits else ()),
                          *arguments(command, unit, home, asked), check=False)
        out = got.stdout if wanted.out is None else wanted.out.format(**words)
        if (got.returncode, got.stdout) != (wanted.code, out) or \
                wanted.part.format(**words) not in got.stdout + got.stderr:
            wrong.append(f"{command}: exit {got.returncode}\n{got.stdout}{got.stderr}")

    waiting = [command for command, wanted in ANSWERS[situation].items() if wanted.waits]
    with ThreadPoolExecutor(4) as pool:  # All must have ended before systemd's watchdog restarts a fleetd that hangs.
        list(pool.map(ask, waiting))
    for command in ANSWERS[situation]:
        if command not in waiting:
            ask(command)
    assert not wrong, f"{situation}:\n" + "\n".join(wrong)


def end_trouble(cluster: Cluster) -> None:
    for host in cluster.hosts:
        host.mend()
        host.run(["systemctl", "kill", "--signal=CONT", "fleetd"], check=False)
        host.systemctl("start", "fleetd")


@contextmanager
def situation(cluster: Cluster, name: str) -> Iterator[tuple[Host, Host]]:
    """The units run on one host; yields it, and one to ask."""
    cluster.wait_ready()
    cluster.wait_voters(5)
    leader = cluster.wait_leader()
    home = next(host for host in cluster.others_of(leader) if host is not cluster.hosts[0])
    start_units(cluster, name, home)
    try:
        yield home, next(host for host in cluster.hosts if host not in (leader, home))
    finally:
        end_trouble(cluster)
    cluster.wait_ready()
    # What was wanted of it meanwhile is carried out when it is back.
    for command in set(ANSWERS[name]) & {"stop", "unload", "destroy"}:
        wait_until(lambda: not home.is_active(unit_of(name, command)), 20, f"{unit_of(name, command)} to be stopped")
    cluster.ctl(cluster.hosts[0], "destroy", "*")


@lab_test(tier="slow", deadline_s=120)
def test_a_lost_machine(cluster: Cluster) -> None:
    with situation(cluster, "lost") as (home, asked):
        home.cut()
        wait_state(cluster, home, asked, "lost")
        check(cluster, "lost", home, asked)
        assert home.is_active(unit_of("lost", "stop")) and home.is_active(unit_of("lost", "destroy"))


@lab_test(tier="slow", deadline_s=150)
def test_machines_that_are_missing_together(cluster: Cluster) -> None:
    with situation(cluster, "missing") as (home, asked):
        other = next(host for host in cluster.hosts if host not in (cluster.wait_leader(), home, asked))
        home.cut()
        other.cut()
        wait_state(cluster, home, asked, "missing")
        check(cluster, "missing", home, asked)


@lab_test(tier="slow", deadline_s=150)
def test_a_fleetd_that_hangs(cluster: Cluster) -> None:
    with situation(cluster, "hung") as (home, asked):
        home.run(["systemctl", "kill", "--signal=STOP", "fleetd"])
        wait_state(cluster, home, asked, "hung")
        check(cluster, "hung", home, asked)


@lab_test(tier="long", deadline_s=150)
def test_a_fleetd_that_was_stopped(cluster: Cluster) -> None:
    with situation(cluster, "stopped") as (home, asked):
        home.systemctl("stop", "fleetd")
        wait_state(cluster, home, asked, "stopped")
        wait_until(lambda: cluster.ctl(asked, "explain", unit_of("stopped", "explain")).stdout, 30,
                   "the leader to know that the machine is still up", accept=lambda said: "fleetd was stopped on" in said)
        check(cluster, "stopped", home, asked)


@lab_test(tier="slow", deadline_s=120)
def test_the_leader_has_just_changed(cluster: Cluster) -> None:
    with situation(cluster, "leaderless") as (home, asked):
        cluster.wait_leader().systemctl("kill", "--signal=KILL", "fleetd")
        check(cluster, "leaderless", home, asked)


@lab_test(tier="slow", deadline_s=60)
def test_destroyed_by_somebody_else(cluster: Cluster) -> None:
    with situation(cluster, "destroyed") as (home, asked):
        cluster.ctl(cluster.hosts[0], "destroy", "*")
        check(cluster, "destroyed", home, asked)
