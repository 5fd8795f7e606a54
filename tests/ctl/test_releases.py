# SPDX-License-Identifier: Apache-2.0
"""What a command states about its release, how the record is shown, and how a release is undone. Run by test_ctl.py."""

from __future__ import annotations

import json
import os
import pwd
import shutil
import subprocess
from typing import Any

from bench import Bench, Skip
from fake_fleetd import Json
from test_rollouts import SERVICE, rollout

WEB, WORKER, DB = "shop-web.service", "shop-worker.service", "shop-db.service"
OLD, NEW = "1a2b3c4d" * 5, "5e6f7a8b" * 5
NOBODY = dict.fromkeys(("GITHUB_ACTOR", "GITLAB_USER_LOGIN", "SUDO_USER", "LOGNAME", "USER", "GITHUB_SHA", "CI_COMMIT_SHA",
                        "GIT_COMMIT"), "")
TOO_OLD = "requires fleet 3.3.0 or newer on all machines"


def release(number: int, **more: Any) -> Json:
    return {"application": "1234abcd", "applicationName": "shop", "number": number, "kind": "apply", "created": 1000 * number,
            "user": "uid 0 on node1", "login": "", "commit": "", "dirty": False, "message": "", "tag": "", "verdict": "done",
            "reason": "", "units": [{"name": WEB, "change": "changed", "revision": number, "previousRevision": number - 1}],
            **more}


def has_shop(b: Bench, level: int = 15) -> None:
    """Release 6 has changed the database. Release 7 has changed the code, with a migration."""
    b.fake.on("GET", "/level", json={"level": level, "newest": 15})
    b.fake.on("GET", "/applications", json={"applications": [{"name": "shop", "id": "1234abcd", "directory": "/srv/shop"},
                                                             {"name": "blog", "id": "5678abcd", "directory": "/srv/blog"}]})
    b.fake.on("GET", "/applications/1234abcd", json={"units": [WEB, WORKER, DB], "triggered": []})
    b.fake.on("GET", "/applications/5678abcd", json={"units": ["blog.service"], "triggered": []})
    b.fake.on("GET", "/releases", json={"releases": [release(7, login="ann", commit=NEW), release(6, commit=OLD, dirty=True)]})
    b.fake.on("GET", "/rollouts", json={"rollouts": [rollout(name, 4, "done", labels={"tier": "back" if name == DB else "front"})
                                                     for name in (DB, WEB, WORKER)]})
    b.fake.on("POST", "/rollouts",
              call=lambda body: {"units": [step(name) for name in body["units"]]} if "dryRun" in body else {})
    b.fake.on("POST", "/rollbacks", call=undone)
    for name in (WEB, WORKER, DB):
        b.fake.add(name, SERVICE, "launched")
        b.fake.on("GET", f"/rollouts/{name}", json=rollout(name, 5, "done", hash="hash3"))
        b.fake.on("GET", f"/history/{name}", json={"revisions": [rollout(name, 3, "done", commit=NEW if name == DB else OLD)]})


def step(name: str) -> Json:
    return {"name": name, "fromRevision": 4, "toRevision": 3}


def undone(body: Json) -> Json:
    response: Json = {"result": "rolled-back", "newest": 7, "returnsTo": 6, "units": [step(WEB), step(WORKER)], "warnings": [],
                      "left": [{"name": "shop-migrate.service", "cause": "job", "text": "shop-migrate.service stays"}]}
    if "release" not in body:
        response["undoes"] = 7
    if "dryRun" not in body:
        response.update(releaseNumber=8, units=[{**unit, "revision": 5} for unit in response["units"]])
    return response


def first(b: Bench, method: str, path: str, **what: Any) -> None:
    """Scripts a response that comes before those of has_shop()."""
    b.fake.on(method, path, **what)
    b.fake.rules.insert(0, b.fake.rules.pop())


