# SPDX-License-Identifier: Apache-2.0
"""Every type of unit lives on its host as systemd means it to: started, triggered, replaced, enabled, and gone."""

from __future__ import annotations

from collections.abc import Iterable

from fleet import TOP, Cluster
from lab import Host, wait_until
from test_errors import FAILED, refused
from testing import Needs, lab_test
from witness import reloads

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3)

# Leaves a line for each time it was started; in a tmpfs, so that it tells of this boot only.
RUN = "ExecStartPre=/bin/sh -c 'echo x >>/run/starts.%n'\nExecStart=/bin/sleep infinity\n"


def write(cluster: Cluster, units: dict[str, str]) -> list[str]:
    """Writes unit files on the first host; returns their paths."""
    for name, text in units.items():
        cluster.hosts[0].write(f"/root/units/{name}", text)
    return [f"/root/units/{name}" for name in units]


def start(cluster: Cluster, units: dict[str, str], *options: str) -> None:
    cluster.ctl(cluster.hosts[0], "start", *options, *write(cluster, units))


def home_of(cluster: Cluster, unit: str) -> Host:
    """The one host on which it is active."""
    homes = cluster.where_truly(unit)
    assert len(homes) == 1 and cluster.where(unit) == homes, f"{unit} is active on {homes}"
    return homes[0]


def starts(host: Host, unit: str) -> int:
    return len(host.run(["cat", f"/run/starts.{unit}"], check=False).stdout.splitlines())


def lives(host: Host, units: Iterable[str]) -> dict[str, tuple[str, int]]:
    return {unit: (host.show(unit, "InvocationID"), starts(host, unit)) for unit in units}


def destroy(cluster: Cluster, *units: str) -> None:
    """Also sees that nothing of them is left on any host."""
    cluster.ctl(cluster.hosts[0], "destroy", *units)
    names = set(units)
    for host in cluster.hosts:
        assert not names & set(host.run(["ls", "/run/fleet/units"]).stdout.split()), host.name
        links = host.run(["find", "/run/systemd/system", "-lname", "/run/fleet/units/*", "-printf", "%l\\n"]).stdout
        assert not {f"/run/fleet/units/{unit}" for unit in names} & set(links.split()), (host.name, links)
        for unit in units:
            assert host.show(unit, "ActiveState") in ("inactive", ""), (host.name, unit)


@lab_test(tier="ci")
def test_a_socket_activates_its_service(cluster: Cluster) -> None:
    greet = "import socket; s = socket.socket(fileno=3); c, _ = s.accept(); c.send(b'hello')"
    units = {"greet.service": f"[Service]\nExecStart=/usr/bin/python3 -c \"{greet}\"\n",
             "greet.socket": "[Socket]\nListenStream=/run/greet.sock\n[X-Fleet]\nMachineOf=greet.service\n"}
    one = cluster.hosts[0]
    cluster.ctl(one, "load", *write(cluster, units))
    assert "Unit greet.socket launched on " in cluster.ctl(one, "start", "greet.socket").stdout
    home = home_of(cluster, "greet.socket")
    assert home.show("greet.socket", "SubState") == "listening" and not home.is_active("greet.service")
    call = "import socket; s = socket.socket(socket.AF_UNIX); s.connect('/run/greet.sock'); print(s.recv(9))"
    for _ in range(2):  # The service ends after each call; the socket stays, and fleet does not mind.
        assert home.run(["/usr/bin/python3", "-c", call]).stdout == "b'hello'\n"
        wait_until(lambda: home.show("greet.socket", "SubState"), 5, "the socket to listen again",
                   accept=lambda sub: sub == "listening")
    cluster.ctl(one, "stop", "greet.socket")
    assert home.show("greet.socket", "ActiveState") == "inactive"
    destroy(cluster, "greet.socket", "greet.service")


@lab_test(tier="ci")
def test_a_timer_and_a_path_trigger_their_services(cluster: Cluster) -> None:
    job = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo x >>/run/starts.%n; rm -f /run/bell'\n"
    together = "[X-Fleet]\nMachineOf=tick.service\n"
    units = {"tick.service": job, "tick.timer": "[Timer]\nOnActiveSec=1\nAccuracySec=1ms\n" + together,
             "bell.service": job + together, "bell.path": "[Path]\nPathExists=/run/bell\n" + together}
    one = cluster.hosts[0]
    cluster.ctl(one, "load", *write(cluster, units))
    cluster.ctl(one, "start", "tick.timer", "bell.path")
    home = home_of(cluster, "tick.timer")
    wait_until(lambda: starts(home, "tick.service"), 10, "the timer to fire", accept=lambda count: count == 1)
    assert home_of(cluster, "tick.timer") is home and home_of(cluster, "bell.path") is home
    assert starts(home, "bell.service") == 0
    home.write("/run/bell", "")
    wait_until(lambda: starts(home, "bell.service"), 10, "the path unit to see the file", accept=lambda count: count == 1)
    assert home_of(cluster, "bell.path") is home
    destroy(cluster, *units)
    home.write("/run/bell", "")
    assert home.show("bell.path", "LoadState") == "not-found"


