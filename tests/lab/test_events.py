# SPDX-License-Identifier: Apache-2.0
"""The cluster's events: what causes them, and readers that must get each one once."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from fleet import Cluster, write_service
from host import Host
from kernel import wait_until
from pages import EXAMPLES, example, run_script
from testing import Needs, lab_test

TOPIC = "observing"
SHARED = True
NEEDS = Needs(hosts=4, conf={"voters": "3"})
EXAMPLE = Path(__file__).parents[2] / "docs/examples/fleet-webhook.service"

RECEIVER = """
import http.server, os

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        is_down = os.path.exists("/root/down")
        with open("/root/refused" if is_down else "/root/received", "ab") as file:
            file.write(body)
        self.send_response(404 if is_down else 204)
        self.end_headers()

http.server.HTTPServer(("127.0.0.1", 8099), Handler).serve_forever()
"""


def parse(text: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in text.splitlines(keepends=True) if line.endswith("\n")]


def events(cluster: Cluster, host: Host, *arguments: str) -> list[dict[str, Any]]:
    return parse(cluster.ctl(host, "events", "-o", "json", *arguments).stdout)


def lines_of(host: Host, path: str) -> list[dict[str, Any]]:
    return parse(host.run(["cat", path], check=False).stdout)


def follow(host: Host, name: str) -> None:
    host.run(["systemd-run", f"--unit={name}", "-p", f"StandardOutput=file:/root/{name}", "-p", "StandardError=journal",
              "fleetctl", "events", "-f", "-n", "all", "-o", "json"])


@lab_test(tier="slow", deadline_s=300)
def test_crashes_and_the_actions_of_users_are_listed(cluster: Cluster) -> None:
    one, two = cluster.hosts[:2]
    crashing = write_service(one, "crashing.service", execstart="/bin/sh -c 'sleep 0.2; exit 7'",
                             service={"Restart": "always", "RestartSec": "0.1", "StartLimitInterval": "0"})
    cluster.ctl(one, "start", "--no-block", crashing)
    cluster.ctl(one, "start", write_service(one, "web.service"))
    cluster.ctl(two, "kill", "--signal=SEGV", "web")
    cluster.ctl(two, "backup", "/root/backup")
    wanted = {"cluster.created", "machine.joined", "token.created", "voter.added", "unit.changed", "unit.started", "unit.placed",
              "order.sent", "backup.made"}
    wait_until(lambda: {event["kind"] for event in events(cluster, two)}, 20, "all kinds", accept=wanted.issubset)
    [crash] = wait_until(lambda: events(cluster, one, "web", "--kind=unit.crashed"), 20, "the crash of web")
    assert crash["reason"] == "signal SEGV" and crash["severity"] == "warning" and crash["hostname"], crash
    assert events(cluster, one, "--kind=order")[0]["user"] == f"uid 0 on {two.name}"
    home = cluster.host_of(events(cluster, one, "crashing", "--kind=unit.placed")[0]["machineID"])
    wait_until(lambda: int(home.show("crashing.service", "NRestarts")), 30, "many restarts", accept=lambda count: count >= 8)
    assert [event["reason"] for event in events(cluster, one, "crashing", "--kind=unit.crashed")] == ["exit status 7"] * 3
    cluster.ctl(one, "destroy", "crashing", "web")


@lab_test(tier="long")
def test_timers_that_keep_failing_hide_no_other_failure(cluster: Cluster) -> None:
    host = cluster.hosts[-1]
    failing = ("[Unit]\nStartLimitIntervalSec=0\n[Service]\nType=oneshot\nExecStart=/bin/false\n"
               f"[X-Fleet]\nMachineID={host.name}\n")
    names = [f"noisy{number}" for number in range(8)]
    for name in names:
        host.write(f"/root/noisy/{name}.service", failing)
        host.write(f"/root/noisy/{name}.timer", "[Timer]\nOnActiveSec=100ms\nOnUnitInactiveSec=300ms\nAccuracySec=1ms\n")
    cluster.ctl(host, "apply", "--no-block", "/root/noisy")
    wait_until(lambda: [event["kind"] for event in events(cluster, host, "--kind=run.failed,events.omitted")], 200,
               "the budget to end", accept=lambda kinds: "events.omitted" in kinds or len(kinds) > 450)
    assert events(cluster, host, "--kind=events.omitted")
    host.write("/root/nightly.service", failing + "RunOnce=yes\n")
    cluster.ctl(host, "start", "--no-block", "/root/nightly.service")
    wait_until(lambda: events(cluster, host, "nightly", "--kind=run.failed"), 30, "the failure of another job")
    cluster.ctl(host, "destroy", "nightly", *(f"{name}.{kind}" for name in names for kind in ("timer", "service")))


@lab_test(tier="story", pages=["../reference/events.md"])
def test_the_example_sends_webhooks_and_repeats_one_that_failed(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    host.write("/root/receiver.py", RECEIVER)
    host.run(["systemd-run", "--unit=receiver", "python3", "/root/receiver.py"])
    host.write(f"{EXAMPLES}/{EXAMPLE.name}", EXAMPLE.read_text().replace("RestartSec=10", "RestartSec=0.5"))
    settings = "'http://127.0.0.1:8099/\nFILTER=--kind=setting'"
    run_script(host, example("../reference/events.md", "webhook.env", {"https://hooks.example.org/fleet": settings}))
    wait_until(lambda: host.run(["test", "-s", "/var/lib/fleet-webhook/cursor"], check=False).returncode == 0, 20, "a cursor")
    cluster.ctl(host, "set", "voters_grace=11min")
    wait_until(lambda: lines_of(host, "/root/received"), 20, "the first webhook")
    host.write("/root/down", "")
    cluster.ctl(host, "set", "voters_grace=12min")
    cluster.ctl(host, "set", "voters_grace=13min")
    wait_until(lambda: lines_of(host, "/root/refused"), 20, "a webhook to fail")
    host.run(["rm", "/root/down"])
    received = wait_until(lambda: lines_of(host, "/root/received"), 20, "all webhooks", accept=lambda got: len(got) >= 3)
    assert [event["reason"] for event in received] == [f"voters_grace={minutes}min" for minutes in (11, 12, 13)], received
    host.systemctl("disable", "fleet-webhook")
    host.systemctl("stop", "fleet-webhook", "receiver")


@lab_test(tier="long", hosts=4, conf={"voters": "3"}, deadline_s=300)
def test_a_follower_gets_each_event_once_through_20_kills_of_the_leader(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    for host in cluster.hosts:  # The fleetd of some readers is killed, too.
        follow(host, "reader")
        wait_until(lambda: lines_of(host, "/root/reader"), 20, f"the reader on {host.name}")
    writer = cluster.hosts[-1]
    writer.run(["systemd-run", "--unit=writer", "sh", "-c", "for i in $(seq 900); do fleetctl set voters_grace=$((i + 20))min; "
                "sleep 0.2; done"])
    for _ in range(20):
        leader = cluster.wait_leader()
        pid = leader.main_pid("fleetd")
        leader.systemctl("reset-failed", "fleetd")
        leader.run(["kill", "-KILL", str(pid)])
        wait_until(lambda: leader.main_pid("fleetd") not in (0, pid), 30, "fleetd to run again")
        cluster.wait_ready()
    writer.systemctl("stop", "writer", check=False)
    everything = events(cluster, writer)
    assert [event["number"] for event in everything] == list(range(1, len(everything) + 1))
    assert sum(event["kind"] == "leader.changed" for event in everything) >= 15
    for host in cluster.hosts:
        seen = wait_until(lambda: lines_of(host, "/root/reader"), 30, f"the reader on {host.name} to catch up",
                          accept=lambda got: bool(got[-1]["number"] >= len(everything)))
        assert [event | {"cursor": ""} for event in seen[:len(everything)]] == [event | {"cursor": ""} for event in everything]
        host.systemctl("stop", "reader")


@lab_test(tier="long")
def test_a_follower_is_told_of_a_recovery_and_continues(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    host = cluster.wait_leader()
    follow(host, "survivor")
    wait_until(lambda: lines_of(host, "/root/survivor"), 20, "the reader")
    for other in cluster.others_of(host):
        other.power_cut()
    wait_until(lambda: cluster.status(host), 30, "the loss of the majority", accept=lambda status: "no leader" in status)
    stale = cluster.ctl(host, "events", "--kind=cluster")
    assert "cluster.created" in stale.stdout and "may be out of date" in stale.stderr, stale
    host.systemctl("stop", "fleetd", timeout=60)
    host.run(["fleetd", "--recover-quorum", "--yes"])
    host.systemctl("start", "fleetd")
    seen = wait_until(lambda: lines_of(host, "/root/survivor"), 30, "the event of the recovery",
                      accept=lambda got: any(event["kind"] == "cluster.recovered" for event in got))
    assert [event["number"] for event in seen] == list(range(1, len(seen) + 1))
    wait_until(lambda: "some events were missed" in host.journal("survivor.service"), 20, "the warning")
