# SPDX-License-Identifier: Apache-2.0
"""Two applications with the usual names keep their visitors and their data apart, and a rollback passes the checks of "apply"."""

from __future__ import annotations

import json
from collections.abc import Mapping

from fleet import Cluster, install_names
from lab import Host, Lab, wait_until
from publishing import PUBLISH, copy_example, prepare
from test_directories import QUICK, SLEEP, ctl, write
from test_recovery import restore
from test_versions import LEVEL_12, previous_build, switch, wait_newest_level
from testing import Needs, lab_test
from witness import lives

TOPIC = "applications"
SHARED = True
NEEDS = Needs(hosts=6, spare=3, deadline_s=900)  # The spare hosts get the older version.
FAILS = "[Service]\nExecStart=/bin/false\n"


def web(page: str, more: str = "") -> str:
    return (f"[Service]\nRuntimeDirectory=%N\nExecStart=/bin/sh -c 'cd %t/%N; echo {page} >index.html; "
            f"exec python3 -m http.server $$PORT'\n{QUICK}Announce=http:8080\nDynamicPort=yes\n{more}")


def writer(record: str, data: str, more: str = "") -> str:
    return (f"[Service]\nStateDirectory={data}\n"
            f"ExecStart=/bin/sh -c 'echo {record} >>%S/{data}/rows; exec sleep infinity'\n{QUICK}{more}")


def apply(cluster: Cluster, directory: str, files: Mapping[str, str]) -> str:
    return ctl(cluster, "apply", write(cluster, directory, files)).stderr


def refused(cluster: Cluster, *words: str) -> str:
    result = ctl(cluster, *words, check=False)
    assert result.returncode == 1, result
    return result.stderr


def pages(host: Host, name: str) -> set[str]:
    """What twenty visitors get from the host's proxy."""
    return set(host.run(["curl", "-s", "-HConnection: close", f"-HHost: {name}", *[f"http://{host.ip}/"] * 20],
                        check=False).stdout.splitlines())


def rows(cluster: Cluster, data: str) -> list[str]:
    return [row for host in cluster.hosts for row in host.run(["cat", f"/var/lib/{data}/rows"], check=False).stdout.split()]


def wait_conflicts(cluster: Cluster, expected: set[str]) -> None:
    def listed() -> set[str] | None:
        text = ctl(cluster, "status", "-o", "json", check=False).stdout
        return {item["unit"] for item in json.loads(text)["problems"] if item["kind"] == "unit-conflict"} if text else None

    wait_until(lambda: [listed()], 60, f"unit-conflict for {expected}", accept=lambda seen: seen == [expected])


