# SPDX-License-Identifier: Apache-2.0
"""An application of plain services is updated in one stop, and returns with its data (docs/design/restore-points.md)."""

from __future__ import annotations

import subprocess

from fleet import TOP, Cluster
from lab import Lab, wait_until
from pages import Reader, form
from test_probe_promises import begin
from testing import lab_test

TOPIC = "publishing"

# It serves its schema, which is its version. It refuses data of a later one.
SERVER = """
import http.server, os, pathlib, socket, sys
version, status = int(sys.argv[1]), int(sys.argv[2])
schema = pathlib.Path(os.environ["STATE_DIRECTORY"], "schema")
if schema.exists() and int(schema.read_text()) > version:
    sys.exit("the data is too new")
schema.write_text(str(version))
other = socket.create_server(("", 3000) if os.environ.get("OTHER") == "3000" else ("127.0.0.1", 0))
datagrams = socket.socket(type=socket.SOCK_DGRAM)
datagrams.bind({"udp": ("", int(os.environ["PORT"])), "any-udp": ("", 0)}.get(os.environ.get("OTHER"), ("127.0.0.1", 0)))
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(status)
        self.end_headers()
        self.wfile.write(schema.read_bytes())
    def log_message(self, *_):
        pass
http.server.ThreadingHTTPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
"""


def write(cluster: Cluster, name: str, *lines: str) -> None:
    cluster.hosts[0].write(f"/root/wiki/{name}.service", "\n".join(["[Service]", *lines, ""]))


def apply(cluster: Cluster, version: int, status: int = 200, migration: str = "true", ports: str = "yes",
          other_port: str = "") -> subprocess.CompletedProcess[str]:
    server = ["Announce=8080", "DynamicPort=yes", f"PrivatePorts={ports}", "UpdateWatchSec=1"]
    write(cluster, "db", "ExecStart=/usr/bin/python3 -S /srv/wiki.py 1000 200", "StateDirectory=db", "[X-Fleet]", *server,
          "MirrorIntervalSec=2")
    write(cluster, "migrate", "Type=oneshot", "StateDirectory=db",
          f"ExecStart=/bin/sh -c 'echo {version} >/var/lib/db/columns; {migration}'", "[X-Fleet]", "RunOnce=yes", "Needs=db",
          "MachineOf=db.service", "SharedState=yes")
    write(cluster, "web", f"ExecStart=/usr/bin/python3 -S /srv/wiki.py {version} {status}", "StateDirectory=web",
          f"Environment=OTHER={other_port}", "TimeoutStartSec=3", "[X-Fleet]", *server, "Publish=http://wiki.test",
          "Needs=db migrate.service", "Conflicts=db.service", "RollbackWithState=yes")
    return cluster.ctl(cluster.hosts[0], "apply", "/root/wiki", check=False, timeout=200)


def assert_version(cluster: Cluster, version: int) -> None:
    """The site serves it, and the other home has its columns."""
    first = cluster.hosts[0]
    wait_until(lambda: first.run(["curl", "-s", "--connect-to", "::127.0.0.1:", "http://wiki.test"], check=False).stdout, 30,
               f"version {version} to serve", accept=lambda page: page == str(version))
    assert cluster.ctl(first, "exec", "db", "cat", "/var/lib/db/columns").stdout == f"{version}\n"


def assert_ends(result: subprocess.CompletedProcess[str], status: int, *words: str) -> None:
    output = result.stdout + result.stderr
    print(output)
    assert result.returncode == status and all(word in output for word in words), output


@lab_test(tier="story", topic="features", pages=["restore-points.md"])
def test_the_guide_returns_with_the_data(lab: Lab) -> None:
    Reader(form(lab), TOP / "docs/guide/restore-points.md").follow()


