# SPDX-License-Identifier: Apache-2.0
"""A starting container is treated as under Docker: no early check, no kill, its image's volumes, and an exit with 0."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from compose_project import Project
from containers import Image, Registry, give_podman, inside, podman, write_quadlet
from fleet import Cluster
from lab import Host, Lab, wait_until
from test_compose import installed
from test_container_cluster import with_addresses
from test_mirrors import AUTOMATIC, wait_rounds
from test_moves import get
from test_url_verdicts import history
from test_versions import LEVEL_14, previous_build, switch
from testing import lab_test

TOPIC = "compose"
APPLY = "fleetctl apply compose.yaml"
QUICK = {"UpdateWatchSec": "100ms"}
ANSWERS = "wget -qO- 127.0.0.1:8080"

# Like the image of a database, it skips its import for good once it has begun it. The import waits for the test.
IMPORTS = """#!/bin/sh
echo >>/data/starts
if mkdir "/data/$1" 2>&-; then
    until test -e /data/go; do sleep 0.1; done
    rm /data/go; touch "/data/$1/whole"
fi
exec serve
"""

# Like RabbitMQ, it fails if a check has made its cookie before it.
COOKIE = "#!/bin/sh\nsleep 3; mkdir /tmp/cookie && exec serve\n"
PING = "mkdir -p /tmp/cookie; echo >>/tmp/checks; " + ANSWERS

# Like PostgreSQL 18, it refuses a mount at the path of its predecessors.
OLD_PATH, NEW_PATH = "/var/lib/postgresql/data", "/var/lib/postgresql"
REFUSES = f"#!/bin/sh\n! grep ' {OLD_PATH} ' /proc/mounts && touch {NEW_PATH}/rows && exec serve\n"

# As in the official image, a temporary server without TCP runs the first import.
POSTGRES = f"""#!/bin/sh -e
[ "$(id -u)" != 0 ] || {{ chown postgres {NEW_PATH}; exec /usr/bin/setpriv --reuid=70 "$0"; }}
if [ ! -d "$PGDATA" ]; then
    initdb --no-sync
    pg_ctl --options="-h '' -k /tmp" --wait start
    psql --set=ON_ERROR_STOP=1 --file=/docker-entrypoint-initdb.d/tables.sql
    pg_ctl --wait stop
fi
exec postgres -h '*' -k /tmp
"""


def service(image: str, **keys: Any) -> dict[str, Any]:
    return {"image": image, **keys, "x-fleet": QUICK | keys.get("x-fleet", {})}


def push(registry: Registry, name: str, script: str, *volumes: str) -> str:
    return registry.push(name, Image("up", {"bin/entry": script},
                                     {"Entrypoint": ["/bin/entry"], "Volumes": {path: {} for path in volumes}}))


def states(cluster: Cluster, unit: str) -> list[str]:
    return [str(revision["state"]) for revision in history(cluster, unit)]


def wait_running(cluster: Cluster) -> None:
    wait_until(lambda: cluster.ctl(cluster.hosts[0], "status", check=False).stdout, 60, "no problem",
               accept=lambda text: "degraded" not in text and "error" not in text)


def count(host: Host, unit: str, path: str) -> int:
    return int(inside(host, unit, f"wc -l <{path}") or 0)


def failed_checks(host: Host, container: str) -> int:
    return int(podman(host, "inspect", "--format={{.State.Health.FailingStreak}}", container, check=False) or 0)


def timers(host: Host) -> list[str]:
    """Podman names the timer of a container's checks after its id."""
    listed = host.run(["systemctl", "list-units", "--all", "--plain", "--no-legend", "[0-9a-f]" * 64 + "*"]).stdout
    return listed.splitlines()


