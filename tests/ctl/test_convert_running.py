# SPDX-License-Identifier: Apache-2.0
"""fleetctl convert reproduces the container that runs. Run by test_ctl.py.

docker-inspect.json was recorded with Docker 26.1 and Compose 2.26, from tests/lab/software/orders.yaml: the container and image
of redis, and the health of db. It lacks the paths of the storage driver, and the defaults in HostConfig.
"""

from __future__ import annotations

import json
import re
import shlex
import socket
import subprocess
from pathlib import Path
from typing import Any

from bench import Bench, Skip
from fake_fleetd import MACHINES
from test_convert import commands_of, convert, has
from test_run import ends, line

RECORDED = Path(__file__).with_name("docker-inspect.json").read_text()
IMAGE, DIGEST = json.loads(RECORDED)["image"]["RepoDigests"][0].split("@")
ID = json.loads(RECORDED)["image"]["Id"]


class Running:
    """A test changes the members, and then converts a file with the service redis."""

    def __init__(self, b: Bench, project: str = "shop", service: str = "redis") -> None:
        text = RECORDED.replace("/root/orders", f"{b.folder}/{project}").replace("orders_", "shop_")
        recorded = json.loads(text.replace("orders-redis", f"{project}-{service}").replace('"orders"', f'"{project}"')
                              .replace('"redis"', f'"{service}"'))
        self.container, self.image, self.health = recorded["container"], recorded["image"], recorded["health"]
        self.config = self.container["Config"]
        self.b = b
        self.others: list[Running] = []
        self.has_shell = True

    def convert(self, code: int = 0, **keys: Any) -> tuple[str, str]:
        program = f"""#!/bin/sh
case "$*" in
ps*) echo 12 ;;
"container inspect 12") printf %s '{json.dumps([one.container for one in (self, *self.others)])}' ;;
"image inspect {ID}") printf %s '{json.dumps([self.image] if self.image else [])}' ;;
"cp --follow-link -- shop-redis-1:/bin/sh -") exit {0 if self.has_shell else 1} ;;
*) exit 1 ;;
esac
"""
        text = json.dumps({"services": {"redis": {"image": self.config["Image"], **keys}}})
        files, output = convert(self.b, text, {"docker": program}, code, verifies=False)
        return files["shop-redis.container"], output


def test_convert_prepares_before_it_stops(b: Bench) -> None:
    _, output = Running(b).convert()
    prepare, stop, start = commands_of(output)
    assert prepare == start.replace("--apply", "--prepare") != start and stop == "docker stop shop-redis-1", output
    assert "WARNING" not in output, output
    b.fake.on("GET", "/homes", json={"homes": []})
    b.expect(["verify", "--fatal-warnings", "d"], 0, None, None)
    old = Running(b)
    old.container["Mounts"], old.container["State"]["Running"] = [], False
    assert commands_of(old.convert()[1]) == ["fleetctl import --apply d/"]


def test_convert_keeps_the_image_that_runs(b: Bench) -> None:
    for name, repositories, pinned in (
            (IMAGE, [IMAGE], IMAGE), ("redis:7", ["r.test/redis", "redis"], "docker.io/library/redis:7"),
            ("docker.io/library/redis:latest", ["redis"], "docker.io/library/redis:latest"), ("a/b", ["a/b"], "docker.io/a/b"),
            ("myapp:latest", [], ""), ("r.test/renamed", ["r.test/renamed-not"], ""), (ID, ["redis"], ""),
            ("localhost:5000/a", ["localhost:5000/a"], "")):
        old = Running(b)
        old.config["Image"], old.image["RepoDigests"] = name, [f"{repository}@{DIGEST}" for repository in repositories]
        unit, output = old.convert()
        has(unit, f"Image={pinned or 'docker-archive:./shop-redis.tar'}")
        assert (f"FirstImage={pinned}@{DIGEST}" in unit) == bool(pinned), unit
        assert (f"docker save --output=d/shop-redis.tar {ID}" in commands_of(output)) != bool(pinned), output
    old = Running(b)
    has(old.convert(image="redis:99")[0], f"Image={IMAGE}")
    for name, command in (("own", f"docker save --output=d/shop-redis.tar {ID}"),
                          ("r.test/own", f"docker tag {ID} r.test/own && docker push r.test/own")):
        unit, output = old.convert(image=name, build=".")
        assert commands_of(output)[0] == command and "docker build" in unit and "docker build" not in output, output
    old.image = None
    assert "may start another version" in old.convert()[1]


