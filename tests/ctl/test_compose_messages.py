# SPDX-License-Identifier: Apache-2.0
"""What fleetctl says about a Compose file: the place, the user's own words, and remedies that work. Run by test_ctl.py."""

from __future__ import annotations

import re
from collections.abc import Mapping

from bench import Bench
from test_compose_edits import ENV, SHOP, edit, given, stored

SETTING = re.compile(r'x-fleet: \{(\w+): ((?:"(?:[^"\\]|\\.)*"|[^"{}])*)\}')
SITE = {"Publish": '"https://example.com/admin 80"'}


def service(fleet: Mapping[str, str], keys: str = "expose: [80]") -> str:
    """The keys are on line 4, and those of x-fleet on a line each from line 6 on. All values are YAML."""
    lines = "".join(f"      {key}: {value}\n" for key, value in fleet.items())
    return f"services:\n  web:\n    image: web\n    {keys}\n    x-fleet:{'' if fleet else ' {}'}\n{lines}"


def verify(b: Bench, text: str, files: Mapping[str, str] | None = None) -> tuple[int, str]:
    given(b, text, files or {}, {})
    code, _, err = b.run(f"--endpoint=unix://{b.folder}/none", "verify", "--fatal-warnings", "shop/compose.yaml")
    assert not re.search(r"fleet-compose-|convert again|X-Fleet|`|\.container", err), err
    return code, err


def test_compose_message_quotes_the_user_and_the_example_whole(b: Bench) -> None:
    assert verify(b, service(SITE | {"PublishAllow": '"/admin 192.0.2.1/24"'})) == (
        1, 'Error: compose.yaml: line 7: service web: x-fleet: {PublishAllow: "/admin 192.0.2.1/24"}: expected IP addresses or '
           'networks, as in x-fleet: {PublishAllow: "/admin 192.0.2.0/24 2001:db8::1"}; a network has no bits behind its '
           'prefix\n')
    assert 'line 6: service web: x-fleet: {MirrorIntervalSec: "1 mins"}: expected' in verify(
        b, service({"MirrorIntervalSec": '"1 mins"'}))[1]
    assert "line 4: service web: ./my files/conf has files" in verify(
        b, service({}, 'volumes: ["./my files/conf:/data"]'), {"my files/conf/a": "a"})[1]


def test_compose_message_leaves_the_users_words_alone(b: Bench) -> None:
    for name in ("Sticky=no", "with the unit", "a, and convert", "PublishPort=", "files/b"):
        assert f"./{name} has files" in verify(b, service({}, f'volumes: ["./{name}:/data"]'), {f"{name}/a": "a"})[1]
    for value in ('"a \\"b\\" c\\\\d"', '"$$HOME, {x}"', '"-1"', '"a: b #c"', '"50%s"'):
        assert f"x-fleet: {{UpdateWatchSec: {value}}}: expected" in verify(b, service({"UpdateWatchSec": value}))[1]


def test_compose_message_masks_the_users_password_and_not_the_example(b: Bench) -> None:
    for key, value in (("PublishPassword", '"admin:s3cret"'), ("PublishPassword", "S3cret-s3cret"),
                       ("HealthCheck", '"http://admin:s3cret@localhost/"'), ("Labels", '"token=s3cret:a b"')):
        code, said = verify(b, service(SITE | {key: value}))
        assert code == 1 and "s3cret" not in said, said
    assert "expected KEY=VALUE, as in" in verify(b, service({"Prefer": "ssd"}))[1]


def test_compose_message_names_the_users_files_and_keys(b: Bench) -> None:
    for source, name in (("./my files", "./my files/.env"), ("../up", "../up/.env")):
        said = verify(b, service({}, f'volumes: ["{source}:/conf:ro"]'), {f"{source}/.env": "A=1"})[1]
        assert f"line 2: service web: {name} is sent" in said and "for secrets, use the key secrets;" in said, said
    cases: list[tuple[dict[str, str], str, str]] = [
        ({}, "domainname: a.test", "domainname has no equivalent: write the whole name in the key hostname"),
        ({}, "post_start: [{command: a}]", "ExecStop= (in the unit files of fleetctl convert)"),
        ({"Announce": "80", "DynamicPort": "no"}, "ports: ['127.0.0.1:80:80']", "line 4: service web: other machines"),
        ({"Announce": "80", "ViewerPort": "81"}, "init: true", "line 7: service web: ViewerPort in x-fleet has no effect"),
        ({"Labels": "a=Sticky", "Sticky": "maybe"}, "init: true", "line 7: service web: x-fleet: {Sticky: maybe}"),
        ({"Needs": "mail"}, "init: true", "service web: x-fleet: {Needs: mail}: no given unit file announces")]
    for fleet, keys, part in cases:
        assert part in verify(b, service(fleet, keys))[1], (fleet, keys)


