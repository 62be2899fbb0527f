"""Imports YAKt once, and then forks one process after the other for `tests.support.forks`.

Standard input is a socket. A request on it has a command line, and the descriptor for the command's output. The server
replies with the child's process id, and later with its exit status. When the socket is closed, both processes end.
"""

import json
import os
import runpy
import select
import signal
import socket
import sys
from contextlib import contextmanager
from importlib import import_module

import trio

from yakt.console.startup import long_lived_objects
from yakt.lab.dev.die_with_parent import set_death_signal

MODULES = ("cli", "server.serve", "server.kafka_listener", "ops.backup.command", "ops.backup.recover")
REQUEST_SIZE_MAX = 1 << 20


def fork_on_request(control):
    """Return only in a child, with its request and the descriptor for its output."""
    while True:
        request, descriptors, _, _ = socket.recv_fds(control, REQUEST_SIZE_MAX, 1)
        if not request:
            sys.exit()
        pid = os.fork()
        if pid == 0:
            return json.loads(request), descriptors[0]
        os.close(descriptors[0])
        control.send(b"%d" % pid)
        control.send(b"%d" % wait_for_child(pid, control))


def wait_for_child(pid, control):
    """Return the child's exit status. If the socket is closed first, kill the child and exit."""
    with child_signals() as signals:
        while True:
            ended, status = os.waitpid(pid, os.WNOHANG)
            if ended:
                return os.waitstatus_to_exitcode(status)
            if control in select.select([control, signals], [], [])[0]:
                os.kill(pid, signal.SIGKILL)
                os.waitpid(pid, 0)
                sys.exit()
            signals.recv(1)


@contextmanager
def child_signals():
    """A socket that gets a byte for each SIGCHLD. Some builds of Python, such as conda-forge's, lack `pidfd_open`."""
    reading, writing = socket.socketpair()
    writing.setblocking(False)
    with reading, writing:
        signal.set_wakeup_fd(writing.fileno())
        signal.signal(signal.SIGCHLD, lambda *_: None)
        try:
            yield reading
        finally:  # The next child must inherit neither setting.
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            signal.set_wakeup_fd(-1)


def run(request, output):
    """Do what `python -m` would in a new session. The interpreter then exits as usual, and waits for its threads."""
    os.setsid()
    with open(os.devnull) as nothing:
        for standard, descriptor in enumerate((nothing.fileno(), output, output)):
            os.dup2(descriptor, standard)
    os.close(output)
    os.chdir(request["directory"])
    os.environ.clear()
    os.environ.update(request["environment"])
    trio._core._run._r.seed()
    sys.argv = request["words"]
    runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)


def main():
    server = os.getpid()
    with long_lived_objects():
        for module in MODULES:
            import_module(f"yakt.{module}")
    with socket.socket(fileno=os.dup(0)) as control:
        request, output = fork_on_request(control)
    set_death_signal()
    if os.getppid() == server:  # or the server has ended before the signal was set
        run(request, output)


if __name__ == "__main__":
    main()
