# SPDX-License-Identifier: Apache-2.0
"""The prepare phase: nothing is stopped before its replacement is prepared."""

from __future__ import annotations

import subprocess

from fleet import Cluster
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "applications"
SHARED = True
NEEDS = Needs(hosts=2)
SLEEPS = "ExecStart=/bin/sleep infinity"


def write(host: Host, path: str, *lines: str) -> str:
    host.write(f"/root/{path}", "\n".join(lines) + "\n")
    return f"/root/{path}"


def service(version: int, prepare: str, *xfleet: str) -> list[str]:
    return ["[Service]", f"Environment=V={version}", SLEEPS, "Restart=always", "[X-Fleet]", "UpdateWatchSec=100ms",
            f"ExecPrepare=/bin/sh -c '{prepare}'", *xfleet]


def gate(name: str) -> str:
    """A command that logs its start, and ends when /run/NAME.open exists."""
    return f"echo %n >>/run/{name}.log; until test -e /run/{name}.open; do sleep 0.05; done"


def log(host: Host, name: str) -> list[str]:
    return host.run(["cat", f"/run/{name}.log"], check=False).stdout.split()


def version(host: Host, unit: str) -> str:
    environment = host.run(["cat", f"/proc/{host.main_pid(unit)}/environ"], check=False).stdout.split("\0")
    return next((word[2:] for word in environment if word.startswith("V=")), "")


def apply(cluster: Cluster, path: str, *options: str) -> subprocess.CompletedProcess[str]:
    return cluster.ctl(cluster.hosts[0], "apply", *options, path, check=False)


def wait_status(cluster: Cluster, unit: str, text: str) -> None:
    wait_until(lambda: cluster.ctl(cluster.hosts[0], "status", unit, check=False).stdout, 20, f"the status '{text}'",
               accept=lambda status: text in status)


def wait_no_helpers(host: Host) -> None:
    wait_until(lambda: host.run(["ls", "/run/systemd/system"]).stdout, 20, "the temporary services to go",
               accept=lambda names: "fleetd-prepare" not in names)


