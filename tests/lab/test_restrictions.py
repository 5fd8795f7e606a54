# SPDX-License-Identifier: Apache-2.0
"""RestrictServices= with Podman. The container "web" has the option, and "free" is its control. The last host has no fleet."""

from __future__ import annotations

import json
from collections.abc import Sequence

import publishing
from containers import container_of, give_podman, inside, podman, write_quadlet
from docker import docker, give_docker
from fleet import Cluster, install_names
from internet import give_tunnels
from lab import Host, wait_until
from pages import example, run_script
from test_private_ports import KNOCK, ctl, host_port, server, service_address, wait_open, write_server
from testing import Needs, lab_test

TOPIC = "containers"
NEEDS = Needs(hosts=3, spare=1, deadline_s=900, conf={"voters": "1"})
RESTRICT = "RestrictServices=yes"
PORTS = "Announce=8080 echo:5353/udp"

# Prints "open", "refused" or "silent" for each argument, such as "tcp 10.77.0.1 80". The kernel limits the rate of ICMP errors,
# so datagrams are repeated.
PROBE = r"""
import socket, sys
from concurrent.futures import ThreadPoolExecutor

def outcome(target):
    protocol, address, port = target.split()
    family, kind, _, _, peer = socket.getaddrinfo(address, port, proto=getattr(socket, f"IPPROTO_{protocol.upper()}"))[0]
    for _ in range(2 if protocol == "tcp" else 8):
        with socket.socket(family, kind) as one:
            one.settimeout(2)
            try:
                one.connect(peer)
                if protocol == "udp":
                    one.send(b"?")
                    one.recv(512)
                return "open"
            except ConnectionRefusedError:
                return "refused"
            except OSError:
                pass
    return "silent"

with ThreadPoolExecutor(64) as pool:
    print(*pool.map(outcome, sys.argv[1:]))
"""
# A program of the host itself, with TCP and UDP port 9000.
OWN_SERVER = """
import socket
listener = socket.create_server(("::", 9000), family=socket.AF_INET6, dualstack_ipv6=True, backlog=4096)
echo = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
echo.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
echo.bind(("::", 9000))
while True:
    data, target, _, client = echo.recvmsg(512, 512)
    echo.sendmsg([data], target, 0, client)
"""


def both(address: str, tcp: int = 8080, udp: int = 5353) -> list[str]:
    return [f"tcp {address} {tcp}", f"udp {address} {udp}"]


def link_local(host: Host, interface: str, prefix: Sequence[str] = ()) -> str:
    [link] = json.loads(host.run([*prefix, "ip", "-j", "address", "show", interface]).stdout)
    return next(f"{one['local']}%eth0" for one in link["addr_info"] if one["scope"] == "link")


class Client:
    """Connects from the network of a running container."""

    def __init__(self, host: Host, name: str) -> None:
        [found] = json.loads(podman(host, "inspect", container_of(name)))
        [network] = found["NetworkSettings"]["Networks"].values()
        self.host, self.name, self.address, self.gateway = host, name, network["IPAddress"], network["Gateway"]
        self.pid = str(found["State"]["Pid"])
        self.enter = ["nsenter", f"--target={self.pid}", "--net"]

    def outcomes(self, targets: Sequence[str]) -> dict[str, str]:
        return dict(zip(targets, self.host.run([*self.enter, "python3", "-c", PROBE, *targets], timeout=90).stdout.split()))

    def waits_for(self, outcome: str, targets: Sequence[str]) -> None:
        wait_until(lambda: [row for row in self.outcomes(targets).items() if row[1] != outcome], 60,
                   f"all targets of {self.name} to be {outcome}", accept=lambda others: not others)

    def is_refused(self, targets: Sequence[str]) -> None:
        assert set((found := self.outcomes(targets)).values()) == {"refused"}, found

    def gateway_targets(self) -> list[str]:
        wait_until(lambda: not any(self.host.run([*prefix, "ip", "-6", "address", "show", "tentative"]).stdout
                                   for prefix in (["env"], self.enter)), 30, "the link-local addresses to be usable")
        bridge = self.host.run(["ip", "-o", "address", "show", "to", self.gateway]).stdout.split()[1]
        return [*both(self.gateway, 9000, 9000), *both(link_local(self.host, bridge), 9000, 9000)]


