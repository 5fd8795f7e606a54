# SPDX-License-Identifier: Apache-2.0
"""What a team does, and what happens to it. An act begins with a cluster at rest, and leaves three servers and good releases."""

from __future__ import annotations

import json
import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from typing import Any

import updates
from docker import give_docker
from lab import Host
from restore_points import names_period
from year.draw import Act
from year.judge import RECOVER_S, SERVE_S, Command, Judge
from year.laws import POSTGRES_SITES
from year.site import holds_within
from year.visitor import SITES

ACTS: dict[str, Act] = {}
HOSTS = (*SITES, "leader", "primary")  # See Site.host().
RELEASES = tuple(f"release {site}" for site in SITES)
TIMER = "[Timer]\nOnCalendar={}\nAccuracySec=1s\n[X-Fleet]\nUpdateWatchSec=1s\n"
HANDOVER_S = 6  # So long a change of the primary interrupts writes. Some succeed meanwhile, so four in a row do not end it.
DIGEST_S = 20  # The period of the job of notes while an act watches it.
POSTS = "upper/var/lib/private/posts"  # In Host.dir.
JOB = "[Service]\nType=oneshot\n{}\n[X-Fleet]\nRunOnce=yes\n"
CONNECT = "fleetctl run -q --like=postgres-admin connect"
PEER = "[Service]\nExecStart=/bin/sh %Y/peer.sh\n[X-Fleet]\nReplicas=3\nConflicts=blog-peer@*\nAnnounce=8002\nUpdateWatchSec=1s\n"
BROKER = ("[Service]\nExecStart=socat TCP-LISTEN:${PORT},reuseaddr,fork PIPE\n"
          "[X-Fleet]\nAnnounce=1883\nDynamicPort=yes\nPublish=tcp://broker.test:1883\nUpdateWatchSec=1s\n")
OLD_FILE = "/etc/systemd/system/report.service"
PEER_SCRIPT = """\
until [ "$(getent ahostsv4 all.blog-peer.fleet.internal | grep -c STREAM)" = 3 ]; do sleep 1; done
exec socat TCP-LISTEN:8002,reuseaddr,fork PIPE
"""


def act(*choices: Sequence[str], overlaps: Sequence[str] = (),
        seeds: str = "123") -> Callable[[Callable[..., None]], Callable[..., None]]:
    def register(function: Callable[..., None]) -> Callable[..., None]:
        ACTS[function.__name__.replace("_", "-")] = Act(function, choices, overlaps, seeds)
        return function
    return register


# Steps that several acts share.

@contextmanager
def blog_with(judge: Judge, files: dict[str, str], may_fail: bool = False) -> Iterator[Command]:
    """A change of the database interrupts the blog, because its old copy stops first."""
    interrupted = ["blog"] if any(name.startswith("blog-db") for name in files) else []
    for name, text in files.items():
        judge.site.write(f"blog/{name}", text)
    with judge.interrupting(*interrupted):
        command = judge.run("fleetctl apply blog/", may_fail)
    yield command
    with judge.interrupting(*interrupted):
        judge.run(f"(cd blog; rm {' '.join(files)}; find -type d -empty -delete); fleetctl apply --prune blog/")


def database_drop_in(judge: Judge, text: str) -> dict[str, str]:
    return {f"{judge.site.data_unit('blog')}.d/act.conf": text}


def require_version(judge: Judge, site: str) -> None:
    seen, good = judge.site.get(site, "/"), str(judge.site.good_version[site])
    judge.require(2, seen == good, f"{site} serves version {seen}, and not {good}")


def release_flaw(judge: Judge, site: str, flaw: str) -> int | None:
    return judge.run(judge.site.prepare_release(site, judge.site.build(site, flaw), flaw), may_fail=True).status


def revert(judge: Judge, site: str) -> None:
    judge.run(judge.site.prepare_release(site, judge.site.good_version[site]))
    require_version(judge, site)


@contextmanager
def shutting_down(judge: Judge, host: Host, verb: str) -> Iterator[None]:
    """The host is down when the block begins."""
    handed_over = POSTGRES_SITES if host is judge.site.host("primary") else ()
    judge.site.step_away_from(host)
    with judge.interrupting(*handed_over):
        with judge.interrupting(*judge.interrupted_by("shutdown", host)):
            host.systemctl(verb, check=False)  # The shutdown may end it before it exits.
            assert holds_within(RECOVER_S, lambda: not host.is_up, 0.2), f"{host.name} does not shut down"
            yield
            judge.require_serving(2, f"systemctl {verb}", RECOVER_S)
        if handed_over:
            time.sleep(HANDOVER_S)


def boot(judge: Judge) -> None:
    for host in judge.site.servers:
        if not host.is_up:
            host.boot()
    judge.site.cluster.wait_ready(3, RECOVER_S)


def replace(judge: Judge, old: Host) -> None:
    judge.site.servers.remove(old)
    judge.site.servers.append(judge.site.spares.pop(0))
    judge.site.run_setup(judge.site.servers[-1:], f"--replace={old.name}")
    judge.require_serving(2, "setup --replace")


def have_backup(judge: Judge) -> None:
    if judge.site.saved_at is None:
        judge.site.saved_at = time.monotonic()
        judge.run("fleetctl run --like=backup-data save-now")


def require_round(judge: Judge, site: str, since: float) -> None:
    def has_ended() -> bool:
        asked = time.monotonic()
        mirror.update(judge.site.mirror(site))
        return bool(mirror["fault"]) or (mirror["ageSeconds"] is not None and asked - mirror["ageSeconds"] > since + 1)

    mirror = judge.site.mirror(site)
    judge.require(3, holds_within(RECOVER_S, has_ended) and not mirror["fault"], f"the mirror has stopped: {mirror['fault']}")


def require_home(judge: Judge, law: int, host: Host, occasion: str) -> None:
    judge.require(law, holds_within(RECOVER_S, lambda: judge.site.host("blog") is host),
                  f"the blog's data is not on {host.name} after {occasion}")


@contextmanager
def database_port_taken(host: Host) -> Iterator[None]:
    host.run(["systemd-run", "--collect", "--unit=squatter", "socat", "TCP-LISTEN:7000,bind=127.0.0.1,reuseaddr,fork", "PIPE"])
    assert holds_within(SERVE_S, lambda: host.run(["ss", "-Hltn", "src 127.0.0.1:7000"]).stdout, 0.2)
    yield
    host.systemctl("stop", "squatter")


def ask_neighbour(judge: Judge, command: Future[str]) -> list[bool]:
    """Whether each request has succeeded, until the command has ended."""
    results = []
    while not command.done():
        results.append(judge.site.get("notes", "/neighbour") is not None)
        time.sleep(0.5)
    return results


# Releases.

@act(SITES, overlaps=["change-leader"], seeds="112233")
def release(judge: Judge, site: str) -> None:
    judge.site.good_version[site] = judge.site.build(site)
    with judge.running(judge.site.prepare_release(site, judge.site.good_version[site])):
        judge.meanwhile()
    require_version(judge, site)


