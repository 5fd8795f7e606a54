# SPDX-License-Identifier: Apache-2.0
"""On each kind of provider, a user with only first-site.md and fleet's messages reaches the site, and logs in to no server."""

from __future__ import annotations

import json
import re

from containers import set_up_podman
from fleet import TOP
from internet import NAME, Internet, give_tunnels
from lab import Lab, wait_until
from packages import like_a_server
from pages import example
from providers import IPTABLES, RULES_FILE, Iptables, Nat, PrivateNetwork, Provider, private, public
from publishing import ROOT, Pebble
from servers import HOME, create_user, give_tarball, laptop
from test_first_site import give_application
from test_remote import FOLDER, serve_ssh
from testing import Needs, lab_test

TOPIC = "survive"
NEEDS = Needs(hosts=5, deadline_s=1800)
PAGE = "first-site.md"
CLOSED = "visitors may not reach"
WEB = f"""[Service]
ExecStart=/usr/bin/python3 -m http.server -d /usr/share/doc 8080
Environment=RELEASE=1
[X-Fleet]
Announce=http:8080
Publish=https://{NAME}
"""


class User:
    """The servers have a greeting in root's .bashrc, and the provider's domain in their names."""

    def __init__(self, lab: Lab, provider: Provider) -> None:
        self.lab, self.servers, self.outside = lab, provider.servers, provider.outside
        set_up_podman(self.servers)
        key = create_user(lab, "".join(f"{host.name} {serve_ssh(host)}\n" for host in self.servers))
        give_tarball(lab)
        self.ca = Pebble(self.outside)
        self.ca.point(NAME, public(self.servers[0]))
        self.internet = Internet(self.outside, example(PAGE, "NS  node1"))
        for host in self.servers:
            host.write(f"{FOLDER}/authorized", key)
            host.write("/root/.bashrc", "echo Welcome\n")
            host.run(["hostname", f"vps{host.number}.provider.example"])
            like_a_server(host)
            give_tunnels(host)

    def follow(self, words: str, replace: dict[str, str] = {}, status: int = 0) -> str:
        return laptop(self.lab, example(PAGE, words, replace), status)

    def set_up(self, option: str = "") -> str:
        said = self.follow("fleetctl setup", {"setup ": f"setup {option} "})
        for host in self.servers:
            assert f"as {private(host)}; send visitors to {public(host)}\n" in said, said
        assert "fleet-dns" not in said and "Welcome" not in said, said
        return said

    def start_proxies(self) -> str:
        return self.follow("--now publish", {"ACME_SERVER=letsencrypt": " -E ".join(self.ca.settings.split())})

    def release(self, number: int) -> str:
        self.outside.write(f"{HOME}/shop/web.service", WEB.replace("RELEASE=1", f"RELEASE={number}"))
        said = laptop(self.lab, "fleetctl apply shop/")
        assert f"Published https://{NAME}" in said, said
        return said

    def request(self, method: str = "GET") -> str:
        return self.outside.run(["curl", "-sfm10", "-X", method, "--cacert", ROOT, f"https://{NAME}/"], check=False).stdout

    def visit(self) -> None:
        self.internet.wait(set(map(public, self.servers)))
        wait_until(self.request, 300, "the site with its certificate")
        wait_until(lambda: laptop(self.lab, "fleetctl list-notices dns-check"), 120, "the check of the delegation",
                   accept=lambda text: "correct" in text)

    def outer_addresses(self) -> list[str]:
        return re.findall(r'outer_ipv4\W+([0-9.]+)', laptop(self.lab, "fleetctl list-machines --fields=metadata"))


@lab_test(tier="long")
def test_public_addresses_with_a_private_network(lab: Lab) -> None:
    user = User(lab, PrivateNetwork(lab))
    user.set_up("--network=10.0.0.0/24")
    said = user.start_proxies() + user.follow("--now dns") + user.release(1)
    assert CLOSED not in said, said
    user.visit()

    lab.node3.write("/etc/fleet/fleet.conf.d/10-own.conf", "metadata = disk=ssd, outer_ipv4=203.0.113.33\n")
    lab.node3.systemctl("reload", "fleetd")
    assert "need no change" in laptop(lab, "fleetctl setup")
    assert sorted(user.outer_addresses()) == ["203.0.113.1", "203.0.113.2", "203.0.113.33"]


@lab_test(tier="long")
def test_nat_with_a_firewall_that_admits_only_ssh(lab: Lab) -> None:
    provider = Nat(lab)
    user = User(lab, provider)
    said = user.follow("fleetctl setup", status=1)
    assert "allow all traffic between the machines, in your provider's firewall" in said, said
    provider.allow_between_servers()
    user.follow("fleetctl setup")

    for said in (user.start_proxies(), user.release(1)):
        [warning] = [line for line in said.splitlines() if CLOSED in line]
        assert all(f"({public(host)})" in warning for host in user.servers), said
        assert "Allow TCP ports 80, 443 from everywhere, in your provider's firewall" in warning, said
    assert CLOSED not in user.release(2)
    provider.allow_from_everywhere("tcp", "80, 443")

    user.follow("--now dns")
    wait_until(lambda: laptop(lab, "fleetctl list-notices dns-check"), 180, "the advice",
               accept=lambda text: "open port 53 for UDP and TCP" in text)
    for protocol in ("tcp", "udp"):
        provider.allow_from_everywhere(protocol, "53")
    user.visit()


