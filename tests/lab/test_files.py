# SPDX-License-Identifier: Apache-2.0
"""People's unit files do what their authors mean: what systemd reads in them holds in the cluster, the templates that they
name are there, and what has no effect is said."""

from __future__ import annotations

import re

from fleet import TOP, Cluster
from lab import Host, wait_until
from test_units import destroy, home_of, start, write
from testing import Needs, lab_test

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3)

SLEEP = "[Service]\nExecStart=/bin/sleep infinity\n"
ALERT = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'sleep 0.5; echo {} %i >>/run/alerts'\n"
JOB = "[Unit]\nOnFailure=alert@%n.service\n[Service]\nExecStartPre=/usr/bin/test -e /run/good-%n\nExecStart=/bin/sleep infinity\n"


def alerts(host: Host, count: int) -> list[str]:
    return wait_until(lambda: host.run(["cat", "/run/alerts"], check=False).stdout.splitlines(), 10, f"{count} alerts",
                      accept=lambda lines: len(lines) == count)


def templates(host: Host) -> list[str]:
    """Those of the cluster that systemd finds."""
    links = host.run(["find", "/run/systemd/system", "-lname", "/run/fleet/units/*@.*", "-printf", "%f\\n"]).stdout.split()
    files = host.run(["find", "/run/fleet/units", "-name", "*@.*", "-printf", "%f\\n"]).stdout.split()
    assert sorted(links) == sorted(files), (host.name, links, files)
    return sorted(links)


@lab_test(tier="ci")
def test_values_that_have_no_effect_are_said(cluster: Cluster) -> None:
    one, two, _ = cluster.hosts
    for value, mended in ((f"MachineMetadata=hostname={two.name},region=eu", "MachineMetadata=region=eu"),
                          ("Global=y", "Global=yes"),
                          ("Global=true  # everywhere", "on a line of its own")):
        [path] = write(cluster, {"odd.service": f"{SLEEP}[X-Fleet]\n{value}\n"})
        for verb in ("verify", "load"):
            said = cluster.ctl(one, verb, path).stderr
            assert "line 4: " in said and mended in said, (value, verb, said)
        destroy(cluster, "odd.service")


@lab_test(tier="ci")
def test_a_comment_swallows_no_line(cluster: Cluster) -> None:
    """The service would run as root."""
    start(cluster, {"old.service": "[Service]\n#ExecStart=/bin/old \\\nUser=nobody\nExecStart=/bin/sleep infinity\n"})
    assert home_of(cluster, "old.service").show("old.service", "User") == "nobody"
    destroy(cluster, "old.service")


@lab_test(tier="ci")
def test_a_long_line(cluster: Cluster) -> None:
    start(cluster, {"long.service": f"{SLEEP}Environment=BLOB={100000 * 'x'}\n"})
    assert home_of(cluster, "long.service").show("long.service", "Environment") == f"BLOB={100000 * 'x'}"
    destroy(cluster, "long.service")


@lab_test(tier="ci")
def test_a_failure_is_told(cluster: Cluster) -> None:
    """OnFailure= names an instance of a template that is only in the cluster."""
    one = cluster.hosts[0]
    on_one = f"[X-Fleet]\nMachineID={one.name}\n"
    cluster.ctl(one, "submit", *write(cluster, {"alert@.service": ALERT.format("first")}))
    assert cluster.ctl(one, "start", *write(cluster, {"job.service": JOB + on_one}), check=False).returncode == 1
    assert alerts(one, 1) == ["first job.service"]
    assert all(templates(host) == (["alert@.service"] if host is one else []) for host in cluster.hosts)
    assert {unit.name for unit in cluster.units(one)} == {"job.service"}

    # A changed template counts for the next one, also where systemd has the instance loaded.
    cluster.ctl(one, "submit", "--replace", *write(cluster, {"alert@.service": ALERT.format("second")}))
    wait_until(lambda: one.run(["cat", "/run/systemd/system/alert@.service"]).stdout, 10, "the new template",
               accept=lambda text: "second" in text)
    wait_until(lambda: one.show("alert@job.service.service", "NeedDaemonReload"), 10, "systemd to know it",
               accept=lambda word: word == "no")
    assert cluster.ctl(one, "restart", "job.service", check=False).returncode == 1
    assert alerts(one, 2)[1] == "second job.service"

    # One that somebody has changed on the host is put right.
    one.run(["sh", "-c", "sed -i s/second/edited/ /run/fleet/units/alert@.service && systemctl daemon-reload"])
    wait_until(lambda: one.show("alert@job.service.service", "ExecStart"), 10, "the stored template to be back",
               accept=lambda command: "second" in command)

    # Another unit needs it as well; it goes with the last one.
    one.write("/run/good-other.service", "")
    start(cluster, {"other.service": JOB + on_one})
    destroy(cluster, "job.service")
    assert templates(one) == ["alert@.service"]
    one.run(["systemctl", "kill", "-s", "KILL", "other.service"])
    wait_until(lambda: one.show("alert@other.service.service", "ActiveState"), 10, "the alert to begin",
               accept=lambda state: state == "activating")
    destroy(cluster, "other.service")
    assert alerts(one, 3)[2] == "second other.service"  # It was let finish.
    wait_until(lambda: templates(one), 10, "the template to go", accept=lambda names: names == [])
    cluster.ctl(one, "destroy", "alert@.service")


