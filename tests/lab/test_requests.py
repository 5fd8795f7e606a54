# SPDX-License-Identifier: Apache-2.0
"""A repeated request is applied once, "run" keeps to its own launch, and "journal" and "history" have a unit's past."""

from __future__ import annotations

import json
import subprocess

from fleet import Cluster, write_service
from lab import Host, wait_until
from test_hostverbs import Follower
from testing import Needs, lab_test

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3)

# Passes requests on to fleetd, but drops the response to the first change, once the command in $UNTIL succeeds.
LOSSY = r"""
import os, socket, subprocess, sys, threading, time
def copy(source, target, lose):
    while data := source.recv(65536):
        if data.startswith(b"POST /fleet/v1/units") and not os.path.exists("/root/lost"):
            open("/root/lost", "w").close()
            lose.set()
        if data.startswith(b"HTTP/") and lose.is_set():
            while subprocess.run(os.environ["UNTIL"], shell=True, capture_output=True).returncode != 0:
                time.sleep(0.1)
            break
        target.sendall(data)
    target.shutdown(socket.SHUT_RDWR)
server = socket.socket(socket.AF_UNIX)
server.bind("/run/lossy.sock")
server.listen()
def serve():
    while True:
        client, fleetd, lose = server.accept()[0], socket.socket(socket.AF_UNIX), threading.Event()
        fleetd.connect("/run/fleet.sock")
        for ends in ((client, fleetd), (fleetd, client)):
            threading.Thread(target=copy, args=(*ends, lose), daemon=True).start()
threading.Thread(target=serve, daemon=True).start()
sys.exit(subprocess.run(["fleetctl", "--endpoint=unix:///run/lossy.sock", "--request-timeout=60", *sys.argv[1:]]).returncode)
"""


def lose_response(host: Host, until: str, *words: str) -> subprocess.CompletedProcess[str]:
    host.run(["rm", "-f", "/root/lost", "/run/lossy.sock"])
    return host.run(["env", f"UNTIL={until}", "python3", "-c", LOSSY, *words], timeout=90, check=False)


@lab_test(tier="long", deadline_s=120)
def test_apply_without_a_response_reports_what_has_failed_since(cluster: Cluster) -> None:
    one = cluster.hosts[0]

    def write(name: str, service: str, xfleet: str) -> str:
        one.write(f"/root/{name}.service", f"[Service]\n{service}\n[X-Fleet]\n{xfleet}\n")
        return f"/root/{name}.service"

    policy = "UpdateWatchSec=1s\nUpdateOnFailure=rollback"
    cluster.ctl(one, "apply", write("back", "ExecStart=/bin/sleep infinity", policy))
    results = [lose_response(one, "fleetctl history back | grep failed", "apply", write("back", "ExecStart=/bin/false", policy))]
    for name, command in (("bad", "false"), ("good", "true")):
        results.append(lose_response(one, f"fleetctl list-unit-files --fields=unit,dstate | grep '{name}.*inactive'", "apply",
                                     write(name, f"Type=oneshot\nExecStart=/bin/{command}", "RunOnce=yes")))
    results.append(lose_response(one, "! fleetctl cat gone", "apply",
                                 write("gone", "Type=oneshot\nExecStart=/bin/true", "RunOnce=yes\nRemoveAfterSec=1")))
    cluster.ctl(one, "destroy", "back", "bad", "good")
    assert [result.returncode == 0 for result in results] == [False, False, True, False], results
    assert "its result is unknown" in results[3].stderr, results[3].stderr


