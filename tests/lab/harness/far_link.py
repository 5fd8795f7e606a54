#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A slow link in front of a host's ports. It runs on that host, because not every kernel has netem.

    far_link.py ROUND_TRIP_MS UPLINK_MBIT REPORT_PORT PORT:TARGET_PORT...

A connection to REPORT_PORT gets the counts since the last report, as JSON. Round trips are counted by cause, not by
time: what a client sends belongs to the round trip after the latest one whose response it has got. So requests that
travel side by side count once. TCP's own handshake and slow start are not delayed.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import json
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass

PIECE_SIZE = 16 * 1024
PIECES_MAX = 256  # On their way, in one direction.


@dataclass
class Piece:
    data: bytes  # Empty: the end.
    due_s: float
    round_trip: int


class Link:
    def __init__(self, round_trip_ms: float, uplink_mbit: float) -> None:
        self.delay_s, self.bytes_per_s = round_trip_ms / 2000, uplink_mbit * 1e6 / 8
        self.free_s = 0.0  # When the uplink has sent all that it was given.
        self.asked = self.answered = 0  # The latest round trip that has reached the server, and the client.
        self.sent = self.received = 0
        self.first_s = self.last_s = 0.0  # When the first full piece has arrived, and when the last one has left.

    def send(self, data: bytes) -> Piece:
        self.sent += len(data)
        self.free_s = max(self.free_s, time.monotonic()) + len(data) / self.bytes_per_s
        if len(data) == PIECE_SIZE:
            self.first_s, self.last_s = self.first_s or time.monotonic(), self.free_s
        return Piece(data, self.free_s + self.delay_s, self.answered + 1)

    def respond(self, data: bytes) -> Piece:
        self.received += len(data)
        return Piece(data, time.monotonic() + self.delay_s, self.asked)

    def reach_server(self, piece: Piece) -> None:
        self.asked = max(self.asked, piece.round_trip)

    def reach_client(self, piece: Piece) -> None:
        self.answered = max(self.answered, piece.round_trip)

    async def report(self, _: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(json.dumps({"round_trips": self.answered, "sent": self.sent, "received": self.received,
                                 "sending_s": self.last_s - self.first_s}).encode())
        self.first_s = self.last_s = 0.0
        self.asked = self.answered = self.sent = self.received = 0
        writer.close()


async def carry(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, depart: Callable[[bytes], Piece],
                arrive: Callable[[Piece], None]) -> None:
    pieces: asyncio.Queue[Piece] = asyncio.Queue(PIECES_MAX)

    async def take() -> None:
        with contextlib.suppress(OSError):
            while data := await reader.read(PIECE_SIZE):
                await pieces.put(depart(data))
        await pieces.put(depart(b""))

    taking = asyncio.create_task(take())
    with contextlib.suppress(OSError):
        while True:
            piece = await pieces.get()
            await asyncio.sleep(piece.due_s - time.monotonic())
            if not piece.data:
                writer.write_eof()
                break
            arrive(piece)
            writer.write(piece.data)
            await writer.drain()
    taking.cancel()


async def connect(link: Link, port: int, from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
    with contextlib.closing(to_client):
        from_server, to_server = await asyncio.open_connection("127.0.0.1", port)
        with contextlib.closing(to_server):
            await asyncio.gather(carry(from_client, to_server, link.send, link.reach_server),
                                 carry(from_server, to_client, link.respond, link.reach_client))


async def main(round_trip_ms: str, uplink_mbit: str, report_port: str, *ports: str) -> None:
    link = Link(float(round_trip_ms), float(uplink_mbit))
    for pair in ports:
        port, target = map(int, pair.split(":"))
        await asyncio.start_server(functools.partial(connect, link, target), "0.0.0.0", port)
    await (await asyncio.start_server(link.report, "127.0.0.1", int(report_port))).serve_forever()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
