# SPDX-License-Identifier: Apache-2.0
"""A move looks at its hosts before it leaves or deletes data, and ends with a unit that runs."""

from __future__ import annotations

from containers import Image, give_podman, podman
from fleet import Cluster
from lab import Host, wait_until
from test_moves import DB, ctl, get, leftovers, let_tasks_be_held, sh, write
from testing import lab_test

TOPIC = "streams"
CLEAN = ("clean", "--what=moved", DB)
PROGRAM = "#!/bin/sh\necho row >>/var/lib/db/rows\nexec sleep inf\n"
UNIT = ("[Service]", "ExecStart=/usr/local/bin/db", "StateDirectory=db")
MAPS = """import ctypes, os, time
fd = os.open("/var/lib/db/rows", os.O_RDWR)
ctypes.CDLL(None).mmap(None, ctypes.c_size_t(1), 3, 1, fd, ctypes.c_long(0))
os.close(fd)
time.sleep(999)"""


def start_db(cluster: Cluster, *lines: str, watch_s: int = 0) -> tuple[Host, Host]:
    """Returns its home, and another host."""
    for host in cluster.hosts:
        host.write("/usr/local/bin/db", PROGRAM, 0o755)
    ctl(cluster, "start", write(cluster, DB, *UNIT, *lines, "[X-Fleet]", f"UpdateWatchSec={watch_s}"))
    wait_until(lambda: get(cluster, "homes")[0].get("directories"), 30, "the home to know its directories")
    [home] = cluster.wait_active(DB)
    return home, cluster.others_of(home)[0]


def start_other(host: Host, *arguments: str) -> None:
    host.run(["systemd-run", "--unit=other", "--collect", "--service-type=exec", *arguments])


def old_copy(host: Host) -> str:
    [path] = host.root.glob("var/lib/.fleet-move-*-db/old")
    return f"/{path.relative_to(host.root)}"


@lab_test(tier="long", hosts=2, deadline_s=200)
def test_clean_keeps_the_only_copy(cluster: Cluster) -> None:
    source, target = start_db(cluster, "StateDirectory=spool", "StateDirectoryMode=0700", "User=nobody")
    ctl(cluster, "move", DB)
    ctl(cluster, "stop", DB)
    sh(target, "mv /var/lib/db /var/lib/lost")
    print(ctl(cluster, *CLEAN, status=1, says=f"{target.name} lacks /var/lib/db"))
    sh(target, "install -d -m 700 -o nobody /var/lib/db")
    print(ctl(cluster, *CLEAN, status=1, says="may be the only one"))
    assert source.read(f"{old_copy(source)}/rows") == "row\n"
    sh(target, "mv -T /var/lib/lost /var/lib/db")
    ctl(cluster, *CLEAN, says="deleted the old copy")  # The spool has been empty on both hosts.

    ctl(cluster, "move", DB)
    sh(source, "rm -r /var/lib/db")
    ctl(cluster, *CLEAN, status=1, says="--force")
    ctl(cluster, *CLEAN, "--force", says="deleted the old copy")
    assert not leftovers(cluster)
