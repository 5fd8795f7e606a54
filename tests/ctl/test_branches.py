# SPDX-License-Identifier: Apache-2.0
"""Branches with honest mistakes: their previews, and "diff --no-build" in a CI job. Run by test_ctl.py.

The leader's part is the table "branches" of tests/unit/api/test-checks.c."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Mapping
from typing import Any

from bench import Bench
from fake_fleetd import Json, text_of
from terminal import Terminal
from test_as import renamed
from test_compose_edits import SHOP, changes, edit, given, stored
from test_convert import convert
from test_directories import SERVICE

MARKER = "marker7Kq2"
KEY = f"-----BEGIN PRIVATE KEY-----\n{MARKER}\n-----END PRIVATE KEY-----\n"
JOB = {"FLEETCTL_TOKEN": MARKER, "FLEETCTL_KEY": KEY}  # fleetctl would load FLEETCTL_CERT.
JOB_FILES = {"job/notes": f"{MARKER}\n", "job/job.env": f"NOTE={MARKER}\n", "job/Dockerfile": f"FROM {MARKER}\nEXPOSE 4711\n",
             "job/compose.yaml": f"services: {{base: {{image: base, user: {MARKER}}}}}",
             "job/runner.service": f"{SERVICE}Environment=A={MARKER}\n", "shop/.git/config": f"A={MARKER}\n"}


def file_of(web: Mapping[str, Any], **top: Any) -> str:
    services = {"web": {"image": "web:1", "expose": [80], **web}, **top.pop("services", {})}
    return json.dumps({"name": "shop", "services": services, **top}, indent=1)


def link(b: Bench, path: str, target: str) -> None:
    os.makedirs(os.path.dirname(f"{b.folder}/{path}"), exist_ok=True)
    os.symlink(target, f"{b.folder}/{path}")


def in_job(b: Bench, text: str, files: Mapping[str, str] = {}) -> None:
    """The checkout is shop/, and the job has its own files beside it. "-> " begins a link."""
    given(b, text, {}, {})
    for path, content in {**JOB_FILES, **{f"shop/{name}": content for name, content in files.items()}}.items():
        if content.startswith("-> "):
            link(b, path, content[3:])
        else:
            b.file(path, content)


# Previews.

def names_taken(request: Json) -> set[str]:
    """What the request creates or may change in the cluster: units, services, volumes and credentials."""
    names = set()
    for unit in request["units"]:
        names.add(unit["name"])
        for option in unit["options"]:
            words = option["value"].split()
            if option["name"] == "Announce":
                names |= {word.split(":")[0] for word in words if ":" in word}
            elif option["name"] in ("ServiceAlias", "MaySetCredential", "Secret", "VolumeName", "ContainerName"):
                names |= set(words)
    return names


def test_branch_preview_takes_nothing_of_production(b: Bench) -> None:
    responses = stored(b)
    mail = {"image": "mail", "x-fleet": {"Announce": "smtp:25", "ServiceAlias": "mailer"}}
    branches: list[tuple[str, list[str]]] = [
        (file_of({"x-fleet": {"Announce": "smtp:8080"}}), ["Announce=pr-1-smtp:smtp:8080"]),
        (file_of({"x-fleet": {"Announce": ["80 shop-db:sql:5432"]}}), ["Announce=80 pr-1-shop-db:sql:5432"]),
        (file_of({"x-fleet": {"ServiceAlias": "shop-db"}}), ["ServiceAlias=pr-1-shop-db"]),
        (file_of({"x-fleet": {"Needs": "smtp -mailer"}}, services={"mail": mail}),
         ["Needs=pr-1-smtp:smtp", "Needs=-pr-1-mailer:mailer"]),
        (file_of({"x-fleet": {"Needs": "-search"}}), ["Needs=-search", "the preview reaches search"]),
        (file_of({"x-fleet": {"MaySetCredential": "shop-db.*"}}), ["MaySetCredential=pr-1-shop-db.*"]),
        (file_of({"container_name": "shop-db", "networks": {"back": {"aliases": ["db"]}}},
                 networks={"back": {"name": "shop", "external": True}}), ["ServiceAlias=pr-1-shop-db"]),
        (file_of({"volumes": ["data:/d"]}, volumes={"data": {"name": "systemd-shop-data"}}), [" pr-1-systemd-shop-data"]),
        (file_of({"environment": {"POSTGRES_PASSWORD": "s3cret-b"}}), ["Secret=pr-1-shop-web.POSTGRES_PASSWORD"])]
    for text, parts in branches:
        given(b, text, {}, responses)
        b.fake.on("PUT", "/credentials/pr-1-shop-web.POSTGRES_PASSWORD", json={})
        code, _, err = b.run("apply", "--no-block", "--prune", "--as=pr-1", "shop/compose.yaml")
        assert code == 0, (text, err)
        request = b.posted()[-1]
        units = "".join(text_of(unit["options"]) for unit in request["units"])
        assert all(part in units + err for part in parts), (parts, units, err)
        assert all(name.startswith("pr-1-") for name in names_taken(request)), names_taken(request)
        assert all("/credentials/pr-1-" in entry[1] for entry in b.fake.log if entry[0] in ("PUT", "DELETE")), b.fake.log


def test_branch_preview_of_an_earlier_version_is_named_and_then_renewed(b: Bench) -> None:
    text = file_of({"x-fleet": {"Announce": "smtp:25"}}, services={"other": {"image": "other:1"}})
    apply = ["apply", "--no-block", "--as=pr-1", "shop/compose.yaml"]
    given(b, text, {}, {})
    b.expect(apply, 0, None, None)
    request = b.posted()[-1]
    responses: dict[str, Json] = {
        "/applications": {"applications": [{"id": "1", "name": "pr-1", "directory": request["folders"][0]}]},
        "/applications/1": {"units": [unit["name"] for unit in request["units"]]},
        **{f"/history/{unit['name']}": {"unitFile": text_of(unit["options"]).replace("pr-1-smtp:", "")}
           for unit in request["units"]}}
    for new, said, is_renewed in ((text, "gets clients of the original until", False),
                                  (text.replace("other:1", "other:2"), "Service web is renewed", True)):
        given(b, new, {}, responses)
        b.expect(apply, 0, None, [said])
        assert ("pr-1-smtp" in names_taken(b.posted()[-1])) == is_renewed


def test_branch_directory_names_the_passwords_that_it_shares(b: Bench) -> None:
    url = "URL=postgres://app:s3cret@db.example/shop\n"
    unit = SERVICE + "EnvironmentFile=%Y/web.env\n"
    renamed(b, {"x.service": f"{SERVICE}Environment={url}"}, ["x.service: line 3: the copy gets the original's password"])
    renamed(b, {"x.service": unit, "web.env": f"A=1\n{url}"}, ["web.env: line 2: the copy gets the original's password"])
    renamed(b, {"x.service": unit, "web.env": url, "qa/web.env": url.replace("s3cret", "other")}, None)
    assert "original's password" not in b.run("verify", "--as=qa", "d")[2]


# Consent.

def test_branch_gains_no_access_without_consent(b: Bench) -> None:
    responses = stored(b)
    for key, why in (('volumes: ["/root/job:/h:ro"]', "line 5: service web: it gains access to its machine by /root/job"),
                     ("x-fleet: {RestrictServices: no}", "service web: it loses its restriction")):
        edit(b, responses, SHOP.replace("expose: [80]", key))
        b.expect(["apply", "--no-block", "shop/compose.yaml"], 1, None, [why, "--force"])
        assert changes(b) == []
        b.expect(["apply", "--no-block", "--force", "shop/compose.yaml"], 0, None, [why])
        assert changes(b)


def test_branch_with_a_new_service_asks_only_a_person(b: Bench) -> None:
    text = file_of({"volumes": ["/root/job:/h:ro"]})
    apply = ["apply", "--no-block", "shop/compose.yaml"]
    for answer, code in (("\n", 1), ("y\n", 0)):
        given(b, text, {}, {})
        with Terminal(b, *apply, columns=200) as terminal:
            assert "service web: it gets access to its machine by /root/job" in terminal.wait_for("Allow that? [y/N]")
            assert b.posted() == []
            terminal.type(answer)
            terminal.finish(code)
        assert bool(changes(b)) == (code == 0)
    for option in ("--force", "--dry-run", "--prune"):
        given(b, text, {}, {})
        with Terminal(b, *apply, option, columns=200, env={"CI": "1"} if option == "--prune" else {}) as terminal:
            screen = terminal.finish(0)
        assert "gives the container access to its machine" in screen and "Allow" not in screen, screen


# What a file can read.

def test_branch_reads_no_variable_of_fleetctl(b: Bench) -> None:
    secret = {"secrets": {"s": {"environment": "FLEETCTL_TOKEN"}}}
    branches: list[tuple[str, dict[str, str]]] = [
            (file_of({"depends_on": ["${FLEETCTL_KEY}"]}), {}), (file_of({"user": "${FLEETCTL_TOKEN:-www}"}), {}),
            (file_of({"environment": ["FLEETCTL_TOKEN"]}), {}), (file_of({"secrets": ["s"]}, **secret), {}),
            (file_of({"env_file": "a.env"}), {"a.env": "FLEETCTL_TOKEN"}),
            (file_of({"user": "$A"}), {".env": "A=${FLEETCTL_TOKEN}"}),
            (file_of({"configs": ["c"]}, configs={"c": {"content": "$FLEETCTL_TOKEN"}}), {}),
            (file_of({"configs": ["c"]}, configs={"c": {"file": "/proc/self/environ"}}), {}),
            (file_of({"secrets": ["s"]}, secrets={"s": {"file": "all"}}), {"all": "-> /proc/self/environ"})]
    for text, files in branches:
        for words in (["diff", "--no-build", "shop/compose.yaml"], ["apply", "shop/compose.yaml"],
                      ["convert", "shop/compose.yaml", "out"]):
            in_job(b, text, files)
            code, out, err = b.run(*words, env={**JOB, "PATH": "/nowhere"})
            assert code != 0 and "no file may read" in err and MARKER not in out + err and not changes(b), (text, words, err)
    in_job(b, file_of({"build": {"context": ".", "args": ["FLEETCTL_TOKEN"]}}), {"Dockerfile": "FROM a"})
    b.expect(["verify", "shop/compose.yaml"], 1, None, ["no file may read"], env=JOB)
    in_job(b, "", {"d/a.container": "[Container]\nImage=a.build\n", "d/a.build": "[Build]\nBuildArg=FLEETCTL_TOKEN\n"})
    b.expect(["verify", "shop/d"], 1, None, ["no file may read"], env=JOB)
    in_job(b, file_of({"user": "$FLEETCTL_TOKEN"}), {".env": "FLEETCTL_TOKEN=own"})
    b.expect(["diff", "shop/compose.yaml"], 1, ["User=own"], None, env=JOB)


def test_branch_builder_gets_no_variable_of_fleetctl(b: Bench) -> None:
    in_job(b, file_of({"build": "."}), {"Dockerfile": "FROM a"})
    b.fake.on("GET", "/machines", json={"machines": [{"id": "1", "metadata": {"arch": "amd64", "podman": "5.4"}}]})
    b.file("podman", '#!/bin/sh\n[ "$1" != build ] || { env >&2; exit 1; }\n')
    os.chmod(f"{b.folder}/podman", 0o755)
    err = b.run("diff", "shop/compose.yaml", env={**JOB, "FLEETCTL_BUILDER": f"{b.folder}/podman", "OTHER": "seen"})[2]
    assert "OTHER=seen" in err and "FLEETCTL_" not in err, err


def test_branch_diff_reads_only_its_checkout(b: Bench) -> None:
    config = {"configs": ["c"]}
    branches: list[tuple[str, dict[str, str]]] = [
        (file_of({"volumes": ["../job/notes:/n:ro"]}), {}), (file_of({"volumes": ["../job:/n:ro"]}), {}),
        (file_of({"volumes": ["./n:/n:ro"]}), {"n": "-> ../job/notes"}),
        (file_of({"volumes": ["./up/notes:/n:ro"]}), {"up": "-> ../job"}),
        (file_of({"volumes": ["./.git/config:/n:ro"]}), {}), (file_of({"volumes": [".:/app:ro"]}), {}),
        (file_of({"volumes": ["v:/n:ro"]}, volumes={"v": {"driver_opts": {"o": "bind", "device": "../job"}}}), {}),
        (file_of({"env_file": "../job/job.env"}), {}), (file_of({"env_file": f"{b.folder}/job/job.env"}), {}),
        (file_of({"env_file": [{"path": ".git/config", "required": False}]}), {}),
        (file_of({"user": "$NOTE"}), {".env": "-> ../job/job.env"}),
        (file_of({}, include=["../job/compose.yaml"]), {}),
        (file_of({}, include=[{"path": "in.yaml", "env_file": "../job/job.env"}]),
         {"in.yaml": "services: {a: {image: a, user: $NOTE}}"}),
        (file_of({"extends": {"file": "../job/compose.yaml", "service": "base"}}), {}),
        (file_of(config, configs={"c": {"file": "../job/notes"}}), {}),
        (file_of({"secrets": ["s"]}, secrets={"s": {"file": "../job/notes"}}), {}),
        (file_of({"expose": [], "build": "../job"}), {}),
        (file_of({"expose": [], "build": {"context": ".", "dockerfile": "../job/Dockerfile"}}), {})]
    for text, files in branches:
        for verb, failure in (("diff", 2), ("plan", 1)):
            in_job(b, text, files)
            code, out, err = b.run(verb, "--no-build", "--force", "shop/compose.yaml", env=JOB)
            assert code == failure and "only the files of the checkout" in err and MARKER not in out + err, (text, out, err)

    in_job(b, branches[0][0])
    b.expect(["diff", "shop/compose.yaml"], 1, [MARKER], ["outside of the project"])
    b.expect(["apply", "--no-build", "--no-block", "shop/compose.yaml"], 0, None, ["outside of the project"])


def test_branch_diff_follows_no_link_out_of_its_checkout(b: Bench) -> None:
    for files, argument in (({"d/a.service": "-> ../../job/runner.service"}, "d"), ({"d": "-> ../job"}, "d"),
                            ({"d": "-> ../job"}, "d/compose.yaml"), ({"c.yaml": "-> ../job/compose.yaml"}, "c.yaml"),
                            ({"d/a.service": SERVICE, "d/a.service.d/a.conf": "-> ../../../job/runner.service"}, "d"),
                            ({"a.service": SERVICE + "EnvironmentFile=%Y/.git/config\n"}, "a.service")):
        in_job(b, "", files)
        code, out, err = b.run("diff", "--no-build", f"shop/{argument}")
        assert code == 2 and "only the files of the checkout" in err and MARKER not in out + err, (files, out, err)


def test_branch_diff_reads_all_of_its_checkout(b: Bench) -> None:
    text = file_of({"env_file": "../common.env", "volumes": ["./site.conf:/etc/a.conf:ro", "/srv/a:/a:ro", "../../new:/new"]},
                   services={"proxy": {"image": "traefik", "volumes": ["/etc/passwd:/etc/passwd:ro"]}})
    in_job(b, "", {"deploy/compose.yaml": text, "common.env": "A=1", "deploy/site.conf": "-> ../conf/site",
                   "conf/site": "shown\n", "d/a.service": "-> ../units/a.service", "units/a.service": SERVICE,
                   "d/b.service": "-> /dev/null"})
    link(b, "workspace", "shop")
    b.expect(["diff", "--no-build", "workspace/deploy/compose.yaml"], 1, ["+shown"], None)
    b.expect(["diff", "--no-build", "shop/d"], 1, ["+ExecStart="], None)


def test_branch_error_shows_no_secret(b: Bench) -> None:
    values = {"DB_PASSWORD": "zq9", "API_TOKEN": f"zq9:{MARKER}/x", "DEPLOY_CERT": KEY,
              "HOOK": f"https://hooks.test/{MARKER}{MARKER}", "DSN": f"postgres://app:{MARKER}@db/a"}
    keys: list[dict[str, Any]] = [
        {"depends_on": ["$V"]}, {"volumes": ["$V:/a"]}, {"extends": "$V"}, {"secrets": ["$V"]}, {"links": ["$V"]}]
    for name, value in values.items():
        for key in keys:
            given(b, file_of(key).replace("$V", f"${name}").replace("\n", ""), {}, {})
            code, out, err = b.run("diff", "--no-build", "shop/compose.yaml", env={name: value})
            assert code == 2 and not re.search(f"(?i){MARKER}|zq9", out + err), (name, key, err)
    given(b, file_of({"depends_on": ["$DB_PASSWORD", "$PLAIN"]}), {}, {})
    b.expect(["verify", "shop/compose.yaml"], 1, None, ["web depends on ${DB_PASSWORD}, which"], env={**values, "PLAIN": "web"})
    b.expect(["verify", "shop/compose.yaml"], 1, None, ["web depends on cache, which"],
             env={"DB_PASSWORD": "web", "PLAIN": "cache"})


# Empty variables.

def site(**keys: Any) -> str:
    return file_of({"volumes": ["data:/data"], "x-fleet": {"Publish": "http://a.test", **keys}}, volumes={"data": {}})


def test_branch_empty_variable_removes_no_protection(b: Bench) -> None:
    nginx = file_of({"environment": ["VIRTUAL_HOST=a.test", "NETWORK_ACCESS=$E"]})
    for text, what in ((site(PublishAllow="${E}"), "allow-list"), (site(PublishAllow="${UNSET:-}"), "allow-list"),
                       (site(PublishAllow=["/admin 192.0.2.1", "$E"]), "allow-list"), (nginx, "allow-list"),
                       (site(PublishPassword="${E:+staff}"), "password"), (site(PublishPassword="${NO_PASSWORD:-}"), "password"),
                       (site(RestrictServices="$E"), "restriction"), (site(MirrorIntervalSec="$E"), "mirror")):
        given(b, text, {".env": "E="}, {})
        b.expect(["apply", "--no-block", "--force", "--as=pr-3", "shop/compose.yaml"], 1, None,
                 [f"empty, so the service has no {what}: set the variable"])
        assert not b.posted()
    for text in (site(PublishAllow=""), site(PublishAllow=["192.0.2.1", "$E"]), site(PublishAllow="${E:-192.0.2.1}"),
                 site(UpdateOnFailure="$E")):
        given(b, text, {".env": "E="}, {})
        assert "empty" not in b.expect(["verify", "shop/compose.yaml"], 0, None, None)[2]
    label = ["traefik.http.routers.a.rule=Host(`a.test`)", "traefik.http.routers.a.middlewares=${E:-}"]
    given(b, file_of({"labels": label}), {}, {})
    b.expect(["verify", "shop/compose.yaml"], 0, None, ["the variable E leaves traefik.http.routers.a.middlewares empty"])
    files, output = convert(b, site(PublishAllow="${E:-}"))
    assert "has no allow-list" in output and "\nPublish=" not in files["shop-web.container"], (files, output)


def test_branch_empty_variable_keeps_a_stored_service_unchanged(b: Bench) -> None:
    """An earlier version has accepted the variable, which has the checksum of an empty text."""
    text = SHOP.replace("expose: [80]", "expose: [80]\n    x-fleet: {RestrictServices: '%s'}")
    responses = stored(b, text % "")
    edit(b, responses, text % "${E:-}")
    b.expect(["diff", "shop/compose.yaml"], 0, "", ["WARNING", "has no restriction"])
    edit(b, responses, text.replace("web:1", "web:2") % "${E:-}")
    b.expect(["apply", "shop/compose.yaml"], 1, None, ["Error", "has no restriction"])
