# SPDX-License-Identifier: Apache-2.0
"""Updates of real applications destroy data, and then fail. A visitor writes all the time, and loses nothing."""

from __future__ import annotations

import copy
import json
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any

from containers import Image, Registry, give_podman
from fleet import Cluster
from lab import wait_until
from real_applications import PASSWORDS, SETTINGS, SOURCES as IMAGE_SOURCES, real_image
from restore_points import SOURCES, Notes, Site, give_proxies, names_period, show_mounts
from software_layers import layers_of
from test_alerts import Receiver, apply_alerts, fail_unit
from test_mirror_lists import mount_disk
from test_moves import sh
from testing import Needs, lab_test

TOPIC = "compose"
SHARED = True
NEEDS = Needs(hosts=4, spare=1, deadline_s=1200)
# Each flaw of software/updates/release.sh, and the service that it fails.
FLAWS = {"crash": "web", "job": "migrate", "errors": "web", "silent": "web", "late": "web"}
PASSWORD = PASSWORDS["DB_PASSWORD"]


@cache
def published(cluster: Cluster) -> Cluster:
    give_proxies(cluster)
    return cluster


@cache
def surroundings(cluster: Cluster) -> tuple[Registry, Receiver]:
    """The first host has the registry, and no Podman."""
    registry, receiver = give_podman(published(cluster), hosts=cluster.hosts[1:]), Receiver(cluster)
    apply_alerts(cluster, WEBHOOK_URL=f"{receiver.url}/hook")
    return registry, receiver


def with_variables(image: Image, **variables: object) -> Image:
    """Another image with the same layers, which the registry must have already."""
    manifest, other = json.loads(image.manifest), copy.copy(image)
    config = json.loads(image.blobs[manifest["config"]["digest"]])
    config["config"]["Env"] += [f"{name}={value}" for name, value in variables.items()]
    other.blobs = {}
    manifest["config"] = other._add("config.v1+json", json.dumps(config).encode())
    other.manifest = json.dumps(manifest).encode()
    return other


class Application(Site):
    """A Compose file with the services db, migrate and web. The database and the uploads have different homes."""

    def __init__(self, cluster: Cluster, name: str, images: tuple[str, str], program: str, db: dict[str, Any],
                 shared: dict[str, Any], migrate: str, serve: str, port: int) -> None:
        self.registry, self.receiver = surroundings(cluster)
        super().__init__(cluster, name, "/visit.php")
        self.db = db | {"image": self.registry.push(f"{images[1]}:1", real_image(images[1])), "restart": "always",
                        "x-fleet": {"UpdateWatchSec": "1s"}}
        self.image = Image("", {"usr/local/bin/docker-entrypoint.sh": (IMAGE_SOURCES / f"{images[0]}.sh").read_text(),
                                "release.sh": (SOURCES / "release.sh").read_text(),
                                program: (SOURCES / program.rpartition("/")[2]).read_text()},
                           SETTINGS[images[0]], base=[path.read_bytes() for path in layers_of(images[0])])
        self.registry.push(f"{name}:layers", self.image)
        self.shared, self.migrate, self.serve, self.port = shared, migrate, serve, port
        self.file, self.newest = f"/root/{name}/compose.yaml", 0

    def write(self, **services: Any) -> None:
        self.desk.write(self.file, json.dumps({"services": {"db": self.db, **services}, "volumes": dict.fromkeys(
            (volume.partition(":")[0] for service in (self.db, *services.values()) for volume in service["volumes"]), {})}))

    def release(self, flaw: str = "", says: tuple[str, ...] = (), **keys: Any) -> str:
        self.newest += 1
        image = with_variables(self.image, APPLICATION=self.name, VERSION=self.newest, FLAW=flaw)
        shared = self.shared | {"image": self.registry.push(f"{self.name}:{self.newest}", image)}
        needs = {"db": {"condition": "service_healthy"}}
        self.write(migrate=shared | {"command": f"sh /release.sh migrate {self.migrate}", "depends_on": needs},
                   web=shared | keys | {"command": f"sh /release.sh serve {self.serve}", "restart": "always",
                                        "depends_on": needs | {"migrate": {"condition": "service_completed_successfully"}},
                                        "x-fleet": {"Publish": f"http://{self.name}.test {self.port}", "RollbackWithState": "yes",
                                                    "UpdateWatchSec": "10s" if flaw == "late" else "1s"}})
        return self.ctl("apply", self.file, status=1 if flaw else 0, says=says)

    def install(self) -> None:
        _, one, other = self.cluster.hosts
        self.write()
        self.ctl("cordon", one.name)
        self.ctl("apply", self.file)
        self.ctl("uncordon", one.name)
        self.ctl("cordon", other.name)
        self.release()
        self.ctl("uncordon", other.name)
        assert [self.cluster.where(f"{self.name}-{role}.service") for role in ("web", "db")] == [[one], [other]]
        if self.name == "blog":
            wait_until(lambda: self.curl("/wp-admin/install.php"), 60, "the installer")
            self.curl("/wp-admin/install.php?step=2", "-d", "weblog_title=Blog&user_name=ann&admin_email=ann@blog.test&"
                      f"admin_password={PASSWORD}&admin_password2={PASSWORD}&blog_public=0")
        wait_until(lambda: self.curl(f"{self.path}?seed"), 60, "the site")

    def check(self, version: int) -> dict[str, list[str]]:
        """The version serves, with its own data and all acknowledged writes. Returns the words in each store."""
        self.wait_served(version)
        visits, stored = self.visits(), json.loads(self.curl(self.path))
        assert (stored.pop("version"), stored.pop("relics")) == (version, ["column", "upload"] if version == 1 else [])
        self.check_writes(visits, stored)
        return dict(stored)

    def has_logged(self, words: str) -> None:
        line = f"version {self.newest} of {self.name} {words}"
        assert any(line in host.journal(None, 5000) for host in self.cluster.hosts[1:]), f"no journal says: {line}"

    def kept_words(self) -> set[str]:
        """The uploads in the data that fleet has put aside."""
        [home] = self.cluster.where(f"{self.name}-web.service")
        names = sh(home, "find /var/lib/containers/storage/volumes -path '*/.fleet-move-*' -name '*.txt' -printf '%f\\n'")
        return {name.removesuffix(".txt") for name in names.split()}

    @contextmanager
    def without_alert(self) -> Iterator[None]:
        """The add-on may hold a message back. So the alert of another unit marks each end of the block."""
        def mark(unit: str) -> float:
            fail_unit(self.cluster, self.desk, unit)
            at = self.receiver.wait(f"{unit} has failed", deadline_s=120)["at"]
            self.ctl("destroy", unit)
            return float(at)

        began = mark(f"marker-1-{self.name}.service")
        yield
        assert not self.problems(), self.problems()
        mark(f"marker-2-{self.name}.service")
        lines = [line for request in self.receiver.requests("/hook") if request["at"] > began
                 for line in json.loads(request["body"])["text"].splitlines() if line.startswith("[fleet]")]
        assert all("marker-" in line for line in lines), lines


