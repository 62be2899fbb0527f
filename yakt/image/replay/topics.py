"""Replays topics and their partitions."""

from collections.abc import Iterator

import msgspec

from yakt.errors import ReplayError
from yakt.ids import Uuid
from yakt.image.partition_table import HAS_ELR
from yakt.image.replay.function import Run
from yakt.image.row_records import ELR_PARTITION_PREFIX, PARTITION_PREFIX, hash_partition, hash_value
from yakt.image.state import State
from yakt.image.tables import Change
from yakt.metadata import records as r
from yakt.metadata.directories import MIGRATING
from yakt.metadata.rows import TOPIC_CONFIG, PartitionRow, TopicRow
from yakt.metadata.topic_names import metric_name

PREFIX_SIZE = len(PARTITION_PREFIX)


def topic(state: State, record: r.TopicRecord, offset: int, value: bytes | None) -> None:
    name = record.name
    if state.topics.get(name) is not None:
        raise ReplayError(f"topic {name} is created, but already exists")
    other = state.topic_names.get(record.topic_id)
    if other is not None:
        raise ReplayError(f"topic {name} is created with the id of topic {other}")
    hashed = None if value is None else hash_value(value)
    state.topics.put(name, TopicRow(name, record.topic_id, 0, 0, offset, offset), offset, hashed)
    state.filling_topic = (name, offset + 1)
    state.topic_names.put(record.topic_id, name, offset)
    in_metrics = metric_name(name)
    if "_" in in_metrics:
        alike = state.topics_by_metric_name.get(in_metrics) or ()
        state.topics_by_metric_name.put(in_metrics, (*alike, name), offset)


def remove_topic(state: State, record: r.RemoveTopicRecord, offset: int, value: bytes | None) -> None:
    row = state.topic_by_id(record.topic_id)
    if row is None:
        raise ReplayError("a topic is deleted, but does not exist")
    table = state.partitions.base
    state.partitions.apply(
        Change(offset, table, old.key, None, old, None, -hash_partition(None, old, None), True, True)
        for old in state.partitions_of(row)
    )
    if state.configs.get((TOPIC_CONFIG, row.name)) is not None:
        state.configs.put((TOPIC_CONFIG, row.name), None, offset, implied=True)
    in_metrics = metric_name(row.name)
    if alike := state.topics_by_metric_name.get(in_metrics):
        state.topics_by_metric_name.put(in_metrics, tuple(name for name in alike if name != row.name) or None, offset)
    state.topic_names.put(row.id, None, offset)
    state.topics.put(row.name, None, offset)


def partitions(state: State, run: Run) -> None:
    state.shared.trim()
    state.partitions.apply(_new_partitions(state, run))


def _new_partitions(state: State, run: Run) -> Iterator[Change]:
    """The changes that PartitionRecords make. A topic's row counts them once for each operation."""
    table, get, share = state.partitions.base, state.partitions.get, state.shared.setdefault
    topic: TopicRow | None = None
    count = replication = filling_offset = last_offset = 0
    record: r.PartitionRecord
    for record, offset, value in run:
        number, replicas, directories = record.partition_id, record.replicas, record.directories
        if topic is None or record.topic_id != topic.id or record.tags:
            if topic is not None:
                _count_partitions(state, topic, count, replication, last_offset, topic.offset)
            topic = state.topic_by_id(record.topic_id)
            if topic is None:
                raise ReplayError(f"partition {number} is created for a topic that does not exist")
            count, replication = topic.partitions, topic.replication
            filling_offset = state.filling_topic[1] if state.filling_topic[0] == topic.name else -1
        if number >= count or not number:  # Kafka writes them into snapshots in no particular order
            if number >= count:
                count = number + 1
            if not number:
                replication = len(replicas)
            if offset != filling_offset and offset != topic.offset:
                topic = _count_partitions(state, topic, count, replication, offset, offset)
            filling_offset = offset + 1
        elif number < 0:
            raise ReplayError(f"topic {topic.name} is given partition {number}")
        if len(directories) != len(replicas):
            if directories:
                raise ReplayError(_wrong_count(topic.name, number, len(directories), len(replicas)))
            directories, value = (MIGRATING,) * len(replicas), None
        replicas = share(replicas, replicas)
        isr, elr, last_known_elr = record.isr, record.eligible_leader_replicas, record.last_known_elr
        row = PartitionRow(
            topic.name,
            topic.id,
            number,
            replicas,
            replicas if isr == replicas else share(isr, isr),
            record.removing_replicas,
            record.adding_replicas,
            record.leader,
            record.leader_recovery_state,
            record.leader_epoch,
            record.partition_epoch,
            state.shared[directories],
            offset,
            share(elr, elr) if elr else (),
            share(last_known_elr, last_known_elr) if last_known_elr else (),
        )
        key, last_offset = (topic.id, number), offset
        if value is not None and value[:PREFIX_SIZE] == PARTITION_PREFIX:
            hashed = hash_value(value)
        elif value is not None and value[:PREFIX_SIZE] == ELR_PARTITION_PREFIX and elr is last_known_elr is None:
            hashed = hash_value(PARTITION_PREFIX + value[PREFIX_SIZE:])
        else:
            hashed = hash_partition(key, row, None)
        if (old := get(key)) is not None:
            hashed -= hash_partition(key, old, None)
        yield Change(offset, table, key, row, old, None, hashed)
    assert topic is not None
    state.filling_topic = (topic.name, filling_offset)
    _count_partitions(state, topic, count, replication, last_offset, topic.offset)


