# SPDX-License-Identifier: Apache-2.0
"""apply compose.yaml for an application that the cluster has. Run by test_ctl.py.

tests/unit/fleetctl/test-compose-guards.c has the table of the guards. These tests show that the commands obey them."""

from __future__ import annotations

import base64
import hashlib
import json
import re
import os
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

from bench import Bench, Skip
from fake_fleetd import Json, text_of

SHOP = """\
name: shop
services:
  web:
    image: web:1
    expose: [80]
  db:
    image: postgres:17
    volumes: ["data:/var/lib/postgresql/data"]
    environment: {POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    x-fleet: {MirrorIntervalSec: 1h}
volumes: {data: {}, other: {}}
"""
ENV = {".env": "DB_PASSWORD=s3cret-a\n"}
CREDENTIAL = "shop-db.POSTGRES_PASSWORD"


def given(b: Bench, text: str, files: Mapping[str, str], responses: Mapping[str, Json]) -> None:
    """Writes the project. The fake gives the responses to GET, and accepts every change."""
    b.clean()
    for name, content in {"compose.yaml": text, **files}.items():
        b.file(f"shop/{name}", content)
    for path, response in {"/level": {"level": 15}, **responses}.items():
        b.fake.on("GET", path, json=response)
    b.fake.on("POST", "/missing-files", call=lambda body: {"missing": body["hashes"]})
    b.fake.on("POST", "/files", status=204)
    b.fake.on("POST", "/units", json={"version": 9, "units": []})


def stored(b: Bench, text: str = SHOP, files: Mapping[str, str] = ENV) -> dict[str, Json]:
    """The responses of a cluster to which this file was applied."""
    given(b, text, files, {})
    b.fake.on("PUT", f"/credentials/{CREDENTIAL}", json={})
    b.expect(["apply", "--no-block", "shop/compose.yaml"], 0, None, None)
    request = b.posted()[-1]
    responses: dict[str, Json] = {
        "/applications": {"applications": [{"id": "1", "name": "shop", "directory": request["folders"][0]}]},
        "/applications/1": {"units": [unit["name"] for unit in request["units"]]},
        "/credentials": {"credentials": [{"name": CREDENTIAL, "state": "set"}]}}
    for unit in request["units"]:
        responses[f"/history/{unit['name']}"] = {"unitFile": text_of(unit["options"])}
        responses[f"/units/{unit['name']}"] = unit
    for upload in b.fake.requests("POST", "/files"):
        for data in upload[3]["files"]:
            responses[f"/files/{hashlib.sha256(base64.b64decode(data)).hexdigest()}"] = {"data": data}
    return responses


def edit(b: Bench, responses: Mapping[str, Json], text: str, password_differs: bool = False) -> None:
    given(b, text, ENV, responses)
    if password_differs:
        b.fake.on("PUT", f"/credentials/{CREDENTIAL}", status=409, message="it exists", times=1)
    for name in (CREDENTIAL, CREDENTIAL.replace("shop", "store")):
        b.fake.on("PUT", f"/credentials/{name}", json={})


def changes(b: Bench) -> list[Json]:
    """The requests that would have changed units or credentials."""
    puts = [entry[3] for entry in b.fake.log if entry[0] == "PUT" and "value" in entry[3]]
    return puts + [request for request in b.posted() if not request.get("dryRun")]


