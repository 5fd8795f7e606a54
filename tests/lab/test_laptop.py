# SPDX-License-Identifier: Apache-2.0
"""Remembered clusters with the real OpenSSH, and "add --now" with the real apt."""

from __future__ import annotations

import json
import shlex

import debs
from fleet import Cluster, install_names
from lab import Host, wait_until
from pages import example
from publishing import prepare
from test_backup_addon import set_up_vault, snapshots
from test_postgres import prepare_host
from test_remote import FOLDER, serve_ssh
from testing import Needs, lab_test

TOPIC = "features"
NEEDS = Needs(deadline_s=900)
CLUSTERS = "/root/.config/fleet/clusters"
HOLD_LOCK = "import fcntl, time; f = open('/var/lib/apt/lists/lock', 'w'); fcntl.lockf(f, fcntl.LOCK_EX); time.sleep(900)"


def shell(host: Host, script: str, status: int = 0, input: str | None = None) -> str:
    result = host.run(["sh", "-c", f"cd /root; exec 2>&1; {script}"], check=False, timeout=600, input=input)
    assert result.returncode == status, result
    return result.stdout


def take_away(host: Host, packages: str, services: str = "") -> None:
    """The host lacks the packages, but its apt can install them, and would start their services."""
    shell(host, "rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*")
    shell(host, f"DEBIAN_FRONTEND=noninteractive apt-get -qq purge {packages} >/dev/null")
    shell(host, f"cd /etc/systemd/system && rm -f /usr/sbin/policy-rc.d {services} && systemctl daemon-reload")
    debs.offer(host, *debs.download(host, *packages.split()))


def load_state(host: Host, service: str) -> str:
    return host.systemctl("show", "-P", "LoadState", service).stdout.strip()


@lab_test(tier="long", hosts=4, spare=1)
def test_a_remembered_cluster_outlives_a_host(cluster: Cluster) -> None:
    one, two, three, laptop = cluster.lab.hosts
    laptop.install(cluster.build / "fleetctl/fleetctl", "/usr/bin/fleetctl")
    laptop.write("/root/.ssh/known_hosts", "".join(f"{host.ip} {serve_ssh(host)}\n" for host in cluster.hosts))
    shell(laptop, "ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519")
    for host in cluster.hosts:
        host.write(f"{FOLDER}/authorized", laptop.read("/root/.ssh/id_ed25519.pub"))
    cluster.wait_voters(3)
    own = json.loads(shell(one, "curl -s --unix-socket /run/fleet.sock http://localhost/fleet/v1/status"))["cluster"]
    hosts = "".join(f"Host=root@{host.ip}\n" for host in cluster.hosts)
    laptop.write(f"{CLUSTERS}/prod.conf", f"[Cluster]\nID={own}\n{hosts}")
    assert three.name in shell(laptop, "fleetctl list-machines --fields=hostname")

    for host in (laptop, one):
        host.write(f"{CLUSTERS}/test.conf", f"[Cluster]\nID=0123\n{hosts}")
    assert "several clusters are remembered (prod, test)" in shell(laptop, "fleetctl status", 1)
    assert shell(laptop, "FLEETCTL_CLUSTER=test fleetctl list-units", 1).count("not to 0123") == 3
    shell(one, "fleetctl list-units")

    one.power_cut()
    cluster.wait_leader(other_than=one)
    said = shell(laptop, "echo piped | fleetctl --cluster=prod run --pipe --machine=node2 cat")
    assert "piped" in said and said.count(f"ssh to root@{one.ip} failed") == 1, said
    assert shell(laptop, f"fleetctl --tunnel={one.ip},{two.ip} ssh {three.name} hostname").endswith(f"{three.name}\n")
    assert "another host" not in shell(laptop, "fleetctl --cluster=prod list-units")

    one.boot()
    cluster.wait_ready(3)
    cluster.ctl(three, "transfer-leadership", three.name)
    two.systemctl("kill", "--signal=STOP", "fleetd")
    said = shell(laptop, "timeout 55 fleetctl --cluster=prod --request-timeout=5 list-units")  # A login may take 60 s.
    assert "another host: no response" in said, said


