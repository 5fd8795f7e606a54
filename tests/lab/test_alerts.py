# SPDX-License-Identifier: Apache-2.0
"""The add-on alerts. Its receivers are on the last host, which has no fleet."""

from __future__ import annotations

import json
import time
from typing import Any

from fleet import TOP, Cluster
from lab import Host, wait_until
from pages import Reader
from publishing import PUBLISH
from test_mirrors import AUTOMATIC, problem, start_ledger, wait_rounds
from test_publish import Site
from test_publish_failures import SERVER, visit
from testing import Needs, lab_test

TOPIC = "observing"
NEEDS = Needs(hosts=4, spare=1, deadline_s=300)

# Records each HTTP request and each mail. /root/status has the status of the responses.
# The mail server refuses gone@, hangs at slow@, and rejects the text for unverified@. Both servers reject the word "spam".
RECEIVER = r"""
import http.server, json, socketserver, threading, time

def record(**fields):
    with open("/root/received", "a") as file:
        print(json.dumps(fields | {"at": time.monotonic()}), file=file)

class Web(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        status = int(open("/root/status").read()) if self.path.startswith("/hook") else 200
        status = 400 if "spam" in body else status
        if status == 200:
            record(path=self.path, body=body, headers=dict(self.headers))
        self.send_response(status)
        self.end_headers()
    do_GET = do_POST

class Mail(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 lab\r\n")
        orders = ""
        for line in self.rfile:
            orders += line.decode()
            is_refused = b"<gone@" in line
            if b"<slow@" in line:
                self.rfile.read()
            if line.startswith(b"DATA"):
                self.wfile.write(b"354 go on\r\n")
                body = b"".join(iter(self.rfile.readline, b".\r\n")).decode()
                is_refused = "<unverified@" in orders or "spam" in body
                if not is_refused:
                    record(path="mail", body=body, headers=orders)
            self.wfile.write(b"221 bye\r\n" if line.startswith(b"QUIT") else b"550 no\r\n" if is_refused else b"250 ok\r\n")

threading.Thread(target=socketserver.ThreadingTCPServer(("", 2525), Mail).serve_forever).start()
http.server.ThreadingHTTPServer(("", 8000), Web).serve_forever()
"""


class Receiver:
    def __init__(self, cluster: Cluster) -> None:
        self.host = cluster.lab.hosts[-1]
        self.url = f"http://{self.host.ip}:8000"
        self.host.write("/root/receiver.py", RECEIVER)
        self.host.write("/root/received", "")
        self.respond(200)
        self.host.run(["systemd-run", "--quiet", "--unit=receiver", "python3", "/root/receiver.py"])
        wait_until(lambda: self.host.run(["ss", "-Hltn", "sport = :8000"]).stdout, 30, "the receiver")
        for host in cluster.hosts:
            host.run(["mount", "--make-rshared", "/"])

    def respond(self, status: int) -> None:
        self.host.write("/root/status", str(status))

    def requests(self, path: str) -> list[dict[str, Any]]:
        lines = self.host.read("/root/received").split("\n")[:-1]
        return [request for request in map(json.loads, lines) if request["path"] == path]

    def wait(self, words: str, path: str = "/hook", deadline_s: float = 60) -> dict[str, Any]:
        found = wait_until(lambda: self.requests(path), deadline_s, f"{words!r} at {path}",
                           accept=lambda requests: any(words in request["body"] for request in requests))
        return next(request for request in found if words in request["body"])


def apply_alerts(cluster: Cluster, **settings: str) -> None:
    first = cluster.hosts[0]
    cluster.ctl(first, "add", "alerts", "/root/alerts")
    first.write("/root/alerts/alerts.env", "".join(f"{key}={value}\n" for key, value in settings.items()))
    cluster.ctl(first, "apply", "/root/alerts")


def fail_unit(cluster: Cluster, host: Host, *names: str) -> None:
    for name in names:
        host.write(f"/root/{name}", "[Service]\nExecStart=/bin/false\n")
    cluster.ctl(host, "start", "--no-block", *(f"/root/{name}" for name in names))


@lab_test(tier="story", pages=["alerts.md"])
def test_the_page(cluster: Cluster) -> None:
    receiver, first = Receiver(cluster), cluster.hosts[0]
    Reader(cluster, TOP / "docs/guide/alerts.md").follow()
    assert list(json.loads(receiver.wait("Alerts now run on")["body"])) == ["text"]
    fail_unit(cluster, first, "web.service")
    receiver.wait("[fleet] ERROR: web.service has failed on node")
    cluster.ctl(first, "destroy", "web.service")
    receiver.wait("[fleet] RESOLVED: web.service has failed")


