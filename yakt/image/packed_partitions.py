"""A table of partitions in about a tenth of the memory, for the image of a past state that is held alongside the
current one.

Most partitions have their lists of replicas and directories in common with many others. Each such *shape* is stored
once, and a partition is four numbers in an array of its topic. A row is built when it is asked for, so replay is
slower.
"""

from array import array
from collections.abc import Callable, Iterable, Iterator, Mapping, MutableMapping
from itertools import compress, count
from typing import Any, cast

from yakt.ids import Uuid
from yakt.image.partition_counts import BrokerCounts
from yakt.image.partition_table import HAS_ELR, PartitionTable, conditions_of
from yakt.image.tables import Change, Journal
from yakt.metadata.rows import PartitionKey, PartitionRow

_WIDTH = 4
"""The numbers of a partition: its shape, or 0 if it does not exist; its leader epoch, partition epoch and offset."""


class _PackedRows(MutableMapping[PartitionKey, PartitionRow]):
    def __init__(self, name_of: Callable[[Uuid], str | None]) -> None:
        self.topics: dict[Uuid, array[int]] = {}
        self.shapes: dict[int, tuple[Any, ...]] = {}
        self.shape_numbers: dict[tuple[Any, ...], int] = {}
        self.name_of = name_of
        self._count = 0

    def get(self, key: PartitionKey, default: Any = None) -> Any:
        topic_id, partition = key
        numbers, at = self.topics.get(topic_id, ()), partition * _WIDTH
        if not 0 <= at < len(numbers) or not numbers[at]:
            return default
        shape, leader_epoch, partition_epoch, offset = numbers[at : at + _WIDTH]
        replicas, isr, removing, adding, leader, recovery, directories, elr, last_known_elr = self.shapes[shape]
        return PartitionRow(
            self.name_of(topic_id) or "", topic_id, partition, replicas, isr, removing, adding, leader, recovery,
            leader_epoch, partition_epoch, directories, offset, elr, last_known_elr,
        )  # fmt: skip

    def __getitem__(self, key: PartitionKey) -> PartitionRow:
        row: PartitionRow | None = self.get(key)
        if row is None:
            raise KeyError(key)
        return row

    def __setitem__(self, key: PartitionKey, row: PartitionRow) -> None:
        shape = (
            row.replicas, row.isr, row.removing, row.adding, row.leader, row.recovery, row.directories, row.elr,
            row.last_known_elr,
        )  # fmt: skip
        number = self.shape_numbers.get(shape)
        if number is None:
            number = self.shape_numbers[shape] = len(self.shapes) + 1
            self.shapes[number] = shape
        numbers, at = self.topics.get(key[0]), key[1] * _WIDTH
        if numbers is None:
            numbers = self.topics[key[0]] = array("q")
        if at >= len(numbers):
            numbers.frombytes(bytes((at + _WIDTH - len(numbers)) * numbers.itemsize))
        self._count += not numbers[at]
        numbers[at], numbers[at + 1], numbers[at + 2] = number, row.leader_epoch, row.partition_epoch
        numbers[at + 3] = row.offset

    def __delitem__(self, key: PartitionKey) -> None:
        numbers = self.topics[key[0]]
        numbers[key[1] * _WIDTH] = 0
        self._count -= 1
        while numbers and not numbers[-_WIDTH]:
            del numbers[-_WIDTH:]
        if not numbers:
            del self.topics[key[0]]

    def __iter__(self) -> Iterator[PartitionKey]:
        return self.keys_with(lambda _shape: True)

    def __len__(self) -> int:
        return self._count

    def keys_with(self, is_wanted: Callable[[tuple[Any, ...]], bool]) -> Iterator[PartitionKey]:
        """The keys of those partitions whose shape is wanted."""
        shapes = self.shapes
        for topic_id, numbers in self.topics.items():
            for partition, shape in enumerate(numbers[::_WIDTH]):
                if shape and is_wanted(shapes[shape]):
                    yield topic_id, partition


class PackedPartitions(PartitionTable):
    """A compact partition table. There is no index by broker, and the only indexed condition is HAS_ELR, which replay
    needs. `name_of` returns the name of a topic by its id.
    """

    __slots__ = ("_held", "_rows")

    def __init__(self, journal: Journal, name_of: Callable[[Uuid], str | None]) -> None:
        super().__init__(journal)
        self._rows = _PackedRows(name_of)
        self.items = cast(dict[PartitionKey, PartitionRow], self._rows)
        self.get = self._rows.get
        self._held = BrokerCounts()

    def contents(self) -> list[dict[Any, Any]]:
        rows, counts = self._rows, self.counts
        by_topic = [counts.under_replicated, counts.leaderless, counts.catching_up, counts.moving, counts.deleted]
        return [rows.topics, rows.shapes, rows.shape_numbers, *by_topic]

    def _indexed(self, changes: Iterable[Change], left: list[int]) -> Iterator[Change]:
        counts, held = self.counts, self._held
        for change in changes:
            yield change
            old, row = change.old, change.row
            had, has = (() if old is None else old.replicas), (() if row is None else row.replicas)
            if old is not None:
                counts.subtract(old)
            if row is not None:
                counts.add(row)
            if had != has:
                for broker_id in had:
                    held[broker_id] -= 1
                for broker_id in has:
                    held[broker_id] += 1
            if row is not None and (row.elr or row.last_known_elr) and has:
                self._by_condition[HAS_ELR][change.key] = None
            else:
                self._by_condition[HAS_ELR].pop(change.key, None)

    def keys_of(self, broker_id: int) -> list[PartitionKey]:
        return list(self._rows.keys_with(lambda shape: broker_id in shape[0]))

    def count_of(self, broker_id: int) -> int:
        return self._held[broker_id]

    def numbers_on(self, broker_id: int, *, as_leader: bool = False) -> Mapping[Uuid, Iterable[int]]:
        rows = self._rows
        shapes = {
            number
            for number, (replicas, _, _, _, leader, *_) in rows.shapes.items()
            if (broker_id == leader if as_leader else broker_id in replicas)
        }

        def numbers_in(topic_id: Uuid) -> Iterator[int]:
            yield from compress(count(), map(shapes.__contains__, rows.topics[topic_id][::_WIDTH]))

        return {topic_id: numbers_in(topic_id) for topic_id in rows.topics} if shapes else {}

    def keys_having(self, condition: int) -> dict[PartitionKey, None]:
        if condition == HAS_ELR:
            return self._by_condition[HAS_ELR]
        return {key: None for key, row in self._rows.items() if conditions_of(row) & condition}
