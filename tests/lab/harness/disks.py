# SPDX-License-Identifier: Apache-2.0
"""What is on a host's disks before its first boot: what differs from this machine, above all what is not started."""

from __future__ import annotations

import os
import re
import stat
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from kernel import LabError, make_file_system

if TYPE_CHECKING:
    from host import Host
    from lab import Lab

# What of systemd's own start-up a host keeps; everything else is masked. Targets and slices only group things.
KEEP_UNITS = re.compile(r"(systemd-journald(-dev-log)?\.(service|socket)|dbus\.(service|socket)|.*\.(target|slice))$")
UNIT_DIRS = ("/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system")
# With no name server, or one on loopback, Podman would give containers public ones. This address is local to each host
# (supervisor.py) and refuses queries at once. Only a host with Podman has a server there (containers.py).
NAME_SERVER = "10.77.0.253"
QUADLET = "/usr/libexec/podman/quadlet"
GENERATOR_DIRS = ("/usr/local/lib/systemd/system-generators", "/usr/lib/systemd/system-generators",
                  "/lib/systemd/system-generators")


def make_disks(lab: Lab, host: Host, lower: Path) -> None:
    """Lays out a host's folders: its root disk (what differs from 'lower'), its data disks, its journal."""
    for name in ("upper", "root", "data", "containers", "journal"):
        (host.dir / name).mkdir(parents=True)
    (host.dir / "lower").write_text(str(lower))
    upper = host.dir / "upper"
    if host.number in lab.disk_mb:
        image = host.dir / "data.img"
        with open(image, "wb") as file:
            file.truncate(lab.disk_mb[host.number] << 20)
        make_file_system(image)
        result = subprocess.run(["nsenter", "-t", str(lab.keeper_pid), "-m", "--", "mount", "-o", "loop",
                                 host.own_dir / "data.img", host.own_dir / "data"], text=True, capture_output=True)
        if result.returncode != 0:
            raise LabError(result.stderr.strip())

    for path in ("etc/systemd", "etc/fleet", "var/lib/systemd/timers"):
        (upper / path).mkdir(parents=True)
        # Opaque: nothing shines through of what this machine configures and enables there, and of its timers.
        os.setxattr(upper / path, "trusted.overlay.opaque", b"y")
    names = "".join(f"{h.ip} {h.name}\n{h.ip6} {h.name}\n" for h in lab.hosts)
    files = {
        "etc/machine-id": f"{host.machine_id}\n",  # Its presence also tells systemd that this is no first boot.
        "etc/hostname": f"{host.name}\n",
        "etc/hosts": f"127.0.0.1 localhost\n::1 localhost\n{names}",
        "etc/resolv.conf": f"nameserver {NAME_SERVER}\n",
        "etc/fstab": "",
        # Each difference from Debian's settings is in tests/lab/README.md, with its reason.
        "etc/systemd/system.conf": "[Manager]\nShowStatus=no\nLogTarget=journal\n",
        "etc/systemd/journald.conf": "[Journal]\nStorage=volatile\nRuntimeMaxUse=256M\nAudit=no\n",
        # Mounted by the lab, so a soft reboot must leave them: systemd could not mount them again.
        "etc/systemd/system/var-lib-fleet.mount.d/lab.conf": "[Unit]\nDefaultDependencies=no\n",
        "etc/systemd/system/var-lib-containers.mount.d/lab.conf": "[Unit]\nDefaultDependencies=no\n",
        "etc/systemd/system/run-log-journal.mount.d/lab.conf": "[Unit]\nDefaultDependencies=no\n",
    }
    for path, text in files.items():
        (upper / path).parent.mkdir(parents=True, exist_ok=True)
        (upper / path).write_text(text)
    if (lower / QUADLET.lstrip("/")).exists():  # A whiteout: a host has Podman only if a test sets it up (containers.py).
        (upper / QUADLET.lstrip("/")).parent.mkdir(parents=True)
        os.mknod(upper / QUADLET.lstrip("/"), stat.S_IFCHR, os.makedev(0, 0))
    for folder, names_to_mask in (("system", set(units_to_mask(lower))), ("system-generators", set(generators(lower)))):
        (upper / "etc/systemd" / folder).mkdir(exist_ok=True)
        for name in names_to_mask:
            (upper / "etc/systemd" / folder / name).symlink_to("/dev/null")


def units_to_mask(root: Path) -> Iterator[str]:
    """What packages pull into every boot by themselves (what is enabled in /etc does not shine through at all)."""
    yield from ("systemd-logind.service", "systemd-udevd.service", "systemd-networkd.service",
                "systemd-resolved.service", "systemd-hostnamed.service", "systemd-timedated.service")
    for folder in UNIT_DIRS:
        for link in [*root.glob(f"{folder[1:]}/*.wants/*"), *root.glob(f"{folder[1:]}/*.requires/*")]:
            if not KEEP_UNITS.match(link.name):
                yield link.name


def generators(root: Path) -> Iterator[str]:
    for folder in GENERATOR_DIRS:
        for path in root.glob(f"{folder[1:]}/*"):
            yield path.name
