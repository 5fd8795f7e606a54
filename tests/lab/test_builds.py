# SPDX-License-Identifier: Apache-2.0
"""fleetctl builds images with real Docker and Podman (docs/guide/builds.md).

The first host is the caller's computer. Containers run on the others, which get their images only from fleet.
"""

from __future__ import annotations

import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import debs
from compose_project import Project
from containers import ARCHITECTURE, Image, give_podman, inside, podman, write_quadlet
from docker import give_docker
from fleet import Cluster
from lab import Host, wait_until
from test_api import ask
from test_file_store import MIB, copies
from testing import lab_test

TOPIC = "compose"
FOREIGN = "riscv64"
HEALTH = "HEALTHCHECK --interval=1h CMD true"


class Site:
    """A directory with NAME.container, NAME.build and the sources."""

    def __init__(self, cluster: Cluster, base: str, builder: str, name: str, size_mb: int = 6) -> None:
        self.cluster, self.caller, self.base, self.builder, self.name = cluster, cluster.hosts[0], base, builder, name
        self.directory, self.unit = f"/root/{name}", f"{name}.service"
        self.container()
        self.build_file()
        self.dockerfile()
        self.write("src/page", "one\n")
        self.caller.run(["sh", "-c", f"head -c {size_mb}M /dev/urandom >{self.directory}/src/library"], timeout=300)

    def write(self, path: str, text: str) -> None:
        self.caller.write(f"{self.directory}/{path}", text)

    def container(self, *lines: str) -> None:
        write_quadlet(self.caller, f"{self.name}/{self.name}.container", f"Image={self.name}.build",
                      "[X-Fleet]", "MachineMetadata=role=server", "UpdateWatchSec=0", *lines)

    def build_file(self, *lines: str) -> None:
        write_quadlet(self.caller, f"{self.name}/{self.name}.build", "SetWorkingDirectory=src", "Network=host", *lines)

    def dockerfile(self, *lines: str) -> None:
        self.write("src/Containerfile", "\n".join([f"FROM {self.base}", "COPY library /", "COPY page /", *lines, ""]))

    def command(self, *words: str) -> list[str]:
        return ["env", f"FLEETCTL_BUILDER={self.builder}", "fleetctl", *words, self.directory]

    def ctl(self, *words: str, code: int = 0, environment: str = "TMPDIR=/var/tmp") -> str:
        result = self.caller.run(["env", environment, *self.command(*words)], check=False, timeout=600)
        assert result.returncode == code, result
        return result.stdout + result.stderr

    def home(self) -> Host:
        return self.cluster.wait_active(self.unit)[0]

    def page(self) -> str:
        return inside(self.home(), self.unit, "cat /page")

    def pid(self) -> int:
        return self.home().main_pid(self.unit)

    def images(self) -> set[str]:
        names = self.caller.run([self.builder, "images", "--format={{.Repository}}:{{.ID}}"]).stdout.split()
        return {name for name in names if name.startswith("localhost/fleet-build/")}


def set_metadata(host: Host, key: str, value: str) -> None:
    patch = [{"op": "add", "path": f"/{host.machine_id}/metadata/{key}", "value": {"value": value}}]
    assert ask(host, "PATCH", "/fleet/v1/machines", json.dumps(patch)).status == 204


def prepare(cluster: Cluster, with_docker: bool = False) -> str:
    """Returns the base image."""
    base = give_podman(cluster).push("base:1", Image("base"))
    for host in cluster.hosts[1:]:
        set_metadata(host, "role", "server")
    # Podman's limits for RUN may exceed those of the lab.
    cluster.hosts[0].write("/etc/containers/containers.conf.d/build.conf",
                           '[containers]\ndefault_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]\n')
    if with_docker:
        give_docker(cluster.hosts[0], compose=False)
        debs.install(cluster.hosts[0], "docker-buildx")
    return base


def sent_bytes(said: str) -> float:
    found = re.search(r"^Built \S+; sent ([\d.]+)([KMG]?)B? of ", said, re.M)
    assert found, said
    return float(found[1]) * {"": 1, "K": 1024, "M": MIB, "G": 1024 * MIB}[found[2]]


def has(said: str, *parts: str) -> None:
    assert all(part in said for part in parts), (parts, said)


