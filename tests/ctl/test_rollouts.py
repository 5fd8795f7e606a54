# SPDX-License-Identifier: Apache-2.0
"""What fleetctl says of rollouts: how they end, and why. Run by test_ctl.py."""

from __future__ import annotations

import json
from typing import Any

from bench import Bench
from fake_fleetd import MACHINES, Json

SERVICE = "[Service]\nExecStart=/bin/sleep inf\n"
WEB = "web@.service"
HERE: Json = {"machineID": MACHINES[0]["id"], "hostname": "node1"}


def rollout(name: str, number: int, state: str, **more: Any) -> Json:
    """As GET /rollouts has it, which leaves no member out."""
    return {"name": name, "revision": number, "state": state, "reason": "", "failed": [], "healthy": state == "done",
            "hash": f"hash{number}", "user": "uid 0 on node1", "message": "", "created": 1, "changed": 2, "instances": None,
            "updated": None, "healthyInstances": None, "waitsFor": "", **more}


def failed(*names: str) -> list[Json]:
    return [{"name": name, "machineID": ""} for name in names]


def applies(b: Bench, name: str, revision: int | None, action: str = "changed", **more: Any) -> None:
    """Lets "apply" of this unit get this answer."""
    b.file(name, SERVICE)
    b.fake.on("GET", "/level", json={"level": 4, "newest": 4})
    reply: Json = {"name": name, "action": action, "desiredState": "launched", **more}
    if revision is not None:
        reply["revision"] = revision
    b.fake.on("POST", "/units", json={"version": 9, "units": [reply]})


def has_journal(b: Bench, name: str, message: str) -> None:
    b.fake.add(name, SERVICE, "launched")
    b.fake.journals[name] = [{"entries": [{"__REALTIME_TIMESTAMP": "1", "MESSAGE": message}], "machines": [HERE], "more": False}]


def test_a_rollback_says_what_is_back(b: Bench) -> None:
    applies(b, WEB, 5)
    has_journal(b, "web@1.service", "no such file")
    history = [rollout(WEB, 3, "done"), rollout(WEB, 4, "done"),
               rollout(WEB, 5, "failed", reason="web@1.service: exit-code", failed=failed("web@1.service")),
               rollout(WEB, 6, "running", hash="hash4")]
    b.fake.on("GET", f"/history/{WEB}", json={"name": WEB, "revisions": history})
    b.fake.on("GET", f"/rollouts/{WEB}", times=1, json=history[3])
    b.fake.on("GET", f"/rollouts/{WEB}", json=rollout(WEB, 6, "done", hash="hash4"))
    said = b.expect(["apply", WEB], 1, ["Last journal entries of web@1.service:\n", "no such file\n"],
                    [f"Unit {WEB}: revision 5 failed; rolling back to revision 4: web@1.service: exit-code\n"])
    assert said[2].endswith(f"Unit {WEB}: revision 5 failed; rolled back to revision 4 (now 6)\n"
                            f"To see more: fleetctl journal {WEB}\n"), said
    assert "rolled out" not in said[1], said


def test_the_failed_run_is_found_in_a_long_journal(b: Bench) -> None:
    applies(b, WEB, 5)
    has_journal(b, "web@1.service", "the next run")
    b.fake.on("GET", f"/rollouts/{WEB}", json=rollout(WEB, 5, "paused", reason="timeout", failed=failed("web@1.service")))
    line = {"__REALTIME_TIMESTAMP": str(2**52), "INVOCATION_ID": "b", "MESSAGE": "the cause"}
    end = line | {"MESSAGE": "Failed", "UNIT_RESULT": "timeout"}
    for entries, more in (([end], False), ([line | {"INVOCATION_ID": "a"}], True), ([line, end], False)):
        b.fake.on("POST", "/journals", times=1, json={"entries": entries, "more": more, "cursor": "c"})
    b.expect(["apply", WEB], 1, ["the cause\n"], None)
    assert [request[3].get("cursor") for request in b.fake.requests("POST", "/journals")] == [None, None, "c"]


