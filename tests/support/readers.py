"""Pipes, terminals and sockets whose reader has stopped reading."""

import os
import pty
import select
import socket
import tty
from contextlib import suppress

from tests.support.polling import HANGS_S


def open_channel(kind):
    """The descriptors for reading and for writing."""
    if kind == "pipe":
        return os.pipe()
    if kind == "socket":
        return tuple(end.detach() for end in socket.socketpair())
    reading, writing = pty.openpty()
    tty.setraw(writing)
    return reading, writing


def fill(writing):
    """Write empty lines until the next write would block. Nobody else may write meanwhile."""
    os.set_blocking(writing, False)
    for size in (1024, 1):
        with suppress(BlockingIOError):
            while True:
                os.write(writing, b"\n" * size)
    os.set_blocking(writing, True)


def read_until(reading, awaited):
    """Read until `awaited` has arrived, and return the lines, except the empty ones of `fill`."""
    data = b""
    while awaited not in data:
        assert select.select([reading], [], [], HANGS_S)[0], f"{awaited} is not in {data[-2000:]}"
        chunk = os.read(reading, 1 << 16)
        assert chunk, f"{awaited} is not in {data[-2000:]}"
        data += chunk
    return list(filter(None, data.decode().split("\n")))