def check_releases(site: Site) -> None:
    images = site.images()
    has(site.ctl("apply", "--no-build", code=1), "no image to keep")
    has(site.ctl("apply", "--dry-run"), "would send up to")
    said = site.ctl("apply")
    has(said, "COPY library")
    assert sent_bytes(said) >= 6 * MIB and site.page() == "one"

    pid = site.pid()
    said = site.ctl("apply", environment="TMPDIR=/missing")  # A save would fail.
    assert "the image is unchanged" in said and "WARNING: every" not in said, said
    with ThreadPoolExecutor() as pool:
        list(pool.map(site.ctl, ["diff"] * 3))
    site.write("src/page", "two\n")
    assert "Building" not in site.ctl("verify") + site.ctl("diff", "--no-build") + site.ctl("apply", "--no-build")
    said = site.ctl("diff", code=1)
    assert "+Image=dir:" in said and "File %Y" not in said, said
    assert site.pid() == pid

    said = site.ctl("apply")
    assert sent_bytes(said) < MIB / 16 and "that is a release" in said and site.page() == "two", said
    assert ".images/" not in said and "unchanged sources" not in said, said
    site.cluster.ctl(site.caller, "rollback", site.unit, timeout=180)
    assert site.page() == "one"
    site.ctl("apply")

    site.dockerfile(HEALTH)  # It changes no layer.
    site.ctl("apply")
    podman(site.home(), "healthcheck", "run", f"systemd-{site.name}")
    site.caller.run(["sh", "-c", f"echo more >>{site.directory}/src/library"])
    assert sent_bytes(site.ctl("apply")) < MIB
    assert len(site.images() - images) == 3, site.images()


def check_failures(site: Site) -> None:
    """None of them changes the unit, or leaves a file."""
    caller, pid = site.caller, site.pid()
    site.dockerfile("RUN echo no such $((6 * 7)) && false")
    has(site.ctl("apply", code=1), "no such 42", f"{site.builder} build has exited")

    site.dockerfile("COPY library /second")
    caller.run(["sh", "-ec", "mkdir -p /small; mount -t tmpfs -o size=4M tmpfs /small"])
    site.ctl("diff", code=1)
    has(site.ctl("apply", code=1, environment="TMPDIR=/small").lower(), "no space left")
    assert "fleetctl" not in caller.run(["ls", "/small"]).stdout
    caller.run(["umount", "/small"])

    site.write("token", "from-a-file")
    site.build_file("BuildArg=GREETING=hush-hush", "Secret=id=token,src=token")
    site.dockerfile("ARG GREETING", "RUN --mount=type=secret,id=token grep -q a-file /run/secrets/token && "
                    "test ${#GREETING} = 9 && exec sleep $((7 * 13))")
    with caller.popen(["systemd-run", "--wait", "--collect", "--unit=caller", "-pKillMode=process", "-pKillSignal=INT",
                       "-EHOME=/root", *site.command("apply")], stderr=subprocess.DEVNULL):
        def processes() -> str:
            return caller.run(["sh", "-c", "cat /proc/[0-9]*/cmdline | tr '\\0' ' '"]).stdout
        listed = wait_until(processes, 90, "the step to run", accept=lambda text: "sleep 91" in text)
        caller.systemctl("stop", "caller")
    assert "--build-arg=GREETING" in listed and "hush-hush" not in listed, listed
    wait_until(lambda: "--build-arg=GREETING" not in processes(), 30, "the builder to end")
    assert "fleetctl" not in caller.run(["ls", "/var/tmp"]).stdout and site.pid() == pid
    site.build_file()
    site.dockerfile(HEALTH)


def check_platforms(site: Site) -> None:
    cluster, pid = site.cluster, site.pid()
    set_metadata(site.caller, "arch", FOREIGN)
    site.ctl("diff")  # That machine does not fit.
    set_metadata(site.caller, "role", "server")
    site.ctl("diff")
    has(site.ctl("apply", "--as=new", code=1), "an image has one architecture", "Arch=")
    site.build_file(f"Arch={ARCHITECTURE}")
    site.ctl("apply")
    has(cluster.ctl(site.caller, "cat", site.unit).stdout, f"MachineMetadata=arch={ARCHITECTURE}")
    site.build_file(f"Arch={FOREIGN}")  # The base image has only the lab's architecture.
    has(site.ctl("apply", code=1), f"instead of linux/{FOREIGN}")
    site.build_file()
    set_metadata(site.caller, "role", "caller")
    assert site.pid() == pid


def check_restore(site: Site) -> None:
    """The file store loses its files, and apply sends them again."""
    pid = site.pid()
    for host in site.cluster.hosts:
        host.run(["sh", "-ec", "systemctl stop fleetd; rm -f /var/lib/fleet/file-store/*-*"])
    for host in site.cluster.hosts:
        host.systemctl("start", "fleetd")
    site.cluster.wait_ready()
    has(site.ctl("apply", "--no-build", code=1), "without --no-build")
    has(site.ctl("apply"), "; sent ")
    assert site.pid() == pid and copies(site.caller)


