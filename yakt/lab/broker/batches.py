"""The record batches of clients (magic 2). They are checked and given offsets; only compaction repacks them. Pure."""

import struct
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

import attrs
import google_crc32c

from yakt.batch import HEAD_SIZE
from yakt.errors import CodecError
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.compression import ZSTD, pack, unpack
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.records import Record, read_records
from yakt.metadata.config_keys import LONG_MAX, RECORD_SIZE_MAX
from yakt.wire.varint import encode_varint, read_varint

NO_PRODUCER = NO_TIMESTAMP = -1
SEQUENCES = 2**31
"""Sequence numbers begin at 0 again after this many."""

_HEADER = struct.Struct(">qiibIhiqqqhii")
_PLACE = struct.Struct(">qii")
"""The start of the header: base offset, length and leader epoch. The checksum does not cover it."""
_LENGTH_END = 12
_MAGIC_AT, _ATTRIBUTES_AT = 16, 21
_COMPRESSION, _APPEND_TIME, _TRANSACTIONAL, _CONTROL, _DELETE_HORIZON = 0x07, 0x08, 0x10, 0x20, 0x40
"""Bits of the attributes."""


class Marker(NamedTuple):
    """The control record that ends a transaction in one partition."""

    is_commit: bool
    coordinator_epoch: int


class TopicRules(NamedTuple):
    """What the configs of a topic ask of a batch. Timestamps may be this far before and after the time of day."""

    size_max: int
    segment_size: int
    is_compacted: bool
    has_append_time: bool
    before_max_ms: int
    after_max_ms: int
    record_size_max: int = RECORD_SIZE_MAX
    """For each record of a compressed batch, once it is decompressed."""


@attrs.frozen(eq=False)
class ProducedBatch:
    """The records `[base_offset, end_offset)`. The replicas that have a batch share this object."""

    data: bytes = attrs.field(repr=False)
    count: int
    """The number of offsets. After compaction, `record_count` may be lower."""
    attributes: int
    first_timestamp: int
    max_timestamp: int
    producer_id: int
    producer_epoch: int
    first_sequence: int
    base_offset: int = 0
    leader_epoch: int = -1
    marker: Marker | None = None

    @property
    def end_offset(self) -> int:
        return self.base_offset + self.count

    @property
    def codec(self) -> int:
        return self.attributes & _COMPRESSION

    @property
    def is_transactional(self) -> bool:
        return bool(self.attributes & _TRANSACTIONAL)

    @property
    def record_count(self) -> int:
        return int.from_bytes(self.data[_HEADER.size - 4 : _HEADER.size])

    @property
    def delete_horizon_ms(self) -> int | None:
        """From when on compaction may remove the batch's tombstones or its marker, if that is decided (KIP-534)."""
        return self.first_timestamp if self.attributes & _DELETE_HORIZON else None

    def placed(self, base_offset: int, leader_epoch: int) -> "ProducedBatch":
        """The batch as a leader appends it."""
        place = _PLACE.pack(base_offset, len(self.data) - _LENGTH_END, leader_epoch)
        data = place + memoryview(self.data)[_PLACE.size :]
        return attrs.evolve(self, data=data, base_offset=base_offset, leader_epoch=leader_epoch)

    def records(self) -> Iterator[tuple[int, int, bool]]:
        """The offset and the timestamp of each record, and whether it has a key.

        Records that cannot be unpacked or are malformed count as one, with a key and the batch's largest timestamp.
        """
        offset = self.base_offset
        try:
            for record in self.read():
                offset = self.base_offset + record.offset_delta + 1
                yield offset - 1, self._timestamp(record), record.key is not None
        except CodecError:
            if offset < self.end_offset:
                yield offset, self.max_timestamp, True

    def read(self) -> Iterator[Record]:
        """The records. Raises CodecError at the first one that is malformed, or is beyond the limit of `unpack`."""
        count = self.record_count
        records = read_records(unpack(self.codec, self.data[_HEADER.size :]) or b"", count)
        for index, record in enumerate(records):
            if count == self.count and record.offset_delta != index:  # Kafka renumbers these when it receives them
                tail = encode_varint(index) + record.tail[read_varint(record.tail, 0)[1] :]
                record = record._replace(offset_delta=index, tail=tail)
            if not 0 <= record.offset_delta < self.count:
                raise CodecError("a record outside its batch")
            yield record

    def with_records(self, records: Sequence[Record], delete_horizon_ms: int | None = None) -> "ProducedBatch":
        """The batch with only these of its records, at the same offsets. Raises CodecError for absurd timestamps."""
        if records:
            batch = attrs.evolve(self, max_timestamp=max(map(self._timestamp, records)))
        else:
            attributes = self.attributes & ~(_COMPRESSION | _DELETE_HORIZON)
            batch = attrs.evolve(self, attributes=attributes, first_timestamp=NO_TIMESTAMP)
        if abs(batch.max_timestamp) > LONG_MAX:
            raise CodecError("a timestamp over 64 bits")
        if delete_horizon_ms is not None:
            batch = attrs.evolve(
                batch, attributes=batch.attributes | _DELETE_HORIZON, first_timestamp=delete_horizon_ms
            )
        data = b"".join(record.encode(self.first_timestamp - batch.first_timestamp) for record in records)
        return _sealed(batch, pack(batch.codec, data), len(records)).placed(self.base_offset, self.leader_epoch)

    def _timestamp(self, record: Record) -> int:
        return self.max_timestamp if self.attributes & _APPEND_TIME else self.first_timestamp + record.timestamp_delta


