# SPDX-License-Identifier: Apache-2.0
"""The problems in the status of the cluster, and is-system-running. test_habits.py has the status under an older leader."""

from __future__ import annotations

import json
from typing import Any

from bench import Bench
from test_lists import on_terminal

SERVICE = "[Service]\nExecStart=/bin/sleep inf\n"
A, B = "a" * 32, "b" * 32


def problem(kind: str, summary: str, **more: Any) -> dict[str, Any]:
    return {"kind": kind, "severity": "error", "unit": "", "machineID": "", "hostname": "", "since": 0, "summary": summary,
            "reason": "the reason", "advice": "fleetctl help", "affectedCount": 0, "affectedUnits": []} | more


def problems(*items: dict[str, Any], settled: bool = True, left_out: int = 0) -> dict[str, Any]:
    errors = sum(item["severity"] == "error" for item in items)
    return {"state": "degraded" if errors else "running", "settled": settled, "errors": errors + left_out,
            "warnings": len(items) - errors, "leftOut": left_out, "problems": list(items)}


FAILED = problem("unit-failed", "web@2.service has failed", unit="web@2.service", machineID=A, hostname="node1")
LOST = problem("machine-lost", "node2 is lost", machineID=B, hostname="node2", affectedCount=12, affectedUnits=["web@3.service"])
DISK = problem("disk-low", "node1 is low on disk space", severity="warning")


def four_replicas(b: Bench) -> None:
    """One has failed, one is on a lost machine, and one runs twice while it moves."""
    b.fake.machines = [{"id": A, "hostname": "node1", "state": "ready"}, {"id": B, "hostname": "node2", "state": "lost"}]
    b.fake.on("GET", "/members", json={"members": [{"hostname": "node1", "role": "voter", "state": "ready", "leader": True}]})
    for number, machine, active in ((1, A, "active"), (2, A, "failed"), (3, B, "active"),
                                    (4, A, "active"), (4, "c" * 32, "active")):
        b.fake.add(f"web@{number}.service", SERVICE, "launched", machine=machine)
        b.fake.states.append({"name": f"web@{number}.service", "machineID": machine, "systemdActiveState": active})


def test_a_degraded_status_names_the_emergency_page_on_a_terminal(b: Bench) -> None:
    four_replicas(b)
    b.fake.on("GET", "/problems", json=problems(LOST))
    assert on_terminal(b, "status")[0][-1].endswith("docs/guide/emergency.md")
    assert "emergency" not in b.expect(["status"], 0, [], "")[1]


def test_the_causes_of_an_outage_stand_below_it(b: Bench) -> None:
    def reference(one: dict[str, Any]) -> dict[str, Any]:
        return {key: one[key] for key in ("kind", "unit", "machineID")}

    four_replicas(b)
    shop, blog = (problem("site-down", f"https://{name}.test is down", unit=f"{name}.service", causes=[reference(LOST)])
                  for name in ("shop", "blog"))
    failing = problem("site-failing", "requests to blog.service fail", unit="blog.service", severity="warning",
                      partOf=reference(blog))
    b.fake.on("GET", "/problems", json=problems(shop, blog, LOST, failing, DISK))
    said = b.expect(["status"], 0, [], "")[1]
    assert "degraded (https://shop.test is down, https://blog.test is down, node1 is low on disk space)" in said, said
    assert said.endswith("""\
      Error: https://shop.test is down: the reason
             site-down; try: fleetctl help
             cause: node2 is lost: the reason
                    affected units: web@3.service and 11 more
                    machine-lost; try: fleetctl help
      Error: https://blog.test is down: the reason
             site-down; try: fleetctl help
             cause: node2 is lost
             proxy: the reason
    Warning: node1 is low on disk space: the reason
             disk-low; try: fleetctl help
"""), said


def test_a_warning_is_no_emergency(b: Bench) -> None:
    four_replicas(b)
    b.fake.on("GET", "/problems", json=problems(DISK))
    assert "disk-low" in on_terminal(b, "status")[0][-1]


