# SPDX-License-Identifier: Apache-2.0
"""A launched service with Restart= runs again by itself when the cause of its outage has ended, and only then."""

from __future__ import annotations

import json
import re
import time

from fleet import Cluster
from lab import Host, Lab, wait_until
from test_alerts import Receiver, apply_alerts
from test_units import starts, write
from test_versions import LEVEL_14, start_old, switch
from testing import Needs, lab_test

TOPIC = "features"
NEEDS = Needs(hosts=3, deadline_s=400)

OUTAGE_S = 20
RECOVERY_S = 90
FIRST_PAUSE_S = 10
COUNT = "ExecStartPre=/bin/sh -c 'echo x >>/run/starts.%n'\n"
SLEEPS = "ExecStart=/bin/sleep infinity\n"
NEEDS_DATABASE = "ExecStart=/bin/sh -c 'test ! -e /run/away && exec sleep infinity'\n"
WAITS_FOR_DATABASE = "ExecStartPre=/bin/test ! -e /run/away\n" + SLEEPS
BASE = f"[Unit]\nStartLimitIntervalSec=0\n[Service]\nRestart=always\nRestartSec=1\n{WAITS_FOR_DATABASE}"


def service(host: Host, commands: str, unit: str = "") -> str:
    return (f"[Unit]\n{unit}\n[Service]\nRestart=always\n{COUNT}{commands}"
            f"[X-Fleet]\nMachineID={host.machine_id}\nUpdateWatchSec=1\n")


def tied(option: str, other: str) -> str:
    return f"{option}={other}.service\nAfter={other}.service"


def start(cluster: Cluster, **units: str) -> None:
    cluster.ctl(cluster.hosts[0], "start", *write(cluster, {f"{name}.service": text for name, text in units.items()}))


def start_base(host: Host) -> None:
    host.write("/etc/systemd/system/base.service", BASE)
    host.systemctl("daemon-reload")
    host.systemctl("start", "base")


def crash(host: Host, *names: str) -> None:
    host.write("/run/away", "")
    host.systemctl("kill", "--signal=KILL", *names)


def problems(cluster: Cluster) -> dict[str, str]:
    listed = json.loads(cluster.ctl(cluster.hosts[0], "status", "-o", "json", check=False).stdout)["problems"]
    return {problem["unit"].removesuffix(".service"): problem["reason"] for problem in listed if problem.get("unit")}


def wait_problems(cluster: Cluster, **patterns: str) -> None:
    found = wait_until(lambda: problems(cluster), 40, f"the problems {patterns}",
                       accept=lambda found: all(re.search(text, found.get(name, "")) for name, text in patterns.items()))
    print("\n".join(f"        {name}: {found[name]}" for name in patterns))


def wait_active(host: Host, *names: str) -> None:
    began = time.monotonic()
    wait_until(lambda: [name for name in names if not host.is_active(f"{name}.service")], RECOVERY_S, "the services to run",
               accept=lambda down: not down)
    print(f"        {', '.join(names)} run after {time.monotonic() - began:.0f} s")


def counts(host: Host, *names: str) -> dict[str, int]:
    return {name: starts(host, f"{name}.service") for name in names}


@lab_test(tier="slow")
def test_outages_end_by_themselves(cluster: Cluster) -> None:
    host = cluster.hosts[2]
    start_base(host)
    start(cluster, app=service(host, NEEDS_DATABASE), pre=service(host, WAITS_FOR_DATABASE),
          requires=service(host, SLEEPS, tied("Requires", "base")), bound=service(host, SLEEPS, tied("BindsTo", "base")),
          both=service(host, NEEDS_DATABASE, tied("Requires", "base")),
          limited=service(host, NEEDS_DATABASE, "StartLimitBurst=3"),
          stopped=service(host, "ExecStart=/bin/sh -c 'trap \"exit 143\" TERM; sleep infinity & wait'\n"),
          paused=service(host, NEEDS_DATABASE), rival=service(host, NEEDS_DATABASE, "Conflicts=winner.service"))
    host.systemctl("stop", "stopped")
    began = time.monotonic()
    crash(host, "base", "app", "pre", "both", "limited", "paused", "rival")
    at_a_time = r"start limit, and fleet starts it again at 20\d\d-"
    after_base = "requires base.service, and fleet starts it again"
    wait_problems(cluster, app=at_a_time, pre=at_a_time, paused=at_a_time, rival=at_a_time, requires=after_base,
                  bound=after_base, both=after_base)
    host.systemctl("stop", "paused")
    host.run(["systemd-run", "--unit=winner", "sleep", "infinity"])
    left = counts(host, "limited", "stopped", "paused", "rival")
    time.sleep(max(0.0, began + OUTAGE_S - time.monotonic()))
    host.run(["rm", "/run/away"])
    wait_active(host, "app", "pre", "requires", "bound", "both")
    wait_until(lambda: problems(cluster), 30, "their problems to end", accept=lambda found: set(found) == set(left))
    assert not any("again" in reason for reason in problems(cluster).values()), problems(cluster)
    assert counts(host, *left) == left and host.is_active("winner.service")


