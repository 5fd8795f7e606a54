# SPDX-License-Identifier: Apache-2.0
"""What fleet adds to a job changes nothing else about it, nothing of root's runs with its settings, and its output is its
own. Only a run that has succeeded is recorded as a success, also while fleetd does not run."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from fleet import Cluster
from lab import Host, wait_until
from test_jobs import NOTES, WAITS, check_no_second_run, noted, runs, start_job, wait_runs
from testing import Needs, lab_test

TOPIC = "faults"
SHARED = True
NEEDS = Needs(hosts=1)
LINKS = "/run/systemd/system"
SHARED_RECORDER = "fleet-job-done-shared.service"
POLITE = "ExecStart=/bin/sh -c 'trap \"exit 0\" TERM; echo x >>/root/%p.runs; sleep 1000 & wait'"


@contextmanager
def frozen(host: Host, service: str) -> Iterator[None]:
    pid = str(host.main_pid(service))
    host.run(["kill", "-STOP", pid])
    try:
        yield
    finally:
        host.run(["kill", "-CONT", pid])


def run(cluster: Cluster, *words: str) -> subprocess.CompletedProcess[str]:
    return cluster.ctl(cluster.hosts[0], "run", "--wait", "-q", *words, check=False, input="")


def begin(host: Host, *words: str) -> subprocess.Popen[str]:
    return host.popen(["fleetctl", "run", "--wait", "-q", *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                      stderr=subprocess.PIPE)


def wait_state(host: Host, unit: str, *states: str) -> None:
    wait_until(lambda: host.show(unit, "ActiveState"), 20, f"{unit} to be {states}", accept=lambda state: state in states)


def wait_recorders(host: Host) -> None:
    wait_until(lambda: host.run(["systemctl", "list-jobs", "--no-legend", "fleet-job-done-*"]).stdout, 20,
               "the recorders to end", accept=lambda jobs: "fleet-job-done" not in jobs)


def wait_success(cluster: Cluster, unit: str) -> None:
    wait_until(lambda: cluster.ctl(cluster.hosts[0], "list-runs", unit, check=False).stdout, 20, f"{unit} to succeed",
               accept=lambda text: "succeeded" in text)


@lab_test(tier="ci")
def test_a_truncated_output_file_keeps_the_output(cluster: Cluster) -> None:
    assert run(cluster, "-p", "StandardOutput=truncate:/root/dump", "seq", "1000").returncode == 0
    assert len(cluster.hosts[0].read("/root/dump").splitlines()) == 1000


@lab_test(tier="ci")
def test_root_runs_nothing_with_the_environment_of_a_job(cluster: Cluster) -> None:
    """The loader complains once for each program that gets the variable."""
    host = cluster.hosts[0]
    start_job(cluster, "preload.service", "User=nobody", "Environment=LD_PRELOAD=/nonexistent.so", "ExecStart=/bin/true",
              "StandardError=append:/root/preload.err")
    wait_success(cluster, "preload.service")
    assert host.read("/root/preload.err").count("/nonexistent.so") == 1, host.read("/root/preload.err")


@lab_test(tier="ci")
def test_fleet_adds_no_command(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    start_job(cluster, "plain.service", WAITS, xfleet="OnDisconnect=stop")
    wait_runs(host, "plain")
    commands = [line for line in host.run(["systemctl", "cat", "plain.service"]).stdout.splitlines() if line.startswith("Exec")]
    host.write("/root/plain.go", "")
    wait_success(cluster, "plain.service")
    assert commands == [WAITS], commands
    wait_until(lambda: host.run(["ls", LINKS]).stdout, 10, "no file to be left",
               accept=lambda files: "plain" not in files and "fleet-job-done" not in files.replace(SHARED_RECORDER, ""))


@lab_test(tier="ci")
def test_a_job_in_its_own_root_is_recorded_without_fleetd(cluster: Cluster) -> None:
    """All of its commands run in that root."""
    host = cluster.hosts[0]
    host.run(["mkdir", "-p", "/srv/root/usr", "/srv/root/root"])
    host.run(["sh", "-c", "for name in bin lib lib64; do ln -sfn usr/$name /srv/root/$name; done"])
    start_job(cluster, "chroot.service", "RootDirectory=/srv/root", "BindReadOnlyPaths=/usr", WAITS,
              "ExecStartPost=/bin/touch /root/chroot.post")
    wait_state(host, "chroot.service", "activating")
    with frozen(host, "fleetd"):
        host.write("/srv/root/root/chroot.go", "")
        wait_until(lambda: noted(host, "chroot.service"), 10, "a record of the success")
    host.run(["test", "-e", "/srv/root/root/chroot.post"])
    cluster.wait_ready()


@lab_test(tier="ci", deadline_s=120)
def test_other_ends_are_no_success_without_fleetd(cluster: Cluster) -> None:
    """The jobs are only loaded, and the test starts them as a timer would. The target keeps them in systemd's memory."""
    host = cluster.hosts[0]
    jobs = {"stopped": POLITE, "killed": POLITE, "skipped": "ExecCondition=/bin/false\nExecStart=/bin/true",
            "unmet": "ExecStart=/bin/true\n[Unit]\nConditionPathExists=/nonexistent", "failing": "ExecStart=/bin/false",
            "retrying": "ExecStart=/bin/false\nRestart=on-failure\nRestartSec=50ms\n"
                        "[Unit]\nStartLimitBurst=3\nStartLimitIntervalSec=1h",
            "third": "ExecStart=/bin/sh -c 'echo x >>/root/3; test $$(wc -l </root/3) -ge 3'\n"
                     "Restart=on-failure\nRestartSec=50ms"}
    units = [f"{name}.service" for name in jobs]
    for name, text in jobs.items():
        host.write(f"/root/units/{name}.service", f"[Service]\nType=oneshot\n{text}\n[X-Fleet]\nRunOnce=yes\n")
    cluster.ctl(host, "load", *[f"/root/units/{unit}" for unit in units])
    host.write(f"{LINKS}/pin.target", f"[Unit]\nAfter={' '.join(units)}\n")
    host.systemctl("start", "pin.target")
    host.systemctl("stop", "fleetd")
    try:
        host.systemctl("start", "--no-block", *units)
        wait_runs(host, "stopped")
        wait_runs(host, "killed")
        host.systemctl("stop", "stopped.service")
        host.systemctl("kill", "--signal=KILL", "killed.service")
        wait_until(lambda: noted(host, "third.service"), 20, "a record of the third attempt")
        wait_state(host, "retrying.service", "failed")
        wait_recorders(host)
        assert host.show("stopped.service", "Result") == "success"
        assert [unit for unit in units if noted(host, unit)] == ["third.service"]
        assert runs(host, "stopped") == 1
    finally:
        host.systemctl("stop", "pin.target")
        host.systemctl("start", "fleetd")
    cluster.wait_ready()
    cluster.ctl(host, "destroy", *units)


