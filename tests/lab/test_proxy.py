# SPDX-License-Identifier: Apache-2.0
"""A proxy on every host finds the instances of a service by name: the example of docs/guide/service-discovery.md runs as users run it."""

from __future__ import annotations

import time

from fleet import TOP, Cluster, install_names
from lab import Host, wait_until
from testing import lab_test

TOPIC = "features"
EXAMPLES = TOP / "docs/examples"
DEADLINE_S = 20

# One request after the other. Writes down when it was sent, how long it took, and the answer or the failure.
ASK = """
import time, urllib.request
with open("/run/asked", "w", 1) as asked:
    while True:
        begin = time.time()
        try:
            with urllib.request.urlopen("http://127.0.0.1/", timeout=30) as answer:
                said = answer.read().decode().strip()
        except Exception as error:
            said = f"failed: {error!r}"
        print(begin, time.time() - begin, said, file=asked)
        time.sleep(0.02)
"""


class Client:
    """Asks the proxy of its host all the time."""

    def __init__(self, host: Host) -> None:
        self.host = host
        # HAProxy is ready a moment before it has its first answer from the DNS server.
        wait_until(lambda: host.run(["curl", "-sf", "http://127.0.0.1/"]).stdout, DEADLINE_S, f"the proxy of {host.name} to find web")
        host.write("/root/ask.py", ASK)
        host.run(["systemd-run", "--quiet", "--unit=ask", "/usr/bin/python3", "/root/ask.py"])

    def asked(self) -> list[tuple[float, float, str]]:
        whole = self.host.read("/run/asked").rpartition("\n")[0]
        rows = [line.split(" ", 2) for line in whole.splitlines()]
        return [(float(begin), float(took), said) for begin, took, said in rows]

    def failures(self) -> list[str]:
        return [said for _, _, said in self.asked() if said.startswith("failed: ")]

    def last_heard(self, answer: str) -> float:
        return max(begin for begin, _, said in self.asked() if said == answer)

    def wait_heard(self, answers: set[str]) -> None:
        """Waits until the latest requests have reached these instances, and no others."""
        wait_until(lambda: {said for _, _, said in self.asked()[-20:]}, DEADLINE_S,
                   f"the proxy of {self.host.name} to lead to {sorted(answers)}", accept=lambda heard: heard == answers)


def wait_all_heard(cluster: Cluster, clients: list[Client], *numbers: int) -> dict[int, str]:
    """Waits until these instances of web are active, and each client reaches all of them, and no others. Returns what they say."""
    def active() -> dict[int, str]:
        return {number: f"web@{number} on {host.name}" for number in range(1, 5) for host in cluster.where_truly(f"web@{number}.service")}

    found = wait_until(active, DEADLINE_S, f"web@ {numbers} to be active", accept=lambda found: tuple(found) == numbers)
    for client in clients:
        client.wait_heard(set(found.values()))
    return found


def tell_last_request(clients: list[Client], event: str, answer: str, begin: float) -> None:
    last = max(client.last_heard(answer) for client in clients)
    print(f"       an instance {event}: it gets requests for {1000 * (last - begin):.0f} ms")


@lab_test(tier="slow", hosts=3, deadline_s=150, conf={"agent_ttl": "4s"})
def test_a_proxy_on_every_host(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    for host in cluster.hosts:
        install_names(host, cluster.build)
        # systemd does this when a host boots that is no container. Without it, services get no credentials.
        host.run(["mount", "--make-rshared", "/"])
    for name in ("web@.service", "proxy.service"):
        one.install(EXAMPLES / name, f"/root/{name}", 0o644)
        cluster.ctl(one, "start", f"/root/{name}")
    clients = [Client(host) for host in cluster.hosts]
    found = wait_all_heard(cluster, clients, 1, 2, 3)

    begin = time.time()
    cluster.ctl(one, "scale", "web@=2")
    wait_all_heard(cluster, clients, 1, 2)
    tell_last_request(clients, "is stopped", found[3], begin)
    cluster.ctl(one, "scale", "web@=4")
    wait_all_heard(cluster, clients, 1, 2, 3, 4)
    assert not any(client.failures() for client in clients), [client.failures() for client in clients]

    cluster.wait_voters(3)
    begin = time.time()
    three.power_cut()
    clients = clients[:2]
    found = wait_all_heard(cluster, clients, 1, 2, 3, 4)
    for client in clients:
        slowest = max(took for at, took, _ in client.asked() if at > begin - 1)
        print(f"       a host loses power: the slowest request through {client.host.name} takes {slowest:.1f} s")
        # Nobody can repeat a request that was answered in part.
        assert slowest < 10 and len(client.failures()) <= 1, (slowest, client.failures())

    # With UpdateOrder=start-first. The other instances would follow.
    failures = [client.failures() for client in clients]
    [old] = cluster.where_truly("web@1.service")
    begin = time.time()
    cluster.ctl(one, "restart", "--no-block", "web@")
    wait_until(lambda: old.show("web@1.service", "ActiveState"), DEADLINE_S, "the old web@1 to end", accept=lambda state: state == "inactive")
    tell_last_request(clients, "is replaced", found[1], begin)
    [new] = [host for host in cluster.hosts[:2] if host is not old]
    for client in clients:
        wait_until(lambda client=client: {said for _, _, said in client.asked()[-20:] if said.startswith("web@1 ")}, DEADLINE_S,
                   "the new web@1 to get requests", accept=lambda heard: heard == {f"web@1 on {new.name}"})
    assert [client.failures() for client in clients] == failures
