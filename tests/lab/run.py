#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the lab's tests: every function test_* of every tests/lab/test_*.py, on hosts of its own (see testing.py).

    run.py [--build DIR] [--release NAME] [--jobs N] [--keep-going] [--long | --long-only] [--only KIND] [--list]
           [--except PATTERN] [PATTERN...]

A pattern is a part of "file:function". One line per test; at the end exactly one line "N passed, N failed".
With --long also those that are marked so (testing.py): they take minutes each. With --jobs N so many files at a time;
those whose figures need the machine for themselves (ALONE = True) come last, one by one. What fails beside others is
told, and runs once more alone: it must pass then. With --keep-going nothing is repeated. With --release the hosts, the
build and the tests themselves have the files of that release of Debian, not this machine's (release.py).
"""

from __future__ import annotations

import argparse
import fnmatch
import importlib.util
import inspect
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType
from typing import NoReturn

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE), str(HERE / "harness")]
sys.dont_write_bytecode = not sys.pycache_prefix  # The checkout may belong to somebody else than root.

import patience  # noqa: E402  (the path comes first)
import release  # noqa: E402
import sanitizers  # noqa: E402
import selinux_image  # noqa: E402
import systems  # noqa: E402
import vm_image  # noqa: E402
from fleet import TOP, Cluster  # noqa: E402
from lab import BASE_DIR, Lab, LabError, exit_on_signals  # noqa: E402
from testing import Needs, NotHere  # noqa: E402
from vm_fleet import add_vms  # noqa: E402

JOURNAL_LINES = 150
DISTURBED_S = 1.0  # Of a test's time: then its failure is not taken for the product's.
REPEATED_MAX = 2  # Files that may fail beside others. With more of them the product is at fault, unless the machine is busy.
POSTPONED_MAX = 10  # Whether it has become busy shows only when no test runs. So many failed files wait for that.
SLOWEST_SHOWN = 10
REPEATED_AT_ONCE = "meanwhile: once more"
NEVER_EXCUSED = re.compile(r"A sanitizer has found|Assertion .* failed")  # Such a fault may well show only once.


class TestDeadline(BaseException):
    """Not an Exception: no "except" of a test is to swallow it."""


@contextmanager
def deadline(seconds: float) -> Iterator[None]:
    seconds *= patience.FACTOR
    end = patience.now() + seconds

    def on_alarm(number: int, frame: object) -> None:
        left_s = end - patience.now()
        if left_s <= 0:
            raise TestDeadline(f"the test took longer than its {seconds:g} s")
        signal.setitimer(signal.ITIMER_REAL, left_s)  # The machine stood still meanwhile.

    signal.signal(signal.SIGALRM, on_alarm)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


def load(path: Path) -> ModuleType:
    spec = importlib.util.spec_from_file_location(path.stem, path)
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def tests_of(module: ModuleType) -> list[tuple[str, Callable[..., None]]]:
    return [(name, value) for name, value in vars(module).items()
            if name.startswith("test_") and inspect.isfunction(value) and value.__module__ == module.__name__]


def is_wanted(name: str, patterns: list[str]) -> bool:
    return not patterns or any(fnmatch.fnmatch(name, f"*{pattern}*") for pattern in patterns)


def needs_of(module: ModuleType, function: Callable[..., None]) -> Needs:
    return getattr(function, "needs", getattr(module, "NEEDS", Needs()))


def is_alone(module: ModuleType) -> bool:
    return getattr(module, "ALONE", False)


def is_due(name: str, needs: Needs, arguments: argparse.Namespace) -> bool:
    if not is_wanted(name, arguments.patterns) or (arguments.excepted and is_wanted(name, arguments.excepted)):
        return False
    if needs.long:
        return bool(arguments.long or arguments.long_only)
    return not arguments.long_only


class Stage:
    """A lab, and a cluster in it when a test asks for one; for one test, or in turn for those of a SHARED module."""

    def __init__(self, needs: Needs, build: Path) -> None:
        image = selinux_image.built if needs.selinux else vm_image.built
        self.lab = Lab(needs.hosts, build=build, disk_mb=needs.disk_mb, vms=needs.vms,
                       vm_image=image() if needs.vms else None,
                       roots={number: systems.root_of(name) for number, name in needs.systems.items()})
        self.needs = needs
        self.cluster: Cluster | None = None
        self.reported = ""

    def play(self, function: Callable[..., None]) -> None:
        wanted = list(inspect.signature(function).parameters)
        if "cluster" in wanted and self.cluster is None:
            self.cluster = Cluster(self.lab, conf=self.needs.conf,
                                   hosts=self.lab.hosts[:self.needs.hosts - self.needs.spare])
            self.cluster.start()
            add_vms(self.cluster, self.lab.vms)
        function(**{name: getattr(self, name) for name in wanted})

    def reports(self) -> str:
        """What sanitizers have found since the last call."""
        found = "".join(sanitizers.reports(host) for host in self.lab.hosts)
        fresh, self.reported = found.removeprefix(self.reported), found
        return f"A sanitizer has found something:\n{fresh}" if fresh else ""

    def tell(self) -> str:
        """What the hosts have to say, for a person who looks for the reason of a failure."""
        text = ""
        for host in self.lab.hosts:
            text += f"--- {host!r} {host.ip} {host.machine_id}\n"
            if self.cluster:
                text += f"{host.journal('fleetd.service', JOURNAL_LINES)}--- all units of {host.name}\n"
            text += host.journal(None, JOURNAL_LINES // 5 if self.cluster else JOURNAL_LINES)
        return text


class Runner:
    def __init__(self, build: Path, keep_going: bool) -> None:
        self.build = build
        self.keep_going = keep_going
        self.shared: Stage | None = None
        self.passed = 0
        self.failed = 0

    def run_module(self, module: ModuleType, tests: list[tuple[str, Callable[..., None]]]) -> None:
        """Runs a module's tests, up to the first failure if that is to be the end.

        What fails while the machine itself is disturbed (measured: patience.py) shows nothing: it is run once more, on
        fresh hosts; with the tests before it, where they share these. It must pass then.
        """
        before, first = self.passed, 0
        for may_repeat in (True, False):
            failed = self.run_from(module, tests, first, may_repeat and not self.keep_going)
            if failed is None:
                return
            first = 0 if getattr(module, "SHARED", False) else failed
            self.passed = before + first

    def run_from(self, module: ModuleType, tests: list[tuple[str, Callable[..., None]]], first: int,
                 may_repeat: bool) -> int | None:
        """Returns the index of a test that is to be repeated, or None."""
        self.shared = None
        try:
            for index, (name, function) in enumerate(tests[first:], first):
                if getattr(module, "MEASURES", False) and sanitizers.is_sanitized(self.build):
                    print(f"NOT RUN {module.__name__}:{name}: its figures would be those of the sanitizers", flush=True)
                    continue
                begin, disturbed_s = time.monotonic(), patience.disturbed_s()
                try:
                    failure = self.run_test(module, function)
                except NotHere as missing:
                    print(f"NOT RUN {module.__name__}:{name}: {missing}", flush=True)
                    continue
                disturbed_s = patience.disturbed_s() - disturbed_s
                print(f"{'FAILED' if failure else 'ok':6} {module.__name__}:{name} ({time.monotonic() - begin:.1f} s)")
                if failure:
                    print("".join(f"    {line}\n" for line in failure.splitlines()), end="")
                    if may_repeat and disturbed_s > DISTURBED_S and not NEVER_EXCUSED.search(failure):
                        print(f"    the machine itself was disturbed for {disturbed_s:.1f} s {REPEATED_AT_ONCE}", flush=True)
                        return index
                    self.failed += 1
                    if not self.keep_going:
                        return None
                else:
                    self.passed += 1
                sys.stdout.flush()
        finally:
            if self.shared is not None:
                self.shared.lab.close()
        return None

    def run_test(self, module: ModuleType, function: Callable[..., None]) -> str:
        """Runs one test; returns what a person needs to know about its failure, "" for none."""
        is_shared = getattr(module, "SHARED", False)
        needs = needs_of(module, function)
        stage = self.shared
        failure = ""
        try:
            with deadline(needs.deadline_s):
                if stage is None:
                    stage = Stage(getattr(module, "NEEDS", Needs()) if is_shared else needs, self.build)
                stage.play(function)
        except NotHere:
            if stage is not None and not is_shared:
                stage.lab.close()
            raise
        except (Exception, TestDeadline):
            failure = traceback.format_exc()
        if stage is not None:
            failure += stage.reports()
            if failure:
                failure += stage.tell()
            if is_shared:
                self.shared = stage
            else:
                try:
                    stage.lab.close()
                except LabError as error:  # A lab that cannot be removed is a failure too.
                    failure += str(error)
        return failure


@dataclass(frozen=True)
class File:
    """One of test_*.py, with those of its tests that are to run."""

    name: str
    tests: list[str]
    deadlines_s: float
    alone: bool


class Jobs:
    """Runs files side by side, each in a run.py of its own, and prints what one said when it has ended."""

    def __init__(self, options: list[str], keep_going: bool) -> None:
        self.options = options
        self.keep_going = keep_going
        self.passed = 0
        self.failed = 0
        self.is_busy = patience.is_busy()
        self.retried: list[str] = []
        self.took_s: dict[str, float] = {}
        self._to_repeat: list[File] = []
        self._patience = 1
        self._interrupted = False
        self._lock = threading.Lock()
        self._running: set[subprocess.Popen[str]] = set()

    def run(self, files: list[File], width: int) -> None:
        self._run_files(files, width, may_repeat=not self.keep_going)
        for attempt in (2, 3):
            repeated, self._to_repeat = self._to_repeat, []
            if not repeated:
                return
            names = ", ".join(file.name for file in repeated)
            is_busy = patience.is_busy()
            self.is_busy = self.is_busy or is_busy
            if len(repeated) > (REPEATED_MAX if width > 1 else 0) and not self.is_busy:
                print(f"Failed on an idle machine: {names}", flush=True)
                self.failed += len(repeated)
                return
            self._patience = max(2, patience.slowdown()) if is_busy else 1
            longer = f", with {self._patience} times the time on this busy machine" if is_busy else ""
            print(f"Failed beside others (above), and once more alone{longer}: {names}", flush=True)
            self._run_files(repeated, 1, may_repeat=is_busy and attempt == 2)
            self._patience = 1
            if not self.failed:
                self.retried += [file.name for file in repeated if file not in self._to_repeat]

    def _run_files(self, files: list[File], width: int, may_repeat: bool) -> None:
        with ThreadPoolExecutor(width) as pool:
            try:
                list(pool.map(lambda file: self._run_file(file, may_repeat), files))
            except BaseException:
                pool.shutdown(wait=False, cancel_futures=True)
                with self._lock:
                    self._interrupted = True
                    for process in self._running:
                        process.terminate()  # It removes its hosts.
                raise

    def _run_file(self, file: File, may_repeat: bool) -> None:
        with self._lock:
            if self._interrupted or (self.failed and not self.keep_going):
                return
            process = subprocess.Popen([sys.executable, __file__, *self.options, *file.tests], text=True,
                                       stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                       env=os.environ | {"FLEET_TEST_PATIENCE": str(max(self._patience, patience.FACTOR))})
            self._running.add(process)
        begin = time.monotonic()
        said, _ = process.communicate()
        with self._lock:
            self.took_s[file.name] = time.monotonic() - begin
            self._running.remove(process)
            result = re.search(r"^(\d+) passed, (\d+) failed\n\Z", said, re.MULTILINE)
            if result:
                said = said[:result.start()]
            passed, failed = (int(result[1]), int(result[2])) if result else (0, 1)
            if result is None:
                said += f"FAILED {file.name}: run.py ended with {process.returncode}\n"
            may_repeat = may_repeat and (self.is_busy or len(self._to_repeat) < POSTPONED_MAX)
            if failed and may_repeat and not NEVER_EXCUSED.search(said):
                self._to_repeat.append(file)
            else:
                self.passed += passed
                self.failed += failed
                if not failed and REPEATED_AT_ONCE in said:
                    self.retried.append(file.name)
            print(said, end="", flush=True)


def options_of(arguments: argparse.Namespace) -> list[str]:
    """What every run.py is told that does a part of this one's work."""
    options = ["--build", str(arguments.build)]
    options += ["--long"] if arguments.long else []
    options += ["--long-only"] if arguments.long_only else []
    options += [f"--except={pattern}" for pattern in arguments.excepted]
    options += ["--only", arguments.only] if arguments.only else []
    options += ["--keep-going"] if arguments.keep_going else []
    return options


