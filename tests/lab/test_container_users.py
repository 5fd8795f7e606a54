# SPDX-License-Identifier: Apache-2.0
"""A container without the host's root: the example of docs/guide/containers.md."""

from __future__ import annotations

from containers import Image, give_podman
from fleet import Cluster
from pages import example, run_script
from testing import lab_test

TOPIC = "containers"

# A lab's host has a read-only /proc/sys, so the kernel gives a user namespace no new /proc. The container gets the host's.
HOSTS_PROC = "Volume=/proc:/proc:ro\n"
FIRST_ID = 2000000000


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_a_container_with_its_own_users_moves_with_its_volume(cluster: Cluster) -> None:
    client = cluster.hosts[0]
    image = give_podman(cluster).push("notes:1", Image("notes"))
    for host in cluster.hosts:
        run_script(host, example("containers.md", "/etc/subuid"))
    text = example("containers.md", "UserNS=", {"registry.example.com/notes:1": image})
    text += HOSTS_PROC + "[X-Fleet]\nUpdateWatchSec=1\n"

    def inside(script: str) -> str:
        return cluster.ctl(client, "exec", "notes", "sh", "-ec", script).stdout

    def id_of_root() -> int:
        return int(inside("cat /proc/self/uid_map").split()[1])

    # This container takes the first range of the second host, so the other one gets new IDs by its move.
    client.write("/root/other.container", text.replace("Volume=notes:/data:U\n", "") + f"MachineID={cluster.hosts[1].name}\n")
    client.write("/root/notes.container", text)
    cluster.ctl(client, "apply", "/root/other.container", timeout=90)
    cluster.ctl(client, "apply", "/root/notes.container", timeout=90)
    assert id_of_root() == FIRST_ID
    inside("umask 077; echo first >/data/notes")

    cluster.ctl(client, "move", "notes", cluster.hosts[1].name, timeout=90)
    assert id_of_root() > FIRST_ID
    assert inside("echo second >>/data/notes; cat /data/notes") == "first\nsecond\n"
