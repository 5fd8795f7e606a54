# SPDX-License-Identifier: Apache-2.0
"""The add-on publish: which sites fail, which logins count, which snippets are used, and closed routes. Run by test_ctl.py."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections import Counter
from pathlib import Path

from bench import Bench, Skip
from test_directories import make
from test_issuer import PUBLISH

COLUMNS = "stot scur wretr econ eresp cli_abrt hrsp_1xx hrsp_2xx hrsp_3xx hrsp_4xx hrsp_5xx hrsp_other".split()
# What a request adds to HAProxy's counters.
EVENTS = {"+": {"stot": 1, "hrsp_2xx": 1},
          "-": {"stot": 1, "hrsp_5xx": 1},
          "r": {"stot": 5, "wretr": 4, "hrsp_2xx": 1},  # It succeeds after retries.
          "w": {"stot": 1, "scur": 1},  # It waits.
          "s": {"stot": 1, "scur": 1, "hrsp_1xx": 1},  # A WebSocket opens.
          "a": {"scur": -1, "cli_abrt": 1}}  # The visitor leaves.


def verdicts(samples: str, probe: int, reloads: bool = False) -> str:
    """Each word has the requests of 10 s. Returns "F" for each sample in which the site is reported."""
    state, result = "", ""
    counters: Counter[str] = Counter()
    for index, sample in enumerate(samples.split()):
        if reloads:
            counters.clear()
        for event in sample.strip("."):
            counters.update(EVENTS[event])
        text = (state + f"probed web.80 {probe}\n" * ("probe web.80" in state) + f"Pid: {1 + index * reloads}\n"
                f"# pxname,svname,{','.join(COLUMNS)}\nweb.80,shared,{','.join(str(counters[name]) for name in COLUMNS)}\n")
        state = subprocess.check_output(["awk", "-v", f"now={index * 10}", "-f", PUBLISH / "bin/failures.awk"],
                                        input=text, text=True)
        result += "F" if "failing web.80" in state else "."
    return result


def test_proxy_tells_a_failing_site_from_a_working_one(b: Bench) -> None:
    for story, samples, probe, wanted in (
            ("a stray error", "- . . . .", 200, "....."),
            ("a restart", "------ ---+ ++ ++ +", 200, "....."),
            ("a minority", "++- " * 5, 200, "....."),
            ("one in seven, until a repair", "++++++- " * 13 + ("+" * 40 + " ") * 2, 200, "." * 11 + "FFF."),
            ("one in seven of few visitors", "- +++ +++ " * 13, 200, "." * 33 + "F" * 6),
            ("one in seven, and then no visitors", "++++++- " * 12 + ". " * 30, 200, "." * 11 + "F" * 10 + "." * 21),
            ("one in thirty", ("+" * 29 + "- ") * 14, 200, "." * 14),
            ("one in thirty, in bursts", ("+++- " + "+" * 26 + " ") * 14, 200, "." * 28),
            ("some visitors give up", "++++wa " * 14, 200, "." * 14),
            ("a long outage ends", "- " * 14 + "++ ++", 200, "..." + "F" * 12 + "."),
            ("retries", "r " * 5, 200, "....."),
            ("long polls", "www . . w .", 200, "....."),
            ("WebSockets that end", "sssss a a a a a", 200, "......"),
            ("a busy past", "+" * 999 + " --+" * 4 + " +++" * 2, 200, "....FF."),
            ("visitors who give up", "w aw aw aw aw", 200, "...FF"),
            ("few visitors behind a password", "- . . - . . -", 401, "......F"),
            ("no more visitors, and it is down", "-" + " ." * 40, 500, "..." + "F" * 38),
            ("no more visitors, and its URL works", "- - - -" + " ." * 30, 200, "..." + "F" * 10 + "." * 21),
            ("many visitors go to another proxy", ("-" * 20 + " ") * 4 + ". " * 7, 200, "..." + "F" * 6 + ".."),
            ("rare visitors, and its URL works", "- . . . . . " * 3 + ". " * 25, 200, "." * 12 + "F" * 30 + ".")):
        assert (found := verdicts(samples, probe)) == wanted, (story, found)
    assert verdicts("- - - - -", 200, reloads=True) == "...FF"


def test_proxy_and_fleetctl_agree_on_logins(b: Bench) -> None:
    def proxy_reads(line: str) -> str:
        return subprocess.run(["bash", "-c", '. "$1"; read_login "$2" && printf %s "$option"', "-",
                               PUBLISH / "bin/common.sh", line],
                              env={**os.environ, "CREDENTIALS_DIRECTORY": b.folder}, capture_output=True, text=True).stdout

    command, bcrypt = ["set-credential", "publish.password.a"], "$2a$12$" + "x" * 53
    b.fake.on("PUT", "/credentials/publish.password.a", json={"name": "publish.password.a", "valueChanged": True, "version": 1})
    for option, passwords in (("password", [bcrypt, "$6$salt$" + "x" * 86, "$1$salt$" + "x" * 22]),
                              ("insecure-password", ["!secret", "*x*", "$Ca$h", "{a}b", "a:b:", "0123456789abcdef" * 2])):
        for password in passwords:
            assert proxy_reads(f"ann:{password}\r") == option, password
            b.expect(command, 0, None, "", stdin=f"# Staff\n\nann:{password}\r\n")
    for password in (bcrypt.replace("12", "14"), "!", "!!", "*", "*LK*", f"!{bcrypt}", f" {bcrypt}", f"{bcrypt}:Ann", bcrypt[:-1],
                     bcrypt.replace("$", "$$"), "{SSHA}" + "x" * 32, "{PLAIN}x", "$P$" + "x" * 31, "$pbkdf2-sha256$" + "x" * 40,
                     "$6$salt$" + "x" * 50):
        assert proxy_reads(f"old:{password}") == "", password
        b.expect(command, 1, "", ["line 1: the proxy cannot"], stdin=f"old:{password}\n")
        b.expect(command, 0, None, ["line 2: the proxy cannot"], stdin=f"ann:secret\nold:{password}\n")
    assert proxy_reads("#ann:secret") == ""
    b.expect(command, 0, None, ["DES"], stdin="ann:abJnggxhB/yWI\n")


def test_proxy_names_each_unused_snippet(b: Bench) -> None:
    unused = ["backend-web.conf", "frontend.CFG", "old/global.cfg", "backend-wbe.cfg"]
    make(b, {}, level=13)
    shutil.copytree(PUBLISH, f"{b.folder}/publish")
    for name in ("backend-web.cfg", *unused):
        b.file(f"publish/conf.d/{name}", "http-request deny\n")
    b.fake.on("GET", "/services", json={"services": [{"name": "web", "urls": [{"url": "http://a.test"}]}]})
    said = b.run("apply", "--dry-run", "publish/")[2]
    assert all(f"conf.d/{name} is not used" in said for name in unused) and said.count("is not used") == len(unused), said


def test_proxy_closes_routes(b: Bench) -> None:
    isolated = ["unshare", "--map-root-user", "--net", "--mount"]
    path = os.environ["PATH"] + ":/usr/sbin"
    for program in ("haproxy", "socat", "openssl", "curl", "ip", "unshare"):
        if not shutil.which(program, path=path):
            raise Skip(f"{program} is not installed")
    if subprocess.run([*isolated, "true"], capture_output=True).returncode != 0:
        raise Skip("this user cannot create namespaces")
    result = subprocess.run([*isolated, sys.executable, Path(__file__).with_name("closed_routes.py")],
                            env={**os.environ, "PATH": path}, capture_output=True, text=True, timeout=900)
    assert result.returncode == 0, result.stdout + result.stderr
