"""Measures the replication that uses up our throttle although we have not listed it. `stalls` explains why it does."""

import math
from collections import Counter
from collections.abc import Collection

import trio

from yakt.ops.brokers.admin import Admin, Failure
from yakt.ops.reassign.executor.states import Observation
from yakt.ops.reassign.model import Entry, PartitionName, name_of, new_brokers

INTERVAL_S = 15.0
"""The listed topics may be large, so they are measured less often than the moves."""


class OtherTraffic:
    """The bytes per second that each broker has `sent` and `received` for replicas that others have throttled."""

    def __init__(self) -> None:
        self.lists: dict[str, tuple[set[str], set[str]]] = {}
        """By topic, the entries of the leader list and of the follower list that are not ours."""
        self.sent: Counter[int] = Counter()
        self.received: Counter[int] = Counter()
        self._sizes: dict[tuple[int, PartitionName], int] = {}
        self._rates: dict[tuple[int, PartitionName], int] = {}
        self._measured_at = -math.inf

    async def measure(self, admin: Admin, moves: Collection[Entry], seen: Observation) -> None:
        """If it is due, measure how fast the listed replicas grow on the brokers of these moves."""
        if not (self.lists and moves) or trio.current_time() - self._measured_at < INTERVAL_S:
            return
        brokers = {broker for entry in moves for broker in (seen.partition(entry).leader, *new_brokers(entry))}
        moving, topics = set(map(name_of, moves)), (await admin.metadata(self.lists.keys())).topics
        wanted: dict[int, set[PartitionName]] = {}
        for topic in self.lists.keys() & topics.keys():
            for number, partition in topics[topic].partitions.items():
                for broker in brokers.intersection(partition.isr, seen.metadata.brokers):
                    listed = self.lists[topic][broker != partition.leader]
                    if (topic, number) not in moving and listed & {"*", f"{number}:{broker}"}:
                        wanted.setdefault(broker, set()).add((topic, number))
        sizes = {
            (broker, name): one.sizes[name]
            for broker, directories in (await admin.describe_log_dirs(wanted)).items()
            if not isinstance(directories, Failure)
            for one in directories
            for name in wanted[broker].intersection(one.sizes)
        }
        self._update_rates(sizes, trio.current_time())
        self.sent, self.received = Counter(), Counter()
        for (broker, (topic, number)), rate in self._rates.items():
            partition = topics[topic].partitions[number]
            if broker == partition.leader:
                self.sent[broker] += rate * (len(partition.isr) - 1)
            else:
                self.received[broker] += rate

    def _update_rates(self, sizes: dict[tuple[int, PartitionName], int], now: float) -> None:
        """A log that retention has just shortened keeps its earlier rate."""
        growths = {key: size - self._sizes.get(key, size) for key, size in sizes.items()}
        self._rates = {
            key: round(growth / (now - self._measured_at)) if growth >= 0 else self._rates[key]
            for key, growth in growths.items()
        }
        self._sizes, self._measured_at = sizes, now
