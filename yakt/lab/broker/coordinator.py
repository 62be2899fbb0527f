"""All groups with their committed offsets, and the broker that coordinates each. Pure.

A group belongs to a partition of `__consumer_offsets`, whose leader is its coordinator. The groups are kept here and
not in that topic, so they survive whatever happens to brokers. While a group has no coordinator that runs, its time
stands still.
"""

import struct
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from math import inf
from typing import NamedTuple

import attrs

from yakt.ids import Uuid
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.consumer_group import ConsumerGroup, Topic
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.group import Group
from yakt.metadata.rows import PartitionKey

OFFSETS_TOPIC = "__consumer_offsets"
TRANSACTIONS_TOPIC = "__transaction_state"
INTERNAL_TOPICS = (OFFSETS_TOPIC, TRANSACTIONS_TOPIC)
MEMORY = 64 * 1024 * 1024
"""The bytes that groups, members and offsets may take together."""
GROUP_OVERHEAD, OFFSET_OVERHEAD = 1000, 250
"""Roughly the bytes that each takes besides its texts."""


class Committed(NamedTuple):
    """A committed offset. The defaults stand for none."""

    offset: int = -1
    leader_epoch: int = -1
    metadata: str = ""


@attrs.define(eq=False)
class StoredGroup:
    """A group and its offsets. `hash` chooses its partition of `__consumer_offsets`."""

    id: str
    hash: int
    group: Group | ConsumerGroup = attrs.Factory(Group)
    offsets: dict[PartitionKey, Committed] = attrs.Factory(dict)
    pending: dict[int, dict[PartitionKey, tuple[int, Committed]]] = attrs.Factory(dict)
    """By producer id: the offsets in its transaction, each with the number of the write that has brought it."""
    _written: dict[PartitionKey, int] = attrs.Factory(dict)
    """The number of the write that set each of `offsets`. The later of two writes wins, whichever commits first."""
    _writes: int = 0
    _offsets_size: int = 0

    @property
    def size(self) -> int:
        """Roughly the bytes that it takes."""
        pending = sum(_size_of(one) for offsets in self.pending.values() for _, one in offsets.values())
        return GROUP_OVERHEAD + len(self.id) + self.group.size + self._offsets_size + pending

    def commit(self, key: PartitionKey, committed: Committed, producer_id: int | None = None) -> None:
        """Store the offset of a partition. That of a producer is pending until its transaction ends."""
        self._writes += 1
        if producer_id is None:
            self._store(key, self._writes, committed)
        else:
            self.pending.setdefault(producer_id, {})[key] = self._writes, committed

    def end_transaction(self, producer_id: int, *, is_commit: bool) -> None:
        """Store the pending offsets of a producer, or drop them."""
        for key, (number, committed) in self.pending.pop(producer_id, {}).items():
            if is_commit and number > self._written.get(key, 0):
                self._store(key, number, committed)

    def is_pending(self, key: PartitionKey) -> bool:
        """Whether a transaction may yet change the offset of this partition."""
        return any(key in offsets for offsets in self.pending.values())

    def forget(self, key: PartitionKey) -> None:
        """Remove the offsets of a partition, also pending ones."""
        for offsets in self.pending.values():
            offsets.pop(key, None)
        if key in self.offsets:
            self._offsets_size -= _size_of(self.offsets.pop(key))
            del self._written[key]

    def _store(self, key: PartitionKey, number: int, committed: Committed) -> None:
        self._offsets_size += _size_of(committed) - (_size_of(self.offsets[key]) if key in self.offsets else 0)
        self.offsets[key], self._written[key] = committed, number


def _size_of(committed: Committed) -> int:
    return OFFSET_OVERHEAD + len(committed.metadata)


def hash_of(group_id: str) -> int:
    """The magnitude of Java's `String.hashCode`, so that an id has the same partition as in Kafka."""
    code = 0
    for (unit,) in struct.iter_unpack(">H", group_id.encode("utf-16-be")):
        code = (31 * code + unit) % 2**32
    return min(code, 2**32 - code) % 2**31


