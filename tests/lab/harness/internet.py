# SPDX-License-Identifier: Apache-2.0
"""The world outside of a cluster, on one lab host: the DNS root, and Debian's unbound, whose root hints name only that host."""

from __future__ import annotations

import shutil

from lab import Host, wait_until
from pages import example
from testing import NotHere

NAME = "shop.example.com"
RESOLVER = "10.77.0.54"

UNBOUND = f"""server:
    interface: {RESOLVER}
    access-control: 10.77.0.0/24 allow
    access-control: 203.0.113.0/24 allow
    root-hints: /etc/lab-root/hints
    module-config: iterator
    username: ""
    chroot: ""
    pidfile: ""
    use-syslog: no
"""
DEVICE = """[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'mkdir -p /dev/net; test -e /dev/net/tun || mknod /dev/net/tun c 10 200'
[Install]
WantedBy=sysinit.target
"""


def need(*programs: str) -> None:
    for program in programs:
        if shutil.which(program, path="/usr/bin:/usr/sbin") is None:
            raise NotHere(f"{program} is missing: tools/setup long")


def give_tunnels(host: Host) -> None:
    """wireguard-go needs this device, which a lab host lacks."""
    need("wg", "wireguard-go", "jq")
    host.write("/etc/systemd/system/lab-tun.service", DEVICE)
    host.systemctl("enable", "--quiet", "--now", "lab-tun.service")


def interface_of(host: Host) -> str:
    return host.run(["ip", "-o", "address", "show", "to", host.ip]).stdout.split()[1]


def delegation(servers: list[Host]) -> str:
    """The first site's records, for these three hosts."""
    return example("first-site.md", "NS  node1", {f"203.0.113.{n}\n": f"{host.ip}\n" for n, host in enumerate(servers, 1)})


class Internet:
    def __init__(self, host: Host, records: str) -> None:
        """All hosts of the lab use the resolver from now on."""
        need("gdnsd", "unbound", "dig", "jq")
        self.host = host
        host.run(["ip", "address", "add", f"{RESOLVER}/32", "dev", interface_of(host)])
        host.write("/etc/lab-root/config", f"options => {{ listen => {host.ip}, zones_default_ttl => 5 }}\n")
        host.write("/etc/lab-root/hints", f". 3600 NS root.lab.\nroot.lab. 3600 A {host.ip}\n")
        host.write("/etc/lab-root/unbound.conf", UNBOUND)
        self.write(records)
        host.run(["systemd-run", "--quiet", "--unit=lab-root", "--service-type=notify", "gdnsd", "-c", "/etc/lab-root", "start"])
        host.run(["systemd-run", "--quiet", "--unit=lab-resolver", "unbound", "-d", "-c", "/etc/lab-root/unbound.conf"])
        wait_until(lambda: self.resolve("root.lab"), 60, "the resolver")
        for other in host.lab.hosts:
            other.write("/etc/resolv.conf", f"nameserver {RESOLVER}\n")

    def write(self, records: str) -> None:
        self.host.write("/etc/lab-root/zones/ROOT_ZONE", "@ SOA root.lab. admin.lab. 1 7200 1800 259200 5\n@ 3600 NS root.lab.\n"
                        f"root.lab. 3600 A {self.host.ip}\n{records}")

    def change(self, records: str) -> None:
        self.write(records)
        self.host.run(["gdnsdctl", "-c", "/etc/lab-root", "reload-zones"])

    def ask(self, server: str, *query: str) -> str:
        return self.host.run(["dig", "-r", "+time=3", "+tries=1", f"@{server}", *query], check=False).stdout

    def resolve(self, name: str = NAME, kind: str = "A", server: str = RESOLVER) -> set[str]:
        return {line for line in self.ask(server, "+short", name, kind).splitlines() if not line.startswith(";")}

    def wait(self, expected: set[str], name: str = NAME, kind: str = "A", server: str = RESOLVER) -> None:
        wait_until(lambda: self.resolve(name, kind, server), 90, f"{kind} of {name} to be {expected}", accept=expected.__eq__)
