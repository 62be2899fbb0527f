"""Records the real syncs of this process. Linux only."""

import os
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest


@contextmanager
def recorded_syncs(root):
    """Yields a list with the call, the path below `root`, and the bytes or names that each sync has made durable."""
    syncs = []

    def sync(call, handle):
        path = Path(f"/proc/self/fd/{handle}").readlink()
        contents = sorted(os.listdir(path)) if path.is_dir() else path.read_bytes()
        syncs.append((call.__name__, os.path.relpath(path, root), contents))
        call(handle)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "fsync", partial(sync, os.fsync))
        patch.setattr(os, "fdatasync", partial(sync, os.fdatasync))
        yield syncs
