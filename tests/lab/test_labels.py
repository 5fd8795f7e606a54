# SPDX-License-Identifier: Apache-2.0
"""Labels=, and commands that choose units by them."""

from __future__ import annotations

import json

from fleet import Cluster, write_service
from testing import Needs, lab_test
from witness import homes, lives

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=2)


def running(cluster: Cluster) -> list[str]:
    """What runs of the shop, as the hosts' systemd says."""
    return sorted(name.removesuffix(".service") for name in homes(cluster.hosts, "shop-*"))


@lab_test(tier="slow")
def test_units_stop_and_start_by_label(cluster: Cluster) -> None:
    one, two = cluster.hosts
    files = [write_service(one, "shop-db.service", {"Labels": "app=shop tier=back"}),
             write_service(one, "shop-web@.service", {"Labels": "app=shop tier=front number=%i", "Replicas": "2"}),
             write_service(one, "shop-other.service")]
    cluster.ctl(one, "start", *files)
    everything = ["shop-db", "shop-other", "shop-web@1", "shop-web@2"]
    assert running(cluster) == everything
    before = lives(cluster.hosts, "shop-*")

    cluster.ctl(two, "stop", "--label=app=shop")
    assert running(cluster) == ["shop-other"]
    cluster.ctl(two, "start", "--label=app=shop,tier=back")
    assert running(cluster) == ["shop-db", "shop-other"]
    cluster.ctl(one, "start", "--label=app=shop")
    assert running(cluster) == everything

    # A label of single instances means no others, and not the template.
    cluster.ctl(two, "stop", "--label=tier=front", "--label=number!=2")
    assert running(cluster) == ["shop-db", "shop-other", "shop-web@2"]
    cluster.ctl(two, "restart", "--label=number")
    assert running(cluster) == everything
    assert lives(cluster.hosts, "shop-other*") == {"shop-other.service": before["shop-other.service"]}

    listed = json.loads(cluster.ctl(two, "list-units", "--label=tier=front", "-o", "json").stdout)
    assert {unit["unit"]: unit["labels"]["number"] for unit in listed} == {"shop-web@1.service": "1", "shop-web@2.service": "2"}
    nothing = cluster.ctl(one, "destroy", "--label=app=nosuch")
    assert nothing.stdout == "" and "No unit matches --label=app=nosuch" in nothing.stderr, nothing
    cluster.ctl(one, "destroy", "--label=app=shop")
    assert running(cluster) == ["shop-other"]
    assert cluster.ctl(one, "list-unit-files", "--no-legend", "--fields=unit", "shop-*").stdout == "shop-other.service\n"
    cluster.ctl(one, "destroy", "shop-other")
