# SPDX-License-Identifier: Apache-2.0
"""A job before a release: Needs=, Requires= and Wants= of a job, and what "apply" says when a need fails."""

from __future__ import annotations

import signal
import subprocess

from fleet import Cluster
from lab import Host, wait_until
from testing import Needs, lab_test
from witness import assert_stays

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=2)
SLEEPS = "ExecStart=/bin/sleep infinity"


def write(host: Host, path: str, *lines: str) -> str:
    host.write(f"/root/{path}", "\n".join(lines) + "\n")
    return f"/root/{path}"


def write_job(host: Host, path: str, command: str, *xfleet: str) -> str:
    """A job that adds a line to /root/NAME.runs for each run."""
    return write(host, path, "[Service]", "Type=oneshot", f"ExecStart=/bin/sh -c 'echo x >>/root/%p.runs; {command}'",
                 "[X-Fleet]", "RunOnce=yes", *xfleet)


def runs(cluster: Cluster, name: str) -> int:
    return sum(len(host.run(["cat", f"/root/{name}.runs"], check=False).stdout.split()) for host in cluster.hosts)


def on(host: Host) -> str:
    return f"MachineID={host.name}"


def environment(host: Host, unit: str) -> list[str]:
    return host.read(f"/proc/{host.main_pid(unit)}/environ").split("\0")


def kill_and_wait(host: Host, unit: str) -> None:
    before = host.main_pid(unit)
    host.systemctl("kill", "-s", "KILL", unit)
    wait_until(lambda: host.main_pid(unit), 15, f"systemd to restart {unit}", accept=lambda pid: pid not in (0, before))


@lab_test(tier="slow")
def test_a_release_waits_for_its_migration(cluster: Cluster) -> None:
    one = cluster.hosts[0]

    def release(version: int, migration: str, *job_options: str) -> subprocess.CompletedProcess[str]:
        write_job(one, "shop/migrate.service", migration, *job_options)
        write(one, "shop/web.service", "[Service]", f"Environment=V={version}", SLEEPS,
              "[X-Fleet]", on(one), "UpdateWatchSec=100ms", "Needs=migrate.service")
        return cluster.ctl(one, "apply", "/root/shop", check=False)

    assert release(1, "true").returncode == 0
    pid = one.main_pid("web.service")
    failed = release(2, "echo no such table; exit 3")
    assert failed.returncode == 1 and "no such table" in failed.stdout, failed
    assert "Rollout of web.service paused: waiting for job migrate.service: it has failed" in failed.stderr, failed
    assert one.main_pid("web.service") == pid

    fixed = release(2, "sleep 0.5; touch /root/migrated", on(one))
    assert fixed.returncode == 0, fixed
    assert "V=2" in environment(one, "web.service") and runs(cluster, "migrate") == 3
    # A change of [X-Fleet] keeps the result.
    for version in (3, 4):
        assert release(version, "sleep 0.5; touch /root/migrated", on(one), "Labels=app=shop").returncode == 0
    assert "V=4" in environment(one, "web.service") and runs(cluster, "migrate") == 3
    cluster.ctl(one, "destroy", "web.service", "migrate.service")


def start_with_job(cluster: Cluster, name: str, host: Host, dependency: str, *xfleet: str) -> None:
    """Starts NAME.service and the job NAME-job.service, which runs on 'host'."""
    one, job = cluster.hosts[0], f"{name}-job.service"
    cluster.ctl(one, "start", write_job(one, job, "true", on(host)),
                write(one, f"{name}.service", "[Unit]", f"{dependency}={job}", f"After={job}", "StartLimitIntervalSec=0",
                      "[Service]", SLEEPS, "Restart=always", "[X-Fleet]", *xfleet))


@lab_test(tier="slow")
def test_a_required_job_runs_once(cluster: Cluster) -> None:
    one, two = cluster.hosts
    start_with_job(cluster, "app", two, "Requires", "MachineOf=app-job.service")
    kill_and_wait(two, "app.service")
    cluster.ctl(one, "restart", "app.service")
    two.systemctl("daemon-reload")
    kill_and_wait(two, "app.service")
    assert runs(cluster, "app-job") == 1
    assert [unit.name for unit in cluster.units(one)] == ["app.service"]
    cluster.ctl(one, "destroy", "app-job.service", "app.service")
    wait_until(lambda: two.run(["ls", "/run/fleet/units", "/var/lib/fleet/runs"]).stdout, 15, "all files to go",
               accept=lambda text: len(text.split()) == 2)


