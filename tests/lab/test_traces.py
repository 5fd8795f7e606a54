# SPDX-License-Identifier: Apache-2.0
"""Journals, reasons and planned times remain available after a process or a unit has ended."""

from __future__ import annotations

import json

from fleet import Cluster
from lab import wait_until
from testing import Needs, lab_test

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=1)


@lab_test(tier="long", hosts=1)
def test_the_journal_of_removed_replicas(cluster: Cluster) -> None:
    [one] = cluster.hosts
    one.write("/root/web/web@.service", "[Service]\nExecStart=/bin/sh -c 'echo replica %i; exec sleep 1000'\n"
              "[X-Fleet]\nReplicas=2\nUpdateWatchSec=100ms\n")

    def expect(word: str, code: int, numbers: str, *options: str) -> None:
        got = cluster.ctl(one, "journal", "-o", "cat", "-n", "100", *options, word, check=False)
        assert (got.returncode, "".join(n for n in "12" if f"replica {n}\n" in got.stdout)) == (code, numbers), got

    cluster.ctl(one, "apply", "/root/web")
    wait_until(lambda: cluster.ctl(one, "journal", "web@2").stdout, 30, "its output", accept=lambda text: "replica 2" in text)
    cluster.ctl(one, "scale", "web@=1")
    expect("web@", 0, "12")
    expect("web@", 0, "12", f"--machine={one.name}")
    expect("/root/web/", 0, "12")
    expect("web@1", 0, "1")
    expect("web@2", 4, "2")
    expect("web@3", 4, "")
    cluster.ctl(one, "scale", "web@=0")
    expect("web@", 0, "12")
    expect("/root/web/", 0, "12")
    cluster.ctl(one, "destroy", "web@")
    expect("web@", 4, "12")


@lab_test(tier="long", hosts=1)
def test_the_exit_status_of_a_service_that_has_started(cluster: Cluster) -> None:
    [one] = cluster.hosts
    one.write("/root/late/late.service", "[Service]\nExecStart=/bin/sh -c 'test -e /root/works && exec sleep 1000; exit 7'\n")
    cluster.ctl(one, "start", "/root/late/late.service", check=False)

    def explain() -> str:
        return str(cluster.ctl(one, "explain", "late", check=False).stdout)

    wait_until(explain, 20, "the exit status", accept=lambda text: "it had started: Main process exited" in text and "=7" in text)
    one.write("/root/works", "")
    one.systemctl("start", "late.service")
    wait_until(lambda: cluster.ctl(one, "status", "-o", "json", "late", check=False).stdout, 20, "no error",
               accept=lambda text: "running" in text and "it had started" not in text)
    cluster.ctl(one, "destroy", "late")

    one.write("/root/late/late.service", "[Service]\nRestart=always\nExecStart=/bin/sh -c 'exit 8'\n")
    cluster.ctl(one, "start", "/root/late/late.service", check=False)
    wait_until(lambda: one.journal("late", 100), 20, "the start limit", accept=lambda text: "too quickly" in text)
    wait_until(explain, 20, "the exit status", accept=lambda text: "it had started: Main process exited" in text and "=8" in text)
    cluster.ctl(one, "destroy", "late")


@lab_test(tier="long", hosts=1)
def test_the_journal_of_a_skipped_job(cluster: Cluster) -> None:
    [one] = cluster.hosts
    one.write("/root/skip/skip.service", "[Unit]\nConditionPathExists=/nonesuch\n[Service]\nType=oneshot\nExecStart=/bin/true\n"
              "[X-Fleet]\nRunOnce=true\n")
    got = cluster.ctl(one, "apply", "/root/skip", check=False)
    assert got.returncode == 1 and "Error reading" not in got.stderr and "skipped" in got.stdout, got
    got = cluster.ctl(one, "journal", "--run=1", "skip", check=False)
    assert "are known: systemd did not start it" in got.stderr, got
    cluster.ctl(one, "destroy", "skip")


@lab_test(tier="long", hosts=1)
def test_the_planned_time_outlives_fleetd(cluster: Cluster) -> None:
    [one] = cluster.hosts
    one.write("/root/tick/tick.timer", "[Timer]\nOnCalendar=*:*:0/1\nAccuracySec=1ms\n[X-Fleet]\nUpdateWatchSec=100ms\n")
    one.write("/root/tick/tick.service", "[Service]\nType=oneshot\nExecStart=/bin/sleep 1000\n[X-Fleet]\nRunOnce=true\n")

    def planned() -> list[int]:
        got = cluster.ctl(one, "list-runs", "-o", "json", "tick", check=False)
        return [run["planned"] for run in json.loads(got.stdout or "[]") if run["planned"]]

    cluster.ctl(one, "apply", "/root/tick")
    before = wait_until(planned, 30, "a run")
    wait_until(lambda: json.loads(cluster.ctl(one, "list-timers", "-o", "json").stdout)[0]["planned"], 30, "its trigger")
    one.systemctl("restart", "fleetd")
    assert wait_until(planned, 30, "the planned time") == before
    cluster.ctl(one, "destroy", "tick.timer", "tick.service")


@lab_test(tier="long", hosts=1)
def test_each_command_that_destroy_prints_succeeds(cluster: Cluster) -> None:
    [one] = cluster.hosts
    for name, directories, xfleet in (("web", "uploads thumbs", ""), ("worker", "uploads", "MachineOf=web.service\n")):
        one.write(f"/root/desk/{name}.service", f"[Service]\nExecStart=/bin/sleep infinity\nStateDirectory={directories}\n"
                  f"[X-Fleet]\nSticky=yes\nUpdateWatchSec=3s\n{xfleet}")  # A home records the directories after a second.
    cluster.ctl(one, "apply", "/root/desk/")
    text = cluster.ctl(one, "destroy", "/root/desk/").stdout
    assert (text.count("Kept /var/lib/uploads"), text.count("Kept /var/lib/thumbs")) == (1, 1), text
    for line in text.splitlines():
        if "to delete it: fleetctl " in line:
            cluster.ctl(one, *line.split("to delete it: fleetctl ")[1].split())
    assert not {"uploads", "thumbs"} & set(one.run(["ls", "/var/lib"]).stdout.split()), text
