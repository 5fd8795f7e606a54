# SPDX-License-Identifier: Apache-2.0
"""Failures whose cause is not in the exit status: the OOM killer, and files that have vanished.

A lab host has no memory controller. So these tests log systemd's message about an OOM kill, and then kill the process."""

from __future__ import annotations

import json

from containers import Image, container_of, give_podman, podman, write_quadlet
from fleet import Cluster, write_service
from lab import Host, wait_until
from testing import lab_test

TOPIC = "observing"
OOM = "killed by the OOM killer (MemoryMax=60M)"
LIMITED = {"MemoryMax": "60M", "OOMPolicy": "continue"}


def log_oom_kill(host: Host, unit: str, user: str = "root") -> None:
    host.run(["setpriv", f"--reuid={user}", "logger", "--journald"],
             input=f"MESSAGE_ID=fe6faa94e7774663a0da52717891d8ef\nUNIT={unit}\nINVOCATION_ID={host.show(unit, 'InvocationID')}\n"
                   "MESSAGE=A process of this unit has been killed by the OOM killer.\n")


def kill(host: Host, unit: str) -> None:
    host.run(["kill", "-9", str(host.main_pid(unit))])


def problem_of(cluster: Cluster, unit: str, containing: str = "") -> str:
    def reason() -> str:
        status = json.loads(cluster.ctl(cluster.hosts[0], "status", "-o", "json", check=False).stdout or "{}")
        return "".join(problem["reason"] for problem in status.get("problems", []) if problem["unit"] == unit)
    return str(wait_until(reason, 30, f"a problem of {unit}", accept=lambda text: text != "" and containing in text))


def crashes_of(cluster: Cluster, unit: str, count: int = 1) -> list[str]:
    def crashes() -> list[str]:
        return [line for line in cluster.ctl(cluster.hosts[0], "events", unit).stdout.splitlines() if "crashed" in line]
    wait_until(lambda: len(crashes()) == count, 30, f"{count} crashes of {unit}")
    return crashes()


def head_of(cluster: Cluster, unit: str) -> str:
    return cluster.ctl(cluster.hosts[0], "status", "--lines=0", unit, check=False).stdout


@lab_test(tier="ci", hosts=1, deadline_s=120)
def test_the_oom_killer_is_named(cluster: Cluster) -> None:
    [host] = cluster.hosts
    cluster.ctl(host, "start", *(write_service(host, f"{name}.service", service=LIMITED) for name in ("hog", "killed")),
                write_service(host, "again.service", service=LIMITED | {"Restart": "always"}))
    log_oom_kill(host, "killed.service", user="nobody")
    kill(host, "killed.service")
    for unit in ("hog.service", "again.service"):
        log_oom_kill(host, unit)
        kill(host, unit)
        assert OOM in crashes_of(cluster, unit)[0]
        wait_until(lambda: head_of(cluster, unit), 10, "the cause in the status", accept=lambda text: OOM in text)
    assert problem_of(cluster, "hog.service") == OOM
    assert "OOM" not in problem_of(cluster, "killed.service") + crashes_of(cluster, "killed.service")[0]

    # The next run does not inherit the cause.
    cluster.wait_active("again.service")
    kill(host, "again.service")
    assert "OOM" not in crashes_of(cluster, "again.service", 2)[1]


@lab_test(tier="long", hosts=1, deadline_s=180)
def test_an_oom_kill_of_a_job_and_without_fleetd(cluster: Cluster) -> None:
    [host] = cluster.hosts
    cluster.ctl(host, "start", write_service(host, "hog.service", service=LIMITED))
    job = write_service(host, "job.service", {"RunOnce": "yes"}, service=LIMITED | {"Type": "oneshot"})
    cluster.ctl(host, "start", "--no-block", job)
    wait_until(lambda: host.show("job.service", "MainPID") != "0", 30, "the job to run")
    log_oom_kill(host, "job.service")
    kill(host, "job.service")
    problem_of(cluster, "job.service", OOM)
    host.systemctl("stop", "fleetd.service")
    log_oom_kill(host, "hog.service")
    kill(host, "hog.service")
    host.systemctl("start", "fleetd.service")
    problem_of(cluster, "hog.service", OOM)


@lab_test(tier="long", topic="containers", hosts=1, deadline_s=300)
def test_an_oom_kill_in_a_container(cluster: Cluster) -> None:
    [host] = cluster.hosts
    image = give_podman(cluster).push("web:1", Image("one"))
    for name in ("box", "killed"):
        unit = f"{name}.service"
        cluster.ctl(host, "start", write_quadlet(host, f"{name}.container", f"Image={image}", "[Service]", "MemoryMax=60M"))
        pid = podman(host, "inspect", "--format={{.State.Pid}}", container_of(unit))
        if name == "box":
            log_oom_kill(host, unit)
        host.run(["kill", "-9", pid])
        texts = [problem_of(cluster, unit), crashes_of(cluster, unit)[0], head_of(cluster, unit)]
        assert all((OOM in text) == (name == "box") for text in texts), texts


@lab_test(tier="long", hosts=1, deadline_s=180)
def test_files_that_vanish_are_fetched_again(cluster: Cluster) -> None:
    [host] = cluster.hosts
    assert "/var/lib/fleet-files" in host.show("fleetd.service", "RequiresMountsFor").split()
    host.run(["mount", "--make-rshared", "/"])
    host.systemctl("restart", "fleetd.service")
    cluster.wait_ready()
    host.write("/root/units/page.txt", "hello\n")
    cluster.ctl(host, "start", write_service(host, "quiet.service", execstart="/bin/tail -f %Y/page.txt"))
    [page] = host.run(["find", "/var/lib/fleet-files", "-name", "page.txt"]).stdout.split()
    pid = host.main_pid("quiet.service")

    def wait_restored() -> None:
        wait_until(lambda: host.run(["cat", page], check=False).stdout == "hello\n", 30, "the file to return")

    host.run(["mount", "-t", "tmpfs", "-o", "mode=755", "late", "/var/lib/fleet-files"])
    wait_restored()
    assert host.main_pid("quiet.service") == pid

    # The files cannot be written again, so the unit's failure names them.
    reads = "/bin/sh -c 'while cat %Y/page.txt; do sleep 0.2; done; exit 1'"
    cluster.ctl(host, "start", write_service(host, "reader.service", execstart=reads))
    host.run(["mount", "-t", "tmpfs", "-o", "mode=755,nr_inodes=1", "late", "/var/lib/fleet-files"])
    problem_of(cluster, "reader.service", "had vanished")
    wait_until(lambda: "Cannot restore" in host.journal("fleetd.service"), 30, "the warning")
    host.run(["mount", "-o", "remount,nr_inodes=100", "/var/lib/fleet-files"])
    wait_restored()
