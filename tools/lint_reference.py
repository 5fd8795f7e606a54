# SPDX-License-Identifier: Apache-2.0
"""The part of tools/lint that compares the reference with the code. Each name that fleet prints, or that a user types, has an
entry, and each entry has its name in the code. An entry is a heading, which may list several names with commas."""

import fnmatch
import re
from collections.abc import Iterable
from pathlib import Path

import man_anchors

TOP = Path(__file__).resolve().parents[1]
PROBLEM_KINDS = "fleetd/scheduler/problems/kinds.c"
UNIT_OPTIONS = "units/options.c"
# Other headings have blanks, or other capitals.
PROBLEM = r"[a-z0-9-]+"
SETTING = r"[A-Z][A-Z0-9_]*"
OPTION = r"[A-Z][A-Za-z0-9]+"


def read(path: str) -> str:
    """A missing page has no entries."""
    return (TOP / path).read_text() if (TOP / path).is_file() else ""


def entries(text: str, level: str, form: str) -> set[str]:
    text = re.sub(r"^```.*?^```", "", text, flags=re.M | re.S)
    lists = [heading.replace("`", "").split(", ") for heading in re.findall(rf"^{level} (.*)$", text, re.M)]
    return {name for names in lists for name in names if re.fullmatch(form, name)}


def section(text: str, title: str) -> str:
    match = re.search(rf"^## `?{title}`?\n(.*?)(?=^## |\Z)", text, re.M | re.S)
    return match[1] if match else ""


def differences(page: str, listed: set[str], source: str, names: Iterable[str]) -> list[str]:
    wanted = set(names)
    if not wanted:
        return [f"{source}:1: tools/lint_reference.py finds no names here"]
    missing = [f"{page}:1: has no entry for {name} of {source}" for name in sorted(wanted - listed)]
    return missing + [f"{page}:1: has an entry for {name}, which {source} lacks" for name in sorted(listed - wanted)]


def problems() -> list[str]:
    page = "docs/reference/problems.md"
    kinds = re.findall(r'\[PROBLEM_\w+\] =\s*\{\s*"([^"]+)"', read(PROBLEM_KINDS))
    return differences(page, entries(read(page), "##", PROBLEM), PROBLEM_KINDS, kinds)


def settings(addon: Path) -> list[str]:
    """A page may also describe variables that the manifest's Further= passes on to a program."""
    page = f"docs/reference/{addon.name}.md"
    keys = {key for file in addon.glob("*.env") for key in re.findall(rf"^#?({SETTING})=", file.read_text(), re.M)}
    further = " ".join(re.findall(r"^Further=(.*)$", (addon / "MANIFEST").read_text(), re.M)).split()
    listed = entries(read(page), "###", SETTING)
    passed_on = {name for pattern in further if pattern != "*" for name in fnmatch.filter(listed, pattern)}
    return differences(page, listed, f"addons/{addon.name}", keys | passed_on)


def unit_options() -> list[str]:
    return re.findall(r'\[XFLEET_\w+\] =\s*\{\s*"(\w+)"', read(UNIT_OPTIONS))


def fleet_keys() -> list[str]:
    """x-fleet takes each option of [X-Fleet], and the times of a timer."""
    page = "docs/reference/compose.md"
    keys = [*unit_options(), "OnCalendar"]
    return differences(page, entries(section(read(page), "x-fleet"), "###", OPTION), UNIT_OPTIONS, keys)


def manual_of_units() -> list[str]:
    """It has entries for options of Quadlet, too."""
    page = "man/fleet.unit.5"
    anchors = man_anchors.anchors(read(page))
    return [f"{page}:1: has no entry for {name}= of {UNIT_OPTIONS}" for name in unit_options() if f"{name}=" not in anchors]


def findings() -> list[str]:
    found = problems() + fleet_keys() + manual_of_units()
    for manifest in sorted(TOP.glob("addons/*/MANIFEST")):
        found += settings(manifest.parent)
    return found
