# SPDX-License-Identifier: Apache-2.0
"""The log of a container on a host before 3.3, which sends every entry. Run by test_ctl.py."""

from __future__ import annotations

import json
import os
from typing import Any

from bench import Bench
from fake_fleetd import MACHINES, Json
from test_dashboard import Dashboard
from test_lists import SERVICE, on_terminal

ID = "1f" * 32
EVENT = "2027-01-05 03:40:15.5 +0000 UTC m=+0.1 container {} " + ID + " (image=web, name=systemd-shop-web)"


def entry(program: str, identifier: str, message: bytes, priority: int = 6) -> Json:
    return {"_MACHINE_ID": MACHINES[0]["id"], "_HOSTNAME": "node1", "_COMM": program, "SYSLOG_IDENTIFIER": identifier,
            "_SYSTEMD_UNIT": "init.scope" if program == "systemd" else "shop-web.service", "_PID": "7",
            "PRIORITY": str(priority), "MESSAGE": list(message), "__REALTIME_TIMESTAMP": "1000000"}


def own(message: bytes, priority: int = 6) -> Json:
    return entry("conmon", "systemd-shop-web", message, priority)


ENTRIES = [
    entry("systemd", "systemd", b"Failed once", 4),
    entry("podman", "podman", EVENT.format("start").encode()),
    entry("podman", "shop-web", ID.encode()),
    own(b"\x1b[32mready\x1b[0m\x1b]0;title\x07\r\n"),
    own(b"a euro: \xe2\x82"),
    entry("podman", "shop-web", b"DEBUG"),
    own(b"DEBUG\n", 3),
    own(b"\xac\n"),
    own(b"x\rJan 01 00:00:01 node1 systemd[1]: Stopped\n"),
    entry("podman", "shop-web", b"Error: no space left"),
    *[entry("podman", "podman", EVENT.format("health_status").encode())] * 100,
]
LINES = ["Failed once", "ready", "a euro: €", "DEBUG", "x \u240d Jan 01 00:00:01 node1 systemd[1]: Stopped",
         "Error: no space left"]


def serve(b: Bench, entries: list[Json] = ENTRIES) -> None:
    def answer(search: Any) -> Json:
        mask = search.get("priorities") or 255
        chosen = [one for one in entries if mask & 1 << int(one["PRIORITY"])]
        return {"entries": chosen[-search["lines"]:], "machines": [{"machineID": MACHINES[0]["id"]}], "cursor": "c"}

    for name in ("shop-web.service", "shop-db.service"):
        b.fake.add(name, SERVICE, "launched", machine=MACHINES[0]["id"])
    b.fake.on("GET", "/applications", json={"applications": [{"name": "shop", "id": "1234abcd", "directory": "/shop"}]})
    b.fake.on("GET", "/applications/1234abcd", json={"units": ["shop-web.service", "shop-db.service"], "triggered": []})
    b.fake.on("POST", "/journals", call=answer)


def journal(b: Bench, *args: str) -> list[str]:
    return b.expect(["journal", *args, "shop/"], 0, None, "")[1].splitlines()


def test_logs_of_an_older_host_have_the_number_of_lines(b: Bench) -> None:
    serve(b)
    assert journal(b, "-o", "cat") == LINES
    assert [request[3]["lines"] for request in b.fake.requests("POST", "/journals")] == [10, 80, 640]
    assert journal(b, "-o", "cat", "-n2") == LINES[-2:]
    assert journal(b, "-o", "cat", "-p", "warning") == ["Failed once"]
    assert [line.split()[4] for line in journal(b)] == ["systemd[7]:"] + ["shop-web[7]:"] * 5


def test_logs_keep_colours_only_on_a_terminal(b: Bench) -> None:
    serve(b)
    lines = on_terminal(b, "journal", "-o", "cat", "shop/")[0]
    has_colours = not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"
    assert lines == [LINES[0], "\x1b[32mready\x1b[0m" if has_colours else "ready", *LINES[2:]], lines


def test_logs_have_every_entry_on_request(b: Bench) -> None:
    serve(b)
    assert [json.loads(line) for line in journal(b, "-n500", "-o", "json")] == ENTRIES
    assert journal(b, "--all", "-n1", "-o", "cat") == [EVENT.format("health_status")]
    assert b.fake.requests("POST", "/journals")[-1][3]["fields"] == "all"


def test_logs_reach_the_dashboard_as_lines(b: Bench) -> None:
    serve(b)
    with Dashboard(b).log_in() as dashboard:
        lines = dashboard.ask("POST", "/fleet/v1/journals", {"units": ["shop-web.service"], "lines": 200})[1]["entries"]
    assert [(line["MESSAGE"], line["PRIORITY"]) for line in lines] == list(zip(LINES, "466666")), lines


def test_logs_of_an_older_host_begin_with_a_whole_line(b: Bench) -> None:
    serve(b, [own(b"before\n"), own(b"a long "), own(b"line\n")])
    assert journal(b, "-o", "cat", "-n1") == ["a long line"]