@act(SITES)
def rollback(judge: Judge, site: str) -> None:
    """The blog's database has an older change, which must stay. Its restart would cost requests."""
    earlier = {"blog-db.service.d/cache.conf": "[Service]\nEnvironment=CACHE=1G\n"}
    with blog_with(judge, earlier) if site == "blog" else nullcontext():
        judge.run(judge.site.prepare_release(site, judge.site.build(site)))
        judge.run(f"fleetctl rollback {site}/")
        require_version(judge, site)
        newest, undone = judge.site.listed(f"list-releases {site}/")[:2]
        judge.require(2, newest["verdict"] == "done" and undone["undoneBy"] == newest["number"], "the record lacks the rollback")
        revert(judge, site)


@act(SITES, ["crash", "never-listens", "wrong-port", "unhealthy"], seeds="1223")
def release_broken(judge: Judge, site: str, flaw: str) -> None:
    judge.require(2, release_flaw(judge, site, flaw) == 1, f"the release with the flaw '{flaw}' does not exit with 1")
    revert(judge, site)


@act(SITES)
def release_on_localhost(judge: Judge, site: str) -> None:
    release_broken(judge, site, "localhost")


@act(["good", "crash"], seeds="12")
def update_at_night(judge: Judge, image: str) -> None:
    """The shop follows a tag for two nights. Only the first one has a release."""
    site, flaw = judge.site, "" if image == "good" else image
    site.push_shop("nightly", site.good_version["shop"])
    site.write("shop/container.d/night.conf", "[Container]\nAutoUpdate=registry\n[X-Fleet]\nRollbackWithState=no\n")
    judge.run("fleetctl apply shop/ && fleetctl release shop/ --tag=nightly && fleetctl add --now updates -E MIN_AGE=0")
    before, version = site.listed("list-releases shop/")[0]["number"], site.build("shop", flaw)
    site.push_shop("nightly", version, flaw)
    if not flaw:
        site.good_version["shop"] = version
    for _ in range(2):
        judge.run("fleetctl start updates")
        require_version(judge, "shop")
    judge.require(2, site.listed("list-releases shop/")[0]["number"] == before + 1, "the nights have not made one release")
    warnings = [notice for notice in site.listed("list-notices shop/") if notice["topic"].startswith("update-failed.")]
    judge.require(3, len(warnings) == bool(flaw), f"{len(warnings)} notices say that the update has failed")
    revert(judge, "shop")
    judge.run("fleetctl destroy updates/ && rm -r updates shop/container.d && fleetctl apply shop/")


@act()
def release_absent_tag(judge: Judge) -> None:
    release_broken(judge, "shop", "absent")


@act(seeds="2")
def release_behind_redirect(judge: Judge) -> None:
    """Only a request that came by HTTPS gets the error."""
    release_broken(judge, "blog", "redirect")


@act(SITES, ["errors", "hangs-up"])
def release_failing_later(judge: Judge, site: str, flaw: str) -> None:
    """The release passes its health check, so only its URL shows the flaw."""
    judge.rest(is_thorough=True)
    since = time.monotonic()
    judge.require(2, release_flaw(judge, site, flaw) == 1, f"the release with the flaw '{flaw}' does not exit with 1")
    if judge.serves(site):
        require_version(judge, site)
    else:
        judge.require_alert(site, next(visit.began for visit in judge.site.visits(site, since) if not visit.is_acknowledged))
    revert(judge, site)


@act(["shop", "blog"], overlaps=["change-leader"])
def release_failing_without_client(judge: Judge, site: str) -> None:
    def verdict() -> str:
        return str(judge.site.listed(f"list-releases {site}/")[0]["verdict"])

    judge.run(judge.site.prepare_release(site, judge.site.build(site, "errors"), "errors") + " --no-block")
    judge.meanwhile()
    holds_within(RECOVER_S, lambda: verdict() == "rolled-back")
    judge.require(2, verdict() == "rolled-back", f"a release whose URL fails has the verdict '{verdict()}'")
    require_version(judge, site)
    revert(judge, site)


@act(SITES)
def release_warming_up(judge: Judge, site: str) -> None:
    """An odd but good release. It responds with 503 at first."""
    status = release_flaw(judge, site, "warm-up")
    judge.require(2, status == 0, f"a release with a warm-up exits with {status}")
    judge.require(2, judge.site.get(site, "/") == str(judge.site.last_version), "the release with a warm-up does not serve")
    revert(judge, site)


@act(["shop", "blog"], seeds="12")
def release_maintenance_page(judge: Judge, site: str) -> None:
    """A team can mean it, so only the team undoes it."""
    with judge.interrupting(site):
        command = judge.run(judge.site.prepare_release(site, judge.site.build(site, "maintenance"), "maintenance"), may_fail=True)
        judge.require(2, command.status == 1 and f"fleetctl rollback {site}/" in command.output,
                      "a maintenance page does not exit with 1, and name the rollback")
        judge.require(2, not judge.serves(site, 5), "a maintenance page was rolled back")
        judge.run(f"fleetctl rollback {site}/")
    require_version(judge, site)
    revert(judge, site)


@act(["shop", "blog"], seeds="23")
def release_losing_page(judge: Judge, site: str) -> None:
    """Only the front page is gone."""
    command = judge.run(judge.site.prepare_release(site, judge.site.build(site, "lost-page"), "lost-page"))
    judge.require(2, "404" in command.output and "HealthCheck=" in command.output, "a lost page is released without a warning")
    judge.require_alert(site, judge.began)
    judge.run(f"fleetctl rollback {site}/")
    require_version(judge, site)
    revert(judge, site)


@act(seeds="1")
def release_broken_migration(judge: Judge) -> None:
    judge.site.write("shop/shop-report.timer.d/often.conf", "[Timer]\nOnCalendar=*:*:0/15\n")
    judge.run("fleetctl apply shop/")
    judge.require(2, release_flaw(judge, "shop", "migration") == 1, "a release whose migration fails does not exit with 1")
    count = len(judge.site.get("shop", "/reports"))
    judge.require(2, holds_within(RECOVER_S, lambda: judge.site.get("shop", "/reports")[count:]), "the timer has stopped")
    judge.require(2, str(judge.site.last_version) not in judge.site.get("shop", "/reports"),
                  "the timer has run the release whose migration has failed")
    revert(judge, "shop")
    judge.run("rm -r shop/shop-report.timer.d; fleetctl apply shop/")


@act(seeds="23")
def release_broken_database(judge: Judge) -> None:
    """Its old copy must stop first, and its rollout pauses."""
    crash = database_drop_in(judge, "[Service]\nEnvironment=FLAW=crash\n")
    with judge.interrupting("blog"), blog_with(judge, crash, may_fail=True):
        judge.type_remedies("blog")


@act()
def rename(judge: Judge) -> None:
    old = judge.site.data_unit("blog")
    with judge.interrupting("blog"):
        judge.run(f"mv blog/{old} blog/{old.replace('.', '-new.')}; fleetctl apply --prune blog/")
    judge.site.saved_at = None  # Without --from, a restore finds only the snapshots with the unit's present name.


