"""A second level of the index of the past, with which a reader skips thousands of records in one step.

The first reader that goes through a range of entries leaves their digests in one sorted array. The arrays are not
stored, and need about as much memory as the entries.
"""

from array import array
from bisect import bisect_left
from collections.abc import AsyncGenerator, Awaitable, Callable

from yakt.past.index_format import IndexEntry
from yakt.past.pieces import Piece

LOG_RECORDS = 8192
SNAPSHOT_BYTES = 512 << 10


class Summaries:
    """The summaries of the log, or of one snapshot. Each ends with the first entry that reaches a multiple of `size`,
    so that readers with different starts share them.
    """

    def __init__(self, size: int, pause: Callable[[], Awaitable[None]]) -> None:
        self._pause = pause
        self._size = size
        self._by_start: dict[int, tuple[int, array[int]]] = {}
        """The end of each range, and its digests."""

    async def pieces_with(
        self, digests: set[int], start: int, end: int, entry_at: Callable[[int], Awaitable[IndexEntry]]
    ) -> AsyncGenerator[Piece, None]:
        """The pieces with one of the digests, of the entries that overlap `[start, end)`. The caller may add digests
        between two pieces.
        """
        while start < end:
            await self._pause()
            summary = self._by_start.get(start)
            if summary is not None and not _has_any(summary[1], digests):
                start = summary[0]
                continue

            first, seen = start, set[int]()
            boundary = (start // self._size + 1) * self._size
            while start < min(boundary, end):
                entry = await entry_at(start)
                for piece in entry.pieces:
                    if summary is None:
                        seen.update(piece.all_digests())
                    if piece.has_any(digests):
                        yield piece
                start = entry.end
                await self._pause()
            if summary is None and start >= boundary:
                self._by_start[first] = start, array("I", sorted(seen))


def _has_any(summary: "array[int]", digests: set[int]) -> bool:
    for digest in digests:
        place = bisect_left(summary, digest)
        if place < len(summary) and summary[place] == digest:
            return True
    return False
