# SPDX-License-Identifier: Apache-2.0
"""No false success: what fleetctl says of a start, a stop or a restart is what systemd says on the machines."""

from __future__ import annotations

import os
import pty

from fleet import Cluster, write_service
from lab import Host, wait_until
from testing import Needs, lab_test
from witness import assert_stays

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3, conf={"agent_ttl": "4s"})
GLOBAL = {"Global": "true"}


def on(host: Host) -> dict[str, str]:
    return {"MachineID": host.name}


def write(host: Host, name: str, text: str) -> str:
    path = f"/root/units/{name}"
    host.write(path, text)
    return path


def invocation(host: Host, unit: str) -> str:
    return host.show(unit, "InvocationID")


def write_job(host: Host, home: Host) -> tuple[str, str]:
    """A job that only its timer starts: at once, and again ten minutes later."""
    job = write_service(host, "bk.service", on(home), execstart="/bin/sleep 600", service={"Type": "oneshot"})
    timer = write(host, "bk.timer", "[Timer]\nOnActiveSec=0\nAccuracySec=10ms\n[X-Fleet]\nMachineOf=bk.service\n")
    return job, timer


@lab_test(tier="ci", deadline_s=90)
def test_stop_ends_what_a_timer_has_started(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    job, timer = write_job(one, two)
    cluster.ctl(one, "load", job)
    cluster.ctl(one, "start", timer)
    wait_until(lambda: two.show("bk.service", "ActiveState"), 10, "the timer to start the job",
               accept=lambda state: state == "activating")
    stopped = cluster.ctl(three, "stop", "bk.service")
    assert two.show("bk.service", "ActiveState") in ("inactive", "failed")
    assert stopped.stderr == ("Successfully stopped units [bk.service].\n"
                              "Unit bk.service was stopped, but bk.timer can start it again\n")
    assert "loaded" in cluster.ctl(one, "list-unit-files", "--no-legend", "--fields=dstate", "bk.service").stdout

    # Once: what the timer starts later runs, also when the leader and the daemon there are new.
    two.systemctl("start", "--no-block", "bk.service")
    wait_until(lambda: two.show("bk.service", "ActiveState"), 10, "the job to run again",
               accept=lambda state: state == "activating")
    run = invocation(two, "bk.service")
    cluster.wait_leader().systemctl("restart", "fleetd")
    two.systemctl("restart", "fleetd")
    cluster.wait_ready()
    cluster.ctl(one, "load", "bk.service")
    assert_stays(lambda: (invocation(two, "bk.service"), two.show("bk.service", "ActiveState")), 2, "the job's run")
    assert invocation(two, "bk.service") == run

    # A restart ends it, too.
    cluster.ctl(one, "restart", "--no-block", "bk.service")
    wait_until(lambda: invocation(two, "bk.service"), 10, "another run", accept=lambda now: now != run)
    cluster.ctl(one, "destroy", "bk.service", "bk.timer")


@lab_test(tier="ci", deadline_s=90)
def test_stop_ends_what_another_unit_has_started_everywhere(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    wanted = write_service(one, "wanted.service", GLOBAL)
    wants = write(one, "wants.service", "[Unit]\nWants=wanted.service\n[Service]\nExecStart=/bin/sleep infinity\n"
                                        "[X-Fleet]\nGlobal=true\n")
    cluster.ctl(one, "load", wanted)
    cluster.ctl(one, "start", wants)
    wait_until(lambda: len(cluster.where_truly("wanted.service")), 10, "it to be wanted everywhere",
               accept=lambda count: count == 3)
    cluster.ctl(one, "stop", "wanted")
    assert cluster.where_truly("wanted.service") == []
    assert len(cluster.where_truly("wants.service")) == 3
    cluster.ctl(one, "destroy", "wanted", "wants")


@lab_test(tier="ci", deadline_s=90)
def test_stop_does_not_fight_a_busy_socket(cluster: Cluster) -> None:
    """As systemctl: what its socket starts anew after the stop runs."""
    one, two = cluster.hosts[:2]
    served = write_service(one, "echo.service", on(two))
    socket = write(one, "echo.socket", "[Socket]\nListenFIFO=/run/echo\nTriggerLimitBurst=1000\n"
                                       "[X-Fleet]\nMachineOf=echo.service\n")
    cluster.ctl(one, "load", served)
    cluster.ctl(one, "start", socket)
    two.run(["sh", "-c", "echo more >/run/echo"])  # Never read: the socket starts the service again and again.
    wait_until(lambda: two.is_active("echo.service"), 10, "the socket to start the service")
    before = invocation(two, "echo.service")
    cluster.ctl(one, "stop", "echo.service")
    wait_until(lambda: two.is_active("echo.service"), 10, "the socket to start it again")
    assert invocation(two, "echo.service") != before
    run = invocation(two, "echo.service")
    assert_stays(lambda: invocation(two, "echo.service"), 2, "the run that the socket has started")
    assert invocation(two, "echo.service") == run
    cluster.ctl(one, "destroy", "echo.socket", "echo.service")


@lab_test(tier="ci", deadline_s=60)
def test_a_daemon_that_was_away_does_not_stop_the_next_run(cluster: Cluster) -> None:
    """The stop was asked for before fleetd ended, and had ended what ran then when fleetd came back."""
    one, two = cluster.hosts[:2]
    slow = write_service(one, "slow.service", on(two), service={"ExecStop": "/bin/sleep 2"})
    cluster.ctl(one, "load", slow)
    two.systemctl("start", "slow")
    cluster.ctl(one, "stop", "--no-block", "slow")
    wait_until(lambda: two.show("slow", "ActiveState"), 10, "the stop to begin", accept=lambda now: now == "deactivating")
    two.systemctl("stop", "fleetd")
    wait_until(lambda: two.show("slow", "ActiveState"), 10, "the stop to end", accept=lambda now: now == "inactive")
    two.systemctl("start", "slow")
    run = invocation(two, "slow")
    two.systemctl("start", "fleetd")
    cluster.wait_ready()
    assert "Unit slow.service loaded on " in cluster.ctl(one, "load", "slow").stdout  # It has settled.
    assert two.is_active("slow") and invocation(two, "slow") == run
    cluster.ctl(one, "destroy", "slow")


@lab_test(tier="ci", deadline_s=60)
def test_a_start_that_systemd_skips_is_no_plain_success(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    path = write(one, "backup.service", "[Unit]\nConditionPathExists=/mnt/backup/.mounted\n[Service]\nType=oneshot\n"
                                        f"ExecStart=/bin/echo done\n[X-Fleet]\nMachineID={three.name}\n")
    skipped = cluster.ctl(one, "start", path)
    assert skipped.stdout == ""
    assert skipped.stderr == (f"Unit backup.service was skipped on {three.name} ({three.machine_id[:8]}): "
                              "ConditionPathExists=/mnt/backup/.mounted is not met\n")
    said = cluster.ctl(one, "status", "backup", check=False)
    assert "systemd did not start it: ConditionPathExists=/mnt/backup/.mounted is not met" in said.stdout
    # Also by a daemon that has not seen it happen.
    three.systemctl("restart", "fleetd")
    cluster.wait_ready()
    wait_until(lambda: cluster.ctl(one, "status", "backup", check=False).stdout, 10, "the condition to be told again",
               accept=lambda text: "ConditionPathExists=/mnt/backup/.mounted is not met" in text)
    three.run(["sh", "-c", "mkdir -p /mnt/backup && touch /mnt/backup/.mounted"])
    assert "Unit backup.service finished on " in cluster.ctl(one, "start", "backup").stdout

    one.write("/etc/only-here", "")
    everywhere = write(one, "gc.service", "[Unit]\nConditionPathExists=/etc/only-here\n[Service]\n"
                                          "ExecStart=/bin/sleep infinity\n[X-Fleet]\nGlobal=yes\n")
    started = cluster.ctl(one, "start", everywhere)
    assert "Unit gc.service launched on 1/3 machines\n" in started.stdout
    assert started.stderr.count("ConditionPathExists=/etc/only-here is not met\n") == 2
    cluster.ctl(one, "destroy", "backup", "gc")


@lab_test(tier="ci", deadline_s=60)
def test_a_global_unit_says_where_it_does_not_apply(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    nowhere = cluster.ctl(one, "start", write_service(one, "g.service", GLOBAL | {"MachineMetadata": "role=db"}),
                          check=False)
    assert nowhere.returncode == 1
    assert "Unit g.service fits on no machine: 0 of 3 machines fit\n" in nowhere.stderr
    assert nowhere.stderr.count("MachineMetadata role=db not met") == 3
    assert "on 0 machines" not in cluster.ctl(one, "status", "g", check=False).stderr
    some = cluster.ctl(one, "start", write_service(one, "s.service", GLOBAL | {"MachineMetadata": f"hostname={two.name}"}))
    assert "Unit s.service launched on 1/1 machines\n" in some.stdout
    for other in (one, three):
        assert f"Unit s.service does not apply to {other.name} ({other.machine_id[:8]}): " in some.stderr, some.stderr
    cluster.ctl(one, "destroy", "g", "s")


@lab_test(tier="ci", deadline_s=60)
def test_units_that_need_each_other_and_are_apart(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    base = write_service(one, "base.service", on(three))
    app = write(one, "app.service", "[Unit]\nRequires=base.service\nAfter=base.service\n[Service]\n"
                                    f"ExecStart=/bin/sleep infinity\n[X-Fleet]\nMachineID={two.name}\n")
    job = write_service(one, "tick.service", on(three))
    timer = write(one, "tick.timer", f"[Timer]\nOnActiveSec=600\n[X-Fleet]\nMachineID={two.name}\n")
    failed = cluster.ctl(one, "start", base, app, check=False)
    assert failed.returncode == 1
    assert f"; base.service is on {three.name}: MachineOf=base.service keeps them together" in failed.stderr, failed.stderr
    cluster.ctl(one, "load", job)
    failed = cluster.ctl(one, "start", timer, check=False)
    assert f"; tick.service is on {three.name}: MachineOf=tick.service keeps them together" in failed.stderr, failed.stderr
    cluster.ctl(one, "destroy", "base", "app", "tick.service", "tick.timer")


@lab_test(tier="ci", deadline_s=60)
def test_units_of_one_command_are_placed_together(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    write_service(one, "hub@.service", {"Conflicts": "hub@* slave@%i.service"})
    write_service(one, "slave@.service", {"Conflicts": "slave@*"})
    units = [f"{kind}@{number}.service" for kind in ("hub", "slave") for number in (1, 2, 3)]
    cluster.ctl(one, "start", *(f"/root/units/{unit}" for unit in units))
    assert all(len(cluster.where_truly(unit)) == 1 for unit in units)
    cluster.ctl(one, "destroy", "hub@*", "slave@*")


@lab_test(tier="ci", deadline_s=60)
def test_a_start_does_not_hide_the_failure_of_a_start_that_is_under_way(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    cluster.ctl(one, "load", write_service(one, "ending.service", on(one), execstart="/bin/false", service={
        "Type": "oneshot", "RemainAfterExit": "yes", "ExecStopPost": "/bin/sleep 3"}))
    one.systemctl("start", "--no-block", "ending.service")
    wait_until(lambda: one.show("ending.service", "SubState") == "stop-post", 10, "ExecStopPost=")
    started = cluster.ctl(one, "start", "ending.service", check=False)
    assert (started.returncode, one.show("ending.service", "Result")) == (1, "exit-code"), started
    cluster.ctl(one, "destroy", "ending.service")


def at_a_terminal(host: Host, *arguments: str) -> str:
    """What fleetctl prints where both of its outputs are one terminal."""
    ours, theirs = pty.openpty()
    process = host.popen(["fleetctl", *arguments], stdin=theirs, stdout=theirs, stderr=theirs)
    os.close(theirs)
    text = b""
    while True:
        try:
            piece = os.read(ours, 4096)
        except OSError:  # The other side is closed.
            piece = b""
        if not piece:
            break
        text += piece
    os.close(ours)
    process.wait(30)
    return text.decode().replace("\r\n", "\n")


@lab_test(tier="ci", deadline_s=60)
def test_a_person_reads_everything_once(cluster: Cluster) -> None:
    one, two = cluster.hosts[:2]
    cluster.ctl(one, "start", write_service(one, "once.service", on(two)))
    assert at_a_terminal(one, "restart", "once") == f"Unit once.service launched on {two.name}\n"
    assert at_a_terminal(one, "stop", "once") == f"Stopped once.service on {two.name}\n"
    # Nothing is destroyed before it is.
    assert cluster.ctl(one, "destroy", "--no-block", "once").stdout == "Triggered unit once.service destroy\n"
