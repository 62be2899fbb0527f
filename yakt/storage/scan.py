"""Reads the batches of a file, and finds out where and how it is corrupt."""

import struct
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from operator import attrgetter
from typing import NamedTuple, Protocol, TypeVar

import google_crc32c

from yakt.batch import HEAD_SIZE, RecordBatch
from yakt.errors import CodecError
from yakt.ids import Epoch, Offset, OffsetAndEpoch
from yakt.wire import batch as wire
from yakt.wire import no_ops
from yakt.wire.no_ops import BatchOrRun

_HEADER = struct.Struct(">qiiBIhi")
_COUNT = struct.Struct(">i")
_COUNT_AT = 57
HEADER_SIZE = 61
"""The size of a batch before its first record."""
WINDOW = 1 << 16
_SEARCH_WINDOW = 4 << 20
_NO_PRODUCER = b"\xff" * 14
"""The fields producerId, producerEpoch and baseSequence, which have these values in all batches of a metadata log."""
_NO_PRODUCER_AT = 43
_OFFSET = attrgetter("offset")
_Found = TypeVar("_Found", bound=BatchOrRun)


class Damage(Exception):  # noqa: N818 - not an error by itself
    """The file has no valid batch at `position`.

    `incomplete`: the end of the batch is missing or was never written, as after a crash.
    """

    def __init__(self, position: int, reason: str, *, incomplete: bool = False) -> None:
        super().__init__(f"byte {position}: {reason}")
        self.position = position
        self.reason = reason
        self.incomplete = incomplete


class Readable(Protocol):
    """A file of batches. `path` is for messages."""

    @property
    def path(self) -> str: ...
    @property
    def size(self) -> int: ...
    def read(self, position: int, count: int) -> bytes:
        """Return the bytes `[position, position + count)`, or fewer at the end of the file."""


class BatchHeader(NamedTuple):
    """The position, the offsets and the size of a batch, from its unchecked header."""

    position: int
    base_offset: int
    end_offset: int
    size: int


def read_headers(data: bytes, start: int, position: int) -> Iterator[BatchHeader]:
    """The headers in `data[start:]`, which is at `position` in the file, up to the last complete one."""
    while start + HEADER_SIZE <= len(data):
        base_offset, length, _, _, _, _, last_delta = _HEADER.unpack_from(data, start)
        size = length + wire.LENGTH_END
        if size < HEADER_SIZE or last_delta < 0:
            raise Damage(position, "no batch starts here")
        yield BatchHeader(position, base_offset, base_offset + last_delta + 1, size)
        start += size
        position += size


def walk(file: Readable, position: int = 0) -> Iterator[tuple[int, RecordBatch]]:
    """All batches with their positions. Raises Damage at the first invalid one.

    The CRC does not cover base offset and leader epoch. The caller must check them.
    """
    return _walk(file, position, WINDOW, lambda batch, _window, _at: batch)


def walk_runs(file: Readable, position: int = 0) -> Iterator[tuple[int, BatchOrRun]]:
    """As `walk`, but with runs in place of most NoOps. The caller must check base offset and epoch of each run."""
    return _walk(file, position, no_ops.READ_BYTES, no_ops.run_from)


def _walk(
    file: Readable, position: int, window_size: int, extend: Callable[[RecordBatch, bytes, int], _Found]
) -> Iterator[tuple[int, _Found]]:
    window, window_at = b"", position
    while position < file.size:
        at = position - window_at
        if len(window) - at < HEADER_SIZE:
            window, window_at, at = file.read(position, window_size), position, 0
        if len(window) < HEADER_SIZE:
            raise Damage(position, f"{len(window)} bytes, fewer than the header of a batch", incomplete=True)
        size = wire.LENGTH_END + int.from_bytes(window[at + 8 : at + wire.LENGTH_END], "big", signed=True)
        if position + size > file.size:
            left = file.size - position
            raise Damage(position, f"a batch of {size} bytes, of which the file has {left}", incomplete=True)
        if not HEADER_SIZE <= size <= wire.READ_SIZE_MAX:
            zeros = _only_zeros(file, position)
            raise Damage(position, "only zeros" if zeros else f"a batch cannot have {size} bytes", incomplete=zeros)
        if len(window) - at < size:
            window, window_at, at = file.read(position, max(size + HEADER_SIZE, window_size)), position, 0
        try:
            batch = wire.read_batch(window, at, data_position=window_at)
        except CodecError as exc:
            raise Damage(position, exc.reason if exc.position == position else str(exc)) from None
        if batch is None:
            raise Damage(position, "the file has become shorter", incomplete=True)
        found = extend(batch, window, at)
        yield position, found
        position += found.size


