# SPDX-License-Identifier: Apache-2.0
"""A site whose requests mostly fail is a problem, and a slow request is logged."""

from __future__ import annotations

import json
import time

import test_dashboard
from fleet import Cluster
from lab import Host, wait_until
from publishing import PUBLISH
from test_publish import Site
from testing import lab_test
from witness import lives

TOPIC = "publishing"

# While /run/broken exists, each path that begins with the second argument has the fault in the first.
SERVER = """
import os, socketserver, sys, time
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        path = self.rfile.readline().split()[1].decode()
        while self.rfile.readline().strip():
            pass
        fault = sys.argv[1] if os.path.exists("/run/broken") and path.startswith(sys.argv[2]) else "200"
        print("responding with", fault, flush=True)
        time.sleep({"hang": 600, "slow": 12}.get(fault, 0))
        if fault != "close":
            self.wfile.write(f"HTTP/1.0 {fault if fault.isdigit() else 200} X\\r\\n\\r\\n".encode())
socketserver.TCPServer.allow_reuse_address = True
socketserver.TCPServer.handle_error = lambda *_: None
socketserver.ThreadingTCPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
"""
FAILING = {"spread@": "500 /", "once": "500 /", "closes": "close /x", "hangs": "hang /", "left": "hang /x", "stopped": "200 /"}
WORKING = {"stray": "500 /x", "probed": "500 /", "missing": "404 /", "slow": "slow /x"}


def visit(site: Site, name: str, host: Host, rate: str, *options: str) -> None:
    site.visitor.run(["systemd-run", f"--unit=visit-{name}-{host.name}", "-pStandardOutput=null",
                      *site.curl(host, "-k", "--rate", rate, *options, f"https://{name}.test/x?secret[1-9999]")])


def reported(site: Site) -> dict[str, dict[str, str]]:
    time.sleep(2)  # The proxies look only every 10 s.
    found = {problem["unit"].removesuffix(".service"): problem for problem in json.loads(site.problems())["problems"]
             if problem["kind"] == "site-failing"}
    assert not set(found) & set(WORKING), found
    return found


def wait_reported(site: Site, names: set[str]) -> None:
    begin = time.monotonic()
    wait_until(lambda: set(reported(site)), 110, f"problems of {names}", accept=lambda found: found == names)
    print(f"       {sorted(names)} after {time.monotonic() - begin:.0f} s")


@lab_test(tier="long", hosts=4, spare=1, deadline_s=700)
def test_a_failing_site_is_a_problem_until_it_works(cluster: Cluster) -> None:
    site = Site(cluster, interval="1h")
    first, second, third = cluster.hosts
    site.ctl("apply", PUBLISH)
    first.write("/root/sites/server.py", SERVER)
    for name, fault in (FAILING | WORKING).items():
        first.write(f"/root/sites/{name}.service",
                    f"[Service]\nExecStart=/usr/bin/python3 -S %Y/server.py {fault}\n[X-Fleet]\n"
                    "Announce=http:8080\nDynamicPort=yes\n"
                    f"MachineID={first.name}\nPublish=http://{name.rstrip('@')}.test\n" + "Replicas=2\n" * ("@" in name))
    site.ctl("apply", "/root/sites")
    first.run(["sed", "-i", "1a Environment=RELEASE=2", "/root/sites/spread@.service"])
    site.ctl("apply", "/root/sites")
    site.ctl("restart", "spread@")  # Revision 3 is no release.
    proxies = lives(cluster.hosts, "publish-proxy.service")

    site.ctl("stop", "stopped")
    first.write("/run/broken", "")
    for host in cluster.hosts:
        visit(site, "spread", host, "2/m")
    for name in ("closes", "missing", "slow"):
        visit(site, name, second, "1/s")
    visit(site, "hangs", second, "1/m", "--http1.1", "--max-time", "5")
    visit(site, "left", second, "1/s", "--max-time", "3")
    visit(site, "stopped", third, "10/m")
    visit(site, "probed", first, "1/s", "-Afleet-probe")
    assert site.code("http://once.test/") == site.code("http://stray.test/x") == "500"
    site.ctl("restart", "publish-config")
    wait_reported(site, set(FAILING))
    problem = reported(site)["once"]
    assert problem["reason"] == f"http://once.test: 1 of 1 requests have failed at the proxy on {first.name}", problem
    said = site.ctl("journal", "publish-proxy", "--lines=1000")
    assert "500 once.8080 GET once.test/ " in said and "200 slow.8080 GET slow.test/x from" in said, said
    assert "missing.test" not in said and "secret" not in said, said
    assert "http://spread.test" in (said := site.ctl("status")) and "Warning: requests to " in said, said
    problem = reported(site)["spread@"]
    assert "responding with 500" in site.ctl(*problem["advice"].split()[1:])
    site.ctl(*problem["reason"].split("if the new revision 2 is the cause, run: fleetctl ")[1].split(), "--no-block")
    wait_until(lambda: "rollback" not in reported(site)["spread@"]["reason"], 60, "the advice to end with the rollback")
    down = {problem["unit"] for problem in json.loads(site.problems())["problems"] if problem["severity"] == "error"}
    assert not down & {"closes.service", "left.service", "stopped.service", "stray.service"}, "a visitor has caused an error"
    site.ctl("apply", "/root/sites/closes.service")
    site.ctl("restart", "publish-config")
    assert lives(cluster.hosts, "publish-proxy.service") == proxies

    third.power_cut()
    site.ctl("destroy", "left")
    wait_reported(site, set(FAILING) - {"stopped", "left"})
    first.run(["rm", "/run/broken"])
    wait_reported(site, set())
    assert "requests" not in site.ctl("list-notices") + site.ctl("list-applications")
    events = site.ctl("events", "--unit=spread@.service", "--kind=problem.began", "-o", "json")
    assert [json.loads(line)["problem"] for line in events.splitlines()].count("site-failing") == 1, events


@lab_test(tier="long", hosts=1, topic="dashboard", deadline_s=300)
def test_the_headline_names_a_failing_site(cluster: Cluster) -> None:
    test_dashboard.ctl(cluster, "set", "service_network=10.96.0.0/16")
    test_dashboard.start(cluster, "site.service",
                         "[Service]\nExecStart=python3 -m http.server 8099\n[X-Fleet]\nAnnounce=8099\nPublish=http://site.test\n")
    warn = "fleetctl notify requests --unit=site --severity=warning down"
    test_dashboard.start(cluster, "proxy.service", f"[Service]\nExecStart=sh -c 'while sleep 2; do {warn}; done'\n"
                         "LoadCredential=fleet.routes\n[X-Fleet]\nMayNotify=requests\nMountCredentials=yes\n")
    with test_dashboard.visit(cluster, "#/") as tab:
        tab.wait_text("Requests to site.service fail", "h1")
        tab.wait_text("fleetctl journal site.service", "[aria-label=Problems]")
