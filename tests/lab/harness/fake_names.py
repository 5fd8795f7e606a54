# SPDX-License-Identifier: Apache-2.0
"""Stands in for the fleetd of a host towards fleet-dns: answers WatchServices messages (protocol/fleet.proto) on a Unix socket from
a JSON file, and tells each change of that file. For services with more machines than a lab has.

    python3 fake_names.py SOCKET FILE

FILE: {"domain": "fleet.internal",
       "records": {"web": [{"instance": "1", "machine": "...", "hostname": "node1", "addresses": ["10.0.0.1"], "ports": {"http": 80}}]}}
"""

from __future__ import annotations

import asyncio
import json
import os
import struct
import sys
from collections.abc import Iterator
from typing import Any


def varint(value: int) -> bytes:
    out = bytearray()
    while value > 127:
        out.append(value & 127 | 128)
        value >>= 7
    return bytes(out) + bytes([value])


def field(number: int, value: str | bytes | int) -> bytes:
    """A field of a protobuf message: a number, or anything with a length."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    data = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(data)) + data


def instance(service: str, told: dict[str, Any]) -> bytes:
    ports = b"".join(field(6, field(1, name) + field(2, port)) for name, port in told.get("ports", {}).items())
    return (field(1, f"{service}@{told['instance']}.service") + field(2, told["instance"]) + field(3, told.get("machine", "")) +
            field(4, told.get("hostname", "")) + b"".join(field(5, address) for address in told.get("addresses", [])) + ports)


def records(path: str, names: set[str]) -> bytes:
    """A ServiceRecords message about these names."""
    with open(path) as file:
        told = json.load(file)
    out = field(2, told.get("domain", ""))
    for name in sorted(names):
        instances = told["records"].get(name)
        out += field(1, field(1, name) + field(2, int(instances is not None)) +
                     b"".join(field(3, instance(name, one)) for one in instances or []))
    return out


def fields(data: bytes) -> Iterator[tuple[int, str]]:
    """Of a WatchServices message, which has texts only, each shorter than 16 KiB."""
    at = 0
    while at < len(data):
        number, size, at = data[at] >> 3, data[at + 1], at + 2
        if size > 127:
            size, at = size & 127 | data[at] << 7, at + 1
        yield number, data[at:at + size].decode()
        at += size


async def serve(path: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    names: set[str] = set()

    async def tell(about: set[str]) -> None:
        message = records(path, about)
        writer.write(struct.pack(">I", len(message)) + message)
        await writer.drain()

    async def follow() -> None:
        last = os.stat(path).st_mtime_ns
        while True:
            await asyncio.sleep(0.01)
            if (now := os.stat(path).st_mtime_ns) != last:
                last = now
                await tell(names)

    following = asyncio.create_task(follow())
    try:
        while True:
            size, = struct.unpack(">I", await reader.readexactly(4))
            told = list(fields(await reader.readexactly(size)))
            added = {name for number, name in told if number == 1}
            names = (names | added) - {name for number, name in told if number == 2}
            print("watched:", *sorted(names), flush=True)
            await tell(added)
    except asyncio.IncompleteReadError:
        following.cancel()
        writer.close()


async def main(socket: str, path: str) -> None:
    if os.path.exists(socket):
        os.unlink(socket)
    server = await asyncio.start_unix_server(lambda r, w: serve(path, r, w), socket)
    os.chmod(socket, 0o666)
    async with server:
        await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
