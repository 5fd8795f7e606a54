# SPDX-License-Identifier: Apache-2.0
"""The checker of linearizability itself (linear.py): histories that can have happened, and some that cannot."""

from __future__ import annotations

import itertools
import random
import time

from linear import DONE, REFUSED, UNKNOWN, Call, Unit, carry_out, contradiction
from testing import Needs, lab_test

TOPIC = "consensus"
SHARED = True
NEEDS = Needs(hosts=1, deadline_s=60)

A, B = ("a", "inactive"), ("b", "inactive")


def call(begin: float, end: float, verb: str, unit: Unit = None, answer: str | Unit = DONE, expected: str = "") -> Call:
    text, state = unit or ("", "")
    return Call("c", verb, text, state, expected, answer, begin, end)


@lab_test(tier="ci")
def test_histories_that_can_have_happened() -> None:
    histories: list[list[Call]] = [
        [],
        [call(0, 1, "get", answer=None)],
        [call(0, 1, "put", A), call(2, 3, "get", answer=A)],
        # At the same time, either order will do, and each reader may be before or behind.
        [call(0, 9, "put", A), call(0, 9, "put", B), call(1, 2, "get", answer=None), call(3, 4, "get", answer=B),
         call(5, 6, "get", answer=A)],
        # What is unknown may happen late, or never.
        [call(0, 1, "put", A), call(2, 9e9, "put", B, UNKNOWN), call(3, 4, "get", answer=A), call(5, 6, "get", answer=B)],
        [call(0, 1, "put", A), call(2, 9e9, "destroy", answer=UNKNOWN), call(3, 4, "get", answer=A)],
        [call(0, 1, "create", A), call(2, 3, "create", B, REFUSED), call(4, 5, "swap", B, expected="a"),
         call(6, 7, "swap", A, REFUSED, expected="a"), call(8, 9, "set", ("", "loaded")),
         call(10, 11, "get", answer=("b", "loaded")), call(12, 13, "destroy"), call(14, 15, "destroy", answer=REFUSED)],
    ]
    for history in histories:
        assert contradiction(history) == "", history


@lab_test(tier="ci")
def test_histories_that_cannot_have_happened() -> None:
    for history in (
        [call(0, 1, "get", answer=A)],
        [call(0, 1, "put", A), call(2, 3, "get", answer=None)],  # Lost.
        [call(0, 1, "put", A), call(2, 3, "put", B), call(4, 5, "get", answer=A)],  # Out of date.
        [call(0, 9, "put", A), call(1, 2, "get", answer=A), call(3, 4, "get", answer=None)],  # Back in time.
        [call(0, 1, "put", A), call(2, 3, "destroy", answer=REFUSED)],
        [call(0, 1, "create", A), call(2, 3, "create", B)],
        [call(0, 1, "put", A), call(2, 9, "swap", B, expected="a"), call(2, 9, "swap", B, expected="a")],
        # Half of one, half of the other.
        [call(0, 1, "put", A), call(2, 9, "put", ("a", "loaded")), call(2, 9, "put", B),
         call(10, 11, "get", answer=("b", "loaded"))],
        # What was applied once is applied again.
        [call(0, 9e9, "put", A, UNKNOWN), call(1, 2, "get", answer=A), call(3, 4, "put", B), call(5, 6, "get", answer=A)],
    ):
        assert contradiction(history), history


def explains(order: tuple[Call, ...]) -> bool:
    unit: Unit = None
    for each in order:
        answer, unit = carry_out(unit, each)
        if each.answer not in (answer, UNKNOWN):
            return False
    return True


def by_trying(history: list[Call]) -> bool:
    """The definition: all orders of all calls, with and without those of unknown outcome."""
    unknown = [each for each in history if each.answer == UNKNOWN]
    for left_out in itertools.chain.from_iterable(itertools.combinations(unknown, n) for n in range(len(unknown) + 1)):
        for order in itertools.permutations([each for each in history if each not in left_out]):
            in_time = all(order[i].begin <= order[j].end for i, j in itertools.combinations(range(len(order)), 2))
            if in_time and explains(order):
                return True
    return False


@lab_test(tier="ci")
def test_random_histories_are_judged_as_by_the_definition() -> None:
    dice = random.Random(1)
    verdicts = {True: 0, False: 0}
    for _ in range(4000):
        history = []
        verbs = dice.choice((("put", "get"), ("put", "set", "create", "swap", "destroy", "get")))
        for number in range(5):
            begin = dice.uniform(0, 10)
            verb = dice.choice(verbs)
            answer = dice.choice((None, A, B)) if verb == "get" else dice.choice((DONE, DONE, REFUSED, UNKNOWN))
            end = 9e9 if answer == UNKNOWN else begin + dice.uniform(0, 5)
            history.append(Call(str(number), verb, *dice.choice((A, B)), dice.choice("ab"), answer, begin, end))
        verdict = by_trying(history)
        assert (contradiction(history) == "") == verdict, "\n".join(map(str, history))
        verdicts[verdict] += 1
    assert min(verdicts.values()) > 100, verdicts


@lab_test(tier="ci")
def test_long_histories_are_judged_soon() -> None:
    """3000 calls, about four of them at any time, and 25 of unknown outcome."""
    dice = random.Random(2)
    unit: Unit = None
    history: list[Call] = []
    for number in range(3000):
        verb = dice.choice(("put", "set", "create", "swap", "destroy", "get"))
        wanted = Call(str(number), verb, dice.choice("abcdef"), dice.choice(("inactive", "loaded")), dice.choice("abcdef"))
        answer, then = carry_out(unit, wanted)
        is_unknown = number % 100 == 0 and verb != "get"
        if not is_unknown or dice.random() < 0.5:
            unit = then
        history.append(Call(wanted.client, verb, wanted.text, wanted.state, wanted.expected, UNKNOWN if is_unknown else answer,
                            number - dice.uniform(0, 4), 9e9 if is_unknown else number + dice.uniform(0, 4)))
    begin = time.monotonic()
    assert contradiction(history) == ""  # The search has no other limit than the test's deadline.
    print(f"       {len(history)} calls in {time.monotonic() - begin:.1f} s")
