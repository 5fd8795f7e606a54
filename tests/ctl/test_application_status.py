# SPDX-License-Identifier: Apache-2.0
"""The screen of "status APP/", and the problems in "status UNIT"."""

from __future__ import annotations

import json
from typing import Any

from bench import Bench
from test_lists import on_terminal
from test_problems import A, LOST, SERVICE, problem, problems

Json = dict[str, Any]
NAMES = ["cache", "db", "mail", "web", "worker"]
LONG = "a reason that goes on and on, " * 16 + "and ends with its remedy"
URL: Json = {"url": "https://shop.test", "service": "shop-web", "state": "active", "certificate": "valid"}
SHOP: Json = {"name": "shop", "id": "1a", "directory": "/shop", "state": "running", "reason": "", "urls": [URL]}
UNITS: Json = {"units": ["shop-web.service"], "triggered": []}
RELEASE: Json = {"number": 3, "kind": "apply", "created": 1, "user": "uid 0 on node1", "login": "alice", "commit": "ab" * 20,
                 "verdict": "done", "reason": ""}
FAILING = problem("site-failing", "requests to shop-web.service fail", severity="warning", unit="shop-web.service")


def service(name: str, **more: Any) -> Json:
    return {"name": name, "unit": f"shop-{name}.service", "kind": "service", "state": "active", "reason": "", "wanted": 2,
            "active": 2, "hosts": ["node1", "node2"], "hostCount": 2, "image": "docker.io/library/redis:7"} | more


def unit_status(**more: Any) -> Json:
    machine = {"machineID": A, "hostname": "node1", "unit": {"activeState": "active", "subState": "running"}}
    machine |= more.pop("on", {})
    return {"name": "shop-web.service", "desiredState": "launched", "state": "active", "machines": [machine]} | more


def has_shop(b: Bench, status: Json | None, **unit: Any) -> None:
    """'status' None: the leader is older."""
    b.fake.rules.clear()
    b.fake.add("shop-web.service", SERVICE, "launched", machine=A)
    b.fake.on("GET", "/applications", json={"applications": [SHOP | (UNITS if status is not None else {})]})
    b.fake.on("GET", "/applications/1a", json=UNITS)
    b.fake.on("GET", "/status/shop-web.service", json=unit_status(**unit))
    if status is not None:
        b.fake.on("GET", "/survival/1a", json={"verdict": "fails", "summary": "shop.test does not survive the loss of node2"})
        b.fake.on("GET", "/application-status/1a", json=SHOP | {
            "site": "up", "urls": [URL | {"verdict": "up", "probe": {"status": 200}}], "release": RELEASE,
            "services": list(map(service, NAMES)), "data": []} | status)


def test_an_application_is_one_screen(b: Bench) -> None:
    has_shop(b, {})
    out = b.expect(["status", "shop/"], 0, ["Release: 3 by alice (root on node1), commit abababa, ",
                                            "  Host loss: shop.test does not survive the loss of node2\n",
                                            "  worker   running  2/2     node1,node2  redis:7\n"], "")[1]
    assert out.startswith("● shop is up and running\n        URL: https://shop.test responds with 200\n") and "Loaded:" not in out
    for flag in ("--full", "--lines=3"):
        b.expect(["status", flag, "shop/"], 0, ["● shop is up", "\n\n● shop-web.service\n"], "")
    assert json.loads(b.expect(["status", "-o", "json", "shop/"], 0, None, "")[1]) == [unit_status()]


def test_the_first_line_says_running_only_if_nothing_is_wrong(b: Bench) -> None:
    rows: list[tuple[Json, int, str]] = [
        ({"problems": [FAILING]}, 0, "● shop is up, but has 1 warning"),
        ({"problems": [FAILING], "site": None}, 0, "● shop is active, but has 1 warning"),
        ({"site": "down"}, 0, "× shop is down"),
        ({"site": "unknown"}, 0, "? shop is active, but fleet cannot tell whether it serves"),
        ({"release": RELEASE | {"verdict": "rolled-back"}}, 0, "● shop is up, but its newest release has failed"),
        ({"site": "down", "state": "degraded", "reason": "db: lost", "problems": [LOST]}, 3, "× shop is down"),
        ({"state": "degraded", "reason": "db: it is stopped"}, 3, "× shop is up, but degraded: db: it is stopped"),
        ({"state": "changing"}, 3, "● shop is up, and changing"),
        ({"site": "stopped", "state": "stopped"}, 3, "○ shop is stopped")]
    for status, code, line in rows:
        has_shop(b, status)
        assert b.expect(["status", "shop/"], code, None, "")[1].splitlines()[0] == line, status


