# SPDX-License-Identifier: Apache-2.0
"""Publish=tcp://: a port on every entry host."""

from __future__ import annotations

import json
import re
import subprocess
import time
from pathlib import Path

from containers import Image, give_podman
from fleet import Cluster
from lab import Host, Lab, wait_until
from publishing import PUBLISH
from sites import start_proxies
from testing import NotHere, lab_test

TOPIC = "publishing"

# It never speaks first, echoes, and counts its connections.
ECHO = """
import os, socketserver
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        print("accepted", flush=True)
        self.wfile.writelines(self.rfile)
socketserver.TCPServer.handle_error = lambda *_: None
socketserver.TCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
"""
UNIT = "[Service]\nExecStart={}\n[X-Fleet]\nAnnounce=1883\nDynamicPort=yes\nUpdateWatchSec=100ms\n"
URL = "tcp://mq.test:1883"


class Ports:
    def __init__(self, lab: Lab) -> None:
        self.cluster = Cluster(lab)
        self.cluster.start()
        start_proxies(self.cluster)
        self.one, self.two = self.cluster.hosts

    def ctl(self, *words: str, status: int | None = 0) -> str:
        result = self.cluster.ctl(self.one, *words, check=False, timeout=300)
        assert status in (None, result.returncode), result
        return result.stdout + result.stderr

    def apply(self, name: str, *lines: str, status: int = 0, force: bool = False,
              start: str = "/usr/bin/python3 -S %Y/echo.py") -> str:
        self.one.write(f"/root/{name}/echo.py", ECHO)
        self.one.write(f"/root/{name}/{name}.service", UNIT.format(start) + "".join(f"{line}\n" for line in lines))
        return self.ctl("apply", *["--force"] * force, f"/root/{name}", status=status)

    def says(self, host: Host, port: int, client: Host | None = None) -> str:
        return (client or self.two).run(["socat", "-t3", "-", f"TCP:{host.ip}:{port}"], input="hello\n", check=False).stdout

    def problems(self) -> str:
        return json.dumps(json.loads(self.cluster.ctl(self.one, "status", "-o", "json", check=False).stdout)["problems"])


def check_a_taken_port(ports: Ports) -> None:
    one, two = ports.one, ports.two
    two.run(["systemd-run", "--unit=stranger", "socat", "TCP-LISTEN:2525,reuseaddr,fork", "SYSTEM:echo stranger"])
    wait_until(lambda: ports.says(two, 2525), 20, "the other program")
    line = "Publish=tcp://mail.test:2525"
    assert f"another program listens on that port on {two.name} " in ports.apply("mail", line, status=1)
    ports.apply("mail", line, force=True)
    assert [ports.says(one, 2525), ports.says(two, 2525), ports.says(two, 1883)] == ["hello\n", "stranger\n", "hello\n"]
    assert f"not served by {two.name}" in ports.ctl("status", "mail/", status=None)
    wait_until(ports.problems, 60, "the warning", accept=lambda found: f"another program has port 2525 on {two.name}" in found)
    two.systemctl("stop", "stranger")
    wait_until(lambda: ports.says(two, 2525) == "hello\n", 30, "the proxy to take the port")

    # A program takes the port while the proxy is stopped.
    two.systemctl("stop", "publish-proxy")
    two.run(["systemd-run", "--unit=stranger2", "socat", "TCP-LISTEN:2525,reuseaddr,fork", "SYSTEM:echo stranger"])
    wait_until(lambda: ports.says(two, 2525), 20, "the other program")
    two.systemctl("start", "--no-block", "publish-proxy")
    wait_until(lambda: ports.says(two, 1883) == "hello\n", 60, "the proxy to serve its other port")

    # A program that has had the port for long finds it free after a pause.
    two.run(["sh", "-c", "for i in $(seq 20); do sed -i 's/^[^ ]*/-1000/' /run/publish/busy-2525; sleep .05; done"])
    two.systemctl("stop", "stranger2")
    ports.apply("third", "Publish=tcp://third.test:2002")
    assert ports.says(two, 2002) == "hello\n" and ports.says(two, 2525) == ""


