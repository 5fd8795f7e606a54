# SPDX-License-Identifier: Apache-2.0
"""A Compose file as the argument of diff and verify, and its key x-fleet. Run by test_ctl.py."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping

from bench import Bench
from test_convert import GUIDE, convert, has

SHOP = """\
name: shop
services:
  web:
    image: web:1
    command: [sh, -c, "serve --token ${API_TOKEN}"]
    environment: {URL: "postgres://shop:${DB_PASSWORD}@db/shop", COLOR: red}
    labels: [b=2, a=1]
    volumes: ["data:/data", "./site.conf:/etc/site.conf:ro"]
    x-fleet: {Publish: "https://shop.example.com 8080"}
volumes:
  data: {labels: {kind: rows}}
"""
FILES = {"site.conf": "one\n", ".env": "API_TOKEN=s3cret-a\nDB_PASSWORD=s3cret-b\n"}


def run(b: Bench, words: str, text: str | bytes, files: Mapping[str, str] = FILES, top: str = "shop") -> tuple[int, str, str]:
    b.clean()
    b.fake.on("GET", "/level", json={"level": 15})
    b.file(f"{top}/compose.yaml", text)
    for name, content in files.items():
        b.file(f"{top}/{name}", content)
    code, out, err = b.run(*words.split(), f"{top}/compose.yaml")
    assert not re.search("s3cret|fleet-compose-|fleet0variable|convert again", out + err) and ".container" not in err, (out, err)
    return code, re.sub(r"(?m)^\+\+\+.*\n|^\+", "", out), err


def test_compose_checksum_is_a_stored_format(b: Bench) -> None:
    """Another checksum would let a newer converter restart every database."""
    lines = ["10:secret/URL 27:postgres://shop:***@db/shop", "12:volumes/data 7:data:rw",
             "15:command/3 words 23:sh -c serve --token ***", "15:x-fleet/Publish 29:https://shop.example.com 8080",
             "17:environment/COLOR 3:red", "18:file/etc/site.conf 64:" + hashlib.sha256(b"one\n").hexdigest(),
             "21:volumes/etc/site.conf 14:./site.conf:ro", "23:secret/SECRET_API_TOKEN 3:***",
             "25:/volumes/data/labels/kind 4:rows", "5:image 5:web:1",
             "8:labels/a 3:a=1", "8:labels/b 3:b=2"]
    has(run(b, "diff", SHOP)[1],
        "X-ComposeChecksum=" + hashlib.sha256("".join(f"{line}\n" for line in lines).encode()).hexdigest(),
        "X-ComposeSecret=" + hashlib.sha256(b"shop-web.URL postgres://shop:***@db/shop").hexdigest()[:16],
        "Secret=shop-web.URL,type=env,target=URL", "Secret=shop-web.SECRET_API_TOKEN,type=env,target=SECRET_API_TOKEN")


def test_compose_units_depend_on_no_editor_or_computer(b: Bench) -> None:
    units = run(b, "diff", SHOP)[1]
    lines = SHOP.splitlines(keepends=True)
    assert "Image=" in units
    texts: list[str | bytes] = [
        "\ufeff" + SHOP.replace("\n", "\r\n"), SHOP.encode("utf-16"), "---\n# Shop\n" + SHOP.replace("\n", "  \n\n").rstrip(),
        "".join(lines[9:] + lines[:3] + lines[8:2:-1]), SHOP.replace("[b=2, a=1]", "{a: 1, b: '2'}"),
        SHOP.replace("./site", "${PWD}/site"), SHOP.replace('"data:/data"', "{type: volume, source: data, target: /data}"),
        "x-color: &color red\n" + SHOP.replace("red", "*color")]
    for text in texts:
        assert run(b, "diff", text)[1] == units, text
    for files in ({".env": "\ufeffAPI_TOKEN='x y'\r\nDB_PASSWORD=shop\r\n"},
                  {"compose.override.yaml": "services: {web: {environment: {DEBUG: 1}}}"}):
        assert run(b, "diff", SHOP, FILES | files, "job 7")[1] == units, files


def test_compose_checksum_sees_edits_outside_of_the_service(b: Bench) -> None:
    text = """services:
  web: {image: web, expose: [80], volumes: [{type: tmpfs, target: /data}], configs: [page], env_file: web.env,
        labels: ["traefik.http.routers.a.rule=Host(`a.test`)", traefik.http.routers.a.middlewares=office]}
  proxy: {image: traefik, labels: [traefik.http.middlewares.office.ipallowlist.sourcerange=192.0.2.1]}
