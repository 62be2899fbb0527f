"""The process that waits between tests: `python -m yakt.testing.fork_server PARENT SOCKET`.

The server imports YAKt once, and forks the process of each cluster. It never runs Trio or a second thread.

A request on the socket has the cluster's directory and four descriptors: a channel, the log, the pipe for the cluster's
report, and the working directory. The fork writes its identity to the channel, and then reads its parameters from it,
each as a line of JSON. So no cluster runs before the test knows which process it has to end.

The server and each cluster watch the tests' process separately. A cluster therefore survives the death of the server.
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
from pathlib import Path
from typing import Any, NoReturn

from yakt.console.startup import long_lived_objects
from yakt.testing.process_identity import ProcessIdentity

with long_lived_objects():
    from yakt.lab.dev.forks import reseed_scheduler
    from yakt.testing.preload import compile_ahead, import_modules
    from yakt.testing.process import PARENT_S, run_cluster

PARAMETERS_S = 60.0
_PATH_SIZE_MAX = 4096
_DESCRIPTORS = 4


def main() -> None:
    """Fork a process for each request, until the parent has ended or has closed the socket."""
    parent, descriptor = map(int, sys.argv[1:])
    with long_lived_objects():
        import_modules()

    # The server must not keep the log and the working directory of the first test in use.
    with open(os.devnull, "wb") as nowhere:
        _redirect_output(nowhere.fileno())
    os.chdir("/")

    signal.signal(signal.SIGCHLD, _reap)
    with socket.socket(fileno=descriptor) as requests:
        requests.settimeout(PARENT_S)
        for earlier_forks, (directory, descriptors) in enumerate(_receive(requests, parent)):
            if earlier_forks == 1:  # A run with a single cluster would gain nothing from this work.
                with long_lived_objects():
                    compile_ahead()
            if os.fork() == 0:
                requests.close()
                _run_fork(directory, *descriptors)
            for received in descriptors:
                os.close(received)


def _receive(requests: socket.socket, parent: int) -> Iterator[tuple[Path, list[int]]]:
    while True:
        try:
            directory, descriptors, _, _ = socket.recv_fds(requests, _PATH_SIZE_MAX, _DESCRIPTORS)
        except TimeoutError:
            if os.getppid() != parent:  # The parent's own forks may keep the socket open.
                return
        else:
            if not directory:
                return
            yield Path(os.fsdecode(directory)), descriptors


def _reap(_number: int, _frame: object) -> None:
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def _redirect_output(descriptor: int) -> None:
    sys.stdout.flush()
    sys.stderr.flush()
    os.dup2(descriptor, 1)
    os.dup2(descriptor, 2)


def _run_fork(directory: Path, channel: int, log: int, pipe: int, working_directory: int) -> NoReturn:
    """Become what a new child of the test would be, and run the cluster."""
    status = 1
    try:
        os.setsid()
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        _redirect_output(log)
        os.close(log)
        os.fchdir(working_directory)
        os.close(working_directory)
        reseed_scheduler()

        if parameters := _ask_for_parameters(channel):
            os.environ.clear()
            os.environ.update(parameters["variables"])
            tempfile.tempdir = None
            run_cluster(directory, pipe, ProcessIdentity(*parameters["parent"]).is_alive)
        else:
            shutil.rmtree(directory, ignore_errors=True)
        status = 0
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(status)


def _ask_for_parameters(descriptor: int) -> Any:
    """Returns None if the test was interrupted or killed in the meantime."""
    with socket.socket(fileno=descriptor) as channel, channel.makefile("rb") as lines:
        channel.settimeout(PARAMETERS_S)
        try:
            channel.sendall(json.dumps(ProcessIdentity.of(os.getpid())).encode() + b"\n")
            return json.loads(lines.readline())
        except (OSError, ValueError):
            return None


if __name__ == "__main__":
    main()
