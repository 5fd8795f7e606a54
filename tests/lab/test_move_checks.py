# SPDX-License-Identifier: Apache-2.0
"""A move looks at its hosts before it leaves or deletes data, and ends with a unit that runs."""

from __future__ import annotations

from containers import Image, give_podman, podman
from fleet import Cluster
from lab import Host, Lab, wait_until
from test_moves import DB, ctl, get, leftovers, let_tasks_be_held, sh, write
from test_versions import LEVEL_12, lead_from, previous_build, switch
from testing import lab_test

TOPIC = "streams"
CLEAN = ("clean", "--what=moved", DB)
PROGRAM = "#!/bin/sh\necho row >>/var/lib/db/rows\nexec sleep inf\n"
UNIT = ("[Service]", "ExecStart=/usr/local/bin/db", "StateDirectory=db")
MAPS = """import ctypes, os, time
fd = os.open("/var/lib/db/rows", os.O_RDWR)
ctypes.CDLL(None).mmap(None, ctypes.c_size_t(1), 3, 1, fd, ctypes.c_long(0))
os.close(fd)
time.sleep(999)"""


def start_db(cluster: Cluster, *lines: str, watch_s: int = 0) -> tuple[Host, Host]:
    """Returns its home, and another host."""
    for host in cluster.hosts:
        host.write("/usr/local/bin/db", PROGRAM, 0o755)
    ctl(cluster, "start", write(cluster, DB, *UNIT, *lines, "[X-Fleet]", f"UpdateWatchSec={watch_s}"))
    wait_until(lambda: get(cluster, "homes")[0].get("directories"), 30, "the home to know its directories")
    [home] = cluster.wait_active(DB)
    return home, cluster.others_of(home)[0]


def start_other(host: Host, *arguments: str) -> None:
    host.run(["systemd-run", "--unit=other", "--collect", "--service-type=exec", *arguments])


def old_copy(host: Host) -> str:
    [path] = host.root.glob("var/lib/.fleet-move-*-db/old")
    return f"/{path.relative_to(host.root)}"


@lab_test(tier="long", hosts=2, deadline_s=200)
def test_slow_checks_refuse_no_move(cluster: Cluster) -> None:
    """Podman needs that long for many volumes, or on a small host."""
    source, target = start_db(cluster)
    dropin = "/run/systemd/system/fleetd-move-.service.d/slow.conf"
    target.write(dropin, f"[Service]\nExecStartPre=/bin/sh -c '! rm {dropin} || sleep 12'\n")
    target.systemctl("daemon-reload")
    ctl(cluster, "move", DB)
    assert cluster.where_truly(DB) == [target]


@lab_test(tier="long", hosts=2, deadline_s=200)
def test_clean_keeps_the_only_copy(cluster: Cluster) -> None:
    source, target = start_db(cluster, "StateDirectory=spool", "StateDirectoryMode=0700", "User=nobody")
    ctl(cluster, "move", DB)
    ctl(cluster, "stop", DB)
    sh(target, "mv /var/lib/db /var/lib/lost")
    print(ctl(cluster, *CLEAN, status=1, says=f"{target.name} lacks /var/lib/db"))
    sh(target, "install -d -m 700 -o nobody /var/lib/db")
    print(ctl(cluster, *CLEAN, status=1, says="may be the only one"))
    assert source.read(f"{old_copy(source)}/rows") == "row\n"
    sh(target, "mv -T /var/lib/lost /var/lib/db")
    ctl(cluster, *CLEAN, says="deleted the old copy")  # The spool has been empty on both hosts.

    ctl(cluster, "move", DB)
    sh(source, "rm -r /var/lib/db")
    ctl(cluster, *CLEAN, status=1, says="--force")
    ctl(cluster, *CLEAN, "--force", says="deleted the old copy")
    assert not leftovers(cluster)


