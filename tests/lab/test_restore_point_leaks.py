# SPDX-License-Identifier: Apache-2.0
"""The leaks of a restore point that only a host's kernel shows (docs/design/restore-points.md#leaks)."""

from __future__ import annotations

from functools import cache

from containers import Image, give_podman, podman, write_quadlet
from fleet import Cluster
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "containers"
SHARED = True
NEEDS = Needs(hosts=2, spare=1, deadline_s=400)
X_FLEET = ("[X-Fleet]", "RollbackWithState=yes", "UpdateWatchSec=3")

# The far end of a tunnel. It sends a word every 100 ms, and notes those that come back. It also responds to datagrams.
RELAY = """
import itertools, socket, socketserver, sys, threading, time
numbers = itertools.count()
class Tunnel(socketserver.StreamRequestHandler):
    def handle(self):
        while True:
            self.wfile.write(b"word-%d\\n" % next(numbers))
            reply = self.rfile.readline()
            if not reply:
                return
            with open("/run/acknowledged", "ab") as ledger:
                ledger.write(reply)
            time.sleep(0.1)
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        self.request[1].sendto(self.request[0], self.client_address)
threading.Thread(target=socketserver.UDPServer(("", 7000), Echo).serve_forever).start()
threading.Thread(target=socketserver.ThreadingTCPServer((sys.argv[1], 53), Tunnel).serve_forever).start()
socketserver.ThreadingTCPServer(("", 7000), Tunnel).serve_forever()
"""

# It stores each word of the relay, and then acknowledges it.
WRITER = """
import os, socket, sys
tunnel = socket.create_connection((sys.argv[1], int(sys.argv[2])))
for word in tunnel.makefile("rb"):
    with open(os.environ["STATE_DIRECTORY"] + "/words", "ab") as words:
        words.write(word)
    tunnel.sendall(word)
"""


def start_relay(host: Host) -> None:
    host.write("/srv/relay.py", RELAY)
    host.run(["systemd-run", "--quiet", "--unit=relay", "python3", "/srv/relay.py", host.ip])
    wait_until(lambda: host.run(["ss", "-Hltn", "sport = :7000"]).stdout, 30, "the relay")


@cache
def outside(cluster: Cluster) -> Host:
    start_relay(cluster.lab.hosts[-1])
    return cluster.lab.hosts[-1]


@cache
def image_of(cluster: Cluster) -> str:
    registry = give_podman(cluster)
    registry.push("plain:1", Image("plain"))
    return f"{registry.address}/plain:1"


def apply(cluster: Cluster, name: str) -> str:
    return cluster.ctl(cluster.hosts[0], "apply", f"/root/{name}", timeout=120).stderr


def fail(cluster: Cluster, name: str, leak: str = "", doubt: str = "") -> None:
    """Applies a release that fails. It returns by itself unless there is a leak."""
    done = cluster.ctl(cluster.hosts[0], "apply", f"/root/{name}", check=False, timeout=120)
    output = done.stdout + done.stderr
    assert done.returncode == 1 and leak in output and doubt in output, output
    assert ("no write is lost" in output) == (leak == doubt == ""), output
    assert (f"Rolled back {name}/ with its data" in output) == (leak == ""), output
    assert (f"rollback --with-state {name}/" in output) == (leak != ""), output


def write_service(host: Host, path: str, command: str, *lines: str) -> None:
    host.write(f"/root/{path}.service", "\n".join(
        ["[Service]", f"ExecStart={command}", f"StateDirectory={path.replace('/', '-')}", *lines, *X_FLEET, ""]))


@lab_test(tier="slow", topic="features")
def test_no_return_discards_the_writes_of_a_tunnel(cluster: Cluster) -> None:
    [host], relay = cluster.hosts, outside(cluster)
    host.write("/srv/writer.py", WRITER)
    for name, port in (("standing", 7000), ("added", 53), ("changed", 7000)):
        relay.write("/run/acknowledged", "")
        write_service(host, f"{name}/{name}-web", "sleep infinity")
        if name == "changed":
            write_service(host, f"{name}/{name}-tunnel", "sleep infinity")
        if name != "standing":
            apply(cluster, name)
        write_service(host, f"{name}/{name}-tunnel", f"python3 /srv/writer.py {relay.ip} {port}")
        if name == "standing":
            apply(cluster, name)
            write_service(host, f"{name}/{name}-web", "sleep 99999")
            assert "would not have returned by itself" in apply(cluster, name)
        write_service(host, f"{name}/{name}-web", "sh -c 'sleep 2.5; false'")
        fail(cluster, name, f"{name}-tunnel.service is connected to port {port} of {relay.ip}")
        cluster.ctl(host, "destroy", f"{name}/")
        acknowledged = set(relay.read("/run/acknowledged").split())
        assert acknowledged and acknowledged <= set(host.read(f"/var/lib/{name}-{name}-tunnel/words").split())


