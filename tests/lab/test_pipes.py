# SPDX-License-Identifier: Apache-2.0
"""fleetctl run --pipe and --all: every byte arrives, or the command fails; it never runs twice, and leaves nothing behind."""

from __future__ import annotations

import signal
import subprocess
import time

import sanitizers
from fleet import Cluster
from lab import Host, wait_until
from testing import Needs, NotHere, lab_test

TOPIC = "features"
SHARED = True
NEEDS = Needs(hosts=3, conf={"api_listen": "0.0.0.0:49153", "agent_ttl": "5s"})

MIB = 1024 * 1024
WAIT = "until test -e /run/go; do sleep 0.05; done"
# Counts its runs, and says whether it has seen the end of its input.
RESTORE = "echo >>/root/runs; echo begun; cat >/dev/null; echo >/root/eof"
TCP_SOURCE = "import socket, subprocess, sys; s = socket.create_server(('', 7000)); print(flush=True); " \
             "subprocess.run(sys.argv[1], shell=True, stdout=s.accept()[0])"


def shell(host: Host, script: str, timeout: float = 60) -> subprocess.CompletedProcess[str]:
    return host.run(["bash", "-o", "pipefail", "-c", script], check=False, timeout=timeout)


def followers(cluster: Cluster) -> list[Host]:
    """Two hosts that do not lead."""
    return cluster.others_of(cluster.wait_leader())


