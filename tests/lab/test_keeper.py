# SPDX-License-Identifier: Apache-2.0
"""The lease keeper on a host that was paused or upgraded, or that is slow."""

from __future__ import annotations

import os
import signal

from copies import assert_alone
from fleet import Cluster, write_service
from lab import Host, wait_until
from test_leases import start_all
from testing import lab_test
from witness import assert_stays, lives, of_host, wait_once_each

TOPIC = "faults"
# Keeps the lease from ending, as a clock does that stands still while its virtual machine is paused.
PAUSED_CLOCK = """
import mmap, struct, time
with open("/run/fleet/lease", "r+b") as file, mmap.mmap(file.fileno(), 8) as page:
    struct.pack_into("=Q", page, 0, int(time.clock_gettime(time.CLOCK_BOOTTIME) * 1000) + {seconds} * 1000)
"""

# Fills the queue of a stopped systemd, so that sd_notify() blocks.
FILL_NOTIFY_QUEUE = """
import socket
for _ in range(10000):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as sender:
        sender.sendto(b"STATUS=busy", "/run/systemd/notify")
"""


def set_lease(host: Host, seconds: int) -> None:
    host.run(["python3", "-c", PAUSED_CLOCK.format(seconds=seconds)])


@lab_test(tier="ci", conf={"agent_ttl": "10s"}, deadline_s=90)
def test_fleetd_is_restarted(cluster: Cluster) -> None:
    """The lease has its default length: with sanitizers, a restart alone can take 4 s."""
    before = start_all(cluster)
    for host in cluster.hosts:
        host.systemctl("restart", "fleetd")
        cluster.wait_ready(3)
    assert_stays(lambda: lives(cluster.hosts, "leased@*"), 11, "who runs what")
    assert lives(cluster.hosts, "leased@*") == before


@lab_test(tier="long", conf={"agent_ttl": "4s"}, deadline_s=120)
def test_a_host_that_has_not_noticed_its_pause(cluster: Cluster) -> None:
    """Its unit runs elsewhere already, so it gets no time to stop."""
    cluster.wait_voters(3)
    one, unit = cluster.hosts[0], "alone.service"
    service = {"TimeoutStopSec": "2", "ExecStop": "/bin/sh -c 'sleep 1; kill -0 $$MAINPID && touch /root/stopped-in-order'"}
    cluster.ctl(one, "start", write_service(one, unit, {"OnDisconnect": "stop"}, service=service))
    [home] = cluster.wait_active(unit)
    set_lease(home, 100)
    home.cut()
    wait_once_each(cluster.others_of(home), [unit], 30)
    assert home.is_active(unit)
    home.mend()
    wait_until(lambda: lives([home], unit), 20, "the old copy to end", accept=lambda now: not now)
    assert not (home.root / "root/stopped-in-order").exists()
    assert "Was this host paused?" in home.journal("fleetd.service")


@lab_test(tier="ci", conf={"agent_ttl": "4s"}, deadline_s=90)
def test_systemd_hangs_when_the_lease_ends(cluster: Cluster) -> None:
    """As on a host that is out of memory."""
    before = start_all(cluster, service={"Restart": "always", "Slice": "cpu-bound.slice"})
    home = cluster.others_of(cluster.wait_leader())[0]
    job = {"OnDisconnect": "stop", "MachineID": home.machine_id, "RunOnce": "yes"}
    service = {"Type": "oneshot", "TimeoutStopSec": "1"}
    cluster.ctl(home, "start", "--no-block", write_service(home, "memory.service", job, service=service))
    wait_until(lambda: home.show("memory.service", "SubState") == "start", 10, "the job to run")
    assert home.show("memory.service", "ControlGroup").endswith("/_memory.service")
    cluster.ctl(home, "start", write_service(home, "stays.service", {"MachineID": home.machine_id}))
    staying = lives([home], "stays.service", "fleetd.service")
    os.kill(home.pid1, signal.SIGSTOP)
    try:
        assert "BlockingIOError" in home.run(["python3", "-c", FILL_NOTIFY_QUEUE], check=False).stderr
        home.cut()
        wait_once_each(cluster.others_of(home), before, 30)
    finally:
        os.kill(home.pid1, signal.SIGCONT)
    wait_until(lambda: lives([home], "leased@*"), 10, "systemd to notice", accept=lambda now: not now)
    assert_alone(cluster.hosts, before)
    assert lives([home], "stays.service", "fleetd.service") == staying
    home.mend()
    assert "systemd has not stopped memory.service in time" in home.journal("fleet-lease.service")
    wait_until(lambda: home.show("memory.service", "SubState") == "start", 20, "the job to run again")
    wait_until(lambda: cluster.ctl(home, "list-runs", "memory.service").stdout, 10, "its first run",
               accept=lambda text: "interrupted" in text)


