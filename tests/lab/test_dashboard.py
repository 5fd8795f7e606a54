# SPDX-License-Identifier: Apache-2.0
"""The dashboard's page in Chromium, against a real cluster. The first test starts the units that the others look at."""

from __future__ import annotations

import contextlib
import http.client
import json
import re
from collections.abc import Iterator

import patience
import showcase
from browser import Browser, Dashboard, Tab
from fleet import TOP, Cluster, write_service
from lab import Host, wait_until
from layout import OVERFLOWING, layout_faults
from testing import Needs, NotHere, lab_test

TOPIC = "dashboard"
SHARED = True
NEEDS = Needs(hosts=3, conf={"metadata": "disk=ssd"})

AXE = TOP / "build-web/node_modules/axe-core/axe.min.js"
MARKUP = "<img src=x onerror=window.ran=1><b>bold</b>&amp;"
ODD_NAME = "odd\\x2dname:" + "x" * 120 + ".service"

# Counts the requests of a tab that are open.
COUNT_REQUESTS = """{
    const original = fetch;
    window.requests = {open: 0, most: 0, begun: 0, waits: 0};
    window.fetch = (...words) => {
        requests.begun++;
        requests.waits += /waitMs(=|":)[1-9]/.test(words[0] + words[1].body);
        requests.most = Math.max(requests.most, ++requests.open);
        return original(...words).finally(() => requests.open--);
    };
}"""
# A headless browser gives each window the focus. A desktop gives it to one, and the page relies on that.
LACK_FOCUS = "document.hasFocus = () => false;"
VIOLATIONS = """axe.run({resultTypes: ["violations"]}).then(({violations}) =>
    violations.map(({id, nodes}) => `${id}: ${nodes[0].html.slice(0, 150)}: ${nodes[0].failureSummary}`))"""


def serve(cluster: Cluster, *options: str, host: Host | None = None) -> Dashboard:
    return Dashboard(cluster.build, (host or cluster.hosts[0]).root / "run/fleet.sock", *options)


@contextlib.contextmanager
def visit(cluster: Cluster, fragment: str, *options: str, host: Host | None = None) -> Iterator[Tab]:
    with Browser() as browser, serve(cluster, *options, host=host) as dashboard:
        tab = browser.open(dashboard.link)
        tab.wait_text("Live", ".connection")
        tab.visit(fragment)
        yield tab


def ctl(cluster: Cluster, *words: str, check: bool = True) -> str:
    return cluster.ctl(cluster.hosts[0], *words, check=check, timeout=120).stdout


def start(cluster: Cluster, name: str, text: str) -> None:
    cluster.hosts[0].write(f"/root/units/{name}", text)
    ctl(cluster, "start", f"/root/units/{name}")


@lab_test(tier="long", deadline_s=300)
def test_a_degraded_application_is_not_well(cluster: Cluster) -> None:
    name = "<img src=x>"
    for unit in ("left", "right"):
        cluster.hosts[0].write(f"/root/{name}/{unit}.service", showcase.service(unit, showcase.SLEEP))
    ctl(cluster, "apply", f"/root/{name}")
    ctl(cluster, "stop", "left")
    with visit(cluster, "#/") as tab:
        tab.wait_text(f"{name} · 1 of 1 active", "[aria-label=Applications]")
        tab.wait_text("degraded", "[aria-label=Applications]")
        assert not tab.texts("[aria-label=Applications] .bar [data-tone=idle]")
        tab.wait_text("No errors, but 1 degraded application", "h1")
        tab.click("[aria-label=Applications] a", name)
        tab.wait_text("left.service: it is stopped", ".heading")
        assert tab.texts("h1") == [name] and not tab.texts("main img")
    ctl(cluster, "destroy", f"{name}/")


@lab_test(tier="long", deadline_s=300)
def test_the_age_of_a_backup_and_the_disks(cluster: Cluster) -> None:
    cluster.hosts[0].write("/root/notes/notes.service", "[Service]\nStateDirectory=notes\nExecStart=sleep infinity\n"
                           "ExecStartPre=fallocate -l 3M /var/lib/notes/rows\n[X-Fleet]\nUpdateWatchSec=100ms\n")
    ctl(cluster, "apply", "/root/notes")
    [home] = cluster.where_truly("notes.service")
    ctl(cluster, "notify", "backup", "--unit=notes")
    ctl(cluster, "notify", "primary", "--unit=notes", MARKUP)
    with visit(cluster, "#/") as tab:
        tab.wait_text(f"primary: {MARKUP}", "[aria-label=Applications]")
        assert re.search(r"backup \d+ (s|min) ago", tab.texts("[aria-label=Applications]")[0])
        tab.visit(f"#/machines/{home.machine_id}")
        tab.wait_text("free", ".gauges")
        tab.wait_text("3 MiB", "[aria-label=Capacity]")
    ctl(cluster, "destroy", "notes/")


