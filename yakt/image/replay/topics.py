"""Replays topics and their partitions."""

from collections.abc import Iterator
from itertools import repeat

from msgspec.structs import replace

from yakt.errors import ReplayError
from yakt.ids import Uuid, next_int32
from yakt.image.partition_table import HAS_ELR
from yakt.image.replay.configs import configs
from yakt.image.replay.function import Run
from yakt.image.row_records import hash_partition, hashed_partition_value
from yakt.image.shared_values import SharedValues
from yakt.image.state import State
from yakt.image.tables import Change
from yakt.metadata import records as r
from yakt.metadata.directories import MIGRATING
from yakt.metadata.rows import TOPIC_CONFIG, PartitionRow, TopicRow
from yakt.metadata.topic_names import metric_name


def topics(state: State, run: Run) -> None:
    for record, offset, value in run:
        _add_topic(state, record, offset, value)


def _add_topic(state: State, record: r.TopicRecord, offset: int, value: bytes | None) -> None:
    name = record.name
    if state.topics.get(name) is not None:
        raise ReplayError(f"topic {name} is created, but already exists")
    other = state.topic_names.get(record.topic_id)
    if other is not None:
        raise ReplayError(f"topic {name} is created with the id of topic {other}")
    state.topics.put(name, TopicRow(name, record.topic_id, 0, 0, offset, offset), offset, value)
    state.topic_names.put(record.topic_id, name, offset)
    in_metrics = metric_name(name)
    if "_" in in_metrics:
        alike = state.topics_by_metric_name.get(in_metrics) or ()
        state.topics_by_metric_name.put(in_metrics, (*alike, name), offset)
    if state.leftovers is not None and name in state.leftovers.by_topic:
        configs(state, [(config, offset, None) for config in state.leftovers.take_from_batch(name)])


def remove_topic(state: State, record: r.RemoveTopicRecord, offset: int) -> None:
    row = state.topic_by_id(record.topic_id)
    if row is None:
        raise ReplayError("a topic is deleted, but does not exist")
    remove_partitions(state, row.id, range(row.partitions), offset)
    if state.configs.get((TOPIC_CONFIG, row.name)) is not None:
        state.configs.put((TOPIC_CONFIG, row.name), None, offset, implied=True)
    if state.leftovers is not None:
        state.leftovers.by_topic.pop(row.name, None)
    in_metrics = metric_name(row.name)
    if alike := state.topics_by_metric_name.get(in_metrics):
        state.topics_by_metric_name.put(in_metrics, tuple(name for name in alike if name != row.name) or None, offset)
    state.topic_names.put(row.id, None, offset)
    state.topics.put(row.name, None, offset)


def remove_partitions(state: State, topic_id: Uuid, numbers: range, offset: int) -> None:
    """Remove those of a deleted topic's partitions that still exist."""
    table, get = state.partitions.base, state.partitions.get
    state.partitions.apply(
        Change(offset, table, key, None, old, None, -hash_partition(key, old), implied=True, removed=True)
        for key in zip(repeat(topic_id), numbers)
        if (old := get(key)) is not None
    )


def partitions(state: State, run: Run) -> None:
    state.shared.trim()
    state.partitions.apply(_new_partitions(state, run))


def _new_partitions(state: State, run: Run) -> Iterator[Change]:
    """Yield the changes for a run of new partitions.

    The first partition that an operation adds to a topic also changes the topic's row, so that readers of changes
    learn about the topic before its partitions. The other partitions are counted in that row after the last one.
    Kafka's snapshots may have partitions in any order.
    """
    table, get, topic = state.partitions.base, state.partitions.get, None
    count = replication = last_offset = 0
    for record, offset, value in run:
        number = record.partition_id
        if topic is None or record.topic_id != topic.id or record.tags:
            if topic is not None:
                _resize(state, topic, count, replication, last_offset, changed=topic.offset)
            topic = state.topic_by_id(record.topic_id)
            if topic is None:
                raise ReplayError(f"partition {number} is created for a topic that does not exist")
            count, replication = topic.partitions, topic.replication
        try:
            row = _new_partition(state.shared, topic, record, offset)
        except ReplayError:
            # A lenient image goes on, and would not find the earlier partitions of this run unless they are counted.
            _resize(state, topic, count, replication, last_offset, changed=topic.offset)
            raise
        if number >= count:
            count = number + 1
        if number == 0:
            replication = row.target_replication
        if topic.offset < state.operation_offset:
            topic = _resize(state, topic, count, replication, offset, changed=offset)
        key, last_offset = (topic.id, number), offset
        yield table.change(key, get(key), row, offset, hashed_partition_value(record, value))
    assert topic is not None
    _resize(state, topic, count, replication, last_offset, changed=topic.offset)


