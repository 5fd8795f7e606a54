# SPDX-License-Identifier: Apache-2.0
"""Reads and changes etcd: Patroni's keys, and the record of a major upgrade. Each value is a JSON object."""

from __future__ import annotations

import base64
import json
import time
from collections.abc import Callable, Sequence
from typing import Any

from common import ETCD_PORT, NUMBERS, SCOPE, Client, etcd_host, set_status

PATRONI = f"/service/{SCOPE}/"
UPGRADE = f"/upgrade/{SCOPE}"
Value = dict[str, Any]


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def put(key: str, value: Value) -> Value:
    return {"request_put": {"key": encode(key), "value": encode(json.dumps(value))}}


CLEAR_PATRONI = {"request_delete_range": {"key": encode(PATRONI), "range_end": encode(PATRONI[:-1] + "0")}}


class Store:
    """Each request waits for a majority of etcd."""

    def __init__(self) -> None:
        self.client = Client("member", "etcd")
        self.numbers = list(NUMBERS)

    def attempt(self, verb: str, body: Value) -> Value | None:
        for _ in NUMBERS:
            status, response = self.client.request(etcd_host(self.numbers[0]), ETCD_PORT, f"/v3/kv/{verb}", body, timeout_s=5)
            if status == 200:
                return response
            self.numbers.append(self.numbers.pop(0))
        return None

    def request(self, verb: str, **body: Any) -> Value:
        has_waited = False
        while (response := self.attempt(verb, body)) is None:
            set_status("Waiting for a majority of postgres-etcd@.service")
            has_waited = True
            time.sleep(1)
        if has_waited:
            set_status("")
        return response

    def read(self, key: str) -> tuple[Value, str]:
        """The value and its revision. A missing key has an empty value."""
        for entry in self.request("range", key=encode(key)).get("kvs", []):
            return json.loads(base64.b64decode(entry.get("value", "")) or "{}"), entry["mod_revision"]
        return {}, "0"

    def get(self, key: str) -> Value:
        return self.read(key)[0]

    def update(self, key: str, change: Callable[[Value], Value], also: Sequence[Value] = ()) -> Value:
        """Changes a value atomically, and returns it. The operations in 'also' happen only together with a change."""
        while True:
            old, revision = self.read(key)
            new = change(old)
            unchanged = {"key": encode(key), "target": "MOD", "mod_revision": revision}
            if new == old or self.request("txn", compare=[unchanged], success=[put(key, new), *also]).get("succeeded"):
                return new
