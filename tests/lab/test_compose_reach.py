# SPDX-License-Identifier: Apache-2.0
"""Services of a Compose file reach all TCP ports of those on their networks, and nobody else does. The last host has no
fleet."""

from __future__ import annotations

import re
from typing import Any

from compose_project import Project
from containers import Image, inside, podman
from fleet import Cluster, install_names
from lab import Host, Lab, wait_until
from test_container_cluster import with_addresses
from test_private_ports import assert_closed, reached, route_to, service_address, udp_echo, wait_open
from test_restrictions import Client
from test_versions import LEVEL_14, previous_build, wait_newest_level
from testing import lab_test

TOPIC = "compose"

# Between virtual interfaces, nothing computes or checks a checksum, unless the sender's offload is off.
COMPUTE_CHECKSUMS = """
import array, fcntl, socket, struct
value = array.array("I", [0x17, 0])  # ETHTOOL_STXCSUM
fcntl.ioctl(socket.socket(), 0x8946, struct.pack("16sP16x", b"eth0", value.buffer_info()[0]))  # SIOCETHTOOL
"""
# Drops the first SYN that arrives for a port.
LOSE_A_SYN = """
table ip loss {{
    chain arriving {{ type filter hook prerouting priority -400; tcp dport {} limit rate 1/hour burst 1 packets counter drop; }}
}}
"""


def on(host: Host, image: str, *listening: int, **keys: Any) -> dict[str, Any]:
    """A service on this host, which listens on these ports. The file does not name them."""
    script = "".join(f"httpd -p {port} -h /www; " for port in listening) + "udp-echo & trap 'exit 0' TERM; wait"
    return {"image": image, "command": ["sh", "-c", script], **keys,
            "x-fleet": {"UpdateWatchSec": "100ms", "MachineID": host.machine_id, **keys.get("x-fleet", {})}}


def push(cluster: Cluster) -> str:
    image = Image("here", {"bin/udp-echo": udp_echo()}, {"ExposedPorts": {"5353/udp": {}}})
    return with_addresses(cluster).push("server:1", image)


def fetch(host: Host, unit: str, address: str) -> str:
    """One attempt: the page, or wget's error."""
    return inside(host, unit, f"wget -qO- -T 20 http://{address}/ 2>&1")


def gate_of(host: Host, unit: str) -> int:
    [port] = re.findall(r"FLEET_GATE=(\d+)", host.systemctl("show", "--property=Environment", unit).stdout)
    return int(port)


def check_unnamed_ports(one: Host, two: Host) -> None:
    assert fetch(one, "shop-app", "mail:1025") == "here"
    assert fetch(one, "shop-app", "ws:6042") == "here"
    assert fetch(two, "shop-mail", "ws:6042") == "here", "on one host, against the order of the starts"
    assert fetch(two, "shop-ws", "app:8000") == "here"
    assert "Connection refused" in fetch(one, "shop-app", "ws:7000")
    inside(two, "shop-ws", "httpd -p 7000 -h /www")
    assert fetch(one, "shop-app", "ws:7000") == "here"
    Client(one, "shop-app").waits_for("open", [f"udp {service_address(one, 'shop-ws')} 5353"])

    two.run(["nft", "-f", "-"], input=LOSE_A_SYN.format(gate_of(two, "shop-ws")))
    assert fetch(one, "shop-app", "ws:6042") == "here"
    assert "packets 1 " in two.run(["nft", "list", "table", "ip", "loss"]).stdout
    two.run(["nft", "delete", "table", "ip", "loss"])


