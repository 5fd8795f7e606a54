# SPDX-License-Identifier: Apache-2.0
"""Applications beside each other: "apply --as", and the aliases of Needs=."""

from __future__ import annotations

import re

from containers import Image, give_podman, inside, write_quadlet
from fleet import TOP, Cluster, install_names
from lab import Host, Lab, wait_until
from pages import Reader, form
from test_recovery import restore
from test_shop import SHOP, Shop, copy_shop, set_up
from test_versions import LEVEL_10, previous_build, switch
from testing import lab_test
from witness import assert_stays, lives

TOPIC = "compose"
SHOP_UNITS = ("db.service", "db-password.service", "web@*")
SERVED = ("[X-Fleet]", "Announce=8080", "DynamicPort=yes")


def fetch(cluster: Cluster, service: str, *options: str) -> str:
    command = ["curl", "-sf", "-m", "20", *options, f"http://{service}.fleet.internal:8080/"]
    return cluster.hosts[0].run(command, check=False).stdout.strip()


@lab_test(tier="long", hosts=2, deadline_s=600)
def test_the_shop_its_copy_and_a_second_application(cluster: Cluster) -> None:
    shop = Shop(cluster)
    image = give_podman(cluster).push("busybox:1", Image(""))
    for host in cluster.hosts:
        set_up(host)
        install_names(host, cluster.build)
    copy_shop(shop.host)
    shop.edit("web@.service", "Replicas=3", "Replicas=1")
    source = TOP / "examples/guestbook"
    for path in source.rglob("*"):  # Its store is called db here.
        if path.is_file():
            text = path.read_text().replace("Needs=entries", "Needs=db").replace("ENTRIES_", "DB_")
            name = str(path.relative_to(source)).replace("entries.container", "db.container")
            shop.host.write(f"/root/book/{name}", text.replace("Replicas=3", "Replicas=1"), path.stat().st_mode & 0o777)
    shop.host.write("/root/book/container.d/lab.conf", f"[Container]\nImage={image}\n")
    shop.ctl("set", "service_network=10.96.0.0/16")
    shop.ctl("set-credential", "db-password", text="one")
    shop.ctl("apply", SHOP)
    production = lives(cluster.hosts, *SHOP_UNITS)
    assert len(production) == 3, production

    assert "staging-db-password" in shop.ctl("apply", "--as=staging", SHOP, status=1)
    shop.ctl("set-credential", "staging-db-password", text="two")
    shop.ctl("apply", "--as=staging", SHOP)
    assert "would replace staging-db.service of application staging" in shop.ctl("apply", "--as=staging", "/root/book", status=1)
    shop.ctl("apply", "--as=book", "/root/book")
    assert shop.ctl("list-applications", "--no-legend", "--fields=name").split() == ["book", "shop", "staging"]
    assert [fetch(cluster, name, "-X", "POST")[-3:] for name in ("web", "web", "staging-web")] == [": 1", ": 2", ": 1"]
    assert fetch(cluster, "book-guestbook", "-d", "Hello") == "Guestbook\nHello"
    assert {fetch(cluster, "http")[-3:] for _ in range(8)} == {": 2"}

    book, staging = lives(cluster.hosts, "book-*.service"), lives(cluster.hosts, "staging-*.service")
    for words in (["--as=staging", SHOP], ["--as=book", "/root/book/"], [SHOP]):
        shop.ctl("diff", "--prune", *words)
        shop.ctl("apply", "--prune", *words)
    assert lives(cluster.hosts, "staging-*.service") == staging
    shop.host.write(f"{SHOP}/staging/web.env", 'PAGE="Preview: {orders}"\n')
    assert "+PAGE" in shop.ctl("diff", "--as=staging", SHOP, status=1)
    shop.ctl("apply", "--as=staging", SHOP)
    shop.ctl("set-credential", "staging-db-password", text="three")
    wait_until(lambda: fetch(cluster, "staging-web") == "Preview: 1", 30, "the release of the copy")
    assert "/var/lib/staging-shop-db" in shop.ctl("destroy", "staging/")
    assert lives(cluster.hosts, *SHOP_UNITS, "book-*.service") == production | book
    assert fetch(cluster, "web") == "Welcome to the shop. Orders so far: 2"


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_containers_find_their_own_services_by_short_names(cluster: Cluster) -> None:
    one, two = cluster.hosts
    ctl = Shop(cluster).ctl
    two.run(["ip", "route", "add", "blackhole", "10.96.7.0/24"])
    image = give_podman(cluster).push("busybox:1", Image("web"))
    for host in cluster.hosts:
        install_names(host, cluster.build)
    write_quadlet(one, "app/db.container", f"Image={image}", "Secret=page,target=/www/index.html", "Network=own.network", *SERVED,
                  "Needs=-front:web_1 -absent")
    write_quadlet(one, "app/own.network")
    write_quadlet(one, "app/front.pod", "ServiceName=front", *SERVED, "Conflicts=db.service")
    write_quadlet(one, "app/web.container", f"Image={image}", "Pod=front.pod", "[X-Fleet]", "Needs=db:store.local")
    for prefix in ("", "qa-"):
        ctl("set-credential", f"{prefix}page", text=f"{prefix}data")
    write_quadlet(one, "plain/a.container", f"Image={image}", "[X-Fleet]", "Needs=db")
    on_terminal = one.run(["script", "-qec", "fleetctl apply /root/plain", "/dev/null"], check=False)
    assert on_terminal.returncode == 1 and "needs a service network" in on_terminal.stdout, on_terminal
    [setting] = wait_until(lambda: re.findall(r"fleetctl set (\S+)", ctl("apply", "/root/app", status=1)), 30,
                           "a range that no host routes", accept=lambda found: found == ["service_network=10.112.0.0/16"])
    ctl("set", setting)
    ctl("apply", "/root/app")
    ctl("apply", "--as=qa", "/root/app")
    for prefix in ("", "qa-"):
        [web], [db] = cluster.where_truly(f"{prefix}web.service"), cluster.where_truly(f"{prefix}db.service")
        assert web is not db
        for address in ("db:8080", "store.local:$STORE_LOCAL_SERVICE_PORT", "$DB_SERVICE_HOST:8080"):
            assert inside(web, f"{prefix}web.service", f"wget -qO- http://{address}/") == f"{prefix}data", address
        assert inside(db, f"{prefix}db.service", "wget -qO- http://web_1:8080/") == "web"


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_an_upgrade_names_the_application_and_hides_no_host(lab: Lab) -> None:
    [host] = lab.hosts
    cluster = Cluster(lab)
    new, cluster.build = cluster.build, previous_build(LEVEL_10)
    cluster.start()
    ctl = Shop(cluster).ctl
    install_names(host, cluster.build)
    head = (f"Image={give_podman(cluster).push('busybox:1', Image('page'))}", "Network=own.network", "StopTimeout=1")
    write_quadlet(host, "app/own.network")
    write_quadlet(host, "app/db.container", *head, "ContainerName=db", "Exec=sh -c 'httpd -p 81 -h /www; exec serve'", *SERVED)
    write_quadlet(host, "app/cache.container", *head, *SERVED)
    write_quadlet(host, "app/mail.container", *head, *SERVED)
    host.write("/etc/hosts", host.read("/etc/hosts") + f"{host.ip} relay Mail # cache\n")
    write_quadlet(host, "app/web.container", *head, "[X-Fleet]", "Needs=db cache mail", "MachineOf=db.service")
    ctl("set", "service_network=10.96.0.0/16")
    ctl("apply", "/root/app")
    assert inside(host, "web.service", "wget -qO- -T 5 http://db:81/") == "page"
    units = ("db.service", "cache.service", "web.service")
    before = lives([host], *units)

    cluster.build = new
    switch(cluster, host, new)
    wait_until(lambda: cluster.ctl(host, "list-applications"), 30, "the new feature level")
    assert ctl("list-applications", "--no-legend") == ""
    ctl("apply", "/root/app")
    assert ctl("list-applications", "--no-legend", "--fields=name").split() == ["app"]
    host.write("/root/app/web.container.d/label.conf", "[X-Fleet]\nLabels=a=b\n")
    ctl("apply", "/root/app")
    assert_stays(lambda: lives([host], *units) == before, 3, "whether all units run on")
    ctl("restart", "web")
    ctl("apply", "--as=qa", "/root/app")
    for unit in ("web.service", "qa-web.service"):
        for address in ("db:81", "cache:8080"):
            assert inside(host, unit, f"wget -qO- -T 5 http://{address}/") == "page", (unit, address)
    for unit, address in (("web.service", host.ip), ("qa-web.service", "10.96.")):
        assert inside(host, unit, "grep -iE '[[:space:]]mail( |$)' /etc/hosts").startswith(address), unit
    host.write("/root/app/cache.container.d/name.conf", "[X-Fleet]\nNeeds=db:db\n")
    ctl("apply", "/root/app")
    ctl("restart", "cache")
    assert inside(host, "cache.service", "grep '[[:space:]]db$' /etc/hosts").startswith("10.96.")


