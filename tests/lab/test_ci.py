# SPDX-License-Identifier: Apache-2.0
"""Releases from CI with the files of docs/guide/ci.md. The last host is outside the cluster, and has only fleetctl and a key."""

from __future__ import annotations

import contextlib
import json
import re
import subprocess
from collections.abc import Iterator, Mapping

from containers import PASSWORD, USER, Image, give_podman, has_image, inside, podman
from fleet import Cluster, install_names
from lab import Host, Lab, wait_until
from pages import example
from publishing import PUBLISH, copy_example, prepare
from test_mirrors import copies, wait_rounds
from test_moves import leftovers
from test_recovery import restore
from testing import lab_test

TOPIC = "containers"
UNITS = ("web.service", "worker.service")
PROGRAMS = {"bin/migrate": "#!/bin/sh\necho migrated to $(cat /www/index.html)\n",
            "bin/work": "#!/bin/sh\ntrap exit TERM\ncat /www/index.html >>/uploads/log\nwhile :; do sleep 100 & wait; done\n"}

# Podman, with a pull that ends only when /root/go exists.
HELD_PULL = """#!/bin/sh
[ "$1" = pull ] || exec /usr/bin/podman "$@"
/usr/bin/podman "$@" || exit
touch /root/pulled
until [ -e /root/go ]; do sleep 0.2; done
"""

# Sends RATE requests a second, each on its own connection, until its input ends. Prints how often it has got each response.
VISITORS = """
import collections, concurrent.futures, json, select, socket, sys, time
def visit():
    try:
        with socket.socket() as connection:
            connection.settimeout(30)
            connection.connect((sys.argv[1], 80))
            connection.sendall(b"GET / HTTP/1.0\\r\\nHost: shop.test\\r\\n\\r\\n")
            response = b"".join(iter(lambda: connection.recv(4096), b"")).decode()
        return response.split()[-1] if response[8:13] == " 200 " else repr(response[:40])
    except OSError as error:
        return repr(error)
visits, begin = [], time.monotonic()
with concurrent.futures.ThreadPoolExecutor(100) as pool:
    while not select.select([sys.stdin], [], [], max(0, begin + len(visits) / int(sys.argv[2]) - time.monotonic()))[0]:
        visits.append(pool.submit(visit))
print(json.dumps(collections.Counter(each.result() for each in visits)))
"""


class Shop:
    def __init__(self, lab: Lab, publishes: bool = False, web: str = "", watch: str = "1s") -> None:
        self.cluster = Cluster(lab, {"api_listen": "0.0.0.0:49153"}, hosts=lab.hosts[:-1])
        self.cluster.start()
        self.host, self.runner = lab.hosts[0], lab.hosts[-1]
        self.runner.install(self.cluster.build / "fleetctl/fleetctl", "/usr/bin/fleetctl")
        self.registry = give_podman(self.cluster, private=True)
        podman(self.host, "login", "--authfile=/root/auth.json", "-u", USER, "-p", PASSWORD, self.registry.address)
        self.ctl("set-credential", "registry-auth", "--file=/root/auth.json")
        if publishes:
            for host in self.cluster.hosts:
                prepare(host)
                install_names(host, self.cluster.build)
            copy_example(self.host, "publish")
            self.ctl("set", "service_network=10.96.0.0/16")
            self.host.run(["rm", f"{PUBLISH}/publish-issue.timer", f"{PUBLISH}/publish-issue.service"])
            self.ctl("apply", PUBLISH)
        self.images: dict[str, Image] = {}
        self.push("v1")
        for name in ("migrate", "web", "worker"):
            text = example("ci.md", f"# shop/{name}.container", {"registry.example.com": self.registry.address})
            text = text.replace("https://shop.example.com", "http://shop.test" if publishes else "")
            self.host.write(f"/root/shop/{name}.container", text + ("" if name == "migrate" else f"UpdateWatchSec={watch}\n")
                            + (web if name == "web" else ""))
        self.ctl("apply", "/root/shop")
        self.key = self.new_key("ci")

    def new_key(self, name: str) -> str:
        return self.cluster.ctl(self.host, "client-cert", name, "--role=releaser", "--file=-").stdout

    def push(self, tag: str, files: Mapping[str, str] = {}) -> None:
        self.images[tag] = Image(tag, {**PROGRAMS, **files})
        self.registry.push(f"shop:{tag}", self.images[tag])

    def ctl(self, *words: str, status: int = 0) -> str:
        result = self.cluster.ctl(self.host, *words, check=False, timeout=300)
        assert result.returncode == status, result
        return result.stdout + result.stderr

    def command(self, *words: str) -> list[str]:
        return ["env", f"FLEETCTL_ENDPOINT=https://{self.host.ip}:49153", f"FLEETCTL_CERT={self.key}", "fleetctl", *words]

    def ci(self, *words: str, status: int = 0) -> str:
        result = self.runner.run(self.command(*words), check=False, timeout=300)
        assert result.returncode == status, (words, result.returncode, result.stdout, result.stderr)
        return result.stdout + result.stderr

    def begin(self, tag: str) -> subprocess.Popen[str]:
        return self.runner.popen(self.command("release", "shop/", f"--tag={tag}"), stdout=subprocess.PIPE,
                                 stderr=subprocess.STDOUT)

    def home(self) -> Host:
        [host] = self.cluster.where_truly("web.service")
        return host

    def runs(self, *units: str) -> set[str]:
        """The tags in the running containers."""
        return {inside(host, unit, "cat /www/index.html") for unit in units or UNITS for host in self.cluster.where_truly(unit)}

    def pids(self) -> list[int]:
        return [self.home().main_pid(unit) for unit in UNITS]

    @contextlib.contextmanager
    def no_lost_request(self, rate: int) -> Iterator[dict[str, int]]:
        seen: dict[str, int] = {}
        visitors = self.runner.popen(["python3", "-c", VISITORS, self.host.ip, str(rate)], stdin=subprocess.PIPE,
                                     stdout=subprocess.PIPE)
        try:
            yield seen
        finally:
            seen.update(json.loads(visitors.communicate(timeout=120)[0]))
        assert seen.keys() <= self.images.keys(), seen


