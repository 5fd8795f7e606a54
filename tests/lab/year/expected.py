# SPDX-License-Identifier: Apache-2.0
"""The faults that fleet is known to have. This list is empty at a release."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import NamedTuple

from year.judge import Judge


class Expected(NamedTuple):
    """Excuses only a breach of this law, in this act, whose complaint matches the pattern."""

    act: str
    law: int
    pattern: str
    fault: str
    repair: Callable[[Judge], object] = lambda judge: None  # Runs at the breach, so that the act can go on.


def give_orders_up(judge: Judge) -> None:
    judge.taken_back["orders"] = (0, time.monotonic())
    judge.run("fleetctl start shop-migrate")


EXPECTED = [
    Expected("change-database-password", 2, r"^blog does not serve .*password authentication failed",
             "a new password does not restart the users of postgres.password.*",
             lambda judge: judge.run("fleetctl restart blog-web@")),
    Expected("restore-dropped-table", 2, r'^shop does not serve after the restore.*orders\W+ does not exist',
             "the restore of an application leaves its database out", give_orders_up),
]
