# SPDX-License-Identifier: Apache-2.0
"""A Compose service changes its form: it gets replicas or a schedule, and loses them again."""

from __future__ import annotations

import json
import time
from collections import Counter

from compose_project import Project, service
from containers import Image
from fleet import Cluster
from lab import wait_until
from publishing import prepare
from test_container_cluster import with_addresses
from test_survive import start_program
from testing import lab_test

TOPIC = "compose"
APPLY = "fleetctl apply compose.yaml"

# Reads a file in the volume of each site through the host's proxy, and never retries.
VISITOR = """
import time, urllib.request
while True:
    for site in ("web", "files"):
        request = urllib.request.Request("http://127.0.0.1/volume/page", headers={"Host": f"{site}.example.test"})
        try:
            line = urllib.request.urlopen(request, timeout=20).read().decode().strip()
        except OSError as error:
            line = f"{site} at {time.strftime('%T')}: {error!r}"
        with open("/run/visits", "a") as file:
            print(line, file=file)
    time.sleep(0.1)
"""

# Writes the time and the path of each request.
LEDGER = """
import http.server, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        with open("/run/runs", "a") as file:
            print(time.time(), self.path[1:], file=file)
        self.send_response(200)
        self.end_headers()
http.server.HTTPServer(("", 9000), Handler).serve_forever()
"""
PERIOD_S = 30


@lab_test(tier="long", hosts=2, deadline_s=600)
def test_a_replica_without_a_declared_port_gets_clients_when_it_listens(cluster: Cluster) -> None:
    image = with_addresses(cluster).push("web:1", Image("api"))
    asks = "trap exit TERM; until wget -qO- api:8080; do sleep 1; done;" \
           "while :; do wget -qO- api:8080 || echo lost; sleep 0.1; done"
    project = Project(cluster, "shop", {
        "api": {"image": image, "command": ["sh", "-c", "sleep 3; exec serve"]},
        "client": {"image": image, "command": ["sh", "-c", asks], "x-fleet": {"UpdateWatchSec": "100ms"}}})
    project.run(APPLY)
    for count in (2, 3):
        project.file["services"]["api"]["scale"] = count
        project.run(APPLY)
    log = project.run("sleep 4; fleetctl journal -n 5000 shop-client")
    assert log.count(": api\n") > 50 and "lost" not in log, log


