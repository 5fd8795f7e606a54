# SPDX-License-Identifier: Apache-2.0
"""Only root and operators read the values of an env_file, and built images. Each secret is a marker."""

from __future__ import annotations

import base64
import json
import re
import shlex

from compose_project import Project, service
from containers import Image
from fleet import Cluster, install_names
from lab import Host, Lab, wait_until
from test_compose_apply import APPLY
from test_container_cluster import with_addresses
from test_versions import LEVEL_14, previous_build, wait_newest_level
from testing import lab_test

TOPIC = "compose"
VALUES = {"SLACK_WEBHOOK_URL": "https://hooks.test/T0/hush-hook", "API_KEY_OPENAI": "sk-hush-openai",
          "SENTRY_DSN": "https://hush-sentry@sentry.test/1", "SECRET_KEY": "hush-key",
          "DATABASE_URL": "postgres://shop:hush-db@db/shop", "SIGNS": ' "hush-signs" $a %h #b ',
          "LINES": "hush-lines\nsecond line\n", "LONG": "hush-long" + "x" * 70000}
MARKERS = {*re.findall(r"hush-\w+", " ".join(VALUES.values()).replace("x", "")), "hush-layer"}
# The first bytes of the values that the private file has in base64.
ENCODED = [base64.b64encode(VALUES[name][:9].encode()).decode() for name in ("LINES", "LONG")]
PATTERN = "|".join([*MARKERS, *ENCODED])
# All that a user of a host can look at. Sockets and pipes are left alone.
SEARCH = f"""
exec 2>/dev/null
{{ find /var/lib /var/log /var/tmp /run /tmp /etc /dev/shm -type f -size +0 -readable -print0 | xargs -0 grep -ahoE '{PATTERN}'
  cat /proc/[0-9]*/environ; for path in /proc/[0-9]*/cmdline; do tr '\\0' ' ' <$path | grep -av -e 'grep -a'; done
  systemctl cat 'shop-*'; systemctl show 'shop-*' 'fleet*'; systemctl status --full 'shop-*'; journalctl --all -o export
}} | grep -aoE '{PATTERN}' | sort -u
"""
NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
READS = ("cat shop-web", "cat --generated shop-web", "show shop-web", "status --full shop/", "status -o json shop-web",
         "history shop-web", "history -o json shop-web", "list-releases shop/", "journal --all shop/", "events -o json",
         "list-credentials", "explain shop-web")
PATHS = ("units", "units/shop-web.service", "history/shop-web.service?revision=1", "history/shop-web.service?revision=2",
         "overview", "applications", "releases", "file-store", "backup", "cluster")


def search(host: Host, prefix: list[str]) -> set[str]:
    """The script comes on standard input, because a command line would have the markers."""
    return set(host.run([*prefix, "sh"], input=SEARCH, check=False, timeout=300).stdout.split())


class Client:
    def __init__(self, project: Project, role: str) -> None:
        self.host, self.key, self.url = project.host, f"/root/{role}.pem", f"https://{project.host.ip}:49153"
        project.run(f"fleetctl client-cert {role} --role={role} --file={self.key}")

    def get(self, path: str) -> str:
        return self.host.run(["curl", "-sk", "--cert", self.key, f"{self.url}/fleet/v1/{path}"]).stdout

    def read_all(self, hashes: set[str]) -> str:
        """What the commands print, and the responses that the dashboard shows."""
        script = "".join(f"fleetctl {words};" for words in READS)
        said = self.host.run(["env", f"FLEETCTL_ENDPOINT={self.url}", f"FLEETCTL_CERT={self.key}", "sh", "-c",
                              f"exec 2>&1; {script}"], check=False, timeout=300).stdout
        files = [base64.b64decode(json.loads(self.get(f"files/{one}")).get("data", "")).decode() for one in hashes]
        return "\n".join([said, *map(self.get, PATHS), *files])


def environment(project: Project) -> dict[str, str]:
    text = project.host.run(["fleetctl", "exec", "shop-web", "cat", "/proc/1/environ"]).stdout
    return {name: value for name, _, value in (item.partition("=") for item in text.split("\0")) if name in VALUES}


