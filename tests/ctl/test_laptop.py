# SPDX-License-Identifier: Apache-2.0
"""Lists of hosts, remembered clusters, and the options of "add". Run by test_ctl.py."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

import fake_fleetd
from bench import Bench
from test_addons import begin
from test_remote import SERVICE, Ssh


@contextlib.contextmanager
def other_host(b: Bench, **status: object) -> Iterator[tuple[fake_fleetd.Fake, str]]:
    """A second fleetd, and the option that tries it before the bench's."""
    other = fake_fleetd.Fake(f"{b.folder}/other")
    other.start()
    other.on("GET", "/status", json=status)
    other.add("a.service", SERVICE + "User=other\n")
    b.fake.add("a.service", SERVICE)
    b.fake.on("GET", "/status", json={"cluster": "aa", "session": True})
    try:
        yield other, f"--endpoint=unix://{other.path},unix://{b.socket}"
    finally:
        other.stop()
        Path(other.path).unlink(missing_ok=True)


def test_laptop_skips_unfit_hosts(b: Bench) -> None:
    with other_host(b, cluster="") as (_, option):
        b.expect([option, "cat", "a"], 0, SERVICE, ["belongs to no cluster"])
        b.expect([option, "leave"], 1, "", ["only the first", "This host belongs to no cluster"])
    b.expect([option, "cat", "a"], 0, SERVICE, ["trying another host: cannot reach"])
    with other_host(b, cluster="aa", session=False) as (_, option):
        b.expect([option, "cat", "a"], 0, SERVICE, "")
    with other_host(b, cluster="bb", session=False) as (_, option):
        b.expect([option, "cat", "a"], 0, ["User=other"], ["belongs to the cluster aa, not to bb"])
    with other_host(b, retrySince=1) as (_, option):  # All that a releaser sees.
        b.expect([option + ",slip", "cat", "a"], 0, ["User=other"], ["an endpoint is ignored"])


def test_laptop_repeats_no_change_on_another_host(b: Bench) -> None:
    with other_host(b, cluster="aa", retrySince=1) as (other, option):
        other.on("POST", "/units", close=True, raw=b"")
        b.expect([option, "--request-timeout=2", "destroy", "a"], 1, "", ["the outcome is unknown"])
        assert b.posted() == []


def test_laptop_chooses_a_remembered_cluster(b: Bench) -> None:
    ssh = Ssh(b, SSH_FAILS="1", XDG_CONFIG_HOME=b.folder)
    b.fake.add("a.service", SERVICE)
    b.file("fleet/clusters/prod.conf", "[Cluster]\nID=aa\nHost=one\nUntrustedHost=worker\nHost=me@two:2222\n")
    b.expect(["cat", "a"], 2, "", ["unset one"], env=dict(ssh.env, FLEETCTL_CLUSTER="prod"))
    b.expect(["cat", "a"], 2, "", ["unset one"], env=dict(ssh.env, FLEETCTL_CLUSTER="prod", FLEETCTL_TUNNEL="other"))
    b.expect(["--cluster=prod", "cat", "a"], 1, "", ["to one failed", "to me@two:2222 failed"],
             env=dict(ssh.env, FLEETCTL_TUNNEL="x"))
    b.file("fleet/clusters/odd.conf", "[Cluster]\nID=aa\nHost=one\nHost=-v\n")
    b.file("fleet/clusters/empty.conf", "")
    b.file("fleet/clusters/new.conf", "[Cluster]\nCreatingOn=one\n")
    b.expect(["--cluster=new", "status"], 1, "", ["repeat fleetctl setup"], env=ssh.env)
    for words, code, text in (("--cluster=odd status", 1, 'odd.conf: "-v" is not'), ("--cluster=empty status", 1, "lacks ID="),
                              ("--cluster=no status", 1, "no.conf does not exist"), ("--cluster= status", 1, "not a valid name"),
                              ("--cluster=../x status", 1, "not a valid name"), ("--tunnel=, status", 1, "has no host"),
                              ("--cluster=prod --tunnel=a status", 2, "cannot be used with"),
                              ("--cluster=prod leave", 2, "acts on one host"), ("--tunnel=a,b init", 2, "acts on one host")):
        b.expect(words.split(), code, "", [text], env=ssh.env)
    assert len(ssh.calls()) == 2, ssh.calls()


