"""Runs the model of replication. The exit status is 1 if a history fails.

examples:
  python -m tests.controller.model --histories 100000
  python -m tests.controller.model --exhaustive 3
  python -m tests.controller.model --single-faults
  python -m tests.controller.model --replay 'replicas=2: demote 12, stop 11, slow 11, start 11'
  python -m tests.controller.model --replay 'replicas=1 spare=1 inherits=1: slow 12, move 12, wait 8'
  python -m tests.controller.model --release 561dbd75    # 0.6.0 deposes a leader during a catch-up
"""

import argparse
import inspect
import itertools
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import nullcontext
from pathlib import Path

from tests.controller.model.broker import ALL_FAULTS
from tests.controller.model.bugs import BUGS, planted
from tests.controller.model.controller import TICK_S, YaktController
from tests.controller.model.history import ViolationError, parse_history
from tests.controller.model.kafka_rules import KafkaController
from tests.controller.model.losses import Loss
from tests.controller.model.search import judge, lost_on_kafka, random_history, short_histories, shorten
from tests.controller.model.single_faults import (
    FAULT_S,
    LAGS_S,
    SINGLE_FAULTS,
    costs_on,
    histories_with,
    recommended_setup,
    single_fault_history,
)
from tests.controller.model.world import World

ROOT = Path(__file__).parents[3]
SHOWN_MAX = 20


def main(arguments):
    parser = argparse.ArgumentParser(
        "python -m tests.controller.model", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    kind = parser.add_mutually_exclusive_group()
    kind.add_argument("--histories", type=int, default=2000, metavar="N", help="run N random histories (default: 2000)")
    kind.add_argument("--exhaustive", type=int, metavar="N", help="run all sequences of up to N large steps")
    kind.add_argument("--single-faults", action="store_true", help="compare each lasting fault with Kafka's rules")
    kind.add_argument("--replay", type=checked_history, metavar="HISTORY", help="trace it, also under Kafka's rules")
    parser.add_argument("--seed", type=int, default=0, help="the seed of the first random history (default: 0)")
    parser.add_argument("--moves", action="store_true", help="run only the random histories with reassignments")
    parser.add_argument("--bug", choices=BUGS, metavar="NAME", help="plant a deliberate bug: %(choices)s")
    parser.add_argument("--release", metavar="COMMIT", help="test the controller of this commit, from 561dbd75 on")
    options = parser.parse_args(arguments)
    if options.release:
        return run_on_release(options.release, arguments)
    with planted(options.bug) if options.bug else nullcontext():
        if options.replay:
            return replay(options.replay)
        if options.single_faults:
            return compare_single_faults()
        if options.exhaustive:
            return search(short_histories(options.exhaustive))
        histories = map(random_history, itertools.count(options.seed))
        wanted = (history for history in histories if history.setup.spare or not options.moves)
        return search(itertools.islice(wanted, options.histories))


def checked_history(text):
    """A history that somebody has typed."""
    history = parse_history(text)
    ids = history.setup.broker_ids
    if not 1 <= history.setup.replicas <= 3 or not 1 <= history.setup.min_isr <= len(ids) <= 6:
        raise argparse.ArgumentTypeError("give 1 to 3 replicas, at most 6 brokers, and a min_isr that these can reach")
    numbers = {"self": [None], "broker": ids, "seconds": range(3601), "value": range(1, len(ids) + 1)}
    numbers["replicas"] = ids
    allowed = dict.fromkeys(ALL_FAULTS, ids)
    for name, method in inspect.getmembers(World, inspect.isfunction):
        *_, parameter = inspect.signature(method).parameters
        if parameter in numbers and not name.startswith("_") and name != "leaders":
            allowed[name] = numbers[parameter]
    for step in history.steps:
        if step.name not in allowed:
            raise argparse.ArgumentTypeError(f"'{step}' is no step: choose from {', '.join(allowed)}")
        given = step.number if isinstance(step.number, tuple) else (step.number,)
        if any(number not in allowed[step.name] for number in given):
            first, last = allowed[step.name][0], allowed[step.name][-1]
            wanted = "no number" if first is None else f"a number from {first} to {last}"
            raise argparse.ArgumentTypeError(f"'{step}' takes {wanted}")
    return history


def run_on_release(commit, arguments):
    """Run this model in a directory that has the commit's package."""
    archive = subprocess.run(["git", "-C", ROOT, "archive", commit, "yakt"], stdout=subprocess.PIPE)
    if archive.returncode:
        return 2
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)
        Path(directory, "tests").symlink_to(ROOT / "tests")
        command = [sys.executable, "-B", "-m", __package__, *arguments, "--release="]
        return subprocess.run(command, cwd=directory).returncode


