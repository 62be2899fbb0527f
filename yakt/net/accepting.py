"""Accepts clients as fast as the budget allows, and tells whether one has given up while it waited."""

import os
import select
import socket
from contextlib import suppress

import trio

from yakt import budget

_HUNG_UP = select.POLLHUP | select.POLLERR | getattr(select, "POLLRDHUP", 0)


class EagerListener(trio.abc.Listener[trio.SocketStream]):
    """Wraps a Trio listener to accept many clients at once. Trio's own listener accepts one client per pass of the
    event loop, which is only a few per second under load.

    New clients are accepted before existing ones are served, so that they wait where `budget.backlogs` can count them.
    """

    def __init__(self, listener: trio.SocketListener) -> None:
        self._listener = listener
        self._socket = socket.socket(fileno=os.dup(listener.socket.fileno()))
        self._socket.setblocking(False)

    async def accept(self) -> trio.SocketStream:
        await budget.wait(budget.CONNECTIONS, is_begun=True)
        with suppress(OSError):  # no client is waiting, or an error that Trio's listener knows how to handle
            return trio.SocketStream(trio.socket.from_stdlib_socket(self._socket.accept()[0]))
        return await self._listener.accept()

    async def aclose(self) -> None:
        self._socket.close()
        await self._listener.aclose()


async def is_still_there(work: budget.Work, fd: int) -> bool:
    """Wait until the budget allows this work for a client. False if the client disconnected during a long wait."""
    return await budget.wait(work) < budget.LATE_S or not has_hung_up(fd)


def has_hung_up(fd: int) -> bool:
    """Whether the other end of a socket has closed it. Nothing is read."""
    poll = select.poll()
    poll.register(fd, _HUNG_UP)
    return bool(poll.poll(0))