@lab_test(tier="story", pages=["ci.md"], hosts=2, deadline_s=300)
def test_guide_ci(lab: Lab) -> None:
    shop = Shop(lab)
    shop.ctl("run", "--unit=secret", "/bin/sleep", "1000")
    shop.push("v2")
    assert shop.images["v2"].digest in shop.ci("release", "shop/", "--tag=v2")
    assert shop.runs() == {"v2"} and inside(shop.home(), "web.service", "cat /uploads/log").split() == ["v1", "v2"]
    assert "migrated to v2" in shop.ci("journal", "migrate")
    said = shop.ci("status", "shop/")
    assert "client ci" in said and "tag v2" in said and "shop:v2\n" in said and "secret" not in said, said
    said = shop.ci("status", "--full", "shop/")
    assert "Release: v2, by client ci" in said and f"shop:v2 ({shop.images['v2'].digest})" in said, said
    assert shop.images["v2"].digest[:19] in shop.ci("history", "web")
    assert "secret" not in shop.ci("list-units") + shop.ci("list-rollouts")
    shop.ci("status", "secret", status=4)
    assert "has the role releaser" not in shop.host.run(["journalctl", "--unit=fleetd"]).stdout
    shop.runner.write("/root/ci.pem", shop.key)
    status = shop.runner.run(["curl", "-sk", "--cert", "/root/ci.pem", f"https://{shop.host.ip}:49153/fleet/v1/status"]).stdout
    assert json.loads(status).keys() == {"retrySince"}, status
    assert "has the role releaser" in shop.ci("exec", "web", "true", status=125)

    pids = shop.pids()
    assert "manifest unknown" in shop.ci("release", "shop/", "--tag=typo", status=1)
    shop.ci("release", "shop/", "--tag=", status=2)
    shop.ci("release", "shop/")
    shop.ctl("apply", "--pull", "/root/shop")
    assert "web.service keeps the release v2" in shop.ctl("diff", "/root/shop")
    assert shop.pids() == pids

    shop.host.write("/root/shop/staging/container.d/key.conf", example("ci.md", "key.conf"))
    shop.ctl("apply", "--as=staging", "/root/shop")
    assert "ReleasedBy=" in shop.ci("release", "staging/", "--tag=v2", status=4)
    assert "Would delete the volume staging-uploads" in shop.ctl("destroy", "--purge", "--dry-run", "staging/")
    assert "Error" not in (said := shop.ctl("destroy", "--purge", "staging/")), said
    assert podman(shop.host, "volume", "ls", "-q") == "uploads"
    shop.ctl("revoke-client-cert", "ci")
    assert "revoked" in shop.ci("release", "shop/", status=1)


