# SPDX-License-Identifier: Apache-2.0
"""What apply shows while it waits, and what it ends with. Run by test_ctl.py."""

from __future__ import annotations

import signal
from typing import Any

from bench import Bench
from fake_fleetd import MACHINES, Json
from terminal import Terminal
from test_rollouts import SERVICE, failed, has_journal, rollout

WEB, WORKER, DB = (f"shop-{name}.service" for name in ("web", "worker", "db"))
APPLICATION = "0123456789abcdef"
URL = "https://shop.example.com"
VERDICT = "shop.example.com does not survive the loss of node2: worker has no mirror"
SUMMARY = f"shop is at release 3 (commit 1a2b3c4)\n{VERDICT}\n"
ROWS = "db           unchanged\nweb Ns  updated on node1\nworker Ns  updated on node1\n"


def instance(name: str, state: str = "healthy") -> list[Json]:
    return [{"name": name, "machineID": MACHINES[0]["id"], "updated": True, "state": state, "reason": ""}]


def answer(b: Bench, path: str, **reply: Any) -> None:
    """Replaces the earlier response."""
    b.fake.on("GET", path, **reply)
    b.fake.rules[:] = [b.fake.rules[-1], *b.fake.rules[:-1]]


def waits(b: Bench, name: str, step: str = "pulling its image") -> None:
    answer(b, f"/rollouts/{name}", json=rollout(name, 2, "running", instances=1, updated=1, healthyInstances=0,
                                                waitsFor=f"{name}: {step}", units=instance(name, "starting")))


def ends(b: Bench, *names: str) -> None:
    for name in names:
        answer(b, f"/rollouts/{name}", json=rollout(name, 2, "done", units=instance(name)))


def has_release(b: Bench, verdict: str) -> None:
    answer(b, "/releases", json={"releases": [{"number": 3, "commit": "1a2b3c4" + "0" * 33, "verdict": verdict, "units": [
        {"name": name, "change": "changed"} for name in (WEB, WORKER)]}]})


def shop(b: Bench, *changed: str) -> None:
    """The release changes these units, which wait."""
    b.fake.reset()
    of_shop = {"desiredState": "launched", "application": APPLICATION, "applicationName": "shop"}
    for name in (*changed, DB):
        b.file(f"shop/{name}", SERVICE)
    b.fake.on("GET", "/level", json={"level": 15, "newest": 15})
    b.fake.on("POST", "/units", json={"version": 9, "units": [
        *({"name": name, "action": "changed", "revision": 2, "releaseNumber": 3, **of_shop} for name in changed),
        {"name": DB, "action": "unchanged", **of_shop}]})
    b.fake.on("POST", "/wait", sleep=0.05, json={"units": []})
    b.fake.on("GET", f"/survival/{APPLICATION}", json={"verdict": "fails", "summary": VERDICT, "losses": []})
    has_release(b, "done")
    for name in changed:
        waits(b, name)


def test_progress_is_redrawn_in_a_terminal(b: Bench) -> None:
    terminals: list[tuple[dict[str, str], int, int]] = [({}, 80, 24), ({"NO_COLOR": "1"}, 80, 24), ({}, 0, 0)]
    for env, columns, rows in terminals:
        shop(b, WEB, WORKER)
        with Terminal(b, "apply", "shop", env=env, columns=columns, rows=rows) as terminal:
            terminal.wait_for("s  pulling its image\nworker")
            waits(b, WEB, "starting")
            assert terminal.wait_for("s  starting\n").count("web") == 1
            ends(b, WEB, WORKER)
            assert terminal.finish(0) == ROWS + SUMMARY, terminal.screen.text()
            assert ("\x1b[32m" in terminal.raw) == (not env), terminal.raw


def test_progress_has_no_escapes_for_a_dumb_terminal_or_a_log(b: Bench) -> None:
    lines = f"Unit {DB} is unchanged\nUnit {WEB} is rolled out (revision 2)\nUnit {WORKER} is rolled out (revision 2)\n"
    for env, results in (({"TERM": "dumb"}, ROWS), ({"TERM": ""}, ROWS), ({"CI": "true"}, lines), (None, lines)):
        shop(b, WEB, WORKER)
        ends(b, WEB, WORKER)
        answer(b, f"/rollouts/{WORKER}", times=2, json=rollout(WORKER, 2, "running", instances=1, waitsFor="a moment"))
        if env is None:
            b.expect(["apply", "shop"], 0, lines, SUMMARY)
            continue
        with Terminal(b, "apply", "shop", env=env) as terminal:
            assert terminal.finish(0) == results + SUMMARY and "\x1b" not in terminal.raw, terminal.raw


def test_progress_of_more_services_than_rows_leaves_no_history(b: Bench) -> None:
    names = [f"shop-s{i}.service" for i in range(30)]
    shop(b, *names)
    with Terminal(b, "apply", "shop", rows=8, columns=30) as terminal:
        terminal.wait_for("and 25 more: 24 in progres...")
        ends(b, *names[:-1])
        assert len(terminal.wait_for("s29").splitlines()) <= 8, terminal.screen.text()
        ends(b, names[-1])
        lines = terminal.finish(0).splitlines()
        assert [line.split()[0] for line in lines[:32]] == ["db", *(f"s{i}" for i in range(30)), "shop"], lines


