# SPDX-License-Identifier: Apache-2.0
"""Each process that fleet starts for a unit has the unit's user and sandbox, or none of its settings. And only the unit's
own socket counts as its listener."""

from __future__ import annotations

import re
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from fleet import TOP, Cluster
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "applications"
SHARED = True
NEEDS = Needs(hosts=2, deadline_s=120)
UNITS = "/etc/systemd/system"


class Kind(NamedTuple):
    has: str  # "unit": the unit's sandbox. "limits": none of its settings, and few privileges. "root": all privileges.
    sources: tuple[str, ...]  # A file for each place that gives systemd such a command, or starts such a service.
    service: str = ""  # The name or prefix of its service, if it has none of the unit's settings.
    capabilities: int = 0
    writes_etc: bool = False


# The names are those of docs/design/parties.md.
KINDS = {
    "`ExecPrepare=`": Kind("unit", ("fleetd/agent/prepare/command.c", "fleetd/agent/prepare/helper_unit.c")),
    "the health checker": Kind("unit", ("fleetd/agent/health/step.c",) * 2),
    # test_outage.py runs them.
    "the start checks of a container": Kind("root", (*["fleetd/agent/containers/checks.c"] * 2,
                                                     "programs/health/start_checks.c")),
    "the surge copy": Kind("unit", ("fleetd/agent/ports/surge.c",)),
    "the recorder": Kind("limits", ("fleetd/agent/files/dropin.c",), "fleet-job-done-"),
    "the gate": Kind("limits", ("fleetd/agent/jobs/run_update.c",), "fleetd-gate-"),
    "the relay": Kind("limits", ("data/fleet-pipe@.service",), "fleet-pipe@"),
    "the guard of a pipe": Kind("limits", ("data/fleet-pipe-once@.service",), "fleet-pipe-once@"),
    "the guard of a state directory": Kind("limits", ("data/fleet-state@.service",), "fleet-state@"),
    # test_mirror_data.py shows its sandbox.
    "the watcher of mirrored data": Kind("limits", ("data/watch-fleet-state@.service",)),
    "`fleet-clean`": Kind("limits", ("fleetd/worker/queries/unit_state.c", "fleetd/worker/queries/unit_actions.c"),
                          "fleetd-clean-", capabilities=1 << 19 | 0b1010, writes_etc=True),
    # test_shared_database.py runs it.
    "the deletion of replaced data": Kind("root", ("fleetd/worker/queries/unit_state.c",)),
    "a query": Kind("root", ("fleetd/worker/queries/podman_state.c", "fleetd/worker/usage/disks.c"), "fleetd-ask-podman-"),
    # test_streams.py and test_container_exec.py show that its command has the unit's sandbox. Podman and the runtime are
    # root's, as is the "podman run" whose variables they get.
    "`fleet-stream`": Kind("root", ("data/fleet-stream@.service", "programs/stream/exec.c",
                                    "programs/stream/container.c")),
    # test_moves.py shows the sandbox of its rsync.
    "`fleet-move`": Kind("root", (*["fleetd/worker/move/query.c"] * 2, "fleetd/worker/move/launcher.c",
                                  "transfer/jail.c", *["transfer/programs.c"] * 3, "transfer/trees/local_copy.c")),
    # test_containers.py runs these. The placeholder of a job has a command, too, but a condition that is never met.
    "the guard of a volume": Kind("root", ("fleetd/agent/prepare/state_check.c",)),
    "a command before a container's start or stop": Kind("root", ("fleetd/agent/containers/amend.c",) * 2),
    "a task of Podman": Kind("root", tuple(f"fleetd/agent/containers/{name}.c"
                                           for name in ("cleanup", "commands", "commands", "generator", "name", "task"))),
}
NO_PROCESS_OF_A_UNIT = ("transfer/data.c",  # Its caller chooses the command, and is root.
                        "fleetd/agent/jobs/placeholder.c", "programs/health/probe.c", *("programs/health/checker.c",) * 2,
                        "fleetd/machine/podman_version.c", "programs/health/signal_trial.c")
STARTS = re.compile(r'_add\w*\([^;]*"Service",\s+"Exec(Start|Stop|Reload|Condition)'
                    r'|("|\\n)Exec(Start|Stop|Reload|Condition)\w*=[^ "]|"StartTransientUnit"'
                    r'|= helper_start\(|struct unit_order \w+ = \{[^}]*\.command'
                    r'|\b(v?fork|uv_spawn|posix_spawnp?|popen|system)\((?!\d\))')

