"""Gives the files that a restore or recovery creates to the owner of their directory.

A repair is often run with sudo, and but the node runs as a dedicated user, who could not open files that belong to
root.
"""

import contextlib
import os
import stat
from collections.abc import Iterator
from pathlib import Path

from yakt.console.output import complain
from yakt.quoting import shell_path


@contextlib.contextmanager
def keeping_owner(directory: Path) -> Iterator[None]:
    """On exit, even after an error, give this user's files in `directory` to the directory's owner.

    If the directory is created inside the block, the owner of its parent directory is used.
    """
    directory = directory.resolve()
    made = [path for path in (directory, *directory.parents) if not os.path.lexists(path)]
    owner = (made[-1].parent if made else directory).stat()
    try:
        yield
    finally:
        top = made[-1] if made else directory
        if owner.st_uid not in (os.geteuid(), 0) and top.exists():  # root can open the files of every user
            try:
                _give(top, owner.st_uid, owner.st_gid)
            except OSError as exc:
                complain(
                    f"yakt: the new files could not be given to the owner of {directory} ({exc.strerror}). Before you "
                    f"start the node, run: sudo chown -R {owner.st_uid}:{owner.st_gid} {shell_path(top)}"
                )


def _give(top: Path, user: int, group: int) -> None:
    """Change the owner recursively. Symbolic links are skipped, because the directory's owner could point one at any
    file of this user.
    """
    for _, _, names, handle in os.fwalk(top):
        for name in (".", *names):
            found = os.stat(name, dir_fd=handle, follow_symlinks=False)
            is_plain = name == "." or (stat.S_ISREG(found.st_mode) and found.st_nlink == 1)
            if is_plain and found.st_uid == os.geteuid():
                os.chown(name, user, group, dir_fd=handle, follow_symlinks=False)
