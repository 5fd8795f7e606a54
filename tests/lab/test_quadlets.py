# SPDX-License-Identifier: Apache-2.0
"""Directories of Quadlet files with real Podman: the guestbook; pods and digests through rollbacks, moves and elections."""

from __future__ import annotations

import json
import subprocess

from containers import Image, give_podman, inside, podman, write_quadlet
from fleet import TOP, Cluster, install_names
from lab import Host, wait_until
from testing import lab_test

TOPIC = "containers"
SLEEPS = ("Exec=sleep 1000", "RunInit=yes")


def ctl(cluster: Cluster, *arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    return cluster.ctl(cluster.hosts[0], *arguments, check=check, timeout=240)


def host_of(cluster: Cluster, *units: str) -> Host:
    """The one host on which all these units run."""
    places = wait_until(lambda: [cluster.where_truly(unit) for unit in units], 40, f"{units} to run together",
                        accept=lambda places: len(places[0]) == 1 and all(hosts == places[0] for hosts in places))
    return places[0][0]


def served(cluster: Cluster, unit: str) -> str:
    return inside(host_of(cluster, unit), unit, "cat /www/index.html")


@lab_test(tier="long", hosts=3, deadline_s=400)
def test_the_guestbook_keeps_its_entries(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    image = give_podman(cluster).push("busybox:1", Image(""))
    source = TOP / "examples/guestbook"
    for path in source.rglob("*"):
        if path.is_file():
            one.write(f"/root/guestbook/{path.relative_to(source)}", path.read_text(), path.stat().st_mode & 0o777)
    one.write("/root/guestbook/container.d/lab.conf", f"[Container]\nImage={image}\n")  # The lab cannot reach Docker Hub.
    for host in cluster.hosts:
        install_names(host, cluster.build)

    def curl(*arguments: str) -> str:
        return one.run(["curl", "-sf", "-m", "20", *arguments, "http://guestbook.fleet.internal:8080/"], check=False).stdout

    ctl(cluster, "set", "service_network=10.96.0.0/16")
    said = ctl(cluster, "apply", "/root/guestbook").stderr
    assert "WARNING" not in said, said
    assert curl("-d", "Hello from the cluster") == "Guestbook\nHello from the cluster\n"

    script = "/root/guestbook/web/cgi-bin/index.cgi"
    store = host_of(cluster, "entries.service")
    pid = store.main_pid("entries.service")
    one.write(script, one.read(script).replace("Guestbook\\n", "Visitors\\n"), 0o755)
    ctl(cluster, "apply", "/root/guestbook")
    assert store.main_pid("entries.service") == pid
    ctl(cluster, "restart", "entries.container")
    wait_until(lambda: curl() == "Visitors\nHello from the cluster\n", 30, "the new front end with the old entry")
    assert ctl(cluster, "drain", store.name, check=False).returncode == 1 and store.is_active("entries.service")


@lab_test(tier="long", hosts=3, deadline_s=600)
def test_a_pod_is_scaled_rolled_back_and_moved_as_a_whole(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    registry = give_podman(cluster)
    first, second = registry.push("app:1", Image("one")), registry.push("app:2", Image("two"))
    write_quadlet(one, "shop/shop@.pod", "[X-Fleet]", "Replicas=1", "UpdateWatchSec=2s", "UpdateOnFailure=rollback")
    write_quadlet(one, "shop/side@.container", f"Image={first}", "Pod=shop@%i.pod", *SLEEPS)

    def apply(image: str, *lines: str) -> int:
        path = write_quadlet(one, "shop/app@.container", f"Image={image}", "Pod=shop@%i.pod", *lines)
        return ctl(cluster, "apply", path, check=False).returncode

    def pod(number: int) -> list[str]:
        return [f"{prefix}@{number}.service" for prefix in ("shop-pod", "app", "side")]

    def wait_served(number: int, text: str) -> None:
        wait_until(lambda: inside(host_of(cluster, *pod(number)), f"side@{number}.service", "wget -qO- localhost:8080") == text,
                   40, f"pod {number} to serve {text}")

    assert apply(first) == 0
    ctl(cluster, "scale", "shop@.pod=2")
    wait_served(2, "one")
    assert apply(second) == 0
    wait_served(2, "two")
    ctl(cluster, "rollback", "shop@.pod")
    wait_served(1, "one")

    # A container that fails takes the whole pod back, by the pod's option, and the other replica is not touched.
    other = host_of(cluster, *pod(2))
    pids = [other.main_pid(unit) for unit in pod(2)]
    assert apply(second, "Exec=false") == 1
    wait_served(1, "one")
    wait_until(lambda: ctl(cluster, "list-rollouts", "--no-legend", "--fields=state").stdout.split(), 60, "the rollbacks to end",
               accept=lambda states: set(states) <= {"done"})
    assert [other.main_pid(unit) for unit in pod(2)] == pids

    ctl(cluster, "drain", other.name)
    assert host_of(cluster, *pod(2)) is not other and podman(other, "pod", "ps", "-q") == ""
    wait_served(2, "one")
    ctl(cluster, "destroy", "shop@.pod")
    assert cluster.units(one) == [] and [podman(host, "ps", "-aq") for host in cluster.hosts] == ["", "", ""]


@lab_test(tier="long", hosts=1, deadline_s=240)
def test_a_missing_image_restarts_no_container_that_has_waited(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    image = give_podman(cluster).push("app:1", Image("one"))
    units = ("shop-pod.service", "app.service", "worker.service")

    def apply(app_image: str, on_failure: str) -> subprocess.CompletedProcess[str]:
        write_quadlet(one, "shop/shop.pod", "[X-Fleet]", "UpdateWatchSec=1s", f"UpdateOnFailure={on_failure}")
        write_quadlet(one, "shop/app.container", f"Image={app_image}", "Pod=shop.pod", *SLEEPS)
        write_quadlet(one, "shop/worker.container", f"Image={image}", f"Environment=APP={app_image}", *SLEEPS,
                      "[X-Fleet]", "UpdateWatchSec=1s", "MachineOf=shop-pod.service")
        return ctl(cluster, "apply", "/root/shop", check=False)

    first = apply(image, "pause")
    assert first.returncode == 0, first
    pids = [one.main_pid(unit) for unit in units]
    for on_failure in ("pause", "rollback"):
        failed = apply(image + "-missing", on_failure)
        assert failed.returncode == 1, failed
        if on_failure == "pause":
            assert "worker.service is rolled back, too" in ctl(cluster, "rollback", "app.container").stdout
        wait_until(lambda: ctl(cluster, "list-rollouts", "--no-legend", "--fields=state").stdout.split(), 30,
                   "the rollbacks to end", accept=lambda states: set(states) == {"done"})
        assert [one.main_pid(unit) for unit in units] == pids, failed
    assert ctl(cluster, "list-rollouts", "--no-legend", "--fields=revision").stdout.split() == ["5"] * 3


@lab_test(tier="long", hosts=3, deadline_s=400)
def test_a_volume_of_one_container_binds_its_pod(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    image = give_podman(cluster).push("app:1", Image("one"))
    write_quadlet(one, "shop/shop.pod", "ServiceName=store")
    write_quadlet(one, "shop/data@.volume", "VolumeName=%i")
    write_quadlet(one, "shop/db.container", f"Image={image}", "Pod=shop.pod", "Volume=data@%N-files.volume:/data")
    units = ("store.service", "db.service")
    ctl(cluster, "start", "/root/shop/shop.pod")
    home = host_of(cluster, *units)
    inside(home, "db.service", "echo kept >/data/file")
    assert podman(home, "volume", "ls", "-q") == "db-files"
    assert ctl(cluster, "drain", home.name, check=False).returncode == 1
    ctl(cluster, "unload", "shop.pod")
    assert not any(home.is_active(unit) for unit in units)
    ctl(cluster, "uncordon", home.name)
    ctl(cluster, "start", "shop.pod")
    assert host_of(cluster, *units) is home and inside(home, "db.service", "cat /data/file") == "kept"


@lab_test(tier="long", hosts=3, deadline_s=400)
def test_a_digest_outlives_edits_and_the_leader(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    registry = give_podman(cluster)
    images = [Image("one"), Image("two")]
    name = registry.push("web:latest", images[0])

    def write(*lines: str, replicas: int = 1) -> str:
        return write_quadlet(one, "web@.container", f"Image={name}", *lines, "[X-Fleet]", f"Replicas={replicas}",
                             "UpdateWatchSec=500ms")

    def pid() -> int:
        return host_of(cluster, "web@1.service").main_pid("web@1.service")

    ctl(cluster, "apply", write())
    registry.push("web:latest", images[1])
    leader = cluster.wait_leader()
    leader.systemctl("restart", "fleetd")
    cluster.wait_ready()
    before = pid()
    ctl(cluster, "apply", write(replicas=3))
    assert pid() == before and [served(cluster, f"web@{number}.service") for number in (1, 2, 3)] == ["one"] * 3
    path = write("Environment=A=1", replicas=2)
    ctl(cluster, "apply", path)
    assert pid() != before and served(cluster, "web@1.service") == "one"

    assert "would be restarted" in ctl(cluster, "apply", "--pull", "--dry-run", path).stdout
    ctl(cluster, "apply", "--pull", path)
    assert served(cluster, "web@2.service") == "two" and images[1].digest in ctl(cluster, "status", "web@1.container").stdout
    before = pid()
    for words in (["apply", "--pull"], ["apply"], ["diff"], ["start"]):
        assert "differs" not in ctl(cluster, *words, path).stderr and pid() == before
    history = json.loads(ctl(cluster, "history", "-o", "json", "web@.container").stdout)["revisions"]
    assert sorted(revision["imageDigest"] for revision in history) == sorted([images[0].digest] * 3 + [images[1].digest])

    registry.stop()
    assert ctl(cluster, "apply", "--pull", path, check=False).returncode == 1 and pid() == before
    ctl(cluster, "rollback", "web@.container")
    assert served(cluster, "web@1.service") == "one"
