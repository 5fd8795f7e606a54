# SPDX-License-Identifier: Apache-2.0
"""A new value of a credential reaches every instance, and a unit leaves a machine that cannot prepare it."""

from __future__ import annotations

from fleet import Cluster, write_service
from lab import wait_until
from test_credentials import FAST, digest, listed, put, reader, seen, set_up, starts, wait_seen
from testing import Needs, lab_test

TOPIC = "applications"
SHARED = True
NEEDS = Needs(hosts=3, conf={"agent_ttl": "8s"})


def refused(cluster: Cluster, *arguments: str) -> str:
    done = cluster.ctl(cluster.hosts[0], *arguments, check=False, timeout=40)
    assert done.returncode == 1, done
    return done.stdout + done.stderr


@lab_test(tier="long")
def test_a_rollback_keeps_a_new_value_due(cluster: Cluster) -> None:
    client = cluster.hosts[0]
    rules = {"Replicas": "3", "UpdateOnFailure": "rollback", "UpdateWatchSec": "3s"}
    set_up(cluster)
    put(cluster, "pw", "old")
    cluster.ctl(client, "apply", reader(client, "r@.service", {"LoadCredential": "pw"}, rules))
    broken = write_service(client, "r@.service", rules, "/bin/false", {"LoadCredential": "pw"})
    put(cluster, "pw", "new", "--no-block")
    refused(cluster, "apply", broken)
    for name in ("r@1", "r@2", "r@3"):
        wait_seen(cluster.wait_active(f"{name}.service")[0], name, {"pw": "new"})
    assert starts(cluster, "r@3") == 2


@lab_test(tier="long")
def test_a_value_set_during_a_rollout_stays_due(cluster: Cluster) -> None:
    client = cluster.hosts[0]
    for rules, at_once in (({"Global": "yes"}, False), ({"Replicas": "3", "UpdateOrder": "start-first"}, False),
                           ({"Replicas": "3"}, True)):
        name = "g.service" if "Global" in rules else "s@.service"
        set_up(cluster)
        put(cluster, "pw", "old")
        cluster.ctl(client, "apply", reader(client, name, {"LoadCredential": "pw"}, rules))
        slow = reader(client, name, {"LoadCredential": "pw", "Environment": "V=2"}, {**rules, "UpdateWatchSec": "5min"})
        cluster.ctl(client, "apply", "--no-block", slow)
        put(cluster, "pw", "new", "--no-block")
        if at_once:
            cluster.ctl(client, "apply", "--all-at-once", reader(client, name, {"LoadCredential": "pw"}, rules))
        else:
            cluster.ctl(client, "rollback", name)
        for instance in ["g"] if "Global" in rules else ["s@1", "s@2", "s@3"]:
            for host in cluster.wait_active(f"{instance}.service", 3 if "Global" in rules else 1):
                wait_seen(host, instance, {"pw": "new"})


@lab_test(tier="long")
def test_a_new_value_is_prepared(cluster: Cluster) -> None:
    client = cluster.hosts[0]
    set_up(cluster)
    put(cluster, "tls.cert", "1")
    put(cluster, "tls.key", "1")
    check = {"ExecPrepare": "/bin/sh -c 'echo >>/run/starts-check; cmp %d/tls.cert %d/tls.key'"}
    cluster.ctl(client, "apply", reader(client, "tls.service", {"ImportCredential": "tls.*"}, check))
    said = put(cluster, "tls.cert", "2", check=False)
    assert "ExecPrepare= failed" in said and "keeps running" in said and starts(cluster, "tls") == 1, said
    put(cluster, "tls.key", "2")
    wait_seen(cluster.where_truly("tls.service")[0], "tls", {"tls.cert": "2", "tls.key": "2"})
    cluster.ctl(client, "restart", "tls.service")
    assert starts(cluster, "tls") == starts(cluster, "check") == 3
    put(cluster, "tls.key", "3", "--no-restart")
    assert "ExecPrepare= failed" in refused(cluster, "restart", "--all-at-once", "tls.service")
    assert starts(cluster, "tls") == 3 and cluster.where_truly("tls.service")
    cluster.ctl(client, "stop", "tls.service")


