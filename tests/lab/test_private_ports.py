# SPDX-License-Identifier: Apache-2.0
"""Private ports with real Podman, seen from a host outside the cluster; and the firewalls of docs/guide/network.md."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from containers import Image, container_of, give_podman, inside, podman, write_quadlet
from fleet import TOP, Cluster, install_names, write_service
from lab import Host, Lab, wait_until
from pages import example
from test_identity import join_with_new_key
from test_recovery import copy_file, restore
from test_versions import LEVEL_10, previous_build, switch, wait_newest_level
from testing import NotHere, lab_test

TOPIC = "containers"
GUIDE = TOP / "docs/guide/network.md"

# Debian's busybox has no UDP server.
ECHO = """
#include <netinet/in.h>
int main(void)
{
    struct sockaddr_in6 address = {.sin6_family = AF_INET6, .sin6_port = htons(5353)};
    socklen_t size = sizeof address;
    int fd = socket(AF_INET6, SOCK_DGRAM, 0), r = bind(fd, (void *)&address, size);
    char byte;

    while (r == 0 && recvfrom(fd, &byte, 1, 0, (void *)&address, &size) >= 0)
        sendto(fd, &byte, 1, 0, (void *)&address, size);
}
"""

# Prints those of its arguments, such as "tcp 10.77.0.1 80", that accept a connection or answer a datagram.
PROBE = r"""
import socket, sys
from concurrent.futures import ThreadPoolExecutor

def answers(target):
    protocol, address, port = target.split()
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET,
                       socket.SOCK_STREAM if protocol == "tcp" else socket.SOCK_DGRAM) as one:
        one.settimeout(1.5)
        try:
            one.connect((address, int(port)))
            if protocol == "udp":
                one.send(b"?")
                one.recv(512)
        except OSError:
            return False
    return True

with ThreadPoolExecutor(64) as pool:
    print("\n".join(target for target, yes in zip(sys.argv[1:], pool.map(answers, sys.argv[1:])) if yes))
"""


@cache
def udp_echo() -> bytes:
    """A program that answers datagrams on port 5353."""
    with tempfile.TemporaryDirectory() as directory:
        echo = Path(directory, "echo")
        subprocess.run(["cc", "-static", "-s", "-xc", "-o", echo, "-"], input=ECHO, text=True, check=True)
        return echo.read_bytes()


@cache
def server() -> Image:
    """Serves HTTP on TCP ports 8080 and 8081, and answers datagrams on port 5353."""
    return Image("here", {"bin/udp-echo": udp_echo()}, {"Cmd": ["sh", "-c", "udp-echo & httpd -p 8081 -h /www; exec serve"]})


def reached(client: Host, targets: Sequence[str]) -> list[str]:
    return [line for line in client.run(["python3", "-c", PROBE, *targets]).stdout.splitlines() if line]


def wait_open(client: Host, targets: Sequence[str]) -> None:
    wait_until(lambda: set(targets) - set(reached(client, targets)), 30, f"{client.name} to reach all ports",
               accept=lambda missing: not missing)


def assert_closed(client: Host, targets: Sequence[str]) -> None:
    assert (found := reached(client, targets)) == [], f"{client.name} reaches {found}"


def ctl(cluster: Cluster, *arguments: str) -> str:
    return cluster.ctl(cluster.hosts[0], *arguments, timeout=180).stdout


def write_server(cluster: Cluster, name: str, image: str, host: Host, own: Sequence[str] = (), *xfleet: str) -> str:
    return write_quadlet(cluster.hosts[0], f"{name}.container", f"Image={image}", *own, "[X-Fleet]",
                         f"MachineID={host.machine_id}", "UpdateWatchSec=200ms", *xfleet)


def host_port(host: Host, container: str) -> int:
    return int(podman(host, "port", container, "8080/tcp").splitlines()[0].rpartition(":")[2])


def route_to(client: Host, host: Host, unit: str) -> list[str]:
    """Gives the client routes to the addresses of the unit's container, and returns these."""
    [network] = json.loads(podman(host, "inspect", container_of(unit)))[0]["NetworkSettings"]["Networks"].values()
    addresses = [network[key] for key in ("IPAddress", "GlobalIPv6Address") if network[key]]
    for address in addresses:
        client.run(["ip", "route", "replace", address, "via", host.ip6 if ":" in address else host.ip])
    return addresses


