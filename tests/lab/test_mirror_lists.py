# SPDX-License-Identifier: Apache-2.0
"""The rounds of a large tree visit only what has changed, and each copy still equals the frozen original."""

from __future__ import annotations

import ctypes
import os
import shutil
import struct
import subprocess
import sys
import time
from collections.abc import Callable

from fleet import Cluster, helpers_directory
from lab import Host, wait_until
from test_mirror_data import EXAMINE, SOUND, start, stop, task, unit
from test_mirror_shutdowns import shut_down
from test_mirrors import AUTOMATIC, check_failover, complete_slot, copies, moment, start_ledger, wait_rounds
from test_moves import DB, ctl, sh
from testing import NotHere, lab_test

TOPIC = "streams"
LOOK = 13
IN_OPEN_AND_CLOSE, EVENT_SIZE = 0x30, 16
NAME = "containers/db"  # It is on no overlay.
DATA = f"/var/lib/{NAME}"
SEED = os.environ.get("SEED", "1")
SLOTS = "/var/lib/containers/.fleet-move-*/[01]"
NOTE_OFFSETS = {"verify_ms": 152, "listed_max": 160, "listed_count": 168, "compare_ms": 184}  # In struct slots_note.
COMPARISON_S = 7200
LISTING = r"""cd $0; find . -printf '%p %y %U:%G %m %T@ %l\n' -type f -exec cksum {} + | cat -v | sort
getfattr -Rhd . | paste - - -"""

# Most changes hit a file that has long been unchanged, so only a hint can bring it into the pause.
WRITER = """
import contextlib, mmap, os, random, signal, sys, time
os.chdir(os.environ["STATE_DIRECTORY"])
random.seed(sys.argv[1])
def fill(path):
    with open(path, "wb") as file:
        file.write(random.randbytes(8))
def mapped(path):
    with open(path, "r+b") as file:
        return mmap.mmap(file.fileno(), 0)
def poke(page):
    page[:] = random.randbytes(8)
def any_directory():
    return f"d{random.randrange(110)}" + random.choice(["", "", "", "/sub"])
def any_file():
    return f"{any_directory()}/{random.randrange(30)}"
def by_brief_link():
    os.link(any_file(), "../brief")
    poke(mapped("../brief"))
    os.unlink("../brief")
for d in range(100):
    os.mkdir(f"d{d}")
    for n in range(25):
        fill(f"d{d}/{n}")
    os.link(f"d{d}/0", f"../link{d}")
pages = [mapped(f"d{d}/{n}") for d in range(100) for n in (1, 2)]
changes = [lambda: poke(random.choice(pages)), lambda: poke(mapped(any_file())), lambda: fill(f"../link{random.randrange(100)}"),
           by_brief_link, lambda: fill(any_file()), lambda: os.unlink(any_file()), lambda: os.rename(any_file(), any_file()),
           lambda: os.rename(any_directory(), any_directory()), lambda: os.mkdir(any_file()),
           lambda: os.chmod(any_directory(), 0o700 | random.randrange(64)), lambda: os.setxattr(any_file(), "user.a", b"1")]
open("/run/filled", "w").close()
signal.raise_signal(signal.SIGSTOP)
while True:
    with contextlib.suppress(OSError):
        random.choice(changes)()
    time.sleep(0.01)
"""
# A round waits for /run/step, and runs that script first.
SENDER = """#!/bin/sh
test $1 = 11 || exec $0.real "$@"
until test -e /run/step; do : >/run/waits; sleep 0.1; done
sh /run/step </dev/null >/dev/null; rm -f /run/waits /run/step
PATH=/usr/local/shim:$PATH $0.real "$@" 2>/run/error
"""
# It reads its note only when the sender has begun.
RECEIVER = """#!/bin/bash
test $1 = 12 && until read -t 0; do sleep 0.1; done
exec $0.real "$@"
"""
# The round starts its guard just before the pause. The writer stays stopped afterwards, so the data stays as it was frozen.
GUARD = """#!/bin/sh
test -e /run/overflow && rm /run/overflow && python3 -c 'import os
os.chdir("/var/lib/containers")
for n in range(int(open("/proc/sys/fs/fanotify/max_queued_events").read()) + 1):
    os.link("link0", f"flood{n}"); os.unlink(f"flood{n}")'
sleep 0.2; systemctl kill --signal=STOP db
exec /usr/bin/systemd-run "$@"
"""
ODD_CHANGES = (r"""mkdir -p n/1/2/3; cd n; touch -- "$(printf 'a\nb')" '[*]?' '#x' ';y' ' ' -r "$(printf '\377')" 1/2/3/f""",
               "cd n; rm '[*]?'; mv 1 2; mkdir 1; echo a >1/f; echo b >g; touch -r 1/f g; sleep 3",
               "cd n; mv g t; mv 1/f g; mv t 1/f; mv 2 ../../away", "mv n N; mv ../away N/2")
