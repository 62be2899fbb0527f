"""Kafka's record batch format (magic 2), which is the same in the log, in snapshots, and on the network.

The CRC covers everything after the first 21 bytes (`HEAD_SIZE`), which have the base offset and the leader epoch. So
the leader encodes and checksums the records once, as the body (`seal`), and adds the head (`head`) when the offsets are
known.
"""

import struct
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import google_crc32c

from yakt.batch import BATCH_SIZE_MAX, HEAD_SIZE, ControlRecord, RecordBatch
from yakt.errors import CodecError
from yakt.wire.control import decode_control, encode_control
from yakt.wire.varint import encode_varint, read_varint, read_varlong, varint_table

LENGTH_END = 12
"""The length field counts the bytes after this position."""
READ_SIZE_MAX = 2 * BATCH_SIZE_MAX
"""The largest batch that is accepted, in bytes with its head. YAKt writes none larger than BATCH_SIZE_MAX."""
RECORDS_START = 40
"""The position of the first record in a body."""

_MAGIC = 2
_READ_SIZE = 1 << 20
_CONTROL = 0x20
_HEAD = struct.Struct(">qiibI")
_LENGTH = struct.Struct(">i")
_BODY = struct.Struct(">hiqqqhii")
_COUNTS = struct.Struct(">hi30xi")
"""The fields of `_BODY` that tell the number of records: attributes, last offset delta, count."""
_TIMESTAMP = struct.Struct(">14xq")
_SIZE_MIN = HEAD_SIZE + RECORDS_START
_ATTRIBUTES = {0: False, _CONTROL: True}
_COMPRESSIONS = {1: "gzip", 2: "snappy", 3: "lz4", 4: "zstd"}

_VARINTS = varint_table(2048)
# The bytes between a record's length and the length of its value: attributes, timestamp delta, offset delta, no key.
_PREFIXES: list[bytes] = []
_LAYOUTS: list[dict[bytes, tuple[Callable[[bytes, int], tuple[Any, ...]], bytes, int]]] = [{} for _ in range(9)]
"""Cached layouts of records under 8 KiB, by the size of the prefix and by the first two bytes, which give the length.
Each has the function that unpacks the record, the encoded length of its value, and its total size.
"""


def seal(values: Sequence[bytes], now_ms: int) -> tuple[int, bytes]:
    """Encode a data batch. Returns the CRC and the body.

    `now_ms` is its timestamp in milliseconds since 1970. Raises CodecError if there is no record or an empty one, which
    Kafka's readers do not accept, or if the batch is too large.
    """
    count = len(values)
    if len(_PREFIXES) < count:
        _grow_prefixes(count)
    parts = [_BODY.pack(0, count - 1, now_ms, now_ms, -1, -1, -1, count)]
    for prefix, value in zip(_PREFIXES, values):  # noqa: B905  # with a keyword the call is much slower
        size = len(value)
        try:
            length = _VARINTS[size]
            # The length covers the prefix, the length of the value, the value, and one byte for "no headers".
            parts += (_VARINTS[len(prefix) + len(length) + size + 1], prefix, length, value, b"\0")
        except IndexError:
            length = encode_varint(size)
            parts += (encode_varint(len(prefix) + len(length) + size + 1), prefix, length, value, b"\0")
        if not size:
            raise CodecError("a data record without a value")
    return _finish(parts, count)


def seal_control(records: Sequence[ControlRecord], now_ms: int) -> tuple[int, bytes]:
    """Encode a control batch. Returns the CRC and the body. Raises CodecError like `seal`."""
    count = len(records)
    parts = [_BODY.pack(_CONTROL, count - 1, now_ms, now_ms, -1, -1, -1, count)]
    for delta, record in enumerate(records):
        key, value = encode_control(record)
        content = b"".join(
            (b"\0\0", encode_varint(delta), encode_varint(len(key)), key, encode_varint(len(value)), value, b"\0")
        )
        parts += (encode_varint(len(content)), content)
    return _finish(parts, count)


def head(batch: RecordBatch) -> bytes:
    """Encode the `HEAD_SIZE` bytes before the body."""
    length = HEAD_SIZE - LENGTH_END + len(batch.body)
    return _HEAD.pack(batch.base_offset, length, batch.leader_epoch, _MAGIC, batch.crc)


def encode(batch: RecordBatch) -> bytes:
    """Encode the whole batch. To send or write without copying, use `head(batch)` and `batch.body`."""
    return head(batch) + batch.body


