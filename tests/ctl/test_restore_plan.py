# SPDX-License-Identifier: Apache-2.0
"""The plan of a restore, from recorded responses. node1 has shop-web, blog-web and the second members of postgres."""

from __future__ import annotations

import json
import re
import subprocess
from typing import Any

from bench import Bench
from test_addon_scripts import TOP, pretend
from test_alert_decisions import decide

# The rows change the recording with these functions.
CHANGES = """
def id_of($host): .machines[] | select(.hostname == $host).machine;
def unit($name): .data[] | select(.name == $name + ".service");
def state($host; $state): (.machines[] | select(.hostname == $host).state) = $state
    | .data[].targets = [.machines[] | select(.state == "ready").machine];
def lose: state("node1"; "lost");
def lose_all: .machines[].machine += "new" | state(""; "");
def move($name; $host): unit($name).machineID = id_of($host);
def directory($name; $path): unit($name) |= (.directories = [$path] | .group.directories = [$path]);
def mirror($host): .mirrors = [{unit: "shop-web.service", hasCopy: true, mirrorID: id_of($host)}];
def snapshot($tag): .snapshots[] | select(any(.tags[]; . == $tag));
def second($changes): .snapshots += [snapshot("database=shop") + {id: "22222222"} + $changes];
def wanted($state): (.files[] | select(.unit == "shop-web.service").dstate) = $state;
def uploads: unit("blog-web").application = "postgres" | .named[].units += ["blog-web.service"];
def kept_on($host): unit("shop-web").restores = [{id: 1800000000000, machineID: id_of($host)}] | del(.snapshots) | state(""; "")
    | .kept = [kept_queries as $query | select($query[0] == id_of($host)) | {machine: $query[0], name: "shop"}];
def unrecorded_on($hosts): del(.snapshots) | state(""; "") | [id_of($hosts[])] as $ids
    | def ask(queries): [queries | select((.[0] | IN($ids[])) and any(.[]; . == "shop")) | {machine: .[0], name: "shop"}];
      .kept = ask(kept_queries) | .found = ask(search_queries);
def needs: unit("blog-web").neededBy = [{unit: "shop-web.service", application: "shop"}];
"""
OLD = 'del(snapshot("dump"))'
UNDO = "--undo=1800000000000 --replace shop/"
LATER = 'time: "2027-01-02T03:00:00Z"'