def service_address(host: Host, name: str) -> str:
    return str(wait_until(lambda: host.run(["getent", "hosts", f"{name}.fleet.internal"], check=False).stdout, 30,
                          f"{name} to have an address", accept=lambda text: text.startswith("10.96.")).split()[0])


def container_gets(host: Host, unit: str, address: str) -> None:
    wait_until(lambda: inside(host, unit, f"wget -qO- -T 3 http://{address}/"), 30, f"{unit} to reach {address}",
               accept=lambda page: page == "here")


def problems(cluster: Cluster) -> dict[str, str]:
    reply = cluster.hosts[0].run(["curl", "-s", "--unix-socket", "/run/fleet.sock", "http://fleet/fleet/v1/problems"]).stdout
    return {problem["kind"]: json.dumps(problem) for problem in json.loads(reply).get("problems", [])}


def wait_problem(cluster: Cluster, kind: str, is_open: bool = True) -> str:
    return str(wait_until(lambda: problems(cluster), 40, f"{kind} to {'begin' if is_open else 'end'}",
                          accept=lambda found: (kind in found) == is_open).get(kind, ""))


@lab_test(tier="long", hosts=4, spare=2, deadline_s=400)
def test_only_machines_and_their_containers_reach_private_ports(cluster: Cluster) -> None:
    one, two, late, outsider = cluster.lab.hosts
    image = give_podman(cluster).push("server:1", server())
    for host in cluster.hosts:
        install_names(host, cluster.build)
    ctl(cluster, "set", "service_network=10.96.0.0/16")
    write_quadlet(one, "app/both.network", "IPv6=true", "PodmanArgs=--interface-name=shop0")
    write_server(cluster, "app/db", image, two, ["Network=both.network"], "Announce=8080", "Announce=5353/udp")
    write_server(cluster, "app/site", image, two, ["PublishPort=8081:8081", "PublishPort=80:8080"], "Announce=8081")
    write_server(cluster, "app/client", image, one)
    write_quadlet(one, "app/shop.pod", "[X-Fleet]", f"MachineID={two.machine_id}", "Announce=8080", "DynamicPort=yes")
    write_quadlet(one, "app/part.container", f"Image={image}", "Pod=shop.pod")
    ctl(cluster, "apply", "/root/app", write_service(one, "plain.service", {"MachineID": two.machine_id, "Announce": "9000",
                                                                            "UpdateWatchSec": "200ms"},
                                                     "/usr/bin/busybox httpd -f -p 9000"))
    dynamic = host_port(two, "systemd-part")
    two.run(["ip", "address", "add", "10.77.0.102/24", "dev", "eth0"])
    db, shop, site, plain = (service_address(one, name) for name in ("db", "shop-pod", "site", "plain"))
    direct = [f"tcp {two.ip} 8080", f"udp {two.ip} 5353", f"tcp {two.ip} {dynamic}"]
    by_address = [f"tcp {db} 8080", f"udp {db} 5353", f"tcp {shop} 8080"]
    private = [*direct, *by_address, "tcp 10.77.0.102 8080", f"tcp {two.ip6} 8080", f"udp {two.ip6} 5353"]
    for address in route_to(outsider, two, "db.service"):
        private += [f"tcp {address} 8080", f"udp {address} 5353"]
    outsider.run(["ip", "route", "add", "10.96.0.0/16", "via", one.ip])
    public = [f"tcp {two.ip} 8081", f"tcp {two.ip} 80", f"tcp {two.ip} 9000", f"tcp {two.ip6} 9000", f"tcp {site} 8081",
              f"tcp {plain} 9000"]

    for host in cluster.hosts:
        wait_open(host, [*direct, *by_address])
    wait_open(outsider, public)
    assert_closed(outsider, private)
    for address in (f"{two.ip}:{dynamic}", f"{shop}:8080"):
        container_gets(one, "client.service", address)
        container_gets(two, "db.service", address)
    for address in (f"{two.ip}:8080", f"{db}:8080"):
        container_gets(two, "site.service", address)

    assert_closed(late, direct)
    cluster.add(late)
    wait_open(late, direct)
    ctl(cluster, "remove-machine", "--force", late.name)
    wait_until(lambda: reached(late, direct), 20, "the removed machine to be shut out", accept=lambda found: not found)

    # The outsider's probes do find ports that are open.
    ctl(cluster, "set", "private_ports=no")
    wait_open(outsider, private)
    ctl(cluster, "set", "private_ports=yes")
    assert_closed(outsider, private)

    write_server(cluster, "app/db", image, two, ["Network=both.network", "PublishPort=8080:8080"], "Announce=8080",
                 "Announce=5353/udp")
    ctl(cluster, "apply", "/root/app")
    wait_open(outsider, direct[:1])
    assert_closed(outsider, direct[1:])
    ctl(cluster, "rollback", "db.service")
    assert_closed(outsider, direct)


