# SPDX-License-Identifier: Apache-2.0
"""fleetctl convert: from a Compose file to a unit directory. Run by test_ctl.py."""

from __future__ import annotations

import base64
import json
import os
import re
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from bench import Bench

GUIDE = Path(__file__).resolve().parents[2] / "docs/guide/compose.md"
NO_DOCKER = {"PATH": "/nonexistent"}
RESOLVER = "server {\n  resolver 127.0.0.11 valid=30s;\n}"
WEB = "services:\n  web:\n    image: web\n"


def convert(b: Bench, text: str | bytes, files: Mapping[str, str] = {}, code: int = 0, options: Sequence[str] = (),
            verifies: bool = True, env: Mapping[str, str] = {}) -> tuple[dict[str, str], str]:
    """The written files, and all output. A success must pass verify. The only Docker is the file "docker", if it is given."""
    b.clean()
    b.file("shop/compose.yaml", text)
    for name, content in files.items():
        b.file(f"shop/{name}", content)
    if "docker" in files:
        Path(b.folder, "shop/docker").chmod(0o755)
    _, out, err = b.expect(["convert", *options, "shop/compose.yaml", "d"], code, None, None,
                           env={"FROM_SHELL": "shell", "PATH": f"{b.folder}/shop", **env})
    if code == 0 and verifies:
        b.expect(["verify", "d"], 0, None, None)
    top = Path(b.folder, "d")
    return {str(path.relative_to(top)): path.read_text() for path in top.rglob("*") if path.is_file()}, out + err


def has(text: str, *lines: str) -> None:
    assert not (missing := set(lines) - set(text.splitlines())), f"{missing} not in\n{text}"


def test_convert_does_what_the_guide_shows(b: Bench) -> None:
    [(text, command, output)] = re.findall(r"```yaml\n(.*?)```\n```console\n\$ fleetctl (.*?)\n(.*?)```", GUIDE.read_text(), re.S)
    b.file("compose.yaml", text)
    b.expect(command.split(), 0, output, "", env=NO_DOCKER)
    b.expect(["verify", "--fatal-warnings", "wiki"], 0, None, "")
    b.expect(["verify", "--fatal-warnings", "--as=staging", "wiki"], 0, None, None)
    [command] = re.findall(r"^    fleetctl (convert --publish.*) wiki$", GUIDE.read_text(), re.M)
    b.expect([*command.split(), "site"], 0, None, "", env=NO_DOCKER)
    [published] = re.findall(r"```ini\n(.*?)```", GUIDE.read_text(), re.S)
    web = Path(b.folder, "site/wiki-web.container").read_text()
    has(web, *published.splitlines())
    assert "PublishPort" not in web
    b.expect(["verify", "--fatal-warnings", "site"], 0, None, "")


def test_convert_restarts_servers_by_default(b: Bench) -> None:
    for keys, restarts in (("ports: ['80:80']", True), ("expose: [80]", True), ("expose: [80], restart: 'no'", False),
                           ("command: seed", False)):
        files, _ = convert(b, f"services: {{web: {{image: web, {keys}}}}}")
        assert ("Restart=on-failure" in files["shop-web.container"]) == restarts, keys


def test_convert_lets_a_service_finish_unless_it_must_serve(b: Bench) -> None:
    for keys, finishes in (("user: a", True), ("restart: on-failure", True), ("expose: [80]", True), ("ports: []", True),
                           ("restart: always", False), ("restart: unless-stopped", False), ("ports: ['81:80']", False),
                           ("healthcheck: {test: 'true'}", False), ("x-fleet: {RunOnce: yes}", False),
                           ("expose: [80], x-fleet: {Publish: 'https://a.test'}", False),
                           ("x-fleet: {HealthCheck: 'tcp://localhost:80'}", False)):
        files, _ = convert(b, f"services: {{init: {{image: init, {keys}}}}}", verifies=False)
        assert ("RemainAfterExit=yes" in files["shop-init.container"]) == finishes, keys


def test_convert_asks_docker_where_a_database_keeps_its_data(b: Bench) -> None:
    text = "services: {db: {image: 'postgres:18'}}"
    docker = """#!/bin/sh\ntest "$*" = "image inspect -- postgres:18" && echo '[{"Config": {"Volumes": %s}}]'"""
    has(convert(b, text, {"docker": docker % '{"/var/lib/postgresql": {}}'})[0]["shop-db.container"],
        "Volume=shop-db-var-lib-postgresql.volume:/var/lib/postgresql")
    assert "declares no VOLUME" in convert(b, text, {"docker": docker % "null"})[1]
    assert "add it to volumes, or run docker pull" in convert(b, text, code=1)[1]
    convert(b, "services: {db: {image: 'postgres:18', tmpfs: [/var/lib/postgresql]}}")


def test_convert_restricts_a_service_or_says_why_not(b: Bench) -> None:
    for keys, reason in (("depends_on: [redis]", None), ("networks: [back], environment: {DB_HOST: pgsql}", None),
                         ("network_mode: none", ""), ("network_mode: host", "the host's network"),
                         ("extra_hosts: ['mail:host-gateway']", "as host-gateway"),
                         ("environment: {URL: 'http://host.docker.internal:81'}", "as host.docker.internal"),
                         ("environment: {API_HOST: api}", None)):
        files, output = convert(b, f"services: {{web: {{image: web, {keys}}}, redis: {{image: redis}}, api: {{image: api}}}}\n"
                                   "networks: {back: {external: true}}")
        has(files["shop-redis.container"], "RestrictServices=yes")
        assert ("RestrictServices=yes" in files["shop-web.container"].splitlines()) == (reason is None), keys
        assert bool(re.search(f"WARNING.* web can reach all applications.*{reason or ''}", output)) == bool(reason), output


def test_convert_says_that_only_files_are_saved(b: Bench) -> None:
    data = "volumes: ['rows:/data']"
    for keys, says in ((f"redis:7, {data}", True), (f"valkey/valkey, {data}, command: --appendonly no", True), ("redis", False),
                       (f"redis, {data}, command: [redis-server, --appendonly, 'yes']", False), (f"web, {data}", False)):
        _, output = convert(b, f"services: {{db: {{image: {keys}}}}}\nvolumes: {{rows: }}")
        assert ("appendonly yes" in output) == says, (keys, output)


def test_convert_interpolates_also_in_files_from_windows(b: Bench) -> None:
    text = "x-a: &a {A: 1, B: base}\n" + WEB + """    env_file: web.env
    ports: ["${UNSET:-81}:80", {target: 53, published: 53, protocol: udp, host_ip: "::1"}]
    environment:
      <<: *a
      B: ${NONE:-${UNSET-::1}} ${NONE-x}${NONE:+x}${NONE+y}${UNSET:-}
      C: $$HOME 100% $QUOTED
      D: True
      FROM_SHELL:
      UNSET:
"""
    others = {".env": "NONE=\nFROM_SHELL=file\nexport QUOTED='$a #b' # c\n", "web.env": 'A=0\nE="x\ny$FROM_SHELL"\nF=a b # c\n'}
    files, _ = convert(b, text, others)
    assert re.findall("Environment=(.*)", files["shop-web.container"]) == [
        "A=1", r'"E=x\nyshell"', '"F=a b"', '"B=::1 y"', '"C=$$HOME 100%% $$a #b"', "D=true", "FROM_SHELL=shell"]
    has(files["shop-web.container"], "Image=docker.io/library/web", "PublishPort=81:80", "PublishPort=[::1]:53:53/udp")
    others = {name: "\ufeff" + content.replace("\n", "\r\n") for name, content in others.items()}
    for encoding in ("utf-8-sig", "utf-16"):
        assert convert(b, text.replace("\n", "\r\n").encode(encoding), others)[0] == files