@lab_test(tier="slow", hosts=2, deadline_s=900)
def test_a_tcp_port_on_every_entry_host(lab: Lab) -> None:
    ports = Ports(lab)
    one, two = ports.one, ports.two
    said = ports.apply("mq", f"Publish={URL}", f"MachineID={one.name}")
    assert f"Published {URL}\n" in said and "open to the internet" in said and "entry host's address" in said, said
    assert ports.says(one, 1883) == ports.says(two, 1883) == "hello\n"
    assert f"{URL} is up\n" in ports.ctl("status", "mq/") and URL in ports.ctl("list-services")

    # A connection outlives the reloads for another service. Nothing else connects meanwhile.
    def connections() -> int:
        return one.run(["journalctl", "-u", "mq", "-o", "cat"]).stdout.count("accepted")

    client = two.popen(["socat", "-t10", "-", f"TCP:{two.ip}:1883"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert client.stdin is not None and client.stdout is not None
    print("first", file=client.stdin, flush=True)
    assert client.stdout.readline() == "first\n"
    before = connections()
    ports.apply("other", "Publish=tcp://other.test:2000", f"PublishAllow={two.ip}")
    assert client.communicate("second\n", 30)[0] == "second\n" and connections() == before
    assert [ports.says(one, 2000, client) for client in (two, one)] == ["hello\n", ""]

    one.write(f"{PUBLISH}/conf.d/backend-other.cfg", "default-server send-proxy\n")
    one.write(f"{PUBLISH}/conf.d/tcp-2001.cfg", "retries 100\ntimeout connect 5s\n")  # That must not delay a probe.
    ports.ctl("apply", PUBLISH)
    assert ports.says(one, 2000).startswith(f"PROXY TCP4 {two.ip} ")

    check_a_taken_port(ports)

    # HAProxy accepts a connection, although nothing is behind it.
    said = ports.apply("deaf", "Publish=tcp://deaf.test:2001", start="/bin/sleep infinity")
    assert "Published" not in said and "tcp://deaf.test:2001 is not served" in said, said
    said = ports.apply("deaf", "Publish=tcp://deaf.test:2001", start="/usr/bin/socat TCP-LISTEN:${PORT},reuseaddr,fork /dev/null")
    assert "Published" not in said and "closes the connection at once" in said, said
    ports.ctl("destroy", "deaf")

    one.systemctl("kill", "--signal=KILL", "mq")
    wait_until(ports.problems, 120, "the outage", accept=lambda found: f"{URL} is down" in found)
    assert f"{URL} is down" in ports.ctl("status", "mq/", status=None)


@lab_test(tier="slow", hosts=2, deadline_s=900)
def test_a_port_moves_between_a_units_hosts_and_the_proxies(lab: Lab) -> None:
    ports = Ports(lab)
    own = "[Service]\nEnvironment=PORT=1883\nExecStart=/usr/bin/python3 -S %Y/echo.py\n[X-Fleet]\nAnnounce=1883\n"
    for name, placement in (("mq", f"MachineID={ports.one.name}"), ("mq@", "Replicas=2")):
        ports.one.write(f"/root/{name}/echo.py", ECHO)
        ports.one.write(f"/root/{name}/{name}.service", f"{own}UpdateWatchSec=1s\n{placement}\n")
        ports.ctl("apply", f"/root/{name}")
        for _ in range(2):
            ports.apply(name, f"Publish={URL}", placement)
            for host in ports.cluster.hosts:
                wait_until(lambda host=host: ports.says(host, 1883) == "hello\n", 30, "the proxy to take the port")
            ports.ctl("rollback", f"{name}.service")
            assert ports.says(ports.one, 1883) == "hello\n"
        for host in ports.cluster.hosts:
            assert "Address already in use" not in host.run(["journalctl", "-t", "python3", "-o", "cat"]).stdout
        ports.ctl("destroy", f"{name}/")


@lab_test(tier="slow", hosts=2, deadline_s=900)
def test_install_opens_a_port_unless_another_program_has_it(lab: Lab) -> None:
    if not Path("/usr/sbin/ufw").exists():
        raise NotHere("ufw is missing: use --release trixie")
    ports = Ports(lab)
    one, two = ports.one, ports.two
    two.run(["sh", "-ec", "ufw allow 7390/tcp; ufw allow 20000:29999/tcp; ufw --force enable"], timeout=120)
    two.run(["systemd-run", "--unit=stranger", "socat", "TCP-LISTEN:2525,reuseaddr,fork", "SYSTEM:echo stranger"])
    wait_until(lambda: ports.says(two, 2525), 20, "the other program")
    ports.apply("mq", f"Publish={URL}", "Publish=tcp://mq.test:2525", f"MachineID={one.name}", force=True)
    wait_until(lambda: ports.says(two, 1883) == "hello\n", 30, "the proxy to take its port")
    said = ports.ctl("apply", "--install", "/root/mq")
    assert "allowed 1883/tcp in ufw" in said and "left 2525/tcp closed in ufw" in said, said
    assert ports.says(two, 1883, one) == "hello\n" and "2525" not in two.run(["ufw", "show", "added"]).stdout


SSHD = Path("/usr/sbin/sshd")
SERVE_GIT = """#!/bin/sh
mkdir -p /run/sshd
test -d /data/repo.git || git init -q --bare -b main --template= /data/repo.git
install -m600 /etc/key /run/key
exec /usr/sbin/sshd -De -f /etc/sshd.conf
"""
SSHD_CONF = "HostKey /run/key\nAuthorizedKeysFile /etc/authorized\nStrictModes no\nUsePAM no\nPidFile none\n"


def git_image(key: str, public_key: str) -> Image:
    """With this machine's sshd and git."""
    if not SSHD.exists():
        raise NotHere("openssh-server is missing: tools/setup check")
    programs = [SSHD, Path("/usr/bin/git"), *Path("/usr/lib/openssh").glob("sshd-*")]
    libraries = re.findall(r"(/\S+) \(0x", subprocess.run(["ldd", *programs], check=True, text=True, capture_output=True).stdout)
    return Image("", {
        **{str(path)[1:]: Path(path).read_bytes() for path in (*programs, *libraries)},
        **{f"usr/bin/git-{verb}": f'#!/bin/sh\nexec git {verb} "$@"\n' for verb in ("receive-pack", "upload-pack")},
        "etc/passwd": "root:*:0:0::/:/bin/sh\nsshd:*:100:100::/run/sshd:/bin/false\n",
        "etc/key": key, "etc/authorized": public_key, "etc/sshd.conf": SSHD_CONF, "serve": SERVE_GIT,
    }, {"Cmd": ["/serve"], "Env": ["PATH=/bin:/usr/bin"]})


@lab_test(tier="long", hosts=3, deadline_s=1200)
def test_git_keeps_its_address_through_a_power_cut(lab: Lab) -> None:
    cluster = Cluster(lab)
    cluster.start()
    first = cluster.hosts[0]
    registry = give_podman(cluster)
    start_proxies(cluster)
    first.run(["ssh-keygen", "-qt", "ed25519", "-N", "", "-f", "/root/key"])
    key, public_key = first.read("/root/key"), first.read("/root/key.pub")
    first.write("/root/git/compose.yaml", json.dumps({"volumes": {"data": {}}, "services": {"ssh": {
        "image": registry.push("git:1", git_image(key, public_key)), "ports": ["2222:22"], "volumes": ["data:/data"],
        "x-fleet": {"Publish": "tcp://git.test:2222 22", "MirrorIntervalSec": "10s", "FailoverMaxLossSec": "2min",
                    "FailoverDelaySec": "10s"}}}}))
    assert "Published tcp://git.test:2222\n" in cluster.ctl(first, "apply", "/root/git/compose.yaml", timeout=400).stdout

    def mirror() -> dict[str, str]:
        return json.loads(cluster.ctl(first, "list-mirrors", "-o", "json", "git-ssh").stdout)[0]

    home = lab.host(mirror()["home"])
    entry, client = cluster.others_of(home)
    client.write("/root/key", key, 0o600)
    client.write("/root/known", f"[{entry.ip}]:2222 {public_key}")
    url = f"ssh://root@{entry.ip}:2222/data/repo.git"

    def git(script: str) -> str:
        return client.run(["env", "GIT_SSH_COMMAND=ssh -i /root/key -oUserKnownHostsFile=/root/known -oBatchMode=yes",
                           "sh", "-ec", script], timeout=60).stdout

    def push(message: str) -> None:
        git(f"cd /root/work; git -c user.name=a -c user.email=a@git.test commit -q --allow-empty -m {message};"
            f"git push -q {url} main")

    git("git init -q -b main /root/work")
    push("before")
    pushed_at = time.monotonic()
    wait_until(mirror, 180, "a copy with the commit",
               accept=lambda row: row["failover"] == "automatic" and int(row["ageSeconds"]) + 2 < time.monotonic() - pushed_at)
    home.power_cut()
    assert wait_until(lambda: git(f"git ls-remote {url} main || true"), 240, "git at its address").split()[0] \
        == git("git -C /root/work rev-parse main").strip()
    push("after")
    assert git(f"git clone -q {url} /root/clone; git -C /root/clone log --format=%s").split() == ["after", "before"]
