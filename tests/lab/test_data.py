# SPDX-License-Identifier: Apache-2.0
"""No start goes without the newest data: after a rename, from another directory, after a restore, or by Restart=."""

from __future__ import annotations

from containers import Image, give_podman, inside, podman
from fleet import Cluster
from lab import Host, wait_until
from test_local_state import said, start, starts
from testing import lab_test

TOPIC = "containers"
SLEEPS = "[Service]\nExecStart=/bin/sleep infinity\n"


def apply(cluster: Cluster, files: dict[str, str], *options: str) -> str:
    """Replaces and applies the directory of these files."""
    host, directory = cluster.hosts[0], "/root/" + next(iter(files)).split("/")[0]
    host.run(["rm", "-rf", directory])
    for path, text in files.items():
        host.write(f"/root/{path}", text)
    result = cluster.ctl(host, "apply", *options, directory, check=False, timeout=120)
    return f"{result.returncode}: {result.stdout}{result.stderr}"


def expect(text: str, status: int, *pieces: str) -> None:
    assert text.startswith(f"{status}:") and all(piece in text for piece in pieces), text


def wait_said(cluster: Cluster, host: Host, piece: str, *arguments: str) -> None:
    wait_until(lambda: said(cluster, host, *arguments), 40, piece, accept=lambda text: piece in text)


def wait_guarded(host: Host, unit: str, option: str) -> None:
    wait_until(lambda: "fleet-state@" in host.show(unit, option), 30, "the guard")


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_state_directories(cluster: Cluster) -> None:
    home, other = start(cluster, "my-db", {"Restart": "always", "DynamicUser": "yes"})
    wait_guarded(home, "my-db.service", "Requires")
    assert starts(home, "my-db") == [home.name]
    home.systemctl("kill", "-s", "KILL", "my-db")
    wait_until(lambda: len(starts(home, "my-db")) == 2, 20, "a restart with the data")
    for remedy, count in ((["restart", "my-db"], 3), (["move", "my-db", home.name, "--empty"], 1)):
        home.run(["sh", "-c", "mv /var/lib/private/my-db /var/lib/away; systemctl kill -s KILL my-db"])
        wait_said(cluster, other, "its state is missing: /var/lib/my-db", "status")
        wait_until(lambda: home.show("my-db.service", "SubState") != "auto-restart" and not home.show("my-db.service", "Job"),
                   20, "the restart to end")
        assert not starts(home, "my-db")
        if remedy[0] == "restart":
            home.run(["mv", "/var/lib/away", "/var/lib/private/my-db"])
        cluster.ctl(other, *remedy)
        wait_until(lambda: len(starts(home, "my-db")) == count, 20, "the start")

    expect(apply(cluster, {"a/far.service": f"{SLEEPS}StateDirectory=my-db\n[X-Fleet]\nMachineID={other.name}\n"}, "--dry-run"),
           0, f"/var/lib/my-db has the data of my-db.service on {home.name}")

    never = f"{SLEEPS}StateDirectory=never\n[X-Fleet]\nUpdateWatchSec=100ms\n"
    expect(apply(cluster, {"n/never.service": f"{never}MachineID={home.name}\nExecPrepare=/bin/false\n"}), 1)
    cluster.ctl(home, "destroy", "never")
    expect(apply(cluster, {"n/never.service": f"{never}MachineID={other.name}\n"}), 0)

    first = {"f/sf.service": f"{SLEEPS}StateDirectory=sf\n[X-Fleet]\nUpdateOrder=start-first\nUpdateWatchSec=100ms\n"}
    cluster.ctl(home, "set", "sticky_state=no")
    expect(apply(cluster, first), 0)
    expect(said(cluster, home, "set", "sticky_state=yes"), 0, "sf.service is not sticky", "use stop-first")
    expect(apply(cluster, first), 0, "use stop-first")


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_a_restore_after_a_move(cluster: Cluster) -> None:
    """The new home has unloaded the unit, as a reboot would. So only its disk knows of the move."""
    old, new = start(cluster, "db")
    cluster.ctl(old, "backup", "/root/backup")
    new.write("/var/lib/db/starts", old.read("/var/lib/db/starts"))
    cluster.ctl(old, "move", "db", new.name, "--copied")
    wait_until(lambda: len(starts(new, "db")) == 2, 20, "the start")
    cluster.ctl(old, "unload", "db")
    for host in cluster.hosts:
        host.run(["sh", "-c", "systemctl stop fleetd; rm -rf /var/lib/fleet/*"], timeout=60)
        cluster.configure(host, {"bootstrap": None, "join": None})
    old.run(["fleetd", "--restore", "/root/backup"], timeout=60)
    for host in cluster.hosts:
        host.systemctl("start", "fleetd")
    wait_said(cluster, old, "waits until all machines have joined", "status", "db")
    new.write("/root/token", cluster.ctl(old, "join-token").stdout, 0o600)
    cluster.ctl(new, "join", old.ip, "--token-file", "/root/token")
    wait_said(cluster, old, f"{old.name}, is from a backup or recovery, and {new.name} has used the data since", "status")
    cluster.ctl(old, "move", "db", new.name, "--copied")
    wait_until(lambda: len(starts(new, "db")) == 3, 20, "a start with the newest data")
    assert starts(old, "db") == [old.name]