def changes(b: Bench) -> list[tuple[str, Json]]:
    return [(path, body) for method, path, _, body, _ in b.fake.log
            if method == "POST" and path in ("/rollouts", "/rollbacks") and "dryRun" not in body]


# ---- what a command states ----

def shell(b: Bench, script: str) -> str:
    environment = {"PATH": os.environ["PATH"], "HOME": b.folder, "GIT_CONFIG_NOSYSTEM": "1", "EMAIL": "a@example.com",
                   "GIT_AUTHOR_NAME": "a", "GIT_COMMITTER_NAME": "a"}
    return subprocess.run(["sh", "-ec", script], cwd=b.folder, env=environment, check=True, capture_output=True, text=True).stdout


def has_checkout(b: Bench, options: str = "") -> str:
    """Returns its commit."""
    if shutil.which("git") is None:
        raise Skip("git is missing")
    b.clean()
    b.file("co/shop/web.service", SERVICE)
    b.file("co/compose.yaml", "services:\n  web: {image: 'registry.example.com/shop:1'}\n")
    b.file("co/.gitignore", "*.log\n")
    return shell(b, f"cd co; git init -q {options}; git add .; git commit -qm first; git rev-parse HEAD").strip()


def stated(b: Bench, *args: str, **env: str) -> Json:
    """The source of the command's last request."""
    b.fake.reset()
    b.fake.on("GET", "/level", json={"level": 15, "newest": 15})
    b.fake.on("POST", "/units", json={"version": 9, "units": []})
    said = b.run(*args, env={**NOBODY, "HOME": b.folder, "XDG_CONFIG_HOME": "", **env})
    assert b.posted(), said
    assert len({body["source"]["id"] for body in b.posted()}) == 1, b.posted()
    source: Json = b.posted()[-1]["source"]
    return source


def test_apply_states_the_commit_and_whether_the_tree_was_changed(b: Bench) -> None:
    for script, directory, dirty in (
            ("true", "co/shop", False),
            ("touch shop/web.service", "co/shop", False),
            ("echo '# x' >>shop/web.service", "co/shop", True),
            ("echo '# x' >>shop/web.service; git add -u", "co/shop", True),
            ("rm compose.yaml", "co/shop", True),
            ("cp shop/web.service shop/new.service", "co/shop", True),
            ("touch notes", "co/shop", False),
            ("touch shop/a.log", "co/shop", False),
            ("touch shop/mine; echo mine >>.git/info/exclude", "co/shop", False),
            ("touch shop/mine; mkdir -p ../.config/git; echo mine >../.config/git/ignore", "co/shop", False),
            ("git checkout -q --detach", "co/shop", False),
            ("git gc -q", "co/shop", False),
            ("git worktree add -q ../other; echo '# x' >>shop/web.service", "other/shop", False),
            ("git clone -q --depth=1 file://$PWD ../shallow", "shallow/shop", False),
            ("ln -s co/shop ../link", "link", False),
            ("true", "co/shop/web.service", False),
            ("echo broken >.git/index", "co/shop", None)):
        commit = has_checkout(b)
        shell(b, f"cd co; {script}")
        source = stated(b, "apply", directory, GITHUB_SHA=NEW)
        assert (source.get("commit"), source.get("dirty")) == (commit, dirty), (script, source)
    commit = has_checkout(b, "--object-format=sha256")
    assert stated(b, "apply", "co/shop").items() >= {"commit": commit, "dirty": False}.items()


def test_a_compose_file_and_a_copy_state_their_checkout(b: Bench) -> None:
    commit = has_checkout(b)
    for args in (["co/compose.yaml"], ["--as=qa", "co/compose.yaml"], ["--as=qa", "co/shop"]):
        assert stated(b, "apply", *args).items() >= {"commit": commit, "dirty": False}.items(), args