def check_pod(site: Site) -> None:
    """Two members share one build, in a copy of the application."""
    write_quadlet(site.caller, f"{site.name}/all.pod", "[X-Fleet]", "MachineMetadata=role=server", "UpdateWatchSec=0")
    for name, lines in {site.name: ["Exec=serve"], "worker": ["Exec=sleep 1d", "StopTimeout=0"]}.items():
        write_quadlet(site.caller, f"{site.name}/{name}.container", f"Image={site.name}.build", "Pod=all.pod", *lines)
    site.build_file(f"Arch={ARCHITECTURE}")
    site.unit = "pr-worker.service"
    for text in ("one", "two"):
        site.write("src/page", text)
        assert site.ctl("apply", "--as=pr").count("Building ") == 1 and site.page() == text
    site.ctl("diff", "--as=pr", "--no-build")
    site.ctl("diff", "--as=pr")
    has(site.cluster.ctl(site.caller, "cat", "pr-all-pod.service").stdout, f"arch={ARCHITECTURE}")


def check_compose(cluster: Cluster, base: str, builder: str) -> None:
    """Only the services of a changed image restart."""
    keys = {"x-fleet": {"UpdateWatchSec": "100ms", "MachineMetadata": "role=server"}}
    build = {"network": "host", "secrets": ["token"], "args": ["TEXT"], "dockerfile_inline": (
        f"FROM {base}\nARG TEXT\nRUN --mount=type=secret,id=token grep -q cret /run/secrets/token && echo $$TEXT >/page")}
    project = Project(cluster, builder, {"web": {"build": build, "image": "shop", **keys}, "db": {"image": base, **keys},
                                         "worker": {"image": "shop:latest", **keys}}, secrets={"token": {"environment": "TOKEN"}})
    cluster.ctl(cluster.hosts[0], "set", "service_network=10.96.0.0/16")
    apply = f"TOKEN=s3cret FLEETCTL_BUILDER={builder} fleetctl apply compose.yaml"
    project.run(f"TEXT=one {apply}", 0, "Built web; sent")
    before = project.containers()
    project.run(f"TEXT=one {apply} && fleetctl verify compose.yaml && fleetctl apply --no-build compose.yaml", 0, "unchanged")
    assert project.containers() == before
    project.run(f"TEXT='a $b' {apply}")
    assert {name for name, now in project.containers().items() if now != before[name]} == {"web", "worker"}
    assert inside(cluster.hosts[1], f"{builder}-worker.service", "cat /page") == "a $b"


def use_containerd(host: Host) -> None:
    """The default of newer versions of Docker. It has other IDs, and saves compressed layers."""
    path = "/etc/docker/daemon.json"
    host.write(path, json.dumps({**json.loads(host.read(path)), "features": {"containerd-snapshotter": True}}))
    host.run(["sh", "-ec", "systemctl stop docker containerd; mkdir /var/lib/containers/containerd; "
              "mount --bind /var/lib/containers/containerd /var/lib/containerd; systemctl start docker"], timeout=120)


def check_failover(site: Site) -> None:
    site.container("MirrorIntervalSec=5s", "FailoverMaxLossSec=10min", "[Container]", "Volume=data:/data")
    ids = []
    for text in ("one", "two"):
        site.write("src/page", text)
        site.ctl("apply")
        ids.append(podman(site.home(), "inspect", "--format={{.Image}}", f"systemd-{site.name}"))
    home = site.home()
    [mirror] = [host for host in site.cluster.hosts[1:] if host is not home]
    for host in (home, mirror):
        wait_until(lambda: podman(host, "images", "--quiet", "--no-trunc"), 180, f"the new image on {host.name}",
                   accept=lambda listed: ids[1] in listed)
    assert ids[0] in podman(home, "images", "--quiet", "--no-trunc"), "a rollback needs the earlier image"
    home.power_cut()
    wait_until(lambda: inside(mirror, site.unit, "cat /page") == "two", 180, "the failover")


@lab_test(tier="long", hosts=2, deadline_s=900)
def test_podman_builds(cluster: Cluster) -> None:
    site = Site(cluster, prepare(cluster), "podman", "web")
    for check in (check_releases, check_failures, check_platforms, check_restore):
        check(site)
    check_pod(Site(cluster, site.base, "podman", "app", 1))
    check_compose(cluster, site.base, "podman")


@lab_test(tier="long", hosts=2, deadline_s=900)
def test_docker_builds(cluster: Cluster) -> None:
    site = Site(cluster, prepare(cluster, with_docker=True), "docker", "web")
    check_releases(site)
    check_failures(site)
    has(site.ctl("apply", code=1, environment="DOCKER_HOST=unix:///root/absent.sock"), "absent.sock")
    check_compose(cluster, site.base, "docker")
    use_containerd(site.caller)
    check_releases(Site(cluster, site.base, "docker", "next"))


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_the_mirror_has_the_image_before_a_failover(cluster: Cluster) -> None:
    check_failover(Site(cluster, prepare(cluster), "podman", "web", 1))