RESUME = "systemctl kill --signal=CONT db"


def mount_disk(host: Host, kind: str, size_mb: int, *options: str) -> None:
    """The loop device goes with the host's mounts."""
    if shutil.which(f"mkfs.{kind}") is None:
        raise NotHere(f"mkfs.{kind} is missing")
    image = host.root / f"var/lib/containers/{kind}.img"
    with open(image, "wb") as file:
        file.truncate(size_mb << 20)
    subprocess.run([f"mkfs.{kind}", "-q", *options, image], check=True)
    device = subprocess.run(["losetup", "--find", "--show", image], check=True, text=True, capture_output=True).stdout.strip()
    try:
        number = os.stat(device).st_rdev
        sh(host, f"mknod /dev/$0 b {os.major(number)} {os.minor(number)} && mkdir /var/lib/$0 && mount /dev/$0 /var/lib/$0", kind)
    finally:
        subprocess.run(["losetup", "--detach", device], check=True)


def hold_rounds(cluster: Cluster, home: Host, mirror: Host) -> str:
    """Returns the path of the program that it has wrapped."""
    program = f"{helpers_directory(cluster.build)}/fleet-move"
    for host, wrapper in ((mirror, RECEIVER), (home, SENDER)):
        host.write(f"{program}.new", wrapper, 0o755)
        sh(host, "cp $0 $0.real; mv $0.new $0", program)
    wait_until((home.root / "run/waits").exists, 60, "a round to wait")
    run_round(home)
    return program


def run_round(home: Host, script: str = "") -> None:
    sh(home, 'printf %s "$0" >/run/next; mv /run/next /run/step', f"cd {DATA}; {script}")
    wait_until(lambda: not (home.root / "run/step").exists() and (home.root / "run/waits").exists(), 120, "the round")


def was_listed(mirror: Host) -> bool:
    return any(note.read_bytes()[NOTE_OFFSETS["listed_count"]] for note in mirror.root.glob("run/fleet/moves/*.note"))


def change_note(mirror: Host, **fields: int) -> None:
    [note] = mirror.root.glob("run/fleet/moves/*.note")
    with open(note, "r+b") as file:
        for name, value in fields.items():
            os.pwrite(file.fileno(), struct.pack("q", value), NOTE_OFFSETS[name])


def put_off_search(mirror: Host) -> None:
    """The rounds then search for damage as rarely as in a far larger tree."""
    change_note(mirror, verify_ms=1 << 60, listed_max=1000)


def begin_comparison(mirror: Host, ago_s: int) -> None:
    change_note(mirror, compare_ms=int((time.clock_gettime(time.CLOCK_BOOTTIME) - ago_s) * 1000))


def count_walks(home: Host, directory: str, work: Callable[[], object]) -> int:
    libc = ctypes.CDLL(None)
    with open(libc.inotify_init1(os.O_NONBLOCK), "rb") as events:
        libc.inotify_add_watch(events.fileno(), f"{home.root}{directory}".encode(), IN_OPEN_AND_CLOSE)
        work()
        return len(events.read()) // (2 * EVENT_SIZE)


def differences(home: Host, mirror: Host) -> set[str]:
    return set(sh(home, LISTING, DATA).splitlines()) ^ set(sh(mirror, LISTING, complete_slot(mirror, "containers/")).splitlines())