@lab_test(tier="long", deadline_s=300)
def test_problems_have_reasons_and_counts_have_rows(cluster: Cluster) -> None:
    with visit(cluster, "#/") as tab:
        tab.wait_text("ready for its first unit", "h1")
        assert "token" not in tab.evaluate("location.href")
        cluster.wait_voters(3)
        showcase.stage(cluster)
        tab.wait_text("mailer.service has failed")
        for problem in json.loads(ctl(cluster, "status", "-o", "json", check=False))["problems"]:
            for key in ("summary",) if problem["kind"] == "rollout-stuck" else ("summary", "reason", "advice"):
                tab.wait_text(problem[key], ".problems li")
        tab.wait_text("connection refused", ".last-error")
        tab.wait_text("2 of 6 updated")
        tab.evaluate("{ const now = Date.now; Date.now = () => now() - 86400e3; }")  # The browser's clock is wrong.
        tab.visit("#/?")
        tab.wait("document.querySelector('.problems .time').innerText", re.compile(r"\d+ (s|min) ago").fullmatch)

        counts = tab.texts(".tile a.kind")
        assert "1 failed" in counts and not any("active" in count.split() for count in counts), counts
        assert not tab.texts(".tile:first-child .bar [data-tone=idle]")
        for count in counts:
            tab.click(".tile a.kind", count)
            number, state = count.split()
            wait_until(lambda: tab.texts("tbody .badge"), 30, count, accept=lambda rows: rows == [state] * int(number))
            tab.evaluate("history.back()")
            tab.wait_text("attention", "h1")

        tab.click(".problems a", "mailer.service")
        tab.wait_text("connection refused", ".journal")
        tab.visit("#/units/search.service")
        assert len([row for row in tab.texts("tbody tr") if "region=asia" in row]) == 3, tab.texts("main")
        tab.visit("#/jobs")
        tab.click("tbody a", "Output")
        tab.wait_text("Applied 3 migrations", ".journal")
        tab.visit("#/units/web@1.service?tab=revisions")
        tab.click("tbody a", "Revision 1")
        tab.wait_text("VERSION=1", "pre")
        tab.visit("#/services")
        assert [row.count("web@") for row in tab.texts("tbody tr") if row.startswith("web.fleet.internal")] == [6]


@lab_test(tier="long", deadline_s=300)
def test_search_and_filters_by_keyboard(cluster: Cluster) -> None:
    with visit(cluster, "#/") as tab:
        tab.press("/", *"WORK", "Enter")
        tab.wait_text("worker@.service", "h1")
        tab.press("/", *"node2")
        wait_until(lambda: tab.texts("#search a"), 30, "one result", accept=lambda found: len(found) == 1)
        tab.press("ArrowDown", "Enter")
        tab.wait_text("node2", "h1")

        tab.visit("#/units")
        tab.press("Tab", *"w*", "Tab", *"tier=web", "Enter")
        tab.wait("location.hash", lambda address: address == "#/units?pattern=w*&label=tier%3Dweb")
        tab.call("Page.reload")
        wait_until(lambda: tab.texts("tbody .strong"), 30, "the filters", accept=lambda rows: rows == ["web@.service"])
        assert tab.evaluate("document.querySelector('[name=label]').value") == "tier=web"

        for address in ("#/units?state=broken", "#/units?pattern=%5B", "#/units?offset=x"):
            tab.evaluate(f"location.hash = '{address}'")
            tab.wait_text("The filter is invalid", ".banner")
            tab.click(".banner a")
            tab.wait("!document.querySelector('.banner')")
        tab.visit("#/units/%E0%A4%A")
        tab.wait_text("no such unit")
        tab.visit("#/machines?group=disk")
        assert tab.texts(".group h2") == ["disk=ssd · 3 machines"]