@lab_test(tier="long")
def test_visitors_reach_only_their_site(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    for host in cluster.hosts:
        prepare(host)
        install_names(host, cluster.build)
    copy_example(one, "publish")
    ctl(cluster, "set", "service_network=10.96.0.0/16")
    cluster.ctl(one, "apply", PUBLISH, timeout=200)
    apply(cluster, "shop", {"web@.service": web("shop", "Replicas=2\nPublish=http://shop.test\n")})
    wait_until(lambda: pages(one, "shop.test"), 60, "the shop's page", accept=lambda seen: seen == {"shop"})

    blog = write(cluster, "blog", {"web.service": web("blog")})
    result = ctl(cluster, "apply", blog, check=False)
    assert pages(one, "shop.test") == {"shop"}
    assert result.returncode == 1 and "web@.service of application shop" in result.stderr, result
    refused(cluster, "verify", "--fatal-warnings", blog)

    ctl(cluster, "apply", "--as=blog", blog)
    assert pages(one, "shop.test") == {"shop"}
    ctl(cluster, "apply", "--force", blog)
    wait_until(lambda: pages(one, "shop.test"), 30, "both pages, as forced", accept=lambda seen: seen == {"shop", "blog"})
    wait_conflicts(cluster, {"web@.service", "web.service"})
    ctl(cluster, "destroy", "web.service", "blog-web.service", "shop/", "publish/")


@lab_test(tier="long")
def test_no_second_application_writes_the_data(cluster: Cluster) -> None:
    apply(cluster, "store", {"store-db.service": writer("store", "pg")})
    result = ctl(cluster, "apply", write(cluster, "wiki", {"wiki-db.service": writer("wiki", "pg")}), check=False)
    assert rows(cluster, "pg") == ["store"]
    assert result.returncode == 1 and "store-db.service of application store" in result.stderr, result

    apply(cluster, "wiki", {"wiki-db.service": writer("wiki", "pg", "MachineOf=store-db.service\n")})
    assert rows(cluster, "pg") == ["store", "wiki"]


@lab_test(tier="long")
def test_destroy_names_the_unit_of_another_application(cluster: Cluster) -> None:
    apply(cluster, "base", {"cache.service": SLEEP + QUICK})
    apply(cluster, "user", {"side.service": SLEEP + QUICK + "MachineOf=cache.service\n"})
    said = ctl(cluster, "destroy", "/root/base/").stderr
    assert "side.service of application user (/root/user) stops with it" in said, said
    wait_until(lambda: not cluster.where_truly("side.service"), 15, "side.service to stop")
    ctl(cluster, "destroy", "user/")


@lab_test(tier="long")
def test_a_backup_job_and_a_renamed_directory_keep_working(cluster: Cluster) -> None:
    apply(cluster, "ledger", {"ledger.service": writer("entry", "ledger")})
    [home] = cluster.where_truly("ledger.service")
    apply(cluster, "backup", {"dump.service": "[Service]\nType=oneshot\nStateDirectory=ledger\n"
                              "ExecStart=/bin/cp %S/ledger/rows /run/dump\n[X-Fleet]\nRunOnce=yes\n"})
    wait_until(lambda: home.run(["cat", "/run/dump"], check=False).stdout == "entry\n", 15, "the backup")

    before = lives(cluster.hosts, "ledger*")
    cluster.hosts[0].run(["mv", "/root/ledger", "/root/accounts"])
    ctl(cluster, "apply", "/root/accounts")
    assert lives(cluster.hosts, "ledger*") == before
    apply(cluster, "accounts", {"ledger.service": writer("newer", "ledger")})
    assert rows(cluster, "ledger") == ["entry", "newer"]


def turn_round(cluster: Cluster, first: str, second: str, option: str, suffix: str, newer: str = SLEEP + QUICK) -> str:
    """Applies two units of which the first depends on the second. Returns their directory, in which it is the other way round."""
    def files(a: str, b: str) -> dict[str, str]:
        return {f"{first}.service": f"{a}Announce=8001\nDynamicPort=yes\n",
                f"{second}.service": f"{b}Announce=8002\nDynamicPort=yes\n"}

    apply(cluster, first, files(f"{SLEEP}{QUICK}{option}={second}{suffix}\n", SLEEP + QUICK))
    return write(cluster, first, files(newer, f"{SLEEP}{QUICK}{option}={first}{suffix}\n"))


def check_rollback_into_cycle(cluster: Cluster, first: str, second: str, option: str, suffix: str) -> None:
    ctl(cluster, "apply", turn_round(cluster, first, second, option, suffix))
    assert f"{option} forms a cycle" in refused(cluster, "rollback", f"{first}.service")
    assert f"{option}=" not in ctl(cluster, "cat", f"{first}.service").stdout
    ctl(cluster, "stop", f"{first}/")


@lab_test(tier="long")
def test_no_rollback_into_a_cycle_of_machine_of(cluster: Cluster) -> None:
    check_rollback_into_cycle(cluster, "a", "b", "MachineOf", ".service")


@lab_test(tier="long")
def test_no_rollback_into_a_cycle_of_needs(cluster: Cluster) -> None:
    check_rollback_into_cycle(cluster, "c", "d", "Needs", "")


@lab_test(tier="long")
def test_an_automatic_rollback_pauses_before_a_cycle(cluster: Cluster) -> None:
    newer = FAILS + "[X-Fleet]\nUpdateWatchSec=2s\nUpdateOnFailure=rollback\n"
    said = refused(cluster, "apply", turn_round(cluster, "e", "f", "MachineOf", ".service", newer))
    assert "MachineOf=" not in ctl(cluster, "cat", "e.service").stdout
    assert "not rolling back" in said and "MachineOf forms a cycle" in said, said
    ctl(cluster, "destroy", "e/")


@lab_test(tier="long")
def test_no_rollback_to_a_removed_credential(cluster: Cluster) -> None:
    for host in cluster.hosts:
        host.run(["mount", "--make-rshared", "/"])
    cluster.ctl(cluster.hosts[0], "set-credential", "key", input="value")
    apply(cluster, "keyed", {"keyed.service": f"{SLEEP}LoadCredential=key\n{QUICK}"})
    apply(cluster, "keyed", {"keyed.service": SLEEP + QUICK})
    ctl(cluster, "remove-credential", "key")
    before = lives(cluster.hosts, "keyed*")
    assert "credential key" in refused(cluster, "rollback", "--no-block", "keyed.service")
    assert lives(cluster.hosts, "keyed*") == before


@lab_test(tier="long", topic="upgrades")
def test_a_service_that_is_shared_already_keeps_working(lab: Lab) -> None:
    cluster = Cluster(lab, hosts=lab.hosts[3:])
    new, cluster.build = cluster.build, previous_build(LEVEL_12)
    cluster.start()
    cluster.build = new
    cluster.wait_voters(3)
    one, *others = cluster.hosts
    ctl(cluster, "set", "service_network=10.97.0.0/16")
    apply(cluster, "shop", {"web@.service": web("shop", "Replicas=1\nPublish=http://shop.test\n")})
    apply(cluster, "blog", {"web.service": web("blog")})
    both, before = {"web@.service", "web.service"}, lives(cluster.hosts, "web*")

    for host in cluster.hosts:
        switch(cluster, host, new)
    wait_newest_level(cluster, one)
    wait_conflicts(cluster, both)

    leader = cluster.wait_leader()
    leader.systemctl("stop", "fleetd")
    cluster.wait_leader(other_than=leader)
    leader.systemctl("start", "fleetd")
    cluster.wait_ready()
    wait_conflicts(cluster, both)

    ctl(cluster, "backup", "/root/fleet.backup")
    for host in cluster.hosts:
        host.run(["sh", "-c", "systemctl stop fleetd; rm -rf /var/lib/fleet/*"], timeout=60)
    restore(cluster, one, "/root/fleet.backup")
    for host in others:
        cluster.configure_joining(host, one)
        host.systemctl("start", "fleetd")
    cluster.wait_ready()
    wait_conflicts(cluster, both)
    assert lives(cluster.hosts, "web*") == before

    apply(cluster, "blog", {"web.service": web("newer")})
    apply(cluster, "shop", {"web@.service": web("newer", "Replicas=1\nPublish=http://shop.test\n")})
    ctl(cluster, "destroy", "blog/")
    wait_conflicts(cluster, set())
