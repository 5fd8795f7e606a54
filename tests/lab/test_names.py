# SPDX-License-Identifier: Apache-2.0
"""The names of services on a host: fleet-dns, asked by dig, getent and Python, as users do."""

from __future__ import annotations

import json
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any

from fleet import TOP, Cluster, install_names, write_service
from lab import Host, Lab, wait_until
from testing import NotHere, lab_test

TOPIC = "features"
SOCKET = "/run/fleet/names.sock"
RECORDS = "/root/names.json"


# Counts answers by UDP and connections by TCP, and how many were refused.
ASK_UNTIL_TOLD = """
import os, socket
answered = refused = 0
while not os.path.exists("/run/enough"):
    for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
        with socket.socket(socket.AF_INET, kind) as s:
            s.settimeout(5)
            try:
                s.connect(("127.0.0.1", 7353))
                if kind == socket.SOCK_DGRAM:
                    s.send(bytes(12))
                    s.recv(512)
                answered += 1
            except ConnectionRefusedError:
                refused += 1
print(answered, refused)
"""


def instances(count: int, network: str = "10.1.0") -> list[dict[str, Any]]:
    return [{"instance": str(i), "machine": f"{i:032x}", "hostname": f"host{i}", "addresses": [f"{network}.{i}"],
             "ports": {"http": 8000 + i}} for i in range(1, count + 1)]


def tell(host: Host, records: dict[str, list[dict[str, Any]]]) -> None:
    host.write(RECORDS, json.dumps({"domain": "fleet.internal", "records": records}))


def start_stand_in(host: Host) -> None:
    """A stand-in for fleetd, which knows services of more hosts than a lab has."""
    host.install(TOP / "tests/lab/harness/fake_names.py", "/root/fake_names.py")
    host.run(["mkdir", "-p", "/run/fleet"])
    host.run(["systemd-run", "--quiet", "--unit=stand-in", "/usr/bin/python3", "/root/fake_names.py", SOCKET, RECORDS])


def dig(host: Host, name: str, *options: str) -> str:
    return host.run(["dig", "@127.0.0.1", "-p", "7353", "+tries=1", "+timeout=3", name, *options], check=False).stdout


def short(host: Host, name: str, *options: str) -> set[str]:
    return set(dig(host, name, "+short", *options).split("\n")) - {""}


def getent(host: Host, name: str, database: str = "ahostsv4") -> set[str]:
    return {line.split()[0] for line in host.run(["getent", database, name], check=False).stdout.splitlines()}


@lab_test(tier="ci", hosts=1, deadline_s=90)
def test_two_hundred_instances(lab: Lab) -> None:
    [host] = lab.hosts
    assert lab.build is not None
    install_names(host, lab.build)
    tell(host, {"web": instances(200), "idle": []})
    start_stand_in(host)
    everyone = {f"10.1.0.{i}" for i in range(1, 201)}
    wait_until(lambda: short(host, "all.web.fleet.internal"), 10, "all instances", accept=lambda found: found == everyone)
    # Too long for UDP: the answer says so, and dig asks again by TCP.
    cut = dig(host, "all.web.fleet.internal", "+ignore")
    assert " tc" in cut.split("flags:")[1].split(";")[0] and "Truncated" not in cut
    assert "Truncated, retrying in TCP mode" in dig(host, "all.web.fleet.internal")
    assert dig(host, "all.web.fleet.internal", "+bufsize=4096").count("\t10.1.0.") == 200
    assert dig(host, "_http._tcp.web.fleet.internal", "SRV", "+tcp", "+short").count(".web.fleet.internal.") == 200
    # As programs ask.
    assert getent(host, "all.web.fleet.internal") == everyone
    assert len(getent(host, "web.fleet.internal")) == 1
    assert len(set().union(*(getent(host, "web.fleet.internal") for _ in range(20)))) > 3
    # What is known to exist, what is not, and what is somebody else's.
    for name, status in (("idle.fleet.internal", "NOERROR"), ("nobody.fleet.internal", "NXDOMAIN"), ("example.com", "REFUSED")):
        assert f"status: {status}" in dig(host, name), name
    assert host.run(["getent", "hosts", "nobody.fleet.internal"], check=False).returncode == 2
    # A change is known at once.
    tell(host, {"web": instances(1, "10.2.0")})
    wait_until(lambda: getent(host, "all.web.fleet.internal"), 5, "the only instance", accept=lambda found: found == {"10.2.0.1"})


