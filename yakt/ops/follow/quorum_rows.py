"""Kafka's answer to DescribeQuorum as the answer to QUORUM SHOW. Pure."""

from yakt.ids import ZERO_UUID, format_uuid
from yakt.kafka.messages.cluster import DescribeQuorumReplicaState, DescribeQuorumResponse
from yakt.metadata.answers import Answer, Row
from yakt.net.address import Address


def quorum_answer(response: DescribeQuorumResponse, wall_ms: int, kraft_version: int) -> Answer:
    """The response must have one partition without an error. Ages are by the leader's clock, if it tells its time."""
    quorum = response.topics[0].partitions[0]
    addresses = {node.node_id: str(Address(at.host, at.port)) for node in response.nodes for at in node.listeners[:1]}
    end_offset = max((voter.log_end_offset for voter in quorum.current_voters), default=0)
    now_ms = max((voter.last_fetch_timestamp for voter in quorum.current_voters), default=-1)

    def row(kind: str, replica: DescribeQuorumReplicaState) -> Row:
        end = None if replica.log_end_offset < 0 else replica.log_end_offset
        role = None if end is None else "follower" if kind == "voter" else "observer"
        fetched_ms, directory_id = replica.last_fetch_timestamp, replica.replica_directory_id
        return Row(
            kind,
            {
                "id": replica.replica_id,
                "role": "leader" if kind == "voter" and replica.replica_id == quorum.leader_id else role,
                "end": end,
                "lag": None if end is None else max(0, end_offset - end),
                "last_fetch_ms": None if fetched_ms < 0 else max(0, now_ms - fetched_ms),
                "address": addresses.get(replica.replica_id),
                "directory": None if directory_id == ZERO_UUID else format_uuid(directory_id),
            },
        )

    return Answer(
        {
            "leader": quorum.leader_id,
            "epoch": quorum.leader_epoch,
            "high_watermark": quorum.high_watermark,
            "time": wall_ms,
            "tolerates": None,
            "kraft_version": kraft_version,
        },
        [*(row("voter", one) for one in quorum.current_voters), *(row("observer", one) for one in quorum.observers)],
    )
