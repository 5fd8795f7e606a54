# SPDX-License-Identifier: Apache-2.0
"""A neighbour floods the cluster port and the API of every host (flood.py): with connections that say nothing, too little, or
nonsense; with certificates that are forged, expired, revoked, or somebody else's; with join tokens that let nobody in any
more; with messages that cost much to decode. Nobody gets in, units start as fast as before, and when it is over nothing is
left of it."""

from __future__ import annotations

import base64
import json
import os
import statistics
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from fleet import PORT, Cluster, write_service
from lab import Host, wait_until
import sanitizers
from test_access import FORGE, issue
from testing import lab_test
from witness import fleetd_pid, lives, wait_once_each

TOPIC = "speed"
ALONE = True
API_PORT = 49153
CONF = {"api_listen": f"0.0.0.0:{API_PORT}", "agent_ttl": "3s"}
FLOOD = Path(__file__).parent / "harness/flood.py"
KEPT = [f"kept@{number}.service" for number in range(5)]
RATE = 190  # Connections a second, on all three hosts together: 10,000 in a minute, with something to spare.
COSTLY_RATE = 30  # Connections a second to the leader, each with a message of up to 512 KiB.
SLOWER = 1.2  # That much longer a start may take, by the median.
# Three windows of a few seconds, where hosts and attackers share two processors, say less. The short form finds starts that
# hang or queue; the minute is the measurement.
SLOWER_BRIEFLY = 2.0
ALIKE = 0.25  # By which part the processor time that attackers take in the two kinds of windows may differ.
SWING = 1.5  # If the windows of comparison differ by more than that among themselves, the machine was busy with other things.
STARTS_MIN = 100  # So many in a minute, at least.
QUIET_S = 2.0
GROWTH_KIB = 512  # Of one fleetd, by an attack like those before it while nothing else happens.
TICKS_PER_S = os.sysconf("SC_CLK_TCK")

# Starts a new unit, stops and destroys it, again and again; prints how long each start took.
STARTS = r"""
import json, os, subprocess, sys, time
os.makedirs("/root/units", exist_ok=True)
end, number, took = time.monotonic() + float(sys.argv[2]), 0, []
while time.monotonic() < end:
    name = f"/root/units/{sys.argv[1]}-{number}.service"
    with open(name, "w") as file:
        file.write("[Service]\nExecStart=/bin/sleep infinity\n")
    begin = time.perf_counter()
    subprocess.run(["fleetctl", "start", name], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
    took.append(time.perf_counter() - begin)
    subprocess.run(["fleetctl", "stop", name.split("/")[-1]], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["fleetctl", "destroy", name.split("/")[-1]], check=True, stdout=subprocess.DEVNULL)
    number += 1
print(json.dumps(took))
"""


def measure(host: Host, name: str, seconds: float) -> list[float]:
    host.write("/root/starts.py", STARTS)
    return json.loads(host.run(["python3", "/root/starts.py", name, str(seconds)], timeout=seconds + 60).stdout)


def size_kib(host: Host) -> int:
    status = host.read(f"/proc/{fleetd_pid(host)}/status")
    return next(int(line.split()[1]) for line in status.splitlines() if line.startswith("VmRSS:"))


def descriptors(host: Host) -> int:
    return len(host.run(["ls", f"/proc/{fleetd_pid(host)}/fd"]).stdout.split())


def secret_of(token: str) -> str:
    text = token.split(".", 1)[1]
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))[:16].hex()


