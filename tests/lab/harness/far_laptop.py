# SPDX-License-Identifier: Apache-2.0
"""A laptop that reaches its cluster through far_link.py, by ssh or HTTPS, and a Compose application that it applies."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from compose_project import service
from containers import Image, give_podman, set_up_podman
from fleet import Cluster, install_names
from lab import Lab, wait_until
from publishing import prepare
from test_remote import FOLDER, serve_ssh

WAYS = ("ssh", "HTTPS")
API_PORT, FAR_API_PORT, FAR_SSH_PORT, REPORT_PORT = 49153, 50153, 50022, 50000
READ_REPORT = f"import socket; print(socket.create_connection(('127.0.0.1', {REPORT_PORT})).makefile().read())"
REQUEST = re.compile(r"^DEBUG: ([A-Z]+ /fleet/v1/\S*): \d+,", re.MULTILINE)
CALL = re.compile(r"^DEBUG: (?:read ahead: )?([A-Z]+ /fleet/v1/\S*): \d+,", re.MULTILINE)
# The most round trips beyond the login and the rollout's own time.
GOALS = {"status": 3, "status APP/": 3, "journal APP/": 3, "apply without a change": 8, "apply with one changed line": 15}


@dataclass
class Cost:
    round_trips: int  # On the link, with the login.
    sent: int
    received: int
    sending_s: float  # From the first to the last large piece on the uplink.
    took_s: float
    said: str

    @property
    def requests(self) -> list[str]:
        """What fleetctl --debug has sent one after the other."""
        return REQUEST.findall(self.said)

    @property
    def polls(self) -> int:
        """The requests in the rollout's own time: from the first wait to the last, whose response comes after its end, and
        then each repetition of a request that waits for a probe or a route."""
        requests = self.requests
        waits = [i for i, request in enumerate(requests) if request == "POST /fleet/v1/wait"]
        if not waits:
            return 0
        calls = CALL.findall(self.said.rpartition("DEBUG: POST /fleet/v1/wait")[2])
        return waits[-1] - waits[0] + sum(before == after for before, after in zip(calls, calls[1:]))


class FarLaptop:
    """The last host of the lab is the laptop. The others are the cluster, with Podman and the add-on publish."""

    def __init__(self, lab: Lab, round_trip_ms: int, uplink_mbit: int) -> None:
        self.cluster = Cluster(lab, {"api_listen": f"0.0.0.0:{API_PORT}"}, hosts=lab.hosts[:-1])
        self.server, self.host = lab.hosts[0], lab.hosts[-1]
        self.cluster.start()
        self.registry = give_podman(self.cluster)
        for host in self.cluster.hosts:
            install_names(host, self.cluster.build)
            prepare(host)
        self.cluster.ctl(self.server, "set", "service_network=10.96.0.0/16")
        self.server.run(["sh", "-c", "cd /root && fleetctl add --now publish"], timeout=300)
        self.host.install(self.cluster.build / "fleetctl/fleetctl", "/usr/bin/fleetctl")
        set_up_podman([self.host])
        self.give_logins()
        self.server.install(Path(__file__).with_name("far_link.py"), "/root/far_link.py")
        self.server.run(["systemd-run", "--quiet", "--unit=far-link", "python3", "/root/far_link.py", str(round_trip_ms),
                         str(uplink_mbit), str(REPORT_PORT), f"{FAR_SSH_PORT}:22", f"{FAR_API_PORT}:{API_PORT}"])
        wait_until(lambda: self.server.run(["ss", "-Hltn", f"sport = :{REPORT_PORT}"]).stdout, 30, "the link to listen")

    def give_logins(self) -> None:
        """For ssh, the cluster is remembered, as after fleetctl setup."""
        status = self.server.run(["curl", "-s", "--unix-socket", "/run/fleet.sock", "http://localhost/fleet/v1/status"])
        self.host.write("/root/.ssh/known_hosts", f"[{self.server.ip}]:{FAR_SSH_PORT} {serve_ssh(self.server)}\n")
        self.host.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "/root/.ssh/id_ed25519"])
        self.server.write(f"{FOLDER}/authorized", self.host.read("/root/.ssh/id_ed25519.pub"))
        self.host.write("/root/.config/fleet/clusters/far.conf",
                        f"[Cluster]\nID={json.loads(status.stdout)['cluster']}\nHost=root@{self.server.ip}:{FAR_SSH_PORT}\n")
        key = self.cluster.ctl(self.server, "client-cert", "laptop", "--role=operator", "--file=-").stdout
        self.host.write("/root/laptop.pem", key, 0o600)

    def report(self) -> dict[str, Any]:
        counts: dict[str, Any] = json.loads(self.server.run(["python3", "-Sc", READ_REPORT]).stdout)
        return counts

    def measure(self, command: str) -> Cost:
        self.report()
        ran = self.host.run(["bash", "-c", f"cd /root; begin=$EPOCHREALTIME; {command} >said 2>&1; "
                             "echo $? $begin $EPOCHREALTIME"], timeout=1800)
        (status, begin, end), said = map(float, ran.stdout.split()), self.host.read("/root/said")
        assert status == 0, f"{command}\n{said}"
        return Cost(**self.report(), took_s=end - begin, said=said)

    def ctl(self, way: str, words: str) -> Cost:
        https = f"--endpoint=https://{self.server.ip}:{FAR_API_PORT} --cert-file=/root/laptop.pem"
        return self.measure(f"fleetctl --debug {'--cluster=far' if way == 'ssh' else https} {words}")


class Application:
    """A published web server, a database with a volume and a password, and workers. Each service has a secret, and each
    worker a file of variables."""

    def __init__(self, laptop: FarLaptop, name: str, size: int) -> None:
        self.laptop, self.name, self.changes = laptop, name, 0
        self.file = f"{name}/compose.yaml"
        image, secret = laptop.registry.push(f"{name}:1", Image(name)), {"DB_PASSWORD": "${DB_PASSWORD}"}
        mirror = {"MirrorIntervalSec": "1h"} if len(laptop.cluster.hosts) > 1 else {}
        self.services: dict[str, Any] = {
            "web": service(image, environment=dict(secret), **{"x-fleet": {"Publish": f"http://{name}.example.test"}}),
            "db": service(image, environment=secret, volumes=["data:/data"], **{"x-fleet": mirror}),
        }
        for number in range(1, size - 1):
            self.services[f"worker{number}"] = service(image, environment=secret, env_file=f"worker{number}.env")
            laptop.host.write(f"/root/{name}/worker{number}.env", f"QUEUE=queue{number}\n")
        laptop.host.write(f"/root/{name}/.env", "DB_PASSWORD=s3cret-of-the-lab\n")
        self.change_one_line()

    def change_one_line(self) -> None:
        self.changes += 1
        self.services["web"]["environment"]["VERSION"] = str(self.changes)
        self.laptop.host.write(f"/root/{self.file}",
                               json.dumps({"name": self.name, "services": self.services, "volumes": {"data": {}}}, indent=1))

    def measure(self, way: str) -> dict[str, Cost]:
        """Runs the commands of GOALS. The application is applied already."""
        words = {"status": "status", "status APP/": f"status {self.name}/", "journal APP/": f"journal {self.name}/",
                 "apply without a change": f"apply {self.file}"}
        costs = {row: self.laptop.ctl(way, command) for row, command in words.items()}
        self.change_one_line()
        return costs | {"apply with one changed line": self.laptop.ctl(way, f"apply {self.file}")}
