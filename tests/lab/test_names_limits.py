# SPDX-License-Identifier: Apache-2.0
"""What a local user can and cannot do with DNS names, and the limits for the clients of names.sock."""

from __future__ import annotations

import json
from typing import Any

from fleet import TOP, Cluster, install_names, write_service
from lab import Host, wait_until
from testing import Needs, lab_test
from witness import assert_stays, lives

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3, conf={"agent_ttl": "6s"})
SOCKET = "/run/fleet/names.sock"
CLIENT = (TOP / "tests/lab/harness/names_client.py").read_text()

# Prints how many of the shortest names were said not to exist. fleet-dns limits the rate of new names, so it asks again.
LOOK_UP = """
import itertools, socket, string, time
letters = string.ascii_lowercase + string.digits
names = ["".join(name) for size in (2, 3) for name in itertools.product(letters, repeat=size)][:2000]
missing, deadline = 0, time.monotonic() + 60
while missing < len(names) and time.monotonic() < deadline:
    try:
        socket.getaddrinfo(names[missing] + ".fleet.internal", None, socket.AF_INET)
    except socket.gaierror as error:
        missing += error.errno == socket.EAI_NONAME
print(missing)
"""

# ask() sends the names in one request. It returns the names of all records up to that of the last name.
ASK = """
import json, socket, struct, sys
sys.path.insert(0, "/tmp")
from names_client import SOCKET, fields, read, texts
def connect():
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(20)
    connection.connect(SOCKET)
    connection.settimeout(None)
    return connection
def ask(connection, names, last=None):
    request = b"".join(b"\\x0a" + bytes([len(name)]) + name.encode() for name in names)
    connection.sendall(struct.pack(">I", len(request)) + request)
    got = []
    while (last or names[-1]) not in got:
        message = read(connection, struct.unpack(">I", read(connection, 4))[0])
        got += [texts(record, 1)[0] for key, record in fields(message) if key == 1]
    return got
"""

# Binds the port that programs ask.
RESPOND = """
import socket
listen = dict(line.split("=") for line in open("/run/fleet/names.conf").read().split())["listen"]
address, port = listen.split(",")[0].split(":")
socket.socket(socket.AF_INET, socket.SOCK_DGRAM).bind((address, int(port)))
"""


def prepared(cluster: Cluster) -> Host:
    """The last host, with fleet-dns."""
    host = cluster.hosts[-1]
    if host.show("fleet-dns.service", "ActiveState") != "active":
        install_names(host, cluster.build)
    host.write("/tmp/names_client.py", CLIENT)
    host.run(["chmod", "644", "/tmp/names_client.py"])
    wait_until(lambda: own_address(host), 30, "the host's own name", accept=lambda found: found == host.ip)
    return host


def own_address(host: Host) -> str:
    return host.run(["getent", "hosts", f"{host.name}.machine.fleet.internal"], check=False).stdout.partition(" ")[0]


def python(user: str, program: str) -> list[str]:
    return ["timeout", "80", "runuser", "-u", user, "--", "/usr/bin/python3", "-c", program]


def asked(host: Host, program: str) -> Any:
    return json.loads(host.run(python("root", ASK + program), timeout=90).stdout)


@lab_test(tier="slow")
def test_thousands_of_lookups_leave_the_session_alone(cluster: Cluster) -> None:
    host = prepared(cluster)
    cluster.wait_voters(3)
    if cluster.wait_leader() is host:
        host.systemctl("restart", "fleetd")
    leader = cluster.wait_leader(other_than=host)
    cluster.ctl(host, "start", write_service(host, "alone.service", {"OnDisconnect": "stop", "MachineID": host.machine_id}))
    before = lives([host], "alone.service")
    assert before
    assert host.run(python("nobody", LOOK_UP), timeout=90).stdout == "2000\n"

    leader.systemctl("stop", "fleetd")
    cluster.wait_leader(other_than=leader)
    leader.systemctl("start", "fleetd")
    cluster.wait_ready()
    assert_stays(lambda: lives([host], "alone.service"), 7, "the unit, for longer than its lease")
    assert lives([host], "alone.service") == before
    assert not any("decode" in other.journal("fleetd", 10000) for other in cluster.hosts)
    assert leader.ip in host.run(["getent", "hosts", f"{leader.name}.machine.fleet.internal"]).stdout
    cluster.ctl(host, "destroy", "alone.service")


