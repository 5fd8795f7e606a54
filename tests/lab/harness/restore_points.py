# SPDX-License-Identifier: Apache-2.0
"""What the tests and the benchmark of RollbackWithState= share: sites, a visitor with a ledger, and a small application.

The lab's last host has no fleet, and has the visitor. The programs are in tests/lab/software/updates.
"""

from __future__ import annotations

import http.client
import json
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from caller import ask
from fleet import Cluster, install_names
from lab import Host, LabError, wait_until
from publishing import prepare

SOURCES = Path(__file__).resolve().parents[1] / "software/updates"
DEADLINE_S = 300
GRACE_S = 1  # The proxies end a request that outlasts the closing of its route by this time.


class Visit(NamedTuple):
    began: float
    ended: float
    proxy: str
    word: str
    status: int
    retry_after: str
    text: str  # With status 200, the version.


class Step(NamedTuple):
    """What a program of Notes has recorded."""

    at: float
    service: str
    version: int
    what: str


def show_mounts(cluster: Cluster, host: Host) -> None:
    """Unlike on a real host, a later mount does not reach the services that run."""
    host.run(["systemctl", "restart", "fleetd"])
    cluster.wait_ready()


def give_proxies(cluster: Cluster) -> None:
    first = cluster.hosts[0]
    for host in cluster.hosts:
        prepare(host)
        install_names(host, cluster.build)
        host.install(SOURCES / "notes.py", "/srv/notes.py")
    cluster.lab.hosts[-1].install(SOURCES / "visitor.py", "/srv/visitor.py")
    cluster.wait_voters(3)
    cluster.ctl(first, "set", "service_network=10.96.0.0/16")
    cluster.ctl(first, "add", "publish", "/root/publish")
    cluster.ctl(first, "apply", "/root/publish", timeout=DEADLINE_S)


