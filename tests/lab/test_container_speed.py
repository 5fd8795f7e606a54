# SPDX-License-Identifier: Apache-2.0
"""How long fleet needs to start a container, against systemctl with the same Quadlet file on the same host."""

from __future__ import annotations

import itertools
import json
import re
import statistics
from collections.abc import Callable

from compose_project import Project
from containers import Image, give_podman, inside, podman, write_quadlet
from fleet import Cluster, install_names
from lab import Host
from testing import lab_test

TOPIC = "containers"
ALONE = True
MEASURES = True
START_RATIO = 1.2

# Runs in a host. The arguments are pairs of commands; "{}" is the number of the round. Prints how long the first of each
# pair took, in seconds.
ROUNDS = """
import json, subprocess, sys, time
def measure(start, stop, number):
    begin = time.perf_counter()
    subprocess.run(start.format(number), shell=True, check=True, stdout=subprocess.DEVNULL)
    took = time.perf_counter() - begin
    subprocess.run(stop.format(number), shell=True, check=True, stdout=subprocess.DEVNULL)
    return took
print(json.dumps([[measure(*pair, number) for pair in zip(sys.argv[1::2], sys.argv[2::2])] for number in range(15)]))
"""


def compare(host: Host, what: str, *commands: str) -> float:
    rounds = json.loads(host.run(["python3", "-c", ROUNDS, *commands], timeout=200).stdout)
    floor_s, fleet_s = (statistics.median(times) for times in zip(*rounds))
    print(f"       {what}: systemctl {floor_s * 1000:.0f} ms, fleetctl {fleet_s * 1000:.0f} ms, "
          f"{fleet_s / floor_s:.2f} times as long")
    return float(fleet_s / floor_s)


def enable_quadlet(host: Host) -> None:
    host.run(["rm", "/etc/systemd/system-generators/podman-system-generator"])


@lab_test(tier="long", deadline_s=400)
def test_start_of_a_container(cluster: Cluster) -> None:
    two = cluster.hosts[1]
    lines = [f"Image={give_podman(cluster).push('web:1', Image('one'))}", "PublishPort=80:8080", "[X-Fleet]",
             f"MachineID={two.name}"]
    cluster.wait_voters(3)
    cluster.ctl(two, "load", write_quadlet(two, "web.container", *lines))
    enable_quadlet(two)
    two.run(["cp", "/root/web.container", "/etc/containers/systemd/floor.container"])
    two.systemctl("daemon-reload")
    ratio = compare(two, "a loaded container", "systemctl start floor", "systemctl stop floor",
                    "fleetctl start web", "fleetctl stop web")
    assert ratio <= START_RATIO


@lab_test(tier="long", hosts=1, deadline_s=180)
def test_a_digest_is_pulled_once_and_outlives_its_tag(cluster: Cluster) -> None:
    [host] = cluster.hosts
    registry = give_podman(cluster)
    pushes: dict[str, Callable[[str, Image], object]] = {"single": registry.push, "list": registry.push_index}
    for name, push in pushes.items():
        for unit, page in (("a", "old"), ("b", "old"), ("c", "new")):
            push(f"{name}:1", Image(name + page))
            cluster.ctl(host, "start", write_quadlet(host, f"{name}-{unit}.container", f"Image={registry.address}/{name}:1"))
            assert inside(host, f"{name}-{unit}", "cat /www/index.html") == name + page
        assert len(re.findall(rf"Starting .* Pull the image \S+/{name}@", host.journal(lines=10000))) == 2
        host.systemctl("restart", f"{name}-b")


@lab_test(tier="long", hosts=1, deadline_s=180)
def test_podman_describes_an_unchanged_image_once(cluster: Cluster) -> None:
    [host] = cluster.hosts
    registry = give_podman(cluster)
    numbers = itertools.count()

    def inspections_for(image: Image, name: str = "web:1") -> int:
        """Starts a new container by its tag, and checks the digest that it runs."""
        unit, before = f"web{next(numbers)}", host.journal(lines=10000).count("Starting fleetd-prepare-podman")
        cluster.ctl(host, "start", write_quadlet(host, f"{unit}.container", f"Image={registry.address}/{name}"))
        assert f"@{image.digest}" in host.systemctl("cat", unit).stdout
        tasks = re.findall(r"Starting fleetd-prepare-podman.*", host.journal(lines=10000))[before:]
        return sum("Inspect the image" in task for task in tasks)

    def owned() -> int:
        return len(list(host.root.glob("var/lib/fleet/**/image=*")))

    old, new, users = Image("old"), Image("new"), Image("of a user")
    tag = registry.push("web:1", old)
    assert [inspections_for(old) for _ in range(4)] == [1, 1, 0, 0]  # The first pull is followed by one of the digest.
    registry.push("web:1", new)
    assert inspections_for(new) == 1 and owned() == 2
    podman(host, "pull", registry.push("own:1", users))
    assert inspections_for(users, "own:1") == 1 and owned() == 2
    inspections_for(new)
    assert inspections_for(new) == 0
    podman(host, "rmi", "--force", tag)
    inspections_for(new)  # The same record may return, but the digest must be pulled again.


@lab_test(tier="long", hosts=1, deadline_s=180)
def test_a_running_neighbour_needs_no_check_of_its_volumes(cluster: Cluster) -> None:
    [host] = cluster.hosts
    install_names(host, cluster.build)
    service = {"image": give_podman(cluster).push("base:1", Image("base")), "expose": [8080], "x-fleet": {"UpdateWatchSec": "1s"}}
    project = Project(cluster, "shop", {"db": service | {"volumes": ["data:/data"]}, "web": service}, volumes={"data": {}})
    project.write("compose.yaml", json.dumps(project.file))
    project.run("fleetctl set service_network=10.96.0.0/16 && fleetctl apply /root/shop/compose.yaml")

    def checks() -> int:
        return len(re.findall(r"Starting .* shop-db.service: checking", host.journal(lines=10000)))

    before = checks()
    for verb in ("stop", "start", "restart"):
        cluster.ctl(host, verb, "shop-web")
    assert checks() == before
    cluster.ctl(host, "restart", "shop-db")
    assert checks() > before
