"""Bytes to a node that runs as a process, without Trio."""

import socket

PATIENCE_S = 120


def exchange(port: int, data: bytes) -> bytes:
    """All that comes back when this is sent to a port of this machine and the sending side is closed."""
    with socket.create_connection(("127.0.0.1", port), PATIENCE_S) as sock, sock.makefile("rb") as replies:
        sock.sendall(data)
        sock.shutdown(socket.SHUT_WR)
        return replies.read()
