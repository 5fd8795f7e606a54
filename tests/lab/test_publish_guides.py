# SPDX-License-Identifier: Apache-2.0
"""docs/guide/first-site.md, publishing.md and own-proxy.md."""

from __future__ import annotations

import debs
import test_remote
from fleet import TOP, Cluster, install_names
from lab import Lab, wait_until
from pages import File, commands_by_hand, example, install, run_script, steps_of
from publishing import PUBLISH, ROOT, Pebble, copy_example, prepare, self_signed
from test_shop import set_up
from testing import lab_test
from vm_fleet import network_examples
from witness import lives

TOPIC = "publishing"


@lab_test(tier="story", pages=["first-site.md"], hosts=4, deadline_s=400)
def test_guide_first_site(lab: Lab) -> None:
    """With a cluster that is formed by hand, and without containers. test_first_site.py follows the whole page."""
    *servers, outside = lab.hosts
    ca = Pebble(outside)
    ca.point("shop.example.com", servers[1].ip)
    first = servers[0]
    copy_example(first, "shop")
    for host in servers:
        set_up(host)
        host.run(["nft", "-f", "-"], input=network_examples("nftables")[0])
    cluster = install(lab)
    test_remote.prepare(cluster)
    for host in servers:
        host.write("/root/.ssh/config", f"Host vault\n HostName {outside.ip}\n IdentityFile {test_remote.FOLDER}/user\n"
                   f" UserKnownHostsFile {test_remote.FOLDER}/known\n", 0o600)
    outside.run(["sh", "-ec", f"""echo Subsystem sftp internal-sftp >>{test_remote.FOLDER}/sshd_config
        systemctl restart remote-sshd
        echo {servers[2].ip} shop.example.com >>/etc/hosts
        cp {ROOT} /etc/ssl/certs/ca-certificates.crt"""])
    founds, makes_token, joins, sets_network = commands_by_hand()
    run_script(first, f"{founds}; {makes_token}")
    for host in servers[1:]:
        host.write("/root/token", first.read("/root/token"), 0o600)
        run_script(host, joins.replace("FIRST-HOST", first.name))
    run_script(first, sets_network)
    run_script(first, example("first-site.md", "--now publish", {"ACME_SERVER=letsencrypt": " -E ".join(ca.settings.split())}))
    run_script(first, "printf secret | fleetctl set-credential db-password; fleetctl apply shop/")
    wait_until(lambda: outside.run(["curl", "-sf", "https://shop.example.com/"]), 90, "the site with its certificate")
    assert "Orders so far: 1" in outside.run(["curl", "-s", "-X", "POST", "https://shop.example.com/"]).stdout
    backup = example("first-site.md", "--now backup",
                     {"s3:https://s3.example.com/backups": "sftp:vault:/srv/restic -E RESTIC_PASSWORD"})
    assert "db.service is saved" in run_script(first, f"RESTIC_PASSWORD=c AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b {backup}")
    [home] = cluster.where_truly("db.service")
    assert [host.run(["pg_isready", "-h", home.ip, "-p", "15432"], check=False).returncode for host in lab.hosts] == [0, 0, 0, 2]
    assert outside.run(["ls", "/srv/restic/snapshots"]).stdout


@lab_test(tier="story", pages=["own-proxy.md"], hosts=1, deadline_s=180)
def test_guide_own_proxy(cluster: Cluster) -> None:
    def apply(directive: str, status: int, page: str) -> None:
        host.write("/root/edge/proxy.conf", "error_log stderr; events {} http { access_log off; server { listen 443 ssl; "
                   f"ssl_certificate tls; ssl_certificate_key tls; {directive}; }} }}")
        result = cluster.ctl(host, "apply", "/root/edge", check=False)
        assert result.returncode == status, result
        wait_until(lambda: host.run(["curl", "-sk", "https://localhost/"]).stdout == page, 30, page)

    [host] = cluster.hosts
    if host.run(["which", "nginx"], check=False).returncode != 0:
        debs.install(host, "nginx", start=False)
    prepare(host)
    for step in steps_of((TOP / "docs/guide/own-proxy.md").read_text()):
        assert isinstance(step, File)
        host.write(f"/root/{step.name}", step.text)
    cluster.ctl(host, "set-credential", "tls", input=self_signed(host, "DNS:localhost"))
    apply("return 200 one", 0, "one")
    proxy = lives([host], "edge.service")
    apply("nonsense", 1, "one")
    apply("return 200 two", 0, "two")
    assert lives([host], "edge.service") == proxy


