# SPDX-License-Identifier: Apache-2.0
"""Applications beside each other: "apply --as", and the aliases of Needs=."""

from __future__ import annotations

import re

from containers import Image, give_podman, inside, write_quadlet
from fleet import TOP, Cluster, install_names
from lab import Lab, wait_until
from pages import Reader, form
from test_shop import SHOP, Shop, copy_shop, set_up
from testing import lab_test
from witness import lives

SHOP_UNITS = ("db.service", "db-password.service", "web@*")


def fetch(cluster: Cluster, service: str, *options: str) -> str:
    command = ["curl", "-sf", "-m", "20", *options, f"http://{service}.fleet.internal:8080/"]
    return cluster.hosts[0].run(command, check=False).stdout.strip()


@lab_test(hosts=2, deadline_s=600, long=True)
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
    assert "another application" in shop.ctl("apply", "--as=staging", "/root/book", status=1)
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


@lab_test(hosts=2, deadline_s=400, long=True)
def test_containers_find_their_own_services_by_short_names(cluster: Cluster) -> None:
    one, two = cluster.hosts
    ctl = Shop(cluster).ctl
    two.run(["ip", "route", "add", "blackhole", "10.96.7.0/24"])
    image = give_podman(cluster).push("busybox:1", Image("web"))
    for host in cluster.hosts:
        install_names(host, cluster.build)
    served = ("[X-Fleet]", "Announce=8080", "DynamicPort=yes")
    write_quadlet(one, "app/db.container", f"Image={image}", "Secret=page,target=/www/index.html", "Network=own.network", *served,
                  "Needs=-front:web_1 -absent")
    write_quadlet(one, "app/own.network")
    write_quadlet(one, "app/front.pod", "ServiceName=front", *served, "Conflicts=db.service")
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


@lab_test(long=True)
def test_guide_staging(lab: Lab) -> None:
    Reader(form(lab), TOP / "docs/guide/staging.md").follow()
