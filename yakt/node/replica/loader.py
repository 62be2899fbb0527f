"""Replays committed batches into the metadata image, a piece at a time, and holds the controller while this node leads.

A follower decodes the records that it replays. The active controller created them itself, so it applies its own
decisions without decoding them. Readers must not see half of a batch, so a follower replays a large one on a delta, in
pieces, and then applies the delta as the leader does. With a lenient image, nothing in the log stops the node.
"""

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Protocol

from yakt.batch import KRaftVersion, RecordBatch
from yakt.controller.active import ActiveController
from yakt.controller.delayed_connections import DelayedConnections
from yakt.controller.delta import MetadataDelta
from yakt.errors import CodecError, ReplayError, StorageError
from yakt.ids import Epoch, Instant, Offset, OffsetAndEpoch
from yakt.image.from_log import SnapshotImage, replay
from yakt.image.image import MetadataImage
from yakt.image.old_images import OldImages
from yakt.image.replay.deletions import count_deleted, divide_deletions
from yakt.image.unsupported_features import feature_levels, unsupported_features
from yakt.metadata.codec import decode_pieces, deletions_in, feature_levels_in
from yakt.metadata.features import KRAFT_VERSION
from yakt.metadata.rows import FeatureRow
from yakt.wire.batch import timestamp_ms
from yakt.wire.no_ops import BatchOrRun, NoOpRun, gather

PIECE_RECORDS = 500
"""How many records are replayed before other events are handled: some 5 ms. The leader's heartbeats wait for that."""
WHOLE_RECORDS_MAX = 2500
"""Larger batches are replayed in pieces. The limit is slightly above a busy leader's batch of small commands."""
READ_BYTES = 1024 * 1024


class ReplaySource(Protocol):
    """The part of storage that replay needs."""

    def snapshot_batches(self, snapshot_id: OffsetAndEpoch) -> Iterator[RecordBatch]:
        """All batches of a snapshot, in order."""
        ...

    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> Sequence[RecordBatch]:
        """At least one whole batch, starting with the batch at `start_offset`. No batch starts at or after
        `end_offset`."""
        ...


