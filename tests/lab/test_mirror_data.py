# SPDX-License-Identifier: Apache-2.0
"""Data that has gone back or vanished never replaces a mirror's copy, all other data does, and damage to a copy is repaired."""

from __future__ import annotations

import re
import struct
import subprocess
import time
from collections.abc import Collection
from pathlib import Path

import page_cache
from containers import Image, give_podman
from fleet import Cluster, helpers_directory
from lab import Host, Lab, wait_until
from test_mirrors import AUTOMATIC, ask, problem, sent_bytes, wait_rounds
from test_moves import DB, ctl, sh, write
from test_versions import LEVEL_13, lead_from, previous_build, start_old, switch
from testing import lab_test

TOPIC = "streams"
RETIRE, PURGE, TAKE_OVER, EXAMINE, DIGEST = 7, 10, 14, 16, 17
SOUND, OLDER, MISSING, UNUSABLE = range(4)
RESULT = "pass done total pause has_copy age wall tag empty generation damaged condition digest".split()

# Each runs in /var/lib, with the directory as $0. $0.old is an earlier copy.
RESTORES = {
    "archive": "rm -r $0; cp -a $0.old $0",
    "contents": "rm -r $0/*; cp -r $0.old/. $0",
    "rename": "mv $0 $0.new; mv $0.old $0",
    "tar": "tar -C $0.old -c . | tar -C $0 -x",
    "rsync": "rsync -a $0.old/ $0",
    "overwrite": "cp $0.old/rows $0/rows",
    "emptied": "rm -r $0/*",
    "subtree": "rm -r $0/sub; mv $0.old/sub $0",
    "deleted": "rm $0/sub/new",
}
HARMLESS = {"added": "echo 1 >$0/added; chown -R daemon $0; chmod -R go= $0"}


def task(cluster: Cluster, host: Host, kind: int, move: int | str, mirror: int | str, *names: str) -> dict[str, int]:
    sh(host, '"$0" "$@" >/run/result', f"{helpers_directory(cluster.build)}/fleet-move", str(kind), str(move), "1",
       f"--mirror={mirror}", *names)
    return dict(zip(RESULT, (number for number, in struct.iter_unpack("Q", (host.root / "run/result").read_bytes()))))


def unit(cluster: Cluster, name: str, *lines: str) -> str:
    """It writes at once at each start."""
    return write(cluster, f"{name}.service", "[X-Fleet]", "MirrorIntervalSec=2s", "UpdateWatchSec=100ms", "[Service]",
                 f"ExecStart=/bin/sh -c 'echo start >>/var/lib/{name}/rows; exec sleep inf'", f"StateDirectory={name}", *lines)


def start(cluster: Cluster, *files: str) -> tuple[Host, Host]:
    """Returns the home, and the machine of the mirrors. The first host is the only voter."""
    mirror, home = cluster.hosts
    ctl(cluster, "cordon", mirror.name)
    ctl(cluster, "start", "--no-block", *files)
    wait_until(lambda: all(home.is_active(f"{Path(file).stem}.service") for file in files), 120, "the units to run")
    ctl(cluster, "uncordon", mirror.name)
    return home, mirror


def slots(host: Host, name: str) -> dict[str, Path]:
    """The complete slots, by the mirror's id."""
    found = {}
    for record in host.root.glob("var/lib/.fleet-mirror-*[0-9]"):
        number = record.name.rpartition("-")[2]
        for parent in ("", "private", "containers/storage/volumes"):
            if (slot := record.parent / parent / f".fleet-move-{number}-{name}" / record.read_text()[len("slot=")]).exists():
                found[number] = slot
    return found


def having(host: Host, name: str, row: str) -> list[str]:
    return [number for number, slot in slots(host, name).items()
            if (slot / "rows").exists() and row in (slot / "rows").read_text().split()]


