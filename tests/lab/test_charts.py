# SPDX-License-Identifier: Apache-2.0
"""The dashboard's charts in Chromium. The first test stages three faults, and the others look for their causes."""

from __future__ import annotations

import re
import time

from browser import Tab
from fleet import Cluster
from nights import MARKUP, Shop
from test_dashboard import AXE, faults_of, visit
from testing import Needs, NotHere, lab_test

TOPIC = "dashboard"
SHARED = True
NEEDS = Needs(hosts=3, deadline_s=900)


def card(title: str, part: str = "") -> str:
    return f"section[aria-label^='{title}'] {part}"


def wait_highest(tab: Tab, title: str, name: str) -> None:
    tab.wait_text(name, card(title, "li:first-child"))


@lab_test(tier="long")
def test_add_ons_stay_in_the_background(cluster: Cluster) -> None:
    shop = Shop(cluster)
    with visit(cluster, "#/charts") as tab:
        tab.wait_text("fleetctl add --now metrics")
    shop.open()
    shop.start_visitor()
    with visit(cluster, "#/") as tab:
        tab.wait_text("Healthy add-ons: metrics, publish", card("Applications"))
        assert len(tab.texts(card("Applications", "li"))) == 1
        tab.visit("#/events")
        tab.wait_text("the first version")
        rows = [row for row in tab.texts("tr") if re.search("publish|metrics|run-", row)]
        assert all(re.search(r"unit\.(changed|stopped)", row) for row in rows), rows
        tab.visit("#/events?routine=yes")
        tab.wait_text("publish.metrics")
    shop.wait_value("count_over_time(proxy:fleet_response_seconds:mean[1h])", 3)
    shop.slow_release()
    shop.leak()
    shop.busy_job(cluster.hosts[2])
    shop.ctl("destroy", "reports/")


@lab_test(tier="long")
def test_each_cause_takes_three_clicks_at_most(cluster: Cluster) -> None:
    with visit(cluster, "#/") as tab:
        tab.click("a", "shop")
        tab.click(".tabs a", "Charts")
        tab.wait_text("search without an index", card("Releases"))
        tab.wait_text("slow: 200 web.8080 GET shop.test/search", card("Slow"))
        wait_highest(tab, "Memory by unit", "mailer.service")
        wait_highest(tab, "Data by unit", "3 MiB")
        assert "report.service" not in tab.texts(card("Processor by unit"))[0]
        tab.click(card("Processor by machine", "a"), "node3")
        wait_highest(tab, "Processor by unit", "report.service")
        tab.wait_text("Computing the yearly report", card("Journal"))
        assert {source.split()[0] for source in tab.texts(card("Journal", ".source"))} == {"node3"}


@lab_test(tier="long")
def test_the_keyboard_chooses_a_period(cluster: Cluster) -> None:
    with visit(cluster, "#/") as tab:
        tab.click("a", "shop")
        tab.click(".tabs a", "Charts")
        tab.wait_text("scanning all products", card("Journal"))
        tab.visit(tab.evaluate("location.hash") + "&first=yes")
        tab.wait_text("Serving", card("Journal"))
        tab.evaluate("document.querySelector('.plot').focus()")
        tab.press(*["ArrowLeft"] * 4)
        tab.wait("document.activeElement.ariaValueText", lambda text: re.search(r":\d\d.*web.8080 \d+$", text))
        tab.press("Home")
        tab.wait_text("no data", card("Memory by unit"))
        tab.press("Enter")
        tab.wait_text("No data in this period", card("Requests"))
        tab.wait_text("No lines in this period", card("Journal"))
        tab.wait_text("logged none", card("Slow"))
        assert tab.evaluate("document.activeElement.role") == "slider"


@lab_test(tier="long")
def test_a_month_keeps_the_peaks_in_local_time(cluster: Cluster) -> None:
    with visit(cluster, "#/charts?period=month") as tab:
        tab.wait(f'document.querySelector("{card("Memory by unit", "b")}").innerText', lambda text: float(text[:-4]) > 150)
        tab.call("Emulation.setTimezoneOverride", timezoneId="Asia/Kolkata")
        tab.visit("#/charts?period=1700000000000-1700003600000")  # From 22:13 UTC.
        tab.call("Page.reload")
        tab.wait_text("04:00", ".tick")


@lab_test(tier="long")
def test_charts_are_accessible_and_fit_a_phone(cluster: Cluster) -> None:
    if not AXE.exists():
        raise NotHere("axe-core is not installed (tools/setup-web)")
    with visit(cluster, "#/charts") as tab:
        tab.evaluate(AXE.read_text())
        assert not (faults := faults_of(tab, "the charts")), "\n".join(faults)


@lab_test(tier="long")
def test_a_pause_is_a_gap_and_names_stay_text(cluster: Cluster) -> None:
    shop, name = Shop(cluster), f'{MARKUP}"}}\\n'
    shop.ctl("stop", "metrics")
    stopped = time.time()
    with visit(cluster, "#/charts") as tab:
        tab.wait_text("Cannot load the charts: metrics is not active", ".callout")
    shop.client.write(f"/root/{name}/odd.service", f"[Service]\nExecStartPre=echo '{MARKUP}'\nExecStart=sleep infinity\n")
    shop.ctl("apply", f"/root/{name}")
    time.sleep(max(stopped + 45 - time.time(), 0))  # The length of the gap.
    shop.ctl("start", "metrics")
    shop.wait_value('fleet_unit_memory_bytes{unit="odd.service"}', 1)
    with visit(cluster, "#/") as tab:
        tab.click("a", MARKUP)
        tab.click(".tabs a", "Charts")
        wait_highest(tab, "Memory by unit", "odd.service")
        tab.wait_text(MARKUP, card("Journal"))
        assert not tab.texts("main img")
        line = tab.evaluate(f'document.querySelector("{card("Disk", "path:not(.area)")}").getAttribute("d")')
        assert line.count("M") >= 2 and "V100" not in line, line
