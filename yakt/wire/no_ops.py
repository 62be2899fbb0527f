"""Reads a *run* of NoOps at once: consecutive batches that each have one NoOpRecord without tags.

The leader writes two such batches a second, so they are nearly all of a quiet cluster's log: 1.2 million a week.

The first batch of a run is decoded and checked like any other. Those that follow differ from it only in the low bytes
of their offsets and timestamps, and in their CRCs. `_expected` builds the bytes that they must have, given their
timestamps, and the run ends before the first batch that differs. So every byte is checked, and a damaged batch is never
part of a run. It is left to the ordinary reader, which says what is wrong with it.

All batches have the same size, so one byte of all of them is a *column*, which a slice with a step reads or writes in
one call. A CRC is linear: it is the CRC of the batch with zeros in some places, XOR one table entry for the byte in
each of those places. `bytes.translate` looks up a whole column in such a table.
"""

import struct
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from functools import cache
from itertools import groupby
from typing import ClassVar, TypeAlias

import google_crc32c
import msgspec

from yakt.batch import HEAD_SIZE, ControlRecord, RecordBatch
from yakt.ids import Epoch, Offset
from yakt.wire import batch as wire

VALUE = b"\x01\x14\x00\x00"
"""A NoOpRecord: frame version 1, type 20, version 0, and no tagged fields."""
_BODY = wire.seal([VALUE], 0)[1]
SIZE = HEAD_SIZE + len(_BODY)
COUNT_MIN = 16
"""Fewer NoOps are read faster one by one."""
READ_BYTES = 256 << 10
"""How much of a run is read at a time: half an hour of NoOps, which still fits the processor's cache."""

# Positions in a batch.
_OFFSET_END = 8
_LENGTH_LOW_AT = 11
_CRC_AT = 17
_BASE_TIME_AT = 27
_MAX_TIME_AT = 35
_TIMES_END = 43

_LOW_TIME_BYTES = (5, 6, 7)
"""The bytes of a timestamp that may vary within a run. The next higher one changes every 4.6 hours."""
_LOW_OFFSETS = 1 << 16
"""Only the two lowest bytes of the offset vary within a run, so a new run starts at each multiple of this."""
_BEFORE_TIMES = _BODY[: _BASE_TIME_AT - HEAD_SIZE]
_TIME_IN_BODY = slice(_BASE_TIME_AT - HEAD_SIZE, _MAX_TIME_AT - HEAD_SIZE)
_AFTER_TIMES = _BODY[_TIMES_END - HEAD_SIZE :]


class NoOpRun(msgspec.Struct, frozen=True, gc=False):
    """The checked batches `[base_offset, end_offset)` of one epoch, with one NoOp each. `data` has their bytes.

    A run has the attributes of a `RecordBatch` that say where it is, but no body.
    """

    base_offset: Offset
    leader_epoch: Epoch
    data: bytes
    control: ClassVar[tuple[ControlRecord, ...]] = ()

    def __repr__(self) -> str:
        return f"NoOpRun(base_offset={self.base_offset}, leader_epoch={self.leader_epoch}, count={self.count})"

    @property
    def size(self) -> int:
        return len(self.data)

    @property
    def count(self) -> int:
        return len(self.data) // SIZE

    @property
    def end_offset(self) -> Offset:
        return Offset(self.base_offset + self.count)

    def between(self, start_offset: int, end_offset: int) -> "NoOpRun":
        """The part of this run that lies in `[start_offset, end_offset)`. It may be empty."""
        first = max(0, start_offset - self.base_offset)
        end = max(0, end_offset - self.base_offset)
        return NoOpRun(Offset(self.base_offset + first), self.leader_epoch, self.data[first * SIZE : end * SIZE])

    def batch_at(self, offset: int) -> RecordBatch:
        """One batch of this run."""
        batch = wire.read_batch(self.data, (offset - self.base_offset) * SIZE)
        assert batch is not None, f"{self} does not have offset {offset}"
        return batch

    def timestamps_ms(self) -> tuple[int, ...]:
        """When each batch was appended, in milliseconds since 1970."""
        packed = bytearray(8 * self.count)
        for byte in range(8):
            packed[byte::8] = self.data[_MAX_TIME_AT + byte :: SIZE]
        return struct.unpack(f">{self.count}q", packed)


BatchOrRun: TypeAlias = RecordBatch | NoOpRun


def is_no_op(batch: RecordBatch) -> bool:
    """Whether the batch has nothing but a NoOp without tags, and its two timestamps are equal."""
    body = batch.body
    return len(body) == len(_BODY) and body == _BEFORE_TIMES + 2 * body[_TIME_IN_BODY] + _AFTER_TIMES


