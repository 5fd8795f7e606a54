# SPDX-License-Identifier: Apache-2.0
"""What fleet learns from Podman about a container: its name, ports, stop time, digest and architecture."""

from __future__ import annotations

import subprocess
from functools import cache

from containers import ARCHITECTURE, Image, Registry, give_podman, inside, page, podman, write_quadlet
from fleet import Cluster
from lab import wait_until
from testing import Needs, lab_test

TOPIC = "containers"
SHARED = True
NEEDS = Needs(hosts=1)


@cache
def registry_of(cluster: Cluster) -> Registry:
    registry = give_podman(cluster)
    registry.push("plain:1", Image("plain"))
    return registry


def write(cluster: Cluster, name: str, *lines: str, image: str = "plain:1", watch: str = "100ms") -> str:
    return write_quadlet(cluster.hosts[0], f"{name}.container", f"Image={registry_of(cluster).address}/{image}", *lines,
                         "[X-Fleet]", f"UpdateWatchSec={watch}")


def ctl(cluster: Cluster, *arguments: str, status: int = 0) -> str:
    done: subprocess.CompletedProcess[str] = cluster.ctl(cluster.hosts[0], *arguments, check=False, timeout=90)
    assert done.returncode == status, done
    return done.stdout + done.stderr


@lab_test(tier="long", deadline_s=180)
def test_a_name_has_one_owner(cluster: Cluster) -> None:
    [host] = cluster.hosts
    first = write(cluster, "names/a", "ContainerName=same")
    ctl(cluster, "apply", "/root/names")
    pid = host.main_pid("a.service")
    assert "a.service has the name same" in ctl(cluster, "apply", write(cluster, "b", "PodmanArgs=--name same"), status=1)
    assert host.main_pid("a.service") == pid
    ctl(cluster, "destroy", "b.service")
    host.run(["mv", first, "/root/names/c.container"])
    ctl(cluster, "apply", "--prune", "/root/names")
    assert host.is_active("c.service")
    ctl(cluster, "destroy", "c.service")
    host.write("/root/name.env", "NAME=am\n")
    ctl(cluster, "apply", write(cluster, "d", "ContainerName=s${NAME}e", "[Service]", "EnvironmentFile=/root/name.env"))
    assert "d.service has the name same" in ctl(cluster, "apply", "/root/names", status=1)
    assert host.is_active("d.service")
    ctl(cluster, "destroy", "c.service", "d.service")


@lab_test(tier="long", deadline_s=180)
def test_a_run_spares_a_container_of_its_name(cluster: Cluster) -> None:
    [host] = cluster.hosts
    for unit, command in (("long", "sleep 999"), ("short", "true")):
        write(cluster, f"runs/{unit}", "ContainerName=task", f"Exec={command}", "StopTimeout=0", "[Service]", "Type=oneshot",
              "TimeoutStopSec=5")
        host.write(f"/root/runs/{unit}.timer", "[Timer]\nOnActiveSec=1h\n")
    ctl(cluster, "apply", "/root/runs")
    podman(host, "create", "--name=task", f"{registry_of(cluster).address}/plain:1")  # As a power cut leaves it.
    host.systemctl("start", "--no-block", "long.service")
    first = wait_until(lambda: podman(host, "ps", "-q", "--filter=name=task"), 30, "the first run")
    assert host.run(["systemctl", "start", "short.service"], check=False).returncode != 0
    variable = write(cluster, "variable", "ContainerName=${NAME}", "[Service]", "Environment=NAME=task")
    assert "already in use" in ctl(cluster, "apply", variable, status=1)
    ctl(cluster, "stop", "variable.service")
    assert podman(host, "ps", "-q", "--filter=name=task") == first
    host.systemctl("stop", "long.service")
    host.systemctl("start", "short.service")
    ctl(cluster, "start", "variable.service")
    ctl(cluster, "destroy", "variable", "long.timer", "long", "short.timer", "short")


