# SPDX-License-Identifier: Apache-2.0
"""destroy --purge with issued certificates, and with the old copies of moves."""

from __future__ import annotations

from fleet import Cluster
from lab import wait_until
from publishing import PUBLISH
from test_moves import leftovers
from test_publish import DEADLINE_S, SERVER, Site
from testing import lab_test

TOPIC = "publishing"
WEB = """[Service]
ExecStart=/usr/bin/python3 -S %Y/server.py %N
StateDirectory=uploads
[X-Fleet]
Announce=http:8080
DynamicPort=yes
UpdateWatchSec=100ms
Publish=https://shop.test
"""


@lab_test(tier="long", hosts=3, spare=1, deadline_s=600)
def test_a_purge_deletes_only_its_own_certificates_and_old_copies(cluster: Cluster) -> None:
    site = Site(cluster)
    for name in ("shop.test", "staging.test"):
        site.ca.point(name, site.host.ip)
    site.ctl("apply", PUBLISH)
    site.host.write("/root/shop/server.py", SERVER)
    site.host.write("/root/shop/web.service", WEB)
    site.host.write("/root/shop/staging/web.service.d/url.conf",
                    "[X-Fleet]\nPublish=\nPublish=https://staging.test\nPublish=https://shop.test/preview\n")
    site.ctl("apply", "/root/shop")
    site.ctl("apply", "--as=staging", "--force", "/root/shop")  # It has a path of shop.test.
    for unit, directory in (("web.service", "uploads"), ("staging-web.service", "staging-uploads")):
        [source] = cluster.where_truly(unit)
        source.write(f"/var/lib/{directory}/photo", unit)
        site.ctl("move", unit, cluster.others_of(source)[0].name)
    site.wait_trusted("https://shop.test", "https://staging.test")
    certificates, orders = site.certificates("shop.test"), site.ca.orders()

    def photos() -> list[str]:
        return sorted(path.read_text() for host in cluster.hosts for pattern in ("*uploads/photo", ".fleet-move-*/**/photo")
                      for path in (host.root / "var/lib").glob(pattern))

    plan = site.ctl("destroy", "--purge", "--dry-run", "staging/")
    assert f"Would delete the old copy of /var/lib/staging-uploads on {source.name}" in plan, plan
    assert "Would delete the credential publish.cert.staging.test" in plan, plan
    assert photos() == ["staging-web.service"] * 2 + ["web.service"] * 2
    assert "publish.cert.staging.test" in site.ctl("list-credentials")

    site.ctl("destroy", "--purge", "staging/")
    assert photos() == ["web.service"] * 2 and len(leftovers(cluster)) == 1
    wait_until(lambda: not any(host.run(["find", "/run", "-name", "*staging.test*"], check=False).stdout
                               for host in cluster.hosts), DEADLINE_S, "the key to leave the hosts")
    site.ctl("start", "publish-issue.service")
    names = site.ctl("list-credentials")
    assert "staging.test" not in names and "publish.cert.shop.test" in names, names
    assert site.ca.orders() == orders and site.certificates("shop.test") == certificates
    assert site.get("https://shop.test").startswith("web ")


@lab_test(tier="long", hosts=1, deadline_s=120)
def test_a_purge_of_units_that_were_never_healthy(cluster: Cluster) -> None:
    """Data that a unit has never run with may be the host's."""
    [host] = cluster.hosts
    for name in ("web", "worker"):
        host.write(f"/root/broken/{name}.service", f"[Service]\nType=notify\nStateDirectory=uploads {name}\n"
                   "ExecStart=/bin/sh -c 'touch %S/uploads/%N; exit 1'\n[X-Fleet]\nSticky=yes\n")
    assert cluster.ctl(host, "apply", "/root/broken", check=False).returncode == 1
    wait_until(lambda: cluster.ctl(host, "destroy", "--purge", "--dry-run", "broken/", check=False), 10, "a complete plan",
               accept=lambda plan: plan.returncode == 0)
    assert (host.root / "var/lib/uploads/worker").exists()
    cluster.ctl(host, "destroy", "--purge", "broken/")
    assert not any((host.root / "var/lib" / name).exists() for name in ("uploads", "web", "worker"))

    host.write("/var/lib/rows/table", "")
    host.write("/root/waiting/db.service", "[Service]\nStateDirectory=rows\nExecStart=/bin/sleep 1000\n"
               "[X-Fleet]\nSticky=yes\nExecPrepare=/bin/sleep 1000\n")
    cluster.ctl(host, "apply", "--no-block", "/root/waiting")
    wait_until(lambda: cluster.ctl(host, "destroy", "--purge", "--dry-run", "waiting/", check=False).stdout,
               10, "the unit to get a home", accept=lambda plan: f"rows on {host.name}" in plan)
    assert cluster.ctl(host, "destroy", "--purge", "waiting/", check=False).returncode == 1
    assert (host.root / "var/lib/rows/table").exists()
