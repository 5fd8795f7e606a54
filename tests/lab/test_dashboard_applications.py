# SPDX-License-Identifier: Apache-2.0
"""The dashboard's page of an application in Chromium. The first test publishes the application, and the others release it."""

from __future__ import annotations

import json
from typing import Any

import publishing
from browser import Browser, Tab
from fleet import Cluster, install_names
from lab import wait_until
from layout import BROKEN_WORDS, layout_faults
from test_dashboard import AXE, MARKUP, ctl, faults_of, serve, visit
from testing import Needs, NotHere, lab_test

TOPIC = "dashboard"
SHARED = True
NEEDS = Needs(hosts=3, deadline_s=600)

NAME = "customer-portal"
DOMAIN = "checkout.eu-central.customer-portal.example.test"
WEB, WORKER, DATABASE = f"{NAME}-web@.service", f"{NAME}-thumbnail-worker.service", f"{NAME}-postgresql.service"
SERVER = """#!/usr/bin/python3 -u
import http.server, os
class Portal(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if os.environ["STATUS"] != "200":
            print("ProgrammingError: column coupon does not exist")
        self.send_response(int(os.environ["STATUS"]))
        self.end_headers()
        self.wfile.write(os.environ["VERSION"].encode())
    def log_message(self, *words):
        pass
print("Serving version", os.environ["VERSION"], "on https://static.customer-portal.example.test/assets/application.min.js?v=12")
http.server.ThreadingHTTPServer(("", int(os.environ["PORT"])), Portal).serve_forever()
"""
STICKY = "[Service]\nStateDirectory=%N\nExecStartPre=echo '{}'\nExecStart=sleep infinity\n[X-Fleet]\nUpdateWatchSec=100ms\n"
# An older leader has neither route, and a lower level.
OLDER_LEADER = """{
    const original = fetch;
    window.fetch = async (url, options) => {
        if (/v1.level/.test(url)) return Response.json({level: 14});
        return original(url.replace(/v1.(application-status|releases)\\b.*/, "v1/units/none.service"), options);
    };
}"""


def card(title: str, part: str = "") -> str:
    return f"section[aria-label='{title}'] {part}"


def release(cluster: Cluster, version: int, login: str, message: str, status: int = 200, commit: str = "") -> None:
    host = cluster.hosts[0]
    host.write(f"/root/{NAME}/{WEB}", f"[Service]\nExecStart=%Y/server\nEnvironment=VERSION={version} STATUS={status}\n"
               f"[X-Fleet]\nReplicas=2\nAnnounce=http:8080\nDynamicPort=yes\nPublish=http://{DOMAIN}\nUpdateWatchSec=1s\n"
               "UpdateOnFailure=rollback\n")
    ran = host.run(["env", f"GITHUB_ACTOR={login}", f"GITHUB_SHA={commit or f'{version}a2b3c4d' * 5}", "fleetctl", "apply",
                    "-m", message, f"/root/{NAME}"], check=False, timeout=300)
    assert (ran.returncode == 0) == (status == 200), ran.stdout + ran.stderr


def releases(cluster: Cluster) -> list[dict[str, Any]]:
    return list(json.loads(ctl(cluster, "list-releases", f"{NAME}/", "-o", "json")))


def served(cluster: Cluster) -> str:
    host = cluster.hosts[0]
    return host.run(["curl", "-sm5", "--noproxy", "*", "-H", f"Host: {DOMAIN}", f"http://{host.ip}/"], check=False).stdout


def open_application(tab: Tab) -> None:
    tab.click(card("Applications", ".strong a"), NAME)
    tab.wait_text(NAME, "h1")
    tab.wait_loaded()