@lab_test(tier="long")
def test_iptables_rules_that_reject_the_rest(lab: Lab) -> None:
    """The site is the page's Compose file, because these rules also reject what a host forwards for its containers."""
    provider = Iptables(lab)
    provider.allow_between_servers()
    provider.allow_from_everywhere("tcp", "53, 80, 443")
    provider.allow_from_everywhere("udp", "53")
    user = User(lab, provider)
    give_application(user.servers, user.outside)
    assert "podman-to, 10.0.0.2, 10.0.0.3 in iptables" in user.set_up()
    said = user.follow("--now mesh") + user.start_proxies() + user.follow("--now dns")
    said += user.follow("fleetctl apply", {"fleetctl": "cd shop; fleetctl"})
    assert f"Published https://{NAME}" in said, said
    # The lab's own name server has UDP port 53, but at an address that no visitor reaches.
    assert CLOSED not in said and said.count("allowed 53/udp in iptables") == 3, said
    user.visit()
    assert user.request("POST") == "Orders: 1"
    assert "need no change" in laptop(lab, "fleetctl setup")
    report = json.loads(lab.node1.run(["fleetctl", "check-host", "-ojson"], timeout=120).stdout)
    checks = {check["name"]: check["state"] for check in report["checks"]}
    assert checks["dynamic-ports"] == checks["names"] == "ok", checks
    assert checks["forwarding"] in ("ok", "unchecked"), checks  # nft cannot show the states of iptables' match conntrack.

    lab.node3.run(["fleetctl", "leave", "--force"], timeout=180)
    assert "remove 10.0.0.3 from iptables" in laptop(lab, "fleetctl setup")
    loaded = lab.node1.run(["iptables", "-S"]).stdout
    provider.load_rules(lab.node1)
    assert lab.node1.run(["iptables", "-S"]).stdout == loaded and "10.0.0.2" in loaded and "10.0.0.3" not in loaded, loaded
    assert [line for line in lab.node1.read(RULES_FILE).splitlines() if line in IPTABLES.splitlines()] == IPTABLES.splitlines()
    assert lab.node1.run(["stat", "-c%a", RULES_FILE]).stdout == "640\n"


@lab_test(tier="long", hosts=1, deadline_s=120)
def test_rules_of_iptables_that_were_written_by_hand(lab: Lab) -> None:
    host, member = lab.node1, "-A INPUT -s 10.77.0.9/32 -j ACCEPT"

    def step(*words: str) -> str:
        return host.run(["/root/host.sh", *words]).stdout

    def open_ports() -> list[str]:
        return re.findall(r"(left|allowed) \d+", step("open", "", "81/tcp", "82/tcp", "83/tcp"))

    def first_rule_after_a_boot() -> str:
        loaded = host.run(["iptables", "-S", "INPUT"]).stdout
        host.run(["iptables-restore", RULES_FILE])
        assert host.run(["iptables", "-S", "INPUT"]).stdout == loaded
        return loaded.splitlines()[1]

    host.install(TOP / "fleetctl/setup/host.sh", "/root/host.sh")
    host.write(RULES_FILE, "*filter\n:INPUT DROP [0:0]\n--append INPUT --protocol tcp --jump REJECT\nCOMMIT\n")
    host.run(["iptables-restore", RULES_FILE])
    step("firewall", "iptables", "add", "podman-to", "10.77.0.9")
    assert first_rule_after_a_boot() == member and "\nrules=10.77.0.9 podman-to\n" in step("survey")
    host.write(RULES_FILE, host.run(["iptables-save", "-c"]).stdout)
    step("firewall", "iptables", "remove", "10.77.0.9")
    assert "REJECT" in first_rule_after_a_boot()

    host.run(["ip", "address", "add", "10.88.0.1/32", "dev", "lo"])
    for address in ("0.0.0.0:81", f"{host.ip}:82", "10.88.0.1:83"):
        host.run(["systemd-run", f"--socket-property=ListenStream={address}", "true"])
    assert open_ports() == ["left", "left", "left"]
    host.run(["ip", "route", "add", "default", "dev", "eth0"])
    assert open_ports() == ["left", "left", "allowed"]


@lab_test(tier="long", hosts=1, deadline_s=120)
def test_a_distribution_without_podman(lab: Lab) -> None:
    """Amazon Linux 2023 is one. A dnf that reaches no repository must not count as such."""
    host = lab.node1
    host.install(TOP / "fleetctl/setup/host.sh", "/root/host.sh")
    host.run(["rm", "-f", "/usr/bin/apt-get", "/usr/bin/podman", "/usr/bin/rsync"])
    host.write("/usr/bin/dnf", '#!/bin/sh\ncase "$*" in *podman*) exit 1 ;; esac\ntest ! -e /run/offline\n', 0o755)
    done = host.run(["/root/host.sh", "packages", "podman"])
    assert done.stdout == "rsync\n" and "the distribution has no Podman" in done.stderr, done
    host.write("/run/offline", "")
    done = host.run(["/root/host.sh", "packages", "podman"], check=False)
    assert done.returncode == 1 and "cannot install podman rsync" in done.stderr, done
