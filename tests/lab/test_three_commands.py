# SPDX-License-Identifier: Apache-2.0
"""From servers with only a base system and sshd to HTTPS, as docs/guide/setup.md says."""

from __future__ import annotations

import json

from disks import NAME_SERVER
from docker import DATA_ROOT
from internet import give_tunnels
from lab import Lab, wait_until
from publishing import ROOT, Pebble
from s3 import S3, SECRETS
from servers import HOME, apt_install, laptop, move_behind_jump_host, rebuild, rent, rented, wait_for_loss
from testing import lab_test

TOPIC = "packages"
PROXY = ["haproxy", "lego", "socat", "openssl", "curl", "jq"]
ADDONS = ["wireguard-tools", "wireguard-go", "gdnsd", "bind9-dnsutils", "restic", "iputils-arping"]
SITE = """[Service]
DynamicUser=yes
ExecStart=/usr/bin/python3 -m http.server -d /srv 8080
[X-Fleet]
Announce=http:8080
Publish=https://shop.test
"""


def assert_served(lab: Lab, number: int) -> None:
    curl = ["curl", "-sf", "-m5", "--cacert", ROOT, "--resolve", f"shop.test:443:10.77.0.{number}", "https://shop.test/"]
    wait_until(lambda: lab.node4.run(curl, check=False).stdout, 180, f"the site at 10.77.0.{number}")


def three_commands(lab: Lab, hosts: str) -> None:
    pebble = Pebble(lab.node4)
    pebble.point("shop.test", lab.node2.ip)
    lab.node4.write(f"{HOME}/site/web.service", SITE)
    laptop(lab, f"fleetctl setup {hosts}")
    laptop(lab, "fleetctl add --now publish" + "".join(f" -E {setting}" for setting in pebble.settings.split()))
    laptop(lab, "fleetctl apply site/")
    for number in range(len(hosts.split())):
        assert_served(lab, number + 1)


def seven_more_commands(lab: Lab) -> None:
    s3 = S3(lab.node4)
    for host in lab.hosts[:3]:  # A real server has WireGuard in its kernel, and trusts the CA of its storage.
        apt_install(host, "--no-install-recommends", "wireguard-go")
        give_tunnels(host)
        host.write("/etc/ssl/certs/s3.pem", s3.certificate)
    laptop(lab, "fleetctl add --now mesh -E NETWORK=10.97.0.0/24")
    laptop(lab, "fleetctl add --now dns -E ZONES=shop.test -E 'NAME_SERVERS=node1.example.test node3.example.test'")
    for name, value in SECRETS.items():
        laptop(lab, f"printf {value} | fleetctl set-credential backup.{name}")
    laptop(lab, f"fleetctl add --now backup -E RESTIC_REPOSITORY={s3.url}/fleet")
    laptop(lab, "fleetctl add --now alerts -E MAIL_TO=me@shop.test -E MAIL_FROM=fleet@shop.test -E MAIL_SERVER=smtp://node4")
    assert any((lab.node4.root / "srv/s3/backups/fleet/snapshots").iterdir())
    wait_until(lambda: lab.node4.run(["dig", "+short", f"@{lab.node2.ip}", "shop.test"], check=False).stdout, 120, "the name",
               accept=lambda addresses: lab.node2.ip in addresses)
    for number in (1, 2, 3):
        assert_served(lab, number)
    assert "need no change" in laptop(lab, "fleetctl setup")


def replace_a_host(lab: Lab) -> None:
    """The new host gets the add-ons' programs, and enters the mesh."""
    lab.node3.run(["sh", "-ec", "dpkg --purge haproxy wireguard-tools; find /etc/systemd -name 'mesh*' -delete"], timeout=120)
    rebuild(lab.node3)
    wait_for_loss(lab.node2)
    laptop(lab, "fleetctl setup --replace=node3 admin@node3")
    assert_served(lab, 3)
    wait_until(lambda: lab.node3.is_active("mesh.service"), 120, "the mesh")


@lab_test(tier="long", hosts=4, systems=rented("trixie", 3), deadline_s=2400)
def test_debian_13_with_sudo_ufw_and_docker(lab: Lab) -> None:
    rent(lab, "trixie", [*PROXY, *ADDONS, "ufw", "docker.io"])
    lab.node1.write("/etc/docker/daemon.json", json.dumps({"data-root": DATA_ROOT, "dns": [NAME_SERVER]}))
    apt_install(lab.node1, "docker.io")
    lab.node1.systemctl("start", "docker", timeout=120)
    apt_install(lab.node2, "ufw")
    lab.node2.run(["sh", "-ec", "ufw allow 2222/tcp; ufw --force enable"], timeout=120)
    move_behind_jump_host(lab)
    three_commands(lab, "root@node1 root@node2:2222 admin@node3")
    assert laptop(lab, "fleetctl list-machines --full --fields=metadata").count("podman=") == 3
    seven_more_commands(lab)
    laptop(lab, "fleetctl add --now address -E ADDRESS=10.77.0.100")
    assert_served(lab, 100)
    replace_a_host(lab)


@lab_test(tier="long", hosts=4, systems=rented("bookworm", 3), deadline_s=2400)
def test_debian_12_and_a_later_host(lab: Lab) -> None:
    rent(lab, "bookworm", PROXY)
    three_commands(lab, "admin@node1 root@node2")
    assert "for the add-ons, if needed: haproxy" in laptop(lab, "fleetctl setup root@node3")
    assert_served(lab, 3)
