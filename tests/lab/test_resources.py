# SPDX-License-Identifier: Apache-2.0
"""How much room a host has, and what units use."""

from __future__ import annotations

import json
from typing import Any

from fleet import Cluster, write_service
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=2)
MIB = 1024 * 1024
# Has 200 MB, and keeps about a third of a CPU busy.
LARGE = """import time
memory = bytearray(b"x") * (200 << 20)
while True:
    end = time.monotonic() + 0.03
    while time.monotonic() < end:
        pass
    time.sleep(0.06)
"""


def machine(cluster: Cluster, host: Host) -> dict[str, Any]:
    machines = json.loads(cluster.ctl(cluster.hosts[0], "list-machines", "-o", "json").stdout)
    return next(row for row in machines if row["machine"] == host.machine_id)


@lab_test(tier="ci")
def test_a_host_tells_its_room(cluster: Cluster) -> None:
    two = cluster.hosts[1]
    installed = machine(cluster, two)["memory"]
    assert installed > 1024 * MIB and machine(cluster, two)["cpuPercent"] >= 100
    two.write("/etc/fleet/fleet.conf.d/room.conf", "memory = 1G\ncpus = 0.5\n")
    two.systemctl("reload", "fleetd")
    told = wait_until(lambda: machine(cluster, two), 5, "the new memory", accept=lambda row: row["memory"] == 1024 * MIB)
    assert told["cpuPercent"] == 50
    # systemd, the journal, D-Bus and fleetd need some of it.
    assert MIB < told["otherMemory"] < 300 * MIB
    assert machine(cluster, cluster.hosts[0])["memory"] == installed


def usage(cluster: Cluster) -> dict[str, Any]:
    """The rows of "fleetctl top": machines by host name, units by name."""
    rows = json.loads(cluster.ctl(cluster.hosts[0], "top", "--once", "-o", "json").stdout)
    return {row["hostname"]: row for row in rows["machines"]} | {row["unit"]: row for row in rows["units"]}


@lab_test(tier="ci")
def test_top_shows_what_a_unit_uses(cluster: Cluster) -> None:
    one, two = cluster.hosts
    before = machine(cluster, two)["otherMemory"]
    two.write("/root/large.py", LARGE)
    unit = write_service(one, "large.service", {"MachineID": two.machine_id}, service={"MemoryMax": "300M"},
                         execstart="/usr/bin/python3 /root/large.py")
    cluster.ctl(one, "start", unit)
    row = wait_until(lambda: usage(cluster).get("large.service", {}), 15, "the unit's use",
                     accept=lambda row: (row.get("usedMemory") or 0) > 200 * MIB and (row.get("usedCpuPercent") or 0) > 0)
    assert row["usedMemory"] < 230 * MIB and row["tasks"] == 1 and row["hostname"] == two.name, row
    assert row["reservedMemory"] == 300 * MIB
    # What fleet has placed there does not count as something else.
    rows = usage(cluster)
    assert 0 < rows[two.name]["usedMemory"] - rows["large.service"]["usedMemory"] < before + 100 * MIB, rows


@lab_test(tier="ci")
def test_top_names_a_host_that_does_not_answer(cluster: Cluster) -> None:
    quiet = next(host for host in cluster.hosts if host is not cluster.leader())
    asked = cluster.leader()
    assert asked is not None
    quiet.freeze()
    try:
        rows = json.loads(cluster.ctl(asked, "top", "--once", "-o", "json", timeout=5).stdout)["machines"]
        errors = {row["hostname"]: row["error"] for row in rows}
        assert errors[asked.name] is None and "did not respond" in errors[quiet.name], errors
    finally:
        quiet.thaw()
    cluster.wait_ready()


@lab_test(tier="ci")
def test_a_unit_that_waits_for_memory_starts_when_there_is_room(cluster: Cluster) -> None:
    one, two = cluster.hosts
    two.write("/etc/fleet/fleet.conf.d/room.conf", "memory = 1G\n")
    two.systemctl("reload", "fleetd")
    wait_until(lambda: machine(cluster, two)["memory"], 5, "the new memory", accept=lambda memory: memory == 1024 * MIB)
    for name in ("first", "second", "third"):
        write_service(one, f"{name}.service", {"MachineID": two.machine_id, "ReserveMemory": "600M"})
    cluster.ctl(one, "start", "/root/units/first.service")
    cluster.ctl(one, "start", "--no-block", "/root/units/second.service")
    why = cluster.ctl(one, "explain", "second").stdout
    assert "600M" in why, why
    assert two.show("second.service", "ActiveState") != "active"
    # Because another one goes,
    cluster.ctl(one, "destroy", "first.service")
    cluster.wait_active("second.service", deadline_s=5)
    # and because the host says that it has more.
    cluster.ctl(one, "start", "--no-block", "/root/units/third.service")
    assert two.show("third.service", "ActiveState") != "active"
    two.write("/etc/fleet/fleet.conf.d/room.conf", "memory = 2G\n")
    two.systemctl("reload", "fleetd")
    cluster.wait_active("third.service", deadline_s=5)
