# SPDX-License-Identifier: Apache-2.0
"""A mirror has the data of one moment, and a failover loses no more than it reports."""

from __future__ import annotations

import json
import re
from typing import Any

from fleet import TOP, Cluster, helpers_directory
from lab import Host, wait_until
from pages import Reader
from test_joining import BY_HAND, join, token_of
from test_moves import DB, LISTING, ODD_CHANGES, ODD_FILES, ctl, leftovers, sh, write
from test_versions import lead_from
from testing import lab_test

TOPIC = "streams"
CLEAN = ("clean", "--what=moved", DB)
AUTOMATIC = ("FailoverMaxLossSec=1min", "FailoverDelaySec=0")

# Each row has an upload. The program checks its data at its start, and acknowledges each row outside of its state.
LEDGER = """
import os, socket, sqlite3, time
os.chdir(os.environ["STATE_DIRECTORY"].split(":")[0])
db = sqlite3.connect("rows.db", isolation_level=None)
db.executescript("pragma journal_mode=wal; create table if not exists rows (n integer primary key, filler)")
n, count = db.execute("select coalesce(max(n), 0), count(*) from rows").fetchone()
is_whole = db.execute("pragma integrity_check").fetchall() == [("ok",)] and n == count
is_whole = is_whole and all(open(f"up{i}").read() == str(i) for i in range(1, n + 1))
print("start" if is_whole else "broken", n, time.time(), flush=True)
while True:
    if not os.path.exists("/run/idle"):
        n += 1
        with open(f"up{n}", "w") as upload:
            upload.write(str(n))
        db.execute("insert into rows values (?, randomblob(3000))", [n])
        print("row", n, time.time(), flush=True)
    time.sleep(0.1)
"""
CHECK_COPY = """python3 -c 'import sqlite3, sys
print(*sqlite3.connect(sys.argv[1] + "/rows.db").execute("pragma integrity_check").fetchone())' $0"""


def ledger(host: Host) -> list[tuple[str, int, float]]:
    path = host.root / "var/log/ledger"
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    return [(kind, int(number), float(time)) for kind, number, time in map(str.split, lines)]


def asker(cluster: Cluster) -> Host:
    return cluster.leader() or next(host for host in cluster.hosts if host.is_up)


def ask(cluster: Cluster, *arguments: str) -> str:
    return cluster.ctl(asker(cluster), *arguments, check=False).stdout


def problem(cluster: Cluster, kind: str) -> str:
    found = json.loads(ask(cluster, "status", "-o", "json") or "{}").get("problems", [])
    return "".join(entry["reason"] for entry in found if entry["kind"] == kind)


def copies(host: Host) -> list[str]:
    return sorted(path.name for path in host.root.glob("var/lib/.fleet-mirror-*"))


def complete_slot(host: Host, parent: str = "") -> str:
    [record] = copies(host)
    slot = host.read(f"/var/lib/{record}").removeprefix("slot=")[0]
    return f"/var/lib/{parent}.fleet-move-{record.rpartition('-')[2]}-db/{slot}"


def moment(host: Host) -> bytes:
    return b"".join(path.read_bytes()[:8] for path in host.root.glob("run/fleet/moves/*.note"))


def sent_bytes(host: Host) -> int:
    return sum(link["stats64"]["tx"]["bytes"] for link in json.loads(sh(host, "ip -j -s link")) if link["ifname"] != "lo")


def wait_rounds(cluster: Cluster, count: int = 2, besides: Host | None = None) -> Host:
    """Returns the mirror's host after that many further rounds."""
    [mirror] = wait_until(lambda: [host for host in cluster.hosts if host.is_up and host is not besides and copies(host)], 120,
                          "one mirror", accept=lambda hosts: len(hosts) == 1)
    for _ in range(count):
        wait_until(lambda: moment(mirror), 60, "a round", accept=moment(mirror).__ne__)
    return mirror


def unit_file(cluster: Cluster, *options: str, service: tuple[str, ...] = ()) -> str:
    return write(cluster, DB, "[Service]", "ExecStart=/usr/bin/python3 -S /usr/local/bin/ledger.py", "StateDirectory=db",
                 "StandardOutput=append:/var/log/ledger", "TimeoutStopSec=2", *service, "[X-Fleet]", "UpdateWatchSec=1", *options)


