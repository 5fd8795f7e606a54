# SPDX-License-Identifier: Apache-2.0
"""A container runs where its devices are. Each device here is a copy of /dev/zero."""

from __future__ import annotations

import json

from compose_project import Project, service
from containers import Image, give_podman, inside, write_quadlet
from fleet import Cluster
from lab import Host, wait_until
from test_container_cluster import with_addresses
from test_mirrors import copies
from testing import Needs, lab_test

TOPIC = "containers"
NEEDS = Needs(hosts=3)
STICK, GPU = "/dev/ttyLAB0", "nvidia.com/gpu=all"
FAST = ("StopSignal=KILL", "[X-Fleet]", "UpdateWatchSec=100ms")


def plug_in(host: Host, path: str = STICK) -> None:
    host.run(["cp", "-a", "/dev/zero", path])


def describe_gpu(host: Host) -> None:
    host.write("/etc/cdi/gpu.json", json.dumps({"cdiVersion": "0.5.0", "kind": "nvidia.com/gpu", "devices": [
        {"name": "all", "containerEdits": {"deviceNodes": [{"path": "/dev/gpu0"}]}}]}))


def ctl(cluster: Cluster, *arguments: str, status: int | None = 0) -> str:
    done = cluster.ctl(next(host for host in cluster.hosts if host.is_up), *arguments, check=False, timeout=180)
    assert status in (None, done.returncode), done
    return done.stdout + done.stderr


def hosts_of(cluster: Cluster, unit: str) -> list[Host]:
    return [host for host in cluster.hosts if host.is_up and host.is_active(f"{unit}.service")]


@lab_test(tier="long", deadline_s=900)
def test_a_unit_goes_and_fails_over_to_its_devices(cluster: Cluster) -> None:
    bare, *equipped = cluster.hosts
    image = f"Image={give_podman(cluster).push('plain:1', Image('plain'))}"
    describe_gpu(bare)  # A stale file, as a driver's update leaves it.
    for host in equipped:
        plug_in(host)
        plug_in(host, "/dev/gpu0")
        describe_gpu(host)
    write_quadlet(bare, "site/stick.container", image, f"AddDevice={STICK}:/dev/stick", *FAST)
    write_quadlet(bare, "site/gpu.container", image, f"AddDevice={GPU}", *FAST, "MachineOf=link.service")
    write_quadlet(bare, "site/link.container", image, *FAST, "MachineOf=stick.service")
    write_quadlet(bare, "site/each.container", image, f"AddDevice={STICK}", *FAST, "Global=yes")
    assert "0 of 3" not in ctl(cluster, "plan", "/root/site/stick.container")
    ctl(cluster, "apply", "/root/site")
    [first] = hosts_of(cluster, "stick")
    [second] = [host for host in equipped if host is not first]
    assert hosts_of(cluster, "gpu") == [first] and hosts_of(cluster, "each") == equipped
    assert inside(first, "gpu.service", "head -c 3 /dev/gpu0 | wc -c").strip() == "3"
    assert f"the machine lacks the device {STICK}" in ctl(cluster, "explain", "stick")
    assert f"the machine lacks the device {GPU}" in ctl(cluster, "explain", "gpu")
    assert second.name in ctl(cluster, "plan", f"--lose={first.name}")
    assert "fail" not in ctl(cluster, "events")

    said = ctl(cluster, "apply", write_quadlet(bare, "late.container", image, "AddDevice=/dev/late", *FAST), status=1)
    assert "it needs the device /dev/late" in said, said
    plug_in(bare, "/dev/late")
    wait_until(lambda: hosts_of(cluster, "late") == [bare], 60, "the unit to follow its new device")

    # An update goes to its further device. One with a mistyped device stops nothing.
    pid = bare.main_pid("late.service")
    said = ctl(cluster, "apply", write_quadlet(bare, "late.container", image, "AddDevice=/dev/ltae", *FAST), status=1)
    assert "no machine has the device /dev/ltae" in said and bare.main_pid("late.service") == pid, said
    plug_in(second, "/dev/other")
    ctl(cluster, "apply", write_quadlet(bare, "late.container", image, "AddDevice=/dev/other", *FAST))
    assert hosts_of(cluster, "late") == [second]

    # A rollback returns to its device, by a command and by itself.
    ctl(cluster, "apply", write_quadlet(bare, "late.container", image, "AddDevice=/dev/late", "Label=a=b", *FAST))
    assert hosts_of(cluster, "late") == [bare]
    ctl(cluster, "rollback", "late")
    assert hosts_of(cluster, "late") == [second]
    ctl(cluster, "apply", write_quadlet(bare, "late.container", image, "AddDevice=/dev/late", "Exec=false", *FAST,
                                        "UpdateWatchSec=5s", "UpdateOnFailure=rollback"), status=1)
    wait_until(lambda: hosts_of(cluster, "late") == [second], 60, "the automatic rollback")

    # A driver leaves its directory without a device.
    for host in cluster.hosts:
        host.run(["mkdir", "/dev/cards"])
    plug_in(second, "/dev/cards/0")
    ctl(cluster, "apply", write_quadlet(bare, "card.container", image, "AddDevice=/dev/cards", *FAST))
    assert ctl(cluster, "explain", "card").count("the machine lacks the device /dev/cards") == 2

    pids = [first.main_pid(f"{unit}.service") for unit in ("stick", "each")]
    first.run(["rm", STICK])
    wait_until(lambda: ctl(cluster, "status", status=None), 90, "the problem", accept=lambda text: f"{STICK} is gone" in text)
    first.systemctl("restart", "fleetd.service")
    ctl(cluster, "apply", "/root/site")
    assert [first.main_pid(f"{unit}.service") for unit in ("stick", "each")] == pids
    plug_in(first)
    wait_until(lambda: "is gone" not in ctl(cluster, "status", status=None), 60, "the end of the problem")

    first.power_cut()
    wait_until(lambda: hosts_of(cluster, "stick") == hosts_of(cluster, "gpu") == [second], 180, "the failover")


@lab_test(tier="long", deadline_s=600)
def test_a_compose_service_and_its_mirror_get_the_gpu(cluster: Cluster) -> None:
    image = with_addresses(cluster).push("plain:1", Image("plain"))
    bare, *equipped = cluster.hosts
    for host in equipped:
        plug_in(host, "/dev/gpu0")
        describe_gpu(host)
    gpu = {"resources": {"reservations": {"devices": [{"driver": "nvidia", "count": 1, "capabilities": ["gpu"]}]}}}
    mirrored = {"x-fleet": {"MirrorIntervalSec": "10s"}}
    project = Project(cluster, "media", {
        "library": service(image, volumes=["films:/films"], **mirrored),
        "player": service(image, volumes=["films:/films:ro"], deploy=gpu),
    }, volumes={"films": {}})
    project.run("fleetctl apply compose.yaml", 0, "gets all GPUs")
    [home] = hosts_of(cluster, "media-player")
    assert home is not bare and hosts_of(cluster, "media-library") == [home]
    mirrors = wait_until(lambda: [host for host in cluster.hosts if host is not home and copies(host)], 120, "the mirror")
    assert bare not in mirrors
