# SPDX-License-Identifier: Apache-2.0
"""Credentials: only the unit gets the value, a new value is a rollout, and no unit starts silently without one."""

from __future__ import annotations

import base64
import hashlib
import json
import secrets
from collections.abc import Iterable, Mapping
from typing import Any

from fleet import Cluster, write_service
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "applications"
SHARED = True
NEEDS = Needs(hosts=3, conf={"agent_ttl": "5s"})

VALUES = "/run/fleet/credentials"
# Lists the SHA-256 of each credential, and fails if one of them is "bad".
PROGRAM = """#!/bin/sh
cd "${CREDENTIALS_DIRECTORY:-/nonexistent}" && sha256sum -- * >"/run/seen-$1.new"
touch "/run/seen-$1.new"; mv "/run/seen-$1.new" "/run/seen-$1"
echo >>"/run/starts-$1"
! grep -qsx bad "$CREDENTIALS_DIRECTORY"/* || exit 1
[ "$2" = once ] || exec sleep infinity
"""
FAST = {"UpdateWatchSec": "300ms"}


def set_up(cluster: Cluster) -> None:
    cluster.ctl(cluster.hosts[0], "destroy", "*", check=False)
    for host in cluster.hosts:
        host.run(["sh", "-c", "mount --make-rshared /; rm -f /run/seen-* /run/starts-*"])
        host.write("/usr/local/bin/reader", PROGRAM, 0o755)


def reader(host: Host, name: str, service: Mapping[str, str], xfleet: Mapping[str, str] = {}, how: str = "") -> str:
    return write_service(host, name, {**FAST, **xfleet} if not how else xfleet,
                         f"/usr/local/bin/reader %N {how}".strip(), service)


def put(cluster: Cluster, name: str, value: str, *options: str, check: bool = True) -> str:
    done = cluster.ctl(cluster.hosts[0], "set-credential", name, *options, input=value, check=check)
    assert check or done.returncode == 1, done
    return done.stdout + done.stderr


def digest(value: str) -> str:
    return hashlib.sha256(value.encode()).hexdigest()


def seen(host: Host, unit: str) -> dict[str, str]:
    lines = host.run(["cat", f"/run/seen-{unit}"], check=False).stdout.splitlines()
    return {line.split()[1]: line.split()[0] for line in lines}


def wait_seen(host: Host, unit: str, values: Mapping[str, str]) -> None:
    expected = {name: digest(value) for name, value in values.items()}
    wait_until(lambda: seen(host, unit), 20, f"{unit} to read its credentials", accept=lambda files: files == expected)


def starts(cluster: Cluster, unit: str) -> int:
    return sum(len(host.run(["cat", f"/run/starts-{unit}"], check=False).stdout) for host in cluster.hosts)


def files_with(host: Host, texts: Iterable[str], *paths: str) -> list[str]:
    patterns = "".join(f"{text}\n" for text in texts)
    return host.run(["grep", "-rlaF", "-D", "skip", "-f", "-", *paths], check=False, input=patterns, timeout=60).stdout.split()


def listed(cluster: Cluster, name: str) -> dict[str, Any]:
    [credential] = json.loads(cluster.ctl(cluster.hosts[0], "list-credentials", "-o", "json", name).stdout)
    return dict(credential)


def crash(host: Host, unit: str) -> None:
    """Returns when systemd has restarted the unit."""
    host.run(["rm", f"/run/seen-{unit}"])
    host.systemctl("kill", "-s", "KILL", f"{unit}.service")
    wait_until(lambda: seen(host, unit), 20, f"systemd to restart {unit}")


