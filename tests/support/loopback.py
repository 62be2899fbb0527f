"""Loopback addresses, as far as systems differ in them."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from yakt.net.address import Address


@contextmanager
def refusing_address() -> Iterator[Address]:
    """An address that refuses connections, and whose port no other test can get.

    On macOS, a port that is only bound drops connection attempts. So this port belongs to the client of a connection.
    """
    with socket.create_server(("127.0.0.1", 0)) as server, socket.socket() as client:
        client.bind(("127.0.0.1", 0))
        client.connect(server.getsockname())
        yield Address(*client.getsockname())


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


needs_ipv6 = pytest.mark.skipif(not has_ipv6(), reason="this machine has no ::1")
