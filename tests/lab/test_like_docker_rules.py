# SPDX-License-Identifier: Apache-2.0
"""The pure parts of like_docker/: the comparison, the allowed differences, and the draw."""

from __future__ import annotations

import json
import re

from fleet import TOP
from like_docker import allowed
from like_docker.case import Case
from like_docker.compare import ABSENT, Facts, differences
from like_docker.draw import draw
from like_docker.images import IMAGES
from like_docker.judge import FIXED, select
from like_docker.programs import PROGRAMS
from testing import Needs, lab_test

TOPIC = "like-docker"
SHARED = True
NEEDS = Needs(hosts=1)
STEPS = {"1": "first run", "2": "second run", "x": "exit", "e": "end"}


def facts(*rows: str) -> tuple[Facts, Facts]:
    """A row is "STEP,SERVICE,ASPECT,SUBJECT,DOCKER,FLEET". "-" is no value, and "+" joins those of replicas."""
    sides: tuple[Facts, Facts] = ({}, {})
    for row in rows:
        step, service, aspect, subject, *values = row.split(",")
        for side, value in zip(sides, values):
            if value != "-":
                side[STEPS[step], service, aspect, subject] = set(value.split("+"))
    return sides


@lab_test(tier="ci")
def test_differences() -> None:
    for rows, expected in [
            (["1,a,user,user,0,0", "1,a,reach,b:80,x+y,y+x"], []),
            (["2,a,starts,,1,0", "1,a,user,user,0,1"], [("user", "0", "1"), ("starts", "1", "0")]),
            (["1,a,variable,A,,-", "1,a,variable,B,-,b"], [("variable", "", ABSENT), ("variable", ABSENT, "b")]),
            (["1,a,reach,b:80,b,b+none"], [("reach", "b", "b | none")]),
            # A service that does not run has no further facts, but the others have.
            (["1,a,state,,serves,down", "1,a,user,user,0,-", "1,b,reach,a:80,a,-", "e,a,stop,,TERM,-", "1,b,user,user,0,-",
              "1,a,starts,,1,2"], [("starts", "1", "2"), ("state", "serves", "down"), ("user", "0", ABSENT)]),
            (["1,job,starts,,1,0", "1,job,user,user,0,-"], [("starts", "1", "0")]),
            (["1,,command,,succeeds,fails", "1,a,content,/a,x,y", "2,,command,,succeeds,-"],
             [("command", "succeeds", "fails"), ("content", "x", "y")])]:
        assert [(each.aspect, each.docker, each.fleet) for each in differences(*facts(*rows))] == expected, rows


