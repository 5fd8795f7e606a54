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
                 "verdict": "done", "reason": "", "units": [{"name": "shop-web.service", "change": "changed", "revision": 3}]}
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
        ({"state": "degraded", "reason": "db: it is stopped", "urls": [URL | {"verdict": "up", "why": "not served by node3"}]}, 3,
         "× shop is up, but degraded: db: it is stopped"),
        ({"state": "changing"}, 3, "● shop is up, and changing"),
        ({"site": "stopped", "state": "stopped"}, 3, "○ shop is stopped")]
    for status, code, line in rows:
        has_shop(b, status)
        assert b.expect(["status", "shop/"], code, None, "")[1].splitlines()[0] == line, status


def test_a_machine_that_does_not_respond_is_an_error(b: Bench) -> None:
    has_shop(b, {}, on={"error": "it does not respond"})
    b.expect(["status", "shop/"], 1, ["× shop is up, but has 1 error\n", "Error: node1: it does not respond\n"], "")


def test_a_lost_host_that_the_units_have_left_is_no_error(b: Bench) -> None:
    machines = [*unit_status()["machines"], {"machineID": "b" * 32, "hostname": "node3", "machineState": "lost", "error": "lost"}]
    has_shop(b, {}, machines=machines)
    out = b.expect(["status", "shop/"], 1, ["● shop is up and running\n", "may still run on a lost host: node3\n"], "")[1]
    assert "Error" not in out, out


def has_failed_release(b: Bench, said: list[str], has_exited: bool = True) -> None:
    """After has_shop(). Each search gets all entries."""
    entry: Json = {"__REALTIME_TIMESTAMP": "5000000", "_MACHINE_ID": A, "_SYSTEMD_INVOCATION_ID": "new", "PRIORITY": "6"}
    entries = [entry | {"MESSAGE": text} for text in said]
    if has_exited:
        entries += [entry | {"MESSAGE": "Failed with result 'exit-code'.", "_SYSTEMD_UNIT": "init.scope",
                             "UNIT_RESULT": "exit-code", "INVOCATION_ID": "new"},
                    entry | {"MESSAGE": "an error of the restored revision", "_SYSTEMD_INVOCATION_ID": "restored"}]
    b.fake.on("GET", "/history/shop-web.service", json={"changed": 6000, "failed": [{"name": "shop-web.service"}]})
    b.fake.on("POST", "/journals", json={"entries": entries})


def test_a_failed_release_shows_its_last_error(b: Bench) -> None:
    trace = ["Traceback (most recent call last):", "KeyError: 'COLOUR'", "  raise error", "bye"]
    rows: list[tuple[str, list[str], bool, str | None]] = [
        ("rolled-back", trace, True, trace[1]), ("failed", trace, False, trace[1]), ("paused", ["a", "b"], True, "b"),
        ("failed", ["a", "b"], False, None), ("failed", [], True, None), ("done", trace, True, None)]
    for verdict, said, has_exited, shown in rows:
        has_shop(b, {"release": RELEASE | {"verdict": verdict}})
        has_failed_release(b, said, has_exited)
        out = b.expect(["status", "shop/"], 0, None, "")[1]
        wanted = f" Last error: {shown}\n             fleetctl journal -S @0 -U @9 shop-web.service\n"
        assert wanted in out if shown else "Last error" not in out, out


def test_a_name_without_its_slash_gets_a_hint(b: Bench) -> None:
    has_shop(b, {})
    for name, hint in (("shop", "To see the application shop: fleetctl status shop/\n"), ("blog", "")):
        b.fake.on("GET", f"/status/{name}.service", status=404, json={"error": {"code": 404, "message": "unit does not exist"}})
        b.expect(["status", name], 4, "", f"Unit {name}.service does not exist.\n{hint}")


def test_the_list_shows_the_file_of_a_compose_application(b: Bench) -> None:
    stored = ["./compose.yaml/shop", "/srv/a.yml/shop/pr-1", "./units"]
    b.fake.on("GET", "/applications", json={"applications": [SHOP | {"directory": path} for path in stored]})
    b.expect(["list-applications", "--no-legend", "--fields=directory"], 0, "./compose.yaml\n/srv/a.yml\n./units\n", "")
    assert [item["directory"] for item in json.loads(b.run("list-applications", "-o", "json")[1])] == stored


def test_five_services_never_need_more_than_30_lines(b: Bench) -> None:
    for count in (1, 3, 6, 40):
        has_shop(b, {
            "urls": [URL | {"url": f"https://{n}.test", "verdict": "down", "why": LONG} for n in range(count)],
            "release": RELEASE | {"verdict": "failed", "reason": LONG, "message": LONG}, "lastGoodRelease": RELEASE,
            "services": [service(name, reason=LONG + "\x1b[2J") for name in NAMES],
            "data": [{"service": name, "home": f"node{n}", "state": "none", "fault": LONG} for n, name in enumerate(NAMES)],
            "problems": [problem("unit-failed", f"unit{n} has failed\x1b[2J", reason=LONG) for n in range(count)]})
        has_failed_release(b, [LONG + "\x1b[2J"])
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
