# SPDX-License-Identifier: Apache-2.0
"""A host that is a virtual machine. It has its own kernel, cgroup controllers, clock and page cache, and uses DHCP.

QEMU emulates it in software. Its only network device is a tap on the lab's switch. Commands reach it by ssh over a serial port,
so they depend on neither its address nor its firewall. QEMU, ssh and dnsmasq run in the lab's cgroup and network namespace.
"""

from __future__ import annotations

import json
import shlex
import socket
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from host import HOST_ENVIRONMENT, Host
from kernel import REMOVE_DEADLINE_S, LabError, cgroup_end, is_running, process_record, run_ip, wait_until

if TYPE_CHECKING:
    from lab import Lab

ROUTER = "10.77.0.254"  # The switch's own address. It serves DHCP, and has no route to anywhere else.
MEMORY_MB = 1024
SLOWDOWN = 10  # The factor by which a command may take longer than on another host.
BOOT_DEADLINE_S = 600.0
# Most of these save time in emulation. With "tsc=reliable", the kernel keeps its clock source on a busy computer. Without
# periodic writeback, a power cut loses what was not synced, however slow the test is.
KERNEL_OPTIONS = ("console=ttyS0 quiet panic=-1 net.ifnames=0 tsc=reliable nokaslr norandmaps mitigations=off nowatchdog "
                  "init_on_alloc=0 rodata=off cryptomgr.notests=1 sysctl.vm.dirty_writeback_centisecs=0")
SECURITY_OPTIONS = "audit=0 lsm=landlock,yama,apparmor"  # Unless the image has a file "options".


def in_lab(lab: Lab, group: Path, argv: Sequence[str | Path]) -> list[str]:
    """The command that runs 'argv' in the switch's network namespace and in a cgroup of the lab."""
    group.mkdir(exist_ok=True)
    return ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(group),
            "nsenter", f"--net=/proc/{lab.keeper_pid}/ns/net", "--", *map(str, argv)]


def serve_addresses(lab: Lab, but: Sequence[VM] = ()) -> None:
    """Starts or restarts the DHCP server. It gives each VM its 'ip', and does not respond to those in 'but'."""
    cgroup_end(lab.cgroup / "dhcp", REMOVE_DEADLINE_S)
    run_ip(f"address replace {ROUTER}/24 dev br0\n", lab.keeper_pid)
    result = subprocess.run(in_lab(lab, lab.cgroup / "dhcp", [
        "dnsmasq", "--conf-file=/dev/null", "--user=root", "--pid-file=", f"--log-facility={lab.dir}/dhcp.log", "--port=0",
        "--interface=br0", "--leasefile-ro", "--no-ping", "--dhcp-authoritative", "--dhcp-range=10.77.0.0,static,infinite",
        *(f"--dhcp-host={vm.mac},{'ignore' if vm in but else vm.ip}" for vm in lab.vms)]), text=True, capture_output=True)
    if result.returncode != 0:
        raise LabError(result.stderr.strip())


