# SPDX-License-Identifier: Apache-2.0
"""What fleetctl reads ahead through a tunnel, and that it says the same as on the local socket. Run by test_ctl.py."""

from __future__ import annotations

from bench import Bench
from fake_fleetd import Json
from test_laptop import other_host
from test_problems import FAILED, four_replicas, problems
from test_remote import SERVICE, Ssh
from test_rollouts import WEB, applies, failed, has_journal, rollout

TUNNEL = "--tunnel=gate"
BUSY: list[Json] = [{"status": status, "raw": b"<html>"} for status in (429, 502, 504)]  # From a reverse proxy.


def troubled_cluster(b: Bench) -> None:
    four_replicas(b)
    b.fake.on("GET", "/problems", json=problems(FAILED))


def test_bundles_carry_all_of_status(b: Bench) -> None:
    troubled_cluster(b)
    near, alone = b.run("status"), list(b.fake.log)
    assert b.fake.bundles == [] and "web@2.service has failed" in near[1], near
    b.fake.log.clear()
    assert b.run(TUNNEL, "status", env=Ssh(b).env) == near
    assert b.fake.log == alone and [len(bundle) for bundle in b.fake.bundles] == [len(alone)], b.fake.bundles


def test_bundles_are_tried_once_if_they_do_not_work(b: Bench) -> None:
    env = Ssh(b).env
    responses: list[Json] = [{"status": 404, "message": ""}, {"status": 403, "message": "no role"}, {"raw": b"<html>"},
                             {"json": {"responses": []}}, {"json": {"responses": [7]}}, {"status": 413, "raw": b"<html>"}, *BUSY]
    for response in responses:
        b.fake.reset()
        troubled_cluster(b)
        b.fake.has_bundles = False
        b.fake.on("POST", "/bundle", **response)
        assert b.run(TUNNEL, "status", env=env) == b.run("status"), response
        assert len(b.fake.requests("POST", "/bundle")) == 1, response


def test_bundles_are_tried_again_only_after_a_busy_host_or_proxy(b: Bench) -> None:
    env = Ssh(b).env
    for response in (*BUSY, {"status": 404, "message": ""}):
        b.fake.reset()
        applies(b, WEB, 5)
        b.fake.on("GET", f"/rollouts/{WEB}", times=2, json=rollout(WEB, 5, "running"))
        b.fake.on("GET", f"/rollouts/{WEB}", json=rollout(WEB, 5, "done"))
        b.fake.has_bundles = False
        b.fake.on("POST", "/bundle", **response)
        b.expect([TUNNEL, "apply", WEB], 0, ["rolled out (revision 5)"], "", env=env)
        assert (len(b.fake.requests("POST", "/bundle")) > 1) == (response in BUSY), (response, b.fake.log)


def test_bundles_hide_no_failed_rollout(b: Bench) -> None:
    """It fails while the command waits for it, or has been rolled back by then."""
    env, why = Ssh(b).env, {"reason": "web@1.service: exit-code", "failed": failed("web@1.service")}
    history = [rollout(WEB, 4, "done"), rollout(WEB, 5, "failed", **why), rollout(WEB, 6, "done", hash="hash4")]
    for end in (rollout(WEB, 5, "paused", **why), history[1], history[2]):
        said = []
        for options in ((), (TUNNEL,)):
            b.fake.reset()
            applies(b, WEB, 5)
            has_journal(b, "web@1.service", "no such file")
            b.fake.on("GET", f"/history/{WEB}", json={"name": WEB, "revisions": history[:end["revision"] - 3]})
            b.fake.on("GET", f"/rollouts/{WEB}", call=lambda _, end=end: end if len(b.fake.requests("POST", "/wait")) > 1
                      else rollout(WEB, 5, "running"))
            said.append(b.expect([*options, "apply", WEB], 1, ["no such file"], None, env=env))
            assert "exit-code" in said[-1][1] + said[-1][2], said
        assert "rolled out" not in said[1][1] and said[0][1] == said[1][1], said
        assert any(bundle[0].endswith("/wait") and "/rollouts/" in bundle[1] for bundle in b.fake.bundles), b.fake.bundles


def test_bundles_leave_each_error_to_its_request(b: Bench) -> None:
    env = Ssh(b).env
    for path in ("/problems", "/units", "/rollouts"):
        for status in (403, 500, 503):
            b.fake.reset()
            b.fake.on("GET", path, status=status, message="it is broken")
            troubled_cluster(b)
            assert b.run(TUNNEL, "status", env=env) == b.run("status"), (path, status)


def test_bundles_of_another_cluster_are_not_believed(b: Bench) -> None:
    troubled_cluster(b)
    with other_host(b, cluster="") as (other, option):
        other.on("GET", "/problems", json=problems())
        b.expect([TUNNEL, option, "status"], 0, ["web@2.service has failed"], ["belongs to no cluster"], env=Ssh(b).env)
        assert len(other.bundles) == 1


def test_bundles_carry_no_change(b: Bench) -> None:
    b.fake.on("GET", "/level", json={"level": 15})
    b.fake.on("GET", "/status", json={"retrySince": 7})
    b.fake.on("POST", "/urls", json={"urls": []})
    b.file("a.service", SERVICE)
    b.expect([TUNNEL, "apply", "a.service"], 0, None, None, env=Ssh(b).env)
    assert len(b.fake.keys) == len(b.fake.requests("GET", "/level")) == 1, b.fake.log
    assert b.fake.bundles and not any("POST /fleet/v1/units" in bundle for bundle in b.fake.bundles), b.fake.bundles


def test_bundles_repeat_a_query_whose_response_was_lost(b: Bench) -> None:
    b.fake.on("GET", "/level", json={"level": 15})
    b.fake.on("GET", "/status", json={"retrySince": 7})
    b.fake.on("POST", "/urls", close=True, times=1)
    b.fake.on("POST", "/urls", json={"urls": []})
    b.file("a.service", SERVICE)
    b.expect([TUNNEL, "apply", "a.service"], 0, None, None, env=Ssh(b).env)
    assert len(b.fake.requests("POST", "/urls")) == 2 and len(b.fake.keys) == 1, b.fake.log
