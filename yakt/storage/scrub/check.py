"""What the files of a running node must contain, and the checks that compare them with the bytes on disk. Pure.

A check is fed a file in pieces of any size, and keeps no more than one batch header in memory.
"""

import struct
from collections.abc import Sequence
from typing import TypeAlias

import google_crc32c
import msgspec

from yakt.batch import HEAD_SIZE
from yakt.ids import Offset, OffsetAndEpoch
from yakt.storage.damage import FileDamage
from yakt.storage.scan import HEADER_SIZE, epoch_at
from yakt.wire.batch import LENGTH_END

_HEADER = struct.Struct(">qiiBIhi")
_MAGIC = 2
_CONTROL = 0x20


class Batches(msgspec.Struct, frozen=True):
    """The batches of a segment or a snapshot. `epochs` has each epoch with its first offset, ascending."""

    base_offset: Offset
    epochs: Sequence[OffsetAndEpoch]
    is_snapshot: bool = False


class ExpectedFile(msgspec.Struct, frozen=True):
    """What one file had to contain at some moment.

    `version` changes whenever the node changes the file, except by appending. `identity` is that of the open file to
    which the node writes, if there is one.
    """

    name: str
    size: int
    contents: bytes | Batches
    version: object = None
    identity: object = None

    def damage(self, reason: str, position: int = 0) -> FileDamage:
        """Describe damage that was found without reading the file."""
        contents = self.contents
        if isinstance(contents, Batches) and not contents.is_snapshot and not position:
            return FileDamage(self.name, reason, position, contents.base_offset)
        return FileDamage(self.name, reason, position)


def check_status(before: ExpectedFile, after: ExpectedFile, size: int, identity: object) -> FileDamage | None:
    """Check the size and identity that a file had at some time between two expectations of the same version."""
    if not before.size <= size <= after.size:
        return before.damage(f"the file has {size} bytes instead of {before.size}", min(size, before.size))
    if before.identity not in (None, identity):
        return before.damage("the file was replaced, so the node was writing to a deleted file")
    return None


class BytesCheck:
    """Compares a small file with its expected bytes."""

    def __init__(self, name: str, contents: bytes) -> None:
        self._name, self._contents = name, contents
        self._position = 0

    def feed(self, data: bytes) -> FileDamage | None:
        """Check the next bytes."""
        expected = self._contents[self._position : self._position + len(data)]
        if data != expected:
            self._position += next(at for at in range(len(data)) if data[at] != expected[at])
            return self.damage("the file differs from what the node has stored")
        self._position += len(data)
        return None

    def finish(self) -> FileDamage | None:
        """Check that the whole file was fed."""
        return None if self._position == len(self._contents) else self.damage("the file is truncated")

    def damage(self, reason: str) -> FileDamage:
        """Describe damage at the first byte that is not known to be intact."""
        return FileDamage(self._name, reason, self._position)


class BatchesCheck:
    """Checks the CRC of each batch, and the fields that it does not cover: base offset, length, epoch and magic."""

    def __init__(self, name: str, size: int, batches: Batches) -> None:
        self._name, self._size, self._batches = name, size, batches
        self._position = 0
        self._offset: int = batches.base_offset
        """The position and the offset of the current batch. Everything before it is intact."""
        self._partial_header = b""
        self._header: tuple[int, ...] = ()
        self._left = self._crc = 0
        """How many bytes of the current batch's body are still to come, and the CRC of the others."""
        self._ends_with_footer = False

    def feed(self, data: bytes) -> FileDamage | None:
        """Check the next bytes."""
        data, at = self._partial_header + data, 0
        while len(data) - at >= (1 if self._left else _HEADER.size):
            if not self._left:
                if (reason := self._begin_batch(data, at)) is not None:
                    return self.damage(reason)
                at += HEAD_SIZE
            body = data[at : at + self._left]
            self._crc = google_crc32c.extend(self._crc, body)
            self._left -= len(body)
            at += len(body)
            if not self._left:
                _, length, _, _, crc, attributes, last_delta = self._header
                if self._crc != crc:
                    return self.damage(f"the CRC is {self._crc:08x}, not {crc:08x}")
                self._ends_with_footer = attributes == _CONTROL and self._position > 0
                self._position += LENGTH_END + length
                self._offset += last_delta + 1
        self._partial_header = data[at:]
        return None

    def _begin_batch(self, data: bytes, at: int) -> str | None:
        base_offset, length, epoch, magic, _, _, _ = self._header = _HEADER.unpack_from(data, at)
        size = LENGTH_END + length
        if magic != _MAGIC or not HEADER_SIZE <= size <= self._size - self._position:
            return "no valid batch starts here"
        if base_offset != self._offset:
            return f"the base offset is {base_offset}, not {self._offset}"
        if epoch != (expected := epoch_at(self._batches.epochs, base_offset)):
            return f"the leader epoch is {epoch}, not {expected}"
        self._left, self._crc = size - HEAD_SIZE, 0
        return None

    def finish(self) -> FileDamage | None:
        """Check that the whole file was fed. An old snapshot may have been truncated before the node noted its size."""
        is_whole = self._position == self._size and (self._ends_with_footer or not self._batches.is_snapshot)
        return None if is_whole else self.damage("the file is truncated")

    def damage(self, reason: str) -> FileDamage:
        """Describe damage at the first batch that is not known to be intact."""
        return FileDamage(self._name, reason, self._position, None if self._batches.is_snapshot else self._offset)


Check: TypeAlias = BytesCheck | BatchesCheck


def begin_check(file: ExpectedFile) -> Check:
    """Return the check for a file. Feed it at most `file.size` bytes, and stop at the first damage."""
    if isinstance(file.contents, bytes):
        return BytesCheck(file.name, file.contents)
    return BatchesCheck(file.name, file.size, file.contents)
