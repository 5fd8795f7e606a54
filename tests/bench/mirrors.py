#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures mirrors on three lab hosts, each figure beside its floor. It needs root. Exits with 1 if a goal is missed."""

from __future__ import annotations

import argparse
import json
import re
import shutil
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from statistics import median
from typing import NamedTuple

LAB = Path(__file__).resolve().parent.parent / "lab"
sys.path[:0] = [str(LAB), str(LAB / "harness")]

from fleet import Cluster, helpers_directory  # type: ignore[import]  # noqa: E402
from lab import Host, Lab, exit_on_signals, wait_until  # type: ignore[import]  # noqa: E402
from test_mirror_lists import begin_comparison, change_note, mount_disk  # type: ignore[import]  # noqa: E402
from test_mirrors import complete_slot, sent_bytes, wait_rounds  # type: ignore[import]  # noqa: E402
from test_moves import DB, ctl, postgres_script, sh, write  # type: ignore[import]  # noqa: E402

DISK = "containers"  # The only directory of a lab host that units may use, and that is no overlay.
DATA = f"/var/lib/{DISK}/db"
UPLOADS = "/var/lib/ext4/db"  # On a disk of its own, so that no time goes into deleting the files.
TIMES = "TIMEFORMAT='%R %U %S'"
# Records the times of each round's sender and receiver. A round waits while /run/hold exists.
WRAPPER = f"""#!/bin/bash
{TIMES}
test $1 = 12 && until read -t 0; do sleep 0.05; done
test $1 = 12 && {{ {{ time $0.real "$@" 2>&3; }} 3>&2 2>>/run/rounds; exit; }}
test $1 = 11 || exec $0.real "$@"
while test -e /run/hold; do : >/run/held; sleep 0.1; done
rm -f /run/held
{{ time $0.real "$@" 2>&3; }} 3>&2 2>>/run/rounds
"""
CHANGE_PAGES = """import os, random, sys
for path in sys.argv[2:]:
    file = os.open(path, os.O_WRONLY)
    for _ in range(int(sys.argv[1])):
        os.pwrite(file, os.urandom(4096), random.randrange(os.fstat(file).st_size // 4096) * 4096)"""
MAKE_UPLOADS = """import os, sys
for number in range(int(sys.argv[2])):
    if number % 1000 == 0:
        os.mkdir(directory := f"{sys.argv[1]}/{number // 1000}")
    os.mknod(f"{directory}/upload-{number:09}.jpg")"""


def report(what: str, figure: str, is_met: bool) -> bool:
    print(f"{what}: {figure}{'' if is_met else '  MISSED'}", flush=True)
    return is_met


def times_of(host: Host, script: str) -> tuple[float, float]:
    """The elapsed time, and the processor time."""
    timed = f"{TIMES}; time {{ {script}; }} >/dev/null 2>&1 || true"
    real, user, system = host.run(["bash", "-c", timed], timeout=600).stderr.split()
    return float(real), float(user) + float(system)


def last_pause_s(cluster: Cluster) -> float:
    found = json.loads(ctl(cluster, "list-mirrors", "-o", "json"))
    return float((found["mirrors"] if isinstance(found, dict) else found)[0].get("pauseMs", 0)) / 1000


def mirrored(cluster: Cluster, *service: str, interval: str = "1s", directory: str = f"{DISK}/db") -> Host:
    """Starts a unit with a mirror, whose rounds can be held. Returns its home."""
    program = f"{helpers_directory(cluster.build)}/fleet-move"
    for host in cluster.hosts:
        host.run(["mv", program, f"{program}.real"])
        host.write(program, WRAPPER, 0o755)
    ctl(cluster, "apply", write(cluster, DB, "[Service]", *(service or ["ExecStart=/bin/sleep inf"]),
                                f"StateDirectory={directory}", "[X-Fleet]", "UpdateWatchSec=1", f"MirrorIntervalSec={interval}"))
    return cluster.wait_active(DB)[0]


def hold_rounds(home: Host) -> None:
    sh(home, "rm -f /run/held; touch /run/hold")
    wait_until(lambda: (home.root / "run/held").exists(), 600, "the next round")


