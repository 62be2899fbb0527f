"""What a cluster's process inherits from the test that starts it.

A fork is given its test's variables and working directory. It has everything else from the fork server, so a server
may only be used by tests whose `fixed_inheritance` equals the one with which that server started.

Files are read through the module `posix`, because a test may have mocked `open`, `os` or `pathlib`.
"""

import os
import posix
import sys
from collections.abc import Mapping, Sequence

_START_VARIABLES = (
    *("PYTHON", "HOME", "LANG", "LC_", "TZ"),
    *("LD_", "MALLOC_", "GLIBC_", "OPENSSL_"),
    *("COVERAGE_", "COV_CORE_"),
)
"""The prefixes of variables that Python, its libraries or coverage tools read only when a process starts."""
_STATUS_LINES = (b"Umask", b"Uid", b"Gid", b"Groups", b"SigBlk", b"SigIgn", b"Cap", b"NoNew", b"Seccomp", b"Cpus_")
_THREAD = "/proc/thread-self"
_READ_SIZE = 65_536


def cluster_variables() -> dict[str, str]:
    """The environment without the settings of clients, such as a password, which are meant for another cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("YAKT_")}


def fixed_inheritance(command: Sequence[str], variables: Mapping[str, str]) -> object | None:
    """A value to compare, of all that a child of this thread would inherit and that a fork is not given.

    Returns None where that is unknown, and on systems other than Linux, whose libraries may not survive a fork.
    """
    is_linux = sys.platform == "linux"
    if not is_linux:
        return None
    try:
        status = _read("status")
        if b"Umask:" not in status:
            return None
        return (
            command,
            {name: value for name, value in variables.items() if name.startswith(_START_VARIABLES)},
            _base_of_import_paths(variables),
            [line for line in status.splitlines() if line.startswith(_STATUS_LINES)],
            [_read(name) for name in ("limits", "cgroup") if posix.access(f"{_THREAD}/{name}", posix.F_OK)],
            {posix.readlink(f"{_THREAD}/ns/{name}") for name in posix.listdir(f"{_THREAD}/ns")},
            posix.getpriority(posix.PRIO_PROCESS, 0),
        )
    except OSError:
        return None


def _base_of_import_paths(variables: Mapping[str, str]) -> str | None:
    """The working directory, if PYTHONPATH has a relative path."""
    paths = str(variables.get("PYTHONPATH", ""))
    if paths and not all(path.startswith("/") for path in paths.split(":")):
        return posix.getcwd()
    return None


def _read(name: str) -> bytes:
    descriptor = posix.open(f"{_THREAD}/{name}", posix.O_RDONLY)
    try:
        content = b""
        while piece := posix.read(descriptor, _READ_SIZE):
            content += piece
        return content
    finally:
        posix.close(descriptor)
