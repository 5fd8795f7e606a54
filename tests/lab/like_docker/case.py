# SPDX-License-Identifier: Apache-2.0
"""One Compose file to compare. The file has all that the test needs, in the keys x-probe and x-files. Pure."""

from __future__ import annotations

import importlib
from dataclasses import dataclass, field
from typing import Any


def yaml() -> Any:
    """tools/lint reads the lab's tests, also on a computer without python3-yaml."""
    return importlib.import_module("yaml")


@dataclass(frozen=True)
class Script:
    """A service's x-probe: what its program does, and what the test looks at."""

    program: str = "server"  # A function of programs.py.
    listens: list[str] = field(default_factory=list)  # [ADDRESS:]PORT[/udp]
    names: list[str] = field(default_factory=list)  # The others try these, besides the service's own name.
    published: list[int] = field(default_factory=list)  # The ports that are tried on its host.
    reads: list[str] = field(default_factory=list)  # Files and directories.
    writes: list[str] = field(default_factory=list)  # Directories.
    resolves: list[str] = field(default_factory=list)
    limits: list[str] = field(default_factory=list)  # Rows of /proc/self/limits.
    ignores_signals: bool = False
    exits: int | None = None  # After the second run, it exits once with this status.


@dataclass(frozen=True)
class Service:
    name: str
    keys: dict[str, Any]
    script: Script

    @property
    def image(self) -> str:
        return str(self.keys["image"]).partition("/")[2]

    @property
    def replicas(self) -> int:
        return int(self.keys.get("deploy", {}).get("replicas", 1))

    @property
    def dependencies(self) -> dict[str, str]:
        """The condition for each service in depends_on or links."""
        entries = self.keys.get("depends_on", self.keys.get("links", []))
        return {name: entries[name]["condition"] if isinstance(entries, dict) else "service_started" for name in entries}


class Case:
    def __init__(self, name: str, text: str) -> None:
        """'name' selects this file again."""
        self.name, self.text = name, text
        self.top: dict[str, Any] = yaml().safe_load(text)
        self.project: str = self.top["name"]
        self.services = {name: Service(name, keys, Script(**keys.get("x-probe", {})))
                         for name, keys in self.top["services"].items()}

    def files(self, registry: str, release: int) -> dict[str, str]:
        """The project's directory. The second run has the release 2."""
        lines = self.top.get("x-files", {})
        lines = lines | {".env": [f"REGISTRY={registry}", f"RELEASE={release}", *lines.get(".env", [])]}
        return {"compose.yaml": self.text} | {path: "\n".join(file) + "\n" for path, file in lines.items()}
