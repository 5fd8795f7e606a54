# SPDX-License-Identifier: Apache-2.0
"""What somebody builds by hand, in the source tree itself or for another prefix. Needs no host."""

from __future__ import annotations

import re
import subprocess
import tempfile
from pathlib import Path

from fleet import TOP
from lab import Lab
from testing import lab_test

TOPIC = "upgrades"


def output(where: Path, *command: str | Path) -> str:
    return subprocess.run(command, cwd=where, check=True, capture_output=True, text=True).stdout


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_configured_in_the_source_tree_itself(lab: Lab) -> None:
    """The tools, which build elsewhere, work beside it; and fleetd reads its configuration where it is installed."""
    with tempfile.TemporaryDirectory() as folder:
        tree = Path(folder) / "fleet"
        output(TOP, TOP / "tools/sources", tree)
        assert output(tree, "tools/sources") == f"{tree}\n"
        output(tree, "./bootstrap")
        summary = output(tree, "./configure")
        assert "configuration    /etc/fleet/fleet.conf" in summary, summary[-1000:]
        sources = Path(output(tree, "tools/sources").rstrip("\n"))
        assert sources != tree
        if not (sources / "configure").exists():
            output(sources, "./bootstrap")
        for name, options, installed in (("default", (), "etc/fleet/fleet.conf"), ("usr", ("--prefix=/usr",), "etc/fleet/fleet.conf"),
                                         ("opt", ("--prefix=/opt/f", "--sysconfdir=/opt/f/etc"), "opt/f/etc/fleet/fleet.conf")):
            build = sources / name
            build.mkdir()
            output(build, "../configure", "--quiet", *options)
            output(build, "make", "-s", "install-data", f"DESTDIR={build}/root")
            assert (build / "root" / installed).is_file(), name
            [read] = re.findall(r'^#define CONFIG_DIR "(.*)"$', (build / "config.h").read_text(), re.M)
            assert f"{read}/fleet.conf" == f"/{installed}", name
