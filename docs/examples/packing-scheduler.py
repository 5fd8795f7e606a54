#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A scheduler for fleet that packs: it fills one machine before it uses the next one. fleet's own scheduler spreads.

    packing-scheduler.py NAME [SOCKET | URL [CERTIFICATE]]

It places the units with Scheduler=NAME in [X-Fleet]. For an https URL, CERTIFICATE is the file that
"fleetctl client-cert NAME --role scheduler" has written. docs/reference/external-schedulers.md explains the API.
"""

from __future__ import annotations

import http.client
import json
import math
import socket
import ssl
import sys
import time
import urllib.parse
from typing import Any

WAIT_S = 30


class Api:
    def __init__(self, endpoint: str, certificate: str = "") -> None:
        self.url = urllib.parse.urlsplit(endpoint)
        self.context = ssl.create_default_context(cafile=certificate or None) if self.url.scheme == "https" else None
        if self.context and certificate:
            self.context.load_cert_chain(certificate)

    def connect(self) -> http.client.HTTPConnection:
        if self.context:
            return http.client.HTTPSConnection(self.url.netloc, timeout=2 * WAIT_S, context=self.context)
        connection = http.client.HTTPConnection(self.url.netloc or "fleet", timeout=2 * WAIT_S)
        if not self.url.netloc:
            connection.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            connection.sock.settimeout(2 * WAIT_S)
            connection.sock.connect(self.url.path)
        return connection

    def ask(self, method: str, path: str, body: Any = None) -> Any:
        connection = self.connect()
        try:
            connection.request(method, f"/fleet/v1/{path}", None if body is None else json.dumps(body))
            reply = connection.getresponse()
            answer = json.loads(reply.read())
        finally:
            connection.close()
        if reply.status != 200:
            raise OSError(answer["error"]["message"])
        return answer


def read_cluster(api: Api, name: str, after: int, wait_s: int) -> Any:
    """Waits until the cluster's index is greater than 'after', but at most 'wait_s'. All pages are of the same moment."""
    state = page = api.ask("GET", f"cluster?scheduler={name}&after={after}&waitMs={1000 * wait_s}")
    while "nextPageToken" in page:
        page = api.ask("GET", f"cluster?nextPageToken={page['nextPageToken']}")
        state["machines"] += page["machines"]
        state["units"] += page["units"]
    return state


def pack(state: Any, refused: set[tuple[str, str]]) -> list[dict[str, str]]:
    """First fit decreasing: the largest unit comes first, and gets the first machine with enough free capacity."""
    machines = [m for m in state["machines"] if m["state"] == "ready" and "availability" not in m]
    drained = {m["id"] for m in state["machines"] if m.get("availability") == "draining"}
    memory = {m["id"]: m.get("freeMemory", math.inf) for m in machines}
    cpu = {m["id"]: m.get("freeCpuPercent", math.inf) for m in machines}
    units = [u for u in state["units"] if "waits" in u or u.get("machineID") in drained]
    placements = []
    for unit in sorted(units, key=lambda u: (-u.get("reservedMemory", 0), u["name"])):
        for machine in machines:
            id, percent = machine["id"], unit.get("reservedMemoryPercent", 0)
            needed = max(unit.get("reservedMemory", 0), percent / 100 * machine.get("installedMemory", 0))
            needed_cpu = unit.get("reservedCpuPercent", 0)
            if (unit["name"], id) in refused or 0 < needed > memory[id] or 0 < needed_cpu > cpu[id]:
                continue
            memory[id] -= needed
            cpu[id] -= needed_cpu
            placements.append({"unit": unit["name"], "machine": id})
            break
    return placements


def place(api: Api, name: str, state: Any, placements: list[dict[str, str]]) -> set[tuple[str, str]]:
    """Returns where units cannot run. fleet also checks what this scheduler ignores: MachineMetadata=, Conflicts= and so on."""
    hostnames = {m["id"]: m["hostname"] for m in state["machines"]}
    refused = set()
    answer = api.ask("POST", "placements", {"index": state["index"], "scheduler": name, "placements": placements})
    for wanted, result in zip(placements, answer["placements"]):
        unit, machine = wanted["unit"], wanted["machine"]
        print(unit, "->" if result["placed"] else "not on", hostnames[machine], result.get("reason", ""), flush=True)
        if not result["placed"]:
            others = api.ask("GET", f"explain/{unit}")["machines"]
            refused |= {(unit, machine)} | {(unit, m["machineID"]) for m in others if m["reason"]}
    return refused


def main(name: str, endpoint: str = "/run/fleet.sock", certificate: str = "") -> None:
    api, index, wait_s, refused = Api(endpoint, certificate), 0, WAIT_S, set[tuple[str, str]]()
    while True:
        try:
            state = read_cluster(api, name, index, wait_s)
            # Memory becomes free without a new index, when a unit has stopped.
            wait_s = 1 if any("waits" in unit for unit in state["units"]) else WAIT_S
            placements = pack(state, refused)[:2000]  # The limit for one request.
            if placements:
                refused |= place(api, name, state, placements)
                index = 0  # Is anything left?
            else:
                index, refused = state["index"], set()
        except (OSError, http.client.HTTPException) as error:
            print("retrying:", error, file=sys.stderr, flush=True)
            time.sleep(1)


if __name__ == "__main__":
    if not 2 <= len(sys.argv) <= 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
