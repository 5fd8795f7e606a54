# SPDX-License-Identifier: Apache-2.0
"""Hosts get other addresses: the only voter, one of three, all of three at once. Units run on."""

from __future__ import annotations

import json
import re
import shutil

from fleet import PORT, Cluster, write_service
from lab import Host, wait_until
from testing import lab_test
from witness import assert_stays, fleetd_pid, lives, start_jobs, wait_once_each

TOPIC = "consensus"
CONF = {"agent_ttl": "4s"}
NAMES = [f"job@{number}.service" for number in range(6)]


def renumber(host: Host) -> str:
    """The host's network card gets another address, and loses its old one, which is returned."""
    old, host.ip = host.ip, f"10.77.0.{100 + host.number}"
    host.run(["ip", "address", "delete", f"{old}/24", "dev", "eth0"])  # The others of the network would go with it.
    host.run(["ip", "address", "add", f"{host.ip}/24", "dev", "eth0"])
    return old


def members(cluster: Cluster, asked: Host) -> tuple[dict[str, str], str]:
    """What part the machines have in the consensus, by their addresses, and what is under way there."""
    told = cluster.ctl(asked, "list-members", "--output=json")
    return {member["address"]: member["role"] for member in json.loads(told.stdout)}, told.stderr


def wait_at_rest(cluster: Cluster, roles: dict[str, str]) -> None:
    for host in cluster.hosts:
        wait_until(lambda: members(cluster, host), 60, f"{host.name} to see {roles}",
                   accept=lambda seen: seen == (roles, ""))


def all_vote(cluster: Cluster) -> dict[str, str]:
    return {f"{host.ip}:{PORT}": "voter" for host in cluster.hosts}


def check_log(cluster: Cluster, host: Host) -> None:
    """fleetd must be stopped there: what its log has, not what the machines say."""
    said = host.run(["fleetd", "--recover-quorum", "--show"]).stdout
    for other in cluster.hosts:
        assert f"{other.ip}:{PORT}" in said, said


def stop_each(cluster: Cluster) -> None:
    """With any one host gone the others go on: what the log says of them is true."""
    for host in list(cluster.hosts):
        host.systemctl("stop", "fleetd")
        check_log(cluster, host)
        leader = cluster.wait_leader(other_than=host)
        cluster.ctl(leader, "submit", write_service(leader, f"without-{host.name}.service"))
        host.systemctl("start", "fleetd")
        cluster.wait_ready()


@lab_test(tier="slow", hosts=3, spare=2, conf=CONF, deadline_s=180)
def test_the_only_voter_has_moved(cluster: Cluster) -> None:
    """Founded at one address, and restarted with another one: then others join, and the founder may go."""
    founder, *others = cluster.lab.hosts
    cluster.ctl(founder, "start", write_service(founder, "job@1.service"))
    jobs = lives(cluster.hosts, "job@*")
    for number in range(6):  # The log comes in several messages, of which the first ones have the old address.
        names = [f"/root/filler-{number}-{i}.service" for i in range(12)]
        for name in names:
            founder.write(name, f"[Service]\nExecStart=/bin/echo {name}\n" + f"# {'x' * 2000}\n" * 30)
        cluster.ctl(founder, "submit", *names)
    old = renumber(founder)
    cluster.configure(founder)
    founder.systemctl("restart", "fleetd")
    said = wait_until(lambda: founder.journal("fleetd"), 30, "the founder to take its new address",
                      accept=lambda text: f"the only voter, has moved to {founder.ip}:{PORT}" in text)
    assert f"This host is at {founder.ip}:{PORT} now, and its log has it at {old}:{PORT}" in said, said
    for host in others:
        cluster.add(host)
    wait_at_rest(cluster, all_vote(cluster))
    assert lives(cluster.hosts, "job@*") == jobs
    stop_each(cluster)


