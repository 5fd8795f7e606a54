# SPDX-License-Identifier: Apache-2.0
"""fleetctl add, the directory of an add-on, and the values that the proxies read. Run by test_ctl.py."""

from __future__ import annotations

import base64
import json
import os
import shutil
import subprocess
from pathlib import Path

from bench import Bench, Skip
from test_directories import SERVICE, make, sent
from test_unit_files import lack, manifest_of, sha

MANIFEST = """[AddOn]
Description=Greets
Version=3
Required=URL MAIL
Secret=URL
Further=AWS_*
[AddOn if MAIL]
Required=TERMS=yes
[hello.service]
RequiresProgram=curl
[hello.service if MAIL]
RequiresProgram=mail mailutils
"""
SHIPPED = {"shipped/hello/MANIFEST": MANIFEST,
           "shipped/hello/hello.env": "# Where to.\nURL=\nMAIL=\nTERMS=no\nPAUSE=5\n#PROXY=example\n",
           "shipped/hello/hello.service": SERVICE + "EnvironmentFile=%Y/hello.env\nEnvironment=A=%Y/etc\n",
           "shipped/hello/etc/a": "a", "shipped/hello/etc/b": "b", "shipped/hello/etc/example": "# Comments.\n"}
APPLY = ["apply", "--no-block", "hello/"]


def begin(b: Bench, settings: str | None, *credentials: str, level: int = 13) -> dict[str, str]:
    make(b, {}, level=level)
    lack(b)
    b.fake.on("GET", "/credentials", json={"credentials": [{"name": name, "state": "set"} for name in credentials]})
    for name, text in SHIPPED.items():
        b.file(name, text)
    b.file("tmp/.keep", "")
    env = {"FLEET_ADDON_PATH": f"{b.folder}/shipped", "TMPDIR": f"{b.folder}/tmp"}
    b.expect(["add", "hello"], 0, ["fleetctl apply hello/"], "", env=env)
    if settings is not None:
        b.file("hello/hello.env", settings)
    return env


def test_add_writes_only_settings(b: Bench) -> None:
    env = begin(b, None)
    assert sorted(os.listdir(f"{b.folder}/hello")) == ["fleet.addon", "hello.env"]
    written = Path(b.folder, "hello/hello.env").read_text()
    assert written.endswith("# Where to.\nURL=\nMAIL=\nTERMS=no\n#PAUSE=5\n#PROXY=example\n")
    b.file("hello/hello.env", "URL=mine\n")
    b.expect(["add", "hello"], 0, ["Kept hello/hello.env"], "", env=env)
    assert Path(b.folder, "hello/hello.env").read_text() == "URL=mine\n"
    b.expect(["add", "publish", "hello"], 1, "", ["is the directory of add-on hello"])
    b.expect(["add", "nothing"], 1, "", ['no add-on "nothing"', "publish"])
    b.expect(["add", "publish", "hello/hello.env/a/b"], 1, "", ["cannot create hello/hello.env/a: Not a directory"])
    b.file("copy/haproxy.cfg", "")
    b.file("copy/web.service", SERVICE)
    b.expect(["add", "publish", "copy"], 1, "", ["web.service haproxy.cfg"])
    assert {"name": "hello", "version": 3, "description": "Greets"} in json.loads(b.run("add", "-o", "json", env=env)[1])


def test_each_shipped_addon_needs_only_fleetctl(b: Bench) -> None:
    offline = {"FLEETCTL_ENDPOINT": "unix:///nowhere"}
    names = [addon["name"] for addon in json.loads(b.run("add", "-o", "json", env=offline)[1])]
    assert "publish" in names
    for name in names:
        b.expect(["add", name, f"new/{name}"], 0, None, "", env=offline)
        _, _, said = b.run("verify", f"new/{name}", env=offline)
        assert all(" is missing" in line or "nothing was changed" in line for line in said.splitlines()), said
    b.expect(["verify", "--fatal-warnings", "new/publish"], 0, "", "", env=offline)


