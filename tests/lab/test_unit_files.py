# SPDX-License-Identifier: Apache-2.0
"""The files that units name below %Y/ reach their machines unchanged, and follow the revisions."""

from __future__ import annotations

import subprocess
from collections.abc import Mapping

from fleet import Cluster
from lab import Host, wait_until
from testing import Needs, lab_test
from witness import lives

TOPIC = "applications"
SHARED = True
NEEDS = Needs(hosts=2)
TREES = "/var/lib/fleet-files"
QUICK = "[X-Fleet]\nUpdateWatchSec=200ms\n"
ODD_NAME = "conf/l'été \"1\" 50%"

# Logs its configuration when it starts, and again when it stops.
WEB = """[Service]
DynamicUser=yes
EnvironmentFile=%Y/my web.env
ExecStart=%Y/bin/web %Y/conf
ExecStop=/bin/sh -c 'sleep 0.2; echo "stop $$(cat %Y/conf/version)"'
"""
PROGRAM = '#!/bin/sh\necho "start $(cat "$1/version") $WORD"\nexec sleep infinity\n'


def write(cluster: Cluster, directory: str, files: Mapping[str, str]) -> str:
    """As with the umask 077."""
    for name, text in files.items():
        cluster.hosts[0].write(f"/root/{directory}/{name}", text, 0o700 if text.startswith("#!") else 0o600)
    return f"/root/{directory}"