def check_closed(one: Host, two: Host, outside: Host) -> None:
    """A gate takes the wanted port from the SYN, so the outside host gets the rule of a machine."""
    address, gate = service_address(one, "shop-ws"), gate_of(two, "shop-ws")
    [udp] = re.findall(r":(\d+)", podman(two, "port", "systemd-shop-ws", "5353/udp"))
    rule = f"add table ip own; add chain ip own out {{ type filter hook output priority 0; }}; add rule ip own out " \
           f"tcp dport {gate} tcp flags == syn tcp window set 6042"
    for host in (one, outside):
        host.run(["nft", rule])
        [own] = route_to(host, two, "shop-ws")
    targets = [f"tcp {two.ip} {gate}", f"udp {two.ip} {udp}", f"tcp {own} 6042", f"udp {own} 5353"]
    wait_open(one, targets)
    outside.run(["ip", "route", "add", address, "via", one.ip])
    assert_closed(outside, [*targets, f"tcp {address} 6042"])
    assert reached(outside, [f"tcp {two.ip} 7390"]), "the control"
    one.run(["nft", "delete table ip own"])
    for host, unit in ((one, "site-proxy"), (two, "site-db")):
        Client(host, unit).is_refused([f"tcp {address} 6042", f"tcp {two.ip} {gate}"])
    Client(one, "shop-app").waits_for("open", [f"tcp {address} 6042"])


def check_networks(one: Host, two: Host) -> None:
    assert fetch(one, "site-proxy", "app:80") == fetch(one, "site-proxy", "web:80") == "here"
    assert fetch(one, "site-app", "db:5432") == fetch(two, "site-db", "app:80") == "here"
    assert "bad address" in fetch(one, "site-proxy", "db:5432")
    assert "bad address" in fetch(two, "site-db", "web:80")
    Client(one, "site-proxy").is_refused([f"tcp {service_address(one, 'site-db')} 5432"])


def check_restarts(shop: Project, one: Host, two: Host) -> None:
    """Podman gives each start another address."""
    def wait_reached() -> None:
        wait_until(lambda: fetch(one, "shop-app", "ws:6042"), 30, "ws to be reached", accept=lambda page: page == "here")

    before = Client(two, "shop-ws").address
    shop.run("fleetctl restart shop-ws")
    assert Client(two, "shop-ws").address != before
    wait_reached()
    two.systemctl("stop", "fleetd")
    two.systemctl("restart", "fleet-ports", "shop-ws")
    wait_reached()
    two.systemctl("start", "fleetd")


@lab_test(tier="long", hosts=3, spare=1, deadline_s=900, conf={"voters": "1"})
def test_services_reach_each_port_on_their_networks_and_nobody_else_does(cluster: Cluster) -> None:
    (one, two), outside = cluster.hosts, cluster.lab.hosts[-1]
    image = push(cluster)
    for host in cluster.hosts:
        host.run(["python3", "-c", COMPUTE_CHECKSUMS])
    shop = Project(cluster, "shop", {
        "app": on(one, image, 8000, expose=[8000]),
        "mail": on(two, image, 1025, 8025, ports=["127.0.0.1:8025:8025"]),
        "ws": on(two, image, 6042, depends_on=["mail"])})
    site = Project(cluster, "site", {
        "proxy": on(one, image, 80, expose=[80], networks=["front"], depends_on=["db"]),
        "app": on(one, image, 80, expose=[80], networks={"front": {"aliases": ["web"]}, "back": {}}),
        "db": on(two, image, 5432, networks=["back"])}, networks={"front": {}, "back": {}})
    assert "WARNING" not in (output := shop.apply(starts="app mail ws")), output
    site.apply(starts="proxy app db")
    check_unnamed_ports(one, two)
    check_networks(one, two)
    check_closed(one, two, outside)
    shop.run("fleetctl port-forward shop-ws 16042:6042 & trap 'kill $!' EXIT; "
             "curl -s --retry 20 --retry-connrefused --retry-delay 1 localhost:16042", 0, "here")
    check_restarts(shop, one, two)


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_an_unnamed_port_serves_during_a_start_first_update(cluster: Cluster) -> None:
    [host] = cluster.hosts
    image = push(cluster)
    shop = Project(cluster, "shop", {
        "client": on(host, image),
        "app": on(host, image, 8000, 9000, expose=[8000], **{"x-fleet": {"UpdateOrder": "start-first"}})})
    shop.apply(starts="client app")
    assert fetch(host, "shop-client", "app:9000") == "here"
    podman(host, "exec", "--detach", "systemd-shop-client", "sh", "-c",
           "while :; do wget -qO- -T 20 http://app:9000/; usleep 50000; done >/tmp/pages 2>&1")
    shop.file["services"]["app"]["environment"] = {"VERSION": "2"}
    shop.run("fleetctl apply compose.yaml")
    wait_until(lambda: "surge" not in podman(host, "ps", "--format={{.Names}}"), 60, "the surge copy to end")
    assert set(inside(host, "shop-client", "cat /tmp/pages").splitlines()) == {"here"}


