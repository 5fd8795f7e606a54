# SPDX-License-Identifier: Apache-2.0
"""Draws a Compose file from the keys that people use. A trait adds keys to a service, and says what to look at. Pure."""

from __future__ import annotations

import copy
import random
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from like_docker.case import yaml
from like_docker.images import IMAGES, Kind

NAMES = ["web", "api", "db", "cache", "worker", "mail", "task_runner"]
PORTS = ["80", "3000", "5432", "6042", "8080", "9000"]
VALUES = ["plain", "", "two words", " edges ", "a=b", "100%", "%n %i", "it's", 'say "hi"', "back\\slash", "$$HOME", "a#b ;c",
          "ü€", "two\nlines", '{"a": [1, 2]}', "${GIVEN}", "${ABSENT:-a default}", "${GIVEN:+yes}", 8080, 1.5]
WORDS = ["--flag", "--name=a b", "", "%h", "$$PATH", "it's", '"', "a\\b", ";", "*", "${GIVEN}", "ü"]
HOST_PORTS = range(10000, 30000, 10)  # Files run side by side, so each has its own.


@dataclass
class Draft:
    """A service, and the file around it."""

    name: str
    keys: dict[str, Any]
    top: dict[str, Any]
    rng: random.Random
    host_port: int

    @property
    def image(self) -> Kind:
        return IMAGES[self.keys["image"].partition("/")[2]]

    @property
    def is_job(self) -> bool:
        return bool(self.keys["x-probe"].get("program") == "job")

    @property
    def is_single(self) -> bool:
        return "deploy" not in self.keys

    @property
    def earlier(self) -> dict[str, Any]:
        return {name: keys for name, keys in self.top["services"].items() if keys is not self.keys}

    def pick(self, *choices: Any) -> Any:
        return copy.deepcopy(self.rng.choice(choices))

    def add(self, key: str, *items: Any) -> None:
        self.keys.setdefault(key, []).extend(items)

    def probe(self, key: str, *items: Any) -> None:
        present = self.keys["x-probe"].setdefault(key, [])
        present.extend(item for item in items if item not in present)

    def define(self, kind: str, name: str, value: Any) -> None:
        self.top.setdefault(kind, {})[name] = value

    def free_path(self, *paths: str) -> str | None:
        """One that has no mount yet."""
        free = [path for path in paths if path not in self.keys["x-probe"].get("writes", [])]
        return self.rng.choice(free) if free else None


TRAITS: list[tuple[float, Callable[[Draft], None]]] = []


def trait(share: float) -> Callable[[Callable[[Draft], None]], None]:
    """This share of the services has it."""
    return lambda function: TRAITS.append((share, function))


# The kind of service.

@trait(0.25)
def job(d: Draft) -> None:
    if "RELEASE" not in d.keys["environment"]:
        d.keys["x-probe"]["program"] = "job"


@trait(0.06)
def replicas(d: Draft) -> None:
    if not d.is_job and not d.image.volumes:
        d.keys["deploy"] = {"replicas": 2}


@trait(0.55)
def restart(d: Draft) -> None:
    d.keys["restart"] = d.pick("no", "on-failure") if d.is_job else d.pick("always", "unless-stopped", "on-failure", "no")


@trait(0.2)
def healthcheck(d: Draft) -> None:
    if d.is_job:
        return
    test = d.pick(["CMD", "probe", "check"], ["CMD-SHELL", "probe check || exit 1"], "probe check")
    d.keys["healthcheck"] = {"test": test, "interval": "2s", "timeout": "20s", "retries": 30}
    d.keys["x-probe"]["program"] = "slow_server"


@trait(0.55)
def depends_on(d: Draft) -> None:
    conditions = {}
    for name, keys in d.earlier.items():
        if keys["x-probe"].get("program") == "job":
            conditions[name] = "service_completed_successfully"
        elif "healthcheck" in keys or "Healthcheck" in IMAGES[keys["image"].partition("/")[2]].config:
            conditions[name] = "service_healthy"
        elif d.rng.random() < 0.7:
            conditions[name] = "service_started"
    if set(conditions.values()) == {"service_started"}:
        d.keys["depends_on"] = list(conditions)
    elif conditions:
        d.keys["depends_on"] = {name: {"condition": condition} for name, condition in conditions.items()}


@trait(0.08)
def links(d: Draft) -> None:
    servers = [name for name, keys in d.earlier.items() if keys["x-probe"].get("program") != "job"]
    if servers and "networks" not in d.top and "depends_on" not in d.keys:
        d.add("links", servers[0])


# The network.

@trait(0.9)
def ports_of_image(d: Draft) -> None:
    if not d.is_job:
        d.probe("listens", *d.image.ports)


