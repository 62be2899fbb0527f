"""Sockets without Trio, for servers that run as processes."""

import socket

PATIENCE_S = 120


def exchange(port: int, data: bytes) -> bytes:
    """All that comes back when this is sent to a port of this machine and the sending side is closed."""
    with socket.create_connection(("127.0.0.1", port), PATIENCE_S) as sock, sock.makefile("rb") as replies:
        sock.sendall(data)
        sock.shutdown(socket.SHUT_WR)
        return replies.read()


def free_ports(count: int) -> list[int]:
    """Ports on which nothing listens now."""
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [sock.getsockname()[1] for sock in sockets]
    for sock in sockets:
        sock.close()
    return ports