EXITS: dict[str, object] = {"x-probe": {"exits": 1}}
STAYS_DOWN = "x,a,state,,does not run,serves"
DIRECTORY: dict[str, object] = {"volumes": ["./a:/data"], "x-probe": {"writes": ["/data"]}}
LOCAL: dict[str, object] = {"x-probe": {"listens": ["127.0.0.1:91"]}}
WAITS: dict[str, object] = {"depends_on": {"b": {"condition": "service_healthy"}}}
TMPFS = ["1,a,mount,/run,rw tmpfs,rw tmpfs", "1,a,owner and mode,/run,0:0 41777,0:0 41777"]
RENEWED = "2,a,starts,,1,0"
# The keys of the service "a", the name of apply's note for it, and facts. Then the rule that allows the last of these facts.
EXCUSES: list[tuple[dict[str, object], str, list[str], str | None]] = [
    ({}, "", ["1,a,host name,,the container's id,a"], "host-name"),
    ({}, "", ["1,a,host name,,own,a"], None),
    ({}, "", ["1,a,variable,container,-,podman"], "podman-variables"),
    ({"user": "1234"}, "", ["1,a,process,directory,/srv,/srv", "1,a,variable,HOME,/,/srv"], "podman-variables"),
    ({"user": "app"}, "", ["1,a,process,directory,/srv,/srv", "1,a,variable,HOME,/,/srv"], None),
    ({"user": "1234", "read_only": True}, "", ["1,a,mount,/etc/passwd,-,ro"], "podman-variables"),
    ({"user": "app", "read_only": True}, "", ["1,a,mount,/etc/passwd,-,ro"], None),
    ({"read_only": True}, "", ["1,a,write,/tmp,EROFS,done"], "read-only-tmp"),
    ({"read_only": True}, "", ["1,a,write,/srv,EROFS,done"], None),
    ({"working_dir": "/not/in/image"}, "", ["1,a,starts,,1,0", "1,,command,,succeeds,fails"], "missing-directory"),
    ({"working_dir": "/tmp"}, "", ["1,a,starts,,1,0", "1,,command,,succeeds,fails"], None),
    ({}, "", ["1,a,variable,PORT,-,80"], None),
    ({}, "", ["1,a,user,user,9,9", "1,a,capability,mknod,-,effective"], "capabilities"),
    ({"user": "9"}, "", ["1,a,user,user,9,9", "1,a,capability,mknod,-,effective"], None),
    ({}, "", ["1,a,user,user,9,9", "1,a,capability,sys_admin,-,effective"], None),
    ({}, "", ["1,a,user,user,0,0", "1,a,capability,net_raw,-,effective"], None),
    ({"secrets": ["s"]}, "", ["1,a,mount,/run/secrets/s,ro,rw"], "secret-files"),
    ({"secrets": ["s"]}, "", ["1,a,mount,/run/secrets,-,ro"], "secret-files"),
    ({"secrets": ["s"]}, "", ["1,a,content,/run/secrets/s,one,two"], None),
    (DIRECTORY, "", ["1,a,owner and mode,/data,0:0,9:9"], "volume-owner"),
    (DIRECTORY, "", ["1,a,write,/data,done,EACCES"], None),
    (DIRECTORY, "", ["1,a,write,/data,done,done", "2,a,content,/data,by-a,"], None),
    (DIRECTORY | {"volumes": ["a:/data"]}, "", ["1,a,owner and mode,/data,0:0,9:9"], None),
    ({"image": "/redis:7"}, "", ["2,a,content,/data,by-a from-image,from-image"], "image-volume"),
    ({"image": "/redis:7"}, "", ["2,a,content,/data,by-a from-image,"], None),
    ({"image": "/redis:7", "volumes": ["/data"]}, "", ["2,a,content,/data,by-a,"], None),
    ({"image": "/postgres:18"}, "", ["2,a,content,/var/lib/postgresql,by-a,"], None),
    (EXITS, "", ["x,a,content,/tmp,before-exit,"], "fresh-container"),
    (EXITS, "", ["1,a,mount,/data,rw,rw", "x,a,content,/data,before-exit,"], None),
    (EXITS, "", [*TMPFS, "x,a,owner and mode,/run,0:0 40755,0:0 41777"], "fresh-container"),
    (EXITS, "", [*TMPFS, "x,a,owner and mode,/run,0:0 41777,0:0 40755"], None),
    (EXITS, "", [*TMPFS, "x,a,owner and mode,/run,0:0 40755,0:0 40700"], None),
    (EXITS, "", [TMPFS[1], "x,a,owner and mode,/run,0:0 40755,0:0 41777"], None),
    (EXITS, "", [STAYS_DOWN], "default-restart"),
    (EXITS, "", ["x,a,state,,serves,does not run"], None),
    (EXITS | {"restart": "no"}, "", [STAYS_DOWN], None),
    ({"x-probe": {"exits": 0}}, "", [STAYS_DOWN], None),
    ({"depends_on": ["b"]}, "", [RENEWED], "unchanged-services"),
    ({"depends_on": ["b"]}, "", [RENEWED, "2,a,content,/tmp,,by-a"], "unchanged-services"),
    ({"depends_on": ["b"]}, "", ["2,a,starts,,0,1"], None),
    ({"depends_on": ["b"], "environment": ["RELEASE=${RELEASE}"]}, "", [RENEWED], None),
    ({}, "", [RENEWED], None),
    (LOCAL, "", ["1,a,reach,a:91/tcp,no connection,a:91"], "own-names"),
    (LOCAL, "", ["1,a,reach,b:91/tcp,no connection,b:91"], None),
    ({}, "", ["1,a,reach,p-b-1:80/tcp,b:80,unknown name"], "numbered-names"),
    ({}, "", ["1,a,reach,p-b-1:80/tcp,unknown name,b:80"], None),
    ({}, "", ["1,a,reach,b:80/tcp,b:80,unknown name"], None),
    (WAITS, "image-healthcheck", ["1,a,order,b service_healthy,True,False"], "image-healthcheck"),
    (WAITS, "image-healthcheck", ["1,a,order,b service_started,True,False"], None),
    (WAITS, "", ["1,a,order,b service_healthy,True,False"], None),
    ({"volumes": ["./a:/a"]}, "read-only-copy", ["1,a,mount,/a,rw,ro"], "read-only-copy"),
    ({"volumes": ["./a:/a"]}, "", ["1,a,mount,/a,rw,ro"], None),
    ({"volumes": ["./a:/a", "b:/b"]}, "read-only-copy", ["1,a,mount,/b,rw,ro"], None),
    ({}, "external-volume", ["1,,command,,fails,succeeds"], "external-volume"),
    ({}, "external-volume", ["1,,command,,succeeds,fails"], None),
    ({}, "read-only-copy", ["1,,command,,fails,succeeds"], None),
]


@lab_test(tier="ci")
def test_a_rule_allows_only_its_difference() -> None:
    for keys, note, rows, expected in EXCUSES:
        plain = {"image": "/plain:1", "environment": {}}
        case = Case("", json.dumps({"name": "p", "services": {"a": {**plain, **keys}, "b": plain}}))
        [last] = differences(*facts(rows[-1]))
        assert allowed.excuse(last, case, *facts(*rows), {(note, "a")}) == expected, (keys, note, rows)
    assert {row[-1] for row in EXCUSES} == {None, *allowed.LISTED, *allowed.NAMED}


@lab_test(tier="ci")
def test_the_manual_lists_the_allowed_differences() -> None:
    assert allowed.names_in_manual((TOP / allowed.MANUAL).read_text()) == [list(allowed.LISTED), list(allowed.NAMED)]


@lab_test(tier="long")
def test_a_seed_has_each_key() -> None:
    cases = select("fixed 1-200", 1)
    services = [service for case in cases for service in case.services.values()]
    assert [case.name for case in cases] == [*FIXED, *map(str, range(1, 201))]
    assert draw(1, 7) == cases[len(FIXED) + 6].text != draw(2, 7).replace("s2f", "s1f")
    assert {service.image for service in services} == set(IMAGES)
    assert {service.script.program for service in services} == set(PROGRAMS)
    keys = set(re.findall(r'd\.(?:keys\[|add\()"([a-z_]+)"', (TOP / "tests/lab/like_docker/draw.py").read_text()))
    assert len(keys) > 20 and keys <= {key for service in services for key in service.keys}
    ports = [port for service in services for port in service.script.published]
    assert len(ports) == len(set(ports)) and len({case.project for case in cases}) == len(cases)