def certificates(cluster: Cluster, mallory: Host) -> dict[str, Any]:
    """What Mallory has collected: 'certificates' (files on his host) and the 'identities' that he claims with them."""
    one, two = cluster.hosts[0], cluster.hosts[1]
    cluster_id = json.loads(one.run(["curl", "-s", "--unix-socket", "/run/fleet.sock",
                                     "http://fleet/fleet/v1/status"]).stdout)["cluster"]
    members = cluster.ctl(one, "list-members", "--no-legend", "--full", "--fields=machine,server").stdout
    servers = {row.split()[0].split("/")[0]: int(row.split()[1], 16) for row in members.splitlines()}
    of_one = [one.machine_id, servers[one.machine_id]]

    mallory.write("/root/forge.sh", FORGE.replace("URI:fleet://CLUSTER/client/admin/admin", f"URI:fleet://CLUSTER/machine/{one.machine_id}")
                  .replace("extendedKeyUsage=clientAuth", "extendedKeyUsage=clientAuth,serverAuth").replace("CLUSTER", cluster_id), 0o755)
    mallory.run(["sh", "/root/forge.sh"])
    brief = issue(cluster, one, "brief", "admin", "--ttl=1s")
    lost = issue(cluster, one, "lost", "admin")
    good = issue(cluster, one, "good", "admin", "--ttl=1d")
    for path in (brief, lost, good):
        mallory.write(path, one.read(path), 0o600)
    cluster.ctl(one, "revoke-client-cert", "lost")
    # Expired ones are forgotten when others are issued.
    wait_until(lambda: [row.split() for row in cluster.ctl(one, "list-client-certs", "--no-legend", "--fields=name,state").stdout.splitlines()],
               10, "a certificate to end", accept=lambda rows: ["brief", "valid"] not in rows)
    for name in ("host.crt", "host.key"):
        mallory.write(f"/root/two-{name}", two.read(f"/var/lib/fleet/tls/{name}"), 0o600)
        mallory.write(f"/root/removed-{name}", mallory.read(f"/var/lib/fleet/tls/{name}"), 0o600)
    of_mallory = [mallory.machine_id, servers[mallory.machine_id]]
    cluster.hosts.remove(mallory)
    cluster.ctl(one, "remove-machine", "--force", mallory.machine_id)
    mallory.systemctl("disable", "--now", "fleetd")
    return {"cluster": cluster_id, "clients": ["client as machine"],  # Whom the API is right to serve.
            "certificates": {"forged": ["/root/forged.pem", "/root/forged.key"], "expired": [brief], "revoked client": [lost],
                             "client as machine": [good], "other machine": ["/root/two-host.crt", "/root/two-host.key"],
                             "removed machine": ["/root/removed-host.crt", "/root/removed-host.key"]},
            "identities": {"forged": of_one, "expired": of_one, "revoked client": of_one, "client as machine": of_one,
                           "other machine": of_one, "removed machine": of_mallory}}


def tokens(cluster: Cluster, mallory: Host) -> dict[str, str]:
    """Those that let nobody in; Mallory has used one up, and was a machine of the cluster with it."""
    one = cluster.hosts[0]
    made = {"expired": cluster.ctl(one, "join-token", "--ttl=1s").stdout.strip(),
            "revoked": cluster.ctl(one, "join-token", "--ttl=1d").stdout.strip(),
            "used up": cluster.ctl(one, "join-token", "--ttl=1d", "--uses=1").stdout.strip()}
    mallory.write("/etc/fleet/join-token", made["used up"] + "\n", 0o600)
    cluster.configure(mallory)
    cluster.install(mallory)
    mallory.systemctl("start", "fleetd")
    cluster.hosts.append(mallory)
    cluster.wait_ready()
    for row in cluster.ctl(one, "join-token", "--list", "--no-legend", "--fields=id,state").stdout.splitlines():
        identity, state = row.split(None, 1)
        if state.strip() == "valid":
            cluster.ctl(one, "join-token", f"--revoke={identity}")
    return {name: secret_of(token) for name, token in made.items()} | {"unknown": "00" * 16}


