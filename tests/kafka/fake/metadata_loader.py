"""The metadata image of a broker, as Kafka's `MetadataLoader` builds it from the committed log.

It shares no code with YAKt's own image. A record that does not fit the image is a fault: a running broker logs it and
continues without the record, and a broker that is still starting never finishes after some of these faults.
"""

import attrs

from tests.kafka.fake.health import BrokerHealth, ExitedError
from yakt.batch import RecordBatch
from yakt.errors import CodecError
from yakt.metadata import records as r
from yakt.metadata.codec import decode_batch
from yakt.metadata.records import Record

LEVELS = range(1, 22)
"""The values of metadata.version that a 3.9 broker supports."""


class _FaultError(Exception):
    """A record that does not fit the image. With `fatal_at_start`, a broker that reads it while it starts never
    finishes."""

    def __init__(self, text: str, *, fatal_at_start: bool = False) -> None:
        super().__init__(text)
        self.fatal_at_start = fatal_at_start


@attrs.frozen
class Partition:
    """A partition as a broker sees it. The log does not contain the epochs: every broker counts them."""

    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    leader: int
    leader_epoch: int
    partition_epoch: int


@attrs.define(eq=False)
class MetadataLoader:
    """One broker's image. `end_offset` is one past the last record applied."""

    broker_id: int
    health: BrokerHealth
    levels: range = LEVELS
    end_offset: int = 0
    is_running: bool = False
    never_starts: str | None = None
    has_data: bool = False
    level: int | None = None
    brokers: dict[int, int] = attrs.Factory(dict)
    """Broker epochs by broker id."""
    own_record_offset: int = -1
    topics: dict[bytes, str] = attrs.Factory(dict)
    partitions: dict[tuple[bytes, int], Partition] = attrs.Factory(dict)
    unfenced: set[int] = attrs.Factory(set)
    held: list[Record] | None = None
    """The records of the open transaction, if there is one."""

    @property
    def is_fenced(self) -> bool:
        """Whether this broker is fenced in the image."""
        return self.broker_id not in self.unfenced

    @property
    def is_published(self) -> bool:
        """Whether the first image was published, which a broker waits for when it starts."""
        return self.has_data and self.level is not None and self.never_starts is None

    def reset(self) -> None:
        """Clear the image before a snapshot is loaded."""
        self.level, self.held = None, None
        self.brokers.clear()
        self.unfenced.clear()
        self.topics.clear()
        self.partitions.clear()

    def load(self, batch: RecordBatch) -> None:
        """Apply a committed batch. Raises ExitedError for a record that cannot be decoded."""
        if not batch.control:
            try:
                records = decode_batch(batch.body)
            except CodecError as exc:
                raise ExitedError(f"SerializationException: {exc}") from None
            for delta, record in enumerate(records):
                self._take(record, batch.base_offset + delta)
        self.end_offset = batch.end_offset

    def _take(self, record: Record, offset: int) -> None:
        try:
            self._take_strictly(record, offset)
        except _FaultError as fault:
            text = f"metadata loading fault at {offset}, {type(record).__name__}: {fault}"
            self.health.faults.append(text)
            if fault.fatal_at_start and not self.is_running:
                self.never_starts = text

    def _take_strictly(self, record: Record, offset: int) -> None:
        match record:
            case r.BeginTransactionRecord():
                if self.held is not None:
                    raise _FaultError("a transaction begins inside another one", fatal_at_start=True)
                self.held = []
            case r.EndTransactionRecord() | r.AbortTransactionRecord():
                held, self.held = self.held, None
                if held is None:
                    raise _FaultError("no transaction is open", fatal_at_start=True)
                if isinstance(record, r.EndTransactionRecord):
                    for one in held:
                        self._apply(one, offset)
            case _ if self.held is not None:
                self.held.append(record)
            case _:
                self._apply(record, offset)
                self.has_data = True

    def _apply(self, record: Record, offset: int) -> None:
        match record:
            case r.FeatureLevelRecord(name="metadata.version", feature_level=level):
                if level not in self.levels:
                    raise _FaultError(f"metadata.version {level} is not supported")
                self.level = level
            case r.RegisterBrokerRecord(broker_id=broker_id, broker_epoch=epoch, fenced=fenced):
                self.brokers[broker_id] = epoch
                self._fence(broker_id, fenced)
                if broker_id == self.broker_id:
                    self.own_record_offset = offset
            case r.UnregisterBrokerRecord(broker_id=broker_id, broker_epoch=epoch):
                self._check_broker(broker_id, epoch)
                del self.brokers[broker_id]
                self.unfenced.discard(broker_id)
            case r.BrokerRegistrationChangeRecord(broker_id=broker_id, broker_epoch=epoch, fenced=fenced):
                self._check_broker(broker_id, epoch)
                if fenced:
                    self._fence(broker_id, fenced > 0)
            case r.TopicRecord(name=name, topic_id=topic_id):
                self.topics[topic_id] = name
            case r.PartitionRecord(topic_id=topic_id, partition_id=number):
                self._check_topic(topic_id)
                self.partitions[topic_id, number] = Partition(
                    record.replicas, record.isr, record.leader, record.leader_epoch, record.partition_epoch
                )
            case r.PartitionChangeRecord(topic_id=topic_id, partition_id=number):
                self._check_topic(topic_id)
                if (topic_id, number) not in self.partitions:
                    raise _FaultError(f"partition {number} is unknown", fatal_at_start=True)
                row = self.partitions[topic_id, number]
                moved = record.leader != r.NO_LEADER_CHANGE
                self.partitions[topic_id, number] = Partition(
                    row.replicas if record.replicas is None else record.replicas,
                    row.isr if record.isr is None else record.isr,
                    record.leader if moved else row.leader,
                    row.leader_epoch + moved,
                    row.partition_epoch + 1,
                )
            case r.RemoveTopicRecord(topic_id=topic_id):
                self._check_topic(topic_id)
                del self.topics[topic_id]
                for key in [key for key in self.partitions if key[0] == topic_id]:
                    del self.partitions[key]

    def _fence(self, broker_id: int, fenced: bool) -> None:
        if fenced:
            self.unfenced.discard(broker_id)
        else:
            self.unfenced.add(broker_id)

    def _check_broker(self, broker_id: int, epoch: int) -> None:
        if broker_id not in self.brokers:
            raise _FaultError(f"broker {broker_id} is unknown")
        if self.brokers[broker_id] != epoch:
            raise _FaultError(f"broker {broker_id} has epoch {self.brokers[broker_id]}, not {epoch}")

    def _check_topic(self, topic_id: bytes) -> None:
        if topic_id not in self.topics:
            raise _FaultError(f"topic {topic_id.hex()} is unknown", fatal_at_start=True)
