"""RecordWriter: takes the records of decisions into the leader's state, and encodes them into batches for the log.

An operation's records are replayed on the delta before they count. A record that does not fit the state is a bug in
the decision, and must not reach the log.
"""

from bisect import bisect_right
from collections.abc import Generator, Iterable, Iterator, Sequence
from itertools import accumulate

from yakt.batch import BATCH_SIZE_MAX
from yakt.controller.decision import NO_OPERATION, DecisionContext, QuorumRecords
from yakt.controller.delta import MetadataDelta
from yakt.controller.origin_tags import EncodedOrigin, encode_tag
from yakt.controller.replay_bugs import NEW_STEP
from yakt.errors import CodecError, RefusedError, ReplayError
from yakt.image.replay.deletions import divide_deletions
from yakt.metadata import codec, errors
from yakt.metadata.records import Record
from yakt.metadata.request import Origin
from yakt.metadata.tags import with_tags

FAULT = "UNKNOWN_SERVER_ERROR"
"""The error code of a refusal that is caused by a bug in YAKt."""
RECORDS_MAX = 10_000
"""Records in one operation, and in one batch. The empty transactions of `replay_bugs` do not count."""
PIECE_CHANGES = 500
"""Rows that a large operation changes before other work gets its turn: some 3 ms. A heartbeat meets several pieces."""
RECORD_OVERHEAD = 24
"""An upper limit for the bytes that a batch adds to each record."""
BATCH_OVERHEAD = 128
OPERATION_SIZE_MAX = BATCH_SIZE_MAX - BATCH_OVERHEAD
PART_SIZE_MAX = OPERATION_SIZE_MAX // 2
"""Bytes in one part of an operation that is split. The rest is room for the origin."""
PART_RECORDS = 1000
"""Records in one part of an operation that is split. Forwarding relies on this number (`NEVER_SPLIT_RECORDS`).

A node applies a batch without a pause, which takes 30 ms for RECORDS_MAX partitions. Followers also replay a batch of
this size directly, and not on a delta first.
"""