def update_and_return(site: Application) -> None:
    with site.case("a good update"), site.without_alert():
        site.check(1)
        began = time.monotonic()
        site.release(says=("restore point",))
        site.check(2)
        site.check_stop(began, 1, 2)
        site.has_logged("has migrated")
        point = site.point()
        assert (point["phase"], point["outcome"], len(point["parts"])) == ("kept", "done", 2), point

    with site.case("rollback --with-state"):
        output = site.ctl("rollback", "--with-state", "--dry-run", f"{site.name}/")
        assert names_period(output, point) and site.point()["phase"] == "kept", output
        began = time.monotonic()
        output = site.ctl("rollback", "--with-state", f"{site.name}/")
        assert names_period(output, point), output
        later = {visit.word for visit in site.visits() if (visit.status, visit.text) == (200, "2")}
        site.written_off |= {(store, word) for store in ("rows", "uploads") for word in later}
        assert later and not any(later & set(words) for words in site.check(1).values())
        site.check_stop(began, 2, 1)
        assert later <= site.kept_words()
        wait_until(site.problems, 60, "a warning for each home",
                   accept=lambda problems: len(problems) >= 2 and {problem["kind"] for problem in problems} == {"old-data-kept"})
        clean(site)


def clean(site: Site) -> None:
    assert site.copies()
    site.ctl("clean", "--what=moved", f"{site.name}/")
    assert not site.copies(), site.copies()
    wait_until(site.problems, 60, "the end of all problems", accept=lambda problems: not problems)


def fail_in_five_ways(site: Application) -> None:
    for flaw, service in FLAWS.items():
        with site.case(f"an update with the flaw '{flaw}'"):
            began = time.monotonic()
            site.release(flaw, says=(f"{site.name}-{service}.service", "no write is lost"))
            site.check(1)
            site.check_stop(began, 1)
            site.has_logged("has migrated")
            if flaw == "late":
                site.has_logged("serves")
            point = site.point()
            assert point["outcome"] == "returned" and f"{site.name}-{service}" in point["reason"], point
            assert flaw != "errors" or "500" in point["reason"], point


def fail_with_open_port(site: Application) -> None:
    with site.case("an update with an open port"):
        remedy = f"fleetctl rollback --with-state {site.name}/"
        site.release("crash", ports=["9000:9000"], says=("will not return by itself", remedy))
        assert site.wait_advice("--with-state") == remedy
        assert (site.point()["phase"], site.point()["outcome"]) == ("kept", "failed"), site.point()
        site.ctl(*remedy.split()[1:])
        site.check(1)


@contextmanager
def living(site: Application, interval_s: float) -> Iterator[Application]:
    try:
        with site.case("the first start"):
            site.install()
        with site.visited(interval_s):
            yield site
    finally:
        site.ctl("destroy", f"{site.name}/", status=None)


