# SPDX-License-Identifier: Apache-2.0
"""The record of releases, and "rollback APP/". Podman and systemd, and not fleet, say what runs."""

from __future__ import annotations

import json
from typing import Any

from compose_project import Project, service
from containers import Image
from fleet import TOP, Cluster
from lab import Host, Lab, wait_until
from pages import Reader, form
from test_ci import Shop
from test_compose_apply import APPLY, wait_recorded
from test_container_cluster import with_addresses
from test_versions import LEVEL_14, check_alike, lead_from, previous_build, start_old, switch, wait_newest_level
from testing import lab_test

TOPIC = "compose"
COMMIT = "git add . && git -c user.name=a -c user.email=a@example.com commit -qm change &&"
UNITS = ("db.service", "web.service", "worker.service")
TOO_OLD = "requires fleet 3.3.0 or newer on all machines"


def releases(cluster: Cluster, application: str = "shop/") -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads(cluster.ctl(cluster.hosts[0], "list-releases", "-o", "json", application).stdout)
    return found


def names(release: dict[str, Any]) -> list[str]:
    return sorted(unit["name"] for unit in release["units"])


@lab_test(tier="story", topic="features", pages=["releases.md"])
def test_the_guide_undoes_a_release(lab: Lab) -> None:
    Reader(form(lab), TOP / "docs/guide/releases.md").follow()


# ---- Compose ----

def pages(project: Project, *services: str) -> set[str]:
    return {project.run(f"fleetctl exec shop-{name} cat /www/index.html").strip() for name in services}


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_fridays_code_goes_back_and_mondays_database_stays(cluster: Cluster) -> None:
    registry = with_addresses(cluster)
    built = {"build": ".", "x-fleet": {"UpdateWatchSec": "100ms"}, "expose": [8080]}
    project = Project(cluster, "shop", {
        "web": built, "worker": built,
        "migrate": {"build": ".", "command": ["cat", "/www/index.html"], "restart": "no", "x-fleet": {"RunOnce": "yes"}},
        "db": service(registry.push("mysql-lab:17", Image("db")), volumes=["data:/data"]),
    }, volumes={"data": {}, "other": {}})
    project.write("Dockerfile", f"FROM {registry.push('base:1', Image('base'))}\nCOPY index.html /www/\n")
    project.write("index.html", "one\n")
    project.write(".dockerignore", "*\n!index.html\n")
    project.apply(starts="web worker db", before=f"git init -q && {COMMIT} USER=ann")
    wait_recorded(cluster, "systemd-shop-data")
    project.file["services"]["db"]["volumes"] = ["other:/data"]
    project.apply("--force -m monday", starts="db", before=f"{COMMIT} USER=ann")
    monday, database = project.run("git rev-parse HEAD").strip(), project.containers()["db"]
    project.write("index.html", "two\n")
    project.apply("-m friday", starts="web worker", before="USER=bob")
    record = [(each["login"], each["commit"] == monday, each["dirty"], each["verdict"]) for each in releases(cluster)]
    assert record == [("bob", True, True, "done"), ("ann", True, False, "done"), ("ann", False, False, "done")], record
    project.run("fleetctl history shop-web", 0, "bob", f"{monday[:7]}-dirty")

    running, runs = project.containers(), project.run("fleetctl list-runs --no-legend | wc -l")
    project.run("fleetctl rollback --dry-run shop/", 0, "would undo release 3 (by bob", "shop-worker.service goes back",
                "shop-migrate")
    project.run("fleetctl rollback --dry-run shop-web", 0, "Would roll back shop-web.service", "shop-worker.service")
    assert project.containers() == running and len(releases(cluster)) == 3
    project.run("podman image prune --all --force")
    project.run("fleetctl rollback shop/", 0, "Rolled back shop-web.service", "Rolled back shop-worker.service", "shop-migrate")
    assert pages(project, "web", "worker") == {"one"} and project.containers()["db"] == database
    assert project.run("fleetctl list-runs --no-legend | wc -l") == runs
    assert (releases(cluster)[0]["commit"], releases(cluster)[0]["dirty"], releases(cluster)[1]["undoneBy"]) == (monday, False, 4)

    project.run("fleetctl rollback shop/", 1, "--force")  # That would be Monday's release.
    project.run("fleetctl rollback shop-db", 1, "--force")
    assert project.containers()["db"] == database

    project.apply(starts="web worker")
    assert pages(project, "web", "worker") == {"two"}
    said = project.run("fleetctl rollback shop-web", 0, "shop-worker.service")
    assert (pages(project, "web"), pages(project, "worker")) == ({"one"}, {"two"})
    project.run(said.split("to undo all of it: ")[1].splitlines()[0])
    assert pages(project, "web", "worker") == {"one"}
    project.write("index.html", "one\n")
    said = project.apply()
    assert all(f"shop-{name}.service is unchanged" in said for name in ("web", "worker", "db")), said

    project.run("fleetctl rollback --release=1 --force shop/")
    assert project.containers()["db"].markers != database.markers


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_an_automatic_rollback_takes_the_worker_along(cluster: Cluster) -> None:
    registry = with_addresses(cluster)

    def use(tag: str, files: dict[str, str] = {}) -> None:
        image = registry.push(f"shop:{tag}", Image(tag, files))
        services = project.file["services"]
        services["web"] = service(image, **{"x-fleet": {"UpdateOnFailure": "rollback", "UpdateWatchSec": "3s"}})
        services["worker"] = service(image, command=["sh", "-c", "trap exit TERM; sleep inf & wait"], expose=[])

    project = Project(cluster, "shop", {"db": service(registry.push("db:1", Image("db")))})
    use("v1")
    project.apply(starts="web worker db")
    use("v2")
    project.apply(starts="web worker")
    use("v3", {"bin/serve": "#!/bin/sh\nsleep 1; exit 1\n"})
    project.run(APPLY, 1, "rolled back", "shop-worker.service")
    project.run("fleetctl rollback shop/", 0, "shop/ is not changed", "--release=")
    assert pages(project, "web", "worker") == {"v2"}
    assert [each["verdict"] for each in releases(cluster)] == ["rolled-back", "done", "done"]
    use("v2")
    project.apply()


