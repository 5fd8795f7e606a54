# SPDX-License-Identifier: Apache-2.0
"""How fast, measured against what systemd itself needs on the same hosts in the same run; and what idling costs."""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import time

import patience
from fleet import Cluster, write_service
from lab import Host
from testing import Needs, lab_test
from witness import assert_stays, fleetd_pid, lives

TOPIC = "speed"
SHARED = True
ALONE = True
MEASURES = True
NEEDS = Needs(hosts=3)

# Runs in a host: starts new units by turns with systemctl and with fleetctl, and prints how long each took, in seconds.
PAIRS = r"""
import json, subprocess, time
TEXT = "[Service]\nExecStart=/bin/sleep infinity\n"
def start(path, command):
    with open(path, "w") as file:
        file.write(TEXT)
    begin = time.perf_counter()
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    return time.perf_counter() - begin
print(json.dumps([[start(f"/run/systemd/system/floor-{n}.service", ["systemctl", "start", f"floor-{n}.service"]),
                   start(f"/root/units/pair-{n}.service", ["fleetctl", "start", f"/root/units/pair-{n}.service"])]
                  for n in range(15)]))
"""
# Runs in a host: by turns a command with systemd-run and with fleetctl; prints how long each took, in seconds.
# A move into a cgroup waits 10 ms or more for an RCU grace period, unless another move has just preceded it. Without the pause,
# that depends on the end of the previous command, and halves the time of systemd-run in some series.
RUN_PAIRS = r"""
import json, subprocess, time
def run(*command):
    time.sleep(0.1)
    begin = time.perf_counter()
    subprocess.run(command, check=True, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    return time.perf_counter() - begin
print(json.dumps([[run("systemd-run", "--wait", "true"), run("fleetctl", "run", "--wait", "--", "true")] for _ in range(15)]))
"""
RUN_RATIO = 3
START_ONE_RATIO = 5
START_MANY_RATIO = 3
STATUS_MANY_RATIO = 2
MANY = 300
IDLE_UNITS = 100
IDLE_S = 10
IDLE_CPU_PERCENT = 1.0
RSS_MIB = 25
TICKS_PER_S = os.sysconf("SC_CLK_TCK")


