"""This node's end of every link, whoever dialled: its hello, and where the messages that arrive go."""

from collections.abc import Callable
from functools import partial
from typing import Protocol

import attrs
import trio

from yakt.errors import RemoteProtocolError
from yakt.ids import ZERO_UUID, Instant, NodeId
from yakt.metadata.reasons import Reason
from yakt.net.certificates import CertificateTrouble
from yakt.net.log_limiter import LogLimiter
from yakt.peer.addresses import KnownNode, KnownNodes
from yakt.peer.connection import (
    ConnectionLimits,
    PeerConnection,
)
from yakt.peer.duplicates import DuplicateDetector
from yakt.peer.messages import (
    ForwardRequest,
    ForwardResponse,
    Identity,
    PeerMessage,
    PingRequest,
    PingResponse,
)
from yakt.peer.security import PeerSecurity
from yakt.raft.events import DialProgress
from yakt.raft.foreign_logs import ForeignLogsReport
from yakt.raft.messages import Message, PeerState


class PeerEvents(Protocol):
    """The events that the links report. None of these functions may wait; `turn_ended` follows each group of calls."""

    def peer_met(self, peer: Identity) -> bool:
        """A hello of `peer` came in. Returns whether this node recognizes it as a voter."""

    def stranger_met(self, peer: Identity) -> None:
        """A hello of a node of another lineage came in. The connection is closed."""

    def duplicate_changed(self, node: NodeId, reason: Reason | None) -> None:
        """Several processes run as `node`, which may be this node; None if that has ended. No `turn_ended` follows."""

    def bytes_arrived(self, source: NodeId) -> None:
        """A part of a response of `source` has arrived, and the rest has not."""

    def round_trip_measured(self, peer: NodeId, seconds: float) -> None:
        """`peer` has answered a ping after this time."""

    def dialled(self, peer: NodeId, progress: DialProgress) -> None:
        """An attempt to reach `peer` has made this progress."""

    def link_opened(self, peer: NodeId, recognized_as_voter: bool) -> None:
        """Requests to `peer` can be sent. `recognized_as_voter`: it counts this node as a voter."""

    def link_lost(self, peer: NodeId) -> None:
        """Requests that were sent to `peer`, forwarded commands included, will get no response."""

    def received(self, source: NodeId, message: Message, correlation: int) -> None:
        """A request of `source`, or its response to a request of this node."""

    def forwarded(self, source: NodeId, request: ForwardRequest, reply: Callable[[ForwardResponse], None]) -> None:
        """`source` forwards commands to this node. `reply` must be called once; it does nothing after a lost link."""

    def forward_answered(self, source: NodeId, response: ForwardResponse, correlation: int) -> None:
        """The response to `Links.forward`."""

    def foreign_logs_reported(self, source: NodeId, report: ForeignLogsReport) -> None:
        """`source` says which brokers have metadata logs of another lineage."""

    def turn_ended(self) -> None:
        """All events of one turn have been reported."""


@attrs.define(eq=False)
class HelloEnd:
    """What a node needs to exchange hellos. A node that waits for a repair has no more than this."""

    me: Identity
    members: KnownNodes
    limits: ConnectionLimits
    security: PeerSecurity | None
    _standing: Callable[[], PeerState | None]
    _log_limiter: LogLimiter = attrs.Factory(LogLimiter)

    def hello(self) -> Identity:
        return attrs.evolve(self.me, standing=self._standing())

    def check_still_true(self, hello: Identity) -> None:
        """Raise RemoteProtocolError if this node has joined a named lineage since it sent `hello`, or if its file
        names other voters by now.

        Such a change closes an established connection. It cannot reach one whose hellos are still under way.
        """
        then = hello.standing
        now = self._standing()
        if then is None or now is None:
            return
        has_other_lineage = (then.lineage_id or ZERO_UUID) != (now.lineage_id or ZERO_UUID)
        if has_other_lineage or then.named_in_file != now.named_in_file:
            raise RemoteProtocolError("the two nodes have to exchange new hellos")

    def log(self, log: Callable[..., object], about: str, event: str, **details: object) -> None:
        """Log a line about a peer or host, unless there was one a moment ago."""
        self._log_limiter.log(log, about, Instant(trio.current_time()), event, **details)


