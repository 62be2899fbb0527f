"""TLS between the nodes: which certificate is valid for which node, and how a cluster migrates to TLS.

PROTOCOL.md specifies it under "TLS". While `is_optional`, a node accepts and opens both kinds of connections, so that
the nodes of a running cluster can be changed one after the other.
"""

import ssl
from collections.abc import Mapping

import attrs
import trio

from yakt.errors import RemoteProtocolError
from yakt.ids import NodeId
from yakt.net.address import Address
from yakt.net.certificates import CertificateTrouble, explain_decoding_error, name_problem, subject_of
from yakt.net.credentials import Credentials
from yakt.net.tls_socket import TlsStream, comes_with_tls, shake_hands
from yakt.peer.messages import Identity

EXPECTED_S = 600.0
"""Seconds after QUORUM ADD for which its address admits a node that is not a voter yet."""
REFUSED_S = 10.0
"""Seconds for which a refusal is remembered. A refused node reconnects within a second."""
NEWCOMERS_MAX = 100


@attrs.frozen
class PeerSecurity:
    """The TLS of one node's links. `hosts` are those of the voters in the configuration."""

    credentials: Credentials
    cluster_id: str
    hosts: Mapping[NodeId, str]
    is_optional: bool = False

    async def accept(self, stream: trio.abc.Stream) -> trio.abc.Stream:
        """Do the handshake on an accepted connection. Raises BrokenResourceError if that fails."""
        assert isinstance(stream, trio.SocketStream)
        if self.is_optional:
            try:
                if not await comes_with_tls(stream):
                    return stream
            except OSError as exc:
                raise trio.BrokenResourceError(str(exc)) from exc
        return await shake_hands(TlsStream(stream, self.credentials.for_peers, server_side=True))

    async def dial(self, stream: trio.abc.Stream) -> trio.abc.Stream:
        """Do the TLS handshake on a connection that this node has opened. Raises BrokenResourceError if that fails."""
        assert isinstance(stream, trio.SocketStream)
        return await shake_hands(TlsStream(stream, self.credentials.for_dialling, server_side=False))

    def check(self, stream: trio.abc.Stream, node: NodeId, *addresses: str) -> None:
        """Raise RemoteProtocolError if the certificate of the other side is not valid for `node`.

        `addresses` are as for `hosts_of`.
        """
        if not isinstance(stream, TlsStream):
            return
        try:
            certificate = stream.socket.certificate
        except (ValueError, ssl.SSLError) as exc:
            refusal = f"its certificate is refused, because {explain_decoding_error(exc)}"
            raise RemoteProtocolError(CertificateTrouble(refusal)) from None
        assert certificate is not None
        hosts = self.hosts_of(node, *addresses)
        problem = name_problem(certificate, self.cluster_id, node, hosts, self.credentials.dns_names)
        if problem is not None:
            der = stream.socket.certificate_der
            assert der is not None
            raise RemoteProtocolError(CertificateTrouble(f"its certificate {subject_of(der)} {problem}"))

    def hosts_of(self, node: NodeId, *addresses: str) -> set[str]:
        """Return the hosts of `node`, from the configuration and from the given addresses, of which some may be empty.

        The address from the node's own hello must not be among them. Otherwise, anyone with a certificate for any host
        could act as a node, and read and change everything.
        """
        known = {self.hosts[node]} if node in self.hosts else set()
        return known | {host_of(address) for address in addresses if address}

    def why_unanswered(self, me: Identity) -> str:
        """Explain why a peer may have closed the connection after the handshake.

        A node gives no reason when it refuses a certificate.
        """
        names = ", ".join(self.credentials.names) or "no host"
        return CertificateTrouble(
            "it closed the connection without an answer, which happens when it does not accept this node's "
            f"certificate ({self.credentials.subject}, for {names}) as that of node {me.node_id}: its log says why. A "
            f"node that is not in its `voters` is admitted by QUORUM ADD id={me.node_id} "
            f"address={me.peer or 'HOST:PORT'}"
        )


class Newcomers:
    """Nodes that an administrator has announced by their addresses, and nodes that were refused for their certificates.

    Both are forgotten after a while, and the oldest first if there are too many.
    """

    def __init__(self) -> None:
        self._expected: dict[NodeId, tuple[str, float]] = {}
        self._refused: dict[NodeId, tuple[str, float]] = {}

    def expect(self, node: NodeId, address: str) -> None:
        _remember(self._expected, node, address, EXPECTED_S)

    def address_of(self, node: NodeId) -> str:
        """Return the announced address of `node`; empty if the node is not expected."""
        return _recall(self._expected, node)

    def note_refusal(self, node: NodeId, why: str) -> None:
        """Record why the certificate of `node` was refused. An empty `why` means that it was accepted."""
        _remember(self._refused, node, why, REFUSED_S)

    def refusal_of(self, node: NodeId) -> str:
        """Return why the certificate of `node` was recently refused; empty if it was not."""
        return _recall(self._refused, node)


def _remember(table: dict[NodeId, tuple[str, float]], node: NodeId, text: str, seconds: float) -> None:
    table.pop(node, None)
    table[node] = (text, trio.current_time() + seconds)
    if len(table) > NEWCOMERS_MAX:
        del table[next(iter(table))]


def _recall(table: dict[NodeId, tuple[str, float]], node: NodeId) -> str:
    text, until = table.get(node, ("", 0.0))
    return text if trio.current_time() < until else ""


def host_of(address: str) -> str:
    """Return the host of `address`; empty if the address is invalid."""
    try:
        return Address.parse(address).host
    except ValueError:
        return ""
