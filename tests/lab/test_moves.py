# SPDX-License-Identifier: Apache-2.0
"""fleetctl move copies a unit's state. FLEET_MOVE_SCALE is the scale of pgbench: 68 makes a database of 1 GB."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from containers import Image, give_podman, podman
from fleet import TOP, Cluster, helpers_directory
from lab import Host, wait_until
from pages import Reader
from testing import NotHere, lab_test

TOPIC = "streams"
DB = "db.service"
# The tasks of protocol/move_task.h at which a test holds a move, and the unit's own stop.
PHASES = {"copy": "3", "stop": "stop", "finish": "4", "install": "6", "retire": "7"}
HOLD = '#!/bin/sh\nwhile test -e /run/hold-$1; do : >/run/held; sleep 0.1; done\n'

# Counts through mmap, and acknowledges each number outside its state. An outdated or second copy repeats a number.
COUNTER = """
import mmap, os, time
fd = os.open(os.environ["STATE_DIRECTORY"].split(":")[0] + "/count", os.O_RDWR | os.O_CREAT)
os.ftruncate(fd, 8)
count = memoryview(mmap.mmap(fd, 8)).cast("Q")
while True:
    count[0] += 1
    print(count[0], flush=True)
    time.sleep(0.1)
"""
VISITS = """
import socket
listener = socket.socket(fileno=3)
while True:
    with listener.accept()[0] as client, open("/var/lib/db/visits", "a+") as visits:
        print(socket.gethostname(), file=visits)
        visits.seek(0)
        client.sendall(visits.read().encode())
