"""An imitation of macOS for Python programs on Linux, and for the Python programs that they start.

    .venv/bin/python -m tests.systems.like_macos -m pytest tests/net

These traits are imitated. None has been compared with a Mac.

- For YAKt and its tests, `sys.platform` is `darwin`, and Linux's own functions and constants are missing.
- `fcntl` has F_FULLFSYNC and F_NOCACHE.
- There is no /proc.
- A port that is bound, but does not listen, drops connection attempts instead of refusing them.
- After a connection was reset, `getpeername` and `setsockopt` fail with EINVAL. With IPv6, `accept` gives no address.
- Of 127.0.0.0/8, only 127.0.0.1 can be bound, and connection attempts to the other addresses get no response.
- TMPDIR is long, ends with a slash, and leads through a symbolic link.
- The path of a Unix socket has fewer than 104 bytes, and there are no abstract addresses.

Not imitated are kqueue, the file system and Apple's programs. A Python that ignores or replaces PYTHONPATH sees Linux.

The README's test and the quick tests run under the imitation. The slow tests, such as those of `yakt apply` over ssh,
have not run under it.
"""

import os
import tempfile
from contextlib import contextmanager
from pathlib import Path

TMPDIR_LENGTH = len("/var/folders/xx/") + 30 + len("/T/")


@contextmanager
def macos_environment():
    """The environment variables for a process under the imitation. Its TMPDIR is deleted afterwards."""
    with tempfile.TemporaryDirectory(dir="/tmp") as root:
        link = Path(f"{root}/".ljust(TMPDIR_LENGTH - 1, "T"))
        target = Path(root, "private", link.name)
        target.mkdir(parents=True)
        link.symlink_to(target)

        paths = (str(Path(__file__).parent), os.environ.get("PYTHONPATH"))
        variables = os.environ | {"TMPDIR": f"{link}/", "PYTHONPATH": os.pathsep.join(filter(None, paths))}
        # A pytest in that process would take these for its own, and prefer PYTEST_DEBUG_TEMPROOT to TMPDIR.
        yield {name: value for name, value in variables.items() if not name.startswith("PYTEST_")}