def attack(mallory: Host, plan: dict[str, Any], seconds: float) -> subprocess.Popen[str]:
    return mallory.popen(["python3", "/root/flood.py", json.dumps(plan), str(seconds)],
                         stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def result(process: subprocess.Popen[str]) -> dict[str, Any]:
    out, errors = process.communicate(timeout=60)
    assert process.returncode == 0, errors
    return json.loads(out)


def cpu_s(host: Host) -> list[float]:
    """Processor time of fleetd: of its loop, of all its other threads."""
    pid = fleetd_pid(host)
    stats = host.run(["sh", "-c", f"cat /proc/{pid}/task/{pid}/stat /proc/{pid}/stat"]).stdout.splitlines()
    loop, whole = (sum(map(int, line.rsplit(")", 1)[1].split()[11:13])) / TICKS_PER_S for line in stats)
    return [loop, whole - loop]


class Window:
    """A few seconds of attacks: on the cluster's hosts, or on 'instead', which has nothing to do with them."""

    def __init__(self, cluster: Cluster, mallory: Host, plan: dict[str, Any], seconds: float,
                 work: str | None = None, instead: Host | None = None, hosts: Sequence[Host] = ()) -> None:
        drain = instead and instead.popen(["python3", "/root/flood.py", "--sink", str(seconds + 2), str(PORT), str(API_PORT)],
                                          stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        if instead:
            wait_until(lambda: instead.run(["bash", "-c", f": </dev/tcp/127.0.0.1/{PORT}"], check=False).returncode, 10,
                       "the sink to listen", accept=lambda code: code == 0)
        targets = [instead or host for host in hosts or cluster.hosts]
        attacks = [attack(mallory, plan | {"ports": {"cluster": [host.ip, PORT], "api": [host.ip, API_PORT]}}, seconds)
                   for host in targets]
        self.starts: list[float] = []
        if work:
            time.sleep(1.0)  # For Python to begin.
            self.starts = measure(cluster.hosts[0], work, seconds - 1.0)
        self.said = [result(process) for process in attacks]
        self.cpu_s = sum(part["cpu_s"] for part in self.said)  # Of attackers, and of whom they attack instead.
        if drain:
            self.cpu_s += result(drain)["cpu_s"]
        self.connections = sum(sum(part["counts"].values()) for part in self.said)

    def each_s(self) -> float:
        return self.cpu_s / self.connections


def total(windows: list[Window], key: str) -> Counter[str]:
    return sum((Counter(part[key]) for window in windows for part in window.said), Counter())


def calibrate(on_cluster: Callable[..., Window], on_sink: Callable[..., Window]) -> float:
    """How much longer a connection to the cluster keeps the attacker's processor than one to the sink."""
    return max(0.0, on_cluster().each_s() - on_sink(0.0).each_s())


def compare(cluster: Cluster, pairs: int, seconds: float, slower: float, burn_s: float,
            on_cluster: Callable[..., Window], on_sink: Callable[..., Window]) -> list[Window]:
    """Starts of units while the cluster is attacked are compared with starts while the same attackers, at the same rate,
    attack somebody else (the sink), by turns.

    Why not with starts while nobody attacks: attackers are other machines, but here they take the hosts' two processors.
    Even with the lowest priority (SCHED_IDLE) they cost caches and wakeups, and what the kernel does for their packets. That is
    not what an attack costs a cluster, and was most of what was measured. A connection to the sink needs less of the attacker
    than a handshake with fleetd does, so it takes the rest in a loop; how much that is, is measured with each pair. So what is left
    between the two kinds of windows is fleetd: what it takes of the processor, and whom it lets wait. It is still more than a
    cluster would see, for all three fleetd share two processors, and one of them serves the start."""
    one = cluster.hosts[0]
    quiet: list[list[float]] = []
    attacked: list[Window] = []
    compared: list[Window] = []
    for number in range(pairs):
        quiet.append(measure(one, f"quiet-{number}", QUIET_S))
        for kind in ("attacked", "compared") if number % 2 == 0 else ("compared", "attacked"):  # So a drift does not count.
            if kind == "attacked":
                attacked.append(on_cluster(f"attacked-{number}"))
            else:
                compared.append(on_sink(burn_s, f"compared-{number}"))
        burn_s = max(0.0, burn_s + attacked[-1].each_s() - compared[-1].each_s())

    def medians(windows: list[list[float]]) -> list[float]:
        return [statistics.median(window) for window in windows]

    def times(above: list[list[float]], below: list[list[float]]) -> float:
        return statistics.median(a / b for a, b in zip(medians(above), medians(below)))

    under, beside = [window.starts for window in attacked], [window.starts for window in compared]
    ratio, swing = times(under, beside), max(medians(beside)) / min(medians(beside))
    counts = total(attacked, "counts")
    print(f"       {counts.total()} connections of {len(counts)} kinds in {pairs * seconds:.0f} s")
    for name, windows in (("nobody is", quiet), ("somebody else is", beside), ("the cluster is", under)):
        print(f"       a start while {name} attacked: {statistics.median(sum(windows, [])) * 1000:.0f} ms "
              f"({len(sum(windows, []))}; {' '.join(f'{median * 1000:.0f}' for median in medians(windows))})")
    taken = [sum(window.cpu_s for window in windows) / pairs / seconds for windows in (compared, attacked)]
    rates = [sum(window.connections for window in windows) / pairs / seconds for windows in (compared, attacked)]
    print(f"       {ratio:.2f} times as long as while somebody else is, {times(under, quiet):.2f} times as long as while nobody is, by "
          f"the median of neighbouring windows; those of comparison differ by {swing:.2f}; attackers: {rates[0]:.0f} and {rates[1]:.0f} "
          f"connections/s, {taken[0]:.2f} and {taken[1]:.2f} processors; load {os.getloadavg()[0]:.1f}")
    assert pairs * seconds < 60 or min(len(sum(under, [])), len(sum(beside, []))) >= STARTS_MIN, "too few starts to compare"
    if not sanitizers.is_sanitized(cluster.build):
        busy = f"; the windows of comparison differ by {swing:.2f} themselves: the machine had other work, too" if swing > SWING else ""
        assert abs(taken[0] / taken[1] - 1) < ALIKE, f"the attackers' part of the processors differs: {taken}"
        assert ratio < slower, f"starts take {ratio:.2f} times as long under attack{busy}: {beside}, {under}"
    return attacked


def flood(cluster: Cluster, pairs: int, seconds: float, slower: float) -> None:
    one = cluster.hosts[0]
    mallory, instead = (host for host in cluster.lab.hosts if host not in cluster.hosts)
    cluster.wait_voters(3)
    write_service(one, "kept@.service")
    cluster.ctl(one, "start", *(f"/root/units/{name}" for name in KEPT))
    kept = wait_once_each(cluster.hosts, KEPT, 15)
    bad_tokens = tokens(cluster, mallory)
    plan: dict[str, Any] = certificates(cluster, mallory)
    plan |= {"tokens": bad_tokens, "rate": RATE / len(cluster.hosts), "burn_s": 0.0}
    for host in (mallory, instead):
        host.install(FLOOD, "/root/flood.py")
    kept = wait_once_each(cluster.hosts, KEPT, 15)
    pids = {host: fleetd_pid(host) for host in cluster.hosts}

    def on_cluster(work: str | None = None) -> Window:
        return Window(cluster, mallory, plan, seconds, work)

    def on_sink(burn_s: float, work: str | None = None) -> Window:
        return Window(cluster, mallory, plan | {"burn_s": burn_s}, seconds, work, instead)

    burn_s = calibrate(on_cluster, on_sink)  # What grows with the first ones stays.
    wait_until(lambda: max(descriptors(host) for host in cluster.hosts), 20, "the first attack's connections to be gone",
               accept=lambda count: count < 120)
    open_before = {host: descriptors(host) for host in cluster.hosts}
    attacked = compare(cluster, pairs, seconds, slower, burn_s, on_cluster, on_sink)
    counts, refused = total(attacked, "counts"), total(attacked, "refused")
    assert [part["let_in"] for window in attacked for part in window.said if part["let_in"]] == []

    # The work itself is remembered: the last requests, the log. So what the attacks cost is seen without any.
    idle = [cpu_s(host) for host in cluster.hosts]
    time.sleep(seconds)
    sizes = {host: size_kib(host) for host in cluster.hosts}
    before = [cpu_s(host) for host in cluster.hosts]
    alone = on_cluster()
    after = [cpu_s(host) for host in cluster.hosts]
    assert [part["let_in"] for part in alone.said] == [[]] * len(cluster.hosts)
    grown = {host.name: size_kib(host) - sizes[host] for host in cluster.hosts}
    print(f"       another attack has made them grow by {grown} KiB from {min(sizes.values())} KiB")
    each = [sum(c[n] - b[n] - (b[n] - a[n]) for a, b, c in zip(idle, before, after)) / alone.connections * 1000 for n in range(2)]
    print(f"       a connection takes {sum(each):.2f} ms of fleetd's processor, {each[0]:.2f} of it on the loop; of the attacker's "
          f"{alone.each_s() * 1000:.2f} ms")
    assert set(refused) == set(bad_tokens), refused  # It came so far with all of them.
    assert all(counts[f"cluster: {name} {purpose}"] > 0 for name in plan["certificates"] for purpose in ("raft", "session"))
    assert {host: fleetd_pid(host) for host in cluster.hosts} == pids
    minute = pairs * seconds >= 60
    wanted = 10_000 if minute else pairs * seconds * RATE / 2
    assert counts.total() >= wanted, f"only {counts.total()} connections: the machine was too slow to attack"
    if not sanitizers.is_sanitized(cluster.build):
        assert max(grown.values()) < GROWTH_KIB, grown
    wait_until(lambda: {host: descriptors(host) for host in cluster.hosts}, 20, "its connections to be gone",
               accept=lambda now: all(now[host] <= open_before[host] + 2 for host in now))
    assert lives(cluster.hosts, "kept@*") == kept
    assert {machine.id for machine in cluster.machines(one)} == {host.machine_id for host in cluster.hosts}

    # Who has come since, or comes back, gets through such a crowd, too.
    back = cluster.hosts[2]
    process = attack(mallory, plan | {"ports": {"cluster": [one.ip, PORT], "api": [one.ip, API_PORT]}}, 6.0)
    time.sleep(1.0)
    begin = time.monotonic()
    back.systemctl("restart", "fleetd")
    wait_until(lambda: cluster.ctl(back, "list-machines", check=False).returncode, 5, "a restarted fleetd to be served",
               accept=lambda code: code == 0)
    print(f"       a restarted fleetd is back after {time.monotonic() - begin:.1f} s of it")
    process.communicate(timeout=60)
    assert lives(cluster.hosts, "kept@*") == kept


def costly(cluster: Cluster, pairs: int, seconds: float, slower: float) -> None:
    """A host without a certificate sends the leader the messages that cost the most to decode, each as large as it may be."""
    mallory, instead = (host for host in cluster.lab.hosts if host not in cluster.hosts)
    for host in (mallory, instead):
        host.install(FLOOD, "/root/flood.py")
    cluster.wait_voters(3)
    leader = cluster.wait_leader()
    pids = {host: fleetd_pid(host) for host in cluster.hosts}
    plan = {"costly": True, "cluster": "", "certificates": {}, "rate": COSTLY_RATE, "burn_s": 0.0}

    def on_cluster(work: str | None = None) -> Window:
        return Window(cluster, mallory, plan, seconds, work, hosts=[leader])

    def on_sink(burn_s: float, work: str | None = None) -> Window:
        return Window(cluster, mallory, plan | {"burn_s": burn_s}, seconds, work, instead, [leader])

    burn_s = calibrate(on_cluster, on_sink)
    attacked = compare(cluster, pairs, seconds, slower, burn_s, on_cluster, on_sink)
    sent = total(attacked, "refused")
    before = cpu_s(leader)
    alone = on_cluster()
    each = [(b - a) / alone.connections * 1000 for a, b in zip(before, cpu_s(leader))]
    print(f"       a connection takes {sum(each):.2f} ms of the leader's processor, {each[0]:.2f} of it on the loop")
    print(f"       sent whole: {dict(sent)}")
    assert len(sent) == 4 and min(sent.values()) >= pairs * seconds * COSTLY_RATE / 5 / 2, sent
    assert [part["let_in"] for window in attacked for part in window.said if part["let_in"]] == []
    assert cluster.leader() is leader
    assert {host: fleetd_pid(host) for host in cluster.hosts} == pids


@lab_test(tier="long", hosts=5, spare=2, conf=CONF, deadline_s=180)
def test_costly_messages_of_a_stranger(cluster: Cluster) -> None:
    costly(cluster, 3, 4.0, SLOWER_BRIEFLY)


@lab_test(tier="long", hosts=5, spare=2, conf=CONF, deadline_s=600)
def test_costly_messages_of_a_stranger_for_a_minute(cluster: Cluster) -> None:
    costly(cluster, 16, 4.0, SLOWER)


@lab_test(tier="long", hosts=5, spare=2, conf=CONF, deadline_s=240)
def test_flood_for_ten_seconds(cluster: Cluster) -> None:
    flood(cluster, 3, 4.0, SLOWER_BRIEFLY)


@lab_test(tier="long", hosts=5, spare=2, conf=CONF, deadline_s=600)
def test_flood_for_a_minute(cluster: Cluster) -> None:
    flood(cluster, 16, 4.0, SLOWER)  # Many short windows: what else the machine does is in both of a pair.