def test_addon_lies_below_its_directory(b: Bench) -> None:
    env = begin(b, 'AWS_KEY=k\nURL="two\nPAUSE=lines"\n; PAUSE=6\nPROXY = a\\\nb\n')
    for name in ("b", "c", "example"):
        b.file(f"hello/etc/{name}", "own")
    b.file("hello/hello.service.d/own.conf", "[Service]\nNice=1\n")
    b.file("hello/own.service", SERVICE)
    b.expect(APPLY, 0, None, "hello/etc/b replaces the file of add-on hello, so it gets no repairs\n", env=env)
    files = {"etc/a": b"a", "etc/b": b"own", "etc/c": b"own", "etc/example": b"own",
             "hello.env": b'URL="two\nPAUSE=lines"\nMAIL=\nTERMS=no\nPAUSE=5\nPROXY = a\\\nb\nAWS_KEY=k\n'}
    lines = sent(b)["hello.service"][1]
    assert {"Nice=1", "AddOn=hello 3", "RequiresProgram=curl", "Manifest=" + sha(manifest_of(files))} <= set(lines), lines
    assert "RequiresProgram=mail mailutils" not in lines and "AddOn=hello 3" not in sent(b)["own.service"][1]
    assert b.posted()[-1]["folders"][0].endswith("/hello") and os.listdir(env["TMPDIR"]) == [".keep"]
    b.file("hello/hello.env", "MAIL=a\nTERMS='yes'\n")
    b.expect(APPLY, 0, None, None, env=env)
    assert "RequiresProgram=mail mailutils" in sent(b)["hello.service"][1]


def test_addon_files_may_have_a_byte_order_mark(b: Bench) -> None:
    env = begin(b, None)
    for settings in ("\ufeffURL=a\n", "\ufeff# Mine.\r\nURL=a\r\n"):
        b.file("hello/hello.env", settings)
        b.expect(["verify", "hello"], 0, "", None, env=env)


def test_a_setting_may_have_a_number_sign(b: Bench) -> None:
    env = begin(b, None)
    for value in ("a#b", "'a # ${b}'"):
        b.file("hello/hello.env", f"URL={value}\n")
        b.expect(["verify", "hello"], 0, "", None, env=env)


def test_a_missing_directory_is_named(b: Bench) -> None:
    for verb, status in (("diff", 2), ("apply", 1), ("verify", 1)):
        b.expect([verb, "backup/"], status, "", ["backup/: cannot read this directory: No such file"])


def test_addon_settings_are_checked(b: Bench) -> None:
    env = begin(b, None)
    for settings, parts in (("", ["one of the settings URL, MAIL is missing", "set-credential hello.URL"]),
                            ('URL=""\nMAIL=a\n', ["TERMS=yes is missing, which MAIL needs"]),
                            ("URL=a\n\nPAUES=secret\nOTHER=1\n", ["line 3", "did you mean PAUSE?", "OTHER: remove it"]),
                            ("\n\nURL=a # but no secret\n", ["hello.env, line 3: URL=: the comment is part"]),
                            ('URL="a"\t#secret\r\n', ["line 1: URL=: the comment is part"]),
                            ("MAIL=\nURL=${secret}/a\n", ["line 2: URL=: ${...} is not replaced"]),
                            ("export URL=secret\n", ["line 1: expected KEY=VALUE"]),
                            ("MAIL=\nURL='secret\n", ["line 2: a quote is not closed"])):
        b.file("hello/hello.env", settings)
        assert "secret" not in b.expect(APPLY, 1, "", parts, env=env)[2].replace("keep it secret", "")
    b.file("hello/hello.env", "\nURL='secret*' cache\n")
    said = b.expect(["verify", "--fatal-warnings", "hello"], 1, "", ["hello.env, line 2: URL=: systemd drops the blank"],
                    env={**env, "FLEETCTL_ENDPOINT": "unix:///nowhere"})[2]
    assert "secret" not in said and said.count("drops the blank") == 1, said
    b.file("outside", "URL=a\n")
    os.remove(f"{b.folder}/hello/hello.env")
    os.symlink("../outside", f"{b.folder}/hello/hello.env")
    b.expect(APPLY, 1, "", ["it is a link"], env=env)
    os.remove(f"{b.folder}/hello/hello.env")
    b.expect(["verify", "hello"], 0, "", ["WARNING", "URL, MAIL is missing"], env={**env, "FLEETCTL_ENDPOINT": "unix:///nowhere"})
    b.expect(["apply", "--as=qa", "hello/"], 1, "", ["cannot rename the add-on"], env=env)
    b.expect(APPLY, 1, "", ['no add-on "hello"'])
    b.file("token", "secret\n")
    os.remove(f"{b.folder}/hello/fleet.addon")
    os.symlink("../token", f"{b.folder}/hello/fleet.addon")
    assert "secret" not in b.expect(APPLY, 1, "", ["it is a link"])[2]
    assert not b.posted()