@lab_test(tier="long", hosts=4, deadline_s=1500)
def test_twenty_releases_lose_no_request(lab: Lab) -> None:
    shop = Shop(lab, publishes=True)
    tags = [f"v{number}" for number in range(2, 22)]
    for tag in tags:
        shop.push(tag)
    with shop.no_lost_request(200) as seen:
        for tag in tags:
            shop.ci("release", "shop/", f"--tag={tag}")
    assert seen.keys() == {"v1", *tags}, seen
    print(f"       {sum(seen.values())} requests, none lost")
    assert inside(shop.home(), "web.service", "cat /uploads/log").split() == ["v1", *tags]
    pids = shop.pids()
    assert "unchanged" in shop.ctl("apply", "/root/shop") and shop.pids() == pids


@lab_test(tier="long", hosts=4, deadline_s=900)
def test_failed_and_concurrent_releases(lab: Lab) -> None:
    shop = Shop(lab, publishes=True)
    shop.push("broken", {"bin/serve": "#!/bin/sh\necho no such module\nexit 1\n"})
    shop.push("stuck", {"bin/migrate": "#!/bin/sh\necho the table is locked\nexit 1\n"})
    for tag in ("v2", "v3"):
        shop.push(tag)
    with shop.no_lost_request(50) as seen:
        said = shop.ci("release", "shop/", "--tag=broken", status=1)
        assert "rolled back" in said and "no such module" in said and shop.runs("web.service") == {"v1"}, said
        for runs in (3, 4):
            said = shop.ci("release", "shop/", "--tag=stuck", status=1)
            assert "the table is locked" in said and shop.runs("web.service") == {"v1"}, said
            assert len(shop.ctl("list-runs", "--no-legend", "migrate").splitlines()) == runs
        early = shop.begin("v2")
        assert early.stdout is not None and early.stdout.readline()
        shop.ci("release", "shop/", "--tag=v3")
        said = early.communicate(timeout=300)[0]
        assert early.returncode == 1 and shop.runs() == {"v3"}, said
        shop.ci("rollback", "web")
        assert shop.runs("web.service") == {"v1"}
    assert not seen.keys() & {"broken", "stuck"}, seen


@lab_test(tier="long", hosts=4, deadline_s=900)
def test_a_release_outlasts_faults(lab: Lab) -> None:
    """The first host has the registry and the API, so the application runs on another one."""
    shop = Shop(lab, web="MachineMetadata=hostname!=node1\n", watch="4s")
    cluster, home = shop.cluster, shop.home()
    cluster.wait_voters(3)
    for tag in ("v2", "v3", "v4"):
        shop.push(tag)

    release = shop.begin("v2")
    wait_until(lambda: home.is_active("fleetd-surge-web.service"), 120, "the second copy")
    cluster.wait_leader().systemctl("restart", "fleetd")
    said = release.communicate(timeout=300)[0]
    assert release.returncode == 0 and shop.runs() == {"v2"}, said

    release = shop.begin("v3")
    wait_until(lambda: home.is_active("fleetd-surge-web.service"), 120, "the second copy")
    home.power_cut()
    home.boot()
    said = release.communicate(timeout=300)[0]
    wait_until(lambda: shop.runs() == {"v3"} and "running" not in shop.ctl("list-rollouts"), 180, f"v3 after a boot ({said})")

    shop.ctl("drain", "--with-state", home.name)
    assert shop.home() is not home and shop.runs() == {"v3"}
    shop.ci("release", "shop/", "--tag=v4")
    assert shop.runs() == {"v4"} and inside(shop.home(), "web.service", "cat /uploads/log").split()[0] == "v1"

    shop.ctl("uncordon", home.name)
    away = shop.home()
    away.power_cut()
    wait_until(lambda: cluster.state_of(away, shop.host) in ("lost", ""), 120, "the home to be lost")
    said = shop.ctl("destroy", "--purge", "--deadline=20s", "shop/", status=1)
    assert f"Kept the volume uploads on {away.name}" in said, said
    assert f"Kept the old copy of volume:uploads on {home.name}" in said, said


