# SPDX-License-Identifier: Apache-2.0
"""The tarball, the RPM and the system extension of tools/package, on hosts that have none of fleet's libraries."""

from __future__ import annotations

import re
import shlex
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from fleet import TOP, Cluster, write_service
from lab import BASE_DIR, Host, Lab, wait_until
from packages import PORTABLE_ENV, like_a_server, package_of, portable_package, unpack_tarball
from pages import apply_static_site, example
from test_packages import DAEMONS, apt_install, assert_host_is_watched, bring_packages, cited_documents, files_of_fleet, run
from testing import lab_test
from witness import lives

TOPIC = "packages"
ALONE = True  # Building takes all processors.
LIBRARIES = "gnutls nettle hogweed tasn1 curl jansson raft uv. inih protobuf-c microhttpd yaml".split()
VERDICT = "This host is fit"
SEAL = "find . -type f ! -name SHA256SUMS | xargs sha256sum >SHA256SUMS"


def package(lab: Lab, suffix: str, arch: str = "") -> Path:
    assert lab.build is not None
    return portable_package(lab.build, suffix, arch)


def guide_commands(heading: str) -> str:
    return str(re.findall(rf"^## {heading}\n.*?^```sh\n(.*?)^```", (TOP / "docs/guide/install.md").read_text(), re.S | re.M)[0])


def form_cluster(hosts: Sequence[Host]) -> Cluster:
    cluster = Cluster(hosts[0].lab, hosts=hosts)
    cluster.ctl(hosts[0], "init")
    for host in hosts[1:]:
        cluster.ctl(host, "join", hosts[0].ip, "--token-file=-", input=cluster.ctl(hosts[0], "join-token").stdout)
    cluster.wait_ready()
    return cluster


def wait_for_names(host: Host) -> None:
    wait_until(lambda: run(host, f"getent ahostsv4 {host.name}.machine.fleet.internal", check=False).stdout, 30,
               f"{host.name} to resolve names", accept=lambda found: found.startswith(f"{host.ip} "))


def use_helpers(cluster: Cluster, host: Host) -> None:
    """Starts a unit that needs fleet-lease and fleet-health, and a job that needs fleet-pipe and fleet-job-done."""
    unit = write_service(host, f"on-{host.name}.service",
                         {"MachineID": host.machine_id, "OnDisconnect": "stop", "ExecHealthCheck": "/bin/true"})
    cluster.ctl(host, "start", unit)
    assert "fleet-health" in host.show(Path(unit).name, "ExecStartPost")
    assert cluster.ctl(host, "run", "--pipe", f"--machine={host.name}", "cat", input="echo\n").stdout == "echo\n"
    wait_for_names(host)


@contextmanager
def only_fleet_restarts(cluster: Cluster, host: Host) -> Iterator[None]:
    units = lives(cluster.hosts, "web@*", "on-*")
    assert_host_is_watched(host)
    daemons = {name: host.main_pid(name) for name in ("fleetd.service", "fleet-dns.service", "fleet-host.service")}
    yield
    assert all(host.main_pid(name) not in (0, old) for name, old in daemons.items()), daemons
    cluster.wait_ready()
    assert_host_is_watched(host)
    assert units and lives(cluster.hosts, "web@*", "on-*") == units


def assert_removed(host: Host, before: set[str]) -> None:
    left = {path for path in files_of_fleet(host) - before if not path.startswith(("/etc/fleet/", "/var/lib/fleet"))}
    assert not left, left
    assert (host.data_dir / "member").exists() and "fleet" not in host.read("/etc/nsswitch.conf")
    assert run(host, DAEMONS, check=False).stdout == ""
    assert run(host, "systemctl list-units --state=active,failed --no-legend 'fleet*'").stdout == ""


def refusal(host: Host, command: str) -> str:
    result = run(host, command, check=False)
    assert result.returncode == 1, result
    return result.stderr.splitlines()[-1]


