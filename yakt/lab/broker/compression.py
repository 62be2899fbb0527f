"""Unpacks the records of a batch: gzip, snappy and LZ4. Python has no decoder for zstd before 3.14. Pure.

This is slow, and only done where a broker has to see single records.
"""

import zlib

from yakt.errors import CodecError
from yakt.wire.varint import read_uvarint

GZIP, SNAPPY, LZ4, ZSTD = 1, 2, 3, 4
SIZE_MAX = 16 * 1024 * 1024
"""Of the unpacked records of one batch."""
_XERIAL = b"\x82SNAPPY\0"
"""Java's clients write this, two version numbers, and then blocks with their lengths."""


def unpack(codec: int, data: bytes) -> bytes | None:
    """The records; None if they are packed with zstd, are damaged, or are too large."""
    out = bytearray()
    try:
        if codec == GZIP:
            return zlib.decompressobj(zlib.MAX_WBITS + 16).decompress(data, SIZE_MAX)
        if codec == SNAPPY and data.startswith(_XERIAL):
            at = len(_XERIAL) + 8
            while at < len(data):
                end = at + 4 + int.from_bytes(data[at : at + 4])
                _snappy_block(data[at + 4 : end], out)
                at = end
        elif codec == SNAPPY:
            _snappy_block(data, out)
        elif codec == LZ4:
            _lz4_frame(data, out)
        else:
            return None if codec else data
    except (CodecError, IndexError, zlib.error):
        return None
    return bytes(out)


def _repeat(out: bytearray, distance: int, size: int) -> None:
    """Append `size` bytes that begin `distance` before the end. They may overlap what is appended."""
    if not 0 < distance <= len(out) or len(out) + size > SIZE_MAX:
        raise CodecError("a copy from outside the data")
    start = len(out) - distance
    out += (out[start : start + size] * (size // distance + 1))[:size]


def _snappy_block(data: bytes, out: bytearray) -> None:
    _, at = read_uvarint(data, 0)
    while at < len(data):
        number, kind = divmod(data[at], 4)
        width = (max(number - 59, 0), 1, 2, 4)[kind]
        argument = int.from_bytes(data[at + 1 : at + 1 + width], "little")
        at += 1 + width
        if kind == 0:
            size = (argument if width else number) + 1
            out += data[at : at + size]
            at += size
        elif kind == 1:
            _repeat(out, number >> 3 << 8 | argument, number % 8 + 4)
        else:
            _repeat(out, argument, number + 1)


def _lz4_frame(data: bytes, out: bytearray) -> None:
    has_size, has_checksums = bool(data[4] & 0x08), bool(data[4] & 0x10)
    at = 7 + 8 * has_size
    while header := int.from_bytes(data[at : at + 4], "little"):
        is_stored, size = divmod(header, 2**31)
        block = data[at + 4 : at + 4 + size]
        at += 4 + size + 4 * has_checksums
        if is_stored:
            out += block
        else:
            _lz4_block(block, out)


def _lz4_block(data: bytes, out: bytearray) -> None:
    def length(number: int, at: int) -> tuple[int, int]:
        goes_on = number == 15
        while goes_on:
            number, goes_on, at = number + data[at], data[at] == 255, at + 1
        return number, at

    at = 0
    while at < len(data):
        token = data[at]
        size, at = length(token >> 4, at + 1)
        out += data[at : at + size]
        at += size
        if at < len(data):
            distance = int.from_bytes(data[at : at + 2], "little")
            size, at = length(token & 15, at + 2)
            _repeat(out, distance, size + 4)
