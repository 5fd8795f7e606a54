# SPDX-License-Identifier: Apache-2.0
"""fleetctl dashboard, the server: who may ask, what passes to fleetd, and its limits. Run by test_ctl.py."""

from __future__ import annotations

import concurrent.futures
import http.client
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Callable
from typing import Any

from bench import Bench, Skip
from fake_fleetd import Json
from test_remote import OverTcp, Ssh, certificates

SOURCES = pathlib.Path(__file__).resolve().parents[2]
DEADLINE_S = 30
ORIGIN = "https://fleet.example.org"


class Dashboard:
    """A running "fleetctl dashboard", and a browser that has not logged in."""

    def __init__(self, b: Bench, *args: str, env: dict[str, str] | None = None) -> None:
        b.fake.on("GET", "/status", json={"retrySince": 1})
        self.process = b.start("dashboard", *args, env=env, stdin=subprocess.PIPE)
        self.socket = os.path.join(b.folder, "web") if "--listen=unix:web" in args else None
        self.key: str | None = None
        self.headers = http.client.HTTPMessage()
        if self.socket:
            until(lambda: os.path.exists(os.path.join(b.folder, "web")))
            self.origin = ORIGIN
        else:
            self.read_link()

    def read_link(self) -> None:
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        link = re.fullmatch(r"(http://127\.0\.0\.1:(\d+))/#token=([0-9a-f]{64})\n", line)
        assert link, (line, self.process.communicate(timeout=DEADLINE_S))
        self.origin, self.port, self.token = link[1], int(link[2]), link[3]

    def press_enter(self) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write("\n")
        self.process.stdin.flush()
        self.read_link()

    def connect(self) -> socket.socket:
        if not self.socket:
            return socket.create_connection(("127.0.0.1", self.port), DEADLINE_S)
        connection = socket.socket(socket.AF_UNIX)
        until(lambda: connection.connect_ex(str(self.socket)) == 0)
        return connection

    def ask(self, method: str, path: str, body: Any = None, **changed: str | None) -> tuple[int, Any]:
        """Sends what the page would send, except for the 'changed' headers."""
        headers = {"Host": self.origin.split("//")[1], "X_Fleet_Key": self.key,
                   "Origin": None if method == "GET" else self.origin,
                   "Content_Type": None if body is None else "application/json", **changed}
        connection = http.client.HTTPConnection("unused")
        connection.sock = self.connect()
        try:
            connection.request(method, path, body if body is None or isinstance(body, bytes) else json.dumps(body),
                               {name.replace("_", "-"): value for name, value in headers.items() if value is not None})
            response = connection.getresponse()
            data, self.headers = response.read(), response.headers
            return response.status, json.loads(data) if response.headers["Content-Type"] == "application/json" else data
        finally:
            connection.close()

    def refusal(self, method: str, path: str, body: Any = None, **changed: str | None) -> tuple[int, str]:
        status, answer = self.ask(method, path, body, **changed)
        assert status >= 400 and answer["error"]["code"] == status and answer["error"]["message"], (method, path, status, answer)
        return status, answer["error"]["reason"]

    def log_in(self) -> Dashboard:
        self.key = self.ask("POST", "/login", {"token": self.token})[1]["key"]
        return self

    def __enter__(self) -> Dashboard:
        return self

    def __exit__(self, *exception: object) -> None:
        self.process.send_signal(signal.SIGTERM)
        try:
            _, err = self.process.communicate(timeout=DEADLINE_S)
        finally:
            self.process.kill()
        assert self.process.returncode == 0 and "Sanitizer" not in err and "runtime error" not in err, err


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + DEADLINE_S
    while not condition():
        assert time.monotonic() < deadline, "the condition did not come true"
        time.sleep(0.01)


def passed(b: Bench) -> list[tuple[str, str]]:
    return [(method, path) for method, path, *_ in b.fake.log if path != "/status"]


def hold(b: Bench, path: str, release: threading.Event) -> None:
    """The fake fleetd answers GET 'path' when 'release' is set."""
    def answer(body: object) -> Json:
        return {"released": release.wait(DEADLINE_S)}

    b.fake.on("GET", path, call=answer)