def test_the_log_of_a_copy_that_has_not_exited_lacks_the_old_copy(b: Bench) -> None:
    def line(run: str) -> Json:
        return {"__REALTIME_TIMESTAMP": "1", "_SYSTEMD_INVOCATION_ID": run, "MESSAGE": f"the {run} copy"}

    def search(body: Json) -> Json:
        entries = [line("new"), *[line("old")] * 20] if "sinceUsec" in body else [line("old")]
        return {"entries": [] if "priorities" in body else entries, "machines": [HERE], "more": False}

    cases: list[Json] = [{}, {"units": [{"name": "web@1.service", "state": "failed"}]}]
    for more in cases:
        b.fake.reset()
        applies(b, WEB, 5)
        has_journal(b, "web@1.service", "the old copy")
        b.fake.on("POST", "/journals", call=search)
        b.fake.on("GET", f"/rollouts/{WEB}", json=rollout(WEB, 5, "paused", reason="500", failed=failed("web@1.service"))
                  | {"created": 1000} | more)
        said = b.expect(["apply", WEB], 1, ["the new copy\n"], None)
        assert "the old copy" not in said[1], said


def test_a_restart_continues_a_rollout(b: Bench) -> None:
    applies(b, WEB, 5)
    b.fake.on("GET", f"/history/{WEB}", json={"name": WEB, "revisions": [rollout(WEB, 5, "replaced")]})
    b.fake.on("GET", f"/rollouts/{WEB}", times=1, json=rollout(WEB, 6, "done"))
    b.fake.on("GET", f"/rollouts/{WEB}", json=rollout(WEB, 6, "done", hash="hash5"))
    b.expect(["apply", WEB], 1, "", ["changed by another request"])
    b.expect(["apply", WEB], 0, ["rolled out (revision 6)"], "")


def test_a_route_that_the_proxies_lack_is_no_success(b: Bench) -> None:
    applies(b, "web.service", None, "unchanged")
    b.file("web.service", f"{SERVICE}[X-Fleet]\nAnnounce=80\nPublish=http://a.test\n")
    for state, status in (("failed", 1), ("unknown", 5)):
        for now in ("pending", state):
            b.fake.on("GET", "/urls/web.service", times=1, json={"urls": [{"url": "http://a.test", "state": now, "reason": now}]})
        b.expect(["apply", "web.service"], status, ["unchanged"], [f"Not all proxies serve http://a.test: {state}\n"])


def test_only_a_probe_publishes_a_url(b: Bench) -> None:
    url = {"url": "http://a.test"}
    cases: list[tuple[list[Json] | None, str, int, str]] = [
        (None, "", 0, "Routed http://a.test\n"), ([], "skipped", 0, "Routed http://a.test\n"),
        ([], "unknown", 0, "was not probed: why"), ([], "served", 0, "Published http://a.test\n"),
        ([], "failed", 0, "is not served: why"), ([], "open", 1, "is open to all: why"),
        ([url], "failed", 1, "apply the files with which"), ([url], "unknown", 5, "Cannot tell"),
        ([{**url, "rollbackTo": 0}], "failed", 1, "fleetctl rollback web.service\n"),
        ([{**url, "rollbackTo": 3}], "failed", 1, "fleetctl rollback --to=3 web.service\n")]
    for expected, result, status, text in cases:
        b.fake.reset()
        applies(b, "web.service", None, "unchanged")
        b.file("web.service", f"{SERVICE}[X-Fleet]\nAnnounce=80\nPublish=http://a.test\n")
        b.fake.on("GET", "/urls/web.service",
                  json={"urls": [{**url, "state": "active"}], **({} if expected is None else {"expected": expected})})
        b.fake.on("POST", "/urls/web.service", times=1, json={"result": "skipped"})
        b.fake.on("POST", "/urls/web.service", json={"result": result, "reason": "why"})
        _, out, err = b.expect(["apply", "--deadline=400ms", "web.service"], status, None, None)
        assert text in out + err and ("Published" in out) == (result == "served"), (result, out, err)


