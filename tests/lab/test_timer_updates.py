# SPDX-License-Identifier: Apache-2.0
"""Changes of jobs, timers and their services: no run is interrupted, repeated or left unrecorded."""

from __future__ import annotations

import json
import time
from typing import Any

from fleet import Cluster
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=2)

OFTEN = "OnCalendar=*:*:0/1"
ONCE = "OnActiveSec=100ms"


def begin(cluster: Cluster, name: str) -> tuple[Host, str]:
    """Removes what the test before has left. Returns the host that runs the units, and their directory."""
    one, two = cluster.hosts
    cluster.ctl(one, "destroy", "*")
    cluster.ctl(one, "undrain", one.name, two.name)
    cluster.ctl(one, "cordon", two.name)
    return one, f"/root/{name}"


def write_timer(host: Host, directory: str, name: str, times: str, fleet: str = "") -> None:
    host.write(f"{directory}/{name}.timer", f"[Timer]\n{times}\nAccuracySec=1ms\n[X-Fleet]\nUpdateWatchSec=100ms\n{fleet}\n")


def write_service(host: Host, directory: str, name: str, version: int, options: str = "Type=oneshot", fleet: str = "") -> None:
    """Each run logs its begin and its end, and goes on in between while /root/NAME.hold exists."""
    log = f"echo %s $$V >>/root/{name}.log"
    host.write(f"{directory}/{name}.service",
               f"[Service]\n{options}\nEnvironment=V={version}\n"
               f"ExecStart=/bin/sh -c '{log % 'begin'}; while test -e /root/{name}.hold; do sleep 0.1; done'\n"
               f"ExecStopPost=/bin/sh -c '{log % '$$SERVICE_RESULT'}'\n[X-Fleet]\n{fleet}\n")


def hold(host: Host, name: str) -> None:
    host.write(f"/root/{name}.hold", "")


def release(host: Host, name: str) -> None:
    host.run(["rm", f"/root/{name}.hold"])


def log_of(host: Host, name: str) -> list[str]:
    path = host.root / f"root/{name}.log"
    return path.read_text().splitlines() if path.exists() else []


def wait_log(host: Host, name: str, count: int) -> list[str]:
    return wait_until(lambda: log_of(host, name), 60, f"{count} lines of {name}", accept=lambda lines: len(lines) >= count)


def listed(cluster: Cluster, verb: str, name: str) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads(cluster.ctl(cluster.hosts[0], verb, "-o", "json", name).stdout)
    return found


def wait_ended(cluster: Cluster, name: str, count: int) -> list[dict[str, Any]]:
    return wait_until(lambda: [run for run in listed(cluster, "list-runs", name) if run["end"] is not None], 60,
                      f"{count} runs of {name}", accept=lambda found: len(found) >= count)


def wait_deferred(host: Host, name: str) -> None:
    wait_until(lambda: host.journal("fleetd", 1000), 30, f"the agent to have the new revision of {name}",
               accept=lambda text: f"{name}.service: its new revision waits" in text)


def check_update_during_a_run(cluster: Cluster, name: str, options: str, fleet: str = "") -> None:
    """The timer is overdue when the run ends, so the next one follows without a pause."""
    one, directory = begin(cluster, name)
    hold(one, name)
    write_timer(one, directory, name, OFTEN)
    write_service(one, directory, name, 1, options, fleet)
    cluster.ctl(one, "apply", directory)
    wait_log(one, name, 1)
    write_service(one, directory, name, 2, options, fleet)
    cluster.ctl(one, "apply", directory)
    wait_deferred(one, name)
    [run] = listed(cluster, "list-runs", name)
    wait_until(time.time, 5, "the timer to be overdue", accept=lambda now: now > run["begin"] / 1000 + 1)
    release(one, name)
    assert wait_log(one, name, 4)[:4] == ["begin 1", "success 1", "begin 2", "success 2"], log_of(one, name)
    assert [run["result"] for run in wait_ended(cluster, name, 2)[:2]] == ["succeeded"] * 2
    assert "fleetd-gate" not in one.systemctl("list-units", "--all").stdout


