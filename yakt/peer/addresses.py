"""Tracks the other nodes that this node knows, their addresses, and where each address came from.

Opens no connection.
"""

from collections.abc import Callable, Mapping, Sequence

import attrs
import trio

from yakt.errors import RemoteProtocolError
from yakt.ids import NodeId, ReplicaKey
from yakt.net.certificates import CertificateTrouble
from yakt.peer.connection import (
    PeerConnection,
)
from yakt.peer.dial import Dial, dial_text
from yakt.peer.messages import (
    Identity,
    PeerAddress,
)
from yakt.peer.security import Newcomers, PeerSecurity, host_of

OBSERVERS_MAX = 100
"""The most connected nodes that neither the configuration nor the log names."""
TOLD_SIZE_MAX = 2000
"""The most characters of addresses in one welcome."""


@attrs.define
class KnownNode:
    """What is known of one other node, and the connections with it."""

    configured: Dial | None = None
    logged_address: str = ""
    """Where the log says that this voter is reached; empty if it does not."""
    told_address: str = ""
    """The address that another node's welcome gave for this node; empty if there was none."""
    is_dialling: bool = False
    """Whether a task is dialling this node, or serving the dialled connection."""
    dialled: PeerConnection | None = None
    accepted: PeerConnection | None = None
    welcomes_under_way: int = 0
    """How many of this node's hellos were accepted, but are still being answered. It counts as connected meanwhile.
    Otherwise, two voters that have moved and connect at the same moment would never learn each other's address."""
    forwarded: dict[int, int] = attrs.field(factory=dict)
    """The requests that were forwarded over `dialled` and not answered: by correlation id, how many lines each has."""
    known: Identity | None = None
    """The node's identity, from its last hello."""
    trouble: str | None = None
    was_refused: bool = False
    """Whether the last attempt got "connection refused": the host is up, but nothing listens there."""
    logged_troubles: set[str] = attrs.field(factory=set)
    """The connection errors that have been logged since the node was last reached."""
    reached_us: trio.Event = attrs.field(factory=trio.Event)
    """Set when the other node connects to this one. That shows that it is running, so it is dialled at once."""

    @property
    def is_named(self) -> bool:
        """Whether the configuration, the log or another node names this peer, so that it must be dialled."""
        return self.configured is not None or self.logged_address != "" or self.told_address != ""

    @property
    def address(self) -> str:
        """The voter's address: the one from its own hello while it is connected, and otherwise the one from the log."""
        if self.configured is None and not self.logged_address:
            return ""
        is_connected = self.accepted is not None or self.dialled is not None or self.welcomes_under_way > 0
        said = self.known.peer if self.known is not None and is_connected else ""
        return said or self.logged_address

    def next_dial(self, failures: int) -> Dial:
        """Return how to dial the peer next. Its known addresses are tried in turn, since it may have moved."""
        ways = self.dials
        return ways[failures % len(ways)]

    @property
    def dials(self) -> list[Dial]:
        """A way to dial each known address of the peer.

        The address from the peer's own hello is used only while the peer is connected to this node.
        """
        said = self.known.peer if self.known is not None and self.accepted is not None else ""
        ways = [] if self.configured is None else [self.configured]
        ways += [dial_text(text) for text in dict.fromkeys((self.logged_address, said, self.told_address)) if text]
        return ways

    @property
    def counted(self) -> ReplicaKey | None:
        """The connected replica that counts as a voter, if there is one."""
        for link in (self.accepted, self.dialled):
            if link is not None and link.recognizes_peer:
                return link.peer.key
        return None


class KnownNodes(dict[NodeId, KnownNode]):
    """The nodes that are named, and those that are connected."""

    def __init__(self, own_id: NodeId, configured: Mapping[NodeId, Dial]) -> None:
        super().__init__({node: KnownNode(dial) for node, dial in configured.items()})
        self._own_id = own_id
        self._newcomers = Newcomers()
        self._logged: Mapping[NodeId, str] = {}
        self.start_dialling: Callable[[NodeId, KnownNode], None] | None = None
        """Starts a task that dials a member as long as it is named; None until the links run."""

    def dial_if_named(self, node: NodeId, member: KnownNode) -> None:
        """Have a node dialled if it is named, unless a task does that already."""
        if self.start_dialling is not None and member.is_named and not member.is_dialling:
            member.is_dialling = True
            self.start_dialling(node, member)

    def name_voters(self, addresses: Mapping[NodeId, str]) -> None:
        """The log names these voters, each with the address at which it is reached, if that is known."""
        self._logged = addresses
        for node in addresses:
            self._newcomers.expect(node, "")  # so that its address does not admit it again after a removal
        for node in {*self, *addresses} - {self._own_id}:
            member = self.setdefault(node, KnownNode())
            if member.logged_address and node not in addresses:
                member.told_address = ""  # The voter was removed, so this address is out of date.
            member.logged_address = addresses.get(node, "")
            self.dial_if_named(node, member)
        self.forget_observers()

    def logged_hosts(self) -> dict[NodeId, str]:
        """The hosts of the voters that the log names, this node included; empty where it has none."""
        return {node: host_of(address) for node, address in self._logged.items()}

    def expect(self, node: NodeId, address: str) -> None:
        """Accept a certificate for the host of `address` as that of `node` for a while, because an administrator wants
        to add it as a voter."""
        self._newcomers.expect(node, address)

    def certificate_refusal(self, node: NodeId) -> str | None:
        """Why a node that has just connected with this id was refused for the names in its certificate."""
        return self._newcomers.refusal_of(node) or None

    def check_certificate(self, security: PeerSecurity, stream: trio.abc.Stream, node: NodeId) -> None:
        """Raise RemoteProtocolError unless the other side's certificate is valid for `node`.

        For a node that this one does not know, an address reported by another node is accepted: the node may have been
        added while this one was down.
        """
        member = self.get(node, KnownNode())
        told = member.told_address if member.configured is None else ""
        try:
            security.check(stream, node, member.logged_address or told, self._newcomers.address_of(node))
        except RemoteProtocolError as exc:
            self._newcomers.note_refusal(node, CertificateTrouble(exc))
            raise
        self._newcomers.note_refusal(node, "")

    def take_addresses(self, others: Sequence[PeerAddress]) -> None:
        """Remember where another node reaches the voters."""
        for other in others:
            if other.node_id != self._own_id and (other.node_id in self or self.has_place):
                member = self.setdefault(other.node_id, KnownNode())
                member.told_address = other.address
                self.dial_if_named(other.node_id, member)

    def addresses_for(self, node: NodeId) -> tuple[PeerAddress, ...]:
        """Return the addresses of the voters other than `node`, as many as fit into a welcome."""
        others, size = [], 0
        for other, member in self.items():
            size += len(member.address)
            if other != node and member.address and size <= TOLD_SIZE_MAX:
                others.append(PeerAddress(other, member.address))
        return tuple(others)

    @property
    def has_place(self) -> bool:
        """Whether there is a free slot for another node that neither the configuration nor the log names."""
        named = (member.configured is not None or member.logged_address for member in self.values())
        return sum(not is_named for is_named in named) < OBSERVERS_MAX

    def forget_observers(self) -> None:
        """Forget every node that is neither named nor connected."""
        for node, member in list(self.items()):
            if not member.is_named and not member.is_dialling and member.accepted is None:
                del self[node]
