# SPDX-License-Identifier: Apache-2.0
"""Applications that run under real Docker and Compose move by the commands that convert prints."""

from __future__ import annotations

import json
import re
import subprocess
import time
from typing import Any

from containers import Image, Registry, page
from docker import docker, give_docker
from fleet import Cluster
from lab import Host, wait_until
from real_applications import Application, Blog, Orders, real_image
from test_compose import run_in
from test_container_cluster import ctl, with_addresses
from testing import lab_test

TOPIC = "compose"


def shell(host: Host, script: str, code: int = 0) -> str:
    ran = host.run(["sh", "-c", f"exec 2>&1; set -a; . /etc/environment; cd /root; {script}"], input="", timeout=900, check=False)
    assert ran.returncode == code, f"{script}\n{ran.stdout}"
    return ran.stdout


def convert(old: Host, project: str, options: str = "") -> tuple[str, str]:
    """The messages, and the commands."""
    output = shell(old, f"rm -rf units/{project}; fleetctl convert {options} {project}/compose.yaml units/{project}")
    messages, _, commands = output.partition("run:\n")
    return messages, commands


def move(old: Host, registry: Registry, project: str) -> str:
    """The registry is down from "docker stop" on. Returns all output."""
    messages, commands = convert(old, project)
    before, after = re.split(r"&&\n(?=  docker (?:update|stop))", commands)
    output = messages + shell(old, before)
    registry.stop()
    try:
        return output + shell(old, after)
    finally:
        registry.start()


def give_access(cluster: Cluster, old: Host) -> None:
    """The old host is no member, and reaches the first one's socket."""
    first = cluster.hosts[0]
    first.run(["systemd-run", "socat", f"TCP-LISTEN:7000,bind={first.ip},fork", "UNIX-CONNECT:/run/fleet.sock"])
    old.run(["systemd-run", "socat", "UNIX-LISTEN:/run/cluster.sock,fork", f"TCP:{first.ip}:7000"])
    old.install(cluster.build / "fleetctl/fleetctl", "/usr/bin/fleetctl")
    old.write("/etc/environment", "FLEETCTL_ENDPOINT=unix:///run/cluster.sock\n")
    wait_until(lambda: shell(old, "fleetctl list-machines"), 30, "the way to the cluster")


def move_with_data(cluster: Cluster, registry: Registry, application: Application) -> None:
    old = application.host
    output = move(old, registry, application.name)
    assert "s3cret" not in output and f"Unit {application.name}-db.service will run on node" in output, output
    shell(old, "! grep -r s3cret units")
    assert not docker(old, "compose", "-f", application.file, "ps", "-q")
    if old not in cluster.hosts:
        application.url = "http://" + re.findall(r"The new address of \S+ is (\S+),", output)[-1]
    application.check()
    application.add("new")
    application.check()


def check_redis(cluster: Cluster, orders: Orders) -> None:
    """It has the old image and its own user, and saves its keys at a stop."""
    assert run_in(cluster, "orders-redis", "cat /www/index.html /proc/1/comm; stat -c %U /proc/1") == "1\nredis-server\nredis"
    assert "remove FirstImage=" in shell(orders.host, "fleetctl apply --pull units/orders")
    assert "orders-redis.service is unchanged" in shell(orders.host, "fleetctl apply units/orders")
    assert run_in(cluster, "orders-redis", "cat /www/index.html") == "2"
    orders.check()


def move_both(cluster: Cluster, old: Host) -> None:
    registry = with_addresses(cluster)
    blog, orders = Blog(old, registry), Orders(old, registry)
    give_docker(old)
    for application in (blog, orders):
        application.up()
        application.add("old")
    docker(old, "pull", registry.push("redis:latest", real_image("redis", "2")))
    for application in (blog, orders):
        move_with_data(cluster, registry, application)
    check_redis(cluster, orders)
    wait_until(lambda: shell(old, "fleetctl status orders-rabbitmq"), 30, "no warning of the unused ports",
               accept=lambda status: "leads nowhere" not in status)
    assert "may be older than the data" in shell(old, "fleetctl destroy orders-redis && fleetctl apply units/orders", 1)


