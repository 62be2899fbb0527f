"""Counts of partitions by condition, kept up to date with each change: pages and /metrics ask for them every second."""

from collections.abc import Collection, Mapping

from yakt.ids import Uuid
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import PartitionRow


class BrokerCounts(dict[int, int]):
    """Numbers by broker id, 0 where there is none. With a Counter, a change of an ISR takes 3 % longer."""

    __slots__ = ()

    def __missing__(self, broker_id: int) -> int:
        return 0


class PartitionCounts:
    """Counts over all partitions that have replicas; deleted partitions have none, and count only in `deleted`.

    `leaderless`, `under_replicated`, `catching_up` and `deleted` hold partitions by topic id and number. Topics and
    brokers for which there is nothing to count are absent.

    `under_replicated` has every partition whose ISR is smaller than its replicas, since any of them can be below
    min.insync.replicas. Kafka does not call a partition under-replicated if only the replicas that a reassignment adds
    make the difference (KIP-352). These few are also in `catching_up`, and what users see is the rest:
    `total_under_replicated`, `count_under_replicated` and `numbers_under_replicated`.
    """

    __slots__ = (
        "being_added",
        "catching_up",
        "deleted",
        "existing",
        "leaderless",
        "led",
        "moving",
        "not_preferred",
        "out_of_sync",
        "reassigning",
        "total_deleted",
        "total_leaderless",
        "total_under_replicated",
        "under_replicated",
    )

    def __init__(self) -> None:
        self.existing = 0
        self.not_preferred = 0
        """Partitions that have a leader, which is not their first replica."""
        self.reassigning = 0
        self.total_deleted = 0
        self.total_leaderless = 0
        self.total_under_replicated = 0
        self.leaderless: dict[Uuid, dict[int, PartitionRow]] = {}
        self.under_replicated: dict[Uuid, dict[int, PartitionRow]] = {}
        self.catching_up: dict[Uuid, dict[int, PartitionRow]] = {}
        self.deleted: dict[Uuid, dict[int, PartitionRow]] = {}
        self.moving: dict[Uuid, dict[int, PartitionRow]] = {}
        """The partitions that `reassigning` counts."""
        self.led = BrokerCounts()
        """By broker, the partitions that it leads."""
        self.out_of_sync = BrokerCounts()
        """By broker, its replicas that are not in the ISR."""
        self.being_added = BrokerCounts()
        """By broker, those of `out_of_sync` that a reassignment is adding."""

    def count_under_replicated(self, topic_id: Uuid) -> int:
        """How many partitions of a topic are under-replicated by Kafka's rule."""
        return len(self.under_replicated.get(topic_id, ())) - len(self.catching_up.get(topic_id, ()))

    def numbers_under_replicated(self) -> Mapping[Uuid, Collection[int]]:
        """By topic, the numbers of the partitions that are under-replicated by Kafka's rule."""
        if not self.catching_up:
            return self.under_replicated
        found: dict[Uuid, Collection[int]] = dict(self.under_replicated)
        for topic_id, rows in self.catching_up.items():
            found[topic_id] = self.under_replicated[topic_id].keys() - rows.keys()
            if not found[topic_id]:
                del found[topic_id]
        return found

    def add(self, row: PartitionRow) -> None:
        """Count a row that the table has now."""
        replicas = row.replicas
        if not replicas:
            self.deleted.setdefault(row.topic_id, {})[row.partition] = row
            self.total_deleted += 1
            return
        self.existing += 1
        if row.leader == NO_LEADER:
            self.leaderless.setdefault(row.topic_id, {})[row.partition] = row
            self.total_leaderless += 1
        else:
            self.led[row.leader] += 1
            if row.leader != replicas[0]:
                self.not_preferred += 1
        if len(row.isr) < len(replicas):
            self._add_short_isr(row)
        if row.adding or row.removing:
            self.moving.setdefault(row.topic_id, {})[row.partition] = row
            self.reassigning += 1

    def subtract(self, row: PartitionRow) -> None:
        """Stop counting a row that was added before."""
        replicas = row.replicas
        if not replicas:
            _discard(self.deleted, row)
            self.total_deleted -= 1
            return
        self.existing -= 1
        if row.leader == NO_LEADER:
            _discard(self.leaderless, row)
            self.total_leaderless -= 1
        else:
            _decrement(self.led, row.leader)
            if row.leader != replicas[0]:
                self.not_preferred -= 1
        if len(row.isr) < len(replicas):
            self._subtract_short_isr(row)
        if row.adding or row.removing:
            _discard(self.moving, row)
            self.reassigning -= 1

    def change_isr(self, old: PartitionRow, row: PartitionRow) -> None:
        """`subtract` and `add` for a partition that keeps its live leader and its replicas, and is not being moved."""
        size = len(row.replicas)
        if len(old.isr) < size:
            self._subtract_short_isr(old)
        if len(row.isr) < size:
            self._add_short_isr(row)

    def _add_short_isr(self, row: PartitionRow) -> None:
        self.under_replicated.setdefault(row.topic_id, {})[row.partition] = row
        if row.adding and not row.is_under_replicated:
            self.catching_up.setdefault(row.topic_id, {})[row.partition] = row
        else:
            self.total_under_replicated += 1
        isr = row.isr
        for broker_id in row.replicas:
            if broker_id not in isr:
                self.out_of_sync[broker_id] += 1
                if broker_id in row.adding:
                    self.being_added[broker_id] += 1

    def _subtract_short_isr(self, row: PartitionRow) -> None:
        _discard(self.under_replicated, row)
        if row.adding and not row.is_under_replicated:
            _discard(self.catching_up, row)
        else:
            self.total_under_replicated -= 1
        isr = row.isr
        for broker_id in row.replicas:
            if broker_id not in isr:
                _decrement(self.out_of_sync, broker_id)
                if broker_id in row.adding:
                    _decrement(self.being_added, broker_id)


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
