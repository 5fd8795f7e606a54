# SPDX-License-Identifier: Apache-2.0
"""fleetctl restore: its job, --undo and --from, and the dumps of the add-on postgres and of a user's own server."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from time import monotonic
from typing import Any

import updates
from fleet import Cluster
from lab import Host, wait_until
from pages import example
from test_backup_addon import QUICK, REPOSITORY, add_backup, configure, copies, lose, notices, set_up_vault, snapshots
from test_mirrors import problem
from test_postgres import prepare_host
from test_versions import unpack
from testing import Needs, lab_test

TOPIC = "survive"
NEEDS = Needs(hosts=4, spare=1, deadline_s=1500)
PAGE = "backups.md"
RELEASE_3_1_0 = "db375a6d"
SAVE = "fleetctl run -q --like=backup-data save-now"
ADMIN = "fleetctl run -q --like=postgres-admin"

# It prints each acknowledged row, and each failed request.
WRITER = """
import os, time, psycopg2
db = None
while True:
    try:
        db = db or psycopg2.connect(open(os.environ["CREDENTIALS_DIRECTORY"] + "/url").read())
        db.autocommit, row = True, time.time_ns()
        db.cursor().execute("INSERT INTO orders VALUES (%s)", [row])
        print(row, flush=True)
    except psycopg2.Error:
        db = None
        print("failed", flush=True)
    time.sleep(0.3)
"""
# What makes restores fail or differ: extensions, other roles, settings, and functions that rely on search_path.
BY_SUPERUSER = """
CREATE EXTENSION pg_stat_statements; CREATE ROLE readers; CREATE ROLE unused CREATEDB;
CREATE ROLE "Ann's" LOGIN PASSWORD 'secret' IN ROLE readers VALID UNTIL '2099-01-01'; GRANT pg_monitor TO "Ann's";
ALTER ROLE "Ann's" SET search_path = 'a b', public; GRANT CONNECT ON DATABASE shop TO readers;
CREATE TABLE audit AS SELECT 1 AS entry"""
BY_OWNER = """
CREATE EXTENSION citext; CREATE EXTENSION unaccent; ALTER DATABASE shop SET search_path = public, 'x,y';
CREATE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT unaccent($1)';
CREATE FUNCTION actor() RETURNS text IMMUTABLE LANGUAGE plpgsql AS
    'BEGIN ASSERT NOT (SELECT rolsuper FROM pg_roles WHERE rolname = current_user); RETURN 1; END';
CREATE TABLE "it{em}s" (id serial PRIMARY KEY, name citext CHECK (current_setting('is_superuser') = 'off'),
                        made text GENERATED ALWAYS AS (actor()) STORED);
