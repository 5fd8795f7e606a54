# SPDX-License-Identifier: Apache-2.0
"""examples/shop with Debian's PostgreSQL and HAProxy: no request fails during its updates, and its data stays where it is."""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path

from fleet import TOP, Cluster, install_names
from lab import Host, Lab, wait_until
from pages import Reader, form
from publishing import PUBLISH, copy_example, prepare, self_signed
from testing import NotHere, lab_test
from witness import lives

TOPIC = "applications"
SHOP = "/root/shop"
HOST = "-HHost: shop.example.com"  # For curl.
DEADLINE_S = 60
PACKAGES = ("/usr/lib/postgresql", "/usr/lib/python3/dist-packages/psycopg2", "/usr/sbin/haproxy")

# 200 requests a second to the proxies in the arguments. Writes a line for each: the status and the page, or the error.
LOAD = """
import http.client, itertools, sys, time
from concurrent.futures import ThreadPoolExecutor

def ask(address):
    try:
        connection = http.client.HTTPConnection(address, timeout=30)
        connection.request("GET", "/", headers={"Host": "shop.example.com"})
        response = connection.getresponse()
        line = f"{response.status} {response.read().decode().splitlines()[0]}"
        connection.close()
    except Exception as error:
        line = f"failed {error!r}"
    log.write(f"{line}\\n".encode())

log = open("/run/load", "ab", 0)
begin = time.monotonic()
with ThreadPoolExecutor(64) as pool:
    for number, address in enumerate(itertools.cycle(sys.argv[1:])):
        time.sleep(max(0, begin + number / 200 - time.monotonic()))
        pool.submit(ask, address)
"""


def set_up(host: Host) -> None:
    if not all(Path(path).exists() for path in PACKAGES):
        raise NotHere("the packages postgresql, python3-psycopg2 and haproxy are not all installed")
    prepare(host)


def copy_shop(host: Host) -> None:
    copy_example(host, "shop")


def page(host: Host, *options: str) -> str:
    return host.run(["curl", "-sf", "--max-time", "20", HOST, *options, "http://localhost/"]).stdout.strip()


class Shop:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.host = cluster.hosts[0]

    def ctl(self, *words: str, status: int = 0, text: str | None = None) -> str:
        result = self.cluster.ctl(self.host, *words, check=False, timeout=150, input=text)
        assert result.returncode == status, (words, result.returncode, result.stdout, result.stderr)
        return result.stdout + result.stderr

    def edit(self, name: str, old: str, new: str) -> None:
        text = self.host.read(f"{SHOP}/{name}")
        assert old in text, (name, old)
        self.host.write(f"{SHOP}/{name}", text.replace(old, new))

    def start_proxies(self) -> None:
        copy_example(self.host, "publish")
        self.ctl("set", "service_network=10.96.0.0/16")
        self.ctl("apply", PUBLISH)

    def responses(self) -> list[str]:
        return self.host.read("/run/load").rpartition("\n")[0].splitlines()

    @contextlib.contextmanager
    def without_loss(self, event: str, greeting: str) -> Iterator[None]:
        """No request fails during the event, and afterwards all get this greeting."""
        before = len(self.responses())
        yield
        after = len(self.responses())
        wait_until(lambda: self.responses()[after:][-100:], DEADLINE_S, f"only {greeting!r} after {event}",
                   accept=lambda last: len(last) == 100 and all(greeting in line for line in last))
        responses = self.responses()[before:]
        failed = [line for line in responses if not line.startswith("200 ")]
        print(f"       {event}: {len(responses)} requests, {len(failed)} failed")
        assert not failed, failed[:10]


def deploy(shop: Shop) -> None:
    for host in shop.cluster.hosts:
        set_up(host)
        install_names(host, shop.cluster.build)
    copy_shop(shop.host)
    shop.edit("web@.service", "https://", "http://")
    shop.start_proxies()
    shop.ctl("set-credential", "db-password", text="first's \\ secret\n")
    said = shop.ctl("apply", SHOP)
    assert "WARNING" not in said, said
    for host in shop.cluster.hosts:
        wait_until(lambda host=host: page(host), DEADLINE_S, f"the shop on {host.name}")
    page(shop.host, "-X", "POST")


def grow(shop: Shop, fourth: Host) -> None:
    set_up(fourth)
    shop.cluster.add(fourth)
    install_names(fourth, shop.cluster.build)
    shop.ctl("scale", "web@=4")
    assert lives([fourth], "web@*")
    wait_until(lambda: page(fourth), DEADLINE_S, "the shop on the fourth host")


