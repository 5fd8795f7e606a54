# SPDX-License-Identifier: Apache-2.0
"""The decisions of the add-on updates, as tables of input and output. Run by test_ctl.py."""

from __future__ import annotations

import json
from typing import Any

from bench import Bench
from fake_fleetd import Json
from test_alert_decisions import decide

DAY = 86_400_000
NOW = 100 * DAY
OLD, NEW, OTHER, THIRD = (f"sha256:{digit * 64}" for digit in "0abc")
WIKI, CACHE = "example.org/wiki:3", "example.org/cache:1"


def table(b: Bench, module: str, program: str, rows: list[tuple[Any, Any]]) -> None:
    found = decide(b, module, f"map({program})", [given for given, _ in rows], "updates")
    for (given, expected), result in zip(rows, found, strict=True):
        assert result == expected, (json.dumps(given), result, expected)


def container(name: str = "web", **members: Any) -> Json:
    return {"name": name, "image": WIKI, "digest": OLD, "isFollowed": True, "isJob": False, "withState": None} | members


def notice(topic: str, text: str = "any words", at: int = 0, name: str = "web") -> Json:
    return {"name": name, "topic": topic, "text": text, "at": at}


def seen(digest: str = NEW, age: int = 2 * DAY, name: str = "web", image: str = WIKI) -> Json:
    return notice("newer-image", f"{digest} is the new {image}", NOW - age, name)


def release(number: int, verdict: str = "done", *digests: str, **members: Any) -> Json:
    message = "automatic update to " + " ".join(digest[7:19] for digest in digests) if digests else ""
    return {"number": number, "kind": "release" if digests else "apply", "verdict": verdict, "message": message, "created": 0,
            "user": "uid 0 on node1", "units": [{"name": "web"}]} | members


def history(digest: str, number: int = 2, **members: Any) -> Json:
    """The rollout of the digest has failed, and the leader has rolled it back."""
    return {"revisions": [{"revision": 1, "imageDigest": OLD, "state": "done", "releaseNumber": 1},
                          {"revision": 2, "imageDigest": digest, "state": "failed", "releaseNumber": number} | members,
                          {"revision": 3, "imageDigest": OLD, "state": "done", "releaseNumber": number, "automatic": True}]}


def wiki(*releases: Json, **members: Any) -> Json:
    """Without further members, its new image is due."""
    return {"id": "1", "name": "wiki/", "state": "running", "hasData": False, "containers": [container()], "untagged": [],
            "notices": [seen()], "releases": [*releases, release(1)], "histories": [], "resolved": {WIKI: {"digest": NEW}},
            "attempt": None, "settings": {}} | members


def tried(status: int, *digests: str) -> Json:
    return {"after": 1, "digests": [digest[7:19] for digest in digests or [NEW]], "status": status, "reason": "why"}


def in_vain(number: int, digest: str = NEW) -> Json:
    return release(number, "rolled-back", digest, restorePoint={"outcome": "aborted", "stopped": 1, "reason": "it is in use"})


PLAN = f'plan({{mode: "update", minAge: "2d", now: {NOW}}} + .settings)'
ABORTED = {"restorePoint": {"outcome": "aborted"}}
UPDATED = [container(digest=NEW)]
REFUSED = {WIKI: {"refusal": "too many requests"}}
FAILED = notice("update-failed.aaaaaaaaaaaa")


