# SPDX-License-Identifier: Apache-2.0
"""Asks the fleetd of its host for the records of services, as the DNS server does (fleetd/worker/discovery/names_socket.h). Prints each one
that it gets as a line of JSON: {"name": "web", "exists": true, "units": {"web@1.service": "10.77.0.1"}, "leaving": {}}

    python3 names_client.py NAME...                                                          until it is killed
    python3 names_client.py --once NAME...                                                   until each one was told
"""

from __future__ import annotations

import json
import socket
import struct
import sys
from collections.abc import Iterator

SOCKET = "/run/fleet/names.sock"


def fields(data: bytes) -> Iterator[tuple[int, int | bytes]]:
    """Of any protobuf message: the number and value of each field."""
    at = 0

    def varint() -> int:
        nonlocal at
        value, shift = 0, 0
        while True:
            at += 1
            value |= (data[at - 1] & 127) << shift
            shift += 7
            if data[at - 1] < 128:
                return value

    while at < len(data):
        key = varint()
        if key & 7 == 0:
            yield key >> 3, varint()
        else:
            size = varint()
            at += size
            yield key >> 3, data[at - size:at]


def texts(data: bytes, number: int) -> list[str]:
    return [value.decode() for key, value in fields(data) if key == number and isinstance(value, bytes)]


def instances(record: bytes, number: int) -> dict[str, str]:
    found = [value for key, value in fields(record) if key == number and isinstance(value, bytes)]
    return {"".join(texts(one, 1)): " ".join(texts(one, 5)) for one in found}


def read(connection: socket.socket, size: int) -> bytes:
    data = connection.recv(size, socket.MSG_WAITALL)
    if len(data) < size:
        raise SystemExit("fleetd has ended the connection")
    return data


def main() -> None:
    once = sys.argv[1] == "--once"
    names = sys.argv[2 if once else 1:]
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(SOCKET)
    request = b"".join(b"\x0a" + bytes([len(name)]) + name.encode() for name in names)
    connection.sendall(struct.pack(">I", len(request)) + request)
    left = set(names)
    while left or not once:
        message = read(connection, struct.unpack(">I", read(connection, 4))[0])
        for key, record in fields(message):
            if key != 1 or not isinstance(record, bytes):
                continue
            [name] = texts(record, 1)
            left.discard(name)
            print(json.dumps({"name": name, "exists": (2, 1) in fields(record), "units": instances(record, 3),
                              "leaving": instances(record, 5)}), flush=True)


if __name__ == "__main__":
    main()
