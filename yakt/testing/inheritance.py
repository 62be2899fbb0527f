"""What a cluster's process inherits from the test that starts it.

A fork is given its test's variables and working directory. It has everything else from the fork server, so a server
may only be used by tests whose `fixed_inheritance` equals the one with which that server started.
"""

import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

_START_VARIABLES = (
    *("PYTHON", "HOME", "LANG", "LC_", "TZ"),
    *("LD_", "MALLOC_", "GLIBC_", "OPENSSL_"),
    *("COVERAGE_", "COV_CORE_"),
)
"""The prefixes of variables that Python, its libraries or coverage tools read only when a process starts."""
_STATUS_LINES = (b"Umask", b"Uid", b"Gid", b"Groups", b"SigBlk", b"SigIgn", b"Cap", b"NoNew", b"Seccomp", b"Cpus_")
_THREAD = Path("/proc/thread-self")


def cluster_variables() -> dict[str, str]:
    """The environment without the settings of clients, such as a password, which are meant for another cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("YAKT_")}


def fixed_inheritance(command: Sequence[str], variables: Mapping[str, str]) -> object | None:
    """A value to compare, of all that a child of this thread would inherit and that a fork is not given.

    Returns None where that is unknown, and on systems other than Linux, whose libraries may not survive a fork.
    """
    is_linux = sys.platform == "linux"
    try:
        if not is_linux or os.readlink("/proc/self") != str(os.getpid()):
            return None
        status = (_THREAD / "status").read_bytes()
        if b"Umask:" not in status:
            return None
        return (
            command,
            {name: value for name, value in variables.items() if name.startswith(_START_VARIABLES)},
            [os.path.abspath(path) for path in _import_paths(variables)],
            [line for line in status.splitlines() if line.startswith(_STATUS_LINES)],
            [path.read_bytes() for path in (_THREAD / "limits", _THREAD / "cgroup") if path.exists()],
            {os.readlink(namespace) for namespace in (_THREAD / "ns").iterdir()},
            os.getpriority(os.PRIO_PROCESS, 0),
        )
    except OSError:
        return None


def _import_paths(variables: Mapping[str, str]) -> list[str]:
    paths = variables.get("PYTHONPATH")
    return paths.split(os.pathsep) if paths else []
