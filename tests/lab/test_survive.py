# SPDX-License-Identifier: Apache-2.0
"""The add-ons dns, mesh and address. The last host has no fleet: it is the visitor, the DNS root and the resolver."""

from __future__ import annotations

import json
import time
from typing import Any

from fleet import TOP, Cluster
from internet import NAME, Internet, delegation, give_tunnels, interface_of, need
from lab import Host, wait_until
from pages import Reader, example, mesh_firewall, run_script
from publishing import prepare
from testing import Needs, lab_test
from witness import lives

TOPIC = "survive"
NEEDS = Needs(hosts=4, spare=1, deadline_s=600)
PAGE = "survive.md"
ADDRESS, ADDRESS6 = "10.77.0.100", "fd77::100"

# Stands in for the proxy. /etc/health has the status of its responses.
PROXY = """
import http.server, socket, socketserver
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(int(open("/etc/health").read()))
        self.end_headers()
        self.wfile.write(socket.gethostname().encode())
    def log_message(self, *_): pass
class Server(http.server.ThreadingHTTPServer):
    address_family = socket.AF_INET6
    server_bind = socketserver.TCPServer.server_bind
Server(("::", 80), Handler).serve_forever()
"""
# Writes the time of each change, and whether the host then has the address.
WITNESS = f"""import socket, time
had = False
while True:
    with socket.socket() as probe:
        try:
            probe.bind(("{ADDRESS}", 0))
            has = True
        except OSError:
            has = False
    if has != had:
        print(time.time(), int(has), file=open("/root/held", "a"))
    had = has
    time.sleep(0.05)
"""


def start_program(host: Host, name: str, text: str) -> None:
    host.write(f"/etc/{name}.py", text)
    host.write(f"/etc/systemd/system/{name}.service",
               f"[Service]\nExecStart=/usr/bin/python3 -S /etc/{name}.py\n[Install]\nWantedBy=multi-user.target\n")
    host.systemctl("enable", "--quiet", "--now", f"{name}.service")


def start_proxy(host: Host) -> None:
    prepare(host)
    host.write("/etc/health", "200")
    start_program(host, "proxy", PROXY)


def add(cluster: Cluster, name: str, page: str = "first-site.md", replace: dict[str, str] = {}) -> None:
    cluster.hosts[0].run(["env", "-C", "/root", "bash", "-ec", example(page, f"--now {name}", replace)], timeout=400)


def refusal(cluster: Cluster, name: str, settings: str) -> str:
    """What apply says about these further settings. They are removed afterwards."""
    first, path = cluster.hosts[0], f"/root/{name}/{name}.env"
    before = first.read(path)
    first.write(path, f"{before}{settings}\n")
    result = cluster.ctl(first, "apply", f"/root/{name}", check=False, timeout=200)
    first.write(path, before)
    assert result.returncode == 1, result
    return result.stdout + result.stderr


def wait_notice(cluster: Cluster, unit: str, words: str, deadline_s: float = 90) -> None:
    wait_until(lambda: cluster.ctl(cluster.hosts[0], "list-notices", "--full", unit).stdout, deadline_s, f"the notice {words!r}",
               accept=lambda text: words in text)


def machines(cluster: Cluster) -> dict[str, dict[str, Any]]:
    listed = cluster.hosts[0].run(["curl", "-sf", "--unix-socket", "/run/fleet.sock", "http://fleet/fleet/v1/machines"]).stdout
    return {machine["hostname"]: machine for machine in json.loads(listed)["machines"]}


def set_metadata(cluster: Cluster, host: Host, metadata: str) -> None:
    host.write("/etc/fleet/fleet.conf.d/lab.conf", f"metadata = {metadata}\n")
    host.systemctl("reload", "fleetd")


def fetch(host: Host, address: str) -> str:
    return host.run(["curl", "-sf", "-m", "1", f"http://{address}/"], check=False).stdout


@lab_test(tier="story", pages=["survive.md"])
def test_the_page(cluster: Cluster) -> None:
    internet = Internet(cluster.lab.hosts[-1], delegation(cluster.hosts))
    for host in cluster.hosts:
        give_tunnels(host)
        start_proxy(host)
    add(cluster, "mesh")
    add(cluster, "dns")
    Reader(cluster, TOP / "docs/guide" / PAGE).follow()
    assert sorted(machine["primaryIP"][:8] for machine in machines(cluster).values()) == ["10.97.0."] * 3
    internet.wait({host.ip for host in cluster.hosts})
    cluster.hosts[2].power_cut()
    internet.wait({host.ip for host in cluster.hosts[:2]}, server=cluster.hosts[0].ip)


