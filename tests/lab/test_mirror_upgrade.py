# SPDX-License-Identifier: Apache-2.0
"""The mirrors of 3.1.0 protect their units at each stage of an upgrade."""

from __future__ import annotations

import json
import time
from typing import Any

from fleet import Cluster
from lab import Host, Lab, wait_until
from test_mirror_shutdowns import give_lead
from test_mirrors import AUTOMATIC, ask, copies, ledger, others, sent_bytes, start_ledger, wait_start
from test_moves import DB, ctl, sh, write
from test_versions import LEVEL_13, LEVEL_14, start_old, switch, wait_newest_level
from testing import lab_test
from witness import lives

TOPIC = "upgrades"
WIKI = "wiki.service"
BALLAST_SIZE = 16 << 20
DEADLINE_S = 120


def wait_round(cluster: Cluster, unit: str) -> tuple[Host, Host]:
    """Returns the home and the mirror, once that has the present data."""
    def listed() -> tuple[float, Any]:
        time.sleep(1)
        return time.monotonic() - began, json.loads(ask(cluster, "list-mirrors", unit, "-o", "json") or "[{}]")[0]

    began = time.monotonic()
    _, row = wait_until(listed, DEADLINE_S, f"a round of {unit}",
                        accept=lambda seen: seen[1].get("state") == "ready" and seen[1]["ageSeconds"] + 1 < seen[0])
    return cluster.lab.host(row["home"]), cluster.lab.host(row["mirror"])


def upgrade(cluster: Cluster, host: Host, leader: Host, is_last: bool = False) -> None:
    def after_rounds() -> object:
        """Two rounds of each unit, for both slots of its mirror."""
        return ([wait_round(cluster, unit) for unit in (DB, WIKI, DB, WIKI)][2:], list(map(copies, cluster.hosts)),
                [lives(cluster.hosts, pattern) for pattern in (DB, WIKI, "clean.timer", "job@*")])

    before, sent_before = after_rounds(), sum(map(sent_bytes, cluster.hosts))
    switch(cluster, host, cluster.build)
    give_lead(cluster, leader)
    if is_last:
        wait_newest_level(cluster, host)
    after, sent = after_rounds(), sum(map(sent_bytes, cluster.hosts)) - sent_before
    print(f"    {host.name} is upgraded; the hosts have sent {sent >> 10} KiB", flush=True)
    assert after == before, (before, after)
    assert sent < BALLAST_SIZE


def boot(cluster: Cluster, host: Host) -> None:
    host.boot()
    cluster.wait_ready(3, DEADLINE_S)
    for unit in (DB, WIKI, "clean.timer"):
        cluster.wait_active(unit, deadline_s=DEADLINE_S)


def fail_over(cluster: Cluster) -> None:
    [home] = cluster.wait_active(DB)
    _, mirrored, written_at = ledger(home)[-1]
    _, mirror = wait_round(cluster, DB)
    home.power_cut()
    assert wait_start(mirror, written_at)[0] >= mirrored
    boot(cluster, home)


def fail_over_at_each_stage(lab: Lab, commit: str) -> None:
    """db fails over from the old version to the new one, the other way, and within the new one.

    A timer's job writes the data of wiki. That prevents a failover in 3.1.0, so wiki must fail over only after the upgrade.
    """
    cluster, _ = start_old(lab, commit, {})
    start_ledger(cluster, *AUTOMATIC)
    write(cluster, f"wiki/{WIKI}", "[Service]", "ExecStart=/bin/sleep infinity", "StateDirectory=wiki", "TimeoutStopSec=2",
          "[X-Fleet]", "UpdateWatchSec=1", "MirrorIntervalSec=3s", *AUTOMATIC)
    write(cluster, "wiki/clean.service", "[Service]", "Type=oneshot", "StateDirectory=wiki", "TimeoutStopSec=2",
          "ExecStart=/bin/sh -c 'hostname >/var/lib/wiki/cleaned'", "[X-Fleet]", "RunOnce=yes")
    write(cluster, "wiki/clean.timer", "[Timer]", "OnCalendar=*:*:0/5", "AccuracySec=1s", "[X-Fleet]", "UpdateWatchSec=1")
    ctl(cluster, "apply", "/root/wiki")
    for name in ("db", "wiki"):
        sh(cluster.wait_active(f"{name}.service")[0], f"head -c {BALLAST_SIZE} /dev/urandom >/var/lib/{name}/ballast")

    home, first = wait_round(cluster, DB)
    upgrade(cluster, first, leader=others(cluster, home, first)[0])
    fail_over(cluster)
    _, last = wait_round(cluster, DB)
    [second] = others(cluster, first, last)
    upgrade(cluster, second, leader=second)
    fail_over(cluster)
    upgrade(cluster, last, leader=last, is_last=True)
    fail_over(cluster)

    home, mirror = wait_round(cluster, WIKI)
    home.power_cut()
    wait_until(lambda: mirror.is_active(WIKI) and mirror.read("/var/lib/wiki/cleaned") == f"{mirror.name}\n", DEADLINE_S,
               "wiki and its timer's job to fail over")
    assert (mirror.root / "var/lib/wiki/ballast").stat().st_size == BALLAST_SIZE


@lab_test(tier="long", hosts=3, deadline_s=1500)
def test_each_stage_of_an_upgrade_from_level_13_fails_over(lab: Lab) -> None:
    fail_over_at_each_stage(lab, LEVEL_13)


@lab_test(tier="long", hosts=3, deadline_s=1500)
def test_each_stage_of_an_upgrade_from_level_14_fails_over(lab: Lab) -> None:
    fail_over_at_each_stage(lab, LEVEL_14)
