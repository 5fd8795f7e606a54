# SPDX-License-Identifier: Apache-2.0
"""Connections through a service address end when their instance's machine is lost, and at no other time."""

from __future__ import annotations

import time
from collections.abc import Sequence

from containers import Image, container_of, give_podman, podman, write_quadlet
from fleet import Cluster, install_names, write_service
from lab import Host, wait_until
from test_service_addresses import NETWORK, address_of, ask
from testing import lab_test

TOPIC = "faults"
LIMIT_S = 5

# Says its host's name, and then never responds.
SERVER = """
import os, socket
server, held = socket.create_server(("", 8080), family=socket.AF_INET6, dualstack_ipv6=True), []
socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
while True:
    held.append(server.accept()[0])
    held[-1].send(socket.gethostname().encode() + b"\\n")
"""

# client.py ADDRESS LOG HOST...: holds two connections to each host's instance. One is idle, and one awaits a response. Neither
# has anything to repeat. Writes a line for each that ends.
CLIENT = """
import select, socket, sys
address, log, *hosts = sys.argv[1:]
held = {}
while len(held) < 2 * len(hosts):
    one = socket.create_connection((address, 8080))
    host = one.recv(64).decode().strip()
    kinds = [kind for kind in ("idle", "waiting") if host in hosts and f"{host} {kind}" not in held.values()]
    if kinds:
        held[one] = f"{host} {kinds[0]}"
        one.send(b"?" if kinds[0] == "waiting" else b"")
with open(log, "w", buffering=1) as out:
    while True:
        for one in select.select(list(held), [], [])[0]:
            try:
                result = repr(one.recv(64))
            except OSError as error:
                result = type(error).__name__
            print(held.pop(one), result, file=out)
"""

FIRST_CLIENT = """
import pathlib, socket, time
while True:
    try:
        pathlib.Path("/run/first").write_text(socket.create_connection(("web.fleet.internal", 8080)).getpeername()[0])
        time.sleep(3600)
    except socket.gaierror:
        time.sleep(0.05)
"""


class Client:
    """Holds connections to the instances on 'targets'. 'inside' enters another network namespace."""

    def __init__(self, host: Host, name: str, address: str, targets: Sequence[Host], inside: Sequence[str] = ()) -> None:
        self.host, self.address, self.inside, self.log = host, address, inside, f"/run/{name}.log"
        for target in targets:
            wait_until(lambda: ask(host, address, inside=inside), 30, f"{target.name} to respond", accept=target.name.__eq__)
        host.write("/root/client.py", CLIENT)
        host.run(["systemd-run", "--quiet", f"--unit={name}", *inside, "/usr/bin/python3", "/root/client.py", address, self.log,
                  *(target.name for target in targets)])
        wait_until(lambda: host.run(["test", "-e", self.log], check=False).returncode == 0, 30, "the connections")

    def ended(self) -> list[str]:
        return sorted(self.host.read(self.log).splitlines())


def begin(cluster: Cluster, network: str = NETWORK) -> str:
    """Starts an instance on each host, and returns the service address."""
    one = cluster.hosts[0]
    for host in cluster.hosts:
        install_names(host, cluster.build)
        host.write("/root/server.py", SERVER)
    cluster.wait_voters(3)
    cluster.ctl(one, "set", f"service_network={network}")
    cluster.ctl(one, "start", write_service(one, "web.service", {"Global": "yes", "Announce": "8080"},
                                            "/usr/bin/python3 /root/server.py", {"Type": "notify"}))
    return wait_until(lambda: address_of(cluster, "web"), 20, "the service address")


def wait_state(cluster: Cluster, host: Host, state: str, asked: Host) -> None:
    wait_until(lambda: cluster.state_of(host, asked), 60, f"{host.name} to be {state}", accept=state.__eq__)


def assert_reset(clients: Sequence[Client], dead: Host) -> None:
    """Only the connections to the dead host end, and new ones reach the others."""
    began = time.monotonic()
    expected = [f"{dead.name} {kind} ConnectionResetError" for kind in ("idle", "waiting")]
    for client in clients:
        wait_until(client.ended, LIMIT_S, "the connections to end", accept=lambda ended: len(ended) >= len(expected))
    assert time.monotonic() - began < LIMIT_S
    for client in clients:
        reached = {ask(client.host, client.address, inside=client.inside) for _ in range(6)}
        assert reached <= {host.name for host in dead.lab.hosts if host is not dead}, reached
        assert client.ended() == expected, client.ended()


def check_power_cut(cluster: Cluster, clients: Sequence[Client], dead: Host) -> None:
    dead.power_cut()
    wait_state(cluster, dead, "lost", clients[0].host)
    assert_reset(clients, dead)


