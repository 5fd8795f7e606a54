# SPDX-License-Identifier: Apache-2.0
"""A directory means to the cluster what it means to systemd, and a dry run says what "apply" would do."""

from __future__ import annotations

import subprocess
from collections.abc import Mapping

from fleet import Cluster
from lab import Host, wait_until
from testing import Needs, lab_test
from witness import homes, lives

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3, conf={"memory": "1G", "reserved_memory": "0"})
SLEEP = "[Service]\nExecStart=/bin/sleep infinity\n"
QUICK = "[X-Fleet]\nUpdateWatchSec=200ms\n"


def write(cluster: Cluster, directory: str, files: Mapping[str, str]) -> str:
    for name, text in files.items():
        cluster.hosts[0].write(f"/root/{directory}/{name}", text)
    return f"/root/{directory}"


def ctl(cluster: Cluster, *words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    return cluster.ctl(cluster.hosts[0], *words, check=check)


def touch(mark: str) -> str:
    return f"[Service]\nType=oneshot\nExecStart=/bin/touch /run/{mark}\n"


def marked(cluster: Cluster, mark: str) -> list[Host]:
    return [host for host in cluster.hosts if host.run(["test", "-e", f"/run/{mark}"], check=False).returncode == 0]


def wait_loaded(host: Host, unit: str) -> None:
    wait_until(lambda: host.show(unit, "LoadState") == "loaded", 15, f"{unit} to be loaded on {host.name}")


@lab_test(tier="ci")
def test_a_directory_is_read_as_by_systemd(cluster: Cluster) -> None:
    d = write(cluster, "site", {
        "site.service": "[Unit]\nOnFailure=page.service\n" + SLEEP + QUICK,
        "site.service.d/user.conf": "[Service]\nUser=nobody\n",
        "page.service": touch("paged"), "part.service": touch("part"), "night.target": "[Unit]\nStopWhenUnneeded=yes\n",
        "night.timer": "[Timer]\nOnCalendar=*:*:0/2\nAccuracySec=1ms\nUnit=night.target\n" + QUICK,
        "night.target.wants/part.service": "x"})
    cluster.hosts[0].run(["ln", "-s", "site.service", f"{d}/www.service"])
    ctl(cluster, "apply", d)
    [home] = cluster.wait_active("site.service")
    assert home.show("site.service", "User") == "nobody" and home.show("www.service", "Id") == "site.service"
    assert "www.service" not in ctl(cluster, "list-unit-files").stdout
    assert wait_until(lambda: marked(cluster, "part"), 15,
                      "the timer to start part.service") == cluster.where_truly("night.timer")
    assert marked(cluster, "paged") == []
    assert ctl(cluster, "diff", d).stdout == ""
    before = lives(cluster.hosts, "site.service")
    cluster.hosts[0].run(["mv", f"{d}/www.service", f"{d}/web.service"])
    ctl(cluster, "apply", d)
    assert sorted(home.show("site.service", "Names").split()) == ["site.service", "web.service"]
    assert lives(cluster.hosts, "site.service") == before
    home.systemctl("kill", "--signal=KILL", "site.service")
    assert wait_until(lambda: marked(cluster, "paged"), 15, "the failure handler to run") == [home]
    ctl(cluster, "destroy", "site", "page")
    assert home.run(["find", "/run/systemd/system", "-name", "w??.service"]).stdout == ""


@lab_test(tier="ci")
def test_a_description_or_label_restarts_nothing(cluster: Cluster) -> None:
    def files(version: str, more: str = "") -> str:
        text = f"[Unit]\nDescription={version}\n{SLEEP}{more}{QUICK}Labels=version={version}\n"
        return write(cluster, "calm", {"c-one.service": text + "OnDisconnect=stop\n", "c-all.service": text + "Global=yes\n",
                                       "c-web@.service": text + "Replicas=2\nUpdateOrder=start-first\n"})

    def assert_described(version: str) -> None:
        assert lives(cluster.hosts, "c-*") == before
        shown = {host.show(unit, "Description") for unit, names in homes(cluster.hosts, "c-*").items()
                 for host in cluster.hosts if host.name in names}
        assert shown == {version}, shown

    ctl(cluster, "apply", files("one"))
    before = lives(cluster.hosts, "c-*")
    plan = ctl(cluster, "apply", "--dry-run", files("two")).stdout
    assert plan.count("would be changed") == 3 and "restart" not in plan, plan
    ctl(cluster, "apply", files("two"))
    assert_described("two")
    ctl(cluster, "rollback", "c-one", "c-all", "c-web@")
    assert_described("one")
    assert ctl(cluster, "verify", files("one", "Nice=1\n")).stdout.splitlines() == [
        "Unit c-all.service would be restarted", "Unit c-one.service would be restarted",
        "Unit c-web@.service would be restarted (2 replicas)"]


@lab_test(tier="long")
def test_a_handler_of_replicas_runs_where_one_fails(cluster: Cluster) -> None:
    """The handler was launched by an earlier command, and must not run again when it goes to all machines."""
    d = write(cluster, "many", {"m@.service": "[Unit]\nOnFailure=m-page.service\n" + SLEEP + QUICK + "Replicas=3\n",
                                "m-page.service": touch("m-paged")})
    ctl(cluster, "start", f"{d}/m-page.service")
    for host in cluster.hosts:
        host.run(["rm", "-f", "/run/m-paged"])
    ctl(cluster, "apply", d)
    for host in cluster.hosts:
        wait_loaded(host, "m-page.service")
    assert marked(cluster, "m-paged") == []
    [home] = cluster.wait_active("m@2.service")
    home.systemctl("kill", "--signal=KILL", "m@2.service")
    assert wait_until(lambda: marked(cluster, "m-paged"), 15, "the failure handler to run") == [home]


@lab_test(tier="long")
def test_the_service_of_a_socket_waits_for_a_client(cluster: Cluster) -> None:
    def files(description: str) -> str:
        return write(cluster, "socket", {"s.socket": "[Socket]\nListenStream=127.0.0.1:4711\n" + QUICK,
                                         "s.service": f"[Unit]\nDescription={description}\n" + SLEEP})

    ctl(cluster, "apply", files("one"))
    [home] = cluster.wait_active("s.socket")
    assert homes(cluster.hosts, "s.service") == {}
    home.run(["bash", "-c", ": </dev/tcp/127.0.0.1/4711"])
    assert cluster.wait_active("s.service") == [home]
    before = lives(cluster.hosts, "s.service")
    ctl(cluster, "apply", files("two"))
    wait_until(lambda: home.show("s.service", "Description") == "two", 15, "the new description")
    assert lives(cluster.hosts, "s.service") == before
    ctl(cluster, "drain", home.name)
    [other] = cluster.wait_active("s.socket")
    wait_loaded(other, "s.service")
    ctl(cluster, "uncordon", home.name)
    assert other is not home


@lab_test(tier="long")
def test_jobs_and_timers_do_not_run_for_a_description(cluster: Cluster) -> None:
    def files(description: str) -> str:
        unit = f"[Unit]\nDescription={description}\n"
        count = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo %n >>/run/counted'\n"
        pinned = f"MachineID={one.name}\n"
        return write(cluster, "jobs", {"j.service": unit + count + "[X-Fleet]\nRunOnce=yes\n" + pinned,
                                       "o.service": unit + count + QUICK + pinned,
                                       "t.service": unit + count + "[X-Fleet]\n" + pinned,
                                       "t.timer": unit + "[Timer]\nOnCalendar=2099-01-01 12:00\n" + QUICK})

    one = cluster.hosts[0]
    ctl(cluster, "apply", files("one"))
    assert "would run again" not in ctl(cluster, "apply", "--dry-run", files("two")).stdout
    ctl(cluster, "apply", files("two"))
    assert one.show("o.service", "Description") == "two"
    assert sorted(one.read("/run/counted").split()) == ["j.service", "o.service"]


@lab_test(tier="long")
def test_a_dry_run_fails_as_apply_does(cluster: Cluster) -> None:
    for number, options in enumerate(("MachineMetadata=zone=none", "ReserveMemory=2G", "Replicas=4\nMaxPer=machine=1",
                                      "MachineOf=missing.service")):
        name = f"n{number}@.service" if "Replicas" in options else f"n{number}.service"
        d = write(cluster, f"nowhere{number}", {name: SLEEP + QUICK + options + "\n"})
        dry = ctl(cluster, "apply", "--dry-run", d, check=False)
        assert dry.returncode == 1 and "would have no machine" in dry.stderr, dry
        assert ctl(cluster, "apply", d, check=False).returncode == 1, options
        ctl(cluster, "destroy", name)


@lab_test(tier="long")
def test_a_rollback_warns_of_an_overfilled_machine(cluster: Cluster) -> None:
    def unit(name: str, memory: str) -> str:
        text = f"{SLEEP}MemoryMax={memory}\n{QUICK}MachineID={cluster.hosts[1].name}\n"
        return write(cluster, "full", {name: text}) + "/" + name

    ctl(cluster, "apply", unit("big.service", "800M"))
    ctl(cluster, "apply", unit("big.service", "100M"))
    ctl(cluster, "apply", unit("other.service", "600M"))
    said = ctl(cluster, "rollback", "big").stderr
    warning = f"WARNING: unit big.service: the rollback overfills {cluster.hosts[1].name}: 1.3G of 1G memory are reserved"
    assert warning in said, said