def replay(history):
    print(f"--replay '{history}'\nOn YAKt:")
    result = judge(history, print)
    for (loss, acks), count in result.losses.items():
        print(f"Lost {count} with acks={acks}: {loss.description}.")
    print(f"FAILED: {result.violation}." if result.violation else "No rule is broken.")
    print("Under Kafka's rules:")
    lost = lost_on_kafka(history, print)
    print(f"Kafka's rules lose {lost['1']} with acks=1, and {lost['all']} with acks=all.\n", flush=True)
    return 1 if result.violation else 0


def compare_single_faults():
    """Print the costs in the usual cluster, and judge each fault in all kinds of cluster."""
    print(f"One of 3 brokers has a fault for {FAULT_S} s, with min ISR 2 and eligible leader replicas.")
    print(f"Each partition is sent {FAULT_S // TICK_S} records. Each cell has YAKt / Kafka's rules.")
    for lag_s in LAGS_S:
        print(f"\nreplica.lag.time.max.ms={lag_s * 1000}")
        print_costs(recommended_setup(partitions=3, elr=1, lag_s=lag_s))

    histories = [history for fault in SINGLE_FAULTS for history in histories_with(fault)]
    failed = 0
    for history in histories:
        if violation := judge(history).violation:
            print(f"FAILED: {violation}: --replay '{history}'")
            failed += 1
    print(f"{len(histories)} single faults, {failed} failed, {time.process_time():.0f} CPU seconds")
    return 1 if failed else 0


def print_costs(setup):
    print(f"{'':34}{'records lost':>24}{'seconds without writes':>24}")
    print(f"{'':34}" + f"{'acks=all':>12}{'acks=1':>12}" * 2)
    for fault, description in SINGLE_FAULTS.items():
        history = single_fault_history(setup, fault, 11)
        try:
            on_yakt = costs_on(YaktController, history)
        except ViolationError as violation:
            print(f"{description:26}{violation}")
            continue
        on_kafka = costs_on(KafkaController, history)
        for partition, role in enumerate(("leader", "follower")):
            cells = (f"{ours} / {kafkas}" for ours, kafkas in zip(on_yakt[partition], on_kafka[partition], strict=True))
            print(f"{description:26}{role:8}" + "".join(f"{cell:>12}" for cell in cells))


def search(histories):
    """Judge all histories, and trace the first one that breaks each rule."""
    violations = Counter()
    losses = Counter()
    events = Counter()
    count = 0
    for count, history in enumerate(histories, 1):
        result = judge(history)
        losses.update(result.losses.keys())
        events.update(result.events)
        if violation := result.violation:
            if violation not in violations:
                print(f"History {count} fails. Shortened from {len(history.steps)} steps:")
                replay(shorten(history, lambda other, wanted=violation: other.violation == wanted))
            elif violations[violation] < SHOWN_MAX:
                print(f"History {count} fails likewise: --replay '{history}'", flush=True)
            violations[violation] += 1
        if count % 10_000 == 0:
            print(f"{count} histories so far, {violations.total()} failed", flush=True)
    print("Histories with a loss that the manual lists:")
    print(f"{'acks=1':>8}{'acks=all':>10}")
    for loss in Loss:
        print(f"{losses[loss, '1']:8}{losses[loss, 'all']:10}  {loss.description}")
    print("Covered:")
    for name, number in events.items():
        print(f"{number:8}  {name}")
    for violation, number in violations.items():
        print(f"FAILED in {number}: {violation}")
    print(f"{count} histories, {violations.total()} failed, {time.process_time():.0f} CPU seconds")
    return 1 if violations else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
