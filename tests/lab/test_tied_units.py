# SPDX-License-Identifier: Apache-2.0
"""Applications whose units depend on each other on one machine."""

from __future__ import annotations

from fleet import Cluster
from lab import Host, wait_until
from testing import lab_test

TOPIC = "features"


def write(host: Host, path: str, peer: str = "", more: str = "") -> None:
    host.write(f"/root/{path}.service", f"[Service]\nExecStart=/bin/sleep infinity\n{more}\n[X-Fleet]\nUpdateWatchSec=1s\n"
               + (f"MachineOf={peer}\n" if peer else ""))


@lab_test(tier="long", hosts=1)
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


@lab_test(tier="long", hosts=1)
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


@lab_test(tier="long", hosts=1)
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


@lab_test(tier="long", hosts=1)
def test_apply_waits_for_the_units_that_restart_with_another(cluster: Cluster) -> None:
    [host] = cluster.hosts
    write(host, "app/db")
    for unit, option, cause in (("api", "BindsTo", "db"), ("ui", "PartOf", "api")):
        write(host, f"app/{unit}", more=f"ExecStartPre=/bin/sh -c 'test ! -e /run/slow || {{ sleep 2; test %N = api; }}'\n"
                                        f"[Unit]\n{option}={cause}.service\nAfter={cause}.service")
    cluster.ctl(host, "apply", "/root/app")
    host.write("/run/slow", "")
    write(host, "app/db", more="Nice=1")
    planned = cluster.ctl(host, "apply", "--dry-run", "/root/app").stdout
    done = cluster.ctl(host, "apply", "/root/app", check=False)
    assert done.returncode == 1 and "ui.service failed" in done.stderr, done
    assert "api.service is restarted together with db.service" in done.stdout and "ui.service would be restarted" in planned


@lab_test(tier="long", hosts=1)
def test_other_types_have_no_false_success(cluster: Cluster) -> None:
    [host] = cluster.hosts
    units = {"web.socket": "[Socket]\nListenStream=/run/web", "web.timer": "[Timer]\nOnActiveSec=1d",
             "web.slice": "[Slice]\nTasksMax=9"}
    write(host, "types/web")
    for name, text in units.items():
        host.write(f"/root/types/{name}", f"{text}\n[X-Fleet]\nUpdateWatchSec=100ms\n")
    cluster.ctl(host, "apply", "/root/types")
    restart = cluster.ctl(host, "restart", "web.slice", check=False)
    host.systemctl("stop", *units)
    wait_until(lambda: cluster.ctl(host, "apply", "/root/types", check=False), 5, f"apply to fail, after {restart}",
               accept=lambda done: done.returncode == 1 and all(f"{unit} does not run" in done.stderr for unit in units))
    assert restart.returncode == 1 and "web.slice was not restarted" in restart.stderr and restart.stdout == "", restart
    cluster.ctl(host, "restart", *units)
    cluster.ctl(host, "restart", "*.slice")
    cluster.ctl(host, "apply", "/root/types")


@lab_test(tier="long", hosts=1)
def test_replace_stops_no_unit_for_a_file_that_fits_nowhere(cluster: Cluster) -> None:
    [host] = cluster.hosts
    write(host, "db")
    write(host, "web")
    cluster.ctl(host, "start", "/root/db.service", "/root/web.service")
    before = host.main_pid("web.service")
    for line in ("MachineMetadata=disk=none", "MachineID=nowhere", "Conflicts=db.service"):
        write(host, "web", more=f"[X-Fleet]\n{line}")
        done = cluster.ctl(host, "start", "--replace", "--no-block", "/root/web.service", check=False)
        assert done.returncode == 1 and "would be stopped" in done.stderr, (line, done)
    assert host.main_pid("web.service") == before


@lab_test(tier="long", hosts=1)
def test_one_resume_continues_a_group(cluster: Cluster) -> None:
    [host] = cluster.hosts
    for status, line in enumerate(("", "ExecStartPre=/bin/test -e /run/mended")):
        write(host, "group/db", more=line)
        write(host, "group/web", "db.service", f"Nice={status}\n[Unit]\nRequires=db.service\nAfter=db.service")
        assert cluster.ctl(host, "apply", "/root/group", check=False).returncode == status
    host.write("/run/mended", "")
    cluster.ctl(host, "start", "db.service", "web.service")
    assert "web.service is resumed, too" in cluster.ctl(host, "resume", "db.service").stdout
    assert "paused" not in cluster.ctl(host, "list-rollouts").stdout
    cluster.ctl(host, "resume", "web.service")  # As older scripts do.


@lab_test(tier="long", hosts=1)
def test_a_run_is_recorded_although_fleetd_was_down(cluster: Cluster) -> None:
    [host] = cluster.hosts
    host.write("/root/timed/task.service", "[Service]\nType=oneshot\nExecStart=/bin/mkdir /run/once\n")
    host.write("/root/timed/task.timer", "[Timer]\nOnActiveSec=1d\n[X-Fleet]\nUpdateWatchSec=100ms\n")
    cluster.ctl(host, "apply", "/root/timed")
    for verb, results in (("start", ["succeeded"]), ("status", ["succeeded"]), ("start", ["failed", "succeeded"])):
        host.systemctl("stop", "fleetd")
        host.systemctl(verb, "task.service", check=False)
        host.systemctl("start", "fleetd")
        cluster.wait_ready()
        wait_until(lambda: sorted(cluster.ctl(host, "list-runs", "--no-legend", "--fields=result", "task").stdout.split()),
                   5, f"the runs {results}", accept=results.__eq__)
