# SPDX-License-Identifier: Apache-2.0
"""While its unit is stopped, the move of a large tree gives rsync only the changes, and the copy still equals the data."""

from __future__ import annotations

import time

from fleet import Cluster
from lab import Host, wait_until
from test_mirror_lists import DATA, LISTING, NAME, count_walks
from test_moves import DB, ctl, get, hold_move, release, settle, sh, start_counter
from testing import lab_test

TOPIC = "streams"
FILES = """cd $0; rm -rf [!c]*; mkdir -p quiet many a/x/y b empty '[*]'; (cd many; touch $(seq 2100)); echo 1 >a/f; echo 2 >b/f
touch -d @5 a/f b/f; touch gone kind a/x/gone a/x/y/stays '[*]/gone'; ln -s a link; head -c 5M /dev/urandom >b/log"""
# A change of the data at the stop, one of the copy, and whether the list of changes suffices.
CASES = (
    ("rm gone kind a/x/gone '[*]/gone' many/7; mkdir kind; echo 3 >kind/f; rmdir empty; echo 4 >empty", "", True),
    ("mv a z; mv b a; mv z b; mv a/log a/log2; ln -sfn b link; setfattr -n user.a -v b . gone; chown 9 kind; mkfifo e", "", True),
    ("cp -p b/log b/twin", "", False),
    ("ln a/f b/second", "", False),
    ("", "touch -r many ../time; mv many/8 many/eight; touch -r ../time many; rm ../time", False),
    ("", "chmod 777 many/9", False),
    ("", "for n in $(seq 40); do setfattr -n user.$n many/9; done", False),
    ("rm link; mkdir -p link/x", "", False),
)


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_rsync_walks_only_if_the_copy_differs(cluster: Cluster) -> None:
    def listing(host: Host) -> set[str]:
        return {line for line in sh(host, LISTING, DATA).splitlines() if "./count" not in line}

    def finish() -> None:
        release(cluster)
        assert settle(cluster) is target, get(cluster, "moves")[-1]

    source = start_counter(cluster, f"StateDirectory={NAME}")
    [target] = cluster.others_of(source)
    for change, damage, suffices in CASES:
        sh(source, FILES, DATA)
        made = time.time()
        wait_until(lambda: time.time() > made + 2, 10, "the files to count as old")
        hold_move(cluster, target, "stop")
        sh(source, f"set -e; cd $0; {change}", DATA)
        sh(target, f"set -e; cd /var/lib/containers/.fleet-move-*/partial; {damage}")
        expected = listing(source)
        walks = count_walks(source, f"{DATA}/quiet", finish)
        assert not listing(target) ^ expected, (change, damage, listing(target) ^ expected)
        assert (walks == 2) == suffices, (change, damage, walks)
        ctl(cluster, "clean", "--what=moved", DB)
        source, target = target, source

    hold_move(cluster, target, "stop")
    source.run(["systemd-run", "--unit=writer", "-pType=exec", f"-pStandardOutput=append:{DATA}/many/1", "sleep", "inf"])
    release(cluster)
    assert settle(cluster) is source and "writer.service uses it" in get(cluster, "moves")[-1]["reason"]