def test_convert_connects_services(b: Bench) -> None:
    files, _ = convert(b, WEB + """    environment: [API=http://api:81/x, SIDE_HOST=side]
    depends_on: {db: {condition: service_healthy}, migrate: {condition: service_completed_successfully}}
  api: {image: api, command: --back web:82, deploy: {replicas: 2, resources: {limits: {memory: 1.5gb, cpus: "0.5"}}}}
  db: {image: postgres, volumes: [/rows], container_name: my_db, healthcheck: {test: 'psql -c "$$A"'}}
  side: {image: side, user: "1:2", environment: [A=1, B=1]}
  migrate: {extends: side, environment: {B: 2}}
  debug: {image: debug, profiles: [debug]}
""")
    has(files["shop-web.container"], "Needs=shop-db:db", "Needs=shop-db:my_db", "Needs=-shop-api:api", "AllPorts=yes",
        "Needs=shop-migrate.service", "Needs=-shop-side:side")
    has(files["shop-api@.container"], "Needs=-shop-web:web", "AllPorts=yes", "Replicas=2", "MemoryMax=1.5G", "CPUQuota=50%")
    has(files["shop-db.container"], "AllPorts=yes", "Notify=healthy", r'HealthCmd=["CMD-SHELL", "psql -c \"$$A\""]')
    assert not any(re.search("^(Announce|MachineOf|Network)=", text, re.M) for text in files.values()), files
    has(files["shop-migrate.container"], "RunOnce=yes", "User=1:2", "Environment=A=1", "Environment=B=2")
    assert "shop-debug.container" not in files


def test_convert_copies_configuration_and_makes_volumes(b: Bench) -> None:
    files, _ = convert(b, WEB + """    volumes: ["./conf:/etc/nginx", "./ca:/etc/ca", "./new/:/new", "data:/data:ro"]
    configs: [motd]
  cron: {image: cron, volumes: [{type: bind, source: ./new, target: /new}]}
volumes: {data: {name: "${FROM_SHELL}"}}
configs: {motd: {content: hello}}
""", {"conf/a/b": "c", "ca/serial": "1"})
    has(files["shop-web.container"], "Volume=./files/conf:/etc/nginx:ro", "Volume=shop-ca.volume:/etc/ca",
        "Volume=shop-new.volume:/new", "Volume=shop-data.volume:/data:ro", "Volume=./configs/motd:/motd:ro")
    has(files["shop-cron.container"], "Volume=shop-new.volume:/new", "MachineOf=shop-web.service")
    has(files["shop-data.volume"], "VolumeName=shell")
    assert (files["files/conf/a/b"], files["configs/motd"]) == ("c", "hello")


def test_convert_shows_no_password(b: Bench) -> None:
    files, output = convert(b, WEB + """    environment:
      DB_PASSWORD: hunter-1
      URL: postgres://shop:hunter-2@db/shop
      OTHER: x${API_TOKEN}
      DOLLAR: mysql://shop:$$hunter-7@db
      PASSWORD_FILE: /run/secrets/key
      ALLOW_EMPTY_PASSWORD: "yes"
    healthcheck: {test: [CMD, mysql, -phunter-1]}
    labels: {a: hunter-1}
    volumes: ["./web.conf:/web.conf:ro", "./web.yml:/web.yml:ro"]
    secrets: [key]
  cache: {image: docker.io/redis, command: redis-server --requirepass hunter-4, environment: [PASS=hunter-1]}
  db: {image: db, healthcheck: {test: mysqladmin ping -phunter-8}}
secrets: {key: {file: key}}
""", {".env": "API_TOKEN=hunter-3", "web.conf": "login hunter-1", "key": "hunter-5", "web.yml": "password: hunter-6"})
    assert "hunter" not in str(files) + output, files
    has(files["shop-web.container"], "Secret=shop-url,type=env,target=URL", "Secret=shop-key,target=/run/secrets/key",
        "Environment=PASSWORD_FILE=/run/secrets/key", "Environment=ALLOW_EMPTY_PASSWORD=yes")
    has(files["shop-cache.container"], "Secret=shop-db-password,type=env,target=PASS")
    has(output, "  fleetctl set-credential shop-key --new --file=shop/key &&")


def test_convert_names_what_it_leaves_out(b: Bench) -> None:
    others = {"data/conf/site.conf": RESOLVER, "site.conf": RESOLVER, "a.db": ""}
    for line, code, message in (
            ("logging: {driver: x}", 0, "logging has no equivalent: the output goes to the journal"),
            ("deploy: {placement: {}}", 0, "deploy.placement has no equivalent"),
            ("ports: [{target: 1, publishd: 2}]", 1, "ports.publishd has no equivalent"),
            ("command: a && b", 0, 'command ends at "&"'),
            ("build: .", 1, "build has no equivalent"),
            ("command: serve --password hunter-2", 1, "command is left out, because it has a password; pass"),
            ("env_file: gone", 1, "env_file gone does not exist"),
            ("volumes: [/run/docker.sock:/s]", 1, "/run/docker.sock is left out"),
            ("volumes: [/var/lib/docker/volumes/a/_data:/a]", 1,
             "/var/lib/docker/volumes/a/_data is left out, because the machines run no Docker: mount that volume by its name"),
            ("tmpfs: ['/a:uid=7']", 1, "the option uid=7 of the tmpfs /a has no equivalent"),
            ("ports: ['192.0.2.1:80:80']", 1, "ports: only a machine with the address 192.0.2.1"),
            ("volumes: ['./site.conf:/site.conf:ro']", 1, "./site.conf has 127.0.0.11, Docker's resolver"),
            ("volumes: [./data:/data]", 1, "./data/conf/site.conf has 127.0.0.11"),
            ("dns: 127.0.0.11", 1, "dns has 127.0.0.11"),
            ("environment: [DB=172.17.0.1:3306]", 1, "DB has 172.17.0.1"),
            ("volumes: [./a.db:/a.db]", 1, "./a.db is data")):
        files, output = convert(b, f"{WEB}    {line}\n", others, code)
        assert all(f"compose.yaml: line 4: {message}" in text for text in (output, files["shop-web.container"])), output
        assert "hunter" not in str(files) + output
    assert "is incomplete" in convert(b, "services: {a: {image: 'a:$UNSET'}}", code=1)[1]


def test_convert_refuses_invalid_input(b: Bench) -> None:
    aliases = "a0: &a0 x\n" + "".join(f"a{n + 1}: &a{n + 1} [{f'*a{n},' * 9}]\n" for n in range(12))
    for text, message in (
            ("web: {image: web}", "line 1: the file has no services, as in the first format"),
            ("", "has no services"), (WEB + "   a: b: c", "line 4: invalid YAML"), ("a: b\nc: \xe9\n\n\n", "line 2: "),
            (WEB + "    image: b", "line 4: the key image appears twice"), ("a: &a [*a]", "names no anchor"),
            (aliases, "limit of 8 MiB"), ("[" * 100000, "limit of 32 levels"), ("#" * 2**21, "limit of 1 MiB"),
            (WEB + "    user: ${UNSET:?why}", "line 4: the variable UNSET is required (why)"),
            (WEB + '    user: "a\\nExecStartPre=x"', "control character"), (WEB + "    ports: [70000]", "line 4: ports"),
            (WEB + "    depends_on: [web]", "cycle"), (WEB + "    extends: web", "cycle"),
            (WEB + "    depends_on: [db]", "db, which is not defined"), ("services: {../a: {image: a}}", "name of a service")):
        files, output = convert(b, text.encode("latin-1"), code=1)
        assert not files and message in output and output.count("\n") == 1, output


def test_convert_shortens_names_that_dns_cannot_hold(b: Bench) -> None:
    services = WEB + "    depends_on: [db]\n  db: {image: db, expose: [1, 2], container_name: '${COMPOSE_PROJECT_NAME}_db'}\n"
    names = set()
    for size in (60, 61, 62, 300):
        files, _ = convert(b, f"name: {'a' * size}\n{services}")
        [db] = (name.removesuffix(".container") for name in files if name.endswith("-db.container"))
        has("".join(files.values()), f"Needs={db}:db")
        names.add(db)
    assert len(names) == 4 and "a" * 60 + "-db" in names


