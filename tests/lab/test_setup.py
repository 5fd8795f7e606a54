# SPDX-License-Identifier: Apache-2.0
"""fleetctl setup on servers with only Debian 12's base system and sshd. Each test continues with the hosts of the one before."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from fleet import TOP
from lab import Lab, wait_until
from packages import PORTABLE_ENV, hold_dpkg_lock
from servers import (HOME, SEAL, apt_install, as_user, give_tarball, laptop, move_behind_jump_host, rebuild, rent, rented,
                     wait_for_loss)
from test_versions import LEVEL_13, LEVEL_14, unpack
from testing import Needs, lab_test
from witness import lives

TOPIC = "packages"
SHARED = True
NEEDS = Needs(hosts=4, systems=rented("bookworm", 3), deadline_s=1800)
SETUP = "fleetctl setup root@node1 root@node2:2222 admin@node3"
WHOLE = "has 3 machines, and survives the loss of 1 voter"
WEB = "[Service]\nExecStart=/usr/bin/python3 -m http.server -d /srv 8080\n[X-Fleet]\nAnnounce=http:8080\nReplicas=3\n"
VISITOR = """import os, time, urllib.request
while not os.path.exists("/run/enough"):
    urllib.request.urlopen("http://web.fleet.internal:8080/", timeout=30).read()
    print("served", flush=True)
    time.sleep(0.1)
