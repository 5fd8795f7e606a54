# SPDX-License-Identifier: Apache-2.0
"""Quadlet files with real Podman: what a host does for a container."""

from __future__ import annotations

import base64
import json
import re
import subprocess
from functools import cache

from containers import (PASSWORD, USER, Image, Registry, container_of, give_podman, has_image, inside, page, podman,
                        write_quadlet)
from fleet import Cluster, write_service
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "containers"
SHARED = True
NEEDS = Needs(hosts=2)


@cache
def set_up(cluster: Cluster) -> Registry:
    registry = give_podman(cluster)
    registry.push("plain:1", Image("plain"))
    return registry


def registry_of(cluster: Cluster) -> Registry:
    registry = set_up(cluster)
    registry.start()  # An earlier test may have failed while it was stopped.
    return registry


def plain_image(cluster: Cluster) -> str:
    return f"{registry_of(cluster).address}/plain:1"


def write(cluster: Cluster, path: str, *lines: str, xfleet: tuple[str, ...] = ()) -> str:
    """A Quadlet file on the first host, for a unit on the second."""
    return write_quadlet(cluster.hosts[0], path, *lines, "[X-Fleet]", f"MachineID={cluster.hosts[1].name}",
                         "UpdateWatchSec=100ms", *xfleet)


def ctl(cluster: Cluster, *arguments: str, check: bool = True, input: str | None = None) -> subprocess.CompletedProcess[str]:
    return cluster.ctl(cluster.hosts[0], *arguments, check=check, input=input, timeout=90)


def refusal(cluster: Cluster, *arguments: str) -> str:
    done = ctl(cluster, *arguments, check=False)
    assert done.returncode == 1, done
    return done.stdout + done.stderr


def wait_status(cluster: Cluster, unit: str, text: str, deadline_s: float = 30) -> None:
    wait_until(lambda: ctl(cluster, "status", unit, check=False).stdout, deadline_s, f"the status '{text}'",
               accept=lambda status: text in status)


def wait_idle(host: Host) -> None:
    """A sweep of the images may begin at any time. If fleetd restarts then, the sweep's service stays for 30 s."""
    wait_until(lambda: host.run(["ls", "/run/systemd/system"]).stdout, 60, "the temporary services to go",
               accept=lambda names: "fleetd-prepare" not in names)


def restart_fleetd(cluster: Cluster, host: Host) -> None:
    wait_idle(host)  # The next fleetd would keep a temporary service for a while, in case a unit still waits for it.
    host.systemctl("restart", "fleetd")
    cluster.wait_ready()
    ctl(cluster, "start", write_service(cluster.hosts[0], "after.service", {"MachineID": host.name}))  # It has its share.
    ctl(cluster, "destroy", "after.service")
    wait_idle(host)


@lab_test(tier="story", pages=["containers.md"])
def test_a_container_runs_and_a_wrong_tag_stops_nothing(cluster: Cluster) -> None:
    one, two = cluster.hosts
    registry, first = registry_of(cluster), Image("first")
    ctl(cluster, "apply", write(cluster, "web.container", f"Image={registry.push('web:1', first)}", "PublishPort=80:8080"))
    wait_until(lambda: page(one, two.ip) == "first", 10, "the container to answer")
    generated = ctl(cluster, "cat", "--generated", "web.service").stdout
    assert f"/web@{first.digest}" in generated and "--pull never" in generated, generated
    pid = two.main_pid("web.service")

    said = refusal(cluster, "apply", write(cluster, "web.container", f"Image={registry.address}/web:typo", "PublishPort=80:8080"))
    assert "cannot pull" in said and "manifest unknown" in said and "journal entries" not in said, said
    assert two.main_pid("web.service") == pid and page(one, two.ip) == "first"
    ctl(cluster, "destroy", "web.service")
    assert podman(two, "ps", "--all", "--quiet") == ""


