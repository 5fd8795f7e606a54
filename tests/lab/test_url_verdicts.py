# SPDX-License-Identifier: Apache-2.0
"""The leader judges a revision by its URLs, without a client (docs/design/rollouts.md). Each check has an application of its
own, and the checks of a test run side by side."""

from __future__ import annotations

import contextlib
import json
from collections import Counter
from collections.abc import Iterator
from functools import partial

from containers import Image, Registry, give_podman, write_quadlet
from fleet import Cluster
from lab import Lab, wait_until
from test_probe_promises import begin, side_by_side
from test_versions import previous_build
from testing import lab_test

TOPIC = "publishing"
LEVEL_14 = "97032748"

# Its argument is an expression for the status, or for a path to redirect to.
SERVER = """
import http.server, os, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        result = eval(sys.argv[1], {"host": self.headers["Host"], "path": self.path, "exists": os.path.exists})
        self.send_response(302 if isinstance(result, str) else result)
        self.send_header("Location", str(result))
        self.end_headers()
    def log_message(self, *_):
        pass
http.server.ThreadingHTTPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
"""
PAGE = "#!/bin/sh\nprintf 'HTTP/1.0 %s X\\r\\n\\r\\n' $STATUS\n"
SERVE = "#!/bin/sh\nhttpd -f -p 8080 -h /site &\ntrap 'sleep 1; exit 0' TERM\nwait\n"
TIMEOUT = "TimeoutStartSec=20"
SAFE = ("UpdateWatchSec=2", "UpdateOrder=start-first", "UpdateOnFailure=rollback")
ROLLED_BACK = ["done", "failed", "done"]


def history(cluster: Cluster, unit: str) -> list[dict[str, object]]:
    reply = cluster.hosts[0].run(["curl", "-s", "--unix-socket", "/run/fleet.sock", f"http://fleet/fleet/v1/history/{unit}"])
    revisions: list[dict[str, object]] = json.loads(reply.stdout)["revisions"]
    return revisions


def wait_states(cluster: Cluster, unit: str, states: list[str]) -> list[dict[str, object]]:
    return wait_until(lambda: history(cluster, unit), 200, f"{unit} to have the revisions {states}",
                      accept=lambda revisions: [revision["state"] for revision in revisions] == states)


def curl(*words: str) -> list[str]:
    return ["curl", "-s", "--max-time", "10", "--connect-to", "::127.0.0.1:", *words]


def wait_status(cluster: Cluster, url: str, status: int) -> None:
    wait_until(lambda: cluster.hosts[0].run(curl("-o/dev/null", "-w%{http_code}", url), check=False).stdout, 120,
               f"{url} to respond with {status}", accept=lambda seen: seen == str(status))


@contextlib.contextmanager
def visited(cluster: Cluster, name: str, url: str, status: int = 200, *options: str) -> Iterator[None]:
    """A visitor asks five times a second, and gets only this status."""
    host, log = cluster.hosts[0], f"/run/visits-{name}"
    wait_status(cluster, url, status)
    host.write(f"{log}.format", r"%{stderr}%{http_code}\n")
    host.run(["systemd-run", f"--unit=visitor-{name}", "-pStandardOutput=null", f"-pStandardError=file:{log}",
              *curl("--rate", "5/s", "-w", f"@{log}.format", *options, f"{url}?[1-99999]")])
    yield
    seen = Counter(host.read(log).rpartition("\n")[0].split())
    host.run(["systemctl", "stop", f"visitor-{name}"])
    assert set(seen) == {str(status)}, f"{name}: {seen}"


def apply(cluster: Cluster, name: str) -> None:
    cluster.ctl(cluster.hosts[0], "apply", "--no-block", f"/root/{name}", timeout=120)


# ---- plain services ----

def set_up(cluster: Cluster) -> None:
    begin(cluster)
    for host in cluster.hosts:
        host.write("/srv/pages.py", SERVER)