@lab_test(tier="long", hosts=4, systems={1: "bookworm", 2: "trixie", 3: "testing"}, deadline_s=3000)
def test_tarballs_and_a_debian_package_form_a_cluster(lab: Lab) -> None:
    *minimal, debian = lab.hosts
    before = {host: files_of_fleet(host) for host in minimal}
    for host in minimal:
        run(host, "cd /usr/lib/*-linux-gnu && rm -f " + " ".join(f"lib{name}*" for name in LIBRARIES))  # apt has brought some.
        like_a_server(host)
        unpack_tarball(host)
        assert VERDICT in run(host, "fleet/install.sh").stdout
    cluster = form_cluster(minimal)
    assert lab.build is not None
    bring_packages(debian, package_of(lab.build).parent)
    apt_install(debian, "./fleetd_*.deb")
    cluster.ctl(debian, "join", minimal[0].ip, "--token-file=-", input=cluster.ctl(minimal[0], "join-token").stdout)
    cluster.hosts.append(debian)
    cluster.wait_ready()
    apply_static_site(cluster)
    for host in lab.hosts:
        use_helpers(cluster, host)

    unpack_tarball(debian)
    assert "another installation" in refusal(debian, "fleet/install.sh")
    with only_fleet_restarts(cluster, debian):
        assert VERDICT in run(debian, "dpkg -i fleetd_*.deb").stdout
    for host in minimal:
        run(host, f"cd fleet && echo 99.0.0 >VERSION && for file in bin/* libexec/*; do echo >>$file; done && {SEAL}")
        with only_fleet_restarts(cluster, host):
            assert "installed fleet 99.0.0 over" in run(host, "fleet/install.sh").stdout

    minimal[2].power_cut()
    minimal[2].boot()
    like_a_server(minimal[2])
    cluster.wait_ready()
    wait_for_names(minimal[2])
    for host in minimal:
        units = lives([host], "web@*")
        assert "remove-machine" in run(host, "rm -r fleet && /usr/local/lib/fleet/install.sh remove").stderr
        assert units.items() <= lives([host], "web@*").items()
        assert_removed(host, before[host])
        assert run(host, "find /usr/local -type f").stdout == ""
    run(debian, "dpkg --remove fleetd")
    assert "fleet" not in debian.read("/etc/nsswitch.conf") + run(debian, DAEMONS, check=False).stdout


