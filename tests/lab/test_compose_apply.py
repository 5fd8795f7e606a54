# SPDX-License-Identifier: Apache-2.0
"""fleetctl apply compose.yaml: releases, secrets, previews, and the edits that it refuses."""

from __future__ import annotations

import copy
import json
import os
import random
import re
from collections import Counter
from typing import Any

from compose_project import Project, service
from containers import Image
from fleet import Cluster
from lab import wait_until
from publishing import prepare
from test_container_cluster import with_addresses
from test_moves import get
from testing import lab_test

TOPIC = "compose"
APPLY = "fleetctl apply compose.yaml"
GIT = "git init -q . && git remote add origin https://git.test/{}.git"


def wait_recorded(cluster: Cluster, volume: str) -> None:
    """A home records a volume when its unit has served with it for a second."""
    wait_until(lambda: [name for home in get(cluster, "homes") for name in home.get("directories", [])], 30,
               f"a home to record {volume}", accept=lambda names: any(volume in name for name in names))


def shop(cluster: Cluster, name: str) -> Project:
    registry = with_addresses(cluster)
    project = Project(cluster, name, {
        "web": service(registry.push("web:1", Image("web")), environment={"URL": "postgres://shop:${DB_PASSWORD}@db:8080/a"}),
        "db": service(registry.push("mysql-lab:17", Image("db")), volumes=["data:/data", "logs:/logs"],
                      environment={"PASSWORD": "${DB_PASSWORD:?}", "PGDATA": "/data/pg"}),
    }, volumes={"data": {}, "logs": {}, "other": {}})
    project.write(".env", "DB_PASSWORD=s3cret-one\n")
    return project


def has_password(project: Project, unit: str, value: str) -> None:
    project.run(f"fleetctl exec {unit} env | grep -q {value}")


@lab_test(tier="story", pages=["compose-apply.md"], hosts=1, deadline_s=600)
def test_a_release_restarts_only_what_has_changed(cluster: Cluster) -> None:
    project = shop(cluster, "shop")
    services = project.file["services"]
    project.run(GIT.format("acme/shop"))
    project.run(f"DB_PASSWORD= {APPLY}", 1, "line", "service db: PASSWORD has no value")
    project.run(f"{APPLY} --dry-run && fleetctl plan compose.yaml", 0, "Credential shop-db.PASSWORD would be set")
    project.run("fleetctl list-credentials | grep shop-", 1)
    project.apply(starts="web db")
    project.run("fleetctl exec shop-web wget -qO- db:8080 && fleetctl status shop/", 0, "db\n")
    project.run("fleetctl diff compose.yaml && fleetctl verify --fatal-warnings compose.yaml")

    clone = f"mkdir -p ../job; cp compose.yaml ../job; cd ../job; {GIT.format('acme/shop')};"
    assert '"changed":false' in project.apply("-o json", before=clone).replace(" ", "")
    services["web"]["environment"]["COLOR"] = "red"
    project.run("fleetctl diff compose.yaml", 1, "+Environment=COLOR=red", "service web")
    project.apply(starts="web", before=clone)
    has_password(project, "shop-web", "s3cret-one")

    services["admin"] = service(services["web"]["image"], volumes=["data:/seen:ro"])
    assert "cannot reach admin until it is renewed: fleetctl apply --regenerate compose.yaml" in project.apply(starts="admin")
    project.apply("--regenerate", starts="web db")
    del services["admin"]
    project.apply("--prune")

    project.write(".env", "DB_PASSWORD=s3cret-two\n")
    project.run(f"{APPLY} --force", 1, "--update-credentials")
    project.apply("--update-credentials", starts="web db")
    has_password(project, "shop-db", "s3cret-two")
    project.run("cd ..; fleetctl destroy --purge shop/ && ! ls /tmp | grep fleet-compose")


def check_refusals(project: Project) -> None:
    """The real programs obey a guard and the leader. tests/unit/fleetctl/test-compose-guards.c has the other edits."""
    good = project.file
    db = good["services"]["db"]
    for keys, why in (({"volumes": ["other:/data", "logs:/logs"]}, 'mount a volume with "name: systemd-edits-data"'),
                      ({"x-fleet": db["x-fleet"] | {"MachineMetadata": "disk=ssd"}}, "machines that fit")):
        project.file = good | {"services": good["services"] | {"db": db | keys}}
        project.run(f"{APPLY} --prune", 1, why, "compose.yaml: line ")
    project.file = good | {"volumes": good["volumes"] | {"data": {"driver_opts": {"type": "tmpfs", "device": "tmpfs"}}}}
    project.run(APPLY, 1, "other driver_opts")
    project.file = good
    project.run(f"mkdir ../rival; cp compose.yaml ../rival; cd ../rival; {GIT.format('rival/site')}; {APPLY} --prune", 1,
                "of another repository")


