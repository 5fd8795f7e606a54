# SPDX-License-Identifier: Apache-2.0
"""Templates with Replicas=: the cluster keeps as many instances as the unit file or "scale" says, and touches no others."""

from __future__ import annotations

from fleet import Cluster, write_service
from lab import wait_until
from testing import Needs, lab_test
from witness import homes, lives

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3)
MOVE_S = 20


def numbers(cluster: Cluster) -> list[str]:
    """The instances that run, as the hosts' systemd says."""
    return sorted(name.removeprefix("web@").removesuffix(".service") for name in homes(cluster.hosts, "web@*"))


def stored(cluster: Cluster) -> list[str]:
    return cluster.ctl(cluster.hosts[1], "list-unit-files", "--no-legend", "--fields=unit", "web@*").stdout.split()


@lab_test(tier="slow")
def test_a_template_is_scaled(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    own = write_service(one, "web@blue.service")
    cluster.ctl(one, "start", own)
    path = write_service(one, "web@.service", {"Replicas": "3", "Conflicts": "web@[0-9]*"})
    begun = cluster.ctl(one, "start", path)
    assert "Unit web@3.service launched on" in begun.stdout, begun
    assert numbers(cluster) == ["1", "2", "3", "blue"]
    assert len({home for name, found in homes(cluster.hosts, "web@[0-9]*").items() for home in found}) == 3
    before = lives(cluster.hosts, "web@1.service", "web@blue.service")
    scaled = cluster.ctl(one, "scale", "web@=1")
    assert sorted(scaled.stdout.splitlines()) == ["Destroyed web@2.service", "Destroyed web@3.service"], scaled
    assert numbers(cluster) == ["1", "blue"]
    cluster.ctl(one, "scale", "web@=0")
    cluster.ctl(one, "scale", "web@.service=2")
    assert numbers(cluster) == ["1", "2", "blue"]
    assert lives(cluster.hosts, "web@blue.service") == {"web@blue.service": before["web@blue.service"]}

    # New content replaces all of them at once. The number stays, for the Replicas= line has not changed.
    write_service(one, "web@.service", {"Replicas": "3", "Conflicts": "web@[0-9]*"}, "/bin/sleep 100000")
    cluster.ctl(one, "start", "--replace", path)
    assert numbers(cluster) == ["1", "2", "blue"]
    assert "100000" in cluster.ctl(one, "cat", "web@2").stdout
    write_service(one, "web@.service", {"Replicas": "1"}, "/bin/sleep 100000")
    cluster.ctl(one, "start", "--replace", path)
    assert numbers(cluster) == ["1", "blue"]
    cluster.ctl(one, "destroy", "web@*")
    assert stored(cluster) == [] and numbers(cluster) == []


@lab_test(tier="slow")
def test_commands_mean_all_replicas(cluster: Cluster) -> None:
    one, two, _ = cluster.hosts
    path = write_service(one, "web@.service", {"Replicas": "2"})
    cluster.ctl(one, "start", path)
    before = lives(cluster.hosts, "web@*")
    cluster.ctl(two, "start", "web@")  # Again: nothing happens.
    assert lives(cluster.hosts, "web@*") == before
    status = cluster.ctl(two, "status", "web@").stdout
    assert "web@1.service" in status and "web@2.service" in status, status
    cluster.ctl(two, "restart", "web@")
    after = lives(cluster.hosts, "web@*")
    assert after.keys() == before.keys() and all(after[name] != before[name] for name in before)
    cluster.ctl(one, "stop", "web@")
    assert numbers(cluster) == [] and stored(cluster) == ["web@.service", "web@1.service", "web@2.service"]
    assert cluster.ctl(one, "is-active", "web@", check=False).returncode == 3
    cluster.ctl(one, "unload", "web@")
    assert stored(cluster) == ["web@.service"]
    cluster.ctl(one, "start", "web@")
    assert numbers(cluster) == ["1", "2"]
    cluster.ctl(one, "destroy", "web@")
    assert stored(cluster) == [] and numbers(cluster) == []


@lab_test(tier="slow")
def test_the_template_remembers(cluster: Cluster) -> None:
    """What commands do to all replicas holds for new ones, too."""
    one = cluster.hosts[0]
    path = write_service(one, "web@.service", {"Replicas": "2"})
    cluster.ctl(one, "start", path)
    for words in (["stop", "web@"], ["stop", "web@*"]):
        cluster.ctl(one, *words)
        assert "web@3.service loaded" in cluster.ctl(one, "scale", "web@=3").stdout
        cluster.ctl(one, "restart" if words[1] == "web@" else "start", words[1])
        assert "web@4.service launched" in cluster.ctl(one, "scale", "web@=4").stdout
        assert numbers(cluster) == ["1", "2", "3", "4"]
        cluster.ctl(one, "scale", "web@=2")
    assert "Waiting" not in cluster.ctl(one, "status").stdout
    row = cluster.ctl(one, "list-unit-files", "--no-legend", "--fields=unit,dstate,target", "web@").stdout.splitlines()
    assert row[0].split() == ["web@.service", "launched", "2", "replicas"] and len(row) == 3, row
    for name in ("web@1", "web@[12]*"):
        refused = cluster.ctl(one, "destroy", name, check=False)
        assert refused.returncode == 1 and "it is a replica, and its template would recreate it" in refused.stderr, refused
    before = lives(cluster.hosts, "web@*")
    write_service(one, "web@.service")  # The file has lost its line.
    cluster.ctl(one, "scale", "web@=0")
    assert "currently has no replicas" in cluster.ctl(one, "start", "web@").stderr
    cluster.ctl(one, "scale", "web@=2")
    cluster.ctl(one, "start", "--replace", path)
    assert numbers(cluster) == ["1", "2"] and lives(cluster.hosts, "web@*").keys() == before.keys()
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="slow")
def test_scale_takes_patterns_and_repeats_its_result(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    cluster.ctl(one, "start", write_service(one, "web@.service", {"Replicas": "2", "Conflicts": "web@*"}))
    cluster.ctl(one, "submit", write_service(one, "west@.service"))
    for _ in range(2):
        scaled = cluster.ctl(one, "scale", "we*=4", check=False)
        assert scaled.returncode == 1 and "fits on no machine" in scaled.stderr and "west" not in scaled.stdout, scaled
    cluster.ctl(one, "start", write_service(one, "db@.service", {"Replicas": "1"}))
    assert cluster.ctl(one, "scale", "web@=4", "db@=2", check=False).returncode == 1
    cluster.ctl(one, "scale", "w?b@=2")
    cluster.ctl(one, "stop", "web@2")
    assert cluster.ctl(one, "scale", "web@=2").stdout.count("launched on") == 1
    assert cluster.ctl(one, "scale", "x*=1").stderr == "No template with replicas matches x*\n"
    cluster.ctl(one, "destroy", "web@", "west@", "db@")


@lab_test(tier="slow")
def test_replicas_of_a_lost_host_move(cluster: Cluster) -> None:
    one, _, three = cluster.hosts
    cluster.ctl(one, "start", write_service(one, "web@.service", {"Replicas": "6"}))
    assert len(homes([three], "web@*")) == 2
    three.power_cut()
    wait_until(lambda: numbers(cluster), MOVE_S, "the lost host's replicas to run elsewhere",
               accept=lambda found: found == ["1", "2", "3", "4", "5", "6"])
    scaled = cluster.ctl(one, "scale", "web@=3", check=False)
    assert scaled.returncode == 5 and ".service may keep running there until it is back" in scaled.stderr, scaled
    assert numbers(cluster) == ["1", "2", "3"]
    three.boot()
    cluster.wait_ready()
    assert wait_until(lambda: numbers(cluster), MOVE_S, "the host that is back to have nothing more",
                      accept=lambda found: found == ["1", "2", "3"])
    cluster.ctl(one, "destroy", "web@")
