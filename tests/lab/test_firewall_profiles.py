# SPDX-License-Identifier: Apache-2.0
"""firewalld and ufw with fleet's profiles and the commands of docs/guide/network.md carry examples/shop."""

from __future__ import annotations

from lab import Host, Lab, wait_until
from packages import like_a_server, unpack_tarball
from test_packages import run
from test_portable import form_cluster
from test_shop import SHOP, Shop, copy_shop, page
from testing import lab_test
from vm_fleet import network_examples

TOPIC = "packages"
ALONE = True  # Building takes all processors.


def reaches(host: Host, other: Host, port: int) -> bool:
    return host.run(["timeout", "2", "bash", "-c", f": </dev/tcp/{other.ip}/{port}"], check=False).returncode == 0


@lab_test(tier="long", hosts=3, systems={1: "server", 2: "server", 3: "server"}, deadline_s=3000)
def test_profiles_carry_the_shop(lab: Lab) -> None:
    one, two, three = lab.hosts
    firewalld, ufw = network_examples("Profiles for firewalld and ufw")
    for host, other, start, rules in ((one, two, "systemctl start firewalld && firewall-cmd --state", firewalld),
                                      (two, one, "ufw --force enable", ufw), (three, one, "ufw --force enable", ufw)):
        like_a_server(host)
        run(host, f"mount --make-rshared / && {start}")
        unpack_tarball(host)
        said = run(host, "fleet/install.sh").stdout
        assert "To admit the other machines" in said and "blocks TCP port 7390" in said, said
        run(host, "for port in 19999 20000; do systemd-run --unit=port$port --socket-property=ListenStream=$port sleep 60; done")
        assert not reaches(other, host, 20000)
        host.run(["sh", "-ec", rules], timeout=90)
        assert reaches(other, host, 20000) and not reaches(other, host, 19999)
        run(host, "systemctl stop 'port*'")

    cluster = form_cluster(lab.hosts)
    copy_shop(one)
    shop = Shop(cluster)
    shop.edit("web@.service", "https://", "http://")
    shop.start_proxies()
    cluster.ctl(one, "set-credential", "db-password", input="secret\n")
    cluster.ctl(one, "apply", SHOP, timeout=200)
    for host in lab.hosts:
        wait_until(lambda: page(host, "-X", "POST"), 60, f"an order on {host.name}")
        assert reaches(cluster.others_of(host)[0], host, 80)
        cluster.ctl(host, "check-host")

    # Without the profile that a rule names, firewalld would refuse its configuration.
    run(one, "fleet/install.sh remove && firewall-cmd --check-config && firewall-cmd --reload")