def add_row(home: Host, mirror: Host, row: str, names: Collection[str] = ("db",)) -> dict[str, str]:
    """Returns the id of the mirror that has got it, for each name."""
    sh(home, "for name; do echo $0 >>/var/lib/$name/rows; done", row, *names)
    return {name: wait_until(lambda: having(mirror, name, row), 90, f"{row} in the copy of {name}")[0] for name in names}


def stop(cluster: Cluster, home: Host, *names: str) -> None:
    ctl(cluster, "stop", *names)
    wait_until(lambda: not list(home.root.glob("var/lib/.fleet-inventories/*/heartbeat")), 30, "the watchers to end")


def offline(host: Host, script: str, name: str) -> None:
    subprocess.run(["sh", "-ec", script, name], cwd=host.dir / "upper/var/lib", check=True)


def fill(cluster: Cluster, names: Collection[str]) -> tuple[Host, Host, dict[str, str]]:
    home, mirror = start(cluster, *(unit(cluster, name) for name in names))
    add_row(home, mirror, "old", names)
    sh(home, "cd /var/lib; cp -a .fleet-inventories inventories.old; for name; do mkdir $name/sub; cp -a $name $name.old; done; "
       "for name; do touch $name/sub/new; done", "", *names)
    return home, mirror, add_row(home, mirror, "newest", names)


def check_kept(cluster: Cluster, home: Host, mirror: Host, ids: dict[str, str]) -> None:
    """The units run, and get new mirrors. Only a harmless change keeps its mirror."""
    for name in ids:
        wait_until(lambda: home.is_active(f"{name}.service"), 90, f"{name} to run")
    later = add_row(home, mirror, "later", ids)
    for name, number in ids.items():
        assert task(cluster, home, EXAMINE, number, number, name)["condition"] == (SOUND if name in HARMLESS else OLDER), name
        assert (later[name] == number) == (name in HARMLESS), name
        assert number in having(mirror, name, "newest") and (slots(mirror, name)[number] / "sub/new").exists(), name


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_old_data_while_the_unit_is_stopped(cluster: Cluster) -> None:
    forms = RESTORES | HARMLESS
    home, mirror, ids = fill(cluster, forms)
    stop(cluster, home, *forms)
    for name, script in forms.items():
        sh(home, f"cd /var/lib; {script}", name)
    ctl(cluster, "move", "overwrite", status=1, says="gone back")

    # The right data is recognized, also as a copy.
    sh(home, "cd /var/lib; mv rename rename.old; cp -a rename.new rename")
    assert task(cluster, home, EXAMINE, ids["rename"], ids["rename"], "rename")["condition"] == SOUND
    sh(home, "cd /var/lib; rm -r rename; mv rename.old rename")

    # The leader's last examination is from before the right data has returned.
    sh(home, "mount -t tmpfs tmpfs /var/lib/added")
    wait_until(lambda: "gone back" in ask(cluster, "list-mirrors", "added.service"), 60, "the leader to find the empty disk")
    sh(home, "umount /var/lib/added")
    ctl(cluster, "start", *forms)
    check_kept(cluster, home, mirror, ids)
    wait_until(lambda: "--kept=" in problem(cluster, "old-data-kept"), 30, "the warning")
    assert "was changed" not in ctl(cluster, "move", "tar", f"--kept={ids['tar']}")
    assert "newest" in mirror.read("/var/lib/tar/rows")
    (slots(mirror, "rename")[ids["rename"]] / "rows").write_text("damage\n")
    ctl(cluster, "move", "rename", f"--kept={ids['rename']}", says=f"the kept copy was changed on {mirror.name}")


