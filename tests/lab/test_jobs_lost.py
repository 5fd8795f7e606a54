# SPDX-License-Identifier: Apache-2.0
"""A job succeeds on a machine that the cluster has lost: when the machine is back, that success counts."""

from __future__ import annotations

from fleet import PORT, Cluster
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "faults"
NEEDS = Needs(hosts=3, conf={"agent_ttl": "4s"})
UNIT = """[Service]
Type=oneshot
ExecStart=/bin/sh -c 'echo x >>/root/job.runs; until test -e /root/job.go; do sleep 0.05; done'
[X-Fleet]
RunOnce=yes
"""


def runners(cluster: Cluster) -> list[Host]:
    return [host for host in cluster.hosts if host.show("job.service", "ActiveState") == "activating"]


@lab_test(tier="slow", deadline_s=120, conf={})
def test_a_late_success_stops_the_second_copy(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    cluster.wait_voters(3)  # Any host may be lost.
    one.write("/root/job.service", UNIT)
    cluster.ctl(one, "start", "--no-block", "/root/job.service")
    [home] = wait_until(lambda: runners(cluster), 20, "the job to run")
    home.cut()
    home.write("/root/job.go", "")
    wait_until(lambda: runners(cluster), 40, "the job to run elsewhere", accept=lambda hosts: hosts != [] and home not in hosts)
    home.mend()
    wait_until(lambda: runners(cluster), 40, "the second copy to be stopped", accept=lambda hosts: not hosts)
    cluster.wait_ready()
    asked = wait_until(lambda: cluster.ctl(one, "explain", "job.service").stdout, 20, "the job to be finished",
                       accept=lambda text: "succeeded on" in text)
    assert "is not on any machine" in asked
    assert home.read("/root/job.runs") == "x\n"


@lab_test(tier="slow", deadline_s=120, conf={"agent_ttl": "30s"})
def test_a_success_counts_if_it_is_reported_after_a_change_of_fleets_options(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    leader = cluster.wait_leader()
    home = next(host for host in cluster.hosts if host is not leader)
    leader.write("/root/job.service", f"{UNIT}MachineID={home.machine_id}\n")
    cluster.ctl(leader, "start", "--no-block", "/root/job.service")
    wait_until(lambda: runners(cluster), 20, "the job to run")
    home.cut()
    home.write("/root/job.go", "")
    wait_until(lambda: runners(cluster), 20, "the job to end", accept=lambda hosts: not hosts)
    leader.write("/root/job.service", f"{UNIT}MachineID={home.machine_id}\nFailureLimitBurst=2\n")
    cluster.ctl(leader, "apply", "--no-block", "/root/job.service")
    home.mend()
    wait_until(lambda: cluster.ctl(leader, "explain", "job.service").stdout, 60, "the job to be finished",
               accept=lambda text: "succeeded on" in text)
    assert home.read("/root/job.runs") == "x\n"


@lab_test(tier="slow", deadline_s=120, conf={})
def test_a_power_cut_of_the_majority_hides_no_run(cluster: Cluster) -> None:
    """The leader that had heard of the run is gone, and the machine knows nothing of it after its boot."""
    one = cluster.hosts[0]
    cluster.wait_voters(3)
    one.write("/root/job.service", UNIT)
    cluster.ctl(one, "start", "--no-block", "/root/job.service")
    [home] = wait_until(lambda: runners(cluster), 20, "the job to run")
    other = next(host for host in cluster.hosts if host is not home)
    for host in (home, other):
        host.power_cut()
    for host in (home, other):
        host.boot()
    cluster.wait_ready(3)
    for host in cluster.hosts:
        host.write("/root/job.go", "")
    listed = wait_until(lambda: cluster.ctl(one, "list-runs", "--no-legend", "--fields=result,reason", "job").stdout.splitlines(),
                        40, "both runs", accept=lambda lines: len(lines) == 2 and lines[1].startswith("succeeded"))
    assert listed[0].startswith("interrupted") and "its machine went down" in listed[0], listed


@lab_test(tier="long", hosts=2, deadline_s=180, conf={"insecure": "true"})
def test_a_success_after_the_backup_counts_in_the_restored_cluster(cluster: Cluster) -> None:
    """The cluster is gone before it has heard of the success, which was in a later try than the one in the backup."""
    one, home = cluster.hosts
    one.write("/root/job.service", f"{UNIT}MachineID={home.machine_id}\n")
    cluster.ctl(one, "start", "--no-block", "/root/job.service")
    wait_until(lambda: runners(cluster), 20, "the job to run")
    cluster.ctl(one, "backup", "/root/fleet.backup")
    home.systemctl("stop", "job.service")
    wait_until(lambda: home.read("/root/job.runs"), 40, "the next try", accept=lambda text: text == "x\nx\n")
    for host in cluster.hosts:
        host.systemctl("stop", "fleetd")
        host.run(["sh", "-c", "cd /var/lib/fleet; for part in *; do test $part = runs || rm -r $part; done"])
    home.write("/root/job.go", "")
    wait_until(lambda: runners(cluster), 20, "the job to end", accept=lambda hosts: not hosts)

    cluster.configure(one, {"bootstrap": None})
    one.run(["fleetd", "--restore", "/root/fleet.backup"], timeout=60)
    cluster.configure(home, {"join": f"{one.ip}:{PORT}"})
    for host in cluster.hosts:
        host.systemctl("start", "fleetd")
    cluster.wait_ready()
    wait_until(lambda: cluster.ctl(one, "explain", "job.service").stdout, 20, "the job to be finished",
               accept=lambda text: "succeeded on" in text)
    assert home.read("/root/job.runs") == "x\nx\n"


@lab_test(tier="slow", deadline_s=120, conf={})
def test_a_success_outlives_a_drain_a_new_leader_and_a_reboot(cluster: Cluster) -> None:
    """The job succeeds on the draining leader while its fleetd is stopped. It cannot run elsewhere."""
    cluster.wait_voters(3)
    home = cluster.wait_leader()
    other = cluster.others_of(home)[0]
    home.write("/root/job.service", f"{UNIT}MachineID={home.machine_id}\n")
    cluster.ctl(home, "start", "--no-block", "/root/job.service")
    wait_until(lambda: runners(cluster), 20, "the job to run")
    cluster.ctl(home, "drain", "--no-block", home.name)
    home.systemctl("stop", "fleetd")
    cluster.wait_leader(other_than=home)
    home.write("/root/job.go", "")
    wait_until(lambda: home.run(["sh", "-c", "cat /var/lib/fleet/runs/*"], check=False).stdout, 10, "a record of the success")
    home.power_cut()
    home.boot()
    wait_until(lambda: cluster.ctl(other, "explain", "job.service").stdout, 40, "the job to be finished",
               accept=lambda text: "succeeded on" in text)
    cluster.ctl(other, "undrain", home.name)
    cluster.ctl(other, "run", "--wait", f"--machine={home.name}", "true", input="")
    assert home.read("/root/job.runs") == "x\n"
