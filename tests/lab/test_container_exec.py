# SPDX-License-Identifier: Apache-2.0
"""fleetctl exec and port-forward with a container."""

from __future__ import annotations

from containers import Image, give_podman, inside, page, write_quadlet
from fleet import Cluster
from lab import wait_until
from test_pipes import end, shell
from test_streams import begin, check_commands
from testing import lab_test


@lab_test(hosts=1, long=True, deadline_s=240)
def test_commands_in_a_container(cluster: Cluster) -> None:
    [host] = cluster.hosts
    registry = give_podman(cluster)
    registry.push("web:1", Image("hello"))
    cluster.ctl(host, "start", write_quadlet(host, "web@.container", f"Image={registry.address}/web:1", "Environment=A=%i",
                                             "[X-Fleet]", "Replicas=1", "Announce=8080"), timeout=90)
    facts = "echo $A; id; hostname; readlink /proc/self/ns/pid; cat /proc/self/cgroup"
    seen = cluster.ctl(host, "exec", "web@.container", "sh", "-c", facts).stdout.split()
    assert seen[0] == "1" and seen == inside(host, "web@1.service", facts).split(), seen
    host.run(["systemd-run", "fleetctl", "port-forward", "web", "9000:8080"])
    wait_until(lambda: "hello" in page(host, "127.0.0.1:9000"), 20, "the page")
    check_commands(host, host, "web@")
    assert "not read all its input" in shell(host, "fleetctl exec web@ sleep 1 </dev/zero").stderr
    assert shell(host, "seq 100000 | fleetctl exec web@ wc -l").stderr == ""
    running = begin(host, "web@", "echo; sleep 777")
    host.systemctl("kill", "--signal=KILL", "web@1")
    assert end(running)[0] != 0
    for name, *lines in (("renamed", "PodmanArgs=--name other"), ("job", "[Service]", "Type=oneshot")):
        path = write_quadlet(host, f"{name}.container", f"Image={registry.address}/web:1", *lines)
        cluster.ctl(host, "start", "--no-block", path)
        wait_until(lambda: cluster.ctl(host, "exec", name, "test", "-d", "/www"), 30, f"a command in {name}")
