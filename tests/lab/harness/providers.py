# SPDX-License-Identifier: Apache-2.0
"""The networks of three kinds of provider. The last host of the lab is outside, and the one before it is the provider's router.

Server N has the public address 203.0.113.N and the private one 10.0.0.N. It has neither of its addresses from the lab any more.
"""

from __future__ import annotations

from lab import Host, Lab

PUBLIC, PRIVATE = "203.0.113", "10.0.0"
GATEWAY = "172.31.1.1"
RULES_FILE = "/etc/iptables/rules.v4"
# An image whose host firewall admits only ssh, as Oracle Cloud describes its Ubuntu images.
IPTABLES = """# The provider's rules.
*filter
:INPUT ACCEPT [0:0]
:FORWARD ACCEPT [0:0]
:OUTPUT ACCEPT [0:0]
-A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT
-A INPUT -p icmp -j ACCEPT
-A INPUT -i lo -j ACCEPT
-A INPUT -p tcp -m state --state NEW -m tcp --dport 22 -j ACCEPT
-A INPUT -j REJECT --reject-with icmp-host-prohibited
-A FORWARD -j REJECT --reject-with icmp-host-prohibited
COMMIT
"""


def public(host: Host) -> str:
    return f"{PUBLIC}.{host.number}"


def private(host: Host) -> str:
    return f"{PRIVATE}.{host.number}"


def shell(host: Host, *lines: str) -> None:
    host.run(["sh", "-ec", "\n".join(lines)])


class Provider:
    """All packets of a server's eth0 pass the router, also those for other servers."""

    def __init__(self, lab: Lab) -> None:
        *self.servers, self.router, self.outside = lab.hosts
        shell(self.router, f"ip address add {GATEWAY}/32 dev eth0",
              "sysctl -q net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0")
        shell(self.outside, f"ip route add {PUBLIC}.0/24 via {self.router.ip}")
        self.outside.write("/etc/hosts", "127.0.0.1 localhost\n" + "".join(f"{public(h)} {h.name}\n" for h in self.servers))

    def connect(self, host: Host, address: str) -> None:
        shell(host, "ip address flush dev eth0 scope global", f"ip address add {address}/32 dev eth0",
              f"ip route replace default via {GATEWAY} dev eth0 onlink")
        shell(self.router, f"ip route add {address} dev eth0")


class PrivateNetwork(Provider):
    """A server has its public address, and a second interface in a private network, as at Hetzner or DigitalOcean."""

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab)
        for host in self.servers:
            self.connect(host, public(host))
            shell(host, "ip link add name eth1 link eth0 up type macvlan mode bridge",
                  f"ip address add {private(host)}/24 dev eth1")


class Nat(Provider):
    """A server knows only its private address. The provider's firewall admits only ssh, also from the other servers, as a new
    security group of AWS does."""

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab)
        for host in self.servers:
            self.connect(host, private(host))
        inward = ", ".join(f"{public(host)} : {private(host)}" for host in self.servers)
        outward = ", ".join(f"{private(host)} : {public(host)}" for host in self.servers)
        self.router.run(["nft", "-f", "-"], input=f"""table ip provider {{
            chain arriving {{ type nat hook prerouting priority dstnat; dnat to ip daddr map {{ {inward} }}; }}
            chain leaving {{
                type nat hook postrouting priority srcnat
                ct original ip daddr != {PRIVATE}.0/24 snat to ip saddr map {{ {outward} }}
            }}
            chain firewall {{
                type filter hook forward priority filter; policy drop
                ct state established,related accept
                ip daddr != {PRIVATE}.0/24 accept
                tcp dport 22 accept
            }}
        }}""")

    def allow(self, match: str) -> None:
        """What a user does in the provider's console."""
        self.router.run(["nft", f"add rule ip provider firewall {match} accept"])

    def allow_between_servers(self) -> None:
        self.allow(f"ip saddr {PRIVATE}.0/24 ct original ip daddr {PRIVATE}.0/24")

    def allow_from_everywhere(self, protocol: str, ports: str) -> None:
        self.allow(f"{protocol} dport {{ {ports} }}")


class Iptables(Nat):
    """In addition, each server loads rules of iptables at its boot that reject all but ssh."""

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab)
        for host in self.servers:
            host.write(RULES_FILE, IPTABLES, 0o640)
            self.load_rules(host)

    def load_rules(self, host: Host) -> None:
        host.run(["iptables-restore", RULES_FILE])
