"""Opens TCP connections to other nodes. Looking up a name and connecting each have a time limit of their own."""

import errno
import socket
from collections.abc import Awaitable, Callable
from typing import TypeAlias

import trio

from yakt.ids import Instant
from yakt.logger import logger
from yakt.net.address import Address
from yakt.net.connect_errors import connect_error
from yakt.net.log_limiter import LogLimiter

Dial: TypeAlias = Callable[[], Awaitable[trio.abc.Stream]]
"""Opens a stream to one member, within a bounded time. Raises OSError if it cannot be reached, and in particular
ConnectionRefusedError if its host answers, but nothing listens there."""

LOOKUP_S = 60.0
"""The time limit for a DNS lookup.

The resolver waits 5 s for each silent name server, and may ask each several times.
"""
SLOW_LOOKUP_S = 1.0
CONNECT_S = 5.0
"""The time limit for connecting, over all addresses of a host together."""

_log_limiter = LogLimiter()


def dial_tcp(host: str, port: int) -> Dial:
    """Dial a member over TCP. The host name is resolved again each time."""

    async def dial() -> trio.abc.Stream:
        try:
            return await _connect(await _look_up(host, port), port)
        except OSError as exc:
            reason = connect_error(exc)
            kind = ConnectionRefusedError if reason.errno == errno.ECONNREFUSED else OSError
            raise kind(f"{Address(host, port)}: {reason.strerror or exc}") from None

    return dial


def dial_text(address: str) -> Dial:
    """Dial a node at an address that came from its hello, from the log or from another node."""

    async def dial() -> trio.abc.Stream:
        try:
            host, port = Address.parse(address)
        except ValueError as exc:
            raise OSError(f"{address!r} is not a valid address: {exc}") from None
        return await dial_tcp(host, port)()

    return dial


async def _look_up(host: str, port: int) -> list[str]:
    began = trio.current_time()
    with trio.move_on_after(LOOKUP_S):
        try:
            found = await trio.socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
        except UnicodeError:
            raise OSError("this is not a valid host name") from None
        now = Instant(trio.current_time())
        if now - began >= SLOW_LOOKUP_S:
            event = "looking up a peer's name is slow: check the name servers in /etc/resolv.conf"
            _log_limiter.log(logger.warning, host, now, event, name=host, seconds=round(now - began, 1))
        # A link-local IPv6 address is only complete with its interface number.
        return [f"{at[0]}%{at[3]}" if len(at) == 4 and at[3] else str(at[0]) for *_, at in found]
    raise OSError(f"no name server has answered for {LOOKUP_S:g} s")


async def _connect(addresses: list[str], port: int) -> trio.abc.Stream:
    failure = OSError(f"no answer for {CONNECT_S:g} s")
    for address in addresses:
        with trio.move_on_after(CONNECT_S / len(addresses)):
            try:
                return await trio.open_tcp_stream(address, port)
            except OSError as exc:
                failure = exc
    raise failure