@lab_test(tier="ci", deadline_s=150)
def test_only_the_unit_gets_the_value(cluster: Cluster) -> None:
    client, home, third = cluster.hosts
    value = secrets.token_hex(18)
    set_up(cluster)
    unit = reader(client, "web.service", {"LoadCredential": "password:db"}, {"MachineID": home.machine_id})
    refused = cluster.ctl(client, "apply", unit, check=False)
    assert refused.returncode == 1 and "unknown credential db" in refused.stderr, refused
    assert cluster.ctl(client, "list-unit-files", "--no-legend").stdout == ""

    said = put(cluster, "db", value) + cluster.ctl(client, "apply", unit).stdout
    wait_seen(home, "web", {"password": value})
    modes = home.run(["find", VALUES, "-printf", "%y%m%u "]).stdout.split()
    assert modes == ["d700root", "d700root", "f600root"], modes

    home.run(["rm", "/run/seen-web"])  # It has the value's hash.
    script = "for verb in status cat 'cat --generated' show history explain journal; do fleetctl $verb web.service; done; " \
             "fleetctl list-credentials -o json; fleetctl events -o json; fleetctl backup /tmp/plain.backup; " \
             "for route in units state cluster credentials rollouts; do " \
             "curl -s --unix-socket /run/fleet.sock http://x/fleet/v1/$route; done; " \
             "curl -s --unix-socket /run/fleet.sock http://x/metrics; echo"
    said += client.run(["sh", "-c", f"exec 2>&1; {script}"]).stdout
    assert '"credentials":[' in said and "credential.set" in said and "web.service" in said, said
    forms = [value, base64.b64encode(value.encode()).decode(), digest(value), hashlib.sha1(value.encode()).hexdigest()]
    for host in cluster.hosts:
        host.systemctl("kill", "--kill-whom=main", "-s", "USR1", "fleetd")
        said += host.run(["journalctl", "--all", "-o", "export"]).stdout
        found = files_with(host, forms, "/run", "/etc/fleet", "/etc/systemd", "/tmp", "/var/lib/fleet")
        of_the_unit = (f"{VALUES}/web.service/", "/run/credentials/web.service/")
        allowed = ("/var/lib/fleet/raft/", *(of_the_unit if host is home else ()))
        assert [path for path in found if not path.startswith(allowed)] == [], (host, found)
        assert host is not home or any(path.startswith(VALUES) for path in found), found
    assert not any(form in said for form in forms)
    cluster.ctl(client, "backup", "--with-credentials", "/tmp/full.backup")
    assert files_with(client, forms, "/tmp") == ["/tmp/full.backup"]

    cluster.ctl(third, "destroy", "web.service")
    wait_until(lambda: home.run(["ls", VALUES]).stdout, 10, "the value to leave the host", accept=lambda text: text == "")


@lab_test(tier="long")
def test_a_new_value_is_a_rollout(cluster: Cluster) -> None:
    client = cluster.hosts[0]
    set_up(cluster)
    put(cluster, "key", "one")
    service = {"LoadCredential": "key", "Restart": "always", "RestartSec": "100ms"}
    web = reader(client, "web@.service", service, {"Replicas": "2", "UpdateWatchSec": "1s"})
    job = reader(client, "job.service", {"LoadCredential": "key", "Type": "oneshot"}, {"RunOnce": "yes"}, "once")
    cluster.ctl(client, "apply", web, job)
    homes = {unit: cluster.wait_active(f"{unit}.service")[0] for unit in ("web@1", "web@2")}

    assert "is unchanged" in put(cluster, "key", "one")
    put(cluster, "key", "two")
    cluster.ctl(client, "apply", web, job)
    for unit, home in homes.items():
        assert seen(home, unit) == {"key": digest("two")} and starts(cluster, unit) == 2
    assert starts(cluster, "job") == 1
    assert "credential key, version 2" in cluster.ctl(client, "history", "web@.service").stdout

    # A wrong value reaches one replica. The other one keeps its value when systemd restarts it, also without fleetd.
    put(cluster, "key", "bad", check=False)
    [good] = [unit for unit, home in homes.items() if seen(home, unit) == {"key": digest("two")}]
    homes[good].systemctl("stop", "fleetd")
    crash(homes[good], good)
    assert seen(homes[good], good) == {"key": digest("two")}
    homes[good].systemctl("start", "fleetd")
    cluster.wait_ready()
    wait_until(lambda: listed(cluster, "key")["outdated"], 20, "the old value to be listed",
               accept=lambda units: units == [f"{good}.service"])
    crash(homes[good], good)
    assert seen(homes[good], good) == {"key": digest("two")}
    put(cluster, "key", "three")

    # A rollback brings the old unit file back, but not the old value.
    cluster.ctl(client, "apply", reader(client, "web@.service", {**service, "Nice": "1"}, {"Replicas": "2"}))
    assert "web@.service is outdated" in put(cluster, "key", "four", "--no-restart")
    assert "it is outdated" in cluster.ctl(client, "status", "web@1.service").stdout
    assert seen(cluster.wait_active("web@1.service")[0], "web@1") == {"key": digest("three")}
    cluster.ctl(client, "rollback", "web@.service")
    for unit in homes:
        [home] = cluster.wait_active(f"{unit}.service")
        assert seen(home, unit) == {"key": digest("four")}
        wait_until(lambda: home.run(["sh", "-c", f"cat {VALUES}/{unit}.service/*"]).stdout, 10, "old values to go",
                   accept=lambda text: text == "four")