def test_no_commit_is_stated_that_is_not_known(b: Bench) -> None:
    has_checkout(b)
    b.file("plain/other.service", SERVICE)
    b.file("empty/web.service", SERVICE)
    shell(b, "git -C empty init -q")
    cases: list[tuple[list[str], dict[str, str], str | None]] = [
        (["plain"], {}, None), (["empty"], {}, None), (["co/shop"], {"PATH": b.folder}, None),
        (["co/shop", "plain"], {}, None),
        (["plain"], {"GITHUB_SHA": NEW}, NEW), (["co/shop"], {"PATH": b.folder, "CI_COMMIT_SHA": NEW}, NEW)]
    for args, env, commit in cases:
        source = stated(b, "apply", *args, **env)
        assert source.get("commit") == commit and "dirty" not in source, (args, env, source)


def test_add_now_states_no_commit(b: Bench) -> None:
    has_checkout(b)
    b.fake.on("GET", "/level", json={"level": 15, "newest": 15})
    b.fake.on("POST", "/units", json={"version": 9, "units": []})
    said = b.run("add", "--now", "publish", "co/publish", env={**NOBODY, "HOME": b.folder, "GITHUB_SHA": NEW})
    sources = [body["source"] for body in b.posted() if "source" in body]
    assert sources and not any("commit" in source or "dirty" in source for source in sources), (said, sources)


def test_reading_a_checkout_runs_nothing_that_it_configures(b: Bench) -> None:
    has_checkout(b)
    b.file("mark", f"#!/bin/sh\necho ran >>{b.folder}/marks\ncat\n")
    shell(b, f"""chmod +x mark; cd co; echo '* filter=mine' >.gitattributes; git add .; git commit -q --amend -m first
                 git config filter.mine.clean {b.folder}/mark; git config core.fsmonitor {b.folder}/mark
                 mkdir -p .git/hooks; cp ../mark .git/hooks/post-index-change; touch -d tomorrow shop/web.service
                 cp .git/index ../index""")
    commit = shell(b, "git -C co rev-parse HEAD").strip()
    assert stated(b, "apply", "co/shop").items() >= {"commit": commit, "dirty": False}.items()
    shell(b, "test ! -e marks; cmp index co/.git/index")
    shell(b, "git -C co status </dev/null; test -e marks")  # git itself does run them.


def test_the_checkout_of_another_user_is_read(b: Bench) -> None:
    if os.getuid() != 0:
        raise Skip("only root can give a checkout away")
    commit = has_checkout(b)
    shell(b, "chown -R 12345 co")
    assert stated(b, "apply", "co/shop").items() >= {"commit": commit, "dirty": False}.items()


def test_the_login_is_that_of_the_person(b: Bench) -> None:
    b.file("shop/web.service", SERVICE)
    cases: list[tuple[dict[str, str], str]] = [
        ({}, pwd.getpwuid(os.getuid()).pw_name), ({"USER": "ann"}, "ann"), ({"USER": "root", "SUDO_USER": "ann"}, "ann"),
        ({"USER": "runner", "GITHUB_ACTOR": "ann"}, "ann"), ({"USER": "root", "GITLAB_USER_LOGIN": "ann"}, "ann"),
        ({"USER": "a\x1b[2J\nb\udcff"}, "a [2J b?"), ({"USER": "a" * 500}, "a" * 61 + "...")]
    for env, login in cases:
        assert stated(b, "apply", "shop", **env)["login"] == login, env
    assert stated(b, "apply", "shop")["id"] != stated(b, "apply", "shop")["id"]


def test_release_states_the_job_without_a_checkout(b: Bench) -> None:
    has_shop(b)
    b.fake.add(WEB, SERVICE, "launched")
    b.fake.units[WEB]["releaseImage"] = "registry.example.com/shop:v1"
    b.fake.on("POST", "/pull", json={"digest": "sha256:" + "a" * 64})
    b.fake.on("POST", "/releases", json={"units": [{"name": WEB, "action": "unchanged"}]})
    said = b.run("release", "--tag=v2", "-m", "run 5", WEB, env={**NOBODY, "GITHUB_ACTOR": "ann", "GITHUB_SHA": NEW})
    bodies = [request[3] for request in b.fake.requests("POST", "/releases")]
    assert len(bodies) == 1 and bodies[0]["message"] == "run 5", (said, b.fake.log)
    assert bodies[0]["source"].items() >= {"login": "ann", "commit": NEW}.items() and "dirty" not in bodies[0]["source"], bodies