@lab_test(tier="long")
def test_a_limit_stops_no_unit(cluster: Cluster) -> None:
    client, first, second = cluster.hosts
    set_up(cluster)
    put(cluster, "limited", "x", f"--only-on={first.name}")
    cluster.ctl(client, "apply", reader(client, "db.service", {"LoadCredential": "limited", "StateDirectory": "db"}),
                reader(client, "web.service", {"LoadCredential": "limited"}, {"ExecPrepare": f"/bin/test %H != {client.name}"}))
    assert "db.service would be stopped" in put(cluster, "limited", "x", f"--only-on={second.name}", check=False)
    assert cluster.where_truly("db.service") == [first]
    cluster.ctl(client, "unload", "db.service")
    put(cluster, "limited", "x", f"--only-on={second.name}")
    assert cluster.where_truly("web.service") == [second]
    assert "ExecPrepare= failed" in put(cluster, "limited", "x", f"--only-on={client.name}", check=False)
    assert cluster.where_truly("web.service") == [second]
    said = put(cluster, "registry-auth", "user:hunter2", check=False)
    assert "podman login" in said and "hunter2" not in said, said


@lab_test(tier="long")
def test_a_failed_preparation_on_another_machine_is_rolled_back(cluster: Cluster) -> None:
    client, first, second = cluster.hosts
    set_up(cluster)
    cluster.ctl(client, "apply", reader(client, "m.service", {}, {"MachineID": first.name}))
    rules = {"MachineID": second.name, "ExecPrepare": "/bin/false", "UpdateOnFailure": "rollback"}
    said = refused(cluster, "apply", reader(client, "m.service", {"Environment": "V=2"}, rules))
    assert cluster.wait_active("m.service") == [first] and starts(cluster, "m") == 1, said


@lab_test(tier="long")
def test_apply_predicts_an_update_in_place_and_a_canary(cluster: Cluster) -> None:
    client = cluster.hosts[0]
    rules = {"Replicas": "3", "Announce": "8080", "UpdateOrder": "start-first"}

    def apply(version: int, more: dict[str, str], *options: str) -> str:
        unit = reader(client, "w@.service", {"Environment": f"V={version}"}, {**rules, **more})
        return cluster.ctl(client, "apply", *options, unit).stderr

    set_up(cluster)
    assert "in place" not in apply(1, {})
    assert "in place" not in apply(2, {"Announce": "808%i"}, "--dry-run")
    assert "in place" in apply(2, {}, "--dry-run") and "port" in apply(2, {})
    apply(3, {"UpdateCanary": "3"}, "--dry-run")
    canary = reader(client, "w@.service", {}, {**rules, "UpdateCanary": "1"})
    assert "would pause" in refused(cluster, "apply", "--dry-run", canary)
    refused(cluster, "apply", canary)
    assert "would stay paused" in refused(cluster, "apply", "--dry-run", canary)


@lab_test(tier="long")
def test_a_machine_that_cannot_get_a_value_is_named(cluster: Cluster) -> None:
    client = cluster.hosts[0]
    home = next(host for host in cluster.hosts[1:] if host is not cluster.wait_leader())

    def started_with(value: str) -> bool:
        home.systemctl("start", "job.service")
        return seen(home, "job") == {"token": digest(value)}

    set_up(cluster)
    put(cluster, "token", "old")
    job = reader(client, "job.service", {"LoadCredential": "token", "Type": "oneshot"}, {"MachineID": home.name}, "once")
    cluster.ctl(client, "load", job)
    home.systemctl("stop", "fleetd")
    try:
        done = cluster.ctl(client, "set-credential", "token", input="new", check=False)
        assert done.returncode == 5 and home.name in done.stderr, done
        assert listed(cluster, "token")["outdated"] == ["job.service"]
    finally:
        home.systemctl("start", "fleetd")
    wait_until(lambda: not listed(cluster, "token").get("outdated"), 20, "the value to arrive")
    cluster.ctl(client, "start", "job.service")
    put(cluster, "token", "newest")
    wait_until(lambda: started_with("newest"), 10, "a start by systemd to have the value")


