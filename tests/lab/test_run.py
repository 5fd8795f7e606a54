# SPDX-License-Identifier: Apache-2.0
"""fleetctl run: a command arrives as it was typed, its output and its exit status come back, and nothing that happens to the
cluster meanwhile changes that."""

from __future__ import annotations

import hashlib
import os
import re
import subprocess
import time

import patience
from fleet import Cluster, write_service
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3)

WORDS = ["a b", "", "'q'", '"d"', "$HOME", "${HOME}", "$$", "%i", "%%", "%n %h", "back\\slash", "\\n", "new\nline", "tab\t", "-x", "--wait",
         ";", "\\;", "é ü 日本", "\u2028", " lead", "trail ", "#c", "*", "~", "a\\", "\x01", "\r", "\udce4\udcff", "x" * 300]
SHOW = "import os, sys; print([os.fsencode(word) for word in sys.argv[1:]])"
DIGEST = "import hashlib, sys; print(hashlib.sha1(sys.stdin.buffer.read()).hexdigest())"
MANY_ENDS = 'for n in $(seq 30); do fleetctl run --wait -q sh -c "seq 300; printf end" </dev/null | tail -n 2 | tr -d "\\n"; echo; done'


def run(cluster: Cluster, *words: str, input: str | None = "") -> subprocess.CompletedProcess[str]:
    return cluster.ctl(cluster.hosts[0], "run", "--wait", "-q", *words, check=False, input=input)


