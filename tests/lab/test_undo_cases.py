# SPDX-License-Identifier: Apache-2.0
"""Histories in which the rollbacks of other tools have surprised their users. Each has an application of its own."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from fleet import Cluster
from testing import lab_test

TOPIC = "applications"


class Application:
    """One template with replicas. Each start and stop of a replica is a line of a log."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster, self.host, self.name = cluster, cluster.hosts[0], name

    def ctl(self, *words: str, status: int = 0) -> str:
        result = self.cluster.ctl(self.host, *words, check=False, timeout=180)
        assert result.returncode == status, result
        return result.stdout + result.stderr

    def write(self, version: int, works: bool = True, more: str = "") -> None:
        self.host.write(f"/root/{self.name}/{self.name}@.service",
                        f"[Service]\nType=exec\nEnvironment=VERSION={version}\n"
                        f"ExecStart=/bin/{'sleep inf' if works else 'absent'}\n"
                        f"ExecStartPost=/bin/sh -c 'echo start >>/root/{self.name}.log'\n"
                        f"ExecStopPost=/bin/sh -c 'echo stop >>/root/{self.name}.log'\n"
                        f"[X-Fleet]\nReplicas=2\nUpdateWatchSec=100ms\n{more}")

    def release(self, *versions: int, works: bool = True) -> None:
        for version in versions:
            self.write(version, works)
            self.ctl("apply", f"/root/{self.name}", status=0 if works else 1)

    def rollback(self, *options: str, status: int = 0) -> str:
        return self.ctl("rollback", *options, f"{self.name}/", status=status)

    def runs(self) -> list[int]:
        units = [f"{self.name}@{number}.service" for number in (1, 2, 3)]
        return [int(self.host.show(unit, "Environment").split("VERSION=")[1].split()[0])
                for unit in units if self.cluster.where_truly(unit)]

    def log(self) -> list[str]:
        return self.host.read(f"/root/{self.name}.log").split()

    def record(self) -> list[dict[str, Any]]:
        found: list[dict[str, Any]] = json.loads(self.ctl("list-releases", "-o", "json", f"{self.name}/"))
        return found


def the_release_before_has_failed(app: Application) -> None:
    app.release(1)
    app.release(2, works=False)
    app.release(3)
    assert "WARNING" in app.rollback() and app.runs() == [1, 1]
    app.rollback("--release=2", status=1)


def more_failures_than_the_history_keeps(app: Application) -> None:
    app.release(1)
    app.release(*range(2, 15), works=False)
    app.rollback()
    assert app.runs() == [1, 1]


def there_is_only_the_first_release(app: Application) -> None:
    app.release(1)
    assert "is not changed" in app.rollback() and app.log() == ["start"] * 2 and len(app.record()) == 1


def a_second_rollback_goes_further_back(app: Application) -> None:
    app.release(1, 2, 3)
    for version in (2, 1, 1):
        app.rollback()
        assert app.runs() == [version] * 2


def the_rollout_is_paused(app: Application) -> None:
    app.release(1)
    app.write(2, more="UpdateCanary=1\n")
    app.ctl("apply", f"/root/{app.name}", status=1)
    assert "would undo release 2" in app.rollback("--dry-run") and sorted(app.runs()) == [1, 2]
    assert app.record()[0]["verdict"] == "paused"
    app.rollback()
    assert app.runs() == [1, 1]


def the_numbers_outgrow_a_byte(app: Application) -> None:
    app.release(1)
    app.ctl("stop", f"{app.name}/")
    app.host.run(["sh", "-ec", f"for n in $(seq 2 257); do sed -i s/VERSION=.*/VERSION=$n/ /root/{app.name}/*; "
                  f"fleetctl apply --no-block /root/{app.name}; done"], timeout=400)
    app.ctl("start", f"{app.name}/")
    app.release(258, 259)
    app.rollback()
    assert app.runs() == [258, 258] and [each["number"] for each in app.record()] == list(range(260, 230, -1))
    assert "231 to 260" in app.rollback("--release=5", status=1)


def it_was_scaled_in_between(app: Application) -> None:
    app.release(1, 2)
    app.ctl("scale", f"{app.name}@=3")
    app.rollback()
    assert app.runs() == [1, 1, 1]


def the_wanted_release_equals_the_present_one(app: Application) -> None:
    app.release(1, 2, 1)
    log = app.log()
    assert "is not changed" in app.rollback("--release=1") and app.log() == log and len(app.record()) == 3


def replicas_go_back_one_at_a_time(app: Application) -> None:
    app.release(1, 2)
    count = len(app.log())
    app.rollback()
    assert app.log()[count:] == ["stop", "start"] * 2


def it_was_destroyed_and_applied_again(app: Application) -> None:
    app.release(1, 2, 3)
    app.ctl("destroy", f"{app.name}/")
    app.rollback(status=4)
    app.release(4)
    assert "is not changed" in app.rollback() and app.runs() == [4, 4]
    app.release(5)
    app.rollback()
    assert app.runs() == [4, 4]


CASES = (the_numbers_outgrow_a_byte, more_failures_than_the_history_keeps, the_release_before_has_failed,
         there_is_only_the_first_release, a_second_rollback_goes_further_back, the_rollout_is_paused, it_was_scaled_in_between,
         the_wanted_release_equals_the_present_one, replicas_go_back_one_at_a_time, it_was_destroyed_and_applied_again)


@lab_test(tier="long", hosts=1, deadline_s=600)
def test_rollbacks_after_odd_histories(cluster: Cluster) -> None:
    with ThreadPoolExecutor(4) as pool:
        runs = {case.__name__: pool.submit(case, Application(cluster, f"app{number}")) for number, case in enumerate(CASES)}
    faults = {name: repr(run.exception()) for name, run in runs.items() if run.exception()}
    assert not faults, faults