def change_partitions(state: State, run: Run) -> None:
    state.shared.trim()
    state.partitions.apply(_changed_partitions(state, run))


def _changed_partitions(state: State, run: Run) -> Iterator[Change]:
    table, get, share = state.partitions.base, state.partitions.get, state.shared.setdefault
    record: r.PartitionChangeRecord
    for record, offset, _ in run:
        key = (record.topic_id, record.partition_id)
        old = get(key)
        if old is None:
            name = state.topic_names.get(record.topic_id)
            which = f"topic {name}" if name is not None else "an unknown topic"
            raise ReplayError(f"partition {record.partition_id} of {which} is changed, but does not exist")
        replicas, directories, isr = old.replicas, old.directories, record.isr
        if record.replicas is not None or record.directories is not None:
            replicas, directories = _moved(old, record)
            replicas, directories = share(replicas, replicas), state.shared[directories]
        elr, last_known_elr = record.eligible_leader_replicas, record.last_known_elr
        # A record that names a leader begins a new leader epoch, even if the leader stays the same.
        is_leader_named = record.leader != r.NO_LEADER_CHANGE
        row = PartitionRow(
            old.topic,
            old.topic_id,
            old.partition,
            replicas,
            old.isr if isr is None else replicas if isr == replicas else share(isr, isr),
            old.removing if record.removing_replicas is None else record.removing_replicas,
            old.adding if record.adding_replicas is None else record.adding_replicas,
            record.leader if is_leader_named else old.leader,
            old.recovery if record.leader_recovery_state < 0 else record.leader_recovery_state,
            old.leader_epoch + 1 if is_leader_named else old.leader_epoch,
            old.partition_epoch + 1,
            directories,
            offset,
            old.elr if elr is None else share(elr, elr),
            old.last_known_elr if last_known_elr is None else share(last_known_elr, last_known_elr),
        )
        yield Change(
            offset, table, key, row, old, None, hash_partition(key, row, None) - hash_partition(key, old, None)
        )
        if not old.partition and len(replicas) != len(old.replicas):
            topic = state.topics.get(old.topic)
            assert topic is not None
            changed_offset = topic.offset if state.filling_topic == (topic.name, offset) else offset
            state.filling_topic = (topic.name, offset + 1)
            _count_partitions(state, topic, topic.partitions, len(replicas), offset, changed_offset)


def _moved(row: PartitionRow, record: r.PartitionChangeRecord) -> tuple[tuple[int, ...], tuple[Uuid, ...]]:
    """The replicas of a partition and their directories after a change."""
    replicas = row.replicas if record.replicas is None else record.replicas
    if record.directories is None:
        known = dict(zip(row.replicas, row.directories, strict=True))
        return replicas, tuple(known.get(broker_id, MIGRATING) for broker_id in replicas)
    if len(record.directories) != len(replicas):
        raise ReplayError(_wrong_count(row.topic, row.partition, len(record.directories), len(replicas)))
    return replicas, record.directories


def clear_elr(state: State, record: r.ClearElrRecord, offset: int, value: bytes | None) -> None:
    """Clear the eligible leader replicas of one topic's partitions, or of all. Each one that had some is changed."""
    name = record.topic_name
    if name and state.topics.get(name) is None:
        raise ReplayError(f"eligible leader replicas of topic {name} are cleared, but it does not exist")
    for row in state.partitions.having(HAS_ELR):
        if not name or row.topic == name:
            cleared = msgspec.structs.replace(
                row, partition_epoch=row.partition_epoch + 1, offset=offset, elr=(), last_known_elr=()
            )
            state.partitions.put(row.key, cleared, offset)


def _wrong_count(topic: str, number: int, directories: int, replicas: int) -> str:
    return f"partition {topic}:{number} has {replicas} replicas, but {directories} directories"


def _count_partitions(
    state: State, topic: TopicRow, count: int, replication: int, offset: int, changed_offset: int
) -> TopicRow:
    """Note in the topic's row how many partitions and replicas it has, and return the row.

    This change is implied by that of the partition at `offset`. All partitions that one operation adds to a topic
    change the topic's offset once, to that of the first: so a reader of changes hears of the topic before them.
    """
    if count == topic.partitions and replication == topic.replication:
        return topic
    row = TopicRow(topic.name, topic.id, count, replication, changed_offset, topic.created_offset)
    state.topics.put(topic.name, row, offset, implied=True, hashed=0)  # a TopicRecord has neither number
    return row
