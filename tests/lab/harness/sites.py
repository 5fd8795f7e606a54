# SPDX-License-Identifier: Apache-2.0
"""Published applications whose page is a line of shell, so that a table can describe many releases.

    shop = Shop(cluster, registry, Release("errors", Way.COMPOSE, "respond 500"))
    shop.set_up()
    result = shop.release()
"""

from __future__ import annotations

import contextlib
import enum
import json
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any, NamedTuple, TypeVar

from containers import BUSYBOX, Image, Registry
from fleet import Cluster, install_names
from lab import wait_until
from publishing import PUBLISH, prepare
from testing import NotHere

Item = TypeVar("Item")

LOGIN = "ann:open-sesame"
TIME_TO_SERVE_S = 30  # Of a plain service. A Compose file cannot shorten the default.

# busybox's httpd runs it for the path "/". The body of each response is the version. X-Copy changes with each start.
PAGE = r"""#!/bin/sh
version={version}
respond() {{ printf 'HTTP/1.0 %s X\r\n%bX-Copy: %s\r\n\r\n%s' "$1" "${{2:+$2\r\n}}" "$COPY" "$version"; exit; }}
age() {{ echo $(($(date +%s) - STARTED)); }}
ask_api() {{ version=$({ask_api}) || respond 500; respond 200; }}
{script}
"""
# Lets its requests finish after SIGTERM. The argument is the directory with the pages.
SERVE = """#!/bin/sh
export STARTED="$(date +%s)" COPY="$(cat /proc/sys/kernel/random/uuid)"
busybox httpd -f -p "${PORT:-8080}" -h "$1" &
trap 'sleep 1; kill $!; sleep 1; exit 0' TERM
wait
"""


class Visit(NamedTuple):
    status: str
    copy: str


class Way(enum.Enum):
    SERVICE = "a directory with plain services, by apply"
    COMPOSE = "a Compose file, by apply"
    TAG = "a Compose file's new image, by release"


@dataclass(frozen=True)
class Release:
    """'old' and 'new' are scripts for PAGE. With 'in_api', they belong to a second service, which the site asks."""

    name: str
    way: Way
    new: str
    old: str = "respond 200"
    options: Mapping[str, Any] = field(default_factory=dict)  # Of [X-Fleet], for the published service.
    in_api: bool = False


def option_lines(options: Mapping[str, Any]) -> list[str]:
    return [f"{key}={value}" for key, values in options.items() for value in (values if isinstance(values, list) else [values])]


def start_proxies(cluster: Cluster) -> None:
    if not BUSYBOX.exists():
        raise NotHere("busybox-static is missing: tools/setup containers")
    first = cluster.hosts[0]
    for host in cluster.hosts:
        prepare(host)
        install_names(host, cluster.build)
    cluster.ctl(first, "set", "service_network=10.96.0.0/16")
    cluster.ctl(first, "set-credential", "publish.password.staff", input=LOGIN + "\n")
    cluster.ctl(first, "add", "publish", PUBLISH)
    cluster.ctl(first, "apply", PUBLISH, timeout=300)


def for_each(items: Sequence[Item], check: Callable[[Item], None], at_once: int | None = None) -> None:
    """Checks the items side by side, and reports all that fail."""
    with ThreadPoolExecutor(at_once or len(items)) as pool:
        errors = [future.exception() for future in [pool.submit(check, item) for item in items]]
    failures = [f"{item}: {error!r}".replace("\\n", "\n") for item, error in zip(items, errors) if error is not None]
    assert not failures, f"{len(failures)} of {len(items)} have failed:\n\n" + "\n\n".join(failures)