def count_no_ops(data: bytes, position: int, base_offset: int, end_offset: int) -> int:
    """How many intact NoOps of one epoch form a run at `position` that starts at `base_offset`; 0 if there is none.

    Only those below `end_offset` count. `data` is unchecked, and nothing in it raises an error.
    """
    try:
        is_candidate = wire.batch_size(data, position) == no_ops.SIZE
        first = wire.read_batch(data, position) if is_candidate else None
    except CodecError:
        return 0
    if first is None or first.base_offset != base_offset:
        return 0
    found = no_ops.run_from(first, data, position, end_offset)
    return 0 if found is first else found.count


def epoch_at(epochs: Sequence[OffsetAndEpoch], offset: int) -> Epoch | None:
    """The epoch of the record at `offset`. `epochs` has each epoch with its first offset, ascending."""
    index = bisect_right(epochs, offset, key=_OFFSET)
    return epochs[index - 1].epoch if index else None


def check_place(batch: BatchOrRun, position: int, base_offset: int, epoch: Epoch | None) -> None:
    """Raise Damage unless the batch at `position` has this base offset and epoch, which its CRC does not cover."""
    if batch.base_offset != base_offset:
        raise Damage(position, f"the base offset is {batch.base_offset}, not {base_offset}")
    if batch.leader_epoch != epoch:
        raise Damage(position, f"the leader epoch is {batch.leader_epoch}, not {epoch}")


def finds_valid_batch(file: Readable, position: int, above: Offset) -> bool:
    """Whether a valid batch with a base offset above `above` starts after `position`."""
    return next_valid_batch(file, position, above) is not None


def next_valid_batch(file: Readable, position: int, above: Offset) -> int | None:
    """Return the position of the first valid batch after `position` with a base offset above `above`, or None.

    The search looks for the fourteen bytes that all batch headers have in common, so it reads the file once.
    """
    at = position + 1
    while at < file.size:
        window = file.read(at, _SEARCH_WINDOW + HEADER_SIZE)
        found = window.find(_NO_PRODUCER)
        while found >= 0:
            start = at + found - _NO_PRODUCER_AT
            if start > position and _is_valid_at(file, start, above):
                return start
            found = window.find(_NO_PRODUCER, found + 1)
        at += _SEARCH_WINDOW
    return None


def _is_valid_at(file: Readable, position: int, above: Offset) -> bool:
    header = file.read(position, HEADER_SIZE)
    if len(header) < HEADER_SIZE:
        return False
    base_offset, length, _, magic, crc, _, last_delta = _HEADER.unpack_from(header)
    (count,) = _COUNT.unpack_from(header, _COUNT_AT)
    size = length + wire.LENGTH_END
    plausible = magic == 2 and HEADER_SIZE <= size <= wire.READ_SIZE_MAX and count == last_delta + 1 >= 1
    if not plausible or base_offset <= above or position + size > file.size:
        return False
    return bool(google_crc32c.value(file.read(position + HEAD_SIZE, size - HEAD_SIZE)) == crc)


def _only_zeros(file: Readable, position: int) -> bool:
    while position < file.size:
        window = file.read(position, WINDOW)
        if window.strip(b"\0"):
            return False
        position += len(window) or WINDOW
    return True