# ---- the record ----

def test_list_releases(b: Bench) -> None:
    has_shop(b)
    units = [{"name": "a", "change": "added"}, {"name": "b", "change": "changed"}, {"name": "c", "change": "removed"}]
    first(b, "GET", "/releases", json={"releases": [
        release(8, kind="rollback", returnsTo=6, undoes=7, commit=OLD, dirty=True, verdict="running"),
        release(7, kind="release", tag="v4", undoneBy=8, user="ci", login="ann", commit=NEW, message="run 5"),
        release(6, units=units, login="a\x1b[2J\tb", commit="no\ncommit")]})
    b.expect(["list-releases", "--no-legend", "shop/"], 0,
             f"shop\t8\t1970-01-01 00:00:08\trunning\tback to 6\tuid 0 on node1\t-\t1a2b3c4-dirty\t{WEB}\t-\n"
             f"shop\t7\t1970-01-01 00:00:07\tdone\ttag v4; undone by 8\tci\tann\t5e6f7a8\t{WEB}\trun 5\n"
             "shop\t6\t1970-01-01 00:00:06\tdone\tapply\tuid 0 on node1\ta [2J b\tno commit\t+a,b,-c\t-\n", "")
    b.expect(["list-releases", "--no-legend", "--full", "--fields=commit"], 0, f"{OLD}-dirty\n{NEW}\nno commit\n", "")
    items = json.loads(b.expect(["list-releases", "-o", "json", "shop"], 0, None, "")[1])
    assert len({frozenset(item) for item in items}) == 1 and [item["undoneBy"] for item in items] == [None, 8, None], items
    assert [request[2].get("application") for request in b.fake.requests("GET", "/releases")] == ["1234abcd", None, "1234abcd"]
    b.expect(["list-releases", "shoe/"], 4, "", ["Application shoe/ not found"])
    first(b, "GET", "/level", json={"level": 14})
    b.expect(["list-releases"], 1, "", [TOO_OLD])


def test_history_has_what_was_stated_behind_its_older_columns(b: Bench) -> None:
    older = ["REVISION", "STATE", "CREATED", "USER", "MESSAGE", "REASON"]
    cases: list[tuple[Json, list[str], list[str]]] = [
        ({}, older, ["-", "-"]),
        ({"login": "ann", "commit": OLD, "dirty": True}, [*older, "LOGIN", "COMMIT"], ["ann", "1a2b3c4-dirty"]),
        ({"login": "ann", "release": "v4"}, [*older[:4], "RELEASE", "DIGEST", *older[4:], "LOGIN", "COMMIT"], ["ann", "-"])]
    for more, columns, end in cases:
        b.clean()
        b.fake.add(WEB, SERVICE)
        b.fake.on("GET", f"/history/{WEB}", json={"revisions": [rollout(WEB, 3, "done", **more)]})
        head, row = b.expect(["history", WEB], 0, None, "")[1].splitlines()
        assert head.split() == columns and row.split()[-2:] == end, (head, row)


# ---- rollback ----