def start_ledger(cluster: Cluster, *options: str, service: tuple[str, ...] = ()) -> tuple[Host, Host]:
    """Returns the home and the mirror."""
    for host in cluster.hosts:
        host.write("/usr/local/bin/ledger.py", LEDGER)
    ctl(cluster, "apply", unit_file(cluster, "MirrorIntervalSec=2s", *options, service=service))
    [home] = cluster.wait_active(DB)
    return home, wait_rounds(cluster)


def wait_start(host: Host, after: float = 0) -> tuple[int, float]:
    kind, number, time = wait_until(lambda: [line for line in ledger(host) if line[0] != "row" and line[2] > after], 120,
                                    f"the unit to start on {host.name}")[0]
    assert kind == "start"
    return number, time


def check_failover(cluster: Cluster, home: Host, mirror: Host, after: float = 0) -> None:
    """The old home must be reachable for the lab. The units must not overlap, and the event must name no less than the loss."""
    number, started = wait_start(mirror, after)
    rows = {n: time for kind, n, time in ledger(home) if kind == "row"}
    assert number > 0 and max(rows.values()) < started
    lost_s = max(rows.values()) - rows.get(number + 1, max(rows.values()))
    events = ask(cluster, "events", "--kind=unit.failed-over")
    [*_, (minutes, seconds)] = re.findall(r"at most (?:(\d+)min ?)?(?:(\d+)s )?are lost", events)
    reported_s = int(minutes or 0) * 60 + int(seconds or 0)
    print(f"lost {lost_s:.1f} s of writes, reported {reported_s} s")
    assert lost_s <= reported_s <= 60


def others(cluster: Cluster, *hosts: Host) -> list[Host]:
    return [host for host in cluster.hosts if host not in hosts]


@lab_test(tier="slow", hosts=3, deadline_s=400)
def test_a_home_that_is_cut_off_fails_over(cluster: Cluster) -> None:
    home, mirror = start_ledger(cluster, *AUTOMATIC, service=("DynamicUser=yes",))
    ctl(cluster, "start", write(cluster, "worker.service", "[Service]", "ExecStart=/bin/sleep inf", "TimeoutStopSec=3",
                                "[X-Fleet]", f"MachineOf={DB}"))
    wait_rounds(cluster, 3)
    home.cut()
    cluster.wait_leader(other_than=home)
    wait_until(lambda: mirror.is_active("worker.service"), 120, "the tied unit to follow")
    assert not home.is_active("worker.service")
    check_failover(cluster, home, mirror)
    [third] = others(cluster, home, mirror)
    wait_until(lambda: copies(third) and not copies(mirror), 60, "a new mirror")

    home.mend()
    wait_until(lambda: problem(cluster, "old-data-kept"), 90, "the warning")
    last = ledger(home)[-1][1]
    [old] = home.root.glob("var/lib/private/.fleet-move-*-db/old")
    assert f"/{old.parent.relative_to(home.root)}" in problem(cluster, "old-data-kept")
    assert (old / f"up{last}").exists() and not (home.root / "var/lib/private/db").exists()
    ctl(cluster, *CLEAN, says="deleted the old copy")
    wait_until(lambda: not problem(cluster, "old-data-kept"), 30, "the warning to end")
    assert cluster.where_truly(DB) == [mirror] and not list(home.root.glob("var/lib/private/.fleet-*"))


@lab_test(tier="long", hosts=3, deadline_s=500)
def test_a_person_decides_what_the_leader_cannot(cluster: Cluster) -> None:
    home, mirror = start_ledger(cluster)
    ctl(cluster, "move", "--mirror", DB, status=1, says="loses nothing")
    home.cut()
    cluster.hosts.sort(key=lambda host: host is home)
    wait_until(lambda: "--mirror" in ask(cluster, "explain", DB), 90, "the advice")
    ctl(cluster, "move", "--mirror", DB, status=1, says="confirm-lost")
    home.power_cut()
    ctl(cluster, "confirm-lost", home.name)
    ctl(cluster, "move", "--mirror", "--dry-run", DB, says="are lost")
    print(ctl(cluster, "move", "--mirror", DB, says="are lost"))
    home.mend()
    home.boot()
    check_failover(cluster, home, mirror)

    # After a boot of the mirror, the loss is unknown.
    ctl(cluster, "apply", unit_file(cluster, "MirrorIntervalSec=2s", *AUTOMATIC))
    home, mirror = mirror, wait_rounds(cluster, 3)
    earlier = ledger(home)[-1][2]
    home.power_cut()
    mirror.power_cut()
    mirror.boot()
    wait_until(lambda: "age of the copy" in ask(cluster, "explain", DB), 120, "the reason")
    assert not cluster.where_truly(DB)
    print(ctl(cluster, "move", "--mirror", DB, says="unknown time"))
    assert wait_start(mirror, earlier)[0] > 0