def test_dashboard_token_is_good_once(b: Bench) -> None:
    with Dashboard(b) as d:
        for wrong in ("", "0" * 64, d.token[:-1], d.token + "0", 7, None):
            assert d.refusal("POST", "/login", {"token": wrong}) == (403, "bad-token")
        first_key = d.log_in().key
        assert first_key != d.token
        assert d.refusal("POST", "/login", {"token": d.token}) == (403, "bad-token")
        d.press_enter()
        replaced = d.token
        d.press_enter()
        assert d.refusal("POST", "/login", {"token": replaced}) == (403, "bad-token")
        assert d.log_in().key == first_key, "the tabs of the first login go on working"
        assert "Set-Cookie" not in d.headers
    with Dashboard(b, f"--listen={d.port}") as again:
        assert again.port == d.port
        assert again.refusal("GET", "/session", X_Fleet_Key=first_key) == (403, "bad-key")


def test_dashboard_token_expires(b: Bench) -> None:
    with Dashboard(b, "--ttl=1ms") as d:
        printed = time.monotonic()
        until(lambda: time.monotonic() > printed + 0.005)
        assert d.refusal("POST", "/login", {"token": d.token}) == (403, "bad-token")


def test_dashboard_needs_the_key_in_its_header(b: Bench) -> None:
    with Dashboard(b).log_in() as d:
        for path in ("/session", "/fleet/v1/units", f"/fleet/v1/units?key={d.key}", "/fleet/v1/nonsense"):
            for key in (None, "", d.token, "f" * 64):
                assert d.refusal("GET", path, X_Fleet_Key=key) == (403, "bad-key")
        assert d.refusal("POST", "/series", {"queries": []}, X_Fleet_Key=None) == (403, "bad-key")
        assert passed(b) == []
        status, session = d.ask("GET", "/session")
        assert (status, session["allowChanges"], session["endpoint"]) == (200, False, b.socket)
        assert d.ask("GET", "/fleet/v1/units") == (200, {"units": []})


def test_dashboard_passes_the_parameters_of_a_search(b: Bench) -> None:
    b.fake.on("POST", "/journals", json={})
    with Dashboard(b).log_in() as d:
        assert d.ask("POST", "/fleet/v1/journals?past=yes", {"units": ["a.service"]}) == (200, {})
    assert [query for _, _, query, _, _ in b.fake.requests("POST", "/journals")] == [{"past": "yes"}]


def test_dashboard_refuses_other_hosts_and_origins(b: Bench) -> None:
    b.fake.on("POST", "/statuses", json={})
    with Dashboard(b) as d:
        assert d.refusal("POST", "/login", {"token": d.token}, Origin="http://other.example") == (403, "bad-origin")
        d.log_in()
        for host in ("", "other.example", f"other.example:{d.port}", "localhost.other.example", "127.0.0.1.other.example",
                     "127.0.0.10", "localhost:80@other.example", "localhost:"):
            for path in ("/", "/session", "/fleet/v1/units"):
                assert d.refusal("GET", path, Host=host) == (403, "bad-host"), host
        for origin in ("null", "http://other.example", "http://127.0.0.1:1", "http://127.0.0.1", d.origin + "0",
                       d.origin.replace("http", "https"), f"http://localhost:{d.port}"):
            assert d.refusal("GET", "/fleet/v1/units", Origin=origin) == (403, "bad-origin"), origin
            assert d.refusal("POST", "/fleet/v1/statuses", {}, Origin=origin) == (403, "bad-origin"), origin
            assert d.refusal("OPTIONS", "/fleet/v1/statuses", Origin=origin) == (403, "bad-origin"), origin
            assert not any(name.lower().startswith("access-control") for name in d.headers)
        assert d.refusal("POST", "/fleet/v1/statuses", {}, Origin=None) == (403, "bad-origin")
        for content_type in (None, "text/plain", "application/jsonp", "text/plain; application/json"):
            assert d.refusal("POST", "/fleet/v1/statuses", {}, Content_Type=content_type) == (415, "bad-request")
        assert passed(b) == []
        # As through "ssh -L 8080:127.0.0.1:PORT".
        assert d.ask("POST", "/fleet/v1/statuses", {}, Host="localhost:8080", Origin="http://localhost:8080",
                     Content_Type="application/json; charset=utf-8") == (200, {})


