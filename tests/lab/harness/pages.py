# SPDX-License-Identifier: Apache-2.0
"""Runs the examples of a page of the documentation on lab hosts, and compares their output with the page.

These parts of a page count, in their order:

    ```ini                       a file, if its first line is "# NAME"; it is written into the first host's working directory
    ```console                   commands and their output on a terminal. "$ " is the prompt of the first host, "node2$ " that
                                 of another. A command must succeed, unless "echo $?" follows it
    <!-- lab: ACTION ... -->     something that the text asks the reader to do; see Reader.act()

A test takes any other block of the guide with example().

With UPDATE_PAGES=1 in the environment, the real output is written into the page instead. The diff is the review.
"""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import subprocess
from collections import Counter
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from textwrap import dedent

from fleet import TOP, Cluster, install_names
from lab import Host, Lab, LabError, wait_until

DIRECTORY = "/root"
EXAMPLES = "/usr/share/doc/fleet/examples"
DEADLINE_S = 60
BLOCK = re.compile(r"^```(\w*)\n(.*?)^```$|(?<=\n\n)((?: {4}[^\n]*\n)+)", re.DOTALL | re.MULTILINE)
PART = re.compile(r"^```ini\n(?P<text># (?P<file>\S+)\n.*?)^```$|^```console\n(?P<console>.*?)^```$"
                  r"|^<!-- lab: (?P<action>[^\n]*) -->$", re.DOTALL | re.MULTILINE)
COMMAND = re.compile(r"^(?P<host>node\d)?\$ (?P<command>.*)\n(?P<output>(?:(?!(?:node\d)?\$ ).*\n)*)", re.MULTILINE)
ASKS_STATUS = "echo $?"

# fleetd takes its address from the default route, which a real host has after every boot.
DEFAULT_ROUTE = """[Unit]
Before=fleetd.service
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'ip route replace default dev $$(ip -o -4 route | cut -d" " -f3 | head -n 1)'
[Install]
WantedBy=multi-user.target
"""

STATIC_SITE = """[Service]
DynamicUser=yes
ExecStart=/usr/bin/python3 -m http.server 8080 --directory %Y/html
Restart=on-failure
[X-Fleet]
Replicas=2
Announce=http:8080
HealthCheck=http://localhost:8080/
Publish=https://www.example.com
"""

# What differs from run to run, and the word that stands for it in a comparison.
VARIABLE = [
    # On a busy machine, systemd's explanation of a failure may reach the journal too late for the agent's report.
    (r"Failed at step EXEC .*? directory|Control process exited, \S+ status=\d+/\w+", "start failed"),
    (r"\b(\w{3} )?\d{4}-\d\d-\d\d[ T]\d\d:\d\d(:\d\d)?(Z| UTC)?", "TIME"),
    (r"\b\w{3} [ \d]\d \d\d:\d\d:\d\d", "TIME"),
    (r"\b[0-9a-f]{7,}\b", "ID"),
    (r"\b(change|index|term) \d+", "POSITION"),
    (r"(?<=\.fleet-move-)\d+", "ID"),
    (r"@\d+(?=\.service (active on|moves from))", "@N"),  # Which replica moves depends on the choice of hosts.
    (r"(?<=ed on )node\d(, node\d)+", "HOST"),  # Replicas may share a host.
    (r"\bnode\d\b", "HOST"),
    (r"\b10\.(77|96)\.\d+\.\d+\b", "ADDRESS"),
    (r"(\b\d+(\.\d+)? ?(us|ms|s|min|h|days?)\b ?)+", "DURATION "),
    (r"\b\d+(\.\d+)?([KMGT]\b|%)|\b\d+\.\d+\b", "AMOUNT"),
    (r"[ \t]+", " "),
]
# Whether a wait gets a line depends on timing, and so does the part of a journal that is shown after a failure.
PROGRESS = re.compile(r"\S+ after \d+s: .*")
SLOW_JOB = re.compile(r"\S+: (starting|stopping) on .*|\S+: waiting for \S+ to carry out the change"
                      r"|\S+ waits: the run has ended; recording its result")
JOURNAL = re.compile(r"\w{3} [ \d]\d \d\d:\d\d:\d\d node\d .*")


@dataclass(frozen=True)
class Command:
    host: str  # "" for the first one.
    text: str
    output: str
    span: tuple[int, int]  # Of the output in the page.
    may_fail: bool


@dataclass(frozen=True)
class File:
    name: str
    text: str


@dataclass(frozen=True)
class Action:
    text: str


