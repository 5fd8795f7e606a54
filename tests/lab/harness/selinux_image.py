# SPDX-License-Identifier: Apache-2.0
"""An image like that of vm_image.py, with SELinux and Debian's policy, and without fleet's libraries. It boots permissive."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import release
import vm_image
from vm_image import run_in

PACKAGES = """linux-image-amd64 initramfs-tools udev kmod e2fsprogs systemd-sysv systemd-resolved systemd-timesyncd dbus
    nftables iproute2 procps openssh-server podman crun netavark catatonit busybox-static ufw rsync
    selinux-policy-default policycoreutils""".split()
# With all 350 modules, semodule would take many minutes in emulation.
MODULES = "base clock container getty iptables lvm ntp podman ssh staff unconfined unprivuser xdg xserver".split()
# The lab's sshd uses a serial port. Debian's policy denies its own Podman netavark and conmon's socket, and nft /dev/urandom.
LAB_POLICY = """(typepermissive sshd_t) (typepermissive podman_t) (typepermissive podman_conmon_t)
(allow domain urandom_device_t (chr_file (getattr open read)))
"""
KERNEL_OPTIONS = "lsm=landlock,yama,selinux audit=1"


def build(image: Path) -> None:
    fresh = image.with_suffix(".new")
    root = fresh / "root"
    shutil.rmtree(fresh, ignore_errors=True)
    fresh.mkdir()
    release.install(vm_image.RELEASE, PACKAGES, root)
    vm_image.configure(root)
    run_in(root, "systemctl", "--quiet", "enable", "systemd-journald-audit.socket")
    for module in root.glob("var/lib/selinux/default/active/modules/100/*"):
        if module.name not in MODULES:
            shutil.rmtree(module)
    (root / "root/lab.cil").write_text(LAB_POLICY)
    run_in(root, "semodule", "--noreload", "--install", "/root/lab.cil")
    run_in(root, "setfiles", "-F", "/etc/selinux/default/contexts/files/file_contexts", "/")
    [kernel] = root.glob("boot/vmlinuz-*")
    shutil.copy(kernel, fresh / "kernel")
    vm_image.make_initrd(root, kernel.name.removeprefix("vmlinuz-"), fresh / "initrd")
    subprocess.run(["mke2fs", "-q", "-t", "ext4", "-E", "lazy_itable_init=0", "-d", root, fresh / "disk", "8G"], check=True,
                   stdout=subprocess.DEVNULL)
    (fresh / "options").write_text(KERNEL_OPTIONS)
    shutil.rmtree(root)
    fresh.rename(image)


def built() -> Path:
    vm_image.built()  # It says what this machine lacks.
    return release.cached("selinux", Path(__file__).read_text() + Path(vm_image.__file__).read_text(), "selinuxlock", build)
