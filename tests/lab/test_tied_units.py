# SPDX-License-Identifier: Apache-2.0
"""Applications whose units depend on each other on one machine."""

from __future__ import annotations

from fleet import Cluster
from lab import Host, wait_until
from testing import lab_test


def write(host: Host, path: str, peer: str = "", more: str = "") -> None:
    host.write(f"/root/{path}.service", f"[Service]\nExecStart=/bin/sleep infinity\n{more}\n[X-Fleet]\nUpdateWatchSec=1s\n"
               + (f"MachineOf={peer}\n" if peer else ""))


@lab_test(hosts=1, long=True)
def test_a_restart_of_a_target_restarts_its_parts(cluster: Cluster) -> None:
    [host] = cluster.hosts
    target = "[X-Fleet]\nUpdateWatchSec=1s\n[Unit]\nWants=part.service\n"
    host.write("/root/group/all.target", target)
    write(host, "group/part", "all.target", "[Unit]\nPartOf=all.target")
    cluster.ctl(host, "apply", "/root/group")
    for options in ("--all-at-once", ""):
        before = host.main_pid("part.service")
        cluster.ctl(host, "restart", *options.split(), "all.target")
        wait_until(lambda: host.main_pid("part.service") not in (0, before), 5, "the part to restart")

    before = host.main_pid("part.service")
    host.systemctl("restart", "fleetd")
    cluster.wait_ready()
    host.write("/root/group/all.target", target + "After=basic.target\n")
    cluster.ctl(host, "apply", "/root/group")
    assert host.main_pid("part.service") == before


@lab_test(hosts=1, long=True)
def test_apply_fails_for_a_service_that_was_stopped_on_its_host(cluster: Cluster) -> None:
    [host] = cluster.hosts
    write(host, "down/web")
    host.write("/root/down/once.service", "[Service]\nType=oneshot\nExecStart=/bin/true\n[X-Fleet]\nUpdateWatchSec=1s\n")
    host.write("/root/down/job.service", "[Service]\nType=oneshot\nExecStart=/bin/true\n[X-Fleet]\nRunOnce=yes\n")
    cluster.ctl(host, "apply", "/root/down")
    host.systemctl("stop", "web.service")
    wait_until(lambda: cluster.ctl(host, "apply", "/root/down", check=False), 5, "apply to fail",
               accept=lambda done: done.returncode == 1 and "web.service does not run" in done.stderr)
    for verb in ("start", "stop"):
        cluster.ctl(host, verb, "web.service")
        cluster.ctl(host, "apply", "/root/down")


@lab_test(hosts=1, long=True)
def test_the_first_unit_of_a_chain_can_be_renamed(cluster: Cluster) -> None:
    [host] = cluster.hosts
    write(host, "chain/ui", "app.service")
    write(host, "chain/proxy", "ui.service")
    for name in ("db", "store"):
        host.run(["rm", "-f", "/root/chain/db.service"])
        write(host, f"chain/{name}", more="StateDirectory=rows")
        write(host, "chain/app", f"{name}.service", "StateDirectory=app")
        cluster.ctl(host, "apply", "--prune", "/root/chain")
        assert all(host.is_active(f"{unit}.service") for unit in (name, "app", "ui", "proxy"))
    assert not host.is_active("db.service")
