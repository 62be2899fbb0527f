"""Distinguishes connections that this process opened to itself from those of other processes."""

import os
import socket
import stat
from contextlib import suppress


def is_own_connection(accepted: socket.socket) -> bool:
    """Whether this process has the other end of this TCP connection open. False if that cannot be found out.

    No two connections have the same pair of addresses, so no other process can impersonate this one.
    """
    with suppress(OSError):  # the client has left, or the system does not list the open files
        ends = accepted.getpeername(), accepted.getsockname()
        return any(_ends_of(int(name)) == ends for name in os.listdir("/dev/fd"))
    return False


def _ends_of(descriptor: int) -> tuple[object, object] | None:
    """The local address of a connected socket, and that of its peer. None for any other file."""
    with suppress(OSError):  # closed meanwhile, or not connected
        if stat.S_ISSOCK(os.fstat(descriptor).st_mode):
            with socket.fromfd(descriptor, socket.AF_INET, socket.SOCK_STREAM) as copy:
                return copy.getsockname(), copy.getpeername()
    return None