class VM(Host):
    """Like a Host, but its files and processes are out of this machine's sight: it has no root, data_dir or pid1.

    A power cut loses all that was not synced. A VM that reboots itself stays off until boot().
    """

    @property
    def is_up(self) -> bool:
        return is_running(self.lab.keeper) and is_running(self.process)

    @property
    def pid1(self) -> int:
        raise LabError(f"{self.name} is a virtual machine: reach its files and processes with run()")

    @property
    def mac(self) -> str:
        return f"02:fd:77:00:00:{self.number:02x}"

    def _socket(self, purpose: str) -> Path:
        return self.lab.dir / f"{self.name}.{purpose}"

    def make(self, image: Path) -> None:
        """Creates its disk and its port of the switch."""
        self.dir.mkdir()
        for name in ("kernel", "initrd", "options"):
            (self.dir / name).symlink_to(image / name)
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", image / "disk", self.dir / "disk"],
                       check=True)
        run_ip(f"tuntap add {self.name} mode tap\nlink set {self.name} master br0\n", self.lab.keeper_pid)

    # Running things in it.

    def _ssh(self, *options: str) -> list[str]:
        return ["ssh", "-F", "none", "-T", "-S", str(self._socket("ssh")), *options, f"root@{self.name}"]

    def command(self, argv: Sequence[str | Path]) -> list[str]:
        variables = " ".join(f"{name}={shlex.quote(value)}" for name, value in (HOST_ENVIRONMENT | self.environment).items())
        # Without the shared connection, ssh would look for the host on this machine's network.
        return [*self._ssh("-oProxyCommand=false"), f"export {variables}; exec {shlex.join(map(str, argv))}"]

    def _network_command(self, argv: Sequence[str]) -> list[str]:
        return self.command(argv)

    def popen(self, argv: Sequence[str | Path], **options: Any) -> subprocess.Popen[str]:
        variables = [f"{name}={value}" for name, value in options.pop("env", {}).items()]
        return super().popen(["env", *variables, *argv] if variables else argv, **options)

    def run(self, argv: Sequence[str | Path], check: bool = True, timeout: float = 30,
            input: str | None = None) -> subprocess.CompletedProcess[str]:
        return super().run(argv, check, timeout * SLOWDOWN, input)

    def _is_before_exec(self, pid: int) -> bool:
        return False  # Its /proc is not visible from here.

    def _ask_bus(self, patterns: Sequence[str], properties: Sequence[str]) -> None:
        """Its bus cannot be reached from outside."""

    def journal(self, unit: str | None = None, lines: int = 200) -> str:
        """Of a VM that does not respond, the end of its console instead."""
        try:
            return self.run(["journalctl", "-q", "-o", "short-precise", "-n", str(lines), *(["-u", unit] if unit else [])],
                            timeout=6).stdout
        except subprocess.SubprocessError:
            return self._console()

    def write(self, path: str, text: str, mode: int = 0o644) -> None:
        self._need_up()
        super().write(path, text, mode)

    def install(self, source: Path, path: str, mode: int = 0o755) -> None:
        self._need_up()
        with open(source, "rb") as file:
            subprocess.run(self.command(["install", "-D", f"--mode={mode:o}", "/dev/stdin", path]), stdin=file, check=True)

    def _need_up(self) -> None:
        if not self.is_up:
            raise LabError(f"{self.name} is not running")

    # Power.

    def _spawn(self, argv: Sequence[str | Path]) -> int:
        # In a session of its own, it gets a share of the processors that does not shrink with the number of others' processes.
        with open(self.dir / "console.log", "ab") as console:
            self._supervisors.append(subprocess.Popen(in_lab(self.lab, self.cgroup, argv), start_new_session=True,
                                                      stdin=subprocess.DEVNULL, stdout=console, stderr=console))
        return self._supervisors[-1].pid

    def boot_begin(self) -> None:
        if self.is_up:
            raise LabError(f"{self.name} is running already")
        self._gone()
        self._set_port("down" if self.is_cut else "up")
        options = (self.dir / "options").read_text() if (self.dir / "options").exists() else SECURITY_OPTIONS
        self.process = process_record(self._spawn([
            "qemu-system-x86_64", "-accel", "tcg,tb-size=512", "-machine", "q35,smbus=off,sata=off,i8042=off", "-cpu", "qemu64",
            "-m", str(MEMORY_MB), "-nodefaults", "-no-user-config", "-display", "none", "-no-reboot",
            "-kernel", self.dir / "kernel", "-initrd", self.dir / "initrd",
            "-append", f"{KERNEL_OPTIONS} {options} systemd.hostname={self.name} systemd.machine_id={self.machine_id}",
            "-drive", f"file={self.dir}/disk,if=virtio,id=disk,cache=unsafe", "-device", "virtio-rng-pci",
            "-netdev", f"tap,id=switch,ifname={self.name},script=no,downscript=no",
            "-device", f"virtio-net-pci,netdev=switch,mac={self.mac},romfile=",
            "-chardev", f"socket,id=shell,path={self._socket('shell')},server=on,wait=off",
            "-device", "virtio-serial-pci,max_ports=2", "-device", "virtserialport,chardev=shell,name=lab",
            "-serial", "stdio", "-qmp", f"unix:{self._socket('qmp')},server=on,wait=off"]))
        self.lab.save()
        self._wait_for_socket("shell")
        # A command to an idle VM can hang until the next message arrives on the serial port; the cause is not known. The
        # keepalives send that message. They never end the connection, because a test may pause the VM.
        self._spawn(self._ssh("-M", "-N", f"-oProxyCommand=socat - UNIX-CONNECT:{self._socket('shell')}", "-oBatchMode=yes",
                              "-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null", "-oLogLevel=ERROR",
                              "-oServerAliveInterval=5", "-oServerAliveCountMax=1000000"))

    def _wait_for_socket(self, purpose: str) -> None:
        wait_until(lambda: self._socket(purpose).exists() or any(process.poll() is not None for process in self._supervisors),
                   BOOT_DEADLINE_S, f"{self.name} to boot")
        if not self._socket(purpose).exists():
            raise LabError(f"{self.name} does not boot: {self._console()}")

    def wait_shell(self) -> None:
        """After boot_begin(): waits until the VM runs commands, which is before the end of its boot."""
        self._wait_for_socket("ssh")

    def boot_finish(self) -> None:
        self.wait_shell()
        self._load_filter()
        self._wait_booted()

    def _wait_booted(self) -> None:
        state = self.systemctl("is-system-running", "--wait", check=False, timeout=BOOT_DEADLINE_S / SLOWDOWN)
        if state.stdout.strip() not in ("running", "degraded"):
            raise LabError(f"{self.name} is {state.stdout.strip()!r} after booting: {state.stderr.strip()}")

    def power_cut(self) -> None:
        self._need_up()
        self._gone()

    def shut_down(self) -> None:
        self.systemctl("--no-block", "poweroff", check=False)
        wait_until(lambda: not self.is_up, BOOT_DEADLINE_S, f"{self.name} to be off")
        self._gone()

    def _unplug(self) -> None:
        cgroup_end(self.cgroup, REMOVE_DEADLINE_S)
        for process in self._supervisors:
            process.wait(REMOVE_DEADLINE_S)
        self._supervisors = []
        for purpose in ("shell", "ssh", "qmp"):
            self._socket(purpose).unlink(missing_ok=True)

    # The hypervisor.

    def _tell_qemu(self, command: str, **arguments: Any) -> None:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self._socket("qmp")))
            for request in ({"execute": "qmp_capabilities"}, {"execute": command, "arguments": arguments}):
                connection.sendall(json.dumps(request).encode())
            responses = (message for message in map(json.loads, connection.makefile()) if {"return", "error"} & message.keys())
            _, response = next(responses), next(responses)
        if "error" in response:
            raise LabError(f"QEMU refuses {command}: {response['error']['desc']}")

    def freeze(self) -> None:
        """Pauses the VM. Its clocks stop, and its network stack, too."""
        self._tell_qemu("stop")

    def thaw(self) -> None:
        self._tell_qemu("cont")

    def limit_disk(self, operations_per_s: int) -> None:
        """0 ends the limit."""
        self._tell_qemu("block_set_io_throttle", device="disk", iops=operations_per_s, iops_rd=0, iops_wr=0,
                        bps=0, bps_rd=0, bps_wr=0)

    # Its clock and its address.

    def set_clock(self, ahead_s: float = 0) -> None:
        """Relative to this machine's clock. The lab has no time server that would correct it."""
        self.run(["date", "--set", f"@{time.time() + ahead_s:.3f}"])

    def change_address(self, ip: str) -> None:
        """The DHCP server gives the running VM another address."""
        self.ip = ip
        self.lab.save()
        serve_addresses(self.lab)
        self.renew_address()

    def renew_address(self) -> None:
        self.run(["networkctl", "reconfigure", "eth0"])
        wait_until(lambda: self.run(["ip", "-4", "route", "show", "default"]).stdout, BOOT_DEADLINE_S,
                   f"{self.name} to have {self.ip}", accept=lambda route: f" src {self.ip} " in route)
