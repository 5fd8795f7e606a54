# SPDX-License-Identifier: Apache-2.0
"""What is wrong shows in the status, in the events and as an alert, and ends in all three."""

from __future__ import annotations

import json
import re
from typing import Any

from caller import ask
from fleet import Cluster, write_service
from lab import Host, Lab, wait_until
from prometheus import EXAMPLES, Prometheus, promtool
from testing import lab_test
from witness import assert_stays

TOPIC = "observing"
CONF = {"metrics_listen": "0.0.0.0", "agent_ttl": "5s", "voters": "3"}
ODD_NAME = "odd\\x2dname.service"
LISTEN = "systemd-socket-activate --accept --listen=8080 /bin/true"
WEB = {"Replicas": "2", "UpdateWatchSec": "200ms", "Announce": "http:8080", "Labels": "app=shop"}


def fetch(host: Host, path: str, *options: str) -> tuple[int, str]:
    """From the host's metrics_listen."""
    body, _, code = host.run(["curl", "-sg", "--noproxy", "*", "-w", "\n%{http_code}", *options,
                              f"http://{host.ip}:7391{path}"]).stdout.rpartition("\n")
    return int(code), body


def status_of(cluster: Cluster, host: Host) -> dict[str, Any]:
    return dict(json.loads(cluster.ctl(host, "status", "-o", "json").stdout))


def kinds_in_status(cluster: Cluster, host: Host) -> set[str]:
    return {problem["kind"] for problem in status_of(cluster, host)["problems"]}


def problem_events(host: Host) -> list[dict[str, Any]]:
    status, reply = ask(host, "GET", "events?kind=problem.*")
    return list(reply.get("events", [])) if status == 200 else []


def kinds_in_events(host: Host) -> set[str]:
    """Of the problems that have begun, and not ended."""
    last = {(event["problem"], event.get("unit"), event.get("machineID")): event["kind"] for event in problem_events(host)}
    return {key[0] for key, kind in last.items() if kind == "problem.began"}


@lab_test(tier="ci", hosts=2, conf=CONF)
def test_status_and_metrics_say_what_is_wrong(cluster: Cluster) -> None:
    one, two = cluster.hosts
    cluster.ctl(one, "start", "--no-block", write_service(one, "web@.service", WEB, LISTEN),
                write_service(one, ODD_NAME, {"MachineID": two.name}))
    assert cluster.ctl(two, "is-system-running", "--wait").stdout == "running\n"
    assert status_of(cluster, two)["templates"] == [{"name": "web@.service", "wanted": 2, "active": 2}]

    cluster.ctl(one, "start", write_service(one, "big.service", {"MachineMetadata": "disk=ssd"}), check=False)
    cluster.wait_active("web@1.service")[0].systemctl("kill", "--signal=SEGV", "web@1.service")
    wait_until(lambda: kinds_in_status(cluster, two), 10, "two problems",
               accept=lambda kinds: kinds == {"unit-failed", "unit-unplaced"})
    text = cluster.ctl(two, "status").stdout
    for part in ("State: degraded", "web@.service: 1 of 2 active", "SEGV", "0 of 2 machines fit",
                 "try: fleetctl explain big.service"):
        assert part in text, text
    result = cluster.ctl(two, "is-system-running", check=False)
    assert (result.returncode, result.stdout) == (1, "degraded\n"), result

    metrics = fetch(two, "/metrics/cluster")[1]
    assert 'fleet_instances_active{unit="web@.service"} 1\n' in metrics, metrics
    assert 'fleet_problem{kind="unit-unplaced",severity="error",unit="big.service",machine=""} 1\n' in metrics, metrics
    assert 'fleet_unit_active{unit="odd\\\\x2dname.service"} 1\n' in fetch(two, "/metrics/units")[1]
    assert sorted(item["targets"][0] for item in json.loads(fetch(two, "/targets")[1])) == [f"{one.ip}:7391", f"{two.ip}:7391"]
    labels = [item["labels"] for item in json.loads(fetch(two, "/targets?service=web")[1])]
    assert [(item["__meta_fleet_unit"], item["__meta_fleet_label_app"]) for item in labels] == [("web@2.service", "shop")], labels
    assert fetch(two, "/healthz") == (200, "ok\n") and fetch(two, "/readyz", "--head")[0] == 200
    for path in ("/fleet/v1/units", "/fleet/v1/problems", "/fleet/v1/status", "/fleet/v1/journal/big.service", "/"):
        assert fetch(two, path)[0] == 404, path
    assert fetch(two, "/fleet/v1/init", "-d", "{}")[0] == 403 and fetch(two, "/metrics", "-X", "DELETE")[0] == 405

    cluster.ctl(one, "destroy", "big.service")
    cluster.ctl(one, "start", "web@1.service")
    assert cluster.ctl(two, "is-system-running").stdout == "running\n"


