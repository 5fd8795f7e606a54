# SPDX-License-Identifier: Apache-2.0
"""A team lives through a year of ordinary days, and a visitor judges it: see year/README.md."""

from __future__ import annotations

import os
import re

from lab import Host, Lab
from test_versions import previous_build
from testing import Needs, lab_test
from year.acts import ACTS
from year.draw import draw
from year.play import Year
from year.site import HERE, Site

TOPIC = "year"
NEEDS = Needs(hosts=5, own_disks=True, deadline_s=5400)  # Three servers, one to replace a server, and the world outside.
RELEASE_3_1_0 = "db375a6d"


@lab_test(tier="long", hosts=2, deadline_s=120)
def test_a_power_cut_drops_unsynced_data(lab: Lab) -> None:
    """The control of the year's disks. The neighbour loses nothing, and neither does a host that shuts down."""
    def write(host: Host, text: str) -> None:
        host.run(["sh", "-ec", "for file; do printf synced >$file; sync $file ${file%/*}; done;"
                               "for file; do printf $0 1<>$file; printf $0 >$file.$0; done", text, *paths])

    paths = [f"{directory}/file" for directory in ("/var/lib", "/var/lib/fleet", "/var/lib/containers")]
    for text in ("cached", "second"):
        for host in (lab.node2, lab.node1):
            write(host, text)
        lab.node1.power_cut()
        lab.node1.boot()
        lab.node2.reboot()
        for path in paths:
            found = [host.run(["cat", path, f"{path}.{text}"], check=False).stdout for host in lab.hosts]
            assert found == ["synced", 2 * text], (path, found)


@lab_test(tier="long")
def test_the_laws_hold(lab: Lab) -> None:
    year = Year(Site(lab), os.environ.get("FLEET_YEAR_SCRIPT") or draw(ACTS, int(os.environ.get("FLEET_YEAR_SEED", "1"))))
    year.site.set_up()
    year.require_laws()


@lab_test(tier="long")
def test_an_older_version_breaks_each_law(lab: Lab) -> None:
    """The control: a judge that finds nothing here is blind. Expected failures count as breaches."""
    script = (HERE / "scripts/control").read_text()
    year = Year(Site(lab, previous_build(RELEASE_3_1_0)), script)
    year.site.set_up()
    year.play()
    wanted = {(line, int(law)) for line, law in re.findall(r"^(.*?) +# law (\d)$", script, re.MULTILINE)}
    assert {law for _, law in wanted} == {1, 2, 3, 4, 5}
    unnoticed = wanted - {(breach.line, breach.law) for breach in year.breaches}
    assert not unnoticed, unnoticed
