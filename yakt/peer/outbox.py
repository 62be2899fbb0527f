"""The queue of frames to one peer: whole frames go in, chunks of bytes come out, and its size is bounded.

Theory of operation. A frame that is put while nothing waits is written to the socket at once, as far as the kernel
takes it. The rest, and every later frame, waits for the connection's writing task. A frame that was partly written is
always finished first. Pieces of snapshots go after all other frames, so a download delays a Fetch by no more than one
chunk. A full queue refuses frames; Raft repeats its requests.
"""

from collections import deque
from collections.abc import Callable, Sequence
from typing import TypeAlias

Piece: TypeAlias = bytes | memoryview
Write: TypeAlias = Callable[[Sequence[Piece]], int]
"""Writes without waiting; returns how many bytes were taken, perhaps none. Raises OSError if the connection is lost."""

CHUNK_SIZE = 64 * 1024
"""About how many bytes the writing task sends at a time; each chunk must be taken in time."""
FRAMES_MAX = 16384
_PIECES_MAX = 512
"""In one write to the socket; less than IOV_MAX everywhere."""


class Outbox:
    """Holds at most `bytes_max` bytes and FRAMES_MAX frames, or a single frame of any size."""

    def __init__(self, bytes_max: int, write: Write | None = None) -> None:
        self.bytes_max = bytes_max
        self.queued = 0
        """Bytes that wait, without the chunk that the writing task is sending."""
        self.dropped = 0
        """How many frames were refused because the queue was full."""
        self._write = write
        self._writing = False
        self._started: deque[Piece] = deque()
        self._urgent: deque[Sequence[Piece]] = deque()
        self._bulk: deque[Sequence[Piece]] = deque()

    @property
    def is_idle(self) -> bool:
        """Whether nothing waits and nothing is being sent."""
        return not self.queued and not self._writing

    def put(self, pieces: Sequence[Piece], *, bulk: bool = False, join: bool = False) -> bool:
        """Write or queue a frame, given in pieces; False if the queue is full. Raises OSError as `Write` does.

        `bulk` frames go after all others. With `join` the frame always waits for the writing task, which sends all
        that waits together: this is faster where a turn makes many small frames.
        """
        size = sum(map(len, pieces))
        if self.is_idle:
            taken = self._write(pieces[:_PIECES_MAX]) if self._write is not None and not join else 0
            if taken == size:
                return True
            self._started.extend(_rest(pieces, taken))
            self.queued = size - taken
            return True
        if self.queued + size > self.bytes_max or len(self._urgent) + len(self._bulk) >= FRAMES_MAX:
            self.dropped += 1
            return False
        (self._bulk if bulk else self._urgent).append(pieces)
        self.queued += size
        return True

    def take(self) -> bytes:
        """The next chunk for the writing task, which has sent the one before; empty if nothing waits."""
        chunk: list[Piece] = []
        room = CHUNK_SIZE
        while room > 0 and self._start_next():
            piece = self._started.popleft()
            if len(piece) > room:
                view = memoryview(piece)
                self._started.appendleft(view[room:])
                piece = view[:room]
            chunk.append(piece)
            room -= len(piece)
        joined = b"".join(chunk)
        self.queued -= len(joined)
        self._writing = bool(joined)
        return joined

    def _start_next(self) -> bool:
        if not self._started:
            waiting = self._urgent or self._bulk
            if not waiting:
                return False
            self._started.extend(waiting.popleft())
        return True


def _rest(pieces: Sequence[Piece], taken: int) -> list[Piece]:
    """The pieces without their first `taken` bytes."""
    for i, piece in enumerate(pieces):
        if taken < len(piece):
            return [memoryview(piece)[taken:] if taken else piece, *pieces[i + 1 :]]
        taken -= len(piece)
    return []