@lab_test(tier="ci", hosts=1, deadline_s=90)
def test_answers_outlive_what_is_behind_them(lab: Lab) -> None:
    [host] = lab.hosts
    assert lab.build is not None
    install_names(host, lab.build)
    begin = time.monotonic()
    assert "status: SERVFAIL" in dig(host, "web.fleet.internal")
    assert getent(host, "web.fleet.internal") == set()
    assert time.monotonic() - begin < 10  # And not the minutes of a resolver that asks again and again.
    tell(host, {"web": instances(3)})
    start_stand_in(host)
    wait_until(lambda: getent(host, "web.fleet.internal"), 10, "an answer", accept=lambda found: len(found) == 1)
    host.systemctl("stop", "stand-in")
    assert len(getent(host, "all.web.fleet.internal")) == 3
    start_stand_in(host)
    tell(host, {"web": instances(2)})
    wait_until(lambda: getent(host, "all.web.fleet.internal"), 10, "what has changed meanwhile", accept=lambda found: len(found) == 2)

    # A restart of fleet-dns refuses nobody: systemd keeps the sockets.
    host.write("/root/ask.py", ASK_UNTIL_TOLD)
    asking = host.popen(["python3", "/root/ask.py"], stdout=subprocess.PIPE)
    for _ in range(3):
        host.systemctl("restart", "fleet-dns.service")
    host.write("/run/enough", "")
    answered, refused = map(int, asking.communicate(timeout=30)[0].split())
    assert answered > 0 and refused == 0, (answered, refused)


@lab_test(tier="ci", hosts=1, deadline_s=90)
def test_slow_clients_keep_nobody_out(lab: Lab) -> None:
    [host] = lab.hosts
    assert lab.build is not None
    install_names(host, lab.build)
    tell(host, {"web": instances(3)})
    start_stand_in(host)
    wait_until(lambda: short(host, "all.web.fleet.internal"), 10, "an answer", accept=lambda found: len(found) == 3)
    # More connections than the server keeps, each with half a query.
    host.run(["systemd-run", "--quiet", "--unit=slow", "--property=LimitNOFILE=4096", "/usr/bin/python3", "-c", """
import socket, time
all = [socket.create_connection(("127.0.0.1", 7353)) for _ in range(1000)]
for s in all[-200:]:
    s.send(b"\\0\\x30\\x12")
open("/run/slow", "w").close()
time.sleep(1000)
"""])
    wait_until(lambda: host.run(["test", "-e", "/run/slow"], check=False).returncode, 20, "the slow clients", accept=lambda code: code == 0)
    for _ in range(5):
        assert len(short(host, "all.web.fleet.internal", "+tcp")) == 3
    pid = host.show("fleet-dns.service", "MainPID")
    assert int(host.run(["sh", "-c", f"ls /proc/{pid}/fd | wc -l"]).stdout) < 300
    host.systemctl("stop", "slow")


@lab_test(tier="ci", hosts=1, deadline_s=60)
def test_a_host_says_what_is_missing(lab: Lab) -> None:
    [host] = lab.hosts
    assert lab.build is not None
    install_names(host, lab.build)
    tell(host, {"web": instances(1), "idle": []})
    start_stand_in(host)

    def resolve(name: str, *options: str) -> subprocess.CompletedProcess[str]:
        return host.run(["fleetctl", "resolve", name, *options], check=False)

    found = wait_until(lambda: resolve("web"), 10, "the name", accept=lambda done: done.returncode == 0)
    assert "web.fleet.internal 10.1.0.1\n" in found.stdout and "the NSS module libnss_fleet" in found.stdout
    assert json.loads(resolve("web", "-o", "json").stdout) == {
        "name": "web.fleet.internal", "addresses": ["10.1.0.1"], "source": "nss"}
    assert resolve("_http._tcp.web").stdout == "_http._tcp.web.fleet.internal 1.web.fleet.internal:8001\n"
    assert "no unit announces a service or port with this name" in resolve("nobody").stderr
    for unit, meant in (("web.service", "web"), ("web@", "web"), ("web@1", "1.web"), ("web@1.service.fleet.internal", "1.web")):
        assert f"(did you mean {meant}?)" in resolve(unit).stderr, resolve(unit)
    assert "there is no such machine" in resolve("node9.machine").stderr
    assert "has no active instance" in resolve("idle").stderr
    host.write("/etc/nsswitch.conf", "hosts: files dns\n")
    missing = resolve("web")
    assert missing.returncode == 1 and "fleet [!UNAVAIL=return]" in missing.stderr and "10.1.0.1" in missing.stdout, missing
    host.systemctl("stop", "fleet-dns.service")
    assert "systemctl start fleet-dns.service" in resolve("web").stderr


