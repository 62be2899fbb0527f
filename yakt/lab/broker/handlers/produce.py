"""Produce and DeleteRecords: the requests that change logs."""

from contextlib import suppress

import attrs

from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.batches import NO_TIMESTAMP, ProducedBatch, admit, is_transactional, read_batch
from yakt.lab.broker.call import Call, wait_for, wall_ms
from yakt.lab.broker.compression import ZSTD
from yakt.lab.broker.coordinator import INTERNAL_TOPICS
from yakt.lab.broker.errors import DisconnectError, RequestError
from yakt.lab.broker.injected_states import bring_about_for_batch
from yakt.lab.broker.messages import logs as wire
from yakt.lab.broker.partition import Partition
from yakt.lab.broker.permissions import TRANSACTIONAL_ID

ACKS_ALL = -1
HIGH_WATERMARK = -1
"""In DeleteRecords, this offset stands for the high watermark."""
ZSTD_SINCE, ABORTABLE_SINCE = 7, 11
"""Versions of Produce."""


@attrs.frozen
class _Appended:
    partition: Partition
    batch: ProducedBatch
    leader_epoch: int
    append_time: int
    log_start_offset: int
    success_code: ErrorCode = ErrorCode.NONE

    @property
    def acknowledgement(self) -> ErrorCode | None:
        return self.partition.acknowledgement(self.batch, self.leader_epoch)


async def produce(request: wire.ProduceRequest, call: Call) -> wire.ProduceResponse | None:
    """With acks=0 there is no response, and an error closes the connection, so that the client asks for metadata."""
    denied = _denied_transaction(request, call)
    outcomes = [
        [denied or _outcome(request, topic, one, call) for one in topic.partition_data] for topic in request.topic_data
    ]
    _bring_about_errors(request, outcomes, call)
    appended = [one for of_topic in outcomes for one in of_topic if isinstance(one, _Appended)]
    for one in appended:
        call.shared.cleaner.report_differences(one.partition)
    await call.shared.cleaner.make_room()
    if request.acks == 0:
        if len(appended) < sum(map(len, outcomes)):
            raise DisconnectError("a Produce request with acks=0 has failed")
        return None
    if request.acks == ACKS_ALL:
        partitions = [one.partition for one in appended]
        await wait_for(partitions, lambda: all(one.acknowledgement is not None for one in appended), request.timeout_ms)
    results = tuple(
        wire.ProduceTopicResult(
            topic.name,
            topic.topic_id,
            tuple(
                _result(request, topic, one.index, outcome, call)
                for one, outcome in zip(topic.partition_data, of_topic, strict=True)
            ),
        )
        for topic, of_topic in zip(request.topic_data, outcomes, strict=True)
    )
    leaders = {one.current_leader.leader_id for topic in results for one in topic.partition_responses}
    return wire.ProduceResponse(results, 0, tuple(wire.ProduceNodeEndpoint(*one) for one in call.endpoints(leaders)))


def _bring_about_errors(
    request: wire.ProduceRequest, outcomes: list[list[_Appended | RequestError]], call: Call
) -> None:
    """End the transaction if an injected error says so. A batch that was stored earlier has got no such error."""
    if request.transactional_id is None:
        return
    for topic, of_topic in zip(request.topic_data, outcomes, strict=True):
        for sent, outcome in zip(topic.partition_data, of_topic, strict=True):
            if isinstance(outcome, RequestError) and outcome.code in call.injected_errors:
                bring_about_for_batch(outcome.code, request.transactional_id, sent.records or b"", call)


def _denied_transaction(request: wire.ProduceRequest, call: Call) -> RequestError | None:
    """The error for all partitions, if a batch is transactional and the client may not use its transactional id."""
    name = request.transactional_id
    if name is None or call.may(TRANSACTIONAL_ID, name):
        return None
    if any(is_transactional(one.records or b"") for topic in request.topic_data for one in topic.partition_data):
        return RequestError(call.denial(TRANSACTIONAL_ID, name))
    return None


def _outcome(
    request: wire.ProduceRequest, topic: wire.ProduceTopic, sent: wire.ProducePartition, call: Call
) -> _Appended | RequestError:
    """Append one batch or refuse it. An injected error never misleads a producer about what the log contains."""
    name = call.topic_name(topic.name, topic.topic_id)
    records = sent.records or b""
    injected = call.failure or call.topic_failures.get(name)
    try:
        if injected is None:
            return _append(request, topic, sent, call)
        call = attrs.evolve(call, failure=None, topic_failures={})
        if injected is ErrorCode.DUPLICATE_SEQUENCE_NUMBER:  # clients take this error for an acknowledgement
            return attrs.evolve(_append(request, topic, sent, call), success_code=injected)
        # After an error, a producer may send the same records in a new epoch, where they would count as new ones.
        if _is_stored(name, sent.index, records, call):
            return _append(request, topic, sent, call)
        refusal = RequestError(injected)
    except RequestError as exc:
        refusal = exc
    with suppress(RequestError):
        is_injected = refusal.code is injected
        # Kafka notes a batch only if its sender is authorized, and has reached the leader.
        key = call.key(name, sent.index) if is_injected else call.partition(name, sent.index).row.key
        batch = read_batch(records, len(records))
        call.shared.first_sequences.note_refused((key, call.broker_id), batch, refusal.code, is_injected=is_injected)
    return refusal


