"""The translation of Fetch and FetchSnapshot, field by field."""

import msgspec
import pytest

from tests.kafka.harness import find_address
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.kafka import fetch
from yakt.kafka.fetch import METADATA_TOPIC_ID
from yakt.kafka.messages import fetch as wire
from yakt.raft import messages as raft

DIRECTORY = Uuid(b"d" * 16)
LEADER = NodeId(2)
OTHER_TOPIC = Uuid(b"t" * 16)


def asking(*, replica: int, high_watermark: int, is_old: bool = False) -> wire.FetchRequest:
    """A Fetch. With `is_old`, it has the replica id in the field of versions below 15."""
    asked = wire.FetchPartition(
        current_leader_epoch=5,
        fetch_offset=70,
        last_fetched_epoch=4,
        replica_directory_id=DIRECTORY,
        high_watermark=high_watermark,
    )
    return wire.FetchRequest(
        "cluster",
        replica_id=replica if is_old else -1,
        replica_state=wire.FetchReplicaState() if is_old else wire.FetchReplicaState(replica),
        max_wait_ms=123,
        max_bytes=4567,
        topics=(wire.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(asked,)),),
    )


@pytest.mark.parametrize("is_old", [False, True])
@pytest.mark.parametrize(("replica", "key"), [(0, ReplicaKey(NodeId(0), DIRECTORY)), (-1, None)])
@pytest.mark.parametrize(("said", "known"), [(2**63 - 1, 55), (60, 60), (-1, -1)])
def test_the_fetch_request_for_the_core(
    is_old: bool, replica: int, key: ReplicaKey | None, said: int, known: int
) -> None:
    request = asking(replica=replica, high_watermark=said, is_old=is_old)
    assert fetch.read_fetch(request, Offset(55)) == raft.FetchRequest(
        replica=key,
        epoch=Epoch(5),
        fetch_offset=Offset(70),
        last_fetched_epoch=Epoch(4),
        max_wait_ms=123,
        max_bytes=4567,
        high_watermark=Offset(known),
        cluster_id="cluster",
    )


@pytest.mark.parametrize(
    ("asked", "given"), [(1, 1), (8 << 20, 1 << 20), (2**31 - 1, 1 << 20), (0, 1 << 20), (-1, 1 << 20)]
)
def test_the_size_of_a_response_is_limited(asked: int, given: int) -> None:
    """A broker asks for 8 MiB, and hundreds of brokers may start at once."""
    request = fetch.read_fetch(msgspec.structs.replace(asking(replica=1, high_watermark=0), max_bytes=asked), None)
    assert request is not None
    assert request.max_bytes == given
    snapshot = fetch.read_fetch_snapshot(msgspec.structs.replace(snapshot_request(), max_bytes=asked))
    assert snapshot is not None
    assert snapshot.max_bytes == given


PARTITION = wire.FetchPartition()


@pytest.mark.parametrize(
    "topics",
    [
        (),
        (wire.FetchTopic(topic_id=METADATA_TOPIC_ID),),
        (wire.FetchTopic(topic_id=OTHER_TOPIC, partitions=(PARTITION,)),),
        (wire.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(wire.FetchPartition(1),)),),
        (wire.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(PARTITION, PARTITION)),),
        (
            wire.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(PARTITION,)),
            wire.FetchTopic(topic_id=OTHER_TOPIC, partitions=(PARTITION,)),
        ),
    ],
)
def test_a_fetch_of_other_partitions_is_not_supported(topics: tuple[wire.FetchTopic, ...]) -> None:
    assert fetch.read_fetch(wire.FetchRequest(topics=topics), Offset(0)) is None


def result(answer: wire.FetchResponse) -> wire.FetchPartitionResult:
    [[found]] = [topic.partitions for topic in answer.responses]
    return found


def test_the_response_names_the_leader_and_its_address() -> None:
    response = raft.FetchResponse(
        leader_id=LEADER, epoch=Epoch(5), high_watermark=Offset(69), log_start_offset=Offset(8)
    )
    answer = fetch.answer_fetch(response, find_address)
    assert answer.node_endpoints == (wire.FetchNodeEndpoint(2, "127.0.0.1", 7402),)
    assert [topic.topic_id for topic in answer.responses] == [METADATA_TOPIC_ID]
    assert result(answer) == wire.FetchPartitionResult(
        high_watermark=69,
        log_start_offset=8,
        current_leader=wire.FetchLeader(2, 5),
        aborted_transactions=(),
        records=b"",
    )


