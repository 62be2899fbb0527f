"""The process that waits between tests: `python -m yakt.testing.fork_server PARENT SOCKET`.

The server imports YAKt once, and forks the process of each cluster. It never runs Trio or a second thread.

A request on the socket has the cluster's directory and four descriptors: a channel, the log, the pipe for the cluster's
report, and the working directory. The fork writes its process id to the channel, and then reads its environment from
it, as a line of JSON. So no cluster runs before the test knows which process it has to end.

The channel then stays open and silent. Its end tells the fork that the tests have ended, and tells the tests that the
fork has ended. A cluster therefore survives the death of the server. While the server lives, it keeps the channel and
the pipe open until it has reaped the fork and logged a failure, so that the tests find no zombie and a complete log.
"""

import json
import os
import shutil
import signal
import socket
import sys
import tempfile
import traceback
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple, NoReturn

from yakt.console.startup import long_lived_objects
from yakt.output_queue import finish_output
from yakt.system import is_readable

with long_lived_objects():
    from yakt.lab.dev.forks import reseed_scheduler
    from yakt.testing.preload import compile_ahead, import_modules
    from yakt.testing.process import PARENT_S, run_cluster

VARIABLES_S = 60.0
_PATH_SIZE_MAX = 4096
_DESCRIPTORS = 4


class _Request(NamedTuple):
    directory: Path
    channel: socket.socket
    log: int
    pipe: int
    working_directory: int

    def report(self, line: str) -> None:
        with suppress(OSError):  # The disk may be full.
            os.write(self.log, f"{line}\n".encode(errors="replace"))

    def close(self) -> None:
        self.channel.close()
        for descriptor in (self.log, self.pipe, self.working_directory):
            os.close(descriptor)


_forks: dict[int, _Request] = {}
"""The request of each fork that has not been reaped, by process id."""


def main() -> None:
    """Fork a process for each request, until the parent has ended or has closed the socket."""
    parent, descriptor = map(int, sys.argv[1:])
    with long_lived_objects():
        import_modules()

    # The server must not keep the log and the working directory of the first test in use.
    with open(os.devnull, "wb") as nowhere:
        _redirect_output(nowhere.fileno())
    os.chdir("/")

    signal.signal(signal.SIGCHLD, lambda _number, _frame: _reap())
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGCHLD])
    with socket.socket(fileno=descriptor) as requests:
        requests.settimeout(PARENT_S)
        for earlier_forks, request in enumerate(_receive(requests, parent)):
            try:
                if earlier_forks == 1:  # A run with a single cluster would gain nothing from this work.
                    with long_lived_objects():
                        compile_ahead()
                pid = os.fork()
            except Exception as exc:
                request.report(f"the cluster's process could not be forked, so a new interpreter starts: {exc!r}")
                raise
            if pid == 0:
                requests.close()
                _run_fork(request, parent)
            _forks[pid] = request
            _reap()  # The fork's SIGCHLD may have come before the previous line.


def _receive(requests: socket.socket, parent: int) -> Iterator[_Request]:
    while True:
        try:
            directory, descriptors, _, _ = socket.recv_fds(requests, _PATH_SIZE_MAX, _DESCRIPTORS)
        except TimeoutError:
            if os.getppid() != parent:  # The parent's own forks may keep the socket open.
                return
        else:
            if not directory:
                return
            channel, *others = descriptors
            yield _Request(Path(os.fsdecode(directory)), socket.socket(fileno=channel), *others)


def _reap() -> None:
    for pid in list(_forks):
        with suppress(ChildProcessError):  # A signal has interrupted this call, and its handler was faster.
            reaped, status = os.waitpid(pid, os.WNOHANG)
            if reaped:
                _announce_end(_forks.pop(pid), os.waitstatus_to_exitcode(status))


def _announce_end(request: _Request, exit_code: int) -> None:
    if exit_code < 0:
        request.report(f"the cluster's process was ended by signal {-exit_code} ({signal.strsignal(-exit_code)})")
    elif exit_code > 0:
        request.report(f"the cluster's process has exited with status {exit_code}")
    with suppress(OSError):
        request.channel.shutdown(socket.SHUT_RDWR)  # A thread of the tests may have forked while they had this end.
    request.close()


def _redirect_output(descriptor: int) -> None:
    sys.stdout.flush()
    sys.stderr.flush()
    os.dup2(descriptor, 1)
    os.dup2(descriptor, 2)


def _run_fork(request: _Request, parent: int) -> NoReturn:
    """Become what a new child of the test would be, and run the cluster."""
    status = 1
    try:
        _redirect_output(request.log)
        os.close(request.log)
        os.setsid()
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        for other in _forks.values():
            other.close()
        os.fchdir(request.working_directory)
        os.close(request.working_directory)
        reseed_scheduler()

        variables = _ask_for_variables(request.channel)
        if variables is None:
            shutil.rmtree(request.directory, ignore_errors=True)
        else:
            os.environ.clear()
            os.environ.update(variables)
            tempfile.tempdir = None
            run_cluster(request.directory, request.pipe, partial(_is_parent_alive, request.channel, parent))
        status = 0
    except BaseException:
        traceback.print_exc()
    finally:
        finish_output()
        os._exit(status)


def _ask_for_variables(channel: socket.socket) -> dict[str, str] | None:
    """Returns None if the test was interrupted or killed in the meantime. Raises TimeoutError."""
    channel.settimeout(VARIABLES_S)
    try:
        channel.sendall(str(os.getpid()).encode())
        with channel.makefile("rb") as lines:
            line = lines.readline()
    except ConnectionError:
        return None
    if not line.endswith(b"\n"):
        return None
    return dict(json.loads(line))


def _is_parent_alive(channel: socket.socket, parent: int) -> bool:
    if is_readable(channel.fileno()):
        return False

    # A fork by C code does not run the hook with which the parent's other forks close the channel.
    try:
        os.kill(parent, 0)
    except OSError as exc:
        return not isinstance(exc, ProcessLookupError)
    return True


if __name__ == "__main__":
    main()
