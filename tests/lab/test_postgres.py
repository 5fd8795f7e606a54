# SPDX-License-Identifier: Apache-2.0
"""The add-on postgres, with Debian's Patroni, etcd and PostgreSQL. A client on each host records the acknowledged commits."""

from __future__ import annotations

import base64
import json
import re
import shutil
import subprocess
import time
from collections.abc import Sequence

from fleet import TOP, Cluster, install_names
from internet import give_tunnels
from lab import Host, wait_until
from pages import Reader, example
from publishing import prepare
from test_survive import machines
from testing import Needs, NotHere, lab_test

TOPIC = "survive"
NEEDS = Needs(hosts=3, deadline_s=1200)
PAGE = "postgres.md"
DEADLINE_S = 300
UNITS = [f"postgres-{kind}@{number}.service" for kind in ("etcd", "member") for number in (1, 2, 3)]

# Like most applications, it has no timeout for a query.
CLIENT = """
import os, time, uuid, psycopg2
url = open(os.environ["CREDENTIALS_DIRECTORY"] + "/url").read()
ledger = open("/root/ledger", "a", buffering=1)
while True:
    try:
        db = psycopg2.connect(url, connect_timeout=2)
        db.autocommit = True
        while True:
            row = uuid.uuid4().hex
            db.cursor().execute("INSERT INTO rows VALUES (%s)", [row])
            print(row, time.time(), file=ledger)
            time.sleep(0.1)
    except psycopg2.Error as error:
        print(" ".join(str(error).split()), flush=True)
        time.sleep(0.5)
"""
CLIENT_UNIT = """[Service]
ExecStart=/usr/bin/python3 %Y/client.py
LoadCredential=url:postgres.url.shop
[X-Fleet]
Global=yes
UpdateWatchSec=100ms
"""


def prepare_host(cluster: Cluster, host: Host) -> None:
    if not all(map(shutil.which, ("patroni", "etcd", "psql"))):
        raise NotHere("Patroni, etcd or PostgreSQL is missing: tools/setup long")
    prepare(host)
    install_names(host, cluster.build)


def runtime_directory(unit: str) -> str:
    return "/run/" + unit.removesuffix(".service").replace("@", "-")