def share_mirror(cluster: Cluster) -> tuple[Host, Host, str]:
    """Starts db and files in one group. Returns their home, and their mirror's machine and id."""
    home, mirror = start(cluster, unit(cluster, "db"), unit(cluster, "files", "[X-Fleet]", f"MachineOf={DB}"))
    add_row(home, mirror, "old", ("db", "files"))
    sh(home, "cd /var/lib; cp -a db db.old; cp -a files files.old")
    [shared] = set(add_row(home, mirror, "newest", ("db", "files")).values())
    return home, mirror, shared


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_each_part_of_a_split_group_takes_its_kept_copy(cluster: Cluster) -> None:
    home, mirror, shared = share_mirror(cluster)
    stop(cluster, home, "db", "files")
    for name in ("db", "files"):
        sh(home, f"cd /var/lib; {RESTORES['archive']}", name)
    ctl(cluster, "start", "db", "files")
    wait_until(lambda: f"--kept={shared}" in problem(cluster, "old-data-kept"), 90, "the warning")
    ctl(cluster, "apply", unit(cluster, "files"))
    for _ in range(2):
        [name] = wait_until(lambda: re.findall(rf"move (\w+)\.service --kept={shared}\b", problem(cluster, "old-data-kept")),
                            60, "the advice")
        assert "was changed" not in ctl(cluster, "move", name, f"--kept={shared}")
    assert all("newest" in mirror.read(f"/var/lib/{name}/rows") for name in ("db", "files"))


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_a_failover_keeps_the_copy_of_a_unit_that_has_left_the_group(cluster: Cluster) -> None:
    home, mirror, shared = share_mirror(cluster)
    home.power_cut()
    wait_until(lambda: problem(cluster, "machine-lost"), 60, "the home to be lost")
    ctl(cluster, "confirm-lost", home.name)
    ctl(cluster, "destroy", "--no-block", "files")
    ctl(cluster, "start", "--no-block", unit(cluster, "files"))
    ctl(cluster, "move", DB, "--mirror")
    wait_until(lambda: f".fleet-move-{shared}-" in problem(cluster, "old-data-kept"), 60, "the warning")
    ctl(cluster, "clean", "--what=moved", "files", status=1, says="may be the only one")

    sh(mirror, "cp -a $0 /var/lib/files", f"/{slots(mirror, 'files')[shared].relative_to(mirror.root)}")
    ctl(cluster, "move", "files", mirror.name, "--copied")
    ctl(cluster, "clean", "--what=moved", "files")
    assert not list(mirror.root.glob(f"var/lib/.fleet-move-{shared}-*"))
    assert all("newest" in mirror.read(f"/var/lib/{name}/rows") for name in ("db", "files"))


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_old_data_after_a_power_cut(cluster: Cluster) -> None:
    """A snapshot of the whole disk leaves no trace on the home."""
    forms = RESTORES | HARMLESS | {
        "snapshot": "rm -r .fleet-inventories/$0-*; cp -a inventories.old/$0-* .fleet-inventories; " + RESTORES["archive"],
        "early": "rm -r .fleet-inventories/$0-* .fleet-move-*-$0; " + RESTORES["archive"]}
    home, mirror, ids = fill(cluster, forms)
    home.power_cut()
    cut = time.monotonic()
    wait_until(lambda: time.monotonic() > cut + 3.5, 10, "the time in which the units may still have written")
    for name, script in forms.items():
        offline(home, script, name)
    home.boot()
    check_kept(cluster, home, mirror, ids)