@lab_test(tier="long", hosts=2, spare=1, deadline_s=240)
def test_a_backup_that_lacks_a_machine_and_a_unit(cluster: Cluster) -> None:
    old, new = cluster.lab.hosts
    for unit in ("db", "late"):
        old.write(f"/root/{unit}.service", f"{SLEEPS}StateDirectory={unit}\n")
    old.write("/root/stopped.service", SLEEPS)
    cluster.ctl(old, "start", "/root/db.service", "/root/stopped.service")
    cluster.ctl(old, "stop", "stopped")
    cluster.ctl(old, "backup", "/root/backup")
    cluster.ctl(old, "start", "stopped")
    cluster.add(new)
    cluster.ctl(old, "start", "/root/late.service")
    assert new.is_active("late.service")
    cluster.ctl(old, "move", "db", new.name, "--empty")
    for host in cluster.hosts:
        host.run(["sh", "-c", "systemctl stop fleetd; rm -rf /var/lib/fleet/*"], timeout=60)
        cluster.configure(host, {"bootstrap": None, "join": None})
    old.run(["fleetd", "--restore", "/root/backup"], timeout=60)
    for host in cluster.hosts:
        host.systemctl("start", "fleetd")
    wait_said(cluster, old, "the data was moved or deleted since", "status", "db")
    wait_until(lambda: not old.is_active("stopped.service"), 10, "the stop that the backup has")
    cluster.ctl(old, "destroy", "stopped")
    new.write("/root/token", cluster.ctl(old, "join-token").stdout, 0o600)
    cluster.ctl(new, "join", old.ip, "--token-file", "/root/token")
    cluster.ctl(old, "move", "db", new.name, "--copied")
    expect(said(cluster, old, "start", "/root/late.service"), 1, f"{new.name} has had the data before the restore")
    cluster.ctl(old, "move", "late", new.name, "--copied")
    assert new.is_active("db.service") and new.is_active("late.service")
    assert "late" not in old.run(["ls", "/var/lib"]).stdout.split()


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_volumes(cluster: Cluster) -> None:
    image = give_podman(cluster).push("db:1", Image("db"))
    head = f"[X-Fleet]\nUpdateWatchSec=100ms\n[Container]\nImage={image}\n"
    db = f"{head}PodmanArgs=-v rows:/data\n"
    expect(apply(cluster, {"d/db.container": db}), 0)
    [home] = cluster.where_truly("db.service")
    other, pid = cluster.others_of(home)[0], home.main_pid("db.service")
    inside(home, "db.service", "touch /data/row")
    wait_guarded(home, "db.service", "ExecStartPre")
    expect(said(cluster, home, "drain", home.name), 1, "fleetctl move db.service")
    cluster.ctl(home, "uncordon", home.name)
    assert home.main_pid("db.service") == pid

    expect(apply(cluster, {"e/backup.container": f"{head}Volume=rows:/data:ro\nExec=ls /data/row\n[Service]\nType=oneshot\n",
                           "e/backup.timer": "[Timer]\nOnActiveSec=1\nAccuracySec=1\n"}), 0)
    wait_said(cluster, home, "succeeded", "list-runs", "backup")
    expect(apply(cluster, {"d/pg.container": db}, "--prune"), 0)
    assert inside(home, "pg.service", "ls /data") == "row"

    wait_guarded(home, "pg.service", "ExecStartPre")
    home.systemctl("stop", "pg.service")
    podman(home, "volume", "rm", "rows")
    assert home.run(["systemctl", "start", "pg.service"], check=False).returncode != 0
    podman(home, "volume", "create", "rows-old")  # Podman takes "rows" for an abbreviation.
    assert home.run(["systemctl", "start", "pg.service"], check=False).returncode != 0

    home.run(["mkdir", "-p", "/srv/db"])
    path = f"{head}Volume=/srv/db:/data\n[Service]\nRestart=always\n[X-Fleet]\n"
    expect(apply(cluster, {"p/path.container": f"{path}MachineID={other.name}\n"}), 1)
    expect(apply(cluster, {"p/path.container": f"{path}MachineID={home.name}\n"}), 0)


