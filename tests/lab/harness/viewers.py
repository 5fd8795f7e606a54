# SPDX-License-Identifier: Apache-2.0
"""Viewers that use up one limit of the API. It runs on a lab host, as clients of that host's plain listener.

    viewers.py PORT LIMIT UNIT

Prints one line when fleetd has refused a request because of the limit, and keeps the load until its input ends."""

from __future__ import annotations

import json
import select
import socket
import sys
import threading
import time
from collections.abc import Callable

DEADLINE_S = 60
PORT, LIMIT, UNIT = int(sys.argv[1]), sys.argv[2], sys.argv[3]


def send(viewer: int, method: str, path: str, body: bytes = b"", length: int | None = None) -> socket.socket:
    """Each viewer has a loopback address of its own."""
    connection = socket.create_connection(("127.0.0.1", PORT), DEADLINE_S, (f"127.0.0.{viewer + 2}", 0))
    head = f"{method} /fleet/v1/{path} HTTP/1.1\r\nHost: fleet\r\nContent-Length: {length or len(body)}\r\n\r\n"
    connection.sendall(head.encode() + body)
    return connection


def response(connection: socket.socket) -> str:
    with connection.makefile("rb") as stream:
        head = list(iter(lambda: stream.readline().strip().decode(), ""))
        length = next((int(line.split()[1]) for line in head if line.lower().startswith("content-length")), 0)
        return " ".join([*head, stream.read(length).decode()])


def first_refusal(connections: list[socket.socket]) -> str:
    waiting = list(connections)
    while ready := select.select(waiting, [], [], DEADLINE_S)[0]:
        for connection in ready:
            waiting.remove(connection)
            if "too many" in (text := response(connection)):
                return text
    return "no refusal"


def connections(held: list[socket.socket]) -> str:
    body = json.dumps({"units": [UNIT], "until": "gone", "timeoutMs": 1000 * DEADLINE_S}).encode()
    held += [send(0, "POST", "wait", body) for _ in range(70)]
    return first_refusal(held)


def journals(held: list[socket.socket]) -> str:
    with send(0, "GET", f"journal/{UNIT}") as connection:
        text = response(connection)
    cursor = json.loads(text[text.index("{"):])["cursor"]
    held += [send(number % 4, "GET", f"journal/{UNIT}?waitMs=30000&cursor={cursor}") for number in range(60)]
    return first_refusal(held)


def uploads(held: list[socket.socket]) -> str:
    """Unfinished ones, also to a route that viewers may not use. Some are finished, to get their response."""
    body = bytes(3 << 20)
    for number in range(100):
        held.append(send(number % 10, "POST", "wait" if number % 3 else "units", body, len(body) + 1))
        if number < 40:
            continue
        with send(10, "POST", "wait", body) as connection:
            if "too many" in (text := response(connection)):
                return text
    return "no refusal"


def reads(held: list[socket.socket]) -> str:
    refusals: list[str] = []
    refused = threading.Event()
    end = time.monotonic() + DEADLINE_S

    def poll(viewer: int) -> None:
        while time.monotonic() < end:
            with send(viewer, "GET", "units") as connection:
                if "too many" in (text := response(connection)):
                    refusals.append(text)
                    refused.set()

    for number in range(200):
        threading.Thread(target=poll, args=(number % 8,), daemon=True).start()
    return refusals[0] if refused.wait(DEADLINE_S) else "no refusal"


def main() -> None:
    loads: list[Callable[[list[socket.socket]], str]] = [connections, journals, uploads, reads]
    held: list[socket.socket] = []
    print(next(load for load in loads if load.__name__ == LIMIT)(held), flush=True)
    sys.stdin.read()


if __name__ == "__main__":
    main()