def test_convert_keeps_the_long_names_that_3_0_0_wrote(b: Bench) -> None:
    name = "a" * 62
    files, output = convert(b, f"""name: {name}
services:
  web: {{image: web, ports: ['81:81'], depends_on: {{api: {{}}, job: {{condition: service_completed_successfully}}}}}}
  api: {{image: api, healthcheck: {{test: 'curl http://localhost:82'}}}}
  job: {{image: postgres}}
  model: {{image: ollama/ollama}}
  worker: {{image: web, volumes: [/data]}}
""")
    assert {f"{name}-{key}.container" for key in ("web", "api", "job", "model", "worker")} < set(files), list(files)
    has(files[f"{name}-api.container"], "NetworkAlias=api")
    assert f"{name}-worker-data.volume" in files and "web is not announced" in output, (list(files), output)
    alone = f"name: {name}\n{WEB}    expose: [81]\n    networks: [n]\nnetworks: {{n: {{external: true}}}}\n"
    assert list(convert(b, alone)[0]) == [f"{name}-web.container"]
    has("".join(convert(b, alone, options=["--publish=web=https://a.example.com"])[0].values()), "Announce=81")
    routed = alone.replace(WEB, WEB + "    labels: ['traefik.http.routers.a.rule=Host(`a.example.com`)']\n")
    files, output = convert(b, routed, code=1)
    assert list(files) == [f"{name}-web.container"] and "--publish=web:PORT=URL" in output, (list(files), output)
    files, output = convert(b, routed, options=["--publish=web:81=http://a.example.com"])
    has("".join(files.values()), "Announce=81", "Publish=http://a.example.com")
    assert f"{name}-web is too long" in output and "destroy it first" in output, output


def test_convert_keeps_a_loopback_port_beside_the_announced_one(b: Bench) -> None:
    files, _ = convert(b, WEB + "    depends_on: [db]\n  db: {image: db, ports: ['127.0.0.1:81:81']}\n")
    has(files["shop-db.container"], "PublishPort=127.0.0.1:81:81", "Announce=81")
    b.expect(["verify", "d"], 0, None, "")


def test_convert_overwrites_nothing(b: Bench) -> None:
    files, output = convert(b, WEB + "  db: {image: db}\n", {"../d/shop-db.container": "mine"}, code=1)
    assert files == {"shop-db.container": "mine"} and "d/shop-db.container: File exists" in output


def test_convert_merges_files(b: Bench) -> None:
    files, output = convert(b, "include: [db/db.yml]\n" + WEB + """    extends: {file: db/base.yml, service: base}
    environment: [A=1, B=1, C=1]
    ports: ["80:80"]
    dns: 192.0.2.1
    user: root
""", {"docker-compose.override.yml": "services:\n  web: {environment: {B: 2, C: !reset null}, ports: !override ['81:80'],\n"
                                     "        user: !reset null, dns: [192.0.2.2]}\n  db:\n",
      "db/db.yml": "services: {db: {image: 'db:$TAG-$OS', volumes: [../data:/data, ./a.conf:/a.conf:ro]}}",
      "db/base.yml": "services: {base: {env_file: base.env, volumes: [../data:/data]}}",
      "db/base.env": "D=1", "db/a.conf": "a", "db/.env": "TAG=1\nOS=inner", ".env": "OS=outer", "data/.keep": ""})
    assert sorted(re.findall("(?:Environment|PublishPort|User|DNS|Volume)=(.*)", files["shop-web.container"])) == [
        "192.0.2.1", "192.0.2.2", "81:80", "A=1", "B=2", "D=1", "shop-data.volume:/data"], files
    has(files["shop-db.container"], "Image=docker.io/library/db:1-outer", "Volume=shop-data.volume:/data",
        "Volume=./files/db/a.conf:/a.conf:ro")
    assert "docker-compose.override.yml is merged" in output
    assert "include forms a cycle" in convert(b, "include: [compose.yaml, compose.yaml]", code=1)[1]


def test_convert_finds_passwords_in_directories_and_other_syntaxes(b: Bench) -> None:
    texts = ["password: hunter-a", "CREATE USER a PASSWORD 'hunter-b';", "requirepass hunter-c", "['password' => 'hunter-d']",
             "<password>hunter-e</password>", "CREATE USER a IDENTIFIED BY 'hunter-f';"]
    files, output = convert(b, WEB + """    volumes: ["./conf:/etc/web/:ro"]
    environment: [NEO4J_AUTH=neo4j/hunter-1, "DSN=a:hunter-2@tcp(db)/a", PASSWORD_DB=hunter-333, PASSWORD_MIN_LENGTH=12]
    healthcheck: {test: "curl -u a:hunter-4 -H 'Authorization: Bearer hunter-5' localhost"}
""", {"conf/page.js": "a = {key: 'b'}", **{f"conf/{n}": text for n, text in enumerate(texts)}})
    assert "hunter" not in str(files) + output, files
    has(files["shop-web.container"], "Secret=shop-conf-0,target=/etc/web/0", "Environment=PASSWORD_MIN_LENGTH=12")
    assert files["files/conf/page.js"] and files["files/conf/0"] == ""


def test_convert_gives_a_stranger_nothing_silently(b: Bench) -> None:
    secret = "\nsecrets: {auth: {external: true}}"
    for line, code, message in (
            ("privileged: true", 0, "privileged gives the container access"), ("volumes: ['/:/host']", 0, "/ gives"),
            ("env_file: ../private", 0, "../private is outside of the project"),
            ("secrets: [{source: auth, target: 'a,source=other'}]" + secret, 1, "comma"),
            ("secrets: [{source: auth, uid: '0,source=other'}]" + secret, 1, "comma"),
            ("secrets: [auth]\nname: registry" + secret, 0, "set-credential registry-auth-")):
        assert message in convert(b, f"{WEB}    {line}\n", {"../private": "A=1"}, code)[1], line
    b.file("shop/compose.yaml", WEB + "    volumes: [./link:/a:ro]")
    Path(b.folder, "shop/link").symlink_to("../private")
    b.expect(["convert", "shop/compose.yaml", "e"], 0, None, ["./link is outside of the project"], env=NO_DOCKER)


def with_volume(definition: str, options: str = "rw") -> str:
    return f"volumes: ['d:/a:{options}']\nvolumes: {{d: {{{definition}}}}}"


def test_convert_warns_of_all_that_is_not_known_to_be_harmless(b: Bench) -> None:
    paths = ["/etc/cron.d:/a", "/root/.ssh:/a:ro", "/etc/systemd/system:/a", "/var/lib/containers:/a:ro", "/srv:/a",
             "/home/a/bin:/a", "/home/a/.new:/a", "/var/lib/a-test:/a", "/var/www/a:/a",
             "/etc/shadow:/a:ro", "/lib/modules/../../etc/localtime:/a:ro", "/etc/localtime:/a:ro,Z"]
    cases = [(f"volumes: ['{path}']", f"{path.partition(':')[0]} gives the container access") for path in paths] + [
        ("volumes: ['/lib/modules:/a']", "/lib/modules lets the container change"),
        (with_volume("", "O,upperdir=/etc,workdir=/tmp"), "option O,upperdir=/etc,workdir=/tmp gives"),
        (with_volume("", "z,U"), "option z,U gives"),
        ("volumes: [{type: bind, source: ./new, target: /a, bind: {propagation: rshared}}]", "option rshared gives"),
        (with_volume("driver_opts: {type: ext4, device: /dev/sda1}"), "driver_opts.type gives"),
        (with_volume("driver_opts: {device: /dev/sda1}"), "driver_opts.device gives"),
        (with_volume("driver_opts: {type: overlay, device: tmpfs, o: lowerdir=/var/lib/fleet}"), "driver_opts.o gives"),
        (with_volume("driver_opts: {type: nfs, device: ':/a', o: 'addr=a,rbind'}"), "driver_opts.o gives"),
        (with_volume("name: systemd-blog-data"), "systemd-blog-data gives the container the data"),
        (with_volume("external: {name: other}"), "other gives the container the data")]
    cases += [(line, f"{line.partition(':')[0]} gives the container access") for line in (
        "cap_add: ['SYS_ADMIN CHOWN']", "cap_add: ['SYS_ADMIN,CHOWN']", "cap_add: [CHOWN, CAP_BPF]", "cap_add: [ALL]",
        "annotations: {run.oci.keep_original_groups: ''}", "security_opt: ['label:disable']", "uts: host", "pid: host",
        "cgroup: host", "userns_mode: 'ns:/proc/1/ns/user'", "network_mode: host", "devices: [/dev/sda]",
        "ipc: host", "device_cgroup_rules: ['b 8:* rw']")]
    silent = []
    for line, message in cases:
        files, output = convert(b, f"{WEB}    {line}\n")
        if message not in output or message not in "".join(files.values()):
            silent.append(line)
    for image in ("--annotation=a.b/c", "oci-archive:/root/a.tar"):
        b.clean()
        b.file("compose.yaml", f"services: {{web: {{image: '{image}', command: [--privileged, web]}}}}")
        if "not in a registry gives" not in b.run("convert", "compose.yaml", "d", env=NO_DOCKER)[2]:
            silent.append(image)
    assert not silent, silent


