# SPDX-License-Identifier: Apache-2.0
"""Closed routes of the add-on publish, with the real HAProxy. test_proxy.py runs this in namespaces of its own:

    unshare --map-root-user --net --mount python3 closed_routes.py [NAME...]"""

from __future__ import annotations

import contextlib
import http.client
import os
import shutil
import signal
import socket
import socketserver
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

PUBLISH = Path(__file__).resolve().parents[2] / "examples/publish"
PROBE = "127.70.76.84"
HOME, CURRENT, PROXY = Path("/run/test"), Path("/run/publish/current"), Path("/run/publish-proxy")
WEB = ("http web.test / web 127.0.0.1 8001\nhttp www.web.test / web 127.0.0.1 8001 redirect=http://web.test\n"
       "tcp :2222 / web 127.0.0.1 8003\n")
ROUTES = WEB + "http other.test / other 127.0.0.1 8002\nhttp late.test / late 127.0.0.1 8004\n"
THUMBPRINT = "t" * 43
seen: list[str] = []


class Page(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        seen.append(self.path)
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        time.sleep({"/short": 0.6, "/long": 60}.get(self.path, 0))
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_POST = do_GET

    def log_message(self, *_: object) -> None:
        pass


class Echo(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        while data := self.request.recv(99):
            self.request.sendall(data)


def serve(port: int, handler: type[socketserver.BaseRequestHandler]) -> ThreadingHTTPServer:
    server = ThreadingHTTPServer(("127.0.0.1", port), handler)
    server.handle_error = lambda *_: None  # type: ignore[assignment]
    threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
    return server


def wait_for(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def ask(command: str, name: str = "master") -> str:
    return subprocess.run(["socat", "-t5", "-", f"UNIX:{PROXY}/{name}.sock"], input=command + "\n", text=True,
                          capture_output=True).stdout


def workers() -> list[int]:
    return [int(line.split()[0]) for line in ask("show proc").splitlines() if " worker " in line and line[0] != "#"]


def connect(source: str = "127.0.0.1") -> http.client.HTTPConnection:
    connection = http.client.HTTPConnection("127.0.0.1", 80, timeout=40, source_address=(source, 0))
    connection.connect()
    connection.auto_open = 0
    return connection


def send(connection: http.client.HTTPConnection, host: str = "web", path: str = "/", method: str = "POST") -> None:
    connection.request(method, path, "x" if method == "POST" else None, {"Host": f"{host}.test"})


def receive(connection: http.client.HTTPConnection) -> int:
    """Returns 0 for a connection that was cut."""
    try:
        response = connection.getresponse()
        response.read()
        return response.status
    except ConnectionError:
        return 0


def status(host: str = "web", path: str = "/", method: str = "POST", on: http.client.HTTPConnection | None = None) -> int:
    connection = on or connect()
    send(connection, host, path, method)
    return receive(connection)


def idle() -> http.client.HTTPConnection:
    connection = connect()
    assert status("other", on=connection) == 200
    return connection


def tcp(source: str = "127.0.0.1") -> socket.socket:
    return socket.create_connection(("127.0.0.1", 2222), 10, (source, 0))


def echoes(connection: socket.socket) -> bool:
    try:
        connection.sendall(b"x")
        return connection.recv(1) == b"x"
    except ConnectionError:
        return False


class Proxy:
    def __init__(self) -> None:
        shutil.copytree(PUBLISH, HOME)
        for directory in (CURRENT.parent, HOME / "credentials", HOME / "path"):
            directory.mkdir()
        for name, text in (("systemctl", "exit 1"), ("systemd-notify", "true"), ("fleetctl", f'echo "$*" >>{HOME}/notices')):
            self.program(name, text)
        (HOME / "credentials/publish.thumbprint").write_text(THUMBPRINT)
        self.env = {"PATH": f"{HOME}/path:{os.environ['PATH']}", "CREDENTIALS_DIRECTORY": f"{HOME}/credentials"}
        for line in (HOME / "publish-config.service").read_text().replace("%Y", str(HOME)).splitlines():
            if line.startswith("Environment="):
                self.env.update(word.partition("=")[::2] for word in line.removeprefix("Environment=").split())
        self.routes = ROUTES
        (HOME / "credentials/fleet.routes").write_text(ROUTES)
        self.master: subprocess.Popen[bytes] | None = None

    def program(self, name: str, text: str) -> None:
        (HOME / "path" / name).write_text(f"#!/bin/sh\n{text}\n")
        (HOME / "path" / name).chmod(0o755)

    def configure(self, *closed: str, reloads: bool = False, fails: str = "") -> None:
        self.routes += f"http n{len(self.routes)}.test / web 127.0.0.1 8001\n" * reloads
        (HOME / "credentials/fleet.routes").write_text(self.routes + "".join(f"closed {name}\n" for name in closed))
        began = time.monotonic()
        result = subprocess.run([HOME / "bin/configure", "reload"], env=self.env, text=True, capture_output=True)
        print(f"    closed={','.join(closed)} reloads={reloads}: {time.monotonic() - began:.2f} s")
        assert (result.returncode != 0) == bool(fails) and fails in result.stderr, result

    def start(self) -> None:
        if not CURRENT.exists():
            self.configure()
        PROXY.mkdir()
        with open(HOME / "log", "a") as log:
            self.master = subprocess.Popen(["haproxy", "-W", "-f", CURRENT / "haproxy.cfg", "-S", PROXY / "master.sock"],
                                           stdout=log, stderr=log)
        wait_for(lambda: ask("show info", "worker") and workers())

    def stop(self) -> None:
        if self.master:
            self.master.terminate()
            self.master.wait()
            shutil.rmtree(PROXY)
        self.master = None

    def make_older(self) -> None:
        """As from a version of the add-on without closed routes."""
        self.configure()
        lines = (CURRENT / "haproxy.cfg").read_text().splitlines(keepends=True)
        (CURRENT / "haproxy.cfg").write_text("".join(line for line in lines if "closed" not in line))
        for name in ("closed.list", "inputs"):
            (CURRENT / name).unlink(missing_ok=True)


def test_only_the_probe_passes(p: Proxy) -> None:
    (HOME / "conf.d/frontend.cfg").write_text("use_backend web.8001 if { path /side }\n")
    (HOME / "conf.d/backend-web.cfg").write_text("http-request allow\n")
    (HOME / "conf.d/tcp-2222.cfg").write_text("tcp-request content accept\n")
    subprocess.run([HOME / "bin/configure", "check"], env=p.env, check=True, capture_output=True)
    p.start()
    before = workers()
    p.configure("web")
    send(connection := connect())
    response = connection.getresponse()
    assert (response.status, response.headers["Retry-After"], response.headers["Cache-Control"]) == (503, "5", "no-store")
    assert response.read().endswith(b"moment.\n")
    assert status(method="GET") == status("other", "/side") == status(on=connect(PROBE)) == 503 and not seen
    assert status(method="GET", on=connect(PROBE)) == status("other") == 200 and status("www.web") == 308
    assert status(path="/.well-known/acme-challenge/a", method="GET") == 200 and "acme" not in str(seen)
    assert not echoes(tcp()) and echoes(tcp(PROBE))
    p.configure()
    assert status() == 200 and echoes(tcp()) and workers() == before
    log = "".join(line for line in (HOME / "log").read_text().splitlines() if not line.startswith("["))
    assert "web.8001" not in log and "tcp-2222" not in log, log


def test_old_workers_close_and_open(p: Proxy) -> None:
    p.start()
    for reloads in (False, True):
        first, second, third = idle(), idle(), idle()
        p.configure(reloads=True)
        p.configure("web", reloads=reloads)
        assert len(workers()) > 1 and status(path="/lost", on=first) == status(path="/lost") == 503 and "/lost" not in seen
        assert status("other", on=second) == 200
        p.configure(reloads=reloads)
        assert status(on=third) == status() == 200


def test_http2(p: Proxy) -> None:
    def post(path: str) -> str:
        return subprocess.run(["curl", "-sk", "--http2", "-dx", "-HHost: web.test", "-o/dev/null", f"https://127.0.0.1{path}",
                               "-w%{http_version} %{http_code}"], text=True, capture_output=True).stdout

    def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
        return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload

    def post_on(stream: int, path: bytes) -> None:
        """Returns at the response, or at the end of the connection."""
        held.sendall(frame(1, 5, stream, b"\x83\x86\x04" + bytes([len(path)]) + path + b"\x01\x08web.test"))
        while head := reader.read(9):
            reader.read(int.from_bytes(head[:3], "big"))
            if head[3] in (1, 3) and int.from_bytes(head[5:], "big") == stream:
                return

    p.start()
    held = socket.create_connection(("127.0.0.1", 80), 10)
    reader = held.makefile("rb")
    held.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0))
    post_on(1, b"/first")
    assert post("/") == "2 200" and "/first" in seen
    p.configure("web", reloads=True)
    post_on(3, b"/lost")
    results = {post("/lost-too") for _ in range(20)}
    assert results == {"2 503"} and seen == ["/first", "/"], (results, seen)


def test_a_retry_does_not_reach_the_next_instance(p: Proxy) -> None:
    p.start()
    send(old := connect(), "late", "/lost")
    p.configure(reloads=True)
    send(new := connect(), "late", "/lost")
    wait_for(lambda: "be=late" in ask("@1 show sess"))
    p.configure("late")
    with serve(8004, Page) as server:
        results = receive(old), receive(new)
        server.shutdown()
    assert 200 not in results and "/lost" not in seen, results


def test_requests_in_flight_end(p: Proxy) -> None:
    p.start()
    send(short := connect(), path="/short")
    wait_for(lambda: "/short" in seen)
    p.configure("web")
    assert receive(short) == 200
    p.configure()
    held = []
    for reloads in (True, False):
        send(long := connect(), path="/long")
        send(other := connect(), "other", "/long")
        held.append((long, other, port := tcp()))
        wait_for(lambda: seen.count("/long") == 2 * len(held))
        assert echoes(port)
        p.configure(reloads=reloads)
    assert echoes(probe := tcp(PROBE))
    p.configure("web")
    assert all(receive(long) != 200 and not echoes(port) for long, _, port in held) and echoes(probe)
    assert sum(ask(f"@!{pid} show sess").count("be=other") for pid in workers()) == 2


def test_many_connections_of_an_old_worker_end(p: Proxy) -> None:
    """Their list, and the commands that end them, exceed HAProxy's buffer."""
    p.start()
    held = []
    for _ in range(400):
        held.append(tcp())
        assert echoes(held[-1])
    p.configure("web", reloads=True)
    assert not any(echoes(connection) for connection in held)


def test_a_request_that_waits_for_its_body_ends(p: Proxy) -> None:
    (HOME / "conf.d/backend-web.cfg").write_text("http-request wait-for-body time 1m\n")
    p.start()
    (slow := connect()).request("POST", "/lost", None, {"Host": "web.test", "Content-Length": "1"})
    wait_for(lambda: "be=web" in ask("@1 show sess"))
    p.configure("web")
    slow.sock.settimeout(2)
    with contextlib.suppress(ConnectionError, TimeoutError):  # HAProxy 2.6 leaves the visitor waiting.
        slow.send(b"x")
        assert receive(slow) != 200
    assert "/lost" not in seen


def test_other_routes_stay_as_they_are(p: Proxy) -> None:
    def visit() -> None:
        while not done.wait(0.005):
            results.add((status("other"), status()))

    p.start()
    p.configure("web")
    results: set[tuple[int, int]] = set()
    done = threading.Event()
    (visitor := threading.Thread(target=visit)).start()
    try:
        for reloads in (False, True):
            p.configure("late", "web", reloads=reloads)
            p.configure("web", reloads=reloads)
        assert visitor.is_alive()
    finally:
        done.set()
        visitor.join()
    assert results == {(200, 503)}, results


def test_a_proxy_starts_closed(p: Proxy) -> None:
    for closed, wanted in (("web", 503), ("", 200), ("web", 503)):
        p.configure(*closed.split())
        p.start()
        assert status() == wanted
        p.stop()


def test_opening_comes_first_and_closing_last(p: Proxy) -> None:
    p.start()
    p.configure("web")
    p.program("openssl", "echo broken >&2; exit 1")
    p.program("haproxy", "exit 1")
    (HOME / "credentials/fleet.routes").write_text(ROUTES + "http new.test / web 127.0.0.1 8001\nclosed other\n")
    assert subprocess.run([HOME / "bin/configure", "reload"], env=p.env, capture_output=True).returncode != 0
    assert status() == status("other") == 200


def test_a_worker_of_an_older_version(p: Proxy) -> None:
    p.make_older()
    p.start()
    first, second, third, last = idle(), idle(), idle(), idle()
    p.configure("web")
    assert status(path="/lost", on=first) == 503 and "/lost" not in seen and status("other", on=second) == 200
    p.configure()
    assert status(on=third) == 200
    (HOME / "conf.d/frontend.cfg").write_text("use_backend web.8001 if { path /side }\n")
    hurry()
    p.configure("web", fails="older version")
    last.close()


def hurry() -> None:
    script = HOME / "bin/closed.sh"
    script.write_text(script.read_text().replace("confirmation_s=30", "confirmation_s=1"))


def test_a_silent_worker_fails_the_unit(p: Proxy) -> None:
    hurry()
    p.start()
    old, held = workers()[0], idle()
    p.configure(reloads=True)
    os.kill(old, signal.SIGSTOP)
    try:
        p.configure("web", fails="has not confirmed")
    finally:
        os.kill(old, signal.SIGCONT)
        held.close()


def test_health_needs_an_open_service_to_fail(p: Proxy) -> None:
    p.routes = "http late.test / late 127.0.0.1 8004\n"
    p.start()
    wait_for(lambda: status(path="/.well-known/fleet-health", method="GET") == 503)
    p.configure("late")
    assert status(path="/.well-known/fleet-health", method="GET") == 200
    p.configure()
    assert status(path="/.well-known/fleet-health", method="GET") == 503


def test_watch_reports_no_closed_service(p: Proxy) -> None:
    (HOME / "bin/failures.awk").write_text('END { print "failing web.8001 x"; print "failing other.8002 x" }')
    p.start()
    p.configure("web")
    watch = subprocess.Popen([HOME / "bin/watch", "true"], env=p.env, start_new_session=True)
    try:
        notices = HOME / "notices"
        wait_for(lambda: notices.exists() and notices.read_text().count("other.service") > 1)
        assert "web" not in notices.read_text()
    finally:
        os.killpg(watch.pid, signal.SIGTERM)
        watch.wait()


def main() -> int:
    assert not subprocess.check_output(["ip", "-o", "link", "show", "up"]), "this needs namespaces of its own"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run"], check=True)
    serve(8001, Page), serve(8002, Page), serve(8003, Echo)
    failed = 0
    for name, test in list(globals().items()):
        if not name.startswith("test_") or (sys.argv[1:] and not any(part in name for part in sys.argv[1:])):
            continue
        print(name, flush=True)
        seen.clear()
        proxy = Proxy()
        try:
            test(proxy)
        except Exception:
            failed += 1
            print(f"FAILED {name}\n{traceback.format_exc()}")
        finally:
            proxy.stop()
            shutil.rmtree(HOME)
            shutil.rmtree(CURRENT.parent)
    print(f"{failed} failed")
    return failed


if __name__ == "__main__":
    sys.exit(main())
