# SPDX-License-Identifier: Apache-2.0
"""The pure parts of year/: the laws, the draw and the scripts."""

from __future__ import annotations

from testing import Needs, lab_test
from year import laws
from year.acts import ACTS
from year.draw import draw, parse
from year.expected import EXPECTED
from year.site import HERE

TOPIC = "year"
SHARED = True
NEEDS = Needs(hosts=1)


def visits(marks: str) -> list[laws.Visit]:
    """One visit every 10 s, named by its number. "+" is acknowledged."""
    return [laws.Visit(10 * n, 10 * n + 1, "shop", str(n), 200 if mark == "+" else 500, "") for n, mark in enumerate(marks)]


@lab_test(tier="long")
def test_lost_writes() -> None:
    for marks, stored, taken_back, lost in [("+-+", "02", None, ""), ("+-+", "01", None, "2"), ("++++", "", (11, 20), "03")]:
        assert [visit.name for visit in laws.lost_writes(visits(marks), stored, taken_back)] == list(lost), (marks, stored)
    for marks, limit_s, fault_at, exceeds in [("", None, 15, False), ("+", None, 1, True), ("++", 14, 15, False),
                                              ("++", 13, 15, True), ("+", 13, 15, True), ("+++", 99, 15, True)]:
        assert laws.exceeds(visits(marks), limit_s, fault_at) == exceeds, (marks, limit_s)
    for text, seconds in [("at most 24s are lost", 24), ("at most 1min 5s are lost", 65), ("an unknown time", None)]:
        assert laws.reported_loss_s(text) == seconds, text


@lab_test(tier="long")
def test_outages() -> None:
    for marks, serves in [("", False), ("+++", False), ("-++++", True), ("++++-", False)]:
        assert laws.serves(visits(marks)) == serves, marks
    long = "+" + "-" * 13
    for marks, alerts_at, count in [(long[:-1], [0], 0), (long, [0], 1), (long, [130], 0), (long, [9, 131], 1),
                                    ("--+" * 5, [999], 1), ("------++++------", [999], 0), (f"{long}+++{long}", [20], 1)]:
        assert len(laws.silent_outages(visits(marks), alerts_at)) == count, (marks, alerts_at)


@lab_test(tier="long")
def test_forecasts() -> None:
    plan = {"lost": ["a"], "drained": [], "moves": [{"unit": "db", "from": "a", "to": "b", "failover": True},
                                                    {"unit": "idle", "from": "a", "to": "b", "failover": True},
                                                    {"unit": "web", "from": "a", "to": "b"}]}
    units = ("db", "web", "other")
    for after, found in [("bbc", []), ("bcc", []), ("cbc", ["db has not failed over"]), ("abc", ["db has not failed over"]),
                         ("bac", ["web has not moved"]), ("bbb", ["other has moved"])]:
        assert laws.departures(plan, set(zip(units, "aac")), set(zip(units, after))) == found, after


@lab_test(tier="long")
def test_remedies() -> None:
    for text, commands in [
        ("run: fleetctl confirm-lost a; or: fleetctl move db.service --mirror", ["confirm-lost a", "move db.service --mirror"]),
        ("it is paused (fleetctl rollback web@). Run fleetctl rollback web@. Then wait", ["rollback web@"]),
        ("start without it: fleetctl move db.service --empty\nfleetctl status db", ["status db"]),
    ]:
        assert laws.remedies(text) == [f"fleetctl {command}" for command in commands], text


@lab_test(tier="long")
def test_the_draw() -> None:
    scripts = {seed: draw(ACTS, seed) for seed in range(1, 22)}
    assert len(set(scripts.values())) == len(scripts)
    for seed, script in scripts.items():
        lines = parse(ACTS, script)
        assert sum(map(len, lines)) >= 30 and any(len(steps) == 2 for steps in lines), seed
        assert draw({"later": ACTS["rename"]} | ACTS, seed).replace("later\n", "") == script, seed
    for first in range(1, 22, 3):
        lines = parse(ACTS, "".join(scripts[first + offset] for offset in range(3)))
        for name, act in ACTS.items():
            own = [steps for steps in lines if steps[0][0] == name]
            for index, words in enumerate([[name], *act.choices]):
                assert {steps[0][index] for steps in own} == set(words), (first, name)
            assert {" ".join(step) for steps in own for step in steps[1:]} == set(act.overlaps), (first, name)


@lab_test(tier="long")
def test_scripts() -> None:
    assert all(entry.act in ACTS for entry in EXPECTED)
    assert all(parse(ACTS, path.read_text()) for path in (HERE / "scripts").iterdir())
    for line in ("holiday", "release", "release wiki", "rename now", "rename + rename", "move shop +",
                 "move shop + rename + rename"):
        try:
            parse(ACTS, line)
        except ValueError:
            continue
        raise AssertionError(f"{line!r} is accepted")
