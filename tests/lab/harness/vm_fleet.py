# SPDX-License-Identifier: Apache-2.0
"""fleet on the lab's virtual machines: the Debian package, installed and joined as the README says."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from fleet import TOP, Cluster
from lab import Host
from packages import package_of
from vm_image import RELEASE

DEADLINE_S = 180  # For anything that takes a second or two on another host.
NETWORK_PAGE = TOP / "docs/guide/network.md"


def package_for_vms(build: Path) -> Path:
    """FLEET_LAB_PACKAGE names one that is built already."""
    given = os.environ.get("FLEET_LAB_PACKAGE")
    return Path(given) if given else package_of(build, RELEASE)


def install_package(vms: Sequence[Host], build: Path) -> None:
    def install(vm: Host) -> None:
        if vm.run(["test", "-e", "/usr/sbin/fleetd"], check=False).returncode != 0:
            package = package_for_vms(build)
            vm.install(package, f"/tmp/{package.name}", 0o644)
            vm.run(["apt", "install", "--yes", f"/tmp/{package.name}"], timeout=90)

    with ThreadPoolExecutor() as pool:
        list(pool.map(install, vms))


def add_vms(cluster: Cluster, vms: Sequence[Host]) -> None:
    """In a cluster without hosts, the first VM is the founder. All that they have written until then is synced."""
    install_package(vms, cluster.build)
    for vm in vms:
        if cluster.conf:
            vm.write("/etc/fleet/fleet.conf", "".join(f"{key} = {value}\n" for key, value in cluster.conf.items()))
            vm.systemctl("restart", "fleetd")
        if cluster.hosts:
            vm.write("/root/token", cluster.ctl(cluster.hosts[0], "join-token").stdout, 0o600)
            cluster.ctl(vm, "join", cluster.machines(cluster.hosts[0])[0].ip, "--token-file", "/root/token")
        else:
            cluster.ctl(vm, "init")
        vm.run(["sync"])
        cluster.hosts.append(vm)
        cluster.wait_ready(len(cluster.hosts), DEADLINE_S)


def network_examples(heading: str) -> list[str]:
    """The code blocks of a section of the guide's page on the network."""
    [section] = re.findall(rf"^##+ {heading}\n(.*?)(?=^##|\Z)", NETWORK_PAGE.read_text(), re.DOTALL | re.MULTILINE)
    return re.findall(r"^```\w+\n(.*?)^```$", section, re.DOTALL | re.MULTILINE)
