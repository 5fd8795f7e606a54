# SPDX-License-Identifier: Apache-2.0
"""Units find each other by name, and start and stop in the order in which they need each other."""

from __future__ import annotations

import json
from typing import Any

from fleet import TOP, Cluster, write_service
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3, conf={"agent_ttl": "4s"})
CLIENT = (TOP / "tests/lab/harness/names_client.py").read_text()  # Hosts of another release do not see the source tree.

# Notes in its host's disk when it was up, and when it began to stop.
NOTES = {"ExecStartPost": "/bin/sh -c 'echo up $(date +%%s%%N) >>/var/log/order-%n'",
         "ExecStop": "/bin/sh -c 'echo down $(date +%%s%%N) >>/var/log/order-%n'"}


def told(host: Host, *names: str) -> dict[str, Any]:
    """What the host's fleetd knows of services; the last word about each counts."""
    lines = host.run(["timeout", "10", "python3", "-", "--once", *names], input=CLIENT).stdout.splitlines()
    return {record["name"]: record for record in map(json.loads, lines)}


def wait_units(host: Host, service: str, *units: str) -> None:
    wait_until(lambda: sorted(told(host, service)[service]["units"]), 15, f"{host.name} to know {units} as {service}",
               accept=lambda known: known == sorted(units))


def on(host: Host, **options: str) -> dict[str, str]:
    return {"MachineMetadata": f"hostname={host.name}"} | options


def when(host: Host, unit: str, word: str) -> int:
    lines = host.run(["cat", f"/var/log/order-{unit}"]).stdout.split()
    return max(int(at) for what, at in zip(lines[::2], lines[1::2]) if what == word)


@lab_test(tier="slow")
def test_a_name_leads_to_what_is_active(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    units = [write_service(one, f"web@{number}.service", on(host, Announce=f"http:80{number}"))
             for number, host in enumerate((one, two), 1)]
    assert not told(three, "web")["web"]["exists"]
    cluster.ctl(one, "start", *units)
    wait_units(three, "web", "web@1.service", "web@2.service")
    assert told(three, "web")["web"]["units"]["web@2.service"] == two.ip
    assert told(three, f"{two.name}.machine")[f"{two.name}.machine"]["units"] == {"": two.ip}
    listed = cluster.ctl(one, "list-services", "--no-legend", "w*").stdout.split()
    assert listed == ["web", "http:801", "http:802", "2", one.ip, two.ip, "web@1.service", "web@2.service"], listed
    services = json.loads(cluster.ctl(one, "list-services", "-o", "json").stdout)
    assert [service["name"] for service in services] == ["http", "web"]
    for service in services:
        assert [instance["hostname"] for instance in service["instances"]] == [one.name, two.name]

    two.systemctl("kill", "-s", "KILL", "web@2.service")
    wait_units(three, "web", "web@1.service")
    cluster.ctl(one, "stop", "web@1.service")
    wait_units(three, "web")
    assert told(three, "web")["web"]["exists"]
    cluster.ctl(one, "destroy", "web@1.service", "web@2.service")
    wait_until(lambda: told(three, "web")["web"]["exists"], 15, "web to be forgotten", accept=lambda exists: not exists)


@lab_test(tier="slow")
def test_a_port_has_a_name_of_its_own(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    cluster.ctl(one, "start", "--no-block", write_service(one, "shop.service", on(one, Needs="redis")))
    wait_until(lambda: cluster.ctl(one, "status", "shop.service", check=False).stdout, 10, "shop.service to say what it waits for",
               accept=lambda text: "waiting for service redis (Needs=): no unit announces it" in text)
    cluster.ctl(one, "start", write_service(one, "cache.service", on(two, Announce="redis:6379 admin:80")))
    cluster.wait_active("shop.service")
    for name in ("redis", "cache", "admin"):
        wait_units(three, name, "cache.service")
    environment = one.run(["cat", f"/proc/{one.main_pid('shop.service')}/environ"]).stdout.split("\0")
    assert "REDIS_SERVICE_PORT=6379" in environment and "REDIS_SERVICE_PORT_ADMIN=80" not in environment, environment
    assert cluster.ctl(one, "list-services", "--no-legend", "redis").stdout.split() == [
        "redis", "redis:6379", "1", two.ip, "cache.service"]
    cluster.ctl(one, "destroy", "shop.service", "cache.service")


@lab_test(tier="slow")
def test_names_stay_while_there_is_no_leader(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    cluster.ctl(one, "start", write_service(one, "db.service", on(three, Announce="5432")))
    wait_units(three, "db", "db.service")
    for host in (one, two):
        host.systemctl("stop", "fleetd")
    assert list(told(three, "db")["db"]["units"]) == ["db.service"]
    for host in (one, two):
        host.systemctl("start", "fleetd")
    cluster.wait_ready()
    cluster.ctl(one, "stop", "db.service")
    wait_units(three, "db")
    cluster.ctl(one, "destroy", "db.service")


@lab_test(tier="slow")
def test_units_start_and_stop_in_order(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    slow = NOTES | {"ExecStartPre": "/bin/sleep 1"}
    files = [write_service(one, "shop.service", on(one, Needs="api"), service=NOTES),
             write_service(one, "api.service", on(two, Needs="store", Announce="http:80"), service=slow),
             write_service(one, "store.service", on(three, Announce="6379 admin:6380"), service=slow)]

    # Alone, it waits, and says for what.
    cluster.ctl(one, "start", "--no-block", files[1])
    wait_until(lambda: cluster.ctl(one, "status", "api.service", check=False).stdout, 10, "api.service to say what it waits for",
               accept=lambda text: "waiting for service store (Needs=): no unit announces it" in text)
    assert not cluster.where_truly("api.service")

    cluster.ctl(one, "start", *files)
    assert when(three, "store.service", "up") < when(two, "api.service", "up") < when(one, "shop.service", "up")
    pid = two.main_pid("api.service")
    environment = two.run(["cat", f"/proc/{pid}/environ"]).stdout.split("\0")
    assert {"STORE_SERVICE_HOST=store.fleet.internal", "STORE_SERVICE_PORT=6379",
            "STORE_SERVICE_PORT_ADMIN=6380"} <= set(environment)

    # What is needed may go; what needs it stays.
    cluster.ctl(one, "stop", "store.service")
    assert two.is_active("api.service") and two.main_pid("api.service") == pid
    cluster.ctl(one, "start", "store.service")

    cluster.ctl(one, "stop", "store.service", "api.service", "shop.service")
    assert when(one, "shop.service", "down") < when(two, "api.service", "down") < when(three, "store.service", "down")
    cluster.ctl(one, "start", "store.service", "api.service", "shop.service")
    cluster.ctl(one, "destroy", "store.service", "api.service", "shop.service")
    assert when(one, "shop.service", "down") < when(two, "api.service", "down") < when(three, "store.service", "down")
    assert not two.run(["sh", "-c", "ls -d /run/systemd/system/api.service.d"], check=False).stdout


@lab_test(tier="slow")
def test_a_circle_is_refused(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    files = [write_service(one, f"{name}.service", {"Announce": "80", "Needs": other})
             for name, other in (("a", "b"), ("b", "c"), ("c", "a"))]
    refused = cluster.ctl(one, "submit", *files, check=False)
    assert refused.returncode != 0 and "Needs forms a cycle" in refused.stderr, refused.stderr