"""
ODD_FILES = """set -e; cd $0; mkdir -p empty a b locked; echo 1 >a/f; echo 2 >b/f; touch -d @5 a/f b/f; echo x >one; ln one two
echo y >'#new
line'; ln -s /etc/passwd link; mkfifo fifo; truncate -s 64M sparse; echo z >locked/setuid; echo gone >gone; echo kind >kind
chown -R 999:998 locked; chmod 4750 locked/setuid; chmod 500 locked; setfattr -n user.a -v b one; setfacl -m u:77:r sparse
python3 -S -c 'import socket; socket.socket(socket.AF_UNIX).bind("socket")'"""
# No size or mtime shows the first two of these changes.
ODD_CHANGES = """set -e; cd $0; mv a c; mv b a; mv c b; rm two; echo w >two; touch -r one two
rm gone kind; mkdir kind; echo 3 >kind/f; rmdir empty; echo 4 >empty"""
LISTING = """cd $0; find . ! -name count -printf '%p %y %U:%G %m %T@ %l\\n' -type f -printf '%p %n\\n' -exec cksum {} + | sort
getfattr -d -m - one sparse"""


def sh(host: Host, script: str, *arguments: str) -> str:
    return host.run(["sh", "-c", script, *arguments], timeout=600).stdout


def ctl(cluster: Cluster, *arguments: str, status: int = 0, says: str = "") -> str:
    result = cluster.ctl(next(host for host in cluster.hosts if host.is_up), *arguments, check=False, timeout=600)
    assert result.returncode == status and says in result.stdout + result.stderr, result
    return result.stdout + result.stderr


def write(cluster: Cluster, name: str, *lines: str) -> str:
    cluster.hosts[0].write(f"/root/{name}", "\n".join([*lines, ""]))
    return f"/root/{name}"


def get(cluster: Cluster, path: str) -> Any:
    host = next(host for host in cluster.hosts if host.is_up)
    text = host.run(["curl", "-s", "--unix-socket", "/run/fleet.sock", f"http://fleet/fleet/v1/{path}"], check=False).stdout
    return json.loads(text or "{}").get(path)


def acknowledged(host: Host) -> list[int]:
    path = host.root / "var/log/counted"
    return [int(word) for word in path.read_text().split()] if path.exists() else []


def settle(cluster: Cluster) -> Host:
    """Waits for the end of all moves. The counter must run once, and must have lost no number. Returns its host."""
    wait_until(lambda: get(cluster, "moves"), 90, "the moves to end",
               accept=lambda moves: moves is not None and all(move["phase"] in ("done", "failed") for move in moves))
    [home] = wait_until(lambda: cluster.where_truly(DB), 20, "the counter to run")
    before = len(acknowledged(home))
    wait_until(lambda: len(acknowledged(home)) > before, 30, "the counter to count")
    numbers = [number for host in cluster.hosts for number in acknowledged(host)]
    assert len(numbers) == len(set(numbers)), numbers
    return home


def let_tasks_be_held(cluster: Cluster) -> None:
    program = f"{helpers_directory(cluster.build)}/fleet-move"
    for host in cluster.hosts:
        host.write("/usr/local/bin/hold", HOLD, 0o755)
        host.run(["mv", program, f"{program}.real"])
        host.write(program, f'{HOLD}exec $0.real "$@"\n', 0o755)


def start_counter(cluster: Cluster, *lines: str) -> Host:
    let_tasks_be_held(cluster)
    for host in cluster.hosts:
        host.write("/usr/local/bin/counter.py", COUNTER)
    ctl(cluster, "start", write(cluster, DB, "[Service]", "ExecStart=/usr/bin/python3 -S /usr/local/bin/counter.py",
                                "ExecStop=+/usr/local/bin/hold stop", "StandardOutput=append:/var/log/counted", *lines,
                                "[X-Fleet]", "UpdateWatchSec=1"))
    wait_until(lambda: get(cluster, "homes")[0].get("directories"), 30, "the home to know its directories")
    return settle(cluster)


def hold_move(cluster: Cluster, target: Host, phase: str) -> None:
    for host in cluster.hosts:
        (host.root / "run/held").unlink(missing_ok=True)
        (host.root / f"run/hold-{PHASES[phase]}").touch()
    ctl(cluster, "move", "--no-block", DB, target.name)
    wait_until(lambda: any((host.root / "run/held").exists() for host in cluster.hosts) or get(cluster, "moves")[-1], 60,
               f"the phase {phase}", accept=lambda seen: seen is True)


def release(cluster: Cluster) -> None:
    for path in [path for host in cluster.hosts if host.is_up for path in host.root.glob("run/hold-*")]:
        path.unlink()


def leftovers(cluster: Cluster, directory: str = "var/lib") -> list[str]:
    return [f"{host.name}:{path.name}" for host in cluster.hosts for path in (host.root / directory).glob(".fleet-move-*")]


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_every_kind_of_file_moves_there_and_back(cluster: Cluster) -> None:
    source = start_counter(cluster, "StateDirectory=db db/inner")
    [target] = cluster.others_of(source)
    ctl(cluster, "start", write(cluster, "side.service", "[Service]", "DynamicUser=yes", "StateDirectory=side/car",
                                "ExecStart=/bin/sh -c 'hostname >>/var/lib/side/car/log; exec sleep 999'",
                                "[X-Fleet]", f"MachineOf={DB}", "ExecPrepare=/bin/true"))
    ctl(cluster, "load", write(cluster, "dump.service", "[Service]", "Type=oneshot", "ExecStart=/bin/true", "StateDirectory=db"))
    ctl(cluster, "start", write(cluster, "dump.timer", "[Timer]", "OnCalendar=yearly"))
    sh(source, ODD_FILES, "/var/lib/db")
    hold_move(cluster, target, "stop")
    sh(source, ODD_CHANGES, "/var/lib/db")
    expected = sh(source, LISTING, "/var/lib/db")
    release(cluster)
    assert settle(cluster) is target, get(cluster, "moves")
    assert sh(target, LISTING, "/var/lib/db") == expected, (sh(target, LISTING, "/var/lib/db"), expected)
    assert (target.root / "var/lib/db/sparse").stat().st_blocks < 100
    assert cluster.wait_active("dump.timer") == cluster.wait_active("side.service") == [target]
    ctl(cluster, "move", DB, source.name, "--copied", status=1, says="lacks the state")

    print(ctl(cluster, "drain", "--with-state", "--dry-run", target.name, says="would move"))
    print(ctl(cluster, "drain", "--with-state", target.name, says="drained"))
    assert settle(cluster) is source and sh(source, LISTING, "/var/lib/db") == expected
    wait_until(lambda: source.read("/var/lib/private/side/car/log").split(), 10, "the log of three starts",
               accept=lambda names: names == [source.name, target.name, source.name])
    assert len(leftovers(cluster)) == 2, leftovers(cluster)
    assert ctl(cluster, "clean", "--what=moved", DB).count("deleted the old copy") == 2
    assert not leftovers(cluster) + leftovers(cluster, "var/lib/private/side") and sh(source, LISTING, "/var/lib/db") == expected

    ctl(cluster, "undrain", target.name)
    ctl(cluster, "stop", DB)
    ctl(cluster, "move", DB)
    assert not cluster.where_truly(DB)
    ctl(cluster, "start", DB)
    assert settle(cluster) is target

    sh(target, "rm /var/lib/db/sparse")
    hold_move(cluster, source, "finish")
    sh(target, f"touch /run/fleet/moves/{get(cluster, 'moves')[-1]['id']}.0.overwrite")  # As after a slow comparison.
    release(cluster)
    assert settle(cluster) is source


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_a_refused_or_cancelled_move_leaves_the_unit_at_home(cluster: Cluster) -> None:
    source = start_counter(cluster, "StateDirectory=db", "[X-Fleet]", "ExecPrepare=/bin/test ! -e /run/unfit")
    [target] = cluster.others_of(source)
    pid = source.main_pid(DB)
    for host, harm, repair, reason in (
            (target, "mv /usr/bin/rsync /root", "mv /root/rsync /usr/bin", f"{target.name}: rsync is not installed"),
            (target, "mkdir -p /var/lib/db/old", "rm -r /var/lib/db", "already has data"),
            (target, "mkdir /var/lib/db; mount -t tmpfs x /var/lib/db", "umount /var/lib/db", "mount point"),
            (source, "mkdir /var/lib/db/m; mount -t tmpfs x /var/lib/db/m", "umount /var/lib/db/m", "is a mount below"),
            (target, "touch /run/unfit", "rm /run/unfit", "cannot prepare"),
            (source, "mknod /var/lib/db/null c 1 3", "rm /var/lib/db/null", "mknod")):
        sh(host, harm)
        print(ctl(cluster, "move", DB, status=1, says=reason))
        sh(host, repair)
    assert source.main_pid(DB) == pid
    for phase in ("copy", "finish"):
        hold_move(cluster, target, phase)
        if phase == "finish":
            wait_until(lambda: get(cluster, "moves")[-1].get("totalBytes") == 8, 10, "the progress of the last pass")
        ctl(cluster, "apply", write(cluster, f"new/{DB}", "[Service]", "ExecStart=/bin/true"), status=1, says="is being moved")
        ctl(cluster, "move", DB, target.name, "--empty", status=1, says="is being moved")
        ctl(cluster, "move", "--cancel", DB)
        assert cluster.where_truly(DB) == [source] and (source.main_pid(DB) == pid) == (phase == "copy")
        release(cluster)
    source.run(["systemd-run", "--unit=writer", "sh", "-c", "while sleep 0.01; do echo >>/var/lib/db/log; done"])
    ctl(cluster, "move", DB, status=1, says="has changed although the unit was stopped")
    assert settle(cluster) is source and not leftovers(cluster) and not (target.root / "var/lib/db").exists()


@lab_test(tier="long", hosts=2, deadline_s=120)
def test_the_last_pass_reads_only_changed_files_and_finds_all(cluster: Cluster) -> None:
    """Unlike the root of a host, this directory is on a real file system, where time stamps can show the counter's writes."""
    data = "/var/lib/containers/db"
    source = start_counter(cluster, "StateDirectory=containers/db")
    [target] = cluster.others_of(source)
    sh(source, ODD_FILES, data)
    wait_until(lambda: time.time() > (source.root / data[1:]).stat().st_ctime + 3, 10, "the files to count as old")
    hold_move(cluster, target, "stop")
    move = get(cluster, "moves")[-1]["id"]
    sh(source, ODD_CHANGES, data)
    expected, before = sh(source, LISTING, data), len(acknowledged(source))
    wait_until(lambda: len(acknowledged(source)) > before, 10, "a write after the first copy")
    release(cluster)
    assert settle(cluster) is target and sh(target, LISTING, data) == expected
    _, _, total_bytes, *_ = memoryview((source.root / f"run/fleet/moves/{move}").read_bytes()).cast("Q")
    assert 0 < total_bytes < 100, total_bytes


