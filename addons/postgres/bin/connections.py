# SPDX-License-Identifier: Apache-2.0
"""Keeps one application from taking all connections."""

from __future__ import annotations

from typing import Any

RESERVE = 10  # For each other database.


def usable_connections(cursor: Any) -> int:
    cursor.execute("SELECT current_setting('max_connections')::int - sum(setting::int) FROM pg_settings "
                   "WHERE name IN ('reserved_connections', 'superuser_reserved_connections')")
    return int(cursor.fetchone()[0])


def limit_connections(cursor: Any) -> None:
    """The role's setting fleet.connection_limit repeats the limit. If the two differ, the user has chosen the limit."""
    usable = usable_connections(cursor)
    cursor.execute("SELECT quote_ident(rolname), rolconnlimit, rolconfig FROM pg_roles JOIN pg_database "
                   "ON datdba = pg_roles.oid AND datname = rolname WHERE NOT rolsuper")
    owners = cursor.fetchall()
    wanted = usable - min(RESERVE * (len(owners) - 1), usable // 2) if len(owners) > 1 else -1
    for role, limit, settings in owners:
        recorded = dict(setting.split("=", 1) for setting in settings or []).get("fleet.connection_limit", "-1")
        if limit != wanted and recorded == str(limit):
            cursor.execute(f"SET LOCAL synchronous_commit = local; ALTER ROLE {role} CONNECTION LIMIT {wanted}; "
                           f"ALTER ROLE {role} SET fleet.connection_limit = {wanted}")


def exhausted_connections(cursor: Any) -> str:
    usable = usable_connections(cursor)
    cursor.execute("SELECT rolname, rolconnlimit, count(*) FROM pg_stat_activity JOIN pg_roles ON usesysid = pg_roles.oid "
                   "WHERE backend_type = 'client backend' GROUP BY 1, 2 ORDER BY 3 DESC")
    roles = cursor.fetchall()
    is_full = sum(count for _, _, count in roles) >= usable
    for role, limit, count in roles:
        if is_full or 0 <= limit <= count:
            return (f"PostgreSQL refuses further connections{'' if is_full else ' of ' + role}, because {role} has {count}: "
                    "shrink its pool, or raise max_connections in conf.d")
    return ""
