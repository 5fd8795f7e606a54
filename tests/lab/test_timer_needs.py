# SPDX-License-Identifier: Apache-2.0
"""An activated unit keeps its previous revision until the job in its Needs= has succeeded."""

from __future__ import annotations

import json

from fleet import Cluster
from lab import Host, Lab, wait_until
from test_ci import Shop
from test_timer_updates import log_of, write_timer
from testing import lab_test

TOPIC = "features"
APP = "/root/app"
TIMES = "OnCalendar=*:*:0/3"
TIMED = {"cron": "", "job": "RunOnce=yes", "all": "Global=yes", "each@": "", "tied": "MachineOf=web.service"}
UNITS = TIMED | {"watched": "", "call@": ""}


def write_app(host: Host, version: int, migration: str) -> None:
    host.write(f"{APP}/migrate.service",
               f"[Service]\nType=oneshot\nEnvironment=V={version}\nExecStart={migration}\n[X-Fleet]\nRunOnce=yes\n")
    host.write(f"{APP}/web.service", f"[Service]\nEnvironment=V={version}\nExecStart=/bin/sleep inf\n"
                                     "[X-Fleet]\nNeeds=migrate.service\nUpdateWatchSec=100ms\n")
    for name, options in UNITS.items():
        host.write(f"{APP}/{name}.service", "[Unit]\nStartLimitIntervalSec=0\n[Service]\nType=oneshot\n"
                   f"ExecStart=/bin/sh -c 'echo {version} >>/root/{name}.log'\n[X-Fleet]\nNeeds=migrate.service\n{options}\n")
    for name in TIMED:
        write_timer(host, APP, name.replace("@", "@one"), TIMES, "Global=yes" if name == "all" else "")
    host.write(f"{APP}/watched.path", "[Path]\nPathChanged=/root/event\n[X-Fleet]\nUpdateWatchSec=100ms\n")
    host.write(f"{APP}/call.socket", "[Socket]\nListenStream=127.0.0.1:7000\nAccept=yes\n[X-Fleet]\nUpdateWatchSec=100ms\n")


def wait_runs(cluster: Cluster, version: int) -> set[str]:
    """Waits for a further run of each unit with this version. Returns all versions that have ever run."""
    def lines(name: str) -> list[str]:
        return [line for host in cluster.hosts for line in log_of(host, name)]

    def missing() -> list[str]:
        for host in cluster.hosts:
            host.run(["bash", "-c", "echo >/root/event; cat </dev/tcp/127.0.0.1/7000"], check=False)
        return [name for name in UNITS if lines(name).count(str(version)) <= before[name]]

    before = {name: lines(name).count(str(version)) for name in UNITS}
    wait_until(missing, 90, f"runs of version {version}", accept=lambda names: not names)
    return {line for name in UNITS for line in lines(name)}


def remedies(cluster: Cluster) -> list[str]:
    problems = json.loads(cluster.ctl(cluster.hosts[0], "status", "-o", "json", check=False).stdout)["problems"]
    return [problem["advice"] for problem in problems if problem["kind"] == "rollout-stuck"]


@lab_test(tier="long", hosts=3, deadline_s=600)
def test_activated_units_wait_for_the_migration(cluster: Cluster) -> None:
    first = cluster.hosts[0]
    cluster.wait_voters(3)
    write_app(first, 1, "/bin/true")
    cluster.ctl(first, "apply", APP)
    wait_runs(cluster, 1)

    write_app(first, 2, "/bin/false")
    for _ in range(2):
        assert cluster.ctl(first, "apply", APP, check=False).returncode == 1
        cluster.ctl(first, "start", "cron.service")
    assert wait_runs(cluster, 1) == {"1"}
    leader = cluster.wait_leader()
    leader.power_cut()
    cluster.wait_leader(other_than=leader)
    leader.boot()
    count = len(log_of(leader, "all"))
    wait_until(lambda: log_of(leader, "all")[count:], 90, "a run after the boot")
    assert wait_runs(cluster, 1) == {"1"}
    for remedy in wait_until(lambda: remedies(cluster), 30, "the problems", accept=lambda found: len(found) == len(UNITS) + 1):
        cluster.ctl(first, *remedy.split()[1:])
    wait_until(lambda: not remedies(cluster), 30, "the end of the problems")

    # The rollouts continue by themselves.
    write_app(first, 3, "/bin/test -e /root/repaired")
    assert cluster.ctl(first, "apply", APP, check=False).returncode == 1
    assert wait_runs(cluster, 1) == {"1"}
    for host in cluster.hosts:
        host.write("/root/repaired", "")
    cluster.ctl(first, "start", "migrate.service")
    assert wait_runs(cluster, 3) == {"1", "3"}

    write_app(first, 4, "/bin/true")
    cluster.ctl(first, "apply", APP)
    wait_runs(cluster, 4)
    cluster.ctl(first, "rollback", "app/")
    assert wait_runs(cluster, 3) == {"1", "3", "4"}


@lab_test(tier="long", topic="containers", hosts=2, deadline_s=600)
def test_a_timers_container_keeps_its_release(lab: Lab) -> None:
    def wait_tag(tag: str) -> set[str]:
        count = log_of(shop.host, "out/cron").count(tag)
        wait_until(lambda: log_of(shop.host, "out/cron").count(tag) >= count + 2, 120, f"two runs of {tag}")
        return set(log_of(shop.host, "out/cron"))

    shop = Shop(lab)
    shop.host.write("/root/out/run", 'echo "$(cat /www/index.html)" >>/out/cron.log\n')
    shop.host.write("/root/shop/cron.container", f"[Container]\nImage={shop.registry.address}/shop:v1\nExec=/bin/sh /out/run\n"
                    "Volume=/root/out:/out\n[Service]\nType=oneshot\n[X-Fleet]\nReleasedBy=ci\nNeeds=migrate.service\n")
    write_timer(shop.host, "/root/shop", "cron", "OnCalendar=*:*:0/10")
    shop.ctl("apply", "/root/shop")
    shop.push("bad", {"bin/migrate": "#!/bin/sh\nexit 1\n"})
    assert "Rollout of cron.service paused" in shop.ci("release", "shop/", "--tag=bad", status=1)
    assert wait_tag("v1") == {"v1"}
    shop.push("v2")
    shop.ci("release", "shop/", "--tag=v2")
    assert wait_tag("v2") == {"v1", "v2"}
    shop.ci("rollback", "shop/")
    wait_tag("v1")
