# SPDX-License-Identifier: Apache-2.0
"""HealthCheck= and ExecHealthCheck=: readiness and liveness, in the sandboxes that units have."""

from __future__ import annotations

from fleet import Cluster
from lab import Host, wait_until
from testing import Needs, lab_test

TOPIC = "applications"
SHARED = True
NEEDS = Needs(hosts=1)

# Responds with 200 while the file of its first argument exists. It takes its second argument's seconds to stop.
SERVER = """#!/usr/bin/python3
import http.server, os, signal, sys, time

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if os.path.exists(sys.argv[1]) and self.path == "/a%20b" else 500)
        self.end_headers()

    def log_message(self, *_):
        pass

def stop(*_):
    server.server_close()
    time.sleep(float(sys.argv[2]))
    print("stopped in order", flush=True)
    os._exit(0)

server = http.server.HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler)
signal.signal(signal.SIGTERM, stop)
server.serve_forever()
"""
OFTEN = ("HealthIntervalSec=200ms", "HealthRetries=2")
HTTP = "HealthCheck=http://localhost:${PORT}/a%20b"


def write_unit(host: Host, name: str, *service: str, check: str = HTTP, stop_s: float = 0) -> str:
    host.write("/usr/local/bin/server", SERVER, 0o755)
    lines = ["[Service]", f"ExecStart=/usr/local/bin/server /srv/well/{name} {stop_s}", "Environment=PORT=8080",
             "Restart=on-failure", *service, "[X-Fleet]", check, *OFTEN]
    host.write(f"/root/units/{name}.service", "\n".join(lines) + "\n")
    return f"/root/units/{name}.service"


def set_well(host: Host, name: str, is_well: bool) -> None:
    if is_well:
        host.write(f"/srv/well/{name}", "")
    else:
        host.run(["rm", f"/srv/well/{name}"])


def checkers(host: Host) -> list[str]:
    """The user of each."""
    return host.run(["ps", "-o", "uid=", "-C", "fleet-health"], check=False).stdout.split()


def assert_restarts_when_sick(host: Host, name: str) -> None:
    """It is restarted once, and is not active until it is well again."""
    unit = f"{name}.service"
    set_well(host, name, False)
    wait_until(lambda: (host.show(unit, "NRestarts"), host.show(unit, "SubState")), 30, f"{unit} to be restarted",
               accept=lambda seen: seen == ("1", "start-post"))
    set_well(host, name, True)
    wait_until(lambda: host.is_active(unit), 30, f"{unit} to be active again")
    wait_until(lambda: checkers(host), 10, "one checker", accept=lambda users: len(users) == 1)
    assert host.show(unit, "NRestarts") == "1"