@lab_test(tier="ci", deadline_s=400)
def test_its_host_loses_power(cluster: Cluster) -> None:
    """The host is the leader, too, and all timeouts are the defaults."""
    receiver = Receiver(cluster)
    cluster.wait_voters(3)
    apply_alerts(cluster, WEBHOOK_URL=f"{receiver.url}/hook", HEARTBEAT_URL=f"{receiver.url}/beat")
    fail_unit(cluster, cluster.hosts[0], "open.service")
    receiver.wait("open.service has failed")
    [home] = cluster.where_truly("alerts.service")
    cluster.ctl(home, "transfer-leadership", home.name, check=False)
    assert cluster.wait_leader() is home

    receiver.host.write("/root/received", "")
    home.power_cut()
    begin = time.monotonic()
    receiver.wait(f"ERROR: {home.name} is lost", deadline_s=90)
    print(f"       the receiver has the message after {time.monotonic() - begin:.0f} s")
    receiver.wait("open.service has failed")
    beats = wait_until(lambda: receiver.requests("/beat"), 60, "two heartbeats", accept=lambda found: len(found) >= 2)
    assert 25 < beats[1]["at"] - beats[0]["at"] < 40, beats

    # Without a leader there is no heartbeat, and no problem seems to end.
    [second] = cluster.where_truly("alerts.service")
    [third] = [host for host in cluster.others_of(second) if host.is_up]
    third.power_cut()
    since = receiver.wait("ERROR: no leader")["at"]
    wait_until(lambda: time.monotonic() > since + 35, 60, "the time of a heartbeat")
    assert not [beat for beat in receiver.requests("/beat") if beat["at"] > since]
    assert not [request for request in receiver.requests("/hook") if "RESOLVED" in request["body"]]
    home.boot()
    third.boot()
    receiver.wait("RESOLVED: no leader", deadline_s=90)
    receiver.wait(f"RESOLVED: {home.name} is lost", deadline_s=90)
    wait_until(lambda: receiver.requests("/beat")[-1]["at"] > since, 40, "the next heartbeat")


@lab_test(tier="long", hosts=5)
def test_all_receivers_on_a_worker(cluster: Cluster) -> None:
    receiver, first = Receiver(cluster), cluster.hosts[0]
    cluster.wait_voters(3)
    members = json.loads(cluster.ctl(first, "list-members", "-o", "json").stdout)
    [worker] = [member["hostname"] for member in members if member["role"] != "voter"]
    first = next(host for host in cluster.hosts if host.name != worker)
    cluster.ctl(first, "demote", worker)
    cluster.ctl(first, "set", "host_role=none")
    cluster.ctl(first, "set-credential", "alerts.WEBHOOK_URL", input=f'{receiver.url}/hook\n')
    cluster.ctl(first, "set-credential", "alerts.NTFY_TOKEN", input='tk_"se\\cret')
    cluster.ctl(first, "set-credential", "alerts.*", f"--only-on={worker}")
    cluster.hosts.sort(key=lambda host: host is not first)
    apply_alerts(cluster, WEBHOOK_FORMAT="json", NTFY_URL=f"{receiver.url}/topic", MAIL_TO='"a@lab.test b@lab.test"',
                 MAIL_FROM="fleet@lab.test", MAIL_SERVER=f"smtp://{receiver.host.ip}:2525", CLUSTER_NAME="prod")
    assert [host.name for host in cluster.where_truly("alerts.service")] == [worker]

    # A receiver that refuses or redirects delays no other, and gets its messages later.
    receiver.wait("Alerts now run")
    receiver.respond(429)
    fail_unit(cluster, first, "web.service")
    headers = receiver.wait("[prod] ERROR: web.service has failed", "/topic")["headers"]
    assert (headers["Priority"], headers["Authorization"]) == ("high", 'Bearer tk_"se\\cret'), headers
    mail = receiver.wait("Subject: [prod] ERROR: web.service has failed", "mail")
    assert "<a@lab.test>" in mail["headers"] and "<b@lab.test>" in mail["headers"], mail
    assert mail["headers"].startswith(f"EHLO {worker}\r\n"), mail
    receiver.wait("alerts.webhook: it gets nothing: the response has the status 429", "/topic")
    receiver.respond(302)
    cluster.ctl(first, "destroy", "web.service")
    receiver.wait("RESOLVED: web.service", "/topic")
    wait_until(lambda: "status 302" in cluster.ctl(first, "list-notices").stdout, 70, "the redirect to fail")
    receiver.respond(200)
    changes = json.loads(receiver.wait("RESOLVED: web.service", deadline_s=90)["body"])["changes"]
    assert [change["state"] for change in changes if change["unit"] == "web.service"] == ["began", "ended"], changes
    receiver.wait("RESOLVED: alerts.service has a warning", "/topic")
    journal = cluster.ctl(first, "journal", "-n", "all", "alerts").stdout
    assert "status 429" in journal and "/hook" not in journal and "cret" not in journal, journal

    # A flood arrives whole, in short messages.
    fail_unit(cluster, first, *(f"flood{number}.service" for number in range(30)))
    for number in range(30):
        receiver.wait(f"flood{number}.service has failed", "/topic")
    assert all(len(request["body"].encode()) < 2000 for request in receiver.requests("/topic"))

    first.write("/root/alerts/alerts.env", "SEVERITY=loud\n")
    result = cluster.ctl(first, "apply", "/root/alerts", check=False)
    assert result.returncode == 1 and "SEVERITY must be" in result.stdout + result.stderr, result
    assert cluster.where_truly("alerts.service")


