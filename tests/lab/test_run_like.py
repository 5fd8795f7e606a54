# SPDX-License-Identifier: Apache-2.0
"""fleetctl run --like with containers. tests/unit/fleetctl/test-run-like.c has the rules for the job's options."""

from __future__ import annotations

import json
import re
import subprocess

from containers import BUSYBOX, Image, give_podman, make_tar, podman, write_quadlet
from fleet import Cluster, install_names
from lab import Host, wait_until
from pages import DIRECTORY, on_terminal
from test_pipes import begin, end, shell
from testing import Needs, lab_test

TOPIC = "containers"
NEEDS = Needs(hosts=2, deadline_s=900, conf={"api_listen": "0.0.0.0:49153", "voters": "1"})

ENTRY = '#!/bin/sh\nexport ENTERED=yes\nexec "$@"\n'
COMPOSE = """name: shop
services:
  db:
    image: {image}
    command: [sh, -c, "test ! -e /rows/damage && exec serve"]
    restart: always
    volumes: ["rows:/rows"]
    x-fleet: {{UpdateWatchSec: 100ms}}
  web:
    image: {image}
    user: "70"
    tty: true
    env_file: web.env
    environment: {{DB_PASSWORD: sesame-4711, SALE: "10%new"}}
    depends_on: [db]
    deploy: {{replicas: 2}}
    x-fleet: {{UpdateWatchSec: 100ms, ReleasedBy: releaser}}
volumes: {{rows: {{}}}}
"""
FACTS = "echo $(id -u) $ENTERED $COLOR $DB_PASSWORD $SALE $(cat /www/index.html) $(wget -qO- db:8080)"
SEEN = "70 yes red sesame-4711 10%new one one"


def expect(host: Host, script: str, status: int = 0, output: str | None = "", error: str = "") -> str:
    result = shell(host, script, 180)
    assert result.returncode == status and output in (None, result.stdout), result
    errors = re.sub(r"(?m)^\S+\.service waits\b.*\n", "", result.stderr)  # On a busy host.
    assert error in errors if error else not errors, result
    return result.stdout


def no_job_is_left(cluster: Cluster, deadline_s: float = 30) -> None:
    assert "run-" not in cluster.ctl(cluster.hosts[0], "list-unit-files").stdout
    for host in cluster.hosts:
        wait_until(lambda: podman(host, "ps", "-a", "--format={{.Names}}"), deadline_s, f"no job on {host.name}",
                   accept=lambda names: "run-" not in names)


def check_replicated_service(host: Host) -> None:
    run = "fleetctl run -q --like=shop-web"
    expect(host, f"{run} sh -c '{FACTS}; echo why >&2; exit 7'", 7, SEEN + "\n", "why\n")
    expect(host, f"{run} --entrypoint= --uid=0 -E DB_PASSWORD='$x' -E COLOR=blue sh -c "
                 "'echo $(id -u) $ENTERED $DB_PASSWORD $COLOR; printf [%s] \"$@\"' sh '' ';' '$HOME' '%n' 'a\\b \"c'",
           output='0 $x blue\n[][;][$HOME][%n][a\\b "c]')
    expect(host, f"{run} sh -c 'echo \"$MOTTO\"'; {run} -E MOTTO=one sh -c 'echo $MOTTO'", output="two\nlines\none\n")
    expect(host, f"head -c 3M /dev/urandom >/tmp/bytes; {run} sh -c 'cat >/dev/stdout' </tmp/bytes | cmp - /tmp/bytes")
    slow = "python3 -c 'import os, time\nwhile os.write(1, os.read(0, 65536)): time.sleep(0.02)'"
    expect(host, f"{run} head -c 9000000 </dev/zero | {slow} | wc -c", output="9000000\n")
    expect(host, f"{run} --entrypoint= absent", 127, error="absent")
    expect(host, f"echo once | {run} --wait cat", output="once\n")
    expect(host, f"{run} --wait --times=2 echo part %i </dev/null | sort", output="1: part 1\n2: part 2\n")
    expect(host, f"{run} --all echo here </dev/null | sort", output="node1: here\nnode2: here\n")


def check_terminal(cluster: Cluster, host: Host) -> None:
    expect(host, f"fleetctl run -qt --like=shop-web sh -c 'test -t 0 && {FACTS}; exit 9' </dev/null | tr -d '\\r'",
           9, SEEN + "\n")
    expect(host, "fleetctl run -qt --like=bare /absent </dev/null | grep -c 'Cannot run /absent'", 127, "1\n")
    host.run(["mkdir", "-p", DIRECTORY])
    status, shown = on_terminal(host, "fleetctl run -q --like=bare", as_person=True)
    assert status == 0 and "/dev/pts/" in shown, (status, shown)
    no_job_is_left(cluster)


