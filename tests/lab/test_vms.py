# SPDX-License-Identifier: Apache-2.0
"""What only a real machine has: memory limits, DHCP, a firewall, a clock and a boot. One VM votes beside two hosts."""

from __future__ import annotations

import contextlib
import json
import os
import socket
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path

import lab as lab_module
import patience
import vm_image
from containers import page, podman, write_quadlet
from fleet import PORT, Cluster, write_service
from kernel import cgroup_processes
from lab import VM, Host, Lab, start_time, wait_until
from testing import Needs, lab_test
from vm import ROUTER, serve_addresses
from vm_fleet import DEADLINE_S, install_package, network_examples
from witness import assert_stays, fleetd_pid, lives

TOPIC = "vms"
SHARED = True
NEEDS = Needs(hosts=2, vms=1)
AGENT_TTL_S = 10
LEASE_S = 9
MARGIN_S = 2  # That systemd may need beyond a unit's stop time.

# Appends the time to a file, five times a second. It ignores SIGTERM.
BEAT = """import signal, sys, time
signal.signal(signal.SIGTERM, signal.SIG_IGN)
with open(sys.argv[1], "w", 1) as file:
    while True:
        print(time.time(), file=file)
        time.sleep(0.2)
"""

# Takes memory until the page cache is nearly gone. The last megabytes go to a child, which is replaced if the kernel kills it.
HOG = """import os, signal, time
def free_kb(*keys):
    return sum(int(line.split()[1]) for line in open("/proc/meminfo") if line.startswith(keys))
taken = []
while free_kb("MemAvailable") > 30_000:
    taken.append(b"x" * (8 << 20))
end = time.monotonic() + {seconds}
while time.monotonic() < end:
    if os.fork() == 0:
        os.write(os.open("/proc/self/oom_score_adj", os.O_WRONLY), b"1000")
        while time.monotonic() < end:
            if free_kb("Active(file)", "Inactive(file)") > 7000:
                taken.append(b"x" * (256 << 10))
            time.sleep(0.02)
        os._exit(0)
    os.wait()
"""


def afresh(cluster: Cluster) -> tuple[VM, Host, Host]:
    """Leaves three voters without units. Returns the VM, the leader, and the third host."""
    [vm] = cluster.lab.vms
    cluster.wait_ready(3, DEADLINE_S)
    cluster.wait_voters(3, DEADLINE_S)
    cluster.ctl(cluster.hosts[0], "destroy", "*", timeout=DEADLINE_S)
    if cluster.wait_leader(deadline_s=DEADLINE_S) is vm:
        vm.systemctl("restart", "fleetd")
        cluster.wait_ready(3, DEADLINE_S)
    leader = cluster.wait_leader(vm, DEADLINE_S)
    return vm, leader, next(host for host in cluster.others_of(vm) if host is not leader)


def start_on(cluster: Cluster, vm: VM, path: str) -> None:
    """Starts a file of the first host on the VM, from where it may move. On a busy computer, that can take several attempts."""
    others = [host.name for host in cluster.others_of(vm)]
    cluster.ctl(cluster.hosts[0], "cordon", *others)
    try:
        cluster.ctl(cluster.hosts[0], "start", "--no-block", path)
        assert cluster.wait_active(Path(path).name, deadline_s=DEADLINE_S) == [vm]
    finally:
        cluster.ctl(cluster.hosts[0], "uncordon", *others)


def write_beating(cluster: Cluster, name: str, stop_s: int, xfleet: Mapping[str, str] = {"OnDisconnect": "stop"}) -> str:
    cluster.hosts[0].write("/root/units/beat.py", BEAT)
    return write_service(cluster.hosts[0], name, xfleet, "/usr/bin/python3 -S %Y/beat.py /run/%n.beats",
                         {"TimeoutStopSec": str(stop_s)})


def beats(host: Host, unit: str) -> list[float]:
    return [float(line) for line in host.run(["cat", f"/run/{unit}.beats"], check=False).stdout.split()]