@lab_test(tier="long")
def test_imports_bytes_and_units_that_systemd_starts(cluster: Cluster) -> None:
    client = cluster.hosts[0]
    here = {"MachineID": client.machine_id}
    set_up(cluster)
    client.run(["sh", "-c", "head -c 262142 /dev/urandom >/root/key; printf '\\0\\n' >>/root/key"])
    cluster.ctl(client, "set-credential", "shop.key", "--file=/root/key")
    put(cluster, "shop.word", "line\n")
    put(cluster, "shopping", "not for it")
    cluster.ctl(client, "apply", reader(client, "shop.service", {"ImportCredential": "shop.*"}, here))
    expected = {"shop.key": client.run(["sha256sum", "/root/key"]).stdout.split()[0], "shop.word": digest("line\n")}
    assert seen(client, "shop") == expected
    put(cluster, "shop.new", "a further match")
    assert seen(client, "shop") == {**expected, "shop.new": digest("a further match")}

    # Together these replicas have more bytes than may wait for a machine.
    cluster.ctl(client, "load", reader(client, "many@.service", {"LoadCredential": "shop.key"}, {**here, "Replicas": "80"}))
    sums = client.run(["sh", "-c", f"sha256sum {VALUES}/many@*/*"]).stdout
    assert sums.count(expected["shop.key"]) == 80, sums
    cluster.ctl(client, "destroy", "many@.service")

    put(cluster, "token", "one")
    once = {"LoadCredential": "token", "Type": "oneshot"}
    cluster.ctl(client, "submit", reader(client, "alert@.service", once, {}, "once"))
    client.write("/root/units/nightly.service", client.read(reader(client, "nightly.service", once, here, "once")) +
                 "[Unit]\nOnSuccess=alert@x.service\n")
    cluster.ctl(client, "load", "/root/units/nightly.service")

    def run() -> list[dict[str, str]]:
        client.run(["sh", "-c", "systemctl reset-failed; systemctl start nightly.service"], check=False)
        return [seen(client, "nightly"), seen(client, "alert@x")]

    for value in ("one", "two"):
        put(cluster, "token", value)
        wait_until(run, 20, "the next runs to get the value", accept=lambda files: files == [{"token": digest(value)}] * 2)
    cluster.ctl(client, "remove-credential", "--force", "token")
    wait_until(lambda: files_with(client, ["two"], f"{VALUES}/nightly.service", f"{VALUES}/alert@.service"), 20,
               "the removed value to leave the host", accept=lambda files: files == [])
    count = starts(cluster, "nightly")
    run()
    assert starts(cluster, "nightly") == count and client.show("nightly.service", "ActiveState") == "failed"