@lab_test(tier="long", hosts=2, deadline_s=1800)
def test_an_application_of_3_2_works_on_after_the_upgrade(lab: Lab) -> None:
    """Version 3.2.0 takes the port of db from a URL, and puts cache into a Podman network with its client."""
    cluster = Cluster(lab)
    present, cluster.build = cluster.build, previous_build(LEVEL_14)
    cluster.start()
    one, two = cluster.hosts
    image = push(cluster)
    services = {
        "web": on(one, image, 8000, expose=[8000], environment={"DB": "http://db:5432"}),
        "db": on(two, image, 5432, 5433),
        "queue": on(one, image, depends_on=["cache"], environment={"DB": "http://db:5432"}),
        "cache": on(one, image, 6379)}
    del services["queue"]["x-fleet"]["MachineID"]
    shop = Project(cluster, "shop", services)

    def check_reach() -> None:
        assert fetch(one, "shop-web", "db:5432") == fetch(one, "shop-queue", "db:5432") == "here"
        assert fetch(one, "shop-queue", "cache:6379") == "here"

    def upgrade(host: Host) -> None:
        cluster.install(host, present)
        install_names(host, present)
        host.systemctl("restart", "fleetd", "fleet-dns", "fleet-forward", "fleet-ports")
        cluster.wait_ready()

    def change(name: str) -> str:
        services[name]["environment"] = {**services[name].get("environment", {}), f"AT_{len(changes)}": "1"}
        changes.append(name)
        output = shop.apply(starts=name)
        check_reach()
        return output

    changes: list[str] = []
    shop.apply(starts="web db queue cache")
    running = shop.containers()
    upgrade(one)
    shop.apply()
    assert shop.containers() == running
    change("web")
    running = shop.containers()
    upgrade(two)
    wait_newest_level(cluster, one)
    assert "renewed" not in (output := shop.apply()), output
    assert shop.containers() == running
    check_reach()
    assert "Connection refused" in fetch(one, "shop-web", "db:5433")

    assert "Only the announced ports of" in change("db")
    assert fetch(one, "shop-web", "db:5433") == "here"
    change("cache")
    change("queue")
    shop.apply("--regenerate", starts="web queue cache")
    home = next(host for host in cluster.hosts if "systemd-shop-queue" in podman(host, "ps"))
    assert fetch(home, "shop-queue", "cache:6379") == fetch(two, "shop-db", "cache:6379") == "here"


@lab_test(tier="long", hosts=2, deadline_s=600)
def test_peers_whose_health_checks_need_each_other_start(cluster: Cluster) -> None:
    """As the members of a search cluster do. Swarm cannot start them: moby issues 35451 and 36737."""
    one, two = cluster.hosts
    image = push(cluster)
    Project(cluster, "peers", {
        "a": on(one, image, 9300, healthcheck={"test": "wget -qO- -T 2 b:9300", "interval": "2s"}),
        "b": on(two, image, 9300, healthcheck={"test": "wget -qO- -T 2 a:9300", "interval": "2s"}, expose=[9300]),
    }).apply(starts="a b")
