"""The environment of a running node's driver: this process's clocks, its links to the other nodes, and its flusher."""

import time
from collections.abc import Callable
from contextlib import suppress
from typing import cast

import attrs
import trio

from yakt.ids import Instant, NodeId
from yakt.net.address import Address
from yakt.node.flusher import Flusher
from yakt.node.replica.environment import Flush
from yakt.node.replica.request_groups import WriteGroup
from yakt.peer.links import Links
from yakt.raft.messages import Message
from yakt.raft.voters import VoterSet
from yakt.server.forwarded import request_of


def _event_loop_clock() -> Callable[[], Instant]:
    """The clock's own function. Calling it is faster than `trio.current_time`, which looks up the clock every time."""
    return cast(Callable[[], Instant], trio.lowlevel.current_clock().current_time)


@attrs.define(eq=False)
class ServerEnvironment:
    """Implements `yakt.node.replica.environment.Environment`.

    The driver needs its environment, and the links and the flusher need the driver, so those two are set later.
    """

    peer_addresses: dict[NodeId, str]
    """The peer address of each voter, from the configuration or else from the data directory."""
    links: Links = attrs.field(init=False, repr=False)
    flusher: Flusher = attrs.field(init=False, repr=False)
    voters: VoterSet = attrs.field(init=False, repr=False)
    now: Callable[[], Instant] = attrs.Factory(_event_loop_clock)

    def wall_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def send(self, to: NodeId, message: Message, correlation: int) -> None:
        self.links.send(to, message, correlation)

    def forward(self, to: NodeId, correlation: int, group: WriteGroup) -> bool:
        return self.links.forward(to, request_of(group, to, self.now()), correlation)

    def start_flush(self, flush: Flush) -> bool:
        return self.flusher.start(flush)

    def voters_changed(self) -> None:
        record = self.voters.record
        self.links.members.name_voters({} if record is None else {one.id: one.peer_address for one in record.voters})

    def disconnect(self, peer: NodeId) -> None:
        self.links.disconnect(peer)

    def line_address(self, node: NodeId) -> str | None:
        addresses = self.links.addresses(node)
        return None if addresses is None else addresses.line

    def peer_address(self, node: NodeId) -> str | None:
        known = self.links.identity(node)
        return known.peer if known is not None and known.peer else self.peer_addresses.get(node)

    def kafka_address(self, node: NodeId) -> Address | None:
        """Where Kafka's clients reach a node: from its hello, or else from the voters' record; None if neither has
        it."""
        addresses = self.links.addresses(node)
        if addresses is not None and addresses.kafka is not None:
            with suppress(ValueError):  # Nothing has checked the text in the hello.
                return Address.parse(addresses.kafka)
        return next((Address(point.host, point.port) for point in self.voters.endpoints(node)), None)

    def link_trouble(self, node: NodeId) -> str | None:
        """Why there is no connection to a node; None while there is one."""
        for link in self.links.statistics():
            if link.peer == node:
                return None if link.dialled else link.trouble or "not tried yet"
        return self.links.members.certificate_refusal(node)

    def expect_peer(self, node: NodeId, address: str) -> None:
        """See `KnownNodes.expect`."""
        self.links.members.expect(node, address)
