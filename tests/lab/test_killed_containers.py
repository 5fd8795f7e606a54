# SPDX-License-Identifier: Apache-2.0
"""A container that is killed together with its "podman rm" leaves nothing in Podman."""

from __future__ import annotations

from containers import Image, give_podman, inside, page, podman, write_quadlet
from fleet import Cluster, helpers_directory
from lab import Host, wait_until
from test_mirrors import AUTOMATIC, copies, problem, wait_rounds
from test_moves import DB, ctl, sh
from testing import lab_test

TOPIC = "containers"
VOLUMES = "var/lib/containers/storage/volumes"
BECOME_MIRROR = "15"  # protocol/move_task.h
UNITS = (DB, "named.service", "box-pod.service", "member.service")
# While the file exists, the lease keeper kills the unit before its "podman rm" can begin.
SLOW = "/bin/sh -c 'test ! -e /run/slow || sleep 100'"
SLOW_STOP = ("[Service]", f"ExecStop={SLOW}", f"ExecStopPost={SLOW}", "TimeoutStopSec=8")


def wait_containers(host: Host, *names: str) -> None:
    wait_until(lambda: sorted(podman(host, "ps", "-a", "--format={{.Names}}").split()), 60, f"only {names} in Podman",
               accept=sorted(names).__eq__)


def wait_killed(host: Host, *units: str) -> None:
    wait_until(lambda: set(host.run(["systemctl", "is-active", *units], check=False).stdout.split()), 90,
               "the units to be killed", accept=lambda states: states <= {"failed", "inactive"})
    sh(host, "rm /run/slow")


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_a_killed_container_starts_again_and_fails_over(cluster: Cluster) -> None:
    first = cluster.hosts[0]
    image = give_podman(cluster, hosts=cluster.hosts[1:]).push("db:1", Image("db"))
    stubborn = (f"Image={image}", "Exec=httpd -f -p 8080 -h /www", "StopTimeout=1")  # It ignores SIGTERM.
    db = (*stubborn, "Volume=a:/a", "Volume=b:/b", "PublishPort=8123:8080", *SLOW_STOP, "[X-Fleet]", "UpdateWatchSec=1")
    tied = (*SLOW_STOP, "[X-Fleet]", f"MachineOf={DB}", "OnDisconnect=stop", "UpdateWatchSec=1")
    ctl(cluster, "apply", write_quadlet(first, "db.container", *db, "OnDisconnect=stop"))
    write_quadlet(first, "more/named.container", *stubborn, "ContainerName=on-%H", *tied)
    write_quadlet(first, "more/box.pod", *tied)
    write_quadlet(first, "more/member.container", *stubborn, "Pod=box.pod", *SLOW_STOP)
    ctl(cluster, "apply", "/root/more/")
    [home] = cluster.wait_active(DB)
    inside(home, DB, "echo one >/a/row; echo two >/b/row")
    podman(home, "create", "--name=systemd-db-own", "--label", f"PODMAN_SYSTEMD_UNIT={DB}", "-v", "a:/a", image)

    # The units start again in place, also if fleetd has missed their end.
    sh(home, "touch /run/slow; systemctl stop fleetd.service")
    wait_killed(home, *UNITS)
    assert {"systemd-db", f"on-{home.name}", "systemd-member"} <= set(podman(home, "ps", "--format={{.Names}}").split())
    home.systemctl("start", "fleetd.service")
    wait_until(lambda: [unit for unit in UNITS if not home.is_active(unit)], 90, "the units to start",
               accept=lambda down: not down)
    wait_until(lambda: page(first, f"{home.ip}:8123") == "db", 30, "the port to lead to the new container")
    for unit in UNITS[:-1]:  # The member may go with its pod.
        assert "removed what it had left" in sh(home, 'journalctl -u fleetd | grep -F "$0"', unit), unit

    # A unit that fails because a stranger has its name does not remove the stranger.
    ctl(cluster, "stop", "named.service")
    podman(home, "run", "-d", f"--name=on-{home.name}", image)
    ctl(cluster, "start", "named.service", status=1)
    ctl(cluster, "destroy", "/root/more/")
    wait_until(lambda: not (home.root / "run/fleet/units/named.service").exists(), 60, "the unit to be removed")
    strangers = ("systemd-db-own", f"on-{home.name}")
    wait_containers(home, "systemd-db", *strangers)

    ctl(cluster, "apply", write_quadlet(first, "db.container", *db, "MirrorIntervalSec=5s", *AUTOMATIC))
    mirror = wait_rounds(cluster, 1)
    sh(home, "touch /run/slow")
    home.cut()
    wait_killed(home, DB)
    wait_containers(home, *strangers)
    assert not (home.root / "run/db.cid").exists() and "8123" not in sh(home, "nft list ruleset")
    wait_until(lambda: mirror.is_active(DB), 120, "the failover")
    inside(mirror, DB, "echo three >>/a/row")

    # The user's container keeps the volume "a".
    home.mend()
    wait_until(lambda: problem(cluster, "old-data-kept"), 120, "the warning")
    assert wait_rounds(cluster, 2, besides=mirror) is home
    assert sorted(path.read_text() for path in home.root.glob(f"{VOLUMES}/.fleet-move-*/old/row")) == ["one\n", "two\n"]
    assert not list((home.root / VOLUMES / "a/_data").iterdir())
    assert "The volume a stays" in sh(home, "journalctl -t fleet-move")
    ctl(cluster, "move", DB, home.name)
    assert inside(home, DB, "cat /a/row /b/row").split() == ["one", "three", "two"]

    # A planned move makes the old home's data the mirror's copy. A repetition of that task keeps the copy.
    wait_rounds(cluster, 1, besides=home)
    ctl(cluster, "move", DB, mirror.name)
    assert wait_rounds(cluster, 0, besides=mirror) is home
    mirror.power_cut()
    mirror_id = copies(home)[0].rpartition("-")[2]
    home.run([f"{helpers_directory(cluster.build)}/fleet-move", BECOME_MIRROR, "1", "0", f"--mirror={mirror_id}",
              "volume:a", "volume:b"])
    assert home.read(f"/{VOLUMES}/.fleet-move-{mirror_id}-a/0/row").split() == ["one", "three"]
    wait_containers(home, *strangers)


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_a_killed_surge_copy_and_a_container_of_unknown_name_are_removed(cluster: Cluster) -> None:
    first, host = cluster.hosts
    image = give_podman(cluster, hosts=[host]).push("web:1", Image("web"))
    web = (f"Image={image}", "Exec=httpd -f -p 8080 -h /www", "StopTimeout=1", *SLOW_STOP,
           "[X-Fleet]", "Announce=8080", "DynamicPort=yes", "OnDisconnect=stop")
    surging = ("Volume=a:/a", *web, "SharedState=yes", "UpdateOrder=start-first")
    ctl(cluster, "apply", write_quadlet(first, "web.container", *surging, "UpdateWatchSec=1"),
        write_quadlet(first, "port.container", "ContainerName=at-${PORT}", *web, "UpdateWatchSec=1"))
    ctl(cluster, "apply", "--no-block", write_quadlet(first, "web.container", "Environment=A=1", *surging, "UpdateWatchSec=120"))
    wait_until(lambda: host.is_active("fleetd-surge-web.service"), 60, "the surge copy")

    sh(host, "touch /run/slow")
    host.cut()
    wait_killed(host, "web.service", "port.service", "fleetd-surge-web.service")
    assert host.run(["pgrep", "-x", "httpd"], check=False).returncode == 1
    wait_containers(host)
    assert ":8080" not in sh(host, "nft list ruleset")  # No rule forwards a port to the containers.

    host.mend()
    wait_containers(host, "systemd-web", "at-8080")


