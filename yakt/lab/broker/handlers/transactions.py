"""The requests about producers and their transactions. `yakt.lab.broker.transactions` has the protocol."""

import re
from collections.abc import Callable, Iterable

import trio

from yakt.kafka.apis import ALLOCATE_PRODUCER_IDS
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages.brokers import AllocateProducerIdsRequest
from yakt.kafka.plan import attempt
from yakt.lab.broker.batches import NO_PRODUCER, Marker, marker_batch
from yakt.lab.broker.call import CONTROLLER_S, Call, wait_for, wall_ms
from yakt.lab.broker.consumer_group import by_topic
from yakt.lab.broker.coordinator import OFFSETS_TOPIC
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.handlers.metadata import create_missing
from yakt.lab.broker.messages import logs
from yakt.lab.broker.messages import transactions as wire
from yakt.lab.broker.patterns import Pattern
from yakt.lab.broker.permissions import CLUSTER, GROUP, TOPIC, TRANSACTIONAL_ID
from yakt.lab.broker.transactions import TransactionState
from yakt.metadata.acls import OPERATIONS, TOPIC_TYPE
from yakt.metadata.topic_names import check_name

FENCED_SINCE, INIT_FENCED_SINCE = 2, 4
"""The first version with PRODUCER_FENCED: 4 for InitProducerId, and 2 for the other requests in this module."""
MANY_TRANSACTIONS_SINCE = 4
"""The first version of AddPartitionsToTxn that can contain several transactions."""
MARKER_MS = 30_000
STATES = {state.value for state in TransactionState} | {"Dead", "PrepareEpochFence"}


def _code(exc: RequestError, call: Call, fenced_since: int = FENCED_SINCE) -> ErrorCode:
    is_unknown = exc.code is ErrorCode.PRODUCER_FENCED and call.version < fenced_since
    return ErrorCode.INVALID_PRODUCER_EPOCH if is_unknown else exc.code


def _knows_transactions_v2(software: str, version: str) -> bool:
    """Whether this is Kafka's Java client from 4.0 on. No request of version 1 shows what else a client could use."""
    major = re.match(r"[0-9]{1,4}", version)
    return software == "apache-kafka-java" and major is not None and int(major[0]) >= 4


def _outcome(call: Call, work: Callable[[], object]) -> ErrorCode:
    try:
        work()
    except RequestError as exc:
        return _code(exc, call)
    return ErrorCode.NONE


def _errors(topics: Iterable[wire.NamedPartitions], code_of: Callable[[str, int], int]) -> tuple[wire.TopicErrors, ...]:
    return tuple(
        wire.TopicErrors(
            topic.name, tuple(wire.PartitionError(one, code_of(topic.name, one)) for one in topic.partitions)
        )
        for topic in topics
    )


async def init_producer_id(request: logs.InitProducerIdRequest, call: Call) -> logs.InitProducerIdResponse:
    """A producer without transactions gets a new id each time, from a block that the controller has given out."""
    shared, name, had = call.shared, request.transactional_id, (request.producer_id, request.producer_epoch)
    if not shared.producer_ids and (broker := call.image.brokers.get(call.broker_id)) is not None:
        with trio.move_on_after(CONTROLLER_S):
            block = await shared.controller.ask(
                ALLOCATE_PRODUCER_IDS, AllocateProducerIdsRequest(broker.id, broker.epoch)
            )
            shared.producer_ids.extend(range(block.producer_id_start, block.producer_id_start + block.producer_id_len))
    try:
        call.check_failure()
        if name is not None:
            call.authorize(TRANSACTIONAL_ID, name)
        elif not call.viewer.may_some(OPERATIONS["WRITE"], TOPIC_TYPE):  # KIP-679
            call.authorize(CLUSTER)
        if had.count(NO_PRODUCER) == 1 or name == "":
            raise RequestError(ErrorCode.INVALID_REQUEST)
        if not shared.producer_ids:
            raise RequestError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        if name is None:
            return logs.InitProducerIdResponse(producer_id=shared.producer_ids.popleft())
        if not 0 < request.transaction_timeout_ms <= shared.config.number("transaction.max.timeout.ms"):
            raise RequestError(ErrorCode.INVALID_TRANSACTION_TIMEOUT)
        call.transaction(name)
        now, timeout_ms = trio.current_time(), request.transaction_timeout_ms
        found = shared.transactions.init(now, name, timeout_ms, had, shared.producer_ids.popleft)
        found.survives_timeouts = _knows_transactions_v2(*call.client.software)
    except RequestError as exc:
        return logs.InitProducerIdResponse(error_code=_code(exc, call, INIT_FENCED_SINCE), producer_epoch=-1)
    return logs.InitProducerIdResponse(producer_id=found.producer_id, producer_epoch=found.epoch)


