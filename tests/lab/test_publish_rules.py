# SPDX-License-Identifier: Apache-2.0
"""Redirects, passwords and allow-lists; what the proxies log; and proxies with one broken host."""

from __future__ import annotations

import time

from fleet import Cluster
from lab import Host, wait_until
from publishing import PUBLISH
from test_publish import DEADLINE_S, Site
from testing import lab_test

TOPIC = "publishing"

# Responds with the request's line and headers. /slow takes three seconds, and /large has a header of 17 KB.
MIRROR = """
import os, socketserver, time
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        head = b""
        while (line := self.rfile.readline()).strip():
            head += line
        time.sleep(3 * (b"/slow" in head))
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\nX-A: " + b"a" * (17000 if b"/large" in head else 1) + b"\\r\\n\\r\\n" + head)
socketserver.TCPServer.handle_error = lambda *_: None
socketserver.ThreadingTCPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
"""
UNIT = ("[Service]\nExecStart=/usr/bin/python3 -S %Y/mirror.py\nRestart=always\n[X-Fleet]\nAnnounce=http:8080\nDynamicPort=yes\n"
        "HealthCheck=tcp://127.0.0.1:${PORT}\nUpdateWatchSec=100ms\n")
# Some server reads each of these as /admin, or as a path below it.
SPELLINGS = ["/admin", "/admin/", "/admin/x", "/admin?x", "/ADMIN", "/%61dmin", "/%41DMIN/x", "/%2561dmin", "/%25%36%31dmin",
             "//admin", "/./admin", "/%2e/admin", "/.//./admin", "/%2fadmin", "/\\admin", "/%5cadmin", "/admin\\x", "/admin;a=b",
             "/;a/admin", "/;a%2fb/admin", "/;a%2fadmin", "/admin.json", "/admin.", "/admin%20", "/%20admin", "/admin%00",
             "/ad%0amin", "/%61dmin/%zz", "/%u0061dmin", "/%c0%afadmin", "/x/%252e%252e/admin", "/x/..%20/admin", "//x/admin",
             "/admin%3fx", "/admin%23", "http://shop.test/admin", "http://SHOP.test:80//admin", "/" + "./" * 1500 + "admin"]
OPEN = ["/", "/administrator", "/admin-guide", "/x/admin", "/100%25", "/a%20b", "/b%C3%BCcher", "/x;id=1", "/?to=/admin"]
HASH = "$6$salt$" + "IxDD3jeSOb5eB1CX5LBsqZFVkJdido3OUILO5Ifz5iwMuTS4XMS130MTSuDDl3aCI6WouIL9AjRbLCelDCy.g."  # Of "password".


def apply(site: Site, *lines: str, name: str = "shop", status: int = 0, options: tuple[str, ...] = ()) -> str:
    site.host.write(f"/root/{name}/mirror.py", MIRROR)
    site.host.write(f"/root/{name}/{name}.service", UNIT + "".join(f"{line}\n" for line in lines))
    return site.ctl("apply", *options, f"/root/{name}", status=status)


def statuses(site: Site, targets: list[str], *headers: str, name: str = "shop.test") -> dict[str, str]:
    def send(target: str) -> str:
        request = "\r\n".join([f"GET {target} HTTP/1.1", f"Host: {name}", "Connection: close", *headers, "", ""])
        if target.startswith("http:"):
            request = request.replace(f"Host: {name}", f"Host: {target.split('/')[2]}")
        return site.visitor.run(["socat", "-t20", "-", f"TCP:{site.host.ip}:80,shut-none"], input=request).stdout[9:12]

    return {target[:40]: send(target) for target in targets}


def assert_all(site: Site, targets: list[str], *wanted: str) -> None:
    wrong = {target: status for target, status in statuses(site, targets).items() if status not in wanted}
    assert not wrong, wrong