def test_all_waits_of_a_command_have_one_deadline(b: Bench) -> None:
    """The rollout uses up the time, so the URL is read once."""
    for verb in ("apply", "rollback", "resume"):
        b.fake.reset()
        applies(b, "web.service", 2)
        b.file("web.service", f"{SERVICE}[X-Fleet]\nAnnounce=80\nPublish=http://a.test\n")
        b.fake.on("POST", "/rollouts", status=204)
        b.fake.on("GET", "/rollouts/web.service", sleep=0.5, json=rollout("web.service", 2, "done"))
        b.fake.on("GET", "/urls/web.service", json={"urls": [{"url": "http://a.test", "state": "pending", "reason": "soon"}]})
        b.expect([verb, "--deadline=400ms", "web.service"], 1, None, ["Not all proxies serve http://a.test: soon\n"])
        assert len(b.fake.requests("GET", "/urls/web.service")) == 1, verb


def test_a_silent_machine_hides_no_failure(b: Bench) -> None:
    silent = {"name": "web@1.service", "updated": False, "state": "unheard", "reason": "fleetd does not respond on node1"}
    b.file("db.service", SERVICE)
    for second, failure, code in (("healthy", "", 5), ("unplaced", "", 1), ("healthy", "db.service has failed", 1)):
        b.fake.reset()
        b.fake.on("POST", "/units", json={"version": 9, "units": [
            {"name": "db.service", "action": "unchanged", "desiredState": "launched", "failure": failure},
            {"name": WEB, "action": "changed", "desiredState": "launched", "revision": 2}]})
        applies(b, WEB, 2)
        b.fake.on("GET", f"/rollouts/{WEB}", json=rollout(WEB, 2, "done", healthy=False, reason="updated when ...", units=[
            silent, {"name": "web@2.service", "updated": True, "state": second}]))
        b.expect(["apply", "db.service", WEB], code, None,
                 ["Unit web@1.service is not updated yet: fleetd does not respond on node1\n"])
        b.expect(["apply", "--no-block", "db.service", WEB], 1 if failure else 0, None, None)


def test_pruned_units_are_awaited_under_a_new_leader(b: Bench) -> None:
    """Its answer to the repeated request does not name them."""
    b.fake.on("POST", "/units", times=1, json={"version": 8, "units": [{"name": WEB}, {"name": "old.service", "destroyed": True}]})
    applies(b, WEB, None, "unchanged")
    b.expect(["apply", "--prune", "."], 0, ["Destroyed old.service\n"], None)


def test_steps_for_patterns_and_labels(b: Bench) -> None:
    """They mean the units for which the step makes sense."""
    labels = {"app": "shop"}
    b.fake.on("GET", "/rollouts", json={"rollouts": [
        rollout("a.service", 3, "running", labels=labels), rollout("b.service", 4, "paused", labels=labels),
        rollout("c.service", 1, "done", labels=labels), rollout("d.service", 2, "failed", labels=labels),
        rollout("e.service", 2, "running")]})
    b.fake.on("POST", "/rollouts", json={"version": 9})
    for arguments, units in (
            (["pause", "*"], ["a.service", "e.service"]), (["pause", "--label=app=shop"], ["a.service"]),
            (["resume", "--no-block", "*"], ["b.service"]), (["pause", "b", "[ab].*"], ["b.service", "a.service"]),
            (["rollback", "--no-block", "--label=app=shop"], ["a.service", "b.service"])):
        b.expect(arguments, 0, None, "")
        assert b.fake.requests("POST", "/rollouts")[-1][3]["units"] == units, arguments
    before = len(b.fake.requests("POST", "/rollouts"))
    b.expect(["resume", "x*"], 0, "", "No unit that matches x* has a rollout to resume\n")
    assert len(b.fake.requests("POST", "/rollouts")) == before


