# SPDX-License-Identifier: Apache-2.0
"""Rented servers and a laptop, for fleetctl setup.

The last host of the lab is the laptop, and also serves the servers' packages. Its user has only fleet's unpacked tarball and
an ssh key. The other hosts have a system "rented-RELEASE" of systems.py, with Debian's sshd.
"""

from __future__ import annotations

import os
import subprocess
import tempfile
import uuid
from collections.abc import Sequence
from pathlib import Path

import release
from containers import SHARE_MOUNTS
from fleet import TOP
from lab import Host, Lab, wait_until
from packages import like_a_server, portable_package

HOME = "/home/alice"
SEAL = "find . -type f ! -name SHA256SUMS -printf '%P\\n' | sort | xargs sha256sum >SHA256SUMS"
BASE_PACKAGES = ["nftables", "rsync"]
PODMAN = ["podman", "ca-certificates", "aardvark-dns", "catatonit"]
# The layout of tools/package, from an ordinary build in seconds. make rebuilds no program, even on another release.
QUICK_TARBALL = f"""
programs=$(find . -ignore_readdir_race -type f -executable -printf '-o %P ')
make -s -o Makefile $programs install-exec-am install-data-am DESTDIR="$1" >/dev/null
top=$(sed -n 's/^abs_top_srcdir = //p' Makefile)
tree=$1/usr/local
cp "$top/tools/packaging/install.sh" "$tree"
cp -r "$top/README.md" "$top/docs" "$tree/share/doc/fleet"
cd "$tree"
mv sbin/* bin && rmdir sbin
mv "$1/etc" .
mkdir -p lib/fleet && mv lib/libnss_fleet* lib/fleet
sed -i s,/usr/local/sbin/,/usr/bin/, lib/systemd/system/fleetd.service
bin/fleetctl version | cut -d ' ' -f 3 >VERSION
{SEAL}
tar -I 'gzip -1' -C .. -cf "$2" local
"""


def rented(suite: str, count: int) -> dict[int, str]:
    """For systems= of a test."""
    return {number: f"rented-{suite}" for number in range(1, count + 1)}


def give_tarball(lab: Lab, directory: str = "fleet", source: Path | None = None) -> None:
    """Unpacks it in the user's home. 'source' is a tarball or another build. FLEET_LAB_PORTABLE names a directory with a real
    tarball of the lab's build."""
    assert lab.build is not None
    with tempfile.TemporaryDirectory() as work:
        tarball = Path(work, "fleet.tar.gz")
        if source is not None and source.is_file():
            tarball = source
        elif source is None and "FLEET_LAB_PORTABLE" in os.environ:
            tarball = portable_package(lab.build, ".tar.gz")
        else:
            subprocess.run(["sh", "-ec", QUICK_TARBALL, "sh", work, tarball], cwd=source or lab.build, check=True)
        lab.hosts[-1].install(tarball, f"{HOME}/{directory}.tar.gz", 0o644)
    laptop(lab, f"rm -rf {directory}; mkdir {directory}; tar -xf {directory}.tar.gz --strip-components=1 -C {directory}")


def as_user(script: str) -> list[str]:
    return ["setpriv", "--reuid=alice", "--regid=alice", "--clear-groups", "env", "-C", HOME, f"HOME={HOME}",
            f"PATH={HOME}/fleet/bin:/usr/bin:/bin", "sh", "-ec", script]


def laptop(lab: Lab, script: str, status: int = 0) -> str:
    """Runs the user's commands, and returns their output and errors."""
    result = lab.hosts[-1].run(as_user(f"exec 2>&1; {script}"), check=False, timeout=900)
    assert result.returncode == status, f"{script}: exit status {result.returncode}\n{result.stdout}"
    return result.stdout