@lab_test(tier="long", hosts=2, deadline_s=500)
def test_a_copy_is_rolled_back_drained_and_restored(cluster: Cluster) -> None:
    one, two = cluster.hosts
    ctl = Shop(cluster).ctl
    head = (f"Image={give_podman(cluster).push('busybox:1', Image(''))}", "StopTimeout=1")
    for host in cluster.hosts:
        install_names(host, cluster.build)
    write_quadlet(one, "app/db.container", *head, "Volume=rows:/www", *SERVED, f"MachineID={one.name}")
    write_quadlet(one, "app/web.container", *head, "Secret=key,type=env,target=KEY", "Environment=V=1", "[X-Fleet]", "Needs=db")
    ctl("set", "service_network=10.96.0.0/16")
    ctl("cordon", two.name)
    for prefix, options in (("", ""), ("qa-", "--as=qa")):
        ctl("set-credential", f"{prefix}key", text=f"{prefix}key")
        ctl("apply", *options.split(), "/root/app")
        inside(one, f"{prefix}db.service", f"echo {prefix}rows >/www/index.html")
    ctl("uncordon", two.name)
    original = lives([one], "db.service", "web.service")

    def check(host: Host, version: int) -> None:
        for prefix, where, number in (("qa-", host, version), ("", one, 1)):
            seen = inside(where, f"{prefix}web.service", "echo $V $KEY $(wget -qO- -T 20 http://db:8080/)")
            assert seen == f"{number} {prefix}key {prefix}rows", seen
        assert ctl("list-applications", "--no-legend", "--fields=name").split() == ["app", "qa"]
        assert lives([one], "db.service", "web.service") == original

    one.write("/root/app/qa/web.container.d/v.conf", f"[Container]\nEnvironment=V=2\n[X-Fleet]\nMachineID={two.name}\n")
    ctl("apply", "--as=qa", "/root/app")
    check(two, 2)
    ctl("rollback", "qa-web")
    check(two, 1)
    ctl("drain", two.name)
    cluster.wait_active("qa-web.service")
    check(one, 1)

    ctl("backup", "--with-credentials", "/root/backup")
    ctl("destroy", "qa/")
    two.power_cut()
    one.systemctl("stop", "fleetd")
    one.run(["sh", "-c", "rm -rf /var/lib/fleet/*"])
    restore(cluster, one, "/root/backup")
    wait_until(lambda: cluster.ctl(one, "confirm-lost", two.name), 45, "the other machine to be silent")
    wait_until(lambda: cluster.ctl(one, "status", "qa/"), 45, "the restored copy")
    check(one, 1)


