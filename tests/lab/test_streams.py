# SPDX-License-Identifier: Apache-2.0
"""fleetctl exec and port-forward, and the streams below them. test_pipes.py has those of run --pipe."""

from __future__ import annotations

import signal
import subprocess
from functools import cache

import test_remote
from fleet import TOP, Cluster, write_service
from lab import Host, wait_until
from pages import Reader, on_terminal
from test_pipes import MIB, end, shell
from test_sandbox import PROBE
from testing import Needs, lab_test

TOPIC = "streams"
SHARED = True
NEEDS = Needs(hosts=3, conf={"api_listen": "0.0.0.0:49153", "agent_ttl": "5s", "voters": "1"})

# Uses a shell on a terminal: its size, a new size, Ctrl-C, the exit status, and the terminal's mode afterwards.
TYPIST = r"""
import os, pty, signal, sys, termios
signal.alarm(60)
pid, fd = pty.fork()
if pid == 0:
    termios.tcsetwinsize(0, (31, 97))
    os.execvp("fleetctl", ["fleetctl", "exec", sys.argv[1]])
def expect(text, wanted):
    os.write(fd, text)
    seen = b""
    while wanted not in seen:
        seen += os.read(fd, 1000)
        print(seen[-200:], flush=True)
expect(b"stty size\n", b"31 97")
termios.tcsetwinsize(fd, (40, 120))
expect(b"sh -c 'while sleep 0.1; do stty size; done'\n", b"40 120")
expect(b"\3", b"^C")
os.write(fd, b"exit 9\n")
assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 9 and termios.tcgetattr(fd)[3] & termios.ECHO
"""


@cache
def box(cluster: Cluster) -> tuple[Host, Host]:
    """Starts box@1.service. Returns a client's host and the unit's; neither leads."""
    client, home = cluster.others_of(cluster.wait_leader())
    cluster.ctl(client, "demote", client.name, home.name)  # A standby has every role.
    cluster.ctl(cluster.wait_leader(), "set", "host_role=operator")
    home.run(["mount", "--make-rshared", "/"])
    home.write("/usr/local/bin/probe", PROBE + "grep _filters /proc/self/status; cat /proc/self/cgroup /proc/self/limits\n"
               "readlink /proc/self/ns/*; env | sort; cat $CREDENTIALS_DIRECTORY/key\n", 0o755)
    settings = {"DynamicUser": "yes", "PrivateUsers": "yes", "PrivateNetwork": "yes", "SystemCallFilter": "@system-service",
                "SetCredential": "key:secret", "Environment": "OF_THE_UNIT=%i", "LimitNOFILE": "777", "UMask": "027",
                "WorkingDirectory": "/tmp", "SupplementaryGroups": "mail", "AmbientCapabilities": "CAP_NET_RAW",
                "CapabilityBoundingSet": "CAP_NET_RAW"}
    cluster.ctl(client, "start", write_service(client, "box@.service", {"MachineID": home.machine_id, "Replicas": "1"},
                                               "/bin/sh -c 'probe >own; mv own seen; exec sleep infinity'", settings))
    return client, home


