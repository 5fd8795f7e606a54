# SPDX-License-Identifier: Apache-2.0
"""What users see of jobs and timers: their runs, their journals, and why a unit is gone."""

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


def write_job(host: Host, name: str, command: str, **fleet: str) -> str:
    path = f"/root/jobs/{name}"
    options = "".join(f"{key}={value}\n" for key, value in {"RunOnce": "yes", **fleet}.items())
    host.write(path, f"[Service]\nType=oneshot\nExecStart=/bin/sh -c '{command}'\n[X-Fleet]\n{options}")
    return path


def runs(cluster: Cluster, host: Host, name: str) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads(cluster.ctl(host, "list-runs", "-o", "json", name).stdout)
    return found


def wait_results(cluster: Cluster, host: Host, name: str, *results: str) -> list[dict[str, Any]]:
    return wait_until(lambda: runs(cluster, host, name), 30, f"{name} to be {results}",
                      accept=lambda found: [run["result"] for run in found] == list(results))


@lab_test(tier="ci")
def test_the_runs_of_a_job(cluster: Cluster) -> None:
    one, two = cluster.hosts
    path = write_job(one, "tell.service", "echo said by $$INVOCATION_ID")
    cluster.ctl(one, "start", path)
    [first] = wait_results(cluster, two, "tell", "succeeded")
    assert first["run"] == 1 and first["exitStatus"] == 0 and first["begin"] <= first["end"], first
    assert first["invocationID"] in cluster.ctl(two, "journal", "tell", "--run=-1").stdout

    # The same file does not run it again, but a user does, or another content.
    assert "unchanged" in cluster.ctl(one, "apply", path).stdout
    assert "fleetctl start tell.service" in cluster.ctl(one, "restart", "tell").stderr
    assert len(runs(cluster, one, "tell")) == 1
    cluster.ctl(two, "start", "tell")
    second = wait_results(cluster, two, "tell", "succeeded", "succeeded")[1]
    cluster.ctl(one, "apply", write_job(one, "tell.service", "echo now fails >&2; exit 3", FailureLimitBurst="1"), check=False)
    third = wait_results(cluster, one, "tell", "succeeded", "succeeded", "failed")[2]
    assert third["exitStatus"] == 3 and third["run"] == 3, third

    # Each run has its own lines, also after the job has left all machines.
    said = cluster.ctl(two, "journal", "tell", "--run=2").stdout
    assert second["invocationID"] in said and first["invocationID"] not in said and "now fails" not in said, said
    assert first["invocationID"] in cluster.ctl(one, "journal", "tell", "--run=-3").stdout
    wait_until(lambda: cluster.ctl(one, "journal", "tell", "--lines=all").stdout, 10, "journald to write what the last run said",
               accept=lambda lines: all(text in lines for text in (first["invocationID"], second["invocationID"], "now fails")))
    wrong = cluster.ctl(one, "journal", "tell", "--run=9", check=False)
    assert wrong.returncode == 1 and "only runs 1 to 3" in wrong.stderr, wrong
    status = cluster.ctl(two, "status", "tell", check=False)
    assert "Last run: 3, failed" in status.stdout and "now fails" in status.stdout, status

    cluster.ctl(two, "destroy", "tell")
    gone = cluster.ctl(one, "journal", "tell", "--run=-1", check=False)
    assert gone.returncode == 4 and "it was destroyed at " in gone.stderr, gone


@lab_test(tier="ci")
def test_a_short_run_has_its_output(cluster: Cluster) -> None:
    """journald looks for the run of a process that has written. Here it comes too late: the process has ended."""
    one = cluster.hosts[0]
    path = write_job(one, "short.service", "echo said at $$(date +%%s%%N)", MachineID=one.machine_id)
    for run in range(1, 4):
        one.systemctl("kill", "--kill-whom=main", "--signal=STOP", "systemd-journald")
        try:
            cluster.ctl(one, "start", path)
            wait_results(cluster, one, "short", *["succeeded"] * run)
        finally:
            one.systemctl("kill", "--kill-whom=main", "--signal=CONT", "systemd-journald")
        # A line gets its time when journald reads it. That must happen before the next run begins.
        wait_until(lambda: one.journal().count(": said at "), 10, "journald to read the line", accept=lambda count: count == run)
    said = wait_until(lambda: [cluster.ctl(one, "journal", "short", f"--run={run}").stdout for run in (1, 2, 3)], 10,
                      "each run to have its line", accept=lambda texts: all(text.count("said at") == 1 for text in texts))
    lines = {line for text in said for line in text.splitlines() if "said at" in line}
    assert len(lines) == 3, said
    assert all(line in cluster.ctl(one, "journal", "short", "--lines=all").stdout for line in lines)
    cluster.ctl(one, "destroy", "short")


