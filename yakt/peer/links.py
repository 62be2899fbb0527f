"""The links of one node to the others of its cluster: keeps them connected and hands over their messages.

Theory of operation. A pair of nodes has two connections. Each node sends its requests over the one that it dialled, and
answers the other's requests over the one that it accepted. So the two need not agree on one connection, and a lost one
loses the requests of one side only. After a failure a node waits before it dials again, longer each time and with
jitter, but it dials at once when the other node has connected to it. There is at most one connection in each direction:
a new one replaces the old, which is most likely half open.

A node dials those that its configuration or the log names. Any other node of the cluster may connect to it, to follow
the log as an observer. Whoever connects is told where the voters are: they may have moved, or changed since the
configuration of a new node was written.

Which data directory belongs to a voter's id is known to the core; `PeerEvents.peer_met` asks it.

`addresses.py` knows where the nodes are, `dialling.py` and `accepting.py` make the connections, and `local_end.py` has
what those two share. `duplicates.py` notices when two processes take turns as one node.
`repair_connection.py` serves the peers whose log is damaged.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial

import attrs
import trio

from yakt.ids import NodeId
from yakt.metadata.reasons import Reason
from yakt.net.debug_log import logged_connection
from yakt.peer import codec
from yakt.peer.accepting import AwaitedHellos, serve_accepted
from yakt.peer.addresses import KnownNode, KnownNodes
from yakt.peer.connection import (
    DEFAULT_LIMITS,
    ConnectionLimits,
)
from yakt.peer.dial import Dial
from yakt.peer.dialling import keep_dialling
from yakt.peer.direct import remote_address
from yakt.peer.duplicate_watch import watch_duplicates
from yakt.peer.local_end import LocalEnd, PeerEvents
from yakt.peer.messages import (
    Addresses,
    ForwardRequest,
    Identity,
    PingRequest,
)
from yakt.peer.repair_connection import RepairServer
from yakt.peer.security import PeerSecurity
from yakt.raft.foreign_logs import ForeignLogsReport
from yakt.raft.messages import Message, PeerState, Request
from yakt.tasks import ContainFailure

FORWARDED_MAX = 65536
"""Requests forwarded to one member that wait for their response; beyond that the oldest is forgotten."""


@attrs.frozen
class LinkStatistics:
    """The state of the links with one member. `protocol` is 0 while this node has no connection that it dialled."""

    peer: NodeId
    dialled: bool
    accepted: bool
    protocol: int
    trouble: str | None
    """Why this node's outgoing connection to the member is down; None while it is open."""


