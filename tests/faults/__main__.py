"""Test three controllers and four real brokers under overlapping faults.

This needs Linux, root, a JDK, a C compiler, iproute2 and nftables. It creates its own network namespaces, and changes
no network outside them. tests/faults/README.md describes the faults and the checks.

The exit status is 0 if all runs pass, 1 after a violation, and 2 if a run could not take place.
"""

import argparse
import compileall
import random
import shutil
import signal
import sys
import tempfile
from pathlib import Path

import msgspec
import pytest

from tests.bench.crashes.cluster import say
from tests.bench.degraded.network import missing_requirement, run_isolated
from tests.faults.history import TOPIC, History, Options
from tests.faults.picture import draw
from tests.faults.report import format_comparison, format_report, violations
from tests.faults.run import HISTORY_FILE, run
from tests.faults.schedule import ONLY_YAKT, Step, parse_steps, random_steps
from tests.kafka.lab.class_data import with_class_data
from tests.kafka.lab.releases import NEWEST
from tests.support.polling import eventually
from tests.support.releases import check_out
from yakt.errors import YaktError
from yakt.lab.dev.releases import TRIED, find_release

MINUTES_MAX = 120
"""The whole history is kept in memory. For more, give several seeds."""
PICTURE_FILE = "picture.svg"
SCHEDULE_FILE = "schedule.txt"


class CannotRunError(Exception):
    pass


def parse_arguments(words: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tests.faults", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--seed", type=int, nargs="+", help="one run for each seed (default: a random one)")
    source.add_argument(
        "--schedule", type=Path, metavar="FILE", help=f"play these steps, as in a run's {SCHEDULE_FILE}"
    )
    parser.add_argument("--minutes", type=float, default=5, help="the time of faults for each seed (default: 5)")
    parser.add_argument("--dry-run", action="store_true", help="only print the steps")
    parser.add_argument("--brokers", choices=TRIED, default=NEWEST, help=f"their release (default: {NEWEST})")
    parser.add_argument("--secure", action="store_true", help="use TLS and logins everywhere")
    parser.add_argument("--dropped", action="store_true", help="let YAKt also demote on the sign `dropped`")
    parser.add_argument("--unclean", action="store_true", help="allow unclean elections, which lose records")
    parser.add_argument(
        "--commit", help="run the nodes from this commit, 561dbd75 or later (default: the working tree)"
    )
    controllers = parser.add_mutually_exclusive_group()
    controllers.add_argument("--kafka", action="store_true", help="use Kafka's controllers, without YAKt's operations")
    controllers.add_argument(
        "--compare", action="store_true", help="run YAKt, and then Kafka, whose violations do not set the exit status"
    )
    parser.add_argument("--data", type=Path, default=Path("/var/tmp"), help="where to create each run's directory")
    parser.add_argument("--keep", action="store_true", help="keep the logs and the data also of a run that passes")
    arguments = parser.parse_args(words)
    if not 0.5 <= arguments.minutes <= MINUTES_MAX:
        parser.error(f"--minutes is {arguments.minutes:g}: give 0.5 to {MINUTES_MAX}, and several seeds for more")
    return arguments


def choose_schedules(arguments: argparse.Namespace) -> dict[str, list[Step]]:
    if arguments.schedule:
        try:
            schedules = {arguments.schedule.name: parse_steps(arguments.schedule.read_text("utf-8-sig"))}
        except ValueError as error:
            raise CannotRunError(f"{arguments.schedule}: {error}") from None
    else:
        seeds = arguments.seed or [random.randrange(1_000_000)]
        schedules = {f"seed {seed}": random_steps(seed, arguments.minutes * 60) for seed in seeds}
    left_out = ONLY_YAKT if arguments.kafka or arguments.compare else ()
    if any(all(step.kind in left_out for step in steps) for steps in schedules.values()):
        raise CannotRunError("the schedule has only operations that Kafka's controllers lack: add a fault")
    return {name: [step for step in steps if step.kind not in left_out] for name, steps in schedules.items()}


def format_schedule(title: str, steps: list[Step]) -> str:
    return "".join(f"{line}\n" for line in (f"# {title}", *steps))


def run_once(name: str, steps: list[Step], options: Options, arguments: argparse.Namespace) -> History:
    """Print the report of one run, and keep its picture, schedule and history."""
    controllers = f"Kafka {NEWEST}" if options.kafka else f"YAKt {options.commit or ''}".strip()
    flags = "".join(f", --{flag}" for flag in ("secure", "dropped", "unclean", "compare") if getattr(options, flag))
    title = f"{name}, controllers of {controllers}, brokers of {options.brokers}{flags}"
    directory = Path(tempfile.mkdtemp(prefix="yakt-faults-", dir=arguments.data)).resolve()
    try:
        (directory / SCHEDULE_FILE).write_text(format_schedule(title, steps))
        if options.commit:
            compileall.compile_dir(check_out(options.commit, directory), quiet=1)
        say(f"Starting {title}, in {directory}")
        has_finished = run_isolated(run, directory, options, steps)
    except BaseException:
        # The kernel is killing the servers, which can still create a file meanwhile.
        eventually(lambda: shutil.rmtree(directory), lambda _: True, ignoring=OSError)
        raise
    if not has_finished:
        raise CannotRunError(f"{title}: the run broke off, and has no verdict; the logs are in {directory}")
    history = msgspec.json.decode((directory / HISTORY_FILE).read_bytes(), type=History)
    (directory / PICTURE_FILE).write_text(draw(title, history))
    print(f"{format_report(title, history)}\n  picture: {directory / PICTURE_FILE}", flush=True)
    if not arguments.keep and not violations(history):
        for path in directory.iterdir():
            if path.is_dir():
                shutil.rmtree(path)
            elif path.name not in (PICTURE_FILE, SCHEDULE_FILE, HISTORY_FILE):
                path.unlink()
    return history


def run_all(schedules: dict[str, list[Step]], arguments: argparse.Namespace) -> int:
    if problem := missing_requirement():
        raise CannotRunError(problem)
    for version in {NEWEST, arguments.brokers}:
        with_class_data(find_release(version, say))  # Nothing can be downloaded from within the namespaces.
    options = msgspec.convert(vars(arguments), Options)
    pairs = {}
    status = 0
    for name, steps in schedules.items():
        history = run_once(name, steps, options, arguments)
        status |= bool(violations(history))
        if options.compare:
            on_kafka = run_once(name, steps, msgspec.structs.replace(options, kafka=True), arguments)
            if history.metadata.features != on_kafka.metadata.features:
                raise CannotRunError(f"the features differ: {history.metadata.features}, {on_kafka.metadata.features}")
            if TOPIC not in history.records or TOPIC not in on_kafka.records:
                raise CannotRunError(f"{name}: {TOPIC} could not be read back, so the losses cannot be compared")
            pairs[name] = (history, on_kafka)
    if pairs:
        print(format_comparison(pairs))
    return status


def main(words: list[str] | None = None) -> int:
    arguments = parse_arguments(words)
    try:
        schedules = choose_schedules(arguments)
        if not arguments.dry_run:
            return run_all(schedules, arguments)
    except (CannotRunError, OSError, YaktError, pytest.skip.Exception) as error:
        say(error)
        return 2
    except KeyboardInterrupt:
        say("Interrupted. The servers, the networks and the files of the unfinished run are gone.")
        return 128 + signal.SIGINT
    print(*(format_schedule(*schedule) for schedule in schedules.items()), sep="", end="")
    return 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.exit(main())
