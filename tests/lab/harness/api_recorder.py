#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""api_recorder.py SOCKET OPENAPI: on a host, passes requests from SOCKET to fleetd, and checks them against the description.

It prints a line of JSON for each request: the operation, the status, and the faults. A parameter or a member that is not
described is a fault. Needs python3-jsonschema.
"""

from __future__ import annotations

import http.client
import json
import re
import socket
import socketserver
import sys
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import jsonschema  # type: ignore


def ask_fleetd(method: str, path: str, body: bytes, headers: dict[str, str]) -> tuple[http.client.HTTPResponse, bytes]:
    connection = http.client.HTTPConnection("fleet")
    connection.sock = socket.socket(socket.AF_UNIX)
    connection.sock.connect("/run/fleet/units.sock" if path.startswith("/fleet/v1/claims/") else "/run/fleet.sock")
    connection.request(method, path, body or None, headers)
    response = connection.getresponse()
    content = response.read()
    connection.close()
    return response, content


def closed(value: dict[str, Any]) -> dict[str, Any]:
    return {"additionalProperties": False, **value} if value.get("type") == "object" else value


def inexact_numbers(text: bytes) -> list[str]:
    """JavaScript and jq read every number as a double."""
    numbers: list[str] = []
    json.loads(text, parse_int=numbers.append)
    return [number for number in numbers if abs(int(number)) > 2 ** 53]


class Description:
    def __init__(self, text: bytes) -> None:
        self.document = json.loads(text, object_hook=closed)

    def resolve(self, value: Any) -> Any:
        if "$ref" not in value:
            return value
        *_, kind, name = value["$ref"].split("/")
        return self.document["components"][kind][name]

    def operation(self, method: str, path: str) -> Any:
        for pattern, methods in self.document["paths"].items():
            if re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", pattern), path):
                return methods.get(method.lower())
        return None

    def check_body(self, described: Any, body: bytes) -> Iterator[str]:
        content = self.resolve(described).get("content", {})
        if body and not content:
            yield "the body is not described"
        for kind, media in content.items():
            if not body or kind == "text/plain":
                continue
            schema, text = (media["schema"], body) if "schema" in media else (media["x-first-line"], body.partition(b"\n")[0])
            validator = jsonschema.Draft202012Validator({**schema, "components": self.document["components"]})
            for error in validator.iter_errors(json.loads(text)):
                yield f"{'.'.join(map(str, error.absolute_path))}: {error.message[:300]}"
            yield from (f"a double cannot hold {number}" for number in inexact_numbers(text))

    def check(self, operation: Any, query: str, request: bytes, status: int, response: bytes) -> Iterator[str]:
        names = {self.resolve(parameter)["name"] for parameter in operation.get("parameters", [])}
        yield from (f"the parameter {name} is not described" for name in parse_qs(query).keys() - names)
        yield from (f"request: {fault}" for fault in self.check_body(operation.get("requestBody", {}), request))
        described = operation["responses"].get(str(status), operation["responses"]["default"] if status >= 400 else None)
        yield from self.check_body(described, response) if described else ["the status is not described"]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    description: Description

    def forward(self) -> None:
        url = urlsplit(self.path)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        response, content = ask_fleetd(self.command, self.path, body, dict(self.headers))
        operation = self.description.operation(self.command, url.path)
        record = {"operation": f"{self.command} {url.path}", "status": response.status, "faults": ["it is not described"]}
        if operation is not None:
            record.update(operation=operation["operationId"],
                          faults=list(self.description.check(operation, url.query, body, response.status, content)))
        sys.stdout.write(json.dumps(record) + "\n")
        sys.stdout.flush()
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)
        if response.status == http.HTTPStatus.SWITCHING_PROTOCOLS:  # It passes no frames.
            self.close_connection = True

    do_GET = do_PUT = do_POST = do_PATCH = do_DELETE = forward


def main() -> None:
    Handler.description = Description(Path(sys.argv[2]).read_bytes())
    socketserver.ThreadingUnixStreamServer(sys.argv[1], Handler).serve_forever()


if __name__ == "__main__":
    main()