class Coordinators:
    """The group coordinators of all brokers."""

    def __init__(self, memory: int = MEMORY) -> None:
        self.groups: dict[str, StoredGroup] = {}
        self.topics: dict[Uuid, Topic] = {}
        self.deadline = inf
        """When to call `expire`. It may be earlier than necessary."""
        self.used = 0
        self._memory = memory
        self._brokers: Sequence[int | None] = ()

    @property
    def is_full(self) -> bool:
        """Whether no more members and offsets may be added."""
        return self.used >= self._memory

    def place(self, now: float, brokers: Sequence[int | None]) -> None:
        """Take the leader of each partition of `__consumer_offsets`; None for one that has no leader that runs."""
        if brokers != self._brokers:
            before = {stored: self.broker_of(stored.hash) for stored in self.groups.values()}
            self._brokers = brokers
            for stored, broker_id in before.items():
                if self.broker_of(stored.hash) != broker_id:
                    stored.group.change_coordinator(now)
            self.deadline = now

    def broker_of(self, group_hash: int) -> int | None:
        """The coordinator of a group, if one runs."""
        return self._brokers[group_hash % len(self._brokers)] if self._brokers else None

    def find(self, broker_id: int, group_id: str) -> StoredGroup | None:
        """The group, if it exists. Raises RequestError if this broker is not its coordinator."""
        stored = self.groups.get(group_id)
        if self.broker_of(hash_of(group_id) if stored is None else stored.hash) != broker_id:
            raise RequestError(ErrorCode.NOT_COORDINATOR)
        return stored

    @contextmanager
    def changing(self, group_id: str) -> Iterator[StoredGroup]:
        """A group, to change it. A new one is kept only if the change raises no exception."""
        stored = self.groups.get(group_id)
        size = 0 if stored is None else stored.size
        stored = stored or StoredGroup(group_id, hash_of(group_id))
        yield stored
        self.groups[group_id] = stored
        self.used += stored.size - size
        self.deadline = min(self.deadline, stored.group.deadline)

    def delete(self, stored: StoredGroup) -> None:
        """Remove a group with its offsets. Raises RequestError if it has members."""
        if stored.group.members:
            raise RequestError(ErrorCode.NON_EMPTY_GROUP)
        self.used -= self.groups.pop(stored.id).size

    def end_transaction(self, number: int, producer_id: int, *, is_commit: bool) -> None:
        """A marker has become final in this partition of `__consumer_offsets`."""
        for stored in self.groups.values():
            if producer_id in stored.pending and stored.hash % len(self._brokers) == number:
                with self.changing(stored.id):
                    stored.end_transaction(producer_id, is_commit=is_commit)

    def take_topics(self, topics: Mapping[Uuid, Topic | None]) -> None:
        """Take topics that may have changed. None stands for one that was deleted, whose offsets go too."""
        changed = {topic_id for topic_id, topic in topics.items() if self.topics.get(topic_id) != topic}
        for topic_id in changed:
            if (topic := topics[topic_id]) is None:
                del self.topics[topic_id]
            else:
                self.topics[topic_id] = topic
        deleted = changed - self.topics.keys()
        for group_id in self.groups if changed else ():
            with self.changing(group_id) as stored:
                for key in set(stored.offsets).union(*stored.pending.values()) if deleted else ():
                    if key[0] in deleted:
                        stored.forget(key)
                if isinstance(stored.group, ConsumerGroup):
                    stored.group.take_topics(changed)

    def expire(self, now: float) -> None:
        """Remove the members whose time is over."""
        self.deadline = inf
        for stored in self.groups.values():
            if self.broker_of(stored.hash) is not None:
                if stored.group.deadline <= now:
                    with self.changing(stored.id):
                        stored.group.expire(now)
                self.deadline = min(self.deadline, stored.group.deadline)
