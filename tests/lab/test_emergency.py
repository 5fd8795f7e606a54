# SPDX-License-Identifier: Apache-2.0
"""Follows docs/guide/emergency.md: one cluster loses its data, a host, its majority, and then all hosts."""

from __future__ import annotations

from fleet import Cluster
from lab import Host, wait_until
from pages import example, on_terminal, run_script
from test_backup_addon import QUICK, add_backup, lose, set_up_vault
from testing import lab_test

TOPIC = "streams"
PAGE = "emergency.md"


def assert_notes(cluster: Cluster, host: Host, **notes: str) -> None:
    """Each unit runs, and has this text in its data."""
    for unit, note in notes.items():
        assert wait_until(lambda: cluster.ctl(host, "exec", unit, "cat", f"/var/lib/{unit}/note").stdout, 60, unit) == note


def assert_status_names_the_page(host: Host, problem: str) -> None:
    shown = wait_until(lambda: on_terminal(host, "fleetctl status")[1], 60, problem, accept=lambda text: problem in text)
    assert f"docs/guide/{PAGE}" in shown, shown


@lab_test(tier="story", pages=[PAGE], hosts=5, spare=2, conf={"agent_ttl": "5s"}, deadline_s=600)
def test_each_loss(cluster: Cluster) -> None:
    one, two, three, new_host, _ = cluster.lab.hosts
    set_up_vault(cluster)
    cluster.ctl(one, "cordon", one.name, two.name)
    for unit in ("db", "uploads"):
        one.write(f"/root/wiki/{unit}.service", f"[Service]\nExecStart=/bin/sleep 1d\nStateDirectory={unit}\n{QUICK}")
    cluster.ctl(one, "apply", "/root/wiki")
    cluster.ctl(one, "uncordon", one.name)
    run_script(three, "printf saved | tee /var/lib/{db,uploads}/note")
    add_backup(cluster)

    before = {"2027-01-31 12:00 UTC": run_script(one, "date -u -d 1sec '+%F %T UTC'").strip()}
    run_script(three, "printf damaged | tee /var/lib/{db,uploads}/note")
    run_script(one, example(PAGE, "restore --dry-run --replace", before))
    assert_notes(cluster, one, db="saved", uploads="saved")

    three.write("/var/lib/db/note", "mirrored")
    run_script(one, "echo MirrorIntervalSec=1h >>wiki/db.service; fleetctl apply wiki/")
    lose(cluster, three)
    assert_status_names_the_page(one, "node3 is lost")
    for words in ("list-mirrors", "move --mirror", "--lost --dry-run"):
        run_script(one, example(PAGE, words))
    assert_notes(cluster, one, db="mirrored", uploads="saved")

    two.power_cut()
    assert_status_names_the_page(one, "no leader")
    assert two.name in cluster.ctl(one, "list-members").stdout
    assert "Log:" in run_script(one, example(PAGE, "--recover-quorum --show"))
    one.write("/root/recover", example(PAGE, "--recover-quorum\n"))
    run_script(one, "script -qec 'sh -e recover' /dev/null", input="recover\n")  # It asks only on a terminal.
    wait_until(lambda: cluster.state_of(two) in ("missing", "lost"), 120, "the dead voter's state")
    run_script(one, example(PAGE, "list-mirrors", {"node3": "node2 node3"}) + example(PAGE, "remove-machine"))
    assert_notes(cluster, one, db="mirrored", uploads="saved")

    one.power_cut()
    new = Cluster(cluster.lab, cluster.conf, hosts=[new_host])
    new.configure(new_host, {"bootstrap": None})
    new.install(new_host)
    new_host.systemctl("start", "fleetd")
    new_host.write("/root/password.txt", "choose-a-long-one")
    run_script(new_host, example(PAGE, "fleetd --restore"))
    new.wait_leader()
    run_script(new_host, example(PAGE, "grep -q joining"))
    assert_notes(new, new_host, db="saved", uploads="saved")
    run_script(new_host, "for old in node1 node2 node3; do fleetctl remove-machine $old; done")
    assert "db.service is saved" in run_script(new_host, example(PAGE, "save-now"))