@lab_test(tier="long", hosts=4, deadline_s=500)
def test_a_removed_home_keeps_its_name(cluster: Cluster) -> None:
    *members, spare = cluster.hosts
    cluster.configure(spare, BY_HAND)
    ctl(cluster, "remove-machine", spare.name, says=f"Machine {spare.name} removed")
    home, mirror = start_ledger(cluster)
    job = write(cluster, "job.service", "[Service]", "Type=oneshot", "ExecStart=/bin/true", "[X-Fleet]", "RunOnce=yes",
                f"MachineID={home.name}")
    assert f"{home.machine_id[:8]}.../{home.ip}" in ctl(cluster, "start", job)
    ctl(cluster, "--hostnames", "start", "job", says=f"finished on {home.name}\n")
    home.power_cut()
    cluster.hosts.sort(key=lambda host: (host is home, host is spare))
    wait_until(lambda: "--mirror" in ask(cluster, "explain", DB), 90, "the advice")
    ctl(cluster, "confirm-lost", home.name)
    ctl(cluster, "remove-machine", home.name)
    said = ctl(cluster, "move", "--mirror", DB, says=f"from {home.name} to the copy of /var/lib/db on {mirror.name}")
    assert f"stays on {home.name}, which was removed" in said and "fleetctl clean" not in said, said
    said += ctl(cluster, "journal", DB, says=f"was on {home.name} until")
    said += ctl(cluster, "journal", "--run=1", "job", status=1, says=f"was on {home.name}, which has left")
    said += ctl(cluster, "events", f"--machine={home.name}", says="machine.removed")
    said += ask(cluster, "status") + ask(cluster, "explain", DB)
    assert home.machine_id[:8] not in said, said
    assert ctl(cluster, "list-runs", "--no-legend", "--fields=hostname", "job").split() == [home.name] * 2

    spare.run(["hostname", home.name])
    spare.systemctl("restart", "fleetd")
    join(cluster, spare, token_of(cluster, member=mirror), mirror.ip)
    assert f"Machine: {home.name} ({home.machine_id[:8]})\n" in ask(cluster, "--hostnames", "status", "job")
    assert home.machine_id not in ctl(cluster, "events", "-o", "json", f"--machine={home.name}", says=spare.machine_id)


@lab_test(tier="long", hosts=3, deadline_s=600)
def test_planned_moves_use_the_mirror_and_lose_nothing(cluster: Cluster) -> None:
    home, mirror = start_ledger(cluster, *AUTOMATIC)
    [third] = others(cluster, home, mirror)
    ctl(cluster, "move", DB, says=f"is on {home.name} now")
    assert wait_rounds(cluster) is home and not (home.root / "var/lib/db").exists()
    ctl(cluster, *CLEAN, says="No move has left")
    ctl(cluster, "move", DB, third.name)
    assert wait_rounds(cluster) is home
    ctl(cluster, *CLEAN, says="deleted")
    assert {name.partition(":")[0] for name in leftovers(cluster)} == {home.name, third.name}

    cluster.ctl(home, "reboot", third.name, timeout=600)
    assert cluster.where_truly(DB) == [home] and moment(third)
    ctl(cluster, "drain", "--with-state", home.name)
    assert cluster.where_truly(DB) == [third]
    wait_until(lambda: copies(mirror) and not copies(home), 90, "the mirror to leave the drained machine")
    lines = sorted((line for host in cluster.hosts for line in ledger(host)), key=lambda line: line[2])
    numbers = [number for kind, number, _ in lines if kind == "row"]
    assert numbers == sorted(set(numbers)) and "broken" not in [kind for kind, _, _ in lines]

    ctl(cluster, "apply", unit_file(cluster))
    wait_until(lambda: not leftovers(cluster) and not copies(mirror), 60, "the mirror's files to go")


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_every_kind_of_file_arrives(cluster: Cluster) -> None:
    """/var/lib/containers is no overlay, so its time stamps show every write."""
    ctl(cluster, "apply", write(cluster, DB, "[Service]", "ExecStart=/bin/sleep inf", "StateDirectory=containers/db", "[X-Fleet]",
                                "UpdateWatchSec=1", "MirrorIntervalSec=1s"))
    [home] = cluster.wait_active(DB)
    for script in (ODD_FILES, ODD_CHANGES, "cd $0; mv a d; ln one three; setfattr -x user.a one; chmod 711 .",
                   "cd $0; printf y | dd of=sparse bs=1 seek=5000000 conv=notrunc 2>&1; truncate -s 1 one"):
        sh(home, script, "/var/lib/containers/db")
        mirror = wait_rounds(cluster, 3)
        wanted = set(sh(home, LISTING, "/var/lib/containers/db").splitlines())
        wait_until(lambda: wanted ^ set(sh(mirror, LISTING, complete_slot(mirror, "containers/")).splitlines()), 20,
                   "an equal copy", accept=set().__eq__)
    assert int(sh(mirror, "du -sk $0", complete_slot(mirror, "containers/")).split()[0]) < 1000

    # A round without a change writes nothing to the disk, and freezes nothing.
    wait_rounds(cluster, 5)
    record = mirror.root / "var/lib" / copies(mirror)[0]
    before = record.read_text()
    wait_rounds(cluster, 3)
    assert record.read_text() == before

    # Both slots get a new file, but it crosses the network once.
    sent = sent_bytes(home)
    for script in ("mkdir $0.new; head -c 20M /dev/urandom >$0.new/large; mv $0.new $0/new", "echo more >>$0/new/large"):
        sh(home, script, "/var/lib/containers/db")
        wait_rounds(cluster, 3)
    assert len(list(mirror.root.glob("var/lib/containers/.fleet-move-*/[01]/new/large"))) == 2
    assert 20 << 20 < sent_bytes(home) - sent < 25 << 20


