# SPDX-License-Identifier: Apache-2.0
"""Power cuts that lose all that was not synced. The virtual machine is the only voter, so no other copy can hide a loss."""

from __future__ import annotations

import hashlib
import itertools
from collections.abc import Callable

from fleet import Cluster, write_service
from lab import VM, wait_until
from testing import lab_test
from vm_fleet import DEADLINE_S

TOPIC = "vms"
CUTS = 20
LARGE_BYTES = 2 << 20  # It goes to the file store.
# These have no part in storing, and would take half of each boot.
BYSTANDERS = ("dbus.service", "dbus.socket", "fleet-dns.service", "fleet-resolver.path", "fleet-resolver.service",
              "systemd-logind.service", "systemd-resolved.service", "systemd-timesyncd.service",
              "systemd-tmpfiles-setup.service", "ufw.service")

# Each of these makes a change, returns directly after its acknowledgement, and gives the check that the change is still there.
Check = Callable[[], None]


def write_unit(cluster: Cluster, vm: VM, name: str) -> Check:
    cluster.ctl(vm, "submit", write_service(vm, f"{name}.service"))

    def check() -> None:
        assert f"Description={name}.service" in cluster.ctl(vm, "cat", name).stdout
    return check


def set_credential(cluster: Cluster, vm: VM, name: str) -> Check:
    cluster.ctl(vm, "set-credential", name, input=f"value of {name}")

    def check() -> None:
        read = cluster.ctl(vm, "run", "--pipe", "--quiet", "-p", f"LoadCredential={name}", "systemd-creds", "cat", name)
        assert read.stdout == f"value of {name}", read
    return check


def ship_file(cluster: Cluster, vm: VM, name: str, verb: str) -> Check:
    text = (name * LARGE_BYTES)[:LARGE_BYTES]
    vm.write(f"/root/units/{name}.data", text)
    cluster.ctl(vm, verb, write_service(vm, f"{name}.service", execstart=f"/usr/bin/sha256sum %Y/{name}.data", service={
        "Type": "oneshot", "RemainAfterExit": "yes", "StandardOutput": f"truncate:/run/{name}.sum"}))

    def check() -> None:
        cluster.ctl(vm, "start", name, timeout=15)
        assert vm.read(f"/run/{name}.sum").split()[0] == hashlib.sha256(text.encode()).hexdigest()
    return check


def store_large_file(cluster: Cluster, vm: VM, name: str) -> Check:
    """Only the file store has it."""
    return ship_file(cluster, vm, name, "submit")


def start_with_large_file(cluster: Cluster, vm: VM, name: str) -> Check:
    """The unit reads it again after each boot."""
    return ship_file(cluster, vm, name, "start")


def finish_job(cluster: Cluster, vm: VM, name: str) -> Check:
    runs = f"/root/{name}.runs"
    cluster.ctl(vm, "start", write_service(vm, f"{name}.service", {"RunOnce": "yes"}, service={"Type": "oneshot"},
                                           execstart=f"/bin/sh -c 'echo ran >>{runs}; exec sync {runs} /root'"))

    def check() -> None:
        assert cluster.ctl(vm, "list-runs", "--no-legend", "--fields=run,result", name).stdout.split() == ["1", "succeeded"]
        assert vm.read(runs) == "ran\n"
    return check


CHANGES = (store_large_file, finish_job, write_unit, start_with_large_file, set_credential)


@lab_test(tier="long", hosts=0, vms=1, deadline_s=3000)
def test_twenty_power_cuts(cluster: Cluster) -> None:
    [vm] = cluster.lab.vms
    vm.systemctl("mask", "--no-reload", *BYSTANDERS)
    vm.run(["sync"])
    checks = []
    for number, change in zip(range(CUTS), itertools.cycle(CHANGES)):
        vm.write(f"/root/unsynced{number}", "lost")
        checks.append(change(cluster, vm, f"cut{number}"))
        vm.power_cut()
        vm.boot()
        assert vm.run(["cat", f"/root/unsynced{number}"], check=False).stdout != "lost", "the power cut has lost nothing"
        wait_until(lambda: cluster.state_of(vm, vm) == "ready", DEADLINE_S, f"the machine to be ready after {change.__name__}")
    for check in checks:
        check()
