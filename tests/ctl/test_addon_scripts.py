# SPDX-License-Identifier: Apache-2.0
"""The scripts of the add-ons, with pretend programs around them. Run by test_ctl.py."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from bench import Bench, Skip
from fake_fleetd import Json

TOP = Path(__file__).resolve().parents[2]


def pretend(b: Bench, **programs: str) -> dict[str, str]:
    """Returns the environment with these programs."""
    if not shutil.which("jq"):
        raise Skip("jq is not installed")
    for name, text in programs.items():
        b.file(f"bin/{name}", f"#!/bin/bash\n{text}\n")
        os.chmod(f"{b.folder}/bin/{name}", 0o755)
    return {"PATH": f"{b.folder}/bin:/usr/bin:/bin", "STATE": b.folder, "RUNTIME_DIRECTORY": b.folder}


def defaults(addon: str) -> dict[str, str]:
    lines = (TOP / f"addons/{addon}/{addon}.env").read_text().splitlines()
    return dict(line.replace('"', "").split("=") for line in lines if line[:1].isupper())


def wait_for(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 300
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


# ---- backup ----

# Prints the list of each verb. From the first change on, it prefers the file with ".later".
FLEETCTL = """
cd "$STATE"
case $1 in
list-*) if [[ -e calls && -e $1.later ]]; then cat "$1.later"; else cat "$1"; fi ;;
*) echo "$*" >>calls ;;
esac
"""


def sticky(name: str, home: str, directory: str) -> Json:
    return {"name": name, "machineID": home, "hostname": home, "directories": [directory], "targets": ["m1", "m2"],
            "application": "webshop", "paths": [], "hasUnknown": False,
            "group": {"units": [name], "directories": [directory], "requiredCount": 1}}


def test_save_now_says_what_is_saved(b: Bench) -> None:
    def save_now(*later: Json) -> tuple[int, str]:
        Path(b.folder, "calls").unlink(missing_ok=True)
        b.file("list-notices.later", json.dumps([notice | change for change in later]))
        result = subprocess.run([TOP / "addons/backup/bin/save-now"], env=env, capture_output=True, text=True, timeout=60)
        return result.returncode, result.stdout

    env = pretend(b, fleetctl=FLEETCTL, curl="""echo '{"clusterID": "ab"}'""", restic="echo []") | defaults("backup")
    b.file("list-data", json.dumps([sticky("db.service", "m1", "db")]))
    b.file("list-unit-files", "[]")
    notice = {"name": "db.service", "topic": "backup", "state": "good", "lastGood": 1}
    b.file("list-notices", json.dumps([notice]))
    assert save_now({"lastGood": 2}) == (0, "db.service is saved\n")
    assert save_now({"state": "error", "text": "it was not saved: no space"}) == (1, "db.service was not saved: no space\n")
    assert save_now({"lastGood": 2}, {"topic": "backup.more", "state": "warning", "text": "x was not saved: y"})[0] == 0
    assert save_now({}) == (1, "db.service was not saved: its machine has reported no new snapshot\n")

    b.file("list-data", json.dumps([sticky("db.service", "m1", "db"), sticky("new.service", "m8", "db")]))
    assert save_now({"lastGood": 2}) == (1, "db.service is saved\nnew.service was not saved: m8 has reported no snapshot\n")
    env["EXCLUDE"] = "new /var/lib/db/cache"
    code, said = save_now({"lastGood": 2})
    assert code == 0 and "new.service is left out" in said, said
    assert said.count("WARNING") == 1 and "/var/lib/db/cache in EXCLUDE matches no" in said, said

    # A backup before this cluster's first snapshot would be refused, and send an alert.
    pretend(b, restic="""[[ $* != *"--tag first" ]] || cat >>"$STATE/calls"; echo '[{"hostname": "fleet-cd"}]'""")
    assert save_now({"lastGood": 2})[0] == 0
    assert Path(b.folder, "calls").read_text() == "fleet-ab\nstart backup-data.service\n"


def save(b: Bench, data: list[Json], later: list[Json], **settings: str) -> list[str]:
    """Returns the units that are saved. 'later' is the machine's data from the first group on."""
    env = pretend(b, fleetctl=f'[[ $1 != --endpoint=* ]] || shift{FLEETCTL}', curl="""echo '{"clusterID": "ab"}'""",
                  restic="echo []", **{"fleet-data": "echo 1"})
    Path(b.folder, "calls").unlink(missing_ok=True)
    b.file("list-data", json.dumps(data))
    b.file("list-data.later", json.dumps(later))
    said = subprocess.check_output([TOP / "addons/backup/bin/save"], env=env | defaults("backup") | settings, text=True)
    return [line.split(".")[0] for line in said.splitlines()]


