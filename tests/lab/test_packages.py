# SPDX-License-Identifier: Apache-2.0
"""The Debian packages (tools/package): install.md's way from hosts that have nothing of fleet to a unit, word for word, and
the end; and an upgrade of a cluster that works."""

from __future__ import annotations

import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import patience
from fleet import TOP, Cluster, write_service
from lab import Host, Lab, wait_until
from packages import like_a_server, package_of
from pages import apply_static_site, commands_by_hand
from test_ledger import start_clients, stop_clients
from test_versions import LEVEL_1, VERSION, check_alike, check_ledger, unpack, waits_for
from testing import lab_test
from witness import fleetd_pid, lives, wait_once_each

TOPIC = "packages"
ALONE = True  # Building takes all processors.
DAEMONS = "pgrep -l '^fleet' | grep -v -e fleet-health -e fleet-guard"  # These two belong to a unit with a health check.


def run(host: Host, command: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    return host.run(["sh", "-c", f"cd /root && {command}"], timeout=120, check=check)


def build_packages(folder: Path, top: Path = TOP) -> None:
    subprocess.run([top / "tools" / "package", folder], check=True, stdout=subprocess.DEVNULL, timeout=1400)


def bring_packages(host: Host, folder: Path) -> None:
    like_a_server(host)
    run(host, "rm -f /root/*.deb")
    for package in folder.glob("fleet*_*.deb"):
        host.install(package, f"/root/{package.name}", 0o644)


def apt_install(host: Host, packages: str) -> None:
    run(host, f"DEBIAN_FRONTEND=noninteractive apt-get -y -o Dpkg::Options::=--force-confold install {packages}")


def files_of_fleet(host: Host) -> set[str]:
    """What has its name where packages and programs put something that stays, but for the folders that the lab makes."""
    return set(run(host, "find /etc /usr /var/lib -name '*fleet*'").stdout.splitlines()) - {"/etc/fleet", "/var/lib/fleet"}


def assert_host_is_watched(host: Host) -> None:
    assert host.read("/etc/needrestart/conf.d/fleet.conf") == (TOP / "data/needrestart/fleet.conf").read_text()
    wait_until(lambda: host.is_active("fleet-host.service"), 30, "fleet-host")
    run(host, f"xargs -0 -n 1 test -x </proc/{host.main_pid('fleet-host.service')}/cmdline")  # Its arguments are programs.


def cited_documents() -> set[str]:
    """The paths under /usr/share/doc that the manuals, the guide and the reference name."""
    pages = [*TOP.glob("man/*.[1-8]"), *TOP.glob("docs/guide/*.md"), *TOP.glob("docs/reference/*.md")]
    texts = (page.read_text().replace("\\-", "-") for page in pages)
    return {path for text in texts for path in re.findall(r"/usr/share/doc/fleet[\w/@.-]*\w", text)}


@lab_test(tier="long", hosts=3, deadline_s=1500)
def test_packages_from_the_first_to_the_last(lab: Lab) -> None:
    one, two, three = lab.hosts
    before = files_of_fleet(three)
    founds, makes_token, joins, _ = commands_by_hand()
    with tempfile.TemporaryDirectory() as folder:
        build_packages(Path(folder))
        for host in lab.hosts:
            bring_packages(host, Path(folder))
        begin = patience.now()
        for host in lab.hosts:
            apt_install(host, "./fleetd_*.deb")
    installed = patience.now()

    one.run(["ls", "-d", "/usr/share/doc/fleetd/examples/shop", *cited_documents()])

    # At once, without a reboot or a configuration.
    assert "is its first machine" in run(one, founds).stdout
    run(one, makes_token)
    assert run(one, "stat -c %a token").stdout == "600\n"
    for host in (two, three):
        host.write("/root/token", one.read("/root/token"), 0o600)
        assert "Joined cluster" in run(host, joins.replace("FIRST-HOST", one.name)).stdout
    assert run(two, "fleetctl list-machines").stdout.count("\n") == 4
    apply_static_site(Cluster(lab))
    print(f"       installed on three hosts, one after the other, in {installed - begin:.1f} s; from then to units that run: "
          f"{patience.now() - installed:.1f} s")
    # Names work at once, too.
    assert run(three, f"getent ahostsv4 {one.name}.machine.fleet.internal").stdout.startswith(f"{one.ip} ")

    wait_until(lambda: run(three, "getent ahostsv4 web.fleet.internal", check=False).stdout, 15, "the service address",
               accept=lambda found: found.startswith("10.96."))

    # Installing the same package again restarts fleet's programs, and no unit. fleetd and fleetctl can be installed together.
    run(one, "fleetctl scale web@=3")
    [unit] = three.run(["systemctl", "list-units", "--plain", "--no-legend", "web@*"]).stdout.split()[:1]
    pid, fleetd = three.main_pid(unit), three.main_pid("fleetd.service")
    helpers = {name: three.main_pid(name) for name in ("fleet-dns.service", "fleet-forward.service", "fleet-host.service")}
    assert_host_is_watched(three)
    run(three, "dpkg -i fleetd_*.deb fleetctl_*.deb")
    assert all(three.main_pid(name) not in (0, old) for name, old in helpers.items()), helpers
    wait_until(lambda: three.main_pid("fleetd.service"), 10, "a new fleetd", accept=lambda now: now not in (0, fleetd))
    Cluster(lab).wait_ready(3)
    assert three.main_pid(unit) == pid

    # Without its daemon the unit runs on, and the person hears what is left to do.
    removed = run(three, "apt-get -y remove fleetd")
    assert "fleetctl remove-machine" in removed.stdout + removed.stderr
    assert three.main_pid(unit) == pid
    assert re.search(r"\d+\.\d+\.\d+", run(three, "fleetctl version").stdout)  # Of the other package.
    three.write("/etc/fleet/fleet.conf.d/site.conf", "metadata = region=eu\n")
    run(three, "apt-get -y purge fleetd fleetctl")
    assert three.main_pid(unit) == pid
    assert run(three, f"curl -sf http://{three.ip}:8080/").stdout == "Hello\n"  # It has kept its shipped files.
    assert files_of_fleet(three) == before | {"/var/lib/fleet-files"}, files_of_fleet(three) ^ before
    assert "fleet" not in three.read("/etc/nsswitch.conf")
    assert run(three, "find /var/lib/fleet /etc/fleet -mindepth 1", check=False).stdout == ""
    for listing in ("systemctl list-units --state=active,failed --no-legend 'fleet*'", DAEMONS, "nft list tables | grep fleet",
                    "ip route show 10.96.0.0/16", "ls /run/fleet.sock /run/fleet/names.* /run/fleet/service-network"):
        assert run(three, listing, check=False).stdout == "", listing


@lab_test(tier="long", hosts=3, deadline_s=3000)
def test_upgrade_of_a_cluster_of_packages(lab: Lab) -> None:
    """From 2.1.0, one host after the other, while clients start and destroy units: what runs is left alone, what was stored or
    configured is kept."""
    one, two, three = lab.hosts
    with tempfile.TemporaryDirectory() as folder:
        assert lab.build is not None
        old, new = Path(folder) / "old", package_of(lab.build).parent
        # That version had no packages: they are made of its sources by what makes them today.
        source = Path(folder) / "fleet"
        unpack(LEVEL_1, source)
        shutil.copytree(TOP / "debian", source / "debian")
        (source / "debian" / "fleetd.docs").write_text("README.md\n")  # Its pages had other names.
        rules = source / "debian" / "rules"
        # It had no other services.
        rules.write_text(re.sub(r"\tdh_installsystemd -pfleetd --no-restart-after-upgrade[^#]*\Z",
                                "\tdh_installsystemd -pfleetd fleetd.service\n", rules.read_text()))
        for name in ("package", "setup", "sources"):
            shutil.copy2(TOP / "tools" / name, source / "tools" / name)
        build_packages(old, source)
        for host in lab.hosts:
            bring_packages(host, old)
            apt_install(host, "./fleetd_2.1.0_*.deb")
        run(one, "fleetctl init && (umask 077; fleetctl join-token >token)")
        for host in (two, three):
            host.write("/root/token", one.read("/root/token"), 0o600)
            run(host, f"fleetctl join {one.name} --token-file token")
        cluster = Cluster(lab)
        cluster.wait_ready(3)
        cluster.wait_voters(3)

        three.write("/etc/fleet/fleet.conf", "metadata = region=eu\n")
        three.systemctl("reload", "fleetd")
        names = [f"job@{number}.service" for number in range(6)]
        write_service(one, "job@.service")
        cluster.ctl(one, "start", *(f"/root/units/{name}" for name in names),
                    write_service(one, "alone.service", {"OnDisconnect": "stop"}),
                    write_service(one, "eu.service", {"MachineMetadata": "region=eu"}))
        cluster.ctl(one, "start", write_service(one, "all.service", {"Global": "true"}))
        cluster.ctl(one, "set", "failure_limit_burst=7")
        wait_once_each(cluster.hosts, [*names, "alone.service", "eu.service"], 20)
        jobs = ("job@*", "alone.service", "eu.service", "all.service", "fleet-lease.service")
        running = lives(cluster.hosts, *jobs)
        assert len(running["all.service"]) == 3 and running["fleet-lease.service"], running

        start_clients(cluster)
        for host in cluster.hosts:
            bring_packages(host, new)
            before = fleetd_pid(host)
            apt_install(host, f"./fleetd_{VERSION}_*.deb")
            wait_until(lambda: fleetd_pid(host), 20, f"a new fleetd on {host.name}", accept=lambda now: now not in (0, before))
            cluster.wait_ready(3)
            assert_host_is_watched(host)
            assert lives(cluster.hosts, *jobs) == running
        stop_clients(cluster)

    check_ledger(cluster)
    check_alike(cluster)
    wait_until(lambda: waits_for(cluster, one), 20, "nothing to wait for the upgrade any more", accept=lambda told: told == "")
    assert lives(cluster.hosts, *jobs) == running
    assert "failure_limit_burst\t7" in cluster.ctl(two, "list-settings", "--no-legend", "--fields=name,value").stdout.replace("\t\t", "\t")
    assert three.read("/etc/fleet/fleet.conf") == "metadata = region=eu\n"