def test_failures_that_are_passed_over(b: Bench) -> None:
    applies(b, WEB, 9)
    has_journal(b, "web@1.service", "first")
    has_journal(b, "web@3.service", "third")
    b.fake.on("GET", f"/rollouts/{WEB}", json=rollout(
        WEB, 9, "done", healthy=False, reason="failed: web@1.service, web@3.service and 2 more; updated later: web@7.service",
        failed=failed("web@1.service", "web@3.service")))
    b.expect(["apply", WEB], 1, ["web@1.service:\n", "first\n", "web@3.service:\n", "third\n", "(revision 9); failed: web@1"], "")


def test_a_global_unit_fails_on_a_machine(b: Bench) -> None:
    applies(b, "agent.service", 2)
    has_journal(b, "agent.service", "no disk")
    b.fake.on("GET", "/rollouts/agent.service", json=rollout(
        "agent.service", 2, "done", healthy=False, reason="failed: node1",
        failed=[{"name": "agent.service", "machineID": MACHINES[0]["id"]}]))
    b.expect(["apply", "agent.service"], 1, ["Last journal entries of agent.service on node1:\n", "no disk\n"], "")
    assert b.fake.requests("GET", "/journal/agent.service")[0][2]["machineID"] == MACHINES[0]["id"]


def test_a_replica_that_is_gone(b: Bench) -> None:
    applies(b, WEB, 2, "unchanged")
    b.fake.on("GET", f"/history/{WEB}", json={"name": WEB, "revisions": [rollout(WEB, 1, "done")]})
    b.fake.on("GET", f"/rollouts/{WEB}", json=rollout(WEB, 2, "paused", reason="web@4.service: exit-code",
                                                            failed=failed("web@4.service")))
    b.expect(["apply", WEB], 1, "", f"Rollout of {WEB} paused: web@4.service: exit-code\n"
             f"To undo:     fleetctl rollback {WEB}\nTo continue: fleetctl resume {WEB}\n")


def test_a_replica_that_is_removed_during_a_restart(b: Bench) -> None:
    b.fake.add(WEB, SERVICE, "launched")
    b.fake.units[WEB].update(replicas=2, replicaUnits=["web@1.service", "web@2.service"])
    b.fake.add("web@1.service", SERVICE, "launched")
    b.expect(["restart", "web@"], 0, ["Unit web@1.service launched"], ["Unit web@2.service was removed during the restart\n"])
    b.fake.fates["web@1.service"] = {"state": "gone"}
    b.expect(["restart", "web@1"], 1, "", ["Unit web@1.service is gone, not launched"])  # It was named.


def test_a_new_unit_that_fits_nowhere(b: Bench) -> None:
    """The same as with "start"; and there is no earlier content."""
    applies(b, "db.service", 1, "created")
    b.fake.add("db.service", SERVICE, "launched")
    b.fake.fates["db.service"] = {"state": "unplaced", "reason": "no machine fits",
                                  "machines": [{**HERE, "reason": "it has no disk=ssd"}]}
    first = rollout("db.service", 1, "paused", reason="db.service: no machine fits")
    instance = {"name": "db.service", "machineID": "", "updated": True, "state": "failed", "reason": "no machine fits"}
    b.fake.on("GET", "/history/db.service", json={"name": "db.service", "revisions": [first]})
    b.fake.on("GET", "/rollouts/db.service", json={**first, "units": [instance]})
    b.expect(["apply", "db.service"], 1, "", "Unit db.service fits on no machine: no machine fits\n"
             f"  node1 ({MACHINES[0]['id'][:8]}): it has no disk=ssd\n")