def check_copies(cluster: Cluster, overflows: bool = True) -> None:
    def checked_round(script: str = "") -> bool:
        """Returns whether it was a listed one."""
        run_round(home, script)
        assert home.read("/run/error") == "", home.read("/run/error")
        assert not differences(home, mirror), (SEED, script, differences(home, mirror))
        assert not task(cluster, mirror, LOOK, number, number, NAME)["damaged"], (SEED, script)
        return was_listed(mirror)

    cluster.hosts[1].write("/usr/local/bin/writer.py", WRITER)
    home, mirror = start(cluster, unit(cluster, "db", "StateDirectory=", f"StateDirectory={NAME}", "ExecStart=",
                                       f"ExecStart=/usr/bin/python3 -S /usr/local/bin/writer.py {SEED}",
                                       "[X-Fleet]", "MirrorIntervalSec=1s"))
    wait_until((home.root / "run/filled").exists, 60, "the files")
    wait_rounds(cluster, 3)
    number = copies(mirror)[0].rpartition("-")[2]
    program = hold_rounds(cluster, home, mirror)
    sh(home, "mkdir /usr/local/shim")
    home.write("/usr/local/shim/systemd-run", GUARD, 0o755)
    checked_round("touch gone; mkdir quiet")
    wait_until(lambda: count_walks(home, f"{DATA}/quiet", lambda: run_round(home, "touch gone")) == 1, 120, "a pause with hints")
    put_off_search(mirror)

    for script in ("rm gone", "", "chmod 711 .", "head -c 5M /dev/urandom >log; sleep 3", "", "", "cp -p log twin",
                   "mv log log2; mkdir -p a/b; ln -s /etc c; mkfifo e", "rm -r a c log2 twin; ln -s /etc a; mkdir -p c/b",
                   *ODD_CHANGES):
        assert checked_round(script), script
    for count in range(12):
        assert checked_round(RESUME + ("; touch /run/overflow" if overflows and count % 5 == 4 else ""))
    assert checked_round("echo 1 >c/b/file; sleep 3")
    assert not checked_round("rm -r ../.fleet-move-*/shadow/c/b; touch e")
    wait_until(lambda: checked_round("touch e"), 120, "a listed round")
    assert not checked_round("echo 1 >one; ln one two")
    assert not checked_round("rm two")
    wait_until(lambda: checked_round(RESUME), 120, "a listed round")

    # The mirror loses its power with a spare slot that is half updated.
    before = sh(home, LISTING, DATA)
    sh(home, "mv /usr/bin/rsync /root")
    home.write("/usr/bin/rsync", "#!/bin/sh\nexec sleep 1234\n", 0o755)
    home.write("/run/step", RESUME)
    pid = wait_until(lambda: sh(home, "pgrep -fx 'sleep 1234'; true"), 60, "the transfer")
    mirror.power_cut()
    sh(home, f"mv /root/rsync /usr/bin; kill -KILL {pid}")
    mirror.boot()
    assert set(sh(mirror, LISTING, complete_slot(mirror, "containers/")).splitlines()) == set(before.splitlines())
    wait_until((home.root / "run/waits").exists, 120, "a round to wait")
    assert [checked_round(RESUME) for _ in range(3)] == [False, False, True]

    # A listed round hides no damage, and the search in a tree of this size is frequent.
    sh(mirror, f"for slot in {SLOTS}; do echo 2 >$slot/one; done")
    for _ in range(5):
        run_round(home, "date +%N >clock")
    assert sh(mirror, f"cat {SLOTS}/one") == "1\n1\n"
    assert checked_round(RESUME) and checked_round(RESUME)

    stop(cluster, home, DB)
    assert task(cluster, home, EXAMINE, number, number, NAME)["condition"] == SOUND
    sh(home, "mv $0.real $0; touch /run/step", program)
    before = sh(home, LISTING, DATA)
    ctl(cluster, "move", DB)
    assert set(sh(mirror, LISTING, DATA).splitlines()) == set(before.splitlines())
    wait_until(lambda: not list(home.root.glob("run/fleet/moves/*.backlog-*")), 60, "the old home to free its /run")


def check_copies_from(cluster: Cluster, kind: str) -> None:
    mount_disk(cluster.hosts[1], kind, 1024)
    sh(cluster.hosts[1], "mount --bind /var/lib/$0 /var/lib/containers", kind)
    check_copies(cluster, overflows=False)  # The queue is the same for all file systems.


@lab_test(tier="long", hosts=2, deadline_s=900)
def test_each_copy_equals_the_frozen_original(cluster: Cluster) -> None:
    check_copies(cluster)


@lab_test(tier="long", topic="features", hosts=2, deadline_s=900)
def test_a_home_on_xfs(cluster: Cluster) -> None:
    check_copies_from(cluster, "xfs")


@lab_test(tier="long", topic="features", hosts=2, deadline_s=900)
def test_a_home_on_btrfs(cluster: Cluster) -> None:
    check_copies_from(cluster, "btrfs")


def start_beside_uploads(cluster: Cluster) -> tuple[Host, Host]:
    home, mirror = start_ledger(cluster, *AUTOMATIC, service=("StateDirectory=", f"StateDirectory={NAME}"))
    sh(home, "mkdir $0.new; cd $0.new; touch $(seq 3000); echo good | tee ??; mv $0.new $0/uploads", DATA)
    wait_until(lambda: was_listed(mirror), 120, "a listed round")
    wait_rounds(cluster, 4)
    return home, mirror