@lab_test(tier="long", hosts=2, deadline_s=200)
def test_a_renamed_file_and_an_earlier_directory_arrive(cluster: Cluster) -> None:
    source = start_counter(cluster, "StateDirectory=db")
    [target] = cluster.others_of(source)
    ctl(cluster, "apply", write(cluster, DB, "[Service]", "ExecStart=/bin/sleep inf", "StateDirectory=new",
                                "ExecStop=/usr/local/bin/hold stop"))
    sh(source, "cd /var/lib/new; mkdir log; head -c 5M /dev/urandom >log/1; touch -d @5 log/1")
    hold_move(cluster, target, "stop")
    with next(target.root.glob("var/lib/.fleet-move-*-new/partial/log/1")).open("rb") as first_copy:
        sh(source, "cd /var/lib/new/log; mv 1 2; echo changed 1<>2; touch -d @5 2")
        expected = (source.root / "var/lib/new/log/2").read_bytes()
        release(cluster)
        wait_until(lambda: get(cluster, "moves")[-1], 60, "the end", accept=lambda move: move["phase"] == "done")
        assert first_copy.read() == expected and sh(target, "ls /var/lib/new/log") == "2\n"
    ctl(cluster, "rollback", "--force", DB)
    assert settle(cluster) is target


@lab_test(tier="long", hosts=2, deadline_s=200)
def test_a_process_outlives_its_unit(cluster: Cluster) -> None:
    cluster.ctl(cluster.hosts[0], "start", write(
        cluster, DB, "[Service]", "StateDirectory=db", "KillMode=process",
        "ExecStart=/bin/sh -c '(echo >>/run/began; until test -e /run/end; do sleep 0.1; done; echo late >>/var/lib/db/log) & "
        "exec sleep inf'"))
    [source] = cluster.wait_active(DB)
    [target] = cluster.others_of(source)
    ctl(cluster, "move", DB, status=1, says="has outlived db.service")
    assert cluster.where_truly(DB) == [source]
    wait_until(lambda: source.read("/run/began") == "\n\n", 30, "the second start to fork its process")
    ctl(cluster, "unload", DB)
    source.systemctl("daemon-reload")
    ctl(cluster, "move", DB, status=1, says="has outlived db.service")
    source.write("/run/end", "")
    ctl(cluster, "move", DB)
    assert target.read("/var/lib/db/log") == "late\nlate\n"


