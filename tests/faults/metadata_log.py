"""Reads the metadata log from the files of YAKt's or Kafka's controllers, which may be running."""

from collections.abc import Iterable, Sequence
from contextlib import ExitStack
from pathlib import Path

from msgspec.structs import replace

from tests.faults.history import Metadata, PartitionState
from yakt.logfiles.held_files import hold_files
from yakt.logfiles.stretches import Break, scan
from yakt.metadata import records
from yakt.metadata.codec import decode_batch
from yakt.metadata.demotion import DEMOTED
from yakt.wire.no_ops import single_batches

_MAX_TIMESTAMP = slice(14, 22)
"""Its place in the body of a batch."""


def read_batches(data: Path) -> list:
    with ExitStack() as closing:
        found = (one[-1] for one in scan(hold_files(data, closing).segments) if not isinstance(one, Break))
        return [batch for one in found for batch in single_batches(one)]


def _newest_log(logs: Iterable[Sequence]) -> list:
    """The log that would win an election. A log that starts with a snapshot is continued from the others."""
    batches: list = []
    for log in sorted(filter(None, logs), key=lambda log: (log[-1].leader_epoch, log[-1].end_offset)):
        older, newer = ([one for one in batches if one.end_offset <= log[0].base_offset], log)
        if log[0].base_offset == 0 or older:
            batches = [*older, *newer]
    return batches


def newest_records(logs: Iterable[Sequence]) -> list:
    return [record for batch in _newest_log(logs) if not batch.control for record in decode_batch(batch.body)]


def newest_metadata(logs: Iterable[Sequence]) -> Metadata:
    replay = _Replay()
    for batch in _newest_log(logs):
        at = int.from_bytes(batch.body[_MAX_TIMESTAMP]) / 1000
        replay.found.leaders += [(at, one.leader_id) for one in batch.control if hasattr(one, "leader_id")]
        for record in () if batch.control else decode_batch(batch.body):
            replay.apply(record, at)
    return replay.found


class _Replay:
    """A few lines of its own instead of YAKt's image, so that a fault of that image cannot hide itself."""

    def __init__(self) -> None:
        self.found = Metadata()
        self._names: dict[object, str] = {}

    def apply(self, record, at: float) -> None:
        found = self.found
        match record:
            case records.FeatureLevelRecord(name, level):
                found.features[name] = level
            case records.RegisterBrokerRecord(broker_id, fenced=True):
                found.fenced.add(broker_id)
            case records.BrokerRegistrationChangeRecord(broker_id, fenced=1):
                found.fenced.add(broker_id)
                found.fencings.append((at, broker_id))
            case records.BrokerRegistrationChangeRecord(broker_id, fenced=-1):
                found.fenced.discard(broker_id)
            case records.ConfigRecord(name="retention.ms"):
                found.changes.append(f"retention {record.value}")
            case records.ConfigRecord() if record.name == DEMOTED:
                self._apply_demotion(int(record.resource_name), record.value, at)
            case records.TopicRecord():
                self._names[record.topic_id] = record.name
                found.changes.append(f"create {record.name}")
            case records.RemoveTopicRecord(topic_id):
                name = self._names[topic_id]
                found.changes.append(f"delete {name}")
                found.partitions = {key: one for key, one in found.partitions.items() if key.split(":")[0] != name}
            case records.PartitionRecord(number, topic_id):
                first = PartitionState(at, record.leader, record.replicas, record.isr)
                found.partitions[f"{self._names[topic_id]}:{number}"] = [first]
            case records.PartitionChangeRecord(number, topic_id):
                states = found.partitions[f"{self._names[topic_id]}:{number}"]
                states.append(_changed(states[-1], record, at))

    def _apply_demotion(self, broker_id: int, value: str | None, at: float) -> None:
        self.found.demoted.discard(broker_id)
        if value in ("true", "auto"):
            self.found.demoted.add(broker_id)
        if value == "auto":
            self.found.demotions.append((at, broker_id))


def _changed(state: PartitionState, change: records.PartitionChangeRecord, at: float) -> PartitionState:
    moves = (change.adding_replicas, change.removing_replicas)
    fields = {
        "leader": None if change.leader == records.NO_LEADER_CHANGE else change.leader,
        "replicas": change.replicas,
        "isr": change.isr,
        "elr": change.eligible_leader_replicas,
        "is_moving": None if moves == (None, None) else any(moves),
    }
    return replace(state, since=at, **{name: value for name, value in fields.items() if value is not None})