def run_from(first: RecordBatch, data: bytes, position: int, end_offset: int = 2**63) -> BatchOrRun:
    """The run that starts with `first`, which was decoded at `position` of `data`; `first` itself if there is none.

    The run ends at or before `end_offset`.
    """
    if not is_no_op(first):
        return first

    # A batch of another length ends the run. Looking at a few lengths first keeps a single NoOp cheap.
    count_max = min(
        (len(data) - position) // SIZE,
        end_offset - first.base_offset,
        _LOW_OFFSETS - first.base_offset % _LOW_OFFSETS,
    )
    if count_max < COUNT_MIN or _count_equal_lengths(data, position, COUNT_MIN) < COUNT_MIN:
        return first
    found = data[position : position + SIZE * _count_equal_lengths(data, position, count_max)]

    expected = _expected(found, first.base_offset)
    if expected != found:
        ends = range(SIZE, len(found) + 1, SIZE)
        equal_count = bisect_left(ends, True, key=lambda end: not found.startswith(memoryview(expected)[:end]))
        found = found[: equal_count * SIZE]
    return NoOpRun(first.base_offset, first.leader_epoch, found)


def gather(batches: Sequence[RecordBatch]) -> Sequence[BatchOrRun]:
    """Replace the long sequences of NoOps among consecutive, checked batches by runs."""
    if len(batches) < COUNT_MIN:
        return batches
    gathered: list[BatchOrRun] = []
    for epoch, group in groupby(batches, key=lambda batch: batch.leader_epoch if is_no_op(batch) else None):
        alike = list(group)
        if epoch is None or len(alike) < COUNT_MIN:
            gathered += alike
        else:
            gathered.append(NoOpRun(alike[0].base_offset, epoch, b"".join(map(wire.encode, alike))))
    return gathered


def single_batches(found: BatchOrRun) -> Iterator[RecordBatch]:
    """Each batch of a run, or the batch itself."""
    if isinstance(found, RecordBatch):
        return iter((found,))
    return map(found.batch_at, range(found.base_offset, found.end_offset))


def _count_equal_lengths(data: bytes, position: int, count_max: int) -> int:
    """An upper bound for the length of the run at `position`, from the lowest byte of each batch's length."""
    lengths = data[position + _LENGTH_LOW_AT : position + count_max * SIZE : SIZE]
    if lengths == lengths[:1] * count_max:
        return count_max
    return count_max - len(lengths.lstrip(lengths[:1]))


def _expected(found: bytes, base_offset: int) -> bytearray:
    """Valid batches that continue the first one of `found`, and have the low timestamp bytes that `found` has."""
    count = len(found) // SIZE
    template = bytearray(found[:SIZE])
    for byte in _LOW_TIME_BYTES:
        template[_BASE_TIME_AT + byte] = template[_MAX_TIME_AT + byte] = 0
    expected = template * count

    low_offset = base_offset % _LOW_OFFSETS
    for at, column in enumerate(_offset_columns(), _OFFSET_END - 2):
        expected[at::SIZE] = column[low_offset : low_offset + count]

    # The four columns of the CRC are held as one integer, because only integers have an XOR.
    template_crc = google_crc32c.value(bytes(template[HEAD_SIZE:])).to_bytes(4)
    crcs = int.from_bytes(b"".join(bytes([value]) * count for value in template_crc))
    for byte in _LOW_TIME_BYTES:
        column = found[_BASE_TIME_AT + byte :: SIZE]
        expected[_BASE_TIME_AT + byte :: SIZE] = expected[_MAX_TIME_AT + byte :: SIZE] = column
        crcs ^= int.from_bytes(b"".join(map(column.translate, _crc_tables(byte))))
    crc_columns = crcs.to_bytes(4 * count)
    for byte in range(4):
        expected[_CRC_AT + byte :: SIZE] = crc_columns[byte * count : (byte + 1) * count]
    return expected


@cache
def _offset_columns() -> tuple[bytes, bytes]:
    """The high bytes and the low bytes of the numbers below _LOW_OFFSETS."""
    return b"".join(bytes([value]) * 256 for value in range(256)), bytes(range(256)) * 256


@cache
def _crc_tables(time_byte: int) -> list[bytes]:
    """For each byte of the CRC, how it changes if this byte of both timestamps has a certain value instead of 0."""
    body = bytearray(_BODY)
    crc_with_zero = google_crc32c.value(_BODY)
    changes = b""
    for value in range(256):
        body[_BASE_TIME_AT - HEAD_SIZE + time_byte] = body[_MAX_TIME_AT - HEAD_SIZE + time_byte] = value
        changes += (google_crc32c.value(bytes(body)) ^ crc_with_zero).to_bytes(4)
    return [changes[byte::4] for byte in range(4)]