class RecordWriter:
    """Holds the batches that were decided and not yet taken by the log."""

    def __init__(self, delta: MetadataDelta, context: DecisionContext) -> None:
        self.wrote_at = context.now
        self._delta = delta
        self._context = context
        self._batches: list[list[bytes] | QuorumRecords] = []
        self._last_batch_size = 0

    @property
    def record_count(self) -> int:
        """Records in the batches that are not taken yet."""
        return sum(one.count if isinstance(one, QuorumRecords) else len(one) for one in self._batches)

    def take_batches(self) -> list[list[bytes] | QuorumRecords]:
        """The record values written since the last call, by batches. Each holds whole operations, and at most 8 MiB."""
        batches, self._batches = self._batches, []
        self._context.has_quorum_records = False
        return batches

    def write(
        self, records: Sequence[Record], origin: EncodedOrigin, encoded: Sequence[bytes] = (), is_replayed: bool = False
    ) -> None:
        """Write one operation, or nothing if it raises. The tagged field of `origin` goes on the first record.

        `encoded` are the records' values, if they are at hand. `is_replayed` says that `replay_in_pieces` made them.
        Raises RefusedError for more records or bytes than an operation may have, and for records that do not fit.
        """
        count = len(records)
        if count > RECORDS_MAX and count - len(NEW_STEP) * records.count(NEW_STEP[0]) > RECORDS_MAX:
            raise too_many_records(count)
        try:
            tagged, untagged = self._encode_first(records[0], origin)
            values, size = [tagged], len(tagged) + RECORD_OVERHEAD
            if count > 1:
                values += encoded[1:] or codec.encode_all(records[1:], self._delta.metadata_version)
                size = sum(map(len, values)) + RECORD_OVERHEAD * count
            if size > OPERATION_SIZE_MAX:
                raise errors.policy_violation(f"the operation has {size} bytes, at most {BATCH_SIZE_MAX} are allowed")
            if not is_replayed:
                self._delta.replay(self._context.next_offset, records, [untagged, *values[1:]])
        except (ReplayError, CodecError) as exc:
            raise invalid_decision(exc) from exc
        self._add_to_batch(values, size)
        self._context.next_offset += count
        self.wrote_at = self._context.now
        if (detector := self._context.demoter.detector).silent:
            detector.note_records(records)

    def _encode_first(self, record: Record, origin: EncodedOrigin) -> tuple[bytes, bytes | None]:
        """The value of an operation's first record with the origin, and without it if that comes for free.

        The hash is made from the second. To encode a record once for both saves a tenth of a busy CONFIG SET.
        """
        untagged = codec.encode_quickly(record)
        if untagged is None:
            return codec.encode(with_tags(record, origin.tags), self._delta.metadata_version), None
        # The last byte of the untagged value is its empty section of tagged fields.
        return untagged[:-1] + origin.section, untagged

    def _add_to_batch(self, values: list[bytes], size: int) -> None:
        """Add an operation to the last batch if that has room for it, or else start a new one."""
        last = self._batches[-1] if self._batches else None
        if (
            type(last) is list
            and len(last) + len(values) <= RECORDS_MAX
            and self._last_batch_size + size <= BATCH_SIZE_MAX
        ):
            last += values
            self._last_batch_size += size
        else:
            self._batches.append(values)
            self._last_batch_size = BATCH_OVERHEAD + size

    def end_batch(self) -> None:
        """Let the next operation start a new batch."""
        self._last_batch_size = BATCH_SIZE_MAX

    def make_room(self, count: int) -> None:
        """Keep the next operations in one batch. They have `count` records, and at most PART_SIZE_MAX bytes."""
        last = self._batches[-1] if self._batches else None
        if type(last) is list and (len(last) + count > RECORDS_MAX or self._last_batch_size > PART_SIZE_MAX):
            self.end_batch()

    def split(
        self, records: Sequence[Record], encoded: Sequence[bytes] = (), *, prefers_parts: bool = False
    ) -> Iterator[tuple[Sequence[Record], Sequence[bytes]]]:
        """The records with their values, in parts that one operation can hold. Raises RefusedError."""
        try:
            encoded = encoded or codec.encode_all(records, self._delta.metadata_version)
        except CodecError as exc:
            raise invalid_decision(exc) from exc
        stays_whole = len(records) <= RECORDS_MAX and not prefers_parts
        part_records = RECORDS_MAX if stays_whole else min(PART_RECORDS, RECORDS_MAX)
        start = 0
        while start < len(records):
            end = start + _count_fitting(encoded[start : start + part_records])
            yield records[start:end], encoded[start:end]
            start = end

    def write_own(self, records: list[Record], reason: str) -> None:
        """Write records of the controller's own work, split into several operations if they exceed the limits
        of one.
        """
        for part, encoded in self.split(records):
            self.write(part, encode_tag(Origin(reason=reason), len(part)), encoded)

    def write_quorum(self, records: QuorumRecords) -> None:
        """Let the core write control records."""
        self._batches.append(records)
        self._context.has_quorum_records = True
        self.skip(records.count, records.kraft_version)

    def skip(self, count: int, kraft_version: int) -> None:
        """Leave `count` offsets to control records, after which kraft.version has this level."""
        self._context.next_offset += count
        self._delta.skip(count, kraft_version)

    def replay_in_pieces(
        self, parts: Iterable[Sequence[Record] | None]
    ) -> Generator[None, None, tuple[list[Record], list[bytes]]]:
        """Replay the records of a large operation part by part, and return them all with their values.

        Other work gets its turn at each `yield`, and for each part that is None. Raises RefusedError for records that
        do not fit.
        """
        context, delta = self._context, self._delta
        level = delta.metadata_version
        base_offset = context.operation_offset = context.next_offset
        records: list[Record] = []
        values: list[bytes] = []
        pieces, changes_before = 0, len(delta)
        try:
            for part in parts:
                if part is None:
                    yield
                    continue
                for piece in divide_deletions(delta, context.next_offset, part):
                    encoded = codec.encode_all(part[piece], level)
                    # Only new topics depend on where an operation starts, and those operations are never split.
                    delta.replay(context.next_offset, part[piece], encoded, is_continued=bool(records))
                    context.next_offset += len(encoded)
                    records += part[piece]
                    values += encoded
                    pieces += 1
                    if pieces + len(delta) - changes_before >= PIECE_CHANGES:
                        yield
                        pieces, changes_before = 0, len(delta)
        except (ReplayError, CodecError) as exc:
            raise invalid_decision(exc) from exc
        finally:
            context.next_offset, context.operation_offset = base_offset, NO_OPERATION
        return records, values


def _count_fitting(values: Sequence[bytes]) -> int:
    """How many of the first values fit into PART_SIZE_MAX bytes, but at least one."""
    if sum(map(len, values)) + RECORD_OVERHEAD * len(values) <= PART_SIZE_MAX:
        return len(values)
    sizes = list(accumulate(len(value) + RECORD_OVERHEAD for value in values))
    return max(bisect_right(sizes, PART_SIZE_MAX), 1)


def too_many_records(count: int) -> RefusedError:
    return errors.policy_violation(
        f"the operation has {count} records, at most {RECORDS_MAX} are allowed", limit=RECORDS_MAX
    )


def invalid_decision(exc: Exception) -> RefusedError:
    """The refusal of a command whose decision turned out to be wrong."""
    return RefusedError(FAULT, f"the controller decided on records that do not fit its state: {exc}", kafka=-1)