def test_updates_decide_for_an_image(b: Bench) -> None:
    undo, own_undo = release(3, kind="rollback"), release(3, kind="rollback", message="automatic update has failed")
    job = container("migrate", isJob=True)
    table(b, "plan", PLAN + " | .images[0].outcome", [
        (wiki(), "due"),
        (wiki(containers=UPDATED), "current"),
        (wiki(resolved={}), "unchecked"),
        (wiki(resolved=REFUSED), "delayed"),
        # The age.
        (wiki(notices=[]), "waiting"),
        (wiki(notices=[seen(age=2 * DAY - 1)]), "waiting"),
        (wiki(notices=[seen(OTHER)]), "waiting"),
        (wiki(notices=[seen(NEW[:-1] + "b")]), "waiting"),
        (wiki(notices=[], settings={"minAge": "0"}), "due"),
        (wiki(notices=[seen(age=90_000)], settings={"minAge": "2min"}), "waiting"),
        (wiki(notices=[seen(age=90_000)], settings={"minAge": "90s"}), "due"),
        # The user's word.
        (wiki(hasData=True), "held"),
        (wiki(hasData=True, containers=[container(withState="no")]), "due"),
        (wiki(hasData=True, containers=[container(withState="yes"), job]), "due"),
        (wiki(hasData=True, containers=[container(), container("z", image=CACHE, withState="yes", isFollowed=False)]), "held"),
        (wiki(hasData=True, containers=[container(withState="yes", spansMajors=True)]), "held"),
        (wiki(containers=[container(spansMajors=True)]), "due"),
        (wiki(containers=[container(), job | {"isFollowed": False}]), "held"),
        (wiki(settings={"mode": "notify"}), "held"),
        (wiki(settings={"mode": "notify"}, containers=UPDATED), "current"),
        (wiki(id="none", state=None) | {"releases": None}, "held"),
        # An older fault.
        *((wiki(state=state), "waiting") for state in ("degraded", "changing", "unknown")),
        (wiki(state="stopped", hasData=True), "unchecked"),
        *((wiki(site=site), "waiting") for site in ("down", "partly-down")),
        (wiki(release(2, kind="rollback")), "waiting"),
        (wiki(release(3), release(2, kind="rollback")), "due"),
        (wiki(own_undo, release(2, "failed", OTHER)), "due"),
        (wiki(release(2, "paused")), "waiting"),
        (wiki(release(2, created=NOW + 1)), "waiting"),
        # A stop in vain.
        (wiki(in_vain(2)), "due"),
        (wiki(in_vain(2), attempt=tried(1)), "delayed"),
        (wiki(in_vain(3), in_vain(2), attempt=tried(1)), "held"),
        (wiki(in_vain(3), in_vain(2)), "held"),
        (wiki(in_vain(3, OTHER), in_vain(2, OTHER)), "held"),
        (wiki(release(4), in_vain(3), in_vain(2)), "due"),
        # Failed digests.
        *((wiki(release(2, verdict, NEW)), "failed") for verdict in ("rolled-back", "failed", "unknown")),
        (wiki(release(4, "done", THIRD), release(3, "rolled-back", OTHER), release(2, "rolled-back", NEW)), "failed"),
        (wiki(release(2, "rolled-back", OTHER)), "due"),
        (wiki(release(3, "done", OTHER), release(2, "done", NEW)), "due"),
        (wiki(release(2, "rolled-back", NEW, **ABORTED), histories=[history(NEW)]), "due"),
        (wiki(release(2, "rolled-back"), histories=[history(NEW)]), "failed"),
        (wiki(notices=[FAILED]), "failed"),
        (wiki(notices=[FAILED], id="none") | {"releases": None}, "failed"),
        (wiki(undo, release(2, "done", NEW, undoneBy=3)), "waiting"),
        (wiki(release(4), undo, release(2, "done", NEW)), "failed"),
        (wiki(release(2, "failed", NEW), containers=UPDATED, state="degraded"), "failed"),
        (wiki(release(3), release(2, "rolled-back", NEW), containers=UPDATED, notices=[FAILED]), "current"),
        (wiki(containers=[container(digest=NEW), job]), "current"),
        (wiki(containers=[container(isJob=True)]), "due"),
        # The add-on's message from another user.
        *((wiki(release(2, "rolled-back", NEW, user=user)), "due") for user in ("client ci", "client uid 0", "ann (uid 1) on a")),
        (wiki(own_undo | {"user": "client ci"}, release(2, "failed", OTHER)), "waiting"),
        # After tonight's release.
        (wiki(release(2, "done", NEW), attempt=tried(0), containers=UPDATED), "updated"),
        (wiki(release(2, "done", NEW), attempt=tried(1), containers=UPDATED), "failed"),
        (wiki(release(2, "rolled-back", NEW), attempt=tried(1)), "failed"),
        (wiki(release(2, "rolled-back", NEW, **ABORTED), attempt=tried(1)), "delayed"),
        (wiki(attempt=tried(1)), "delayed"),
        (wiki(release(2, "paused", NEW), attempt=tried(1), containers=UPDATED), "held"),
    ])


