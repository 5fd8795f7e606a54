# SPDX-License-Identifier: Apache-2.0
"""DynamicPort=yes on a single host: replicas share it, and start-first loses no request."""

from __future__ import annotations

import ast
import json
import subprocess

from fleet import Cluster, install_names
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "applications"
SHARED = True
NEEDS = Needs(hosts=1)

# Active at once, but it listens only after a moment. It says its version and port, and finishes its answers before it stops.
SERVER = """
import os, signal, socket, sys, time
time.sleep(0.3)
if sys.argv[1] == "broken":
    sys.exit("bad configuration")
server = socket.create_server(("", int(os.environ["PORT_HTTP"])), backlog=64)
signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
while True:
    with server.accept()[0] as client:
        client.sendall(f"{sys.argv[1]} {os.environ['PORT']}\\n".encode())
"""

# Connects a hundred times a second, and counts each answer's version and each error.
CLIENT = """
import collections, os, socket, sys, time
seen = collections.Counter()
while True:
    try:
        with socket.create_connection((sys.argv[1], 8080), timeout=10) as s:
            seen[(s.makefile().readline().split() or ["nothing"])[0]] += 1
    except OSError as error:
        seen[repr(error)] += 1
    open("/run/seen.new", "w").write(repr(dict(seen)))
    os.rename("/run/seen.new", "/run/seen")
    time.sleep(0.01)
"""

ASK = "import socket, sys; print(socket.create_connection((sys.argv[1], int(sys.argv[2])), 5).makefile().readline().strip())"


def apply(cluster: Cluster, name: str, version: str, *xfleet: str,
          options: tuple[str, ...] = ()) -> subprocess.CompletedProcess[str]:
    one = cluster.hosts[0]
    one.write("/root/server.py", SERVER)
    one.write(f"/root/{name}", "\n".join(["[Service]", f"ExecStart=/usr/bin/python3 -S /root/server.py {version}", "[X-Fleet]",
                                          "Announce=http:8080", "DynamicPort=yes", "UpdateWatchSec=500ms", *xfleet, ""]))
    return cluster.ctl(one, "apply", *options, f"/root/{name}", check=False)


def ask(host: Host, address: str, port: int) -> str:
    return host.run(["/usr/bin/python3", "-S", "-c", ASK, address, str(port)], check=False).stdout.strip()


def ports(cluster: Cluster, service: str) -> dict[str, int]:
    [listed] = json.loads(cluster.ctl(cluster.hosts[0], "list-services", "-o", "json", service).stdout)
    return {instance["unit"]: instance["ports"][0]["port"] for instance in listed["instances"]}


def start_client(cluster: Cluster, service: str) -> None:
    one = cluster.hosts[0]
    [listed] = json.loads(cluster.ctl(one, "list-services", "-o", "json", service).stdout)
    wait_until(lambda: ask(one, listed["address"], 8080), 20, "an answer at the service address")
    one.write("/root/client.py", CLIENT)
    one.write("/run/seen", "{}")
    one.run(["systemd-run", "--quiet", "--unit=client", "/usr/bin/python3", "-S", "/root/client.py", listed["address"]])
    wait_until(lambda: seen(one), 15, "the client's first answer")


def seen(host: Host) -> dict[str, int]:
    return dict(ast.literal_eval(host.read("/run/seen")))


def has_surge_copy(host: Host) -> bool:
    return "fleetd-surge" in host.run(["ls", "/run/systemd/system"]).stdout


def end_client(host: Host, *versions: str) -> None:
    wait_until(lambda: not has_surge_copy(host), 20, "the surge copy to go")
    count = sum(seen(host).values())
    wait_until(lambda: sum(seen(host).values()) > count + 5, 15, "further answers")
    host.systemctl("stop", "client")
    assert set(seen(host)) == set(versions), seen(host)


def use_service_network(cluster: Cluster) -> None:
    install_names(cluster.hosts[0], cluster.build)
    cluster.ctl(cluster.hosts[0], "set", "service_network=10.96.0.0/16")