@lab_test(tier="slow")
def test_a_timer_and_its_service_move_together(cluster: Cluster) -> None:
    """systemd starts no timer whose service it does not know."""
    one = cluster.hosts[0]
    units = {"t.timer": "[Timer]\nOnActiveSec=1d\n", "t.service": f"[Service]\nType=oneshot\n{RUN}[X-Fleet]\nMachineOf=t.timer\n"}
    cluster.ctl(one, "load", *write(cluster, units))
    cluster.ctl(one, "start", "t.timer")
    for _ in range(6):
        home = home_of(cluster, "t.timer")
        result = cluster.ctl(one, "drain", home.name, check=False)
        assert result.returncode == 0, result
        assert home_of(cluster, "t.timer") is not home
        cluster.ctl(one, "uncordon", home.name)
    destroy(cluster, *units)


@lab_test(tier="ci")
def test_a_mount_is_mounted_and_unmounted(cluster: Cluster) -> None:
    text = "[Mount]\nWhat=tmpfs\nType=tmpfs\nWhere=/mnt/lab-data\n"
    start(cluster, {"mnt-lab\\x2ddata.mount": text})
    home = home_of(cluster, "mnt-lab\\x2ddata.mount")
    assert home.run(["findmnt", "-no", "FSTYPE", "/mnt/lab-data"]).stdout == "tmpfs\n"
    destroy(cluster, "mnt-lab\\x2ddata.mount")
    assert home.run(["findmnt", "/mnt/lab-data"], check=False).stdout == ""
    # systemd's own words about what is wrong reach the user.
    [path] = write(cluster, {"data.mount": text})
    said = refused(cluster, cluster.hosts[0], FAILED, "Where= setting doesn't match unit name", "start", path)
    assert said.startswith("Unit data.mount failed on ")
    destroy(cluster, "data.mount")


@lab_test(tier="ci")
def test_no_unit_of_the_host_needs_a_reload_for_one_of_fleet(cluster: Cluster) -> None:
    """Else each systemctl that names one warns, until somebody reloads."""
    def outdated() -> list[str]:
        return [host.show("dbus.service", "NeedDaemonReload") for host in cluster.hosts]

    for host in cluster.hosts:
        host.systemctl("daemon-reload")  # For what was there before.
    before = [reloads(host) for host in cluster.hosts]
    start(cluster, {"quiet.service": f"[Service]\n{RUN}[X-Fleet]\nGlobal=yes\n"})
    assert outdated() == ["no"] * 3
    destroy(cluster, "quiet.service")
    assert outdated() == ["no"] * 3
    assert [reloads(host) for host in cluster.hosts] == before


@lab_test(tier="ci")
def test_a_target_and_a_slice_hold_their_units(cluster: Cluster) -> None:
    service = f"[Unit]\nPartOf=app.target\n[Service]\nSlice=app.slice\n{RUN}[X-Fleet]\nMachineOf=app.target\n"
    units = {"app.target": "[Unit]\nWants=app-a.service\n[X-Fleet]\nMachineOf=app.slice\n",
             "app.slice": "[Slice]\nTasksMax=50\n", "app-a.service": service, "app-b.service": service}
    one = cluster.hosts[0]
    cluster.ctl(one, "load", *write(cluster, units))
    cluster.ctl(one, "start", "app.slice", "app.target")
    home = home_of(cluster, "app.target")
    assert home_of(cluster, "app-a.service") is home and not home.is_active("app-b.service")
    assert "/app.slice/" in home.show("app-a.service", "ControlGroup")
    before = lives(home, ["app.target", "app.slice", "app-a.service"])
    reloads_before = reloads(home)

    # What stands for others takes its new content on without a restart of them.
    start(cluster, {"app.target": units["app.target"].replace("app-a.service", "app-a.service app-b.service"),
                    "app.slice": "[Slice]\nTasksMax=60\n"}, "--replace")
    assert home.show("app.slice", "TasksMax") == "60" and reloads(home) == reloads_before + 1
    assert home_of(cluster, "app-b.service") is home
    assert lives(home, before) == before

    cluster.ctl(one, "stop", "app.target")
    wait_until(lambda: home.is_active("app-a.service"), 5, "the target's units to stop", accept=lambda up: not up)
    assert (starts(home, "app-a.service"), starts(home, "app-b.service")) == (1, 1)
    destroy(cluster, *units)


def enabled(host: Host, unit: str) -> str:
    return host.systemctl("is-enabled", unit, check=False).stdout.strip()


