# SPDX-License-Identifier: Apache-2.0
"""fleetctl journal shows what containers have written, as "docker compose logs" does."""

from __future__ import annotations

import json
import re
from functools import cache

from compose_project import Project, service
from containers import Image
from docker import docker, give_docker
from fleet import Cluster
from lab import wait_until
from test_container_cluster import with_addresses
from test_hostverbs import Follower
from testing import Needs, lab_test

TOPIC = "containers"
SHARED = True
NEEDS = Needs(hosts=1)

HASH = "ab" * 32
TALK = rf"""
printf '\033[1;32mready\033[0m\n\n  indented  \n'
printf ' 10%%\r 50%%\r100%%\n'
printf 'caf\351 \033]0;title\007\033[2Jcalm\n'
echo twice; echo twice; echo {HASH}
sleep 0.2; echo 'Error: only DEBUG' >&2; sleep 0.2
printf 'half'; sleep 0.2; echo ' a line'
seq 14000 | tr '\n' ' '; echo
"""
LONG = "".join(f"{number} " for number in range(1, 14001))  # Longer than conmon's buffer, and than journald's LineMax=.
LINES = ["ready", "", "  indented  ", " 10% \u240d  50% \u240d 100%", "caf\ufffd calm", "twice", "twice", HASH,
         "Error: only DEBUG", "half a line", LONG]
TRACEBACK = ["Traceback (most recent call last):", '  File "app.py", line 1, in <module>', "KeyError: SECRET_KEY"]
CRASH = "".join(f"printf '\\033[31m%s\\033[0m\\n' '{line}' >&2\n" for line in TRACEBACK) + "exit 1\n"
JOB = {"x-fleet": {"RunOnce": "yes"}}


@cache
def shop(cluster: Cluster) -> Project:
    image = with_addresses(cluster).push("talk:1", Image("talk", {"talk": TALK, "crash": CRASH}))
    serves = {"command": ["sh", "-c", "sh /talk; exec /bin/serve"], "stop_grace_period": "0s"}
    project = Project(cluster, "shop", {
        "tty": service(image, tty=True, **serves),
        "plain": service(image, healthcheck={"test": ["CMD", "true"], "interval": "2s"}, **serves),
        "job": {"image": image, "command": ["sh", "/talk"], **JOB},
    })
    project.run("fleetctl apply compose.yaml")
    for name in project.file["services"]:
        wait_until(lambda: journal(cluster, "-o", "cat", f"shop-{name}"), 30, "the last line", accept=lambda lines: LONG in lines)
    return project


def journal(cluster: Cluster, *arguments: str) -> list[str]:
    return cluster.ctl(cluster.hosts[0], "journal", *arguments).stdout.split("\n")[:-1]


def by_writer(lines: list[str]) -> dict[str, list[str]]:
    written: dict[str, list[str]] = {}
    for line in lines:
        match = re.fullmatch(r"\w{3} \d\d [\d:]{8} node1 ([\w-]+)\[\d+\]: (.*)", line)
        assert match, line
        written.setdefault(match[1], []).append(match[2])
    return written


@lab_test(tier="long", deadline_s=400)
def test_each_line_of_a_container_is_shown_once(cluster: Cluster) -> None:
    shop(cluster)
    written = by_writer(journal(cluster, "-n", "all", "shop/"))
    assert written.pop("systemd") and written == {f"shop-{name}": LINES for name in ("tty", "plain", "job")}, written
    for unit in ("shop-tty", "shop-plain", "shop-job"):
        everything = journal(cluster, "-n", "all", "-o", "cat", unit)
        for count in (1, 2, 3, 10):
            assert journal(cluster, "-n", str(count), "-o", "cat", unit) == everything[-count:], (unit, count)
        assert journal(cluster, "-p", "warning", unit) == []
        assert journal(cluster, "-p", "info..info", "-o", "cat", "--grep=DEBUG$", unit) == ["Error: only DEBUG"]
        status = cluster.ctl(cluster.hosts[0], "status", unit, check=False).stdout
        assert status.count(": half a line\n") == 1 and "podman[" not in status and "\033" not in status, status
    assert any(" container start " in line for line in journal(cluster, "--all", "-n", "all", "shop-job"))
    entries = [json.loads(line) for line in journal(cluster, "-n", "all", "-o", "json", "shop-plain")]
    assert any(entry.get("PODMAN_EVENT") == "start" for entry in entries)
    assert [entry["PRIORITY"] for entry in entries if entry["MESSAGE"] == "Error: only DEBUG\n"] == ["3"]