@lab_test(tier="long", deadline_s=300)
def test_a_revision_shows_who_has_released_what(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    for login, commit in (("ann", "1a2b3c4d" * 5), (MARKUP, MARKUP)):
        host.write("/root/released/released.service", showcase.service(commit, showcase.SLEEP))
        host.run(["env", f"USER={login}", f"GITHUB_SHA={commit}", "fleetctl", "apply", "--no-block", "/root/released"])
    with visit(cluster, "#/units/released.service?tab=revisions") as tab:
        for text in ("Release 1, commit 1a2b3c4", "ann", f"Release 2, commit {MARKUP}"):
            tab.wait_text(text, "tbody tr")
        assert tab.evaluate("[document.querySelectorAll('main img, main b').length, window.ran]") == [0, None]
        for image, shown in (("shop:v1", "shop:v4"), ("a.test:5000/shop", "a.test:5000/shop:v4")):
            container = json.dumps({"image": image, "release": "v4"})
            assert tab.evaluate(f"import('./core/format.js').then((format) => format.imageName({container}))") == shown


@lab_test(tier="long", deadline_s=300)
def test_markup_stays_text(cluster: Cluster) -> None:
    words = rf"echo '{MARKUP}'; printf '\\033[31mred\\033[0m \\377\\n'; printf '%%0900d\\n' 0; exec sleep infinity"
    start(cluster, ODD_NAME, showcase.service(MARKUP, f'/bin/sh -c "{words}"', "Labels=kind=<i>"))
    with visit(cluster, "#/units") as tab:
        tab.wait_text(MARKUP, "tbody tr")
        tab.click("tbody a", "odd")
        tab.wait_text(MARKUP, ".lead")
        tab.wait_text("unit.started", ".timeline")
        for title, selector in (("Unit file", "pre"), ("Journal", ".journal .text")):
            tab.click(".tabs a", title)
            tab.wait_text(MARKUP, selector)
            assert tab.evaluate("[document.querySelectorAll('main img, main b').length, window.ran]") == [0, None]
        wait_until(lambda: tab.texts(".journal .text"), 30, "no escape sequences", accept=lambda lines: "red \ufffd" in lines)


@lab_test(tier="long", deadline_s=300)
def test_one_cause_is_one_problem_of_one_application(cluster: Cluster) -> None:
    event = "2026-01-02 03:04:05.6 +0000 UTC m=+0.1 container died 1f (image=fatal)"
    cluster.hosts[0].write("/root/wiki/crash", f"echo FATAL: no such table; echo bye; echo '{event}' |\n"
                                               "systemd-cat -t podman sh -c 'read line; echo $line; sleep 1'\n"
                                               "systemd-cat -t conmon sh -c 'echo Failed to open a file; sleep 1'; exit 1\n")
    crash = "/bin/sh %Y/crash"
    for name, text in (("store@", showcase.service("Store", crash, "Replicas=2", "Announce=81", "Publish=https://wiki.example",
                                                   more="Type=notify")),
                       ("pages", showcase.service("Pages", showcase.SLEEP, "Needs=store"))):
        cluster.hosts[0].write(f"/root/wiki/{name}.service", text)
    ctl(cluster, "set", "service_network=10.96.0.0/24")
    ctl(cluster, "apply", "/root/wiki", check=False)
    with visit(cluster, "#/") as tab:
        tab.wait_text("FATAL: no such table", ".last-error")
        tab.wait_text("pages.service is stuck", ".problems")
        [item] = (text for text in tab.texts(".problems li") if "store@" in text or "pages" in text)
        assert item.index("store@") < item.index("pages"), item
        assert tab.texts(".counter")[0].split()[0] == str(len(tab.texts(".problems li")))
        assert tab.texts(".tile:first-child .bar [data-tone=bad]")
        tab.click("[aria-label=Applications] a", "wiki")
        tab.wait_text("degraded", ".heading")
        tab.wait_text("no proxy", ".url")
        assert tab.texts(".url a") == ["https://wiki.example"] and len(tab.texts(".problems > li")) == 1
        assert tab.texts("[aria-label=Services] .strong") == ["store@.service", "pages.service"]
        tab.visit("#/units/store@1.service?tab=journal")
        tab.wait_text("bye", ".journal")
        assert "container died" not in tab.texts(".journal")[0] and tab.texts("[name=podman]")
        tab.visit("#/units/store@1.service?tab=journal&podman=yes")
        tab.wait_text("container died", ".journal")

        job = write_service(cluster.hosts[0], "again.service", {"RunOnce": "yes", "MachineID": cluster.hosts[0].machine_id},
                            "/bin/false", {"Type": "oneshot"})
        for _ in range(3):
            ctl(cluster, "start", job, check=False)
        tab.visit("#/events?unit=again&kind=run")
        tab.wait_text("3 times", "tbody tr")
        tab.visit("#/events?unit=again&kind=run&repeats=all")
        assert len(tab.texts("tbody tr")) == 3
    ctl(cluster, "destroy", "wiki/", "again.service")


def faults_of(tab: Tab, what: str) -> list[str]:
    faults = [f"{what}: {text}" for text in tab.texts(".failure")] + layout_faults(tab, what)
    for width, scheme in ((390, "light"), (1280, "light"), (1280, "dark")):
        tab.resize(width, 844)
        tab.set_scheme(scheme)
        tab.wait_frame()
        faults += [f"{what}, {width} px, {scheme}: {fault}" for fault in tab.evaluate(VIOLATIONS)]
    return faults


@lab_test(tier="long", deadline_s=300)
def test_every_screen_is_accessible_and_fits_a_phone(cluster: Cluster) -> None:
    if not AXE.exists():
        raise NotHere("axe-core is not installed (tools/setup-web)")
    odd = ODD_NAME.replace("\\", "%5C")
    tabs = [f"units/web@.service?tab={name}" for name in ("", "journal", "placement", "revisions", "file")]
    faults = []
    with visit(cluster, "#/", "--allow-changes") as tab:
        tab.evaluate(AXE.read_text())
        for address in ("", "units", *tabs, "units/mailer.service", "units/search.service", f"units/{odd}?tab=journal",
                        "units/none.service", "machines?group=disk", f"machines/{cluster.where(ODD_NAME)[0].machine_id}",
                        "charts", "jobs", "services", "events", "units/web@.service"):
            tab.visit(f"#/{address}")
            faults += faults_of(tab, address)
        tab.click("button", "Scale")
        faults += faults_of(tab, "a change")
        tab.press("Escape", "/")
        tab.wait_text("odd", "#search a")
        faults += faults_of(tab, "the search")
        tab.press("Escape")
        tab.evaluate("location.hash += '?offset=x'")
        tab.wait_text("invalid", ".banner")
        faults += faults_of(tab, "the banner")
        tab.evaluate("localStorage.clear()")
        tab.wait_text("You need a new link", "h1")
        faults += faults_of(tab, "the login")
    ctl(cluster, "destroy", ODD_NAME)
    assert not faults, "\n".join(faults)


@lab_test(tier="long", deadline_s=300)
def test_a_crash_appears_within_two_seconds(cluster: Cluster) -> None:
    [host] = cluster.wait_active("db.service")
    with visit(cluster, "#/") as tab:
        tab.evaluate("window.isSamePage = true")
        host.run(["kill", "-KILL", str(host.main_pid("db.service"))])
        begin = patience.now()
        tab.wait_text("db.service has failed", ".problems")
        took_s = patience.now() - begin
        print(f"the crash appeared after {took_s:.2f} s")
        assert took_s <= 2 * patience.FACTOR and tab.evaluate("window.isSamePage"), took_s
        ctl(cluster, "restart", "db.service")
        wait_until(lambda: tab.texts(".problems")[0], 30, "its end", accept=lambda text: "db.service" not in text)


@lab_test(tier="long", deadline_s=300)
def test_focus_scroll_and_selection_survive_updates(cluster: Cluster) -> None:
    ctl(cluster, "start", *(write_service(cluster.hosts[0], f"row{number}.service") for number in range(3)))
    state = "[document.activeElement.innerText, getSelection().toString(), scrollY > 100]"
    with visit(cluster, "#/units") as tab:
        tab.resize(1280, 400)
        tab.evaluate("""{ const link = [...document.querySelectorAll("tbody a")].find((a) => a.innerText === "row1.service");
                          link.focus(); getSelection().selectAllChildren(link); }""")
        before = tab.evaluate(state)
        assert before == ["row1.service", "row1.service", True], before
        # The row moves to the end of its group, and back.
        for verb, above in (("unload", "row2.service"), ("start", "row0.service")):
            ctl(cluster, verb, "row1.service")
            wait_until(lambda: tab.texts("tbody .strong"), 30, "the move",
                       accept=lambda rows: rows[rows.index("row1.service") - 1] == above)
            assert tab.evaluate(state)[:2] == before[:2] and tab.evaluate("scrollY") > 100, (verb, tab.evaluate(state))

        tab.click("[name=label]")
        tab.press(*"half")
        ctl(cluster, "destroy", "row0.service", "row1.service", "row2.service")
        wait_until(lambda: tab.texts("table")[0], 30, "the rows to go", accept=lambda text: "row" not in text)
        assert tab.evaluate("document.activeElement.value") == "half"


@lab_test(tier="long", deadline_s=300)
def test_the_journal_follows_and_pauses(cluster: Cluster) -> None:
    start(cluster, "talker.service", showcase.service("Talks", "/bin/sh -c 'touch /run/talk; exec tail -n0 -f /run/talk'"))
    [host] = cluster.wait_active("talker.service")

    def say(first: int, last: int) -> None:
        host.run(["sh", "-c", f"seq -f 'line %g' {first} {last} >>/run/talk"])
        wait_until(lambda: host.journal("talker.service", 1), 30, "the lines", accept=lambda text: f"line {last}" in text)

    top_line = """{ const box = document.querySelector(".journal").getBoundingClientRect();
                    document.elementFromPoint(box.x + 50, box.y + 30).closest("p").lastChild.innerText }"""
    with visit(cluster, "#/units/talker.service?tab=journal") as tab:
        say(1, 100)
        tab.wait_text("line 100", ".journal")
        tab.evaluate("document.querySelector('.journal').scrollTop = -600")
        read = tab.evaluate(top_line)
        say(101, 120)
        tab.wait_text("line 120", ".journal")
        assert tab.evaluate(top_line) == read

        tab.click("button", "Pause")
        say(121, 130)
        ctl(cluster, "restart", "talker.service")
        assert tab.texts(".journal .text")[-1] == "line 120"
        tab.click("button", "Follow")
        tab.wait_text("Stopped", ".journal")
        lines = [line for line in tab.texts(".journal .text") if line.startswith("line")]
        assert lines == [f"line {number}" for number in range(1, 131)], lines

        say(131, 3000)
        tab.wait_text("line 3000", ".journal")
        assert len(tab.texts(".journal p")) == 1000
    ctl(cluster, "destroy", "talker.service")


@lab_test(tier="long", deadline_s=300)
def test_ten_tabs_and_ten_windows(cluster: Cluster) -> None:
    addresses = ["units", "", "machines", "jobs", "events", "services", "units?pattern=w", "units/web@.service",
                 "units/db.service?tab=journal", "units/worker@.service?tab=journal"]
    for window in (False, True):
        with Browser() as browser, serve(cluster) as dashboard:
            browser.open(dashboard.link, script=LACK_FOCUS).wait_loaded()
            tabs = []
            for address in addresses:
                script = COUNT_REQUESTS + (LACK_FOCUS if window and address != addresses[-1] else "")
                tabs.append(browser.open(f"{dashboard.origin}/#/{address}", window=window, script=script))
                tabs[-1].wait_loaded()
            hidden = [tab for tab in tabs if tab.evaluate("document.hidden")]
            assert len(hidden) == (0 if window else 9), len(hidden)
            begun = [tab.wait("requests", lambda requests: requests["open"] == 0)["begun"] for tab in hidden]

            start(cluster, "news.service", showcase.service("News", showcase.SLEEP))
            for tab, before in [(tab, tab.evaluate("requests.begun")) for tab in tabs[len(hidden):]]:
                tab.wait("requests.begun", lambda count: count > before + 2)
                assert tab.evaluate("requests.most") <= 2 and tab.texts(".banner, .failure") == [], tab.texts("main")
                assert (tab.evaluate("requests.waits") > 0) == (tab is tabs[-1])
            assert [tab.evaluate("requests.begun") for tab in hidden] == begun
            tabs[0].call("Page.bringToFront")
            tabs[0].wait_text("news.service")
            ctl(cluster, "destroy", "news.service")


def status_of(dashboard: Dashboard, path: str, body: object, headers: dict[str, str]) -> int:
    with contextlib.closing(http.client.HTTPConnection(dashboard.origin.removeprefix("http://"), timeout=30)) as connection:
        connection.request("POST", path, json.dumps(body),
                           {"Origin": dashboard.origin, "Content-Type": "application/json"} | headers)
        return connection.getresponse().status


@lab_test(tier="long", deadline_s=300)
def test_wrong_host_origin_and_token_are_refused(cluster: Cluster) -> None:
    with Browser() as browser, serve(cluster) as dashboard:
        tab = browser.open(f"{dashboard.origin}/#token={'0' * 64}")
        tab.wait_text("You need a new link", "h1")
        tab.evaluate(f"location.href = '{dashboard.link}'")
        tab.wait_text("attention", "h1")

        key = {"X-Fleet-Key": tab.evaluate("localStorage.getItem('fleet-key')")}
        read = ("/fleet/v1/statuses", {"units": ["db.service"]})
        assert status_of(dashboard, *read, key) == 200
        for wrong in ({"Host": "dashboard.example"}, {"Origin": "http://127.0.0.1:1"}, {"X-Fleet-Key": "0" * 64}):
            assert status_of(dashboard, *read, key | wrong) == 403, wrong

        tab.visit("#/units/web@.service")
        assert tab.texts(".heading button") == []
        assert status_of(dashboard, "/fleet/v1/units", {"units": [{"name": "db.service", "restart": True}]}, key) == 403

        tab.evaluate("localStorage.clear()")
        browser.open(dashboard.link).wait_text("You need a new link", "h1")


def confirm(tab: Tab, verb: str, command: str, keys: str = "", outcome: str = "has accepted") -> None:
    tab.click(".heading button", verb)
    if keys:
        tab.evaluate("document.querySelector('#change input').select()")
        tab.press(*keys)
    tab.wait_text(command, "#change code")
    tab.click("#change [type=submit]")
    tab.wait_text(outcome, "#change")
    tab.press("Escape")


@lab_test(tier="long", deadline_s=300)
def test_changes_do_what_their_command_lines_say(cluster: Cluster) -> None:
    def version_of(unit: str) -> str:
        return "".join(host.show(unit, "Environment") for host in cluster.where_truly(unit))

    with visit(cluster, "#/units/web@.service", "--allow-changes") as tab:
        confirm(tab, "Restart", "fleetctl restart web@.service", outcome="paused")
        confirm(tab, "Resume", "fleetctl resume web@.service")
        wait_until(lambda: version_of("web@6.service"), 60, "the update", accept=lambda text: "VERSION=2" in text)
        tab.wait("!document.querySelector('main').innerText.includes('of 6 updated')")
        confirm(tab, "Roll back", "fleetctl rollback web@.service")
        wait_until(lambda: version_of("web@6.service"), 60, "the rollback", accept=lambda text: "VERSION=1" in text)

        tab.visit("#/units/worker@.service")
        confirm(tab, "Scale", "fleetctl scale worker@.service=5", "5")
        [host] = wait_until(lambda: cluster.where_truly("worker@5.service"), 30, "the new replica")
        tab.wait_text("5 of 5", ".facts")
        tab.click("tbody a", "worker@5")
        tab.wait_text("worker@5", "h1")
        pid = host.main_pid("worker@5.service")
        confirm(tab, "Restart", "fleetctl restart worker@5.service")
        wait_until(lambda: host.main_pid("worker@5.service"), 30, "the restart", accept=lambda new: new not in (0, pid))

        tab.visit(f"#/machines/{host.machine_id}")
        confirm(tab, "Drain", f"fleetctl drain {host.name}")
        wait_until(lambda: cluster.where_truly("worker@5.service"), 60, "the move", accept=lambda at: at and host not in at)
        tab.wait_text("draining", ".heading")
        confirm(tab, "Undrain", f"fleetctl undrain {host.name}")
        tab.wait_text("Cordon", ".heading")


@lab_test(tier="long", deadline_s=300)
def test_what_if_a_machine_is_lost(cluster: Cluster) -> None:
    [host] = cluster.wait_active("db.service")
    with visit(cluster, f"#/machines/{host.machine_id}") as tab:
        plan = json.loads(ctl(cluster, "plan", f"--lose={host.name}", "-o", "json", check=False))
        [goal] = (cluster.host_of(move["to"]) for move in plan["moves"] if move["unit"] == "db.service")
        tab.wait_text("would move to other machines", ".callout")
        assert any(re.fullmatch(rf"db.service\s*down meanwhile\s+{goal.name}", row) for row in tab.texts("tbody tr"))

        start(cluster, "pinned.service", showcase.service("Pinned", showcase.SLEEP, f"MachineID={host.machine_id}"))
        tab.wait_text("1 unit would have no machine", ".callout")
        ctl(cluster, "destroy", "pinned.service")


@lab_test(tier="long", deadline_s=300)
def test_mirrors_show_the_cost_of_a_loss(cluster: Cluster) -> None:
    unit = "[Service]\nExecStart=/bin/sleep inf\nStateDirectory=%N\nTimeoutStopSec=2\n[X-Fleet]\n"
    start(cluster, "bare.service", unit)
    start(cluster, "ledger.service", unit + "MirrorIntervalSec=2s\nFailoverMaxLossSec=1min\n")
    [mirror] = json.loads(ctl(cluster, "list-mirrors", "-o", "json", "ledger"))
    with visit(cluster, "#/") as tab:
        for text in (f"{mirror['mirror']}, ", " s old", "fails over, and loses at most", "waits for its home"):
            tab.wait_text(text, "[aria-label=Data]")
        tab.resize(360, 740)
        tab.wait_frame()
        assert tab.evaluate(OVERFLOWING) == []
        assert not (faults := layout_faults(tab, "the overview")), "\n".join(faults)
        tab.visit("#/units/ledger.service")
        tab.wait_text("Placement", ".tabs")
        tab.wait_text("fails over", "[aria-label=Data]")
        tab.visit(f"#/machines/{mirror['homeID']}")
        tab.wait_text("It fails over to its mirror: the writes of at most")
    ctl(cluster, "destroy", "bare", "ledger")
    ctl(cluster, "clean", "--what=state", "bare", "ledger")


@lab_test(tier="long", deadline_s=300)
def test_a_reboot_is_shown(cluster: Cluster) -> None:
    host = cluster.hosts[2]
    ctl(cluster, "destroy", *showcase.BAD)
    with visit(cluster, "#/") as tab:
        host.write("/run/reboot-required", "")
        tab.wait_text("needs a reboot", ".roster li")
        # The queue waits for this job, and so stays visible.
        ctl(cluster, "start", "--no-block", write_service(
            cluster.hosts[0], "long.service", {"RunOnce": "yes", "MachineID": host.machine_id}, service={"Type": "oneshot"}))
        tab.wait_text("1 running", ".tile")
        ctl(cluster, "reboot", "--required", "--no-block", "--allow-downtime")
        tab.wait_text("long.service", "[aria-label=Reboots] li")
        ctl(cluster, "reboot", "--cancel")
        tab.wait("!document.querySelector('[aria-label=Reboots]')")
    ctl(cluster, "destroy", "long.service")


def assert_banner_comes(tab: Tab, title: str) -> None:
    begin = patience.now()
    tab.wait_text("old", ".banner")
    took_s = patience.now() - begin
    print(f"the banner appeared after {took_s:.2f} s")
    assert took_s <= 5 * patience.FACTOR, took_s
    tab.wait_text(title, ".banner")
    assert re.search(r"The data below is \d+ (s|min) old", tab.texts(".banner")[0]) and tab.texts("tbody tr")


@lab_test(tier="long", deadline_s=300)
def test_a_lost_connection_is_shown_and_recovers(cluster: Cluster) -> None:
    asked, _ = cluster.others_of(cluster.wait_leader())
    with visit(cluster, "#/units", host=asked) as tab:
        for cut, mend, title in ((asked.freeze, asked.thaw, "The connection is lost"),
                                 (lambda: asked.systemctl("stop", "fleetd"), lambda: asked.systemctl("start", "fleetd"),
                                  "The connection is lost"),
                                 (asked.cut, asked.mend, "The cluster has no leader")):
            cut()
            assert_banner_comes(tab, title)
            mend()
            tab.wait("!document.querySelector('.banner')", deadline_s=60)
            cluster.wait_ready()

        leader = cluster.wait_leader()
        assert leader is not asked
        tab.visit("#/")
        leader.power_cut()
        tab.wait_text(f"{leader.name} is lost", ".problems")
        tab.wait_text("2 of 3 ready", ".tile")
        assert tab.texts(".banner") == []
        leader.boot()
        cluster.wait_ready()
        wait_until(lambda: tab.texts(".tile"), 30, "its return", accept=lambda tiles: "3 of 3 ready" in tiles[1])
