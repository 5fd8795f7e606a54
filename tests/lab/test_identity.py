# SPDX-License-Identifier: Apache-2.0
"""A machine is its key: a host gets no role and no credential by the ids that it names."""

from __future__ import annotations

import json
import re
import secrets

from fleet import PORT, TOKEN_FILE, Cluster
from lab import Host, Lab, wait_until
from test_credentials import VALUES, files_with, listed, put, reader, set_up, wait_seen
from test_versions import LEVEL_10, lead_from, start_old, switch
from testing import Needs, lab_test
from witness import assert_stays, lives

TOPIC = "applications"
CONF = {"agent_ttl": "4s", "voters": "1"}
NEEDS = Needs(hosts=3, spare=1, deadline_s=180, conf=CONF)

MEMBER = "/var/lib/fleet/member"
SERVER_ID_STEP = 0x1e3779b97f4a7c15


def server_id(host: Host) -> int:
    [digits] = re.findall(r"^server_id = (\w+)$", host.read(MEMBER), re.M)
    return int(digits, 16)


def restart_as_server(host: Host, number: int) -> None:
    """A log would belong to the former server id. The oldest format of the member file has no digest."""
    host.systemctl("stop", "fleetd")
    host.run(["rm", "-rf", "/var/lib/fleet/raft"])
    dropped = ("format", "digest", "server_id", "has_log")
    lines = [line for line in host.read(MEMBER).splitlines() if not line.startswith(dropped)]
    host.write(MEMBER, "\n".join([*lines, f"server_id = {number % 2 ** 63:016x}\n"]), 0o600)
    host.systemctl("start", "fleetd")


def wait_text(cluster: Cluster, words: str, *command: str) -> None:
    wait_until(lambda: cluster.ctl(cluster.hosts[0], *command, check=False), 30, f"{command} to say '{words}'",
               accept=lambda done: words in " ".join((done.stdout + done.stderr).split()))


def limit_to(cluster: Cluster, home: Host) -> str:
    """Starts db.service with a credential that only this host may get, and returns the value."""
    client, value = cluster.hosts[0], secrets.token_hex(16)
    set_up(cluster)
    cluster.ctl(client, "set", "host_role=none")
    put(cluster, "dbroot", value, f"--only-on={home.name}")
    cluster.ctl(client, "apply", reader(client, "db.service", {"LoadCredential": "dbroot"}))
    wait_seen(home, "db", {"dbroot": value})
    return value


def join_with_new_key(cluster: Cluster, host: Host) -> None:
    host.systemctl("stop", "fleetd")
    host.run(["sh", "-c", "rm -rf /var/lib/fleet/*"])
    cluster.configure_joining(host, cluster.hosts[0])
    host.systemctl("start", "fleetd")
    wait_until(lambda: cluster.status(host), 30, "the host to join", accept=lambda text: "leader" in text and "join" not in text)


@lab_test(tier="long", hosts=2, spare=0, deadline_s=180, conf=CONF | {"feature_level": "10"})
def test_a_worker_cannot_reach_the_server_id_of_a_voter(cluster: Cluster) -> None:
    """The worker joins with the id before the leader's, so that its next id would be the leader's."""
    leader, worker = cluster.hosts
    wait_until(lambda: "has_log" in worker.read(MEMBER), 30, "the worker to become a standby")
    cluster.ctl(leader, "demote", worker.name)
    limit_to(cluster, leader)
    cluster.configure(worker, {"join": None, "join_token_file": None})
    restart_as_server(worker, server_id(leader) - SERVER_ID_STEP)
    joined = cluster.ctl(worker, "join", f"{leader.ip}:{PORT}", "--token-file", TOKEN_FILE, check=False)
    restart_as_server(worker, server_id(leader))
    wait_until(lambda: cluster.status(worker), 30, "the leader's answer",
               accept=lambda text: "is not a member" in text or "has a session" in text)
    assert cluster.ctl(worker, "--request-timeout=3", "join-token", check=False).returncode != 0
    assert "is or was in use" in joined.stderr, joined


