# SPDX-License-Identifier: Apache-2.0
"""Disks of 6 GB: what fleet can do without yields to what it needs, and nothing else is ever deleted."""

from __future__ import annotations

import json
import os
import random
import re
import threading
import time

from containers import Image, base_layer, give_podman, has_image, make_tar, set_up_podman, write_quadlet
from fleet import Cluster
from lab import Host, wait_until
from test_backup_addon import add_backup, set_up_vault, tool
from test_file_store import holders, runs, write_app
from test_mirrors import (AUTOMATIC, CHECK_COPY, ask, complete_slot, copies, ledger, problem, start_ledger, unit_file,
                          wait_rounds, wait_start)
from test_moves import DB, ctl, sh
from testing import Needs, lab_test

TOPIC = "streams"
NEEDS = Needs(hosts=3, own_disks=True, deadline_s=600)
MIB = 1 << 20
FILLER = "/var/lib/filler"
WEB = "web.service"


def leave_free(host: Host, mib: int) -> None:
    sh(host, f"rm -f {FILLER}; fallocate -l $(($(df --output=avail -m /var/lib | tail -1) - {mib}))M {FILLER}")


def mirror_of(cluster: Cluster) -> dict[str, object]:
    return dict(next(iter(json.loads(ask(cluster, "list-mirrors", "-o", "json", DB) or "[]")), {}))


def wait_failover_ready(cluster: Cluster) -> None:
    wait_until(lambda: mirror_of(cluster), 180, "the mirror to be able to fail over",
               accept=lambda mirror: mirror.get("failover") == "automatic")


def drops(cluster: Cluster) -> list[str]:
    lines = ask(cluster, "events", "--kind=unit.files-dropped", "--lines=all", "-o", "json").splitlines()
    return [json.loads(line)["reason"] for line in lines]