ALTER TABLE "it{em}s" ADD CHECK (plain(name) <> ''); INSERT INTO "it{em}s" (name) VALUES ('thé');
ALTER TABLE "it{em}s" ENABLE ROW LEVEL SECURITY; CREATE POLICY few ON "it{em}s" TO readers USING (id < 9);
GRANT SELECT ON "it{em}s" TO readers; CREATE MATERIALIZED VIEW names AS SELECT unaccent(name) FROM "it{em}s";
SELECT lo_from_bytea(4242, 'large')"""
WIKI = """
CREATE TABLE pages AS SELECT 42; CREATE ROLE wiki; CREATE ROLE "Ann's"; ALTER DATABASE wiki OWNER TO wiki;
REVOKE CONNECT ON DATABASE wiki FROM PUBLIC; GRANT CONNECT ON DATABASE wiki TO "Ann's" WITH GRANT OPTION;
ALTER DATABASE wiki SET search_path = public, 'x,y'; ALTER ROLE "Ann's" IN DATABASE wiki SET work_mem = 999"""


def shell(cluster: Cluster, script: str, status: int = 0) -> str:
    host = next(host for host in cluster.hosts if host.is_up)
    result = host.run(["env", "-C", "/root", "bash", "-eo", "pipefail", "-c", f"exec 2>&1\n{script}"], check=False, timeout=600,
                      input="")
    assert result.returncode == status, f"{script}\n{result.stdout}(exit status {result.returncode})"
    return result.stdout


def sql(cluster: Cluster, query: str, user: str = "shop", database: str = "") -> str:
    return shell(cluster, f"{ADMIN} connect {user} psql -d {database or user} -qAtc {shlex.quote(query)}").strip()


def follow(cluster: Cluster, output: str, words: str) -> str:
    """Types the commands behind these words."""
    commands = re.findall(f"{words}: (fleetctl .*)", output)
    assert commands, output
    return shell(cluster, "\n".join(commands))


def undo(cluster: Cluster, output: str) -> str:
    return follow(cluster, output, "To return to the earlier data")


def contents(cluster: Cluster, command: str = "pg_dump --create -d shop --exclude-table-data=orders") -> list[str]:
    """Without the warnings that fleetctl prints when a machine is slow."""
    shell(cluster, f"{ADMIN} connect postgres {command} >contents.sql")
    return shell(cluster, "grep -v 'restrict ' contents.sql").splitlines()


def ledger(cluster: Cluster, name: str) -> list[str]:
    return cluster.hosts[0].read(f"/root/{name}.ledger").split("\n")[:-1]


def wait_writes(cluster: Cluster, name: str) -> None:
    count = len(ledger(cluster, name))
    wait_until(lambda: set(ledger(cluster, name)[count:]) - {"failed"}, 120, f"{name} to write")


def use_rust_coreutils(cluster: Cluster) -> None:
    """The add-ons' scripts must work with them. The tests without this call have GNU's."""
    for host in cluster.hosts:
        updates.use_rust_coreutils(host)


def set_up_postgres(cluster: Cluster, prefix: str = "") -> None:
    for host in cluster.hosts:
        prepare_host(cluster, host)
    set_up_vault(cluster)
    shell(cluster, prefix + example("postgres.md", "fleetctl add postgres", {"=shop": "=shop blog staging"}))
    for name in ("shop", "blog"):
        sql(cluster, "CREATE TABLE orders (id bigint PRIMARY KEY)", name)
    sql(cluster, BY_SUPERUSER, "postgres", "shop")
    sql(cluster, BY_OWNER)


def start_writers(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    for name in ("shop", "blog"):
        host.write(f"/root/{name}/writer.py", WRITER)
        host.write(f"/root/{name}/{name}-web.service",
                   f"[Service]\nExecStart=python3 %Y/writer.py\nLoadCredential=url:postgres.url.{name}\nStateDirectory={name}\n"
                   f"StandardOutput=append:/root/{name}.ledger\n{QUICK}Needs=postgres\nMachineID={host.machine_id}\n")
        shell(cluster, f"fleetctl apply {name}/")
        wait_writes(cluster, name)


def undo_a_dropped_table(cluster: Cluster) -> None:
    saved, before = set(sql(cluster, "TABLE orders").split()), contents(cluster)
    shell(cluster, SAVE)
    time = {"2027-01-31 12:00 UTC": shell(cluster, "date -u -d 1sec '+%F %T UTC'").strip()}
    sql(cluster, "DROP TABLE orders; CREATE TABLE later ()")
    assert re.search("Left out: the database .*--database=shop", shell(cluster, "fleetctl restore --dry-run --replace shop/"))
    assert "concerns: blog-web.service, shop-web" in shell(cluster, "fleetctl restore --dry-run --replace postgres/")

    output = shell(cluster, example("emergency.md", "--replace --database", time))
    assert "concerns: shop-web.service\n" in output, output
    wait_writes(cluster, "shop")
    assert saved < set(sql(cluster, "TABLE orders").split()) and contents(cluster) == before

    undo(cluster, output)
    commands = example("emergency.md", "--into", time)
    assert len(commands.replace("|\n", "").splitlines()) <= 3
    shell(cluster, commands)
    wait_writes(cluster, "shop")
    assert saved < set(sql(cluster, "DROP TABLE later; TABLE orders").split())


def rehearse_in_staging(cluster: Cluster) -> None:
    before = contents(cluster), contents(cluster, "pg_dumpall -r")
    for arguments, words in (("--database=shop", "Add --replace"), ("--replace --database=shop --into=blog", "blog exists"),
                             ("--from=shop/ --database=staging", "Add --replace"), ("--database=shpo", "blog, postgres, shop")):
        assert words in shell(cluster, f"fleetctl restore {arguments}", 1)
    shell(cluster, example(PAGE, "--database=staging", {" staging/": ""}))
    assert sql(cluster, "ALTER TABLE orders ADD note text; TABLE names", "staging") == "the"
    assert "permission denied" in shell(cluster, f"{ADMIN} connect shop psql -d staging", 2)
    assert (contents(cluster), contents(cluster, "pg_dumpall -r")) == before


def restore_without_a_role(cluster: Cluster) -> None:
    """A copy gives a dropped role no login, and the next restore says so."""
    sql(cluster, "CREATE ROLE gone LOGIN PASSWORD 'secret' IN ROLE shop; GRANT SELECT ON orders TO gone", "postgres", "shop")
    shell(cluster, SAVE)
    sql(cluster, "DROP OWNED BY gone; DROP ROLE gone", "postgres", "shop")
    shell(cluster, f"fleetctl restore --database=shop --into=copy; {ADMIN} connect shop dropdb copy")
    assert sql(cluster, "SELECT rolcanlogin OR pg_has_role(oid, 'shop', 'member') FROM pg_roles WHERE rolname = 'gone'") == "f"
    output = shell(cluster, "fleetctl restore --replace --database=shop")
    assert re.findall(r"Left out: the role (\w+) .*: (.*)", output) == [("gone", "IN ROLE shop, LOGIN")], output


def fail_a_load(cluster: Cluster) -> None:
    """One dump is cut, and one has a row that its constraint no longer allows."""
    state = "SELECT oid, datname FROM pg_database UNION SELECT oid, rolname FROM pg_roles ORDER BY 1"
    sql(cluster, "CREATE TABLE odd (id int CHECK (current_database() = 'staging')); INSERT INTO odd VALUES (1)", "staging")
    before = sql(cluster, state, "postgres")
    shell(cluster, f"{ADMIN} dumps dump shop >shop.dump; {SAVE}")
    assert "end of file" in shell(cluster, f"head -c -40 shop.dump | {ADMIN} dumps load cut", 1)
    output = shell(cluster, "fleetctl restore --replace --database=shop --database=staging", 1)
    assert "odd_check" in output and "Nothing was restored" in output and sql(cluster, state, "postgres") == before, output
    follow(cluster, notices(cluster)["postgres-admin restore.shop.staging"]["text"], "give it up")
    sql(cluster, "DROP TABLE odd", "staging")


def restore_a_broken_server(cluster: Cluster) -> None:
    before = contents(cluster)
    shell(cluster, f"{SAVE}; fleetctl stop postgres-member@")
    for host in cluster.hosts:
        host.run(["sh", "-c", "truncate -cs 0 /var/lib/postgres-member-?/data/global/pg_control"])
    shell(cluster, "fleetctl start --no-block postgres-member@; fleetctl restore --replace --allow-empty postgres/")
    assert contents(cluster) == before
    wait_writes(cluster, "shop")


@lab_test(tier="long")
def test_one_database_returns_while_the_other_serves(cluster: Cluster) -> None:
    use_rust_coreutils(cluster)
    set_up_postgres(cluster)
    start_writers(cluster)
    add_backup(cluster)
    began = len(ledger(cluster, "blog"))
    undo_a_dropped_table(cluster)
    rehearse_in_staging(cluster)
    restore_without_a_role(cluster)
    fail_a_load(cluster)
    wait_writes(cluster, "blog")
    assert set(ledger(cluster, "blog")[began:]) <= set(sql(cluster, "TABLE orders", "blog").split())
    assert "postgres" not in str(snapshots(cluster, "--tag=data"))
    restore_a_broken_server(cluster)
    assert "postgres-admin backup.dumps" in notices(cluster)
    shell(cluster, "fleetctl destroy backup/")
    assert "postgres-admin backup.dumps" not in notices(cluster)


def set_up_old_addons(cluster: Cluster) -> None:
    with tempfile.TemporaryDirectory() as tree:
        unpack(RELEASE_3_1_0, Path(tree))
        subprocess.run(["cp", "-r", f"{tree}/addons", cluster.hosts[0].root / "root/old"], check=True)
    set_up_postgres(cluster, "export FLEET_ADDON_PATH=/root/old\n")
    shell(cluster, "export FLEET_ADDON_PATH=/root/old; printf choose-a-long-one >password.txt\n" +
          example(PAGE, "fleetctl add backup"))


def restore_old_snapshots(cluster: Cluster) -> None:
    before, time = contents(cluster), shell(cluster, "date -d 1sec +@%s").strip()
    sql(cluster, "DROP TABLE orders")
    assert "postgres-member@1.service is saved" in shell(cluster, f"fleetctl apply backup/; {SAVE}")
    shell(cluster, "fleetctl apply postgres/")
    output = shell(cluster, SAVE)
    assert "dumps of postgres-admin.service is saved" in output and "@" not in output, output
    shell(cluster, f"fleetctl restore --replace --before={time} postgres/")
    # The recovery from a frozen copy advances sequences.
    differences = set(contents(cluster)) ^ set(before)
    assert all("setval" in line for line in differences), differences


@lab_test(tier="long")
def test_snapshots_and_addons_of_3_1(cluster: Cluster) -> None:
    set_up_old_addons(cluster)
    restore_old_snapshots(cluster)
    configure(cluster, "EXCLUDE=postgres-admin\n")
    assert shell(cluster, SAVE).count(".service is saved") == 6
    cluster.hosts[0].write("/root/backup/backup.env", REPOSITORY)
    assert shell(cluster, f"FLEET_ADDON_PATH=/root/old fleetctl apply --force backup/; {SAVE}").count(".service is saved") == 6


def everything(cluster: Cluster) -> list[str]:
    """postgres-admin gives its roles' passwords new salts, and a restored membership has another grantor."""
    return sorted(re.sub(r" GRANTED BY \w+" + ("" if "Ann" in line else "|SCRAM[^']*"), "", line)
                  for line in contents(cluster, "pg_dumpall --exclude-database=*_before_*"))


