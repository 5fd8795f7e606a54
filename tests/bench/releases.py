#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the waits of a release on three lab hosts, each beside its floor. Exits with 1 if a goal is missed. It needs
root, and Quadlet for containers and archives: on Debian 12, run it by "tests/lab/release.py trixie"."""

from __future__ import annotations

import argparse
import contextlib
import json
import random
import re
import shlex
import statistics
import sys
import time
from pathlib import Path
from typing import Any

LAB = Path(__file__).resolve().parent.parent / "lab"
sys.path[1:1] = [str(LAB), str(LAB / "harness")]

from compose_project import Project  # type: ignore[import]  # noqa: E402
from containers import Image, inside, podman, write_quadlet  # type: ignore[import]  # noqa: E402
from files import MB, timed  # noqa: E402
from fleet import Cluster, install_names  # type: ignore[import]  # noqa: E402
from lab import Lab, exit_on_signals  # type: ignore[import]  # noqa: E402
from publishing import prepare as prepare_publishing  # type: ignore[import]  # noqa: E402
from test_builds import Site, prepare, sent_bytes  # type: ignore[import]  # noqa: E402
from test_ci import Shop  # type: ignore[import]  # noqa: E402
from test_container_speed import compare, enable_quadlet  # type: ignore[import]  # noqa: E402
from test_release_costs import WEB, received, release  # type: ignore[import]  # noqa: E402
from testing import NotHere  # type: ignore[import]  # noqa: E402

ROWS = ("container", "archive", "podman", "docker", "watch", "release", "daily")
START_RATIO = 1.2
TAG_START_RATIO = 1.3  # One more run of Podman asks the registry.
RELEASE_RATIO = 1.2
WATCH_S = 10
DAILY_EXTRA_S = {1: 1.5, 3: 2.4}  # Beyond the floor, by the number of web servers.
SENT_MAX = 5 * MB
UNCHANGED_EXTRA_S = 1
CLIENT_MAX_MB = 100


def container(cluster: Cluster, tag: str, digest: str) -> bool:
    """Without fleet, a new file needs a reload. fleet asks the registry for a tag's digest, as Pull=newer does."""
    host, ratios = cluster.hosts[1], []
    enable_quadlet(host)
    podman(host, "pull", tag)
    for kind, lines in {"a tag": [f"Image={tag}"], "a digest": [f"Image={tag.rpartition(':')[0]}@{digest}"],
                        "Pull=never": [f"Image={tag}", "Pull=never"]}.items():
        write_quadlet(host, "web.container", *lines, "PublishPort=80:8080", "[X-Fleet]", f"MachineID={host.name}")
        write_quadlet(host, "floor.container", *lines, *(["Pull=newer"] if kind == "a tag" else []), "PublishPort=80:8080")
        ratios.append(compare(
            host, f"a new container with {kind}",
            "cp /root/floor.container /etc/containers/systemd/floor{0}.container; systemctl daemon-reload; "
            "systemctl start floor{0}", "systemctl stop floor{0}; rm /etc/containers/systemd/floor{0}.container",
            "cp /root/web.container /root/new{0}.container; fleetctl start /root/new{0}.container", "fleetctl destroy new{0}"))
    return bool(ratios[0] <= TAG_START_RATIO and max(ratios[1:]) <= START_RATIO)


def archive(cluster: Cluster, tag: str, size_mb: int) -> bool:
    """Podman builds and saves both versions. The floor is the changed layer."""
    client = cluster.hosts[0]
    write_quadlet(client, "site/site.container", "Image=oci-archive:./site.tar", "[X-Fleet]", "Global=yes", "UpdateWatchSec=0")
    client.write("/root/image/Containerfile", f"FROM {tag}\nCOPY base /base\nCOPY app /app\n")
    client.run(["sh", "-c", f"head -c {(size_mb - 2) * MB} /dev/urandom >/root/image/base"])
    for version in ("first", "next"):
        (client.root / "root/image/app").write_bytes(f"{version}\n".encode() + random.randbytes(MB))
        client.run(["sh", "-ec", "podman build -q -t site /root/image; rm -f /root/site/site.tar; "
                    "podman save -q --format=oci-archive -o /root/site/site.tar site"], timeout=600)
        sizes = release(cluster, client, "/root/site")
        assert {inside(host, "site.service", "head -n 1 /app") for host in cluster.hosts} == {version}
        print(f"       the {version} archive of {size_mb} MB, with a new layer of 1 MB: {sizes[0] / MB:.1f} MB to the cluster, "
              f"{max(sizes[1:]) / MB:.1f} MB to a host at most")
    return bool(max(sizes) <= SENT_MAX)