@lab_test(tier="long", hosts=2, deadline_s=600)
def test_ordinary_days_raise_no_alarm(cluster: Cluster) -> None:
    cluster.hosts[1].power_cut()
    page_cache.give_own_disk(cluster.hosts[1])
    cluster.hosts[1].boot()
    cluster.wait_ready()
    lines = ("StateDirectory=inbox", "ExecStop=/bin/sh -c 'rm -f /var/lib/inbox/*; touch -d 2001-01-01 /var/lib/db/rows'")
    prepares = ("[X-Fleet]", "ExecPrepare=/bin/sh -c 'echo prepared >>/var/lib/db/rows'")
    home, mirror = start(cluster, unit(cluster, "db", *lines, *prepares))
    first = add_row(home, mirror, "first")
    watcher = home.show_units(["watch-fleet-state@db-*"], ["MainPID"])[0]["MainPID"]
    assert {"CapBnd:\t0000000000000004", "NoNewPrivs:\t1", "Seccomp:\t2"} < set(home.read(f"/proc/{watcher}/status").split("\n"))
    sh(home, "! test -w /proc/$0/root/var/lib/db", watcher)

    def goes_on(event: str) -> None:
        nonlocal home, mirror
        [home] = wait_until(lambda: cluster.where_truly(DB), 90, "the unit to run")
        [mirror] = cluster.others_of(home)
        sh(home, "rm -f /var/lib/inbox/*")
        assert add_row(home, mirror, event) == first and not list(slots(mirror, "inbox")[first["db"]].iterdir()), event
        sh(home, "touch /var/lib/inbox/letter")
        add_row(home, mirror, f"{event}-letter")

    goes_on("begin")
    goes_on("consumed")
    ctl(cluster, "restart", DB)
    goes_on("restart")
    stop(cluster, home, DB)
    ctl(cluster, "start", write(cluster, "job.service", "[Service]", "Type=oneshot", "StateDirectory=db",
                                "ExecStart=/bin/sh -c 'echo job >>/var/lib/db/rows'", "[X-Fleet]", "RunOnce=yes"))
    wait_until(lambda: "job" in home.read("/var/lib/db/rows"), 30, "the job")
    ctl(cluster, "destroy", "job.service")
    ctl(cluster, "start", DB)
    goes_on("job")
    sh(home, "rm /var/lib/inbox/*; sync /var/lib/inbox; echo unsynced >>/var/lib/db/rows")
    home.power_cut()
    home.boot()
    goes_on("power-cut")
    home.reboot()
    goes_on("reboot")
    home.systemctl("kill", "--signal=KILL", "watch-fleet-state@db-*")
    goes_on("killed")
    stop(cluster, home, DB)
    sh(home, "fleet-data stage $0 db -- touch -d 2000-01-01 state/db/rows && fleet-data install $0 db", "--id=1000000000000")
    ctl(cluster, "start", DB)
    goes_on("restore")
    for event in ("there", "back"):
        ctl(cluster, "move", DB)
        goes_on(event)
    wait_until((mirror.root / "var/lib/db/rows").exists, 60, "the former home to prepare the unit")
    sh(mirror, "rm /var/lib/db/rows")  # Without ExecPrepare=, its output counts as foreign data.
    ctl(cluster, "apply", unit(cluster, "db", *lines, "DynamicUser=yes"))
    goes_on("dynamic-user")

    ctl(cluster, "destroy", DB)
    sh(home, "systemd-run -pType=exec --unit=fleetd-move-last-round --working-directory=/var/lib/private/db sleep 1d")
    ctl(cluster, "clean", "--what=state", DB)
    wait_until(lambda: not [path for host in cluster.hosts for path in host.root.glob("var/lib/.fleet-inventories/*")], 60,
               "the inventories to go")


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_damage_is_repaired(cluster: Cluster) -> None:
    home, mirror = start(cluster, unit(cluster, "db", "StateDirectory=", "StateDirectory=containers/db", "ExecStart=",
                                       "ExecStart=/bin/sleep inf"))
    work = "/var/lib/containers/.fleet-move-*-db"  # Only outside of an overlay are there rounds without a change.
    sh(home, "echo good >/var/lib/containers/db/rows")

    def wait_whole() -> None:
        wait_until(lambda: sh(home, f"cat {work}/*/*; true") + sh(mirror, f"cat {work}/*/*; true"), 60, "three good copies",
                   accept=("good\n" * 3).__eq__)
        wait_rounds(cluster, 3)

    wait_rounds(cluster)
    sh(home, "touch /var/lib/containers/db/rows")
    wait_whole()
    spoil = "for file in $0/rows; do touch -r $file /run/time; echo evil >$file; touch -r /run/time $file; done"
    for host, script in ((home, "rm $0/rows"), (mirror, spoil)):
        sh(host, script, f"{work}/*")
        wait_whole()

    # A disk's fault changes no time. Here the record loses its digests instead, and then a day has passed.
    [note] = mirror.root.glob("run/fleet/moves/*.note")
    locked = ("flock", f"/run/fleet/moves/{note.stem}", "sh", "-c")
    mirror.run([*locked, f"sed -i 's/digests=.*/digests=0,0/' /var/lib/.fleet-mirror-*; {spoil}", f"{work}/*"])
    wait_rounds(cluster)
    assert sh(mirror, f"cat {work}/*/*") == "evil\n" * 2
    mirror.run([*locked, r"truncate -s -8 $0; printf '\1\0\0\0\0\0\0\0' >>$0", f"/run/fleet/moves/{note.name}"])
    wait_whole()

    home.power_cut()
    sh(mirror, spoil, f"{work}/*")
    wait_until(lambda: cluster.ctl(mirror, "confirm-lost", home.name), 60, "the home to be lost")
    wait_until(lambda: cluster.ctl(mirror, "move", "--mirror", "--dry-run", DB), 30, "the leader to find the copy")
    ctl(cluster, "move", "--mirror", "--dry-run", DB, says="damaged")