def test_convert_does_not_warn_of_harmless_values(b: Bench) -> None:
    for line in ("cap_add: [CHOWN, cap_setuid]", "privileged: false", "ipc: shareable", "network_mode: none",
                 "security_opt: ['no-new-privileges:true']", "volumes: ['/etc/localtime:/a:ro', '/lib/modules:/b:ro']",
                 with_volume("name: shop_d", "ro,Z,nocopy"), with_volume("driver_opts: {type: tmpfs, device: tmpfs, o: size=1m}"),
                 with_volume("driver_opts: {type: nfs, device: ':/a', o: 'addr=10.0.0.1,nfsvers=4,rw'}")):
        assert "WARNING" not in convert(b, f"services:\n  web:\n    image: a.test:5000/web\n    {line}\n")[1], line


def test_convert_hides_no_data_from_a_backup(b: Bench) -> None:
    text = WEB + "    volumes: [%s]\n  db: {image: db, volumes: [%s]}\n"
    assert "has no mount point for it" in convert(b, text % ("./data:/a:ro", "./data/db:/db"), code=1)[1]
    for mounts, wanted in (("./data:/a/:ro", ["/a/db:ro"]), (".:/a", ["/a/data/db"]), ("./data:/a, ./data/db:/a/db", ["/a/db"]),
                           ("./data:/a, ./other:/a/db", []), (".:/a, /a/data", [])):
        files, _ = convert(b, text % (mounts, "./data/db:/db"), {"data/db/rows": "1"})
        assert re.findall("Volume=shop-data-db.volume:(.*)", files["shop-web.container"]) == wanted, files
        assert (r"\nMachineOf=" in str(files)) == bool(wanted) and "files/data/db/rows" not in files, files
    has(convert(b, text % ("./ca:/etc/all", "./ca/a:/etc/a"))[0]["shop-web.container"], "Volume=shop-ca-a.volume:/etc/all/a")
    assert r"\nMachineOf=" not in str(convert(b, text % (".:/a", "../db:/db"))[0])
    assert r"\nMachineOf=" in str(convert(b, text % ("/srv/a/:/a:ro", "/srv/a/db:/db"))[0])


def test_convert_makes_no_silent_copy_of_what_another_service_writes(b: Bench) -> None:
    text = WEB + "    volumes: [%s]\n  renew: {image: renew, volumes: [./certs:/out]}\n"
    files, _ = convert(b, text % "./certs/live:/live:ro", {"certs/live/a": "a"})
    has(files["shop-web.container"], "Volume=shop-certs-live.volume:/live:ro")
    has(files["shop-renew.container"], "Volume=shop-certs-live.volume:/out/live", "MachineOf=shop-web.service")
    assert "line 4: ./certs/a becomes a copy" in convert(b, text % "./certs/a:/a:ro", {"certs/a": "a"})[1]


def test_convert_imports_a_volume_that_is_bound_to_a_directory(b: Bench) -> None:
    for device, message in (("./rows", "--apply d/ shop-rows.volume=shop/rows"), ("/etc", "/etc gives the container access"),
                            ("/srv/fleet-test-absent", "does not get those of the image")):
        volume = with_volume(f"driver: local, driver_opts: {{type: none, o: bind, device: {device}}}")
        files, output = convert(b, f"{WEB}    {volume}", {"rows/a": "a"})
        assert message in output and "Device=" not in str(files), output


def test_convert_warns_once_of_absolute_paths_and_offers_no_mirror_of_them(b: Bench) -> None:
    text = WEB + "    expose: [1]\n    volumes: [%s]\n  db: {image: redis, volumes: [./new:/new]}"
    files, output = convert(b, text % "/var/www/a:/a, /var/www/b:/b, ./new:/new")
    assert output.count("WARNING") == 1 and "each of /var/www/a, /var/www/b gives" in output, output
    assert "Mirror" not in str(files), files
    b.expect(["verify", "--fatal-warnings", "d"], 0, None, "")
    has(convert(b, text % "/srv/fleet-test-a:/a")[0]["shop-db.container"], "#MirrorIntervalSec=30s", "#FailoverMaxLossSec=2min")


def test_convert_offers_one_mirror_for_a_database_and_its_uploads(b: Bench) -> None:
    text = """services:
  app: {image: web, expose: [1], volumes: ["uploads:/u%s"]}
  db: {image: mariadb, volumes: ["rows:/var/lib/mysql"]}
  front: {image: web, expose: [1]}
  worker: {image: web, volumes: ["uploads:/u"]}
volumes: {rows: {}, uploads: {}}
"""
    for mode in ("", ":ro"):
        files = convert(b, text % mode)[0]
        assert [name for name in files if "#MachineOf=" in files[name]] == ["shop-app.container"], files
        has(files["shop-app.container"], "#MachineOf=shop-db.service")
    for old, new in (("rows:/", "/srv/fleet-test-a:/"), ("mariadb,", "mariadb, deploy: {replicas: 2},")):
        assert "#MachineOf=" not in str(convert(b, text.replace(old, new) % "")[0])


def test_convert_prints_commands_that_end_at_the_first_failure(b: Bench) -> None:
    text = """services:
  web: {image: r.test/web, build: ., environment: [PASSWORD=hunter-1], secrets: [a, b]}
  cache: {image: redis}
secrets: {a: {external: true}, b: {file: b}}
"""
    script = convert(b, text, {"docker": docker(container("shop", "web")), "b": "hunter-2"})[1].partition("run:\n")[2]
    steps = ["set", *["set-credential"] * 3, "build", "push", "import", "stop", "import"]
    for failing in range(1, len(steps) + 1):
        programs = f'n=0; docker() {{ echo $1; [ $((n += 1)) != {failing} ]; }}; fleetctl() {{ docker "$@"; }}\n'
        ran = subprocess.run(["sh", "-c", programs + script], capture_output=True, text=True)
        assert (ran.returncode, ran.stdout.split()) == (1, steps[:failing]), ran


def test_convert_merges_other_spellings(b: Bench) -> None:
    files, _ = convert(b, WEB + """    user: app
    ports: ["80:80", {target: 81, published: 81}]
    volumes: ["/srv/a:/data"]
    secrets: [a]
secrets: {a: {external: true}, b: {external: true}}
""", {"compose.override.yaml": """services:
  web: {user: , ports: [80:80/tcp, "0.0.0.0:81:81"], volumes: ["/srv/b:/data/"], secrets: [{source: b, target: /run/secrets/a}]}
"""})
    assert sorted(re.findall("(?:PublishPort|User|Volume|Secret)=(.*)", files["shop-web.container"])) == [
        "/srv/b:/data/", "0.0.0.0:81:81", "80:80/tcp", "app", "shop-b,target=/run/secrets/a"], files


def test_convert_keeps_users_of_the_hosts_ports_together(b: Bench) -> None:
    for line in ("network_mode: host", "command: proxy host.docker.internal:81"):
        files, _ = convert(b, f"{WEB}    {line}\n  app: {{image: app, ports: ['81:80']}}\n  cache: {{image: redis}}\n")
        assert re.findall("MachineOf=(.*)", "".join(files.values())) == ["shop-app.service"], files


def commands_of(output: str) -> list[str]:
    return re.findall(r"^  (.*?)(?: &&(?:   #.*)?)?$", output, re.M)