# The arguments, a change, and a pattern for the plan. An error is its last line, behind "!".
PLANS = [
    ("shop/", ".", "!shop-web.service is active"),
    ("--replace shop/", ".", "shop from snapshot 49a7d306.*Left out: the database shop of postgres/.* --database=shop$"),
    ("--replace shop/", 'unit("shop-web").updating = true', "!shop/ is being updated in one stop"),
    ("--replace shop/", 'unit("blog-web").updating = true', "^shop-web.service on "),
    ("--replace --database=shop", '(.data[] | select(.application == "postgres")).updating = true',
     "!postgres/ is being updated"),
    ("--replace shop/", "needs", "Left out: the data of blog/"),
    ("--replace blog/", "needs", "concerns: shop-web.service\n"),
    ("--replace --database=shop shop/", ".", "49a7d306.*0d6a5cf5 [^\n]*$"),
    ("--replace --database=shop postgres/", ".", "^The database shop [^\n]*\nThis also concerns: shop-web.service$"),
    ("--replace --database=shop postgres/", "uploads", "^blog-web.service on [^@]*The database shop [^@]*$"),
    ("--replace --database=shop", "uploads", "Left out: the files of blog-web.service. "),
    ("--database=shop --into=old postgres/", "uploads", "^The new database old [^\n]*$"),
    ("--database=shop", ".", "!.*Add --replace"),
    ("--database=shop --into=old", ".", "^The new database old [^\n]*$"),
    ("--replace --database=shop --into=blog", ".", "!The database blog exists"),
    ("--database=shop --into=old shop/", ".", "!--into restores only"),
    ("--replace --database=shop", f"second({{{LATER}}})", "snapshot 22222222"),
    ("--replace --database=shop --before=1798858800", f"second({{{LATER}}})", "snapshot 0d6a5cf5"),
    ("--replace --database=shop --snapshot=0d", f"second({{{LATER}}})", "snapshot 0d6a5cf5"),
    ("--replace --database=shop", 'second({time: "2027-01-02T03:00:00.5+01:00"})', "snapshot 0d6a5cf5"),
    ("--replace --database=shop", f'second({{{LATER}, hostname: "fleet-ab"}})', "0d6a5cf5.*--from-cluster=ab"),
    ("--replace --database=shop --cluster=ab", 'second({hostname: "fleet-ab"})', "22222222 .* of the cluster ab"),
    ("--replace --database=shop", OLD, "!No snapshot has a dump"),
    ("--replace --from=shop/ --database=staging", ".", "^The database staging .* 0d6a5cf5"),
    ("--replace --from=shop/ --database=shop", ".", "!--from=shop/ must not change"),
    ("--replace --from=shop/ shop/", ".", "!--from=shop/ must not change"),
    ("--replace --from=shop/ blog/", ".", "/var/lib/blog from snapshot 49a7d306.*passwords .* of shop/"),
    ("--from=shop/ blog/", ".states = []", "!blog-web.service has data of its own"),
    ("--replace --allow-empty shop/", ".snapshots = null", "!No snapshot has data"),
    ("--replace postgres/", ".", "^(The database [^\n]*\n){4}This also concerns: blog-web.service, shop-web.service$"),
    ("--replace postgres/", OLD, "^(postgres-[^\n]*\n[^\n]* from snapshot [^\n]*\n?){6}$"),
    ("--replace postgres/", f'snapshot("data") += {{{LATER}}}', "member-3 from snapshot"),
    ("--replace postgres/", f'snapshot("unit=postgres-etcd@1.service") += {{{LATER}}}', "^The database"),
    ("--replace postgres/", 'second({time: "2026-01-01T00:00:00Z", tags: ["dump", "unit=postgres-admin.service", "database=x"]})',
     "Left out: the database x"),
    ("--replace postgres/", ".present = null", "!.* --allow-empty postgres/"),
    ("--replace --allow-empty postgres/", ".present = null", "member-3 starts empty.*new database shop"),
    ("--lost postgres/", 'lose_all | .present = null | snapshot("database=shop").time = "2026-01-01T00:00:00Z"',
     "database shop of"),
    ("--lost postgres/", 'lose_all | .present = null | del(snapshot("database=shop"))', "!.*shop, which units use"),
    ("--from=shop/ --database=absent", ".", "!.*Create it first"),
    ("--from=postgres/ --database=shop --into=old", '.servers += [.servers[0] + {unit: "a", application: "a", replaced: []}]',
     "old of postgres/"),
    ("--replace postgres-member@2", ".", "!.*restored together"),
    ("--lost", "lose", r"^blog-web.service on (node.):.*shop-web.service on (?!\1).*member@2.service is left out"),
    ("--lost", "lose_all | .present = null",
     r"r@1.service on (node.).*@2.service on (?!\1)(node.).*@3.service on (?!\1|\2).*new data"),
    ("--lost shop/", 'state("node1"; "joining")', "left out, because node1 is joining.*confirm-lost.*!No such unit"),
    ("--lost shop/", 'lose | mirror("node2")', "!.*fleetctl move --mirror shop-web.service"),
    ("--lost --replace shop/", 'lose | mirror("node2")', "49a7d306[^\n]*$"),
    ("--lost shop/", 'lose | mirror("node1")', "49a7d306"),
    ("--lost shop/", 'lose | directory("blog-web"; "shop/a") | move("blog-web"; "node2")', "on node3"),
    ("--lost shop/", 'lose | directory("blog-web"; "shop/a") | move("blog-web"; "node3")', "on node2"),
    ("--lost --machine=node2 shop/", 'lose | directory("postgres-etcd@3"; "shop/a")', "!.*etcd@3.service would have data"),
    ("--lost --allow-empty --machine=node2", 'lose | directory("blog-web"; "shop")', "!.*the same name"),
    (UNDO, 'kept_on("node1")', "^shop-web.service on node1:\n  /var/lib/shop as it was"),
    (UNDO, 'kept_on("node2")', "^shop-web.service on node2, after a move from node1:\n  /var/lib/shop as it was"),
    (UNDO, 'unit("shop-web").group.directories += ["logs"] | kept_on("node2")', "logs has no kept data, and stays as it is"),
    (f"{UNDO} --machine=node2", 'kept_on("node2")', "^shop-web.service on node2:\n  /var/lib/shop as it was"),
    (f"{UNDO} --machine=node3", 'kept_on("node2")', "!.* on node2. To start there with only that data: --machine=node2"),
    (UNDO, 'state("node2"; "lost") | kept_on("node2")', "!.* on node2, which is lost"),
    (UNDO, 'lose | kept_on("node2")', "^!.* on node2. To start there with only that data: --machine=node2"),
    (UNDO, 'lose | kept_on("node3")', "^!.* on node3. To start there with only that data: --machine=node3"),
    (UNDO, 'lose | kept_on("node1")', "^!.* on node1, which is lost"),
    (f"{UNDO} --machine=node2", 'lose | kept_on("node2")', "^shop-web.service on node2:\n  /var/lib/shop as it was"),
    (UNDO, "unrecorded_on([])", "!.*has kept no data of these units on any machine"),
    (UNDO, 'unrecorded_on(["node1", "node2"])', "^shop-web.service on node1:\n  /var/lib/shop as it was"),
    (UNDO, 'unrecorded_on(["node2"])', "^shop-web.service on node2, after a move from node1:\n  /var/lib/shop as it was"),
    (UNDO, 'unrecorded_on(["node2", "node3"])', "!.* on node., node., which may be that of another unit.*--machine=MACHINE"),
    (UNDO, 'directory("blog-web"; "shop") | move("blog-web"; "node3") | unrecorded_on(["node2"])', "!.*another unit.*=node2"),
    (UNDO, 'directory("blog-web"; "shop") | move("blog-web"; "node2") | unrecorded_on(["node2"])', "!.*has kept no data"),
    (f"{UNDO} --machine=node3", 'unrecorded_on(["node2"])', "!.*leave out --machine"),
    ("--replace shop/", ".snapshots = []", "!.*To list them: fleetctl list-backups"),
    ("--replace shop/", ".level = 14 | .snapshots = []", "!.*To list them: .* restic snapshots"),
]