@lab_test(tier="long", hosts=1, systems={1: "trixie"}, deadline_s=3000)
def test_installer_respects_the_host(lab: Lab) -> None:
    [host] = lab.hosts
    like_a_server(host)
    unpack_tarball(host)
    before = files_of_fleet(host)
    for reason, preparation in {
        "damaged": "cp -a fleet /tmp/a && cd /tmp && mv a fleet && truncate -s 99 fleet/bin/fleetctl",
        "take the tarball for": f"cd /tmp/fleet && truncate -s 99 bin/fleetd && {SEAL} && cd ..",
        "libmnl.so.0 => not found": "mount -t overlay -o lowerdir=/tmp/hide:$(echo /usr/lib/*-linux-gnu) x /usr/lib/*-linux-gnu",
        "read-only": "mount -t tmpfs -o ro x /usr/local",
        "nothing was changed": "mount -t tmpfs -o size=64k x /usr/local/share",
    }.items():
        run(host, "rm -rf /tmp/hide && mkdir /tmp/hide && ln -s absent /tmp/hide/libmnl.so.0")
        assert reason in refusal(host, f"unshare --mount sh -c '{preparation} && fleet/install.sh'")
        assert run(host, "find /etc /usr/local -name '*.fleet~'").stdout == "" and host.main_pid("fleetd") == 0
    assert not [path for path in files_of_fleet(host) - before if not (host.root / path[1:]).is_dir()]

    # A download of a user with a strict umask, a mask, a host with authselect's link, and a start that fails at first.
    run(host, "chown -R nobody fleet && chmod -R go= fleet && chmod a=rw fleet/bin/* && systemctl mask fleet-resolver.path")
    run(host, "mv /etc/nsswitch.conf /etc/generated && ln -s generated /etc/nsswitch.conf")
    host.write("/run/systemd/system/fleetd.service.d/fail.conf",
               "[Service]\nExecStartPre=grep -q own=yes /etc/fleet/fleet.conf\n")
    assert "run install.sh again" in refusal(host, "umask 077; fleet/install.sh")
    host.write("/etc/fleet/fleet.conf", "metadata = own=yes\n")
    said = run(host, "fleet/install.sh").stdout
    assert VERDICT in said and 'before "dns"' in said and (host.root / "etc/nsswitch.conf").is_symlink(), said
    assert run(host, "find /usr/local -path '*fleet*' -type f,d ! '(' -user root -perm -o+r ! -perm /go+w ')'").stdout == ""
    assert run(host, "find /usr/local -type f -perm /ug+s").stdout == ""
    assert run(host, "getent group fleet").stdout.endswith(":\n")
    for script in ("libexec/fleet-setup", "lib/fleet/install.sh"):
        assert "needs root" in refusal(host, f"runuser -u nobody /usr/local/{script} remove")
    assert "another install.sh" in refusal(host, "flock /run/fleet-install.lock fleet/install.sh")
    assert "can only remove" in refusal(host, "/usr/local/lib/fleet/install.sh")
    assert host.show("fleet-resolver.path", "LoadState") == "masked"
    cluster = form_cluster([host])
    cluster.ctl(host, "start", write_service(host, "on-one.service"))
    daemon, units = host.main_pid("fleetd"), lives([host], "on-*")
    assert "no file has changed" in run(host, "fleet/install.sh").stdout and host.main_pid("fleetd") == daemon

    # An upgrade keeps edits, starts nothing that was stopped, and removes the files that it no longer has.
    run(host, "systemctl disable --now fleet-dns && echo '# mine' >>/etc/systemd/system/fleetd.slice")
    run(host, f"cd fleet && rm share/man/man1/* && echo '# new' | tee -a etc/fleet/* lib/systemd/system/fleetd.s* && {SEAL}")
    assert "kept your /etc/systemd/system/fleetd.slice" in run(host, "fleet/install.sh").stdout
    assert "# new" in host.read("/etc/systemd/system/fleetd.service") and not host.is_active("fleet-dns")
    assert not (host.root / "usr/local/share/man/man1/fleetctl.1").exists()

    # After a removal, the next installation finds its cluster and its units.
    run(host, "fleet/install.sh remove && fleet/install.sh remove && fleet/install.sh")
    cluster.wait_active("on-one.service")
    assert lives([host], "on-*") == units and cluster.machines(host)[0].metadata == "own=yes"


@lab_test(tier="long", hosts=1, systems={1: "trixie"}, deadline_s=3000)
def test_interrupted_installer(lab: Lab) -> None:
    [host] = lab.hosts
    like_a_server(host)
    before = files_of_fleet(host)
    tarball = package(lab, ".tar.gz")
    run(host, "mount -t tmpfs -o noexec x /tmp")
    for path in (tarball, Path(f"{tarball}.sha256")):
        host.install(path, f"/root/my downloads/{path.name}", 0o644)

    def killed_at(program: str, argument: str, command: str) -> None:
        host.write("/root/killer", f'#!/bin/sh\ncase "$*" in *{argument}*) kill -KILL 0; esac\nexec /root/real "$@"\n', 0o755)
        host.write("/root/script", f"cp /usr/bin/{program} real\nmount --bind killer /usr/bin/{program}\n{command}")
        assert run(host, "unshare --mount setsid sh -e script; echo $?").stdout.endswith("137\n")

    def rebuild() -> None:
        run(host, f"cd /tmp/my*/*/ && for file in bin/* libexec/*; do echo >>$file; done && {SEAL}")

    def finish() -> None:
        with only_fleet_restarts(cluster, host):
            assert VERDICT in run(host, install).stdout
        run(host, f"cmp /tmp/my*/*/bin/fleetd /proc/{host.main_pid('fleetd')}/exe")

    install = "sh /tmp/my*/*/install.sh"
    killed_at("timeout", "check-host", f"mv my* /tmp\ncd /tmp/my*\n{guide_commands('The tarball')}")
    cluster = form_cluster([host])
    use_helpers(cluster, host)
    rebuild()
    finish()
    for program in ("install", "mv"):
        rebuild()
        killed_at(program, "fleet-lease", install)
        finish()
    rebuild()
    killed_at("install", "fleet-lease", install)
    remove = "/usr/local/lib/fleet/install.sh remove"
    killed_at("rm", "fleetctl.1", remove)
    run(host, remove)
    assert_removed(host, before)


