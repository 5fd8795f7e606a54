# SPDX-License-Identifier: Apache-2.0
"""Service addresses and DNS names beside what else a host has: container engines, firewall reloads, systemd-resolved and
systemd-networkd."""

from __future__ import annotations

from collections.abc import Sequence

from fleet import Cluster, install_names, write_service
from lab import Host, wait_until
from test_names import OTHER_SERVER, getent, start_resolved
from test_service_addresses import NETWORK, address_of
from testing import Needs, lab_test

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=2)

# Responds with its name, on TCP and UDP.
SERVER = """
import select, socket, sys
name, port = sys.argv[1].encode(), int(sys.argv[2])
tcp = socket.create_server(("", port), family=socket.AF_INET6, dualstack_ipv6=True)
udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
udp.bind(("", port))
while True:
    for ready in select.select([tcp, udp], [], [])[0]:
        if ready is udp:
            udp.sendto(name, udp.recvfrom(99)[1])
        else:
            with tcp.accept()[0] as connection:
                connection.sendall(name)
"""

# Prints the response to each of some connections, and ends at the first error.
CLIENT = """
import socket, sys
address, port, protocol, count = sys.argv[1:]
for _ in range(int(count)):
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET,
                       socket.SOCK_STREAM if protocol == "tcp" else socket.SOCK_DGRAM) as s:
        s.settimeout(3)
        if protocol == "udp-without-checksum":
            s.setsockopt(socket.SOL_SOCKET, 11, 1)  # SO_NO_CHECK
        try:
            s.connect((address, int(port)))
            if protocol != "tcp":
                s.send(b"?")
            print(s.recv(99).decode())
        except OSError as error:
            sys.exit(print(type(error).__name__))
"""

# Two containers on a bridge.
CONTAINERS = """
sysctl -qw net.ipv4.ip_forward=1
ip link add engine0 type bridge
ip address add 10.88.0.1/24 dev engine0
ip link set engine0 up
for n in 2 3; do
    ip netns add box$n
    ip link add veth$n type veth peer name eth0 netns box$n
    ip link set veth$n master engine0 up
    ip link set veth$n type bridge_slave hairpin on
    ip -n box$n address add 10.88.0.$n/24 dev eth0
    ip -n box$n link set eth0 up
    ip -n box$n route add default via 10.88.0.1
    systemd-run --quiet -p NetworkNamespacePath=/run/netns/box$n /usr/bin/python3 /root/server.py box$n 80
done
"""

# How a container engine publishes a port.
PUBLISH = """
add table ip engine; delete table ip engine
table ip engine {{
    chain ports {{ fib daddr type local meta l4proto {{ tcp, udp }} th dport 8088 dnat to {0}:80; }}
    chain output {{ type nat hook output priority -100; jump ports; }}
    chain prerouting {{ type nat hook prerouting priority -100; jump ports; }}
}}
"""

# With readline, nft repeats its input, and prints the next prompt together with a reply.
READLINE_NFT = """#!/bin/sh
/usr/sbin/nft "$@" 2>&1 | while IFS= read -r line; do printf 'nft> describe ip ttl\\n%s\\nnft> ' "$line"; done
"""

# Ready when the names of both instances resolve.
PEER = "/bin/sh -c 'until getent hosts 1.peer.fleet.internal && getent hosts 2.peer.fleet.internal; do sleep 0.1; done; " \
       "systemd-notify --ready; exec sleep infinity'"


def responses(host: Host, address: str, port: int, protocol: str = "tcp", count: int = 1, inside: Sequence[str] = ()) -> set[str]:
    return set(host.run([*inside, "/usr/bin/python3", "-c", CLIENT, address, str(port), protocol, str(count)]).stdout.split())


def wait_responses(host: Host, address: str, port: int, *expected: str) -> None:
    wait_until(lambda: responses(host, address, port, count=30), 20, f"responses of {expected} on {host.name}",
               accept=lambda seen: seen == set(expected))


def nft(host: Host, commands: str) -> None:
    host.write("/root/commands.nft", commands + "\n")
    host.run(["nft", "-f", "/root/commands.nft"])


def start_server(cluster: Cluster, host: Host, unit: str, port: int) -> None:
    options = {"Announce": f"{port} {port}/udp", "MachineID": host.machine_id}
    cluster.ctl(host, "start", write_service(host, unit, options, f"/usr/bin/python3 /root/server.py {host.name} {port}"))


