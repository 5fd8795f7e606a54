# SPDX-License-Identifier: Apache-2.0
"""A converted Compose application with PostgreSQL and uploads loses each server in turn.

Its cluster is formed by hand. While it serves, it gets the add-ons of first-site.md, and the mirror of survive.md.
One host has no fleet. It has the visitors, their resolver, the DNS root, the CA, the registry, the backups and the webhook.
"""

from __future__ import annotations

import json
import re
import subprocess
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NamedTuple

import containers
import release
from containers import Image, Registry, set_up_podman
from fleet import Cluster, install_names
from internet import NAME, Internet, delegation, give_tunnels, interface_of
from lab import Host, Lab, wait_until
from pages import DEFAULT_ROUTE, example, mesh_firewall
from publishing import ROOT, Pebble, prepare
from test_alerts import Receiver
from test_backup_addon import set_up_vault
from test_postgres import Database, reboot, roll_out
from test_survive import start_program
from testing import Needs, lab_test
from vm_fleet import install_package, network_examples
from vm_image import RELEASE

TOPIC = "survive"
NEEDS = Needs(hosts=4, deadline_s=3000)
DEADLINE_S = 300
SAVE_NOW = "fleetctl run --like=backup-data save-now"
WORDS = "in plain text - "

# Keeps one connection to its database, without a timeout for queries. A POST stores a file, and then its row.
WEB = f"""
import http.server, json, os, signal, socketserver, threading, psycopg2
lock, db, env = threading.Lock(), None, os.environ
def sql(*query):
    global db
    with lock:
        if db is None or db.closed:
            db = psycopg2.connect(host=env["DB_HOST"], user=env["DB_USER"], password=env["DB_PASS"], connect_timeout=5)
            db.autocommit = True
            db.cursor().execute("CREATE TABLE IF NOT EXISTS uploads (name text)")
        cursor = db.cursor()
        cursor.execute(*query)
        return [name for name, in cursor]
class Handler(http.server.BaseHTTPRequestHandler):
    def respond(self, text):
        self.send_response(200)
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text.encode())
    def do_POST(self):
        with open("/uploads" + self.path, "wb", buffering=0) as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])))
            os.fsync(file)
        self.respond(*sql("INSERT INTO uploads VALUES (%s) RETURNING name", [self.path[1:]]))
    def do_GET(self):
        self.respond("{WORDS}" * 65536 if self.path == "/large" else json.dumps(
            [sql("TABLE uploads"), [name for name in os.listdir("/uploads") if open("/uploads/" + name).read() == name]]))
    def log_message(self, *_): pass
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
socketserver.ThreadingTCPServer(("", 3000), Handler).serve_forever()
"""
POSTGRES = """#!/bin/sh -e
export PGDATA=/var/lib/postgresql/data
if [ $(id -u) = 0 ]; then
    install -d -o 999 -m 700 $PGDATA /var/run/postgresql
    exec /usr/bin/setpriv --reuid=999 --regid=999 --clear-groups $0
fi
if [ ! -e $PGDATA/PG_VERSION ]; then
    echo $POSTGRES_PASSWORD | initdb -k -U $POSTGRES_USER --pwfile=/dev/stdin --no-locale
    echo "CREATE DATABASE $POSTGRES_USER" | postgres --single postgres
    echo 'host all all all scram-sha-256' >>$PGDATA/pg_hba.conf
fi
exec postgres -h '*'
"""
# The images have only scripts. Every container gets the host's Python and PostgreSQL.
PROGRAMS = '[containers]\nvolumes = ["/usr:/usr:ro", "/usr/lib:/lib:ro", "/usr/lib64:/lib64:ro"]\n'