def test_progress_survives_a_narrower_terminal(b: Bench) -> None:
    shop(b, WEB, WORKER)
    waits(b, WEB, "a long step " * 6)
    with Terminal(b, "apply", "shop", columns=120) as terminal:
        terminal.wait_for("a long step " * 5)
        terminal.narrow(40)
        assert len(terminal.wait_for("...\nworker").splitlines()) == 4, terminal.screen.text()
        ends(b, WEB, WORKER)
        assert terminal.finish(0).startswith(ROWS), terminal.screen.text()


def test_progress_ends_cleanly_with_a_signal(b: Bench) -> None:
    shop(b, WEB)
    with Terminal(b, "apply", "shop") as terminal:
        terminal.wait_for("pulling")
        terminal.type("\x03")
        shown = terminal.finish(130)
        assert shown.startswith("db        unchanged\nweb Ns  pulling its image\nInterrupted: no longer waiting.\n"), shown
        assert "release 3" not in shown
    with Terminal(b, "apply", "shop") as terminal:
        terminal.wait_for("pulling")
        terminal.process.terminate()
        assert terminal.finish(-signal.SIGTERM) == "", terminal.screen.text()


def serves_release_2(b: Bench) -> None:
    b.fake.on("GET", f"/applications/{APPLICATION}", json={"units": [WEB]})
    b.fake.on("POST", "/urls", json={"urls": [{"url": URL, "result": "served", "status": 200}]})
    b.fake.on("GET", f"/urls/{WEB}", json={"urls": [{"url": URL}]})
    b.fake.on("GET", "/state", json={"states": [{"hash": "hash1", "systemdActiveState": "active"}]})
    b.fake.add(WEB, SERVICE, "launched")
    has_journal(b, WEB, "KeyError: SECRET")


def test_progress_of_a_failed_release_says_why_what_serves_and_what_to_type(b: Bench) -> None:
    shop(b, WEB, WORKER)
    serves_release_2(b)
    has_release(b, "failed")
    b.fake.on("GET", f"/history/{WEB}", json={"revisions": [rollout(WEB, 1, "done", releaseNumber=2, commit="9f8e7d6")]})
    with Terminal(b, "apply", "shop") as terminal:
        terminal.wait_for("pulling")
        answer(b, f"/rollouts/{WEB}", json=rollout(WEB, 2, "paused", reason="exit status 1", failed=failed(WEB),
                                                   rollbackArgument="shop/", units=instance(WEB, "failed")))
        terminal.wait_for("s  failed\nworker")
        ends(b, WORKER)
        why, heading, entry, *rest = terminal.finish(1).splitlines()
    assert why == f"Rollout of {WEB} paused: exit status 1" and WEB in heading and entry.endswith("KeyError: SECRET")
    assert rest == ["db           unchanged", "web Ns  failed", "worker Ns  updated on node1",
                    "Release 3 (commit 1a2b3c4) of shop has failed", f"{URL} is up: web runs release 2 (commit 9f8e7d6)",
                    "To undo:     fleetctl rollback shop/", f"To continue: fleetctl resume {WEB}"], rest


def test_progress_confirms_the_rollback_of_a_unit_that_was_done(b: Bench) -> None:
    shop(b, WORKER, WEB)
    serves_release_2(b)
    for name, second in ((WORKER, rollout(WORKER, 2, "done")), (WEB, rollout(WEB, 2, "failed", reason="exit status 1"))):
        back = rollout(name, 3, "done", hash="hash1", automatic=True, units=instance(name))
        b.fake.on("GET", f"/history/{name}", json={"revisions": [rollout(name, 1, "done", releaseNumber=2), second, back]})
        answer(b, f"/rollouts/{name}", json=back)
    answer(b, f"/rollouts/{WORKER}", times=1, json=rollout(WORKER, 2, "done"))
    err = b.expect(["apply", "shop"], 1, None,
                   [f"Unit {WORKER}: rolled back to revision 1, as another unit has failed (now 3)\n"])[2]
    assert err.endswith(f"Release 3 (commit 1a2b3c4) of shop has failed; rolled back: web, worker\n"
                        f"{URL} is up: web runs release 2\nTo see more: fleetctl journal {WEB}\n"), err


def test_progress_ends_quietly_without_a_verdict(b: Bench) -> None:
    for status in (403, 404):
        shop(b, WEB)
        ends(b, WEB)
        answer(b, f"/survival/{APPLICATION}", status=status, json={"error": {"code": status, "message": "no"}})
        b.expect(["apply", "shop"], 0, None, "shop is at release 3 (commit 1a2b3c4)\n")


def test_a_rollback_without_the_slash_suggests_it(b: Bench) -> None:
    b.fake.on("GET", "/level", json={"level": 15})
    b.fake.on("POST", "/rollouts", status=404, json={"error": {"code": 404, "message": "unit shop.service does not exist"}})
    b.fake.on("GET", "/applications", json={"applications": [{"name": "shop", "id": APPLICATION}]})
    b.expect(["rollback", "shop"], 4, "", ["fleetctl rollback shop/\n"])
    assert "shop/" not in b.expect(["rollback", "blog"], 4, "", None)[2]