@lab_test(tier="long", hosts=1, deadline_s=120)
def test_conditions_digests_and_old_copies(cluster: Cluster) -> None:
    [host] = cluster.hosts
    sh(host, "mkdir /var/lib/disk; mount -t tmpfs -o mode=755 tmpfs /var/lib/disk")
    for script, condition in (("true", MISSING), ("touch db", UNUSABLE), ("rm db; mkdir db", SOUND),
                              ("mount -o remount,ro .", UNUSABLE), ("mount -o remount,rw .; rmdir db; touch db", UNUSABLE)):
        sh(host, f"cd /var/lib/disk; {script}")
        assert task(cluster, host, EXAMINE, 5, 5, "disk/db")["condition"] == condition, script
    task(cluster, host, RETIRE, 6, 5, "disk/db", "disk/missing", "no/parent")
    task(cluster, host, PURGE, 6, 0, "--force", "disk/db")
    assert sh(host, "ls -A /var/lib/disk") == ""

    names = ("db", "inbox", "optional")
    sh(host, "cd /var/lib; mkdir -p db/sub inbox; echo 1 >db/rows")
    for _ in range(2):
        task(cluster, host, RETIRE, 7, 5, *names)
    [digest] = {task(cluster, host, TAKE_OVER, 8, 7, *names)["digest"] for _ in range(2)}
    assert 0 < digest < 1 << 52 and sh(host, "cd /var/lib; ls inbox && cat db/rows") == "1\n"
    host.run(["systemd-run", "--wait", "-pDynamicUser=yes", f"-pStateDirectory={' '.join(names)}", "true"])
    assert task(cluster, host, DIGEST, 8, 0, *names)["digest"] == digest
    for script in ("echo 2 >db/rows", "mv db/rows db/other", "mv db/other inbox", "touch optional/new", "rmdir db/sub"):
        sh(host, f"cd /var/lib; {script}")
        before, digest = digest, task(cluster, host, DIGEST, 9, 5, *names)["digest"]
        assert digest != before, script


@lab_test(tier="long", hosts=2, deadline_s=200)
def test_the_advice_for_missing_data_is_the_mirror(cluster: Cluster) -> None:
    home, mirror, _ = fill(cluster, ["db"])
    home.power_cut()
    offline(home, "rm -r $0", "db")
    home.boot()
    status = wait_until(lambda: ask(cluster, "status", DB), 60, "the error", accept=lambda text: "state is missing" in text)
    assert f"fleetctl move {DB} --mirror" in status and "--empty" not in status, status
    wait_until(lambda: cluster.ctl(mirror, "move", DB, "--mirror"), 30, "the advice to work")
    assert "newest" in mirror.read("/var/lib/db/rows")