@lab_test(tier="long", hosts=5, spare=2)
def test_dns_follows_proxies_and_machines(cluster: Cluster) -> None:
    one, two, three, four, outside = cluster.lab.hosts
    records = delegation(cluster.hosts).replace(" 3600 ", " 5 ")  # The resolver must see each change.
    internet = Internet(outside, f"{NAME}. A {one.ip}\n")
    for host in (one, two, three, four):
        start_proxy(host)
    # As systemd-resolved and Podman do.
    start_program(one, "stub", "import socket, time\ns = socket.socket(type=2)\ns.bind(('127.0.0.53', 53))\ntime.sleep(9999)")
    add(cluster, "dns")
    servers = lives(cluster.hosts, "dns.service")
    wait_notice(cluster, "dns-check", f"{NAME} is not delegated")
    for faulty, words in ((records.replace(f"{NAME}.         NS  node3.example.com.\n", ""), "but NAME_SERVERS has"),
                          (records.replace(two.ip, "10.77.0.99"), "has 10.77.0.99, which is no machine's"),
                          (records, "correct")):
        internet.change(faulty)
        wait_notice(cluster, "dns-check", words)
    everyone = {one.ip, two.ip, three.ip}
    internet.wait(everyone)
    assert internet.resolve(f"new.deep.{NAME}") == everyone
    assert "status: NOERROR" in internet.ask(one.ip, "+tcp", NAME, "CAA")
    assert "status: REFUSED" in internet.ask(one.ip, "root.lab")

    # A machine's invalid address holds up no other machine.
    set_metadata(cluster, three, "outer_ipv6=fd77:::3]")
    for host in (one, two):
        set_metadata(cluster, host, f"outer_ipv6={host.ip6}")
    internet.wait({one.ip6, two.ip6}, kind="AAAA", server=two.ip6)
    two.write("/etc/health", "503")
    internet.wait({one.ip6}, kind="AAAA", server=one.ip)
    three.systemctl("stop", "proxy")
    internet.wait({one.ip}, server=three.ip)
    one.write("/etc/health", "503")
    internet.wait({one.ip, two.ip}, server=three.ip)
    for host in (one, two):
        host.systemctl("stop", "proxy")
    internet.wait(everyone, server=three.ip)
    for host in cluster.hosts:
        host.write("/etc/health", "200")
        host.systemctl("start", "proxy")

    cluster.add(four)
    internet.wait(everyone | {four.ip}, server=one.ip)
    assert lives([one, two, three], "dns.service") == servers
    one.write(f"/root/dns/records/{NAME}", '@ MX 10 mail\nmail A 192.0.2.1\n_dmarc.news TXT "v=DMARC1; p=none"\n')
    run_script(one, f"echo HOSTS={one.name} {two.name} >>dns/dns.env; fleetctl apply dns/")
    for name in (NAME, f"news.{NAME}", f"a.news.{NAME}"):
        internet.wait({one.ip, two.ip}, name, server=three.ip)
    assert internet.resolve(f"mail.{NAME}", server=one.ip) == {"192.0.2.1"}
    one.write(f"/root/dns/records/{NAME}", "@ MX mail\n")
    assert "gdnsd refuses the records" in refusal(cluster, "dns", "")
    assert internet.resolve(NAME, "MX", server=one.ip) == {f"10 mail.{NAME}."}


