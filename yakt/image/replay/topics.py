"""Replays topics and their partitions."""

from collections.abc import Sequence

import msgspec

from yakt.errors import ReplayError
from yakt.image.partition_table import HAS_ELR
from yakt.image.row_records import ELR_PARTITION_PREFIX, PARTITION_PREFIX, hash_value
from yakt.image.state import State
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
    state.topics_by_metric_name.put(in_metrics, (*(state.topics_by_metric_name.get(in_metrics) or ()), name), offset)


def remove_topic(state: State, record: r.RemoveTopicRecord, offset: int, value: bytes | None) -> None:
    row = state.topic_by_id(record.topic_id)
    if row is None:
        raise ReplayError("a topic is deleted, but does not exist")
    for number in range(row.partitions):
        state.partitions.put((row.id, number), None, offset, implied=True)
    if state.configs.get((TOPIC_CONFIG, row.name)) is not None:
        state.configs.put((TOPIC_CONFIG, row.name), None, offset, implied=True)
    in_metrics = metric_name(row.name)
    left = tuple(name for name in state.topics_by_metric_name.get(in_metrics) or () if name != row.name)
    state.topics_by_metric_name.put(in_metrics, left or None, offset)
    state.topic_names.put(row.id, None, offset)
    state.topics.put(row.name, None, offset)


def partitions(
    state: State, records: Sequence[r.Record], values: Sequence[bytes | None], start: int, offset: int, step: int = 1
) -> int:
    """Replay the PartitionRecord at place `start`, and those that follow it for the same topic in the same operation.
    Returns the place after the last one.

    `values` are those of `records`, or empty. The first record has `offset`, and each further one `step` more.
    """
    first = records[start]
    assert type(first) is r.PartitionRecord
    topic = state.topic_by_id(first.topic_id)
    if topic is None:
        raise ReplayError(f"partition {first.partition_id} is created for a topic that does not exist")
    count, replication = topic.partitions, topic.replication
    filling_offset = state.filling_topic[1] if state.filling_topic[0] == topic.name else -1
    end = start
    for place in range(start, len(records)):
        record = records[place]
        if type(record) is not r.PartitionRecord or record.topic_id != topic.id or (record.tags and place > start):
            break
        number = record.partition_id
        if number >= count or not number:  # Kafka writes them into snapshots in no particular order
            if number >= count:
                count = number + 1
            if not number:
                replication = len(record.replicas)
            if offset != filling_offset:
                topic = _count_partitions(state, topic, count, replication, offset, offset)
            filling_offset = offset + step
        _put_partition(state, topic, record, offset, values[place] if values and not record.tags else None)
        end += 1
        offset += step
    state.filling_topic = (topic.name, filling_offset)
    _count_partitions(state, topic, count, replication, offset - step, topic.offset)
    return end


def _put_partition(state: State, topic: TopicRow, record: r.PartitionRecord, offset: int, value: bytes | None) -> None:
    number, directories, shared = record.partition_id, record.directories, state.shared_brokers
    if number < 0:
        raise ReplayError(f"topic {topic.name} is given partition {number}")
    replicas = shared[record.replicas]
    if len(directories) != len(replicas):
        if directories:
            raise ReplayError(_wrong_count(topic.name, number, len(directories), len(replicas)))
        directories, value = (MIGRATING,) * len(replicas), None
    key = (topic.id, number)
    elr, last_known_elr = record.eligible_leader_replicas, record.last_known_elr
    hashed = None
    if value is not None and state.partitions.get(key) is None:
        prefix = value[:PREFIX_SIZE]
        if prefix == PARTITION_PREFIX:
            hashed = hash_value(value)
        elif prefix == ELR_PARTITION_PREFIX and elr is None and last_known_elr is None:
            hashed = hash_value(PARTITION_PREFIX + value[PREFIX_SIZE:])
    row = PartitionRow(
        topic.name,
        topic.id,
        number,
        replicas,
        replicas if record.isr == replicas else shared[record.isr],
        record.removing_replicas,
        record.adding_replicas,
        record.leader,
        record.leader_recovery_state,
        record.leader_epoch,
        record.partition_epoch,
        state.shared_directories[directories],
        offset,
        shared[elr] if elr else (),
        shared[last_known_elr] if last_known_elr else (),
    )
    state.partitions.put(key, row, offset, hashed)


def change_partition(state: State, record: r.PartitionChangeRecord, offset: int, value: bytes | None) -> None:
    key, shared = (record.topic_id, record.partition_id), state.shared_brokers
    row = state.partitions.get(key)
    if row is None:
        name = state.topic_names.get(record.topic_id)
        which = f"topic {name}" if name is not None else "an unknown topic"
        raise ReplayError(f"partition {record.partition_id} of {which} is changed, but does not exist")
    replicas = row.replicas if record.replicas is None else shared[record.replicas]
    directories = record.directories
    if directories is None and record.replicas is None:
        directories = row.directories
    elif directories is None:
        known = dict(zip(row.replicas, row.directories, strict=True))
        directories = state.shared_directories[tuple(known.get(broker_id, MIGRATING) for broker_id in replicas)]
    elif len(directories) != len(replicas):
        raise ReplayError(_wrong_count(row.topic, row.partition, len(directories), len(replicas)))
    else:
        directories = state.shared_directories[directories]
    isr = row.isr
    if record.isr is not None:
        isr = replicas if record.isr == replicas else shared[record.isr]
    elr, last_known_elr = record.eligible_leader_replicas, record.last_known_elr
    # A record that names a leader begins a new leader epoch, even if the leader stays the same.
    is_leader_named = record.leader != r.NO_LEADER_CHANGE
    state.partitions.put(
        key,
        PartitionRow(
            row.topic,
            row.topic_id,
            row.partition,
            replicas,
            isr,
            row.removing if record.removing_replicas is None else record.removing_replicas,
            row.adding if record.adding_replicas is None else record.adding_replicas,
            record.leader if is_leader_named else row.leader,
            row.recovery if record.leader_recovery_state < 0 else record.leader_recovery_state,
            row.leader_epoch + 1 if is_leader_named else row.leader_epoch,
            row.partition_epoch + 1,
            directories,
            offset,
            row.elr if elr is None else shared[elr],
            row.last_known_elr if last_known_elr is None else shared[last_known_elr],
        ),
        offset,
    )
    if not row.partition and len(replicas) != len(row.replicas):
        topic = state.topics.get(row.topic)
        assert topic is not None
        changed_offset = topic.offset if state.filling_topic == (topic.name, offset) else offset
        state.filling_topic = (topic.name, offset + 1)
        _count_partitions(state, topic, topic.partitions, len(replicas), offset, changed_offset)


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