# The host's other DNS server: has one address for every name, and writes down what it was asked.
OTHER_SERVER = """
import socket
with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s, open("/root/asked", "w", 1) as asked:
    s.bind(("127.0.0.1", 5300))
    while True:
        query, client = s.recvfrom(1500)
        at, labels = 12, []
        while query[at]:
            labels.append(query[at + 1:at + 1 + query[at]].decode())
            at += 1 + query[at]
        print(".".join(labels), file=asked)
        a = query[at + 1:at + 3] == b"\\0\\1"
        s.sendto(query[:2] + b"\\x81\\x80\\0\\1" + bytes([0, a]) + bytes(4) + query[12:at + 5] +
                 (b"\\xc0\\x0c\\0\\1\\0\\1\\0\\0\\0\\0\\0\\4\\xc0\\0\\2\\1" if a else b""), client)
"""


def bring_resolved(host: Host) -> None:
    """By the files of its package: its scripts would change the resolv.conf of a machine that installs it."""
    with tempfile.TemporaryDirectory() as folder:
        apt = ["apt-get", "-q"]
        if not any(Path("/var/lib/apt/lists").glob("*_Packages*")):  # The files of another release (release.py).
            apt += ["-o", f"Dir::State::Lists={folder}", "-o", f"Dir::Cache={folder}", "-o", "APT::Sandbox::User=root"]
            subprocess.run([*apt, "update"], capture_output=True)
        done = subprocess.run([*apt, "download", "systemd-resolved"], cwd=folder, capture_output=True, text=True)
        packages = list(Path(folder).glob("systemd-resolved_*.deb"))
        if done.returncode != 0 or not packages:
            raise NotHere(f"systemd-resolved cannot be downloaded: {done.stderr.strip()[-200:]}")
        host.install(packages[0], "/root/resolved.deb", 0o644)
    host.run(["sh", "-c", "dpkg-deb --fsys-tarfile /root/resolved.deb | tar -x --keep-directory-symlink -C / && systemd-sysusers"])


def start_resolved(host: Host) -> None:
    if not Path("/usr/lib/systemd/systemd-resolved").exists():  # Hosts have the files of this machine.
        bring_resolved(host)
    host.run(["rm", "-f", "/etc/systemd/system/systemd-resolved.service"])  # The lab masks it.
    host.systemctl("daemon-reload")
    host.systemctl("reload", "dbus.service")  # It must know who may have the name.
    host.systemctl("start", "systemd-resolved.service")


@lab_test(tier="ci", hosts=1, deadline_s=120)
def test_with_systemd_resolved(lab: Lab) -> None:
    [host] = lab.hosts
    assert lab.build is not None
    start_resolved(host)
    install_names(host, lab.build)
    host.write("/etc/nsswitch.conf", "hosts: files dns\n")
    host.write("/etc/resolv.conf", "nameserver 127.0.0.53\n")
    tell(host, {"web": instances(200)})
    start_stand_in(host)
    host.write("/root/other.py", OTHER_SERVER)
    host.run(["systemd-run", "--quiet", "--unit=other", "/usr/bin/python3", "/root/other.py"])
    host.run(["resolvectl", "dns", "eth0", "127.0.0.1:5300"])
    host.run(["resolvectl", "domain", "eth0", "~."])
    host.systemctl("start", "fleet-resolver.path")
    host.systemctl("start", "fleet-resolver.service")

    wait_until(lambda: getent(host, "all.web.fleet.internal"), 15, "all instances", accept=lambda found: len(found) == 200)
    assert "systemd-resolved" in host.run(["fleetctl", "resolve", "web"]).stdout
    assert host.run(["getent", "hosts", "nobody.fleet.internal"], check=False).returncode == 2
    wait_until(lambda: getent(host, "www.example.com"), 10, "the other server's answer", accept=lambda found: found == {"192.0.2.1"})
    host.run(["getent", "hosts", "10.1.0.1"], check=False)
    asked = host.read("/root/asked").split()
    assert "www.example.com" in asked and "1.0.1.10.in-addr.arpa" in asked, asked
    assert not any(name.endswith("fleet.internal") for name in asked), asked

    # fleetd says that the domain and the address have changed.
    host.write("/run/fleet/names.conf", "domain=services.example\nlisten=127.0.0.1:5399\n")
    host.write(RECORDS, host.read(RECORDS).replace("fleet.internal", "services.example"))
    wait_until(lambda: getent(host, "all.web.services.example"), 15, "the names in the new domain",
               accept=lambda found: len(found) == 200)
    host.run(["/usr/libexec/fleet-resolver", "remove"])
    assert getent(host, "web.services.example") == {"192.0.2.1"}