@lab_test(tier="ci")
def test_run_without_a_response_runs_once(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    result = lose_response(one, "! fleetctl cat once", "run", "--no-block", "--unit=once", f"--machine={one.name}",
                           "-p", "RemoveAfterSec=1", "sh", "-c", "echo x >>/root/once")
    assert result.returncode == 0, result
    assert cluster.ctl(one, "cat", "once", check=False).returncode == 4
    assert (one.read("/root/lost"), one.read("/root/once")) == ("", "x\n")


@lab_test(tier="long")
def test_a_retry_through_another_host_and_leader(cluster: Cluster) -> None:
    one, two, _ = cluster.hosts
    unit = {"name": "keyed.service", "options": [{"section": "Service", "name": "ExecStart", "value": "/bin/true"}]}

    def post(host: Host, key: str) -> None:
        host.run(["curl", "-sf", "--unix-socket", "/run/fleet.sock", "-H", f"Idempotency-Key: {key * 16}",
                  "-d", json.dumps({"units": [unit]}), "http://fleet/fleet/v1/units"])

    post(one, "a")
    cluster.ctl(one, "destroy", "keyed")
    cluster.ctl(one, "transfer-leadership")
    post(two, "a")
    assert cluster.ctl(one, "cat", "keyed", check=False).returncode == 4
    post(two, "b")
    cluster.ctl(one, "destroy", "keyed")


@lab_test(tier="long", deadline_s=120)
def test_a_slow_run_leaves_a_later_unit_alone(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    first = one.popen(["fleetctl", "run", "--wait", "--unit=rep", "sh", "-c", "seq -f %0200g 2000; exit 9"],
                      stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    wait_until(lambda: cluster.ctl(one, "list-runs", "rep").stdout, 60, "the first job to fail",
               accept=lambda text: "failed" in text)
    cluster.ctl(one, "destroy", "rep")
    cluster.ctl(one, "run", "--wait", "--unit=rep", "--keep", "true")
    said = first.communicate(timeout=60)[1]
    assert first.returncode in (9, 125) and "succeeded" not in said, (first.returncode, said)
    cluster.ctl(one, "destroy", "rep")


def lines_of(cluster: Cluster, *arguments: str) -> list[str]:
    return cluster.ctl(cluster.hosts[0], "journal", "-o", "cat", "--grep=^hello", *arguments).stdout.splitlines()


@lab_test(tier="ci")
def test_the_journal_has_the_machines_that_a_unit_has_left(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    cluster.ctl(one, "start", write_service(one, "mv.service", execstart="/bin/sh -c 'echo hello %H; exec sleep inf'"))
    [old] = cluster.wait_active("mv.service")
    cluster.ctl(one, "drain", old.name)
    cluster.ctl(one, "undrain", old.name)
    [new] = cluster.wait_active("mv.service")
    both = [f"hello {old.name}", f"hello {new.name}"]
    wait_until(lambda: lines_of(cluster, "--since=-1h", "mv"), 20, "the lines of both machines", accept=lambda seen: seen == both)
    cluster.ctl(one, "unload", "mv")
    assert lines_of(cluster, "mv") == both
    cluster.ctl(one, "destroy", "mv")


@lab_test(tier="long", deadline_s=120)
def test_following_a_machine_that_is_away_at_first(cluster: Cluster) -> None:
    leader = cluster.wait_leader()
    away = cluster.others_of(leader)[0]
    speaker = "/bin/sh -c 'echo ready; until test -e /run/speak; do sleep 0.1; done; seq 100; exec sleep inf'"
    cluster.ctl(leader, "start", write_service(leader, "late.service", {"Global": "true"}, execstart=speaker))
    away.systemctl("stop", "fleetd")
    follower = Follower(leader, "-o", "cat", "late")
    follower.wait("ready", 30)
    away.write("/run/speak", "")
    wait_until(lambda: away.run(["journalctl", "-u", "late", "-o", "cat"]).stdout, 20, "the lines",
               accept=lambda text: "\n100\n" in text)
    away.systemctl("start", "fleetd")
    follower.wait("100", 60)
    follower.end()
    assert [line for line in follower.lines if line.isdigit()] == [str(number) for number in range(1, 101)]
    cluster.wait_ready()
    cluster.ctl(leader, "destroy", "late")


@lab_test(tier="long", deadline_s=120)
def test_following_replicas_that_come_and_go(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    speaker = "/bin/sh -c 'seq -f %i:%%g 30; exec sleep inf'"
    cluster.ctl(one, "start", write_service(one, "many@.service", {"Replicas": "1"}, execstart=speaker))
    followers = [Follower(one, "-o", "cat", "-n", "all", name) for name in ("many@", "many*")]
    for count in (1, 5, 1, 6):
        cluster.ctl(one, "scale", f"many@={count}")
        for follower in followers:
            follower.wait(f"{count}:30", 30)
    for follower in followers:
        wait_until(lambda: [follower.lines.count(f"{number}:1") for number in range(1, 7)], 30, "the first line of each start",
                   accept=lambda counts: counts == [1, 2, 2, 2, 2, 1])
        follower.end()
    assert cluster.ctl(one, "status", "many@").stdout.endswith("\n\nmany@.service: 6 of 6 active\n")
    assert "replicas: from 5 to 1" in cluster.ctl(one, "history", "many@").stdout
    cluster.ctl(one, "destroy", "many@")


@lab_test(tier="long")
def test_the_journal_of_a_log_namespace(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    one.systemctl("unmask", "systemd-journald@.service", "systemd-journald@.socket", "systemd-journald-varlink@.socket")
    one.write("/root/apart.service", "[Service]\nLogNamespace=apart\nExecStart=/bin/sh -c 'echo hello apart; exec sleep inf'\n"
              f"[X-Fleet]\nMachineID={one.name}\n")
    cluster.ctl(one, "start", "/root/apart.service")
    wait_until(lambda: lines_of(cluster, "apart"), 20, "the line", accept=lambda seen: seen == ["hello apart"])
    assert ": hello apart\n" in cluster.ctl(one, "status", "apart").stdout
    cluster.ctl(one, "destroy", "apart")


@lab_test(tier="long", deadline_s=120)
def test_revisions_can_be_read_and_compared(cluster: Cluster) -> None:
    one, two, _ = cluster.hosts
    texts = [f"[Service]\nExecStart=/bin/sleep 100{number}\n\n[X-Fleet]\nUpdateWatchSec=100ms\n" for number in (1, 2)]
    for text in texts:
        two.write("/tmp/rev.service", text)
        cluster.ctl(two, "apply", "/tmp/rev.service")
    group = two.run(["stat", "-c", "%g", "/run/fleet.sock"]).stdout.strip()
    two.run(["setpriv", "--reuid=nobody", f"--regid={group}", "--clear-groups", "fleetctl", "restart", "rev"])
    assert [cluster.ctl(one, "cat", f"--revision={number}", "rev").stdout for number in (1, 2)] == texts
    changed = cluster.ctl(one, "diff", "--revision=1", "rev", check=False)
    assert changed.returncode == 1 and "+++ rev.service (revision 3)\n" in changed.stdout, changed
    assert "-ExecStart=/bin/sleep 1001\n+ExecStart=/bin/sleep 1002\n" in changed.stdout, changed
    assert cluster.ctl(one, "diff", "--revision=2..3", "rev").stdout == ""
    missing = cluster.ctl(one, "cat", "--revision=9", "rev", check=False)
    assert missing.returncode == 4 and "revision 9 is not in its history" in missing.stderr, missing
    last = json.loads(cluster.ctl(one, "history", "rev", "-o", "json").stdout)["revisions"][-1]
    assert (last["message"], last["user"]) == ("restart", f"nobody (uid 65534) on {two.name}"), last
    cluster.ctl(one, "destroy", "rev")


@lab_test(tier="long")
def test_an_error_ends_when_the_unit_recovers(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    one.write("/root/second.service", "[Service]\nRestart=always\nRestartSec=1\nExecStartPre=/bin/sh -c '! mkdir /run/second'\n"
              "ExecStart=/bin/sleep inf\n")
    assert cluster.ctl(one, "start", "/root/second.service", check=False).returncode == 1
    wait_until(lambda: cluster.ctl(one, "list-units", "--no-legend", "--fields=active,result,error", "second").stdout, 20,
               "the unit to be active without an error", accept=lambda text: text == "active\tdone\t-\n")
    cluster.ctl(one, "destroy", "second")