# Each visitor is new: it asks the resolver, and tries only the first address, as a client without a fallback does.
VISITORS = f"""
import socket, ssl, threading, time, uuid
tls, ledger = ssl.create_default_context(cafile="{ROOT}"), open("/root/visits", "a", buffering=1)
def visit(name, began):
    try:
        address = socket.gethostbyname("{NAME}")
        with tls.wrap_socket(socket.create_connection((address, 443), 10), server_hostname="{NAME}") as site:
            site.sendall(f"POST /{{name}} HTTP/1.1\\r\\nHost: {NAME}\\r\\nContent-Length: 32\\r\\n\\r\\n{{name}}".encode())
            result = site.recv(999)[9:12].decode() or "closed"
    except OSError as error:
        result = type(error).__name__
    ledger.write(f"{{name}} {{began}} {{time.time()}} {{result}}\\n")
while True:
    threading.Thread(target=visit, args=[uuid.uuid4().hex, time.time()]).start()
    time.sleep(0.5)
"""
# Prints how many bytes have passed an interface, and how often they had the words, when its input ends.
CAPTURE = f"""
import select, socket, sys
tap, size, found = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0), 0, 0
tap.setsockopt(socket.SOL_SOCKET, 33, 64 << 20)  # SO_RCVBUFFORCE
tap.bind((sys.argv[1], 3))
print(flush=True)
while tap in select.select([tap, sys.stdin], [], [])[0]:
    packet = tap.recv(1 << 17)
    size, found = size + len(packet), found + packet.count(b"{WORDS}")
print(size, found)
"""


class Visit(NamedTuple):
    name: str
    began: float
    ended: float
    result: str