def test_convert_warns_of_nothing_that_needs_nothing(b: Bench) -> None:
    _, output = convert(b, WEB + """    ports: ["81:80"]
    networks: [proxy, back]
    depends_on: {db: {condition: service_started, restart: true}}
    volumes: ["./new:/new", "./web.conf:/etc/nginx/web.conf", "/etc/timezone:/etc/timezone:ro"]
    logging: {driver: json-file, options: {max-size: 1m}}
    pull_policy: always
    environment: [TRUSTED=172.17.0.1/16, "OWN=http://localhost:80", "FILE=sqlite:///a", "SITE=https://example.com"]
  worker: {image: web, command: work, depends_on: [db], networks: [back]}
  db: {image: postgres, volumes: [/rows], networks: [back]}
networks: {proxy: {external: true}, back: {driver: bridge}}
""", {"web.conf": "# resolver 127.0.0.11;\nupstream pool {}\nproxy_pass http://pool;\nallow 127.0.0.110;"})
    assert "WARNING" not in output, output


def test_convert_keeps_the_names_of_services(b: Bench) -> None:
    files, output = convert(b, WEB + """    ports: ["8101:80"]
    environment: [A=http://shop-api-1:82]
  beta: {image: beta, ports: ["8102:81"]}
  api: {image: api}
  php: {image: php, depends_on: [beta]}
""")
    has(files["shop-web.container"], "Needs=-shop-beta:beta", "Needs=-shop-api:shop-api-1", "FleetVariables=no")
    has(files["shop-beta.container"], "Needs=-shop-web:web", "Announce=81", "PublishPort=8102:81")
    has(files["shop-api.container"], "Needs=-shop-php:php")
    assert "can reach" not in output, output
    files, output = convert(b, WEB + """    environment: [DB_URL=http://pgsql:8080/, CACHE_HOST=my_cache:6379]
    container_name: site
    expose: [80]
    networks: [proxy, b]
networks: {proxy: {external: true}, b: {external: true, name: back}}
""")
    has(files["shop-web.container"], "Needs=-back-pgsql:pgsql", "Needs=-back-my-cache:my_cache", "Announce=80",
        "ServiceAlias=back-web", "ServiceAlias=back-site", "ServiceAlias=proxy-site")
    assert "pgsql belongs to no service of this file" in output
    files, _ = convert(b, WEB + "    command: --listen=site:80\n    networks: {default: {aliases: [site, www]}}")
    has(files["shop-web.container"], "HostName=web", "PodmanArgs=--add-host=site:0.0.0.0", "PodmanArgs=--add-host=www:127.0.0.1")
    text = WEB + "    command: ping 10.1.0.2\n  db: {image: redis, networks: {a: {ipv4_address: 10.1.0.2}}}\nnetworks: {a: }"
    assert "line 4: command has 10.1.0.2, an address in a network of Docker: write the name db" in convert(b, text, code=1)[1]


def test_convert_finds_the_hosts_of_other_projects_outside_of_urls(b: Bench) -> None:
    files, _ = convert(b, WEB + """    command: --db a:5432
    environment: ["A=b:9092,c:9092", "B=host=d user=x", "C=u:hunter-1@tcp(e:3306)/x", "D=Server=f;Database=x", "E=node:20",
                  "F=www:1000", "G=localhost:8080", "H=example.com:443", "PASSWORD=hunter:8080", "I=x/y:2024"]
    volumes: [./conf:/conf:ro]
    network_mode: back
""", {"conf/a.conf": "fastcgi_pass g:9000;", "conf/b.yml": "targets: ['h:9100']", "conf/c.js": "host=x; f({a,timeout:5000,b})"})
    assert re.findall("^Needs=.*:(.*)", files["shop-web.container"], re.M) == list("bcdefagh"), files


def test_convert_refuses_paths_of_windows_and_the_gateway_of_docker(b: Bench) -> None:
    for volume in (r"'.\data:/a'", r"'C:\data:/a'", "'c:/data:/a:ro'", r"{type: bind, source: 'C:\data', target: /a}"):
        assert "is a path of Windows" in convert(b, f"{WEB}    volumes: [{volume}]", code=1)[1], volume
    old = docker(container("shop", "web", NetworkSettings={"Networks": {"shop_default": {"Gateway": "172.18.0.1"}}}))
    assert "write the name host.docker.internal" in convert(b, WEB + "    command: ping 172.18.0.1", {"docker": old}, 1)[1]


def test_convert_grants_dockers_capabilities_unless_they_are_dropped(b: Bench) -> None:
    for line, wanted in (("init: false", ["NET_RAW AUDIT_WRITE MKNOD"]), ("user: www", ["NET_RAW"]), ("cap_drop: [ALL]", []),
                         ("cap_drop: [cap_net_raw, MKNOD]", ["AUDIT_WRITE"])):
        assert re.findall("AddCapability=(.*)", convert(b, f"{WEB}    {line}\n")[0]["shop-web.container"]) == wanted, line


def container(project: str, service: str, directory: str = "", config: Mapping[str, object] = {},
              files: Mapping[str, str] = {}, /, **members: object) -> dict[str, object]:
    labels = {"project": project, "service": service, "project.working_dir": directory,
              "project.config_files": f"{directory}/compose.yaml", **{f"project.{key}": value for key, value in files.items()}}
    whole: dict[str, object] = {**config, "Labels": {f"com.docker.compose.{key}": value for key, value in labels.items()}}
    return {"Name": f"/{project}-{service}-1", "State": {"Running": True}, "Config": whole, **members}


def docker(*containers: object, diff: str = "") -> str:
    """A program that stands in for Docker."""
    return f"""#!/bin/sh
case "$*" in
ps*) echo 12 ;;
"container inspect 12") printf %s '{json.dumps(containers)}' ;;
volume*device*shop_bound) echo "${{0%/*}}/live" ;;
volume*device*) echo "<no value>" ;;
volume*shop_rows) echo /docker/rows ;;
"diff -- shop-web-1") echo '{diff}' ;;
*) exit 1 ;;
esac
"""


DOCKER = docker(container("shop", "web", "", {"ExposedPorts": {"3000/tcp": {}}},
                          Mounts=[{"Type": "volume", "Source": "/docker/1f", "Destination": "/of-the-image"}]),
                container("blog", "db"))


def test_convert_notices_that_docker_has_another_project_of_the_file_or_name(b: Bench) -> None:
    here = f"{b.folder}/shop"
    assert "WARNING" not in convert(b, WEB, {"docker": docker(container("shop", "web", here), container("b", "web", here))})[1]
    assert "runs this file as the project live" in convert(b, WEB, {"docker": docker(container("live", "web", here))}, 1)[1]
    assert "project shop is from /srv/other" in convert(b, WEB, {"docker": docker(container("shop", "web", "/srv/other"))})[1]
    files, output = convert(b, WEB, {"docker": docker().replace("container inspect", "gone")}, 1)
    assert not files and "their data are unknown" in output, output
    assert "stop it before the import" in convert(b, WEB + "    volumes: [./data:/data]", {"data/a": "a"})[1]


def mounting(*sources: str, writes: bool = True) -> list[dict[str, object]]:
    return [{"Type": "bind", "Source": source, "Destination": "/a", "RW": writes} for source in sources]


def test_convert_warns_if_dockers_containers_are_from_other_files(b: Bench) -> None:
    here = f"{b.folder}/shop"
    text = WEB + "    environment: {MODE: '${MODE:-test}${TRACE:+-v}', DB_PASSWORD: $PW, FIRST: $FIRST}\n  db: {image: redis}"
    labels = {"config_files": f"{here}/compose.yaml,{here}/prod.yaml", "environment_file": f"{here}/a.env,{b.folder}/b;c.env"}
    stale = container("shop", "db", here, {}, {"environment_file": f"{here}/.env"}, Created="2026-01-01T00:00:00Z")
    files = {"prod.yaml": "services: {web: {environment: {A: prod}}}", ".env": "PW=hunter-1\nFIRST=",
             "a.env": "MODE=a\nPW=hunter-2\nTRACE=", "../b;c.env": "MODE=live\nFIRST=$MODE",
             "docker": docker(stale, container("shop", "web", here, {}, labels, Created="2026-02-01T00:00:00Z"))}
    _, output = convert(b, text, files)
    assert re.findall(r"^WARNING.* other files \((.*?)\) .* \((.*)\): .* in (\w+), and", output, re.M) == [
        ("compose.yaml, prod.yaml", "compose.yaml", "COMPOSE_FILE"),
        (f"a.env, {b.folder}/b;c.env", ".env", "COMPOSE_ENV_FILES")], output
    has(output, "compose.yaml: these variables are not set, so they are empty or have their defaults: MODE, TRACE")
    exported = {"COMPOSE_FILE": "compose.yaml:prod.yaml", "COMPOSE_ENV_FILES": "a.env,../b;c.env"}
    written, output = convert(b, text, files, env=exported)
    has(written["shop-web.container"], "Environment=MODE=live", "Environment=FIRST=a", "Environment=A=prod")
    assert "other files" not in output and "defaults" not in output and '"${COMPOSE_ENV_FILES?}"' in output, output
    assert "gone.env: there is no such file" in convert(b, text, files, 1, env={"COMPOSE_ENV_FILES": "gone.env"})[1]
    for label in ("compose.yaml", "shop/compose.yaml", f"{here}/renamed.yml", "-"):
        old = docker(container("shop", "web", here, {}, {"config_files": label, "environment_file": f"{here}/.env"}))
        assert "WARNING" not in convert(b, WEB, {"docker": old, ".env": ""})[1], label
    old = docker(container("shop", "web", here))
    assert "(compose.yaml, compose.override.yaml)" in convert(b, WEB, {"docker": old, "compose.override.yaml": WEB})[1]


