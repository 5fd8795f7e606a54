# SPDX-License-Identifier: Apache-2.0
"""visitor.py SITE PATH INTERVAL PROXY...: posts new words through one keep-alive connection to each proxy, and never retries.

Each line of the output has the fields of a restore_points.Visit.
"""

from __future__ import annotations

import http.client
import json
import os
import signal
import sys
import threading
import time
import uuid

SITE, PATH, INTERVAL_S, PROXIES = sys.argv[1], sys.argv[2], float(sys.argv[3]), sys.argv[4:]
TIMEOUT_S = 15
has_ended = threading.Event()


def visit(proxy: str) -> None:
    connection = http.client.HTTPConnection(proxy, timeout=TIMEOUT_S)
    has_ended.wait(INTERVAL_S * PROXIES.index(proxy) / len(PROXIES))
    while not has_ended.is_set():
        word, began = uuid.uuid4().hex, time.monotonic()
        try:
            connection.request("POST", PATH, word.encode(), {"Host": SITE, "Content-Type": "text/plain"})
            response = connection.getresponse()
            result = [response.status, response.getheader("Retry-After", ""), response.read().decode().strip()[:200]]
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            result = [0, "", repr(error)]
        os.write(1, json.dumps([began, time.monotonic(), proxy, word, *result]).encode() + b"\n")
        has_ended.wait(INTERVAL_S)


signal.signal(signal.SIGTERM, lambda *_: has_ended.set())
threads = [threading.Thread(target=visit, args=[proxy]) for proxy in PROXIES]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
