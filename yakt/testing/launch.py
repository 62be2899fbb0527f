"""Starts and ends the process of a `KafkaCluster`.

During a run of pytest on Linux, that process is a fork of `yakt.testing.fork_server`, since most of a start is imports.
Otherwise it is a new interpreter. The user's process may have threads, so it never runs a cluster in a fork of itself.
"""

import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from yakt.lab.dev.own_command import yakt_command
from yakt.testing.inheritance import cluster_variables, fixed_inheritance
from yakt.testing.process_identity import ProcessIdentity
from yakt.testing.pytest_runs import current_run

END_S = 30.0
_POLL_S = 0.001
if sys.platform == "linux":
    _DIRECTORY_FLAGS = os.O_PATH  # needs no permission to read the directory
else:
    _DIRECTORY_FLAGS = os.O_RDONLY


class ForkServer:
    """A process that runs `yakt.testing.fork_server`. Errors of its imports go to `log`."""

    def __init__(self, command: Sequence[str], variables: Mapping[str, str], log: int, inheritance: object) -> None:
        self.inheritance = inheritance
        self._requests, other_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with other_end:
            self.process = _spawn(command, variables, log, other_end.fileno())

    def request_fork(self, directory: Path, channel: int, log: int, pipe: int) -> None:
        """Send a request, as one message, so that threads need no lock. Raises OSError if the server has ended."""
        working_directory = os.open(".", _DIRECTORY_FLAGS)
        try:
            socket.send_fds(self._requests, [os.fsencode(directory)], [channel, log, pipe, working_directory])
        finally:
            os.close(working_directory)

    def close(self) -> None:
        """End the server, but not its forks."""
        self.process.kill()
        self.process.wait()
        self._requests.close()


class ClusterProcess:
    """The process of one cluster. Call `end` even if `start` has raised an exception."""

    def __init__(self, directory: Path, timeout: float) -> None:
        self._directory = directory
        self._timeout = timeout
        self._owner = os.getpid()
        self._variables = cluster_variables()
        self._child: subprocess.Popen[bytes] | None = None
        self._fork: ProcessIdentity | None = None
        self._reaper: int | None = None
        self._new_server: ForkServer | None = None

    def start(self, log: int, pipe: int) -> None:
        """Start the process, which reports to `pipe`, or closes it if it fails. Raises TimeoutError."""
        if not self._start_fork(log, pipe):
            command = yakt_command(str(self._directory), module="yakt.testing.child")
            self._child = _spawn(command, self._variables, log, pipe)

    def share_server(self) -> None:
        """Leave a new fork server to later clusters. Call this only after a successful start."""
        if self._new_server is not None and (run := current_run()):
            run.keep(self._new_server)
            self._new_server = None

    def end(self) -> None:
        """End the process, and wait for that. A fork of the user's process leaves its parent's cluster running."""
        if os.getpid() != self._owner:
            return
        if self._child is not None:
            _end_child(self._child)
        if self._fork is not None:
            _end_fork(self._fork, self._reaper)
        if self._new_server is not None:
            self._new_server.close()

    def _start_fork(self, log: int, pipe: int) -> bool:
        run = current_run()
        if run is None:
            return False
        command = yakt_command(module="yakt.testing.fork_server")
        inheritance = fixed_inheritance(command, self._variables)
        if inheritance is None:
            return False

        try:
            for server in run.servers[-1:]:
                if server.inheritance == inheritance and self._fork_from(server, log, pipe):
                    return True
        except TimeoutError:  # A server that hangs must not fail all later tests too.
            run.end_servers()
            raise
        self._new_server = ForkServer(command, self._variables, log, inheritance)
        return self._fork_from(self._new_server, log, pipe)

    def _fork_from(self, server: ForkServer, log: int, pipe: int) -> bool:
        """Returns False if the server has ended."""
        channel, other_end = socket.socketpair()
        with channel, channel.makefile("rb") as lines:
            channel.settimeout(self._timeout)
            with other_end, suppress(OSError):  # the channel then ends without a line
                server.request_fork(self._directory, other_end.fileno(), log, pipe)
            identity = lines.readline()
            if not identity:
                return False

            self._reaper = server.process.pid
            self._fork = ProcessIdentity(*json.loads(identity))
            parameters = {"parent": ProcessIdentity.of(self._owner), "variables": self._variables}
            with suppress(ConnectionError):  # the reader of the pipe reports that the fork has ended
                channel.sendall(json.dumps(parameters).encode() + b"\n")
            return True


def _spawn(command: Sequence[str], variables: Mapping[str, str], log: int, passed: int) -> "subprocess.Popen[bytes]":
    """Run a command with two more arguments: the id of this process, and a descriptor that the command inherits."""
    return subprocess.Popen(
        [*command, str(os.getpid()), str(passed)],
        stdin=subprocess.DEVNULL,
        stdout=log,
        stderr=log,
        pass_fds=(passed,),
        env=variables,
        start_new_session=True,  # Ctrl-C is for the tests, which then close the cluster
    )


def _end_child(child: "subprocess.Popen[bytes]") -> None:
    child.terminate()
    try:
        child.wait(END_S)
    except subprocess.TimeoutExpired:
        child.kill()
        child.wait()


def _end_fork(fork: ProcessIdentity, reaper: int | None) -> None:
    for number in (signal.SIGTERM, signal.SIGKILL):
        if fork.is_alive():
            with suppress(ProcessLookupError):
                os.kill(fork.pid, number)
        deadline = time.monotonic() + END_S
        while fork.is_alive(reaper=reaper) and time.monotonic() < deadline:
            time.sleep(_POLL_S)
