# SPDX-License-Identifier: Apache-2.0
"""Runs that fleet must not lose, interrupt or repeat: instances of timers, required jobs, delayed reboots."""

from __future__ import annotations

import subprocess

from fleet import Cluster, write_service
from lab import Host, wait_until
from test_reboots import ask, boots, give_logind, problems, wait_entry
from testing import lab_test

TOPIC = "features"
ONESHOT = {"Type": "oneshot"}
LONG = "/bin/sh -c 'echo begin >>/root/%n; until rm /run/go 2>/dev/null; do sleep 0.2; done; echo end >>/root/%n'"


def marks(host: Host, unit: str) -> list[str]:
    return host.run(["cat", f"/root/{unit}"], check=False).stdout.split()


def results(cluster: Cluster, unit: str) -> list[str]:
    return [run["result"] for run in ask(cluster, "list-runs", unit)]


def is_stored(cluster: Cluster, unit: str) -> bool:
    return unit in cluster.ctl(cluster.hosts[0], "list-unit-files").stdout


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_the_runs_of_an_instance_count(cluster: Cluster) -> None:
    one, two = cluster.hosts
    unit = "bk@home.service"
    write_service(one, "bk@.service", {}, "/bin/false", ONESHOT)
    one.write("/root/units/bk@.timer", "[Timer]\nOnCalendar=*:*:0/4\nAccuracySec=1ms\n")
    one.run(["ln", "-s", "bk@.timer", "/root/units/bk@home.timer"])
    cluster.ctl(one, "cordon", "node1")
    cluster.ctl(one, "apply", "/root/units")
    cluster.ctl(one, "uncordon", "node1")
    wait_until(lambda: problems(cluster) == ["run-failed"], 30, "the problem")
    assert "failed" in results(cluster, unit)

    write_service(one, "bk@.service", {}, LONG, ONESHOT)
    cluster.ctl(one, "apply", "--prune", "/root/units")
    wait_until(lambda: marks(two, unit), 30, "a run of the new revision")
    cluster.ctl(one, "reboot", "--no-block", "--allow-downtime", "node2")
    wait_entry(cluster, two, "queued", f"the job {unit} is running")
    cluster.ctl(one, "reboot", "--cancel")
    assert one.run(["timeout", "3", "fleetctl", "drain", "node2"], check=False).returncode == 124
    wait_until(lambda: two.run(["touch", "/run/go"]) and marks(one, unit), 60, "a run on the other host")
    assert marks(two, unit)[-1] == "end" and "interrupted" not in results(cluster, unit)

    cluster.ctl(one, "destroy", "bk@home.timer")
    assert is_stored(cluster, unit)
    one.write("/run/go", "")
    wait_until(lambda: not is_stored(cluster, unit), 30, "the instance to go")
    assert marks(one, unit) == ["begin", "end"]


@lab_test(tier="long", hosts=1, deadline_s=180)
def test_a_run_from_the_template_is_adopted(cluster: Cluster) -> None:
    """As in an upgrade, the instance runs before the cluster has it."""
    [one] = cluster.hosts
    cluster.ctl(one, "submit", write_service(one, "bk@.service", {}, LONG, ONESHOT))
    one.write("/root/units/bk@.timer", "[Timer]\nOnCalendar=yearly\n[X-Fleet]\nMachineID=node1\n")
    one.write("/root/units/all.timer", "[Timer]\nOnCalendar=yearly\nUnit=bk@all.service\n[X-Fleet]\nGlobal=yes\n")
    cluster.ctl(one, "start", "/root/units/all.timer")
    one.systemctl("start", "--no-block", "bk@old.service")
    cluster.ctl(one, "start", "/root/units/bk@old.timer")
    wait_until(lambda: results(cluster, "bk@old.service") == ["running"], 30, "the run to be known")
    assert is_stored(cluster, "bk@all.service")
    cluster.ctl(one, "destroy", "bk@old.timer", "all.timer")
    wait_until(lambda: not is_stored(cluster, "bk@all.service"), 30, "the global instance to go")
    one.write("/run/go", "")
    wait_until(lambda: not is_stored(cluster, "bk@old.service"), 30, "the instance to go")
    assert marks(one, "bk@old.service") == ["begin", "end"]


@lab_test(tier="long", hosts=1, deadline_s=180)
def test_a_required_job_runs_once_without_fleetd(cluster: Cluster) -> None:
    [one] = cluster.hosts
    write_service(one, "mig.service", {"RunOnce": "yes"}, "/bin/true", ONESHOT)
    one.write("/root/units/app.service", "[Unit]\nRequires=mig.service\nAfter=mig.service\n[Service]\nRestart=always\n"
              "ExecStart=/bin/sh -c 'echo up >>/root/%n; exec sleep infinity'\n[X-Fleet]\nUpdateWatchSec=1s\n")
    cluster.ctl(one, "apply", "/root/units")
    cluster.ctl(one, "apply", "--no-block", write_service(one, "mig.service", {"RunOnce": "yes"}, LONG, ONESHOT))
    wait_until(lambda: marks(one, "mig.service"), 30, "the job to run")
    one.systemctl("stop", "fleetd")
    one.write("/run/go", "")
    wait_until(lambda: not one.run(["systemctl", "list-jobs", "--no-legend", "fleet-job-done-*"]).stdout, 30, "its record")
    one.write("/run/go", "")
    one.systemctl("kill", "app.service")
    wait_until(lambda: len(marks(one, "app.service")) == 2, 30, "the restart")
    assert marks(one, "mig.service") == ["begin", "end"]

    one.systemctl("start", "fleetd")
    wait_until(lambda: not one.run(["ls", "-A", "/var/lib/fleet/runs"]).stdout, 30, "the record to go")
    cluster.ctl(one, "start", "mig.service")
    assert results(cluster, "mig.service") == ["succeeded"] * 3


@lab_test(tier="long", hosts=2, deadline_s=180)
def test_an_inhibited_reboot_is_cancelled(cluster: Cluster) -> None:
    one, two = cluster.hosts
    give_logind(two)
    lock = two.popen(["systemd-inhibit", "--what=shutdown", "--who=zypper", "cat"], stdin=subprocess.PIPE)
    wait_until(lambda: "zypper" in two.run(["systemd-inhibit", "--list"]).stdout, 10, "the lock")
    two.write("/run/reboot-needed", "")
    for names in ("", "node2"):
        assert "Queued: node2" in cluster.ctl(one, "reboot", "--required", "--no-block", "--allow-downtime").stdout
        wait_entry(cluster, two, "rebooting", "inhibits the reboot")
        assert cluster.ctl(one, "reboot", "--cancel", *names.split()).stdout == "Cancelled: node2\n"
    lock.communicate()
    cluster.ctl(one, "run", "--wait", "--machine=node2", "sleep", "6")  # Longer than the pause between two orders.
    assert boots(two) == 1