@contextmanager
def rounds_held(home: Host) -> Iterator[None]:
    hold_rounds(home)
    yield
    sh(home, "rm /run/hold")
    wait_until(lambda: not (home.root / "run/held").exists(), 60, "the round to begin")


def idle(cluster: Cluster, size_mb: int) -> bool:
    home = mirrored(cluster)
    with rounds_held(home):
        sh(home, "cd $0; for d in $(seq 50); do mkdir $d; (cd $d; touch $(seq 1000)); done", DATA)
    mirror = wait_rounds(cluster, 5)
    [record] = mirror.root.glob("var/lib/.fleet-mirror-*")
    before, floors = record.read_text(), []
    for _ in range(7):
        wait_rounds(cluster, 1)
        floors.append(times_of(home, f"find {DATA} -printf '%s %C@'")[1])
    rounds = map(str.split, home.read("/run/rounds").splitlines()[-5:])
    spent = median(float(user) + float(system) for _, user, system in rounds)
    has_paused = record.read_text() != before
    return report("a round without a change, 50,000 files",
                  f"{spent:.3f} s of processor time, {spent / median(floors):.2f} times find: {median(floors):.3f} s; "
                  f"{'a' if has_paused else 'no'} pause", spent <= 1.5 * median(floors) and not has_paused)


def change_and_measure(cluster: Cluster, home: Host, data: str, floor: str, runs: int = 1) -> tuple[float, float, int]:
    """Returns medians: of the pause, of the floor, and the most bytes of a round. A change this recent is copied in the pause."""
    pauses, floors, sizes = [], [], []
    for _ in range(3):
        wait_rounds(cluster, 3)
        with rounds_held(home):
            home.run(["python3", "-c", CHANGE_PAGES, "200", f"{data}/large"])
            floors.append(min(times_of(home, floor)[0] for _ in range(runs)))
            before = sent_bytes(home)
            home.run(["python3", "-c", CHANGE_PAGES, "1", f"{data}/large"])
        with rounds_held(home):
            pauses.append(last_pause_s(cluster))
            sizes.append(sent_bytes(home) - before)
    return median(pauses), median(floors), max(sizes)


def pause(cluster: Cluster, size_mb: int) -> bool:
    home = mirrored(cluster)
    with rounds_held(home):
        sh(home, f"head -c {size_mb}M /dev/urandom >$0/large; cp $0/large $0.a; cp $0/large $0.b", DATA)
    # The first run of cmp may have to fill the page cache.
    pause_s, floor_s, size = change_and_measure(cluster, home, DATA, f"cmp {DATA}.a {DATA}.b", runs=2)
    kind = sh(home, "rm $0.a $0.b; findmnt -no FSTYPE -T $0", DATA).split()[0]
    return all([report(f"the pause on {kind}, {size_mb} MiB of changed files",
                       f"{pause_s:.2f} s, {pause_s / floor_s:.2f} times cmp: {floor_s:.2f} s", pause_s <= 1.5 * floor_s),
                report(f"sent for 200 changed pages in {size_mb} MiB", f"{size / 1e6:.1f} MB", size <= 20e6)])


def reflinks(cluster: Cluster, size_mb: int) -> bool:
    data = "/var/lib/xfs/db"
    if shutil.which("mkfs.xfs") is None:
        return report("the pause with reflinks", "not measured, because xfsprogs is missing", False)
    for host in cluster.hosts:
        mount_disk(host, "xfs", 3 * size_mb + 400)
    home = mirrored(cluster, directory="xfs/db")
    with rounds_held(home):
        sh(home, f"head -c {size_mb}M /dev/urandom >$0/large", data)
    pause_s, floor_s, _ = change_and_measure(cluster, home, data, f"sync {data}/large")
    return report(f"the pause with reflinks, {size_mb} MiB of changed files",
                  f"{pause_s * 1000:.0f} ms; the sync: {floor_s * 1000:.0f} ms", pause_s <= floor_s + 0.1)