@lab_test(tier="long", hosts=7, spare=4)
def test_postgres_returns_from_dumps_on_new_hosts(cluster: Cluster) -> None:
    set_up_postgres(cluster)
    sql(cluster, "CREATE DATABASE \"a=b, ü\" TEMPLATE template0 ENCODING LATIN1 LOCALE 'C' OWNER unused", "postgres")
    sql(cluster, "CREATE TABLE notes AS SELECT 1 AS id", "postgres")
    add_backup(cluster)
    before = everything(cluster)
    for host in cluster.hosts:
        host.power_cut()

    founder, *others = cluster.lab.hosts[3:6]
    new = Cluster(cluster.lab, cluster.conf, hosts=[founder])
    new.configure(founder, {"bootstrap": None})
    new.install(founder)
    shell(new, "systemctl start fleetd; printf choose-a-long-one >password.txt\n" + example("emergency.md", "fleetd --restore"))
    new.wait_leader()
    for host in others:
        new.add(host)
    for host in new.hosts:
        prepare_host(new, host)
    shell(new, example("emergency.md", "grep -q joining"))
    after = everything(new)
    assert after == before, set(after) ^ set(before)
    assert sql(new, "TABLE names") == "the"


# ---- directories, and the job ----

# The unit's stop lasts while its host has /run/hold.
HOLDS = """[Service]
Type=exec
StateDirectory=db
ExecStart=sleep infinity
ExecStop=sh -c 'while test -e /run/hold; do sleep 0.2; done'
"""


