# SPDX-License-Identifier: Apache-2.0
"""The hook of mkdocs.yml. mkdocs reads one directory, but the manual also links to man pages, examples and the README.
So this copies everything that the README leads to, under its path in the source tree."""

import os
import re
import shutil
from pathlib import Path
from typing import Any

import site_man

TOP = Path(__file__).resolve().parents[1]
STAGE = TOP / "build-site/source"
INDEX = TOP / "docs/README.md"
LOCAL_LINK = re.compile(r"(?<=\]\()[^):#\s]+(?=[)#])")
ENTRIES_FOR_CONTENTS = 10


def staged(source: Path) -> Path:
    """Everything but an image becomes a page."""
    path = STAGE / source.relative_to(TOP)
    if source.is_dir():
        return path / "files.md"
    return path if source.suffix in (".md", ".png", ".svg") else path.with_name(f"{path.name}.md")


def stage(source: Path) -> None:
    """Also stages the files that the page links to. mkdocs reports those that are missing."""
    target = staged(source)
    if target.exists() or not source.exists():
        return
    target.parent.mkdir(parents=True, exist_ok=True)
    target.touch()  # Pages link to each other.

    def link_to(other: Path) -> str:
        stage(other)
        return os.path.relpath(staged(other), target.parent)

    title = f"# {source.relative_to(TOP)}\n\n"
    if source.is_dir():
        target.write_text(title + "".join(f"- [{entry.name}]({link_to(entry)})\n" for entry in sorted(source.glob("[!._]*"))))
    elif source.suffix == ".md":
        target.write_text(LOCAL_LINK.sub(lambda link: link_to((source.parent / link[0]).resolve()), source.read_text()))
    elif source.parent == TOP / "man":
        target.write_text(site_man.as_markdown(source))
    elif target.suffix == ".md":
        target.write_text(f"{title}````\n{source.read_text()}\n````\n")
    else:
        shutil.copyfile(source, target)


def navigation() -> list[dict[str, Any]]:
    """One section for each heading of the index that has a table, with the pages in its first column. mkdocs can list a page
    only once."""
    sections: list[dict[str, Any]] = [{"Home": "README.md"}, {"Contents": "docs/README.md"}]
    listed: set[str] = set()
    for heading, text in re.findall(r"^#+ (.*)\n((?:(?!#).*\n)*)", INDEX.read_text(), re.M):
        links = LOCAL_LINK.findall("\n".join(re.findall(r"^\|([^|]*)\|", text, re.M)))
        pages = [str(staged((INDEX.parent / link).resolve()).relative_to(STAGE)) for link in links if link not in listed]
        listed.update(links)
        if pages:
            sections.append({heading: pages})
    return sections


def on_config(config: dict[str, Any]) -> None:
    shutil.rmtree(STAGE, ignore_errors=True)
    stage(TOP / "README.md")
    shutil.copyfile(TOP / "tools/site.css", STAGE / "site.css")
    config["docs_dir"] = str(STAGE)
    config["nav"] = navigation()


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """A page of the reference lists its entries after its introduction."""
    is_reference = page.file.src_path.startswith("docs/reference/")
    if is_reference and len(re.findall(r"^##+ ", markdown, re.M)) >= ENTRIES_FOR_CONTENTS:
        return markdown.replace("\n## ", "\n[TOC]\n\n## ", 1)
    return markdown


def on_page_content(html: str, **_: Any) -> str:
    """The theme styles only tables of this class. Its script would add the class, but Debian 12 lacks that script."""
    return html.replace("<table>", '<table class="docutils">')


def on_post_page(html: str, config: dict[str, Any], **_: Any) -> str:
    """Debian 12's theme asks for another version of jQuery than it ships. Without jQuery, the menu does not open on a phone."""
    shipped = [script.name for directory in config["theme"].dirs for script in Path(directory).glob("js/jquery-*.min.js")]
    return re.sub(r'(?<=js/)jquery-[\d.]+min\.js(?=")', shipped[0], html) if shipped else html
