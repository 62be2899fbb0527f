"""Starts nodes as forks of servers that have imported YAKt already, since most of a node's start is its imports.

A server has one child at a time. So nodes that run together hash strings with different seeds, as real ones do, and a
result that depends on the order of a set still differs between them.
"""

import json
import os
import socket
import subprocess
import sys
import threading
from contextlib import ExitStack, suppress

from tests.support.polling import HANGS_S, eventually
from yakt.lab.dev import die_with_parent

_MODULES = ("yakt", "tests.support.bad_machine", "tests.support.failing_disk")


class Fork:
    """A child of a fork server. The attributes are those of `subprocess.Popen`; `stdout` includes standard error."""

    def __init__(self, control, words):
        self._control = control
        self._lock = threading.Lock()
        self._pid = None
        self.returncode = None
        reading, writing = os.pipe()
        self.stdout = os.fdopen(reading, "rb", buffering=0)
        request = {"words": words, "directory": os.getcwd(), "environment": dict(os.environ)}
        socket.send_fds(control, [json.dumps(request).encode()], [writing])
        os.close(writing)

    @property
    def pid(self):
        """This waits while a new server imports YAKt. The constructor does not, so that Trio's other tasks go on."""
        eventually(self.poll, lambda _: self._pid, pause_s=0.01)
        return self._pid

    def poll(self):
        with self._lock, suppress(BlockingIOError):
            if self._pid is None:
                self._pid = self._receive()
            if self.returncode is None:
                self.returncode = self._receive()
        return self.returncode

    def wait(self, timeout=HANGS_S):
        return eventually(self.poll, lambda status: status is not None, within_s=timeout)

    def send_signal(self, number):
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def _receive(self):
        reply = self._control.recv(32, socket.MSG_DONTWAIT)
        assert reply, "the fork server has ended"
        return int(reply)


class ForkServers:
    """Stands in for the module `subprocess`, where a process has no input and writes all its output to one pipe."""

    PIPE = subprocess.PIPE
    STDOUT = subprocess.STDOUT

    def __init__(self):
        self.is_enabled = False
        self._last_children = {}
        """By the socket of each server."""
        self._lock = threading.Lock()
        self._closing = ExitStack()

    def Popen(self, command, **options):  # noqa: N802
        """Fork one of YAKt's own commands. Any other, such as a broker or an earlier release, starts as usual."""
        words = _module_and_arguments(command)
        if not (self.is_enabled and words):
            return subprocess.Popen(command, **options)
        with self._lock:
            idle = (control for control, child in self._last_children.items() if child.poll() is not None)
            control = next(idle, None) or self._start_server()
            self._last_children[control] = Fork(control, words)
            return self._last_children[control]

    def close(self):
        """End the servers, and the children that still run."""
        self._closing.close()
        self._last_children.clear()

    def _start_server(self):
        control, other_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
        command = [sys.executable, "-P", "-m", "tests.support.fork_server"]
        # Python sets up its streams by the kind of their files, so the server gets a pipe, as its children do.
        with other_end:
            self._closing.enter_context(
                subprocess.Popen(command, stdin=other_end, stdout=self.PIPE, stderr=self.STDOUT, start_new_session=True)
            )
        return self._closing.enter_context(control)


def _module_and_arguments(command):
    if die_with_parent.__file__ in command:
        command = command[command.index(die_with_parent.__file__) + 1 :]
    match command:
        case [sys.executable, "-P", "-m", *words] | [sys.executable, "-m", *words] if words[0] in _MODULES:
            return words
    return None


SERVERS = ForkServers()
