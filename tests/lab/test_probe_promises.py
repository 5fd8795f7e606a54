# SPDX-License-Identifier: Apache-2.0
"""A probe may hold up a rollout, but takes away neither time nor a name. So files that worked before the probes work alike."""

from __future__ import annotations

import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from fleet import Cluster, install_names
from lab import Lab, wait_until
from publishing import PUBLISH, prepare
from test_versions import LEVEL_13, previous_build
from testing import lab_test

TOPIC = "publishing"

# Arguments: its text, the seconds until it listens, the seconds for the page /, and that page's status.
SERVER = """
import http.server, os, sys, time
text, start_s, page_s, status = sys.argv[1], *map(int, sys.argv[2:])
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        time.sleep(page_s if self.path == "/" else 0)
        self.send_response(status)
        self.end_headers()
        self.wfile.write(text.encode())
time.sleep(start_s)
http.server.ThreadingHTTPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
"""
# Each command lists the peers.
PEER_LISTS = {
    "all": "getent ahostsv4 all.all-peer.fleet.internal | cut -d ' ' -f 1",
    "nearest": "getent ahostsv4 nearest.nearest-peer.fleet.internal | cut -d ' ' -f 1",
    "srv": "dig @127.0.0.1 -p 353 +short SRV _._tcp.srv-peer.fleet.internal | cut -d ' ' -f 4",
}
HAPROXY = """
resolvers fleet
    nameserver fleet-dns 127.0.0.1:353
    timeout resolve 500ms
listen web
    bind :8000
    mode http
    retries 0
    timeout connect 1s
    timeout client 1m
    timeout server 1m
    server-template web 5 _._tcp.srv-peer.fleet.internal resolvers fleet resolve-prefer ipv4 init-addr none
"""


def begin(cluster: Cluster) -> None:
    first = cluster.hosts[0]
    for host in cluster.hosts:
        prepare(host)
        install_names(host, cluster.build)
        host.write("/srv/server.py", SERVER)
    cluster.ctl(first, "set", "service_network=10.96.0.0/16")
    cluster.ctl(first, "add", "publish", PUBLISH)
    cluster.ctl(first, "apply", PUBLISH, timeout=200)


def apply(cluster: Cluster, name: str, arguments: str, *lines: str) -> subprocess.CompletedProcess[str]:
    cluster.hosts[0].write(f"/root/{name}/{name}.service", "\n".join([
        "[Service]", f"ExecStart=/usr/bin/python3 -S /srv/server.py {arguments}", *lines, "[X-Fleet]", "Announce=8080",
        "DynamicPort=yes", f"Publish=http://{name}.test", "UpdateWatchSec=1", "UpdateOnFailure=rollback", ""]))
    return cluster.ctl(cluster.hosts[0], "apply", f"/root/{name}", check=False, timeout=400)


def fetch(cluster: Cluster, *words: str) -> str:
    return cluster.hosts[0].run(["curl", "-sf", "--max-time", "5", *words], check=False).stdout


def release(cluster: Cluster, name: str, arguments: str, *lines: str) -> subprocess.CompletedProcess[str]:
    """Replaces a version that serves at once."""
    first = apply(cluster, name, "old 0 0 200", *lines)
    assert first.returncode == 0, first
    wait_until(lambda: fetch(cluster, f"-HHost: {name}.test", "http://127.0.0.1/text") == "old", 30, f"{name} to serve")
    return apply(cluster, name, f"new {arguments}", *lines)


def check_good_release(cluster: Cluster, name: str, arguments: str, *lines: str) -> None:
    result = release(cluster, name, arguments, *lines)
    assert result.returncode == 0, result
    wait_until(lambda: fetch(cluster, f"-HHost: {name}.test", "http://127.0.0.1/text") == "new", 60, f"the new {name} to serve")


