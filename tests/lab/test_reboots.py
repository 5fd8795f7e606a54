# SPDX-License-Identifier: Apache-2.0
"""fleetctl reboot on hosts that really reboot."""

from __future__ import annotations

import json
import subprocess
from typing import Any

from fleet import DATA, TOP, Cluster, write_service
from lab import Host, LabError, wait_until
from pages import EXAMPLES, example, run_script
from testing import lab_test

TOPIC = "observing"
DEADLINE_S = 90
LOGIND = "systemd-logind.service"
QUICK = {"agent_ttl": "3s"}


def ask(cluster: Cluster, *words: str) -> Any:
    """The JSON of a command, from any host that answers."""
    def once() -> list[Any]:
        for host in cluster.hosts:
            try:
                result = cluster.ctl(host, *words, "-o", "json", "--request-timeout=3s", check=False)
            except LabError:  # It is down.
                continue
            if result.stdout.strip():
                return [json.loads(result.stdout)]
        return []

    return wait_until(once, DEADLINE_S, f"an answer to {words}")[0]


def entries(cluster: Cluster) -> dict[str, dict[str, Any]]:
    return {entry["hostname"]: entry for entry in ask(cluster, "list-reboots")}


def wait_entry(cluster: Cluster, host: Host, state: str, reason: str = "") -> None:
    wait_until(lambda: entries(cluster).get(host.name, {}), DEADLINE_S, f"{host.name} to be {state}: {reason}",
               accept=lambda entry: entry.get("state") == state and reason in entry["reason"])


def wait_end(cluster: Cluster, deadline_s: float = 3 * DEADLINE_S) -> dict[str, str]:
    def states() -> dict[str, str]:
        return {name: entry["state"] for name, entry in entries(cluster).items()}

    return wait_until(states, deadline_s, "the queue to end",
                      accept=lambda found: set(found.values()) <= {"done", "failed", "cancelled"})


def boots(host: Host) -> int:
    """How often the host's systemd has started, by its journal."""
    return host.journal(lines=100000).count("Startup finished in")


def problems(cluster: Cluster) -> list[str]:
    return sorted(problem["kind"] for problem in ask(cluster, "status")["problems"] if problem["severity"] == "error")


def events(cluster: Cluster, *options: str) -> list[dict[str, Any]]:
    text = cluster.ctl(cluster.hosts[0], "events", "-n", "all", "-o", "json", *options).stdout
    return [json.loads(line) for line in text.splitlines()]


def assert_unmarked(cluster: Cluster, cordoned: Host | None = None) -> None:
    """Every machine but the cordoned one really takes a unit."""
    first = cluster.hosts[0]
    for machine in ask(cluster, "list-machines"):
        is_cordoned = cordoned is not None and machine["hostname"] == cordoned.name
        assert (machine["state"], machine["availability"]) == ("ready", "cordoned" if is_cordoned else "active"), machine
    for host in cluster.hosts:
        if host is not cordoned:
            cluster.ctl(first, "run", "--wait", f"--machine={host.name}", "/bin/true")


def give_logind(host: Host) -> None:
    host.run(["rm", "-f", f"/etc/systemd/system/{LOGIND}"])
    host.systemctl("daemon-reload")
    host.systemctl("add-wants", "multi-user.target", LOGIND)
    host.systemctl("start", LOGIND)


def refused(cluster: Cluster, *words: str) -> str:
    result = cluster.ctl(cluster.hosts[0], *words, check=False, timeout=2 * DEADLINE_S)
    assert result.returncode == 1, result
    return result.stdout + result.stderr


@lab_test(tier="slow", deadline_s=90, conf=QUICK)
def test_a_machine_that_asks_for_it_is_drained_and_rebooted_once(cluster: Cluster) -> None:
    first, host, _ = cluster.hosts
    cluster.wait_voters(3)
    assert cluster.ctl(first, "reboot", "--required").stdout == "No machine needs a reboot\n"
    cluster.ctl(first, "cordon", "node1", "node3")
    cluster.ctl(first, "start", write_service(first, "web.service"))
    cluster.ctl(first, "uncordon", "node1", "node3")
    host.write("/etc/systemd/system/fleetd.service.d/flag.conf", "[Service]\nExecStartPre=+/bin/touch /run/reboot-required\n")
    host.write("/run/reboot-required", "")

    result = cluster.ctl(first, "reboot", "--required")
    assert result.stdout.endswith("1 machine rebooted\n"), result
    assert [boots(each) for each in cluster.hosts] == [1, 2, 1]
    assert len(cluster.where_truly("web.service")) == 1 and not host.is_active("web.service")
    assert [event["kind"] for event in events(cluster, "--kind=reboot")] == [
        "reboot.queued", "reboot.draining", "reboot.rebooting", "reboot.settling", "reboot.done"]
    assert not events(cluster, "-p", "err")
    assert "is in use by" not in host.journal("fleetd", 2000)  # It is no clone, however fast it is back.

    # The flag has survived the reboot.
    result = cluster.ctl(first, "reboot", "--required")
    assert "node2 is left out" in result.stderr and result.stdout == "No reboot is queued\n", result
    assert boots(host) == 2


