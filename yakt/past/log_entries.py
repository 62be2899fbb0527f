"""The index's entries for the log, packed in memory. Pure.

A log with a change every few minutes has 250,000 pieces a year, and a running node makes an entry for each. As objects,
they would take more memory than the rest of the node. So neighbouring entries are joined, and kept compressed.
"""

import zlib
from bisect import bisect_right
from collections.abc import Iterator
from operator import attrgetter

import msgspec

from yakt.past.index_format import IndexEntry

JOINED_BYTES = 1024
"""Two entries are joined if they take at most this much together. A reader unpacks a whole entry at a time."""
_DECODER = msgspec.msgpack.Decoder(IndexEntry)
_END = attrgetter("end")


class _Packed(msgspec.Struct, frozen=True, gc=False):
    start: int
    end: int
    data: bytes

    def unpack(self) -> IndexEntry:
        return _DECODER.decode(zlib.decompress(self.data))


def _pack(entry: IndexEntry) -> _Packed:
    return _Packed(entry.start, entry.end, zlib.compress(msgspec.msgpack.encode(entry), level=1))


class LogEntries:
    """Entries in the order of their offsets. There may be gaps between them."""

    def __init__(self) -> None:
        self._packed: list[_Packed] = []

    def __len__(self) -> int:
        return len(self._packed)

    def __iter__(self) -> Iterator[IndexEntry]:
        return map(_Packed.unpack, self._packed)

    def add(self, entry: IndexEntry) -> None:
        """Add an entry that lies in a gap."""
        packed = _pack(entry)
        place = self._place_of(entry.start)
        if place:
            before = self._packed[place - 1]
            if before.end == entry.start and len(before.data) + len(packed.data) <= JOINED_BYTES:
                pieces = before.unpack().pieces + entry.pieces
                self._packed[place - 1] = _pack(IndexEntry(None, before.start, entry.end, entry.marks, pieces))
                return
        self._packed.insert(place, packed)

    def entry_from(self, offset: int) -> IndexEntry | None:
        """The entry with this offset, without the pieces that end before it; None in a gap."""
        place = self._place_of(offset)
        if place == len(self._packed) or self._packed[place].start > offset:
            return None
        entry = self._packed[place].unpack()
        del entry.pieces[: bisect_right(entry.pieces, offset, key=_END)]
        return entry

    def next_gap(self, offset: int) -> int:
        """The first offset from this one on that is in no entry."""
        place = self._place_of(offset)
        while place < len(self._packed) and self._packed[place].start <= offset:
            offset = self._packed[place].end
            place += 1
        return offset

    def end_of_gap(self, offset: int, end: int) -> int:
        """Where the gap with this offset ends, but at most `end`."""
        place = self._place_of(offset)
        if place == len(self._packed):
            return end
        return min(end, self._packed[place].start)

    def last(self) -> IndexEntry:
        """The entry with the highest offsets."""
        return self._packed[-1].unpack()

    def drop_last(self) -> None:
        """Remove the entry with the highest offsets."""
        del self._packed[-1]

    def drop_below(self, offset: int) -> int:
        """Remove the entries that end at or before this offset. Returns their number."""
        count = self._place_of(offset)
        del self._packed[:count]
        return count

    def _place_of(self, offset: int) -> int:
        return bisect_right(self._packed, offset, key=_END)