def test_the_rollback_of_an_application_is_one_change(b: Bench) -> None:
    has_shop(b)
    steps = f"  {WEB} goes back from revision 4 to 3\n  {WORKER} goes back from revision 4 to 3\n  shop-migrate.service stays\n"
    b.expect(["rollback", "--dry-run", "shop/"], 0, f"shop/: would undo release 7 (by ann, commit 5e6f7a8)\n{steps}", "")
    b.expect(["rollback", "--dry-run", "--release=6", "shop/"], 0,
             f"shop/: would return to release 6 (by uid 0 on node1, commit 1a2b3c4-dirty)\n{steps}", "")
    assert changes(b) == []
    b.expect(["rollback", "shop/", "--force", "-m", "broken"], 0, f"shop/: undoing release 7 (by ann, commit 5e6f7a8)\n{steps}"
             f"Rolled back {WEB} to revision 3 (now 5)\nRolled back {WORKER} to revision 3 (now 5)\n", "",
             env={**NOBODY, "USER": "bob", "GITHUB_SHA": NEW})
    (path, body), = changes(b)
    del body["source"]["id"]
    assert (path, body) == ("/rollbacks", {"application": "1234abcd", "ifNewest": 7, "force": True, "message": "broken",
                                           "source": {"login": "bob", "commit": OLD, "dirty": True}}), body


def test_what_the_arguments_of_rollback_mean(b: Bench) -> None:
    """Each change is an application's ID, or a list of units."""
    for level, args, wanted in (
            (15, ["shop/"], ["1234abcd"]), (15, ["/srv/shop/"], ["1234abcd"]), (15, ["shop/", "1234abcd/"], ["1234abcd"]),
            (15, ["shop/", "blog/"], ["1234abcd", "5678abcd"]), (15, ["shop/", WEB], ["1234abcd"]),
            (15, ["shop/", DB], ["1234abcd", [DB]]), (15, ["shop-w*"], [[WEB, WORKER]]),
            (15, ["--label=tier=back"], [[DB]]), (15, ["--label=tier=back", "shop/"], [[DB]]),
            (15, ["--to=3", "shop/"], [[DB, WEB, WORKER]]), (14, ["shop/"], [[DB, WEB, WORKER]]),
            (14, ["--force", WEB], [[WEB]])):
        b.clean()
        has_shop(b, level)
        said = b.expect(["rollback", *args], 0, None, None)
        assert [body.get("application") or body["units"] for _, body in changes(b)] == wanted, (args, changes(b))
        assert ("goes back by its own history" in said[2]) == (level == 14 and args == ["shop/"]), said


def test_a_releaser_rolls_back_where_it_may_not_ask_for_the_level(b: Bench) -> None:
    has_shop(b)
    first(b, "GET", "/level", status=403, message="not for a releaser")
    b.expect(["rollback", "--dry-run", WEB], 1, "", [TOO_OLD])
    b.expect(["rollback", WEB], 0, [f"Rolled back {WEB}"], "")
    assert [body["units"] for _, body in changes(b)] == [[WEB]], b.fake.log


def test_a_refused_rollback_changes_nothing(b: Bench) -> None:
    for level, args, code, text in (
            (14, ["--dry-run", "shop/"], 1, TOO_OLD), (14, ["--dry-run", WEB], 1, TOO_OLD),
            (0, ["--dry-run", "shop-*"], 1, TOO_OLD),
            (14, ["--release=6", "shop/"], 1, TOO_OLD), (15, ["--release=0", "shop/"], 2, "a release number"),
            (15, ["--release=", "shop/"], 2, "release"), (15, ["--release=6", WEB], 2, "one application"),
            (15, ["--release=6", "shop/", "blog/"], 2, "one application"), (15, ["--release=6", "--to=3", "shop/"], 2, "--to"),
            (15, ["--release=6", "--label=a=b", "shop/"], 2, "--label"), (15, ["shoe/"], 4, "not found")):
        b.clean()
        has_shop(b, level)
        b.expect(["rollback", *args], code, "", [text])
        assert not [request for request in b.fake.log if request[0] == "POST"], args
    for method, path, status, args, code in (
            ("GET", "/level", 500, ["shop/"], 1), ("GET", "/level", 404, ["--dry-run", WEB], 1),
            ("POST", "/rollbacks", 403, ["shop/"], 1),
            ("POST", "/rollbacks", 409, ["shop/", DB], 1), ("POST", "/rollbacks", 404, ["shop/"], 4),
            ("POST", "/rollouts", 400, ["shop/", DB], 1)):
        b.clean()
        has_shop(b)
        first(b, method, path, status=status, message="the reason")
        b.expect(["rollback", *args], code, "", ["the reason" if status != 404 or code == 4 else TOO_OLD])
        assert changes(b) == [], (path, status)