class Site:
    """The application NAME/, which serves http://NAME.test. Its files are in /root/NAME on the first host."""

    def __init__(self, cluster: Cluster, name: str, path: str = "/") -> None:
        self.cluster, self.name, self.path = cluster, name, path
        self.desk, self.outside = cluster.hosts[0], cluster.lab.hosts[-1]
        self.written_off: set[tuple[str, str]] = set()  # The store and the word of each excused loss.
        self.outside.write(f"/root/{name}.visits", "")

    # Commands, and what fleet says.

    @property
    def asked(self) -> Host:
        return next(host for host in self.cluster.hosts if host.is_up)

    def ctl(self, *arguments: str, status: int | None = 0, says: Sequence[str] = ()) -> str:
        result = self.cluster.ctl(self.asked, *arguments, check=False, timeout=DEADLINE_S)
        output = f"$ fleetctl {' '.join(arguments)}\n{result.stdout}{result.stderr}"
        assert status in (None, result.returncode), f"{output}(exit status {result.returncode}, and not {status})"
        assert all(words in result.stdout + result.stderr for words in says), f"{output}(it should say {says})"
        return result.stdout + result.stderr

    def listed(self, *arguments: str) -> Any:
        result = self.cluster.ctl(self.asked, *arguments, "-o", "json", check=False)
        assert result.stdout, result
        return json.loads(result.stdout)

    def point(self) -> dict[str, Any]:
        """The newest restore point; empty if there is none. It starts no process, so a test may poll it."""
        try:
            status, reply = ask(self.asked, "GET", "restore-points")
        except (OSError, http.client.HTTPException) as error:
            raise LabError(f"GET /restore-points: {error!r}") from error
        assert status == 200, reply
        return max((point for point in reply["restorePoints"] if point["applicationName"] == self.name),
                   key=lambda point: point["id"], default={})

    def wait_point(self, **fields: object) -> dict[str, Any]:
        return wait_until(self.point, 120, f"a restore point with {fields}", accept=lambda point: fields.items() <= point.items())

    def problems(self) -> list[dict[str, Any]]:
        return [problem for problem in self.listed("status")["problems"] if problem["unit"].startswith(f"{self.name}-")]

    def wait_advice(self, words: str) -> str:
        """The command that a problem advises."""
        def commands() -> list[str]:
            return [problem["advice"] for problem in self.problems()]

        return next(command for command in wait_until(commands, 120, f"a problem that advises {words}", accept=lambda found: any(
            words in command for command in found)) if words in command)

    def copies(self) -> list[str]:
        """The work directories of all restore points on the hosts. Their IDs come from the clock."""
        script = "find /var/lib/containers/storage/volumes /var/lib -maxdepth 3 -name '.fleet-move-?????????????-*' -prune"
        return sorted({f"{host.name}:{path}" for host in self.cluster.hosts
                       for path in host.run(["sh", "-c", script], check=False).stdout.split() if self.name in path})

    @contextmanager
    def case(self, title: str) -> Iterator[None]:
        """A failure in the block prints what explains it."""
        began = time.monotonic()
        print(f"{self.name}: {title}", flush=True)
        try:
            yield
        except BaseException:
            self.explain(began)
            raise
        print(f"    {time.monotonic() - began:.0f} s", flush=True)

    def explain(self, since: float) -> None:
        script = ("exec 2>&1; curl -sm5 --unix-socket /run/fleet.sock http://fleet/fleet/v1/restore-points; echo; "
                  f"for words in status 'status {self.name}/' list-mirrors 'events --lines=all --since=-$0s'; do "
                  "eval timeout 15 fleetctl $words; done; true")
        print(self.asked.run(["sh", "-c", script, f"{time.monotonic() - since + 5:.0f}"], timeout=90, check=False).stdout)
        last: dict[str, object] = {}
        for visit in self.visits(since):
            if last.get(visit.proxy) != (visit.status, visit.text):
                print(f"after {visit.began - since:.2f} s, through {visit.proxy}: {visit.status} {visit.text}")
            last[visit.proxy] = (visit.status, visit.text)
        for host in self.cluster.hosts:
            for units, lines in ((f"{self.name}-*", 50), ("fleetd-move-*", 15), ("publish-*", 15), ("fleetd.service", 40)):
                print(f"--- {units} on {host.name}\n{host.journal(units, lines)}", end="", flush=True)

    # The visitor.

    @contextmanager
    def visited(self, interval_s: float) -> Iterator[None]:
        unit = f"visitor-{self.name}.service"
        self.outside.run(["systemd-run", "--collect", f"--unit={unit}", f"-pStandardOutput=append:/root/{self.name}.visits",
                          "python3", "-S", "/srv/visitor.py", f"{self.name}.test", self.path, str(interval_s),
                          *(host.ip for host in self.cluster.hosts)])
        try:
            yield
        finally:
            self.outside.systemctl("stop", unit, check=False)

    def visits(self, since: float = 0) -> list[Visit]:
        lines = (self.outside.root / f"root/{self.name}.visits").read_text().split("\n")[:-1]
        return sorted(visit for visit in (Visit(*json.loads(line)) for line in lines) if visit.began >= since)

    def curl(self, path: str, *options: str) -> str:
        return self.outside.run(["curl", "-sS", "--fail-with-body", "-m100", "--connect-to", f"::{self.asked.ip}:", *options,
                                 f"http://{self.name}.test{path}"], timeout=120).stdout

    def wait_served(self, version: int) -> None:
        """From now on, each running proxy must pass on two writes in a row."""
        def latest() -> list[list[tuple[int, str]]]:
            visits = self.visits(since)
            return [[(visit.status, visit.text) for visit in visits if visit.proxy == host.ip][-2:]
                    for host in self.cluster.hosts if host.is_up]

        since = time.monotonic()
        wait_until(latest, 120, f"version {version} to serve through all proxies",
                   accept=lambda seen: all(results == [(200, str(version))] * 2 for results in seen))

    def check_stop(self, since: float, *versions: int) -> None:
        """Each proxy has refused visits in one period, and only these versions have responded."""
        for host in self.cluster.hosts:
            visits = [visit for visit in self.visits(since) if visit.proxy == host.ip]
            closed = [visit for visit in visits if visit.status == 503 and visit.retry_after]
            assert closed, f"the proxy of {host.name} has not responded with 503 and Retry-After"
            before = [visit for visit in visits if visit < closed[0]]
            if before and before[-1].status != 200 and before[-1].ended - before[-1].began > GRACE_S:
                before.pop()
            for part, version in ((before, versions[0]), ([visit for visit in visits if visit > closed[-1]], versions[-1])):
                others = [visit for visit in part if (visit.status, visit.text) != (200, str(version))]
                assert not others, f"outside of the stop, version {version} has not served {others}"
            others = [visit for visit in visits if closed[0] < visit < closed[-1] and visit not in closed]
            assert not others, f"during the stop, the visitor has got {others}"

    def check_writes(self, visits: Sequence[Visit], stores: dict[str, list[str]]) -> None:
        """'visits' must have been read before the stores."""
        assert any(visit.status == 200 for visit in visits)
        for store, words in stores.items():
            known = set(words) | {word for name, word in self.written_off if name == store}
            lost = [visit for visit in visits if visit.status == 200 and visit.word not in known]
            assert not lost, f"{store} has lost {len(lost)} acknowledged writes, from {lost[0]} to {lost[-1]}"