def test_compose_edit_needs_the_option_of_its_finding(b: Bench) -> None:
    responses = stored(b)
    left = {"/homes": {"homes": [{"unit": "old.service", "hostname": "node2", "leftData": ["/srv/old"]}]}}
    for old, new, option, why in [
            ('"data:', '"other:', "--force", "compose.yaml: line 6: service db: its data at /var/lib/postgresql/data is in"),
            ("data: {}", "data: {driver_opts: {type: tmpfs, device: tmpfs}}", "--force", "other driver_opts"),
            ("name: shop", "name: store", "--force", "runs as the project shop"),
            ("expose: [80]", "volumes: [/srv/old:/old]", "--force", "the destroyed old.service has left in /srv/old on node2"),
            ("  web:", "  www:", "--prune", "line 3: service www: shop-web.service is replaced by shop-www.service"),
            ("", "", "--update-credentials", "line 9: service db: POSTGRES_PASSWORD differs")]:
        for words in [other.split() for other in ("", "--force", "--prune", "--update-credentials")]:
            edit(b, responses | (left if "/srv/old" in new else {}), SHOP.replace(old, new), password_differs=old == "")
            code, _, err = b.run("apply", "--no-block", *words, "shop/compose.yaml")
            if words == [option]:
                assert code == 0 and changes(b) and "Error" not in err, (words, err)
                assert (why in err) == (option != "--update-credentials"), (words, err)
            else:
                assert code == 1 and changes(b) == [] and why in err and option in err, (words, err)


def test_compose_finding_is_the_same_for_each_command(b: Bench) -> None:
    responses = stored(b)
    for words in (["apply", "--dry-run"], ["verify"], ["diff"], ["plan"]):
        edit(b, responses, SHOP.replace("postgres:17", "postgres:18"))
        b.expect([*words, "shop/compose.yaml"], 1, None, ["line 6: service db: postgres:17 has written its data"])
        assert changes(b) == []
    for words in (["apply", "--dry-run"], ["verify"], ["diff"]):
        edit(b, responses, SHOP)
        b.expect([*words, "shop/compose.yaml"], 0, None, None)


def test_compose_edit_fails_if_the_cluster_cannot_be_surveyed(b: Bench) -> None:
    responses = stored(b)
    for path in ("/applications", "/applications/1", "/history/shop-db.service", "/credentials", "/homes"):
        edit(b, {key: value for key, value in responses.items() if key != path},
             SHOP.replace("expose: [80]", "volumes: [other:/data]"))
        b.fake.on("GET", path, status=500, message="the disk is broken")
        b.expect(["apply", "--no-block", "--force", "shop/compose.yaml"], 1, None, ["the disk is broken"])
        assert changes(b) == [], path


def test_compose_application_of_3_2_is_unchanged(b: Bench) -> None:
    """Another checksum, or another line in a unit, would restart every service at the upgrade of fleetctl."""
    sample = json.loads((Path(__file__).parent.parent / "data/compose-14.json").read_text())
    responses, files = sample["responses"], sample["files"]
    files[".git/config"] = '[remote "origin"]\nurl = https://git.test/acme/shop.git\n'

    def changed_by(name: str, old: str, new: str, level: int) -> set[str]:
        given(b, "", files | {name: files[name].replace(old, new)}, responses | {"/level": {"level": level}})
        for credential in responses["/credentials"]["credentials"]:
            b.fake.on("PUT", f"/credentials/{credential['name']}", json={})
        b.fake.on("POST", "/file-store", json={"pending": []})
        b.fake.on("POST", "/missing-files", json={"missing": []})
        b.fake.rules.insert(0, b.fake.rules.pop())
        code, _, err = b.run("apply", "--no-block", "--no-build", "shop/compose.yaml")
        notice = r"Only the announced ports of db, \w+ can be reached, until fleetctl apply --regenerate \S+\n"
        err, count = re.subn(r"(?m)^.*(env_file values of web|web has values of its env_file).*\n", "", err)
        assert count == 1 and code == 0 and re.fullmatch(notice if level == 15 and old != new else "", err), (level, err)
        [request] = changes(b)
        assert len(request["units"]) == 3, request
        return {unit["name"] for unit in request["units"]
                if text_of(unit["options"]) != responses[f"/history/{unit['name']}"]["unitFile"]}

    for level in (14, 15):
        assert changed_by("compose.yaml", "", "", level) == set()
        assert changed_by("compose.yaml", "/scratch", "/other", level) == {"shop-worker@.service"}
        assert changed_by("site.conf", "one", "two", level) == {"shop-web.service"}


