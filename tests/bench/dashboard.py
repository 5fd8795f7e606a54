#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the dashboard in Chromium: the time to its first view, the memory of its tab, and what it costs the leader."""

from __future__ import annotations

import argparse
import random
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from voters import Cluster, Failure, cpu_s, end_children, enter_namespaces

sys.path.append(str(Path(__file__).resolve().parents[1] / "lab/harness"))

from browser import Browser, Dashboard, Tab  # type: ignore[import]  # noqa: E402

OPTIONS = [{"section": "Service", "name": "ExecStart", "value": "/bin/sleep infinity"}]
BATCH = 1000
SCREENS = {"overview": ("", ".roster li"), "units": ("units", "tbody tr"), "machines": ("machines", ".machine")}
REPEATS = 5
SAMPLES = 6

# Notes the time of the first frame after the screen has got its rows.
NOTE_FIRST_VIEW = """new MutationObserver((_, observer) => {
    if (!document.querySelector("%s")) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => { window.firstViewMs = performance.now(); }));
}).observe(document, {childList: true, subtree: true})"""


def set_state(cluster: Cluster, names: list[str], state: str, **more: object) -> None:
    api = cluster.leader.api()
    for first in range(0, len(names), BATCH):
        api.call("POST", "/units", {"units": [{"name": name, "desiredState": state} | more for name in names[first:][:BATCH]]})


@contextmanager
def changing(cluster: Cluster, names: list[str], count: int) -> Iterator[None]:
    """Each second, unloads 'count' random units and starts those of the second before."""
    ended = threading.Event()

    def change() -> None:
        choices = random.Random(1)
        before: list[str] = []
        while not ended.wait(1):
            chosen = choices.sample(names, count)
            set_state(cluster, before, "launched")
            set_state(cluster, chosen, "inactive")
            before = chosen

    thread = threading.Thread(target=change)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def first_view_ms(browser: Browser, dashboard: Dashboard, address: str, selector: str) -> float:
    """The median, from the beginning of the navigation, with nothing cached."""
    times = []
    for _ in range(REPEATS):
        tab = browser.open(f"{dashboard.origin}/#/{address}", script=NOTE_FIRST_VIEW % selector)
        times.append(tab.wait("window.firstViewMs"))
        tab.call("Page.close")
    return float(statistics.median(times))


def leader_percent(cluster: Cluster, seconds: float) -> float:
    begin_s = cpu_s(cluster.leader.process.pid)
    time.sleep(seconds)
    return (cpu_s(cluster.leader.process.pid) - begin_s) / seconds * 100


def memory_of(tab: Tab) -> tuple[float, int]:
    tab.call("HeapProfiler.collectGarbage")
    return tab.call("Runtime.getHeapUsage")["usedSize"] / 1e6, tab.call("Memory.getDOMCounters")["nodes"]


def watch(cluster: Cluster, browser: Browser, dashboard: Dashboard, seconds: float) -> None:
    without = leader_percent(cluster, seconds / SAMPLES)
    tab = browser.open(f"{dashboard.origin}/#/units?state=inactive")
    samples, loads, seen = [], [], set()
    for _ in range(SAMPLES):
        loads.append(leader_percent(cluster, seconds / SAMPLES))
        samples.append(memory_of(tab))
        seen.add(tuple(tab.texts("tbody .strong")))
    if len(seen) < SAMPLES:
        raise Failure("the page does not follow the changes")
    print(f"the tab's heap in {seconds:.0f} s: {', '.join(f'{heap:.1f}' for heap, _ in samples)} MB; "
          f"its DOM nodes: {', '.join(str(nodes) for _, nodes in samples)}")
    print(f"the leader uses {statistics.mean(loads):.1f} % of a core with the tab, and {without:.1f} % without it")


def measure(cluster: Cluster, browser: Browser, dashboard: Dashboard, options: argparse.Namespace) -> None:
    names = [f"app{number}.service" for number in range(options.units)]
    browser.open(dashboard.link).wait_loaded()
    set_state(cluster, names[:1], "inactive", options=OPTIONS)
    floors = {screen: first_view_ms(browser, dashboard, *where) for screen, where in SCREENS.items()}
    cluster.hosts.command(f"join {options.hosts}")
    cluster.hosts.wait("sessions", options.hosts, 300)
    set_state(cluster, names, "launched", options=OPTIONS)
    cluster.hosts.wait("units", options.units, 300)
    print(f"{options.hosts} simulated hosts and {options.units} units, of which {2 * options.changes} change each second")
    with changing(cluster, names, options.changes):
        for screen, where in SCREENS.items():
            took_ms = first_view_ms(browser, dashboard, *where)
            print(f"first view of {screen}: {took_ms:.0f} ms, {took_ms / floors[screen]:.1f} times that of an empty cluster")
        watch(cluster, browser, dashboard, options.watch)


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/bench dashboard", description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--build", type=Path, required=True, help="the build directory")
    parser.add_argument("--hosts", type=int, default=100, help="simulated hosts")
    parser.add_argument("--units", type=int, default=5000, help="units, each with a row of its own")
    parser.add_argument("--changes", type=int, default=100, help="units that stop each second, and start a second later")
    parser.add_argument("--watch", type=float, default=300, help="seconds for which the memory is watched")
    options = parser.parse_args()
    build = options.build.resolve()
    enter_namespaces()
    with tempfile.TemporaryDirectory(prefix="fleet-bench.", dir="/var/tmp") as scratch:
        try:
            cluster = Cluster(build, build, Path(scratch), {})
            with Browser() as browser, Dashboard(build, cluster.leader.socket) as dashboard:
                measure(cluster, browser, dashboard, options)
        except Failure as failure:
            print(f"tools/bench: {failure}", file=sys.stderr)
            return 1
        finally:
            end_children()
    return 0


if __name__ == "__main__":
    sys.exit(main())