def add_partitions_to_txn(request: wire.AddPartitionsToTxnRequest, call: Call) -> wire.AddPartitionsToTxnResponse:
    """Adds all partitions of a transaction, or none. Versions 4 and 5 are those that Kafka's brokers send."""
    transactions = call.shared.transactions

    def add(asked: wire.AddPartitionsToTxnTransaction) -> tuple[wire.TopicErrors, ...]:
        name, producer = asked.transactional_id, (asked.producer_id, asked.producer_epoch)
        if denied := call.denial(TRANSACTIONAL_ID, name):
            return _errors(asked.topics, lambda *_: denied)
        places = [(topic.name, number) for topic in asked.topics for number in topic.partitions]
        missing = {place: code for place in places if (code := _outcome(call, lambda: call.key(*place)))}  # noqa: B023
        if missing and call.failure is None:
            return _errors(asked.topics, lambda *place: missing.get(place, ErrorCode.OPERATION_NOT_ATTEMPTED))
        code = _outcome(call, lambda: call.transaction(name))
        if not code and asked.verify_only:
            return _errors(
                asked.topics,
                lambda *place: _outcome(call, lambda: transactions.verify(name, producer, call.key(*place))),
            )
        keys = (call.key(*place) for place in places)
        code = code or _outcome(call, lambda: transactions.add(trio.current_time(), name, producer, keys))
        call.shared.on_deadline_change()
        return _errors(asked.topics, lambda *_: code)

    if call.version >= MANY_TRANSACTIONS_SINCE:
        if denied := call.denial(CLUSTER):
            return wire.AddPartitionsToTxnResponse(error_code=denied)
        call = call.unrestricted()
        results = tuple(wire.AddPartitionsToTxnResult(one.transactional_id, add(one)) for one in request.transactions)
        return wire.AddPartitionsToTxnResponse(results_by_transaction=results)
    only = wire.AddPartitionsToTxnTransaction(
        request.transactional_id, request.producer_id, request.producer_epoch, topics=request.topics
    )
    return wire.AddPartitionsToTxnResponse(topics=add(only))


async def add_offsets_to_txn(request: wire.AddOffsetsToTxnRequest, call: Call) -> wire.AddOffsetsToTxnResponse:
    """Adds the group's partition of `__consumer_offsets`, whose marker then decides about the offsets.

    That topic may not exist yet: a producer looks for the group's coordinator only after this has succeeded.
    """
    if denied := call.denial(TRANSACTIONAL_ID, request.transactional_id) or call.denial(GROUP, request.group_id):
        return wire.AddOffsetsToTxnResponse(error_code=denied)
    if call.failure is None:
        await create_missing((OFFSETS_TOPIC,), call)

    def add() -> None:
        call.transaction(request.transactional_id)
        producer, key = (request.producer_id, request.producer_epoch), call.group_home(request.group_id).row.key
        call.shared.transactions.add(trio.current_time(), request.transactional_id, producer, (key,))
        call.shared.on_deadline_change()

    return wire.AddOffsetsToTxnResponse(error_code=_outcome(call, add))


async def end_txn(request: wire.EndTxnRequest, call: Call) -> wire.EndTxnResponse:
    """EndTxn is answered as soon as the outcome is decided. The producer keeps its epoch in every version."""
    name, producer = request.transactional_id, (request.producer_id, request.producer_epoch)
    try:
        call.transaction(name)
        call.shared.transactions.end(trio.current_time(), name, producer, is_commit=request.committed)
    except RequestError as exc:
        return wire.EndTxnResponse(error_code=_code(exc, call))
    await call.shared.cleaner.make_room()
    return wire.EndTxnResponse(0, ErrorCode.NONE, *producer)