@lab_test(tier="ci")
def test_a_name_is_answered_once_and_only_a_valid_one(cluster: Cluster) -> None:
    host = prepared(cluster)
    name = f"{host.name}.machine"
    assert asked(host, f"print(json.dumps(ask(connect(), ['{name}'] * 10000 + ['no name', 'last'])))") == [name, "last"]
    assert host.run(["getent", "hosts", "we=b.fleet.internal"], check=False).returncode == 2


@lab_test(tier="ci")
def test_one_client_cannot_take_all_watches(cluster: Cluster) -> None:
    host = prepared(cluster)
    # fleetd handles a request as a whole, so the first response shows that it has taken all the watches that it will.
    # A query can time out while the leader still answers those. The last request shows that the client has kept them.
    found = asked(host, """
import subprocess, time
connection = connect()
ask(connection, [f"n{i}" for i in range(17000)], last="n0")
for _ in range(20):
    found = subprocess.check_output(["dig", "@127.0.0.1", "-p7353", "new.fleet.internal"], text=True)
    if "status: SERVFAIL" not in found:
        break
    time.sleep(0.2)
ask(connection, ["n0"])
print(json.dumps(found))
""")
    assert "status: NXDOMAIN" in found, found


@lab_test(tier="ci")
def test_no_user_can_respond_for_a_stopped_fleet_dns(cluster: Cluster) -> None:
    host = prepared(cluster)
    for listen in ("0.0.0.0:7353", "127.0.0.1:5399", "127.0.0.1:7353"):
        cluster.configure(host, {"dns_listen": listen})
        host.systemctl("reload", "fleetd")
        dig = ["dig", "@127.0.0.1", "-p", listen.split(":")[1], "+short", "+tries=1", f"{host.name}.machine.fleet.internal"]
        wait_until(lambda: host.read("/run/fleet/names.conf"), 10, "the new address", accept=lambda text: listen in text)
        wait_until(lambda: host.run(dig, check=False).stdout, 15, f"a response at {listen}",
                   accept=lambda text: text == f"{host.ip}\n")
        host.systemctl("stop", "fleet-dns.service")
        refused = host.run(python("nobody", RESPOND), check=False)
        assert "PermissionError" in refused.stderr, refused
        assert own_address(host) == ""
        host.systemctl("start", "fleet-dns.service")
        wait_until(lambda: own_address(host), 15, "the name", accept=lambda found: found == host.ip)


@lab_test(tier="ci")
def test_other_users_cannot_use_the_socket(cluster: Cluster) -> None:
    host = prepared(cluster)
    program = ASK + "ask(connect(), ['web'])"
    # This fleetd has started before its group existed, as after an upgrade. It checks who connects.
    host.systemctl("restart", "fleetd")
    assert host.run(python("nobody", program), check=False).returncode == 1
    wait_until(lambda: host.journal("fleetd"), 10, "the refusal",
               accept=lambda text: "Refused a connection to names.sock" in text)

    host.power_cut()
    host.boot()
    prepared(cluster)
    assert host.run(["stat", "-c", "%U:%G %a", SOCKET]).stdout == "root:fleet-names 660\n"
    assert "PermissionError" in host.run(python("nobody", program), check=False).stderr
    cluster.wait_ready()
    cluster.ctl(host, "set", "service_network=10.96.0.0/16")
    cluster.ctl(host, "start", write_service(host, "web.service", {"Announce": "8080"}))
    wait_until(lambda: host.run(["getent", "hosts", "web.fleet.internal"], check=False).stdout, 30,
               "the service address, which needs fleet-forward", accept=lambda found: found.startswith("10.96."))
