# SPDX-License-Identifier: Apache-2.0
"""RunOnce=yes on one host: a job that has succeeded is not run again, whatever happens to fleetd or to the host; and any
other end is told as what it was."""

from __future__ import annotations

from fleet import Cluster
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=1)
NOTES = "/var/lib/fleet/runs"

# Leaves a line for each run, and ends when the test says so.
WAITS = "ExecStart=/bin/sh -c 'echo x >>/root/%p.runs; until test -e /root/%p.go; do sleep 0.05; done'"


def start_job(cluster: Cluster, name: str, *service: str, xfleet: str = "") -> None:
    host = cluster.hosts[0]
    host.write(f"/root/units/{name}", "\n".join(["[Service]", "Type=oneshot", *service, "[X-Fleet]", "RunOnce=yes", xfleet, ""]))
    cluster.ctl(host, "start", "--no-block", f"/root/units/{name}")


def runs(host: Host, name: str) -> int:
    return len(host.run(["cat", f"/root/{name}.runs"], check=False).stdout.splitlines())


def wait_runs(host: Host, name: str) -> None:
    wait_until(lambda: runs(host, name), 15, f"{name} to run", accept=lambda count: count == 1)


def noted(host: Host, unit: str) -> list[str]:
    """The notes of the unit's successes."""
    text = host.run(["sh", "-c", f"cat {NOTES}/* 2>/dev/null"], check=False).stdout
    return [line for line in text.splitlines() if line.split()[2] == "1" and line.split()[11] == unit]


def told(host: Host, unit: str) -> list[str]:
    """What fleetd says in the journal of runs that have not succeeded."""
    lines = host.run(["journalctl", "-o", "cat", f"UNIT={unit}", "_COMM=fleetd"]).stdout.splitlines()
    return [line.split(": its run ", 1)[1] for line in lines if ": its run " in line]


def wait_told(host: Host, unit: str, *ends: str) -> None:
    wait_until(lambda: told(host, unit), 15, f"the end of {unit}", accept=lambda lines: lines == list(ends))


def end_without_fleetd(cluster: Cluster, name: str) -> Host:
    """The job succeeds while fleetd is dead."""
    host = cluster.hosts[0]
    start_job(cluster, f"{name}.service", WAITS)
    wait_runs(host, name)
    host.systemctl("stop", "fleetd")
    host.write(f"/root/{name}.go", "")
    wait_until(lambda: noted(host, f"{name}.service"), 10, "a note of the success")
    return host


def check_no_second_run(cluster: Cluster, host: Host, name: str, runs_before: int = 1) -> None:
    """A later job has run, so this one would have, too."""
    cluster.wait_ready()
    start_job(cluster, f"{name}-later.service", f"ExecStart=/bin/sh -c 'echo x >>/root/{name}-later.runs'")
    wait_runs(host, f"{name}-later")
    assert runs(host, name) == runs_before, f"{name} has run {runs(host, name)} times"


@lab_test(tier="ci")
def test_a_success_counts_while_fleetd_is_dead(cluster: Cluster) -> None:
    host = end_without_fleetd(cluster, "dead")
    host.systemctl("start", "fleetd")
    check_no_second_run(cluster, host, "dead")
    wait_until(lambda: noted(host, "dead.service"), 10, "the leader to know, so that no note is needed",
               accept=lambda notes: not notes)


@lab_test(tier="ci", deadline_s=90)
def test_a_success_counts_after_a_reboot(cluster: Cluster) -> None:
    host = end_without_fleetd(cluster, "booted")
    host.power_cut()
    host.boot()
    check_no_second_run(cluster, host, "booted")


