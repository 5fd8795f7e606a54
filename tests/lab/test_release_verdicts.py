# SPDX-License-Identifier: Apache-2.0
"""A release is judged by what its URLs give before and after it (docs/reference/publish.md). Each row of a table is an
application of its own, and all rows run side by side in one cluster."""

from __future__ import annotations

import json
import subprocess
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace

import patience
from containers import give_podman
from fleet import Cluster
from lab import Lab, wait_until
from publishing import PUBLISH
from sites import Release, Shop, Visit, Way, for_each, start_proxies
from test_versions import previous_build
from testing import lab_test

TOPIC = "compose"
LEVEL_14 = "97032748"  # 3.2.0, whose leader does not judge URLs.

START_FIRST = {"UpdateOrder": "start-first"}
STOP_FIRST = {"UpdateOrder": "stop-first"}
ROLLBACK = {"UpdateOnFailure": "rollback"}
SAFE = START_FIRST | ROLLBACK
HEALTH_CHECK = {"HealthCheck": "http://localhost:${PORT}/health"}
PASSWORD = {"PublishPassword": "staff"}
LOGIN = '[ "$QUERY_STRING" = login ] || respond 302 "Location: /?login"; '


# ---- how a broken release ends ----

def check_named(shop: Shop, result: subprocess.CompletedProcess[str]) -> None:
    assert result.returncode == 1 and shop.url in result.stderr and "Published" not in result.stdout, result


def check_no_loss(visits: Sequence[Visit]) -> None:
    assert len(visits) > 20 and len({visit.status for visit in visits}) == 1, Counter(visits)


def release_for_visitor(shop: Shop, release: Callable[[], None], states: list[str]) -> None:
    """The old version serves in the end. With start-first, its copies have served all the time, and were not restarted."""
    with shop.visited() as visits:
        release()
        wait_until(shop.states, 300, f"the revisions {states}", accept=lambda found: found == states)
        shop.wait_for("old 302" if shop.case.old.startswith(LOGIN) else "old 200")
    if shop.case.options["UpdateOrder"] == "start-first":
        check_no_loss(visits)
        assert len({visit.copy for visit in visits}) <= shop.case.options.get("Replicas", 1), Counter(visits)


def is_rolled_back(shop: Shop) -> None:
    release_for_visitor(shop, lambda: check_named(shop, shop.release()), ["done", "failed", "done"])


def is_paused(shop: Shop) -> None:
    release_for_visitor(shop, lambda: check_named(shop, shop.release()), ["done", "paused"])
    # The rollback of a hurried repair passes over the broken revision.
    shop.case = replace(shop.case, new="respond 500", options=SAFE)
    check_named(shop, shop.release())
    assert shop.states()[2:] == ["failed", "done"] and shop.visit() == "old 200", shop.states()


def fails_both_ways(shop: Shop) -> None:
    """The release has left data with which the old version fails, too. There is only one rollback."""
    check_named(shop, shop.release())
    assert shop.states() in (["done", "failed", "done"], ["done", "failed", "paused"]), shop.states()


def fails_in_time(shop: Shop) -> None:
    """Whether the leader or only the client sees the errors depends on the moment of their requests."""
    check_named(shop, shop.release())


def is_rolled_back_without_client(shop: Shop) -> None:
    def release_and_die() -> None:
        shop.host.run(["systemd-run", f"--unit=client-{shop.name}", "fleetctl", *shop.prepare("new")], timeout=120)
        wait_until(shop.states, 300, "the new revision", accept=lambda states: len(states) > 1)
        shop.host.systemctl("kill", "--signal=KILL", f"client-{shop.name}")

    release_for_visitor(shop, release_and_die, ["done", "failed", "done"])


def is_left_to_the_user(shop: Shop) -> None:
    """The command fails, nothing is paused or rolled back, and the remedy works when it is typed."""
    result = shop.release("-o", "json")
    report = json.loads(result.stdout)
    said = "\n".join(report["messages"]) + result.stderr
    assert result.returncode == 1 and shop.url in said and f"fleetctl rollback {shop.name}/" in said, result
    assert any(unit["result"] == "failed" for unit in report["units"]), report
    assert shop.states() == ["done", "done"], shop.states()
    result = shop.ctl("rollback", f"{shop.name}/")
    assert result.returncode == 0, result
    shop.wait_for("old 200")