@lab_test(tier="long", deadline_s=120)
def test_a_required_job_is_not_needed_on_the_host(cluster: Cluster) -> None:
    one, two = cluster.hosts
    start_with_job(cluster, "far", one, "Requires", on(two))
    start_with_job(cluster, "near", two, "Wants", on(two))
    two.systemctl("restart", "fleetd")
    cluster.wait_ready()
    # The job runs again only on request, and leaves the service alone.
    pid = two.main_pid("near.service")
    cluster.ctl(one, "start", "near-job.service")
    assert two.main_pid("near.service") == pid
    cluster.ctl(one, "destroy", "far-job.service")
    two.reboot()
    cluster.wait_ready()
    for unit in ("far.service", "near.service"):
        cluster.wait_active(unit)
        kill_and_wait(two, unit)
    assert (runs(cluster, "far-job"), runs(cluster, "near-job")) == (1, 2)
    cluster.ctl(one, "destroy", "far.service", "near.service", "near-job.service")


@lab_test(tier="long")
def test_apply_does_not_wait_for_what_needs_a_failed_unit(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    store = ["[X-Fleet]", "Announce=5000", "UpdateWatchSec=1s"]
    write(one, "h/store.service", "[Service]", "Type=exec", "ExecStart=/nonexistent", *store)
    write_job(one, "h/fill.service", "true", "Needs=store")
    write(one, "h/front@.service", "[Service]", SLEEPS, "[X-Fleet]", "Replicas=2", "UpdateWatchSec=100ms", "Needs=fill.service")
    failed = cluster.ctl(one, "apply", "/root/h", check=False)
    assert failed.returncode == 1 and failed.stdout.count("Last journal entries of store.service") == 1, failed
    assert "Unit fill.service has not started: waiting for service store: store.service has failed" in failed.stderr, failed
    status = cluster.ctl(one, "status").stdout
    assert "degraded" in status and "front@2.service is waiting for job fill.service" in status, status

    write(one, "h/store.service", "[Service]", "Type=exec", SLEEPS, *store)
    assert "Unit fill.service finished" in cluster.ctl(one, "apply", "/root/h").stdout
    assert cluster.where_truly("front@2.service")
    cluster.ctl(one, "destroy", "store.service", "fill.service", "front@.service")


@lab_test(tier="long")
def test_apply_reports_failures_while_a_job_runs(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    write_job(one, "i/slow.service", "exec sleep infinity")
    write(one, "i/broken.service", "[Service]", "ExecStart=/bin/sh -c 'echo it is broken; exit 1'")
    write(one, "i/looping.service", "[Service]", "ExecStart=/bin/sh -c 'echo it loops; exit 1'",
          "Restart=always", "RestartSec=1h")
    process = one.popen(["sh", "-c", "echo $$; exec env --default-signal=INT fleetctl apply /root/i"],
                        stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert process.stdout is not None
    pid = process.stdout.readline().strip()
    assert any("Rollout of broken.service paused" in line for line in process.stdout)
    one.run(["kill", f"-{signal.SIGINT.value}", pid])
    rest = process.stdout.read()
    assert process.wait() == 130 and "Last journal entries of looping.service" in rest, rest
    cluster.ctl(one, "destroy", "slow.service", "broken.service", "looping.service")


@lab_test(tier="long")
def test_a_missing_need_is_reported_first(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    unit = write(one, "typo.service", "[Service]", SLEEPS, "[X-Fleet]", "Needs=nosuch nosuch.service")
    for command in (["verify"], ["apply", "--dry-run"], ["apply", "--no-block"]):
        said = cluster.ctl(one, *command, unit).stderr
        assert "Needs=nosuch: no " in said and "Needs=nosuch.service: no " in said, (command, said)
    assert "typo.service is waiting for service nosuch" in cluster.ctl(one, "status").stdout
    cluster.ctl(one, "destroy", "typo.service")


@lab_test(tier="long")
def test_the_variables_of_needs_are_defaults(cluster: Cluster) -> None:
    one = cluster.hosts[0]

    def applies_db(port: int) -> None:
        cluster.ctl(one, "apply", write(one, "db.service", "[Service]", SLEEPS, "[X-Fleet]", "UpdateWatchSec=100ms",
                                        f"Announce=80 admin:81 sql:{port}"))

    applies_db(82)
    write(one, "own.env", "DB_SERVICE_HOST=from-file")
    cluster.ctl(one, "start", write(one, "own.service", "[Service]", SLEEPS, "Restart=always", "EnvironmentFile=/root/own.env",
                                    'Environment="A=b DB_SERVICE_PORT_ADMIN=0" DB_SERVICE_PORT=1234',
                                    "[X-Fleet]", on(one), "Needs=db"))
    assert {"DB_SERVICE_HOST=from-file", "DB_SERVICE_PORT=1234", "DB_SERVICE_PORT_ADMIN=81",
            "DB_SERVICE_PORT_SQL=82"} <= set(environment(one, "own.service"))
    pid = one.main_pid("own.service")
    applies_db(83)
    wait_until(lambda: one.show("own.service", "Environment"), 15, "the new port", accept=lambda text: "SQL=83" in text)
    assert one.main_pid("own.service") == pid
    cluster.ctl(one, "destroy", "own.service", "db.service")


@lab_test(tier="long")
def test_a_rollout_waits_for_a_need_that_it_adds(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    xfleet = ["[X-Fleet]", on(one), "UpdateWatchSec=100ms"]
    write(one, "k/reader.service", "[Service]", SLEEPS, *xfleet)
    cluster.ctl(one, "apply", "/root/k")
    pid = one.main_pid("reader.service")
    write(one, "k/cache.service", "[Service]", "ExecStartPre=/bin/sh -c 'until test -e /root/go; do sleep 0.1; done'", SLEEPS,
          *xfleet, "Announce=6379")
    write(one, "k/reader.service", "[Service]", "ExecStartPre=/bin/test -e /root/go", SLEEPS, *xfleet, "Needs=cache")
    cluster.ctl(one, "apply", "--no-block", "/root/k")
    wait_until(lambda: cluster.ctl(one, "list-rollouts", "--full", "reader.service").stdout, 15, "the rollout to wait",
               accept=lambda text: "waiting for service cache" in text)
    assert_stays(lambda: one.main_pid("reader.service") == pid, 2, "whether the old revision runs on")
    one.write("/root/go", "")
    cluster.ctl(one, "apply", "/root/k")
    assert one.main_pid("reader.service") != pid and "CACHE_SERVICE_PORT=6379" in environment(one, "reader.service")
    cluster.ctl(one, "destroy", "reader.service", "cache.service")


def follower(cluster: Cluster) -> tuple[Host, Host]:
    """The leader, and the other host."""
    leader = cluster.wait_leader()
    return leader, next(host for host in cluster.hosts if host is not leader)


@lab_test(tier="long", deadline_s=180)
def test_a_unit_waits_only_for_a_while_after_a_short_reboot(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    leader, home = follower(cluster)
    cluster.ctl(one, "start", write(one, "base.service", "[Service]", SLEEPS, "[X-Fleet]", on(leader), "Announce=5432"),
                write(one, "api.service", "[Service]", SLEEPS, "[X-Fleet]", on(home), "Needs=base"))
    cluster.ctl(one, "stop", "base.service")
    home.power_cut()
    home.boot()
    cluster.wait_ready()
    wait_until(lambda: cluster.ctl(one, "status", "api.service", check=False).stdout, 15, "api.service to wait",
               accept=lambda text: "waiting for service base" in text)
    assert cluster.where_truly("api.service") == []
    wait_until(lambda: cluster.where_truly("api.service") == [home], 60, "api.service to start without its need")
    cluster.ctl(one, "destroy", "api.service", "base.service")


@lab_test(tier="long", deadline_s=120)
def test_a_required_job_runs_once_without_a_leader(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    leader, home = follower(cluster)
    start_with_job(cluster, "lone", home, "Requires", on(home))
    job = write_job(one, "lone-job.service", "until rm /root/end; do sleep 0.1; done", on(home))
    cluster.ctl(one, "apply", "--no-block", job)
    wait_until(lambda: runs(cluster, "lone-job") == 2, 15, "the job to run again")
    leader.systemctl("kill", "-s", "STOP", "fleetd")
    try:
        home.write("/root/end", "")
        wait_until(lambda: home.show("lone-job.service", "DropInPaths"), 15, "the agent to see the job's end",
                   accept=lambda paths: "ended" in paths)
        kill_and_wait(home, "lone.service")
    finally:
        leader.systemctl("kill", "-s", "CONT", "fleetd")
    cluster.wait_ready()
    cluster.ctl(one, "apply", job)
    assert runs(cluster, "lone-job") == 2
    home.write("/root/end", "")
    cluster.ctl(one, "start", "lone-job.service")
    assert runs(cluster, "lone-job") == 3
    cluster.ctl(one, "destroy", "lone.service", "lone-job.service")
    wait_until(lambda: home.run(["find", "/run/systemd/system", "-name", "lone*"]).stdout == "", 15, "all files to go")