@lab_test(tier="ci")
def test_journal_of_jobs_and_services_together(cluster: Cluster) -> None:
    one, two = cluster.hosts
    paths = [write_job(one, "told-here.service", "echo job here", MachineID=one.machine_id),
             write_job(one, "told-there.service", "echo job there", MachineID=two.machine_id)]
    cluster.ctl(one, "start", *paths)
    for name in "told-here", "told-there":
        wait_results(cluster, one, name, "succeeded")
    one.write("/root/jobs/told-on.service", "[Service]\nExecStart=/bin/sh -c 'echo service here; exec sleep infinity'\n"
                                            f"[X-Fleet]\nMachineID={one.machine_id}\n")
    cluster.ctl(one, "start", "/root/jobs/told-on.service")
    wanted = {"job here", "job there", "service here"}
    said = wait_until(lambda: cluster.ctl(one, "journal", "told-*", "--output=cat").stdout.splitlines(), 10,
                      "all three to be heard", accept=lambda lines: wanted <= set(lines))
    assert all(said.count(text) == 1 for text in wanted), said
    said = cluster.ctl(two, "journal", "--lines=all", "--output=cat", "told-here", "told-there").stdout.splitlines()
    assert {"job here", "job there"} <= set(said) and "service here" not in said, said
    cluster.ctl(one, "destroy", "told-*")