@lab_test(tier="long", deadline_s=400, conf=QUICK)
def test_units_that_cannot_move(cluster: Cluster) -> None:
    first, second, third = cluster.hosts
    cluster.wait_voters(3)
    cluster.ctl(first, "set", "voters_grace=10s")
    watch = {"UpdateWatchSec": "1s"}
    cluster.ctl(first, "apply", write_service(first, "ring@.service", {"Replicas": "3", "Conflicts": "ring@*", **watch}),
                write_service(first, "agent.service", {"Global": "yes", **watch}),
                write_service(first, "pinned.service", {"MachineID": second.machine_id, **watch}),
                write_service(first, "leased.service", {"OnDisconnect": "stop", **watch}))
    cluster.ctl(first, "cordon", third.name)
    give_logind(second)

    for options in ((), ("--dry-run",)):
        said = refused(cluster, "reboot", "--all", *options)
        assert "pinned.service is down while node2 reboots" in said and said.count(" is down ") == 1, said
    assert not entries(cluster)

    for host in cluster.hosts:
        host.hold_reboots()
    leader = cluster.wait_leader()
    cluster.ctl(first, "reboot", "--all", "--allow-downtime", "--parallel=3", "--no-block")
    order = []
    for _ in cluster.hosts:
        [down] = wait_until(lambda: [host for host in cluster.hosts if not host.is_up], DEADLINE_S, "a host to go down")
        order.append(down)
        wait_until(lambda down=down: "is lost" in "".join(host.journal("fleetd", 2000) for host in cluster.hosts).rpartition(
            f"({down.name})")[2][:12], DEADLINE_S, f"{down.name} to count as lost")
        assert cluster.state_of(down) == "rebooting"
        assert problems(cluster) == (["unit-unplaced"] if down is second else [])
        assert sum(len(cluster.where_truly(f"ring@{number}.service")) for number in (1, 2, 3)) == 2
        assert len(cluster.where_truly("leased.service")) == 1
        down.hold_reboots(False)
        wait_entry(cluster, down, "done")
        assert down.is_active("agent.service")
    assert order[-1] is leader and [boots(host) for host in cluster.hosts] == [2, 2, 2]
    assert second.is_active("pinned.service") and "The system will reboot now" in second.journal(LOGIND)
    assert [event["unit"] for event in events(cluster, "-p", "err")] == ["pinned.service"]
    assert not problems(cluster)
    assert_unmarked(cluster, cordoned=third)


@lab_test(tier="long", deadline_s=400, conf=QUICK)
def test_a_failure_halts_the_queue(cluster: Cluster) -> None:
    first, second, third = cluster.hosts
    cluster.wait_voters(3)
    second.systemctl("mask", "--runtime", "reboot.target")
    said = refused(cluster, "reboot", "node2", "node3")
    assert "The reboot of node2 has failed" in said and "masked" in said, said
    assert problems(cluster) == ["reboot-failed"]
    assert "halts the queue" in refused(cluster, "reboot", "node1")
    assert_unmarked(cluster)

    # The machine reboots now, but a unit that has to stay there does not start again.
    second.systemctl("unmask", "--runtime", "reboot.target")
    second.write("/run/ticket", "")
    cluster.ctl(first, "start", write_service(first, "fragile.service", {"Global": "yes", "UpdateWatchSec": "1s"},
                                              "/bin/sh -c 'test %H != node2 -o -e /run/ticket && exec sleep infinity'"))
    said = refused(cluster, "reboot", "--resume")
    assert "fragile.service has failed on node2" in said, said
    assert (boots(second), boots(third)) == (2, 1)

    second.write("/run/ticket", "")
    cluster.ctl(first, "start", "fragile.service")
    cluster.ctl(first, "reboot", "--resume", timeout=DEADLINE_S)
    assert [boots(host) for host in cluster.hosts] == [1, 2, 2] and not problems(cluster)


