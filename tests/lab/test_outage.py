# SPDX-License-Identifier: Apache-2.0
"""Visitors wait for the programs, and not for a timer. tests/bench/outage.py measures the same sites."""

from __future__ import annotations

import re
import time
from pathlib import Path

from containers import Image, give_podman, inside, podman, write_quadlet
from fleet import Cluster, install_names
from internet import NAME, Internet, delegation, give_tunnels
from lab import Host, Lab, wait_until
from publishing import prepare
from test_alerts import Receiver
from test_data import wait_guarded
from test_survive import start_program
from test_versions import LEVEL_13, previous_build, switch
from testing import lab_test

TOPIC = "survive"
DEADLINE_S = 300
ADDON_UNITS = ("dns", "dns-check", "mesh", "alerts")

# Each visit is new, tries only one address, and waits for no other visit. /root/entry has the name or address.
VISITOR = f"""import socket, threading, time
ledger = open("/root/visits", "a", buffering=1)
def visit():
    try:
        with socket.create_connection((socket.gethostbyname(open("/root/entry").read()), 80), 10) as site:
            site.sendall(b"GET /cgi-bin/page HTTP/1.0\\r\\nHost: {NAME}\\r\\n\\r\\n")
            response = site.makefile().read()
        result = "good" if "the page" in response else "status-" + response[9:12]
    except OSError as error:
        result = type(error).__name__
    ledger.write(f"{{time.time()}} {{result}}\\n")
while True:
    threading.Thread(target=visit).start()
    time.sleep(0.1)
"""
SERVER = """import socket
server = socket.create_server(("", 8080))
while True:
    try:
        with server.accept()[0] as client:
            client.recv(9999)
            client.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\nthe page")
    except OSError:
        pass
"""
WEB = f"""[Service]
ExecStart=/usr/bin/python3 -S %Y/server.py
[X-Fleet]
Replicas=2
Announce=http:8080
Publish=http://{NAME}
UpdateWatchSec=1s
"""


class Site:
    """Three servers with proxies. The lab's last host has the visitor."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.outside = cluster, cluster.lab.hosts[-1]
        for host in cluster.hosts:
            prepare(host)
            install_names(host, cluster.build)
        cluster.wait_voters(3)
        self.shell("fleetctl set service_network=10.96.0.0/16; fleetctl add publish; fleetctl apply publish/")

    def shell(self, script: str) -> str:
        host = next(host for host in self.cluster.hosts if host.is_up)
        return host.run(["env", "-C", "/root", "bash", "-ec", script], timeout=DEADLINE_S, input="").stdout

    def visit_at(self, entry: str) -> None:
        self.outside.write("/root/entry", entry)
        if not self.outside.is_active("visitor.service"):
            self.outside.write("/root/visits", "")
            start_program(self.outside, "visitor", VISITOR)
        self.wait_served(time.time())

    def visits(self, since: float) -> list[tuple[float, str]]:
        """The end and the result of each."""
        lines = re.findall(r"^(\S+) (\S+)\n", self.outside.read("/root/visits"), re.MULTILINE)
        return sorted((float(at), result) for at, result in lines if float(at) > since)

    def wait_served(self, since: float) -> None:
        def results() -> list[str]:
            time.sleep(0.5)
            return [result for _, result in self.visits(since)[-10:]]

        wait_until(results, DEADLINE_S, "the visitor to get the site", accept=(["good"] * 10).__eq__)


class SiteWithoutData(Site):
    """Two replicas, with the add-ons dns, mesh and alerts."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.internet, receiver = Internet(self.outside, delegation(cluster.hosts)), Receiver(cluster)
        for host in cluster.hosts:
            give_tunnels(host)
        cluster.hosts[0].write("/root/site/web@.service", WEB)
        cluster.hosts[0].write("/root/site/server.py", SERVER)
        servers = " ".join(f"{host.name}.example.com" for host in cluster.hosts)
        self.shell(f"fleetctl add mesh -E NETWORK=10.97.0.0/24; fleetctl add dns -E ZONES={NAME} -E 'NAME_SERVERS={servers}';"
                   f"fleetctl add alerts; echo WEBHOOK_URL={receiver.url}/hook >>alerts/alerts.env;"
                   "for name in mesh site dns alerts; do fleetctl apply $name/; done")
        self.internet.wait({host.ip for host in cluster.hosts})

    def reboot(self) -> list[str]:
        """Returns the results of the visits during a rolling reboot."""
        def states() -> list[str]:
            time.sleep(2)
            return self.shell("fleetctl list-reboots --no-legend --fields=state").split()

        self.visit_at(NAME)
        began = time.time()
        self.shell("fleetctl reboot --all --no-block")
        wait_until(states, 2 * DEADLINE_S, "the reboots", accept=(["done"] * 3).__eq__)
        self.internet.wait({host.ip for host in self.cluster.hosts})
        self.wait_served(time.time() + 10)  # A visit that hangs has ended by then.
        self.outside.systemctl("stop", "visitor")
        return [result for _, result in self.visits(began)]

    def idle_shares(self, seconds: float) -> dict[str, float]:
        """The percent of a core that each unit takes on all hosts together."""
        def used_s(unit: str) -> float:
            paths: list[Path] = [path for host in self.cluster.hosts for path in host.cgroup.glob(f"**/{unit}.service/cpu.stat")]
            assert paths, unit
            return sum(int(path.read_text().split()[1]) for path in paths) / 1e6

        before = {unit: used_s(unit) for unit in ("fleetd", *ADDON_UNITS)}
        time.sleep(seconds)
        return {unit: (used_s(unit) - used) / seconds * 100 for unit, used in before.items()}