@lab_test(tier="long", hosts=2, spare=1, deadline_s=240)
def test_a_late_machine_with_newer_data(cluster: Cluster) -> None:
    """Also: a timer's runs are recorded after the restore, and a boot repeats no run that a user has started."""
    old, new = cluster.lab.hosts
    here = f"[X-Fleet]\nUpdateWatchSec=100ms\nMachineID={old.name}\n"
    command = f"{here}[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo ran >>/var/lib/%N'\n"
    expect(apply(cluster, {"t/tick.service": command, "t/tick.timer": f"{here}[Timer]\nOnCalendar=*:*:0/5\nAccuracySec=1\n",
                           "t/rare.service": command, "t/rare.timer": f"{here}[Timer]\nOnActiveSec=1d\n"}), 0)
    cluster.ctl(old, "backup", "/root/backup")
    cluster.add(new)
    db = f"{SLEEPS}StateDirectory=db\n[X-Fleet]\nUpdateWatchSec=100ms\n"
    expect(apply(cluster, {"d/db.service": db}), 0)
    assert new.is_active("db.service")
    rows = {"r/rows.service": db.replace("=db", "=rows") + f"MachineID={new.name}\n"}
    expect(apply(cluster, rows), 0)
    new.write("/var/lib/rows/1", "")
    for host in cluster.hosts:
        host.run(["sh", "-c", "systemctl stop fleetd; rm -rf /var/lib/fleet/*"], timeout=60)
        cluster.configure(host, {"bootstrap": None, "join": None})
    old.run(["fleetd", "--restore", "/root/backup"], timeout=60)
    for host in cluster.hosts:
        host.systemctl("start", "fleetd")
    wait_said(cluster, old, "active", "status", "tick.timer")
    runs = said(cluster, old, "list-runs", "tick").count("succeeded")
    expect(apply(cluster, {"d/db.service": db}), 0)
    new.write("/root/token", cluster.ctl(old, "join-token").stdout, 0o600)
    cluster.ctl(new, "join", old.ip, "--token-file", "/root/token")
    wait_said(cluster, old, f"{new.name} has had the data before the restore", "status")
    assert old.is_active("db.service")
    dump = {"j/dump.service": "[Service]\nType=oneshot\nStateDirectory=rows\nExecStart=cat %S/rows/1\n[X-Fleet]\nRunOnce=yes\n"}
    expect(apply(cluster, dump), 1, f"/var/lib/rows was on {new.name}")
    expect(apply(cluster, rows), 0)
    expect(apply(cluster, dump), 0)
    wait_said(cluster, old, "succeeded", "list-runs", "dump")
    cluster.ctl(old, "move", "db", new.name, "--copied")
    expect(apply(cluster, {"d/pg.service": db}, "--prune"), 0)
    expect(said(cluster, old, "move", "db", old.name, "--copied"), 1, "pg.service has its data now")
    wait_until(lambda: said(cluster, old, "list-runs", "tick").count("succeeded") > runs + 1, 30, "the timer's runs")

    cluster.ctl(old, "start", "rare.service")
    wait_said(cluster, old, "succeeded", "list-runs", "rare")
    old.power_cut()
    old.boot()
    wait_until(lambda: old.is_active("rare.timer"), 60, "the timer")
    wait_said(cluster, old, "0:", "is-system-running")
    assert old.read("/var/lib/rare") == "ran\n"


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_a_job_gets_its_secret_and_its_volume_file(cluster: Cluster) -> None:
    image = give_podman(cluster).push("db:1", Image("db"))
    host, other = cluster.hosts
    host.write("/srv/share/row", "")
    job = f"[X-Fleet]\nRunOnce=yes\nMachineID={host.name}\n[Service]\nType=oneshot\n[Container]\nImage={image}\n"
    files = {"j/job.container": f"{job}Secret=pw\nPodmanArgs=-v systemd-share:/data\nExec=ls /data/row /run/secrets/pw\n",
             "j/share.volume": "[Volume]\nDevice=/srv/share\nType=none\nOptions=bind\n"}
    expect(apply(cluster, {**files, "j/web.service": f"{SLEEPS}LoadCredential=key\nLoadCredential=salt\n"}),
           1, "unknown credential pw", "also missing: key, salt")
    podman(other, "secret", "create", "pw", "/proc/version")
    expect(apply(cluster, files), 1, "secrets")
    host.write("/root/pw", "value")
    expect(said(cluster, host, "set-credential", "pw", "--file=/root/pw"), 0, "is started now")
    wait_said(cluster, host, "succeeded", "list-runs", "job")
