"""One connection: the messages it hands over, what ends it, and its timeouts."""

import socket
import struct
from collections.abc import Awaitable, Callable
from typing import TypeAlias

import attrs
import pytest
import trio
import trio.testing

from yakt.errors import RemoteProtocolError, StorageError
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch, Uuid
from yakt.peer import codec
from yakt.peer.codec import PeerApi
from yakt.peer.connection import (
    DEFAULT_LIMITS,
    ConnectionLimits,
    PeerConnection,
    receive_hello,
    receive_welcome,
    send_hello,
)
from yakt.peer.messages import (
    ForwardRequest,
    ForwardResponse,
    Identity,
    PeerMessage,
    PingRequest,
    PingResponse,
    Welcome,
)
from yakt.raft.messages import (
    FetchRequest,
    FetchResponse,
    FetchSnapshotRequest,
    FetchSnapshotResponse,
    ReadIndexRequest,
    ReadIndexResponse,
)
from yakt.wire.frame import FrameDecoder

PEER = Identity(protocol_min=1, protocol_max=1, cluster_id="c", node_id=NodeId(2), directory_id=Uuid(b"2" * 16))
ASK = ReadIndexRequest(epoch=Epoch(3))
ANSWER = ReadIndexResponse(leader_id=NodeId(1), epoch=Epoch(3), offset=Offset(7))
FETCH = FetchRequest(
    replica=None, epoch=Epoch(1), fetch_offset=Offset(0), last_fetched_epoch=Epoch(0), max_wait_ms=0, max_bytes=1
)
FETCHED = FetchResponse(leader_id=NodeId(1), epoch=Epoch(1))
SNAPSHOT = OffsetAndEpoch(Epoch(1), Offset(5))
CHUNK_ASKED = FetchSnapshotRequest(replica=None, epoch=Epoch(1), snapshot_id=SNAPSHOT, position=0, max_bytes=1)
CHUNK = FetchSnapshotResponse(
    leader_id=NodeId(1), epoch=Epoch(1), snapshot_id=SNAPSHOT, size=10**6, data=bytes(200_000)
)
Work: TypeAlias = Callable[[], Awaitable[None]]


@attrs.define
class Side:
    """A connection, and what it handed over: each message with its correlation id, and None at the end of a turn."""

    connection: PeerConnection
    heard: list[tuple[PeerMessage, int] | None]

    @property
    def messages(self) -> list[tuple[PeerMessage, int]]:
        return [one for one in self.heard if one is not None]


def side(stream: trio.abc.Stream, *, dialled: bool, limits: ConnectionLimits = DEFAULT_LIMITS, **more) -> Side:
    heard: list[tuple[PeerMessage, int] | None] = []
    connection = PeerConnection(
        stream,
        PEER,
        1,
        dialled=dialled,
        recognizes_peer=True,
        limits=limits,
        receive=lambda _connection, message, correlation: heard.append((message, correlation)),
        turn_ended=lambda: heard.append(None),
        **more,
    )
    return Side(connection, heard)


def frame(api: PeerApi, message: PeerMessage, correlation: int = 1) -> bytes:
    return b"".join(codec.encode(api, message, correlation, 1))


async def test_a_request_and_its_response(autojump_clock: trio.testing.MockClock) -> None:
    here, there = trio.testing.memory_stream_pair()
    asker, answerer = side(here, dialled=True), side(there, dialled=False)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(asker.connection.run)
        nursery.start_soon(answerer.connection.run)
        assert asker.connection.send_request(ASK, 5)
        await trio.testing.wait_all_tasks_blocked()
        assert answerer.heard == [(ASK, 5), None]
        assert answerer.connection.send_response(ANSWER, 5)
        await trio.testing.wait_all_tasks_blocked()
        assert asker.heard == [(ANSWER, 5), None]
        nursery.cancel_scope.cancel()