def test_save_excludes_only_names_of_a_words_kind(b: Bench) -> None:
    data = [sticky("db.service", "m1", "volume:db"), sticky("web.service", "m1", "www")]
    for words, saved in {"web* v* d*/": ["db"], "web*/": [], "volume:* /var/lib/www/": []}.items():
        assert save(b, data, data, EXCLUDE=words) == saved, words


def test_save_skips_a_unit_that_has_left_meanwhile(b: Bench) -> None:
    data = [sticky("db.service", "m1", "db"), sticky("web.service", "m1", "www")]
    assert save(b, data, data[:1]) == ["db"]


def test_prune_gives_restic_no_snapshot_id(b: Bench) -> None:
    env = pretend(b, curl="""echo '{"clusterID": "ab"}'""", restic="echo []", fleetctl="true") | defaults("backup")
    for keep, status in {"7": 1, "30d": 1, "--keep-daily 7 4": 1, "--keep-last=1 2": 1, "": 0, env["KEEP"]: 0,
                         "--keep-within=30d  --repack-small": 0}.items():
        result = subprocess.run([TOP / "addons/backup/bin/prune"], env=env | {"KEEP": keep}, capture_output=True)
        assert result.returncode == status and bool(result.stdout) == (status == 0), (keep, result)


def test_the_password_file_opens_the_repository_without_fleet(b: Bench) -> None:
    if not os.path.exists("/usr/bin/restic"):
        raise Skip("restic is not installed")
    b.file("backup.RESTIC_PASSWORD", "secret \r\n")
    env = pretend(b) | {"RESTIC_REPOSITORY": "repository", "CREDENTIALS_DIRECTORY": b.folder, "CACHE_DIRECTORY": b.folder}
    for command in (f"{TOP}/addons/backup/bin/restic", "init"), ("restic", "--no-cache", "-pbackup.RESTIC_PASSWORD", "snapshots"):
        subprocess.check_output(command, env=env, cwd=b.folder)


def test_errors_of_restic_have_no_password(b: Bench) -> None:
    """Each URL is invalid, so restic connects to nothing."""
    if not os.path.exists("/usr/bin/restic"):
        raise Skip("restic is not installed")
    env = pretend(b) | {"RESTIC_PASSWORD": "x", "CREDENTIALS_DIRECTORY": b.folder, "CACHE_DIRECTORY": b.folder}
    for login in ("rest:http://bob:zz/zz", "rest:http://bob:zz zz@zz", "s3:http://bob:zz%zz", 'sftp://bob:zz"zz/',
                  "rest:http://bob:zz#"):
        result = subprocess.run([TOP / "addons/backup/bin/restic", f"--repo={login}@vault.invalid/r", "snapshots"], env=env,
                                capture_output=True, text=True)
        assert result.returncode == 1 and "***" in result.stderr and "zz" not in result.stderr, result


def test_a_credential_for_a_file_becomes_a_path(b: Bench) -> None:
    env = pretend(b, restic='printenv "$1"') | {"CREDENTIALS_DIRECTORY": b.folder, "CACHE_DIRECTORY": b.folder}
    env["PATH"] = f"{TOP}/addons/backup/bin:{env['PATH']}"
    for name, value, is_content in (
            ("RESTIC_TLS_CLIENT_CERT", "-----BEGIN\nkey\n", True), ("GOOGLE_APPLICATION_CREDENTIALS", "{}", True),
            ("RCLONE_SFTP_KEY_FILE", "\nkey", True), ("RESTIC_PASSWORD_FILE", "/slash", True),
            ("RESTIC_CACERT", "/etc/passwd,/etc/group", False), ("AWS_PROFILE", "main", False)):
        b.file(f"backup.{name}", value)
        found = subprocess.check_output(["restic", name], env=env, text=True).strip()
        assert found == (f"{b.folder}/backup.{name}" if is_content else value), (name, found)