@trait(0.75)
def own_port(d: Draft) -> None:
    port = d.pick(*(port for port in PORTS if port not in d.image.ports))
    form = d.pick("unnamed", "unnamed", "expose", "ports", "local", "long")
    if d.is_job:
        return
    d.probe("listens", d.pick("", "", ":::") + port)
    if form == "expose":
        d.add("expose", d.pick(port, int(port)))
    elif form != "unnamed" and d.is_single:
        d.add("ports", {"ports": f"{d.host_port}:{port}", "local": f"127.0.0.1:{d.host_port}:{port}",
                        "long": {"target": int(port), "published": str(d.host_port)}}[form])
        d.probe("published", d.host_port)


@trait(0.1)
def loopback_port(d: Draft) -> None:
    if not d.is_job:
        d.probe("listens", "127.0.0.1:9100")


@trait(0.08)
def udp_port(d: Draft) -> None:
    if not d.is_job:
        d.add("expose", "8125/udp")
        d.probe("listens", "8125/udp")


@trait(1)
def networks(d: Draft) -> None:
    if "networks" in d.top:
        d.keys["networks"] = d.pick(["front"], ["back"], ["front", "back"], ["default", "back"])


@trait(0.12)
def alias(d: Draft) -> None:
    first, *others = d.keys.get("networks", ["default"])
    d.keys["networks"] = {first: {"aliases": [f"{d.name}.internal"]}, **{other: {} for other in others}}
    d.probe("names", f"{d.name}.internal")


@trait(0.2)
def container_name(d: Draft) -> None:
    if d.is_single:
        d.keys["container_name"] = f"{d.top['name']}_{d.name}"
        d.probe("names", d.keys["container_name"])


@trait(0.1)
def default_container_name(d: Draft) -> None:
    if "container_name" not in d.keys and d.is_single:
        d.probe("names", f"{d.top['name']}-{d.name}-1")


@trait(0.12)
def hostname(d: Draft) -> None:
    d.keys["hostname"] = d.name.replace("_", "-") + "-host"
    d.probe("names", d.keys["hostname"])


@trait(0.08)
def extra_hosts(d: Draft) -> None:
    d.keys["extra_hosts"] = d.pick(["legacy:192.0.2.7"], ["legacy=192.0.2.7"], {"legacy": "192.0.2.7"})
    d.probe("resolves", "legacy")


# The process.

@trait(0.35)
def command(d: Draft) -> None:
    d.keys["command"] = d.pick(["probe", "run", *d.rng.sample(WORDS, 3)], "probe run --name 'a b' \"c d\" e\\ f $$HOME 5%")


@trait(0.12)
def entrypoint(d: Draft) -> None:
    d.keys["entrypoint"] = d.pick("/bin/probe", ["probe", "own", "a b"], ["sh", "-c", 'exec probe "$$0" "$$@" "$$PROBE"'])


@trait(0.6)
def variables(d: Draft) -> None:
    d.keys["environment"].update({name: d.pick(*VALUES) for name in d.rng.sample(["MODE", "TZ", "JAVA_OPTS", "app.title"], 2)})


@trait(0.15)
def inherited_variable(d: Draft) -> None:
    d.keys["environment"][d.pick("GIVEN", "SMTP_USER", "SMTP_PASSWORD", "DB_PASSWORD")] = None


@trait(0.3)
def password(d: Draft) -> None:
    d.keys["environment"].update(d.pick({"DB_PASSWORD": "${DB_PASSWORD}"}, {"SECRET_KEY": "a $$ecret 'k3y' 100%"},
                                        {"DATABASE_URL": "postgres://shop:${DB_PASSWORD}@example.test/shop"}))


@trait(0.2)
def env_file(d: Draft) -> None:
    d.keys["env_file"] = d.pick("app.env", ["./app.env"], [{"path": "app.env"}, {"path": "absent.env", "required": False}])
    d.define("x-files", "app.env",
             ["# A comment.", "MODE=file", 'QUOTED="a b\\n"', "SINGLE='$GIVEN'", "EXPANDED=${GIVEN}/x # why", "EMPTY="])


@trait(0.25)
def user(d: Draft) -> None:
    d.keys["user"] = d.pick("root", "app", "1000", "1000:1000", "1234:1234", "1234", "app:staff")


@trait(0.05)
def group_add(d: Draft) -> None:
    d.add("group_add", d.pick("staff", "2000"))


@trait(0.12)
def working_dir(d: Draft) -> None:
    d.keys["working_dir"] = d.pick("/srv/app", "/tmp")


@trait(0.35)
def switch(d: Draft) -> None:
    d.keys.update(d.pick({"init": True}, {"tty": True, "stdin_open": True}, {"read_only": True}, {"shm_size": "128m"},
                         {"cap_drop": ["ALL"]}, {"cap_drop": ["ALL"], "cap_add": ["CHOWN", "SETUID"]}, {"cap_add": ["NET_ADMIN"]},
                         {"security_opt": ["no-new-privileges:true"]}, {"labels": {"com.example.team": "a b"}},
                         {"logging": {"driver": "json-file", "options": {"max-size": "10m"}}}))


@trait(0.08)
def ulimits(d: Draft) -> None:
    d.keys["ulimits"] = {"nofile": d.pick(2048, {"soft": 1024, "hard": 4096})}
    d.probe("limits", "Max open files")


