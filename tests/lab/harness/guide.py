# SPDX-License-Identifier: Apache-2.0
"""Checks that each page of docs/guide has a story, or a reason why it has none. tools/lint runs this program.

It prints the pages without a story. If the rule is broken, or a test lacks its tier, it says so and exits with 1.
A story may also name a page of the reference, as "../reference/NAME.md".
"""

from __future__ import annotations

import sys
from pathlib import Path

LAB = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(LAB))

from catalog import tests_in  # noqa: E402
from fleet import TOP  # noqa: E402
from lab import LabError  # noqa: E402

WITHOUT_STORY = {
    "comparison.md": "it compares products, and has no commands",
    "postgres-upgrades.md": "it needs two releases of Debian; the long tests of test_postgres_upgrades.py follow it",
}


def findings() -> list[str]:
    pages = {path.name for path in (TOP / "docs/guide").glob("*.md")}
    stories = {page: test.name for path in sorted(LAB.glob("test_*.py")) for test in tests_in(path) for page in test.pages}
    table = "WITHOUT_STORY of tests/lab/harness/guide.py"
    return [*(f'docs/guide/{page} has no story: give a lab test tier="story" and pages=["{page}"], or give a reason in {table}'
              for page in sorted(pages - stories.keys() - WITHOUT_STORY.keys())),
            *(f"{stories.get(page, table)} names docs/guide/{page}, which does not exist"
              for page in sorted(stories.keys() | WITHOUT_STORY.keys()) if not (TOP / "docs/guide" / page).is_file()),
            *(f"docs/guide/{page} has the story {stories[page]}: remove the page from {table}"
              for page in sorted(stories.keys() & WITHOUT_STORY.keys()))]


def main() -> None:
    try:
        found = findings()
    except LabError as error:
        found = [str(error)]
    if found:
        sys.exit("\n".join(found))
    for page, reason in WITHOUT_STORY.items():
        print(f"docs/guide/{page}: {reason}")


if __name__ == "__main__":
    main()
