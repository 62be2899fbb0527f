"""Runs one part, and keeps what has become of it.

Each attempt has a directory named NUMBER-PART-COMMIT, which git ignores. It has pytest's `log`, its `failures` if there
were any, and the `result.json` of a run that has ended. An attempt with neither of the last two was interrupted, and
does not count. A failure here counts even if the file of results lacks it, as after a `git checkout` of that file.
"""

import json
import os
import re
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

from tests.release import results_file
from tests.release.results import Result

DIRECTORY = Path(".tested")
LIMIT_S = 2 * 3600
"""Ends a part that hangs. A machine that is merely slow must not fail."""
_TEARDOWN_S = 120


def read_results():
    return [*results_file.read(Result), *_missing_failures()]


def keep_missing_failures():
    """Add the failures that only this checkout knows to the file of results, so that they stand in a clone too."""
    for result in _missing_failures():
        results_file.append(result)


def _missing_failures():
    kept = results_file.read(Result)
    results = filter(None, map(_result_of, _attempts()))
    return [result for result in results if not result.has_passed and result not in kept]


def _result_of(attempt):
    _, part, commit = attempt.name.split("-")
    if (attempt / "result.json").exists():
        return Result(**json.loads((attempt / "result.json").read_text()))
    if (attempt / "failures").exists():
        return Result(part, commit, False, 0, "interrupted after a failure")
    return None


def _attempts():
    return sorted(DIRECTORY.glob("[0-9]*-*-*"))


class Attempt:
    def __init__(self, part, commit):
        self.part = part
        self._commit = commit
        numbers = [int(attempt.name.partition("-")[0]) for attempt in _attempts()]
        self.directory = DIRECTORY / f"{max(numbers, default=0) + 1:04}-{part}-{commit}"
        self._failures = self.directory.absolute() / "failures"

    def run(self, lock):
        """pytest inherits the descriptor `lock`, because it keeps running if this process is killed."""
        self.directory.mkdir()
        began = time.monotonic()
        process = self._start(lock)
        try:
            has_passed = process.wait(LIMIT_S) == 0
            summary = self._closing_line()
        except subprocess.TimeoutExpired:
            _interrupt(process)
            has_passed = False
            summary = f"not finished after {LIMIT_S} s"
        except KeyboardInterrupt:
            had_failed = self._failures.exists()
            _interrupt(process)
            if not had_failed:  # The interruption itself makes tests fail.
                self._failures.unlink(missing_ok=True)
            raise

        has_run_tests = re.match(r"\d+ passed", summary) is not None
        return Result(self.part, self._commit, has_passed and has_run_tests, round(time.monotonic() - began), summary)

    def keep(self, result):
        unfinished = self.directory / "result.new"
        with unfinished.open("w") as file:
            print(json.dumps(result._asdict()), file=file, flush=True)
            os.fsync(file.fileno())
        unfinished.replace(self.directory / "result.json")
        results_file.append(result)

    def _start(self, lock):
        # The user's options could deselect tests. With CI=true, a commit always gets the same seeds.
        variables = os.environ | {"CI": "true", "PYTEST_ADDOPTS": ""}
        variables["PATH"] += os.pathsep + os.path.abspath(".venv/programs/bin")  # .ci/run installs programs there.
        options = ["-v", "--color=no", "-p", "tests.release.failure_file", f"--failure-file={self._failures}"]
        with (self.directory / "log").open("w") as log:
            return subprocess.Popen(
                [sys.executable, "-m", "pytest", *options, "--before-release", self.part],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=variables,
                pass_fds=[lock],
                start_new_session=True,  # Ctrl-C must reach this process before it makes a test fail.
            )

    def _closing_line(self):
        log = (self.directory / "log").read_text(errors="replace")
        lines = re.findall(r"^=+ (.*) in [\d.]+s\b.*=$", log, re.MULTILINE)
        return lines[-1] if lines else "pytest has ended without a result"


def _interrupt(process):
    """Let the tests stop their servers. A second Ctrl-C ends that wait."""
    with suppress(ProcessLookupError, subprocess.TimeoutExpired, KeyboardInterrupt):
        os.killpg(process.pid, signal.SIGINT)
        process.wait(_TEARDOWN_S)
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()
