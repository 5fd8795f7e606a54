# SPDX-License-Identifier: Apache-2.0
"""Loads an archive of pg_dump from standard input, in one pass.

Only a superuser can restore extensions and owners. But a load also runs the application's own code, such as a CHECK constraint.
So an unprivileged role loads the rows, and each function runs as its owner meanwhile. Definitions can still make the
superuser evaluate an expression, such as the CHECK of a domain in a default value.
"""

from __future__ import annotations

import contextlib
import os
import re
import secrets
import subprocess
import tempfile
from pathlib import Path

import psycopg2  # type: ignore
from dump_session import Session

BLOCK_SIZE = 1 << 20
OPTIONS = ("--exit-on-error", "--no-tablespaces")

# pg_restore sets a function's owner right after creating it. It also empties search_path, on which many functions rely.
CONFINE_FUNCTIONS = """
CREATE SCHEMA fleet_load;
CREATE TABLE fleet_load.saved (id oid, is_definer boolean, settings text[]);
CREATE FUNCTION fleet_load.confine() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$ BEGIN
    WITH added AS (INSERT INTO fleet_load.saved
                   SELECT oid, prosecdef, proconfig FROM pg_proc JOIN pg_event_trigger_ddl_commands() ON oid = objid
                   WHERE NOT in_extension AND oid NOT IN (SELECT id FROM fleet_load.saved)
                       AND proowner NOT IN (SELECT oid FROM pg_roles WHERE rolsuper) RETURNING id)
    UPDATE pg_proc SET prosecdef = true, proconfig = format('search_path=%s,public', pronamespace::regnamespace) || proconfig
    FROM added WHERE oid = id;
END $$;
CREATE EVENT TRIGGER fleet_load ON ddl_command_end WHEN TAG IN ('ALTER FUNCTION') EXECUTE FUNCTION fleet_load.confine()"""
RELEASE_FUNCTIONS = """
UPDATE pg_proc SET prosecdef = is_definer, proconfig = settings FROM fleet_load.saved WHERE oid = id;
DROP SCHEMA fleet_load CASCADE"""

# Objects from 16384 on are not PostgreSQL's own.
LOADER_RIGHTS = """
SELECT 'USAGE ON SCHEMA ' || oid::regnamespace FROM pg_namespace WHERE nspname !~ '^(pg_|(fleet_load|information_schema)$)'
UNION ALL SELECT 'INSERT ON ' || oid::regclass FROM pg_class
    WHERE oid >= 16384 AND relkind IN ('r', 'p') AND relnamespace <> 'fleet_load'::regnamespace
UNION ALL SELECT 'EXECUTE ON FUNCTION ' || id::regprocedure FROM fleet_load.saved"""


def read_contents(session: Session, head: Path) -> list[bytes]:
    """Returns the archive's entries. pg_restore reads only the definitions at its beginning, which 'head' keeps."""
    with tempfile.TemporaryFile() as listing, head.open("wb") as copy:
        process = subprocess.Popen([session.program("pg_restore"), "--list"], stdin=subprocess.PIPE, stdout=listing)
        assert process.stdin
        with contextlib.suppress(BrokenPipeError), process.stdin:
            while block := os.read(0, BLOCK_SIZE):
                copy.write(block)
                process.stdin.write(block)
        require_success(process)
        listing.seek(0)
        return listing.readlines()


def require_success(process: subprocess.Popen[bytes]) -> None:
    if process.wait() != 0:
        raise subprocess.CalledProcessError(process.returncode, process.args)


def load_rows(session: Session, loader: str, head: Path, entries: Path) -> None:
    password = secrets.token_hex(24)
    session.run("ALTER ROLE {0} LOGIN BYPASSRLS PASSWORD {hashed}; ALTER ROLE {0} IN DATABASE {1} SET lo_compat_privileges = on",
                loader, session.login["dbname"],
                hashed=psycopg2.extensions.encrypt_password(password, loader, session.connection, "scram-sha-256"))
    for right in session.column("SET synchronous_commit = off;" + LOADER_RIGHTS):
        session.run("GRANT " + re.sub("[{}]", r"\g<0>\g<0>", right) + " TO {}", loader)
    process = subprocess.Popen([*session.command("pg_restore", user=loader), *OPTIONS, f"--use-list={entries}"],
                               stdin=subprocess.PIPE, env=os.environ | {"PGPASSWORD": password})
    assert process.stdin
    with contextlib.suppress(BrokenPipeError), process.stdin:
        process.stdin.write(head.read_bytes())
        process.stdin.flush()
        while os.splice(0, process.stdin.fileno(), BLOCK_SIZE):  # type: ignore
            pass
    require_success(process)


def load_archive(session: Session, loader: str) -> None:
    with tempfile.TemporaryDirectory() as directory:
        head, rows, others = (Path(directory, name) for name in ("head", "rows", "others"))
        with rows.open("wb") as row_list, others.open("wb") as other_list:
            for entry in read_contents(session, head):
                (row_list if re.match(rb"\d+; 0 \d+ (TABLE DATA|BLOBS) ", entry) else other_list).write(entry)
        session.run(CONFINE_FUNCTIONS)
        session.call("pg_restore", *OPTIONS, "--section=pre-data", "--section=data", f"--use-list={others}", str(head))
        load_rows(session, loader, head, rows)
        session.call("pg_restore", *OPTIONS, "--section=post-data", str(head))
        session.run(RELEASE_FUNCTIONS)
