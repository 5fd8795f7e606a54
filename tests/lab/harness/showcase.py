# SPDX-License-Identifier: Apache-2.0
"""Units in every state that the dashboard shows, for its tests and its screenshot. Their commands only pretend to work."""

from __future__ import annotations

import publishing
from fleet import Cluster
from lab import wait_until

DIRECTORY = "/root/showcase"
SLEEP = "/bin/sleep infinity"
LISTEN = "systemd-socket-activate --accept --listen={} /bin/true"
SERVE = f"/bin/sh -c 'echo Listening on port 8080; exec {LISTEN.format('${PORT}')} 2>/dev/null'"
CRASH = "/bin/sh -c 'echo Reading /etc/mailer.conf; echo cannot connect to smtp.example.org: connection refused >&2; exit 1'"


def service(description: str, command: str, *xfleet: str, more: str = "") -> str:
    lines = ["[Unit]", f"Description={description}", "[Service]", f"ExecStart={command}", more, "[X-Fleet]", *xfleet]
    return "\n".join(lines) + "\n"


def web(revision: int) -> str:
    return service("The shop's web server", SERVE, "Replicas=6", "Labels=app=shop tier=web", "Announce=http:8080",
                   "DynamicPort=yes", "ReserveMemory=5%", "ReserveCPU=15%", "UpdateCanary=2", "UpdateParallel=2",
                   "UpdateWatchSec=1s", more=f"Environment=VERSION={revision}")


GOOD = {
    "web@.service": web(1),
    "db.service": service("The shop's database", LISTEN.format(5432), "Labels=app=shop", "Announce=sql:5432",
                          "ReserveMemory=30%", "ReserveCPU=50%", "MachineMetadata=disk=ssd"),
    "worker@.service": service("Processes orders", SLEEP, "Replicas=4", "Labels=app=shop", "ReserveMemory=8%"),
    "proxy.service": service("The proxy on every machine", SLEEP, "Global=yes", "Labels=tier=edge"),
    "migrate.service": service("Updates the schema", "/bin/echo Applied 3 migrations", "RunOnce=yes", more="Type=oneshot"),
    "backup.service": service("Dumps the database", "/bin/echo Dumped", "RunOnce=yes", more="Type=oneshot"),
    "backup.timer": "[Unit]\nDescription=The nightly backup\n[Timer]\nOnCalendar=03:00 UTC\n",
}
BAD = {
    "mailer.service": service("Sends order confirmations", CRASH, "Labels=app=shop"),
    "search.service": service("The product search", SLEEP, "MachineMetadata=region=asia"),
}


def apply(cluster: Cluster, login: str, commit: str, *words: str, check: bool = True) -> None:
    cluster.hosts[0].run(["env", f"GITHUB_ACTOR={login}", f"GITHUB_SHA={commit}", "fleetctl", "apply", *words], check=check,
                         timeout=240)


def publish(cluster: Cluster) -> None:
    """Adds the proxies and a published blog, and gives the shop of stage() a URL."""
    host = cluster.hosts[0]
    for one in cluster.hosts:
        publishing.prepare(one)
    cluster.ctl(host, "set", "service_network=10.96.0.0/16")
    cluster.ctl(host, "add", "--now", "publish", f"{DIRECTORY}/publish", timeout=240)
    for name, unit in (("blog", "blog@"), ("shop", "storefront@")):
        host.write(f"{DIRECTORY}/{name}/{unit}.service",
                   service(f"The {name}'s pages", "python3 -m http.server --directory /run/pages ${PORT}", "Replicas=2",
                           "Announce=http:8080", "DynamicPort=yes", f"Publish=http://{name}.example.com", "UpdateWatchSec=1s",
                           more="RuntimeDirectory=pages\nRuntimeDirectoryPreserve=yes"))
    apply(cluster, "carol", "7be04d1", f"{DIRECTORY}/blog")


def stage(cluster: Cluster) -> None:
    """Leaves a paused rollout, a failed unit and one without a machine. Some host needs the metadata disk=ssd."""
    host = cluster.hosts[0]
    for name, text in GOOD.items():
        host.write(f"{DIRECTORY}/shop/{name}", text)
    apply(cluster, "ann", "52d9e80", f"{DIRECTORY}/shop")
    host.write(f"{DIRECTORY}/shop/web@.service", web(2))
    apply(cluster, "ann", "c41f7a2", "-m", "faster checkout", f"{DIRECTORY}/shop", check=False)
    for name, text in BAD.items():
        host.write(f"{DIRECTORY}/{name.split('.')[0]}/{name}", text)
        apply(cluster, "bob", "9e3b65c", "--no-block", f"{DIRECTORY}/{name.split('.')[0]}")
    wait_until(lambda: cluster.ctl(host, "events", "--kind=problem.began").stdout, 30, "both problems",
               accept=lambda text: all(name in text for name in BAD))