def pgbench(cluster: Cluster, size_mb: int) -> bool:
    for host in cluster.hosts:
        host.write("/usr/local/bin/database", postgres_script(f"{DATA}/pg"))
    home = mirrored(cluster, "User=postgres", "ExecStart=/bin/sh /usr/local/bin/database", "KillSignal=SIGINT", "KillMode=mixed",
                    interval="30s")

    def rate() -> float:
        return float(re.findall(r"tps = ([\d.]+)", sh(home, f"{bench} -n -c 2 -T 30"))[0])

    bench = f"PGDATABASE=postgres pgbench -h {home.ip} -U postgres"
    wait_until(lambda: sh(home, f"{bench} -i -s 13 2>&1"), 120, "the database")
    wait_rounds(cluster, 2)
    rates = [rate()]
    with rounds_held(home):
        floors = [rate(), rate()]
    wait_rounds(cluster, 1)
    rates.append(rate())
    ratio = sum(rates) / sum(floors)
    return report("pgbench on 200 MB, mirrored every 30 s", f"{sum(rates) / 2:.0f} transactions a second, {ratio:.2f} times "
                  f"the rate without: {sum(floors) / 2:.0f}", ratio >= 0.9)


def processor_s(host: Host) -> float:
    return int((host.cgroup / "cpu.stat").read_text().split()[1]) / 1e6


def many(cluster: Cluster, size_mb: int) -> bool:
    """Counts all processes of each host for one interval."""
    def records() -> list[str]:
        return [path.read_text() for host in cluster.hosts for path in sorted(host.root.glob("var/lib/.fleet-mirror-*[0-9]"))]

    def percents(seconds: int) -> list[float]:
        before = [processor_s(host) for host in cluster.hosts]
        time.sleep(seconds)
        return [(processor_s(host) - spent) / seconds * 100 for host, spent in zip(cluster.hosts, before)]

    def apply(*options: str) -> None:
        for number in range(100):
            (directory / f"many{number}.service").write_text("\n".join([
                "[Service]", "ExecStart=/bin/sleep inf", f"StateDirectory={DISK}/%N", "[X-Fleet]", "UpdateWatchSec=0", *options,
                ""]))
        ctl(cluster, "apply", "/root/many")

    directory = cluster.hosts[0].root / "root/many"
    directory.mkdir()
    apply()
    for host in cluster.hosts:
        sh(host, "for d in $0/many*; do cd $d; touch $(seq 1000); done; sync -f .", f"/var/lib/{DISK}")
    time.sleep(5)
    floors = percents(10)
    apply("MirrorIntervalSec=30s")
    _, shares, _ = wait_until(lambda: (records(), percents(30), records()), 600, "an interval without a change",
                              accept=lambda seen: len(seen[0]) == 100 and seen[0] == seen[2])
    oldest_s = max(item["ageSeconds"] for item in json.loads(ctl(cluster, "list-mirrors", "-o", "json")))
    return report("100 units of 1000 unchanged files, mirrored every 30 s",
                  f"{', '.join(f'{share:.2f}' for share in shares)} % of a core on the hosts; without mirrors: at most "
                  f"{max(floors):.2f} %; the oldest copy: {oldest_s:.0f} s", max(shares) < 2 and oldest_s < 35)


def failover(cluster: Cluster, size_mb: int) -> bool:
    """Both units are on the host that loses its power."""
    service = ("[Service]", "ExecStart=/bin/sh -c 'date +%%s.%%N >/run/started-%N; exec sleep inf'")
    ctl(cluster, "apply", write(cluster, DB, *service, "StateDirectory=db", "[X-Fleet]", "UpdateWatchSec=1",
                                "MirrorIntervalSec=30s", "FailoverMaxLossSec=2min", "FailoverDelaySec=0"))
    [home] = cluster.wait_active(DB)
    others = cluster.others_of(home)
    ctl(cluster, "cordon", *(host.name for host in others))
    ctl(cluster, "start", write(cluster, "plain.service", *service, "[X-Fleet]", "OnDisconnect=stop"))
    ctl(cluster, "uncordon", *(host.name for host in others))
    wait_rounds(cluster, 1)
    cut_s = time.time()
    home.power_cut()
    with_data, plain = (float(wait_until(lambda name=name: "".join(  # type: ignore[misc]
        path.read_text() for host in others for path in host.root.glob(f"run/started-{name}")), 120, "the start")) - cut_s
        for name in ("db", "plain"))
    return report("from a power cut until the unit starts", f"{with_data:.1f} s; without data: {plain:.1f} s",
                  with_data <= plain + 3)