@lab_test(tier="long", deadline_s=180)
def test_a_container_gets_its_own_port_and_a_secret_by_source(cluster: Cluster) -> None:
    [host] = cluster.hosts
    cluster.ctl(host, "set-credential", "db", input="sesame")
    ctl(cluster, "apply", write(cluster, "port", "Exec=httpd -f -p ${PORT} -h /www", "StopTimeout=0",
                                "Secret=type=env,source=db,target=PASSWORD", "[X-Fleet]", "Announce=8080", "DynamicPort=yes"))
    port = podman(host, "port", "systemd-port", "8080").split(":")[-1]
    wait_until(lambda: page(host, f"{host.ip}:{port}") == "plain", 10, "the container to answer")
    assert inside(host, "port.service", "echo $PASSWORD") == "sesame"
    ctl(cluster, "destroy", "port.service")


@lab_test(tier="long", deadline_s=180)
def test_a_stop_takes_its_time_and_is_no_failure(cluster: Cluster) -> None:
    [host] = cluster.hosts
    host.write("/etc/systemd/system/alarm.service", "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n")
    ctl(cluster, "apply", write(cluster, "slow", """Exec=sh -c 'trap "sleep 11; echo saved; exit 143" TERM; sleep 999 & wait'""",
                                "[Service]", "TimeoutStopSec=60", "[Unit]", "OnFailure=alarm.service"))
    ctl(cluster, "stop", "slow.service")
    wait_until(lambda: ": saved" in host.journal("slow.service"), 5, "the container's last line")
    ctl(cluster, "start", "slow.service")
    assert not host.is_active("alarm.service")
    podman(host, "kill", "systemd-slow")
    wait_until(lambda: host.is_active("alarm.service"), 30, "the alarm")
    ctl(cluster, "destroy", "slow.service")


@lab_test(tier="long", deadline_s=180)
def test_each_run_has_its_network_and_archive(cluster: Cluster) -> None:
    [host] = cluster.hosts
    write_quadlet(host, "cron/app.network")
    Image("job").write_archive(host, "/root/cron/job.tar")
    write(cluster, "cron/job", "Image=oci-archive:./job.tar", "Network=app.network", "Exec=echo rows",
          "[Service]", "Type=oneshot", "StandardOutput=append:/run/dump", "StandardError=journal")
    host.write("/root/cron/job.timer", "[Timer]\nOnActiveSec=1h\n")
    ctl(cluster, "apply", "/root/cron")
    assert "systemd-app" in podman(host, "system", "prune", "--all", "--force")
    host.systemctl("start", "job.service")
    assert host.read("/run/dump") == "rows\n", host.read("/run/dump")
    assert podman(host, "network", "inspect", "-f", "{{.Options.isolate}}", "systemd-app") == "false"
    ctl(cluster, "destroy", "job.timer", "job.service")


@lab_test(tier="long", deadline_s=300)
def test_only_a_bridge_of_fleet_lets_data_return_by_itself(cluster: Cluster) -> None:
    [host] = cluster.hosts
    registry_of(cluster)
    podman(host, "network", "create", "shared")
    for name, lines, leak in (("own", ["Driver=bridge"], ""),
                              ("taken", ["NetworkName=shared"], "is in the network of taken.network"),
                              ("lan", ["Driver=macvlan", "Options=parent=eth0", "Subnet=192.0.2.0/24"],
                               "is in the network of lan.network"),
                              ("joined", ["NetworkName=front"], "with proxy.service of another application")):
        write_quadlet(host, f"{name}/{name}.network", *lines)
        options = (f"Network={name}.network", f"Volume={name}:/data")
        write(cluster, f"{name}/{name}-web", *options, "[X-Fleet]", "RollbackWithState=yes")
        ctl(cluster, "apply", f"/root/{name}")
        if name == "joined":
            write(cluster, "proxy/proxy", "Network=front")
            ctl(cluster, "apply", "/root/proxy")
            inside(host, "proxy.service", "wget -qO- http://127.0.0.1:8080")  # One that has sent nothing is no leak.
        write(cluster, f"{name}/{name}-web", *options, "Entrypoint=/bin/false", "[X-Fleet]", "RollbackWithState=yes", watch="3s")
        output = ctl(cluster, "apply", f"/root/{name}", status=1)
        assert ("no write is lost" in output) == (leak == "") and leak in output, output
        ctl(cluster, "destroy", f"{name}/")
    ctl(cluster, "destroy", "proxy/")


