# SPDX-License-Identifier: Apache-2.0
"""apply ends with the release, and with whether the application survives the loss of a host."""

from __future__ import annotations

from fleet import Cluster
from testing import lab_test

TOPIC = "applications"


@lab_test(tier="long", deadline_s=300)
def test_apply_says_whether_the_application_survives(cluster: Cluster) -> None:
    """tests/unit/scheduler/test-survival.c has the other causes."""
    first = cluster.hosts[0]

    def write(path: str, *options: str, data: str = "") -> None:
        first.write(f"/root/{path}.service", "\n".join([
            "[Service]", "ExecStart=/bin/sleep infinity", f"StateDirectory={data}",
            "[X-Fleet]", "UpdateWatchSec=100ms", *options, ""]))

    def apply(name: str) -> list[str]:
        return cluster.ctl(first, "apply", f"/root/{name}", timeout=120).stderr.splitlines()[-2:]

    def plan_holds() -> bool:
        return cluster.ctl(first, "plan", "--lose-any", check=False).returncode == 0

    cluster.wait_voters(3)
    write("shop/web")
    assert apply("shop") == ["shop is at release 1", "shop survives the loss of any one host"]
    write("shop/web", "MachineOf=worker.service")
    write("shop/worker", data="static")
    said = apply("shop")
    [home] = [host.name for host in cluster.hosts if host.is_active("worker.service")]
    fails = f"shop does not survive the loss of {home}: worker "
    others = "; it survives the loss of any other host"
    assert said == ["shop is at release 2", fails + "has no mirror" + others] and not plan_holds(), said

    write("blog/blog")
    assert apply("blog")[1] == "blog survives the loss of any one host"

    write("shop/worker", "MirrorIntervalSec=10s", data="static")
    assert apply("shop")[1] == fails + "does not fail over, because it has no FailoverMaxLossSec=" + others
    write("shop/worker", "MirrorIntervalSec=10s", "FailoverMaxLossSec=2min", data="static")
    apply("shop")
    said = apply("shop")
    assert said[0] == "shop stays at release 4" and plan_holds(), said
    assert said[1].startswith("shop survives the loss of any one host; a failover of worker loses up to "), said
