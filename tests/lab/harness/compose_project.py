# SPDX-License-Identifier: Apache-2.0
"""A Compose file that a test edits and applies. Podman, and not fleet, says what runs and which data it sees."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any

from fleet import Cluster

# Gives each writable volume a marker once, and prints a container's name, ID, and TARGET=MARKER for each.
SURVEY = r"""
ids=$(podman ps -q --filter "name=^systemd-$1-"); [ -n "$ids" ] || exit 0
podman inspect --format '{{.Name}} {{.Id}}{{range .Mounts}}{{if and .RW .Name}} {{.Destination}}={{.Source}}{{end}}{{end}}' $ids |
while read -r name id mounts; do
    printf '%s %s' "${name#systemd-$1-}" "$id"
    for mount in $mounts; do
        [ -e "${mount#*=}/marker" ] || cat /proc/sys/kernel/random/uuid >"${mount#*=}/marker"
        printf ' %s=%s' "${mount%%=*}" "$(cat "${mount#*=}/marker")"
    done
    echo
done
"""


@dataclass
class Container:
    id: str
    markers: dict[str, str]  # By the path in the container.


def service(image: str, **keys: Any) -> dict[str, Any]:
    return {"image": image, "expose": [8080], **keys, "x-fleet": {"UpdateWatchSec": "100ms", **keys.get("x-fleet", {})}}


class Project:
    def __init__(self, cluster: Cluster, name: str, services: dict[str, Any], **keys: Any) -> None:
        self.cluster, self.host, self.name = cluster, cluster.hosts[0], name
        self.file: dict[str, Any] = {"name": name, "services": services, **keys}

    def write(self, path: str, text: str) -> None:
        self.host.write(f"/root/{self.name}/{path}", text)

    def attempt(self, script: str) -> tuple[int, str]:
        """Saves the file, and runs a script beside it. No message may have a password or a generated name."""
        self.write("compose.yaml", json.dumps(self.file, indent=1))
        ran = self.host.run(["sh", "-c", f"exec 2>&1; cd /root/{self.name}; {script}"], input="", timeout=600, check=False)
        assert not any(word in ran.stdout for word in ("s3cret", "fleet-compose-", "fleet0variable")), ran.stdout
        return ran.returncode, ran.stdout

    def run(self, script: str, code: int = 0, *parts: str) -> str:
        got, output = self.attempt(script)
        assert got == code and all(part in output for part in parts), f"{script}: {got}, not {code} with {parts}\n{output}"
        return output

    def containers(self) -> dict[str, Container]:
        lines = [line.split() for host in self.cluster.hosts if host.is_up
                 for line in host.run(["sh", "-c", SURVEY, "-", self.name], timeout=120).stdout.splitlines()]
        found = {name: Container(id_, dict(mount.split("=") for mount in mounts)) for name, id_, *mounts in lines}
        assert len(found) == len(lines), f"a service runs twice: {lines}"
        return found

    def apply(self, options: str = "", starts: str = "", before: str = "") -> str:
        """Exactly the services in 'starts' get a new container."""
        old = self.containers()
        output = self.run(f"{before} fleetctl apply {options} compose.yaml")
        started = {name for name, new in self.containers().items() if name not in old or old[name].id != new.id}
        assert started == set(starts.split()), f"{started}\n{output}"
        return output