@lab_test(tier="long", hosts=3, spare=1, deadline_s=1800)
def test_real_applications_move_to_other_hosts(cluster: Cluster) -> None:
    give_access(cluster, cluster.lab.hosts[-1])
    move_both(cluster, cluster.lab.hosts[-1])


@lab_test(tier="long", hosts=1, deadline_s=1800)
def test_real_applications_move_in_place(cluster: Cluster) -> None:
    move_both(cluster, cluster.hosts[0])


def compose_up(old: Host, project: str, services: dict[str, Any], **more: Any) -> None:
    old.write(f"/root/{project}/compose.yaml", json.dumps({"services": services, **more}))
    docker(old, "compose", "-f", f"/root/{project}/compose.yaml", "up", "-d")


def refuse_obstacles(cluster: Cluster, registry: Registry, old: Host) -> None:
    [new] = cluster.hosts
    old.write("/srv/ann/data/index.html", "rows")
    old.write("/srv/ann/data/large", "x" * 2_000_000)
    compose_up(old, "site", {"web": {"image": registry.push("box:1", Image("box")), "ports": ["81:8080"],
                                     "volumes": ["/srv/ann/data:/www"]}})
    new.run(["install", "-d", "-o", "daemon", "/srv/ann"])
    new.write("/root/rival.container", f"[Container]\nImage={registry.push('rival:1', Image(''))}\nPublishPort=81:8080\n")
    for make, remove, options, reason in (
            (f"systemctl stop {registry.UNIT}", f"systemctl start {registry.UNIT}", "", "cannot pull"),
            ("fleetctl load rival.container", "fleetctl destroy rival", "", "would have no machine"),
            ("runuser -u daemon -- ln -s /etc/marker.d /srv/ann/data", "rm /srv/ann/data", "", "is a link that a user"),
            ("mkdir -p /srv/ann/data/own", "rm -r /srv/ann/data", "", "it has files"),
            ("mount -t tmpfs -o size=1M none /srv/ann", "umount /srv/ann", "", "are free"),
            ("systemd-run -u other busybox httpd -f -p 81", "systemctl stop other", "", "which a program on node1 uses"),
            ("true", "true", "--publish=web=http://site.test", "no proxy would serve")):
        shell(new, make)
        assert reason in (said := shell(old, convert(old, "site", options)[1], 1)), said
        assert page(new, f"{old.ip}:81") == "rows", reason
        assert "site-web" not in shell(new, "fleetctl list-unit-files; fleetctl list-data"), reason
        shell(new, remove)
    for line, reason in (("Secret=absent", "unknown credential"), ("AddDevice=/dev/absent:/dev/a", "the device /dev/absent"),
                         ("Volume=/etc/absent:/a:ro", "/etc/absent, which node1")):
        commands = convert(old, "site")[1]
        old.write("/root/units/site/site-web.container.d/more.conf", f"[Container]\n{line}\n")
        assert reason in (said := shell(old, commands, 1)), said
    assert f"{new.ip}:81" in move(old, registry, "site")
    wait_until(lambda: page(old, f"{new.ip}:81") == "rows", 30, "the site")


@lab_test(tier="long", hosts=2, spare=1, deadline_s=900)
def test_no_obstacle_stops_the_old_site(cluster: Cluster) -> None:
    old = cluster.lab.hosts[-1]
    give_docker(old)
    give_access(cluster, old)
    refuse_obstacles(cluster, with_addresses(cluster), old)


