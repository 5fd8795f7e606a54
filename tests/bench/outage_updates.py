# SPDX-License-Identifier: Apache-2.0
"""The rows of outage.py for RollbackWithState=: how long a visitor waits for an update with 1 GB of data, and for a return."""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise

from lab_systems import Cluster
from restore_points import Notes, give_proxies, show_mounts  # type: ignore[import]
from test_mirror_lists import mount_disk  # type: ignore[import]
from test_moves import sh  # type: ignore[import]

ROWS = ("update-ext4", "update-xfs")
MARGIN_S = 3
SIZE_MB, FILES = 1024, 20_000
POLL_S = 0.05


class Updates:
    """The web server has the files, and its database is on another host. The programs record their own times."""

    def __init__(self, cluster: Cluster) -> None:
        give_proxies(cluster)
        self.cluster = cluster

    def follow(self, site: Notes, act: Callable[[], object]) -> list[tuple[float, str]]:
        """When each phase has begun. A phase between two looks counts for the one before it."""
        phases: list[tuple[float, str]] = []
        with ThreadPoolExecutor() as pool:
            command = pool.submit(act)
            while not command.done():
                point = site.point()
                phase = point["phase"] if point.get("open") else "until the visitor is served"
                if phases[-1][1] != phase if phases else point.get("open"):
                    phases.append((time.monotonic(), phase))
                time.sleep(POLL_S)
        command.result()
        return phases

    def measure(self, site: Notes, title: str, act: Callable[[], object], version: int, watch_s: float = 0,
                after: str = "") -> bool:
        """The outage is the longest time between two good responses of one proxy. With 'after', it counts from that step."""
        site.check()
        began = time.monotonic() - 1
        phases = self.follow(site, act)
        site.version = version
        site.wait_served(version)
        gaps = [gap for host in self.cluster.hosts for gap in pairwise(
            visit.ended for visit in site.visits(began) if visit.status == 200 and visit.proxy == host.ip)]
        down, up = max(gaps, key=lambda gap: gap[1] - gap[0])
        steps = [step for step in site.steps() if down < step.at < up]
        down = next(step.at for step in steps if step.what == after) if after else down
        programs_s = sum(step.at if step.what == "listens" else -step.at for step in steps
                         if step.version == version and step.what in ("begins", "listens"))
        assert 0 < programs_s < up - down, steps
        rest_s = up - down - programs_s - watch_s
        print(f"{title}: down for {up - down:.1f} s; programs and migration: {programs_s:.1f} s; watch: {watch_s:.1f} s; "
              f"the rest: {rest_s:.1f} s (goal: {MARGIN_S} s)" + "  MISSED" * (rest_s > MARGIN_S), flush=True)
        for (at, phase), (end, _) in pairwise([*phases, (up, "")]):
            print(f"    {max(end - at, 0):5.2f} s  {phase}, of which the site is down for "
                  f"{max(min(end, up) - max(at, down), 0):.2f} s", flush=True)
        return bool(rest_s <= MARGIN_S)

    def run(self, row: str) -> bool:
        kind, (_, home, other) = row.removeprefix("update-"), self.cluster.hosts
        mount_disk(home, kind, 4 * SIZE_MB + 400)
        show_mounts(self.cluster, home)
        site = Notes(self.cluster, kind, [f"MachineID={home.machine_id}", "RollbackWithState=yes"],
                     [f"MachineID={other.machine_id}"], f"{kind}/")
        site.apply()
        site.version = 1
        sh(home, f"cd /var/lib/$0/$0-web && for part in $(seq 100); do mkdir -p files/$part && head -c {(SIZE_MB << 20) // 100} "
                 f"/dev/urandom | split -b {(SIZE_MB << 20) // FILES + 1} - files/$part/ || exit; done; sync -f .", kind)
        with site.visited(0.1):
            try:
                results = [self.measure(site, f"an update on {kind}", site.apply, 2, site.WATCH_S),
                           self.measure(site, f"a failed update on {kind}, from the crash on",
                                        lambda: site.apply(flaw="crash", status=1), 2, after="crashes"),
                           self.measure(site, f"rollback --with-state on {kind}",
                                        lambda: site.ctl("rollback", "--with-state", f"{kind}/"), 1)]
            except (AssertionError, TimeoutError):
                site.explain(time.monotonic() - 60)
                raise
        site.ctl("destroy", f"{kind}/")
        sh(home, "umount -l /var/lib/$0; rm /var/lib/containers/$0.img", kind)
        return all(results)
