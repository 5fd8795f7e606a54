# SPDX-License-Identifier: Apache-2.0
"""examples/git: a timer that applies a directory of a git repository."""

from __future__ import annotations

import json
import shutil
from typing import Any

from fleet import Cluster
from lab import Host, wait_until
from pages import EXAMPLES, example, run_script
from publishing import copy_example
from testing import NotHere, lab_test
from witness import lives

TOPIC = "automation"
REPOSITORY = "/srv/deploy"
SERVICE = "fleet-git@shop.service"
STATE = "/var/lib/fleet-git/shop"
PLAIN = "[Service]\nExecStart=/bin/sleep infinity\n"


def web(command: str) -> str:
    return f"[Service]\nExecStart={command}\n[X-Fleet]\nReplicas=2\nUpdateWatchSec=2s\nUpdateOnFailure=rollback\n"


def git(host: Host, *arguments: str) -> None:
    host.run(["git", "-C", REPOSITORY, "-c", "user.name=test", "-c", "user.email=test@fleet.invalid", *arguments])


def commit(host: Host, subject: str, files: dict[str, str | None]) -> None:
    for name, text in files.items():
        if text is None:
            host.run(["rm", "-r", f"{REPOSITORY}/{name}"])
        else:
            host.write(f"{REPOSITORY}/{name}", text)
    git(host, "add", "--all")
    git(host, "commit", "--quiet", "--message", subject)


def tick(host: Host) -> bool:
    return host.systemctl("start", SERVICE, check=False, timeout=300).returncode == 0


def results(host: Host) -> dict[str, tuple[str, str]]:
    return {unit["name"]: (unit["action"], unit["result"]) for unit in json.loads(host.read(f"{STATE}/result.json"))["units"]}


def revisions(cluster: Cluster) -> list[Any]:
    path = "http://fleet/fleet/v1/history/web@.service"
    return list(json.loads(cluster.hosts[0].run(["curl", "-sf", "--unix-socket", "/run/fleet.sock", path]).stdout)["revisions"])


def install(host: Host, repository: str = f"file://{REPOSITORY}", with_timer: bool = False) -> None:
    if shutil.which("jq") is None:
        raise NotHere("jq is missing: tools/setup automation")
    copy_example(host, "git", EXAMPLES)
    host.write(f"/etc/systemd/system/{SERVICE}.d/test.conf", "[Unit]\nStartLimitIntervalSec=0\n")
    script = example("automation.md", "fleet-git-apply", {"git@git.example.org:deploy.git": f"{repository}\\nPOLL_SECONDS=2"})
    run_script(host, script if with_timer else script.partition("systemctl enable")[0])


