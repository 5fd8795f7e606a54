# SPDX-License-Identifier: Apache-2.0
"""A command succeeds only if the new copy serves its port, and an instance responds through a proxy."""

from __future__ import annotations

import re

from fleet import Cluster
from lab import wait_until
from publishing import PUBLISH
from test_publish import Site
from testing import lab_test
from witness import assert_stays

TOPIC = "publishing"

# The argument is a flaw. Only a request through a proxy gets an error.
SERVER = """
import os, socketserver, sys, time
flaw = sys.argv[1]
if flaw == "only-as-surge" and "surge" not in open("/proc/self/cgroup").read():
    flaw = "localhost"
class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        is_proxied = b"x-forwarded-proto" in self.request.recv(9999).lower()
        status = {"errors": (200, 500), "redirect": (301, 500), "missing": (200, 404)}.get(flaw, (200, 200))[is_proxied]
        status = 503 if os.path.exists("/run/maintenance") else status
        self.request.sendall(b"\\x15\\x03\\x03\\n\\n" if flaw == "tls" else f"HTTP/1.0 {status} X\\r\\n\\r\\n".encode())
time.sleep(60 * (flaw == "slow"))
while flaw == "late" and not os.path.exists("/run/listen"):
    time.sleep(0.2)
socketserver.TCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("127.0.0.1" * (flaw == "localhost"), int(os.environ["PORT"])), Handler).serve_forever()
"""
START_FIRST = "UpdateOrder=start-first"
ROLLS_BACK = [START_FIRST, "UpdateOnFailure=rollback", "HealthCheck=http://localhost:${PORT}/"]


def begin(cluster: Cluster) -> Site:
    site = Site(cluster, interval="1h")
    site.ctl("apply", PUBLISH)
    site.host.write("/root/web/server.py", SERVER)
    return site


def apply(site: Site, status: int, flaw: str, *lines: str) -> str:
    site.host.write("/root/web/web.service", "\n".join([
        "[Service]", f"ExecStart=/usr/bin/python3 -S %Y/server.py {flaw}", "TimeoutStartSec=8" * (flaw != "slow"), "[X-Fleet]",
        "Announce=http:8080 unused:8081", "DynamicPort=yes", "Publish=http://web.test", "UpdateWatchSec=1", *lines, ""]))
    return site.ctl("apply", "/root/web", status=status)


def begin_visits(site: Site) -> None:
    site.visitor.write("/root/format", r"%{stderr}%{http_code}\n")
    site.visitor.run(["systemd-run", "--unit=visits", "-pStandardError=file:/run/visits",
                      *site.curl(site.host, "--rate", "10/s", "-w", "@/root/format", "http://web.test/?[1-99999]")])


def check_visits(site: Site) -> None:
    site.visitor.systemctl("stop", "visits")
    codes = site.visitor.read("/run/visits").split()
    assert len(codes) > 50 and set(codes[:-1]) == {"200"}, set(codes)


@lab_test(tier="long", hosts=2, spare=1, deadline_s=500)
def test_a_surge_copy_must_serve(cluster: Cluster) -> None:
    site = begin(cluster)
    apply(site, 0, "none", *ROLLS_BACK)
    begin_visits(site)
    assert "make it listen on all addresses" in apply(site, 1, "localhost", *ROLLS_BACK)
    apply(site, 1, "redirect", *ROLLS_BACK)
    assert "TimeoutStartSec=" in apply(site, 1, "late", START_FIRST)
    site.host.write("/run/listen", "")
    wait_until(lambda: "continues" in site.host.journal("fleetd", 1000), 60, "the rollout to continue")
    site.ctl("apply", "/root/web")
    check_visits(site)


@lab_test(tier="long", hosts=3, spare=1, deadline_s=500)
def test_a_slow_program_rolls_out(cluster: Cluster) -> None:
    site = begin(cluster)
    apply(site, 0, "none", START_FIRST)
    begin_visits(site)
    assert "Published http://web.test" in apply(site, 0, "slow", START_FIRST)
    check_visits(site)


@lab_test(tier="long", hosts=4, spare=1, deadline_s=500)
def test_published_means_a_response_with_its_protections(cluster: Cluster) -> None:
    site = begin(cluster)
    allow = "PublishAllow=192.0.2.0/24"
    said = apply(site, 0, "tls", allow)
    assert "responds with 502" in said and "Published" not in said, said
    said = apply(site, 0, "missing", allow, "Publish=https://*.web.test/path")
    assert said.count("Published") == 2 and "not probed" not in said, said
    assert site.code("http://web.test/") == "403"
    for path, code in (("", "204"), ("secret", "403"), ("?secret", "403")):  # A local user poses as the probe.
        assert site.host.run(["curl", "-sw%{http_code}", "-o/dev/null", "--interface", "127.70.76.84", "-HHost: web.test",
                              f"http://127.0.0.1/{path}"]).stdout == code
    for _ in range(2):  # A repeated CI job fails again.
        said = apply(site, 1, "errors", allow)
        assert "paused" in said and "http://web.test" in said and "responds with 500" in said, said
    said = apply(site, 1, "tls", allow)
    advice = re.search(r"fleetctl (rollback .*)", said)
    assert advice is not None, said
    assert "Published http://web.test" in site.ctl(*advice[1].split())  # It passes over both broken releases.
    assert "removes the PublishAllow=" in apply(site, 0, "none")

    lost = cluster.hosts[2]
    site.ctl("set-credential", "publish.password.staff", text="ann:secret\n")
    lost.power_cut()
    wait_until(lambda: "machine-lost" in site.problems(), 90, "the loss of the machine")
    assert f"Published http://web.test except on {lost.name}" in apply(site, 0, "none", "PublishPassword=staff")
    assert "removes the PublishPassword=" in site.ctl("rollback", "web")


@lab_test(tier="long", hosts=2, spare=1, deadline_s=300)
def test_a_renamed_unit_must_serve(cluster: Cluster) -> None:
    site = begin(cluster)
    site.host.write("/run/maintenance", "")
    assert "is not served" in apply(site, 0, "none")
    site.host.run(["rm", "/run/maintenance"])  # The site serves, and no probe has seen that.

    def rename(name: str, flaw: str, status: int) -> str:
        site.host.run(["sh", "-ec", f"cd /root/web; mv *.service {name}.service; sed -i 's/py .*/py {flaw}/' *.service"])
        return site.ctl("apply", "--prune", "/root/web", status=status)

    said = rename("second", "errors", 1)
    assert "http://web.test" in said and "responds with 500" in said, said
    assert "not serving" in rename("third", "localhost", 1)
    assert "Published" in rename("web", "none", 0)
    site.host.write("/run/maintenance", "")
    assert "is not served" in site.ctl("apply", "/root/web")


@lab_test(tier="long", hosts=2, spare=1, deadline_s=300)
def test_an_adopted_surge_copy_stays_until_the_unit_serves(cluster: Cluster) -> None:
    site = begin(cluster)
    apply(site, 0, "none", START_FIRST)
    apply(site, 1, "only-as-surge", START_FIRST)
    site.host.systemctl("restart", "fleetd")
    cluster.wait_ready()
    assert_stays(lambda: site.code("http://web.test/"), 10, "the site's response")
    assert site.code("http://web.test/") == "200"