@lab_test(tier="slow", topic="features")
def test_a_return_names_what_the_failed_release_has_fetched(cluster: Cluster) -> None:
    [host] = cluster.hosts
    host.write("/srv/writer.py", WRITER)
    start_relay(host)
    host.run(["ip", "address", "add", "192.0.2.1/32", "dev", "lo"])  # So that the client seems to be on another host.
    write_service(host, "quiet/client", f"socat -u TCP:{host.ip}:7000,bind=192.0.2.1 /dev/null")
    host.write("/srv/worker.sh", "exec sleep infinity\n")
    write_service(host, "quiet/worker", "sh /srv/worker.sh")
    write_service(host, "quiet/web", "sleep infinity")
    apply(cluster, "quiet")
    write_service(host, "quiet/web", "sh -c 'sleep 1.5; false'")
    fail(cluster, "quiet")
    host.write("/srv/worker.sh", f"timeout 2 python3 /srv/writer.py {outside(cluster).ip} 7000; exec sleep infinity\n")
    write_service(host, "quiet/web", "sh -c 'sleep 2.5; false'")
    fail(cluster, "quiet", doubt=f"worker.service has connected to port 7000 of {outside(cluster).ip}")
    wait_until(lambda: cluster.ctl(host, "status", check=False).stdout, 30, "the warning to name the connection",
               accept=lambda status: "has connected to port 7000" in " ".join(status.split()))
    assert "word-" in host.run(["sh", "-c", "find /var/lib/.fleet-move-* -path '*quiet*' -name words | xargs -r cat"]).stdout
    cluster.ctl(host, "destroy", "quiet/")


@lab_test(tier="slow", topic="features")
def test_a_way_in_from_the_host_is_a_leak(cluster: Cluster) -> None:
    """A web server that fleet has not started may lead visitors there."""
    [host] = cluster.hosts
    for name, address, leak in (("tcp", "TCP-LISTEN:3000,bind=127.0.0.1", "listens on port 3000 of localhost"),
                                ("unix", "UNIX-LISTEN:/run/behind/socket", "listens on /run/behind/socket")):
        server = (f"{name}-behind/{name}-app", f"socat {address},fork /dev/null", "DynamicUser=yes", "RuntimeDirectory=behind")
        write_service(host, *server)
        apply(cluster, f"{name}-behind")
        write_service(host, *server, "ExecStartPost=sh -c 'sleep 1; false'")
        fail(cluster, f"{name}-behind", leak)
        cluster.ctl(host, "destroy", f"{name}-behind/")


@lab_test(tier="slow", topic="features")
def test_no_command_enters_a_trial(cluster: Cluster) -> None:
    [host] = cluster.hosts
    announce = ("[X-Fleet]", "Announce=3001", "PrivatePorts=yes")
    write_service(host, "entered/entered-web", "socat TCP-LISTEN:3001,fork,reuseaddr /dev/null", *announce)
    assert "has no Publish=" in apply(cluster, "entered")
    write_service(host, "entered/entered-web", "socat TCP-LISTEN:3001,fork,reuseaddr /dev/zero", *announce)
    host.run(["sed", "-i", "s/UpdateWatchSec=3/UpdateWatchSec=5min/", "/root/entered/entered-web.service"])
    assert "has no Publish=" not in cluster.ctl(host, "apply", "--no-block", "/root/entered").stderr
    wait_until(lambda: host.run(["pgrep", "-f", "^socat .*/dev/zero"], check=False).stdout, 60, "the trial")
    wait_until(lambda: cluster.ctl(host, "exec", "entered-web", "true", check=False), 30, "the refusal",
               accept=lambda done: done.returncode != 0 and "is being updated in one stop" in done.stderr)
    cluster.ctl(host, "rollback", "entered/", timeout=120)
    cluster.ctl(host, "exec", "entered-web", "true")
    cluster.ctl(host, "destroy", "entered/")


