# SPDX-License-Identifier: Apache-2.0
"""The completions of data/completions, with the pretend fleetd as the live cluster. bash is tried by filling in what
readline would; fish and zsh where they are installed. Run by test_ctl.py."""

from __future__ import annotations

import os
import re
import shutil
import subprocess

from bench import Bench, Skip

COMPLETIONS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "data", "completions")
SERVICE = "[Service]\nExecStart=/bin/sleep inf\n"
BASH = """
compopt() { :; } # It works only where readline asks.
. "$1"
COMP_LINE=$2 COMP_POINT=${#2}
read -ra COMP_WORDS <<<"$2"
[[ $2 == *' ' ]] && COMP_WORDS+=('')
COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
_fleetctl
printf '%s\\n' "${COMPREPLY[@]}"
"""
A = "aaaaaaaa0000000000000000000000aa"

# What is typed, and all that it may become (readline puts in what is behind the last of "@:=").
CASES = [
    ("sto", ["stop"]),
    ("list-u", ["list-unit-files", "list-units"]),
    ("stop ", ["db.service", "web@1.service"]),
    ("stop d", ["db.service"]),
    ("rollback ", ["db.service", "shop/", "web@1.service"]),
    ("rollback --rel", ["--release="]),
    ("list-releases s", ["shop/"]),
    ("cat web@", ["1.service"]),
    ("is-active d", ["db.service"]),
    ("ssh n", ["node1", "node2"]),
    ("ssh " + A[:3], [A]),
    ("ssh --machine=node", ["node1", "node2"]),
    ("ssh --unit=d", ["db.service"]),
    ("ssh --for", ["--forward-agent"]),
    ("stop --lab", ["--label="]),
    ("stop --label=", ["app=shop", "tier=back"]),
    ("stop --label=t", ["tier=back"]),
    ("list-units --out", ["--output="]),
    ("list-units --output=json", ["json", "json-pretty"]),
    ("list-units -o t", ["text"]),
    ("reload d", ["db.service"]),
    ("journal -u d", ["db.service"]),
    ("journal --sin", ["--since="]),
    ("journal --priority=e", ["emerg", "err"]),
    ("kill --kill-whom=m", ["main"]),
    ("kill --signal=SIGHU", ["SIGHUP"]),
    ("--tunn", ["--tunnel="]),
    ("--endpoint=x --debug submi", ["submit"]),
    ("help ver", ["verify", "version"]),
    ("verify files/a", ["files/a.service"]),
    ("start files/a", ["files/a.service"]),
    ("apply files/a", ["files/a.service"]),
    ("explain --re", ["--request-timeout="]),
    ("promote --aut", ["--automatic"]),
    ("transfer-leadership n", ["node1", "node2"]),
    ("set vot", ["voters="]),
    ("set failure_limit_burst=3 v", ["voters="]),
    ("nosuch ", None),  # Whatever it is, it is no unit.
]


HOSTILE = ["$(touch${IFS}ran)", "`touch${IFS}ran`", "x$(touch ran)", ";touch ran", "${x:=$(touch ran)}", "a[$(touch ran)]",
           "'$(touch ran)", '"$(touch ran)', "&touch ran", "--force", "-o", "~root", "*", "\x1b[31mred", "\u009b31m"]


def environment(b: Bench) -> dict[str, str]:
    b.fake.add("web@1.service", SERVICE)
    b.fake.add("db.service", SERVICE + "[X-Fleet]\nLabels=tier=back app=shop odd=$(touch${IFS}ran)\n")
    b.fake.on("GET", "/applications", json={"applications": [{"name": "shop"}]})
    b.file("files/a.service", SERVICE)
    os.mkdir(os.path.join(b.folder, "bin"))
    os.symlink(b.program, os.path.join(b.folder, "bin", "fleetctl"))
    return dict(os.environ, PATH=os.path.join(b.folder, "bin") + ":" + os.environ["PATH"], LC_ALL="C",
                FLEETCTL_ENDPOINT="unix://" + b.socket, HOME=b.folder)


def complete(b: Bench, env: dict[str, str], typed: str) -> list[str]:
    p = subprocess.run(["bash", "--norc", "-c", BASH, "bash", os.path.join(COMPLETIONS, "fleetctl.bash"),
                        "fleetctl " + typed], cwd=b.folder, env=env, capture_output=True, text=True, timeout=60)
    assert p.returncode == 0 and p.stderr == "", p
    return sorted(p.stdout.split())


def test_bash_completion(b: Bench) -> None:
    env = environment(b)
    for typed, wanted in CASES:
        got = complete(b, env, typed)
        if wanted is None:
            assert "db.service" not in got, (typed, got)
        else:
            assert got == wanted, (typed, got)


def verbs_of(b: Bench) -> list[str]:
    return re.findall(r"^\t([a-z][a-z-]*) ", b.run("help")[1].split("COMMANDS:\n")[1].split("\n\n")[0], re.M)


def test_every_verb_is_completed(b: Bench) -> None:
    verbs = verbs_of(b)
    assert complete(b, environment(b), "") == sorted(verbs) and "submit" in verbs


