# SPDX-License-Identifier: Apache-2.0
"""What another host says stays text: systemd, too, takes none of it for an instruction."""

from __future__ import annotations

from fleet import Cluster
from lab import Lab, wait_until
from testing import lab_test

TOPIC = "features"
STRANGER_PORT = 7999
FORGED = "no\nSTATUS=forged\nMAINPID=1"

# Answers each greeting with a refusal (protocol/fleet.proto: Welcome.reason), in plain text.
STRANGER = r"""
import socket, sys
reason = sys.argv[2].encode()
welcome = b"\x12" + bytes([len(reason)]) + reason
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
print("listens", flush=True)
while True:
    connection, _ = server.accept()
    connection.recv(65536)
    connection.sendall(len(welcome).to_bytes(4, "big") + welcome)
    connection.close()
"""


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_a_refusal_is_no_instruction_to_systemd(lab: Lab) -> None:
    cluster = Cluster(lab, conf={"insecure": "true", "bootstrap": None, "join": f"127.0.0.1:{STRANGER_PORT}"})
    [host] = lab.hosts
    host.write("/root/stranger.py", STRANGER)
    host.popen(["sh", "-c", f"exec python3 /root/stranger.py {STRANGER_PORT} \"$1\" >/root/heard", "sh", FORGED])
    wait_until(lambda: host.run(["cat", "/root/heard"], check=False).stdout, 10, "the stranger to listen",
               accept=lambda text: "listens" in text)
    cluster.start_waiting()
    pid = host.show("fleetd", "MainPID")
    status = wait_until(lambda: host.show("fleetd", "StatusText"), 20, "fleetd to say why it is refused",
                        accept=lambda text: "forged" in text)
    assert FORGED.replace("\n", " ") in status and host.show("fleetd", "MainPID") == pid, status
