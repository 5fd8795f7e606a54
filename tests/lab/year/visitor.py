# SPDX-License-Identifier: Apache-2.0
"""The visitor, who runs on the host outside. It writes to each site twice a second, never retries, and keeps a ledger."""

from __future__ import annotations

import http.client
import json
import ssl
import threading
import time
import uuid
from contextlib import closing
from pathlib import Path

SITES = ("shop", "blog", "notes")
VISITED = "/root/visited"  # The sites that the cluster has.
LEDGER = "/root/ledger"
TRUSTED = "/root/trusted.pem"
INTERVAL_S = 0.5
TIMEOUT_S = 10


def visit(site: str, tls: ssl.SSLContext) -> None:
    """Appends the fields of a laws.Visit to the ledger."""
    name, began = uuid.uuid4().hex, time.monotonic()
    try:
        with closing(http.client.HTTPSConnection(f"{site}.test", timeout=TIMEOUT_S, context=tls)) as connection:
            connection.request("POST", f"/{name}")
            response = connection.getresponse()
            status, text = response.status, response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        status, text = 0, repr(error)
    with open(LEDGER, "a") as ledger:
        ledger.write(json.dumps([began, time.monotonic(), site, name, status, " ".join(text.split())[:200]]) + "\n")


def main() -> None:
    tls = ssl.create_default_context(cafile=TRUSTED)
    sites = Path(VISITED).read_text().split()
    while True:
        for site in sites:
            threading.Thread(target=visit, args=[site, tls]).start()
        time.sleep(INTERVAL_S)


if __name__ == "__main__":
    main()
