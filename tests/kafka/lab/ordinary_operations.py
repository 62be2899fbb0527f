"""Draws a history of ordinary operations, and checks what a cluster without settings promises meanwhile.

    python -m tests.kafka.lab.ordinary_operations --seed 1 2 3 --rounds 2

The nodes have short files, and three brokers have Kafka's defaults. The brokers start in a drawn order, while an
application already tries to create topics and to write. Each round then has every kind of operation once, in a drawn
order and with drawn arguments. Moves stay throttled while later operations run. In the end, one broker loses its disk.

The promise has three parts:

- After each operation, every partition acknowledges records without further help. The only excuse is that its topic
  has asked for fewer than three replicas, and that one of these is on a broker that the test has stopped.
- Every acknowledged record is read back, unless its topic has asked for one replica, and that was on the lost disk.
- Another disk could have been lost instead: a topic has three replicas unless it has asked for fewer, and min ISR is 2.

The seed fixes the draws, but not the nodes' placement of replicas or the timing, so two runs with one seed can differ.
"""

import argparse
import itertools
import math
import random
import shutil
import sys
import tempfile
import traceback
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack
from functools import cache, partial
from pathlib import Path

import attrs

from tests.kafka.lab.admin_and_producers import AdminAndProducers, AdminRefusedError, Partition, running_clients
from tests.kafka.lab.class_data import with_class_data
from tests.kafka.lab.cluster import WAIT_S, KafkaCluster
from tests.kafka.lab.moves import ThrottledMoves, is_moving, original_replicas
from tests.kafka.lab.releases import NEWEST
from tests.kafka.lab.short_files import ShortFiles
from tests.kafka.lab.tools import Tools, running_tools
from tests.support.polling import eventually
from tests.support.releases import SOURCES, check_out
from yakt.lab.dev import processes
from yakt.lab.dev.releases import Release, find_release
from yakt.metadata.kafka_releases import parse_release

BROKERS = (11, 12, 13)
MIN_ISR = "min.insync.replicas"
THREAD_POOLS = {"num.replica.fetchers": 1, "num.io.threads": 8, "num.network.threads": 3, "log.cleaner.threads": 1}
"""Kafka's default sizes."""
OTHER_CONFIGS = {
    "log.retention.ms": 365 * 86_400_000,
    "log.segment.bytes": 2 << 20,
    "message.max.bytes": 2 << 20,
    "max.connections": 10_000,
}
LEVELS = {**parse_release(NEWEST).levels, "kraft.version": 1}


@attrs.define
class Outcome:
    """What has happened in a history that kept the promise."""

    done: Counter[str] = attrs.Factory(Counter)
    """The number of operations of each kind that the cluster has carried out."""
    refused: Counter[str] = attrs.Factory(Counter)
    raised_features: list[str] = attrs.Factory(list)
    throttled_copies: int = 0
    """How often a partition has acknowledged records in the middle of a copy."""
    longest_waits_s: dict[str, float] = attrs.Factory(dict)
    """The longest time between two acknowledgements of a partition, by the kind of operation."""
    records: int = 0
    """The number of records that were read back."""

    def __str__(self) -> str:
        waits = ", ".join(f"{kind} {wait_s:.1f} s" for kind, wait_s in sorted(self.longest_waits_s.items()))
        return (
            f"{self.done.total()} operations, {self.throttled_copies} throttled copies, {self.records} records; "
            f"raised: {self.raised_features}; refused: {dict(self.refused)}; longest waits: {waits}"
        )