@lab_test(tier="ci")
def test_a_service_is_active_when_ready_and_restarted_when_sick(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    cluster.ctl(host, "start", "--no-block", write_unit(host, "web", "DynamicUser=yes"))
    wait_until(lambda: host.journal("web.service"), 30, "the reason", accept=lambda text: "500 Internal Server Error" in text)
    assert [unit.active for unit in cluster.units(host)] == ["activating"]
    set_well(host, "web", True)
    cluster.wait_active("web.service")
    assert checkers(host) == [host.show("web.service", "UID")]

    host.systemctl("stop", "fleetd")
    assert_restarts_when_sick(host, "web")
    journal = host.journal("web.service")
    assert "Health check failed (2 of 2): http://localhost:8080/a%20b" in journal and "stopped in order" in journal, journal
    life = host.show("web.service", "InvocationID")
    host.systemctl("start", "fleetd")
    cluster.wait_ready()
    cluster.wait_active("web.service")
    assert host.show("web.service", "InvocationID") == life
    cluster.ctl(host, "destroy", "web")
    assert checkers(host) == []


@lab_test(tier="long", deadline_s=240)
def test_checks_work_in_sandboxes(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    host.run(["mkdir", "-p", "/srv/root/usr", "/srv/root/srv/well"])
    host.run(["sh", "-c", "for name in bin lib lib64; do ln -sfn usr/$name /srv/root/$name; done"])
    sandboxes = {
        "families": ["User=nobody", "RestrictAddressFamilies=AF_INET"],
        "network": ["DynamicUser=yes", "PrivateNetwork=yes", "SystemCallFilter=@system-service", "PrivateUsers=yes",
                    "ProtectProc=invisible", "MemoryDenyWriteExecute=yes"],
        "process": ["KillMode=process"],
        "mixed": ["KillMode=mixed", "Delegate=yes"],
        "root": ["RootDirectory=/srv/root", "BindReadOnlyPaths=/usr /srv/well", "InaccessiblePaths=-+/usr/libexec",
                 "InaccessiblePaths=-+/usr/local/libexec"],
        "noexec": ["NoExecPaths=/", "ExecPaths=/usr/local/bin /usr/bin /usr/lib"],
    }
    for name, options in sandboxes.items():
        set_well(host, name, True)
        cluster.ctl(host, "start", write_unit(host, name, *options))
        assert_restarts_when_sick(host, name)
        cluster.ctl(host, "destroy", name)
        assert checkers(host) == [], name


@lab_test(tier="long")
def test_a_command_has_the_user_and_the_variables_of_the_unit(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    set_well(host, "command", True)
    check = """ExecHealthCheck=sh -c 'test "$$(id -un):$$PORT" = nobody:8080 && cat /srv/well/%N'"""
    cluster.ctl(host, "start", write_unit(host, "command", "User=nobody", check=check))
    assert_restarts_when_sick(host, "command")
    assert "sh: exit status 1: cat: /srv/well/command: No such file" in host.journal("command.service")
    cluster.ctl(host, "destroy", "command")


@lab_test(tier="long")
def test_a_slow_stop_is_no_failure(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    for name, options in {"slow": ["KillMode=mixed"], "asked": ["ExecStop=sh -c 'kill $MAINPID; sleep 3'"]}.items():
        set_well(host, name, True)
        cluster.ctl(host, "start", write_unit(host, name, "User=nobody", *options, stop_s=2))
        cluster.ctl(host, "stop", name)
        journal = host.journal(f"{name}.service")
        assert "stopped in order" in journal and "Health check failed" not in journal, journal
        assert host.show(f"{name}.service", "Result") == "success"
        cluster.ctl(host, "destroy", name)


@lab_test(tier="long")
def test_a_failed_start_says_why(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    path = write_unit(host, "never", "Restart=no", "TimeoutStartSec=5s", "SyslogIdentifier=as-in-a-container")
    never = cluster.ctl(host, "start", path, check=False)
    assert never.returncode == 1 and "500 Internal Server Error" in never.stderr, never
    path = write_unit(host, "crash", "Restart=no", "Environment=PORT=x", "TimeoutStartSec=1h", check="ExecHealthCheck=false")
    crash = cluster.ctl(host, "start", path, check=False)
    assert crash.returncode == 1 and "Main process exited, code=exited, status=1" in crash.stderr, crash
    cluster.ctl(host, "destroy", "never", "crash")


@lab_test(tier="long")
def test_a_changed_check_takes_effect(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    set_well(host, "later", True)
    cluster.ctl(host, "apply", write_unit(host, "later", check="UpdateWatchSec=0"))
    assert checkers(host) == []
    path = write_unit(host, "later", check=f"UpdateWatchSec=0\n{HTTP}")
    cluster.ctl(host, "apply", path)
    life = host.show("later.service", "InvocationID")
    assert checkers(host) == ["0"]
    cluster.ctl(host, "apply", path)
    assert host.show("later.service", "InvocationID") == life
    cluster.ctl(host, "rollback", "later")
    assert checkers(host) == []
    cluster.ctl(host, "destroy", "later")


@lab_test(tier="long")
def test_events_say_that_the_check_has_ended_a_service(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    cluster.ctl(host, "destroy", "*", check=False)
    set_well(host, "ailing", True)
    cluster.ctl(host, "start", write_unit(host, "ailing", "TimeoutStartSec=5"))
    set_well(host, "ailing", False)
    wait_until(lambda: cluster.ctl(host, "events", "ailing", "--kind=unit.crashed").stdout, 30, "two events",
               accept=lambda text: "a failed health check: http://localhost:8080" in text and "no passed health check" in text)
    cluster.ctl(host, "destroy", "ailing")
