#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the add-on "metrics" on three lab hosts with 50 units: its processor time and memory, and the time for a month's
charts beside Prometheus' own time for their queries. Exits with 1 if a goal is missed. It needs root and Chromium."""

from __future__ import annotations

import argparse
import random
import re
import statistics
import sys
import tempfile
import time
from pathlib import Path
from urllib.parse import urlencode

LAB = Path(__file__).resolve().parent.parent / "lab"
sys.path[1:1] = [str(LAB), str(LAB / "harness")]

from browser import Browser, Dashboard  # type: ignore[import]  # noqa: E402
from fleet import Cluster  # type: ignore[import]  # noqa: E402
from lab import Host, Lab, exit_on_signals, wait_until  # type: ignore[import]  # noqa: E402
from nights import Shop  # type: ignore[import]  # noqa: E402
from prometheus import promtool  # type: ignore[import]  # noqa: E402
from testing import NotHere  # type: ignore[import]  # noqa: E402

CORE_PERCENT_MAX = 1
MEMORY_MB_MAX = 150
RATIO_MAX = 2
WATCH_S = 45
DAY_S = 86400
WORKERS = "[Service]\nExecStart=sleep infinity\n[X-Fleet]\nReplicas=46\nUpdateWatchSec=0\n"  # The shop has four more.
OLDEST = "count(fleet_unit_memory_bytes offset 28d)"
CHARTED = ('{job="usage"}', '{__name__=~"proxy:.*",proxy="web.8080"}')
# Returns the milliseconds until the frame after the charts' first one, and the page's queries.
SHOW_MONTH = """new Promise((done) => {
    const begin = performance.now(), original = fetch;
    let body;
    window.fetch = (url, options) => { if (url === "series") body = options.body; return original(url, options); };
    location.hash = "#/charts?period=month";
    new MutationObserver((_, observer) => {
        if (!body || !document.querySelector(".charts:not([aria-busy]) path")) return;
        observer.disconnect();
        setTimeout(() => done([performance.now() - begin, JSON.parse(body).queries]));
    }).observe(document, {childList: true, subtree: true, attributes: true});
})"""


def core_percents(hosts: list[Host]) -> list[float]:
    """Of whole hosts, so that the work of fleetd and the proxies counts."""
    def used_us() -> list[int]:
        return [int((host.cgroup / "cpu.stat").read_text().split()[1]) for host in hosts]
    before = used_us()
    time.sleep(WATCH_S)
    return [(after - first) / WATCH_S / 1e4 for first, after in zip(before, used_us())]


def memory_mb(home: Host, field: str) -> float:
    text = home.run(["sh", "-c", "for pid in $(cat /sys/fs/cgroup/system.slice/metrics.service/cgroup.procs); "
                     "do cat /proc/$pid/status; done"]).stdout
    return sum(map(int, re.findall(rf"{field}:\s*(\d+)", text))) * 1024 / 1e6


def write_month(series: list[dict[str, str]], data: Path, interval_s: int) -> None:
    """Gives each series 29 days of random samples, which end before the real ones."""
    end = int(time.time() - 3 * 3600)
    block_s = 18 * 3600  # One of Prometheus' own sizes. promtool reads its whole input once for each block.
    with tempfile.NamedTemporaryFile("w") as file:
        for begin in range((end - 29 * DAY_S) // block_s * block_s, end, block_s):
            tails = [f" {(at - end + 31 * DAY_S) // 10 + random.randrange(2)} {at}\n"
                     for at in range(begin, min(begin + block_s, end), interval_s)]
            heads = (one["__name__"] + "{" + ",".join(f'{key}="{one[key]}"' for key in one if key != "__name__") + "}"
                     for one in series)
            Path(file.name).write_text("".join(head + head.join(tails) for head in heads) + "# EOF\n")
            promtool("tsdb", "create-blocks-from", "openmetrics", "--max-block-duration=18h", file.name, data)


def month_ms(cluster: Cluster, home: Host) -> tuple[float, float]:
    """The medians for the page, and for the same queries by curl on Prometheus' host."""
    pages, floors = [], []
    with Browser() as browser, Dashboard(cluster.build, cluster.others_of(home)[0].root / "run/fleet.sock") as dashboard:
        tab = browser.open(dashboard.link)
        tab.wait_loaded()
        for _ in range(5):
            page_ms, queries = tab.evaluate(SHOW_MONTH)
            tab.visit("#/services")
            urls = [f"http://127.0.0.1:9090/api/v1/query{'_range' * ('step' in one)}?{urlencode(one)}" for one in queries]
            times = home.run(["curl", "-sf", "--noproxy", "*", "-w", "%{stderr}%{time_total} ", *urls]).stderr
            pages.append(page_ms)
            floors.append(1000 * sum(map(float, times.split())))
    return statistics.median(pages), statistics.median(floors)


def measure(cluster: Cluster, interval_s: int) -> bool:
    shop = Shop(cluster)
    shop.client.write("/root/shop/worker@.service", WORKERS)
    shop.open()
    [home] = cluster.wait_active("metrics.service")
    loaded = core_percents(cluster.hosts)
    resident = memory_mb(home, "VmRSS")
    series = [one["metric"] for selector in CHARTED for one in shop.query(selector)]
    shop.ctl("stop", "metrics")
    costs = [more - idle for more, idle in zip(loaded, core_percents(cluster.hosts))]
    for host, cost in zip(cluster.hosts, costs):
        print(f"{host.name}{' (Prometheus)' * (host is home)}: {cost:.2f} % of a core more than without the add-on")
    write_month(series, home.root / "var/cache/private/metrics/data", interval_s)
    home.run(["chown", "-R", "--reference=/var/cache/private/metrics", "/var/cache/private/metrics/data"])
    shop.ctl("start", "metrics")
    shop.wait_value(OLDEST, 50)
    page_ms, floor_ms = month_ms(cluster, home)
    private = memory_mb(home, "RssAnon")
    print(f"memory: {resident:.0f} MB resident; after the month's charts {private:.0f} MB without the file cache, "
          f"{memory_mb(home, 'VmRSS'):.0f} MB with it")
    print(f"a month of {len(series)} series: charts {page_ms:.0f} ms, queries {floor_ms:.0f} ms, ratio {page_ms / floor_ms:.2f}")
    begin = time.monotonic()
    cluster.ctl(shop.client, "drain", "--no-block", home.name)
    wait_until(lambda: not home.is_active("metrics.service"), 300, "the add-on to move")
    print(f"a drain moves that history in {time.monotonic() - begin:.1f} s")
    shop.wait_value(OLDEST, 50)
    return max(costs) < CORE_PERCENT_MAX and max(resident, private) < MEMORY_MB_MAX and page_ms <= RATIO_MAX * floor_ms


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--interval", type=int, default=15, help="seconds between the month's samples (15, as in the add-on)")
    options = parser.parse_args()
    exit_on_signals()
    with Lab(3, build=options.build.resolve()) as lab:
        cluster = Cluster(lab)
        cluster.start()
        is_met = measure(cluster, options.interval)
    print("All goals are met" if is_met else "MISSED")
    return 0 if is_met else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except NotHere as error:
        sys.exit(f"tools/bench: {error}")