@lab_test(tier="ci", deadline_s=90)
def test_install_sections(cluster: Cluster) -> None:
    one, two, _ = cluster.hosts
    pinned = f"\n[X-Fleet]\nMachineID={two.machine_id}\n"
    plain = f"[Service]\n{RUN}{pinned}"
    wanted = f"[Service]\n{RUN}\n[Install]\nWantedBy=multi-user.target\nAlias=nick.service\n{pinned}"
    start(cluster, {"wanted.service": wanted})
    assert enabled(two, "wanted.service") == "enabled-runtime"
    assert two.show("nick.service", "LoadState") == "loaded"
    assert "wanted.service" in two.show("multi-user.target", "Wants").split()
    two.systemctl("start", "multi-user.target")
    assert starts(two, "wanted.service") == 1

    start(cluster, {"wanted.service": plain}, "--replace")
    assert enabled(two, "wanted.service") == "linked-runtime" and starts(two, "wanted.service") == 2
    assert "wanted.service" not in two.show("multi-user.target", "Wants").split()
    assert two.show("nick.service", "LoadState") == "not-found"
    start(cluster, {"wanted.service": wanted}, "--replace")
    assert enabled(two, "wanted.service") == "enabled-runtime" and starts(two, "wanted.service") == 3

    two.power_cut()
    two.boot()
    wait_until(lambda: two.is_active("wanted.service") and cluster.where("wanted.service", one) == [two], 30,
               "the unit to be back with its host")
    assert enabled(two, "wanted.service") == "enabled-runtime" and starts(two, "wanted.service") == 1

    cluster.ctl(one, "unload", "wanted.service")
    assert not two.run(["find", "/run/systemd/system", "-name", "wanted*", "-o", "-name", "nick*"]).stdout
    assert "wanted.service" not in two.show("multi-user.target", "Wants").split()
    assert two.show("wanted.service", "LoadState") == two.show("nick.service", "LoadState") == "not-found"
    destroy(cluster, "wanted.service")

    # An instance, and a unit of another type.
    write(cluster, {"want@.service": f"[Service]\n{RUN}\n[Install]\nWantedBy=multi-user.target\n{pinned}"})
    cluster.ctl(one, "start", "/root/units/want@1.service")
    start(cluster, {"want.path": f"[Path]\nPathExists=/run/never\nUnit=want@1.service\n"
                                 f"[Install]\nRequiredBy=paths.target\n{pinned}"})
    assert enabled(two, "want@1.service") == enabled(two, "want.path") == "enabled-runtime"
    assert "want@1.service" in two.show("multi-user.target", "Wants").split()
    assert "want.path" in two.show("paths.target", "Requires").split()
    destroy(cluster, "want.path", "want@1.service")
    assert "want.path" not in two.show("paths.target", "Requires").split()

    [path] = write(cluster, {"vain.service": f"[Service]\n{RUN}\n[Install]\nDefaultInstance=x\n"})
    said = refused(cluster, one, FAILED, "cannot enable it: its [Install] section has none of WantedBy=", "start", path)
    assert said.startswith("Unit vain.service failed on ")
    destroy(cluster, "vain.service")


@lab_test(tier="slow")
def test_a_service_never_keeps_its_socket_from_starting(cluster: Cluster) -> None:
    """systemd refuses to start a socket whose service is active already: of two calls, that for the socket must come first."""
    units = {"door.service": f"[Service]\n{RUN}[X-Fleet]\nMachineOf=door.socket\n",
             "door.socket": "[Socket]\nListenStream=/run/door\n"}
    for _ in range(20):
        start(cluster, units)
        destroy(cluster, *units)


@lab_test(tier="ci")
def test_units_of_one_command_come_up_together(cluster: Cluster) -> None:
    """Sidekicks that bind to each other, given in the wrong order; new units need no reload of systemd at all."""
    side = "[Unit]\nBindsTo={0}.service\nAfter={0}.service\n[Service]\n" + RUN + "[X-Fleet]\nMachineOf={0}.service\n"
    units = {"a-side.service": side.format("main"), "b-side.service": side.format("a-side"),
             "main.service": f"[Service]\n{RUN}", "main.timer": "[Timer]\nOnActiveSec=1d\n[X-Fleet]\nMachineOf=main.service\n"}
    before = {host.name: reloads(host) for host in cluster.hosts}
    start(cluster, units)
    home = home_of(cluster, "main.service")
    assert all(home_of(cluster, unit) is home for unit in units)
    assert [starts(home, unit) for unit in units] == [1, 1, 1, 0]
    assert {host.name: reloads(host) for host in cluster.hosts} == before

    # All replaced at once: one reload, and every unit is restarted once, although each drags the others along.
    start(cluster, {name: text.replace("[Service]\n", "[Service]\nEnvironment=A=2\n") for name, text in units.items()},
          "--replace")
    assert home_of(cluster, "main.service") is home and reloads(home) == before[home.name] + 1
    assert [starts(home, unit) for unit in units] == [2, 2, 2, 0]

    # An operator's stop is reported, and not fought; it takes those along that are bound to it.
    home.systemctl("stop", "main.service")
    wait_until(lambda: {u.name: u.active for u in cluster.units(home)}, 5, "the stop to be listed",
               accept=lambda states: states["main.service"] == states["b-side.service"] == "inactive")
    assert [starts(home, unit) for unit in units] == [2, 2, 2, 0]
    destroy(cluster, *units)
    assert reloads(home) == before[home.name] + 1