@lab_test(tier="long")
def test_a_template_with_files_and_credentials(cluster: Cluster) -> None:
    client = cluster.hosts[0]
    set_up(cluster)
    put(cluster, "pager", "one")
    client.write("/root/paging/reader", PROGRAM, 0o755)
    client.write("/root/paging/page@.service", "[Service]\nType=oneshot\nLoadCredential=pager\nExecStart=%Y/reader %N once\n")
    client.write("/root/paging/task.service", "[Unit]\nOnSuccess=page@x.service\n[Service]\nType=oneshot\nExecStart=/bin/true\n"
                 f"[X-Fleet]\nMachineID={client.machine_id}\n")
    cluster.ctl(client, "submit", "/root/paging/page@.service")
    cluster.ctl(client, "load", "/root/paging/task.service")
    client.systemctl("start", "task.service")
    wait_seen(client, "page@x", {"pager": "one"})


@lab_test(tier="long")
def test_a_preparation_gets_the_credentials_of_its_revision(cluster: Cluster) -> None:
    other, client = cluster.hosts[0], cluster.hosts[2]
    here = {"MachineID": client.machine_id}
    set_up(cluster)
    put(cluster, "registry", "one")
    cluster.ctl(client, "apply", reader(client, "app.service", {}, here))
    pulls = {**here, "ExecPrepare": "/usr/local/bin/reader pull once"}
    cluster.ctl(client, "apply", reader(client, "app.service", {"LoadCredential": "registry"}, pulls))
    assert seen(client, "pull") == seen(client, "app") == {"registry": digest("one")}

    # The machine that waits for a credential of the next revision hears that it is set.
    cluster.ctl(client, "apply", reader(client, "app.service", {}, here))
    cluster.ctl(client, "remove-credential", "registry")
    refused = cluster.ctl(client, "rollback", "app.service", check=False)
    assert refused.returncode == 1 and "credential registry" in refused.stderr, refused
    put(cluster, "registry", "one")
    client.systemctl("stop", "fleetd")
    cluster.ctl(other, "rollback", "--no-block", "app.service")
    cluster.ctl(other, "remove-credential", "--force", "registry")
    client.systemctl("start", "fleetd")
    wait_until(lambda: cluster.ctl(client, "status", "app.service", check=False).stdout, 20, "the rollout to wait",
               accept=lambda text: "credential registry" in text)
    put(cluster, "registry", "two", "--no-restart")
    wait_seen(client, "app", {"registry": "two"})


@lab_test(tier="long")
def test_the_store_of_a_host_stays_valid(cluster: Cluster) -> None:
    client, having, lacking = cluster.hosts
    set_up(cluster)
    having.write("/etc/credstore/local", "of the host", 0o600)
    cluster.ctl(client, "apply", reader(client, "one.service", {"LoadCredential": "local"}, {"MachineID": having.machine_id}))
    assert seen(having, "one") == {"local": digest("of the host")}
    assert "Warning" not in cluster.ctl(client, "status", "one.service").stdout
    two = reader(client, "two.service", {"LoadCredential": "local"}, {"MachineID": lacking.machine_id})
    assert "credential local is neither in the cluster nor on the host of" in cluster.ctl(client, "apply", two).stderr
    assert "it does not have credential local" in cluster.ctl(client, "status", "two.service").stdout
    put(cluster, "local", "of the cluster")
    assert seen(having, "one") == seen(lacking, "two") == {"local": digest("of the cluster")}
    assert "Warning" not in cluster.ctl(client, "status", "two.service").stdout


@lab_test(tier="long")
def test_only_on(cluster: Cluster) -> None:
    client, first, second = cluster.hosts
    set_up(cluster)
    put(cluster, "scoped", "value", f"--only-on={first.name}")
    cluster.ctl(client, "apply", reader(client, "db.service", {"LoadCredential": "scoped"}),
                reader(client, "all.service", {"LoadCredential": "scoped"}, {"Global": "yes"}))
    assert cluster.where_truly("db.service") == cluster.where_truly("all.service") == [first]
    assert cluster.ctl(client, "explain", "db.service").stdout.count("credential scoped is limited to other machines") == 2
    put(cluster, "scoped", "value", f"--only-on={second.name}")
    for unit in ("db", "all"):
        wait_until(lambda: cluster.where_truly(f"{unit}.service"), 20, "the unit to move", accept=lambda hosts: hosts == [second])
        wait_seen(second, unit, {"scoped": "value"})
    wait_until(lambda: files_with(first, ["value"], VALUES), 10, "the value to leave the host", accept=lambda files: files == [])
    assert files_with(client, ["value"], VALUES) == []