# Tries a port all the time, and notes each connection.
KNOCK = """
import socket, sys, time
while True:
    with socket.socket() as one:
        one.settimeout(0.02)
        if one.connect_ex((sys.argv[1], int(sys.argv[2]))) == 0:
            print("connected", file=open("/run/connected", "a"), flush=True)
    time.sleep(0.005)
"""


@lab_test(tier="long", hosts=3, spare=1, deadline_s=400, conf={"voters": "1"})
def test_ports_stay_closed_through_a_flush_a_stop_and_a_boot(cluster: Cluster) -> None:
    one, two, outsider = cluster.lab.hosts
    image = give_podman(cluster).push("server:1", server())
    outsider.write("/root/knock.py", KNOCK)
    outsider.run(["systemd-run", "--quiet", "--unit=knock", "python3", "/root/knock.py", two.ip, "8080"])
    ctl(cluster, "apply", write_server(cluster, "db", image, two, [], "Announce=8080", "Announce=5353/udp"))
    direct = [f"tcp {two.ip} 8080", f"udp {two.ip} 5353"]

    def check(works: bool = True) -> None:
        if works:
            wait_open(one, direct)
        assert_closed(outsider, [*direct, *(f"tcp {address} 8080" for address in route_to(outsider, two, "db.service"))])
        assert outsider.is_active("knock") and not (outsider.root / "run/connected").exists()

    def flush() -> None:
        two.run(["nft", "flush", "ruleset"])
        check(works=False)
        podman(two, "run", "--rm", image, "true")
        check(works=False)
        podman(two, "network", "reload", "--all")
        check()

    check()
    flush()
    two.systemctl("kill", "--signal=KILL", "fleet-ports")
    check()
    two.systemctl("stop", "fleet-ports")
    wait_until(lambda: two.is_active("fleet-ports"), 20, "fleetd to start fleet-ports again")
    check()
    two.systemctl("stop", "fleetd")
    flush()
    two.systemctl("restart", "db.service")
    check()
    two.systemctl("start", "fleetd")
    cluster.wait_ready()
    check()
    two.reboot()
    wait_until(lambda: two.is_active("db.service"), 90, "the container to return")
    check()

    ctl(cluster, "destroy", "db.service")
    wait_until(lambda: two.run(["nft", "list", "tables"]).stdout, 30, "the rules to go",
               accept=lambda tables: "fleet_ports" not in tables)