def test_dashboard_serves_each_file_of_the_page_with_the_policy(b: Bench) -> None:
    page = SOURCES / "fleetctl/dashboard/page"
    types = {".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml"}
    with Dashboard(b) as d:
        for file in page.rglob("*"):
            if file.suffix in types:
                path = f"/{file.relative_to(page)}".replace("/index.html", "/")
                assert d.ask("GET", path) == (200, file.read_bytes()), path
                assert d.headers.get_content_type() == types[file.suffix]
        assert d.refusal("GET", "/../server.c") == (404, "bad-request")
        for path in ("/", "/session"):
            d.ask("GET", path)
            policy = d.headers["Content-Security-Policy"].split("; ")
            assert {"default-src 'none'", "script-src 'self'", "frame-ancestors 'none'", "require-trusted-types-for 'script'",
                    "trusted-types 'none'"} <= set(policy) and "unsafe" not in str(policy)
            assert (d.headers["X-Content-Type-Options"], d.headers["Cache-Control"]) == ("nosniff", "no-store")


def changing_routes() -> list[tuple[str, str]]:
    """Each method and path of fleetd's route table that changes something, or that a viewer may not use."""
    table = (SOURCES / "fleetd/api/routes.c").read_text()
    found = []
    for resource, form, methods in re.findall(r'\{"([a-z.-]+)",\s+(COLLECTION|ITEM),(.*?\}\})', table, re.DOTALL):
        for method, role, kind in re.findall(r'\{"([A-Z]+)",\s+PKI_ROLE_(\w+),\s+API_(\w+),', methods):
            found.append((method, resource + ("/a.service" if form == "ITEM" else ""),
                          role != "VIEWER" or kind in ("CHANGE", "ORDER")))
    assert len(found) == len(re.findall(r'\{"[A-Z]+",\s+PKI_ROLE_', table)) > 50, "the pattern misses a part of the table"
    of_each_host = [("POST", "init"), ("POST", "join"), ("POST", "uploads")]
    return [(method, path) for method, path, changes in found if changes] + of_each_host


def test_dashboard_refuses_every_changing_route(b: Bench) -> None:
    allowed = [("POST", "availability"), ("POST", "rollouts"), ("POST", "units")]  # With this body.
    for args in ((), ("--allow-changes",)):
        with Dashboard(b, *args).log_in() as d:
            for method, path in changing_routes():
                if (method, path) not in allowed:
                    assert d.refusal(method, "/fleet/v1/" + path, {"units": []}) == (403, "not-passed"), (method, path)
                elif not args:
                    assert d.refusal(method, "/fleet/v1/" + path, {"units": []}) == (403, "read-only"), (method, path)
            for path in ("/fleet/v1/units/..", "/fleet/v1/units/%2e%2e", "/fleet/v1/units/../backup",
                         "/fleet/v1/units/..%2fbackup", "/fleet/v1//backup", "/fleet/v1/units/"):
                assert d.refusal("GET", path) == (403, "not-passed"), path
            assert d.refusal("GET", "/v1-alpha/backup") == (404, "bad-request")
            assert passed(b) == []


def test_dashboard_allows_only_the_listed_changes(b: Bench) -> None:
    for path in ("/units", "/rollouts", "/availability"):
        b.fake.on("POST", path, status=204)
    options = [{"section": "Service", "name": "ExecStart", "value": "/bin/true"}]
    changes = [("units", {"units": [{"name": "a.service", "restart": True, "apply": True}], "message": "why"}),
               ("units", {"units": [{"name": "web@.service", "replicas": 0}]}),
               ("rollouts", {"units": ["a.service"], "action": "rollback"}),
               ("availability", {"machines": ["aa"], "availability": "draining"})]
    with Dashboard(b, "--allow-changes").log_in() as d:
        assert d.ask("GET", "/session")[1]["allowChanges"] is True
        refused: list[Json] = [{"options": options}, {"restart": True, "options": options}, {"destroy": True},
                               {"desiredState": "inactive"}, {"apply": True}, {"stop": True}]
        for unit in refused:
            assert d.refusal("POST", "/fleet/v1/units", {"units": [{"name": "a.service", **unit}]}) == (403, "not-passed"), unit
        assert d.refusal("POST", "/fleet/v1/units", {"units": [], "prune": True, "folders": ["x"]}) == (403, "not-passed")
        assert passed(b) == []
        for path, body in changes:
            assert d.ask("POST", "/fleet/v1/" + path, body) == (204, b"")
    assert [(path[1:], body) for method, path, _, body, _ in b.fake.log if method == "POST"] == changes
    assert len({key for key, _ in b.fake.keys}) == len(changes), "each change has an idempotency key"


