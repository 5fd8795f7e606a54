# SPDX-License-Identifier: Apache-2.0
"""The examples of the README, the tutorial and the guide work as they are written, on fresh hosts with default settings, and
print what the pages show. After a message has changed, run these tests with UPDATE_PAGES=1 (harness/pages.py)."""

from __future__ import annotations

from fleet import TOP, Cluster
from lab import Lab, wait_until
from pages import Reader, apply_static_site, example, form, install, run_script, start_script
from testing import lab_test
from witness import lives

TOPIC = "features"
GUIDE = TOP / "docs/guide"


@lab_test(tier="story", deadline_s=180)
def test_the_tutorial(lab: Lab) -> None:
    Reader(install(lab), TOP / "docs/tutorial.md").follow()


@lab_test(tier="slow")
def test_a_static_site(lab: Lab) -> None:
    apply_static_site(form(lab))


@lab_test(tier="story", pages=["placement.md"])
def test_guide_placement(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "placement.md").follow()


@lab_test(tier="story", pages=["updates.md"])
def test_guide_updates(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "updates.md").follow()


@lab_test(tier="story", pages=["files.md"])
def test_guide_files(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "files.md").follow()


@lab_test(tier="story", pages=["jobs.md"])
def test_guide_jobs(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "jobs.md").follow()


@lab_test(tier="story", pages=["service-discovery.md"])
def test_guide_service_discovery(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "service-discovery.md").follow()


@lab_test(tier="story", pages=["machines.md"])
def test_guide_machines(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "machines.md").follow()


@lab_test(tier="story", pages=["reboots.md"])
def test_guide_reboots(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "reboots.md").follow()


@lab_test(tier="story", pages=["troubleshooting.md"])
def test_guide_troubleshooting(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "troubleshooting.md").follow()


@lab_test(tier="story", pages=["monitoring.md"])
def test_guide_monitoring(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "monitoring.md").follow()


@lab_test(tier="story", pages=["recovery.md"], deadline_s=300)
def test_guide_recovery(lab: Lab) -> None:
    def join_again() -> None:
        cluster.wait_leader()
        two.write("/root/token", cluster.ctl(one, "join-token").stdout)
        run_script(two, example("recovery.md", "fleet.old", {"OTHER-MACHINE": one.name}))
        cluster.wait_ready()

    one, two, _ = lab.hosts
    cluster = form(lab)
    Reader(cluster, GUIDE / "recovery.md").follow()
    assert "Log:" in run_script(one, example("recovery.md", "--recover-quorum --show"))
    one.write("/root/recover", example("recovery.md", "--recover-quorum\n"))
    run_script(one, "script -qec 'sh -e recover' /dev/null", input="recover\n")  # It asks only on a terminal.
    two.boot()
    # In the lab, the directory is a mount point, which mv cannot move.
    run_script(two, "systemctl stop fleetd; cp -a /var/lib/fleet data; umount /var/lib/fleet; cp -aT data /var/lib/fleet")
    join_again()
    running = wait_until(lambda: lives([one, two], "web.service"), 90, "web.service to run")

    run_script(one, "fleetctl backup new.backup; systemctl stop fleetd; mkdir old; mv /var/lib/fleet/* old")
    run_script(one, example("recovery.md", "--restore", {"FILE": "new.backup"}))
    join_again()
    cluster.wait_active("web.service")
    assert lives([one, two], "web.service") == running


@lab_test(tier="story", pages=["upgrade.md"])
def test_guide_upgrade(lab: Lab) -> None:
    Reader(form(lab), GUIDE / "upgrade.md").follow()


@lab_test(tier="story", pages=["install.md", "laptop.md"])
def test_guide_install(lab: Lab) -> None:
    cluster = install(lab)
    for host in lab.hosts:
        host.write("/etc/fleet/fleet.conf", example("install.md", "bootstrap =" if host is lab.hosts[0] else "join ="))
        host.systemctl("restart", "fleetd")
    cluster.give_token(*lab.hosts[1:])
    cluster.wait_ready()
    Reader(cluster, GUIDE / "laptop.md").follow()


@lab_test(tier="story", pages=["applications.md"], hosts=1, conf={"metadata": "zone=b"})
def test_guide_directories(cluster: Cluster) -> None:
    [host] = cluster.hosts
    host.write("/root/shop/web@.service", "[Service]\nExecStart=/bin/sleep 1d\n[X-Fleet]\nReplicas=1\nMachineMetadata=disk=ssd\n")
    host.write("/root/shop/web@.service.d/production.conf", example("applications.md", "production.conf"))
    cluster.ctl(host, "apply", "/root/shop")
    assert len(lives([host], "web@*")) == 6 and host.show("web@6.service", "User") == "www-data"


@lab_test(tier="story", pages=["health.md"], hosts=1)
def test_guide_health(cluster: Cluster) -> None:
    [host] = cluster.hosts
    host.write("/srv/health", "")
    host.write("/root/shop/bin/web", "#!/bin/sh\nexec python3 -m http.server -d /srv $PORT\n", 0o755)
    host.write("/root/shop/web@.service", example("health.md", "HealthCheck="))
    cluster.ctl(host, "apply", "/root/shop")
    wait_until(lambda: '"GET /health' in host.journal("web@4.service"), 30, "a check")


@lab_test(tier="story", pages=["credentials.md"], hosts=1)
def test_guide_credentials(cluster: Cluster) -> None:
    [host] = cluster.hosts
    host.run(["mount", "--make-rshared", "/"])
    host.write("/usr/bin/shop", '#!/bin/sh\ncp "${1#--password-file=}" /run/got\nexec sleep 1d\n', 0o755)
    host.write("/root/shop.service", example("credentials.md", "LoadCredential="))
    run_script(host, example("credentials.md", "set-credential db"), input="sesame")
    cluster.ctl(host, "start", "/root/shop.service")
    wait_until(lambda: host.read("/run/got") == "sesame", 30, "the password")


@lab_test(tier="story", pages=["dashboard.md"], hosts=1)
def test_guide_dashboard(cluster: Cluster) -> None:
    [host] = cluster.hosts
    start_script(host, example("dashboard.md", "--listen=unix:"))
    as_proxy = ("setpriv --reuid=www-data --regid=www-data --clear-groups "
                "curl -sf --unix-socket /run/fleet-dashboard/socket http://fleet.example.org/fleet/v1/machines")
    wait_until(lambda: host.machine_id in run_script(host, as_proxy), 30, "the machines")
