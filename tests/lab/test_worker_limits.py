# SPDX-License-Identifier: Apache-2.0
"""What the processes of a machine without a vote cannot do to the leader and to other machines."""

from __future__ import annotations

from fleet import Cluster, install_names, write_service
from lab import wait_until
from test_streams import begin, certify
from testing import Needs, lab_test

TOPIC = "streams"
NEEDS = Needs(hosts=3, conf={"api_listen": "0.0.0.0:49153", "agent_ttl": "5s", "voters": "1"})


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


@lab_test(tier="long")
def test_the_far_end_ends_the_streams_of_a_silent_host(cluster: Cluster) -> None:
    leader = cluster.wait_leader()
    client, home = cluster.others_of(leader)
    cluster.ctl(leader, "set", "host_role=operator")
    cluster.ctl(leader, "demote", client.name, home.name)  # A standby knows of a removal by itself.
    cluster.ctl(leader, "start", write_service(leader, "box.service", {"MachineID": home.machine_id}))

    def wait_for_commands(*numbers: str) -> None:
        wait_until(lambda: sorted(home.run(["pgrep", "-axf", "sleep 77."], check=False).stdout.split()[2::3]), 20,
                   f"the commands {numbers}", accept=lambda found: found == list(numbers))

    running = [begin(client, "box", "echo; sleep 771", certify(cluster, client, "stolen", "operator")),
               begin(client, "box", "echo; sleep 772"), begin(leader, "box", "echo; sleep 773")]
    try:
        client.block(leader)
        wait_for_commands("771", "772", "773")
        cluster.ctl(leader, "revoke-client-cert", "stolen")
        wait_for_commands("772", "773")
        leader.systemctl("restart", "fleetd")  # A new leader knows no stream. This ends that of its own host.
        wait_for_commands("772")
        wait_until(lambda: cluster.ctl(leader, "remove-machine", "--force", client.name), 30, "the removal")
        wait_for_commands()
    finally:
        for process in running:
            process.kill()
            process.wait()