@act(overlaps=["change-leader"])
def release_stop_first(judge: Judge) -> None:
    """As a Compose service does by default."""
    path = "notes/compose.yaml"
    text = (judge.site.files / path).read_text()
    judge.site.write(path, re.sub(r" *UpdateOrder: .*\n", "", text))
    with judge.interrupting("notes"):
        release(judge, "notes")
    judge.site.write(path, text)
    revert(judge, "notes")


@act(SITES)
def release_slow_page(judge: Judge, site: str) -> None:
    """An odd but good release."""
    status = release_flaw(judge, site, "slow-page")
    judge.require(2, status == 0, f"a release with a slow page exits with {status}")
    judge.require(2, judge.site.get(site, "/") == str(judge.site.last_version), "the release with a slow page does not serve")
    revert(judge, site)


@act(seeds="13")
def release_slow_start(judge: Judge) -> None:
    """An odd but good release. For systemd, TimeoutSec= limits only the stop of such a service."""
    slow = database_drop_in(judge, "[Service]\nTimeoutSec=10\nEnvironment=FLAW=slow-start\n")
    with blog_with(judge, slow, may_fail=True) as command:
        judge.require(2, command.status == 0, f"a release that listens after its TimeoutSec= exits with {command.status}")


@act(seeds="12")
def restart_peer(judge: Judge) -> None:
    """Each replica listens only when it has found all three."""
    def require_peers(occasion: str) -> None:
        def silent() -> list[str]:
            return [host.name for host in judge.site.servers if not host.run(["ss", "-Hltn", "sport 8002"]).stdout]

        if not holds_within(SERVE_S, lambda: not silent()):
            judge.require(2, False, f"after {occasion}, the replicas on {silent()} still wait for their peers")

    with blog_with(judge, {"blog-peer@.service": PEER, "peer.sh": PEER_SCRIPT}):
        require_peers("their first start")
        judge.run("fleetctl restart blog-peer@2")
        require_peers("a restart")


@act(["pages", "web"])
def rename_in_compose(judge: Judge, name: str) -> None:
    """The one would hide the data, and the other would double its writer."""
    path = "notes/compose.yaml"
    text = (judge.site.files / path).read_text()
    judge.site.write(path, re.sub(rf"{name}(?!\.env)", "renamed", text))
    command = judge.run(f"FLEETCTL_BUILDER=podman fleetctl apply {path}", may_fail=True)
    judge.require(2, command.status == 1 and ("--prune" if name == "web" else "--force") in command.output,
                  f"renaming {name} is not refused with a remedy")
    judge.site.write(path, text)


@act(seeds="2")
def preview(judge: Judge) -> None:
    """A branch forgets to give its URL another name. Then its preview comes and goes."""
    text = (judge.site.files / "notes/compose.yaml").read_text()
    text = re.sub(r" *(Mirror|Failover)\w+: .*\n", "", text).replace("build: .", f"image: {judge.site.registry.address}/shop:1")
    apply = "fleetctl apply --as=pr-1 --prune notes/branch.yaml"
    judge.site.write("notes/branch.yaml", text.replace("https://notes.test", "https://notes.test/health"))
    command = judge.run(apply, may_fail=True)
    judge.require(2, command.status == 1 and "visitors of notes-web" in command.output, "a preview takes a path of the site")

    judge.site.write("notes/branch.yaml", text.replace("https://notes.test", "http://pr-1.test"))
    judge.require(2, "Published http://pr-1.test" in judge.run(apply).output, "the preview is not published")
    require_version(judge, "notes")
    judge.run("fleetctl destroy --purge pr-1/; rm notes/branch.yaml")
    require_version(judge, "notes")