@lab_test(tier="long", deadline_s=90)
def test_replicas_share_a_host_and_keep_their_ports(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    install_names(one, cluster.build)
    cluster.ctl(one, "set", "service_network=")
    applied = apply(cluster, "many@.service", "first", "Replicas=4", "UpdateParallel=4")
    assert applied.returncode == 0 and "no service network" in applied.stderr, applied
    first = ports(cluster, "many")
    assert len(set(first.values())) == 4 and all(20000 <= port <= 29999 for port in first.values()), first
    for port in first.values():
        wait_until(lambda: ask(one, one.ip, port) == f"first {port}", 15, f"an answer on port {port}")
    records = one.run(["dig", "@127.0.0.1", "-p", "7353", "+short", "_http._tcp.many.fleet.internal", "SRV"]).stdout
    assert {int(line.split()[2]) for line in records.splitlines()} == set(first.values()), records
    assert f"Environment=PORT={first['many@1.service']}" in cluster.ctl(one, "cat", "--generated", "many@1").stdout

    one.write("/root/user.service", "[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nNeeds=many\n")
    cluster.ctl(one, "start", "/root/user.service")
    environment = one.read(f"/proc/{one.main_pid('user.service')}/environ").split("\0")
    assert f"MANY_SERVICE_PORT={first['many@1.service']}" in environment, environment
    assert f"MANY_SERVICE_HOST={one.name}.machine.fleet.internal" in environment, environment

    pid = one.main_pid("many@1.service")
    one.systemctl("restart", "fleetd")
    cluster.wait_ready()
    cluster.ctl(one, "scale", "many@.service=5")
    assert one.main_pid("many@1.service") == pid and len(set(ports(cluster, "many").values())) == 5
    assert apply(cluster, "many@.service", "second", "Replicas=4", "UpdateParallel=4").returncode == 0
    assert first.items() <= ports(cluster, "many").items()
    cluster.ctl(one, "destroy", "user.service", "many@.service")


@lab_test(tier="long", deadline_s=60)
def test_start_first_on_one_host_loses_no_request(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    use_service_network(cluster)
    assert apply(cluster, "web.service", "first", "UpdateOrder=start-first").returncode == 0
    start_client(cluster, "web")
    applied = apply(cluster, "web.service", "second", "UpdateOrder=start-first")
    assert applied.returncode == 0, applied
    end_client(one, "first", "second")
    cluster.ctl(one, "destroy", "web.service")


@lab_test(tier="long", deadline_s=60)
def test_the_watch_of_a_surge_copy_is_no_problem(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    use_service_network(cluster)
    assert apply(cluster, "calm.service", "first", "UpdateOrder=start-first").returncode == 0
    applied = apply(cluster, "calm.service", "second", "UpdateOrder=start-first", "UpdateWatchSec=5")
    assert applied.returncode == 0 and "starting a surge copy" in one.journal("fleetd"), applied
    assert "calm.service" not in cluster.ctl(one, "events", "--kind=problem.began").stdout
    wait_until(lambda: not has_surge_copy(one), 20, "the surge copy to go")


@lab_test(tier="long", deadline_s=120)
def test_a_broken_release_a_rollback_and_a_restart_lose_no_request(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    options = ("Replicas=1", "UpdateOrder=start-first", "UpdateOnFailure=rollback")
    use_service_network(cluster)
    assert apply(cluster, "app@.service", "first", *options).returncode == 0
    start_client(cluster, "app")
    pid = one.main_pid("app@1.service")
    failed = apply(cluster, "app@.service", "broken", *options)
    assert failed.returncode == 1 and "bad configuration" in failed.stdout + failed.stderr, failed
    assert one.main_pid("app@1.service") == pid

    cluster.ctl(one, "restart", "app@.service")
    assert one.main_pid("app@1.service") != pid
    # fleetd restarts while the surge copy has the clients.
    own = wait_until(lambda: not has_surge_copy(one) and ports(cluster, "app"), 20, "the surge copy to go")
    apply(cluster, "app@.service", "second", *options, options=("--no-block",))
    wait_until(lambda: ports(cluster, "app") != own, 20, "the surge copy to get the clients")
    one.systemctl("restart", "fleetd")
    wait_until(lambda: "second" in one.read(f"/proc/{one.main_pid('app@1.service') or 1}/cmdline"), 40, "the new revision")
    end_client(one, "first", "second")

    # A stop does not leave the surge copy behind.
    apply(cluster, "app@.service", "third", *options, options=("--no-block",))
    wait_until(lambda: ports(cluster, "app") != own, 20, "the surge copy to get the clients")
    cluster.ctl(one, "stop", "app@1.service")
    assert not has_surge_copy(one)
    cluster.ctl(one, "destroy", "app@.service")


@lab_test(tier="long", deadline_s=90)
def test_taken_ports_are_skipped_and_a_full_range_is_named(cluster: Cluster) -> None:
    one = cluster.hosts[0]

    def occupy(port: int) -> None:
        one.run(["systemd-run", "--quiet", f"--unit=other-{port}", f"--setenv=PORT={port}", f"--setenv=PORT_HTTP={port}",
                 "/usr/bin/python3", "-S", "/root/server.py", "other"])
        wait_until(lambda: ask(one, one.ip, port), 15, "the other program")

    one.write("/root/server.py", SERVER)
    cluster.configure(one, {"dynamic_ports": "3000-3002"})
    one.systemctl("reload", "fleetd")
    occupy(3000)
    assert apply(cluster, "few.service", "first").returncode == 0
    port = ports(cluster, "few")["few.service"]
    cluster.ctl(one, "stop", "few.service")
    occupy(port)
    cluster.ctl(one, "start", "few.service")
    assert {port, ports(cluster, "few")["few.service"]} == {3001, 3002}
    failed = apply(cluster, "more.service", "first")
    assert failed.returncode == 1 and "no port from 3000 to 3002 is free" in failed.stdout + failed.stderr, failed
    cluster.ctl(one, "destroy", "few.service", "more.service")
    one.systemctl("stop", "other-3000", f"other-{port}")
    cluster.configure(one)
    one.systemctl("reload", "fleetd")


@lab_test(tier="long", deadline_s=60)
def test_a_surge_copy_has_its_own_runtime_directory(cluster: Cluster) -> None:
    """Each copy writes to its directory for as long as it runs, and fails if that is gone."""
    one = cluster.hosts[0]
    one.write("/root/server.py", SERVER)
    one.write("/usr/local/bin/keeps", """#!/bin/sh
test "$RUNTIME_DIRECTORY" = "$2" && mkdir "$2/lock" || exit 1
/usr/bin/python3 -S /root/server.py $1 &
while touch "$2/lock/alive"; do sleep 0.05; done
touch /run/directory-gone
""", 0o755)
    for version in ("first", "second"):
        one.write("/root/own.service", f"[Service]\nRuntimeDirectory=own\nExecStart=/usr/local/bin/keeps {version} %t/own\n"
                                       "[X-Fleet]\nAnnounce=http:8080\nDynamicPort=yes\nUpdateWatchSec=500ms\n"
                                       "UpdateOrder=start-first\n")
        cluster.ctl(one, "apply", "/root/own.service")
    assert "starting a surge copy" in one.journal("fleetd")
    wait_until(lambda: not has_surge_copy(one), 20, "the surge copy to go")
    assert one.run(["sh", "-c", "ls -d /run/own* /run/directory-gone"], check=False).stdout.split() == ["/run/own"]
    cluster.ctl(one, "destroy", "own.service")


@lab_test(tier="long", deadline_s=60)
def test_a_new_port_is_not_named_before_the_restart(cluster: Cluster) -> None:
    """A drop-in makes the update need a reload of systemd, and a generator holds that reload."""
    one = cluster.hosts[0]
    one.write("/etc/systemd/system/early.service.d/local.conf", "[Service]\nNice=1\n")
    assert apply(cluster, "early.service", "first").returncode == 0
    [old] = ports(cluster, "early").values()
    one.write("/etc/systemd/system-generators/hold",
              "#!/bin/sh\ntouch /run/held\ntimeout 20 sh -c 'while test -e /run/held; do sleep 0.1; done'\n", 0o755)
    one.run(["sed", "-i", "s/8080/8081/", "/root/early.service"])
    cluster.ctl(one, "apply", "--no-block", "/root/early.service")
    wait_until(lambda: one.run(["test", "-e", "/run/held"], check=False).returncode == 0, 15, "the reload")
    named = ports(cluster, "early")
    one.run(["rm", "/etc/systemd/system-generators/hold", "/run/held"])
    assert set(named.values()) <= {old}, named
    wait_until(lambda: set(ports(cluster, "early").values()) - {old}, 20, "the new port")
    cluster.ctl(one, "destroy", "early.service")


@lab_test(tier="long", deadline_s=90)
def test_a_worker_that_has_waited_goes_back_with_its_service(cluster: Cluster) -> None:
    one = cluster.hosts[0]

    def release(version: str, on_failure: str = "pause") -> subprocess.CompletedProcess[str]:
        one.write("/root/worker.service", f"[Service]\nEnvironment=V={version}\nExecStart=/bin/sleep infinity\n"
                  "[X-Fleet]\nUpdateWatchSec=500ms\nMachineOf=web.service\nNeeds=web\n")
        return apply(cluster, "web.service", version, "UpdateOrder=start-first", f"UpdateOnFailure={on_failure}",
                     options=("/root/worker.service",))

    use_service_network(cluster)
    for version in ("older", "first"):
        done = release(version)
        assert done.returncode == 0, done
    pid = one.main_pid("worker.service")
    for rollback in map(str.split, ("web", "--to=2 web", "")):
        failed = release("broken", "pause" if rollback else "rollback")
        said = cluster.ctl(one, "rollback", *rollback).stdout if rollback else ""
        wait_until(lambda: cluster.ctl(one, "list-rollouts").stdout, 15, "the end of the rollbacks",
                   accept=lambda rows: "paused" not in rows and "running" not in rows)
        assert one.main_pid("worker.service") == pid, failed
        assert failed.returncode == 1 and "journal entries of worker" not in failed.stdout + failed.stderr, failed
        assert not rollback or "worker.service is rolled back, too" in said and "Rolled back worker.service" in said, said
        # A script that rolls back one unit after the other must not reach the revision "older".
        assert "already rolled back" in cluster.ctl(one, "rollback", "worker").stderr
        assert "is not resumed" in cluster.ctl(one, "resume", "worker").stderr
        assert "V=first" in cluster.ctl(one, "cat", "worker.service").stdout
    assert release("second").returncode == 0 and one.main_pid("worker.service") != pid
    cluster.ctl(one, "destroy", "worker.service", "web.service")


@lab_test(tier="long", deadline_s=60)
def test_a_worker_that_requires_a_service_goes_back_with_it(cluster: Cluster) -> None:
    one = cluster.hosts[0]

    def release(version: str) -> subprocess.CompletedProcess[str]:
        one.write("/root/mail.service", f"[Unit]\nRequires=shop.service\n[Service]\nEnvironment=V={version}\n"
                  "ExecStart=/bin/sleep infinity\n[X-Fleet]\nUpdateWatchSec=500ms\n")
        return apply(cluster, "shop.service", version, f"ExecPrepare=/usr/bin/test {version} != broken",
                     options=("--all-at-once", "/root/mail.service"))

    use_service_network(cluster)
    done = release("first")
    assert done.returncode == 0, done
    pid = one.main_pid("mail.service")
    failed = release("broken")
    said = cluster.ctl(one, "rollback", "shop")
    assert "mail.service is rolled back, too" in said.stdout and one.main_pid("mail.service") == pid, (failed, said)
    cluster.ctl(one, "destroy", "mail.service", "shop.service")