@lab_test(tier="long")
def test_a_dead_registry_or_a_newer_key_stops_nothing(cluster: Cluster) -> None:
    two, registry, image = cluster.hosts[1], registry_of(cluster), f"Image={plain_image(cluster)}"
    ctl(cluster, "apply", write(cluster, "keep.container", image))
    pid = two.main_pid("keep.service")

    said = refusal(cluster, "apply", write(cluster, "keep.container", image, "KeyOfNextYear=1"))
    assert "unsupported key 'KeyOfNextYear'" in said and f"Podman {podman(two, 'version', '-f', '{{.Version}}')}" in said, said
    newer = registry.push("plain:2", Image("newer"))
    registry.stop()
    said = refusal(cluster, "apply", write(cluster, "keep.container", f"Image={newer}"))
    assert "connection refused" in said and "level=warning" not in said and two.main_pid("keep.service") == pid, said

    # The host has the image, so an update of anything else needs no registry.
    ctl(cluster, "rollback", "keep.service")
    ctl(cluster, "apply", write(cluster, "keep.container", image, "Environment=V=2"))
    assert inside(two, "keep.service", "echo $V") == "2"
    ctl(cluster, "destroy", "keep.service")


@lab_test(tier="long")
def test_nothing_restarts_a_container_without_need(cluster: Cluster) -> None:
    """The generator writes these options in a random order."""
    two = cluster.hosts[1]
    lines = [f"Image={plain_image(cluster)}", "HostName=calm", "WorkingDir=/tmp", "ShmSize=1m", "StopTimeout=5", "Tmpfs=/x",
             "DNSSearch=example.test", "GroupAdd=5", "AutoUpdate=registry", "[Install]", "WantedBy=default.target", "[Unit]"]
    ctl(cluster, "apply", write(cluster, "calm.container", *lines, "Description=one"))
    pid, written = two.main_pid("calm.service"), two.read("/run/fleet/units/calm.service")
    assert "autoupdate" not in written and "WantedBy" not in written, written
    restart_fleetd(cluster, two)
    assert two.read("/run/fleet/units/calm.service") == written
    for description in ("two", "three"):
        ctl(cluster, "apply", write(cluster, "calm.container", *lines, f"Description={description}",
                                    xfleet=(f"Labels=n={description}",)))
    assert two.show("calm.service", "Description") == "three" and two.main_pid("calm.service") == pid

    # An update of a container that stands alone needs no reload.
    reloads = two.journal(lines=100000).count("Reloading")
    ctl(cluster, "apply", write(cluster, "calm.container", "Environment=V=2", *lines))
    assert inside(two, "calm.service", "echo $V") == "2" and two.journal(lines=100000).count("Reloading") == reloads
    ctl(cluster, "destroy", "calm.service")
    wait_until(lambda: two.run(["ls", "--ignore=indexed-root", "/run/fleet/podman"]).stdout == "", 30,
               "the generator's files to go")


@lab_test(tier="long")
def test_a_pull_outlives_fleetd(cluster: Cluster) -> None:
    one, two = cluster.hosts
    image = registry_of(cluster).push("slow:1", Image("slow"))
    one.systemctl("kill", "-s", "STOP", Registry.UNIT)
    ctl(cluster, "apply", "--no-block", write(cluster, "slow.container", f"Image={image}"))
    wait_status(cluster, "slow.service", f"preparing: pulling {image}")
    puller = wait_until(lambda: two.run(["pgrep", "-f", f"podman pull.*{image}"], check=False).stdout, 10, "the pull")
    two.systemctl("restart", "fleetd")
    wait_status(cluster, "slow.service", f"preparing: pulling {image}")
    assert two.run(["pgrep", "-f", f"podman pull.*{image}"]).stdout == puller
    one.systemctl("kill", "-s", "CONT", Registry.UNIT)
    cluster.wait_active("slow.service")
    ctl(cluster, "destroy", "slow.service")


