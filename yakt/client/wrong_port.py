"""Finds out whether an address that gave no reply is an HTTP or Kafka port instead of a node's line port.

Clients call this only after a command has failed, and only for the addresses that the user named.
"""

import struct
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from yakt.client.blocking_connection import BlockingConnection
from yakt.client.output import complain
from yakt.client.servers import DEFAULT_PORT, find_servers
from yakt.client.tls import find_tls
from yakt.net.address import Address

if TYPE_CHECKING:
    import ssl

ANSWER_S = 1.0
_HTTP_REQUEST = b"GET /livez HTTP/1.0\r\n\r\n"
_CORRELATION_ID = b"YAKt"
_API_VERSIONS = struct.pack(">ihh4sh", 10, 18, 0, _CORRELATION_ID, 0)
"""Version 0 of Kafka's ApiVersions request, with an empty client id. A broker answers it before any login."""
_ADVICE = f"--server needs a node's line port, such as {DEFAULT_PORT} (see [line] in its configuration)"


class WrongPort(NamedTuple):
    """`is_certain`: the port has answered in another protocol, so it cannot have carried out a command."""

    text: str
    is_certain: bool = True


def diagnose_port(address: Address, tls: "ssl.SSLContext | None") -> WrongPort | None:
    """Return what is wrong with the port, or None if it is a line port, hangs or cannot be reached.

    HTTP is tried first, because a line port also answers Kafka's request, to tell Kafka clients of their mistake.
    """
    try:
        if reply := _exchange(address, tls, _HTTP_REQUEST):
            return WrongPort(f"{address} is an HTTP port; {_ADVICE}") if reply.startswith(b"HTTP/") else None
        if _exchange(address, tls, _API_VERSIONS)[4:8] == _CORRELATION_ID:
            return WrongPort(f"{address} is a Kafka port; {_ADVICE}")
    except OSError:
        return None
    return WrongPort(
        f"{address} closes connections without a reply, like a peer port or a Kafka port with TLS; {_ADVICE}",
        is_certain=False,
    )


def report_wrong_ports(arguments: Mapping[str, str]) -> None:
    """Explain on standard error why a subcommand with these connection options may have reached no node."""
    tls = find_tls(arguments.get("ca"), arguments.get("cert"), arguments.get("key"))
    for server in find_servers(arguments["server"]):
        # A subcommand has the same exit status if a node has answered, but knows no leader.
        with suppress(OSError), BlockingConnection(server, tls=tls) as connection:
            connection.send("HELLO 1")
            if not connection.receive_lines(time.monotonic() + ANSWER_S)[0].startswith(b"HTTP/"):
                continue
        if (wrong := diagnose_port(server, tls)) is not None:
            complain(f"yakt: {wrong.text}")


def _exchange(address: Address, tls: "ssl.SSLContext | None", request: bytes) -> bytes:
    """The first eight bytes of the reply, or none if the server closes the connection. Raises OSError."""
    with BlockingConnection(address, tls=tls) as connection, connection.socket.makefile("rb") as stream:
        connection.socket.settimeout(ANSWER_S)
        try:
            connection.socket.sendall(request)
            return stream.read(8)
        except ConnectionError:
            return b""