def test_compose_optional_password_needs_a_value_or_a_credential(b: Bench) -> None:
    secret = "Secret=shop-web.SMTP_PASSWORD,type=env,target=SMTP_PASSWORD"
    cases: list[tuple[str, list[str], list[str]]] = [
        ("", [], []), ("SMTP_PASSWORD=", [], ["Environment=SMTP_PASSWORD="]), ("SMTP_PASSWORD=s3cret", [], [secret]),
        ("", ["shop-web.SMTP_PASSWORD"], [secret])]
    for environment in ("{SMTP_PASSWORD: }", "[SMTP_PASSWORD]"):
        for env, credentials, lines in cases:
            given(b, f"services: {{web: {{image: web, environment: {environment}}}}}", {".env": env},
                  {"/credentials": {"credentials": [{"name": name, "state": "set"} for name in credentials]}})
            b.fake.on("PUT", "/credentials/shop-web.SMTP_PASSWORD", json={})
            b.expect(["apply", "--no-block", "shop/compose.yaml"], 0, None, None)
            [unit] = b.posted()[-1]["units"]
            assert [line for line in text_of(unit["options"]).splitlines() if "SMTP" in line] == lines, (env, unit)


def commit(b: Bench, files: Mapping[str, str]) -> None:
    if shutil.which("git") is None:
        raise Skip("git is missing")
    for name, content in files.items():
        b.file(f"shop/{name}", content)
    subprocess.run("git init -q . && git add -A", shell=True, check=True, cwd=f"{b.folder}/shop")


def conf_becomes(b: Bench) -> str:
    code, out, err = b.run("apply", "--no-block", "shop/compose.yaml")
    if code != 0:
        return "missing" if "does not exist" in err else "refused" if "add :ro to send them" in err else err
    [web] = [text_of(unit["options"]) for unit in b.posted()[-1]["units"] if "web" in unit["name"]]
    return "copy" if "Volume=./files/conf:/conf:ro" in web else "volume" if ".volume:/conf" in web else web


def test_compose_directory_of_the_repository_is_sent(b: Bench) -> None:
    text = "services: {web: {image: web, volumes: ['./conf:/conf']}}"
    one = {"conf/a.toml": "a"}
    cases: list[tuple[Mapping[str, str], Mapping[str, str], str]] = [  # Tracked files, other files, the result.
        (one, {}, "copy"), (one | {"conf/more/b": "b", "conf/.gitkeep": ""}, {}, "copy"), ({"conf/.gitkeep": ""}, {}, "volume"),
        ({}, {}, "volume"), ({}, one, "refused"), (one, {"conf/upload.png": "b"}, "refused"),
        (one | {".gitignore": "*.png"}, {"conf/upload.png": "b"}, "refused"), (one | {"conf/logs/.gitkeep": ""}, {}, "refused"),
        (one | {"conf/app.sqlite": "b"}, {}, "refused")]
    for tracked, others, expected in cases:
        given(b, text, {}, {})
        commit(b, tracked)
        for name, content in others.items():
            b.file(f"shop/{name}", content)
        assert conf_becomes(b) == expected, (tracked, others)

    given(b, text, {}, {})
    commit(b, one)
    subprocess.run(["git", "config", "core.fsmonitor", f"touch {b.folder}/ran"], check=True, cwd=f"{b.folder}/shop")
    assert "./conf is sent to the machines, and becomes read-only" in b.run("verify", "shop/compose.yaml")[2]
    assert not Path(b.folder, "ran").exists()


