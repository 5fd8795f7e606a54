# SPDX-License-Identifier: Apache-2.0
"""The files that units name below %Y/: what fleetctl reads, refuses and sends. Run by test_ctl.py."""

from __future__ import annotations

import base64
import hashlib
import os
from collections.abc import Callable, Mapping

from bench import Bench
from test_directories import make

USES_CONF = "[Service]\nExecStart=/bin/web %Y/conf\n"
TAKE_FILES = (["verify"], ["diff"], ["apply", "--dry-run"], ["apply"], ["submit"], ["load"], ["start"])


def sha(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def manifest_of(files: Mapping[str, bytes], programs: str = "") -> bytes:
    return b"".join(f"{'program' if path in programs.split() else 'file'} small {sha(data)} {len(data)} {path}\0".encode()
                    for path, data in sorted(files.items(), key=lambda item: item[0].encode()))


def stored_text(manifest: bytes) -> str:
    return f"{USES_CONF}\n[X-Fleet-Files]\nManifest={sha(manifest)}\n"


def lack(b: Bench, *files: bytes) -> None:
    b.fake.on("POST", "/missing-files", json={"missing": [sha(data) for data in files]})
    b.fake.on("POST", "/files", status=204)


def serve(b: Bench, *files: bytes) -> None:
    for data in files:
        b.fake.on("GET", f"/files/{sha(data)}", json={"data": base64.b64encode(data).decode()})


def uploaded(b: Bench) -> list[bytes]:
    return [base64.b64decode(text) for request in b.fake.requests("POST", "/files") for text in request[3]["files"]]


def sent_manifest(b: Bench) -> str:
    [option] = [o for o in b.posted()[-1]["units"][0]["options"] if o["section"] == "X-Fleet-Files"]
    return str(option["value"])


def test_files_are_sent_unchanged_and_once(b: Bench) -> None:
    files = {"conf/.hidden": b"", "conf/crlf": b"a \r\nb\t", "conf/l\u00e9 \"x\" 'y'": b"\xff\0\xfe", "conf/run": b"#!/bin/sh\n",
             "conf/sub/same": b"a \r\nb\t", "conf/x.conf": b"[Service]\nNice=1\n"}
    manifest = manifest_of({**files, "conf/link": files["conf/crlf"]}, "conf/run")
    for verb in ("apply", "submit"):
        make(b, {"web.service": USES_CONF, "conf/link": "-> sub/same", "unnamed": "x", **files}, level=9)
        os.chmod(f"{b.folder}/d/conf/run", 0o4704)
        lack(b, manifest, *(data for data in files.values() if data != files["conf/run"]))
        b.expect([verb, *(["--no-block", "d"] if verb == "apply" else ["d/web.service"])], 0, None, "")
        assert sorted(uploaded(b)) == sorted({manifest, *files.values()} - {files["conf/run"]})
        assert sent_manifest(b) == sha(manifest)


def test_a_file_that_a_destroy_has_freed_is_sent_again(b: Bench) -> None:
    for words in (["apply", "--no-block", "d"], ["submit", "d/web.service"]):
        for is_missing, refusals, code, posts in ((True, 2, 0, 3), (False, 1, 0, 2), (False, 9, 1, 2), (True, 9, 1, 4)):
            missing = [b"x"] if is_missing else []
            make(b, {"web.service": USES_CONF, "conf": "x"}, level=9)
            b.fake.on("POST", "/missing-files", json={"missing": []}, times=1)
            lack(b, *missing)
            b.fake.on("POST", "/units", status=400, message="refused", times=refusals)
            b.fake.rules.insert(0, b.fake.rules.pop())
            b.expect(words, code, None, ["refused"] if code else "")
            assert len(b.posted()) == posts and uploaded(b) == missing * (posts - 1), (words, missing, refusals)


def test_a_dry_run_uploads_nothing(b: Bench) -> None:
    make(b, {"web.service": USES_CONF, "conf": "x"}, level=9)
    lack(b, b"x", manifest_of({"conf": b"x"}))
    for words in TAKE_FILES[:3]:
        b.run(*words, "d")
    assert uploaded(b) == [] and len(b.posted()) == 3


def test_bad_files_are_refused_before_anything_is_sent(b: Bench) -> None:
    def fifo() -> None:
        os.mkfifo(f"{b.folder}/d/conf/pipe")

    def huge() -> None:
        os.truncate(f"{b.folder}/d/conf/a", (8 << 30) + 1)

    def many() -> None:
        for number in range(4096):
            os.link(f"{b.folder}/d/conf/a", f"{b.folder}/d/conf/{number}")

    cases: list[tuple[dict[str, str], Callable[[], None] | None, str]] = [
        ({}, None, "ExecStart= names %Y/conf: no such file or directory"),
        ({"conf": "-> gone"}, None, "%Y/conf: it is a link to a missing file"),
        ({"conf": "-> /etc/passwd"}, None, "%Y/conf: a link leads out of the unit's directory, to /etc/passwd"),
        ({"conf/a": "-> ../../d2/x", "../d2/x": "x"}, None, "%Y/conf/a: a link leads out"),
        ({"conf/a": "-> /dev/zero"}, None, "%Y/conf/a: a link leads out"),
        ({"conf/up": "-> .."}, None, "%Y/conf/up: it is a link to a directory that contains it"),
        ({"conf": "-> conf"}, None, "%Y/conf: Too many levels of symbolic links"),
        ({"conf/a": "x"}, fifo, "%Y/conf/pipe: it is a FIFO"),
        ({"conf/a": "x"}, huge, "conf/a: it has 8589934593 bytes, the limit is 8G"),
        ({"conf/a": "x"}, many, "more than 4096 files"),
    ]
    for files, finish, why in cases:
        make(b, {"web.service": USES_CONF, **files}, level=9)
        if finish:
            finish()
        for words in TAKE_FILES if not files else TAKE_FILES[3:4]:
            _, _, err = b.expect([*words, "d/web.service"], 2 if words == ["diff"] else 1, "", [why])
            assert len(err.splitlines()) == 1, err
        assert b.posted() == [] and uploaded(b) == []


def test_a_linked_unit_file_opens_no_other_directory(b: Bench) -> None:
    make(b, {"web.service": "-> ../other/web.service", "../other/web.service": USES_CONF, "../other/conf": "x"}, level=9)
    b.expect(["verify", "d"], 1, "", ["%Y/conf: no such file"])


def test_a_unit_from_before_files_keeps_its_hash(b: Bench) -> None:
    text = "[Service]\nExecStart=/bin/ls %Y\n"
    for level, is_stored in ((8, False), (9, True)):
        make(b, {"web.service": text}, level=level)
        if is_stored:
            b.fake.add("web.service", text)
        b.expect(["apply", "--no-block", "d"], 0, None, ["WARNING", "it is sent without files"])
        assert [option["name"] for option in b.posted()[-1]["units"][0]["options"]] == ["ExecStart"]


def test_files_need_a_new_cluster(b: Bench) -> None:
    make(b, {"web.service": USES_CONF, "conf": "x"})
    b.expect(["apply", "d"], 1, "", ["d/web.service names files below %Y/, which requires fleet 2.9.0"])
    assert b.posted() == []


def test_the_output_of_cat_can_be_applied(b: Bench) -> None:
    manifest = manifest_of({"conf": b"x"})
    for beside, missing in ((None, False), (None, True), ("y", False)):
        make(b, {"conf": beside} if beside else {}, level=9)
        b.fake.add("web.service", stored_text(manifest))
        serve(b, manifest)
        lack(b, *([manifest] if missing else []))
        _, text, _ = b.expect(["cat", "web"], 0, f"{stored_text(manifest)}# %Y/conf (1 bytes, SHA-256 {sha(b'x')})\n", "")
        b.file("d/web.service", text)
        if missing:
            b.expect(["apply", "--dry-run", "d"], 1, "", ["neither beside it nor in the cluster"])
            continue
        b.expect(["apply", "--no-block", "d"], 0, None, "")
        assert sent_manifest(b) == sha(manifest_of({"conf": b"y"}) if beside else manifest)


def test_diff_shows_changed_files(b: Bench) -> None:
    old = {"conf/binary": b"\0a", "conf/gone": b"bye\n", "conf/mode": b"m", "conf/same": b"s", "conf/text": b"a\nb\n"}
    new = {**old, "conf/binary": b"\0b", "conf/text": b"a\nc\n", "conf/empty": b""}
    del new["conf/gone"]
    make(b, {"web.service": USES_CONF, **new}, level=9)
    os.chmod(f"{b.folder}/d/conf/mode", 0o755)
    b.fake.add("web.service", stored_text(manifest_of(old)))
    serve(b, manifest_of(old), *old.values())
    lack(b)
    _, out, _ = b.expect(["diff", "d"], 1, [
        "File %Y/conf/binary of d/web.service differs: 2 bytes, SHA-256",
        "File %Y/conf/empty of d/web.service differs: absent -> 0 bytes",
        "-bye\n", "-> 1 bytes, executable",
        "--- %Y/conf/text of web.service (stored)\n+++ %Y/conf/text of d/web.service\n", " a\n-b\n+c\n",
    ], "")
    assert "same" not in out and "Manifest" not in out, out


def test_files_that_are_probably_secret_get_a_warning(b: Bench) -> None:
    service = "[Service]\nExecStart=/bin/true\n"
    app = {"web.service": service + "WorkingDirectory=%Y/app\n", "app/main": "x"}
    cases: list[tuple[dict[str, str], dict[str, int], list[str]]] = [
        ({"web.service": service + "LoadCredential=key:%Y/key.txt\n", "key.txt": "x"}, {},
         ["LoadCredential=key:%Y/key.txt is no secret", "set-credential"]),
        ({"web.service": service + "EnvironmentFile=%Y/secret.env\n", "secret.env": "A=b"}, {"secret.env": 0o600},
         ["others cannot read secret.env here", "set-credential"]),
        ({"web.container": "[Container]\nImage=a.example/web:1\nEnvironmentFile=app.env\n", "app.env": "A=b"}, {"app.env": 0o640},
         ["others cannot read app.env here"]),
        ({**app, "app/in/a": "x"}, {"app/in": 0o750}, ["others cannot read app/in/a here"]),
        ({**app, "app/a": "-> ../keys/a", "keys/a": "x"}, {"keys": 0o700}, ["others cannot read app/a here"]),
        ({**app, "app/.env": "A=b", "app/.env.example": "A=", "app/.git/config": "x", "app/.git/HEAD": "x"}, {},
         ["app/.env is sent", "app/.git/ is sent"]),
        ({**app, **{f"app/in/{i:02}": "x" for i in range(25)}}, {"app/in": 0o700}, ["app/in/19 here", "5 more of its files"]),
        ({**app, "unsent": "x"}, {"unsent": 0o600, ".": 0o700}, []),
        ({"web.service": service + "LoadCredentialEncrypted=key:%Y/key.cred\n", "key.cred": "x"}, {}, []),
    ]
    for files, modes, warnings in cases:
        make(b, files, level=10)
        lack(b)
        for name, mode in modes.items():
            os.chmod(os.path.join(b.folder, "d", name), mode)
        for verb in (["verify"], ["diff"], ["apply", "--no-block"]):
            _, _, err = b.expect([*verb, "d"], 1 if verb == ["diff"] else 0, None, warnings or "")
            assert err.count(".git") <= 1 and ".env.example" not in err and "app/main" not in err, err


def test_a_link_out_of_the_directory_takes_only_unit_files(b: Bench) -> None:
    service = "[Service]\nExecStart=/bin/true\n"
    container = "[Container]\nImage=a.example/web:1\nVolume=data.volume:/data\n"
    places = [{"x.service": service, "x.service.d/50-extra.conf": "-> ../../out/a.conf"},
              {"x.service": service, "x.service.d": "-> ../out"},
              {"x.service": service, "service.d/a.conf": "-> ../inside", "inside": "-> ../out/a.conf"},
              {"x.service": "-> ../out/a.conf"},
              {"x.container": "-> ../out/a.conf"},
              {"x.container": container, "data.volume": "-> ../out/a.conf"},
              {"x.service": service, "x.service.d/a.conf": "-> ../.git/config"}]
    for secret in ("[default]\nhush_key = hush\n", "hush=hush\n", "hush\n[Service]\nUser=a\n", "[Service]\nhush\n",
                   service + "[hush]\nhush=1\n"):
        for files in places:
            make(b, {**files, "../out/a.conf": secret, ".git/config": secret}, level=10)
            for verb in (["verify"], ["diff"], ["apply"], ["submit"]):
                _, out, err = b.expect([*verb, f"d/{next(iter(files))}"], 2 if verb == ["diff"] else 1, None, None)
                assert "its target is no valid unit file" in err and "hush" not in out + err, (files, out, err)
                assert b.posted() == []

    shared = "\ufeff# Shared.\r\n[Service]\r\nUser=web\r\n[X-Fleet]\r\nLabels=a=b\r\n"
    for files in (*places[:2], {"x.service": "-> ../out/a.conf", "x.service.d/run.conf": service}):
        make(b, {**files, "../out/a.conf": shared, "../out/off.conf": "# Nothing.\n"})
        b.expect(["apply", "--no-block", "d"], 0, None, "")
        assert {"section": "Service", "name": "User", "value": "web"} in b.posted()[-1]["units"][0]["options"]

    make(b, {"x.service": service, "x.service.d/a.conf": "[default]\nkey = value\n"})
    b.expect(["verify", "d"], 0, None, ["d/x.service.d/a.conf: line 2: the section [default] is ignored"])