class History:
    """Carries out the operations, and prints each of them. A broken promise raises AssertionError."""

    def __init__(self, cluster: KafkaCluster, clients: AdminAndProducers, seed: int, restarted: Release) -> None:
        self.outcome = Outcome()
        self._cluster = cluster
        self._clients = clients
        self._moves = ThrottledMoves(cluster, clients)
        self._random = random.Random(seed)
        self._restarted_release = restarted
        self._restart_order = itertools.cycle(self._random.sample(BROKERS, 3))
        self._topic_numbers = itertools.count(1)
        self._asked_for_fewer: set[str] = set()
        self._pool_sizes: dict[tuple[str, str], int] = {}
        self._kind = "start"

    def run(self, rounds: int, *, has_crashes: bool, kinds: Collection[str] | None) -> None:
        operations: list[tuple[str, Callable[[], None]]] = [
            ("create", partial(self._create, "default")),
            ("add partitions", self._add_partitions),
            *(("move", partial(self._move, size)) for size in (1, 2, 3)),
            *(("grow", partial(self._grow, size)) for size in (1, 2)),
            ("shrink", self._shrink),
            ("replace", self._replace),
            ("cancel", self._cancel),
            ("finish", self._finish),
            *(("grow a pool", partial(self._grow_pool, is_for_all)) for is_for_all in (True, False)),
            ("halve a pool", self._halve_pool),
            ("change a config", self._change_config),
            ("raise the levels", self._raise_levels),
            ("restart a broker", partial(self._restart_broker, self._cluster.terminate)),
            ("restart a node", partial(self._restart_node, self._cluster.terminate)),
        ]
        if has_crashes:
            operations.append(("crash a broker", partial(self._restart_broker, self._cluster.kill)))
            operations.append(("crash a node", partial(self._restart_node, self._cluster.kill)))
        if kinds is not None:
            operations = [(kind, operation) for kind, operation in operations if kind in kinds]

        self._start()
        for _ in range(rounds):
            for kind, operation in self._random.sample(operations, len(operations)):
                self._carry_out(kind, operation)
        lost = self._lose_disk()
        self.outcome.records = self._clients.read_back(self._cluster.bootstrap, lost)
        self._check_replicas_and_min_isr(lost)

    def _carry_out(self, kind: str, operation: Callable[[], None]) -> None:
        self._kind = kind
        print(f"{kind}:", flush=True)
        try:
            operation()
            self.outcome.done[kind] += 1
        except AdminRefusedError as refusal:
            self._note_refusal(refusal)
        self._check_writes()

        # A throttle that outlived its move would slow down the broker's next restart.
        rows = self._moves.rows()
        for partition in [one for one in self._moves.throttled if not is_moving(rows[one])]:
            self._moves.lift_throttle(partition)

    def _ask(self, *words: object) -> None:
        print(" ", *words, flush=True)
        self._clients.ask(*words)

    def _note_refusal(self, refusal: AdminRefusedError) -> None:
        print("  refused:", refusal, flush=True)
        self.outcome.refused[self._kind] += 1

    def _check_writes(self, excused: Collection[Partition] = ()) -> None:
        wait_s = self._clients.wait_for_writes(excused)
        print(f"  the longest wait was {wait_s:.1f} s", flush=True)
        waits_s = self.outcome.longest_waits_s
        waits_s[self._kind] = max(wait_s, waits_s.get(self._kind, 0.0))

    # --- The start

    def _start(self) -> None:
        """The first broker is alone for a while, as in a StatefulSet."""
        creations = {"early": (2, "default"), "single": (3, 1)}
        for topic, (partitions, factor) in creations.items():
            self._ask("keep-creating", topic, partitions, factor)
        self._clients.write("automatic", 1)
        self._asked_for_fewer.add("single")
        if parse_release(self._cluster.releases[0].version) < parse_release("4.3"):
            self._asked_for_fewer.add("automatic")  # Such a broker asks for its own default, which is one replica.

        first, second, third = self._random.sample(BROKERS, 3)
        for group in self._random.choice(([[first], [second], [third]], [[first], [second, third]])):
            print("  start", *group, flush=True)
            self._cluster.start(*group)
            self._clients.wait_until_created("single")
            self._clients.write("single", 3)

        self._clients.wait_until_created("early")
        self._clients.write("early", 2)
        self.outcome.refused["start"] = self._clients.refused_creations.total()

        # A broker that was still fenced when a topic was created joins its ISR later.
        self._clients.wait_for_writes(limit_s=WAIT_S)
        self._wait_until_in_sync()

    # --- Topics

    def _create(self, factor: int | str) -> str:
        topic = f"topic{next(self._topic_numbers)}"
        partitions = self._random.randint(1, 2)
        self._ask("create", topic, partitions, factor)
        if factor in (1, 2):
            self._asked_for_fewer.add(topic)
        self._begin_writing(topic, partitions)
        return topic

    def _add_partitions(self) -> None:
        counts = Counter(partition.topic for partition in self._clients.partitions)
        topic = self._random.choice(sorted(counts))
        self._ask("add-partitions", topic, counts[topic] + 1)
        self._begin_writing(topic, counts[topic] + 1)

    def _begin_writing(self, topic: str, partitions: int) -> None:
        """A producer would make a broker that does not know the topic yet ask for its creation."""
        self._cluster.wait_at_brokers(
            lambda metadata: any(one.name == topic and len(one.partitions) == partitions for one in metadata.topics)
        )
        self._clients.write(topic, partitions)

    # --- Reassignments

    def _move(self, size: int) -> Partition:
        """Three replicas can only change their order."""
        partition = self._resting_partition(size)
        replicas = self._moves.rows()[partition]["replicas"]
        if size == len(BROKERS):
            targets = [target for target in itertools.permutations(BROKERS) if list(target) != list(replicas)]
        else:
            targets = [target for target in itertools.permutations(BROKERS, size) if set(target) != set(replicas)]
        self._reassign(partition, self._random.choice(targets))
        return partition

    def _grow(self, size: int) -> None:
        partition = self._resting_partition(size)
        replicas = self._moves.rows()[partition]["replicas"]
        others = [broker_id for broker_id in BROKERS if broker_id not in replicas]
        added = self._random.sample(others, self._random.randint(1, len(others)))
        self._reassign(partition, [*replicas, *added])

    def _shrink(self) -> None:
        """The topics from the start stay as they are, so that some topic always has the whole promise."""
        partition = self._resting_partition(3, sparing=("early", "automatic"))
        self._reassign(partition, self._random.sample(BROKERS, self._random.randint(1, 2)))

    def _replace(self) -> None:
        partition = self._moving_partition()
        self._reassign(partition, self._random.sample(BROKERS, self._random.randint(1, 3)))

    def _cancel(self) -> None:
        partition = self._moving_partition()
        print("  cancel", partition, flush=True)
        self._moves.cancel(partition)

    def _finish(self) -> None:
        partition = self._moving_partition()
        print("  finish", partition, flush=True)
        self._moves.finish(partition)

    def _reassign(self, partition: Partition, replicas: Sequence[int]) -> None:
        print("  reassign", partition, "from", self._moves.rows()[partition]["replicas"], "to", replicas, flush=True)
        self._moves.begin(partition, replicas)
        if len(replicas) < len(BROKERS):
            self._asked_for_fewer.add(partition.topic)

        self._check_writes()
        self.outcome.throttled_copies += self._moves.is_copying(partition)

    def _resting_partition(self, size: int, sparing: Collection[str] = ()) -> Partition:
        """Draw a partition with so many replicas and no reassignment. If there is none, a topic is created."""
        # A move must not excuse a topic that has got fewer replicas without asking for that.
        topics = {one.topic for one in self._clients.partitions} if size == len(BROKERS) else self._asked_for_fewer
        candidates = [
            partition
            for partition, row in sorted(self._moves.rows().items())
            if partition.topic in topics.difference(sparing) and len(row["replicas"]) == size and not is_moving(row)
        ]
        return self._draw(candidates) or Partition(self._create(size), 0)

    def _moving_partition(self) -> Partition:
        """Draw a partition that is being reassigned. If there is none, a move begins."""
        drawn = self._draw([partition for partition, row in sorted(self._moves.rows().items()) if is_moving(row)])
        return drawn or self._move(self._random.randint(1, 2))

    def _draw(self, candidates: Sequence[Partition]) -> Partition | None:
        """Takes one random number however many candidates there are, so that later draws do not depend on them."""
        share = self._random.random()
        return candidates[int(share * len(candidates))] if candidates else None

    # --- Configs and levels

    def _grow_pool(self, is_for_all: bool) -> None:
        """A broker accepts at most twice its present size, so an operator doubles a pool several times."""
        entity = "broker/" if is_for_all else f"broker/{self._random.choice(BROKERS)}"
        key = self._random.choice(list(THREAD_POOLS))
        for _ in range(2):
            self._resize_pool(entity, key, 2 * self._pool_size(entity, key))

    def _halve_pool(self) -> None:
        """Halve a pool twice, which takes it out of a restarted broker's reach unless the nodes refuse that."""
        entity = self._draw_broker_entity()
        key = self._random.choice(list(THREAD_POOLS))
        for _ in range(2):
            self._resize_pool(entity, key, math.ceil(self._pool_size(entity, key) / 2))

    def _pool_size(self, entity: str, key: str) -> int:
        size_for_all = self._pool_sizes.get(("broker/", key), THREAD_POOLS[key])
        return self._pool_sizes.get((entity, key), size_for_all)

    def _resize_pool(self, entity: str, key: str, size: int) -> None:
        self._ask("set-config", entity, key, size)
        self._pool_sizes[entity, key] = size

        # Until a broker has applied the size, it compares the next one with the old size.
        for broker in (f"broker/{broker_id}" for broker_id in BROKERS):
            self._wait_until_applied(broker, key, self._pool_size(broker, key))

    def _wait_until_applied(self, entity: str, key: str, value: int) -> None:
        def applied() -> str:
            return f"{entity} has {key}={self._clients.ask('describe-config', entity, key)}"

        eventually(applied, lambda said: said.endswith(f"={value}"))

    def _change_config(self) -> None:
        """Set a config, and delete a pool's size if one is stored."""
        key = self._random.choice(list(OTHER_CONFIGS))
        self._ask("set-config", self._draw_broker_entity(), key, OTHER_CONFIGS[key])
        if self._random.random() < 0.5 and self._pool_sizes:
            entity, key = next(iter(self._pool_sizes))
            self._ask("delete-config", entity, key)
            del self._pool_sizes[entity, key]

    def _draw_broker_entity(self) -> str:
        broker_id = self._random.choice(BROKERS)
        return self._random.choice(("broker/", f"broker/{broker_id}"))

    def _raise_levels(self) -> None:
        """Ask for each level of the newest Kafka. The other features depend on metadata.version, so that is first."""
        levels = {row.pairs["name"]: row.pairs["level"] for row in self._cluster.ask("FEATURE LIST").rows}
        others = self._random.sample(sorted(LEVELS.keys() - {"metadata.version"}), len(LEVELS) - 1)
        for feature in ("metadata.version", *others):
            if (levels.get(feature) or 0) < LEVELS[feature]:
                try:
                    self._ask("raise-level", feature, LEVELS[feature])
                    self.outcome.raised_features.append(feature)
                except AdminRefusedError as refusal:
                    self._note_refusal(refusal)

    # --- Restarts and the lost disk

    def _restart_node(self, stop: Callable[[int], object]) -> None:
        node_id = self._cluster.leader()
        print("  the active controller is", node_id, flush=True)
        stop(node_id)
        self._cluster.start(node_id)
        eventually(lambda: self._cluster.ask("HEALTH").pairs["tolerates"] == 1)

    def _restart_broker(self, stop: Callable[[int], object]) -> None:
        broker_id = next(self._restart_order)
        print("  broker", broker_id, flush=True)
        excused = self._depending_on(broker_id)
        stop(broker_id)

        # A container restarts at once. Otherwise, the writes must go on while the broker is away.
        if self._random.random() < 0.5:
            self._check_writes(excused)
        self._cluster.broker(broker_id).release = self._restarted_release
        self._cluster.start(broker_id)
        self._wait_until_in_sync()
        self._check_writes(excused)
        self._check_min_isr_of(broker_id)

    def _lose_disk(self) -> set[Partition]:
        """Kill a broker, and start it at once with an empty disk. Returns the partitions that had no other replica."""
        self._kind = "lose a disk"
        broker_id = self._random.choice(BROKERS)
        print(f"lose a disk:\n  broker {broker_id}", flush=True)
        excused = self._depending_on(broker_id)
        rows = self._moves.rows()
        lost = {partition for partition in excused if original_replicas(rows[partition]) == [broker_id]}

        self._cluster.kill(broker_id)
        shutil.rmtree(self._cluster.broker(broker_id).data[0])
        self._cluster.start(broker_id)
        self._check_writes(excused)

        for partition in sorted(self._moves.throttled.keys() - lost):
            self._moves.lift_throttle(partition)
        self._cluster.wait("PARTITION LIST", lambda rows: not any(map(is_moving, _without(lost, rows))))
        self._wait_until_in_sync(lost)
        self._check_writes(excused)
        self._check_writes(lost)
        return lost

    def _depending_on(self, broker_id: int) -> set[Partition]:
        """The partitions that cannot take writes without this broker, because their topics have asked for that."""
        return {
            partition
            for partition, row in self._moves.rows().items()
            if partition.topic in self._asked_for_fewer
            if len(original_replicas(row)) < len(BROKERS) and broker_id in original_replicas(row)
        }

    def _wait_until_in_sync(self, lost: Collection[Partition] = ()) -> None:
        def is_in_sync(row) -> bool:
            return row["leader"] in row["isr"] and set(original_replicas(row)) <= set(row["isr"])

        self._cluster.wait("PARTITION LIST", lambda rows: all(map(is_in_sync, _without(lost, rows))))

    def _check_min_isr_of(self, broker_id: int) -> None:
        applied = self._clients.ask("describe-config", f"broker/{broker_id}", MIN_ISR)
        assert applied == "2", f"broker {broker_id} has min ISR {applied}"

    def _check_replicas_and_min_isr(self, lost: Collection[Partition]) -> None:
        rows = self._moves.rows()
        for partition, row in rows.items():
            is_as_asked = len(row["replicas"]) == len(BROKERS) or partition.topic in self._asked_for_fewer
            assert is_as_asked, f"{partition} has only the replicas {row['replicas']}"

        for broker_id in BROKERS:
            self._check_min_isr_of(broker_id)

        # A move whose only source was on the lost disk cannot end, so its topic may keep a lower min ISR.
        still_moving = {partition.topic for partition in lost if is_moving(rows[partition])}
        for topic in sorted({partition.topic for partition in self._clients.partitions} - still_moving):
            self._wait_until_applied(f"topic/{topic}", MIN_ISR, 2)