# Prints what the kernel knows of its process.
PROBE = r"""#!/bin/sh
test $# = 0 || exec >/run/seen/$1
grep -E '^(Uid|Gid|Groups|Cap...|NoNewPrivs|Seccomp|Umask):' /proc/self/status
echo "Variable: $OF_THE_UNIT"
echo "Etc: $(test -w /etc && echo writable)"
echo "Network: $(grep -c : /proc/self/net/dev)"
echo "Mounts: $(cut -d ' ' -f 5,6 /proc/self/mountinfo | cut -d , -f 1 |
    grep -v '^/run/\(credentials\|systemd\|box\)' | sort -u | xargs)"
"""
SERVER = """
import os, socket, sys, time
while os.path.exists("/run/hold"):
    time.sleep(0.05)
server = socket.create_server(("", int(os.environ["PORT"])))
while True:
    server.accept()[0].close()
"""
SERVES = "ExecStart=/usr/bin/python3 -S /usr/local/bin/server.py"
SURGES = ["Announce=8080", "DynamicPort=yes", "UpdateOrder=start-first"]


def set_up(cluster: Cluster) -> Host:
    """Returns the host that gets all units."""
    for host in cluster.hosts:
        host.write("/usr/local/bin/probe", PROBE, 0o755)
        host.write("/usr/local/bin/server.py", SERVER)
        host.run(["sh", "-c", "rm -rf /run/seen /run/hold; mkdir -m 777 /run/seen"])
    cluster.ctl(cluster.hosts[0], "cordon", cluster.hosts[1].name)
    return cluster.hosts[0]


def apply(cluster: Cluster, name: str, service: list[str], xfleet: list[str], *options: str) -> subprocess.CompletedProcess[str]:
    host = cluster.hosts[0]
    host.write(f"/root/{name}", "\n".join(["[Service]", *service, "[X-Fleet]", "UpdateWatchSec=100ms", *xfleet, ""]))
    return cluster.ctl(host, "apply", *options, f"/root/{name}", check=False, timeout=90)


def succeeds(result: subprocess.CompletedProcess[str]) -> None:
    assert result.returncode == 0, result


def fails(result: subprocess.CompletedProcess[str], *texts: str) -> None:
    assert result.returncode == 1 and all(text in result.stdout + result.stderr for text in texts), result


def seen(host: Host, name: str) -> dict[str, str]:
    text = wait_until(lambda: host.run(["cat", f"/run/seen/{name}"], check=False).stdout, 30, f"the probe of {name}",
                      accept=lambda text: "Mounts: " in text and text.endswith("\n"))
    return {key: " ".join(value.split()) for key, _, value in (line.partition(":") for line in text.splitlines())}


@contextmanager
def dropins(host: Host, files: dict[str, str]) -> Iterator[None]:
    for path, text in files.items():
        host.write(path, text)
    try:
        yield
    finally:
        host.run(["rm", "-rf", *{path.rsplit("/", 1)[0] for path in files}])


@lab_test(tier="ci")
def test_each_kind_of_process_has_its_row(cluster: Cluster) -> None:
    """If this fails, decide the new process's sandbox in fleetd/agent/sandbox.c, and add it to KINDS and to both pages."""
    found = Counter(str(path.relative_to(TOP)) for path in TOP.glob("data/*@.service"))
    for path in (path for directory in ("fleetd", "programs", "transfer") for path in TOP.glob(f"{directory}/**/*.c")):
        code = re.sub(r'(?<![\w"/])/\*.*?\*/', "", path.read_text(), flags=re.S)
        found[str(path.relative_to(TOP))] += len(STARTS.findall(code))
    listed = Counter([*NO_PROCESS_OF_A_UNIT, *(source for kind in KINDS.values() for source in kind.sources)])
    assert +found == listed, (found - listed, listed - found)
    for page in ("docs/design/parties.md", "tests/promises.md"):
        assert not [name for name in KINDS if f"\n| {name}" not in (TOP / page).read_text()], page


