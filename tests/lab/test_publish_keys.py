# SPDX-License-Identifier: Apache-2.0
"""Follows "Keep the keys on the entry hosts" of docs/guide/publishing.md."""

from __future__ import annotations

import re

from fleet import TOP, Cluster
from lab import Host, wait_until
from publishing import PUBLISH
from test_publish import DEADLINE_S, Site
from testing import lab_test

TOPIC = "publishing"


def recipe() -> list[str]:
    section = (TOP / "docs/guide/publishing.md").read_text().partition("## Keep the keys on the entry hosts")[2]
    return re.findall(r"^    (.+)$", section.partition("\n## ")[0], re.M)


def claim_to_be_entry_host(cluster: Cluster, host: Host) -> None:
    host.write("/etc/fleet/fleet.conf", host.read("/etc/fleet/fleet.conf") + "\nmetadata = entry=yes\n")
    host.systemctl("restart", "fleetd")
    wait_until(lambda: cluster.ctl(cluster.hosts[0], "list-machines", "--fields=hostname,metadata").stdout, 30, "the metadata",
               accept=lambda text: re.search(rf"{host.name}\s.*entry=yes", text) is not None)


def files_with_keys(host: Host) -> str:
    return host.run(["sh", "-c", "grep -rlsF 'PRIVATE KEY' /run/fleet /run/publish* /run/credentials"], check=False).stdout


@lab_test(tier="long", hosts=4, spare=1, deadline_s=300, conf={"voters": "1"})
def test_a_worker_attracts_no_key(cluster: Cluster) -> None:
    site = Site(cluster, interval="3s")
    _, entry, worker = cluster.hosts
    site.ca.point("a.test", entry.ip)
    claim_to_be_entry_host(cluster, entry)
    assert len(recipe()) >= 3
    site.host.run(["sh", "-ec", "\n".join([f"cd {PUBLISH}/..", *recipe()]).replace("edge1,edge2", entry.name)], timeout=200)
    site.publish("web", "https://a.test")
    wait_until(lambda: site.get("https://a.test", "-f", at=entry), DEADLINE_S, "a trusted certificate")
    assert files_with_keys(entry)

    claim_to_be_entry_host(cluster, worker)
    wait_until(lambda: worker.systemctl("show", "-PActiveState", "publish-proxy").stdout.startswith("activ"), 30, "the proxy")
    assert "publish.*" in site.ctl("explain", "publish-config")
    assert not files_with_keys(worker)
    assert re.search(r"^publish\.cert\.a\.test\s.*\spublish\.\*\s", site.ctl("list-credentials"), re.M)
    assert site.get("https://a.test", at=entry).startswith("web ")