@lab_test(tier="long", hosts=1, deadline_s=3000)
def test_tarball_and_debian_package_replace_each_other(lab: Lab) -> None:
    [host] = lab.hosts
    assert lab.build is not None
    bring_packages(host, package_of(lab.build).parent)
    unpack_tarball(host)
    run(host, "dpkg -i fleetd_*.deb && echo 'metadata = own=yes' >/etc/fleet/fleet.conf")
    cluster = form_cluster([host])
    cluster.ctl(host, "start", write_service(host, "on-all.service", {"Global": "yes", "ExecHealthCheck": "/bin/true"}))
    conffiles = run(host, "dpkg-deb --info fleetd_*.deb conffiles").stdout.split()
    checksums = host.run(["sha256sum", *conffiles]).stdout

    def change(commands: str) -> None:
        units = lives([host], "on-*")
        output = run(host, commands).stdout
        assert VERDICT in output, output
        assert host.run(["sha256sum", *conffiles]).stdout == checksums
        assert host.show("fleetd", "UnitFileState") == "enabled" and "own=yes" in host.read("/etc/fleet/fleet.conf")
        wait_for_names(host)
        assert_host_is_watched(host)
        run(host, "fleetctl run --wait true")
        assert units and lives([host], "on-*") == units
        host.systemctl("restart", "on-all.service")  # Its health checker has another path now.

    back = "fleet/install.sh remove && dpkg -i --force-confold fleetd_*.deb"
    change("dpkg --remove fleetd && fleet/install.sh")
    assert "would hide this package" in run(host, "dpkg -i fleetd_*.deb", check=False).stderr
    change(back)
    change("dpkg --remove fleetd && fleet/install.sh && dpkg --purge fleetd")
    change(back)

    # The purge of an older package knows no other format.
    run(host, "dpkg --remove fleetd && sed -i '/^Package: fleetd$/,/^$/s/^Version: .*/Version: 2.11.0/' /var/lib/dpkg/status")
    assert "delete /var/lib/dpkg/info/fleetd.postrm" in run(host, "fleet/install.sh", check=False).stderr
    change("rm /var/lib/dpkg/info/fleetd.postrm && fleet/install.sh && dpkg --purge fleetd")