@lab_test(tier="ci")
def test_what_a_unit_wants_ends_with_it(cluster: Cluster) -> None:
    """An instance that systemd has made is nobody's when the unit that wanted it has gone."""
    one = cluster.hosts[0]
    cluster.ctl(one, "submit", *write(cluster, {"helper@.service": SLEEP}))
    start(cluster, {"app.service": "[Unit]\nWants=helper@a.service\n" + SLEEP})
    home = home_of(cluster, "app.service")
    pid = wait_until(lambda: home.main_pid("helper@a.service"), 10, "the helper to run", accept=lambda pid: pid != 0)
    home.run(["systemctl", "restart", "fleetd"])
    cluster.wait_ready()
    start(cluster, {"app.service": "[Unit]\nWants=helper@a.service\n" + SLEEP + "Nice=1\n"}, "--replace")
    assert home.main_pid("helper@a.service") == pid and templates(home) == ["helper@.service"]

    # A unit of the cluster by that name takes its place.
    start(cluster, {"helper@a.service": SLEEP + "Nice=3\n[X-Fleet]\nMachineOf=app.service\n"})
    assert home_of(cluster, "helper@a.service") is home and home.show("helper@a.service", "Nice") == "3"
    assert home.main_pid("helper@a.service") != pid
    destroy(cluster, "helper@a.service")

    home.run(["systemctl", "start", "helper@a.service"])
    destroy(cluster, "app.service")
    wait_until(lambda: home.show("helper@a.service", "ActiveState"), 10, "the helper to end",
               accept=lambda state: state == "inactive")
    wait_until(lambda: templates(home), 10, "its template to go", accept=lambda names: names == [])
    cluster.ctl(one, "destroy", "helper@.service")


@lab_test(tier="ci")
def test_a_file_that_is_changed_on_its_host_is_put_right(cluster: Cluster) -> None:
    """What the cluster stores is what runs, and nothing is restarted that was not started from the change."""
    one, unit = cluster.hosts[0], "edited.service"
    start(cluster, {unit: SLEEP + "Environment=V=3\n", "beside.service": f"{SLEEP}[X-Fleet]\nMachineOf={unit}\n"})
    home, path = home_of(cluster, unit), f"/run/fleet/units/{unit}"
    pids = [home.main_pid(name) for name in (unit, "beside.service")]
    said, edits = "edited.service was changed on this host", 0

    def edit(then: str) -> None:
        nonlocal edits
        edits += 1
        home.run(["sh", "-c", f"sed -i s/V=3/V=X/ {path} && {then}"])

    def count(text: str) -> int:
        return home.run(["journalctl", "-q", "--no-pager", "-u", "fleetd"]).stdout.count(text)

    def state() -> tuple[str, str, bool]:
        """What systemd knows, whether it is up to date, and whether the process has what is stored."""
        environment = home.run(["cat", f"/proc/{home.main_pid(unit)}/environ"], check=False).stdout
        return home.show(unit, "Environment"), home.show(unit, "NeedDaemonReload"), "V=3" in environment.split("\0")

    def is_right() -> None:
        wait_until(state, 10, "the stored content to run", accept=lambda found: found == ("V=3", "no", True))
        wait_until(lambda: count(said), 10, f"{edits} edits to be told", accept=lambda n: n == edits)

    edit("systemctl daemon-reload")
    is_right()
    assert home.main_pid(unit) == pids[0]
    for then in ("true", "systemctl daemon-reload"):
        edit(then)
        cluster.ctl(one, "restart", unit)
        assert state()[2], then
        is_right()
    edit(f"systemctl daemon-reload && systemctl restart {unit}")
    is_right()
    edit("systemctl stop fleetd && systemctl daemon-reload && systemctl start fleetd")
    is_right()
    cluster.wait_ready()

    # The same content in another file is no change, and our own reloads lead to no more of them.
    reloads = count("reloading systemd for")
    home.run(["sh", "-c", f"cp {path} /run/copy && mv /run/copy {path} && systemctl daemon-reload"])
    cluster.ctl(one, "restart", unit)
    is_right()
    assert count("reloading systemd for") == reloads

    # What cannot be put right harms no other unit.
    pids[0] = home.main_pid(unit)
    home.run(["sh", "-c", f"rm {path} && mkdir {path} && systemctl daemon-reload"])
    cluster.ctl(one, "restart", "beside.service")
    assert home.main_pid("beside.service") != pids[1] and home.main_pid(unit) == pids[0]
    home.run(["sh", "-c", f"rmdir {path} && systemctl daemon-reload"])
    wait_until(state, 30, "the file to be there again", accept=lambda found: found == ("V=3", "no", True))
    assert home.main_pid(unit) == pids[0]
    destroy(cluster, "beside.service", unit)


