"""The tests' side of `yakt.testing.fork_server`, which describes the protocol.

This code runs while the mocks of a test are active. Tests replace names in `os`, `socket`, `time` and `builtins`, so it
calls the modules `posix` and `_socket`, on which those are built, and leaves timeouts to the kernel.
"""

import _socket
import json
import os
import posix
import selectors
import signal
import subprocess
from array import array
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from pathlib import Path

_DIRECTORY_FLAGS = getattr(posix, "O_PATH", posix.O_RDONLY)  # O_PATH needs no permission to read the directory.
_PID_SIZE_MAX = 32

_channels: set[_socket.socket] = set()
"""The channels of all open clusters. This reference also keeps a cluster running whose test has dropped the object."""


def _close_inherited_channels() -> None:
    """A fork of the tests may outlive them, and must not hide their end from the clusters."""
    while _channels:
        _channels.pop().close()


posix.register_at_fork(after_in_child=_close_inherited_channels)


class ForkServer:
    """A process that runs `yakt.testing.fork_server`. `spawn` starts it, and passes it the given descriptor."""

    def __init__(self, spawn: Callable[[int], "subprocess.Popen[bytes]"], inheritance: object) -> None:
        self.inheritance = inheritance
        self._requests, other_end = _socket.socketpair(_socket.AF_UNIX, _socket.SOCK_SEQPACKET)
        with closing(other_end):
            self._process = spawn(other_end.fileno())

    def request_fork(self, directory: Path, channel: int, log: int, pipe: int) -> None:
        """Send a request, as one message, so that threads need no lock. Raises OSError if the server has ended."""
        working_directory = posix.open(".", _DIRECTORY_FLAGS)
        try:
            descriptors = array("i", [channel, log, pipe, working_directory])
            self._requests.sendmsg([bytes(directory)], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, descriptors)])
        finally:
            posix.close(working_directory)

    def close(self) -> None:
        """End the server, but not its forks."""
        pid = self._process.pid
        with suppress(ChildProcessError, ProcessLookupError):  # Somebody else has reaped the server.
            reaped, _ = posix.waitpid(pid, posix.WNOHANG)
            if not reaped:
                posix.kill(pid, signal.SIGKILL)
                posix.waitpid(pid, 0)
        self._process.returncode = -signal.SIGKILL
        self._requests.close()


class ClusterFork:
    """The fork that runs one cluster. Call `end` even if `start` has failed."""

    def __init__(self) -> None:
        self._pid: int | None = None
        self._channel, self._other_end = _socket.socketpair()
        _channels.add(self._channel)

    def start(self, server: ForkServer, directory: Path, log: int, pipe: int, timeout: float) -> bool:
        """Have the server fork. Returns False if the server or the fork has ended. Raises TimeoutError."""
        with closing(self._other_end):
            try:
                server.request_fork(directory, self._other_end.fileno(), log, pipe)
            except OSError:
                return False

        with selectors.DefaultSelector() as selector:  # Under gevent, this lets the other greenlets run.
            selector.register(self._channel, selectors.EVENT_READ)
            if not selector.select(timeout):
                raise TimeoutError
        pid = self._channel.recv(_PID_SIZE_MAX)
        if not pid:
            return False
        self._pid = int(pid)
        return True

    def run_cluster(self, variables: Mapping[str, str], timeout: float) -> None:
        """Send the environment, for which the fork waits. Raises TimeoutError."""
        line = json.dumps(variables, default=os.fsdecode) + "\n"
        self._channel.settimeout(timeout)
        with suppress(ConnectionError):  # The reader of the pipe reports that the fork has ended.
            self._channel.sendall(line.encode())

    def end(self, timeout: float) -> None:
        """End the process, and wait for that. A fork whose id is not known yet ends when the channel closes."""
        for number in (signal.SIGTERM, signal.SIGKILL):
            if self._pid is None or self._ends_within(0):  # The id may already be that of another process.
                break
            with suppress(ProcessLookupError):
                posix.kill(self._pid, number)
            self._ends_within(timeout)

        self._pid = None
        self._channel.close()
        _channels.discard(self._channel)

    def _ends_within(self, timeout: float) -> bool:
        self._channel.settimeout(timeout)
        try:
            return not self._channel.recv(1)
        except (BlockingIOError, TimeoutError):
            return False
        except ConnectionError:
            return True
