# SPDX-License-Identifier: Apache-2.0
"""On a slow link, fleetctl compresses its uploads. The host stores the same file, also with an older version at either end."""

from __future__ import annotations

import hashlib
import json
import random
from pathlib import Path

from containers import write_bytes
from fleet import Cluster
from lab import Host, Lab, wait_until
from test_file_store import MIB, api, copies, runs
from test_versions import LEVEL_14, previous_build, switch
from testing import lab_test

TOPIC = "applications"
# Passes /run/slow.sock on to fleetd, and delays each response. Each byte towards fleetd adds one to the size of /run/sent.
SLOW_LINK = """
import os, select, socket, time
listener, sent = socket.socket(socket.AF_UNIX), open("/run/sent", "ab", buffering=0)
listener.bind("/run/slow.new")
listener.listen()
os.rename("/run/slow.new", "/run/slow.sock")
while True:
    with listener.accept()[0] as client, socket.socket(socket.AF_UNIX) as server:
        server.connect("/run/fleet.sock")
        while data := (source := select.select([client, server], [], [])[0][0]).recv(1 << 20):
            if source is client:
                sent.truncate(os.fstat(sent.fileno()).st_size + len(data))
            else:
                time.sleep(0.3)
            (server if source is client else client).sendall(data)
"""


def slow_down(host: Host) -> None:
    host.write("/root/slow.py", SLOW_LINK)
    host.run(["systemd-run", "--unit=slow", "--property=Restart=always", "python3", "/root/slow.py"])
    wait_until((host.root / "run/slow.sock").exists, 60, "the slow link")


def text(seed: int, size: int) -> bytes:
    """It shrinks to about a quarter, and no two seeds have equal chunks."""
    return random.Random(seed).randbytes(size).translate(b"abcd" * 64)


def upload(host: Host, payload: bytes, client: str = "fleetctl") -> tuple[int, str]:
    """Returns the bytes on the link, and what the client has said."""
    program, sent = Path("/bin/sleep").read_bytes() + payload, host.root / "run/sent"
    host.write("/root/app/app.service", "[Service]\nType=exec\nExecStart=%Y/sleep infinity\n[X-Fleet]\nUpdateWatchSec=0\n")
    write_bytes(host, "/root/app/sleep", program)
    host.run(["chmod", "755", "/root/app/sleep"])
    before = sent.stat().st_size
    said = host.run([client, "--debug", "--endpoint=unix:///run/slow.sock", "apply", "/root/app"], timeout=300).stderr
    assert runs(host, "app.service") == hashlib.sha256(program).hexdigest()
    return sent.stat().st_size - before, said


@lab_test(tier="long", hosts=1, deadline_s=400)
def test_a_slow_link_gets_compressed_pieces(cluster: Cluster) -> None:
    [host] = cluster.hosts
    slow_down(host)
    first, noise = text(1, 16 * MIB), random.Random(2).randbytes(3 * MIB)
    sent, said = upload(host, first)
    assert sent < 6 * MIB and ", compressed" in said and said.count("POST /fleet/v1/uploads") <= 8, (sent, said)
    sent, said = upload(host, first[:8 * MIB] + text(3, 3 * MIB) + first[8 * MIB:])
    assert sent < 1.5 * MIB and "the host had the rest" in said and said.count("POST /fleet/v1/uploads") <= 8, (sent, said)
    sent, said = upload(host, noise + bytes(20 * MIB) + noise[::-1])
    assert 6 * MIB < sent < 6.5 * MIB, (sent, said)


@lab_test(tier="long", hosts=1)
def test_a_refused_frame_leaves_the_earlier_bytes(cluster: Cluster) -> None:
    [host] = cluster.hosts
    content = b"a" * 100 + b"b" * 100
    file = {"sha256": hashlib.sha256(content).hexdigest(), "size": len(content)}

    def send(offset: int, size: int, byte: bytes, count: int) -> str:
        frame = b"\x28\xb5\x2f\xfd\x00\x38" + (count << 3 | 3).to_bytes(3, "little") + byte  # One block of equal bytes.
        write_bytes(host, "/root/body", json.dumps({**file, "offset": offset, "uncompressedSize": size}).encode() + b"\n" + frame)
        api(host, "file-store", json.dumps({"files": [file]}))
        response = api(host, "uploads", "@/root/body")
        return "{code} {message}".format(**response["error"]) if "error" in response else str(response["offset"])

    assert send(0, 100, b"a", 100) == "100"
    assert send(100, 100, b"b", 100000).startswith("400 the zstd frame has more than 100 bytes")
    assert send(100, 100, b"", 100).startswith("400 the compressed piece is damaged")
    assert send(100, 101, b"b", 101).startswith("400 the bytes reach beyond the end")
    assert send(0, 100, b"x", 100) == "100"  # A repeated piece is ignored.
    assert send(100, 100, b"b", 100) == "200" and f"{file['sha256']}-200" in copies(host)


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_older_versions_get_and_send_plain_pieces(lab: Lab) -> None:
    [host], cluster, old = lab.hosts, Cluster(lab), previous_build(LEVEL_14)
    new, cluster.build = cluster.build, old
    cluster.start()
    cluster.build = new
    slow_down(host)
    host.install(new / "fleetctl/fleetctl", "/root/new-fleetctl")
    host.install(old / "fleetctl/fleetctl", "/root/old-fleetctl")
    for seed, client in enumerate(["/root/new-fleetctl", "/root/old-fleetctl"]):
        payload = text(seed, 5 * MIB)
        assert 5 * MIB < upload(host, payload, client)[0] < 5.5 * MIB
        assert upload(host, b"moved" + payload, client)[0] < MIB / 2
        switch(cluster, host, new)