def prepare(cluster: Cluster) -> str:
    """Returns the image."""
    image = give_podman(cluster).push("server:1", server())
    for host in cluster.hosts:
        install_names(host, cluster.build)
    ctl(cluster, "set", "service_network=10.96.0.0/16")
    return image


def set_up(cluster: Cluster) -> str:
    """The application "shop" has a container on each host. "web" of "blog" needs "cache" on its host, and "db" on the other."""
    one, two = cluster.hosts
    image = prepare(cluster)
    for host in cluster.lab.hosts:
        host.write("/root/own.py", OWN_SERVER)
        host.run(["systemd-run", "--quiet", "--unit=own", "python3", "/root/own.py"])
    write_server(cluster, "shop/near", image, one, [], PORTS)
    write_server(cluster, "shop/far", image, two, [], PORTS, RESTRICT)
    write_server(cluster, "blog/cache", image, one, [], PORTS, "DynamicPort=yes", RESTRICT)
    write_server(cluster, "blog/db", image, two, [], PORTS, "DynamicPort=yes", RESTRICT)
    write_server(cluster, "blog/web", image, one, ["PublishPort=8090:8080"], "Needs=-cache -db", RESTRICT)
    write_server(cluster, "blog/free", image, one)
    ctl(cluster, "apply", "/root/shop", "/root/blog")
    return image


def check_table(cluster: Cluster, further: Sequence[str] = ()) -> None:
    one, two, *_, outsider = cluster.lab.hosts
    web, free = Client(one, "web"), Client(one, "free")
    rows = [*both(service_address(one, "near")), *both(service_address(one, "far")), *both(one.ip), *both(two.ip),
            *both(one.ip, 9000, 9000), *both(two.ip, 9000, 9000), f"tcp {two.ip} 7390",
            *both(Client(one, "near").address), *both(Client(one, "cache").address), *further]
    free.waits_for("open", [*rows, *free.gateway_targets()])
    web.waits_for("open", [*both(service_address(one, "cache")), *both(service_address(one, "db")),
                           *both(outsider.ip, 9000, 9000), f"tcp {one.ip} 8090"])
    Client(one, "cache").is_refused([f"tcp {one.ip} 8090"])
    web.is_refused([*rows, *web.gateway_targets()])
    assert "NXDOMAIN" in inside(one, "web", "nslookup nowhere.test")
    wait_open(outsider, [f"tcp {one.ip} 8090"])


def wait_explained(cluster: Cluster, client: Client, target: str, words: str) -> None:
    wait_until(lambda: client.outcomes([target]) and ctl(cluster, "status", client.name), 60, f"status to say '{words}'",
               accept=lambda status: words in status)


@lab_test(tier="story", pages=["restrictions.md"], hosts=1, spare=0)
def test_a_refusal_names_the_line_that_allows_it(cluster: Cluster) -> None:
    [host] = cluster.hosts
    image = prepare(cluster)
    text = example("restrictions.md", "# blog/web.container", {"registry.example.com/blog:1": image}) + "UpdateWatchSec=0\n"
    host.write("/root/blog/web.container", text)
    write_server(cluster, "blog/db", image, host, [], "Announce=8080")
    ctl(cluster, "apply", "/root/blog", write_server(cluster, "redis", image, host, [], "Announce=8081"))
    redis, web = f"tcp {service_address(host, 'redis')} 8081", Client(host, "web")
    web.waits_for("open", [f"tcp {service_address(host, 'db')} 8080"])
    web.is_refused([redis])
    wait_explained(cluster, web, redis, example("restrictions.md", "Warning:").strip())
    wait_explained(cluster, web, f"tcp {host.ip} 8081", "connect to the service's name, with Needs=-redis")

    host.write("/root/blog/web.container", text + "Needs=-redis\n")
    ctl(cluster, "apply", "/root/blog")
    Client(host, "web").waits_for("open", [redis])
    assert "Needs=-redis" not in ctl(cluster, "status", "web")
    wait_until(lambda: ctl(cluster, "status", "web"), 60, "the warnings to end", accept=lambda text: "has refused" not in text)
    ctl(cluster, "rollback", "web")
    Client(host, "web").waits_for("refused", [redis])


