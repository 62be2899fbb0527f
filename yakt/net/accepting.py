"""Accepts clients as fast as the budget allows, and tells whether one has given up while it waited."""

import os
import select
import socket
from contextlib import suppress

import trio

from yakt import budget

_HUNG_UP = select.POLLHUP | select.POLLERR | getattr(select, "POLLRDHUP", 0)


class EagerListener(trio.abc.Listener[trio.SocketStream]):
    """Takes over a listener. Trio's own accepts one client in each pass, which are only a few a second under load.

    Clients are accepted before others are served further, so that they wait where `budget.backlogs` can count them.
    """

    def __init__(self, listener: trio.SocketListener) -> None:
        self._listener = listener
        self._socket = socket.socket(fileno=os.dup(listener.socket.fileno()))
        self._socket.setblocking(False)

    async def accept(self) -> trio.SocketStream:
        await budget.wait(budget.CONNECTIONS, is_begun=True)
        with suppress(OSError):  # nobody waits, or an error that Trio's listener knows how to handle
            return trio.SocketStream(trio.socket.from_stdlib_socket(self._socket.accept()[0]))
        return await self._listener.accept()

    async def aclose(self) -> None:
        self._socket.close()
        await self._listener.aclose()


async def is_still_there(work: budget.Work, fd: int) -> bool:
    """Wait until this work may be done for the client of a socket. False if it has hung up during a long wait."""
    return await budget.wait(work) < budget.LATE_S or not has_hung_up(fd)


def has_hung_up(fd: int) -> bool:
    """Whether the other end of a socket has closed it. Nothing is read."""
    poll = select.poll()
    poll.register(fd, _HUNG_UP)
    return bool(poll.poll(0))