@lab_test(tier="long", hosts=4, spare=1)
def test_the_mesh_follows_machines(cluster: Cluster) -> None:
    def peers(host: Host) -> dict[str, str]:
        lines = host.run(["wg", "show", "fleet-mesh", "allowed-ips"]).stdout.splitlines()
        return {key: address.removesuffix("/32") for key, address in map(str.split, lines)}

    def address(host: Host) -> str:
        return str(machines(cluster)[host.name]["primaryIP"])

    def wait_reached(source: Host, target: Host) -> None:
        wait_until(lambda: address(target).startswith("10.97.") and fetch(source, address(target)) == target.name, 90,
                   f"{source.name} to reach {target.name} in the mesh")

    one, two, three, four = cluster.lab.hosts
    for host in cluster.lab.hosts:
        give_tunnels(host)
        start_proxy(host)
        host.run(["nft", "-f", "-"], input=mesh_firewall())
    run_script(one, "fleetctl set service_network=10.96.0.0/16; fleetctl add mesh")
    assert "overlaps 10.77.0.0/24" in refusal(cluster, "mesh", "NETWORK=10.77.0.0/16")
    assert "overlaps the service network" in refusal(cluster, "mesh", "NETWORK=10.96.3.0/24")
    run_script(one, "fleetctl destroy mesh/; rm -r mesh")
    add(cluster, "mesh")
    assert len({address(host) for host in cluster.hosts}) == 3
    wait_reached(one, two)
    assert all(machines(cluster)[host.name]["address"].startswith(host.ip) for host in cluster.hosts)
    assert one.read("/var/lib/fleet-mesh/key").strip() not in json.dumps(machines(cluster))

    # The new host is a clone of the second one, and its fleet.conf has that machine's address and key.
    before, own = peers(one), machines(cluster)[two.name]["metadata"]
    four.write("/var/lib/fleet-mesh/key", two.read("/var/lib/fleet-mesh/key"), 0o600)
    four.write("/etc/fleet/fleet.conf.d/lab.conf", f"metadata = mesh_address={own['mesh_address']},mesh_key={own['mesh_key']}\n")
    cluster.add(four)
    wait_reached(one, four)
    assert before.items() < peers(one).items() and len(set(peers(one).values())) == 3
    wait_reached(one, two)

    # Neither a restart nor a boot changes an address. Deleted rules and a deleted device return.
    cluster.ctl(one, "restart", "mesh", timeout=200)
    kept = address(three)
    three.run(["systemd-run", "-p", "ExecStop=/bin/sleep 2", "-p", f"ExecStop=/usr/bin/curl -m9 -o /root/last {address(one)}",
               "sleep", "infinity"])
    three.reboot()
    assert three.read("/root/last") == one.name, "a unit that stops at a shutdown still has the tunnel"
    wait_reached(one, three)
    assert address(three) == kept and "no longer has" not in three.journal("fleetd")
    three.run(["nft", "flush", "ruleset"])
    wait_until(lambda: three.run(["nft", "list", "table", "inet", "fleet_mesh"]), 30, "the rules")
    three.run(["ip", "link", "delete", "fleet-mesh"])
    wait_reached(one, three)

    cluster.ctl(one, "remove-machine", "--force", four.name)
    cluster.hosts.remove(four)
    wait_until(lambda: peers(one) == before, 60, "the peer to be removed")
    wait_until(lambda: four.run(["ip", "link", "show", "fleet-mesh"], check=False).returncode, 90, "the host to leave the mesh")

    # A host that is off at the add-on's end leaves the mesh after its boot.
    cluster.wait_voters(3)
    three.power_cut()
    wait_until(lambda: cluster.state_of(three) == "lost", 60, "the machine to be lost")
    cluster.ctl(one, "destroy", "--no-block", "mesh/")
    three.boot()
    cluster.wait_ready()
    wait_until(lambda: [address(host) for host in cluster.hosts], 150, "the outer addresses",
               accept=[host.ip for host in cluster.hosts].__eq__)
    assert not any(host.run(["find", "/etc/systemd", "/etc/fleet", "-name", "*mesh*"]).stdout for host in cluster.hosts)


@lab_test(tier="long", hosts=2, spare=0)
def test_a_firewall_keeps_the_hosts_out_of_the_mesh(cluster: Cluster) -> None:
    one, two = cluster.hosts
    for host in cluster.hosts:
        give_tunnels(host)
    two.run(["nft", "-f", "-"],
            input="table inet closed { chain input { type filter hook input priority 0; udp dport 51820 drop; }; }\n")
    run_script(one, "fleetctl add mesh; echo NETWORK=10.97.0.0/24 >>mesh/mesh.env")
    assert "open UDP port 51820" in refusal(cluster, "mesh", "")
    two.run(["nft", "flush chain inet closed input; add rule inet closed input iifname fleet-mesh ct state new drop"])
    for host in cluster.hosts:
        wait_until(lambda: "A firewall blocks the tunnel" in host.journal("mesh"), 150, f"{host.name} to name the firewall")
    assert [machines(cluster)[host.name]["primaryIP"] for host in cluster.hosts] == [one.ip, two.ip]
    two.run(["nft", "delete", "table", "inet", "closed"])
    wait_until(lambda: all(machine["primaryIP"].startswith("10.97.") for machine in machines(cluster).values()), 90, "the mesh")


