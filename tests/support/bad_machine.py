"""Runs `yakt serve CONFIGURATION` on a machine with faults, which files beside the configuration switch on and off.

node1.sync       each sync takes so many seconds; "hang": it lasts until the file says something else
node1.write      "hang": each write to a file lasts until this file says something else; "full": it fails with ENOSPC
node1.link       what the node reads from its peers arrives at so many bytes a second; "cut": nothing arrives
node1.loss       this share of the node's messages to its peers is lost
node1.lookup     looking up a name takes so many seconds
node1.free       so many bytes of its file system of 6 MB are free
node1.rivals     after its next start, a recovered only voter waits so many seconds for other nodes to connect
"""

import errno
import os
import random
import shutil
import socket
import sys
import time
from pathlib import Path
from types import SimpleNamespace

import trio

from yakt.cli import main
from yakt.peer import connection
from yakt.server import settings


def command(config_path: Path) -> list[str]:
    """For `open_cluster`."""
    return [sys.executable, "-P", "-m", __name__, str(config_path)]


def set_fault(config_path: Path, kind: str, value: object) -> None:
    """Takes effect at once, also in a node that runs."""
    new = config_path.with_suffix(".new")
    new.write_text(str(value))
    new.replace(config_path.with_suffix(f".{kind}"))


def serve(config_path: Path) -> int:
    def fault(kind):
        try:
            return config_path.with_suffix(f".{kind}").read_text()
        except FileNotFoundError:
            return "0"

    def slowly(sync):
        def run(handle):
            while (seconds := fault("sync")) == "hang":
                time.sleep(0.01)
            time.sleep(float(seconds))
            sync(handle)

        return run

    def write(*arguments, real=os.pwritev):
        while (state := fault("write")) == "hang":
            time.sleep(0.01)
        if state == "full":
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return real(*arguments)

    def send(*arguments, real=connection.PeerConnection._put):
        return random.random() < float(fault("loss")) or real(*arguments)

    def receiver(stream, fast=connection.receiver):
        receive, rest = fast(stream), bytearray()

        async def limited():
            if not rest:
                rest.extend(await receive())
            while (link := fault("link")) == "cut":  # noqa: ASYNC110 (another process changes the file)
                await trio.sleep(0.05)
            rate = float(link)
            data = bytes(rest[:4096] if rate else rest)
            del rest[: len(data)]
            await trio.sleep(len(data) / rate if rate else 0)
            return data

        return limited

    def look_up(host, port, family=0, type=0, proto=0, flags=0, real=socket.getaddrinfo):
        if host in ("localhost", b"localhost") and not flags & (socket.AI_NUMERICHOST | socket.AI_PASSIVE):
            time.sleep(float(fault("lookup")))
        return real(host, port, family, type, proto, flags)

    def disk_usage(path, real=shutil.disk_usage):
        return SimpleNamespace(total=6_000_000, free=int(fault("free"))) if fault("free") != "0" else real(path)

    os.fsync, os.fdatasync = slowly(os.fsync), slowly(os.fdatasync)
    connection.receiver, socket.getaddrinfo, shutil.disk_usage = receiver, look_up, disk_usage
    os.pwritev, connection.PeerConnection._put = write, send
    settings.FOUNDING_WAIT_S = float(fault("rivals")) or settings.FOUNDING_WAIT_S
    return main(["serve", str(config_path)])


if __name__ == "__main__":
    sys.exit(serve(Path(sys.argv[1])))