@lab_test(tier="slow", hosts=3, deadline_s=400)
def test_a_failed_update_returns_with_its_data(cluster: Cluster) -> None:
    first = cluster.hosts[0]
    begin(cluster)
    for host in cluster.hosts:
        host.write("/srv/wiki.py", SERVER)
    assert_ends(apply(cluster, 1), 0)
    assert_ends(apply(cluster, 2), 0, "made a restore point on node")
    assert_version(cluster, 2)

    assert_ends(apply(cluster, 3, 500), 1, "responds with 500", "no write is lost")
    assert_version(cluster, 2)
    assert_ends(apply(cluster, 4, migration="false"), 1, "migrate.service", "no write is lost")
    assert_version(cluster, 2)
    assert_ends(apply(cluster, 2), 0)

    assert_ends(apply(cluster, 5, 500, ports="no"), 1, "will not return by itself", "rollback --with-state wiki/")
    assert_ends(cluster.ctl(first, "rollback", "wiki/", check=False), 1, "may have migrated")
    assert_ends(cluster.ctl(first, "rollback", "--with-state", "wiki/", check=False, timeout=100), 0)
    assert_version(cluster, 2)
    assert_ends(cluster.ctl(first, "rollback", "--with-state", "wiki/", check=False), 1, "has returned")

    # A port that no file names is a way in, too.
    for port, words in (("3000", "port 3000 of"), ("udp", "/udp of"), ("any-udp", "/udp of")):
        assert_ends(apply(cluster, 2, other_port=port), 0)
        assert_ends(apply(cluster, 6, 500), 1, "web.service listens on port", words, "rollback --with-state wiki/")
        assert_ends(cluster.ctl(first, "rollback", "--with-state", "wiki/", check=False, timeout=100), 0)
        assert_version(cluster, 2)

    cluster.ctl(first, "clean", "--what=moved", "wiki/")
    for host in cluster.hosts:
        assert host.run(["sh", "-c", "ls -d /var/lib/.fleet-move-?????????????-*"], check=False).stdout == ""
    wait_until(lambda: cluster.ctl(first, "is-system-running", check=False).stdout, 60, "no problem to be left",
               accept=lambda state: state == "running\n")


@lab_test(tier="slow", hosts=1)
def test_an_added_migration_returns_with_the_data(cluster: Cluster) -> None:
    [host] = cluster.hosts

    def release(script: str, status: int, *words: str) -> None:
        write(cluster, "migrate", "Type=oneshot", f"ExecStart=/bin/sh -c '{script}'", "StateDirectory=wiki", "[X-Fleet]",
              "RunOnce=yes", "MachineOf=web.service", "RollbackWithState=yes")
        assert_ends(cluster.ctl(host, "apply", "/root/wiki", check=False, timeout=100), status, *words)

    write(cluster, "web", "ExecStart=/bin/sleep inf", "StateDirectory=wiki", "[X-Fleet]", "Sticky=yes", "UpdateWatchSec=1")
    cluster.ctl(host, "apply", "/root/wiki")
    host.write("/var/lib/wiki/page", "text")
    for _ in range(2):
        release("rm /var/lib/wiki/page; false", 1, "no write is lost")
        assert host.read("/var/lib/wiki/page") == "text"
        cluster.wait_active("web.service")
    assert_ends(cluster.ctl(host, "start", "migrate", check=False), 1, "may migrate that data again")
    release("echo new >/var/lib/wiki/page", 0, "made a restore point")
    assert host.read("/var/lib/wiki/page") == "new\n"


@lab_test(tier="slow", hosts=1)
def test_a_foreign_writer_stops_nothing(cluster: Cluster) -> None:
    host, holds = cluster.hosts[0], "exec sleep infinity 3>>/var/lib/wiki/log"

    def update(version: int) -> subprocess.CompletedProcess[str]:
        write(cluster, "web", f"Environment=VERSION={version}", f"ExecStart=/bin/sh -c '{holds}'", "StateDirectory=wiki",
              "[X-Fleet]", "RollbackWithState=yes", "UpdateWatchSec=1")
        return cluster.ctl(host, "apply", "/root/wiki", check=False, timeout=200)

    # It writes to data that it does not name, but it stops with the application.
    write(cluster, "logger", f"ExecStart=/bin/sh -c 'until [ -d /var/lib/wiki ]; do sleep 1; done; {holds}'", "[X-Fleet]",
          "UpdateWatchSec=1")
    assert_ends(update(1), 0)
    host.run(["systemd-run", "--unit=foreign", "-p", "Type=exec", "sh", "-c", holds])
    before = host.run(["systemctl", "show", "-p", "InvocationID", "web"]).stdout
    assert_ends(update(2), 1, "was not updated", "of foreign.service uses it")
    assert host.run(["systemctl", "show", "-p", "InvocationID", "web"]).stdout == before
    host.systemctl("stop", "foreign")
    assert_ends(update(2), 0, "made a restore point")
