# SPDX-License-Identifier: Apache-2.0
"""apply --output=json: one object with the same keys, whatever happens. Run by test_ctl.py."""

from __future__ import annotations

import json

from bench import Bench
from fake_fleetd import Json
from test_rollouts import SERVICE, WEB, applies, rollout, failed, has_journal

KEYS = {"exitStatus", "dryRun", "changed", "version", "units", "messages"}
UNIT_KEYS = {"name", "action", "result", "reason", "desiredState", "revision", "replicas", "restarts"}


def report(b: Bench, code: int, *arguments: str) -> Json:
    found: Json = json.loads(b.expect(["apply", "-o", "json", *arguments], code, None, None)[1])
    assert set(found) == KEYS and all(set(unit) == UNIT_KEYS for unit in found["units"]), found
    assert (found["exitStatus"], found["dryRun"]) == (code, "--dry-run" in arguments), found
    return found


def results(found: Json) -> dict[str, tuple[str, str, str]]:
    return {unit["name"]: (unit["action"], unit["result"], unit["reason"]) for unit in found["units"]}


def test_json_of_a_rollout(b: Bench) -> None:
    silent = rollout(WEB, 2, "done", healthy=False, reason="later",
                     units=[{"name": "web@1.service", "updated": False, "state": "unheard"}])
    for code, result, reason, end in ((0, "ok", "", rollout(WEB, 2, "done")),
                                      (1, "failed", "canary", rollout(WEB, 2, "paused", reason="canary")),
                                      (5, "unknown", "later", silent),
                                      (1, "pending", "web@2", rollout(WEB, 2, "running", waitsFor="web@2"))):
        b.fake.reset()
        applies(b, WEB, 2, replicas=3, fileReplicas=3)
        b.fake.on("GET", f"/rollouts/{WEB}", json=end)
        found = report(b, code, "--deadline=1ms", WEB)
        assert results(found) == {WEB: ("changed", result, reason)}, found
        [unit] = found["units"]
        assert (found["changed"], found["version"], unit["revision"], unit["replicas"]) == (True, 9, 2, 3)
    assert results(report(b, 0, "--no-block", WEB)) == {WEB: ("changed", "pending", "")}


def test_json_of_a_rollback_that_succeeds(b: Bench) -> None:
    applies(b, WEB, 2)
    history = [rollout(WEB, 1, "done"), rollout(WEB, 2, "failed", reason="exit-code"), rollout(WEB, 3, "done", hash="hash1")]
    b.fake.on("GET", f"/history/{WEB}", json={"name": WEB, "revisions": history})
    b.fake.on("GET", f"/rollouts/{WEB}", json=history[2])
    assert results(report(b, 1, WEB)) == {WEB: ("changed", "rolled-back", "exit-code")}


def test_json_of_unchanged_units(b: Bench) -> None:
    for arguments in ((), ("--dry-run",)):
        for code, result, failure in ((0, "ok", ""), (1, "failed", "db.service has failed")):
            b.fake.reset()
            applies(b, "db.service", None, "unchanged", failure=failure)
            found = report(b, code, *arguments, "db.service")
            assert found["changed"] is False and results(found) == {"db.service": ("unchanged", result, failure)}, found


def test_json_of_a_dry_run(b: Bench) -> None:
    b.fake.on("POST", "/units", json={"version": 9, "units": [
        {"name": WEB, "action": "changed", "desiredState": "launched", "restarts": 2, "unplaced": "web@3.service fits nowhere"},
        {"name": "old.service", "destroyed": True}]})
    applies(b, WEB, None)
    found = report(b, 1, "--dry-run", "--prune", ".")
    assert results(found) == {WEB: ("changed", "failed", "web@3.service fits nowhere"), "old.service": ("destroyed", "ok", "")}
    assert found["changed"] is True and found["units"][0]["restarts"] == 2, found


def test_json_gives_a_template_the_result_of_its_replicas(b: Bench) -> None:
    applies(b, WEB, None, "started")
    b.fake.on("GET", f"/units/{WEB}", json={"name": WEB, "desiredState": "launched", "replicas": 2,
                                            "replicaUnits": ["web@1.service", "web@2.service"]})
    b.fake.on("POST", "/wait", json={"units": [
        {"name": "web@1.service", "settled": True, "state": "failed", "reason": "exit-code"},
        {"name": "web@2.service", "settled": True, "state": "active"}]})
    assert results(report(b, 1, WEB)) == {WEB: ("started", "failed", "web@1.service: exit-code")}


def test_json_without_an_accepted_request(b: Bench) -> None:
    b.file(WEB, SERVICE)
    b.fake.on("GET", "/level", json={"level": 4, "newest": 4})
    b.fake.on("POST", "/units", status=400, json={"error": {"code": 400, "message": "unit web@.service: no\x1b[2J"}})
    for name, cause in ((WEB, "unit web@.service: no"), ("absent.service", "absent.service")):
        found = report(b, 1, name)
        assert (found["changed"], found["version"], found["units"]) == (None, None, []), found
        assert cause in found["messages"][-1] and "\x1b" not in found["messages"][-1], found


def test_json_leaves_the_journal_of_a_failure_as_text(b: Bench) -> None:
    applies(b, WEB, 2)
    has_journal(b, "web@1.service", "no such file")
    b.fake.on("GET", f"/rollouts/{WEB}", json=rollout(WEB, 2, "paused", reason="exit-code", failed=failed("web@1.service")))
    said = b.run("apply", "--output=json", WEB)[2]
    assert "no such file\n" in said and "{" not in said, said