def test_addon_secret_may_be_a_credential(b: Bench) -> None:
    env = begin(b, "", "hello.URL")
    b.expect(APPLY, 0, None, "", env=env)
    b.file("hello/hello.env", "URL=a\n")
    b.expect(APPLY, 0, None, ["URL is ignored, because the credential hello.URL"], env=env)


def test_addon_names_a_credential_that_is_no_setting(b: Bench) -> None:
    env = begin(b, "URL=a\n", "hello.ULR")
    b.expect(APPLY, 0, None, ["the credential hello.ULR is no secret setting"], env=env)


def test_addons_and_rules_wait_for_their_level(b: Bench) -> None:
    env = begin(b, "URL=a\n", level=12)
    b.expect(APPLY, 1, "", ["add-ons require fleet 3.1.0"], env=env)
    b.file("web.service", SERVICE + "[X-Fleet]\nAnnounce=80\nPublish=http://a.test\nPublishPassword=staff\n")
    for verb in ("apply", "start", "submit"):
        b.expect([verb, "web.service"], 1, None, ["PublishPassword= requires fleet 3.1.0"])
    assert not b.posted()


def test_values_for_the_proxies(b: Bench) -> None:
    def openssl(*words: str) -> str:
        return subprocess.run(["openssl", *words], cwd=b.folder, check=True, capture_output=True, text=True).stdout

    def pair(*extra: str) -> list[str]:
        text = openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=a",
                       "-keyout", "-", *extra)
        return [text[:text.index("-----BEGIN CERT")], text[text.index("-----BEGIN CERT"):]]

    if shutil.which("openssl") is None:
        raise Skip("openssl is not installed")
    (key, leaf), (other_key, issuer) = pair("-addext", "subjectAltName=DNS:a.test"), pair()
    b.file("key", key)
    b.fake.on("PUT", "/credentials/publish.own.a", json={"name": "publish.own.a", "valueChanged": True, "version": 1})
    for value, cause in ((leaf + other_key, "another certificate"), (leaf, "no private key"), (key, "no certificate"),
                         (leaf + openssl("pkey", "-in", "key", "-aes128", "-passout", "pass:abcd"), "encrypted"),
                         (issuer + leaf + key, "an issuer's"), (leaf.strip() + key, "without a newline"),
                         (issuer + other_key, "no DNS name")):
        b.expect(["set-credential", "publish.own.a"], 0, None, ["will skip", cause], stdin=value)
    b.expect(["set-credential", "publish.own.a"], 0, None, "", stdin=leaf + issuer + key)
    b.expect(["set-credential", "--dry-run", "publish.own.a"], 0, ["would be set"], "", stdin=key + leaf)
    body = b.fake.requests("PUT", "/credentials/publish.own.a")[-1][3]
    assert base64.b64decode(body["trialValue"]).decode() == key + leaf and "value" not in body
    for value, cause in (("hunter2", "line 1"), ("a:b\nc:$apr1$hunter2\n", "line 2: the proxy cannot"), ("\n\n", "no line")):
        assert "hunter2" not in b.expect(["set-credential", "publish.password.a"], 1, "", [cause], stdin=value)[2]
