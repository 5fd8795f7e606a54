# SPDX-License-Identifier: Apache-2.0
"""Two versions in one cluster. Whatever is mixed, the hosts' registries stay alike, what was acknowledged is kept, and no
unit is stopped or moved by an upgrade; what is new waits, and then works.

The older versions are built from the history of this checkout."""

from __future__ import annotations

import fcntl
import json
import os
import platform
import re
import subprocess
from pathlib import Path

from caller import ask
from fleet import TOP, Cluster, write_service
from lab import Host, Lab, wait_until
from test_ledger import ledger, start_clients, stop_clients
from test_pipes import begin, shell
from testing import Unavoidable, lab_test
from witness import Life, lives, wait_once_each

TOPIC = "upgrades"
VERSION = re.findall(r"AC_INIT\(\[fleet\], \[([0-9.]+)\]", (TOP / "configure.ac").read_text())[0]
NEWEST_LEVEL = VERSION.rpartition(".")[0] + ".0"  # A patch release adds no feature level.
BEFORE_LEVELS = "8130dfb"  # 2.0.0, which knows no feature levels and no TLS.
LEVEL_1 = "065ffde"  # 2.1.0
LEVEL_6 = "e162bde8"  # 2.6.0
LEVEL_10 = "efdbcc76"  # 2.10.2
LEVEL_12 = "4a1052d6"  # 3.0.0
LEVEL_13 = "db375a6d"  # 3.1.0
LEVEL_14 = "97032748"  # 3.2.0
CONF = {"insecure": "true", "agent_ttl": "3s"}
NAMES = [f"job@{number}.service" for number in range(10)]


def unpack(commit: str, tree: Path) -> None:
    """Puts the sources of the version of this commit into a folder."""
    git = ["git", "-c", f"safe.directory={TOP}", "-C", str(TOP)]
    known = subprocess.run([*git, "cat-file", "-e", f"{commit}^{{commit}}"], capture_output=True)
    if known.returncode != 0 or not (TOP / ".git").exists():
        raise Unavoidable(f"the older version is commit {commit}, which is not in the history of this checkout")
    tree.mkdir(exist_ok=True)
    archive = subprocess.run([*git, "archive", commit], check=True, capture_output=True).stdout
    subprocess.run(["tar", "-x", "-C", str(tree)], input=archive, check=True)