@lab_test(tier="long")
def test_one_click_says_what_runs_and_whether_it_survives(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    for one in cluster.hosts:
        publishing.prepare(one)
        install_names(one, cluster.build)
    cluster.wait_voters(3)
    ctl(cluster, "set", "service_network=10.96.0.0/16")
    ctl(cluster, "add", "--now", "publish", "/root/publish")
    host.write(f"/root/{NAME}/server", SERVER, 0o755)
    host.write(f"/root/{NAME}/{WORKER}", STICKY.format(f"Resizing {MARKUP}"))
    host.write(f"/root/{NAME}/{DATABASE}", STICKY.format("Ready for queries") + "MirrorIntervalSec=5s\nFailoverMaxLossSec=2min\n")
    release(cluster, 1, "ann", "the first version")
    ctl(cluster, "notify", "backup", f"--unit={DATABASE}")
    [home] = cluster.where_truly(WORKER)
    with visit(cluster, "#/") as tab:
        assert tab.evaluate("document.querySelector('main section').ariaLabel") == "Applications"
        tab.wait_text(f"http://{DOMAIN}up", card("Applications", ".url"))
        tab.wait_text("by ann, commit 1a2b3c4", card("Applications"))
        open_application(tab)
        tab.wait_text("The site is up", card("Site"))
        assert tab.evaluate("document.querySelector('.url a').href") == f"http://{DOMAIN}/"
        tab.wait_text(f"It does not survive the loss of {home.name}", card("If one host is lost"))
        tab.wait_text("has no mirror", card("If one host is lost"))
        for text in ("Release 1 is done", "by ann, commit 1a2b3c4", "the first version"):
            tab.wait_text(text, card("Newest release"))
        assert sorted(tab.texts(card("Services", "tbody .strong"))) == sorted([WEB, WORKER, DATABASE])
        tab.wait_text("fails over", card("Data"))
        rows = {row.split()[0]: row.split()[-1] for row in tab.texts(card("Data", "tbody tr"))}
        assert rows == {DATABASE: "ago", WORKER: "never"}, rows
        assert tab.texts(".heading button") == []

        tab.click(".tabs a", "Log")
        for text in ("Serving version 1", f"Resizing {MARKUP}", "Ready for queries"):
            tab.wait_text(text, ".journal")
        assert "publish" not in "".join(tab.texts(".journal .source"))
        tab.click(".tabs a", "Charts")
        tab.wait_text("fleetctl add --now metrics")
        tab.visit(f"#/units?applicationID={releases(cluster)[0]['application']}")  # A bookmark of 3.2.
        tab.wait_text("The site is up", card("Site"))
        tab.visit("#/applications/none")
        tab.wait_text("no such application")


@lab_test(tier="long")
def test_a_failed_release_has_its_reason(cluster: Cluster) -> None:
    release(cluster, 2, MARKUP, MARKUP, status=500, commit=MARKUP)
    wait_until(lambda: served(cluster), 60, "the automatic rollback", accept=lambda page: page == "1")
    with visit(cluster, "#/", "--allow-changes") as tab:
        tab.wait_text("rolled-back", card("Applications"))
        open_application(tab)
        reason = releases(cluster)[0]["reason"]
        assert "500" in reason, reason
        for text in ("Release 2 was rolled back", f"by {MARKUP}, commit {MARKUP}", reason, "good release is 1, by ann"):
            tab.wait_text(text, card("Newest release"))
        tab.wait_text("column coupon does not exist", card("Newest release"))
        tab.click(".tabs a", "Releases")
        tab.wait_text(reason, card("Releases"))
        tab.click("button", "Undo")
        tab.wait_text("Nothing changes: release 2 has been undone automatically", "#change")
        assert tab.texts("#change [type=submit]") == []
        assert tab.evaluate("[document.querySelectorAll(':is(main, dialog) :is(img, b)').length, window.ran]") == [0, None]


@lab_test(tier="long")
def test_undo_takes_only_the_release_that_was_shown(cluster: Cluster) -> None:
    release(cluster, 3, "ann", "faster checkout")
    with visit(cluster, "#/", "--allow-changes") as tab:
        open_application(tab)
        tab.click("button", "Undo")
        tab.wait_text("Release 3 by ann, commit 3a2b3c4", "#change")
        tab.wait_text(f"{WEB} goes back from revision", "#change")
        assert len(releases(cluster)) == 3
        release(cluster, 4, "bob", "new prices")
        tab.click("#change [type=submit]", "Undo release 3")
        tab.wait_text("Nothing was undone: release 4", "#change")
        assert len(releases(cluster)) == 4 and served(cluster) == "4"

        tab.press("Escape")
        tab.click("button", "Undo")
        tab.wait_text("Release 4 by bob", "#change")
        tab.click("#change [type=submit]", "Undo release 4")
        wait_until(lambda: tab.texts("#change")[0], 120, "the outcome", accept=lambda text: "Release 4 is undone, and" in text)
        newest = releases(cluster)[0]
        assert (newest["undoes"], newest["verdict"], newest["commit"]) == (4, "done", "3a2b3c4d" * 5) and newest["login"], newest
        assert served(cluster) == "3"
        tab.press("Escape")
        tab.wait_text("undone by 5", card("Latest releases"))


@lab_test(tier="long")
def test_an_undo_that_fails_says_so(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    for check in ("test ! -e /run/migrated", "true"):
        host.write("/root/ledger/ledger.service", f"[Service]\nExecStartPre={check}\nExecStart=sleep infinity\n"
                                                  f"[X-Fleet]\nUpdateWatchSec=100ms\nMachineID={host.machine_id}\n")
        ctl(cluster, "apply", "/root/ledger")
    host.write("/run/migrated", "")
    with visit(cluster, "#/", "--allow-changes") as tab:
        tab.click(card("Applications", ".strong a"), "ledger")
        tab.click("button", "Undo")
        tab.click("#change [type=submit]", "Undo release 2")
        tab.wait_text("The rollback has not succeeded", "#change")
        assert tab.texts("#change [role=status]")[0].count("ledger.service: ") == 1, tab.texts("#change")
        tab.press("Escape")
        tab.wait_text("ledger.service has failed", card("Problems"))
        tab.visit("#/")
        open_application(tab)
        assert "ledger" not in tab.texts("main")[0]
    ctl(cluster, "destroy", "ledger/")


@lab_test(tier="long")
def test_an_older_leader_leaves_out_only_what_it_lacks(cluster: Cluster) -> None:
    with Browser() as browser, serve(cluster, "--allow-changes") as dashboard:
        tab = browser.open(dashboard.link, script=OLDER_LEADER)
        open_application(tab)
        for text in (f"http://{DOMAIN}up", "fleetctl plan --lose-any", "fails over", "Releases are recorded when all hosts"):
            tab.wait_text(text)
        assert tab.texts(".failure, .heading button") == []


def screens_of(cluster: Cluster) -> list[str]:
    application = f"applications/{releases(cluster)[0]['application']}"
    return ["", *(f"{application}?tab={name}" for name in ("releases", "journal", "charts")), "units", f"units/{DATABASE}",
            *(f"units/{WEB}?tab={name}" for name in ("", "placement", "revisions", "file")), "machines",
            f"machines/{cluster.where_truly(DATABASE)[0].machine_id}", "services", "events", application]


@lab_test(tier="long")
def test_no_word_breaks_at_any_width(cluster: Cluster) -> None:
    for number, host in enumerate(cluster.hosts):
        host.run(["hostname", f"production-fsn1-application-{number}"])
        host.systemctl("restart", "fleetd")
        cluster.wait_ready()
    faults = []
    with visit(cluster, "#/", "--allow-changes") as tab:
        tab.wait_text("production-fsn1-application-2")
        for address in screens_of(cluster):
            tab.visit(f"#/{address}")
            faults += layout_faults(tab, address)
        tab.click("button", "Undo")
        tab.wait_text("goes back", "#change")
        faults += layout_faults(tab, "the dialog")
        assert not faults, "\n".join(faults)
        tab.evaluate("document.querySelector('h1').style = 'width: 3em; word-break: break-all'")
        assert "broken between letters: customer" in tab.evaluate(BROKEN_WORDS), "the measurement sees nothing"


@lab_test(tier="long")
def test_an_outage_names_the_site_and_a_removed_machine_keeps_its_name(cluster: Cluster) -> None:
    if not AXE.exists():
        raise NotHere("axe-core is not installed (tools/setup-web)")
    [home] = cluster.where_truly(WORKER)
    asked = cluster.others_of(home)[0]
    name = home.run(["hostname"]).stdout.strip()
    web = cluster.hosts[0].read(f"/root/{NAME}/{WEB}")
    cluster.hosts[0].write(f"/root/{NAME}/{WEB}", web.replace("Replicas=2", f"Replicas=1\nMachineOf={WORKER}"))
    ctl(cluster, "apply", f"/root/{NAME}")
    with visit(cluster, "#/", host=asked) as tab:
        tab.evaluate(AXE.read_text())
        home.power_cut()
        wait_until(lambda: tab.texts(".problems .cause"), 120, "the outage", accept=lambda causes: name in "".join(causes))
        assert tab.texts("h1") == tab.texts(".problems .strong")[:1] == [f"http://{DOMAIN} is down"]
        wait_until(lambda: tab.texts(".problems > li"), 30, "one item", accept=lambda items: len(items) == 1)
        tab.wait_text(f"http://{DOMAIN}down", card("Applications", ".url"))
        faults = faults_of(tab, "the overview")
        open_application(tab)
        tab.wait_text("The site is down", card("Site"))
        tab.wait_text(name, card("Problems"))
        faults += faults_of(tab, "the application")
        assert not faults, "\n".join(faults)

        cluster.ctl(asked, "remove-machine", "--force", name, timeout=120)
        tab.click(".tabs a", "Log")
        tab.wait_text(f"Without {name}")
        tab.visit(f"#/machines/{home.machine_id}")
        tab.wait_text("The machine was removed")
        assert tab.texts("h1") == [name]