@lab_test(tier="long", hosts=2, conf=CONF, deadline_s=120)
def test_the_only_voter_has_moved_away_from_its_standby(cluster: Cluster) -> None:
    """The standby knows it only where it was, and is called by it."""
    voter, standby = cluster.hosts
    wait_at_rest(cluster, {f"{voter.ip}:{PORT}": "voter", f"{standby.ip}:{PORT}": "standby"})
    voter.systemctl("stop", "fleetd")
    renumber(voter)
    cluster.configure(voter)
    voter.systemctl("start", "fleetd")
    cluster.wait_ready(deadline_s=60)
    wait_at_rest(cluster, {f"{voter.ip}:{PORT}": "voter", f"{standby.ip}:{PORT}": "standby"})
    cluster.ctl(standby, "submit", write_service(standby, "after.service"))
    standby.systemctl("stop", "fleetd")
    check_log(cluster, standby)


@lab_test(tier="long", hosts=2, spare=1, conf=CONF, deadline_s=120)
def test_a_copy_of_the_only_voter_is_told_so(cluster: Cluster) -> None:
    """While the original answers at its address, who has its disk at another one does not take its place."""
    original, copy = cluster.lab.hosts
    cluster.ctl(original, "submit", write_service(original, "kept.service"))
    copy.power_cut()
    copy.write("/etc/machine-id", f"{original.machine_id}\n")
    shutil.rmtree(copy.data_dir)
    shutil.copytree(original.data_dir, copy.data_dir)
    copy.boot()
    cluster.configure(copy, {"join": None, "join_token_file": None})
    cluster.install(copy)
    copy.systemctl("start", "fleetd")
    wait_until(lambda: copy.journal("fleetd"), 30, "the copy to say what is wrong",
               accept=lambda text: f"another host responds as the same server at {original.ip}:{PORT}" in text)
    assert_stays(lambda: "has moved to" in copy.journal("fleetd"), 12, "where the copy is")
    copy.systemctl("stop", "fleetd")
    assert f"Voters:         {original.ip}:{PORT}" in copy.run(["fleetd", "--recover-quorum", "--show"]).stdout


@lab_test(tier="long", hosts=3, conf={"agent_ttl": "10s"}, deadline_s=180)
def test_voters_move_one_after_the_other(cluster: Cluster) -> None:
    """A host is unreachable until its fleetd has restarted, which can take more than 4 s."""
    jobs = start_jobs(cluster, NAMES)
    for host in cluster.hosts:
        renumber(host)
        cluster.configure(host)
        host.systemctl("restart", "fleetd")
        cluster.wait_ready()
        wait_at_rest(cluster, all_vote(cluster))
    assert lives(cluster.hosts, "job@*") == jobs
    stop_each(cluster)


def start_all(cluster: Cluster, conf: dict[str, str]) -> None:
    for host in cluster.hosts:
        cluster.configure(host, conf)
        host.systemctl("restart", "fleetd")


@lab_test(tier="long", hosts=4, spare=1, conf=CONF, deadline_s=240)
def test_all_voters_have_moved(cluster: Cluster) -> None:
    """They say what is wrong, and what to do; and that does it, also for a host that joins later."""
    jobs = start_jobs(cluster, NAMES)
    for host in cluster.hosts:
        host.systemctl("stop", "fleetd")
    moved = [(f"{renumber(host)}:{PORT}", f"{host.ip}:{PORT}") for host in cluster.hosts]
    start_all(cluster, {})
    for host, (old, new) in zip(cluster.hosts, moved):
        text = wait_until(lambda: host.journal("fleetd"), 30, f"{host.name} to say what is to be done",
                          accept=lambda text: f"cluster_moved = {old}={new}" in text)
        assert "There is no leader" in text
        assert "not where the other voters look for it" in cluster.status(host)
    assert lives(cluster.hosts, "job@*") == jobs
    start_all(cluster, {"cluster_moved": ", ".join(f"{old}={new}" for old, new in moved)})
    cluster.wait_ready()
    wait_at_rest(cluster, all_vote(cluster))
    assert lives(cluster.hosts, "job@*") == jobs
    start_all(cluster, {})  # It is not needed any more.
    cluster.wait_ready()
    stop_each(cluster)
    cluster.add(cluster.lab.hosts[3])
    assert lives(cluster.hosts, "job@*") == jobs


def add_default_route(host: Host) -> None:
    host.run(["ip", "route", "add", "default", "dev", "eth0"])