class Notes(Site):
    """Plain services with private ports: NAME-web, and NAME-db unless 'db' is None. Both arguments are further lines."""

    WATCH_S = 1

    def __init__(self, cluster: Cluster, name: str, web: Sequence[str], db: Sequence[str] | None = None,
                 parent: str = "") -> None:
        super().__init__(cluster, name)
        self.lines = {"web": web} if db is None else {"db": db, "web": web}
        self.parent = parent  # Of the web server's state directory, such as "xfs/".
        self.version = self.newest = 0  # The one that should serve, and the last one that was written.

    def write(self, flaw: str = "") -> int:
        """Returns the new version. With a flaw, both migrations delete all words, and the web server crashes."""
        self.newest += 1
        for role, lines in self.lines.items():
            unit, is_web = f"{self.name}-{role}", role == "web"
            port, has_db = 8080 if is_web else 7000, is_web and "db" in self.lines
            self.desk.write(f"/root/{self.name}/{unit}.service", "\n".join([
                "[Service]", f"ExecStart=/usr/bin/python3 -S /srv/notes.py {unit} {port}"
                + f" {self.name}-db.fleet.internal:7000" * has_db,
                f"Environment=VERSION={self.newest} FLAW={flaw and ('crash' if is_web else 'wipe')}",
                f"StateDirectory={self.parent * is_web}{unit}", "TimeoutStartSec=40", "TimeoutStopSec=2",
                "[X-Fleet]", f"Announce={port}", "PrivatePorts=yes", f"UpdateWatchSec={self.WATCH_S}",
                *[f"Publish=http://{self.name}.test"] * is_web, *[f"Needs={self.name}-db"] * has_db, *lines, ""]))
        return self.newest

    def apply(self, *options: str, flaw: str = "", status: int = 0, says: Sequence[str] = ()) -> str:
        self.write(flaw)
        return self.ctl("apply", *options, f"/root/{self.name}", status=status, says=says)

    def steps(self) -> list[Step]:
        """Also those of a host that is down."""
        return sorted(Step(*json.loads(line)) for host in self.cluster.hosts
                      for path in (host.dir / "upper/var/log").glob(f"{self.name}-*.steps")
                      for line in path.read_text().splitlines() if line.startswith("[") and line.endswith("]"))

    def stored(self) -> dict[str, list[str]]:
        """The words of each service. All must have the right version."""
        stores = json.loads(wait_until(lambda: self.curl("/stored"), 30, "the stored words"))
        versions = {service: store["version"] for service, store in stores.items()}
        assert versions == {f"{self.name}-{role}": self.version for role in self.lines}, versions
        return {service: store["words"] for service, store in stores.items()}

    def check(self) -> None:
        """The application is whole. No program has met another version, and no migration has run on older data again."""
        self.wait_served(self.version)
        self.check_writes(self.visits(), self.stored())
        steps = self.steps()
        assert not [step for step in steps if step.what.startswith("BREACH")], steps
        migrations = [(step.service, step.version) for step in steps if step.what == "migrates"]
        assert len(migrations) == len(set(migrations)), migrations

    def explain(self, since: float) -> None:
        super().explain(since)
        for step in self.steps():
            if step.at >= since:
                print(f"after {step.at - since:.2f} s, version {step.version} of {step.service} {step.what}", flush=True)


def names_period(output: str, point: dict[str, Any]) -> bool:
    """Whether the output has the time of the stop, as the beginning of the discarded writes."""
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(point["stopped"] // 1000)) in output