@lab_test(tier="ci", hosts=2, deadline_s=400)
def test_a_home_without_its_data_spoils_nothing(cluster: Cluster) -> None:
    home, mirror = start_ledger(cluster)
    ctl(cluster, "stop", DB)
    wait_rounds(cluster)
    last = ledger(home)[-1][1]
    for script, reason, error in (("mv /var/lib/db /var/lib/aside; mkdir /var/lib/db", "gone back", "gone back"),
                                  ("rmdir /var/lib/db", "is missing", "does not exist")):
        sh(home, script)
        wait_until(lambda reason=reason: reason in problem(cluster, "mirror-behind"), 90, "the problem")
        refusal = cluster.ctl(home, "move", DB, check=False)
        assert refusal.returncode == 1 and error in refusal.stderr, refusal
        assert mirror.read(f"{complete_slot(mirror)}/up{last}") == str(last)
    ctl(cluster, "move", "--mirror", DB)
    ctl(cluster, "start", DB)
    assert wait_start(mirror)[0] >= last

    # A user who gives the data up keeps the copy.
    assert wait_rounds(cluster, besides=mirror) is home
    ctl(cluster, "stop", DB)
    sh(mirror, "rm -r /var/lib/db")
    slot = complete_slot(home)
    ctl(cluster, "move", DB, mirror.name, "--empty")
    wait_until(lambda: problem(cluster, "old-data-kept"), 30, "the warning")
    assert home.read(f"{slot}/up{last}") == str(last)
    ctl(cluster, "destroy", DB)
    ctl(cluster, *CLEAN, "--force")
    wait_until(lambda: not leftovers(cluster) and not copies(home), 60, "all copies to go")