async def write_txn_markers(request: wire.WriteTxnMarkersRequest, call: Call) -> wire.WriteTxnMarkersResponse:
    """Administrators use this API to abort a hanging transaction (KIP-664). Simulated coordinators do not use it."""

    async def write(asked: wire.WritableTxnMarker, name: str, number: int) -> ErrorCode:
        marker = Marker(asked.transaction_result, asked.coordinator_epoch)
        try:
            call.authorize(CLUSTER)
            partition = call.unrestricted().partition(name, number)
            sent = marker_batch(asked.producer_id, asked.producer_epoch, marker, wall_ms())
            written = partition.append(sent, needs_isr=True), partition.row.leader_epoch
        except RequestError as exc:
            return exc.code
        await call.shared.cleaner.make_room()
        await wait_for((partition,), lambda: partition.acknowledgement(*written) is not None, MARKER_MS)
        code = partition.acknowledgement(*written)
        if code is ErrorCode.NONE:
            call.shared.take_marker(partition, sent)
        return ErrorCode.REQUEST_TIMED_OUT if code is None else code

    async def result(asked: wire.WritableTxnMarker) -> wire.WritableTxnMarkerResult:
        places = [(topic.name, number) for topic in asked.topics for number in topic.partitions]
        codes = {place: await write(asked, *place) for place in places}
        return wire.WritableTxnMarkerResult(asked.producer_id, _errors(asked.topics, lambda *place: codes[place]))

    return wire.WriteTxnMarkersResponse(tuple([await result(one) for one in request.markers]))


def describe_producers(request: wire.DescribeProducersRequest, call: Call) -> wire.DescribeProducersResponse:
    """Describe the producers that this broker's replica knows, whether it is the leader or a follower."""

    def describe(name: str, number: int) -> wire.PartitionProducers:
        try:
            call.check_failure()
            if attempt(check_name, name) is not None:
                raise RequestError(ErrorCode.INVALID_TOPIC_EXCEPTION)
            log = call.shared.replicas.partitions[call.key(name, number)].logs.get(call.broker_id)
            if log is None:
                raise RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        except RequestError as exc:
            return wire.PartitionProducers(number, exc.code)
        began = log.producers.open
        states = tuple(
            wire.DescribedProducer(
                key, one.epoch, one.last_sequence, one.last_timestamp, one.coordinator_epoch, began.get(key, -1)
            )
            for key, one in log.producers.known.items()
        )
        return wire.PartitionProducers(number, active_producers=states)

    return wire.DescribeProducersResponse(
        topics=tuple(
            wire.TopicProducers(topic.name, tuple(describe(topic.name, one) for one in dict.fromkeys(topic.partitions)))
            for topic in request.topics
        )
    )


def describe_transactions(request: wire.DescribeTransactionsRequest, call: Call) -> wire.DescribeTransactionsResponse:
    """For a transaction that is ending, the response lists the partitions that still wait for their marker."""

    def describe(name: str) -> wire.DescribedTransaction:
        try:
            found = call.transaction(name)
            if found is None:
                raise RequestError(ErrorCode.TRANSACTIONAL_ID_NOT_FOUND)
        except RequestError as exc:
            return wire.DescribedTransaction(exc.code, name)
        named = ((call.image.topic_names.get(key), numbers) for key, numbers in by_topic(found.partitions).items())
        topics = tuple(
            wire.NamedPartitions(topic, numbers) for topic, numbers in named if topic and call.may(TOPIC, topic)
        )
        return wire.DescribedTransaction(
            0, name, found.state.value, found.timeout_ms, found.started_ms, found.producer_id, found.epoch, topics
        )

    return wire.DescribeTransactionsResponse(0, tuple(map(describe, dict.fromkeys(request.transactional_ids))))


def list_transactions(request: wire.ListTransactionsRequest, call: Call) -> wire.ListTransactionsResponse:
    """The transactional ids that this broker coordinates."""
    transactions, now_ms = call.shared.transactions, wall_ms()
    states, producer_ids = set(request.state_filters), set(request.producer_id_filters)
    try:
        pattern = Pattern(request.transactional_id_pattern) if request.transactional_id_pattern else None
    except RequestError as exc:
        return wire.ListTransactionsResponse(error_code=exc.code)
    listed = tuple(
        wire.ListedTransaction(one.id, one.producer_id, one.state.value)
        for one in transactions.by_id.values()
        if (home := transactions.home(one.hash)) is not None
        and home.row.leader == call.broker_id
        and (not states or one.state.value in states)
        and (not producer_ids or one.producer_id in producer_ids)
        and (request.duration_filter < 0 or now_ms - one.started_ms > request.duration_filter)
        and (pattern is None or pattern.matches(one.id))
        and call.may(TRANSACTIONAL_ID, one.id)
    )
    return wire.ListTransactionsResponse(0, ErrorCode.NONE, tuple(sorted(states - STATES)), listed)
