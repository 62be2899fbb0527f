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
log = {{ snapshot_bytes = {never}, snapshot_interval_ms = 86400000 }}
quorum.fetch_timeout_ms = 2000
"""
KAFKA_SETTINGS = {
    "broker.session.timeout.ms": "86400000",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "metadata.log.max.record.bytes.between.snapshots": str(NEVER),
    "metadata.log.max.snapshot.interval.ms": "0",
}


def start_quorums(arguments, size, interval_s, stack):
    def directory():
        return Path(stack.enter_context(tempfile.TemporaryDirectory(dir=arguments.directory)))

    trees = {"YAKt": SOURCES}
    if arguments.before:
        trees["before"] = check_out(arguments.before, directory())
    more = YAKT_SETTINGS.format(interval_s=interval_s, never=NEVER)
    quorums = {name: yakt_quorum(tree, directory(), None, release="4.3", more=more) for name, tree in trees.items()}
    if not arguments.no_kafka:
        settings = KAFKA_SETTINGS | {"leader.imbalance.check.interval.seconds": str(interval_s)}
        heap = "3g" if size.partitions > 100_000 else "1g"
        quorums["Kafka"] = kafka_quorum(directory(), None, heap, more=settings, release_version=())
    return {name: Controllers(stack.enter_context(quorum), stack) for name, quorum in quorums.items()}


def warm_up(controllers, size, groups, seconds):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        share = report.compiler_share(steps.run_round(controllers, size, groups).results.values())
        print(f"Kafka's compiler threads use {share:.1%} of its CPU time", file=sys.stderr, flush=True)
        if share < WARM_SHARE:
            return


def measure(arguments, size, placement, groups):
    """By system, its rounds. Raises AssertionError if the systems disagree."""
    is_periodic = groups == [steps.PERIODIC]
    with ExitStack() as stack:
        systems = start_quorums(arguments, size, ELECTION_INTERVAL_S if is_periodic else DAY_S, stack)
        layouts = steps.random_layouts(size) if placement == "random" else None
        for controllers in systems.values():
            layouts = steps.set_up(controllers, size, layouts)
        if "Kafka" in systems:
            warm_up(systems["Kafka"], size, groups, arguments.warm_up)
        for name in systems.keys() - {"Kafka"}:
            steps.run_round(systems[name], size, groups)

        rounds = {name: [] for name in systems}
        for _ in range(arguments.rounds):
            for name, controllers in systems.items():
                rounds[name].append(steps.run_round(controllers, size, groups))
        report.check_agreement(
            {name: done[-1].outcomes | steps.whole_state(systems[name].image) for name, done in rounds.items()}
        )
        return {name: [one.results for one in done] for name, done in rounds.items()}


def main(words=None):
    all_groups = [*steps.GROUPS, steps.PERIODIC]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sizes", nargs="+", choices=SIZES, default=["small", "large"])
    parser.add_argument("--placements", nargs="+", choices=PLACEMENTS, default=PLACEMENTS)
    parser.add_argument("--steps", nargs="+", choices=all_groups, default=all_groups, help="groups of steps")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--warm-up", type=float, default=300, metavar="SECONDS", help="the longest warm-up of Kafka")
    parser.add_argument("--before", metavar="COMMIT", help="measure this commit too")
    parser.add_argument("--no-kafka", action="store_true")
    parser.add_argument("--directory", help="for the data; it should be on a real disk")
    arguments = parser.parse_args(words)

    asked = [group for group in arguments.steps if group != steps.PERIODIC]
    runs = [groups for groups in (asked, [steps.PERIODIC] * (steps.PERIODIC in arguments.steps)) if groups]
    for size in map(SIZES.get, arguments.sizes):
        for placement in arguments.placements:
            print(f"\n{size.brokers} brokers, {size.partitions:,} partitions, placement: {placement}\n", flush=True)
            for number, groups in enumerate(runs):
                lines = report.table(measure(arguments, size, placement, groups))
                print(*lines[2 if number else 0 :], sep="\n", flush=True)
            print("\nAll quorums have reached the same state.", flush=True)


if __name__ == "__main__":
    main()