class Links:
    """All links of one node. `members` are the other voters of the configuration, each with the function that dials
    it."""

    def __init__(
        self,
        me: Identity,
        members: Mapping[NodeId, Dial],
        events: PeerEvents,
        *,
        random: Callable[[], float],
        limits: ConnectionLimits = DEFAULT_LIMITS,
        security: PeerSecurity | None = None,
        standing: Callable[[], PeerState | None] = lambda: None,
        repairs: RepairServer | None = None,
    ) -> None:
        """Without `security`, the links are not encrypted, and any node of the cluster may connect.

        `standing` returns the part of this node's hello that changes. Without `repairs`, damaged peers are refused.
        """
        self.members = KnownNodes(me.node_id, members)
        self._end = LocalEnd(
            me=me,
            members=self.members,
            events=events,
            random=random,
            limits=limits,
            security=security,
            standing=standing,
        )
        self._repairs = repairs
        self._reported_duplicates: dict[NodeId, tuple[Reason, float]] = {}

    def send(self, to: NodeId, message: Message, correlation: int) -> bool:
        """Send a message of the core, with its log bytes filled in; False if it was dropped.

        A response goes over the connection that its request came on; if that was lost, the response is dropped.
        """
        member = self.members.get(to)
        if member is None:
            return False
        if isinstance(message, Request):
            return member.dialled is not None and member.dialled.send_request(message, correlation)
        return member.accepted is not None and member.accepted.send_response(message, correlation)

    def forward(self, to: NodeId, request: ForwardRequest, correlation: int) -> bool:
        """Send commands to the leader. False: they were not sent. Otherwise `forward_answered` or `link_lost` follows.

        One request has at most `codec.FORWARD_LINES_MAX` lines and `codec.FORWARD_SIZE_MAX` bytes, where each line
        counts 4 bytes more than it has. Raises ValueError for more.
        """
        if len(request.lines) > codec.FORWARD_LINES_MAX:
            raise ValueError(f"{len(request.lines)} lines in one request, at most {codec.FORWARD_LINES_MAX}")
        size = sum(map(len, request.lines)) + 4 * len(request.lines)
        if size > codec.FORWARD_SIZE_MAX:
            raise ValueError(f"lines of {size} bytes in one request, at most {codec.FORWARD_SIZE_MAX}")
        member = self.members.get(to)
        if member is None or member.dialled is None or not member.dialled.send_request(request, correlation):
            return False
        member.forwarded[correlation] = len(request.lines)
        if len(member.forwarded) > FORWARDED_MAX:
            del member.forwarded[next(iter(member.forwarded))]
        return True

    def report_foreign_logs(self, report: ForeignLogsReport) -> None:
        """Send a report to every connected node. A full queue drops it."""
        for _, member in self.members.items():
            if (connection := member.dialled or member.accepted) is not None:
                connection.send_request(PingRequest(report), 0)

    def disconnect(self, node: NodeId) -> None:
        """Close the connections with a node, so that both exchange new hellos."""
        member = self.members.get(node, KnownNode())
        for connection in (member.dialled, member.accepted):
            if connection is not None:
                connection.close("the two nodes have to exchange new hellos")

    def addresses(self, node: NodeId) -> Addresses | None:
        """The other addresses of `node`, from its last hello; None if there was none."""
        known = self.identity(node)
        return known.addresses if known is not None else None

    def identity(self, node: NodeId) -> Identity | None:
        """The last hello of `node`; None if there was none."""
        if node == self._end.me.node_id:
            return self._end.me
        member = self.members.get(node)
        return member.known if member is not None else None

    def current_hellos(self) -> list[Identity]:
        """The hellos of this node and of all connected ones. Any other node may return with different settings."""
        connected = (member for _, member in self.members.items() if member.dialled or member.accepted)
        return [self._end.me, *(member.known for member in connected if member.known is not None)]

    def statistics(self) -> tuple[LinkStatistics, ...]:
        """The state of the links with each node that this one dials, in the order of node ids."""
        return tuple(
            LinkStatistics(
                peer=node,
                dialled=member.dialled is not None,
                accepted=member.accepted is not None,
                protocol=member.dialled.protocol if member.dialled is not None else 0,
                trouble=member.trouble,
            )
            for node, member in sorted(self.members.items())
            if member.is_named
        )

    async def run(self, listeners: Sequence[trio.abc.Listener[trio.abc.Stream]]) -> None:
        """Dial every member and serve the connections that come in, until cancelled."""
        async with trio.open_nursery() as nursery:
            self.members.start_dialling = lambda node, member: nursery.start_soon(
                keep_dialling, self._end, node, member
            )
            for node, member in self.members.items():
                self.members.dial_if_named(node, member)
            nursery.start_soon(_prepare_codecs)
            nursery.start_soon(watch_duplicates, self._end, self._reported_duplicates)
            serve = partial(_serve_contained, self._end, AwaitedHellos(), self._repairs)
            await trio.serve_listeners(serve, list(listeners), handler_nursery=nursery)


async def _serve_contained(
    end: LocalEnd, hellos: AwaitedHellos, repairs: RepairServer | None, stream: trio.abc.Stream
) -> None:
    """Anybody can connect, so a failure of one accepted connection must not close the links to the other nodes."""
    with logged_connection("peer", remote_address(stream)[1]), ContainFailure("peer connection"):
        await serve_accepted(end, hellos, repairs, stream)


async def _prepare_codecs() -> None:
    """Compile the codecs early, which makes the first failover about 15 ms faster."""
    for _ in codec.prepare(codec.PROTOCOL_MAX):
        await trio.lowlevel.checkpoint()