@lab_test(tier="long", hosts=1)
def test_promtool_accepts_the_examples(lab: Lab) -> None:
    promtool("check", "config", EXAMPLES / "prometheus.yml")
    promtool("test", "rules", EXAMPLES / "fleet.rules.test.yml")
    dashboard = json.loads((EXAMPLES / "grafana-dashboard.json").read_text())
    # Otherwise Grafana cannot provision it.
    assert "__inputs" not in dashboard and dashboard["id"] is None
    assert [variable["type"] for variable in dashboard["templating"]["list"]] == ["datasource"]
    assert {panel["datasource"]["uid"] for panel in dashboard["panels"]} == {"${datasource}"}


class Watched:
    """A cluster of five with Prometheus on its first host, which stays up."""

    def __init__(self, cluster: Cluster) -> None:
        cluster.wait_voters(3)
        self.cluster = cluster
        self.one = cluster.hosts[0]
        voters = {member["hostname"] for member in ask(self.one, "GET", "members")[1]["members"] if member["role"] == "voter"}
        self.voters = [host for host in cluster.hosts[1:] if host.name in voters]
        self.others = [host for host in cluster.hosts[1:] if host.name not in voters]
        self.prometheus = Prometheus(self.one, "3s")

    def ctl(self, *arguments: str, check: bool = True) -> str:
        return self.cluster.ctl(self.one, *arguments, check=check).stdout

    def expect(self, *kinds: str) -> None:
        """Waits until all three show exactly these kinds."""
        wait_until(lambda: (kinds_in_status(self.cluster, self.one), kinds_in_events(self.one), self.prometheus.firing()), 60,
                   f"{kinds} in the status, the events and the alerts", accept=lambda seen: all(s == set(kinds) for s in seen))

    def change_leader(self) -> None:
        leader = self.cluster.wait_leader()
        term = ask(leader, "GET", "status")[1]["term"]
        leader.systemctl("kill", "--signal=KILL", "--kill-whom=main", "fleetd.service")
        asked = next(host for host in (self.one, *self.voters) if host is not leader)
        wait_until(lambda: ask(asked, "GET", "status")[1], 30, "an election", accept=lambda s: s["term"] > term and s["session"])
        self.cluster.wait_ready()


def check_that_routine_is_no_problem(w: Watched) -> None:
    w.ctl("apply", write_service(w.one, "web@.service", WEB, LISTEN))
    w.ctl("apply", write_service(w.one, "web@.service", WEB, f"{LISTEN} again"))
    w.ctl("drain", *(host.name for host in w.others))
    w.change_leader()
    w.ctl("is-system-running", "--wait")
    w.expect()
    assert problem_events(w.one) == [] and not w.prometheus.query("max_over_time(fleet_problems[10m]) > 0")
    leader = w.cluster.wait_leader()  # The restarted voter can have its session before it has applied the log.
    assert_stays(lambda: ask(leader, "GET", "status")[1]["applied"], 3, "the log of an idle cluster that is scraped")


