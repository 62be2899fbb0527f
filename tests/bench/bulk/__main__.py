"""Times the requests that change thousands of things, on three nodes of YAKt and three warm controllers of Kafka.

All quorums get the same brokers, topics and requests, at the feature levels of Kafka 4.3, and take turns. Requests are
encoded before the clock starts. A step ends when its responses have come and its records are committed. The run fails
unless each step has changed the same things in all quorums, and they end in the same state.
"""

import argparse
import sys
import tempfile
import time
from contextlib import ExitStack
from itertools import product
from pathlib import Path

from tests.bench.bulk import report, steps
from tests.bench.bulk.controllers import Controllers
from tests.bench.quorums import kafka_quorum, yakt_quorum
from tests.kafka.lab.compiler import WARM_SHARE
from tests.support.releases import SOURCES, check_out

SIZES = {
    "tiny": steps.Size(brokers=6, partitions=600, scale=0.02),
    "small": steps.Size(brokers=12, partitions=60_000),
    "large": steps.Size(brokers=200, partitions=600_000),
}
PLACEMENTS = ("controller", "random")
NEVER = 2**40
"""No snapshot is written during a run: each would fall into another step."""
DAY_S = 86_400
ELECTION_INTERVAL_S = 2
YAKT_SETTINGS = """
controller.broker_session_timeout_ms = 86400000
controller.leader_rebalance_interval_ms = {interval_s}000
access = {{ allow_without_acl = true, super_users = ["User:ANONYMOUS"] }}
log = {{ snapshot_bytes = {never}, snapshot_interval_ms = 86400000, retention_bytes = {never} }}
quorum.fetch_timeout_ms = 2000
"""
KAFKA_SETTINGS = {
    "broker.session.timeout.ms": "86400000",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "metadata.log.max.record.bytes.between.snapshots": str(NEVER),
    "metadata.log.max.snapshot.interval.ms": "0",
}


def new_directory(arguments, stack):
    return Path(stack.enter_context(tempfile.TemporaryDirectory(dir=arguments.directory)))


def start_yakt(arguments, interval_s, stack):
    """By name, the quorums of YAKt."""
    trees = {"YAKt": SOURCES}
    if arguments.before:
        trees["before"] = check_out(arguments.before, new_directory(arguments, stack))
    more = YAKT_SETTINGS.format(interval_s=interval_s, never=NEVER)
    quorums = {
        name: stack.enter_context(yakt_quorum(tree, new_directory(arguments, stack), None, release="4.3", more=more))
        for name, tree in trees.items()
    }
    return {name: Controllers(quorum, stack) for name, quorum in quorums.items()}


def start_kafka(arguments, interval_s, stack):
    """Kafka's quorum serves all sizes and placements, so that it has to warm up only once."""
    settings = KAFKA_SETTINGS | {"leader.imbalance.check.interval.seconds": str(interval_s)}
    heap = "3g" if "large" in arguments.sizes else "1g"
    quorum = kafka_quorum(new_directory(arguments, stack), None, heap, more=settings, release_version=())
    return Controllers(stack.enter_context(quorum), stack)


def warm_up(kafka, groups, seconds):
    size = SIZES["small"]
    steps.set_up(kafka, size, steps.random_layouts(size))
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        share = report.compiler_share(steps.run_round(kafka, size, groups).results.values())
        print(f"Kafka's compiler threads use {share:.1%} of its CPU time", file=sys.stderr, flush=True)
        if share < WARM_SHARE:
            break
    steps.tear_down(kafka)


def measure(systems, size, placement, groups, round_count):
    """By system, its rounds. Raises AssertionError if the systems disagree."""
    layouts = steps.random_layouts(size) if placement == "random" else None
    for controllers in systems.values():
        layouts = steps.set_up(controllers, size, layouts)

    # The first round is not counted. It shows whether each step changes the same things everywhere.
    first = {name: steps.run_round(controllers, size, groups, compares=True) for name, controllers in systems.items()}
    report.check_agreement({name: done.outcomes for name, done in first.items()})

    # A machine's speed can change within seconds, so the systems take turns after each group of steps.
    rounds = {name: [{} for _ in range(round_count)] for name in systems}
    for number, group, name in product(range(round_count), groups, systems):
        rounds[name][number] |= steps.run_round(systems[name], size, [group]).results
    report.check_agreement({name: steps.whole_state(controllers.image) for name, controllers in systems.items()})
    return rounds


def print_tables(arguments, groups):
    interval_s = ELECTION_INTERVAL_S if groups == [steps.PERIODIC] else DAY_S
    with ExitStack() as kafka_stack:
        kafka = {} if arguments.no_kafka else {"Kafka": start_kafka(arguments, interval_s, kafka_stack)}
        if kafka and arguments.warm_up:
            warm_up(kafka["Kafka"], groups, arguments.warm_up)

        for size, placement in product(map(SIZES.get, arguments.sizes), arguments.placements):
            with ExitStack() as stack:
                systems = start_yakt(arguments, interval_s, stack) | kafka
                rounds = measure(systems, size, placement, groups, arguments.rounds)
            print(f"\n{size.brokers} brokers, {size.partitions:,} partitions, placement: {placement}\n")
            print(*report.table(rounds), "", "All quorums have reached the same state.", sep="\n", flush=True)
            if kafka:
                steps.tear_down(kafka["Kafka"])


def main(words=None):
    all_groups = [*steps.GROUPS, steps.PERIODIC]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sizes", nargs="+", choices=SIZES, default=["small", "large"])
    parser.add_argument("--placements", nargs="+", choices=PLACEMENTS, default=PLACEMENTS)
    parser.add_argument("--steps", nargs="+", choices=all_groups, default=all_groups, help="groups of steps")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--warm-up", type=float, default=600, metavar="SECONDS", help="the longest warm-up of Kafka")
    parser.add_argument("--before", metavar="COMMIT", help="measure this commit too")
    parser.add_argument("--no-kafka", action="store_true")
    parser.add_argument("--directory", help="for the data; it should be on a real disk")
    arguments = parser.parse_args(words)

    asked = [group for group in arguments.steps if group != steps.PERIODIC]
    if asked:
        print_tables(arguments, asked)
    if steps.PERIODIC in arguments.steps:
        print_tables(arguments, [steps.PERIODIC])


if __name__ == "__main__":
    main()
