"""Counts of partitions by condition, kept up to date with each change: pages and /metrics ask for them every second."""

from yakt.ids import Uuid
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import PartitionRow


class BrokerCounts(dict[int, int]):
    """Numbers by broker id, 0 where there is none. With a Counter, a change of an ISR takes 3 % longer."""

    __slots__ = ()

    def __missing__(self, broker_id: int) -> int:
        return 0


class PartitionCounts:
    """Counts over all partitions that have replicas; deleted partitions have none and do not count.

    `leaderless` and `under_replicated` hold such partitions by topic id and number. Topics and brokers for which
    there is nothing to count are absent.
    """

    __slots__ = (
        "existing",
        "leaderless",
        "led",
        "out_of_sync",
        "reassigning",
        "total_leaderless",
        "total_under_replicated",
        "under_replicated",
    )

    def __init__(self) -> None:
        self.existing = 0
        self.reassigning = 0
        self.total_leaderless = 0
        self.total_under_replicated = 0
        self.leaderless: dict[Uuid, dict[int, PartitionRow]] = {}
        self.under_replicated: dict[Uuid, dict[int, PartitionRow]] = {}
        self.led = BrokerCounts()
        """By broker, the partitions that it leads."""
        self.out_of_sync = BrokerCounts()
        """By broker, its replicas that are not in the ISR."""

    def add(self, row: PartitionRow) -> None:
        """Count a row that the table has now."""
        replicas = row.replicas
        if not replicas:
            return
        self.existing += 1
        if row.leader == NO_LEADER:
            self.leaderless.setdefault(row.topic_id, {})[row.partition] = row
            self.total_leaderless += 1
        else:
            self.led[row.leader] += 1
        if len(row.isr) < len(replicas):
            self.under_replicated.setdefault(row.topic_id, {})[row.partition] = row
            self.total_under_replicated += 1
            for broker_id in replicas:
                if broker_id not in row.isr:
                    self.out_of_sync[broker_id] += 1
        if row.adding or row.removing:
            self.reassigning += 1

    def subtract(self, row: PartitionRow) -> None:
        """Stop counting a row that was added before."""
        replicas = row.replicas
        if not replicas:
            return
        self.existing -= 1
        if row.leader == NO_LEADER:
            _discard(self.leaderless, row)
            self.total_leaderless -= 1
        else:
            _decrement(self.led, row.leader)
        if len(row.isr) < len(replicas):
            _discard(self.under_replicated, row)
            self.total_under_replicated -= 1
            for broker_id in replicas:
                if broker_id not in row.isr:
                    _decrement(self.out_of_sync, broker_id)
        if row.adding or row.removing:
            self.reassigning -= 1


def _discard(by_topic: dict[Uuid, dict[int, PartitionRow]], row: PartitionRow) -> None:
    rows = by_topic[row.topic_id]
    del rows[row.partition]
    if not rows:
        del by_topic[row.topic_id]


def _decrement(counts: BrokerCounts, broker_id: int) -> None:
    left = counts[broker_id] - 1
    if left:
        counts[broker_id] = left
    else:
        del counts[broker_id]