def steps_of(page: str) -> list[Command | File | Action]:
    steps: list[Command | File | Action] = []
    for part in PART.finditer(page):
        if part["file"]:
            steps.append(File(part["file"], part["text"]))
        elif part["action"]:
            steps.append(Action(part["action"]))
        else:
            steps += [Command(found["host"] or "", found["command"], found["output"], found.span("output"),
                              page.startswith(f"$ {ASKS_STATUS}\n", found.end()))
                      for found in COMMAND.finditer(page, *part.span("console"))]
    return steps


def block_of(page: Path, words: str, replace: Mapping[str, str] = {}) -> str:
    """The one fenced or indented block of a page that has these words. 'replace' fills in its placeholders."""
    blocks = BLOCK.findall(page.read_text())
    [text] = [dedent(fenced + indented) for kind, fenced, indented in blocks if kind != "console" and words in fenced + indented]
    for old, new in replace.items():
        assert old in text, f"{page.name}: no {old!r} in:\n{text}"
        text = text.replace(old, new)
    return text


def example(page: str, words: str, replace: Mapping[str, str] = {}) -> str:
    """block_of() a page of the guide."""
    return block_of(TOP / "docs/guide" / page, words, replace)


def commands_by_hand() -> list[str]:
    """The commands of install.md that form a cluster, in their order."""
    return [line.partition(" #")[0].strip() for line in example("install.md", "fleetctl init").splitlines()]


def mesh_firewall() -> str:
    """The nftables rules of network.md, with those for the mesh in place of the machines' addresses."""
    return example("network.md", "chain input", {
        "ip saddr { 10.77.0.1, 10.77.0.2, 10.77.0.3 } accept\n": example("network.md", 'iifname "fleet-mesh"')})


def run_script(host: Host, script: str, input: str | None = None) -> str:
    return host.run(["env", "-C", DIRECTORY, "bash", "-ec", script], timeout=2 * DEADLINE_S, input=input).stdout


def start_script(host: Host, script: str) -> None:
    """For commands that do not end. They run as example.service."""
    host.run(["systemd-run", "--unit=example", f"--working-directory={DIRECTORY}", "bash", "-ec", script])


def shortened(output: str) -> str:
    """Without the lines of waits that last. A reader's terminal redraws its rows instead."""
    return "".join(f"{line}\n" for line in output.splitlines() if not PROGRESS.fullmatch(line))


def essence(output: str) -> Counter[str]:
    """The lines without ids, times and the choice of hosts, in any order: their order depends on that choice."""
    output = "\n".join(line for line in output.splitlines() if not JOURNAL.fullmatch(line) and not SLOW_JOB.fullmatch(line))
    for pattern, word in VARIABLE:
        output = re.sub(pattern, word, output)
    return Counter(line.strip() for line in output.splitlines() if line.strip())


def on_terminal(host: Host, command: str, as_person: bool = False) -> tuple[int, str]:
    """The exit status, and what the terminal shows afterwards. For a person, the terminal is the standard input, too."""
    ours, theirs = os.openpty()
    with open(ours, "rb", buffering=0) as terminal:
        try:
            process = host.popen(["timeout", str(DEADLINE_S), "sh", "-c", f"cd {DIRECTORY} && {command}"],
                                 stdin=theirs if as_person else subprocess.DEVNULL, stdout=theirs, stderr=theirs,
                                 env={"TERM": "dumb", "COLUMNS": "132"})
        finally:
            os.close(theirs)
        shown = b""
        with contextlib.suppress(OSError):  # EIO: the last writer has closed the terminal.
            while chunk := terminal.read(4096):
                shown += chunk
    return process.wait(), "".join(line.expandtabs().rstrip() + "\n" for line in shown.decode().splitlines())


def install(lab: Lab) -> Cluster:
    """Leaves the hosts as the package does: fleetd runs without a configuration, and belongs to no cluster."""
    cluster = Cluster(lab)

    def prepare(host: Host) -> None:
        host.write("/etc/systemd/system/default-route.service", DEFAULT_ROUTE)
        host.systemctl("enable", "--quiet", "--now", "default-route.service")
        cluster.install(host)
        install_names(host, cluster.build)
        host.systemctl("start", "fleetd")

    with ThreadPoolExecutor() as pool:
        list(pool.map(prepare, lab.hosts))
    return cluster