@lab_test(tier="long", hosts=4, deadline_s=400, conf=QUICK)
def test_jobs_inhibitors_rollouts_and_removed_machines(cluster: Cluster) -> None:
    first, second, third, fourth = cluster.hosts
    cluster.wait_voters(3)
    cluster.ctl(first, "run", "--unit=batch", "--machine=node2", "/bin/sh", "-c", "until test -e /run/go; do sleep 0.2; done")
    give_logind(third)
    lock = third.popen(["systemd-inhibit", "--what=shutdown", "--who=apt", "--why=upgrading", "cat"], stdin=subprocess.PIPE)
    wait_until(lambda: "apt" in third.run(["systemd-inhibit", "--list"]).stdout, 10, "the lock")
    cluster.ctl(first, "apply", "--no-block", write_service(first, "slow@.service", {"Replicas": "1", "UpdateWatchSec": "8s"}))

    cluster.ctl(first, "reboot", "--no-block", "node2", "node3")
    wait_entry(cluster, third, "queued", "the rollout of slow@.service is running")
    wait_entry(cluster, third, "rebooting", "inhibits the reboot: upgrading")
    lock.communicate()
    wait_entry(cluster, third, "done")
    wait_entry(cluster, second, "queued", "the job batch.service is running on node2")
    second.write("/run/go", "")
    wait_entry(cluster, second, "done")
    assert "interrupted" not in cluster.ctl(first, "list-runs").stdout

    fourth.hold_reboots()
    cluster.ctl(first, "reboot", "--no-block", "node4", "node3")
    wait_entry(cluster, fourth, "rebooting", "it is down")
    assert "cannot be cancelled" in refused(cluster, "reboot", "--cancel", "node4")
    cluster.ctl(first, "remove-machine", "--force", "node4")
    assert wait_end(cluster) == {"node2": "done", "node3": "done", "node4": "cancelled"}
    assert [boots(host) for host in cluster.hosts] == [1, 2, 3, 1]


@lab_test(tier="long", hosts=4, deadline_s=400, conf=QUICK)
def test_the_exit_status_tells_what_was_rebooted(cluster: Cluster) -> None:
    first, second, third, fourth = cluster.hosts
    cluster.wait_voters(3)
    cluster.ctl(first, "start", write_service(first, "agent.service", {"Global": "yes", "UpdateWatchSec": "5s"}))
    cluster.ctl(first, "reboot", "--no-block", "node2", "node3")
    wait_entry(cluster, third, "settling")
    assert "Waiting for node3 to settle" in cluster.ctl(first, "reboot", "node3", timeout=2 * DEADLINE_S).stderr
    assert [boots(host) for host in cluster.hosts] == [1, 2, 3, 1]

    fourth.systemctl("mask", "--runtime", "reboot.target")
    refused(cluster, "reboot", "node4", "node2")
    fourth.power_cut()
    cluster.ctl(first, "remove-machine", "--force", "node4")
    result = cluster.ctl(first, "reboot", "--resume", timeout=2 * DEADLINE_S)
    assert "node4 is left out" in result.stderr and result.stdout.endswith("1 machine rebooted\n") and boots(second) == 3, result

    third.power_cut()
    wait_until(lambda: cluster.state_of(third), DEADLINE_S, "node3 to be lost", accept=lambda state: state == "lost")
    assert "node3 is left out" in refused(cluster, "reboot", "--required")
    cluster.ctl(first, "confirm-lost", "node3")
    cluster.ctl(first, "reboot", "--required")


@lab_test(tier="long", deadline_s=300, conf=QUICK)
def test_the_example_timer(cluster: Cluster) -> None:
    """Its service runs on a machine that it queues, and all machines need a reboot."""
    first = cluster.hosts[0]
    cluster.wait_voters(3)
    for name in ("fleet-reboot.service", "fleet-reboot.timer"):
        text = (TOP / "docs/examples" / name).read_text()
        first.write(f"{EXAMPLES}/{name}", text.replace("OnCalendar=*-*-* 03:00", "OnCalendar=*:*:0/20"))
    for host in cluster.hosts:
        host.write("/run/reboot-required", "")
    run_script(first, example("reboots.md", "fleet-reboot.timer"))
    wait_until(lambda: entries(cluster), DEADLINE_S, "the timer to elapse")
    assert all(7100_000 < entry["until"] - entry["queuedAt"] < 7400_000 for entry in entries(cluster).values())
    assert set(wait_end(cluster).values()) == {"done"}
    assert [boots(host) for host in cluster.hosts] == [2, 2, 2] and not problems(cluster)


@lab_test(tier="long", hosts=1, deadline_s=200)
def test_a_single_machine(cluster: Cluster) -> None:
    [host] = cluster.hosts
    cluster.ctl(host, "start", write_service(host, "web.service", {"UpdateWatchSec": "1s"}))
    said = refused(cluster, "reboot", "--all")
    assert "only voter" in said and "web.service is down" in said, said

    # unattended-upgrades installs a shorter delay, in a file that sorts after "50-fleet.conf".
    host.write("/usr/lib/systemd/logind.conf.d/unattended-upgrades-logind-maxdelay.conf", "[Login]\nInhibitDelayMaxSec=30\n")
    host.install(DATA / "logind.conf.d/zz-fleet.conf", "/etc/systemd/logind.conf.d/zz-fleet.conf", 0o644)
    give_logind(host)
    assert host.run(["busctl", "get-property", "org.freedesktop.login1", "/org/freedesktop/login1",
                     "org.freedesktop.login1.Manager", "InhibitDelayMaxUSec"]).stdout == "t 60000000\n"

    cluster.ctl(host, "reboot", "--all", "--allow-downtime", "--no-block")
    assert wait_end(cluster) == {"node1": "done"}
    assert boots(host) == 2 and host.is_active("web.service")
