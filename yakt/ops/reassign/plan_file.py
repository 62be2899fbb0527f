"""Reads, creates, locks and replaces plan files. `plan_format` knows their text.

A plan file is the only record of the throttles that an executor has to remove. So it is never changed in place: a new
file is written in the same directory, made durable, and renamed over it.

The lock is an flock on the plan file itself, which the kernel releases however its process ends. Because a rename gives
the name to another inode, the holder locks each new file before it renames it, and whoever acquires a lock checks
afterwards that the name still belongs to the inode that is locked.
"""

import contextlib
import errno
import fcntl
import os
import secrets
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

from yakt.errors import YaktError
from yakt.ops.reassign import plan_format
from yakt.ops.reassign.model import Entry, Plan
from yakt.ops.reassign.plan_format import Document, Throttles
from yakt.quoting import shell_path
from yakt.storage.files import sync_file, sync_path

SIZE_MAX = 1 << 30
"""A million entries take about 130 MB."""
_PIECE_BYTES = 1 << 24


class PlanFileError(YaktError):
    """A plan file cannot be read, written or locked, or is invalid."""


def read_entries(path: Path) -> list[Entry]:
    """The validated entries of any file in the format of kafka-reassign-partitions.sh. Raises PlanFileError."""
    with _explained(path, "read"), open(path, "rb") as file:
        return list(_decode(path, _read(path, file)).plan.entries)


def check_is_new(path: Path) -> None:
    """Raise PlanFileError if the file exists."""
    if os.path.exists(path):
        raise _exists(path)


def create(path: Path, plan: Plan, *, overwrite: bool) -> None:
    """Write a new plan file atomically. Raises PlanFileError.

    Even with `overwrite`, a file is not replaced while an executor uses it or while it records throttles.
    """
    text = plan_format.encode(plan_format.fields_of_plan(plan), Throttles())
    target = Path(os.path.realpath(path))
    with _explained(path, "written"):
        if not target.exists():
            _create_new(path, target, text)
            return
        if not overwrite:
            raise _exists(path)
        with _lock(path, target) as old:
            if _records_throttles(_read(path, old)):
                quoted = shell_path(path)
                raise PlanFileError(
                    f"{path} records throttles that may still be set in the cluster: finish it with `yakt reassign "
                    f"apply`, or choose another file, or cancel it: yakt reassign cancel {quoted}"
                )
            _replace(target, old, text).close()
            sync_path(target.parent)


class LockedPlan:
    """A plan file that this process alone may change, until `close`. Its methods raise PlanFileError."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._target = Path(os.path.realpath(path))
        with _explained(path, "read"), contextlib.ExitStack() as on_failure:
            self._file = on_failure.enter_context(_lock(path, self._target))
            text = _read(path, self._file)
            self.plan, self.throttles = _decode(path, text)
            self._fields = plan_format.fields_of_text(text)
            on_failure.pop_all()

    def amend(self, plan: Plan) -> None:
        """Store the cluster id, `was` and `topic_id` that the file lacked. The entries must be in the same order."""
        self._fields = plan_format.amended(self._fields, plan)
        self.plan = plan
        self.record(self.throttles)

    def record(self, throttles: Throttles) -> None:
        """Replace the recorded throttles. They are durable when this returns."""
        with _explained(self.path, "written"):
            old, self._file = (
                self._file,
                _replace(self._target, self._file, plan_format.encode(self._fields, throttles)),
            )
            old.close()
            sync_path(self._target.parent)
        self.throttles = throttles

    def close(self) -> None:
        """Release the lock."""
        self._file.close()


@contextlib.contextmanager
def _explained(path: Path, verb: str) -> Iterator[None]:
    try:
        yield
    except OSError as exc:
        raise PlanFileError(f"{path} cannot be {verb}: {exc.strerror}") from None


def _exists(path: Path) -> PlanFileError:
    return PlanFileError(f"{path} already exists: choose another name, or add --overwrite")


def _read(path: Path, file: BinaryIO) -> bytes:
    too_large = PlanFileError(f"{path} is larger than 1 GiB, so it is not a plan: name the plan's JSON file")
    if os.fstat(file.fileno()).st_size > SIZE_MAX:
        raise too_large

    # A pipe or a device has no size, and may be endless.
    pieces, size = [], 0
    while piece := file.read(_PIECE_BYTES):
        pieces.append(piece)
        size += len(piece)
        if size > SIZE_MAX:
            raise too_large
        if b"{" not in pieces[0]:  # This is no plan, which its start is enough to show.
            break
    try:
        return plan_format.as_utf8(b"".join(pieces))
    except ValueError as exc:
        raise PlanFileError(f"{path} is not valid text: {exc}") from None


def _decode(path: Path, text: bytes) -> Document:
    try:
        return plan_format.decode(text)
    except ValueError as exc:
        raise PlanFileError(f"{path} is not in the JSON format of kafka-reassign-partitions.sh: {exc}") from None


def _records_throttles(text: bytes) -> bool:
    """Whether the file records throttles. A damaged file that mentions them counts too, since a person could still read
    them.
    """
    if b'"throttles"' not in text:
        return False
    try:
        return bool(plan_format.decode(text).throttles)
    except ValueError:
        return True


def _lock(path: Path, target: Path) -> BinaryIO:
    """Open and lock the file that has this name now."""
    while True:
        if not stat.S_ISREG(path.stat().st_mode):
            raise PlanFileError(f"{path} is not a regular file, which a plan must be, because apply writes to it")
        with contextlib.ExitStack() as on_failure:
            # NFS grants an exclusive lock only on a file that is open for writing.
            file = on_failure.enter_context(open(target, "r+b" if os.access(target, os.W_OK) else "rb"))
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise PlanFileError(
                    f"{path} is in use by another yakt reassign: wait for it, or stop it with Ctrl-C"
                ) from None
            if os.path.samestat(os.fstat(file.fileno()), target.stat()):
                on_failure.pop_all()
                return file


def _write_durably(file: BinaryIO, text: bytes) -> None:
    file.write(text)
    file.flush()
    sync_file(file.fileno())


def _replace(target: Path, old: BinaryIO, text: bytes) -> BinaryIO:
    """Rename a new file over the locked file `old`, and return it locked. The caller syncs the directory."""
    # Only the holder of the lock uses this name, so it also removes what a killed executor has left.
    temporary = target.with_name(f".{target.name}.tmp")
    temporary.unlink(missing_ok=True)
    before = os.fstat(old.fileno())
    with contextlib.ExitStack() as on_failure:
        file = on_failure.enter_context(open(temporary, "xb"))
        on_failure.callback(temporary.unlink, missing_ok=True)
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        with contextlib.suppress(OSError):  # not every user and file system can do this
            os.fchmod(file.fileno(), stat.S_IMODE(before.st_mode))
            os.fchown(file.fileno(), before.st_uid, before.st_gid)
        _write_durably(file, text)
        temporary.replace(target)
        on_failure.pop_all()
        return file


def _create_new(path: Path, target: Path, text: bytes) -> None:
    temporary = target.with_name(f".{target.name}.{secrets.token_hex(4)}.tmp")
    try:
        with open(temporary, "xb") as file:
            _write_durably(file, text)
        try:
            os.link(temporary, target)  # Unlike a rename, this fails if the name has been taken meanwhile.
        except FileExistsError:
            raise _exists(path) from None
        except OSError as exc:
            if exc.errno not in (errno.EPERM, errno.ENOTSUP, errno.ENOSYS):
                raise
            temporary.rename(target)  # The file system has no hard links.
    finally:
        temporary.unlink(missing_ok=True)
    sync_path(target.parent)