@lab_test(tier="ci")
def test_jobs_of_one_command_run_by_number(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    write_job(one, "small@.service", "true", MaxPer="cluster=1")
    cluster.ctl(one, "start", "--no-block", *(f"/root/jobs/small@{number}.service" for number in (1, 10, 11, 12, 2, 3)))
    order = wait_until(lambda: cluster.ctl(one, "list-runs", "--no-legend", "--fields=unit,result", "small@*").stdout.splitlines(),
                       30, "all to succeed", accept=lambda lines: len(lines) == 6 and all("succeeded" in line for line in lines))
    assert [int(line.split("@")[1].split(".")[0]) for line in order] == [1, 2, 3, 10, 11, 12], order
    cluster.ctl(one, "destroy", "small@*")


@lab_test(tier="ci")
def test_a_run_outlives_fleetd(cluster: Cluster) -> None:
    one, two = cluster.hosts
    home, leader = (one, two) if cluster.wait_leader() is two else (two, one)
    path = write_job(one, "steady.service", "until test -e /root/steady-ends; do sleep 0.1; done", MachineID=home.machine_id)
    cluster.ctl(one, "start", "--no-block", path)
    [begun] = wait_until(lambda: runs(cluster, one, "steady"), 30, "the run to have an id",
                         accept=lambda found: [run["result"] for run in found] == ["running"] and "invocationID" in found[0])
    home.systemctl("restart", "fleetd")
    cluster.wait_ready()
    [after] = wait_until(lambda: runs(cluster, leader, "steady"), 30, "the run to be known again",
                         accept=lambda found: "invocationID" in found[-1])
    assert after == begun, (begun, after)
    home.write("/root/steady-ends", "")
    [end] = wait_results(cluster, one, "steady", "succeeded")
    assert end["invocationID"] == begun["invocationID"], (begun, end)
    cluster.ctl(one, "destroy", "steady")


@lab_test(tier="ci")
def test_units_go_by_themselves(cluster: Cluster) -> None:
    one, two = cluster.hosts
    cluster.ctl(one, "start", write_job(one, "short.service", "true", RemoveAfterSec="1s"))
    cluster.ctl(one, "start", "--no-block", write_job(one, "long.service", "sleep 600", ExpireSec="3s"))
    wait_until(lambda: cluster.ctl(two, "list-unit-files", "--no-legend", "short*", "long*").stdout, 30, "both to be destroyed",
               accept=lambda left: left == "")
    assert "RemoveAfterSec=1s has elapsed" in cluster.ctl(two, "history", "short", check=False).stderr
    said = cluster.ctl(two, "status", "long", check=False).stderr
    assert "ExpireSec=3s has elapsed since its first start; it was still running and is stopped" in said, said
    wait_until(lambda: [host.run(["pgrep", "-f", "sleep 600"], check=False).returncode for host in cluster.hosts], 30,
               "the job to be stopped", accept=lambda codes: 0 not in codes)


@lab_test(tier="ci")
def test_a_timer_and_its_service(cluster: Cluster) -> None:
    one, two = cluster.hosts
    one.write("/root/jobs/tick.service", "[Service]\nType=oneshot\nExecStart=/bin/echo tick\n[X-Fleet]\nMachineOf=tick.timer\n")
    one.write("/root/jobs/tick.timer", "[Timer]\nOnCalendar=*:*:0/2\nAccuracySec=1ms\n")
    cluster.ctl(one, "load", "/root/jobs/tick.service", "/root/jobs/tick.timer")
    cluster.ctl(one, "start", "tick.timer")
    [timer] = wait_until(lambda: json.loads(cluster.ctl(two, "list-timers", "-o", "json", "tick").stdout), 30, "two runs",
                         accept=lambda found: bool(found) and found[0]["last"] is not None and found[0]["result"] == "succeeded")
    assert timer["activates"] == "tick.service" and timer["next"] > timer["last"], timer
    planned = [run["planned"] for run in runs(cluster, one, "tick")]
    assert planned and all(ms % 2000 == 0 for ms in planned), planned
    cluster.ctl(one, "destroy", "tick.timer", "tick.service")


@lab_test(tier="ci")
def test_a_restart_of_fleetd_changes_no_run(cluster: Cluster) -> None:
    one, two = cluster.hosts
    service = write_job(one, "mark.service", "true")
    one.write("/root/jobs/mark.timer", "[Timer]\nOnCalendar=*:*:0/2\nAccuracySec=1ms\n")
    cluster.ctl(one, "load", service)
    cluster.ctl(one, "start", "/root/jobs/mark.timer")

    def ended(count: int, since_ms: int) -> list[dict[str, Any]]:
        return wait_until(lambda: [run for run in runs(cluster, two, "mark") if run["end"] is not None], 60, "runs",
                          accept=lambda found: sum(run["begin"] > since_ms for run in found) >= count)

    def starts() -> int:
        return host.journal("mark.service").count("Finished")

    before = ended(1, 0)
    [host] = cluster.where("mark.timer")
    host.systemctl("stop", "fleetd")
    count = starts()
    wait_until(starts, 30, "a run without fleetd", accept=lambda now: now > count)
    host.systemctl("start", "fleetd")
    cluster.wait_ready()
    back_ms = int(time.time() * 1000)
    found = ended(2, back_ms)
    assert all(run["result"] == "succeeded" for run in found), found
    assert all(run in found for run in before if run["run"] >= found[0]["run"]) and found[-1]["run"] > count + 1, found
    # systemd does not keep the planned time of a trigger, so a run that began without fleetd may lack it.
    assert all(run["planned"] is not None and run["planned"] % 2000 == 0 for run in before + found[-1:]), found
    cluster.ctl(one, "destroy", "mark.timer", "mark.service")


@lab_test(tier="ci")
def test_a_machine_without_room_fails_no_job(cluster: Cluster) -> None:
    """It cannot write the file of a job that has one try only. Another machine runs it as soon as it may."""
    full, other = cluster.hosts
    units = "/run/fleet/units"
    full.systemctl("stop", "fleetd")
    full.run(["mount", "-t", "tmpfs", "-o", "mode=755,nr_inodes=1", "tmpfs", units])  # Not one file.
    full.systemctl("start", "fleetd")
    cluster.wait_ready()
    try:
        cluster.ctl(full, "cordon", other.name)
        cluster.ctl(full, "start", "--no-block", write_job(full, "roomy.service", "true"))
        wait_until(lambda: cluster.ctl(other, "explain", "roomy").stdout, 30, "the reason why it waits",
                   accept=lambda text: f"cannot start on {full.name}" in text and "No space left on device" in text)
        assert not [run for run in runs(cluster, full, "roomy") if run["end"] is not None]
        cluster.ctl(full, "uncordon", other.name)
        [run] = wait_results(cluster, full, "roomy", "succeeded")
        assert run["machineID"] == other.machine_id, run
        said = cluster.ctl(other, "run", "--wait", f"--machine={full.name}", "--deadline=5s", "true", check=False).stderr
        assert f"waits: cannot start on {full.name}" in said, said
    finally:
        full.systemctl("stop", "fleetd")
        full.run(["umount", units])
        full.systemctl("start", "fleetd")
        cluster.wait_ready()
    cluster.ctl(full, "destroy", "roomy")


@lab_test(tier="ci")
def test_a_job_waits_until_its_machine_can_start_it(cluster: Cluster) -> None:
    one, two = cluster.hosts
    one.systemctl("mask", "hidden.service")
    cluster.ctl(one, "start", "--no-block", write_job(one, "hidden.service", "true", MachineID=one.machine_id))
    wait_until(lambda: cluster.ctl(two, "explain", "hidden").stdout, 30, "the reason why it waits",
               accept=lambda text: f"cannot start on {one.name}" in text and "masked" in text)
    one.systemctl("unmask", "hidden.service")
    wait_results(cluster, two, "hidden", "succeeded")
    cluster.ctl(one, "destroy", "hidden")


@lab_test(tier="ci")
def test_a_missing_file_of_variables_fails_a_job(cluster: Cluster) -> None:
    """systemd calls that a lack of resources, but no machine would ever run the job."""
    one = cluster.hosts[0]
    one.write("/root/jobs/lacking.service", "[Service]\nType=oneshot\nEnvironmentFile=/nowhere\nExecStart=/bin/true\n"
              "[X-Fleet]\nRunOnce=yes\n")
    cluster.ctl(one, "start", "--no-block", "/root/jobs/lacking.service")
    [run] = wait_results(cluster, one, "lacking", "failed")
    assert "lacks its EnvironmentFile=" in run["reason"], run
    cluster.ctl(one, "destroy", "lacking")


@lab_test(tier="ci")
def test_a_drain_interrupts_a_job_in_time(cluster: Cluster) -> None:
    one, two = cluster.hosts
    cluster.ctl(one, "start", "--no-block", write_job(one, "slow.service", "sleep 700"))
    [first] = wait_results(cluster, one, "slow", "running")
    [home] = [host for host in cluster.hosts if host.machine_id == first["machineID"]]
    cluster.ctl(one, "drain", "--no-block", home.name)
    assert "it will be interrupted unless it finishes" in cluster.ctl(one, "explain", "slow").stdout
    cluster.ctl(one, "drain", "--no-block", "--deadline=0", home.name)
    second = wait_results(cluster, two, "slow", "interrupted", "running")[1]
    assert second["machineID"] != home.machine_id, second
    cluster.ctl(one, "undrain", home.name)
    cluster.ctl(one, "destroy", "slow")


@lab_test(tier="ci")
def test_a_drain_lets_the_job_of_a_timer_finish(cluster: Cluster) -> None:
    """Then both leave, and the command succeeds: at no moment do they count as units that fit nowhere else."""
    one, two = cluster.hosts
    one.write("/root/jobs/long.timer", "[Timer]\nOnActiveSec=100ms\nAccuracySec=1ms\n")
    for once in ("yes", "no"):
        cluster.ctl(one, "load", write_job(one, "long.service", "sleep 2", RunOnce=once))
        cluster.ctl(one, "start", "/root/jobs/long.timer")
        [run] = wait_results(cluster, one, "long", "running")
        [home] = [host for host in cluster.hosts if host.machine_id == run["machineID"]]
        cluster.ctl(two, "drain", home.name)
        assert runs(cluster, one, "long")[0]["result"] == "succeeded"
        assert home not in cluster.where("long.timer") and home not in cluster.where("long.service")
        cluster.ctl(one, "undrain", home.name)
        cluster.ctl(one, "destroy", "long.timer", "long.service")


@lab_test(tier="ci")
def test_a_timers_job_that_is_started_by_hand_stays_with_its_timer(cluster: Cluster) -> None:
    one, two = cluster.hosts

    def home_of(unit: str) -> list[Host]:
        return [cluster.host_of(u.machine) for u in cluster.units(one) if u.name == unit and u.machine]

    one.write("/root/jobs/hand.timer", "[Timer]\nOnActiveSec=1d\n")
    cluster.ctl(one, "load", write_job(one, "hand.service", "echo >>/root/by-hand"))
    cluster.ctl(one, "start", "/root/jobs/hand.timer")
    for count in (1, 2):
        assert "Unit hand.service finished" in cluster.ctl(one, "start", "hand").stdout
        wait_results(cluster, one, "hand", *["succeeded"] * count)
        wait_until(lambda: [home_of("hand.service"), cluster.where("hand.timer")], 10, "the job to be loaded again",
                   accept=lambda hosts: len(hosts[0]) == 1 and hosts[0] == hosts[1])
    [home] = cluster.where("hand.timer")
    cluster.ctl(two, "drain", home.name)
    [heir] = cluster.wait_active("hand.timer")
    assert heir is not home and home_of("hand.service") == [heir]
    written = [host.run(["cat", "/root/by-hand"], check=False).stdout for host in cluster.hosts]
    assert "".join(written) == "\n\n", written
    cluster.ctl(one, "undrain", home.name)
    cluster.ctl(one, "destroy", "hand.timer", "hand.service")


@lab_test(tier="ci")
def test_a_timer_that_elapses_during_a_start_by_hand_keeps_its_run(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    one.write("/root/jobs/busy.timer", "[Timer]\nOnCalendar=*:*:*\nAccuracySec=1ms\n")
    cluster.ctl(one, "load", write_job(one, "busy.service", "sleep 1.5"))
    cluster.ctl(one, "start", "/root/jobs/busy.timer")
    assert "Unit busy.service finished" in cluster.ctl(one, "start", "busy").stdout
    results = wait_until(lambda: [run["result"] for run in runs(cluster, one, "busy")], 30, "further runs",
                         accept=lambda found: found.count("succeeded") >= 3)
    assert "interrupted" not in results, results
    cluster.ctl(one, "destroy", "busy.timer", "busy.service")


@lab_test(tier="ci")
def test_a_late_wait_gets_the_result_of_a_timers_job(cluster: Cluster) -> None:
    """The job has finished, and is loaded again, before the request to wait arrives."""
    one = cluster.hosts[0]

    def post(path: str, body: object) -> dict[str, object]:
        return json.loads(one.run(["curl", "-sf", "--unix-socket", "/run/fleet.sock", "-H", "Content-Type: application/json",
                                   "-d", json.dumps(body), f"http://fleet/fleet/v1/{path}"]).stdout)["units"][0]

    one.write("/root/jobs/quick.timer", "[Timer]\nOnActiveSec=1d\n")
    cluster.ctl(one, "load", write_job(one, "quick.service", "true"))
    cluster.ctl(one, "start", "/root/jobs/quick.timer")
    generation = post("units", {"units": [{"name": "quick.service", "desiredState": "launched"}]})["generation"]
    request: dict[str, object] = {"units": ["quick.service"], "until": "settled"}
    wait_until(lambda: post("wait", request)["state"], 20, "the job to be loaded again", accept=lambda state: state == "loaded")
    late = post("wait", request | {"generations": {"quick.service": generation}})
    assert (late["state"], late.get("result")) == ("finished", "succeeded"), late
    cluster.ctl(one, "destroy", "quick.timer", "quick.service")
