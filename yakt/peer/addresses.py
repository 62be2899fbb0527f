"""The other nodes that one node knows of, where each is reached, and who said so. Opens no connection."""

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
"""Connected nodes that neither the configuration nor the log names."""
TOLD_SIZE_MAX = 2000
"""The addresses that a node tells another, in characters."""


@attrs.define
class KnownNode:
    """What is known of one other node, and the connections with it."""

    configured: Dial | None = None
    logged_address: str = ""
    """Where the log says that this voter is reached; empty if it does not."""
    told_address: str = ""
    """Where another node reaches it, which said so in its welcome; empty if none did."""
    is_dialling: bool = False
    """Whether a task dials it, or serves the connection that it dialled."""
    dialled: PeerConnection | None = None
    accepted: PeerConnection | None = None
    forwarded: dict[int, int] = attrs.field(factory=dict)
    """The requests that were forwarded over `dialled` and not answered: by correlation id, how many lines each has."""
    known: Identity | None = None
    """From its last hello."""
    trouble: str | None = None
    was_refused: bool = False
    """Its host answered the last attempt, but nothing listened there."""
    logged_troubles: set[str] = attrs.field(factory=set)
    """Why it could not be reached since it last was, as the log says."""
    reached_us: trio.Event = attrs.field(factory=trio.Event)
    """Set when it connects to this node: it is running, so it is dialled at once."""

    @property
    def is_named(self) -> bool:
        """Whether the configuration, the log or another node names it, so that it is to be dialled."""
        return self.configured is not None or self.logged_address != "" or self.told_address != ""

    @property
    def address(self) -> str:
        """Where a voter is reached: as it says itself while it is connected, or else as the log has it."""
        if self.configured is None and not self.logged_address:
            return ""
        is_connected = self.accepted is not None or self.dialled is not None
        said = self.known.peer if self.known is not None and is_connected else ""
        return said or self.logged_address

    def next_dial(self, failures: int) -> Dial:
        """Where to dial it: at each known address in turn, since it may have moved.

        What it says of itself counts only while it is connected to this node.
        """
        said = self.known.peer if self.known is not None and self.accepted is not None else ""
        ways = [] if self.configured is None else [self.configured]
        ways += [dial_text(text) for text in dict.fromkeys((self.logged_address, said, self.told_address)) if text]
        return ways[failures % len(ways)]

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
            self._newcomers.expect(node, "")  # so that it is not let in again once it has been removed
        for node in {*self, *addresses} - {self._own_id}:
            member = self.setdefault(node, KnownNode())
            if member.logged_address and node not in addresses:
                member.told_address = ""  # It was removed: what others have said of it is out of date.
            member.logged_address = addresses.get(node, "")
            self.dial_if_named(node, member)
        self.forget_observers()

    def logged_hosts(self) -> dict[NodeId, str]:
        """The hosts of the voters that the log names, this node included; empty where it has none."""
        return {node: host_of(address) for node, address in self._logged.items()}

    def expect(self, node: NodeId, address: str) -> None:
        """An administrator wants this node to vote: for a while, a certificate for its host speaks for it."""
        self._newcomers.expect(node, address)

    def certificate_refusal(self, node: NodeId) -> str | None:
        """Why a node that has just connected with this id was refused for the names in its certificate."""
        return self._newcomers.refusal_of(node) or None

    def check_certificate(self, security: PeerSecurity, stream: trio.abc.Stream, node: NodeId) -> None:
        """Raise RemoteProtocolError unless the other side is this node.

        Another node's word counts for one that this node does not know: it may have been added while this one was away.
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
        """Where this node reaches the voters, without `node`; as many as a welcome has place for."""
        others, size = [], 0
        for other, member in self.items():
            size += len(member.address)
            if other != node and member.address and size <= TOLD_SIZE_MAX:
                others.append(PeerAddress(other, member.address))
        return tuple(others)

    @property
    def has_place(self) -> bool:
        """Whether one more node is welcome that neither the configuration nor the log names."""
        named = (member.configured is not None or member.logged_address for member in self.values())
        return sum(not is_named for is_named in named) < OBSERVERS_MAX

    def forget_observers(self) -> None:
        """Keep nothing of a node that is neither named nor connected."""
        for node, member in list(self.items()):
            if not member.is_named and not member.is_dialling and member.accepted is None:
                del self[node]