def plan(b: Bench, arguments: str, program: str) -> Any:
    def units(word: str) -> list[str]:
        return [file["unit"] for file in given["files"] if file["unit"].startswith(word.rstrip("/"))]

    given = json.loads((TOP / "tests/data/restore-input.json").read_text())
    options = {name: value or True for name, value in re.findall(r"--([\w-]+)=?(\S*)", arguments)}
    given |= {"options": options | {"databases": re.findall(r"--database=(\S+)", arguments)},
              "named": [{"word": word, "units": units(word)} for word in arguments.split() if word[0] != "-"],
              "source": units(str(options.get("from", "-")))}
    return decide(b, "servers snapshots groups databases plan", f"{CHANGES} {program}", given, "backup")


def test_restore_plans(b: Bench) -> None:
    for arguments, change, pattern in PLANS:
        text = "\n".join(plan(b, arguments, f'{change} | plan | .lines + .warnings + ["!" + .errors[]]'))
        assert re.search(pattern, text, re.DOTALL), (arguments, change, text)
        assert ("!" in text) == ("!" in pattern.replace("?!", "")), (arguments, change, text)


def test_restore_sees_changes_during_the_download(b: Bench) -> None:
    for before, after, launched, error in (
            ('wanted("loaded")', 'wanted("launched")', 1, "^$"), (".", 'wanted("loaded")', 0, "^$"),
            ('wanted("loaded")', '.notices = [{name: "shop-web.service", topic: "stopped-by-restore"}]', 1, "^$"),
            (".", 'move("shop-web"; "node3")', 1, "meanwhile"), (".", 'del(unit("shop-web"))', 1, "meanwhile"),
            (".", 'state("node1"; "ready")', 1, "node1 is back"), (".", 'directory("postgres-etcd@3"; "shop")', 1, "same name")):
        group = plan(b, "--lost --machine=node2 shop/", f"lose | {before} | ({after}) as $now | plan.groups[0] | renewed($now)")
        assert len(group["launched"]) == launched and re.search(error, "".join(group["errors"])), (after, group)