def move_neighbours(cluster: Cluster, registry: Registry, old: Host) -> None:
    image = registry.push("two:1", Image("box", config={"ExposedPorts": {"8080/tcp": {}, "8443/tcp": {}}}))
    old.write("/root/app/Dockerfile", f"FROM {image}\nCOPY page /www/index.html\n")
    old.write("/root/app/page", "by hand")
    docker(old, "build", "-t", "myapp", "/root/app")
    compose_up(old, "app", {
        "web": {"image": "myapp", "pull_policy": "never", "restart": "always", "ports": ["82:8080"], "volumes": ["/state"],
                "healthcheck": {"test": ["CMD", "curl", "localhost"], "interval": "2s", "retries": 1},
                "depends_on": {"seed": {"condition": "service_completed_successfully"}}},
        "seed": {"image": image, "command": "true"},
        "worker": {"image": image, "command": "sleep 9999", "stop_signal": "SIGKILL", "deploy": {"replicas": 2}}})
    old.write("/root/edge/data/targets", "web")
    compose_up(old, "edge", {"tunnel": {"image": image, "volumes": ["./data:/data"]}},
               networks={"default": {"name": "app_default", "external": True}})
    wait_until(lambda: "unhealthy" in docker(old, "ps"), 60, "the check to fail")
    said, commands = convert(old, "edge")
    said += shell(old, f"sed -i 's/^#Mirror.*/MirrorIntervalSec=1h/' units/edge/* && {commands}")
    assert "also convert and move" in said, said
    for host in cluster.hosts:  # The mirror's first copy has the imported data.
        assert shell(host, "find /var/lib/containers/storage/volumes -name targets"), said
    assert "healthcheck of web is left out" in (said := move(old, registry, "app")), said
    assert not re.search("(8443|worker).* leads nowhere", said), said
    wait_until(lambda: page(cluster.hosts[0], f"{old.ip}:82") == "by hand", 30, "the old address")
    for client, name in (("edge-tunnel", "web"), ("edge-tunnel", "app-web-1"), ("app-web", "web")):
        wait_until(lambda: run_in(cluster, client, f"wget -qO- -T 5 {name}:8080") == "by hand", 30, name)
    assert f"MachineID={old.machine_id}" in old.read("/root/units/app/app-web.container")


@lab_test(tier="long", hosts=2, deadline_s=900)
def test_containers_keep_their_image_address_and_neighbours(cluster: Cluster) -> None:
    give_docker(cluster.hosts[1])
    move_neighbours(cluster, with_addresses(cluster), cluster.hosts[1])


@lab_test(tier="long", hosts=1, deadline_s=300)
def test_import_follows_only_the_links_of_root(cluster: Cluster) -> None:
    [host] = cluster.hosts
    image = with_addresses(cluster).push("box:1", Image(""))
    host.write("/root/old/a", "rows")
    shell(host, "mkdir /etc/marker.d; install -d -o daemon /home/ann; ln -s ../mnt/disk /srv/moved; cd /home/ann; "
                "runuser -u daemon -- sh -ec 'for name in link .fleet-import-beside; do ln -s /etc/marker.d $name; done'")

    def bring(path: str, source: str) -> subprocess.CompletedProcess[str]:
        host.write("/root/links/links.container", f"[Container]\nImage={image}\nVolume={path}:/a\n[X-Fleet]\nSticky=yes\n")
        return ctl(cluster, "import", "/root/links", f"{path}={source}", check=False)

    for name, source in (("link", "/root/old"), ("link/below", "/root/old"), ("link/file", "/root/old/a"), ("link/empty", ""),
                         ("beside", "/root/old")):
        refused = bring(f"/home/ann/{name}", source)
        assert refused.returncode == 1 and "remove it" in refused.stderr and not shell(host, "ls -A /etc/marker.d"), refused
    for path, source, result in (("/srv/moved", "/root/old", "/mnt/disk/a"), ("/home/ann/file", "/root/old/a", "/home/ann/file")):
        assert (done := bring(path, source)).returncode == 0 and host.read(result) == "rows", done


