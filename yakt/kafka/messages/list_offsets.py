"""ListOffsets, which finds offsets in the log of a replica. Only brokers answer it."""

from typing import Annotated

import msgspec

from yakt.wire.schema import Int8, Int16, Int32, Int64, wire

LATEST, EARLIEST, MAX_TIMESTAMP, EARLIEST_LOCAL = -1, -2, -3, -4
"""Timestamps that have a meaning of their own. Lower ones ask about tiered storage."""
DEBUGGING_REPLICA_ID = -2
"""With this replica id, followers answer too, and the answer covers the records above the high watermark."""


class ListOffsetsPartition(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    current_leader_epoch: Annotated[Int32, wire(since=4)] = -1
    timestamp: Int64 = 0


class ListOffsetsTopic(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[ListOffsetsPartition, ...] = ()


class ListOffsetsRequest(msgspec.Struct, frozen=True, gc=False):
    replica_id: Int32 = 0
    isolation_level: Annotated[Int8, wire(since=2)] = 0
    topics: tuple[ListOffsetsTopic, ...] = ()
    timeout_ms: Annotated[Int32, wire(since=10)] = 0


class ListOffsetsPartitionResponse(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    error_code: Int16 = 0
    timestamp: Int64 = -1
    offset: Int64 = -1
    leader_epoch: Annotated[Int32, wire(since=4)] = -1


class ListOffsetsTopicResponse(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[ListOffsetsPartitionResponse, ...] = ()


class ListOffsetsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Annotated[Int32, wire(since=2)] = 0
    topics: tuple[ListOffsetsTopicResponse, ...] = ()
