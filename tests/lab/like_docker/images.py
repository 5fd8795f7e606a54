# SPDX-License-Identifier: Apache-2.0
"""The images. All have the probe and busybox, and differ in what an image can declare."""

from __future__ import annotations

import io
import subprocess
import tarfile
import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from containers import Image, Registry, base_layer, make_tar

SECOND_NS = 10**9
FILES = {
    "etc/passwd": "root:x:0:0::/root:/bin/sh\napp:x:1000:1000::/home/app:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n",
    "etc/group": "root:x:0:\nstaff:x:50:app\napp:x:1000:\nnogroup:x:65534:\n",
    "etc/nsswitch.conf": "hosts: files dns\n",
    "bin/docker-entrypoint.sh": '#!/bin/sh\nexport ENTERED="$#"\nexec "$@"\n',
}
# Each has a file, which a new volume gets, and a mounted directory hides. The numbers are the owner and the mode.
DIRECTORIES = {"data": (1000, 0o755), "srv/app": (0, 0o755), "var/cache/app": (0, 0o1777), "var/lib/postgresql": (1000, 0o1777)}


@dataclass(frozen=True)
class Kind:
    config: dict[str, Any] = field(default_factory=dict)

    @property
    def ports(self) -> list[str]:
        return [port.removesuffix("/tcp") for port in self.config.get("ExposedPorts", {})]

    @property
    def volumes(self) -> list[str]:
        return list(self.config.get("Volumes", {}))


def listed(*names: str) -> dict[str, Any]:
    return {name: {} for name in names}


# Some have the name of a well-known image, but not always its ports or paths: a table of names must not decide.
IMAGES = {
    "plain:1": Kind(),
    "shop:1": Kind({"Entrypoint": ["/bin/probe", "entered"], "Cmd": ["serve"], "WorkingDir": "/srv/app", "User": "app",
                    "Env": ["PATH=/bin", "MODE=image", "LANG=C.UTF-8"]}),
    "mailer:1": Kind({"ExposedPorts": listed("1025/tcp", "8025/tcp", "5353/udp"), "User": "65534:65534"}),
    "nginx:1": Kind({"ExposedPorts": listed("80/tcp"), "StopSignal": "SIGQUIT", "Entrypoint": ["docker-entrypoint.sh"]}),
    "redis:7": Kind({"ExposedPorts": listed("6380/tcp"), "Volumes": listed("/data"), "WorkingDir": "/data"}),
    "postgres:18": Kind({"ExposedPorts": listed("5432/tcp"), "Volumes": listed("/var/lib/postgresql"), "StopSignal": "SIGINT",
                         "Entrypoint": ["docker-entrypoint.sh"]}),
    "checked:1": Kind({"ExposedPorts": listed("3000/tcp"),
                       "Healthcheck": {"Test": ["CMD", "probe", "check"], "Interval": 2 * SECOND_NS, "Retries": 30}}),
}


def compile_probe(address: str, port: int) -> bytes:
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run(["cc", "-std=gnu2x", f'-DTEST_ADDRESS="{address}"', f"-DTEST_PORT={port}", "-static",
                        "-pthread", "-s", "-o", f"{directory}/probe", Path(__file__).with_name("probe.c")],
                       check=True, capture_output=True)
        return Path(directory, "probe").read_bytes()


def directories_layer() -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for path, (owner, mode) in DIRECTORIES.items():
            directory, file = tarfile.TarInfo(path), tarfile.TarInfo(f"{path}/from-image")
            directory.type, directory.mode = tarfile.DIRTYPE, mode
            for entry in (directory, file):
                entry.uid = entry.gid = owner
                tar.addfile(entry)
    return buffer.getvalue()


def push(registry: Registry, names: set[str], probe: bytes) -> None:
    layers = [base_layer(), directories_layer(),
              make_tar({"bin/probe": probe, **{path: text.encode() for path, text in FILES.items()}})]
    for name in sorted(names):
        registry.push(name, Image("", config={"Cmd": ["probe", "serve"], **IMAGES[name].config}, base=layers))
