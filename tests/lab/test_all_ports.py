# SPDX-License-Identifier: Apache-2.0
"""private_ports=all, seen from a host outside the cluster; and an upgrade to the version that has it and RestrictServices=."""

from __future__ import annotations

from fleet import Cluster, write_service
from internet import give_tunnels
from lab import Host, Lab, wait_until
from pages import example
from test_private_ports import KNOCK, assert_closed, ctl, service_address, wait_open, write_server
from test_restrictions import OWN_SERVER, RESTRICT, Client, both, prepare
from test_versions import LEVEL_13, previous_build, switch, wait_newest_level
from testing import Needs, lab_test
from year.site import Site

TOPIC = "containers"
NEEDS = Needs(hosts=3, spare=1, deadline_s=900, conf={"voters": "1"})


def write_plain(cluster: Cluster, name: str, port: str, command: str = "", **options: str) -> str:
    one, two = cluster.hosts
    return write_service(one, f"{name}.service",
                         {"MachineID": two.machine_id, "Announce": port, "UpdateWatchSec": "0", **options},
                         command or f"/usr/bin/busybox httpd -f -p {port}")


def runs(host: Host, *units: str) -> str:
    return host.run(["systemctl", "show", "--property=InvocationID", *units]).stdout


@lab_test(tier="long")
def test_all_closes_the_ports_of_plain_services(cluster: Cluster) -> None:
    one, two, outsider = cluster.lab.hosts
    image = prepare(cluster)
    two.write("/root/own.py", OWN_SERVER)
    two.run(["systemd-run", "--quiet", "--unit=ssh-like", "busybox", "httpd", "-f", "-p", "2222"])
    ctl(cluster, "apply", write_plain(cluster, "db", "9000 9000/udp", "/usr/bin/python3 /root/own.py"),
        write_plain(cluster, "dynamic", "80", "/usr/bin/busybox httpd -f -p ${PORT}", DynamicPort="yes"),
        write_plain(cluster, "game", "9001", PrivatePorts="no"), write_plain(cluster, "proxy", "80"),
        write_plain(cluster, "inner", "443", PrivatePorts="yes"), write_plain(cluster, "sidekick", "2222", "/bin/sleep infinity"),
        write_server(cluster, "hosted", image, two, ["Network=host"], "Announce=8080"),
        write_server(cluster, "public", image, one, [], "Announce=8080", "PrivatePorts=no"))
    dynamic = two.run(["systemctl", "show", "--property=Environment", "dynamic"]).stdout.partition("PORT=")[2].split()[0]
    outsider.run(["ip", "route", "add", "10.96.0.0/16", "via", one.ip])
    inner = [*both(two.ip, 9000, 9000), *(f"tcp {two.ip} {port}" for port in (dynamic, 8080)),
             f"tcp {service_address(one, 'db')} 9000"]
    private, game = [*inner, *both(two.ip6, 9000, 9000)], [f"tcp {two.ip} 9001"]
    public = [*game, f"tcp {two.ip} 80", f"tcp {two.ip} 2222", f"tcp {one.ip} 8080"]
    wait_open(outsider, private + public)
    always_private = [f"tcp {two.ip} 443"]
    wait_open(one, always_private)
    assert_closed(outsider, always_private)
    before = runs(two, "db", "dynamic", "game", "hosted")

    refused = cluster.ctl(one, "set", "private_ports=all", check=False)
    assert refused.returncode == 1 and f"{two.name}: a unit announces a port" in refused.stderr, refused
    wait_until(lambda: "leaves its port tcp/2222 open" in ctl(cluster, "status", "sidekick"), 30, "the warning")
    wait_open(outsider, public)
    ctl(cluster, "apply", write_plain(cluster, "sidekick", "2222", "/bin/sleep infinity", PrivatePorts="no"))

    for _ in range(2):
        ctl(cluster, "set", "private_ports=yes")
        wait_open(outsider, private)
        ctl(cluster, "set", "private_ports=all")
        assert_closed(outsider, private + always_private)
        wait_open(outsider, public)
        wait_open(one, inner + always_private)
    Client(one, "public").waits_for("open", inner)

    ctl(cluster, "apply", write_plain(cluster, "game", "9001"))
    assert_closed(outsider, game)
    ctl(cluster, "apply", write_plain(cluster, "game", "9001", PrivatePorts="no"))
    wait_open(outsider, game)
    assert runs(two, "db", "dynamic", "game", "hosted") == before

    # A new service is closed from its first moment, and so is one after a boot.
    outsider.write("/root/knock.py", KNOCK)
    outsider.run(["systemd-run", "--quiet", "--unit=knock", "python3", "/root/knock.py", two.ip, "9002"])
    ctl(cluster, "apply", write_plain(cluster, "late", "9002"))
    two.systemctl("restart", "fleetd")
    ctl(cluster, "set", "private_ports=all")
    assert_closed(outsider, private)
    two.reboot()
    wait_until(lambda: two.is_active("late"), 90, "the service to return")
    wait_open(one, [f"tcp {two.ip} 9002"])
    assert outsider.is_active("knock") and not (outsider.root / "run/connected").exists()


