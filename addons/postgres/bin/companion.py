# SPDX-License-Identifier: Apache-2.0
"""The process beside a member's Patroni. It reports the member's readiness and notices, and repairs a standby that is stuck."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import socket
import sys
import time
import traceback
from pathlib import Path
from typing import Any, NoReturn

import psycopg2  # type: ignore
from common import (API_PORT, SQL_PORT, SUPERUSER, Client, Notices, State, api_password, find_primary, followers, member_host,
                    one_line, session, set_status, superuser_login, tell_systemd)
from connections import exhausted_connections, limit_connections
from findings import ineffective_parameters, missing_libraries, needed_libraries
from parameters import try_parameters
from server import local_login, version_of
from store import UPGRADE, Store, encode
from upgrading import Upgrade

INTERVAL_S = 3
INSPECTION_S = 20
# So long a standby may neither stream nor advance, by Patroni's state, before it is copied again.
STUCK_S = {"running": 60, "start failed": 600, "starting": 600}
STUCK_WITHOUT_WAL_S = 15


def replayed_segment(data: Path) -> str:
    """The WAL segment, without its timeline. The startup process has it in its title before PostgreSQL accepts connections."""
    with contextlib.suppress(OSError, IndexError):
        postmaster = (data / "postmaster.pid").read_text().split()[0]
        for child in Path(f"/proc/{postmaster}/task/{postmaster}/children").read_text().split():
            if match := re.search(rb"startup .*[0-9A-F]{8}([0-9A-F]{16})", Path(f"/proc/{child}/cmdline").read_bytes()):
                return match[1].decode()
    return ""


def oldest_segment(primary: int) -> str:
    """Returns nothing if the primary does not accept this member."""
    with contextlib.suppress(psycopg2.Error), session(**superuser_login(member_host(primary), SQL_PORT)) as cursor:
        cursor.execute("SELECT min(right(name, 16)) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'")
        return str(cursor.fetchone()[0])
    return ""


def login_error(own: int) -> str:
    try:
        with session(**{**superuser_login(member_host(own), SQL_PORT), "hostaddr": "127.0.0.1"}) as cursor:
            cursor.execute("SELECT pg_is_in_recovery()")
    except psycopg2.Error as error:
        return one_line(error).rpartition("failed: ")[2]
    return ""


class Companion:
    def __init__(self, own: int, state: State, parameters: dict[str, str]) -> None:
        self.own, self.state, self.parameters = own, state, parameters
        self.client, self.store, self.notices = Client("member", "member"), Store(), Notices()
        self.primary = own
        self.is_ready = self.has_tried_parameters = False
        self.positions: set[str] = set()
        self.advanced_at = self.inspect_at = time.monotonic()

    def obstacle(self, is_current: bool) -> str:
        """Why the next member may not stop yet."""
        if not self.primary:
            return "Waiting for a primary"
        if not (self.state.data / "global/pg_control").exists():
            return "Copying the database from the primary"
        if error := login_error(self.own):
            return f"PostgreSQL accepts no login: {error}"
        if not is_current:
            return f"Catching up with postgres-member@{self.primary}"
        members = self.client.request(member_host(self.primary), API_PORT, "/cluster")[1].get("members", [])
        return "" if any(member["role"] == "sync_standby" for member in members) else "Waiting for a synchronous standby"

    def fail_if_host_is_unfit(self) -> None:
        """If not even an empty server works, as after the removal of a package, a new copy of the database would not help."""
        self.has_tried_parameters = True
        if reason := try_parameters(version_of(self.state.data), self.parameters):
            set_status(reason)
            self.notices.warn("parameters", reason)
            os.kill(os.getppid(), signal.SIGTERM)
            sys.exit()

    def repair_standby(self) -> None:
        """Has Patroni copy the database again if this member cannot follow a primary that it reaches."""
        mine = self.client.request(member_host(self.own), API_PORT, "/patroni")[1]
        if mine.get("state") not in STUCK_S or not (oldest := oldest_segment(self.primary)):
            self.positions.clear()
            return
        segment = replayed_segment(self.state.data)
        position = f"{self.primary} {STUCK_S[mine['state']]} {mine.get('xlog')} {segment}"
        if position not in self.positions:
            self.positions.add(position)
            self.advanced_at = time.monotonic()
        stuck_s, lacks_wal = time.monotonic() - self.advanced_at, "" < segment < oldest
        if stuck_s > STUCK_WITHOUT_WAL_S and not self.has_tried_parameters:
            self.fail_if_host_is_unfit()
        elif stuck_s > (STUCK_WITHOUT_WAL_S if lacks_wal else STUCK_S[mine["state"]]):
            reason = "needs WAL that the primary has removed" if lacks_wal else f"has not advanced for {stuck_s:.0f} s"
            print(f"This member {reason}: copying the database again", flush=True)
            self.client.request(member_host(self.own), API_PORT, "/reinitialize", {"force": True},
                                {"Authorization": "Basic " + encode(f"{SUPERUSER}:{api_password()}")})
            self.positions.clear()

    def inspect(self) -> None:
        self.inspect_at = time.monotonic() + INSPECTION_S
        login, is_primary = local_login(), self.primary == self.own
        old = ", ".join(map(str, sorted(self.state.path.glob("old-*"))))
        self.notices.send("old-data", "info", old and f"{old} on {socket.gethostname()}")
        error = login_error(self.own)
        self.notices.warn("login", error and f"PostgreSQL on {socket.gethostname()} accepts no login: {error}")
        with contextlib.suppress(psycopg2.OperationalError), session(**login) as cursor:
            self.notices.warn("parameters", ineffective_parameters(cursor, self.own, is_primary, self.parameters))
            self.notices.warn("libraries", missing_libraries(login, needed_libraries(login)))
            self.notices.warn("connections", exhausted_connections(cursor) if is_primary else "")
            if is_primary:
                limit_connections(cursor)

    def follow_upgrade(self, record: dict[str, Any]) -> None:
        self.notices.warn("upgrade", f"the upgrade to PostgreSQL {record['version']} has failed (repeat it, or: fleetctl run "
                          f"--like=postgres-admin upgrade --cancel): {record['reason']}"
                          if record.get("step") == "failed" and self.primary == self.own else "")
        if record.get("step") == "check":
            Upgrade(self.own, self.state, self.parameters, record).stop_patroni()

    def step(self) -> None:
        self.primary, status = find_primary(self.client, self.primary)
        is_current = self.primary == self.own or self.own in followers(status)
        self.notices.send("update-last", "info", "a rollout restarts this member last" if self.primary == self.own else "")
        if self.primary and not is_current:
            self.repair_standby()
        else:
            self.positions.clear()
            self.has_tried_parameters = False
        if not self.is_ready:
            set_status(obstacle := self.obstacle(is_current))
            if not obstacle:
                tell_systemd("READY=1")
                self.is_ready = True
        self.follow_upgrade(self.store.get(UPGRADE))
        if self.is_ready and is_current and time.monotonic() > self.inspect_at:
            self.inspect()

    def run(self) -> NoReturn:
        while True:
            time.sleep(INTERVAL_S if self.is_ready else 1)
            try:
                self.step()
            except Exception:  # Nothing restarts this process while Patroni runs.
                traceback.print_exc()
