"""Opens the sockets that a node listens on, or says why that failed and what to do."""

import errno
import socket
from collections.abc import Iterator
from contextlib import closing, contextmanager

import msgspec
import trio

from yakt.config.settings import Listener
from yakt.errors import ConfigError
from yakt.logger import logger
from yakt.net.address import Address
from yakt.net.listening import explain_listen_error, is_name, loopback_warning

NAME_WAIT_S = 300.0
"""Seconds that a node waits for its own host name to resolve. DNS may take this long to learn of a new machine or
address.
"""
NAME_PAUSE_S = 1.0
NOT_HERE = (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT)


class ListenError(ConfigError):
    """The address of the listener `table` cannot be used."""

    def __init__(self, table: str, reason: str) -> None:
        super().__init__([f"{reason} @ $.{table}.listen"])
        self.table, self.reason = table, reason


class OpenListener(msgspec.Struct, frozen=True):
    """A listener whose sockets are bound. `address` is what other nodes and clients are told to connect to."""

    sockets: list[trio.SocketListener]
    address: Address
    is_private: bool = False
    """Whether only this process itself may connect. Only the line protocol listener can be private."""

    def close(self) -> None:
        """Close the sockets. The port is free once those of `borrow_sockets` are closed too."""
        for one in self.sockets:
            one.socket.close()


@contextmanager
def borrow_sockets(listener: OpenListener) -> Iterator[OpenListener]:
    """Duplicates of a listener's sockets, for a task that closes its sockets when it fails.

    The port stays bound meanwhile, so that no other process can take it, and clients wait until the task runs again.
    """
    with closing(msgspec.structs.replace(listener, sockets=[])) as borrowed:
        for one in listener.sockets:
            borrowed.sockets.append(trio.SocketListener(one.socket.dup()))
        yield borrowed


async def open_listener(listener: Listener, table: str) -> OpenListener:
    """Listen as the configuration says in `[table]`. Raises ListenError."""
    listen, began, has_warned = listener.listen, trio.current_time(), False
    while True:
        try:
            return _opened(listener, table, await _listen(listen))
        except OSError as exc:
            problem = ListenError(table, explain_listen_error(exc, listen))
            may_come = is_name(listen.host) and (isinstance(exc, socket.gaierror) or exc.errno in NOT_HERE)
            if not may_come or trio.current_time() - began >= NAME_WAIT_S:
                raise problem from exc
        if not has_warned:
            has_warned = True
            logger.warning(
                f"waiting up to {NAME_WAIT_S:g} s for {listen.host} to resolve to this machine", reason=str(problem)
            )
        await trio.sleep(NAME_PAUSE_S)


def _opened(listener: Listener, table: str, sockets: list[trio.SocketListener]) -> OpenListener:
    bound = [one.socket.getsockname() for one in sockets]
    if (warning := loopback_warning(listener.listen, [place[0] for place in bound])) is not None:
        logger.warning(f"{warning} @ $.{table}.listen")
    return OpenListener(sockets, listener.advertised_address(int(bound[0][1])))


async def _listen(address: Address) -> list[trio.SocketListener]:
    """Sockets on one port, for those addresses of the host that this machine has. Raises OSError if it has none.

    `[::]` gets a socket of its own for IPv4, so that its clients have the addresses that ACLs know them by.
    """
    if address.host == "::":
        hosts = ["::", "0.0.0.0"]
    elif is_name(address.host):
        found = await trio.socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM)
        hosts = [f"{at[0]}%{at[3]}" if len(at) == 4 and at[3] else str(at[0]) for *_, at in found]
    else:
        hosts = [address.host]
    sockets: list[trio.SocketListener] = []
    failure = OSError(errno.EADDRNOTAVAIL, "it has no address")
    for host in dict.fromkeys(hosts):
        port = sockets[0].socket.getsockname()[1] if sockets else address.port
        try:
            sockets += await trio.open_tcp_listeners(port, host=host)
        except OSError as exc:
            failure = exc
            if sockets and address.host == "::":
                logger.warning("serving IPv6 only", reason=explain_listen_error(exc, Address(host, port)))
            elif exc.errno not in NOT_HERE:
                for one in sockets:
                    one.socket.close()
                raise
    if not sockets:
        raise failure
    return sockets
