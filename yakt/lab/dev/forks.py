"""Forks a local cluster's first node processes, so that YAKt is imported once instead of once more for each node.

A fork is only safe before Trio runs and before there is a second thread. So the forks are made early, and each waits
until it is given a configuration file. A node that restarts later is a new `yakt serve`. So are all nodes on systems
other than Linux: the system libraries of macOS do not survive a fork.
"""

import os
import runpy
import signal
import sys
import threading
import traceback
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from importlib import import_module

import trio

from yakt.console.startup import long_lived_objects
from yakt.lab.dev.die_with_parent import set_death_signal
from yakt.output_queue import finish_output
from yakt.terminal import ENDING_SIGNALS


class Fork:
    """A child process that waits for `serve`. The other attributes are those of `subprocess.Popen`."""

    def __init__(self) -> None:
        child_input, own_output = os.pipe()
        own_input, child_output = os.pipe()
        parent = os.getpid()
        self.pid = os.fork()
        if self.pid == 0:
            _run_child(parent, child_input, child_output)
        os.close(child_input)
        os.close(child_output)
        self.stdin = os.fdopen(own_output, "wb", buffering=0)
        self.stdout = os.fdopen(own_input, "rb", buffering=0)
        self.returncode: int | None = None

    def serve(self, config_path: str) -> None:
        """Let the process run `yakt serve` with this file."""
        with self.stdin, suppress(BrokenPipeError):  # the reader of `stdout` reports that the process has ended
            self.stdin.write(os.fsencode(config_path))

    def poll(self, options: int = os.WNOHANG) -> int | None:
        """The exit status, or None while the process runs."""
        if self.returncode is None:
            try:
                pid, status = os.waitpid(self.pid, options)
                self.returncode = os.waitstatus_to_exitcode(status) if pid else None
            except ChildProcessError:  # SIGCHLD is ignored, so the kernel has dropped the status
                self.returncode = 0
        return self.returncode

    def send_signal(self, number: int) -> None:
        """Send a signal, unless the process has ended: its id may then be that of another."""
        if self.poll() is None:
            os.kill(self.pid, number)

    def close(self) -> None:
        """Kill the process if it still runs, and wait for its end."""
        self.send_signal(signal.SIGKILL)
        self.poll(options=0)
        self.stdin.close()
        self.stdout.close()


@contextmanager
def open_forks(count: int, *, with_http: bool = False) -> Iterator[list[Fork]]:
    """Fork `count` processes for `open_cluster`, or none where that is not safe. Call this before `trio.run`."""
    is_linux = sys.platform == "linux" and os.path.exists("/proc/self/fd")
    has_streams = all((sys.stdin, sys.stdout, sys.stderr))  # or a pipe would get the number of a closed one
    if not (count and has_streams and threading.active_count() == 1 and is_linux):
        yield []
        return
    with long_lived_objects():
        import_node(with_http=with_http)
    with ExitStack() as stack:
        yield [stack.enter_context(closing(Fork())) for _ in range(count)]


def import_node(*, with_http: bool = False) -> None:
    """Import the modules of a node, so that forks share them."""
    with suppress(ImportError):  # the node itself reports a missing package
        for module in ("serve", "kafka_listener", *(["http_listener"] if with_http else [])):
            import_module(f"yakt.server.{module}")


def reseed_scheduler() -> None:
    """Call this in a fork. `random` and OpenSSL reseed themselves, but Trio's private scheduler does not."""
    with suppress(AttributeError):
        trio._core._run._r.seed()


def _run_child(parent: int, stdin: int, stdout: int) -> None:
    """Drop what a new process would not inherit, and run the node. Never returns into the parent's `finally` blocks."""
    status = 1
    try:
        os.setsid()
        set_death_signal()
        for number in ENDING_SIGNALS:
            signal.signal(number, signal.SIG_DFL)
        for standard, descriptor in enumerate((stdin, stdout, stdout)):
            os.dup2(descriptor, standard)
        os.closerange(3, max(map(int, os.listdir("/proc/self/fd"))) + 1)
        # The parent's streams may hold unwritten text, and remember whether their files were seekable.
        sys.stdout = sys.stderr = os.fdopen(2, "w", buffering=1, closefd=False)
        reseed_scheduler()
        if os.getppid() == parent:  # or the parent has ended before the death signal was set
            sys.argv[1:] = ["serve", "--", os.fsdecode(sys.stdin.buffer.read())]
            runpy.run_module("yakt", run_name="__main__")
    except SystemExit as exc:
        status = exc.code if isinstance(exc.code, int) else 1
    except BaseException:
        traceback.print_exc()
        finish_output()
    finally:
        os._exit(status)
