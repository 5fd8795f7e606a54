# SPDX-License-Identifier: Apache-2.0
"""Pipelines that check a repository out in different ways, and apply it with --prune."""

from __future__ import annotations

from fleet import Cluster
from lab import Lab
from pages import on_terminal
from test_versions import LEVEL_10, previous_build, switch, wait_newest_level
from testing import lab_test

TOPIC = "upgrades"
GIT = "git -c user.name=test -c user.email=test@fleet.invalid"
FETCH = "git init -q; git fetch -q {} $ORIGIN main; git checkout -q FETCH_HEAD"
# Each script checks $ORIGIN out into src. It runs in an empty directory, and $RUN counts the runs.
WAYS = {
    "clone": "git clone -q $ORIGIN src",
    "shallow": "git clone -q --depth=1 file://$ORIGIN src",
    "workspace": "git clone -q $ORIGIN job$RUN; git clone -q $PWD/job$RUN src",
    "fetchedworkspace": f"mkdir job$RUN; (cd job$RUN; {FETCH.format('')}); git clone -q $PWD/job$RUN src",
    "urls": "git clone -q $ORIGIN src; git -C src remote set-url origin "
            "$([ $((RUN % 2)) = 0 ] && echo git@git.invalid:shop.git || echo https://git.invalid/git/shop.git)",
    "fetch": f"mkdir src; cd src; {FETCH.format('')}",
    "shallowfetch": f"mkdir src; cd src; {FETCH.format('--depth=1')}",
    "noremote": "git clone -q $ORIGIN src; git -C src remote remove origin",
    "export": "mkdir src; git -C $ORIGIN archive main | tar -x -C src",
}


class Pipeline:
    """A repository with the units NAME-*, and its runs. Each run has a new path, or else a new host name."""

    def __init__(self, cluster: Cluster, name: str, way: str, keeps_path: bool = False) -> None:
        self.cluster, self.name, self.way, self.keeps_path = cluster, name, way, keeps_path
        self.origin, self.runs = f"/srv/git/{name}.git", 0

    def push(self, units: str, version: int, template: Pipeline | None = None) -> None:
        """Each letter is a unit. The first one has the version. With a template, that unit has the template's name."""
        host, work = self.cluster.hosts[0], f"/root/checkouts/{self.name}"
        begin = f"git clone -q /root/checkouts/{template.name} {work}" if template else f"git init -qb main {work}"
        host.run(["sh", "-ec", f"[ -d {work} ] || {{ {begin}; git init -qb main --bare {self.origin}; }}; rm -rf {work}/deploy"])
        for letter in units:
            is_first = letter == units[0]
            host.write(f"{work}/deploy/{(template if template and is_first else self).name}-{letter}.service",
                       f"[Unit]\nDescription={version if is_first else letter}\n[Service]\nExecStart=/bin/sleep infinity\n"
                       "[X-Fleet]\nUpdateWatchSec=10ms\n")
        host.run(["sh", "-ec", f"cd {work}; git add -A; {GIT} commit -qm {self.name}; git push -q {self.origin} main"])

    def run(self, *commands: str) -> str:
        """The output is a terminal, as in many CI systems. Returns what it shows."""
        host = self.cluster.hosts[0]
        self.runs += 1
        path = f"/root/ci/{self.name}/{0 if self.keeps_path else self.runs}"
        host.run(["env", f"ORIGIN={self.origin}", f"RUN={self.runs}",
                  "sh", "-ec", f"rm -rf {path}; mkdir -p {path}; cd {path}; {WAYS[self.way]}"])
        steps = [f"hostname runner{self.runs if self.keeps_path else 0}", f"cd {path}/src",
                 *(f"fleetctl {command} deploy" for command in commands)]
        status, shown = on_terminal(host, f"unshare --uts sh -ec '{'; '.join(steps)}'")
        assert status == 0, (self.name, self.runs, shown)
        return shown

    def units(self) -> str:
        host = self.cluster.hosts[0]
        listed = self.cluster.ctl(host, "list-unit-files", "--no-legend", "--fields=unit", f"{self.name}-*").stdout
        return "".join(name.removesuffix(".service")[-1] for name in listed.split())

    def release(self, units: str) -> None:
        """Changes the first unit, and leaves the cluster with exactly these units."""
        self.push(units, self.runs + 1)
        shown = self.run("verify --fatal-warnings", "apply --prune")
        assert "WARNING" not in shown and self.units() == units, (self.name, self.units(), shown)


def begin(cluster: Cluster) -> list[Pipeline]:
    pipelines = [Pipeline(cluster, way + "here" * keeps_path, way, keeps_path) for way in WAYS for keeps_path in (False, True)]
    for pipeline in pipelines:
        pipeline.push("abcd", 0)
        pipeline.run("apply --prune")
    return pipelines


def check_releases(cluster: Cluster, pipelines: list[Pipeline]) -> None:
    for pipeline in pipelines:
        pipeline.release("abc")
        if pipeline.name != "export":  # Outside git, a directory at a new path that renames a unit may be another one.
            pipeline.release("abe")
    names = cluster.ctl(cluster.hosts[0], "list-applications", "--no-legend", "--fields=name").stdout.split()
    assert names == ["deploy"] * len(pipelines), names


@lab_test(tier="long", hosts=1, deadline_s=600)
def test_each_checkout_prunes(cluster: Cluster) -> None:
    check_releases(cluster, begin(cluster))


@lab_test(tier="long", hosts=1, deadline_s=900)
def test_each_checkout_prunes_after_an_upgrade(lab: Lab) -> None:
    cluster = Cluster(lab)
    new, cluster.build = cluster.build, previous_build(LEVEL_10)
    cluster.start()
    pipelines = begin(cluster)
    spared = Pipeline(cluster, "spared", "clone")
    spared.push("abc", 0)
    spared.run("apply --prune")
    switch(cluster, lab.hosts[0], new)
    wait_newest_level(cluster, lab.hosts[0])
    check_releases(cluster, pipelines)

    other = Pipeline(cluster, "other", "clone")
    other.push("ax", 1, template=spared)
    other.run("apply --dry-run")
    status, shown = on_terminal(lab.hosts[0], "fleetctl apply --prune /root/ci/other/1/src/deploy")
    assert status == 1 and "of another repository" in shown and spared.units() == "abc", shown


@lab_test(tier="long", hosts=1, deadline_s=600)
def test_another_repository_is_spared(cluster: Cluster) -> None:
    """Both have one first commit, the directory ./deploy, and a unit in common."""
    for way in ("clone", "shallow", "workspace", "fetchedworkspace", "urls", "fetch", "shallowfetch", "export"):
        first, second = Pipeline(cluster, way, way), Pipeline(cluster, f"second{way}", way)
        if way == "urls":  # A fork: the first commit and the remote's name agree, and the URLs differ.
            second.runs = 1
        first.push("abc", 0)
        first.run("apply --prune")
        second.push("ax", 1, template=first)
        shown = second.run("apply --prune")
        assert f"leaves the other units of its former application: {way}-b.service {way}-c.service" in shown, shown
        assert (first.units(), second.units()) == ("abc", "x"), way
