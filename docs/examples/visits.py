# SPDX-License-Identifier: Apache-2.0
"""The program of the README's example. It counts its visits in the SQLite database that its argument names."""

import sqlite3
import sys
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Visits(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path != "/" or self.headers["User-Agent"] == "fleet-probe":
            self.send_error(404)
            return
        with closing(sqlite3.connect(sys.argv[1], isolation_level=None)) as database:
            database.execute("CREATE TABLE IF NOT EXISTS visits (time)")
            number = database.execute("INSERT INTO visits VALUES (datetime())").lastrowid
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"Visit {number}\n".encode())


ThreadingHTTPServer(("", 8080), Visits).serve_forever()