def form(lab: Lab) -> Cluster:
    """A cluster of all hosts, as after the first step of the tutorial."""
    cluster = install(lab)
    first = cluster.hosts[0]
    cluster.ctl(first, "init")
    token = cluster.ctl(first, "join-token").stdout
    for host in cluster.others_of(first):
        cluster.ctl(host, "join", first.name, "--token-file=-", input=token)
    cluster.wait_voters(3)
    return cluster


class Reader:
    """Follows one page."""

    def __init__(self, cluster: Cluster, path: Path) -> None:
        self.cluster = cluster
        self.path = path
        self.hosts = {host.name: host for host in cluster.hosts}
        self.first = cluster.hosts[0]
        self.status = 0

    def act(self, action: str) -> None:
        """
        copy FILE HOST...    copies a file from the first host
        run COMMAND          runs a command on the first host, without showing it
        example WORDS        runs the page's block with these words there
        background WORDS     starts such a block, and leaves it running
        until COMMAND        waits until this command succeeds there
        power-cut PATTERN    cuts the power of another host that runs such a unit
        power-off HOST...    cuts the power of these hosts
        boot                 switches all hosts on again
        """
        verb, _, rest = action.partition(" ")
        shell = ["sh", "-c", f"cd {DIRECTORY} && {rest}"]
        if verb == "copy":
            name, *hosts = shlex.split(rest)
            for host in hosts:
                self.hosts[host].write(f"{DIRECTORY}/{name}", self.first.read(f"{DIRECTORY}/{name}"), 0o600)
        elif verb == "run":
            self.first.run(shell, timeout=DEADLINE_S)
        elif verb == "example":
            run_script(self.first, example(self.path.name, rest))
        elif verb == "background":
            start_script(self.first, example(self.path.name, rest))
        elif verb == "until":
            wait_until(lambda: self.first.run(shell), DEADLINE_S, f"success of: {rest}")
        elif verb == "power-cut":
            next(host for host in self.cluster.others_of(self.first)
                 if host.systemctl("list-units", "--no-legend", "--state=active", rest).stdout).power_cut()
        elif verb == "power-off":
            for host in rest.split():
                self.hosts[host].power_cut()
        elif verb == "boot":
            for off in (host for host in self.cluster.hosts if not host.is_up):
                off.boot()
            self.cluster.wait_ready()
        else:
            raise LabError(f"{self.path.name}: unknown action: {action}")

    def type(self, command: Command) -> str:
        if command.text == ASKS_STATUS:
            return f"{self.status}\n"
        self.status, output = on_terminal(self.hosts.get(command.host, self.first), command.text,
                                          as_person="fleetctl apply" in command.text)
        assert self.status == 0 or command.may_fail, f"{self.path.name}: {command.text}: exit status {self.status}\n{output}"
        return shortened(output)

    def run(self, steps: Iterable[Command | File | Action]) -> list[tuple[Command, str]]:
        outputs: list[tuple[Command, str]] = []
        for step in steps:
            if isinstance(step, File):
                self.first.write(f"{DIRECTORY}/{step.name}", step.text)
            elif isinstance(step, Action):
                self.act(step.text)
            else:
                outputs.append((step, self.type(step)))
        assert outputs, f"{self.path.name} has no commands"
        return outputs

    def follow(self) -> None:
        page = self.path.read_text()
        outputs = self.run(steps_of(page))
        if os.environ.get("UPDATE_PAGES") == "1":
            # All output is replaced, so that the ids and hosts of a page are those of one run.
            for command, output in reversed(outputs):
                page = page[:command.span[0]] + output + page[command.span[1]:]
            self.path.write_text(page)
            return
        stale = [(command, output) for command, output in outputs if essence(output) != essence(command.output)]
        assert not stale, f"{self.path.name} is out of date (UPDATE_PAGES=1 rewrites it):\n" + "".join(
            f"$ {command.text}\n--- page\n{command.output}--- hosts\n{output}" for command, output in stale)


def apply_static_site(cluster: Cluster) -> None:
    """Shows that a new installation works. Unlike the README's example, this site needs neither rsync nor proxies."""
    first = cluster.hosts[0]
    first.write(f"{DIRECTORY}/site/web@.service", STATIC_SITE)
    first.write(f"{DIRECTORY}/site/html/index.html", "Hello\n")
    status, output = on_terminal(first, "fleetctl set service_network=10.96.0.0/16 && fleetctl apply site/", as_person=True)
    assert status == 0, output
    fetch = "import urllib.request; print(urllib.request.urlopen('http://web.fleet.internal:8080/').read().decode(), end='')"
    wait_until(lambda: first.run(["python3", "-c", fetch]).stdout == "Hello\n", DEADLINE_S, "the site's page")