def ctl(cluster: Cluster, *words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    return cluster.ctl(cluster.hosts[0], *words, check=check)


def trees(host: Host) -> list[str]:
    return host.run(["ls", TREES]).stdout.split()


def wait_logged(cluster: Cluster, tag: str, *lines: str) -> None:
    """By the identifier, because journald may not find the unit of a process that has ended."""
    def logged() -> list[str]:
        return sorted(line for host in cluster.hosts
                      for line in host.run(["journalctl", "-q", "-o", "cat", "-t", tag]).stdout.splitlines())

    wait_until(logged, 20, f"{tag} to log {lines}", accept=lambda found: found == sorted(lines))


def remove(cluster: Cluster, *units: str) -> None:
    ctl(cluster, "destroy", *units)
    for host in cluster.hosts:
        wait_until(lambda host=host: trees(host), 15, f"the files to leave {host.name}", accept=lambda left: not left)


@lab_test(tier="slow")
def test_a_changed_file_is_a_rollout(cluster: Cluster) -> None:
    one, two = cluster.hosts
    path = write(cluster, "web", {"web@.service": f"{WEB}SyslogIdentifier=web\n{QUICK}Replicas=2\n", "bin/web": PROGRAM,
                                  "my web.env": "WORD=hi", "conf/version": "1", ODD_NAME: "a \r\nb"})
    one.run(["sh", "-c", f"head -c 300000 /dev/urandom >{path}/conf/binary && mkdir {path}/conf/empty"])
    ctl(cluster, "apply", path)
    wait_logged(cluster, "web", "start 1 hi", "start 1 hi")
    summary = "cd $0 && find conf -type f -exec sha256sum {} + -o -print | sort"
    [tree] = trees(two)
    assert two.run(["sh", "-c", summary, f"{TREES}/{tree}"]).stdout == one.run(["sh", "-c", summary, path]).stdout
    assert set(two.run(["find", f"{TREES}/{tree}", "-printf", "%m %u\n"]).stdout.splitlines()) == {"644 root", "755 root"}

    # Neither times nor a restart of fleetd are a change.
    before = lives(cluster.hosts, "web@*")
    one.run(["find", path, "-exec", "touch", "{}", "+"])
    two.systemctl("restart", "fleetd")
    ctl(cluster, "apply", path)
    assert lives(cluster.hosts, "web@*") == before

    write(cluster, "web", {"conf/version": "2"})
    shown = ctl(cluster, "diff", path, check=False).stdout
    assert "+++ %Y/conf/version" in shown and "would be restarted (2 replicas)" in shown, shown
    ctl(cluster, "apply", path)
    wait_logged(cluster, "web", *["start 1 hi", "stop 1", "start 2 hi"] * 2)
    wait_until(lambda: trees(two), 15, "the old files to go", accept=lambda left: len(left) == 1 and left != [tree])
    ctl(cluster, "rollback", "web@")
    wait_logged(cluster, "web", *["start 1 hi", "stop 1", "start 2 hi", "stop 2", "start 1 hi"] * 2)
    remove(cluster, "web@.service")


@lab_test(tier="long")
def test_the_same_directory_works_without_fleet(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    for name, text in {"plain.service": f"{WEB}SyslogIdentifier=plain\n", "bin/web": PROGRAM, "my web.env": "WORD=hi",
                       "conf/version": "1"}.items():
        one.write(f"/srv/plain/{name}", text, 0o755 if name == "bin/web" else 0o644)
    one.run(["chmod", "-R", "a+rX", "/srv/plain"])
    one.systemctl("link", "/srv/plain/plain.service")
    one.systemctl("start", "plain.service")
    wait_logged(cluster, "plain", "start 1 hi")
    one.systemctl("disable", "--now", "plain.service")


@lab_test(tier="long")
def test_jobs_timers_and_handlers(cluster: Cluster) -> None:
    oneshot = "[Service]\nType=oneshot\nSyslogIdentifier=tasks\nExecStart=%Y/{}\n"
    path = write(cluster, "tasks", {
        "migrate.service": oneshot.format("migrate") + "[X-Fleet]\nRunOnce=yes\n", "migrate": "#!/bin/sh\necho migrate 1\n",
        "tick.service": oneshot.format("tick"), "tick": "#!/bin/sh\necho tick\n",
        "tick.timer": f"[Timer]\nOnActiveSec=10ms\nAccuracySec=1ms\n{QUICK}",
        "hello@.service": oneshot.format("hello %i"), "hello": "#!/bin/sh\necho hello $1\n",
        "main.service": "[Unit]\nRequires=hello@x.service\nAfter=hello@x.service\n"
                        f"[Service]\nExecStart=/bin/sleep infinity\n{QUICK}",
    })
    ctl(cluster, "apply", path)
    wait_logged(cluster, "tasks", "migrate 1", "tick", "hello x")
    ctl(cluster, "apply", path)
    write(cluster, "tasks", {"migrate": "#!/bin/sh\necho migrate 2\n", "hello": "#!/bin/sh\necho hi $1\n"})
    ctl(cluster, "apply", path)
    ctl(cluster, "restart", "main.service")
    wait_logged(cluster, "tasks", "migrate 1", "tick", "hello x", "migrate 2", "hi x")
    remove(cluster, "migrate.service", "tick.*", "main.service", "hello@.service")


@lab_test(tier="long")
def test_a_full_disk_stops_nothing(cluster: Cluster) -> None:
    two = cluster.hosts[1]
    two.run(["mount", "-t", "tmpfs", "-o", "size=256k,mode=755", "small", TREES])
    two.systemctl("restart", "fleetd")
    unit = f"[Service]\nExecStart=/usr/bin/tail -f %Y/data\n{QUICK}MachineID={two.machine_id}\n"
    path = write(cluster, "full", {"full.service": unit, "data": "x"})
    ctl(cluster, "apply", path)
    before = lives(cluster.hosts, "full.service")
    write(cluster, "full", {"data": "x\n" * 200000})
    result = ctl(cluster, "apply", path, check=False)
    assert result.returncode == 1 and "No space left on device" in result.stdout + result.stderr, result
    assert lives(cluster.hosts, "full.service") == before and len(trees(two)) == 1
    remove(cluster, "full.service")
    two.run(["umount", TREES])
    two.systemctl("restart", "fleetd")


@lab_test(tier="long")
def test_files_return_after_a_reboot_and_a_deletion(cluster: Cluster) -> None:
    two = cluster.hosts[1]
    path = write(cluster, "back", {"back.service": f"{WEB}SyslogIdentifier=back\n{QUICK}MachineID={two.machine_id}\n",
                                   "bin/web": PROGRAM, "my web.env": "WORD=hi", "conf/version": "1"})
    ctl(cluster, "apply", path)
    wait_logged(cluster, "back", "start 1 hi")
    two.run(["rm", "-r", f"{TREES}/{trees(two)[0]}"])
    ctl(cluster, "restart", "back.service")
    wait_logged(cluster, "back", "start 1 hi", "stop 1", "start 1 hi")

    # The unit file alone is enough for the files that the cluster has.
    copy = write(cluster, "copy", {"back.service": ctl(cluster, "cat", "back.service").stdout})
    assert ctl(cluster, "diff", copy).stdout == ""
    two.power_cut()
    two.boot()
    wait_until(lambda: two.is_active("back.service"), 30, "back.service to run again")
    remove(cluster, "back.service")


@lab_test(tier="long")
def test_the_old_files_of_a_failure_handler_are_removed(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    one.write("/root/handled/handled.service", "[Unit]\nOnFailure=note@%n.service\n[Service]\nExecStart=/bin/sleep infinity\n"
                                               f"[X-Fleet]\nUpdateWatchSec=100ms\nMachineID={one.machine_id}\n")
    one.write("/root/handled/note@.service", "[Service]\nType=oneshot\nExecStart=/bin/cp %Y/handler-note /run/noted\n")

    def kept() -> list[str]:
        return sorted(one.run(["sh", "-c", "cat /var/lib/fleet-files/*/handler-note"], check=False).stdout.split())
    for revision in range(1, 5):
        one.write("/root/handled/handler-note", f"{revision}\n")
        cluster.ctl(one, "apply", "/root/handled")
        wait_until(lambda: str(revision) in kept(), 20, "the new file")
    wait_until(kept, 20, "the old files to go", accept=lambda notes: notes == ["3", "4"])
    one.systemctl("kill", "--signal=KILL", "handled.service")
    wait_until(lambda: one.run(["cat", "/run/noted"], check=False).stdout == "4\n", 20, "the handler")
    cluster.ctl(one, "destroy", "handled.service", "note@.service")


@lab_test(tier="long")
def test_mistakes_in_files_show_before_anything_changes(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    one.write("/root/odd/odd.service", "[Service]\nEnvironmentFile=%Y/env\nExecStart=%Y/run %Y/key\n"
                                       "[X-Fleet]\nAnnounce=80\nDynamicPort=yes\n")
    one.write("/root/odd/env", "A=b\nPORT=8080\n")
    one.write("/root/odd/key", "-----BEGIN EC PRIVATE KEY-----\n")
    one.run(["sh", "-c", r"printf '#!/bin/sh\r\n' >/root/odd/run"])
    refused = cluster.ctl(one, "apply", "/root/odd", check=False)
    assert refused.returncode == 1 and "run is not executable" in refused.stderr, refused
    assert "odd" not in cluster.ctl(one, "list-unit-files").stdout
    one.run(["chmod", "+x", "/root/odd/run"])
    warned = cluster.ctl(one, "verify", "/root/odd/odd.service").stderr
    assert all(text in warned for text in ("Windows line endings", "PORT= in env overrides", "key has a private key")), warned