"""


def begin_again(lab: Lab) -> None:
    for host in lab.hosts[:3]:
        rebuild(host)
    laptop(lab, "rm -rf .config other")


def machines(lab: Lab) -> dict[str, str]:
    return {m["hostname"]: f"{m['role']} {m['state']}" for m in json.loads(laptop(lab, "fleetctl list-members -o json"))}


def assert_whole(lab: Lab) -> None:
    wait_until(lambda: machines(lab), 60, "three voters", accept=lambda m: m == {f"node{n}": "voter ready" for n in (1, 2, 3)})
    settings = laptop(lab, "fleetctl list-settings --fields=name,value")
    assert re.search(r"private_ports\s+all\n", settings) and "10.96.0.0/16" in settings, settings


def start(lab: Lab, command: str) -> subprocess.Popen[str]:
    return lab.node4.popen(as_user(command), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def read_until(process: subprocess.Popen[str], text: str) -> str:
    assert process.stdout is not None
    said = ""
    while not said.endswith(text):
        character = process.stdout.read(1)
        assert character, f"no {text!r} in:\n{said}"
        said += character
    return said


def kill_in(lab: Lab, command: str, step: str) -> None:
    with start(lab, f"{command} --debug") as process:
        read_until(process, f"step {step}\n")
        os.killpg(process.pid, signal.SIGKILL)


def cut_in(lab: Lab, command: str, step: str) -> None:
    """setup itself lives on, and must report the failure."""
    with start(lab, f"{command} --debug") as process:
        read_until(process, f"step {step}\n")
        os.killpg(process.pid, signal.SIGSTOP)
        for pid in subprocess.check_output(["pgrep", "--pgroup", str(process.pid), "--exact", "ssh"]).split():
            with suppress(ProcessLookupError):
                os.kill(int(pid), signal.SIGKILL)
        os.killpg(process.pid, signal.SIGCONT)
        said = process.communicate()[0]
    assert process.returncode == 1 and "the connection has ended" in said, said


def previous_tarball(commit: str) -> Path:
    directory = TOP / f"build-previous-{commit}-tarball"
    if not any(directory.glob("*.tar.gz")):
        with tempfile.TemporaryDirectory() as tree:
            unpack(commit, Path(tree))
            subprocess.run([f"{tree}/tools/package", "--format=tar", directory], env=PORTABLE_ENV, check=True)
    return next(directory.glob("*.tar.gz"))


def deploy(lab: Lab, fleetctl: str = "fleetctl") -> None:
    lab.node4.write(f"{HOME}/site/web@.service", WEB)
    laptop(lab, f"{fleetctl} apply site/")
    wait_until(lambda: lab.node2.run(["getent", "hosts", "web.fleet.internal"], check=False).stdout, 60, "the name")


@contextmanager
def undisturbed(lab: Lab) -> Iterator[None]:
    units = lives(lab.hosts, "web@*")
    lab.node2.run(["rm", "-f", "/run/enough"])
    with lab.node2.popen(["python3", "-c", VISITOR], stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as visitor:
        try:
            read_until(visitor, "served")
            yield
        finally:
            lab.node2.write("/run/enough", "")
        said = visitor.communicate()[0]
    assert visitor.returncode == 0, said[-2000:]
    assert len(units) == 3 and lives(lab.hosts, "web@*") == units


@lab_test(tier="long")
def test_the_survey_names_all_obstacles(lab: Lab) -> None:
    rent(lab, "bookworm", ["ufw", "firewalld"])
    move_behind_jump_host(lab)
    lab.node3.run(["sh", "-ec", "echo 'admin:open sesame' | chpasswd; sed -i s/NOPASSWD:/PASSWD:/ /etc/sudoers.d/admin"])
    lab.node1.write("/root/.bashrc", "echo Welcome\n")

    def rename(number: int, name: str) -> None:
        lab.hosts[number - 1].run(["python3", "-c", "import socket, sys; socket.sethostname(sys.argv[1])", name])
    for number in (1, 2):
        rename(number, "\x1b[2J$(touch x)")
    said = laptop(lab, f"{SETUP} root@node2 'node1;touch x' -- -oProxyCommand=x", status=1)
    for part in ("same host name", "$(touch x)", "sudo asks for a password", "Connection refused", '"node1;touch x" is not',
                 '"-oProxyCommand=x" is not a valid', "Nothing was changed"):
        assert part in said and "\x1b" not in said, said
    for number in (1, 2):
        rename(number, f"node{number}")
    assert "Host key verification failed" in laptop(lab, "fleetctl setup --known-hosts-file=/dev/null root@node1", status=1)
    said = laptop(lab, "fleetctl setup --dry-run root@node1; test ! -e x")
    assert "install podman nftables rsync;" in said and "as 10.77.0.1" in said, said
    lab.node1.run(["sed", "-i", 's/^/command="echo Please log in as debian" /', "/home/admin/.ssh/authorized_keys"])
    assert "Please log in as debian" in laptop(lab, "fleetctl setup admin@node1", status=1)
    assert not any((host.root / "var/lib/fleet-setup").exists() for host in lab.hosts)


@lab_test(tier="long")
def test_one_host_grows_to_three(lab: Lab) -> None:
    apt_install(lab.node2, "ufw")
    lab.node2.run(["sh", "-ec", "ufw allow 2222/tcp; ufw allow from 10.77.0.9; ufw --force enable"], timeout=120)
    lab.node1.run(["systemd-run", "--socket-property=ListenStream=5432", "true"])
    hold_dpkg_lock(lab.node1)
    said = laptop(lab, "fleetctl setup root@node1")
    assert "other programs listen on 5432/tcp (systemd);" in said, said
    assert "installed nftables rsync" in said and "older than 4.9" in said and "has 1 machine;" in said, said
    with start(lab, "script -qec 'fleetctl setup root@node2:2222 admin@node3' /dev/null") as person:
        for question, answer in (("(not shown): ", "wrong"), ("(not shown): ", "open sesame"), ("[y/N] ", "y")):
            assert "sesame" not in read_until(person, question)
            print(answer, file=person.stdin, flush=True)
        said = read_until(person, WHOLE)
        assert person.wait() == 0 and "node2: added 8 rules to ufw" in said, said
    lab.node3.run(["sed", "-i", "s/ PASSWD:/ NOPASSWD:/", "/etc/sudoers.d/admin"])
    assert_whole(lab)
    deploy(lab, "fleetctl --tunnel=admin@node3")


@lab_test(tier="long")
def test_a_run_with_nothing_to_do_restarts_nothing(lab: Lab) -> None:
    daemons = ("fleetd.service", "fleet-dns.service", "web@*")
    before = lives(lab.hosts, *daemons)
    for command in (SETUP, "fleetctl setup --package=fleet.tar.gz"):
        assert "need no change" in laptop(lab, command)
    assert lives(lab.hosts, *daemons) == before
    lab.node3.systemctl("stop", "fleetd")
    assert "node3: started fleetd" in laptop(lab, "fleetctl setup")


@lab_test(tier="long")
def test_a_version_that_does_not_start_is_taken_back(lab: Lab) -> None:
    laptop(lab, f"""rm -rf bad; cp -r fleet bad; cd bad; echo 99.0.0 >VERSION; touch libexec/fleet-extra
                    printf '#!/bin/sh\\n[ "$1" = --version ]\\n' >bin/fleetd; {SEAL}""")
    daemons = [host.main_pid("fleetd.service") for host in lab.hosts[:3]]
    with undisturbed(lab):
        said = laptop(lab, "bad/bin/fleetctl setup", status=1)
        assert "has its previous version again" in said and "saved the cluster's data" in said, said
        assert sum(host.main_pid("fleetd.service") != pid for host, pid in zip(lab.hosts, daemons)) == 1
        kill_in(lab, "bad/bin/fleetctl setup", "backup")
        cut_in(lab, "bad/bin/fleetctl setup", "upgrade")
        assert "need no change" in laptop(lab, "fleetctl setup")
    assert not any((host.root / "usr/local/libexec/fleet-extra").exists() for host in lab.hosts)
    assert all((host.root / "var/lib/fleet-setup").stat().st_mode & 0o777 == 0o700 for host in lab.hosts[:3])


@lab_test(tier="long")
def test_an_upgrade_without_a_leader(lab: Lab) -> None:
    laptop(lab, f"rm -rf next; cp -r fleet next; cd next; touch libexec/fleet-extra; {SEAL}")
    for host in lab.hosts[:3]:
        host.systemctl("stop", "fleetd")
    units = lives(lab.hosts, "web@*")
    said = laptop(lab, "next/bin/fleetctl setup")
    assert "no backup precedes" in said and said.count("runs fleet") == 3 and WHOLE in said, said
    assert all((host.root / "usr/local/libexec/fleet-extra").exists() for host in lab.hosts[:3])
    assert len(units) == 3 and lives(lab.hosts, "web@*") == units
    laptop(lab, "rm -r fleet; mv next fleet")


@lab_test(tier="long")
def test_a_rebuilt_first_host_replaces_its_machine(lab: Lab) -> None:
    lab.node4.write(f"{HOME}/db.service", "[Service]\nStateDirectory=db\nExecStart=/bin/sleep infinity\n"
                    f"[X-Fleet]\nSticky=yes\nMachineID={lab.node1.machine_id}\n")
    laptop(lab, "fleetctl start db.service")
    rebuild(lab.node1)
    wait_for_loss(lab.node2)
    said = laptop(lab, SETUP, status=1)
    assert "add --replace=node1" in said and "only the lost node1 has the data of db.service" in said, said
    assert WHOLE in laptop(lab, "fleetctl setup --replace node1")
    assert "removes nothing" in laptop(lab, f"{SETUP} --replace=node1")
    assert_whole(lab)


@lab_test(tier="long")
def test_firewalls_follow_the_members(lab: Lab) -> None:
    apt_install(lab.node1, "firewalld")
    lab.node1.systemctl("start", "firewalld", timeout=120)
    assert "node1: added 2 rules to firewalld" in laptop(lab, "fleetctl setup")
    lab.node3.run(["nft", "table inet own { chain in { type filter hook input priority 0; tcp dport 20000-29999 drop; }; }"])
    said = laptop(lab, "fleetctl setup", status=1)
    assert "need no change" in said and "node3 is unfit: dynamic-ports" in said, said
    lab.node3.run(["sh", "-ec", "nft delete table inet own; fleetctl leave --force"], timeout=180)
    assert "admin@node3 is replaced or is no member" in laptop(lab, "fleetctl setup")
    assert re.findall(r"10\.77\.0\.(\d)", lab.node2.run(["ufw", "show", "added"]).stdout) == ["9", "1"]
    assert re.findall(r"10\.77\.0\.(\d)", lab.node1.run(["firewall-cmd", "--list-rich-rules"]).stdout) == ["2"]
    lab.node1.systemctl("disable", "--now", "firewalld")


@lab_test(tier="long")
def test_no_command_goes_through_an_untrusted_member(lab: Lab) -> None:
    laptop(lab, "fleetctl set host_role=none; fleetctl setup admin@node3; fleetctl setup")
    assert "\nUntrustedHost=admin@node3\n" in laptop(lab, "cat .config/fleet/clusters/default.conf")
    assert WHOLE in laptop(lab, "fleetctl promote node3; fleetctl setup admin@node3")
    assert "Untrusted" not in laptop(lab, "cat .config/fleet/clusters/default.conf")
    assert re.search(r"\nMachine=admin@node3 [0-9a-f]{32} node3\n", laptop(lab, "cat .config/fleet/clusters/default.conf"))


def interrupt_each_step(lab: Lab, interrupt: Callable[[Lab, str, str], None]) -> None:
    begin_again(lab)
    lab.node3.run(["sh", "-ec", "dpkg --purge rsync; gpasswd --delete admin fleet"], timeout=120)
    lab.node2.run(["ufw", "delete", "allow", "80/tcp"], timeout=120)
    for step in ("lock", "survey", "packages", "receive", "install", "admit", "firewall", "start", "fleetctl", "create"):
        interrupt(lab, SETUP, step)
    lab.node1.systemctl("stop", "ssh")
    assert "root@node1 does not respond" in laptop(lab, "fleetctl setup root@node2:2222 admin@node3", status=1)
    lab.node1.systemctl("start", "ssh")
    interrupt(lab, SETUP, "configure")


@lab_test(tier="long")
def test_each_step_can_be_killed(lab: Lab) -> None:
    interrupt_each_step(lab, kill_in)
    with start(lab, f"{SETUP} --debug") as process:  # No packet tells the hosts that their client has gone.
        read_until(process, "step join\n")
        lab.node4.power_cut()
    lab.node4.boot()
    assert WHOLE in laptop(lab, SETUP)
    assert_whole(lab)


@lab_test(tier="long")
def test_each_step_can_lose_its_connections(lab: Lab) -> None:
    interrupt_each_step(lab, cut_in)
    for step in ("join", "unlock"):
        cut_in(lab, SETUP, step)
    assert WHOLE in laptop(lab, SETUP)
    assert_whole(lab)
    lab.node2.run(["ufw", "disable"], timeout=120)


@lab_test(tier="long")
def test_two_runs_at_once_form_one_cluster(lab: Lab) -> None:
    """They begin with different hosts, and share neither their configuration nor its lock."""
    begin_again(lab)
    for host in lab.hosts[:3]:
        host.run(["sh", "-c", f"ip address add 10.78.0.{host.number}/24 dev $(ip -o route show default | cut -d ' ' -f 3)"])
    command = "fleetctl setup --network=10.78.0.0/24"
    runs = [start(lab, f"{command} root@node1 root@node2:2222"),
            start(lab, f"XDG_CONFIG_HOME={HOME}/other {command} admin@node3 root@node2:2222")]
    said = "".join(run.communicate()[0] for run in runs)
    assert [run.returncode for run in runs] == [0, 0] and said.count("created the cluster") == 1, said
    assert_whole(lab)
    assert laptop(lab, "fleetctl list-members --fields=address").count("10.78.0.") == 3


def upgrade_undisturbed(lab: Lab, commit: str, version: str) -> None:
    begin_again(lab)
    give_tarball(lab, "old", previous_tarball(commit))
    laptop(lab, f"{SETUP} --package=old.tar.gz")
    old = "old/bin/fleetctl --tunnel=root@node2:2222"  # The shell of node1 prints a greeting, which breaks its tunnel.
    deploy(lab, old)
    lab.node4.write(f"{HOME}/alerts.service", "[Service]\nExecStart=/bin/true\n[X-Fleet]\nAddOn=alerts 1\n")
    laptop(lab, f"{old} submit alerts.service")
    [leader] = [member["hostname"] for member in json.loads(laptop(lab, "fleetctl list-members -o json")) if member["leader"]]
    with undisturbed(lab):
        said = laptop(lab, "fleetctl setup")
    assert re.findall(r"(\w+): runs fleet", said)[2:] == [leader] and "The add-on alerts is outdated" in said, said
    assert version not in laptop(lab, "fleetctl list-machines --fields=version")
    assert "below the cluster's feature level" in laptop(lab, "fleetctl setup --package=old.tar.gz", status=1)


@lab_test(tier="long")
def test_an_upgrade_from_3_2_0_disturbs_nothing(lab: Lab) -> None:
    upgrade_undisturbed(lab, LEVEL_14, "3.2.0")


@lab_test(tier="long")
def test_an_upgrade_from_3_1_0_disturbs_nothing(lab: Lab) -> None:
    upgrade_undisturbed(lab, LEVEL_13, "3.1.0")
