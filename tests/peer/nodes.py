"""The links of one node, and messages to send over them."""

from collections.abc import Callable
from typing import Any

import attrs

from yakt.ids import Epoch, NodeId, Offset, Uuid
from yakt.metadata.reasons import Reason
from yakt.peer.dial import Dial
from yakt.peer.links import Links
from yakt.peer.messages import (
    ForwardRequest,
    ForwardResponse,
    Identity,
)
from yakt.peer.security import PeerSecurity
from yakt.raft.messages import Message, ReadIndexRequest, ReadIndexResponse

ASK = ReadIndexRequest(epoch=Epoch(3))
ANSWER = ReadIndexResponse(leader_id=NodeId(1), epoch=Epoch(3), offset=Offset(7))


def identity(node: int, **changes: Any) -> Identity:
    known = Identity(
        protocol_min=1,
        protocol_max=1,
        cluster_id="c",
        node_id=NodeId(node),
        directory_id=Uuid(bytes([node]) * 16),
        line=f"127.0.0.1:{7200 + node}",
    )
    return attrs.evolve(known, **changes)


class Node:
    """The links of one node, and the events they reported. It recognizes the replicas of `identity(n)` as voters."""

    def __init__(self, me: Identity, dials: dict[int, Dial], security: PeerSecurity | None = None) -> None:
        self.me = me
        self.events: list[tuple[Any, ...]] = []
        self.turns = 0
        self.round_trips: dict[NodeId, float] = {}
        self.replies: list[Callable[[ForwardResponse], None]] = []
        members = {NodeId(node): dial for node, dial in dials.items()}
        self.dial_progress = []
        self.standing = me.standing
        self.links = Links(me, members, self, random=lambda: 0.5, security=security, standing=lambda: self.standing)

    def peer_met(self, peer: Identity) -> bool:
        counts = peer.key == identity(peer.node_id).key
        self.events.append(("met", peer.node_id, counts))
        return counts

    def stranger_met(self, peer: Identity) -> None:
        self.events.append(("stranger met", peer.node_id))

    def duplicate_changed(self, node: NodeId, reason: Reason | None) -> None:
        self.events.append(("duplicate", node, reason))

    def bytes_arrived(self, source: NodeId) -> None:
        pass

    def round_trip_measured(self, peer: NodeId, seconds: float) -> None:
        self.round_trips[peer] = seconds

    def dialled(self, peer, progress):
        self.dial_progress.append((peer, progress))

    def link_opened(self, peer: NodeId, recognized_as_voter: bool) -> None:
        self.events.append(("link opened", peer, recognized_as_voter))

    def link_lost(self, peer: NodeId) -> None:
        self.events.append(("link lost", peer))

    def received(self, source: NodeId, message: Message, correlation: int) -> None:
        self.events.append(("received", source, message, correlation))

    def forwarded(self, source: NodeId, request: ForwardRequest, reply: Callable[[ForwardResponse], None]) -> None:
        self.events.append(("forwarded", source, request))
        self.replies.append(reply)

    def forward_answered(self, source: NodeId, response: ForwardResponse, correlation: int) -> None:
        self.events.append(("answered", source, response, correlation))

    def turn_ended(self) -> None:
        self.turns += 1