@lab_test(tier="ci")
def test_apply_lets_the_run_of_a_timer_finish(cluster: Cluster) -> None:
    check_update_during_a_run(cluster, "dump", "Type=oneshot")


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_apply_lets_any_kind_of_run_finish(cluster: Cluster) -> None:
    check_update_during_a_run(cluster, "plain", "")
    check_update_during_a_run(cluster, "job", "Type=oneshot", "RunOnce=yes")


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_a_global_timer_runs_on_while_fleetd_is_down(cluster: Cluster) -> None:
    """The new revision waits for a run when fleetd stops. The next runs do not wait for fleetd."""
    one, directory = begin(cluster, "trim")
    everywhere = "Global=yes"
    hold(one, "trim")
    write_timer(one, directory, "trim", OFTEN, everywhere)
    write_service(one, directory, "trim", 1, fleet=everywhere)
    cluster.ctl(one, "apply", directory)
    wait_log(one, "trim", 1)
    write_service(one, directory, "trim", 2, fleet=everywhere)
    cluster.ctl(one, "apply", directory)
    wait_deferred(one, "trim")
    one.systemctl("stop", "fleetd")
    release(one, "trim")
    assert wait_log(one, "trim", 4)[:4] == ["begin 1", "success 1"] * 2
    one.systemctl("start", "fleetd")
    cluster.wait_ready(2)
    lines = wait_until(lambda: log_of(one, "trim"), 30, "a run of the new revision", accept=lambda found: "success 2" in found)
    assert all(end == start.replace("begin", "success") for start, end in zip(lines[::2], lines[1::2])), lines


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_only_a_stop_interrupts_a_run(cluster: Cluster) -> None:
    one, directory = begin(cluster, "night")
    hold(one, "night")
    write_timer(one, directory, "night", ONCE)
    write_service(one, directory, "night", 1, fleet="Labels=app=shop")
    cluster.ctl(one, "apply", directory)
    wait_log(one, "night", 1)
    write_timer(one, directory, "night", "OnCalendar=yearly UTC")
    write_service(one, directory, "night", 2, fleet="Labels=app=shop")
    cluster.ctl(one, "apply", directory)
    wait_deferred(one, "night")
    assert "previous revision" in cluster.ctl(one, "explain", "night").stdout
    one.systemctl("restart", "fleetd")
    cluster.wait_ready(2)
    cluster.ctl(one, "rollback", "--no-block", "--to=1", "night.service")
    write_service(one, directory, "night", 3, fleet="Labels=app=shop")
    cluster.ctl(one, "load", "--replace", "--no-block", f"{directory}/night.service")
    for words in (["restart", "night*"], ["restart", "--label=app=shop"], ["try-restart", "night*"]):
        assert "Skipping night.service: night.timer starts it" in cluster.ctl(one, *words).stderr
    cluster.ctl(one, "uncordon", cluster.hosts[1].name)
    cluster.ctl(one, "rebalance")
    assert log_of(one, "night") == ["begin 1"]
    cluster.ctl(one, "stop", "night.service")
    assert [run["result"] for run in wait_ended(cluster, "night", 1)] == ["interrupted"]
    assert "V=3" in one.show("night.service", "Environment")


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_a_running_job_ends_with_its_revision(cluster: Cluster) -> None:
    """The second new revision belongs on another machine."""
    one, directory = begin(cluster, "import")
    two, path = cluster.hosts[1], f"{directory}/import.service"
    hold(one, "import")
    write_service(one, directory, "import", 1, fleet="RunOnce=yes")
    cluster.ctl(one, "start", "--no-block", path)
    wait_log(one, "import", 1)
    write_service(one, directory, "import", 2, fleet="RunOnce=yes")
    cluster.ctl(one, "start", "--replace", "--no-block", path)
    wait_deferred(one, "import")
    release(one, "import")
    assert [run["result"] for run in wait_ended(cluster, "import", 2)] == ["succeeded"] * 2
    assert log_of(one, "import") == ["begin 1", "success 1", "begin 2", "success 2"]

    hold(one, "import")
    cluster.ctl(one, "start", "--no-block", "import.service")
    wait_until(lambda: listed(cluster, "list-runs", "import")[-1]["result"], 30, "the third run", accept=lambda r: r == "running")
    cluster.ctl(one, "uncordon", two.name)
    write_service(one, directory, "import", 3, fleet=f"RunOnce=yes\nMachineID={two.machine_id}")
    cluster.ctl(one, "apply", "--no-block", path)
    for _ in range(2):  # A new leader, too, leaves the run alone.
        wait_until(lambda: cluster.ctl(one, "explain", "import", check=False).stdout, 30, "the move to wait",
                   accept=lambda text: f"its last run on {one.name}" in text)
        cluster.wait_leader().systemctl("restart", "fleetd")
        cluster.wait_ready(2)
    release(one, "import")
    assert [run["result"] for run in wait_ended(cluster, "import", 4)] == ["succeeded"] * 4
    assert log_of(one, "import")[4:] == ["begin 2", "success 2"] and log_of(two, "import") == ["begin 3", "success 3"]


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_a_new_schedule_is_no_missed_run(cluster: Cluster) -> None:
    """Its time has passed after the last run. The timer is changed in place, and then moves."""
    def at(second: float) -> str:
        return time.strftime("OnCalendar=%H:%M:%S UTC", time.gmtime(second))

    for name, persistent in (("mail", "no"), ("kept", "yes")):
        one, directory = begin(cluster, name)
        two = cluster.hosts[1]
        write_service(one, directory, name, 1)
        write_timer(one, directory, name, f"{OFTEN}\nPersistent={persistent}")
        hold(one, name)  # The timer does not elapse during this run.
        cluster.ctl(one, "apply", directory)
        wait_log(one, name, 1)
        write_timer(one, directory, name, f"OnCalendar=yearly UTC\nPersistent={persistent}")
        cluster.ctl(one, "apply", directory)
        release(one, name)
        passed = wait_ended(cluster, name, 1)[0]["end"] // 1000 + 2
        wait_until(time.time, 5, "the time to pass", accept=lambda now: now > passed + 1)
        write_timer(one, directory, name, f"{at(passed)}\nPersistent={persistent}")
        cluster.ctl(one, "apply", directory)
        cluster.ctl(one, "uncordon", two.name)
        cluster.ctl(one, "drain", one.name)
        wait_until(lambda: listed(cluster, "list-timers", f"{name}.timer")[0], 30, "the next run to be tomorrow",
                   accept=lambda timer: timer["machineID"] == two.machine_id and timer["next"] == (passed + 86400) * 1000)
        assert log_of(one, name) + log_of(two, name) == ["begin 1", "success 1"]


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_a_changed_timer_does_not_count_the_boot_again(cluster: Cluster) -> None:
    one, directory = begin(cluster, "boot")
    write_service(one, directory, "boot", 1)
    write_timer(one, directory, "boot", "OnBootSec=1ms\nOnUnitActiveSec=1h")
    cluster.ctl(one, "apply", directory)
    wait_ended(cluster, "boot", 1)
    before = one.show("boot.timer", "InvocationID")
    write_timer(one, directory, "boot", "OnBootSec=1ms\nOnUnitActiveSec=2h")
    cluster.ctl(one, "apply", directory)
    assert "OnUnitActiveUSec=2h" in one.systemctl("show", "-p", "TimersMonotonic", "boot.timer").stdout
    assert one.show("boot.timer", "InvocationID") == before and log_of(one, "boot") == ["begin 1", "success 1"]


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_a_refused_schedule_leaves_the_old_one(cluster: Cluster) -> None:
    one, directory = begin(cluster, "bk")
    write_service(one, directory, "bk", 1)
    write_timer(one, directory, "bk", "OnCalendar=Sun 05:00")
    cluster.ctl(one, "apply", directory)
    before = one.show("bk.timer", "NextElapseUSecRealtime")
    for times, said in (("OnCalendar=0 5 * * 0", "write OnCalendar=Sun 05:00"), ("OnCalendar=2020-01-01 05:00", "has passed"),
                        ("OnCalendar=05:00 Europe/Berlinn", "previous schedule stays in force"),
                        ("OnCalendar=06:00\nUnit=nosuch.service", "previous schedule stays in force")):
        write_timer(one, directory, "bk", times)
        refused = cluster.ctl(one, "apply", directory, check=False)
        assert refused.returncode == 1 and said in refused.stdout + refused.stderr, refused
        assert one.show("bk.timer", "NextElapseUSecRealtime") == before != "", times
        assert listed(cluster, "list-timers", "bk.timer")[0]["next"] is not None
    write_timer(one, directory, "bk", "OnCalendar=Mon 05:00")
    cluster.ctl(one, "apply", directory)
    assert one.show("bk.timer", "NextElapseUSecRealtime").startswith("Mon") and log_of(one, "bk") == []


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_runs_are_recorded_whatever_the_type(cluster: Cluster) -> None:
    one, directory = begin(cluster, "types")
    cases = {"simple": ("ExecStart=/bin/sh -c 'sleep 0.3; exit 3'", "failed", 3),
             "quick": ("ExecStart=/bin/true", "succeeded", 0),
             "exec": ("Type=exec\nExecStart=/nonexistent", "failed", 203),
             "forking": ("Type=forking\nExecStart=/bin/sh -c 'sleep 0.5 &'", "succeeded", 0),
             "notify": ("Type=notify\nExecStart=/bin/false", "failed", 1),
             "remains": ("RemainAfterExit=yes\nExecStart=/bin/true", "succeeded", 0),
             "retried": ("Restart=on-failure\nExecStart=/bin/sh -c 'test -e /run/tried || ! touch /run/tried'", "succeeded", 0),
             "stopped": ("ExecStart=/bin/sleep infinity", "interrupted", None)}
    for name, (options, _, _) in cases.items():
        one.write(f"{directory}/{name}.service", f"[Service]\n{options}\n")
        write_timer(one, directory, name, "OnBootSec=1ms")
    cluster.ctl(one, "apply", directory)
    wait_until(lambda: listed(cluster, "list-timers", "stopped.timer")[0]["result"], 30, "the run",
               accept=lambda result: result == "running")
    one.systemctl("stop", "stopped.service")
    for name, (_, result, status) in cases.items():
        [run] = wait_ended(cluster, name, 1)
        assert run["result"] == result == listed(cluster, "list-timers", f"{name}.timer")[0]["result"], run
        assert status in (None, run["exitStatus"]), run


