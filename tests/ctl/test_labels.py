# SPDX-License-Identifier: Apache-2.0
"""--label, with a fleetd that ignores the parameter label=, as an older one does: fleetctl must not act on all units. Run by
test_ctl.py."""

from __future__ import annotations

import json

from bench import Bench
from fake_fleetd import Json

ID = "aaaaaaaa0000000000000000000000aa"


def service(labels: str) -> str:
    return f"[Service]\nExecStart=/bin/sleep inf\n[X-Fleet]\nLabels={labels}\n"


def add_units(b: Bench, state: str = "launched") -> None:
    b.fake.add("api.service", service("app=shop tier=back"), state)
    b.fake.add("db.service", "[Service]\nExecStart=/bin/sleep inf\n", state)
    for number in "12":
        b.fake.add(f"web@{number}.service", service("app=shop tier=front number=%i"), state)


def changed(b: Bench) -> list[str]:
    return [unit["name"] for body in b.posted() for unit in body["units"]]


def test_commands_without_names_mean_all_units_with_the_label(b: Bench) -> None:
    for verb in ("stop", "unload", "restart", "destroy"):
        b.clean()
        add_units(b)
        b.run(verb, "--label=tier=front")
        assert changed(b) == ["web@1.service", "web@2.service"], (verb, changed(b))
    for verb in ("start", "load"):
        b.clean()
        add_units(b, "loaded" if verb == "start" else "inactive")
        b.expect([verb, "--label=app=shop"], 0, None, "")
        assert changed(b) == ["api.service", "web@1.service", "web@2.service"], (verb, changed(b))


def test_a_template_that_is_not_started_is_named(b: Bench) -> None:
    """As by a pattern, it is not started. But somebody who starts all units of a shop may miss it."""
    b.fake.add("web@.service", service("app=shop"))
    b.fake.units["web@.service"]["replicas"] = 2
    left_out = "Skipping template web@.service: it is inactive, and must be started by name\n"
    b.expect(["start", "--label=app=shop"], 4, "",
             f"{left_out}Error starting units: no stored unit matches --label=app=shop\n")
    b.fake.add("db.service", service("app=shop"), "loaded")
    b.expect(["start", "--label=app=shop"], 0, ["Unit db.service launched"], left_out)
    assert changed(b) == ["db.service"]
    b.expect(["start", "--no-block", "--label=app=shop", "web@"], 0, "Triggered unit web@.service start\n", "")


def test_a_label_or_pattern_passes_over_jobs_and_the_services_of_timers(b: Bench) -> None:
    job = "[Service]\nType=oneshot\nExecStart=/bin/true\n[X-Fleet]\nRunOnce=yes\nLabels=app=shop\n"

    def shop(backup: str) -> None:
        b.clean()
        b.fake.add("web.service", service("app=shop"), "loaded")
        b.fake.add("migrate.service", job)
        b.fake.units["migrate.service"]["result"] = "succeeded"
        b.fake.add("import.service", job, "launched")
        b.fake.add("backup.service", service("app=shop"), backup)
        b.fake.add("night.timer", "[Timer]\nOnCalendar=05:00\nUnit=backup.service\n", "launched")
        b.fake.on("GET", "/timers", json={"timers": [{"name": "night.timer", "activates": "backup.service"}]})

    for choice in ("--label=app=shop", "*.service"):
        for verb, names in (("start", ["import.service", "web.service"]), ("restart", ["web.service"])):
            shop("loaded")
            b.expect([verb, "--no-block", choice], 0, None, ["Skipping backup.service: night.timer starts it",
                                                             "Skipping job migrate.service: it has finished (succeeded"])
            assert changed(b) == names, (verb, choice, changed(b))
    shop("inactive")
    b.expect(["start", "--no-block", "back*"], 0, "", "Loading backup.service without starting it: night.timer starts it\n")
    assert b.fake.units["backup.service"]["desiredState"] == "loaded"
    shop("loaded")
    b.expect(["start", "--no-block", "--label=app=shop", "backup", "migrate"], 0, None, "")
    assert changed(b) == ["backup.service", "migrate.service"]


def test_several_labels_and_names_restrict_each_other(b: Bench) -> None:
    add_units(b)
    for words, names in (("--label=app=shop --label=number=1", "web@1"), ("--label=app=shop,tier!=front", "api"),
                         ("--label=app web@*", "web@1 web@2"), ("--label=app db web@2.service", "web@2"),
                         ("--label=!app", "db"), ("--label=tier=back --label=tier=front", "")):
        b.fake.log.clear()
        code, _, err = b.run("stop", "--no-block", *words.split())
        assert code == 0 and changed(b) == [f"{name}.service" for name in names.split()], (words, changed(b), err)