def check_metrics(w: Watched) -> None:
    for path in ("/metrics", "/metrics/cluster", "/metrics/units"):
        promtool("check", "metrics", text=fetch(w.one, path)[1])
    for panel in json.loads((EXAMPLES / "grafana-dashboard.json").read_text())["panels"]:
        for target in panel["targets"]:
            assert w.prometheus.query(target["expr"]), f"no data for {target['expr']}"
    assert len(w.prometheus.query('up{job="fleet"} == 1')) == 5
    rebooting = w.prometheus.query("max by (machine) (fleet_machine_reboot_required) == 1")
    assert [row["metric"]["machine"] for row in rebooting] == [w.others[0].name], rebooting
    assert w.prometheus.query("time() - fleet_backup_last_timestamp_seconds < 600")
    assert "run-" not in re.sub('kind="[^"]*"', "", fetch(w.one, "/metrics/cluster")[1]) + fetch(w.one, "/metrics/units")[1]


def check_problems_of_units_and_hosts(w: Watched) -> None:
    one, (full, deaf) = w.one, w.others
    here, fails = {"MachineID": one.name}, '/bin/sh -c "test -e /run/mended"'
    w.ctl("backup", "/root/backup")
    w.ctl("client-cert", "laptop", "--role=viewer", "--ttl=1h", "--file=/root/laptop.pem")
    full.write("/run/reboot-required", "")
    full.run(["sh", "-c", "fallocate -l $(($(df --output=avail -k /var/lib/fleet | tail -1) - 40000))K /var/lib/fleet/fill"])
    deaf.write("/run/systemd/system/fleetd.service.d/deaf.conf", "[Service]\nInaccessiblePaths=/run/systemd/private /run/dbus\n")
    deaf.run(["sh", "-c", "systemctl daemon-reload && systemctl restart fleetd"])
    w.ctl("start", "--no-block", write_service(one, ODD_NAME, here),
          write_service(one, "failed.service", here, "/bin/false"),
          write_service(one, "big.service", {"MachineMetadata": "disk=ssd"}),
          write_service(one, "client.service", {"Needs": "nosuch"}),
          write_service(one, "crashy.service", here, '/bin/sh -c "sleep 1; exit 7"',
                        {"Restart": "always", "StartLimitInterval": "0"}),
          write_service(one, "dump.service", here | {"RunOnce": "yes", "FailureLimitBurst": "1"}, fails, {"Type": "oneshot"}))
    w.ctl("run", f"--machine={one.name}", "false")
    w.ctl("apply", write_service(one, "web@.service", WEB | {"UpdateOnFailure": "pause"}, "/bin/false"), check=False)
    kinds = ("unit-failed", "unit-unplaced", "unit-waiting", "unit-flapping", "run-failed", "rollout-stuck", "disk-low",
             "systemd-unreachable", "certificate-ending")
    w.expect(*kinds)
    assert "exit status 7" in w.ctl("status")
    assert fetch(deaf, "/readyz") == (503, "no connection to systemd\n")
    check_metrics(w)

    def moments() -> tuple[Any, ...]:
        return (sorted((p["kind"], p["unit"], p["since"]) for p in status_of(w.cluster, one)["problems"]),
                len(problem_events(one)), w.prometheus.active_since("unit-unplaced"))
    before = moments()
    w.change_leader()
    w.expect(*kinds)
    assert moments() == before

    one.write("/run/mended", "")
    full.run(["rm", "/var/lib/fleet/fill"])
    deaf.run(["sh", "-c", "rm -r /run/systemd/system/fleetd.service.d && systemctl daemon-reload && systemctl restart fleetd"])
    w.ctl("revoke-client-cert", "laptop")
    w.ctl("stop", "failed.service", "crashy.service")
    w.ctl("destroy", "big.service", "client.service", "run-*")
    w.ctl("start", "dump.service")
    w.ctl("rollback", "web@.service")
    w.expect()