def detect_addresses(cluster: Cluster) -> None:
    """The hosts have no public_ip, as with DHCP."""
    for host in cluster.hosts:
        add_default_route(host)
        cluster.configure(host, {"public_ip": None})
        host.systemctl("reload", "fleetd")
        wait_until(lambda: "changed: public_ip" in host.journal("fleetd"), 10, "the reload")


def certified_ips(host: Host) -> list[str]:
    names = host.run(["openssl", "x509", "-in", "/var/lib/fleet/tls/host.crt", "-noout", "-ext", "subjectAltName"]).stdout
    return re.findall(r"IP Address:([0-9.]+)", names)


def move_while_running(cluster: Cluster, host: Host, roles: dict[Host, str], has_route: bool = True) -> None:
    jobs, pid = lives(cluster.hosts, "job@*"), fleetd_pid(host)
    renumber(host)
    if has_route:
        add_default_route(host)
    wait_until(lambda: certified_ips(host), 40, "a certificate for the new address", accept=lambda ips: ips == [host.ip])
    cluster.wait_ready(deadline_s=60)
    wait_at_rest(cluster, {f"{each.ip}:{PORT}": role for each, role in roles.items()})
    assert f"{host.ip} " in cluster.ctl(host, "list-machines", "--fields=ip,state").stdout.replace("\t", " ")
    assert lives(cluster.hosts, "job@*") == jobs and fleetd_pid(host) == pid


@lab_test(tier="ci", hosts=3, conf=CONF, deadline_s=120)
def test_a_running_voter_gets_a_new_address(cluster: Cluster) -> None:
    start_jobs(cluster, NAMES)
    detect_addresses(cluster)
    move_while_running(cluster, cluster.others_of(cluster.wait_leader())[0], dict.fromkeys(cluster.hosts, "voter"))


@lab_test(tier="long", hosts=3, conf=CONF, deadline_s=240)
def test_all_running_voters_get_new_addresses_in_turn(cluster: Cluster) -> None:
    """The leader is the first. The others get no default route with the new address."""
    start_jobs(cluster, NAMES)
    detect_addresses(cluster)
    leader = cluster.wait_leader()
    for host in (leader, *cluster.others_of(leader)):
        move_while_running(cluster, host, dict.fromkeys(cluster.hosts, "voter"), has_route=host is leader)
    for host in cluster.hosts:
        cluster.configure(host)
    stop_each(cluster)


@lab_test(tier="long", hosts=3, conf=CONF, deadline_s=240)
def test_the_only_voter_and_a_worker_get_new_addresses_while_running(cluster: Cluster) -> None:
    start_jobs(cluster, NAMES)
    detect_addresses(cluster)
    cluster.ctl(cluster.hosts[0], "set", "voters=1")
    seen, _ = wait_until(lambda: members(cluster, cluster.hosts[0]), 60, "one voter",
                         accept=lambda seen: sorted(seen[0].values()) == ["host", "standby", "voter"] and not seen[1])
    roles = {host: seen[f"{host.ip}:{PORT}"] for host in cluster.hosts}
    for host in cluster.hosts:
        if roles[host] != "standby":
            move_while_running(cluster, host, roles)


@lab_test(tier="long", hosts=3, conf=CONF, deadline_s=120)
def test_a_host_gets_a_new_address_while_fleetd_is_stopped(cluster: Cluster) -> None:
    """Its stand-in calls the leader, for as long as the host lives."""
    jobs = start_jobs(cluster, NAMES)
    host = cluster.others_of(cluster.wait_leader())[0]
    others = cluster.others_of(host)
    host.systemctl("stop", "fleetd")
    wait_until(lambda: cluster.state_of(host, others[0]), 20, "it to be stopped", accept=lambda state: state == "stopped")
    renumber(host)
    assert_stays(lambda: lives(cluster.hosts, "job@*"), 12, "who runs what")
    assert lives(cluster.hosts, "job@*") == jobs and cluster.state_of(host, others[0]) == "stopped"
    host.power_cut()
    wait_once_each(others, NAMES, 12)