class Site:
    LOSS_MAX_S = 120
    EXPECTED_PROBLEMS = {"old-data-kept"}

    def __init__(self, lab: Lab) -> None:
        *self.servers, self.outside = lab.hosts
        self.cluster = Cluster(lab, hosts=self.servers)
        self.commands = 1  # The reload of the firewall.
        self.lost: set[str] = set()
        self.moves: set[int] = set()
        self.has_mirrored_database = True

    def shell(self, script: str) -> str:
        host = next(host for host in self.servers if host.is_up and not host.is_cut)
        return host.run(["env", "-C", "/root", "bash", "-ec", script], timeout=2 * DEADLINE_S, input="").stdout

    def listed(self, command: str) -> Any:
        return json.loads(self.shell(f"fleetctl {command} -o json || true") or "[]")

    def follow(self, page: str, words: str, replace: Mapping[str, str] = {}) -> None:
        script = example(page, words, replace)
        self.commands += len(script.splitlines())
        self.shell(script)

    def load_firewall(self, rules: str) -> None:
        for host in self.servers:
            host.write("/etc/nftables.conf", rules)
            host.run(["sh", "-ec", "systemctl -q unmask nftables; systemctl -q enable nftables;"
                      "systemctl reload-or-restart nftables; sync /etc/nftables.conf /etc"])

    def install_fleet(self, host: Host) -> None:
        prepare(host)
        give_tunnels(host)
        host.write("/etc/systemd/system/default-route.service", DEFAULT_ROUTE)
        host.systemctl("enable", "--quiet", "--now", "default-route.service")
        self.cluster.install(host)
        install_names(host, self.cluster.build)
        host.systemctl("start", "fleetd")

    def install(self) -> None:
        set_up_podman(self.servers)
        for host in self.servers:
            self.install_fleet(host)
        self.registry = Registry(self.outside)

    def provide_image(self, name: str, image: Image) -> str:
        return self.registry.push(name, image)

    def form_cluster(self) -> None:
        token = self.shell("fleetctl init >&2; fleetctl join-token")
        for host in self.servers[1:]:
            self.cluster.ctl(host, "join", self.servers[0].ip, "--token-file=-", input=token)
        self.cluster.wait_voters(3, DEADLINE_S)

    def start_proxies(self) -> None:
        self.internet = Internet(self.outside, "".join(f"{NAME}. A {host.ip}\n" for host in self.servers))
        self.load_firewall(network_examples("nftables")[0].replace("10.77.0.1, 10.77.0.2, 10.77.0.3",
                                                                   ", ".join(host.ip for host in self.servers)))
        ca = Pebble(self.outside)
        ca.point(NAME, self.servers[1].ip)
        self.shell("fleetctl set service_network=10.96.0.0/16; fleetctl add publish;"
                   f"echo '{ca.settings}' >>publish/publish.env; fleetctl apply publish/")

    def start_application(self) -> None:
        self.image = self.provide_image("wiki:2", Image("", {"web.py": WEB}, {"Cmd": ["/usr/bin/python3", "/web.py"]}))
        db = Image("", {"start": POSTGRES, "etc/passwd": "root:x:0:0::/:\npostgres:x:999:999::/:\n"},
                   {"Cmd": ["/start"], "Env": ["PATH=/usr/lib/postgresql/17/bin:/bin"], "StopSignal": "SIGINT"})
        for host in self.servers:
            host.write("/etc/containers/containers.conf.d/programs.conf", PROGRAMS)
        self.servers[0].write("/root/compose.yaml", example("compose.md", "name: wiki", {
            "ghcr.io/requarks/wiki:2": self.image + '\n    volumes: ["uploads:/uploads"]',
            "postgres:17": self.provide_image("postgres:17", db), "\n  data:": "\n  uploads:\n  data:"}))
        advice = self.shell(f"fleetctl convert --publish=web=https://{NAME} compose.yaml wiki 2>&1")
        self.shell("\n".join(re.findall(r"^  (fleetctl .*)", advice, re.MULTILINE)))
        start_program(self.outside, "visitors", VISITORS)
        self.wait_served(time.time())

    def add_backup(self) -> None:
        set_up_vault(self.cluster)
        self.shell("printf %s choose-a-long-one >password.txt\n" + example("backups.md", "fleetctl add backup"))

    def visits(self, since: float = 0) -> list[Visit]:
        lines = re.findall(r"^(\w+) (\S+) (\S+) (\w+)\n", self.outside.read("/root/visits"), re.MULTILINE)
        return [Visit(name, float(began), float(ended), result) for name, began, ended, result in lines if float(began) > since]

    def wait_served(self, since: float) -> list[Visit]:
        """Waits until no visit has failed for longer than a visitor's patience, and returns those that have failed."""
        def results() -> list[str]:
            time.sleep(1)
            return [visit.result for visit in self.visits(since)[-30:]]

        wait_until(results, DEADLINE_S, "all visitors to get the site", accept=(["200"] * 30).__eq__)
        return [visit for visit in self.visits(since) if visit.result != "200"]

    @contextmanager
    def undisturbed(self) -> Iterator[None]:
        began = time.time()
        yield
        self.wait_served(time.time())
        failed = self.wait_served(began)
        assert not failed, f"{len(failed)} visits have failed, from {failed[0]} to {failed[-1]}"

    def get(self, path: str, *options: str) -> str:
        return self.outside.run(["curl", "-sSfm25", "--cacert", ROOT, *options, f"https://{NAME}{path}"]).stdout

    def plain_text(self) -> int:
        """Fetches 1 MB from the container, through the proxy and into a container of another host. Counts it on the wire."""
        [home] = self.cluster.where_truly("wiki-web.service")
        other = self.cluster.others_of(home)[-1]
        capture = home.popen(["python3", "-Sc", CAPTURE, interface_of(home)], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert capture.stdout and capture.stdout.readline()
        assert self.get("/large", "--resolve", f"{NAME}:443:{other.ip}") == WORDS * 65536
        address = other.run(["getent", "hosts", "wiki-web.fleet.internal"]).stdout.split()[0]
        assert other.run(["podman", "run", "--rm", "--log-driver=none", self.image,
                          "wget", "-qO-", f"http://{address}:3000/large"], timeout=DEADLINE_S).stdout == WORDS * 65536
        size, found = map(int, capture.communicate("", timeout=DEADLINE_S)[0].split())
        assert size > 2 << 20, size
        return found

    def add_mesh(self) -> None:
        assert self.plain_text()
        with self.undisturbed():
            self.load_firewall(mesh_firewall())
            self.follow("first-site.md", "--now mesh")
        assert not self.plain_text()

    def add_mirror(self) -> None:
        replace = {"=2min": f"={self.LOSS_MAX_S}"}
        if self.cluster.where_truly("wiki-web.service") == self.cluster.where_truly("wiki-db.service"):
            replace["fleetctl move"] = "#"
        self.follow("survive.md", "MirrorIntervalSec=", replace)

    def add_dns_and_alerts(self) -> None:
        self.receiver = Receiver(self.cluster)
        self.wait_served(time.time())
        with self.undisturbed():
            self.follow("first-site.md", "--now dns")
            self.internet.change(delegation(self.servers))
            self.follow("first-site.md", "--now alerts", {"fleetctl": f"WEBHOOK_URL={self.receiver.url}/hook fleetctl"})

    def check_data(self) -> str:
        """Each acknowledged upload has its row and its file, but for the loss that a failover has reported."""
        acknowledged = [visit for visit in self.visits() if visit.result == "200" and visit.name not in self.lost]
        rows, files = map(set, json.loads(wait_until(lambda: self.get("/"), DEADLINE_S, "the list of uploads")))
        lost = [visit for visit in acknowledged if visit.name not in rows or visit.name not in files]
        if self.has_mirrored_database:
            assert rows <= files, "rows lack their files"
        else:
            assert all(visit.name in rows for visit in lost), "acknowledged rows are lost"
        self.lost.update(visit.name for visit in lost)
        moves = json.loads(self.shell("curl -s --unix-socket /run/fleet.sock http://fleet/fleet/v1/moves"))["moves"]
        reported_s = max((move.get("lossSeconds", 0) for move in moves if move["id"] not in self.moves), default=0)
        self.moves.update(move["id"] for move in moves)
        lost_s = max(0, max(visit.began for visit in lost) - min(visit.ended for visit in lost)) if lost else 0
        assert (not lost or lost_s < reported_s) and reported_s <= self.LOSS_MAX_S, (lost, reported_s)
        return f"{len(lost)} uploads of {lost_s:.0f} s are lost ({reported_s} s reported)"

    def problems(self) -> list[dict[str, Any]]:
        time.sleep(1)
        return [problem for problem in self.listed("status")["problems"] if problem["kind"] not in self.EXPECTED_PROBLEMS]

    def wait_whole(self) -> None:
        self.cluster.wait_ready(3, DEADLINE_S)
        self.internet.wait({host.ip for host in self.servers})
        wait_until(self.problems, DEADLINE_S, "the end of all problems", accept=lambda problems: not problems)
        wait_until(lambda: [(mirror["state"], mirror["failover"]) for mirror in self.listed("list-mirrors wiki-web")],
                   DEADLINE_S, "the mirror", accept=[("ready", "automatic")].__eq__)

    def lose(self, victim: Host) -> None:
        roles = [name for name in ("wiki-web", "alerts") if victim.is_active(f"{name}.service")]
        roles += ["leader"] * (victim is self.cluster.leader())
        self.outside.write("/root/received", "")
        began, clock = time.time(), time.monotonic()
        victim.power_cut()
        alert = self.receiver.wait(f"{victim.name} is lost", deadline_s=DEADLINE_S)
        down_s = max((visit.began - began for visit in self.wait_served(began)), default=0)
        print(f"power cut of {victim.name} {roles}: all new visitors get the site after {down_s:.0f} s, the alert arrives after "
              f"{alert['at'] - clock:.0f} s, {self.check_data()}", flush=True)
        began = time.time()
        victim.boot()
        self.wait_whole()
        print(f"    {len(self.wait_served(began))} visits fail during its return", flush=True)
        assert "has lost its address" not in self.outside.read("/root/received")


class VirtualSite(Site):
    """Two servers are virtual machines, and only they have Podman. The third one runs wireguard-go."""

    LOSS_MAX_S = 900  # Emulation is slow.
    EXPECTED_PROBLEMS = Site.EXPECTED_PROBLEMS | {"clock-wrong"}  # They have no NTP, and their RTC counts whole seconds.

    def __init__(self, lab: Lab) -> None:
        lab.hosts.append(lab.hosts.pop(1))  # The last host is the one without fleet.
        super().__init__(lab)

    def install(self) -> None:
        """The image lacks the add-ons' programs, so they come from the lab's own installation of its release."""
        lab, root = self.cluster.lab, release.installed(RELEASE)
        containers.BUSYBOX = root / "usr/bin/busybox"
        with open(lab.dir / "programs.tar", "wb") as archive:
            subprocess.run(["chroot", root, "sh", "-ec", "set -- $(which jq gdnsd gdnsdctl dig lego restic);"
                            "tar -chP $* $(ldd $* | awk '/=>/ { print \"/usr\" $3 }' | sort -u)"], stdout=archive, check=True)
        for host in self.servers:
            host.write("/etc/fleet/fleet.conf.d/lab.conf", "agent_ttl = 30s\n")
        self.install_fleet(self.servers[0])
        install_package(lab.vms, self.cluster.build)
        for vm in lab.vms:
            vm.install(lab.dir / "programs.tar", "/var/tmp/programs.tar")
            vm.run(["tar", "--skip-old-files", "-xPf", "/var/tmp/programs.tar"])

    def provide_image(self, name: str, image: Image) -> str:
        image.write_archive(self.outside, "/root/image.tar")
        for vm in self.cluster.lab.vms:
            vm.install(self.outside.root / "root/image.tar", "/tmp/image.tar")
            vm.run(["sh", "-ec", f"podman load -i /tmp/image.tar; podman tag {image.id} localhost/{name}"])
        return f"localhost/{name}"


def first_site(site: Site) -> Site:
    site.install()
    site.form_cluster()
    site.start_proxies()
    site.start_application()
    site.add_backup()
    return site


def follow_the_page(site: Site) -> None:
    site.add_mesh()
    site.add_mirror()
    site.add_dns_and_alerts()
    assert site.commands <= 8, site.commands
    site.wait_whole()


def lose_each_server(site: Site) -> None:
    for host in site.servers:
        site.lose(host)
    assert not site.plain_text()
    assert "wiki-db.service is saved" in site.shell(SAVE_NOW)


@lab_test(tier="long")
def test_a_mirrored_site_survives_each_server(lab: Lab) -> None:
    site = first_site(Site(lab))
    follow_the_page(site)
    lose_each_server(site)


@lab_test(tier="long", topic="vms", hosts=2, vms=2, deadline_s=7200)
def test_the_site_on_virtual_machines(lab: Lab) -> None:
    site = first_site(VirtualSite(lab))
    for vm in lab.vms:
        vm.run(["sync"])  # Only the lab's files. fleet and the add-ons must sync their own.
    follow_the_page(site)
    for vm in lab.vms:
        assert "fleet-mesh" in vm.run(["ip", "link", "show", "type", "wireguard"]).stdout
    lose_each_server(site)


def interrupt_ten_times(site: Site, database: Database) -> None:
    for host in site.servers:
        role, began = ("primary", "synchronous standby", "other standby")[database.wait_whole().index(host)], time.time()
        site.lose(host)
        print(f"    it had the {role}: no writes for {database.longest_pause(began, site.cluster.others_of(host)):.1f} s")
    for fault in [*["partition", "power cut"] * 3, "partition"]:
        database.interrupt(database.wait_whole()[0], "primary", fault)
        site.wait_whole()
        print(f"    {site.check_data()}", flush=True)
    database.check_ledgers()
    print(f"all {len(database.acknowledged)} acknowledged rows are there")


@lab_test(tier="long")
def test_a_site_with_postgres_loses_no_commit(lab: Lab) -> None:
    site = first_site(Site(lab))
    site.add_mesh()
    site.add_dns_and_alerts()
    database = Database.set_up(site.cluster)
    site.shell("echo DATABASES=shop wiki >>postgres/postgres.env; fleetctl apply postgres/")
    site.shell(example("postgres.md", "wiki.dump"))
    site.has_mirrored_database = False
    site.wait_whole()
    interrupt_ten_times(site, database)
    roll_out(database)
    reboot(database)
    site.check_data()
    assert "dumps of postgres-admin.service is saved" in site.shell(SAVE_NOW)
