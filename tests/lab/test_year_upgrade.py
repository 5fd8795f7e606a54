# SPDX-License-Identifier: Apache-2.0
"""The year's team upgrades its cluster from the last release, as docs/guide/upgrade.md says. The year's laws judge it."""

from __future__ import annotations

import re
import time

from internet import Internet, delegation, give_tunnels
from lab import Host, Lab, wait_until
from pages import example
from servers import give_tarball, laptop
from test_versions import LEVEL_14, VERSION, previous_build, wait_newest_level
from testing import lab_test
from witness import Life, lives
from year.judge import Judge, Record
from year.site import Site

TOPIC = "year"
# The year's own file needs the new version.
NOTES = """services:
  web:
    build: .
    command: /usr/bin/python3 /program.py serve uploads
    restart: always
    expose: [8080]
    volumes: ["pages:/uploads"]
    x-fleet: {Publish: "https://notes.test", MirrorIntervalSec: 20s, FailoverMaxLossSec: 2min, FailoverDelaySec: 0}
volumes: {pages: {}}
"""


class OlderSite(Site):
    """The laptop and the servers have this build, and the cluster has all of its add-ons."""

    def __init__(self, lab: Lab, commit: str) -> None:
        super().__init__(lab)
        self.first_build = previous_build(commit)
        self.addons = {path.parent.name for path in self.first_build.parent.glob("addons/*/MANIFEST")}

    def run_setup(self, new_hosts: list[Host], option: str = "") -> None:
        give_tarball(self.cluster.lab, source=self.first_build)
        super().run_setup(new_hosts, option)

    def set_up_addons(self) -> None:
        for host in self.servers:
            give_tunnels(host)
        Internet(self.outside, delegation(self.servers))
        self.shell(example("first-site.md", "--now mesh"))
        super().set_up_addons()
        self.shell(example("first-site.md", "--now dns"))

    def prepare_release(self, site: str, version: int, flaw: str = "") -> str:
        self.write("notes/compose.yaml", NOTES)
        return super().prepare_release(site, version, flaw)


def processes(site: Site) -> dict[str, list[Life]]:
    """Those of all the cluster's units, except for the jobs of timers."""
    names = {unit.name for unit in site.cluster.units(site.desk)}
    return lives(site.servers, *(name for name in names if name.removesuffix(".service") + ".timer" not in names))


def versions(site: Site) -> set[str]:
    return {machine["version"] for machine in site.listed("list-machines")}


def outdated(said: str) -> set[str]:
    return set(re.findall(r"The add-on (\w+) is outdated", said))


def fail(judge: Judge, law: int, complaint: str) -> None:
    raise AssertionError(f"law {law}: {complaint}")


def check_visits(judge: Judge) -> None:
    judge.require_serving(2, "the last step")
    judge.check_requests()
    for name in judge.site.names:
        judge.check_writes(name)


@lab_test(tier="long", hosts=4, deadline_s=2400)
def test_setup_upgrades_all_of_3_2_0_undisturbed(lab: Lab) -> None:
    site = OlderSite(lab, LEVEL_14)
    site.set_up_cluster()
    site.set_up_addons()
    site.set_up_applications()
    judge = Judge(site, fail, Record())
    site.start_visitor()
    judge.rest()
    check_visits(judge)
    before, homes = processes(site), {name: site.host(name) for name in site.names}
    assert versions(site) == {"3.2.0"}
    assert site.addons | set(site.names) == {re.split(r"[-@.]", unit)[0] for unit in before}, sorted(before)

    give_tarball(lab)
    began = time.monotonic()
    said = laptop(lab, "fleetctl setup")
    load = {name: len(site.visits(name, began)) for name in site.names}
    print(f"{said}setup took {time.monotonic() - began:.0f} s, with these requests meanwhile: {load}", flush=True)
    assert all(load.values()), load
    wait_newest_level(site.cluster, site.desk)
    assert versions(site) == {VERSION}
    upgraded_at = time.monotonic()
    for name in site.names:
        wait_until(lambda: site.mirror(name), 120, f"a new copy of {name}",
                   accept=lambda mirror: mirror["ageSeconds"] + 2 < time.monotonic() - upgraded_at)
    judge.rest()
    check_visits(judge)
    assert processes(site) == before
    assert {name: site.host(name) for name in site.names} == homes
    print(f"{sum(map(len, before.values()))} units have run on, and none of "
          f"{sum(len(site.visits(name)) for name in site.names)} requests has failed", flush=True)

    assert outdated(said) >= {"alerts", "backup", "postgres", "publish"}, said
    for name in sorted(outdated(said)):
        with judge.interrupting(*["shop", "blog"] * (name == "postgres")):
            judge.run(f"fleetctl apply --install {name}/")
    judge.run("fleetctl add --now updates")
    said = laptop(lab, "fleetctl setup")
    assert "need no change" in said and not outdated(said), said
    judge.rest()
    check_visits(judge)
    after = processes(site)
    assert all(after[unit] == before[unit] for unit in before if unit.startswith(site.names)), (before, after)