@lab_test(tier="long")
def test_a_pruned_image_and_network_come_back(cluster: Cluster) -> None:
    one, two = cluster.hosts
    write_quadlet(one, "prune/inner.network")
    ctl(cluster, "apply", write(cluster, "prune/pruned.container", f"Image={plain_image(cluster)}", "Network=inner.network"))
    ctl(cluster, "stop", "pruned.service")
    wait_idle(two)
    podman(two, "system", "prune", "--all", "--force")
    ctl(cluster, "start", "pruned.service")
    assert inside(two, "pruned.service", "cat /www/index.html") == "plain"
    ctl(cluster, "destroy", "pruned.service")


@lab_test(tier="long")
def test_the_digest_is_one_that_the_registry_knows(cluster: Cluster) -> None:
    two, registry = cluster.hosts[1], registry_of(cluster)
    name, digest = registry.push_index("many:1", Image("many"))
    ctl(cluster, "apply", write(cluster, "many.container", f"Image={name}"))
    assert f"/many@{digest}" in two.read("/run/fleet/units/many.service")  # Other architectures need the list.

    # An image that the host has built and pushed also has a digest of its own.
    built = f"{registry.address}/built:1"
    two.write("/root/Containerfile", f"FROM {name}\nCOPY Containerfile /www/index.html\n")
    podman(two, "build", "--quiet", "--tag", built, "/root")
    podman(two, "push", "--quiet", "--digestfile=/root/digest", built)
    ctl(cluster, "apply", write(cluster, "many.container", f"Image={built}"))
    assert f"/built@{two.read('/root/digest')}" in two.read("/run/fleet/units/many.service")
    ctl(cluster, "destroy", "many.service")


@lab_test(tier="long")
def test_a_private_registry_uses_a_credential(cluster: Cluster) -> None:
    two = cluster.hosts[1]
    registry_of(cluster)
    private = Registry(two, private=True)
    path = write(cluster, "closed.container", f"Image={private.push('closed:1', Image('closed'))}")
    assert "authentication required" in refusal(cluster, "apply", path)
    token = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
    ctl(cluster, "set-credential", "registry-auth", input=json.dumps({"auths": {private.address: {"auth": token}}}))
    cluster.wait_active("closed.service")
    private.push("closed:1", Image("reopened"))
    ctl(cluster, "apply", "--pull", path)
    assert inside(two, "closed.service", "cat /www/index.html") == "reopened"
    wait_idle(two)
    assert two.run(["grep", "-rl", token, "/run/fleet", "/run/systemd/system"], check=False).stdout == ""
    assert token not in two.journal(lines=100000)
    ctl(cluster, "destroy", "closed.service")
    ctl(cluster, "remove-credential", "registry-auth")
    private.stop()


