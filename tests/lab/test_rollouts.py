# SPDX-License-Identifier: Apache-2.0
"""New content reaches the instances of a unit step by step, and a failure ends that as the unit file says."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from fleet import Cluster, write_service
from lab import Host, wait_until
from testing import Needs, lab_test
from witness import homes, lives

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3, conf={"agent_ttl": "15s"})  # No machine is lost while a new leader is elected.
GOOD = "/bin/sleep infinity"
NEWER = "/bin/sleep 100000"
BAD = "/bin/false"


def write(cluster: Cluster, options: Mapping[str, str], program: str = GOOD, name: str = "web@.service") -> str:
    return write_service(cluster.hosts[0], name, {"UpdateWatchSec": "1s", **options}, program)


def count_running(cluster: Cluster, pattern: str) -> int:
    """Asks all hosts twice: a unit that moves meanwhile may be missed once."""
    return len(homes(cluster.hosts, pattern).keys() | homes(cluster.hosts[::-1], pattern).keys())


def newest(cluster: Cluster, unit: str = "web@.service") -> dict[str, Any]:
    rows = json.loads(cluster.ctl(cluster.hosts[1], "list-rollouts", "-o", "json").stdout)
    return next(row for row in rows if row["name"] == unit)


def programs(cluster: Cluster, pattern: str = "web@*") -> dict[str, int]:
    """How many of the units run which program."""
    found: dict[str, int] = {}
    for unit, hosts in homes(cluster.hosts, pattern).items():
        for name in hosts:
            host = next(host for host in cluster.hosts if host.name == name)
            command = host.show(unit, "ExecStart").split("argv[]=")
            if len(command) < 2:
                continue  # It has just stopped.
            words = command[1].split(" ;")[0]
            found[words] = found.get(words, 0) + 1
    return found


@lab_test(tier="ci")
def test_new_content_reaches_all_replicas(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path = write(cluster, {"Replicas": "4"})
    begun = cluster.ctl(one, "apply", path)
    assert "rolled out (revision 1)" in begun.stdout, begun
    assert programs(cluster) == {GOOD: 4}
    before = lives(cluster.hosts, "web@*")
    again = cluster.ctl(one, "apply", path)
    assert again.stdout == "Unit web@.service is unchanged\n", again
    assert lives(cluster.hosts, "web@*") == before

    write(cluster, {"Replicas": "4"}, NEWER)
    plan = cluster.ctl(one, "apply", "--dry-run", path)
    assert "Unit web@.service would be changed" in plan.stdout, plan
    assert lives(cluster.hosts, "web@*") == before
    done = cluster.ctl(one, "apply", "--message=a longer sleep", path)
    assert "rolled out (revision 2)" in done.stdout, done
    assert programs(cluster) == {NEWER: 4}
    assert newest(cluster)["state"] == "done"
    cluster.ctl(one, "unload", "web@")
    assert "Unit web@4.service launched" in cluster.ctl(one, "apply", path).stdout
    history = cluster.ctl(one, "history", "web@").stdout
    assert "a longer sleep" in history and "uid 0 on node1" in history, history

    back = cluster.ctl(one, "rollback", "web@")
    assert "to revision 1 (now 3)" in back.stdout, back
    assert programs(cluster) == {GOOD: 4}
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="slow")
def test_options_of_fleet_alone_restart_nothing(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path = write(cluster, {"Replicas": "3"})
    cluster.ctl(one, "apply", path)
    before = lives(cluster.hosts, "web@*")
    write(cluster, {"Replicas": "3", "UpdateParallel": "2", "UpdateOrder": "start-first"})
    assert "rolled out (revision 2)" in cluster.ctl(one, "apply", path).stdout
    assert lives(cluster.hosts, "web@*") == before
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="slow")
def test_apply_keeps_the_scaled_number_and_says_so(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path = write(cluster, {"Replicas": "2"})
    cluster.ctl(one, "apply", path)
    cluster.ctl(one, "scale", "web@=3")
    write(cluster, {"Replicas": "2"}, NEWER)
    assert "keeps 3 replicas, because its line Replicas=2 has not changed" in cluster.ctl(one, "apply", path).stdout
    assert programs(cluster) == {NEWER: 3}
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="slow")
def test_a_failure_pauses(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path = write(cluster, {"Replicas": "4"})
    cluster.ctl(one, "apply", path)
    before = lives(cluster.hosts, "web@*")
    write(cluster, {"Replicas": "4"}, BAD)
    failed = cluster.ctl(one, "apply", path, check=False)
    assert failed.returncode == 1 and "Rollout of web@.service paused: web@" in failed.stderr, failed
    after = lives(cluster.hosts, "web@*")
    assert len(after) == 3 and all(after[unit] == before[unit] for unit in after), (before, after)
    assert newest(cluster)["state"] == "paused"
    write(cluster, {"Replicas": "4"}, NEWER)
    assert "rolled out" in cluster.ctl(one, "apply", path).stdout
    assert programs(cluster) == {NEWER: 4}
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="long", topic="faults")
def test_a_rollback_does_not_tell_the_failure_again(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    cluster.ctl(one, "apply", write(cluster, {"Replicas": "2"}))
    for fix in (["rollback", "web@"], ["apply", "/root/units/web@.service"]):
        failed = cluster.ctl(one, "apply", write(cluster, {"Replicas": "2"}, "/bin/shh"), check=False)
        assert failed.returncode == 1 and "/bin/shh" in failed.stderr, failed
        write(cluster, {"Replicas": "2"})
        fixed = cluster.ctl(one, *fix)
        assert "/bin/shh" not in fixed.stderr and "retrying" not in fixed.stderr, fixed
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="ci")
def test_a_failure_goes_back(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    options = {"Replicas": "4", "UpdateOnFailure": "rollback"}
    path = write(cluster, options)
    cluster.ctl(one, "apply", path)
    before = lives(cluster.hosts, "web@*")
    write(cluster, options, BAD)
    failed = cluster.ctl(one, "apply", path, check=False)
    assert failed.returncode == 1 and "revision 2 failed; rolling back to revision 1: web@" in failed.stderr, failed
    assert failed.stderr.endswith("revision 2 failed; rolled back to revision 1 (now 3)\n"
                                  "To see more: fleetctl journal web@.service\n"), failed
    assert "Last journal entries of web@" in failed.stdout, failed
    after = lives(cluster.hosts, "web@*")
    assert programs(cluster) == {GOOD: 4}
    assert sum(after[unit] != before[unit] for unit in before) == 1, (before, after)
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="ci")
def test_failures_that_are_passed_over_are_told(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    options = {"Replicas": "3", "UpdateOnFailure": "continue"}
    path = write(cluster, options)
    cluster.ctl(one, "apply", path)
    write(cluster, options, BAD)
    failed = cluster.ctl(one, "apply", path, check=False)
    assert failed.returncode == 1 and "rolled out (revision 2); failed: web@1.service" in failed.stdout, failed
    assert "Last journal entries of web@3.service" in failed.stdout, failed
    again = cluster.ctl(one, "apply", path, check=False)
    assert again.returncode == 1 and "web@1.service has failed" in again.stderr, again
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="ci")
def test_a_failed_job_fails_every_apply(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path = write_service(one, "migrate.service", {"RunOnce": "yes"}, BAD, {"Type": "oneshot"})
    for _ in range(2):
        failed = cluster.ctl(one, "apply", path, check=False)
        assert failed.returncode == 1 and "exit status 1" in failed.stderr, failed
    cluster.ctl(one, "destroy", "migrate")


@lab_test(tier="ci")
def test_content_that_systemd_skips_is_not_healthy(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    for name, options, condition in (("skip@.service", {"Replicas": "3"}, "[Unit]\nConditionPathExists=/nowhere\n"),
                                     ("skip@.service", {"Replicas": "3"}, "[Service]\nExecCondition=/bin/false\n"),
                                     ("skip@.service", {"Replicas": "2", "UpdateOrder": "start-first"},
                                      "[Unit]\nConditionPathExists=/nowhere\n"),
                                     ("skip.service", {"Global": "yes"}, "[Unit]\nConditionPathExists=/nowhere\n")):
        path = write(cluster, options | {"UpdateWatchSec": "0"}, name=name)
        cluster.ctl(one, "apply", path)
        one.write(path, one.read(path) + condition)
        failed = cluster.ctl(one, "apply", path, check=False)
        assert failed.returncode == 1 and "is not met" in failed.stderr, failed
        assert programs(cluster, "skip*") == {GOOD: 2}, (options, failed)
        cluster.ctl(one, "destroy", name)
    # A new global unit may choose its machines by a condition.
    cluster.ctl(one, "apply", path)
    cluster.ctl(one, "destroy", name)


@lab_test(tier="ci")
def test_an_unchanged_unit_that_was_skipped_is_reported(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    for kind, status in (("simple", 1), ("oneshot", 0)):
        one.write("/root/skip.service", f"[Unit]\nConditionPathExists=/nowhere\n[Service]\nType={kind}\nExecStart=/bin/true\n")
        cluster.ctl(one, "start", "/root/skip.service", check=False)
        again = cluster.ctl(one, "apply", "/root/skip.service", check=False)
        assert again.returncode == status and ("/nowhere is not met" in again.stderr) == bool(status), again
        cluster.ctl(one, "destroy", "skip")


@lab_test(tier="slow")
def test_a_replica_that_was_removed_is_no_error(cluster: Cluster) -> None:
    """The fourth replica fails, and then "scale" removes it."""
    one = cluster.hosts[0]
    path = write(cluster, {"Replicas": "4"})
    cluster.ctl(one, "apply", path)
    write(cluster, {"Replicas": "4", "UpdateParallel": "4"}, "/bin/sh -c 'test %i != 4 && exec sleep infinity'")
    assert cluster.ctl(one, "apply", path, check=False).returncode == 1
    cluster.ctl(one, "scale", "web@=3")
    again = cluster.ctl(one, "apply", path, check=False)
    assert "does not exist" not in again.stdout + again.stderr, again
    assert "rolled out" in cluster.ctl(one, "resume", "web@").stdout
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="ci")
def test_a_new_unit_that_fits_nowhere_says_why(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path = write(cluster, {"MachineMetadata": "disk=ssd"}, name="db.service")
    started = cluster.ctl(one, "apply", path, check=False)
    assert started.returncode == 1 and "journal" not in started.stdout + started.stderr, started
    assert all(f"  {host.name} (" in started.stderr for host in cluster.hosts) and "rollback" not in started.stderr, started
    cluster.ctl(one, "destroy", "db")


@lab_test(tier="slow")
def test_a_pause_says_who_and_why(cluster: Cluster) -> None:
    one, two, _ = cluster.hosts
    path = write(cluster, {"Replicas": "2", "UpdateWatchSec": "1h"})
    cluster.ctl(one, "apply", "--no-block", path)
    cluster.ctl(two, "pause", "-m", "lunch", "web@")
    why = "paused by root on node2: lunch"
    assert why in cluster.ctl(one, "apply", path, check=False).stderr
    for words in (["list-rollouts"], ["history", "web@"], ["status"]):
        assert why in cluster.ctl(one, *words).stdout, words
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="slow")
def test_the_first_ones_are_seen_before_the_others(cluster: Cluster) -> None:
    one, two, _ = cluster.hosts
    options = {"Replicas": "4", "UpdateCanary": "1", "UpdateParallel": "50%"}
    path = write(cluster, options)
    cluster.ctl(one, "apply", path)
    write(cluster, options, NEWER)
    halted = cluster.ctl(one, "apply", path, check=False)
    assert halted.returncode == 1 and "UpdateCanary=1" in halted.stderr, halted
    assert programs(cluster) == {GOOD: 3, NEWER: 1}
    assert "is paused" in cluster.ctl(one, "start", "--replace", path).stderr
    cluster.ctl(two, "scale", "web@=5")
    assert programs(cluster) == {GOOD: 4, NEWER: 1}  # A new replica gets what was healthy before.
    assert "rolled out" in cluster.ctl(two, "resume", "web@").stdout
    assert programs(cluster) == {NEWER: 5}
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="slow")
def test_a_new_instance_runs_before_the_old_one_stops(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    options = {"Replicas": "2", "UpdateOrder": "start-first"}
    path = write(cluster, options)
    cluster.ctl(one, "apply", path)
    before = homes(cluster.hosts, "web@*")
    write(cluster, options, NEWER)
    cluster.ctl(one, "apply", "--no-block", path)
    fewest = 2

    def is_done() -> bool:
        nonlocal fewest
        fewest = min(fewest, count_running(cluster, "web@*"))
        return newest(cluster)["state"] == "done"

    wait_until(is_done, 30, "the rollout to end", accept=bool)
    assert fewest == 2, fewest
    wait_until(lambda: programs(cluster), 10, "the old instances to stop", accept=lambda found: found == {NEWER: 2})
    after = homes(cluster.hosts, "web@*")
    assert all(after[unit] != before[unit] for unit in before), (before, after)
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="slow")
def test_a_single_unit_is_watched_too(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    options = {"UpdateOnFailure": "rollback"}
    path = write(cluster, options, name="db.service")
    assert "rolled out" in cluster.ctl(one, "apply", path).stdout
    write(cluster, options, BAD, "db.service")
    failed = cluster.ctl(one, "apply", path, check=False)
    assert failed.returncode == 1 and "rolling back to revision 1: db.service" in failed.stderr, failed
    assert programs(cluster, "db.service") == {GOOD: 1}
    cluster.ctl(one, "stop", "db")
    assert "stays stopped" in cluster.ctl(one, "apply", write(cluster, options, GOOD, "db.service")).stdout
    assert programs(cluster, "db.service") == {}
    cluster.ctl(one, "destroy", "db")


@lab_test(tier="slow")
def test_a_restart_goes_step_by_step(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path = write(cluster, {"Replicas": "3", "UpdateParallel": "1"})
    cluster.ctl(one, "apply", path)
    before = lives(cluster.hosts, "web@*")
    cluster.ctl(one, "restart", "--no-block", "web@")
    fewest = 3

    def is_done() -> bool:
        nonlocal fewest
        fewest = min(fewest, count_running(cluster, "web@*"))
        return newest(cluster)["state"] == "done"

    wait_until(is_done, 30, "the restart to end", accept=bool)
    after = lives(cluster.hosts, "web@*")
    assert fewest >= 2 and all(after[unit] != before[unit] for unit in before), (fewest, before, after)
    done = cluster.ctl(one, "restart", "web@")
    assert "is restarted" in done.stdout, done
    cluster.ctl(one, "restart", "--all-at-once", "web@")
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="slow")
def test_a_restart_by_pattern_or_label_goes_step_by_step(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    for chosen in (["web@*"], ["--label=app=shop"], ["web@3", "web@"]):
        cluster.ctl(one, "start", write(cluster, {"Replicas": "3", "Labels": "app=shop", "UpdateWatchSec": "1h"}))
        before = lives(cluster.hosts, "web@*")
        cluster.ctl(one, "restart", "--no-block", *chosen)
        wait_until(lambda: cluster.ctl(one, "list-rollouts").stdout, 10, "a watched replica", accept=lambda text: "must run for" in text)
        after = lives(cluster.hosts, "web@*")
        assert sum(after.get(unit) != before[unit] for unit in before) == 1, (chosen, before, after)
        assert "has a rollout to roll back" in cluster.ctl(one, "rollback", "--label=app=shop").stderr
        cluster.ctl(one, "destroy", "web@")


@lab_test(tier="ci")
def test_a_folder_is_applied(cluster: Cluster) -> None:
    """What a timer starts is not started; unchanged units are left alone; and what is no unit file is left out."""
    one = cluster.hosts[0]
    one.run(["rm", "-rf", "/root/units"])
    write(cluster, {}, name="site.service")
    one.write("/root/units/job.service", "[Service]\nType=oneshot\nExecStart=/bin/touch /run/job-was-here\n"
              "[X-Fleet]\nMachineOf=job.timer\n")
    one.write("/root/units/job.timer", "[Timer]\nOnCalendar=yearly\n")
    one.write("/root/units/README.md", "These are our units.\n")
    first = cluster.ctl(one, "apply", "/root/units")
    assert "rolled out" in first.stdout and "job.service is stored but not started" in first.stdout, first
    assert not any(host.run(["test", "-e", "/run/job-was-here"], check=False).returncode == 0 for host in cluster.hosts)
    assert cluster.ctl(one, "is-active", "job.timer").returncode == 0
    before = lives(cluster.hosts, "*.service")
    again = cluster.ctl(one, "apply", "/root/units/").stdout.splitlines()
    assert len(again) == 3 and all(" is unchanged" in line for line in again), again
    assert lives(cluster.hosts, "*.service") == before

    assert cluster.ctl(one, "diff", "/root/units").returncode == 0
    write(cluster, {}, NEWER, "site.service")
    differs = cluster.ctl(one, "diff", "/root/units", check=False)
    assert differs.returncode == 1 and f"+ExecStart={NEWER}" in differs.stdout, differs
    assert cluster.ctl(one, "diff", "/root/nothing", check=False).returncode == 2
    cluster.ctl(one, "destroy", "site", "job.timer", "job")


@lab_test(tier="ci")
def test_somebody_else_was_faster(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path = write(cluster, {}, name="db.service")
    cluster.ctl(one, "apply", path)
    write(cluster, {}, NEWER, "db.service")
    plan = cluster.ctl(one, "apply", "--dry-run", path).stdout
    index = plan.split("--if-unchanged=")[1].split()[0]
    two = write_service(cluster.hosts[1], "db.service", {}, "/bin/sleep 7777777")
    cluster.ctl(cluster.hosts[1], "apply", two)
    refused = cluster.ctl(one, "apply", f"--if-unchanged={index}", path, check=False)
    assert refused.returncode == 1 and "it has changed in the meantime (revision 2)" in refused.stderr, refused
    cluster.ctl(one, "destroy", "db")


@lab_test(tier="ci")
def test_only_what_came_from_the_folder_is_pruned(cluster: Cluster) -> None:
    """A folder is recognised by its path and its units, on whatever host it is."""
    one, two, _ = cluster.hosts
    for host in (one, two):
        host.run(["rm", "-rf", "/root/units"])
    cluster.ctl(one, "apply", write(cluster, {}, name="own.service"))
    one.run(["rm", "-rf", "/root/units"])
    for name in ("a.service", "b.service"):
        write(cluster, {}, name=name)
    cluster.ctl(one, "apply", "/root/units")
    write_service(two, "c.service", {"UpdateWatchSec": "1s"})
    assert "destroyed" not in cluster.ctl(two, "apply", "--prune", "/root/units").stdout  # Another folder at the same path.
    two.run(["rm", "/root/units/c.service"])
    write_service(two, "a.service", {"UpdateWatchSec": "1s"})
    plan = cluster.ctl(two, "apply", "--prune", "--dry-run", "/root/units")
    assert "b.service would be destroyed" in plan.stdout and "own.service" not in plan.stdout, plan
    pruned = cluster.ctl(two, "apply", "--prune", "/root/units")
    assert "Destroyed b.service" in pruned.stdout, pruned
    assert sorted(homes(cluster.hosts, "*.service").keys() & {"a.service", "b.service", "c.service", "own.service"}) == [
        "a.service", "c.service", "own.service"]
    cluster.ctl(one, "destroy", "a", "c", "own")


@lab_test(tier="ci")
def test_folders_with_a_common_unit_prune_nothing_of_each_other(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    one.run(["rm", "-rf", "/root/units", "/root/first", "/root/second"])
    for folder, names in {"first": ("common", "a1", "a2"), "second": ("common", "b1")}.items():
        for name in names:
            write(cluster, {}, name=f"{name}.service")
        one.run(["mv", "/root/units", f"/root/{folder}"])
    cluster.ctl(one, "apply", "/root/first")
    before = lives(cluster.hosts, "*.service")
    assert "destroyed" not in cluster.ctl(one, "apply", "--prune", "/root/second").stdout
    after = lives(cluster.hosts, "*.service")
    assert all(after[f"{name}.service"] == before[f"{name}.service"] for name in ("common", "a1", "a2")), (before, after)
    one.run(["rm", "/root/first/a2.service"])
    assert "Destroyed a2.service" in cluster.ctl(one, "apply", "--prune", "/root/first").stdout
    cluster.ctl(one, "destroy", "common", "a1", "b1")


@lab_test(tier="ci")
def test_a_folder_is_told_from_its_namesakes(cluster: Cluster) -> None:
    one = cluster.hosts[0]

    def pruned(folder: str, *names: str) -> list[str]:
        one.run(["rm", "-rf", folder])
        for name in names:
            one.write(f"{folder}/f-{name}.service", f"[Service]\nExecStart={GOOD}\n[X-Fleet]\nUpdateWatchSec=0\n")
        return re.findall(r"Destroyed f-(\w+)", cluster.ctl(one, "apply", "--prune", folder).stdout)

    assert pruned("/root/live/units", "common", "live") == pruned("/root/staging/units", "common", "staging") == []
    assert pruned("/root/single", "old") == [] and pruned("/root/single", "renamed") == ["old"]
    one.run(["mkdir", "-p", "/root/shop/.git", "/root/clone/.git", "/root/blog/.git"])
    assert pruned("/root/shop/units", "a", "b") == pruned("/root/blog/units", "c", "d") == []
    assert pruned("/root/clone/units", "a") == ["b"]
    cluster.ctl(one, "destroy", "f-*")


@lab_test(tier="slow")
def test_history_says_who_did_what(cluster: Cluster) -> None:
    one, two, _ = cluster.hosts
    path = write(cluster, {"Replicas": "2", "UpdateCanary": "1"}, name="told@.service")
    cluster.ctl(one, "apply", path)
    cluster.ctl(two, "stop", "told@")
    cluster.ctl(two, "start", "told@")
    cluster.ctl(one, "scale", "told@=3")
    write(cluster, {"Replicas": "2", "UpdateCanary": "1"}, NEWER, "told@.service")
    cluster.ctl(one, "apply", path, check=False)
    told = json.loads(cluster.ctl(two, "history", "-o", "json", "told@").stdout)
    events = [(event["name"], event["event"], event.get("user", "")) for event in told["events"]]
    assert ("told@.service", "stopped", "uid 0 on node2") in events and ("told@1.service", "placed", "") in events, events
    assert ("told@.service", "scaled", "uid 0 on node1") in events, events
    assert "restarted" not in {event for _, event, _ in events}, events
    assert "stopped" in cluster.ctl(two, "history", "told@").stdout
    assert "revision 2 is paused" in cluster.ctl(two, "explain", "told@2").stdout
    cluster.ctl(one, "destroy", "told@")


@lab_test(tier="slow")
def test_a_stop_during_a_rollout_spreads_nothing(cluster: Cluster) -> None:
    """What is stopped cannot show that it is healthy. So only what had the new content starts with it."""
    one = cluster.hosts[0]
    path = write(cluster, {"Replicas": "3", "UpdateWatchSec": "60s"}, name="halt@.service")
    cluster.ctl(one, "apply", "--all-at-once", "--no-block", path)
    wait_until(lambda: programs(cluster, "halt@*"), 20, "all replicas to run", accept=lambda found: found == {GOOD: 3})
    write(cluster, {"Replicas": "3", "UpdateWatchSec": "60s"}, NEWER, "halt@.service")
    cluster.ctl(one, "apply", "--no-block", path)
    wait_until(lambda: programs(cluster, "halt@*"), 20, "one replica to have the new content",
               accept=lambda found: found == {GOOD: 2, NEWER: 1})
    cluster.ctl(one, "stop", "halt@")
    wait_until(lambda: newest(cluster, "halt@.service"), 10, "the rollout to pause", accept=lambda row: row["state"] == "paused")
    assert "the unit was stopped by" in newest(cluster, "halt@.service")["reason"]
    cluster.ctl(one, "start", "halt@")
    assert programs(cluster, "halt@*") == {GOOD: 2, NEWER: 1}
    cluster.ctl(one, "destroy", "halt@")


@lab_test(tier="ci")
def test_a_lost_machine_is_named(cluster: Cluster) -> None:
    one, lost = cluster.hosts[0], cluster.hosts[2]
    path = write(cluster, {"Global": "true"}, name="all.service")
    cluster.ctl(one, "apply", path)
    lost.cut()
    write(cluster, {"Global": "true"}, NEWER, "all.service")
    said = cluster.ctl(one, "apply", path, check=False)
    lost.mend()
    assert f"lost machines, to be updated when they are back: {lost.name}" in said.stdout, said
    wait_until(lambda: programs(cluster, "all.service"), 30, "the machine to get the new content",
               accept=lambda found: found == {NEWER: 3})
    cluster.ctl(one, "destroy", "all")


@lab_test(tier="ci")
def test_what_cannot_be_rolled_out_is_refused(cluster: Cluster) -> None:
    path = write(cluster, {"Replicas": "3", "Conflicts": "web@*", "UpdateOrder": "start-first"})
    refused = cluster.ctl(cluster.hosts[0], "apply", path, check=False)
    assert refused.returncode == 1 and "needs a machine without a replica" in refused.stderr, refused


SERVER = """
import http.server, os, socket, sys, time

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(sys.argv[2].encode())
    def log_message(self, *words):
        pass

