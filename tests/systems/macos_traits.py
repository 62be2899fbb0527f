"""Prints what this process finds of each trait of macOS, as JSON. The argument is a port that listens on 127.0.0.2."""

import errno
import fcntl
import io
import json
import os
import select
import socket
import struct
import sys
import tempfile
from pathlib import Path

SILENCE_S = 0.2


def outcome(call, *arguments):
    try:
        call(*arguments)
    except OSError as exc:
        return errno.errorcode.get(exc.errno, str(exc))
    return "ok"


def connect(address):
    socket.create_connection(address, SILENCE_S).close()


def connect_and_reset(address):
    with socket.create_connection(address) as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def bind(family, address):
    with socket.socket(family) as sock:
        sock.bind(address)


def names():
    yield "platform", sys.platform
    yield "fdatasync", hasattr(os, "fdatasync")
    yield "epoll", hasattr(select, "epoll")
    yield "TCP_CORK", hasattr(socket, "TCP_CORK")
    with tempfile.TemporaryFile() as file:
        yield "F_FULLFSYNC", outcome(fcntl.fcntl, file, 51)


def proc():
    yield "open in /proc", outcome(lambda: io.FileIO("/proc/self/stat").close())
    yield "listdir in /proc", outcome(os.listdir, "/proc")
    yield "stat in /proc", outcome(Path("/proc/self").stat)
    yield "readlink in /proc", outcome(os.readlink, "/proc/self")


def ports(other_port):
    with socket.socket() as sock:
        sock.bind(("127.0.0.1", 0))
        yield "bound port", outcome(connect, sock.getsockname())
        sock.listen()
        yield "listening port", outcome(connect, sock.getsockname())
    yield "bind 127.0.0.2", outcome(bind, socket.AF_INET, ("127.0.0.2", 0))
    yield "connect to 127.0.0.2", outcome(connect, ("127.0.0.2", other_port))


def resets():
    with socket.create_server(("::1", 0), family=socket.AF_INET6) as server:
        connect_and_reset(server.getsockname()[:2])
        accepted, address = server.accept()
    with accepted:
        yield "address after a reset", address is not None
        yield "getpeername after a reset", outcome(accepted.getpeername)
        yield "setsockopt after a reset", outcome(accepted.setsockopt, socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)


def paths():
    yield "length of TMPDIR", len(os.environ["TMPDIR"])
    yield "TMPDIR is a link", Path(tempfile.gettempdir()).is_symlink()
    with tempfile.TemporaryDirectory() as directory:
        for size in (103, 104):
            yield f"socket path of {size} bytes", outcome(bind, socket.AF_UNIX, f"{directory}/".ljust(size, "s"))
        yield "abstract socket", outcome(bind, socket.AF_UNIX, f"\0{directory}")


if __name__ == "__main__":
    print(json.dumps(dict([*names(), *proc(), *ports(int(sys.argv[1])), *resets(), *paths()])))