@lab_test(tier="long", deadline_s=300, conf={"agent_ttl": "10s"})
def test_only_a_lost_machine_ends_connections(cluster: Cluster) -> None:
    address = begin(cluster)
    first = cluster.wait_leader()
    own, dead = cluster.others_of(first)
    client = Client(own, "first", address, cluster.hosts)

    cluster.ctl(own, "transfer-leadership", dead.name)
    cluster.wait_leader(other_than=first)
    cluster.wait_ready()
    first.cut()
    wait_state(cluster, first, "suspected", own)
    first.mend()
    cluster.wait_ready()

    # The client's own host is lost. It resets nothing without a leader, nor when it returns.
    own.cut()
    wait_state(cluster, own, "lost", first)
    own.mend()
    cluster.wait_ready()
    Client(own, "probe", address, cluster.hosts)
    assert client.ended() == []

    check_power_cut(cluster, [client], dead)  # It is the leader.

    # The machine returns. A fleet-forward that has missed its next loss catches up.
    dead.boot()
    cluster.wait_ready()
    client = Client(own, "second", address, cluster.hosts)
    own.systemctl("stop", "fleet-forward.path", "fleet-forward.service")
    dead.power_cut()
    wait_state(cluster, dead, "lost", own)
    assert client.ended() == []
    own.systemctl("start", "fleet-forward.service")
    assert_reset([client], dead)


@lab_test(tier="long", deadline_s=300, conf={"agent_ttl": "2min"})
def test_a_quick_boot_and_a_removal_end_connections(cluster: Cluster) -> None:
    address = begin(cluster)
    dead = cluster.wait_leader()
    own, other = cluster.others_of(dead)
    expected = [f"{dead.name} {kind} ConnectionResetError" for kind in ("idle", "waiting")]
    for name in ("leader", "follower"):
        client = Client(own, name, address, cluster.hosts)
        dead.power_cut()
        dead.boot()
        cluster.wait_ready()
        wait_until(client.ended, LIMIT_S, "the connections to end", accept=expected.__eq__)

    # A fleet-forward that learns of the boot late leaves the connections to the new instance alone.
    client = Client(own, "late", address, cluster.hosts)
    own.systemctl("restart", "fleet-forward.service")
    wait_until(lambda: own.journal("fleet-forward.service"), LIMIT_S, "the probes", accept=lambda text: "Probing" in text)
    Client(own, "probe", address, cluster.hosts)
    assert client.ended() == []

    dead.power_cut()
    wait_state(cluster, dead, "suspected", own)
    cluster.ctl(other, "remove-machine", "--force", dead.name)
    assert_reset([client], dead)


@lab_test(tier="ci", deadline_s=120)
def test_a_unit_gets_the_service_address_at_boot(cluster: Cluster) -> None:
    """A connection to an instance's own address would never be reset."""
    address = begin(cluster)
    own = cluster.others_of(cluster.wait_leader())[0]
    own.write("/root/first.py", FIRST_CLIENT)
    cluster.ctl(own, "start", write_service(own, "first.service", {"MachineID": own.machine_id},
                                            "/usr/bin/python3 /root/first.py"))
    wait_until(lambda: own.read("/run/first"), 30, "the first connection")
    own.write("/etc/systemd/system/fleet-forward.service.d/slow.conf", "[Service]\nExecStartPre=/bin/sleep 2\n")
    own.power_cut()
    own.boot()
    assert wait_until(lambda: own.read("/run/first"), 30, "the first connection") == address

    # A busy host may need long for the rules of a new address.
    cluster.ctl(own, "start", write_service(own, "new.service", {"Announce": "8081"}))
    address = wait_until(lambda: address_of(cluster, "new"), 20, "the service address")
    own.systemctl("kill", "--signal=STOP", "fleet-forward.service")
    assert wait_until(lambda: own.run(["getent", "hosts", "new.fleet.internal"]).stdout, 20, "the name").split()[0] == address
    own.systemctl("kill", "--signal=CONT", "fleet-forward.service")


@lab_test(tier="long", deadline_s=200)
def test_ipv6_connections_end_behind_a_firewall(cluster: Cluster) -> None:
    own, _, dead = cluster.hosts
    for host in cluster.hosts:
        cluster.configure(host, {"public_ip": f"fd77::{host.number}"})
        host.systemctl("restart", "fleetd")
    cluster.wait_ready()
    client = Client(own, "client", begin(cluster, "fd96::/112"), cluster.hosts)
    for host in cluster.hosts:  # So no other instance sends the reset.
        host.run(["nft", "add table inet strict; add chain inet strict input { type filter hook input priority 0; }; "
                  "add rule inet strict input ct state invalid drop; "
                  "add rule inet strict input tcp dport 8080 ct state new tcp flags & syn == 0 drop"])
    check_power_cut(cluster, [client], dead)


@lab_test(tier="long", topic="containers", deadline_s=300)
def test_the_connections_of_a_container_end(cluster: Cluster) -> None:
    own, _, dead = cluster.hosts
    image = give_podman(cluster).push("shop:1", Image("shop"))
    address = begin(cluster)
    cluster.ctl(own, "start", write_quadlet(own, "shop.container", f"Image={image}", "[X-Fleet]", f"MachineID={own.machine_id}"),
                timeout=120)
    pid = podman(own, "inspect", "--format={{.State.Pid}}", container_of("shop.service"))
    clients = [Client(own, "service", address, cluster.hosts),
               Client(own, "container", address, cluster.hosts, ["nsenter", f"--net=/proc/{pid}/ns/net"])]
    status = own.read(f"/proc/{own.main_pid('fleet-forward.service')}/status")
    assert f"CapBnd:\t{1 << 12 | 1 << 13:016x}\n" in status, status  # CAP_NET_ADMIN and CAP_NET_RAW.
    check_power_cut(cluster, clients, dead)
