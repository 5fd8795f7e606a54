# SPDX-License-Identifier: Apache-2.0
"""Mishaps of operators: with clocks, names, addresses, groups, and files on a host. Comments name similar public reports."""

from __future__ import annotations

import json

import clock
from fleet import Cluster, write_service
from lab import Lab, wait_until
from test_addresses import renumber
from test_clocks import wait_problems
from test_joining import by_hand, join, token_of
from testing import lab_test

TOPIC = "faults"


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_wrong_clocks_new_addresses_and_equal_names(lab: Lab) -> None:
    one, two = lab.hosts
    clock.install(two)
    two.run(["hostname", one.name])
    cluster = by_hand(lab)
    cluster.ctl(one, "init")
    cluster.ctl(one, "start", write_service(one, "kept.service"))
    pid = one.show("kept.service", "MainPID")

    # A recovery at a new address (k3s-io/k3s#4296), at which a host joins later (docker-archive/classicswarm#2933).
    one.systemctl("stop", "fleetd")
    renumber(one)
    cluster.configure(one)
    assert "takes its new address by itself" in one.run(["fleetd", "--recover-quorum", "--yes"], check=False).stderr
    one.systemctl("start", "fleetd")
    wait_until(lambda: one.ip in cluster.ctl(one, "list-members", "--output=json").stdout, 40, "the new address")

    # A PATH without sbin (k3s-io/k3s#1060).
    checks = [json.loads(two.run(["env", f"PATH={path}", "fleetctl", "check-host", "-o", "json"], check=False).stdout)["checks"]
              for path in ("/usr/local/bin:/usr/bin:/usr/sbin", "/usr/local/bin:/usr/bin")]
    assert [each["state"] for each in checks[0]] == [each["state"] for each in checks[1]], checks

    # A join with a clock that is behind (moby/moby#24078, moby/swarmkit#1175), and a small offset (etcd-io/etcd#5938).
    token = token_of(cluster)
    clock.shift(two, -30 * 86400)
    join(cluster, two, token)
    wait_problems(cluster, one, "clock-wrong", {two: "behind"})
    clock.shift(two, 30 * 86400 - 12)
    cluster.ctl(two, "start", write_service(two, "leased.service", {"MachineID": two.machine_id, "OnDisconnect": "stop"}))

    # Two hosts have one name (k3s-io/k3s#2769).
    names = cluster.ctl(one, "list-machines", "--no-legend", "--fields=hostname").stdout.split()
    assert sorted(names) == [one.name, f"{one.name}-{two.machine_id[:8]}"], names
    assert one.show("kept.service", "MainPID") == pid


@lab_test(tier="long", hosts=2, deadline_s=180)
def test_a_founder_that_has_left_founds_no_cluster(cluster: Cluster) -> None:
    """Its fleet.conf still has bootstrap = true."""
    one, two = cluster.hosts
    cluster.ctl(one, "leave", "--deadline=20s", timeout=100)
    one.systemctl("restart", "fleetd")
    wait_until(lambda: cluster.status(one), 20, "it to wait", accept=lambda status: "belongs to no cluster" in status)
    assert "Ignoring bootstrap = true" in one.journal("fleetd")
    join(cluster, one, token_of(cluster, member=two), two.ip)
    assert "superseded" not in one.run(["ls", "/var/lib/fleet"]).stdout


@lab_test(tier="long", hosts=1)
def test_checks_have_the_groups_and_limits_of_their_unit(cluster: Cluster) -> None:
    """As "exec" did not in containers/podman#9986 and moby/moby#37667."""
    [host] = cluster.hosts
    host.run(["usermod", "--append", "--groups=mail", "daemon"])
    host.write("/usr/local/bin/probe", "#!/bin/sh\ngrep -q '^NoNewPrivs:.1' /proc/self/status && "
                                       "test \"$(id -Gn)\" = 'daemon mail news'\n", 0o755)
    cluster.ctl(host, "start", write_service(
        host, "checked.service", {"ExecPrepare": "/usr/local/bin/probe", "ExecHealthCheck": "/usr/local/bin/probe"},
        service={"User": "daemon", "SupplementaryGroups": "news", "NoNewPrivileges": "yes"}))
    assert host.is_active("checked.service")


@lab_test(tier="long", hosts=1, conf={"agent_ttl": "60s"})
def test_the_drop_in_of_a_lease_is_removed_while_fleetd_is_stopped(cluster: Cluster) -> None:
    [host] = cluster.hosts
    cluster.ctl(host, "start", write_service(host, "leased.service", {"OnDisconnect": "stop"}))
    pid = host.show("leased.service", "MainPID")
    host.systemctl("stop", "fleetd")
    host.run(["rm", "-r", "/run/systemd/system/leased.service.d"])
    host.systemctl("daemon-reload")
    host.systemctl("start", "fleetd")
    wait_until(lambda: "fleet-lease.service" in host.show("leased.service", "BindsTo"), 10, "the unit to be bound again")
    wait_until(lambda: host.show("leased.service", "MainPID") not in (pid, "0"), 10, "its restart")
    assert host.is_active("fleet-lease.service") and host.journal("fleetd").count("is restarted with a new one") == 1