def test_convert_warns_if_dockers_container_has_other_values(b: Bench) -> None:
    text = """services:
  web:
    image: web:${TAG:-latest}
    user: ${ID:-1}
    entrypoint: [/init]
    command: serve '${MODE:-a b}'
    environment: [SAME=a=b, EMPTY=, "DB_PASSWORD=${PW:-hunter-1}", PASSED]
    volumes: ["${DATA:-./data}:/a/"]
volumes: {rows: , bound: {driver_opts: {type: none, o: bind, device: "${DEVICE:-./data}"}}}
"""
    variables = ["PATH=/bin", "SAME=a=b", "EMPTY=", "DB_PASSWORD=hunter-1"]
    same = {"Image": "web", "User": "1", "Entrypoint": ["/init"], "Cmd": ["serve", "a b"], "Env": variables}

    def differences(config: Mapping[str, object], source: str, env: Mapping[str, str]) -> str:
        mounts = ([{"Type": "volume", "Name": source, "Destination": "/a"}] if source.startswith("shop_")
                  else mounting(f"{b.folder}/shop/{source}"))
        old = docker(container("shop", "web", "", {**same, **config}, Mounts=mounts))
        written, output = convert(b, text, {"data/a": "a", "live/a": "a", "docker": old}, env=env)
        assert "hunter" not in output + written["shop-web.container"], output
        return "".join(re.findall(r"^WARNING.* container of web has other values \((.*)\): see", output, re.M))

    assert not differences({"Image": "docker.io/library/web:latest", "Env": [*variables, "PASSED"]}, "../shop/data", {})
    assert not differences({}, "missing", {"DATA": "./missing"})
    assert differences({"Entrypoint": None}, "data", {"DATA": "rows"}) == "entrypoint, mount at /a"
    assert differences({}, "shop_bound", {"DATA": "bound"}) == differences({}, "shop_other", {"DATA": "rows"}) == "mount at /a"
    cases: list[tuple[dict[str, object], str, str, dict[str, str]]] = [
        ({"Image": "web:2", "User": "2"}, "data", "image, user", {"TAG": "2", "ID": "2"}),
        ({"Cmd": ["serve", "a"]}, "data", "command", {"MODE": "a"}),
        ({"Env": [*variables[:-1], "DB_PASSWORD=hunter-2"]}, "data", "DB_PASSWORD", {"PW": "hunter-2"}),
        ({"Env": [*variables, "PASSED=on"]}, "live", "mount at /a, PASSED", {"PASSED": "on", "DATA": "./live"}),
        ({}, "shop_rows", "mount at /a", {"DATA": "rows"}),
        ({}, "shop_bound", "mount at /a", {"DATA": "bound", "DEVICE": "./live"})]
    for config, source, wanted, remedy in cases:
        assert differences(config, source, {}) == wanted, (config, source)
        assert not differences(config, source, remedy), remedy


def test_convert_reads_commands_as_compose_does(b: Bench) -> None:
    old = docker(container("shop", "web", "", {"Entrypoint": None, "Cmd": ["sleep", "1"]}))
    for command in ("sleep 1 2>&1", "sleep 1 >/dev/null"):
        files, output = convert(b, f"{WEB}    entrypoint: ['']\n    command: {command}", {"docker": old})
        has(files["shop-web.container"], "Exec=sleep 1")
        assert "other values" not in output, output


def test_convert_keeps_the_old_containers_down_after_a_boot(b: Bench) -> None:
    policies = {"a": ("always", 0, True), "b": ("always", 0, False), "c": ("on-failure", 3, True),
                "d": ("unless-stopped", 0, True), "e": ("no", 0, False)}
    old = [container(project, name, State={"Running": runs},
                     HostConfig={"RestartPolicy": {"Name": policy, "MaximumRetryCount": count}})
           for project in ("shop", "blog") for name, (policy, count, runs) in policies.items()]
    _, output = convert(b, json.dumps({"services": {name: {"image": "redis"} for name in policies}}), {"docker": docker(*old)})
    has(output, "  docker update --restart=no shop-a-1 shop-b-1 shop-c-1 && docker stop shop-a-1 shop-c-1 shop-d-1 &&")
    assert ("use: docker update --restart=always shop-a-1 shop-b-1 && docker update --restart=on-failure:3 "
            "shop-c-1 && docker start shop-a-1 shop-c-1 shop-d-1\n") in output, output


def test_convert_names_data_that_another_project_shares(b: Bench) -> None:
    media = "/srv/fleet-test/media"
    for source, other, writes, is_shared in (
            (f"{media}:/a", media, False, True), (f"{media}/:/a:ro", media, True, True), (f"{media}/tv:/a", media, True, True),
            (f"{media}:/a", f"{media}/tv", True, True), ("rows:/a", "/docker/rows", True, True),
            ("./data:/a", f"{b.folder}/media/../shop/data", False, True), ("../media:/a:ro", f"{b.folder}/media", True, True),
            (f"{media}:/a:ro", media, False, True), ("../media:/a:ro", f"{b.folder}/media", False, False),
            (f"{media}:/a", f"{media}2", True, False), (f"{media}:/a", "/", True, False),
            ("/home/a/data:/a", "/home", False, False), ("/etc/localtime:/a", "/etc/localtime", True, False)):
        files = {"docker": docker(container("shop", "web", Mounts=mounting(media)),
                                  container("blog", "db", State={"Running": False}, Mounts=mounting(other, writes=writes))),
                 "data/a": "a", "../media/a": "a"}
        _, output = convert(b, f"{WEB}    volumes: ['{source}']\nvolumes: {{rows: }}", files, int(is_shared))
        assert ("is shared with Docker's container blog-db-1" in output) == is_shared, (source, other, output)
    assert "line 4: ../media becomes a volume of this project alone" in convert(b, WEB + "    volumes: [../media:/a]")[1]


def test_convert_brings_paths_silently_that_are_new_or_that_the_container_has(b: Bench) -> None:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as top:
        for name in ("data", ".app"):
            Path(top, name).mkdir()
        for path, word, is_new in ((f"{top}/data", "", False), (f"{top}/.app", "", False), ("/var/lib/a-test", "=", False),
                                   ("/home/a/.config/app", "=", False), (f"{top}/new", "=", True)):
            for mounted in (False, True):
                files = {"docker": docker(container("shop", "web", Mounts=mounting(path) if mounted else []))}
                _, output = convert(b, f"{WEB}    volumes: ['{path}:/a']", files)
                has(output, f"  fleetctl import --apply d/ {path}{word}")
                assert output.count("WARNING") == (0 if mounted or is_new else 1), output
        Path(top, "link").symlink_to("/etc")
        assert "fleetctl import" not in convert(b, f"{WEB}    volumes: ['{top}/link:/a']")[1]
    volume = {"Type": "volume", "Name": "my_shop_rows", "Source": "/docker/rows", "Destination": "/a"}
    files = {"docker": docker(container("shop", "web", Mounts=[volume]))}
    assert "WARNING" not in convert(b, f"{WEB}    {with_volume('name: my_shop_rows')}", files)[1]