@lab_test(tier="long", hosts=2, deadline_s=600)
def test_tags_that_move_and_jobs_that_are_cancelled(lab: Lab) -> None:
    shop = Shop(lab)
    for page in ("monday", "tuesday"):
        shop.push(page)
        shop.registry.push("shop:stable", shop.images[page])
        shop.ci("release", "shop/", *(["--tag=stable"] if page == "monday" else []))
        assert shop.runs() == {page}
    pids = shop.pids()
    shop.ci("release", "shop/", "--tag=tuesday")
    assert shop.pids() == pids and "Release: tuesday" in shop.ci("status", "web")

    shop.push("slow", {"bin/migrate": "#!/bin/sh\necho slow begins\nsleep 15\necho slow ends\n"})
    shop.push("v2")
    shop.ci("release", "shop/", "--tag=slow", "--no-block")
    wait_until(lambda: "slow begins" in shop.ctl("journal", "migrate"), 60, "the slow migration")
    shop.ci("release", "shop/", "--tag=v2")
    said = shop.ctl("journal", "--lines=200", "migrate")
    assert shop.runs() == {"v2"} and said.rindex("slow ends") < said.index("migrated to v2"), said


@lab_test(tier="long", hosts=2, deadline_s=600)
def test_a_tag_moves_during_the_pull_of_an_earlier_release(lab: Lab) -> None:
    shop = Shop(lab)
    shop.host.write("/usr/local/bin/podman", HELD_PULL, 0o755)
    shop.registry.push("shop:stable", Image("monday", PROGRAMS))
    early = shop.begin("stable")
    wait_until((shop.host.root / "root/pulled").exists, 60, "the first pull")
    shop.registry.push("shop:stable", Image("tuesday", PROGRAMS))
    late = shop.begin("stable")
    assert late.stdout is not None and late.stdout.readline().startswith("Pulling")
    shop.host.write("/root/go", "")
    said = [release.communicate(timeout=300)[0] for release in (early, late)]
    assert late.returncode == 0 and shop.runs() == {"tuesday"}, (late.returncode, shop.runs(), said)


@lab_test(tier="long", hosts=2, deadline_s=600)
def test_messages_name_the_release(lab: Lab) -> None:
    shop = Shop(lab)
    shop.push("v2")
    shop.ctl("stop", "worker")
    assert "worker.service is stored but not started" in shop.ci("release", "shop/", "--tag=v2")
    shop.ctl("start", "worker")
    said = shop.ci("rollback", "shop/")
    assert "tag v2" in said and "migrate.service" in said and shop.runs() == {"v1"}, said
    shop.ctl("stop", "worker")
    shop.ci("release", "shop/", "--tag=v2")
    shop.ctl("start", "worker")
    said = shop.ci("rollback", "*")
    assert re.findall(r"(\w+).service keeps the release v2", said) == ["migrate", "worker"], said
    assert (shop.runs("web.service"), shop.runs("worker.service")) == ({"v1"}, {"v2"})
    shop.registry.push("shop:alien", Image("alien", PROGRAMS, architecture="s390x"))
    assert "shop:alien is for s390x" in (said := shop.ci("release", "shop/", "--tag=alien", status=1)), said


@lab_test(tier="long", hosts=3, deadline_s=600)
def test_the_home_pulls_during_the_migration(lab: Lab) -> None:
    shop = Shop(lab, web="MachineMetadata=hostname=node1\n")
    other = lab.hosts[1]
    shop.host.write("/root/shop/migrate.container.d/host.conf", f"[X-Fleet]\nMachineMetadata=hostname={other.name}\n")
    shop.ctl("apply", "/root/shop")
    shop.push("broken", {"bin/migrate": "#!/bin/sh\nuntil [ -e /tmp/go ]; do sleep 1; done\n",
                         "bin/serve": "#!/bin/sh\necho no such module\nexit 1\n"})
    pids, release = shop.pids(), shop.begin("broken")
    wait_until(lambda: has_image(shop.host, shop.images["broken"]), 120, "the home to have the image")
    wait_until(lambda: inside(other, "migrate.service", "touch /tmp/go; echo ok") == "ok", 120, "the migration to run")
    said = release.communicate(timeout=300)[0]
    assert release.returncode == 1 and re.search("failed beside the old one: .*no such module", said), said
    assert shop.pids() == pids