def release(cluster: Cluster, name: str, page: str, *lines: str) -> None:
    cluster.hosts[0].write(f"/root/{name}/{name}.service", "\n".join([
        "[Service]", f'ExecStart=/usr/bin/python3 -S /srv/pages.py "{page}"', TIMEOUT,
        "[X-Fleet]", "Announce=8080", "DynamicPort=yes", *SAFE, *lines, ""]))
    apply(cluster, name)


def check_broken(cluster: Cluster, name: str, page: str, failing: str, *lines: str) -> None:
    release(cluster, name, "200", *lines)
    wait_states(cluster, f"{name}.service", ["done"])
    with visited(cluster, name, failing.replace("*", "any")):
        release(cluster, name, page, *lines)
        assert f"{failing} responds with 500" in str(wait_states(cluster, f"{name}.service", ROLLED_BACK)[1]["reason"])


def check_foreign_login(cluster: Cluster) -> None:
    """The new revision would redirect in a loop if it got the requests for the other service's path."""
    release(cluster, "login", "200", "Publish=http://portal.test/auth")
    release(cluster, "portal", "200", "Publish=http://portal.test")
    wait_states(cluster, "portal.service", ["done"])
    release(cluster, "portal", "'/auth/in'", "Publish=http://portal.test")
    assert wait_states(cluster, "portal.service", ["done", "done"])[1]["healthy"]


def check_visitor(cluster: Cluster) -> None:
    """The visitor poses as fleet's probe, and gets only errors."""
    release(cluster, "crowd", "200 if path == '/' else 500", "Publish=http://crowd.test")
    wait_states(cluster, "crowd.service", ["done"])
    with visited(cluster, "crowd", "http://crowd.test/x", 500, "-Afleet-probe"):
        release(cluster, "crowd", "201 if path == '/' else 500", "Publish=http://crowd.test")
        assert wait_states(cluster, "crowd.service", ["done", "done"])[1]["healthy"]


def check_hurried_repair(cluster: Cluster) -> None:
    """The site fails through another unit. The repair does not help, and the next one crashes."""
    url = "Publish=http://hurry.test"
    release(cluster, "hurry", "500 if exists('/run/down') else 200", url)
    wait_states(cluster, "hurry.service", ["done"])
    wait_status(cluster, "http://hurry.test", 200)
    for host in cluster.hosts:
        host.write("/run/down", "")
    release(cluster, "hurry", "500", url)
    assert not wait_states(cluster, "hurry.service", ["done", "done"])[1].get("healthy")
    release(cluster, "hurry", "200", url, "[Service]", "ExecStartPre=/bin/false")
    wait_states(cluster, "hurry.service", ["done", "done", "failed", "done"])
    for host in cluster.hosts:
        host.run(["rm", "/run/down"])
    wait_status(cluster, "http://hurry.test", 200)


def check_lost_page(cluster: Cluster) -> None:
    def lost() -> list[str]:
        status = json.loads(cluster.ctl(cluster.hosts[0], "status", "-o", "json", check=False).stdout)
        return [problem["unit"] for problem in status["problems"] if problem["kind"] == "page-lost"]

    for name, page in (("api", "404"), ("gone", "200")):
        release(cluster, name, page, f"Publish=http://{name}.test")
        wait_states(cluster, f"{name}.service", ["done"])
    for name in ("api", "gone"):
        release(cluster, name, "200 if exists('/run/found') else 404", f"Publish=http://{name}.test")
    wait_until(lost, 100, "the problem page-lost", accept=lambda units: units == ["gone.service"])
    for host in cluster.hosts:
        host.write("/run/found", "")
    wait_until(lost, 100, "the end of that problem", accept=lambda units: not units)