def start_peers(cluster: Cluster, kind: str) -> int:
    """Each replica listens when it has found all three, and /run/hold does not exist. Returns their port."""
    port = 8001 + list(PEER_LISTS).index(kind)
    for host in cluster.hosts:
        host.write(f"/srv/{kind}.sh", f'while [ "$({PEER_LISTS[kind]} | sort -u | wc -l)" != 3 ] || [ -e /run/hold ]\n'
                                      "do sleep 1; done\n"
                                      f"PORT={port} exec python3 -S /srv/server.py $(hostname) 0 0 200\n")
    cluster.hosts[0].write(f"/root/{kind}/{kind}-peer@.service", "\n".join([
        "[Service]", "ExecStartPre=/bin/sleep %i", f"ExecStart=/bin/sh /srv/{kind}.sh", "[X-Fleet]", "Replicas=3",
        f"Announce={port}", f"Conflicts={kind}-peer@*", "UpdateWatchSec=1", ""]))
    cluster.ctl(cluster.hosts[0], "apply", f"/root/{kind}", timeout=200)
    return port


def wait_peers(cluster: Cluster, port: int) -> None:
    wait_until(lambda: [host.name for host in cluster.hosts if not fetch(cluster, f"http://{host.ip}:{port}/")], 60,
               f"all peers to serve port {port}", accept=lambda waiting: not waiting)


def check_peers(cluster: Cluster, kind: str) -> None:
    port = start_peers(cluster, kind)
    wait_peers(cluster, port)
    cluster.ctl(cluster.hosts[0], "restart", f"{kind}-peer@2", timeout=200)
    wait_peers(cluster, port)


def side_by_side(*checks: Callable[[], None]) -> None:
    with ThreadPoolExecutor(len(checks)) as pool:
        failures = [future.exception() for future in [pool.submit(check) for check in checks]]
    assert not any(failures), "\n".join(str(failure) for failure in failures if failure)


def check_good_files(cluster: Cluster) -> None:
    begin(cluster)
    side_by_side(lambda: check_peers(cluster, "all"),
                 lambda: check_peers(cluster, "nearest"),
                 lambda: check_peers(cluster, "srv"),
                 lambda: check_good_release(cluster, "slow-start", "25 0 200", "TimeoutSec=15"),
                 lambda: check_good_release(cluster, "slow-page", "0 9 200"),
                 lambda: check_good_release(cluster, "slower-page", "0 14 200"))


@lab_test(tier="ci", hosts=3, deadline_s=400)
def test_files_from_before_the_probes_work(cluster: Cluster) -> None:
    check_good_files(cluster)


@lab_test(tier="long", topic="upgrades", hosts=3, deadline_s=900)
def test_the_same_files_work_with_3_1(lab: Lab) -> None:
    cluster = Cluster(lab)
    cluster.build = previous_build(LEVEL_13)
    cluster.start()
    check_good_files(cluster)


@lab_test(tier="long", hosts=3, deadline_s=500)
def test_broken_releases_still_fail(cluster: Cluster) -> None:
    def check(name: str, arguments: str, reason: str, *lines: str) -> None:
        result = release(cluster, name, arguments, *lines)
        assert result.returncode == 1 and reason in result.stderr and "rolled back to revision 1" in result.stderr, result
        assert fetch(cluster, f"-HHost: {name}.test", "http://127.0.0.1/text") == "old"

    begin(cluster)
    side_by_side(lambda: check("hangs", "0 1000 200", "gives no response"),
                 lambda: check("unlimited", "0 0 500", "responds with 500", "TimeoutStartSec=0"))


@lab_test(tier="long", hosts=3, deadline_s=300)
def test_a_proxy_by_srv_avoids_an_instance_until_it_serves(cluster: Cluster) -> None:
    def responders() -> set[str]:
        return {fetch(cluster, "http://127.0.0.1:8000/") for _ in range(12)}

    first, second, third = cluster.hosts
    begin(cluster)
    third.write("/run/hold", "")
    start_peers(cluster, "srv")
    first.write("/srv/haproxy.cfg", HAPROXY)
    first.run(["systemd-run", "--quiet", "--unit=own-proxy", "/usr/sbin/haproxy", "-f", "/srv/haproxy.cfg"])
    wait_until(responders, 60, "only the instances that serve", accept=lambda found: found == {first.name, second.name})
    third.run(["rm", "/run/hold"])
    wait_until(responders, 60, "all instances", accept=lambda found: found == {host.name for host in cluster.hosts})