@lab_test(tier="long", hosts=2, deadline_s=600)
def test_an_image_gains_nothing(lab: Lab) -> None:
    shop = Shop(lab)
    look = "grep -E '^(Cap|Seccomp|NoNew)' /proc/1/status; ls -A /dev /run /run/secrets /etc/fleet /var/lib/fleet; true"
    before = inside(shop.home(), "worker.service", f"mkdir -p /etc/fleet /var/lib/fleet; {look}")
    shop.registry.push("shop:greedy", Image("greedy", PROGRAMS, {
        "User": "0", "Volumes": {"/etc/fleet": {}, "/var/lib/fleet": {}}, "ExposedPorts": {"22/tcp": {}},
        "Labels": {"io.containers.capabilities": "SYS_ADMIN", "io.podman.annotations.privileged": "TRUE",
                   "io.podman.annotations.volumes-from": "systemd-web", "PODMAN_SYSTEMD_UNIT": "fleetd.service"}}))
    shop.ci("release", "worker", "--tag=greedy")
    assert shop.runs("worker.service") == {"greedy"} and inside(shop.home(), "worker.service", look) == before
    assert podman(shop.home(), "port", "systemd-worker") == ""
    assert podman(shop.home(), "inspect", "--format={{.Config.Labels.PODMAN_SYSTEMD_UNIT}}", "systemd-worker") == "worker.service"


@lab_test(tier="long", hosts=2, deadline_s=600)
def test_a_restore_keeps_the_release(lab: Lab) -> None:
    shop = Shop(lab)
    for tag in ("v2", "v3"):
        shop.push(tag)
    shop.ci("release", "shop/", "--tag=v2")
    shop.ctl("backup", "--with-credentials", "/root/fleet.backup")
    pids = shop.pids()
    shop.host.systemctl("stop", "fleetd")
    shop.host.run(["sh", "-c", "rm -rf /var/lib/fleet/*"])
    restore(shop.cluster, shop.host, "/root/fleet.backup")
    shop.cluster.wait_ready()
    shop.ctl("apply", "/root/shop")
    assert shop.pids() == pids and "Release: v2" in shop.ctl("status", "web")
    shop.ci("release", "shop/", "--tag=v3", status=1)  # The cluster has a new authority.
    shop.key = shop.new_key("ci")
    shop.ci("release", "shop/", "--tag=v3")
    assert shop.runs() == {"v3"}


@lab_test(tier="long", hosts=4, deadline_s=600)
def test_a_release_and_a_purge_with_a_mirror(lab: Lab) -> None:
    shop = Shop(lab, publishes=True, web="MirrorIntervalSec=2s\nFailoverMaxLossSec=1min\n")
    mirror = wait_rounds(shop.cluster, 1)
    for tag in ("v2", "v3"):
        shop.push(tag)
    with shop.no_lost_request(50) as seen:
        for tag in ("v2", "v3"):
            shop.ci("release", "shop/", f"--tag={tag}")
    assert seen.keys() == {"v1", "v2", "v3"} and wait_rounds(shop.cluster) is mirror
    plan = shop.ctl("destroy", "--purge", "--dry-run", "shop/")
    assert f"Would delete the mirror of volume:uploads on {mirror.name}" in plan, plan
    shop.ctl("destroy", "--purge", "shop/")
    assert not copies(mirror)
    assert not any(podman(host, "volume", "ls", "-q") for host in shop.cluster.hosts)
    wait_until(lambda: leftovers(shop.cluster, "var/lib/containers/storage/volumes") + leftovers(shop.cluster), 60,
               "the home's copy for the mirror to go", accept=lambda names: not names)


@lab_test(tier="long", hosts=4, deadline_s=600)
def test_both_copies_end_with_the_lease(lab: Lab) -> None:
    shop = Shop(lab, web="MachineMetadata=hostname!=node1\nOnDisconnect=stop\n", watch="3s")
    home, surge = shop.home(), "fleetd-surge-web.service"
    shop.cluster.wait_voters(3)
    for tag in ("v2", "v3"):
        shop.push(tag)
    release = shop.begin("v2")
    wait_until(lambda: home.is_active(surge), 120, "the second copy")
    assert release.wait(300) == 0 and shop.runs() == {"v2"}
    wait_until(lambda: not (home.root / f"run/systemd/system/{surge}.d").exists(), 30, "the second copy's drop-in to go")

    shop.ci("release", "shop/", "--tag=v3", "--no-block")
    wait_until(lambda: home.is_active(surge), 120, "the second copy")
    home.systemctl("kill", "--signal=STOP", "--kill-whom=main", "fleetd")
    home.cut()
    wait_until(lambda: podman(home, "ps", "--format={{.Names}}").split() == ["systemd-worker"], 60, "both copies to stop")
