# SPDX-License-Identifier: Apache-2.0
"""Five hosts with examples/shop are rebooted under load, and the leader is killed in each state of the queue."""

from __future__ import annotations

import time
from contextlib import suppress
from typing import NamedTuple

from fleet import Cluster
from lab import Host, LabError, wait_until
from test_reboots import DEADLINE_S, assert_unmarked, boots, entries, events, problems
from test_shop import Shop, deploy, page
from testing import lab_test

TOPIC = "observing"
STATES = ("queued", "draining", "rebooting", "settling")

# 50 requests a second to the proxies in the arguments. Writes a line for each: its times, proxy, path and status.
LOAD = """
import http.client, itertools, sys, time
from concurrent.futures import ThreadPoolExecutor

def ask(address, path):
    begin = time.time()
    try:
        connection = http.client.HTTPConnection(address, timeout=30)
        connection.request("GET", path, headers={"Host": "shop.example.com"})
        response = connection.getresponse()
        status = f"{response.status}{'-db' if b'database' in response.read() else ''}"
        connection.close()
    except Exception as error:
        status = type(error).__name__
    log.write(f"{begin} {time.time()} {address} {path} {status}\\n".encode())

log = open("/run/load", "ab", 0)
begin = time.monotonic()
with ThreadPoolExecutor(512) as pool:
    for number, request in enumerate(itertools.cycle(itertools.product(sys.argv[1:], ("/", "/health")))):
        time.sleep(max(0, begin + number / 50 - time.monotonic()))
        pool.submit(ask, *request)
"""


class Request(NamedTuple):
    begin: float
    end: float
    address: str
    path: str
    status: str


def kill_leader(cluster: Cluster) -> bool:
    """systemd starts the killed fleetd again a second later."""
    with suppress(LabError):
        leader = cluster.leader()
        return leader is not None and leader.systemctl("kill", "--signal=KILL", "fleetd", check=False).returncode == 0
    return False


def follow(cluster: Cluster) -> None:
    """Each host stays down until the leader has been killed in that state, and for longer than agent_ttl."""
    killed = set()
    down_since: dict[Host, float] = {}

    def step() -> set[str]:
        states = {entry["state"] for entry in entries(cluster).values()}
        for state in STATES:
            if state in states and state not in killed and kill_leader(cluster):
                killed.add(state)
                break
        for host in cluster.hosts:
            if not host.is_up and time.monotonic() - down_since.setdefault(host, time.monotonic()) > 8:
                host.hold_reboots("rebooting" not in killed)
        assert sum(not host.is_up for host in cluster.hosts) <= 1
        assert "failed" not in states, entries(cluster)
        return states

    wait_until(step, 8 * DEADLINE_S, "all machines to be done", accept=lambda states: states == {"done"})
    assert killed == set(STATES), killed


def outages(cluster: Cluster) -> dict[Host, tuple[float, float]]:
    """For each host: from when it was told to reboot until it was done."""
    times = {(event["hostname"], event["kind"]): event["at"] / 1000 for event in events(cluster, "--kind=reboot")}
    return {host: (times[host.name, "reboot.rebooting"], times[host.name, "reboot.done"]) for host in cluster.hosts}


@lab_test(tier="long", hosts=6, spare=1, deadline_s=1200, conf={"agent_ttl": "5s"})
def test_the_shop_is_rebooted_under_load(cluster: Cluster) -> None:
    shop, client = Shop(cluster), cluster.lab.hosts[5]
    deploy(shop)
    cluster.wait_voters(5)
    [home] = cluster.where_truly("db.service")
    assert f"db.service is down while {home.name} reboots" in shop.ctl("reboot", "--all", status=1)

    client.write("/root/load.py", LOAD)
    client.run(["systemd-run", "--quiet", "--unit=load", "/usr/bin/python3", "/root/load.py",
                *(host.ip for host in cluster.hosts)])
    for host in cluster.hosts:
        host.hold_reboots()
    shop.ctl("reboot", "--all", "--allow-downtime", "--no-block")
    follow(cluster)
    for host in cluster.hosts:
        assert wait_until(lambda host=host: page(host), DEADLINE_S, f"the shop on {host.name}").endswith("so far: 1")
    client.systemctl("stop", "load")

    down = outages(cluster)

    def overlaps(request: Request, host: Host) -> bool:
        return request.end >= down[host][0] and request.begin <= down[host][1]

    proxies = {host.ip: host for host in cluster.hosts}
    requests = [Request(float(begin), float(end), *rest)
                for begin, end, *rest in map(str.split, client.read("/run/load").splitlines())]
    failed = [request for request in requests if request.status != "200" and not overlaps(request, proxies[request.address])]
    # The only database is sticky, so the pages that need it are down with its host.
    lost = [request for request in failed if not (request.path == "/" and overlaps(request, home))]
    print(f"       {len(requests)} requests; {sum(request.status != '200' for request in requests) - len(failed)} went to a host "
          f"that was down, {len(failed) - len(lost)} needed the database while its host was down, {len(lost)} were lost")
    assert not lost, (lost[:10], down)
    assert [boots(host) for host in cluster.hosts] == [2] * 5
    assert cluster.where_truly("db.service") == [home]
    assert {event["unit"] for event in events(cluster, "-p", "err")} <= {"db.service", "db-password.service"}
    assert not problems(cluster)
    assert_unmarked(cluster)
