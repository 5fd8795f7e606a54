#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Builds the image of the lab's virtual machines, once, and prints its directory: a kernel, an initrd, and a disk with Debian 13.

The disk has fleet's dependencies but not fleet, so one image serves all commits. It has no partition table and no boot loader,
because QEMU loads the kernel.
"""

from __future__ import annotations

import lzma
import platform
import re
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent / "harness"))

import release  # noqa: E402
from kernel import LabError  # noqa: E402
from testing import NotHere  # noqa: E402
from vm import ROUTER  # noqa: E402

RELEASE = "trixie"
PROGRAMS = ("qemu-system-x86_64", "qemu-img", "dnsmasq", "socat", "ssh")
PACKAGES = """linux-image-amd64 initramfs-tools udev kmod e2fsprogs systemd-sysv systemd-resolved systemd-timesyncd dbus
    libnss-resolve apparmor nftables iproute2 procps ufw openssh-server podman crun runc netavark aardvark-dns catatonit
    busybox-static wireguard-tools curl postgresql python3-psycopg2 haproxy socat openssl rsync mariadb-server-core
    libraft0 libuv1t64 libinih1 libprotobuf-c1 libmicrohttpd12t64 libcurl3t64-gnutls libjansson4 libgnutls30t64 libmnl0
    libnettle8t64 libyaml-0-2""".split()
PROFILES = ("crun", "podman", "runc")  # Of AppArmor. They change the labels of containers.
MODULES = ("virtio_blk", "virtio_net", "virtio_rng", "crc32c_generic", "ext4")
ENABLED = ("systemd-networkd.service", "systemd-resolved.service", "systemd-timesyncd.service", "ufw.service",
           "apparmor.service", "lab-shell.service")
MASKED = """getty.target modprobe@.service kmod-static-nodes.service ldconfig.service proc-sys-fs-binfmt_misc.automount
    dev-hugepages.mount dev-mqueue.mount sys-fs-fuse-connections.mount sys-kernel-config.mount sys-kernel-debug.mount
    sys-kernel-tracing.mount systemd-binfmt.service systemd-firstboot.service systemd-hwdb-update.service
    systemd-journal-catalog-update.service systemd-modules-load.service systemd-network-generator.service
    systemd-networkd-persistent-storage.service systemd-random-seed.service systemd-remount-fs.service
    systemd-tmpfiles-setup-dev.service systemd-tmpfiles-setup-dev-early.service systemd-udev-load-credentials.service
    systemd-update-done.service systemd-user-sessions.service systemd-sysusers.service""".split()
# The lines that put systemd's own daemons into a sandbox. fleet's daemons keep theirs.
SANDBOX = re.compile(r"^(Protect|Private|Restrict|SystemCall|MemoryDeny|LockPersonality|IPAddressDeny|ImportCredential).*\n",
                     re.MULTILINE)

# The mount options keep ext4 from writing what no program has synced.
INIT = """#!/busybox sh
/busybox mount -t devtmpfs dev /dev
for module in /*.ko; do /busybox insmod $module 2>/dev/null; done  # One needs another processor.
/busybox mount -t ext4 -o commit=3600,noauto_da_alloc /dev/vda /root
exec /busybox switch_root /root /sbin/init
"""

FILES = {
    "etc/machine-id": "",  # The kernel's command line has the id and the host name.
    "etc/hosts": "127.0.0.1 localhost\n::1 localhost\n",
    "etc/fstab": "",
    "etc/apt/sources.list": "",
    "etc/systemd/system.conf.d/lab.conf": "[Manager]\nDefaultTimeoutStartSec=10min\n",
    "etc/systemd/network/50-eth0.network": "[Match]\nName=eth0\n[Network]\nDHCP=ipv4\n[DHCPv4]\nUseHostname=no\n",
    "etc/systemd/system/systemd-udev-trigger.service.d/lab.conf":
        "[Service]\nExecStart=\nExecStart=udevadm trigger --action=add --subsystem-match=net\n",
    "etc/modprobe.d/lab.conf": "blacklist cfg80211\n",
    "etc/systemd/resolved.conf.d/lab.conf": "[Resolve]\nFallbackDNS=\n",
    # Podman would give containers public name servers. The lab's switch refuses the queries.
    "etc/containers/containers.conf.d/lab.conf": f'[containers]\ndns_servers = ["{ROUTER}"]\n',
    "etc/systemd/timesyncd.conf.d/lab.conf": "[Time]\nFallbackNTP=\n",
    # Only QEMU's parent reaches this sshd: it serves one connection, on a serial port.
    "etc/ssh/lab_config": "HostKey /etc/ssh/ssh_host_ed25519_key\nKexAlgorithms curve25519-sha256\nPermitRootLogin yes\n"
                          "PermitEmptyPasswords yes\nUsePAM no\nMaxSessions 100\nLoginGraceTime 0\nLogLevel ERROR\n",
    "etc/systemd/system/lab-shell.service": """[Unit]
Description=Commands of the lab
[Service]
ExecStart=/bin/sh -c 'exec /usr/sbin/sshd -i -f /etc/ssh/lab_config <>$$(echo /dev/vport*) >&0'
StandardError=journal+console
RuntimeDirectory=sshd
OOMScoreAdjust=-1000
[Install]
WantedBy=multi-user.target
""",
}


def run_in(root: Path, *argv: str) -> str:
    return subprocess.run(["chroot", root, *argv], check=True, text=True, stdout=subprocess.PIPE).stdout


def configure(root: Path) -> None:
    """Emulation is slow, so a boot starts only what fleet meets on a server."""
    for directory in root.glob("etc/systemd/system/*.wants"):
        shutil.rmtree(directory)
    for path in (root / "etc/hostname", root / "etc/resolv.conf", *root.glob("usr/lib/systemd/system-generators/*")):
        if not path.name.startswith(("podman", "systemd-fstab")):
            path.unlink(missing_ok=True)
    for profile in root.glob("etc/apparmor.d/*"):  # A hundred, mostly for desktop programs.
        if profile.is_file() and profile.name not in PROFILES:
            profile.unlink()
    (root / "etc/resolv.conf").symlink_to("/run/systemd/resolve/stub-resolv.conf")
    for unit in root.glob("usr/lib/systemd/system/systemd-*d.service"):
        if not unit.is_symlink():
            unit.write_text(SANDBOX.sub("", unit.read_text()))
    for name, text in FILES.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    run_in(root, "usermod", "--password=", "--shell=/bin/sh", "root")
    subprocess.run(["systemctl", "--quiet", f"--root={root}", "enable", *ENABLED], check=True)
    subprocess.run(["systemctl", "--quiet", f"--root={root}", "mask", *MASKED], check=True)


def make_initrd(root: Path, version: str, target: Path) -> None:
    """Debian's initrd runs udev, which would double the time of a boot."""
    tree = target.with_suffix(".tree")
    for name in ("dev", "root"):
        (tree / name).mkdir(parents=True)
    steps = run_in(root, "modprobe", "--set-version", version, "--show-depends", "--all", *MODULES).splitlines()
    for number, path in enumerate(dict.fromkeys(step.split()[1] for step in steps if step.startswith("insmod "))):
        (tree / f"{number:02}.ko").write_bytes(lzma.decompress((root / path.lstrip("/")).read_bytes()))
    shutil.copy(root / "usr/bin/busybox", tree)
    (tree / "init").write_text(INIT)
    (tree / "init").chmod(0o755)
    with open(target, "wb") as archive:
        subprocess.run([tree / "busybox", "cpio", "-o", "-H", "newc"], cwd=tree, check=True, stdout=archive,
                       input="".join(f"{path.name}\n" for path in tree.iterdir()).encode())
    shutil.rmtree(tree)


def make_image(root: Path, image: Path) -> None:
    configure(root)
    [kernel] = root.glob("boot/vmlinuz-*")
    shutil.copy(kernel, image / "kernel")
    make_initrd(root, kernel.name.removeprefix("vmlinuz-"), image / "initrd")
    subprocess.run(["mke2fs", "-q", "-t", "ext4", "-E", "lazy_itable_init=0", "-d", root, image / "disk", "8G"], check=True,
                   stdout=subprocess.DEVNULL)


def build(image: Path) -> None:
    fresh = image.with_suffix(".new")
    shutil.rmtree(fresh, ignore_errors=True)
    fresh.mkdir()
    release.install(RELEASE, PACKAGES, fresh / "root")
    make_image(fresh / "root", fresh)
    shutil.rmtree(fresh / "root")
    fresh.rename(image)


def built() -> Path:
    """The image's directory. It is built again when this file changes."""
    if platform.machine() != "x86_64":
        raise NotHere("the virtual machines need an amd64 computer")
    if missing := [program for program in PROGRAMS if shutil.which(program) is None]:
        raise NotHere(f"the virtual machines need {', '.join(missing)}: run tools/setup vms")
    return release.cached("vm", Path(__file__).read_text(), "vmlock", build)


if __name__ == "__main__":
    try:
        print(built())
    except (LabError, NotHere) as error:
        sys.exit(f"vm_image.py: {error}")
