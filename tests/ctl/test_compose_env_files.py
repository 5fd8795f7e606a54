# SPDX-License-Identifier: Apache-2.0
"""The values of an env_file: where they go, and which of them the cluster keeps. Run by test_ctl.py."""

from __future__ import annotations

import base64
import hashlib
import re
from collections.abc import Mapping

from bench import Bench
from fake_fleetd import Json, text_of
from test_compose_edits import changes, given

SHOP = """\
name: shop
services:
  web:
    image: web:1
    env_file: [defaults.env, .env]
    environment: {COLOR: red}
    volumes: ["data:/data"]
volumes: {data: {}}
"""
HOOK = "HOOK=https://hooks.test/hush-hook\n"
PASSWORDS = "SECRET_KEY=hush-key-1\nDATABASE_URL=postgres://shop:hush-db-1@db/shop\n"
FILES = {"defaults.env": "MODE=dev\nLEVEL=1\n", ".env": HOOK + PASSWORDS + "MODE=live\nSTORE=sqlite:////data/a.db\n"}
VALUES = {"MODE": "live", "LEVEL": "1", "HOOK": "https://hooks.test/hush-hook", "STORE": "sqlite:////data/a.db"}
CREDENTIALS = ["shop-web.SECRET_KEY", "shop-web.DATABASE_URL"]


class Applied:
    """A cluster to which a file was applied."""

    def __init__(self, b: Bench, text: str = SHOP, files: Mapping[str, str] = FILES, level: int = 15) -> None:
        self.b, self.text, self.said = b, text, ""
        self.responses: dict[str, Json] = {"/level": {"level": level}}
        assert self.run(files) == 0, self.said
        request, self.unit = b.posted()[-1], self.sent()
        self.responses = {
            "/applications": {"applications": [{"id": "1", "name": "shop", "directory": request["folders"][0]}]},
            "/applications/1": {"units": ["shop-web.service"]},
            "/credentials": {"credentials": [{"name": name, "state": "set"} for name in CREDENTIALS]},
            "/history/shop-web.service": {"unitFile": self.unit},
            "/units/shop-web.service": request["units"][0],
            **{f"/files/{hashlib.sha256(data).hexdigest()}": {"data": base64.b64encode(data).decode()}
               for data in self.uploads()}}

    def run(self, files: Mapping[str, str], text: str = "", words: str = "apply --no-block", forbidden: str = "") -> int:
        given(self.b, text or self.text, files, {path: it for path, it in self.responses.items() if path != forbidden})
        self.b.fake.on("GET", forbidden, status=403, message="the role viewer may not read it")
        self.b.fake.on("POST", "/missing-files", call=lambda body: {
            "missing": [one for one in body["hashes"] if f"/files/{one}" not in self.responses]})
        self.b.fake.rules.insert(0, self.b.fake.rules.pop())
        for name in CREDENTIALS:
            self.b.fake.on("PUT", f"/credentials/{name}", json={})
        code, out, err = self.b.run(*words.split(), "shop/compose.yaml")
        self.said = out + err
        assert not re.search("hush|fleet0variable", self.said), self.said
        return code

    def sent(self) -> str:
        return text_of(self.b.posted()[-1]["units"][0]["options"])

    def uploads(self) -> list[bytes]:
        return [base64.b64decode(data) for upload in self.b.fake.requests("POST", "/files") for data in upload[3]["files"]]

    def values(self) -> dict[str, str] | None:
        """What the container gets from the new private file. None: the command has sent none."""
        for text in (data.decode() for data in self.uploads() if data.startswith(b"# Only root")):
            encoded = {name: b"".join(map(base64.b64decode, lines.replace("#+", "").split())).decode()
                       for name, lines in re.findall(r"(?m)^#value (.*)\n((?:#\+.*\n)*)", text)}
            assert max(map(len, text.split("\n"))) < 65536
            return dict(re.findall(r"(?m)^([^#=\n]+)=(.*)$", text)) | encoded
        return None


def test_env_file_values_are_in_no_public_text(b: Bench) -> None:
    shop = Applied(b)
    assert shop.values() == VALUES and "Warning" not in shop.said, shop.said
    assert re.findall(r"(?m)^(?:Environment|Secret)\w*=[^,\n]*", shop.unit) == [
        "Secret=shop-web.SECRET_KEY", "Secret=shop-web.DATABASE_URL", "Environment=COLOR=red",
        "EnvironmentFile=./.fleet-private/web.env"], shop.unit
    assert "hush" not in shop.unit and not any(b"hush-key" in data or b"hush-db" in data for data in shop.uploads())
    again, other = Applied(b).unit, Applied(b, files=FILES | {".env": FILES[".env"].replace("hush-hook", "guess")}).unit
    for unit in (again, other):  # No hash lets a viewer test a guess.
        assert [line.split("=")[0] for line in set(unit.splitlines()) - set(shop.unit.splitlines())] == ["Manifest"], unit