def previous_build(commit: str) -> Path:
    """Where the version of this commit is built; it is, if it is not yet."""
    tree = TOP / f"build-previous-{commit}-{platform.freedesktop_os_release().get('VERSION_CODENAME', '')}"
    build = tree / "build"
    build.mkdir(parents=True, exist_ok=True)
    with open(tree / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # Tests of several files want it at once.
        if (build / "done").exists():
            return build
        unpack(commit, tree)
        for where, command in ((tree, ["./bootstrap"]), (build, ["../configure", "--quiet"]),
                               (build, ["make", f"-j{os.cpu_count()}", "all"])):
            subprocess.run(command, cwd=where, check=True, capture_output=True)
        (build / "done").touch()
    return build


def switch(cluster: Cluster, host: Host, build: Path) -> None:
    """Gives a host another version, as an upgrade does; its units run on."""
    cluster.install(host, build)
    host.systemctl("restart", "fleetd")
    cluster.wait_ready()


def registry_of(cluster: Cluster, host: Host) -> list[tuple[str, ...]]:
    """What the host's own registry says of units: versions and places, which differ as soon as replicas have parted."""
    reply = json.loads(host.run(["curl", "-s", "--unix-socket", "/run/fleet.sock",
                                 "http://fleet/fleet/v1/units?stale=yes"]).stdout)
    return [tuple(str(unit.get(key, "")) for key in ("name", "desiredState", "machineID")) for unit in reply.get("units", [])]


def applied(host: Host) -> int:
    return int(json.loads(host.run(["curl", "-s", "--unix-socket", "/run/fleet.sock",
                                    "http://fleet/fleet/v1/status"]).stdout)["applied"])


def check_alike(cluster: Cluster) -> None:
    """The registry counts the commands that have changed it: alike on all who have applied the same log."""
    wait_until(lambda: {host.name: applied(host) for host in cluster.hosts}, 15, "all registries to be at one version",
               accept=lambda versions: len(set(versions.values())) == 1)
    first, *others = [registry_of(cluster, host) for host in cluster.hosts]
    assert all(other == first for other in others), (first, others)


def lead_from(cluster: Cluster, host: Host) -> None:
    """Has this host lead: the others' daemons are restarted until it does."""
    for _ in range(20):
        leader = cluster.wait_leader()
        if leader is host:
            return
        leader.systemctl("restart", "fleetd")
        cluster.wait_ready()
    raise AssertionError(f"{host.name} never comes to lead")


def waits_for(cluster: Cluster, host: Host) -> str:
    return cluster.ctl(host, "list-machines").stderr


def wait_newest_level(cluster: Cluster, host: Host) -> None:
    """The leader raises the level at its next tick, so up to a second after the last host has registered its new version."""
    wait_until(lambda: ask(host, "GET", "level")[1], 20, "the new feature level",
               accept=lambda reply: "level" in reply and reply["level"] == reply["newest"])
    assert waits_for(cluster, host) == ""


def check_units(cluster: Cluster, running: dict[str, list[Life]]) -> None:
    assert lives(cluster.hosts, "job@*") == running


# --- With this version alone -----------------------------------------------------------------------------------------


@lab_test(tier="ci", hosts=3, spare=1, deadline_s=120, conf=CONF | {"feature_level": "0"})
def test_what_is_new_waits_for_the_last_host(cluster: Cluster) -> None:
    one, two = cluster.hosts
    refused = cluster.ctl(one, "set", "failure_limit_burst=3", check=False)
    assert refused.returncode == 1 and "waits until all hosts of the cluster run fleet 2.1.0 or newer" in refused.stderr
    cluster.ctl(one, "set", "voters=3")  # As ever.

    cluster.configure(one, {"feature_level": None})
    one.systemctl("reload", "fleetd")
    told = wait_until(lambda: waits_for(cluster, two), 10, "two to say what waits", accept=bool)
    assert f"The features of fleet 2.1.0 are unavailable until {two.name} ({VERSION}) is upgraded: cluster settings" in told, told
    refused = cluster.ctl(two, "set", "failure_limit_burst=3", check=False)
    assert refused.returncode == 1, refused

    cluster.configure(two, {"feature_level": None})
    two.systemctl("reload", "fleetd")
    wait_until(lambda: cluster.ctl(one, "set", "failure_limit_burst=3", check=False).returncode, 10,
               "what is new to work", accept=lambda code: code == 0)
    assert waits_for(cluster, one) == ""

    # Who says that it is older is not let in, and hears why.
    three = next(host for host in cluster.lab.hosts if host not in cluster.hosts)
    cluster.configure(three)
    cluster.install(three)
    three.systemctl("start", "fleetd")
    wait_until(lambda: three.journal("fleetd.service", 50), 15, "three to say why it may not join",
               accept=lambda text: "Cannot join yet" in text and f"fleet {NEWEST_LEVEL} or newer is needed there" in text)
    assert len(cluster.machines(one)) == 2
    cluster.configure(three, {"feature_level": None})
    three.systemctl("reload", "fleetd")
    cluster.hosts.append(three)
    cluster.wait_ready(3)


# --- With the version before -----------------------------------------------------------------------------------------


def check_ledger(cluster: Cluster) -> None:
    """What the clients were told was done is so, on all hosts."""
    units = ledger(cluster.hosts)
    started = {unit for unit, tried in units.items() if tried == ("start", True)}
    destroyed = {unit for unit, tried in units.items() if tried == ("destroy", True)}
    print(f"       {len(units)} units of clients, {len(started)} left of them")
    for host in cluster.hosts:
        stored = cluster.ctl(host, "list-unit-files", "--no-legend", "--fields=unit", "entry-*").stdout.split()
        assert not started - set(stored) and not destroyed & set(stored), host.name
    wait_once_each(cluster.hosts, started, 20)


def start_old(lab: Lab, commit: str, conf: dict[str, str], spare: int = 0) -> tuple[Cluster, dict[str, list[Life]]]:
    """A cluster of the older version, with units."""
    cluster = Cluster(lab, conf=conf, hosts=lab.hosts[:len(lab.hosts) - spare])
    new = cluster.build
    cluster.build = previous_build(commit)
    cluster.start()
    cluster.build = new
    cluster.wait_voters(3)
    one = lab.hosts[0]
    write_service(one, "job@.service")
    cluster.ctl(one, "start", *(f"/root/units/{name}" for name in NAMES))
    return cluster, wait_once_each(cluster.hosts, NAMES, 10)


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_upgrade_under_load(lab: Lab) -> None:
    cluster, running = start_old(lab, BEFORE_LEVELS, CONF)
    old, new = previous_build(BEFORE_LEVELS), cluster.build
    one, two, three = cluster.hosts
    start_clients(cluster)

    switch(cluster, one, new)
    lead_from(cluster, two)  # An old leader, with a new follower.
    check_units(cluster, running)
    lead_from(cluster, one)  # A new leader, with old followers.
    assert "are unavailable until" in waits_for(cluster, one)
    refused = cluster.ctl(one, "set", "failure_limit_burst=3", check=False)
    assert refused.returncode == 1 and "fleet 2.1.0 or newer" in refused.stderr, refused
    switch(cluster, two, new)
    switch(cluster, one, old)  # Somebody thinks better of it.
    lead_from(cluster, one)
    check_units(cluster, running)
    lead_from(cluster, two)
    switch(cluster, one, new)
    lead_from(cluster, two)
    assert f"unavailable until {three.name} (2.0.0) is upgraded" in waits_for(cluster, two)
    lead_from(cluster, three)
    switch(cluster, three, new)
    check_units(cluster, running)

    stop_clients(cluster)
    wait_until(lambda: cluster.ctl(two, "set", "failure_limit_burst=3", check=False).returncode, 20,
               "what is new to work", accept=lambda code: code == 0)
    check_alike(cluster)
    check_ledger(cluster)
    check_units(cluster, running)

    # There is no way back now.
    cluster.install(three, old)
    three.systemctl("restart", "fleetd")
    leader = cluster.wait_leader(other_than=three, deadline_s=20)
    wait_until(lambda: leader.journal("fleetd.service", 200), 20, f"{leader.name} to say that {three.name} is too old",
               accept=lambda text: re.search("feature level 0, and the cluster is at [1-9]", text) is not None)
    check_units(cluster, running)
    switch(cluster, three, new)
    check_units(cluster, running)
    check_alike(cluster)


@lab_test(tier="long", hosts=4, deadline_s=900)
def test_upgrade_of_a_secure_cluster(lab: Lab) -> None:
    """With TLS, from 2.1.0: old and new hosts lead in turn, and what is new waits for the last host."""
    cluster, running = start_old(lab, LEVEL_1, {"agent_ttl": "3s", "voters": "3"})
    new = cluster.build
    start_clients(cluster)
    for host in cluster.hosts:
        switch(cluster, host, new)
        check_units(cluster, running)
    stop_clients(cluster)
    check_ledger(cluster)
    check_alike(cluster)
    # Copies of the data are trusted one by one from now on, and hosts that have one keep it.
    leader = cluster.wait_leader()
    wait_newest_level(cluster, leader)
    cluster.ctl(leader, "set", "host_role=viewer")
    listed = json.loads(cluster.ctl(leader, "list-members", "--output=json").stdout)
    assert sorted(member["data"] for member in listed) == ["kept"] * 4, listed
    check_units(cluster, running)


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_upgrade_from_level_10(lab: Lab) -> None:
    """Both versions lead the mixed cluster. test_private_ports.py has the same upgrade with containers, and its warning."""
    cluster, running = start_old(lab, LEVEL_10, {"agent_ttl": "10s"})
    one, two, three = cluster.hosts
    start_clients(cluster)
    for upgraded in (one, two):
        switch(cluster, upgraded, cluster.build)
        for leader in (three, upgraded):
            lead_from(cluster, leader)
            assert cluster.ctl(one, "set", "private_ports=yes", check=False).returncode == 1
            check_units(cluster, running)
        assert "The features of fleet 2.11.0 are unavailable until" in waits_for(cluster, one)
    switch(cluster, three, cluster.build)
    stop_clients(cluster)
    wait_newest_level(cluster, one)
    assert re.search(r"^private_ports\s+no\b", cluster.ctl(one, "list-settings").stdout, re.MULTILINE)
    check_alike(cluster)
    check_ledger(cluster)
    cluster.ctl(one, "set", "private_ports=yes")
    check_units(cluster, running)


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_upgrade_from_level_12(lab: Lab) -> None:
    """Both versions lead the mixed cluster. An application keeps its ID, and a clone still prunes it."""
    cluster, running = start_old(lab, LEVEL_12, {"agent_ttl": "10s"})
    one, two, three = cluster.hosts
    for name in ("web", "old"):
        one.write(f"/root/shop/deploy/{name}.service", "[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nUpdateWatchSec=100ms\n")
    one.run(["sh", "-ec", "cd /root/shop; git init -q; git add .; git -c user.name=test -c user.email=test@fleet.invalid commit -qm first;"
                          "git clone -q . ../first; git clone -q . ../second; rm ../second/deploy/old.service"])
    cluster.ctl(one, "apply", "/root/first/deploy")
    listing = ("list-applications", "--no-legend", "--fields=name,id")
    applications, web = cluster.ctl(one, *listing).stdout, lives(cluster.hosts, "web.service")
    start_clients(cluster)
    for upgraded in (one, two):
        switch(cluster, upgraded, cluster.build)
        for leader in (three, upgraded):
            lead_from(cluster, leader)
            cluster.ctl(one, "apply", "--prune", "/root/first/deploy")
            check_units(cluster, running)
        assert "The features of fleet 3.1.0 are unavailable until" in waits_for(cluster, one)
    switch(cluster, three, cluster.build)
    stop_clients(cluster)
    wait_newest_level(cluster, one)
    check_alike(cluster)
    check_ledger(cluster)
    cluster.ctl(one, "apply", "--prune", "/root/second/deploy")
    wait_until(lambda: cluster.where_truly("old.service"), 20, "the pruned unit to stop", accept=lambda hosts: not hosts)
    assert cluster.ctl(one, *listing).stdout == applications and lives(cluster.hosts, "web.service") == web
    check_units(cluster, running)


@lab_test(tier="long", hosts=3, deadline_s=300)
def test_a_loaded_unit_is_stopped_among_two_versions(lab: Lab) -> None:
    """It was started by something else. An older leader cannot have it stopped, which is said; an older host does stop it."""
    cluster, running = start_old(lab, LEVEL_1, {"agent_ttl": "3s"})
    one, two, _ = cluster.hosts
    idle, busy = (write_service(one, f"{name}.service", {"MachineID": two.name}) for name in ("idle", "busy"))
    cluster.ctl(one, "load", idle, busy)
    two.systemctl("start", "busy")
    switch(cluster, one, cluster.build)

    lead_from(cluster, two)
    assert "Unit idle.service loaded on " in cluster.ctl(one, "stop", "idle").stdout
    refused = cluster.ctl(one, "stop", "busy", check=False)
    assert refused.returncode == 1 and "the leader's fleetd is too old to stop it" in refused.stderr, refused
    lead_from(cluster, one)
    cluster.ctl(one, "stop", "busy")
    assert not two.is_active("busy")
    check_alike(cluster)
    check_units(cluster, running)


@lab_test(tier="long", hosts=3, deadline_s=300)
def test_unit_files_among_two_versions(lab: Lab) -> None:
    """Templates come where both the leader and the host know of them, and stay under an older leader. Long lines wait."""
    cluster, running = start_old(lab, LEVEL_1, {"agent_ttl": "3s"})
    one, two, three = cluster.hosts
    switch(cluster, one, cluster.build)
    switch(cluster, two, cluster.build)
    one.write("/root/units/alert@.service", "[Service]\nType=oneshot\nExecStart=/usr/bin/touch /run/alert-%i\n")
    one.write("/root/units/long.service", f"[Service]\nExecStart=/bin/true {3000 * 'x'}\n")
    cluster.ctl(one, "submit", "/root/units/alert@.service")
    lead_from(cluster, one)
    for host in (two, three):
        one.write(f"/root/units/{host.name}.service", "[Unit]\nOnFailure=alert@%N.service\n[Service]\nExecStart=/bin/sleep infinity\n"
                  f"[X-Fleet]\nMachineID={host.name}\n")
        cluster.ctl(one, "start", f"/root/units/{host.name}.service")
        assert host.run(["test", "-e", "/run/systemd/system/alert@.service"], check=False).returncode == (host is three)
    refused = cluster.ctl(one, "submit", "/root/units/long.service", check=False)
    assert refused.returncode == 1 and "waits until all hosts of the cluster run fleet 2.2.0" in refused.stderr, refused

    lead_from(cluster, three)
    two.run(["systemctl", "kill", "-s", "KILL", f"{two.name}.service"])
    wait_until(lambda: two.run(["test", "-e", f"/run/alert-{two.name}"], check=False).returncode, 10, "the alert",
               accept=lambda code: code == 0)
    assert cluster.ctl(one, "submit", "/root/units/long.service", check=False).returncode == 1
    check_alike(cluster)

    switch(cluster, three, cluster.build)
    wait_until(lambda: cluster.ctl(one, "submit", "/root/units/long.service", check=False).returncode, 10, "long lines to be taken",
               accept=lambda code: code == 0)
    assert three.run(["test", "-e", "/run/systemd/system/alert@.service"], check=False).returncode == 0
    check_alike(cluster)
    check_units(cluster, running)


@lab_test(tier="long", hosts=3, deadline_s=600)
def test_the_role_scheduler_among_two_versions(lab: Lab) -> None:
    """It is refused with the reason whichever version leads, until the last machine is upgraded."""
    cluster, running = start_old(lab, LEVEL_6, {"agent_ttl": "3s"})
    one, two, three = cluster.hosts
    issue = ["client-cert", "packer", "--role=scheduler", "--file=-"]
    switch(cluster, one, cluster.build)
    for leader in (two, one):
        lead_from(cluster, leader)
        refused = cluster.ctl(one, *issue, check=False)
        assert refused.returncode == 1 and "the role scheduler" in refused.stderr and "2.7.0" in refused.stderr, refused
    switch(cluster, two, cluster.build)
    switch(cluster, three, cluster.build)
    wait_until(lambda: cluster.ctl(one, *issue, check=False).returncode, 20, "the role to be accepted", accept=lambda code: code == 0)
    check_alike(cluster)
    check_units(cluster, running)


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_jobs_under_a_leader_without_jobs(lab: Lab) -> None:
    cluster, _ = start_old(lab, LEVEL_1, {"agent_ttl": "10s", "voters": "3"})
    leader = cluster.wait_leader()
    first, second = cluster.others_of(leader)
    second.write("/root/early.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo x >>/root/early'\n"
                 f"[X-Fleet]\nRunOnce=yes\nMachineID={second.machine_id}\n")
    cluster.ctl(second, "start", "/root/early.service")

    switch(cluster, first, cluster.build)
    assert cluster.wait_leader() is leader
    refused = cluster.ctl(first, "run", "--wait", "true", check=False)
    assert refused.returncode == 125 and "waits until all hosts of the cluster run fleet 2.6.0" in refused.stderr, refused
    for verb in ("list-runs", "list-timers", "list-rollouts", "list-services"):
        refused = cluster.ctl(first, verb, check=False)
        assert refused.returncode == 1 and "the leader runs an older version of fleet" in refused.stderr, refused

    for host in (second, leader):
        switch(cluster, host, cluster.build)
    runs = wait_until(lambda: cluster.ctl(first, "list-runs", "--no-legend", "--fields=result", "early").stdout, 60,
                      "the job to have a result", accept=lambda text: text.strip() not in ("", "waiting", "unknown"))
    assert (runs, second.read("/root/early")) == ("succeeded\n", "x\n"), cluster.ctl(first, "list-runs").stdout


@lab_test(tier="long", hosts=1, spare=0, conf={"feature_level": "11"})
def test_only_pipes_work_before_the_level_of_streams(cluster: Cluster) -> None:
    [host] = cluster.hosts
    cluster.ctl(host, "start", write_service(host, "old.service", {"Announce": "80"}))
    for words in ("exec old true", "port-forward old 80"):
        done = shell(host, f"fleetctl {words}")
        assert done.returncode != 0 and "need fleet 3.0.0" in done.stderr, done
    running = begin(host, "--pipe", "sh", "-c", "echo begun; cat")
    cluster.configure(host, {"feature_level": None})
    host.systemctl("reload", "fleetd")
    wait_until(lambda: cluster.ctl(host, "exec", "old", "true"), 30, "the new level")
    assert running.communicate("still\n", timeout=30)[0] == "still\n" and running.returncode == 0
