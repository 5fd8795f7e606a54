# SPDX-License-Identifier: Apache-2.0
"""The rounds of a large tree visit only what has changed, and each copy still equals the frozen original."""

from __future__ import annotations

import ctypes
import os

from fleet import Cluster, helpers_directory
from lab import Host, wait_until
from test_mirror_data import EXAMINE, SOUND, start, stop, task, unit
from test_mirrors import AUTOMATIC, check_failover, complete_slot, copies, start_ledger, wait_rounds
from test_moves import DB, ctl, sh
from testing import lab_test

TOPIC = "streams"
LOOK = 13
IN_OPEN_AND_CLOSE, EVENT_SIZE = 0x30, 16
NAME = "containers/db"  # It is on no overlay.
DATA = f"/var/lib/{NAME}"
SEED = os.environ.get("SEED", "1")
LISTING = r"""cd $0; find . -printf '%p %y %U:%G %m %T@ %l\n' -type f -exec cksum {} + | sort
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
# The round starts its guard just before the pause. The writer stays stopped afterwards, so the data stays as it was frozen.
GUARD = """#!/bin/sh
test -e /run/overflow && rm /run/overflow && python3 -c 'import os
os.chdir("/var/lib/containers")
for n in range(int(open("/proc/sys/fs/fanotify/max_queued_events").read()) + 1):
    os.link("link0", f"flood{n}"); os.unlink(f"flood{n}")'
sleep 0.2; systemctl kill --signal=STOP db
exec /usr/bin/systemd-run "$@"
"""
RESUME = "systemctl kill --signal=CONT db"


def run_round(home: Host, script: str = "") -> None:
    sh(home, 'echo "$0" >/run/next; mv /run/next /run/step', f"cd {DATA}; {script}")
    wait_until(lambda: not (home.root / "run/step").exists() and (home.root / "run/waits").exists(), 120, "the round")


def was_listed(mirror: Host) -> bool:
    [note] = mirror.root.glob("run/fleet/moves/*.note")
    return any(note.read_bytes()[-16:-8])


def differences(home: Host, mirror: Host) -> set[str]:
    return set(sh(home, LISTING, DATA).splitlines()) ^ set(sh(mirror, LISTING, complete_slot(mirror, "containers/")).splitlines())


@lab_test(tier="long", hosts=2, deadline_s=900)
def test_each_copy_equals_the_frozen_original(cluster: Cluster) -> None:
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
    program = f"{helpers_directory(cluster.build)}/fleet-move"
    home.write(f"{program}.new", SENDER, 0o755)
    sh(home, "mkdir /usr/local/shim; cp $0 $0.real; mv $0.new $0", program)
    home.write("/usr/local/shim/systemd-run", GUARD, 0o755)
    wait_until((home.root / "run/waits").exists, 60, "a round to wait")
    checked_round("touch gone")

    for script in ("rm gone", "", "chmod 711 .", "head -c 5M /dev/urandom >log; sleep 3", "", "", "cp -p log twin",
                   "mv log log2; mkdir -p a/b; ln -s /etc c; mkfifo e", "rm -r a c log2 twin; ln -s /etc a; mkdir -p c/b"):
        assert checked_round(script), script
    for count in range(12):
        assert checked_round(RESUME + ("; touch /run/overflow" if count % 5 == 4 else ""))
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

    # A listed round hides no damage, and the search for it comes in time.
    sh(mirror, "for slot in /var/lib/containers/.fleet-move-*/[01]; do echo 2 >$slot/one; done")
    for _ in range(32):
        run_round(home, "date +%N >clock")
        if sh(mirror, "cat /var/lib/containers/.fleet-move-*/[01]/one") == "1\n1\n":
            break
    else:
        raise AssertionError("the damage has stayed")
    assert checked_round(RESUME) and checked_round(RESUME)

    stop(cluster, home, DB)
    assert task(cluster, home, EXAMINE, number, number, NAME)["condition"] == SOUND
    sh(home, "mv $0.real $0; touch /run/step", program)
    before = sh(home, LISTING, DATA)
    ctl(cluster, "move", DB)
    assert set(sh(mirror, LISTING, DATA).splitlines()) == set(before.splitlines())
    wait_until(lambda: not list(home.root.glob("run/fleet/moves/*.backlog-*")), 60, "the old home to free its /run")


@lab_test(tier="long", hosts=3, deadline_s=600)
def test_a_busy_database_beside_uploads(cluster: Cluster) -> None:
    def walks_in_five_rounds() -> int:
        with open(libc.inotify_init1(os.O_NONBLOCK), "rb") as events:
            libc.inotify_add_watch(events.fileno(), f"{home.root}{DATA}/uploads".encode(), IN_OPEN_AND_CLOSE)
            wait_rounds(cluster, 5)
            return len(events.read()) // (2 * EVENT_SIZE)

    libc = ctypes.CDLL(None)
    home, mirror = start_ledger(cluster, *AUTOMATIC, service=("StateDirectory=", f"StateDirectory={NAME}"))
    sh(home, "mkdir $0.new; cd $0.new; touch $(seq 3000); mv $0.new $0/uploads", DATA)
    wait_until(lambda: was_listed(mirror), 120, "a listed round")
    wait_until(walks_in_five_rounds, 180, "one walk in each round", accept=lambda walks: walks <= 6)
    sh(home, "rm $0/uploads/1*", DATA)
    wait_rounds(cluster, 3)
    assert was_listed(mirror)
    home.power_cut()
    wait_until(lambda: mirror.is_active(DB), 120, "the failover")
    home.boot()
    cluster.wait_ready()
    check_failover(cluster, home, mirror)
    assert len(os.listdir(f"{mirror.root}{DATA}/uploads")) == 3000 - 1111
