# SPDX-License-Identifier: Apache-2.0
"""Large files: they reach every machine that needs them, and survive what the cluster's data survives."""

from __future__ import annotations

import json
import shutil
import subprocess
from typing import Any

import test_remote
from fleet import Cluster, write_service
from lab import Host, wait_until
from test_recovery import restore
from testing import Needs, NotHere, lab_test
from witness import Life, lives

TOPIC = "applications"
SHARED = True
NEEDS = Needs(hosts=4, spare=1, disk_mb=600, conf={"agent_ttl": "15s"})
STORE = "/var/lib/fleet/file-store"
MIB = 1 << 20


def write_app(host: Host, name: str, mib: int, xfleet: str = "") -> str:
    """Writes /root/NAME/ with a unit and a new program of this size. Returns the program's name in the store."""
    directory = f"/root/{name.rstrip('@')}"
    host.write(f"{directory}/{name}.service",
               f"[Service]\nExecStart=%Y/bin/sleep infinity\n[X-Fleet]\nUpdateWatchSec=100ms\n{xfleet}")
    script = (f"mkdir -p {directory}/bin && cd {directory}/bin && cp /bin/sleep sleep && "
              f"head -c {mib * MIB} /dev/urandom >>sleep && truncate -s {mib * MIB} sleep && sha256sum sleep")
    return f"{host.run(['sh', '-c', script]).stdout.split()[0]}-{mib * MIB}"


def copies(host: Host) -> set[str]:
    return {path.name for path in (host.data_dir / "file-store").glob("*")}


def holders(cluster: Cluster, file: str) -> list[Host]:
    return [host for host in cluster.hosts if file in copies(host)]


def wait_holders(cluster: Cluster, file: str, hosts: list[Host], deadline_s: float = 30) -> None:
    wait_until(lambda: holders(cluster, file), deadline_s, f"{hosts} to have {file}",
               accept=lambda found: set(found) == set(hosts))


def runs(host: Host, unit: str) -> str:
    """The hash of the program that the unit runs."""
    return host.run(["sha256sum", f"/proc/{host.main_pid(unit)}/exe"]).stdout.split()[0]


def voters(cluster: Cluster, asked: Host) -> set[str]:
    rows = cluster.ctl(asked, "list-members", "--no-legend", "--fields=hostname,role", check=False).stdout.splitlines()
    return {row.split()[0] for row in rows if row.split()[1:2] in (["voter"], ["leader"])}


def api(host: Host, path: str, body: str | None = None) -> Any:
    data = [] if body is None else ["-H", "Content-Type: application/json", "--data-binary", body]
    return json.loads(host.run(["curl", "-s", "--unix-socket", "/run/fleet.sock", *data,
                                f"http://fleet/fleet/v1/{path}"]).stdout)


def pause_upload(host: Host, directory: str, file: str) -> subprocess.Popen[str]:
    """Begins "fleetctl apply", and returns when it is stopped by a signal in the middle of the file."""
    script = (f"fleetctl apply {directory} 2>&1 & echo $! >/run/apply.pid; "
              f"until [ -s {STORE}/{file}.upload ] || ! kill -0 $!; do :; done; kill -STOP $!; echo stopped; wait $!")
    process = host.popen(["sh", "-c", script], stdout=subprocess.PIPE)
    assert process.stdout is not None
    assert "stopped\n" in iter(process.stdout.readline, "")
    assert 0 < (host.data_dir / "file-store" / f"{file}.upload").stat().st_size < int(file.split("-")[1])
    return process


def resume_upload(host: Host, process: subprocess.Popen[str], signal: str = "CONT") -> tuple[int, str]:
    host.run(["sh", "-c", f"kill -{signal} $(cat /run/apply.pid)"])
    said = process.communicate(timeout=90)[0]
    return process.returncode, said