@lab_test(tier="ci", deadline_s=60)
def test_start_of_one_new_unit(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    one = cluster.hosts[0]
    one.run(["mkdir", "-p", "/root/units"])
    pairs = json.loads(one.run(["python3", "-c", PAIRS]).stdout)
    floor_s, fleet_s = (statistics.median(times) for times in zip(*pairs))
    print(f"       one new unit: systemctl {floor_s * 1000:.0f} ms, fleetctl {fleet_s * 1000:.0f} ms, "
          f"{fleet_s / floor_s:.1f} times as long")
    assert len(lives(cluster.hosts, "pair-*")) == len(pairs)
    assert fleet_s < START_ONE_RATIO * floor_s * patience.FACTOR
    cluster.ctl(one, "destroy", "pair-*")
    one.run(["sh", "-c", "systemctl stop 'floor-*' && rm /run/systemd/system/floor-*"])


@lab_test(tier="ci")
def test_run_of_one_command(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    pairs = json.loads(cluster.hosts[0].run(["python3", "-c", RUN_PAIRS], timeout=60).stdout)
    ratio = statistics.median(fleet_s / floor_s for floor_s, fleet_s in pairs)
    print(f"       a command: systemd-run {statistics.median(a for a, _ in pairs) * 1000:.0f} ms, "
          f"fleetctl {statistics.median(b for _, b in pairs) * 1000:.0f} ms, {ratio:.1f} times as long")
    assert ratio <= RUN_RATIO * patience.FACTOR


def start_with_systemd(hosts: list[Host], round: int) -> float:
    """Starts the units without fleet, on all hosts at the same time; returns how long it took, and removes them."""
    share = MANY // len(hosts)
    for host in hosts:
        host.run(["sh", "-c", f"for n in $(seq {share}); do printf '[Service]\\nExecStart=/bin/sleep infinity\\n' "
                  f">/run/systemd/system/floor{round}-$n.service; done"])
    begin = time.monotonic()
    starting = [host.popen(["systemctl", "start", *(f"floor{round}-{n}.service" for n in range(1, share + 1))],
                           stdout=subprocess.DEVNULL) for host in hosts]
    assert [process.wait(60) for process in starting] == [0] * len(hosts)
    took_s = time.monotonic() - begin
    assert len(lives(hosts, f"floor{round}-*")) == share
    for host in hosts:
        host.run(["sh", "-c", f"systemctl stop 'floor{round}-*' && rm /run/systemd/system/floor{round}-*"])
    return took_s


def start_with_fleet(cluster: Cluster, round: int) -> float:
    one = cluster.hosts[0]
    one.run(["sh", "-c", f"mkdir -p /root/units; for n in $(seq {MANY}); do printf '[Service]\\nExecStart=/bin/sleep infinity\\n' "
             f">/root/units/many{round}-$n.service; done"])
    begin = time.monotonic()
    cluster.ctl(one, "start", *(f"/root/units/many{round}-{n}.service" for n in range(1, MANY + 1)))
    took_s = time.monotonic() - begin
    running = lives(cluster.hosts, f"many{round}-*")
    assert len(running) == MANY and all(len(copies) == 1 for copies in running.values())
    cluster.ctl(one, "destroy", f"many{round}-*")
    assert not lives(cluster.hosts, f"many{round}-*")
    return took_s


@lab_test(tier="long", deadline_s=120)
def test_start_of_300_units(cluster: Cluster) -> None:
    rounds = [(start_with_systemd(cluster.hosts, round), start_with_fleet(cluster, round)) for round in range(3)]
    floor_s, fleet_s = (statistics.median(times) for times in zip(*rounds))
    print(f"       {MANY} units: systemd {floor_s:.2f} s, fleet {fleet_s:.2f} s, {fleet_s / floor_s:.1f} times; "
          f"all rounds: {', '.join(f'{a:.2f}/{b:.2f}' for a, b in rounds)}")
    assert fleet_s < START_MANY_RATIO * floor_s


def status_with_systemd(hosts: list[Host], pattern: str) -> float:
    """Shows the units of all hosts with systemctl, on all hosts at the same time; returns how long it took."""
    begin = time.monotonic()
    showing = [host.popen(["systemctl", "status", "--no-pager", "-l", pattern], stdout=subprocess.DEVNULL) for host in hosts]
    assert [process.wait(60) for process in showing] == [0] * len(hosts)
    return time.monotonic() - begin


@lab_test(tier="long", deadline_s=120)
def test_status_of_300_units(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    write_service(one, "shown@.service")
    cluster.ctl(one, "start", *(f"/root/units/shown@{n}" for n in range(MANY)))
    rounds = []
    for _ in range(5):
        floor_s = status_with_systemd(cluster.hosts, "shown@*")
        begin = time.monotonic()
        text = cluster.ctl(one, "status", "shown@*").stdout
        rounds.append((floor_s, time.monotonic() - begin))
        assert text.count("     Active: active (running)") == MANY
    floor_s, fleet_s = (statistics.median(times) for times in zip(*rounds))
    print(f"       status of {MANY} units: systemctl {floor_s:.2f} s, fleetctl {fleet_s:.2f} s, {fleet_s / floor_s:.1f} times; "
          f"all rounds: {', '.join(f'{a:.2f}/{b:.2f}' for a, b in rounds)}")
    assert fleet_s < STATUS_MANY_RATIO * floor_s
    cluster.ctl(one, "destroy", "shown@*")


def cpu_ticks(host: Host) -> int:
    """What fleetd has used of the processor so far, by itself and for the kernel."""
    fields = host.read(f"/proc/{fleetd_pid(host)}/stat").rpartition(")")[2].split()
    return int(fields[11]) + int(fields[12])


def rss_mib(host: Host) -> float:
    status = dict(line.split(":", 1) for line in host.read(f"/proc/{fleetd_pid(host)}/status").splitlines())
    return int(status["VmRSS"].split()[0]) / 1024


@lab_test(tier="long", deadline_s=60)
def test_idling_costs_next_to_nothing(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    write_service(one, "idle@.service")
    cluster.ctl(one, "start", *(f"/root/units/idle@{n}" for n in range(IDLE_UNITS)))
    leader = cluster.wait_leader()
    before, begin = {host: cpu_ticks(host) for host in cluster.hosts}, time.monotonic()
    assert_stays(lambda: [host.is_up for host in cluster.hosts], IDLE_S, "which hosts are up")  # Asks no daemon.
    took_s = time.monotonic() - begin
    percent = {host: (cpu_ticks(host) - before[host]) / TICKS_PER_S / took_s * 100 for host in cluster.hosts}
    memory = {host: rss_mib(host) for host in cluster.hosts}
    for host in cluster.hosts:
        print(f"       idle with {IDLE_UNITS} units, {'leader' if host is leader else 'follower':8}: "
              f"{percent[host]:.2f} % of a core, {memory[host]:.1f} MiB resident")
    assert max(percent.values()) < IDLE_CPU_PERCENT
    assert max(memory.values()) < RSS_MIB
    cluster.ctl(one, "destroy", "idle@*")


ROLLED = 300
ROLLED_AT_A_TIME = 30
ROLLOUT_RATIO = 1.5


def restart_by_systemd(host: Host, units: list[str], at_a_time: int) -> subprocess.Popen[str]:
    """Only restarts: the units keep their content, so systemd needs no reload."""
    script = "".join(f"systemctl restart {' '.join(units[n:n + at_a_time])}\n" for n in range(0, len(units), at_a_time))
    return host.popen(["sh", "-c", script])


@lab_test(tier="long", deadline_s=300)
def test_a_rollout_to_300_replicas(cluster: Cluster) -> None:
    """Thirty at a time, in pairs of measurements: restarts by systemd alone in the same steps, and the rollout."""
    one = cluster.hosts[0]
    options = {"Replicas": str(ROLLED), "UpdateParallel": str(ROLLED_AT_A_TIME), "UpdateWatchSec": "0"}
    path = write_service(one, "web@.service", options)
    cluster.ctl(one, "apply", path, timeout=120)
    ratios = []
    for number in range(5):
        shares = {host: sorted(lives([host], "web@*")) for host in cluster.hosts}
        begin = time.monotonic()
        for process in [restart_by_systemd(host, units, ROLLED_AT_A_TIME // 3) for host, units in shares.items()]:
            assert process.wait(120) == 0
        floor_s = time.monotonic() - begin
        write_service(one, "web@.service", options, f"/bin/sleep {100000 + number}")
        begin = time.monotonic()
        cluster.ctl(one, "apply", path, timeout=120)
        fleet_s = time.monotonic() - begin
        print(f"       {ROLLED} replicas: systemd alone {floor_s:.1f} s, a rollout {fleet_s:.1f} s, {fleet_s / floor_s:.1f} times")
        ratios.append(fleet_s / floor_s)
    assert statistics.median(ratios) < ROLLOUT_RATIO, ratios
    cluster.ctl(one, "destroy", "web@", timeout=120)


@lab_test(tier="long", deadline_s=120)
def test_run_after_a_killed_leader(cluster: Cluster) -> None:
    for _ in range(4):
        cluster.wait_voters(3)
        leader = cluster.wait_leader()
        leader.systemctl("kill", "--signal=KILL", "fleetd")
        cluster.wait_leader(other_than=leader)
        cluster.wait_ready()
        test_run_of_one_command(cluster)