def test_a_machine_that_does_not_respond_is_an_error(b: Bench) -> None:
    has_shop(b, {}, on={"error": "it does not respond"})
    b.expect(["status", "shop/"], 1, ["× shop is up, but has 1 error\n", "Error: node1: it does not respond\n"], "")


def test_five_services_never_need_more_than_30_lines(b: Bench) -> None:
    for count in (1, 3, 6, 40):
        has_shop(b, {
            "urls": [URL | {"url": f"https://{n}.test", "verdict": "down", "why": LONG} for n in range(count)],
            "release": RELEASE | {"verdict": "failed", "reason": LONG, "message": LONG}, "lastGoodRelease": RELEASE,
            "services": [service(name, reason=LONG + "\x1b[2J") for name in NAMES],
            "data": [{"service": name, "home": f"node{n}", "state": "none", "fault": LONG} for n, name in enumerate(NAMES)],
            "problems": [problem("unit-failed", f"unit{n} has failed\x1b[2J", reason=LONG) for n in range(count)]})
        for columns in (80, 120):
            lines = on_terminal(b, "status", "shop/", columns=columns)[0]
            text = "\n".join(lines)
            assert len(lines) <= 30 and max(map(len, lines)) <= columns and "\x1b" not in text, text
            shown = text.count(" has failed")
            assert shown >= min(count, 6) and (count < 40 or "more problems (fleetctl status)" in text), text
        assert b.expect(["status", "shop/"], 0, None, "")[1].count("\n") <= 30


def test_an_older_leader_gives_urls_services_and_problems(b: Bench) -> None:
    has_shop(b, None, mirror={"home": "node1", "state": "none"})
    b.fake.on("GET", "/problems", json=problems(FAILING, LOST, problem("unit-failed", "other has failed", unit="other.service")))
    out = b.expect(["status", "shop/"], 0, ["● shop is up, but has 1 warning\n", "URL: https://shop.test is up\n",
                                            "Data: web on node1; no mirror\n", "  web      warning  1/1     node1\n",
                                            "Warning: requests to shop-web.service fail: the reason\n"], "")[1]
    assert "other has" not in out and "node2" not in out, out


def test_without_a_leader_the_units_of_the_lease_wait(b: Bench) -> None:
    has_shop(b, None)
    b.fake.rules[-1]["json"] = {"name": "shop-web.service", "desiredState": "launched", "reason": "best machine", "machines": []}
    b.fake.on("GET", "/problems", json=problems(problem("no-leader", "no leader", affectedUnits=["shop-web.service"])))
    b.expect(["status", "shop/"], 0, ["  web      waiting  -       -      this host's lease has stopped shop-web.service\n"], "")
    b.fake.on("GET", "/members", json={"voters": 1, "members": []})
    b.fake.states.append({"name": "shop-web.service", "machineID": A, "systemdActiveState": "inactive", "result": "done"})
    b.expect(["status"], 0, ["Units: 1 waiting\n"], None)


def test_a_unit_shows_its_problems(b: Bench) -> None:
    has_shop(b, {}, problems=[FAILING])
    b.expect(["status", "shop-web"], 0, ["Active: active (with 1 problem)\n",
                                         "Warning: requests to shop-web.service fail: the reason\n",
                                         "site-failing; try: fleetctl help\n"], "")
    has_shop(b, {}, problems=[LOST], machines=[])
    b.expect(["status", "shop-web"], 3, ["Error: node2 is lost"], ["does not appear to be loaded"])


def test_the_status_of_the_cluster_leads_to_an_application(b: Bench) -> None:
    b.fake.on("GET", "/problems", json=problems())
    b.fake.on("GET", "/members", json={"voters": 1, "members": []})
    b.fake.on("GET", "/applications", json={"applications": [
        SHOP | {"name": "publish", "addOn": "publish"}, SHOP, SHOP | {"name": "wiki", "state": "degraded"}]})
    b.expect(["status"], 0, ["Apps: wiki/ (degraded), shop/\n", "fleetctl status wiki/\n"], "")
