"""Requests of Kafka's protocol for tests to send."""

from typing import Any

from tests.node.cluster import CLUSTER_ID
from yakt.ids import ZERO_UUID, Uuid
from yakt.kafka.fetch import METADATA_TOPIC_ID
from yakt.kafka.messages import fetch
from yakt.wire.schema import Array, Bytes, Fixed, String, Struct


def sample(kind: Any, version: int) -> Any:
    """A message of this version with one element in every array."""
    match kind:
        case Struct():
            return kind.cls(
                **{field.name: sample(field.type, version) for field in kind.fields if field.is_in(version)}
            )
        case Array(of=of):
            return (sample(of, version),)
        case String():
            return "t"
        case Bytes():
            return b""
        case Fixed(code="16s"):
            return ZERO_UUID
        case Fixed():
            return 1
    raise AssertionError(kind)


DIRECTORY = Uuid(bytes.fromhex("5f0c1d2e3a4b4c5d8e6f0000000000b1"))


def fetching(epoch: int, offset: int, last_epoch: int, **other: int) -> fetch.FetchRequest:
    partition = fetch.FetchPartition(
        current_leader_epoch=epoch,
        fetch_offset=offset,
        last_fetched_epoch=last_epoch,
        replica_directory_id=DIRECTORY,
        **other,
    )
    return fetch.FetchRequest(
        cluster_id=CLUSTER_ID,
        replica_state=fetch.FetchReplicaState(11),
        max_wait_ms=500,
        max_bytes=8 << 20,
        topics=(fetch.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(partition,)),),
    )