def _sealed(batch: ProducedBatch, records: bytes, record_count: int) -> ProducedBatch:
    """The batch with these records, and with a header and a checksum that are made from its fields."""
    times = batch.first_timestamp, batch.max_timestamp
    producer = batch.producer_id, batch.producer_epoch, batch.first_sequence
    fields = batch.attributes, batch.count - 1, *times, *producer, record_count
    body = _HEADER.pack(0, 0, 0, 0, 0, *fields)[HEAD_SIZE:] + records
    head = _HEADER.pack(0, HEAD_SIZE - _LENGTH_END + len(body), -1, 2, google_crc32c.value(body), *fields)
    return attrs.evolve(batch, data=head[:HEAD_SIZE] + body)


def marker_batch(producer_id: int, epoch: int, marker: Marker, now_ms: int) -> ProducedBatch:
    """The batch with which a coordinator ends a transaction."""
    key, value = struct.pack(">hh", 0, marker.is_commit), struct.pack(">hi", 0, marker.coordinator_epoch)
    record = bytes(3) + encode_varint(len(key)) + key + encode_varint(len(value)) + value + bytes(1)
    batch = ProducedBatch(b"", 1, _TRANSACTIONAL | _CONTROL, now_ms, now_ms, producer_id, epoch, -1, marker=marker)
    return _sealed(batch, encode_varint(len(record)) + record, 1)


def is_transactional(data: bytes) -> bool:
    """Whether a batch, which has not been checked yet, says that it belongs to a transaction."""
    return bool(int.from_bytes(data[_ATTRIBUTES_AT : _ATTRIBUTES_AT + 2]) & _TRANSACTIONAL)


