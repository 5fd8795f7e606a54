# SPDX-License-Identifier: Apache-2.0
"""Real Podman on the hosts of a lab, Debian's registry on one of them, and small images made of busybox.

    registry = give_podman(cluster)
    image = registry.push("web:1", Image("one"))
"""

from __future__ import annotations

import gzip
import hashlib
import io
import json
import platform
import subprocess
import tarfile
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any

from disks import NAME_SERVER, QUADLET
from fleet import Cluster
from lab import Host, wait_until
from testing import NotHere

GENERATOR = Path(QUADLET)
BUSYBOX = Path("/usr/bin/busybox")
CURL = Path("/usr/bin/curl")
REGISTRY = Path("/usr/bin/docker-registry")
REGISTRY_PORT = 5000
ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())

USER, PASSWORD = "shop", "open-sesame"
HTPASSWD = "shop:$2b$04$pJZ/VeBrjkF312Ep5Ih2e.lCm6LLDieWmbvPAxxjBWyEkRosqmwua"  # bcrypt of PASSWORD.

SHARE_MOUNTS = """[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/mount --make-rshared /
[Install]
WantedBy=sysinit.target
"""

# Responds to every query with NXDOMAIN. Podman's own server takes a refused query for a lost one, and containers wait 10 s.
NAME_SERVER_PROGRAM = f"""import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("{NAME_SERVER}", 53))
while True:
    query, client = server.recvfrom(4096)
    server.sendto(query[:2] + bytes([0x81, 0x83]) + query[4:], client)
"""
NAME_SERVER_UNIT = """[Service]
ExecStart=/usr/bin/python3 -S /etc/lab-names.py
Restart=always
[Install]
WantedBy=multi-user.target
"""

# The default command of an image. It serves /www on port 8080, and lets requests finish after SIGTERM.
SERVE = """#!/bin/sh
httpd -f -p 8080 -h /www &
trap 'kill $!; while pidof httpd >/dev/null; do usleep 20000; done; exit 0' TERM
wait
"""


def need_podman() -> None:
    if not GENERATOR.exists():
        raise NotHere("this release has no Quadlet generator (Podman 4.4 or later): use --release trixie")
    if not (REGISTRY.exists() and BUSYBOX.exists() and CURL.exists()):
        raise NotHere("docker-registry, busybox-static or curl is missing: tools/setup check")


def prepare_for_containers(host: Host) -> None:
    host.write("/etc/systemd/system/share-mounts.service", SHARE_MOUNTS)
    host.write("/etc/lab-names.py", NAME_SERVER_PROGRAM)
    host.write("/etc/systemd/system/lab-names.service", NAME_SERVER_UNIT)
    host.systemctl("enable", "--quiet", "--now", "share-mounts.service", "lab-names.service")


def set_up_podman(hosts: Sequence[Host], system: Path | None = None) -> None:
    """'system' is the root directory of hosts that do not use this machine's files."""
    if system is None:
        need_podman()
    for host in hosts:
        # Without cgroup v2 controllers, crun refuses Podman's default limit.
        host.write("/etc/containers/containers.conf.d/lab.conf", "[containers]\npids_limit = 0\n")
        host.write("/etc/containers/registries.conf.d/lab.conf", "".join(
            f'[[registry]]\nlocation = "{other.ip}:{REGISTRY_PORT}"\ninsecure = true\n' for other in host.lab.hosts))
        prepare_for_containers(host)
        host.install(system / QUADLET.lstrip("/") if system else GENERATOR, QUADLET)


def give_podman(cluster: Cluster, private: bool = False, hosts: Sequence[Host] | None = None) -> Registry:
    """Starts a registry on the first host, and waits until the cluster knows that the hosts have Podman."""
    chosen = cluster.hosts if hosts is None else hosts
    registry = Registry(cluster.hosts[0], private)
    set_up_podman(chosen)
    wait_until(lambda: cluster.machines(cluster.hosts[0]), 30, "the machines to report Podman",
               accept=lambda machines: sum("podman=" in machine.metadata for machine in machines) == len(chosen))
    return registry


