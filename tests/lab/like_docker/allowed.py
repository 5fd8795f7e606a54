# SPDX-License-Identifier: Apache-2.0
"""The differences that do not fail the test. Each has its row in the manual, which says what it is. Pure.

LISTED ones always hold. A NAMED one counts only if the JSON of "apply" has a note of its name for the service.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass

from like_docker.case import Case, Service
from like_docker.compare import ABSENT, Difference, Facts, text_of
from like_docker.images import DIRECTORIES, IMAGES

MANUAL = "docs/reference/compose.md"
HEADING = "## Differences from Docker Compose"


@dataclass(frozen=True)
class Context:
    """A service, and all that both sides have seen."""

    case: Case
    service: Service
    docker: Facts
    fleet: Facts

    def seen(self, step: str, aspect: str, subject: str = "") -> tuple[str, str]:
        key = (step, self.service.name, aspect, subject)
        return text_of(self.docker.get(key)), text_of(self.fleet.get(key))

    def is_in_container(self, path: str) -> bool:
        """Whether the path has no mount under Docker, or only a tmpfs."""
        mount = self.seen("first run", "mount", path)[0]
        return mount == ABSENT or "tmpfs" in mount

    def source_of(self, path: str) -> str | None:
        """What the file mounts there; "" for an anonymous volume."""
        for entry in self.service.keys.get("volumes", []):
            words = [entry["source"], entry["target"]] if isinstance(entry, dict) else entry.split(":")
            if path in words[:2]:
                return str(words[0]) if len(words) > 1 else ""
        return None


Rule = Callable[[Difference, Context], bool]


def lacks_only_written_files(docker: str, fleet: str) -> bool:
    kept, lost = set(fleet.split()), set(docker.split()) - set(fleet.split())
    return kept <= set(docker.split()) and all(name.startswith(("by-", "before-exit")) for name in lost)


def host_name(d: Difference, c: Context) -> bool:
    is_name = d.aspect == "host name" or (d.aspect, d.subject) == ("variable", "HOSTNAME")
    return is_name and (d.docker, d.fleet) == ("the container's id", c.service.name)


def podman_variables(d: Difference, c: Context) -> bool:
    is_unknown = str(c.service.keys.get("user")).startswith("1234")
    if (d.aspect, d.subject, d.docker) == ("variable", "HOME", "/"):
        return d.fleet == c.seen("first run", "process", "directory")[0] and is_unknown
    if (d.aspect, d.docker, d.fleet) == ("mount", ABSENT, "ro") and d.subject in ("/etc/passwd", "/etc/group"):
        return is_unknown and bool(c.service.keys.get("read_only"))
    return (d.aspect, d.subject, d.docker, d.fleet) == ("variable", "container", ABSENT, "podman")


def is_more_writable(d: Difference, c: Context, error: str) -> bool:
    """Whether a write that fails with this error under Docker succeeds, or the files differ only by such writes."""
    if c.seen("first run", "write", d.subject) != (error, "done"):
        return False
    return d.aspect == "write" or (d.aspect == "content" and lacks_only_written_files(d.fleet, d.docker))


def read_only_tmp(d: Difference, c: Context) -> bool:
    if not c.service.keys.get("read_only") or d.subject not in ("/run", "/tmp", "/var/tmp"):
        return False
    return (d.aspect, d.docker, d.fleet) == ("mount", ABSENT, "rw tmpfs") or is_more_writable(d, c, "EROFS")


def missing_directory(d: Difference, c: Context) -> bool:
    is_missing = c.service.keys.get("working_dir") == "/not/in/image"
    return is_missing and d.aspect in ("command", "state", "starts") and c.seen("first run", "starts") == ("1", "0")


def capabilities(d: Difference, c: Context) -> bool:
    added = ["net_raw", *(name.lower() for name in c.service.keys.get("cap_add", []))]
    added += [] if "user" in c.service.keys else ["audit_write", "mknod"]
    is_root = c.seen("first run", "user", "user")[0] == "0"
    return (d.aspect, d.docker) == ("capability", ABSENT) and d.subject in added and not is_root


def secret_files(d: Difference, c: Context) -> bool:
    if "secrets" not in c.service.keys or not d.subject.startswith("/run/secrets"):
        return False
    if (d.aspect, d.subject, d.docker) == ("mount", "/run/secrets", ABSENT):
        return True
    return (d.aspect, d.fleet) in [("mount", "rw"), ("owner and mode", "0:0 100444")]


def volume_owner(d: Difference, c: Context) -> bool:
    source = c.source_of(d.subject)
    if source is None or d.subject not in c.service.script.writes:
        return False
    is_new = source.startswith("./") or d.subject[1:] not in DIRECTORIES
    return is_new and (d.aspect == "owner and mode" or is_more_writable(d, c, "EACCES"))


def image_volume(d: Difference, c: Context) -> bool:
    is_database = c.service.image.startswith("postgres:") and "entrypoint" not in c.service.keys
    if d.aspect != "content" or d.step == "first run" or is_database or c.source_of(d.subject) is not None:
        return False
    return d.subject in IMAGES[c.service.image].volumes and lacks_only_written_files(d.docker, d.fleet)


def fresh_container(d: Difference, c: Context) -> bool:
    if d.step != "exit" or c.service.script.exits is None or not c.is_in_container(d.subject):
        return False
    if d.aspect == "owner and mode":  # Docker keeps the mount point that it has made for a tmpfs, and then copies its mode.
        is_made = d.subject[1:] not in DIRECTORIES and "tmpfs" in c.seen("first run", "mount", d.subject)[0]
        return is_made and d.docker == "0:0 40755" and c.seen("first run", d.aspect, d.subject) == (d.fleet, d.fleet)
    return d.aspect == "content" and lacks_only_written_files(d.docker, d.fleet)


def default_restart(d: Difference, c: Context) -> bool:
    if "restart" in c.service.keys or c.service.script.exits in (None, 0):
        return False
    return c.seen("exit", "state") == ("does not run", "serves") and (d.step, d.aspect) in [("exit", "state"), ("exit", "starts")]


def unchanged_services(d: Difference, c: Context) -> bool:
    is_changed = "${RELEASE}" in str(c.service.keys["environment"])
    is_renewed = bool(c.service.dependencies) or c.service.script.program == "job"
    if is_changed or not is_renewed or c.seen("second run", "starts") != (str(c.service.replicas), "0"):
        return False
    if d.aspect == "content" and d.step != "first run":
        return c.is_in_container(d.subject) and lacks_only_written_files(d.fleet, d.docker)
    return (d.step, d.aspect) == ("second run", "starts") or (d.aspect, d.fleet) == ("stop", ABSENT)


def own_names(d: Difference, c: Context) -> bool:
    name, _, port = d.subject.removesuffix("/tcp").partition(":")
    is_own = name in (c.service.name, *c.service.script.names) and f"127.0.0.1:{port}" in c.service.script.listens
    return is_own and (d.aspect, d.docker, d.fleet) == ("reach", "no connection", f"{c.service.name}:{port}")


def numbered_names(d: Difference, c: Context) -> bool:
    names = [f"{c.case.project}-{name}-1" for name in c.case.services]
    return (d.aspect, d.fleet) == ("reach", "unknown name") and d.subject.partition(":")[0] in names


def image_healthcheck(d: Difference, c: Context) -> bool:
    awaited = [name for name, condition in c.service.dependencies.items()
               if condition == "service_healthy" and "healthcheck" not in c.case.services[name].keys]
    if d.aspect == "first reach":
        return d.subject.partition(":")[0] in awaited
    return d.aspect == "order" and d.subject in [f"{name} service_healthy" for name in awaited]


def read_only_copy(d: Difference, c: Context) -> bool:
    return (d.aspect, d.docker, d.fleet) == ("mount", "rw", "ro") and (c.source_of(d.subject) or "").startswith("./")


def external_volume(d: Difference, c: Context) -> bool:
    return (d.step, d.aspect, d.docker, d.fleet) in [("first run", "command", "fails", "succeeds"),
                                                     ("first run", "state", "does not run", "serves"),
                                                     ("first run", "starts", "0", "1")]


def by_name(*rules: Rule) -> dict[str, Rule]:
    return {rule.__name__.replace("_", "-"): rule for rule in rules}


LISTED = by_name(fresh_container, image_volume, default_restart, unchanged_services, missing_directory, volume_owner,
                 read_only_tmp, secret_files, capabilities, host_name, own_names, numbered_names, podman_variables)
NAMED = by_name(external_volume, image_healthcheck, read_only_copy)


def excuse(difference: Difference, case: Case, docker: Facts, fleet: Facts, notes: set[tuple[str, str]]) -> str | None:
    """The name of the rule that allows the difference. One of the whole project is allowed if it is for any service."""
    for service in case.services.values():
        if difference.service not in (service.name, ""):
            continue
        named = {name: rule for name, rule in NAMED.items() if (name, service.name) in notes}
        for name, rule in (LISTED | named).items():
            if rule(difference, Context(case, service, docker, fleet)):
                return name
    return None


def names_in_manual(text: str) -> list[list[str]]:
    """The first column of each table in the manual's section."""
    section = text.partition(f"\n{HEADING}\n")[2].partition("\n## ")[0]
    return [names for block in section.split("\n\n") if (names := re.findall(r"^\| `([a-z-]+)` \|", block, re.MULTILINE))]
