# SPDX-License-Identifier: Apache-2.0
"""A database that replicates itself, and that other applications need: plans, remedies, deletions and staging copies."""

from __future__ import annotations

import json

from containers import Image, give_podman, write_quadlet
from fleet import Cluster
from lab import Host, wait_until
from testing import lab_test

TOPIC = "applications"
SLEEPS = "[Service]\nExecStart=/bin/sleep infinity\n"
MEMBER = (SLEEPS + "StateDirectory=member-%i\nExecStartPre=/bin/touch %S/member-%i/rows\n"
          "[X-Fleet]\nReplicas=3\nReplicatedState=yes\nUpdateWatchSec=100ms\n")
APART = "MaxPer=machine=1\n"
PROXY = "[Service]\nExecStart=/usr/bin/python3 -m http.server 5000\n[X-Fleet]\nAnnounce=5000\nUpdateWatchSec=100ms\n"
ID = "180000000000"  # The id of a restore has 13 digits.
NEEDED = "needed by web.service (application shop, Needs=db)"


class User:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.host = cluster.hosts[0]

    def says(self, command: str, *texts: str, code: int = 0) -> str:
        result = self.cluster.ctl(self.host, *command.split(), check=False)
        said: str = result.stdout + result.stderr
        assert result.returncode == code and all(text in said for text in texts), (command, result.returncode, said)
        return said

    def awaits(self, command: str, text: str) -> None:
        wait_until(lambda: self.cluster.ctl(self.host, *command.split(), check=False).stdout, 90, f"{command}: {text}",
                   accept=lambda said: text in said)

    def apply_database(self, member: str) -> None:
        self.host.write("/root/db/member@.service", member)
        self.host.write("/root/db/db.service", PROXY)
        self.host.write("/root/shop/web.service", SLEEPS + "[X-Fleet]\nNeeds=db\n")
        self.says("apply /root/db")
        self.says("apply /root/shop")
        for number in (1, 2, 3):
            self.awaits("destroy --purge --dry-run db/", f"Would delete /var/lib/member-{number}")


def restore(host: Host, number: int, data: str) -> None:
    host.run(["fleet-data", "stage", f"--id={ID}{number}", data, "--", "sh", "-c", "cd */* && touch rows"])
    host.run(["fleet-data", "install", f"--id={ID}{number}", data])


@lab_test(tier="long", hosts=3, deadline_s=400)
def test_replicated_data_needs_a_majority(cluster: Cluster) -> None:
    user = User(cluster)
    user.apply_database(MEMBER + APART)
    user.awaits("status", "3 replicated units are covered")
    assert "no mirror" not in user.says("list-mirrors") + cluster.ctl(user.host, "status", check=False).stdout
    members = {data["hostname"]: data["name"] for data in json.loads(user.says("list-data -o json")) if data["replicated"]}
    _, second, third = cluster.hosts
    user.says("plan --lose-any")
    user.says(f"plan --lose={third.name}", "stays available (2 of 3")
    user.says(f"plan --lose={second.name},{third.name}", "lacks a majority (1 of 3", code=1)
    user.says(f"plan --lose={cluster.where_truly('db.service')[0].name}", NEEDED)
    for host in cluster.where_truly("db.service"):
        user.says(f"drain {host.name}", NEEDED)
        user.says(f"undrain {host.name}")

    user.says("notify --unit=member@1.service update-last primary")
    user.says("restart member@.service", NEEDED)
    started = {unit: (host.root / f"var/lib/member-{unit[7]}/rows").stat().st_mtime_ns
               for host in cluster.hosts for unit in [members[host.name]]}
    assert max(started.values()) == started["member@1.service"], started

    for options in ("--dry-run", "--dry-run --with-state", "--with-state", ""):
        user.says(f"drain {options} {third.name}", "stays available")
    for options in ("--dry-run", ""):
        user.says(f"drain {options} {second.name}", "lacks a majority", code=1)
    user.says(f"remove-machine {second.name}", "drain it first", code=1)
    user.says(f"undrain {second.name}")

    user.says(f"stop {members[second.name]}")
    user.says(f"plan --lose={third.name}", "lacks a majority", code=1)
    user.says(f"clean --what=state {members[second.name]}")
    user.says(f"start {members[second.name]}")
    user.awaits("status", "3 replicated units are covered")

    user.says(f"remove-machine {third.name}", "restore nothing")
    user.awaits("status --full", "restore nothing, because its replicated data stays available")
    user.says("apply /root/db", "unchanged", "the cluster has only 2", code=1)  # One member has no machine.


