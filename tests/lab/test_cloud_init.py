# SPDX-License-Identifier: Apache-2.0
"""examples/cloud-init: cloud-init checks the user data, and the test does on a host what it says. cloud-init is only unpacked on
that host, and none of its boot stages runs."""

from __future__ import annotations

import json
import re
import subprocess
import tempfile
from pathlib import Path

from fleet import TOP, Cluster
from lab import Host, wait_until
from packages import hold_dpkg_lock, like_a_server, package_of, portable_package
from pages import example, run_script
from testing import NotHere, lab_test

TOPIC = "automation"
USER_DATA = (TOP / "examples/cloud-init/user-data.yaml").read_text()
UNPACKED = "/root/cloud-init"
PYTHON = ["env", f"PYTHONPATH={UNPACKED}/usr/lib/python3/dist-packages", "/usr/bin/python3"]


def unpack_cloud_init(host: Host) -> None:
    plan = subprocess.run(["apt-get", "--simulate", "--no-install-recommends", "install", "cloud-init"],
                          capture_output=True, text=True)
    packages = ["cloud-init", *re.findall(r"^Inst (python3-\S+)", plan.stdout, re.MULTILINE)]
    with tempfile.TemporaryDirectory() as folder:
        result = subprocess.run(["apt-get", "-qq", "download", *packages], cwd=folder, capture_output=True, text=True,
                                timeout=300)
        if result.returncode != 0:
            raise NotHere(f"apt cannot get cloud-init: {result.stderr.strip()}")
        for package in Path(folder).iterdir():
            host.install(package, "/root/unpack.deb", 0o644)
            host.run(["dpkg-deb", "-x", "/root/unpack.deb", UNPACKED])


def is_valid(host: Host, text: str) -> bool:
    host.write("/root/user-data", text)
    result = host.run([*PYTHON, f"{UNPACKED}/usr/bin/cloud-init", "schema", "--config-file", "/root/user-data"],
                      check=False, timeout=120)
    assert "Traceback" not in result.stderr, result.stderr
    return result.returncode == 0


def carry_out(host: Host, text: str) -> subprocess.CompletedProcess[str]:
    """What the modules write_files and runcmd do. The packages are on the host already."""
    data = json.loads(host.run([*PYTHON, "-c", "import json, sys, yaml; json.dump(yaml.safe_load(sys.stdin), sys.stdout)"],
                               input=text).stdout)
    assert set(data) == {"package_update", "packages", "write_files", "runcmd"}
    host.run(["dpkg", "--status", *data["packages"]])
    for file in data["write_files"]:
        host.write(file["path"], file["content"], int(file.get("permissions", "0644"), 8))
    return host.run(["sh", "-c", "\n".join(data["runcmd"])], check=False, timeout=300)


def serve(member: Host, package: Path, name: str) -> None:
    member.install(package, f"/srv/packages/{name}", 0o644)
    member.run(["systemd-run", "--quiet", "/usr/bin/python3", "-m", "http.server", "--bind", member.ip,
                "-d", "/srv/packages", "8000"])
    wait_until(lambda: member.run(["ss", "-Hltn", "sport = :8000"]).stdout, 30, "the server of the package")


@lab_test(tier="long", hosts=2, spare=1, deadline_s=1800)
def test_user_data_joins_a_new_host(cluster: Cluster) -> None:
    member, new = cluster.lab.hosts
    unpack_cloud_init(new)
    assert is_valid(new, USER_DATA)
    assert not is_valid(new, USER_DATA.replace("permissions:", "mode:"))

    serve(member, package_of(cluster.build), "fleetd.deb")
    [command] = re.findall(r"^# +fleetctl (join-token .*)$", USER_DATA, re.MULTILINE)
    token = cluster.ctl(member, *command.split()).stdout.strip()
    text = USER_DATA.replace("MEMBER", member.name).replace("TOKEN", token)
    like_a_server(new)

    assert carry_out(new, text.replace("PACKAGE_URL", f"http://{member.ip}:8000/absent.deb")).returncode != 0
    text = text.replace("PACKAGE_URL", f"http://{member.ip}:8000/fleetd.deb")

    # The installation waits for dpkg. If the host cannot join, the output says why.
    expired = cluster.ctl(member, "join-token", "--ttl=1s").stdout.strip()
    hold_dpkg_lock(new)
    result = carry_out(new, text.replace(token, expired).replace("--retry 120", "--retry 5"))
    assert result.returncode != 0 and re.search("Status: .*expired", result.stderr), result.stderr
    assert expired not in result.stdout + result.stderr

    result = carry_out(new, text)
    assert result.returncode == 0, f"{result.stderr[-500:]}{new.journal(lines=30)}"
    assert [machine.state for machine in cluster.machines(new)] == ["ready", "ready"]

    # The user data is of no use any more, and the host needs it no more.
    listed = json.loads(cluster.ctl(member, "join-token", "--list", "-o", "json").stdout)
    assert [entry["state"] for entry in listed if entry["state"] != "expired"] == ["used up"], listed
    assert token not in result.stdout + result.stderr + new.journal(lines=10000)
    assert new.run(["test", "-e", "/etc/fleet/join-token"], check=False).returncode != 0
    new.systemctl("restart", "fleetd")
    wait_until(lambda: new.run(["curl", "-sf", "--unix-socket", "/run/fleet.sock", "http://fleet/readyz"]), 30, "readiness")


@lab_test(tier="long", hosts=2, spare=1, deadline_s=1800)
def test_user_data_installs_the_tarball(cluster: Cluster) -> None:
    member, new = cluster.lab.hosts
    serve(member, portable_package(cluster.build, ".tar.gz"), "latest")
    like_a_server(new)
    member.write("/root/user-data.yaml", USER_DATA)
    run_script(member, example("automation.md", "user-data.yaml", {
        "https://files.example.org/fleetd.deb": f"http://{member.ip}:8000/latest", "<fleetd.deb": "</srv/packages/latest"}))
    result = carry_out(new, member.read("/root/node4.yaml"))
    assert result.returncode == 0 and "download: OK" in result.stdout, result
    assert [machine.state for machine in cluster.machines(new)] == ["ready", "ready"]


@lab_test(tier="long", hosts=2, spare=1)
def test_only_the_expected_download_runs(cluster: Cluster) -> None:
    member, new = cluster.lab.hosts
    serve(member, TOP / "LICENSE", "other")
    member.write("/root/fleet-0/install.sh", "exit 42\n")
    member.run(["tar", "-C/root", "-czf/srv/packages/latest", "fleet-0"])
    text = USER_DATA.replace("PACKAGE_URL", f"http://{member.ip}:8000/latest")
    for name, status in (("other", 1), ("latest", 42)):
        checksum = member.run(["sha256sum", f"/srv/packages/{name}"]).stdout.split()[0]
        assert carry_out(new, text.replace("PACKAGE_SHA256", checksum)).returncode == status