@lab_test(tier="long", topic="applications")
def test_old_revisions_yield_to_a_release(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    asked = cluster.hosts[0]
    for host in cluster.hosts:
        leave_free(host, 520)
    files = []
    for _ in range(8):
        files.append(write_app(asked, "web", 40))
        cluster.ctl(asked, "apply", "/root/web", timeout=120)
    wait_until(lambda: drops(cluster), 30, "the event", accept=lambda texts: any(
        "to make space on " in text and text.endswith("still reaches revision 7 (release 7)") for text in texts))
    for options in (("--dry-run",), ()):
        refused = cluster.ctl(asked, "rollback", "--to=2", *options, WEB, check=False)
        assert refused.returncode == 1 and "a rollback still reaches revision 7" in refused.stderr, refused
    cluster.ctl(asked, "rollback", WEB)
    [home] = cluster.where_truly(WEB)
    assert files[-2].startswith(runs(home, WEB))


@lab_test(tier="long", hosts=1, topic="applications")
def test_a_write_beyond_the_headroom_claims_its_space(cluster: Cluster) -> None:
    """The upload does not fit until history has yielded, although the disk was not low at the last measurement."""
    [host] = cluster.hosts
    files = []
    for _ in range(5):
        files.append(write_app(host, "web", 40))
        cluster.ctl(host, "apply", "/root/web", timeout=120)
    assert all(holders(cluster, file) for file in files) and not drops(cluster)
    write_app(host, "web", 40)
    leave_free(host, 100)
    cluster.ctl(host, "apply", "/root/web", timeout=120)
    assert not holders(cluster, files[0]) and holders(cluster, files[-1])


@lab_test(tier="long", hosts=1, topic="containers")
def test_old_images_yield(cluster: Cluster) -> None:
    [host] = cluster.hosts
    registry = give_podman(cluster)
    images = [Image(str(number), base=[base_layer(), make_tar({"blob": os.urandom(mib * MIB)})])
              for number, mib in enumerate((100, 100, 1, 1, 100))]
    names = [registry.push(f"web:{number}", image) for number, image in enumerate(images)]

    def release(name: str) -> None:
        path = write_quadlet(host, "web.container", f"Image={name}", "[X-Fleet]", "UpdateWatchSec=100ms")
        cluster.ctl(host, "apply", path, timeout=180)

    for name in names[:4]:
        release(name)
    assert all(has_image(host, image) for image in images[:4])
    leave_free(host, 150)  # Podman needs the image's size twice during a pull.
    release(names[4])
    wait_until(lambda: [has_image(host, image) for image in images], 90, "only the last two images to stay",
               accept=[False, False, False, True, True].__eq__)
    assert "a rollback to them pulls it again" in host.journal("fleetd")
    cluster.ctl(host, "rollback", "--to=3", WEB, timeout=180)
    assert has_image(host, images[2])


@lab_test(tier="long")
def test_a_mirror_moves_to_a_host_with_space(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    home, full = start_ledger(cluster, *AUTOMATIC)
    [third] = [host for host in cluster.hosts if host not in (home, full)]
    sh(home, "head -c 100M /dev/urandom >/var/lib/db/large")
    wait_until(lambda: len(list(full.root.glob("var/lib/.fleet-move-*/[01]/large"))), 60, "both slots", accept=(2).__eq__)
    leave_free(full, 200)
    sh(home, "head -c 400M /dev/urandom >/var/lib/db/larger")
    wait_until(lambda: "space" in problem(cluster, "mirror-behind"), 90, "the problem")
    sh(full, "test -s $0/large && cp -a $0/rows.db* /root", complete_slot(full))
    assert sh(full, CHECK_COPY, "/root") == "ok\n"
    wait_until(lambda: copies(third), 180, "a copy on the third host")
    assert f"{full.name} has no space for its copy" in ask(cluster, "events", "--kind=unit.mirrored")
    wait_failover_ready(cluster)
    wait_until(lambda: not copies(full), 60, "the old copy to go")

    leave_free(home, 150)
    reason = wait_until(lambda: problem(cluster, "disk-low"), 90, "the warning", accept=lambda text: DB in text)
    assert re.search(rf"that disk uses [\d.]+G for other files, .*\b[45]\d\d\S*M for the data of {DB}", reason), reason
    assert "for the copies for mirrors" in reason, reason


def end_frequent_rounds(cluster: Cluster, mirror: Host) -> None:
    """A round that finds the disk full deletes the shadow without any claim."""
    ctl(cluster, "apply", unit_file(cluster, "MirrorIntervalSec=4min"))
    wait_until(lambda: time.time() - max(note.stat().st_mtime for note in mirror.root.glob("run/fleet/moves/*.note")) > 35, 90,
               "the last round to be older than any claim")


@lab_test(tier="long")
def test_a_shadow_yields_to_a_release(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    home, mirror = start_ledger(cluster)
    sh(home, "head -c 150M /dev/urandom >/var/lib/db/large")
    wait_until(lambda: len(list(mirror.root.glob("var/lib/.fleet-move-*/[01]/large"))), 60, "both slots", accept=(2).__eq__)
    write_app(home, "web", 40)
    end_frequent_rounds(cluster, mirror)
    leave_free(home, 110)
    cluster.ctl(home, "apply", "/root/web", timeout=120)
    assert "Deleting the shadow of the mirror of db: a release" in sh(home, "journalctl -o cat -p warning")
    sh(mirror, "test -s $0/large", complete_slot(mirror))
    sh(home, f"rm {FILLER}; touch /var/lib/db/later")
    wait_until(lambda: list(mirror.root.glob("var/lib/.fleet-move-*/[01]/later")), 330, "the next round")


@lab_test(tier="long", topic="containers")
def test_a_shadow_yields_to_a_pull(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    registry = give_podman(cluster)
    image = Image("1", base=[base_layer(), make_tar({"blob": bytes(640 * MIB)})])
    name = registry.push("web:1", image)
    home, mirror = start_ledger(cluster)
    sh(home, "head -c 350M /dev/urandom >/var/lib/db/large")
    wait_until(lambda: len(list(mirror.root.glob("var/lib/.fleet-move-*/[01]/large"))), 120, "both slots", accept=(2).__eq__)
    # A leader with a full disk steps down, and the next one begins with a round.
    cluster.ctl(mirror, "transfer-leadership", mirror.name, check=False)
    cluster.wait_leader(other_than=home)
    end_frequent_rounds(cluster, mirror)
    leave_free(home, 120)  # Podman also gets the reserves of ext4 and of Raft, up to 400 MiB.
    path = write_quadlet(cluster.hosts[0], "web.container", f"Image={name}", "[X-Fleet]", f"MachineID={home.machine_id}")
    cluster.ctl(cluster.hosts[0], "apply", path, timeout=240)
    assert has_image(home, image)
    assert "Deleting the shadow of the mirror of db: a release" in sh(home, "journalctl -o cat -p warning")
    sh(mirror, "test -s $0/large", complete_slot(mirror))


@lab_test(tier="long", deadline_s=1800)
def test_disks_fill_at_random_moments(cluster: Cluster) -> None:
    """FLEET_DISKS_SEED draws other moments. Releases may fail here, but nothing that is protected may vanish."""
    def release() -> None:
        sh(asked, "mkdir -p /root/web; mountpoint -q /root/web || mount -t tmpfs none /root/web")
        file = write_app(asked, "web", draw.choice((5, 30, 60)))
        if cluster.ctl(asked, "apply", "/root/web", check=False, timeout=300).returncode == 0:
            healthy.append(file)
            protected[:] = healthy[-2:]
        else:  # If the failed revision is stored, a rollback chooses the last healthy one.
            protected[:] = healthy[-1:]

    def check() -> None:
        assert all(len(holders(cluster, file)) >= 2 for file in protected), f"a protected revision is gone: {protected}"
        refusal = cluster.ctl(asked, "rollback", "--dry-run", WEB, check=False).stderr  # Full disks may leave no leader.
        assert "no longer in the file store" not in refusal, refusal
        assert kept.stat().st_size == 30 * MIB, "the kept copy is damaged"
        assert any(os.path.exists(f"{host.root}{slot}/precious") for host in cluster.hosts if host is not home
                   for slot in complete_slots(host)), "no mirror has a complete copy"
        assert sh(home, "sha256sum </var/lib/db/precious") == precious

    seed = int(os.environ.get("FLEET_DISKS_SEED", "1"))
    draw = random.Random(seed)
    cluster.wait_voters(3)
    first_home, mirror = start_ledger(cluster, service=("Restart=always",))
    [home] = [host for host in cluster.hosts if host not in (first_home, mirror)]
    asked = cluster.hosts[0]
    healthy: list[str] = []
    protected: list[str] = []
    precious = sh(first_home, "head -c 30M /dev/urandom | tee /var/lib/db/precious | sha256sum")
    cluster.ctl(asked, "move", DB, home.name, timeout=120)
    [kept] = wait_until(lambda: list(first_home.root.glob("var/lib/.fleet-move-*/old/precious")), 60, "the kept copy")
    wait_rounds(cluster)
    for _ in range(3):
        release()
    for step in range(25):
        host, mib, delay_s = draw.choice(cluster.hosts), draw.choice((30, 70, 110, 200, 500, 4000)), draw.uniform(0, 4)
        print(f"seed {seed}, step {step}: {mib} MiB stay free on {host.name} after {delay_s:.1f} s", flush=True)
        filler = host.popen(["sh", "-c", f"sleep {delay_s:.1f}; rm -f {FILLER}; "
                             f"fallocate -l $(($(df --output=avail -m /var/lib | tail -1) - {mib}))M {FILLER} 2>/dev/null"])
        release()
        filler.wait(timeout=60)
        check()
    for host in cluster.hosts:
        sh(host, f"rm -f {FILLER}")
    count = len(healthy)
    wait_until(lambda: cluster.ctl(asked, "set", "file_store_size=9G", check=False).returncode == 0, 60, "a writable cluster")
    release()
    assert len(healthy) == count + 1 > 4
    cluster.ctl(asked, "rollback", WEB, timeout=120)
    wait_until(lambda: not problem(cluster, "mirror-behind"), 400, "the mirror to catch up")
    check()
    assert not any(kind == "broken" for kind, _, _ in ledger(home)) and drops(cluster)


def complete_slots(host: Host) -> list[str]:
    """Of all mirrors of which the host has a record."""
    records = [(path.name.rpartition("-")[2], path.read_text()) for path in host.root.glob("var/lib/.fleet-mirror-*[0-9]")]
    return [f"/var/lib/.fleet-move-{number}-db/{text.removeprefix('slot=')[0]}" for number, text in records]


@lab_test(tier="long", hosts=4, spare=1, deadline_s=5400)
def test_forty_releases_beside_a_growing_database(cluster: Cluster) -> None:
    """Each image has 300 MB in a new layer. Nobody cleans up."""
    def home() -> Host:
        [host] = cluster.where_truly(DB)
        return host

    def rows() -> int:
        return ledger(home())[-1][1]

    def watch_mirror() -> None:
        while not is_over.wait(3):
            with restoring:
                verdicts.append(mirror_of(cluster).get("failover"))

    def restore() -> None:
        saved = rows()
        home().systemctl("start", "backup-data", timeout=900)  # Each voter would upload all images, and fill the vault.
        began = ledger(home())[-1][2]
        with restoring:
            tool(cluster, "restore", "--replace", DB)
            assert wait_start(home(), began)[0] >= saved
            wait_failover_ready(cluster)

    def serves(number: int) -> bool:
        return cluster.ctl(asked, "exec", WEB, "cat", "/www/index.html").stdout == f"{number}\n"

    cluster.wait_voters(3)
    asked = cluster.hosts[0]
    set_up_podman(cluster.hosts)
    set_up_vault(cluster)
    for host in cluster.hosts:
        sh(host, f"fallocate -l 1G {FILLER}")  # The lab's hosts have their operating system elsewhere.
    start_ledger(cluster, *AUTOMATIC)
    add_backup(cluster)
    write_quadlet(asked, "web/web.container", "Image=oci-archive:./image.tar", "[X-Fleet]", "UpdateWatchSec=1")
    wait_failover_ready(cluster)
    verdicts: list[object] = []
    is_over, restoring = threading.Event(), threading.Lock()
    watcher = threading.Thread(target=watch_mirror)
    watcher.start()
    try:
        for number in range(1, 41):
            image = Image(str(number), base=[base_layer(), make_tar({"blob": os.urandom(300 * MIB)})])
            image.write_archive(asked, "/root/web/image.tar")
            cluster.ctl(asked, "apply", "/root/web", timeout=600)
            assert serves(number)
            sh(home(), f"head -c 4M /dev/urandom >/var/lib/db/table{number}")
            if number in (15, 30):
                restore()
            if number > 1:
                cluster.ctl(asked, "rollback", "--dry-run", "web/")
            assert set(verdicts) <= {"automatic"}, f"release {number}: the mirror could not always fail over: {verdicts}"
        assert watcher.is_alive() and len(verdicts) >= 40
    finally:
        is_over.set()
        watcher.join()

    [server] = cluster.where_truly(WEB)
    leave_free(server, 500)  # Enough for the unit's archive, but not to load it.
    cluster.ctl(asked, "rollback", "web/", timeout=600)
    assert serves(39) and drops(cluster)
    sh(server, f"rm {FILLER}")
    wait_failover_ready(cluster)

    starts = [line for host in cluster.hosts for line in ledger(host) if line[0] != "row"]
    assert [kind for kind, _, _ in starts] == 3 * ["start"], "only the restores may have restarted the database"
    old_home, copied = home(), rows()
    mirror = next(host for host in cluster.hosts if host.name == mirror_of(cluster)["mirror"])
    wait_until(lambda: os.path.exists(f"{mirror.root}{complete_slots(mirror)[-1]}/up{copied}"), 60, "a round")
    old_home.power_cut()
    assert wait_start(mirror, max(time for _, _, time in starts))[0] >= copied
    assert len(list(mirror.root.glob("var/lib/db/table*"))) == 40
