"""Gives the files that a repair makes to the owner of their directory.

A repair is often run with sudo, and the node as a user of its own, who could not open files that belong to root.
"""

import contextlib
import os
import shlex
import stat
from collections.abc import Iterator
from pathlib import Path

from yakt.client.output import complain


@contextlib.contextmanager
def keeping_owner(directory: Path) -> Iterator[None]:
    """Afterwards, also after an error, what this user has in `directory` belongs to the owner of the directory.

    If the directory is made meanwhile, the owner is that of the directory in which it is made.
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
                    f"start the node, type: sudo chown -R {owner.st_uid}:{owner.st_gid} {shlex.quote(str(top))}"
                )


def _give(top: Path, user: int, group: int) -> None:
    """Links are left alone: the owner of the directory could have made one to any file of this user's."""
    for _, _, names, handle in os.fwalk(top):
        for name in (".", *names):
            found = os.stat(name, dir_fd=handle, follow_symlinks=False)
            is_plain = name == "." or (stat.S_ISREG(found.st_mode) and found.st_nlink == 1)
            if is_plain and found.st_uid == os.geteuid():
                os.chown(name, user, group, dir_fd=handle, follow_symlinks=False)