def admit(data: bytes, rules: TopicRules, now_ms: int) -> ProducedBatch:
    """As `read_batch`, with all rules of the topic. A topic with LogAppendTime gives the batch this time."""
    batch = read_batch(data, rules.size_max)
    if batch.attributes & _APPEND_TIME:
        raise RequestError(ErrorCode.INVALID_TIMESTAMP, "A producer must not set the timestamp type LogAppendTime.")
    if batch.codec and rules.record_size_max < RECORD_SIZE_MAX:
        _check_record_sizes(batch, rules.record_size_max)
    earliest, latest = now_ms - rules.before_max_ms, now_ms + rules.after_max_ms
    has_limits = not rules.has_append_time and (earliest > 0 or batch.max_timestamp > latest)
    faults: list[tuple[int, str]] = []
    code = ErrorCode.INVALID_RECORD
    for index, timestamp, has_key in batch.records() if has_limits or rules.is_compacted else ():
        if rules.is_compacted and not has_key:
            faults.append((index, "Compacted topic cannot accept message without key."))
        elif has_limits and timestamp != NO_TIMESTAMP and not earliest <= timestamp <= latest:
            code = ErrorCode.INVALID_TIMESTAMP
            faults.append((index, f"Timestamp {timestamp} is out of range: it must be within [{earliest}, {latest}]."))
    if faults:
        raise RequestError(code, f"One or more records have been rejected: {faults[0][1]}", faults)
    if len(data) > rules.segment_size:
        why = f"The record batch has {len(data)} bytes, but segment.bytes is {rules.segment_size}."
        raise RequestError(ErrorCode.RECORD_LIST_TOO_LARGE, why)
    if rules.has_append_time:
        stamped = attrs.evolve(batch, attributes=batch.attributes | _APPEND_TIME, max_timestamp=now_ms)
        return _sealed(stamped, data[_HEADER.size :], batch.count)
    return batch


def _check_record_sizes(batch: ProducedBatch, size_max: int) -> None:
    """Raises RequestError for a record that is too large. Records that cannot be decompressed are not judged."""
    position, data = 0, unpack(batch.codec, batch.data[_HEADER.size :]) or b""
    with suppress(CodecError):
        while position < len(data):
            size, position = read_varint(data, position)
            if size > size_max:
                raise _invalid(f"A record has {size} bytes, but max.decompressed.message.bytes is {size_max}.")
            if size < 1:
                return
            position += size


def read_batch(data: bytes, size_max: int) -> ProducedBatch:
    """The batch that a Produce request has for one partition. Raises RequestError."""
    if len(data) > _MAGIC_AT and data[_MAGIC_AT] != 2:
        raise _invalid(f"The record batch has magic {data[_MAGIC_AT]}, but only magic 2 is allowed.")
    if len(data) < _HEADER.size:
        raise _invalid(f"{len(data)} bytes are too few for a record batch.")
    base, length, _, _, crc, attributes, last_delta, first_time, max_time, *producer, count = _HEADER.unpack_from(data)
    size = _LENGTH_END + length
    if not _HEADER.size <= size <= len(data):
        raise RequestError(ErrorCode.CORRUPT_MESSAGE, f"The record batch claims {size} bytes, but has {len(data)}.")
    if size < len(data):
        raise _invalid("A Produce request may have only one record batch for each partition.")
    if base:
        raise _invalid(f"The base offset of the record batch is {base}, but it must be 0.")
    if size > size_max:
        why = f"The record batch has {size} bytes, but max.message.bytes is {size_max}."
        raise RequestError(ErrorCode.MESSAGE_TOO_LARGE, why)
    if google_crc32c.value(data[HEAD_SIZE:]) != crc:
        raise RequestError(ErrorCode.CORRUPT_MESSAGE, "The checksum of the record batch is wrong.")
    if count < 1 or last_delta != count - 1:
        raise _invalid(f"The record batch has {count} records, but its last offset delta is {last_delta}.")
    if attributes & _COMPRESSION > ZSTD or attributes & _CONTROL:
        raise _invalid("The record batch has an unknown compression, or control records, which only brokers write.")
    producer_id, epoch, sequence = producer
    if producer_id > NO_PRODUCER and sequence < 0:
        raise _invalid(f"The record batch of producer {producer_id} has the sequence number {sequence}.")
    if producer_id <= NO_PRODUCER and attributes & _TRANSACTIONAL:
        raise _invalid("The record batch belongs to a transaction, but has no producer id.")
    batch = ProducedBatch(data, count, attributes, first_time, max(first_time, max_time), producer_id, epoch, sequence)
    # Some clients leave it to the broker to find the largest timestamp. librdkafka says 0 if no record has one.
    if max_time < first_time or max_time == 0:
        batch = attrs.evolve(batch, max_timestamp=max(timestamp for _, timestamp, _ in batch.records()))
    return batch


def _invalid(why: str) -> RequestError:
    return RequestError(ErrorCode.INVALID_RECORD, why)