def busybox_image(vm: VM) -> str:
    """An image with only /busybox, and the web page /www/index.html."""
    name = "localhost/box:1"
    if vm.run(["test", "-e", "/root/box.tar"], check=False).returncode != 0:
        vm.write("/root/www/index.html", "hello\n")
        vm.run(["tar", "-cf", "/root/box.tar", "-C", "/usr/bin", "busybox", "-C", "/root", "www"])
        podman(vm, "import", "/root/box.tar", name)
    return name


def status_of(cluster: Cluster, asked: Host, *units: str) -> str:
    return " ".join(cluster.ctl(asked, "status", *units, check=False).stdout.split())


def problems(cluster: Cluster, asked: Host) -> list[dict[str, str]]:
    return list(json.loads(cluster.ctl(asked, "status", "-o", "json", check=False).stdout or "{}").get("problems", []))


@contextlib.contextmanager
def staying_on(cluster: Cluster, vm: VM) -> Iterator[None]:
    """A unit runs on the VM meanwhile. It is not restarted, never starts elsewhere, and the machine is never lost."""
    def losses() -> str:
        return cluster.ctl(cluster.hosts[0], "events", "--kind=machine.lost", f"--machine={vm.name}").stdout

    start_on(cluster, vm, write_service(cluster.hosts[0], "steady.service", execstart="/bin/sleep infinity",
                                        service={"ExecStartPre": "/bin/touch /run/steady.ran"}))
    for host in cluster.others_of(vm):
        host.run(["rm", "-f", "/run/steady.ran"])
    before, lost = lives([vm], "steady.service"), losses()
    yield
    assert not [host for host in cluster.others_of(vm) if (host.root / "run/steady.ran").exists()], "the unit ran twice"
    assert before and lives([vm], "steady.service") == before and losses() == lost


# --- The lab keeps its promises ---------------------------------------------------------------------------------------


@lab_test(tier="long", deadline_s=1200)
def test_it_is_a_debian_13_server(lab: Lab) -> None:
    [vm] = lab.vms
    assert "deb13" in vm.run(["uname", "-r"]).stdout and vm.run(["hostname"]).stdout == f"{vm.name}\n"
    assert vm.read("/etc/machine-id") == f"{vm.machine_id}\n"
    assert {"cpu", "io", "memory", "pids"} <= set(vm.read("/sys/fs/cgroup/cgroup.controllers").split())
    assert vm.systemctl("is-system-running", check=False).stdout == "running\n", vm.systemctl("--failed").stdout
    assert all(vm.is_active(f"systemd-{name}") for name in ("networkd", "resolved", "timesyncd", "logind"))
    assert f"proto dhcp src {vm.ip} " in vm.run(["ip", "route"]).stdout
    assert vm.run(["sh", "-c", 'cat; echo "$1" >&2; exit 3', "-", "it's $HOME"], check=False, input="in").stderr == "it's $HOME\n"


@lab_test(tier="long", deadline_s=300)
def test_it_has_no_way_out(lab: Lab) -> None:
    """Its only interface is on the switch, and the switch's network namespace is connected to nothing else."""
    def on_switch(*arguments: str) -> list[dict[str, str]]:
        return list(json.loads(subprocess.run(["nsenter", f"--net=/proc/{lab.keeper_pid}/ns/net", "ip", "-json", *arguments],
                                              check=True, capture_output=True).stdout))

    def connects(address: str, port: int) -> bool:
        return vm.run(["busybox", "nc", "-w", "10", address, str(port), "-e", "true"], check=False).returncode == 0

    [vm] = lab.vms
    assert vm.run(["ls", "/sys/class/net"]).stdout.split() == ["eth0", "lo"]
    assert {link["ifname"] for link in on_switch("link") if "UP" in link["flags"]} == {"lo", "br0", *(h.name for h in lab.hosts)}
    assert {route["dst"] for family in ("-4", "-6") for route in on_switch(family, "route")} <= {"10.77.0.0/24", "fe80::/64"}
    for pid in cgroup_processes(vm.cgroup) | cgroup_processes(lab.cgroup / "dhcp"):
        assert os.path.samefile(f"/proc/{pid}/ns/net", f"/proc/{lab.keeper_pid}/ns/net")
    # With QEMU's user-mode networking, the router's address would lead to this machine's loopback.
    with socket.create_server(("127.0.0.1", 0)) as server:
        assert not connects(ROUTER, server.getsockname()[1])
    lab.node1.run(["systemd-run", "--quiet", "--unit=listener", "python3", "-m", "http.server", "--bind", lab.node1.ip, "8000"])
    wait_until(lambda: connects(lab.node1.ip, 8000), DEADLINE_S, "the VM to reach a host of the lab")
    lab.node1.systemctl("stop", "listener")


