# SPDX-License-Identifier: Apache-2.0
"""A file of the host that systemd prefers to the cluster's unit of the same name."""

from __future__ import annotations

import json

from fleet import Cluster
from lab import Host, Lab, wait_until
from test_versions import LEVEL_14, previous_build, switch, wait_newest_level
from testing import lab_test

TOPIC = "upgrades"
ETC = "/etc/systemd/system/app.service"
THEIRS = "[Service]\nExecStart=/bin/sleep 1000\n[Install]\nWantedBy=multi-user.target\n"


def unit(seconds: int) -> str:
    return f"[Service]\nExecStart=/bin/sleep {seconds}\nRestart=always\n[X-Fleet]\nUpdateWatchSec=100ms\n"


def apply(cluster: Cluster, seconds: int, status: int = 0) -> str:
    cluster.hosts[0].write("/root/app.service", unit(seconds))
    done = cluster.ctl(cluster.hosts[0], "apply", "/root/app.service", check=False)
    assert done.returncode == status, done
    return done.stdout + done.stderr


def running(host: Host) -> int:
    """The argument of the unit's sleep."""
    return int(host.read(f"/proc/{host.main_pid('app.service')}/cmdline").split("\0")[1])


def wait_shadowed(cluster: Cluster, count: int) -> list[str]:
    def reasons() -> list[str]:
        problems = json.loads(cluster.ctl(cluster.hosts[0], "status", "-o", "json", check=False).stdout)["problems"]
        return [problem["reason"] for problem in problems if problem["kind"] == "unit-shadowed"]

    return wait_until(reasons, 60, f"{count} warnings", accept=lambda found: len(found) == count)


@lab_test(tier="slow", hosts=1)
def test_a_release_fails_if_another_file_would_run(lab: Lab) -> None:
    cluster, [host] = Cluster(lab), lab.hosts
    cluster.start()
    for path in (ETC, "/etc/systemd/system.control/app.service", "/run/systemd/generator.early/app.service"):
        host.write(path, THEIRS)
        assert f"{path}, which systemd prefers: remove that file" in apply(cluster, 1001, 1)
        assert not host.is_active("app.service")
        host.run(["rm", "-f", path])
        apply(cluster, 1001)
        assert running(host) == 1001
        cluster.ctl(host, "destroy", "app")

    # These are in nobody's way: a drop-in, a file that systemd ranks lower, and the same content.
    host.write(f"{ETC}.d/own.conf", "[Service]\nNice=1\n")
    host.write("/usr/lib/systemd/system/app.service", THEIRS)
    host.write(ETC, unit(1001))
    apply(cluster, 1001)
    pid = host.main_pid("app.service")
    assert ETC in apply(cluster, 1002, 1) and host.main_pid("app.service") == pid
    host.run(["rm", ETC])
    apply(cluster, 1002)
    assert running(host) == 1002
    wait_shadowed(cluster, 0)

    # The file appears later, as with "systemctl edit --full".
    host.write(ETC, THEIRS)
    host.systemctl("daemon-reload")
    pid = host.main_pid("app.service")
    done = cluster.ctl(host, "restart", "app", check=False)
    assert done.returncode == 1 and ETC in done.stderr and host.main_pid("app.service") == pid, done
    host.run(["rm", ETC])
    host.systemctl("daemon-reload")
    apply(cluster, 1002)

    # systemd still holds a removed file. Only systemd knows that.
    host.write(ETC, THEIRS)
    host.systemctl("daemon-reload")
    host.run(["rm", ETC])
    done = cluster.ctl(host, "restart", "app", check=False)
    assert done.returncode == 1 and f"started it from {ETC}" in done.stderr, done
    cluster.ctl(host, "restart", "--all-at-once", "app")
    assert running(host) == 1002
    cluster.ctl(host, "resume", "app")

    # A start that is not fleet's.
    host.write(ETC, THEIRS)
    host.systemctl("daemon-reload")
    host.systemctl("restart", "app")
    assert ETC in wait_shadowed(cluster, 1)[0]
    host.run(["rm", ETC])
    cluster.ctl(host, "restart", "app")
    assert running(host) == 1002
    wait_shadowed(cluster, 0)


@lab_test(tier="long", hosts=1, deadline_s=1800)
def test_a_stored_revision_runs_on_from_the_hosts_file(lab: Lab) -> None:
    cluster, [host] = Cluster(lab, conf={"agent_ttl": "60s"}), lab.hosts
    new, cluster.build = cluster.build, previous_build(LEVEL_14)
    cluster.start()
    cluster.build = new
    host.write(ETC, THEIRS)
    apply(cluster, 1001)
    pid = host.main_pid("app.service")
    switch(cluster, host, new)
    wait_newest_level(cluster, host)
    assert f"systemd runs {ETC} instead" in wait_shadowed(cluster, 1)[0]
    assert ETC in apply(cluster, 1002, 1)
    cluster.ctl(host, "rollback", "app")
    assert host.main_pid("app.service") == pid

    host.reboot()
    cluster.wait_ready()
    wait_until(lambda: host.is_active("app.service"), 60, "the unit to run")
    assert running(host) == 1000
    wait_shadowed(cluster, 1)
    host.run(["rm", ETC])
    cluster.ctl(host, "restart", "app")
    assert running(host) == 1001
    wait_shadowed(cluster, 0)