def test_a_label_without_a_unit(b: Bench) -> None:
    """It is like a pattern that matches nothing."""
    add_units(b)
    for verb in ("stop", "restart", "destroy", "unload", "status", "cat", "explain", "journal", "reload", "show", "history"):
        b.expect([verb, "--label=app=nosuch"], 0, "", "No unit matches --label=app=nosuch\n")
    b.expect(["start", "--label=app=nosuch"], 4, "", "Error starting units: no stored unit matches --label=app=nosuch\n")
    b.expect(["stop", "web*", "--label=app", "--label=tier=back"], 0, "",
             "No unit matches web* with --label=app --label=tier=back\n")
    b.expect(["is-active", "--label=app=nosuch"], 4, "", "")
    assert changed(b) == []


def test_what_is_no_label_selects_nothing(b: Bench) -> None:
    """As a script's unset variable leaves it."""
    add_units(b)
    for label in ("", "app=", "app!=", "=shop", "app in (shop, web)"):
        b.expect(["destroy", f"--label={label}"], 2, "", ["Error: --label: ", "is not one of KEY=VALUE, KEY!=VALUE, KEY, !KEY"])
    b.expect(["destroy"], 2, "", ["No units given"])
    b.expect(["submit", "--label=app=shop", "a.service"], 2, "", "fleetctl submit: there is no option --label\n")
    assert changed(b) == []


def test_the_server_is_asked_for_the_labels(b: Bench) -> None:
    add_units(b)
    b.run("stop", "--label=app=shop")
    assert [entry[2] for entry in b.fake.requests("GET", "/units")] == [{"label": "app=shop"}]
    assert b.fake.requests("GET", "/units/db.service") == []


def test_readers_take_labels(b: Bench) -> None:
    add_units(b)
    b.expect(["cat", "--label=number=2"], 0, ["Labels=app=shop tier=front number=%i"], "")
    b.expect(["status", "--label=tier=back"], 3, "", "Unit api.service does not appear to be loaded.\n")
    b.fake.states = [{"name": "api.service", "systemdActiveState": "active"}]
    b.expect(["is-active", "--label=tier=back"], 0, "active\n", "")
    b.fake.on("GET", "/history/api.service", json={"name": "api.service"})
    b.expect(["history", "--no-legend", "--label=tier=back"], 0, "", "")
    assert len(b.fake.requests("GET", "/history/api.service")) == 1


def test_top_asks_for_the_units(b: Bench) -> None:
    b.fake.on("GET", "/usage", json={"machines": [{"machineID": ID, "hostname": "node1", "units": [{"name": "web@1.service"}]}]})
    b.expect(["top", "--once", "--label=app=shop"], 0, ["web@1.service"], "")
    assert [entry[2] for entry in b.fake.requests("GET", "/usage")] == [{"label": "app=shop"}]


def test_history_of_a_template_stands_for_its_replicas(b: Bench) -> None:
    for name in ("web@.service", "web@1.service", "web@blue.service"):
        b.fake.add(name, service("app=shop"), "launched")
        b.fake.on("GET", f"/history/{name}", json={"name": name, "revisions": []})
    b.fake.units["web@1.service"]["replicaOf"] = "web@.service"
    for chosen in ("--label=app=shop", "web@*"):
        b.expect(["history", "--no-legend", chosen], 0, "web@.service:\n\nweb@blue.service:\n", "")
    b.expect(["history", "--no-legend", "web@.service", "web@1"], 0, "web@.service:\n\nweb@1.service:\n", "")


def test_lists(b: Bench) -> None:
    add_units(b)
    names = ["list-unit-files", "--no-legend", "--fields=unit,labels"]
    b.expect([*names, "--label=tier=back"], 0, "api.service\tapp=shop,tier=back\n", "")
    b.expect([*names, "--label=!app"], 0, "db.service\t-\n", "")
    b.expect([*names, "--label=app", "web@2"], 0, "web@2.service\tapp=shop,number=2,tier=front\n", "")
    units: list[Json] = [{"name": "api.service", "machineID": ID, "systemdActiveState": "active", "labels": {"app": "shop"}},
                         {"name": "db.service", "machineID": ID, "systemdActiveState": "active"}]
    b.fake.states = units
    b.expect(["list-units", "--no-legend", "--fields=unit,labels"], 0, "api.service\tapp=shop\ndb.service\t-\n", "")
    b.expect(["list-units", "--no-legend", "--fields=unit", "--label=app"], 0, "api.service\n", "")
    b.expect(["--no-legend", "--fields=unit", "--label=!app"], 0, "db.service\n", "")
    expected: list[tuple[list[str], list[dict[str, str]]]] = [
        (["list-units"], [{"app": "shop"}, {}]), (["list-unit-files", "api", "db"], [{"app": "shop", "tier": "back"}, {}])]
    for words, labels in expected:
        found = json.loads(b.run(*words, "-o", "json")[1])
        assert [unit["labels"] for unit in found] == labels, found
    b.fake.on("GET", "/rollouts", json={"rollouts": units})
    b.expect(["list-rollouts", "--no-legend", "--fields=unit,labels", "--label=app"], 0, "api.service\tapp=shop\n", "")
