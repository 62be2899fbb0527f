"""Produce, InitProducerId and DeleteRecords: the requests that change logs."""

import attrs
import trio

from yakt.image.effective_configs import effective_topic_config
from yakt.kafka.apis import ALLOCATE_PRODUCER_IDS
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages.brokers import AllocateProducerIdsRequest
from yakt.lab.broker.apis import TRANSACTIONS
from yakt.lab.broker.batches import Batch, read_batch
from yakt.lab.broker.call import CONTROLLER_S, Call, wait_for
from yakt.lab.broker.coordinator import OFFSETS_TOPIC
from yakt.lab.broker.errors import DisconnectError, RequestError
from yakt.lab.broker.messages import logs as wire
from yakt.lab.broker.partition import Partition
from yakt.lab.broker.replicas import number_config

ACKS_ALL = -1
HIGH_WATERMARK = -1
"""In DeleteRecords, this offset stands for the high watermark."""


@attrs.frozen
class _Appended:
    partition: Partition
    batch: Batch
    leader_epoch: int

    @property
    def acknowledgement(self) -> ErrorCode | None:
        return self.partition.acknowledgement(self.batch, self.leader_epoch)


async def produce(request: wire.ProduceRequest, call: Call) -> wire.ProduceResponse | None:
    """With acks=0 there is no response, and an error closes the connection, so that the client asks for metadata."""
    outcomes = [[_append(request, topic, one, call) for one in topic.partition_data] for topic in request.topic_data]
    appended = [one for of_topic in outcomes for one in of_topic if isinstance(one, _Appended)]
    memory = call.shared.replicas.memory
    if memory.make_room():
        call.shared.report_once(
            f"the records have filled their {memory.limit / 2**20:g} MiB of memory; from now on the oldest are deleted"
        )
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


def _append(
    request: wire.ProduceRequest, topic: wire.ProduceTopic, sent: wire.ProducePartition, call: Call
) -> _Appended | RequestError:
    try:
        if request.acks not in (ACKS_ALL, 0, 1):
            raise RequestError(ErrorCode.INVALID_REQUIRED_ACKS)
        if request.transactional_id is not None:
            raise RequestError(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, call.shared.leave_out(TRANSACTIONS))
        partition = call.partition(topic.name, sent.index, topic_id=topic.topic_id)
        name = partition.row.topic
        if name == OFFSETS_TOPIC:
            raise RequestError(ErrorCode.INVALID_TOPIC_EXCEPTION, f"Cannot append to internal topic {name}")
        batch = read_batch(sent.records or b"", number_config(call.image, call.broker_id, name, "max.message.bytes"))
        batch = partition.append(batch, needs_isr=request.acks == ACKS_ALL)
    except RequestError as exc:
        return exc
    return _Appended(partition, batch, partition.row.leader_epoch)


def _result(
    request: wire.ProduceRequest, topic: wire.ProduceTopic, number: int, outcome: _Appended | RequestError, call: Call
) -> wire.ProducePartitionResult:
    if isinstance(outcome, _Appended):
        code = outcome.acknowledgement if request.acks == ACKS_ALL else ErrorCode.NONE
        if code is ErrorCode.NONE:
            start_offset = outcome.partition.log.start_offset
            return wire.ProducePartitionResult(number, code, outcome.batch.base_offset, log_start_offset=start_offset)
        outcome = RequestError(ErrorCode.REQUEST_TIMED_OUT if code is None else code)
    leader = wire.ProduceLeader(*call.leader_hint(outcome.code, topic.name, topic.topic_id, number))
    return wire.ProducePartitionResult(number, outcome.code, -1, error_message=outcome.message, current_leader=leader)


async def init_producer_id(request: wire.InitProducerIdRequest, call: Call) -> wire.InitProducerIdResponse:
    """A producer without transactions gets a new id each time, from a block that the controller has given out."""
    shared = call.shared
    code = call.failure or ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    if request.transactional_id is not None:
        shared.leave_out(TRANSACTIONS)
        code = ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    elif call.failure is None:
        producer_id, broker = next(shared.producer_ids, None), call.image.brokers.get(call.broker_id)
        if producer_id is None and broker is not None:
            with trio.move_on_after(CONTROLLER_S):
                asked = AllocateProducerIdsRequest(broker.id, broker.epoch)
                block = await shared.controller.ask(ALLOCATE_PRODUCER_IDS, asked)
                first = block.producer_id_start
                shared.producer_ids = iter(range(first, first + block.producer_id_len))
                producer_id = next(shared.producer_ids, None)
        if producer_id is not None:
            return wire.InitProducerIdResponse(producer_id=producer_id)
    return wire.InitProducerIdResponse(error_code=code, producer_epoch=-1)


def delete_records(request: wire.DeleteRecordsRequest, call: Call) -> wire.DeleteRecordsResponse:
    """Moves the start of logs forward. Followers that do not copy now will do so when they are back."""

    def delete(name: str, asked: wire.DeleteRecordsPartition) -> wire.DeleteRecordsPartitionResult:
        try:
            partition = call.partition(name, asked.partition_index)
            if name == OFFSETS_TOPIC:
                raise RequestError(ErrorCode.INVALID_TOPIC_EXCEPTION)
            policy = effective_topic_config(call.image, call.broker_id, name, "cleanup.policy").value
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