@lab_test(tier="ci")
def test_processes_with_the_units_settings_have_its_sandbox(cluster: Cluster) -> None:
    """The host's drop-ins have the user and a part of the sandbox, and are there before the first start."""
    host = set_up(cluster)
    service = ["CapabilityBoundingSet=CAP_NET_BIND_SERVICE", "AmbientCapabilities=CAP_NET_BIND_SERVICE", "ProtectSystem=strict",
               "ReadWritePaths=/run/seen", "StateDirectory=box", "RuntimeDirectory=box", "Environment=OF_THE_UNIT=%p",
               "ExecStartPre=/usr/local/bin/probe start-%n-${PORT}", SERVES]
    xfleet = [*SURGES, "Replicas=1", "Sticky=no", "ExecPrepare=/usr/local/bin/probe prepare",
              "ExecHealthCheck=/usr/local/bin/probe health"]
    with dropins(host, {f"{UNITS}/my-box@1.service.d/user.conf": "[Service]\n# a comment \\\nUser=daemon\n",
                        f"{UNITS}/my-box@.service.d/tmp.conf": "[Service]\nPrivateTmp=yes\nExecStartPost=/bin/true\n",
                        "/usr/lib/systemd/system/my-box@.service.d/user.conf": "[Service]\nUser=nobody\n",
                        "/run/systemd/system/my-.service.d/20-mask.conf": "[Service]\nUMask=0027\nProtectHome=yes\n",
                        f"{UNITS}/service.d/10-all.conf": "[Service]\nUMask=0002\n"}):
        succeeds(apply(cluster, "my-box@.service", service, xfleet))
        [first] = host.run(["sh", "-c", "cd /run/seen; ls start-*"]).stdout.split()
        own = seen(host, first)
        assert (own["Uid"], own["Umask"], own["Etc"], own["Variable"]) == ("1 1 1 1", "0027", "", "my-box"), own
        assert seen(host, "prepare") == own, (seen(host, "prepare"), own)

        host.run(["sh", "-c", "rm /run/seen/*"])
        host.systemctl("set-property", "my-box@1.service", "IPAddressDeny=192.0.2.1")
        denies = "ExecPrepare=/bin/sh -c 'systemctl show -p IPAddressDeny -p Slice fleetd-prepare-%n >/run/seen/limits'"
        succeeds(apply(cluster, "my-box@.service", [*service, "Environment=V=2"], [*xfleet, denies]))
        [surge] = set(host.run(["sh", "-c", "cd /run/seen; ls start-*"]).stdout.split()) - {first}
        names = {"`ExecPrepare=`": "prepare", "the health checker": "health", "the surge copy": surge}
        for name in (name for name, kind in KINDS.items() if kind.has == "unit"):
            assert seen(host, names[name]) == own, (name, seen(host, names[name]), own)
        assert host.read("/run/seen/limits") == host.systemctl("show", "-p", "IPAddressDeny", "-p", "Slice", "my-box@1").stdout
        assert host.run(["stat", "-c", "%U", "/var/lib/box", "/run/box"]).stdout.split() == ["daemon", "daemon"]
        cluster.ctl(host, "destroy", "my-box@.service", "my-box@1.service")
    wait_until(lambda: host.run(["ls", "/run/systemd/system", "/run"]).stdout, 20, "the temporary services to go",
               accept=lambda names: not re.search(r"fleetd-(prepare|surge)|box\.(prepare|surge)", names))


@lab_test(tier="long")
def test_the_other_processes_have_none_of_the_units_settings(cluster: Cluster) -> None:
    """Each of their services runs the probe first. The second host is only asked for a state directory."""
    host, asked = set_up(cluster), cluster.hosts[1]
    others = {name: kind for name, kind in KINDS.items() if kind.service}
    probes = {f"{UNITS}/{kind.service}.service.d/probe.conf":
              "[Service]\nExecStartPre=/usr/local/bin/probe\nKillSignal=SIGCONT\n"
              f"StandardOutput=append:/run/seen/{kind.service}\n"
              for kind in others.values()}
    settings = ["User=daemon", "Environment=OF_THE_UNIT=yes", "AmbientCapabilities=CAP_NET_RAW", "InaccessiblePaths=/srv"]
    with dropins(host, probes), dropins(asked, probes):
        host.systemctl("daemon-reload")
        cluster.ctl(host, "run", "--pipe", *(f"--property={line}" for line in settings), "true", input="")
        host.write("/root/tick/tick.timer", "[Timer]\nOnCalendar=yearly\n[X-Fleet]\nUpdateWatchSec=100ms\n")
        for number in (1, 2):
            lines = ["[Service]", "Type=oneshot", *settings, f"ExecStart=/bin/echo {number}"]
            host.write("/root/tick/tick.service", "\n".join(lines) + "\n")
            cluster.ctl(host, "apply", "/root/tick")
        asked.run(["install", "-d", "-m", "700", "-o", "nobody", "/var/lib/closed"])
        succeeds(apply(cluster, "db.service", [*settings, "StateDirectory=closed/db", "ExecStart=/bin/sleep infinity"],
                       ["Sticky=yes"]))
        wait_until(lambda: host.run(["curl", "-s", "--unix-socket", "/run/fleet.sock", "http://fleet/fleet/v1/homes"]).stdout, 15,
                   "the cluster to expect the directory", accept=lambda homes: "closed/db" in homes)
        cluster.ctl(host, "restart", "db")
        cluster.ctl(host, "stop", "db")
        cluster.ctl(host, "uncordon", asked.name)
        fails(cluster.ctl(host, "move", "db", asked.name, "--copied", check=False), "lacks the state")
        cluster.ctl(host, "destroy", "db.service", "tick.timer", "tick.service")
        cluster.ctl(host, "clean", "--what=state", "db")
        for name, kind in others.items():
            has = seen(asked if name == "a query" else host, kind.service)
            assert (has["Uid"], has["Variable"], int(has["CapAmb"], 16)) == ("0 0 0 0", "", 0), (name, has)
            assert "/srv" not in has["Mounts"].split(), (name, has)
            if kind.has == "limits":
                assert (int(has["CapBnd"], 16), has["NoNewPrivs"], has["Seccomp"], bool(has["Etc"])) == \
                    (kind.capabilities, "1", "2", kind.writes_etc), (name, has)