def test_only_import_gives_the_converted_digest(b: Bench) -> None:
    apply, prepare, start = "apply --dry-run d", "import --prepare d", "import --apply d"
    for command, is_stored, image, gets in (  # None: the command is refused.
            (apply, False, IMAGE, None), ("apply d", False, IMAGE, None), ("apply --force d", False, IMAGE, None),
            (apply, False, IMAGE, True),
            (apply, True, IMAGE, False), (apply, False, f"{IMAGE}:2", False), (prepare, False, IMAGE, True),
            (prepare, True, IMAGE, True), (start, False, IMAGE, True), (start, True, IMAGE, False)):
        old = Running(b)
        old.container["Mounts"] = []
        b.file("d/shop-redis.container", old.convert()[0].replace(f"\nImage={IMAGE}", f"\nImage={image}"))
        b.fake.on("GET", "/level", json={"level": 14})
        b.fake.on("GET", "/homes", json={"homes": [{"leftByApplication": True}] if gets is None else []})
        if is_stored:
            b.fake.on("GET", "/units/shop-redis.service", json={"name": "shop-redis.service"})
        done = b.run(*command.split())
        if gets is None:
            assert done[0] == 1 and "may be older than the data" in done[2] and not b.posted(), done
            continue
        assert b.posted() and ("FirstImage=" in done[2]) == (gets and command != prepare), done
        options = b.posted()[0]["units"][0]["options"]
        assert [option["value"] for option in options if option["name"] in ("Digest", "FirstImage")] == [DIGEST] * gets, options


def prepare_on_node1(b: Bench, name: str, lines: str) -> tuple[int, str, str]:
    """The commands for node1 run on this computer. At level 0, "run" reads their output from the journal."""
    b.clean()
    output: list[Any] = []
    ends(b, entries=output)
    answer = b.fake.rules[-1]["call"]

    def run(body: Any) -> Any:
        [command] = [one["value"] for one in b.fake.units[body["units"][0]]["options"] if one["name"] == "ExecStart"]
        ran = subprocess.run(shlex.split(command.lstrip(":")), capture_output=True, text=True, check=True)
        output[:] = [line(text) for text in ran.stdout.splitlines()]
        return answer(body)

    b.fake.rules[-1]["call"] = run
    b.file(f"d/{name}.container", f"[Container]\nImage=r.test/web\n{lines}\n")
    b.fake.on("GET", "/level", call=lambda _: {"level": 0 if b.fake.units else 14})
    b.fake.on("GET", "/homes", json={"homes": []})
    b.fake.on("GET", "/data", json={"data": []})
    b.fake.on("GET", "/state", json={"states": [{"name": "all.service", "machineID": MACHINES[0]["id"]}]})
    b.fake.on("GET", "/units/web@.service", json={"name": "web@.service", "replicaUnits": ["web@1.service"]})
    for placed in ("web.service", "web@1.service"):
        b.fake.on("GET", f"/units/{placed}", json={"name": placed, "machineID": MACHINES[0]["id"]})
    return b.run("import", "--prepare", "d")


