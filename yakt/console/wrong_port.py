"""Finds out whether an address that gave no reply is an HTTP or Kafka port instead of a node's line port.

Clients call this only after a command has failed, and only for the addresses that the user named.
"""

import struct
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from yakt.client.blocking_connection import BlockingConnection
from yakt.client.servers import DEFAULT_PORT
from yakt.console.connection_options import ConnectionOptions
from yakt.console.output import complain
from yakt.net.address import Address
from yakt.quoting import shell_word

if TYPE_CHECKING:
    import ssl

ANSWER_S = 1.0
_HTTP_REQUEST = b"GET /livez HTTP/1.0\r\n\r\n"
_TLS_ALERT = b"\x15\x03"
"""What a Kafka listener with TLS sends to a client without TLS, before it closes the connection."""
_CORRELATION_ID = b"YAKt"
_API_VERSIONS = struct.pack(">ihh4sh", 10, 18, 0, _CORRELATION_ID, 0)
"""Version 0 of Kafka's ApiVersions request, with an empty client id. A broker answers it before any login."""
_FIRST_API = slice(14, 16)
"""The key of the first API in the response, after the size, the correlation id, the error code and the count."""
_PRODUCE = bytes(2)
"""Only brokers offer Produce. It has the lowest key, and Kafka lists its APIs in the order of their keys."""
_ADVICE = f"--server needs a node's line port, such as {DEFAULT_PORT} (see [line] in its configuration)"
_TLS_SETTINGS = "put its TLS and login settings into --command-config FILE"


class WrongPort(NamedTuple):
    """`is_certain`: the port has answered in another protocol, so it cannot have carried out a command."""

    text: str
    is_certain: bool = True
    broker_advice: str = ""
    """How to use the port with `--bootstrap-server`. Empty if it cannot be that of a broker."""


def diagnose_port(address: Address, tls: "ssl.SSLContext | None") -> WrongPort | None:
    """Return what is wrong with the port, or None if it is a line port, hangs or cannot be reached.

    HTTP is tried first, because a line port also answers Kafka's request, to tell Kafka clients of their mistake.
    """
    try:
        reply = _exchange(address, tls, _HTTP_REQUEST)
        if reply and not reply.startswith(_TLS_ALERT):
            return WrongPort(f"{address} is an HTTP port; {_ADVICE}") if reply.startswith(b"HTTP/") else None
        versions = _exchange(address, tls, _API_VERSIONS)
    except OSError:
        return None
    option = f"--bootstrap-server {shell_word(address)}"
    if versions[4:8] != _CORRELATION_ID:
        return WrongPort(
            f"{address} closes connections without a reply, like a peer port or a Kafka port with TLS; {_ADVICE}",
            is_certain=False,
            broker_advice=f"if {address} is a Kafka broker, give {option} instead, and {_TLS_SETTINGS}",
        )
    text = f"{address} is a Kafka port; {_ADVICE}"
    if versions[_FIRST_API] != _PRODUCE:  # a controller's listener, which --bootstrap-server refuses
        return WrongPort(text)
    with_tls = "" if tls is None else f", and {_TLS_SETTINGS}"
    return WrongPort(text, broker_advice=f"to ask the Kafka broker at that port, give {option} instead{with_tls}")


def report_wrong_ports(arguments: Mapping[str, str]) -> None:
    """Explain on standard error why a subcommand with these connection options may have reached no node."""
    options = ConnectionOptions.from_arguments(arguments)
    tls = options.find_tls()
    for server in options.find_servers():
        # A subcommand has the same exit status if a node has answered, but knows no leader.
        with suppress(OSError), BlockingConnection(server, tls=tls) as connection:
            connection.send("HELLO 1")
            if not connection.receive_lines(time.monotonic() + ANSWER_S)[0].startswith(b"HTTP/"):
                continue
        if (wrong := diagnose_port(server, tls)) is not None:
            complain(f"yakt: {wrong.text}")


def _exchange(address: Address, tls: "ssl.SSLContext | None", request: bytes) -> bytes:
    """The first sixteen bytes of the reply, or none if the server closes the connection. Raises OSError."""
    with BlockingConnection(address, tls=tls) as connection, connection.socket.makefile("rb") as stream:
        connection.socket.settimeout(ANSWER_S)
        try:
            connection.socket.sendall(request)
            return stream.read(16)
        except ConnectionError:
            return b""