@lab_test(tier="long", topic="applications", hosts=1, deadline_s=300)
def test_the_advice_after_a_failed_release_undoes_all_of_it(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    apply(cluster, host, db=1, web=1, worker=1)
    write_version(host, "worker", 2)
    write_version(host, "web", 2, "/bin/false")
    said = cluster.ctl(host, "apply", "/root/shop", check=False)
    assert said.returncode == 1 and "To undo:     fleetctl rollback shop/\n" in said.stderr, said
    wait_advice(cluster, "fleetctl rollback shop/")
    host.write("/root/other/shop/namesake.service", "[Service]\nExecStart=/bin/sleep inf\n")
    cluster.ctl(host, "apply", "/root/other/shop")
    wait_advice(cluster, f"fleetctl rollback {releases(cluster, '/root/shop/')[0]['application']}/")
    cluster.ctl(host, "destroy", "namesake")
    write_version(host, "db", 2)
    cluster.ctl(host, "apply", "/root/shop", check=False)
    wait_advice(cluster, "fleetctl rollback web.service")  # The newest release is now the database's.
    cluster.ctl(host, "rollback", "--release=1", "shop/")
    assert versions(cluster) == [1, 1, 1]


def wait_advice(cluster: Cluster, command: str) -> None:
    wait_until(lambda: cluster.ctl(cluster.hosts[0], "status", check=False).stdout, 60, command,
               accept=lambda said: command in said)


# ---- a releaser ----

@lab_test(tier="long", topic="containers", hosts=2, deadline_s=900)
def test_a_releaser_undoes_only_its_own_release(lab: Lab) -> None:
    shop = Shop(lab)
    for tag in ("v2", "v3"):
        shop.push(tag)
    shop.ctl("release", "shop/", "--tag=v2")
    shop.runner.run(["env", "GITHUB_ACTOR=ann", f"GITHUB_SHA={'1a' * 20}", *shop.command("release", "shop/", "--tag=v3")],
                    timeout=300)
    newest = json.loads(shop.ci("list-releases", "-o", "json", "shop/"))[0]
    assert (newest["login"], newest["commit"], newest["tag"]) == ("ann", "1a" * 20, "v3") and "ci" in newest["user"], newest
    assert "migrate.service" in shop.ci("rollback", "shop/") and shop.runs() == {"v2"}
    pids = shop.pids()
    for words in (["shop/"], ["--force", "shop/"], ["--release=1", "shop/"], ["--dry-run", "shop/"]):
        assert "operator" in (said := shop.ci("rollback", *words, status=1)), said
    assert shop.pids() == pids
    shop.ctl("rollback", "shop/")
    assert shop.runs() == {"v1"}


# ---- other versions ----

def write_version(host: Host, name: str, version: int, command: str = "/bin/sleep inf") -> None:
    host.write(f"/root/shop/{name}.service",
               f"[Service]\nEnvironment=VERSION={version}\nExecStart={command}\n[X-Fleet]\nUpdateWatchSec=500ms\n")


def apply(cluster: Cluster, host: Host, **wanted: int) -> None:
    for name, version in wanted.items():
        write_version(host, name, version)
    cluster.ctl(host, "apply", "/root/shop")


def versions(cluster: Cluster) -> list[int]:
    return [int(host.show(unit, "Environment").split("VERSION=")[1].split()[0]) for unit in UNITS
            for host in cluster.where_truly(unit)]


def pids(cluster: Cluster) -> list[int]:
    return [host.main_pid(unit) for unit in UNITS for host in cluster.where_truly(unit)]


@lab_test(tier="long", topic="upgrades", hosts=3, deadline_s=900)
def test_after_an_upgrade_only_the_last_release_is_undone(lab: Lab) -> None:
    cluster, _ = start_old(lab, LEVEL_14, {})
    first = cluster.hosts[0]
    apply(cluster, first, db=1, web=1, worker=1)
    apply(cluster, first, db=2)
    apply(cluster, first, web=2, worker=2)
    running = pids(cluster)
    for host in cluster.hosts:
        switch(cluster, host, cluster.build)
    wait_newest_level(cluster, first)
    assert [names(each) for each in releases(cluster)] == [list(UNITS[1:]), [UNITS[0]], list(UNITS)] and pids(cluster) == running
    cluster.ctl(first, "rollback", "shop/")
    assert versions(cluster) == [2, 1, 1] and pids(cluster)[0] == running[0]

    first.install(previous_build(LEVEL_14) / "fleetctl/fleetctl", "/usr/local/bin/old-fleetctl")
    first.run(["old-fleetctl", "apply", "/root/shop"], timeout=120)
    assert versions(cluster) == [2, 2, 2] and names(releases(cluster)[0]) == list(UNITS[1:])
    cluster.ctl(first, "rollback", "shop/")
    assert versions(cluster) == [2, 1, 1] and pids(cluster)[0] == running[0]
    check_alike(cluster)


@lab_test(tier="long", topic="upgrades", hosts=3, deadline_s=900)
def test_a_mixed_cluster_refuses_what_is_new(lab: Lab) -> None:
    cluster, _ = start_old(lab, LEVEL_14, {})
    new, old, _ = cluster.hosts
    switch(cluster, new, cluster.build)
    apply(cluster, new, db=1, web=1, worker=1)
    for version, leader in ((2, old), (3, new)):
        lead_from(cluster, leader)
        apply(cluster, new, db=version)
        apply(cluster, new, web=version, worker=version)
        running = pids(cluster)
        for words in (["rollback", "--dry-run", "shop/"], ["rollback", "--dry-run", "web"], ["rollback", "--release=1", "shop/"],
                      ["list-releases"]):
            said = cluster.ctl(new, *words, check=False)
            assert said.returncode == 1 and TOO_OLD in said.stderr, said
        assert pids(cluster) == running and versions(cluster) == [version] * 3
        assert "goes back by its own history" in cluster.ctl(new, "rollback", "shop/").stderr
        assert versions(cluster) == [1, 1, 1]
        apply(cluster, new, db=1, web=1, worker=1)
    check_alike(cluster)