@lab_test(tier="story", pages=["publishing.md"], hosts=1, deadline_s=180)
def test_guide_publishing(cluster: Cluster) -> None:
    [host] = cluster.hosts
    prepare(host)
    install_names(host, cluster.build)
    cluster.ctl(host, "add", "publish", PUBLISH)
    host.write("/srv/index.html", "shop")
    host.write("/root/web.service",
               "[Service]\nExecStart=python3 -m http.server -d /srv 8080\n" + example("publishing.md", "Publish="))
    cluster.ctl(host, "set", "service_network=10.96.0.0/16")
    cluster.ctl(host, "set-credential", "publish.own.shop", input=self_signed(host, "DNS:shop.example.com"))
    cluster.ctl(host, "apply", PUBLISH, "/root/web.service", timeout=120)
    visit = f"curl -sk --resolve shop.example.com:443:{host.ip} https://shop.example.com/"
    wait_until(lambda: run_script(host, visit) == "shop", 30, "the site")


NAMES_ITS_HOST = """import http.server, socket
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(socket.gethostname().encode())
    do_POST = do_GET
http.server.ThreadingHTTPServer(("", 8080), Handler).serve_forever()
"""
REPLICAS = """[Service]
ExecStart=python3 /srv/web.py
[X-Fleet]
Replicas=3
MaxPer=machine=1
Announce=http:8080
Publish=http://shop.example.com
PublishAllow=/admin 192.0.2.0/24
UpdateWatchSec=1
"""


@lab_test(tier="long", hosts=3, deadline_s=300)
def test_a_cookie_keeps_a_visitor_on_one_replica(cluster: Cluster) -> None:
    first = cluster.hosts[0]
    for host in cluster.hosts:
        prepare(host)
        install_names(host, cluster.build)
        host.write("/srv/web.py", NAMES_ITS_HOST)
    first.write("/root/web@.service", REPLICAS)
    first.write("/root/upload", "x" * 50000)
    cluster.ctl(first, "add", "publish", PUBLISH)
    cluster.ctl(first, "set", "service_network=10.96.0.0/16")
    cluster.ctl(first, "apply", PUBLISH, "/root/web@.service", timeout=120)

    def visit(options: str, path: str = "/") -> set[str]:
        """The responses to four requests through each proxy."""
        requests = [f"curl -s {options} --resolve shop.example.com:80:{proxy.ip} http://shop.example.com{path}; echo"
                    for proxy in cluster.hosts * 4]
        return set(run_script(first, "\n".join(requests)).splitlines())

    everybody = {host.name for host in cluster.hosts}
    with_cookie = "-b cookies -c cookies"
    assert len(visit(with_cookie)) > 1
    run_script(first, example("publishing.md", "server-template"))
    wait_until(lambda: visit("") == everybody, 30, "new visitors on all replicas")
    [chosen] = visit(with_cookie)
    as_websocket = "-H 'Upgrade: websocket' -H 'Connection: upgrade' -H 'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA=='"
    assert visit(f"{with_cookie} {as_websocket}") == {chosen}
    assert visit(f"{with_cookie} --data-binary @upload") == {chosen}
    assert visit(f"{with_cookie} -o /dev/null -w '%{{http_code}}'", "/admin") == {"403"}

    [name] = [line.split()[0] for line in cluster.ctl(first, "list-units", "--fields=unit,hostname", "web@*").stdout.splitlines()
              if line.endswith(chosen)]
    cluster.ctl(first, "stop", name)
    [successor] = visit(with_cookie)
    assert successor in everybody - {chosen}