@lab_test(tier="long", hosts=3, conf=CONF, deadline_s=120)
def test_a_configured_address_that_is_gone(cluster: Cluster) -> None:
    jobs = start_jobs(cluster, NAMES)
    leader = cluster.wait_leader()
    host = cluster.others_of(leader)[0]

    def status() -> str:
        return " ".join(cluster.ctl(leader, "status", check=False).stdout.split())

    reason = f"public_ip in its fleet.conf has {renumber(host)}, but the host is at {host.ip} now; correct or remove"
    wait_until(status, 30, "the problem", accept=lambda text: reason in text)
    host.systemctl("restart", "fleetd")
    cluster.wait_ready()
    wait_until(status, 30, "the voter not to count",
               accept=lambda text: reason in text and "Voters: 3 (cannot survive the loss of a voter)" in text)
    cluster.configure(host)
    host.systemctl("reload", "fleetd")
    wait_at_rest(cluster, all_vote(cluster))
    wait_until(status, 30, "the end of the problem", accept=lambda text: "public_ip" not in text and "loss of 1" in text)
    assert lives(cluster.hosts, "job@*") == jobs


@lab_test(tier="long", hosts=2, conf=CONF, deadline_s=60)
def test_an_address_of_a_local_route_is_not_gone(cluster: Cluster) -> None:
    """Some providers give a host its address like this."""
    one, two = cluster.hosts
    two.run(["ip", "address", "add", "10.77.0.99/24", "dev", "eth0"])
    two.run(["ip", "route", "add", "local", two.ip, "dev", "lo", "metric", "1"])
    two.run(["sysctl", "net.ipv4.conf.eth0.promote_secondaries=1"])
    two.run(["ip", "address", "delete", f"{two.ip}/24", "dev", "eth0"])
    assert_stays(lambda: "public_ip" in cluster.ctl(one, "status", check=False).stdout, 6, "the problem address-lost")
    assert "public_ip" not in cluster.ctl(one, "status", check=False).stdout
    two.run(["ip", "route", "delete", "local", two.ip, "dev", "lo", "metric", "1"])
    wait_until(lambda: "public_ip" in cluster.ctl(one, "status", check=False).stdout, 30, "the problem address-lost")


@lab_test(tier="long", hosts=1, deadline_s=60)
def test_fleetd_waits_for_its_address(cluster: Cluster) -> None:
    [host] = cluster.hosts
    cluster.configure(host, {"public_ip": None})
    host.systemctl("restart", "fleetd")
    assert cluster.status(host).startswith("waiting for an address")
    pid = fleetd_pid(host)
    add_default_route(host)
    cluster.wait_ready()
    assert fleetd_pid(host) == pid


# Like a server with a timeout for idle clients, of another protocol.
STRANGER = """
import socket, sys, threading
server = socket.create_server((sys.argv[1], int(sys.argv[2])))
for _ in range(1000):
    threading.Timer(5, server.accept()[0].close).start()
"""


@lab_test(tier="long", hosts=4, spare=1, conf=CONF, deadline_s=180)
def test_a_stranger_at_the_address_of_a_dead_host(cluster: Cluster) -> None:
    """It is there before the first probe, and looks like a slow fleetd. Later it only refuses, after a hung fleetd."""
    stranger = cluster.lab.hosts[3]
    for listens in (True, False):
        start_jobs(cluster, NAMES)
        host = cluster.others_of(cluster.wait_leader())[0]
        others = cluster.others_of(host)
        if not listens:
            host.systemctl("kill", "--signal=STOP", "fleetd")
            assert_stays(lambda: lives(cluster.hosts, "job@*"), 12, "who runs what")
        host.power_cut()
        stranger.run(["ip", "address", "add", f"{host.ip}/32", "dev", "eth0"])
        if listens:
            stranger.run(["systemd-run", "--unit=stranger", "python3", "-c", STRANGER, host.ip, str(PORT)])
        for other in others:
            other.run(["ip", "neighbour", "flush", "to", host.ip])
        wait_once_each(others, NAMES, 35 if listens else 12)
        stranger.systemctl("stop", "stranger", check=False)
        stranger.run(["ip", "address", "delete", f"{host.ip}/32", "dev", "eth0"])
        host.boot()
        for other in others:
            other.run(["ip", "neighbour", "flush", "to", host.ip])
