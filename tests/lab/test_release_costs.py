# SPDX-License-Identifier: Apache-2.0
"""A release sends only the changed parts of a large file, and says where its time goes."""

from __future__ import annotations

import hashlib
import json
import random
import re
from pathlib import Path

from containers import write_bytes
from fleet import Cluster
from lab import Host, wait_until
from pages import on_terminal
from test_file_store import MIB, api, copies, runs
from testing import lab_test

TOPIC = "applications"
WEB = """[Service]
ExecStart=/bin/sh -c 'sleep {delay_s}; touch /run/ready-%i-{version}; exec sleep infinity'
[X-Fleet]
Replicas=3
ExecHealthCheck=/usr/bin/test -e /run/ready-%i-{version}
"""


def received(host: Host) -> int:
    return int(host.read("/proc/1/net/dev").partition("eth0:")[2].split()[0])


def release(cluster: Cluster, client: Host, directory: str) -> list[float]:
    """Applies the directory. Returns the bytes that fleetctl says it has sent, and those that each host has received."""
    before = [received(host) for host in cluster.hosts]
    said = client.run(["fleetctl", "apply", directory], timeout=300).stderr
    sent = re.search(r": sent ([\d.]+)([KM])", said) or re.search(r"Uploaded .* \(([\d.]+)(M)", said)
    assert sent, said
    return [float(sent[1]) * {"K": 1024, "M": MIB}[sent[2]], *(received(host) - old for host, old in zip(cluster.hosts, before))]


def release_program(cluster: Cluster, name: str, payload: bytes) -> list[float]:
    client, program = cluster.hosts[0], Path("/bin/sleep").read_bytes() + payload
    client.write(f"/root/{name}/{name}.service",
                 "[Service]\nType=exec\nExecStart=%Y/sleep infinity\n[X-Fleet]\nGlobal=yes\nUpdateWatchSec=0\n")
    write_bytes(client, f"/root/{name}/sleep", program)
    client.run(["chmod", "755", f"/root/{name}/sleep"])
    sizes = release(cluster, client, f"/root/{name}")
    assert {runs(host, f"{name}.service") for host in cluster.hosts} == {hashlib.sha256(program).hexdigest()}
    return sizes


@lab_test(tier="long", conf={"voters": "1"}, deadline_s=180)
def test_only_changed_parts_are_sent(cluster: Cluster) -> None:
    client = cluster.hosts[0]
    a, b, other = (random.Random(seed).randbytes(6 * MIB) for seed in range(3))
    assert max(release_program(cluster, "app", a + b)) > 12 * MIB
    wait_until(lambda: sum(bool(copies(host)) for host in cluster.hosts) == 2, 30, "a voter, a standby, and a worker")
    assert release_program(cluster, "newer", other + other)[0] > 11 * MIB
    assert max(release_program(cluster, "app", b + b"moved" + a)) < MIB
    for host in cluster.hosts:
        host.systemctl("restart", "fleetd")
    cluster.wait_ready()
    assert max(release_program(cluster, "renamed", a + b"again" + other)) < MIB
    cluster.ctl(client, "rollback", "app.service")

    file = {"sha256": "0" * 64, "size": 12 * MIB}
    api(client, "file-store", json.dumps({"files": [file]}))
    assert api(client, "uploads", json.dumps({**file, "canList": True}))["listOffset"] == 0
    assert api(client, "uploads", json.dumps({**file, "isList": True}) + "\n" + "x" * 32)["error"]["code"] == 400
    assert api(client, "uploads", json.dumps(file) + "\nbytes")["offset"] == 5


@lab_test(tier="long", hosts=1, deadline_s=120)
def test_a_release_says_where_its_time_goes(cluster: Cluster) -> None:
    [host] = cluster.hosts
    host.write("/root/web@.service", WEB.format(version=1, delay_s=0) + "UpdateWatchSec=0\n")
    cluster.ctl(host, "apply", "/root/web@.service")
    host.write("/root/web@.service", WEB.format(version=2, delay_s=3))
    status, said = on_terminal(host, "stty cols 200 rows 30 <&1; TERM=xterm fleetctl apply web@.service")
    for text in ("its health check has yet to pass", "count as healthy; about 20s of watching to follow",
                 "count as healthy; about 10s of watching to follow", "2 of 3 healthy; web@3: it must run for 10s"):
        assert status == 0 and text in said, said
