# SPDX-License-Identifier: Apache-2.0
"""The tarball on a virtual machine with SELinux enforcing; and the image of the system extension, which needs a loop device."""

from __future__ import annotations

import re

from lab import Lab, wait_until
from packages import unpack_tarball
from test_packages import run
from test_portable import VERDICT, guide_commands, package
from testing import Needs, lab_test
from vm_fleet import DEADLINE_S

TOPIC = "vms"
SHARED = True
NEEDS = Needs(hosts=0, vms=1, selinux=True, deadline_s=3000)
# The image's own boot has denials, too.
DENIALS = "journalctl --since=@$(stat -c %W fleet) -o cat --grep 'avc: +denied' _TRANSPORT=audit"
FILES = {
    "html/page": "a shipped file\n",
    "program.service": "[Service]\nType=exec\nExecStart=%Y/sleep infinity\n[X-Fleet]\nUpdateWatchSec=0\n",
    "box.container": "[Container]\nImage=localhost/box\nVolume=./html:/www:ro\n"
                     'Exec=/busybox sh -c "cat /www/page && exec sleep 9999"\n[X-Fleet]\nUpdateWatchSec=0\n',
}


@lab_test(tier="long")
def test_selinux_enforcing(lab: Lab) -> None:
    [vm] = lab.vms
    unpack_tarball(vm)
    assert "loaded the SELinux module" in run(vm, "setenforce 1 && fleet/install.sh && fleetctl init").stdout
    assert ":bin_t:" in run(vm, "stat -c %C /usr/local/libexec/fleet-stream").stdout
    run(vm, "chcon -t var_lib_t /var/lib/fleet-files")
    assert "lacks the SELinux type" in run(vm, "fleetctl check-host", check=False).stdout
    run(vm, "restorecon -R /var/lib/fleet-files")

    for name, text in FILES.items():
        vm.write(f"/root/app/{name}", text)
    run(vm, "cp /usr/bin/sleep app/ && tar -C /usr/bin -c busybox | podman import - localhost/box && fleetctl apply app/")
    wait_until(lambda: FILES["html/page"] in vm.journal("box.service"), DEADLINE_S, "the container to read its file")
    assert sorted(re.findall(r"system_r:(\w+)", run(vm, "ps -C sleep -o label=").stdout)) == ["container_t", "initrc_t"]
    assert run(vm, "echo in | fleetctl run --pipe cat && fleetctl exec program getenforce").stdout == "in\nEnforcing\n"
    assert run(vm, "echo in | fleetctl exec box /busybox cat").stdout == "in\n"
    assert "/dev/pts/" in run(vm, "fleetctl exec -t box /busybox tty </dev/null").stdout

    # The image lets Podman itself pass, so only the log shows what it would be denied.
    denials = run(vm, DENIALS).stdout
    assert not re.findall(r".*tcontext=\S+:(?:initrc_runtime|bin)_t:.*", denials), denials


@lab_test(tier="long")
def test_image_takes_over_from_the_tarball(lab: Lab) -> None:
    [vm] = lab.vms
    pid = vm.main_pid("program.service")
    assert "removed the SELinux module" in run(vm, "fleet/install.sh remove").stdout
    vm.install(package(lab, ".raw"), "/root/fleet-1.raw", 0o644)
    run(vm, "setenforce 0 && modprobe loop")
    commands = "cd /root\n" + guide_commands("The system extension")
    assert VERDICT in vm.run(["sh", "-ec", commands], timeout=3 * DEADLINE_S).stdout
    upgrade = vm.run(["sh", "-ec", commands + "/usr/libexec/fleet-setup upgrade"], timeout=3 * DEADLINE_S)
    assert "restarted fleetd" in upgrade.stdout, upgrade
    assert "Read-only" in run(vm, "touch /usr/file", check=False).stderr
    run(vm, "/usr/bin/fleetctl run --wait true")
    assert vm.main_pid("program.service") == pid != 0
