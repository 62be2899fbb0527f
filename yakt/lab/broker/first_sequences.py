"""Decides at which sequence number a producer may start in a log that does not know it. Pure.

A log checks each batch against the producer's previous one, so it cannot check the first. Suppose that the first batch
is refused while the second is already on its way. If the log took the second one, it could never take the first, and
librdkafka would even report both as written. Kafka prevents this only within transactions. Injected failures make it
likely everywhere, so simulated brokers remember which batch they have refused, and let no later one overtake it.

Two kinds of producers have a good reason to start above 0, and Kafka accepts both:

- The producer's earlier batches are gone, because the topic was created again or a leader was elected uncleanly. That
  is why this state belongs to the cluster, and knows topics by name.
- The producer has given up its first batch after a final error. aiokafka then continues with the next sequence number.
"""

from collections import OrderedDict
from typing import NamedTuple, TypeAlias

from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.batches import NO_PRODUCER, SEQUENCES, ProducedBatch
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.log import Log

ENTRIES_MAX = 100_000
"""Pairs of a producer and a partition. Beyond this, the pair that has been silent for the longest time is forgotten."""
FINAL_ERRORS = (
    ErrorCode.INVALID_RECORD,
    ErrorCode.INVALID_TIMESTAMP,
    ErrorCode.INVALID_TOPIC_EXCEPTION,
    ErrorCode.POLICY_VIOLATION,
    ErrorCode.RECORD_LIST_TOO_LARGE,
    ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    ErrorCode.UNKNOWN_SERVER_ERROR,
)
"""Clients do not send a batch again after one of these errors."""

TopicPartition: TypeAlias = tuple[str, int]


class _Start(NamedTuple):
    """The highest sequence number with which a producer may start, and the error for a higher one."""

    highest: int
    error: ErrorCode = ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


_AT_ZERO = _Start(0)
_ANYWHERE = _Start(SEQUENCES)


class FirstSequences:
    """Where each producer may start in each partition."""

    def __init__(self) -> None:
        self._starts: OrderedDict[tuple[TopicPartition, int, int], _Start] = OrderedDict()

    def check(self, partition: TopicPartition, sent: ProducedBatch, log: Log) -> None:
        """Raise RequestError if the log does not know the producer, and an earlier batch has to come first."""
        if sent.producer_id <= NO_PRODUCER or sent.producer_id in log.producers.known:
            return
        start = self._get(partition, sent, _AT_ZERO if sent.is_transactional or log.end_offset == 0 else _ANYWHERE)
        if sent.first_sequence > start.highest:
            who = f"Producer {sent.producer_id}"
            raise RequestError(start.error, f"{who} sent sequence number {sent.first_sequence} before {start.highest}.")

    def note_appended(self, partition: TopicPartition, sent: ProducedBatch) -> None:
        """The log knows the producer now. If the log is lost, the producer may continue anywhere."""
        self._set(partition, sent, _ANYWHERE)

    def note_refused(
        self, partition: TopicPartition, sent: ProducedBatch, code: ErrorCode, *, is_injected: bool
    ) -> None:
        """Hold back the batches after this one, unless its producer is going to give it up."""
        if sent.first_sequence > self._get(partition, sent, _ANYWHERE).highest:
            return  # an earlier batch is still missing
        # Java's producer splits a batch that is too large, and sends the parts with the same sequence numbers.
        if code in FINAL_ERRORS or (code is ErrorCode.MESSAGE_TOO_LARGE and sent.count == 1):
            start = _Start(sent.first_sequence + sent.count)
        elif is_injected and sent.is_transactional:
            # A real cause would hit the following batches too. OUT_OF_ORDER_SEQUENCE_NUMBER would make librdkafka give
            # up the transaction, even after an error that it retries.
            start = _Start(sent.first_sequence, code)
        else:
            start = _Start(sent.first_sequence)
        self._set(partition, sent, start)

    def _get(self, partition: TopicPartition, sent: ProducedBatch, default: _Start) -> _Start:
        return self._starts.get((partition, sent.producer_id, sent.producer_epoch), default)

    def _set(self, partition: TopicPartition, sent: ProducedBatch, start: _Start) -> None:
        if sent.producer_id <= NO_PRODUCER:
            return
        key = partition, sent.producer_id, sent.producer_epoch
        self._starts[key] = start
        self._starts.move_to_end(key)
        if len(self._starts) > ENTRIES_MAX:
            self._starts.popitem(last=False)