def begin(cluster: Cluster) -> str:
    """The service "web" runs on the second host. Returns its address."""
    one, two = cluster.hosts
    if not one.is_active("fleet-dns.service"):
        for host in cluster.hosts:
            install_names(host, cluster.build)
            host.write("/root/server.py", SERVER)
        cluster.ctl(one, "set", f"service_network={NETWORK}")
        start_server(cluster, two, "web@1.service", 8080)
        wait_until(lambda: getent(one, "web.fleet.internal"), 20, "the service address",
                   accept=lambda found: found == {address_of(cluster, "web")})
    address = address_of(cluster, "web")
    wait_responses(one, address, 8080, two.name)
    return address


@lab_test(tier="ci")
def test_a_published_port_of_a_container(cluster: Cluster) -> None:
    one, two = cluster.hosts
    begin(cluster)
    one.run(["sh", "-ec", CONTAINERS])
    nft(one, PUBLISH.format("10.88.0.2"))
    cluster.ctl(one, "start", write_service(one, "box@1.service", {"Announce": "8088 8088/udp", "MachineID": one.machine_id}))
    address = address_of(cluster, "box")
    for host in (two, one):
        wait_responses(host, address, 8088, "box2")
    for inside in ((), ("ip", "netns", "exec", "box3"), ("ip", "netns", "exec", "box2")):
        for protocol in ("tcp", "udp"):
            assert responses(one, address, 8088, protocol, inside=inside) == {"box2"}, (inside, protocol)

    # The container gets another address. Further instances are no containers, and have other ports.
    nft(one, PUBLISH.format("10.88.0.3"))
    wait_responses(one, address, 8088, "box3")
    start_server(cluster, one, "box@2.service", 8089)
    start_server(cluster, two, "box@3.service", 8090)
    wait_responses(one, address, 8088, "box3", one.name, two.name)
    assert responses(one, address, 8090, "udp", 60) == {"box3", one.name, two.name}
    cluster.ctl(one, "destroy", "box@1.service")
    wait_responses(one, address, 8090, one.name, two.name)
    assert responses(one, address, 8090, "udp-without-checksum", 40) == {one.name, two.name}


@lab_test(tier="ci")
def test_deleted_rules_come_back(cluster: Cluster) -> None:
    one, two = cluster.hosts
    address = begin(cluster)
    chain = "service_" + bytes(int(part) for part in address.split(".")).hex()
    rules = one.run(["nft", "list", "chain", "ip", "fleet", chain]).stdout

    def wait_restored(after: str) -> None:
        wait_until(lambda: one.run(["nft", "list", "chain", "ip", "fleet", chain], check=False).stdout, 20,
                   f"the rules after {after}", accept=lambda now: now == rules)
        wait_responses(one, address, 8080, two.name)

    def restorations() -> int:
        return one.journal("fleet-forward.service").count("restoring them")

    before = restorations()
    nft(one, "add table ip other; add chain ip other fleet; delete table ip other")
    commands = ("flush table ip fleet", f"flush chain ip fleet {chain}", "flush map ip fleet services",
                "flush chain ip fleet output_first; delete chain ip fleet output_first", "flush ruleset")
    for command in commands:
        nft(one, command)
        wait_restored(command)
    # Neither another table's changes nor the restorations themselves count as a deletion.
    wait_until(restorations, 10, "one restoration for each command", accept=lambda count: count == before + len(commands))

    # The socket overflows before the deletion is reported.
    one.systemctl("kill", "--signal=STOP", "fleet-forward.service")
    nft(one, "table ip big { chain c {\n" + "".join(f"tcp dport {port} accept\n" for port in range(1, 3000)) + "}; }")
    nft(one, "flush ruleset")
    one.systemctl("kill", "--signal=CONT", "fleet-forward.service")
    wait_restored("a large reload")
    nft(one, "flush ruleset")
    wait_restored("the next reload")


@lab_test(tier="long")
def test_a_saved_ruleset_and_a_deleted_route(cluster: Cluster) -> None:
    one, two = cluster.hosts
    address = begin(cluster)
    start_server(cluster, two, "old.service", 8070)
    old = address_of(cluster, "old")
    wait_responses(one, old, 8070, two.name)
    saved = one.run(["nft", "list", "ruleset"]).stdout
    cluster.ctl(one, "destroy", "old.service")
    for reload in ("", f"flush ruleset\n{saved}"):
        nft(one, reload)
        wait_until(lambda: one.run(["nft", "list", "map", "ip", "fleet", "services"]).stdout, 20, "the old address to go",
                   accept=lambda listed: f"{old} " not in listed)
    one.run(["ip", "route", "delete", NETWORK])
    wait_responses(one, address, 8080, two.name)