def test_the_check_skips_no_part(b: Bench) -> None:
    """Each row has the records, the number of parts, and what is read on day 100."""
    env = pretend(b)
    for records, count, expected in (
            ("", 30, "1/30"), ("", 0, "0/0"), ("number=1,day=99,part=30,damaged=", 30, "1/30"),
            ("number=10,day=97,part=29,damaged= number=9,day=96,part=28,damaged=29/30", 30, "30/30 1/30 2/30"),
            ("number=1,day=5,part=7,damaged=", 3, "2/3 3/3 1/3"), ("number=1,day=900,part=7,damaged=", 30, "8/30"),
            ("number=1,day=90,part=7,damaged=8/30", 0, "8/30")):
        snapshots = [{"hostname": "fleet-check", "tags": record.split(",")} for record in records.split()]
        program = f'include "check"; last_record | subsets(100; {count})'
        found = subprocess.check_output(["jq", "-r", "-L", TOP / "addons/backup/lib", program], env=env, text=True,
                                        input=json.dumps(snapshots or None))
        assert found.split() == expected.split(), (records, found)


def test_store_accepts_only_files_that_have_vanished(b: Bench) -> None:
    def store(errors: str) -> int:
        b.file("said", errors)
        return subprocess.run([TOP / "addons/backup/bin/store"], env=env, capture_output=True, timeout=60).returncode

    env = pretend(b, restic="""[ $1 = backup ] || exit 0; cat "$STATE/said" >&2; echo '{"snapshot_id": "1"}'; exit 3""")
    env["MAY_VANISH"] = "yes"
    assert store("error: lstat state/a/b: no such file or directory\nWarning: a file could not be read\n") == 0
    assert store("error: read state/a/b: input/output error\n" * 20000) == 1
    assert store("words of a later version\n") == 1


# ---- alerts ----

# Each reading of the uptime is a minute later.
UPTIME = 'echo >>"$STATE/minutes"; echo $((60 * $(wc -l <"$STATE/minutes")))'

# The cluster's only problem is the notice. The receiver limits its rate: it refuses three requests before each message.
CURL = """
cd "$STATE"
if [[ $* = */problems ]]; then
    [ -e notice ] || exec echo '{"problems": []}'
    exec echo '{"problems": [{"kind": "notice-warning", "unit": "alerts.service", "severity": "warning", "reason": ""}]}'
fi
cat >/dev/null
echo >>requests
(($(wc -l <requests) > 3)) && grep -E 'WARNING|RESOLVED' webhook/body >>received || exec echo 429
rm requests
echo 200
"""
NOTIFY = """
cd "$STATE"
[[ $2 = alerts.webhook ]] || exit 0
if [[ $3 = --clear ]]; then rm -f notice; else touch notice; echo >>warnings; fi
"""