def file_of(module: ModuleType, tests: list[tuple[str, Callable[..., None]]]) -> File:
    return File(module.__name__, [f"{module.__name__}:{name}" for name, _ in tests],
                sum(needs_of(module, function).deadline_s for _, function in tests), is_alone(module))


def run_jobs(arguments: argparse.Namespace, files: list[File]) -> tuple[int, int]:
    jobs = Jobs(options_of(arguments), arguments.keep_going)
    files = sorted(files, key=lambda file: -file.deadlines_s)  # So that no long one is left to run at the end by itself.
    if jobs.is_busy:
        print("The machine is busy: running half as many files at a time.", flush=True)
    jobs.run([file for file in files if not file.alone], max(1, arguments.jobs // (2 if jobs.is_busy else 1)))
    jobs.run([file for file in files if file.alone], 1)
    slowest = sorted(jobs.took_s.items(), key=lambda item: -item[1])[:SLOWEST_SHOWN]
    print(f"Slowest files: {', '.join(f'{name} {seconds:.0f} s' for name, seconds in slowest)}")
    if jobs.retried:
        print(f"Passed on a second attempt: {' '.join(dict.fromkeys(jobs.retried))}")
    return jobs.passed, jobs.failed


def run_here(arguments: argparse.Namespace,
             plan: list[tuple[ModuleType, list[tuple[str, Callable[..., None]]]]]) -> tuple[int, int]:
    runner = Runner(arguments.build, arguments.keep_going)
    with patience.watch(BASE_DIR):
        for module, tests in plan:
            runner.run_module(module, tests)
            if runner.failed and not runner.keep_going:
                break
        if patience.stalled_s() > 0:
            print(f"the machine stood still for {patience.stalled_s():.1f} s in all")
    return runner.passed, runner.failed


def run_on_release(arguments: argparse.Namespace) -> NoReturn:
    """Goes on as the same command, with the release's files in the place of this machine's; fleet is built there."""
    subprocess.run([TOP / "bootstrap", "--if-needed"], check=True)
    try:
        release.enter(arguments.release)
        release.build(arguments.build)
    except LabError as error:
        sys.exit(f"run.py: {error}")
    os.execv("/usr/bin/python3", ["python3", "-B", str(HERE / "run.py"), *options_of(arguments),
                                  "--jobs", str(arguments.jobs), *arguments.patterns])


def main() -> int:
    parser = argparse.ArgumentParser(description="Runs the tests on real hosts.")
    parser.add_argument("--build", type=Path, metavar="DIR", help="where fleet was built")
    parser.add_argument("--release", metavar="NAME", help="run on this release of Debian, as trixie; fleet is built for "
                        "it, in build-NAME/ unless --build names another folder")
    parser.add_argument("--jobs", type=int, default=1, metavar="N", help="run N files at a time (1)")
    parser.add_argument("--keep-going", action="store_true", help="do not stop at the first failure")
    parser.add_argument("--long", action="store_true", help="also the tests that take minutes")
    parser.add_argument("--long-only", action="store_true", help="only the tests that take minutes")
    parser.add_argument("--except", dest="excepted", action="append", default=[], metavar="PATTERN", help="skip these tests")
    parser.add_argument("--only", choices=("alone", "together"), help="only the files that need the machine for "
                        "themselves, or only the others")
    parser.add_argument("--list", action="store_true", help="only list the tests")
    parser.add_argument("patterns", nargs="*", metavar="PATTERN", help='part of "file:function"')
    arguments = parser.parse_args()
    exit_on_signals()
    arguments.build = (arguments.build or TOP / (f"build-{arguments.release}" if arguments.release else "")).absolute()
    if arguments.release and not arguments.list:
        run_on_release(arguments)

    plan = []
    paths = sorted(HERE.glob("test_*.py"))
    if arguments.patterns and all(re.match(r"test_\w+:", pattern) for pattern in arguments.patterns):
        paths = [path for path in paths if any(pattern.startswith(f"{path.stem}:") for pattern in arguments.patterns)]
    for path in paths:
        module = load(path)
        tests = [(name, function) for name, function in tests_of(module)
                 if is_due(f"{path.stem}:{name}", needs_of(module, function), arguments)]
        if tests and arguments.only in (None, "alone" if is_alone(module) else "together"):
            plan.append((module, tests))
    if arguments.list:
        print("".join(f"{module.__name__}:{name}\n" for module, tests in plan for name, _ in tests), end="")
        return 0
    try:
        if arguments.jobs > 1:
            with tempfile.TemporaryDirectory(prefix="fleet-pycache.") as cache:  # Each host's boot starts Python.
                os.environ["PYTHONPYCACHEPREFIX"] = cache
                os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # Or each start would compile the standard library.
                passed, failed = run_jobs(arguments, [file_of(module, tests) for module, tests in plan])
        else:
            passed, failed = run_here(arguments, plan)
    except KeyboardInterrupt:
        print("interrupted", file=sys.stderr)
        return 130
    print(f"{passed} passed, {failed} failed")
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    sys.exit(main())