@lab_test(tier="long")
def test_the_address_follows_a_working_proxy(cluster: Cluster) -> None:
    def wait_holder(cause: str, old: Host | None = None) -> Host:
        began = time.monotonic()
        name = wait_until(lambda: fetch(outside, ADDRESS), 120, f"the site after {cause}",
                          accept=lambda name: name and (old is None or name != old.name))
        print(f"the site responds {time.monotonic() - began:.0f} s after {cause}", flush=True)
        wait_until(lambda: fetch(outside, f"[{ADDRESS6}]") == name, 5, "the same over IPv6")
        return next(host for host in cluster.hosts if host.name == name)

    need("arping", "jq")
    outside, first = cluster.lab.hosts[-1], cluster.hosts[0]
    for host in cluster.hosts:
        start_proxy(host)
        host.write("/root/held", "")
        start_program(host, "witness", WITNESS)
    cluster.wait_voters(3)
    add(cluster, "address", PAGE, {"203.0.113.100": f"'{ADDRESS} {ADDRESS6}'"})
    holder = wait_holder("apply")
    assert {machine["primaryIP"] for machine in machines(cluster).values()} == {host.ip for host in cluster.hosts}

    # As a restart of systemd-networkd does.
    holder.run(["ip", "address", "delete", f"{ADDRESS}/32", "dev", interface_of(holder)])
    assert wait_holder("a deletion of the address") is holder

    held = holder.read("/root/held")
    holder.power_cut()
    holder.write("/root/held", f"{held}{time.time()} 0\n")
    old, holder = holder, wait_holder("a power cut", holder)
    old.boot()
    cluster.wait_ready()
    holder.cut()
    old, holder = holder, wait_holder("a partition", holder)
    old.mend()
    cluster.wait_ready()
    holder.write("/etc/health", "503")
    old, holder = holder, wait_holder("a failure of the proxy", holder)
    old.write("/etc/health", "200")
    # Without its ExecStopPost=, the address ends by its lifetime.
    holder.write("/run/systemd/system/address.service.d/zz.conf", "[Service]\nExecStopPost=\n")
    holder.systemctl("daemon-reload")
    holder.systemctl("kill", "--signal=KILL", "address")
    wait_holder("a kill", holder)

    changes = sorted((float(at), int(has)) for host in cluster.hosts
                     for at, has in map(str.split, host.read("/root/held").splitlines()))
    assert len(changes) >= 9 and [has for _, has in changes] == [1, 0] * (len(changes) // 2) + [1], changes
    assert f"configured on {interface_of(first)}" in refusal(cluster, "address", f"ADDRESS={wait_holder('all that').ip}")


@lab_test(tier="long", hosts=2, spare=1)
def test_the_address_of_a_provider(cluster: Cluster) -> None:
    need("arping", "jq")
    host, outside = cluster.lab.hosts
    start_proxy(host)
    start_proxy(outside)
    run_script(host, f"fleetctl add address; echo ADDRESS={ADDRESS} >>address/address.env")
    cluster.ctl(host, "set-credential", "address.TOKEN", input="s3cret\n")
    assert f"Another host has {outside.ip6}" in refusal(cluster, "address", f"ADDRESS={outside.ip6}")
    assert f"Another host has {outside.ip}" in refusal(cluster, "address", f"ADDRESS={outside.ip}")
    assert "TAKE_COMMAND has failed with the status 7" in refusal(cluster, "address", "TAKE_COMMAND='exit 7'")
    start_program(outside, "provider",
                  "import socket\nopen('/root/call', 'wb').write(socket.create_server(('', 81)).accept()[0].recv(999))")
    host.write("/root/address/address.env",
               f"ADDRESS={ADDRESS}\nTAKE_COMMAND='echo $TOKEN $ADDRESS $HOSTNAME | socat - tcp:{outside.ip}:81'\n")
    host.write("/etc/health", "503")  # With no working proxy, the address is still held.
    run_script(host, "fleetctl apply address/")
    assert outside.read("/root/call") == f"s3cret {ADDRESS} {host.name}\n"
    host.write("/etc/health", "200")
    assert fetch(outside, ADDRESS) == host.name
    cluster.ctl(host, "destroy", "address/")
    assert ADDRESS not in host.run(["ip", "address"]).stdout