class Server(http.server.ThreadingHTTPServer):
    daemon_threads = False  # What was accepted is answered before the end.

if "LISTEN_FDS" in os.environ:
    server = Server(("", 0), Handler, bind_and_activate=False)
    server.socket = socket.socket(fileno=3)
else:
    server = Server(("", 8000 + int(sys.argv[1])), Handler)
notify = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
notify.connect(os.environ["NOTIFY_SOCKET"].replace("@", "\\0", 1))
notify.send(b"READY=1")
import signal, threading
signal.signal(signal.SIGTERM, lambda *args: threading.Thread(target=server.shutdown).start())
server.serve_forever()
server.server_close()
"""


class Visitor:
    """Asks the replicas in turn, twenty times a second. A replica may be on any host; some host must answer."""

    def __init__(self, cluster: Cluster, replicas: int) -> None:
        self.process = cluster.hosts[0].popen(["python3", "-c", VISITS, str(replicas), *(host.ip for host in cluster.hosts)],
                                              stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def finish(self) -> dict[str, int]:
        out, _ = self.process.communicate("\n", timeout=60)
        found: dict[str, int] = json.loads(out)
        return found


VISITS = """
import collections, json, select, sys, time, urllib.request
counts = collections.Counter()
number = 0
while not select.select([sys.stdin], [], [], 0.05)[0]:
    port = 8001 + number % int(sys.argv[1])
    number += 1
    for address in sys.argv[2:]:
        try:
            counts[urllib.request.urlopen(f"http://{address}:{port}/", timeout=5).read().decode()] += 1
            break
        except OSError:
            continue
    else:
        counts["failed"] += 1
