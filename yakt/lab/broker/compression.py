"""Decompresses and compresses the records of a batch: gzip, snappy, LZ4 and zstd. Pure.

This is slow, and only done where a broker has to see single records.
"""

import sys
import zlib
from collections.abc import Callable, Iterator
from functools import cache
from importlib import import_module
from typing import Any

from yakt.errors import CodecError
from yakt.wire.varint import encode_uvarint, read_uvarint

GZIP, SNAPPY, LZ4, ZSTD = 1, 2, 3, 4
SIZE_MAX = 16 * 1024 * 1024
"""Of the unpacked records of one batch."""
_XERIAL = b"\x82SNAPPY\0"
"""Java's clients write this, two version numbers, and then blocks with their lengths."""
_LZ4_HEADER = bytes.fromhex("04224d18604082")
"""The magic number, the flags for independent blocks of up to 64 KiB, and the checksum of the flags."""
_BLOCK_SIZE = 32 * 1024
_FRAMES_MAX = 1024


def unpack(codec: int, data: bytes) -> bytes | None:
    """The records; None if they are damaged. Beyond SIZE_MAX they are cut off, or None is returned."""
    out = bytearray()
    try:
        if codec == GZIP:
            return _frames(lambda: zlib.decompressobj(zlib.MAX_WBITS + 16), data)
        if codec == ZSTD:
            return _zstd_frames(data)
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
    except (CodecError, IndexError, zlib.error, ImportError):  # Python can be built without zstd
        return None
    return bytes(out)


@cache
def _zstd() -> Any:
    """The module for zstd, which most clusters need not load."""
    return import_module("compression.zstd" if sys.version_info >= (3, 14) else "backports.zstd")


def _zstd_frames(data: bytes) -> bytes | None:
    zstd = _zstd()
    try:
        return _frames(zstd.ZstdDecompressor, data)
    except zstd.ZstdError:
        return None


def _frames(new_decompressor: Callable[[], Any], data: bytes) -> bytes:
    """Decompress gzip or zstd, both of which allow several frames in a row."""
    out = bytearray()
    for _ in range(_FRAMES_MAX):
        decompressor = new_decompressor()
        out += decompressor.decompress(data, SIZE_MAX - len(out))
        data = decompressor.unused_data
        if not data or len(out) >= SIZE_MAX:
            break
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


# --- compressing, for the batches that compaction rewrites


def pack(codec: int, data: bytes) -> bytes:
    """Compress records, in the framing that Kafka's brokers write."""
    blocks = (data[at : at + _BLOCK_SIZE] for at in range(0, len(data), _BLOCK_SIZE))
    if codec == GZIP:
        return zlib.compress(data, wbits=zlib.MAX_WBITS + 16)
    if codec == ZSTD:
        return bytes(_zstd().compress(data))
    if codec == SNAPPY:
        versions = (1).to_bytes(4) * 2
        return _XERIAL + versions + b"".join(len(one).to_bytes(4) + one for one in map(_pack_snappy, blocks))
    if codec == LZ4:
        packed = b"".join(len(one).to_bytes(4, "little") + one for one in map(_pack_lz4, blocks))
        return _LZ4_HEADER + packed + bytes(4)
    return data


def _matches(block: bytes) -> Iterator[tuple[bytes, int, int]]:
    """Divide a block into literal bytes, each followed by the distance and the size of a repetition.

    The last literal has no repetition: LZ4 allows none to start in the last 12 bytes, or to cover the last 5.
    """
    seen: dict[bytes, int] = {}
    literal_start = at = 0
    while at < len(block) - 12:
        word = block[at : at + 4]
        earlier = seen.get(word)
        seen[word] = at
        if earlier is None:
            at += 1 + (at - literal_start) // 64  # data that does not compress is skipped faster and faster
            continue
        distance = at - earlier
        end = at + 4
        for step in (64, 8, 1):
            while end + step <= len(block) - 5 and block.startswith(block[end : end + step], end - distance):
                end += step
        yield block[literal_start:at], distance, end - at
        literal_start = at = end
    yield block[literal_start:], 0, 0


def _pack_snappy(block: bytes) -> bytes:
    """Each element starts with a byte that has its size minus 1, above two bits for a literal (0) or a copy (2)."""
    out = bytearray(encode_uvarint(len(block)))
    for literal, distance, size in _matches(block):
        if len(literal) > 60:
            out.append(61 << 2)  # the size follows in two bytes
            out += (len(literal) - 1).to_bytes(2, "little")
        elif literal:
            out.append((len(literal) - 1) << 2)
        out += literal
        for left in range(size, 0, -64):
            out.append((min(left, 64) - 1) << 2 | 2)
            out += distance.to_bytes(2, "little")
    return bytes(out)


def _pack_lz4(block: bytes) -> bytes:
    """Each sequence starts with two sizes of four bits. A size of 15 or more continues in further bytes."""

    def continuation(size: int) -> bytes:
        full, rest = divmod(size - 15, 255)
        return b"" if size < 15 else b"\xff" * full + bytes((rest,))

    out = bytearray()
    for literal, distance, size in _matches(block):
        above_minimum = max(size - 4, 0)
        out.append(min(len(literal), 15) << 4 | min(above_minimum, 15))
        out += continuation(len(literal)) + literal
        if size:
            out += distance.to_bytes(2, "little") + continuation(above_minimum)
    return bytes(out)
