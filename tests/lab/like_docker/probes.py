# SPDX-License-Identifier: Apache-2.0
"""The test's end of probe.c: each process in a container connects, and then makes the system calls that the test asks for."""

from __future__ import annotations

import errno
import os
import queue
import signal
import socket
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from kernel import CLONE_NEWNET, setns
from lab import Host

PORT = 7000
TICKS_PER_S = os.sysconf("SC_CLK_TCK")


class Ended(Exception):
    """The process has ended before its response."""


def now() -> float:
    """The clock of Process.started_at."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def socket_of(host: Host) -> socket.socket:
    """A TCP socket in the host's network."""
    def make() -> socket.socket:
        setns(f"/proc/{host.pid1}/ns/net", CLONE_NEWNET)
        return socket.socket()

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(make).result()


class Process:
    def __init__(self, connection: socket.socket, host: Host) -> None:
        self.host = host
        self.signals: list[str] = []
        self.signalled_at: float | None = None
        self.ended = threading.Event()
        self.ended_at: float | None = None
        self.exit_status: int | None = None  # Only if the test has asked for the exit.
        self.serving_at: float | None = None  # The program sets it.
        self._connection = connection
        self._responses: queue.SimpleQueue[str] = queue.SimpleQueue()
        self._lock = threading.Lock()
        threading.Thread(target=self._read, daemon=True).start()
        self.arguments = self.ask("arguments").split("\0")[:-1]
        self.variables = dict(entry.partition("=")[::2] for entry in self.ask("variables").split("\0")[:-1])
        # The kernel's time of the fork, which a busy computer does not delay.
        self.started_at = int(self.ask("read", "/proc/self/stat").rpartition(")")[2].split()[19]) / TICKS_PER_S

    def _read(self) -> None:
        with suppress(OSError), self._connection, self._connection.makefile() as lines:
            for line in lines:
                if line.startswith("S"):
                    self.signalled_at = self.signalled_at or now()
                    self.signals.append(signal.Signals(int(line[1:])).name)
                else:
                    self._responses.put(line)
        self.ended_at = now()
        self.ended.set()
        self._responses.put("")

    def ask(self, *words: str | int) -> str:
        """The result, or the name of the error, such as "EROFS"."""
        with self._lock:
            with suppress(OSError):
                self._connection.sendall(("\t".join(map(str, words)) + "\n").encode())
            response = self._responses.get()
            if not response:
                self._responses.put("")
                raise Ended
        if response.startswith("!"):
            return errno.errorcode[int(response[1:])]
        return bytes.fromhex(response[1:]).decode(errors="backslashreplace")

    def exit(self, status: int) -> None:
        self.exit_status = status
        with suppress(Ended):
            self.ask("exit", status)

    @property
    def is_serving(self) -> bool:
        return self.serving_at is not None and not self.ended.is_set()


class Switchboard:
    """Gives each new process, in a thread of its own, to the function that waits for its host and its project."""

    def __init__(self, host: Host) -> None:
        self._hosts = {other.ip: other for other in host.lab.hosts}
        self._waiting: dict[tuple[Host, str], Callable[[str, Process], None]] = {}
        self._socket = socket_of(host)
        self._socket.bind((host.ip, PORT))
        self._socket.listen(socket.SOMAXCONN)
        threading.Thread(target=self._accept, daemon=True).start()

    def expect(self, hosts: list[Host], project: str, run: Callable[[str, Process], None]) -> None:
        """'run' gets the name of the service, too. A process has the variable PROBE=PROJECT/SERVICE."""
        for host in hosts:
            self._waiting[host, project] = run

    def close(self) -> None:
        self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                connection, (address, _) = self._socket.accept()
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self._hand_over, args=(connection, self._hosts[address]), daemon=True).start()

    def _hand_over(self, connection: socket.socket, host: Host) -> None:
        with suppress(Ended):
            process = Process(connection, host)
            project, service = process.variables["PROBE"].split("/")
            self._waiting[host, project](service, process)
