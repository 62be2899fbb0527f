"""Decompresses and compresses the records of a batch: gzip, snappy, LZ4 and zstd. Pure.

This is only done where a broker has to see single records.
"""

import sys
import zlib
from collections.abc import Callable, Iterator
from functools import cache
from importlib import import_module
from typing import Any

GZIP, SNAPPY, LZ4, ZSTD = 1, 2, 3, 4
SIZE_MAX = 16 * 1024 * 1024
"""Of the unpacked records of one batch."""
_XERIAL = b"\x82SNAPPY\0"
"""Java's clients write this, two version numbers, and then blocks with their lengths."""
_LZ4_RATIO_MAX = 255
"""One more byte of LZ4 lengthens a repetition by at most this much."""
_BLOCK_SIZE = 32 * 1024
_FRAMES_MAX = 1024


def unpack(codec: int, data: bytes) -> bytes | None:
    """The records; None if they are damaged. Beyond SIZE_MAX they are cut off, or None is returned."""
    try:
        if codec == GZIP:
            return _frames(lambda: zlib.decompressobj(zlib.MAX_WBITS + 16), data)
        if codec == ZSTD:
            return _zstd_frames(data)
        if codec == SNAPPY:
            return _unpack_snappy(data)
        if codec == LZ4:
            return _unpack_lz4(data)
    except (_cramjam().DecompressionError, zlib.error, ImportError):  # Python can be built without zstd
        return None
    return None if codec else data


@cache
def _cramjam() -> Any:
    """The module for snappy and LZ4. Most clusters need not load it, and it takes 1.5 MB."""
    import cramjam

    return cramjam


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


def _unpack_snappy(data: bytes) -> bytes | None:
    """Each block starts with its decompressed size, which is checked before the library allocates that much."""
    out = bytearray()
    for block in _xerial_blocks(data) if data.startswith(_XERIAL) else [data]:
        if len(out) + _cramjam().snappy.decompress_raw_len(block) > SIZE_MAX:
            return None
        out += bytes(_cramjam().snappy.decompress_raw(block))
    return bytes(out)


def _xerial_blocks(data: bytes) -> Iterator[bytes]:
    end = len(_XERIAL) + 8
    while end < len(data):
        start = end + 4
        end = start + int.from_bytes(data[end:start])
        yield data[start:end]


def _unpack_lz4(data: bytes) -> bytes:
    """A frame need not state its size. The library raises DecompressionError when the buffer is full."""
    out = bytearray(min(len(data) * _LZ4_RATIO_MAX, SIZE_MAX))
    size = _cramjam().lz4.decompress_into(data, out)
    return bytes(out[:size])


def pack(codec: int, data: bytes) -> bytes:
    """Compress the records of a batch that compaction rewrites, in the framing that Kafka's brokers write."""
    if codec == GZIP:
        return zlib.compress(data, wbits=zlib.MAX_WBITS + 16)
    if codec == ZSTD:
        return bytes(_zstd().compress(data))
    if codec == SNAPPY:
        versions = (1).to_bytes(4) * 2
        blocks = (data[at : at + _BLOCK_SIZE] for at in range(0, len(data), _BLOCK_SIZE))
        packed = (bytes(_cramjam().snappy.compress_raw(block)) for block in blocks)
        return _XERIAL + versions + b"".join(len(block).to_bytes(4) + block for block in packed)
    if codec == LZ4:
        compressor = _cramjam().lz4.Compressor(content_checksum=False, block_linked=False)  # Java refuses linked blocks
        compressor.compress(data)
        return bytes(compressor.finish())
    return data
