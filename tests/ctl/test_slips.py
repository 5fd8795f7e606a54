# SPDX-License-Identifier: Apache-2.0
"""Files that are valid, but do not mean what their author thinks. Run by test_ctl.py."""

from __future__ import annotations

import os

from bench import Bench
from test_quadlets import WEB, given

SERVICE = "[Service]\nExecStart=/bin/x\n"


def verify(b: Bench, files: dict[str, str], *warnings: str) -> None:
    given(b, files)
    err = b.expect(["verify", "d"], 0, None, list(warnings))[2]
    assert len(err.splitlines()) == len(warnings), err


def test_slips_in_unit_files(b: Bench) -> None:
    verify(b, {"a.container": WEB + "Volume=rows:/data # the database\nNetwork=n.network\n[Service]\nRestart=unless-stopped\n",
               "n.network": "[Network]\nLabel=a=b ; why\n"},
           "line 3: Volume=: the comment", "line 6: systemd ignores Restart=unless-stopped", "n.network: line 2: Label=")
    verify(b, {"a.service": SERVICE + "ExecStop=/bin/y # it's over\nType=Oneshot\n"}, "ExecStop=: the comment", "Type=Oneshot")
    verify(b, {"a.service": "[Unit]\nDescription=No # 1\n" + SERVICE + 'Environment=COLOR=#fff "A=\\" # b"\n'
               "ExecStop=/bin/y #fff ; /bin/z \\\n  # why\n"})


def test_slips_in_environment_files(b: Bench) -> None:
    good = '# A=1 # b\nCOLOR=#fff\nGREETING="hello # world"\nTEXT="a\nb=c # d"\n'
    service = {"a.service": SERVICE + "EnvironmentFile=%Y/e*/*.env\n"}
    verify(b, {**service, "env/a.env": good})
    verify(b, {**service, "env/a.env": good + "WORKERS=4 # per core\nexport A=1\nB=${A}\n"},
           "env/a.env, line 6: WORKERS=: the comment", "line 7: export A=", "line 8: B=: ${...}")
    verify(b, {"a.container": WEB + "EnvironmentFile=a.env\n", "a.env": good}, "line 3: GREETING=: for Podman, the quotes")


def test_words_that_systemd_joins(b: Bench) -> None:
    service = {"a.service": SERVICE + "EnvironmentFile=%Y/a.env\n"}
    good = ["A='build@* cache'", 'A="a" ', 'A="a"\r', "A= 'a b'", 'A="a\\" b"', "A='a'\"b\"c", 'A=--chain="a b" c',
            "A=it's a 'b' c", "# A='a' b", "A='x\nB=\"a\" b\n'", 'A="a " \\\nb', "A=", "A='open"]
    verify(b, {**service, "a.env": "\n".join(good)})
    for bad in ("'build@*' cache", '"a" "b"', "'a'\t'b'", " 'a''b' c", '"a\nb" c', "'a\\' b"):
        verify(b, {**service, "a.env": f"A='1\n2'\n\nLIST={bad}\n"}, "a.env, line 4: LIST=: systemd drops the blank")


def test_slips_with_networks(b: Bench) -> None:
    member = WEB + "Network=app.network\n[X-Fleet]\n"
    files = {"app.network": "[Network]\n", "db.container": member + "Announce=sql:5432\n"}
    verify(b, {**files, "web.container": member + "Announce=8080\n"}, "it shares app.network with db.container")
    verify(b, {**files, "api.container": member + "Needs=db\n", "web.container": member + "Needs=sql\n"})
    verify(b, {**files, "app.network": "[Network]\nOptions=isolate=strict\n"}, "app.network has isolate=")
    files["app.network"] += "Internal=true\n"
    verify(b, files, "clients cannot reach the port of Announce=")
    verify(b, {**files, "db.container.d/a.conf": "[Container]\nNetwork=podman\n"})


def test_slips_with_groups(b: Bench) -> None:
    part = "[Unit]\nPartOf=shop.target\n"
    verify(b, {"shop.target": "[Unit]\nDescription=Shop\n", "a.container": part + WEB + "[Install]\nWantedBy=shop.target\n",
               "b.service": part + SERVICE, "c.service": part + SERVICE + "[X-Fleet]\nMachineOf=shop.target\n"},
           "a.container: PartOf=shop.target has no effect", "b.service: PartOf=")


def test_slips_with_mounts(b: Bench) -> None:
    mounts = WEB + "Volume=/var/lib/dumps:/dumps\nVolume=%L/a/:/log\n[Service]\nLogsDirectory=b a/old\n"
    verify(b, {"a.container": mounts + "StateDirectory=dumps\n"})
    verify(b, {"a.container": mounts + "StateDirectory=dumps2\n"}, "without the directory /var/lib/dumps")
    given(b, {"a.container": WEB + "Volume=.:/app:ro\n"})
    b.expect(["verify", "d"], 1, None, ["move the files into a subdirectory"])


def test_slips_with_links(b: Bench) -> None:
    given(b, {"a.service": "[Service]\nExecStart=%Y/bin/cli\n", "pkg/cli": "#!/bin/sh\n", "bin/x": "",
              "bin/cli": "-> ../pkg/cli"})
    os.chmod(f"{b.folder}/d/pkg/cli", 0o755)
    b.expect(["verify", "d"], 0, None, ["the program bin/cli is a link"])
    maze = {f"d{n}/{name}": f"-> ../d{n + 1}" if name != "file" else "" for n in range(29) for name in ("file", "a", "b")}
    given(b, {"a.service": SERVICE + f"EnvironmentFile=-%Y/d0/{'*/' * 28}x\n", **maze})
    b.expect(["verify", "d"], 1, None, ["matches more than 4096"])


def test_slips_with_more_than_the_store_holds(b: Bench) -> None:
    given(b, {"a.service": SERVICE + "WorkingDirectory=%Y/big\n", **{f"big/{n}": str(n) for n in range(200)}})
    for n in range(200):
        os.truncate(f"{b.folder}/d/big/{n}", 1 << 30)
    b.fake.on("GET", "/file-store", json={"limit": 10 << 30, "neededSize": 0})
    b.expect(["apply", "d"], 1, None, ["more than the file store's 10G"])