class Loader:
    """The image of this node and, while it leads, its active controller."""

    def __init__(
        self,
        image: MetadataImage,
        log: ReplaySource,
        make_active: Callable[[MetadataImage, Epoch, Offset, Instant, int], ActiveController],
    ) -> None:
        self.image = image
        self.delayed_connections = DelayedConnections()
        self.active: ActiveController | None = None
        self.on_applied: Callable[[], None] = lambda: None
        """Called after each batch of data."""
        self._loading: SnapshotImage | None = None
        self.old_images = OldImages()
        self._unapplied: deque[BatchOrRun] = deque()
        """The next committed batches, as far as they were read."""
        self._replaying: Iterator[bool] | None = None
        """The remaining pieces of a large batch that is being replayed. Each step of the iterator replays one."""
        self._checked_features: dict[str, FeatureRow] = {}
        self._checked_end_offset = Offset(0)
        """The feature levels at this offset are known to be supported, so replay does not check earlier levels."""
        self._log = log
        self._make_active = make_active

    def check_log(self, end_offset: Offset) -> None:
        """Raise StorageError if the log of this node ends at feature levels that this release does not support.

        Call this before the node votes. Replay would find the levels too, but only after the log is committed.
        """
        levels = feature_levels(self.image)
        start = self.end_offset
        while start < end_offset:
            for batch in self._log.read(start, end_offset, READ_BYTES):
                levels |= _levels_set_by(batch)
                start = batch.end_offset
        _check_levels(levels)
        self._checked_end_offset = end_offset

    @property
    def end_offset(self) -> Offset:
        """All records below this offset have been applied."""
        return self.image.end_offset  # type: ignore[return-value]  # Offset() is a call, and this is used all the time

    @property
    def epoch(self) -> Epoch:
        """The epoch of the last record that was applied."""
        return self.image.epoch  # type: ignore[return-value]  # as above

    def activate(self, epoch: Epoch, log_end_offset: Offset, now: Instant, now_ms: int) -> ActiveController:
        """Become the active controller. This node leads, and has applied everything from before its epoch."""
        assert self.active is None
        assert self.end_offset == log_end_offset
        self._check_features()
        self.active = self._make_active(self.image, epoch, log_end_offset, now, now_ms)
        self.active.sessions.delayed_connections = self.delayed_connections
        return self.active

    def deactivate(self) -> None:
        """This node no longer leads. The log will show whether its last decisions were committed."""
        self.active = None

    def load_snapshot(self, snapshot_id: OffsetAndEpoch) -> None:
        """A snapshot was installed in place of the log. `advance` loads it, and the old image stays until that is
        done."""
        assert self.active is None
        self._loading = SnapshotImage(
            snapshot_id, self._log.snapshot_batches(snapshot_id), lenient=self.image.is_lenient
        )
        self._replaying = None
        self._unapplied.clear()

    def _replace_image(self, image: MetadataImage) -> None:
        self.old_images.add(self.image)
        self.image = image
        self._check_features()
        self.on_applied()

    def advance(self, end_offset: Offset) -> bool:
        """Replay at most one piece of the committed batches below `end_offset`. Returns True if more remains.

        Raises ReplayError for a committed batch that cannot be applied, and StorageError for a feature level that this
        release does not support: the node must stop.
        """
        # Continue what an earlier call has begun: a snapshot, or a large batch.
        if self._loading is not None:
            if self._loading.load_piece():
                return True
            loaded = self._loading.image
            self._loading = None
            self._replace_image(loaded)
        if self._replaying is not None:
            if not next(self._replaying, False):
                self._replaying = None
            return self.image.end_offset < end_offset

        image = self.image
        unapplied = self._unapplied
        records_left = PIECE_RECORDS
        while image.end_offset < end_offset and records_left > 0:
            if not unapplied:
                batches = self._log.read(self.end_offset, end_offset, READ_BYTES)
                unapplied += gather(batches) if self.active is None else batches
            batch = unapplied.popleft()
            records_left -= batch.count

            if batch.control or isinstance(batch, NoOpRun):
                self._replay(batch)
            elif self.active is not None:
                # This node has decided the batch, so its delta has the changes, and nothing needs to be decoded.
                changes = self.active.commit(batch.end_offset, batch.leader_epoch, timestamp_ms(batch.body))
                records_left -= max(len(changes) - batch.count, 0)  # One record can delete thousands of partitions.
                self.on_applied()
            elif batch.base_offset == image.end_offset and _is_large(image, batch):
                # A snapshot may end within a batch. Only `_replay` can skip the records that the image has already.
                self._replaying = self._replay_in_pieces(batch)  # Each of the next calls replays one piece.
                break
            else:
                self._replay(batch)
        return image.end_offset < end_offset

    def _replay(self, batch: BatchOrRun) -> None:
        try:
            replay(self.image, batch)
        except (CodecError, ReplayError):
            self._check_features()  # a level that is not supported explains records that are not known
            raise
        self._note_replayed(batch)

    def _replay_in_pieces(self, batch: RecordBatch) -> Iterator[bool]:
        image, offset = self.image, int(batch.base_offset)
        delta = MetadataDelta(image)
        delta.transaction = None if image.transaction is None else list(image.transaction)
        try:
            for records, values in decode_pieces(batch.body, PIECE_RECORDS, lenient=image.is_lenient):
                for piece in divide_deletions(delta, offset, records):
                    image.replay_on(delta, offset + piece.start, records[piece], values[piece])
                    yield True
                offset += len(records)
        except (CodecError, ReplayError):
            _check_levels(feature_levels(delta))  # as in `_replay`
            raise
        image.begin_batch(timestamp_ms(batch.body))
        image.transaction = delta.transaction
        delta.commit_all()
        image.end_batch(batch.end_offset, batch.leader_epoch)
        self._note_replayed(batch)

    def _note_replayed(self, batch: BatchOrRun) -> None:
        image = self.image
        if image.end_offset > self._checked_end_offset and (
            batch.control or image.feature_table.items != self._checked_features
        ):
            self._check_features()
        if not batch.control:
            self.on_applied()

    def _check_features(self) -> None:
        """Raise StorageError if the log needs a newer release, which would read its records differently."""
        if not self.image.is_lenient:
            _check_levels(feature_levels(self.image))
        self._checked_features = dict(self.image.feature_table.items)


def _is_large(image: MetadataImage, batch: RecordBatch) -> bool:
    """Whether a batch has too many records to replay at once. Each partition of a deleted topic counts as one."""
    room = WHOLE_RECORDS_MAX - batch.count
    if room < 0:
        return True
    may_delete_too_many = len(image.partitions) > room  # Otherwise the batch need not be searched.
    return may_delete_too_many and count_deleted(image, deletions_in(batch.body)) > room


def _levels_set_by(batch: RecordBatch) -> dict[str, int]:
    if batch.control:
        levels = [record.level for record in batch.control if isinstance(record, KRaftVersion)]
        return {KRAFT_VERSION: levels[-1]} if levels else {}
    return feature_levels_in(batch.body)


def _check_levels(levels: Mapping[str, int]) -> None:
    problems = list(unsupported_features(levels))
    if problems:
        raise StorageError("\n".join(problems))
