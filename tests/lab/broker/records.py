"""Record batches as a client writes them, made and read without the code under test."""

import gzip
import struct
import sys
from collections.abc import Sequence
from importlib import import_module

import google_crc32c

from yakt.lab.broker.batches import ProducedBatch, read_batch
from yakt.wire.varint import encode_varint, read_varint, read_varlong

NOW_MS = 1_700_000_000_000
TRANSACTIONAL, CONTROL = 0x10, 0x20


def encoded(
    *values: bytes,
    producer: tuple[int, int, int] = (-1, -1, -1),
    times: Sequence[int] = (),
    attributes: int = 0,
    count: int | None = None,
    key: bytes | None = None,
) -> bytes:
    """A batch of these records. `producer` is id, epoch and first sequence number; `times` are after NOW_MS."""
    times = times or [0] * len(values)
    records = b""
    for delta, (value, time) in enumerate(zip(values, times, strict=True)):
        numbers = b"".join(map(encode_varint, (time - times[0], delta, -1 if key is None else len(key))))
        numbers += (key or b"") + encode_varint(len(value))
        records += encode_varint(len(numbers + value) + 2) + b"\0" + numbers + value + b"\0"
    first, last = NOW_MS + times[0], NOW_MS + max(times)
    count = len(values) if count is None else count
    body = struct.pack(">hiqqqhii", attributes, len(values) - 1, first, last, *producer, count) + records
    return struct.pack(">qiibI", 0, len(body) + 9, -1, 2, google_crc32c.value(body)) + body


def gzipped(*values: bytes) -> bytes:
    """A batch of these records, compressed with gzip."""
    plain = encoded(*values, attributes=1)
    body = plain[21:61] + gzip.compress(plain[61:])
    return struct.pack(">qiibI", 0, len(body) + 9, -1, 2, google_crc32c.value(body)) + body


def keyed(*records: str, timestamp: int = NOW_MS, producer=(-1, -1, -1), attributes: int = 0) -> bytes:
    """A batch of records such as "key=value", or "key" for a tombstone. `attributes` may name gzip or zstd."""
    data = b""
    for delta, text in enumerate(records):
        key, equals, value = text.encode().partition(b"=")
        record = bytes(2) + encode_varint(delta) + encode_varint(len(key) or -1) + key
        record += encode_varint(len(value) if equals else -1) + value + b"\0"
        data += encode_varint(len(record)) + record
    if codec := attributes & 7:
        zstd = "compression.zstd" if sys.version_info >= (3, 14) else "backports.zstd"
        data = import_module({1: "gzip", 4: zstd}[codec]).compress(data)
    body = struct.pack(">hiqqqhii", attributes, len(records) - 1, timestamp, timestamp, *producer, len(records)) + data
    return struct.pack(">qiibI", 0, len(body) + 9, -1, 2, google_crc32c.value(body)) + body


def batch(*values: bytes, **options: object) -> ProducedBatch:
    """The same, as a broker has read it."""
    return read_batch(encoded(*values, **options), 2**20)


def decoded(data: bytes) -> list[tuple[int, bytes]]:
    """The offset and value of each record in uncompressed batches."""
    found = []
    while data:
        base_offset, length, _, _, crc = struct.unpack_from(">qiibI", data)
        assert google_crc32c.value(data[21 : 12 + length]) == crc
        position = 61
        while position < 12 + length:
            size, start = read_varint(data, position)
            numbers, at = [], start + 1
            for index in range(4):
                number, at = read_varlong(data, at)
                numbers.append(number)
                at += max(number, 0) if index == 2 else 0  # the key
            found.append((base_offset + numbers[1], data[at : at + numbers[3]]))
            position = start + size
        data = data[12 + length :]
    return found


def committed(data: bytes, aborted: Sequence[tuple[int, int]]) -> list[tuple[int, bytes]]:
    """What a consumer with read_committed makes of batches, given the producer id and first offset of aborted ones."""
    found, ahead, skipped = [], sorted(aborted, key=lambda one: one[1]), set()
    while data:
        base_offset, length, _, _, _, attributes, last_delta, _, _, producer_id = struct.unpack_from(
            ">qiibIhiqqq", data
        )
        while ahead and ahead[0][1] <= base_offset + last_delta:
            skipped.add(ahead.pop(0)[0])
        if attributes & CONTROL and data[66:70] == bytes(4):  # the key of a marker that aborts
            skipped.discard(producer_id)
        elif not attributes & CONTROL and not (attributes & TRANSACTIONAL and producer_id in skipped):
            found += decoded(data[: 12 + length])
        data = data[12 + length :]
    return found