def test_convert_warns_only_where_the_user_must_act(b: Bench) -> None:
    text = WEB + "    volumes: [/etc/localtime:/etc/localtime]\n  debug: {image: debug, profiles: [debug]}"
    files, output = convert(b, text)
    has(files["shop-web.container"], "Volume=/etc/localtime:/etc/localtime:ro")
    assert "debug is left out" in output and "WARNING" not in output, output
    assert "WARNING: compose.yaml: Docker also runs debug" in convert(b, text, {"docker": docker(container("shop", "debug"))})[1]
    assert convert(b, WEB + "    user: $UNSET\n    volumes: [$UNSET:/a]", code=1)[1].count("UNSET is not set") == 1
    assert "public by default" in convert(b, "services: {web: {image: ann/web, build: .}}")[1]


def test_convert_names_the_files_that_a_restart_deletes(b: Bench) -> None:
    text = WEB + "    volumes: [./new:/srv/new]\n    secrets: [{source: a, target: /app/key}]\nsecrets: {a: {external: true}}"
    passing = "C /app\nA /app/key\nA /srv\nA /srv/new\nA /tmp/a\nA /app/__pycache__\nA /app/a.pid\nD /app/old"
    files, output = convert(b, text, {"docker": docker(container("shop", "web"), diff=passing)})
    assert "WARNING" not in output and "line 2: unlike in Docker, a restart of web deletes" in files["shop-web.container"], output
    _, output = convert(b, text, {"docker": docker(container("shop", "web"), diff=f"{passing}\nA /app/up/b\nA /app/up\nA /z.db")})
    assert "line 2: web has written /app/up/b and 1 more outside of its volumes" in output, output


def test_convert_waits_for_the_health_check_of_an_image(b: Bench) -> None:
    text = WEB + "    healthcheck: {interval: 5s}\n  app: {image: app, depends_on: {web: {condition: service_healthy}}}"
    check = {"Test": ["CMD-SHELL", "test $A"], "Interval": 5 * 10**9, "Retries": 7}
    files, output = convert(b, text, {"docker": docker(container("shop", "web", "", {"Healthcheck": check}))})
    has(files["shop-web.container"], "HealthCmd=test $$A", "HealthInterval=5000ms", "HealthRetries=7", "Notify=healthy")
    assert "service_healthy" not in output and "waits only for the start of web" in convert(b, text)[1], output


def test_convert_names_the_limit_of_processes(b: Bench) -> None:
    note = "line 2: unlike Docker, Podman limits web to 2048 processes"
    for line, in_file, in_output in (("init: false", True, False), ("ulimits: {nproc: 65535}", True, True),
                                     ("pids_limit: 9", False, False)):
        files, output = convert(b, f"{WEB}    {line}\n")
        assert (note in files["shop-web.container"], note in output) == (in_file, in_output), line


def test_convert_takes_dockers_own_runtime_and_a_network_as_the_mode(b: Bench) -> None:
    files, output = convert(b, WEB + "    runtime: runc\n    network_mode: back\n    expose: [80]\n    environment: [DB_HOST=db]")
    has(files["shop-web.container"], "ServiceAlias=back-web", "Needs=-back-db:db")
    assert "access to its machine" not in output, output
    for line in ("runtime: runsc", "runtime: nvidia", "network_mode: 'service:vpn'", "network_mode: 'container:vpn'"):
        assert "has no equivalent" in convert(b, f"{WEB}    {line}\n", code=1)[1], line


def test_convert_brings_the_data(b: Bench) -> None:
    files, output = convert(b, WEB + """    user: "1000:1001"
    volumes: ["rows:/rows", "new:/new", "./up loads:/up", "./empty:/www", "/srv/fleet-test-absent:/a", "./big:/big:ro"]
  static: {image: nginx, volumes: ["./up loads:/usr/share/nginx/html:ro"]}
  db: {image: postgres, volumes: [/var/lib/postgresql/data]}
volumes: {rows: , new: }
""", {"docker": DOCKER, "up loads/a": "a", "empty/.keep": "", "big/a.sqlite": ""})
    stop, bring = commands_of(output)[-2:]
    assert stop == "docker stop shop-web-1" and bring == (
        "fleetctl import --apply d/ 'shop-up-loads.volume=shop/up loads' /srv/fleet-test-absent= shop-big.volume=shop/big "
        "shop-web-of-the-image.volume=/docker/1f shop-rows.volume=/docker/rows"), output
    assert "start empty: /srv/fleet-test-absent, db:/var/lib/postgresql/data, new\n" in output, output
    has(files["shop-web.container"], "Announce=3000", "Volume=shop-web-of-the-image.volume:/of-the-image")
    has(files["shop-static.container"], "Volume=shop-up-loads.volume:/usr/share/nginx/html:ro", "MachineOf=shop-web.service")
    has(files["shop-empty.volume"], "Copy=false", "User=1000", "Group=1001")
    for path in ("/etc/ssl/private", "/root/.ssh", "/home/a", "/srv/../etc", "/var/lib/fleet", "/", "/var/lib", "/root/.config",
                 "/home/a/.local/share", "/home/a/.aws/credentials", "/var/lib/private/db"):
        assert "fleetctl import" not in convert(b, f"{WEB}    volumes: ['{path}:/a']")[1], path


def test_convert_gives_a_directory_to_a_writer_without_capabilities(b: Bench) -> None:
    other = "  db: {image: redis, volumes: ['%s']}\n"
    for keys, rest, options in [
        ("cap_drop: [ALL]", "", ":U"),
        ("cap_drop: [all], cap_add: [CHOWN], user: app", "", ":U"),
        ("cap_drop: [ALL]", other % "./data:/b:ro", ":U"),
        ("cap_drop: [ALL]", other % "./data:/b", ""),
        ("cap_drop: [ALL], user: '1000'", "", ""),
        ("cap_drop: [ALL], cap_add: [CAP_SETUID]", "", ""),
        ("cap_drop: [ALL], cap_add: [DAC_OVERRIDE]", "", ""),
        ("cap_drop: [NET_RAW]", "", ""),
    ]:
        files, _ = convert(b, f"services:\n  web: {{image: nginx, volumes: ['./data:/a'], {keys}}}\n{rest}")
        has(files["shop-web.container"], f"Volume=shop-data.volume:/a{options}")


def test_convert_keeps_imported_data_with_its_writer(b: Bench) -> None:
    text = WEB + "    volumes: [./data:/a:ro]\n  db: {image: redis, volumes: [./new:/new, './data:/a:%s']}"
    for mode in ("rw", "ro"):
        files, output = convert(b, text % mode, {"data/a.db": "a"})
        assert re.findall("Sticky=(.*)", "".join(files.values())) == ["/a"] * (mode == "ro"), files
        assert "#Mirror" in files["shop-db.container"] and "WARNING" not in output, (files, output)
    files, _ = convert(b, WEB + "    volumes: ['./data:/a b$$:ro', '/srv/fleet-test-absent:/c/:ro']", {"data/a.db": "a"})
    has(files["shop-web.container"], 'Sticky="/a b$$" /c/')


def test_convert_prints_commands_that_store_the_passwords(b: Bench) -> None:
    text = WEB + """    environment: ["URL=postgres://app:${PW}@db/app", "API_KEY=${FROM_SHELL:-default}-key"]
    secrets: [a]
secrets: {a: {environment: PW}}
"""
    [command] = [line for line in commands_of(convert(b, text, {".env": "PW=Xk29dkw0"})[1]) if "credential" in line]
    assert "Xk29" not in command and "shell" not in command
    names = ["shop-url", "shop-api-key", "shop-a"]
    b.fake.on("GET", "/level", json={"level": 13})
    for name in names:
        b.fake.on("PUT", f"/credentials/{name}", json={"name": name, "version": 1, "valueChanged": True})
    env = {"PATH": os.path.dirname(b.program), "FLEETCTL_ENDPOINT": f"unix://{b.socket}"}
    assert subprocess.run(["/bin/sh", "-c", command], cwd=b.folder, env=env, capture_output=True).returncode != 0
    b.expect(["set-credential", "shop-url", "hunter", "--compose=shop/compose.yaml"], 1, "", ["no value for name 2"],
             env=NO_DOCKER)
    assert not b.fake.requests("PUT", "/credentials/shop-url")
    ran = subprocess.run(["/bin/sh", "-c", command], cwd=b.folder, env={**env, "FROM_SHELL": "shell"}, capture_output=True,
                         text=True)
    assert ran.returncode == 0 and "Xk29" not in ran.stdout + ran.stderr, ran
    sent = [entry[3]["value"] for name in names for entry in b.fake.requests("PUT", f"/credentials/{name}")]
    assert [base64.b64decode(value) for value in sent] == [b"postgres://app:Xk29dkw0@db/app", b"shell-key", b"Xk29dkw0"]