@lab_test(tier="long", hosts=2, deadline_s=900)
def test_no_edit_loses_data_without_the_users_word(cluster: Cluster) -> None:
    project = shop(cluster, "edits")
    services = project.file["services"]
    services["db"]["x-fleet"]["MirrorIntervalSec"] = "1h"
    project.apply(starts="web db", before=GIT.format("acme/edits") + ";")
    first = project.containers()
    check_refusals(project)
    assert project.containers() == first
    project.run("fleetctl diff compose.yaml")

    services["db"]["volumes"][0] = "other:/data"
    project.apply("--force", starts="db")
    assert project.containers()["db"].markers != first["db"].markers
    project.run("fleetctl rollback --force edits-db")
    wait_recorded(cluster, "systemd-edits-data")
    project.run(APPLY, 1, "name: systemd-edits-data")
    project.file["volumes"]["other"] = {"name": "systemd-edits-data"}
    output = project.apply()
    assert "WARNING" not in output, output
    services["pg"] = services.pop("db")
    project.apply("--prune", starts="pg")
    assert project.containers()["pg"].markers == first["db"].markers

    with_addresses(cluster).push("web:1", Image("newer"))
    project.apply()
    project.apply("--pull", starts="web")
    project.write("prod.yaml", "services: {web: {environment: {MODE: prod}}}")
    project.run(f"{APPLY} prod.yaml && fleetctl exec edits-web cat /www/index.html", 0, "newer")
    project.run(APPLY, 1, "it was applied with prod.yaml")

    running = project.containers()
    services["pg"]["volumes"].append("/srv/absent:/more:ro")
    project.run(f"{APPLY} prod.yaml", 1, "it gains access to its machine by /srv/absent")
    project.run(f"{APPLY} prod.yaml --force", 1, "/srv/absent': No such file")
    assert project.containers() == running


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_a_preview_is_apart_and_leaves_nothing(cluster: Cluster) -> None:
    project = shop(cluster, "site")
    web = project.file["services"]["web"]
    web["x-fleet"]["Publish"] = "http://${SITE:-www}.example.test"
    project.file["volumes"]["data"] = {"name": "site-rows"}
    project.run(APPLY, 1, "http://www.example.test is not served", "fleetctl add --now publish")
    for one in cluster.hosts:
        prepare(one)
    project.run("fleetctl add --now publish")
    assert "Published http://www.example.test" in project.apply()

    def inventory() -> str:
        return project.run("fleetctl list-unit-files --fields=unit; fleetctl list-credentials | cut -f1; "
                           "podman volume ls -q | sort")

    before, original = inventory(), project.containers()
    project.run(f"{APPLY} --as=pr-12", 1, "www.example.test")
    assert inventory() == before
    preview = f"SITE=pr-12 DB_PASSWORD=s3cret-preview {APPLY} --as=pr-12"
    project.run(preview, 0, "Published http://pr-12.example.test")
    has_password(project, "pr-12-site-db", "s3cret-preview")
    project.run("fleetctl exec pr-12-site-db sh -c '! test -e /data/marker && echo preview >/www/index.html'")
    project.run("fleetctl exec pr-12-site-web wget -qO- db:8080", 0, "preview")
    web["environment"]["DATABASE"] = web["environment"].pop("URL")
    del project.file["services"]["db"]
    wait_recorded(cluster, "pr-12-site-rows")
    project.run(f"{preview} --prune")
    project.run("fleetctl destroy --purge pr-12/")
    wait_until(inventory, 30, "the preview to be gone", accept=lambda now: now == before)
    assert project.containers() == original

    web["command"] = ["sh", "-c", "trap exit TERM; nc -ll -p 8080 -e echo -e 'HTTP/1.0 500 No\\r\\n\\r' & wait"]
    project.run(f"SITE=new {APPLY} --as=new --deadline=60s", 1, "http://new.example.test is not served")


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_defaults_and_new_names_change_nothing_in_silence(cluster: Cluster) -> None:
    project = shop(cluster, "quiet")
    services = project.file["services"]
    services["web"] |= {"environment": {"URL": "${URL:-sqlite:///dev.db}", "MODE": "${MODE:-dev}"},
                        "env_file": [{"path": "web.env", "required": False}]}
    services["db"] |= {"container_name": "database", "command": [
        "sh", "-c", "mkdir /data/lock || touch /data/twice; trap 'sleep 5; rmdir /data/lock; exit' TERM; serve & wait"]}
    project.file["volumes"]["data"] = {"name": "quiet-rows"}
    project.write("web.env", "COLOR=red\n")
    project.apply(starts="web db", before="MODE=live URL=postgres://shop:s3cret-url@database:8080")
    project.apply("--update-credentials", before="MODE=live")
    project.run(APPLY, 1, "it was applied with MODE")
    assert "keeps the cluster's values of web.env" in project.apply(before="rm web.env; MODE=live")
    project.write("web.env", "COLOR=red\n")
    project.run(f"COMPOSE_PROJECT_NAME=loud {APPLY} --force", 1, "quiet-db.service", "no option overrules")

    services["pg"] = services.pop("db")
    project.apply("--prune", starts="pg web", before="MODE=live")
    has_password(project, "quiet-web", "s3cret-url")
    project.run("fleetctl exec quiet-web wget -qO- database:8080 && fleetctl exec quiet-pg test ! -e /data/twice")


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_new_passwords_restart_a_service_once(cluster: Cluster) -> None:
    project = shop(cluster, "once")
    services = project.file["services"]
    services["web"] |= {"volumes": ["other:/logs"]}
    for keys in services.values():
        keys["environment"] |= {"A_TOKEN": "${TOKEN}", "B_TOKEN": "${TOKEN}"}
        keys["command"] = ["sh", "-c", "echo $${A_TOKEN#*-}$${B_TOKEN#*-}$$COLOR >>/logs/starts; exec serve"]
    project.apply(starts="web db", before="TOKEN=s3cret-1")
    services["web"]["environment"]["COLOR"] = "red"
    said = project.apply("--update-credentials", starts="web db", before="TOKEN=s3cret-2")
    assert said.count("is changed") == said.count("_TOKEN is changed") == 4, said
    services["web"]["x-fleet"]["UpdateWatchSec"] = "200ms"  # That alone would restart nothing.
    project.apply("--update-credentials --regenerate", starts="web db", before="TOKEN=s3cret-3")
    for name, starts in (("web", "11 22red 33red"), ("db", "11 22 33")):
        assert project.run(f"fleetctl exec once-{name} cat /logs/starts").split() == starts.split()
        assert re.findall(r"(?m)^\d+(?=\t)", project.run(f"fleetctl history once-{name}")) == ["1", "2", "3"]
    services["db"]["environment"]["B_TOKEN"] = ""
    project.run(f"TOKEN=s3cret-3 {APPLY}", 1, "it loses the secret that it has as B_TOKEN")
    project.run("printf new | fleetctl set-credential --no-restart once-db.A_TOKEN")
    wait_until(lambda: "run fleetctl restart once-db" in project.attempt("fleetctl diff compose.yaml")[1], 60, "the warning")


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_the_data_of_a_pruned_service_stays_guarded(cluster: Cluster) -> None:
    project = shop(cluster, "back")
    web, db = project.file["services"].values()
    db["volumes"].append("/srv/back:/more")
    project.apply(starts="web db", before="mkdir /srv/back;")
    markers = project.containers()["db"].markers
    project.file["services"] = {"web": web}
    project.apply("--prune")
    gets = "it gets the data that the destroyed back-db.service has left in"
    for edit, why in (({"web": web | {"volumes": ["/srv/back:/srv"]}}, f"{gets} /srv/back"),
                      ({"db": db | {"volumes": ["other:/data", *db["volumes"][1:]]}}, "it returns without the data")):
        project.file["services"] = {"web": web} | edit
        project.run(APPLY, 1, why, "use --force")
    project.file["services"] = {"web": web, "db": db}
    project.apply("--force", starts="db")
    assert project.containers()["db"].markers == markers
    wait_recorded(cluster, "systemd-back-data")
    project.run(f"fleetctl destroy back/ && {APPLY}", 1, gets)
    project.apply(starts="web db", before="fleetctl clean --what=state back-db &&")


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_a_database_is_judged_by_its_image(cluster: Cluster) -> None:
    registry = with_addresses(cluster)
    images = {tag: registry.push(f"postgres:{tag}", Image("db", config={"Env": [
        "PATH=/bin", f"PG_VERSION={tag}-1.pgdg120+1", "PGDATA=/data"]})) for tag in ("17.1", "17.2", "18.0", "alpine")}
    db = service(images["17.1"], volumes=["data:/data", "/var/lib/postgresql/data"], working_dir="/data")
    project = Project(cluster, "built", {"db": db}, volumes={"data": {}})
    project.apply(starts="db")
    del db["image"]
    db["build"] = {"args": {"BASE": "${BASE}"}}
    stages = "ARG BASE\nFROM $BASE AS base\nFROM base\n"
    project.write("Dockerfile", stages + "ENV PGDATA=/data/pg")
    project.run(f"BASE={images['17.2']} {APPLY}", 1, "new data directory /data/pg")
    project.write("Dockerfile", stages + "COPY Dockerfile /")
    project.apply(starts="db", before=f"BASE={images['17.2']}")
    db["environment"] = {"PGDATA": "/var/lib/postgresql/data"}
    project.run(f"{APPLY} --no-build", 1, "no longer name /data ")
    db["environment"] = {"COLOR": "red"}
    project.apply("--no-build", starts="db")
    for tag, line, why in (("18.0", "", "postgres:17 has written its data, which postgres:18"),
                           ("17.2", "ENV PGDATA=/data/new", "no longer name /data "),
                           ("alpine", "ENV MARIADB_VERSION=1:11.4.2+maria", "which mariadb:11.4 may"),
                           ("alpine", "LABEL org.label-schema.name=OpenSearch org.label-schema.version=2.1", "opensearch:2 may")):
        project.write("Dockerfile", stages + line)
        project.run(f"BASE={images[tag]} {APPLY}", 1, why)
    del db["build"]
    db["image"] = images["alpine"]
    project.apply("--force", starts="db")
    db |= {"image": images["alpine"].replace("alpine", "trixie"), "working_dir": "/tmp"}
    project.run(APPLY, 1, "postgres:alpine has written its data", "leaves its working directory")