def is_a_warning(shop: Shop) -> None:
    result = shop.release()
    status = shop.visit().split()[-1]
    assert result.returncode == 0 and all(part in result.stderr for part in (shop.url, "200", status, "HealthCheck=")), result
    assert shop.states() == ["done", "done"], shop.states()
    wait_until(lambda: json.loads(shop.ctl("status", "-o", "json").stdout)["problems"], 200, "the problem page-lost",
               accept=lambda problems: sum("page-lost" in text and shop.url in text for text in map(json.dumps, problems)) == 1)


def loses_no_request(shop: Shop) -> None:
    with shop.visited() as visits:
        result = shop.release()
        assert result.returncode == 0, result
        shop.wait_for("new 200")
    check_no_loss(visits)


BROKEN: list[tuple[Release, Callable[[Shop], None]]] = [
    (Release("replicas", Way.SERVICE, "respond 500", options=SAFE | HEALTH_CHECK | {"Replicas": 3}), is_rolled_back),
    (Release("hangs", Way.SERVICE, "sleep 100", options=SAFE), is_rolled_back),
    (Release("closes", Way.SERVICE, "exit", options=START_FIRST), is_paused),
    (Release("loop", Way.SERVICE, 'respond 302 "Location: /"', options=SAFE), is_rolled_back),
    (Release("login", Way.SERVICE, LOGIN + "respond 500", LOGIN + "respond 200", SAFE), is_rolled_back),
    (Release("password", Way.SERVICE, "respond 500", options=SAFE | PASSWORD), is_rolled_back),
    (Release("allowed", Way.SERVICE, "respond 502", options=STOP_FIRST | ROLLBACK | {"PublishAllow": "10.77.0.0/24"}),
     is_rolled_back),
    (Release("by-name", Way.SERVICE, '[ "$HTTP_HOST" = by-name.test ] && respond 500; respond 200', options=SAFE),
     is_rolled_back),
    (Release("in-place", Way.SERVICE, "respond 507", options=STOP_FIRST | ROLLBACK), is_rolled_back_without_client),
    (Release("global", Way.SERVICE, "respond 500", options=STOP_FIRST | ROLLBACK | {"Global": "true"}), is_rolled_back),
    (Release("canary", Way.SERVICE, "respond 500", options=SAFE | {"Replicas": 2, "UpdateCanary": 1}), is_rolled_back),
    (Release("migration", Way.SERVICE, "touch /run/migrated; respond 500", "[ -e /run/migrated ] && respond 500; respond 200",
             STOP_FIRST | ROLLBACK), fails_both_ways),
    (Release("soon", Way.SERVICE, "[ $(age) -gt 1 ] && respond 500; respond 200", options=STOP_FIRST | ROLLBACK), fails_in_time),
    (Release("maintenance", Way.SERVICE, "respond 503", options=SAFE), is_left_to_the_user),
    (Release("backend", Way.SERVICE, "respond 500", in_api=True), is_left_to_the_user),
    (Release("host-name", Way.SERVICE, "respond 400", options=SAFE), is_a_warning),
    (Release("compose", Way.COMPOSE, "respond 500", options=SAFE), is_rolled_back),
    (Release("killed", Way.COMPOSE, "respond 504", options=SAFE), is_rolled_back_without_client),
    (Release("no-build", Way.COMPOSE, "respond 404", options=SAFE), is_a_warning),
    (Release("tag", Way.TAG, "respond 501", options=SAFE), is_rolled_back),
    (Release("tag-killed", Way.TAG, '[ "$HTTP_X_FORWARDED_PROTO" ] && respond 500; respond 200', options=SAFE),
     is_rolled_back_without_client),
    (Release("tag-backend", Way.TAG, "respond 500", in_api=True), is_left_to_the_user),
]


def same(name: str, way: Way, script: str, **options: object) -> Release:
    return Release(name, way, script, script, SAFE | options)


