"""Sends orders to a running swarm: one line to its Unix socket, one JSON object back.

The socket is in a directory that only this user can enter, so no other user can give orders.
"""

import json
import os
import re
import socket
import stat
import tempfile
from pathlib import Path

from yakt.errors import ConfigError, YaktError
from yakt.metadata.answers import Pairs
from yakt.quoting import shell_word

NAME = re.compile(r"[a-z0-9]([a-z0-9-]{0,22}[a-z0-9])?")


class NoSwarmError(YaktError):
    """No swarm runs that could take this order, or several do."""


def runtime_directory() -> Path:
    """The directory of the sockets, created if need be. Raises ConfigError if other users can enter it."""
    base = os.environ.get("XDG_RUNTIME_DIR")
    path = Path(base) / "yakt" if base else Path(tempfile.gettempdir()) / f"yakt-{os.getuid()}"
    try:
        path.mkdir(mode=0o700, exist_ok=True)
        found = path.lstat()
    except OSError as exc:
        raise ConfigError([f"yakt swarm: cannot create {path}: {exc.strerror}; set XDG_RUNTIME_DIR"]) from None
    if not stat.S_ISDIR(found.st_mode) or found.st_uid != os.getuid() or found.st_mode & 0o077:
        raise ConfigError(
            [f"yakt swarm: {path} must be a directory that only you can enter (mode 0700); or set XDG_RUNTIME_DIR"]
        )
    return path


def socket_path(name: str) -> Path:
    """The socket of the swarm with this name."""
    return runtime_directory() / f"swarm-{name}.sock"


def is_served(path: Path) -> bool:
    """Whether a swarm listens there."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as sock:
        try:
            sock.connect(str(path))
        except OSError:
            return False
        return True


def running() -> list[str]:
    """The names of this user's running swarms."""
    found = sorted(runtime_directory().glob("swarm-*.sock"))
    return [path.stem.removeprefix("swarm-") for path in found if is_served(path)]


def order(name: str, line: str) -> Pairs:
    """Send an order to the swarm with this name, or to the only one if the name is ""; its answer.

    Raises NoSwarmError.
    """
    if not name:
        names = running()
        if not names:
            raise NoSwarmError("no swarm is running; start one with, for instance: yakt swarm 20 --topics 10")
        if len(names) > 1:
            raise NoSwarmError(
                f"several swarms are running: {', '.join(names)}; choose one: --name {shell_word(names[0])}"
            )
        (name,) = names
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as sock:
        try:
            sock.connect(str(socket_path(name)))
            sock.sendall(line.encode() + b"\n")
            with sock.makefile("rb") as stream:
                answer = stream.readline()
        except OSError:
            others = ", ".join(running()) or "none"
            raise NoSwarmError(f"no swarm called {name} is running; running are: {others}") from None
    if not answer.endswith(b"\n"):
        raise NoSwarmError(f"the swarm {name} ended before it answered")
    found: Pairs = json.loads(answer)
    return found