def split(data: bytes, position: int = 0) -> list[RecordBatch]:
    """Decode all batches from `position` on. The records of data batches stay encoded.

    Raises CodecError with the position of the first batch that is incomplete, corrupt, or of another format.
    """
    batches = []
    while position < len(data):
        found = read_batch(data, position)
        if found is None:
            raise CodecError(f"an incomplete batch of {len(data) - position} bytes", position)
        batches.append(found)
        position += found.size
    return batches


def batch_size(data: bytes, position: int = 0, *, data_position: int = 0) -> int | None:
    """The size of the batch at `position`, in bytes with its head; None if its length field is incomplete.

    Raises CodecError if no batch can have this size.
    """
    if len(data) - position < LENGTH_END:
        return None
    size: int = LENGTH_END + _LENGTH.unpack_from(data, position + 8)[0]
    if not _SIZE_MIN <= size <= READ_SIZE_MAX:
        raise CodecError(
            f"a batch of {size} bytes, instead of {_SIZE_MIN} to {READ_SIZE_MAX}", data_position + position
        )
    return size


def read_batch(data: bytes, position: int = 0, *, data_position: int = 0) -> RecordBatch | None:
    """Decode the batch at `position`; None if it is incomplete. Raises CodecError if it is corrupt or no batch.

    `data_position` is the position of `data` itself in the file or message, for the position in the error.
    """
    size = batch_size(data, position, data_position=data_position)
    if size is None or len(data) - position < size:
        return None
    base_offset, _, leader_epoch, magic, crc = _HEAD.unpack_from(data, position)
    body = data[position + HEAD_SIZE : position + size]
    try:
        if magic != _MAGIC:
            raise CodecError(f"magic {magic}, not {_MAGIC}")
        found_crc = google_crc32c.value(body)
        if found_crc != crc:
            raise CodecError(f"the CRC is {found_crc:08x}, not {crc:08x}")
        if base_offset < 0 or leader_epoch < 0:
            raise CodecError(f"the base offset or the leader epoch ({leader_epoch}) is negative")
        count = count_of(body)
        control = _control_records(body) if is_control(body) else ()
        return RecordBatch(base_offset, leader_epoch, count, crc, body, control)
    except CodecError as exc:
        raise CodecError(f"batch at offset {base_offset}: {exc}", data_position + position) from None


def read_batches(read: Callable[[int], bytes]) -> Iterator[tuple[int, RecordBatch]]:
    """Decode the batches of a file, with their positions, without reading all of it into memory.

    `read(size)` returns the next bytes of the file, at most `size`, and none at its end. Raises CodecError like
    `split`.
    """
    data = b""
    data_position = position = 0
    while True:
        if found := read_batch(data, position, data_position=data_position):
            yield data_position + position, found
            position += found.size
            continue
        left = len(data) - position
        piece = read(max((batch_size(data, position) or 0) - left, _READ_SIZE))
        if not piece:
            if left:
                raise CodecError(f"an incomplete batch of {left} bytes", data_position + position)
            return
        data = data[position:] + piece
        data_position += position
        position = 0


def count_of(body: bytes) -> int:
    """The number of records in a body. Raises CodecError if its header is not that of a batch in the metadata log."""
    if len(body) < RECORDS_START:
        raise CodecError(f"a body of {len(body)} bytes, fewer than its header has")
    attributes, last_offset_delta, count = _COUNTS.unpack_from(body)
    if attributes not in _ATTRIBUTES:
        if compression := attributes & 7:
            raise CodecError(f"compressed ({_COMPRESSIONS.get(compression, compression)}): not supported")
        raise CodecError(f"attributes {attributes:#06x}, instead of 0 or {_CONTROL:#x}")
    if count != last_offset_delta + 1 or count < 1:
        raise CodecError(f"{count} records, but a last offset delta of {last_offset_delta}")
    # A record has at least 7 bytes.
    if count > (len(body) - RECORDS_START) // 7:
        raise CodecError(f"{count} records in {len(body) - RECORDS_START} bytes")
    return int(count)


def is_control(body: bytes) -> bool:
    """Whether the body is that of a control batch."""
    return bool(body[1] & _CONTROL)


def timestamp_ms(body: bytes) -> int:
    """When the batch was appended, in milliseconds since 1970."""
    found: int = _TIMESTAMP.unpack_from(body)[0]
    return found


def values(body: bytes) -> list[bytes]:
    """Decode the values of a data batch's records.

    Raises CodecError, with the position in the body, for records with a key, without a value, with headers, or with a
    timestamp of their own. Kafka's readers of the metadata log refuse these, too.
    """
    count = count_of(body)
    return some_values(body, 0, count, count, RECORDS_START)[0]