@lab_test(tier="long", deadline_s=240)
def test_the_digest_follows_the_tag_between_lists(cluster: Cluster) -> None:
    registry, image = registry_of(cluster), Image("moving")
    path = write(cluster, "moving", image="moving:1")
    for other in ("", "one", "two", ""):
        registry.push("moving:1", image)
        digest = registry.push_index("moving:1", image, Image(other, architecture="s390x"))[1] if other else image.digest
        ctl(cluster, "apply", "--pull", path)
        assert f"/moving@{digest}" in cluster.hosts[0].read("/run/fleet/units/moving.service"), other
    ctl(cluster, "destroy", "moving.service")


@lab_test(tier="long", deadline_s=180)
def test_a_foreign_image_stops_nothing(cluster: Cluster) -> None:
    [host] = cluster.hosts
    registry_of(cluster).push("foreign:1", Image("foreign", architecture="s390x"))
    ctl(cluster, "apply", write(cluster, "arch"))
    pid = host.main_pid("arch.service")
    said = ctl(cluster, "apply", write(cluster, "arch", image="foreign:1"), status=1)
    assert f"is for s390x, but this machine is {ARCHITECTURE}" in said and host.main_pid("arch.service") == pid, said
    ctl(cluster, "apply", write(cluster, "arch", "PodmanArgs=--arch s390x", "[X-Fleet]", f"MachineMetadata=arch={ARCHITECTURE}",
                                image="foreign:1"))
    ctl(cluster, "destroy", "arch.service")


@lab_test(tier="long", deadline_s=180)
def test_a_failed_pull_names_the_remedy(cluster: Cluster) -> None:
    [host], registry, image = cluster.hosts, registry_of(cluster), Image("gone")
    assert "Pull=never" in ctl(cluster, "apply", write(cluster, "gone", image="gone:typo"), status=1)
    registry.push("gone:1", image)
    ctl(cluster, "apply", write(cluster, "gone", image="gone:1"))
    ctl(cluster, "stop", "gone.service")
    host.run(["rm", "-r", f"{Registry.STORE}/docker/registry/v2/repositories/gone"])
    podman(host, "rmi", "--force", image.id)
    said = ctl(cluster, "start", "gone.service", status=1)
    assert "pinned" in said and said.index("apply --pull") < said.index("cannot pull"), said
    ctl(cluster, "destroy", "gone.service")


@lab_test(tier="long", deadline_s=180)
def test_apply_warns_of_a_network_that_stays_as_it_was(cluster: Cluster) -> None:
    write(cluster, "net/user", "Network=back.network")
    write_quadlet(cluster.hosts[0], "net/back.network")
    assert "another version" not in ctl(cluster, "apply", "/root/net")
    write_quadlet(cluster.hosts[0], "net/back.network", "Subnet=10.123.0.0/24")
    assert "another version of back.network" in ctl(cluster, "apply", "/root/net")
    ctl(cluster, "destroy", "user.service")


@lab_test(tier="long", deadline_s=180)
def test_apply_warns_of_a_volume_with_other_options(cluster: Cluster) -> None:
    [host] = cluster.hosts
    write(cluster, "vol/mounter", "Volume=bare.volume:/a", "Volume=same.volume:/b")
    podman(host, "volume", "create", "systemd-bare")
    podman(host, "volume", "create", "--opt=device=/root/vol", "--opt=type=none", "--opt=o=bind", "systemd-same")
    for name in ("bare", "same"):
        write_quadlet(host, f"vol/{name}.volume", "Device=/root/vol", "Type=none", "Options=bind")
    for said in (ctl(cluster, "apply", "/root/vol"), ctl(cluster, "status", "mounter.service")):
        assert "version of bare.volume" in said and "version of same.volume" not in said, said
    ctl(cluster, "destroy", "mounter.service")
