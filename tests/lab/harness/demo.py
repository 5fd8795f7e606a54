#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What tools/demo shows: one story, told by the real commands and their real output."""

from __future__ import annotations

import argparse
import os
import re
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

import showcase  # noqa: E402
from browser import Browser, Dashboard  # noqa: E402
from fleet import TOP, Cluster, install_names, write_service  # noqa: E402
from lab import HOLD_DIR, Host, Lab, exit_on_signals, remove_lab, wait_until  # noqa: E402

CITIES = {1: "region=eu,disk=ssd", 2: "region=eu", 3: "region=us,disk=ssd"}

SCREENSHOT = TOP / "docs/images/dashboard.png"

GREETER = """[Service]
DynamicUser=yes
LoadCredential=token
ExecStart=/bin/sh -c 'echo "$$(cat %Y/greeting) My token has $$(wc -c <%d/token) bytes."; exec sleep infinity'

[X-Fleet]
Replicas=3
UpdateWatchSec=1s
"""

COUNTER = """[Service]
StateDirectory=counter
WorkingDirectory=%S/counter
ExecStart=/bin/sh -c 'read n <n; echo "Counting from $${n:=0} on %H."; while sleep 1; do echo $$((n += 1)) >new; mv new n; done'
TimeoutStopSec=2s

[X-Fleet]
MirrorIntervalSec=2s
FailoverMaxLossSec=1min
FailoverDelaySec=0
"""


def say(text: str) -> None:
    print(f"\n\033[1m{text}\033[0m" if sys.stdout.isatty() else f"\n== {text}", flush=True)


def show(cluster: Cluster, host: Host, *arguments: str, check: bool = True) -> str:
    """Runs fleetctl on a host as a user would, and shows what the user sees."""
    shown = [argument.removeprefix("/root/units/") for argument in arguments]
    print(f"{host.name}# fleetctl {' '.join(shown)}", flush=True)
    result = cluster.ctl(host, *arguments, check=check)
    streams = (result.stderr, result.stdout) if arguments[0] == "apply" else (result.stdout, result.stderr)  # Progress first.
    print("".join(streams).expandtabs(), end="", flush=True)
    return result.stdout


def voters_say(cluster: Cluster, asked: Host) -> str:
    """What list-members says is still under way, or missing, behind its table."""
    return cluster.ctl(asked, "list-members").stderr


def tell_joining(cluster: Cluster) -> None:
    one, *others = cluster.hosts
    say("Three hosts, each with its own systemd and fleetd. Create a cluster on the first one:")
    show(cluster, one, "init")
    say("Create a join token, and join the other hosts with it:")
    token = show(cluster, one, "join-token")
    for host in others:
        host.write("/root/token", token, 0o600)
        show(cluster, host, "join", one.ip, "--token-file", "/root/token")