@lab_test(tier="long", hosts=2)
def test_add_now_installs_what_a_host_lacks(cluster: Cluster) -> None:
    full, bare = cluster.hosts
    for host in cluster.hosts:
        prepare(host)
        install_names(host, cluster.build)
    take_away(bare, "haproxy socat", "haproxy.service")
    full.systemctl("unmask", "haproxy.service")

    unit = "[Service]\nExecStart=sleep inf\n[X-Fleet]\nAddOn=publish 2\nRequiresProgram=haproxy\n"
    full.write("/root/own.service", unit + f"RequiresProgram=no-such debian:nothing-here\nMachineID={bare.name}\n")
    assert f"{bare.name}: cannot install haproxy nothing-here" in shell(full, "fleetctl apply --install own.service", 1)
    assert shell(full, "fleetctl list-unit-files --no-legend") == ""
    full.write("/root/own.service", unit + f"MachineMetadata=hostname={full.name}\n")
    json.loads(cluster.ctl(full, "apply", "--install", "-o", "json", "/root/own.service").stdout)
    assert "apply --install installs" in shell(full, "fleetctl add publish && fleetctl apply publish/", 1)
    said = shell(full, "fleetctl apply --install --dry-run publish/")
    assert "apt install haproxy socat" in said and "To apply exactly this plan" in said and "--force" not in said, said
    for refused in ("[Service]\nLoadCredential=absent", "ReserveMemory=1000T"):
        full.write("/root/own.service", f"{unit}{refused}\n")
        assert "installing" not in shell(full, "fleetctl apply --install own.service", 1)
    assert load_state(bare, "haproxy.service") == "not-found"

    bare.run(["systemd-run", "--unit=lock", "python3", "-c", HOLD_LOCK])
    wait_until(lambda: bare.run(["apt-get", "update"], check=False).returncode != 0, 30, "the lock to be held")
    bare.run(["systemd-run", "sh", "-c",
              "until journalctl -o cat | grep -q '^waiting for the pack'; do sleep 1; done; systemctl stop lock"])
    said = shell(full, "fleetctl add --now publish")
    assert f"{bare.name}: waiting for the package" in said and f"{bare.name}: installing haproxy socat" in said, said
    cluster.wait_active("publish-proxy.service", 2)
    assert [load_state(host, "haproxy.service") for host in cluster.hosts] == ["loaded", "masked"]
    assert "installing" not in shell(full, "fleetctl add --now publish")


@lab_test(tier="long", hosts=2, spare=1)
def test_add_now_takes_the_first_backup(cluster: Cluster) -> None:
    [host] = cluster.hosts
    set_up_vault(cluster)
    take_away(host, "restic")
    command = example("backups.md", "add --now").strip()
    assert "RESTIC_PASSWORD is missing" in shell(host, command, 1)
    # The input stays open until the value is read, because its end would count as a second line.
    person = "see() { until grep -qsE \"$1|Script done\" seen; do sleep 1; done; }; see 'not shown'; echo hush; see 'same again'"
    typed = f"rm -f seen; ({person}; echo $again; see 'is set') | script -qefc {shlex.quote(command)} seen"
    assert "passwords differ" in shell(host, f"again=hsuh; {typed}", 1)
    said = shell(host, f"again=hush; {typed}")
    assert "Created the repository" in said and "hush" not in said + host.read("/root/backup/backup.env"), said
    assert len(snapshots(cluster)) == 1
    assert "add replaces no secret" in shell(host, f"RESTIC_PASSWORD=other {command} -E RESTIC_PASSWORD", 1)
    assert "Created" not in shell(host, f"RESTIC_PASSWORD=hush {command} -E RESTIC_PASSWORD")
    assert len(snapshots(cluster)) == 2

    restic = "fleetctl run --like=backup-data restic -r /srv/foreign"
    shell(host, f"{restic} init && {restic} backup --host fleet-ab /etc/hosts")
    assert "No backup was taken" in shell(host, "fleetctl add --now backup -E RESTIC_REPOSITORY=/srv/foreign", 1)


@lab_test(tier="long", hosts=3)
def test_add_now_installs_postgres(cluster: Cluster) -> None:
    first, _, bare = cluster.hosts
    for host in cluster.hosts:
        prepare_host(cluster, host)
    take_away(bare, "postgresql postgresql-common postgresql-client-common patroni python3-etcd etcd-server",
              "etcd.service patroni.service postgresql.service postgresql@.service")
    shell(bare, "rm -rf /etc/postgresql /var/lib/postgresql/*")
    shell(first, "fleetctl set service_network=10.96.0.0/16 && " + example("postgres.md", "add --now"))
    assert "postgres.url.shop" in shell(first, "fleetctl list-credentials")
    assert shell(bare, "pg_lsclusters --no-header; ls /etc/postgresql-common/createcluster.d") == ""
    shell(bare, "apt-mark showmanual | grep -x 'postgresql-[0-9]*'")
    assert load_state(bare, "etcd.service") == "masked"