def draw_edit(chance: random.Random, services: dict[str, Any], fresh: str) -> tuple[str, set[str]]:
    """Edits the services. Returns the kind of the edit, and the services that may get a new container."""
    name = chance.choice(sorted(services))
    keys, volume = services[name], chance.choice("abcdef")
    kind = chance.choice("add add remove rename variable order mount mount unmount source target scale secret".split())
    if kind == "add":
        name = fresh
        services[name] = service(keys["image"], environment={"TOKEN": "${TOKEN}"}, volumes=[f"{volume}:/data"])
    elif kind == "remove" and len(services) > 1:
        del services[name]
    elif kind == "rename":
        services[fresh] = services.pop(name)
        name = fresh
    elif kind == "variable":
        keys["environment"]["STEP"] = fresh
    elif kind == "mount":
        keys["volumes"].append(chance.choice([f"{volume}:/{fresh}", f"/{fresh}"]))
    elif kind in ("unmount", "source", "target") and keys["volumes"]:
        source, colon, target = keys["volumes"].pop().rpartition(":")
        keys["volumes"] += {"unmount": [], "source": [f"{volume}:{target}"], "target": [f"{source}{colon}/{fresh}"]}[kind]
    elif kind == "scale":
        keys["scale"] = 3 - keys.get("scale", 1)
    elif kind == "secret":
        keys["environment"]["TOKEN"] = chance.choice(["", "s3cret-other", "${TOKEN:-dev}", "${NO_TOKEN}"])
    else:
        services[name] = dict(reversed(services.pop(name).items()))
        return "order", set()
    return kind, {name}


