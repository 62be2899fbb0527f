"""Builds an image from record batches: `replay` for those of a log, and `SnapshotImage` for those of a snapshot.

A snapshot is loaded a piece at a time: a large one takes seconds, and other events go on meanwhile.
"""

from collections.abc import Iterable, Iterator, Sequence

from yakt.batch import RecordBatch, SnapshotHeader
from yakt.errors import CodecError, ReplayError, StorageError
from yakt.ids import OffsetAndEpoch
from yakt.image.image import MetadataImage
from yakt.image.old_images import OldImages
from yakt.image.snapshot import SnapshotLoader
from yakt.image.tables import Change
from yakt.metadata.codec import decode_pieces, decode_values
from yakt.metadata.records import Record
from yakt.wire.batch import timestamp_ms
from yakt.wire.no_ops import BatchOrRun, NoOpRun, single_batches

PIECE_RECORDS = 250
"""How many records are loaded at a time: some milliseconds of work."""


def replay(image: MetadataImage, batch: BatchOrRun, end_offset: int | None = None) -> Sequence[Change]:
    """Apply the records of a batch from the end of `image` on, or only those below `end_offset`; returns what they
    changed. A snapshot may end within a batch. Raises CodecError and ReplayError, unless the image is lenient."""
    base_offset = batch.base_offset
    start = max(base_offset, image.end_offset)
    end = batch.end_offset if end_offset is None else min(end_offset, batch.end_offset)
    if end <= start:
        return ()
    if isinstance(batch, NoOpRun):
        _replay_run(image, batch.between(start, end))
        return ()
    if batch.control:
        image.skip(end, batch.leader_epoch, batch.control)
        return ()
    try:
        records, values = decode_values(batch.body, batch.count)
    except CodecError:
        if not image.is_lenient:
            raise
        records, values = next(decode_pieces(batch.body, batch.count, lenient=True))
    if end - start < batch.count:
        part = slice(start - base_offset, end - base_offset)
        records, values = records[part], values[part]

    # The earlier part of this batch may have the configs of a topic that this part creates.
    callers_offset = image.batch_offset
    if image.leftovers.by_topic:
        image.batch_offset = base_offset
    changes = image.replay(start, batch.leader_epoch, timestamp_ms(batch.body), records, values)
    image.batch_offset = callers_offset
    return changes


def _replay_run(image: MetadataImage, run: NoOpRun) -> None:
    if image.transaction is None:
        image.skip_no_ops(run.timestamps_ms(), run.end_offset, run.leader_epoch)
    else:  # A transaction holds back each of its records.
        for batch in single_batches(run):
            replay(image, batch)


class SnapshotImage:
    """The image of one snapshot, while it is being loaded.

    `batches` are those of the snapshot. `old_images` frees the image after its use, even if it was never finished.
    For `lenient` and `packed`, see `MetadataImage`.
    """

    def __init__(
        self,
        snapshot_id: OffsetAndEpoch,
        batches: Iterable[RecordBatch],
        old_images: OldImages | None = None,
        *,
        lenient: bool = False,
        packed: bool = False,
    ) -> None:
        self._is_lenient = lenient
        self._is_packed = packed
        self._old_images = old_images
        self.snapshot_id = snapshot_id
        self.record_count = 0
        """The number of records in the batches read so far, including control records."""
        self._image: MetadataImage | None = None
        self._batches = iter(batches)
        self._loader: SnapshotLoader | None = None
        self._pieces: Iterator[tuple[list[Record], list[bytes]]] = iter(())
        """The rest of the batch that was read last."""

    def load_piece(self) -> bool:
        """Load some records. Returns whether there may be more. Raises StorageError if the snapshot is corrupt."""
        try:
            return self._image is None and self._load_piece()
        except (CodecError, ReplayError) as exc:
            raise StorageError(f"snapshot {snapshot_name(self.snapshot_id)}: {exc}") from exc

    @property
    def image(self) -> MetadataImage:
        """The complete image, once `load_piece` has returned False."""
        assert self._image is not None
        return self._image

    def _load_piece(self) -> bool:
        while (piece := next(self._pieces, None)) is None and (batch := next(self._batches, None)) is not None:
            self._begin(batch)
        assert self._loader is not None, "every snapshot has a header"
        if piece is None:
            self._image = self._loader.finish()
        else:
            self._loader.add(*piece)
        return piece is not None

    def _begin(self, batch: RecordBatch) -> None:
        self.record_count += batch.count
        if self._loader is None:
            header = batch.control[0]
            time_ms = header.last_contained_log_timestamp if isinstance(header, SnapshotHeader) else 0
            self._loader = SnapshotLoader(
                self.snapshot_id.offset,
                self.snapshot_id.epoch,
                time_ms,
                batch.control,
                lenient=self._is_lenient,
                packed=self._is_packed,
            )
            if self._old_images is not None:
                self._old_images.add(self._loader.image)
        else:
            self._loader.image.take_control(batch.control)
        if not batch.control:
            self._pieces = decode_pieces(batch.body, PIECE_RECORDS, lenient=self._is_lenient)


def load_image(snapshot_id: OffsetAndEpoch, batches: Iterable[RecordBatch], *, lenient: bool = False) -> MetadataImage:
    """The image of a snapshot, loaded at once. Raises StorageError if the snapshot is corrupt."""
    loading = SnapshotImage(snapshot_id, batches, lenient=lenient)
    while loading.load_piece():
        pass
    return loading.image


def snapshot_name(snapshot_id: OffsetAndEpoch) -> str:
    """The name of a snapshot's file without its extension, which is also the snapshot's id in commands."""
    return f"{snapshot_id.offset:020}-{snapshot_id.epoch:010}"