@lab_test(tier="long", hosts=2, deadline_s=900)
def test_changing_replicas_loses_no_request(cluster: Cluster) -> None:
    """web shares its volume with a sticky worker, and files has one of its own."""
    image = with_addresses(cluster).push("web:1", Image("web"))
    project = Project(cluster, "shop", {
        "web": service(image, volumes=["static:/www/volume"], **{"x-fleet": {
            "Publish": "http://web.example.test", "UpdateOrder": "start-first", "Sticky": "no", "SharedState": "yes"}}),
        "worker": service(image, volumes=["static:/s"]),
        "files": service(image, volumes=["uploads:/www/volume"], **{"x-fleet": {
            "Publish": "http://files.example.test", "SharedState": "yes"}}),
    }, volumes={"static": {}, "uploads": {}})
    services, desk = project.file["services"], project.host

    def visits() -> Counter[str]:
        return Counter(desk.read("/run/visits").splitlines())

    def pauses() -> int:
        return project.run("fleetctl events -o json").count("rollout.paused")

    def scale(count: int, *names: str) -> str:
        """The same data is behind each container, and the visitor has seen nothing else."""
        before, paused = visits(), pauses()
        for name in ("web", "files"):
            services[name]["deploy"] = {"replicas": count}
        output = project.run(APPLY)
        print(output)
        containers = wait_until(project.containers, 30, f"only {names}", accept=lambda found: set(found) == {"worker", *names})
        assert all(one.markers == first[name.split("_")[0]].markers for name, one in containers.items()), containers
        wait_until(lambda: visits()["files"] > before["files"] + 20, 60, "further visits")
        assert set(visits()) == {"web", "files"}, (visits(), output)
        assert pauses() == paused and "WARNING" not in output, output
        return output

    for host in cluster.hosts:
        prepare(host)
    project.run(f"fleetctl add --now publish && {APPLY} -m first")
    first = project.containers()
    project.run("for name in web files; do fleetctl exec shop-$name sh -c \"echo $name >/www/volume/page\"; done")
    project.run("fleetctl scale shop-web=2", 1, "deploy: {replicas: 2}")
    desk.write("/run/visits", "")
    start_program(desk, "visitor", VISITOR)

    scale(2, "web_1", "web_2", "files_1", "files_2")
    project.run("fleetctl diff compose.yaml && fleetctl history shop-web@", 0, "first")
    project.run("fleetctl rollback shop-web@", 1, "between one container and replicas")
    project.run("fleetctl rollback shop/", 1, "cannot go back", "apply the earlier Compose file")
    assert "unknown" not in project.run("fleetctl list-releases shop/")
    replica = project.containers()["web_1"].id
    scale(3, "web_1", "web_2", "web_3", "files_1", "files_2", "files_3")
    assert project.containers()["web_1"].id == replica
    scale(1, "web", "files")
    project.run("fleetctl diff compose.yaml && fleetctl history shop-web", 0, "first")

    # Replicas that do not start replace nothing, and the earlier file removes them.
    single = project.containers()["files"].id
    services["files"] |= {"deploy": {"replicas": 2}, "command": "false", "restart": "no"}
    print(project.run(APPLY, 1, "shop-files.service stays until"))
    del services["files"]["command"], services["files"]["restart"]
    scale(1, "web", "files")
    assert project.containers()["files"].id == single
    assert pauses() == 1
    print(visits())


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_a_scheduled_job_runs_once_for_each_due_time(cluster: Cluster) -> None:
    image = with_addresses(cluster).push("job:1", Image("job"))
    keys = {"RestrictServices": "no"}  # The ledger is on a host.
    project = Project(cluster, "shop", {
        "report": {"image": image, "restart": "always", "x-fleet": keys | {"UpdateWatchSec": "100ms"}}})
    desk, daemon = project.host, project.file["services"]["report"]
    job = daemon | {"command": f"sh -c 'wget -qO- http://{desk.ip}:9000/$$VERSION'", "environment": {"VERSION": "1"},
                    "x-fleet": keys | {"OnCalendar": f"*:*:0/{PERIOD_S}"}}

    def runs() -> list[tuple[int, str]]:
        """The due time of each, in periods, and its version."""
        return [(int(float(at)) // PERIOD_S, version) for at, version in map(str.split, desk.read("/run/runs").splitlines())]

    def next_run(version: str) -> None:
        """Returns when the cluster has recorded it. So the next step begins early in a period."""
        count = len(runs())
        wait_until(lambda: len(runs()) > count, 5 * PERIOD_S, "the next run")
        assert runs()[-1][1] == version, runs()
        wait_until(lambda: json.loads(project.run("fleetctl list-runs shop-report -o json")), PERIOD_S, "its record",
                   accept=lambda listed: [run["result"] for run in listed].count("succeeded") > count)

    desk.write("/run/runs", "")
    start_program(desk, "ledger", LEDGER)
    project.run(f"fleetctl cordon {desk.name}")
    project.apply(starts="report")
    project.file["services"]["report"] = job | {"x-fleet": keys | {"OnCalendar": "yearly"}}
    print(project.apply())
    assert not project.containers() and not runs()
    print(project.run("fleetctl status shop/", 0, "shop is running", "scheduled", "yearly"))
    project.file["services"]["report"] = job
    print(project.run(APPLY))
    next_run("1")
    print(project.run("fleetctl diff compose.yaml && fleetctl status shop/", 0, "scheduled", f"*:*:0/{PERIOD_S}"))

    job["environment"]["VERSION"] = "2"
    print(project.run(APPLY))
    next_run("2")
    print(project.run("fleetctl rollback shop/"))
    next_run("1")
    job["environment"]["VERSION"] = "1"

    [home] = cluster.where_truly("shop-report.timer")
    home.power_cut()
    next_run("1")
    next_run("1")

    job["x-fleet"]["OnCalendar"] = "minutely"
    print(project.run(APPLY))
    changed = int(time.time()) // PERIOD_S
    next_run("1")
    next_run("1")
    times = [period for period, _ in runs()]
    due = [period for period in range(times[0], times[-1] + 1) if period <= changed or period * PERIOD_S % 60 == 0]
    assert times == due, (runs(), changed)

    home.boot()  # Until then, nobody can confirm that its copy of the timer is gone.
    cluster.wait_ready(3)
    project.file["services"]["report"] = daemon
    print(project.apply(starts="report"))
    project.run("fleetctl list-unit-files | grep timer", 1)
    assert len(dict(runs())) == len(runs()), runs()


@lab_test(tier="long", hosts=1)
def test_a_timer_waits_for_its_finished_job_to_load(cluster: Cluster) -> None:
    image = with_addresses(cluster).push("job:1", Image("job"))
    project = Project(cluster, "shop", {"report": {"image": image, "command": "true", "x-fleet": {"RunOnce": "yes"}}})
    project.write("timers/shop-report.timer", "[Timer]\nOnCalendar=yearly\n[X-Fleet]\nUpdateWatchSec=100ms\n")
    project.run(f"{APPLY} && fleetctl apply timers/ && fleetctl destroy shop-report.timer")
    project.file["services"]["report"]["x-fleet"] = {"OnCalendar": "yearly"}
    project.run(f"{APPLY} && fleetctl is-active shop-report.timer")
    assert len(json.loads(project.run("fleetctl list-runs shop-report -o json"))) == 1
