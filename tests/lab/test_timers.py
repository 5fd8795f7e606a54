# SPDX-License-Identifier: Apache-2.0
"""Timers that go on where they were: no planned time is lost, and none runs twice. The hosts have clocks of their own."""

from __future__ import annotations

import time
from collections.abc import Sequence
from datetime import datetime, timezone

import clock
from fleet import Cluster
from lab import Host, Lab, wait_until
from testing import lab_test

TOPIC = "faults"
NAME = "backup"
LEDGER = "/root/ledger"
# The host's own time. The job takes a moment, as real ones do.
SERVICE = f"""\
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'date +%%s.%%N >>{LEDGER}; sleep 0.2'
"""


def start_cluster(lab: Lab, to: float, zone: str = "UTC") -> Cluster:
    for host in lab.hosts:
        clock.install(host, to, zone)
    cluster = Cluster(lab)
    cluster.start()
    if len(lab.hosts) > 2:
        cluster.wait_voters(3)
    return cluster


def start_timer(cluster: Cluster, calendar: str, service: str = SERVICE) -> Host:
    """Starts the timer with its service, and returns their host."""
    one = next(host for host in cluster.hosts if host.is_up)
    one.write(f"/root/units/{NAME}.service", service)
    one.write(f"/root/units/{NAME}.timer", f"[Timer]\nOnCalendar={calendar}\nPersistent=yes\nAccuracySec=1ms\n")
    cluster.ctl(one, "load", f"/root/units/{NAME}.service", f"/root/units/{NAME}.timer")
    cluster.ctl(one, "start", f"{NAME}.timer")
    return cluster.wait_active(f"{NAME}.timer")[0]


def runs(hosts: Sequence[Host]) -> list[float]:
    """When the job has run, by the clocks of its hosts."""
    found = []
    for host in hosts:
        path = host.dir / "upper" / LEDGER.lstrip("/")  # There also while the host is down.
        found += [float(line) for line in path.read_text().split()] if path.exists() else []
    return sorted(found)


def shown(times: Sequence[float]) -> list[str]:
    return [datetime.fromtimestamp(time, timezone.utc).strftime("%a %H:%M:%S") for time in times]


def wait_runs(hosts: Sequence[Host], count: int, deadline_s: float = 60) -> list[float]:
    return wait_until(lambda: runs(hosts), deadline_s, f"{count} runs", accept=lambda found: len(found) >= count)


@lab_test(tier="slow", hosts=3, deadline_s=150)
def test_a_run_that_was_missed_is_made_up_for_on_another_host(lab: Lab) -> None:
    """The host of a daily timer is off at midnight."""
    cluster = start_cluster(lab, clock.parse("2027-01-14 12:00:00 UTC"))
    home = start_timer(cluster, "daily")
    others = cluster.others_of(home)
    home.power_cut()
    midnight = clock.parse("2027-01-15 00:00:00 UTC")
    for host in others:
        clock.set_clock(host, midnight - 2)
    [run] = wait_runs(others, 1)
    assert midnight <= run < midnight + 60, shown([run])
    # Back at the first host, it is not repeated, although that one has missed it.
    clock.set_clock(home, clock.wall_s(others[0]))
    home.boot()
    cluster.wait_ready(3)
    [away] = cluster.wait_active(f"{NAME}.timer")
    cluster.ctl(home, "drain", away.name)
    cluster.wait_active(f"{NAME}.timer")
    assert runs(cluster.hosts) == [run], shown(runs(cluster.hosts))


