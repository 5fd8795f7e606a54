# SPDX-License-Identifier: Apache-2.0
"""Previews of branches with honest mistakes. The tables are tests/ctl/test_branches.py and tests/unit/api/test-checks.c."""

from __future__ import annotations

from compose_project import Project, service
from containers import Image
from fleet import Cluster
from lab import wait_until
from publishing import prepare
from test_container_cluster import with_addresses
from testing import lab_test

TOPIC = "compose"
PREVIEW = "SITE=pr-12 fleetctl apply --as=pr-12 --prune compose.yaml"
PRODUCTION = """
for path in / /api; do curl -sm10 -H 'Host: shop.test' http://127.0.0.1$path; done
for i in 1 2 3 4 5 6 7 8; do curl -sm10 http://smtp.fleet.internal:8080/; done
fleetctl list-services --no-legend | grep -v '^pr-12-' | tr -s '\t '
fleetctl list-credentials --no-legend | grep ^shop- | tr -s '\t '
fleetctl exec shop-web env | grep DATABASE_URL | sha256sum
"""


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_no_preview_changes_production(cluster: Cluster) -> None:
    registry = with_addresses(cluster)
    main, branch = registry.push("web:1", Image("main")), registry.push("web:2", Image("branch"))
    site = {"Publish": "http://${SITE:-shop}.test", "PublishAllow": "${OFFICE}"}
    web = service(main, environment={"DATABASE_URL": "${DATABASE_URL}"}, **{"x-fleet": site})
    mail = service(main, **{"x-fleet": {"Announce": "smtp:8080"}})
    project = Project(cluster, "shop", {"web": web, "mail": mail})
    project.write(".env", "DATABASE_URL=postgres://app:s3cret-one@db.provider.test/shop\nOFFICE=0.0.0.0/0\n")
    prepare(cluster.hosts[0])
    project.run("fleetctl add --now publish")
    project.apply(starts="web mail")
    production, containers = project.run(PRODUCTION), project.containers()
    assert production.count("main\n") == 9 and "shop-web.DATABASE_URL" in production, production

    def preview(command: str, code: int, *said: str) -> str:
        output = project.run(command, code, *said)
        assert project.run(PRODUCTION) == production and project.containers() == containers, command
        return output

    web["image"] = mail["image"] = branch
    preview(f"OFFICE= {PREVIEW}", 1, "the variable OFFICE leaves PublishAllow empty")
    preview(f"{PREVIEW} --dry-run", 0, "service web: the preview has the original's value for DATABASE_URL")
    preview(PREVIEW, 0, "Published http://pr-12.test", "pr-12-shop-web.DATABASE_URL equals shop-web.DATABASE_URL")
    project.run("curl -sm10 http://pr-12-smtp.fleet.internal:8080/", 0, "branch")
    project.write(".env", "DATABASE_URL=postgres://app:s3cret-two@db.provider.test/pr\nOFFICE=0.0.0.0/0\n")
    assert "original" not in preview(f"{PREVIEW} --update-credentials", 0)

    mail["volumes"] = ["/root:/h:ro"]
    preview(PREVIEW, 1, "service mail: it gains access to its machine by /root")
    del mail["volumes"]

    project.file["services"]["api"] = service(branch, command=["sh", "-c", "echo branch >/www/api; exec serve"],
                                              **{"x-fleet": {"Publish": "http://shop.test/api"}})
    preview(PREVIEW, 1, "service api", "the copy would get visitors of shop-web.service", "--force")

    # With the user's word, the preview does get these visitors. So the comparison above could have failed.
    project.run(f"{PREVIEW} --force", 0, "Published http://shop.test/api")
    assert "branch" in project.run(PRODUCTION)
    project.run("fleetctl destroy --purge pr-12/")
    wait_until(lambda: project.run(PRODUCTION), 30, "production to have its URL again", accept=lambda now: now == production)
