# SPDX-License-Identifier: Apache-2.0
"""Copies Prometheus' files in a handover, while the old machine still runs the unit.

The stream is a line of JSON with the size of each file by its name, and then their bytes."""

import json
import os
import re
import shutil
import socket
import time
from contextlib import ExitStack
from pathlib import Path

PORT = int(os.environ.get("PORT_HISTORY", 7393))
REQUEST = b"?"  # A probe of the port sends nothing.
# Blocks never change, and the log only grows. Prometheus rebuilds the other files, and repairs the log's cut end.
FILE = re.compile(r"[0-9A-Z]{26}/(meta\.json|index|tombstones|chunks/[0-9]+)|wal/(checkpoint\.[0-9]+/)?[0-9]+")
COPY_S = 240
PIECE = 1 << 20


def send(data: Path, connection: socket.socket) -> None:
    if connection.recv(1) != REQUEST:
        return
    with ExitStack() as stack:  # An open file outlasts a compaction.
        names = (str(path.relative_to(data)) for path in data.rglob("*"))
        files = {name: stack.enter_context(open(data / name, "rb")) for name in names if FILE.fullmatch(name)}
        sizes = {name: os.fstat(file.fileno()).st_size for name, file in files.items()}
        connection.sendall(json.dumps(sizes).encode() + b"\n")
        for name, size in sizes.items():
            if size > 0:
                connection.sendfile(files[name], 0, size)


def download(connection: socket.socket, target: Path) -> None:
    deadline = time.monotonic() + COPY_S
    connection.sendall(REQUEST)
    stream = connection.makefile("rb")
    sizes = dict(json.loads(stream.readline(PIECE)))
    if not sizes or not all(FILE.fullmatch(name) and size >= 0 for name, size in sizes.items()):
        raise ValueError("these are not Prometheus' files")
    if sum(sizes.values()) > shutil.disk_usage(target.parent).free / 2:
        raise ValueError("it would take more than half of the free disk space")
    for name, size in sizes.items():
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        with open(target / name, "wb") as file:
            while file.tell() < size:
                if not file.write(stream.read1(min(PIECE, size - file.tell()))) or time.monotonic() > deadline:
                    raise ValueError(f"the copy has broken off, or has taken {COPY_S} s")
            file.flush()
            os.fsync(file)


def periods(data: Path) -> dict[Path, tuple[int, int]]:
    blocks = {path.parent: json.loads(path.read_text()) for path in data.glob("?" * 26 + "/meta.json")}
    return {block: (meta["minTime"], meta["maxTime"]) for block, meta in blocks.items()}


def receive(connection: socket.socket, data: Path) -> None:
    """Replaces 'data', but keeps its blocks of periods that the sender lacks, as after a machine's loss."""
    new = data.with_name("received")
    shutil.rmtree(new, ignore_errors=True)
    try:
        download(connection, new)
        received = periods(new).values()
        for block, (begin, end) in periods(data).items():
            if all(end <= other_begin or other_end <= begin for other_begin, other_end in received):
                shutil.copytree(block, new / block.name, copy_function=os.link)
        shutil.rmtree(data, ignore_errors=True)
        new.rename(data)
    finally:
        shutil.rmtree(new, ignore_errors=True)