@lab_test(tier="long", hosts=1, deadline_s=300)
def test_needed_data_is_deleted_only_by_force(cluster: Cluster) -> None:
    user = User(cluster)
    host = user.host
    host.write("/root/db/member@.service", MEMBER + APART)
    user.says("apply /root/db", "on 3 machines, but the cluster has only 1", code=1)
    user.says("apply --dry-run --no-block /root/db", "WARNING", "on 3 machines, but the cluster has only 1")
    assert "member" not in user.says("list-unit-files")
    user.apply_database(MEMBER)
    user.awaits("status", "no other machine is left with its replicated data")
    host.write("/root/db/db.service", PROXY + "[Service]\nNice=1\n")
    for command in ("apply --dry-run /root/db", "apply /root/db", "rollback db.service"):
        user.says(command, f"it restarts, and is {NEEDED}")

    def displaced() -> list[str]:
        return sorted(path.name for path in (host.root / "var/lib").glob(".fleet-move-*"))

    for number, data in ((7, "member-1"), (8, "member-1"), (9, "member-2")):
        restore(host, number, data)
    host.run(["rm", "/var/lib/member-2/rows"])
    user.says("clean --what=moved member@2.service", "may be the only copy", code=1)
    user.says("clean --what=moved member@1.service", f"cleaned on {host.name}: deleted 2 earlier copies")
    assert displaced() == [f".fleet-move-{ID}9-member-2"] and (host.root / "var/lib/member-1/rows").exists()

    needs = "web.service of application shop needs the data of db/"
    user.says("destroy --purge --dry-run db/", needs, NEEDED, "--force", code=1)
    user.says("destroy --purge --dry-run db/ shop/")
    user.says("stop db/", NEEDED)
    user.says("destroy --purge db/", needs, code=1)
    user.says("clean --what=state member@1.service", NEEDED, code=1)
    assert (host.root / "var/lib/member-1/rows").exists()
    user.says("stop shop/")
    user.says("destroy --purge --dry-run db/")

    host.write("/root/single.service", SLEEPS + "[X-Fleet]\nNeeds=-db\n")
    user.says("start /root/single.service")
    user.says("destroy --purge db/", "single.service needs the data", code=1)
    user.says("destroy --purge --force db/", "deleted 1 earlier copy")
    assert not displaced() and not list((host.root / "var/lib").glob("member-*"))


@lab_test(tier="long", hosts=1, deadline_s=200)
def test_a_staging_copy_gets_only_its_own_generated_credential(cluster: Cluster) -> None:
    user = User(cluster)
    host = user.host
    host.run(["mount", "--make-rshared", "/"])

    def generate(name: str) -> None:
        cluster.ctl(host, "set-credential", name, input=name)

    def stage(name: str, *texts: str, code: int = 0) -> None:
        host.write("/root/shop/staging/web.service.d/url.conf", f"[Service]\nLoadCredential=url:{name}\n")
        user.says("apply --as=staging /root/shop", *texts, code=code)

    host.write("/root/shop/web.service", "[Service]\nLoadCredential=url:db.url.before_staging\n"
               "ExecStart=/bin/sh -c 'cat %d/url >/root/url; exec sleep infinity'\n[X-Fleet]\nUpdateWatchSec=100ms\n")
    for name in ("db.url.before_staging", "db.url.blog", "db.url.restaging"):
        generate(name)
        stage(name, f"staging-{name}", code=1)
    for name in ("db.url.staging", "staging-db.url.staging"):
        generate(name)
        stage("db.url.staging")
        wait_until(lambda: host.run(["cat", "/root/url"], check=False).stdout == name, 30, f"the copy to get {name}")