@lab_test(tier="long")
def test_exec_prepare_has_the_credentials(cluster: Cluster) -> None:
    """Also on a machine that prepares the unit before it is assigned: for a rollout, and for a move."""
    client = cluster.hosts[0]
    set_up(cluster)
    for name in ("first", "second"):
        put(cluster, name, name)
        xfleet = {"ExecPrepare": "/usr/local/bin/reader prepare once", "OnDisconnect": "stop"}
        cluster.ctl(client, "apply", reader(client, "app.service", {"LoadCredential": name}, xfleet))
        [home] = cluster.wait_active("app.service")
        assert seen(home, "prepare") == seen(home, "app") == {name: digest(name)}
    cluster.ctl(client, "drain", home.name)
    cluster.ctl(client, "undrain", home.name)
    [other] = cluster.wait_active("app.service")
    assert other is not home and seen(other, "prepare") == seen(other, "app") == {"second": digest("second")}


@lab_test(tier="long")
def test_old_values_leave_the_disks(cluster: Cluster) -> None:
    replaced, removed, new = (secrets.token_hex(16) for _ in range(3))
    cluster.wait_voters(3)
    put(cluster, "replaced", replaced)
    put(cluster, "removed", removed)
    for host in cluster.hosts:
        wait_until(lambda: files_with(host, [removed], "/var/lib/fleet"), 10, "the value to reach the log")
    put(cluster, "replaced", new)
    cluster.ctl(cluster.hosts[0], "remove-credential", "removed")
    for host in cluster.hosts:
        wait_until(lambda: files_with(host, [replaced, removed], "/var/lib/fleet"), 90, "the old values to leave the disk",
                   accept=lambda files: files == [])
        assert files_with(host, [new], "/var/lib/fleet")


@lab_test(tier="long")
def test_a_new_value_restarts_a_command_that_stays_active(cluster: Cluster) -> None:
    set_up(cluster)
    put(cluster, "setup", "first")
    one = cluster.hosts[0]
    options = {"Type": "oneshot", "RemainAfterExit": "yes", "LoadCredential": "setup"}
    cluster.ctl(one, "apply", reader(one, "setup.service", options, FAST, "once"))
    [home] = cluster.wait_active("setup.service")
    put(cluster, "setup", "second")
    assert seen(home, "setup") == {"setup": digest("second")}


@lab_test(tier="long")
def test_a_credential_of_a_failure_handler_is_in_use(cluster: Cluster) -> None:
    set_up(cluster)
    put(cluster, "hook", "url")
    one = cluster.hosts[0]
    cluster.ctl(one, "submit", reader(one, "page@.service", {"Type": "oneshot", "LoadCredential": "hook"}, how="once"))
    one.write("/root/watched.service", "[Unit]\nOnFailure=page@%n.service\n[Service]\nExecStart=/bin/sleep infinity\n")
    cluster.ctl(one, "start", "/root/watched.service")
    refused = cluster.ctl(one, "remove-credential", "hook", check=False)
    assert refused.returncode == 1 and "used by page@.service" in refused.stderr, refused
    cluster.ctl(one, "unload", "watched.service")
    cluster.ctl(one, "remove-credential", "hook")


@lab_test(tier="long")
def test_a_machine_gets_more_values_than_its_connection_holds(cluster: Cluster) -> None:
    set_up(cluster)
    one, home = cluster.hosts[0], cluster.others_of(cluster.wait_leader())[0]
    values = {f"big{number // 3}.{number}": f"{number:02}" * 128 * 1024 for number in range(78)}  # 19.5 MiB.
    for name, value in values.items():
        put(cluster, name, value)
    cluster.ctl(one, "start", *(reader(one, f"big{number}.service", {"ImportCredential": f"big{number}.*"},
                                       {"MachineID": home.machine_id}) for number in range(26)))
    home.run(["sh", "-c", f"systemctl stop fleetd && rm -r {VALUES}/big* && systemctl start fleetd"])
    wait_until(lambda: len(home.run(["find", VALUES, "-type", "f"]).stdout.split()) == len(values), 60, "all values at once")
    wait_seen(home, "big25", {name: value for name, value in values.items() if name.startswith("big25.")})


