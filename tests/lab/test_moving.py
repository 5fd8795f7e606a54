# SPDX-License-Identifier: Apache-2.0
"""What those need who come from the first fleet: its names, plain HTTP for its clients, and the way that docs/guide/migration.md shows."""

from __future__ import annotations

import re

from fleet import TOP, Cluster, write_service
from lab import Host, wait_until
from testing import lab_test

TOPIC = "upgrades"
API = "http://{}:49153/fleet/v1/units/web.service"
UNIT = '{"desiredState":"launched","options":[{"section":"Service","name":"ExecStart","value":"/bin/sleep infinity"}]}'


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_old_names_work(cluster: Cluster) -> None:
    """Drop-ins, units and hands that say "fleet" mean fleetd."""
    [one] = cluster.hosts
    one.write("/etc/systemd/system/fleet.service.d/50-metadata.conf", "[Service]\nEnvironment=FLEET_METADATA=role=old\n")
    one.systemctl("daemon-reload")
    one.systemctl("restart", "fleet")
    wait_until(lambda: cluster.machines(one), 20, "the host to have its metadata",
               accept=lambda machines: [machine.metadata for machine in machines] == ["role=old"])
    one.write("/root/units/ui.service", "[Unit]\nRequires=fleet.service\nAfter=fleet.service\n[Service]\nExecStart=/bin/sleep infinity\n")
    cluster.ctl(one, "start", "/root/units/ui.service")
    assert one.systemctl("is-active", "ui.service").stdout == "active\n"
    for name in ("fleet.service", "fleet.socket"):
        refused = cluster.ctl(one, "start", write_service(one, name), check=False)
        assert refused.returncode == 1 and f"unit name {name} is taken by fleet itself" in refused.stderr, refused


def put(host: Host, ip: str) -> str:
    return host.run(["curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "-X", "PUT", "-H", "Content-Type: application/json",
                     "-d", UNIT, API.format(ip)], check=False).stdout


@lab_test(tier="ci", hosts=2, conf={"api_http_listen": "0.0.0.0"}, deadline_s=60)
def test_plain_http_for_old_clients(cluster: Cluster) -> None:
    one, two = cluster.hosts
    assert "every client that reaches this address has the role viewer" in two.journal("fleetd")
    assert one.run(["curl", "-s", "-w", " %{http_code}", API.format(two.ip)]).stdout.endswith(" 404")
    assert put(one, two.ip) == "403" and cluster.units(one) == []
    cluster.configure(two, {"api_http_role": "operator"})
    two.systemctl("reload", "fleetd")
    wait_until(lambda: put(one, two.ip), 10, "the role to be taken over", accept=lambda code: code == "201")
    cluster.wait_active("web.service")
    cluster.configure(two, {"api_http_listen": "127.0.0.1"})
    two.systemctl("reload", "fleetd")
    wait_until(lambda: put(one, two.ip), 10, "only the host itself to be served", accept=lambda code: code == "000")
    assert put(two, "127.0.0.1") == "403"


@lab_test(tier="story", pages=["migration.md"], hosts=2, deadline_s=60)
def test_units_move_as_the_page_says(cluster: Cluster) -> None:
    """Out of one cluster and into another: here into the same one, after all was destroyed there."""
    one = cluster.hosts[0]
    for name in ("a.service", "b.service", "c@.service", "c@1.service"):
        write_service(one, name)
    write_service(one, "everywhere.service", {"Global": "true"})
    one.run(["sh", "-c", "cd /root/units && fleetctl submit a c@ && fleetctl load b && fleetctl start c@1 everywhere"])
    saves, gives = re.findall(r"```sh\n(.*?)```", (TOP / "docs/guide/migration.md").read_text(), re.DOTALL)

    def listed() -> list[str]:
        return sorted(cluster.ctl(one, "list-unit-files", "--no-legend", "--full", "--fields=unit,hash,dstate").stdout.splitlines())

    before = listed()
    assert len(before) == 5
    one.run(["mkdir", "/root/moving"])
    one.run(["sh", "-e", "-c", f"cd /root/moving\n{saves}"])
    cluster.ctl(one, "destroy", "*")
    assert listed() == []
    one.run(["sh", "-e", "-c", f"cd /root/moving\n{gives}"])
    assert listed() == before
    cluster.wait_active("c@1.service")


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_a_unit_that_requires_the_old_socket(cluster: Cluster) -> None:
    """systemd opens it only while fleetd is stopped: docs/guide/migration.md says how."""
    [one] = cluster.hosts
    one.run(["sh", "-c", "getent group fleet >/dev/null || groupadd fleet"])
    one.install(TOP / "data" / "fleetd.socket", "/etc/systemd/system/fleetd.socket", 0o644)
    one.run(["ln", "-s", "fleetd.socket", "/etc/systemd/system/fleet.socket"])  # As "make install" does.
    one.systemctl("daemon-reload")
    one.write("/root/units/ui.service", "[Unit]\nRequires=fleet.socket\nAfter=fleet.socket\n[Service]\nExecStart=/bin/sleep infinity\n")
    refused = cluster.ctl(one, "start", "/root/units/ui.service", check=False)
    assert "a unit that it requires did not start" in refused.stderr, refused
    [row] = [line for line in (TOP / "docs/guide/migration.md").read_text().splitlines() if "Requires=fleet.socket" in line]
    one.run(["sh", "-e", "-c", re.findall("`(systemctl .*?)`", row)[0]])
    cluster.ctl(one, "start", "ui.service")
    cluster.wait_active("ui.service")
