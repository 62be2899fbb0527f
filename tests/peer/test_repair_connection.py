"""The frames of a repair connection, and what its two ends do with bad ones."""

from pathlib import Path

import pytest
import trio
import trio.testing

from tests.repair.disks import Node, epoch_batches
from yakt.errors import CodecError
from yakt.ids import OffsetAndEpoch, ReplicaKey
from yakt.peer import repair_codec
from yakt.peer.messages import Identity
from yakt.peer.repair_codec import BatchesRequest, LogBytes, OfferRequest, SnapshotPartRequest, decode, encode
from yakt.peer.repair_connection import CONNECTIONS_MAX, RepairClient, RepairServer
from yakt.peer.repair_links import has_other_disk
from yakt.raft.messages import PeerState
from yakt.repair.outline import Offer, SourceLostError, Span

SNAPSHOT = OffsetAndEpoch(3, 7)
LOG = epoch_batches(0, 3, [2] * 5)
MESSAGES = (
    OfferRequest(),
    BatchesRequest(7, 10),
    SnapshotPartRequest(SNAPSHOT, 4096),
    Offer(spans=(Span(7, 10, 3),), snapshots={SNAPSHOT: 4100}, marks={3: 258}, leader_epoch=3),
    LogBytes(b"last"),
)


@pytest.mark.parametrize("message", MESSAGES)
def test_frames_are_as_specified(message):
    frame = encode(message)
    assert f"`{frame.hex(' ')}`" in Path(repair_codec.__file__).with_name("PROTOCOL.md").read_text(encoding="utf-8")
    assert decode(frame[4:]) == message
    for end in range(4, len(frame)):
        with pytest.raises(CodecError):
            decode(frame[4:end])


def test_the_log_of_a_leader_cannot_have_a_gap():
    with pytest.raises(CodecError, match="an offer cannot have"):
        decode(encode(Offer(spans=(Span(0, 5, 1), Span(6, 9, 1)), leader_epoch=1))[4:])


def server_of(*, is_damaged=False):
    node = Node(1, LOG).write(snapshots=(4,))
    if is_damaged:
        node.disk.flip_batch(LOG[1])
    offer, source = node.start().supply()
    return RepairServer(lambda: offer, source)


def connect(nursery, server):
    ours, theirs = trio.testing.memory_stream_pair()

    async def serve():
        async with theirs:
            await server.serve(theirs)

    nursery.start_soon(serve)
    return ours


@pytest.mark.parametrize("is_damaged", [False, True])
async def test_a_request_for_what_a_node_lacks_gets_an_empty_answer(nursery, is_damaged):
    client = RepairClient(1, connect(nursery, server_of(is_damaged=is_damaged)))
    for start, end in ((-1, 5), (11, 20), (7, 3), (2**63 - 1, -1)):
        assert not await trio.to_thread.run_sync(client.batches, start, end)
    for snapshot, position in ((SNAPSHOT, -1), (SNAPSHOT, 2**63 - 1), (OffsetAndEpoch(-1, -1), 0)):
        assert not await trio.to_thread.run_sync(client.snapshot_part, snapshot, position)
    assert await trio.to_thread.run_sync(client.batches, 5, 9) == LOG[3:5]
    assert await trio.to_thread.run_sync(client.snapshot_part, SNAPSHOT, 0)


@pytest.mark.parametrize("sent", [b"", b"\xff" * 4, bytes(4), b"\0\0\0\1\x09", encode(Offer())])
async def test_a_bad_frame_or_silence_ends_only_its_connection(nursery, autojump_clock, sent):
    stream = connect(nursery, server_of())
    await stream.send_all(sent)
    assert not await stream.receive_some()


async def test_too_many_connections_close_the_oldest(nursery):
    server, clients = server_of(), []
    for _ in range(CONNECTIONS_MAX + 1):
        clients.append(RepairClient(1, connect(nursery, server)))
        await clients[-1].offer()
    assert (await clients[1].offer()).spans
    with pytest.raises(SourceLostError):
        await clients[0].offer()


async def test_a_peer_that_hangs_is_given_up(autojump_clock):
    with pytest.raises(SourceLostError, match="has not answered"):
        await RepairClient(1, trio.testing.memory_stream_pair()[0]).offer()


def test_a_voter_with_another_disk_is_believed_only_after_a_newer_voter_set():
    def node(node_id, disk, voters_offset):
        standing = PeerState(b"l" * 16, (1, 2), voters_offset, disks=(ReplicaKey(2, b"old"),))
        return Identity(
            protocol_min=1, protocol_max=1, cluster_id="c", node_id=node_id, directory_id=disk, standing=standing
        )

    peers = (node(2, b"old", 5), node(2, b"new", 5), node(2, b"new", 6))
    assert [has_other_disk(node(1, b"own", 5), peer) for peer in peers] == [False, True, False]