@lab_test(tier="long", hosts=1, deadline_s=400)
def test_a_slow_import_pauses_the_rollout_and_is_never_cut_short(cluster: Cluster) -> None:
    def write(version: str) -> str:
        return write_quadlet(host, "db.container", f"Image={image}", f"Exec={version}", "Volume=rows:/data", "Notify=healthy",
                             f"HealthCmd=test ! -e /tmp/sick && {ANSWERS} || {{ echo importing; false; }}",
                             "HealthInterval=1s", "HealthRetries=1", "HealthOnFailure=kill", "[Service]", "TimeoutStartSec=6",
                             "Restart=on-failure", "[X-Fleet]", "UpdateOnFailure=rollback", "UpdateWatchSec=100ms")

    [host] = cluster.hosts
    image = push(give_podman(cluster), "db:1", IMPORTS)
    for number, version in enumerate(("one", "two"), 1):  # The second one could be rolled back.
        done = cluster.ctl(host, "apply", write(version), check=False, timeout=120)
        assert done.returncode == 1 and "is not healthy after 6s" in done.stderr and "importing" in done.stderr, done
        assert version == "one" or "could leave its data half written" in done.stderr, done
        host.systemctl("daemon-reload")
        if version == "one":
            host.systemctl("restart", "fleetd.service")
            wait_until(lambda: cluster.ctl(host, "status", check=False).stdout, 60, "the reason",
                       accept=lambda text: "is not healthy after 6s" in text)
        assert cluster.ctl(host, "apply", write(version), check=False, timeout=120).returncode == 1
        inside(host, "db.service", "touch /data/go")
        wait_until(lambda: states(cluster, "db.service"), 60, "the rollout to go on", accept=(["done"] * number).__eq__)
        assert inside(host, "db.service", f"ls /data/{version}") == "whole"
        assert count(host, "db.service", "/data/starts") == number
        wait_running(cluster)

    # It has been healthy, so now a failed check restarts it.
    inside(host, "db.service", "touch /tmp/sick")
    wait_until(lambda: count(host, "db.service", "/data/starts") == 3, 60, "a restart")
    cluster.ctl(host, "destroy", "db.service")
    wait_until(lambda: not host.show_units(["check-fleet-state@*"], ["Id"]), 30, "the checks to end")
    assert not timers(host)


@lab_test(tier="long", hosts=1, deadline_s=400)
def test_a_release_without_data_that_is_never_healthy_goes_back(cluster: Cluster) -> None:
    """The program ignores SIGTERM, and systemd's own limit would never end it."""
    def apply(name: str, check: str, *lines: str) -> Any:
        path = write_quadlet(host, f"{name}.container", f"Image={image}", "Exec=httpd -f -p 8080 -h /www", "StopTimeout=1",
                             f"HealthCmd={check}", "HealthInterval=1s", "Notify=healthy", "[Service]", "TimeoutStartSec=5",
                             "[X-Fleet]", "UpdateWatchSec=100ms", *lines)
        return cluster.ctl(host, "apply", path, check=False, timeout=120)

    [host] = cluster.hosts
    image = give_podman(cluster).push("plain:1", Image("plain"))
    host.write("/etc/systemd/system.conf.d/stop.conf", "[Manager]\nDefaultTimeoutStopSec=1h\n")
    host.systemctl("daemon-reload")
    assert apply("web", "true", "UpdateOnFailure=rollback").returncode == 0
    done = apply("web", "echo no database; false", "UpdateOnFailure=rollback")
    assert done.returncode == 1 and "no database" in done.stderr, done
    wait_until(lambda: host.is_active("web.service") and states(cluster, "web.service")[-1] == "done", 60, "the rollback")

    # A surge copy is not ended either.
    beside = ("Announce=8080", "DynamicPort=yes", "UpdateOrder=start-first")
    assert apply("api", "true", *beside).returncode == 0
    done = apply("api", "cat /etc/well", *beside)
    assert done.returncode == 1 and "the surge copy is not healthy after 5s" in done.stderr and "/etc/well" in done.stderr, done
    podman(host, "exec", "systemd-api-surge", "touch", "/etc/well")
    wait_until(lambda: inside(host, "api.service", "touch /etc/well") or states(cluster, "api.service"), 60, "its end",
               accept=["done", "done"].__eq__)