def test_dashboard_undoes_only_the_release_of_a_dry_run(b: Bench) -> None:
    b.fake.on("POST", "/rollbacks", json={"result": "rolled-back"})
    dry_run: Json = {"application": "a1", "dryRun": True}
    undo: Json = {"application": "a1", "ifNewest": 7, "source": {"commit": "1a2b", "dirty": False}}
    with Dashboard(b).log_in() as d:
        for body in (dry_run, undo):
            assert d.refusal("POST", "/fleet/v1/rollbacks", body) == (403, "read-only"), body
    with Dashboard(b, "--allow-changes", env={"GITHUB_ACTOR": "ann"}).log_in() as d:
        refused: list[Json] = [
            {"application": "a1"}, dry_run | {"dryRun": False}, dry_run | {"dryRun": "yes"}, dry_run | {"force": True},
            undo | {"ifNewest": 0}, undo | {"ifNewest": None}, undo | {"ifNewest": "7"}, undo | {"force": True},
            undo | {"release": 1}, undo | {"source": {"login": "bob"}}, undo | {"source": {"id": "1"}}]
        for body in refused:
            assert d.refusal("POST", "/fleet/v1/rollbacks", body) == (403, "not-passed"), body
        additions: list[Json] = [{"force": True}, {"toRevision": 1}, {"source": {"login": "bob"}}]
        for more in additions:
            body = {"units": ["a.service"], "action": "rollback", **more}
            assert d.refusal("POST", "/fleet/v1/rollouts", body) == (403, "not-passed"), body
        for origin in ("https://other.example", "null", None):
            assert d.refusal("POST", "/fleet/v1/rollbacks", undo, Origin=origin) == (403, "bad-origin"), origin
        assert d.refusal("POST", "/fleet/v1/rollbacks", undo, X_Fleet_Key=None) == (403, "bad-key")
        assert d.refusal("POST", "/fleet/v1/rollbacks", undo, Content_Type="text/plain") == (415, "bad-request")
        assert passed(b) == []
        for body in (dry_run, undo):
            assert d.ask("POST", "/fleet/v1/rollbacks", body) == (200, {"result": "rolled-back"})
    stated = undo | {"source": {"commit": "1a2b", "dirty": False, "login": "ann"}}
    assert [body for method, _, _, body, _ in b.fake.log if method == "POST"] == [dry_run, stated]


def test_dashboard_passes_names_queries_and_errors(b: Bench) -> None:
    name = r"a\x2db?c@1.service"
    b.fake.on("GET", "/journal/" + name, json={"text": "<b>é</b>"})
    gone = {"error": {"code": 410, "message": "gone", "reason": "events-missed", "detail": "c7"}}
    b.fake.on("GET", "/events", status=410, json=gone)
    b.fake.on("GET", "/machines", close=True)
    b.fake.on("GET", "/members", raw=b"<html>")
    with Dashboard(b).log_in() as d:
        assert d.ask("GET", "/fleet/v1/journal/a%5Cx2db%3Fc%401.service?grep=a%26b%20%23c&lines=5") == (200, {"text": "<b>é</b>"})
        assert b.fake.log[-1][2] == {"grep": "a&b #c", "lines": "5"}
        assert d.ask("GET", "/fleet/v1/events") == (410, gone)
        assert d.refusal("GET", "/fleet/v1/machines") == (502, "unreachable")
        assert d.refusal("GET", "/fleet/v1/members") == (502, "unreachable")
        assert d.ask("GET", "/fleet/v1/units")[0] == 200, "it recovers"


