# SPDX-License-Identifier: Apache-2.0
"""What the processes of a machine without a vote cannot do to the leader and to other machines."""

from __future__ import annotations

from fleet import Cluster, install_names, write_service
from testing import Needs, lab_test

TOPIC = "streams"
NEEDS = Needs(hosts=3, conf={"agent_ttl": "5s", "voters": "1"})


@lab_test(tier="long", topic="publishing", hosts=2)
def test_the_host_refuses_a_unit_without_the_option(cluster: Cluster) -> None:
    leader = cluster.wait_leader()
    [worker] = cluster.others_of(leader)
    install_names(worker, cluster.build)
    job = write_service(leader, "job.service", {"RunOnce": "yes", "MachineID": worker.machine_id},
                        "fleetctl set-credential --file=/etc/hosts token", {"Type": "oneshot", "User": "nobody"})
    assert cluster.ctl(leader, "start", job, check=False).returncode == 1
    assert "has no MaySetCredential=" in worker.run(["journalctl", "-u", "job"]).stdout
    assert "credentials/token" not in leader.run(["journalctl", "-u", "fleetd"]).stdout