@lab_test(tier="long", hosts=1, deadline_s=400)
def test_no_check_runs_before_the_program_is_ready_for_it(cluster: Cluster) -> None:
    """Podman's issues 19272 and 25584 are about its first check, and 21476 about a kill by an image's own check."""
    [host] = cluster.hosts
    registry = with_addresses(cluster)
    image, checked = push(registry, "queue:1", COOKIE), f"{registry.address}/checked:1"
    host.write("/root/image/Containerfile", f"FROM {image}\nHEALTHCHECK --interval=6s --retries=1 CMD {PING}\n")
    podman(host, "build", "--format=docker", "--network=none", "-t", checked, "/root/image")
    podman(host, "push", checked)
    project = Project(cluster, "early", {
        "queue": service(image, healthcheck={"test": PING, "interval": "30s"}),
        "own": service(checked),
        "worker": service(image, entrypoint=["sleep", "inf"], stop_grace_period="1s",
                          healthcheck={"test": "cut -d' ' -f1 /proc/uptime >>/tmp/checks", "interval": "6s"})})
    project.apply(starts="queue own worker")
    wait_until(lambda: podman(host, "inspect", "--format={{.State.Health.Status}}", "systemd-early-own") == "healthy", 60,
               "the image's check")
    assert all(host.show(f"early-{name}.service", "NRestarts") == "0" for name in project.file["services"])
    began_s = int(host.show("early-worker.service", "ExecMainStartTimestampMonotonic")) / 1e6
    assert int(host.show("early-worker.service", "ActiveEnterTimestampMonotonic")) / 1e6 - began_s > 5

    # Without Notify=healthy, a container that has never passed is named, and not killed.
    path = write_quadlet(host, "never.container", f"Image={checked}", "Entrypoint=sleep", "Exec=inf", "StopTimeout=0",
                         "HealthOnFailure=kill", "[X-Fleet]", "UpdateWatchSec=100ms")
    cluster.ctl(host, "apply", path, timeout=120)
    wait_until(lambda: cluster.ctl(host, "status", check=False).stdout, 90, "the problem",
               accept=lambda text: "unhealthy" in text)
    assert count(host, "never.service", "/tmp/checks") >= 2 and not timers(host)


@lab_test(tier="long", hosts=3, deadline_s=600)
def test_a_slow_recovery_after_a_failover_is_not_cut_short(cluster: Cluster) -> None:
    [first, *_] = cluster.hosts
    script = "#!/bin/sh\necho >>/data/starts\nwhile test -e /data/crashed; do sleep 0.1; done\ntouch /data/crashed; exec serve\n"
    image = push(give_podman(cluster, hosts=cluster.hosts[1:]), "db:1", script)
    cluster.ctl(first, "apply", write_quadlet(
        first, "db.container", f"Image={image}", "Volume=rows:/data", f"HealthCmd={ANSWERS}", "Notify=healthy",
        "HealthInterval=1s", "HealthRetries=1", "HealthOnFailure=kill", "[Service]", "Restart=on-failure", "TimeoutStartSec=8",
        "[X-Fleet]", "UpdateWatchSec=100ms", "MirrorIntervalSec=2s", *AUTOMATIC), timeout=120)
    [home] = cluster.wait_active("db.service")
    other = wait_rounds(cluster)
    home.power_cut()
    wait_until(lambda: cluster.ctl(first, "status", check=False).stdout, 180, "the late start",
               accept=lambda text: "is not healthy after 8s" in text)
    home.boot()  # A failed start would now send the unit back.
    cluster.wait_ready()
    failed = failed_checks(other, "systemd-db")
    wait_until(lambda: failed_checks(other, "systemd-db") > failed + 10, 90, "more failed checks")
    inside(other, "db.service", "rm /data/crashed")
    assert cluster.wait_active("db.service") == [other] and count(other, "db.service", "/data/starts") == 2


@lab_test(tier="long", hosts=1, deadline_s=600)
def test_the_first_import_of_postgresql_outlasts_its_checks(cluster: Cluster) -> None:
    files = installed(*(f"usr/lib/postgresql/*/bin/{name}" for name in ("postgres", "initdb", "psql", "pg_ctl", "pg_isready")),
                      "usr/lib/postgresql/*/lib/plpgsql.so", "usr/lib/postgresql/*/lib/dict_snowball.so",
                      "usr/share/postgresql/**/*", "usr/share/zoneinfo/UTC", "usr/bin/setpriv")
    files |= {"start": POSTGRES, "etc/passwd": "root:x:0:0::/:\npostgres:x:70:70::/:\n"}
    variables = [f"PATH=/bin:{max(Path('/usr/lib/postgresql').glob('*/bin'))}", f"PGDATA={NEW_PATH}/docker", "PGHOST=/tmp"]
    image = with_addresses(cluster).push("postgres:18", Image("", files, {
        "Cmd": ["/start"], "Env": variables, "Volumes": {NEW_PATH: {}}, "StopSignal": "SIGINT"}))
    check = {"test": "pg_isready -h 127.0.0.1", "start_period": "1s", "interval": "1s", "retries": 2}
    db = service(image, volumes=["./init:/docker-entrypoint-initdb.d:ro"], healthcheck=check)
    project = Project(cluster, "shop", {"db": db})
    project.write("init/tables.sql", "create table a(); select pg_sleep(15); create table b();\n")
    project.run(APPLY)
    project.run("fleetctl restart shop-db")  # The image has said where the data is.
    project.run("fleetctl exec shop-db psql -U postgres -c 'select from a, b'", 0, "0 rows")


