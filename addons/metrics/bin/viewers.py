# SPDX-License-Identifier: Apache-2.0
"""The unit's ViewerPort=. It serves the series, and no other part of Prometheus' API.

A request is the line {"queries": [PARAMETERS, ...]}. The response is the line {"results": [RESULT, ...]} or {"error": TEXT}."""

import json
import os
import re
import socket
import threading
import time
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from typing import Any
from urllib.parse import urlencode

API_PORT = int(os.environ.get("PORT_API", 9090))
PORT = int(os.environ.get("PORT_VIEWER", 7392))
REQUEST_MAX = 1 << 16
RESPONSE_MAX = 8 << 20
REQUEST_S = 15  # fleetctl waits a little longer.
querying = threading.Semaphore(2)  # Bounds the memory for responses.


def ask_prometheus(path: str, timeout_s: float = REQUEST_S, size_max: int = RESPONSE_MAX) -> Any:
    with closing(HTTPConnection("127.0.0.1", API_PORT, timeout=timeout_s)) as connection:
        connection.request("GET", f"/api/v1/{path}")
        body = connection.getresponse().read(max(size_max, 0) + 1)
    if len(body) > size_max:
        raise ValueError("the result is too large: choose a shorter period, or one application")
    response = json.loads(body)
    if response["status"] != "success":
        raise ValueError(response["error"])
    return response["data"]


def respond(line: bytes) -> str:
    deadline, results, size = time.monotonic() + REQUEST_S, [], 0
    try:
        with querying:
            for query in json.loads(line)["queries"]:
                path, keys = ("query_range", ["start", "end", "step"]) if "step" in query else ("query", ["time"])
                if re.search("label_(join|replace)", query["query"]):
                    raise ValueError("label_join and label_replace are refused, because no limit bounds the size of labels")
                parameters = urlencode({key: str(query[key]) for key in ["query", *keys]})
                data = ask_prometheus(f"{path}?{parameters}", max(deadline - time.monotonic(), 1e-6), RESPONSE_MAX - size)
                results.append(json.dumps(data["result"]))
                size += len(results[-1])
        return f'{{"results": [{",".join(results)}]}}'
    except (KeyError, TypeError, RecursionError):
        return json.dumps({"error": 'each of "queries" needs "query", and either "time" or "start", "end" and "step"'})
    except socket.timeout:
        return json.dumps({"error": f"Prometheus has not responded within {REQUEST_S} s: choose a shorter period"})
    except (OSError, HTTPException, ValueError) as error:
        return json.dumps({"error": f"the query has failed: {error}"})


def serve_client(connection: socket.socket) -> None:
    with connection.makefile("rb") as stream:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while (line := stream.readline(REQUEST_MAX)).endswith(b"\n"):
            connection.sendall(respond(line).encode() + b"\n")