def podman(host: Host, *arguments: str, check: bool = True) -> str:
    return host.run(["podman", *arguments], check=check, timeout=60).stdout.strip()


def write_quadlet(host: Host, path: str, *lines: str) -> str:
    """Writes the lines to /root/PATH, after the header of the file's own section, and returns that path."""
    section = Path(path).suffix[1:].capitalize()
    host.write(f"/root/{path}", "\n".join([f"[{section}]", *lines]) + "\n")
    return f"/root/{path}"


def container_of(unit: str) -> str:
    """Podman's name of a unit's container."""
    return "systemd-" + unit.removesuffix(".service").replace("@", "_")


def inside(host: Host, unit: str, script: str) -> str:
    """The output of a shell script in the unit's container."""
    return podman(host, "exec", container_of(unit), "sh", "-c", script, check=False)


def page(host: Host, address: str) -> str:
    """What the web server of an Image answers; "" if it does not."""
    return host.run(["curl", "-s", "-m", "5", f"http://{address}/"], check=False).stdout.strip()


def has_image(host: Host, image: Image) -> bool:
    return host.run(["podman", "image", "exists", image.id], check=False).returncode == 0


def digest_of(data: bytes) -> str:
    return "sha256:" + hashlib.sha256(data).hexdigest()


def make_tar(files: Mapping[str, bytes], links: Mapping[str, str] = {}, directories: Sequence[str] = ()) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name in directories:
            entry = tarfile.TarInfo(name)
            entry.type, entry.mode = tarfile.DIRTYPE, 0o1777
            tar.addfile(entry)
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(data), 0o755
            tar.addfile(entry, io.BytesIO(data))
        for name, target in links.items():
            entry = tarfile.TarInfo(name)
            entry.type, entry.linkname = tarfile.SYMTYPE, target
            tar.addfile(entry)
    return buffer.getvalue()


@cache
def base_layer() -> bytes:
    applets = subprocess.run([BUSYBOX, "--list"], check=True, text=True, capture_output=True).stdout.split()
    return make_tar({"bin/busybox": BUSYBOX.read_bytes(), "bin/serve": SERVE.encode()},
                    {f"bin/{name}": "busybox" for name in applets if name != "busybox"}, ["tmp"])


class Image:
    """An OCI image whose web server answers "/" with 'page'. 'config' has keys such as "Volumes" or "Cmd".

    The layers in 'base' replace busybox, and stay uncompressed.
    """

    def __init__(self, page: str, files: Mapping[str, str | bytes] = {}, config: Mapping[str, Any] = {},
                 architecture: str = ARCHITECTURE, base: Sequence[bytes] = ()) -> None:
        own: dict[str, str | bytes] = {"www/index.html": page + "\n", **files}
        layers = [*(base or [base_layer()]),
                  make_tar({name: data.encode() if isinstance(data, str) else data for name, data in own.items()})]
        self.architecture = architecture
        self.blobs: dict[str, bytes] = {}
        described = self._add("config.v1+json", json.dumps({
            "architecture": architecture, "os": "linux", "config": {"Cmd": ["/bin/serve"], "Env": ["PATH=/bin"], **config},
            "history": [{"created": "2020-01-01T00:00:00Z"}] * len(layers),  # Podman's build cache needs it.
            "rootfs": {"type": "layers", "diff_ids": [digest_of(layer) for layer in layers]}}).encode())
        self.id = described["digest"].removeprefix("sha256:")
        self.manifest = json.dumps({
            "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json", "config": described,
            "layers": [self._add("layer.v1.tar", layer) if base
                       else self._add("layer.v1.tar+gzip", gzip.compress(layer, 1, mtime=0)) for layer in layers]}).encode()
        self.digest = digest_of(self.manifest)

    def _add(self, kind: str, data: bytes) -> dict[str, Any]:
        self.blobs[digest_of(data)] = data
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": digest_of(data), "size": len(data)}

    def write_archive(self, host: Host, path: str) -> None:
        """As "podman save --format=oci-archive" writes it."""
        index = {"schemaVersion": 2, "manifests": [{"mediaType": "application/vnd.oci.image.manifest.v1+json",
                                                    "digest": self.digest, "size": len(self.manifest)}]}
        blobs = {f"blobs/{digest.replace(':', '/')}": data for digest, data in {**self.blobs, self.digest: self.manifest}.items()}
        write_bytes(host, path, make_tar({"oci-layout": b'{"imageLayoutVersion":"1.0.0"}',
                                          "index.json": json.dumps(index).encode(), **blobs}))


