"""The records inside a batch, once they are decompressed. Pure."""

from collections.abc import Iterator
from typing import NamedTuple

from yakt.errors import CodecError
from yakt.wire.varint import encode_varint, read_varlong


class Record(NamedTuple):
    """The deltas count from the base offset and the first timestamp in the batch's header."""

    offset_delta: int
    timestamp_delta: int
    key: bytes | None
    is_tombstone: bool
    tail: bytes
    """Everything after the timestamp delta, as it is encoded: offset delta, key, value and headers."""

    def encode(self, timestamp_shift: int) -> bytes:
        """The record for a batch whose first timestamp is earlier by `timestamp_shift`. Raises CodecError."""
        body = b"\0" + encode_varint(self.timestamp_delta + timestamp_shift) + self.tail
        return encode_varint(len(body)) + body


def read_records(data: bytes, count: int) -> Iterator[Record]:
    """Read `count` records. Raises CodecError when it gets to a malformed one, or after one that is cut short."""
    end = 0
    for _ in range(count):
        try:
            size, start = _number(data, end)
            timestamp_delta, tail_start = _number(data, start + 1)
            offset_delta, position = _number(data, tail_start)
            key_size, position = _number(data, position)
            key = None
            if key_size >= 0:
                key = data[position : position + key_size]
                position += key_size
            is_tombstone = bool(data[position] & 1)  # the lowest bit of a varint is its sign
        except IndexError:
            raise CodecError("an incomplete record", end) from None
        end = start + size
        if end <= position:
            raise CodecError("a record that is shorter than its key", start)
        yield Record(offset_delta, timestamp_delta, key, is_tombstone, data[tail_start:end])
    if end != len(data):
        raise CodecError("records that do not end with their batch", end)


def _number(data: bytes, position: int) -> tuple[int, int]:
    """Like `read_varlong`. Nearly all numbers in records have one or two bytes, and those need no loop."""
    number = data[position]
    if number < 0x80:
        return (number >> 1) ^ -(number & 1), position + 1
    if data[position + 1] < 0x80:
        number = number & 0x7F | data[position + 1] << 7
        return (number >> 1) ^ -(number & 1), position + 2
    return read_varlong(data, position)