def test_a_new_unit_that_fails(b: Bench) -> None:
    applies(b, "db.service", 1, "created")
    has_journal(b, "db.service", "no such file")
    first = rollout("db.service", 1, "paused", reason="db.service: exit-code", failed=failed("db.service"))
    b.fake.on("GET", "/history/db.service", json={"name": "db.service", "revisions": [first]})
    b.fake.on("GET", "/rollouts/db.service", json=first)
    b.expect(["apply", "db.service"], 1, ["no such file\n"],
             "Rollout of db.service paused: db.service: exit-code\nTo continue: fleetctl resume db.service\n")


def test_the_text_of_a_reason_names_no_unit(b: Bench) -> None:
    """A user may write anything; and an older fleetd has no list of the failed instances."""
    applies(b, "db.service", 2)
    has_journal(b, "db.service", "all is well")
    paused = rollout("db.service", 2, "paused", reason="db.service: wait for Anna")
    del paused["failed"]
    b.fake.on("GET", "/history/db.service", json={"name": "db.service", "revisions": [paused]})
    b.fake.on("GET", "/rollouts/db.service", json=paused)
    b.expect(["apply", "db.service"], 1, "",
             "Rollout of db.service paused: db.service: wait for Anna\nTo continue: fleetctl resume db.service\n")


def test_a_restart_leaves_the_rollout_paused(b: Bench) -> None:
    b.fake.add("db.service", SERVICE, "launched")
    b.fake.on("POST", "/units", json={"version": 9, "units": [{"name": "db.service", "generation": 9, "pausedRevision": 2}]})
    b.expect(["restart", "--all-at-once", "db"], 0, None,
             "The rollout of unit db.service stays paused at revision 2 (to continue: fleetctl resume db.service)\n"
             "Unit(db.service) was restarted.\n")


def test_a_new_leader_does_not_know_the_progress(b: Bench) -> None:
    applies(b, WEB, 7)
    b.fake.on("GET", f"/rollouts/{WEB}", times=1, json=rollout(WEB, 7, "running"))
    b.fake.on("GET", f"/rollouts/{WEB}", times=1, json=rollout(WEB, 7, "running", instances=3, updated=1, healthyInstances=1))
    b.fake.on("GET", f"/rollouts/{WEB}", json=rollout(WEB, 7, "done"))
    b.expect(["apply", WEB], 0, f"Unit {WEB} is rolled out (revision 7)\n", "")


def test_a_timeout_names_the_step(b: Bench) -> None:
    applies(b, WEB, 1)
    b.fake.on("GET", f"/rollouts/{WEB}", json=rollout(WEB, 1, "running", instances=3, updated=3, healthyInstances=1,
                                                      waitsFor="web@2.service: slow", units=[{"name": "web@2.service"}]))
    b.expect(["apply", "--deadline=100ms", WEB], 1, "", [f"{WEB} after ", "s: 1 of 3 healthy; web@2: slow\nTimed out"])


def test_apply_without_waiting(b: Bench) -> None:
    applies(b, WEB, 7)
    b.expect(["apply", "--no-block", WEB], 0, f"Unit {WEB} gets revision 7 (fleetctl list-rollouts shows the progress)\n", "")


def test_what_a_timer_starts(b: Bench) -> None:
    b.file("job.timer", "[Timer]\nOnCalendar=yearly\n")
    for action, says in (("unchanged", "unchanged: job.timer starts it"), ("created", "stored but not started: job.timer starts it")):
        b.fake.reset()
        applies(b, "job.service", None, action, desiredState="loaded")
        b.expect(["apply", "job.service", "job.timer"], 0, f"Unit job.service is {says}\n", "")
    b.fake.reset()
    applies(b, "job.service", None, "unchanged", desiredState="loaded")
    b.expect(["apply", "job.service"], 0, "Unit job.service is unchanged and stays stopped (to start it: fleetctl start)\n", "")