@lab_test(tier="long", hosts=1, deadline_s=1800)
def test_random_edits_keep_data_or_are_refused(cluster: Cluster) -> None:
    seed = int(os.environ.get("FLEET_LAB_SEED", "1"))
    chance, counts = random.Random(seed), Counter[str]()
    image = with_addresses(cluster).push("web:1", Image("web"))
    project = Project(cluster, f"seed{seed}", {name: service(image, environment={"TOKEN": "${TOKEN}"}, volumes=volumes)
                                               for name, volumes in (("db", ["a:/data"]), ("web", []))},
                      volumes={name: {} for name in "abcdef"})
    project.write(".env", "TOKEN=s3cret-one\n")
    project.apply(starts="db web")
    old = project.containers()
    for step in range(40):
        good = copy.deepcopy(project.file)
        kind, edited = draw_edit(chance, project.file["services"], f"s{step}")
        code, output = project.attempt(f"{APPLY} {chance.choice(['', '--prune', '--prune'])}")
        new = project.containers()
        story = f"seed {seed}, step {step}, {kind} of {edited}:\n{json.dumps(project.file)}\n{output}\n{old}\n{new}"
        counts["refused" if code else "applied"] += 1
        if code != 0:
            assert new == old and kind not in ("order", "variable"), story
            assert re.search("Error.*(--prune|--force|--update-credentials|set-credential|x-fleet)", output), story
            project.file = good
            continue
        assert {name.split("_")[0] for name in new} == set(project.file["services"]), story
        writers = Counter(marker for one in new.values() for marker in set(one.markers.values()))
        assert max(writers.values(), default=0) <= 1, story
        for name, one in old.items():
            if kind != "remove" or name not in edited:
                assert any(one.markers.items() <= other.markers.items() for other in new.values()), story
        for name in (name for name in new if name not in old or new[name].id != old[name].id):
            assert name.split("_")[0] in edited, story
            has_password(project, f"{project.name}-{name.replace('_', '@')}", "TOKEN=s3cret-one")
        old = new
    print(dict(counts))
    assert min(counts["refused"], counts["applied"]) >= 8, counts


