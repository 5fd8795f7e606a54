# SPDX-License-Identifier: Apache-2.0
"""Publish= with the add-on publish: Debian's HAProxy and lego, and pebble as the CA. The last host is the CA and the visitor."""

from __future__ import annotations

import contextlib
import itertools
import json
import subprocess
import time
from collections.abc import Iterator

from fleet import Cluster, install_names, write_service
from lab import Host, wait_until
from publishing import PUBLISH, ROOT, Pebble, prepare, self_signed
from testing import lab_test
from witness import lives

TOPIC = "publishing"
DEADLINE_S = 90

# Responds with its argument and the X-Forwarded-* headers. After an upgrade, it echoes lines. /crash gets no response.
SERVER = """
import os, socketserver, sys, time
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        while self.respond():
            pass
    def respond(self):
        head = []
        while line := self.rfile.readline().decode().strip().lower():
            head.append(line)
        if "upgrade: websocket" in head:
            self.wfile.write(b"HTTP/1.1 101 OK\\r\\nConnection: upgrade\\r\\nUpgrade: websocket\\r\\n"
                             b"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\\r\\n\\r\\n")
            self.wfile.writelines(self.rfile)
        elif head and "/crash" in head[0]:
            with open("/run/crashes", "a") as log:
                log.write("x")
        elif head and "/upload" in head[0]:
            time.sleep(3)
            self.rfile.read(20_000_000)
            self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n")
        elif head:
            body = " ".join([sys.argv[1], *(line.split()[1] for line in sorted(head) if line.startswith("x-forwarded-"))])
            self.wfile.write(f"HTTP/1.1 200 OK\\r\\nX-Port: {self.client_address[1]}\\r\\n"
                             f"Content-Length: {len(body)}\\r\\n\\r\\n{body}".encode())
            return "connection: close" not in head
socketserver.TCPServer.handle_error = lambda *_: None
socketserver.TCPServer.request_queue_size = 128
socketserver.TCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
"""

SERVICE = """[Service]
ExecStart=/usr/bin/python3 -S %Y/server.py {text}
ExecStop=/bin/sleep 1
[X-Fleet]
Replicas={replicas}
Announce=http:8080
DynamicPort=yes
HealthCheck=tcp://127.0.0.1:${{PORT}}
UpdateOrder=start-first
UpdateWatchSec=100ms
"""