@lab_test(tier="long", hosts=4, spare=1, deadline_s=1200)
def test_no_visit_fails_in_a_rolling_reboot(cluster: Cluster) -> None:
    site = SiteWithoutData(cluster)
    failed = [result for result in site.reboot() if result != "good"]
    assert not failed, failed
    shares = site.idle_shares(60)
    assert sum(shares[unit] for unit in ADDON_UNITS) < shares["fleetd"], shares


def count_checks(host: Host, unit: str) -> int:
    return int(inside(host, unit, "wc -l </tmp/checks") or 0)


def wait_checks_ended(host: Host) -> None:
    wait_until(lambda: not host.show_units(["check-fleet-state@*"], ["Id"]), 60, "the start checks to end")


@lab_test(tier="long", topic="containers", hosts=1, deadline_s=600)
def test_a_starting_container_is_checked_often(cluster: Cluster) -> None:
    """Podman would check only after an hour."""
    def apply(name: str, *lines: str, options: tuple[str, ...] = ()) -> None:
        path = write_quadlet(host, f"{name}.container", f"Image={image}", "Notify=healthy", "HealthInterval=1h", "StopTimeout=0",
                             "HealthRetries=2", "HealthOnFailure=kill", *lines, "[X-Fleet]", "UpdateWatchSec=0")
        cluster.ctl(host, "apply", *options, path, timeout=DEADLINE_S)

    host = cluster.hosts[0]
    image = give_podman(cluster).push("plain:1", Image("plain"))
    count = "echo >>/tmp/checks; test `wc -l </tmp/checks` -ge"
    web = ("User=1000", "[X-Fleet]", "Announce=8080", "DynamicPort=yes", "UpdateOrder=start-first")
    apply("web", f"HealthCmd={count} 5", *web)
    assert inside(host, "web.service", "stat -c %u /tmp/checks") == "1000"
    apply("web", f'HealthCmd=["sh", "-c", "{count} 4"]', *web)  # It has a surge copy.
    apply("cpu", f"HealthCmd={count} 3", "ContainerName=worker-%H", "Exec=sleep inf", "[Service]", "TimeoutStartSec=20")

    # As the image of a database, it passes the check while a temporary server listens on localhost.
    for name, line in (("db1", "\n".join(web[1:4])), ("db2", "PublishPort=81:8080"), ("db3", "Network=host")):
        apply(name, f"HealthCmd={count} 2", "Exec=sh -c 'httpd -p 127.0.0.1:1; sleep 5; touch /tmp/real; exec serve'", line)
        assert inside(host, f"{name}.service", "ls /tmp/real") == "/tmp/real"
    apply("hangs", f"HealthCmd={count} 3 || {{ sleep 20; false; }}", "HealthTimeout=5s")
    apply("wavers", f"HealthCmd={count} 3 && mkdir /tmp/once")
    wait_until(lambda: count_checks(host, "wavers.service") >= 4, 60, "the check after the pass")
    assert podman(host, "inspect", "--format={{.State.Health.Status}}", "systemd-db1", "systemd-wavers") == "healthy\nstarting"

    apply("never", "HealthCmd=echo >>/tmp/checks; false", options=("--no-block",))
    wait_until(lambda: count_checks(host, "never.service") > 3, 60, "several checks")
    assert podman(host, "inspect", "--format={{.State.Health.FailingStreak}}", "systemd-never") in ("0", "1")
    cluster.ctl(host, "destroy", *(f"{name}.service" for name in "web cpu db1 db2 db3 hangs wavers never".split()),
                timeout=DEADLINE_S)
    wait_checks_ended(host)


