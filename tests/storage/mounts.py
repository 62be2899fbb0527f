"""Real mounts over a test's directories, and a way to see that nothing in a directory has changed."""

import os
import subprocess
import sys
from contextlib import contextmanager

import pytest

NEEDS_ROOT = pytest.mark.skipif(sys.platform != "linux" or os.geteuid() != 0, reason="mounts need root on Linux")


def mount(*arguments):
    subprocess.run(["mount", *arguments], check=True)


@contextmanager
def mounted(source, target):
    """Bind `source` over `target`."""
    if subprocess.run(["mount", "--bind", source, target], check=False).returncode:
        pytest.skip("mounting a file system needs CAP_SYS_ADMIN")
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", target], check=True)


def fingerprint(directory):
    """The mode, the time of the last write and the contents of a directory, and of all below it."""
    return {
        path.relative_to(directory): (
            path.stat().st_mode,
            path.stat().st_mtime_ns,
            path.is_file() and path.read_bytes(),
        )
        for path in (directory, *directory.rglob("*"))
    }
