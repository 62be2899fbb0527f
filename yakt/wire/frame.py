"""Frames on a connection: a 32-bit length, and that many bytes."""

import struct
from collections.abc import Iterable, Sequence

from yakt.errors import RemoteProtocolError

LENGTH_SIZE = 4
_LENGTH = struct.Struct(">i")


class FrameDecoder:
    """Splits a stream of bytes into frames.

    It never holds more than one incomplete frame. A length that is negative or above `size_max` raises
    RemoteProtocolError as soon as it is received.
    """

    def __init__(self, size_max: int) -> None:
        self.size_max = size_max
        self._rest = bytearray()

    def feed(self, data: bytes) -> list[bytes]:
        """Add received bytes. Returns the contents of the frames that are now complete.

        After RemoteProtocolError the connection must be closed. Complete frames in the same bytes are lost.
        """
        rest = self._rest
        length = len(data) - LENGTH_SIZE
        if not rest and 0 <= length <= self.size_max and data.startswith(_LENGTH.pack(length)):
            return [data[LENGTH_SIZE:]]  # one whole frame, as nearly always
        if rest:
            rest += data
            size = self._size(rest, 0)
            if size is None or len(rest) < LENGTH_SIZE + size:
                return []
            data = bytes(rest)
            rest.clear()
        frames = []
        position = 0
        while (size := self._size(data, position)) is not None:
            end = position + LENGTH_SIZE + size
            if end > len(data):
                break
            frames.append(data[position + LENGTH_SIZE : end])
            position = end
        rest += data[position:]
        return frames

    @property
    def pending(self) -> int:
        """How many bytes of an incomplete frame are held."""
        return len(self._rest)

    def _size(self, data: bytes | bytearray, position: int) -> int | None:
        """The length of the frame at `position`; None if the length itself is incomplete."""
        if len(data) - position < LENGTH_SIZE:
            return None
        size: int = _LENGTH.unpack_from(data, position)[0]
        if not 0 <= size <= self.size_max:
            raise RemoteProtocolError(f"a frame of {size} bytes, of which at most {self.size_max} are allowed")
        return size


frame_length = _LENGTH.pack
"""The bytes that come before a frame of the given size."""


def encode_frame(pieces: Iterable[bytes]) -> Sequence[bytes]:
    """Put the length before the pieces of a frame, which are not copied."""
    kept = list(pieces)
    kept.insert(0, _LENGTH.pack(sum(map(len, kept))))
    return kept
