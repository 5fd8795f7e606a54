# SPDX-License-Identifier: Apache-2.0
"""Turns a man page into a page of the web site, with a table of contents and the anchors of man_anchors.py.

mandoc chooses anchors by a rule of its own, which misses most commands. So each heading and each head of an entry gets a mark
with its line's index before mandoc reads the page, and the marks become anchors afterwards."""

import html
import re
import subprocess
from pathlib import Path

import man_anchors

MARK = re.compile(r"@@(\d+)@@")
HEADING = re.compile(r"<h([12])\b[^>]*>(.*?)</h\1>", re.S)
# The contents list commands, options of units and settings, but no values, files or variables.
SECTIONS_OF_ENTRIES = re.compile(r"COMMANDS|CLUSTER.*|THIS_HOST|API_METRICS_AND_DNS")
OPTION_OF_A_UNIT = re.compile(r"[A-Z][a-z]\w+=")


def marked(lines: list[str], indexes: set[int]) -> str:
    """The mark of a head is a line before it, which "\\c" joins to the head."""
    result = []
    for index, line in enumerate(lines):
        if index not in indexes:
            result.append(line)
        elif line.startswith((".SH", ".SS")):
            result.append(f"{line} @@{index}@@")
        else:
            result.append(f"@@{index}@@\\c\n{line}")
    return "\n".join(result) + "\n"


def as_html(roff: str) -> str:
    text = subprocess.run(["mandoc", "-Thtml", "-Ofragment"], input=roff, check=True, text=True, stdout=subprocess.PIPE).stdout
    text = re.sub(r'<table class="(head|foot)">.*?</table>', "", text, flags=re.S)
    text = re.sub(r'<a class="permalink"[^>]*>(.*?)</a>', r"\1", text, flags=re.S)
    text = re.sub(r'(<\w+(?: class="[^"]*")?) id="[^"]*"', r"\1", text)
    text = re.sub(r"</?section[^>]*>", "", text)
    text = text.replace('<div class="manual-text">', "").rstrip().removesuffix("</div>")
    return re.sub(r"<dt></dt>\s*", "", text)  # Of .IP, which only begins another paragraph.


def contents(lines: list[str], anchors: dict[str, int]) -> str:
    """A list of the sections and subsections, each with its entries."""
    items = []
    section = ""
    for anchor, index in sorted(anchors.items(), key=lambda item: item[1]):
        macro, _, title = lines[index].partition(" ")
        if macro in (".SH", ".SS"):
            section = anchor if macro == ".SH" else section
            items.append(f'\n<li class="{macro[1:]}"><a href="#{anchor}">{html.escape(man_anchors.plain(title))}</a>')
        elif anchor in man_anchors.names_in(man_anchors.plain(lines[index])):
            if SECTIONS_OF_ENTRIES.fullmatch(section) or OPTION_OF_A_UNIT.fullmatch(anchor):
                items.append(f' <a class="entry" href="#{anchor}">{anchor}</a>')
    return f'<ul class="man-contents">{"".join(items)}\n</ul>'


def as_markdown(source: Path) -> str:
    """The headings are Markdown, so that mkdocs lists them in the navigation. All between them is HTML."""
    roff = source.read_text()
    lines = roff.splitlines()
    anchors = man_anchors.anchors(roff)

    def anchors_at(mark: re.Match[str]) -> list[str]:
        return [anchor for anchor, index in anchors.items() if index == int(mark[1])]

    def heading(match: re.Match[str]) -> str:
        mark = MARK.search(match[2])
        title = " ".join(MARK.sub("", match[2]).split())
        attribute = f" {{#{anchors_at(mark)[0]}}}" if mark else ""
        return f'</div>\n\n{"#" * (int(match[1]) + 1)} {title}{attribute}\n\n<div class="man">'

    text = HEADING.sub(heading, as_html(marked(lines, set(anchors.values()))))
    text = MARK.sub(lambda mark: "".join(f'<span id="{anchor}"></span>' for anchor in anchors_at(mark)), text)
    return f'# {source.stem}({source.suffix[1:]})\n\n{contents(lines, anchors)}\n\n<div class="man">{text}</div>\n'