def check_copied_machine_id(cluster: Cluster) -> None:
    client, home, copy = cluster.lab.hosts
    value = limit_to(cluster, home)
    home.power_cut()
    copy.power_cut()
    copy.write("/etc/machine-id", f"{home.machine_id}\n")
    copy.boot()
    cluster.configure_joining(copy, client)
    cluster.install(copy)
    copy.run(["mount", "--make-rshared", "/"])
    copy.write("/usr/local/bin/reader", client.read("/usr/local/bin/reader"), 0o755)
    copy.systemctl("start", "fleetd")
    command = f"fleetctl set-credential dbroot --readmit={copy.name}"
    wait_text(cluster, command, "status", "db.service")
    wait_text(cluster, command, "status")
    wait_text(cluster, f"{home.machine_id[:8]}(lapsed)", "list-credentials")
    assert command in put(cluster, "dbroot", value)
    assert files_with(copy, [value], "/run/fleet", "/var/lib/fleet") == []
    events = cluster.ctl(client, "events", "--kind=machine.joined", f"--machine={home.machine_id}", "-o", "json").stdout
    names = [json.loads(line)["hostname"] for line in events.splitlines()]
    assert names == [home.name, copy.name] or "feature_level" in cluster.conf, names

    cluster.ctl(client, "set-credential", "dbroot", f"--readmit={copy.name}")
    wait_seen(copy, "db", {"dbroot": value})
    cluster.ctl(client, "is-system-running", "--wait")
    assert listed(cluster, "dbroot")["version"] == 1


@lab_test(tier="ci")
def test_a_removed_host_stops_its_units_although_its_id_has_joined_again(cluster: Cluster) -> None:
    client, old, copy = cluster.lab.hosts
    client.write("/root/web.service", f"[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nMachineID={old.machine_id}\n")
    cluster.ctl(client, "start", "/root/web.service")
    old.freeze()
    cluster.ctl(client, "remove-machine", "--force", old.name)
    copy.power_cut()
    copy.write("/etc/machine-id", f"{old.machine_id}\n")
    copy.boot()
    cluster.configure_joining(copy, client)
    cluster.install(copy)
    copy.systemctl("start", "fleetd")
    wait_until(lambda: copy.is_active("web.service"), 30, "the new host to run the unit")
    old.thaw()
    wait_until(lambda: not old.is_active("web.service"), 15, "the removed host to stop the unit")
    assert copy.is_active("web.service")


@lab_test(tier="ci")
def test_a_scope_does_not_follow_a_machine_id(cluster: Cluster) -> None:
    check_copied_machine_id(cluster)


@lab_test(tier="long", hosts=3, spare=1, deadline_s=180, conf=CONF | {"feature_level": "10"})
def test_a_scope_is_safe_during_an_upgrade(cluster: Cluster) -> None:
    check_copied_machine_id(cluster)


@lab_test(tier="long", hosts=3, spare=0, deadline_s=900, conf={})
def test_an_older_leader_stops_no_unit_of_a_lapsed_entry(lab: Lab) -> None:
    cluster, _ = start_old(lab, LEVEL_10, {"agent_ttl": "10s"})
    new, old, home = cluster.hosts
    limit_to(cluster, home)
    for host in (new, home):
        switch(cluster, host, cluster.build)
    lead_from(cluster, new)
    running = lives(cluster.hosts, "db.service")
    join_with_new_key(cluster, home)
    wait_text(cluster, f"{home.machine_id[:8]}(lapsed)", "list-credentials")
    assert lives(cluster.hosts, "db.service") == running

    cluster.ctl(new, "promote", home.name)  # Without a third voter, the older host would lose its vote.
    wait_until(lambda: cluster.ctl(new, "transfer-leadership", old.name, check=False), 60, "the older version to lead",
               accept=lambda done: done.returncode == 0)
    assert cluster.wait_leader() is old
    assert_stays(lambda: lives(cluster.hosts, "db.service"), 15, "db.service under the older leader")
    assert lives(cluster.hosts, "db.service") == running

    switch(cluster, old, cluster.build)
    wait_text(cluster, f"fleetctl set-credential dbroot --readmit={home.name}", "status", "db.service")
    assert listed(cluster, "dbroot")["onlyOn"] == listed(cluster, "dbroot")["lapsed"] == [home.machine_id]
    cluster.ctl(new, "set-credential", "dbroot", f"--readmit={home.name}")
    assert listed(cluster, "dbroot")["onlyOn"] == [home.machine_id] and "lapsed" not in listed(cluster, "dbroot")
    assert lives(cluster.hosts, "db.service") == running