print(json.dumps(counts))
"""


@lab_test(tier="ci")
def test_no_visitor_notices_a_new_version(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    for host in cluster.hosts:
        host.write("/root/server.py", SERVER)

    def write_web(version: str) -> str:
        return write_service(one, "web@.service", {"Replicas": "3", "UpdateOrder": "start-first", "UpdateWatchSec": "1s"},
                             f"/usr/bin/python3 /root/server.py %i {version}", {"Type": "notify"})

    path = write_web("old")
    cluster.ctl(one, "apply", path)
    visitor = Visitor(cluster, 3)
    write_web("new")
    cluster.ctl(one, "apply", path)
    wait_until(lambda: programs(cluster), 20, "the old instances to stop", accept=lambda found: sum(found.values()) == 3)
    counts = visitor.finish()
    assert counts.get("failed", 0) == 0 and counts["old"] > 10 and counts["new"] > 0, counts
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="ci")
def test_a_socket_unit_holds_the_visitors(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    for host in cluster.hosts:
        host.write("/root/server.py", SERVER)
    one.run(["rm", "-rf", "/root/units"])

    def write_web(version: str) -> None:
        write_service(one, "web@.service", {"Replicas": "3", "MachineOf": "web@%i.socket", "UpdateWatchSec": "1s"},
                      f"/usr/bin/python3 /root/server.py %i {version}", {"Type": "notify"})

    one.write("/root/units/web@.socket", "[Socket]\nListenStream=800%i\n[X-Fleet]\nReplicas=3\nUpdateWatchSec=1s\n")
    write_web("old")
    cluster.ctl(one, "apply", "/root/units")
    visitor = Visitor(cluster, 3)
    write_web("new")
    cluster.ctl(one, "apply", "/root/units")
    counts = visitor.finish()
    assert counts.get("failed", 0) == 0 and counts["old"] > 10 and counts["new"] > 0, counts

    # systemd starts no socket anew while its service runs, so both change at once.
    one.write("/root/units/web@.socket", "[Socket]\nListenStream=800%i\nBacklog=64\n[X-Fleet]\nReplicas=3\nUpdateWatchSec=1s\n")
    write_web("newest")
    both = cluster.ctl(one, "apply", "/root/units")
    assert both.stdout.count("rolled out") == 2, both
    assert len(homes(cluster.hosts, "web@*.service")) == 3
    assert cluster.ctl(one, "is-active", "web@1.socket", "web@2.socket", "web@3.socket").returncode == 0
    cluster.ctl(one, "destroy", "web@.socket", "web@.service")


@contextmanager
def without(leader: Host, fault: str) -> Iterator[None]:
    if fault == "killed":
        leader.run(["systemctl", "kill", "-s", "KILL", "fleetd"])
        yield
        return
    begin, end = (leader.freeze, leader.thaw) if fault == "frozen" else (leader.cut, leader.mend)
    begin()
    try:
        yield
    finally:
        end()


def lose_leaders(cluster: Cluster, faults: Sequence[str]) -> None:
    """One fault in each step of a rollout. An updated replica is not active before the test has opened its gate."""
    one, options = cluster.hosts[0], {"Replicas": str(len(faults)), "UpdateWatchSec": "1s"}
    cluster.wait_voters(3)
    cluster.ctl(one, "apply", write(cluster, options))
    untouched = lives(cluster.hosts, "web@*")
    gate = {"ExecStartPre": "/bin/sh -c 'until rm /run/gate-%n 2>/dev/null; do sleep 0.1; done'"}
    cluster.ctl(one, "apply", "--no-block", write_service(one, "web@.service", options, NEWER, gate))
    for fault in faults:
        [(home, unit)] = wait_until(lambda: [(host, unit) for host in cluster.hosts for unit in untouched
                                             if host.show(unit, "SubState") == "start-pre"], 30, "the next step")
        del untouched[unit]
        leader = cluster.wait_leader(deadline_s=30)
        with without(leader, fault):
            asked = next(host for host in cluster.hosts if host is not leader)
            wait_until(lambda: cluster.ctl(asked, "set", "failure_limit_burst="), 30, "another leader")
        cluster.wait_ready()
        assert untouched.items() <= lives(cluster.hosts, "web@*").items() and count_running(cluster, "web@*") >= len(faults) - 1
        home.write(f"/run/gate-{unit}", "")
    wait_until(lambda: newest(cluster)["state"], 60, "the rollout to end", accept=lambda state: state == "done")
    assert programs(cluster) == {NEWER: len(faults)}
    cluster.ctl(one, "destroy", "web@")


@lab_test(tier="slow")
def test_another_leader_goes_on(cluster: Cluster) -> None:
    lose_leaders(cluster, ("killed", "frozen", "cut off"))


@lab_test(tier="long", topic="faults", deadline_s=240)
def test_each_fault_of_the_leader_in_each_step(cluster: Cluster) -> None:
    lose_leaders(cluster, ("frozen", "cut off", "killed"))
    lose_leaders(cluster, ("cut off", "killed", "frozen"))


@lab_test(tier="slow")
def test_a_global_unit_is_updated_host_by_host(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    options = {"Global": "true"}
    path = write(cluster, options, name="agent.service")
    cluster.ctl(one, "apply", path)
    before = {host: host.main_pid("agent.service") for host in cluster.hosts}
    write(cluster, options, BAD, "agent.service")
    failed = cluster.ctl(one, "apply", path, check=False)
    assert failed.returncode == 1 and "paused: node" in failed.stderr, failed
    after = {host: host.main_pid("agent.service") for host in cluster.hosts}
    assert sorted(after[host] == before[host] for host in before) == [False, True, True], (before, after)
    kept = next(host for host in before if after[host] == before[host])
    kept.systemctl("restart", "fleetd")  # A host that joins, or whose daemon starts, gets no bad content.
    cluster.wait_ready()
    assert kept.main_pid("agent.service") == before[kept]
    assert "Rolled back" in cluster.ctl(one, "rollback", "agent").stdout
    assert programs(cluster, "agent.service") == {GOOD: 3}
    assert kept.main_pid("agent.service") == before[kept]
    write(cluster, options, NEWER, "agent.service")
    cluster.ctl(one, "apply", path)
    assert programs(cluster, "agent.service") == {NEWER: 3}
    before = {host: host.main_pid("agent.service") for host in cluster.hosts}
    assert "is restarted" in cluster.ctl(one, "restart", "agent").stdout
    assert all(host.main_pid("agent.service") != pid for host, pid in before.items())
    cluster.ctl(one, "destroy", "agent")


@lab_test(tier="slow")
def test_units_of_one_machine_are_updated_together(cluster: Cluster) -> None:
    """The companion's new content fails, so only the first pair has changed."""
    one = cluster.hosts[0]
    one.run(["rm", "-rf", "/root/units"])
    both = {"Replicas": "3", "UpdateParallel": "1"}
    companion = {**both, "MachineOf": "web@%i.service"}
    write(cluster, both)
    write(cluster, companion, name="log@.service")
    cluster.ctl(one, "apply", "/root/units")
    before = lives(cluster.hosts, "*@*")
    write(cluster, both, NEWER)
    write(cluster, companion, BAD, "log@.service")
    failed = cluster.ctl(one, "apply", "/root/units", check=False)
    assert failed.returncode == 1 and "log@1.service" in failed.stderr, failed
    after = lives(cluster.hosts, "*@*")
    assert {unit for unit in before if after.get(unit) != before[unit]} == {"web@1.service", "log@1.service"}, after
    write(cluster, companion, NEWER, "log@.service")
    paused = cluster.ctl(one, "apply", "/root/units", check=False)
    assert "rolled out" in paused.stdout and "Rollout of web@.service paused" in paused.stderr, paused
    assert "rolled out" in cluster.ctl(one, "resume", "web@").stdout
    assert programs(cluster) == {NEWER: 3} and programs(cluster, "log@*") == {NEWER: 3}
    cluster.ctl(one, "destroy", "log@", "web@")


@lab_test(tier="ci")
def test_a_program_that_ends_again_and_again_fails(cluster: Cluster) -> None:
    """systemd starts it again each time. The third further start ends the rollout; the first one does not."""
    one = cluster.hosts[0]
    path = write(cluster, {"Replicas": "3", "UpdateWatchSec": "3s"})
    cluster.ctl(one, "apply", path)
    write_service(one, "web@.service", {"Replicas": "3", "UpdateWatchSec": "3s"}, "/bin/sleep 0.3",
                  {"Restart": "always", "RestartSec": "100ms", "StartLimitInterval": "0"})
    failed = cluster.ctl(one, "apply", path, check=False)
    assert failed.returncode == 1 and "it was started 4 times since its update" in failed.stderr, failed
    again = cluster.ctl(one, "resume", "web@", check=False)
    assert again.returncode == 1 and "it was started 4 times" in again.stderr, again
    assert programs(cluster).get(GOOD) == 2
    cluster.ctl(one, "destroy", "web@")