def test_compose_directory_stays_a_copy_or_a_volume(b: Bench) -> None:
    text = SHOP.replace("expose: [80]", "volumes: ['./conf:/conf']")
    one = {"conf/a.toml": "a"}
    as_volume = stored(b, text)
    as_copy = stored(b, text.replace("/conf'", "/conf:ro'"), ENV | one)
    cases: list[tuple[dict[str, Json], dict[str, str], bool, str]] = [
        (as_volume, one, True, "volume"), (as_copy, one, False, "copy"), (as_copy, {}, False, "missing")]
    for responses, files, is_tracked, expected in cases:
        edit(b, responses, text.replace("web:1", "web:2"))
        for name, content in files.items():
            b.file(f"shop/{name}", content)
        if is_tracked:
            commit(b, {})
        assert conf_becomes(b) == expected, expected

    edit(b, as_copy, text.replace("web:1", "web:2"))
    commit(b, one | {".gitignore": "*.bin"})
    b.file("shop/conf/session.bin", "from a local run")
    assert conf_becomes(b) == "refused"


def test_compose_file_named_like_a_password_is_a_credential(b: Bench) -> None:
    text = SHOP.replace("expose: [80]", "volumes: ['./NAME:/file:ro']")
    for name, is_secret in ((".erlang.cookie", True), ("db_password", True), ("authorized_keys", False), ("token.js", False)):
        given(b, text.replace("NAME", name), ENV | {name: "12345"}, {})
        assert ("Secret=shop-web.file" in b.run("diff", "shop/compose.yaml")[1]) == is_secret, name

    responses = stored(b, text.replace("NAME", "plain"), ENV | {"plain": "12345"})
    unit = responses["/history/shop-web.service"]
    unit["unitFile"] = unit["unitFile"].replace("files/plain", "files/db_password")  # As version 3.2 has stored it.
    given(b, text.replace("NAME", "db_password"), ENV | {"db_password": "12345"}, responses)
    b.fake.on("PUT", f"/credentials/{CREDENTIAL}", json={})
    b.expect(["apply", "--no-block", "shop/compose.yaml"], 0, None, None)
    assert "shop-web.file" not in json.dumps(b.posted()[-1])


def test_compose_missing_directory_without_ro_is_empty(b: Bench) -> None:
    for mount, code, part in (("./init:/docker-entrypoint-initdb.d", 0, "so /docker-entrypoint-initdb.d is empty"),
                              ("./init:/docker-entrypoint-initdb.d:ro", 1, "./init does not exist: create it")):
        given(b, f"services: {{web: {{image: web, volumes: ['{mount}']}}}}", {}, {})
        result = b.run("apply", "--no-block", "shop/compose.yaml")
        assert result[0] == code and part in result[2], result


def test_compose_port_80_is_refused_with_a_key_that_works(b: Bench) -> None:
    text = "services:\n  db: {image: db}\n  web:\n    image: web\n    ports:\n    - 8000:8000\n    - 80:8080\n"
    key = 'x-fleet: {Publish: "https://example.com 8080"}'
    responses: dict[str, Json] = {"/services": {"services": [{"name": "publish-proxy", "instances": [{"machineID": "1"}]}]},
                                  "/machines": {"machines": [{"id": "1", "state": "ready"}]}}
    for command in ("apply", "verify", "diff"):
        given(b, text, {}, responses)
        b.expect([command, "shop/compose.yaml"], 1, None, ["Error: compose.yaml: line 7: service web: the cluster's", key])
        assert changes(b) == []
    given(b, f"{text}    {key}\n", {}, responses)
    b.expect(["apply", "--no-block", "shop/compose.yaml"], 0, None, None)


def with_trial(b: Bench, text: str, reply: Json, responses: Mapping[str, Json] = {}) -> None:
    """The leader says 'reply' of the first unit in a dry run."""
    given(b, text, ENV, responses)
    b.fake.on("POST", "/units", call=lambda body: {"version": 9, "units": [
        {"name": body["units"][0]["name"], "action": "created", **reply}] if body.get("dryRun") else []})
    b.fake.rules.insert(0, b.fake.rules.pop())


