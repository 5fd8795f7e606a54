# SPDX-License-Identifier: Apache-2.0
"""The exit status of fleetctl reboot, and what it waits for. Run by test_ctl.py."""

from __future__ import annotations

from bench import Bench
from fake_fleetd import MACHINES, Json

ONE = MACHINES[0]["id"]
SETTLING = {"error": {"code": 409, "message": "node1 has just rebooted", "reason": "settling", "detail": ONE}}


def queue(state: str) -> Json:
    return {"state": "running", "reboots": [{"machineID": ONE, "hostname": "node1", "state": state, "reason": ""}]}


def test_a_machine_that_may_need_a_reboot_fails_the_command(b: Bench) -> None:
    for unknown in (False, True):
        for machines, option in (([], "--no-block"), ([ONE], "--no-block"), ([ONE], "--dry-run"), ([ONE], "--parallel=1")):
            b.fake.reset()
            b.fake.on("POST", "/reboots", json={**queue("queued"), "machines": machines,
                                                "leftOut": [{"hostname": "node2", "reason": "why", "unknown": unknown}]})
            b.fake.on("GET", "/reboots", json=queue("done"))
            b.expect(["reboot", "--required", option], int(unknown), None, ["node2 is left out: why\n"])


def test_a_settling_machine_is_queued_when_it_has_settled(b: Bench) -> None:
    b.fake.on("POST", "/reboots", times=2, status=409, json=SETTLING)
    b.expect(["reboot", "--no-block", "node1"], 1, "", ["node1 has just rebooted"])

    b.fake.on("GET", "/reboots", times=1, json=queue("settling"))
    b.fake.on("GET", "/reboots", json=queue("done"))
    b.fake.on("POST", "/reboots", json={**queue("queued"), "machines": [ONE]})
    b.expect(["reboot", "node1"], 0, ["Queued: node1\n", "1 machine rebooted\n"], ["Waiting for node1 to settle"])
    assert len(b.fake.requests("POST", "/reboots")) == 3 and len(b.fake.requests("GET", "/reboots")) == 3


def test_a_reboot_that_stays_fails_the_cancellation(b: Bench) -> None:
    b.fake.on("POST", "/reboots", json={**queue("rebooting"), "machines": [ONE]})
    b.expect(["reboot", "--cancel"], 1, "Already rebooting: node1\n", ["node1 is not cancelled"])


def test_all_waits_of_a_reboot_share_the_deadline(b: Bench) -> None:
    b.fake.on("POST", "/reboots", status=409, json=SETTLING)
    b.fake.on("GET", "/reboots", json=queue("done"))
    assert "the deadline has passed" in b.run("reboot", "--deadline=0.8", "node1")[2]


def test_the_wait_for_a_settling_machine_has_the_deadline(b: Bench) -> None:
    b.fake.on("POST", "/reboots", status=409, json=SETTLING)
    b.fake.on("GET", "/reboots", json=queue("settling"))
    code, _, said = b.run("reboot", "--deadline=0.1", "node1")
    assert code != 0 and "nothing is queued" in said, said
