#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The anchors of a man page. The web site sets them, and tools/lint checks the links to them.

    tools/man_anchors.py man/fleetctl.1      Lists the page's anchors

    a section or subsection               #LOCAL_STATE, #Global_options
    an option of a unit                   #FailoverMaxLossSec=
    a command, a setting, a file          #apply, #agent_ttl, #/run/fleet/units
    an option of a program                #--endpoint
    an entry within an entry              #apply--prune, #check-host-clock, #UpdateOnFailure=rollback
    an option in a command's synopsis     #move--mirror, #clean--what=state
"""

import re
import shlex
import sys
from pathlib import Path

FONT = re.compile(r"\\f[BIRP]")
FONT_MACRO = re.compile(r"\.([BIR]{1,2}) (.*)")
NAME = re.compile(r"--?[\w-]+|[\w./@-]+=?")
# Its value counts only if it is a fixed word.
LONG_OPTION = re.compile(r"(--[a-z-]+)(=[a-z]+\b)?")


def plain(line: str) -> str:
    """The text of a line of roff."""
    line = FONT.sub("", line).replace("\\(ti/", "").replace("\\(aq", "").replace("\\&", "").replace("\\", "")
    macro = FONT_MACRO.fullmatch(line)
    if not macro:
        return line
    separator = " " if len(macro[1]) == 1 else ""
    return separator.join(shlex.split(macro[2].replace("'", "")))


def names_in(head: str) -> list[str]:
    """The first word of each form in an entry's head: "-n N, --lines=N" has -n and --lines."""
    forms = re.split(r"[,;] ", re.sub(r" \(.*?\)", "", head))
    return [name[0] for form in forms if (name := NAME.match(form))]


def joined(outer: str, inner: str) -> str:
    if not outer or outer.endswith("=") or inner.startswith("-"):
        return outer + inner
    return f"{outer}/{inner}" if outer.startswith("/") else f"{outer}-{inner}"


def anchors(page: str) -> dict[str, int]:
    """Each anchor, with the index of the line that has its heading or head. Of two entries with one name, the first counts."""
    found: dict[str, int] = {}
    in_synopsis: dict[str, int] = {}
    outer: list[str] = []  # The anchor of the enclosing entry, for each open .RS.
    current = ""
    lines = page.splitlines()
    for index, line in enumerate(lines):
        macro, _, argument = line.partition(" ")
        if macro in (".SH", ".SS"):
            found.setdefault(re.sub(r"[^\w -]", "", plain(argument)).replace(" ", "_"), index)
            outer, current = [], ""
        elif macro == ".RS":
            outer.append(current)
        elif macro == ".RE" and outer:
            current = outer.pop()
        elif index > 0 and lines[index - 1].partition(" ")[0] in (".TP", ".TQ"):
            head = plain(line)
            names = [joined(outer[-1] if outer else "", name) for name in names_in(head)]
            for name in names:
                found.setdefault(name, index)
            current = names[0] if names else ""
            if head[:1].islower():
                for option, value in LONG_OPTION.findall(head):
                    in_synopsis.setdefault(current + option, index)
                    in_synopsis.setdefault(current + option + value, index)
    return in_synopsis | found


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    for anchor, _ in sorted(anchors(Path(sys.argv[1]).read_text()).items(), key=lambda item: item[1]):
        print(f"#{anchor}")