def test_the_cluster_has_rollouts(b: Bench) -> None:
    b.fake.on("GET", "/members", json={"members": [], "voters": 0})
    before = b.expect(["status"], 0, None, "")[1]  # An older fleetd has none.
    b.fake.on("GET", "/rollouts", json={"rollouts": [
        rollout("a.service", 3, "done"), rollout("b.service", 4, "paused", reason="paused by root on node1: lunch"),
        rollout(WEB, 5, "running", instances=4, updated=2, healthyInstances=1, waitsFor="web@2.service: it must run for 3s")]})
    b.expect(["status"], 0, before + "   Rollouts: b.service: revision 4 is paused: paused by root on node1: lunch\n"
             f"             {WEB}: revision 5 is running, 1 of 4 updated and healthy: web@2.service: it must run for 3s\n", "")


def test_history_of_several_units(b: Bench) -> None:
    for name in ("app.service", "web.service"):
        b.fake.on("GET", f"/history/{name}", json={"name": name, "revisions": [rollout(name, 1, "done")]})
    _, out, _ = b.expect(["history", "--fields=revision,state", "web", "app"], 0, None, "")
    assert out == "web.service:\nREVISION\tSTATE\n1\t\tdone\n\napp.service:\nREVISION\tSTATE\n1\t\tdone\n", out
    b.fake.on("GET", "/history/nosuch.service", status=404, message="unit does not exist")
    b.expect(["history", "web", "nosuch"], 4, ["done"], "Unit nosuch.service not found\n")
    both = b.expect(["history", "-o", "json", "web", "app"], 0, None, "")[1].splitlines()
    assert [json.loads(line)["name"] for line in both] == ["web.service", "app.service"]


def test_replicas_and_their_template(b: Bench) -> None:
    b.fake.add(WEB, SERVICE, "launched")
    b.fake.units[WEB].update(replicas=2, replicaUnits=["web@1.service", "web@2.service"])
    b.fake.on("GET", "/history/web@1.service", json={"name": "web@1.service"})
    b.expect(["history", "web@1"], 0, None,
             f"web@1.service is a replica of {WEB}; for its revisions, see: fleetctl history {WEB}\n")
    for name in b.fake.units[WEB]["replicaUnits"]:
        b.fake.on("GET", f"/explain/{name}", json={"name": name, "target": "a" * 32, "reason": "fewest units"})
    b.expect(["explain", "web@"], 0, ["web@1.service is on aaaaaaaa", "web@2.service is on aaaaaaaa"], "")
    b.fake.on("GET", f"/units/{WEB}", status=503, message="no leader: none")
    b.fake.on("GET", f"/explain/{WEB}", json={"name": WEB})
    b.expect(["explain", "web@"], 0, f"{WEB} is a template: only its instances are placed\n", "")


def test_rollback_names_the_restored_revision(b: Bench) -> None:
    history = [rollout(WEB, 1, "done"), rollout(WEB, 2, "done"), rollout(WEB, 3, "done"), rollout(WEB, 4, "done", hash="hash2")]
    b.fake.on("POST", "/rollouts", status=204)
    b.fake.on("GET", f"/history/{WEB}", json={"name": WEB, "revisions": history})
    b.fake.on("GET", f"/rollouts/{WEB}", times=2, json=rollout(WEB, 4, "running", instances=4, healthyInstances=3))
    b.fake.on("GET", f"/rollouts/{WEB}", json=history[3])
    b.expect(["rollback", WEB], 0, f"Rolled back {WEB} to revision 2 (now 4)\n", "")
    b.fake.on("GET", f"/urls/{WEB}", times=1, json={"urls": [{"url": "http://a.test", "state": "pending"}]})
    b.fake.on("GET", f"/urls/{WEB}", json={"urls": [{"url": "http://a.test", "state": "failed", "reason": "no port"}]})
    b.expect(["rollback", WEB], 1, f"Rolled back {WEB} to revision 2 (now 4)\n", "Not all proxies serve http://a.test: no port\n")