def begin(client: Host, *words: str) -> subprocess.Popen[str]:
    """Returns when the command has printed "begun"."""
    running = client.popen(["sh", "-c", 'echo $$ >/run/client; exec fleetctl run -q "$@"', "sh", *words],
                           stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert running.stdout and running.stdout.readline().endswith("begun\n"), running.communicate()
    return running


def end(running: subprocess.Popen[str]) -> tuple[int, str]:
    """Waits, and leaves the input open until then."""
    code = running.wait(90)
    return code, running.communicate()[1]


def nothing_is_left(cluster: Cluster, deadline_s: float = 20) -> None:
    assert cluster.ctl(cluster.hosts[0], "list-unit-files", "--no-legend").stdout == ""
    for host in cluster.hosts:
        wait_until(lambda: shell(host, "systemctl list-units --all --no-legend 'fleet-pipe*' 'system-run*' 'system-fleet*'; "
                                       "ls /run/fleet-pipe").stdout,
                   deadline_s, f"no relay and no slice on {host.name}", accept=lambda text: text == "")


def ran_once_without_eof(cluster: Cluster, home: Host) -> None:
    nothing_is_left(cluster)
    assert [shell(host, "cat /root/runs; rm -f /root/runs").stdout for host in cluster.hosts].count("\n") == 1
    assert shell(home, "test -e /root/eof").returncode == 1


@lab_test(tier="ci", deadline_s=90)
def test_bytes_arrive_unchanged(cluster: Cluster) -> None:
    client, home = followers(cluster)
    run = f"fleetctl run -q --pipe --machine={home.name}"
    done = shell(client, f"head -c {3 * MIB} /dev/urandom >/run/data; {run} -p DynamicUser=yes tee /dev/stderr "
                         "</run/data >/run/out 2>/run/err && cmp /run/data /run/out && cmp /run/data /run/err")
    assert done.returncode == 0, done
    done = shell(client, rf"""printf 'a \n\n\0b' | {run} --uid=nobody sh -c 'sleep 0.1; cat /dev/stdin; echo e >&2; exit 3'""")
    assert (done.returncode, done.stdout, done.stderr) == (3, "a \n\n\0b", "e\n"), done
    done = shell(client, f"{run} yes | head -n 1")
    assert (done.returncode, done.stdout) == (141, "y\n"), done
    nothing_is_left(cluster)


@lab_test(tier="ci", deadline_s=90)
def test_all_machines(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    done = cluster.ctl(one, "run", "-q", "--all", "sh", "-c", "hostname; test $(hostname) != node2", check=False)
    assert sorted(done.stdout.splitlines()) == [f"node{n}: node{n}" for n in (1, 2, 3)], done
    assert (done.returncode, done.stderr) == (1, "1 of 3 have failed: node2 (exit status 1)\n"), done
    done = cluster.ctl(one, "run", "-q", "--all", "-p", "MachineMetadata=hostname!=node2", "echo", "%i")
    assert sorted(done.stdout.splitlines()) == ["node1: %i", "node3: %i"], done
    assert "Leaving out node2: MachineMetadata" in done.stderr, done
    cluster.ctl(one, "run", "--wait", "--times=3", "true")
    nothing_is_left(cluster)


@lab_test(tier="long")
def test_several_machines_are_used_and_waited_for_later(cluster: Cluster) -> None:
    one = cluster.hosts[0]
    cluster.ctl(one, "run", "--no-block", "--unit=two", "--machine=node1", "--machine=node3", "hostname")
    done = cluster.ctl(one, "run", "-q", "--wait", "--unit=two")
    assert sorted(done.stdout.splitlines()) == ["node1: node1", "node3: node3"], done
    cluster.ctl(one, "cordon", "node3")
    done = cluster.ctl(one, "run", "-q", "--all", "--parallel=1", "hostname", check=False)
    cluster.ctl(one, "uncordon", "node3")
    assert done.returncode == 0 and done.stdout.count("\n") == 2 and "Leaving out node3" in done.stderr, done
    nothing_is_left(cluster)


@lab_test(tier="long")
def test_odd_commands_and_streams(cluster: Cluster) -> None:
    for script, code, out, err in (
            ("yes | RUN head -n 1; exit ${PIPESTATUS[1]}", 0, "y\n", ""),
            ("RUN -p 'ExecStartPre=echo a' -p 'ExecStopPost=echo c' -p LogNamespace=x echo b </dev/null", 0, "a\nb\nc\n", ""),
            ("RUN -u slow -p RemoveAfterSec=5 seq 100000 | "
             "(read; while fleetctl cat slow &>/dev/null; do sleep 0.2; done; tail -n 1)", 0, "100000\n", ""),
            ("RUN -p PrivateUsers=yes -p PrivateNetwork=yes -p ProtectProc=invisible cat <<<x", 0, "x\n", ""),
            ("RUN -p ConditionPathExists=/nowhere echo x", 1, "", ""),
            ("RUN no-such-program", 203, "", "203/EXEC"),
            ("RUN -p TimeoutStartSec=1 sleep 100", 124, "", "expired"),
            ("RUN --deadline=1 sleep 100", 124, "", "The command is stopped"),
            ("RUN --deadline=1 -p MachineMetadata=a=b true", 124, "", "--deadline"),
            ("RUN echo x >/dev/full", 125, "", "No space left"),
            ("RUN cat </", 125, "", "cannot read the standard input")):
        done = shell(cluster.hosts[0], script.replace("RUN", "fleetctl run -q --pipe"))
        assert (done.returncode, done.stdout) == (code, out) and err in done.stderr, done
    nothing_is_left(cluster)


@lab_test(tier="long")
def test_only_the_client_sees_the_streams(cluster: Cluster) -> None:
    client, home = followers(cluster)
    for role in ("operator", "viewer"):
        cluster.ctl(client, "client-cert", role, f"--role={role}", f"--file=/root/{role}.pem")
    running = begin(client, "--pipe", f"--endpoint=https://{home.ip}:49153", "--cert-file=/root/operator.pem", "--unit=private",
                    f"--machine={home.name}", "sh", "-c", "echo begun; cat")
    assert running.stdin and running.stdout
    print("top-secret", file=running.stdin, flush=True)
    assert running.stdout.readline() == "top-secret\n"
    assert "StandardInputData" not in cluster.ctl(client, "cat", "private").stdout
    assert "top-secret" not in home.journal(lines=2000)
    pipe = home.run(["ls", "/run/fleet-pipe"]).stdout.strip()
    assert "Permission denied" in shell(home, f"setpriv --reuid=65534 cat /run/fleet-pipe/{pipe}/stdout").stderr
    post = f"""curl -s https://{home.ip}:49153/fleet/v1/pipe -d '{{"unit":"private.service","id":"{pipe}","maxBytes":9}}'"""
    for role, wanted in (("viewer", '"code":403'), ("operator", '"absent":true')):
        reply = shell(client, f"{post} --cacert /root/{role}.pem --cert /root/{role}.pem").stdout
        assert wanted in reply and '"key"' not in reply, reply
    assert "started with --pipe" in cluster.ctl(client, "run", "--wait", "--unit=private", check=False).stderr
    assert running.communicate(timeout=30) == ("", "") and running.returncode == 0
    nothing_is_left(cluster)


@lab_test(tier="long")
def test_an_ended_client_stops_the_command_without_an_end_of_input(cluster: Cluster) -> None:
    client, home = followers(cluster)
    for name, code in (("INT", 130), ("TERM", 143)):
        running = begin(client, "--pipe", f"--machine={home.name}", "sh", "-c", RESTORE)
        shell(client, f"kill -{name} $(cat /run/client)")
        result = end(running)
        assert result[0] == code and "The command is stopped" in result[1], result
        ran_once_without_eof(cluster, home)
    short = "/run/systemd/system/fleet-pipe@.service.d/short.conf"
    home.write(short, "[Service]\nExecStart=\nExecStart=/usr/libexec/fleet-pipe %n 4s\n")
    running = begin(client, "--pipe", "--unit=orphan", f"--machine={home.name}", "sh", "-c", RESTORE)
    shell(client, "kill -KILL $(cat /run/client)")
    end(running)
    wait_until(lambda: cluster.ctl(client, "list-runs", "--no-legend", "--fields=result", "orphan").stdout.split(), 60,
               "the retry to fail", accept=lambda results: sorted(results) == ["failed", "interrupted"])
    home.run(["rm", short])
    cluster.ctl(client, "destroy", "orphan")
    ran_once_without_eof(cluster, home)


@lab_test(tier="long")
def test_a_killed_relay_stops_the_command_without_an_end_of_input(cluster: Cluster) -> None:
    client, home = followers(cluster)
    for name in ("KILL", "TERM"):
        running = begin(client, "--pipe", f"--machine={home.name}", "-p", "TimeoutStopSec=1", "sh", "-c",
                        f"trap '' TERM; {RESTORE}")
        home.systemctl("kill", f"--signal={name}", "fleet-pipe@*")
        assert end(running)[0] == 125
        ran_once_without_eof(cluster, home)


@lab_test(tier="long")
def test_a_restarted_job_does_not_run_again(cluster: Cluster) -> None:
    client, home = followers(cluster)
    running = begin(client, "--pipe", "--unit=once", f"--machine={home.name}", "sh", "-c", RESTORE)
    shell(client, "kill -STOP $(cat /run/client)")
    home.systemctl("stop", "once")
    assert home.systemctl("start", "once", check=False).returncode != 0
    shell(client, "kill -CONT $(cat /run/client)")
    running.send_signal(signal.SIGCONT)  # nsenter has stopped with its child.
    code, err = end(running)
    assert code == 125 and "interrupted" in err, err
    ran_once_without_eof(cluster, home)


@lab_test(tier="long")
def test_many_large_streams_share_a_machine(cluster: Cluster) -> None:
    client, home = followers(cluster)
    copy = f"fleetctl run -q --pipe --machine={home.name} -p ReserveMemory=1M cat </run/data | cmp - /run/data && echo same"
    done = shell(client, f"head -c {12 * MIB} /dev/urandom >/run/data; for n in $(seq 8); do {copy} & done; wait; rm /run/data")
    assert (done.stdout, done.stderr) == ("same\n" * 8, ""), done


@lab_test(tier="long")
def test_idle_pipes_leave_queries_for_others(cluster: Cluster) -> None:
    client, home = followers(cluster)
    with home.popen(["flock", "/run/lock", "sh", "-c", "echo; cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as lock:
        assert lock.stdout and lock.stdout.readline()
        many = client.popen(["sh", "-c", f"for n in $(seq 40); do fleetctl run -q --pipe --machine={home.name} -u idle$n "
                                         "-p ReserveMemory=1M sh -c 'echo begun; flock -s /run/lock echo end' & done; wait"],
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        assert many.stdout and [many.stdout.readline() for _ in range(40)] == ["begun\n"] * 40
        for _ in range(5):
            assert cluster.ctl(client, "journal", "idle1").stderr == ""
    out, err = many.communicate(timeout=60)
    assert out == "end\n" * 40 and "queries" not in err, err
    nothing_is_left(cluster)


@lab_test(tier="long")
def test_wait_fails_if_the_journal_has_dropped_lines(cluster: Cluster) -> None:
    client, home = followers(cluster)
    running = begin(client, "--wait", "-p", "StandardInput=null", f"--machine={home.name}", "sh", "-c",
                    f"echo begun; {WAIT}; echo lost")
    shell(client, "kill -STOP $(cat /run/client)")
    shell(home, "systemctl stop fleetd; touch /run/go; until journalctl -o cat -n 20 | grep -qx lost; do sleep 0.05; done; "
                "rm /run/go; journalctl --rotate; journalctl --vacuum-size=1; systemctl start fleetd")
    shell(client, "kill -CONT $(cat /run/client)")
    running.send_signal(signal.SIGCONT)
    code, err = end(running)
    assert code == 125 and "has deleted" in err, err
    cluster.wait_ready()


@lab_test(tier="long")
def test_wait_fails_if_lines_were_dropped_before_its_first_read(cluster: Cluster) -> None:
    client, home = followers(cluster)
    cluster.ctl(client, "run", "--keep", "--unit=early", f"--machine={home.name}", "sh", "-c",
                f"echo first; {WAIT}; echo second", input="")
    shell(home, "until journalctl -o cat -n 20 | grep -qx first; do sleep 0.05; done; "
                "journalctl --rotate; journalctl --vacuum-size=1; touch /run/go")
    done = cluster.ctl(client, "run", "-q", "--wait", "--unit=early", check=False)
    home.run(["rm", "/run/go"])
    cluster.ctl(client, "destroy", "early")
    assert (done.returncode, done.stdout) == (125, "second\n") and "has deleted" in done.stderr, done
    assert cluster.ctl(client, "run", "-q", "--wait", f"--machine={home.name}", "echo", "x", input="").stdout == "x\n"


@lab_test(tier="long")
def test_wait_fails_only_for_omitted_lines_that_may_be_the_jobs(cluster: Cluster) -> None:
    client, home = followers(cluster)
    line = "sh -c 'echo outside; until test -e /run/stored; do sleep 0.05; done'"
    for name, script, code in (("scope", f"systemd-run -q --scope --uid=nobody {line}", 125),
                               ("service", f"systemd-run -q --pipe {line}", 125),
                               ("stranger", f"systemd-run -q --wait --uid=nobody -p SyslogIdentifier=$LABEL {line}", 0)):
        cluster.ctl(client, "run", "--keep", f"--unit={name}", f"--machine={home.name}", "sh", "-c",
                    f"LABEL=$(systemctl show -P SyslogIdentifier {name}); {script}", input="")
        shell(home, f"until journalctl -o json -n 20 | grep '\"outside' | grep -q {name}-; do sleep 0.05; done; "
                    "touch /run/stored")
        wait_until(lambda: "succeeded" in cluster.ctl(client, "list-runs", name).stdout, 30, "the job to succeed")
        done = cluster.ctl(client, "run", "-q", "--wait", f"--unit={name}", check=False)
        home.run(["rm", "/run/stored"])
        cluster.ctl(client, "destroy", name)
        assert (done.returncode, done.stdout) == (code, "") and "journalctl -t" in done.stderr, done


@lab_test(tier="long", deadline_s=240)
def test_a_drain_waits_for_the_command_until_its_deadline(cluster: Cluster) -> None:
    client, home = followers(cluster)
    there = f"Prefer=hostname={home.name}"
    running = begin(client, "--pipe", "-p", there, "sh", "-c", "echo begun; cat; hostname")
    cluster.ctl(client, "drain", "--no-block", home.name)
    assert running.communicate("rest\n", timeout=30)[0] == f"rest\n{home.name}\n" and running.returncode == 0
    cluster.ctl(client, "uncordon", home.name)
    running = begin(client, "--pipe", "-p", there, "sh", "-c", RESTORE)
    assert home.read("/root/runs") == "\n"
    cluster.ctl(client, "drain", "--no-block", "--deadline=1", home.name)
    code, err = end(running)
    cluster.ctl(client, "uncordon", home.name)
    assert code == 125 and "The output is incomplete" in err, err
    nothing_is_left(cluster, 150)  # If the retry has begun, its relay may wait two minutes for a client.
    ran_once_without_eof(cluster, home)


@lab_test(tier="long", deadline_s=400)
def test_a_reboot_fails_the_command(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    client, home = followers(cluster)
    for place in (f"--machine={home.name}", f"--property=Prefer=hostname={home.name}"):
        running = begin(client, "--pipe", place, "sh", "-c", RESTORE)
        assert home.read("/root/runs") == "\n"
        home.reboot()
        code, err = end(running)
        cluster.wait_ready()
        assert code == 125 and "The output is incomplete" in err, err
        # The job's retry may be placed after the client's last request. Its relay then waits two minutes for a client.
        nothing_is_left(cluster, 150)
        ran_once_without_eof(cluster, home)


@lab_test(tier="long", deadline_s=240)
def test_streams_continue_after_restarts_and_a_new_leader(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    leader = cluster.wait_leader()
    client, home = followers(cluster)
    # Numbers flow in both directions until /run/go exists.
    source = "n=0; until test -e /run/go; do seq $((n + 1)) $((n += 20000)); sleep 0.02; done"
    shell(client, ": >/run/out")
    running = client.popen(["bash", "-o", "pipefail", "-c", f"({source}) | tee /run/data | "
                            f"fleetctl run -q --pipe --machine={home.name} cat >/run/out && cmp /run/data /run/out"],
                           stderr=subprocess.PIPE)

    def flows() -> None:
        size = int(client.run(["stat", "-c%s", "/run/out"]).stdout)
        wait_until(lambda: int(client.run(["stat", "-c%s", "/run/out"]).stdout) > size + MIB, 60, "more output")

    for host in (home, client, leader):
        flows()
        host.run(["systemctl", "kill", "-s", "KILL", "fleetd"])
    flows()
    client.write("/run/go", "")
    _, err = running.communicate(timeout=60)
    client.run(["rm", "/run/go", "/run/data", "/run/out"])
    assert running.returncode == 0, err
    cluster.wait_ready()
    nothing_is_left(cluster)


def page_faults(cluster: Cluster) -> int:
    return sum(int(host.read(f"/proc/{host.main_pid('fleetd')}/stat").split()[9]) for host in cluster.hosts)


def peak_mib(host: Host, unit: str) -> int:
    return int(shell(host, f"grep VmHWM /proc/{host.main_pid(unit)}/status").stdout.split()[1]) // 1024


@lab_test(tier="long", deadline_s=600)
def test_a_gigabyte_in_bounded_memory(cluster: Cluster) -> None:
    if sanitizers.is_sanitized(cluster.build):
        raise NotHere("programs with sanitizers are slower, and keep freed memory")
    cluster.wait_voters(3)
    leader = cluster.wait_leader()
    client, home = followers(cluster)
    shell(home, f"head -c {MIB + 1} /dev/urandom >/run/block")
    assert shell(client, f"fleetctl run -q --pipe --machine={home.name} cat /run/block >/run/block").returncode == 0
    dump = "for n in $(seq 1024); do cat /run/block; done"
    digest = shell(home, f"{dump} | cksum").stdout
    before = [peak_mib(host, "fleetd") for host in cluster.hosts]
    faults = page_faults(cluster)
    run = f"prlimit --data={64 * MIB} fleetctl run -q --pipe --machine={home.name}"
    with home.popen(["python3", "-c", TCP_SOURCE, dump], stdout=subprocess.PIPE) as server:
        assert server.stdout and server.stdout.readline()
        took = {}
        for name, script in (("plain TCP", f"cksum </dev/tcp/{home.ip}/7000"), ("output", f"{run} sh -c '{dump}' | cksum"),
                             ("input", f"{dump} | {run} cksum")):
            begun = time.monotonic()
            done = shell(client, script, timeout=280)
            took[name] = time.monotonic() - begun
            assert (done.returncode, done.stdout, done.stderr) == (0, digest, ""), done
    growth = [peak_mib(host, "fleetd") - peak for host, peak in zip(cluster.hosts, before)]
    print("       1 GiB:", ", ".join(f"{name} {s:.1f} s ({s / took['plain TCP']:.1f})" for name, s in took.items()),
          f"; the peak memory of the daemons grew by {growth} MiB")
    assert max(growth) < 32 and cluster.leader() is leader
    # The daemons reuse their buffers. With new ones, each page of data would cost about 15 faults.
    assert page_faults(cluster) - faults < 2 * 1024 * MIB // 4096


@lab_test(tier="long")
def test_a_reader_that_pauses_holds_the_command_back(cluster: Cluster) -> None:
    client, home = followers(cluster)
    running = begin(client, "--pipe", "--unit=held", f"--machine={home.name}", "sh", "-c",
                    f"echo begun; exec head -c {64 * MIB} /dev/zero")
    pid = home.main_pid("held")
    written = [-1]

    def is_stalled() -> bool:
        written.append(int(shell(home, f"grep wchar /proc/{pid}/io").stdout.split()[1]))
        return written[-1] > 0 and written[-10:] == [written[-1]] * 10

    wait_until(is_stalled, 30, "the command to block")
    assert written[-1] < 5 * MIB, written[-1]
    assert running.stdout and len(running.stdout.read()) == 64 * MIB and end(running) == (0, "")


@lab_test(tier="long")
def test_a_lost_machine_fails_the_commands(cluster: Cluster) -> None:
    """The last test of the file: it takes a host away."""
    client, home = followers(cluster)
    only_there = f"Prefer=hostname={home.name}"
    piped = begin(client, "--pipe", "-p", only_there, "sh", "-c", RESTORE)
    assert home.read("/root/runs") == "\n"
    everywhere = begin(client, "--all", "-p", "StandardInput=null", "-p", "ReserveMemory=1M", "sh", "-c",
                       f"echo begun; test $(hostname) != {home.name} || sleep 1000")
    # This one ends while its client reads nothing.
    waiting = begin(client, "--wait", "--unit=unread", "-p", "StandardInput=null", "-p", "ReserveMemory=1M",
                    f"--machine={home.name}", "sh", "-c", "echo begun; seq 30000")
    wait_until(lambda: "succeeded" in cluster.ctl(client, "list-runs", "unread").stdout, 30, "the job to succeed")
    home.power_cut()
    code, err = end(piped)
    assert code == 125 and "The output is incomplete" in err and "does not run again" in err, err
    code, err = end(everywhere)
    assert code == 1 and f"1 of 3 have failed: {home.name} (the machine is lost)" in err, err
    assert waiting.stdout and not waiting.stdout.read().endswith("30000\n")
    code, err = end(waiting)
    assert code == 125 and "The output is incomplete" in err, err
    done = cluster.ctl(client, "run", "--all", "true", check=False)
    assert done.returncode == 1 and f"Leaving out {home.name}" in done.stderr and "1 unreachable machine" in done.stderr, done
    assert cluster.ctl(client, "run", "--all", "-p", f"MachineMetadata=hostname!={home.name}", "true").returncode == 0
    assert cluster.ctl(client, "list-unit-files", "--no-legend").stdout == ""
    assert not any(shell(host, "cat /root/runs").stdout for host in cluster.others_of(home))
