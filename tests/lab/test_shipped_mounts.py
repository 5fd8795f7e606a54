# SPDX-License-Identifier: Apache-2.0
"""No mount lets a container change a file that is sent with its unit, or its owner. Other units share large files."""

from __future__ import annotations

from containers import BUSYBOX, Image, give_podman, inside, write_bytes, write_quadlet
from fleet import Cluster
from lab import Host, Lab
from test_versions import LEVEL_12, previous_build, switch
from testing import lab_test

TOPIC = "containers"
BIG = "0123456789" * 100_000
QUICK = "[X-Fleet]\nUpdateWatchSec=100ms"
MOUNTS = {
    "volume": ["User=1000", "Volume=./own:/c:ro,U"],
    "overlay": ["User=1000", "Volume=./own:/c:O,U"],
    "mount": ["User=1000", "Mount=type=bind,src=./own,dst=/c,ro,chown=true"],
    "argument": ["PodmanArgs=-v %Y/own:/c"],
    "flag": ["User=1000", "PodmanArgs=--mount=type=bind,src=%Y/own,dst=/c,U"],
    "device": ["Volume=./own:/d:ro", "Volume=bound.volume:/c"],
}


def write_sharer(host: Host) -> None:
    host.write("/root/app/own/big", BIG)
    host.write("/root/app/other.service", f"[Service]\nExecStart=/usr/bin/tail -f %Y/own/big\n{QUICK}\n")


def foreign_files(host: Host) -> list[str]:
    return host.run(f"find /var/lib/fleet-files ! -user root -o -name big ! -size {len(BIG)}c".split()).stdout.split()


@lab_test(tier="long", hosts=1, deadline_s=400)
def test_no_mount_changes_a_shipped_file(cluster: Cluster) -> None:
    [host] = cluster.hosts
    image = give_podman(cluster).push("web:1", Image("web"))
    write_sharer(host)
    cluster.ctl(host, "apply", "/root/app")
    write_quadlet(host, "app/bound.volume", "Device=%Y/own", "Type=none", "Options=bind")
    write_bytes(host, "/root/app/own/busybox", BUSYBOX.read_bytes())
    host.run(["chmod", "+x", "/root/app/own/busybox"])
    units = {name: [f"Image={image}", *lines] for name, lines in MOUNTS.items()}
    units["root"] = ["Rootfs=%Y/own", "Exec=/busybox sleep 999"]
    faults = []
    for name, lines in units.items():
        unit = write_quadlet(host, f"app/{name}.container", *lines, "StopTimeout=0", QUICK)
        applied = cluster.ctl(host, "start", unit, timeout=120)
        path = "/big" if name == "root" else "/c/big"
        seen = host.run(["podman", "exec", f"systemd-{name}", "/busybox" if name == "root" else "/bin/busybox", "sh", "-c",
                         f"read -n 10 x <{path}; echo $x; echo x >>{path}"], check=False)
        assert seen.stdout == "0123456789\n", (name, seen)
        if changed := foreign_files(host):
            faults.append(f"{name} has changed {len(changed)} files")
            host.run(["sh", "-c", f"cd /var/lib/fleet-files; chown -R root .; truncate -s {len(BIG)} */own/big"])
        if "so fleet runs it" not in applied.stderr:
            faults.append(f"{name} gets no warning")
    assert not faults, faults


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_a_stored_unit_is_corrected_at_its_next_start(lab: Lab) -> None:
    cluster = Cluster(lab)
    new, cluster.build = cluster.build, previous_build(LEVEL_12)
    cluster.start()
    [host] = cluster.hosts
    image = give_podman(cluster).push("web:1", Image("web"))
    write_sharer(host)
    lines = [f"Image={image}", *MOUNTS["volume"], "StopTimeout=0", QUICK]
    write_quadlet(host, "app/web.container", *lines)
    cluster.ctl(host, "apply", "/root/app", timeout=120)
    pid = host.main_pid("web.service")
    assert foreign_files(host)

    cluster.build = new
    switch(cluster, host, new)
    write_quadlet(host, "app/web.container", *lines, "[Unit]", "Description=new")
    cluster.ctl(host, "apply", "/root/app", timeout=120)
    assert host.main_pid("web.service") == pid and inside(host, "web.service", "wc -c </c/big") == str(len(BIG))

    cluster.ctl(host, "restart", "web", "other", timeout=120)
    assert inside(host, "web.service", "stat -c %u /c /c/big").split() == ["0", "0"]
    assert not [path for path in foreign_files(host) if "/.old-" not in path]