@lab_test(tier="long", hosts=1, systems={1: "server"}, deadline_s=3000)
def test_rpm(lab: Lab) -> None:
    [host] = lab.hosts
    like_a_server(host)
    before = files_of_fleet(host)
    host.install(package(lab, ".rpm"), "/root/new.rpm", 0o644)
    assert "rsync" in run(host, "rpm -qp --recommends new.rpm").stdout
    assert VERDICT in run(host, "rpm --install --nodeps new.rpm").stdout  # rpm does not know Debian's packages.
    host.run(["ls", "-d", *cited_documents()])
    run(host, "rpm --verify --nodeps fleetd && echo 'metadata = own=yes' >/etc/fleet/fleet.conf")
    cluster = form_cluster([host])
    use_helpers(cluster, host)

    # Only another version makes rpm run the old package's scripts, too.
    host.install(TOP / "tools/packaging/fleetd.spec", "/root/fleetd.spec", 0o644)
    run(host, "mkdir tree && rpm2archive - <new.rpm | tar -C tree -xz")
    run(host, "rpm -ql fleetd | sed 's,^/etc/.*conf$,%config(noreplace) &,' >files && TREE=/root/tree "
        "rpmbuild -bb -D 'fleet_version 99' -D 'fleet_files /root/files' -D '_binary_payload w0.ufdio' fleetd.spec")
    with only_fleet_restarts(cluster, host):
        assert VERDICT in run(host, "rpm --upgrade --nodeps rpmbuild/RPMS/*/fleetd-99*").stdout
    assert host.show("fleetd", "UnitFileState") == "enabled" and cluster.machines(host)[0].metadata == "own=yes"
    run(host, "rpm --erase fleetd")
    assert_removed(host, before)


@lab_test(tier="long", hosts=1, systems={1: "trixie"}, deadline_s=3000)
def test_system_extension(lab: Lab) -> None:
    """A lab host has no loop devices, so it gets the image's files as a directory. test_vms_selinux.py mounts the image."""
    [host] = lab.hosts
    like_a_server(host)
    before = files_of_fleet(host) | {"/etc/ufw/applications.d/fleet", "/etc/needrestart/conf.d/fleet.conf"}
    subprocess.run(["unsquashfs", "-q", "-n", "-d", host.dir / "containers/image", package(lab, ".raw")], check=True)
    assert run(host, "cd /var/lib/containers/image && echo */*").stdout == "usr/bin usr/lib usr/libexec usr/share\n"
    run(host, "mkdir /etc/extensions && ln -s /var/lib/containers/image /etc/extensions/fleet")
    host.write("/etc/systemd/system/systemd-sysext.service.d/lab.conf", "[Service]\nExecStartPre=mount --make-rshared /\n")
    run(host, "mount --bind -o ro /usr /usr && systemctl unmask systemd-sysext && systemctl enable --now systemd-sysext")
    wait_until(lambda: VERDICT in host.journal("fleet-setup.service"), 60, "the setup")
    assert "Read-only" in refusal(host, "touch /usr/local/file")
    cluster = form_cluster([host])
    use_helpers(cluster, host)
    with only_fleet_restarts(cluster, host):
        run(host, "systemd-sysext refresh && /usr/libexec/fleet-setup upgrade")
    run(host, "mkdir /etc/ld.so.cache~")  # ldconfig fails, as on a full disk.
    host.power_cut()
    host.boot()
    like_a_server(host)
    wait_until(lambda: host.is_active("on-node1.service") and host.is_active("fleet-setup.service"), 60, "the unit after a boot")
    wait_for_names(host)
    assert "despite the error" in host.journal("fleet-setup.service")
    run(host, "rmdir /etc/ld.so.cache~")
    run(host, "/usr/libexec/fleet-setup remove && rm /etc/extensions/fleet && systemd-sysext refresh")
    run(host, "systemctl stop fleet-setup && rm -r /var/lib/containers/image")
    assert_removed(host, before)


@lab_test(tier="long", hosts=2, spare=1, systems={2: "testing"}, conf={"api_listen": "0.0.0.0:49153"}, deadline_s=3000)
def test_fleetctl_alone(cluster: Cluster) -> None:
    member, laptop = cluster.lab.hosts
    unpack_tarball(laptop)
    run(laptop, "mv fleet/bin/fleetctl /tmp/ && rm -r fleet")
    pem = run(member, "fleetctl client-cert laptop --role=operator >&2 && cat laptop.pem").stdout
    laptop.write("/tmp/client.pem", pem)
    command = f"runuser -u nobody -- /tmp/fleetctl --endpoint=https://{member.ip}:49153 --cert-file=/tmp/client.pem list-machines"
    assert member.ip in run(laptop, command).stdout

    # Without an authority of its own, it trusts the system's store, wherever that is.
    own, begin, authority = pem.rpartition("-----BEGIN CERTIFICATE")
    laptop.write("/tmp/client.pem", own)
    assert run(laptop, command, check=False).returncode != 0
    for store in ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
                  "/etc/ssl/ca-bundle.pem"):
        laptop.write(store, begin + authority)
        assert member.ip in run(laptop, f"{command} && rm {store}").stdout