def write_bytes(host: Host, path: str, data: bytes) -> None:
    target = host.root / path.lstrip("/")
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_bytes(data)


class Registry:
    """Debian's docker-registry on a host, over plain HTTP. A private one wants USER and PASSWORD."""

    UNIT = "lab-registry.service"
    STORE = "/var/lib/lab-registry"

    def __init__(self, host: Host, private: bool = False) -> None:
        need_podman()
        self.host = host
        self.address = f"{host.ip}:{REGISTRY_PORT}"
        host.write("/etc/lab-registry.htpasswd", HTPASSWD + "\n")
        host.write("/etc/lab-registry.yml",
                   f"version: 0.1\nstorage: {{filesystem: {{rootdirectory: {self.STORE}}}}}\nhttp: {{addr: '{self.address}'}}\n"
                   + ("auth: {htpasswd: {realm: lab, path: /etc/lab-registry.htpasswd}}\n" if private else ""))
        host.write(f"/etc/systemd/system/{self.UNIT}", f"[Service]\nExecStart={REGISTRY} serve /etc/lab-registry.yml\n")
        self.start()

    def start(self) -> None:
        self.host.systemctl("start", self.UNIT)
        wait_until(lambda: self.host.run(["curl", "-s", f"http://{self.address}/v2/"], check=False).returncode == 0, 30,
                   "the registry to listen")

    def stop(self) -> None:
        self.host.systemctl("stop", self.UNIT)

    def _put(self, path: str, data: bytes, kind: str) -> None:
        write_bytes(self.host, "/tmp/upload", data)
        self._curl("-T", "/tmp/upload", "-H", f"Content-Type: {kind}", path)

    def _curl(self, *arguments: str) -> str:
        return self.host.run(["curl", "-sSf", "-u", f"{USER}:{PASSWORD}", *arguments]).stdout

    def push(self, name: str, image: Image) -> str:
        """Stores the image as 'name', such as "web:1", and returns the value for Image=."""
        repository, tag = name.split(":")
        base = f"http://{self.address}/v2/{repository}"
        for digest, data in image.blobs.items():
            location = self._curl("-X", "POST", "-w", "%header{location}", f"{base}/blobs/uploads/")
            self._put(f"{location}&digest={digest}", data, "application/octet-stream")
        self._put(f"{base}/manifests/{tag}", image.manifest, "application/vnd.oci.image.manifest.v1+json")
        return f"{self.address}/{name}"

    def push_index(self, name: str, *images: Image) -> tuple[str, str]:
        """Stores the images within a list for several architectures. Returns the value for Image=, and the list's digest."""
        repository, tag = name.split(":")
        for image in images:
            self.push(f"{repository}:{tag}-one", image)
        index = json.dumps({"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": [
            {"mediaType": "application/vnd.oci.image.manifest.v1+json", "digest": image.digest, "size": len(image.manifest),
             "platform": {"os": "linux", "architecture": image.architecture}} for image in images]}).encode()
        self._put(f"http://{self.address}/v2/{repository}/manifests/{tag}", index, "application/vnd.oci.image.index.v1+json")
        return f"{self.address}/{name}", digest_of(index)
