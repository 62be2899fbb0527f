"""Whether a data directory has room for a vote and the next records.

An idle node only overwrites bytes, which works on a full disk. So nothing else would tell until an election needs it.
"""

import shutil
import tempfile
from pathlib import Path

from yakt.storage import format as fmt

FREE_BYTES_MIN = 128 << 10
_BLOCK = b"\xff" * 4096


def why_no_room(directory: Path) -> str | None:
    """Why the node could not store a vote and records now; None if it could. It may block, and run in any thread."""
    try:
        usage = shutil.disk_usage(directory)
        if usage.total and usage.free < FREE_BYTES_MIN:
            return f"{usage.free} bytes are free"
        # Only a new file shows that inodes or a quota are used up. It has no name, and is never synced.
        with tempfile.TemporaryFile(dir=directory / fmt.LOG_DIRECTORY, suffix=fmt.TEMPORARY) as file:
            file.write(_BLOCK)
    except OSError as exc:
        return f"a new file cannot be written: {exc.strerror}"
    return None