@lab_test(tier="long", hosts=2, spare=1, deadline_s=300)
def test_a_surge_copy_is_private_and_passes_its_health_check(cluster: Cluster) -> None:
    one, outsider = cluster.lab.hosts
    image = give_podman(cluster).push("server:1", server())

    def write(version: int) -> str:
        return write_server(cluster, "web", image, one, [f"Environment=V={version}"], "Announce=8080", "DynamicPort=yes",
                            "UpdateOrder=start-first", "UpdateWatchSec=6s", "HealthCheck=http://localhost:${PORT}/")

    ctl(cluster, "apply", write(1))
    update = one.popen(["fleetctl", "apply", write(2)], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    wait_until(lambda: podman(one, "port", "systemd-web-surge", check=False), 60, "the surge copy to run")
    ports = [f"tcp {one.ip} {host_port(one, name)}" for name in ("systemd-web", "systemd-web-surge")]
    wait_open(one, ports)
    assert_closed(outsider, ports)
    assert update.wait(timeout=120) == 0
    surge_port = ports[1].split()[2]
    wait_until(lambda: one.run(["nft", "list", "table", "inet", "fleet_ports"]).stdout, 30, "the surge copy's port to be free",
               accept=lambda rules: f"tcp . {surge_port}" not in rules)
    assert_closed(outsider, ports)


@lab_test(tier="long", hosts=2, spare=1, deadline_s=300)
def test_a_bridge_with_the_interface_of_the_host_is_not_trusted(cluster: Cluster) -> None:
    one, outsider = cluster.lab.hosts
    one.run(["sh", "-ec", "ip link add br0 up type bridge; ip link set eth0 master br0; ip -4 address flush eth0; "
                          f"ip address add {one.ip}/24 dev br0"])
    image = give_podman(cluster).push("server:1", server())
    podman(one, "network", "create", "--interface-name=br0", "--opt=mode=unmanaged", "--subnet=10.78.0.0/24", "lan")
    ctl(cluster, "apply", write_server(cluster, "db", image, one, ["Network=podman", "PublishPort=8081:8081"], "Announce=8080"))
    wait_open(one, [f"tcp {one.ip} 8080"])
    wait_open(outsider, [f"tcp {one.ip} 8081"])
    assert_closed(outsider, [f"tcp {one.ip} 8080"])


@lab_test(tier="long", hosts=3, spare=1, deadline_s=400)
def test_a_bridged_host_forwards_only_its_containers_to_private_ports(cluster: Cluster) -> None:
    one, two, outsider = cluster.lab.hosts
    one.run(["sh", "-ec", "ip link add br0 up type bridge; ip link set eth0 master br0; ip -4 address flush eth0; "
                          f"ip address add {one.ip}/24 dev br0"])
    image = give_podman(cluster).push("server:1", server())
    for host in cluster.hosts:
        install_names(host, cluster.build)
    ctl(cluster, "set", "service_network=10.96.0.0/16")
    write_server(cluster, "app/db", image, two, ["PublishPort=8081:8081"], "Announce=8080", "Announce=public:8081")
    write_server(cluster, "app/usual", image, one)
    ctl(cluster, "apply", "/root/app")
    db = service_address(one, "db")
    container_gets(one, "usual.service", f"{db}:8080")

    # The bridge of this network appears while fleet-forward runs, on a host without private ports.
    write_quadlet(one, "app/own.network", "PodmanArgs=--interface-name=shop0")
    write_server(cluster, "app/named", image, one, ["Network=own.network"])
    ctl(cluster, "apply", "/root/app")
    container_gets(one, "named.service", f"{db}:8080")
    one.run(["sh", "-c", "f=/proc/sys/net/bridge/bridge-nf-call-iptables; test ! -e $f || echo 0 >$f"])
    outsider.run(["ip", "route", "add", "10.96.0.0/16", "via", one.ip])
    for event in ("true", "nft delete table ip fleet", "systemctl restart fleetd fleet-forward"):
        one.run(event.split())
        wait_open(outsider, [f"tcp {db} 8081"])
        assert_closed(outsider, [f"tcp {db} 8080"])
        container_gets(one, "named.service", f"{db}:8080")

    ctl(cluster, "destroy", "named.service")
    wait_until(lambda: one.run(["nft", "list", "set", "ip", "fleet", "bridges"]).stdout, 90, "the bridge to be forgotten",
               accept=lambda listing: "shop0" not in listing)


@lab_test(tier="long", hosts=2, spare=1, deadline_s=300)
def test_a_host_that_cannot_close_a_port_says_why(cluster: Cluster) -> None:
    one, outsider = cluster.lab.hosts
    image = give_podman(cluster).push("server:1", server())
    port = [f"tcp {one.ip} 8080"]
    one.write("/etc/systemd/system/fleet-ports.service.d/no-nft.conf", "[Service]\nEnvironment=PATH=/nowhere\n")
    one.systemctl("daemon-reload")
    db = write_server(cluster, "db", image, one, [], "Announce=8080")
    refused = cluster.ctl(one, "apply", db, check=False, timeout=120)
    assert refused.returncode != 0 and "install nftables" in refused.stderr, refused
    assert_closed(outsider, port)

    ctl(cluster, "set", "private_ports=no")
    ctl(cluster, "start", db)
    wait_open(outsider, port)
    refused = cluster.ctl(one, "set", "private_ports=yes", check=False, timeout=120)
    assert refused.returncode == 1 and f"{one.name}: cannot run nft" in refused.stderr, refused
    assert "install nftables" in wait_problem(cluster, "port-rules-failed")
    assert one.is_active("db.service")

    one.run(["rm", "-r", "/etc/systemd/system/fleet-ports.service.d"])
    one.systemctl("daemon-reload")
    one.systemctl("restart", "fleet-ports")
    ctl(cluster, "set", "private_ports=yes")
    assert_closed(outsider, port)
    wait_problem(cluster, "port-rules-failed", is_open=False)

    # The container cannot have the port of the host's own program, and must not close it.
    one.run(["systemd-run", "--quiet", "--unit=own", "busybox", "httpd", "-f", "-p", "8081"])
    wait_open(outsider, [f"tcp {one.ip} 8081"])
    clash = cluster.ctl(one, "start", write_server(cluster, "clash", image, one, [], "Announce=8081"), check=False, timeout=120)
    assert clash.returncode != 0, clash
    wait_open(outsider, [f"tcp {one.ip} 8081"])


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_an_upgraded_cluster_changes_nothing_until_the_setting(lab: Lab) -> None:
    one, two, outsider = lab.hosts
    cluster = Cluster(lab, hosts=[one, two])
    new, cluster.build = cluster.build, previous_build(LEVEL_10)
    cluster.start()
    image = give_podman(cluster).push("server:1", server())
    ctl(cluster, "apply", write_server(cluster, "db", image, two, [], "Announce=8080"),
        write_server(cluster, "web", image, two, [], "Announce=8080", "DynamicPort=yes"))
    ctl(cluster, "backup", "/root/old.backup")
    ports = [f"tcp {two.ip} 8080", f"tcp {two.ip} {host_port(two, 'systemd-web')}"]
    containers = podman(two, "ps", "--quiet")

    cluster.build = new
    switch(cluster, two, new)
    refused = cluster.ctl(two, "set", "private_ports=yes", check=False)
    assert refused.returncode != 0, refused
    switch(cluster, one, new)
    assert "fleetctl set private_ports=yes" in wait_problem(cluster, "ports-open")
    wait_open(outsider, ports)
    assert "fleet_ports" not in two.run(["nft", "list", "tables"]).stdout

    wait_newest_level(cluster, one)
    ctl(cluster, "set", "private_ports=yes")
    assert_closed(outsider, ports)
    wait_open(one, ports)
    wait_problem(cluster, "ports-open", is_open=False)

    two.systemctl("stop", "fleetd")
    unconfirmed = cluster.ctl(one, "set", "private_ports=no", check=False)
    assert unconfirmed.returncode == 1 and two.name in unconfirmed.stderr, unconfirmed
    two.systemctl("start", "fleetd")
    wait_open(outsider, ports)
    assert podman(two, "ps", "--quiet") == containers

    copy_file(one, outsider, "/root/old.backup")
    restore(cluster, outsider, "/root/old.backup")
    wait_until(lambda: cluster.ctl(outsider, "list-settings", check=False).stdout, 30, "the restored cluster's settings",
               accept=lambda text: re.search(r"^private_ports\s+no\b", text, re.MULTILINE) is not None)


@lab_test(tier="long", hosts=2, spare=1)
def test_a_list_of_10000_machines_outlasts_a_flush(cluster: Cluster) -> None:
    """It needs no Podman. So on Debian 12 it also tests an nft that cannot protect the table."""
    one, other = cluster.lab.hosts
    port = [f"tcp {one.ip} 8080"]
    one.run(["systemd-run", "--quiet", "--unit=own", "python3", "-m", "http.server", "8080"])
    wait_open(other, port)
    machines = [f"machine=10.1.{number // 256}.{number % 256}" for number in range(10000)]

    def apply(version: str, *entries: str) -> None:
        one.write("/run/fleet/list", "\n".join([version, *entries]) + "\n")
        one.run(["mv", "/run/fleet/list", "/run/fleet/private-ports"])
        one.systemctl("start", "fleet-ports")
        wait_until(lambda: one.run(["cat", "/run/fleet-ports/status"], check=False).stdout, 60, "the list to be confirmed",
                   accept=lambda status: status == version + "\n")

    apply("version=1", "socket=tcp/8080", *machines)
    assert_closed(other, port)
    one.run(["nft", "flush", "ruleset"])
    wait_until(lambda: one.run(["nft", "list", "tables"]).stdout, 60, "the table", accept=lambda tables: "fleet_ports" in tables)
    assert_closed(other, port)
    apply("version=2", "socket=tcp/8080", f"machine={other.ip}", *machines)
    wait_open(other, port)
    apply("version=3", "socket=tcp/8080", *machines)
    assert_closed(other, port)
    apply("version=4")
    wait_open(other, port)


def check_firewall(cluster: Cluster, language: str, command: Sequence[str]) -> None:
    one, two, _, outsider = cluster.lab.hosts
    section = GUIDE.read_text().partition("\n## A firewall for three servers\n")[2].partition("\n### iptables\n")[0]
    [rules] = re.findall(rf"^```{language}\n(.*?)^```", section, re.MULTILINE | re.DOTALL)
    for host in cluster.hosts:
        install_names(host, cluster.build)
        host.write("/root/rules", rules)
        host.run([*command, "/root/rules"], timeout=120)
    image = give_podman(cluster).push("server:1", server())
    ctl(cluster, "set", "service_network=10.96.0.0/16")
    one.write("/root/www/index.html", "here\n")
    ctl(cluster, "apply", write_server(cluster, "db", image, two, ["PublishPort=8081:8081"], "Announce=8080"),
        write_server(cluster, "client", image, one),
        write_service(one, "plain.service", {"MachineID": one.machine_id, "Announce": "9000", "UpdateWatchSec": "200ms"},
                      "/usr/bin/busybox httpd -f -p 9000 -h /root/www"))
    one.run(["systemd-run", "--quiet", "--unit=proxy", "busybox", "httpd", "-f", "-p", "443"])
    for host in cluster.hosts:  # A reload keeps the rules of Podman, and the daemons connect again.
        host.run([*command, "/root/rules"], timeout=120)
        host.systemctl("restart", "fleetd")
        cluster.wait_ready()
    db, plain = service_address(one, "db"), service_address(one, "plain")
    inner = [f"tcp {two.ip} 8080", f"tcp {one.ip} 9000", f"tcp {one.ip} 7390"]
    for host in cluster.hosts:
        wait_open(host, [*inner, f"tcp {db} 8080", f"tcp {plain} 9000"])
    for host, unit in ((one, "client.service"), (two, "db.service")):
        for address in (f"{two.ip}:8080", f"{db}:8080", f"{plain}:9000"):
            container_gets(host, unit, address)
    wait_open(outsider, [f"tcp {two.ip} 8081", f"tcp {one.ip} 443", f"tcp {one.ip6} 443"])
    assert_closed(outsider, [*inner, f"tcp {one.ip6} 9000", f"tcp {one.ip6} 7390"])


@lab_test(tier="long", hosts=4, spare=1, deadline_s=300)
def test_the_nftables_rules_of_the_guide(cluster: Cluster) -> None:
    drop_in = example("network.md", "own-table.conf")
    for host in cluster.hosts:
        host.write(drop_in.split()[1], drop_in)
        host.systemctl("unmask", "nftables")
    load = "cp $0 /etc/nftables.conf; systemctl reload-or-restart nftables; systemctl restart nftables"
    check_firewall(cluster, "nft", ["sh", "-ec", load])


@lab_test(tier="long", hosts=4, spare=1, deadline_s=300)
def test_the_ufw_rules_of_the_guide(cluster: Cluster) -> None:
    if shutil.which("ufw", path="/usr/sbin") is None:
        raise NotHere("ufw is missing: tools/setup containers")
    check_firewall(cluster, "sh", ["sh", "-e"])


@lab_test(tier="long", hosts=3, spare=1, deadline_s=300, conf={"voters": "1"})
def test_a_port_stays_private_while_its_host_joins_again(cluster: Cluster) -> None:
    """The container runs on, although the host has forgotten the cluster, and its credential has lapsed."""
    one, two, outsider = cluster.lab.hosts
    image = give_podman(cluster).push("server:1", server())
    outsider.write("/root/knock.py", KNOCK)
    outsider.run(["systemd-run", "--quiet", "--unit=knock", "python3", "/root/knock.py", two.ip, "8080"])
    cluster.ctl(one, "set-credential", "password", f"--only-on={two.name}", input="secret")
    ctl(cluster, "apply", write_server(cluster, "db", image, two, ["Secret=password"], "Announce=8080"))
    container = podman(two, "ps", "--quiet")

    join_with_new_key(cluster, two)
    wait_problem(cluster, "credential-lapsed")
    wait_open(one, [f"tcp {two.ip} 8080"])
    assert "new list of machines" in ctl(cluster, "set-credential", "password", f"--readmit={two.name}")
    wait_problem(cluster, "credential-lapsed", is_open=False)
    wait_open(one, [f"tcp {two.ip} 8080"])
    assert podman(two, "ps", "--quiet") == container
    assert outsider.is_active("knock") and not (outsider.root / "run/connected").exists()