@lab_test(tier="long", topic="containers", hosts=1, deadline_s=1200)
def test_a_stored_container_gains_start_checks_without_a_restart(lab: Lab) -> None:
    cluster = Cluster(lab)
    build, cluster.build = cluster.build, previous_build(LEVEL_13)
    cluster.start()
    [host] = cluster.hosts
    image = give_podman(cluster).push("plain:1", Image("plain"))
    write_quadlet(host, "rows.volume")
    path = write_quadlet(host, "db.container", f"Image={image}", "Volume=rows.volume:/data", "Notify=healthy",
                         "HealthInterval=1h", "HealthCmd=echo >>/tmp/checks; test ! -e /data/slow -o `wc -l </tmp/checks` -ge 3")
    cluster.ctl(host, "start", path, timeout=DEADLINE_S)
    wait_guarded(host, "db.service", "ExecStartPre")
    pid = host.main_pid("db.service")
    switch(cluster, host, build)
    wait_until(lambda: "fleet-health" in host.run(["systemctl", "show", "db"]).stdout, 60, "the start checks")
    cluster.ctl(host, "start", "db", timeout=DEADLINE_S)
    inside(host, "db.service", "touch /data/slow")
    assert host.main_pid("db.service") == pid
    host.run(["systemctl", "restart", "db"], timeout=DEADLINE_S)
    assert int(inside(host, "db.service", "wc -l </tmp/checks")) >= 3


@lab_test(tier="long", topic="containers", hosts=2, deadline_s=600)
def test_each_task_of_a_move_asks_podman_once(cluster: Cluster) -> None:
    image = give_podman(cluster).push("plain:1", Image("plain"))
    first = cluster.hosts[0]
    write_quadlet(first, "plain.volume")
    write_quadlet(first, "owned.volume", "User=5")
    path = write_quadlet(first, "db.container", f"Image={image}", "Volume=rows:/data", "Volume=plain.volume:/plain",
                         "Volume=owned.volume:/owned", "[Service]", "ExecStopPost=rm -f /var/lib/containers/storage/volumes/"
                         "rows/_data/lock", "[X-Fleet]", "RestrictServices=yes", "UpdateWatchSec=100ms")
    cluster.ctl(first, "apply", path, timeout=DEADLINE_S)
    [source] = cluster.wait_active("db.service")
    [target] = cluster.others_of(source)
    assert re.findall(r"volume create .* (\S+)", source.read("/run/systemd/system/db.service")) == ["systemd-owned"]
    inside(source, "db.service", "touch /data/lock /plain/row")
    podman(target, "volume", "create", "rows-old")  # Podman takes "rows" for an abbreviation.
    source.write("/usr/local/bin/podman", '#!/bin/sh\necho $(cat /proc/$PPID/comm) $PPID $2 >>/run/calls\n'
                 'exec /usr/bin/podman "$@"\n', 0o755)
    cluster.ctl(first, "move", "db", target.name, timeout=DEADLINE_S)
    assert inside(target, "db.service", "find /data /plain -type f") == "/plain/row"
    tasks = re.findall(r"fleet-move (\d+) inspect", source.read("/run/calls"))
    assert len(tasks) == len(set(tasks)) >= 3, tasks


@lab_test(tier="long", topic="containers", hosts=1, deadline_s=600)
def test_a_failed_container_gets_only_its_stop_time(cluster: Cluster) -> None:
    """The program ignores SIGTERM, and systemd's own limit would never end it."""
    [host] = cluster.hosts
    image = give_podman(cluster).push("plain:1", Image("plain"))
    host.write("/etc/systemd/system.conf.d/stop.conf", "[Manager]\nDefaultTimeoutStopSec=1h\n")
    host.systemctl("daemon-reload")
    server = (f"Image={image}", "Exec=httpd -f -p 80 -h /www", "StopTimeout=1")
    check = ("[X-Fleet]", "Announce=80", "DynamicPort=yes", "HealthIntervalSec=1")
    url, limit = "HealthCheck=http://localhost:${PORT}/", ("[Service]", "TimeoutStartSec=20")
    cluster.ctl(host, "start", write_quadlet(host, "sick.container", *server, *check, url), timeout=DEADLINE_S)
    inside(host, "sick.service", "rm /www/index.html")
    cluster.ctl(host, "start", "--no-block", write_quadlet(host, "late.container", *server, *limit, *check, url + "absent"),
                write_quadlet(host, "silent.container", *server, "Notify=healthy", "HealthCmd=false", *limit))
    wait_until(lambda: host.run(["systemctl", "is-failed", "sick"], check=False).returncode == 0, 90, "sick to fail")
    for unit, cause in {"sick": "404 Not Found", "late": "404 Not Found", "silent": "is not healthy after 20s"}.items():
        wait_until(lambda: cluster.ctl(host, "status", "-n0", unit, check=False).stdout, 60, cause, accept=lambda t: cause in t)
    cluster.ctl(host, "stop", "late", "silent", timeout=60)
