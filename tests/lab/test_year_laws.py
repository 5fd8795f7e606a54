# SPDX-License-Identifier: Apache-2.0
"""The pure parts of year/: the laws, the draw and the scripts."""

from __future__ import annotations

import re

from testing import Needs, lab_test
from year import laws
from year.acts import ACTS
from year.draw import draw, parse
from year.expected import EXPECTED
from year.site import HERE
from year.visitor import SITES

TOPIC = "year"
SHARED = True
NEEDS = Needs(hosts=1)
DOWN, UP = "ERROR: https://shop.test is down: it has no active instance", "RESOLVED: https://shop.test is down"


def visits(marks: str, site: str = "shop", interval_s: int = 10) -> list[laws.Visit]:
    """Each visit takes 1 s, and is named by its number. "+" is acknowledged."""
    return [laws.Visit(interval_s * n, interval_s * n + 1, site, str(n), 200 if mark == "+" else 500, "")
            for n, mark in enumerate(marks)]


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
        alerts = [laws.Message(at, [DOWN]) for at in alerts_at]
        alerts += [laws.Message(at + 5 if at < 10 else 145, [UP]) for at in alerts_at]
        assert len(laws.silent_outages(visits(marks), sorted(alerts))) == count, (marks, alerts_at)


def messages(timeline: dict[int, str]) -> list[laws.Message]:
    return [laws.Message(at, text.split("\n")) for at, text in timeline.items()]


@lab_test(tier="long")
def test_an_alert_must_name_the_site() -> None:
    for timeline, is_silent in [
        ({60: "ERROR: node1 is lost: it does not respond; it affects shop-web.service"}, True),
        ({60: "ERROR: shop-web.service has no machine"}, True),
        ({60: "WARNING: requests to shop-web.service fail: https://shop.test: 57 of 60 have failed"}, False),
        ({60: "WARNING: a published page of shop-web.service is gone: https://shop.test gave a page before"}, True),
        ({60: "ERROR: https://blog.test is down: blog-web@.service responds with 500"}, True),
        ({60: DOWN}, False),
        ({-60: DOWN}, False),
        ({-60: DOWN, -30: UP}, True),
        ({-60: DOWN, -30: "Alerts now run on node2. Open problems: 0."}, True),
    ]:
        assert bool(laws.silent_outages(visits("-" * 13), messages(timeline))) == is_silent, timeline


@lab_test(tier="long")
def test_nothing_is_resolved_during_an_outage() -> None:
    """The shop fails from 10 s to 100 s. The first row is what version 3.2.0 sends."""
    for timeline, count in [
        ({30: "ERROR: shop-web.service has no machine: it waits (try: x)", 32: "RESOLVED: shop-web.service has no machine"}, 1),
        ({30: DOWN, 90: UP}, 1),
        ({30: "WARNING: requests to shop-web.service fail: all", 90: "RESOLVED: requests to shop-web.service fail"}, 1),
        ({30: DOWN, 110: UP}, 0),
        ({5: DOWN, 20: UP}, 0),  # It is about an earlier outage.
        ({30: f"{DOWN}\ncause: node1 is lost: it does not respond", 90: "RESOLVED: node1 is lost"}, 0),
    ]:
        assert len(laws.false_resolutions(visits("+" + "-" * 10 + "++++"), messages(timeline))) == count, timeline


@lab_test(tier="long")
def test_the_messages_of_a_lost_host_are_counted() -> None:
    """The power is cut at 100 s."""
    lost, back, old = f"{DOWN}\ncause: node1 is lost: why", "RESOLVED: node1 is lost", "WARNING: db has failed over at 1: 5s"
    for timeline, counted, is_still_lost in [
        ({130: lost, 160: UP, 200: back, 210: "ERROR: later: why"}, [130, 160, 200], False),
        ({130: lost, 140: "WARNING: db has failed over at 2: 5s"}, [130, 140], True),
        ({50: old, 60: "ERROR: node1 is lost: why", 105: back, 130: lost, 131: old, 200: back}, [130, 200], False),
        ({130: DOWN, 190: UP}, [], False),
        ({130: lost, 150: "Alerts now run on node2. Open problems: 0."}, [130, 150], False),
    ]:
        assert [message.at for message in laws.messages_of_loss(messages(timeline), "node1", 100)] == counted, timeline
        assert laws.is_still_lost(messages(timeline), "node1") == is_still_lost, timeline