@lab_test(tier="long", hosts=2, deadline_s=200)
def test_a_run_begins_as_its_timer_stops(cluster: Cluster) -> None:
    source = start_counter(cluster, "StateDirectory=db")
    [target] = cluster.others_of(source)
    ctl(cluster, "load", write(cluster, "dump.service", "[Service]", "Type=oneshot", "StateDirectory=db",
                               "ExecStart=/usr/local/bin/hold dump", "ExecStart=/bin/touch /var/lib/db/dumped"))
    ctl(cluster, "start", write(cluster, "dump.timer", "[Timer]", "OnCalendar=yearly"))
    source.write("/run/hold-dump", "")
    source.run(["systemd-run", "-p", "PartOf=dump.timer", "-p", "After=dump.timer",
                "-p", "ExecStop=/bin/systemctl start --no-block --job-mode=ignore-dependencies dump.service", "sleep", "inf"])
    ctl(cluster, "move", "--no-block", DB)
    wait_until(lambda: get(cluster, "moves")[-1], 60, "the move to wait",
               accept=lambda move: move["phase"] == "stopping" and "the run of dump.service" in move["status"])
    assert cluster.where_truly(DB) == [source]
    release(cluster)
    assert settle(cluster) is target and (target.root / "var/lib/db/dumped").exists()
    assert cluster.wait_active("dump.timer") == [target]


