"""Decides at which sequence number a producer may start in a log that does not know it. Pure.

A log checks each batch against the producer's previous one, so it cannot check the first. Suppose that the first batch
is refused while the second is already on its way. If the log took the second one, it could never take the first, and
librdkafka would even report both as written. So a broker remembers the refused batch, and lets no later one overtake
it, in two cases:

- The batch belongs to a transaction. That is Kafka's rule (its class VerificationStateEntry).
- The error was injected, and the producer is going to send the batch again. An injected error must not lose records.

In all other cases a producer may start anywhere, as in Kafka. aiokafka relies on that when it has given up a batch.
"""

from collections import OrderedDict
from typing import NamedTuple, TypeAlias

from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.batches import NO_PRODUCER, ProducedBatch
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.log import Log
from yakt.metadata.rows import PartitionKey

ENTRIES_MAX = 100_000
"""Beyond this number of refused batches, the oldest one is forgotten."""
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

Replica: TypeAlias = tuple[PartitionKey, int]
"""A partition and a broker id."""


class _Start(NamedTuple):
    """The highest sequence number with which a producer may start, and the error for a higher one."""

    highest: int
    error: ErrorCode


class FirstSequences:
    """The refused batches that no later batch of their producer may overtake."""

    def __init__(self) -> None:
        self._starts: OrderedDict[tuple[Replica, int, int], _Start] = OrderedDict()

    def check(self, replica: Replica, sent: ProducedBatch, log: Log) -> None:
        """Raise RequestError if the log does not know the producer, and an earlier batch has to come first."""
        key = replica, sent.producer_id, sent.producer_epoch
        start = self._starts.get(key)
        if start and sent.first_sequence > start.highest and sent.producer_id not in log.producers.known:
            who = f"Producer {sent.producer_id}"
            raise RequestError(start.error, f"{who} sent sequence number {sent.first_sequence} before {start.highest}.")
        self._starts.pop(key, None)

    def note_refused(self, replica: Replica, sent: ProducedBatch, code: ErrorCode, *, is_injected: bool) -> None:
        """Decide whether the batches after this one have to wait for it."""
        key = replica, sent.producer_id, sent.producer_epoch
        if key in self._starts and sent.first_sequence > self._starts[key].highest:
            return  # an earlier batch is still missing
        self._starts.pop(key, None)
        # Java's producer splits a batch that is too large, and sends the parts with the same sequence numbers.
        is_final = code in FINAL_ERRORS or (code is ErrorCode.MESSAGE_TOO_LARGE and sent.count == 1)
        is_protected = is_injected and not is_final and sent.producer_id > NO_PRODUCER
        if is_protected and sent.is_transactional:
            # A real cause would hit the following batches too. OUT_OF_ORDER_SEQUENCE_NUMBER would make librdkafka give
            # up the transaction, even after an error that it retries.
            self._starts[key] = _Start(sent.first_sequence, code)
        elif is_protected or sent.is_transactional:
            self._starts[key] = _Start(sent.first_sequence, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
        if len(self._starts) > ENTRIES_MAX:
            self._starts.popitem(last=False)