@lab_test(tier="ci")
def test_replacing_happens_in_place_and_once(cluster: Cluster) -> None:
    kinds = {"plain.service": "", "notify.service": "Type=exec\n", "kept.service": "Type=oneshot\nRemainAfterExit=yes\n"}
    run = RUN.replace("/bin/sleep infinity", "/bin/sh -c 'sleep ${A} &'")
    texts = {name: f"[Service]\nEnvironment=A=1001\n{kind}{run if 'oneshot' in kind else RUN}"
             for name, kind in kinds.items()}
    start(cluster, texts)
    homes = {name: home_of(cluster, name) for name in texts}
    for host in cluster.hosts:  # An administrator's drop-in, of before and after.
        host.write("/etc/systemd/system/plain.service.d/admin.conf", "[Service]\nEnvironment=B=admin\n")
    start(cluster, {name: text.replace("1001", "1002") for name, text in texts.items()}, "--replace")
    for name, home in homes.items():
        assert home_of(cluster, name) is home and starts(home, name) == 2, name
        assert "A=1002" in home.show(name, "Environment") and home.show(name, "NeedDaemonReload") == "no"
    assert "B=admin" in homes["plain.service"].show("plain.service", "Environment")

    # Only [X-Fleet] is new: that is not systemd's business, and nothing is restarted nor reloaded.
    before = {name: (homes[name].show(name, "InvocationID"), reloads(homes[name])) for name in texts}
    start(cluster, {name: text.replace("1001", "1002") + "[X-Fleet]\nConflicts=other-*\n" for name, text in texts.items()},
          "--replace")
    for name, home in homes.items():
        assert home_of(cluster, name) is home and starts(home, name) == 2, name
        assert "Conflicts=other-*" in home.read(f"/run/fleet/units/{name}")
        assert (home.show(name, "InvocationID"), reloads(home)) == before[name]
        assert home.show(name, "NeedDaemonReload") == "no"

    # New content that systemd refuses: that is said, and what runs is left alone until there is better content.
    home, pid = homes["plain.service"], homes["plain.service"].main_pid("plain.service")
    [path] = write(cluster, {"plain.service": "[Service]\nType=exec\n"})
    refused(cluster, cluster.hosts[0], FAILED, "Service has no ExecStart=", "start", "--replace", path)
    assert home.main_pid("plain.service") == pid and home_of(cluster, "plain.service") is home
    start(cluster, {"plain.service": texts["plain.service"]}, "--replace")
    assert home_of(cluster, "plain.service") is home and starts(home, "plain.service") == 3
    destroy(cluster, *texts)
    for host in cluster.hosts:
        host.run(["rm", "-r", "/etc/systemd/system/plain.service.d"])


@lab_test(tier="slow")
def test_a_finished_job_is_not_run_again_for_its_placement(cluster: Cluster) -> None:
    job = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo x >>/run/starts.%n'\n"
    [path] = write(cluster, {"job.service": job})
    one = cluster.hosts[0]
    assert "Unit job.service finished on " in cluster.ctl(one, "start", path).stdout
    [home] = [cluster.host_of(unit.machine) for unit in cluster.units(one) if unit.name == "job.service"]
    write(cluster, {"job.service": job + "[X-Fleet]\nConflicts=other-*\n"})
    assert "Unit job.service finished on " in cluster.ctl(one, "start", "--replace", path).stdout
    assert starts(home, "job.service") == 1
    write(cluster, {"job.service": job + "Environment=A=1\n"})
    assert "Unit job.service finished on " in cluster.ctl(one, "start", "--replace", path).stdout
    assert starts(home, "job.service") == 2
    destroy(cluster, "job.service")


