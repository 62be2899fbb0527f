"""Rebuilds the metadata image of a log from its snapshot and records."""

from collections.abc import Callable

from yakt.batch import RecordBatch
from yakt.errors import CodecError, ReplayError
from yakt.image.from_log import replay
from yakt.image.image import MetadataImage
from yakt.image.unsupported_features import feature_levels, unsupported_features
from yakt.logfiles.files import LogFiles
from yakt.logfiles.log_reader import LogFileError, LogFileReader, TornEndError
from yakt.logfiles.snapshot_file import load_snapshot


def load_image(files: LogFiles, note: Callable[[str], None] = lambda text: None) -> MetadataImage:
    """The image of the newest snapshot and the records after it. Raises LogFileError and UnreadableError.

    The image ends before records that belong to an unsupported level of a feature. `note` is told what else was left
    out: the torn end of the last file, a damaged snapshot that the log makes up for, a transaction that did not end.
    """
    image, damaged = _newest_image(files, note)
    reader = LogFileReader(files)
    try:
        for path, batch in reader.batches(image.end_offset):
            if batch.end_offset > image.end_offset and not _go_on(image, path, batch):
                break
    except TornEndError as torn:
        note(f"{torn}: this last batch was left out")
    if reader.unfinished is not None:
        note(f"{reader.unfinished}: it was left out")
    if damaged is not None and image.end_offset < files.snapshots[-1][0].offset:
        raise damaged
    if image.transaction is not None:
        note(f"{files.name}: the log ends inside a transaction, whose {len(image.transaction)} records were left out")
    return image


def _newest_image(files: LogFiles, note: Callable[[str], None]) -> tuple[MetadataImage, LogFileError | None]:
    """The image of the newest intact snapshot, or an empty one; and what is wrong with the newest snapshot."""
    damaged = None
    for snapshot_id, file in reversed(files.snapshots):
        try:
            return load_snapshot(file, snapshot_id).image, damaged
        except FileNotFoundError:
            raise LogFileError(f"{file}: the file was removed while the log was read") from None
        except LogFileError as exc:
            if not files.segments or files.segments[0][0] > max(
                (older.offset for older, _ in files.snapshots if older.offset < snapshot_id.offset), default=0
            ):
                raise
            note(f"{exc}: the log was read in place of this snapshot")
            damaged = damaged or exc
    return MetadataImage(), damaged


def _go_on(image: MetadataImage, path: str, batch: RecordBatch) -> bool:
    """Apply the next batch. False if the image ends before it."""
    if batch.leader_epoch < image.epoch:
        return False  # the snapshot came from the leader, and the process ended before it had removed its own log
    if batch.base_offset > image.end_offset:
        raise LogFileError(
            f"{path}: the log starts at offset {batch.base_offset}, and no snapshot has the records from offset "
            f"{image.end_offset} on: the .checkpoint files of its directory are needed too"
        )
    try:
        replay(image, batch)
    except (CodecError, ReplayError) as exc:
        if any(unsupported_features(feature_levels(image))):
            return False  # which explains why the record is unknown
        raise LogFileError(f"{path}: the batch at offset {batch.base_offset}: {exc}") from None
    return True
