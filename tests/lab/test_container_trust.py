# SPDX-License-Identifier: Apache-2.0
"""With host_role=none, a worker chooses no image for other machines, and gets no login that it does not need."""

from __future__ import annotations

import base64
import json

from containers import PASSWORD, USER, Image, Registry, give_podman, has_image, inside, write_quadlet
from fleet import Cluster
from lab import wait_until
from testing import lab_test

TOPIC = "containers"


@lab_test(tier="long", hosts=2, deadline_s=400)
def test_a_stale_mirror_of_a_worker_binds_nobody(cluster: Cluster) -> None:
    def ctl(*arguments: str, input: str | None = None) -> str:
        return cluster.ctl(voter, *arguments, input=input, timeout=120).stdout

    worker, voter = sorted(cluster.hosts, key=lambda host: host.machine_id)  # The lowest id wins a tie.
    first = give_podman(cluster, private=True)
    ctl("promote", voter.name)
    ctl("demote", worker.name)
    ctl("set", "host_role=none")
    second = Registry(cluster.hosts[1])
    old, new = Image("old"), Image("new")
    image = first.push("web:1", new)
    second.push("web:1", old)
    worker.write("/etc/containers/registries.conf.d/mirror.conf",
                 f'[[registry]]\nlocation = "{first.address}"\ninsecure = true\n'
                 f'[[registry.mirror]]\nlocation = "{second.address}"\ninsecure = true\n')
    token = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
    ctl("set-credential", "registry-auth", input=json.dumps({"auths": {first.address: {"auth": token}}}))

    # A machine that the unit does not fit is not asked.
    ctl("apply", "--pull", write_quadlet(voter, "only.container", f"Image={image}", "[X-Fleet]", f"MachineID={voter.name}"))
    assert inside(voter, "only.service", "cat /www/index.html") == "new"
    assert not has_image(worker, old)
    assert ctl("history", "--no-legend", "--fields=resolved-by", "only.service").split() == [voter.name]
    assert "only.service" in ctl("list-credentials")

    # The unit starts on the worker, which names the old image. It does not take that image along.
    ctl("cordon", voter.name)
    ctl("apply", write_quadlet(voter, "roams.container", f"Image={image}"))
    assert cluster.where("roams.service", voter) == [worker]
    wait_until(lambda: ctl("history", "roams.service"), 60, "both digests in the history",
               accept=lambda history: old.digest in history and new.digest in history)
    ctl("uncordon", voter.name)
    ctl("drain", worker.name)
    assert inside(voter, "roams.service", "cat /www/index.html") == "new"

    # A unit that fits only the worker runs that machine's image.
    ctl("uncordon", worker.name)
    ctl("apply", "--pull", write_quadlet(voter, "own.container", f"Image={image}", "[X-Fleet]", f"MachineID={worker.name}"))
    assert inside(worker, "own.service", "cat /www/index.html") == "old"
    ctl("apply", write_quadlet(voter, "own.container", f"Image={image}", "[X-Fleet]", f"MachineID={voter.name}"))
    assert inside(voter, "own.service", "cat /www/index.html") == "new"
