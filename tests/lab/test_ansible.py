# SPDX-License-Identifier: Apache-2.0
"""examples/ansible, run by Debian's ansible-core over ssh, with the real package. The last host is the administrator's.

FLEET_LAB_ANSIBLE names the prefix of another ansible-core, such as a virtual environment. Put it below /usr, which lab hosts see.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import uuid
from pathlib import Path

from fleet import TOP, Cluster, write_service
from lab import Host, Lab, wait_until
from packages import hold_dpkg_lock, like_a_server, package_of, portable_package
from pages import example
from test_remote import FOLDER, serve_ssh, start_sshd
from testing import NotHere, lab_test
from witness import fleetd_pid, lives

TOPIC = "automation"
EXAMPLE = TOP / "examples" / "ansible"
PREFIX = os.environ.get("FLEET_LAB_ANSIBLE", "/usr")
HERE = "/root/ansible"
WAIT_FOR_GO = "/bin/sh -c 'until [ -e /run/go ]; do sleep 1; done'"
TOKEN = re.compile(r"fleet1\.\w")


# Responds in place of fleetd: python3 -c FALSE_STATUS JSON
FALSE_STATUS = """
import http.server, socketserver, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\nContent-Type: application/json\\r\\n\\r\\n" + sys.argv[1].encode())
socketserver.UnixStreamServer("/run/fleet.sock", Handler).serve_forever()
"""


def serve_example(lab: Lab) -> tuple[Host, list[Host]]:
    if not Path(PREFIX, "bin/ansible-playbook").exists():
        raise NotHere("ansible-core is missing: tools/setup automation")
    *hosts, control = lab.hosts
    shutil.copytree(EXAMPLE, control.root / HERE.lstrip("/"))
    control.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{HERE}/key"])
    control.write(f"{HERE}/known", "".join(f"{host.name},{host.ip} {serve_ssh(host)}\n" for host in hosts))
    control.write("/root/.ssh/config", f"IdentityFile {HERE}/key\nIdentitiesOnly yes\nUserKnownHostsFile {HERE}/known\n"
                  "ConnectTimeout 10\n", 0o600)
    for host in hosts:
        host.write(f"{FOLDER}/authorized", control.read(f"{HERE}/key.pub"))
    return control, hosts


def prepare(lab: Lab) -> tuple[Host, list[Host]]:
    control, hosts = serve_example(lab)
    assert lab.build is not None
    control.install(package_of(lab.build), f"{HERE}/fleetd.deb", 0o644)
    for host in hosts:
        like_a_server(host)
        host.run(["sh", "-c", "rm -rf /var/lib/apt/lists/*_* /etc/apt/sources.list /etc/apt/sources.list.d/*"])
    return control, hosts


def ansible(control: Host, *argv: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    return control.run(["env", "-C", HERE, "LC_ALL=C.UTF-8", "ANSIBLE_PIPELINING=1", f"ANSIBLE_LOG_PATH={HERE}/log",
                        f"PATH={PREFIX}/bin:/usr/bin:/bin", "ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3", *argv],
                       timeout=600, check=check, input="")


def play(control: Host, *arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    """A play that succeeds has rescued no task, and has no flaw that Ansible warns of."""
    result = ansible(control, *example("automation.md", "ansible-playbook").split(), "-vvv", *arguments, check=check)
    if result.returncode == 0:
        assert set(re.findall(r" rescued=(\d+)", result.stdout)) == {"0"}, result.stdout[-3000:]
        assert not re.search("duplicate (dict|mapping) key|DEPRECATION", result.stderr), result.stderr
    return result


def changes(result: subprocess.CompletedProcess[str]) -> dict[str, int]:
    return {name: int(count) for name, count in re.findall(r"^(\S+) +: ok=\d+ +changed=(\d+)", result.stdout, re.MULTILINE)}


def status_of(host: Host, key: str) -> str:
    status = host.run(["curl", "-sf", "--unix-socket", "/run/fleet.sock", "http://fleet/fleet/v1/status"]).stdout
    return str(json.loads(status)[key])


def cluster_of(host: Host) -> str:
    return status_of(host, "cluster")


def rebuild(host: Host) -> None:
    host.run(["apt-get", "-y", "purge", "fleetd"], timeout=120)
    host.run(["rm", "-r", "/var/cache/fleet-package"])
    host.power_cut()
    host.write("/etc/machine-id", f"{uuid.uuid4().hex}\n")
    host.boot()
    like_a_server(host)
    host.run(["mkdir", "-p", "/run/sshd"])
    start_sshd(host)


def check_inventory(cluster: Cluster, control: Host) -> None:
    one, two, three = cluster.hosts
    three.write("/etc/fleet/fleet.conf.d/90-note.conf", "metadata = zone=b,note={{ 6 * 7 }}\n")
    three.systemctl("restart", "fleetd")
    cluster.wait_ready(3)
    control.install(cluster.build / "fleetctl/fleetctl", "/usr/bin/fleetctl")
    pinged = ansible(control, "sh", "-ec", example("automation.md", "inventory.py", {"admin@": "root@"})).stdout
    assert pinged.count('"pong"') == 2, pinged
    remote = (f"FLEETCTL_TUNNEL={one.name}", "ANSIBLE_INVENTORY_UNPARSED_FAILED=1", "ansible", "-i", "inventory.py", "--one-line")
    reached = ansible(control, *remote, "fleet_zone_a", "-a", "hostname").stdout
    assert sorted(re.findall(r"^(\S+) .*\(stdout\) (\S+)", reached, re.MULTILINE)) == [(one.name,) * 2, (two.name,) * 2], reached
    shown = ansible(control, *remote, three.name, "-m", "debug", "-a", "var=fleet_machine_metadata.note").stdout
    assert "{{ 6 * 7 }}" in shown, shown
    assert ansible(control, *remote[1:], "fleet", "-m", "ping", check=False).returncode != 0  # No cluster is no empty list.
    three.run(["rm", "/etc/fleet/fleet.conf.d/90-note.conf"])


@lab_test(tier="long", hosts=4, deadline_s=2400)
def test_ansible_installs_and_repairs_a_cluster(lab: Lab) -> None:
    control, hosts = prepare(lab)
    one, two, three = hosts
    cluster = Cluster(lab, hosts=hosts)

    play(control)
    [founded] = {cluster_of(host) for host in hosts}
    assert founded != "" and [machine.state for machine in cluster.machines(two)] == ["ready"] * 3
    cluster.wait_voters(3)
    cluster.ctl(one, "start", write_service(one, "b.service", {"MachineMetadata": "zone=b"}))
    before = (three.main_pid("b.service"), [fleetd_pid(host) for host in hosts])
    assert before[0] != 0

    for arguments in ((), ("--check",)):
        assert changes(play(control, *arguments)) == {host.name: 0 for host in hosts}
    assert (three.main_pid("b.service"), [fleetd_pid(host) for host in hosts]) == before
    check_inventory(cluster, control)

    # While the members are out of reach, the rebuilt first host creates no cluster. Afterwards it joins theirs.
    old_journal = one.journal(lines=100000)
    rebuild(one)
    for host in (two, three):
        host.systemctl("stop", "remote-sshd")
    control.run(["sh", "-c", "rm -f /root/.ansible/cp/*"])
    refused = play(control, check=False)
    assert "No cluster is created, because" in refused.stdout and cluster_of(one) == "", refused.stdout
    start_sshd(two)  # One member is enough.
    cluster.ctl(two, "remove-machine", "--force", one.machine_id)
    play(control, "--limit", one.name)
    assert cluster_of(one) == founded
    cluster.wait_ready(3)
    assert three.main_pid("b.service") == before[0]

    assert TOKEN.match(cluster.ctl(two, "join-token").stdout)
    assert len(json.loads(cluster.ctl(two, "join-token", "--list", "-o", "json").stdout)) == 4
    logs = [control.read(f"{HERE}/log"), old_journal, *(host.journal(lines=100000) for host in lab.hosts)]
    assert "Create a token for this host" in logs[0] and "ansible-ansible.legacy.command" in logs[1]
    assert [line for log in logs for line in log.splitlines() if TOKEN.search(line)] == []


def repack(control: Host, suffix: str, change: str = ":") -> str:
    """Makes a later version of the package, after the shell command 'change' in its tree. Returns the argument for a play."""
    control.run(["sh", "-ec", f"cd {HERE}; dpkg-deb --raw-extract fleetd.deb tree; (cd tree; {change}); "
                 f"sed -i '/^Version:/s/$/+{suffix}/' tree/DEBIAN/control; dpkg-deb -Znone --build tree {suffix}.deb; "
                 "rm -r tree"], timeout=120)
    return f"--extra-vars=fleet_package={suffix}.deb"


def offer_dependency(host: Host) -> None:
    """The package "needed", in a repository whose list apt has not read yet."""
    host.write("/srv/apt/tree/DEBIAN/control",
               "Package: needed\nVersion: 1\nArchitecture: all\nMaintainer: test\nDescription: -\n")
    host.run(["sh", "-ec", "cd /srv/apt; dpkg-deb --build tree needed.deb; dpkg-scanpackages . >Packages"])
    host.write("/etc/apt/sources.list", "deb [trusted=yes] file:/srv/apt ./\n")


def reverse_inventory(control: Host) -> None:
    lines = control.read(f"{HERE}/hosts.ini").splitlines(keepends=True)
    control.write(f"{HERE}/hosts.ini", "".join([lines[0], *reversed(lines[1:4]), *lines[4:]]))


def with_variables(**variables: object) -> str:
    return f"--extra-vars={json.dumps(variables)}"


def running(hosts: list[Host]) -> list[Host]:
    return [host for host in hosts if host.show("fleetd.service", "ActiveState") == "active"]


def check_new_servers(control: Host, hosts: list[Host], package: str) -> None:
    assert all(changes(play(control, package, "--check")).values())
    assert [host for host in hosts if host.run(["test", "-e", "/var/cache/fleet-package"], check=False).returncode == 0] == []
    for host in hosts:
        offer_dependency(host)
    hold_dpkg_lock(hosts[1])
    play(control, package)
    [founded] = {cluster_of(host) for host in hosts}
    assert founded != ""


def check_broken_package(control: Host, hosts: list[Host]) -> None:
    """It reaches one host, however often the play runs."""
    broken = repack(control, "2", "cp /bin/false usr/sbin/fleetd")
    for _ in range(2):
        assert play(control, broken, check=False).returncode != 0
        assert len(running(hosts)) == 2, running(hosts)
        reverse_inventory(control)


def check_upgrade(cluster: Cluster, control: Host, package: str) -> None:
    """With a drained machine, a job and a rollout. The play also repairs the host with the broken package."""
    one, two, three = cluster.hosts
    asked = running(cluster.hosts)[0]
    unit = write_service(asked, "web@.service", {"Replicas": "2", "UpdateWatchSec": "1s", "ExecPrepare": WAIT_FOR_GO},
                         "/bin/sleep 2d")
    cluster.ctl(asked, "apply", "--no-block", unit)
    before, pids = lives(cluster.hosts, "job.service", "web@*"), [fleetd_pid(host) for host in cluster.hosts]
    play(control, package, with_variables(fleet_allow_downgrade=True))
    assert not {fleetd_pid(host) for host in cluster.hosts} & {0, *pids}
    assert lives(cluster.hosts, "job.service", "web@*") == before and len(before) == 3, before
    assert changes(play(control, package)) == {host.name: 0 for host in cluster.hosts}
    for host in (one, two):
        host.write("/run/go", "")
    cluster.ctl(asked, "apply", unit, timeout=120)
    assert lives([three], "web@*") == {}


def check_configuration(host: Host, control: Host, package: str) -> None:
    arguments = (package, f"--limit={host.name}")
    for conf, says in (({"agent_ttl": "soon"}, "The configuration stays as it was"), ({"agent_tll": "20s"}, "agent_tll")):
        result = play(control, *arguments, with_variables(fleet_conf=conf), check=False)
        assert result.returncode != 0 and re.search(f'"stdout": ".*{says}', result.stdout), result.stdout[-2000:]
    play(control, *arguments, with_variables(fleet_conf={"cluster_listen": f"{host.ip}:7390"},
                                             fleet_metadata={"rack": "#7; top"}))
    assert f"{host.ip}:7390" in host.run(["ss", "-Hltn"]).stdout  # This key needs a restart.
    assert "rack=#7; top" in host.run(["fleetctl", "list-machines", "--full"]).stdout
    assert "has a comma" in play(control, *arguments, with_variables(fleet_metadata={"rack": "1,2"}), check=False).stdout


def check_removed_host(cluster: Cluster, control: Host, package: str) -> None:
    one, _, three = cluster.hosts
    cluster.ctl(one, "remove-machine", "--force", three.machine_id)
    readiness = ["curl", "-sf", "--unix-socket", "/run/fleet.sock", "http://fleet/readyz"]
    wait_until(lambda: three.run(readiness, check=False).returncode != 0, 30, "the host to learn of its removal")
    assert changes(play(control, package, f"--limit={three.name}", "--check")) == {three.name: 1}
    play(control, package, f"--limit={three.name}")
    cluster.wait_ready(3)


@lab_test(tier="long", hosts=4, deadline_s=2400)
def test_ansible_updates_one_host_at_a_time(lab: Lab) -> None:
    control, hosts = prepare(lab)
    one, two, three = hosts
    cluster = Cluster(lab, hosts=hosts)
    check_new_servers(control, hosts, repack(control, "0", "sed -i 's/^Depends:/& needed,/' DEBIAN/control"))
    cluster.wait_voters(3)
    cluster.ctl(one, "drain", three.name)
    cluster.ctl(one, "run", "--unit=job", "sleep", "infinity")
    cluster.ctl(one, "apply", write_service(one, "web@.service", {"Replicas": "2", "UpdateWatchSec": "1s"}), timeout=120)
    check_broken_package(control, hosts)
    package = repack(control, "1")
    check_upgrade(cluster, control, package)
    check_removed_host(cluster, control, package)
    check_configuration(two, control, package)


def prepare_joining(cluster: Cluster, control: Host, new: Host) -> None:
    """The play only forms the cluster, so it needs no package."""
    cluster.configure(new, {"bootstrap": None, "join": None, "join_token_file": None})
    cluster.install(new)
    new.systemctl("start", "fleetd")
    control.write(f"{HERE}/site.yml", "- hosts: fleet\n  gather_facts: false\n  tasks:\n"
                  "    - ansible.builtin.include_role: {name: fleet, tasks_from: cluster}\n")


@lab_test(tier="long", hosts=5, spare=3, deadline_s=600)
def test_one_host_cannot_choose_the_cluster_of_a_new_host(cluster: Cluster) -> None:
    control, [one, two, liar, new] = serve_example(cluster.lab)
    claim = {"cluster": cluster_of(one), "role": "leader", "leader": f"{liar.ip}:7390"}
    liar.run(["systemd-run", "--quiet", "python3", "-c", FALSE_STATUS, json.dumps(claim)])
    liar.write("/usr/bin/fleetctl", "#!/bin/sh\ntouch /run/was-asked\n", 0o755)
    wait_until(lambda: liar.run(["test", "-S", "/run/fleet.sock"], check=False).returncode == 0, 10, "the false status")
    prepare_joining(cluster, control, new)

    def join(hosts: list[Host], *arguments: str) -> subprocess.CompletedProcess[str]:
        control.write(f"{HERE}/hosts.ini", "[fleet]\n" + "".join(f"{host.name}\n" for host in hosts))
        return play(control, "--limit", new.name, *arguments, check=False)

    refused = join([liar, one, new])
    assert refused.returncode != 0 and "no majority of the servers names one leader" in refused.stdout, refused.stdout[-3000:]
    assert cluster_of(new) == ""
    wait_until(lambda: status_of(two, "leader"), 30, "the second host to follow the leader")
    for hosts, arguments in (([liar, one, two, new], ()), ([liar, one, new], ("-e", json.dumps({"fleet_servers": [one.name]})))):
        joined = join(hosts, *arguments)
        assert joined.returncode == 0 and cluster_of(new) == cluster_of(one), joined.stdout[-3000:]
        cluster.ctl(new, "leave")
    assert liar.run(["test", "-e", "/run/was-asked"], check=False).returncode != 0


@lab_test(tier="long", hosts=3, spare=2, deadline_s=300)
def test_members_fail_no_task(cluster: Cluster) -> None:
    """Beside a host that joins, and in a run that changes nothing."""
    control, [member, new] = serve_example(cluster.lab)
    prepare_joining(cluster, control, new)
    control.write(f"{HERE}/hosts.ini", f"[fleet]\n{member.name}\n{new.name}\n")
    play(control)
    assert cluster_of(new) == cluster_of(member)
    assert changes(play(control)) == {member.name: 0, new.name: 0}


@lab_test(tier="ci", hosts=1)
def test_no_machine_is_localhost_in_the_inventory(lab: Lab) -> None:
    [host] = lab.hosts
    claims = [("db1", "10.0.0.1"), ("localhost", "10.0.0.2"), ("127.0.0.1", "10.0.0.3"), ("10.0.0.1", "10.0.0.4"),
              ("all", "10.0.0.5"), ("db2", "127.1"), ("db3", "::ffff:127.0.0.1")]
    machines = [{"hostname": name, "ip": ip, "machine": str(i) * 32, "state": "ready", "metadata": {}}
                for i, (name, ip) in enumerate(claims)]
    host.write("/usr/bin/fleetctl", f"#!/bin/sh\necho '{json.dumps(machines)}'\n", 0o755)
    host.install(EXAMPLE / "inventory.py", "/root/inventory.py")
    listed = json.loads(host.run(["/root/inventory.py", "--list"]).stdout)["_meta"]["hostvars"]
    assert {name: facts["ansible_host"]["__ansible_unsafe"] for name, facts in listed.items()} == {
        "db1": "10.0.0.1", **{str(i) * 32: f"10.0.0.{i + 1}" for i in range(1, 5)}, "db2": "db2", "db3": "db3"}


@lab_test(tier="long", hosts=3, deadline_s=2400)
def test_ansible_installs_the_tarball(lab: Lab) -> None:
    control, hosts = serve_example(lab)
    assert lab.build is not None
    control.install(portable_package(lab.build, ".tar.gz"), f"{HERE}/fleet.tar.gz", 0o644)
    control.run(["sed", "-i", "/^node3/d; s/fleetd.deb/fleet.tar.gz/", f"{HERE}/hosts.ini"])
    for host in hosts:
        like_a_server(host)
    play(control)
    Cluster(lab, hosts=hosts).wait_ready()
    hosts[1].write("/usr/local/lib/fleet/VERSION", "99.0.0\n")
    refused = play(control, "--limit=node2", check=False)
    assert refused.returncode != 0 and '"stderr": "The host has a newer version' in refused.stdout, refused.stdout[-2000:]
    assert changes(play(control, "-e", "fleet_allow_downgrade=true"))["node1"] == 0
    assert len({host.read("/usr/local/lib/fleet/VERSION") for host in hosts}) == 1
    hosts[1].write("/usr/local/lib/fleet/SHA256SUMS", "of another build\n")
    play(control, "--limit=node2")
    assert hosts[1].read("/usr/local/lib/fleet/SHA256SUMS") == hosts[0].read("/usr/local/lib/fleet/SHA256SUMS")
