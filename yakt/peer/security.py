"""TLS between the nodes: whose certificate speaks for which node, and how a cluster changes over to TLS.

PROTOCOL.md specifies it under "TLS". While `is_optional`, a node takes and dials both kinds of connections, so that the
nodes of a running cluster can be changed one after the other.
"""

from collections.abc import Mapping

import attrs
import trio

from yakt.errors import RemoteProtocolError
from yakt.ids import NodeId
from yakt.net.address import Address
from yakt.net.certificates import name_problem, subject_of
from yakt.net.credentials import Credentials
from yakt.net.tls_socket import TlsStream, comes_with_tls, shake_hands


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
        """The same on a connection that this node has opened."""
        assert isinstance(stream, trio.SocketStream)
        return await shake_hands(TlsStream(stream, self.credentials.for_dialling, server_side=False))

    def check(self, stream: trio.abc.Stream, node: NodeId, logged_address: str) -> None:
        """Raise RemoteProtocolError if the certificate of the other side does not speak for this node."""
        if not isinstance(stream, TlsStream):
            return
        certificate = stream.socket.certificate
        assert certificate is not None
        hosts = self.hosts_of(node, logged_address)
        problem = name_problem(certificate, self.cluster_id, node, hosts, self.credentials.dns_names)
        if problem is not None:
            der = stream.socket.certificate_der
            assert der is not None
            raise RemoteProtocolError(f"its certificate {subject_of(der)} {problem}")

    def hosts_of(self, node: NodeId, logged_address: str) -> set[str]:
        """Where this node is reached, as the configuration and the log say. What it says of itself does not count:
        otherwise, whoever has the certificate of any host could be a node there, and read and change everything."""
        known = {self.hosts[node]} if node in self.hosts else set()
        return known | ({_host_of(logged_address)} if logged_address else set())


def _host_of(address: str) -> str:
    try:
        return Address.parse(address).host
    except ValueError:
        return ""