@lab_test(tier="long", hosts=3, deadline_s=400)
def test_rollouts_jobs_and_a_new_leader(cluster: Cluster) -> None:
    home, mirror = start_ledger(cluster, *AUTOMATIC)
    home.run(["systemd-run", "--uid=nobody", "sh", "-c",
              f"exec flock $$(find /sys/fs/cgroup -path '*/{DB}/cgroup.freeze') sleep inf"])
    wait_rounds(cluster, 3)
    ctl(cluster, "start", write(cluster, "migrate.service", "[Service]", "Type=oneshot", "StateDirectory=db",
                                "ExecStart=/bin/touch /var/lib/db/migrated", "[X-Fleet]", "RunOnce=yes", f"MachineOf={DB}"))
    ctl(cluster, "apply", unit_file(cluster, "MirrorIntervalSec=2s", *AUTOMATIC, service=("Nice=1",)))
    ctl(cluster, "list-mirrors", says="fails over")
    lead_from(cluster, home)
    wait_rounds(cluster, 1)
    home.power_cut()
    wait_start(mirror)
    home.boot()
    cluster.wait_ready()
    check_failover(cluster, home, mirror)
    assert (mirror.root / "var/lib/db/migrated").exists()

    # The copy is older than a directory of the unit.
    home, mirror = mirror, wait_rounds(cluster, besides=mirror)
    mirror.systemctl("stop", "fleetd")
    leader = cluster.wait_leader(other_than=mirror)
    leader.write(f"/root/{DB}", ask(cluster, "cat", DB).replace("StateDirectory=db", "StateDirectory=db more"))
    cluster.ctl(leader, "apply", "--no-block", f"/root/{DB}")
    wait_until(lambda: (home.root / "var/lib/more").exists(), 60, "the new directory")
    before = ledger(home)[-1][2]
    home.power_cut()
    wait_until(lambda: cluster.leader() is None, 60, "the end of the home's session, so that no round with the directory begins")
    mirror.systemctl("start", "fleetd")
    wait_until(lambda: f"the unit waits: the copy on {mirror.name} lacks" in ask(cluster, "status", DB), 90, "the reason")
    cluster.ctl(mirror, "move", "--mirror", DB)
    assert wait_start(mirror, before)[0] > 0


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_no_failure_leaves_the_unit_frozen(cluster: Cluster) -> None:
    home, _ = start_ledger(cluster, "ExecHealthCheck=/bin/sleep 0.2", "HealthIntervalSec=100ms", "HealthTimeoutSec=1s",
                           "HealthRetries=1")
    pid = home.main_pid(DB)
    sh(home, "head -c 100M /dev/zero | tr '\\0' x >/var/lib/db/large")
    group = sh(home, "find /sys/fs/cgroup -name cgroup.freeze -path '*/db.service/*' | head -n 1").strip()
    program = f"{helpers_directory(cluster.build)}/fleet-move"
    for signal in ("KILL", "STOP"):
        sh(home, """until read frozen <$0 && test $frozen = 1; do
                        printf y 1<>/var/lib/db/large
                        for p in $(pgrep -f "^$1 11 "); do
                            while test -e /proc/$p && read frozen <$0 && test $frozen = 0; do printf y 1<>/var/lib/db/large; done
                            kill -$2 $p
                        done 2>/dev/null
                    done; true""", group, program, signal)
        wait_until(lambda: home.read(group) == "0\n", 10, "the thaw")
        sh(home, "kill -CONT $(pidof $0) 2>/dev/null; true", program)
        wait_rounds(cluster)
    home.systemctl("kill", "--signal=KILL", "fleetd-move-*")
    wait_rounds(cluster)
    times = [time for _, _, time in ledger(home)]
    longest = max(b - a for a, b in zip(times, times[1:]))
    print(f"longest pause: {longest:.1f} s")
    assert 2 < longest < 5 and home.main_pid(DB) == pid


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_a_full_disk_spoils_nothing(cluster: Cluster) -> None:
    for host in cluster.hosts:
        sh(host, "mkdir /var/lib/small; mount -t tmpfs -o size=100M,mode=755 tmpfs /var/lib/small")
    home, mirror = start_ledger(cluster, service=("StateDirectory=", "StateDirectory=small/db"))
    pid = home.main_pid(DB)
    sh(mirror, "cat /dev/zero >/var/lib/small/filler; true")
    wait_until(lambda: "space" in problem(cluster, "mirror-behind"), 90, "the problem")
    sh(mirror, "cp -a $0 /root/copy; rm /var/lib/small/filler", complete_slot(mirror, "small/"))
    assert sh(mirror, CHECK_COPY, "/root/copy") == "ok\n"
    wait_until(lambda: not problem(cluster, "mirror-behind"), 120, "the problem to end")

    # The unit keeps the space that its shadow would need.
    sh(home, "head -c 50M /dev/urandom >/var/lib/small/db/large")
    wait_until(lambda: "local copy" in problem(cluster, "mirror-behind"), 90, "the problem")
    assert not list(home.root.glob("var/lib/small/.fleet-move-*/shadow/large")) and home.main_pid(DB) == pid
    sh(home, "rm /var/lib/small/db/large")
    wait_until(lambda: not problem(cluster, "mirror-behind"), 120, "the problem to end")


