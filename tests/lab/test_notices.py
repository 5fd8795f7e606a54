# SPDX-License-Identifier: Apache-2.0
"""Notices, the disk figures of "top", and "run --like"."""

from __future__ import annotations

import json
from typing import Any

from fleet import TOP, Cluster
from lab import Host, wait_until
from pages import Reader
from testing import lab_test

TOPIC = "observing"


def ask(cluster: Cluster, host: Host, *arguments: str) -> Any:
    return json.loads(cluster.ctl(host, *arguments, "-o", "json").stdout)


def wait_problems(cluster: Cluster, host: Host, *kinds: str) -> list[dict[str, Any]]:
    """Waits until the problems of notices and disks are these."""
    def read() -> list[dict[str, Any]]:
        return [item for item in ask(cluster, host, "status")["problems"] if item["kind"].startswith(("notice-", "disk-"))]

    return wait_until(read, 40, f"the problems {kinds}", accept=lambda found: [item["kind"] for item in found] == list(kinds))


@lab_test(tier="story", pages=["../reference/notices.md"])
def test_the_page(cluster: Cluster) -> None:
    first = cluster.hosts[0]
    Reader(cluster, TOP / "docs/reference/notices.md").follow()
    assert "NOTICES" not in cluster.ctl(first, "list-applications").stdout
    cluster.ctl(first, "notify", "export", "--unit=export", "--ttl=2s")
    cluster.ctl(first, "notify", "primary", "--unit=export", "node2")
    assert "primary: node2" in cluster.ctl(first, "list-applications").stdout
    assert "export.service: primary: node2" in cluster.ctl(first, "status").stdout
    wait_problems(cluster, first, "notice-overdue")
    cluster.wait_voters(3)
    cluster.ctl(first, "notify", "export", "--unit=export", "--severity=error", "no space")
    cluster.ctl(first, "transfer-leadership")
    [problem] = wait_problems(cluster, first, "notice-error")
    assert problem["reason"] == "export: no space", problem
    cluster.ctl(first, "start", "export")
    wait_problems(cluster, first)


@lab_test(tier="long", hosts=1)
def test_disks(cluster: Cluster) -> None:
    [host] = cluster.hosts
    host.run(["sh", "-ec", "mount --make-rshared /; mkdir /var/lib/db; mount -t tmpfs -o size=20M none /var/lib/db"])
    host.systemctl("restart", "fleetd")  # A lab host's mounts were not shared at its start.
    cluster.wait_ready()
    for name, user in (("db", "User=nobody"), ("files", "DynamicUser=yes")):
        host.write(f"/root/{name}.service", f"[Service]\n{user}\nStateDirectory={name}\nStateDirectoryMode=0700\n"
                   f"ExecStartPre=dd if=/dev/urandom of=/var/lib/{name}/rows bs=1M count=3\nExecStart=sleep infinity\n")
        cluster.ctl(host, "start", f"/root/{name}.service")
    cluster.ctl(host, "stop", "files")
    wait_until(lambda: {unit["unit"]: (unit["dataSize"] or 0) >> 20 for unit in ask(cluster, host, "top")["units"]}, 40,
               "the sizes", accept=lambda sizes: sizes == {"db.service": 3, "files.service": 3})
    wait_problems(cluster, host)

    host.run(["dd", "if=/dev/zero", "of=/var/lib/db/more", "bs=100K", "count=170"])
    [problem] = wait_problems(cluster, host, "disk-low")
    assert problem["reason"].startswith("only 0 MiB are free for /var/lib/db; that disk uses 19"), problem
    assert problem["reason"].endswith("M for the data of db.service"), problem
    [machine] = ask(cluster, host, "top")["machines"]
    assert (machine["diskPath"], machine["diskSize"]) == ("/var/lib/db", 20 << 20) and machine["diskFree"] < 1 << 20, machine
    host.run(["rm", "/var/lib/db/more"])
    wait_problems(cluster, host)


@lab_test(tier="long", hosts=1, topic="features")
def test_run_like(cluster: Cluster) -> None:
    [host] = cluster.hosts
    host.run(["mount", "--make-rshared", "/"])
    cluster.ctl(host, "set-credential", "key", input="secret")
    host.write("/root/web/bin/manage",
               '#!/bin/sh\necho $(id -un) $NAME $(cat $CREDENTIALS_DIRECTORY/key) $1; cat; exit 3\n', 0o755)
    host.write("/root/web/web.service", "[Service]\nUser=nobody\nEnvironment=NAME=%N PATH=%Y/bin:/usr/bin\nLoadCredential=key\n"
               "RuntimeDirectory=web\nRestart=always\nExecStart=sleep infinity\n[X-Fleet]\nUpdateWatchSec=100ms\n")
    cluster.ctl(host, "apply", "/root/web")
    result = cluster.ctl(host, "run", "--like=web", "manage", "--flag", input="input\n", check=False)
    assert (result.returncode, result.stdout) == (3, "nobody web secret --flag\ninput\n"), result
    host.run(["test", "-d", "/run/web"])
    assert "absent.service" in cluster.ctl(host, "run", "--like=absent", "true", check=False).stderr