@lab_test(tier="long")
def test_a_docker_archive_is_told_from_an_oci_archive(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path = write(cluster, "saved/saved.container", "Image=oci-archive:./web.tar")
    podman(one, "pull", "--quiet", plain_image(cluster))
    podman(one, "save", "--output=/root/saved/web.tar", plain_image(cluster))
    assert 'comes from "podman save --format=oci-archive"' in refusal(cluster, "apply", path)
    one.run(["rm", "/root/saved/web.tar"])
    podman(one, "save", "--format=oci-archive", "--output=/root/saved/web.tar", plain_image(cluster))
    podman(one, "rmi", plain_image(cluster))
    ctl(cluster, "apply", path)
    ctl(cluster, "destroy", "saved.service")


@lab_test(tier="long")
def test_an_archive_and_relative_files_travel_with_the_unit(cluster: Cluster) -> None:
    one, two = cluster.hosts
    registry_of(cluster)
    Image("archive").write_archive(one, "/root/site/web.tar")
    one.write("/root/site/conf/motd", "one\n")
    one.write("/root/site/web.env", "GREETING=hello there\n")
    path = write(cluster, "site/site.container", "Image=oci-archive:./web.tar", "Volume=./conf:/etc/web:ro",
                 "EnvironmentFile=web.env",
                 "Mount=type=bind,src=./conf/motd,dst=/motd,ro")
    ctl(cluster, "apply", path)
    show = "echo $(cat /www/index.html /etc/web/motd /motd) $GREETING"
    assert inside(two, "site.service", show) == "archive one one hello there"
    pid = two.main_pid("site.service")
    restart_fleetd(cluster, two)
    assert two.main_pid("site.service") == pid
    one.write("/root/site/conf/motd", "two\n")
    Image("second").write_archive(one, "/root/site/web.tar")
    ctl(cluster, "apply", path)
    assert inside(two, "site.service", show) == "second two two hello there"
    ctl(cluster, "rollback", "site.service")
    assert inside(two, "site.service", show) == "archive one one hello there"
    ctl(cluster, "destroy", "site.service")


@lab_test(tier="long")
def test_secrets_are_credentials(cluster: Cluster) -> None:
    two, image = cluster.hosts[1], f"Image={plain_image(cluster)}"
    two.run(["podman", "secret", "create", "own", "-"], input="of the host")
    for name in ("db", "api"):
        ctl(cluster, "set-credential", name, input=f"{name}-value-1")
    lines = [image, "User=1000", "Secret=db", "Secret=api,type=env,target=API_KEY own"]
    ctl(cluster, "apply", write(cluster, "vault.container", *lines))
    show = "echo $(cat /run/secrets/db) $API_KEY $(cat /run/secrets/own)"
    assert inside(two, "vault.service", show) == "db-value-1 api-value-1 of the host"
    assert "value-1" not in podman(two, "inspect", container_of("vault.service")) + two.read("/run/fleet/units/vault.service")

    ctl(cluster, "set-credential", "api", input="api-value-2")
    wait_until(lambda: inside(two, "vault.service", show), 30, "the new value",
               accept=lambda seen: seen == "db-value-1 api-value-2 of the host")
    wait_until(lambda: len(podman(two, "secret", "ls", "--quiet").split()) == 3, 30, "the old value to go")
    wait_idle(two)
    two.systemctl("stop", "fleetd")
    two.systemctl("restart", "vault.service")
    assert inside(two, "vault.service", show) == "db-value-1 api-value-2 of the host"
    pid = two.main_pid("vault.service")
    restart_fleetd(cluster, two)
    said = refusal(cluster, "apply", write(cluster, "vault.container", *lines, "Secret=typo"))
    assert "typo" in said and two.main_pid("vault.service") == pid, said

    ctl(cluster, "destroy", "vault.service")
    wait_until(lambda: podman(two, "secret", "ls", "--format", "{{.Name}}"), 30, "fleet's secrets to go",
               accept=lambda names: names == "own")
    assert two.run(["grep", "-rl", "db-value-1", "/var/lib/containers", "/run/fleet"], check=False).stdout == ""


@lab_test(tier="long")
def test_a_container_that_ignores_sigterm_has_not_failed(cluster: Cluster) -> None:
    two = cluster.hosts[1]
    lines = [f"Image={plain_image(cluster)}", "Exec=sleep 1000", "StopTimeout=1"]
    ctl(cluster, "apply", write(cluster, "deaf.container", *lines, xfleet=("FailureLimitBurst=1",)))
    ctl(cluster, "restart", "deaf.service")
    ctl(cluster, "apply", write(cluster, "deaf.container", *lines, "Environment=V=2", xfleet=("FailureLimitBurst=1",)))
    ctl(cluster, "stop", "deaf.service")
    assert [unit.active for unit in cluster.units(two) if unit.name == "deaf.service"] == ["inactive"]
    assert two.show("deaf.service", "ActiveState") == "inactive"
    assert "failed" not in ctl(cluster, "events", "--unit=deaf.service").stdout

    # The same exit status without a stop is a failure.
    ctl(cluster, "apply", write(cluster, "deaf.container", *lines))
    ctl(cluster, "start", "deaf.service")
    podman(two, "kill", container_of("deaf.service"))
    wait_status(cluster, "deaf.service", "status=137")
    wait_until(lambda: two.show("deaf.service", "ActiveState") == "failed", 30, "the unit to fail")
    ctl(cluster, "destroy", "deaf.service")


@lab_test(tier="long")
def test_a_killed_container_leaves_no_stale_port(cluster: Cluster) -> None:
    one, two = cluster.hosts
    ctl(cluster, "apply", write(cluster, "shot.container", f"Image={plain_image(cluster)}", "[Service]", "Restart=always",
                                xfleet=("Announce=http:8080",)))
    pid = two.main_pid("shot.service")
    two.systemctl("kill", "-s", "KILL", "shot.service")
    wait_until(lambda: two.is_active("shot.service") and two.main_pid("shot.service") != pid, 30, "a restart")
    wait_until(lambda: page(one, f"{two.ip}:8080") == "plain", 10, "the new container to answer")
    ctl(cluster, "destroy", "shot.service")


@lab_test(tier="long")
def test_the_reason_has_the_last_health_check_or_podmans_error(cluster: Cluster) -> None:
    two, image = cluster.hosts[1], f"Image={plain_image(cluster)}"
    checked = [image, "HealthCmd=test ! -e /tmp/sick || { echo the disk is full; exit 1; }", "HealthInterval=1s",
               "HealthRetries=1",
               "Notify=healthy", "HealthOnFailure=kill"]
    ctl(cluster, "apply", write(cluster, "sick.container", *checked))
    inside(two, "sick.service", "touch /tmp/sick")
    wait_until(lambda: ctl(cluster, "list-units", "--full", "--fields=unit,error").stdout, 30, "the reason",
               accept=lambda text: "last health check ended with status 1: the disk is full" in text)

    said = refusal(cluster, "apply", write(cluster, "never.container", image, "HealthCmd=echo no database; false",
                                           "HealthInterval=1s",
                                           "HealthStartPeriod=1h", "Notify=healthy", "[Service]", "TimeoutStartSec=5"))
    assert "is not healthy after 5s" in said and "no database" in said, said
    said = refusal(cluster, "apply", write(cluster, "lost.container", image, "Volume=/srv/missing:/data:ro"))
    assert "/srv/missing: no such file or directory" in said, said
    ctl(cluster, "destroy", "sick.service", "never.service", "lost.service")


@lab_test(tier="long")
def test_the_reason_skips_a_health_check_that_the_stop_has_interrupted(cluster: Cluster) -> None:
    """The second check lasts until the stop. The container outlives it by a second, so Podman has time to log it.
    The unit asks systemd to end its start."""
    check = "HealthCmd=mkdir /tmp/seen 2>&- && echo no database || until test -e /tmp/stop; do sleep 0.1; done; false"
    program = """Exec=sh -c 'trap "touch /tmp/stop; sleep 1; exit" TERM; while sleep 0.1; do :; done'"""
    said = refusal(cluster, "apply", write(cluster, "cut.container", f"Image={plain_image(cluster)}", program, check,
                                           "HealthInterval=3s", "HealthStartPeriod=1h", "Notify=healthy",
                                           "[Service]", "TimeoutStartSec=15", "TimeoutStartFailureMode=terminate",
                                           xfleet=("Announce=8080",)))
    assert "its last health check ended with status 1: no database" in said, said
    ctl(cluster, "destroy", "cut.service")


@lab_test(tier="long")
def test_the_reason_has_the_health_check_of_the_surge_copy(cluster: Cluster) -> None:
    """The old container passes its checks meanwhile, and has the same label."""
    def revision(check: str) -> str:
        return write(cluster, "beside.container", f"Image={plain_image(cluster)}", f"HealthCmd={check}", "HealthInterval=1s",
                     "HealthStartPeriod=1h", "Notify=healthy", "[Service]", "TimeoutStartSec=10",
                     xfleet=("Announce=8080", "DynamicPort=yes", "UpdateOrder=start-first"))

    ctl(cluster, "apply", revision("true"))
    said = refusal(cluster, "apply", revision("echo no database; false"))
    assert re.search("the surge copy is not healthy after 10s.*health check ended with status 1: no database", said), said
    ctl(cluster, "destroy", "beside.service")


@lab_test(tier="long")
def test_fleets_own_health_check_restarts_a_container(cluster: Cluster) -> None:
    two = cluster.hosts[1]
    check = ("HealthCheck=http://localhost:${PORT}/", "HealthIntervalSec=500ms", "HealthRetries=1")
    ctl(cluster, "apply", write(cluster, "probed.container", f"Image={plain_image(cluster)}", "[Service]", "Restart=on-failure",
                                xfleet=("Announce=http:8080", "DynamicPort=yes", *check)))
    pid = two.main_pid("probed.service")
    inside(two, "probed.service", "rm /www/index.html")
    wait_until(lambda: two.is_active("probed.service") and two.main_pid("probed.service") != pid, 60, "a restart")
    assert inside(two, "probed.service", "cat /www/index.html") == "plain"
    ctl(cluster, "destroy", "probed.service")


@lab_test(tier="long")
def test_a_text_of_an_image_stays_one_value(cluster: Cluster) -> None:
    image = registry_of(cluster).push("claims:1", Image("claims", config={"Volumes": {"/a\ntag other:1": {}}}))
    ctl(cluster, "apply", write(cluster, "claims.container", f"Image={image}", "StopTimeout=0"))
    status = ctl(cluster, "status", "claims.service").stdout
    assert "keeps data in /a?ntag?other:1, which" in status, status
    ctl(cluster, "destroy", "claims.service")


@lab_test(tier="long")
def test_journal_status_and_top_show_the_container(cluster: Cluster) -> None:
    image = registry_of(cluster).push("db:1", Image("db", config={"Volumes": {"/var/lib/db": {}}}))
    ctl(cluster, "apply", write(cluster, "talk.container", f"Image={image}", "StopTimeout=0",
                                "Exec=sh -c 'echo said-$$((6*7)); exec sleep 4242'"))
    wait_until(lambda: "said-42" in ctl(cluster, "journal", "talk.container").stdout, 10, "the container's output")
    status = ctl(cluster, "status", "talk.service").stdout
    assert "sleep 4242" in status and "said-42" in status, status
    assert "its image keeps data in /var/lib/db" in status, status
    [unit] = wait_until(lambda: [row for row in json.loads(ctl(cluster, "top", "--once", "-o", "json").stdout)["units"]
                                 if row["unit"] == "talk.service"], 10, "a measurement that is newer than the container")
    assert unit["tasks"] >= 2, unit
    ctl(cluster, "destroy", "talk.service")


@lab_test(tier="long")
def test_a_changed_network_restarts_no_other_container(cluster: Cluster) -> None:
    one, two = cluster.hosts
    image = f"Image={plain_image(cluster)}"
    write_quadlet(one, "net/back.network", "Subnet=10.89.7.0/24")
    for name in ("left", "right"):
        write(cluster, f"net/{name}.container", image, "Network=back.network", "[Unit]", "Requires=back-network.service")
    ctl(cluster, "apply", "/root/net")
    wait_until(lambda: inside(two, "left.service", "wget -qO- systemd-right:8080") == "plain", 10, "the other container")
    pid = two.main_pid("right.service")
    write_quadlet(one, "net/back.network", "Subnet=10.89.8.0/24")
    ctl(cluster, "apply", "/root/net/left.container")
    wait_status(cluster, "left.service", "another version of back.network")
    assert two.main_pid("right.service") == pid
    ctl(cluster, "destroy", "left.service", "right.service")


@lab_test(tier="long")
def test_a_container_is_a_job_or_the_service_of_a_timer(cluster: Cluster) -> None:
    one, two = cluster.hosts
    image = Image("job")
    lines = [f"Image={registry_of(cluster).push('job:1', image)}", "[Service]", "Type=oneshot"]
    ctl(cluster, "apply", write(cluster, "once.container", "Exec=echo migrated", *lines, xfleet=("RunOnce=yes",)))
    wait_until(lambda: "succeeded" in ctl(cluster, "list-runs", "once.service").stdout, 30, "the job to succeed")
    assert "migrated" in ctl(cluster, "journal", "once.service").stdout
    ctl(cluster, "apply", write(cluster, "broken.container", "Exec=sh -c 'exit 3'", *lines, xfleet=("RunOnce=yes",)), check=False)
    wait_until(lambda: "failed" in ctl(cluster, "list-runs", "broken.service").stdout, 30, "the job to fail")

    write(cluster, "cron/tick.container", "Exec=echo tock", *lines)
    one.write("/root/cron/tick.timer", "[Timer]\nOnCalendar=*:*:0/3\nAccuracySec=1ms\n")
    ctl(cluster, "apply", "/root/cron")

    def wait_runs(count: int) -> None:
        wait_until(lambda: two.journal("tick.service").count(": tock") >= count, 30, f"{count} runs")

    wait_runs(1)
    wait_until(lambda: podman(two, "rmi", "--force", image.id), 30, "the image's removal between two runs")
    wait_runs(two.journal("tick.service").count(": tock") + 2)
    ctl(cluster, "destroy", "once.service", "broken.service", "tick.timer", "tick.service")


@lab_test(tier="long", deadline_s=240)
def test_only_unused_images_of_fleet_are_removed(cluster: Cluster) -> None:
    two, registry = cluster.hosts[1], registry_of(cluster)
    images = {name: Image(name) for name in ("old", "new", "gone", "theirs", "tagged", "busy")}
    names = {name: registry.push(f"{name}:1", image) for name, image in images.items()}
    podman(two, "pull", names["theirs"])
    for name in ("gone", "theirs", "tagged", "busy"):
        ctl(cluster, "apply", write(cluster, f"{name}.container", f"Image={names[name]}"))
    for name in ("old", "new"):
        ctl(cluster, "apply", write(cluster, "rolled.container", f"Image={names[name]}"))
    podman(two, "tag", images["tagged"].id, "mine")
    podman(two, "create", "--name=by-hand", images["busy"].id)
    ctl(cluster, "destroy", "theirs.service", "tagged.service", "busy.service")
    ctl(cluster, "destroy", "gone.service")
    two.reboot()  # The list is on disk.
    cluster.wait_ready()
    wait_until(lambda: not has_image(two, images["gone"]), 90, "the unused image to go")
    wait_until(lambda: f"Cannot remove the image {images['busy'].id}" in two.journal("fleetd.service", 1000), 30,
               "the other attempt")
    wait_idle(two)
    assert [name for name, image in images.items() if not has_image(two, image)] == ["gone"]

    registry.stop()
    ctl(cluster, "rollback", "rolled.service")
    assert inside(two, "rolled.service", "cat /www/index.html") == "old"
    ctl(cluster, "destroy", "rolled.service")
    wait_until(lambda: not has_image(two, images["old"]) and not has_image(two, images["new"]), 90, "the unit's images to go")


@lab_test(tier="long")
def test_a_quadlet_of_the_host_is_left_alone(cluster: Cluster) -> None:
    two, image = cluster.hosts[1], f"Image={plain_image(cluster)}"
    two.run(["rm", "/etc/systemd/system-generators/podman-system-generator"])
    two.write("/etc/containers/systemd/mine.container", f"[Container]\n{image}\n")
    two.systemctl("daemon-reload")
    two.systemctl("start", "mine.service")
    pid = two.main_pid("mine.service")
    assert "OverrideHostUnit" in refusal(cluster, "apply", write(cluster, "mine.container", image, "Environment=V=2"))
    ctl(cluster, "destroy", "mine.service")
    assert two.main_pid("mine.service") == pid
    two.systemctl("stop", "mine.service")
