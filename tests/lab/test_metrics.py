# SPDX-License-Identifier: Apache-2.0
"""The add-on "metrics" with Debian's Prometheus and HAProxy: its counts, who reads them, and how its history moves."""

from __future__ import annotations

import json
import time
from typing import Any

import debs
import publishing
import test_remote
from fleet import Cluster, write_service
from lab import Host, wait_until
from nights import VISITS_PER_S, Shop, give_programs
from pages import example
from test_private_ports import assert_closed, service_address, wait_open
from test_streams import certify
from testing import lab_test

TOPIC = "observing"
SCRAPE_S = 15
MACHINES = "count(fleet_machine_used_memory_bytes)"


def curl(host: Host, *words: str) -> str:
    return host.run(["curl", "-sgk", "--noproxy", "*", *words]).stdout


class Reader:
    """Sends queries as the page does, to a "fleetctl dashboard" on a host."""

    def __init__(self, host: Host, name: str, *options: str) -> None:
        self.host, self.socket = host, f"/run/{name}.sock"
        host.run(["systemd-run", f"--unit={name}", "-E", "HOME=/root", "fleetctl", *options, "dashboard",
                  f"--listen=unix:{self.socket}", "--origin=http://localhost"])

    def post(self, body: object) -> Any:
        return json.loads(curl(self.host, "--unix-socket", self.socket, "-H", "Origin: http://localhost",
                               "--json", json.dumps(body), "http://localhost/series"))

    def wait_for(self, text: str, query: str = MACHINES, at: float | None = None) -> None:
        wait_until(lambda: json.dumps(self.post({"queries": [{"query": query, "time": at or time.time()}]})), 90,
                   f"{text} for {query}", accept=lambda response: text in response)


def assert_private(home: Host, outsider: Host) -> None:
    ports = [f"tcp {address} {port}" for address in (home.ip, home.ip6) for port in (9090, 7392, 7393)]
    wait_open(home, ports)
    wait_open(outsider, [f"tcp {home.ip} 7390"])
    assert_closed(outsider, ports)


@lab_test(tier="story", pages=["metrics.md"], hosts=2, spare=1, deadline_s=300)
def test_one_host_needs_one_command(cluster: Cluster) -> None:
    host, outsider = cluster.lab.hosts
    give_programs(host)
    host.run(["env", "-C", "/root", "sh", "-ec", example("metrics.md", "add --now metrics\n")], timeout=180)
    assert_private(host, outsider)
    shop = Shop(cluster)
    shop.wait_value(MACHINES, 1)
    assert shop.query("up offset -10s") and not shop.query("up offset -70s"), "the last sample of a lost host must expire"
    Reader(host, "reader").wait_for('"1"')


@lab_test(tier="long", hosts=3, spare=1, deadline_s=900)
def test_the_counts_agree_with_a_ledger(cluster: Cluster) -> None:
    shop, outsider = Shop(cluster), cluster.lab.hosts[2]
    shop.open()
    shop.start_visitor()
    requests, failures = (f"{SCRAPE_S} * sum(sum_over_time(proxy:fleet_{name}:irate[1h]))" for name in ("requests", "failures"))
    shop.wait_value(requests, 150)
    shop.add("publish", "SLOW_REQUEST_MS=600")
    shop.slow_release()
    shop.wait_value('count(resets(haproxy_backend_http_requests_total{proxy="web.8080"}[1h]) > 0)', 2)
    shop.wait_value(requests, 330)
    [mean] = shop.query("proxy:fleet_response_seconds:mean")
    assert 0.06 < float(mean["value"][1]) < 0.2, mean  # One request in seven takes 0.9 s.
    shop.client.systemctl("stop", "visitor")
    shop.wait_value("proxy:fleet_requests:irate == bool 0", 1)
    ledger, scrape = shop.ledger(), SCRAPE_S * VISITS_PER_S
    for query, true, margin in ((requests, len(ledger), scrape), (failures, ledger.count("500"), scrape / 7 + 2)):
        counted = float(shop.query(query)[0]["value"][1])
        print(f"       counted {counted:.1f} of {true}")
        assert true - margin <= counted <= true + 2

    for key in ("", "Bearer none", "Bearer"):
        assert "404" in curl(outsider, "-H", f"Authorization: {key}", f"https://{shop.client.ip}/.well-known/fleet-metrics")
    address = service_address(shop.client, "metrics")
    for host in cluster.hosts:
        wait_until(lambda: curl(host, "-f", "http://metrics-api.fleet.internal:9090/api/v1/labels"), 30, "Grafana's URL")
        wait_open(host, [f"tcp {address} 9090"])
        outsider.run(["ip", "route", "replace", address, "via", host.ip])
        assert_closed(outsider, [f"tcp {address} 9090"])

    shop.add("metrics", "SCRAPE=web:http wbe")
    shop.wait_value('count(shop_orders_total{unit=~"web@..service"})', 2)
    wait_until(lambda: "SCRAPE=wbe in metrics.env yields nothing" in shop.ctl("status"), 90, "a warning")
    assert not shop.query('proxy:fleet_requests:irate{proxy="forged.80"}')
    shop.add("metrics", "SCRAPE=web")
    wait_until(lambda: "SCRAPE=" not in shop.ctl("status"), 60, "the warning to end")
    refused = cluster.ctl(shop.client, "add", "--now", "metrics", "/root/metrics", "-E", "KEEP_MB=1G", check=False)
    assert refused.returncode == 1 and "KEEP_MB in metrics.env must be a number" in refused.stdout + refused.stderr, refused
    shop.wait_value(requests, 330)