# Each with what a visitor gets afterwards.
GOOD: list[tuple[Release, str]] = [
    (same("slow", Way.SERVICE, "sleep 9; respond 200"), "new 200"),
    (Release("slower", Way.SERVICE, "sleep 14; respond 200", options=SAFE), "new 200"),
    (Release("warm-up", Way.SERVICE, "[ $(age) -gt 20 ] || respond 503; respond 200", options=SAFE), "new 200"),
    (Release("cold-cache", Way.SERVICE, "[ $(age) -gt 10 ] || respond 500; respond 200", options=STOP_FIRST | ROLLBACK),
     "new 200"),
    (Release("new-login", Way.SERVICE, LOGIN + "respond 200", options=SAFE), "new 302"),
    (same("elsewhere", Way.SERVICE, 'respond 302 "Location: http://login.invalid/"'), "new 302"),
    (same("to-https", Way.SERVICE, 'respond 301 "Location: https://$HTTP_HOST/"'), "new 301"),
    (same("cookie", Way.SERVICE, '[ "$HTTP_COOKIE" ] || respond 302 "Set-Cookie: seen=1\\r\\nLocation: /"; respond 200'),
     "new 302"),
    (same("api", Way.SERVICE, "respond 404"), "new 404"),
    (same("token", Way.SERVICE, "respond 401"), "new 401"),
    (same("own-name", Way.SERVICE, '[ "$HTTP_HOST" = own-name.test ] || respond 500; respond 200'), "new 200"),
    (same("names", Way.SERVICE, "sleep 1; respond 200", Publish=[f"http://{'www.' * count}names.test" for count in range(12)]),
     "new 200"),
    (same("closed", Way.SERVICE, "respond 503"), "new 503"),
    (same("staff", Way.SERVICE, "respond 200", **PASSWORD), "new 200"),
    (same("stream", Way.SERVICE, r"printf 'HTTP/1.0 200 X\r\n\r\n%s' $version; sleep 20"), "new 200"),
    (Release("repair", Way.SERVICE, "respond 200", "sleep 100", SAFE), "new 200"),
    (Release("behind", Way.SERVICE, "respond 200", in_api=True), "new 200"),
    (same("compose", Way.COMPOSE, "respond 200"), "new 200"),
    (same("tag", Way.TAG, LOGIN + "respond 200"), "new 302"),
]


def open_shops(cluster: Cluster, cases: Sequence[Release]) -> list[Shop]:
    registry = give_podman(cluster) if any(case.way is not Way.SERVICE for case in cases) else None
    shops = [Shop(cluster, registry, case) for case in cases]
    start_proxies(cluster)
    for shop in shops:
        shop.push_images()
    for_each(shops, Shop.set_up, at_once=6)
    return shops


def check_broken(cluster: Cluster, rows: Sequence[tuple[Release, Callable[[Shop], None]]]) -> None:
    ends = {case.name: end for case, end in rows}
    for_each(open_shops(cluster, [case for case, _ in rows]), lambda shop: ends[shop.name](shop))


@lab_test(tier="ci", topic="publishing", hosts=2, deadline_s=400)
def test_no_visitor_meets_a_release_with_errors(cluster: Cluster) -> None:
    check_broken(cluster, [row for row in BROKEN if row[0].name in ("replicas", "backend")])


@lab_test(tier="long", hosts=2, deadline_s=1200)
def test_broken_releases_end_as_documented(cluster: Cluster) -> None:
    check_broken(cluster, BROKEN)


@lab_test(tier="long", topic="publishing", hosts=2, deadline_s=600)
def test_no_visitor_meets_a_warm_up(cluster: Cluster) -> None:
    """The services have no health check."""
    script = "[ $(age) -gt 10 ] || respond {}; respond 200"
    cases = [Release("single", Way.SERVICE, script.format(503), options=SAFE),
             Release("several", Way.SERVICE, script.format(502), options=SAFE | {"Replicas": 3})]
    for_each(open_shops(cluster, cases), loses_no_request)


@lab_test(tier="long", hosts=2, deadline_s=1200)
def test_odd_releases_pass_as_fast_as_before(lab: Lab) -> None:
    """Two clusters, one with 3.2.0, begin each release at the same moment, so that both meet the same load."""
    now, before = Cluster(lab, hosts=lab.hosts[:1]), Cluster(lab, hosts=lab.hosts[1:])
    before.build = previous_build(LEVEL_14)
    expected = {case.name: response for case, response in GOOD}
    starts = {case.name: threading.Barrier(2) for case, _ in GOOD}
    shops: dict[Cluster, list[Shop]] = {}
    seconds: dict[Cluster, dict[str, float]] = {now: {}, before: {}}

    def begin(cluster: Cluster) -> None:
        cluster.start()
        shops[cluster] = open_shops(cluster, [case for case, _ in GOOD])

    def release(shop: Shop) -> None:
        starts[shop.name].wait()
        begin_s = patience.now()
        result = shop.release()
        seconds[shop.cluster][shop.name] = patience.now() - begin_s
        if shop.cluster is now:
            assert result.returncode == 0 and shop.states()[-1] == "done" and "HealthCheck=" not in result.stderr, result
            shop.wait_for(expected[shop.name])

    for_each([now, before], begin)
    for_each([shop for pair in zip(shops[now], shops[before]) for shop in pair], release, at_once=12)
    ratios = {name: round(seconds[now][name] / seconds[before][name], 2) for name in expected}
    total = sum(seconds[now].values()) / sum(seconds[before].values())
    print(f"the time of a release, as a multiple of that with 3.2.0: {total:.2f} in all, {ratios}")
    assert total < 1.1 and max(ratios.values()) < 1.5, seconds.values()


