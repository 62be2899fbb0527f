"""What the files of a running node must contain, and the checks that compare them with the bytes on disk. Pure.

A check is fed a file in pieces of any size, and keeps no more than one batch in memory.
"""

import struct
import sys
from collections.abc import Sequence
from typing import TypeAlias

import google_crc32c
import msgspec

from yakt.batch import HEAD_SIZE
from yakt.ids import Offset, OffsetAndEpoch
from yakt.storage.damage import FileDamage
from yakt.storage.scan import HEADER_SIZE, count_no_ops
from yakt.wire import no_ops
from yakt.wire.batch import LENGTH_END, READ_SIZE_MAX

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
        self._pieces: list[bytes] = []
        self._missing = 0
        """The bytes of the current batch so far, and how many more are needed before it can be checked."""
        self._epoch = -1
        self._later_epochs = list(reversed(batches.epochs))
        self._count = self._attributes = 0
        """The number of intact batches, and the attributes of the last header."""

    def feed(self, data: bytes) -> FileDamage | None:
        """Check the next bytes."""
        self._pieces.append(data)
        self._missing -= len(data)
        if self._missing > 0:
            return None
        data, at, size = b"".join(self._pieces), 0, HEADER_SIZE
        while at + HEADER_SIZE <= len(data):
            base_offset, length, epoch, magic, crc, self._attributes, last_delta = _HEADER.unpack_from(data, at)
            if magic != _MAGIC or not HEADER_SIZE <= LENGTH_END + length <= READ_SIZE_MAX:
                return self.damage("no valid batch starts here")
            if base_offset != self._offset:
                return self.damage(f"the base offset is {base_offset}, not {self._offset}")
            while self._later_epochs and self._later_epochs[-1].offset <= base_offset:
                self._epoch = self._later_epochs.pop().epoch
            if epoch != self._epoch:
                return self.damage(f"the leader epoch is {epoch}, not {self._epoch}")
            end = at + LENGTH_END + length
            if end > len(data):
                size = end - at
                break
            if (found := google_crc32c.value(data[at + HEAD_SIZE : end])) != crc:
                return self.damage(f"the CRC is {found:08x}, not {crc:08x}")

            # A run of NoOps is checked at once. Each of its batches has the size and the epoch of this one.
            count = 1
            if end - at == no_ops.SIZE:
                epoch_end_offset = self._later_epochs[-1].offset if self._later_epochs else sys.maxsize
                count = count_no_ops(data, at, base_offset, epoch_end_offset) or 1
            self._position += count * (end - at)
            self._offset += count * (last_delta + 1)
            self._count += count
            at += count * (end - at)
        self._pieces, self._missing = [data[at:]], at + size - len(data)
        return None

    def finish(self) -> FileDamage | None:
        """Check that the whole file was fed. An old snapshot may have been truncated before the node noted its size."""
        if self._position != self._size:
            return self.damage("the file ends within a batch")
        if self._batches.is_snapshot and (self._count < 2 or self._attributes != _CONTROL):
            return self.damage("the snapshot has no footer")
        return None

    def damage(self, reason: str) -> FileDamage:
        """Describe damage at the first batch that is not known to be intact."""
        return FileDamage(self._name, reason, self._position, None if self._batches.is_snapshot else self._offset)


Check: TypeAlias = BytesCheck | BatchesCheck


def begin_check(file: ExpectedFile) -> Check:
    """Return the check for a file. Feed it at most `file.size` bytes, and stop at the first damage."""
    if isinstance(file.contents, bytes):
        return BytesCheck(file.name, file.contents)
    return BatchesCheck(file.name, file.size, file.contents)
