# SPDX-License-Identifier: Apache-2.0
"""The faults that fleet is known to have. This list is empty at a release."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from year.judge import Judge


class Expected(NamedTuple):
    """Excuses only a breach of this law, in this act, whose complaint matches the pattern."""

    act: str  # With its first arguments, or all.
    law: int
    pattern: str
    fault: str
    repair: Callable[[Judge], object] = lambda judge: None  # Runs at the breach, so that the act can go on.

    def is_for(self, step: list[str]) -> bool:
        words = self.act.split()
        return step[:len(words)] == words


EXPECTED: list[Expected] = []