def set_up_notes(cluster: Cluster) -> None:
    cluster.hosts[0].write("/root/notes/db.service", HOLDS + "DynamicUser=yes\n" + QUICK)
    shell(cluster, "fleetctl apply notes/; fleetctl apply --as=copy notes/")
    note(cluster, "db", "saved")


def note(cluster: Cluster, unit: str, text: str = "") -> str:
    return shell(cluster, f"fleetctl exec {unit} sh -c 'cd $STATE_DIRECTORY; {text and f'printf {text} >note;'} cat note'")


@contextmanager
def held_restore(cluster: Cluster, command: str) -> Iterator[tuple[subprocess.Popen[str], Host]]:
    """The block runs while the restore stops the unit. It gets the client and the unit's home."""
    [home] = cluster.where_truly("db.service")
    note(cluster, "db", "later")
    home.write("/run/hold", "")
    with_sigint = "perl -e '$SIG{INT} = DEFAULT; exec @ARGV'"
    client = cluster.hosts[0].popen(["sh", "-c", f"echo $$ >/run/client; exec {with_sigint} {command} --replace db"],
                                    stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    wait_until(lambda: home.show("db.service", "ActiveState") == "deactivating", 120, "the stop")
    yield client, home
    home.run(["rm", "/run/hold"])


def return_and_take_other_data(cluster: Cluster) -> None:
    [home] = cluster.where_truly("db.service")
    note(cluster, "db", "later")
    for option in ("", f"--machine={cluster.others_of(home)[0].name}"):
        output = shell(cluster, f"fleetctl restore --replace {option} notes/")
        assert note(cluster, "db") == "saved"
        assert "--undo=" in undo(cluster, output)
        assert note(cluster, "db") == "later" and cluster.where_truly("db.service") == [home]
    assert "has kept no data" in shell(cluster, "fleetctl restore --undo=1000000000000 db", 1)

    pid = home.main_pid("db.service")
    shell(cluster, "fleetctl restore --replace --from=notes/ copy/")
    assert (note(cluster, "copy-db"), note(cluster, "db"), home.main_pid("db.service")) == ("saved", "later", pid)
    assert shell(cluster, example(PAGE, "restic dump", {"wiki": "db", "rows.db": "note"}) + "cat note") == "saved"


def end_the_client(cluster: Cluster) -> None:
    with held_restore(cluster, "fleetctl restore") as (client, _):
        shell(cluster, "kill -INT $(cat /run/client)")
        assert "that has begun goes on" in client.communicate(timeout=60)[0] and client.returncode == 130
        kept = copies(cluster)
        assert "Another restore" in shell(cluster, "fleetctl restore --replace db", 1) and copies(cluster) == kept
    wait_until(lambda: "db restore" not in notices(cluster), 120, "the end of the restore")
    assert note(cluster, "db") == "saved"


def end_the_job(cluster: Cluster) -> None:
    with held_restore(cluster, "fleetctl restore") as (client, home):
        shell(cluster, "fleetctl stop 'backup-restore-*'")
    output = client.communicate(timeout=120)[0]
    assert "Nothing was restored" in output and client.returncode == 1, output
    wait_until(lambda: note(cluster, "db") == "later", 60, "the unit to run on its own data")

    victim = next(host for host in cluster.hosts[1:] if host is not home)
    with held_restore(cluster, f"fleetctl run --like=backup-data --machine={victim.name} restore"):
        lose(cluster, victim)
    wait_until(lambda: "if it has died" in shell(cluster, "fleetctl status -o json | jq .problems || true"), 120, "the problem")
    follow(cluster, notices(cluster)["db restore"]["text"].partition("; fleetctl start")[0], "run")
    assert note(cluster, "db") == "saved" and not {"db restore", "db stopped-by-restore"} & notices(cluster).keys()
    victim.boot()
    cluster.wait_ready()


def rename(cluster: Cluster) -> None:
    shell(cluster, "mv notes/db.service notes/store.service; fleetctl apply --prune notes/")
    note(cluster, "store", "later")
    assert "--from=db.service" in shell(cluster, "fleetctl restore --replace store", 1)
    assert "Nothing was restored" in shell(cluster, "fleetctl restore --replace --allow-empty store", 1)
    shell(cluster, "fleetctl restore --replace --from=db.service store")
    assert note(cluster, "store") == "saved"


@lab_test(tier="long", topic="streams")
def test_undo_from_and_interruptions(cluster: Cluster) -> None:
    use_rust_coreutils(cluster)
    assert "fleetctl add backup" in shell(cluster, "fleetctl restore db", 1)
    set_up_vault(cluster)
    cluster.wait_voters(3)
    set_up_notes(cluster)
    add_backup(cluster)
    return_and_take_other_data(cluster)
    end_the_client(cluster)
    end_the_job(cluster)
    rename(cluster)


# ---- a mirrored unit ----

MIRRORED = "MirrorIntervalSec=2s\nFailoverMaxLossSec=2min\nFailoverDelaySec=0\n"
UNRECORDED = "1000000000000"
CLEAN = "fleetctl clean --what=moved db"


def listed(cluster: Cluster, command: str) -> list[dict[str, Any]]:
    return json.loads(shell(cluster, f"fleetctl {command} -o json 2>/dev/null"))


def as_person(command: str) -> str:
    return f"env -u CI script -qec {shlex.quote(command)} /dev/null"


def wait_protected(cluster: Cluster) -> str:
    """Returns the mirror's host, when it has all writes."""
    began = monotonic()
    [mirror] = wait_until(lambda: listed(cluster, "list-mirrors db"), 120, "a round", accept=lambda rows: (
        (rows[0]["state"], rows[0]["failover"]) == ("ready", "automatic") and rows[0]["ageSeconds"] < monotonic() - began - 1))
    return mirror["mirror"]


def restore_and_fail_over(cluster: Cluster) -> None:
    [home], mirror, before = cluster.where_truly("db.service"), wait_protected(cluster), set(copies(cluster))
    *_, backup = listed(cluster, "list-backups db")
    assert backup["directories"] == ["db"] and backup["snapshot"] in shell(cluster, "fleetctl list-backups notes/")
    assert "no snapshot of absent" in shell(cluster, "fleetctl list-backups absent")
    note(cluster, "db", "later")
    output = shell(cluster, f"fleetctl restore --replace --snapshot={backup['snapshot']} db")
    assert wait_protected(cluster) == mirror
    [kept] = set(copies(cluster)) - before
    name = Path(kept).name.removesuffix("db")
    assert name in problem(cluster, "old-data-kept") and "copies" not in problem(cluster, "old-data-kept")

    home.power_cut()
    wait_until(lambda: note(cluster, "db") == "saved", 120, "the failover to the restored data")
    [command] = re.findall("fleetctl restore --undo.*", output)
    assert f"on {home.name}, which is" in shell(cluster, command, 1)
    home.boot()
    wait_until(lambda: "all 2 copies" in problem(cluster, "old-data-kept"), 120, "the copy of the failover")
    assert name in problem(cluster, "old-data-kept")
    wait_protected(cluster)
    assert f"on {home.name}, after a move" in shell(cluster, command)
    assert note(cluster, "db") == "later" and cluster.where_truly("db.service") == [home]
    wait_protected(cluster)


def clean_what_the_warning_lists(cluster: Cluster) -> None:
    def ids(text: object) -> set[str]:
        return set(re.findall(r"\.fleet-move-(\d+)-", str(text)))

    [home] = cluster.where_truly("db.service")
    shell(cluster, "fleetctl stop db")
    restore_without_record(home)
    shell(cluster, "fleetctl start db")
    before, warned = ids(copies(cluster)), ids(problem(cluster, "old-data-kept"))
    output = shell(cluster, as_person(f"{CLEAN} --dry-run"))
    assert ids(re.findall("Would delete.*", output)) == warned and ids(copies(cluster)) == before, output
    assert ids(re.findall("Kept.*", shell(cluster, as_person(CLEAN)))) == {UNRECORDED}
    assert before - ids(copies(cluster)) == warned
    wait_until(lambda: not problem(cluster, "old-data-kept"), 30, "the warning to end")
    assert "deleted 1 earlier copy" in shell(cluster, as_person(f"{CLEAN} --force")) and len(ids(copies(cluster))) == 1


def undo_a_restore_that_has_died(cluster: Cluster) -> None:
    """It has installed its data, and recorded nothing."""
    [home] = cluster.where_truly("db.service")
    note(cluster, "db", "unsaved")
    shell(cluster, "fleetctl stop db")
    restore_without_record(home)
    shell(cluster, "fleetctl start db")
    wait_protected(cluster)
    shell(cluster, "fleetctl move db")
    assert note(cluster, "db") == "other" and cluster.where_truly("db.service") != [home]
    assert f"on {home.name}, after a move" in shell(cluster, f"fleetctl restore --undo={UNRECORDED} db")
    assert note(cluster, "db") == "unsaved"
    wait_protected(cluster)
    shell(cluster, CLEAN)


def restore_without_record(home: Host) -> None:
    home.run(["fleet-data", "stage", f"--id={UNRECORDED}", "db", "--", "sh", "-c", "printf other >state/db/note"])
    home.run(["fleet-data", "install", f"--id={UNRECORDED}", "db"])


def restore_vanished_data(cluster: Cluster) -> None:
    """The mirror has the only copy of the last note."""
    [home] = cluster.where_truly("db.service")
    note(cluster, "db", "last")
    wait_protected(cluster)
    shell(cluster, "fleetctl stop db")
    home.run(["sh", "-c", "rm /var/lib/db/*"])
    shell(cluster, "fleetctl restore db; fleetctl start db")
    assert note(cluster, "db") == "saved"
    [command] = wait_until(lambda: re.findall(r"fleetctl move \S+ --kept=\d+", problem(cluster, "old-data-kept"))[:1],
                           120, "the warning")
    wait_protected(cluster)
    shell(cluster, command)
    assert note(cluster, "db") == "last"


def fail_without_a_client(cluster: Cluster) -> None:
    def problems() -> list[str]:
        return [item["kind"] for item in json.loads(shell(cluster, "fleetctl status -o json || true"))["problems"]
                if item["kind"] != "old-data-kept"]

    def jobs() -> list[str]:
        return [item["unit"] for item in listed(cluster, "list-unit-files")
                if item["unit"].startswith(("run-", "backup-restore-")) and item["result"] == ""]

    [home] = cluster.where_truly("db.service")
    home.run(["systemd-run", "--unit=holder", "-pType=exec", "sh", "-c", "exec sleep infinity >>/var/lib/db/held"])
    for signal in ("INT", "KILL"):
        with held_restore(cluster, "fleetctl restore") as (client, _):
            shell(cluster, f"kill -{signal} $(cat /run/client)")
            client.communicate(timeout=60)
        wait_until(lambda: not jobs(), 120, "the end of the jobs")
        wait_until(problems, 60, "one problem", accept=lambda kinds: kinds == ["notice-error"])
        shell(cluster, "fleetctl start db")
    home.systemctl("stop", "holder")
    follow(cluster, notices(cluster)["db restore"]["text"], "to complete it")
    wait_until(problems, 60, "the end of the problem", accept=lambda kinds: not kinds)


def delete_the_state(cluster: Cluster) -> None:
    shell(cluster, "fleetctl stop db")
    before, output = copies(cluster), shell(cluster, "fleetctl clean --what=state --dry-run db")
    assert all(words in output for words in ("/var/lib/db on", "the mirror's copy", "a restore has replaced")), output
    assert copies(cluster) == before and listed(cluster, "list-data db")
    shell(cluster, "fleetctl clean --what=state db")
    wait_until(lambda: "restore" not in problem(cluster, "old-data-kept"), 30, "the end of the restores' records")


@lab_test(tier="long", topic="streams", conf={"agent_ttl": "10s"})
def test_a_restore_of_a_mirrored_unit(cluster: Cluster) -> None:
    set_up_vault(cluster)
    cluster.wait_voters(3)
    cluster.hosts[0].write("/root/notes/db.service", HOLDS + "TimeoutStopSec=20\n" + QUICK + MIRRORED)
    shell(cluster, "fleetctl apply notes/")
    note(cluster, "db", "saved")
    add_backup(cluster)
    shell(cluster, SAVE)
    restore_and_fail_over(cluster)
    clean_what_the_warning_lists(cluster)
    undo_a_restore_that_has_died(cluster)
    restore_vanished_data(cluster)
    fail_without_a_client(cluster)
    delete_the_state(cluster)


@lab_test(tier="long", topic="streams")
def test_a_restore_after_a_wipe_under_the_running_unit(cluster: Cluster) -> None:
    """Only the mirror has the last note, because the restore comes before the next round."""
    set_up_vault(cluster)
    cluster.wait_voters(3)
    cluster.hosts[0].write("/root/notes/db.service", HOLDS + QUICK + "MirrorIntervalSec=1min\n")
    shell(cluster, "fleetctl apply notes/")
    note(cluster, "db", "saved")
    add_backup(cluster)
    shell(cluster, SAVE)
    note(cluster, "db", "last")
    began = monotonic()
    wait_until(lambda: listed(cluster, "list-mirrors db"), 180, "a round", accept=lambda rows: (
        rows[0]["state"] == "ready" and rows[0]["ageSeconds"] < min(monotonic() - began - 1, 15)))
    [home] = cluster.where_truly("db.service")
    home.run(["sh", "-c", "rm /var/lib/db/*"])
    shell(cluster, "fleetctl restore --replace db")
    assert note(cluster, "db") == "saved"
    wait_until(lambda: "--kept=" in problem(cluster, "old-data-kept"), 120, "the warning")
    assert any(path.read_text().strip() == "last" for host in cluster.hosts
               for path in (host.root / "var/lib").glob(".fleet-move-*/[01]/note"))


# ---- a user's own server ----

def set_up_own_server(cluster: Cluster) -> None:
    """The page's program, in a service. The file "fault" replaces its dumps."""
    host, [programs, *_] = cluster.hosts[0], Path("/usr/lib/postgresql").glob("*/bin")
    fault = 'set -eu\n[ "$1" != dump ] || [ ! -e /var/lib/own/fault ] || exec sh /var/lib/own/fault\n'
    host.write("/root/own/bin/dumps", example("../reference/dumps.md", "#!/bin/sh", {"set -eu\n": fault}), 0o755)
    host.write("/root/own/own.service",
               f"[Service]\nType=notify\nUser=postgres\nStateDirectory=own\nEnvironment=PATH=%Y/bin:{programs}:/usr/bin\n"
               "Environment=PGDATA=/var/lib/own/data PGHOST=/var/lib/own\nExecStartPre=-env initdb -N --wal-segsize=1\n"
               f"ExecStart=env postgres -h '' -k /var/lib/own\n{QUICK}Labels=backup.exec=dumps\n")
    host.write("/root/own/uploads.service", f"[Service]\nType=exec\nStateDirectory=uploads\nExecStart=sleep infinity\n{QUICK}")
    shell(cluster, f"fleetctl apply own/; fleetctl exec own createdb wiki; fleetctl exec own psql wiki -c {shlex.quote(WIKI)}")
    note(cluster, "uploads", "saved")


def restore_own_database(cluster: Cluster) -> None:
    query, dump = "fleetctl exec own psql wiki -qAtc", "fleetctl exec own pg_dump --create wiki | grep -v 'restrict '"
    before = shell(cluster, dump)
    note(cluster, "uploads", "later")
    output = shell(cluster, f"{query} 'DELETE FROM pages; ALTER DATABASE wiki RESET ALL';"
                            "fleetctl restore --replace --database=wiki own/")
    assert shell(cluster, dump) == before and note(cluster, "uploads") == "saved"
    undo(cluster, output)
    assert shell(cluster, f"{query} 'TABLE pages'") == "" and note(cluster, "uploads") == "later"


def cut_dumps(cluster: Cluster) -> None:
    [home], before = cluster.where_truly("own.service"), snapshots(cluster, "--tag=database=wiki")
    for fault, words in (('seq 2000000; echo "$(whoami) has $(env | grep -c RESTIC)" >&2; exit 1', "postgres has 0"),
                         ("true", "the dump of wiki has failed")):
        home.write("/var/lib/own/fault", fault)
        assert words in shell(cluster, SAVE, 1)
        assert (after := snapshots(cluster, "--tag=database=wiki")) == before, (fault, after)
    home.write("/var/lib/own/fault", "seq 9000000; touch /var/lib/own/halfway; sleep 600")
    shell(cluster, "fleetctl start --no-block backup-data")
    wait_until(lambda: home.run(["rm", "/var/lib/own/halfway"]), 120, "half a dump")
    shell(cluster, "fleetctl stop backup-data.service")
    home.run(["rm", "/var/lib/own/fault"])
    assert (after := snapshots(cluster, "--tag=database=wiki")) == before, after


@lab_test(tier="story", pages=["../reference/dumps.md"], topic="streams", hosts=2)
def test_a_dump_program(cluster: Cluster) -> None:
    set_up_vault(cluster)
    set_up_own_server(cluster)
    add_backup(cluster)
    restore_own_database(cluster)


@lab_test(tier="long", topic="streams", hosts=2)
def test_a_cut_dump_is_no_snapshot(cluster: Cluster) -> None:
    set_up_vault(cluster)
    set_up_own_server(cluster)
    add_backup(cluster)
    cut_dumps(cluster)