def tell_basics(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    say("They now form a Raft cluster. All traffic between them uses mutual TLS.")
    show(cluster, one, "list-machines")
    wait_until(lambda: cluster.ctl(one, "list-members").stdout, 30, "three voters",
               accept=lambda text: text.count("voter") == 3)
    wait_until(lambda: voters_say(cluster, one), 30, "all voters to answer", accept=lambda text: text == "")
    show(cluster, one, "list-members")

    say("The life cycle of a unit. fleetctl works on every machine.")
    hello = write_service(one, "hello.service")
    show(cluster, one, "submit", hello)
    show(cluster, cluster.hosts[1], "list-unit-files")
    show(cluster, cluster.hosts[1], "cat", "hello")
    show(cluster, cluster.hosts[2], "load", "hello")
    show(cluster, cluster.hosts[2], "start", "hello")
    show(cluster, one, "list-units")
    show(cluster, one, "stop", "hello")
    show(cluster, one, "unload", "hello")
    show(cluster, one, "destroy", "hello")
    show(cluster, one, "list-unit-files")


def tell_placement(cluster: Cluster) -> None:
    one, two, _ = cluster.hosts
    say("A template, started three times: one on each host.")
    write_service(one, "hello@.service")
    show(cluster, one, "start", *(f"/root/units/hello@{i}" for i in (1, 2, 3)))

    say("The [X-Fleet] section constrains placement.")
    write_service(one, "pinned.service", {"MachineID": two.machine_id})
    write_service(one, "american.service", {"MachineMetadata": "region=us"})
    write_service(one, "beside.service", {"MachineOf": "american.service"})
    write_service(one, "lonely@.service", {"Conflicts": "lonely@*"})
    write_service(one, "everywhere.service", {"Global": "true"})
    show(cluster, one, "start", "/root/units/pinned", "/root/units/american", "/root/units/beside")
    show(cluster, one, "start", *(f"/root/units/lonely@{i}" for i in (1, 2, 3)))
    show(cluster, one, "start", "/root/units/everywhere")
    show(cluster, one, "list-units")

    say("A unit that fits on no machine is reported at once, with the reasons.")
    write_service(one, "asian.service", {"MachineMetadata": "region=asia"})
    show(cluster, one, "start", "/root/units/asian", check=False)
    show(cluster, one, "destroy", "asian")


def tell_names(cluster: Cluster) -> None:
    one, two, _ = cluster.hosts
    say("A unit that announces a port gets a DNS name on every machine.")
    write_service(one, "shop@.service", {"Announce": "http:8080", "Conflicts": "shop@*"})
    show(cluster, one, "start", "/root/units/shop@1", "/root/units/shop@2")
    show(cluster, two, "resolve", "all.shop")
    show(cluster, one, "destroy", "shop@1", "shop@2")


def write_and_show(host: Host, path: str, text: str) -> None:
    host.write(f"/root/units/{path}", text)
    print(f"{host.name}# cat {path}\n{text}", end="", flush=True)


def show_greetings(cluster: Cluster, word: str) -> None:
    words = ("journal", "-o", "cat", f"--grep={word}", "greeter@*")
    wait_until(lambda: cluster.ctl(cluster.hosts[0], *words).stdout.count(word), 30, "three greetings",
               accept=lambda count: count == 3)
    show(cluster, cluster.hosts[0], *words)


def tell_application(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    for host in cluster.hosts:
        host.run(["mount", "--make-rshared", "/"])  # Credentials need it. Outside of containers, systemd does this at boot.
    say("A directory is an application. This one has three replicas, a file (%Y/) and a credential.")
    write_and_show(one, "app/greeter@.service", GREETER)
    write_and_show(one, "app/greeting", "Hello!\n")
    one.write("/root/units/token", "swordfish", 0o600)
    show(cluster, one, "set-credential", "token", "--file", "/root/units/token")
    show(cluster, one, "apply", "/root/units/app")
    show_greetings(cluster, "Hello")

    say("A changed file is a new revision, which is rolled out replica by replica.")
    write_and_show(one, "app/greeting", "Bonjour!\n")
    show(cluster, one, "diff", "/root/units/app", check=False)
    show(cluster, one, "apply", "/root/units/app")
    show_greetings(cluster, "Bonjour")
    show(cluster, one, "history", "greeter@")
    show(cluster, one, "destroy", "greeter@")


def tell_mirror(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    say("A counter keeps its state on its host's disk. A second host mirrors that state.")
    write_and_show(one, "counter.service", COUNTER)
    show(cluster, one, "apply", "/root/units/counter.service")
    wait_until(lambda: count_on(cluster.where("counter.service")[0]), 30, "the counter to count", accept=lambda count: count >= 5)
    show(cluster, one, "list-mirrors")


def count_on(host: Host) -> int:
    path = host.root / "var/lib/counter/n"
    return int(path.read_text()) if path.exists() else 0


def tell_failover(cluster: Cluster, asked: Host, victim: Host) -> None:
    say("The counter goes on with its mirror's copy, and the event names the loss.")
    wait_until(lambda: cluster.where("counter.service", asked), 60, "the counter to fail over",
               accept=lambda hosts: len(hosts) == 1 and hosts[0] is not victim)
    words = ("journal", "-o", "cat", "--grep=Counting", "counter")
    wait_until(lambda: cluster.ctl(asked, *words, check=False).stdout, 30, "the counter to go on",
               accept=lambda text: re.search("from [1-9]", text) is not None)
    show(cluster, asked, *words, check=False)
    show(cluster, asked, "events", "--kind=unit.failed-over")


def tell_crash(cluster: Cluster) -> None:
    [victim] = cluster.where("counter.service")
    asked = next(host for host in cluster.hosts if host is not victim)
    mine = [unit.name for unit in cluster.units(asked) if victim.machine_id == unit.machine]
    hello = next(name for name in mine if name.startswith("hello@"))
    say(f"The power of {victim.name} is cut, with the counter at {count_on(victim)}. It ran: {' '.join(mine)}")
    begin = time.monotonic()
    victim.power_cut()
    wait_until(lambda: cluster.where(hello, asked), 30, f"{hello} to run elsewhere",
               accept=lambda hosts: len(hosts) == 1 and hosts[0] is not victim)
    print(f"{hello} is active elsewhere {time.monotonic() - begin:.1f} s after the crash (agent_ttl is 10 s).")
    show(cluster, asked, "list-units")
    show(cluster, asked, "explain", hello)
    tell_failover(cluster, asked, victim)

    say(f"{victim.name} boots again and rejoins the cluster by itself.")
    begin = time.monotonic()
    victim.boot()
    wait_until(lambda: cluster.machines(asked), 30, "all hosts to be listed", accept=lambda rows: len(rows) == 3)
    # It gets the global unit again, and what found no other place meanwhile.
    wait_until(lambda: [unit for unit in cluster.units(asked) if unit.active != "active"], 30, "all units to be active",
               accept=lambda waiting: not waiting)
    wait_until(lambda: victim.is_active("everywhere.service"), 30, "the global unit to run there again")
    show(cluster, asked, "list-units")
    # It votes as soon as it is there, but the leader notices by its first answer.
    wait_until(lambda: voters_say(cluster, victim), 30, "all voters to answer", accept=lambda text: text == "")
    say(f"{time.monotonic() - begin:.1f} s after power-on, its units are active and all voters are reachable.")
    show(cluster, victim, "list-members")
    say(f"{victim.name} keeps the counter's old data until you delete it.")
    wait_until(lambda: not count_on(victim), 30, "the old data to be put aside")
    wait_until(lambda: cluster.ctl(asked, "status", check=False).stdout, 30, "the warning",
               accept=lambda text: "old-data-kept" in text)
    show(cluster, asked, "clean", "--what=moved", "counter")


def tell(cluster: Cluster) -> None:
    tell_joining(cluster)
    tell_basics(cluster)
    tell_placement(cluster)
    tell_names(cluster)
    tell_application(cluster)
    tell_mirror(cluster)
    tell_crash(cluster)


def run(build: Path, keep: bool) -> None:
    if HOLD_DIR.exists():
        sys.exit("A demo is running already (or another lab that was kept). End it first: ./tools/demo down")
    conf = {number: {"metadata": metadata} for number, metadata in CITIES.items()}
    with Lab(hosts=3, build=build, directory=HOLD_DIR if keep else None) as lab:
        print("Bringing up three hosts with systemd ...", flush=True)
        cluster = Cluster(lab, {"bootstrap": None, "join": None, "join_token_file": None}, host_conf=conf)
        cluster.start_waiting()
        for host in cluster.hosts:
            install_names(host, cluster.build)
        tell(cluster)
        if keep:
            lab.hold()
    if keep:
        say("The cluster is still there. Try:")
        print("  ./tools/lab-host node1                        a shell on a host (also node2 and node3)\n"
              "  ./tools/lab-host node1 fleetctl list-units    or one command\n"
              "  ./tools/demo dashboard                        prints a link to the dashboard, for this machine's browser\n"
              "  ./tests/lab/lab.py power-cut node2            and: boot, cut, mend, freeze, thaw\n"
              "  ./tools/demo down                             ends it")
    else:
        say("Done. The hosts are removed; use --keep to leave them running.")


def kept_cluster() -> Cluster:
    if not HOLD_DIR.exists():
        sys.exit("There is no demo running. Start one: ./tools/demo --keep")
    return Cluster(Lab.attach(HOLD_DIR))


def socket_of(cluster: Cluster) -> Path:
    """The hosts have networks of their own, but this machine reaches their sockets through /proc."""
    for host in cluster.hosts:
        if host.is_up:
            return host.root / "run/fleet.sock"
    sys.exit("No host is running. Boot one: ./tests/lab/lab.py boot node1")


def serve_dashboard(options: list[str]) -> None:
    cluster = kept_cluster()
    fleetctl = cluster.build / "fleetctl/fleetctl"
    os.execv(fleetctl, ["fleetctl", f"--endpoint=unix://{socket_of(cluster)}", "dashboard", *options])


def take_screenshot() -> None:
    cluster = kept_cluster()
    showcase.publish(cluster)
    showcase.stage(cluster)
    with Browser() as browser, Dashboard(cluster.build, socket_of(cluster)) as dashboard:
        tab = browser.open(dashboard.link)
        tab.resize(1360, 900)
        tab.wait_loaded()
        tab.wait_text("connection refused", ".last-error")
        SCREENSHOT.parent.mkdir(exist_ok=True)
        tab.screenshot(SCREENSHOT)
    print(f"Wrote {SCREENSHOT.relative_to(TOP)}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    verbs = parser.add_subparsers(dest="verb", required=True)
    running = verbs.add_parser("run")
    running.add_argument("--build", type=Path, required=True)
    running.add_argument("--keep", action="store_true")
    for verb in ("dashboard", "screenshot", "down"):
        verbs.add_parser(verb)
    arguments, options = parser.parse_known_args()
    if arguments.verb == "dashboard":
        serve_dashboard(options)
    exit_on_signals()
    if arguments.verb == "run":
        run(arguments.build.resolve(), arguments.keep)
    elif arguments.verb == "screenshot":
        take_screenshot()
    elif HOLD_DIR.exists():
        remove_lab(HOLD_DIR)
        print("The demo's hosts are gone.")
    else:
        print("There is no demo running.")


if __name__ == "__main__":
    main()
