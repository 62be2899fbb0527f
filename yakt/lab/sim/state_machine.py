"""The state machine of the fast mode: it applies each write once. Small enough to see that it is correct."""

import struct
from collections.abc import Iterable, Iterator
from typing import TypeAlias
from zlib import crc32

import msgspec

from yakt.batch import ControlRecord, RecordBatch
from yakt.ids import Offset

WriteId: TypeAlias = tuple[int, int]
"""A client's number, and its own number for the write, which grows with each."""

_WRITE = struct.Struct(">II")


def seal(writes: Iterable[WriteId]) -> tuple[int, bytes]:
    """The CRC and body of a batch with these writes."""
    body = b"".join([_WRITE.pack(*write) for write in writes])
    return crc32(body), body


def seal_control(records: tuple[ControlRecord, ...]) -> tuple[int, bytes]:
    """The CRC and body of a control batch. Nobody decodes the body: `RecordBatch.control` has the records."""
    body = repr(records).encode()
    return crc32(body), body


def writes_of(batch: RecordBatch) -> Iterator[WriteId]:
    """The writes in a batch, in offset order; none in a control batch."""
    if batch.control:
        return iter(())
    return _WRITE.iter_unpack(batch.body)


class StateMachine:
    """The state after all records below `applied_end`: the last write of each client, and a hash of the log."""

    __slots__ = ("applied_end", "digest", "last")

    def __init__(self, snapshot: bytes | None = None) -> None:
        self.applied_end = Offset(0)
        self.digest = 0
        self.last: dict[int, tuple[int, int]] = {}
        """By client: the number of its last write, and the offset of that write."""
        if snapshot is not None:
            applied_end, self.digest, last = msgspec.msgpack.decode(snapshot, type=_SNAPSHOT)
            self.applied_end = Offset(applied_end)
            self.last = dict(last)

    def apply(self, batch: RecordBatch) -> None:
        """Apply the batch that starts at `applied_end`."""
        assert batch.base_offset == self.applied_end, "batches are applied in log order, each once"
        offset = batch.base_offset
        for client, number in writes_of(batch):
            self.last[client] = (number, offset)
            offset = Offset(offset + 1)
        self.digest = hash((self.digest, batch.base_offset, batch.crc))
        self.applied_end = batch.end_offset

    def snapshot(self) -> bytes:
        """The state as bytes; equal states give equal bytes."""
        return msgspec.msgpack.encode((self.applied_end, self.digest, sorted(self.last.items())))


_SNAPSHOT = tuple[int, int, list[tuple[int, tuple[int, int]]]]
