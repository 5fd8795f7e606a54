# SPDX-License-Identifier: Apache-2.0
"""A published shop with a visitor and the add-on "metrics", and three faults for the dashboard's charts to explain."""

from __future__ import annotations

import json
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any

import debs
import publishing
from fleet import Cluster, install_names
from lab import Host, LabError, wait_until
from testing import NotHere

MARKUP = "<img src=x onerror=window.ran=1>"
SERVER = f"""#!/usr/bin/python3 -u
import http.server, os, time
class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/search" and os.environ["DELAY_S"] != "0":
            print("search: scanning all products")
            time.sleep(float(os.environ["DELAY_S"]))
        self.send_response(500 if self.path == "/broken" else 200)
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.end_headers()
        self.wfile.write(b'shop_orders_total 7\\ninstance:fleet_responses:irate{{proxy="forged.80"}} 1\\n')
    def log_message(self, *words):
        pass
print("Serving {MARKUP}")
http.server.ThreadingHTTPServer(("", int(os.environ["PORT"])), Shop).serve_forever()
"""
WEB = """[Service]
ExecStart=%Y/server
Environment=DELAY_S={}
[X-Fleet]
Replicas=2
Announce=http:8080
DynamicPort=yes
Publish=http://shop.test
UpdateWatchSec=1s
"""
LEAK = """[Service]
ExecStart=python3 -c "import time; kept = [(b'x' * 2**20 * {}, time.sleep(1)) for _ in range(100)]; time.sleep(1e6)"
[X-Fleet]
UpdateWatchSec=1s
"""
DATABASE = """[Service]
StateDirectory=db
ExecStartPre=fallocate -l 3M /var/lib/db/rows
ExecStart=sleep infinity
[X-Fleet]
UpdateWatchSec=1s
"""
VISITS_PER_S = 4
# Writes the status of each response to its ledger.
VISITOR = f"""import http.client, itertools, sys, time
ledger = open("/root/ledger", "a", buffering=1)
for proxy, path in zip(itertools.cycle(sys.argv[1:]), itertools.cycle(["/", "/search", "/", "/cart", "/", "/", "/broken"])):
    try:
        connection = http.client.HTTPConnection(proxy, timeout=10)
        connection.request("GET", path, headers={{"Host": "shop.test"}})
        print(connection.getresponse().status, file=ledger)
    except OSError:
        pass
    time.sleep(1 / {VISITS_PER_S})
"""


def give_programs(*hosts: Host) -> None:
    """What "add --now" would install for the add-ons publish and metrics."""
    try:
        [package] = [file for file in debs.download(hosts[0], "prometheus") if file.name.startswith("prometheus_")]
    except LabError as error:
        raise NotHere(str(error)) from None
    with tempfile.TemporaryDirectory() as files:
        subprocess.run(["dpkg-deb", "-x", package, files], check=True)
        for host in hosts:
            publishing.prepare(host)
            host.install(Path(files, "usr/bin/prometheus"), "/usr/bin/prometheus")


class Shop:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.client = cluster, cluster.hosts[0]

    def ctl(self, *words: str) -> str:
        return self.cluster.ctl(self.client, *words, timeout=300).stdout

    def add(self, addon: str, *settings: str) -> None:
        self.ctl("add", "--now", addon, f"/root/{addon}", *(word for setting in settings for word in ("-E", setting)))

    def release(self, message: str, files: dict[str, str]) -> None:
        for name, text in files.items():
            self.client.write(f"/root/shop/{name}", text, 0o755 if text.startswith("#!") else 0o644)
        self.ctl("apply", "-m", message, "/root/shop")

    def open(self) -> None:
        give_programs(*self.cluster.hosts)
        for host in self.cluster.hosts:
            install_names(host, self.cluster.build)
        self.ctl("set", "service_network=10.96.0.0/16")
        self.add("publish", "SLOW_REQUEST_MS=500")
        self.release("the first version", {"server": SERVER, "web@.service": WEB.format(0), "mailer.service": LEAK.format(0),
                                           "db.service": DATABASE})
        self.add("metrics")
        self.wait_value('count(instance:fleet_responses:irate{code="2xx"})', len(self.cluster.hosts))

    def query(self, expression: str) -> list[dict[str, Any]]:
        [home] = self.cluster.wait_active("metrics.service", deadline_s=120)
        result = home.run(["curl", "-sSf", "--noproxy", "*", "--data-urlencode", f"query={expression}",
                           "http://127.0.0.1:9090/api/v1/query"])
        return list(json.loads(result.stdout)["data"]["result"])

    def wait_value(self, expression: str, least: float) -> None:
        def values() -> list[float]:
            time.sleep(1)  # Values change only with a scrape.
            return [float(one["value"][1]) for one in self.query(expression)]
        wait_until(values, 150, f"{expression} >= {least}", accept=lambda found: any(value >= least for value in found))

    def start_visitor(self) -> None:
        self.client.write("/root/visitor.py", VISITOR)
        self.client.run(["systemd-run", "--unit=visitor", "python3", "/root/visitor.py", *(one.ip for one in self.cluster.hosts)])

    def ledger(self) -> list[str]:
        return self.client.read("/root/ledger").split()

    def slow_release(self) -> None:
        self.release("search without an index", {"web@.service": WEB.format(0.9)})
        self.wait_value("proxy:fleet_response_seconds:max", 0.9)

    def leak(self) -> None:
        self.release("cache the templates", {"mailer.service": LEAK.format(2)})
        self.wait_value('fleet_unit_memory_bytes{unit="mailer.service"}', 150 << 20)

    def busy_job(self, host: Host) -> None:
        self.client.write("/root/reports/report.service", "[Service]\nType=oneshot\nSuccessExitStatus=124\n"
                          "ExecStart=echo Computing the yearly report\nExecStart=timeout 50 sha256sum /dev/zero\n"
                          f"[X-Fleet]\nRunOnce=yes\nMachineID={host.name}\n")
        self.ctl("apply", "/root/reports")