@act(overlaps=["change-leader"], seeds="13")
def reschedule_in_compose(judge: Judge) -> None:
    """The job has the new schedule at once, and then gets a release between two runs."""
    def runs() -> list[tuple[int, str]]:
        """The due time of each, in periods, and its version."""
        return [(int(at) // DIGEST_S, version) for at, version in judge.site.get("notes", "/digests") or [] if at >= since]

    path = "notes/compose.yaml"
    text = (judge.site.files / path).read_text()
    judge.site.write(path, text.replace("*:0/3", f"*:*:0/{DIGEST_S}"))
    with judge.running(judge.site.prepare_release("notes", judge.site.good_version["notes"])):
        judge.meanwhile()
    since = (time.time() // DIGEST_S + 1) * DIGEST_S
    judge.site.good_version["notes"] = judge.site.build("notes")
    judge.run(judge.site.prepare_release("notes", judge.site.good_version["notes"]))
    holds_within(3 * DIGEST_S, lambda: str(judge.site.good_version["notes"]) in dict(runs()).values())
    seen, first = runs(), int(since) // DIGEST_S
    judge.require(2, seen and seen[-1][1] == str(judge.site.good_version["notes"]), f"the job lacks the release: {seen}")
    judge.require(2, [period for period, _ in seen] == list(range(first, first + len(seen))),
                  f"the job has not run once in each period from {first} on: {seen}")
    judge.site.write(path, text)
    revert(judge, "notes")


@act(overlaps=["change-leader"], seeds="23")
def scale_in_compose(judge: Judge) -> None:
    """The neighbour gets replicas, and loses them again. The site asks it all the time."""
    path = "notes/compose.yaml"
    text = (judge.site.files / path).read_text()
    for count in (2, 1):
        judge.site.write(path, text.replace("    image: ", f"    scale: {count}\n    image: ") if count > 1 else text)
        with ThreadPoolExecutor() as pool:
            applied = pool.submit(judge.site.shell, judge.site.prepare_release("notes", judge.site.good_version["notes"]))
            asked = pool.submit(ask_neighbour, judge, applied)
            if count > 1:
                judge.meanwhile()
        applied.result()
        judge.require(2, all(asked.result()), f"with {count} as its replicas, requests to the neighbour fail: {asked.result()}")
        running = [unit for unit, _ in judge.site.places() if unit.startswith("notes-neighbour")]
        judge.require(2, len(running) == count, f"{running} run, and not {count} containers")


# Updates with a restore point.

@contextmanager
def notes_with_restore_points(judge: Judge) -> Iterator[None]:
    """The last restore point stays, for later acts to end."""
    path = "notes/compose.yaml"
    text = (judge.site.files / path).read_text()
    judge.site.write(path, text.replace("UpdateOrder: start-first", "RollbackWithState: yes"))
    yield
    judge.site.write(path, text)
    revert(judge, "notes")


@contextmanager
def one_stop(judge: Judge) -> Iterator[None]:
    """The interruption excuses only the proxies' own page."""
    began = time.monotonic()
    with judge.interrupting("notes"):
        with judge.without("notes"):
            yield
        judge.require_serving(2, "the stop")
    failed = [visit for visit in judge.site.visits("notes", began) if not visit.is_acknowledged]
    others = [visit for visit in failed if visit.status != 503 or "being updated" not in visit.text]
    judge.require(2, failed and not others, f"of {len(failed)} failed visits, these lack the page of an update: {others[:3]}")


def restore_point_of_notes(judge: Judge) -> dict[str, Any]:
    reply = judge.site.shell("curl -sf --unix-socket /run/fleet.sock http://fleet/fleet/v1/restore-points")
    return max((point for point in json.loads(reply)["restorePoints"] if point["applicationName"] == "notes"),
               key=lambda point: point["id"])


@act(overlaps=["change-leader"])
def update_with_state(judge: Judge) -> None:
    with notes_with_restore_points(judge), one_stop(judge):
        release(judge, "notes")


@act(overlaps=["change-leader"])
def update_with_state_broken(judge: Judge) -> None:
    """The new version deletes all uploads, and crashes."""
    with notes_with_restore_points(judge):
        text = judge.site.prepare_release("notes", judge.site.build("notes"), "wipes")
        with one_stop(judge), judge.running(text, may_fail=True) as command:
            judge.meanwhile()
        judge.require(2, command.status == 1 and "no write is lost" in command.output, "the failed update has not returned")
        require_version(judge, "notes")


@act(seeds="13")
def update_with_state_beside_tunnel(judge: Judge) -> None:
    """The neighbour is connected to an outside host, so a broken update waits for the team."""
    path = "notes/compose.yaml"
    command = "/usr/bin/python3 /program.py serve"
    tunnel = f"sh -c 'sleep 9999 | nc {judge.site.registry.address.replace(':', ' ')} & exec {command}'"
    with notes_with_restore_points(judge):
        judge.site.write(path, (judge.site.files / path).read_text().replace(f"{command}\n", f"{tunnel}\n"))
        with one_stop(judge):
            release(judge, "notes")
        with judge.interrupting("notes"):
            with judge.without("notes"):
                text = judge.site.prepare_release("notes", judge.site.build("notes"), "wipes")
                output = judge.run(text, may_fail=True).output
            judge.require(1, "may be a tunnel" in output and "no write is lost" not in output, "the data has returned by itself")
            judge.run("fleetctl rollback --with-state notes/")
        require_version(judge, "notes")


@act()
def rollback_with_state(judge: Judge) -> None:
    """It may discard only the writes since the stop, and must name that period."""
    with notes_with_restore_points(judge):
        version = judge.site.build("notes")
        with one_stop(judge):
            judge.run(judge.site.prepare_release("notes", version))
        point = restore_point_of_notes(judge)
        with one_stop(judge):
            output = judge.run("fleetctl rollback --with-state notes/").output
        require_version(judge, "notes")
        if judge.require(1, names_period(output, point), "rollback --with-state does not name the period that it discards"):
            stopped = point["stopped"] / 1000 - time.time() + time.monotonic()
            later = {visit.name for visit in judge.site.visits("notes", stopped) if visit.text == json.dumps(str(version))}
            judge.record.written_off |= {("uploads", name) for name in later}
            judge.require(1, later and not later & set(judge.site.get("notes", "/stored")["uploads"]), "the later writes stay")


# Passwords, certificates and alerts.

def require_notes_variables(judge: Judge, text: str, occasion: str) -> None:
    seen = judge.site.shell("fleetctl exec notes-web env").splitlines()
    lacking = [line for line in text.splitlines() if not line.startswith("#") and line not in seen]
    judge.require(2, not lacking, f"notes lacks {lacking} after {occasion}")


@act(["missing", "empty"], seeds="13")
def release_without_secrets(judge: Judge, how: str) -> None:
    """As a colleague or a CI job does."""
    path = judge.site.files / "notes/web.env"
    text = path.read_text()
    if how == "missing":
        path.unlink()
    else:
        judge.site.write("notes/web.env", re.sub("=.*", "=", text))
    version = judge.site.build("notes")
    command = judge.run(judge.site.prepare_release("notes", version))
    judge.site.good_version["notes"] = version
    judge.site.write("notes/web.env", text)
    judge.require(2, "web keeps the cluster's value" in command.output, "apply does not say that the values stay")
    require_version(judge, "notes")
    require_notes_variables(judge, text, "a release without secrets")


@act(seeds="2")
def change_env_file(judge: Judge) -> None:
    text = (judge.site.files / "notes/web.env").read_text()
    changed = text.replace("hooks.test/first", "hooks.test/second")
    judge.site.write("notes/web.env", changed)
    revert(judge, "notes")
    require_notes_variables(judge, changed, "a change of its env_file")
    judge.run("fleetctl rollback notes/")
    judge.site.write("notes/web.env", text)
    require_notes_variables(judge, text, "a rollback")


@act(POSTGRES_SITES, seeds="12")
def change_database_password(judge: Judge, site: str) -> None:
    judge.run(f"printf %s $(openssl rand -hex 16) | fleetctl set-credential --no-restart postgres.password.{site}")
    with judge.interrupting(site):
        judge.run("fleetctl start postgres-admin; sleep 5")  # Until program.py has closed its old connections.


@act(seeds="3")
def protect_and_roll_back(judge: Judge) -> None:
    with blog_with(judge, {"blog-web@.service.d/staff.conf": "[X-Fleet]\nPublishPassword=/admin staff\n"}):
        judge.require(2, not judge.site.get("blog", "/admin"), "the protected page is open")
        judge.run(f"printf ann:{judge.began} | fleetctl set-credential publish.password.staff")
        judge.require(2, judge.site.get("blog", "/admin", "-u", f"ann:{judge.began}"), "the new password does not work")
        output = judge.run("fleetctl rollback blog-web@").output
        judge.require(2, "password" in output.lower(), "a rollback removes the password, and does not say so")


@act()
def store_expired_certificate(judge: Judge) -> None:
    judge.site.make_certificate("expired.pem", "-not_before 20200101000000Z -not_after 20210101000000Z")
    judge.run("fleetctl set-credential publish.own.team --file=expired.pem", may_fail=True)
    judge.run("fleetctl set-credential publish.own.team --file=valid.pem")


@act(seeds="1")
def colleague_leaves(judge: Judge) -> None:
    """The mail server refuses one of two addresses."""
    judge.run("echo MAIL_TO=gone@team.test ops@team.test >>alerts/alerts.env; fleetctl apply alerts/")
    with blog_with(judge, {"blog-import.service": JOB.format("ExecStart=/bin/false")}, may_fail=True):
        judge.require_alert("blog-import", judge.began)
    judge.run("sed -i /gone@/d alerts/alerts.env; fleetctl apply alerts/")


@act(overlaps=["release shop", "move shop"], seeds="23")
def timer_hangs(judge: Judge) -> None:
    with blog_with(judge, {"blog-feed.timer": TIMER.format("*:*:0/5"),
                           "blog-feed.service": JOB.format("ExecStart=/bin/sleep infinity")}):
        since = time.monotonic()
        judge.meanwhile()
        judge.require_alert("blog-feed", since)


# Data.

@act(SITES, overlaps=["release blog", "store-expired-certificate"])
def console(judge: Judge, site: str) -> None:
    with judge.running(f"fleetctl {'run --like=' if site == 'blog' else 'exec '}{judge.site.data_unit(site)} cat"):
        opened_by = time.monotonic() + 5
        judge.meanwhile()
        require_round(judge, site, opened_by)


@act(["shop", "notes"], overlaps=["release shop", "change-leader"], seeds="13")
def one_off(judge: Judge, site: str) -> None:
    """A new container has the site's uploads, and neither disturbs the mirror nor gets visitors."""
    with judge.running(f"fleetctl run --like={site}-web sh -c 'ls /uploads | grep -q . && cat'"):
        opened_by = time.monotonic() + 10
        judge.meanwhile()
        require_round(judge, site, opened_by)
    judge.run(f"fleetctl run -t --like={site}-web sh -c 'test -t 0' </dev/null")


@act(SITES, overlaps=["change-leader"])
def move(judge: Judge, site: str) -> None:
    mirror, earlier = judge.site.mirror(site), judge.site.events("move.started")[-1:]
    with judge.interrupting(site), judge.running(f"fleetctl move {mirror['unit']}"), judge.without(site):
        holds_within(SERVE_S, lambda: judge.site.events("move.started")[-1:] != earlier, 0.5)
        judge.meanwhile()
    judge.require(4, judge.site.mirror(site)["home"] == mirror["mirror"], f"{mirror['unit']} has not moved to its mirror")


@act(["mirror", "third"], seeds="12")
def move_to_taken_port(judge: Judge, role: str) -> None:
    home, mirror = judge.site.host("blog"), judge.site.mirror_host("blog")
    [target] = {mirror} if role == "mirror" else set(judge.site.servers) - {home, mirror}
    with database_port_taken(target), judge.interrupting("blog"):
        status = judge.run(f"fleetctl move {judge.site.data_unit('blog')} {target.name}", may_fail=True).status
        judge.require(2, status == 1, f"a move whose unit cannot start exits with {status}")
        judge.require_serving(2, "the failed move")
        require_home(judge, 2, home, "the failed move")


@act()
def move_past_unfit_host(judge: Judge) -> None:
    """fleet's first choice lacks the program. The unit has no mirror, which would decide the target."""
    program, unit = "/usr/local/bin/wiki", "wiki.service"
    for host in judge.site.servers:
        host.write(program, "#!/bin/sh\nhostname >>/var/lib/wiki/homes\nexec sleep infinity\n", 0o755)
    judge.site.write(unit, f"[Service]\nExecStart={program}\nStateDirectory=wiki\n[X-Fleet]\nUpdateWatchSec=1s\n")
    forecast = judge.site.shell(f"fleetctl apply {unit} >&2; fleetctl move --dry-run {unit}")
    [home] = judge.site.cluster.where(unit)
    [unfit] = (host for host in judge.site.cluster.others_of(home) if f" to {host.name} " in forecast)
    [fit] = set(judge.site.servers) - {home, unfit}
    unfit.run(["rm", program])
    judge.run(f"fleetctl move {unit}", may_fail=True)
    homes = judge.site.shell(f"fleetctl exec {unit} cat /var/lib/wiki/homes").split()
    judge.require(4, homes == [home.name, fit.name], f"{unit} fits on {fit.name}, but has run on {homes}")
    judge.run(f"fleetctl clean --what=moved {unit}; fleetctl destroy {unit}; fleetctl clean --what=state {unit}")


@act(overlaps=["release-absent-tag", "store-expired-certificate"], seeds="13")
def empty_inbox(judge: Judge) -> None:
    for verb in ("touch", "rm"):
        judge.site.shell(f"fleetctl exec {judge.site.data_unit('blog')} {verb} /var/lib/inbox/letter")
        since = time.monotonic()
        judge.meanwhile()
        require_round(judge, "blog", since)


@act(seeds="2")
def restore_deleted_posts(judge: Judge) -> None:
    have_backup(judge)
    judge.run(f"fleetctl exec {judge.site.data_unit('blog')} python3 -m sqlite3 /var/lib/posts/posts.db 'DELETE FROM posts'")
    with judge.interrupting("blog"):
        judge.restore(f"--replace {judge.site.data_unit('blog')}", ["posts"])
        judge.require_serving(2, "the restore")


@act(["stay", "move"], seeds="13")
def undo_restore(judge: Judge, then: str) -> None:
    """The restore keeps the mirror, and its undo finds the replaced data. The warning lists all that its advice deletes."""
    def copies(text: object) -> set[str]:
        return set(re.findall(r"\.fleet-move-\d+-", str(text)))

    have_backup(judge)
    assert judge.site.saved_at
    unit, mirror = judge.site.data_unit("blog"), judge.site.mirror_host("blog")
    posts = set(judge.site.get("blog", "/stored")["posts"])
    with judge.interrupting("blog"):
        with judge.without(*SITES):
            output = judge.run(f"fleetctl restore --replace {unit}").output
        judge.require_serving(2, "the restore")
    require_round(judge, "blog", time.monotonic())
    judge.require(3, judge.site.mirror_host("blog") is mirror, "the restore has ended the mirror")
    with judge.interrupting("blog"):
        with judge.without(*SITES):
            if then == "move":
                judge.run(f"fleetctl move {unit}")
            judge.run(re.findall("To return to the earlier data: (.*)", output)[0])
        judge.taken_back["posts"] = (judge.site.saved_at, time.monotonic())
        judge.require_serving(2, "the undo")
    lacking = posts - set(judge.site.get("blog", "/stored")["posts"])
    judge.require(1, not lacking, f"the undo has not brought back {len(lacking)} posts")
    [reason] = (problem["reason"] for problem in judge.site.problems()
                if (problem["kind"], problem["unit"]) == ("old-data-kept", unit))
    clean = judge.run(f"fleetctl clean --what=moved --dry-run {unit}", may_fail=True)
    errors = [line for line in clean.output.splitlines() if not line.startswith("Would delete")]
    is_excused = bool(errors) and all(line.endswith("that machine was removed") for line in errors)
    judge.require(4, clean.status == 0 or is_excused, f"the dry run of clean has failed: {errors}")
    deleted = copies(re.findall("Would delete.*", clean.output))
    judge.require(4, deleted == copies(reason) or f"all {len(deleted)} copies" in reason,
                  f"clean would delete {deleted}, but the warning says: {reason}")


@act(seeds="1")
def restore_dropped_table(judge: Judge) -> None:
    have_backup(judge)
    with judge.interrupting("shop"):
        with judge.without("shop"):
            judge.run(f"{CONNECT} shop psql -c 'DROP TABLE orders'")
        judge.restore("--replace --database=shop", ["orders"])
        judge.require_serving(2, "the restore")


def require_saved_orders(judge: Judge, user: str, database: str) -> None:
    orders = judge.site.shell(f"{CONNECT} {user} psql -d {database} -Atc 'TABLE orders'").split()
    lacking = [visit for visit in judge.site.visits("shop") if visit.is_acknowledged and visit.ended < (judge.site.saved_at or 0)
               and visit.name not in orders and ("orders", visit.name) not in judge.record.written_off]
    judge.require(1, orders and not lacking, f"{database} lacks {len(lacking)} orders from before the backup")


@act(seeds="2")
def restore_beside(judge: Judge) -> None:
    have_backup(judge)
    judge.run("fleetctl restore --database=shop --into=shop_old")
    require_saved_orders(judge, "shop", "shop_old")
    judge.site.shell(f"{CONNECT} shop dropdb shop_old")


@act(seeds="13")
def rehearse_restore(judge: Judge) -> None:
    have_backup(judge)
    judge.run("fleetctl restore --replace --from=shop/ --database=staging")
    require_saved_orders(judge, "staging", "staging")


@act(seeds="23")
def restore_interrupted(judge: Judge) -> None:
    """The client ends during the download."""
    def has_ended() -> bool:
        return all(notice["topic"] != "restore" for notice in judge.site.listed("list-notices"))

    have_backup(judge)
    assert judge.site.saved_at
    with judge.interrupting("blog"):
        judge.site.shell(f"exec 3< <(exec fleetctl restore --replace {judge.site.data_unit('blog')});"
                         "grep -q Downloading <&3; kill $!")
        judge.require(3, holds_within(RECOVER_S, has_ended), "the restore does not finish without its client")
        judge.taken_back["posts"] = (judge.site.saved_at, time.monotonic())
        judge.require_serving(2, "the restore")


# PostgreSQL.

@act(seeds="13")
def set_wrong_parameter(judge: Judge) -> None:
    judge.site.write("postgres/conf.d/wrong.conf", "shared_preload_libraries = 'absent'\n")
    judge.require(2, judge.run("fleetctl apply postgres/", may_fail=True).status == 1, "a wrong parameter is accepted")
    judge.run("rm postgres/conf.d/wrong.conf; fleetctl apply postgres/")


@act(seeds="2")
def set_parameter(judge: Judge) -> None:
    judge.site.write("postgres/conf.d/more.conf", "max_connections = 120\n")
    with judge.interrupting(*POSTGRES_SITES):
        judge.run("fleetctl apply postgres/")
    value = judge.site.shell(f"{CONNECT} shop psql -Atc 'SHOW max_connections'").strip()
    judge.require(2, value == "120", f"max_connections is still {value}")


@act()
def purge_needed_database(judge: Judge) -> None:
    command = judge.run("fleetctl destroy --purge postgres/", may_fail=True)
    judge.require(2, command.status == 1 and all(site in command.output for site in POSTGRES_SITES),
                  "no refusal names both sites")


# Updates of a host.

@contextmanager
def updating(judge: Judge, role: str) -> Iterator[Host]:
    """A job runs on the host meanwhile. Neither it nor another unit may be restarted."""
    host = judge.site.host(role)
    host.write("/run/export", "")
    judge.site.write("export.service", JOB.format("ExecStart=/bin/sh -c 'echo >>/run/export; sleep infinity'")
                     + f"MachineID={host.machine_id}\n")
    earlier = max((event["number"] for event in judge.site.events("unit.interrupted")), default=0)
    with judge.running("fleetctl start --no-block export.service"):
        assert holds_within(RECOVER_S, lambda: host.read("/run/export"), 0.5), "the job does not begin"
        yield host
        host.sync()
    restarted = [event["unit"] for event in judge.site.events("unit.interrupted") if event["number"] > earlier]
    judge.require(2, host.read("/run/export") == "\n", "the job has run twice")
    judge.require(2, not restarted, f"the update has restarted {restarted}")
    judge.site.shell("fleetctl destroy export.service")


@act(["shop", "blog", "primary"])
def update_c_library(judge: Judge, role: str) -> None:
    with updating(judge, role) as host:
        updates.replace_c_library(host)


@act(seeds="1")
def reinstall_podman(judge: Judge) -> None:
    with updating(judge, "shop") as host:
        updates.reinstall_podman(host)


@act(seeds="2")
def restart_docker(judge: Judge) -> None:
    with updating(judge, "shop") as host:
        give_docker(host, compose=False)
        host.systemctl("restart", "docker", timeout=RECOVER_S)


@act(seeds="13")
def reload_nftables(judge: Judge) -> None:
    remedy = "podman network reload --all"
    with_containers = [site for site in ("shop", "notes") if judge.site.host(site) is judge.site.host("shop")]
    with updating(judge, "shop") as host, judge.interrupting(*with_containers):
        updates.reload_nftables(host)
        judge.require_alert(f"{host.name} fails a check", time.monotonic())
        judge.require(5, remedy in str(judge.site.problems()), "no problem names the remedy for the deleted rules")
        host.run(remedy.split())
        judge.require_serving(5, f"'{remedy}'")


@act(seeds="3")
def use_rust_coreutils(judge: Judge) -> None:
    with updating(judge, "primary") as host:
        updates.use_rust_coreutils(host)
    reboot(judge, "primary")


# Hosts.

@act(seeds="112233")
def change_leader(judge: Judge) -> None:
    judge.run(f"fleetctl transfer-leadership {judge.site.cluster.others_of(judge.site.host('leader'))[0].name}")


@act(HOSTS, seeds="1122233")
def restart_fleetd(judge: Judge, role: str) -> None:
    """As an update of the package does. It is no shutdown, so nothing moves."""
    homes = list(map(judge.site.host, judge.site.names))
    judge.site.host(role).systemctl("restart", "fleetd")
    judge.site.cluster.wait_ready(3, RECOVER_S)
    judge.require_serving(2, "a restart of fleetd")
    judge.require(2, list(map(judge.site.host, judge.site.names)) == homes, "a restart of fleetd has moved data")


@act(("start-limit", "requirement"), seeds="12")
def service_outage(judge: Judge, kind: str) -> None:
    """A helper of the blog goes down with something that it needs on its host, and returns without a command."""
    host, ready = judge.site.host("blog"), "/run/year-ready"
    tie = "[Unit]\nBindsTo=year-base.service\nAfter=year-base.service\n" if kind == "requirement" else ""
    commands = f"[Service]\nRestart=always\nExecStartPre=/bin/test -e {ready}\nExecStart=/bin/sleep infinity\n"
    host.write(ready, "")
    host.write("/run/systemd/system/year-base.service", commands + "RestartSec=3\n")
    with blog_with(judge, {"blog-helper.service": f"{tie}{commands}[X-Fleet]\nMachineID={host.machine_id}\nUpdateWatchSec=1s\n"}):
        host.run(["rm", ready])
        host.systemctl("kill", "--signal=KILL", "year-base" if tie else "blog-helper")
        is_told = holds_within(SERVE_S, lambda: any("fleet starts it again" in each["reason"] for each in judge.site.problems()))
        judge.require(3, is_told, "no problem says when the helper starts again")
        host.write(ready, "")
        judge.require(3, holds_within(RECOVER_S, lambda: host.is_active("blog-helper.service")), "the helper stays down")
    host.systemctl("stop", "year-base")


@act(seeds="3")
def program_is_missing(judge: Judge) -> None:
    """Another unit takes the place of a helper of the blog. The first host that the helper gets lacks its program."""
    home, lacking, able = judge.site.servers
    helper = "[Service]\nRestart=always\nExecStart=/run/year-program infinity\n[X-Fleet]\nUpdateWatchSec=2s\n"
    other = "[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nReplaces=blog-helper.service\n"
    for host in (home, able):
        host.write("/run/year-program", "#!/bin/sh\nexec sleep \"$@\"\n", 0o755)
    judge.run(f"fleetctl cordon {lacking.name} {able.name}")
    with blog_with(judge, {"blog-helper.service": helper}):
        judge.site.write("evictor.service", other)
        judge.run("fleetctl start evictor.service")
        judge.run(f"fleetctl uncordon {lacking.name}")
        has_failed = holds_within(RECOVER_S, lambda: lacking.show("blog-helper.service", "ActiveState") == "failed")
        judge.require(4, has_failed, f"the helper has not gone to {lacking.name}")
        judge.run(f"fleetctl uncordon {able.name}")
        judge.require(3, holds_within(RECOVER_S, lambda: able.is_active("blog-helper.service")), "the helper stays down")
    judge.run("fleetctl destroy evictor.service; rm evictor.service")
    for host in (home, able):
        host.run(["rm", "/run/year-program"])


@act(HOSTS, overlaps=["release blog"], seeds="12233")
def drain(judge: Judge, role: str) -> None:
    host = judge.site.host(role)
    before, plan = judge.site.places(), judge.site.listed(f"plan --drain={host.name}")
    with judge.interrupting(*judge.interrupted_by("drain", host)):
        status = judge.run(f"fleetctl drain {host.name}", may_fail=True).status
        judge.require(4, (status == 0) == plan["ok"], f"contrary to the plan, the drain exits with {status}")
        judge.require_plan(plan, before)
        judge.require_serving(4, "the drain")
    judge.meanwhile()
    judge.run(f"fleetctl uncordon {host.name}")


@act(HOSTS, seeds="11233")
def reboot(judge: Judge, role: str) -> None:
    host = judge.site.host(role)
    host.hold_reboots()
    with shutting_down(judge, host, "reboot"):
        host.hold_reboots(False)
        assert holds_within(SERVE_S, lambda: host.is_up), f"{host.name} does not boot"


@act(SITES)
def poweroff(judge: Judge, role: str) -> None:
    with shutting_down(judge, judge.site.host(role), "poweroff"):
        pass
    boot(judge)


@act(HOSTS, overlaps=RELEASES, seeds="12233")
def power_cut(judge: Judge, role: str) -> None:
    host = judge.site.host(role)
    with judge.losing(host):
        judge.require_alert(host.name, time.monotonic())
    judge.meanwhile()
    boot(judge)


@act(seeds="1")
def power_cut_with_cleanup_timer(judge: Judge) -> None:
    job = JOB.format("DynamicUser=yes\nUser=posts\nStateDirectory=posts\nExecStart=/bin/true")
    with blog_with(judge, {"blog-clean.timer": TIMER.format("yearly"), "blog-clean.service": job}):
        power_cut(judge, "blog")


@act(seeds="2")
def power_cut_in_rollout(judge: Judge) -> None:
    """A rollout is paused while its revision starts. The next release comes between the power cut and the failover."""
    home = judge.site.host("blog")
    judge.site.write("blog/blog-web@.service.d/slow.conf", "[Service]\nTimeoutStartSec=1h\nEnvironment=FLAW=never-listens\n")
    judge.run("fleetctl apply --no-block blog/")
    judge.run("fleetctl pause blog-web@; rm blog/blog-web@.service.d/slow.conf")
    require_round(judge, "blog", time.monotonic())
    judge.site.good_version["blog"] = judge.site.build("blog")
    with judge.losing(home, released=("blog-web@",)):
        judge.site.cluster.wait_leader()
        judge.run(judge.site.prepare_release("blog", judge.site.good_version["blog"]) + " --no-block")
    boot(judge)
    revert(judge, "blog")


@act(seeds="3")
def power_cut_with_damaged_copies(judge: Judge) -> None:
    """An admin deletes an old upload in the home's copy, and overwrites another one in the mirror's copies."""
    deleted, changed, *_ = judge.site.get("shop", "/stored")["uploads"]
    require_round(judge, "shop", time.monotonic())
    for host, name, damage in ((judge.site.host("shop"), deleted, "rm"), (judge.site.mirror_host("shop"), changed, "shred -x")):
        assert host.run(["sh", "-c", f"find /var/lib/containers/storage/volumes/.fleet-move-* -name {name} "
                                     f"-exec {damage} {{}} ';' -print"]).stdout, f"{host.name} has no copy to damage"
    require_round(judge, "shop", time.monotonic())
    power_cut(judge, "shop")


@act(["unchanged", "changed"], seeds="23")
def power_cut_with_unfit_mirror(judge: Judge, data: str) -> None:
    """The unit cannot start on its mirror. If its attempts have changed the data there, the return needs a person."""
    def has_failed() -> bool:
        return any(f"{judge.site.data_unit('blog')} has failed" in problem["summary"] for problem in judge.site.problems())

    note_start = database_drop_in(judge, "[Service]\nExecStartPre=/bin/sh -c 'date >>%S/posts/starts'\n")
    with blog_with(judge, note_start) if data == "changed" else nullcontext():
        judge.require_protection("blog")
        home, mirror = judge.site.host("blog"), judge.site.mirror_host("blog")
        judge.intact.add("blog")
        with database_port_taken(mirror), judge.interrupting("blog"):
            with judge.interrupting(*judge.interrupted_by("power-cut", home)), judge.without("blog"):
                judge.cut_power(home)
                require_home(judge, 4, mirror, "the power cut")
                judge.require(3, holds_within(RECOVER_S, has_failed), "the failure on the mirror is no problem")
                judge.require_outage("blog")
                judge.require_serving(4, f"the loss of {home.name}", RECOVER_S)
            boot(judge)
            if data == "changed":
                with judge.without(*SITES):
                    judge.take_kept_copy("blog")
            require_home(judge, 5, home, "its return")
            judge.require_serving(5, f"the return of {home.name}", RECOVER_S)


@act(seeds="1")
def boot_without_data(judge: Judge) -> None:
    home, mirror = judge.site.host("blog"), judge.site.mirror_host("blog")
    with judge.interrupting(*judge.interrupted_by("power-cut", home)):
        judge.cut_power(home)
        shutil.rmtree(home.dir / POSTS)
        boot(judge)
        require_home(judge, 4, mirror, "a boot without it")
        judge.require_serving(4, "a boot without data", RECOVER_S)


@act(seeds="2")
def boot_with_old_data(judge: Judge) -> None:
    """The provider puts a snapshot back. The team notices that two rounds later, and takes the mirror's newer copy."""
    home = judge.site.host("blog")
    home.freeze()
    snapshot = subprocess.check_output(["tar", "-C", home.dir, "--format=posix", "-c", POSTS])
    home.thaw()
    mirrored_until = time.monotonic() + 5
    require_round(judge, "blog", mirrored_until)
    with judge.interrupting(*judge.interrupted_by("power-cut", home)):
        judge.cut_power(home)
        shutil.rmtree(home.dir / POSTS)
        subprocess.run(["tar", "-C", home.dir, "-x"], input=snapshot, check=True)
        boot(judge)
        judge.require_serving(4, "a boot with old data", RECOVER_S)
    require_home(judge, 4, home, "a boot with old data")
    judge.require_alert(judge.site.data_unit("blog"), mirrored_until)
    judge.require_protection("blog")
    require_round(judge, "blog", time.monotonic())
    with judge.interrupting("blog"):
        judge.take_kept_copy("blog")
    judge.intact.add("blog")
    judge.taken_back["posts"] = (mirrored_until, time.monotonic())


@act()
def reach_another_application(judge: Judge) -> None:
    """The shop's container connects to the blog, which it does not need. A server is the control."""
    address = judge.site.shell("getent hosts blog-web.fleet.internal").split()[0]
    judge.site.shell(f"curl -sfm20 http://{address}:8080/")
    said = judge.site.shell(f"fleetctl exec shop-web wget -qO- -T 5 http://{address}:8080/ 2>&1 || true")
    judge.require(2, "refused" in said, f"the shop is not refused at the blog: {said}")
    judge.require(3, holds_within(SERVE_S, lambda: "Needs=-blog-web" in judge.site.shell("fleetctl status shop-web")),
                  "status does not explain the refusal")


@act(seeds="13")
def publish_port(judge: Judge) -> None:
    """A program of one server has the port at first. That stops no site."""
    def serves(host: Host) -> bool:
        return judge.site.outside.run(["socat", "-t3", "-", f"TCP:{host.ip}:1883"], input="ping", check=False).stdout == "ping"

    busy, *others = judge.site.servers
    busy.run(["systemd-run", "--unit=old-broker", "--collect", "socat", "TCP-LISTEN:1883,reuseaddr,fork", "SYSTEM:echo old"])
    assert holds_within(SERVE_S, lambda: busy.run(["ss", "-Hltn", "sport = 1883"]).stdout, 0.2), "old-broker does not listen"
    judge.site.write("broker/broker.service", BROKER)
    refused = judge.run("fleetctl apply broker/", may_fail=True)
    judge.require(2, refused.status == 1 and busy.name in refused.output, "apply does not name the host whose port is taken")
    judge.run("fleetctl apply --force broker/")
    judge.require(2, all(map(serves, others)), "a server with a free port does not serve it")
    busy.systemctl("stop", "old-broker")
    judge.require(2, holds_within(SERVE_S, lambda: serves(busy)), f"{busy.name} does not serve the port that has become free")
    judge.run("fleetctl destroy broker/; rm -r broker")


@act(seeds="23")
def leave_old_unit_file(judge: Judge) -> None:
    """Each server has a disabled file from the time before fleet."""
    def runs_on() -> list[str]:
        return [host.read(f"/proc/{host.main_pid('report.service')}/cmdline").split("\0")[1]
                for host in judge.site.servers if host.is_active("report.service")]

    for host in judge.site.servers:
        host.write(OLD_FILE, "[Service]\nExecStart=/bin/sleep 1000\n[Install]\nWantedBy=multi-user.target\n")
    judge.site.write("report/report.service", "[Service]\nExecStart=/bin/sleep 2000\n[X-Fleet]\nUpdateWatchSec=1s\n")
    refused = judge.run("fleetctl apply report/", may_fail=True)
    judge.require(2, refused.status == 1 and OLD_FILE in refused.output and not runs_on(), "apply does not refuse the old file")
    for host in judge.site.servers:
        host.run(["rm", OLD_FILE])
    judge.run("fleetctl apply report/")
    judge.require(2, runs_on() == ["2000"], f"the report runs as {runs_on()}")
    judge.run("fleetctl destroy report/; rm -r report")


@act(seeds="112233")
def read_metrics(judge: Judge) -> None:
    def ask(path: str, *options: str) -> str:
        return judge.site.shell(f"curl -sSfm20 metrics.fleet.internal:9090/api/v1/{path} {shlex.join(options)} 2>&1 || true")

    def machines(query: str) -> list[str]:
        said = ask("query", "--data-urlencode", f"query={query}")
        return sorted(one["metric"]["machine"] for one in json.loads(said)["data"]["result"]) if said[:1] == "{" else [said]

    def follows() -> bool:
        found[:] = map(machines, ("timestamp(fleet_machine_used_memory_bytes) > time() - 30", "up{job='proxies'} == 1"))
        return found == [servers, servers]

    servers = sorted(host.name for host in judge.site.servers)
    found: list[list[str]] = []
    if not holds_within(RECOVER_S, follows):
        judge.require(3, False, f"metrics has the machines {found[0]} and the proxies {found[1]}: {ask('targets?state=active')}")


@act(seeds="1")
def replace_dead_host(judge: Judge) -> None:
    """The blog's database has no automatic failover, and so needs a person."""
    have_backup(judge)
    by_hand = database_drop_in(judge, "[X-Fleet]\nFailoverMaxLossSec=\nFailoverDelaySec=\n")
    with blog_with(judge, by_hand), judge.interrupting("blog"):
        home = judge.site.host("blog")
        with judge.losing(home, by_hand="blog"):
            judge.require_outage("blog")
        with judge.without("blog"):
            replace(judge, home)
        if not judge.type_remedies("blog"):
            judge.restore("--lost --replace blog/", ["posts"])
            judge.require_serving(2, "the restore")


@act(SITES, seeds="223")
def use_device(judge: Judge, role: str) -> None:
    """A container finds the only host with its device, and keeps running when the device is pulled out."""
    host, device = judge.site.host(role), "/dev/ttyYEAR0"
    host.run(["mknod", "-m", "666", device, "c", "1", "5"])  # As /dev/zero.
    judge.site.write("radio.container", f"[Container]\nImage={judge.site.registry.address}/shop:1\nExec=sleep 9999\n"
                                        f"StopSignal=KILL\nAddDevice={device}\n[X-Fleet]\nUpdateWatchSec=1s\n")
    judge.run("fleetctl apply radio.container")
    pid = host.main_pid("radio.service")
    host.run(["rm", device])
    is_named = holds_within(60, lambda: any(problem["kind"] == "device-gone" for problem in judge.site.problems()))
    judge.require(3, is_named, f"no problem names the loss of {device}")
    judge.require(2, bool(pid) and host.main_pid("radio.service") == pid, f"radio.service does not keep running on {host.name}")
    judge.run("fleetctl destroy radio.service")