def write_values(project: Project, values: dict[str, str]) -> None:
    project.write(".env", "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items()))


@lab_test(tier="long", hosts=2, deadline_s=900, conf={"api_listen": "0.0.0.0:49153"})
def test_only_root_and_operators_find_a_marker(cluster: Cluster) -> None:
    registry = with_addresses(cluster)
    web = service("shop-app", build=".", env_file=".env", volumes=["data:/data"],
                  **{"x-fleet": {"MirrorIntervalSec": "5s"}})
    project = Project(cluster, "shop", {"web": web}, volumes={"data": {}})
    project.write("Dockerfile", f"FROM {registry.push('base:1', Image('base'))}\nCOPY layer /\n")
    project.write("layer", "hush-layer\n")
    project.write(".dockerignore", ".env\n")
    project.run("chmod 700 /root && git init -q . && fleetctl client-cert previews --role=operator")
    write_values(project, VALUES)
    project.run(APPLY, 0, "previews.pem, which has a private key,", "add .git to .dockerignore")
    assert environment(project) == VALUES

    changed = VALUES | {"SENTRY_DSN": VALUES["SENTRY_DSN"] + "2", "LINES": VALUES["LINES"] + "third"}
    write_values(project, changed)
    said = project.attempt("fleetctl diff --no-build compose.yaml")[1]
    assert "SENTRY_DSN (changed), LINES (changed)" in said and not re.search(PATTERN, said), said
    project.apply("--no-build", starts="web")
    assert environment(project) == changed

    # A colleague has none of the values.
    project.run("rm .env")
    assert "keeps the cluster's values of .env" in project.apply("--no-build")
    web["environment"] = {"COLOR": "red"}
    project.apply("--no-build", starts="web")
    write_values(project, dict.fromkeys(VALUES, ""))
    assert "which are empty or incomplete here" in project.apply("--no-build")
    assert environment(project) == changed
    hashes = set(re.findall("[0-9a-f]{64}", project.run("fleetctl cat shop-web")))
    project.run("fleetctl rollback --release=1 shop/")
    assert environment(project) == VALUES
    hashes |= set(re.findall("[0-9a-f]{64}", project.run("fleetctl cat shop-web")))

    for role in ("viewer", "releaser", "operator"):
        seen = Client(project, role).read_all(hashes)
        found = set(re.findall(PATTERN, seen))
        assert ("hush-hook" in found) if role == "operator" else not found, (role, found)
        assert role == "releaser" or "EnvironmentFile=./.fleet-private/web.env" in seen, seen

    # The home has all markers. The mirror has the revision's files, and the credentials as a voter or standby.
    for host in cluster.hosts:
        wait_until(lambda: search(host, []), 120, f"root of {host.name} to find the markers",
                   accept=lambda found: found >= {"hush-hook", "hush-layer", "hush-key", *ENCODED})
        assert search(host, NOBODY) == set(), host.name
    home = cluster.wait_active("shop-web.service")[0]
    assert search(home, []) >= MARKERS

    # Version 3.2 has left images open. The upgrade closes them, and restarts nothing.
    running = project.containers()
    home.run(["sh", "-c", "chmod 755 /var/lib/fleet-files/.large /var/lib/fleet-files/*/.images/*"])
    assert "hush-layer" in search(home, NOBODY)
    home.systemctl("restart", "fleetd")
    wait_until(lambda: search(home, NOBODY), 60, "the images to be closed", accept=lambda found: not found)
    assert project.containers() == running


@lab_test(tier="long", hosts=2, deadline_s=1800)
def test_a_service_of_3_2_keeps_its_values_and_its_device(lab: Lab) -> None:
    cluster = Cluster(lab)
    present, cluster.build = cluster.build, previous_build(LEVEL_14)
    cluster.start()
    image = with_addresses(cluster).push("base:1", Image("base"))
    values = {name: VALUES[name] for name in ("SLACK_WEBHOOK_URL", "SENTRY_DSN", "SECRET_KEY", "SIGNS")}
    for host in cluster.hosts:
        host.run(["cp", "-a", "/dev/zero", "/dev/ttyLAB0"])
    web = service(image, env_file=".env", devices=["/dev/ttyLAB0"])
    project = Project(cluster, "shop", {"web": web})
    write_values(project, values)
    project.apply(starts="web")
    running = project.containers()
    for host in cluster.hosts:
        cluster.install(host, present)
        install_names(host, present)
        host.systemctl("restart", "fleetd", "fleet-dns", "fleet-forward", "fleet-ports")
        cluster.wait_ready()
    wait_newest_level(cluster, project.host)
    assert "can read the env_file values of web, until" in project.apply()
    assert project.containers() == running and "hush-hook" in project.run("fleetctl cat shop-web")

    # A job without the secrets must not take them away.
    web["environment"] = {"COLOR": "red"}
    project.run(f": >.env; {APPLY}", 1, "SLACK_WEBHOOK_URL", "has no variable here")
    project.run(f"rm .env; {APPLY}", 1, "--regenerate")
    assert project.containers() == running

    write_values(project, values)
    assert "become private" in project.apply(starts="web")
    assert "hush" not in project.run("fleetctl cat shop-web")
    web["environment"] = {"COLOR": "blue"}
    assert "until" not in project.apply(starts="web", before=": >.env;")
    assert environment(project) == values

    # The planner knows the device.
    home = cluster.wait_active("shop-web.service")[0]
    cluster.others_of(home)[0].run(["rm", "/dev/ttyLAB0"])
    wait_until(lambda: project.run("fleetctl explain shop-web"), 90, "the loss of the device",
               accept=lambda said: "lacks the device /dev/ttyLAB0" in said)
