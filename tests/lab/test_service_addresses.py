# SPDX-License-Identifier: Apache-2.0
"""Service addresses (service_network): connections to them reach the active instances, whatever happens to these."""

from __future__ import annotations

import json
from collections.abc import Sequence

from fleet import Cluster, install_names, write_service
from lab import Host, wait_until
from testing import lab_test

TOPIC = "features"
NETWORK = "10.96.0.0/16"

# Says its host's name and its version to whoever connects, and again for each line. It is active when it listens.
SERVER = """
import os, socket, socketserver, sys
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        line = b"-"
        while line:
            self.wfile.write(f"{socket.gethostname()} {sys.argv[1]}\\n".encode())
            line = self.rfile.readline()
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 64
server = Server(("", int(sys.argv[2]) if sys.argv[2:] else 8080), Handler)
socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
server.serve_forever()
"""

# Connects again and again until it is told to end; prints how often who has answered, and every failure.
CLIENT = """
import collections, os, socket, sys
seen = collections.Counter()
while not os.path.exists("/run/enough"):
    try:
        with socket.create_connection((sys.argv[1], int(sys.argv[2]) if sys.argv[2:] else 8080), timeout=10) as s:
            seen[s.makefile().readline().strip() or "nothing"] += 1
    except OSError as error:
        seen[repr(error)] += 1
    open("/run/seen.new", "w").write(repr(dict(seen)))
    os.rename("/run/seen.new", "/run/seen")
"""


# Opens twelve connections; says with whom, and later how many of them still work.
STAYING_CLIENT = """
import os, socket, sys, time
files = [socket.create_connection((sys.argv[1], 8080)).makefile("rw") for _ in range(12)]
open("/run/stays", "w").write(" ".join(file.readline().split()[0] for file in files))
while not os.path.exists("/run/again"):
    time.sleep(0.02)
alive = 0
for file in files:
    try:
        file.write("again\\n")
        file.flush()
        alive += file.readline() != ""
    except OSError:
        pass
open("/run/stay", "w").write(str(alive))
"""

# Twenty connections at once; says who has answered each, or why nobody has.
BURST = """
import socket, sys, threading
answers = []
def connect():
    try:
        with socket.create_connection((sys.argv[1], 8080), timeout=30) as s:
            answers.append(s.makefile().readline().split()[0])
    except OSError as error:
        answers.append(type(error).__name__)
threads = [threading.Thread(target=connect) for _ in range(20)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
print(*answers)
"""

# On a busy host, each change of the rules takes a while.
SLOW_NFT = """#!/bin/sh
while IFS= read -r line; do sleep 0.03; printf '%s\\n' "$line"; done | /usr/sbin/nft "$@"
"""


def write_web(cluster: Cluster, version: str, replicas: int) -> str:
    for host in cluster.hosts:
        host.write("/root/server.py", SERVER)
    return write_service(cluster.hosts[0], "web@.service",
                         {"Replicas": str(replicas), "MaxPer": "machine=1", "Announce": "http:8080", "UpdateOrder": "start-first",
                          "UpdateWatchSec": "1s"}, f"/usr/bin/python3 /root/server.py {version}", {"Type": "notify"})


def begin(cluster: Cluster, replicas: int) -> str:
    """Starts instances of "web" in a cluster with service addresses; returns its address."""
    one = cluster.hosts[0]
    for host in cluster.hosts:
        install_names(host, cluster.build)
    cluster.ctl(one, "set", f"service_network={NETWORK}")
    cluster.ctl(one, "start", write_web(cluster, "first", replicas))
    wait_until(lambda: ask(one, "web.fleet.internal"), 15, "an answer", accept=lambda answer: answer.endswith("first"))
    return address_of(cluster, "web")


def address_of(cluster: Cluster, service: str) -> str:
    listed = json.loads(cluster.ctl(cluster.hosts[0], "list-services", "-o", "json", service).stdout)
    return str(listed[0]["address"])


