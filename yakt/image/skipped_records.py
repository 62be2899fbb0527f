"""Which records a lenient image has skipped, and why.

Most records that depend on a skipped one cannot be replayed either, so they are skipped for their own reason. The
exception is the rest of a topic's creation. If the topic's name or id is taken, its configs or partitions would fit,
but would overwrite those of the other topic.
"""

from collections import Counter
from collections.abc import Sequence

from yakt.metadata.printable import printable
from yakt.metadata.records import ConfigRecord, PartitionRecord, Record, TopicRecord, UnknownRecord
from yakt.metadata.rows import TOPIC_CONFIG

NAMED_MAX = 20
"""The limit is for each type of record, so that the many partitions of one topic do not hide a skipped ACL."""
_REASON_MAX = 600


class SkippedRecords:
    """The descriptions can name topics and brokers, so they are only for somebody who may read the whole log."""

    def __init__(self) -> None:
        self.count = 0
        self.topic: TopicRecord | None = None
        """The skipped topic whose configs and partitions may come next."""
        self._counts: Counter[str] = Counter()
        self._named: list[str] = []

    def note(self, place: str, record: object, reason: str) -> None:
        """Count a skipped record. `place` says where it is, as in "offset 7"."""
        if isinstance(record, UnknownRecord):
            reason = f"this release cannot decode it (type {record.key}, version {record.version})"
        kind = type(record).__name__
        self.count += 1
        self._counts[kind] += 1
        if self._counts[kind] <= NAMED_MAX:
            self._named.append(f"{place}, {kind}: {printable(reason[:_REASON_MAX])}")

    def note_in_log(self, offset: int, record: Record, reason: str) -> None:
        """Count a skipped record of the log, on which the next ones may depend."""
        self.note(f"offset {offset}", record, reason)
        if isinstance(record, TopicRecord):
            self.topic = record

    def skip_rest_of_topic(self, base_offset: int, records: Sequence[Record]) -> int:
        """Count the first records as skipped as far as they belong to the creation of `topic`. Returns how many do."""
        assert self.topic is not None
        for index, record in enumerate(records):
            if not _is_created_with(self.topic, record):
                self.topic = None
                return index
            self.note(f"offset {base_offset + index}", record, f"it belongs to the skipped topic {self.topic.name}")
        return len(records)

    def describe(self) -> list[str]:
        """A line for each named record, and one for the remaining records of each type."""
        lines = [f"skipped {text}" for text in self._named]
        for kind, count in self._counts.items():
            if count > NAMED_MAX:
                lines.append(f"skipped {count - NAMED_MAX} more of the type {kind}")
        return lines


def _is_created_with(topic: TopicRecord, record: Record) -> bool:
    if record.tags:  # The origin of the next operation.
        return False
    if isinstance(record, ConfigRecord):
        return (record.resource_type, record.resource_name) == (TOPIC_CONFIG, topic.name)
    return isinstance(record, PartitionRecord) and record.topic_id == topic.topic_id