@attrs.define(eq=False, kw_only=True)
class LocalEnd(HelloEnd):
    """What dialling and accepting share. The fields are the arguments of `Links`."""

    events: PeerEvents
    random: Callable[[], float]
    duplicates: DuplicateDetector = attrs.Factory(lambda self: DuplicateDetector(self.me.key), takes_self=True)

    def meet(self, member: KnownNode, peer: Identity) -> bool:
        """Remember a member's hello; returns whether the member is recognized as a voter."""
        member.known = peer
        recognized = self.events.peer_met(peer)
        self.events.turn_ended()
        return recognized

    def report_dial(self, node: NodeId, progress: DialProgress) -> None:
        self.events.dialled(node, progress)
        self.events.turn_ended()

    def meet_stranger(self, peer: Identity) -> None:
        self.events.stranger_met(peer)
        self.events.turn_ended()

    def look_for_duplicate(self, connection: PeerConnection, source_host: str = "") -> None:
        """Note an open connection, and ping its process if another one has the same directory id."""
        now = trio.current_time()
        if self.duplicates.note_connected(connection.peer, now, source_host):
            connection.probe(partial(self.duplicates.note_answer, connection.peer, now))

    def connection(
        self, stream: trio.abc.Stream, peer: Identity, protocol: int, *, dialled: bool, recognizes_peer: bool
    ) -> PeerConnection:
        # One of the two connections is enough. An observer is not dialled, so it has only the accepted one.
        measures = dialled or not self.members.get(peer.node_id, KnownNode()).is_named
        return PeerConnection(
            stream,
            peer,
            protocol,
            dialled=dialled,
            recognizes_peer=recognizes_peer,
            limits=self.limits,
            receive=self._receive,
            turn_ended=self.events.turn_ended,
            bytes_arrived=self.events.bytes_arrived,
            round_trip_measured=self.events.round_trip_measured if measures else None,
        )

    def _receive(self, connection: PeerConnection, message: PeerMessage, correlation: int) -> None:
        if isinstance(message, ForwardRequest):

            def reply(response: ForwardResponse) -> None:
                if not connection.send_response(response, correlation):
                    # Raft repeats its requests, but a forwarded command must not be repeated. Closing the
                    # connection tells the other node at once that the outcome is unknown.
                    connection.close("the peer does not read the responses to what it forwarded")

            self.events.forwarded(connection.node, message, reply)
        elif isinstance(message, ForwardResponse):
            self._take_forward_answer(connection.node, message, correlation)
        elif isinstance(message, PingRequest) and message.foreign_logs is not None:
            self.events.foreign_logs_reported(connection.node, message.foreign_logs)
        else:
            assert not isinstance(message, (PingRequest, PingResponse)), "the connection answers pings itself"
            self.events.received(connection.node, message, correlation)

    def _take_forward_answer(self, source: NodeId, response: ForwardResponse, correlation: int) -> None:
        lines = self.members[source].forwarded.pop(correlation, None)
        if lines is None:
            return
        if lines != len(response.results):
            raise RemoteProtocolError(f"{len(response.results)} results came for {lines} forwarded lines")
        self.events.forward_answered(source, response, correlation)


def describe(exc: Exception) -> str:
    """One line that names the cause of an error, not the exception that Trio wrapped it in."""
    cause = exc.__cause__ if isinstance(exc, trio.BrokenResourceError) else None
    reason = next(iter((cause or exc).args), None)
    return reason if isinstance(reason, CertificateTrouble) else str(cause or exc) or type(exc).__name__