@lab_test(tier="long")
def test_only_a_plus_lifts_the_sandbox(cluster: Cluster) -> None:
    """The first command makes the root directory, and needs the network, which systemd's own + would not give it."""
    host = set_up(cluster)
    service = ["CapabilityBoundingSet=", "ProtectSystem=strict", "PrivateNetwork=yes", "RootDirectory=/srv/jail",
               "BindReadOnlyPaths=/usr", "BindPaths=/run/seen", "MountAPIVFS=yes", "ExecStartPre=/usr/local/bin/probe own",
               "ExecStart=/bin/sleep infinity"]
    jail = "ExecPrepare=+/bin/sh -c 'mkdir -p /srv/jail/etc; for d in bin lib lib64; do ln -sfn usr/$$d /srv/jail/$$d; done'"
    commands = [jail, "ExecPrepare=/usr/local/bin/probe inside", "ExecPrepare=+/usr/local/bin/probe outside",
                "ExecPrepare=+/bin/true ; /usr/local/bin/probe behind"]
    succeeds(apply(cluster, "jail.service", service, commands))
    host.run(["/usr/local/bin/probe", "host"])
    assert seen(host, "inside") == seen(host, "behind") == seen(host, "own"), (seen(host, "inside"), seen(host, "own"))
    assert int(seen(host, "own")["CapEff"], 16) == 0 and int(seen(host, "outside")["CapEff"], 16) != 0
    assert seen(host, "outside")["Network"] == seen(host, "host")["Network"] != seen(host, "own")["Network"]
    pid = host.main_pid("jail.service")
    fails(apply(cluster, "jail.service", service, ["ExecPrepare=/bin/touch /etc/by-prepare"]),
          "Read-only", "a + before the command")
    assert host.main_pid("jail.service") == pid
    cluster.ctl(host, "destroy", "jail.service")


@lab_test(tier="long")
def test_a_dynamic_user_keeps_its_directories(cluster: Cluster) -> None:
    host = set_up(cluster)
    service = ["StateDirectory=dyn", "LogsDirectory=dyn", "RuntimeDirectory=dyn", "ReadWritePaths=/run/seen %t/dyn",
               "ExecStartPre=/usr/local/bin/probe own", "ExecStartPre=/bin/touch /run/dyn/socket",
               "ExecStart=/bin/sleep infinity"]
    writes = "ExecPrepare=/bin/sh -c 'touch $$STATE_DIRECTORY/a $$LOGS_DIRECTORY/a $$RUNTIME_DIRECTORY/a; probe prepare; exit %d'"
    with dropins(host, {f"{UNITS}/dyn.service.d/user.conf": "[Service]\nDynamicUser=yes\n"}):
        succeeds(apply(cluster, "dyn.service", service, [writes % 0]))
        host.run(["rm", "/run/seen/prepare"])
        fails(apply(cluster, "dyn.service", service, [writes % 3]), "exit status 3")
        uid = seen(host, "own")["Uid"]
        assert seen(host, "prepare")["Uid"] == uid != "0 0 0 0"
        owners = host.run(["stat", "-L", "-c", "%u", "/var/lib/dyn/a", "/var/log/dyn/a", "/run/dyn/socket"]).stdout
        assert set(owners.split()) == set(uid.split())
        cluster.ctl(host, "destroy", "dyn.service")