@lab_test(tier="long", hosts=1, deadline_s=400)
def test_the_image_says_where_a_volume_belongs(cluster: Cluster) -> None:
    registry = with_addresses(cluster)
    project = Project(cluster, "shop", {
        "db": service(push(registry, "postgres:18", REFUSES, NEW_PATH)),
        "docs": service(push(registry, "mongo:8", "#!/bin/sh\nexec serve\n", "/data/configdb", "/data/db")),
        "web": service(push(registry, "web:1", "#!/bin/sh\nexec serve\n", "/cache"))})
    project.run(f"{APPLY} --dry-run")
    assert not podman(cluster.hosts[0], "images", "-q"), "a dry run has pulled an image"
    project.apply(starts="db docs web")
    before = project.containers()
    assert set(before["db"].markers) == {NEW_PATH} and set(before["docs"].markers) == {"/data/configdb", "/data/db"}
    assert {home["unit"] for home in get(cluster, "homes")} == {"shop-db.service", "shop-docs.service"}

    registry.stop()  # A release that keeps the image and the mounts asks no image.
    project.file["services"]["db"]["environment"] = {"COLOR": "red"}
    project.apply(starts="db")
    assert project.containers()["db"].markers == before["db"].markers

    project.file["services"]["db"]["volumes"], project.file["volumes"] = [f"data:{NEW_PATH}"], {"data": {}}
    project.run(APPLY, 1, f"its data at {NEW_PATH} is in the volume")
    project.file["services"] = {"db": service(f"{registry.address}/mariadb:11")}
    project.file["name"] = "other"
    project.run(f"{APPLY} --force", 1, "needs a volume for its data", "can pull the image")


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_an_application_of_3_2_gets_the_repairs_without_a_restart(lab: Lab) -> None:
    cluster = Cluster(lab)
    build, cluster.build = cluster.build, previous_build(LEVEL_14)
    cluster.start()
    [host] = cluster.hosts
    registry = with_addresses(cluster)
    check = {"test": ANSWERS, "start_period": "1s", "interval": "1s", "retries": 5}
    slow = f"#!/bin/sh\necho >>{OLD_PATH}/starts\nwhile test -e {OLD_PATH}/slow; do sleep 0.1; done\nexec serve\n"
    shop = Project(cluster, "shop", {"db": service(push(registry, "postgres:17", slow, OLD_PATH), healthcheck=check),
                                     "worker": service(registry.push("plain:1", Image("plain")))})
    broken = Project(cluster, "new", {"db": {"image": push(registry, "postgres:18", REFUSES, NEW_PATH), "restart": "no"}})
    shop.apply(starts="db worker")
    broken.run(APPLY, 1)
    before = shop.containers()
    assert timers(host)

    switch(cluster, host, build)
    wait_until(lambda: host.show("shop-db.service", "TimeoutStartUSec") == "infinity", 60, "the new translation")
    wait_until(lambda: json.loads(host.run(["curl", "-s", "--unix-socket", "/run/fleet.sock", "http://x/fleet/v1/level"])
                                  .stdout)["level"] == 15, 60, "the new feature level")
    assert "older version" not in (said := shop.apply()), said
    assert shop.containers() == before

    # Even a restart by systemd has the repair, and Podman's timer goes.
    inside(host, "shop-db.service", f"touch {OLD_PATH}/slow")
    host.systemctl("restart", "--no-block", "shop-db.service")
    wait_until(lambda: failed_checks(host, "systemd-shop-db") > 6, 90, "more failed checks than its retries")
    inside(host, "shop-db.service", f"rm {OLD_PATH}/slow")
    wait_until(lambda: host.is_active("shop-db.service"), 60, "its start")
    assert count(host, "shop-db.service", f"{OLD_PATH}/starts") == 2 and not timers(host)

    broken.file["services"]["db"]["volumes"], broken.file["volumes"] = [f"data:{NEW_PATH}"], {"data": {}}
    broken.apply(starts="db")
    assert set(broken.containers()["db"].markers) == {NEW_PATH}


