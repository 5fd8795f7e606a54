#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the lab's tests: every function test_* of every tests/lab/test_*.py, on hosts of its own (see testing.py).

    run.py [--build DIR] [--release NAME] [--jobs N] [--keep-going] [--tier TIER,... | --long | --long-only]
           [--topic TOPIC,...] [--only KIND] [--require-all] [--first-logs DIR] [--list] [--except PATTERN] [PATTERN...]

A pattern is a part of "file:function". One line per test, and one per file with its processor time; at the end exactly one line
"N passed, N failed". The tier "long" runs only on request (testing.py). With --jobs N so many files at a time;
those whose figures need the machine for themselves (ALONE = True) come last, one by one. What fails beside others is
told, and runs once more alone: it must pass then. With --keep-going nothing is repeated. With --release the hosts, the
build and the tests themselves have the files of that release of Debian, not this machine's (release.py).
"""

from __future__ import annotations

import argparse
import fnmatch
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
from catalog import Test, tests_in  # noqa: E402
from fleet import TOP, Cluster  # noqa: E402
from lab import BASE_DIR, Lab, LabError, exit_on_signals  # noqa: E402
from processor_time import Meter  # noqa: E402
from testing import TIERS, TOPICS, Needs, NotHere, Unavoidable  # noqa: E402
from vm_fleet import add_vms  # noqa: E402

JOURNAL_LINES = 150
DISTURBED_S = 1.0  # Of a test's time: then its failure is not taken for the product's.
REPEATED_MAX = 2  # Files that may fail beside others. With more of them the product is at fault, unless the machine is busy.
POSTPONED_MAX = 10  # Whether it has become busy shows only when no test runs. So many failed files wait for that.
SLOWEST_SHOWN = 10
SECOND_ATTEMPT = "Passed on a second attempt: "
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


def is_wanted(name: str, patterns: list[str]) -> bool:
    return not patterns or any(fnmatch.fnmatch(name, f"*{pattern}*") for pattern in patterns)


def is_due(test: Test, arguments: argparse.Namespace) -> bool:
    return (test.tier in arguments.tiers and test.topic in arguments.topics and is_wanted(test.name, arguments.patterns)
            and not (arguments.excepted and is_wanted(test.name, arguments.excepted))
            and arguments.only in (None, "alone" if test.is_alone else "together"))


class Stage:
    """A lab, and a cluster in it when a test asks for one; for one test, or in turn for those of a SHARED module."""

    def __init__(self, needs: Needs, build: Path) -> None:
        image = selinux_image.built if needs.selinux else vm_image.built
        self.lab = Lab(needs.hosts, build=build, disk_mb=needs.disk_mb, own_disks=needs.own_disks, vms=needs.vms,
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


class FirstAttempts:
    """The output of each file's first attempt, if the file is repeated."""

    def __init__(self, directory: Path | None) -> None:
        self._directory = directory
        self._logs: dict[str, str] = {}

    def record(self, name: str, log: str) -> None:
        self._logs.setdefault(name, log)

    def report(self, name: str) -> None:
        """The file has passed. If an earlier attempt has failed, this saves its log, and says where."""
        if name not in self._logs:
            return
        if self._directory is None:
            print(f"{SECOND_ATTEMPT}{name}", flush=True)
            return
        self._directory.mkdir(parents=True, exist_ok=True)
        path = self._directory / f"{name}.log"
        path.write_text(self._logs[name])
        print(f"{SECOND_ATTEMPT}{name}, first log: {path}", flush=True)


