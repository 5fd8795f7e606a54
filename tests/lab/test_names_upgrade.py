# SPDX-License-Identifier: Apache-2.0
"""DNS names keep working while a host is upgraded from 2.6.0, whichever of its programs is restarted first."""

from __future__ import annotations

from fleet import DATA, NAMES_MODULE, Cluster, install_names
from lab import Host, Lab, wait_until
from test_names_limits import LOOK_UP, python
from test_versions import previous_build, start_old, switch
from testing import lab_test

TOPIC = "upgrades"
BEFORE_THE_GROUP = "e162bde8"  # 2.6.0


def assert_new_name_resolves(host: Host, name: str) -> None:
    """A name that was never looked up needs fleetd. Both the resolver and port 7353 must say that it does not exist."""
    wait_until(lambda: host.run(["dig", "@127.0.0.1", "-p7353", "+tries=1", f"{name}.fleet.internal"], check=False).stdout, 20,
               f"a response for {name}", accept=lambda text: "status: NXDOMAIN" in text)
    assert host.ip in host.run(["getent", "hosts", f"{host.name}.machine.fleet.internal"]).stdout


def lead(cluster: Cluster, host: Host) -> None:
    def leader() -> Host:
        found = cluster.wait_leader()
        if found is not host:
            found.systemctl("restart", "fleetd")
        return found

    wait_until(leader, 120, f"{host.name} to lead", accept=lambda found: found is host)
    cluster.wait_ready()


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_names_during_an_upgrade(lab: Lab) -> None:
    cluster, _ = start_old(lab, BEFORE_THE_GROUP, {"agent_ttl": "6s", "voters": "3"})
    old = previous_build(BEFORE_THE_GROUP)
    one, two, _ = cluster.hosts
    for host in (one, two):
        install_names(host, old)
    # That version has no static user for fleet-dns.
    one.systemctl("stop", "fleet-dns.service")
    one.run(["userdel", "fleet-dns"])
    one.run(["groupdel", "fleet-names"])
    one.systemctl("start", "fleet-dns.service")
    assert_new_name_resolves(one, "before")

    # As after "make install": the old fleet-dns keeps running, without the new group.
    one.install(cluster.build / "dns/libnss_fleet.so.2", NAMES_MODULE, 0o644)
    one.install(cluster.build / "dns/fleet-dns", "/usr/libexec/fleet-dns")
    one.install(DATA / "sysusers.d/fleet.conf", "/usr/lib/sysusers.d/fleet.conf", 0o644)
    one.run(["systemd-sysusers", "/usr/lib/sysusers.d/fleet.conf"])
    switch(cluster, one, cluster.build)
    assert_new_name_resolves(one, "between")
    one.systemctl("restart", "fleet-dns.service")
    assert_new_name_resolves(one, "after")

    # An older host with many short names gets a leader of this version.
    lead(cluster, one)
    assert two.run(python("nobody", LOOK_UP), timeout=90).stdout == "2000\n"
    two.systemctl("restart", "fleetd")
    cluster.wait_ready()
    assert_new_name_resolves(two, "mixed")
    assert "decode" not in two.journal("fleetd", 10000)