class Shop:
    """The application of one Release. Only plain services need no registry."""

    def __init__(self, cluster: Cluster, registry: Registry | None, case: Release) -> None:
        self.cluster, self.host, self.registry, self.case = cluster, cluster.hosts[0], registry, case
        self.name = case.name
        self.directory = f"/root/{self.name}"
        self.url = f"http://{self.name}.test"
        self.changed = f"{self.name}-{'api' if case.in_api else 'web'}{'@' * ('Replicas' in case.options)}.service"

    def __str__(self) -> str:
        return self.name

    def _page(self, service: str, version: str) -> str:
        script = self.case.old if version == "old" else self.case.new
        if self.case.in_api and service == "web":
            version, script = "", "ask_api"
        ask_api = (f"curl -sf -m 5 http://{self.name}-api.fleet.internal:8080/" if self.case.way is Way.SERVICE
                   else "wget -q -O - http://api:8080/")
        return PAGE.format(version=version, script=script, ask_api=ask_api)

    def _services(self) -> dict[str, dict[str, Any]]:
        web = {"UpdateWatchSec": "3s", "Publish": self.url, **self.case.options}
        return {"web": web, "api": {"UpdateWatchSec": "3s"}} if self.case.in_api else {"web": web}

    def _write_units(self, version: str) -> None:
        for service, options in self._services().items():
            needs = f"Needs={self.name}-api" if self.case.in_api and service == "web" else ""
            self.host.write(f"{self.directory}/serve", SERVE, 0o755)
            self.host.write(f"{self.directory}/{service}/health", "")
            self.host.write(f"{self.directory}/{service}/cgi-bin/index.cgi", self._page(service, version), 0o755)
            self.host.write(f"{self.directory}/{self.name}-{service}{'@' * ('Replicas' in options)}.service", "\n".join([
                "[Service]", f"ExecStart=%Y/serve %Y/{service}", f"TimeoutStartSec={TIME_TO_SERVE_S}", "KillMode=mixed",
                "[X-Fleet]", "Announce=8080", "DynamicPort=yes", needs, *option_lines(options), ""]))

    def _tag(self, service: str, version: str) -> str:
        return "old" if self.case.in_api and service == "web" else version

    def _write_compose(self, version: str) -> None:
        assert self.registry is not None
        released = {"ReleasedBy": "ci"} if self.case.way is Way.TAG else {}
        self.host.write(f"{self.directory}/compose.yaml", json.dumps({"name": self.name, "services": {
            service: {"image": f"{self.registry.address}/{self.name}-{service}:{self._tag(service, version)}", "expose": [8080],
                      "x-fleet": {**options, **released}} for service, options in self._services().items()}}))

    def push_images(self) -> None:
        """The registry takes one upload at a time."""
        for service in self._services() if self.registry is not None and self.case.way is not Way.SERVICE else ():
            for version in ("old", "new"):
                files = {"serve": SERVE, "site/health": "", "site/cgi-bin/index.cgi": self._page(service, version)}
                assert self.registry is not None
                self.registry.push(f"{self.name}-{service}:{version}", Image("", files, {"Cmd": ["/serve", "/site"]}))

    def ctl(self, *words: str, text: str | None = None) -> subprocess.CompletedProcess[str]:
        return self.cluster.ctl(self.host, *words, check=False, timeout=600, input=text)

    def prepare(self, version: str) -> list[str]:
        """Writes the files of "old" or "new", and returns the arguments of fleetctl that release them."""
        if self.case.way is Way.TAG and version == "new":
            return ["release", "--tag=new", self.changed]
        if self.case.way is Way.SERVICE:
            self._write_units(version)
            return ["apply", self.directory]
        self._write_compose(version)
        return ["apply", f"{self.directory}/compose.yaml"]

    def set_up(self) -> None:
        result = self.ctl(*self.prepare("old"))
        assert result.returncode == 0, result

    def release(self, *options: str) -> subprocess.CompletedProcess[str]:
        return self.ctl(*self.prepare("new"), *options)

    def _curl(self, *words: str) -> list[str]:
        return ["curl", "-s", "--max-time", "30", "-u", LOGIN, "--connect-to", f"::{self.host.ip}:", *words]

    def visit(self) -> str:
        """The version and the status that a visitor gets, such as "old 200"."""
        return self.host.run(self._curl("-w", " %{http_code}", self.url), check=False, timeout=60).stdout

    def wait_for(self, response: str) -> None:
        wait_until(self.visit, 120, f'{self.url} to respond with "{response}"', accept=lambda seen: seen == response)

    def states(self) -> list[str]:
        """Those of the changed unit's revisions, the oldest first."""
        reply = self.host.run(["curl", "-s", "--unix-socket", "/run/fleet.sock", f"http://fleet/fleet/v1/history/{self.changed}"])
        return [revision["state"] for revision in json.loads(reply.stdout)["revisions"]]

    @contextlib.contextmanager
    def visited(self) -> Iterator[list[Visit]]:
        """A visitor asks four times a second. Afterwards, the list has each request."""
        log, unit = f"/run/visits-{self.name}", f"visitor-{self.name}"
        visits: list[Visit] = []
        self.host.write(f"{log}.format", r"%{stderr}%{http_code},%header{x-copy}\n")
        self.host.run(["systemd-run", f"--unit={unit}", "-pStandardOutput=null", f"-pStandardError=file:{log}",
                       *self._curl("--rate", "4/s", "-w", f"@{log}.format", f"{self.url}/?[1-99999]")], timeout=120)
        try:
            yield visits
        finally:
            visits += [Visit(*line.split(",")) for line in self.host.read(log).rpartition("\n")[0].split()]
            self.host.run(["systemctl", "stop", unit], timeout=120)