@lab_test(tier="long")
def test_a_dropin_that_fleet_cannot_follow_fails_the_preparation(cluster: Cluster) -> None:
    host = set_up(cluster)
    link = f"{UNITS}/hidden.service.d/user.conf"
    with dropins(host, {"/tmp/private/user.conf": "[Service]\nUser=daemon\n", link: "",
                        f"{UNITS}/early.service.d/root.conf": "[Service]\nPermissionsStartOnly=yes\n"}):
        host.run(["ln", "-sf", "/tmp/private/user.conf", link])
        fails(apply(cluster, "hidden.service", [SERVES], [*SURGES, "ExecPrepare=/usr/local/bin/probe ran"]),
              f"cannot read {link}")
        fails(apply(cluster, "early.service", ["User=daemon", SERVES], [*SURGES, "ExecHealthCheck=/usr/local/bin/probe ran"]),
              "PermissionsStartOnly=yes")
        assert host.run(["ls", "/run/seen"]).stdout == ""
        cluster.ctl(host, "destroy", "hidden.service", "early.service")


@contextmanager
def stranger(host: Host, service: str, user: str) -> Iterator[None]:
    """Another service listens on the port of this one, which is slow to start."""
    variables = wait_until(lambda: host.show(service, "Environment"), 30, f"the port of {service}",
                           accept=lambda text: "PORT=" in text)
    port = re.findall(r"\bPORT=(\d+)", variables)[-1]
    host.run(["systemd-run", "-q", "--collect", "--unit=stranger", f"--uid={user}", f"--setenv=PORT={port}", "-p",
              "TemporaryFileSystem=/run", "/usr/bin/python3", "-S", "/usr/local/bin/server.py"])
    try:
        yield
    finally:
        host.systemctl("stop", "stranger")


@lab_test(tier="long")
def test_a_strangers_socket_is_not_the_surge_copys(cluster: Cluster) -> None:
    """Not even with the same user."""
    host = set_up(cluster)
    succeeds(apply(cluster, "slow.service", ["User=nobody", SERVES], SURGES))
    wait_until(lambda: host.run(["ss", "-Hltnp"]).stdout, 20, "the service to listen", accept=lambda text: "python3" in text)
    pid = host.main_pid("slow.service")
    host.write("/run/hold", "")
    succeeds(apply(cluster, "slow.service", ["User=nobody", SERVES, "Environment=V=2"], SURGES, "--no-block"))
    with stranger(host, "fleetd-surge-slow.service", "nobody"):
        wait_until(lambda: host.journal("fleetd"), 20, "the refusal",
                   accept=lambda text: "outside of the new copy listens" in text)
    assert host.main_pid("slow.service") == pid
    cluster.ctl(host, "destroy", "slow.service")


@lab_test(tier="long")
def test_a_strangers_socket_passes_no_health_check(cluster: Cluster) -> None:
    """The last checker cannot ask the kernel for control groups, so the user decides."""
    host = set_up(cluster)
    check = ["Announce=8080", "DynamicPort=yes", "HealthCheck=tcp://localhost:${PORT}"]
    for unit, user, option in (("open.service", "nobody", "Delegate=yes"), ("plain.service", "root", ""),
                               ("closed.service", "daemon", "RestrictAddressFamilies=AF_UNIX AF_INET")):
        host.write("/run/hold", "")
        succeeds(apply(cluster, unit, ["User=nobody", option, SERVES], check, "--no-block"))
        with stranger(host, unit, user):
            wait_until(lambda: host.journal(unit), 20, "the refusal",
                       accept=lambda text: "outside of the service listens" in text)
            assert host.show(unit, "ActiveState") == "activating"
        host.run(["rm", "/run/hold"])
        cluster.wait_active(unit)
        cluster.ctl(host, "destroy", unit)


@lab_test(tier="long")
def test_a_socket_unit_passes_the_health_check_of_its_service(cluster: Cluster) -> None:
    host = set_up(cluster)
    host.write("/root/early/early.socket", "[Socket]\nListenStream=7001\n")
    host.write("/root/early/early.service", "[Service]\nUser=nobody\nExecStart=/bin/sleep infinity\n"
                                            "[X-Fleet]\nHealthCheck=tcp://localhost:7001\n")
    cluster.ctl(host, "apply", "/root/early")
    host.systemctl("start", "early.service")
    cluster.ctl(host, "destroy", "early.socket", "early.service")
