#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Runs one benchmark on two builds by turns, and prints each figure's ratio with its spread: tools/bench --against=COMMIT.

    against.py COMMIT RUNS EARLIER_BUILD PRESENT_BUILD COMMAND...

"{build}" in the command stands for the build directory. A row is a line of the command's output. If COMMIT is empty,
only the present build runs, and each figure gets its range: tools/bench --runs=N.
"""

from __future__ import annotations

import re
import statistics
import subprocess
import sys
from collections import Counter

FIGURE = re.compile(r"(?<![\w.@-])\d+(?:\.\d+)?(?!\w|\.\d)")
PLACE = "\0"  # Stands for a figure in the text of a row.

Key = tuple[str, str, int]  # The row's heading, its text, and which of the rows with both it is.
Rows = dict[Key, list[float]]


def read_rows(output: str) -> Rows:
    """An indented line belongs to the last line without indentation."""
    rows: Rows = {}
    seen: Counter[tuple[str, str]] = Counter()
    heading = ""
    for line in filter(str.strip, output.splitlines()):
        text = " ".join(FIGURE.sub(PLACE, line).removesuffix("MISSED").split())
        if line[0].isspace():
            text = "    " + text
        else:
            heading = text
        seen[heading, text] += 1
        rows[heading, text, seen[heading, text]] = [float(figure) for figure in FIGURE.findall(line)]
    return rows


def describe(earlier: list[float], present: list[float]) -> str:
    """A figure that never differs, such as the number of hosts, gets no ratio."""
    now, before = (f"{statistics.median(values):.10g}" for values in (present, earlier or present))
    if len({*earlier, *present}) == 1:
        return now
    if not earlier:
        return f"{now} [{min(present):.10g} to {max(present):.10g}]"
    if 0 in earlier:
        return f"{now} [was {before}]"
    ratios = [new / old for old, new in zip(earlier, present)]
    return f"{now} [was {before}: {statistics.median(ratios):.2f} times, {min(ratios):.2f} to {max(ratios):.2f}]"


def compare(earlier: list[Rows], present: list[Rows]) -> list[str]:
    lines = []
    for key, figures in {key: row for rows in present + earlier for key, row in rows.items()}.items():
        text, is_complete = key[1], all(key in rows for rows in present + earlier)
        for i, figure in enumerate(figures):
            text = text.replace(PLACE, describe([rows[key][i] for rows in earlier], [rows[key][i] for rows in present])
                                if is_complete else f"{figure:.10g}", 1)
        lines.append(text if is_complete else f"{text} [not in every run]")
    return lines


def main(commit: str, runs: str, earlier: str, present: str, *command: str) -> int:
    sides: list[tuple[str, str, list[Rows]]] = [(commit, earlier, []), ("this tree", present, [])]
    failures = []
    for run in range(1, int(runs) + 1):
        for name, build, results in sides[1:] if not commit else sides if run % 2 else sides[::-1]:
            print(f"Run {run} of {runs}: {name}", file=sys.stderr, flush=True)
            done = subprocess.run([word.replace("{build}", build) for word in command], stdout=subprocess.PIPE, text=True)
            print(done.stdout, file=sys.stderr, flush=True)
            results.append(read_rows(done.stdout))
            if done.returncode != 0:
                failures.append(f"tools/bench: run {run} of {name} has exited with {done.returncode}; its output is above")
    legend = f"the median of {commit}: the median ratio of the pairs of runs, and its range" if commit else "the range"
    print(f"Medians of this tree [{legend}]")
    print(*compare(sides[0][2], sides[1][2]), sep="\n", flush=True)
    for failure in failures:
        print(failure, file=sys.stderr)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