# Each is a faulty x-fleet, and perhaps further keys of its service.
FAULTS: list[tuple[dict[str, str], str]] = [
    *(({key: value}, "expose: [80]") for key, value in {
        "AddOn": "a", "RequiresProgram": "a/b/", "MaySetCredential": '"a*b"', "Prefer": "ssd", "MaxPer": "zone",
        "SpreadBy": "a=b", "GatherBy": "a=b", "Announce": "http", "Needs": "a/b", "FailoverMaxLossSec": "1h",
        "MachineMetadata": '"disk:ssd zone:a"', "MachineID": "[node1, node2]", "Global": "maybe",
        "OverrideHostUnit": "maybe", "Conflicts": '"a.service,b.service"', "RemoveAfterSec": "1h",
        "HealthCheck": '"https://localhost/"', "Publish": '"https://a.test 80 81"'}.items()),
    *((SITE | {key: value}, "expose: [80]") for key, value in {
        "PublishAllow": '"/admin 192.0.2.1/24"', "PublishPassword": '"/admin Staff!"', "PublishRedirect": '"a b c"'}.items()),
    ({"Publish": '"https://a.test"'}, "init: true"),
    ({"Needs": '"db:localhost"'}, "init: true"),
    ({"Announce": '"80 81"', "DynamicPort": "yes"}, "init: true"),
    ({"Announce": '"8443 53/udp"', "OptionalPorts": '"http:80"'}, "init: true"),
    ({"DynamicPort": "yes"}, "init: true"),
    ({"UpdateOrder": "start-first"}, "volumes: [/data]"),
    ({"UpdateOrder": "start-first", "Sticky": "yes"}, "init: true"),
    ({}, "extra_hosts: ['host.docker.internal:host-gateway']"),
]


def test_compose_remedy_can_be_pasted(b: Bench) -> None:
    """A setting that a message prints either is the user's own, or is accepted in its place."""
    for fleet, keys in FAULTS:
        _, said = verify(b, service(fleet, keys))
        settings = SETTING.findall(said)
        remedies = [(key, value) for key, value in settings if value.strip('"') not in (fleet.get(key, "") + "***")]
        assert remedies and len(settings) == said.count("x-fleet: {"), (fleet, keys, said)
        for key, value in remedies:
            replaced = {"ExecHealthCheck": "HealthCheck", "MachineMetadata": "MachineID"}.get(key)
            kept = {old: text for old, text in fleet.items() if old != replaced}
            _, after = verify(b, service(kept | {key: value}, keys))
            assert "Error" not in after, (said, key, value, after)


def test_compose_remedy_of_a_guard_can_be_pasted(b: Bench) -> None:
    mirror = "x-fleet: {MirrorIntervalSec: 1h}"
    site = "x-fleet: {Publish: 'https://a.test 80'%s}"
    allowed = SHOP.replace("expose: [80]", site % ", PublishAllow: '/admin 192.0.2.0/24 2001:db8::1'")
    for before, after in [
            (SHOP, SHOP.replace(mirror, "x-fleet: {PASTE}")),
            (allowed, SHOP.replace("expose: [80]", site % ", PASTE")),
            (SHOP.replace(mirror, ""), SHOP.replace(mirror, "x-fleet: {RunOnce: yes, PASTE}")),
            (SHOP, SHOP.replace("expose: [80]", "volumes: [data:/data]\n    x-fleet: {PASTE}"))]:
        responses = stored(b, before)
        edit(b, responses, after.replace("PASTE", ""))
        [(key, value)] = SETTING.findall(b.expect(["apply", "--dry-run", "shop/compose.yaml"], 1, None, None)[2])
        edit(b, responses, after.replace("PASTE", f"{key}: {value}"))
        b.expect(["apply", "--dry-run", "shop/compose.yaml"], 0, None, None)


def test_compose_text_of_the_cluster_is_unchanged_behind_its_place(b: Bench) -> None:
    text = "Sticky=no in [X-Fleet], and convert again; to allow it, use fleetctl apply --force"
    responses = stored(b)
    for verb, path in (("apply", "/units"), ("plan", "/plan")):
        for unit, place in (("shop-db.service", "compose.yaml: line 6: service db: "), ("shop-db.timer", "")):
            edit(b, responses, SHOP)
            b.fake.on("POST", path, status=409, message=f"unit {unit}: {text}")
            b.fake.rules.insert(0, b.fake.rules.pop())
            said = b.expect([verb, "shop/compose.yaml"], 1, "", None)[2]
            assert re.fullmatch(f"Error (applying units|planning): {re.escape(f'{place}unit {unit}: {text}')}\n", said), said

    given(b, SHOP, ENV, responses)
    b.fake.on("PUT", "/credentials/shop-db.POSTGRES_PASSWORD", json={})
    b.fake.on("POST", "/units", json={"units": [{"name": "shop-web.service", "action": "unchanged", "warnings": [text]}]})
    b.fake.rules.insert(0, b.fake.rules.pop())
    b.fake.states = [{"name": "shop-web.service", "machineID": b.fake.machines[0]["id"], "warning": text}]
    said = b.run("apply", "shop/compose.yaml")[2]
    assert f"WARNING: compose.yaml: line 3: service web: {text}\n" in said, said
    assert f"WARNING: compose.yaml: line 3: service web: unit shop-web.service on node1: {text}\n" in said, said


ANCHORED = """\
x-app: &app
  image: app
  volumes: ["./conf:/conf", "/var/run/docker.sock:/var/run/docker.sock"]
  environment:
    TOKEN: ${TOKEN}
    SMTP_PASSWORD:
  domainname: a.test
services: {a: *app, b: *app, c: {<<: *app, init: true}, d: *app, e: *app, f: *app, g: *app}
"""


def test_compose_message_comes_once_for_a_line_in_an_anchor(b: Bench) -> None:
    given(b, ANCHORED, {"conf/a": "a"}, {"/credentials": {"credentials": []}})
    code, _, err = b.run("apply", "shop/compose.yaml")
    assert code == 1 and b.posted() == [], err
    for line, part in ((3, "./conf has files"), (3, "the machines run no Docker"), (5, "TOKEN has no value"),
                       (7, "domainname has no equivalent")):
        [said] = [text for text in err.splitlines() if part in text]
        assert f"compose.yaml: line {line}: service a (also b, c, d, e and 2 more): " in said, err
    assert err.count("SMTP_PASSWORD") == 1 and err.count("Error") == 3, err