def first_release_mb(site: Site) -> float:
    """The peak memory of fleetctl itself, without the builder."""
    peak_kb, caller = 0, site.caller
    caller.run(["systemd-run", "--unit=first", "-pRuntimeMaxSec=20min", "-EHOME=/root", *site.command("apply")])
    status = caller.root / f"proc/{caller.main_pid('first.service')}/status"
    with contextlib.suppress(OSError):
        while found := re.search(r"VmHWM:\s*(\d+)", status.read_text()):
            peak_kb = int(found[1])
            time.sleep(0.2)
    assert peak_kb > 0 and site.page() == "one", caller.journal("first.service")
    return peak_kb / 1024


def built(cluster: Cluster, base: str, builder: str, size_mb: int) -> bool:
    """The floor of a release is the builder alone, one start and the watch."""
    site = Site(cluster, base, builder, f"by-{builder}", size_mb)
    site.container(f"UpdateWatchSec={WATCH_S}s")
    caller, memory_mb = site.caller, first_release_mb(site)
    build = (f"BUILDAH_FORMAT=docker {builder} build --network=host -t floor -f {site.directory}/src/Containerfile "
             f"{site.directory}/src")
    apply = shlex.join(site.command("apply")) + " 2>/root/said"
    timed(caller, f"sync -f /var/lib/containers; {build}")
    cached_s, unchanged_s = (min(timed(caller, script) for _ in range(2)) for script in (build, apply))
    site.write("src/page", "floor\n")
    image = podman(site.home(), "inspect", "--format={{.Image}}", f"systemd-{site.name}")
    floor_s = (WATCH_S + timed(caller, f"{build}; {builder} save floor >/var/tmp/floor.tar")
               + timed(site.home(), f"podman run --rm {image} true"))
    caller.run(["rm", "/var/tmp/floor.tar"])
    site.write("src/page", "two\n")
    before = [received(host) for host in cluster.hosts]
    took_s = timed(caller, apply)
    sizes = [sent_bytes(caller.read("/root/said")), max(received(host) - old for host, old in zip(cluster.hosts, before))]
    assert site.page() == "two"
    cluster.ctl(caller, "destroy", site.unit)
    print(f"       {builder}, a new image of {size_mb} MB: {memory_mb:.1f} MB in fleetctl\n"
          f"       {builder}, no change: {unchanged_s:.2f} s; the cached build {cached_s:.2f} s\n"
          f"       {builder}, one changed line: {took_s:.1f} s; the build, the save, the start and the watch {floor_s:.1f} s; "
          f"{took_s / floor_s:.2f} times as long; {sizes[0] / 1024:.0f} KB to the cluster, {sizes[1] / 1024:.0f} KB to a host")
    return bool(memory_mb < CLIENT_MAX_MB and unchanged_s <= cached_s + UNCHANGED_EXTRA_S
                and took_s <= RELEASE_RATIO * floor_s and max(sizes) <= MB)


def watch(cluster: Cluster) -> bool:
    """The floor is the time for watching that the unit file asks for."""
    host = cluster.hosts[0]
    for version, (line, floor_s) in enumerate([("UpdateWatchSec=0", None), ("", 30), ("UpdateWatchSec=1s", 3)]):
        host.write("/root/web@.service", WEB.format(version=version, delay_s=0) + line + "\n")
        took_s = timed(host, "fleetctl apply /root/web@.service")
        if floor_s is not None:
            print(f"       3 replicas with a health check and {line or 'defaults'}: {took_s:.1f} s, watching alone {floor_s} s")
    return True


def from_ci(lab: Lab) -> bool:
    """The application of docs/guide/ci.md, with a new layer of 20 MB. The floor is Podman alone, with an image of the same size.
    With start-first, the web server starts twice on its home, and each start is watched. The worker starts meanwhile."""
    shop, ratios = Shop(lab, watch=f"{WATCH_S}s"), []
    for order, starts in (("start-first", 2), ("stop-first", 1)):
        shop.host.write("/root/shop/web.container.d/order.conf", f"[X-Fleet]\nUpdateOrder={order}\n")
        shop.ctl("apply", "/root/shop")
        for tag in (order, "floor"):
            shop.push(tag, {"app": random.randbytes(10 * MB).hex()})
        image = f"{shop.registry.address}/shop:floor"
        floor_s = starts * WATCH_S + timed(
            shop.home(), f"podman pull -q --authfile=/root/auth.json {image}; podman run --rm {image} /bin/migrate; "
            + "; ".join([f"podman run -d --label=floor {image}"] * starts))
        podman(shop.home(), "rm", "--force", "--time=0", "--filter=label=floor")
        took_s = timed(shop.runner, shlex.join(shop.command("release", "shop/", f"--tag={order}")))
        assert shop.runs() == {order}
        ratios.append(took_s / floor_s)
        print(f"       a release with a migration and {order}: {took_s:.1f} s; the pull, the starts and the watch "
              f"{floor_s:.1f} s; {ratios[-1]:.2f} times as long")
    return max(ratios) <= RELEASE_RATIO


