# SPDX-License-Identifier: Apache-2.0
"""notes.py NAME PORT [DATABASE]: each service of the small application in harness/restore_points.py.

It migrates its data to $VERSION when it starts. POST stores the body durably, also in the database. GET /stored lists both.
With $FLAW, the migration deletes all words; with FLAW=crash, the program then exits. It records its steps in /var/log/NAME.steps.
"""

from __future__ import annotations

import time

BEGAN = time.monotonic()

import http.client  # noqa: E402
import http.server  # noqa: E402
import json  # noqa: E402
import os  # noqa: E402
import socketserver  # noqa: E402
import sys  # noqa: E402
from contextlib import closing  # noqa: E402
from pathlib import Path  # noqa: E402
from typing import Any  # noqa: E402

NAME, PORT, DATABASE = sys.argv[1], int(sys.argv[2]), "".join(sys.argv[3:])
VERSION, FLAW = int(os.environ["VERSION"]), os.environ["FLAW"]
DATA = Path(os.environ["STATE_DIRECTORY"])


def sync(directory: Path) -> None:
    descriptor = os.open(directory, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


def append(path: Path, line: str) -> None:
    """The first newline ends what a power cut has left of another line."""
    with open(path, "ab", buffering=0) as file:
        file.write(f"\n{line}\n".encode())
        os.fsync(file)
    sync(path.parent)


def record(step: str, at: float = 0) -> None:
    append(Path(f"/var/log/{NAME}.steps"), json.dumps([at or time.monotonic(), NAME, VERSION, step]))


def schema() -> int:
    return max((int(path.suffix[1:]) for path in DATA.glob("schema.*")), default=0)


def migrate() -> None:
    found = schema()
    if found > VERSION:
        record(f"BREACH: meets data of version {found}")
        sys.exit("the data is too new")
    if found < VERSION:
        append(DATA / f"schema.{VERSION}", "")
        record("migrates")
    if FLAW:
        (DATA / "words").unlink(missing_ok=True)
    append(DATA / "words", "")


def ask_database(method: str, path: str, body: bytes | None = None) -> Any:
    with closing(http.client.HTTPConnection(DATABASE, timeout=5)) as connection:
        connection.request(method, path, body, {"Version": str(VERSION)})
        response = connection.getresponse()
        if response.status != 200:
            raise OSError(f"the database responds with {response.status}")
        return json.load(response)


class Handler(http.server.BaseHTTPRequestHandler):
    def route(self) -> Any:
        word = self.rfile.read(int(self.headers["Content-Length"] or 0))
        if schema() != VERSION or int(self.headers["Version"] or VERSION) != VERSION:
            record(f"BREACH: has data of version {schema()}, and a client of version {self.headers['Version']}")
            raise OSError("the versions differ")
        if self.path == "/stored":
            own = {NAME: {"version": VERSION, "words": (DATA / "words").read_text().split()}}
            return own | (ask_database("GET", "/stored") if DATABASE else {})
        if self.command == "POST":
            if DATABASE:
                ask_database("POST", "/", word)
            append(DATA / "words", word.decode())
        return VERSION

    def do_GET(self) -> None:
        try:
            status, value = 200, self.route()
        except (OSError, http.client.HTTPException) as error:
            status, value = 500, str(error)
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, format: str, *values: Any) -> None:
        pass


record("begins", BEGAN)
migrate()
while Path(f"/run/hold-{NAME}-{VERSION}").exists():
    Path("/run/held").touch()
    time.sleep(0.1)
if FLAW == "crash":
    record("crashes")
    sys.exit("a module is missing")
socketserver.TCPServer.allow_reuse_address = True
server = socketserver.ThreadingTCPServer(("", PORT), Handler)
record("listens")
server.serve_forever()
