# SPDX-License-Identifier: Apache-2.0
"""Who has the certificate of one host only takes the address of another one (docs/design/security.md): a host that is in the wrong
hands, or an old disk of a host that has joined anew since."""

from __future__ import annotations

from pathlib import Path

from fleet import PORT, TOKEN_FILE, Cluster, write_service
from lab import Host, wait_until
from test_recovery import members_of, start_jobs
from testing import lab_test
from witness import assert_stays, lives, of_host

TOPIC = "faults"
PROGRAM = Path(__file__).parent / "harness/impostor.py"
TTL_S = 3


def heard(host: Host) -> list[tuple[str, int]]:
    """Who has called the impostor, for what, and how many bytes it was told."""
    rows = [line.split() for line in host.read("/root/heard").splitlines()]
    return [(row[0], int(row[1])) for row in rows if len(row) == 2]


def impersonate(rogue: Host, ip: str, machine_id: str | None = None, tls: str = "/var/lib/fleet/tls") -> None:
    """With the key and the certificate of its own machine id, or of another that it has got hold of."""
    rogue.systemctl("stop", "fleetd")
    rogue.systemctl("stop", "fleet-stand-in", check=False)  # It has the port then.
    rogue.write("/root/impostor.py", PROGRAM.read_text())
    rogue.run(["sh", "-c", f"cat {tls}/host.crt {tls}/authority.crt >/root/chain.crt"])
    rogue.popen(["sh", "-c", f"exec python3 /root/impostor.py {ip} {PORT} /root/chain.crt {tls}/host.key "
                             f"{machine_id or rogue.machine_id} >/root/heard"])
    wait_until(lambda: rogue.run(["cat", "/root/heard"], check=False).stdout, 10, "the impostor to listen",
               accept=lambda text: "listens" in text)


def take_address(rogue: Host, ip: str, callers: list[Host]) -> None:
    rogue.run(["sh", "-c", f"ip address add {ip}/24 dev $(ip -o route get {ip} | sed 's/.* dev \\([^ ]*\\).*/\\1/')"])
    for host in callers:
        host.run(["ip", "neighbour", "flush", "to", ip])


@lab_test(tier="slow", hosts=7, spare=1, deadline_s=180, conf={"agent_ttl": f"{TTL_S}s", "voters": "3"})
def test_impostor_at_the_leaders_address(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    [standby] = wait_until(lambda: members_of(cluster, cluster.hosts[0], "standby"), 20, "a standby",
                           accept=lambda hosts: len(hosts) == 1)
    old = cluster.wait_leader()
    voters = members_of(cluster, old, "voter")
    rogue, plain = [host for host in cluster.hosts if host not in voters and host is not standby]
    rest = [host for host in cluster.hosts if host is not rogue and host is not old]
    spare = cluster.lab.hosts[6]
    others = [host for host in rest if host is not plain]
    before = of_host(start_jobs(cluster, standby), *others)
    cluster.give_token(spare, member=standby)
    for host in others:  # It is to find the impostor first.
        plain.block(host)
    old.power_cut()
    impersonate(rogue, old.ip)
    take_address(rogue, old.ip, rest)
    cluster.hosts = others

    # Who keeps no data asks around for the leader, voters dial a server of theirs there, and a new host knows nobody else.
    leader = cluster.wait_leader()
    wait_until(lambda: plain.journal("fleetd"), 30, "the impostor to be found",
               accept=lambda text: f"Machine {rogue.machine_id} at {old.ip}" in text)
    for host in others:
        plain.unblock(host)
    cluster.hosts = [*rest]
    cluster.install(spare)
    cluster.configure(spare, {"bootstrap": None, "join": f"{old.ip}:{PORT}", "join_token_file": TOKEN_FILE})
    spare.systemctl("start", "fleetd")
    for host in (standby, next(host for host in voters if host not in (leader, old))):
        host.systemctl("restart", "fleetd")
    cluster.wait_ready(4)
    no_proof = "does not prove that it has the cluster's data"
    wait_until(lambda: spare.journal("fleetd"), 20, "the new host to say why not", accept=lambda text: no_proof in text)
    wait_until(lambda: heard(rogue), 30, "the impostor to be called for everything",
               accept=lambda rows: {"fleet-session/1", "fleet-raft/1", "fleet-join/1"} <= {row[0] for row in rows})
    assert_stays(lambda: lives(others, "job@*").items() >= before.items(), TTL_S, "what runs")

    # It was greeted as the leader, and as a server of the consensus, and nobody said a word to it.
    rows = heard(rogue)
    assert rows and not [row for row in rows if row[1] > 0], rows
    cluster.configure(spare, {"bootstrap": None, "join": f"{old.ip}:{PORT},{leader.ip}:{PORT}", "join_token_file": TOKEN_FILE})
    spare.systemctl("restart", "fleetd")
    cluster.hosts = [*rest, spare]
    cluster.wait_ready(5)
    print(f"       the impostor was called {len(rows)} times, and told nothing")


@lab_test(tier="long", hosts=4, deadline_s=180, conf={"agent_ttl": f"{TTL_S}s", "voters": "3"})
def test_old_disk_of_a_machine_that_has_joined_anew(cluster: Cluster) -> None:
    """Its certificate is good for a year. It is neither told what the cluster's data are, nor taken for the host that is off."""
    cluster.wait_voters(3)
    *_, rogue = cluster.hosts
    cluster.ctl(rogue, "demote", rogue.name)
    voters = wait_until(lambda: members_of(cluster, cluster.hosts[0], "voter"), 30, "the others to vote",
                        accept=lambda hosts: len(hosts) == 3 and rogue not in hosts)
    leader = cluster.wait_leader()
    victim = next(host for host in voters if host is not leader)
    rogue.run(["mkdir", "/root/old"])
    for name in ("host.key", "host.crt", "authority.crt"):
        rogue.write(f"/root/old/{name}", victim.read(f"/var/lib/fleet/tls/{name}"), 0o600)

    victim.systemctl("stop", "fleetd")
    victim.run(["sh", "-c", "rm -rf /var/lib/fleet/*"])
    cluster.configure_joining(victim, leader)
    victim.systemctl("start", "fleetd")
    cluster.wait_ready(4, deadline_s=60)
    wait_until(lambda: members_of(cluster, leader, "voter"), 60, "it to vote again",
               accept=lambda hosts: len(hosts) == 3 and victim in hosts)
    others = [host for host in voters if host is not victim]
    cluster.ctl(leader, "cordon", *(host.name for host in [*others, rogue]))
    cluster.ctl(leader, "start", write_service(leader, "web.service"))
    assert cluster.wait_active("web.service") == [victim]
    cluster.ctl(leader, "uncordon", *(host.name for host in [*others, rogue]))

    impersonate(rogue, victim.ip, victim.machine_id, "/root/old")  # Before the cut: the leader probes no lost machine.
    victim.power_cut()
    take_address(rogue, victim.ip, others)
    cluster.hosts = others
    wait_until(lambda: cluster.where_truly("web.service"), 30, "the unit of the host that is off to run elsewhere",
               accept=lambda hosts: len(hosts) == 1)
    rows = wait_until(lambda: heard(rogue), 30, "the old disk to be called for consensus, and to be asked who it is",
                      accept=lambda rows: {"fleet-raft/1", "fleet-identify/1"} <= {row[0] for row in rows})
    assert not [row for row in rows if row[1] > 0], rows
    assert "has another key than that machine" in leader.journal("fleetd", 1000)
