# SPDX-License-Identifier: Apache-2.0
"""The packages, for tests that install fleet with other tools."""

from __future__ import annotations

import fcntl
import os
import subprocess
from functools import cache
from pathlib import Path

from fleet import TOP
from lab import Host, wait_until

DEFAULT_ROUTE = "ip route add default dev $(ip -o -4 route | sed -n 's/.* dev \\([^ ]*\\).*/\\1/p' | head -n 1)"
PORTABLE_ENV = {"CFLAGS": "-O0", **os.environ}  # An empty CFLAGS gives the flags of a release.
HOLD_LOCK = """import fcntl, os
fcntl.lockf(os.open("/var/lib/dpkg/lock-frontend", os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX)
print("locked", flush=True)
os.system("timeout 900 sh -c 'until pgrep --older 3 --exact apt-get; do sleep 1; done'")
"""


def package_of(build: Path, release: str = "") -> Path:
    """Builds it without optimization, for this or the named release, and keeps it until its programs or data change."""
    folder = build / (f"package-{release}" if release else "package")
    on_release = [f"{TOP}/tests/lab/release.py", release] if release else []
    folder.mkdir(exist_ok=True)
    with open(folder / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        inputs = [build / "fleetd/fleetd", build / "fleetctl/fleetctl", *TOP.glob("data/**/*"), *TOP.glob("debian/*")]
        built = max(path.stat().st_mtime for path in inputs)
        if not any(package.stat().st_mtime >= built for package in folder.glob("fleetd_*.deb")):
            subprocess.run([*on_release, f"{TOP}/tools/package", str(folder)], check=True, stdout=subprocess.DEVNULL,
                           env={**os.environ, "DEB_BUILD_OPTIONS": "noopt noautodbgsym"})
    return max(folder.glob("fleetd_*.deb"), key=os.path.getmtime)


@cache
def portable_package(build: Path, suffix: str, arch: str = "") -> Path:
    """The ".tar.gz", ".rpm" or ".raw". FLEET_LAB_PORTABLE names a directory that has it already."""
    if not arch and (given := os.environ.get("FLEET_LAB_PORTABLE")):
        [package] = Path(given).glob(f"*{suffix}")
        return package
    kind = {".tar.gz": "tar", ".rpm": "rpm", ".raw": "sysext"}[suffix]
    command = [f"{TOP}/tools/package", f"--format={kind}", *([f"--arch={arch}"] if arch else []), f"{build}/portable"]
    return Path(subprocess.check_output(command, text=True, env=PORTABLE_ENV).strip())


def unpack_tarball(host: Host) -> None:
    """Into /root/fleet."""
    assert host.lab.build is not None
    host.install(portable_package(host.lab.build, ".tar.gz"), "/root/download.tar.gz", 0o644)
    host.run(["sh", "-c", "cd /root && rm -rf fleet && tar xf download.tar.gz && mv fleet-*-linux-* fleet"])


def like_a_server(host: Host) -> None:
    """A machine that builds forbids packages to start services; a server does not. And a server has a default route."""
    host.run(["sh", "-c", f"rm -f /usr/sbin/policy-rc.d; ip route show default | grep -q . || {DEFAULT_ROUTE}"])


def hold_dpkg_lock(host: Host) -> None:
    """Like an automatic upgrade. It ends when apt-get has waited for three seconds."""
    host.run(["systemd-run", "--quiet", "--collect", "--unit=dpkg-lock", "/usr/bin/python3", "-c", HOLD_LOCK])
    wait_until(lambda: "locked" in host.journal("dpkg-lock.service"), 30, "the lock of dpkg")
