"""Connections to the nodes that are measured, with the TLS files and the login that the environment names."""

import os
import ssl
import time
from functools import lru_cache

from yakt.client.blocking_connection import BlockingConnection
from yakt.client.lines import end_word
from yakt.client.login import choose_login
from yakt.client.requests import LOGIN_S
from yakt.client.tls import find_tls
from yakt.errors import YaktError
from yakt.line.program_options import CONNECTION_OPTIONS
from yakt.net.address import Address


class BenchError(YaktError):
    """The cluster cannot be measured."""


def connect(address: Address) -> BlockingConnection:
    """A connection that has logged in. Raises OSError, and BenchError if the user or the password is wrong."""
    tls = _context(tuple(os.environ.get(option.variable) for option in CONNECTION_OPTIONS.values()))
    login = choose_login(None, None)
    connection = BlockingConnection(address, tls=tls)
    try:
        if login is not None:
            [reply] = exchange(connection, [login.line], LOGIN_S)
            if not reply.startswith("OK"):
                raise BenchError(f"{address} refuses the login: {reply}")
    except BaseException:
        connection.close()
        raise
    return connection


def exchange(connection: BlockingConnection, lines: list[str], timeout_s: float) -> list[str]:
    """Send lines together; the last line of the reply to each. Raises OSError, also after that much silence."""
    connection.send(*lines, deadline=time.monotonic() + timeout_s)
    ends: list[str] = []
    while len(ends) < len(lines):
        received = connection.receive_lines(time.monotonic() + timeout_s)
        ends += [line.decode("utf-8", "replace") for line in received if end_word(line)]
    return ends


@lru_cache(1)
def _context(_environment: tuple[str | None, ...]) -> ssl.SSLContext | None:
    """One TLS context while the environment stays the same, because creating it takes longer than a handshake."""
    return find_tls()
