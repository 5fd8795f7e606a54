# SPDX-License-Identifier: Apache-2.0
"""The ratios of "tools/bench --against", with a pretend benchmark. Run by test_ctl.py."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from bench import Bench

AGAINST = Path(__file__).resolve().parents[1] / "bench/against.py"
BENCHMARK = 'echo "$0" >>order; . "./$0$(grep -c "$0" order)"'


def against(b: Bench, old: list[str], new: list[str]) -> subprocess.CompletedProcess[str]:
    """The lists have a script for each run of a build."""
    Path(b.folder, "order").write_text("")
    for build, scripts in (("old", old), ("new", new)):
        for number, script in enumerate(scripts, 1):
            Path(b.folder, f"{build}{number}").write_text(script)
    command = [sys.executable, "-B", str(AGAINST), "v1" if old else "", str(len(new)), "old", "new",
               "sh", "-c", BENCHMARK, "{build}"]
    return subprocess.run(command, cwd=b.folder, capture_output=True, text=True, timeout=60)


def test_against_gives_the_median_ratio_of_the_pairs(b: Bench) -> None:
    run = "echo '50 units, p99: {} s'; echo '  lost {}'; echo idle; echo '  lost 7'".format
    done = against(b, [run(1, 0), run(2, 0), run(10, 1)], [run(3, 2), run(0.5, 2), run(5, 2)])
    assert done.returncode == 0, done
    assert done.stdout.splitlines()[1:] == ["50 units, p99: 3 [was 2: 0.50 times, 0.25 to 3.00] s", "    lost 2 [was 0]",
                                            "idle", "    lost 7"], done
    assert Path(b.folder, "order").read_text().split() == ["old", "new", "new", "old", "old", "new"]


def test_runs_give_the_median_and_the_range(b: Bench) -> None:
    done = against(b, [], [f"echo 50 units: {seconds} s" for seconds in (9, 0.5, 2)])
    assert done.returncode == 0 and done.stdout.splitlines()[1:] == ["50 units: 2 [0.5 to 9] s"], done


def test_against_names_a_failed_run(b: Bench) -> None:
    done = against(b, ["echo fill 4 s"] * 2, ["echo fill 4 s", "exit 3"])
    assert done.returncode == 1 and "run 2 of this tree has exited with 3" in done.stderr, done
    assert done.stdout.splitlines()[1:] == ["fill 4 s [not in every run]"], done
