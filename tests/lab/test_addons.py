# SPDX-License-Identifier: Apache-2.0
"""docs/guide/addons.md, and the way from a copy of an example to its add-on."""

from __future__ import annotations

import re
import subprocess

from fleet import TOP, Cluster, install_names
from lab import wait_until
from pages import Reader, run_script
from publishing import PUBLISH, copy_example, prepare
from test_publish import Site
from testing import Unavoidable, lab_test
from witness import lives

TOPIC = "publishing"
RELEASE_3_0 = "4a1052d6"


@lab_test(tier="story", pages=["addons.md"], hosts=1, deadline_s=180)
def test_guide_addons(cluster: Cluster) -> None:
    [host] = cluster.hosts
    prepare(host)
    install_names(host, cluster.build)
    Reader(cluster, TOP / "docs/guide/addons.md").follow()
    assert host.run(["systemctl", "is-active", "publish-proxy"]).stdout == "active\n"


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_an_upgraded_addon_arrives_with_apply(cluster: Cluster) -> None:
    def ctl(command: str, status: int = 0, is_newer: bool = False) -> str:
        script = f"cd /root; {'FLEET_ADDON_PATH=/root/newer' if is_newer else ''} fleetctl {command} 2>&1"
        result = first.run(["sh", "-c", script], check=False, timeout=200)
        assert result.returncode == status, result
        return result.stdout

    first, second = cluster.hosts
    for host in cluster.hosts:
        prepare(host)
        install_names(host, cluster.build)
    ctl("add publish")
    second.run(["mv", "/usr/sbin/haproxy", "/usr/sbin/away"])
    assert f"{second.name} lacks haproxy (there: apt install haproxy)" in ctl("apply publish/", 1)
    assert ctl("list-unit-files --no-legend") == ""
    second.run(["mv", "/usr/sbin/away", "/usr/sbin/haproxy"])
    first.write(f"{PUBLISH}/publish.env", "TRUSTED_PROXIES=192.0.2.1\n")
    first.write(f"{PUBLISH}/conf.d/global.cfg", "maxconn 1234\n")
    ctl("apply publish/")
    assert "older" not in ctl("status") and ctl("diff publish/") == ""
    proxies = lives(cluster.hosts, "publish-proxy.service")

    copy_example(first, "publish", "/root/newer")
    first.run(["sh", "-ec", """cd /root/newer/publish
        sed -i 's/^Version=.*/Version=1000/' MANIFEST
        sed -i 's/timeout tunnel 1h/timeout tunnel 2h/' haproxy.cfg
        echo NEW_SETTING=7 >>publish.env"""])
    assert "older than the installed 1000" in ctl("status", is_newer=True)
    said = ctl("diff publish/", 1, is_newer=True)
    assert "+    timeout tunnel 2h" in said and "+NEW_SETTING=7" in said, said
    ctl("apply publish/", is_newer=True)
    running = second.read("/run/publish/current/haproxy.cfg") + second.read("/run/publish/current/trusted.list")
    assert all(part in running for part in ("tunnel 2h", "maxconn 1234", "192.0.2.1")), running
    assert lives(cluster.hosts, "publish-proxy.service") == proxies

    assert "upgrade fleetctl" in ctl("apply publish/", 1)
    ctl("apply --force publish/")
    assert "tunnel 1h" in second.read("/run/publish/current/haproxy.cfg")
    ctl("destroy ./publish/")
    assert ctl("list-unit-files --no-legend") == ""


def copy_old_example(site: Site) -> None:
    def git(*words: str) -> str:
        result = subprocess.run(["git", "-c", "safe.directory=*", "-C", str(TOP), *words], capture_output=True, text=True)
        if result.returncode != 0:
            raise Unavoidable("the history of version 3.0.0 is not here")
        return result.stdout

    site.host.run(["rm", "-r", PUBLISH])
    for line in git("ls-tree", "-r", f"{RELEASE_3_0}:examples/publish").splitlines():
        mode, _, blob, path = line.split()
        site.host.write(f"{PUBLISH}/{path}", git("cat-file", "blob", blob), int(mode, 8) & 0o777)
    site.append("publish.env", site.ca.settings)


@lab_test(tier="long", hosts=4, spare=1, deadline_s=500)
def test_a_copy_of_publish_becomes_the_addon(cluster: Cluster) -> None:
    site = Site(cluster)
    copy_old_example(site)
    site.append("conf.d/frontend.cfg", "http-response set-header X-Own kept\n")
    site.ca.point("a.test", site.host.ip)
    site.publish("web", "https://a.test", replicas=3)
    site.ctl("apply", PUBLISH)
    site.wait_trusted("https://a.test")
    site.host.write("/root/web/web@.service.d/rule.conf", "[X-Fleet]\nPublishAllow=/admin 192.0.2.1\nPublishRedirect=www\n")
    assert "would ignore this rule" in site.ctl("apply", "/root/web", status=1)
    certificates, proxies = site.certificates("a.test"), lives(cluster.hosts, "publish-proxy.service")

    [steps] = re.findall(r"`(rm -r publish/.*?)`", (TOP / "CHANGELOG.md").read_text())
    with site.without_loss("the change"), site.with_websocket():
        said = run_script(site.host, f"cd /root; exec 2>&1; {steps}")
        assert re.findall("WARNING: (.*)", said) == [
            "publish-config.service: it restarts, and is needed by web@.service (application web, a published site)"], said
        site.ctl("start", "publish-issue.service")
    assert site.certificates("a.test") == certificates and site.ca.orders() == 1
    assert lives(cluster.hosts, "publish-proxy.service") == proxies
    assert site.get("https://a.test", "-o/dev/null", "-w%header{x-own}") == "kept"

    site.ca.point("www.a.test", site.host.ip)
    site.ctl("apply", "/root/web")
    wait_until(lambda: site.code("https://www.a.test/x") == "308 https://a.test/x", 90, "the certificate of the redirect")
    leader = cluster.wait_leader()
    with site.without_loss("a release, a drain and a new leader"):
        site.publish("web", "https://a.test", replicas=3, text="next")
        site.ctl("drain", cluster.hosts[2].name)
        leader.systemctl("restart", "fleetd")
        cluster.wait_ready()
    site.ctl("uncordon", cluster.hosts[2].name)
    cluster.hosts[1].reboot()
    site.wait_trusted("https://a.test")
    assert {site.get("https://a.test/admin", "-o/dev/null", "-w%{http_code}", at=host) for host in cluster.hosts} == {"403"}