@lab_test(tier="long", deadline_s=120)
def test_nothing_is_left_after_a_kill(lab: Lab) -> None:
    directory = Path(f"{lab.dir}-killed")
    script = (f"import sys; sys.path.insert(0, {str(Path(lab_module.__file__).parent)!r})\nfrom lab import Lab, Path\n"
              f"Lab(0, directory=Path({str(directory)!r}), vms=1, vm_image=Path({str(vm_image.built())!r}))")

    def processes() -> set[int]:
        other = Lab.attach(directory)
        return cgroup_processes(other.node1.cgroup) | cgroup_processes(other.cgroup / "dhcp")

    with subprocess.Popen([sys.executable, "-B", "-c", script]) as owner:
        try:
            pids = wait_until(processes, 60, "QEMU, ssh, socat and dnsmasq", accept=lambda found: len(found) == 4)
        finally:
            owner.kill()
    wait_until(lambda: not directory.exists(), 30, "the janitor to clean up")
    assert not any(start_time(pid) for pid in pids) and not list(lab.cgroup.parent.glob(f"{directory.name}*"))


# --- fleetctl check-host ----------------------------------------------------------------------------------------------


def findings(vm: VM) -> dict[str, str]:
    """The checks that are not ok, with their states."""
    done = vm.run(["fleetctl", "check-host", "-o", "json"], check=False)
    found = [check for check in json.loads(done.stdout)["checks"] if check["state"] != "ok"]
    assert all(check["remedy"] for check in found) and done.returncode == any(check["state"] == "unfit" for check in found), done
    return {check["name"]: check["state"] for check in found}


@lab_test(tier="long", deadline_s=1200)
def test_check_host_before_the_join(lab: Lab) -> None:
    [vm] = lab.vms
    assert lab.build is not None
    install_package([vm], lab.build)
    found = findings(vm)
    assert found.pop("clock") == "warning"  # The lab has no time server.
    assert found.keys() <= {"member", "cluster-port", "machine-id", "announced-ports", "names"}, found
    assert set(found.values()) == {"unchecked"}, found


@lab_test(tier="long", deadline_s=1200)
def test_check_host_and_a_container_behind_ufw(cluster: Cluster) -> None:
    def unfit() -> set[str]:
        return {name for name, state in findings(vm).items() if state == "unfit"}

    vm, leader, _ = afresh(cluster)
    vm.set_clock()
    cluster.ctl(leader, "start", write_quadlet(leader, "web.container", f"Image={busybox_image(vm)}", "StopSignal=KILL",
                                               "Exec=/busybox httpd -f -p 8080 -h /www", "[X-Fleet]", "Announce=8080"),
                timeout=2 * DEADLINE_S)
    wait_until(lambda: page(leader, f"{vm.ip}:8080"), DEADLINE_S, "the container to respond")
    assert findings(vm).keys() <= {"clock"}, vm.run(["fleetctl", "check-host"], check=False).stdout
    try:
        vm.run(["ufw", "--force", "enable"])
        assert unfit() == {"cluster-port", "firewall", "announced-ports", "dynamic-ports", "forwarding"}, \
            vm.run(["fleetctl", "check-host"], check=False).stdout
        assert not page(leader, f"{vm.ip}:8080")
        vm.run(["sh", "-ec", *network_examples("ufw")], timeout=60)
        assert not unfit() and page(leader, f"{vm.ip}:8080") == "hello"
    finally:
        vm.run(["ufw", "disable"])


@lab_test(tier="long", deadline_s=1200)
def test_check_host_has_a_remedy_for_apparmor_and_no_new_privileges(cluster: Cluster) -> None:
    vm, _, _ = afresh(cluster)
    runc = vm.run(["sh", "-c", "command -v runc"]).stdout.strip()
    vm.run(["mv", runc, f"{runc}.away"])
    try:
        assert "cannot signal each other" in vm.run(["fleetctl", "check-host"], check=False, timeout=DEADLINE_S).stdout
    finally:
        vm.run(["mv", f"{runc}.away", runc])
    assert "container" not in findings(vm)