def test_env_file_values_arrive_as_compose_reads_them(b: Bench) -> None:
    lines = {'A="two\nlines\n"': "two\nlines\n", "A=\"quoted\" # comment": "quoted", "A='$b %h \"c\" \\'x'": "$b %h \"c\" 'x",
             'A=" a=b #c "': " a=b #c ", 'A="end\\r"': "end\r", "export A=1\r": "1", "A=": "", "A=" + "x" * 70000: "x" * 70000,
             'A="a\n#value B\nC=d"': "a\n#value B\nC=d"}
    for line, value in lines.items():
        shop = Applied(b, files={"defaults.env": "", ".env": line + "\n"})
        assert shop.values() == {"A": value}, line
        assert shop.run({}) == 0 and shop.sent() == shop.unit, (line, shop.said)
    assert shop.run({"defaults.env": "", ".env": "A=" + "x" * 400000}) == 1 and "exceed 384 KiB" in shop.said, shop.said


def test_env_file_gaps_keep_the_clusters_values(b: Bench) -> None:
    shop, public = Applied(b), {"defaults.env": FILES["defaults.env"]}
    cases: list[tuple[Mapping[str, str], list[str]]] = [
        (FILES, []),
        (public, ["keeps the cluster's values of .env, because that file is missing", "shop-web.SECRET_KEY keeps"]),
        (public | {".env": "# Nothing\n"}, ["of .env, because that file has no variable"]),
        ({}, ["values of defaults.env", "values of .env"]),
        ({".env": FILES[".env"]}, ["values of defaults.env"]),
        (public | {".env": re.sub("=.*", "=", FILES[".env"])}, ["values of MODE, HOOK, STORE, which are empty or incomplete here",
                                                                "shop-web.DATABASE_URL keeps", "shop-web.SECRET_KEY keeps"]),
        (public | {".env": FILES[".env"].replace(HOOK, "HOOK=${NOT_SET}\n")},
         ["value of HOOK, which is empty or incomplete here"])]
    for files, parts in cases:
        assert shop.run(files) == 0 and shop.sent() == shop.unit and len(changes(b)) == 1, (files, shop.said)
        assert all(part in shop.said for part in parts) and ("keeps" in shop.said) == bool(parts), (files, shop.said)
        assert shop.run(files, words="verify --fatal-warnings") == 0, (files, shop.said)
        assert shop.run(files, SHOP.replace("web:1", "web:2")) == 0 and len(changes(b)) == 1, (files, shop.said)
        assert shop.values() in (None, VALUES) and "web:2" in shop.sent(), (files, shop.values())
        assert all(f"Secret={name}," in shop.sent() for name in CREDENTIALS), shop.sent()


def test_env_file_changes_need_no_option_and_are_named(b: Bench) -> None:
    shop = Applied(b)
    for old, new, values, named in [
            ("hush-hook", "hush-new", VALUES | {"HOOK": "https://hooks.test/hush-new"}, "HOOK (changed)"),
            (HOOK, HOOK + "MORE=hush\n", VALUES | {"MORE": "hush"}, "MORE (new)"),
            (HOOK, "", {name: value for name, value in VALUES.items() if name != "HOOK"}, "HOOK (removed)")]:
        files = FILES | {".env": FILES[".env"].replace(old, new)}
        assert shop.run(files) == 0 and shop.values() == values and named in shop.said, shop.said
        shop.run(files, words="diff")
        assert named in shop.said and "The private variables of" in shop.said, shop.said
    assert shop.run({"defaults.env": "LEVEL=2\nMODE=dev\n"}) == 0 and shop.values() == VALUES | {"LEVEL": "2"}, shop.said
    assert shop.run(FILES, SHOP.replace("red", "red, HOOK: ''")) == 0 and "Environment=HOOK=\n" in shop.sent(), shop.said
    assert shop.run(FILES, words="apply --no-block --regenerate") == 0 and shop.sent() == shop.unit, shop.said


def test_env_file_values_that_are_built_from_a_gap_stay(b: Bench) -> None:
    files = {"defaults.env": "",
             ".env": "ID=hush-1\nHOOK=https://hooks.test/${ID}\nTEST=${HOOK}/test\nNONE=\nPAGE=/a${NONE}\n"}
    shop = Applied(b, SHOP.replace("COLOR: red", "URL: 'https://${ID}.test'"), files)
    assert shop.run(files | {".env": files[".env"].replace("hush-1", "")}) == 0 and shop.sent() == shop.unit, shop.said
    assert "values of ID, HOOK, TEST, URL, which" in shop.said, shop.said
    assert shop.run(files | {".env": files[".env"].replace("/a", "/b")}) == 0 and "PAGE (changed)" in shop.said, shop.said


def test_env_file_values_that_change_their_file_renew_the_service(b: Bench) -> None:
    shop = Applied(b)
    assert shop.run({"defaults.env": FILES["defaults.env"] + HOOK, ".env": FILES[".env"].replace(HOOK, "")}) == 0, shop.said
    assert shop.values() == VALUES and "HOOK (from another file)" in shop.said, shop.said