def update(shop: Shop) -> None:
    with shop.without_loss("a release", "Hello"):
        shop.edit("web.env", "Welcome", "Hello")
        shop.edit("schema.sql", "now());", "now());\nALTER TABLE orders ADD IF NOT EXISTS note text;")
        shop.ctl("apply", SHOP)
    with shop.without_loss("a failed migration", "Hello"):
        shop.edit("web.env", "Hello", "Howdy")
        shop.edit("schema.sql", "ALTER TABLE orders", "ALTER TABLE odrers")
        assert "migrate.service" in shop.ctl("apply", SHOP, status=1)
    with shop.without_loss("the repaired migration", "Howdy"):
        shop.edit("schema.sql", "odrers", "orders")
        shop.ctl("apply", SHOP)
    with shop.without_loss("a rollback", "Hello"):
        shop.ctl("rollback", "web@")
    with shop.without_loss("a release that responds with 500", "Hello"):
        shop.edit("web.env", "{orders}", "{odrers}")
        assert "500" in shop.ctl("apply", SHOP, status=1)
    replicas = lives(shop.cluster.hosts, "web@?.service")
    with shop.without_loss("a new password", "Hello"):
        shop.ctl("set-credential", "db-password", text="second\n")
    now = lives(shop.cluster.hosts, "web@?.service")
    assert all(now[name] != replicas[name] for name in replicas), (replicas, now)


def log_in(host: Host, password: str) -> subprocess.CompletedProcess[str]:
    return host.run(["env", f"PGPASSWORD={password}", "psql", "postgresql://shop@db.fleet.internal:15432", "-c", ""], check=False)


def back_up(shop: Shop) -> None:
    shop.ctl("start", "backup.service")
    dumps = [host.run(["sh", "-c", "pg_restore -f - /var/lib/shop-backup/*.dump"], check=False).stdout
             for host in shop.cluster.hosts]
    assert any("COPY public.orders" in dump for dump in dumps), dumps


def lose_database(shop: Shop, home: Host) -> None:
    shop.host = shop.cluster.others_of(home)[0]
    shop.cluster.wait_voters(3)
    home.power_cut()
    wait_until(lambda: shop.cluster.state_of(home), DEADLINE_S, "the machine to be lost", accept=lambda state: state == "lost")
    status = shop.cluster.ctl(shop.host, "status", "db.service", check=False).stdout
    assert home.name in status and "fleetctl move" in status, status
    for host in shop.cluster.others_of(home):
        host.run(["test", "!", "-e", "/var/lib/shop-db"])
    home.boot()
    wait_until(lambda: page(shop.host), DEADLINE_S, "the order to be there", accept=lambda text: text.endswith("so far: 1"))
    assert shop.cluster.where_truly("db.service") == [home]


@lab_test(tier="long", hosts=4, spare=1, deadline_s=600, conf={"agent_ttl": "5s"})
def test_the_shop(cluster: Cluster) -> None:
    shop = Shop(cluster)
    deploy(shop)
    [home] = cluster.where_truly("db.service")
    steady = lives(cluster.hosts, "db.service", "publish-proxy.service")
    grow(shop, cluster.lab.hosts[3])

    shop.host.write("/root/load.py", LOAD)
    shop.host.write("/run/load", "")
    shop.host.run(["systemd-run", "--quiet", "--unit=load", "/usr/bin/python3", "/root/load.py",
                   *(host.ip for host in cluster.hosts)])
    update(shop)
    shop.host.systemctl("stop", "load")
    assert lives(cluster.hosts[:3], "db.service", "publish-proxy.service") == steady
    assert log_in(shop.host, "second").returncode == 0
    assert "authentication failed" in log_in(shop.host, "first's \\ secret").stderr

    back_up(shop)
    lose_database(shop, home)


@lab_test(tier="story", pages=["shop.md"], deadline_s=240)
def test_guide_shop(lab: Lab) -> None:
    for host in lab.hosts:
        set_up(host)
    copy_shop(lab.hosts[0])
    shop = Shop(form(lab))
    own = self_signed(shop.host, "DNS:shop.example.com")
    shop.host.write("/etc/ssl/certs/ca-certificates.crt", own)
    shop.host.run(["sh", "-c", "echo 127.0.0.1 shop.example.com >>/etc/hosts"])
    shop.ctl("set-credential", "publish.own.shop", text=own)
    shop.start_proxies()
    Reader(shop.cluster, TOP / "docs/guide/shop.md").follow()