@lab_test(tier="slow")
def test_instances_follow_their_template(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    names = [f"cell@{number}.service" for number in range(3)]
    paths = [f"/root/units/{name}" for name in names]
    write(cluster, {"cell@.service": f"[Service]\nEnvironment=A=1\n{RUN}"})
    cluster.ctl(one, "start", *paths)
    homes = {name: home_of(cluster, name) for name in names}
    write(cluster, {"cell@.service": f"[Service]\nEnvironment=A=2\n{RUN}"})
    cluster.ctl(one, "start", "--replace", *paths)
    for name, home in homes.items():
        assert home_of(cluster, name) is home and starts(home, name) == 2
        assert home.show(name, "Environment") == "A=2"
    destroy(cluster, *names)


@lab_test(tier="slow")
def test_a_global_unit_is_replaced_on_every_host(cluster: Cluster) -> None:
    texts = [f"[Service]\nEnvironment=A={number}\n{RUN}[X-Fleet]\nGlobal=yes\n" for number in (1, 2)]
    start(cluster, {"everywhere.service": texts[0]})
    start(cluster, {"everywhere.service": texts[1]}, "--replace")
    for host in cluster.hosts:
        assert host.show("everywhere.service", "Environment") == "A=2" and starts(host, "everywhere.service") == 2
    destroy(cluster, "everywhere.service")


@lab_test(tier="ci")
def test_what_systemd_remembers_of_a_destroyed_unit_does_not_come_back(cluster: Cluster) -> None:
    """It is kept in memory for as long as another unit names it."""
    follower = f"[Unit]\nAfter=front.service\n[Service]\n{RUN}[X-Fleet]\nGlobal=yes\n"
    start(cluster, {"follower.service": follower, "front.service": f"[Service]\nEnvironment=A=1\n{RUN}"})
    home = home_of(cluster, "front.service")
    destroy(cluster, "front.service")
    assert home.show("front.service", "Environment") == "A=1"  # Else this test shows nothing.
    pinned = f"[Service]\nEnvironment=A=2\n{RUN}[X-Fleet]\nMachineID={home.machine_id}\n"
    start(cluster, {"front.service": pinned})
    assert home_of(cluster, "front.service") is home and home.show("front.service", "Environment") == "A=2"
    destroy(cluster, "front.service", "follower.service")


@lab_test(tier="ci", topic="containers")
def test_after_a_soft_reboot_everything_starts(cluster: Cluster) -> None:
    """It stops all units, and clears no tmpfs. systemd 252 has none: this is what it comes to."""
    one = cluster.hosts[0]
    one.install(TOP / "data/tmpfiles.d/fleet.conf", "/usr/lib/tmpfiles.d/fleet.conf", 0o644)
    start(cluster, {"soft.service": f"[Service]\n{RUN}[X-Fleet]\nGlobal=yes\n",
                    "softjob.service": f"[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo x >>/run/starts.%n'\n"
                                   f"[X-Fleet]\nMachineID={one.machine_id}\n"})
    assert starts(one, "softjob.service") == 1
    one.systemctl("stop", "fleetd", "soft.service")
    one.run(["systemd-tmpfiles", "--remove", "/usr/lib/tmpfiles.d/fleet.conf"])  # As when the package is upgraded.
    one.systemctl("start", "fleetd")
    cluster.wait_ready()
    assert starts(one, "softjob.service") == 1 and not one.is_active("soft.service")  # Stopped by an operator.

    one.systemctl("stop", "fleetd")
    one.run(["systemd-tmpfiles", "--remove", "--create", "--boot", "/usr/lib/tmpfiles.d/fleet.conf"])
    one.systemctl("start", "fleetd")
    wait_until(lambda: [starts(one, name) for name in ("soft.service", "softjob.service")], 20, "both to be started again",
               accept=lambda counts: counts == [2, 2])
    cluster.wait_ready()
    destroy(cluster, "soft.service", "softjob.service")


@lab_test(tier="ci")
def test_a_persons_start_is_not_limited(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    text = ("[Unit]\nStartLimitBurst=3\nStartLimitIntervalSec=300\n[Service]\nRestart=on-failure\n"
            "RestartSec=100ms\nExecStart=/bin/sh -c 'test -e /run/lim && exec sleep infinity; exit 1'\n"
            f"[X-Fleet]\nMachineID={one.machine_id}\n")
    [unit] = write(cluster, {"lim.service": text})

    def gives_up() -> None:
        if one.is_active("lim.service"):
            one.run(["systemctl", "kill", "--signal=KILL", "lim.service"])
        wait_until(lambda: one.show("lim.service", "ActiveState"), 20, "systemd to give up", accept=lambda state: state == "failed")

    for words in (["restart", "lim"], ["start", "lim"], ["start", "--replace", unit]):
        one.run(["rm", "-f", "/run/lim"])
        cluster.ctl(one, "start", unit, check=False)
        gives_up()
        one.write("/run/lim", "")
        cluster.ctl(one, *words)
        assert one.is_active("lim.service"), words
    for _ in range(5):
        cluster.ctl(one, "restart", "lim.service")
    # Corrected content starts as well: from version 255 on, systemd keeps its count over a reload.
    one.run(["rm", "/run/lim"])
    gives_up()
    cluster.ctl(one, "start", "--replace", *write(cluster, {"lim.service": text.replace("exit 1", "exec sleep infinity")}))
    assert one.is_active("lim.service")
    destroy(cluster, "lim.service")


@lab_test(tier="ci")
def test_a_unit_with_an_odd_section_can_be_destroyed(cluster: Cluster) -> None:
    """systemd cannot read its file; from version 255 on, it does not even disable it."""
    one = cluster.hosts[0]
    [path] = write(cluster, {"odd.service": f"[X-It's mine]\nKey=1\n[Service]\n{RUN}[X-Fleet]\nMachineID={one.machine_id}\n"})
    refused(cluster, one, FAILED, "Bad message", "start", path)
    destroy(cluster, "odd.service")
    assert one.run(["sh", "-c", "ls /run/fleet/units /run/systemd/system | grep odd"], check=False).stdout == ""


@lab_test(tier="ci")
def test_the_reason_is_the_fatal_one(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    reasons = {"app.service": ("[Unit]\nConditionPathExists=etc/app.conf\n[Service]\nExecStart=app/bin/server\n",
                               "Neither a valid executable name nor an absolute path"),
               "as.service": (f"[Unit]\nAssertPathExists=/nowhere\n[Service]\n{RUN}", "Assert...="),
               "false.service": ("[Service]\nType=oneshot\nExecStart=/bin/false\n", "status=1/FAILURE")}
    for name, (text, reason) in reasons.items():
        [path] = write(cluster, {name: text})
        said = refused(cluster, one, FAILED, reason, "start", path)
        assert "ignoring" not in said and said.count(reason) == 1, said
        status = cluster.ctl(one, "status", name, check=False).stdout
        assert status.split("\n\n")[0].count(reason if name != "false.service" else "Main process exited") == 1, status
        destroy(cluster, name)
    text = f"[Service]\nBusName=org.example.Web\nExecStart=/bin/sleep 1\n[X-Fleet]\nMachineID={one.machine_id}\n"
    names = ["bus1.service", "bus2.service"]
    for verb in ("load", "start"):
        result = cluster.ctl(one, verb, *write(cluster, {name: text for name in names}), check=False)
        assert "Two services allocated for the same bus name" in result.stderr and "start result" not in result.stderr, result
        destroy(cluster, *names)


@lab_test(tier="ci")
def test_nothing_of_fleetd_or_of_the_bus_touches_a_unit_of_any_type(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    together = "[X-Fleet]\nMachineOf=all.target\n"
    units = {"all.target": "[Unit]\nDescription=all\n", "all.slice": "[Slice]\n" + together,
             "all.service": f"[Service]\n{RUN}{together}", "all.timer": "[Timer]\nOnActiveSec=1d\n" + together,
             "all.path": "[Path]\nPathExists=/run/never\n" + together,
             "other.socket": "[Socket]\nListenStream=/run/all.sock\n" + together,
             "other.service": "[Service]\nExecStart=/bin/true\n" + together,
             "mnt-all.mount": "[Mount]\nWhat=tmpfs\nType=tmpfs\nWhere=/mnt/all\n" + together,
             "kept.service": f"[Service]\nType=oneshot\nRemainAfterExit=yes\n"
                             f"ExecStart=/bin/sh -c 'echo x >>/run/starts.%n'\n{together}"}
    running = [unit for unit in units if unit != "other.service"]
    cluster.ctl(one, "load", *write(cluster, units))
    cluster.ctl(one, "start", *running)
    home = home_of(cluster, "all.target")
    before = lives(home, running)

    def nothing_changed() -> None:
        wait_until(lambda: [unit for unit in running if cluster.where(unit, one) != [home]], 20,
                   "all units to be reported as active", accept=lambda missing: not missing)
        assert lives(home, running) == before

    nothing_changed()
    home.systemctl("kill", "-s", "KILL", "fleetd")
    wait_until(lambda: home.is_active("fleetd.service"), 10, "fleetd to be back")
    nothing_changed()
    home.systemctl("restart", "fleetd")
    nothing_changed()
    home.systemctl("daemon-reexec")  # Ends every connection to systemd.
    nothing_changed()
    start(cluster, {"later.service": f"[Service]\n{RUN}{together}"})
    assert home_of(cluster, "later.service") is home
    cluster.ctl(one, "stop", *running)
    assert not [unit for unit in running if home.is_active(unit)]
    destroy(cluster, *units, "later.service")


@lab_test(tier="ci")
def test_one_broken_unit_among_twenty(cluster: Cluster) -> None:
    units = {f"good-{number}.service": f"[Service]\n{RUN}" for number in range(19)}
    paths = write(cluster, units | {"broken.service": "[Service]\nType=exec\n"})
    result = cluster.ctl(cluster.hosts[0], "start", *paths, check=False)
    assert result.returncode == FAILED
    [said] = result.stderr.splitlines()
    assert said.startswith("Unit broken.service failed on ") and "Service has no ExecStart=" in said
    assert all(starts(home_of(cluster, unit), unit) == 1 for unit in units)
    destroy(cluster, *units, "broken.service")


@lab_test(tier="ci")
def test_types_that_this_host_does_not_have(cluster: Cluster) -> None:
    """Devices, swap and automounts need what the hosts of a lab, as containers, lack: systemd's word is passed on."""
    for name, text in {"dev-none.device": "[Unit]\nDescription=x\n", "dev-none.swap": "[Swap]\nWhat=/dev/none\n",
                       "mnt-none.automount": "[Automount]\nWhere=/mnt/none\n"}.items():
        [path] = write(cluster, {name: text})
        said = refused(cluster, cluster.hosts[0], FAILED, "does not support this type of unit", "start", path)
        assert said.startswith(f"Unit {name} failed on ")
        destroy(cluster, name)


@lab_test(tier="ci")
def test_names_and_masks_that_systemd_refuses(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    for host in cluster.hosts:
        host.systemctl("mask", "masked.service", check=False)
    [masked, nameless] = write(cluster, {"masked.service": f"[Service]\n{RUN}", ".service": f"[Service]\n{RUN}"})
    refused(cluster, one, FAILED, "is masked", "start", masked)
    destroy(cluster, "masked.service")
    refused(cluster, one, FAILED, "nothing before its type", "start", nameless)
    for host in cluster.hosts:
        host.systemctl("unmask", "masked.service")


@lab_test(tier="ci")
def test_fleetd_does_not_run_itself(cluster: Cluster) -> None:
    one, _, three = cluster.hosts
    before = [host.main_pid("fleetd") for host in cluster.hosts]
    for name in ("fleetd.service", "fleet-lease.service"):
        [path] = write(cluster, {name: f"[Service]\n{RUN}"})
        for verb in ("submit", "start"):
            refused(cluster, one, FAILED, f"unit name {name} is taken by fleet itself", verb, path)
    assert cluster.ctl(one, "list-unit-files", "--no-legend").stdout == ""
    assert [host.main_pid("fleetd") for host in cluster.hosts] == before

    # Where somebody gave it another name, that one's host knows.
    three.run(["cp", "/etc/systemd/system/fleetd.service", "/run/systemd/system/other.service"])
    three.systemctl("stop", "fleetd")
    try:
        three.systemctl("daemon-reload")
        three.systemctl("start", "other")
        cluster.wait_ready()
        other = three.main_pid("other")
        [path] = write(cluster, {"other.service": f"[Service]\n{RUN}[X-Fleet]\nMachineID={three.machine_id}\n"})
        refused(cluster, one, FAILED, "fleetd itself runs in the unit of this name", "start", path)
        cluster.ctl(one, "destroy", "other.service")
        assert three.main_pid("other") == other
    finally:
        three.systemctl("stop", "other")
        three.run(["rm", "/run/systemd/system/other.service"])
        three.systemctl("daemon-reload")
        three.systemctl("start", "fleetd")
    cluster.wait_ready()


def give_own(host: Host, path: str, seconds: int, *start: str) -> dict[str, int]:
    """A service of the host's own, from a package or its administrator; what is started of it, with its main processes."""
    host.write(path, f"[Service]\nExecStart=/bin/sleep {seconds}\n[Install]\nWantedBy=multi-user.target\n")
    host.systemctl("daemon-reload")
    if "@" not in path:
        host.systemctl("enable", "--quiet", path.split("/")[-1])
    host.systemctl("start", *start)
    return {unit: host.main_pid(unit) for unit in start}


def take_own(host: Host, path: str, *started: str) -> None:
    host.systemctl("stop", *started)
    host.systemctl("disable", "--quiet", path.split("/")[-1], check=False)
    host.run(["rm", path])
    host.systemctl("daemon-reload")


@lab_test(tier="ci")
def test_a_unit_of_the_host_is_not_replaced(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    here = f"[X-Fleet]\nMachineID={one.machine_id}\n"
    for path, way_out in {"/usr/lib/systemd/system/own.service": "OverrideHostUnit=yes",
                          "/etc/systemd/system/own.service": "remove that file"}.items():
        before = give_own(one, path, 1001, "own.service")
        [unit] = write(cluster, {"own.service": f"[Service]\n{RUN}{here}"})
        said = refused(cluster, one, FAILED, "this host has a unit of this name already", "start", unit)
        assert path.removeprefix("/usr") in said and way_out in said
        assert "own.service" in cluster.ctl(one, "list-units", "--no-legend").stdout
        assert [u.active for u in cluster.units(one) if u.name == "own.service"] == ["inactive"]
        refused(cluster, one, FAILED, "it does not have the cluster's unit", "kill", "own.service")
        refused(cluster, one, FAILED, "it does not have the cluster's unit", "try-restart", "own.service")
        cluster.ctl(one, "destroy", "own.service")
        assert {"own.service": one.main_pid("own.service")} == before
        # On the other hosts nothing is in the way.
        [unit] = write(cluster, {"own.service": f"[Service]\n{RUN}[X-Fleet]\nGlobal=yes\n"})
        result = cluster.ctl(one, "start", unit, check=False)
        assert result.returncode == FAILED and "failed on 1 of 3 machines" in result.stderr, result
        assert starts(cluster.hosts[1], "own.service") > 0 and {"own.service": one.main_pid("own.service")} == before
        cluster.ctl(one, "destroy", "own.service")
        assert {"own.service": one.main_pid("own.service")} == before
        take_own(one, path, "own.service")


@lab_test(tier="ci")
def test_a_unit_of_the_host_is_replaced_for_a_while(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path, here = "/usr/lib/systemd/system/lent.service", f"[X-Fleet]\nMachineID={one.machine_id}\n"
    before = give_own(one, path, 1001, "lent.service")
    [unit] = write(cluster, {"lent.service": f"[Service]\n{RUN}{here}"})
    refused(cluster, one, FAILED, "OverrideHostUnit=yes", "start", unit)
    start(cluster, {"lent.service": f"[Service]\n{RUN}{here}OverrideHostUnit=yes\n"}, "--replace")
    assert one.read(f"/proc/{one.main_pid('lent.service')}/cmdline") == "/bin/sleep\0infinity\0"
    assert starts(one, "lent.service") == 1
    one.systemctl("restart", "fleetd")
    cluster.wait_ready()
    cluster.ctl(one, "destroy", "lent.service")

    def theirs() -> str:
        return one.run(["sh", "-c", f"cat /proc/{one.main_pid('lent.service')}/cmdline"], check=False).stdout

    wait_until(theirs, 10, "the host's own to run again", accept=lambda text: text == "/bin/sleep\0" "1001\0")
    assert one.systemctl("is-enabled", "lent.service").stdout == "enabled\n"

    # What says the same is no rival: it runs on.
    before = {"lent.service": one.main_pid("lent.service")}
    text = one.read(path)
    start(cluster, {"lent.service": text + here})
    assert {"lent.service": one.main_pid("lent.service")} == before
    cluster.ctl(one, "destroy", "lent.service")
    wait_until(theirs, 10, "the host's own to run again", accept=lambda text: text == "/bin/sleep\0" "1001\0")
    take_own(one, path, "lent.service")


@lab_test(tier="ci")
def test_a_unit_that_the_host_does_not_use_is_in_nobodys_way(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path, here = "/usr/lib/systemd/system/idle.service", f"[X-Fleet]\nMachineID={one.machine_id}\n"
    give_own(one, path, 1001, "idle.service")
    one.systemctl("stop", "idle.service")
    [unit] = write(cluster, {"idle.service": f"[Service]\n{RUN}{here}"})
    refused(cluster, one, FAILED, "this host has a unit of this name already", "start", unit)  # The next boot starts it.
    cluster.ctl(one, "destroy", "idle.service")
    one.systemctl("disable", "--quiet", "idle.service")
    cluster.ctl(one, "start", unit)
    assert one.read(f"/proc/{one.main_pid('idle.service')}/cmdline") == "/bin/sleep\0infinity\0"
    destroy(cluster, "idle.service")
    take_own(one, path, "idle.service")


@lab_test(tier="ci")
def test_an_alias_on_the_host_never_runs_instead(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path, text = "/usr/lib/systemd/system/kv-server.service", f"[Service]\n{RUN}[Install]\nAlias=kv.service\n"
    one.write(path, text)
    one.systemctl("enable", "--quiet", "kv-server.service")
    for own in (text, f"[Service]\nNice=1\n{RUN}"):
        [unit] = write(cluster, {"kv.service": f"{own}[X-Fleet]\nOverrideHostUnit=yes\nMachineID={one.machine_id}\n"})
        refused(cluster, one, FAILED, "systemctl disable kv.service", "start", unit)
        assert one.systemctl("is-active", "kv-server.service", check=False).stdout == "inactive\n"
        cluster.ctl(one, "destroy", "kv.service")
    one.systemctl("disable", "kv.service")
    cluster.ctl(one, "start", unit)
    destroy(cluster, "kv.service")
    take_own(one, path, "kv-server.service")


@lab_test(tier="ci")
def test_a_disabled_file_of_the_host_never_runs_instead(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path = "/etc/systemd/system/mine.service"
    one.write(path, "[Service]\nExecStart=/bin/sleep 1002\n")
    [unit] = write(cluster, {"mine.service": f"[Service]\n{RUN}[X-Fleet]\nMachineID={one.machine_id}\n"})
    refused(cluster, one, FAILED, f"{path}, which systemd prefers: remove that file", "start", unit)
    assert not one.is_active("mine.service")
    destroy(cluster, "mine.service")
    one.run(["rm", path])


@lab_test(tier="ci")
def test_a_template_of_the_host_is_there_for_its_own_instances(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    path, here = "/usr/lib/systemd/system/own@.service", f"[X-Fleet]\nMachineID={one.machine_id}\n"
    before = give_own(one, path, 1001, "own@theirs.service")
    start(cluster, {"own@ours.service": f"[Service]\n{RUN}{here}"})
    assert starts(one, "own@ours.service") == 1
    [unit] = write(cluster, {"own@theirs.service": f"[Service]\n{RUN}{here}"})
    refused(cluster, one, FAILED, "this host has a unit of this name already", "start", unit)
    cluster.ctl(one, "destroy", "own@ours.service", "own@theirs.service")
    assert {"own@theirs.service": one.main_pid("own@theirs.service")} == before
    take_own(one, path, "own@theirs.service")


@lab_test(tier="ci")
def test_types_that_are_no_files(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    reasons = {"x.scope": "does not load this type", "x.snapshot": "no longer has this type",
               "x.busname": "no longer has this type", "x@1.slice": "invalid unit type for template",
               "x@1.mount": "invalid unit type for template"}
    for name, reason in reasons.items():
        [path] = write(cluster, {name: "[Unit]\nDescription=x\n"})
        for verb in ("submit", "load", "start"):
            refused(cluster, one, FAILED, reason, verb, path)
    assert cluster.ctl(one, "list-unit-files", "--no-legend").stdout == ""