def hostile(b: Bench) -> dict[str, str]:
    """The environment with a fleetctl whose listings have names that a shell would obey, and two good ones."""
    env = environment(b)
    os.mkdir(os.path.join(b.folder, "hostile"))
    b.file("names", "".join(name + "\n" for name in HOSTILE) + "good\\x2dname\nfine\n")
    b.file("hostile/fleetctl", f"""#!/bin/sh
case "$*" in
*list-*--fields*) cat '{b.folder}/names' ;;
*) exec '{b.program}' "$@" ;;
esac
""")
    os.chmod(os.path.join(b.folder, "hostile", "fleetctl"), 0o755)
    return dict(env, PATH=os.path.join(b.folder, "hostile") + ":" + env["PATH"])


def assert_harmless(b: Bench, typed: str, words: list[str]) -> None:
    assert not os.path.exists(os.path.join(b.folder, "ran")), typed
    for word in words:
        assert re.fullmatch(r"(--[a-z-]+=)?[\w.:@/\\=][\w.:@/\\=-]*", word, re.A), (typed, word)


def test_bash_runs_no_name_of_the_cluster(b: Bench) -> None:
    env = hostile(b)
    good = 0
    for typed in [verb + " " for verb in verbs_of(b)] + ["ssh --machine=", "ssh --unit=", "stop --label=", "list-units -o ",
                                                         "help "]:
        words = complete(b, env, typed)
        assert_harmless(b, typed, words)
        good += any("fine" in word for word in words)
    assert good > 20, good


def test_bash_completes_escapes(b: Bench) -> None:
    env = hostile(b)
    for typed in ("good", "good\\x2d", "good\\\\x2d"):  # A shell makes one backslash of two.
        assert complete(b, env, "cat " + typed) == ["good\\\\x2dname"], typed


def test_completion_without_a_cluster_says_nothing(b: Bench) -> None:
    env = dict(environment(b), FLEETCTL_ENDPOINT="unix:///nonexistent")
    assert complete(b, env, "stop ") == []
    assert complete(b, env, "sto") == ["stop"]


def test_fish_completion(b: Bench) -> None:
    if shutil.which("fish") is None:
        raise Skip("fish is not installed")
    env = environment(b)
    for typed, wanted in (("sto", ["stop"]), ("stop ", ["db.service", "web@1.service"]), ("ssh node", ["node1", "node2"]),
                          ("ssh --machine=node", ["--machine=node1", "--machine=node2"]), ("--tunn", ["--tunnel="]),
                          ("list-units --output=js", ["--output=json", "--output=json-pretty"]),
                          ("help ver", ["verify", "version"]), ("list-units --no-l", ["--no-legend"]),
                          ("verify files/", ["files/a.service"]), ("stop --label=t", ["--label=tier=back"]),
                          ("set vot", ["voters="]), ("list-releases ", ["shop/"])):
        p = subprocess.run(["fish", "--no-config", "-c", 'source $argv[1]; complete -C "fleetctl $argv[2]"',
                            os.path.join(COMPLETIONS, "fleetctl.fish"), typed], cwd=b.folder, env=env,
                           capture_output=True, text=True, timeout=60)
        got = sorted(line.split("\t")[0] for line in p.stdout.splitlines())
        assert p.stderr == "" and got == wanted, (typed, p)


def test_fish_runs_no_name_of_the_cluster(b: Bench) -> None:
    if shutil.which("fish") is None:
        raise Skip("fish is not installed")
    env = hostile(b)
    for typed in ("stop ", "ssh ", "drain ", "ssh --machine=", "ssh --unit=", "set ", "list-releases "):
        p = subprocess.run(["fish", "--no-config", "-c", 'source $argv[1]; complete -C "fleetctl $argv[2]"',
                            os.path.join(COMPLETIONS, "fleetctl.fish"), typed], cwd=b.folder, env=env,
                           capture_output=True, text=True, timeout=60)
        words = [line.split("\t")[0] for line in p.stdout.splitlines()]
        assert_harmless(b, typed, [word for word in words if word != typed.split()[-1]])
        assert any("fine" in word for word in words), (typed, p)


def test_zsh_runs_no_name_of_the_cluster(b: Bench) -> None:
    """The lists of names; what zsh makes of them needs a terminal."""
    if shutil.which("zsh") is None:
        raise Skip("zsh is not installed")
    env = hostile(b)
    for names in ("units", "applications", "machines", "settings"):
        p = subprocess.run(["zsh", "-f", "-c", 'compadd() { print -l ${(P)@[-1]}; }; eval "$(sed "\\$d" $1)"; '
                            '_fleetctl_$2', "zsh", os.path.join(COMPLETIONS, "_fleetctl"), names], cwd=b.folder, env=env,
                           capture_output=True, text=True, timeout=60)
        assert_harmless(b, names, p.stdout.split("\n")[:-1])
        assert "fine" in p.stdout, (names, p)


def test_zsh_completion_parses(b: Bench) -> None:
    if shutil.which("zsh") is None:
        raise Skip("zsh is not installed")
    p = subprocess.run(["zsh", "-n", os.path.join(COMPLETIONS, "_fleetctl")], capture_output=True, text=True, timeout=60)
    assert p.returncode == 0 and p.stderr == "", p