@lab_test(tier="long", hosts=4, spare=2)
def test_no_path_leads_to_another_application(cluster: Cluster) -> None:
    one, two, late, outsider = cluster.lab.hosts
    two.run(["ip", "address", "add", "10.77.0.102/24", "dev", "eth0"])
    set_up(cluster)
    for filters_bridges in "10":
        one.run(["sh", "-c", f"for f in /proc/sys/net/bridge/*-call-ip*; do test ! -e $f || echo {filters_bridges} >$f; done"])
        check_table(cluster, both("10.77.0.102"))
    web, free = Client(one, "web"), Client(one, "free")
    wait_explained(cluster, web, f"tcp {two.ip} {host_port(two, 'systemd-db')}", "the service db at TCP port")
    wait_explained(cluster, web, f"udp {one.ip} 9000", f"UDP port 9000 of {one.ip}, an address of {one.name}; within")

    # Another container's link-local address is not on the restricted link.
    neighbour = both(link_local(one, "eth0", Client(one, "near").enter))
    free.waits_for("open", neighbour)
    assert "open" not in web.outcomes(neighbour).values()

    # A datagram with a foreign source leaves only the control.
    outsider.run(["nft", "add table ip seen; add set ip seen sources { type ipv4_addr; flags dynamic; };"
                  "add chain ip seen in { type filter hook input priority 0; }; add rule ip seen in add @sources { ip saddr }"])
    for client, source in ((web, "10.77.0.98"), (free, "10.77.0.99")):
        one.run([*client.enter, "ip", "address", "add", f"{source}/32", "dev", "lo"])
        one.run([*client.enter, "python3", "-c", "from socket import *; s = socket(type=SOCK_DGRAM);"
                 f"s.bind(('{source}', 0)); s.sendto(b'?', ('{outsider.ip}', 9000))"])
    assert "10.77.0.98" not in wait_until(lambda: outsider.run(["nft", "list", "set", "ip", "seen", "sources"]).stdout, 30,
                                          "the control's datagram", accept=lambda sources: "10.77.0.99" in sources)

    web.waits_for("open", both(late.ip, 9000, 9000))
    cluster.add(late)
    web.waits_for("refused", both(late.ip, 9000, 9000))

    # Neither the setting nor a bridge as the host's uplink changes the table.
    ctl(cluster, "set", "private_ports=no")
    one.run(["sh", "-ec", "ip link add br0 up type bridge; ip link set eth0 master br0; ip -4 address flush eth0; "
                          f"ip address add {one.ip}/24 dev br0"])
    for host in (two, late, outsider):
        host.run(["ip", "neighbour", "flush", "all"])
    check_table(cluster)


@lab_test(tier="long")
def test_the_table_beside_ufw_and_with_the_mesh(cluster: Cluster) -> None:
    for host in cluster.hosts:
        give_tunnels(host)
        run_script(host, example("network.md", "ufw route allow in on podman+") + "ufw allow in on fleet-mesh")
    set_up(cluster)
    check_table(cluster)
    run_script(cluster.hosts[0], example("first-site.md", "--now mesh"))
    check_table(cluster, [*both("10.97.0.1"), *both("10.97.0.2")])


