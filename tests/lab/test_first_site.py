# SPDX-License-Identifier: Apache-2.0
"""docs/guide/first-site.md as a whole, from a laptop with Docker, on servers that have the distribution's packages.

The site then loses a table (emergency.md), and gets a release from CI (ci.md).
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Sequence

from containers import Image, Registry, set_up_podman
from docker import give_docker
from fleet import Cluster
from internet import NAME, Internet, delegation, give_tunnels
from lab import Host, Lab, wait_until
from packages import like_a_server
from pages import example
from publishing import ROOT, Pebble
from real_applications import PATH, real_image
from s3 import S3, SECRETS
from servers import HOME, create_user, give_tarball, laptop
from software_layers import layers_of
from test_alerts import Receiver
from test_remote import FOLDER, serve_ssh
from testing import lab_test

TOPIC = "survive"
PAGE = "first-site.md"
WEB = """
import contextlib, http.server, os, psycopg2
class Orders(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        login = {"host": os.environ["DB_HOST"], "user": "postgres", "password": os.environ["DB_PASSWORD"]}
        with contextlib.closing(psycopg2.connect(**login)) as db, db, db.cursor() as sql:
            sql.execute("CREATE TABLE IF NOT EXISTS orders (); INSERT INTO orders SELECT WHERE %s; TABLE orders",
                        [self.command == "POST"])
            count = sql.rowcount
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"Orders: %d" % count)
    do_POST = do_GET
http.server.ThreadingHTTPServer(("", 8080), Orders).serve_forever()
"""


def give_application(servers: Sequence[Host], outside: Host) -> Registry:
    """The laptop gets Docker, and the page's application in shop/. A registry on it stands in for Docker Hub."""
    give_docker(outside, compose=False)
    outside.run(["chown", "alice", "/run/docker.sock"])
    registry = Registry(outside)
    registry.push("library/postgres:17", real_image("postgres"))
    layers = [path.read_bytes() for path in layers_of("orders")]
    python = registry.push("python:3", Image("", config={"Env": [PATH]}, base=layers))
    for host in servers:
        host.write("/etc/containers/registries.conf.d/docker.conf",
                   f'[[registry]]\nprefix = "docker.io"\nlocation = "{registry.address}"\ninsecure = true\n')
    laptop(outside.lab, "mkdir shop")
    for name, text in {"compose.yaml": example(PAGE, "x-fleet"), ".env": "DB_PASSWORD=a-long-one\n", ".dockerignore": ".env\n",
                       "Dockerfile": f'FROM {python}\nCOPY web.py /\nENTRYPOINT ["python3", "/web.py"]\n', "web.py": WEB}.items():
        outside.write(f"{HOME}/shop/{name}", text)
    return registry


class World:
    """The servers, and the stand-ins for what the page takes from the internet."""

    def __init__(self, lab: Lab) -> None:
        *servers, outside = lab.hosts
        set_up_podman(servers)
        key = create_user(lab, "".join(f"{host.name} {serve_ssh(host)}\n" for host in servers))
        give_tarball(lab)
        self.registry = give_application(servers, outside)
        self.ca, self.s3, self.receiver = Pebble(outside), S3(outside), Receiver(Cluster(lab, hosts=servers))
        self.ca.point(NAME, servers[0].ip)
        Internet(outside, delegation(servers))
        for host in servers:
            host.write(f"{FOLDER}/authorized", key)
            like_a_server(host)
            give_tunnels(host)
            host.write("/etc/ssl/certs/s3.pem", self.s3.certificate)


def release_and_undo(lab: Lab, visit: Callable[[], str]) -> None:
    def release(program: str, status: int) -> None:
        lab.node4.write(f"{HOME}/shop/web.py", program)
        laptop(lab, "cd shop; " + example(PAGE, "fleetctl apply"), status)

    release(WEB.replace("send_response(200)", "send_response(500)"), 1)
    assert visit() == "Orders: 1"
    release(WEB.replace("Orders: ", "Mistakes: "), 0)
    assert visit() == "Mistakes: 1"
    said = laptop(lab, example(PAGE, "fleetctl rollback"))
    assert "rolled-back" in said and "undoing release 3" in said, said
    assert visit() == "Orders: 1"
    lab.node4.write(f"{HOME}/shop/web.py", WEB)