@lab_test(tier="long", hosts=2, deadline_s=500)
def test_broken_receivers_hold_up_no_other(cluster: Cluster) -> None:
    receiver, first = Receiver(cluster), cluster.hosts[0]
    apply_alerts(cluster, MAIL_TO="gone@lab.test,slow@lab.test,unverified@lab.test,ops@lab.test", MAIL_FROM="fleet@lab.test",
                 MAIL_SERVER=f"smtp://{receiver.host.ip}:2525", WEBHOOK_URL=f"{receiver.url}/hook", SEVERITY="error",
                 NTFY_URL=f"http://{receiver.host.ip}:8001/closed", HEARTBEAT_URL=f"{receiver.url}/beat", WEBHOOK_FORMAT="json")
    fail_unit(cluster, first, "web.service")
    assert "<ops@lab.test>" in receiver.wait("web.service has failed", "mail")["headers"]
    cluster.ctl(first, "notify", "--unit=web.service", "--severity=error", "scan", "spam")
    for path in ("mail", "/hook"):
        receiver.wait("web.service needs attention: see fleetctl journal alerts", path)
        for broken in ("alerts.ntfy: it", "<gone@lab.test>", "<unverified@lab.test>", "<slow@lab.test>"):
            receiver.wait(f"{broken} gets nothing", path, deadline_s=200)
        assert sum("web.service has failed" in request["body"] for request in receiver.requests(path)) == 1
    beats = len(receiver.requests("/beat"))
    wait_until(lambda: receiver.requests("/beat")[beats:], 60, "a further heartbeat")


@lab_test(tier="long", hosts=2)
def test_no_heartbeat_while_no_receiver_works(cluster: Cluster) -> None:
    receiver = Receiver(cluster)
    receiver.respond(500)
    apply_alerts(cluster, WEBHOOK_URL=f"{receiver.url}/hook", HEARTBEAT_URL=f"{receiver.url}/beat")
    wait_until(lambda: problem(cluster, "notice-warning"), 60, "the warning")
    since = time.monotonic()
    wait_until(lambda: time.monotonic() > since + 35, 60, "the time of a heartbeat")
    assert not [beat for beat in receiver.requests("/beat") if beat["at"] > since]
    receiver.respond(200)
    wait_until(lambda: [beat for beat in receiver.requests("/beat") if beat["at"] > since], 90, "the next heartbeat")


