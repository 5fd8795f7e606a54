# SPDX-License-Identifier: Apache-2.0
"""This version continues with the mirrors, backups and add-ons of 3.1.0 and 3.2.0: from tests/data, and in an upgrade."""

from __future__ import annotations

import subprocess
import tarfile
import tempfile

from fleet import TOP, Cluster, install_names
from lab import Host, Lab, wait_until
from test_alerts import Receiver, apply_alerts, fail_unit
from test_backup_addon import add_backup, set_up_vault, snapshots, tool
from test_ledger import start_clients, stop_clients
from test_mirrors import AUTOMATIC, check_failover, copies, start_ledger, wait_rounds
from test_moves import DB, ctl, sh
from test_versions import (LEVEL_13, LEVEL_14, check_alike, check_ledger, check_units, lead_from, start_old, switch,
                           wait_newest_level)
from testing import lab_test
from witness import lives

TOPIC = "upgrades"
SAMPLES = TOP / "tests/data"
SETTINGS = {"address": "10.77.0.100", "dns": "shop.test", "mesh": "NETWORK=10.97.0.0/24", "postgres": "work_mem = 5MB"}


def unpack(host: Host, level: int, name: str, directory: str) -> None:
    host.install(SAMPLES / f"hosts-{level}/{name}.tar.gz", "/root/sample.tar.gz")
    host.run(["tar", "--numeric-owner", "-xf", "/root/sample.tar.gz", "-C", directory])


def check_files(host: Host, name: str, rows: str) -> None:
    wait_until(lambda: host.is_active(f"{name}.service"), 60, f"{name} to run")
    found = sh(host, "cd /var/lib/$0; test -d empty && test hard -ef 'uploads/a b' && stat -c %a rows && cat hard link", name)
    assert found == f"600\npicture\n{rows}", found


def use_samples(lab: Lab, level: int, host: Host, mirror_id: str, settings: dict[str, str]) -> Cluster:
    """Only the mirror's host and the repository are left of the sample's cluster."""
    lost = [other.name for other in lab.hosts[:3] if other is not host]
    host.machine_id = mirror_id
    host.write("/etc/machine-id", f"{mirror_id}\n")
    host.reboot()
    cluster = Cluster(lab, {"bootstrap": None}, hosts=[host])
    unpack(set_up_vault(cluster), level, "restic", "/srv")
    unpack(host, level, "mirror", "/var/lib")
    unpack(host, level, "settings", "/root")
    receiver = Receiver(cluster)
    cluster.configure(host)
    cluster.install(host)
    host.systemctl("start", "fleetd")
    host.systemctl("stop", "fleetd")
    host.install(SAMPLES / f"store-{level}-log/fleet.backup", "/root/fleet.backup")
    host.run(["fleetd", "--restore", "/root/fleet.backup"], input="yes\n")
    host.systemctl("start", "fleetd")
    install_names(host, cluster.build)
    wait_until(lambda: cluster.ctl(host, "confirm-lost", *lost), 180, "the other machines to be missing")

    wait_until(lambda: cluster.ctl(host, "move", "--mirror", "--dry-run", DB), 60, "the leader to find the copy")
    ctl(cluster, "move", "--mirror", DB)
    check_files(host, "db", "saved\nmirrored\n")

    for name, setting in settings.items():
        ctl(cluster, "diff", f"/root/{name}", status=1, says=setting)
    ctl(cluster, "apply", "/root/backup")
    ctl(cluster, "apply", "/root/alerts")
    fail_unit(cluster, host, "broken.service")
    # So soon after the loss of machines, the failure may be listed among their effects.
    assert "[sample] " in receiver.wait("broken.service has failed")["body"]

    tool(cluster, "restore", "wiki")
    check_files(host, "wiki", "saved\n")
    assert sh(host, "stat -c %U /var/lib/wiki/rows") == "daemon\n"
    return cluster


@lab_test(tier="long", hosts=4, deadline_s=900)
def test_the_copies_and_settings_of_3_1_are_used(lab: Lab) -> None:
    use_samples(lab, 13, lab.node3, "f9688be197604cc18a3d42aff53279eb", SETTINGS | {"publish": "maxconn 1234"})