@lab_test(tier="long", hosts=2, deadline_s=600)
def test_what_cannot_work_is_refused_before_any_change(cluster: Cluster) -> None:
    image = with_addresses(cluster).push("web:1", Image("web"))
    project = Project(cluster, "shop", {"db": service(image, volumes=["rows:/data"]), "web": service(image, ports=["80:8080"])},
                      volumes={"rows": {"external": True}})
    web = project.file["services"]["web"]
    as_person = f"script -qec '{APPLY}' /dev/null"
    for host in cluster.hosts:
        prepare(host)
    project.run("fleetctl add --now publish")

    def refuse(script: str, *parts: str) -> None:
        project.run(script, 1, *parts)
        assert "shop-" not in project.run("fleetctl list-unit-files")

    for script in (APPLY, "fleetctl verify compose.yaml"):
        refuse(script, 'x-fleet: {Publish: "https://example.com 8080"}')
    web["x-fleet"] |= {"Publish": "http://shop.test 8080", "MachineMetadata": "disk=none"}
    refuse(APPLY, "service web: shop-web.service would have no machine")
    del web["x-fleet"]["MachineMetadata"]
    refuse(as_person, "no machine has data in the external volume rows", "fleetctl import")
    project.run(f"{APPLY} --dry-run", 0, "no machine has data in the external volume rows")

    home = cluster.hosts[1]
    home.run(["sh", "-c", "podman volume create rows && echo row >$(podman volume inspect -f '{{.Mountpoint}}' rows)/table"])
    project.file["services"]["db"]["x-fleet"]["MachineID"] = home.name
    assert "external volume" not in project.run(as_person, 0, "http://shop.test")
    project.run("fleetctl exec shop-db cat /data/table", 0, "row")


@lab_test(tier="long", hosts=2, deadline_s=900)
def test_a_purge_deletes_shared_volumes_however_far_the_first_start_came(cluster: Cluster) -> None:
    registry = with_addresses(cluster)
    image = registry.push("app:1", Image("app"))
    volumes = ["media:/media", "reports:/reports", "scripts:/scripts"]
    never = {"test": ["CMD", "false"], "interval": "1s", "start_period": "10m"}
    always = {"test": ["CMD", "true"], "interval": "1s"}
    crash = {"command": ["sh", "-c", "touch /media/log; exit 1"], "restart": "always"}
    cases: dict[str, list[dict[str, Any]]] = {
        "serves": [{}, {}, {}], "starts": [{}, {"healthcheck": never}, {}], "waits": [{"healthcheck": never}, {}, {}],
        "crashes": [{}, crash, {}], "helpless": [{}, {}, crash]}
    for name, (db, web, worker) in cases.items():
        after = {"condition": "service_healthy"}
        project = Project(cluster, name, {
            "db": service(image, **{"healthcheck": always, "volumes": ["rows:/rows"], **db}),
            "web": service(image, **{"healthcheck": always, "volumes": volumes, "depends_on": {"db": after}, **web}),
            "worker": service(image, volumes=volumes, depends_on={"web": after}, **worker),
            "sweeper": service(image, volumes=volumes, depends_on={"web": after}, **worker),
        }, volumes={"rows": {}, "media": {}, "reports": {}, "scripts": {}})
        project.attempt(f"{APPLY} --deadline={120 if name == 'serves' else 8}s")
        code, output = project.attempt(f"fleetctl destroy --purge {name}/")
        kept = [host.run(["podman", "volume", "ls", "-q"]).stdout for host in cluster.hosts]
        assert code == 0 and not any(kept), (name, kept, output)
        project.run(f"{APPLY} --dry-run")