@lab_test(tier="long")
def test_a_unit_without_a_value_cannot_move(cluster: Cluster) -> None:
    client = cluster.hosts[0]
    set_up(cluster)
    put(cluster, "gone", "x")
    cluster.ctl(client, "apply", reader(client, "a.service", {"LoadCredential": "gone"}))
    loss = f"--lose={cluster.where_truly('a.service')[0].name}"
    cluster.ctl(client, "remove-credential", "--force", "gone")
    assert "credential gone is missing" in refused(cluster, "plan", loss)
    wait_until(lambda: "credential gone" in cluster.ctl(client, "status", check=False).stdout, 20, "a warning")
    put(cluster, "gone", "x")
    cluster.ctl(client, "plan", loss)


@lab_test(tier="long")
def test_a_failover_passes_a_machine_that_cannot_prepare(cluster: Cluster) -> None:
    client, unable, lost = cluster.hosts
    rules = {**FAST, "ExecPrepare": f"/bin/test %H != {unable.name}"}
    set_up(cluster)
    cluster.ctl(client, "start", *(write_service(client, f"load{i}.service", {"MachineID": client.name}) for i in range(7)))
    cluster.ctl(client, "apply", write_service(client, "f.service", rules))
    client.write("/root/t.timer", "[Timer]\nOnCalendar=daily\n")
    cluster.ctl(client, "apply", "/root/t.timer",
                write_service(client, "t.service", {"ExecPrepare": rules["ExecPrepare"]}, "/bin/true", {"Type": "oneshot"}))
    cluster.ctl(client, "cordon", unable.name)
    cluster.ctl(client, "apply", write_service(client, "main.service", FAST),
                write_service(client, "side.service", {**rules, "MachineOf": "main.service"}))
    cluster.ctl(client, "uncordon", unable.name)
    assert cluster.where_truly("f.service") == cluster.where_truly("side.service") == [lost]
    lost.power_cut()
    for name in ("f.service", "main.service", "side.service", "t.timer"):
        wait_until(lambda: cluster.where_truly(name) == [client], 40, f"{name} to run")


@lab_test(tier="long")
def test_a_restore_lists_a_newer_value_as_outdated(cluster: Cluster) -> None:
    """The last test, because it leaves a cluster with one machine."""
    host = cluster.hosts[0]
    host.run(["mount", "--make-rshared", "/"])
    put(cluster, "kept", "one")
    cluster.ctl(host, "apply", write_service(host, "k.service", {**FAST, "MachineID": host.name}, "/bin/sleep inf",
                                             {"LoadCredential": "kept"}))
    cluster.ctl(host, "backup", "--with-credentials", "/root/fleet.backup")
    put(cluster, "kept", "two")
    host.systemctl("stop", "fleetd")
    host.run(["sh", "-c", "rm -rf /var/lib/fleet/*"])
    cluster.configure(host, {"bootstrap": None, "join": None})
    host.run(["fleetd", "--restore", "/root/fleet.backup"], timeout=60)
    host.systemctl("start", "fleetd")
    wait_until(lambda: cluster.status(host).startswith("leader"), 20, "the new cluster")
    wait_until(lambda: listed(cluster, "kept").get("outdated") == ["k.service"], 10, "the unit to be outdated")
    wait_until(lambda: "k.service" in cluster.ctl(host, "status", check=False).stdout, 30, "a warning")
    put(cluster, "kept", "two")
    assert not listed(cluster, "kept").get("outdated")