class Site:
    def __init__(self, cluster: Cluster, lifetime_s: int = 90 * 86400, interval: str = "30s", chain_length: int = 1) -> None:
        self.cluster = cluster
        self.host, self.visitor = cluster.hosts[0], cluster.lab.hosts[-1]
        self.ca = Pebble(self.visitor, lifetime_s, chain_length)
        for host in cluster.hosts:
            prepare(host)
            install_names(host, cluster.build)
        self.ctl("add", "publish", PUBLISH)
        self.append("publish.env", self.ca.settings)
        self.host.write(f"{PUBLISH}/publish-issue.timer.d/interval.conf", f"[Timer]\nOnUnitInactiveSec={interval}\n")
        self.ctl("set", "service_network=10.96.0.0/16")

    def append(self, name: str, text: str) -> None:
        self.host.write(f"{PUBLISH}/{name}", self.host.read(f"{PUBLISH}/{name}") + text)

    def ctl(self, *words: str, status: int = 0, text: str | None = None) -> str:
        result = self.cluster.ctl(self.host, *words, check=False, timeout=200, input=text)
        assert result.returncode == status, result
        return result.stdout + result.stderr

    def publish(self, name: str, *urls: str, replicas: int = 1, text: str = "", status: int = 0) -> str:
        self.host.write(f"/root/{name}/server.py", SERVER)
        self.host.write(f"/root/{name}/{name}@.service",
                        SERVICE.format(text=text or name, replicas=replicas) + "".join(f"Publish={url}\n" for url in urls))
        return self.ctl("apply", f"/root/{name}", status=status)

    def curl(self, host: Host, *words: str) -> list[str]:
        return ["curl", "-s", "--max-time", "20", "--cacert", ROOT, "--connect-to", f"::{host.ip}:", *words]

    def get(self, url: str, *options: str, at: Host | None = None) -> str:
        return self.visitor.run(self.curl(at or self.host, *options, url)).stdout

    def code(self, url: str, *options: str) -> str:
        return self.get(url, "-o/dev/null", "-w%{http_code} %{redirect_url}", *options).strip()

    def wait_trusted(self, *urls: str) -> None:
        wait_until(lambda: all(self.get(url, "-f", at=host) for url in urls for host in self.cluster.hosts if host.is_up),
                   DEADLINE_S, f"trusted certificates of {urls}")

    def certificates(self, name: str) -> set[str]:
        return {self.get(f"https://{name}/.well-known/fleet-health", "-k", "-w%{certs}", at=host)
                for host in self.cluster.hosts if host.is_up}

    def wait_renewed(self, name: str) -> None:
        def is_renewed() -> bool:
            time.sleep(1)  # Each look takes several handshakes.
            return not old & self.certificates(name)

        old = self.certificates(name)
        wait_until(is_renewed, 2 * DEADLINE_S, f"a new certificate of {name}")

    def problems(self) -> str:
        return self.cluster.ctl(self.host, "status", "-o", "json", check=False).stdout

    def wait_problem(self, *parts: str) -> None:
        wait_until(self.problems, DEADLINE_S, f"a problem with {parts}", accept=lambda text: all(part in text for part in parts))

    @contextlib.contextmanager
    def without_loss(self, event: str) -> Iterator[None]:
        """200 requests a second."""
        def lines() -> list[str]:
            return self.visitor.read("/run/load").rpartition("\n")[0].splitlines()

        self.visitor.write("/run/load", "")
        for host in self.cluster.hosts:
            for version, method in itertools.product(("1.1", "2"), ("GET", "POST")):
                self.visitor.run(["systemd-run", f"--unit=load-{host.name}-{version}-{method}", "-pStandardOutput=null",
                                  "-pStandardError=append:/run/load",
                                  "sh", "-c", '"$@" 2>&1 >/dev/null | grep --line-buffered . >&2', "-",
                                  *self.curl(host, f"--http{version}", f"-X{method}", "--rate", "17/s", "-w",
                                             "%{stderr}%{http_code} %{http_version} %{errormsg}\n", "https://a.test/[1-99999]")])
        yield
        count = len(lines())
        wait_until(lambda: len(lines()) > count + 100, DEADLINE_S, "further requests")
        self.visitor.systemctl("stop", "load-*")
        print(f"       {event}: {len(lines())} requests")
        assert set(lines()) == {"200 1.1 ", "200 2 "}, set(lines())

    @contextlib.contextmanager
    def with_websocket(self) -> Iterator[None]:
        with self.visitor.popen(["socat", "-T600", "-", f"OPENSSL:{self.host.ip}:443,verify=0,snihost=a.test"],
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
            assert client.stdout is not None
            print("GET / HTTP/1.1\r\nHost: a.test\r\nConnection: upgrade\r\nUpgrade: websocket\r\n"
                  "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r", file=client.stdin, flush=True)
            assert " 101 " in client.stdout.readline()
            yield
            print("still there", file=client.stdin, flush=True)
            assert "still there\n" in client.stdout


@lab_test(tier="long", hosts=5, spare=2, deadline_s=400)
def test_each_certificate_is_ordered_once(cluster: Cluster) -> None:
    site = Site(cluster)
    site.ca.point("a.test", cluster.hosts[1].ip)
    site.ca.point("b.test", f"fd77::{cluster.hosts[2].number}")
    assert "WARNING" not in (said := site.ctl("apply", PUBLISH)), said
    proxies = lives(cluster.hosts, "publish-proxy.service")
    begin = time.monotonic()
    assert "Published https://a.test" in site.publish("web", "https://a.test", "https://b.test", "http://c.test")
    assert all(site.get("http://c.test", at=host).startswith("web ") for host in cluster.hosts)
    site.wait_trusted("https://a.test", "https://b.test")
    print(f"       trusted after {time.monotonic() - begin:.0f} s")
    assert lives(cluster.hosts, "publish-proxy.service") == proxies
    assert "Published https://b.test, with a valid certificate" in site.ctl("apply", "/root/web")
    assert "https://a.test https://b.test http://c.test" in site.ctl("list-services", "web")
    assert set(site.host.run(["ps", "-o", "user=", "-C", "haproxy"]).stdout.split()) == {"haproxy"}

    steady = lives(cluster.hosts, "publish-config.service")
    late = cluster.lab.hosts[3]
    prepare(late)
    cluster.add(late)
    install_names(late, cluster.build)
    site.wait_trusted("https://a.test", "https://b.test")
    cluster.wait_leader().systemctl("restart", "fleetd")
    cluster.wait_ready()
    site.ctl("apply", PUBLISH)
    late.reboot()
    site.wait_trusted("https://a.test")
    assert site.ca.orders() == 2 and lives(cluster.hosts[:3], "publish-config.service") == steady


def lose_host(site: Site, lost: Host) -> None:
    """A request that meets the dead host takes at least the proxy's timeout, and is counted as a retry."""
    def retries() -> list[str]:
        ask = "echo show stat | socat - /run/publish-proxy/worker.sock | grep ^web.8080,BACKEND | cut -d, -f16"
        return [host.run(["sh", "-c", ask]).stdout for host in others]

    others = site.cluster.others_of(lost)
    site.host = others[0]
    assert lives([lost], "web@*")
    for host in others:  # Leaves shared connections behind.
        site.get("https://a.test/[1-20]", "--parallel", at=host)
    lost.power_cut()
    time.sleep(2)  # The promised time.
    before = retries()
    for host in others:
        assert site.get("https://a.test/[1-30]", at=host).count("web ") == 30
    assert retries() == before != ["", ""]


@lab_test(tier="long", hosts=4, spare=1, deadline_s=700, conf={"agent_ttl": "10s"})
def test_no_request_fails(cluster: Cluster) -> None:
    site = Site(cluster, lifetime_s=75, interval="5s")
    site.ca.point("a.test", site.host.ip)
    assert "no proxy" in site.publish("web", "https://a.test", replicas=3)
    site.ctl("apply", PUBLISH)
    site.wait_trusted("https://a.test")
    with site.without_loss("a release and a rollback"):
        site.publish("web", "https://a.test", replicas=3, text="next")
        assert site.get("https://a.test").startswith("next ")
        site.ctl("rollback", "web@")
    with site.without_loss("a drain"):
        site.ctl("drain", cluster.hosts[2].name)
    site.ctl("uncordon", cluster.hosts[2].name)
    with site.without_loss("a new route and a renewal"), site.with_websocket():
        site.publish("api", "https://a.test/api")
        site.wait_renewed("a.test")

    [issuer] = cluster.where_truly("publish-issue.timer")
    site.ca.point("a.test", cluster.others_of(issuer)[0].ip)
    print(f"       the lost host {'leads' if cluster.leader() is issuer else 'does not lead'}")
    lose_host(site, issuer)
    site.wait_renewed("a.test")
    site.wait_trusted("https://a.test")
    site.publish("late", "http://late.test")
    assert site.get("http://late.test").startswith("late ")
    site.ctl("stop", "--no-block", "publish-issue.timer")
    site.wait_problem("certificate-ending", "publish.cert.a.test")


def check_requests(site: Site) -> None:
    ip = site.visitor.ip
    for path, service in (("/api", "api"), ("/api/x?y", "api"), ("/apiv2", "web"), ("/", "web")):
        assert site.get(f"https://a.test{path}") == f"{service} {ip} a.test https"
    assert site.get("https://a.test", "-HHost: A.Test.:8443", "-HX-Forwarded-For: 192.0.2.1") == f"web {ip} a.test.:8443 https"
    assert site.code("http://a.test/x?y", "-HX-Forwarded-Proto: https") == "308 https://a.test/x?y"
    assert site.code("https://a.test/api/../x", "--path-as-is") == "400"
    assert site.code("http://other.test/") == "404"
    assert site.code("http://other.test/.well-known/fleet-health") == "200"
    challenge = "/.well-known/acme-challenge/"
    answer = site.get(f"http://a.test{challenge}to-ken", "-w %{content_type}")
    assert answer.startswith("to-ken.") and answer.endswith(" text/plain"), answer
    assert site.get(f"http://a.test{challenge}<b>") == "" and site.code(f"http://other.test{challenge}token") == "404"


def check_shared_connections(site: Site) -> None:
    def ports(*options: str) -> list[str]:
        return site.get("https://a.test/[1-40]", "--rate", "40/s", "-o/dev/null", "-w%header{x-port} ", *options).split()

    for shared in (ports(), ports("--data", "")):
        assert 1 < max(map(shared.count, shared)) < 15, shared
    # If the connection to the instance was used before, HAProxy closes the visitor's too, without a status.
    crashed = site.visitor.run(site.curl(site.host, "--http1.1", "-o/dev/null", "-w%{http_code}", "https://a.test/crash"),
                               check=False)
    assert crashed.stdout in ("502", "000") and site.host.read("/run/crashes") == "x", crashed
    site.visitor.run(["truncate", "-s20000000", "/run/upload"])
    assert site.code("https://a.test/upload", "-T/run/upload") == "200"
    stream = site.curl(site.host, "--http2", "-T-", "-o/dev/null", "-w%{http_code}", "https://a.test/upload")
    assert site.visitor.run(["sh", "-c", '"$@" </run/upload', "-", *stream], check=False).stdout == "200"


def check_own_certificates(site: Site) -> None:
    ordered, own = site.certificates("a.test"), site.certificates("www.own.test")
    assert "it has no certificate" in site.ctl("set-credential", "publish.own.good", text="nonsense")
    assert site.certificates("www.own.test") == own
    site.ctl("remove-credential", "publish.own.good")
    site.ctl("set-credential", "publish.own.a", text=self_signed(site.host, "DNS:a.test"))
    assert site.certificates("a.test") != ordered
    site.ctl("remove-credential", "publish.own.a")
    site.wait_trusted("https://a.test")
    assert site.certificates("a.test") == ordered and site.certificates("www.own.test") == own


def check_snippets(site: Site) -> None:
    site.host.write(f"{PUBLISH}/conf.d/backend-api.cfg", "nonsense\n")
    assert "nonsense" in site.ctl("apply", PUBLISH, status=1)
    assert site.code("https://a.test/api") == "200"
    site.host.write(f"{PUBLISH}/conf.d/backend-api.cfg", "http-request deny\n")
    site.host.write(f"{PUBLISH}/conf.d/backend-admin.cfg", "http-request deny\n")
    site.append("publish.env", f"TRUSTED_PROXIES=192.0.2.0/24 {site.visitor.ip}\n")
    site.ctl("apply", PUBLISH)
    site.wait_problem("conf.d/backend-admin.cfg is not used")
    site.host.run(["rm", f"{PUBLISH}/conf.d/backend-admin.cfg"])
    assert site.code("https://a.test/api") == "403"
    assert "192.0.2.1 a.test https" in site.get("http://a.test", "-HX-Forwarded-Proto: https", "-HX-Forwarded-For: 192.0.2.1")


def check_dns_challenge(site: Site) -> None:
    """With another address of the CA, the certificate of a.test is replaced, too."""
    ca, old = site.visitor, site.certificates("a.test")
    site.host.write("/usr/local/bin/set-txt", """#!/bin/sh
test "$1" != present || curl -sf -d "{\\"host\\":\\"$2\\",\\"value\\":\\"$3\\"}" "$DNS_API/set-txt"
""", 0o755)
    site.ctl("set-credential", "publish-issue.env.DNS_API", text=f"http://{ca.ip}:8055")
    site.append("publish.env", f"ACME_SERVER=https://{ca.name}:14000/dir\nDNS_PROVIDER=exec\nEXEC_PATH=/usr/local/bin/set-txt\n"
                f"LEGO_OPTIONS=--dns.resolvers={ca.ip}:8053 --dns.disable-cp\n")
    site.publish("web", "https://a.test", "https://*.wild.test")
    site.wait_problem("a wildcard needs DNS_PROVIDER")
    site.ctl("apply", PUBLISH)
    site.wait_trusted("https://any.wild.test")
    wait_until(lambda: site.certificates("a.test") != old and "run-failed" not in site.problems(), DEADLINE_S, "the other CA")


@lab_test(tier="long", hosts=2, spare=1, deadline_s=500)
def test_pitfalls(cluster: Cluster) -> None:
    """The hosts cannot resolve the names, as behind NAT."""
    site = Site(cluster, interval="3s")
    site.ca.point("a.test", site.host.ip)
    site.ca.point("closed.test", site.visitor.ip)
    site.host.run(["sh", "-c", f"echo {site.visitor.ip} closed.test >>/etc/hosts"])
    own = self_signed(site.host, "DNS:*.own.test")
    site.ctl("set-credential", "publish.own.good", text=own)
    site.ctl("set-credential", "publish.own.bad", text=own[own.index("-----BEGIN CERTIFICATE"):])
    site.ctl("apply", PUBLISH)
    site.publish("web", "https://a.test", "https://closed.test", "https://www.own.test")
    site.wait_trusted("https://a.test")
    site.wait_problem("run-failed", "publish.own.bad", "connection refused", f"resolves to {site.visitor.ip}")
    assert own.splitlines()[-3] in site.certificates("www.own.test").pop()
    [service] = json.loads(site.ctl("list-services", "-o", "json", "web"))
    assert "pending" in str(service["urls"]), service
    site.ctl("remove-credential", "publish.own.bad")
    wait_until(lambda: "publish.own.bad" not in site.problems(), DEADLINE_S, "another run of the issuer")
    assert site.ca.orders() == 2
    check_own_certificates(site)

    site.publish("web", "https://a.test", "https://refused.test", "https://nowhere.test")
    site.wait_problem("refused.test: ", "forbidden", "nowhere.test: ")
    site.publish("web", "https://a.test")
    assert site.code("http://refused.test") == "404"
    assert "taken by web@.service" in site.publish("api", "https://a.test", status=1)
    site.publish("api", "https://a.test/api")
    assert "Publish=" in site.ctl("set", "service_network=", status=1)
    check_requests(site)
    check_shared_connections(site)
    check_snippets(site)
    check_dns_challenge(site)


@lab_test(tier="long", hosts=2, spare=1, deadline_s=300)
def test_a_name_has_four_attempts_an_hour(cluster: Cluster) -> None:
    """The test lets time pass by dating the last attempt back."""
    def attempts_after(seconds: int) -> int:
        settings, line = site.host.read("/tmp/attempts").splitlines()
        name, count, _, reason = line.split(" ", 3)
        site.ctl("set-credential", "publish-issue.attempts",
                 text=f"{settings}\n{name} {count} {int(time.time()) - seconds} {reason}\n")
        return issue()

    def issue() -> int:
        site.ctl("start", "publish-issue.service", status=1)
        site.ctl("run", "--wait", "-p", "LoadCredential=a:publish-issue.attempts", "--", "sh", "-c",
                 "cd $CREDENTIALS_DIRECTORY && cp a /tmp/attempts")
        return site.ca.orders()

    site = Site(cluster)
    site.host.write(f"{PUBLISH}/publish-issue.timer.d/interval.conf", "[Timer]\nOnActiveSec=\nOnActiveSec=1d\n")
    site.publish("web", "https://nowhere.test")
    site.ctl("apply", PUBLISH)
    assert issue() == 1
    for count, pause_s in enumerate((60, 300, 900, 3600), 1):
        assert [attempts_after(pause_s - 40), attempts_after(pause_s)] == [count, count + 1]


def has_keys(host: Host) -> bool:
    return host.run(["test", "-e", "/run/publish"], check=False).returncode == 0


def check_stopped_units(site: Site) -> None:
    fault = f"publish-proxy.service does not serve on {site.host.name}"
    site.ctl("stop", "publish-proxy.service")
    assert fault in site.ctl("apply", "/root/web", status=1) and fault in site.ctl("list-applications")
    assert fault in site.publish("api", "http://b.test", status=1)
    site.ctl("start", "publish-proxy.service")
    assert site.code("http://b.test") == "200"

    site.host.systemctl("stop", "publish-proxy")
    assert fault in site.ctl("apply", "/root/web", status=1)
    site.host.run(["systemd-run", "--unit=squatter", "-pType=exec", "socat", "TCP4-LISTEN:80,reuseaddr,fork", "/dev/null"])
    site.host.systemctl("start", "publish-proxy", check=False)
    assert fault in site.ctl("apply", "--deadline=5s", "/root/web", status=1)
    site.host.systemctl("stop", "squatter")
    wait_until(lambda: fault not in site.ctl("list-services"), DEADLINE_S, "the proxy's restart")

    said = site.publish("api", "http://b.test", replicas=0)
    assert "no active instance" in said and "Published" not in said, said


def check_moved_name(site: Site) -> None:
    """Two applications exchange their names, and a rollback of both returns them."""
    def owners() -> list[str]:
        return [site.get(url)[:3] for url in ("https://a.test", "http://b.test")]

    site.publish("api", "http://b.test")
    assert "taken" in site.publish("api", "https://a.test", status=1)
    assert "taken" in site.publish("web", "http://b.test", status=1)
    site.ctl("apply", "/root/web", "/root/api")
    assert owners() == ["api", "web"]
    assert "taken" in site.ctl("rollback", "web@", status=1)
    assert "Published http://b.test" in site.ctl("rollback", "web@", "api@")
    assert owners() == ["web", "api"]
    site.publish("api", "http://b.test")


@lab_test(tier="long", hosts=3, spare=1, deadline_s=500)
def test_entry_hosts(cluster: Cluster) -> None:
    site = Site(cluster, interval="3s")
    entry = site.host
    site.ca.point("a.test", entry.ip)
    site.publish("web", "https://a.test")
    site.ctl("apply", PUBLISH)
    site.wait_trusted("https://a.test")
    proxy = lives([entry], "publish-proxy.service")
    for unit in ("proxy", "config"):
        site.host.write(f"{PUBLISH}/publish-{unit}.service.d/entry.conf", f"[X-Fleet]\nMachineMetadata=hostname={entry.name}\n")
    site.ctl("apply", PUBLISH)
    site.publish("api", "https://a.test/api")
    assert site.get("https://a.test/api").startswith("api ") and lives(cluster.hosts, "publish-proxy.service") == proxy
    former = cluster.hosts[1]
    wait_until(lambda: not has_keys(former), DEADLINE_S, "the keys to leave")
    rival = write_service(entry, "rival.service", {"MachineID": entry.name, "Announce": "443"})
    assert "port 443/tcp is taken by publish-proxy.service" in site.ctl("start", rival, status=1)
    site.ctl("destroy", "rival.service")
    check_stopped_units(site)
    check_moved_name(site)

    site.ctl("destroy", "publish/")
    assert not has_keys(entry) and "no proxy" in site.ctl("apply", "/root/api")
    site.ctl("apply", PUBLISH)
    assert site.code("https://a.test") == "200" and site.ca.orders() == 1


@lab_test(tier="long", hosts=3, spare=1, deadline_s=300)
def test_entry_host_without_a_leader(cluster: Cluster) -> None:
    site = Site(cluster)
    site.publish("web", "http://a.test", replicas=2)
    site.ctl("apply", PUBLISH)
    leader = cluster.wait_leader()
    [entry] = cluster.others_of(leader)
    leader.systemctl("stop", "fleetd")
    entry.systemctl("kill", "--signal=KILL", "publish-proxy")
    site.wait_trusted("http://a.test")
    entry.power_cut()
    entry.boot()
    assert site.get("http://a.test", at=leader).startswith("web ")
    leader.systemctl("start", "fleetd")
    site.wait_trusted("http://a.test")


@lab_test(tier="long", hosts=2, spare=1, deadline_s=300)
def test_entry_host_without_service_addresses(cluster: Cluster) -> None:
    site = Site(cluster)
    site.publish("web", "http://a.test")
    site.ctl("apply", PUBLISH)
    site.host.systemctl("stop", "fleet-forward.path", "fleet-forward.service")
    site.host.run(["sed", "-i", "s/a.test/b.test/", "/root/web/web@.service"])
    assert "Not all proxies serve" in site.ctl("apply", "/root/web", status=1)
    assert "does not serve service addresses" in site.ctl("journal", "--lines=100", "publish-config")
    proxy = lives([site.host], "publish-proxy.service")
    site.host.systemctl("kill", "--signal=KILL", "publish-proxy")
    wait_until(lambda: lives([site.host], "publish-proxy.service") != proxy
               and site.code("http://a.test/.well-known/fleet-health") != "000", 30, "the proxy with its last configuration")
    site.host.systemctl("start", "fleet-forward.path")
    site.ctl("resume", "publish-config")
    assert "Published http://b.test" in site.ctl("apply", "/root/web")
    assert site.code("http://b.test") == "200"

    site.host.systemctl("stop", "fleet-forward.path", "fleet-forward.service")
    assert "Not all proxies serve" in site.ctl("rollback", "web@", status=1)
    wait_until(lambda: site.host.systemctl("show", "-PSubState", "publish-config").stdout != "start\n", 60, "a failure")
    site.ctl("destroy", "publish/")
    assert not has_keys(site.host)


def restore(site: Site) -> None:
    site.host.systemctl("stop", "fleetd")
    site.host.run(["sh", "-c", "rm -rf /var/lib/fleet/*"])
    site.cluster.configure(site.host, {"bootstrap": None, "join": None})
    site.host.run(["fleetd", "--restore", "/root/backup"], timeout=60)
    site.host.run(["rm", "/root/backup"])
    site.host.systemctl("start", "fleetd")
    site.cluster.wait_ready()


@lab_test(tier="long", hosts=2, spare=1, deadline_s=400)
def test_a_rename_and_restores(cluster: Cluster) -> None:
    site = Site(cluster, interval="3s")
    site.ca.point("a.test", site.host.ip)
    site.publish("web", "https://a.test")
    site.ctl("apply", PUBLISH)
    site.wait_trusted("https://a.test")
    site.host.run(["mv", "/root/web/web@.service", "/root/web/www@.service"])
    assert "taken by web@.service" in site.ctl("apply", "/root/web", status=1)
    site.ctl("apply", "--prune", "/root/web")
    assert site.code("https://a.test") == "200"

    site.ctl("backup", "--with-credentials", "/root/backup")
    site.publish("api", "http://b.test")
    restore(site)
    site.publish("api", "http://c.test")
    assert [site.code(url) for url in ("https://a.test", "http://b.test", "http://c.test")] == ["200", "404", "200"]
    assert site.ca.orders() == 1

    site.ctl("backup", "/root/backup")
    restore(site)
    assert site.code("https://a.test") == "200"
    site.ctl("remove-credential", "publish.cert.a.test", "publish.thumbprint", "publish-issue.account", "publish-issue.attempts")
    wait_until(lambda: site.ca.orders() == 2 and "valid cert" in site.ctl("apply", "/root/web"), DEADLINE_S, "a new order")
    site.wait_trusted("https://a.test")
    site.wait_problem('"problems":[]')


@lab_test(tier="long", hosts=1)
def test_only_the_unit_has_the_right(cluster: Cluster) -> None:
    [host] = cluster.hosts
    install_names(host, cluster.build)
    command = ["fleetctl", "set-credential", "--file=/etc/hosts"]
    for name, status in (("own.a", 0), ("other", 1)):
        host.write(f"/root/{name}.service", f"[Service]\nType=oneshot\nUser=nobody\nExecStart={' '.join(command)} {name}\n"
                   "[X-Fleet]\nRunOnce=yes\nMaySetCredential=own.*\n")
        result = cluster.ctl(host, "start", f"/root/{name}.service", check=False)
        assert result.returncode == status, result
    for name, source, status in (("own.a", "/etc/passwd", 1), ("own.new", "/etc/hosts", 0)):
        result = cluster.ctl(host, "run", "--wait", "--uid=nobody", "-p", "MaySetCredential=own.*",
                             "fleetctl", "set-credential", "--new", f"--file={source}", name, check=False)
        assert result.returncode == status and ("another value" in result.stdout + result.stderr) == bool(status), result
    cluster.ctl(host, "remove-credential", "own.new")
    result = host.run(["systemd-run", "--pipe", "--uid=nobody", *command, "own.b"], check=False)
    assert "not a unit of the cluster" in result.stderr, result
    assert "403" in host.run(["curl", "-s", "--unix-socket", "/run/fleet/units.sock", "http://localhost/fleet/v1/units"]).stdout
    assert cluster.ctl(host, "list-credentials", "--no-legend").stdout.count("\n") == 1


# Responds with the request's line and headers.
MIRROR = """
import socketserver
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        head = b"".join(iter(self.rfile.readline, b"\\r\\n"))
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + head)
socketserver.TCPServer(("", 8080), Handler).serve_forever()
"""
OUTSIDE_PATHS = ["/api/..\\admin", "/api/x\\..\\..\\admin", "/api/..%5Cadmin", "/api/x%5c.%2E%5c..%5cadmin", "/api/..;/admin",
                 "/api/..%3b/admin", "/api/..#", "/api/..", "/api/..?x"]
# A service may parse these as a URL with the path /admin.
OUTSIDE_HOSTS = ["shop.test:/admin?", "shop.test:\\admin#", "x/admin?, shop.test"]
OUTSIDE_URLS = ["http://x\\admin?@shop.test/api/"]
# The proxy believes these headers only from TRUSTED_PROXIES, and the others from no client.
PROXY_HEADERS = ["X-Forwarded-For", "X-Forwarded-Host", "Forwarded", "X-Real-IP", "Client-IP", "X-Client-IP", "True-Client-IP",
                 "X-Original-URL", "X-Rewrite-URL"]
DISGUISED_HEADERS = ["X_Forwarded_For", "X-Forwarded_For", "X_Forwarded-Proto", "X.Forwarded.For", "X_Real_IP", "Client_IP",
                     "X_Original_URL", "Proxy"]


@lab_test(tier="long", hosts=2, spare=1, deadline_s=300)
def test_no_request_gets_past_the_rules(cluster: Cluster) -> None:
    def send(target: str, *headers: str, name: str = "shop.test") -> str:
        request = "\r\n".join([f"GET {target} HTTP/1.1", f"Host: {name}", "Connection: close", *headers, "", ""])
        return site.visitor.run(["socat", "-t20", "-", f"TCP:{site.host.ip}:80,shut-none"], input=request).stdout.lower()

    def passed_headers() -> list[str]:
        names = [*PROXY_HEADERS, *DISGUISED_HEADERS, "My_Own", "Proxy-Id"]
        seen = send("/api", *(f"{name}: forged" for name in names)).splitlines()
        return [name for name in names if f"{name.lower()}: forged" in seen]

    def schemes(*values: str) -> list[str]:
        seen = send("/api", *(f"X-Forwarded-Proto: {value}" for value in values)).splitlines()
        return [line.partition(": ")[2] for line in seen if line.startswith("x-forwarded-proto")]

    site = Site(cluster)
    site.host.write("/root/api/mirror.py", MIRROR)
    site.host.write("/root/api/api.service", "[Service]\nExecStart=/usr/bin/python3 -S %Y/mirror.py\n"
                    "[X-Fleet]\nAnnounce=http:8080\nUpdateWatchSec=100ms\nPublish=http://shop.test/api\n")
    site.ctl("apply", PUBLISH)
    site.ctl("apply", "/root/api")
    wait_until(lambda: send("/api"), DEADLINE_S, "the service", accept=lambda reply: "get /api" in reply)
    for target in ("/api/a..b", "/api/a\\b", "/api/...", "/api?to=../x", "http://shop.test/api/a@b"):
        assert "get " in send(target), target
    assert "get " in send("/api", name="shop.test:80")
    faults = [target for target in OUTSIDE_PATHS + OUTSIDE_URLS if not send(target).startswith("http/1.1 400")]
    faults += [name for name in OUTSIDE_HOSTS if not send("/api", name=name).startswith("http/1.1 400")]
    for trusted in ("", "192.0.2.1", site.visitor.ip):
        expected = PROXY_HEADERS if trusted == site.visitor.ip else []
        site.append("publish.env", f"TRUSTED_PROXIES={trusted}\n")
        site.ctl("apply", PUBLISH)
        if (passed := passed_headers()) != [*expected, "My_Own", "Proxy-Id"]:
            faults.append(f"with TRUSTED_PROXIES={trusted}: {passed}")
        assert schemes() == ["http"] and schemes("https") == ["https" if expected else "http"]
    for values in (["http, http://shop.test/api/"], ["http", "http://shop.test/api/"]):
        if not send("/admin", *(f"X-Forwarded-Proto: {value}" for value in values)).startswith("http/1.1 404"):
            faults.append(f"X-Forwarded-Proto: {values}")
    assert not faults, faults
    assert schemes("nonsense, https") == ["https"] and schemes("https", "nonsense") == ["http"]
