# SPDX-License-Identifier: Apache-2.0
"""What only a real machine has: memory limits, DHCP, a firewall, a clock and a boot. One VM votes beside two hosts."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import sys
from pathlib import Path

import lab as lab_module
import vm_image
from kernel import cgroup_processes
from lab import Lab, start_time, wait_until
from testing import Needs, lab_test
from vm import ROUTER
from vm_fleet import DEADLINE_S

SHARED = True
NEEDS = Needs(hosts=2, vms=1)


@lab_test(long=True, deadline_s=1200)
def test_it_is_a_debian_13_server(lab: Lab) -> None:
    [vm] = lab.vms
    assert "deb13" in vm.run(["uname", "-r"]).stdout and vm.run(["hostname"]).stdout == f"{vm.name}\n"
    assert vm.read("/etc/machine-id") == f"{vm.machine_id}\n"
    assert {"cpu", "io", "memory", "pids"} <= set(vm.read("/sys/fs/cgroup/cgroup.controllers").split())
    assert vm.systemctl("is-system-running", check=False).stdout == "running\n", vm.systemctl("--failed").stdout
    assert all(vm.is_active(f"systemd-{name}") for name in ("networkd", "resolved", "timesyncd", "logind"))
    assert f"proto dhcp src {vm.ip} " in vm.run(["ip", "route"]).stdout
    assert vm.run(["sh", "-c", 'cat; echo "$1" >&2; exit 3', "-", "it's $HOME"], check=False, input="in").stderr == "it's $HOME\n"


@lab_test(long=True, deadline_s=300)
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


@lab_test(long=True, deadline_s=120)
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