def test_a_rollback_with_nothing_to_do_says_so(b: Bench) -> None:
    back = [{"name": WEB, "cause": "back", "text": "it is back"}]
    for result, left, state, code in (("nothing", [], "done", 0), ("already-back", back, "done", 0),
                                      ("already-back", back, "paused", 1)):
        b.clean()
        has_shop(b)
        first(b, "POST", "/rollbacks", json={"result": result, "reason": "the reason", "newest": 7, "units": [], "left": left})
        first(b, "GET", f"/rollouts/{WEB}", json=rollout(WEB, 5, state))
        said = b.expect(["rollback", "-o", "json", "shop/"], code, None, ["WARNING: shop/ is not changed: the reason\n"])
        report = json.loads(said[1])
        assert report["changed"] is False and report["applications"][0]["result"] == result and changes(b) == [], report


def test_older_abbreviations_keep_their_meaning(b: Bench) -> None:
    for word, verb in (("list-re", "list-reboots"), ("list-rel", "list-releases")):
        b.expect(["help", word], 0, [f"fleetctl {verb} "], "")


def test_the_json_of_rollback_always_has_the_same_keys(b: Bench) -> None:
    for args, fault, code, changed, results in (
            (["shop/"], "", 0, True, ["ok", "ok"]), (["--dry-run", "shop/"], "", 0, True, ["ok", "ok"]),
            (["--no-block", "shop/"], "", 0, True, ["pending", "pending"]), (["shop/"], "pauses", 1, True, ["failed", "ok"]),
            (["shop/"], "is overtaken", 1, None, []), ([WEB], "", 0, True, ["ok"]), (["--dry-run", WEB], "", 0, True, ["ok"]),
            (["--no-block", WEB], "", 0, True, ["pending"]), (["none*"], "", 0, False, [])):
        b.clean()
        has_shop(b)
        if fault == "pauses":
            first(b, "GET", f"/rollouts/{WEB}", json=rollout(WEB, 5, "paused", reason="exit-code"))
        if fault == "is overtaken":
            first(b, "POST", "/rollbacks", status=409, message="release 8 has come")
            first(b, "POST", "/rollbacks", times=1, call=undone)
        report = json.loads(b.expect(["rollback", "-o", "json", *args], code, None, None)[1])
        assert list(report) == ["exitStatus", "dryRun", "changed", "applications", "units", "left", "messages"], report
        assert (report["exitStatus"], report["changed"]) == (code, changed), report
        assert [unit["result"] for unit in report["units"]] == results, report
        assert all(list(unit) == ["name", "result", "reason", "fromRevision", "toRevision", "revision"]
                   and unit["toRevision"] == 3 for unit in report["units"]), report
        assert len(report["applications"]) == len(report["left"]) == ("shop/" in args and fault != "is overtaken"), report


def test_the_rollback_of_a_unit_states_the_restored_commit_and_warns_once(b: Bench) -> None:
    for units, commit in (([WEB], OLD), ([WEB, WORKER], OLD), ([WEB, DB], None)):
        b.clean()
        has_shop(b)
        first(b, "POST", "/rollouts", json={"units": [step(name) for name in units], "warnings": ["the rest stays"]})
        b.expect(["rollback", "--dry-run", *units], 0, [f"Would roll back {WEB} from revision 4 to 3\n"],
                 "WARNING: the rest stays\n")
        b.expect(["rollback", "--force", *units], 0, [f"Rolled back {WEB}"], "WARNING: the rest stays\n", env={"GITHUB_SHA": NEW})
        (_, body), = changes(b)
        assert body["force"] is True and body["source"].get("commit") == commit, body