# Writes down at which time which addresses a name got.
WATCH = """
import socket, time
query = b"\\x12\\x34\\1\\0\\0\\1\\0\\0\\0\\0\\0\\0\\3all\\3web\\5fleet\\x08internal\\0\\0\\1\\0\\1"
last = None
with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s, open("/root/seen", "w", 1) as seen:
    s.connect(("127.0.0.1", 7353))
    while True:
        s.send(query)
        answer = s.recv(512)
        now = sorted(socket.inet_ntoa(answer[at + 12:at + 16]) for at in range(len(query), len(query) + 16 * answer[7], 16))
        if now != last:
            print(time.time(), *now, file=seen)
            last = now
        time.sleep(0.002)
"""


def changed_at(host: Host, *addresses: str) -> float:
    """When the name had these addresses, and no others, for the last time."""
    def when() -> float:
        lines = [line.split() for line in host.read("/root/seen").splitlines()]
        return float(lines[-1][0]) if lines and set(lines[-1][1:]) == set(addresses) else 0
    return wait_until(when, 20, f"web to be at {addresses or 'no address'}", accept=lambda at: at > 0)


@lab_test(tier="ci", hosts=3, deadline_s=150, conf={"agent_ttl": "4s"})
def test_names_follow_the_units(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    for host in (two, three):
        install_names(host, cluster.build)
    units = [write_service(three, f"web@{number}.service", {"MachineMetadata": f"hostname={host.name}", "Announce": "http:8080"},
                           "/usr/bin/python3 -m http.server 8080 -d /mnt")
             for number, host in ((1, one), (2, two))]
    cluster.ctl(three, "start", *units)
    wait_until(lambda: getent(three, "all.web.fleet.internal"), 15, "both instances", accept=lambda found: found == {one.ip, two.ip})
    wait_until(lambda: three.run(["curl", "-sf", "http://web.fleet.internal:8080/"], check=False).returncode, 15, "the service to answer",
               accept=lambda code: code == 0)
    for host in (two, three):
        wait_until(lambda: short(host, "_http._tcp.web.fleet.internal", "SRV"), 15, f"{host.name} to know that both ports serve",
                   accept=lambda found: found == {f"0 1 8080 {n}.web.fleet.internal." for n in (1, 2)})
    assert getent(three, "nearest.web.fleet.internal") == {one.ip, two.ip}
    assert dig(two, "nearest.web.fleet.internal", "+short").split() == [two.ip, one.ip]
    assert getent(three, f"{two.name}.machine.fleet.internal") == {two.ip}

    # Every user finds them, and not only root.
    assert two.ip in three.run(["runuser", "-u", "nobody", "--", "getent", "ahostsv4", "2.web.fleet.internal"]).stdout

    # Other machines are answered only where dns_listen says so.
    def ask_from_two(port: int) -> str:
        return two.run(["dig", f"@{three.ip}", "-p", str(port), "+tries=1", "+timeout=1", "+short", "1.web.fleet.internal"],
                       check=False).stdout

    assert "refused" in ask_from_two(7353)
    cluster.configure(three, {"dns_listen": f"127.0.0.1:7353,{three.ip}:53"})
    three.systemctl("reload", "fleetd")
    wait_until(lambda: ask_from_two(53), 15, "another machine to be answered", accept=lambda answer: answer == f"{one.ip}\n")

    three.write("/root/watch.py", WATCH)
    three.run(["systemd-run", "--quiet", "--unit=watch", "/usr/bin/python3", "/root/watch.py"])
    changed_at(three, one.ip, two.ip)
    took = {}
    begin = time.time()
    two.systemctl("kill", "-s", "KILL", "web@2.service")
    took["crashes"] = changed_at(three, one.ip) - begin
    two.systemctl("start", "web@2.service")
    took["starts"] = changed_at(three, one.ip, two.ip) - int(two.show("web@2.service", "ActiveEnterTimestampMonotonic")) / 1e6 - (
        time.time() - time.monotonic())
    cluster.wait_voters(3)
    begin = time.time()
    one.power_cut()
    took["loses power (agent_ttl is 4 s)"] = changed_at(three, two.ip) - begin
    for event, seconds in took.items():
        print(f"       an instance {event}: the old answer lasts {1000 * seconds:.0f} ms")

    # Without fleetd, and so without a leader.
    for host in (two, three):
        host.systemctl("stop", "fleetd")
    assert getent(three, "web.fleet.internal") == {two.ip}
    for host in (two, three):
        host.systemctl("start", "fleetd")
    one.boot()
    cluster.wait_ready()
    cluster.ctl(three, "set", "dns_domain=services.example")
    wait_until(lambda: getent(three, "web.services.example"), 15, "the names in the new domain", accept=lambda found: len(found) == 1)
