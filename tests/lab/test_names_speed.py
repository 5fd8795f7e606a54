# SPDX-License-Identifier: Apache-2.0
"""How long an old DNS answer lasts, and what many queries cost fleetd. All hosts of a lab have the same monotonic clock."""

from __future__ import annotations

import collections
import os
import statistics
import subprocess
import time

from caller import ask
from fleet import Cluster, install_names, write_service
from lab import Host, wait_until
from testing import lab_test

TOPIC = "speed"
ALONE = True
MEASURES = True

TTL_S = 4
ROUNDS = 5
FLOOR_RATIO = 10  # The floor is one "systemctl restart" of a local unit.
RATE = 10_000
LOAD_S = 3
SPARE_TICKS = 3  # The kernel counts CPU time in whole ticks.

CONNECT = r"""
import os, socket, sys, time
query = b"\x12\x34\1\0\0\1\0\0\0\0\0\0\3all\3web\5fleet\x08internal\0\0\1\0\1"
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.connect(("127.0.0.1", 7353))
s.settimeout(10)
"""

# Writes down the time and the number of addresses whenever that number changes.
WATCH = CONNECT + """
last, seen = None, open("/run/seen", "w", 1)
while True:
    s.send(query)
    count = s.recv(512)[7]
    if count != last:
        print(time.monotonic(), count, file=seen)
    last = count
    time.sleep(0.0005)
"""

# Asks at the given rate until it is told to end, and prints the rate of the answers. Each must have both addresses.
LOAD = CONNECT + """
count, begin = 0, time.monotonic()
print("asking", flush=True)
while not os.path.exists("/run/enough"):
    for _ in range(100):
        s.send(query)
    for _ in range(100):
        assert s.recv(512)[7] == 2
    count += 100
    time.sleep(max(0, begin + count / int(sys.argv[1]) - time.monotonic()))
print(count / (time.monotonic() - begin))
"""


def begin(cluster: Cluster) -> tuple[Host, Host, Host]:
    """Returns the leader, which runs web@1; a follower, which runs web@2; and the other follower, which watches the name."""
    cluster.wait_voters(3)
    leader = cluster.wait_leader()
    home, client = cluster.others_of(leader)
    install_names(client, cluster.build)
    cluster.ctl(leader, "start", *(
        write_service(leader, f"web@{number}.service", {"MachineMetadata": f"hostname={host.name}", "Announce": "8080"},
                      service={"StartLimitInterval": "0"}) for number, host in ((1, leader), (2, home))))
    client.write("/run/seen", "")
    client.write("/root/watch.py", WATCH)
    client.run(["systemd-run", "--quiet", "--unit=watch", "/usr/bin/python3", "/root/watch.py"])
    changed_at(client, 2)
    return leader, home, client


def changed_at(client: Host, count: int) -> float:
    """Waits until the answer has so many addresses, and returns since when it has."""
    return float(wait_until(lambda: (client.root / "run/seen").read_text().split(), 20, f"{count} addresses",
                            accept=lambda words: words[-1:] == [str(count)])[-2])


@lab_test(tier="long", deadline_s=90, conf={"agent_ttl": f"{TTL_S}s"})
def test_how_long_an_old_answer_lasts(cluster: Cluster) -> None:
    leader, home, client = begin(cluster)
    # Without a unit that refers to it, systemd would forget the timestamps of a stopped web@2.
    home.write("/run/systemd/system/floor.service",
               "[Unit]\nAfter=web@2.service\nStartLimitIntervalSec=0\n[Service]\nExecStart=/bin/sleep infinity\n")
    took: dict[str, list[float]] = collections.defaultdict(list)
    floors = []

    def since(change: str, count: int) -> float:
        return changed_at(client, count) - int(home.show("web@2.service", f"{change}TimestampMonotonic")) / 1e6

    for _ in range(ROUNDS):
        asked = time.monotonic()
        home.systemctl("restart", "floor.service")
        floors.append(time.monotonic() - asked)
        for event, command in (("stops", ["stop"]), ("crashes", ["kill", "-s", "KILL"])):
            home.systemctl(*command, "web@2.service")
            took[event].append(since("ActiveExit", 1))
            home.systemctl("start", "web@2.service")
            took["starts"].append(since("ActiveEnter", 2))
        # A drained instance leaves the answer before systemd stops it. So the time counts from the call of fleetctl.
        asked = time.monotonic()
        cluster.ctl(leader, "drain", "--no-block", home.name)
        took["is drained"].append(changed_at(client, 1) - asked)
        cluster.ctl(leader, "undrain", home.name)
        changed_at(client, 2)

    assert cluster.leader() is leader
    home.cut()  # The first step of a power cut; the others take a while.
    cut = time.monotonic()
    home.power_cut()
    lost = changed_at(client, 1) - cut

    floor = statistics.median(floors)
    print(f"       the floor, systemctl restart: {1000 * floor:.1f} ms")
    for event, times in took.items():
        print(f"       an instance {event}: median {1000 * statistics.median(times):.1f} ms, at most {1000 * max(times):.1f} ms")
    print(f"       its host loses power: {lost:.2f} s; agent_ttl is {TTL_S} s")
    assert all(0 < statistics.median(times) < FLOOR_RATIO * floor for times in took.values()), (floor, took)
    assert lost < 1.5 * TTL_S, lost


def used_ticks(hosts: list[Host]) -> list[int]:
    """The CPU time that the fleetd of each host uses in the next LOAD_S seconds."""
    files = [host.root / f"proc/{host.main_pid('fleetd.service')}/stat" for host in hosts]

    def read() -> list[int]:
        return [sum(map(int, file.read_text().rpartition(")")[2].split()[11:13])) for file in files]

    before = read()
    time.sleep(LOAD_S)
    return [now - then for now, then in zip(read(), before)]


@lab_test(tier="long", deadline_s=90)
def test_many_queries_do_not_disturb_fleetd(cluster: Cluster) -> None:
    leader, _, client = begin(cluster)
    client.systemctl("stop", "watch")
    term = ask(leader, "GET", "status")[1]["term"]
    idle = used_ticks([client, leader])
    load = client.popen(["/usr/bin/python3", "-c", LOAD, str(RATE)], stdout=subprocess.PIPE)
    assert load.stdout and load.stdout.readline() == "asking\n"
    busy = used_ticks([client, leader])
    cluster.ctl(client, "start", write_service(client, "late.service", {"MachineMetadata": f"hostname={client.name}"}))
    assert client.is_active("late.service")
    client.write("/run/enough", "")
    rate = float(load.communicate(timeout=30)[0])
    tick_ms = 1000 // os.sysconf("SC_CLK_TCK")
    for role, without, during in zip(("the asked host", "the leader"), idle, busy):
        print(f"       {rate:.0f} answers a second: fleetd of {role} uses {during * tick_ms} ms in {LOAD_S} s, idle {without * tick_ms} ms")
        assert during <= 2 * without + SPARE_TICKS, (idle, busy)
    assert rate > 0.8 * RATE, rate
    assert cluster.leader() is leader and ask(leader, "GET", "status")[1]["term"] == term
