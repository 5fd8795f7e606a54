# SPDX-License-Identifier: Apache-2.0
"""Files that a host has changed or the cluster has lost, and the report of a release that fails."""

from __future__ import annotations

from fleet import Cluster
from lab import wait_until
from test_file_store import runs, write_app
from test_recovery import restore
from testing import lab_test

TOPIC = "applications"
TREES = "/var/lib/fleet-files"


@lab_test(tier="long", hosts=1, deadline_s=180)
def test_a_revision_starts_with_its_own_bytes(cluster: Cluster) -> None:
    [host] = cluster.hosts
    program = write_app(host, "b", 1).split("-")[0]
    host.write("/root/b/note", "original\n")
    host.write("/root/b/a.service", "[Service]\nExecStartPre=-/bin/rm %Y/bin/sleep\nExecStart=%Y/bin/sleep infinity\n")
    host.write("/root/b/c.service", "[Service]\nType=oneshot\nRemainAfterExit=yes\n"
                                    "ExecStart=/bin/sh -c 'grep original %Y/note && echo changed >%Y/note'\n")
    cluster.ctl(host, "start", "/root/b/a.service", "/root/b/b.service", "/root/b/c.service")
    cluster.ctl(host, "restart", "c")

    pid = host.main_pid("a.service")
    host.systemctl("restart", "fleetd")
    cluster.wait_ready()
    cluster.ctl(host, "restart", "c")
    assert host.main_pid("a.service") == pid and TREES in host.show("a.service", "ReadOnlyPaths")

    host.systemctl("stop", "fleetd")
    host.systemctl("stop", "a", "b")
    host.run(["sh", "-c", f"printf changed | dd of=$(ls {TREES}/*/bin/sleep) bs=1 seek=900000 conv=notrunc"])
    host.power_cut()
    host.boot()
    cluster.wait_ready()
    cluster.wait_active("b.service")
    wait_until(lambda: runs(host, "b.service") == program, 10, "the original program")


@lab_test(tier="long", hosts=2, deadline_s=180)
def test_a_restore_names_the_lost_files(cluster: Cluster) -> None:
    first, second = cluster.hosts
    write_app(first, "web@", 1, "Replicas=2\nAnnounce=http:2%i00\n")
    first.write("/root/web/api.service",
                "[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nNeeds=web http\nUpdateWatchSec=1\n")
    assert "no stored unit" not in cluster.ctl(first, "apply", "/root/web").stderr
    cluster.ctl(first, "backup", "/root/fleet.backup")
    for host in cluster.hosts:
        host.systemctl("stop", "fleetd", timeout=60)
        host.run(["find", "/var/lib/fleet", "-mindepth", "1", "-delete"])
    restore(cluster, first, "/root/fleet.backup")
    cluster.configure_joining(second, first)
    second.systemctl("start", "fleetd")
    cluster.wait_ready()

    def says_missing(*args: str) -> bool:
        return "bin/sleep is missing" in cluster.ctl(first, *args, check=False).stdout

    wait_until(lambda: says_missing("status"), 30, "the problem")
    wait_until(lambda: says_missing("plan", f"--lose={second.name}"), 30, "the plan to know")
    cluster.ctl(first, "restart", "web@1")
    cluster.ctl(first, "apply", "/root/web")
    wait_until(lambda: not says_missing("status"), 30, "the problem to end")


@lab_test(tier="long", hosts=2, deadline_s=180)
def test_a_failed_release_shows_its_own_journal(cluster: Cluster) -> None:
    host = cluster.hosts[0]

    def apply(name: str, script: str, options: str) -> str:
        host.write(f"/root/{name}@.service",
                   f"[Service]\nExecStart=/bin/sh -c '{script}'\n[X-Fleet]\nReplicas=1\nUpdateWatchSec=4s\n{options}")
        return cluster.ctl(host, "apply", f"/root/{name}@.service", check=False).stdout

    first, back = "UpdateOrder=start-first\n", "UpdateOnFailure=rollback\n"
    for name, options, status in (("a", first, 1), ("b", first + back, 1), ("c", back, 1), ("d", first, 0)):
        apply(name, "while sleep 0.1; do echo GET /; done", options)
        said = apply(name, f"echo no such table; sleep 2; exit {status}", options)
        assert "no such table" in said and "GET /" not in said, (options, said)