@lab_test(tier="long")
def test_the_table_beside_docker(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    give_docker(one, compose=False)
    image = set_up(cluster)
    docker(one, "network", "create", "old")
    docker(one, "run", "-d", "--name=old", "--network=old", "-p", "7080:8080", "-p", "7053:5353/udp", image)
    address = docker(one, "inspect", "--format={{.NetworkSettings.Networks.old.IPAddress}}", "old")
    check_table(cluster, [*both(one.ip, 7080, 7053), *both(address)])


@lab_test(tier="long", hosts=1, spare=0)
def test_the_rules_fail_closed(cluster: Cluster) -> None:
    [host] = cluster.hosts
    image = prepare(cluster)
    host.write("/etc/systemd/system/fleet-ports.service.d/no-nft.conf", "[Service]\nEnvironment=PATH=/nowhere\n")
    host.systemctl("unmask", "nftables")
    host.systemctl("daemon-reload")
    path = write_server(cluster, "web", image, host, [], RESTRICT)
    refused = cluster.ctl(host, "start", path, check=False, timeout=120)
    assert refused.returncode != 0 and "rules for RestrictServices=" in refused.stderr and not podman(host, "ps", "-q"), refused
    run_script(host, "rm -r /etc/systemd/system/fleet-ports.service.d; systemctl daemon-reload; systemctl restart fleet-ports")
    wait_until(lambda: host.is_active("web"), 120, "the container to start")

    def wait_confirmed() -> None:
        wait_until(lambda: run_script(host, "head -n 1 /run/fleet/private-ports | cmp - /run/fleet-ports/status 2>&1 || :"),
                   60, "fleet-ports to have the rules", accept="".__eq__)

    web, registry, connected = Client(host, "web"), [f"tcp {host.ip} 5000"], host.root / "run/connected"
    host.write("/root/knock.py", KNOCK)
    host.run(["systemd-run", "--quiet", "--unit=knock", *web.enter, "python3", "/root/knock.py", host.ip, "5000"])
    for event in ("nft flush ruleset", "systemctl start nftables; systemctl restart nftables", "podman network reload --all",
                  "systemctl restart fleetd fleet-forward fleet-ports", "systemctl stop fleet-ports",
                  "rm /run/fleet-ports/refusals",  # As with an older fleet-ports, which fleetd restarts.
                  "until test -e /run/fleet-ports/refusals; do sleep 0.2; done", "systemctl stop fleetd; nft flush ruleset",
                  "systemctl kill --signal=KILL fleet-ports"):
        run_script(host, event)
        web.is_refused(registry)
        wait_confirmed()
    assert host.is_active("knock") and not connected.exists()

    # The control: without the table, the same attempts connect.
    run_script(host, "systemctl stop fleet-ports; nft flush ruleset")
    wait_until(connected.exists, 30, "the control to connect")
    run_script(host, "systemctl stop knock; systemctl start fleetd")
    web.waits_for("refused", registry)

    run_script(host, "systemctl stop web; podman network prune --force; systemctl start web")
    Client(host, "web").is_refused(registry)
    cluster.wait_ready()
    ctl(cluster, "destroy", "web")
    wait_until(lambda: run_script(host, "podman network ls; ip link; nft list tables"), 60, "the network and the rules to go",
               accept=lambda text: not any(word in text for word in ("fleet-", "podmanR", "fleet_ports")))

    # A unit that gains the option on a host without a free subnet keeps running.
    ctl(cluster, "apply", write_server(cluster, "web", image, host))
    running = podman(host, "ps", "-q")
    host.write("/etc/containers/containers.conf.d/pools.conf",
               '[network]\ndefault_subnet_pools = [{base = "10.77.0.0/24", size = 24}]\n')
    refused = cluster.ctl(host, "apply", write_server(cluster, "web", image, host, [], RESTRICT), check=False, timeout=180)
    assert refused.returncode != 0 and "free subnet" in refused.stderr and podman(host, "ps", "-q") == running, refused
    refused = cluster.ctl(host, "load", write_server(cluster, "new", image, host, [], RESTRICT), check=False, timeout=180)
    assert "free subnet" in refused.stderr, refused


@lab_test(tier="long", hosts=2, spare=0)
def test_needed_services_work_in_every_kind_of_start(cluster: Cluster) -> None:
    one, two = cluster.hosts
    image = prepare(cluster)
    # It succeeds only in a container that reaches its need, and not the registry.
    check = f"wget -qO- -T 5 http://db:8080/ && wget -T 5 -O- http://{one.ip}:5000/ 2>&1 | grep -q refused"
    fleet = ["[X-Fleet]", "UpdateWatchSec=500ms", "Needs=db"]

    def write_web(version: int) -> None:
        write_quadlet(one, "app/web@.container", f"Image={image}", f"Environment=V={version}", f"HealthCmd={check}",
                      "HealthInterval=5s", "Notify=healthy", *fleet, RESTRICT, "Replicas=1", "Announce=8080", "DynamicPort=yes",
                      "UpdateOrder=start-first", "HealthCheck=http://localhost:${PORT}/", f"MachineID={two.machine_id}")

    def wait_works(*units: str) -> None:
        for unit in units:
            wait_until(lambda: cluster.ctl(one, "exec", unit, "sh", "-c", check, check=False), 180, f"{unit} to reach only db",
                       accept=lambda result: result.returncode == 0)

    ctl(cluster, "cordon", one.name)
    ctl(cluster, "apply", write_quadlet(one, "db.container", f"Image={image}", *fleet[:2], RESTRICT, "Announce=8080"),
        write_quadlet(one, "mover.container", f"Image={image}", *fleet, RESTRICT))
    ctl(cluster, "uncordon", one.name)
    write_web(1)
    write_quadlet(one, "app/shop.pod", *fleet[:2], RESTRICT, f"MachineID={one.machine_id}")
    write_quadlet(one, "app/part.container", f"Image={image}", "Pod=shop.pod", "Network=host", *fleet)
    assert "its pod's RestrictServices=yes" in cluster.ctl(one, "apply", "/root/app", check=False).stderr
    write_quadlet(one, "app/part.container", f"Image={image}", "Pod=shop.pod", *fleet)
    for name in ("migrate", "report"):
        write_quadlet(one, f"app/{name}.container", f"Image={image}", f"Exec=sh -c '{check}'", "[Service]", "Type=oneshot",
                      "ExecStartPost=touch /run/%N.done", *fleet, RESTRICT, "RunOnce=yes")
    one.write("/root/app/report.timer", "[Timer]\nOnActiveSec=1s\nAccuracySec=1s\n[X-Fleet]\nUpdateWatchSec=0\n")
    ctl(cluster, "apply", "/root/app")
    wait_until(lambda: {path.stem for host in cluster.hosts for path in host.root.glob("run/*.done")}, 90, "both jobs to succeed",
               accept={"migrate", "report"}.__eq__)
    wait_works("web@1", "part", "mover")

    write_web(2)
    ctl(cluster, "apply", "/root/app/web@.container")
    assert "systemd-web_1-surge" in two.journal(lines=5000)
    wait_works("web@1")

    assert two.is_active("db") and two.is_active("mover")
    two.power_cut()
    wait_until(lambda: one.is_active("db") and one.is_active("mover"), 180, "the failover")
    wait_works("part", "mover")
    two.boot()
    wait_works("web@1")
    # A stop during the wait of Notify=healthy can take all of TimeoutStopSec=.
    wait_until(lambda: two.is_active("web@1"), 60, "web@1 to be healthy")
    two.reboot()
    wait_works("web@1")


@lab_test(tier="long", hosts=4, spare=1)
def test_a_request_through_the_proxies_gains_nothing(cluster: Cluster) -> None:
    """The third host has no proxy, but a container with the private port 80."""
    one, two, three = cluster.hosts
    two.run(["ip", "address", "add", "10.77.0.102/24", "dev", "eth0"])
    image = prepare(cluster)
    for host in cluster.hosts:
        publishing.prepare(host)
    ctl(cluster, "apply", write_server(cluster, "hidden", image, three, ["Exec=httpd -f -p 80", "StopTimeout=0"], "Announce=80"),
        write_server(cluster, "beside", image, three, [], RESTRICT))
    for host in (one, two):
        cluster.configure(host, {"metadata": "entry=yes"})
        host.systemctl("reload", "fleetd")
    wait_until(lambda: ctl(cluster, "list-machines").count("entry=yes") == 2, 30, "the entry hosts")
    run_script(one, "fleetctl add publish")
    for unit in ("proxy", "config"):
        one.write(f"/root/publish/publish-{unit}.service.d/entry.conf", "[X-Fleet]\nMachineMetadata=entry=yes\n")
    ctl(cluster, "apply", "/root/publish")
    write_server(cluster, "app/site", image, two, [], "Announce=8080", "Publish=http://site.test", RESTRICT)
    write_server(cluster, "app/admin", image, two, [], "Announce=8081", "Publish=http://admin.test", "PublishAllow=10.0.0.0/8")
    write_server(cluster, "app/web", image, one, [], RESTRICT, "Needs=publish-proxy")
    write_server(cluster, "app/free", image, one)
    ctl(cluster, "apply", "/root/app")
    web, free = Client(one, "web"), Client(one, "free")
    proxies = [one.ip, two.ip, "10.77.0.102", *[service_address(one, "publish-proxy")] * 8]

    def statuses(client: Client, name: str, addresses: Sequence[str], *options: str) -> set[str]:
        return set(one.run([*client.enter, "curl", "-sm10", "-w", "%{stderr}%{http_code} ", "-H", f"Host: {name}", *options,
                            "-H", "Connection: close", *addresses], check=False, timeout=200).stderr.split())

    def check(*options: str) -> None:
        wait_until(lambda: statuses(free, "admin.test", proxies, *options) | statuses(web, "site.test", proxies, *options), 60,
                   "the controls to pass", accept={"200"}.__eq__)
        assert statuses(web, "admin.test", proxies, *options) == {"403"}

    check()
    # More connections than there are marked ports. Few of them may need a second SYN.
    assert statuses(web, "site.test", [f"{address}/.well-known/fleet-health" for address in proxies[:2]] * 1200) == {"200"}
    assert int(one.run([*web.enter, "nstat", "-asz", "TcpExtTCPSynRetrans"]).stdout.split()[2]) < 50
    run_script(one, "echo TRUSTED_PROXIES=10.64.0.0/10 >>publish/publish.env; fleetctl apply publish/")
    check("-H", "X-Forwarded-For: 10.1.1.1")

    free.waits_for("open", [f"tcp {three.ip} 80"])
    for client in (web, Client(three, "beside")):
        client.is_refused([f"tcp {three.ip} 80"])


@lab_test(tier="long", hosts=1, spare=0, deadline_s=2400)
def test_200_restricted_containers_fit_on_one_host(cluster: Cluster) -> None:
    [host] = cluster.hosts
    image = prepare(cluster)
    ctl(cluster, "apply", write_server(cluster, "db", image, host, [], "Announce=8080"))
    ctl(cluster, "apply", write_quadlet(host, "web@.container", f"Image={image}", "[X-Fleet]", RESTRICT, "Needs=db", "Replicas=1",
                                        "UpdateWatchSec=0"))
    for count in range(20, 201, 20):
        cluster.ctl(host, "scale", f"web@={count}", timeout=600)
    assert host.run(["ip", "-o", "link", "show", "type", "bridge"]).stdout.count("podmanR") == 200
    first, last = Client(host, "web@1"), Client(host, "web@200")
    for client, other in ((first, last), (last, first)):
        client.waits_for("open", [f"tcp {service_address(host, 'db')} 8080"])
        wait_open(host, both(other.address))
        client.is_refused(both(other.address))