def test_alerts_about_a_receiver_cause_no_further_ones(b: Bench) -> None:
    env = pretend(b, curl=CURL, cut=UPTIME, fleetctl=NOTIFY, sleep="exec /bin/sleep 0.05")
    env |= defaults("alerts") | {"WEBHOOK_URL": "http://receiver.test/"}
    b.file("received", "")
    with subprocess.Popen([TOP / "addons/alerts/bin/alerts", "run"], env=env, start_new_session=True,
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as alerts:
        try:
            wait_for(lambda: "RESOLVED" in Path(b.folder, "received").read_text())
        finally:
            os.killpg(alerts.pid, signal.SIGKILL)
    assert Path(b.folder, "warnings").read_text() == "\n"


# Each request gets the next line of the file "lists".
LISTS = """
[[ $* = */problems ]] || { cat >/dev/null; exec echo 200; }
cd "$STATE"
echo >>requests
sed -n "$(wc -l <requests)p" lists | grep . || { touch done; exit 1; }
"""


def test_alerts_resolve_a_notice_only_when_it_is_good(b: Bench) -> None:
    def problem(kind: str, machine: str, reason: str) -> str:
        return json.dumps({"problems": [{"kind": f"notice-{kind}", "unit": "db.service", "machineID": machine, "hostname": "",
                                         "severity": "error", "summary": kind, "reason": f"backup: {reason}"}]})

    env = pretend(b, curl=LISTS, cut=UPTIME, fleetctl="true", sleep="exec /bin/sleep 0.05")
    env |= defaults("alerts") | {"HEARTBEAT_URL": "http://receiver.test/"}
    b.file("lists", "\n".join([*2 * [problem("overdue", "m1", "old")], problem("error", "m1", "full"),
                               problem("error", "m2", "full"), *2 * ['{"problems": []}'], ""]))
    with subprocess.Popen([TOP / "addons/alerts/bin/alerts", "run"], env=env, start_new_session=True, text=True,
                          stdout=subprocess.PIPE) as alerts:
        try:
            wait_for(lambda: Path(b.folder, "done").exists() or alerts.poll() is not None)
        finally:
            os.killpg(alerts.pid, signal.SIGKILL)
        said = [line.split(" (try")[0] for line in alerts.communicate()[0].splitlines()[1:]]
    assert said == ["[fleet] ERROR: overdue: backup: old", "[fleet] ERROR: error: backup: full",
                    "[fleet] RESOLVED: overdue (it was: backup: old)", "[fleet] RESOLVED: error (it was: backup: full)"], said


# The receiver refuses the first request, and each long message.
CHAT = """
cd "$STATE"
[[ $* != */problems ]] || exec cat problems
cat >/dev/null
[ -e refused ] || { touch refused; exec echo 503; }
(($(wc -c <webhook/body) <= 2000)) || { touch too-long; exec echo 400; }
cat webhook/body >>received
echo 200
"""


def test_alerts_divide_a_flood_into_short_messages(b: Bench) -> None:
    def received() -> str:
        return Path(b.folder, "received").read_text()

    env = pretend(b, curl=CHAT, cut=UPTIME, fleetctl="true", sleep="exec /bin/sleep 0.05")
    env |= defaults("alerts") | {"WEBHOOK_URL": "http://receiver.test/"}
    b.file("problems", json.dumps({"problems": [
        {"kind": "failed", "unit": f"u{n}" if n else "", "severity": "error", "summary": f"p{n}", "reason": "<" * 20}
        for n in range(120)]}))
    b.file("received", "")
    with subprocess.Popen([TOP / "addons/alerts/bin/alerts", "run"], env=env, start_new_session=True,
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as alerts:
        try:
            wait_for(lambda: "p119" in received() or Path(b.folder, "too-long").exists())
        finally:
            os.killpg(alerts.pid, signal.SIGKILL)
    assert re.findall(r"ERROR: p(\d+)", received()) == [str(n) for n in (0, *range(22, 120))], received()
    assert re.findall(r"(\d+) more changes", received()) == ["21"]


# ---- publish ----

def test_a_rule_for_a_path_lets_no_header_choose_the_path(b: Bench) -> None:
    """The frontend passes these headers on from a trusted proxy."""
    if not os.path.exists("/usr/sbin/haproxy"):
        raise Skip("haproxy is not installed")
    script = 'probe_source=127.0.0.2; routes() { :; }; table() { echo allow web /admin 192.0.2.1; }; . "$1"; print_rules web'
    rules = subprocess.check_output(["bash", "-c", script, "-", TOP / "examples/publish/bin/rules.sh"], cwd=b.folder, text=True)
    b.file("haproxy.cfg", f"listen web\n mode http\n bind unix@{b.folder}/web\n{rules}"
           " http-request return content-type text/plain lf-string %[req.hdrs]\n")
    with subprocess.Popen(["/usr/sbin/haproxy", "-q", "-f", "haproxy.cfg"], cwd=b.folder) as proxy, \
            socket.socket(socket.AF_UNIX) as client:
        try:
            wait_for(lambda: client.connect_ex(f"{b.folder}/web") == 0)
            client.sendall(b"GET / HTTP/1.0\r\nX-Original-URL: /admin\r\nX-Rewrite-URL: /admin\r\nX-Other: kept\r\n\r\n")
            seen = client.makefile().read()
        finally:
            proxy.kill()
    assert "kept" in seen and "/admin" not in seen, seen