def check_problems_of_machines(w: Watched) -> None:
    voter = next(host for host in w.voters if host is not w.cluster.wait_leader())
    voter.cut()
    w.expect("machine-lost", "voter-away")
    assert len(json.loads(fetch(w.one, "/targets")[1])) == 5
    voter.mend()
    w.others[0].systemctl("stop", "fleetd.service")
    w.expect("machine-hung")
    w.others[0].systemctl("start", "fleetd.service")
    w.cluster.wait_ready()
    for host in w.others:
        host.cut()
    w.expect("machine-missing")

    for host in w.voters:
        host.cut()
    wait_until(lambda: kinds_in_status(w.cluster, w.one), 30, "no leader", accept=lambda kinds: kinds == {"no-leader"})
    wait_until(w.prometheus.firing, 30, "its alert", accept=lambda kinds: kinds == {"no-leader", "machine-missing"})
    assert [fetch(w.one, path)[0] for path in ("/targets", "/metrics/cluster", "/readyz", "/healthz", "/metrics/units")] == [
        503, 503, 503, 200, 200]
    for host in (*w.voters, *w.others):
        host.mend()
    w.ctl("is-system-running", "--wait")
    w.expect()


@lab_test(tier="long", hosts=5, deadline_s=600, disk_mb=256, conf=CONF)
def test_each_kind_of_problem_in_status_events_and_alerts(cluster: Cluster) -> None:
    watched = Watched(cluster)
    check_that_routine_is_no_problem(watched)
    check_problems_of_units_and_hosts(watched)
    check_problems_of_machines(watched)


def problems_of(cluster: Cluster, unit: str) -> list[dict[str, Any]]:
    return [problem for problem in status_of(cluster, cluster.hosts[0])["problems"] if problem["unit"] == unit]


@lab_test(tier="long", hosts=1)
def test_units_that_cannot_be_prepared_have_a_problem(cluster: Cluster) -> None:
    [one] = cluster.hosts
    one.run(["mount", "--make-rshared", "/"])
    one.run(["sh", "-c", "mkdir -p /root/units && head -c 2000000 /dev/urandom >/root/units/big.bin"])
    cluster.ctl(one, "submit", write_service(one, "files.service", service={"ExecStartPre": "/bin/test -s %Y/big.bin"}))
    one.run(["sh", "-c", "systemctl stop fleetd && rm -r /var/lib/fleet/file-store && systemctl start fleetd"])
    cluster.wait_ready()
    cluster.ctl(one, "set-credential", "password", input="secret")
    cluster.ctl(one, "submit", write_service(one, "secret.service", service={"LoadCredential": "password"}))
    cluster.ctl(one, "remove-credential", "--force", "password")
    cluster.ctl(one, "start", "--no-block", "files.service", "secret.service",
                write_service(one, "prepare.service", {"ExecPrepare": "/bin/test -e /run/mended"}))
    for unit, why in (("files.service", "big.bin is missing"), ("secret.service", "password"),
                      ("prepare.service", "ExecPrepare= failed")):
        wait_until(lambda: problems_of(cluster, unit), 20, f"the problem of {unit}",
                   accept=lambda found: found and why in found[0]["reason"])
    assert problems_of(cluster, "secret.service")[0]["advice"] == "fleetctl set-credential password"

    one.write("/run/mended", "")
    cluster.ctl(one, "set-credential", "password", input="secret")
    cluster.ctl(one, "apply", "/root/units/files.service")
    cluster.ctl(one, "is-system-running", "--wait")
    events = [(event["kind"], event["problem"], event["unit"]) for event in problem_events(one)]
    assert events and len(events) == len(set(events)), events  # No retry has ended a problem, and begun it again.


@lab_test(tier="long")
def test_an_error_at_a_stop_is_no_failure(cluster: Cluster) -> None:
    first = cluster.hosts[0]
    command = """/bin/sh -c 'trap "exit 3" TERM; touch /run/grumpy; sleep infinity & wait'"""
    cluster.ctl(first, "start", write_service(first, "grumpy.service", {"MachineID": first.machine_id}, command))
    wait_until(lambda: "grumpy" in first.run(["ls", "/run"]).stdout, 10, "the trap")
    cluster.ctl(first, "stop", "grumpy.service")
    assert first.run(["systemctl", "is-failed", "grumpy.service"]).stdout == "failed\n"
    cluster.ctl(first, "is-system-running", "--wait", "--deadline=60s")
    status = json.loads(cluster.ctl(first, "status", "-o", "json").stdout)
    assert (status["units"]["failed"], status["units"]["stopped"]) == (0, 1), status
    cluster.ctl(first, "destroy", "grumpy.service")