@lab_test(tier="long", hosts=4, spare=0, deadline_s=1800)
def test_with_all_add_ons_outsiders_see_only_the_public_ports(lab: Lab) -> None:
    def listening(host: Host, protocol: str) -> set[str]:
        sockets = [line.split()[3].rpartition(":") for line in host.run(["ss", "-Hln", f"--{protocol}"]).stdout.splitlines()]
        return {port for address, _, port in sockets if address in ("*", "0.0.0.0", "[::]", host.ip, f"[{host.ip6}]")}

    site = Site(lab)
    site.set_up_cluster()
    for host in site.servers:
        give_tunnels(host)
    site.shell(example("first-site.md", "--now mesh"))
    site.set_up_addons()
    site.shell(example("first-site.md", "--now dns"))
    public = {"22", "53", "80", "443", "7390"}
    for host in site.servers:
        others = listening(host, "tcp") - public
        assert "5432" in others, others
        wait_open(site.outside, [f"tcp {host.ip} {port}" for port in public])
        wait_open(site.desk, [f"tcp {host.ip} {port}" for port in others])
        assert_closed(site.outside, [f"tcp {address} {port}" for address in (host.ip, host.ip6) for port in others])
        wait_until(lambda: listening(host, "udp"), 30, "only DNS and WireGuard to have UDP ports", accept={"53", "51820"}.__eq__)


@lab_test(tier="long", spare=0, deadline_s=1800)
def test_an_upgrade_changes_no_reach(lab: Lab) -> None:
    one, two, outsider = lab.hosts
    two.run(["ip", "address", "add", "10.77.0.102/24", "dev", "eth0"])
    cluster = Cluster(lab, hosts=[one, two])
    new, cluster.build = cluster.build, previous_build(LEVEL_13)
    cluster.start()
    image = prepare(cluster)
    ctl(cluster, "apply", write_plain(cluster, "db", "9000"), write_server(cluster, "old", image, one, [], "Announce=8080"))
    direct = [f"tcp {two.ip} 9000", "tcp 10.77.0.102 9000"]
    targets = [*direct, f"tcp {service_address(one, 'db')} 9000"]
    before = runs(one, "old"), runs(two, "db")
    web = write_server(cluster, "web", image, one, [], RESTRICT)

    cluster.build = new
    switch(cluster, one, new)
    for command in (["apply", web], ["set", "private_ports=all"]):
        refused = cluster.ctl(one, *command, check=False)
        assert refused.returncode != 0 and "3.2.0" in refused.stderr, refused
    switch(cluster, two, new)
    wait_newest_level(cluster, one)

    # The older fleet-ports is still running, and the second machine has registered before the level rose.
    ctl(cluster, "apply", web)
    Client(one, "web").is_refused(targets)
    Client(one, "old").waits_for("open", targets)
    wait_open(outsider, direct)
    assert (runs(one, "old"), runs(two, "db")) == before