@lab_test(tier="long")
def test_lost_requests() -> None:
    """One visit a second. The result is the number of lost requests in each outage."""
    step = laws.Interruption
    brief_outage = "++" + "-" * 15 + "++++"
    assert laws.serves(visits(brief_outage, interval_s=1)), "the site serves again in time, so only this law notices"
    rows: list[tuple[str, str, list[laws.Interruption], list[int]]] = [
        ("shop", "++++", [], []),
        ("shop", brief_outage, [], [15]),  # As if a restart of fleetd took the site down.
        ("notes", "++-++++", [], [1]),  # As if a release of a Compose file lost a request.
        ("shop", "-+-++++-", [], [2, 1]),
        ("shop", brief_outage, [step("shop", 2, 17)], []),
        ("shop", brief_outage, [step("blog", 2, 17)], [15]),
        ("shop", brief_outage, [step("shop", 2, 10)], [6]),
        ("shop", brief_outage, [step("shop", 6, 17)], [3]),
        ("shop", brief_outage, [step("shop", 2, 5), step("shop", 10, 17)], [3]),
        ("shop", "-+", [step("shop", 0.5, 9)], []),  # The request was under way when the step began.
    ]
    for site, marks, interruptions, lost in rows:
        found = laws.lost_requests(visits(marks, site, 1), interruptions)
        assert list(map(len, found)) == lost, (site, marks, interruptions)


@lab_test(tier="long")
def test_what_an_absent_host_interrupts() -> None:
    def interrupted(absence: laws.Absence) -> str:
        units = [[f"{name}.service" for name in names.split()] for names in (there, elsewhere)]
        sites = laws.interrupted_sites(absence, units[0], units[1], is_needed_for_commits)
        return " ".join(site for site in SITES if site in sites)

    everything = "shop blog notes"
    for there, elsewhere, is_needed_for_commits, drain, shutdown, power_cut in [
        ("publish-proxy postgres-member@1 alerts shop-report", "address shop-web", False, "", "", ""),
        ("address", "", False, everything, everything, everything),
        ("postgres-member@1", "", True, "", "shop blog", "shop blog"),
        ("notes-web", "shop-web", False, "", "notes", "notes"),
        ("shop-web blog-db-new", "blog-web@1 blog-web@2", False, "", "shop blog", "shop blog"),
        ("blog-web@1", "blog-web@2", False, "", "", "blog"),
        ("blog-web@1 blog-web@2", "postgres-member@1", False, "", "blog", "blog"),
    ]:
        assert (interrupted("drain"), interrupted("shutdown"), interrupted("power-cut")) == (drain, shutdown, power_cut), there


@lab_test(tier="long")
def test_each_site_is_tried() -> None:
    """Three seeds give each site a good release, a broken one and a power cut."""
    script = "".join(draw(ACTS, seed) for seed in (1, 2, 3))
    for site in ("shop", "blog", "notes"):
        assert site in SITES
        for act in ("release", "release-broken", "power-cut"):
            assert re.search(rf"^{act} {site}\b", script, re.MULTILINE), (act, site)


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
    for entry in EXPECTED:
        name, *arguments = entry.act.split()
        assert len(arguments) <= len(ACTS[name].choices), entry.act
        assert all(word in words for word, words in zip(arguments, ACTS[name].choices)), entry.act
    assert all(parse(ACTS, path.read_text()) for path in (HERE / "scripts").iterdir())
    for line in ("holiday", "release", "release wiki", "rename now", "rename + rename", "move shop +",
                 "move shop + rename + rename"):
        try:
            parse(ACTS, line)
        except ValueError:
            continue
        raise AssertionError(f"{line!r} is accepted")