def test_updates_release_the_images_of_an_application_together(b: Bench) -> None:
    def both(wiki_digest: str, *releases: Json, **members: Any) -> Json:
        return wiki(*releases, containers=[container(), container("migrate", isJob=True), container("cache", image=CACHE)],
                    resolved={WIKI: {"digest": wiki_digest}, CACHE: {"digest": OTHER}}, settings={"minAge": "0"}, **members)

    failed, blamed = release(2, "rolled-back", NEW, OTHER), [history(NEW), history(OTHER, takenAlong=True)]
    table(b, "plan", PLAN + " | .release.units", [
        (both(NEW), ["cache", "web", "migrate"]),
        (both(OLD), ["cache"]),
        (both(NEW, failed, histories=blamed), None),
        (both(THIRD, failed, histories=blamed), ["cache", "web", "migrate"]),
        (both(THIRD, failed), ["web", "migrate"]),
    ])


def test_updates_roll_back_only_without_data(b: Bench) -> None:
    def after(verdict: str, *later: Json, status: int = 1, **members: Any) -> Json:
        return wiki(*later, release(2, verdict, NEW), **{"attempt": tried(status), "containers": UPDATED} | members)

    table(b, "plan", PLAN + " | .rollback != null", [
        (after("failed"), True),
        (after("done"), True),
        (after("done", status=0), False),
        (after("rolled-back"), False),
        (after("paused"), False),
        (after("failed", hasData=True), False),
        (after("failed", release(3)), False),
        (after("failed", attempt=None, state="degraded"), False),
        (after("failed", containers=[container(digest=NEW, hasFailureRule=True)]), False),
    ])


def test_updates_send_each_notice_once(b: Bench) -> None:
    delayed, bad = notice("update-delayed"), release(2, "rolled-back", NEW)
    plans = [
        (wiki(notices=[]), ["info newer-image"]),
        (wiki(notices=[seen(age=1)]), []),
        (wiki(notices=[seen(OTHER)]), ["info newer-image", "info 2d 3d tag-moves"]),
        (wiki(notices=[seen(OTHER), notice("tag-moves")]), ["info newer-image"]),
        (wiki(notices=[seen(age=1), notice("tag-moves")]), []),
        (wiki(notices=[seen(), notice("tag-moves")], containers=UPDATED), ["clear newer-image", "clear tag-moves"]),
        (wiki(resolved={WIKI: {"digest": OLD}}, notices=[seen(), FAILED, delayed]),
         ["clear newer-image", "clear update-failed.aaaaaaaaaaaa", "clear update-delayed"]),
        (wiki(bad, attempt=tried(1)), ["warning update-failed.aaaaaaaaaaaa", "clear newer-image"]),
        (wiki(bad), ["warning update-failed.aaaaaaaaaaaa", "clear newer-image"]),
        (wiki(bad, notices=[seen(OTHER)]), ["info update-failed.aaaaaaaaaaaa", "clear newer-image"]),
        (wiki(notices=[delayed], settings={"minAge": "0"}), ["info newer-image"]),
        (wiki(bad, notices=[FAILED]), []),
        (wiki(bad, notices=[FAILED], containers=[container("a"), container()]), []),
        (wiki(bad, notices=[FAILED], resolved={}), []),
        (wiki(bad, notices=[FAILED], resolved=REFUSED), ["info 3d update-delayed"]),
        (wiki(bad, notices=[FAILED], resolved={WIKI: {"digest": OTHER}}),
         ["info newer-image", "clear update-failed.aaaaaaaaaaaa"]),
        (wiki(notices=[seen(), delayed], resolved=REFUSED), []),
        (wiki(notices=[seen(), delayed], attempt=tried(1)), []),
        (wiki(hasData=True), ["warning update-held.aaaaaaaaaaaa"]),
        (wiki(containers=[container(isFollowed=False)]), ["clear newer-image"]),
    ]
    made = decide(b, "plan", f"map({PLAN})", [given for given, _ in plans], "updates")
    table(b, "notices", 'changes("3d") | map(.[1:index("--") + 2] - ["--"] | map(sub("^--(.*=)?"; "")) | join(" "))',
          [(plan, expected) for plan, (_, expected) in zip(made, plans)])