def ask(host: Host, address: str, port: int = 8080, inside: Sequence[str] = ()) -> str:
    """What the service at the address says; else the error."""
    client = ("import socket, sys\n"
              "try: print(socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout=5).makefile().readline().strip())\n"
              "except OSError as error: print(type(error).__name__)\n")
    return host.run([*inside, "/usr/bin/python3", "-c", client, address, str(port)]).stdout.strip()


def seen_by(host: Host) -> dict[str, int]:
    found: dict[str, int] = eval(host.read("/run/seen"))  # noqa: S307 - what CLIENT has written.
    return found


@lab_test(tier="ci", deadline_s=120)
def test_no_connection_is_refused_during_a_rollout(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    cluster.hosts[2].write("/usr/local/sbin/nft", SLOW_NFT)
    cluster.hosts[2].run(["chmod", "755", "/usr/local/sbin/nft"])
    begin(cluster, 1)  # So the new instance must take over at once.
    for host in cluster.hosts:
        host.write("/root/client.py", CLIENT)
        environment = [f"--setenv={name}={value}" for name, value in host.environment.items()]  # It loads libnss_fleet.
        host.run(["systemd-run", "--quiet", "--unit=client", *environment, "/usr/bin/python3", "/root/client.py", "web.fleet.internal"])
    for host in cluster.hosts:
        wait_until(lambda: seen_by(host), 15, "an answer")
    cluster.ctl(one, "apply", write_web(cluster, "second", 1), timeout=60)
    for host in cluster.hosts:
        wait_until(lambda: seen_by(host), 15, "the new instance to answer",
                   accept=lambda seen: any("second" in answer for answer in seen))
        host.write("/run/enough", "")
        seen = seen_by(host)
        print(f"       {host.name}: {sum(seen.values())} connections during the rollout")
        assert all(answer.endswith(("first", "second")) for answer in seen), seen


@lab_test(tier="long", topic="faults", deadline_s=120)
def test_instances_with_ports_of_their_own(cluster: Cluster) -> None:
    """The client knows only the port of web@1. Nothing listens at the other announced ports, so a mix-up would be refused."""
    one = cluster.hosts[0]

    def write(version: str, port: str) -> str:
        return write_service(one, "web@.service", {"Replicas": "3", "Announce": f"{port} admin:909%i 707%i/udp",
                                                   "UpdateOrder": "start-first", "UpdateWatchSec": "200ms"},
                             f"/usr/bin/python3 /root/server.py {version}-%i 808%i", {"Type": "notify"})

    def wait_answers(*expected: str) -> None:
        before = wait_until(lambda: seen_by(one), 15, "an answer")
        wait_until(lambda: {answer.split()[-1] for answer, count in seen_by(one).items() if count > before.get(answer, 0)},
                   15, f"new answers of {expected}", accept=lambda new: new >= set(expected))

    for host in cluster.hosts:
        host.write("/root/server.py", SERVER)
    install_names(one, cluster.build)
    cluster.ctl(one, "set", f"service_network={NETWORK}")
    cluster.ctl(one, "start", write("first", "http:808%i"))
    address = address_of(cluster, "web")
    wait_until(lambda: one.run(["getent", "hosts", "web.fleet.internal"], check=False).stdout, 15, "the service address",
               accept=lambda found: address in found)
    wait_until(lambda: ask(one, address, 8081), 15, "an answer", accept=lambda answer: "first" in answer)
    one.write("/root/client.py", CLIENT)
    one.run(["systemd-run", "--quiet", "--unit=client", "/usr/bin/python3", "/root/client.py", address, "8081"])
    wait_answers("first-1", "first-2", "first-3")
    cluster.ctl(one, "apply", write("second", "http:808%i"))
    wait_answers("second-1", "second-2", "second-3")
    cluster.ctl(one, "drain", cluster.wait_active("web@1.service")[0].name)
    wait_answers("second-1", "second-2", "second-3")
    cluster.ctl(one, "stop", "web@1.service")
    wait_answers("second-2", "second-3")
    one.systemctl("stop", "client")
    seen = seen_by(one)
    print(f"       {sum(seen.values())} connections during a rollout, a drain and a stop")
    assert all(answer.startswith("node") for answer in seen), seen

    # Ports without a name belong together within a template, and not beyond it.
    cluster.ctl(one, "apply", write("third", "808%i"))
    cluster.ctl(one, "stop", "web@1.service")
    cluster.ctl(one, "start", write_service(one, "web.service", {"Announce": "6000"}))
    wait_until(lambda: {ask(one, address, 8081).split()[-1] for _ in range(8)}, 15, "both instances to answer",
               accept=lambda answers: answers == {"third-2", "third-3"})
    assert {ask(one, address, port) for port in (6000, 9091, 7071, 8084) * 2} == {"ConnectionRefusedError"}


@lab_test(tier="long", deadline_s=120)
def test_clients_prefer_the_local_instance(cluster: Cluster) -> None:
    one = cluster.hosts[0]

    def write(prefers: str) -> str:
        return write_service(one, "web.service", {"Global": "yes", "Announce": "8080", "PreferLocalInstance": prefers},
                             "/usr/bin/python3 /root/server.py first", {"Type": "notify"})

    def wait_answers(client: Host, expected: Sequence[Host]) -> None:
        wait_until(lambda: {ask(client, address).split()[0] for _ in range(12)}, 30, f"the instances that {client.name} gets",
                   accept=lambda names: names == {host.name for host in expected})

    def main_pids() -> list[str]:
        return [host.systemctl("show", "--property=MainPID", "web.service").stdout for host in cluster.hosts]

    for host in cluster.hosts:
        host.write("/root/server.py", SERVER)
        install_names(host, cluster.build)
    cluster.ctl(one, "set", f"service_network={NETWORK}")
    cluster.ctl(one, "start", write("no"))
    address = address_of(cluster, "web")
    wait_answers(one, cluster.hosts)
    before = main_pids()
    cluster.ctl(one, "apply", write("yes"))
    for host in cluster.hosts:
        wait_answers(host, [host])
    assert main_pids() == before
    one.systemctl("stop", "web.service")
    wait_answers(one, cluster.hosts[1:])


@lab_test(tier="ci", deadline_s=120)
def test_addresses_work_from_everywhere(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    address = begin(cluster, 2)
    assert three.run(["getent", "hosts", "web.fleet.internal"]).stdout.split()[0] == address
    # An address that nobody has looked up on that host; one without a service; a port that nobody has announced.
    http = address_of(cluster, "http")
    assert http != address and ask(three, http).endswith("first")
    assert ask(three, "10.96.0.77") == "ConnectionRefusedError"
    assert ask(three, address, 81) == "ConnectionRefusedError"

    # From a container: a network of its own behind the host.
    three.run(["sh", "-ec", """
        sysctl -qw net.ipv4.ip_forward=1
        ip netns add container
        ip link add c0 type veth peer name eth0 netns container
        ip address add 10.88.0.1/24 dev c0
        ip link set c0 up
        ip -n container address add 10.88.0.2/24 dev eth0
        ip -n container link set eth0 up
        ip -n container route add default via 10.88.0.1
    """])
    inside = ["ip", "netns", "exec", "container"]
    got = {ask(three, address, inside=inside) for _ in range(12)}
    assert {line.split()[-1] for line in got} == {"first"} and len(got) == 2, got

    # The rules come back when somebody deletes them, and outlive the program that makes them.
    three.run(["nft", "flush", "ruleset"])
    wait_until(lambda: ask(three, address), 15, "the rules to be back", accept=lambda answer: answer.endswith("first"))
    three.systemctl("kill", "-s", "KILL", "fleet-forward.service")
    assert ask(three, address).endswith("first")
    wait_until(lambda: three.is_active("fleet-forward.service"), 10, "fleet-forward to be back")

    # An instance that is stopped gets no connections any more, and the other one gets all of them. Its old ones stay.
    wait_until(lambda: {ask(three, address) for _ in range(8)}, 15, "both instances to answer", accept=lambda seen: len(seen) == 2)
    three.write("/root/stay.py", STAYING_CLIENT)
    three.run(["systemd-run", "--quiet", "--unit=stay", "/usr/bin/python3", "/root/stay.py", address])
    wait_until(lambda: three.read("/run/stays"), 15, "the connections", accept=lambda hosts: len(hosts.split()) == 12)
    cluster.ctl(one, "stop", "web@2.service")
    left = cluster.ctl(one, "list-services", "-o", "json", "web").stdout
    [instance] = json.loads(left)[0]["instances"]
    assert {ask(three, address) for _ in range(8)} == {f"{instance['hostname']} first"}
    before = three.read("/run/stays").split().count(instance["hostname"])
    three.write("/run/again", "")
    wait_until(lambda: three.read("/run/stay"), 15, "the old connections", accept=lambda count: int(count) == before > 0)

    # A host that does not serve the addresses leads to the instances, also if another user says that it serves them.
    three.systemctl("stop", "fleet-forward.path", "fleet-forward.service")
    claim = b"\x0a" + bytes([len(http)]) + http.encode() + b"\x18\x01"  # WatchServices: added, forwards.
    said = three.run(["runuser", "-u", "nobody", "--", "/usr/bin/python3", "-c",
                      "import socket; s = socket.socket(socket.AF_UNIX); s.connect('/run/fleet/names.sock'); "
                      f"s.sendall({len(claim).to_bytes(4, 'big') + claim!r}); assert s.recv(9)"], check=False)
    assert said.returncode == 1, said
    assert three.run(["getent", "hosts", "http.fleet.internal"]).stdout.split()[0] in instance["addresses"]
    three.systemctl("start", "fleet-forward.path")

    # A network that has a host's address would cut that host off.
    refused = cluster.ctl(one, "set", f"service_network={two.ip}/32", check=False)
    assert refused.returncode != 0
    refused = cluster.ctl(one, "set", "service_network=10.0.0.0/8", check=False)
    assert refused.returncode != 0 and "is the address of node" in refused.stderr, refused.stderr
    cluster.ctl(one, "set", "service_network=")
    wait_until(lambda: three.run(["nft", "list", "tables"]).stdout, 15, "the rules to go", accept=lambda tables: "fleet" not in tables)
    # Also if the network is gone before the program has started.
    wait_until(lambda: three.show("fleet-forward.service", "ActiveState"), 15, "its end", accept=lambda state: state == "inactive")
    three.run(["nft", "add", "table", "ip6", "fleet"])
    three.systemctl("start", "fleet-forward.service")
    wait_until(lambda: three.run(["nft", "list", "tables"]).stdout, 15, "old rules to go", accept=lambda tables: "fleet" not in tables)
    wait_until(lambda: ask(three, "web.fleet.internal"), 15, "the instance's own address", accept=lambda answer: answer.endswith("first"))
    assert three.run(["getent", "hosts", "web.fleet.internal"]).stdout.split()[0] in instance["addresses"]


@lab_test(tier="ci", deadline_s=120, conf={"agent_ttl": "3s"})
def test_clients_of_a_lost_host_get_another_one(cluster: Cluster) -> None:
    """They connect before the cluster knows that it is lost."""
    cluster.wait_voters(3)
    address = begin(cluster, 2)
    homes = {ask(cluster.hosts[0], address).split()[0] for _ in range(12)}
    lost = next(host for host in cluster.hosts if host.name in homes and host is not cluster.leader())
    client = next(host for host in cluster.hosts if host is not lost)
    wait_until(lambda: ask(client, address), 15, "an answer", accept=lambda answer: answer.endswith("first"))
    client.write("/root/burst.py", BURST)
    lost.power_cut()
    answers = client.run(["/usr/bin/python3", "/root/burst.py", address], timeout=60).stdout.split()
    assert len(answers) == 20 and set(answers) <= {host.name for host in cluster.hosts if host is not lost}, answers