@lab_test(tier="long", hosts=1, deadline_s=3000)
def test_contents_and_needs(lab: Lab) -> None:
    [host] = lab.hosts
    tarball = package(lab, ".tar.gz")
    subprocess.run(["sha256sum", "--quiet", "--check", f"{tarball.name}.sha256"], cwd=tarball.parent, check=True)
    unpack_tarball(host)
    listed = re.findall(r"^(\S+) +\d\S+ +\S", host.read("/root/fleet/LIBRARIES"), re.MULTILINE)
    assert {"gnutls28", "curl", "raft", "libyaml", "libzstd"} <= set(listed)
    assert all("opyright" in host.read(f"/root/fleet/licenses/{name}") for name in listed)
    if re.search(r"\baes\b", Path("/proc/cpuinfo").read_text()):
        assert "AES" in run(host, "GNUTLS_DEBUG_LEVEL=2 fleet/bin/fleetd --version 2>&1 | grep 'was detected'").stdout

    host.install(TOP / "tools/packaging/check-needs", "/root/check-needs")
    for call, options, need in (("arc4random", "", "GLIBC_2.36"), ("json_null", "-ljansson", "libjansson")):
        host.write("/root/new.c", f"int {call}(void);\nint main(void) {{ return {call}(); }}\n")
        result = run(host, f"gcc new.c {options} && ./check-needs a.out", check=False)
        assert result.returncode == 1 and f"a.out needs {need}" in result.stderr, result


@lab_test(tier="long", hosts=1, deadline_s=3600)
def test_arm64_programs_run_under_qemu(lab: Lab) -> None:
    script = """cd /tmp && tar xz && cd fleet-*-arm64 || exit
        for program in bin/* libexec/*; do
            [ "$(head -c 2 $program)" = '#!' ] || { timeout 20 qemu-aarch64 $program --version 2>&1; echo "$program: status $?"; }
        done"""
    said = subprocess.run([TOP / "tests/lab/release.py", "--arch=arm64", "bookworm", "unshare", "--net", "sh", "-c", script],
                          input=package(lab, ".tar.gz", "arm64").read_bytes(), check=True, stdout=subprocess.PIPE).stdout.decode()
    statuses = dict(re.findall(r"^(\S+): status (\d+)$", said, re.MULTILINE))
    assert statuses["bin/fleetd"] == statuses["bin/fleetctl"] == "0", said
    # The helpers refuse the option, or run until the timeout.
    assert len(statuses) > 8 and set(statuses.values()) <= {"0", "1", "2", "124"} and "not found" not in said, said


@lab_test(tier="long", hosts=1, deadline_s=3600)
def test_two_builds_have_the_same_bytes(lab: Lab) -> None:
    """The second one compiles the libraries, too, in another directory and with another umask."""
    first = [package(lab, suffix) for suffix in (".tar.gz", ".rpm", ".raw")]
    command = shlex.split(example("install.md", "tools/package"), comments=True)
    with tempfile.TemporaryDirectory(dir=BASE_DIR) as directory:
        subprocess.run([*command, directory], cwd=TOP, check=True, stdout=subprocess.DEVNULL,
                       umask=0o077, env={**PORTABLE_ENV, "XDG_CACHE_HOME": directory, "TZ": "Asia/Tokyo"})
        for path in first:
            assert path.read_bytes() == Path(directory, path.name).read_bytes(), path.name
