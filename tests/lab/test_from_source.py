# SPDX-License-Identifier: Apache-2.0
"""Installation from source, outside the checkout: from the tarball of "make dist", and from a clone of the last commit. The hosts
run the commands of docs/guide/install.md, and then apply a site."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tarfile
import tempfile
from concurrent.futures import ThreadPoolExecutor

from fleet import TOP, Cluster
from lab import Host, Lab
from packages import like_a_server
from pages import apply_static_site, commands_by_hand
from testing import Unavoidable, lab_test

TOPIC = "packages"
ALONE = True  # Building takes all processors.
ONLY_FOR_GIT = {".gitattributes", ".gitignore", "m4/.gitkeep"}
GIT = ["git", "-c", f"safe.directory={TOP}", "-C", str(TOP)]


def shell(host: Host, directory: str, script: str) -> None:
    """Without optimization, the build takes a third of the time."""
    host.run(["env", "-C", directory, "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", "CFLAGS=-O0",
              f"MAKEFLAGS=-s -j{os.cpu_count()}", "sh", "-ec", script], timeout=2400)


def install(host: Host, needless: str) -> None:
    """Runs the guide's commands, without those in 'needless'."""
    guide = (TOP / "docs/guide/install.md").read_text()
    [block] = re.findall(r"^## From source\n.*?^```sh\n(.*?)^```", guide, re.DOTALL | re.MULTILINE)
    like_a_server(host)
    for line in block.splitlines():
        shell(host, "/root/source", line.replace(needless, ""))
    shell(host, "/", "ldconfig; echo 'hosts: files fleet [!UNAVAIL=return] dns' >/etc/nsswitch.conf")


@lab_test(tier="long", hosts=3, deadline_s=3600)
def test_from_a_tarball_and_from_a_clone(lab: Lab) -> None:
    if not (TOP / ".git").exists():
        raise Unavoidable("this is no git checkout")
    assert lab.build is not None
    one, two, three = lab.hosts
    subprocess.run(["make", "-s", "-C", lab.build, "dist", "XZ_OPT=-0"], check=True, stdout=subprocess.DEVNULL)
    tarball = max(lab.build.glob("fleet-*.tar.xz"), key=os.path.getmtime)
    with tarfile.open(tarball) as archive:
        packed = {name.partition("/")[2] for name in archive.getnames()}
    tracked = set(subprocess.run([*GIT, "ls-files", "-z"], check=True, text=True, capture_output=True).stdout.split("\0")[:-1])
    assert tracked <= packed | ONLY_FOR_GIT, f"the tarball lacks: {sorted(tracked - packed - ONLY_FOR_GIT)}"

    one.install(tarball, "/root/fleet.tar.xz", 0o644)
    tarball.unlink()
    shell(one, "/root", "mkdir source && tar -xf fleet.tar.xz -C source --strip-components=1")
    with tempfile.TemporaryDirectory() as folder:  # git would resolve the link two.root, and write into this machine's /root.
        subprocess.run([*GIT, "clone", "--quiet", "--bare", "--depth=1", f"file://{TOP}", folder], check=True)
        shutil.copytree(folder, two.root / "root/fleet.git")
    shell(two, "/root", "git clone --quiet file:///root/fleet.git source")
    with ThreadPoolExecutor() as pool:
        list(pool.map(install, (one, two), ("./bootstrap && ", "")))
    # The third host gets a tree that is built already.
    subprocess.run(["cp", "-a", one.root / "root/source", three.root / "root/source"], check=True)
    install(three, "./bootstrap && ./configure && make && ")
    for host in lab.hosts:
        host.run(["rm", "-r", "/root/source"])

    founds, makes_token, joins, _ = commands_by_hand()
    shell(one, "/root", f"{founds}\n{makes_token}")
    for host in (two, three):
        host.write("/root/token", one.read("/root/token"), 0o600)
        shell(host, "/root", joins.replace("FIRST-HOST", one.name))
    apply_static_site(Cluster(lab))
    for name in ("web@.service", "html/index.html"):
        two.write(f"/root/site/{name}", one.read(f"/root/site/{name}"))
    assert "is unchanged" in Cluster(lab).ctl(two, "apply", "/root/site/").stdout
    for host in (one, two):
        assert host.read("/usr/local/share/fleet/openapi.json").startswith("{")
        host.run(["test", "-x", "/usr/local/share/doc/fleet/examples/ansible/inventory.py"])
