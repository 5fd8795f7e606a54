# SPDX-License-Identifier: Apache-2.0
"""The add-on backup with a real S3 server, which is on the last host."""

from __future__ import annotations

from fleet import Cluster
from lab import wait_until
from pages import example, run_script
from s3 import S3
from test_backup_addon import tool, wait_whole, write_wiki
from test_postgres import Database
from testing import lab_test

TOPIC = "streams"


@lab_test(tier="long", hosts=2, spare=1, deadline_s=900)
def test_files_return_after_a_new_password(cluster: Cluster) -> None:
    [host] = cluster.hosts
    host.run(["mount", "--make-rshared", "/"])
    S3(cluster.lab.hosts[-1]).add_backup(cluster)
    write_wiki(host)
    cluster.ctl(host, "apply", "/root/wiki")
    wait_until(lambda: len(list(host.root.glob("var/lib/private/wiki/1*"))) > 5, 30, "some rows")
    host.write("/var/lib/private/wiki/page", "saved")
    assert "wiki.service is saved" in tool(cluster, "save-now").stdout

    host.write("/root/new-password.txt", "another-long-one\n")
    run_script(host, example("security.md", "restic key passwd"))
    cluster.ctl(host, "start", "backup-prune", timeout=300)
    host.write("/var/lib/private/wiki/page", "spoilt")
    cluster.ctl(host, "restore", "--replace", "wiki/", timeout=300)
    assert host.read("/var/lib/private/wiki/page") == "saved"
    wait_whole(host, "wiki.service")


@lab_test(tier="long", topic="survive", hosts=4, spare=1, deadline_s=1200)
def test_a_dropped_table_returns(cluster: Cluster) -> None:
    server = S3(cluster.lab.hosts[-1])
    database = Database.set_up(cluster)
    server.add_backup(cluster)
    database.sql("CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id")
    tool(cluster, "save-now")
    database.sql("DROP TABLE orders")
    database.shell("fleetctl restore --replace --database=shop")
    assert database.sql("SELECT sum(id) FROM orders") == "500500"
