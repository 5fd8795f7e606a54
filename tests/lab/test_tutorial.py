# SPDX-License-Identifier: Apache-2.0
"""The examples of the README, the tutorial and the guide work as they are written, on fresh hosts with default settings, and
print what the pages show. After a message has changed, run these tests with UPDATE_PAGES=1 (harness/pages.py)."""

from __future__ import annotations

from fleet import TOP
from lab import Lab
from pages import Reader, apply_readme_example, form, install
from testing import lab_test

GUIDE = TOP / "docs/guide"


@lab_test(deadline_s=180)
def test_the_tutorial(lab: Lab) -> None:
    Reader(install(lab), TOP / "docs/tutorial.md").follow()


def test_the_readme(lab: Lab) -> None:
    apply_readme_example(form(lab))


@lab_test(long=True)
def test_guide_placement(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "placement.md").follow()


@lab_test(long=True)
def test_guide_updates(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "updates.md").follow()


@lab_test(long=True)
def test_guide_files(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "files.md").follow()


@lab_test(long=True)
def test_guide_jobs(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "jobs.md").follow()


@lab_test(long=True)
def test_guide_service_discovery(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "service-discovery.md").follow()


@lab_test(long=True)
def test_guide_machines(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "machines.md").follow()


@lab_test(long=True)
def test_guide_reboots(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "reboots.md").follow()


@lab_test(long=True)
def test_guide_troubleshooting(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "troubleshooting.md").follow()


@lab_test(long=True)
def test_guide_monitoring(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "monitoring.md").follow()


@lab_test(long=True)
def test_guide_recovery(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "recovery.md").follow()


@lab_test(long=True)
def test_guide_upgrade(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "upgrade.md").follow()


@lab_test(long=True)
def test_guide_install(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "install.md").follow()
