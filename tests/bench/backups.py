#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures a backup and a restore of a database of the add-on postgres with an S3 server, beside pg_dump and pg_restore with
restic by hand. It needs root, and disk space for about 15 times the tables. Exits with 1 if a goal is missed."""

from __future__ import annotations

import argparse
import contextlib
import re
import sys
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from typing import NamedTuple

LAB = Path(__file__).resolve().parent.parent / "lab"
sys.path[:0] = [str(LAB), str(LAB / "harness")]

from files import MB, timed  # noqa: E402
from fleet import Cluster  # type: ignore[import]  # noqa: E402
from lab import Lab, exit_on_signals, wait_until  # type: ignore[import]  # noqa: E402
from s3 import S3, SECRETS  # type: ignore[import]  # noqa: E402
from test_postgres import Database  # type: ignore[import]  # noqa: E402

RATIO_MAX = 1.3
GROWTH_MAX = 0.1  # Of memory, for each further byte of tables.
ROWS_PER_MB = 4200
ROWS = "SELECT id, now() + id * interval '1s', md5(id::text), repeat(md5((-id)::text), 4) FROM generate_series({}, {}) AS id"
CHECKSUM = "SELECT count(*), sum(hashtext(name || note)) FROM orders"


class Cost(NamedTuple):
    seconds: float
    processor_s: float  # Of all hosts.
    restic_mb: float  # Of the largest such process.
    others_mb: float  # Of all other processes together, above their level at the start.


class Bench:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.server = S3(cluster.lab.hosts[-1])
        self.database = Database.set_up(cluster)
        self.database.shell("fleetctl destroy load/")
        self.primary = self.database.roles()[0]
        self.database.sql("CREATE TABLE orders (id bigint PRIMARY KEY, at timestamptz, name text, note text)")
        self.row_count = 0
        # By hand, the clients connect directly to the primary, with TLS, as the add-on does.
        self.login = self.database.shell("fleetctl run -q --like=postgres-admin connect shop env | "
                                         "grep -E '^PG(HOST|PORT|USER|PASSWORD)='").stdout.split()

    def memory_mb(self) -> tuple[float, float]:
        """The anonymous memory of the largest restic, and of all else but the database servers."""
        restic, others = 0.0, 0.0
        for host in self.cluster.hosts:
            for process in host.root.glob("proc/[0-9]*"):
                with contextlib.suppress(OSError):
                    found = re.match(r"Name:\s*(\S+).*RssAnon:\s*(\d+)", (process / "status").read_text(), re.DOTALL)
                    if found and found[1] == "restic":
                        restic = max(restic, int(found[2]))
                    elif found and found[1] not in ("postgres", "etcd", "patroni"):
                        others += int(found[2])
        return restic * 1024 / MB, others * 1024 / MB

    def processor_s(self) -> float:
        return int((self.cluster.lab.cgroup / "cpu.stat").read_text().split()[1]) / 1e6

    def measure(self, script: str) -> Cost:
        """No step pays for the writes of the one before."""
        self.database.ask(self.primary, "CHECKPOINT")
        wait_until(lambda: self.database.ask(self.primary, "SELECT max(pg_current_wal_lsn() - replay_lsn) < 1e6 "
                                             "FROM pg_stat_replication") == "t", 300, "the standbys")
        samples, before_s = [self.memory_mb()], self.processor_s()
        with ThreadPoolExecutor() as pool:
            seconds = pool.submit(timed, self.cluster.hosts[0], script)
            while not wait([seconds], 0.5).done:
                samples.append(self.memory_mb())
        restic, others = (max(column) for column in zip(*samples))
        return Cost(seconds.result(), self.processor_s() - before_s, restic, others - samples[0][1])

    def run(self, size_mb: int) -> dict[str, tuple[Cost, Cost]]:
        """Returns the costs with fleet and by hand. Each way has an empty repository."""
        def check_and_drop_copy() -> None:
            assert shell(f"{prelude} psql -Atc '{CHECKSUM}' restored").stdout.strip() == checksum
            self.database.ask(self.primary, "DROP DATABASE restored WITH (FORCE)")

        shell = self.database.shell
        self.database.sql("INSERT INTO orders " + ROWS.format(self.row_count + 1, size_mb * ROWS_PER_MB))
        self.row_count = size_mb * ROWS_PER_MB
        self.database.sql("VACUUM ANALYZE orders")
        checksum = self.database.sql(CHECKSUM)
        self.server.add_backup(self.cluster, f"fleet-{size_mb}")
        variables = [*self.login, *map("=".join, SECRETS.items()), f"RESTIC_REPOSITORY={self.server.url}/hand-{size_mb}"]
        prelude = f"set -o pipefail; export HOME=/root PGSSLMODE=require {' '.join(variables)};"
        shell(f"{prelude} restic init")

        backup = (self.measure("fleetctl run --like=backup-data save-now </dev/null"),
                  self.measure(f"{prelude} pg_dump -Fc -Z0 shop | restic --quiet backup --stdin"))
        restore = self.measure("fleetctl restore --database=shop --into=restored </dev/null")
        check_and_drop_copy()
        self.database.ask(self.primary, "CREATE DATABASE restored OWNER shop")
        by_hand = self.measure(f"{prelude} restic dump latest stdin | pg_restore --exit-on-error -d restored")
        check_and_drop_copy()
        return {"backup": backup, "restore": (restore, by_hand)}


def measure(cluster: Cluster, size_mb: int) -> bool:
    """The goal for the time counts only at the full size."""
    bench, met, results = Bench(cluster), [], []
    for size, limit in ((size_mb // 4, float("inf")), (size_mb, RATIO_MAX)):
        results.append(bench.run(size))
        actual = int(bench.database.sql("SELECT pg_total_relation_size('orders')"))
        print(f"{actual / MB:.0f} MB of tables, with their index")
        for what, (own, by_hand) in results[-1].items():
            ratio = own.seconds / by_hand.seconds
            met.append(ratio <= limit)
            print(f"    {what}: {own.seconds:.1f} s, {ratio:.2f} times by hand: {by_hand.seconds:.1f} s"
                  f"{'' if met[-1] else '  MISSED'}")
            print(f"    processor time of the {what}: {own.processor_s:.1f} s (by hand {by_hand.processor_s:.1f})")
            print(f"    peak memory of the {what}: restic {own.restic_mb:.0f} MB (by hand {by_hand.restic_mb:.0f}), "
                  f"all else {own.others_mb:.0f} MB (by hand {by_hand.others_mb:.0f})", flush=True)
    for what in results[0]:
        small, large = (result[what][0].restic_mb + result[what][0].others_mb for result in results)
        met.append(large - small <= GROWTH_MAX * (size_mb - size_mb // 4))
        print(f"memory of the {what} with four times the tables: {large / small:.2f} times{'' if met[-1] else '  MISSED'}")
    return all(met)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--size", type=int, default=1000, help="of the tables in MB; a quarter is measured, too (default: 1000)")
    options = parser.parse_args()
    exit_on_signals()
    with Lab(4, build=options.build.resolve()) as lab:
        cluster = Cluster(lab, hosts=lab.hosts[:3])
        cluster.start()
        cluster.wait_voters(3)
        return 0 if measure(cluster, options.size) else 1


if __name__ == "__main__":
    sys.exit(main())