@lab_test(tier="long", hosts=4, deadline_s=900)
def test_the_copies_and_settings_of_3_2_are_used(lab: Lab) -> None:
    cluster = use_samples(lab, 14, lab.node2, "ab0a5c3ba8ff469789d8e07b5e1159ff", SETTINGS | {"metrics": "KEEP_DAYS=45"})
    ctl(cluster, "apply", "/root/publish")
    assert "Maxconn: 1234" in sh(lab.node2, "echo show info | socat - /run/publish-proxy/worker.sock")


@lab_test(tier="long", hosts=1)
def test_the_postgres_stamps_of_3_1_and_3_2_are_recognized(lab: Lab) -> None:
    """A member discards data whose stamp it takes for a copy. Only debugfs can give a file its time of birth back."""
    stamps: list[str] = []
    for level in (13, 14):
        with tarfile.open(SAMPLES / f"hosts-{level}/stamps.tar.gz") as archive:
            stamps += [file.read().decode() for file in map(archive.extractfile, archive) if file]
    assert len(stamps) == 4
    for stamp in stamps:
        seconds, nanoseconds = map(int, stamp.split("."))
        for delay, is_original in ((0, True), (1, False)):
            with tempfile.TemporaryDirectory() as directory:
                said = subprocess.check_output(["unshare", "--mount", "sh", "-ec", f"""
                    mkdir state; printf {stamp} >state/stamp; mkfs.ext4 -q -I 256 -d state disk 4M >/dev/null
                    debugfs -w -R 'sif stamp crtime @{seconds}' disk 2>/dev/null
                    debugfs -w -R 'sif stamp crtime_extra {(nanoseconds + delay) << 2}' disk 2>/dev/null
                    mount -o loop disk state
                    STATE_DIRECTORY=state PYTHONPATH=$0 python3 -B -c 'import common; print(common.State().is_original())'
                    """, TOP / "addons/postgres/bin"], cwd=directory, text=True)
            assert said == f"{is_original}\n", (stamp, said)


def upgrade_from(lab: Lab, commit: str) -> None:
    """Both versions lead the mixed cluster, and the mirror's rounds go on. The add-ons work before and after their apply."""
    cluster, running = start_old(lab, commit, {"agent_ttl": "10s"}, spare=1)
    set_up_vault(cluster)
    receiver = Receiver(cluster)
    home, mirror = start_ledger(cluster, *AUTOMATIC)
    [third] = set(cluster.hosts) - {home, mirror}
    add_backup(cluster)
    apply_alerts(cluster, WEBHOOK_URL=f"{receiver.url}/hook")
    before = copies(mirror), lives(cluster.hosts, DB), lives(cluster.hosts, "alerts.service")
    start_clients(cluster)
    for upgraded, leader in ((mirror, mirror), (home, third)):
        switch(cluster, upgraded, cluster.build)
        lead_from(cluster, leader)
        assert wait_rounds(cluster) is mirror
    switch(cluster, third, cluster.build)
    stop_clients(cluster)
    wait_newest_level(cluster, home)
    check_alike(cluster)
    check_ledger(cluster)
    check_units(cluster, running)
    assert (copies(mirror), lives(cluster.hosts, DB), lives(cluster.hosts, "alerts.service")) == before

    def use_addons(broken: str, snapshot_count: int) -> None:
        fail_unit(cluster, home, broken)
        receiver.wait(f"{broken} has failed")
        tool(cluster, "save-now")
        assert len(snapshots(cluster, "--tag=data")) == snapshot_count

    use_addons("before.service", 2)
    for name in ("alerts", "backup"):
        ctl(cluster, "apply", f"/root/{name}")
    use_addons("after.service", 3)
    wait_rounds(cluster)
    home.cut()
    cluster.wait_leader(other_than=home)
    check_failover(cluster, home, mirror)


@lab_test(tier="long", hosts=4, deadline_s=1500)
def test_upgrade_from_level_13(lab: Lab) -> None:
    upgrade_from(lab, LEVEL_13)


@lab_test(tier="long", hosts=4, deadline_s=1500)
def test_upgrade_from_level_14(lab: Lab) -> None:
    upgrade_from(lab, LEVEL_14)