@lab_test(tier="long", hosts=2, deadline_s=120)
def test_a_failed_preparation_fails_the_start_beside_a_busy_timer(cluster: Cluster) -> None:
    """The runs of the previous revision leave no pause, and none of them is interrupted or taken for the start."""
    one, directory = begin(cluster, "busy")
    write_service(one, directory, "busy", 1, "Type=oneshot\nExecStartPre=/bin/sleep 1.5", "RunOnce=yes")
    write_timer(one, directory, "busy", OFTEN)
    cluster.ctl(one, "apply", directory)
    wait_log(one, "busy", 2)
    write_service(one, directory, "busy", 2, fleet="RunOnce=yes\nExecPrepare=/bin/sh -c 'echo no input; exit 1'")
    cluster.ctl(one, "apply", "--no-block", directory)
    failed = cluster.ctl(one, "start", "busy.service", check=False)
    assert failed.returncode == 1 and "no input" in failed.stdout + failed.stderr, failed
    assert set(wait_log(one, "busy", len(log_of(one, "busy")) + 4)) == {"begin 1", "success 1"}


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_runs_that_take_longer_than_the_period(cluster: Cluster) -> None:
    """Each is for the first time after the begin of the one before. A drain need not wait for a pause."""
    one, directory = begin(cluster, "slow")
    one.write(f"{directory}/slow.service", "[Service]\nType=oneshot\nExecStart=/bin/sleep 2.8\n")
    write_timer(one, directory, "slow", "OnCalendar=*:*:0/2")
    cluster.ctl(one, "apply", directory)
    runs = wait_ended(cluster, "slow", 4)
    for before, run in zip(runs, runs[1:]):
        assert run["planned"] % 2000 == 0 and before["planned"] < run["planned"] <= before["begin"] + 2000, runs
        assert run["planned"] > before["begin"] - 1000, runs
    cluster.ctl(one, "uncordon", cluster.hosts[1].name)
    cluster.ctl(one, "drain", one.name)
    assert {run["result"] for run in wait_ended(cluster, "slow", 5)} == {"succeeded"}


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_a_drain_just_as_the_timer_elapses(cluster: Cluster) -> None:
    one, directory = begin(cluster, "tick")
    one.write(f"{directory}/tick.service", "[Service]\nType=oneshot\nExecStart=/bin/sleep 0.2\n[X-Fleet]\nRunOnce=yes\n")
    write_timer(one, directory, "tick", "OnCalendar=*:*:0/2\nPersistent=yes")
    cluster.ctl(one, "apply", directory)
    cluster.ctl(one, "uncordon", cluster.hosts[1].name)
    runs: dict[int, dict[str, Any]] = {}
    for early_ms in range(0, 80, 8):
        [home] = cluster.wait_active("tick.timer")
        wait = f"import time; time.sleep(2 - (time.time() + {early_ms / 1000}) % 2)"
        one.run(["sh", "-c", f"python3 -c '{wait}'; fleetctl drain {home.name}"], timeout=60)
        cluster.ctl(one, "undrain", home.name)
        runs |= {run["run"]: run for run in listed(cluster, "list-runs", "tick") if run["run"] is not None}
    planned = [run["planned"] for run in runs.values() if run["result"] == "succeeded"]
    assert len(planned) == len(set(planned)) >= 5, runs
    assert not [run for run in runs.values() if run["reason"] == "fleet has stopped it"], runs


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_a_label_runs_nothing_again(cluster: Cluster) -> None:
    one, directory = begin(cluster, "shop")
    label = "Labels=app=shop"
    write_service(one, directory, "migrate", 1, fleet=f"{label}\nRunOnce=yes")
    write_service(one, directory, "backup", 1, fleet=label)
    write_timer(one, directory, "backup", "OnCalendar=yearly UTC", label)
    cluster.ctl(one, "apply", directory)
    for verb in ("stop", "unload"):
        cluster.ctl(one, verb, "--label=app=shop")
        said = cluster.ctl(one, "start", "--label=app=shop").stderr
        assert "Skipping job migrate.service" in said and "backup.timer starts it" in said, said
        assert one.is_active("backup.timer") and len(log_of(one, "migrate")) == 2 and log_of(one, "backup") == []

    hold(one, "backup")
    cluster.ctl(one, "start", "--no-block", "backup.service")
    wait_log(one, "backup", 1)
    cluster.ctl(one, "apply", directory)
    assert listed(cluster, "list-unit-files", "backup.service")[0]["dstate"] == "loaded"
    release(one, "backup")
    cluster.ctl(one, "uncordon", cluster.hosts[1].name)
    cluster.ctl(one, "drain", one.name)
    assert log_of(one, "backup") + log_of(cluster.hosts[1], "backup") == ["begin 1", "success 1"]


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_updates_do_not_run_into_the_start_limit(cluster: Cluster) -> None:
    """A unit of the host keeps it loaded in systemd. From version 255 on, the count of starts outlives a reload."""
    one, directory = begin(cluster, "lim")
    one.write("/run/systemd/system/first.service", "[Unit]\nBefore=lim.service\n[Service]\nExecStart=/bin/sleep infinity\n")
    one.systemctl("start", "first.service")
    for version in range(4):
        one.write(f"{directory}/lim.service",
                  f"[Unit]\nStartLimitBurst=2\nStartLimitIntervalSec=1h\n[Service]\nExecStart=/bin/sleep 900{version}\n")
        cluster.ctl(one, "start", "--replace", f"{directory}/lim.service")
        assert one.is_active("lim.service")


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_a_hung_run_is_a_problem(cluster: Cluster) -> None:
    def overdue() -> dict[str, str]:
        problems = json.loads(cluster.ctl(one, "status", "-o", "json", check=False).stdout)["problems"]
        return {each["unit"].removesuffix(".service"): each["advice"] for each in problems if each["kind"] == "run-overdue"}

    one, directory = begin(cluster, "hung")
    hung = {"hung": (OFTEN, "Type=oneshot", ""), "hung-job": (OFTEN, "Type=oneshot", "RunOnce=yes"),
            "hung-plain": (f"{ONCE}\nOnUnitActiveSec=5s", "", ""),
            "hung-all": ("OnCalendar=*:*:0/5", "Type=oneshot", "Global=yes")}
    patient = {"limited": (OFTEN, "Type=oneshot\nTimeoutStartSec=1h", ""), "daemon": (OFTEN, "Restart=always", ""),
               "daily": (f"{ONCE}\nOnCalendar=daily", "Type=oneshot", "")}
    for units in (patient, hung):
        for name, (times, options, fleet) in units.items():
            hold(one, name)
            write_timer(one, directory, name, times, fleet if name == "hung-all" else "")
            write_service(one, directory, name, 1, options, fleet)
        cluster.ctl(one, "apply", directory)
    remedies = wait_until(overdue, 90, "the warnings", accept=lambda found: found.keys() >= hung.keys())
    assert remedies.keys() == hung.keys(), remedies
    for name, remedy in remedies.items():
        one.run(remedy.removeprefix(f"fleetctl ssh {one.name} ").split())
        assert wait_log(one, name, 3)[2] == "begin 1"
        release(one, name)
    wait_until(lambda: not overdue(), 30, "the end of the warnings")