class Runner:
    def __init__(self, arguments: argparse.Namespace, meter: Meter) -> None:
        self.build: Path = arguments.build
        self.meter = meter
        self.keep_going: bool = arguments.keep_going
        self.require_all: bool = arguments.require_all
        self.first_attempts = FirstAttempts(arguments.first_logs)
        self.shared: Stage | None = None
        self.passed = 0
        self.failed = 0

    def run_module(self, tests: list[Test]) -> None:
        """Runs a module's tests, up to the first failure if that is to be the end.

        What fails while the machine itself is disturbed (measured: patience.py) shows nothing: it is run once more, on
        fresh hosts; with the tests before it, where they share these. It must pass then.
        """
        before, failed_before, first = self.passed, self.failed, 0
        for may_repeat in (True, False):
            failed = self.run_from(tests, first, may_repeat and not self.keep_going)
            if failed is None:
                break
            first = 0 if getattr(tests[0].module, "SHARED", False) else failed
            self.passed = before + first
        if self.failed == failed_before:
            self.first_attempts.report(tests[0].module.__name__)

    def run_from(self, tests: list[Test], first: int, may_repeat: bool) -> int | None:
        """Returns the index of a test that is to be repeated, or None."""
        self.shared = None
        try:
            for index, test in enumerate(tests[first:], first):
                if getattr(test.module, "MEASURES", False) and sanitizers.is_sanitized(self.build):
                    print(f"NOT RUN {test.name}: its figures would be those of the sanitizers", flush=True)
                    continue
                begin, used_s, disturbed_s = time.monotonic(), self.meter.total_s(), patience.disturbed_s()
                try:
                    failure = self.run_test(test)
                except NotHere as missing:
                    if not self.require_all or isinstance(missing, Unavoidable):
                        print(f"NOT RUN {test.name}: {missing}", flush=True)
                        continue
                    failure = f"It cannot run, but all tests are required: {missing}"
                disturbed_s = patience.disturbed_s() - disturbed_s
                print(f"{'FAILED' if failure else 'ok':6} {test.name} ({time.monotonic() - begin:.1f} s, "
                      f"processor {self.meter.total_s() - used_s:.1f} s)")
                if failure:
                    print("".join(f"    {line}\n" for line in failure.splitlines()), end="")
                    if may_repeat and disturbed_s > DISTURBED_S and not NEVER_EXCUSED.search(failure):
                        print(f"    the machine itself was disturbed for {disturbed_s:.1f} s meanwhile: once more", flush=True)
                        self.first_attempts.record(test.module.__name__, f"FAILED {test.name}\n{failure}")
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

    def run_test(self, test: Test) -> str:
        """Runs one test; returns what a person needs to know about its failure, "" for none."""
        is_shared = getattr(test.module, "SHARED", False)
        stage = self.shared
        failure = ""
        try:
            with deadline(test.needs.deadline_s):
                if stage is None:
                    stage = Stage(getattr(test.module, "NEEDS", Needs()) if is_shared else test.needs, self.build)
                stage.play(test.function)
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

    def __init__(self, options: list[str], keep_going: bool, first_attempts: FirstAttempts) -> None:
        self.options = options
        self.first_attempts = first_attempts
        self.keep_going = keep_going
        self.passed = 0
        self.failed = 0
        self.is_busy = patience.is_busy()
        self.passed_files: list[str] = []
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
            said, repetitions = re.subn(f"^{SECOND_ATTEMPT}.*\n", "", said, flags=re.MULTILINE)
            if failed or repetitions:
                self.first_attempts.record(file.name, said)
            if failed and may_repeat and not NEVER_EXCUSED.search(said):
                self._to_repeat.append(file)
            else:
                self.passed += passed
                self.failed += failed
                if not failed:
                    self.passed_files.append(file.name)
            print(said, end="", flush=True)


def options_of(arguments: argparse.Namespace) -> list[str]:
    """What every run.py is told that does a part of this one's work."""
    options = ["--build", str(arguments.build), "--tier", ",".join(arguments.tiers), "--topic", ",".join(arguments.topics)]
    options += [f"--except={pattern}" for pattern in arguments.excepted]
    options += ["--only", arguments.only] if arguments.only else []
    options += ["--keep-going"] if arguments.keep_going else []
    options += ["--require-all"] if arguments.require_all else []
    return options


def file_of(tests: list[Test]) -> File:
    return File(tests[0].module.__name__, [test.name for test in tests], sum(test.needs.deadline_s for test in tests),
                any(test.is_alone for test in tests))