# Each start and each reload breaks the page if /run/NAME.armed exists. So the page works until the command has run.
BREAKS = """[Service]
ExecStartPre=-/bin/cp /run/{name}.armed /run/{name}.broken
ExecReload=/bin/cp /run/{name}.armed /run/{name}.broken
LoadCredential={name}.key
StateDirectory={name}
"""


@lab_test(tier="long", topic="publishing", hosts=2, deadline_s=600)
def test_other_commands_warn(cluster: Cluster) -> None:
    """They break a site through a second service, and keep their exit status."""
    def check(shop: Shop) -> None:
        shop.ctl("set-credential", f"{shop.name}.key", text="right")
        shop.host.write(f"{shop.directory}/{shop.changed}.d/breaks.conf", BREAKS.format(name=shop.name))
        shop.set_up()
        [home] = cluster.wait_active(shop.changed)
        other = next(host for host in cluster.hosts if host is not home)
        arguments = {"set-credential": [f"{shop.name}.key"], "move": [shop.changed, other.name, "--empty"]}
        result = shop.ctl("restart", shop.changed)
        assert result.returncode == 0 and shop.url not in result.stderr, result
        for host in cluster.hosts:
            host.write(f"/run/{shop.name}.armed", "")
        result = shop.ctl(shop.name, *arguments.get(shop.name, [shop.changed]), text="wrong")
        assert result.returncode == 0 and f"WARNING: {shop.url} " in result.stderr and result.stderr.count(".test") == 1, result

    start_proxies(cluster)
    script = "[ -e /run/{}.broken ] && respond 500; respond 200"
    for_each([Shop(cluster, None, Release(verb, Way.SERVICE, "", script.format(verb), in_api=True))
              for verb in ("restart", "try-restart", "reload", "set-credential", "move")], check)


@lab_test(tier="long", topic="publishing", hosts=2, deadline_s=600)
def test_a_change_outside_of_the_application_is_compared(cluster: Cluster) -> None:
    """Another application, the proxy and a drain each break the shop. A site that hangs has no part in their results."""
    def check(words: Sequence[str], status: int, remedy: str | None = None) -> None:
        result = shop.ctl(*words, "--deadline=60s")
        assert result.returncode == status and f"{shop.url} is no longer served" in result.stderr, result
        assert hanging.url not in result.stderr, result
        if remedy is not None:
            assert f"fleetctl rollback {remedy}\n" in result.stderr, result
            result = shop.ctl("rollback", remedy)
            assert result.returncode == 0, result
            shop.wait_for("old 200")

    script = ("[ -e /run/unfit ] && respond 500; "
              "curl -s -m 5 http://store-web.fleet.internal:8080/ | grep -q old || respond 500; respond 200")
    store, hanging = open_shops(cluster, [Release("store", Way.SERVICE, "respond 200"),
                                          Release("hanging", Way.SERVICE, "", "[ -e /run/hang ] && sleep 100; respond 200")])
    shop = Shop(cluster, None, Release("shop", Way.SERVICE, "", script, {"Needs": "store-web"}))
    shop.set_up()
    for host in cluster.hosts:
        host.write("/run/hang", "")
    check(store.prepare("new"), 1, "store/")
    shop.host.write(f"{PUBLISH}/conf.d/backend-shop-web.cfg", "http-request deny deny_status 500\n")
    check(["apply", PUBLISH], 1, "publish/")
    [home] = cluster.wait_active(shop.changed)
    next(host for host in cluster.hosts if host is not home).write("/run/unfit", "")
    check(["drain", home.name], 0)
