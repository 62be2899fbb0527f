"""The record batches of clients (magic 2). They are checked and given their offsets, and never decompressed. Pure."""

import struct
from collections.abc import Iterator

import attrs
import google_crc32c

from yakt.batch import HEAD_SIZE
from yakt.errors import CodecError
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.errors import RequestError
from yakt.wire.varint import read_varint, read_varlong

NO_PRODUCER = -1
SEQUENCES = 2**31
"""Sequence numbers begin at 0 again after this many."""

_HEADER = struct.Struct(">qiibIhiqqqhii")
_PLACE = struct.Struct(">qii")
"""The start of the header: base offset, length and leader epoch. The checksum does not cover it."""
_LENGTH_END = 12
_MAGIC_AT = 16
_COMPRESSION, _TRANSACTIONAL, _CONTROL = 0x07, 0x10, 0x20
"""Bits of the attributes."""
_ZSTD = 4


@attrs.frozen(eq=False)
class Batch:
    """The records `[base_offset, end_offset)`. The replicas that have a batch share this object."""

    data: bytes = attrs.field(repr=False)
    count: int
    is_compressed: bool
    first_timestamp: int
    max_timestamp: int
    producer_id: int
    producer_epoch: int
    first_sequence: int
    base_offset: int = 0
    leader_epoch: int = -1

    @property
    def end_offset(self) -> int:
        return self.base_offset + self.count

    @property
    def next_sequence(self) -> int:
        """The sequence number with which the next batch of its producer begins."""
        return (self.first_sequence + self.count) % SEQUENCES

    def placed(self, base_offset: int, leader_epoch: int) -> "Batch":
        """The batch as a leader appends it."""
        place = _PLACE.pack(base_offset, len(self.data) - _LENGTH_END, leader_epoch)
        data = place + memoryview(self.data)[_PLACE.size :]
        return attrs.evolve(self, data=data, base_offset=base_offset, leader_epoch=leader_epoch)

    def timestamps(self) -> Iterator[tuple[int, int]]:
        """The offset and the timestamp of each record.

        Records that are compressed or malformed count as one, with the largest timestamp of the batch.
        """
        offset, position = self.base_offset, _HEADER.size
        try:
            while not self.is_compressed and offset < self.end_offset:
                size, position = read_varint(self.data, position)
                if size < 1:
                    break
                yield offset, self.first_timestamp + read_varlong(self.data, position + 1)[0]
                offset, position = offset + 1, position + size
        except CodecError:
            pass
        if offset < self.end_offset:
            yield offset, self.max_timestamp


def read_batch(data: bytes, size_max: int) -> Batch:
    """The batch that a Produce request has for one partition. Raises RequestError."""
    if len(data) > _MAGIC_AT and data[_MAGIC_AT] != 2:
        raise _invalid(f"The record batch has magic {data[_MAGIC_AT]}, but only magic 2 is allowed.")
    if len(data) < _HEADER.size:
        raise _invalid(f"{len(data)} bytes are too few for a record batch.")
    _, length, _, _, crc, attributes, last_delta, first_time, max_time, *producer, count = _HEADER.unpack_from(data)
    size = _LENGTH_END + length
    if not _HEADER.size <= size <= len(data):
        raise RequestError(ErrorCode.CORRUPT_MESSAGE, f"The record batch claims {size} bytes, but has {len(data)}.")
    if size < len(data):
        raise _invalid("A Produce request may have only one record batch for each partition.")
    if size > size_max:
        why = f"The record batch has {size} bytes, but max.message.bytes is {size_max}."
        raise RequestError(ErrorCode.MESSAGE_TOO_LARGE, why)
    if google_crc32c.value(data[HEAD_SIZE:]) != crc:
        raise RequestError(ErrorCode.CORRUPT_MESSAGE, "The checksum of the record batch is wrong.")
    if count < 1 or last_delta != count - 1:
        raise _invalid(f"The record batch has {count} records, but its last offset delta is {last_delta}.")
    if attributes & _COMPRESSION > _ZSTD or attributes & (_TRANSACTIONAL | _CONTROL):
        raise _invalid("The record batch has an unknown compression, or belongs to a transaction.")
    producer_id, producer_epoch, sequence = producer
    if producer_id > NO_PRODUCER and sequence < 0:
        raise _invalid(f"The record batch of producer {producer_id} has the sequence number {sequence}.")
    is_compressed = bool(attributes & _COMPRESSION)
    batch = Batch(
        data, count, is_compressed, first_time, max(first_time, max_time), producer_id, producer_epoch, sequence
    )
    if max_time < first_time:  # some clients leave it to the broker to find the largest timestamp
        batch = attrs.evolve(batch, max_timestamp=max(timestamp for _, timestamp in batch.timestamps()))
    return batch


def _invalid(why: str) -> RequestError:
    return RequestError(ErrorCode.INVALID_RECORD, why)
