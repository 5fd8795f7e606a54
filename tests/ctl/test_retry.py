# SPDX-License-Identifier: Apache-2.0
"""How fleetctl reacts to errors of the API: which it retries, and what it decides by. Run by test_ctl.py."""

from __future__ import annotations

import json
import time

from bench import Bench

SERVICE = "[Service]\nExecStart=/bin/sleep inf\n"


def limits_rate(b: Bench, method: str, path: str, seconds: int, **more: int) -> None:
    body = json.dumps({"error": {"code": 429, "message": "too many requests"}})
    head = f"HTTP/1.1 429 Too Many Requests\r\nRetry-After: {seconds}\r\nConnection: close\r\nContent-Length: {len(body)}"
    b.fake.on(method, path, close=True, raw=f"{head}\r\n\r\n{body}".encode(), **more)


def test_a_rate_limited_change_is_sent_again_after_the_pause(b: Bench) -> None:
    b.file("a.service", SERVICE)
    limits_rate(b, "POST", "/units", 1, times=1)
    begin = time.monotonic()
    b.expect(["submit", "a"], 0, "Unit a.service inactive\n", "")
    assert time.monotonic() - begin >= 1 and len(b.fake.requests("POST", "/units")) == 2


def test_a_lasting_rate_limit_is_reported(b: Bench) -> None:
    limits_rate(b, "GET", "/units/a.service", 1)
    b.expect(["--request-timeout=1", "cat", "a"], 1, "", "Error retrieving Unit a.service: too many requests\n")
    assert len(b.fake.log) == 2, b.fake.log


def test_a_pause_beyond_the_request_timeout_is_not_waited_for(b: Bench) -> None:
    limits_rate(b, "GET", "/units/a.service", 3600)
    b.expect(["cat", "a"], 1, "", ["too many requests"])
    assert len(b.fake.log) == 1, b.fake.log