@lab_test(tier="long", hosts=2, deadline_s=200, conf={"feature_level": "11"})
def test_a_socket_activated_service_moves_after_an_upgrade(cluster: Cluster) -> None:
    def visit(host: Host) -> list[str]:
        return host.run(["bash", "-c", "cat </dev/tcp/127.0.0.1/7000"]).stdout.split()

    for host in cluster.hosts:
        host.write("/usr/local/bin/visits.py", VISITS)
    ctl(cluster, "load", write(cluster, DB, "[Service]", "StateDirectory=db",
                               "ExecStart=/usr/bin/python3 /usr/local/bin/visits.py"))
    ctl(cluster, "start", write(cluster, "db.socket", "[Socket]", "ListenStream=127.0.0.1:7000", "[X-Fleet]", f"MachineOf={DB}"))
    [source] = cluster.wait_active("db.socket")
    [target] = cluster.others_of(source)
    assert visit(source) == [source.name]
    wait_until(lambda: get(cluster, "homes"), 30, "the home")
    for host in cluster.hosts:
        ctl(cluster, "move", DB, status=1, says="when all hosts run fleet 3.0")
        cluster.configure(host, {"feature_level": None})
        host.systemctl("restart", "fleetd")
        cluster.wait_ready()
    wait_until(lambda: cluster.ctl(source, "move", "--dry-run", DB, check=False).returncode == 0, 60, "the new feature level")
    ctl(cluster, "move", DB)
    assert cluster.where_truly("db.socket") == [target] and not cluster.where_truly(DB)
    assert visit(target) == [source.name, target.name]


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_a_pod_moves_with_all_its_volumes(cluster: Cluster) -> None:
    image = give_podman(cluster).push("plain:1", Image("", {"start": "echo start >>/data/log; exec sleep 999"}))
    write(cluster, "blog/blog.pod", "[Pod]")
    for name in ("db", "web"):
        write(cluster, f"blog/{name}.container", "[Container]", f"Image={image}", "Pod=blog.pod", f"Volume={name}:/data",
              "Exec=sh /start", "RunInit=yes")
    ctl(cluster, "apply", "/root/blog/")
    [home] = cluster.wait_active(DB)
    for starts, unit in ((2, DB), (3, "web.service")):
        [home] = cluster.others_of(home)
        ctl(cluster, "move", unit)
        assert [cluster.where_truly(name) for name in (DB, "web.service", "blog-pod.service")] == [[home]] * 3
        wait_until(lambda: sh(home, "cat /var/lib/containers/storage/volumes/*/_data/log"), 10, "the logs of all starts",
                   accept=lambda text: text == "start\n" * 2 * starts)


@lab_test(tier="long", hosts=2, deadline_s=120)
def test_rsync_sees_only_its_directory(cluster: Cluster) -> None:
    [target] = cluster.others_of(start_counter(cluster, "StateDirectory=db"))
    target.write("/usr/local/bin/rsync", """#!/bin/sh
test "$1" = --server || exit 0
echo sees $(ls / /etc | grep -E 'var|run|root|shadow') $(for d in / /usr /data /proc/sys/kernel/hostname; do
    test -w $d && echo $d; done) $(grep -c eth /proc/net/dev) $(grep CapEff /proc/self/status) >&2
exit 1
""", 0o755)
    ctl(cluster, "move", DB, status=1, says="sees /data 0 CapEff: 000000008000001b")