def test_compose_service_without_a_machine_changes_nothing(b: Bench) -> None:
    why = "shop-web.service would have no machine: port 81/tcp is taken by other.service"
    for options, action, is_refused in [("", "created", True), ("--force", "created", False),
                                        ("--no-block", "created", False), ("", "changed", False)]:
        with_trial(b, "services: {web: {image: web, ports: ['81:80']}}", {"unplaced": why, "action": action})
        code, _, err = b.run("apply", *options.split(), "shop/compose.yaml")
        assert (changes(b) == []) == is_refused, (options, err)
        assert not is_refused or (code == 1 and f"Error: compose.yaml: line 1: service web: {why}" in err), err


def run_as(b: Bench, is_person: bool, *args: str) -> tuple[int, str]:
    """The exit status, and standard error."""
    ours, theirs = os.openpty()
    try:
        terminal = theirs if is_person else subprocess.DEVNULL
        process = b.start(*args, stdin=terminal, stdout=terminal)
        said = process.communicate(timeout=60)[1]
    finally:
        os.close(ours)
        os.close(theirs)
    return process.returncode, said


def test_compose_missing_external_volume_is_named(b: Bench) -> None:
    text = "services: {db: {image: db, volumes: ['rows:/data', 'own:/own']}}\nvolumes: {rows: {external: true}, own: {}}"
    for options, name, is_person, is_refused in [("", "rows", False, False), ("", "rows", True, True),
                                                 ("--force", "rows", True, False), ("--as=pr-1", "pr-1-rows", True, False)]:
        with_trial(b, text, {"absentData": [f"volume:{name}"]})
        code, said = run_as(b, is_person, "apply", "--no-block", *options.split(), "shop/compose.yaml")
        assert b.posted()[0]["units"][0]["expectedData"] == [f"volume:{name}"]
        assert f"no machine has data in the external volume {name}, so it starts empty" in said, said
        assert (code, changes(b) == []) == (int(is_refused), is_refused), said
        assert not is_refused or ("fleetctl import" in said and "--force" in said), said
    with_trial(b, text, {"absentData": ["volume:rows"]})
    report = json.loads(b.run("apply", "--no-block", "--output=json", "shop/compose.yaml")[1])
    assert report["notes"] == [{"name": "external-volume", "service": "db"}], report


def test_compose_notes_appear_when_they_are_new(b: Bench) -> None:
    profile, path, omitted = "none of its profiles is active", "/srv/a is not copied", "domainname has no equivalent"
    text = SHOP.replace("  db:\n", "    domainname: a.test\n    volumes: ['/srv/a:/a:ro']\n"
                        "  tool: {image: tool:1, profiles: [x]}\n  db:\n")

    def notes(responses: Mapping[str, Json], text: str, *words: str) -> list[str]:
        edit(b, responses, text)
        err = b.expect([*(words or ("apply", "--no-block")), "--force", "shop/compose.yaml"], 0, None, None)[2]
        return [note for note in (profile, path, omitted, "2 earlier warnings still hold") if note in err]

    def store(responses: Mapping[str, Json]) -> dict[str, Json]:
        return {**responses, **{f"/history/{unit['name']}": {"unitFile": text_of(unit["options"])}
                                for unit in b.posted()[-1]["units"]}}

    responses = stored(b)
    assert notes(responses, text) == [profile, path, omitted]
    responses = store(responses)
    later = "# The lines move.\n" + text.replace("web:1", "web:2")
    assert notes(responses, later) == [omitted, "2 earlier warnings still hold"]
    assert notes(responses, later, "apply", "--dry-run") == notes(responses, later, "verify") == [profile, path, omitted]

    # A note that has gone is new again, although the unchanged db has recorded it.
    responses = stored(b, text)
    assert notes(responses, text.replace("    volumes: ['/srv/a:/a:ro']\n", "")) == [omitted]
    assert notes(store(responses), text) == [path, omitted]
