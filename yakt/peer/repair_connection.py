"""Both ends of a repair connection, over which a damaged node reads the log of a peer (see `yakt.repair`).

The hellos and the TLS checks are those of every connection. After them, the node that dialled sends one request at a
time. Nothing on such a connection reaches the Raft core, so the peer does not count the damaged node as alive.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TypeVar

import attrs
import trio

from yakt import budget
from yakt.batch import RecordBatch
from yakt.errors import CodecError, RemoteProtocolError
from yakt.ids import NodeId, Offset, OffsetAndEpoch
from yakt.peer import codec, repair_codec
from yakt.peer.connection import receive_exactly, send_hello
from yakt.peer.hello import check_hello
from yakt.peer.local_end import HelloEnd, describe
from yakt.peer.messages import Identity, Refusal, Welcome
from yakt.peer.repair_codec import (
    REPAIR_PROTOCOL,
    BatchesRequest,
    LogBytes,
    OfferRequest,
    RepairMessage,
    SnapshotPartRequest,
)
from yakt.repair.outline import Offer, Source, SourceLostError
from yakt.wire import batch as wire

CONNECTIONS_MAX = 16
"""The most repair connections that a node serves. A further one closes the oldest, which is most likely half open."""
IDLE_S = 600.0
"""How long a connection may be without a request. The damaged node may be copying from another source meanwhile."""
RESPONSE_S = 30.0

_Response = TypeVar("_Response", Offer, LogBytes)


def for_repair(identity: Identity) -> Identity:
    """A node's identity on a repair connection."""
    return attrs.evolve(identity, protocol_min=REPAIR_PROTOCOL, protocol_max=REPAIR_PROTOCOL)


def asks_for_repair(hello: Identity) -> bool:
    """Whether this hello opens a repair connection."""
    return hello.protocol_min == REPAIR_PROTOCOL


@attrs.define(eq=False)
class RepairServer:
    """Supplies this node's batches and snapshots to damaged peers."""

    _offer: Callable[[], Offer]
    _source: Source
    _connections: list[trio.CancelScope] = attrs.field(init=False, factory=list)

    async def welcome(self, end: HelloEnd, stream: trio.abc.Stream, hello: Identity) -> None:
        """Answer a hello whose certificate was checked. Raises RemoteProtocolError if the peer is refused."""
        me = for_repair(end.hello())
        verdict = check_hello(me, hello, None, has_place=True)
        others = end.members.addresses_for(hello.node_id) if verdict.refusal is Refusal.NONE else ()
        await send_hello(
            stream,
            Welcome(
                refusal=verdict.refusal, message=verdict.message, protocol=verdict.protocol, identity=me, others=others
            ),
        )
        if verdict.refusal is not Refusal.NONE:
            raise RemoteProtocolError(verdict.message)

    async def serve(self, stream: trio.abc.Stream) -> None:
        """Answer requests until the peer leaves, is silent for too long, or breaks the protocol."""
        self._connections.append(scope := trio.CancelScope())
        for oldest in self._connections[:-CONNECTIONS_MAX]:
            oldest.cancel()
        try:
            with scope, suppress(RemoteProtocolError, CodecError, trio.BrokenResourceError, trio.ClosedResourceError):
                while True:
                    scope.deadline = trio.current_time() + IDLE_S
                    request = await _receive(stream, repair_codec.REQUEST_SIZE_MAX)
                    await budget.wait(budget.CATCHING_UP)
                    await stream.send_all(repair_codec.encode(self._answer(request)))
        finally:
            self._connections.remove(scope)

    def _answer(self, request: RepairMessage) -> Offer | LogBytes:
        match request:
            case OfferRequest():
                return self._offer()
            case BatchesRequest(start, end):
                return LogBytes(b"".join(map(wire.encode, self._source.batches(start, end))))
            case SnapshotPartRequest(snapshot_id, position):
                return LogBytes(self._source.snapshot_part(snapshot_id, position))
        raise RemoteProtocolError(f"{type(request).__name__} was sent in the wrong direction")


@attrs.frozen
class RepairClient:
    """The damaged node's end of a connection. Its `Source` methods must be called from one of Trio's worker threads."""

    _node: NodeId
    _stream: trio.abc.Stream

    async def offer(self) -> Offer:
        """Ask what the peer can supply. Raises SourceLostError."""
        return await self._ask(OfferRequest(), Offer)

    def batches(self, start: Offset, end: Offset) -> Sequence[RecordBatch]:
        with suppress(CodecError):
            return wire.split(self._read(BatchesRequest(start, end)))
        return ()

    def snapshot_part(self, snapshot_id: OffsetAndEpoch, position: int) -> bytes:
        return self._read(SnapshotPartRequest(snapshot_id, position))

    def _read(self, request: RepairMessage) -> bytes:
        return trio.from_thread.run(self._ask, request, LogBytes).data

    async def _ask(self, request: RepairMessage, expected: type[_Response]) -> _Response:
        try:
            with trio.fail_after(RESPONSE_S):
                await self._stream.send_all(repair_codec.encode(request))
                response = await _receive(self._stream, codec.RESPONSE_SIZE_MAX)
        except trio.TooSlowError:
            raise SourceLostError(f"node {self._node} has not answered for {RESPONSE_S:g} s") from None
        except (RemoteProtocolError, CodecError, trio.BrokenResourceError, trio.ClosedResourceError) as exc:
            raise SourceLostError(f"the connection to node {self._node} has failed: {describe(exc)}") from None
        if not isinstance(response, expected):
            raise SourceLostError(f"node {self._node} has sent {type(response).__name__}, not {expected.__name__}")
        return response


async def _receive(stream: trio.abc.Stream, size_max: int) -> RepairMessage:
    size = int.from_bytes(await receive_exactly(stream, 4, "a frame"), "big")
    if size > size_max:
        raise RemoteProtocolError(f"a frame of {size} bytes, of which at most {size_max} are allowed")
    return repair_codec.decode(await receive_exactly(stream, size, "a frame"))