def test_laptop_forgets_a_removed_machine(b: Bench) -> None:
    first, second = "a" * 32, "b" * 32
    ssh = Ssh(b, XDG_CONFIG_HOME=b.folder)
    path = Path(b.folder, "fleet/clusters/prod.conf")
    other = "[Cluster]\nID=bb\nHost=node1\n"
    b.file("fleet/clusters/other.conf", other)
    b.fake.on("GET", "/status", json={"cluster": "aa", "session": True})
    b.fake.on("GET", "/machines", json={"machines": [{"id": first, "hostname": "node1", "primaryIP": "10.0.0.1"},
                                                     {"id": second, "hostname": "node2", "primaryIP": "10.0.0.2"}]})
    b.fake.on("DELETE", f"/machines/{first}", status=204)
    both = f"Machine=alias {first} node1\nMachine=two {second} node2\n"
    for lines, word, left, text in (
            ("Host=root@node1:22\nHost=two\n", "node1", "Host=two\n", "Removed root@node1:22 from"),
            ("Host=two\nHost=NODE1.example.com\nHost=node10\n", first[:8], "Host=two\nHost=node10\n", "Removed NODE1.example"),
            ("Host=10.0.0.10\nUntrustedHost=10.0.0.1\n", "node1", "Host=10.0.0.10\n", "Removed 10.0.0.1 from"),
            ("Host=alias\nHost=two\n" + both, "node1", f"Host=two\nMachine=two {second} node2\n", "Removed alias from"),
            (f"Host=node1\nMachine=node1 {second} node1\n", first, None, ""),  # Its successor has its name.
            ("Host=alias\nHost=two\n", "node1", None, "leads to node1, delete that line"),
            ("Host=node1\n", "node1", "", "Removed node1 from")):
        path.write_text("[Cluster]\nID=aa\n" + lines)
        b.expect(["remove-machine", word], 0, "Machine node1 removed\n", [text] if text else "", env=ssh.env)
        assert path.read_text() == "[Cluster]\nID=aa\n" + (lines if left is None else left), (lines, path.read_text())
    b.expect(["--cluster=prod", "status"], 1, "", ["no host of the cluster"], env=ssh.env)
    assert Path(b.folder, "fleet/clusters/other.conf").read_text() == other

    path.write_text("[Cluster]\nID=aa\nHost=alias\nHost=two\n" + both)
    b.expect(["--cluster=prod", "remove-machine", "node1"], 1, "", ["to two failed"], env=dict(ssh.env, SSH_FAILS="1"))
    assert ssh.calls() and all("alias" not in call for call in ssh.calls()) and "alias" in path.read_text(), ssh.calls()


def test_laptop_add_writes_settings(b: Bench) -> None:
    env = begin(b, 'MAIL=old\n# Mine.\nMAIL="two\nlines"\nTERMS=yes')
    path = Path(b.folder, "hello/hello.env")
    path.chmod(0o600)
    words = ["add", "hello", "-E", "MAIL=a b", "-E", "PAUSE", "-E", "AWS_NOTE=it's $5"]
    for verb in ("Changed", "Kept"):
        b.expect(words, 0, [f"{verb} hello/hello.env"], "", env=dict(env, PAUSE="7"))
    for word, text in (("URL=hush", "cannot be an argument"), ("URL", "needs --now"), ("MALE=hush", "no setting MALE"),
                       ("AWS_TOKEN=hush", "like a secret"), ("PROXY=http://me:hush@proxy", "like a secret"),
                       ("MAIL=hush\nURL=x", "several lines"), ("=hush", "expected KEY"), ("AWS_UNSET", "not set")):
        assert "hush" not in b.expect(["add", "hello", "-E", "PAUSE=9", "-E", word], 1, "", [text], env=env)[2]
    assert path.read_text() == "MAIL=old\n# Mine.\nMAIL='a b'\nTERMS=yes\nPAUSE=7\nAWS_NOTE=\"it's \\$5\"\n"
    assert path.stat().st_mode & 0o777 == 0o600
    b.expect(["add", "--now"], 2, "", ["name an add-on"])


def test_laptop_shorthand_for_a_setting(b: Bench) -> None:
    begin(b, None)
    b.expect("add publish -E ACME_SERVER=letsencrypt -E ACME_EMAIL=me@example.com -E ACME_ACCEPT_TERMS=yes".split(), 0, None, "")
    assert "+ACME_SERVER=https://acme-v02.api.letsencrypt.org/directory\n" in b.run("diff", "publish/")[1]