@lab_test(tier="slow")
def test_it_needs_neither_a_leader_nor_a_witness(cluster: Cluster) -> None:
    host = cluster.hosts[2]
    start_base(host)
    start(cluster, app=service(host, NEEDS_DATABASE), pre=service(host, WAITS_FOR_DATABASE),
          requires=service(host, SLEEPS, tied("Requires", "base")), bound=service(host, SLEEPS, tied("BindsTo", "base")),
          both=service(host, NEEDS_DATABASE, tied("Requires", "base")),
          stopped=service(host, "ExecStart=/bin/sh -c 'trap \"exit 143\" TERM; sleep infinity & wait'\n"))
    for each in cluster.hosts:
        each.systemctl("stop", "fleetd")
    host.systemctl("kill", "--signal=KILL", "stopped")
    wait_until(lambda: counts(host, "stopped") == {"stopped": 2} and host.is_active("stopped.service"), 20, "a restart")
    host.systemctl("stop", "stopped")
    crash(host, "base", "app", "pre", "both")
    wait_until(lambda: int(host.show("base.service", "NRestarts")), 20, "base to fail", accept=lambda count: count >= 4)
    assert [host.show(f"{name}.service", "ActiveState") for name in ("app", "pre")] == ["failed", "failed"]
    host.run(["rm", "/run/away"])
    wait_active(host, "base")
    host.systemctl("start", "--no-block", "fleetd")
    wait_active(host, "app", "pre", "requires", "bound", "both")
    assert counts(host, "stopped") == {"stopped": 2}


@lab_test(tier="slow")
def test_a_requirement_is_stopped(cluster: Cluster) -> None:
    """By fleet, or on the host. Neither stop is undone by a start of the service that requires it."""
    host = cluster.hosts[2]
    start_base(host)
    start(cluster, db=service(host, SLEEPS), web=service(host, SLEEPS, tied("Requires", "db")),
          front=service(host, SLEEPS, tied("Requires", "web")), bound=service(host, SLEEPS, tied("BindsTo", "base")))
    host.systemctl("stop", "base")
    cluster.ctl(host, "stop", "db")
    wait_problems(cluster, web="requires db.service", front="requires web.service", bound="stopped on its host")
    host.systemctl("start", "base")
    time.sleep(FIRST_PAUSE_S + 2)
    assert counts(host, "db") == {"db": 1}
    cluster.ctl(host, "start", "db")
    wait_active(host, "web", "front")
    cluster.ctl(host, "unload", "db")
    wait_problems(cluster, web="requires db.service")
    cluster.ctl(host, "start", "db")
    wait_active(host, "web", "front")
    assert counts(host, "bound") == {"bound": 1}


@lab_test(tier="slow", hosts=4)
def test_a_moved_service_tries_the_next_machine(cluster: Cluster) -> None:
    """With RestartSec=3, systemd never gives up."""
    first, lacking, able, home = cluster.hosts
    names = ["quick.service", "patient.service"]
    for host in (able, home):
        host.write("/usr/local/bin/program", "#!/bin/sh\nexec sleep infinity\n", 0o755)
    cluster.ctl(first, "cordon", first.name, lacking.name, able.name)
    text = "[Service]\nExecStart=/usr/local/bin/program\nRestart=always\n"
    start(cluster, quick=text, patient=text + "RestartSec=3\n")
    cluster.ctl(first, "uncordon", lacking.name, able.name)
    start(cluster, **{f"filler{number}": service(able, SLEEPS) for number in range(3)})
    cluster.wait_voters(3)
    home.power_cut()
    wait_active(able, "quick", "patient")
    for name in names:
        assert cluster.wait_active(name) == [able] and lacking.show(name, "ActiveState") in ("inactive", "")
        explained = cluster.ctl(first, "explain", name).stdout
        print(explained)
        assert re.search(f"could not run on {lacking.name}: .*(program is missing|No such file)", explained), explained


@lab_test(tier="long", hosts=4, spare=1, deadline_s=600)
def test_crashes_cost_little_and_send_one_alert(cluster: Cluster) -> None:
    def used_s() -> float:
        return int((host.cgroup / "cpu.stat").read_text().split()[1]) / 1e6

    receiver, host = Receiver(cluster), cluster.hosts[2]
    cluster.ctl(host, "cordon", host.name)
    apply_alerts(cluster, WEBHOOK_URL=f"{receiver.url}/hook")
    cluster.ctl(host, "uncordon", host.name)
    start(cluster, app=service(host, NEEDS_DATABASE))
    crash(host, "app")
    time.sleep(10 + 20 + 40 + 10)  # From now on, each pause is a minute.
    before = counts(host, "app")["app"], used_s()
    time.sleep(120)
    count, share = counts(host, "app")["app"] - before[0], (used_s() - before[1]) / 120
    alerts = [request["body"] for request in receiver.requests("/hook") if "app.service" in request["body"]]
    print(f"        {count} starts in two minutes; the whole host has used {share:.2%} of a core; alerts: {alerts}")
    assert 5 <= count <= 10 and share < 0.01 and len(alerts) == 1


@lab_test(tier="long", topic="upgrades", deadline_s=1200)
def test_an_upgrade_starts_nothing(lab: Lab) -> None:
    cluster, _ = start_old(lab, LEVEL_14, {})
    host, names = cluster.hosts[2], ("down", "bound", "stopped", "runs")
    start_base(host)
    start(cluster, down=service(host, NEEDS_DATABASE), bound=service(host, SLEEPS, tied("BindsTo", "base")),
          stopped=service(host, SLEEPS), runs=service(host, NEEDS_DATABASE))
    host.systemctl("stop", "stopped")
    crash(host, "base", "down")
    wait_problems(cluster, down=".", bound=".", stopped=".")
    host.run(["rm", "/run/away"])
    before = counts(host, *names)
    for each in cluster.hosts:
        switch(cluster, each, cluster.build)
    time.sleep(2 * FIRST_PAUSE_S)
    assert counts(host, *names) == before and set(problems(cluster)) == {"down", "bound", "stopped"}
    crash(host, "runs")
    wait_problems(cluster, runs="start limit")
    host.run(["rm", "/run/away"])
    wait_active(host, "runs")