def test_env_file_values_of_the_cluster_are_not_searched_for_a_guess(b: Bench) -> None:
    shop = Applied(b, files=FILES | {".env": FILES[".env"].replace("hush-hook", "Xq7rT2vL9sKw4")})
    shop.run({}, SHOP.replace("COLOR: red", "COLOR: red, PASSWORD: Xq7rT2vL9s"), words="diff")
    assert "shop-web.PASSWORD" in shop.said and "HOOK" not in shop.said, shop.said


def test_env_file_paths_are_still_guarded(b: Bench) -> None:
    for level in (14, 15):
        shop = Applied(b, files=FILES | {"defaults.env": "ICON_DATA=/9j/hushA\n"}, level=level)
        files = FILES | {"defaults.env": "ICON_DATA=/9j/hushA\n"}
        assert shop.run(files, SHOP.replace("web:1", "web:2")) == 0 and "hush" not in shop.sent(), shop.said
        assert shop.run(files | {".env": FILES[".env"].replace("a.db", "b.db")}) == 1, shop.said
        assert "no longer name /data/a.db" in shop.said and changes(b) == [], shop.said


def test_env_file_values_stay_private_when_the_file_passes_them_on(b: Bench) -> None:
    shop = Applied(b, SHOP.replace("COLOR: red", "HOOK: , URL: '${HOOK}/a'"))
    assert shop.values() == VALUES | {"URL": VALUES["HOOK"] + "/a"} and "hush" not in shop.unit, shop.unit
    assert shop.run({}) == 0 and shop.sent() == shop.unit, shop.said


def test_env_file_values_of_the_cluster_reach_no_other_variable_or_unit(b: Bench) -> None:
    shop = Applied(b)
    assert shop.run({"more.env": "COPY=/data/${HOOK:-none}\n"}, SHOP.replace(".env]", ".env, more.env]")) == 0, shop.said
    assert shop.values() == VALUES | {"COPY": "/data/none"}
    for text, words in ((SHOP, "apply --as=pr-1"), (SHOP.replace(" .env]", " other.env]"), "apply")):
        assert shop.run({"defaults.env": ""}, text, words) == 1 and "env does not exist: create it" in shop.said, shop.said


def test_env_file_of_an_older_cluster_stays_until_the_service_changes(b: Bench) -> None:
    files = FILES | {"defaults.env": "SIGNS='5% $a \"b\"'\n"}
    shop = Applied(b, files=files, level=14)
    assert "until all machines have fleet 3.3.0: SIGNS, HOOK" in shop.said and "Environment=MODE=live" in shop.unit, shop.said
    for now in (files, {"defaults.env": "SIGNS=", ".env": re.sub("(HOOK|KEY)=.*", r"\1=", FILES[".env"])}):
        assert shop.run(now) == 0 and shop.sent() == shop.unit, shop.said
        assert "can read the env_file values of web, until fleetctl apply --regenerate shop/compose.yaml" in shop.said
    shop.run(files, words="diff --regenerate")
    assert "-Environment=HOOK=***\n" in shop.said and " Environment=COLOR=red\n" in shop.said, shop.said
    assert shop.run(files | {"defaults.env": ""}) == 1, shop.said
    assert "it loses SIGNS, and defaults.env has no variable here: apply once with --regenerate" in shop.said, shop.said
    assert shop.run(files | {"defaults.env": ""}, words="apply --no-block --force") == 0, shop.said
    assert shop.run({}) == 1 and "applied once with --regenerate" in shop.said, shop.said
    assert shop.run(files, words="apply --no-block --regenerate") == 0 and "hush" not in shop.sent(), shop.said
    assert "viewers can still read earlier revisions" in shop.said and "until" not in shop.said, shop.said


def test_env_file_that_was_always_empty_holds_up_no_change_of_an_older_service(b: Bench) -> None:
    files = FILES | {"defaults.env": "# Nothing yet\r\n"}
    shop = Applied(b, files=files, level=14)
    assert shop.run(files, SHOP.replace("COLOR: red", "COLOR: blue, MORE: x")) == 0 and "loses" not in shop.said, shop.said


def test_env_file_is_not_compared_for_a_viewer(b: Bench) -> None:
    shop = Applied(b)
    [path] = [path for path, it in shop.responses.items() if base64.b64decode(it.get("data", "")).startswith(b"# Only root")]
    assert shop.run(FILES, words="verify", forbidden=path) == 0 and "only an operator can read" in shop.said, shop.said
    for files in ({"defaults.env": FILES["defaults.env"]}, FILES | {".env": ""}):
        assert shop.run(files, words="diff", forbidden=path) != 0 and "use an operator's certificate" in shop.said, shop.said


def test_env_file_values_that_a_copy_shares_are_named(b: Bench) -> None:
    for level in (14, 15):
        shop = Applied(b, level=level)
        shop.run({"defaults.env": "LEVEL=2\n", ".env": HOOK + "MODE=live\n"}, words="diff --as=pr-1")
        assert "The copy of web has env_file values of its original (HOOK, MODE)" in shop.said, shop.said
