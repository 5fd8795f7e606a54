# SPDX-License-Identifier: Apache-2.0
"""Clients of the HTTP API that write down what they asked for and were told, for linear.py. They ask through the socket of a
host, from this process: all of them have the same clock, and a frozen host does not freeze its client."""

from __future__ import annotations

import http.client
import json
import math
import socket
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from lab import Host
from linear import DONE, REFUSED, UNKNOWN, Call, Unit

ANSWER_DEADLINE_S = 15.0  # Later than any answer comes that needs not wait.
ACCEPTED = (200, 201, 204)


def options(text: str) -> list[dict[str, str]]:
    """A unit file that differs from others only by this text."""
    return [{"section": "Unit", "name": "Description", "value": text},
            {"section": "Service", "name": "ExecStart", "value": "/bin/sleep infinity"}]


class Connection(http.client.HTTPConnection):
    """To the API of a host."""

    def __init__(self, host: Host, deadline_s: float = ANSWER_DEADLINE_S) -> None:
        super().__init__("fleet", timeout=deadline_s)
        self.path: Path = host.root / "run/fleet.sock"

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(str(self.path))

    def ask(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        """The status, and the answer's JSON; None without one."""
        self.request(method, f"/fleet/v1/{path}", None if body is None else json.dumps(body),
                     {"Content-Type": "application/json"})
        reply = self.getresponse()
        text = reply.read()
        return reply.status, json.loads(text) if text else None


def ask(host: Host, method: str, path: str, body: Any = None, deadline_s: float = ANSWER_DEADLINE_S) -> tuple[int, Any]:
    """One request on a connection of its own."""
    connection = Connection(host, deadline_s)
    try:
        return connection.ask(method, path, body)
    finally:
        connection.close()


class Caller:
    """One client of one host. What it is told goes into 'history', which others may share: unit by unit."""

    def __init__(self, name: str, host: Host, history: dict[str, list[Call]]) -> None:
        self.name = f"{name}@{host.name}"
        self.host = host
        self.history = history

    def call(self, name: str, verb: str, text: str = "", state: str = "inactive", expected: str = "") -> str | Unit:
        """Asks for it, and returns the answer; UNKNOWN also where nothing was done, which is not written down."""
        body: Any = None
        method, path = "POST", "units"
        if verb in ("get", "destroy"):
            method, path, state = "GET" if verb == "get" else "DELETE", f"units/{name}", ""
        elif verb in ("put", "set"):
            method, path, body = "PUT", f"units/{name}", {"desiredState": state}
            body |= {"options": options(text)} if verb == "put" else {}
        else:
            condition: dict[str, bool | str] = {"ifAbsent": True} if verb == "create" else {"ifHash": self.hash_of(expected)}
            body = {"units": [{"name": name, "desiredState": state, "options": options(text)} | condition]}
        try:
            connection = Connection(self.host)
            connection.connect()
        except (OSError, FileNotFoundError):
            return UNKNOWN  # fleetd is not there: it was not asked.
        begin = time.monotonic()
        answer: str | Unit = UNKNOWN
        try:
            status, reply = connection.ask(method, path, body)
            if status == 503:  # Nothing was done, it says.
                return UNKNOWN
            if status != 504:
                answer = self.answer_of(verb, status, reply)
        except (OSError, http.client.HTTPException):
            pass  # It was lost on the way, or the host is.
        finally:
            connection.close()
        end = math.inf if answer == UNKNOWN else time.monotonic()
        self.history.setdefault(name, []).append(Call(self.name, verb, text, state, expected, answer, begin, end))
        return answer

    def answer_of(self, verb: str, status: int, reply: Any) -> str | Unit:
        if verb == "get":
            assert status in (200, 404), (status, reply)
            return None if status == 404 else (reply["options"][0]["value"], reply["desiredState"])
        assert status in (*ACCEPTED, 404, 409), (verb, status, reply)
        return DONE if status in ACCEPTED else REFUSED

    hashes: dict[str, str] = {}  # Of texts: they are the same everywhere.

    def hash_of(self, text: str) -> str:
        """As a cluster says that would store the text."""
        if text not in self.hashes:
            status, reply = ask(self.host, "POST", "units", {"dryRun": True, "units": [
                {"name": "hash-of.service", "options": options(text)}]})
            assert status == 200, reply
            self.hashes[text] = reply["units"][0]["hash"]
        return self.hashes[text]


def at_once(*calls: Callable[[], Any]) -> list[Any]:
    """Does all of it at the same time, and returns what each has returned; an exception of one is raised."""
    results: list[Any] = [None] * len(calls)
    errors: list[BaseException] = []
    start = threading.Barrier(len(calls))

    def run(index: int) -> None:
        try:
            start.wait()
            results[index] = calls[index]()
        except BaseException as error:
            errors.append(error)

    threads = [threading.Thread(target=run, args=(index,)) for index in range(len(calls))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]
    return results
