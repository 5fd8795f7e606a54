# SPDX-License-Identifier: Apache-2.0
"""What a file of lab tests needs besides the lab itself.

A file tests/lab/test_*.py holds functions test_*(lab) or, with a cluster of fleet in it, test_*(cluster): the
parameter's name says which. Each has the decorator @lab_test(tier=...), and the file says TOPIC = "...".

Each test gets hosts of its own; a module that says SHARED = True gets one lab for all its functions, which then run in the
order of the file. One that says ALONE = True measures: nothing runs beside it; with MEASURES = True, it does nothing else, and is
not run with sanitizers in what was built.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

# Which command runs a test. The first two tiers have a budget of processor time (CONTRIBUTING.md).
TIERS = (
    "story",  # ./tools/check: follows the README or a page of the guide.
    "ci",  # .ci/run: short, and needs real systemd, a real kernel or a real fault to fail.
    "slow",  # --long=lab-slow, and again with sanitizers and on the other release of Debian.
    "long",  # Only the part of its topic. A new test belongs here, unless there is a reason for another tier.
)
# "./tools/check --long=lab-TOPIC" runs a topic, and "--long=help" describes them. Compose, containers and streams run on Debian 13.
TOPICS = ("applications", "automation", "compose", "consensus", "containers", "dashboard", "faults", "features", "like-docker",
          "observing", "packages", "publishing", "speed", "streams", "survive", "upgrades", "vms", "year")


class NotHere(Exception):
    """Raised by a test that cannot be run here: what it needs is missing, and is nothing of fleet's. The text says what. It
    counts neither as passed nor as failed, and is told. With run.py --require-all, the test fails."""


class Unavoidable(NotHere):
    """No package or download would help: the cause is the machine or the checkout. --require-all accepts that."""


@dataclass(frozen=True)
class Needs:
    """What a test asks for. A file's NEEDS is the default for its tests."""

    hosts: int = 3
    spare: int = 0  # So many of them, the last ones, are left without fleet: for Cluster.add().
    vms: int = 0  # Virtual machines, which follow the hosts in lab.hosts. They install the Debian package.
    selinux: bool = False  # The virtual machines have the image of selinux_image.py.
    systems: dict[int, str] = field(default_factory=dict)  # By host number: a root of systems.py instead of this machine's.
    deadline_s: float = 120
    disk_mb: int | dict[int, int] | None = None
    own_disks: bool = False  # A power cut loses all that was not synced.
    conf: dict[str, str] = field(default_factory=dict)  # For fleet.conf on every host.


@dataclass(frozen=True)
class Declaration:
    """The arguments of lab_test()."""

    tier: str
    topic: str | None
    pages: Sequence[str]
    needs: dict[str, Any]


def lab_test(*, tier: str, topic: str | None = None, pages: Sequence[str] = (),
             **needs: Any) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """@lab_test(tier="long", hosts=5, deadline_s=60)

    tier    one of TIERS
    topic   one of TOPICS, if it is not the file's TOPIC
    pages   for a story: the pages of docs/guide that it stands for, such as ["exec.md"]
    needs   the fields of Needs that differ from the file's NEEDS
    """
    def decorate(function: Callable[..., None]) -> Callable[..., None]:
        setattr(function, "declaration", Declaration(tier, topic, pages, needs))
        return function
    return decorate