@lab_test(tier="long", deadline_s=600)
def test_lost_writes(cluster: Cluster) -> None:
    """The lost host has the data and the alerts, and is the leader."""
    receiver = Receiver(cluster)
    cluster.wait_voters(3)
    home, mirror = start_ledger(cluster, *AUTOMATIC)
    others = [host.name for host in cluster.others_of(home)]
    cluster.ctl(home, "cordon", *others)
    apply_alerts(cluster, WEBHOOK_URL=f"{receiver.url}/hook")
    cluster.ctl(home, "undrain", *others)
    cluster.ctl(home, "transfer-leadership", home.name, check=False)
    assert cluster.wait_leader() is home and cluster.where_truly("alerts.service") == [home]
    wait_rounds(cluster)
    home.power_cut()
    receiver.wait(f"from {home.name} to its mirror; the writes of at most", deadline_s=120)

    wait_rounds(cluster, besides=mirror)
    home.boot()
    receiver.wait(f"{home.name} keeps the data from before the failover", deadline_s=150)
    cluster.ctl(mirror, "stop", "db.service")
    cluster.ctl(mirror, "move", "--mirror", "db.service")
    receiver.wait(f"from {mirror.name} to its mirror; the writes of at most")
    receiver.wait("clean deletes all 2 copies")
    assert sum(request["body"].count("has failed over") for request in receiver.requests("/hook")) == 2

    receiver.host.write("/root/received", "")
    cluster.ctl(mirror, "restart", "alerts.service")
    receiver.wait("Alerts now run")
    fail_unit(cluster, mirror, "later.service")
    receiver.wait("later.service")
    assert f"from {home.name} to its mirror" not in str(receiver.requests("/hook"))
    cluster.ctl(mirror, "set-credential", "alerts.WEBHOOK_URL", input=f"{receiver.url}/hook2")
    cluster.ctl(mirror, "restart", "alerts.service")
    receiver.wait(f"from {home.name} to its mirror", "/hook2")


@lab_test(tier="long", topic="publishing", hosts=2, deadline_s=500)
def test_a_failing_site_is_sent_beside_another_warning(cluster: Cluster) -> None:
    site, receiver, first = Site(cluster, interval="1h"), Receiver(cluster), cluster.hosts[0]
    site.ctl("apply", PUBLISH)
    apply_alerts(cluster, WEBHOOK_URL=f"{receiver.url}/hook")
    first.write("/root/site/server.py", SERVER)
    first.write("/root/site/web.service", "[Service]\nExecStart=/usr/bin/python3 -S %Y/server.py 500 /\n"
                "[X-Fleet]\nAnnounce=http:8080\nDynamicPort=yes\nPublish=http://web.test\n")
    site.ctl("apply", "/root/site")
    site.ctl("notify", "backup", "--unit=web", "--severity=warning", "a file was skipped")
    receiver.wait("a file was skipped")
    first.write("/run/broken", "")
    begin = time.monotonic()
    visit(site, "web", first, "1/s")
    print(f"       the alert came after {receiver.wait('http://web.test', deadline_s=120)['at'] - begin:.0f} s")


@lab_test(tier="long", topic="publishing", hosts=2, deadline_s=500)
def test_an_outage_without_visitors_is_one_error(cluster: Cluster) -> None:
    site, receiver, first = Site(cluster, interval="1h"), Receiver(cluster), cluster.hosts[0]
    site.ctl("apply", PUBLISH)
    apply_alerts(cluster, WEBHOOK_URL=f"{receiver.url}/hook")
    first.write("/root/site/server.py", SERVER)
    first.write("/root/site/db.service", "[Service]\nExecStart=/usr/bin/python3 -m http.server 5432\n"
                "ExecStartPost=/bin/rm -f /run/broken\nExecStopPost=/bin/touch /run/broken\n[X-Fleet]\nAnnounce=5432\n")
    first.write("/root/site/web.service", "[Service]\nExecStart=/usr/bin/python3 -S %Y/server.py 500 /\n"
                "[X-Fleet]\nAnnounce=http:8080\nDynamicPort=yes\nPublish=http://web.test\nNeeds=db\n")
    site.ctl("apply", "/root/site")
    receiver.wait("Alerts now run")
    first.systemctl("kill", "--signal=KILL", "db.service")
    text = json.loads(receiver.wait("web.test")["body"])["text"]
    assert text.startswith("[fleet] ERROR: http://web.test is down: web.service responds with 500"), text
    assert "rollback" not in text, text
    assert "\n[fleet]   cause: db.service has failed" in text, text
    print(said := cluster.ctl(first, "status", check=False).stdout)
    assert "Error: http://web.test is down" in said and "cause: db.service has failed" in said, said
    site.ctl("restart", "db")
    receiver.wait("RESOLVED: http://web.test is down", deadline_s=120)
    assert len(receiver.requests("/hook")) == 3, receiver.requests("/hook")

    # Only the regular request can find an error without a cause.
    first.write("/run/broken", "")
    wait_until(lambda: problem(cluster, "site-down"), 70, "the next outage")
    site.ctl("stop", "web")
    wait_until(lambda: not problem(cluster, "site-down"), 20, "a stop to end the outage")