def test_dashboard_limits_sizes_and_connections(b: Bench) -> None:
    b.fake.on("POST", "/statuses", json={})
    with Dashboard(b).log_in() as d:
        assert d.ask("POST", "/fleet/v1/statuses", b"{}".ljust(64 * 1024))[0] == 200
        assert d.refusal("POST", "/fleet/v1/statuses", b"{}".ljust(64 * 1024 + 1)) == (413, "bad-request")
        for body in (b"", b"[]", b"{", b"\xff", b"[" * 60000):
            assert d.refusal("POST", "/fleet/v1/statuses", body) == (400, "bad-request")
        with d.connect() as connection:
            connection.sendall(b"GET /fleet/v1/units?".ljust(33 * 1024, b"x"))
            assert is_refused(connection, b"HTTP/1.1 414")
        assert len(passed(b)) == 1
        idle = [d.connect() for _ in range(140)]
        try:
            assert is_refused(idle[-1], b"")
            assert len(os.listdir(f"/proc/{d.process.pid}/task")) < 135
        finally:
            for connection in idle:
                connection.close()
        until(lambda: len(os.listdir(f"/proc/{d.process.pid}/task")) < 10)
        until(lambda: answers(d))


def is_refused(connection: socket.socket, status: bytes) -> bool:
    try:
        return connection.recv(12) in (status, b"")
    except ConnectionResetError:
        return True


def answers(d: Dashboard) -> bool:
    try:
        return d.ask("GET", "/session")[0] == 200
    except ConnectionError:
        return False


def test_dashboard_tabs_share_one_wait(b: Bench) -> None:
    release = threading.Event()
    hold(b, "/overview", release)
    with Dashboard(b).log_in() as d:
        tabs = [d.connect() for _ in range(10)]
        for tab in tabs:
            tab.sendall("GET /fleet/v1/overview?waitMs=60000&after=7 HTTP/1.0\r\n"
                        f"Host: localhost\r\nX-Fleet-Key: {d.key}\r\n\r\n".encode())
        until(lambda: len(os.listdir(f"/proc/{d.process.pid}/task")) >= 12 and all_threads_sleep(d.process.pid) and passed(b))
        assert d.ask("GET", "/fleet/v1/units")[0] == 200
        release.set()
        for tab in tabs:
            with tab, tab.makefile("rb") as response:
                assert response.read().endswith(b'{"released":true}')
    assert [query for _, _, query, _, _ in b.fake.requests("GET", "/overview")] == [{"after": "7", "waitMs": "10000"}]


def all_threads_sleep(pid: int) -> bool:
    try:
        return all(stat.read_text().split()[2] == "S" for stat in pathlib.Path(f"/proc/{pid}/task").glob("*/stat"))
    except OSError:  # A thread has just ended.
        return False


def test_dashboard_keeps_three_tunnels_at_most(b: Bench) -> None:
    ssh, release = Ssh(b), threading.Event()
    hold(b, "/overview", release)
    b.fake.on("POST", "/journals", json={})
    with Dashboard(b, "--tunnel=gateway", env=ssh.env).log_in() as d, concurrent.futures.ThreadPoolExecutor(24) as pool:
        assert d.ask("GET", "/fleet/v1/units")[0] == 200 and len(ssh.calls()) == 1
        waits = [pool.submit(d.ask, "GET", f"/fleet/v1/overview?after={n}&waitMs=9000") for n in range(2)]
        until(lambda: len(b.fake.requests("GET", "/overview")) == 2)
        others = [pool.submit(d.ask, "POST", "/fleet/v1/journals", {"units": [str(n)], "waitMs": 9000}) for n in range(10)]
        others += [pool.submit(d.ask, "GET", "/fleet/v1/units") for _ in range(10)]
        assert [other.result()[0] for other in others] == [200] * 20
        assert {body["waitMs"] for _, _, _, body, _ in b.fake.requests("POST", "/journals")} == {0}
        release.set()
        assert [wait.result() for wait in waits] == [(200, {"released": True})] * 2
    assert len(ssh.calls()) == 3