def spoil(mirror: Host, slots: str) -> None:
    """Changes 90 uploads, but neither their sizes nor their mtimes."""
    for path in mirror.root.glob(f"{slots[1:]}/uploads/??"):
        before = path.stat()
        path.write_text("evil\n")
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def count_spoiled(mirror: Host, directories: str) -> int:
    return sh(mirror, f"cat {directories}/uploads/??").count("evil")


@lab_test(tier="long", hosts=3, deadline_s=600)
def test_a_failover_passes_over_a_damaged_slot(cluster: Cluster) -> None:
    home, mirror = start_beside_uploads(cluster)
    hold_rounds(cluster, home, mirror)
    put_off_search(mirror)
    complete = complete_slot(mirror, "containers/")
    spoil(mirror, f"{complete[:-1]}{1 - int(complete[-1])}")
    sound_s = time.clock_gettime(time.CLOCK_BOOTTIME)
    run_round(home, "sleep 5")
    assert count_spoiled(mirror, complete_slot(mirror, "containers/")) == 90
    number = copies(mirror)[0].rpartition("-")[2]
    assert task(cluster, mirror, LOOK, 1, number, NAME)["damaged"], "the look of move --kept has exchanged the slots"
    home.power_cut()
    wait_until(lambda: int.from_bytes(moment(mirror), sys.byteorder), 60, "the moment of the previous copy",
               accept=lambda moment_ms: 0 < moment_ms < sound_s * 1000)
    wait_until(lambda: mirror.is_active(DB), 120, "the failover")
    home.boot()
    cluster.wait_ready()
    check_failover(cluster, home, mirror)
    assert count_spoiled(mirror, DATA) == 0


@lab_test(tier="long", hosts=3, deadline_s=600)
def test_comparisons_and_a_switchover_repair_both_slots(cluster: Cluster) -> None:
    def spoiled_after_two_rounds() -> int:
        for _ in range(2):
            run_round(home)
            assert was_listed(mirror)
        return count_spoiled(mirror, SLOTS)

    home, mirror = start_beside_uploads(cluster)
    program = hold_rounds(cluster, home, mirror)
    # A disk's fault changes no ctime. Here the record loses its digests instead.
    spoil(mirror, SLOTS)
    sh(mirror, "sed -i 's/digests=.*/digests=0,0/' /var/lib/.fleet-mirror-*")
    change_note(mirror, verify_ms=0)
    assert spoiled_after_two_rounds() == 180
    begin_comparison(mirror, COMPARISON_S // 2)
    assert 0 < spoiled_after_two_rounds() < 180
    begin_comparison(mirror, COMPARISON_S)
    assert spoiled_after_two_rounds() == 0

    # No round overwrites the only good copy before it has repaired the other one.
    damaged = complete_slot(mirror, "containers/")
    spoil(mirror, damaged)
    change_note(mirror, verify_ms=0)
    run_round(home)
    assert complete_slot(mirror, "containers/") != damaged and home.read("/run/error") != ""
    for _ in range(3):
        run_round(home)
    assert count_spoiled(mirror, SLOTS) == 0

    put_off_search(mirror)
    spoil(mirror, SLOTS)
    assert spoiled_after_two_rounds() == 180
    sh(home, "cp $0.real $0.new; mv $0.new $0; touch /run/step", program)
    shut_down(home, "poweroff")
    wait_until(lambda: mirror.is_active(DB), 120, "the switchover")
    assert count_spoiled(mirror, DATA) == 0


@lab_test(tier="long", hosts=3, deadline_s=600)
def test_a_busy_database_beside_uploads(cluster: Cluster) -> None:
    home, mirror = start_beside_uploads(cluster)
    wait_until(lambda: count_walks(home, f"{DATA}/uploads", lambda: wait_rounds(cluster, 5)), 180, "one walk in each round",
               accept=lambda walks: walks <= 6)
    sh(home, "rm $0/uploads/1*", DATA)
    wait_rounds(cluster, 3)
    assert was_listed(mirror)
    home.power_cut()
    wait_until(lambda: mirror.is_active(DB), 120, "the failover")
    home.boot()
    cluster.wait_ready()
    check_failover(cluster, home, mirror)
    assert len(os.listdir(f"{mirror.root}{DATA}/uploads")) == 3000 - 1111