@lab_test(tier="ci")
def test_a_socket_with_a_service_for_each_caller(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    cluster.ctl(one, "submit", *write(cluster, {"echo@.service": "[Service]\nExecStart=/bin/cat\nStandardInput=socket\n"}))
    start(cluster, {"echo.socket": "[Socket]\nListenStream=/run/echo.sock\nAccept=yes\n"})
    home = home_of(cluster, "echo.socket")
    call = "import socket; s = socket.socket(socket.AF_UNIX); s.connect('/run/echo.sock'); s.send(b'hello'); print(s.recv(9))"
    assert home.run(["/usr/bin/python3", "-c", call]).stdout == "b'hello'\n"
    destroy(cluster, "echo.socket")
    wait_until(lambda: templates(home), 10, "the template to go", accept=lambda names: names == [])
    cluster.ctl(one, "destroy", "echo@.service")


@lab_test(tier="ci")
def test_a_template_of_the_host_counts(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    own = "/lib/systemd/system/alert@.service"
    one.write(own, ALERT.format("own"))
    cluster.ctl(one, "submit", *write(cluster, {"alert@.service": ALERT.format("cluster's")}))
    job = f"{JOB}[X-Fleet]\nMachineID={one.name}\n"
    one.run(["rm", "-f", "/run/alerts"])
    assert cluster.ctl(one, "start", *write(cluster, {"job.service": job}), check=False).returncode == 1
    assert alerts(one, 1) == ["own job.service"]
    # systemd 257 names the folder below /usr, which is the same one.
    assert templates(one) == [] and re.search(f"has a template of this name itself, (/usr)?{own}", one.journal("fleetd"))
    destroy(cluster, "job.service")
    cluster.ctl(one, "destroy", "alert@.service")
    one.run(["rm", own])


@lab_test(tier="ci")
def test_the_manuals_sidekick(cluster: Cluster) -> None:
    """It comes back with its service."""
    one = cluster.hosts[0]
    manual = (TOP / "man/fleet.unit.5").read_text()
    example = re.search(r"^# web\\-announce@\.service\n(.*?)^\.EE", manual, re.M | re.S)
    assert example
    sidekick = example[1].replace("\\-", "-").replace("/usr/bin/announce %i", "/bin/sleep infinity")
    write(cluster, {"web@.service": SLEEP + "Restart=always\nRestartSec=200ms\n", "web-announce@.service": sidekick})
    cluster.ctl(one, "start", "/root/units/web@1.service", "/root/units/web-announce@1.service")
    home = home_of(cluster, "web@1.service")
    first = home.main_pid("web-announce@1.service")
    home.run(["systemctl", "kill", "-s", "KILL", "web@1.service"])
    wait_until(lambda: home.main_pid("web-announce@1.service"), 10, "the sidekick to run again",
               accept=lambda pid: pid not in (0, first))
    destroy(cluster, "web-announce@1.service", "web@1.service")