def daily_application(cluster: Cluster) -> Project:
    """No key changes a time or an order. The first host is the laptop, so the others must load each image."""
    base = prepare(cluster)
    for host in cluster.hosts:
        install_names(host, cluster.build)
        prepare_publishing(host)
    after_migration: dict[str, Any] = {"build": ".", "depends_on": {"migrate": {"condition": "service_completed_successfully"}}}
    project = Project(cluster, "shop", {
        "db": {"image": base, "expose": [8080], "volumes": ["data:/data"]},
        "migrate": {"build": ".", "command": ["true"], "depends_on": ["db"]},
        "web": {**after_migration, "x-fleet": {"Publish": "http://shop.test 8080"}},
        "worker": {**after_migration, "command": ["sh", "-c", "trap exit TERM; while :; do sleep 100 & wait; done"]},
    }, volumes={"data": {}})
    project.write("Dockerfile", f"FROM {base}\nCOPY page /www/index.html\n")
    project.run(f"cd /root; fleetctl set service_network=10.96.0.0/16 && fleetctl add --now publish && "
                f"fleetctl cordon {project.host.name}")
    return project


def daily(lab: Lab) -> bool:
    """A release of one changed line in an application with a migration, a published web server, a worker and a database. The
    floor is the builder alone, the migration, and the start and the watch of each web server. The worker starts meanwhile."""
    cluster, is_met = Cluster(lab), True
    cluster.start()
    cluster.wait_voters(3)
    project = daily_application(cluster)
    laptop = project.host
    build = "cd /root/shop; podman build -q --format=docker -t floor .; podman save -q floor >/var/tmp/floor.tar"

    def release_page(page: str) -> float:
        project.write("page", page)
        took_s: float = timed(laptop, "cd /root/shop; FLEETCTL_BUILDER=podman fleetctl apply --prune compose.yaml "
                                      "2>/root/said || { cat /root/said; false; }")
        assert laptop.run(["curl", "-sf", "-HHost:shop.test", cluster.hosts[1].ip]).stdout == page
        return took_s

    for replicas, extra_max_s in DAILY_EXTRA_S.items():
        if replicas > 1:
            project.file["services"]["web"]["deploy"] = {"replicas": replicas}
        project.write("compose.yaml", json.dumps(project.file))
        release_page(f"first of {replicas}")
        floors, times = [], []
        for number in range(3):
            project.write("page", f"floor {number} of {replicas}")
            floors.append(timed(laptop, build + "; podman run --rm floor true" * (1 + replicas)) + replicas * WATCH_S)
            laptop.run(["rm", "/var/tmp/floor.tar"])
            times.append(release_page(f"release {number} of {replicas}"))
        floor_s, took_s = statistics.median(floors), statistics.median(times)
        print(f"       a daily release, replicas: {replicas}: {took_s:.1f} s; the build, the save, the starts and the watch "
              f"{floor_s:.1f} s; {took_s - floor_s:.1f} s beyond them", flush=True)
        is_met &= took_s - floor_s <= extra_max_s
    return is_met


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/bench releases", description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=ROWS)
    parser.add_argument("--size", type=int, default=200, help="of the archive, in MB (default: 200)")
    parser.add_argument("--image-size", type=int, default=500, help="of the built image, in MB (default: 500)")
    options = parser.parse_args()
    exit_on_signals()
    missed, others = [], [row for row in options.rows if row not in ("release", "daily")]
    if others:
        with Lab(3, build=options.build.resolve()) as lab:
            cluster = Cluster(lab)
            cluster.start()
            cluster.wait_voters(3)
            rows = {"watch": lambda: watch(cluster)}
            if set(others) != {"watch"}:
                tag = prepare(cluster, with_docker="docker" in others)
                rows["podman"] = lambda: built(cluster, tag, "podman", options.image_size)
                rows["docker"] = lambda: built(cluster, tag, "docker", options.image_size)
                rows["container"] = lambda: container(cluster, tag, Image("base").digest)
                rows["archive"] = lambda: archive(cluster, tag, options.size)
            missed = [row for row in others if not rows[row]()]
    if "release" in options.rows:
        with Lab(2, build=options.build.resolve()) as lab:
            missed += [] if from_ci(lab) else ["release"]
    if "daily" in options.rows:
        with Lab(3, build=options.build.resolve()) as lab:
            missed += [] if daily(lab) else ["daily"]
    if missed:
        print(f"MISSED: {', '.join(missed)}")
    return 1 if missed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except NotHere as error:
        sys.exit(f"tools/bench: {error}")