def check_data(cluster: Cluster, host: Host) -> None:
    run = "fleetctl run -q --like=shop-db"
    expect(host, f"{run} true", 125, error="fleetctl exec shop-db.service")
    expect(host, f"fleetctl exec shop-db sh -c 'echo row >/rows/a' && {run} --force cat /rows/a", output="row\n")
    cluster.ctl(host, "exec", "shop-db", "touch", "/rows/damage")
    cluster.ctl(host, "kill", "--signal=KILL", "shop-db")
    wait_until(lambda: json.loads(cluster.ctl(host, "list-units", "-o", "json", "shop-db").stdout), 60, "db to crash",
               accept=lambda units: units[0]["sub"] == "auto-restart")
    wait_until(lambda: shell(host, f"{run} rm /rows/damage", 120), 60, "the repair",
               accept=lambda result: result.returncode == 0 and "is crashing" in result.stderr)
    wait_until(lambda: shell(host, "fleetctl exec shop-db cat /rows/a").stdout == "row\n", 60, "db to run again")
    cluster.ctl(host, "stop", "shop-db", timeout=120)
    running = begin(host, "--like=shop-db", "sh", "-c", "echo begun; cat; echo half >/rows/a")
    host.run(["sh", "-c", "kill -TERM $(cat /run/client)"])
    assert end(running)[0] == 143
    no_job_is_left(cluster, 60)
    expect(host, f"{run} cat /rows/a", output="row\n")
    cluster.ctl(host, "unload", "shop-db", timeout=120)
    expect(host, f"{run} cat /rows/a", output="row\n")
    cluster.ctl(host, "start", "shop-db", timeout=120)


def check_scheduled_job(cluster: Cluster, host: Host) -> None:
    expect(host, "fleetctl run -q --like=report", output="reported\n")
    cluster.ctl(host, "start", "report.service", timeout=120)
    expect(host, "fleetctl run -q --like=report echo again", output="again\n")


def check_pod(cluster: Cluster, host: Host, image: str) -> None:
    write_quadlet(host, "box/box.pod", "Volume=box.volume:/box", "[X-Fleet]", "RestrictServices=yes", "UpdateWatchSec=0")
    write_quadlet(host, "box/box.volume")
    write_quadlet(host, "box/app.container", f"Image={image}", "Pod=box.pod")
    cluster.ctl(host, "apply", "/root/box/", timeout=180)
    cluster.ctl(host, "exec", "app", "touch", "/box/a")
    expect(host, "fleetctl run -q --like=box.pod true", 125, error="name one of its containers")
    expect(host, "fleetctl run -q --like=app true", 125, error="is running")
    address = host.run(["getent", "hosts", "shop-db.fleet.internal"]).stdout.split()[0]
    expect(host, f"fleetctl run -q --force --like=app sh -c 'ls /box; wget -qO- -T5 {address}:8080'", 1, "a\n", "wget")
    cluster.ctl(host, "destroy", "box/", timeout=120)


def check_roles(cluster: Cluster, host: Host) -> None:
    expect(host, "fleetctl run -q --keep --unit=kept --like=shop-web sh -c 'echo $DB_PASSWORD'", output="sesame-4711\n")
    for role in ("viewer", "releaser"):
        cluster.ctl(host, "client-cert", role, f"--role={role}", f"--file=/root/{role}.pem")
        client = f'FLEETCTL_CERT="$(cat /root/{role}.pem)" fleetctl --endpoint=https://{host.ip}:49153'
        for options in ("", "-t"):
            expect(host, f"{client} run -q {options} --like=shop-web@ true", 125, error=role)
        shown = shell(host, f"for verb in cat status journal; do {client} $verb kept; done").stdout
        assert "sesame" not in shown and ("Secret=" in shown) == (role == "viewer"), shown
    assert not any("sesame" in shell(one, "journalctl -o json --all").stdout for one in cluster.hosts)
    cluster.ctl(host, "destroy", "kept")


@lab_test(tier="slow")
def test_a_command_in_a_new_container(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    registry = give_podman(cluster)
    for one in cluster.hosts:
        install_names(one, cluster.build)
    cluster.ctl(host, "set", "service_network=10.96.0.0/16")
    image = registry.push("shop:1", Image("one", {"entry": ENTRY}, {"Entrypoint": ["/entry"]}))
    bare = registry.push("bare:1", Image("", config={"Cmd": ["/tty"]}, base=[make_tar({"tty": BUSYBOX.read_bytes()})]))
    host.write("/root/shop/compose.yaml", COMPOSE.format(image=image))
    host.write("/root/shop/web.env", 'COLOR=red\nMOTTO="two\nlines"\n')
    host.write("/root/report.timer", "[Timer]\nOnCalendar=yearly\n")
    cluster.ctl(host, "apply", "/root/shop/compose.yaml", timeout=240)
    cluster.ctl(host, "submit", write_quadlet(host, "bare.container", f"Image={bare}"))
    report = write_quadlet(host, "report.container", f"Image={image}", "Exec=echo reported", "[Service]", "Type=oneshot",
                           "[X-Fleet]", "RunOnce=yes")
    cluster.ctl(host, "apply", "/root/report.timer", report, timeout=120)
    registry.push("shop:1", Image("two"))  # The jobs must run the models' digest.

    abandoned = host.popen(["sh", "-c", "echo $$ >/run/client; exec fleetctl run -qt -u left --like=shop-web sh -c 'echo; cat'"],
                           stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert abandoned.stdout and abandoned.stdout.readline()
    host.run(["sh", "-c", "kill -KILL $(cat /run/client)"])
    abandoned.communicate()

    check_replicated_service(host)
    check_terminal(cluster, host)
    check_scheduled_job(cluster, host)
    check_roles(cluster, host)
    check_data(cluster, host)
    check_pod(cluster, host, image)
    wait_until(lambda: "succeeded" in cluster.ctl(host, "list-runs", "left").stdout, 90, "the abandoned console to end")
    no_job_is_left(cluster)
