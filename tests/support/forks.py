"""Starts nodes as forks of servers that have imported YAKt already, since most of a node's start is its imports.

A fork hashes strings with its server's seed. So a server has one child at a time, and a node that restarts gets another
server. A result that depends on the order of a set then still differs between nodes, and after a restart.
"""

import json
import os
import socket
import subprocess
import sys
import threading
from contextlib import suppress

from tests.support.polling import HANGS_S, eventually
from yakt.lab.dev import die_with_parent

_MODULES = ("yakt", "tests.support.bad_machine", "tests.support.failing_disk")
_OPTIONS = {"stdin", "stdout", "stderr", "start_new_session", "bufsize"}


class _Server:
    """A process that runs fork_server.py, and the socket to it."""

    def __init__(self):
        self.control, other_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
        command = [sys.executable, "-P", "-m", "tests.support.fork_server"]
        # Python sets up its streams by the kind of their files, so the server gets a pipe, as its children do.
        with other_end:
            self.process = subprocess.Popen(
                command, stdin=other_end, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True
            )

    def receive(self):
        """The next reply. Raises BlockingIOError if there is none yet."""
        with suppress(ConnectionResetError):
            if reply := self.control.recv(32, socket.MSG_DONTWAIT):
                return int(reply)
        output = self.process.stdout.read().decode()
        raise AssertionError(f"the fork server has ended with status {self.process.wait()}:\n{output}")

    def close(self):
        self.control.close()
        self.process.communicate()


class Fork:
    """A child of a fork server. The attributes are those of `subprocess.Popen`; `stdout` includes standard error."""

    def __init__(self, server, words):
        self._server = server
        self._lock = threading.Lock()
        self._pid = None
        self.returncode = None
        reading, writing = os.pipe()
        self.stdout = os.fdopen(reading, "rb", buffering=0)
        request = {"words": words, "directory": os.getcwd(), "environment": dict(os.environ)}
        socket.send_fds(server.control, [json.dumps(request).encode()], [writing])
        os.close(writing)

    @property
    def pid(self):
        """This waits while a new server imports YAKt. The constructor does not, so that Trio's other tasks go on."""
        eventually(self.poll, lambda _: self._pid, pause_s=0.01)
        return self._pid

    def poll(self):
        with self._lock, suppress(BlockingIOError):
            if self._pid is None:
                self._pid = self._server.receive()
            if self.returncode is None:
                self.returncode = self._server.receive()
        return self.returncode

    def wait(self, timeout=HANGS_S):
        return eventually(self.poll, lambda status: status is not None, within_s=timeout)

    def send_signal(self, number):
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)


class ForkServers:
    """Stands in for the module `subprocess`, where a process has no input and writes all its output to one pipe."""

    PIPE = subprocess.PIPE
    STDOUT = subprocess.STDOUT

    def __init__(self):
        self.is_enabled = False
        self._last_children = {}
        """By server."""
        self._last_servers = {}
        """By command line."""
        self._lock = threading.Lock()

    def Popen(self, command, **options):  # noqa: N802
        """Fork one of YAKt's own commands. Any other, such as a broker or an earlier release, starts as usual."""
        words = _module_and_arguments(command)
        if not (self.is_enabled and words and options.keys() <= _OPTIONS):
            return subprocess.Popen(command, **options)
        with self._lock:
            others = (server for server in self._idle_servers() if server is not self._last_servers.get(words))
            server = self._last_servers[words] = next(others, None) or _Server()
            self._last_children[server] = Fork(server, words)
            return self._last_children[server]

    def close(self):
        """End the servers, and the children that still run."""
        while self._last_children:
            server, _ = self._last_children.popitem()
            server.close()

    def _idle_servers(self):
        for server, child in self._last_children.items():
            if server.process.poll() is None and child.poll() is not None:
                yield server


def _module_and_arguments(command):
    if die_with_parent.__file__ in command:
        command = command[command.index(die_with_parent.__file__) + 1 :]
    match command:
        case [sys.executable, "-P", "-m", *words] | [sys.executable, "-m", *words] if words[0] in _MODULES:
            return tuple(map(os.fspath, words))
    return None


SERVERS = ForkServers()
