# SPDX-License-Identifier: Apache-2.0
"""Linearizability of what clients saw of one unit: whether there is an order of their calls, each at one moment between its
beginning and its end, in which a store without any concurrency gives the same answers (Herlihy and Wing, 1990).

Units do not influence each other's content and desired state, so each has a history of its own.

The search goes through the history in the order of time and keeps every state in which the store may be by then. A call is
put in its place only when it, or one that may need it, has ended ("just in time": Lowe, Testing for Linearizability, 2017).
"""

from __future__ import annotations

import heapq
import itertools
import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

Unit = tuple[str, str] | None  # Its text and desired state; None: there is no such unit.

DONE, REFUSED, UNKNOWN = "done", "refused", "unknown"


@dataclass(frozen=True)
class Call:
    """What a client asked for, and what it was told.

    put         text and state, whatever was there
    set         the state alone; refused if there is no unit
    create      text and state; refused if there is a unit
    swap        text and state; refused if the text that is there is not 'expected'
    destroy     refused if there is no unit
    get         is answered with what is there
    """

    client: str
    verb: str
    text: str = ""
    state: str = ""
    expected: str = ""
    answer: str | Unit = UNKNOWN
    begin: float = 0.0
    end: float = math.inf  # It may happen at any time, or never, if its outcome is unknown.

    def __str__(self) -> str:
        asked = " ".join(word for word in (self.verb, self.text, self.state, self.expected and f"if {self.expected}") if word)
        return f"{self.begin:9.4f} - {self.end:9.4f} {self.client:12} {asked} -> {self.answer}"


def carry_out(unit: Unit, call: Call) -> tuple[str | Unit, Unit]:
    """What a store without concurrency answers, and what is there afterwards."""
    wanted = (call.text, call.state)
    if call.verb == "get":
        return unit, unit
    if call.verb == "put":
        return DONE, wanted
    if call.verb == "create":
        return (DONE, wanted) if unit is None else (REFUSED, unit)
    if unit is None:
        return REFUSED, unit
    if call.verb == "set":
        return DONE, (unit[0], call.state)
    if call.verb == "swap":
        return (DONE, wanted) if unit[0] == call.expected else (REFUSED, unit)
    assert call.verb == "destroy", call
    return DONE, None


# What there may be at some moment: a unit; which of the calls that are under way have happened already; and which of those
# whose outcome is unknown, and which so stay under way for ever.
Moment = tuple[Unit, frozenset[int], frozenset[int]]


class Cheapest:
    """Moments that were looked into. One that is the same as another, but has spent more calls of unknown outcome, leads
    nowhere where the other does not: those can still happen there."""

    def __init__(self) -> None:
        self.spent: dict[tuple[Unit, frozenset[int]], list[frozenset[int]]] = {}

    def is_new(self, moment: Moment) -> bool:
        unit, happened, spent = moment
        known = self.spent.setdefault((unit, happened), [])
        if any(other <= spent for other in known):
            return False
        known.append(spent)
        return True


@dataclass(frozen=True)
class Answer:
    """A call has its answer: what is under way then."""

    calls: Sequence[Call]
    ended: int
    under_way: list[int]  # With an outcome that is known; by their ends.
    unknown: list[list[int]]  # Those that ask for the same are together, and as good as one another.

    def next(self, moment: Moment) -> Iterator[Moment]:
        """What one more call can make of it."""
        unit, happened, spent = moment
        changes: dict[Call, tuple[Unit, int]] = {}
        for index in self.under_way:
            call = self.calls[index]
            answer, then = carry_out(unit, call)
            if index in happened or answer != call.answer:
                continue
            if call.verb == "get" or answer == REFUSED:  # It changes nothing, so it may as well have happened now.
                yield then, happened | {index}, spent
                return
            # Of those that ask for the same, the one that ends first.
            changes.setdefault(replace(call, client="", begin=0, end=0), (then, index))
        for then, index in changes.values():
            yield then, happened | {index}, spent
        for alike in self.unknown:
            then = carry_out(unit, self.calls[alike[0]])[1]
            if then != unit and len(spent.intersection(alike)) < len(alike):
                yield then, happened, spent | {next(index for index in alike if index not in spent)}

    def explain(self, moment: Moment) -> Iterator[Moment]:
        """What there can be after the answer, the likeliest first: the call has happened, and others may have before it."""
        number = itertools.count()  # Moments themselves have no order.
        left = [(len(moment[2]), next(number), moment)]
        seen = Cheapest()
        while left:
            _, _, (unit, happened, spent) = heapq.heappop(left)
            if not seen.is_new((unit, happened, spent)):
                continue
            if self.ended in happened:
                yield unit, happened - {self.ended}, spent
                continue
            for later in self.next((unit, happened, spent)):
                heapq.heappush(left, (len(later[2]), next(number), later))


def answers(calls: Sequence[Call]) -> Iterator[Answer]:
    """All answers, in the order of time."""
    events = sorted([(call.begin, False, index) for index, call in enumerate(calls)] +
                    [(call.end, True, index) for index, call in enumerate(calls) if call.answer != UNKNOWN])
    under_way: set[int] = set()
    unknown: dict[Call, list[int]] = {}
    for _, is_end, index in events:
        if is_end:
            yield Answer(calls, index, sorted(under_way, key=lambda index: calls[index].end), [list(indexes) for indexes in unknown.values()])
            under_way.remove(index)
        elif calls[index].answer != UNKNOWN:
            under_way.add(index)
        elif calls[index].verb != "get":
            unknown.setdefault(replace(calls[index], client="", begin=0), []).append(index)


def contradiction(calls: Sequence[Call], unit: Unit = None) -> str:
    """"" if the history is linearizable, beginning with 'unit'; otherwise the first answer that cannot be true, and what
    was going on."""
    steps = [*answers(calls)]
    seen = [Cheapest() for _ in range(len(steps) + 1)]
    paths = [iter([(unit, frozenset[int](), frozenset[int]())])]  # What is still to be tried, answer by answer.
    furthest = 0
    while paths:
        moment = next(paths[-1], None)
        if moment is None:
            paths.pop()
        elif seen[len(paths) - 1].is_new(moment):
            if len(paths) > len(steps):
                return ""
            furthest = max(furthest, len(paths) - 1)
            paths.append(steps[len(paths) - 1].explain(moment))
    wrong = calls[steps[furthest].ended]
    before = sorted((call for call in calls if call.end <= wrong.begin), key=lambda call: call.end)[-5:]
    beside = [call for call in calls if call is not wrong and call.begin <= wrong.end and call.end > wrong.begin]
    return "\n".join([f"no order of the calls explains {wrong}",
                      f"before it there can be {sorted({str(unit) for unit, _ in seen[furthest].spent})}",
                      "earlier:", *map(str, before), "at the same time, or of unknown outcome:", *map(str, beside)])