@lab_test(tier="long", hosts=2, deadline_s=200)
def test_clean_keeps_a_copy_that_is_used_or_changed(cluster: Cluster) -> None:
    source, target = start_db(cluster)
    ctl(cluster, "move", DB)
    start_other(source, "-p", f"StandardInput=file:{old_copy(source)}/rows", "sleep", "inf")
    print(ctl(cluster, *CLEAN, status=1, says="other.service"))
    source.systemctl("stop", "other")
    sh(source, "echo late >>$0/rows", old_copy(source))
    print(ctl(cluster, *CLEAN, status=1, says="old/rows has changed"))
    assert source.read(f"{old_copy(source)}/rows") == "row\nlate\n"
    ctl(cluster, *CLEAN, "--force")

    # This write comes after the last pass, but before the copy is put aside.
    ctl(cluster, "stop", DB)
    let_tasks_be_held(cluster)
    target.write("/run/hold-7", "")
    ctl(cluster, "move", "--no-block", DB)
    wait_until(lambda: get(cluster, "moves")[-1]["phase"] == "retiring", 60, "the last phase")
    sh(target, "echo late >/var/lib/db/upload; rm /run/hold-7")
    wait_until(lambda: get(cluster, "moves")[-1]["phase"] == "done", 60, "the end")
    ctl(cluster, *CLEAN, status=1, says="has changed")


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_a_second_writer_keeps_the_unit_at_home(cluster: Cluster) -> None:
    source, target = start_db(cluster, "WorkingDirectory=/var/lib/db", "ExecStopPost=-/bin/sh /run/at-stop")
    pid = source.main_pid(DB)
    source.write("/run/maps.py", MAPS)
    for arguments in (["-p", "WorkingDirectory=/var/lib/db", "sleep", "inf"],
                      ["-p", "StandardOutput=append:/var/lib/db/rows", "sleep", "inf"],
                      ["-p", "BindPaths=/var/lib/db:/mnt", "sleep", "inf"],
                      ["python3", "-S", "/run/maps.py"]):
        start_other(source, *arguments)
        wait_until(lambda: cluster.ctl(source, "move", "--dry-run", DB, check=False).returncode == 1, 10, "a refusal")
        print(ctl(cluster, "move", DB, status=1, says="other.service"))
        ctl(cluster, "drain", "--with-state", source.name, status=1, says="other.service")
        source.systemctl("stop", "other")
    assert source.main_pid(DB) == pid

    source.write("/run/at-stop", "systemd-run --unit=late --service-type=exec -p WorkingDirectory=/var/lib/db sleep inf")
    ctl(cluster, "move", DB, status=1, says="late.service")
    assert cluster.where_truly(DB) == [source]
    sh(source, "rm /run/at-stop; systemctl stop late")

    start_other(source, "-p", "StandardInput=file:/var/lib/db/rows", "-p", "BindReadOnlyPaths=/var/lib/db:/mnt",
                "-p", "WorkingDirectory=/mnt", "sleep", "inf")
    sh(source, "systemd-run --unit=fleetd-move-1-1 --service-type=exec -p WorkingDirectory=/var/lib/db sleep inf")
    ctl(cluster, "move", DB)  # A reader loses nothing, nor does the sender of a failed move.
    assert cluster.where_truly(DB) == [target]


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_a_volume_is_looked_at(cluster: Cluster) -> None:
    image = give_podman(cluster).push("plain:1", Image("", {"start": "echo row >>/data/rows; exec sleep 999"}))
    ctl(cluster, "start", write(cluster, "db.container", "[Container]", f"Image={image}", "Volume=rows:/data", "Exec=sh /start",
                                "RunInit=yes", "[X-Fleet]", "UpdateWatchSec=1"))
    [source] = cluster.wait_active(DB)
    [target] = cluster.others_of(source)
    podman(source, "run", "-d", "--name=other", "--init", "--network=none", "-v", "rows:/data", image, "sleep", "999")
    print(ctl(cluster, "move", DB, status=1, says="libpod-"))
    assert cluster.where_truly(DB) == [source]
    podman(source, "rm", "-f", "-t0", "other")
    ctl(cluster, "move", DB)
    ctl(cluster, "stop", DB)
    rows = "/var/lib/containers/storage/volumes/rows/_data/rows"
    sh(target, "mv $0 /root", rows)
    print(ctl(cluster, *CLEAN, status=1, says="may be the only one"))
    sh(target, "mv /root/rows $0", rows)
    ctl(cluster, *CLEAN, says="deleted the old copy")


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_a_target_that_cannot_start_the_unit_is_refused(cluster: Cluster) -> None:
    for host in cluster.hosts:
        sh(host, "useradd dba; groupadd dbas; touch /etc/db.env; mkdir /opt/db")
    source, target = start_db(cluster, "User=dba", "Group=dbas", "EnvironmentFile=/etc/db.env", "EnvironmentFile=-/etc/none",
                              "WorkingDirectory=/opt/db", "ExecStartPre=/bin/mkdir -p /var/lib/db/logs")
    pid = source.main_pid(DB)
    for harm, repair, reason in (("mv /usr/local/bin/db /root", "mv /root/db /usr/local/bin", "the program /usr/local/bin/db"),
                                 ("userdel dba", "useradd dba", "the user dba"),
                                 ("groupdel dbas", "groupadd dbas", "the group dbas"),
                                 ("rmdir /opt/db", "mkdir /opt/db", "the path /opt/db"),
                                 ("rm /etc/db.env", "touch /etc/db.env", "the path /etc/db.env")):
        sh(target, harm)
        for command in (["move", "--dry-run", DB], ["move", DB], ["drain", "--with-state", source.name]):
            print(ctl(cluster, *command, status=1, says=reason))
        sh(target, repair)
    assert source.main_pid(DB) == pid

    # A preparation may bring the program, so the check comes after it.
    sh(target, "mv /usr/local/bin/db /root")
    sh(source, "cp -p /usr/local/bin/db /root")
    for preparation, status in (("true", 1), ("cp -u /root/db /usr/local/bin", 0)):
        ctl(cluster, "apply", write(cluster, DB, *UNIT, "[X-Fleet]", "UpdateWatchSec=0", f"ExecPrepare=/bin/{preparation}"))
        pid = source.main_pid(DB)
        ctl(cluster, "move", DB, status=status, says="the program /usr/local/bin/db" if status else "launched")
        assert (source.main_pid(DB) == pid) == (status == 1)


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_a_target_that_cannot_start_the_container_is_refused(cluster: Cluster) -> None:
    image = give_podman(cluster).push("plain:1", Image(""))
    paths = ("/etc/db.conf", "/etc/db.key", "/etc/db.env", "/etc/podman.env")
    for host in cluster.hosts:
        host.run(["touch", *paths])
    ctl(cluster, "start", write(
        cluster, "db.container", "[Container]", f"Image={image}", "Volume=rows:/data", "Volume=/etc/db.conf:/conf:ro",
        "Mount=type=bind,src=/etc/db.key,dst=/key,ro", "EnvironmentFile=/etc/db.env", "Volume=/var/cache/db:/cache:ro",
        "[Service]", "EnvironmentFile=/etc/podman.env", "CacheDirectory=db", "[X-Fleet]", "UpdateWatchSec=0"))
    [source] = cluster.wait_active(DB)
    [target] = cluster.others_of(source)
    pid = source.main_pid(DB)
    target.run(["rm", *paths])
    said = ctl(cluster, "move", DB, status=1)
    assert source.main_pid(DB) == pid and all(f"the path {path}" in said for path in paths), said
    target.run(["touch", *paths])
    ctl(cluster, "move", DB)  # systemd creates the cache directory.


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_a_move_watches_the_start(cluster: Cluster) -> None:
    source, target = start_db(cluster, "Restart=on-abort", watch_s=4)
    for end, command in (("exit 1", ["move", DB]), ("exit 0", ["move", DB]), ("kill -KILL $$", ["move", DB]),
                         ("exit 1", ["drain", "--with-state", source.name])):
        target.write("/usr/local/bin/db", f"#!/bin/sh\nsleep 2\n{end}\n", 0o755)
        said = ctl(cluster, *command, status=1, says=f"{DB} has failed on {target.name}")
        print(said)
        assert "--what=moved" not in said and "again, with all data" in said
        assert cluster.where_truly(DB) == [source]
    ctl(cluster, "move", DB, target.name, "--empty", status=1, says=f"{DB} failed on")


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_a_move_names_what_stops_with_the_unit(cluster: Cluster) -> None:
    source, target = start_db(cluster)
    pid = source.main_pid(DB)
    rest = ("[Service]", "ExecStart=/bin/sleep inf", "[X-Fleet]", "UpdateWatchSec=0")
    ctl(cluster, "cordon", target.name)
    ctl(cluster, "start", write(cluster, "app.service", "[Unit]", f"BindsTo={DB}", f"After={DB}", *rest))
    ctl(cluster, "uncordon", target.name)
    for command in (["move", "--dry-run", DB], ["move", DB, target.name], ["drain", "--with-state", source.name]):
        assert "app.service" in ctl(cluster, *command, status=1, says=f"MachineOf={DB}")
    assert source.main_pid(DB) == pid

    ctl(cluster, "apply", write(cluster, "app.service", "[Unit]", f"BindsTo={DB}", f"After={DB}", *rest, f"MachineOf={DB}"))
    start_other(source, "-p", f"Requires={DB}", "sleep", "inf")
    said = ctl(cluster, "move", DB, says="other.service")
    print(said)
    assert said.count("WARNING") == 1 and cluster.where_truly("app.service") == [target]


