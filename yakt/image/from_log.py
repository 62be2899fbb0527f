"""Makes the metadata image of a snapshot, a slice at a time: a large one takes seconds, and other events go on
meanwhile."""

from collections.abc import Iterable, Iterator

from yakt.batch import RecordBatch, SnapshotHeader
from yakt.errors import CodecError, ReplayError, StorageError
from yakt.ids import OffsetAndEpoch
from yakt.image.image import MetadataImage
from yakt.image.old_images import OldImages
from yakt.image.snapshot import SnapshotLoader
from yakt.metadata.codec import decode_pieces
from yakt.metadata.records import Record

SLICE_RECORDS = 250
"""How many records are loaded at a time: some milliseconds of work."""


class SnapshotImage:
    """The image of one snapshot, while it is being made.

    `batches` are those of the snapshot. `old_images` frees the image after its use, even if it was never finished.
    For `lenient`, see `MetadataImage`.
    """

    def __init__(
        self,
        snapshot_id: OffsetAndEpoch,
        batches: Iterable[RecordBatch],
        old_images: OldImages | None = None,
        *,
        lenient: bool = False,
    ) -> None:
        self._is_lenient = lenient
        self._old_images = old_images
        self.snapshot_id = snapshot_id
        self.record_count = 0
        """Of the batches that were read so far, control records included."""
        self._image: MetadataImage | None = None
        self._batches = iter(batches)
        self._loader: SnapshotLoader | None = None
        self._pieces: Iterator[tuple[list[Record], list[bytes]]] = iter(())
        """The rest of the batch that was read last."""

    def load_slice(self) -> bool:
        """Load some records. Returns whether there may be more. Raises StorageError if the snapshot is damaged."""
        try:
            return self._image is None and self._load_slice()
        except (CodecError, ReplayError) as exc:
            raise StorageError(f"snapshot {snapshot_name(self.snapshot_id)}: {exc}") from exc

    @property
    def image(self) -> MetadataImage:
        """The complete image, once `load_slice` has returned False."""
        assert self._image is not None
        return self._image

    def _load_slice(self) -> bool:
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
                self.snapshot_id.offset, self.snapshot_id.epoch, time_ms, batch.control, lenient=self._is_lenient
            )
            if self._old_images is not None:
                self._old_images.add(self._loader.image)
        else:
            self._loader.image.take_control(batch.control)
        if not batch.control:
            self._pieces = decode_pieces(batch.body, SLICE_RECORDS, lenient=self._is_lenient)


def load_image(snapshot_id: OffsetAndEpoch, batches: Iterable[RecordBatch], *, lenient: bool = False) -> MetadataImage:
    """The image of a snapshot, loaded at once. Raises StorageError if the snapshot is damaged."""
    loading = SnapshotImage(snapshot_id, batches, lenient=lenient)
    while loading.load_slice():
        pass
    return loading.image


def snapshot_name(snapshot_id: OffsetAndEpoch) -> str:
    """The name of its file, without the ending; also its id in commands."""
    return f"{snapshot_id.offset:020}-{snapshot_id.epoch:010}"