def check_passwords(site: Site) -> None:
    lines = ("Publish=http://shop.test", "PublishPassword=/Admin/ staff", "PublishRedirect=www")
    assert "set-credential publish.password.staff" in apply(site, *lines, status=1)
    site.ctl("set-credential", "publish.password.staff", text=f"ann:a b#'\"$x\\:ä\r\nbob:{HASH}\n")
    apply(site, *lines)
    assert_all(site, SPELLINGS, "401", "400")
    assert_all(site, OPEN, "200")
    seen = site.get("http://shop.test/admin", "-uann:a b#'\"$x\\:ä", "-HX-Forwarded-User: root").lower()
    assert "x-forwarded-user: ann" in seen and "authorization" not in seen and "root" not in seen, seen
    logins = ("bob:password", "bob:other", f"bob:{HASH}", "ann:", "eve:password")
    assert [site.code("http://shop.test/admin", f"-u{login}") for login in logins] == ["200", "401", "401", "401", "401"]
    assert "authorization: bearer x" in site.get("http://shop.test/api", "-HAuthorization: Bearer x").lower()
    seen = site.get("http://shop.test/", "-ubob:password", "-HX-Forwarded-Prefix: /x").lower()
    assert not any(word in seen for word in ("bob", "authorization", "prefix")), seen
    assert site.code("http://www.shop.test/a?b") == "308 http://shop.test/a?b"

    site.host.write("/root/shop/qa/shop.service.d/url.conf", "[X-Fleet]\nPublish=\nPublish=http://qa.test\n")
    site.ctl("apply", "--as=qa", "/root/shop")
    assert [site.code(url) for url in ("http://qa.test/", "http://qa.test/admin", "http://www.qa.test/")] == [
        "200", "401", "308 http://qa.test/"]
    site.ctl("destroy", "qa-shop.service")

    site.ctl("set-credential", "--force", "publish.password.staff", text="bob:$apr1$a$b\nnonsense\nann:$6$\n")
    assert [site.code("http://shop.test/admin", f"-u{login}") for login in ("bob:$apr1$a$b", "bob:password")] == ["401", "401"]
    site.wait_problem("no visitor can log in to shop")
    site.ctl("set-credential", "publish.password.staff", text="ann:secret\nold:!\n")
    assert [site.code("http://shop.test/admin", f"-u{login}") for login in ("ann:secret", "old:!")] == ["200", "401"]
    wait_until(lambda: "no visitor" not in site.problems(), DEADLINE_S, "another run of the issuer")
    site.ctl("set-credential", "publish.password.staff", text="bob:new")
    assert site.code("http://shop.test/admin", "-ubob:new") == "200"
    site.ctl("remove-credential", "publish.password.staff")
    wait_until(lambda: site.code("http://shop.test/admin", "-ubob:new") == "401", DEADLINE_S, "the removal")
    site.wait_problem("publish.password.staff")


def check_allow_lists(site: Site) -> None:
    def code(*addresses: str) -> str:
        return site.code("http://shop.test/admin", *(f"-HX-Forwarded-For: {address}" for address in addresses))

    apply(site, "Publish=http://shop.test", "PublishAllow=/admin 192.0.2.0/24", "PublishAllow=/admin 2001:db8::/32",
          "PublishAllow=/a.b/c 192.0.2.1")
    assert_all(site, [*SPELLINGS, "/a.b//c", "/a.b./c", "/a.b/./c", "/a.b;x/c"], "403", "400")
    assert_all(site, [*OPEN, "/axb/c"], "200")
    assert code("192.0.2.1") == "403"
    site.append("publish.env", f"TRUSTED_PROXIES={site.visitor.ip} 198.51.100.0/24\n")
    site.ctl("apply", PUBLISH)
    assert {code("192.0.2.1"), code("2001:db8::5"), code("203.0.113.1, 192.0.2.1, 198.51.100.7")} == {"200"}
    assert {code(), code("192.0.2.1, 203.0.113.1"), code("192.0.2.1", "203.0.113.1"), code("192.0.2.1, unknown")} == {"403"}
    assert "x-real-ip: 192.0.2.1" in site.get("http://shop.test/", "-HX-Forwarded-For: 192.0.2.1").lower()
    assert {code("192.0.2.1:1234"), code("::ffff:192.0.2.1")} == {"200"}

    site.ctl("set-credential", "publish.password.staff", text="bob:password")
    site.ctl("set-credential", "publish.thumbprint", text="t" * 43)
    apply(site, "Publish=http://shop.test", "PublishPassword=/admin staff")
    assert "root" not in site.get("http://shop.test/", "-HX-Forwarded-User: root")
    apply(site, "Publish=http://shop.test", "PublishPassword=staff", "PublishAllow=192.0.2.1", "PublishRedirect=www")
    for name in ("shop.test", "www.shop.test"):
        assert site.get(f"http://{name}/.well-known/acme-challenge/a").startswith("a.t")
    assert [code(), code("192.0.2.1")] == ["403", "401"]
    apply(site, "Publish=http://shop.test", f"PublishAllow={site.visitor.ip}")
    assert [code(), code("192.0.2.1"), code("unknown"), code(",")] == ["403"] * 4
    site.append("publish.env", "TRUSTED_PROXIES=\n")