configs: {page: {content: one}}
"""
    edits = (("", ""), ("192.0.2.1", "192.0.2.2"), ("tmpfs", "volume"), ("one", "two"), ("web.env", "other.env"))
    files = {"web.env": "A=1", "other.env": "B=1"}
    assert len({re.findall("X-ComposeChecksum=.*", run(b, "diff", text.replace(*edit), files)[1])[0] for edit in edits}) == 5


def test_compose_file_of_the_guide_is_valid(b: Bench) -> None:
    whole, *services = re.findall(r"```yaml\n(.*?)```", GUIDE.with_name("compose-apply.md").read_text(), re.S)
    text = whole.replace("services:\n", "services:\n" + "".join(services))
    code, _, err = run(b, f"--endpoint=unix://{b.folder}/none verify --fatal-warnings", text,
                       FILES | {"Dockerfile": "FROM scratch", ".dockerignore": ".env"})
    assert code == 0, err


def test_compose_errors_name_the_line_and_the_key(b: Bench) -> None:
    for key, why in (("user: ${WHO}", "the variable WHO is not set"), ("command: run $WHAT", "${WHAT:-DEFAULT}"),
                     ("environment: {DB_USER: $WHO}", "service web: DB_USER has no value"),
                     ("environment: [DB_PASSWORD=$DB_PASSWORD]", "fleetctl set-credential shop-web.DB_PASSWORD"),
                     ("volumes: ['./src:/www']", "add :ro to send them"), ("volumes: ['./dist:/www:ro']", "does not exist"),
                     ("environment: {PASSWORD: $NO_PASSWORD}", "${NO_PASSWORD:-} if it may be empty"),
                     ("volumes: ['~/data:/data']", "depends on the user"),
                     ("x-fleet: {publish: 'https://a.test'}", "did you mean Publish?"),
                     ("enviroment: {A: b}", "did you mean environment?"), ("cap-add: [CHOWN]", "did you mean cap_add?"),
                     ("x-fleet: {Publish: a.test}", "needs a URL"),
                     ("x-fleet: {Publish: 'https://a.test'}", '{Publish: "https://a.test 8080"}'),
                     ("x-fleet: {UpdateWatchSec: soon}", "service web"), ("x-fleet: [Sticky=yes]", "needs a mapping"),
                     ('x-fleet: {Labels: "a=b\\n[Service]"}', "for Labels in x-fleet is empty, has a control character"),
                     ("x-Fleet: {Sticky: yes}", "no effect here"), ("deploy: {x-fleet: {Sticky: yes}}", "no effect here"),
                     ("ports: ['192.0.2.1:80:80']", "add MachineID in x-fleet")):
        code, _, err = run(b, "apply", f"services:\n  web:\n    image: web\n    {key}\n",
                           {"src/index.html": "hello", ".env": "NO_PASSWORD="})
        assert code == 1 and "compose.yaml: line 4: " in err and why in err and b.posted() == [], (key, err)


def test_compose_names_what_it_opens_and_leaves_out(b: Bench) -> None:
    text = "services: {db: {image: 'redis:8', ports: ['6379:6379', '127.0.0.1:81:81']}, tool: {image: $NONE, profiles: [dev]}}"
    code, _, err = run(b, "verify", text, {"compose.override.yaml": "services: {}"})
    assert code == 0 and "port 81" not in err, err
    for part in ("port 6379 is open to the internet", "compose.override.yaml is not merged", "tool is left out"):
        assert part in err, err


def test_compose_dry_run_plans_a_database_with_a_volume_and_pulls_nothing(b: Bench) -> None:
    has(run(b, "diff", "services: {db: {image: 'mariadb:11'}}")[1],
        "Volume=shop-db-volume-of-its-image.volume:/VOLUME-of-its-image")
    has(run(b, "diff", "services: {db: {image: 'mariadb:11', volumes: ['./dumps:/dumps']}}")[1], "Restart=on-failure")


def test_compose_preview_has_its_own_names(b: Bench) -> None:
    text = ("services: {web: {image: web, networks: [back, default], expose: [80], x-fleet: {MachineOf: shop-db.service}},\n"
            "  db: {image: redis, volumes: ['data:/data']}}\nvolumes: {data: {external: true}}\nnetworks: {back: {name: back}}")
    has(run(b, "diff --as=pr-1", text)[1], "ServiceAlias=pr-1-back-web", "MachineOf=pr-1-shop-db.service",
        "Needs=-pr-1-shop-db:db", "VolumeName=pr-1-shop-data.volume pr-1-data")
    code, _, err = run(b, "verify --as=pr-1", text.replace("'data:", "'/srv/data:"))
    assert code == 1 and "the preview would write to /srv/data" in err, err


def test_convert_reads_x_fleet(b: Bench) -> None:
    assert "outside of the container" in convert(b, "services: {web: {image: web, x-fleet: {ExecPrepare: /bin/true}}}")[1]
    text = "services: {web: {image: web, ports: ['81:80'], depends_on: [db]%s}, db: {image: redis}}"
    assert (convert(b, text % ", x-fleet: {Publish: 'https://a.test'}")[0]
            == convert(b, text % "", options=["--publish=web=https://a.test"])[0])
    keys = "Publish: ['http://a.test', 'http://b.test'], UpdateOnFailure: pause, Needs: -mail, Replicas: 1, RestrictServices: no"
    web = convert(b, text % f", x-fleet: {{{keys}}}")[0]["shop-web@.container"]
    has(web, "Publish=http://a.test", "Publish=http://b.test", "UpdateOnFailure=pause", "Needs=-mail", "Needs=shop-db:db",
        "Replicas=1", "RestrictServices=no")
    assert "=rollback" not in web and "RestrictServices=yes" not in web


def test_convert_only_warns_of_a_faulty_x_fleet(b: Bench) -> None:
    plain = convert(b, "services: {web: {image: web}}")[0]
    for value in ("trucks", "[a]", "{size: 3}", "{Publish: yes}", "{UpdateWatchSec: soon}"):
        files, output = convert(b, f"services: {{web: {{image: web, x-fleet: {value}}}}}")
        assert files == plain and "x-fleet of all services is ignored" in output, (value, output)