def _is_stored(name: str, number: int, records: bytes, call: Call) -> bool:
    """Whether a replica has this batch already, from an attempt whose response was lost."""
    try:
        partition = call.shared.replicas.partitions[call.key(name, number)]
        batch = read_batch(records, len(records))
    except RequestError:
        return False
    return any(log.producers.offset_of(batch) is not None for log in partition.logs.values())


def _append(
    request: wire.ProduceRequest, topic: wire.ProduceTopic, sent: wire.ProducePartition, call: Call
) -> _Appended:
    """Raises RequestError."""
    if request.acks not in (ACKS_ALL, 0, 1):
        raise RequestError(ErrorCode.INVALID_REQUIRED_ACKS)
    partition = call.partition(topic.name, sent.index, topic_id=topic.topic_id)
    name = partition.row.topic
    if name in INTERNAL_TOPICS:
        raise RequestError(ErrorCode.INVALID_TOPIC_EXCEPTION, f"Cannot append to internal topic {name}")
    rules = call.shared.replicas.rules(call.image, call.broker_id, name)
    now_ms = wall_ms()
    batch = admit(sent.records or b"", rules, now_ms)
    if batch.codec == ZSTD and call.version < ZSTD_SINCE:
        raise RequestError(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE)
    if batch.is_transactional:
        _verify(request.transactional_id, partition, batch, call)
    needs_isr = request.acks == ACKS_ALL
    if partition.has_enough_replicas or not needs_isr:  # as in Kafka, NOT_ENOUGH_REPLICAS comes first
        call.shared.first_sequences.check((partition.row.key, call.broker_id), batch, partition.log)
    batch = partition.append(batch, needs_isr=needs_isr, now_ms=now_ms)
    append_time = batch.max_timestamp if rules.has_append_time else NO_TIMESTAMP
    return _Appended(partition, batch, partition.row.leader_epoch, append_time, partition.log.start_offset)


def _verify(transactional_id: str | None, partition: Partition, batch: ProducedBatch, call: Call) -> None:
    """Raise RequestError, with a code that producers know in Produce, unless the batch is in an open transaction.

    Only the first batch needs the coordinator. No version of Produce adds a partition to a transaction by itself.
    """
    if transactional_id is None:
        raise RequestError(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    if partition.log.producers.is_in_transaction(batch):
        return
    try:
        call.shared.transactions.verify(transactional_id, (batch.producer_id, batch.producer_epoch), partition.row.key)
    except RequestError as exc:
        if exc.code in (ErrorCode.CONCURRENT_TRANSACTIONS, ErrorCode.COORDINATOR_NOT_AVAILABLE):
            why = f"Unable to verify the partition has been added to the transaction. Underlying error: {exc.code.name}"
            raise RequestError(ErrorCode.NOT_ENOUGH_REPLICAS, why) from None
        if exc.code is ErrorCode.PRODUCER_FENCED:
            raise RequestError(ErrorCode.INVALID_PRODUCER_EPOCH) from None
        if exc.code is ErrorCode.TRANSACTION_ABORTABLE and call.version < ABORTABLE_SINCE:
            raise RequestError(ErrorCode.INVALID_TXN_STATE, exc.message) from None
        raise


def _result(
    request: wire.ProduceRequest, topic: wire.ProduceTopic, number: int, outcome: _Appended | RequestError, call: Call
) -> wire.ProducePartitionResult:
    if isinstance(outcome, _Appended):
        code = outcome.acknowledgement if request.acks == ACKS_ALL else ErrorCode.NONE
        if code is ErrorCode.NONE:
            return wire.ProducePartitionResult(
                number, outcome.success_code, outcome.batch.base_offset, outcome.append_time, outcome.log_start_offset
            )
        outcome = RequestError(ErrorCode.REQUEST_TIMED_OUT if code is None else code)
    leader = wire.ProduceLeader(*call.leader_hint(outcome.code, topic.name, topic.topic_id, number))
    faults = tuple(wire.ProduceRecordError(*one) for one in outcome.records)
    return wire.ProducePartitionResult(number, outcome.code, -1, NO_TIMESTAMP, -1, faults, outcome.message, leader)


def delete_records(request: wire.DeleteRecordsRequest, call: Call) -> wire.DeleteRecordsResponse:
    """Moves the start of logs forward. Followers that do not copy now will do so when they are back."""

    def delete(name: str, asked: wire.DeleteRecordsPartition) -> wire.DeleteRecordsPartitionResult:
        try:
            partition = call.partition(name, asked.partition_index)
            if name in INTERNAL_TOPICS:
                raise RequestError(ErrorCode.INVALID_TOPIC_EXCEPTION)
            policy = call.shared.replicas.config(call.image, call.broker_id, name, "cleanup.policy").value
            if "compact" in policy and "delete" not in policy:
                raise RequestError(ErrorCode.POLICY_VIOLATION)
            offset = partition.log.high_watermark if asked.offset == HIGH_WATERMARK else asked.offset
            if not 0 <= offset <= partition.log.high_watermark:
                raise RequestError(ErrorCode.OFFSET_OUT_OF_RANGE)
        except RequestError as exc:
            return wire.DeleteRecordsPartitionResult(asked.partition_index, -1, exc.code)
        partition.delete_records(offset)
        return wire.DeleteRecordsPartitionResult(asked.partition_index, partition.log.start_offset)

    return wire.DeleteRecordsResponse(
        topics=tuple(
            wire.DeleteRecordsTopicResult(topic.name, tuple(delete(topic.name, one) for one in topic.partitions))
            for topic in request.topics
        )
    )