def some_values(body: bytes, start: int, end: int, count: int, position: int) -> tuple[list[bytes], int]:
    """The values of records `[start, end)` of the `count` in a body, and the position after them.

    `position` is where the first of them starts. Raises CodecError like `values`.
    """
    if len(_PREFIXES) < end:
        _grow_prefixes(end)
    found: list[bytes] = []
    for prefix in _PREFIXES[start:end]:
        try:
            unpack, value_length, size = _LAYOUTS[len(prefix)][body[position : position + 2]]
            found_prefix, found_length, value, headers = unpack(body, position)
            if found_prefix != prefix or found_length != value_length or headers:
                raise LookupError
            position += size
        except (LookupError, struct.error):  # a new size or a fault: check everything, and say what is wrong
            begin, stop, position = value_range(body, position, start + len(found))
            value = body[begin:stop]
            _note_layout(len(prefix), len(value))
        found.append(value)
    if end == count and position != len(body):
        raise CodecError(f"{len(body) - position} bytes left over after the last record", position)
    return found, position


def _note_layout(prefix_size: int, value_size: int) -> None:
    """Prepare to read further records of this size with one call, as `seal` writes them."""
    value_length = encode_varint(value_size)
    length = encode_varint(prefix_size + len(value_length) + value_size + 1)
    if len(length) <= 2:
        layout = struct.Struct(f"{len(length)}x{prefix_size}s{len(value_length)}s{value_size}sB")
        _LAYOUTS[prefix_size][length.ljust(2, b"\0")] = layout.unpack_from, value_length, layout.size


def value_range(body: bytes, position: int, delta: int) -> tuple[int, int, int]:
    """The start and end of the value of the data record at `position`, and the position of the next record.

    `delta` is the record's index in the batch. Raises CodecError like `values`.
    """
    (key, value), after = _record(body, position, delta)
    if key is not None:
        raise CodecError("a data record with a key", position)
    if value is None or value[0] == value[1]:
        raise CodecError("a data record without a value", position)
    return *value, after


def _finish(parts: list[bytes], count: int) -> tuple[int, bytes]:
    if not count:
        raise CodecError("a batch without a record")
    body = b"".join(parts)
    if HEAD_SIZE + len(body) > BATCH_SIZE_MAX:
        raise CodecError(f"a batch of {HEAD_SIZE + len(body)} bytes, more than {BATCH_SIZE_MAX}")
    return google_crc32c.value(body), body


def _grow_prefixes(count: int) -> None:
    _PREFIXES.extend(b"\0\0" + encode_varint(delta) + b"\1" for delta in range(len(_PREFIXES), count))


def _control_records(body: bytes) -> tuple[ControlRecord, ...]:
    records = []
    position = RECORDS_START
    for delta in range(count_of(body)):
        at = position
        (key, value), position = _record(body, position, delta)
        if key is None or value is None:
            raise CodecError("a control record without key or value", at)
        records.append(decode_control(body[slice(*key)], body[slice(*value)]))
    if position != len(body):
        raise CodecError(f"{len(body) - position} bytes after the last record", position)
    return tuple(records)


_Range = tuple[int, int]


def _record(body: bytes, position: int, delta: int) -> tuple[tuple[_Range | None, _Range | None], int]:
    """The ranges of key and value (None for null) of the record at `position`, and the position of the next record."""
    length, start = read_varint(body, position)
    end = start + length
    if length < 0 or end > len(body):
        raise CodecError(f"record {delta}: a length of {length}, but {len(body) - start} bytes are left", position)
    # The record's attributes, which are skipped here, are not used.
    timestamp_delta, after = read_varlong(body, start + 1)
    offset_delta, after = read_varint(body, after)
    if timestamp_delta:
        raise CodecError(f"record {delta}: a timestamp delta of {timestamp_delta}", position)
    if offset_delta != delta:
        raise CodecError(f"record {delta}: an offset delta of {offset_delta}", position)
    key, after = _ranged(body, after, end, delta)
    value, after = _ranged(body, after, end, delta)
    headers, after = read_varint(body, after)
    if headers:
        raise CodecError(f"record {delta}: {headers} headers", position)
    if after != end:
        raise CodecError(f"record {delta}: its length is wrong by {abs(end - after)} bytes", position)
    return (key, value), end


def _ranged(body: bytes, position: int, end: int, delta: int) -> tuple[_Range | None, int]:
    size, start = read_varint(body, position)
    if size < 0:
        return None, start
    if start + size > end:
        raise CodecError(f"record {delta}: a length of {size}, but {end - start} bytes are left", position)
    return (start, start + size), start + size