class Round(NamedTuple):
    pause_s: float
    elapsed_s: float
    processor_s: float
    sent: int
    memory: int


@cache
def launchers(host: Host) -> list[Path]:
    return list(host.cgroup.glob("**/fleetd-move-*/cgroup.procs"))


def memory_of_round(host: Host) -> int:
    """The anonymous memory of the rounds' processes, and their files in /run. A page that forks share counts once."""
    total = 0
    for procs in launchers(host):
        for pid in procs.read_text().split():
            with suppress(OSError, IndexError):
                total += int(re.findall(r"Pss_Anon:\s*(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text())[0]) * 1024
    for path in host.root.glob("run/fleet/moves/*"):
        with suppress(OSError):
            total += path.stat().st_size
    return total


def one_round(cluster: Cluster, home: Host, mirror: Host) -> Round:
    """Changes one file, and lets the held round run. The next one is held again."""
    def times(host: Host) -> list[list[float]]:
        return [[float(word) for word in line.split()] for line in host.read("/run/rounds").splitlines()]

    sh(home, "head -c 5000 /dev/urandom >$0/rows", UPLOADS)
    before, count, memory = sent_bytes(home) + sent_bytes(mirror), len(times(home)), 0
    sh(home, "rm /run/hold; while test -e /run/held; do sleep 0.01; done; touch /run/hold")
    deadline = time.monotonic() + 1800
    while len(times(home)) == count and time.monotonic() < deadline:
        memory = max(memory, memory_of_round(home) + memory_of_round(mirror))
        time.sleep(0.1)
    size = sent_bytes(home) + sent_bytes(mirror) - before
    wait_until((home.root / "run/held").exists, 600, "the next round")
    copy = complete_slot(mirror, "ext4/")
    assert sh(mirror, "cksum <$0/rows", copy) == sh(home, "cksum <$0/rows", UPLOADS), "the round has failed"
    return Round(last_pause_s(cluster), times(home)[-1][0], sum(times(home)[-1][1:] + times(mirror)[-1][1:]), size, memory)


def beside_uploads(cluster: Cluster, files: int) -> tuple[Host, Host, float, list[Round]]:
    """Returns the home, the mirror, the pause with one file, and the two rounds that fill the slots. The next one is held."""
    for host in cluster.hosts:
        mount_disk(host, "ext4", 8192, "-N", str(3 * files))
    home = mirrored(cluster, directory="ext4/db")
    mirror = wait_rounds(cluster, 1)
    hold_rounds(home)
    alone_s = median(one_round(cluster, home, mirror).pause_s for _ in range(3))
    home.run(["python3", "-c", MAKE_UPLOADS, UPLOADS, str(files)], timeout=1800)
    time.sleep(3)  # The pause copies all files that are more recent.
    return home, mirror, alone_s, [shown(f"the {which} round of {files:,} files", one_round(cluster, home, mirror))
                                   for which in ("first", "second")]


def shown(what: str, each: Round) -> Round:
    print(f"{what}: {each.elapsed_s:.1f} s, {each.processor_s:.1f} s of processor time, {each.memory / 1e6:.0f} MB, "
          f"a pause of {each.pause_s * 1000:.0f} ms", flush=True)
    return each


def find_s(home: Host) -> float:
    return times_of(home, f"find {UPLOADS} -printf '%s %C@'")[1]


def uploads(cluster: Cluster, size_mb: int) -> bool:
    home, mirror, alone_s, _ = beside_uploads(cluster, 200_000)
    rounds, floors = zip(*((one_round(cluster, home, mirror), find_s(home)) for _ in range(5)))
    floor_s = median(floors)
    pause_s, _, spent_s, size, _ = (median(column) for column in zip(*rounds))
    return all([report("the pause of a round, 200,000 files of which one changes",
                       f"{pause_s * 1000:.0f} ms; with one file: {alone_s * 1000:.0f} ms", pause_s <= 2 * alone_s + 0.05),
                report("its processor time on both hosts",
                       f"{spent_s:.2f} s, {spent_s / floor_s:.2f} times find: {floor_s:.2f} s", spent_s <= 1.5 * floor_s),
                report("all that both hosts send meanwhile", f"{size / 1000:.0f} KB", size <= 100_000)])


def million(cluster: Cluster, size_mb: int) -> bool:
    """The last round is the longest listed one: it has two intervals of the daily comparison, and the search for damage."""
    home, mirror, _, first = beside_uploads(cluster, 1_000_000)
    # The kernel may have evicted the data's inodes during the long rounds.
    rounds = [shown(what, one_round(cluster, home, mirror)) for what in ("the first listed round", "a usual round")]
    begin_comparison(mirror, 60)
    change_note(mirror, verify_ms=0)
    rounds.append(shown("a round with all checks", one_round(cluster, home, mirror)))
    elapsed_s, memory = max(each.elapsed_s for each in rounds), max(each.memory for each in first + rounds)
    return report("1,000,000 files of which one changes",
                  f"at most {elapsed_s:.1f} s of an interval of 30 s; find: {find_s(home):.1f} s; "
                  f"at most {memory / 1e6:.0f} MB on both hosts", elapsed_s < 30 and memory < 200e6)


def move(cluster: Cluster, size_mb: int) -> bool:
    """The unit changes one file at its stop. The floor is the outage without uploads."""
    def outage_s() -> tuple[Host, float]:
        [source] = cluster.wait_active(DB)
        ctl(cluster, "move", DB)
        [target] = cluster.wait_active(DB)
        assert target is not source
        return target, float(target.read("/run/started")) - float(target.read(f"{UPLOADS}/stopped"))

    def apply(*options: str) -> None:
        ctl(cluster, "apply", write(cluster, DB, "[Service]",
                                    "ExecStart=/bin/sh -c 'date +%%s.%%N >/run/started; exec sleep inf'",
                                    f"ExecStop=/bin/sh -c 'date +%%s.%%N >{UPLOADS}/stopped'", "StateDirectory=ext4/db",
                                    "[X-Fleet]", "UpdateWatchSec=1", *options))

    def measure(what: str) -> None:
        home, took_s = outage_s()
        walk_s = min(find_s(home) for _ in range(2))
        print(f"a move of 200,000 files {what}: down for {took_s:.1f} s; with one file: {alone_s:.1f} s; "
              f"the rest is {(took_s - alone_s) / walk_s:.1f} times find: {walk_s:.2f} s", flush=True)

    for host in cluster.hosts:
        mount_disk(host, "ext4", 8192, "-N", "1200000")
        host.systemctl("restart", "fleetd")  # On a lab host, a new mount does not reach a running service.
    cluster.wait_ready()
    apply()
    home, alone_s = outage_s()
    home.run(["python3", "-c", MAKE_UPLOADS, UPLOADS, "200000"], timeout=1800)
    measure("without a mirror")
    apply("MirrorIntervalSec=30s")
    wait_until(lambda: '"ready"' in ctl(cluster, "list-mirrors", "-o", "json"), 600, "the first copy")
    measure("to their mirror")
    return True


OUTAGE_PARTS = ("uploads", "move")  # The first copy of "million" takes too long.
PARTS: dict[str, Callable[[Cluster, int], bool]] = {
    part.__name__: part for part in (idle, pause, reflinks, pgbench, failover, many, uploads, million, move)}


def run_part(name: str, build: Path, size_mb: int) -> bool:
    with Lab(3, build=build) as lab:
        cluster = Cluster(lab)
        cluster.start()
        cluster.wait_voters(3)
        return PARTS[name](cluster, size_mb)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--size", type=int, default=1024, help="of the large file, in MiB (default: 1024)")
    parser.add_argument("--parts", default=",".join(PARTS), help="default: %(default)s")
    options = parser.parse_args()
    exit_on_signals()
    names = options.parts.split(",")
    if not PARTS.keys() >= set(names):
        parser.error(f"the parts are {', '.join(PARTS)}")
    return 0 if all([run_part(name, options.build.resolve(), options.size) for name in names]) else 1


if __name__ == "__main__":
    sys.exit(main())
