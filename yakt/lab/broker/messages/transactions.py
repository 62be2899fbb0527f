"""AddPartitionsToTxn, AddOffsetsToTxn, EndTxn, WriteTxnMarkers, DescribeProducers, DescribeTransactions and
ListTransactions."""

from typing import Annotated

import msgspec

from yakt.wire.schema import Int8, Int16, Int32, Int64, wire


class NamedPartitions(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[Int32, ...] = ()


class PartitionError(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    error_code: Int16 = 0


class TopicErrors(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[PartitionError, ...] = ()


class AddPartitionsToTxnTransaction(msgspec.Struct, frozen=True, gc=False):
    transactional_id: str = ""
    producer_id: Int64 = 0
    producer_epoch: Int16 = 0
    verify_only: bool = False
    topics: tuple[NamedPartitions, ...] = ()


class AddPartitionsToTxnRequest(msgspec.Struct, frozen=True, gc=False):
    transactions: Annotated[tuple[AddPartitionsToTxnTransaction, ...], wire(since=4)] = ()
    transactional_id: Annotated[str, wire(until=3)] = ""
    producer_id: Annotated[Int64, wire(until=3)] = 0
    producer_epoch: Annotated[Int16, wire(until=3)] = 0
    topics: Annotated[tuple[NamedPartitions, ...], wire(until=3)] = ()


class AddPartitionsToTxnResult(msgspec.Struct, frozen=True, gc=False):
    transactional_id: str = ""
    topic_results: tuple[TopicErrors, ...] = ()


class AddPartitionsToTxnResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Annotated[Int16, wire(since=4)] = 0
    results_by_transaction: Annotated[tuple[AddPartitionsToTxnResult, ...], wire(since=4)] = ()
    topics: Annotated[tuple[TopicErrors, ...], wire(until=3)] = ()


class AddOffsetsToTxnRequest(msgspec.Struct, frozen=True, gc=False):
    transactional_id: str = ""
    producer_id: Int64 = 0
    producer_epoch: Int16 = 0
    group_id: str = ""


class AddOffsetsToTxnResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0


class EndTxnRequest(msgspec.Struct, frozen=True, gc=False):
    transactional_id: str = ""
    producer_id: Int64 = 0
    producer_epoch: Int16 = 0
    committed: bool = False


class EndTxnResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    producer_id: Annotated[Int64, wire(since=5)] = -1
    producer_epoch: Annotated[Int16, wire(since=5)] = -1


class WritableTxnMarker(msgspec.Struct, frozen=True, gc=False):
    producer_id: Int64 = 0
    producer_epoch: Int16 = 0
    transaction_result: bool = False
    topics: tuple[NamedPartitions, ...] = ()
    coordinator_epoch: Int32 = 0
    transaction_version: Annotated[Int8, wire(since=2)] = 0


class WriteTxnMarkersRequest(msgspec.Struct, frozen=True, gc=False):
    markers: tuple[WritableTxnMarker, ...] = ()


class WritableTxnMarkerResult(msgspec.Struct, frozen=True, gc=False):
    producer_id: Int64 = 0
    topics: tuple[TopicErrors, ...] = ()


class WriteTxnMarkersResponse(msgspec.Struct, frozen=True, gc=False):
    markers: tuple[WritableTxnMarkerResult, ...] = ()


class DescribeProducersRequest(msgspec.Struct, frozen=True, gc=False):
    topics: tuple[NamedPartitions, ...] = ()


class DescribedProducer(msgspec.Struct, frozen=True, gc=False):
    producer_id: Int64 = 0
    producer_epoch: Int32 = 0
    last_sequence: Int32 = -1
    last_timestamp: Int64 = -1
    coordinator_epoch: Int32 = 0
    current_txn_start_offset: Int64 = -1


class PartitionProducers(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    error_code: Int16 = 0
    error_message: str | None = None
    active_producers: tuple[DescribedProducer, ...] = ()


class TopicProducers(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[PartitionProducers, ...] = ()


class DescribeProducersResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    topics: tuple[TopicProducers, ...] = ()


class DescribeTransactionsRequest(msgspec.Struct, frozen=True, gc=False):
    transactional_ids: tuple[str, ...] = ()


class DescribedTransaction(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    transactional_id: str = ""
    transaction_state: str = ""
    transaction_timeout_ms: Int32 = 0
    transaction_start_time_ms: Int64 = 0
    producer_id: Int64 = 0
    producer_epoch: Int16 = 0
    topics: tuple[NamedPartitions, ...] = ()


class DescribeTransactionsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    transaction_states: tuple[DescribedTransaction, ...] = ()


class ListTransactionsRequest(msgspec.Struct, frozen=True, gc=False):
    state_filters: tuple[str, ...] = ()
    producer_id_filters: tuple[Int64, ...] = ()
    duration_filter: Annotated[Int64, wire(since=1)] = -1
    transactional_id_pattern: Annotated[str | None, wire(since=2)] = None


class ListedTransaction(msgspec.Struct, frozen=True, gc=False):
    transactional_id: str = ""
    producer_id: Int64 = 0
    transaction_state: str = ""


class ListTransactionsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    unknown_state_filters: tuple[str, ...] = ()
    transaction_states: tuple[ListedTransaction, ...] = ()
