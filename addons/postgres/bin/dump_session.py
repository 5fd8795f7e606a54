# SPDX-License-Identifier: Apache-2.0
"""A connection for the long statements of a dump or a load."""

from __future__ import annotations

import contextlib
import os
import socket
import threading
import time
from typing import Any

import psycopg2  # type: ignore
from common import SESSION_OPTIONS, connect
from psycopg2 import sql

OPTIONS = (f"{SESSION_OPTIONS} -c statement_timeout=0 -c lock_timeout=0 -c idle_session_timeout=0 "
           "-c idle_in_transaction_session_timeout=0 -c default_transaction_read_only=off -c datestyle=ISO")
PATIENT: dict[str, Any] = {"keepalives_idle": 10, "keepalives_interval": 5, "connect_timeout": 30, "tcp_user_timeout": 0}
UNANSWERED_MAX = 7  # The kernel doubles its pause from 0.2 s on, so these take about half a minute.


def end_when_dead(connection: Any, peer: socket.socket) -> None:
    """Keepalives do not notice a dead host while rows wait to be sent. tcp_user_timeout would, but it also ends the load of a
    server that is only too busy to read. Such a server's host still acknowledges the kernel's probes."""
    with peer, contextlib.suppress(OSError):  # A Unix socket has no TCP_INFO.
        while not connection.closed:
            _, _, retransmissions, probes = peer.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 4)
            if max(retransmissions, probes) >= UNANSWERED_MAX:
                peer.shutdown(socket.SHUT_RDWR)
            time.sleep(1)


class Session:
    def __init__(self, login: dict[str, Any], version: int, initial_path: str = "pg_catalog") -> None:
        self.version = version
        self.login = login | PATIENT | {"options": OPTIONS + (" -c transaction_timeout=0" if version >= 17 else "")}
        initial = {"options": f"{self.login['options']} -c search_path={initial_path}"}
        self.connection = connect(**self.login | initial, client_encoding="UTF8")
        peer = socket.socket(fileno=os.dup(self.connection.fileno()))
        threading.Thread(target=end_when_dead, args=(self.connection, peer), daemon=True).start()

    def __enter__(self) -> Session:
        return self

    def __exit__(self, *_: object) -> None:
        self.connection.close()

    def open(self, database: str, **login: str) -> Session:
        """Another session with the same server."""
        return Session(self.login | login | {"dbname": database}, self.version)

    def run(self, statement: str, *names: str, **values: Any) -> None:
        """Each {} stands for a name, and each {KEY} for a value."""
        literals = {key: sql.Literal(value) for key, value in values.items()}
        self.connection.cursor().execute(sql.SQL(statement).format(*map(sql.Identifier, names), **literals))

    def column(self, query: str, *values: Any) -> list[Any]:
        cursor = self.connection.cursor()
        cursor.execute(query, values)
        return [row[0] for row in cursor]

    def find_database(self, name: str) -> list[int]:
        return self.column("SELECT oid FROM pg_database WHERE datname = %s", name)

    def program(self, name: str) -> str:
        """A newer pg_restore sends commands that the server does not know."""
        path = f"/usr/lib/postgresql/{self.version}/bin/{name}"
        return path if os.path.exists(path) else name

    def arguments(self) -> list[str]:
        """For a program that connects to this database."""
        return ["--no-password", "--dbname=" + psycopg2.extensions.make_dsn(**self.login)]