@lab_test(tier="slow")
def test_a_failed_preparation_stops_nothing(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    here = f"MachineID={one.name}"
    path = write(one, "web.service", *service(1, "echo %n $$V >>/run/web.log", here))
    assert apply(cluster, path).returncode == 0 and log(one, "web") == ["web.service", "1"]
    pid = one.main_pid("web.service")

    write(one, "web.service", *service(2, "echo pulling; echo no such tag >&2; exit 3", here))
    failed = apply(cluster, path)
    assert failed.returncode == 1, failed
    assert "ExecPrepare= failed: exit status 3: pulling | no such tag" in failed.stdout + failed.stderr, failed
    assert one.main_pid("web.service") == pid

    write(one, "web.service", *service(3, "true", here))
    assert apply(cluster, path).returncode == 0 and version(one, "web.service") == "3"
    wait_no_helpers(one)
    cluster.ctl(one, "destroy", "web.service")


@lab_test(tier="long", deadline_s=120)
def test_a_failed_preparation_prints_no_journal_of_the_old_revision(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    here = f"MachineID={one.name}"
    for name, options, xfleet in (("back", "", [here, "UpdateOnFailure=rollback"]),
                                  ("pause", "", [here, "UpdateOnFailure=pause"]),
                                  ("once", "--all-at-once", [here, "UpdateOnFailure=pause"]),
                                  ("all", "", ["Global=yes", "UpdateOnFailure=pause"]),
                                  ("two@", "", ["Replicas=2", "UpdateOnFailure=continue"])):
        path = write(one, f"{name}.service", *service(1, "true", *xfleet))
        assert apply(cluster, path).returncode == 0
        failed = apply(cluster, write(one, f"{name}.service", *service(2, "echo no such tag; exit 3", *xfleet)),
                       *options.split())
        assert failed.returncode == 1 and "no such tag" in failed.stdout + failed.stderr, failed
        assert "journal entries" not in failed.stdout, failed

        failed = apply(cluster, write(one, f"{name}.service", "[Service]", "ExecStart=/bin/false", "[X-Fleet]",
                                      "ExecPrepare=/bin/true", *xfleet), *options.split())
        assert failed.returncode == 1 and "journal entries" in failed.stdout, failed
        cluster.ctl(one, "destroy", f"{name}.service")


@lab_test(tier="long", deadline_s=90)
def test_the_old_revision_lives_on_during_the_preparation(cluster: Cluster) -> None:
    """With --all-at-once the leader assigns the revision at once. The agent delays it until it is prepared."""
    one, two = cluster.hosts
    here = f"MachineID={two.name}"
    path = write(one, "slow.service", *service(1, "true", here))
    assert apply(cluster, path).returncode == 0
    write(one, "slow.service", *service(2, "echo downloading; " + gate("slow"), here))
    apply(cluster, path, "--all-at-once", "--no-block")
    wait_status(cluster, "slow.service", "preparing: running ExecPrepare=")

    # Other units are not blocked, Restart= works, and a new fleetd joins the running command.
    cluster.ctl(one, "start", write(one, "other.service", "[Service]", SLEEPS, "[X-Fleet]", here))
    pid = two.main_pid("slow.service")
    two.systemctl("kill", "-s", "KILL", "slow.service")
    pid = wait_until(lambda: two.main_pid("slow.service"), 15, "a restart", accept=lambda new: new not in (0, pid))
    two.systemctl("restart", "fleetd")
    cluster.wait_ready()
    wait_status(cluster, "slow.service", "preparing: running ExecPrepare=")
    assert two.main_pid("slow.service") == pid and version(two, "slow.service") == "1"
    assert "V=1" in cluster.ctl(one, "cat", "--generated", "slow.service").stdout
    assert "downloading" in cluster.ctl(one, "journal", "slow.service").stdout

    two.write("/run/slow.open", "")
    wait_until(lambda: version(two, "slow.service") == "2", 20, "the new revision")
    assert log(two, "slow") == ["slow.service"]
    cluster.ctl(one, "restart", "slow.service")
    assert log(two, "slow") == ["slow.service"]
    cluster.ctl(one, "destroy", "slow.service", "other.service")


@lab_test(tier="long", deadline_s=90)
def test_a_preparation_ends_by_its_timeout_a_stop_or_a_newer_revision(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    here = f"MachineID={one.name}"
    path = write(one, "hang.service", *service(1, "true", here))
    assert apply(cluster, path).returncode == 0
    pid = one.main_pid("hang.service")
    write(one, "hang.service", *service(2, gate("hang"), here, "PrepareTimeoutSec=1s", "UpdateOnFailure=rollback"))
    failed = apply(cluster, path)
    assert failed.returncode == 1 and "timed out after 1s (PrepareTimeoutSec=)" in failed.stdout + failed.stderr, failed
    wait_no_helpers(one)
    write(one, "hang.service", "[Service]", SLEEPS, "[X-Fleet]", here, "ExecPrepare=/no/such/program")
    failed = apply(cluster, path)
    assert failed.returncode == 1 and "/no/such/program" in failed.stdout + failed.stderr, failed
    assert one.main_pid("hang.service") == pid

    write(one, "hang.service", *service(3, gate("hang"), here))
    apply(cluster, path, "--all-at-once", "--no-block")
    wait_status(cluster, "hang.service", "preparing: ")
    cluster.ctl(one, "stop", "hang.service")
    assert one.main_pid("hang.service") == 0
    write(one, "hang.service", *service(4, "true", here))
    cluster.ctl(one, "start", "--replace", path)
    assert version(one, "hang.service") == "4"
    wait_no_helpers(one)
    cluster.ctl(one, "destroy", "hang.service")


@lab_test(tier="long", deadline_s=90)
def test_a_drain_stops_a_leased_unit_only_after_the_preparation(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    for host in cluster.hosts:
        host.write("/run/db.image", "")
    cluster.ctl(one, "start", write(one, "db.service", *service(1, "cat /run/db.image", "OnDisconnect=stop")))
    [old] = cluster.where_truly("db.service")
    [new] = cluster.others_of(old)
    pid = old.main_pid("db.service")
    new.run(["rm", "/run/db.image"])
    failed = cluster.ctl(one, "drain", old.name, check=False)
    assert failed.returncode == 1 and "No such file" in failed.stdout + failed.stderr, failed
    assert old.main_pid("db.service") == pid

    new.write("/run/db.image", "")
    wait_until(lambda: cluster.where_truly("db.service") == [new], 40, "the next attempt to move the unit")
    cluster.ctl(one, "uncordon", old.name)
    cluster.ctl(one, "destroy", "db.service")


@lab_test(tier="long", deadline_s=90)
def test_global_units_jobs_and_timers(cluster: Cluster) -> None:
    one, two = cluster.hosts
    path = write(one, "proxy.service", *service(1, "true", "Global=true"))
    assert apply(cluster, path).returncode == 0
    pids = [host.main_pid("proxy.service") for host in cluster.hosts]
    write(one, "proxy.service", *service(2, "exit 1", "Global=true"))
    assert apply(cluster, path).returncode == 1
    assert [host.main_pid("proxy.service") for host in cluster.hosts] == pids

    def write_tick(number: int, prepare: str) -> None:
        write(one, "tick/tick.timer", "[Timer]", "OnCalendar=*:*:*", "AccuracySec=100ms", "[X-Fleet]", "UpdateWatchSec=100ms")
        write(one, "tick/tick.service", "[Service]", "Type=oneshot", f"ExecStart=/bin/sh -c 'echo {number} >>/run/tick.log'",
              "[X-Fleet]", f"MachineID={two.name}", f"ExecPrepare={prepare}")

    write_tick(1, "/bin/sleep 0.5")
    assert apply(cluster, "/root/tick").returncode == 0
    write_tick(2, "/bin/false")
    assert apply(cluster, "/root/tick").returncode == 1
    runs = len(log(two, "tick"))
    wait_until(lambda: len(log(two, "tick")) > runs, 15, "the next run of the timer")
    assert set(log(two, "tick")) == {"1"}

    job = write(one, "job.service", "[Service]", "Type=oneshot", "ExecStart=/bin/touch /run/job.ran", "[X-Fleet]",
                "RunOnce=yes", f"MachineID={one.name}", "ExecPrepare=/bin/sh -c 'echo no input; exit 1'")
    failed = cluster.ctl(one, "start", job, check=False)
    assert failed.returncode == 1 and "no input" in failed.stdout + failed.stderr, failed
    assert one.run(["test", "-e", "/run/job.ran"], check=False).returncode == 1
    cluster.ctl(one, "destroy", "proxy.service", "tick.timer", "tick.service", "job.service")


@lab_test(tier="long", deadline_s=60)
def test_commands_run_as_the_units_user_and_a_full_disk_stops_nothing(cluster: Cluster) -> None:
    one = cluster.hosts[0]

    def release(number: int, kilobytes: int) -> subprocess.CompletedProcess[str]:
        command = f"id -un >/var/cache/app/user && dd status=none if=/dev/zero of=/var/cache/app/f bs=1k count={kilobytes}"
        return apply(cluster, write(one, "app.service", *service(number, command, f"MachineID={one.name}"), "[Service]",
                                    "User=nobody", "CacheDirectory=app", "RuntimeDirectory=app"))

    one.run(["mkdir", "-p", "/var/cache/app"])
    one.run(["mount", "-t", "tmpfs", "-o", "size=64k,mode=755", "tmpfs", "/var/cache/app"])
    assert release(1, 1).returncode == 0 and one.read("/var/cache/app/user") == "nobody\n"
    pid = one.main_pid("app.service")
    failed = release(2, 100)
    assert failed.returncode == 1 and "No space left on device" in failed.stdout + failed.stderr, failed
    wait_no_helpers(one)
    assert one.main_pid("app.service") == pid and one.run(["test", "-d", "/run/app"], check=False).returncode == 0
    cluster.ctl(one, "destroy", "app.service")
    one.run(["umount", "/var/cache/app"])