@lab_test(tier="long", hosts=2, deadline_s=600)
def test_clocks_that_are_set(lab: Lab) -> None:
    """A daily timer runs once a day, although its host's clock is set forth and back by a day."""
    day = 86400
    cluster = start_cluster(lab, clock.parse("2027-01-14 12:00:00 UTC"))
    home = start_timer(cluster, "daily")
    first = clock.parse("2027-01-15 00:00:00 UTC")
    clock.set_clock(home, first - 1)
    assert len(wait_runs(cluster.hosts, 1)) == 1
    clock.shift(home, -day)
    wait_until(lambda: cluster.ctl(home, "explain", f"{NAME}.timer").stdout, 20, "the timer to wait",
               accept=lambda text: "2027-01-15 00:00:00 UTC" in text)
    # Its day comes once more, without a run.
    clock.set_clock(home, first - 2)
    wait_until(lambda: home.is_active(f"{NAME}.timer"), 20, "the timer to go on")
    clock.set_clock(home, first + day - 3)
    found = wait_runs(cluster.hosts, 2)
    clock.shift(home, day)  # The next one is due at once.
    found = wait_runs(cluster.hosts, 3)
    assert [time // day for time in found] == [first // day + n for n in range(3)], shown(found)


def every_second(first: float, last: float, step: int) -> list[int]:
    return list(range(int(first), int(last) + 1, step))


def planned(times: Sequence[float], step: int) -> list[int]:
    """For which time each run was, if it came in time."""
    return [int(time) // step * step for time in times]


@lab_test(tier="long", hosts=3, deadline_s=600)
def test_moves_between_clocks_that_differ(lab: Lab) -> None:
    """Two hosts are five minutes apart. A timer that goes from one to the other repeats nothing, and loses nothing."""
    cluster = start_cluster(lab, clock.parse("2027-01-14 12:00:00 UTC"))
    home = start_timer(cluster, "*:*:0/10")
    wait_runs(cluster.hosts, 2)
    behind = cluster.others_of(home)[0]
    clock.shift(behind, -300)
    leader = cluster.wait_leader()
    if leader is not behind:
        wait_until(lambda: leader.journal("fleetd"), 20, "the leader to warn",
                   accept=lambda text: f"The clock of {behind.name} is " in text)
    other = next(host for host in cluster.others_of(home) if host is not behind)
    cluster.ctl(other, "drain", "--no-block", other.name, home.name)
    wait_until(lambda: cluster.ctl(other, "explain", f"{NAME}.timer").stdout, 30, "the timer to wait",
               accept=lambda text: f"the clock of {behind.name} reaches that time" in text)
    before = runs(cluster.hosts)
    clock.set_clock(behind, before[-1] // 10 * 10 + 8)  # It is there two seconds later.
    found = wait_runs(cluster.hosts, len(before) + 3)
    assert planned(found, 10) == every_second(planned(found, 10)[0], found[-1], 10), shown(found)


def move(cluster: Cluster) -> Host:
    """Drains the timer's host, and returns the next one."""
    [home] = cluster.wait_active(f"{NAME}.timer")
    cluster.ctl(home, "drain", home.name)
    [new] = wait_until(lambda: cluster.where(f"{NAME}.timer"), 60, "the timer to move",
                       accept=lambda hosts: len(hosts) == 1 and hosts != [home])
    cluster.ctl(home, "undrain", home.name)
    return new


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_a_timer_runs_once_for_each_time_in_trouble(lab: Lab) -> None:
    """Its host is drained, there and back, and rebooted; fleetd is killed as the timer elapses; the leader is lost."""
    step = 30
    cluster = start_cluster(lab, clock.parse("2027-01-14 12:00:00 UTC"))
    start_timer(cluster, f"*:*:0/{step}")

    def next_run() -> None:
        wait_runs(cluster.hosts, len(runs(cluster.hosts)) + 1)

    next_run()
    move(cluster)
    next_run()
    home = move(cluster)
    next_run()
    home.reboot()
    cluster.wait_ready(3)
    next_run()
    [home] = cluster.wait_active(f"{NAME}.timer")
    time.sleep((-0.1 - clock.wall_s(home)) % step)  # Until just before the timer elapses. A poll could miss that moment.
    home.systemctl("kill", "-s", "KILL", "fleetd")
    cluster.wait_ready(3)
    next_run()
    move(cluster)
    next_run()
    leader = cluster.wait_leader()
    leader.power_cut()
    cluster.wait_leader(other_than=leader)
    cluster.wait_active(f"{NAME}.timer", deadline_s=60)
    next_run()
    leader.boot()
    cluster.wait_ready(3)
    next_run()
    found = planned(runs(cluster.hosts), step)
    assert len(set(found)) == len(found), f"twice: {shown(found)}"
    # While the host of the timer has no power, one run stands for all that were missed.
    missed = set(every_second(found[0], found[-1], step)) - set(found)
    assert len(missed) <= 1, f"lost: {shown(sorted(missed))} of {shown(found)}"


def run_through(lab: Lab, begin: str, *times: str) -> None:
    """A timer that runs each half hour moves after every run. 'times' are all of its times, in UTC, from 'begin' on."""
    cluster = start_cluster(lab, clock.parse(begin), zone="Europe/Berlin")
    start_timer(cluster, "*:30")
    expected = [clock.parse(f"{begin[:10]} {time}:00 UTC") for time in times]
    for count, time in enumerate(expected, 1):
        for host in cluster.hosts:
            clock.set_clock(host, time - 1)
        wait_runs(cluster.hosts, count)
        move(cluster)
    found = planned(runs(cluster.hosts), 1800)
    assert found == expected, shown(found)


@lab_test(tier="long", hosts=2, deadline_s=600)
def test_clocks_go_forward_in_spring(lab: Lab) -> None:
    run_through(lab, "2027-03-28 00:10:00 UTC", "00:30", "01:30", "02:30", "03:30")


@lab_test(tier="long", hosts=2, deadline_s=600)
def test_clocks_go_back_in_autumn(lab: Lab) -> None:
    """systemd runs a timer once for an hour that comes twice."""
    run_through(lab, "2027-10-31 00:10:00 UTC", "00:30", "02:30", "03:30")


@lab_test(tier="long", hosts=3, deadline_s=300)
def test_a_job_that_was_lost_is_run_again(lab: Lab) -> None:
    """The host loses its power while it runs a job (RunOnce=yes) that a timer has started."""
    cluster = start_cluster(lab, clock.parse("2027-01-14 23:00:00 UTC"))
    service = SERVICE.replace("sleep 0.2", "test -e /root/quick || sleep 600")
    home = start_timer(cluster, "daily", service=service + "[X-Fleet]\nRunOnce=yes\n")
    for host in cluster.others_of(home):
        host.write("/root/quick", "")
    midnight = clock.parse("2027-01-15 00:00:00 UTC")
    for host in cluster.hosts:
        clock.set_clock(host, midnight - 1)
    wait_runs([home], 1)
    others = cluster.others_of(home)
    # The cluster notes that the timer has run.
    wait_until(lambda: clock.wall_s(home), 10, "the job to run for a while", accept=lambda now: now > midnight + 3)
    home.power_cut()
    [run] = wait_runs(others, 1)
    assert run < midnight + 60, shown([run])
    wait_until(lambda: [host for host in others if host.show(f"{NAME}.service", "ActiveState") == "activating"], 20,
               "the job to end", accept=lambda hosts: hosts == [])
    home.boot()
    cluster.wait_ready(3)
    assert runs(others) == [run] and len(runs([home])) == 1, shown(runs(cluster.hosts))


@lab_test(tier="long", hosts=3, deadline_s=300)
def test_a_job_that_a_drain_interrupts_is_run_again(lab: Lab) -> None:
    """The timer starts its job (RunOnce=yes) once more on its next host, where it is left alone."""
    cluster = start_cluster(lab, clock.parse("2027-01-14 23:00:00 UTC"))
    service = SERVICE.replace("sleep 0.2", "sleep 10; echo >>/root/done")
    home = start_timer(cluster, "daily", service=service + "[X-Fleet]\nRunOnce=yes\n")
    for host in cluster.hosts:
        clock.set_clock(host, clock.parse("2027-01-15 00:00:00 UTC") - 1)
    wait_runs([home], 1)
    cluster.ctl(home, "drain", "--deadline=0", home.name)
    others = cluster.others_of(home)
    wait_runs(others, 1)
    wait_until(lambda: [host.run(["cat", "/root/done"], check=False).stdout for host in cluster.hosts], 40, "the job to end",
               accept=lambda ends: sorted(ends) == ["", "", "\n"])
    assert len(runs(others)) == 1, shown(runs(cluster.hosts))


@lab_test(tier="long", hosts=3, deadline_s=120)
def test_a_job_whose_host_is_back_at_once_is_run_again(lab: Lab) -> None:
    """Its machine has no power for a moment, too short to be lost. It does not matter whether it leads."""
    cluster = start_cluster(lab, clock.parse("2027-01-14 23:59:55 UTC"))
    service = SERVICE.replace("sleep 0.2", "sleep 3; echo >>/root/done")
    home = start_timer(cluster, "*-*-* *:00:00", service=service + "[X-Fleet]\nRunOnce=yes\n")
    for number, heir in enumerate((home, cluster.others_of(home)[0])):
        cluster.ctl(home, "transfer-leadership", heir.name)
        midnight = clock.parse(f"2027-01-15 0{number}:00:00 UTC")
        for host in cluster.hosts:
            clock.set_clock(host, midnight - 1)
        wait_until(lambda: runs([home]), 20, "the job to begin", accept=lambda found: len(found) == 2 * number + 1)
        wait_until(lambda: cluster.ctl(home, "list-timers", "-o", "json").stdout, 5, "the cluster to know that",
                   accept=lambda text: f'"planned":{int(midnight * 1000)}' in text.replace(" ", ""))
        home.power_cut()
        home.boot()
        wait_until(lambda: home.run(["cat", "/root/done"], check=False).stdout, 30, "the job to end", accept=lambda ends: ends == "\n" * (number + 1))
        assert len(runs(cluster.hosts)) == 2 * number + 2, shown(runs(cluster.hosts))
        cluster.wait_ready(3)


@lab_test(tier="ci", hosts=3, deadline_s=120)
def test_a_job_that_has_succeeded_before_its_timer_moved_is_not_repeated(lab: Lab) -> None:
    """The timer's next host is lost, and has not run the job at all."""
    cluster = start_cluster(lab, clock.parse("2027-01-14 23:59:00 UTC"))
    home = start_timer(cluster, "daily", service=SERVICE + "[X-Fleet]\nRunOnce=yes\n")
    for host in cluster.hosts:
        clock.set_clock(host, clock.parse("2027-01-15 00:00:00 UTC") - 1)
    [run] = wait_runs([home], 1)
    wait_until(lambda: cluster.ctl(home, "list-runs", NAME).stdout, 10, "the cluster to know of the run",
               accept=lambda text: "succeeded" in text)
    cluster.ctl(home, "drain", home.name)
    [heir] = cluster.wait_active(f"{NAME}.timer")
    heir.power_cut()
    wait_until(lambda: cluster.where_truly(f"{NAME}.timer"), 40, "the timer to go on", accept=lambda hosts: len(hosts) == 1)
    for host in cluster.hosts:
        if host.is_up:
            clock.set_clock(host, clock.parse("2027-01-15 12:00:00 UTC"))
    assert runs(cluster.hosts) == [run], shown(runs(cluster.hosts))