def test_import_checks_the_host_of_each_copy(b: Bench) -> None:
    replicas, everywhere = "\n[X-Fleet]\nReplicas=1", "\n[X-Fleet]\nGlobal=yes"
    with socket.create_server(("127.0.0.1", 0)) as program:
        port = program.getsockname()[1]
        taken = f"needs the port {port}, which a program on node1 uses"
        cases = [("web", "", 0, "Unit web.service will run on node1"),
                 ("web@", f"Volume={b.folder}:/a:ro{replicas}", 0, "Unit web@1.service will run on node1"),
                 ("web@", f"Volume={b.folder}/absent:/a:ro{replicas}", 1, "absent, which node1 lacks"),
                 ("web@", f"PublishPort={port}:80{replicas}", 1, f"web@1.service {taken}"),
                 ("all", f"PublishPort={port}:80{everywhere}", 1, taken),
                 ("web", f"ExposeHostPort={port}", 0, "will run"),
                 ("web", f"Network=host\nExposeHostPort={port}", 1, taken),
                 ("web", f"Network=host\n[X-Fleet]\nAnnounce={port}", 1, taken),
                 ("web", "Network=host", 0, "its ports are unknown")]
        if all(path.read_text() == "0\n" for path in Path("/proc/sys/net").glob("*/ip_nonlocal_bind")):
            cases += [("web", "PublishPort=203.0.113.77:81:80", 1, "address 203.0.113.77, which node1 lacks"),
                      ("web", "PublishPort=[2001:db8::77]::80", 1, "address 2001:db8::77, which node1 lacks")]
        for own in re.findall(r"-- (\S+)\n +/32 host LOCAL", Path("/proc/net/fib_trie").read_text())[:2]:
            cases.append(("web", f"PublishPort={own}::80", 0, "will run"))
        for name, lines, code, text in cases:
            done = prepare_on_node1(b, name, lines)
            assert done[0] == code and text in done[1] + done[2], (lines, done)


def test_import_takes_a_pin_to_this_computer_for_no_wish_to_split_data(b: Bench) -> None:
    if not Path("/etc/machine-id").exists() or len(here := Path("/etc/machine-id").read_text().strip()) != 32:
        raise Skip("this computer has no machine ID")
    b.file("d/web.container", f"[Container]\nImage=r.test/web\nVolume=/srv/a:/a\n[X-Fleet]\nSticky=yes\nMachineID={here}\n")
    lines = [("Container", "Image", "r.test/a"), ("Container", "Volume", "/srv/a/b:/a"),
             ("X-Fleet-Quadlet", "File", "a.container")]
    b.fake.on("GET", "/level", json={"level": 14})
    b.fake.on("GET", "/homes", json={"homes": []})
    b.fake.on("GET", "/data", json={"data": [{"name": "a.service", "machineID": "a" * 32, "hostname": "two"}]})
    b.fake.on("GET", "/units/a.service",
              json={"name": "a.service", "options": [dict(zip(("section", "name", "value"), line)) for line in lines]})
    b.fake.on("POST", "/units", json={"units": [{"name": "web.service", "action": "created", "plannedMachineID": here}]})
    b.expect(["import", "--prepare", "d", "/srv/a=d"], 1, "", ["a.service mounts /srv/a/b on two"])


def test_convert_keeps_the_host_name_with_the_data(b: Bench) -> None:
    old = Running(b)
    name = old.config["Hostname"]
    has(old.convert()[0], f"HostName={name}", "PodmanArgs=--add-host=redis:0.0.0.0")
    has(old.convert(hostname="edited")[0], f"HostName={name}", "PodmanArgs=--add-host=edited:0.0.0.0")
    has(old.convert(network_mode="host")[0], f"HostName={name}", f"PodmanArgs=--add-host={name}:127.0.0.1")
    old.container["Mounts"] = []
    has(old.convert()[0], "HostName=redis")


def test_convert_names_a_mount_that_only_the_container_has(b: Bench) -> None:
    old = Running(b)
    old.container["Mounts"][0]["Type"] = "bind"
    assert "other values (mount at /data)" in old.convert()[1]


def test_convert_compares_the_published_ports(b: Bench) -> None:
    for written, bound, differs in (
            ("81:80", ",81,80/tcp", False), ("81:80/tcp", "0.0.0.0,81,80/tcp", False), ("80", ",,80/tcp", False),
            ("[::1]:53:53/udp", "::1,53,53/udp", False), ("81-82:91-92", ",81,91/tcp ,82,92/tcp", False),
            ("81-89:80", ",81-89,80/tcp", False), ("", "", False), ("82:80", ",81,80/tcp", True), ("", ",81,80/tcp", True),
            ("81:80", "", True), ("81:80", "127.0.0.1,81,80/tcp", True), ("53:53", ",53,53/udp", True)):
        old = Running(b)
        old.container["HostConfig"]["PortBindings"] = {
            port: [{"HostIp": address, "HostPort": host}] for address, host, port in (one.split(",") for one in bound.split())}
        assert ("other values (ports)" in old.convert(ports=written.split())[1]) == differs, (written, bound)