@lab_test(tier="long", deadline_s=1200)
def test_processes_with_no_new_privileges_can_signal_each_other(cluster: Cluster) -> None:
    vm, leader, _ = afresh(cluster)
    program = "Exec=/busybox sh -c '/busybox sleep 999 & kill $$! && exec /busybox httpd -f -p 8080 -h /www'"
    cluster.ctl(leader, "start", write_quadlet(leader, "web.container", f"Image={busybox_image(vm)}", "StopSignal=KILL",
                                               "NoNewPrivileges=true", program, "[X-Fleet]", "Announce=8080"),
                timeout=2 * DEADLINE_S)
    wait_until(lambda: page(leader, f"{vm.ip}:8080"), DEADLINE_S, "the container to respond")


# --- Memory -----------------------------------------------------------------------------------------------------------


@lab_test(tier="long", deadline_s=1500)
def test_memory_max(cluster: Cluster) -> None:
    vm, leader, _ = afresh(cluster)
    take = "busybox dd if=/dev/zero of=/dev/null bs=90M count=1"
    units = {
        "hog.service": write_service(leader, "hog.service", {"MachineID": vm.machine_id}, f"/bin/{take}", {"MemoryMax": "60M"}),
        "box.service": write_quadlet(leader, "box.container", f"Image={busybox_image(vm)}", f"Exec=/{take}", "Network=none",
                                     "[Service]", "MemoryMax=60M", "[X-Fleet]", f"MachineID={vm.machine_id}")}

    def reason_of(unit: str) -> str:
        return "".join(problem["reason"] for problem in problems(cluster, leader) if problem.get("unit") == unit)

    def names_it(text: str) -> bool:
        return "killed by the OOM killer" in text and "MemoryMax=60M" in text

    for unit, path in units.items():
        cluster.ctl(leader, "start", "--no-block", path)
        wait_until(lambda: reason_of(unit), 2 * DEADLINE_S, f"{unit} to fail")
        assert f"oom_memcg=/system.slice/{unit}" in vm.run(["dmesg"]).stdout, reason_of(unit)
    for unit in units:
        wait_until(lambda: reason_of(unit), 60, f"the problem of {unit}", accept=names_it)
        wait_until(lambda: cluster.ctl(leader, "events", "--kind=unit.crashed", unit).stdout, 30, "the event", accept=names_it)
        assert names_it(status_of(cluster, leader, "--lines=0", unit)), status_of(cluster, leader, unit)


@lab_test(tier="long", deadline_s=900)
def test_a_unit_takes_all_memory_of_a_voter(cluster: Cluster) -> None:
    def stalled_s() -> float:
        return int(vm.read("/proc/pressure/memory").split()[4].removeprefix("total=")) / 1e6

    def has_ended() -> bool:
        return any(unit.name == "hog.service" and unit.sub in ("exited", "failed") for unit in cluster.units(leader))

    seconds = 120
    vm, leader, third = afresh(cluster)
    vm.set_clock()
    leader.write("/root/units/hog.py", HOG.format(seconds=seconds))
    hog = write_service(leader, "hog.service", {"MachineID": vm.machine_id}, "/usr/bin/python3 -S %Y/hog.py",
                        {"OOMPolicy": "continue", "RemainAfterExit": "yes"})
    with staying_on(cluster, vm):
        start_on(cluster, vm, write_beating(cluster, "alone.service", 3))
        pid, before_s, states = fleetd_pid(vm), stalled_s(), Counter[str]()
        vm.limit_disk(100)
        try:
            cluster.ctl(leader, "start", "--no-block", hog)
            begin = patience.now()
            while not has_ended():
                cluster.ctl(third, "set-credential", "counter", input=str(states.total()))
                states[cluster.state_of(vm, leader)] += 1
                assert_stays(lambda: lives([leader, third], "steady.service"), 1, "who runs the unit")
        finally:
            vm.limit_disk(0)
        print(f"       {states.total()} writes; states: {dict(states)}; stalled for memory: {stalled_s() - before_s:.0f} s")
        assert patience.now() - begin + patience.stalled_s() >= seconds and stalled_s() - before_s > 1
    assert fleetd_pid(vm) == pid
    for host in (leader, third):  # The lease may have ended.
        assert all(beat > beats(vm, "alone.service")[-1] for beat in beats(host, "alone.service")[:1])


