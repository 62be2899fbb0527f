"""Asks the operating system which sockets are ready. One task can then serve thousands of them."""

import os
import select
import selectors
import socket
import sys
from collections.abc import Callable, Sequence
from typing import Protocol

READ, WRITE = select.POLLIN, select.POLLOUT
"""The bits of a mask. A report with neither of them says that the socket has failed."""
EVENTS_AT_ONCE = 512


class Readiness(Protocol):
    """A set of file descriptors, each with a mask of what is to be reported. The mask may be 0."""

    def fileno(self) -> int:
        """A descriptor that is readable while there is something to report, and from `wake` until the next `poll`."""
        ...

    def register(self, fd: int, mask: int) -> None: ...
    def modify(self, fd: int, mask: int) -> None: ...
    def unregister(self, fd: int) -> None: ...
    def poll(self, count_max: int = EVENTS_AT_ONCE) -> Sequence[tuple[int, int]]:
        """Descriptors and their masks, without waiting. With epoll, those beyond `count_max` come in the next poll."""
        ...

    def wake(self) -> None: ...
    def close(self) -> None: ...


class SelectorReadiness:
    """`Readiness` wherever Python's default selector has a descriptor of its own, as with kqueue."""

    def __init__(self) -> None:
        self._selector = selectors.DefaultSelector()
        self._woken, self._waking = socket.socketpair()
        self._selector.register(self._woken, selectors.EVENT_READ)
        self._is_woken = False

    def fileno(self) -> int:
        return self._selector.fileno()

    def register(self, fd: int, mask: int) -> None:
        if mask:  # a selector cannot keep a descriptor of which nothing is wanted
            events = (selectors.EVENT_READ if mask & READ else 0) | (selectors.EVENT_WRITE if mask & WRITE else 0)
            self._selector.register(fd, events)

    def modify(self, fd: int, mask: int) -> None:
        self.unregister(fd)
        self.register(fd, mask)

    def unregister(self, fd: int) -> None:
        if fd in self._selector.get_map():
            self._selector.unregister(fd)

    def poll(self, count_max: int = EVENTS_AT_ONCE) -> Sequence[tuple[int, int]]:
        if self._is_woken:
            self._is_woken = False
            self._woken.recv(1)
        return [
            (key.fd, (READ if events & selectors.EVENT_READ else 0) | (WRITE if events & selectors.EVENT_WRITE else 0))
            for key, events in self._selector.select(0)
        ]

    def wake(self) -> None:
        if not self._is_woken:
            self._is_woken = True
            self._waking.send(b"\0")

    def close(self) -> None:
        self._selector.close()
        self._woken.close()
        self._waking.close()


best_readiness: Callable[[], Readiness] = SelectorReadiness

if sys.platform == "linux":

    class EpollReadiness:
        """`Readiness` on Linux, where masks are those of epoll itself and need no translation."""

        def __init__(self) -> None:
            self._epoll = select.epoll()
            self._wakeup = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
            self._epoll.register(self._wakeup, READ)
            self._is_woken = False

        def fileno(self) -> int:
            return self._epoll.fileno()

        def register(self, fd: int, mask: int) -> None:
            self._epoll.register(fd, mask)

        def modify(self, fd: int, mask: int) -> None:
            self._epoll.modify(fd, mask)

        def unregister(self, fd: int) -> None:
            self._epoll.unregister(fd)

        def poll(self, count_max: int = EVENTS_AT_ONCE) -> Sequence[tuple[int, int]]:
            if self._is_woken:
                self._is_woken = False
                os.eventfd_read(self._wakeup)
            return self._epoll.poll(0, count_max)

        def wake(self) -> None:
            if not self._is_woken:
                self._is_woken = True
                os.eventfd_write(self._wakeup, 1)

        def close(self) -> None:
            os.close(self._wakeup)
            self._epoll.close()

    best_readiness = EpollReadiness
