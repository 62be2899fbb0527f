"""Runs a program that is killed when its parent process ends: `die_with_parent.py PROGRAM ARGUMENT…`.

Standard input must be a pipe that only the parent holds open; the program gets /dev/null instead. A suspended program
could not notice that the pipe was closed, so somebody else has to kill it.

On Linux the kernel does, when the *thread* that forked this process ends (PR_SET_PDEATHSIG in prctl(2), which survives
exec). So start it from the thread that lives longest, the main one. Elsewhere, a child process watches the pipe.
"""

import ctypes
import os
import select
import signal
import sys

PR_SET_PDEATHSIG = 1
WATCH_S = 1.0
"""How long the watching process may outlive the program."""


def main() -> None:
    """Arrange to be killed when the parent exits, and then exec the program."""
    if sys.platform == "linux":
        set_death_signal()
    else:
        _start_watching()
    if _has_parent_ended(0):
        sys.exit(1)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.execv(sys.argv[1], sys.argv[1:])


def set_death_signal() -> None:
    """Have Linux kill this process when its parent ends. Raises OSError."""
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_PDEATHSIG, int(signal.SIGKILL), 0, 0, 0) != 0:
        raise OSError(f"prctl: {os.strerror(ctypes.get_errno())}")


def _start_watching() -> None:
    program = os.getpid()
    if os.fork():
        return
    os.closerange(1, 3)  # The parent reads the program's output until its end.
    while not _has_parent_ended(WATCH_S) and os.getppid() == program:
        pass
    if os.getppid() == program:
        os.kill(program, signal.SIGKILL)
    os._exit(0)


def _has_parent_ended(wait_s: float) -> bool:
    return bool(select.select([0], [], [], wait_s)[0])


if __name__ == "__main__":
    main()