def restore_a_dropped_table(lab: Lab) -> None:
    sql = "fleetctl exec shop-db psql -U postgres -Atc"
    before = laptop(lab, "date -u -d 1sec '+%F %T UTC'").strip()
    laptop(lab, f"{sql} 'DROP TABLE orders; CREATE TABLE newer AS SELECT 7'")
    lab.node4.write(f"{HOME}/old.yaml", example("emergency.md", "name: old"))
    laptop(lab, example("emergency.md", "--from=", {"2027-01-31 12:00 UTC": before}))
    # The site's health check creates the table again.
    laptop(lab, example("emergency.md", "<orders.dump", {" -1 ": " -1 --clean "}) + example("emergency.md", "--purge"))
    assert laptop(lab, f"{sql} 'SELECT * FROM newer, orders'").split() == ["7"]


def release_from_ci(lab: Lab, world: World) -> None:
    registry = {"registry.example.com": world.registry.address}
    push = example("ci.md", "shop:v1 .", registry)
    lab.node4.write(f"{HOME}/shop/ci.yaml", example("ci.md", "cap_drop", registry))
    laptop(lab, f"cd shop; {push} fleetctl apply compose.yaml ci.yaml\n"
                + example("ci.md", "api_listen") + example("ci.md", "--role=releaser"))
    lab.node4.write(f"{HOME}/shop/web.py", WEB.replace("Orders: ", "Sold: "))
    endpoints = ",".join(f"https://{host.ip}:49153" for host in lab.hosts[:3])
    laptop(lab, f'cd shop; {push.replace(":v1", ":v2")} FLEETCTL_ENDPOINT={endpoints} FLEETCTL_CERT="$(cat ci.pem)" '
                + example("ci.md", "--tag=v2"))


@lab_test(tier="long", hosts=4, deadline_s=2400)
def test_from_setup_to_a_power_cut(lab: Lab) -> None:
    def follow(words: str, replace: dict[str, str] = {}, **secrets: str) -> str:
        return laptop(lab, " ".join(["cd shop;", *map("=".join, secrets.items()), example(PAGE, words, replace)]))

    def visit(method: str = "GET") -> str:
        return lab.node4.run(["curl", "-sfm10", "-X", method, "--cacert", ROOT, f"https://{NAME}/"], check=False).stdout

    world = World(lab)
    follow("fleetctl setup")
    follow("--now mesh")
    follow("--now publish", {"ACME_SERVER=letsencrypt": " -E ".join(world.ca.settings.split())})
    follow("--now dns")
    assert f"Published https://{NAME}" in follow("fleetctl apply")
    wait_until(visit, 180, "the site with its certificate")
    assert visit("POST") == "Orders: 1"
    repository = {"s3:https://s3.example.com/backups": f"{world.s3.url}/fleet -E RESTIC_PASSWORD"}
    assert "shop-db.service is saved" in follow("--now backup", repository, **SECRETS)
    follow("--now alerts", WEBHOOK_URL=f"{world.receiver.url}/hook")
    release_and_undo(lab, visit)
    restore_a_dropped_table(lab)
    restored_at = time.monotonic()
    release_from_ci(lab, world)

    [mirror] = wait_until(lambda: json.loads(laptop(lab, "fleetctl list-mirrors -o json shop-db")), 120, "a copy with the order",
                          accept=lambda rows: rows[0]["failover"] == "automatic"
                          and rows[0]["ageSeconds"] + 5 < time.monotonic() - restored_at)
    lab.host(mirror["home"]).power_cut()
    assert wait_until(visit, 180, "the site without the database's home") == "Sold: 1"
    world.receiver.wait(f"{mirror['home']} is lost", deadline_s=180)