@lab_test(tier="long", hosts=1, deadline_s=60)
def test_a_unit_leaves_the_lease_while_another_one_stops(cluster: Cluster) -> None:
    [host] = cluster.hosts
    free = "[Service]\nExecStart=/bin/sleep 600\nTimeoutStopSec=1\n"
    bound = "[Unit]\nBindsTo=fleet-lease.service\nAfter=fleet-lease.service\n" + free
    host.write("/run/systemd/system/quick.service", bound)
    keeps_loaded = "[Unit]\nWants=quick.service\n"
    host.write("/run/systemd/system/slow.service", bound + "KillSignal=SIGCONT\nTimeoutStopSec=50\n" + keeps_loaded)
    host.systemctl("stop", "fleetd")
    set_lease(host, 5)
    host.systemctl("start", "quick.service", "slow.service")
    wait_until(lambda: host.show("quick.service", "ActiveState") == "inactive", 20, "the lease to end")
    host.write("/run/systemd/system/quick.service", free)
    host.systemctl("daemon-reload")
    host.systemctl("start", "quick.service")
    assert host.show("fleet-lease.service", "ActiveState") == "deactivating"
    host.systemctl("kill", "--kill-whom=main", "--signal=KILL", "slow.service")
    wait_until(lambda: host.show("fleet-lease.service", "MainPID") == "0", 20, "the keeper to end")
    assert host.is_active("quick.service")


@lab_test(tier="long", hosts=1, deadline_s=60)
def test_the_keeper_does_not_start_in_time(cluster: Cluster) -> None:
    [host] = cluster.hosts
    drop_in = "/run/systemd/system/fleet-lease.service.d/slow.conf"
    host.write(drop_in, "[Service]\nExecStartPre=/bin/sleep 30\nTimeoutStartSec=1\n")
    host.systemctl("daemon-reload")
    cluster.ctl(host, "start", "--no-block", write_service(host, "alone.service", {"OnDisconnect": "stop"}))
    wait_until(lambda: host.journal("fleet-lease.service").count("timed out"), 20, "three attempts", accept=lambda n: n >= 3)
    wait_until(lambda: " ".join(cluster.ctl(host, "status", "alone.service", check=False).stdout.split()), 10, "the reason",
               accept=lambda text: "the start of fleet-lease.service timed out" in text)
    said = host.journal("fleetd.service")
    assert "no contact to the leader" not in said and "requires did not start" not in said, said
    host.run(["rm", drop_in])
    host.systemctl("daemon-reload")
    cluster.wait_active("alone.service")
    wait_until(lambda: cluster.ctl(host, "status", "--lines=0", "alone.service").stdout, 10, "the reason to go",
               accept=lambda text: "timed out" not in text)


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_the_lease_ends_without_a_bound_unit(cluster: Cluster) -> None:
    [host] = cluster.hosts
    set_lease(host, 2)
    assert host.run(["/usr/libexec/fleet-lease"], check=False).returncode == 1


@lab_test(tier="ci", conf={"agent_ttl": "60s"}, deadline_s=60)  # The lease must outlast the stop of fleetd.
def test_a_drop_in_of_an_older_fleetd(cluster: Cluster) -> None:
    """What runs since before an upgrade is to stop as thoroughly as what is started after it."""
    before = start_all(cluster, service={"KillMode": "none"})
    one = cluster.hosts[0]
    [unit, *_] = sorted(of_host(before, one))
    path = f"/run/systemd/system/{unit}.d/50-fleet.conf"
    older = "".join(line.replace(" form=2", "") + "\n" for line in one.read(path).splitlines()
                    if not line.startswith(("KillMode", "FinalKillSignal")))
    one.systemctl("stop", "fleetd")  # One that runs would put it right.
    one.write(path, older)
    one.systemctl("daemon-reload")
    assert one.show(unit, "KillMode") == "none"  # Else this test shows nothing.
    one.systemctl("start", "fleetd")
    wait_until(lambda: one.show(unit, "KillMode"), 20, "systemd to know better", accept=lambda mode: mode == "control-group")
    assert lives(cluster.hosts, "leased@*") == before