@lab_test(tier="ci")
def test_a_scope_outlasts_a_rotation_and_units_outlast_a_restore(cluster: Cluster) -> None:
    client, home = cluster.hosts
    value = limit_to(cluster, home)
    cluster.ctl(client, "apply", reader(client, "all.service", {"LoadCredential": "dbroot"}, {"Global": "yes"}))
    cluster.ctl(client, "submit", reader(client, "later.service", {"LoadCredential": "dbroot"}))
    pids = [home.main_pid(unit) for unit in ("db.service", "all.service")]
    cluster.ctl(client, "rotate-authority")
    assert "lapsed" not in listed(cluster, "dbroot")

    command = f"fleetctl set-credential dbroot --readmit={home.name}"
    join_with_new_key(cluster, home)
    wait_text(cluster, command, "status", "db.service")
    assert "gets the value again" in put(cluster, "dbroot", value, f"--only-on={home.name}")

    cluster.ctl(client, "backup", "--with-credentials", "/root/fleet.backup")
    client.systemctl("stop", "fleetd")
    client.run(["sh", "-c", "rm -rf /var/lib/fleet/*"])
    cluster.configure(client, {"bootstrap": None})
    client.run(["fleetd", "--restore", "/root/fleet.backup"], timeout=60)
    client.systemctl("start", "fleetd")
    join_with_new_key(cluster, home)
    cluster.ctl(client, "start", "--no-block", "later.service")
    cluster.ctl(client, "restart", "--no-block", "--all-at-once", "db.service")
    wait_text(cluster, command, "status", "later.service")
    wait_text(cluster, "launched (credential dbroot is limited to an earlier installation", "status", "db.service")
    assert [home.main_pid(unit) for unit in ("db.service", "all.service")] == pids
    assert files_with(home, [value], f"{VALUES}/later.service") == []

    cluster.ctl(client, "set-credential", "dbroot", f"--readmit={home.name}")
    wait_seen(home, "later", {"dbroot": value})
    wait_until(lambda: home.main_pid("db.service"), 20, "the restart", accept=lambda pid: pid != pids[0])
    assert home.main_pid("all.service") == pids[1]


@lab_test(tier="slow")
def test_a_reboot_waits_while_a_unit_could_not_start_again(cluster: Cluster) -> None:
    client, home = cluster.hosts
    value = limit_to(cluster, home)
    pid = home.main_pid("db.service")
    join_with_new_key(cluster, home)
    cluster.wait_active("db.service")
    cluster.ctl(client, "cordon", client.name)
    cluster.ctl(client, "reboot", "--no-block", "--allow-downtime", home.name)
    wait_text(cluster, "would not start there again: credential dbroot is limited to an earlier", "list-reboots", "--full")
    cluster.ctl(client, "remove-credential", "--force", "dbroot")
    wait_text(cluster, "would not start there again: credential dbroot is missing", "list-reboots", "--full")
    assert home.main_pid("db.service") == pid

    put(cluster, "dbroot", value, f"--only-on={home.name}", "--no-restart")
    wait_text(cluster, "done", "list-reboots", "--fields=state")
    assert home.main_pid("db.service") not in (0, pid)