def _new_partition(shared: SharedValues, topic: TopicRow, record: r.PartitionRecord, offset: int) -> PartitionRow:
    if record.partition_id < 0:
        raise ReplayError(f"topic {topic.name} is given partition {record.partition_id}")
    replicas = shared.setdefault(record.replicas, record.replicas)
    directories = record.directories or (MIGRATING,) * len(replicas)
    if len(directories) != len(replicas):
        raise ReplayError(_wrong_count(topic.name, record.partition_id, len(directories), len(replicas)))
    return PartitionRow(
        topic.name,
        topic.id,
        record.partition_id,
        replicas,
        replicas if record.isr == replicas else shared[record.isr],
        record.removing_replicas,
        record.adding_replicas,
        record.leader,
        record.leader_recovery_state,
        record.leader_epoch,
        record.partition_epoch,
        shared[directories],
        offset,
        shared[record.eligible_leader_replicas] if record.eligible_leader_replicas else (),
        shared[record.last_known_elr] if record.last_known_elr else (),
    )


def change_partitions(state: State, run: Run) -> None:
    state.shared.trim()
    state.partitions.apply(_changed_partitions(state, run))


def _changed_partitions(state: State, run: Run) -> Iterator[Change]:
    table, get, shared = state.partitions.base, state.partitions.get, state.shared
    for record, offset, _ in run:
        key = (record.topic_id, record.partition_id)
        old = get(key)
        if old is None:
            name = state.topic_names.get(record.topic_id)
            which = f"topic {name}" if name is not None else "an unknown topic"
            raise ReplayError(f"partition {record.partition_id} of {which} is changed, but does not exist")
        row = changed_partition(shared, old, record, offset)
        yield Change(offset, table, key, row, old, None, hash_partition(key, row) - hash_partition(key, old))
        if row.partition == 0 and row.target_replication != old.target_replication:
            topic = state.topics.get(row.topic)
            assert topic is not None
            changed = offset if topic.offset < state.operation_offset else topic.offset
            _resize(state, topic, topic.partitions, row.target_replication, offset, changed=changed)


def changed_partition(
    shared: SharedValues, old: PartitionRow, record: r.PartitionChangeRecord, offset: int
) -> PartitionRow:
    """The row after the record at `offset`."""
    replicas, directories, isr = old.replicas, old.directories, record.isr
    if record.replicas is not None or record.directories is not None:
        replicas, directories = _moved(old, record)
        replicas = shared[replicas]
        directories = shared[directories]
    # A record that names a leader starts a new leader epoch, even if the leader stays the same.
    is_leader_named = record.leader != r.NO_LEADER_CHANGE
    return PartitionRow(
        old.topic,
        old.topic_id,
        old.partition,
        replicas,
        old.isr if isr is None else replicas if isr == replicas else shared.setdefault(isr, isr),
        old.removing if record.removing_replicas is None else record.removing_replicas,
        old.adding if record.adding_replicas is None else record.adding_replicas,
        record.leader if is_leader_named else old.leader,
        old.recovery if record.leader_recovery_state < 0 else record.leader_recovery_state,
        next_int32(old.leader_epoch) if is_leader_named else old.leader_epoch,
        next_int32(old.partition_epoch),
        directories,
        offset,
        old.elr if record.eligible_leader_replicas is None else shared[record.eligible_leader_replicas],
        old.last_known_elr if record.last_known_elr is None else shared[record.last_known_elr],
    )


def _moved(row: PartitionRow, record: r.PartitionChangeRecord) -> tuple[tuple[int, ...], tuple[Uuid, ...]]:
    """The replicas of a partition and their directories after a change."""
    replicas = row.replicas if record.replicas is None else record.replicas
    if record.directories is None:
        known = dict(zip(row.replicas, row.directories, strict=True))
        return replicas, tuple(known.get(broker_id, MIGRATING) for broker_id in replicas)
    if len(record.directories) != len(replicas):
        raise ReplayError(_wrong_count(row.topic, row.partition, len(record.directories), len(replicas)))
    return replicas, record.directories


def clear_elr(state: State, record: r.ClearElrRecord, offset: int) -> None:
    """Clear the eligible leader replicas of one topic's partitions, or of all. Each one that had some is changed."""
    name = record.topic_name
    if name and state.topics.get(name) is None:
        raise ReplayError(f"eligible leader replicas of topic {name} are cleared, but it does not exist")
    for row in state.partitions.having(HAS_ELR):
        if not name or row.topic == name:
            epoch = next_int32(row.partition_epoch)
            cleared = replace(row, partition_epoch=epoch, offset=offset, elr=(), last_known_elr=())
            state.partitions.put(row.key, cleared, offset)


def _wrong_count(topic: str, number: int, directories: int, replicas: int) -> str:
    return f"partition {topic}:{number} has {replicas} replicas, but {directories} directories"


def _resize(state: State, topic: TopicRow, count: int, replication: int, offset: int, *, changed: int) -> TopicRow:
    """Note in the topic's row how many partitions and replicas it has, and return the row.

    This change is implied by that of the partition at `offset`. `changed` is the topic's own offset afterwards, which
    an operation changes at most once.
    """
    if count == topic.partitions and replication == topic.replication:
        return topic
    row = TopicRow(topic.name, topic.id, count, replication, changed, topic.created_offset)
    # A TopicRecord has neither number, so the hash stays the same.
    state.topics.apply((Change(offset, state.topics.base, topic.name, row, topic, implied=True),))
    return row
