"""Cuts batches into the pieces that the index lists, and decodes as little as it can for that. Knows no store."""

import struct
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

import msgspec

from yakt.batch import RecordBatch
from yakt.errors import CodecError
from yakt.metadata.codec import decode, decode_piece
from yakt.metadata.records import Record
from yakt.metadata.tags import ORIGIN, OriginReader, origin_tag_of
from yakt.queries.selection import Key, digest, keys_of
from yakt.wire import batch as wire
from yakt.wire.no_ops import is_no_op
from yakt.wire.varint import encode_uvarint

PIECE_RECORDS = 250

_OF_PARTITION = (b"\x01\x03", b"\x01\x05")
"""How a PartitionRecord and a PartitionChangeRecord start. Their only key, the id of the topic, is at `_TOPIC_ID`."""
_TOPIC_ID = slice(7, 23)
_ORIGIN = encode_uvarint(ORIGIN)


class Piece(msgspec.Struct, array_like=True, gc=False):
    """The records `[start, end)`: some whole batches of the log, or a part of one batch.

    In a snapshot they are counted from the start of the batch that is at `file_position`.
    """

    start: int
    end: int
    digests: bytes
    """Four bytes for each key."""
    count: int
    """How many of the records are in batches that have a key."""
    position: int
    """Where the first record is in the body of its batch."""
    origin: tuple[int, int] | None
    """The last record with an origin that is before the piece in its batch: its number there, and its position."""
    file_position: int = 0

    def all_digests(self) -> tuple[int, ...]:
        return _unpacked(self.digests)

    def has_any(self, digests: set[int]) -> bool:
        """Whether the piece may have a record with one of these keys."""
        return not digests.isdisjoint(_unpacked(self.digests))

    def origins(self, batch: RecordBatch) -> OriginReader:
        """A reader for the records of this piece that are in a batch of the log."""
        reader = OriginReader()
        if self.origin is not None:
            number, position = self.origin
            reader.next(decode_piece(batch.body, number, number + 1, position)[0][0])
            reader.skip(self.start - batch.base_offset - number - 1)
        return reader

    def join(self, following: "Piece") -> None:
        """Extend this piece with the whole batches of a later one."""
        self.end = following.end
        self.count += following.count
        self.digests += following.digests

    def drop_repeated_digests(self) -> None:
        """To be called after the last `join`."""
        self.digests = _packed(set(_unpacked(self.digests)))


def cut(batch: RecordBatch, base_offset: int, *, lenient: bool) -> Iterator[Piece]:
    """The pieces of a batch, also those without a key. Raises CodecError, unless it is `lenient`."""
    body, count, position, origin = batch.body, batch.count, wire.RECORDS_START, None
    if batch.control or is_no_op(batch):
        return
    for start in range(0, count, PIECE_RECORDS):
        end = min(start + PIECE_RECORDS, count)
        keys, values, after = _read_keys(batch, start, end, position, lenient=lenient)
        yield Piece(
            base_offset + start, base_offset + end, _packed(set(map(digest, keys))), end - start, position, origin
        )
        if end < count and body.find(_ORIGIN, position, after) >= 0 and (place := _last_origin(values)) is not None:
            origin = start + place, wire.some_values(body, start, start + place, count, position)[1]
        position = after


def keys_in(records: Iterable[Record]) -> set[Key]:
    """The keys of all these records."""
    return {key for record in records for key in keys_of(record)}


def _read_keys(
    batch: RecordBatch, start: int, end: int, position: int, *, lenient: bool
) -> tuple[set[Key], Sequence[bytes], int]:
    """The keys of some records, their values, and the position after them.

    Most records of a large cluster are those of partitions. Not decoding them makes indexing about four times as fast.
    """
    with suppress(CodecError):  # `decode_piece` knows what to do then
        values, after = wire.some_values(batch.body, start, end, batch.count, position)
        others = [value for value in values if not value.startswith(_OF_PARTITION)]
        if 2 * len(others) < len(values):
            ids = {value[_TOPIC_ID] for value in values if value.startswith(_OF_PARTITION)}
            return keys_in(map(decode, others)) | ids, values, after
    records, values, after = decode_piece(batch.body, start, end, position, lenient=lenient)
    return keys_in(records), values, after


def _last_origin(values: Sequence[bytes]) -> int | None:
    for place in reversed(range(len(values))):
        if _ORIGIN in values[place]:
            with suppress(CodecError):  # an unknown record has no origin
                if origin_tag_of(decode(values[place])) is not None:
                    return place
    return None


def _packed(digests: set[int]) -> bytes:
    return struct.pack(f">{len(digests)}I", *sorted(digests))


def _unpacked(data: bytes) -> tuple[int, ...]:
    return struct.unpack(f">{len(data) // 4}I", data)