@lab_test(tier="long", hosts=2, deadline_s=500)
def test_the_leader_judges_each_kind_of_url(cluster: Cluster) -> None:
    set_up(cluster)
    side_by_side(
        partial(check_broken, cluster, "path", "500 if path.startswith('/shop') else 200", "http://path.test/shop",
                "Publish=http://path.test/shop"),
        partial(check_broken, cluster, "wild", "500 if host.endswith('.wild.test') else 200", "http://*.wild.test",
                "Publish=http://wild.test", "Publish=http://*.wild.test"),
        partial(check_broken, cluster, "surge", "500 if path == '/in' else '/in'", "http://surge.test",
                "Publish=http://surge.test", f"MachineID={cluster.hosts[1].name}", "PrivatePorts=yes"),
        partial(check_foreign_login, cluster),
        partial(check_visitor, cluster),
        partial(check_hurried_repair, cluster),
        partial(check_lost_page, cluster))


@lab_test(tier="long", topic="upgrades", hosts=2, deadline_s=900)
def test_a_site_that_was_never_probed_counts_after_an_upgrade(lab: Lab) -> None:
    cluster = Cluster(lab)
    present, cluster.build = cluster.build, previous_build(LEVEL_14)
    cluster.start()
    set_up(cluster)
    release(cluster, "old", "200", "Publish=http://old.test")
    wait_states(cluster, "old.service", ["done"])
    with visited(cluster, "old", "http://old.test"):
        for host in cluster.hosts:
            cluster.install(host, present)
            host.systemctl("restart", "fleetd")
        level = ["curl", "-s", "--unix-socket", "/run/fleet.sock", "http://fleet/fleet/v1/level"]
        wait_until(lambda: json.loads(cluster.hosts[0].run(level, check=False).stdout or "{}").get("level", 0) >= 15, 90,
                   "feature level 15")
        release(cluster, "old", "500", "Publish=http://old.test")
        wait_states(cluster, "old.service", ROLLED_BACK)


# ---- containers ----

def check_container(cluster: Cluster, image: str, name: str, *lines: str) -> None:
    def release_status(status: int) -> None:
        write_quadlet(cluster.hosts[0], f"{name}/{name}.container", f"Image={image}", f"Environment=STATUS={status}",
                      "[Service]", TIMEOUT, "[X-Fleet]", "Announce=8080", f"Publish=http://{name}.test", *SAFE, *lines)
        apply(cluster, name)

    release_status(200)
    wait_states(cluster, f"{name}.service", ["done"])
    with visited(cluster, name, f"http://{name}.test"):
        release_status(500)
        wait_states(cluster, f"{name}.service", ROLLED_BACK)


def check_pod(cluster: Cluster, image: str) -> None:
    """Only the container's file changes, and the pod has the URL."""
    def release_status(status: int) -> None:
        write_quadlet(cluster.hosts[0], "pod/app@.container", f"Image={image}", f"Environment=STATUS={status}", "Pod=site@%i.pod",
                      "[Service]", TIMEOUT)
        apply(cluster, "pod")

    write_quadlet(cluster.hosts[0], "pod/site@.pod", "[Service]", TIMEOUT, "[X-Fleet]", "Replicas=2", "Announce=8080",
                  "DynamicPort=yes", "Publish=http://pod.test", "UpdateWatchSec=2", "UpdateOnFailure=rollback")
    release_status(200)
    wait_states(cluster, "app@.service", ["done"])
    with visited(cluster, "pod", "http://pod.test"):
        release_status(500)
        wait_states(cluster, "app@.service", ROLLED_BACK)
    release_status(202)
    assert wait_states(cluster, "app@.service", [*ROLLED_BACK, "done"])[3]["healthy"]


def push_image(registry: Registry) -> str:
    return registry.push("page:1", Image("", {"serve": SERVE, "site/cgi-bin/index.cgi": PAGE}, {"Cmd": ["/serve"]}))


@lab_test(tier="long", topic="containers", hosts=2, deadline_s=600)
def test_the_leader_judges_containers_and_pods(cluster: Cluster) -> None:
    image = push_image(give_podman(cluster))
    begin(cluster)
    side_by_side(partial(check_container, cluster, image, "fixed"),
                 partial(check_container, cluster, image, "restricted", "DynamicPort=yes", "RestrictServices=yes",
                         f"MachineID={cluster.hosts[1].name}"),
                 partial(check_pod, cluster, image))
