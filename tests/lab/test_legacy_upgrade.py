# SPDX-License-Identifier: Apache-2.0
"""Revisions of 2.10.2 that need what newer revisions may not do: ExecPrepare= outside the sandbox, and writing below %Y."""

from __future__ import annotations

import json

from fleet import Cluster
from lab import Host, Lab, wait_until
from test_file_store import write_app
from test_versions import LEVEL_10, lead_from, previous_build, switch, wait_newest_level
from testing import lab_test

TOPIC = "upgrades"
PREPARE = "/bin/sh -c 'mkdir -p /srv/pr && id -un >/srv/pr/%N'"
WRITES = "ExecStartPre=/bin/sh -c 'cd %Y/bin && touch stamp'\n"
UNITS = ("pr.service", "many@1.service", "user.service", "dropin.service", "big.service")


def write(host: Host, name: str, service: str, prepare: str = "", description: str = "first", xfleet: str = "") -> str:
    path = f"/root/{name.rstrip('@')}/{name}.service"
    program = "%Y/bin/sleep" if name == "big" else "/bin/sleep"
    host.write(path, f"[Unit]\nDescription={description}\n[Service]\n{service}ExecStart={program} infinity\n[X-Fleet]\n"
                     f"UpdateWatchSec=100ms\nMachineID={host.name}\n{f'ExecPrepare={prepare}' if prepare else ''}\n{xfleet}")
    return path


def start_old(lab: Lab) -> Cluster:
    """Its first host runs UNITS."""
    cluster = Cluster(lab, conf={"agent_ttl": "60s"})
    new, cluster.build = cluster.build, previous_build(LEVEL_10)
    cluster.start()
    cluster.build, host = new, lab.hosts[0]
    host.run(["install", "-d", "-m1777", "/srv/pr"])
    host.write("/etc/systemd/system/dropin.service.d/user.conf", "[Service]\nUser=nobody\nProtectSystem=strict\n")
    write_app(host, "big", 1)
    cluster.ctl(host, "apply", write(host, "pr", "ProtectSystem=strict\n", PREPARE),
                write(host, "many@", "ProtectSystem=strict\n", PREPARE, xfleet="Replicas=1\n"),
                write(host, "user", "User=daemon\nProtectSystem=strict\n", PREPARE),
                write(host, "dropin", "", PREPARE), write(host, "big", WRITES))
    return cluster


def check_reboot(cluster: Cluster, host: Host) -> None:
    host.run(["find", "/srv/pr", "-type", "f", "-delete"])
    host.reboot()
    cluster.wait_ready()
    wait_until(lambda: [unit for unit in UNITS if not host.is_active(unit)], 40, "all units to run", accept=lambda down: not down)
    assert [host.read(f"/srv/pr/{name}") for name in ("pr", "many@1", "user")] == ["root\n", "root\n", "daemon\n"]


def wait_warned(cluster: Cluster, *units: str) -> dict[str, str]:
    def reasons() -> dict[str, str]:
        problems = json.loads(cluster.ctl(cluster.hosts[0], "status", "-o", "json").stdout)["problems"]
        return {problem["unit"]: problem["reason"] for problem in problems if problem["kind"] == "unit-legacy"}

    return wait_until(reasons, 30, "the warnings", accept=lambda found: sorted(found) == [f"{unit}.service" for unit in units])


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_a_stored_revision_keeps_its_meaning(lab: Lab) -> None:
    cluster, [host] = start_old(lab), lab.hosts
    pids = [host.main_pid(unit) for unit in UNITS]
    switch(cluster, host, cluster.build)
    wait_newest_level(cluster, host)

    def apply(path: str, status: int = 0) -> str:
        done = cluster.ctl(host, "apply", path, check=False)
        assert done.returncode == status, done
        return done.stdout + done.stderr

    # An unchanged file is no new revision. A new description restarts nothing, and so cannot show what the service needs.
    apply("/root/pr/pr.service")
    apply(write(host, "big", WRITES, description="second"))
    assert [host.main_pid(unit) for unit in UNITS] == pids
    cluster.ctl(host, "restart", "pr")
    check_reboot(cluster, host)
    reasons = wait_warned(cluster, "big", "many@", "pr", "user")
    assert f"ExecPrepare=+{PREPARE}" in reasons["pr.service"] and "PrivateMounts=no" in reasons["big.service"], reasons
    assert "ExecPrepare=+" in cluster.ctl(host, "status").stdout
    assert "ignores the host's drop-ins" in cluster.ctl(host, "status", "dropin").stdout
    cluster.ctl(host, "scale", "many@.service=2")

    # Newer revisions get the protections while the user watches, also with the text of an older one.
    host.run(["cp", "/root/pr/pr.service", "/root/copy.service"])
    assert "in the unit's sandbox" in apply("/root/copy.service", 1)
    cluster.ctl(host, "destroy", "copy")
    assert "in the unit's sandbox" in apply(write(host, "pr", "ProtectSystem=strict\n", PREPARE, "second"), 1)
    assert "Read-only file system" in apply(write(host, "big", f"{WRITES}Environment=A=b\n"), 1)

    # What has worked comes back with a rollback, and with the earlier file.
    cluster.ctl(host, "rollback", "big")
    apply(write(host, "pr", "ProtectSystem=strict\n", PREPARE))
    check_reboot(cluster, host)

    apply(write(host, "pr", "ProtectSystem=strict\n", f"+{PREPARE}"))
    apply(write(host, "big", f"{WRITES}PrivateMounts=no\n"))
    wait_warned(cluster, "many@", "user")
    check_reboot(cluster, host)


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_a_reboot_in_the_middle_of_the_upgrade(lab: Lab) -> None:
    cluster, (one, two, _) = start_old(lab), lab.hosts
    cluster.wait_voters(3)
    switch(cluster, one, cluster.build)
    lead_from(cluster, two)
    check_reboot(cluster, one)
    switch(cluster, two, cluster.build)
    lead_from(cluster, two)
    check_reboot(cluster, one)
