"""Translates Fetch and FetchSnapshot between the messages of Kafka and those of `yakt.raft` (KIP-595, KIP-630)."""

from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import fetch as wire
from yakt.kafka.request_context import FindAddress
from yakt.raft import messages as raft
from yakt.wire.batch import encode

METADATA_TOPIC = "__cluster_metadata"
METADATA_TOPIC_ID = Uuid(bytes(15) + b"\x01")
RESPONSE_SIZE_MAX = 1024 * 1024
"""Bytes of log or snapshot in one response, unless a single batch is larger. Brokers ask for up to 8 MiB, but
give up after 2 s."""
UNKNOWN_HIGH_WATERMARK = 2**63 - 1
"""The high watermark of requests below version 18, which have no field for it."""


def replica_of(replica_id: int, directory_id: Uuid) -> ReplicaKey | None:
    """The replica that fetches, None for a client without a node id."""
    return None if replica_id < 0 else ReplicaKey(NodeId(replica_id), directory_id)


def read_fetch(request: wire.FetchRequest, last_high_watermark: Offset | None) -> raft.FetchRequest | None:
    """The request for `yakt.raft`, or None if it is for anything but the metadata partition.

    `last_high_watermark` is the high watermark of the last response on this connection. It replaces the field that
    requests below version 18 lack. Without it, a Fetch that arrives just after a commit would be parked until the next
    commit, and the broker would learn of the commit up to half a second late.
    """
    if len(request.topics) != 1 or request.topics[0].topic_id != METADATA_TOPIC_ID:
        return None
    if len(request.topics[0].partitions) != 1 or request.topics[0].partitions[0].partition != 0:
        return None
    asked = request.topics[0].partitions[0]
    # MinBytes and PartitionMaxBytes are ignored: Kafka's replicas of the metadata log send 0 for both.
    return raft.FetchRequest(
        replica=replica_of(max(request.replica_state.replica_id, request.replica_id), asked.replica_directory_id),
        epoch=Epoch(asked.current_leader_epoch),
        fetch_offset=Offset(asked.fetch_offset),
        last_fetched_epoch=Epoch(asked.last_fetched_epoch),
        max_wait_ms=request.max_wait_ms,
        max_bytes=_response_size(request.max_bytes),
        high_watermark=last_high_watermark
        if asked.high_watermark == UNKNOWN_HIGH_WATERMARK
        else Offset(asked.high_watermark),
        cluster_id=request.cluster_id,
    )


def _response_size(max_bytes: int) -> int:
    """How much to send. A client that sets no positive limit gets the maximum."""
    return min(max_bytes, RESPONSE_SIZE_MAX) if max_bytes > 0 else RESPONSE_SIZE_MAX


def refuse_fetch(code: ErrorCode) -> wire.FetchResponse:
    """The response to a request that fails as a whole."""
    return wire.FetchResponse(error_code=code)


def answer_fetch(response: raft.FetchResponse, find_address: FindAddress) -> wire.FetchResponse:
    """The response for Kafka's client. A leader is named only if its address is known: a broker that is told of a
    leader without an address exits."""
    if response.error is raft.Error.INCONSISTENT_CLUSTER_ID:
        return refuse_fetch(ErrorCode.INCONSISTENT_CLUSTER_ID)
    address = None if response.leader_id is None else find_address(response.leader_id)
    leader_id = -1 if response.leader_id is None or address is None else response.leader_id
    assert not isinstance(response.records, raft.LogRange), "the records of a response must have been read from the log"
    partition = wire.FetchPartitionResult(
        error_code=response.error,
        high_watermark=-1 if response.high_watermark is None else response.high_watermark,
        log_start_offset=response.log_start_offset,
        diverging_epoch=wire.FetchDivergingEpoch()
        if response.diverging is None
        else wire.FetchDivergingEpoch(response.diverging.epoch, response.diverging.offset),
        current_leader=wire.FetchLeader(leader_id, response.epoch),
        snapshot_id=wire.FetchSnapshotReference()
        if response.snapshot_id is None
        else wire.FetchSnapshotReference(response.snapshot_id.offset, response.snapshot_id.epoch),
        aborted_transactions=(),
        records=b"".join(map(encode, response.records)),
    )
    endpoints: tuple[wire.FetchNodeEndpoint, ...] = ()
    if address is not None:
        endpoints = (wire.FetchNodeEndpoint(leader_id, address.host, address.port),)
    return wire.FetchResponse(
        responses=(wire.FetchTopicResult(topic_id=METADATA_TOPIC_ID, partitions=(partition,)),),
        node_endpoints=endpoints,
    )


def read_fetch_snapshot(request: wire.FetchSnapshotRequest) -> raft.FetchSnapshotRequest | None:
    """The request for `yakt.raft`, or None if it is for anything but the metadata partition."""
    if len(request.topics) != 1 or request.topics[0].name != METADATA_TOPIC:
        return None
    if len(request.topics[0].partitions) != 1 or request.topics[0].partitions[0].partition != 0:
        return None
    asked = request.topics[0].partitions[0]
    return raft.FetchSnapshotRequest(
        replica=replica_of(request.replica_id, asked.replica_directory_id),
        epoch=Epoch(asked.current_leader_epoch),
        snapshot_id=OffsetAndEpoch(Epoch(asked.snapshot_id.epoch), Offset(asked.snapshot_id.end_offset)),
        position=asked.position,
        max_bytes=_response_size(request.max_bytes),
        cluster_id=request.cluster_id,
    )


def refuse_fetch_snapshot(request: wire.FetchSnapshotRequest) -> wire.FetchSnapshotResponse:
    """The response to a request for other partitions than that of the metadata."""
    return wire.FetchSnapshotResponse(
        topics=tuple(
            wire.FetchSnapshotTopicResult(
                topic.name,
                tuple(
                    wire.FetchSnapshotPartitionResult(asked.partition, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
                    for asked in topic.partitions
                ),
            )
            for topic in request.topics
        )
    )


def answer_fetch_snapshot(
    request: raft.FetchSnapshotRequest, response: raft.FetchSnapshotResponse, find_address: FindAddress
) -> wire.FetchSnapshotResponse:
    """The response for Kafka's client."""
    if response.error is raft.Error.INCONSISTENT_CLUSTER_ID:
        return wire.FetchSnapshotResponse(error_code=ErrorCode.INCONSISTENT_CLUSTER_ID)
    address = None if response.leader_id is None else find_address(response.leader_id)
    leader_id = -1 if response.leader_id is None or address is None else response.leader_id
    data = response.data
    assert isinstance(data, bytes), "the data of a response must have been read from the snapshot"
    partition = wire.FetchSnapshotPartitionResult(
        error_code=response.error,
        snapshot_id=wire.FetchedSnapshotId(request.snapshot_id.offset, request.snapshot_id.epoch),
        current_leader=wire.FetchSnapshotLeader(leader_id, response.epoch),
        size=response.size,
        position=request.position,
        unaligned_records=data,
    )
    endpoints: tuple[wire.FetchSnapshotNodeEndpoint, ...] = ()
    if address is not None:
        endpoints = (wire.FetchSnapshotNodeEndpoint(leader_id, address.host, address.port),)
    return wire.FetchSnapshotResponse(
        topics=(wire.FetchSnapshotTopicResult(METADATA_TOPIC, (partition,)),), node_endpoints=endpoints
    )