@lab_test(tier="long")
def test_an_unknown_credential_is_refused_before_the_upload(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    one.write("/root/large/large.service", "[Service]\nLoadCredential=typo\nExecStart=/bin/cat %Y/image\n")
    one.run(["truncate", "-s", "3M", "/root/large/image"])
    for verb in ("apply", "start"):
        refused = cluster.ctl(one, verb, "/root/large/large.service", check=False)
        assert refused.returncode == 1 and "unknown credential typo" in refused.stderr and "Upload" not in refused.stderr, refused


@lab_test(tier="long")
def test_a_former_voter_discards_its_data(cluster: Cluster) -> None:
    """The host has founded the cluster, and must not found it again without its log."""
    set_up(cluster)
    value = secrets.token_hex(16)
    former, other = cluster.hosts[:2]
    put(cluster, "kept", value)
    cluster.ctl(former, "start", write_service(former, "stays.service", {"MachineID": former.machine_id}))
    pid = former.main_pid("stays.service")
    cluster.ctl(other, "set", "voters=1")
    for _ in range(2):
        wait_until(lambda: files_with(former, [value], "/var/lib/fleet"), 30, "the value to reach the log")
        cluster.ctl(other, "demote", former.machine_id)
        wait_until(lambda: files_with(former, [value], "/var/lib/fleet"), 60, "the value to leave the disk",
                   accept=lambda files: files == [])
        cluster.wait_ready(len(cluster.hosts))  # Its fleetd has restarted.
        cluster.ctl(other, "is-system-running", "--wait")
        cluster.ctl(other, "promote", former.machine_id)
    wait_until(lambda: cluster.leader() is former, 30, "the host to lead again")
    assert former.main_pid("stays.service") == pid and listed(cluster, "kept")["version"] == 1
    events = cluster.ctl(other, "events", "--machine", former.machine_id, "--kind=machine").stdout
    assert events.count("machine.joined") == 1, events
    cluster.ctl(other, "set", "voters=")


@lab_test(tier="long")
def test_restore_without_values(cluster: Cluster) -> None:
    """The last test, because it leaves a cluster with one machine."""
    host = cluster.hosts[0]
    here = {"MachineID": host.machine_id}
    set_up(cluster)
    put(cluster, "db", "one")
    cluster.ctl(host, "apply", reader(host, "web.service", {"LoadCredential": "db", "Restart": "always"}, here))
    cluster.ctl(host, "submit", reader(host, "later.service", {"LoadCredential": "db"}, here))
    assert "are left out" in cluster.ctl(host, "backup", "/root/fleet.backup").stderr
    pid = host.main_pid("web.service")
    for member in cluster.hosts:
        member.systemctl("stop", "fleetd")
    host.run(["sh", "-c", "rm -rf /var/lib/fleet/*"])
    cluster.configure(host, {"bootstrap": None, "join": None})
    host.run(["fleetd", "--restore", "/root/fleet.backup"], timeout=60)
    host.systemctl("start", "fleetd")
    wait_until(lambda: cluster.status(host), 20, "the new cluster", accept=lambda text: text.startswith("leader"))
    assert listed(cluster, "db")["state"] == "missing"

    cluster.ctl(host, "start", "--no-block", "later.service")
    cluster.ctl(host, "restart", "--no-block", "--all-at-once", "web.service")
    for unit in ("later.service", "web.service"):
        wait_until(lambda: cluster.ctl(host, "status", unit, check=False).stdout, 20, "the unit to name the credential",
                   accept=lambda text: "launched (credential db is missing" in text)
    assert host.main_pid("web.service") == pid and starts(cluster, "later") == 0
    crash(host, "web")
    assert seen(host, "web") == {"db": digest("one")}
    put(cluster, "db", "two")
    assert seen(host, "web") == seen(host, "later") == {"db": digest("two")}