@pytest.mark.parametrize("leader", [None, LEADER])
def test_a_leader_without_an_address_is_not_named_to_brokers(leader: NodeId | None) -> None:
    """A broker exits if it learns of a leader without an address. The response still has the epoch."""
    response = raft.FetchResponse(error=raft.Error.NOT_LEADER_OR_FOLLOWER, leader_id=leader, epoch=Epoch(5))
    answer = fetch.answer_fetch(response, lambda _: None)
    assert (result(answer).error_code, result(answer).current_leader) == (6, wire.FetchLeader(-1, 5))
    assert answer.node_endpoints == ()
    refused = raft.FetchSnapshotResponse(error=raft.Error.NOT_LEADER_OR_FOLLOWER, leader_id=leader, epoch=Epoch(5))
    request = fetch.read_fetch_snapshot(snapshot_request())
    assert request is not None
    told = fetch.answer_fetch_snapshot(request, refused, lambda _: None)
    assert told.topics[0].partitions[0].current_leader == wire.FetchSnapshotLeader(-1, 5)
    assert told.node_endpoints == ()


def test_an_unknown_high_watermark_is_not_0() -> None:
    """A broker that knows a higher one exits if it reads 0."""
    response = raft.FetchResponse(leader_id=LEADER, epoch=Epoch(5))
    assert result(fetch.answer_fetch(response, find_address)).high_watermark == -1


def test_diverging_logs_and_snapshots() -> None:
    diverging = raft.FetchResponse(leader_id=LEADER, epoch=Epoch(5), diverging=OffsetAndEpoch(Epoch(3), Offset(40)))
    found = result(fetch.answer_fetch(diverging, find_address))
    assert (found.diverging_epoch.epoch, found.diverging_epoch.end_offset) == (3, 40)
    assert found.snapshot_id == wire.FetchSnapshotReference()
    trimmed = raft.FetchResponse(leader_id=LEADER, epoch=Epoch(5), snapshot_id=OffsetAndEpoch(Epoch(3), Offset(40)))
    found = result(fetch.answer_fetch(trimmed, find_address))
    assert (found.snapshot_id.end_offset, found.snapshot_id.epoch) == (40, 3)
    assert found.diverging_epoch == wire.FetchDivergingEpoch()


def snapshot_request(topic: str = "__cluster_metadata", *numbers: int) -> wire.FetchSnapshotRequest:
    partitions = tuple(
        wire.FetchSnapshotPartition(number, 5, wire.FetchedSnapshotId(40, 3), 100, DIRECTORY)
        for number in numbers or (0,)
    )
    return wire.FetchSnapshotRequest("cluster", 11, 4567, (wire.FetchSnapshotTopic(topic, partitions),))


def test_fetch_snapshot_request_and_response() -> None:
    request = fetch.read_fetch_snapshot(snapshot_request())
    assert request == raft.FetchSnapshotRequest(
        replica=ReplicaKey(NodeId(11), DIRECTORY),
        epoch=Epoch(5),
        snapshot_id=OffsetAndEpoch(Epoch(3), Offset(40)),
        position=100,
        max_bytes=4567,
        cluster_id="cluster",
    )
    response = raft.FetchSnapshotResponse(
        leader_id=LEADER, epoch=Epoch(5), snapshot_id=request.snapshot_id, size=103, position=100, data=b"end"
    )
    answer = fetch.answer_fetch_snapshot(request, response, find_address)
    assert answer.node_endpoints == (wire.FetchSnapshotNodeEndpoint(2, "127.0.0.1", 7402),)
    assert answer.topics == (
        wire.FetchSnapshotTopicResult(
            "__cluster_metadata",
            (
                wire.FetchSnapshotPartitionResult(
                    snapshot_id=wire.FetchedSnapshotId(40, 3),
                    current_leader=wire.FetchSnapshotLeader(2, 5),
                    size=103,
                    position=100,
                    unaligned_records=b"end",
                ),
            ),
        ),
    )


@pytest.mark.parametrize(("topic", "numbers"), [("other", (0,)), ("__cluster_metadata", (1,)), ("other", (0, 1))])
def test_snapshots_of_other_partitions_are_unknown(topic: str, numbers: tuple[int, ...]) -> None:
    request = snapshot_request(topic, *numbers)
    assert fetch.read_fetch_snapshot(request) is None
    [told] = fetch.refuse_fetch_snapshot(request).topics
    assert (told.name, [(one.index, one.error_code) for one in told.partitions]) == (topic, [(n, 3) for n in numbers])


def test_a_snapshot_request_with_the_id_of_another_cluster() -> None:
    request = fetch.read_fetch_snapshot(snapshot_request())
    assert request is not None
    response = raft.FetchSnapshotResponse(
        error=raft.Error.INCONSISTENT_CLUSTER_ID, leader_id=LEADER, epoch=Epoch(5), data=b""
    )
    answer = fetch.answer_fetch_snapshot(request, response, find_address)
    assert (answer.error_code, answer.topics) == (104, ())
