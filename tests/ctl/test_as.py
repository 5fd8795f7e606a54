# SPDX-License-Identifier: Apache-2.0
"""What "apply --as" renames, overrides and refuses. Run by test_ctl.py."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from bench import Bench
from test_directories import SERVICE, TIMER, make, sent
from test_quadlets import POD, WEB
from test_unit_files import lack, manifest_of, sha

APPLY = ["apply", "--no-block", "--as=qa", "d"]
DB = {"db.service": SERVICE + "StateDirectory=db\n[X-Fleet]\nAnnounce=sql:5432\n"}


def renamed(b: Bench, files: Mapping[str, str], err: str | list[str] | None = "") -> dict[str, list[str]]:
    make(b, files, level=15 if "Rollback" in "".join(files.values()) else 12)
    lack(b)
    b.fake.on("GET", "/urls/qa-x.service", json={"urls": []})
    b.expect(APPLY, 0, None, err)
    return {name: lines for name, (_, lines) in sent(b).items()}


def assert_lines(b: Bench, others: Mapping[str, str], file: str, head: str, lines: list[str]) -> list[str]:
    """Text in braces is what the copy adds."""
    plain = ["".join(part.rpartition("}")[2] for part in line.split("{")) for line in lines]
    got = renamed(b, {**others, file: head + "\n".join(plain) + "\n"}, None)["qa-web.service"]
    wanted = [line.replace("{", "").replace("}", "") for line in lines if not line.startswith("[")]
    assert got[1:len(wanted) + 1] == wanted, got
    return got


def test_prefix_of_services(b: Bench) -> None:
    assert_lines(b, {**DB, "job@.service": SERVICE, "web.timer": TIMER}, "web.service", SERVICE, [
        'StateDirectory={qa-}a/b:{qa-}c "{qa-}d e" %p', "RuntimeDirectory={qa-}r", "LoadCredential=pw{:qa-pw}",
        "LoadCredential=id:{qa-}key", "LoadCredential=ca:/etc/ca", "LoadCredential=fleet.routes",
        "ImportCredential={qa-}a.*{:a.}",
        "Environment=A=pg://u@{qa-}db.fleet.internal:1/db B=_sql._tcp.{qa-}sql.fleet.internal C=mydb.fleet.internal",
        "ExecStartPre=/bin/x -m db.service -D%S/{qa-}db/x %S/dbx %t/db %t/{qa-}r /var/lib/dbus /opt/var/lib/db",
        "ExecStop=/bin/systemctl stop {qa-}db.service other.service",
        "[Unit]", "After=network.target {qa-}db.service {qa-}job@1.service",
        "[X-Fleet]", "Announce=80 {qa-a-very-long-one:}a-very-long-one:81", "Needs={qa-}db{:db} other -{qa-}sql:pg{ -qa-sql:sql}",
        'MachineOf="{qa-}db.service" "x.service"', "Conflicts={qa-}job@* *.socket", "MaySetCredential={qa-}tls.*"])
    assert sent(b)["qa-web.service"][0] == "loaded"
    assert b.posted()[-1]["folders"][0].endswith("/d/qa")


def test_prefix_of_excluded_data(b: Bench) -> None:
    assert_lines(b, {**DB, "job@.service": SERVICE}, "web.service", SERVICE, [
        "[X-Fleet]", "RollbackExclude={qa-}db {qa-}db.service {qa-}job other volume:systemd-{qa-}media volume:{qa-}pg",
        "RollbackExclude=/var/lib/{qa-}db/cache /var/lib/private/{qa-}db /var/lib/dbus /srv/db"])


def test_prefix_of_containers(b: Bench) -> None:
    got = assert_lines(b, {**DB, "data.volume": "[Volume]\nVolumeName=pg\n", "in.network": "[Network]\n"}, "web.container", WEB, [
        "ContainerName={qa-}www", "Network={qa-}in.network", "Volume={qa-}data.volume:/var/lib/db", "Volume={qa-}named:/a",
        "Volume=/etc/ssl:/b:ro", "Mount=type=volume,src=systemd-{qa-}x,dst=/c", "Secret={qa-}pw{,target=pw}",
        "Secret={qa-}key,type=env,target=KEY"])
    files = {"qa-data.volume": b"[Volume]\nVolumeName=qa-pg\n", "qa-in.network": b"[Network]\n"}
    assert {"File=qa-web.container", "VolumeName=qa-data.volume qa-pg", "PodmanArgs=--network-alias=www",
            "Manifest=" + sha(manifest_of(files))} <= set(got), got
    units = renamed(b, {**POD, **DB})
    assert {"Member=qa-app@.service", "Needs=qa-db:db"} <= set(units["qa-shop-pod@.service"]), units
    assert {"Pod=qa-shop@%i.pod", "MachineOf=qa-shop-pod@%i.service"} <= set(units["qa-app@.service"]), units


def test_prefix_with_an_overlay(b: Bench) -> None:
    files = {**DB, "web.service": SERVICE + "EnvironmentFile=%Y/*.env\nWorkingDirectory=%Y/www\n[X-Fleet]\nNeeds=db\n",
             "a.env": "A=db.fleet.internal\n", "qa/a.env": "A=1\n", "qa/b.env": "B=1\n", "www/x": "x", "qa/www/y": "y",
             "web.service.d/1.conf": "[Service]\nNice=1\n", "qa/web.service.d/1.conf": "[Service]\nNice=2\n",
             "web.service.d/2.conf": "[Service]\nUMask=1\n", "qa/db.service": "-> /dev/null"}
    units = renamed(b, {**files, "qa/new.service": SERVICE, "qa/alias.service": "-> new.service", "qa/wbe.service.d/a.conf": ""},
                    ["d/qa/db.service: ignored", "d/qa/wbe.service.d: ignored"])
    assert sorted(units) == ["qa-new.service", "qa-web.service"] and "Alias=qa-alias.service" in units["qa-new.service"]
    assert units["qa-web.service"][3:] == ["Needs=qa-db:db", "Nice=2", "UMask=1", "Manifest=" + sha(manifest_of(
        {"a.env": b"A=1\n", "b.env": b"B=1\n", "www/x": b"x", "www/y": b"y"}))], units
    make(b, {**DB, "qa/db.service.d/a.conf": "[Service]\nNice=1\n"}, level=12)
    b.expect(["verify", "d"], 0, None, "")
    b.expect(["diff", "--as=qa", "d/"], 1, ["qa-db.service (not stored)", "+Nice=1", "+StateDirectory=qa-db"], "")


def test_prefix_refuses_what_reaches_the_original(b: Bench) -> None:
    published = SERVICE + "[X-Fleet]\nAnnounce=80\nPublish=https://a.example\n"
    script = {"x.service": SERVICE + "EnvironmentFile=%Y/e\n"}
    bound = {"x.container": WEB + "Volume=/srv/x:/x\n"}
    for files, said in (
            ({**script, "e": "# db.fleet.internal\nH=${H:-DB.fleet.internal}\n"}, "/e: line 2: DB.fleet.internal belongs"),
            ({**script, "e": "D=/var/lib/private/db/x\n"}, "/e: line 1: /var/lib/private/db belongs"),
            ({"db.service.d/a.conf": "[Service]\nExecStop=/bin/rm /var/lib/db/x\n"}, "a.conf: line 2: /var/lib/db belongs"),
            ({"x.service": SERVICE + "ExecStop=/bin/systemctl stop db\n"}, "line 3: db belongs"),
            ({"x.service": SERVICE + "ExecStop=/bin/docker run --name x y\n"}, "uses x, too"),
            ({"x.container": WEB + "Network=proxy\n"}, "uses proxy, too"),
            ({"x.container": WEB + "Volume=v.volume:/x\n", "v.volume": "[Volume]\nDevice=/dev/a\n"}, "v.volume: line 2"),
            ({**bound, "qa/x.container": bound["x.container"]}, "d/qa/x.container: line 3: the original application uses /srv/x"),
            ({"db.socket": "[Socket]\nListenStream=/run/s\n"}, "uses /run/s"),
            ({"x.service": published, "qa/x.service.d/a.conf": "[X-Fleet]\nPublish=\nPublish=https://A.example/\n"}, "a.example"),
            ({"qa-db.service": SERVICE}, "has a unit qa-db.service, too"),
            ({"srv.mount": "[Mount]\nWhat=/dev/a\nWhere=/srv\n"}, "cannot be renamed")):
        make(b, {**DB, **files}, level=12)
        b.expect(APPLY, 1, "", [said])
        assert not b.posted()
    renamed(b, {"x.service": published, "qa/x.service.d/a.conf": "[X-Fleet]\nPublish=\nPublish=https://b.example\n"})
    renamed(b, {**bound, "qa/x.container.d/a.conf": "[Container]\nVolume=\nVolume=/srv/x:/x\n"}, ["WARNING", "uses /srv/x"])


def test_prefix_checks_its_arguments_and_the_cluster(b: Bench) -> None:
    make(b, DB, level=11)
    b.expect(APPLY, 1, "", ["3.0.0"])
    for name in ("", "../x", "A", "a-", "a" * 33):
        b.expect(["verify", f"--as={name}", "d"], 1, "", ["cannot begin a DNS name"])
    b.expect(["verify", "--as=qa", "d/db.service"], 1, "", ["one readable directory"])
    make(b, DB, level=12, reply=[{"name": "qa-db.service", "taken": True}])
    b.expect(APPLY, 1, "", ["another application"])
    make(b, {**DB, "x.service": SERVICE + "Environment=H=db.corp\n"}, level=12)
    b.fake.on("GET", "/settings", json={"settings": [{"name": "dns_domain", "value": "corp"}]})
    b.expect(APPLY, 0, None, "")
    assert "Environment=H=qa-db.corp" in sent(b)["qa-x.service"][1]
    lack(b)
    for example in ("shop", "guestbook"):
        b.expect(["verify", "--as=staging", str(Path(__file__).resolve().parents[2] / "examples" / example)], 0, None, None)


def test_apply_sends_one_dry_run(b: Bench) -> None:
    """--as, --prune and an unknown need each want to see the response before anything changes."""
    for arguments, dry_runs in ((["--prune"], [True, False]), (["--dry-run"], [True])):
        make(b, {"x.service": SERVICE + "[X-Fleet]\nNeeds=other\n"}, level=12)
        b.expect([*APPLY, *arguments], 0, None, None)
        assert [body.get("dryRun", False) for body in b.posted()] == dry_runs, arguments
    make(b, DB, level=12, reply=[{"name": "qa-db.service", "taken": True}])
    b.expect([*APPLY, "--dry-run"], 1, "", ["another application"])


def test_prefix_warns_of_the_hosts_files(b: Bench) -> None:
    for line in ("EnvironmentFile=-/srv/shop", "LoadCredential=key:/srv/shop", "WorkingDirectory=/srv/shop"):
        renamed(b, {"x.service": f"{SERVICE}{line}\n"}, ["WARNING", "line 3: the original application uses /srv/shop"])
        renamed(b, {"x.service": f"{SERVICE}{line}/%p\n"})


def test_prefix_finds_addresses_of_the_original(b: Bench) -> None:
    site = {**DB, "x.service": SERVICE + "[X-Fleet]\nAnnounce=80\nPublish=https://a.example\n",
            "qa/x.service.d/a.conf": "[X-Fleet]\nPublish=\nPublish=https://qa.a.example\n"}
    local = "Environment=A=1 DB=pg://localhost:5432/a\n"
    tied = {"y.service": f"{SERVICE}{local}[X-Fleet]\nMachineOf=db.service\n"}
    for files, said in (
            ({"y.service": SERVICE + local}, "line 3: localhost:5432 is a port of the original"),
            ({**tied, "qa/db.service": SERVICE + "[X-Fleet]\nAnnounce=5433\n"}, "localhost:5432"),
            ({"y.container": WEB + local + "Network=host\n"}, "localhost:5432"),
            ({"service.d/e.conf": "[Service]\nEnvironmentFile=%Y/e\n", "e": "A=/srv/a\n" * 10 + "B=127.0.0.1:5432"}, "line 11"),
            ({"y.container": WEB + "Environment=URL=https://A.example/b\n"}, "a.example is the URL of the original")):
        make(b, {**site, **files}, level=12)
        b.expect(APPLY, 1, "", [said])
    for files in (tied, {"y.container": WEB + local + "Exec=serve /srv/a\n"},
                  {"y.service": SERVICE + local, "qa/y.service.d/a.conf": "[Service]\nEnvironment=DB=localhost:5433\n"},
                  {"y.service": SERVICE + "ExecStop=/opt/a /srv/%p https://qa.a.example/data b@a.example\n"}):
        renamed(b, {**site, **files})
    for word in ("/srv/db", "localhost:6379", "localhost", "a.example"):
        renamed(b, {**site, "y.service": f"{SERVICE}ExecStop=/bin/a -h {word}\n"}, ["WARNING", "line 3", word])
