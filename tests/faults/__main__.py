"""Test three controllers and four real brokers under overlapping faults.

This needs Linux, root, a JDK, a C compiler, iproute2 and nftables. It creates its own network namespaces, and changes
no network outside them. tests/faults/README.md describes the faults and the checks.

The exit status is 1 after a violation, otherwise 2 if a run or its comparison could not take place, and otherwise 0.
The verdict BROKER BUG is no violation.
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
from tests.bench.distance import links
from tests.faults.comparison import find_pairs, format_comparison
from tests.faults.history import History, Options
from tests.faults.picture import draw
from tests.faults.report import Verdict, format_report, verdict
from tests.faults.run import HISTORY_FILE, run
from tests.faults.schedule import ONLY_YAKT, SITE_FAULTS, Step, parse_steps, random_steps
from tests.kafka.lab.class_data import with_class_data
from tests.kafka.lab.releases import NEWEST
from tests.support.polling import eventually
from tests.support.releases import check_out
from yakt.errors import YaktError
from yakt.lab.dev.releases import TRIED, find_release

MINUTES_MAX = 120
"""The whole history is kept in memory. For more, give several seeds."""
ROUND_TRIP_MAX_MS = 1000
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
    source.add_argument(
        "--report", type=Path, nargs="+", metavar="DIR", help="run nothing, but judge and compare the runs kept there"
    )
    parser.add_argument("--minutes", type=float, default=5, help="the time of faults for each seed (default: 5)")
    parser.add_argument("--dry-run", action="store_true", help="only print the steps")
    parser.add_argument("--brokers", choices=TRIED, default=NEWEST, help=f"their release (default: {NEWEST})")
    parser.add_argument("--secure", action="store_true", help="use TLS and logins everywhere")
    parser.add_argument("--dropped", action="store_true", help="let YAKt also demote on the sign `dropped`")
    parser.add_argument("--unclean", action="store_true", help="allow unclean elections, which lose records")
    parser.add_argument(
        "--static-quorum", action="store_true", help="use kraft.version 0, as --kafka, --compare and --commit always do"
    )
    parser.add_argument(
        "--commit", help="run the nodes from this commit, 561dbd75 or later (default: the working tree)"
    )
    parser.add_argument(
        "--round-trip-ms", type=float, metavar="MS", help="use three sites this far apart, and also lose whole sites"
    )
    parser.add_argument(
        "--jitter-ms",
        type=float,
        default=0,
        metavar="MS",
        help="make each round trip up to this much shorter or longer",
    )
    parser.add_argument(
        "--elect", action="store_true", help="elect the preferred leaders at the end, instead of checking their return"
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
    round_trip_ms = arguments.round_trip_ms or 0
    if not 0 <= round_trip_ms <= ROUND_TRIP_MAX_MS:
        parser.error(f"--round-trip-ms is {round_trip_ms:g}: give 0 to {ROUND_TRIP_MAX_MS}")
    if not 0 <= arguments.jitter_ms <= round_trip_ms:
        parser.error(f"--jitter-ms is {arguments.jitter_ms:g}: give 0 or more, and a --round-trip-ms at least as long")
    return arguments


def choose_schedules(arguments: argparse.Namespace) -> dict[str, list[Step]]:
    has_sites = arguments.round_trip_ms is not None
    if arguments.schedule:
        try:
            schedules = {arguments.schedule.name: parse_steps(arguments.schedule.read_text("utf-8-sig"))}
        except ValueError as error:
            raise CannotRunError(f"{arguments.schedule}: {error}") from None
    else:
        seeds = arguments.seed or [random.randrange(1_000_000)]
        schedules = {f"seed {seed}": random_steps(seed, arguments.minutes * 60, has_sites) for seed in seeds}
    if not has_sites and any(step.kind in SITE_FAULTS for steps in schedules.values() for step in steps):
        raise CannotRunError("the schedule loses a site, but the cluster has no sites: add --round-trip-ms")
    left_out = ONLY_YAKT if arguments.kafka or arguments.compare else ()
    if any(all(step.kind in left_out for step in steps) for steps in schedules.values()):
        raise CannotRunError("the schedule has only operations that Kafka's controllers lack: add a fault")
    return {name: [step for step in steps if step.kind not in left_out] for name, steps in schedules.items()}


def format_schedule(title: str, steps: list[Step]) -> str:
    return "".join(f"{line}\n" for line in (f"# {title}", *steps))


def title_of(history: History) -> str:
    options = history.options
    controllers = f"Kafka {NEWEST}" if options.kafka else f"YAKt {options.commit or ''}".strip()
    switches = ("secure", "dropped", "unclean", "static_quorum", "elect", "compare")
    flags = [f"--{switch.replace('_', '-')}" for switch in switches if getattr(options, switch)]
    if options.has_sites:
        flags.append(f"--round-trip-ms {options.round_trip_ms:g} --jitter-ms {options.jitter_ms:g}")
    return ", ".join([history.name, f"controllers of {controllers}", f"brokers of {options.brokers}", *flags])


def read_history(directory: Path) -> History:
    path = directory / HISTORY_FILE
    try:
        return msgspec.json.decode(path.read_bytes(), type=History)
    except FileNotFoundError:
        raise CannotRunError(f"the run in {directory} has not finished") from None
    except msgspec.DecodeError as error:
        raise CannotRunError(f"{path} is not the history of a run: {error}") from None


def run_once(name: str, steps: list[Step], options: Options, arguments: argparse.Namespace) -> History:
    """Print the report of one run, and keep its picture, schedule and history."""
    plan = History(options, name, steps)
    title = title_of(plan)
    directory = Path(tempfile.mkdtemp(prefix="yakt-faults-", dir=arguments.data)).resolve()
    try:
        (directory / SCHEDULE_FILE).write_text(format_schedule(title, steps))
        if options.commit:
            compileall.compile_dir(check_out(options.commit, directory), quiet=1)
        say(f"Starting {title}, in {directory}")
        has_finished = run_isolated(run, directory, plan)
    except BaseException:
        # The kernel is killing the servers, which can still create a file meanwhile.
        eventually(lambda: shutil.rmtree(directory), lambda _: True, ignoring=OSError)
        raise
    if not has_finished:
        raise CannotRunError(f"{title}: the run broke off; the logs are in {directory}")
    history = read_history(directory)
    (directory / PICTURE_FILE).write_text(draw(title, history))
    print(f"{format_report(title, history)}\n  picture: {directory / PICTURE_FILE}", flush=True)
    if not arguments.keep and verdict(history) is Verdict.PASSED:
        for path in directory.iterdir():
            if path.is_dir():
                shutil.rmtree(path)
            elif path.name not in (PICTURE_FILE, SCHEDULE_FILE, HISTORY_FILE):
                path.unlink()
    return history


def prepare_machine(options: Options) -> None:
    problem = links.missing_requirement() if options.has_sites else missing_requirement()
    if problem:
        raise CannotRunError(problem)
    for version in {NEWEST, options.brokers}:
        with_class_data(find_release(version, say))  # Nothing can be downloaded from within the namespaces.


def run_all(schedules: dict[str, list[Step]], arguments: argparse.Namespace) -> int:
    options = msgspec.convert(vars(arguments), Options)
    prepare_machine(options)

    histories = []
    broken = []
    for name, steps in schedules.items():
        try:
            histories.append(run_once(name, steps, options, arguments))
            if options.compare:
                histories.append(run_once(name, steps, msgspec.structs.replace(options, kafka=True), arguments))
        except CannotRunError as error:
            say(error)
            broken.append(str(error))
    return conclude(histories, broken)


def report_kept(places: list[Path]) -> int:
    """Judge earlier runs again. Each place is the directory of a run, or the --data of several."""
    directories = set()
    for place in places:
        schedules = [*place.glob(SCHEDULE_FILE), *place.glob(f"*/{SCHEDULE_FILE}")]
        if not schedules:
            raise CannotRunError(f"there is no run in {place}: give the directory of a run, or its parent")
        directories |= {path.parent.resolve() for path in schedules}

    histories = []
    broken = []
    for directory in sorted(directories):
        try:
            histories.append(read_history(directory))
        except CannotRunError as error:
            broken.append(str(error))
    for history in sorted(histories, key=lambda history: history.start):
        print(format_report(title_of(history), history))
    return conclude(histories, broken)


def conclude(histories: list[History], broken: list[str]) -> int:
    """Print the comparison and whatever is missing from the results. Returns the exit status."""
    pairs, left_out = find_pairs(histories)
    if pairs:
        print(format_comparison(pairs))
    for reason in broken:
        print(f"NO VERDICT: {reason}")
    for reason in left_out:
        print(f"NOT COMPARED: {reason}")

    judged = [history for history in histories if not (history.options.compare and history.options.kafka)]
    if Verdict.FAILED in map(verdict, judged):
        return 1
    return 2 if broken or left_out else 0


def main(words: list[str] | None = None) -> int:
    arguments = parse_arguments(words)
    try:
        if arguments.report:
            return report_kept(arguments.report)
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