def fill(host: Host, free_mib: int) -> None:
    host.run(["sh", "-c", f"fallocate -l $(($(df --output=avail -m /var/lib/fleet | tail -1) - {free_mib}))M "
              "/var/lib/fleet/fill"])


@lab_test(tier="ci")
def test_a_program_reaches_its_machines_and_is_sent_once(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    asked = cluster.others_of(cluster.wait_leader())[0]
    file = write_app(asked, "web@", 5, "Replicas=3\nConflicts=web@*\n")
    assert "Would upload bin/sleep (5M)" in cluster.ctl(asked, "apply", "--dry-run", "/root/web").stderr
    assert not any(copies(host) for host in cluster.hosts)

    assert "Uploaded bin/sleep (5M)" in cluster.ctl(asked, "apply", "/root/web").stderr
    for number in (1, 2, 3):
        [home] = cluster.where_truly(f"web@{number}.service")
        assert file.startswith(runs(home, f"web@{number}.service"))
    wait_holders(cluster, file, cluster.hosts)

    before = lives(cluster.hosts, "web@*")
    again = cluster.ctl(asked, "--debug", "apply", "/root/web").stderr
    assert "POST /fleet/v1/file-store" in again and "/uploads" not in again, again
    assert lives(cluster.hosts, "web@*") == before


def bystanders(cluster: Cluster) -> dict[str, list[Life]]:
    """The instances of web@.service, which no test disturbs. Starts them if the first test was left out."""
    if not lives(cluster.hosts, "web@*"):
        write_app(cluster.hosts[0], "web@", 5, "Replicas=3\nConflicts=web@*\n")
        cluster.ctl(cluster.hosts[0], "apply", "/root/web")
    return lives(cluster.hosts, "web@*")


@lab_test(tier="long")
def test_a_full_disk_stops_no_unit(cluster: Cluster) -> None:
    """It comes before the other long tests, whose unused files would make space when they are removed."""
    cluster.wait_voters(3)
    leader = cluster.wait_leader()
    asked, home = cluster.others_of(leader)
    pinned = f"MachineID={home.name}\n"
    old = write_app(asked, "tight", 2, pinned)
    cluster.ctl(asked, "apply", "/root/tight")
    before = lives(cluster.hosts, "web@*", "tight*")
    file = write_app(asked, "tight", 40, pinned)

    def refusal() -> str:
        result = cluster.ctl(asked, "apply", "/root/tight", check=False, timeout=90)
        assert result.returncode == 1 and "not enough disk space: 40M is needed" in result.stderr, result
        cluster.ctl(asked, "submit", "--replace", write_service(asked, "proof.service"))  # Raft has space.
        assert lives(cluster.hosts, "web@*", "tight*") == before and old.startswith(runs(home, "tight.service"))
        return result.stderr

    fill(asked, 110)
    assert "cannot upload bin/sleep" in refusal()
    asked.run(["rm", "/var/lib/fleet/fill"])
    fill(leader, 110)
    fill(home, 110)
    assert "cannot store the files on a majority of the voters" in refusal()
    leader.run(["rm", "/var/lib/fleet/fill"])

    # A majority has space now. The unit's machine has none, and keeps its files on the disk of its Raft log.
    home.run(["sh", "-ec", "cp -a /var/lib/fleet-files /var/lib/fleet/trees; "
              "mount --bind /var/lib/fleet/trees /var/lib/fleet-files"])
    home.systemctl("restart", "fleetd")
    cluster.wait_ready()
    assert "cannot fetch bin/sleep" in refusal()
    home.run(["rm", "/var/lib/fleet/fill"])
    cluster.ctl(asked, "resume", "tight.service")
    assert file.startswith(runs(home, "tight.service"))
    wait_holders(cluster, file, cluster.hosts)
    cluster.ctl(asked, "destroy", "tight.service", "proof.service")


@lab_test(tier="long")
def test_bad_uploads_store_nothing(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    file = write_app(host, "changing", 60)
    process = pause_upload(host, "/root/changing", file)
    host.run(["sh", "-c", "printf x | dd of=/root/changing/bin/sleep bs=1 seek=50M conv=notrunc status=none"])
    status, said = resume_upload(host, process)
    assert status == 1 and "bin/sleep has changed while it was read" in said, said
    assert cluster.ctl(host, "cat", "changing", check=False).returncode == 4

    piece = json.dumps({"sha256": "0" * 64, "size": 3})
    assert api(host, "uploads", f"{piece}\nabc")["error"]["reason"] == "not-reserved"
    assert api(host, "file-store", f'{{"files":[{piece}]}}')["pending"][0]["state"] == "missing"
    assert api(host, "uploads", f"{piece}\nabcd")["error"]["code"] == 400
    assert api(host, "uploads", f"{piece}\nabc")["error"]["reason"] == "wrong-hash"
    wait_until(lambda: not any(name.startswith("0" * 64) for name in copies(host)), 10, "the wrong bytes to be removed")

    # The test of the restore checks that this file, and the abandoned upload above, are removed.
    write_app(host, "unused", 2)
    cluster.ctl(host, "submit", "/root/unused/unused.service")
    cluster.ctl(host, "destroy", "unused.service")


@lab_test(tier="long")
def test_the_leader_is_killed_during_an_upload(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    before = bystanders(cluster)
    for through_leader in (False, True):
        leader = cluster.wait_leader()
        asked = leader if through_leader else cluster.others_of(leader)[0]
        file = write_app(asked, "big", 40)
        process = pause_upload(asked, "/root/big", file)
        with open(asked.data_dir / "file-store" / f"{file}.upload", "rb") as part:
            leader.systemctl("kill", "--signal=KILL", "fleetd")
            status, said = resume_upload(asked, process)
            assert status == 0, said
            assert len(part.read()) == 40 * MIB, "the upload has not continued where it was"
        assert len(holders(cluster, file)) >= 2
        [home] = cluster.where_truly("big.service")
        assert file.startswith(runs(home, "big.service"))
        wait_holders(cluster, file, cluster.hosts)
    cluster.ctl(asked, "destroy", "big.service")
    assert lives(cluster.hosts, "web@*") == before


@lab_test(tier="long")
def test_two_clients_upload_one_file_at_once(cluster: Cluster) -> None:
    host = cluster.hosts[1]
    file = write_app(host, "twin", 30, f"MachineID={host.name}\n")
    host.run(["cp", "/root/twin/twin.service", "/root/twin/other.service"])
    clients = [host.popen(["fleetctl", "start", f"/root/twin/{name}.service"], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT) for name in ("twin", "other")]
    for client in clients:
        said = client.communicate(timeout=90)[0]
        assert client.returncode == 0, said
    assert file.startswith(runs(host, "twin.service")) and file.startswith(runs(host, "other.service"))
    cluster.ctl(host, "destroy", "twin.service", "other.service")


@lab_test(tier="long")
def test_the_remote_api_and_a_tunnel_carry_uploads(cluster: Cluster) -> None:
    one, two, _ = cluster.hosts
    test_remote.prepare(cluster)
    cluster.configure(one, {"api_listen": f"{one.ip}:7391"})
    one.systemctl("reload", "fleetd")
    for role in ("viewer", "operator"):
        cluster.ctl(two, "client-cert", role, f"--role={role}", f"--file=/root/{role}.pem")
    remote = f"--endpoint=https://{one.ip}:7391"
    write_app(two, "remote", 3)
    refused = cluster.ctl(two, remote, "--cert-file=/root/viewer.pem", "apply", "/root/remote", check=False)
    assert refused.returncode == 1 and "operator" in refused.stderr, refused
    for way in ([remote, "--cert-file=/root/operator.pem"], [f"--tunnel={one.ip}"]):
        file = write_app(two, "remote", 3)
        cluster.ctl(two, *way, "apply", "/root/remote")
        [home] = cluster.where_truly("remote.service")
        assert file.startswith(runs(home, "remote.service"))
    cluster.ctl(two, "destroy", "remote.service")


@lab_test(tier="long")
def test_an_image_is_mounted(cluster: Cluster) -> None:
    if shutil.which("mksquashfs") is None:
        raise NotHere("mksquashfs is not installed")
    host = cluster.hosts[0]
    host.run(["sh", "-ec", """
        mknod /dev/loop-control c 10 237
        for n in $(seq 0 63); do mknod /dev/loop$n b 7 $n; done
        mkdir -p /root/image /root/tree/bin; cd /root/tree
        cp /bin/sleep bin/; cp --parents $(ldd /bin/sleep | grep -o '/[^ ]*') .
        mkdir -p etc proc sys dev run tmp var/tmp usr/lib; cp /etc/os-release usr/lib/
        head -c 1M /dev/urandom >payload
        mksquashfs . /root/image/app.raw -quiet -no-progress"""])
    pinned = f"[X-Fleet]\nMachineID={host.name}\n"
    host.write("/root/image/root.service", f"[Service]\nType=exec\nRootImage=%Y/app.raw\nExecStart=/bin/sleep infinity\n{pinned}")
    host.write("/root/image/mount.service",
               f"[Service]\nType=exec\nMountImages=%Y/app.raw:/mnt\nExecStart=/mnt/bin/sleep infinity\n{pinned}")
    cluster.ctl(host, "apply", "/root/image")
    for unit, path in (("root.service", "payload"), ("mount.service", "mnt/payload")):
        host.run(["cmp", "/root/tree/payload", f"/proc/{host.main_pid(unit)}/root/{path}"])
    cluster.ctl(host, "destroy", "root.service", "mount.service")


@lab_test(tier="long")
def test_many_small_files_go_through_the_store(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    host.run(["sh", "-ec", "mkdir -p /root/many/lib; cd /root/many/lib; for n in $(seq 400); do echo $n >$n; done"])
    host.write("/root/many/many.service", "[Service]\nWorkingDirectory=%Y/lib\nExecStart=/bin/sleep infinity\n"
               f"[X-Fleet]\nMachineID={cluster.hosts[1].name}\n")
    assert "Uploaded 144 files" in cluster.ctl(host, "apply", "/root/many").stderr
    home = cluster.hosts[1]
    found = home.run(["sh", "-c", f"cat /proc/{home.main_pid('many.service')}/cwd/*"]).stdout.split()
    assert sorted(map(int, found)) == list(range(1, 401))
    cluster.ctl(host, "destroy", "many.service")


@lab_test(tier="long")
def test_old_revisions_make_space(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    bystanders(cluster)
    files = []
    for _ in range(3):
        files.append(write_app(host, "often", 20))
        cluster.ctl(host, "apply", "/root/often")
    needed_mib = wait_until(lambda: api(host, "file-store")["neededSize"] // MIB, 45, "reservations to end",
                            accept=lambda mib: mib == 25)
    cluster.ctl(host, "set", f"file_store_size={needed_mib + 20}M")
    wait_holders(cluster, files[0], [])
    refused = cluster.ctl(host, "rollback", "often.service", "--to=1", check=False)
    assert refused.returncode == 1 and "bin/sleep is no longer in the file store" in refused.stderr, refused
    cluster.ctl(host, "rollback", "often.service")
    [home] = cluster.where_truly("often.service")
    assert files[1].startswith(runs(home, "often.service"))

    write_app(host, "often", 21)
    for option in ("--dry-run", "--no-block"):
        refused = cluster.ctl(host, "apply", option, "/root/often", check=False)
        assert refused.returncode == 1 and "file_store_size is 45M" in refused.stderr, refused
    cluster.ctl(host, "set", "file_store_size=")
    cluster.ctl(host, "destroy", "often.service")


@lab_test(tier="long")
def test_new_voters_replace_those_that_had_the_file(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    four = cluster.lab.hosts[3]
    before = bystanders(cluster)

    # Only two voters get the file. Neither may be removed while the third one cannot write it.
    file = write_app(one, "kept", 30)
    three.run(["mkdir", f"{STORE}/{file}.fetch"])
    cluster.ctl(one, "submit", "/root/kept/kept.service")
    assert holders(cluster, file) == [one, two]
    refused = cluster.ctl(two, "remove-machine", "--force", one.name, check=False)
    assert refused.returncode == 1 and "a majority of the other voters lacks" in refused.stderr, refused
    cluster.add(four)
    cluster.ctl(two, "demote", one.name, timeout=90)
    wait_until(lambda: voters(cluster, two), 30, "the new voters", accept=lambda found: found == {"node2", "node3", "node4"})
    assert file in copies(two) and file in copies(four)

    # The leader lacks the file, and one of the two copies is damaged.
    cluster.ctl(two, "transfer-leadership", three.name)
    two.run(["sh", "-c", f"printf x | dd of={STORE}/{file} bs=1 seek=20M conv=notrunc status=none"])
    cluster.ctl(two, "start", "kept.service")
    [home] = cluster.where_truly("kept.service")
    assert file.startswith(runs(home, "kept.service"))
    three.run(["rmdir", f"{STORE}/{file}.fetch"])
    wait_until(lambda: two.run(["sha256sum", f"{STORE}/{file}"], check=False).stdout[:64], 60, "a good copy on node2",
               accept=lambda found: found == file[:64])
    wait_holders(cluster, file, [two, three, four], 60)

    # A machine without a part in consensus uploads and fetches, too, and keeps no copy in its store.
    file = write_app(one, "kept", 10, f"MachineID={one.name}\n")
    cluster.ctl(one, "apply", "/root/kept")
    assert file.startswith(runs(one, "kept.service"))
    wait_holders(cluster, file, [two, three, four])
    assert lives(cluster.hosts, "web@*") == before


@lab_test(tier="long", deadline_s=240)
def test_after_a_restore_units_wait_for_their_files(cluster: Cluster) -> None:
    first = cluster.hosts[0]
    for host in cluster.hosts:
        wait_until(lambda: {name for name in copies(host) if name.endswith((".upload", f"-{2 * MIB}"))}, 150,
                   f"{host.name} to remove unused files", accept=lambda names: not names)
    write_app(first, "later", 3)
    cluster.ctl(first, "submit", "/root/later/later.service")
    said = cluster.ctl(first, "backup", "/root/fleet.backup").stderr
    assert "leaves out the file store" in said and "later.service: bin/sleep (3M)" in said, said
    before = lives(cluster.hosts, "web@*", "kept*")

    for host in cluster.hosts:
        host.systemctl("stop", "fleetd", timeout=60)
        host.run(["sh", "-c", "cd /var/lib/fleet && ls | grep -vx trees | xargs rm -rf"])
    restore(cluster, first, "/root/fleet.backup")
    for host in cluster.hosts[1:]:
        cluster.configure_joining(host, first)
        host.systemctl("start", "fleetd")
    cluster.wait_ready()
    cluster.ctl(first, "start", "--no-block", "later.service")
    wait_until(lambda: cluster.ctl(first, "status", "later.service", check=False).stdout, 30, "the unit to say why it waits",
               accept=lambda text: "bin/sleep is missing from the file store" in text)
    assert "Uploaded bin/sleep" in cluster.ctl(first, "apply", "/root/later").stderr
    assert cluster.where_truly("later.service")
    assert lives(cluster.hosts, "web@*", "kept*") == before

    # The files that the restore has lost do not keep a voter from leaving.
    cluster.wait_voters(3)
    leaving = cluster.others_of(first)[0]
    wait_until(lambda: cluster.ctl(first, "remove-machine", "--force", leaving.name, check=False), 20,
               f"{leaving.name} to be removed", accept=lambda result: result.returncode == 0)