@lab_test(tier="long")
def test_nft_with_readline(cluster: Cluster) -> None:
    one, two = cluster.hosts
    address = begin(cluster)
    one.write("/usr/local/sbin/nft", READLINE_NFT, 0o755)
    one.systemctl("restart", "fleet-forward.service")
    for _ in range(5):
        one.run(["/usr/sbin/nft", "flush", "ruleset"])
        wait_responses(one, address, 8080, two.name)
    one.run(["rm", "/usr/local/sbin/nft"])
    one.systemctl("restart", "fleet-forward.service")


@lab_test(tier="long")
def test_names_of_services_that_are_not_active(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    begin(cluster)
    settings = {"Type": "notify", "NotifyAccess": "all", "Environment": " ".join(f"{k}={v}" for k, v in one.environment.items())}
    cluster.ctl(one, "start", write_service(one, "peer@.service", {"Replicas": "2", "Announce": "238%i"}, PEER, settings))
    address = address_of(cluster, "peer")
    cluster.ctl(one, "stop", "peer@1.service", "peer@2.service")
    wait_until(lambda: getent(one, "all.peer.fleet.internal") | getent(one, "1.peer.fleet.internal"), 20, "no instance",
               accept=lambda found: not found)
    wait_until(lambda: getent(one, "peer.fleet.internal"), 20, "the service address", accept=lambda found: found == {address})
    wait_responses(one, address, 2381, "ConnectionRefusedError")


@lab_test(tier="long")
def test_an_ipv6_service_network(cluster: Cluster) -> None:
    """The local instance is reached by a rewritten packet, the other one by a translation."""
    one, two = cluster.hosts
    begin(cluster)
    start_server(cluster, one, "web@2.service", 8081)
    for public_ips, network in (([f"fd77::{host.number}" for host in cluster.hosts], "fd96::/112"), ([one.ip, two.ip], NETWORK)):
        for host, public_ip in zip(cluster.hosts, public_ips):
            cluster.configure(host, {"public_ip": public_ip})
            host.systemctl("restart", "fleetd")
        cluster.wait_ready()
        cluster.ctl(one, "set", f"service_network={network}")
        address = wait_until(lambda: address_of(cluster, "web"), 20, "a new address", accept=lambda new: new[:4] == network[:4])
        wait_responses(one, address, 8080, one.name, two.name)
        assert responses(one, address, 8080, "udp", 40) == {one.name, two.name}
    cluster.ctl(one, "destroy", "web@2.service")


# ---- systemd-resolved ----

def use_resolved(host: Host, settings: str = "") -> None:
    host.write("/etc/systemd/resolved.conf.d/test.conf", f"[Resolve]\n{settings}\n")
    if not host.is_active("systemd-resolved.service"):
        start_resolved(host)
    host.write("/etc/nsswitch.conf", "hosts: files dns\n")
    host.write("/etc/resolv.conf", "nameserver 127.0.0.53\n")
    host.systemctl("enable", "--quiet", "--now", "fleet-resolver.path", "fleet-resolver.service")
    host.systemctl("restart", "systemd-resolved.service")
    host.systemctl("start", "fleet-resolver.service")


def wait_resolves(host: Host, name: str, address: str) -> None:
    wait_until(lambda: getent(host, name), 10, f"{name} to resolve", accept=lambda found: found == {address})


@lab_test(tier="long")
def test_the_interface_is_not_the_address_of_the_host(cluster: Cluster) -> None:
    one, two = cluster.hosts
    address = begin(cluster)
    use_resolved(one)
    one.run(["ip", "address", "add", "127.7.7.7/32", "dev", "fleet0", "scope", "global"])  # As versions before 2.8 leave it.
    one.systemctl("start", "fleet-resolver.service")
    assert one.run(["ip", "-brief", "address", "show", "fleet0"]).stdout.split()[2:] == ["192.0.0.8/32"]
    hosts = one.read("/etc/hosts")
    one.write("/etc/hosts", "127.0.0.1 localhost\n")
    own = one.run(["/usr/bin/python3", "-c", "import socket; print(socket.gethostbyname(socket.gethostname()))"]).stdout.strip()
    one.write("/etc/hosts", hosts)
    assert own in (one.ip, "10.88.0.1"), own

    # The host's address is on an interface that is younger than fleet0.
    source = one.run(["unshare", "--net", "sh", "-ec", f"""
        ip link set lo up
        ip link add fleet0 type ifb; ip address add 192.0.0.8/32 dev fleet0 scope site; ip link set fleet0 up
        ip link add bond type bridge; ip address add {one.ip}/24 dev bond; ip link set bond up
        ip route add {one.run(["ip", "-details", "route", "show", NETWORK]).stdout.strip()}
        ip route get {address}"""]).stdout
    assert f"src {one.ip} " in source, source
    wait_resolves(one, "all.web.fleet.internal", two.ip)


@lab_test(tier="long")
def test_global_settings_of_resolved(cluster: Cluster) -> None:
    one, two = cluster.hosts
    begin(cluster)
    one.run(["/usr/libexec/fleet-resolver", "remove"])
    use_resolved(one, "DNSOverTLS=yes\nDNSSEC=yes")
    cluster.ctl(one, "set", "dns_domain=fleet.example.com")
    wait_resolves(one, "all.web.fleet.example.com", two.ip)
    cluster.ctl(one, "set", "dns_domain=fleet.internal")
    wait_resolves(one, "all.web.fleet.internal", two.ip)

    one.run(["resolvectl", "revert", "fleet0"])
    assert "systemctl start fleet-resolver.service" in cluster.ctl(one, "resolve", "web", check=False).stderr


@lab_test(tier="long")
def test_a_host_with_only_fallback_servers(cluster: Cluster) -> None:
    one, two = cluster.hosts
    begin(cluster)
    one.write("/root/other.py", OTHER_SERVER)
    one.run(["systemd-run", "--quiet", "--unit=other", "/usr/bin/python3", "/root/other.py"])
    use_resolved(one, "FallbackDNS=127.0.0.1:5300")
    if one.run(["/usr/libexec/fleet-resolver", "needs-module"], check=False).returncode == 0:  # As the package does.
        assert "FallbackDNS=" in one.journal("fleet-resolver.service")
        one.write("/etc/nsswitch.conf", "hosts: files fleet [!UNAVAIL=return] dns\n")
        one.systemctl("start", "fleet-resolver.service")
    wait_resolves(one, "www.example.com", "192.0.2.1")
    wait_resolves(one, "all.web.fleet.internal", two.ip)


@lab_test(tier="long")
def test_networkd_leaves_the_interface_alone(cluster: Cluster) -> None:
    one, two = cluster.hosts
    begin(cluster)
    use_resolved(one)
    one.write("/etc/systemd/network/10-lab.network", "[Match]\nName=eth0 engine0 veth*\n[Link]\nUnmanaged=yes\n")
    one.write("/etc/systemd/network/20-wired.network", "[Match]\nType=ether\n[Network]\nLinkLocalAddressing=no\n")
    one.systemctl("unmask", "systemd-networkd.service", "systemd-networkd.socket")
    one.systemctl("daemon-reload")
    for _ in range(2):
        one.systemctl("restart", "systemd-networkd.service")
        wait_until(lambda: one.run(["networkctl", "list", "--no-legend", "fleet0"]).stdout, 10, "fleet0 to be unmanaged",
                   accept=lambda line: "unmanaged" in line)
        wait_resolves(one, "all.web.fleet.internal", two.ip)
    one.systemctl("stop", "systemd-networkd.socket", "systemd-networkd.service")


# ---- the stand-in ----

@lab_test(tier="long")
def test_fleetd_ends_while_it_is_masked(cluster: Cluster) -> None:
    host = cluster.hosts[1]
    host.run(["mv", "/etc/systemd/system/fleetd.service", "/usr/lib/systemd/system/"])  # Where the package has it.
    host.run(["rm", "/etc/systemd/system/fleet.service"])
    host.systemctl("daemon-reload")
    crashed = host.main_pid("fleetd.service")
    host.systemctl("kill", "--signal=KILL", "fleetd")  # The guard must also work after an automatic restart.
    wait_until(lambda: host.main_pid("fleetd.service"), 10, "a new fleetd", accept=lambda pid: pid not in (0, crashed))
    for end in (("kill", "--signal=KILL"), ("stop",)):
        cluster.wait_ready()
        host.systemctl("stop", "fleet-stand-in")
        host.systemctl("mask", "--runtime", "fleetd")
        host.systemctl(*end, "fleetd")
        wait_until(lambda: host.run(["ss", "-Hltnp", "sport", "=", "7390"]).stdout, 10, "the stand-in to listen",
                   accept=lambda listeners: "fleet-stand-in" in listeners)
        host.systemctl("unmask", "--runtime", "fleetd")
        host.systemctl("start", "fleetd")
