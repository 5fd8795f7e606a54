# SPDX-License-Identifier: Apache-2.0
"""What the commands ask about URLs before and after their change, and what they say. The verdicts have their own table."""

from __future__ import annotations

import json
import re
import select
import socket
import subprocess

from bench import Bench, Skip
from fake_fleetd import Json
from test_rollouts import SERVICE, applies, rollout

SHOP = "http://shop.test"
PAGE: Json = {"url": SHOP, "result": "served", "status": 200, "hash": "a", "startTimeoutMs": 0}
ERROR: Json = {**PAGE, "result": "failed", "status": 500, "reason": "why"}
BROKEN = f"{SHOP} is no longer served: why. It has responded with 200 before this command"


def respond(b: Bench, *replies: list[Json], has_application: bool = True) -> None:
    """The last reply is repeated."""
    arguments = {"api.service": "shop/"} if has_application else {}
    for urls in replies[:-1]:
        b.fake.on("POST", "/urls", times=1, json={"urls": urls, "rollbackArguments": arguments})
    b.fake.on("POST", "/urls", json={"urls": replies[-1], "rollbackArguments": arguments})


def asked(b: Bench) -> list[Json]:
    return [request[3] for request in b.fake.requests("POST", "/urls") if request[1] == "/urls"]


def changes(b: Bench, publishes: bool = False) -> list[str]:
    """Returns a command whose rollout of api.service is done at once."""
    b.fake.reset()
    applies(b, "api.service", 2)
    b.fake.on("GET", "/rollouts/api.service", json=rollout("api.service", 2, "done"))
    if publishes:
        b.file("api.service", f"{SERVICE}[X-Fleet]\nAnnounce=80\nPublish={SHOP}\n")
        b.fake.on("GET", "/urls/api.service", json={"urls": [{"url": SHOP, "state": "active"}], "expected": []})
    return ["apply", "api.service"]


def test_a_release_that_breaks_another_unit_fails(b: Bench) -> None:
    for has_application, remedy in ((True, "shop/"), (False, "api.service")):
        command = changes(b)
        respond(b, [PAGE], [ERROR], has_application=has_application)
        b.expect(command, 1, None, f"{BROKEN}. If this release is the cause: fleetctl rollback {remedy}\n")
    command = changes(b)
    respond(b, [PAGE], [ERROR])
    [unit] = json.loads(b.expect([*command, "-o", "json"], 1, None, None)[1])["units"]
    assert (unit["result"], unit["reason"]) == ("failed", f"{SHOP}: why"), unit


def test_a_rollback_is_not_advised_to_go_further_back(b: Bench) -> None:
    for verb, remedy in (("rollback", "apply the files with which"), ("resume", "fleetctl rollback shop/")):
        changes(b)
        b.fake.on("POST", "/rollouts", status=204)
        respond(b, [PAGE], [ERROR])
        b.expect([verb, "api.service"], 1, None, [BROKEN, remedy])


def test_failures_with_another_cause_leave_a_release_green(b: Bench) -> None:
    command = changes(b)
    respond(b, [ERROR])
    b.expect(command, 0, None, "")
    assert len(asked(b)) == 1, "a site that has failed before is not waited for"
    changes(b)
    respond(b, [PAGE], [])
    b.expect(command, 0, None, "")
    changes(b)
    respond(b, [PAGE], [{**ERROR, "hash": "of another release"}])
    b.expect([*command, "--deadline=400ms"], 0, None, f"WARNING: {BROKEN}\n")


def test_a_lost_page_is_a_warning(b: Bench) -> None:
    command = changes(b, publishes=True)
    respond(b, [PAGE], [{**PAGE, "status": 404}])
    b.expect([*command, "--deadline=400ms"], 0, [f"Published {SHOP}"],
             ["WARNING", "with 200 before", "with 404 now", 'a mistake, run "fleetctl rollback ', "HealthCheck="])


def test_a_warm_up_gets_its_time_only_once(b: Bench) -> None:
    warming = {**ERROR, "status": 503, "changed": True, "startTimeoutMs": 600_000}
    command = changes(b, publishes=True)
    respond(b, [PAGE], [warming], [PAGE])
    b.expect(command, 0, [f"Published {SHOP}"], "")
    changes(b, publishes=True)
    respond(b, [PAGE], [{**warming, "waitedStatus": 503}])
    b.expect(command, 1, None, ["fleetctl rollback shop/"])
    assert len(asked(b)) == 2