def start_on_worker(cluster: Cluster, start: Callable[[], object]) -> tuple[Host, Host]:
    """Returns the voter, and the untrusted worker on which 'start' has placed its unit."""
    voter, worker = cluster.hosts
    for arguments in (["promote", voter.name], ["demote", worker.name], ["set", "host_role=none"], ["cordon", voter.name]):
        ctl(cluster, *arguments)
    start()
    ctl(cluster, "uncordon", voter.name)
    return voter, worker


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_privileged_files_of_a_worker_stay_there(cluster: Cluster) -> None:
    for host in cluster.hosts:
        host.write("/run/at-stop", "")
    voter, worker = start_on_worker(cluster, lambda: start_counter(
        cluster, "StateDirectory=db other", "ExecStopPost=/bin/sh /run/at-stop",
        "[X-Fleet]", "ExecPrepare=/usr/local/bin/hold prepare"))
    pid = worker.main_pid(DB)
    for harm, reason in (("install -m 4755 /dev/null $0", "x (set-uid)"), ("install -m 2750 /dev/null $0", "x (set-gid)"),
                         ("touch $0; setcap cap_setuid=ep $0", "x (capabilities)")):
        sh(worker, harm, "/var/lib/db/x")
        for command in (["move", DB], ["move", "--dry-run", DB], ["drain", "--with-state", worker.name]):
            assert "--allow-setuid" in ctl(cluster, *command, status=1, says=reason)
        sh(worker, "rm /var/lib/db/x")
    sh(worker, "mknod /var/lib/db/x c 1 3")
    ctl(cluster, "move", DB, status=1, says="mknod")
    sh(worker, "rm /var/lib/db/x")

    # The source's own check has passed, so only the target can find these files: during the first copy, and at the stop.
    for directory in ("db", "other"):
        sh(voter, "touch /run/hold-prepare")
        ctl(cluster, "move", "--no-block", DB)
        sh(worker, "install -D -m 4755 /dev/null $0/deep/early", f"/var/lib/{directory}")
        release(cluster)
        assert settle(cluster) is worker and "deep/early (set-uid)" in get(cluster, "moves")[-1]["reason"], get(cluster, "moves")
        sh(worker, "rm $0/deep/early", f"/var/lib/{directory}")
    assert worker.main_pid(DB) == pid
    worker.write("/run/at-stop", "install -m 4755 /dev/null /var/lib/db/late")
    ctl(cluster, "move", DB, status=1, says=f"{voter.name}: /var/lib/db: its home is not a trusted machine")
    assert settle(cluster) is worker and not leftovers(cluster) and not (voter.root / "var/lib/db/late").exists()

    # An administrator's word, and a trusted source.
    ctl(cluster, "move", "--allow-setuid", DB)
    assert settle(cluster) is voter and sh(voter, "stat -c %a /var/lib/db/late") == "4755\n"
    assert "with --allow-setuid" in ctl(cluster, "events")
    ctl(cluster, "move", DB)
    assert settle(cluster) is worker

    sh(worker, "cd /var/lib/db; rm late; : >/run/at-stop; ln -s /bin/su; "
               "mkdir -m 3775 shared; install -m 2664 /dev/null shared/text")
    ctl(cluster, "drain", "--with-state", worker.name)
    assert settle(cluster) is voter and sh(voter, "cd /var/lib/db; stat -c %a shared shared/text") == "3775\n2664\n"


@lab_test(tier="long", hosts=2, deadline_s=200, conf={"feature_level": "12"})
def test_privileged_files_are_refused_during_an_upgrade(cluster: Cluster) -> None:
    _, worker = start_on_worker(cluster, lambda: start_counter(cluster, "StateDirectory=db"))
    sh(worker, "install -m 4755 /dev/null /var/lib/db/x")
    ctl(cluster, "move", DB, status=1, says="x (set-uid)")
    ctl(cluster, "move", "--allow-setuid", "--dry-run", DB, status=1, says="3.1.0 or newer")


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_privileged_files_in_a_volume_stay_on_a_worker(cluster: Cluster) -> None:
    image = give_podman(cluster).push("db:1", Image("db"))
    unit = write(cluster, "db.container", "[Container]", f"Image={image}", "Volume=data:/data")
    voter, worker = start_on_worker(cluster, lambda: ctl(cluster, "start", unit))
    podman(worker, "exec", "systemd-db", "sh", "-c", "touch /data/x; chmod 4755 /data/x")
    ctl(cluster, "move", DB, status=1, says="x (set-uid)")
    assert cluster.where_truly(DB) == [worker]
    ctl(cluster, "move", "--allow-setuid", DB)
    assert podman(voter, "exec", "systemd-db", "stat", "-c", "%a", "/data/x") == "4755"


def in_each_phase(cluster: Cluster, fault: Callable[[Host, Host], None], directory: str = "db",
                  phases: Iterable[str] = PHASES) -> list[str]:
    """Causes the fault in one move for each phase. Returns the phases whose moves have succeeded all the same."""
    source = start_counter(cluster, f"StateDirectory={directory}")
    succeeded = []
    for phase in phases:
        target = cluster.others_of(source)[-1]
        hold_move(cluster, target, phase)
        fault(source, target)
        release(cluster)
        cluster.wait_ready()
        source = settle(cluster)
        move = get(cluster, "moves")[-1]
        print(phase, move["phase"], move.get("reason"))
        assert (source is target) == (move["phase"] == "done") == ("reason" not in move), move
        assert [host for host in cluster.hosts if (host.root / "var/lib" / directory).exists()] == [source]
        succeeded += [phase] * (source is target)
    return succeeded