# --- Addresses and clocks ---------------------------------------------------------------------------------------------


@lab_test(tier="long", deadline_s=900)
def test_dhcp_gives_a_running_voter_a_new_address(cluster: Cluster) -> None:
    vm, leader, third = afresh(cluster)
    with staying_on(cluster, vm):
        pid = fleetd_pid(vm)
        vm.change_address("10.77.0.23")
        wait_until(lambda: cluster.ctl(leader, "list-members", "--fields=address").stdout, DEADLINE_S,
                   "Raft to have the new address", accept=lambda members: f"{vm.ip}:{PORT}" in members)
        wait_until(lambda: status_of(cluster, leader), DEADLINE_S, "three voters",
                   accept=lambda text: "survives the loss of 1" in text and "unreachable" not in text)
        assert fleetd_pid(vm) == pid

        third.systemctl("stop", "fleetd")
        try:
            wait_until(lambda: cluster.ctl(leader, "set-credential", "moved", input="yes"), DEADLINE_S, "a write with its vote")
            wait_until(lambda: status_of(cluster, leader), DEADLINE_S, "only two voters to count",
                       accept=lambda text: "cannot survive the loss" in text)
        finally:
            third.systemctl("start", "fleetd")
        cluster.wait_ready(3, DEADLINE_S)

        vm.systemctl("stop", "fleetd")
        try:
            wait_until(lambda: cluster.state_of(vm) == "stopped", DEADLINE_S, "the leader to find the stand-in")
            assert_stays(lambda: lives([leader, third], "steady.service"), 2 * AGENT_TTL_S, "who runs the unit")
        finally:
            vm.systemctl("start", "fleetd")


def overlap_after_a_pause(cluster: Cluster, unit: str, stop_s: int, is_cut: bool) -> float:
    """Pauses the VM until the unit runs elsewhere. Returns for how long the old copy then runs, by the VM's own clock."""
    vm, leader, third = afresh(cluster)
    start_on(cluster, vm, write_beating(cluster, unit, stop_s))
    wait_until(lambda: beats(vm, unit), DEADLINE_S, "the unit to run")
    paused = float(vm.run(["date", "+%s.%N"]).stdout)
    vm.freeze()
    try:
        wait_until(lambda: lives([leader, third], unit), DEADLINE_S, "the unit to run elsewhere")
        if is_cut:
            vm.cut()
    finally:
        vm.thaw()
    try:
        # In the VM, because polling from outside would slow it down.
        vm.run(["sh", "-c", 'while [ -e "/sys/fs/cgroup/system.slice/$0" ]; do sleep 1; done', unit])
    finally:
        vm.mend()
        vm.set_clock()
    overlap_s = beats(vm, unit)[-1] - paused
    print(f"       both copies ran for {overlap_s:.1f} s")
    cluster.ctl(leader, "kill", "--signal=KILL", unit, check=False)  # It would use up its stop time.
    return overlap_s


@lab_test(tier="long", deadline_s=600)
def test_a_paused_machine_hears_from_the_leader(cluster: Cluster) -> None:
    """The old copy gets no time to stop."""
    assert overlap_after_a_pause(cluster, "paused.service", stop_s=15, is_cut=False) < 15


@lab_test(tier="long", deadline_s=600)
def test_a_paused_machine_is_cut_off(cluster: Cluster) -> None:
    assert overlap_after_a_pause(cluster, "cut.service", stop_s=3, is_cut=True) < LEASE_S + 3 + MARGIN_S