def test_a_first_revision_that_fails_names_the_machine(b: Bench) -> None:
    applies(b, "db.service", 1, "created")
    b.fake.on("GET", "/rollouts/db.service", json=rollout("db.service", 1, "paused", reason="db.service: exit-code", units=[
        {"name": "db.service", "state": "failed", **HERE}]))
    b.expect(["apply", "db.service"], 1, "", ["Unit db.service failed to start on node1\n"])


def test_a_dry_run_prints_the_whole_command(b: Bench) -> None:
    applies(b, WEB, None)
    b.expect(["apply", "--dry-run", "-m", "new port", "--all-at-once", WEB], 0,
             [f"To apply exactly this plan: fleetctl apply --if-unchanged=9 --all-at-once '--message=new port' {WEB}\n"], "")


def test_a_rollout_that_is_paused_for_a_job(b: Bench) -> None:
    applies(b, WEB, 2)
    need = {"state": "failed", "unit": "db.service", "reason": "waiting for service db: db.service has failed"}
    b.fake.on("POST", "/wait", json={"units": [{"name": "db.service", "settled": True, "state": "failed"}]})
    has_journal(b, "db.service", "no disk")
    b.fake.on("GET", f"/rollouts/{WEB}", times=1, json=rollout(WEB, 2, "paused", canRollBack=True, need=need))
    b.expect(["apply", WEB], 1, ["Last journal entries of db.service:", "no disk"],
             f"Rollout of {WEB} paused: waiting for service db: db.service has failed\n"
             "It continues by itself when that is fixed; the previous revision keeps running.\n")
    b.fake.on("GET", f"/rollouts/{WEB}", times=1, json=rollout(WEB, 2, "paused", need={"state": "coming", "continues": True}))
    b.fake.on("GET", f"/rollouts/{WEB}", json=rollout(WEB, 2, "done"))
    b.expect(["apply", WEB], 0, f"Unit {WEB} is rolled out (revision 2)\n", "")


def test_start_does_not_wait_for_what_needs_a_failed_unit(b: Bench) -> None:
    b.file("api.service", SERVICE)
    b.fake.on("POST", "/wait", json={"units": [{"name": "api.service", "settled": False, "state": "waiting", "need": {
        "state": "failed", "unit": "db.service", "reason": "waiting for service db: db.service has failed"}}]})
    b.expect(["start", "api"], 1, "", "Unit api.service has not started: waiting for service db: db.service has failed. "
                                      "It starts by itself when that is fixed.\n")


def test_apply_warns_of_a_port_that_leads_nowhere(b: Bench) -> None:
    applies(b, "web.service", None, "unchanged")
    b.file("web.service", SERVICE + "[X-Fleet]\nAnnounce=80\n")
    state = {"name": "web.service", "machineID": b.fake.machines[0]["id"]}
    b.fake.on("GET", "/state", times=2, json={"states": [{**state, "probe": "pending"}]})
    b.fake.states = [{**state, "warning": "port 80 leads nowhere"}] * 7
    b.expect(["apply", "web.service"], 0, None, ["WARNING: unit web.service on node1: port 80 leads nowhere", "2 more copies"])


def test_verify_checks_needs_without_a_cluster(b: Bench) -> None:
    b.file("d/db@.service", SERVICE + "[X-Fleet]\nAnnounce=sql:543%i\n")
    b.file("d/web.service", SERVICE + "[X-Fleet]\nNeeds=db sql cache\n")
    _, _, err = b.expect(["verify", "d"], 0, "", ["WARNING: web.service: Needs=cache: no given unit file announces this service"])
    assert err.count("Needs=") == 2, err
    b.file("d/api.service", SERVICE + "[X-Fleet]\nNeeds=web.service\n")
    b.expect(["verify", "d"], 1, "", ["api.service: Needs=web.service: that unit is not a job (RunOnce=yes)"])
