"""Fetch and FetchSnapshot, with which brokers read the metadata log."""

from typing import Annotated

import msgspec

from yakt.ids import ZERO_UUID, Uuid
from yakt.wire.schema import Int8, Int16, Int32, Int64, UInt16, wire


class FetchReplicaState(msgspec.Struct, frozen=True, gc=False):
    replica_id: Annotated[Int32, wire(since=15)] = -1
    replica_epoch: Annotated[Int64, wire(since=15)] = -1


class FetchPartition(msgspec.Struct, frozen=True, gc=False):
    partition: Int32 = 0
    current_leader_epoch: Annotated[Int32, wire(since=9)] = -1
    fetch_offset: Int64 = 0
    last_fetched_epoch: Annotated[Int32, wire(since=12)] = -1
    log_start_offset: Annotated[Int64, wire(since=5)] = -1
    partition_max_bytes: Int32 = 0
    replica_directory_id: Annotated[Uuid, wire(since=17, tag=0)] = ZERO_UUID
    high_watermark: Annotated[Int64, wire(since=18, tag=1)] = 2**63 - 1


class FetchTopic(msgspec.Struct, frozen=True, gc=False):
    topic: Annotated[str, wire(until=12)] = ""
    topic_id: Annotated[Uuid, wire(since=13)] = ZERO_UUID
    partitions: tuple[FetchPartition, ...] = ()


class ForgottenTopic(msgspec.Struct, frozen=True, gc=False):
    topic: Annotated[str, wire(since=7, until=12)] = ""
    topic_id: Annotated[Uuid, wire(since=13)] = ZERO_UUID
    partitions: Annotated[tuple[Int32, ...], wire(since=7)] = ()


class FetchRequest(msgspec.Struct, frozen=True, gc=False):
    cluster_id: Annotated[str | None, wire(since=12, tag=0)] = None
    replica_id: Annotated[Int32, wire(until=14)] = -1
    replica_state: Annotated[FetchReplicaState, wire(since=15, tag=1)] = FetchReplicaState()
    max_wait_ms: Int32 = 0
    min_bytes: Int32 = 0
    max_bytes: Int32 = 2**31 - 1
    isolation_level: Int8 = 0
    session_id: Annotated[Int32, wire(since=7)] = 0
    session_epoch: Annotated[Int32, wire(since=7)] = -1
    topics: tuple[FetchTopic, ...] = ()
    forgotten_topics_data: Annotated[tuple[ForgottenTopic, ...], wire(since=7)] = ()
    rack_id: Annotated[str, wire(since=11)] = ""


class FetchDivergingEpoch(msgspec.Struct, frozen=True, gc=False):
    epoch: Annotated[Int32, wire(since=12)] = -1
    end_offset: Annotated[Int64, wire(since=12)] = -1


class FetchLeader(msgspec.Struct, frozen=True, gc=False):
    leader_id: Annotated[Int32, wire(since=12)] = -1
    leader_epoch: Annotated[Int32, wire(since=12)] = -1


class FetchSnapshotReference(msgspec.Struct, frozen=True, gc=False):
    end_offset: Int64 = -1
    epoch: Int32 = -1


class AbortedTransaction(msgspec.Struct, frozen=True, gc=False):
    producer_id: Int64 = 0
    first_offset: Int64 = 0


class FetchPartitionResult(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    error_code: Int16 = 0
    high_watermark: Int64 = 0
    last_stable_offset: Int64 = -1
    log_start_offset: Annotated[Int64, wire(since=5)] = -1
    diverging_epoch: Annotated[FetchDivergingEpoch, wire(since=12, tag=0)] = FetchDivergingEpoch()
    current_leader: Annotated[FetchLeader, wire(since=12, tag=1)] = FetchLeader()
    snapshot_id: Annotated[FetchSnapshotReference, wire(since=12, tag=2)] = FetchSnapshotReference()
    aborted_transactions: tuple[AbortedTransaction, ...] | None = None
    preferred_read_replica: Annotated[Int32, wire(since=11)] = -1
    records: bytes | None = None


class FetchTopicResult(msgspec.Struct, frozen=True, gc=False):
    topic: Annotated[str, wire(until=12)] = ""
    topic_id: Annotated[Uuid, wire(since=13)] = ZERO_UUID
    partitions: tuple[FetchPartitionResult, ...] = ()


class FetchNodeEndpoint(msgspec.Struct, frozen=True, gc=False):
    node_id: Annotated[Int32, wire(since=16)] = 0
    host: Annotated[str, wire(since=16)] = ""
    port: Annotated[Int32, wire(since=16)] = 0
    rack: Annotated[str | None, wire(since=16)] = None


class FetchResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Annotated[Int16, wire(since=7)] = 0
    session_id: Annotated[Int32, wire(since=7)] = 0
    responses: tuple[FetchTopicResult, ...] = ()
    node_endpoints: Annotated[tuple[FetchNodeEndpoint, ...], wire(since=16, tag=0)] = ()


class FetchedSnapshotId(msgspec.Struct, frozen=True, gc=False):
    end_offset: Int64 = 0
    epoch: Int32 = 0


class FetchSnapshotPartition(msgspec.Struct, frozen=True, gc=False):
    partition: Int32 = 0
    current_leader_epoch: Int32 = 0
    snapshot_id: FetchedSnapshotId = FetchedSnapshotId()
    position: Int64 = 0
    replica_directory_id: Annotated[Uuid, wire(since=1, tag=0)] = ZERO_UUID


class FetchSnapshotTopic(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[FetchSnapshotPartition, ...] = ()


class FetchSnapshotRequest(msgspec.Struct, frozen=True, gc=False):
    cluster_id: Annotated[str | None, wire(tag=0)] = None
    replica_id: Int32 = -1
    max_bytes: Int32 = 2**31 - 1
    topics: tuple[FetchSnapshotTopic, ...] = ()


class FetchSnapshotLeader(msgspec.Struct, frozen=True, gc=False):
    leader_id: Int32 = 0
    leader_epoch: Int32 = 0


class FetchSnapshotPartitionResult(msgspec.Struct, frozen=True, gc=False):
    index: Int32 = 0
    error_code: Int16 = 0
    snapshot_id: FetchedSnapshotId = FetchedSnapshotId()
    current_leader: Annotated[FetchSnapshotLeader, wire(tag=0)] = FetchSnapshotLeader()
    size: Int64 = 0
    position: Int64 = 0
    unaligned_records: bytes = b""


class FetchSnapshotTopicResult(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[FetchSnapshotPartitionResult, ...] = ()


class FetchSnapshotNodeEndpoint(msgspec.Struct, frozen=True, gc=False):
    node_id: Annotated[Int32, wire(since=1)] = 0
    host: Annotated[str, wire(since=1)] = ""
    port: Annotated[UInt16, wire(since=1)] = 0


class FetchSnapshotResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    topics: tuple[FetchSnapshotTopicResult, ...] = ()
    node_endpoints: Annotated[tuple[FetchSnapshotNodeEndpoint, ...], wire(since=1, tag=0)] = ()
