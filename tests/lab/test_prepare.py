# SPDX-License-Identifier: Apache-2.0
"""The prepare phase: nothing is stopped before its replacement is prepared."""

from __future__ import annotations

import subprocess

from fleet import Cluster
from lab import Host, wait_until
from testing import Needs, lab_test

SHARED = True
NEEDS = Needs(hosts=2)
SLEEPS = "ExecStart=/bin/sleep infinity"


def write(host: Host, path: str, *lines: str) -> str:
    host.write(f"/root/{path}", "\n".join(lines) + "\n")
    return f"/root/{path}"


def service(version: int, prepare: str, *xfleet: str) -> list[str]:
    return ["[Service]", f"Environment=V={version}", SLEEPS, "Restart=always", "[X-Fleet]", "UpdateWatchSec=100ms",
            f"ExecPrepare=/bin/sh -c '{prepare}'", *xfleet]


def gate(name: str) -> str:
    """A command that logs its start, and ends when /run/NAME.open exists."""
    return f"echo %n >>/run/{name}.log; until test -e /run/{name}.open; do sleep 0.05; done"


def log(host: Host, name: str) -> list[str]:
    return host.run(["cat", f"/run/{name}.log"], check=False).stdout.split()


def version(host: Host, unit: str) -> str:
    environment = host.run(["cat", f"/proc/{host.main_pid(unit)}/environ"], check=False).stdout.split("\0")
    return next((word[2:] for word in environment if word.startswith("V=")), "")


def apply(cluster: Cluster, path: str, *options: str) -> subprocess.CompletedProcess[str]:
    return cluster.ctl(cluster.hosts[0], "apply", *options, path, check=False)


def wait_status(cluster: Cluster, unit: str, text: str) -> None:
    wait_until(lambda: cluster.ctl(cluster.hosts[0], "status", unit, check=False).stdout, 20, f"the status '{text}'",
               accept=lambda status: text in status)


def wait_no_helpers(host: Host) -> None:
    wait_until(lambda: host.run(["ls", "/run/systemd/system"]).stdout, 20, "the temporary services to go",
               accept=lambda names: "fleetd-prepare" not in names)


def test_a_failed_preparation_stops_nothing(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    here = f"MachineID={one.name}"
    path = write(one, "web.service", *service(1, "echo %n $$V >>/run/web.log", here))
    assert apply(cluster, path).returncode == 0 and log(one, "web") == ["web.service", "1"]
    pid = one.main_pid("web.service")

    write(one, "web.service", *service(2, "echo pulling; echo no such tag >&2; exit 3", here))
    failed = apply(cluster, path)
    assert failed.returncode == 1, failed
    assert "ExecPrepare= failed: exit status 3: pulling | no such tag" in failed.stdout + failed.stderr, failed
    assert one.main_pid("web.service") == pid

    write(one, "web.service", *service(3, "true", here))
    assert apply(cluster, path).returncode == 0 and version(one, "web.service") == "3"
    wait_no_helpers(one)
    cluster.ctl(one, "destroy", "web.service")