@lab_test(tier="story", pages=["automation.md"], hosts=3, deadline_s=600)
def test_a_timer_applies_a_repository(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    cluster.wait_voters(3)
    host.run(["git", "init", "--quiet", "--initial-branch=main", REPOSITORY])
    commit(host, "first $(reboot) 'ü'",
           {"shop/web@.service": web("/bin/sleep 1d"), "shop/db.service": PLAIN, "shop/old.service": PLAIN})
    install(host, with_timer=True)
    wait_until(lambda: host.run(["grep", " 0$", f"{STATE}/applied"]), 120, "the timer to apply the first commit")
    wait_until(lambda: host.show("fleet-git@shop.timer", "SubState"), 10, "the timer to wait again",
               accept=lambda state: state == "waiting")
    host.systemctl("stop", "fleet-git@shop.timer")  # From here on, the test decides when it ticks.
    assert results(host) == dict.fromkeys(("web@.service", "db.service", "old.service"), ("created", "ok"))
    assert revisions(cluster)[0]["message"].endswith(" first $(reboot) 'ü'")

    # A number from "scale" stays, and a removed file is pruned.
    cluster.ctl(host, "scale", "web@.service=3")
    commit(host, "second", {"shop/web@.service": web("/bin/sleep 2d"), "shop/old.service": None})
    assert tick(host)
    assert results(host) == {"web@.service": ("changed", "ok"), "db.service": ("unchanged", "ok"),
                             "old.service": ("destroyed", "ok")}
    units = ("web@*", "db.service", "old.service")
    running = lives(cluster.hosts, *units)
    assert sorted(running) == ["db.service", "web@1.service", "web@2.service", "web@3.service"], running

    # A person's rollback stays, also after a commit to another directory.
    cluster.ctl(host, "rollback", "web@.service", timeout=120)
    running, history = lives(cluster.hosts, *units), revisions(cluster)
    commit(host, "elsewhere", {"README": "text\n"})
    assert tick(host) and revisions(cluster) == history

    # Nothing is pruned without the repository, without the directory, or for an empty directory.
    host.run(["mv", REPOSITORY, f"{REPOSITORY}.away"])
    assert not tick(host)
    host.run(["mv", f"{REPOSITORY}.away", REPOSITORY])
    commit(host, "no directory", {"shop": None})
    assert not tick(host)
    commit(host, "no units", {"shop/README": "text\n"})
    assert not tick(host)
    assert lives(cluster.hosts, *units) == running and revisions(cluster) == history

    # A commit that the cluster has rolled back is not applied again, and the service stays failed.
    commit(host, "broken", {"shop/web@.service": web("/bin/false"), "shop/db.service": PLAIN})
    assert not tick(host) and results(host)["web@.service"] == ("changed", "rolled-back")
    running, history = lives(cluster.hosts, *units), revisions(cluster)
    assert not tick(host) and "broken have failed before" in host.journal(SERVICE)
    assert "web@.service: rolled-back: " in host.journal(SERVICE)
    assert lives(cluster.hosts, *units) == running and revisions(cluster) == history

    # A commit that has not reached the cluster is tried again.
    commit(host, "fixed", {"shop/web@.service": web("/bin/sleep 3d")})
    host.systemctl("stop", "fleetd")
    assert not tick(host)
    host.systemctl("start", "fleetd")
    cluster.wait_ready()
    assert tick(host) and results(host)["web@.service"] == ("changed", "ok")
    assert lives(cluster.hosts, "db.service")["db.service"] == running["db.service"]

    # A rollback stays, too, if the script has not seen the end of the rollout.
    count = len(revisions(cluster))
    commit(host, "cut off", {"shop/web@.service": web("/bin/sleep 4d")})
    host.systemctl("start", "--no-block", SERVICE)
    wait_until(lambda: len(revisions(cluster)) > count, 60, "the new revision")
    host.systemctl("kill", "--signal=KILL", SERVICE)
    cluster.ctl(host, "rollback", "web@.service", timeout=120)
    history = revisions(cluster)
    assert not tick(host) and "cut off was interrupted" in host.journal(SERVICE) and revisions(cluster) == history
    host.run(["rm", f"{STATE}/pending"])
    assert tick(host) and revisions(cluster) != history


def commands(cluster: Cluster) -> list[str]:
    """The argument of sleep in each replica that runs."""
    found = [host.run(["pgrep", "--list-full", "--full", "^/bin/sleep [0-9]+d"], check=False).stdout for host in cluster.hosts]
    return [line.split()[-1] for line in "".join(found).splitlines()]


def push(host: Host, days: int, more: str = "") -> None:
    commit(host, f"{days} days", {"shop/web@.service": web(f"/bin/sleep {days}d") + more})


def begin_tick(cluster: Cluster, host: Host) -> None:
    count = len(revisions(cluster))
    host.systemctl("start", "--no-block", SERVICE)
    wait_until(lambda: len(revisions(cluster)) > count, 60, "the new revision")


def end_of_tick(host: Host) -> bool:
    return wait_until(lambda: host.show(SERVICE, "ActiveState"), 90, "the end of the apply",
                      accept=lambda state: state != "activating") == "inactive"


def check_rewritten_history(cluster: Cluster, host: Host) -> None:
    push(host, 2)
    assert tick(host)
    git(host, "reset", "--hard", "HEAD~")
    git(host, "tag", "main")
    push(host, 3)
    assert tick(host) and commands(cluster) == ["3d"] * 2, commands(cluster)


def check_damaged_repository(cluster: Cluster, host: Host) -> None:
    """What a power cut can leave behind costs one run at most."""
    for number, damage in enumerate(("touch shallow.lock", "touch index.lock", "find objects -type f -exec truncate -s0 {} +")):
        host.run(["sh", "-c", f"cd {STATE}/repository && {damage}"])
        commit(host, damage, {"shop/db.service": f"{PLAIN}[Unit]\nDescription={number}\n"})
        assert tick(host) or tick(host), host.journal(SERVICE)
        assert results(host)["db.service"] == ("changed", "ok")


def check_absent_contents(cluster: Cluster, host: Host) -> None:
    running = lives(cluster.hosts, "db.service")
    for name, command in (
            ("app", f"mkdir app; git update-index --add --cacheinfo 160000,{'1' * 40},shop/app"),
            ("app", "printf 'version https://git-lfs.github.com/spec/v1\\nsize 9\\n' >app"),
            ("service.d", "touch app; mkdir ../service.d; echo '[Service]' >../service.d/a.conf; ln -s ../service.d .")):
        host.run(["sh", "-ec", f"cd {REPOSITORY}/shop; {command}"])
        commit(host, "absent", {"shop/db.service": f"{PLAIN}ExecStartPre=/bin/ls %Y/app\n"})
        assert not tick(host) and lives(cluster.hosts, "db.service") == running, command
        assert f"{name}\n" in host.journal(SERVICE, lines=5) + "\n", host.journal(SERVICE)
        git(host, "reset", "--hard", "HEAD~")


def check_revert_after_interruption(cluster: Cluster, host: Host) -> None:
    push(host, 4)
    assert tick(host)
    push(host, 5)
    begin_tick(cluster, host)
    host.systemctl("kill", "--signal=KILL", SERVICE)
    wait_until(lambda: commands(cluster) == ["5d"] * 2, 60, "the rollout to continue")
    push(host, 4)
    assert tick(host) and commands(cluster) == ["4d"] * 2, commands(cluster)


def check_fix_during_a_rollout(cluster: Cluster, host: Host) -> None:
    push(host, 6, "ExecPrepare=/bin/sleep infinity\n")
    begin_tick(cluster, host)
    push(host, 7)
    assert end_of_tick(host) and commands(cluster) == ["7d"] * 2, commands(cluster)


def check_renamed_directory(cluster: Cluster, host: Host) -> None:
    running = lives(cluster.hosts, "web@*")
    git(host, "mv", "shop", "store")
    commit(host, "renamed", {"store/db.service": None})
    assert not tick(host) and "main has no directory shop" in host.journal(SERVICE), host.journal(SERVICE)
    host.run(["sed", "-i", "s/=shop/=store/", "/etc/fleet-git/shop.conf"])
    assert tick(host) and results(host) == {"web@.service": ("unchanged", "ok"), "db.service": ("destroyed", "ok")}
    assert lives(cluster.hosts, "web@*") == running


def begin(cluster: Cluster) -> Host:
    host = cluster.hosts[0]
    cluster.wait_voters(3)
    host.run(["git", "init", "--quiet", "--initial-branch=main", REPOSITORY])
    commit(host, "first", {"shop/web@.service": web("/bin/sleep 1d"), "shop/db.service": PLAIN})
    install(host)
    assert tick(host), host.journal(SERVICE)
    return host


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_the_cluster_follows_a_difficult_repository(cluster: Cluster) -> None:
    host = begin(cluster)
    for check in (check_rewritten_history, check_damaged_repository, check_absent_contents, check_revert_after_interruption,
                  check_fix_during_a_rollout, check_renamed_directory):
        check(cluster, host)


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_commits_reach_a_busy_cluster(cluster: Cluster) -> None:
    one, two, three = cluster.hosts
    begin(cluster)
    cluster.ctl(one, "drain", three.name, timeout=120)
    cluster.ctl(one, "run", "--unit=job", "-p", f"MachineID={one.machine_id}", "sleep", "infinity")
    wait_until(lambda: one.main_pid("job.service"), 30, "the job")
    job = one.main_pid("job.service")

    # Two hosts that apply one commit make one revision.
    one.run(["systemd-run", "--quiet", "git", "daemon", "--export-all", f"--listen={one.ip}", REPOSITORY])
    wait_until(lambda: one.run(["ss", "-Hltn", "sport = :9418"]).stdout, 30, "git daemon")
    install(two, f"git://{one.ip}{REPOSITORY}")
    push(one, 2)
    begin_tick(cluster, one)
    assert tick(two) and commands(cluster) == ["2d"] * 2, two.journal(SERVICE)
    assert end_of_tick(one) and len(revisions(cluster)) == 2

    # The leader crashes during the rollout.
    cluster.ctl(one, "transfer-leadership", three.name, check=False)
    wait_until(lambda: cluster.leader() is three, 30, "the new leader")
    push(one, 3)
    begin_tick(cluster, one)
    three.power_cut()
    assert end_of_tick(one), one.journal(SERVICE)
    three.boot()
    cluster.wait_ready()
    assert commands(cluster) == ["3d"] * 2 and lives([three], "web@*", "db.service") == {}

    # The timer's host reboots during the rollout. The cluster finishes it, and the next commit is applied.
    push(one, 4)
    begin_tick(cluster, two)
    two.reboot()
    cluster.wait_ready()
    wait_until(lambda: commands(cluster) == ["4d"] * 2, 90, "the end of the rollout")
    assert not tick(two) and "4 days was interrupted" in two.journal(SERVICE)
    push(one, 5)
    assert tick(two) and commands(cluster) == ["5d"] * 2
    assert one.main_pid("job.service") == job