@lab_test(tier="story", pages=["mirrors.md"], hosts=3, deadline_s=240)
def test_the_guide(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    Reader(cluster, TOP / "docs/guide/mirrors.md").follow()


@lab_test(tier="long", hosts=3, deadline_s=400)
def test_lists_and_plans_name_the_cost_of_a_loss(cluster: Cluster) -> None:
    def listed() -> dict[str, Any]:
        [item] = json.loads(ask(cluster, "list-mirrors", "-o", "json"))
        return dict(item)

    ctl(cluster, "apply", write(cluster, DB, "[Service]", "ExecStart=/bin/sleep inf", "StateDirectory=db", "TimeoutStopSec=2"))
    home, *_ = cluster.wait_active(DB)
    lose = ("plan", f"--lose={home.name}")
    assert listed().items() >= {"unit": DB, "home": home.name, "mirror": "", "ageSeconds": None, "state": "none"}.items()
    ctl(cluster, *lose, status=1, says="it has no mirror")

    home, mirror = start_ledger(cluster, "ReserveMemory=60%")
    assert listed().items() >= {"mirror": mirror.name, "failover": "manual"}.items() and listed()["ageSeconds"] < 30
    ctl(cluster, *lose, status=1, says="or for a person")
    ctl(cluster, "apply", unit_file(cluster, "MirrorIntervalSec=2s", "ReserveMemory=60%", *AUTOMATIC),
        says=f"has its mirror on {mirror.name}")
    ctl(cluster, "start", write(cluster, "side.service", "[Service]", "ExecStart=/bin/sleep inf", "TimeoutStopSec=2", "[X-Fleet]",
                                f"MachineOf={DB}"))
    wait_until(lambda: ask(cluster, *lose).count(f"would fail over from {home.name} to {mirror.name}"), 60, "both units",
               accept=(2).__eq__)
    ctl(cluster, "plan", "--lose-any", says="2 units would fail over")
    ctl(cluster, *lose, f"--lose={mirror.name}", status=1, says="would be lost, too")
    ctl(cluster, *lose, unit_file(cluster, "MirrorIntervalSec=2s"), status=1, says="would have no FailoverMaxLossSec=")
    ctl(cluster, "drain", "--dry-run", home.name, status=1, says="moves it to its mirror")
    ctl(cluster, "reboot", "--dry-run", home.name, says=f"restarts on its mirror, {mirror.name}")
    ctl(cluster, "status", DB, says=f"mirror on {mirror.name}, ")
    ctl(cluster, "status", says=f"without {home.name} it fails over")
    metrics = home.run(["curl", "-s", "--unix-socket", "/run/fleet.sock", "http://localhost/fleet/v1/cluster-metrics"]).stdout
    assert f'fleet_mirror_age_seconds{{unit="{DB}",machine="{home.name}",mirror="{mirror.name}"}} ' in metrics
    assert 'failover="automatic"} 1' in metrics and "\nfleet_mirror_loss_seconds{" in metrics

    # A unit that leaves the lost machine first takes the mirror's capacity.
    [third] = others(cluster, home, mirror)
    ctl(cluster, "cordon", third.name, mirror.name)
    ctl(cluster, "start", write(cluster, "early.service", "[Service]", "ExecStart=/bin/sleep inf", "[X-Fleet]",
                                "ReserveMemory=25%"))
    ctl(cluster, "uncordon", mirror.name)
    ctl(cluster, "start", write(cluster, "there.service", "[Service]", "ExecStart=/bin/sleep inf", "[X-Fleet]",
                                "ReserveMemory=25%"))
    wait_until(lambda: "would lack the capacity" in ask(cluster, *lose), 30, "the lack of capacity")
    wait_until(lambda: "cannot fail over" in problem(cluster, "no-spare-room"), 120, "the warning")

    # The leader would try another machine, so all lack rsync.
    for host in cluster.hosts:
        sh(host, "mv /usr/bin/rsync /root")
    ctl(cluster, "apply", write(cluster, "wiki.service", "[Service]", "ExecStart=/bin/sleep inf", "StateDirectory=wiki",
                                "[X-Fleet]", "MirrorIntervalSec=2s"), status=1, says="rsync is not installed")


@lab_test(tier="long", hosts=3, deadline_s=300)
def test_apply_succeeds_after_the_loss_of_a_leader_with_the_mirror(cluster: Cluster) -> None:
    home, mirror = start_ledger(cluster)
    text = cluster.hosts[0].read(f"/root/{DB}")
    lead_from(cluster, mirror)
    mirror.power_cut()
    wait_until(lambda: problem(cluster, "machine-lost"), 60, "the mirror's machine to be lost")
    home.write(f"/root/{DB}", text)
    said = cluster.ctl(home, "apply", f"/root/{DB}").stderr
    assert f"is behind: {mirror.name} does not respond" in said, said