@lab_test(tier="long", hosts=1, deadline_s=600)
def test_a_service_that_exits_with_0_has_finished(cluster: Cluster) -> None:
    def runs() -> int:
        return host.journal(lines=5000).count("made-42")

    [host] = cluster.hosts
    registry = with_addresses(cluster)
    image = registry.push("plain:1", Image("plain"))
    init = service(image, command=["sh", "-c", "echo made-$$((6*7))"], depends_on=["store"], restart="on-failure")
    project = Project(cluster, "shop", {"store": service(image, expose=[8080]), "init": init,
                                        "web": service(image, depends_on=["init"])})
    project.run(APPLY)
    wait_until(lambda: project.run("fleetctl status"), 30, "the word", accept=lambda text: "1 finished" in text)
    project.run("fleetctl status shop/", 0, "finished")
    project.run("fleetctl status shop-init", 0, "it has finished")
    project.apply()
    project.run("fleetctl is-system-running", 0, "running")
    assert runs() == 1

    host.reboot()
    registry.start()
    wait_until(lambda: host.show("shop-init.service", "SubState") == "exited" and host.is_active("shop-web.service"), 120,
               "the services")
    project.run("fleetctl is-system-running --wait", 0, "running")
    project.apply()

    init |= {"command": ["sh", "-c", "exit 3"], "restart": "no", "x-fleet": {}}
    project.run(APPLY, 1, "shop-init")
    published = Project(cluster, "site", {"web": service(image, command=["true"], ports=["8081:8080"], **{
        "x-fleet": {"UpdateWatchSec": "5s"}})})
    published.run(APPLY, 1, "RunOnce")


@lab_test(tier="long", hosts=1, deadline_s=300)
def test_a_failure_during_a_reload_of_systemd_is_no_success(cluster: Cluster) -> None:
    """systemd then hears of conmon only after its end."""
    [host] = cluster.hosts
    image = give_podman(cluster).push("plain:1", Image("plain"))
    host.write("/etc/systemd/system-generators/slow", "#!/bin/sh\n! rm /run/slow || sleep 8\n", 0o755)
    host.write("/usr/local/bin/late-crun", '#!/bin/sh\ncase " $* " in *" start "*)\n'
               "touch /run/slow; systemctl daemon-reload </dev/null >/dev/null 2>&1 &\n"
               'while test -e /run/slow; do sleep 0.1; done;; esac\nexec /usr/bin/crun "$@"\n', 0o755)
    path = write_quadlet(host, "init.container", f"Image={image}", "Exec=sh -c 'exit 3'",
                         "GlobalArgs=--runtime=/usr/local/bin/late-crun", "[Service]", "RemainAfterExit=yes")
    done = cluster.ctl(host, "apply", path, check=False, timeout=120)
    assert done.returncode == 1 and "The container has exited with status 3" in done.stderr, done


@lab_test(tier="long", hosts=1, deadline_s=300)
def test_a_container_in_another_storage_is_checked(cluster: Cluster) -> None:
    [host] = cluster.hosts
    image = give_podman(cluster).push("plain:1", Image("plain"))
    path = write_quadlet(host, "web.container", f"Image={image}", f"HealthCmd={ANSWERS}", "Notify=healthy",
                         "GlobalArgs=--root=/var/lib/containers/other --runroot=/run/containers/other")
    cluster.ctl(host, "apply", "--deadline=60s", path, timeout=120)
    assert podman(host, "ps", "-q") == ""
    assert "(healthy)" in podman(host, "--root=/var/lib/containers/other", "--runroot=/run/containers/other", "ps")


@lab_test(tier="long", hosts=1, deadline_s=300)
def test_a_stop_just_after_the_start_sends_one_signal(cluster: Cluster) -> None:
    """Podman has not recorded a check by then. Many programs take a second signal for an order to quit at once."""
    script = "#!/bin/sh\ntrap 'echo signalled' TERM\nhttpd -p 8080 -h /www\nwhile :; do sleep 0.05 & wait; done\n"
    web = service(push(with_addresses(cluster), "stubborn:1", script), stop_grace_period="2s",
                  healthcheck={"test": f"test ! -e /tmp/checked && touch /tmp/checked && {ANSWERS}", "interval": "1h"})
    project = Project(cluster, "shop", {"web": web})
    project.run(f"{APPLY} && fleetctl stop shop-web")
    assert project.host.run(["journalctl", "-t", "systemd-shop-web", "-o", "cat"]).stdout.split() == ["signalled"]