def begin(client: Host, unit: str, script: str, options: str = "") -> subprocess.Popen[str]:
    """Returns when the script has printed a line."""
    running = client.popen(["sh", "-c", f'echo $$ >/run/client; exec fleetctl {options} exec {unit} sh -c "$0"', script],
                           stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert running.stdout and running.stdout.readline(), running.communicate()
    return running


def nothing_is_left(home: Host) -> None:
    wait_until(lambda: shell(home, "pgrep -axf 'sleep 777'; pgrep -ax fleet-stream; ls /run/fleet-stream").stdout, 45,
               "the processes to end", accept=lambda text: text == "")


def check_commands(client: Host, home: Host, unit: str) -> None:
    """With kubernetes/kubernetes#13394 (the end of the input), #124571 (cut output), #13585 (size) and #89031 (leftovers)."""
    for script, code, out, err in (
            ("echo a | EXEC sh -c 'cat; echo b >&2; exit 7'", 7, "a\n", "b\n"),
            ("EXEC -- echo -n '$HOME %i' '' -- -t", 0, "$HOME %i  -- -t", ""),
            ("EXEC seq 500000 | tail -n 1", 0, "500000\n", ""),
            (f"head -c {3 * MIB} /dev/zero | EXEC cat | (sleep 3; wc -c)", 0, f"{3 * MIB}\n", ""),
            ("EXEC echo nohup 0>/dev/null", 0, "nohup\n", ""),
            ("EXEC yes | head -n 1", 141, "y\n", ""),
            ("EXEC sh -c 'kill -9 $$'", 137, "", ""),
            ("EXEC no-such-program", 127, "", "no-such-program"),
            ("EXEC /etc", 126, "", ""),
            ("EXEC -it test -t 1", 0, "", ""),
            ("echo 'echo $((1 + 2))' | EXEC", 0, "3\n", ""),
            ("EXEC echo x >/dev/full", 125, "", "No space left")):
        done = shell(client, "exec </dev/null; " + script.replace("EXEC", f"fleetctl exec {unit}"))
        assert (done.returncode, done.stdout) == (code, out) and err in done.stderr, done
    done = client.run(["python3", "-c", TYPIST, unit], check=False, timeout=90)
    assert done.returncode == 0, done
    for name, script, code in (("TERM", "trap 'exit 5' TERM; sleep 777 & echo; wait", 5),
                               ("TERM", "trap '' TERM; echo; sleep 777", 143),
                               ("KILL", "setsid sleep 777 & echo; cat; touch /tmp/committed", -9)):
        running = begin(client, unit, script)
        shell(client, f"kill -{name} $(cat /run/client)")
        assert end(running)[0] == code, script
        nothing_is_left(home)
    # One in the command's group, a child in another session, an orphan in another session, and one without the input.
    reader = "sh -c 'read line; : >/tmp/committed; sleep 777' <&3"
    family = f"exec 3<&0; {reader} & cat <&3 | setsid {reader[:-4]} & (setsid {reader} &); (sleep 777 &); sleep 0.3; echo; wait"
    for host, kill, code in ((home, "systemctl kill --signal=KILL 'fleet-stream@*'", 125),
                             (client, "kill -KILL $(cat /run/client)", -9)):
        running = begin(client, unit, family)
        shell(host, kill)
        assert end(running)[0] == code
        nothing_is_left(home)
    done = shell(client, f"(while printf x; do sleep 0.1; done) | fleetctl exec {unit} sh -c \"exec 3<&0; {reader} &\"")
    assert done.returncode == 125 and "amid its input" in done.stderr, done
    nothing_is_left(home)
    assert shell(client, f"fleetctl exec {unit} test -e /tmp/committed").returncode == 1
    running = begin(client, unit, "echo; cat")
    home.systemctl("daemon-reexec")  # systemd has a copy of the input.
    assert running.communicate("still\n", timeout=30) == ("still\n", "")


@lab_test(tier="long")
def test_a_command_has_the_services_sandbox(cluster: Cluster) -> None:
    client, home = box(cluster)
    own = wait_until(lambda: cluster.ctl(client, "exec", "box@", "cat", "seen").stdout, 15, "the service's probe")
    seen = cluster.ctl(home, "exec", "box", "probe").stdout
    assert seen == own and "Seccomp:\t2" in own and own.endswith("secret"), set(seen.splitlines()) ^ set(own.splitlines())
    assert cluster.ctl(client, "exec", "box@1", "sh", "-c", "ls /proc/self/fd >/dev/stdout").stdout.split() == list("0123")
    shell(client, "fleetctl exec box PASSWORD=secret psql; fleetctl exec box 'mysql -psecret'")
    events = wait_until(lambda: cluster.ctl(client, "events", "--kind=stream.opened").stdout, 15, "the event",
                        accept=lambda text: "exec mysql" in text)
    assert f"exec sh on {home.name}" in events and "/proc" not in events and "secret" not in events, events


@lab_test(tier="long")
def test_a_service_chooses_nothing_for_another_users_command(cluster: Cluster) -> None:
    client, home = box(cluster)
    home.write("/run/own.env", "FROM_FILE=service\n")
    cluster.ctl(client, "start", write_service(client, "plain.service", {"MachineID": home.machine_id},
                                               "/usr/bin/env FROM_PROCESS=service sleep infinity",
                                               {"User": "daemon", "Environment": "A=unit B=unit",
                                                "EnvironmentFile": "/run/own.env"}))
    facts = "sh -c 'echo $(id -u) $(id -G) $HOME $A $B $FROM_FILE $FROM_PROCESS'"
    assert shell(client, f"fleetctl exec -u root -e B=own plain {facts}").stdout == "0 0 /root unit own\n"
    assert shell(client, f"fleetctl exec -u 4321 plain {facts}").stdout == "4321 4321 unit unit\n"
    assert shell(client, f"fleetctl exec -e B=own plain {facts}").stdout == "1 1 /usr/sbin unit own service service\n"
    refused = shell(client, "fleetctl exec -u root box@ id")
    assert refused.returncode == 125 and not refused.stdout and "user namespace" in refused.stderr, refused
    cluster.ctl(client, "destroy", "plain.service")


@lab_test(tier="long")
def test_a_command_waits_briefly_for_another_tracer(cluster: Cluster) -> None:
    """Each exec traces the main process for a moment, to read its filters."""
    _, home = box(cluster)
    trace = ("python3 -uc 'import ctypes, sys, time; PTRACE_SEIZE = 0x4206; "
             "print(ctypes.CDLL(None).ptrace(PTRACE_SEIZE, int(sys.argv[1]), 0, 0)); time.sleep(int(sys.argv[2]))' "
             "$(systemctl show -P MainPID box@1)")
    for seconds, code, why in ((1, 0, ""), (100, 125, "is a debugger attached")):
        done = shell(home, f"exec 3< <(exec {trace} {seconds}); trap 'kill $!' EXIT; head -n 1 <&3; fleetctl exec box true")
        assert (done.stdout, done.returncode) == ("0\n", code) and why in done.stderr, done


@lab_test(tier="long")
def test_commands_in_a_service(cluster: Cluster) -> None:
    client, home = box(cluster)
    check_commands(client, home, "box@")
    for words, why in (("fleetd true", "fleetd.service"), ("nothing true", "does not exist"),
                       (f"--machine={client.name} box true", "is not active on"), ("box echo $'\\xff'", "UTF-8"),
                       ("box echo $(seq 2000)", "1024 words"), ("box/ true", "is an application")):
        done = shell(client, f"fleetctl exec {words}")
        assert done.returncode == 125 and why in done.stderr, done
    assert shell(client, "echo a | fleetctl exec -t box wc -l").stdout.split() == ["a", "1"]
    running = begin(client, "box", "trap '' TERM; echo; sleep 777")
    home.systemctl("restart", "box@1")
    assert end(running)[0] == 137


@lab_test(tier="long")
def test_output_that_follows_the_commands_exit(cluster: Cluster) -> None:
    client, home = box(cluster)
    done = cluster.ctl(client, "exec", "box", "bash", "-c", "exec > >(sleep 0.2; cat); echo late")
    assert (done.stdout, done.stderr) == ("late\n", ""), done
    done = cluster.ctl(client, "exec", "box", "sh", "-c", "sleep 1000 & echo left")
    assert done.stdout == "left\n" and "background process" in done.stderr, done
    nothing_is_left(home)
    home.run(["pgrep", "-xf", "sleep 1000"])


@lab_test(tier="long")
def test_no_process_takes_a_cut_input_for_the_whole(cluster: Cluster) -> None:
    client, home = box(cluster)
    restore = "trap '' HUP; echo; read line; : >committed"
    crowd = "for n in $(seq 30); do sleep 777 & done"
    for name, script in (("KILL", f"mkfifo fifo; sleep 777 >fifo & {crowd}; ({restore}.pipeline) <fifo; :"),
                         ("HUP", f"({restore}.orphan); :"), ("HUP", f"{restore}.overtaken")):
        running = begin(client, "box", script)
        shell(client, f"kill -STOP $(cat /run/client); kill -{name} $(cat /run/client)")
        if script.endswith("overtaken") and running.stdin:  # A hang-up also ends the writer of a pipeline.
            running.stdin.close()
            running.stdin = None
        shell(client, "kill -CONT $(cat /run/client)")
        running.send_signal(signal.SIGCONT)  # nsenter stops with its child.
        end(running)
        nothing_is_left(home)
    files = cluster.ctl(client, "exec", "box", "ls").stdout
    assert "committed" not in files, files


@lab_test(tier="long")
def test_a_main_process_with_other_privileges(cluster: Cluster) -> None:
    """A service controls its variables, so they must not reach a command that has more privileges."""
    host = cluster.hosts[0]
    host.run(["install", "-m", "4755", "/bin/sleep", "/usr/local/bin/setuid-sleep"])
    for name, line in (("raised", "/usr/bin/setpriv --reuid=daemon setuid-sleep"), ("confined", "/usr/bin/env OWN=1 sleep")):
        cluster.ctl(host, "start", write_service(host, f"{name}.service", {"MachineID": host.machine_id}, f"{line} infinity"))
        wait_until(lambda: "sleep" in host.read(f"/proc/{host.main_pid(name)}/comm"), 15, "the program")
    done = shell(host, "fleetctl exec raised true")
    assert done.returncode == 125 and "setuid" in done.stderr, done
    host.write("/run/label", "no-such-profile (enforce)\n")  # A lab host cannot load a policy.
    host.run(["mount", "--bind", "/run/label", f"/proc/{host.main_pid('confined')}/attr/current"])
    done = cluster.ctl(host, "exec", "confined", "env")
    assert "OWN=" not in done.stdout and "without the unit's security label no-such-profile" in done.stderr, done


@lab_test(tier="long")
def test_a_command_holds_up_no_rollout_and_no_drain(cluster: Cluster) -> None:
    client, home = box(cluster)
    rules = {"Replicas": "1", "UpdateWatchSec": "100ms", "Prefer": f"hostname={home.name}"}
    cluster.ctl(client, "apply", write_service(client, "roll@.service", rules))
    path = write_service(client, "roll@.service", rules, service={"Environment": "NEW=1"})
    try:
        for words in (["apply", path], ["drain", "--no-block", home.name]):
            running = begin(client, "roll", "trap '' TERM; echo; sleep 777")
            cluster.ctl(client, *words)
            code, err = end(running)
            assert code == 137 and "main process has ended" in err, (code, err)
            wait_until(lambda: cluster.ctl(client, "exec", "roll", "printenv", "NEW"), 30, "a command in the new copy")
    finally:
        cluster.ctl(client, "undrain", home.name)
    wait_until(lambda: cluster.ctl(client, "exec", "box", "true"), 30, "the machine's own unit")


@lab_test(tier="long")
def test_postgresql_through_a_forwarded_port(cluster: Cluster) -> None:
    client, home = box(cluster)
    tools = shell(home, "ls -d /usr/lib/postgresql/*/bin").stdout.split()[-1]
    settings = {"User": "daemon", "RuntimeDirectory": "db", "Environment": "PGDATA=/run/db/data PGHOST=/run/db",
                "ExecStartPre": f"{tools}/initdb --no-sync", "Type": "notify"}
    cluster.ctl(client, "start", write_service(client, "db.service", {"Announce": "5433", "MachineID": home.machine_id},
                                               f"{tools}/postgres -p 5433 -k /run/db", settings), timeout=90)
    shell(client, f"systemd-run fleetctl {certify(cluster, client, 'dba', 'operator')} port-forward db 5433")
    psql = f"{tools}/psql -qAt -h localhost -p 5433 -U daemon postgres -c"
    wait_until(lambda: shell(client, f"{psql} 'CREATE TABLE t (n int)'").returncode == 0, 30, "the database")
    done = shell(client, f"seq 400000 | {psql} 'COPY t FROM STDIN' && {psql} 'COPY t TO STDOUT' | cmp - <(seq 400000)")
    assert done.returncode == 0, done
    done = shell(client, f"for n in $(seq 40); do {psql} 'SELECT 1' & done; wait")  # As a connection pool begins.
    assert (done.stdout, done.stderr) == ("1\n" * 40, ""), done
    assert shell(client, f"fleetctl exec db {tools}/psql -At -p 5433 postgres -c 'SELECT max(n) FROM t'").stdout == "400000\n"
    cluster.ctl(client, "destroy", "db")


@lab_test(tier="long")
def test_a_service_that_overwrites_its_environment(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    host.write("/root/variables", "B='two words'\n")
    host.write("/usr/local/bin/titled", "#!/usr/bin/perl\n$0 = 'title'; sleep\n", 0o755)
    settings = {"User": "daemon", "Environment": "A=1", "EnvironmentFile": "/root/variables", "RuntimeDirectory": "t"}
    cluster.ctl(host, "start", write_service(host, "titled.service", {"Global": "yes", "MachineMetadata": "hostname=node1"},
                                             "/usr/local/bin/titled", settings))
    wait_until(lambda: "A=1" not in host.read(f"/proc/{host.main_pid('titled')}/environ"), 15, "the title")
    done = cluster.ctl(host, "exec", "titled", "sh", "-c", "echo $A $B $USER $RUNTIME_DIRECTORY")
    assert done.stdout == "1 two words daemon /run/t\n", done


def certify(cluster: Cluster, host: Host, name: str, role: str) -> str:
    leader, path = cluster.wait_leader(), f"/root/{name}.pem"
    cluster.ctl(leader, "client-cert", name, f"--role={role}", f"--file={path}")
    host.write(path, leader.read(path), 0o600)
    return f"--endpoint=https://{host.ip}:49153 --cert-file={path}"


@lab_test(tier="long")
def test_each_way_in_passes_the_leader_by(cluster: Cluster) -> None:
    client, home = box(cluster)
    leader = cluster.wait_leader()
    test_remote.prepare(cluster)
    received = "awk '/:/ {n += $2} END {print n}' /proc/net/dev"
    before = int(shell(leader, received).stdout)
    shell(client, f"head -c {5 * MIB} /dev/urandom >/run/data")
    for way in ("", certify(cluster, client, "laptop", "operator"), f"--tunnel=root@{client.ip}"):
        for verb in ("exec box", f"run -q --pipe --machine={home.name}"):
            done = shell(client, f"fleetctl {way} {verb} cat </run/data | cmp - /run/data")
            assert (done.returncode, done.stderr) == (0, ""), done
        # Ctrl-C signals the whole process group, with its ssh.
        done = shell(client, f"set -m; coproc fleetctl {way} exec box sh -c 'trap \"exit 5\" INT; sleep 777 & echo; wait'; "
                             "read -u $COPROC; kill -INT -- -$!; wait $!")
        assert done.returncode == 5, done
    assert int(shell(leader, received).stdout) - before < MIB
    code, text = on_terminal(client, r"fleetctl run -q --pipe printf 'a\033]0;title\007b'")
    assert code == 0 and "title" in text and "\033" not in text and text.strip().endswith("b"), text


@lab_test(tier="long")
def test_a_stream_needs_the_operator_role(cluster: Cluster) -> None:
    client, home = box(cluster)
    leader = cluster.wait_leader()

    def is_refused(options: str) -> None:
        for words in ("exec box true", "port-forward box 80", "run --pipe true"):
            done = shell(client, f"fleetctl {options} {words}")
            assert done.returncode != 0 and "role" in done.stderr, done

    is_refused(certify(cluster, client, "guest", "viewer"))
    running = begin(client, "box", "echo; sleep 777", certify(cluster, client, "stolen", "operator"))
    cluster.ctl(leader, "revoke-client-cert", "stolen")
    assert end(running)[0] == 125
    nothing_is_left(home)
    cluster.ctl(leader, "set", "host_role=none")
    try:
        wait_until(lambda: cluster.ctl(client, "list-units", check=False).returncode != 0, 30, "the worker to lose its role")
        is_refused("")
        assert cluster.ctl(leader, "exec", "box", "echo", "x").stdout == "x\n"
    finally:
        cluster.ctl(leader, "set", "host_role=operator")
    assert home.run(["stat", "-c", "%U %a", "/run/fleet-stream.sock"]).stdout == "root 600\n"


@lab_test(tier="long")
def test_a_command_outlasts_only_other_daemons(cluster: Cluster) -> None:
    """A broken stream is no success, as it was in kubernetes/kubernetes#73056."""
    client, home = box(cluster)
    running = begin(client, "box", "echo; cat")
    leader = cluster.wait_leader()
    home.systemctl("kill", "--signal=STOP", "fleetd")  # The new leader hears of the unit only after the request.
    leader.systemctl("restart", "fleetd")
    home.run(["systemd-run", "sh", "-c", "sleep 1; systemctl kill --signal=CONT fleetd"])
    cluster.ctl(leader, "exec", "box", "true")
    assert running.communicate("still\n", timeout=30) == ("still\n", "")
    for host, action in ((home, "kill -s KILL"), (home, "restart"), (client, "restart")):
        wait_until(lambda: cluster.ctl(client, "exec", "box", "true"), 30, "a stream")
        running = begin(client, "box", "echo; sleep 777")
        host.systemctl(*action.split(), "fleetd")
        code, err = end(running)
        assert code == 125 and "the stream broke" in err, err
        nothing_is_left(home)
    cluster.wait_ready()


@lab_test(tier="long")
def test_a_pipe_needs_no_path_between_its_hosts(cluster: Cluster) -> None:
    client, home = box(cluster)
    client.block(home)
    try:
        assert shell(client, f"echo a | fleetctl run -q --pipe --machine={home.name} cat").stdout == "a\n"
        done = shell(client, "fleetctl --request-timeout=1 exec box true")
        assert done.returncode == 125 and f"cannot open a stream to {home.name}" in done.stderr, done
    finally:
        client.unblock()


@lab_test(tier="long")
def test_idle_and_blocked_streams_outlast_all_timeouts(cluster: Cluster) -> None:
    """Unlike in kubernetes/kubernetes#15702 and kubernetes/kubectl#1490."""
    client, _ = box(cluster)
    command = f"fleetctl {certify(cluster, client, 'patient', 'operator')} exec box"
    done = shell(client, f"{command} head -c {20 * MIB} /dev/zero | ({command} sleep 70 </dev/null && wc -c)", timeout=120)
    assert (done.returncode, done.stdout) == (0, f"{20 * MIB}\n"), done


@lab_test(tier="story", pages=["exec.md"])
def test_the_guide(cluster: Cluster) -> None:
    Reader(cluster, TOP / "docs/guide/exec.md").follow()


@lab_test(tier="long")
def test_forwarded_connections_follow_a_failover(cluster: Cluster) -> None:
    """With kubernetes/kubectl#686 (a new instance), kubernetes/kubernetes#111825 and #78446 (resets). It takes a host away."""
    client, home = box(cluster)
    rules = {"Announce": "7000", "DynamicPort": "yes", "Prefer": f"hostname={home.name}"}
    server = "/usr/bin/socat -t 30 TCP-LISTEN:${PORT},fork,backlog=50 'SYSTEM:hostname; wc -c'"
    cluster.ctl(client, "start", write_service(client, "count.service", rules, server))
    for words, why in (("count 22", "no unit announces"), ("box 7000", "no unit announces"), ("count 7390:7000", "in use"),
                       ("count 0.0.0.0:1:7000", "[LOCAL:]PORT")):
        done = shell(client, f"fleetctl port-forward {words}")
        assert done.returncode != 0 and why in done.stderr, done
    test_remote.prepare(cluster)
    for port, way in enumerate(("", certify(cluster, client, "desk", "operator"), f"--tunnel=root@{client.ip}"), 7001):
        shell(client, f"systemd-run fleetctl {way} port-forward count {port}:7000")
        wait_until(lambda: shell(client, f"echo | socat -t 30 - TCP:localhost:{port}").stdout, 30, f"a response with '{way}'",
                   accept=lambda text: text == f"{home.name}\n1\n")
    wait_until(lambda: sorted(client.run(["ss", "-Hltn", "sport = :7001"]).stdout.split()[3::5]), 15, "the listeners",
               accept=lambda addresses: addresses == ["127.0.0.1:7001", "[::1]:7001"])
    ask = f"head -c {3 * MIB} /dev/zero | socat -t 30 - TCP:localhost:7001 | xargs"
    shell(client, "for n in 1 2 3; do read -n 1 </dev/tcp/127.0.0.1/7001; done")
    assert shell(client, f"for n in $(seq 8); do {ask} & done; wait").stdout == f"{home.name} {3 * MIB}\n" * 8
    nothing_is_left(home)
    idle = client.popen(["bash", "-c", "cat </dev/tcp/127.0.0.1/7001"], stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert idle.stdout and idle.stdout.readline() == f"{home.name}\n"
    home.power_cut()
    wait_until(lambda: str(3 * MIB) in shell(client, ask).stdout, 60, "a response of the new instance")
    assert "reset" in end(idle)[1]