def test_convert_relies_on_no_port_that_only_the_image_names(b: Bench) -> None:
    for image, port in (("rabbitmq:4", 5672), ("mysql:9", 3306)):
        old = Running(b)
        old.others = [Running(b, "blog", "web")]
        old.config.update(Image=image, ExposedPorts={"15691/tcp": {}, f"{port}/tcp": {}})
        unit = old.convert()[0]
        has(unit, "AllPorts=yes", f"OptionalPorts={port}", "OptionalPorts=15691")
        assert "ExposeHostPort" not in unit, unit
        has(old.convert(network_mode="host")[0], f"ExposeHostPort={port}")


def test_convert_leaves_out_a_check_that_fails_under_docker(b: Bench) -> None:
    for runs, status, codes, warning in ((True, "healthy", "0 1", ""), (True, "unhealthy", "0 1 1", "is left out"),
                                         (True, "starting", "-1", "is left out"), (True, "starting", "", "has not run"),
                                         (False, "unhealthy", "0 1", ""), (False, "unhealthy", "1", "is left out")):
        old = Running(b)
        log = [{**old.health["Log"][0], "ExitCode": int(code)} for code in codes.split()]
        old.container["State"].update(Running=runs, Health={**old.health, "Status": status, "Log": log})
        unit, output = old.convert(healthcheck={"test": "curl localhost"})
        assert f"healthcheck of redis {warning}" in output if warning else "WARNING" not in output, output
        assert ("HealthCmd=none" in unit) == ("Notify=healthy" not in unit) == (warning == "is left out"), unit


def test_convert_passes_a_password_to_the_entry_point(b: Bench) -> None:
    old = Running(b)
    secret = r'\"$$SECRET_REDIS_PASSWORD\"'
    cases: list[tuple[dict[str, Any], str]] = [
        ({"command": old.config["Cmd"]}, f"docker-entrypoint.sh redis-server --requirepass {secret}"),
        ({"command": ["--save", "", "--requirepass", "s3cret a"]}, f"docker-entrypoint.sh --save '' --requirepass ''{secret}''"),
        ({"entrypoint": "own --token=s3cret-1", "command": "-c a"}, f"own --token={secret} -c a")]
    for keys, script in cases:
        unit, output = old.convert(**keys)
        has(unit, "Entrypoint=/bin/sh", f'Exec=-c "exec {script}"')
        assert "s3cret" not in unit + output
    assert "'exec ENTRYPOINT COMMAND'" in old.convert(1, command=old.config["Cmd"], environment={"a.b": "c"})[1]
    old.has_shell = False
    assert "it has a password" in old.convert(1, command=old.config["Cmd"])[1]


def test_convert_gives_the_names_on_dockers_networks(b: Bench) -> None:
    old = Running(b)
    old.others = [Running(b, "blog", service) for service in ("web", "redis", "apart", "proxy")]
    old.others[2].container["NetworkSettings"]["Networks"] = {"blog_default": {}}
    old.others[3].config["Image"] = "traefik:v3"
    unit, output = old.convert()
    assert re.findall("^Needs=(.*)", unit, re.M) == [f"-shop-default-{name}:{name}"
                                                     for name in ("blog-web-1", "web", "blog-redis-1")], unit
    has(unit, "ServiceAlias=shop-default-redis", "ServiceAlias=shop-default-shop-redis-1")
    assert "also convert and move blog-web-1, blog-redis-1\n" in output, output
    assert "add Needs=-edge-NAME:NAME" in convert(b, "services: {a: {image: cloudflare/cloudflared, network_mode: edge}}")[1]