@lab_test(tier="long", hosts=2, deadline_s=200)
def test_a_move_leaves_a_reserve_and_counts_no_holes(cluster: Cluster) -> None:
    for host in cluster.hosts:
        sh(host, "mkdir /var/lib/small; mount -t tmpfs -o size=32m,mode=755 small /var/lib/small")
        host.systemctl("restart", "fleetd")  # The hosts of a lab do not pass new mounts on to services.
    cluster.wait_ready()
    source, target = start_db(cluster, "StateDirectory=small/db")
    pid = source.main_pid(DB)
    sh(source, "head -c 31M /dev/zero | tr '\\0' x >/var/lib/small/db/rows")
    print(ctl(cluster, "move", DB, status=1, says="must stay free"))
    assert source.main_pid(DB) == pid

    sh(source, "cd /var/lib/small/db; truncate -s 1M rows; truncate -s 100M sparse")
    ctl(cluster, "move", DB)
    total_bytes = memoryview((source.root / f"run/fleet/moves/{get(cluster, 'moves')[-1]['id']}").read_bytes()).cast("Q")[2]
    assert total_bytes == 1 << 20, total_bytes


@lab_test(tier="long", topic="upgrades", hosts=2, deadline_s=900)
def test_moves_between_versions(lab: Lab) -> None:
    cluster = Cluster(lab)
    build, cluster.build = cluster.build, previous_build(LEVEL_12)
    cluster.start()
    new, old = cluster.hosts
    ctl(cluster, "cordon", old.name)
    start_db(cluster)
    ctl(cluster, "uncordon", old.name)
    ctl(cluster, "move", DB)
    switch(cluster, new, build)
    lead_from(cluster, new)

    # The older version has put this copy aside.
    sh(new, "echo late >>$0/rows", old_copy(new))
    ctl(cluster, *CLEAN, status=1, says="has changed")
    ctl(cluster, *CLEAN, "--force")

    ctl(cluster, "move", DB, says=f"{old.name} runs an older fleet")
    sh(new, "mv /var/lib/db/rows /root")
    ctl(cluster, *CLEAN, status=1, says="may be the only one")
    sh(new, "mv /root/rows /var/lib/db")
    ctl(cluster, *CLEAN, says=f"{old.name} runs an older fleet")

    ctl(cluster, "move", DB, says=f"{old.name} runs an older fleet")
    ctl(cluster, "stop", DB)
    sh(old, "rm -r /var/lib/db")
    ctl(cluster, *CLEAN, status=1, says=f"{old.name} lacks /var/lib/db")
