"""The requests of a follower, and Kafka's responses as values of `yakt.raft`.

No function here takes a replica id: it is always -1, the default of the messages. Kafka neither lists nor counts such a
reader. At kraft.version 0 it would count a fetch with a voter's id as that voter's, and could lose committed records.
"""

from collections.abc import Iterator

import attrs

from yakt.batch import RecordBatch
from yakt.errors import CodecError
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch
from yakt.kafka import apis
from yakt.kafka.client import Connection, KafkaError, KafkaRefusalError
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.fetch import METADATA_TOPIC, METADATA_TOPIC_ID, UNKNOWN_HIGH_WATERMARK
from yakt.kafka.messages import cluster
from yakt.kafka.messages import fetch as wire
from yakt.net.address import Address
from yakt.quoting import shell_word
from yakt.wire.batch import read_batch

PAST_THE_END = 2**62
"""A fetch from this offset is answered at once, with the high watermark and without records."""
_CONTROLLERS = 2
"""The endpoint type of DescribeCluster."""


class OtherClusterError(KafkaRefusalError):
    """The controller belongs to another cluster."""


@attrs.frozen
class KafkaLeader:
    """A connection to the controller that leads `epoch`. Its methods raise KafkaError, also if it no longer leads."""

    connection: Connection
    cluster_id: str | None
    id: NodeId
    epoch: Epoch

    async def fetch(
        self,
        offset: int,
        last_epoch: int,
        *,
        max_wait_ms: int = 0,
        max_bytes: int = 1,
        high_watermark: int | None = None,
    ) -> wire.FetchPartitionResult:
        """Fetch from `offset` on, for a log whose last record is of `last_epoch`."""
        asked = wire.FetchPartition(
            current_leader_epoch=self.epoch,
            fetch_offset=offset,
            last_fetched_epoch=last_epoch,
            high_watermark=UNKNOWN_HIGH_WATERMARK if high_watermark is None else high_watermark,
        )
        result, _ = await fetch(self.connection, self.cluster_id, asked, max_wait_ms, max_bytes)
        if result.error_code:
            raise KafkaError(f"{self.connection.address} no longer leads (error {result.error_code})")
        return result

    async def fetch_snapshot(
        self, snapshot_id: OffsetAndEpoch, position: int, max_bytes: int
    ) -> wire.FetchSnapshotPartitionResult | None:
        """A part of a snapshot; None if it is refused. Kafka answers error -1, and not 98, for one that it lacks."""
        named = wire.FetchedSnapshotId(snapshot_id.offset, snapshot_id.epoch)
        topic = wire.FetchSnapshotTopic(METADATA_TOPIC, (wire.FetchSnapshotPartition(0, self.epoch, named, position),))
        request = wire.FetchSnapshotRequest(cluster_id=self.cluster_id, max_bytes=max_bytes, topics=(topic,))
        response: wire.FetchSnapshotResponse = await self.connection.ask(apis.FETCH_SNAPSHOT, request)
        parts = (one for topic in response.topics for one in topic.partitions if not one.error_code)
        return None if response.error_code else next(parts, None)

    async def high_watermark(self) -> Offset:
        """The leader's high watermark."""
        return Offset((await self.fetch(PAST_THE_END, self.epoch)).high_watermark)

    async def describe_quorum(self) -> cluster.DescribeQuorumResponse:
        """The voters and observers. Raises KafkaRefusalError without the permission."""
        topic = cluster.DescribeQuorumTopic(METADATA_TOPIC, (cluster.DescribeQuorumPartition(0),))
        request = cluster.DescribeQuorumRequest((topic,))
        response: cluster.DescribeQuorumResponse = await self.connection.ask(apis.DESCRIBE_QUORUM, request)
        codes = [response.error_code, *(one.error_code for found in response.topics for one in found.partitions)]
        if ErrorCode.CLUSTER_AUTHORIZATION_FAILED in codes:
            raise _not_permitted(self.connection, "Describe")
        if codes != [0, 0] or len(response.topics) != 1:
            raise KafkaError(f"{self.connection.address} no longer leads (error {max(codes, key=abs)})")
        return response

    async def find_cluster_id(self) -> str:
        """Ask for the cluster id, only once: the request needs the Alter permission, and each refusal is an error in
        Kafka's log.
        """
        reason = "it is too old"
        if self.connection.offers(apis.DESCRIBE_CLUSTER):
            request = cluster.DescribeClusterRequest(endpoint_type=_CONTROLLERS)
            response: cluster.DescribeClusterResponse = await self.connection.ask(apis.DESCRIBE_CLUSTER, request)
            if not response.error_code and response.cluster_id:
                return response.cluster_id
            reason = f"error {response.error_code}; that needs the permission Alter and metadata.version 3.7"
        raise KafkaRefusalError(
            f"{self.connection.address} does not report its cluster id ({reason}): add --cluster-id ID, with the "
            "cluster.id in the meta.properties of any broker or controller"
        )


async def fetch(
    connection: Connection, cluster_id: str | None, asked: wire.FetchPartition, max_wait_ms: int = 0, max_bytes: int = 1
) -> tuple[wire.FetchPartitionResult, Address | None]:
    """The result of a Fetch at any controller, and the leader's address if it names one. Raises KafkaError."""
    topic = wire.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(asked,))
    request = wire.FetchRequest(cluster_id=cluster_id, max_wait_ms=max_wait_ms, max_bytes=max_bytes, topics=(topic,))
    response: wire.FetchResponse = await connection.ask(apis.FETCH, request)
    results = [one for found in response.responses for one in found.partitions]
    codes = [response.error_code, *(one.error_code for one in results)]
    if ErrorCode.CLUSTER_AUTHORIZATION_FAILED in codes:
        raise _not_permitted(connection, "ClusterAction")
    if ErrorCode.INCONSISTENT_CLUSTER_ID in codes:
        raise OtherClusterError(
            f"{connection.address} belongs to a different cluster than {cluster_id}: check the address and "
            "--cluster-id, and use a separate --data directory for each cluster"
        )
    if response.error_code or len(results) != 1:
        raise KafkaError(f"{connection.address} has answered a fetch with error {response.error_code}: see its log")
    leaders = (one for one in response.node_endpoints if one.node_id == results[0].current_leader.leader_id)
    return results[0], next((Address(one.host, one.port) for one in leaders if one.host and 0 < one.port < 2**16), None)


def _not_permitted(connection: Connection, operation: str) -> KafkaRefusalError:
    user = connection.settings.user
    principal = shell_word(f"User:{'NAME' if user is None else user.name}")
    return KafkaRefusalError(
        f"{connection.address} refuses this client, which lacks {operation} on the cluster; to grant it: "
        f"kafka-acls.sh --bootstrap-server BROKER --add --allow-principal {principal} "
        "--cluster --operation ClusterAction --operation Describe"
    )


def offered_snapshot(result: wire.FetchPartitionResult) -> OffsetAndEpoch | None:
    """The snapshot that the leader offers in place of records."""
    named = result.snapshot_id
    return None if named.end_offset < 0 else OffsetAndEpoch(Epoch(named.epoch), Offset(named.end_offset))


def batches_of(result: wire.FetchPartitionResult) -> Iterator[RecordBatch]:
    """The whole batches of a response: Kafka may cut the last one short. Raises KafkaError."""
    data, position = result.records or b"", 0
    try:
        while (batch := read_batch(data, position)) is not None:
            position += batch.size
            yield batch
    except CodecError as exc:
        raise KafkaError(f"Kafka's leader has sent records that cannot be read ({exc}): check its log files") from None