@lab_test(tier="long", hosts=4, spare=1, deadline_s=900, conf={"api_listen": "0.0.0.0:49153", "voters": "1"})
def test_who_reads_and_how_the_history_moves(cluster: Cluster) -> None:
    shop, (leader, first, second, outsider) = Shop(cluster), cluster.lab.hosts
    give_programs(leader, second)
    publishing.prepare(first)
    debs.offer(first, *debs.download(first, "prometheus"))
    shop.ctl("demote", first.name)
    shop.ctl("set", "host_role=none", "private_ports=no")
    shop.ctl("start", write_service(leader, "db.service", {"Announce": "metrics:5432", "MachineID": leader.name},
                                    "systemd-socket-activate --accept --listen=5432 /bin/true"))
    shop.ctl("cordon", leader.name, second.name)
    shop.add("metrics")
    assert first.show("prometheus.service", "LoadState") == "masked"
    assert_private(first, outsider)
    first.systemctl("restart", "fleetd")
    assert_private(first, outsider)
    shop.wait_value(MACHINES, 3)
    recorded = time.time()
    assert "Announce= opens" not in shop.ctl("events")

    test_remote.prepare(cluster)
    laptop = Reader(first, "laptop", f"--tunnel=root@{leader.ip}")
    laptop.wait_for('"3"')
    logins = leader.journal("remote-sshd").count("Accepted")
    laptop.wait_for("parse error", "up{")
    laptop.wait_for('"3"')
    assert leader.journal("remote-sshd").count("Accepted") == logins > 0

    viewer = Reader(leader, "viewer", *certify(cluster, leader, "eve", "viewer").split())
    viewer.wait_for('"3"')
    viewer.wait_for("are refused", 'label_join(up, "a", "", "job")')
    for target in json.loads(curl(first, "http://127.0.0.1:9090/api/v1/targets"))["data"]["activeTargets"]:
        assert "403" in curl(first, target["scrapeUrl"])
    for route, body, status in (("viewer-streams", {"service": "metrics", "port": 9090}, 404),
                                ("viewer-streams", {"service": "db", "port": 5432}, 404),
                                ("viewer-streams", {"unit": "metrics.service", "command": ["true"]}, 400),
                                ("viewer-streams", {"service": "metrics", "port": 7392, "command": ["true"]}, 400),
                                ("streams", {"service": "metrics", "port": 7392}, 403)):
        response = curl(leader, "--cert", "/root/eve.pem", "-H", "Upgrade: fleet-stream/1", "--json", json.dumps(body),
                        f"https://{leader.ip}:49153/fleet/v1/{route}")
        assert json.loads(response)["error"]["code"] == status, (body, response)
    shop.ctl("revoke-client-cert", "eve")
    viewer.wait_for("revoked")

    local = Reader(leader, "local")
    local.wait_for('"3"')
    shop.ctl("set", "host_role=viewer")  # The lab asks each host for the machines.
    cluster.add(outsider)
    shop.wait_value(MACHINES, 4)

    # The least loaded machines cannot run the add-on: the new one has no Prometheus, and the leader's port is taken.
    leader.run(["systemd-run", "systemd-socket-activate", "--accept", "--listen=9090", "/bin/true"])
    shop.ctl("uncordon", leader.name, second.name)
    shop.ctl("start", *(write_service(leader, f"load{number}.service", {"MachineID": second.name}) for number in range(3)))
    shop.ctl("reboot", first.name)
    assert cluster.wait_active("metrics.service") == [second]
    local.wait_for('"3"', at=recorded)

    second.power_cut()
    wait_until(lambda: cluster.where("metrics.service") == [first], 180, "the add-on to return")
    shop.wait_value(f"count(timestamp(fleet_machine_used_memory_bytes) > {time.time()}) == 3", 3)