def test_dashboard_uses_the_certificate_of_its_user(b: Bench) -> None:
    if shutil.which("openssl") is None:
        raise Skip("there is no openssl to make certificates with")
    certificates(b)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{b.folder}/server.pem", f"{b.folder}/server.key")
    context.load_verify_locations(f"{b.folder}/ca.pem")
    context.verify_mode = ssl.CERT_REQUIRED
    large = {"units": ["x" * 1000] * 3000}
    b.fake.on("GET", "/units", json=large)
    with OverTcp(b, context) as over:
        args = [f"--endpoint=https://127.0.0.1:{over.port}", "--ca-file=ca.pem"]
        b.expect(["dashboard", *args], 1, "", ["Error serving the dashboard"])
        with Dashboard(b, *args, "--cert-file=client.pem", "--key-file=client.key").log_in() as d, \
                concurrent.futures.ThreadPoolExecutor(6) as pool:
            assert all(pool.map(lambda _: d.ask("GET", "/fleet/v1/units") == (200, large), range(6)))


def test_dashboard_ends_while_tabs_wait(b: Bench) -> None:
    release = threading.Event()
    hold(b, "/events", release)
    with OverTcp(b) as over, Dashboard(b, f"--endpoint=http://127.0.0.1:{over.port}", "--request-timeout=1h").log_in() as d:
        tab = d.connect()
        tab.sendall(f"GET /fleet/v1/events?waitMs=9000 HTTP/1.1\r\nHost: localhost\r\nX-Fleet-Key: {d.key}\r\n\r\n".encode())
        until(lambda: passed(b))
        d.process.send_signal(signal.SIGINT)
        assert d.process.wait(DEADLINE_S / 2) == 0
    release.set()
    tab.close()


def test_dashboard_behind_a_proxy(b: Bench) -> None:
    b.fake.on("POST", "/plan", json={})
    with Dashboard(b, "--listen=unix:web", "--origin=https://Fleet.example.org:443/below/") as d:
        assert d.ask("GET", "/session")[1]["allowChanges"] is False
        assert os.stat(str(d.socket)).st_mode & 0o777 == 0o660
        assert d.ask("POST", "/fleet/v1/plan", {}) == (200, {})
        assert d.refusal("GET", "/fleet/v1/units", Host="localhost") == (403, "bad-host")
        assert d.refusal("POST", "/fleet/v1/plan", {}, Origin="http://fleet.example.org") == (403, "bad-origin")
        assert d.refusal("POST", "/fleet/v1/availability", {}) == (403, "read-only")
        assert d.refusal("POST", "/login", {"token": ""}) == (404, "bad-request")
        b.expect(["dashboard", "--listen=unix:web", "--origin=" + ORIGIN], 1, "", ["web is in use"])
    assert not os.path.exists(str(d.socket))


def test_dashboard_says_why_it_does_not_start(b: Bench) -> None:
    for args, text in ((["--listen=0.0.0.0:8080"], "neither a port of 127.0.0.1 nor unix:PATH"), (["--listen=65536"], "neither"),
                       (["--listen=:80"], "neither"), (["--listen="], "neither"), (["--listen=unix:web"], "needs --origin=URL"),
                       (["--origin=" + ORIGIN], "needs --listen=unix:PATH"),
                       (["--listen=unix:web", "--origin=example.org"], "is not a URL"),
                       (["--listen=unix:web", "--origin=" + ORIGIN, "--allow-changes"], "only reads"), (["--ttl=2h"], "--ttl")):
        b.expect(["dashboard", *args], 2, "", [text])
    b.expect(["dashboard", f"--endpoint=unix://{b.folder}/nothing"], 1, "", ["cannot reach fleetd"])
    b.fake.on("GET", "/status", status=403, message="the certificate is revoked", times=1)
    b.expect(["dashboard"], 1, "", "Error serving the dashboard: the certificate is revoked\n")
    with Dashboard(b) as d:
        b.expect(["dashboard", f"--listen=localhost:{d.port}"], 1, "", ["Address already in use"])
