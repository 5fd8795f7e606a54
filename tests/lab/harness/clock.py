# SPDX-License-Identifier: Apache-2.0
"""Wall clocks of their own for the hosts of a lab, which the test sets while they run: see clock.c.

    install(host, to="2027-03-28 01:59:50 Europe/Berlin")   # Before fleetd starts there.
    set_clock(host, to=wall_s(host) + 86400)
    shift(host, -300)
"""

from __future__ import annotations

import struct
import time
from datetime import datetime
from pathlib import Path
from zoneinfo import ZoneInfo

import sanitizers
from lab import Host, LabError
from testing import NotHere

LIBRARY = "/usr/lib/fleet-lab-clock.so"
FILE = "/etc/lab-clock"  # As in clock.c.


def parse(text: str, fold: int = 0) -> float:
    """The seconds since 1970 of "YYYY-MM-DD HH:MM:SS ZONE"; fold=1: the second time when clocks are set back."""
    moment, zone = text.rsplit(" ", 1)
    return datetime.fromisoformat(moment).replace(tzinfo=ZoneInfo(zone), fold=fold).timestamp()


def _file(host: Host) -> Path:
    return (host.root if host.is_up else host.dir / "upper") / FILE.lstrip("/")


def offset_s(host: Host) -> float:
    return float(struct.unpack("=q", _file(host).read_bytes())[0]) / 1000


def wall_s(host: Host) -> float:
    """What the host's clock shows."""
    return time.time() + offset_s(host)


def shift(host: Host, seconds: float) -> None:
    """Sets the host's clock forth or back. Its programs notice that, if it is up."""
    _write(host, offset_s(host) + seconds)


def set_clock(host: Host, to: float) -> None:
    _write(host, to - time.time())


def _write(host: Host, offset: float) -> None:
    with open(_file(host), "r+b") as file:  # In place: programs look at the very file.
        file.write(struct.pack("=q", round(offset * 1000)))


def install(host: Host, to: float | None = None, zone: str = "UTC") -> None:
    """Gives the running host its own clock, which shows 'to', and a time zone. fleetd must not run there yet."""
    assert host.lab.build is not None
    source = host.lab.build / "tests/lab/lab-clock.so"
    if not source.exists():
        raise LabError(f"{source} does not exist: \"make lab\" builds it")
    if sanitizers.is_sanitized(host.lab.build):
        raise NotHere("programs with sanitizers do not start with the library of the clock")
    host.install(source, LIBRARY)
    _file(host).write_bytes(bytes(8))
    if to is not None:
        set_clock(host, to)
    host.run(["ln", "-sfn", f"/usr/share/zoneinfo/{zone}", "/etc/localtime"])
    host.write("/etc/ld.so.preload", LIBRARY + "\n")
    host.systemctl("daemon-reexec")
    host.systemctl("restart", "systemd-journald")