@trait(0.06)
def sysctls(d: Draft) -> None:
    d.keys["sysctls"] = d.pick({"net.core.somaxconn": 1024}, ["net.core.somaxconn=1024"])
    d.probe("reads", "/proc/sys/net/core/somaxconn")


@trait(0.12)
def stop_signal(d: Draft) -> None:
    d.keys["stop_signal"] = d.pick("SIGINT", "SIGUSR1", "SIGHUP")


@trait(0.08)
def stop_grace_period(d: Draft) -> None:
    d.keys["stop_grace_period"] = "1s"
    d.keys["x-probe"]["ignores_signals"] = True


# The files.

@trait(0.45)
def volume(d: Draft) -> None:
    path = d.free_path("/data", "/var/cache/app", "/uploads", *d.image.volumes)
    # The first mount of a volume gives it the image's files, and Docker creates containers in any order.
    name = d.pick(f"{d.name}-data", "shared") if path == "/data" else f"{d.name}-data"
    form = d.pick(f"{name}:{path}", f"{name}:{path}", {"type": "volume", "source": name, "target": path}, path,
                  f"./{d.name}-files:{path}")
    if not d.is_single:
        return
    if form != path and not str(form).startswith("./"):
        d.define("volumes", name, {})
    d.add("volumes", form)
    d.probe("writes", path)


@trait(0.25)
def configuration(d: Draft) -> None:
    mount = d.pick("./conf:/etc/app:ro", "./conf/app.ini:/etc/app/app.ini:ro", "./conf/app.ini:/etc/app/app.ini")
    d.define("x-files", "conf/app.ini", ["color = blue"])
    d.add("volumes", mount)
    d.probe("reads", "/etc/app", "/etc/app/app.ini")
    if d.rng.random() < 0.25:
        d.keys["working_dir"] = "/etc/app"  # No image has it.


@trait(0.12)
def tmpfs(d: Draft) -> None:
    path = d.free_path("/run", "/tmp", "/var/cache/app")
    d.add("tmpfs", d.pick(path, f"{path}:size=16m,mode=1777"))
    d.probe("writes", path)


@trait(0.12)
def secret(d: Draft) -> None:
    d.define("x-files", "token.txt", ["t0ken-of-the-file"])
    d.define("secrets", "token", {"file": "./token.txt"})
    d.add("secrets", d.pick("token", {"source": "token", "target": "token"}))
    d.probe("reads", "/run/secrets/token")


@trait(0.08)
def config(d: Draft) -> None:
    d.define("x-files", "site.conf", ["listen 80;"])
    d.define("configs", "site", {"file": "./site.conf"})
    d.add("configs", {"source": "site", "target": "/etc/site.conf"})
    d.probe("reads", "/etc/site.conf")


@trait(1)
def files_outside_of_mounts(d: Draft) -> None:
    d.probe("writes", *d.image.volumes, "/tmp")


def as_list(environment: dict[str, Any]) -> list[str]:
    return [name if value is None else f"{name}={value}" for name, value in environment.items()]


def draw(seed: int, number: int) -> str:
    """A file depends only on these two numbers. Each trait has its own random numbers, so a new one changes no other key."""
    def rng_of(*words: str) -> random.Random:
        return random.Random(" ".join([str(seed), str(number), *words]))

    rng = rng_of()
    project = f"s{seed}f{number}"
    top: dict[str, Any] = {"name": project, "services": {}, "x-files": {".env": ["GIVEN=from env", "DB_PASSWORD=s3cret-0ne"]}}
    if rng.random() < 0.3:
        top["networks"] = {"front": {}, "back": {}}
    names = rng.sample(NAMES, rng.choice([1, 2, 2, 2, 3, 3]))
    changed = rng.choice(names)  # The second run gives it another variable.
    for index, name in enumerate(names):
        keys: dict[str, Any] = {"image": "${REGISTRY}/" + rng.choice(sorted(IMAGES)),
                                "environment": {"PROBE": f"{project}/{name}"}, "x-probe": {}}
        top["services"][name] = keys
        if name == changed:
            keys["environment"]["RELEASE"] = "${RELEASE}"
            keys["x-fleet"] = {"UpdateWatchSec": "100ms"}  # It only shortens the test.
        for share, add in TRAITS:
            draft = Draft(name, keys, top, rng_of(name, add.__name__), HOST_PORTS[number % len(HOST_PORTS)] + index)
            if draft.rng.random() < share:
                add(draft)
        keys["x-probe"] = keys.pop("x-probe")
    servers = [keys for keys in top["services"].values() if keys["x-probe"].get("program") != "job"]
    if rng.random() < 0.5:
        rng.choice(servers)["x-probe"]["exits"] = rng.choice([0, 1])
    for keys in top["services"].values():
        if rng.random() < 0.4:
            keys["environment"] = as_list(keys["environment"])
    return str(yaml().safe_dump(top, sort_keys=False, allow_unicode=True, default_flow_style=None, width=120))