def test_convert_prints_commands_that_build(b: Bench) -> None:
    files, output = convert(b, """services:
  a: {image: "r.test/a:1", expose: [1], build: {context: a, dockerfile: Own, target: t, args: [V=1 2]}}
  b: {image: local, expose: [1], build: b}
  c: {image: local, expose: [1]}
  e: {image: "r.test/e", expose: [1], build: {args: [API_TOKEN=hunter-1]}}
""", {"b/Dockerfile": ""}, verifies=False)
    assert "WARNING" not in output and commands_of(output)[1:-1] == [
        "docker build --tag=r.test/a:1 --file=shop/a/Own --target=t --build-arg='V=1 2' shop/a && docker push r.test/a:1",
        "docker build --tag=local shop/b && docker save --output=d/shop-b.tar local",
        "docker compose --file=shop/compose.yaml build e && docker push r.test/e"], output
    has(files["shop-c.container"], "Image=docker-archive:./shop-b.tar")


def test_convert_prints_a_strangers_text_as_text(b: Bench) -> None:
    for name in ("a'; touch owned; '", "$$(touch owned)", "`touch owned`", "a\\", "!!", "* #"):
        plain = name.replace("$$", "$")
        service = {"image": "r.test/a", "build": {"context": name, "args": {name: name}, "target": name},
                   "volumes": [f"./{name}:/a", f"/srv/{name}x:/b"], "secrets": ["s"]}
        text = json.dumps({"services": {"web": service}, "secrets": {"s": {"file": f"{name}/a"}}})
        script = "\n".join(commands_of(convert(b, text, {f"{plain}/a": "a"}, verifies=False)[1]))
        words = subprocess.run(["sh", "-ec", f'docker() {{ printf "%s\\n" "$@"; }}; fleetctl() {{ docker "$@"; }}\n{script}'],
                               cwd=b.folder, capture_output=True, text=True, check=True).stdout
        has(words, f"--file=shop/{plain}/a", f"--target={plain}", f"shop/{plain}", f"/srv/{plain}x=")
        assert not Path(b.folder, "owned").exists()
    assert "control character" in convert(b, WEB + '    build: {target: "a\\nb"}\n', {"Dockerfile": ""}, 1)[1]


def test_convert_reads_modes_as_people_and_compose_write_them(b: Bench) -> None:
    for given, mode in (("1777", "1777"), ("1023", "1777"), ("288", "440"), ("440", "440"), ("0o511", "511"), ("511", "777")):
        files, _ = convert(b, f"{WEB}    volumes: [{{type: tmpfs, target: /a, tmpfs: {{mode: {given}}}}}]")
        has(files["shop-web.container"], f"Tmpfs=/a:rw,mode={mode},noexec,notmpcopyup")


def test_import_and_the_options_of_exec_need_a_new_cluster(b: Bench) -> None:
    """An older leader would ignore them, and run the command as the unit's user."""
    convert(b, WEB + "    volumes: [./new:/a]")
    b.fake.on("GET", "/level", json={"level": 12})
    for option in (["-u", "root"], ["-ite", "A=1"]):
        b.expect(["exec", *option, "web", "id"], 125, "", ["require fleet 3.1.0"])
    b.expect(["import", "d", "shop-new.volume=shop"], 1, "", ["requires fleet 3.1.0"])
    b.expect(["import", "d", "shop-new.volume"], 2, "", ["expected VOLUME=SOURCE"])
    assert not b.posted() and not b.fake.requests("POST", "/streams")


def test_import_refuses_a_path_inside_another(b: Bench) -> None:
    b.file("d/web.container", "[Container]\nImage=r.test/web\nVolume=/srv/a:/a\nVolume=/srv/a/b:/b\nVolume=/srv/ab:/c\n"
                              "[X-Fleet]\nSticky=yes\n")
    b.file("old/file", "")
    b.fake.on("GET", "/level", json={"level": 13})
    b.fake.on("GET", "/homes", json={"homes": []})
    b.fake.on("POST", "/units", json={"units": [{"name": "web.service", "action": "created", "plannedMachineID": "a" * 32}]})
    for outer in ("/srv/a", "/srv/a/"):
        for first, second in ((outer, "/srv/a/b"), ("/srv/a/b", outer)):
            b.expect(["import", "d", "/srv/ab=old", f"{first}=old", f"{second}=old"], 1, "",
                     [f"{second}: it overlaps with {first}: "])


def test_convert_merges_the_files_of_compose_file(b: Bench) -> None:
    others = {"sub/b.yml": "name: b\nservices: {web: {env_file: vars, environment: {A: b, B: b}}}", "vars": "C=top",
              "c.yml": "name: c\nservices: {web: {environment: {A: c}, build: {network: host}}}",
              "compose.override.yaml": "services: {more: {image: more}}"}
    for env in ("compose.yaml:sub/b.yml:c.yml", "./compose.yaml,sub/b.yml,c.yml\nCOMPOSE_PATH_SEPARATOR=,"):
        files, output = convert(b, WEB, {**others, ".env": f"COMPOSE_FILE={env}"}, verifies=False)
        has(files.pop("c-web.container"), "Environment=A=c", "Environment=B=b", "Environment=C=top")
        assert not files and "--file=shop/sub/b.yml --file=shop/c.yml build" in output, output
    assert "COMPOSE_FILE is ignored" in convert(b, WEB, {".env": "COMPOSE_FILE=c.yml"})[1]
    assert "gone.yml" in convert(b, WEB, {".env": "COMPOSE_FILE=compose.yaml:gone.yml"}, 1)[1]


def test_convert_reads_the_settings_that_a_build_copies(b: Bench) -> None:
    others = {"a/Dockerfile": "FROM x\nCOPY --chown=1 Etc /etc\n", "a/Etc/a.yml": "url: http://store:9009", "a/b.yml": "http://b"}
    text = WEB + "    build: a\n    networks: [back]\nnetworks: {back: {external: true}}\n"
    files, _ = convert(b, text, others, verifies=False)
    assert re.findall("^Needs=.*", files["shop-web.container"], re.M) == ["Needs=-back-store:store"], files


def test_a_request_for_gpus_becomes_cdi_names(b: Bench) -> None:
    def reserved(request: str) -> str:
        return f"deploy: {{resources: {{reservations: {{devices: [{{{request}}}]}}}}}}"

    for line, devices, warns in (
            ("gpus: all", ["nvidia.com/gpu=all"], False),
            ("gpus: [{driver: nvidia, count: 2}]", ["nvidia.com/gpu=all"], True),
            (reserved("capabilities: [gpu]"), ["nvidia.com/gpu=all"], False),
            (reserved("driver: nvidia, count: all, capabilities: [gpu, video]"), ["nvidia.com/gpu=all"], False),
            (reserved("driver: nvidia, count: 0, capabilities: [gpu]"), [], False),
            (reserved("driver: nvidia, device_ids: ['0', 3], capabilities: [gpu]"),
             ["nvidia.com/gpu=0", "nvidia.com/gpu=3"], False),
            (reserved("driver: cdi, device_ids: [amd.com/gpu=all], capabilities: [gpu]"), ["amd.com/gpu=all"], False)):
        files, output = convert(b, f"{WEB}    {line}\n")
        assert re.findall("^AddDevice=(.*)", "".join(files.values()), re.MULTILINE) == devices, (line, files)
        assert ("gets all GPUs" in output) == warns and ("access to its machine" in output) == bool(devices), (line, output)
    assert "CDI names in device_ids" in convert(b, f"{WEB}    {reserved('driver: tpu')}\n", code=1)[1]
