# SPDX-License-Identifier: Apache-2.0
"""Serves what fleetd knows to Prometheus, which cannot use a Unix socket: /usage, /cluster and /targets/SERVICE/PORT."""

import json
import secrets
import socket
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler
from typing import Any
from urllib.parse import quote

# By member of GET /usage: the series, and the divisor that gives its unit.
OF_MACHINES = {"usedCpuPercent": ("fleet_machine_used_cpu_cores", 100), "cpuPercent": ("fleet_machine_total_cpu_cores", 100),
               "usedMemory": ("fleet_machine_used_memory_bytes", 1), "memory": ("fleet_machine_total_memory_bytes", 1),
               "diskFree": ("fleet_machine_disk_free_bytes", 1), "diskSize": ("fleet_machine_disk_size_bytes", 1)}
OF_UNITS = {"cpuUsec": ("fleet_unit_cpu_seconds_total", 10**6), "usedMemory": ("fleet_unit_memory_bytes", 1),
            "dataSize": ("fleet_unit_data_bytes", 1)}
KEY = secrets.token_hex()  # Other local programs must not borrow the unit's MayRead=.
ESCAPES = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n"})


def ask_fleetd(path: str) -> bytes:
    with closing(HTTPConnection("localhost")) as connection:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(8)
        connection.sock.connect("/run/fleet/units.sock")
        connection.request("GET", f"/fleet/v1/{path}")
        response = connection.getresponse()
        if response.status != 200:
            raise HTTPException(f"fleetd responds to {path} with {response.read().decode().strip()}")
        return response.read()


def samples(values: dict[str, Any], series: dict[str, tuple[str, int]], **labels: str) -> Iterator[str]:
    text = ",".join(f'{key}="{value.translate(ESCAPES)}"' for key, value in labels.items())
    return (f"{name}{{{text}}} {values[key] / divisor}\n" for key, (name, divisor) in series.items() if key in values)


def usage() -> Iterator[str]:
    """A machine that has not responded has no values, and so a gap."""
    query = ""
    while True:
        page = json.loads(ask_fleetd(f"usage{query}"))
        for machine in page.get("machines", []):
            place = {"machine": machine.get("hostname", ""), "machine_id": machine["machineID"]}
            yield from samples(machine, OF_MACHINES, **place)
            for unit in machine.get("units", []):
                yield from samples(unit, OF_UNITS, unit=unit["name"], application=unit.get("application", ""), **place)
        if not page.get("nextPageToken"):
            return
        query = f"?nextPageToken={quote(page['nextPageToken'])}"


def targets(service: str, port: str) -> list[dict[str, Any]]:
    return [{"targets": one["targets"], "labels": {key: one["labels"][f"__meta_fleet_{key}"] for key in ("unit", "machine")}}
            for one in json.loads(ask_fleetd(f"targets?service={quote(service)}"))
            if port in ("", one["labels"]["__meta_fleet_port_name"], one["targets"][0].rpartition(":")[2])]


class Source(BaseHTTPRequestHandler):
    timeout = 10

    def do_GET(self) -> None:
        words, kind = self.path.split("/")[1:], "text/plain; version=0.0.4"
        if not secrets.compare_digest(self.headers.get("Authorization", "").encode(), f"Bearer {KEY}".encode()):
            return self.send_error(403)
        try:
            if words == ["usage"]:
                body = "".join(usage()).encode()
            elif words == ["cluster"]:
                body = ask_fleetd("cluster-metrics")
            elif len(words) == 3 and words[0] == "targets" and words[1]:
                body, kind = json.dumps(targets(words[1], words[2])).encode(), "application/json"
            else:
                return self.send_error(404)
        except (OSError, HTTPException) as error:
            print(f"Cannot read the cluster: {error}")
            return self.send_error(503)
        self.send_response(200)
        self.send_header("Content-Type", kind)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *arguments: Any) -> None:
        """Scrapes would fill the journal."""


def serve_client(connection: socket.socket) -> None:
    Source(connection, ("", 0), None)  # type: ignore[arg-type]
