# SPDX-License-Identifier: Apache-2.0
"""The README's three commands and its Compose file: from fleetctl setup, through a build with Docker, to a power cut.

The servers have the runner's files, less the packages that fleet has to install. That saves a base system and most dependencies.
test_three_commands.py begins with real base systems.
"""

from __future__ import annotations

import json
import time
from concurrent.futures import ThreadPoolExecutor

import debs
from containers import base_layer, need_podman, set_up_podman, write_bytes
from docker import give_docker
from fleet import TOP
from lab import Host, Lab, wait_until
from packages import like_a_server
from pages import block_of
from publishing import ROOT, Pebble
from servers import BASE_PACKAGES, HOME, create_user, give_tarball, laptop
from test_remote import FOLDER, serve_ssh
from testing import lab_test

TOPIC = "compose"
README = TOP / "README.md"
NAME = "www.example.com"
MISSING = [*BASE_PACKAGES, "podman", "aardvark-dns", "catatonit", "haproxy", "socat", "lego"]
DOCKERFILE = """FROM scratch
ADD busybox.tar /
COPY visits /site/cgi-bin/index.cgi
RUN chmod 755 /site/cgi-bin/index.cgi && echo ready >/site/ready
CMD ["httpd", "-f", "-p", "8080", "-h", "/site"]
"""
# As docs/examples/visits.py, whose Python would make the image twenty times as large.
VISITS = r"""#!/bin/sh
printf 'Content-Type: text/plain\r\n\r\n'
[ "$HTTP_USER_AGENT" != fleet-probe ] || exit 0
echo visit >>/data/visits
echo "Visit $(wc -l </data/visits)"
"""


def prepare_server(host: Host, key: str) -> None:
    host.write(f"{FOLDER}/authorized", key)
    like_a_server(host)
    set_up_podman([host])
    host.write("/etc/dpkg/dpkg.cfg.d/lab", "force-unsafe-io\n")
    host.run(["rm", "-f", "/var/lib/man-db/auto-update"])
    host.run(["env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "-qy", "purge", *MISSING], timeout=120)
    debs.offer(host, *debs.download(host, *MISSING))


def prepare_laptop(lab: Lab) -> None:
    own = lab.hosts[-1]
    give_tarball(lab)
    give_docker(own, compose=False)
    own.run(["chown", "alice", "/run/docker.sock"])
    laptop(lab, "mkdir site")
    own.write(f"{HOME}/site/compose.yaml", block_of(README, "x-fleet:"))
    own.write(f"{HOME}/site/Dockerfile", DOCKERFILE)
    own.write(f"{HOME}/site/visits", VISITS)
    write_bytes(own, f"{HOME}/site/busybox.tar", base_layer())


def visit(lab: Lab, servers: list[Host], path: str = "/") -> str:
    """The page, for a visitor whose DNS lists these servers, and who trusts only the test CA. "" if there is none."""
    addresses = ",".join(host.ip for host in servers)
    return lab.hosts[-1].run(["curl", "-sf", "--connect-timeout", "4", "-m", "20", "--cacert", ROOT, "--resolve",
                              f"{NAME}:443:{addresses}", f"https://{NAME}{path}"], check=False).stdout.strip()


def wait_for_site(lab: Lab, servers: list[Host]) -> None:
    for host in servers:
        wait_until(lambda: visit(lab, [host], "/ready") == "ready", 180, f"the site at {host.name}")


def wait_for_copy(lab: Lab) -> None:
    """Until the mirror has all that was written before the call."""
    begin = time.monotonic()

    def is_copied() -> bool:
        waited_s = time.monotonic() - begin
        [mirror] = json.loads(laptop(lab, "fleetctl list-mirrors -o json"))
        return mirror.get("ageSeconds") is not None and mirror["ageSeconds"] + 2 < waited_s

    wait_until(is_copied, 90, "a copy that has the visits")


@lab_test(tier="story", pages=["setup.md", "builds.md"], hosts=4, deadline_s=900)
def test_from_setup_to_a_power_cut(lab: Lab) -> None:
    need_podman()
    *servers, own = lab.hosts
    key = create_user(lab, "".join(f"{host.name} {serve_ssh(host)}\n" for host in servers))
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda host: prepare_server(host, key), servers))
    prepare_laptop(lab)
    ca = Pebble(own)
    ca.point(NAME, servers[0].ip)

    test_ca = " -E ".join(line for line in ca.settings.split() if line.startswith(("ACME_SERVER=", "LEGO_")))
    commands = block_of(README, "fleetctl setup ", {"ACME_SERVER=letsencrypt": test_ca, "apply site/": "apply compose.yaml"})
    said = laptop(lab, f"cd site\n{commands}")
    assert "has 3 machines, and survives the loss of 1 voter" in said and "with docker" in said, said
    wait_for_site(lab, servers)
    pages = [visit(lab, [host]) for host in servers]
    assert pages == ["Visit 1", "Visit 2", "Visit 3"], pages
    said = laptop(lab, "cd site; fleetctl apply compose.yaml")
    assert "the image is unchanged" in said, said

    wait_for_copy(lab)
    [home] = [host for host in servers if host.is_active("site-web.service")]
    home.power_cut()
    others = [host for host in servers if host is not home]
    wait_for_site(lab, others)
    page = visit(lab, [home, *others])
    assert page == "Visit 4", page
    said = laptop(lab, "fleetctl events --kind=unit.failed-over")
    assert "are lost" in said, said