@lab_test(tier="long")
def test_a_container_that_a_script_starts_is_a_leak(cluster: Cluster) -> None:
    [host], image = cluster.hosts, image_of(cluster)
    host.write("/srv/start.sh", f"exec podman run --rm --replace --name=scripted --stop-timeout=0 {image}\n")
    server = ("scripted/scripted-web", "sh /srv/start.sh", "ExecStop=-podman stop scripted")
    write_service(host, *server)
    apply(cluster, "scripted")
    wait_until(lambda: "scripted" in podman(host, "ps", "--format={{.Names}}"), 60, "the container")
    write_service(host, *server, "ExecStartPost=false")
    fail(cluster, "scripted", "scripted-web.service may have started a container")
    cluster.ctl(host, "destroy", "scripted/")
    podman(host, "run", "-d", "--replace", "--name=scripted", image)
    write_service(host, "beside/beside-web", "sleep infinity")
    apply(cluster, "beside")
    write_service(host, "beside/beside-web", "sh -c 'sleep 1.5; false'")
    fail(cluster, "beside")
    cluster.ctl(host, "destroy", "beside/")
    podman(host, "rm", "--force", "--ignore", "--time=0", "scripted")


@lab_test(tier="long")
def test_a_new_image_may_fetch(cluster: Cluster) -> None:
    [host], relay, registry = cluster.hosts, outside(cluster), give_podman(cluster)
    web = ("fetch/fetch-web.container", "Volume=fetch:/data", "StopTimeout=0", "Entrypoint=sh",
           f"Exec=-c 'grep -q 2 /www/index.html || exec sleep infinity; sleep 2 | timeout 2 nc {relay.ip} 7000; false'", *X_FLEET)
    for tag in (1, 2):
        registry.push(f"fetch:{tag}", Image(f"fetch-{tag}"))
    write_quadlet(host, web[0], f"Image={registry.address}/fetch:1", *web[1:])
    apply(cluster, "fetch")
    write_quadlet(host, web[0], f"Image={registry.address}/fetch:2", *web[1:])
    fail(cluster, "fetch", doubt=f"fetch-web.service has connected to port 7000 of {relay.ip}")
    cluster.ctl(host, "destroy", "fetch/")


@lab_test(tier="long")
def test_the_tunnel_of_a_container_is_a_leak(cluster: Cluster) -> None:
    [host], image, relay = cluster.hosts, image_of(cluster), outside(cluster)
    for name, command, leak in (
            ("tcp", f"sleep 999 | nc {relay.ip} 7000", f"tcp-tunnel.service is connected to port 7000 of {relay.ip}"),
            ("udp", f"while true; do tftp -g -r x {relay.ip} 7000; done",
             f"udp-tunnel.service is connected to port 7000/udp of {relay.ip}"),
            ("deaf", f"while true; do tftp -g -r x {relay.ip} 7001; done", "")):
        write_quadlet(host, f"{name}/{name}-tunnel.container", f"Image={image}", f"Exec=sh -c '{command}'", "StopTimeout=0")
        web = (f"{name}/{name}-web.container", f"Image={image}", f"Volume={name}:/data")
        write_quadlet(host, *web, *X_FLEET)
        apply(cluster, name)
        write_quadlet(host, *web, "Entrypoint=/bin/false", *X_FLEET)
        fail(cluster, name, leak)
        cluster.ctl(host, "destroy", f"{name}/")


@lab_test(tier="long")
def test_a_foreign_container_in_a_network_is_a_leak(cluster: Cluster) -> None:
    [host], image = cluster.hosts, image_of(cluster)
    podman(host, "run", "-d", "--name=bystander", image)
    podman(host, "exec", "bystander", "wget", "-qO-", "http://127.0.0.1:8080")
    for name, network, leak in (("alone", "alone.network", ""), ("default", "podman", ""),
                                ("joined", "joined.network", "with a container that fleet has not started")):
        write_quadlet(host, f"{name}/{name}.network", "IPv6=true")
        write_quadlet(host, f"{name}/{name}.pod", f"Network={network}")
        write_quadlet(host, f"{name}/{name}-db.container", f"Image={image}", f"Network={network}")
        web = (f"{name}/{name}-web.container", f"Image={image}", f"Volume={name}:/data", f"Pod={name}.pod")
        write_quadlet(host, *web, *X_FLEET)
        apply(cluster, name)
        if leak:
            podman(host, "run", "-d", "--name=proxy", f"--network=systemd-{name}", image)
            podman(host, "exec", "proxy", "wget", "-qO-", "http://127.0.0.1:8080")
        write_quadlet(host, *web, "Entrypoint=/bin/false", *X_FLEET)
        fail(cluster, name, leak)
        cluster.ctl(host, "destroy", f"{name}/")
    podman(host, "rm", "--force", "--time=0", "bystander", "proxy")