async def test_a_response_is_sent_only_over_the_connection_of_its_request(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """A restarted peer may use a correlation id again that an earlier request had."""
    here, there = trio.testing.memory_stream_pair()
    answerer = side(there, dialled=False)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(answerer.connection.run)
        assert not answerer.connection.send_response(ANSWER, 5)
        await here.send_all(frame(PeerApi.READ_INDEX, ASK, 5))
        await trio.testing.wait_all_tasks_blocked()
        assert not answerer.connection.send_response(ANSWER, 4)
        assert answerer.connection.send_response(ANSWER, 5)
        assert not answerer.connection.send_response(ANSWER, 5), "a request has one response"
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize("order", [1, -1])
async def test_requests_of_different_kinds_with_the_same_id_each_get_their_response(nursery, order):
    here, there = trio.testing.memory_stream_pair()
    asker, answerer = side(here, dialled=True), side(there, dialled=False)
    nursery.start_soon(asker.connection.run)
    nursery.start_soon(answerer.connection.run)
    for request in (FETCH, ForwardRequest(client="", address="", timeout_ms=1, lines=()), ASK):
        asker.connection.send_request(request, 1)
    await trio.testing.wait_all_tasks_blocked()

    responses = [FETCHED, ForwardResponse(()), ANSWER][::order]
    assert all(answerer.connection.send_response(response, 1) for response in responses)
    await trio.testing.wait_all_tasks_blocked()
    assert asker.messages == [(response, 1) for response in responses]


async def test_a_message_that_cannot_be_encoded_ends_only_its_connection():
    here, _ = trio.testing.memory_stream_pair()
    connection = side(here, dialled=True).connection
    assert not connection.send_request(ReadIndexRequest(epoch=Epoch(2**31)), 1)
    assert "2147483648 is not a valid int32" in connection.reason


async def test_the_number_of_unanswered_requests_is_limited(
    autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("yakt.peer.connection.UNANSWERED_MAX", 256)
    here, there = trio.testing.memory_stream_pair()
    answerer = side(there, dialled=False)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(answerer.connection.run)
        for number in range(1000):
            await here.send_all(frame(PeerApi.READ_INDEX, ASK, number))
        await trio.testing.wait_all_tasks_blocked()
        assert sum(answerer.connection.send_response(ANSWER, number) for number in range(1000)) == 256
        nursery.cancel_scope.cancel()


async def test_all_messages_of_one_read_are_one_turn(autojump_clock: trio.testing.MockClock) -> None:
    here, there = trio.testing.memory_stream_pair()
    answerer = side(there, dialled=False)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(answerer.connection.run)
        await here.send_all(frame(PeerApi.READ_INDEX, ASK, 1) + frame(PeerApi.FETCH, FETCH, 2))
        await trio.testing.wait_all_tasks_blocked()
        assert answerer.heard == [(ASK, 1), (FETCH, 2), None]
        nursery.cancel_scope.cancel()


async def test_frames_that_arrive_byte_by_byte(autojump_clock: trio.testing.MockClock) -> None:
    here, there = trio.testing.memory_stream_pair()
    answerer = side(there, dialled=False)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(answerer.connection.run)
        for byte in frame(PeerApi.READ_INDEX, ASK, 1) + frame(PeerApi.FETCH, FETCH, 2):
            await here.send_all(bytes([byte]))
            await trio.testing.wait_all_tasks_blocked()
        assert answerer.messages == [(ASK, 1), (FETCH, 2)]
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize(
    ("data", "why"),
    [
        (b"", "the peer closed the connection"),
        (frame(PeerApi.READ_INDEX, ASK)[:-1], "the peer closed the connection inside a frame"),
        (b"GET / HTTP/1.1\r\n\r\n", "a frame of 1195725856 bytes"),
        (b"\x7f\xff\xff\xff", "a frame of 2147483647 bytes"),
        (b"\xff\xff\xff\xff", "a frame of -1 bytes"),
        ((codec.REQUEST_SIZE_MAX + 1).to_bytes(4, "big"), "a frame of 1048577 bytes"),
        (b"\0\0\0\5abcde", "shorter than its header"),
        (frame(PeerApi.READ_INDEX, ANSWER), "ReadIndexResponse was sent in the wrong direction"),
    ],
)
async def test_messages_before_a_bad_frame_are_handed_over(
    data: bytes, why: str, autojump_clock: trio.testing.MockClock
) -> None:
    here, there = trio.testing.memory_stream_pair()
    answerer = side(there, dialled=False)
    reasons: list[str] = []

    async def run() -> None:
        reasons.append(await answerer.connection.run())

    async with trio.open_nursery() as nursery:
        nursery.start_soon(run)
        await here.send_all(frame(PeerApi.FETCH, FETCH))
        await trio.testing.wait_all_tasks_blocked()
        await here.send_all(data)
        if "closed" in why:
            await here.aclose()
    assert why in reasons[0]
    assert answerer.messages == [(FETCH, 1)]
    assert answerer.heard[-1] is None, "the turn is ended for the messages that came"
    assert not answerer.connection.send_response(FETCHED, 1), "the connection has ended"


async def test_a_request_over_a_dialled_connection_ends_it(autojump_clock: trio.testing.MockClock) -> None:
    here, there = trio.testing.memory_stream_pair()
    asker = side(there, dialled=True)
    await here.send_all(frame(PeerApi.FETCH, FETCH))
    assert "FetchRequest was sent in the wrong direction" in await asker.connection.run()
    assert asker.messages == []


async def test_an_idle_connection_stays_open(autojump_clock: trio.testing.MockClock) -> None:
    here, there = trio.testing.memory_stream_pair()
    sides = side(here, dialled=True), side(there, dialled=False)
    async with trio.open_nursery() as nursery:
        for one in sides:
            nursery.start_soon(one.connection.run)
        await trio.sleep(3600)
        assert [one.connection.reason for one in sides] == [None, None]
        assert [one.messages for one in sides] == [[], []], "pings are not handed over"
        nursery.cancel_scope.cancel()


async def test_a_half_open_connection_is_pinged_and_closed(autojump_clock: trio.testing.MockClock) -> None:
    here, there = trio.testing.memory_stream_pair()
    began = trio.current_time()
    asker = side(there, dialled=True)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(asker.connection.run)
        await here.receive_some()
        assert trio.current_time() - began == pytest.approx(DEFAULT_LIMITS.ping_after_s)
        # A Pong in time starts the wait anew.
        await here.send_all(frame(PeerApi.PING, PingResponse(), 0))
        await trio.sleep(DEFAULT_LIMITS.silence_timeout_s - 0.1)
        assert asker.connection.reason is None
        # Silence ends the connection.
    assert asker.connection.reason == "the peer was silent for 10 s"
    assert trio.current_time() - began == pytest.approx(DEFAULT_LIMITS.ping_after_s + DEFAULT_LIMITS.silence_timeout_s)


async def test_a_process_that_was_stopped_for_a_minute_does_not_take_its_peers_for_silent(
    mock_clock: trio.testing.MockClock,
) -> None:
    """When it goes on, all its deadlines have passed at once; the peer must get the time to answer."""
    here, there = trio.testing.memory_stream_pair()
    sides = side(here, dialled=True), side(there, dialled=False)
    async with trio.open_nursery() as nursery:
        for one in sides:
            nursery.start_soon(one.connection.run)
        await trio.testing.wait_all_tasks_blocked()
        mock_clock.jump(60)
        await trio.testing.wait_all_tasks_blocked()
        mock_clock.jump(1)
        await trio.testing.wait_all_tasks_blocked()
        assert [one.connection.reason for one in sides] == [None, None]
        nursery.cancel_scope.cancel()


async def test_a_peer_that_does_not_read_is_disconnected_and_its_queue_is_limited(
    autojump_clock: trio.testing.MockClock,
) -> None:
    here, there = trio.testing.lockstep_stream_pair()  # a send waits until the other side has read it
    limits = attrs.evolve(DEFAULT_LIMITS, outbox_bytes_max=500_000)
    answerer = side(there, dialled=False, limits=limits)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(answerer.connection.run)
        for correlation in range(100):
            await here.send_all(frame(PeerApi.FETCH_SNAPSHOT, CHUNK_ASKED, correlation))
            await trio.testing.wait_all_tasks_blocked()
        sent = [answerer.connection.send_response(CHUNK, correlation) for correlation in range(100)]
        assert sent == [True] * 2 + [False] * 98
        assert answerer.connection.dropped == 98

        async def keep_talking() -> None:
            with trio.move_on_after(60):
                while answerer.connection.reason is None:
                    await here.send_all(frame(PeerApi.PING, PingRequest(), 0))
                    await trio.sleep(1)

        await keep_talking()
        assert answerer.connection.reason == "the peer read nothing for 30 s"


async def test_a_fetch_response_overtakes_snapshot_pieces(autojump_clock: trio.testing.MockClock) -> None:
    here, there = trio.testing.lockstep_stream_pair()
    answerer = side(there, dialled=False)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(answerer.connection.run)
        for correlation in range(4):
            await here.send_all(frame(PeerApi.FETCH_SNAPSHOT, CHUNK_ASKED, correlation))
        await here.send_all(frame(PeerApi.FETCH, FETCH, 9))
        await trio.testing.wait_all_tasks_blocked()
        for correlation in range(4):
            answerer.connection.send_response(CHUNK, correlation)
        await trio.testing.wait_all_tasks_blocked()  # the first chunk is on its way
        answerer.connection.send_response(FETCHED, 9)
        decoder, heard = FrameDecoder(codec.RESPONSE_SIZE_MAX), []
        while len(heard) < 5:
            heard += [codec.decode(payload, 1).correlation for payload in decoder.feed(await here.receive_some(65536))]
        assert heard == [0, 9, 1, 2, 3]
        nursery.cancel_scope.cancel()


async def test_a_storage_error_is_not_taken_for_a_lost_connection() -> None:
    """A failed disk must end the node at once; the turn is not ended either."""
    here, there = trio.testing.memory_stream_pair()
    turns: list[None] = []

    def receive(_connection: PeerConnection, _message: PeerMessage, _correlation: int) -> None:
        raise StorageError("quorum-state: fdatasync: EIO")

    connection = PeerConnection(
        there,
        PEER,
        1,
        dialled=False,
        recognizes_peer=True,
        limits=DEFAULT_LIMITS,
        receive=receive,
        turn_ended=lambda: turns.append(None),
    )
    await here.send_all(frame(PeerApi.READ_INDEX, ASK))
    with pytest.raises(ExceptionGroup) as caught:
        await connection.run()
    assert caught.group_contains(StorageError)
    assert turns == []


# Hellos


async def test_no_byte_after_the_hello_is_read_with_it() -> None:
    here, there = trio.testing.memory_stream_pair()
    await send_hello(here, PEER)
    await here.send_all(b"after")
    assert await receive_hello(there) == PEER
    assert await there.receive_some() == b"after"
    await send_hello(there, Welcome(protocol=1, identity=PEER))
    assert await receive_welcome(here) == Welcome(protocol=1, identity=PEER)


@pytest.mark.parametrize(
    ("data", "why"),
    [
        (b"", "the connection was closed before the hello"),
        (codec.encode_hello(PEER)[:-1], "the connection was closed inside the hello"),
        (b"\x7f\xff\xff\xff", "the first frame has 2147483647 bytes"),
        (b"\xff\xff\xff\xff", "the first frame has -1 bytes"),
        (b"\0\0\0\0", "the first frame has 0 bytes"),
        (b"\0\0\x10\x01", "the first frame has 4097 bytes"),
        (b"GET / HTTP/1.1\r\n\r\n", "the first frame has 1195725856 bytes"),
        (b"\0\0\0\x04QUIC", "does not come from a YAKt node"),
        (b"\0\0\0\x05YAKt\0", "byte"),
    ],
)
async def test_anything_but_a_hello_is_an_error(data: bytes, why: str) -> None:
    here, there = trio.testing.memory_stream_pair()
    await here.send_all(data)
    await here.aclose()
    with pytest.raises(RemoteProtocolError, match=why):
        await receive_hello(there)


# On real sockets, where sends go straight to the kernel


HANGS_S = 60.0
"""None of this takes so long unless it hangs."""


async def socket_pair() -> tuple[trio.SocketStream, trio.SocketStream]:
    listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
    async with listeners[0] as listener:
        here = await trio.open_tcp_stream("127.0.0.1", listener.socket.getsockname()[1])
        return here, await listener.accept()


async def test_a_frame_is_written_to_an_idle_socket_without_a_task() -> None:
    here, there = await socket_pair()
    async with here, there:
        asker = side(here, dialled=True)
        assert asker.connection.send_request(ASK, 5)  # no task of the connection has been started
        with trio.fail_after(HANGS_S):
            assert await there.receive_some() == frame(PeerApi.READ_INDEX, ASK, 5)


async def test_frames_that_a_full_socket_does_not_take_follow_in_order() -> None:
    here, there = await socket_pair()
    there.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 18)  # otherwise the buffer may grow and take everything
    async with here, there:
        answerer = side(there, dialled=False)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(answerer.connection.run)
            for correlation in range(100):
                await here.send_all(frame(PeerApi.FETCH_SNAPSHOT, CHUNK_ASKED, correlation))
            with trio.fail_after(HANGS_S):
                while len(answerer.messages) < 100:
                    await trio.testing.wait_all_tasks_blocked(0.001)
            taken = [number for number in range(100) if answerer.connection.send_response(CHUNK, number)]
            assert 16 < len(taken) < 100, "as much as the kernel's buffers and the queue of 16 MiB hold"
            decoder, heard = FrameDecoder(codec.RESPONSE_SIZE_MAX), []
            with trio.fail_after(HANGS_S):
                while len(heard) < len(taken):
                    for payload in decoder.feed(await here.receive_some(1 << 20)):
                        found = codec.decode(payload, 1)
                        assert found.message == CHUNK
                        heard.append(found.correlation)
            assert heard == taken
            nursery.cancel_scope.cancel()


async def test_a_connection_reset_is_the_reason_given() -> None:
    here, there = await socket_pair()
    async with there:
        answerer = side(there, dialled=True)
        here.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        await here.aclose()  # RST, not FIN
        with trio.fail_after(HANGS_S):
            await trio.lowlevel.wait_readable(there.socket)
            assert not answerer.connection.send_request(ASK, 1)
            assert "cannot send" in await answerer.connection.run()


async def test_a_late_answer_does_not_count_for_the_next_ping(autojump_clock):
    here, there = trio.testing.memory_stream_pair()
    measured, pings = [], []
    asker = side(there, dialled=True, round_trip_measured=lambda _, seconds: measured.append(seconds))
    async with trio.open_nursery() as nursery:
        nursery.start_soon(asker.connection.run)
        while len(pings) < 2:
            if correlation := codec.decode((await here.receive_some())[4:], 1).correlation:
                pings.append(correlation)
            else:  # The peer is not silent, but its answers to the measuring pings wait.
                await trio.sleep(0.001)
                await here.send_all(frame(PeerApi.PING, PingResponse(), 0))
        for correlation in pings:
            await trio.sleep(0.5)
            await here.send_all(frame(PeerApi.PING, PingResponse(), correlation))
        await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()
    assert measured == pytest.approx([1.5]), "the first ping took that long, and the second only waited behind it"


async def test_round_trips_are_measured_once_a_second_even_after_a_dropped_answer(autojump_clock):
    here, there = trio.testing.memory_stream_pair()
    measured, sent_at = [], []
    asker = side(there, dialled=True, round_trip_measured=lambda _, seconds: measured.append(seconds))
    async with trio.open_nursery() as nursery:
        nursery.start_soon(asker.connection.run)
        delays = [0.3, 0.1, 0.1, 0.9, None, 0.2]
        while delays:
            ping = codec.decode((await here.receive_some())[4:], 1)
            delay = 0.001
            if ping.correlation:  # The pings after a silence are answered at once, and are no measurements.
                sent_at.append(trio.current_time())
                delay = delays.pop(0)
            if delay is not None:
                await trio.sleep(delay)
                await here.send_all(frame(PeerApi.PING, PingResponse(), ping.correlation))
        await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()
    assert measured == pytest.approx([0.3, 0.1, 0.1, 0.9, 0.2])
    assert sent_at == pytest.approx([0, 0.3, 0.4, 1.4, 2.4, 3.4])


async def test_round_trips_are_still_measured_when_the_ids_of_pings_start_again(autojump_clock, nursery):
    here, there = trio.testing.memory_stream_pair()
    measured = []
    nursery.start_soon(
        side(here, dialled=True, round_trip_measured=lambda *found: measured.append(found)).connection.run
    )
    nursery.start_soon(side(there, dialled=False).connection.run)
    await trio.sleep(105)
    assert len(measured) >= 105
