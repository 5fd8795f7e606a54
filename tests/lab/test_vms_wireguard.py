# SPDX-License-Identifier: Apache-2.0
"""The WireGuard network and the ufw rules of docs/guide/network.md carry examples/shop."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor

from fleet import PORT, Cluster
from lab import VM, Host, Lab, wait_until
from test_shop import HOST, SHOP, Shop, copy_shop
from testing import lab_test
from vm_fleet import DEADLINE_S, add_vms, install_package, network_examples

TOPIC = "vms"
TUNNEL = "10.78.0."  # The page's range is the lab's switch, which plays the provider's network here.


def adapted(example: str, vm: VM, peer: VM, keys: dict[Host, str]) -> str:
    """The page's first host is 'vm', and its second is 'peer'. The third does not exist."""
    numbers = {"1": vm.number, "2": peer.number, "3": 99}
    ranges = {"10.77.0.": TUNNEL, "203.0.113.": "10.77.0."}
    example = re.sub(r"(10\.77\.0\.|203\.0\.113\.)(\d)", lambda found: f"{ranges[found[1]]}{numbers[found[2]]}", example)
    return example.replace("KEY-OF-HOST-2", keys[peer]).replace("KEY-OF-HOST-3", "A" * 42 + "E=")


def follow_the_page(one: VM, two: VM) -> None:
    make_key, netdev, network, start = network_examples("WireGuard")
    [firewall] = network_examples("ufw")
    keys: dict[Host, str] = {}

    def create_key(vm: VM) -> None:
        keys[vm] = vm.run(["sh", "-ec", make_key]).stdout.split()[-1]

    def connect(vm: VM, peer: VM) -> None:
        for file in (netdev, network):
            vm.write(file.split()[1], adapted(file, vm, peer, keys))
        vm.run(["sh", "-ec", adapted(firewall + start, vm, peer, keys)], timeout=90)

    with ThreadPoolExecutor() as pool:
        list(pool.map(create_key, (one, two)))
        list(pool.map(connect, (one, two), (two, one)))


@lab_test(tier="long", hosts=1, vms=2, deadline_s=3000)
def test_the_shop_over_wireguard(lab: Lab) -> None:
    def visit(vm: VM, *options: str) -> str:
        return visitor.run(["curl", "-sSf", "--max-time", "25", HOST, *options, f"http://{vm.ip}/"]).stdout.strip()

    def wait_orders(count: int) -> None:
        for vm in lab.vms:
            wait_until(lambda: visit(vm), DEADLINE_S, f"{count} orders on {vm.name}",
                       accept=lambda text: text.endswith(f"so far: {count}"))

    def is_open(host: Host, port: int) -> bool:
        connect = "import socket, sys; socket.create_connection((sys.argv[1], sys.argv[2]), 5)"
        return visitor.run(["python3", "-c", connect, host.ip, str(port)], check=False).returncode == 0

    visitor, (one, two) = lab.node1, lab.vms
    cluster = Cluster(lab, hosts=[])
    install_package(lab.vms, cluster.build)
    follow_the_page(one, two)
    add_vms(cluster, lab.vms)
    assert {machine.ip for machine in cluster.machines(one)} == {f"{TUNNEL}{vm.number}" for vm in lab.vms}

    shop = Shop(cluster)
    copy_shop(one)
    shop.edit("web@.service", "https://", "http://")
    shop.start_proxies()
    # Under emulation, Python's start and a login to the database take many seconds.
    shop.edit("web@.service", "TimeoutStartSec=15", f"TimeoutStartSec={DEADLINE_S}")
    shop.edit("db.env", "PGCONNECT_TIMEOUT=2", "PGCONNECT_TIMEOUT=60")
    shop.ctl("set-credential", "db-password", text="secret")
    shop.ctl("apply", SHOP)
    [home] = cluster.where_truly("db.service")
    [other] = cluster.others_of(home)
    assert any(other.is_active(f"web@{number}.service") for number in (1, 2, 3))
    wait_orders(0)
    visit(one, "-X", "POST")
    wait_orders(1)
    assert is_open(home, 80) and not is_open(home, 15432) and not is_open(home, PORT)

    other.reboot()
    cluster.wait_ready(2, DEADLINE_S)
    wait_orders(1)