@lab_test(tier="long")
def test_orders_return_with_their_data(cluster: Cluster) -> None:
    db = {"environment": {"POSTGRES_USER": "orders", "POSTGRES_PASSWORD": PASSWORD}, "volumes": ["db:/var/lib/postgresql/data"],
          "healthcheck": {"test": "pg_isready -U orders", "interval": "30s"}}
    shared = {"environment": {"DATABASE_URL": f"postgres://orders:{PASSWORD}@db/orders"}, "volumes": ["uploads:/uploads"]}
    with living(Application(cluster, "orders", ("orders", "postgres"), "orders.py", db, shared, "python3 /orders.py migrate",
                            "python3 /orders.py serve", 8000), 0.5) as site:
        update_and_return(site)
        fail_in_five_ways(site)
        fail_with_open_port(site)


@lab_test(tier="long")
def test_a_blog_returns_with_its_data(cluster: Cluster) -> None:
    db = {"environment": {"MARIADB_DATABASE": "wordpress", "MARIADB_USER": "wordpress", "MARIADB_PASSWORD": PASSWORD,
                          "MARIADB_ROOT_PASSWORD": PASSWORDS["ROOT_PASSWORD"]}, "volumes": ["db:/var/lib/mysql"],
          "healthcheck": {"test": "mariadb-admin --skip-ssl ping", "interval": "30s"}}
    shared = {"environment": {"WORDPRESS_DB_HOST": "db", "WORDPRESS_DB_NAME": "wordpress", "WORDPRESS_DB_USER": "wordpress",
                              "WORDPRESS_DB_PASSWORD": PASSWORD}, "volumes": ["html:/var/www/html"]}
    program = "usr/share/wordpress/visit.php"  # The entry point copies it into the volume.
    with living(Application(cluster, "blog", ("wordpress", "mariadb"), program, db, shared, f"php /{program}",
                            "docker-entrypoint.sh apache2 -DFOREGROUND", 80), 1.5) as site:
        update_and_return(site)
        fail_in_five_ways(site)


# ---- a plain service ----

@contextmanager
def notes(cluster: Cluster, name: str, title: str, *lines: str, parent: str = "") -> Iterator[Notes]:
    site = Notes(published(cluster), name, [f"MachineID={cluster.hosts[0].machine_id}", *lines], parent=parent)
    try:
        with site.case(title):
            site.apply()
            site.version = 1
            with site.visited(0.5):
                site.check()
                yield site
    finally:
        site.ctl("destroy", f"{name}/", status=None)


@lab_test(tier="long")
def test_a_failed_rollback_names_the_ways_back(cluster: Cluster) -> None:
    """It is also the control of the program, which must notice the newer data."""
    with notes(cluster, "plain", "an update without the option", "UpdateOnFailure=rollback") as site:
        site.apply(flaw="crash", status=1, says=("may have migrated", "fleetctl restore", "RollbackWithState=yes"))
        assert site.wait_advice("restore") == "fleetctl restore plain/"
        assert not site.point() and any(step.what.startswith("BREACH") for step in site.steps()), site.steps()


@lab_test(tier="long")
def test_a_small_disk_stops_nothing(cluster: Cluster) -> None:
    home = cluster.hosts[0]
    mount_disk(home, "ext4", 128)
    show_mounts(cluster, home)
    with notes(cluster, "tight", "no space for the copy", "RollbackWithState=yes", parent="ext4/") as site:
        sh(home, "head -c 70M /dev/urandom >/var/lib/ext4/tight-web/large")
        pid, began = home.main_pid("tight-web.service"), time.monotonic()
        assert re.search("space|free", site.apply(status=1, says=("was not updated", home.name)))
        site.check()
        assert home.main_pid("tight-web.service") == pid and site.point()["outcome"] == "aborted", site.point()
        assert {visit.status for visit in site.visits(began)} == {200}
        wait_until(site.copies, 60, "the end of the partial copy", accept=lambda copies: not copies)

        site.apply("--force", says=("without a restore point", "cannot return"))
        site.version = site.newest
        site.check()
        site.ctl("rollback", "--with-state", "tight/", status=1, says=("no restore point",))


@lab_test(tier="long")
def test_top_counts_the_copies_until_they_are_cleaned(cluster: Cluster) -> None:
    def wait_size(point_mib: int) -> None:
        """The measurement repeats after 30 s."""
        wait_until(lambda: [[(unit.get(key) or 0) >> 20 for key in ("dataSize", "restorePointSize")]
                            for unit in site.listed("top", "--once", "sized-web")["units"]], 90, "the sizes in MiB",
                   accept=lambda sizes: sizes == [[8, point_mib]])

    with notes(cluster, "sized", "the size of the copies", "RollbackWithState=yes") as site:
        sh(site.desk, "head -c 8M /dev/urandom >/var/lib/sized-web/large")
        site.apply()
        site.version = site.newest
        wait_size(8)
        clean(site)
        wait_size(0)
        site.ctl("rollback", "--with-state", "sized/", status=1)
        site.check()