def begin(cluster: Cluster, *words: str) -> subprocess.Popen[str]:
    return cluster.hosts[0].popen(["sh", "-c", 'echo $$ >/run/client; exec fleetctl run --wait "$@"', "sh", *words],
                                  stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def rest(running: subprocess.Popen[str]) -> tuple[str, str]:
    """What it still prints, after readline(); waits for its end."""
    assert running.stdout and running.stderr
    out, err = running.stdout.read(), running.stderr.read()
    running.wait(30)
    return out, err


def nothing_is_left(cluster: Cluster) -> None:
    assert cluster.ctl(cluster.hosts[0], "list-unit-files", "--no-legend").stdout == ""
    for host in cluster.hosts:
        wait_until(lambda: host.run(["ls", "/run/fleet/units"]).stdout, 10, f"no unit file on {host.name}",
                   accept=lambda files: "run-" not in files)


@lab_test(tier="ci")
def test_a_job_that_systemd_retries_succeeds_once(cluster: Cluster) -> None:
    """Between two tries the unit is inactive for a moment."""
    one = cluster.hosts[0]
    for number in range(12):
        done = cluster.ctl(one, "run", "--wait", f"--machine={one.name}", "-p", "Restart=on-failure", "sh", "-c",
                           f"echo >>/root/tries{number}; test $(wc -l </root/tries{number}) -ge 3", input="")
        assert "interrupted" not in done.stderr and one.read(f"/root/tries{number}") == "\n" * 3, done
    failed = run(cluster, "-p", "Restart=on-failure", "sh", "-c", "exit 2")
    assert failed.returncode == 2 and "interrupted" not in failed.stderr, failed


@lab_test(tier="ci")
def test_a_skipped_job_was_not_interrupted(cluster: Cluster) -> None:
    skipped = cluster.ctl(cluster.hosts[0], "run", "--wait", "-p", "ConditionPathExists=/nowhere", "true", check=False, input="")
    assert skipped.returncode == 1 and "is not met" in skipped.stderr and "interrupted" not in skipped.stderr, skipped


@lab_test(tier="ci")
def test_jobs_that_wait_for_a_service_take_no_room(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    waiting = begin(cluster, "--times=3", "-p", "Needs=db", "-p", "ReserveMemory=51%", "true")
    wait_until(lambda: cluster.ctl(one, "list-runs").stdout, 10, "the jobs to wait",
               accept=lambda text: text.count("waiting for service db") == 3)
    cluster.ctl(one, "start", write_service(one, "db.service", {"Announce": "5432", "ReserveMemory": "51%"}))
    _, errors = rest(waiting)
    assert waiting.returncode == 0, errors
    cluster.ctl(one, "destroy", "db")


@lab_test(tier="ci")
def test_words_arrive_as_they_are(cluster: Cluster) -> None:
    done = run(cluster, "python3", "-c", SHOW, *WORDS)
    assert done.stdout == f"{[os.fsencode(word) for word in WORDS]}\n" and done.returncode == 0, done


@lab_test(tier="ci")
def test_the_exit_status_is_the_commands(cluster: Cluster) -> None:
    for command, code in (("exit 0", 0), ("exit 3", 3), ("exit 255", 255), ("kill -TERM $$", 143), ("kill -KILL $$", 137)):
        done = run(cluster, "sh", "-c", command)
        assert done.returncode == code, (command, done)
    assert run(cluster, "-p", "SuccessExitStatus=11", "sh", "-c", "exit 11").returncode == 0
    assert run(cluster, "-p", "TimeoutStartSec=1", "sleep", "100").returncode == 124
    missing = run(cluster, "no-such-program")
    assert missing.returncode == 203, missing  # systemd.exec(5)
    nothing_is_left(cluster)


@lab_test(tier="ci")
def test_other_time_limits_are_explained(cluster: Cluster) -> None:
    done = run(cluster, "-p", "RuntimeMaxSec=1", "true")
    assert done.returncode == 125 and "TimeoutStartSec=" in done.stderr, done
    done = run(cluster, "-p", "ExpireSec=1", "sleep", "100")
    assert done.returncode == 124 and "ExpireSec=1s has elapsed" in done.stderr and "somebody" not in done.stderr, done
    nothing_is_left(cluster)


@lab_test(tier="ci")
def test_output_is_complete(cluster: Cluster) -> None:
    """Also that of a command that ends right after its last line, and a line without an end."""
    done = run(cluster, "seq", "10000")
    assert done.stdout == "".join(f"{n}\n" for n in range(1, 10001)) and done.returncode == 0, done.stdout[-200:]
    ends = cluster.hosts[0].run(["sh", "-c", MANY_ENDS], timeout=60).stdout.splitlines()
    assert ends == ["300end"] * 30, ends
    both = run(cluster, "sh", "-c", "echo out; echo err >&2; echo '<3>x'; printf '\\303\\244\\tend\\n'")
    assert both.stdout == "out\nerr\n<3>x\nä\tend\n", both


@lab_test(tier="ci")
def test_a_flood_delays_no_other_output(cluster: Cluster) -> None:
    """journald has something to read at every moment, and much that is left when the flood has ended."""
    host = cluster.hosts[1]
    # It keeps few of these lines: otherwise there would soon be no room for those of others.
    host.run(["systemd-run", "--unit=flood", "-p", "LogRateLimitIntervalSec=1h", "-p", "LogRateLimitBurst=100", "yes"])
    try:
        for _ in range(3):
            begun = time.monotonic()
            done = run(cluster, f"--machine={host.name}", "sh", "-c", "seq 3000; printf end")
            assert done.stdout == "".join(f"{n}\n" for n in range(1, 3001)) + "end", done.stdout[-200:]
            assert time.monotonic() - begun < 5 * patience.FACTOR, f"the output took {time.monotonic() - begun:.1f} s"
        assert host.show("flood.service", "ActiveState") == "active"
    finally:
        host.systemctl("stop", "flood.service")
    assert run(cluster, f"--machine={host.name}", "echo", "after it").stdout == "after it\n"


@lab_test(tier="ci")
def test_standard_input_arrives(cluster: Cluster) -> None:
    text = "".join(f"line {n}\n" for n in range(15000))
    done = run(cluster, "python3", "-c", DIGEST, input=text)
    assert done.stdout.strip() == hashlib.sha1(text.encode()).hexdigest(), done
    assert run(cluster, "sh", input="echo from a script; exit 5\n").returncode == 5
    assert "more than 180 KiB" in run(cluster, "cat", input="x" * 200000).stderr


@lab_test(tier="ci")
def test_properties_hold(cluster: Cluster) -> None:
    done = run(cluster, "--machine=node3", "--uid=daemon", "--nice=7", "-E", "A=b c", "--working-directory=/usr", "sh", "-c",
               "hostname; id -un; nice; echo $A; pwd")
    assert done.stdout == "node3\ndaemon\n7\nb c\n/usr\n", done


@lab_test(tier="ci")
def test_ctrl_c_detaches(cluster: Cluster) -> None:
    running = begin(cluster, "--unit=long", "sh", "-c", "echo begun; while ! test -e /run/go; do sleep 0.1; done; echo over; exit 4")
    assert running.stdout and running.stdout.readline() == "begun\n"
    cluster.hosts[0].run(["sh", "-c", "kill -INT $(cat /run/client)"])
    _, err = rest(running)
    assert running.returncode == 130, err
    [again] = re.findall(r"fleetctl (run --wait --unit=\S+)", err)
    later = cluster.hosts[1].popen(["fleetctl", *again.split(), "-q"], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
    for host in cluster.hosts:
        host.write("/run/go", "")
    assert later.communicate(timeout=30)[0] == "begun\nover\n" and later.returncode == 4
    for host in cluster.hosts:
        host.run(["rm", "/run/go"])
    nothing_is_left(cluster)


def most_at_once(times: list[tuple[int, int]]) -> int:
    return max(sum(begin <= at < end for begin, end in times) for at, _ in times)


@lab_test(tier="ci")
def test_an_array(cluster: Cluster) -> None:
    command = "b=$(date +%s%N); sleep 0.2; echo $b $(date +%s%N); test %i != 7"
    done = run(cluster, "--times=12", "--parallel=3", "sh", "-c", command)
    lines = dict(line.split(": ") for line in done.stdout.splitlines())
    assert sorted(lines, key=int) == [str(n) for n in range(1, 13)], done
    begin_end = [(int(a), int(b)) for a, b in (line.split() for line in lines.values())]
    assert 1 < most_at_once(begin_end) <= 3, lines
    assert done.returncode == 1 and "1 of 12 have failed: 7 (" in done.stderr, done
    nothing_is_left(cluster)


@lab_test(tier="ci")
def test_a_lost_leader_does_no_harm(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    leader = cluster.wait_leader()
    home = cluster.others_of(leader)[0]
    running = begin(cluster, "-q", f"--machine={home.name}", "sh", "-c", "seq 100; while ! test -e /run/go; do sleep 0.1; done; seq 100")
    assert running.stdout and running.stdout.readline() == "1\n"
    leader.run(["systemctl", "kill", "-s", "KILL", "fleetd"])
    cluster.wait_leader(other_than=leader)
    home.write("/run/go", "")
    out, err = rest(running)
    assert out.split() == [str(n) for n in (*range(2, 101), *range(1, 101))] and running.returncode == 0, (out, err)
    home.run(["rm", "/run/go"])
    cluster.wait_ready()


def home_of(cluster: Cluster, unit: str) -> Host:
    [home] = wait_until(lambda: [host for host in cluster.hosts if host.is_up and host.show(unit, "ActiveState") == "activating"],
                        30, f"{unit} to run", accept=lambda hosts: len(hosts) == 1)
    return home


@lab_test(tier="ci")
def test_a_lost_host_runs_the_command_elsewhere(cluster: Cluster) -> None:
    """The last test of the file: it takes a host away."""
    first = cluster.hosts[0]
    running = begin(cluster, "-q", "--unit=moved", "-p", f"MachineMetadata=hostname!={first.name}", "sh", "-c",
                    "echo begun; test -e /root/second || sleep 1000; echo end; exit 6")
    home = home_of(cluster, "moved.service")
    for host in cluster.others_of(home):
        host.write("/root/second", "")
    home.power_cut()
    out, err = rest(running)
    assert out.endswith("begun\nend\n") and running.returncode == 6, (out, err)
    assert f"interrupted on {home.name}" in err and "It runs again" in err, err
