"""The bytes of `yakt.index`, which `yakt/storage/FORMAT.md` describes."""

import struct
import zlib
from collections.abc import Iterator
from typing import NamedTuple

import msgspec

from yakt import __version__
from yakt.ids import OffsetAndEpoch
from yakt.past.pieces import Piece

VERSION = 1
"""Raise this with any change to the format or to the keys of records. A file of another version is rebuilt."""
_HEAD = struct.Struct(">II")


class BatchMark(NamedTuple):
    """Distinguishes a batch from any other that could be in its place: at an offset of the log, or a position in a
    snapshot.
    """

    at: int
    epoch: int
    crc: int


class IndexEntry(msgspec.Struct, array_like=True):
    """What was indexed in one step: offsets `[start, end)` of the log, or these bytes of a snapshot."""

    snapshot_id: OffsetAndEpoch | None
    start: int
    end: int
    marks: list[BatchMark]
    """The mark of the last batch for the log, or of each batch for a snapshot."""
    pieces: list[Piece]


_DECODER = msgspec.msgpack.Decoder(IndexEntry)


class Frames:
    """Reads or writes the frames of one file, in order. Each checksum continues from the one before.

    A `lenient` reader finds no keys in records that its release does not know, so no other release uses its file.
    """

    def __init__(self, *, lenient: bool) -> None:
        self._crc = zlib.crc32(f"yakt.index {VERSION}{f' {__version__}' if lenient else ''}".encode())
        self.size = 0
        """The total size of all frames so far."""

    def encode(self, entry: IndexEntry) -> bytes:
        """The next frame."""
        body = msgspec.msgpack.encode(entry)
        self._crc, self.size = zlib.crc32(body, self._crc), self.size + _HEAD.size + len(body)
        return _HEAD.pack(len(body), self._crc) + body

    def decode(self, data: bytes) -> Iterator[IndexEntry]:
        """The entries in a whole file, up to the first frame that is incomplete, corrupt or of another version."""
        while (start := self.size + _HEAD.size) <= len(data):
            length, crc = _HEAD.unpack_from(data, self.size)
            body = data[start : start + length]
            if zlib.crc32(body, self._crc) != crc:
                return
            try:
                entry = _DECODER.decode(body)
            except msgspec.DecodeError:
                return
            self._crc, self.size = crc, start + length
            yield entry
