# SPDX-License-Identifier: Apache-2.0
"""The add-on backup with Debian's restic. The repository is on the last host, which has no fleet."""

from __future__ import annotations

import json
import subprocess
from typing import Any

import test_remote
from containers import Image, give_podman, podman, write_quadlet
from fleet import TOP, Cluster, install_names
from lab import Host, wait_until
from pages import Reader, example, run_script
from publishing import SHARE_MOUNTS, copy_example
from test_backups import copy_examples
from test_shop import set_up
from testing import Needs, lab_test

TOPIC = "streams"
NEEDS = Needs(hosts=4, spare=1, deadline_s=900, conf={"agent_ttl": "5s"})
PAGE = "backups.md"
QUICK = "[X-Fleet]\nUpdateWatchSec=100ms\n"
REPOSITORY = "RESTIC_REPOSITORY=sftp:vault:/srv/restic\n"

# Each row of the database has a file, which is written first. So a consistent copy has no row without its file.
WRITER = """
import os, sqlite3, sys, time
db = sqlite3.connect(f"{sys.argv[1]}/rows.db", isolation_level=None)
db.executescript("PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF; CREATE TABLE IF NOT EXISTS rows (name, data)")
names = [name for name, in db.execute("SELECT name FROM rows")]
is_whole = db.execute("PRAGMA integrity_check").fetchone() == ("ok",)
is_whole &= all(os.path.exists(f"{sys.argv[2]}/{name}") for name in names)
print(f"found {len(names)} rows, {'whole' if is_whole else 'BROKEN'}", flush=True)
while True:
    name = str(time.time_ns())
    open(f"{sys.argv[2]}/{name}", "w").close()
    db.execute("INSERT INTO rows VALUES (?, randomblob(2000))", (name,))
    time.sleep(0.05)
"""


def set_up_vault(cluster: Cluster) -> Host:
    vault = cluster.lab.hosts[-1]
    folder = test_remote.FOLDER
    known = f"{vault.ip} {test_remote.serve_ssh(vault)}\n"
    vault.run(["sh", "-ec", f"cd {folder}; ssh-keygen -q -t ed25519 -N '' -f user; cp user.pub authorized;"
               "echo Subsystem sftp internal-sftp >>sshd_config; systemctl restart remote-sshd"])
    for host in cluster.lab.hosts[:-1]:
        host.write("/etc/systemd/system/share-mounts.service", SHARE_MOUNTS)
        host.systemctl("enable", "--quiet", "--now", "share-mounts.service")
        host.write("/root/.ssh/id_ed25519", vault.read(f"{folder}/user"), 0o600)
        host.write("/root/.ssh/known_hosts", known)
        host.write("/root/.ssh/config", f"Host vault\n HostName {vault.ip}\n", 0o600)
    return vault


def add_backup(cluster: Cluster) -> None:
    cluster.hosts[0].write("/root/password.txt", "choose-a-long-one")
    for line in example(PAGE, "fleetctl add backup").splitlines():
        run_script(cluster.hosts[0], line.replace("save-now", f"--machine={cluster.hosts[0].name} save-now"))


def configure(cluster: Cluster, settings: str) -> None:
    cluster.hosts[0].write("/root/backup/backup.env", REPOSITORY + settings)
    cluster.ctl(cluster.hosts[0], "apply", "/root/backup")