def test_status_says_why_each_unit_waits(b: Bench) -> None:
    b.fake.on("GET", "/problems", json=problems())
    b.fake.on("GET", "/machines", json={"machines": [
        {"id": "a" * 32, "hostname": "node1", "state": "ready"},
        {"id": "b" * 32, "hostname": "node2", "state": "rebooting", "reboot": "rebooting"}]})
    for name, machine in (("db.service", "b"), ("web.service", "a")):
        b.fake.add(name, SERVICE, "launched", machine=machine * 32)
    b.fake.on("GET", "/members", json={"voters": 1, "members": []})
    b.fake.states = [{"name": "db.service", "machineID": "b" * 32, "systemdActiveState": "inactive", "result": "done"}]
    b.fake.fates["web.service"] = {"settled": False, "state": "waiting", "reason": "pulling its image"}
    b.expect(["status"], 0, ["1 rebooting (node2)", "Units: 2 waiting", "web.service: pulling its image\n",
                             "Waiting: db.service waits for node2, which is rebooting\n"], "")


def test_status_prints_problems_with_reason_and_advice(b: Bench) -> None:
    four_replicas(b)
    b.fake.on("GET", "/problems", json=problems(LOST, FAILED, DISK, left_out=2))
    b.expect(["status"], 0, """× cluster
      State: degraded (node2 is lost, web@2.service has failed, node1 is low on disk space and 2 more)
   Machines: 2, 1 lost (node2)
     Voters: 1 (cannot survive the loss of a voter), leader: node1
      Units: 2 running, 1 waiting, 1 failed
  Templates: web@.service: 2 of 4 active
      Error: node2 is lost: the reason
             affected units: web@3.service and 11 more
             machine-lost; try: fleetctl help
      Error: web@2.service has failed on node1: the reason
             unit-failed; try: fleetctl help
    Warning: node1 is low on disk space: the reason
             disk-low; try: fleetctl help
             and 2 more problems
""", "")
    status = json.loads(b.expect(["status", "-o", "json"], 0, [], "")[1])
    assert (status["state"], status["problems"], status["leader"]) == ("degraded", [LOST, FAILED, DISK], "node1"), status
    assert status["templates"] == [{"name": "web@.service", "wanted": 4, "active": 2}], status
    assert (status["machines"]["lost"], status["units"]["failed"], status["voters"]["total"]) == (1, 1, 1), status


def test_a_stopped_unit_has_failed_only_with_a_problem(b: Bench) -> None:
    """systemd calls a unit "failed" if its process exits with an error at the stop."""
    b.fake.machines = [{"id": A, "hostname": "node1", "state": "ready"}]
    b.fake.on("GET", "/members", json={"members": []})
    for name in ("web@1.service", "web@2.service"):
        b.fake.add(name, SERVICE, "loaded", machine=A)
        b.fake.states.append({"name": name, "machineID": A, "systemdActiveState": "failed", "result": "done"})
    for found, counts in ((problems(), "2 stopped"), (problems(FAILED), "1 failed, 1 stopped"),
                          (problems(FAILED, left_out=1), "2 failed"), (problems(settled=False), "2 failed")):
        b.fake.on("GET", "/problems", times=1, json=found)
        b.expect(["status"], 0, [f"Units: {counts}\n"], "")


def test_only_the_leader_decides_whether_the_cluster_is_running(b: Bench) -> None:
    four_replicas(b)
    b.fake.on("GET", "/problems", json=problems(DISK))
    b.expect(["status"], 0, ["● cluster\n      State: running (1 warning)\n"], "")
    b.expect(["is-system-running"], 0, "running\n", "")


def test_status_without_a_leader_and_without_data(b: Bench) -> None:
    b.fake.on("GET", "/problems", json=problems(problem("no-leader", "no leader")))
    b.fake.on("GET", "/machines", stale=True, status=503, message="it keeps no copy of the cluster's data")
    b.expect(["status"], 1, ["State: degraded (no leader)\n      Error: no leader: the reason\n"], ["it keeps no copy"])


def test_is_system_running(b: Bench) -> None:
    b.fake.on("GET", "/problems", times=3, json=problems(FAILED))
    b.expect(["is-system-running"], 1, "degraded\n", "")
    b.expect(["is-system-running", "-q"], 1, "", "")
    b.fake.on("GET", "/problems", times=1, json=problems(settled=False))
    b.fake.on("GET", "/problems", times=1, json=problems())
    b.fake.on("GET", "/problems", times=1, json={})
    b.fake.on("GET", "/problems", json=problems(LOST))
    b.expect(["is-system-running", "--wait"], 0, "running\n", "")
    b.expect(["is-system-running"], 1, "unknown\n", ["no list of problems"])
    b.expect(["is-system-running", "--wait", "--deadline=0.1"], 1, "degraded\n", "")