def test_backups_have_a_row_for_each_unit_and_snapshot(b: Bench) -> None:
    rows = plan(b, "", 'second({hostname: "fleet-ab", time: "2027-01-02T04:00:00+01:00"}) | backups(.)')
    assert [(row["snapshot"], row["directories"], row["database"]) for row in rows if row["name"] == "shop-web.service"] == [
        ("49a7d306", ["shop"], "")]
    own, other = (row for row in rows if row["database"] == "shop")
    assert own["ownCluster"] and (other["ownCluster"], other["clusterID"], other["time"]) == (False, "ab", 1798858800000), rows


# ---- the job's steps ----

STUBS = """
id=1800000000001 moved='' unrecorded='' && declare -A settled=()
item='{"members": [{"name": "db.service"}], "directories": [{"name": "db", "action": "load"}], "state": "ready",
       "home": "a", "hostname": "a", "target": "a", "targetName": "a"}'
plan='{"level": 15, "options": {}, "groups": []}'
away() { item=$(jq '.target = "b" | .targetName = "b"' <<<"$item"); }
once() { [ -e "$STATE/$1" ] || { touch "$STATE/$1" && return 1; }; }
sleep() { :; }
change_homes() { echo changed; }
fleet_data() { echo db; }
fleetctl() { [ "$1" = list-data ] && echo '[{"machineID": "b"}]'; }
answer() { echo '{"settled": true}'; }
curl() { answer "$@"; }
trap 'echo "moved: $moved"' EXIT
"""

# A step with its circumstances, and a pattern for all that it prints.
STEPS = [
    ("settle", "^moved"),
    ('fleet_data() { once data && echo db; }; curl() { once curl && [[ $* = *kept?:??db* ]] && answer; }; settle', "^moved"),
    ("curl() { false; }; settle", "^Warning: the cluster lacks a record[^\n]*\nmoved"),
    ("fleet_data() { false; }; settle", "^Warning: the cluster lacks a record[^\n]*\nmoved"),
    ("away; curl() { false; }; settle", "^Warning.*\nchanged"),
    ("plan=${plan/15/14}; curl() { false; }; settle", "^changed"),
    ('away; curl() { echo "$*" >>"$STATE/sent"; answer; }; settle; cat "$STATE/sent"', "^[^\n]*keptOnTarget.*\n.*undoes"),
    ("""away; answer() { echo '{"moves": [{"phase": "installing"}]}'; }; move_back""", "being moved.*moved: has begun to move"),
    ("""away; answer() { echo '{"moves": [{"phase": "done"}]}'; }; move_back""", "^moved: has moved db.service from a to b"),
]


def test_the_job_records_a_restore_and_races_no_move(b: Bench) -> None:
    functions = (TOP / "addons/backup/bin/restore-job").read_text().partition("\nid=$1 ")[0]
    for step, pattern in STEPS:
        said = subprocess.run(["bash", "-c", f"{functions}\n{STUBS}{step}", TOP / "addons/backup/bin/restore-job"], check=False,
                              env=pretend(b), text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout
        assert re.search(pattern, said, re.DOTALL), (step, said)
