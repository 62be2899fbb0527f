"""Runs Apache Kafka's published integration tests with YAKt as their controller.

The exit status is 0 if all results are as listed, 1 if not, 2 if the tests cannot run, and 130 after Ctrl-C.
"""

import argparse
import itertools
import signal
import sys
import tempfile
from collections import Counter
from pathlib import Path

import trio

from tests.kafka.suite.catalog import find_methods
from tests.kafka.suite.jars import find_jars
from tests.kafka.suite.jvm import check_machine
from tests.kafka.suite.report import Report, judge_attempt, unexpected
from tests.kafka.suite.results import Results
from tests.kafka.suite.running import run_methods
from tests.kafka.suite.verdicts import KNOWN, load_known
from yakt.errors import ConfigError
from yakt.lab.dev.releases import DEFAULT

INTERRUPTED = 130


def parse_arguments():
    parser = argparse.ArgumentParser(prog="python -m tests.kafka.suite", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="CLASS[#METHOD]", help="the tests to run (default: all)")
    parser.add_argument("--release", default=DEFAULT, help="the release of Kafka (default: %(default)s)")
    parser.add_argument("--jobs", type=int, default=2, help="how many JVMs run at once (default: %(default)s)")
    parser.add_argument("--results", type=Path, metavar="DIR", help="store the results here, and resume from them")
    parser.add_argument("--again", action="store_true", help="also repeat the methods with unexpected results in DIR")
    parser.add_argument("--list", action="store_true", help="only print the names of the methods")

    arguments = parser.parse_args()
    if arguments.jobs < 1:
        parser.error(f"--jobs must be 1 or more, not {arguments.jobs}")
    if arguments.again and arguments.results is None:
        parser.error("--again needs --results with the directory of an earlier run")
    return arguments


async def run(arguments):
    check_machine()
    jars = find_jars(arguments.release)
    methods = await find_methods(jars, arguments.names)
    if arguments.list:
        print(*methods, sep="\n")
        return 0

    known = load_known(jars.release)
    if not known:
        print(f"{KNOWN} has no list for {jars.release}, so every test that does not pass counts as failed")
    directory = arguments.results or Path(tempfile.mkdtemp(prefix="yakt-suite-results-"))
    results = Results(directory / jars.release)

    def is_due(name):
        attempts = results.attempts[name]
        return not attempts or (arguments.again and unexpected(judge_attempt(attempts[-1], known)))

    due = {name: methods[name] for name in methods if is_due(name)}
    print(f"{len(due)} of {len(methods)} methods have to run. To resume later, use --results {directory}")
    is_complete = await run_until_interrupted(jars, due, results, known, arguments.jobs)

    report = Report(methods, results, known)
    (results.directory / "report.txt").write_text(report.in_full())
    print(f"{report.summary()}\n\nreport.txt and the logs of failed tests are in {results.directory}")
    if not is_complete:
        print(f"The run was interrupted. To resume it, repeat the command with --results {directory}")
        return INTERRUPTED
    return 0 if report.is_as_expected else 1


async def run_until_interrupted(jars, methods, results, known, jobs):
    """Print a line for each method. Returns whether all have run."""
    numbers = itertools.count(1)

    def show_progress(attempt):
        verdicts = Counter(test.verdict for test in judge_attempt(attempt, known))
        counts = "; ".join(f"{count} {verdict}" for verdict, count in verdicts.items())
        print(f"[{next(numbers)}/{len(methods)}] {attempt.method}: {counts}")

    async def run_all():
        await run_methods(jars, methods, results, jobs=jobs, on_attempt=show_progress)
        nursery.cancel_scope.cancel()

    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(run_all)
            await anext(signals)
            nursery.cancel_scope.cancel()
            return False
    return True


def main():
    sys.stdout.reconfigure(line_buffering=True)
    try:
        return trio.run(run, parse_arguments())
    except (ConfigError, OSError) as exc:
        print(exc, file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return INTERRUPTED


if __name__ == "__main__":
    sys.exit(main())