@lab_test(tier="long", hosts=3, deadline_s=500)
def test_switchovers_keep_the_mirror_and_missing_data_fails_over(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    ctl(cluster, "apply", unit(cluster, "db", "ExecStop=/bin/sh -c 'echo stop-%H >>/var/lib/db/rows'", "[X-Fleet]", *AUTOMATIC))
    [home], mirror = cluster.wait_active(DB), wait_rounds(cluster)
    sh(home, "head -c 10M /dev/urandom >/var/lib/db/large")
    add_row(home, mirror, "first")
    first = add_row(home, mirror, "second")
    for row in ("there", "back"):
        wait_until(lambda: "fails over" in ask(cluster, "list-mirrors"), 60, "the mirror to be ready")
        sent = sent_bytes(mirror)
        home.shut_down()
        wait_until(lambda: mirror.is_active(DB), 60, "the switchover")
        assert f"stop-{home.name}" in mirror.read("/var/lib/db/rows")
        home.boot()
        home, mirror = mirror, home
        assert add_row(home, mirror, row) == first and sent_bytes(home) - sent < 5 << 20

    sh(home, "mv /var/lib/db /root; systemctl kill --signal=KILL db")
    wait_until(lambda: mirror.is_active(DB), 60, "the failover")
    assert "back" in mirror.read("/var/lib/db/rows")
    wait_rounds(cluster, besides=mirror)


@lab_test(tier="long", topic="containers", hosts=2, deadline_s=500)
def test_a_volume_that_is_created_again(cluster: Cluster) -> None:
    image = give_podman(cluster).push("db:1", Image("db"))
    home, mirror = start(cluster, write(cluster, "db.container", "[Container]", f"Image={image}", "Volume=db:/data:U",
                                        "[X-Fleet]", "MirrorIntervalSec=3s", "UpdateWatchSec=100ms"))
    sh(home, "ln -s containers/storage/volumes/db/_data /var/lib/db")
    last = add_row(home, mirror, "row0")
    for number, script in enumerate(("true", "echo old >/var/lib/db/rows", "podman volume rm db; podman volume create db")):
        stop(cluster, home, DB)
        sh(home, script)
        ctl(cluster, "start", DB)
        before, last = last, add_row(home, mirror, f"row{number + 1}")
        assert (before == last) == (script == "true") and before["db"] in having(mirror, "db", f"row{number}"), script


@lab_test(tier="long", topic="upgrades", hosts=3, deadline_s=900)
def test_rounds_with_version_3_1(lab: Lab) -> None:
    """The leader has that version throughout."""
    cluster, _ = start_old(lab, LEVEL_13, {"agent_ttl": "10s"})
    old, new = previous_build(LEVEL_13), cluster.build
    ctl(cluster, "apply", unit(cluster, "db"))
    [home], mirror = cluster.wait_active(DB), wait_rounds(cluster)
    [third] = set(cluster.hosts) - {home, mirror}
    lead_from(cluster, third)
    sh(home, "head -c 10M /dev/urandom >/var/lib/db/large; cd /var/lib/db; touch $(seq 2000)")
    first, pid, sent = add_row(home, mirror, "first"), home.main_pid(DB), sent_bytes(home)
    for number, (host, build) in enumerate(((home, new), (home, old), (mirror, new), (home, new))):
        switch(cluster, host, build)
        assert add_row(home, mirror, f"row{number}") == first
    assert home.main_pid(DB) == pid and sent_bytes(home) - sent < 5 << 20
    wait_until(lambda: list(home.root.glob("var/lib/.fleet-inventories/*/heartbeat")), 30, "the watcher")

    stop(cluster, home, DB)
    sh(home, "echo old >/var/lib/db/rows")
    ctl(cluster, "start", DB)
    wait_until(lambda: "gone back" in problem(cluster, "mirror-behind"), 90, "the problem")
    ctl(cluster, "move", DB, status=1, says="gone back")
    assert having(mirror, "db", "row3")