@lab_test(tier="long", hosts=1)
def test_destroy_spares_another_repository(cluster: Cluster) -> None:
    [host] = cluster.hosts
    for name in ("a", "b"):
        host.write(f"/root/{name}/.git", "")
        host.write(f"/root/{name}/deploy/{name}.service", "[Service]\nExecStart=/bin/sleep infinity\n")
    cluster.ctl(host, "apply", "/root/a/deploy")
    refused = cluster.ctl(host, "destroy", "/root/b/deploy/", check=False)
    assert refused.returncode == 1 and "another repository" in refused.stderr and cluster.where_truly("a.service"), refused
    cluster.ctl(host, "destroy", "/root/a/deploy/")
    host.run(["sh", "-c", "cd /root/b && fleetctl apply --as=deploy deploy/ && fleetctl destroy deploy/"])


@lab_test(tier="long", hosts=1, deadline_s=300)
def test_only_clones_are_one_application(cluster: Cluster) -> None:
    [host] = cluster.hosts

    def shell(script: str, status: int = 0) -> str:
        done = host.run(["sh", "-ec", f"cd /root; {script}"], check=False, timeout=120)
        assert done.returncode == status, done
        return done.stdout + done.stderr

    for name, units in (("shop", "db web a b c"), ("wiki", "db web a")):
        for unit in units.split():
            host.write(f"/root/{name}/deploy/{unit}.service",
                       "[Service]\nExecStart=sleep infinity\n[X-Fleet]\nUpdateWatchSec=0\n")
        shell(f"cd {name}; git init -q; git add .; "
              "for n in 1 2; do git -c user.name=a -c user.email=a@a.example commit -q --allow-empty -m $n; done")
    shell("fleetctl apply shop/deploy")
    before = lives([host], "db.service", "web.service", "c.service")
    shell("git clone -q shop full; git clone -q --depth=1 file:///root/shop ci; git -C shop worktree add -q ../tree")
    shell("git clone -q --depth=1 file:///root/wiki wiki-ci; rm full/deploy/b.service ci/deploy/b.service tree/deploy/b.service")

    def check() -> None:
        for name in ("full", "ci", "tree", "wiki", "wiki-ci"):
            text = shell(f"fleetctl apply --dry-run --prune {name}/deploy")
            assert ("would be destroyed" in text, "another repository" in text) == ("wiki" not in name, "wiki" in name), text

    check()
    shell("git -C shop remote add origin git@git.example:Acme/shop.git; fleetctl apply shop/deploy")
    shell("git -C ci remote set-url origin https://ci:token@git.example/acme/shop")
    shell("git -C wiki-ci remote set-url origin https://git.example/acme/wiki")
    shell("git clone -q shop blog; git -C blog remote set-url origin git@git.example:acme/blog.git; rm blog/deploy/c.service")
    sibling = shell("fleetctl apply --dry-run --prune blog/deploy")
    assert "another repository" in sibling and "would be destroyed" not in sibling, sibling
    assert "fleetctl destroy c.service" in shell("git -C blog remote remove origin; fleetctl apply --prune blog/deploy", 1)
    shell("fleetctl backup backup; systemctl stop fleetd; rm -rf /var/lib/fleet/*")
    restore(cluster, host, "/root/backup")
    check()
    assert "nothing was changed" in shell("script -qec 'fleetctl apply wiki/deploy' /dev/null", 1)
    assert "another repository" in shell("cd wiki; fleetctl destroy deploy/", 1)
    assert "Destroyed b.service" in shell("fleetctl apply --prune ci/deploy")
    assert "Destroyed" not in shell("fleetctl apply --prune wiki/deploy")
    assert lives([host], *before) == before
    assert shell("mv shop moved; fleetctl destroy moved/deploy/").split() == ["Destroyed", "c.service"]


@lab_test(tier="story", pages=["staging.md"])
def test_guide_staging(lab: Lab) -> None:
    Reader(form(lab), TOP / "docs/guide/staging.md").follow()