def test_a_slow_page_is_not_waited_for_again(b: Bench) -> None:
    slow = {"url": SHOP, "result": "failed", "timedOut": True, "slowStatus": 200, "hash": "a"}
    command = changes(b, publishes=True)
    respond(b, [slow])
    b.expect(command, 0, [f"Published {SHOP}"], "")
    assert [body["recall"] for body in asked(b)] == ["all", "changed"]
    changes(b)
    respond(b, [slow], [ERROR])
    b.expect(command, 1, None, [BROKEN])


def test_many_urls_take_several_requests(b: Bench) -> None:
    other = "http://other.test"
    command = changes(b)
    respond(b, [PAGE, {"url": other}], [{**PAGE, "url": other}], [PAGE, {"url": other}], [{**ERROR, "url": other}])
    b.expect(command, 1, None, [f"{other} is no longer served"])
    assert [body.get("only") for body in asked(b)] == [None, [other], [SHOP, other], [other]]


def test_a_leader_that_requests_nothing_ends_the_wait(b: Bench) -> None:
    command = changes(b)
    respond(b, [PAGE], [{"url": SHOP}])
    b.expect(command, 5, None, [f"Cannot tell whether {SHOP} is still served"])


def test_a_credential_that_breaks_a_site_is_a_warning(b: Bench) -> None:
    changes(b)
    b.file("value", "wrong")
    b.fake.on("PUT", "/credentials/key", json={"name": "key", "version": 2, "valueChanged": True,
                                               "units": [{"name": "api.service", "revision": 2}]})
    respond(b, [PAGE], [{**ERROR, "startTimeoutMs": 600_000}])
    b.expect(["set-credential", "key", "--file=value"], 0, None, f"WARNING: {BROKEN}\n")
    assert asked(b)[0]["credential"] == "key" and asked(b)[1]["units"] == ["api.service"]


def test_no_url_is_requested_without_a_wait(b: Bench) -> None:
    for option in ("--no-block", "--dry-run"):
        command = changes(b)
        respond(b, [PAGE], [ERROR])
        b.expect([*command, option], 0, None, None)
        assert not asked(b)


def test_a_rollback_to_a_missing_page_says_so(b: Bench) -> None:
    for before, status, warns in ((ERROR, 404, True), ({**PAGE, "status": 404}, 404, True), (ERROR, 200, False)):
        changes(b, publishes=True)
        b.fake.on("POST", "/rollouts", status=204)
        respond(b, [before], [{**PAGE, "status": status}])
        err = b.expect(["rollback", "api.service"], 0, [f"Published {SHOP}\n"], None)[2]
        assert (f"WARNING: {SHOP} responds with 404 after this rollback" in err) == warns, err


def publish_at(b: Bench, entry: socket.socket, *before: Json) -> str:
    """Applies a TCP port whose entry host is that socket, and returns the warnings. 'before' changes the first probe."""
    address, port = entry.getsockname()
    url = f"tcp://shop.test:{port}"
    served = {**PAGE, "url": url, "changed": True}
    command = changes(b)
    b.file("api.service", f"{SERVICE}[X-Fleet]\nAnnounce=80\nPublish={SHOP}\n")  # The leader names the URLs.
    b.fake.on("GET", "/urls/api.service", json={"urls": [{"url": url, "state": "active"}], "expected": [],
                                                "entryHosts": [{"hostname": "edge", "address": address}]})
    respond(b, [{**served, **probe} for probe in before], [served])
    return b.expect(command, 0, [f"Published {url}"], None)[2]


def test_only_a_new_url_is_tried_from_outside(b: Bench) -> None:
    listed = subprocess.getoutput("ip -o -4 address show scope global up")
    own = re.search(r" inet (?!169\.254\.)([0-9.]+)", listed)
    if own is None:
        raise Skip("this host has no IPv4 address besides loopback")
    failed = {"result": "failed", "status": 500, "reason": "why"}
    with socket.socket() as entry:
        entry.bind((own[1], 0))
        warning = f"cannot connect to edge ({own[1]}): Connection refused. Allow TCP port {entry.getsockname()[1]} from"
        assert warning in publish_at(b, entry) and warning in publish_at(b, entry, failed)
        assert publish_at(b, entry, {}) == publish_at(b, entry, {**failed, "hasServed": True}) == ""
        entry.listen()
        assert publish_at(b, entry) == ""


def test_no_loopback_address_is_tried(b: Bench) -> None:
    with socket.create_server(("127.0.0.1", 0)) as entry:
        assert publish_at(b, entry) == "" and not select.select([entry], [], [], 0)[0]