def test_updates_find_containers_and_data(b: Bench) -> None:
    def unit(name: str = "web.service", *options: str, **members: Any) -> Json:
        return {"name": name, "taggedImage": WIKI, "imageDigest": OLD, "autoUpdate": True, "options": [
            dict(zip(("section", "name", "value"), option.split(" ", 2))) for option in options]} | members

    def cluster(*units: Json, sticky: str = "pg-member@1.service") -> Json:
        others = [{"name": name} for name in ("pg.service", "pg-member@1.service", "mail.service")]
        return {"units": [*units, *others], "data": [{"name": sticky}], "notices": [], "applications": [
            {"id": "1", "name": "wiki", "units": [each["name"] for each in units if each["name"] != "alone.service"]},
            {"id": "2", "name": "pg", "units": ["pg.service", "pg-member@1.service"]},
            {"id": "3", "name": "mail", "units": ["mail.service"]}]}

    plain = unit("db.service", autoUpdate=None, taggedImage=CACHE)
    table(b, "survey", 'survey("update")[0].hasData', [
        (cluster(unit()), False),
        (cluster(unit(), plain, sticky="db.service"), True),
        (cluster(unit(), plain | {"writesMount": True}), True),
        (cluster(unit("web.service", "Service StateDirectory web")), True),
        (cluster(unit("web.service", "X-Fleet Needs mail pg:db")), True),
        (cluster(unit("web.service", "X-Fleet Needs pg.service", "X-Fleet Needs ", "X-Fleet Needs mail")), False),
    ])
    table(b, "survey", 'survey("update")[0].containers[0].withState', [
        (cluster(unit("web.service", *(f"X-Fleet RollbackWithState {value}" for value in values.split(",")[1:]))), expected)
        for values, expected in [("", None), (",True", "yes"), (",yes,off", "no"), (",yes,", None)]])
    rows = [cluster(unit(), unit("worker.service"), plain),
            cluster(unit("web@1.service", replicaOf="web@.service"), unit("web@.service")),
            cluster(unit(taggedImage=None)), cluster(unit("alone.service")), cluster(plain)]
    for mode, expected in {"update": [["1 web.service"], ["1 web@.service"], [], ["none alone.service"], []],
                           "notify": [["1 db.service", "1 web.service"], ["1 web@.service"], [], ["none alone.service"],
                                      ["1 db.service"]]}.items():
        table(b, "survey", f'[survey("{mode}")[] | .id + " " + queries("{mode}"; {{}}).body.unit]', list(zip(rows, expected)))
    table(b, "survey", 'survey("notify")', [(cluster(unit("alone.service", "Service Type oneshot")), [])])
    table(b, "survey", f'[survey("update")[] | queries("update"; {json.dumps(REFUSED)})]', [(rows[0], [])])


def test_updates_keep_a_registrys_words_on_one_line(b: Bench) -> None:
    table(b, "survey", '. as $last | {unit: "web"} | resolution({ticket: "1"}; $last)', [
        ({"digest": NEW, "trusted": True, "ticket": "2"}, {"unit": "web", "digest": NEW, "trusted": True, "ticket": "1"}),
        ({"digest": NEW + "\n"}, {"refusal": "no response"}),
        (None, {"refusal": "no response"}),
        ({"pending": True}, {"refusal": "the pull takes too long"}),
        ({"error": {"message": "a\n--clear\x1b[2J\u202e$(b)\\(1)"}}, {"refusal": "a --clear [2J $(b)\\(1)"}),
        ({"error": {"message": "a" * 9000}}, {"refusal": "a" * 300}),
    ])