def _without(lost: Collection[Partition], rows):
    return [row for row in rows if Partition(row["topic"], row["partition"]) not in lost]


def run_history(
    directory: Path,
    tools: Callable[[str], Tools],
    *,
    seed: int,
    rounds: int,
    version: str,
    restarted_version: str | None = None,
    has_crashes: bool = False,
    kinds: Collection[str] | None = None,
    sources: Path = SOURCES,
) -> Outcome:
    """Run one history on a new cluster. With `restarted_version`, a restart also upgrades the broker.

    `kinds` limits the operations. A test that looks for one fault of an earlier release needs that, because the timing
    and the placement of replicas decide which of its faults a whole history meets first.
    """
    with ShortFiles(sources).running([version] * 3, directory, tools) as cluster:
        try:
            with running_clients(cluster, directory) as clients:
                history = History(cluster, clients, seed, tools(restarted_version or version).release)
                history.run(rounds, has_crashes=has_crashes, kinds=kinds)
        finally:
            processes.kill_all(cluster.processes.brokers.values())
    return history.outcome


def main(words: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--seed", type=int, nargs="+", default=[random.randrange(10**6)], help="one run for each seed")
    parser.add_argument("--rounds", type=int, default=2, help="how often each kind of operation is drawn (default: 2)")
    parser.add_argument("--brokers", default=NEWEST, metavar="VERSION", help=f"(default: {NEWEST})")
    parser.add_argument("--upgrade-to", metavar="VERSION", help="the release of Kafka with which a broker restarts")
    parser.add_argument("--commit", help="the commit that the nodes run (default: the working tree)")
    options = parser.parse_args(words)

    failures = 0
    with ExitStack() as stack:

        @cache
        def tools(version: str) -> Tools:
            return stack.enter_context(running_tools(with_class_data(find_release(version, print))))

        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        sources = check_out(options.commit, scratch) if options.commit else SOURCES
        for seed in options.seed:
            directory = Path(tempfile.mkdtemp(prefix=f"yakt-seed-{seed}-"))
            try:
                outcome = run_history(
                    directory, tools, seed=seed, rounds=options.rounds, version=options.brokers,
                    restarted_version=options.upgrade_to, has_crashes=True, sources=sources,
                )  # fmt: skip
            except AssertionError as failure:
                traceback.print_exc()
                print(f"seed {seed}: FAILED: {failure}; the logs are in {directory}", flush=True)
                failures += 1
            else:
                print(f"seed {seed}: {outcome}", flush=True)
                shutil.rmtree(directory)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
