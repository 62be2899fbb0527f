"""Another process that takes `.lock` with the system calls of Kafka's class FileLock."""

import subprocess
import sys
from contextlib import contextmanager

_PROGRAM = """
import fcntl, sys
with open(sys.argv[1], "a+") as file:
    try:
        fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit(print("refused"))
    print("locked", flush=True)
    sys.stdin.read()
"""
REFUSAL = ".lock: a Kafka server or kafka-metadata-shell.sh is using this directory"


@contextmanager
def kafka_started(directory):
    """Yields whether the process has got the lock. The file stays afterwards, as it does when Kafka is killed."""
    command = [sys.executable, "-I", "-S", "-c", _PROGRAM, directory / ".lock"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield {"locked\n": True, "refused\n": False}[process.stdout.readline()]


def keeps_kafka_out(directory):
    with kafka_started(directory) as has_lock:
        return not has_lock


def state_of(directory):
    """A value that differs after any change in the directory."""
    paths = (directory, *directory.rglob("*"))
    return {path: (path.stat().st_ctime_ns, path.is_file() and path.read_bytes()) for path in paths}
