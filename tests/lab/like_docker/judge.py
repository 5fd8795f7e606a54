# SPDX-License-Identifier: Apache-2.0
"""Runs files under Docker and under fleet, several at a time, and reports their differences."""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from containers import Registry, set_up_podman
from docker import give_docker
from fleet import Cluster, install_names
from lab import wait_until
from like_docker import images, probes
from like_docker.allowed import excuse
from like_docker.case import Case
from like_docker.compare import Difference, Facts, differences
from like_docker.draw import draw
from like_docker.observe import Observation, Observer
from like_docker.runtimes import Docker, Fleet, Runtime

HERE = Path(__file__).resolve().parent
FIXED = sorted(path.stem for path in HERE.glob("files/*.yaml"))
SIDE_BY_SIDE = 6
# What Docker shows for a file depends on these, too.
OBSERVING = ("case.py", "images.py", "observe.py", "probe.c", "probes.py", "programs.py", "runtimes.py", "sights.py")


def select(words: str, seed: int) -> list[Case]:
    """A word is the number of a drawn file, a range such as 1-200, the name of a fixed file, "fixed" for all, or a path."""
    cases = []
    for word in words.split():
        if numbers := re.fullmatch(r"(\d+)(?:-(\d+))?", word):
            cases += [Case(str(n), draw(seed, n)) for n in range(int(numbers[1]), int(numbers[2] or numbers[1]) + 1)]
        elif word == "fixed":
            cases += select(" ".join(FIXED), seed)
        else:
            cases.append(Case(word, (HERE / f"files/{word}.yaml" if word in FIXED else Path(word)).read_text()))
    return cases


def cache_of(case: Case) -> Path | None:
    if "FLEET_DOCKER_CACHE" not in os.environ:
        return None
    key = hashlib.sha256(b"".join([case.text.encode(), *((HERE / name).read_bytes() for name in OBSERVING)]))
    return Path(os.environ["FLEET_DOCKER_CACHE"], key.hexdigest() + ".json")


def cached_facts(case: Case) -> Facts | None:
    path = cache_of(case)
    if path is None or not path.exists():
        return None
    return {(step, service, aspect, subject): set(values)
            for (step, service, aspect, subject), values in json.loads(path.read_text())}


@dataclass
class Verdict:
    case: Case
    faults: list[Difference]
    excuses: set[str]
    outputs: str

    def report(self, seed: int) -> str:
        return "\n".join([f"=== {self.case.name} differs", self.case.text, *map(str, self.faults), "", self.outputs,
                          f"To replay it: FLEET_DOCKER_SEED={seed} FLEET_DOCKER_FILES={self.case.name} "
                          "./tools/check --long=like-docker", ""])


class Judge:
    """The lab's last two hosts have no fleet. One gets Docker. The other is the outside, with the registry and the test."""

    def __init__(self, cluster: Cluster, cases: list[Case]) -> None:
        self.cases = cases
        docker_host, self.outside = cluster.lab.hosts[-2:]
        self.docker, self.fleet = Docker([docker_host]), Fleet(cluster.hosts)
        self.known = {case.name: cached_facts(case) for case in cases}
        self.registry = Registry(self.outside)
        set_up_podman(cluster.hosts)
        for host in cluster.hosts:
            install_names(host, cluster.build)
        cluster.ctl(cluster.hosts[0], "set", "service_network=10.96.0.0/16")
        if None in self.known.values():
            give_docker(docker_host)
        images.push(self.registry, {service.image for case in cases for service in case.services.values()},
                    images.compile_probe(self.outside.ip, probes.PORT))
        wait_until(lambda: cluster.machines(cluster.hosts[0]), 30, "the machines to report Podman",
                   accept=lambda machines: all("podman=" in machine.metadata for machine in machines))
        self.switchboard = probes.Switchboard(self.outside)

    def observe(self, case: Case, runtime: Runtime) -> Observation:
        return Observer(case, runtime, self.switchboard, self.outside, self.registry.address).observe()

    def ask_docker(self, case: Case) -> Observation:
        if (facts := self.known[case.name]) is not None:
            return Observation(facts, output="(from the cache)")
        seen = self.observe(case, self.docker)
        if (path := cache_of(case)) is not None:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(json.dumps([[key, sorted(values)] for key, values in seen.facts.items()]))
        return seen

    def judge(self, case: Case) -> Verdict:
        docker, fleet = self.ask_docker(case), self.observe(case, self.fleet)
        excuses = {each: excuse(each, case, docker.facts, fleet.facts, fleet.notes)
                   for each in differences(docker.facts, fleet.facts)}
        faults = [difference for difference, name in excuses.items() if name is None]
        # A file that works on neither side would agree, and show nothing.
        if ("end", "", "command", "") not in docker.facts and not case.top.get("x-docker-refuses"):
            faults.append(Difference("end", "", "the file must work under Docker", "", "it does not", "any"))
        print(f"{case.name}: {len(docker.facts)} facts, {len(faults)} differ", flush=True)
        return Verdict(case, faults, {name for name in excuses.values() if name is not None},
                       f"Docker has said:\n{docker.output}\nfleet has said:\n{fleet.output}")

    def judge_all(self) -> list[Verdict]:
        pool = ThreadPoolExecutor(SIDE_BY_SIDE)
        try:
            verdicts = list(pool.map(self.judge, self.cases))
        finally:
            pool.shutdown(wait=False, cancel_futures=True)
            self.switchboard.close()
        allowed = Counter(name for verdict in verdicts for name in verdict.excuses)
        print("Files with an allowed difference:", ", ".join(f"{name} {count}" for name, count in sorted(allowed.items())))
        return verdicts
