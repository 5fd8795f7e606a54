# SPDX-License-Identifier: Apache-2.0
"""Reads PostgreSQL's parameters from conf.d, and tries them on a scratch server."""

from __future__ import annotations

import contextlib
import re
import socket
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg2  # type: ignore
from common import Failure, one_line, session
from patroni.postgresql.config import ConfigHandler  # type: ignore
from server import call, initdb, running

DEFAULTS = {
    # A standby that was away for longer copies the database again. Slots would fill the primary's disk instead.
    "wal_keep_size": "1GB",
    # For the slots that a user creates.
    "max_slot_wal_keep_size": "10GB",
    # Commits wait so long for a synchronous standby that has lost power.
    "wal_sender_timeout": "10s",
    "wal_receiver_timeout": "10s",
    "wal_retrieve_retry_interval": "1s",
}
RESERVED = re.compile(r"synchronous_.*|fsync|full_page_writes|wal_log_hints|hot_standby|listen_addresses|port|cluster_name|"
                      r"ssl|ssl_(ca|cert|key)_file|unix_socket_.*|(hba|ident|config)_file|data_directory|"
                      r"primary_.*|recovery_.*|include.*")
SCRATCH_PATHS = re.compile(r'connection to server on socket \S+ failed: (FATAL: )?| in file "/tmp/.*|; configuration file .*')


def patroni_accepts(name: str, value: str) -> bool:
    return name not in ConfigHandler.CMDLINE_OPTIONS or bool(ConfigHandler.CMDLINE_OPTIONS[name][1](value))


def read_parameters(directory: str) -> dict[str, str]:
    parameters = dict(DEFAULTS)
    for path in sorted(Path(directory).glob("*.conf")):
        for index, line in enumerate(path.read_text().splitlines(), 1):
            if re.fullmatch(r"\s*(#.*)?", line):
                continue
            place = f"conf.d/{path.name}: line {index}"
            match = re.fullmatch(r"\s*([\w.]+)\s*[=\s]\s*(?:'((?:[^'\\]|'')*)'|([^\s#'=]+))\s*(#.*)?", line)
            if not match:
                raise Failure(f"{place}: expected NAME = VALUE, or NAME = 'VALUE' without a backslash")
            name, value = match[1].lower(), match[3] or match[2].replace("''", "'")
            if RESERVED.fullmatch(name) or (name, value.lower()) == ("wal_level", "minimal"):
                raise Failure(f"{place}: replication depends on {name}, so remove the line")
            try:
                patroni_accepts(name, value)
            except (TypeError, ValueError):
                raise Failure(f'{place}: Patroni cannot read "{value}" as a value of {name}') from None
            parameters[name] = value
    return parameters


@contextlib.contextmanager
def scratch_server(version: str | None, parameters: dict[str, str]) -> Iterator[dict[str, Any]]:
    """Yields the login of an empty server with these parameters, which has worked as a primary, and now works as a standby."""
    with tempfile.TemporaryDirectory() as directory:
        data, key = Path(directory, "data"), f"{directory}/key"
        initdb(version, data, "--no-sync")
        call(Path("openssl"), "req", "-config", "/dev/null", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
             "-nodes", "-subj", "/CN=scratch", "-keyout", key, "-out", f"{key}.crt")
        parameters = {**parameters, "fsync": "off", "ssl": "on", "ssl_cert_file": f"{key}.crt", "ssl_key_file": key}
        if re.search(r"HugePages_Total: +[1-9]", Path("/proc/meminfo").read_text()):
            parameters["huge_pages"] = "try"  # The running member may have them all.
        try:
            with running(data, parameters) as login:
                with session(**login) as cursor:
                    cursor.execute("CREATE ROLE client LOGIN")
                with session(**{**login, "user": "client"}) as cursor:
                    time.sleep(0.1)  # The pauses find a timeout whose unit is missing.
                    cursor.execute("SELECT pg_sleep(0.1)")
            (data / "standby.signal").touch()
            with running(data, parameters) as login:
                with session(**login) as cursor:
                    cursor.execute("SELECT pg_is_in_recovery()")
                yield login
        except (Failure, psycopg2.Error) as error:
            raise Failure(f"PostgreSQL {version} on {socket.gethostname()} does not work with the parameters in conf.d: "
                          f"{SCRATCH_PATHS.sub('', one_line(error))}") from None


def try_parameters(version: str | None, parameters: dict[str, str]) -> str:
    """Returns why they do not work."""
    try:
        with scratch_server(version, parameters):
            return ""
    except Failure as error:
        return str(error)