@lab_test(tier="ci")
def test_new_content_runs_again(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    start_job(cluster, "again.service", "ExecStart=/bin/sh -c 'echo x >>/root/again.runs'")
    wait_runs(host, "again")
    wait_until(lambda: host.show("again.service", "ActiveState"), 5, "its end", accept=lambda state: state == "inactive")
    host.write("/root/units/again.service",
               "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo y >>/root/again.runs'\n[X-Fleet]\nRunOnce=yes\n")
    cluster.ctl(host, "start", "--no-block", "--replace", "/root/units/again.service")
    wait_until(lambda: host.read("/root/again.runs"), 15, "the new content to run", accept=lambda text: text == "x\ny\n")


@lab_test(tier="ci")
def test_a_restart_ends_the_run_of_the_old_content(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    start_job(cluster, "older.service", WAITS)
    wait_runs(host, "older")
    host.write("/root/units/older.service",
               "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo y >>/root/older.runs'\n[X-Fleet]\nRunOnce=yes\n")
    cluster.ctl(host, "start", "--no-block", "--replace", "/root/units/older.service")
    cluster.ctl(host, "restart", "--no-block", "older.service")
    wait_until(lambda: host.read("/root/older.runs"), 15, "the new content to run", accept=lambda text: text == "x\ny\n")
    wait_told(host, "older.service", "was interrupted: it was restarted")
    check_no_second_run(cluster, host, "older", runs_before=2)


@lab_test(tier="ci", deadline_s=90)
def test_the_end_of_the_old_content_does_not_count_for_the_new_one(cluster: Cluster) -> None:
    """fleetd dies when systemd has loaded the new content, and before it has restarted the job."""
    host = cluster.hosts[0]
    no_restart, generator = "/run/systemd/system/fleetd.service.d/test.conf", "/run/systemd/system-generators/wait"
    start_job(cluster, "early.service", WAITS)
    wait_runs(host, "early")
    host.write(no_restart, "[Service]\nRestart=no\n")
    host.systemctl("daemon-reload")
    fleetd = str(host.main_pid("fleetd"))
    host.write(generator, "#!/bin/sh\ntouch /run/loading; until test -e /root/early.go; do sleep 0.05; done\n", 0o755)
    host.write("/root/units/early.service",
               "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo y >>/root/early.runs'\n[X-Fleet]\nRunOnce=yes\n")
    cluster.ctl(host, "start", "--no-block", "--replace", "/root/units/early.service")
    cluster.ctl(host, "restart", "--no-block", "early.service")
    wait_until(lambda: host.run(["ls", "/run/loading"], check=False).stdout, 15, "systemd to load the new content")
    host.run(["kill", "-KILL", fleetd])
    host.write("/root/early.go", "")
    wait_until(lambda: noted(host, "early.service"), 20, "a note of the success")
    host.run(["rm", generator, no_restart])
    host.systemctl("daemon-reload")
    host.systemctl("start", "fleetd")
    wait_until(lambda: host.read("/root/early.runs"), 15, "the new content to run", accept=lambda text: text == "x\ny\n")


@lab_test(tier="ci")
def test_a_change_of_fleets_options_does_not_run_it_again(cluster: Cluster) -> None:
    """The job runs on, and its end is that of the new content, even if fleetd does not see it."""
    host = cluster.hosts[0]
    start_job(cluster, "edited.service", WAITS)
    wait_runs(host, "edited")
    run = host.show("edited.service", "InvocationID")
    text = host.read("/root/units/edited.service")
    host.write("/root/units/edited.service", text + "MachineMetadata=\n")
    cluster.ctl(host, "start", "--no-block", "--replace", "/root/units/edited.service")
    wait_until(lambda: host.run(["systemctl", "cat", "edited.service"]).stdout, 15, "the new file",
               accept=lambda file: "MachineMetadata" in file)
    wait_until(lambda: host.show("edited.service", "NeedDaemonReload"), 15, "systemd to know", accept=lambda need: need == "no")
    host.systemctl("stop", "fleetd")
    host.write("/root/edited.go", "")
    wait_until(lambda: noted(host, "edited.service"), 10, "a note of the success")
    assert noted(host, "edited.service")[0].split()[3] == run
    host.systemctl("start", "fleetd")
    check_no_second_run(cluster, host, "edited")


@lab_test(tier="ci")
def test_a_run_that_began_unseen_counts(cluster: Cluster) -> None:
    """Somebody restarts the job while fleetd hangs, and has no connection to systemd any more."""
    host = cluster.hosts[0]
    start_job(cluster, "unseen.service", WAITS)
    wait_runs(host, "unseen")
    fleetd = str(host.main_pid("fleetd"))
    host.run(["kill", "-STOP", fleetd])
    host.systemctl("daemon-reexec")
    host.systemctl("restart", "--no-block", "unseen.service")
    wait_until(lambda: runs(host, "unseen"), 15, "the second run", accept=lambda count: count == 2)
    host.run(["kill", "-CONT", fleetd])
    wait_told(host, "unseen.service", "was interrupted: it was restarted")
    host.write("/root/unseen.go", "")
    wait_until(lambda: host.show("unseen.service", "ActiveState"), 10, "its end", accept=lambda state: state == "inactive")
    check_no_second_run(cluster, host, "unseen", 2)


@lab_test(tier="ci")
def test_a_stopped_job_has_not_succeeded(cluster: Cluster) -> None:
    """Even if its process ends with status 0."""
    host = cluster.hosts[0]
    start_job(cluster, "polite.service",
              "ExecStart=/bin/sh -c 'trap \"exit 0\" TERM; echo x >>/root/polite.runs; sleep 1000 & wait'")
    wait_runs(host, "polite")
    host.systemctl("stop", "polite.service")
    wait_told(host, "polite.service", "was interrupted: it was stopped on its machine")
    assert not noted(host, "polite.service")
    cluster.ctl(host, "destroy", "polite.service")  # Otherwise it is tried again.


@lab_test(tier="ci")
def test_a_failure_says_why(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    start_job(cluster, "bad.service", "ExecStart=/bin/sh -c 'exit 3'")
    start_job(cluster, "late.service", "TimeoutStartSec=200ms", "ExecStart=/bin/sleep 1000")
    start_job(cluster, "after.service", "ExecStart=/bin/true", "ExecStartPost=/bin/false")
    for unit, end in {"bad": "has failed: exit status 3", "late": "has expired: the time limit was reached (TimeoutStartSec=)",
                      "after": "has failed: a command before or after ExecStart= has failed"}.items():
        wait_until(lambda: told(host, f"{unit}.service")[:1], 15, f"the end of {unit}", accept=lambda ends: ends == [end])
        assert not noted(host, f"{unit}.service")


@lab_test(tier="ci")
def test_what_systemd_tries_again_has_not_failed(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    start_job(cluster, "third.service", "Restart=on-failure", "RestartSec=100ms",
              "ExecStart=/bin/sh -c 'echo x >>/root/third.tries; test $$(wc -l </root/third.tries) -ge 3'",
              "ExecStartPost=/bin/sh -c 'echo x >>/root/third.runs'")
    wait_runs(host, "third")
    wait_until(lambda: host.show("third.service", "ActiveState"), 5, "its end", accept=lambda state: state == "inactive")
    assert told(host, "third.service") == []


@lab_test(tier="ci", deadline_s=90)
def test_a_success_is_noted_from_any_sandbox(cluster: Cluster) -> None:
    """While fleetd is dead: the units must do it by themselves."""
    host = cluster.hosts[0]
    go = "until test -e /run/gate/open; do sleep 0.05; done"
    gate = ["BindReadOnlyPaths=/run/gate", f"ExecStart=/bin/sh -c '{go}'"]
    host.run(["mkdir", "-p", "/run/gate", "/srv/tree/usr", "/srv/tree/run"])
    host.run(["sh", "-c", "for name in bin lib lib64; do ln -sfn usr/$name /srv/tree/$name; done"])
    jobs = {
        "strict.service": ["DynamicUser=yes", "ProtectSystem=strict", "PrivateTmp=yes", "PrivateUsers=yes", "LimitFSIZE=0",
                           "InaccessiblePaths=/var/lib/fleet", "SystemCallFilter=@system-service", *gate,
                           "ExecStart=/bin/true", "ExecStartPost=/bin/true"],
        "rooted.service": ["RootDirectory=/srv/tree", "BindReadOnlyPaths=/usr", *gate],
        "od\\x2dd:x@a\\x20b.service": gate,
        "leased.service": gate,
    }
    for name, service in jobs.items():  # One after the other: a small machine runs one at a time.
        host.run(["rm", "-f", "/run/gate/open"])
        start_job(cluster, name, *service, xfleet="OnDisconnect=stop" if name == "leased.service" else "")
        wait_until(lambda: host.show(name, "ActiveState"), 15, f"{name} to run", accept=lambda state: state == "activating")
        host.systemctl("kill", "--signal=STOP", "fleetd")
        try:
            host.write("/run/gate/open", "")
            wait_until(lambda: noted(host, name), 10, f"a note of {name}")
        finally:
            host.systemctl("kill", "--signal=CONT", "fleetd")
        cluster.wait_ready()


@lab_test(tier="ci")
def test_a_full_disk_does_not_fail_a_job(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    host.run(["mount", "-t", "tmpfs", "-o", "size=4k,nr_inodes=1", "tmpfs", NOTES])  # Not one more file.
    try:
        start_job(cluster, "full.service", "ExecStart=/bin/sh -c 'echo x >>/root/full.runs'")
        wait_runs(host, "full")
        wait_until(lambda: host.show("full.service", "ActiveState"), 5, "its end", accept=lambda state: state == "inactive")
        assert told(host, "full.service") == []
    finally:
        host.run(["umount", NOTES])