def run_jobs(arguments: argparse.Namespace, files: list[File], meter: Meter) -> tuple[int, int]:
    jobs = Jobs(options_of(arguments), arguments.keep_going, FirstAttempts(arguments.first_logs))
    files = sorted(files, key=lambda file: -file.deadlines_s)  # So that no long one is left to run at the end by itself.
    if jobs.is_busy:
        print("The machine is busy: running half as many files at a time.", flush=True)
    jobs.run([file for file in files if not file.alone], max(1, arguments.jobs // (2 if jobs.is_busy else 1)))
    jobs.run([file for file in files if file.alone], 1)
    slowest = sorted(jobs.took_s.items(), key=lambda item: -item[1])[:SLOWEST_SHOWN]
    print(f"Slowest files: {', '.join(f'{name} {seconds:.0f} s' for name, seconds in slowest)}")
    print(f"Processor time of all files: {meter.total_s():.0f} s{meter.caveat}")
    for name in jobs.passed_files:
        jobs.first_attempts.report(name)
    return jobs.passed, jobs.failed


def run_here(arguments: argparse.Namespace, plan: list[list[Test]], meter: Meter) -> tuple[int, int]:
    runner = Runner(arguments, meter)
    with patience.watch(BASE_DIR):
        for tests in plan:
            runner.run_module(tests)
            print(f"Processor time of {tests[0].module.__name__}: {meter.lap_s():.1f} s{meter.caveat}", flush=True)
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
    first_logs = ["--first-logs", str(arguments.first_logs)] if arguments.first_logs else []
    os.execv("/usr/bin/python3", ["python3", "-B", str(HERE / "run.py"), *options_of(arguments), *first_logs,
                                  "--jobs", str(arguments.jobs), *arguments.patterns])


def some_of(names: tuple[str, ...]) -> Callable[[str], list[str]]:
    """Parses an option's value that has some of these names, with commas between them."""
    def parse(text: str) -> list[str]:
        for name in text.split(","):
            if name not in names:
                raise argparse.ArgumentTypeError(f'"{name}" is not one of: {", ".join(names)}')
        return text.split(",")
    return parse


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="Runs the tests on real hosts.")
    parser.add_argument("--build", type=Path, metavar="DIR", help="where fleet was built")
    parser.add_argument("--release", metavar="NAME", help="run on this release of Debian, as trixie; fleet is built for "
                        "it, in build-NAME/ unless --build names another folder")
    parser.add_argument("--jobs", type=int, default=1, metavar="N", help="run N files at a time (1)")
    parser.add_argument("--keep-going", action="store_true", help="do not stop at the first failure")
    parser.add_argument("--tier", dest="tiers", type=some_of(TIERS), default=[tier for tier in TIERS if tier != "long"],
                        metavar="TIER,...", help=f"of {', '.join(TIERS)} (all but long)")
    parser.add_argument("--long", dest="tiers", action="store_const", const=TIERS, help="all tiers")
    parser.add_argument("--long-only", dest="tiers", action="store_const", const=["long"], help="the same as --tier=long")
    parser.add_argument("--topic", dest="topics", type=some_of(TOPICS), default=TOPICS, metavar="TOPIC,...",
                        help=f"of {', '.join(TOPICS)} (all)")
    parser.add_argument("--except", dest="excepted", action="append", default=[], metavar="PATTERN", help="skip these tests")
    parser.add_argument("--only", choices=("alone", "together"), help="only the files that need the machine for "
                        "themselves, or only the others")
    parser.add_argument("--require-all", action="store_true", help="a test fails if it lacks a package or a download, "
                        "instead of saying NOT RUN")
    parser.add_argument("--first-logs", type=lambda text: Path(text).absolute(), metavar="DIR",
                        help="if a file passes only on its second attempt, save the output of the first one here")
    parser.add_argument("--list", action="store_true", help="only list the tests")
    parser.add_argument("patterns", nargs="*", metavar="PATTERN", help='part of "file:function"')
    return parser.parse_args()


def main() -> int:
    meter = Meter()
    arguments = parse_arguments()
    exit_on_signals()
    arguments.build = (arguments.build or TOP / (f"build-{arguments.release}" if arguments.release else "")).absolute()
    if arguments.release and not arguments.list:
        run_on_release(arguments)

    paths = sorted(HERE.glob("test_*.py"))
    if arguments.patterns and all(re.match(r"test_\w+:", pattern) for pattern in arguments.patterns):
        paths = [path for path in paths if any(pattern.startswith(f"{path.stem}:") for pattern in arguments.patterns)]
    try:
        plan = [due for path in paths if (due := [test for test in tests_in(path) if is_due(test, arguments)])]
    except LabError as error:
        sys.exit(f"run.py: {error}")
    if arguments.list:
        print("".join(f"{test.name}\n" for tests in plan for test in tests), end="")
        return 0
    try:
        if arguments.jobs > 1:
            with tempfile.TemporaryDirectory(prefix="fleet-pycache.") as cache:  # Each host's boot starts Python.
                os.environ["PYTHONPYCACHEPREFIX"] = cache
                os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # Or each start would compile the standard library.
                passed, failed = run_jobs(arguments, [file_of(tests) for tests in plan], meter)
        else:
            passed, failed = run_here(arguments, plan, meter)
    except KeyboardInterrupt:
        print("interrupted", file=sys.stderr)
        return 130
    print(f"{passed} passed, {failed} failed")
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    sys.exit(main())
