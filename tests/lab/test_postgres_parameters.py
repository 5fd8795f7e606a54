# SPDX-License-Identifier: Apache-2.0
"""The add-on postgres refuses or reports wrong parameters, missing libraries and exhausted connections."""

from __future__ import annotations

import re
import subprocess

from fleet import Cluster
from lab import wait_until
from test_postgres import DEADLINE_S, Database
from testing import Needs, lab_test

TOPIC = "survive"
NEEDS = Needs(hosts=3, deadline_s=1800)
# A line, and a part of its refusal.
WRONG = {
    "shared_bufers = 1GB": "shared_bufers",
    "work_mem = 1": "outside the valid range",
    "max_connections = 500ABC": "500ABC",  # https://github.com/patroni/patroni/issues/1471
    "synchronous_commit = off": "replication depends on synchronous_commit",
    "shared_preload_libraries = 'pg_crom'": "pg_crom",
    "session_preload_libraries = 'auto-explain'": "auto-explain",
    "superuser_reserved_connections = 100": "must be less than",
    "ssl_ciphers = 'STRONG'": "cipher list",
    "statement_timeout = 30": "statement timeout",
    "default_transaction_read_only = on": "read-only transaction",
    "default_transaction_isolation = serializable": "hot standby",
    "logging_collector = on\nlog_directory = '/var/log/shop'": "/var/log/shop",
}
POOL = """
import time, psycopg2
pool = []
try:
    while True:
        pool.append(psycopg2.connect(""))
except psycopg2.OperationalError:
    time.sleep(3600)
"""


def apply(database: Database, lines: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    database.present[0].write("/root/postgres/conf.d/own.conf", lines + "\n")
    return database.shell("fleetctl apply postgres/ 2>&1", check=check)


def apply_wrong_parameters(database: Database) -> None:
    starts = database.starts()
    for lines, reason in WRONG.items():
        result = apply(database, lines, check=False)
        assert result.returncode == 1 and reason in result.stdout, (lines, result.stdout)
        assert database.starts() == starts, lines


def apply_ineffective_parameters(database: Database) -> None:
    """Patroni's issues 3304 and 1442 (a lower max_connections), 2735 (a value that it replaces) and 1177 (ALTER SYSTEM)."""
    def remedy(unit: str) -> str:
        text = database.wait_notice(unit, "parameters", "max_connections is not in effect")
        return str(re.findall(r"run: (.*? member\d)", text)[0])

    host = database.wait_whole()[2]
    unit = database.unit_on(host)
    database.ask(host, "ALTER SYSTEM SET work_mem = '9MB'")
    apply(database, "max_connections = 50\nmax_replication_slots = 2\nwork_mem = 6MB\nDateStyle = 'iso, dmy'\nwal_buffers = -1\n"
          "shared_preload_libraries = pg_stat_statements\npg_stat_statements.maks = 200\nshop.mode = test")
    database.wait_notice(unit, "parameters", "work_mem is not in effect (ALTER SYSTEM")
    database.ask(host, "ALTER SYSTEM RESET work_mem")
    for member in database.wait_whole():
        database.shell(remedy(database.unit_on(member)))
        database.wait_whole()
        assert database.ask(member, "SHOW max_connections") == "50"
    wait_until(lambda: re.findall("the value of (.*?) is not", database.notices(unit)["parameters"]), DEADLINE_S,
               "only the wrong lines to be reported", accept=["max_replication_slots", "pg_stat_statements.maks"].__eq__)


@lab_test(tier="long")
def test_wrong_parameters_stop_no_member(cluster: Cluster) -> None:
    database = Database.set_up(cluster)
    apply_wrong_parameters(database)
    apply_ineffective_parameters(database)
    database.check_ledgers()


def refuse_logins(database: Database) -> None:
    """The scratch server does not have this setting. The member streams, but the rollout must not go on."""
    primary, *standbys = database.wait_whole()
    first = min(standbys, key=database.unit_on)
    unit, others = database.unit_on(first), database.cluster.others_of(first)
    starts = database.starts(others)
    database.ask(first, "ALTER SYSTEM SET ssl_ca_file = ''")
    database.shell("fleetctl restart --no-block postgres-member@")
    wait_until(lambda: re.search("accepts no login.*(certificate|pg_hba)", first.show(unit, "StatusText")), DEADLINE_S,
               "the reason")
    wait_until(lambda: database.roles()[0] is primary, DEADLINE_S, "the member to stream")
    assert first.show(unit, "ActiveState") == "activating" and database.starts(others) == starts
    database.ask(first, "ALTER SYSTEM RESET ssl_ca_file")
    database.ask(first, "SELECT pg_reload_conf()")
    wait_until(lambda: primary.name not in database.notices()["primary"], DEADLINE_S, "the rollout to reach the primary")


def remove_library(database: Database) -> None:
    host = database.wait_whole()[2]
    unit = database.unit_on(host)
    database.sql("CREATE EXTENSION pg_trgm; ALTER DATABASE shop SET default_transaction_isolation = serializable")
    library = database.ask(host, "SELECT setting || '/pg_trgm.so' FROM pg_config WHERE name = 'PKGLIBDIR'")
    host.run(["mv", library, "/root/library"])
    database.wait_notice(unit, "libraries", "pg_trgm for the database shop")
    host.run(["mv", "/root/library", library])
    wait_until(lambda: "libraries" not in database.notices(unit), DEADLINE_S, "the warning to end")


def leak_connections(database: Database) -> None:
    host, primary = database.present[0], database.wait_whole()[0]
    database.shell("echo 'DATABASES=\"shop blog\"' >postgres/postgres.env; fleetctl apply postgres/")
    host.write("/root/pool.py", POOL)
    host.run(["systemd-run", "--unit=pool", "-pStandardInput=file:/root/pool.py", "fleetctl", "run", "--like=postgres-admin",
              "connect", "blog", "/usr/bin/python3"])
    database.wait_notice(database.unit_on(primary), "connections", "further connections of blog")
    assert database.sql("SELECT 1") == "1"
    host.systemctl("stop", "pool")
    database.ask(primary, "ALTER ROLE blog CONNECTION LIMIT 7")
    database.shell("fleetctl start postgres-admin")
    assert database.ask(primary, "SELECT rolconnlimit FROM pg_roles WHERE rolname = 'blog'") == "7"


@lab_test(tier="long")
def test_members_report_logins_libraries_and_connections(cluster: Cluster) -> None:
    database = Database.set_up(cluster)
    refuse_logins(database)
    remove_library(database)
    leak_connections(database)
    database.check_ledgers()