@lab_test(tier="long", deadline_s=400)
def test_a_followed_job_repeats_no_line(cluster: Cluster) -> None:
    image = shop(cluster).file["services"]["job"]["image"]
    script = "echo begin; until [ -e /tmp/go ]; do sleep 0.1; done; for p in a b c; do seq 1000 | sed s/^/$$p/; sleep 0.4; done"
    project = Project(cluster, "burst", {"job": {"image": image, "command": ["sh", "-c", script], **JOB}})
    project.run("fleetctl apply --no-block compose.yaml")
    wait_until(lambda: project.attempt("fleetctl journal burst-job")[1], 60, "the job", accept=lambda text: "begin" in text)
    follower = Follower(cluster.hosts[0], "-n", "1", "-o", "cat", "burst-job")
    try:
        follower.wait("begin", 20)
        project.run("fleetctl exec burst-job touch /tmp/go")
        wait_until(lambda: follower.lines[-3:], 60, "the end", accept=lambda last: "Finished " in "".join(last))
        follower.wait("c1000")
        lines = [line for line in follower.lines[1:] if "burst-job.service" not in line]
    finally:
        follower.end()
    assert lines == [f"{part}{number}" for part in "abc" for number in range(1, 1001)], (len(lines), lines[-20:])


@lab_test(tier="long", deadline_s=400)
def test_a_failure_shows_the_traceback_or_the_error_of_podman(cluster: Cluster) -> None:
    image = shop(cluster).file["services"]["job"]["image"]
    project = Project(cluster, "broken", {"web": service(image, tty=True, stop_grace_period="0s")})
    project.run("fleetctl apply compose.yaml")
    project.file["services"]["web"]["command"] = ["sh", "/crash"]
    said = project.run("fleetctl apply compose.yaml", 1, TRACEBACK[-1])
    assert all(f": {line}\n" in said for line in TRACEBACK) and "podman[" not in said and "\033" not in said, said
    project = Project(cluster, "typo", {"job": {"image": image, "command": ["nosuch"], **JOB}})
    project.run("fleetctl apply compose.yaml", 1, "Error: ", "executable file `nosuch` not found")
    cluster.ctl(cluster.hosts[0], "destroy", "broken-web", "typo-job")


@lab_test(tier="long", deadline_s=600)
def test_docker_compose_logs_has_the_same_lines(cluster: Cluster) -> None:
    """This is the last test, because Docker changes the host's firewall."""
    host, project = cluster.hosts[0], shop(cluster)
    ours = by_writer(journal(cluster, "-n", "all", "shop/"))
    give_docker(host)
    docker(host, "compose", "-f", "/root/shop/compose.yaml", "up", "-d")
    for name in project.file["services"]:
        command = f"docker compose -f /root/shop/compose.yaml logs --no-log-prefix {name} 2>&1 | od -An -v -tx1"
        text = wait_until(lambda: bytes.fromhex(host.run(["sh", "-c", command], timeout=60).stdout).decode(errors="replace"), 60,
                          "Docker's last line", accept=lambda logged: "14000" in logged)
        as_text = [line.rstrip("\r").replace("\r", " \u240d ")
                   for line in re.sub(r"\033(\[[\d;]*\w|\].*?\a)", "", text).split("\n")]
        assert as_text[:-1] == ours[f"shop-{name}"], (name, [line[:80] for line in as_text])
    docker(host, "compose", "-f", "/root/shop/compose.yaml", "down")