class Database:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.acknowledged: dict[str, float] = {}
        self.away: list[Host] = []

    @classmethod
    def set_up(cls, cluster: Cluster, replace: dict[str, str] = {}) -> Database:
        database = cls(cluster)
        for host in cluster.hosts:
            prepare_host(cluster, host)
        database.shell(example(PAGE, "fleetctl add postgres", replace))
        database.sql("CREATE TABLE rows (name text PRIMARY KEY)")
        cluster.hosts[0].write("/root/load/client.py", CLIENT)
        cluster.hosts[0].write("/root/load/client.service", CLIENT_UNIT)
        database.shell("fleetctl apply load/")
        database.wait_whole()
        return database

    @property
    def present(self) -> list[Host]:
        return [host for host in self.cluster.hosts if host.is_up and host not in self.away]

    def shell(self, script: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        return self.present[0].run(["env", "-C", "/root", "bash", "-ec", script], check=check, timeout=2 * DEADLINE_S, input="")

    def sql(self, query: str, user: str = "shop") -> str:
        return self.cluster.ctl(self.present[0], "run", "-q", "--like=postgres-admin", "connect", user, "psql", "-qAtc", query,
                                timeout=DEADLINE_S, input="").stdout.strip()

    def notices(self, unit: str = "postgres-watch.service") -> dict[str, str]:
        rows = json.loads(self.shell("fleetctl list-notices -o json").stdout)
        return {row["topic"]: row["text"] for row in rows if row["name"] == unit}

    def wait_notice(self, unit: str, topic: str, words: str) -> str:
        def read() -> str:
            time.sleep(1)
            return self.notices(unit).get(topic, "")

        return wait_until(read, DEADLINE_S, f"the notice {topic} of {unit}", accept=lambda text: words in text)

    def unit_on(self, host: Host, kind: str = "member") -> str:
        [unit] = [unit["Id"] for unit in host.show_units([f"postgres-{kind}@*.service"], ["Id", "ActiveState"])
                  if unit["ActiveState"] != "inactive"]
        return unit

    def ask(self, host: Host, query: str) -> str:
        """Asks one member through its own socket, so that the result does not depend on the add-on's reports."""
        directory = runtime_directory(self.unit_on(host))
        return host.run(["psql", "-h", directory, "-p", "15433", "-U", "patroni", "-d", "postgres", "-Atc", query]).stdout.strip()

    def starts(self, hosts: Sequence[Host] = ()) -> list[str]:
        return [self.ask(host, "SELECT pg_postmaster_start_time()") for host in hosts or self.present]

    def timeline(self) -> int:
        """Each change of the primary adds one."""
        return int(self.ask(self.wait_whole()[0], "SELECT pg_walfile_name(pg_current_wal_lsn())")[:8], 16)

    def roles(self) -> tuple[Host, Host, Host]:
        """The primary, the synchronous standby, and the other one."""
        [primary] = [host for host in self.present if self.ask(host, "SELECT pg_is_in_recovery()") == "f"]
        names = self.ask(primary, "SELECT application_name || sync_state FROM pg_stat_replication WHERE state = 'streaming' "
                         "ORDER BY sync_state DESC").split()
        assert [name[7:] for name in names] == ["sync", "async"], names
        by_number = {self.unit_on(host)[len("postgres-member@")]: host for host in self.present}
        return primary, by_number[names[0][6]], by_number[names[1][6]]

    def wait_whole(self) -> tuple[Host, Host, Host]:
        def check() -> tuple[Host, Host, Host]:
            assert active_units() == len(UNITS)
            roles, notices = self.roles(), self.notices()
            for topic, host in zip(("primary", "standby"), roles):
                assert notices.get(topic) == f"{self.unit_on(host).removesuffix('.service')} on {host.name}", notices
            return roles

        def active_units() -> int:
            return sum(unit["ActiveState"] == "active" for host in self.present
                       for unit in host.show_units(UNITS, ["ActiveState"]))

        def attempt() -> tuple[Host, Host, Host] | None:
            time.sleep(1)  # Each attempt starts a dozen programs.
            try:
                return check()
            except ValueError:
                return None

        roles = wait_until(attempt, DEADLINE_S, "a primary with two standbys")
        assert roles
        self.wait_writes(time.time())
        return roles

    def times(self, host: Host) -> list[float]:
        lines = re.findall(r"^(\w{32}) ([\d.]+)\n", host.run(["cat", "/root/ledger"], check=False).stdout, re.MULTILINE)
        self.acknowledged.update((row, float(at)) for row, at in lines)
        return [float(at) for _, at in lines]

    def wait_writes(self, after: float) -> None:
        for host in self.present:
            wait_until(lambda: float(host.run(["tail", "-1", "/root/ledger"]).stdout.rpartition(" ")[2] or 0), DEADLINE_S,
                       f"the client on {host.name} to write", accept=lambda at: at > after)

    def longest_pause(self, since: float, hosts: Sequence[Host], each: bool = True) -> float:
        """That of the worst client, or the time in which none of them could write."""
        ledgers = [[since, *(at for at in self.times(host) if at > since)] for host in hosts]
        return max(later - earlier for times in (ledgers if each else [sorted(sum(ledgers, []))])
                   for earlier, later in zip(times, times[1:]))

    def check_ledgers(self) -> None:
        for host in self.present:
            self.times(host)
        lost = self.acknowledged.keys() - set(self.sql("TABLE rows").split())
        assert self.acknowledged and not lost, f"{len(lost)} of {len(self.acknowledged)} acknowledged rows are lost"

    def interrupt(self, victim: Host, role: str, fault: str = "power cut") -> None:
        """The fault ends as soon as the others write again, so the old primary returns while it may still take itself for one."""
        begin, end = {"power cut": (victim.power_cut, victim.boot), "partition": (victim.cut, victim.mend),
                      "freeze": (victim.freeze, victim.thaw)}[fault]
        began = time.time()
        self.away = [victim]
        begin()
        if fault == "freeze":  # The machine is hung, not lost, so a client of its proxy must give up by itself.
            for host in self.present:
                host.systemctl("restart", "client.service")
        self.wait_writes(time.time() + 1)
        print(f"{fault} of the {role}: no writes for {self.longest_pause(began, self.present):.1f} s", flush=True)
        end()
        self.away = []


@lab_test(tier="story", pages=[PAGE], deadline_s=300)
def test_guide_postgres(cluster: Cluster) -> None:
    for host in cluster.hosts:
        prepare_host(cluster, host)
    Database(cluster).shell(example(PAGE, "fleetctl add postgres"))  # On a busy machine, this outlasts the reader's patience.
    Reader(cluster, TOP / "docs/guide" / PAGE).follow()
    assert re.search(r"postgres-member@\d on node\d", cluster.ctl(cluster.hosts[0], "status").stdout)


def cut_ten_times(database: Database) -> None:
    for index, fault in enumerate([*["power cut", "partition"] * 5, "freeze"]):
        role = 1 if index in (4, 7) else 0
        database.interrupt(database.wait_whole()[role], ("primary", "synchronous standby")[role], fault)
    database.wait_whole()
    database.check_ledgers()
    print(f"all {len(database.acknowledged)} acknowledged rows are there")


@lab_test(tier="long", deadline_s=2400)
def test_ten_power_cuts_and_partitions_lose_no_commit(cluster: Cluster) -> None:
    cut_ten_times(Database.set_up(cluster))


def roll_out(database: Database) -> None:
    timeline, began = database.timeline(), time.time()
    database.shell("mkdir -p postgres/conf.d; printf 'max_connections = 120\\nwork_mem 5MB # More.\\n' "
                   ">postgres/conf.d/postgresql.conf; fleetctl apply postgres/")
    for host in database.wait_whole():
        assert database.ask(host, "SELECT current_setting('max_connections'), current_setting('work_mem')") == "120|5MB"
    assert database.timeline() == timeline + 1
    print(f"rollout: no writes for {database.longest_pause(began, database.present):.1f} s", flush=True)
    database.check_ledgers()


def reboot(database: Database) -> None:
    def is_done() -> bool:
        time.sleep(1)
        return database.shell("fleetctl list-reboots --no-legend --fields=state").stdout.split() == ["done"] * 3

    began = time.time()
    database.shell("fleetctl reboot --all --no-block")
    wait_until(is_done, 3 * DEADLINE_S, "the reboots")
    database.wait_whole()
    print(f"rolling reboot: no writes for {database.longest_pause(began, database.present, each=False):.1f} s", flush=True)
    database.check_ledgers()


def cut_all(database: Database) -> None:
    for host in database.cluster.hosts:
        host.power_cut()
    for host in database.cluster.hosts:
        host.boot()
    database.wait_whole()
    database.check_ledgers()


@lab_test(tier="long")
def test_a_rollout_and_reboots_lose_no_commit(cluster: Cluster) -> None:
    database = Database.set_up(cluster)
    roll_out(database)
    reboot(database)
    cut_all(database)


def stop_standbys(database: Database) -> None:
    """No commit returns. If the primary then fails, the standby that lacks commits does not take over."""
    primary, synchronous, other = database.wait_whole()
    units = [database.unit_on(host) for host in (primary, synchronous, other)]
    database.shell(f"fleetctl stop {units[2]}")
    database.wait_writes(time.time())
    database.shell(f"fleetctl stop {units[1]}")
    stopped = time.time()
    wait_until(lambda: database.shell("fleetctl status", check=False).stdout, DEADLINE_S, "the warning",
               accept=lambda text: "no synchronous standby" in text)
    assert all(database.times(host)[-1] < stopped + 1 for host in database.present)
    database.shell(f"fleetctl stop {units[0]}; fleetctl start --no-block {units[2]}")
    wait_until(lambda: other.show(units[2], "ActiveState") == "activating", DEADLINE_S, "the stale standby to start")
    wait_until(lambda: database.ask(other, "SELECT pg_is_in_recovery()"), DEADLINE_S, "the stale standby to run")
    wait_until(database.notices, DEADLINE_S, "the error", accept=lambda notices: "has no primary" in notices["primary"])
    assert database.ask(other, "SELECT pg_is_in_recovery()") == "t"

    def ask_etcd(method: str, **fields: str) -> str:
        return other.run(["curl", "-fskm9", "--noproxy", "*", "--cert", f"{runtime_directory(units[2])}/member.key", "-d",
                          json.dumps({name: base64.b64encode(text.encode()).decode() for name, text in fields.items()}),
                          f"https://1.postgres-etcd.fleet.internal:15435/v3/kv/{method}"]).stdout

    wait_until(lambda: json.loads(ask_etcd("range", key="/service/postgres/members/", range_end="/service/postgres/members0")),
               DEADLINE_S, "etcd to forget the stopped members", accept=lambda members: members.get("count") == "1")
    # The stale standby gets the lock, as it would with an old view of etcd.
    ask_etcd("put", key="/service/postgres/leader", value="member" + units[2][len("postgres-member@")])
    wait_until(lambda: "gives up the primary's lock" in other.journal(units[2]), DEADLINE_S, "the stale standby to refuse")
    database.shell(f"fleetctl start {units[0]} {units[1]}")
    database.wait_whole()
    database.check_ledgers()


def remove_wal(database: Database, primary: Host) -> None:
    for _ in range(4):
        database.ask(primary, "SELECT pg_current_xact_id(), pg_switch_wal()")
        database.ask(primary, "CHECKPOINT")


def outrun_a_standby(database: Database) -> None:
    database.shell("mkdir -p postgres/conf.d; echo wal_keep_size=16MB >postgres/conf.d/wal.conf; fleetctl apply postgres/")
    primary, _, other = database.wait_whole()
    unit = database.unit_on(other)
    database.shell(f"fleetctl stop {unit}")
    remove_wal(database, primary)
    database.shell(f"fleetctl start {unit}")
    assert "needs WAL that the primary has removed" in other.journal(unit, 1000)
    database.wait_whole()
    database.check_ledgers()


def outrun_an_old_primary(database: Database) -> None:
    """After its rewind, it never accepts connections. While it is away, fleet knows that the database needs no restore."""
    primary, synchronous, _ = database.wait_whole()
    unit = database.unit_on(primary)
    assert "no mirror" not in database.shell("fleetctl status; fleetctl plan --lose-any").stdout
    primary.power_cut()
    database.wait_writes(time.time())
    remove_wal(database, synchronous)
    database.wait_notice("postgres-watch.service", "members", unit.removesuffix(".service"))
    wait_until(lambda: database.shell("fleetctl status", check=False).stdout, DEADLINE_S, "the remedy",
               accept=lambda text: "data stays available" in text and "restore --lost" not in text)
    primary.boot()
    database.wait_whole()
    database.check_ledgers()


@lab_test(tier="long")
def test_a_standby_that_was_away_is_not_promoted_and_catches_up(cluster: Cluster) -> None:
    database = Database.set_up(cluster)
    stop_standbys(database)
    outrun_a_standby(database)
    outrun_an_old_primary(database)


# For 20 s, new clients ask for TLS. It prints how many have got neither a response nor the end of their connection.
NEW_CLIENTS = """
import contextlib, select, socket, time
waiting = []
for _ in range(400):
    with contextlib.suppress(ConnectionError):
        client = socket.create_connection(("127.0.0.1", 5432))
        client.send(bytes.fromhex("0000000804d2162f"))
        waiting.append(client)
    time.sleep(0.05)
    waiting = list(set(waiting) - set(select.select(waiting, [], [], 0)[0]))
end = time.monotonic() + 30
print(sum(not select.select([client], [], [], max(0, end - time.monotonic()))[0] for client in waiting))
"""


@lab_test(tier="long")
def test_no_new_client_hangs_when_the_primary_is_lost(cluster: Cluster) -> None:
    database = Database.set_up(cluster)
    primary, standby, _ = database.wait_whole()
    database.times(primary)
    primary.power_cut()
    assert standby.run(["python3", "-c", NEW_CLIENTS], timeout=DEADLINE_S).stdout == "0\n"
    database.wait_writes(time.time())


def hang_etcd(database: Database) -> None:
    host = database.present[0]
    unit = database.unit_on(host, "etcd")
    pid = host.main_pid(unit)
    host.run(["kill", "-STOP", str(pid)])
    wait_until(lambda: host.main_pid(unit) not in (0, pid), DEADLINE_S, "etcd to restart")
    database.wait_whole()


def leave_mesh(database: Database) -> None:
    def wait_addresses(prefix: str) -> None:
        wait_until(lambda: all(row["primaryIP"].startswith(prefix) for row in machines(database.cluster).values()), DEADLINE_S,
                   f"addresses in {prefix}")

    for host in database.present:
        give_tunnels(host)
    database.shell("fleetctl add mesh; echo NETWORK=10.97.0.0/24 >>mesh/mesh.env; fleetctl apply mesh/")
    wait_addresses("10.97.")
    database.shell("fleetctl restart postgres-etcd@; fleetctl destroy mesh/")
    wait_addresses("10.77.")
    wait_until(lambda: database.shell("fleetctl run -q --like=postgres-admin patronictl switchover --force").stdout, DEADLINE_S,
               "etcd to work", accept=lambda text: "Successfully" in text)
    database.wait_whole()


@lab_test(tier="long")
def test_etcd_recovers_from_dead_connections(cluster: Cluster) -> None:
    database = Database.set_up(cluster)
    leave_mesh(database)
    hang_etcd(database)
    database.check_ledgers()


def replace_host(database: Database) -> None:
    cluster = database.cluster
    old, new = database.wait_whole()[0], next(host for host in cluster.lab.hosts if host not in cluster.hosts)
    database.times(old)
    old.power_cut()
    wait_until(lambda: cluster.state_of(old, database.present[0]) == "lost", DEADLINE_S, "the machine to be lost")
    database.shell(f"fleetctl remove-machine {old.name}")
    cluster.hosts.remove(old)
    prepare_host(cluster, new)
    cluster.add(new)
    database.wait_whole()
    database.check_ledgers()


def replace_disk(database: Database) -> None:
    """Number 1 is the member that founds a cluster."""
    [host] = database.cluster.where_truly("postgres-etcd@1.service")
    host.run(["sh", "-c", "systemctl kill -s STOP 'postgres-*@*'; rm -r /var/lib/postgres-*"])
    host.power_cut()
    host.boot()
    database.wait_whole()
    database.check_ledgers()


@lab_test(tier="long", hosts=4, spare=1)
def test_a_replaced_host_rejoins_by_itself(cluster: Cluster) -> None:
    database = Database.set_up(cluster)
    replace_disk(database)
    replace_host(database)
    database.interrupt(database.wait_whole()[0], "primary")
    database.wait_whole()
    database.check_ledgers()


def lose_two_disks(database: Database) -> None:
    """The two empty members must not found a second database. The page's commands continue with the last one."""
    [last] = database.cluster.where_truly("postgres-member@2.service")
    database.shell("fleetctl stop client")
    position = database.ask(database.roles()[0], "SELECT pg_current_wal_lsn()")
    query = f"SELECT coalesce(pg_last_wal_replay_lsn() >= '{position}', true) OR NOT pg_is_in_recovery()"
    wait_until(lambda: database.ask(last, query) == "t", DEADLINE_S, "the last member to have all rows")
    units = {host: [database.unit_on(host, kind) for kind in ("etcd", "member")] for host in database.cluster.others_of(last)}
    names = {"postgres-etcd@1": database.unit_on(last, "etcd")}
    for number, host in enumerate(units, 2):
        names[f"postgres-etcd@{number} postgres-member@{number}; do fleetctl move --no-block --empty $unit node{number + 2}"] = \
            f"{' '.join(units[host])}; do fleetctl move --no-block --empty $unit {host.name}"
    stop, clean, *moves, start = example(PAGE, "--what=state", names).splitlines()
    database.shell(stop)
    for host in units:
        host.run(["sh", "-c", "rm -r /var/lib/postgres-*"])
    database.shell("\n".join([*moves, f"{start} --no-block"]))
    for host, (etcd, _) in units.items():
        wait_until(lambda: "Two machines are lost" in host.journal(etcd), DEADLINE_S, "the advice")
        assert not host.run(["sh", "-c", "ls -d /var/lib/postgres-*/data"], check=False).stdout
    database.shell("\n".join([stop, clean, start, "fleetctl start client"]))
    assert database.wait_whole()[0] is last
    database.check_ledgers()


@lab_test(tier="long")
def test_two_empty_members_found_no_second_database(cluster: Cluster) -> None:
    lose_two_disks(Database.set_up(cluster))


def try_ports(database: Database) -> None:
    def status(kind: str, port: int, path: str, party: str = "", *options: str) -> str:
        certificate = ["--cert", f"/root/{party}.pem"] if party else []
        return host.run(["curl", "-skm5", "--http1.1", "--noproxy", "*", "-o/dev/null", "-w%{http_code}", *certificate, *options,
                         f"https://1.postgres-{kind}.fleet.internal:{port}{path}"], check=False).stdout

    def refusal(login: str) -> str:
        return host.run(["psql", "-w", f"host=postgres.fleet.internal dbname=shop {login}", "-c", "SELECT"], check=False).stderr

    host = database.present[0]
    for party in ("etcd", "member", "reader"):
        database.shell(f"fleetctl run -q --pipe -p LoadCredential=key:postgres.{party}.key "
                       f"sh -c 'cat $CREDENTIALS_DIRECTORY/key' >{party}.pem; chmod 600 {party}.pem")
    for kind, port, path, parties in (("etcd", 15435, "/version", ["etcd", "member"]), ("etcd", 15436, "/version", ["etcd"]),
                                      ("member", 15434, "/patroni", ["member", "reader"])):
        assert [party for party in ("", "etcd", "member", "reader") if status(kind, port, path, party) != "000"] == parties, port
    assert status("member", 15434, "/reload", "reader", "-XPOST") == "401"
    assert "no password supplied" in refusal("user=shop")
    assert "password authentication failed" in refusal("user=postgres password=postgres")
    assert "certificate" in refusal("user=patroni")
    assert refusal("user=patroni sslcert=/root/reader.pem sslkey=/root/reader.pem")
    assert not refusal("user=patroni sslcert=/root/member.pem sslkey=/root/member.pem")


def change_password(database: Database) -> None:
    """The clients have the URL, and this unit has the password."""
    host = database.present[0]
    host.write("/root/holder.service", "[Service]\nLoadCredential=password:postgres.password.shop\nExecStart=sleep infinity\n"
               "ExecStartPre=cp %d/password /root/password\n[X-Fleet]\nGlobal=yes\nUpdateWatchSec=100ms\n")
    database.shell("fleetctl apply holder.service; printf %s \"n@w/'pw\" | " + example(PAGE, "--no-restart"))
    wait_until(lambda: host.read("/root/password"), DEADLINE_S, "the unit to restart", accept="n@w/'pw".__eq__)
    assert database.sql("SELECT 1") == "1"


def try_settings(database: Database) -> None:
    def refusal(path: str, text: str) -> str:
        host.write(f"/root/postgres/{path}", text)
        result = database.shell("fleetctl apply postgres/ 2>&1", check=False)
        assert result.returncode == 1, result
        return result.stdout

    host, tool = database.present[0], "fleetctl run -q --like=postgres-admin"
    processes = [host.main_pid(database.unit_on(host)) for host in database.present]
    assert '"Shop": a name has' in refusal("postgres.env", "DATABASES=Shop\n")
    host.write("/root/postgres/postgres.env", 'DATABASES="shop my-wiki"\n')
    database.shell("fleetctl apply postgres/")
    assert processes == [host.main_pid(database.unit_on(host)) for host in database.present]

    database.shell(f"{tool} connect shop pg_dump -Fc >shop.dump;"
                   f"{tool} connect my-wiki pg_restore -1 --no-owner --no-acl -d my-wiki <shop.dump")
    assert int(database.sql("SELECT count(*) FROM rows", "my-wiki")) > 0
    assert "permission denied" in database.shell(f"{tool} connect my-wiki psql -d shop", check=False).stderr
    assert "add blog to DATABASES" in database.shell(f"{tool} connect blog psql", check=False).stderr

    change_password(database)
    primary, synchronous, _ = database.wait_whole()
    assert "Sync Standby" in database.shell(f"{tool} patronictl list").stdout
    database.shell(f"{tool} patronictl switchover --force")
    assert database.wait_whole()[0] is synchronous
    database.check_ledgers()


@lab_test(tier="long")
def test_ports_settings_and_tools(cluster: Cluster) -> None:
    database = Database.set_up(cluster)
    try_ports(database)
    try_settings(database)