@lab_test(tier="long", deadline_s=900)
def test_a_clock_two_years_ahead(cluster: Cluster) -> None:
    def about_clocks() -> list[dict[str, str]]:
        return [problem for problem in problems(cluster, third) if "clock" in problem["reason"]]

    vm, leader, third = afresh(cluster)
    with staying_on(cluster, vm):
        vm.set_clock(730 * 86400)
        try:
            wait_until(about_clocks, 60, "a problem", accept=lambda found: vm.machine_id in str(found) and "ahead" in str(found))
            leader.systemctl("restart", "fleetd")  # The VM rejects the certificates of new connections.
            wait_until(lambda: cluster.state_of(vm, third) == "hung", DEADLINE_S, "the machine to be hung")
            assert_stays(lambda: lives([leader, third], "steady.service"), 2 * AGENT_TTL_S, "who runs the unit")
            assert about_clocks() and "remove-machine" not in status_of(cluster, third), status_of(cluster, third)
            year = vm.run(["date", "+%Y"]).stdout.strip()
            wait_until(lambda: cluster.status(vm), DEADLINE_S, "the host to name its own date",
                       accept=lambda text: f"clock shows {year}" in text and "fleetctl join" not in text)
        finally:
            vm.set_clock()
        cluster.wait_ready(3, DEADLINE_S)
        wait_until(lambda: "730d" not in str(about_clocks()), DEADLINE_S, "the end of the problem")


# --- Boots ------------------------------------------------------------------------------------------------------------


@lab_test(tier="long", deadline_s=900)
def test_dhcp_responds_late(cluster: Cluster) -> None:
    vm, _, _ = afresh(cluster)
    vm.shut_down()
    serve_addresses(cluster.lab, but=[vm])
    try:
        vm.boot_begin()
        vm.wait_shell()
        wait_until(lambda: cluster.status(vm), DEADLINE_S, "fleetd to wait", accept=lambda text: "waiting for an address" in text)
    finally:
        serve_addresses(cluster.lab)
        vm.renew_address()
    cluster.wait_ready(3, DEADLINE_S)
    assert vm.show("fleetd.service", "NRestarts") == "0"


@lab_test(tier="long", deadline_s=900)
def test_the_directory_of_files_is_mounted_late(cluster: Cluster) -> None:
    def is_only_the_disk_missing() -> bool:
        """fleetd waits for it, or has started the unit without it."""
        jobs = {unit: state for _, unit, _, state in map(str.split, vm.systemctl("list-jobs", "--no-legend").stdout.splitlines())}
        return [unit for unit in jobs if jobs[unit] == "running"] == ["slow-disk.service"] and (
            "fleetd.service" in jobs or vm.is_active("reader.service"))

    vm, leader, _ = afresh(cluster)
    leader.write("/root/units/page.txt", "hello\n")
    cluster.ctl(leader, "start", write_service(leader, "reader.service", {"MachineID": vm.machine_id},
                                               "/bin/sh -c 'while cat %Y/page.txt >>/run/read; do sleep 1; done; exit 1'"),
                timeout=DEADLINE_S)
    vm.run(["mkdir", "/srv/disk"])
    vm.write("/etc/systemd/system/slow-disk.service", "[Unit]\nDefaultDependencies=no\n"
             "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh -c 'mkfifo /run/disk; cat /run/disk'\n")
    vm.write("/etc/fstab", "/srv/disk /var/lib/fleet-files none bind,nofail,x-systemd.requires=slow-disk.service 0 0\n")
    vm.shut_down()
    vm.boot_begin()
    vm.wait_shell()
    wait_until(is_only_the_disk_missing, DEADLINE_S, "the boot to wait for the disk")
    assert not vm.is_active("fleetd.service"), "fleetd has started before the mount"
    vm.run(["tee", "/run/disk"], input="")
    wait_until(lambda: vm.is_active(r"var-lib-fleet\x2dfiles.mount"), DEADLINE_S, "the mount")
    vm.run(["truncate", "--size=0", "/run/read"])
    wait_until(lambda: vm.run(["journalctl", "-b", "-u", "reader.service"]).stdout + vm.read("/run/read"), DEADLINE_S,
               "the unit to read its file", accept=lambda text: text.count("hello") >= 3 or "No such file" in text)
    assert "No such file" not in vm.run(["journalctl", "-b", "-u", "reader.service"]).stdout
    assert vm.run(["find", "/srv/disk", "-name", "page.txt"]).stdout
