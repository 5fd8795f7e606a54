# SPDX-License-Identifier: Apache-2.0
"""Counts the processor time of this process and all its descendants, including the processes of the lab's hosts.

getrusage() misses most of them: it counts only children that were waited for, and a power cut waits for none.
"""

from __future__ import annotations

import ctypes
import os
import platform
import struct

from kernel import libc

PERF_EVENT_OPEN = {"x86_64": 298, "aarch64": 241}  # The number of the system call.
PERF_TYPE_SOFTWARE, PERF_COUNT_SW_TASK_CLOCK, PERF_ATTR_SIZE, PERF_INHERIT, PERF_FLAG_FD_CLOEXEC = 1, 1, 64, 2, 8


class Meter:
    """Counts from its creation, with the kernel's task clock, which every new process and thread inherits."""

    def __init__(self) -> None:
        attributes = struct.pack("IIQQQQQ", PERF_TYPE_SOFTWARE, PERF_ATTR_SIZE, PERF_COUNT_SW_TASK_CLOCK, 0, 0, 0, PERF_INHERIT)
        number = PERF_EVENT_OPEN.get(platform.machine())
        self._fd = -1 if number is None else libc.syscall(number, attributes.ljust(PERF_ATTR_SIZE, b"\0"), 0, -1, -1,
                                                          ctypes.c_ulong(PERF_FLAG_FD_CLOEXEC))
        # Without perf_event_open(2), the meter has only what getrusage() knows.
        self.caveat = " (without the hosts' processes: perf_event_open is not available)" if self._fd < 0 else ""
        self._last_s = 0.0

    def total_s(self) -> float:
        return sum(os.times()[:4]) if self._fd < 0 else struct.unpack("Q", os.read(self._fd, 8))[0] / 1e9

    def lap_s(self) -> float:
        """The time since the previous call."""
        before_s, self._last_s = self._last_s, self.total_s()
        return self._last_s - before_s
