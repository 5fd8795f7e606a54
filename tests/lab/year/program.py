# SPDX-License-Identifier: Apache-2.0
"""The program of all applications, which runs on the hosts. $VERSION names its release, and $FLAW breaks or slows it.

    serve STORE...   POST /NAME writes NAME durably to each store. GET /stored lists the stores, and any other GET the version.
                     GET /neighbour asks the Compose service of that name
    migrate TABLE    creates the tables
    report           records that this version has run; GET /reports lists these runs
    digest           tells the Compose service web that this version has run; GET /digests lists these runs, with their times
"""

from __future__ import annotations

import http.server
import json
import os
import signal
import socketserver
import sqlite3
import sys
import threading
import time
import urllib.request
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import psycopg2  # type: ignore

VERSION, FLAW = os.environ.get("VERSION", "1"), os.environ.get("FLAW", "")
POSTS = "http://posts.fleet.internal:7000"
TIMEOUT_S = 8
LINGER_S = 2  # It serves on after SIGTERM, until the proxies have dropped it.
CONNECTION_S = 5  # So long it uses a connection to PostgreSQL.
SLOW_PAGE_S = 9
SLOW_START_S = 20
WARM_UP_S = 8
STARTED = time.monotonic()

pool: list[tuple[Any, float]] = []


def connect() -> tuple[Any, float]:
    """A connection, and the end of its use."""
    with suppress(IndexError):
        while (kept := pool.pop())[1] < time.monotonic():
            kept[0].close()
        return kept
    url = os.environ.get("DATABASE_URL")
    if url is None:
        password = Path(os.environ["CREDENTIALS_DIRECTORY"], "password").read_text()
        url = f"host=postgres.fleet.internal user=blog password={password}"
    db = psycopg2.connect(url, connect_timeout=TIMEOUT_S, sslmode="disable", gssencmode="disable")
    db.autocommit = True
    return db, time.monotonic() + CONNECTION_S


def postgres(query: str, *values: str) -> list[str]:
    db, end = connect()
    cursor = db.cursor()
    cursor.execute(query, values)
    rows = [name for name, in cursor] if cursor.description else []
    pool.append((db, end))
    return rows


def sqlite(query: str, *values: str) -> list[str]:
    with closing(sqlite3.connect("/var/lib/posts/posts.db")) as db, db:
        db.execute("PRAGMA synchronous=EXTRA")  # By default, a power cut can undo the last commit.
        db.execute("CREATE TABLE IF NOT EXISTS posts (name)")
        return [name for name, in db.execute(query, values)]


def write(store: str, name: str) -> None:
    if store == "uploads":
        with open(f"/uploads/{name}", "wb", buffering=0) as file:
            file.write(name.encode())
            os.fsync(file)
        directory = os.open("/uploads", os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)
    elif store == "posts":
        urllib.request.urlopen(f"{POSTS}/{name}", b"", TIMEOUT_S).read()
    elif store == "sqlite":
        sqlite("INSERT INTO posts VALUES (?)", name)
    else:
        postgres(f"INSERT INTO {store} VALUES (%s)", name)


def read(store: str) -> list[str]:
    if store == "uploads":
        return [path.name for path in Path("/uploads").iterdir() if path.is_file() and path.read_text() == path.name]
    if store == "posts":
        return json.load(urllib.request.urlopen(f"{POSTS}/stored", timeout=TIMEOUT_S))["sqlite"]
    return sqlite("SELECT name FROM posts") if store == "sqlite" else postgres(f"TABLE {store}")


def digests(version: str) -> list[tuple[float, str]]:
    """Adds a run of this version, unless it is empty."""
    os.makedirs("/uploads/digests", exist_ok=True)
    if version:
        Path(f"/uploads/digests/{time.time()}").write_text(version)
    return sorted((float(path.name), path.read_text()) for path in Path("/uploads/digests").iterdir())


class Handler(http.server.BaseHTTPRequestHandler):
    def route(self) -> tuple[int, Any]:
        if FLAW == "redirect" and self.headers["X-Forwarded-Proto"] != "https":
            return 301, "use HTTPS"
        if FLAW in ("unhealthy", "redirect") or (FLAW == "errors" and self.path != "/health"):
            return 500, FLAW
        is_closed = FLAW == "maintenance" or (FLAW == "warm-up" and time.monotonic() < STARTED + WARM_UP_S)
        if is_closed and self.path != "/health":
            return 503, FLAW
        if FLAW == "lost-page" and self.path == "/":
            return 404, FLAW
        if FLAW == "slow-page" and self.path == "/":
            time.sleep(SLOW_PAGE_S)
        if self.path == "/stored":
            return 200, {store: read(store) for store in sys.argv[2:]}
        if self.path == "/neighbour":
            return 200, json.load(urllib.request.urlopen("http://neighbour:8080/", timeout=TIMEOUT_S))
        if self.path == "/reports":
            return 200, postgres("SELECT version FROM reports ORDER BY at")
        if self.path == "/digests":
            return 200, digests(self.rfile.read(int(self.headers["Content-Length"] or 0)).decode())
        if self.command == "POST":
            for store in sys.argv[2:]:
                write(store, self.path[1:])
        return 200, VERSION

    def do_GET(self) -> None:
        if FLAW == "hangs-up" and self.path != "/health":
            return
        try:
            status, value = self.route()
        except (OSError, psycopg2.Error, sqlite3.Error) as error:
            status, value = 500, str(error)
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, format: str, *values: Any) -> None:
        pass


def fill_archive() -> None:
    """With 2,000 files, the shop's mirror uses hints and listed rounds."""
    os.makedirs("/uploads/archive", exist_ok=True)
    for number in range(len(os.listdir("/uploads/archive")), 2000):
        Path(f"/uploads/archive/{number}").touch()


def serve() -> None:
    signal.signal(signal.SIGTERM, lambda *_: threading.Timer(LINGER_S, os._exit, [0]).start())
    if FLAW == "wipes":
        for path in filter(Path.is_file, Path("/uploads").iterdir()):
            path.unlink()
        sys.exit("the migration has failed")
    if FLAW == "crash":
        sys.exit("a module is missing")
    if FLAW == "never-listens":
        threading.Event().wait()
    if FLAW == "slow-start":
        time.sleep(SLOW_START_S)
    if sys.argv[2:] == ["orders", "uploads"]:
        fill_archive()
    port = 0 if FLAW == "wrong-port" else int(os.environ.get("PORT", 8080))
    socketserver.TCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer(("127.0.0.1" if FLAW == "localhost" else "", port), Handler).serve_forever()


def migrate() -> None:
    postgres("ALTER TABLE absent ADD price int" if FLAW == "migration" else
             f"CREATE TABLE IF NOT EXISTS {sys.argv[2]} (name text);"
             "CREATE TABLE IF NOT EXISTS reports (version text, at timestamptz DEFAULT now())")


def report() -> None:
    postgres("INSERT INTO reports VALUES (%s)", VERSION)


def digest() -> None:
    """A run during an outage of the site does not fail, so that it leaves no problem until the next one."""
    with suppress(OSError):
        urllib.request.urlopen("http://web:8080/digests", VERSION.encode(), TIMEOUT_S).read()


if __name__ == "__main__":
    {"serve": serve, "migrate": migrate, "report": report, "digest": digest}[sys.argv[1]]()