def check_journal(site: Site) -> None:
    site.host.write(f"{PUBLISH}/conf.d/backend-shop.cfg", "timeout server 1s\n")
    site.ctl("apply", PUBLISH)
    assert [site.code("http://shop.test/slow?secret"), site.code("http://shop.test/large"), site.code("http://shop.test/fine"),
            site.code("http://shop.test/", "-bc=" + "c" * 4000, *(f"-HX-{n}: " + "c" * 4000 for n in range(4)))] == [
                "504", "502", "200", "400"]
    parts = ("504 shop.8080 GET shop.test/slow from", "502 shop.8080 GET shop.test/large", "400 publish")
    said = wait_until(lambda: site.ctl("journal", "--lines=20", "publish-proxy"), 30, "the errors",
                      accept=lambda text: all(part in text for part in parts))
    assert "/fine" not in said and "secret" not in said, said


@lab_test(tier="long", hosts=2, spare=1, deadline_s=400)
def test_rules_hold_for_every_spelling(cluster: Cluster) -> None:
    site = Site(cluster, interval="3s")
    site.ctl("apply", PUBLISH)
    check_passwords(site)
    check_allow_lists(site)
    check_journal(site)

    site.publish("wild", "http://*.w.test")
    site.publish("api", "http://x.w.test/api")
    assert [site.get(f"http://x.w.test{path}").split()[0] for path in ("/", "/api/x", "/apix")] == ["wild", "api", "wild"]
    assert "x-real-ip: " + site.visitor.ip in site.get("http://shop.test/").lower()

    site.host.write("/root/own.service", "[Service]\nLoadCredential=fleet.routes\nExecStart=/bin/sleep inf\n")
    assert "would ignore the PublishAllow=" in site.ctl("apply", "/root/own.service", status=1)


def health(site: Site, host: Host) -> str:
    return site.get("http://any.test/.well-known/fleet-health", "-o/dev/null", "-w%{http_code}", at=host)


@lab_test(tier="long", hosts=4, spare=1, deadline_s=500)
def test_a_broken_entry_host_holds_up_only_itself(cluster: Cluster) -> None:
    site = Site(cluster)
    broken, *healthy = sorted(cluster.hosts, key=lambda host: host.read("/etc/machine-id"))
    site.ctl("apply", PUBLISH)
    assert health(site, broken) == "200"
    apply(site, "Publish=http://shop.test", f"MachineID={healthy[0].name}")

    broken.systemctl("stop", "fleet-forward.path", "fleet-forward.service")
    said = apply(site, "Publish=http://new.test", f"MachineID={healthy[0].name}", name="new", status=1)
    assert broken.name in said, said
    assert all(site.get("http://new.test", at=host).startswith("GET") for host in healthy)
    site.host.write(f"{PUBLISH}/conf.d/backend-new.cfg", "http-request return content-type text/plain string changed\n")
    site.ctl("apply", PUBLISH, status=1)
    assert all(site.get("http://new.test", at=host) == "changed" for host in healthy)
    broken.systemctl("start", "fleet-forward.path")
    wait_until(lambda: site.get("http://shop.test", at=broken).startswith("GET") and '"problems":[]' in site.problems(),
               DEADLINE_S, "the repaired host")
    assert site.get("http://new.test", at=broken) == "changed"

    others = ", ".join(host.ip for host in healthy)
    broken.run(["nft", "-f", "-"], input=f"""table ip cut {{
        chain in {{ type filter hook input priority -300; ip saddr {{ {others} }} drop; }}
    }}""")
    begin = time.monotonic()
    wait_until(lambda: health(site, broken) == "503", 40, "the health check of the cut-off host")
    print(f"       unhealthy after {time.monotonic() - begin:.0f} s")
    assert all(health(site, host) == "200" for host in healthy)
    broken.run(["nft", "delete", "table", "ip", "cut"])
    wait_until(lambda: health(site, broken) == "200", 30, "its recovery")
    cluster.wait_ready()
    for host in healthy:
        host.systemctl("stop", "fleetd")
    time.sleep(25)  # Longer than the checks take to fail.
    assert health(site, broken) == "200"