@lab_test(tier="long", hosts=3, conf={"agent_ttl": "5s"}, deadline_s=300)
def test_a_dead_member_needs_no_restore(cluster: Cluster) -> None:
    user = User(cluster)
    user.apply_database(MEMBER + APART)
    _, second, third = cluster.hosts
    third.power_cut()
    advice = f"join a new machine if none is free, and remove the old one (fleetctl remove-machine {third.name})"
    user.awaits("status --full", advice)
    assert "backup" not in user.says(f"confirm-lost {third.name}", advice)
    user.says(f"plan --lose={second.name}", "lacks a majority (1 of 3", code=1)
    [member] = (data["name"] for data in json.loads(user.says("list-data -o json")) if data["hostname"] == second.name)
    user.says(f"stop {member}")
    user.awaits("status --full", "2 of 3 instances still have its replicated data")
    user.says(f"clean --what=state {member}", NEEDED, code=1)
    user.says(f"clean --what=state --force {member}", NEEDED)
    user.awaits("status --full", "restore the whole application from a backup")


@lab_test(tier="long", hosts=1, topic="containers", deadline_s=300)
def test_clean_deletes_the_displaced_data_of_a_volume(cluster: Cluster) -> None:
    user = User(cluster)
    image = give_podman(cluster).push("db:1", Image("db"))
    user.says("apply " + write_quadlet(user.host, "db.container", f"Image={image}", "Volume=a:/a", "StopTimeout=1",
                                       "[X-Fleet]", "UpdateWatchSec=1"))
    user.says("stop db")
    restore(user.host, 0, "volume:a")
    for number, what in enumerate(("moved", "state"), 1):
        restore(user.host, number, "volume:a")
        user.says(f"clean --what={what} db", "deleted 1 earlier copy")
        assert not list((user.host.root / "var/lib/containers/storage/volumes").glob(".fleet-move-*"))


@lab_test(tier="long", hosts=3, topic="containers", deadline_s=400)
def test_clean_deletes_what_a_restore_has_left_on_a_former_home(cluster: Cluster) -> None:
    user = User(cluster)
    home, former, other = cluster.hosts
    image = give_podman(cluster).push("db:1", Image("db"))
    for name, host in (("db", home), ("other", other)):
        user.says("apply " + write_quadlet(user.host, f"{name}.container", f"Image={image}", "Volume=a:/a", "StopTimeout=1",
                                           "[X-Fleet]", "UpdateWatchSec=1", f"MachineID={host.machine_id}"))
    user.says("stop db other")

    def retire(host: Host, number: int) -> None:
        restore(host, 0, "volume:a")
        host.run(["fleet-data", "retire", f"--id={ID}{number}", "volume:a"])

    def copies(host: Host) -> int:
        return len(list((host.root / "var/lib/containers/storage/volumes").glob(".fleet-move-*")))

    retire(former, 1)
    user.says("clean --what=state other", "db.service has data of the same name")
    user.says("clean --what=moved db")
    assert copies(former) == 1, "the home's volume is empty, so that is the only copy"
    restore(home, 0, "volume:a")
    user.says("clean --what=moved db", "deleted 1 earlier copy")
    retire(former, 2)
    user.says("clean --what=state db", f"cleaned on {former.name}: deleted 1 earlier copy")
    assert copies(former) == 0


@lab_test(tier="long", hosts=2, deadline_s=120)
def test_data_of_destroyed_units_is_listed_until_it_is_cleaned(cluster: Cluster) -> None:
    def listed(arguments: str) -> list[str]:
        return [data["name"] for data in json.loads(user.says(f"list-data -o json {arguments}"))]

    user = User(cluster)
    home, former = cluster.hosts
    for name in ("db", "web"):
        user.host.write(f"/root/shop/{name}.service", f"{SLEEPS}StateDirectory={name}\n[X-Fleet]\nMachineID={home.machine_id}\n")
    user.says("apply /root/shop")
    wait_until(lambda: [data["group"]["requiredCount"] for data in json.loads(user.says("list-data -o json"))] == [1, 1],
               30, "the homes to record their directories")
    user.says("destroy db")
    user.says("list-data", "The data of 1 destroyed unit is kept")
    assert listed("") == ["web.service"] and listed("--all shop/") == ["db.service", "web.service"]
    user.says("destroy web")
    assert user.says("list-data --all --no-legend db").split() == ["db.service", "shop", home.name, "db", "(destroyed)"]
    for host in cluster.hosts:
        host.write("/var/lib/db/rows", "old")
        restore(host, 1, "db")
    user.says("clean --what=state db", f"on {home.name}: deleted /var/lib/db", f"on {home.name}, {former.name}: deleted 2")
    assert listed("--all") == ["web.service"]
