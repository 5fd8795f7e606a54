# SPDX-License-Identifier: Apache-2.0
"""How long fleet needs to start a container, against systemctl with the same Quadlet file on the same host."""

from __future__ import annotations

import json
import statistics

from containers import Image, give_podman, write_quadlet
from fleet import Cluster
from lab import Host
from testing import lab_test

ALONE = True
MEASURES = True
START_RATIO = 1.2

# Runs in a host. The arguments are pairs of commands; "{}" is the number of the round. Prints how long the first of each
# pair took, in seconds.
ROUNDS = """
import json, subprocess, sys, time
def measure(start, stop, number):
    begin = time.perf_counter()
    subprocess.run(start.format(number), shell=True, check=True, stdout=subprocess.DEVNULL)
    took = time.perf_counter() - begin
    subprocess.run(stop.format(number), shell=True, check=True, stdout=subprocess.DEVNULL)
    return took
print(json.dumps([[measure(*pair, number) for pair in zip(sys.argv[1::2], sys.argv[2::2])] for number in range(15)]))
"""


def compare(host: Host, what: str, *commands: str) -> float:
    rounds = json.loads(host.run(["python3", "-c", ROUNDS, *commands], timeout=200).stdout)
    floor_s, fleet_s = (statistics.median(times) for times in zip(*rounds))
    print(f"       {what}: systemctl {floor_s * 1000:.0f} ms, fleetctl {fleet_s * 1000:.0f} ms, "
          f"{fleet_s / floor_s:.2f} times as long")
    return float(fleet_s / floor_s)


@lab_test(long=True, deadline_s=400)
def test_start_of_a_container(cluster: Cluster) -> None:
    two = cluster.hosts[1]
    lines = [f"Image={give_podman(cluster).push('web:1', Image('one'))}", "PublishPort=80:8080", "[X-Fleet]",
             f"MachineID={two.name}"]
    cluster.wait_voters(3)
    cluster.ctl(two, "load", write_quadlet(two, "web.container", *lines))
    two.run(["rm", "/etc/systemd/system-generators/podman-system-generator"])
    two.run(["cp", "/root/web.container", "/etc/containers/systemd/floor.container"])
    two.systemctl("daemon-reload")
    ratio = compare(two, "a loaded container", "systemctl start floor", "systemctl stop floor",
                    "fleetctl start web", "fleetctl stop web")

    # Without fleet, a new file needs a reload. fleet also asks the registry for the tag's digest.
    cluster.ctl(two, "destroy", "web")
    compare(two, "a new container",
            "cp /root/web.container /etc/containers/systemd/floor{0}.container; systemctl daemon-reload; "
            "systemctl start floor{0}",
            "systemctl stop floor{0}; rm /etc/containers/systemd/floor{0}.container",
            "cp /root/web.container /root/new{0}.container; fleetctl start /root/new{0}.container", "fleetctl destroy new{0}")
    assert ratio <= START_RATIO
