# SPDX-License-Identifier: Apache-2.0
"""Reads the state of units over a host's system bus, with sd-bus.

The tests ask thousands of times. "systemctl show" starts three programs for that, and fetches hundreds of properties.
"""

from __future__ import annotations

import ctypes
import os
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from ctypes import byref, c_char, c_char_p, c_size_t, c_uint32, c_uint64, c_void_p
from pathlib import Path

SYSTEMD = b"org.freedesktop.systemd1"
MANAGER_PATH = b"/org/freedesktop/systemd1"
TIMEOUT_US = 1_000_000
SIGNATURES = {"Id": b"s", "LoadState": b"s", "ActiveState": b"s", "SubState": b"s", "InvocationID": b"ay",
              "StatusText": b"s", "MainPID": b"u", "NRestarts": b"u"}
SERVICE_PROPERTIES = {"StatusText", "MainPID", "NRestarts"}

sd = ctypes.CDLL("libsystemd.so.0")


def check(result: int) -> int:
    if result < 0:
        raise OSError(-result, os.strerror(-result))
    return result


@contextmanager
def connect(root: Path) -> Iterator[c_void_p]:
    bus = c_void_p()
    check(sd.sd_bus_new(byref(bus)))
    try:
        check(sd.sd_bus_set_address(bus, f"unix:path={root}/run/dbus/system_bus_socket".encode()))
        check(sd.sd_bus_set_bus_client(bus, 1))
        check(sd.sd_bus_set_method_call_timeout(bus, c_uint64(TIMEOUT_US)))
        check(sd.sd_bus_start(bus))
        while not check(sd.sd_bus_is_ready(bus)):  # A call would wait 90 s for a bus that does not respond.
            if not check(sd.sd_bus_process(bus, None)) and not check(sd.sd_bus_wait(bus, c_uint64(TIMEOUT_US))):
                raise TimeoutError
        yield bus
    finally:
        sd.sd_bus_close_unref(bus)


@contextmanager
def call(bus: c_void_p, path: bytes, interface: bytes, method: bytes, *arguments: bytes | int) -> Iterator[c_void_p]:
    reply = c_void_p()
    check(sd.sd_bus_call_method(bus, SYSTEMD, path, interface, method, None, byref(reply), *arguments))
    try:
        yield reply
    finally:
        sd.sd_bus_message_unref(reply)


def expand(bus: c_void_p, pattern: str) -> list[str]:
    """The units that systemctl means by this argument."""
    if not re.search(r"[*?\[]", pattern):
        return [pattern if "." in pattern else f"{pattern}.service"]
    names, name = [], c_char_p()
    with call(bus, MANAGER_PATH, SYSTEMD + b".Manager", b"ListUnitsByPatterns", b"asas", 0, 1, pattern.encode()) as reply:
        check(sd.sd_bus_message_enter_container(reply, c_char(b"a"), None))
        while check(sd.sd_bus_message_read(reply, b"(ssssssouso)", byref(name), *[None] * 9)):
            names.append((name.value or b"").decode())
    return names


def read_property(bus: c_void_p, unit: str, name: str) -> str:
    """As systemctl prints it."""
    path = MANAGER_PATH + b"/unit/" + b"".join(b"_%02x" % byte for byte in unit.encode())
    interface = SYSTEMD + (b".Service" if name in SERVICE_PROPERTIES else b".Unit")
    signature = SIGNATURES[name]
    with call(bus, path, b"org.freedesktop.DBus.Properties", b"Get", b"ss", interface, name.encode()) as reply:
        check(sd.sd_bus_message_enter_container(reply, c_char(b"v"), signature))
        if signature == b"ay":
            data, size = c_void_p(), c_size_t()
            check(sd.sd_bus_message_read_array(reply, c_char(b"y"), byref(data), byref(size)))
            return ctypes.string_at(data, size.value).hex()
        value: c_char_p | c_uint32 = c_char_p() if signature == b"s" else c_uint32()
        check(sd.sd_bus_message_read(reply, signature, byref(value)))
        return value.value.decode() if isinstance(value.value, bytes) else str(value.value)


def read_unit(bus: c_void_p, unit: str, properties: Sequence[str]) -> dict[str, str]:
    """Each property is a call of its own. So several are read twice, to be sure that they belong together."""
    names = [name for name in properties if unit.endswith(".service") or name not in SERVICE_PROPERTIES]
    values = {name: read_property(bus, unit, name) for name in names}
    if any(read_property(bus, unit, name) != values[name] for name in names[:-1]):
        raise BlockingIOError(f"{unit} is changing")
    return values


def read_units(root: Path, patterns: Sequence[str], properties: Sequence[str]) -> list[dict[str, str]] | None:
    """None: ask systemctl, because a property is not in SIGNATURES, a unit is changing, or the bus does not respond."""
    if not SIGNATURES.keys() >= set(properties):
        return None
    try:
        with connect(root) as bus:
            units = dict.fromkeys(unit for pattern in patterns for unit in expand(bus, pattern))
            return [read_unit(bus, unit, properties) for unit in units]
    except OSError:
        return None
