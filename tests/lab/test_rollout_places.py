# SPDX-License-Identifier: Apache-2.0
"""New content that asks more of its machines moves only the instances that must move, or is refused."""

from __future__ import annotations

from collections import Counter

from fleet import Cluster, write_service
from lab import wait_until
from testing import Needs, lab_test
from witness import homes, lives

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3, conf={"memory": "1G", "reserved_memory": "0"})


def write(cluster: Cluster, name: str, program: str = "/bin/sleep infinity", **options: str) -> str:
    return write_service(cluster.hosts[0], name, {"UpdateWatchSec": "200ms", **options}, program)


def per_host(cluster: Cluster, pattern: str) -> list[int]:
    return sorted(Counter(host for hosts in homes(cluster.hosts, pattern).values() for host in hosts).values())


@lab_test(tier="slow")
def test_content_without_enough_machines_is_refused(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    cluster.ctl(one, "apply", write(cluster, "web@.service", Replicas="6"))
    before = lives(cluster.hosts, "web@*")
    for option, value, reason in (("ReserveMemory", "600M", "it needs 600M of memory"), ("Conflicts", "web@*", "conflicts with web@"),
                                  ("MaxPer", "machine=1", "MaxPer=machine=1"), ("GatherBy", "typo", 'no metadata key "typo"')):
        path = write(cluster, "web@.service", "/bin/sleep 9999", Replicas="6", **{option: value})
        refused = cluster.ctl(one, "apply", path, check=False)
        assert refused.returncode == 1 and "would be stopped" in refused.stderr and reason in refused.stderr, refused
    assert lives(cluster.hosts, "web@*") == before
    cluster.ctl(one, "apply", write(cluster, "web@.service", "/bin/sleep 9999", Replicas="3", Conflicts="web@*"))
    assert per_host(cluster, "web@*") == [1, 1, 1]
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="slow")
def test_only_the_updated_instance_moves(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    for option, value in (("Conflicts", "web@*"), ("MaxPer", "machine=1"), ("ReserveMemory", "900M")):
        options = {"Replicas": "3", "ReserveMemory": "200M", "UpdateCanary": "1"}
        cluster.ctl(one, "apply", write(cluster, "web@.service", MachineMetadata=f"hostname={one.name}", **options))
        before = lives(cluster.hosts, "web@*")
        path = write(cluster, "web@.service", "/bin/sh -c 'touch /run/new-%i; exec sleep 9999'", **options | {option: value})
        assert "UpdateCanary=1" in cluster.ctl(one, "apply", path, check=False).stderr
        assert lives([one], "web@*") == {unit: before[unit] for unit in ("web@2.service", "web@3.service")}, option
        assert one.run(["test", "-e", "/run/new-1"], check=False).returncode == 1, option
        cluster.ctl(one, "resume", "web@")
        assert per_host(cluster, "web@*") == [1, 1, 1], option
        cluster.ctl(one, "destroy", "web@")


@lab_test(tier="slow")
def test_nothing_is_stopped_for_lack_of_room(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    here = f"hostname={one.name}"
    cluster.ctl(one, "apply", write(cluster, "web@.service", Replicas="2", ReserveMemory="200M", MachineMetadata=here))
    before = lives(cluster.hosts, "web@*")
    # The new replica takes the room.
    paused = cluster.ctl(one, "apply", write(cluster, "web@.service", Replicas="3", ReserveMemory="500M", MachineMetadata=here),
                         check=False)
    assert paused.returncode == 1 and "web@1.service would be stopped" in paused.stderr, paused
    assert before.items() <= lives(cluster.hosts, "web@*").items()
    cluster.ctl(one, "destroy", "web@")

    for size in ("800M", "200M"):
        cluster.ctl(one, "apply", write(cluster, "n-main.service", ReserveMemory=size, Prefer=here))
    cluster.ctl(one, "apply", write(cluster, "n-side.service", MachineOf="n-main.service", MachineMetadata=here),
                write(cluster, "n-other.service", ReserveMemory="600M", MachineMetadata=here))
    before = lives(cluster.hosts, "n-*")
    refused = cluster.ctl(one, "apply", write(cluster, "n-main.service", ReserveMemory="600M"), check=False)
    assert refused.returncode == 1 and "n-side.service would be stopped" in refused.stderr, refused
    cluster.ctl(one, "rollback", "n-main")
    assert lives(cluster.hosts, "n-*") == before
    cluster.ctl(one, "destroy", "n-*")


@lab_test(tier="slow")
def test_a_rollout_waits_for_the_room_that_another_one_makes(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    for sizes in (("300M", "600M"), ("600M", "300M")):
        before = lives(cluster.hosts, "swap-*")
        cluster.ctl(one, "apply", *(write(cluster, name, Replicas="3", MaxPer="machine=1", ReserveMemory=size, UpdateWatchSec=watch)
                                    for name, size, watch in zip(("swap-a@.service", "swap-b@.service"), sizes, ("0", "1s"))))
    assert lives(cluster.hosts, "swap-*") == before
    cluster.ctl(one, "destroy", "swap-*")


@lab_test(tier="slow")
def test_start_first_keeps_the_spread(cluster: Cluster) -> None:
    """Each value has one machine, so every instance must change its value."""
    for number in range(3):
        path = write(cluster, "web@.service", f"/bin/sleep 999{number}", Replicas="3", SpreadBy="hostname", UpdateOrder="start-first")
        cluster.ctl(cluster.hosts[0], "apply", path)
        found = wait_until(lambda: per_host(cluster, "web@*"), 10, "the old copies to stop", accept=lambda found: sum(found) == 3)
        assert found == [1, 1, 1], (number, found)
    cluster.ctl(cluster.hosts[0], "destroy", "web@")


@lab_test(tier="slow")
def test_a_drain_keeps_a_unit_that_other_machines_skip(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    one.write("/run/disk", "")
    one.write("/root/db.service", "[Unit]\nConditionPathExists=/run/disk\n[Service]\nExecStart=/bin/sleep infinity\n"
              f"[X-Fleet]\nPrefer=hostname={one.name}\n")
    cluster.ctl(one, "start", "/root/db.service")
    before = lives(cluster.hosts, "db.service")
    drained = cluster.ctl(one, "drain", one.name, check=False)
    assert drained.returncode == 1 and lives(cluster.hosts, "db.service") == before, drained
    assert "ConditionPathExists=/run/disk is not met" in drained.stderr, drained