def survive_a_power_cut(cluster: Cluster, application: Application) -> None:
    host, web = application.host, f"{application.name}-web.service"
    [home] = cluster.where_truly(web)
    application.url = f"http://{home.ip}:{application.port}"
    application.words = []
    application.install()
    application.add("new")
    if isinstance(application, Orders):
        shell(host, "fleetctl exec orders-redis sh -c 'redis-cli -a $SECRET_REDIS_PASSWORD save'")
    written = time.monotonic()
    wait_until(lambda: json.loads(shell(host, "fleetctl list-mirrors -o json")), 300, "a round with the new data",
               accept=lambda mirrors: all(mirror["hasCopy"] and mirror["ageSeconds"] + 5 < time.monotonic() - written
                                          for mirror in mirrors if mirror["unit"].startswith(application.name)))
    home.power_cut()
    [heir] = wait_until(lambda: cluster.where_truly(web), 600, "the failover")
    application.url = f"http://{heir.ip}:{application.port}"
    application.check()
    shell(host, f"fleetctl diff {application.file}")


def run_under_both(cluster: Cluster, application: Application) -> None:
    host = application.host
    keys = "MirrorIntervalSec: 20s, FailoverMaxLossSec: 10min, FailoverDelaySec: 5s, MachineOf: db"
    give_docker(host)
    shell(host, f"sed -i '/^    image:/a\\    x-fleet: {{{keys}}}' {application.file}")
    application.up()
    application.add("old")
    application.check()
    docker(host, "compose", "-f", application.file, "down")
    shell(host, f"rm -rf {application.name}/uploads; fleetctl cordon {host.name}")
    shell(host, f"fleetctl apply --deadline=10min {application.file}")
    survive_a_power_cut(cluster, application)


@lab_test(tier="long", hosts=3, deadline_s=1800)
def test_orders_run_from_their_file_and_survive(cluster: Cluster) -> None:
    run_under_both(cluster, Orders(cluster.hosts[0], with_addresses(cluster)))


@lab_test(tier="long", hosts=3, deadline_s=1800)
def test_a_blog_runs_from_its_file_and_survives(cluster: Cluster) -> None:
    run_under_both(cluster, Blog(cluster.hosts[0], with_addresses(cluster)))


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_an_imported_application_changes_to_its_compose_file(cluster: Cluster) -> None:
    old, registry = cluster.hosts[0], with_addresses(cluster)
    give_docker(old)
    image = registry.push("store:1", Image("store", config={"Volumes": {"/own": {}}, "ExposedPorts": {"8080/tcp": {}}}))
    keys = {"image": image, "environment": {"PASSWORD": "${PASSWORD}"}, "x-fleet": {"UpdateWatchSec": "100ms"}}
    old.write("/root/wiki/.env", "PASSWORD=s3cret-one\n")
    compose_up(old, "wiki", {"web": keys, "db": keys | {"volumes": ["data:/data", "./pages:/pages"]}}, volumes={"data": {}})
    name = docker(old, "exec", "wiki-db-1", "sh", "-c", "hostname | tee /own/a /data/a /pages/a; chown 33 /pages")
    move(old, registry, "wiki")
    apply = "fleetctl apply wiki/compose.yaml"
    assert "use --force once" in shell(old, apply, 1)
    shell(old, "sed s,:/data,:/srv, wiki/compose.yaml >wiki/b.yaml")
    assert "no longer writes" in shell(old, "fleetctl apply --force wiki/b.yaml", 1)
    assert "podman volume rm" not in shell(old, f"rm wiki/.env; {apply} --force")
    assert shell(old, f"{apply} --regenerate").count("is unchanged") == 2
    seen = run_in(cluster, "wiki-db", "hostname; cat /own/a /data/a /pages/a; echo $PASSWORD")
    assert seen.split() == [name] * 4 + ["s3cret-one"]
    assert run_in(cluster, "wiki-web", "wget -qO- db:8080") == "store"