def tool(cluster: Cluster, *arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    host = next(host for host in cluster.hosts if host.is_up)
    return cluster.ctl(host, "run", "--quiet", "--like=backup-data", *arguments, check=check, timeout=300)


def save(cluster: Cluster) -> int:
    host = next(host for host in cluster.hosts if host.is_up)
    return cluster.ctl(host, "start", "backup-data", check=False, timeout=300).returncode


def snapshots(cluster: Cluster, *options: str) -> list[dict[str, Any]]:
    return json.loads(tool(cluster, "restic", "snapshots", "--json", *options).stdout) or []


def notices(cluster: Cluster) -> dict[str, dict[str, Any]]:
    found = json.loads(cluster.ctl(cluster.hosts[0], "list-notices", "-o", "json").stdout)
    return {f"{item['name'].removesuffix('.service')} {item['topic']}": item for item in found}


def write_wiki(host: Host, *lines: str) -> None:
    host.write("/root/wiki/writer.py", WRITER)
    host.write("/root/wiki/wiki.service", "[Service]\nDynamicUser=yes\nStateDirectory=wiki\n"
               "ExecStart=python3 %Y/writer.py /var/lib/wiki /var/lib/wiki\n" + QUICK + "".join(lines))


def wait_whole(host: Host, unit: str) -> None:
    """The writer has started on data with rows."""
    wait_until(lambda: [line for line in host.journal(unit).splitlines() if "found " in line][-1:], 60, "the restored rows",
               accept=lambda lines: bool(lines) and lines[0].endswith("rows, whole") and "found 0 " not in lines[0])


def lose(cluster: Cluster, host: Host) -> None:
    host.power_cut()
    wait_until(lambda: cluster.state_of(host), 60, "the machine to be lost", accept=lambda state: state == "lost")


def copies(cluster: Cluster) -> list[str]:
    return [str(path) for host in cluster.hosts if host.is_up for pattern in ("var/lib/", "var/lib/private/")
            for path in host.root.glob(f"{pattern}.fleet-move-*")]


@lab_test(tier="story", pages=[PAGE], hosts=2)
def test_the_page(cluster: Cluster) -> None:
    [host] = cluster.hosts
    set_up_vault(cluster)
    write_wiki(host)
    cluster.ctl(host, "apply", "/root/wiki")
    wait_until(lambda: len(list(host.root.glob("var/lib/private/wiki/1*"))) > 5, 30, "some rows")
    Reader(cluster, TOP / "docs/guide" / PAGE).follow()
    wait_whole(host, "wiki.service")
    assert len(copies(cluster)) == 1
    run_script(host, example(PAGE, "OnCalendar=hourly"))
    assert "*:00:00" in host.run(["systemctl", "show", "-p", "TimersCalendar", "backup-data.timer"]).stdout


@lab_test(tier="long", hosts=2)
def test_a_reboot_takes_no_backup(cluster: Cluster) -> None:
    [host] = cluster.hosts
    set_up_vault(cluster)
    write_wiki(host)
    cluster.ctl(host, "apply", "/root/wiki")
    add_backup(cluster)
    before = snapshots(cluster)
    host.reboot()
    cluster.wait_ready()
    wait_until(lambda: host.run(["systemctl", "is-active", "backup-data.timer"]), 60, "the timer")
    assert host.show("backup-data.service", "ExecMainStartTimestampMonotonic") == "0"
    assert snapshots(cluster) == before
    assert tool(cluster, "save-now").stdout == "The cluster is saved\nwiki.service is saved\n"


@lab_test(tier="long", hosts=2)
def test_deleted_directories_return(cluster: Cluster) -> None:
    """systemd's links to the private directories stay, and the restore must create the parents."""
    [host] = cluster.hosts
    set_up_vault(cluster)
    users = {"plain": "User=daemon", "dynamic": "DynamicUser=yes"}
    for name, user in users.items():
        host.write(f"/root/kv/{name}.service",
                   f"[Service]\nType=exec\n{user}\nStateDirectory={name} {name}-all/one\nExecStart=sleep infinity\n{QUICK}")
    cluster.ctl(host, "apply", "/root/kv")
    host.run(["sh", "-ec", "cd /var/lib; echo saved | tee plain/row plain-all/one/row dynamic/row dynamic-all/one/row"])
    add_backup(cluster)
    host.run(["sh", "-ec", "cd /var/lib; rm -r plain plain-all private/dynamic private/dynamic-all"])
    assert tool(cluster, "save-now", check=False).stdout.count(".service was not saved") == 2
    tool(cluster, "restore", "--replace", "kv/")
    for name in users:
        rows = cluster.ctl(host, "exec", name, "cat", f"/var/lib/{name}/row", f"/var/lib/{name}-all/one/row").stdout
        assert rows == "saved\nsaved\n"


@lab_test(tier="slow", hosts=6, spare=3)
def test_all_hosts_are_lost(cluster: Cluster) -> None:
    """The shop with PostgreSQL, and uploads with a large file as their program."""
    first = cluster.hosts[0]
    for host in cluster.lab.hosts[:-1]:
        set_up(host)
    for host in cluster.hosts:
        install_names(host, cluster.build)
    cluster.ctl(first, "set", "service_network=10.96.0.0/16")
    set_up_vault(cluster)
    copy_example(first, "shop")
    first.run(["sed", "-i", "/^Publish=/d; s/^Replicas=3/Replicas=1/", "/root/shop/web@.service"])
    first.write("/root/shop/writer.py", WRITER + "#" * 1000000)
    first.write("/root/shop/uploads.service", "[Service]\nDynamicUser=yes\nStateDirectory=index files\n"
                "ExecStart=python3 %Y/writer.py /var/lib/index /var/lib/files\n" + QUICK)
    cluster.ctl(first, "set-credential", "db-password", input="secret")
    cluster.ctl(first, "apply", "/root/shop", timeout=180)

    def shop(host: Host, method: str) -> str:
        url = "http://web.fleet.internal:8080/"
        return wait_until(lambda: host.run(["curl", "-sf", "-X", method, url]).stdout, 60, "the shop")

    assert "Orders so far: 1" in shop(first, "POST")
    add_backup(cluster)
    assert "backup " in cluster.ctl(first, "list-applications", "--no-legend", "--fields=notices").stdout
    assert not copies(cluster)
    for host in cluster.hosts:
        host.power_cut()

    new = Cluster(cluster.lab, cluster.conf, hosts=cluster.lab.hosts[3:4])
    founder, other = cluster.lab.hosts[3:5]
    new.configure(founder, {"bootstrap": None})
    new.install(founder)
    founder.systemctl("start", "fleetd")
    founder.write("/root/password.txt", "choose-a-long-one")
    run_script(founder, example("emergency.md", "fleetd --restore"), input="yes\n")
    new.wait_leader()
    new.add(other)
    for host in new.hosts:
        install_names(host, new.build)
    refused = tool(new, "restore", "shop/", check=False)
    assert refused.returncode == 1 and "fleetctl confirm-lost" in refused.stderr, refused
    # Neither the old cluster's last command nor a timer saves anything here.
    founder.write("/run/systemd/system/early.timer", "[Timer]\nOnActiveSec=1s\nAccuracySec=1s\nUnit=backup-data.service\n")
    wait_until(lambda: founder.run(["systemctl", "start", "early.timer"]), 60, "the service of the timer")
    wait_until(lambda: "another cluster" in str(notices(new)), 90, "the refusal")
    assert len({snapshot["hostname"] for snapshot in snapshots(new)}) == 1
    for line in (example("emergency.md", "grep -q joining") + example("emergency.md", "save-now")).splitlines():
        run_script(founder, line)
    wait_until(lambda: new.where_truly("web@1.service"), 120, "the web server")
    assert "Orders so far: 1" in shop(founder, "GET") and shop(founder, "POST")
    wait_whole(new.where_truly("uploads.service")[0], "uploads.service")

    # The new cluster removes only its own snapshots.
    before = snapshots(new)
    assert len({snapshot["hostname"] for snapshot in before}) == 2
    founder.run(["sh", "-ec", "cd /root; fleetctl add backup"])
    founder.write("/root/backup/backup.env", REPOSITORY + 'KEEP="--keep-last 1"\n')
    new.ctl(founder, "apply", "--force", "/root/backup")
    new.ctl(founder, "start", "backup-prune", timeout=200)
    old = before[0]["hostname"]
    assert snapshots(new, "--host", old) == [snapshot for snapshot in before if snapshot["hostname"] == old]


@lab_test(tier="long")
def test_faults(cluster: Cluster) -> None:
    first, second, third = cluster.hosts
    vault = set_up_vault(cluster)
    cluster.wait_voters(3)
    cluster.ctl(first, "cordon", first.name, third.name)
    write_wiki(first)
    for name, lines in {"tied": "StateDirectory=tied\n[X-Fleet]\nMachineOf=wiki.service", "cache": "StateDirectory=cache",
                        "vague": "[X-Fleet]\nSticky=yes", "disk": "StateDirectory=disk"}.items():
        first.write(f"/root/wiki/{name}.service", f"[Service]\nExecStart=sleep infinity\n{lines}\n{QUICK}")
    second.run(["sh", "-ec", "mkdir -p /srv/disk /var/lib/disk; mount --bind /srv/disk /var/lib/disk; echo kept >/srv/disk/file"])
    cluster.ctl(first, "apply", "/root/wiki")
    cluster.ctl(first, "uncordon", first.name, third.name)
    second.run(["sh", "-ec", "cd /var/lib/tied; echo one >'a [b]*'; ln 'a [b]*' link; ln -s /etc/passwd out; mkfifo pipe;"
                "install -m 4750 -o daemon /dev/null uid; truncate -s 100M holes; chown 12345:54321 link"])
    listing = ["sh", "-c", "cd /var/lib/tied; find . -printf '%p %y %m %U %G %n %l\\n' | sort; cat link; stat -c %s holes"]
    tree = second.run(listing).stdout

    # Without a repository, each unit is a problem.
    first.write("/root/password.txt", "choose-a-long-one")
    run_script(first, "\n".join(example(PAGE, "fleetctl add backup").splitlines()[:4]))
    assert save(cluster) == 1
    assert "restic init" in notices(cluster)["wiki backup"]["text"], notices(cluster)
    wait_until(lambda: "notice-error" in cluster.ctl(first, "status").stdout, 30, "the problem")
    assert "does not name" in notices(cluster)["vague backup.left-out"]["text"]

    # One line leaves units out. A process outside the group fails only that group.
    tool(cluster, "restic", "init")
    configure(cluster, 'EXCLUDE="cache vague"\n')
    second.run(["systemd-run", "--unit=stray", "sh", "-c", "while :; do echo >>/var/lib/tied/stray; done"])
    assert save(cluster) == 1
    second.run(["sh", "-ec", "systemctl stop stray; rm /var/lib/tied/stray"])
    found = {name: notice["state"] for name, notice in notices(cluster).items()}
    assert found == {"backup-data backup.cluster": "good", "disk backup": "good",
                     "tied backup": "error", "wiki backup": "error"}, found
    assert tool(cluster, "restic", "dump", "latest", "--tag=unit=disk.service", "/state/disk/file").stdout == "kept\n"

    # A new leader, a rollout and a job meet a backup.
    pid = second.main_pid("tied.service")
    running = first.popen(["fleetctl", "start", "backup-data"], stdout=subprocess.DEVNULL)
    cluster.ctl(first, "transfer-leadership")
    cluster.ctl(first, "run", "--wait", "true")
    write_wiki(first, "[Service]\nNice=1\n")
    cluster.ctl(first, "apply", "/root/wiki")
    running.wait(300)
    assert save(cluster) == 0 and {notice["state"] for notice in notices(cluster).values()} == {"good"}
    assert second.main_pid("tied.service") == pid and not copies(cluster)
    wait_until(lambda: cluster.ctl(first, "is-system-running", check=False).returncode == 0, 30, "no problem")

    # A restore that fails stops nothing.
    for arguments, words in ((["wiki"], "is active"), (["--replace", "--snapshot=0123abcd", "wiki"], "No snapshot"),
                             (["--replace", "--before=2000-01-01", "wiki"], "No snapshot"), (["absent"], "no sticky unit"),
                             (["--replace", "disk"], "it is a link"), (["--lost"], "lost home")):
        result = tool(cluster, "restore", *arguments, check=False)
        assert result.returncode == 1 and words in result.stderr, result
    assert second.main_pid("tied.service") == pid and not copies(cluster)

    assert notices(cluster)["disk restore"]["state"] == "warning"
    cluster.ctl(first, "notify", "restore", "--unit=disk", "--clear")

    # The restore only reads the repository: here, it can make no lock.
    lose(cluster, second)
    vault.run(["sh", "-ec", "rm -r /srv/restic/locks; touch /srv/restic/locks"])
    assert "--allow-empty" in tool(cluster, "restore", "--lost", check=False).stderr
    tool(cluster, "restore", "--lost", "--allow-empty")
    vault.run(["sh", "-ec", "rm /srv/restic/locks; mkdir /srv/restic/locks"])
    [home] = cluster.where_truly("wiki.service")
    wait_whole(home, "wiki.service")
    assert home.run(listing).stdout == tree
    assert all(cluster.where_truly(f"{name}.service") for name in ("tied", "cache", "vague", "disk")) and not copies(cluster)

    # The old home returns. A move and a drain lose no backup.
    second.boot()
    cluster.wait_ready()
    assert cluster.where_truly("wiki.service") == [home]
    [target] = [host for host in (first, third) if host is not home]
    cluster.ctl(first, "move", "wiki", target.name, timeout=200)
    cluster.ctl(first, "drain", home.name, check=False)
    count = len(snapshots(cluster, "--tag=unit=wiki.service"))
    configure(cluster, 'EXCLUDE="cache vague"\nLIVE=disk\nKEEP="--keep-last 2"\nAGE_MAX=20s\n')
    assert save(cluster) == 0 and notices(cluster)["wiki backup"]["machineID"] == target.machine_id
    assert len(snapshots(cluster, "--tag=unit=wiki.service")) == count + 1 > 2
    cluster.ctl(first, "start", "backup-prune", timeout=200)
    assert len(snapshots(cluster, "--tag=unit=wiki.service")) == 2
    wait_until(lambda: "notice-overdue" in cluster.ctl(first, "status").stdout, 60, "the old backup to be a problem")
    cluster.ctl(first, "destroy", "backup/")
    assert not notices(cluster)


@lab_test(tier="long", hosts=2)
def test_stops_locks_and_the_timer(cluster: Cluster) -> None:
    [host] = cluster.hosts
    set_up_vault(cluster)
    write_wiki(host)
    cluster.ctl(host, "apply", "/root/wiki")
    add_backup(cluster)

    # A stopped backup leaves no copy, and no frozen unit.
    [state] = host.run(["find", "/sys/fs/cgroup/", "-path", "*/wiki.service/cgroup.freeze"]).stdout.split()
    host.run(["systemd-run", "--unit=stopper", "sh", "-c",
              f"until grep -q 1 {state}; do sleep 0.002; done; systemctl stop backup-data"])
    host.run(["sh", "-c", "cd /var/lib/wiki; seq -f file%g 20000 | xargs touch"])  # The pause is long enough to be seen.
    assert save(cluster) != 0
    count = len(list(host.root.glob("var/lib/private/wiki/1*")))
    wait_until(lambda: len(list(host.root.glob("var/lib/private/wiki/1*"))) > count, 10, "the unit to write")
    wait_until(lambda: not copies(cluster), 60, "the copy to be deleted")
    host.run(["find", "/var/lib/wiki/", "-name", "file*", "-delete"])

    # The prune waits for the lock of another process, and removes it when that process is dead.
    host.run(["systemd-run", "--unit=other", "-E", REPOSITORY.strip(), "-E", "RESTIC_PASSWORD_FILE=/root/password.txt",
              "sh", "-c", "sleep infinity | restic --no-cache backup --stdin"])
    wait_until(lambda: tool(cluster, "restic", "--no-lock", "list", "locks").stdout, 60, "the lock")
    prune = host.popen(["fleetctl", "start", "backup-prune"], stdout=subprocess.DEVNULL)
    wait_until(lambda: host.run(["pgrep", "-f", "restic --quiet unlock"]), 90, "the prune to wait")
    host.systemctl("kill", "--signal=KILL", "other")
    assert prune.wait(200) == 0

    # A program that fills a directory changes nothing else.
    for command in ("touch /etc/forged", "mknod state/wiki/device c 1 3"):
        result = host.run(["fleet-data", "stage", "--id=1000000000000", "wiki", "--", *command.split()], check=False)
        assert result.returncode == 1, result
    host.run(["fleet-data", "stage", "--id=1000000000000", "wiki", "--", "touch", "state/wiki/file"])
    assert "end that process" in host.run(["fleet-data", "install", "--id=1000000000000", "wiki"], check=False).stderr
    host.run(["fleet-data", "discard", "--id=1000000000000", "wiki"])
    assert not copies(cluster)

    # A full disk fails the backup, and spares the unit.
    host.run(["sh", "-ec", "mkdir /var/lib/small; mount -t tmpfs -o size=20M none /var/lib/small"])
    host.write("/root/big.service", "[Service]\nStateDirectory=small/big\nExecStart=sleep infinity\n"
               "ExecStartPre=dd if=/dev/urandom of=/var/lib/small/big/rows bs=1M count=12\n")
    cluster.ctl(host, "start", "/root/big.service")
    assert save(cluster) == 1 and "must stay free" in notices(cluster)["big backup"]["text"], notices(cluster)
    configure(cluster, "LIVE=big\n")
    assert save(cluster) == 0
    cluster.ctl(host, "destroy", "big")

    # After a reboot, the timer runs at the user's own time.
    host.write("/root/backup/backup-data.timer.d/time.conf", "[Timer]\nOnCalendar=\nOnCalendar=*:*:0/30\nAccuracySec=1s\n")
    cluster.ctl(host, "apply", "/root/backup")
    host.reboot()
    cluster.wait_ready()
    for _ in range(2):
        last = notices(cluster)["wiki backup"]["lastGood"]
        wait_until(lambda: notices(cluster)["wiki backup"]["lastGood"] > last, 150, "a backup by the timer")


@lab_test(tier="long", hosts=3)
def test_a_mirrored_unit(cluster: Cluster) -> None:
    """The rounds of the mirror freeze the unit, too. The data is restored on the mirror's machine."""
    first = cluster.hosts[0]
    set_up_vault(cluster)
    write_wiki(first, "MirrorIntervalSec=5s\n")
    cluster.ctl(first, "apply", "/root/wiki")

    def mirror() -> str:
        return str(wait_until(lambda: json.loads(cluster.ctl(first, "list-mirrors", "-o", "json").stdout)[0], 90,
                              "a complete copy", accept=lambda row: row["ageSeconds"] is not None)["mirror"])

    [home] = cluster.where_truly("wiki.service")
    assert mirror() != home.name
    add_backup(cluster)
    target = mirror()
    cluster.ctl(first, "cordon", target)
    assert "does not fit" in tool(cluster, f"--machine={home.name}", "restore", "--replace", f"--machine={target}", "wiki",
                                  check=False).stderr
    cluster.ctl(first, "uncordon", target)
    tool(cluster, "restore", "--replace", f"--machine={target}", "wiki")
    [other] = cluster.where_truly("wiki.service")
    wait_whole(other, "wiki.service")
    assert other is not home and mirror() == home.name


@lab_test(tier="long", hosts=3)
def test_a_container_on_a_worker(cluster: Cluster) -> None:
    voter, worker = cluster.hosts
    set_up_vault(cluster)
    command = ["sh", "-c", "trap exit TERM; sleep 9999 & wait"]
    image = give_podman(cluster).push("notes:1", Image("", {}, {"User": "999", "Cmd": command}))
    cluster.ctl(voter, "demote", worker.name)
    cluster.ctl(voter, "set", "host_role=none")
    cluster.ctl(voter, "cordon", voter.name)
    worker.run(["mkdir", "-p", "/srv/mounted"])
    write_quadlet(voter, "notes/notes.volume")
    write_quadlet(voter, "notes/notes.container", f"Image={image}", "Volume=notes.volume:/data:U",
                  "Volume=/srv/mounted:/more", QUICK)
    cluster.ctl(voter, "apply", "/root/notes", timeout=120)
    cluster.ctl(voter, "uncordon", voter.name)
    podman(worker, "exec", "systemd-notes", "sh", "-c", "echo saved >/data/note; touch /data/uid; chmod 4755 /data/uid")
    add_backup(cluster)
    found = notices(cluster)
    assert found["notes backup"]["state"] == "good" and "/srv/mounted" in found["notes backup.left-out"]["text"], found
    assert "SAVE_CREDENTIALS" in found["backup-data backup.left-out"]["text"], found
    run_script(voter, "fleetctl run -q --like=backup-data restic dump latest --tag=cluster /cluster.backup >saved")
    assert b"choose-a-long-one" not in (voter.root / "root/saved").read_bytes()
    wait_until(lambda: json.loads(cluster.ctl(voter, "top", "notes", "-o", "json").stdout)["units"][0]["dataSize"], 60,
               "the size of the volume")

    podman(worker, "exec", "systemd-notes", "sh", "-c", "echo later >/data/note")
    assert "--machine=VOTER" in tool(cluster, f"--machine={worker.name}", "restore", "notes", check=False).stderr
    assert "set-uid" in tool(cluster, f"--machine={voter.name}", "restore", "--replace", "notes", check=False).stderr
    assert podman(worker, "exec", "systemd-notes", "cat", "/data/note") == "later"
    cluster.ctl(voter, "restore", "--replace", "--allow-setuid", "notes/", timeout=300)
    assert podman(worker, "exec", "systemd-notes", "sh", "-c", "echo more >>/data/note; cat /data/note") == "saved\nmore"
    voter.run(["mkdir", "-p", "/srv/mounted"])
    tool(cluster, f"--machine={voter.name}", "restore", "--replace", "--allow-setuid", f"--machine={voter.name}", "notes")
    assert podman(voter, "exec", "systemd-notes", "cat", "/data/note") == "saved"
    assert cluster.where_truly("notes.service") == [voter]

    cluster.ctl(voter, "stop", "notes")
    podman(voter, "volume", "rm", "systemd-notes")
    tool(cluster, f"--machine={voter.name}", "restore", "--allow-setuid", "notes")
    cluster.ctl(voter, "start", "notes")
    assert podman(voter, "exec", "systemd-notes", "sh", "-c", "echo more >>/data/note; cat /data/note") == "saved\nmore"


@lab_test(tier="long", hosts=2, spare=0)
def test_links_devices_and_a_home_without_backups(cluster: Cluster) -> None:
    """The repository is a directory of the only machine that gets its password."""
    first, second = cluster.hosts
    for host in cluster.hosts:
        host.run(["mount", "--make-rshared", "/"])
        first.write(f"/root/apps/{host.name}.service",
                    f"[Service]\nStateDirectory=db\nExecStart=sleep infinity\n{QUICK}MachineID={host.machine_id}\n")
    cluster.ctl(first, "apply", "/root/apps")
    first.run(["sh", "-ec", "cd /var/lib/db; echo saved >row; ln -s /etc out; mknod null c 1 3"])
    cluster.ctl(first, "set-credential", "backup.RESTIC_PASSWORD", input="choose-a-long-one")
    cluster.ctl(first, "set-credential", "backup.*", f"--only-on={first.name}")
    cluster.ctl(first, "add", "backup", "/root/backup")
    first.write("/root/backup/backup-data.timer.d/hosts.conf", f"[X-Fleet]\nMachineMetadata=hostname={first.name}\n")
    configure(cluster, "RESTIC_REPOSITORY=/srv/restic\n")
    tool(cluster, "restic", "init")
    assert save(cluster) == 0
    uncovered = notices(cluster).get("backup-data backup.uncovered", {}).get("text", "")
    assert uncovered.endswith(f": {second.name}.service"), notices(cluster)

    # A unit can replace a directory by a link while a program reads its live data.
    result = first.run(["fleet-data", "read", "--live=db", "db", "--", "ls", "state/db/out/passwd"], check=False)
    assert "symbolic links" in result.stderr, result

    first.write("/var/lib/db/row", "later")
    assert "/state/db/null" in tool(cluster, "restore", "--replace", first.name).stderr
    assert first.run(["sh", "-ec", "cd /var/lib/db; ls; cat row"]).stdout.split() == ["out", "row", "saved"]

    configure(cluster, f"RESTIC_REPOSITORY=/srv/restic\nEXCLUDE={second.name}\n")
    assert save(cluster) == 0 and "backup-data backup.uncovered" not in notices(cluster)


@lab_test(tier="long", hosts=2)
def test_a_change_from_the_example(cluster: Cluster) -> None:
    """Follows the changelog's steps."""
    [host] = cluster.hosts
    set_up(host)
    set_up_vault(cluster)
    copy_examples(host, "shop/db.service", "shop/bin/db", "shop/pg_hba.conf")
    for name in ("backup.env", "db-backup.service", "db-backup.timer", "restore", "snapshot"):
        text = subprocess.run(["git", "-C", TOP, "show", f"4a1052d6:examples/backup/{name}"],
                              capture_output=True, text=True).stdout
        host.write(f"/root/backup/{name}", text or (TOP / "examples/backup" / name).read_text(), 0o755)
    host.write("/root/restic.env", f"{REPOSITORY}RESTIC_PASSWORD=choose-a-long-one\n")
    cluster.ctl(host, "apply", "/root/shop", timeout=120)
    query = ["psql", "-At", "host=/run/shop-db port=15432 user=postgres dbname=shop", "-c"]
    wait_until(lambda: host.run([*query, "CREATE TABLE orders AS SELECT 42 AS id"]), 60, "the database")
    run_script(host, "(set -a; . ./restic.env; restic init); fleetctl set-credential restic --file=restic.env")
    run_script(host, "fleetctl apply backup/")
    for _ in range(2):
        cluster.ctl(host, "start", "db-backup.service", timeout=120)

    run_script(host, "fleetctl destroy backup/; mv backup backup-3.0")
    host.write("/root/password.txt", "choose-a-long-one")
    run_script(host, "\n".join(line for line in example(PAGE, "fleetctl add backup").splitlines() if "init" not in line))
    configure(cluster, 'KEEP="--keep-last 1"\n')
    cluster.ctl(host, "start", "backup-prune", timeout=200)
    assert len(snapshots(cluster, "--host=db", "--tag=complete")) == 2 and len(snapshots(cluster, "--tag=data")) == 1

    host.run([*query, "UPDATE orders SET id = 0"])
    run_script(host, f"fleetctl stop db; mv /var/lib/shop-db /var/lib/shop-db.old; backup-3.0/restore {host.name}")
    wait_until(lambda: host.run([*query, "TABLE orders"]).stdout, 60, "the saved row", accept=lambda rows: rows == "42\n")
