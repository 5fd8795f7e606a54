# SPDX-License-Identifier: Apache-2.0
"""OnCalendar in a Compose file, and the volumes of replicas. Run by test_ctl.py."""

from __future__ import annotations

import re

from bench import Bench
from test_compose_apply import run
from test_convert import convert, has


def shop(keys: str, fleet: str = "OnCalendar: daily", web: str = "") -> str:
    return (f"name: shop\nservices:\n  web: {{image: web, {web}}}\n"
            f"  report: {{image: web, {keys}x-fleet: {{{fleet}}}}}\nvolumes: {{rows: {{}}}}\n")


def test_on_calendar_makes_a_timer(b: Bench) -> None:
    text = shop("restart: unless-stopped, ", "OnCalendar: ['*:0/5', 'Mon 06:00 UTC']", "depends_on: [report]")
    units = run(b, "diff", text)[1]
    has(units, "OnCalendar=*:0/5", "OnCalendar=Mon 06:00 UTC", "Persistent=yes", "RunOnce=yes", "Type=oneshot",
        "X-ComposeScheduled=yes")
    assert "Restart=" not in units and "Needs=shop-report" not in units and units.count("OnCalendar=") == 2, units
    has(run(b, "diff", shop("restart: on-failure, "))[1], "Restart=on-failure")
    assert run(b, "verify --fatal-warnings", text)[0] == 0
    has(convert(b, text)[0]["shop-report.timer"], "[Timer]", "OnCalendar=*:0/5")


def test_only_the_timer_has_the_times(b: Bench) -> None:
    def checksums(fleet: str) -> list[str]:
        return re.findall("X-ComposeChecksum=.*", run(b, "diff", shop("", fleet))[1])

    assert checksums("OnCalendar: daily") == checksums("OnCalendar: [hourly, weekly]") != checksums("RunOnce: yes")


def test_mistakes_in_a_schedule(b: Bench) -> None:
    for text, why in (
        (shop("", "OnCalendar: '0 3 * * *'"), 'write x-fleet: {OnCalendar: "'),
        (shop("", "OnCalendar: '@every 1m'"), "is not a calendar expression"),
        (shop("", "OnCalendar: '*-02-30'"), "never elapses"),
        (shop("", "OnCalendar: '${WHEN:-}'"), "OnCalendar of report is empty"),
        (shop("", "OnCalendar: []"), "OnCalendar of report is empty"),
        (shop("", "OnCalendar: "), "OnCalendar of report is empty"),
        (shop("", "OnCalender: daily"), "did you mean OnCalendar?"),
        (shop("", "Cron: daily"), "did you mean OnCalendar?"),
        (shop("scale: 2, "), "remove its replicas"),
        (shop("deploy: {mode: global}, "), "remove the global mode"),
        (shop("", "OnCalendar: daily, Publish: 'http://a.test 80'"), "it is a job"),
        (shop("", web="depends_on: {report: {condition: service_completed_successfully}}"), "remove that dependency"),
    ):
        code, _, err = run(b, "verify", text)
        assert code == 1 and why in err and "compose.yaml: line " in err, (text, err)


def test_replicas_with_shared_state_have_one_machine(b: Bench) -> None:
    replicas = "scale: 2, volumes: ['rows:/rows'], "
    has(run(b, "diff", shop(replicas, "SharedState: yes"))[1], "GatherBy=machine")
    for text in (shop(replicas, "SharedState: yes, SpreadBy: zone"), shop(replicas, "Sticky: no"),
                 shop("scale: 2, ", "SharedState: yes"), shop(replicas, "SharedState: yes", "volumes: ['rows:/rows']")):
        units = run(b, "diff", text)[1]
        assert "Replicas=2" in units and "GatherBy=" not in units, units