def serve_packages(lab: Lab, suite: str, packages: Sequence[str]) -> None:
    program = "import sys, lab, debs; print(*debs.download_for(sys.stdin.read(), *sys.argv[1:]))"
    on_release = [] if suite == release.own_release() else [f"{TOP}/tests/lab/release.py", suite]
    files = subprocess.check_output([*on_release, "python3", "-Bc", program, *packages], cwd=TOP / "tests/lab", text=True,
                                    input=lab.hosts[0].read("/var/lib/dpkg/status"))
    host = lab.hosts[-1]
    for file in map(Path, files.split()):
        host.install(file, f"/srv/debs/{file.name.replace('%', '_')}", 0o644)
    host.run(["sh", "-ec", "cd /srv/debs; dpkg-scanpackages -m . >Packages"], timeout=300)
    host.write("/etc/systemd/system/debs.service", "[Service]\nExecStart=/usr/bin/python3 -m http.server -d /srv/debs 3142\n"
               "[Install]\nWantedBy=multi-user.target\n")
    host.systemctl("enable", "--now", "debs.service")
    wait_until(lambda: host.run(["ss", "-Hltn", "sport = :3142"]).stdout, 60, "the repository")


def create_user(lab: Lab, known_hosts: str) -> str:
    """Returns the public key of the laptop's user."""
    own = lab.hosts[-1]
    own.run(["useradd", "--create-home", "--user-group", "alice"])
    key = laptop(lab, "mkdir .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/id_ed25519.pub")
    own.write(f"{HOME}/.ssh/config", "KexAlgorithms curve25519-sha256\n")  # The default takes far more processor time.
    own.write(f"{HOME}/.ssh/known_hosts", known_hosts)
    return key


def rent(lab: Lab, suite: str, packages: Sequence[str] = ()) -> None:
    """The user may log in as root, and as admin, who has sudo. The repository has setup's packages, and these."""
    *servers, own = lab.hosts
    key = create_user(lab, "* " + servers[0].read("/etc/ssh/ssh_host_ed25519_key.pub"))
    serve_packages(lab, suite, [*BASE_PACKAGES, *PODMAN, *packages])
    for host in servers:
        like_a_server(host)
        host.run(["sh", "-ec", "useradd -m admin; rm -f /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/99mmdebstrap"])
        host.write("/etc/apt/sources.list", f"deb [trusted=yes] http://{own.ip}:3142/ ./\n")
        host.write("/etc/dpkg/dpkg.cfg.d/lab", "force-unsafe-io\n")
        host.write("/etc/sudoers.d/admin", "admin ALL=(ALL) NOPASSWD: ALL\n", 0o440)
        host.write("/etc/containers/containers.conf.d/lab.conf", "[containers]\npids_limit = 0\n")
        host.write("/etc/systemd/system/share-mounts.service", SHARE_MOUNTS)
        for home in ("/root", "/home/admin"):
            host.write(f"{home}/.ssh/authorized_keys", key)
        for library in Path("/usr/lib").glob("*/libraft.so.?"):  # For the ordinary build: the releases' versions differ.
            host.install(library, str(library))
        host.systemctl("enable", "--now", "share-mounts.service", "ssh.service", timeout=120)
    give_tarball(lab)


def move_behind_jump_host(lab: Lab) -> None:
    """The sshd of node2 gets port 2222, and that of node3 admits only node2."""
    for host, line in ((lab.node2, "Port 2222"), (lab.node3, f"AllowUsers *@{lab.node2.ip} *@{lab.node2.ip6}")):
        host.write("/etc/ssh/sshd_config.d/lab.conf", f"{line}\n")
        host.systemctl("restart", "ssh")
    lab.node4.run(["sh", "-c", f"printf 'Host node3\\nProxyJump root@node2:2222\\n' >>{HOME}/.ssh/config"])


def apt_install(host: Host, *packages: str) -> None:
    host.run(["sh", "-ec", 'apt-get update; DEBIAN_FRONTEND=noninteractive apt-get -y install "$@"', "sh", *packages],
             timeout=900)


def rebuild(host: Host) -> None:
    """The host loses fleet, its data and its machine ID. It keeps the distribution's packages and its host key."""
    host.cut()
    host.run(["sh", "-ec", "[ ! -e /usr/local/lib/fleet ] || /usr/local/lib/fleet/install.sh remove; "
              "rm -rf /var/lib/fleet/* /var/lib/fleet-* /etc/fleet/*"], timeout=120)
    host.power_cut()
    host.machine_id = uuid.uuid4().hex
    host.write("/etc/machine-id", f"{host.machine_id}\n")
    host.boot()
    host.mend()
    like_a_server(host)


def wait_for_loss(member: Host) -> None:
    wait_until(lambda: member.run(["fleetctl", "list-members", "--fields=state"], check=False).stdout, 120, "a lost machine",
               accept=lambda text: "lost" in text.splitlines())