@lab_test(tier="long", hosts=1, deadline_s=600)
def test_a_container_starts_after_a_power_cut_has_damaged_podmans_lists(cluster: Cluster) -> None:
    [host] = cluster.hosts
    image = give_podman(cluster).push("db:1", Image("db"))
    ctl(cluster, "apply", write_quadlet(host, "db.container", f"Image={image}", "Exec=httpd -f -p 8080 -h /www", "StopTimeout=1",
                                        "Volume=a:/a", "[X-Fleet]", "UpdateWatchSec=1"))
    inside(host, DB, "echo one >/a/row")
    lists = "/var/lib/containers/storage/*-*/volatile-{}.json"
    host.systemctl("restart", "fleetd.service")  # Undamaged lists stay.
    assert len(sh(host, f"ls {lists.format('*')}").split()) == 2

    kept_container = sh(host, f"podman create {image}").strip()
    zero = "shred -n0 --zero --exact"
    for damage, damaged in ((zero, "containers"), ("truncate -s 50", "layers"), (zero, "*")):
        sh(host, f"{damage} {lists.format(damaged)}")
        assert host.run(["podman", "images"], check=False).returncode != 0
        host.power_cut()
        host.boot()
        wait_until(lambda: inside(host, DB, "cat /a/row"), 90, f"the container after damage to {damaged}",
                   accept=lambda text: text.strip() == "one")
        directories = sh(host, "ls -d /var/lib/containers/storage/*-containers/*/ | xargs -n1 basename").split()
        assert {*directories} == {kept_container, sh(host, "podman ps -q --no-trunc").strip()}, (damaged, directories)

    host.write("/etc/containers/storage.conf", '[storage]\n# graphroot = "/old"\n  graphroot = "/srv/a b"  # moved\n')
    texts = {"none": "[]", "one": '[{"names":["\u00e4"]}]', "indented": '[\n {"id":"a"}\n]\n',
             "cut": '[{"names":["a"]', "start": '\0\0"a"}]', "middle": '[{"id":\0\0"a"}]', "end": '[{"id":"\0\0'}
    for name, text in texts.items():
        host.write(f"/srv/a b/vfs-containers/volatile-{name}.json", text)
    host.systemctl("restart", "fleetd.service")
    kept = sh(host, "ls '/srv/a b/vfs-containers'").split()
    assert kept == [f"volatile-{name}.json" for name in ("indented", "none", "one")], kept
