# SPDX-License-Identifier: Apache-2.0
"""A superuser's connection to one database of the primary, for the program "dumps"."""

from __future__ import annotations

import functools
import os
import subprocess
import sys
import time
from typing import Any

import psycopg2  # type: ignore
from common import SQL_PORT, Client, find_primary, member_host, superuser_login
from psycopg2 import sql

PATIENCE_S = 45  # For a failover.
# These overrule the settings of the server, and those that an owner has given its database.
OPTIONS = ("-c search_path=pg_catalog -c role=none -c statement_timeout=0 -c lock_timeout=0 -c idle_session_timeout=0 "
           "-c idle_in_transaction_session_timeout=0 -c default_transaction_read_only=off -c datestyle=ISO")


@functools.cache
def primary() -> tuple[str, int]:
    """Its host and its major version."""
    deadline = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline:
        number, status = find_primary(Client("member", "member"))
        if number and "server_version" in status:
            return member_host(number), status["server_version"] // 10000
        time.sleep(1)
    sys.exit("No member is the primary. For the reason: fleetctl status postgres/")


class Session:
    def __init__(self, database: str = "postgres") -> None:
        host, self.version = primary()
        self.login: dict[str, Any] = superuser_login(host, SQL_PORT) | {
            "dbname": database, "keepalives_idle": 10, "keepalives_interval": 5, "connect_timeout": 30,
            "options": OPTIONS + (" -c transaction_timeout=0" if self.version >= 17 else "")}
        self.connection = psycopg2.connect(**self.login, client_encoding="UTF8")
        self.connection.autocommit = True
        self.run("SET session_replication_role = replica")  # No event trigger fires.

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

    def command(self, program: str, **login: str) -> list[str]:
        """Its commits wait for no standby. The next commit of a session covers them."""
        login["options"] = f"{self.login['options']} -c synchronous_commit=off"
        return [self.program(program), "--no-password", "--dbname=" + psycopg2.extensions.make_dsn(**self.login | login)]

    def call(self, program: str, *arguments: str) -> None:
        subprocess.run([*self.command(program), *arguments], check=True)