@lab_test(tier="long", hosts=3, deadline_s=400)
def test_the_leader_is_killed_in_each_phase(cluster: Cluster) -> None:
    def kill(source: Host, target: Host) -> None:
        cluster.wait_leader().systemctl("kill", "--signal=KILL", "fleetd")

    cluster.wait_voters(3)
    assert {"copy", "install", "retire"} <= set(in_each_phase(cluster, kill))


def cut_power(cluster: Cluster, host: Host) -> None:
    host.power_cut()
    release(cluster)
    wait_until(lambda: cluster.state_of(host) == "lost", 60, f"{host.name} to be lost")
    wait_until(lambda: cluster.where_truly(DB) or host.name in ctl(cluster, "explain", DB).splitlines()[0], 60,
               "the unit to run, or to name the machine that it waits for")
    host.boot()


@lab_test(tier="ci", hosts=3, deadline_s=300)
def test_the_target_loses_power_before_it_installs_the_copy(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    assert in_each_phase(cluster, lambda source, target: cut_power(cluster, target), phases=["install"]) == ["install"]


@lab_test(tier="long", hosts=3, deadline_s=600)
def test_the_source_loses_power_in_each_phase(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    assert in_each_phase(cluster, lambda source, target: cut_power(cluster, source))[-2:] == ["install", "retire"]


@lab_test(tier="long", hosts=3, deadline_s=600)
def test_the_target_loses_power_in_each_phase(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    assert in_each_phase(cluster, lambda source, target: cut_power(cluster, target))[-2:] == ["install", "retire"]


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_the_disk_of_the_target_fills_in_each_phase(cluster: Cluster) -> None:
    """On tmpfs, no time stamp shows the counter's writes."""
    def fill(source: Host, target: Host) -> None:
        sh(source, "head -c 100000 /dev/urandom >>/var/lib/small/db/more")
        sh(target, "! cat /dev/zero >/var/lib/small/filler")
        release(cluster)
        assert settle(cluster) is target or "space" in get(cluster, "moves")[-1]["reason"]
        sh(target, "rm /var/lib/small/filler")

    for host in cluster.hosts:
        sh(host, "mkdir /var/lib/small; mount -t tmpfs -o size=4m,mode=755 small /var/lib/small")
        host.systemctl("restart", "fleetd")  # The hosts of a lab do not pass new mounts on to services.
    cluster.wait_ready()
    assert in_each_phase(cluster, fill, "small/db") == ["install", "retire"]


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_a_backup_from_each_phase_is_restored_after_a_move_back(cluster: Cluster) -> None:
    """The restored move must touch no current data. A committed one names the outdated home, so the user has to choose."""
    first, second = cluster.hosts
    source = start_counter(cluster, "StateDirectory=db")
    [target] = cluster.others_of(source)
    for phase in ("copy", "finish", "install", "retire"):
        hold_move(cluster, target, phase)
        ctl(cluster, "backup", f"/root/{phase}")
        release(cluster)
        assert settle(cluster) is target
        ctl(cluster, "move", DB)
        for host in cluster.hosts:
            sh(host, "systemctl stop fleetd; rm -rf /var/lib/fleet/*")
            cluster.configure(host, {"bootstrap": None, "join": None})
        first.run(["fleetd", "--restore", f"/root/{phase}"])
        for host in cluster.hosts:
            host.systemctl("start", "fleetd")
        cluster.ctl(second, "join", first.ip, "--token-file=-", input=wait_until(
            lambda: cluster.ctl(first, "join-token").stdout, 30, "a token"))
        if phase in ("install", "retire"):
            wait_until(lambda: ctl(cluster, "explain", DB), 30, "the reason",
                       accept=lambda text: "has used the data since" in text)
            ctl(cluster, "move", DB, source.name, "--copied")
        assert settle(cluster) is source


@lab_test(tier="story", pages=["moving.md"], hosts=2)
def test_the_guide(cluster: Cluster) -> None:
    Reader(cluster, TOP / "docs/guide/moving.md").follow()


# ---- PostgreSQL ----

def postgres_script(data: str) -> str:
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"), default=None)
    if programs is None:
        raise NotHere("PostgreSQL is missing: tools/setup long")
    return (f"export PGDATA={data}; test -e $PGDATA/PG_VERSION || {{ {programs}/initdb -N -U postgres --no-locale >/dev/null\n"
            f"echo 'host all all all trust' >>$PGDATA/pg_hba.conf; }}; exec {programs}/postgres -h '*' -k ''\n")


def move_under_pgbench(cluster: Cluster, data: str) -> Host:
    def sql(host: Host, query: str) -> str:
        return host.run(["psql", "-h", host.ip, "-U", "postgres", "-Atc", query], check=False, timeout=120).stdout.strip()

    def logged_at(host: Host, text: str) -> float:
        lines = sh(host, f"journalctl -o short-unix _PID=1 UNIT={DB}").splitlines()
        return next(float(line.split()[0]) for line in lines if text in line)

    [source] = cluster.wait_active(DB)
    [target] = cluster.others_of(source)
    bench = f"cd /root; PGDATABASE=postgres pgbench -h {source.ip} -U postgres"
    owners = f"cd {data}; find . -maxdepth 1 -printf '%p %U:%G %m\\n' | sort"
    wait_until(lambda: sql(source, "select 1"), 120, "the database")
    sh(target, f"{bench} -q -i -I dtGvp -s {os.environ.get('FLEET_MOVE_SCALE', '1')}")
    expected = sh(source, owners)
    load = target.popen(["sh", "-c", f"{bench} -n -T 900 -l >/dev/null 2>&1"])
    wait_until(lambda: int(sql(source, "select count(*) from pgbench_history")) > 0, 30, "the load")
    print(ctl(cluster, "move", "db", target.name))
    load.wait(30)
    committed = int(sh(target, "cat /root/pgbench_log.* | wc -l"))
    found = int(wait_until(lambda: sql(target, "select count(*) from pgbench_history"), 120, "the database"))
    assert 0 < committed <= found <= committed + 1, (committed, found)
    assert sql(target, "select (select sum(abalance) from pgbench_accounts) = sum(delta) from pgbench_history") == "t"
    assert sh(target, owners) == expected
    print(f"{committed} transactions; down for {logged_at(target, ': Start') - logged_at(source, ': Stopped'):.1f} s")
    return source


@lab_test(tier="long", hosts=2, deadline_s=900)
def test_postgresql_moves_as_a_service(cluster: Cluster) -> None:
    for host in cluster.hosts:
        host.write("/usr/local/bin/database", postgres_script("/var/lib/pg"))
    ctl(cluster, "start", write(cluster, DB, "[Service]", "User=nobody", "StateDirectory=pg", "StateDirectoryMode=0700",
                                "ExecStart=/bin/sh /usr/local/bin/database", "KillSignal=SIGINT", "KillMode=mixed"))
    move_under_pgbench(cluster, "/var/lib/pg")


@lab_test(tier="long", hosts=2, deadline_s=900)
def test_postgresql_moves_as_a_container(cluster: Cluster) -> None:
    files = {"database": postgres_script("/data"), "etc/passwd": "pg:x:999:999::/:\n"}
    config = {"User": "999", "Cmd": ["sh", "/database"], "StopSignal": "SIGINT"}
    image = give_podman(cluster).push("db:1", Image("", files, config))
    write(cluster, "spare.volume", "[Volume]")
    ctl(cluster, "start", write(cluster, "db.container", "[Container]", f"Image={image}", "Network=host", "Volume=rows:/data",
                                "Volume=spare.volume:/spare",
                                *(f"Volume={path}:{path}:ro" for path in ("/usr", "/lib", "/lib64") if os.path.exists(path))))
    volumes = "var/lib/containers/storage/volumes"
    source = move_under_pgbench(cluster, f"/{volumes}/rows/_data")
    assert podman(source, "volume", "ls", "-q") == ""
    ctl(cluster, "move", "db", source.name)
    assert len(leftovers(cluster, volumes)) == 2
    ctl(cluster, "clean", "--what=moved", "db")
    assert not leftovers(cluster, volumes) and cluster.where_truly(DB) == [source]
