# SPDX-License-Identifier: Apache-2.0
"""Compares a running server with conf.d, and with the libraries that its databases need."""

from __future__ import annotations

import contextlib
import socket
from typing import Any

import psycopg2  # type: ignore
from common import session
from parameters import patroni_accepts
from patroni.postgresql.config import ConfigHandler  # type: ignore
from patroni.utils import compare_values  # type: ignore

# A standby cannot start with less than its primary has, and keeps that value when it is promoted.
INHERITED = ("max_connections", "max_locks_per_transaction", "max_prepared_transactions", "max_wal_senders",
             "max_worker_processes")


def ineffective_parameters(cursor: Any, own: int, is_primary: bool, parameters: dict[str, str]) -> str:
    cursor.execute("SELECT name, vartype, unit, setting FROM pg_settings WHERE source = 'command line'")
    options = {name: rest for name, *rest in cursor}
    cursor.execute("SELECT lower(name), setting, sourcefile, error FROM pg_file_settings ORDER BY seqno")
    lines = {name: rest for name, *rest in cursor}
    restart = (f"{'' if is_primary else 'when the primary has it, '}run: "
               f"fleetctl run --like=postgres-admin patronictl restart --force postgres member{own}")
    found: dict[str, list[str]] = {}
    for name, value in {**{name: str(ConfigHandler.CMDLINE_OPTIONS[name][0]) for name in INHERITED}, **parameters}.items():
        setting, file, error = lines.get(name, (None, "", None))
        if name in options and patroni_accepts(name, value):
            remedy = restart if name in INHERITED and not compare_values(*options[name], value) else ""
        elif setting == value:
            remedy = "PostgreSQL has not applied it, so check its name in conf.d" if error else ""
        elif file.endswith(".auto.conf"):
            remedy = "ALTER SYSTEM overrides it, so use ALTER SYSTEM RESET on this member"
        else:
            remedy = "Patroni does not accept it, so change it in conf.d"
        if remedy:
            found.setdefault(remedy, []).append(name)
    return "; ".join(f"the value of {', '.join(names)} is not in effect ({remedy})" for remedy, names in found.items())


def needed_libraries(login: dict[str, Any]) -> dict[str, str]:
    """For each library, one thing that needs it."""
    with session(**login) as cursor:
        cursor.execute("SELECT btrim(unnest(string_to_array(setting, ',')), ' \"'), name FROM pg_settings "
                       "WHERE name = 'shared_preload_libraries'")
        libraries = dict(cursor.fetchall())
        cursor.execute("SELECT datname FROM pg_database WHERE datallowconn")
        databases = cursor.fetchall()
    for [name] in databases:
        # The database may be gone by now.
        with contextlib.suppress(psycopg2.OperationalError), session(**{**login, "dbname": name}) as cursor:
            # The owner may have chosen a short timeout, or "serializable", which a standby refuses.
            cursor.execute("SET statement_timeout = 0; SET default_transaction_isolation = 'read committed'")
            cursor.execute("SELECT DISTINCT probin FROM pg_proc WHERE probin IS NOT NULL AND oid >= 16384")  # Not initdb's.
            libraries.update((library, f"the database {name}") for [library] in cursor)
    return libraries


def missing_libraries(login: dict[str, Any], libraries: dict[str, str]) -> str:
    missing = []
    with session(**login) as cursor:
        for library, user in sorted(libraries.items()):
            try:
                cursor.execute("LOAD %s", [library])
            except psycopg2.Error:
                if cursor.connection.closed:
                    raise
                missing.append(f"{library.removeprefix('$libdir/')} for {user}")
        version = cursor.connection.server_version // 10000
    return (f"PostgreSQL {version} on {socket.gethostname()} cannot load a library, so install its package there: "
            f"{', '.join(missing)}") if missing else ""
