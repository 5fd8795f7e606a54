# SPDX-License-Identifier: Apache-2.0
"""A client that is far from its cluster: its round trips, and the bundles that save them (docs/design/round-trips.md)."""

from __future__ import annotations

import json
import re

from far_laptop import API_PORT, GOALS, WAYS, Application, FarLaptop
from fleet import Cluster
from lab import Host, Lab
from test_versions import LEVEL_14, previous_build, switch, wait_newest_level
from testing import lab_test

TOPIC = "speed"
CONF = {"api_listen": f"0.0.0.0:{API_PORT}"}
UNIT = "[Service]\nExecStart=sleep {}\n[X-Fleet]\nUpdateWatchSec=0\n"


def for_the_user(said: str) -> list[str]:
    """Sorted, because stdout and stderr are mixed. Ages differ from run to run, and a printed command repeats the options."""
    said = re.sub(r" --(debug|endpoint=\S+|cert-file=\S+)", "", said)
    return sorted(re.sub(r"\d+(s|min)( \d+s)?", "N", line) for line in said.splitlines() if not line.startswith("DEBUG: "))


@lab_test(tier="long", hosts=2, deadline_s=900)
def test_round_trips_do_not_grow_with_the_services(lab: Lab) -> None:
    laptop = FarLaptop(lab, 0, 1000)
    fewest: dict[tuple[str, str], int] = {}
    for size in (3, 6):
        application = Application(laptop, f"app{size}", size)
        laptop.ctl("HTTPS", f"apply {application.file}")
        for way in WAYS:
            for row, cost in application.measure(way).items():
                count = len(cost.requests) - cost.polls
                assert 0 < count <= min(GOALS[row], fewest.setdefault((way, row), count)), f"{row} by {way}\n{cost.said}"


def make_key(cluster: Cluster, host: Host, role: str) -> str:
    host.write(f"/root/{role}.pem", cluster.ctl(host, "client-cert", role, f"--role={role}", "--file=-").stdout, 0o600)
    return f"/root/{role}.pem"


@lab_test(tier="ci", hosts=1)
def test_a_request_gains_no_right_in_a_bundle(lab: Lab) -> None:
    cluster, host = Cluster(lab, CONF), lab.hosts[0]
    cluster.start()
    requests = [("GET", "level", ""), ("GET", "members", ""), ("PUT", "credentials/a", '{"value": "YQ=="}'),
                ("GET", "backup", ""), ("GET", "status", "")]

    def ask(key: str, method: str, path: str, body: str, *options: str) -> tuple[int, str]:
        text, _, status = host.run(["curl", "-sk", "--cert", key, "-w", "\n%{http_code}", "-X", method, *options,
                                    *(["--json", body] if body else []),
                                    f"https://{host.ip}:{API_PORT}/fleet/v1/{path}"]).stdout.rpartition("\n")
        return int(status), text

    bundle = json.dumps({"requests": [{"method": method, "path": f"/fleet/v1/{path}", "body": body}
                                      for method, path, body in requests], "timeoutMs": 60000})
    for role, expected in (("scheduler", [403] * 5), ("releaser", [200, 403, 403, 403, 200]),
                           ("viewer", [200, 200, 403, 403, 200]), ("operator", [200, 200, 200, 403, 200])):
        assert cluster.ctl(host, "list-credentials", "--no-legend").stdout == ""
        key = make_key(cluster, host, role)
        assert ask(key, "POST", "bundle", bundle, "-H", "Origin: http://page.test")[0] == 403
        responses = json.loads(ask(key, "POST", "bundle", bundle)[1])["responses"]
        assert [one["status"] for one in responses] == expected == [ask(key, *one)[0] for one in requests], (role, responses)
        assert role != "releaser" or list(json.loads(responses[-1]["body"])) == ["retrySince"]
    cluster.ctl(host, "revoke-client-cert", "operator")
    status, text = ask("/root/operator.pem", "POST", "bundle", bundle)
    assert status == 403, text


def compare_with_local(host: Host, key: str, entry: Host, has_bundles: bool, program: str = "fleetctl") -> None:
    """The local socket reads nothing ahead, so it shows what each command must say."""
    remote = f"{program} --debug --endpoint=https://{entry.ip}:{API_PORT} --cert-file={key}"
    for words in ("status", "status site/", "status absent/", "journal site/", "apply site/", "apply --dry-run site/"):
        near, far = (host.run(["sh", "-c", f"cd /root; {ctl} {words} 2>&1"], check=False, timeout=120)
                     for ctl in (program, remote))
        assert (far.returncode, for_the_user(far.stdout)) == (near.returncode, for_the_user(near.stdout)), (near, far)
        assert words != "status" or ("read ahead" in far.stdout) == has_bundles, far.stdout


@lab_test(tier="long", topic="upgrades", hosts=2, deadline_s=1800)
def test_bundles_change_no_output_with_any_version(lab: Lab) -> None:
    old = previous_build(LEVEL_14)
    cluster = Cluster(lab, CONF)
    new, cluster.build = cluster.build, old
    cluster.start()
    first, second = cluster.hosts
    switch(cluster, second, new)
    assert cluster.wait_leader() is first
    key = make_key(cluster, second, "operator")
    for name in ("a", "b"):
        second.write(f"/root/site/{name}.service", UNIT.format("1h"))
    cluster.ctl(second, "apply", "/root/site")
    compare_with_local(second, key, first, has_bundles=False)
    compare_with_local(second, key, second, has_bundles=True)
    for number, entry in enumerate(cluster.hosts):
        second.write("/root/site/a.service", UNIT.format(f"{number + 2}h"))
        said = cluster.ctl(second, f"--endpoint=https://{entry.ip}:{API_PORT}", f"--cert-file={key}", "apply", "/root/site")
        assert f"a.service is rolled out (revision {number + 2})" in said.stdout, said

    switch(cluster, first, new)
    wait_newest_level(cluster, second)
    compare_with_local(second, key, second, has_bundles=True)
    second.install(old / "fleetctl/fleetctl", "/root/old-fleetctl")
    compare_with_local(second, key, second, has_bundles=False, program="/root/old-fleetctl")

    first.systemctl("stop", "fleetd")
    text = cluster.ctl(second, f"--endpoint=https://{second.ip}:{API_PORT}", f"--cert-file={key}", "status", check=False).stdout
    assert "no leader" in text and "Machines: 2" in text, text