@lab_test(tier="ci")
def test_a_failed_cleanup_does_not_repeat_the_job(cluster: Cluster) -> None:
    start_job(cluster, "cleanup.service", "ExecStart=/bin/sh -c 'echo x >>/root/cleanup.runs'", "ExecStopPost=/bin/false")
    wait_success(cluster, "cleanup.service")
    assert runs(cluster.hosts[0], "cleanup") == 1


def cleanup(option: str) -> str:
    return f"{option}=/bin/sh -c 'until test -e /root/%p.clean; do sleep 0.05; done'"


def results(cluster: Cluster, unit: str) -> list[str]:
    return cluster.ctl(cluster.hosts[0], "list-runs", "--no-legend", "--fields=result", unit, check=False).stdout.split()


@lab_test(tier="ci")
def test_a_stop_during_the_cleanup_does_not_repeat_the_job(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    for name, option in (("stop", "ExecStop"), ("post", "ExecStopPost")):
        unit = f"{name}.service"
        start_job(cluster, unit, "ExecStart=/bin/sh -c 'echo x >>/root/%p.runs'", cleanup(option))
        wait_until(partial(noted, host, unit), 10, "a record of the success")
        assert "succeeded" not in results(cluster, unit)
        host.systemctl("stop", "--no-block", unit)
        host.write(f"/root/{name}.clean", "")
        wait_success(cluster, unit)
        assert (results(cluster, unit), runs(host, name)) == (["succeeded"], 1)


@lab_test(tier="ci")
def test_a_command_that_is_cut_short_before_its_cleanup_is_no_success(cluster: Cluster) -> None:
    """The command exits with status 0 at SIGTERM. fleetd asks systemd when the cleanup has begun."""
    host = cluster.hosts[0]
    for name, verb, result in (("cut", "stop", "interrupted"), ("again", "restart", "interrupted"), ("late", "", "expired")):
        unit = f"{name}.service"
        start_job(cluster, unit, POLITE, cleanup("ExecStopPost"), "" if verb else "TimeoutStartSec=2s")
        wait_runs(host, name)
        with frozen(host, "fleetd"):
            if verb:
                host.systemctl(verb, "--no-block", unit)
            wait_until(partial(host.show, unit, "SubState"), 10, "the cleanup", accept=lambda state: state == "stop-post")
        cluster.wait_ready()
        cluster.ctl(host, "show", unit)
        host.write(f"/root/{name}.clean", "")
        wait_until(partial(results, cluster, unit), 20, "the end of the run", accept=lambda words: bool(set(words) - {"running"}))
        assert result in results(cluster, unit) and not noted(host, unit), results(cluster, unit)
        cluster.ctl(host, "destroy", unit)


@lab_test(tier="ci")
def test_a_run_has_its_cpu_time_and_memory_peak(cluster: Cluster) -> None:
    """Lab hosts may have no memory controller, so fleetd gets a file in place of the kernel's."""
    host, group = cluster.hosts[0], "/sys/fs/cgroup/system.slice"
    in_fleetd = ["nsenter", "--mount", f"--target={host.main_pid('fleetd')}"]
    host.write("/run/groups/peak.service/memory.peak", "1048576\n")
    host.run([*in_fleetd, "mount", "--bind", "/run/groups", group])
    try:
        start_job(cluster, "peak.service", WAITS)
        wait_runs(host, "peak")
        host.run(["sh", "-c", "cd /run/groups/peak.service; echo 7340032 >new; touch -a -d 2000-01-01 new; mv new memory.peak"])
        wait_until(lambda: host.run(["find", "/run/groups", "-name", "memory.peak", "-atime", "-1"]).stdout, 10, "a sample")
        host.write("/root/peak.go", "")
        wait_success(cluster, "peak.service")
    finally:
        host.run([*in_fleetd, "umount", "--lazy", group])
    reply = host.run(["curl", "-s", "--unix-socket", "/run/fleet.sock",
                      "http://fleet/fleet/v1/runs?unitName=peak.service"]).stdout
    ended, = json.loads(reply)["runs"]
    kept = host.run(["systemctl", "show", "--value", "-p", "MemoryPeak", "fleetd"]).stdout.strip().isdigit()  # By systemd itself.
    assert ended["cpuUsec"] > 0 and (ended["peakMemory"] > 0 if kept else ended["peakMemory"] == 7340032), ended


@lab_test(tier="ci")
def test_a_slow_recorder_is_awaited(cluster: Cluster) -> None:
    """fleetd starts when the job is inactive, and its success is not on the disk yet."""
    host = cluster.hosts[0]
    wait_recorders(host)
    slow = f"{LINKS}/fleet-job-done-.service.d/slow.conf"
    host.write(slow, "[Service]\nExecStartPre=/bin/sh -c 'until test -e /root/record; do sleep 0.05; done'\n")
    try:
        host.systemctl("daemon-reload")  # Another job may keep the shared recorder loaded.
        start_job(cluster, "slow.service", WAITS)
        wait_runs(host, "slow")
        host.systemctl("stop", "fleetd")
        host.write("/root/slow.go", "")
        wait_state(host, "slow.service", "inactive")
        assert not noted(host, "slow.service")
        host.systemctl("start", "fleetd")
        cluster.wait_ready()
        host.write("/root/units/probe.service", "[Service]\nExecStart=/bin/sleep 1000\n")
        cluster.ctl(host, "start", "/root/units/probe.service")  # The agent is at work.
    finally:
        host.write("/root/record", "")
        host.run(["rm", "-r", slow.rsplit("/", 1)[0]])
    wait_success(cluster, "slow.service")
    assert "interrupted" not in cluster.ctl(host, "list-runs", "slow.service").stdout
    check_no_second_run(cluster, host, "slow")
    cluster.ctl(host, "destroy", "probe.service")


def start_as_version_2_6(cluster: Cluster, name: str) -> None:
    """Leaves fleetd stopped, and the job running with the drop-in of that version."""
    host, unit = cluster.hosts[0], f"{name}.service"
    start_job(cluster, unit, WAITS)
    wait_runs(host, name)
    host.systemctl("stop", "fleetd")
    dropin = f"{LINKS}/{unit}.d/50-fleet.conf"
    header, *_, wants = host.read(dropin).splitlines()
    recorder = wants.removeprefix("Wants=")
    command = host.read(f"{LINKS}/{recorder}").splitlines()[-1].removeprefix("ExecStart=-")
    host.systemctl("cancel", host.show(recorder, "Job"))
    host.run(["rm", f"{LINKS}/{recorder}"])
    host.write(dropin, f"{header.replace('form=5', 'form=2')}\n\n[Service]\nExecStartPost=-+{command}\n")
    host.systemctl("daemon-reload")


@lab_test(tier="ci")
def test_a_job_of_version_2_6_is_adopted(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    start_as_version_2_6(cluster, "adopted")
    pid = host.main_pid("adopted.service")
    assert host.show("adopted.service", "ExecStartPost")
    host.systemctl("start", "fleetd")
    wait_until(lambda: host.show("adopted.service", "ExecStartPost"), 20, "the old command to go", accept=lambda text: not text)
    assert host.main_pid("adopted.service") == pid
    host.systemctl("stop", "fleetd")
    host.write("/root/adopted.go", "")
    wait_until(lambda: noted(host, "adopted.service"), 10, "a record of the success")
    host.systemctl("start", "fleetd")
    check_no_second_run(cluster, host, "adopted")


@lab_test(tier="ci")
def test_a_job_of_version_2_6_ends_during_the_upgrade(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    start_as_version_2_6(cluster, "between")
    host.write("/root/between.go", "")
    wait_until(lambda: noted(host, "between.service"), 10, "a record of the success")
    host.systemctl("start", "fleetd")
    check_no_second_run(cluster, host, "between")


@lab_test(tier="ci")
def test_another_user_cannot_add_to_the_output(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    client = begin(host, "--unit=guarded", "--keep", "sh", "-c", "until test -e /run/guarded; do sleep 0.05; done; echo own")
    wait_state(host, "guarded.service", "activating")
    label = host.show("guarded.service", "SyslogIdentifier")
    host.run(["setpriv", "--reuid=65534", "systemd-cat", "-t", label, "echo", "not the job's"])
    wait_until(lambda: host.run(["journalctl", "-o", "cat", "-t", label]).stdout, 10, "the other line")
    host.write("/run/guarded", "")
    out, err = client.communicate(timeout=30)
    assert (client.returncode, out) == (0, "own\n"), out
    assert f"journalctl -t {label}" in err, err
    assert "not the job's" not in cluster.ctl(host, "journal", "--run=1", "guarded").stdout


@lab_test(tier="ci")
def test_the_input_of_a_job_is_public(cluster: Cluster) -> None:
    """As the help says."""
    host = cluster.hosts[0]
    cluster.ctl(host, "run", "--unit=public", "--setenv=WORD=seen", "sleep", "1000", input="input")
    wait_state(host, "public.service", "activating")
    text = host.run(["setpriv", "--reuid=65534", "cat", "/run/fleet/units/public.service"]).stdout
    cluster.ctl(host, "destroy", "public.service")
    assert "WORD=seen" in text and "StandardInputData=aW5wdXQ=" in text, text


@lab_test(tier="ci")
def test_a_process_that_leaves_the_unit_keeps_its_output(cluster: Cluster) -> None:
    wait_for = "until journalctl -o cat -n 20 | grep -qx {}; do sleep 0.05; done"
    script = f"echo inside; {wait_for.format('inside')}; " \
             f"systemd-run -q --scope sh -c 'echo outside; {wait_for.format('outside')}'"
    assert run(cluster, "sh", "-c", script).stdout == "inside\noutside\n"


@contextmanager
def logind(host: Host) -> Iterator[None]:
    """With it, "su -" moves to the scope of a new session."""
    mask = "/etc/systemd/system/systemd-logind.service"
    host.run(["rm", "-f", mask])
    host.systemctl("daemon-reload")
    host.systemctl("start", "systemd-logind")
    try:
        yield
    finally:
        host.run(["ln", "-s", "/dev/null", mask])  # First, or a session that ends would activate logind again.
        host.systemctl("daemon-reload")
        host.systemctl("stop", "systemd-logind", "user@65534")


@lab_test(tier="ci")
def test_a_short_command_outside_the_unit_keeps_its_output(cluster: Cluster) -> None:
    """Each job has ended before its output is read, and journald has seen the writer outside the job's unit."""
    host = cluster.hosts[0]
    script = "echo $(grep -o '[.]scope$' /proc/self/cgroup); until test -e /run/stored; do sleep 0.05; done"
    commands = {"su": ["sh", "-c", 'exec su - nobody -s /bin/sh -c "$0" 2>/dev/null', script],
                "runuser": ["sh", "-c", 'exec runuser -l nobody -s /bin/sh -c "$0" 2>/dev/null', script],
                "scope": ["systemd-run", "-q", "--scope", "sh", "-c", script]}
    with logind(host):
        for name, command in commands.items():
            unit = f"{name}.service"
            host.run(["rm", "-f", "/run/stored"])
            cluster.ctl(host, "run", "--keep", f"--unit={name}", *command, input="")
            wait_state(host, unit, "activating")
            journal = ["journalctl", "-o", "cat", "-t", host.show(unit, "SyslogIdentifier")]
            wait_until(partial(host.run, journal), 20, "the line", accept=lambda result: ".scope" in result.stdout)
            host.write("/run/stored", "")
            wait_success(cluster, unit)
            result = run(cluster, f"--unit={name}")
            assert (result.returncode, result.stdout, result.stderr) == (0, ".scope\n", ""), result


@lab_test(tier="ci")
def test_another_session_or_a_users_own_unit_adds_no_line(cluster: Cluster) -> None:
    """journald takes the InvocationID of a user's own unit from a link that belongs to the user."""
    host = cluster.hosts[0]
    client = begin(host, "--unit=watched", "--keep", "sh", "-c", "until test -e /run/watched; do sleep 0.05; done; echo own")
    wait_state(host, "watched.service", "activating")
    label, invocation = host.show("watched.service", "SyslogIdentifier"), host.show("watched.service", "InvocationID")
    stay = "until test -e /run/watched; do sleep 0.05; done"
    host.write("/run/say", f"ln -sfn {invocation} $XDG_RUNTIME_DIR/systemd/units/invocation:own.service\n"
                           f"exec systemd-cat sh -c 'echo not-the-jobs; {stay}'\n")
    host.write("/run/login", "systemd-run -q --user --unit=own -p StandardOutput=null sh /run/say\n"
                             f"exec systemd-cat -t {label} sh -c 'echo not-the-jobs; {stay}'\n")
    with logind(host):
        host.run(["systemd-run", "-q", "--unit=login", "su", "-", "nobody", "-s", "/bin/sh", "-c", "sh /run/login"])
        for matches in (["-t", label, "_SYSTEMD_OWNER_UID=65534"], [f"_SYSTEMD_INVOCATION_ID={invocation}"]):
            wait_until(partial(host.run, ["journalctl", "-o", "cat", *matches]), 20, f"a line with {matches}",
                       accept=lambda result: "not-the-jobs" in result.stdout)
        host.write("/run/watched", "")
        out, _ = client.communicate(timeout=30)
    assert (client.returncode, out) == (0, "own\n"), out
    journal = cluster.ctl(host, "journal", "--run=1", "watched").stdout
    assert "own" in journal and "not-the-jobs" not in journal, journal


def output_read_after_the_end(cluster: Cluster, name: str, command: str, *options: str) -> str:
    """journald reads nothing before the job has ended."""
    host = cluster.hosts[0]
    client = begin(host, f"--unit={name}", *options,
                   "sh", "-c", f"until test -e /run/{name}; do sleep 0.05; done; exec {command}")
    wait_state(host, f"{name}.service", "activating")
    with frozen(host, "systemd-journald"):
        host.write(f"/run/{name}", "")
        wait_state(host, f"{name}.service", "inactive")
    out, err = client.communicate(timeout=150)
    assert client.returncode == 0, err
    return out


@lab_test(tier="ci")
def test_a_short_job_of_a_user_has_its_output(cluster: Cluster) -> None:
    assert output_read_after_the_end(cluster, "brief", "echo brief", "--uid=nobody") == "brief\n"
    for _ in range(5):
        assert run(cluster, "--uid=nobody", "echo", "at once").stdout == "at once\n"


@lab_test(tier="ci", deadline_s=180)
def test_the_rate_limit_drops_no_output(cluster: Cluster) -> None:
    """journald multiplies its burst of 10,000 lines by at most 6."""
    assert output_read_after_the_end(cluster, "many", "seq 70000").split() == [str(n + 1) for n in range(70000)]


@lab_test(tier="ci", deadline_s=120)
def test_many_followers_cost_no_output(cluster: Cluster) -> None:
    """They use up the queries to the machine."""
    host = cluster.hosts[0]
    start_job(cluster, "followed.service", WAITS)
    wait_runs(host, "followed")
    followers = "for i in $(seq 44); do fleetctl journal -f followed >/dev/null 2>&1 & done; wait"
    host.run(["systemd-run", "-q", "--unit=followers", "sh", "-c", followers])
    try:
        wait_until(lambda: cluster.ctl(host, "journal", "followed", check=False).stderr, 40, "a refusal",
                   accept=lambda text: "too many open queries" in text)
        result = run(cluster, "echo", "all of it")
    finally:
        host.systemctl("stop", "followers")
        host.write("/root/followed.go", "")
    assert (result.returncode, result.stdout) == (0, "all of it\n"), result


@lab_test(tier="ci")
def test_a_name_with_a_backslash_gets_the_variables_of_needs(cluster: Cluster) -> None:
    host, unit = cluster.hosts[0], "a\\x2db.service"
    host.write("/root/units/db.service", "[Service]\nExecStart=/bin/sleep 1000\n[X-Fleet]\nAnnounce=5432\n")
    cluster.ctl(host, "start", "/root/units/db.service")
    start_job(cluster, unit, "ExecStart=/bin/sh -c 'echo $$DB_SERVICE_PORT >/root/port'", xfleet="Needs=db")
    wait_until(lambda: host.run(["cat", "/root/port"], check=False).stdout, 20, "the job to run")
    cluster.ctl(host, "destroy", "db.service")
    assert host.read("/root/port") == "5432\n"


@lab_test(tier="ci")
def test_a_backslash_swallows_no_option(cluster: Cluster) -> None:
    result = run(cluster, "-p", "Environment=A=b\\", "-p", "User=nobody", "id", "-u")
    assert result.returncode != 0 and result.stdout == "" and "ends in a backslash" in result.stderr, result
    options = [{"section": "Service", "name": name, "value": value}
               for name, value in (("ExecStart", "/bin/true"), ("Environment", "A=b\\ "), ("User", "nobody"))]
    reply = cluster.hosts[0].run(["curl", "-s", "--unix-socket", "/run/fleet.sock", "-X", "PUT",
                                  "-H", "Content-Type: application/json",
                                  "-d", json.dumps({"desiredState": "inactive", "options": options}),
                                  "http://fleet/fleet/v1/units/swallow.service"]).stdout
    assert "ends in a backslash" in reply, reply


@lab_test(tier="long")
def test_a_new_job_costs_systemd_no_needless_work(cluster: Cluster) -> None:
    """systemd does not load the job before its start, and is not asked for all its properties."""
    host = cluster.hosts[0]
    host.systemctl("log-level", "debug")
    try:
        assert run(cluster, "--unit=cheap", "true").returncode == 0
    finally:
        host.run(["kill", "-s", "RTMIN+23", "1"])  # The usual log level.
    host.run(["journalctl", "--sync"])
    log = host.run(["journalctl", "-b", "-o", "cat", "_PID=1"]).stdout
    before, start, after = log.partition("cheap.service: Trying to enqueue job cheap.service/start")
    assert start and "cheap.service: Collecting" not in before
    calls = [line for line in after.splitlines() if line.startswith("Got message") and "cheap_2eservice" in line]
    assert calls and not [line for line in calls if "member=GetAll" in line]


@contextmanager
def marked_recorders(host: Host) -> Iterator[None]:
    """Each recorder that gets a process adds its name to /root/recorders."""
    folder = f"{LINKS}/fleet-job-done-.service.d"
    wait_recorders(host)
    host.write("/root/recorders", "")
    host.write(f"{folder}/mark.conf", "[Service]\nExecStartPre=+/bin/sh -c 'echo %n >>/root/recorders'\n")
    try:
        host.systemctl("daemon-reload")
        yield
    finally:
        host.run(["rm", "-r", folder])


@lab_test(tier="long")
def test_reloads_lose_no_record(cluster: Cluster) -> None:
    """The shared recorder keeps its connection at a reload, and loses it when systemd executes itself again."""
    host = cluster.hosts[0]
    for verb in ("reload", "reexec"):
        start_job(cluster, f"{verb}.service", WAITS)
        wait_runs(host, verb)
        with frozen(host, "fleetd"):
            host.run(["sh", "-c",
                      f"systemctl start --no-block {SHARED_RECORDER}; touch /root/{verb}.go; systemctl daemon-{verb}"])
            wait_until(partial(noted, host, f"{verb}.service"), 10, "a record of the success")
        check_no_second_run(cluster, host, verb)


@lab_test(tier="long")
def test_a_recorder_waits_for_the_socket_of_systemd(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    start_job(cluster, "patient.service", WAITS)
    wait_runs(host, "patient")
    with frozen(host, "fleetd"):
        host.run(["sh", "-c", "mv /run/systemd/private /run/away; pkill -KILL -x fleet-job-done; touch /root/patient.go"])
        try:
            wait_until(lambda: host.run(["pgrep", "--older", "2", "-f", "job-done.*patient"]), 15, "the recorder to wait")
        finally:
            host.run(["mv", "/run/away", "/run/systemd/private"])
        wait_until(partial(noted, host, "patient.service"), 10, "a record of the success")
    check_no_second_run(cluster, host, "patient")


@lab_test(tier="long")
def test_short_jobs_share_a_recorder_without_fleetd(cluster: Cluster) -> None:
    """If the shared recorder dies, the job's own one runs. The test starts the jobs as a timer would."""
    host = cluster.hosts[0]
    commands = {**{f"short{number}.service": "/bin/true" for number in range(10)},
                "orphan.service": f"/bin/systemctl kill --signal=STOP {SHARED_RECORDER}"}
    *short, orphan = commands
    for unit, command in commands.items():
        host.write(f"/root/units/{unit}", f"[Service]\nType=oneshot\nExecStart={command}\n[X-Fleet]\nRunOnce=yes\n")
    cluster.ctl(host, "load", *[f"/root/units/{unit}" for unit in commands])
    with marked_recorders(host), frozen(host, "fleetd"):
        host.systemctl("start", *short)
        wait_recorders(host)
        assert all(noted(host, unit) for unit in short)
        assert set(host.read("/root/recorders").split()) == {SHARED_RECORDER}
        host.run(["sh", "-c", f"systemctl start --no-block {SHARED_RECORDER}; systemctl start {orphan}"])
        assert not noted(host, orphan)
        host.systemctl("kill", "--signal=KILL", SHARED_RECORDER)
        wait_until(lambda: noted(host, orphan), 10, "a record of the success")
        assert len(set(host.read("/root/recorders").split())) == 2
    cluster.wait_ready()
    cluster.ctl(host, "destroy", *commands)


@lab_test(tier="long")
def test_a_run_that_begins_during_a_record_gets_its_own(cluster: Cluster) -> None:
    """A FIFO in the place of the first record holds the shared recorder, as a busy disk would."""
    host, unit = cluster.hosts[0], "next.service"
    start_job(cluster, unit, WAITS)
    wait_runs(host, "next")
    first = f"{NOTES}/{host.show(unit, 'InvocationID')}"
    with frozen(host, "fleetd"):
        host.run(["sh", "-c", f"mkdir -p {NOTES}; mkfifo {first}.new; "
                  f"systemctl restart --no-block {SHARED_RECORDER}; touch /root/next.go"])
        wait_until(lambda: host.run(["cat", f"/proc/{host.show(SHARED_RECORDER, 'MainPID')}/wchan"], check=False).stdout, 10,
                   "the recorder to block", accept=lambda function: function in ("wait_for_partner", "fifo_open"))
        host.run(["sh", "-c", f"rm /root/next.go; systemctl start --no-block {unit}"])
        wait_until(lambda: runs(host, "next") == 2, 10, "the second run")
        host.run(["cat", f"{first}.new"])
        wait_state(host, SHARED_RECORDER, "inactive")
        host.run(["sh", "-c", f"rm {first}; touch /root/next.go"])
        wait_until(lambda: noted(host, unit), 10, "a record of the second run")
    cluster.wait_ready()
    cluster.ctl(host, "destroy", unit)
