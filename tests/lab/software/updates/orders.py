# SPDX-License-Identifier: Apache-2.0
"""orders.py serve|migrate: the application "orders" with PostgreSQL and uploads. It behaves like visit.php."""

from __future__ import annotations

import json
import os
import signal
import socketserver
import sys
from contextlib import closing
from http.server import BaseHTTPRequestHandler
from importlib import import_module
from pathlib import Path
from typing import Any

psycopg2 = import_module("psycopg2")  # Only the image has it.
VERSION, FLAW = int(os.environ["VERSION"]), os.environ["FLAW"]
UPLOADS = Path("/uploads")
RELIC = UPLOADS / "relic"


def query(text: str, *values: str) -> list[str]:
    with closing(psycopg2.connect(os.environ["DATABASE_URL"])) as database, database, database.cursor() as cursor:
        cursor.execute(text, values)
        return [row[0] for row in cursor] if cursor.description else []


class Handler(BaseHTTPRequestHandler):
    def route(self) -> Any:
        word = self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()
        if self.path.endswith("?seed"):
            query("CREATE TABLE IF NOT EXISTS orders (word text, relic text)")
            RELIC.touch()
        if word:
            query("INSERT INTO orders (word, relic) VALUES (%s, '')" if VERSION == 1 else "INSERT INTO orders VALUES (%s)", word)
            (UPLOADS / f"{word}.txt").write_text(word)
        if word or self.path == "/":
            return VERSION
        column = query("SELECT 'column' FROM information_schema.columns WHERE (table_name, column_name) = ('orders', 'relic')")
        return {"version": VERSION, "relics": column + ["upload"] * RELIC.exists(), "rows": query("SELECT word FROM orders"),
                "uploads": [path.read_text() for path in UPLOADS.glob("*.txt")]}

    def do_GET(self) -> None:
        try:
            status, value = (500, FLAW) if FLAW == "errors" else (200, self.route())
        except (OSError, psycopg2.Error) as error:
            status, value = 500, str(error)
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, format: str, *values: Any) -> None:
        pass


if sys.argv[1] == "migrate":
    query("ALTER TABLE orders DROP COLUMN relic" + (", DROP COLUMN word" if FLAW else ""))
    for upload in [RELIC, *(UPLOADS.glob("*.txt") if FLAW else ())]:
        upload.unlink()
else:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    socketserver.TCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer(("", 8000), Handler).serve_forever()
