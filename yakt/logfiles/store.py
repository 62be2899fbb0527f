"""The read-only part of a node's store, for files that belong to another process.

The state that is served is the latest one that the files prove: the newest intact snapshot, and the unbroken run of
batches (a *stretch*) that follows it. History reaches back to the start of that stretch, or to the oldest snapshot in
it. Older snapshots can still be read, each at its own offset. A snapshot that a client asks for is written to a
temporary file.
"""

import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from typing import IO

import attrs

from yakt.batch import RecordBatch, SnapshotHeader
from yakt.errors import StorageError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.logfiles.files import LogFileError, OpenFile
from yakt.logfiles.findings import FileFinding
from yakt.logfiles.held_files import HeldFiles
from yakt.logfiles.stretches import Break, Stretch, find_stretches
from yakt.metadata.reasons import ReasonCode
from yakt.storage.snapshots import SnapshotFile, checked_batches

FINDINGS_MAX = 6
"""The maximum number of corrupt regions that get their own warning. The worst come first."""


class HeldStore:
    """The log has the offsets `[start_offset, end_offset)`. `findings` say what is damaged or missing.

    `count_bytes` is called for each piece that is checked. Data before the newest intact snapshot is read only if
    `with_past` is set. Raises LogFileError if no state can be built from the files.
    """

    def __init__(
        self, files: HeldFiles, closing: ExitStack, count_bytes: Callable[[int], None], *, with_past: bool = True
    ) -> None:
        self._closing = closing
        self._files, damaged = _check_snapshots(files, count_bytes, with_past=with_past)
        segments = files.segments_from(0 if with_past else max((one.offset for one in self._files), default=0))
        stretches, breaks = find_stretches(segments, count_bytes)
        self.unfinished = breaks.pop() if breaks and breaks[-1].is_unfinished else None
        """The batch that was still being written, if any. That is normal, so it is not a finding."""
        if files.ends_with_segment:
            wanted = breaks[0].offset if breaks else stretches[-1].end_offset if stretches else 0
            self._files = {one: file for one, file in self._files.items() if one.offset <= wanted}
            damaged = {reason: offset for reason, offset in damaged.items() if offset <= wanted}
        self._log = self._choose(files, stretches, [*damaged, *(one.reason for one in breaks)])
        self._stretches = [*(one for one in stretches if one.end_offset <= self._log.start_offset), self._log]
        self.end_offset = self._log.end_offset
        self.start_offset = Offset(0)
        if self._log.start_offset > 0:
            self.start_offset = min(one.offset for one in self._files if self._log.follows(one))
        self._files = {
            snapshot_id: file
            for snapshot_id, file in self._files.items()
            if snapshot_id.offset < self.start_offset or self._log.follows(snapshot_id)
        }
        self.leader_change = self._log.leader_change
        """The last LeaderChange record in the log."""
        starts = [*(one.start_offset for one in stretches), *(base_offset for base_offset, _ in segments)]
        ends = [*(one.end_offset for one in stretches), *damaged.values(), *(one.offset for one in files.traces)]
        self.reached_offset = max([self.end_offset, *starts, *ends])
        """The highest end offset that any file shows the log to have had, even beyond a damaged place."""
        found = [
            FileFinding(
                ReasonCode.SNAPSHOT_DAMAGED,
                f"{reason}, and is left out",
                "incomplete" if offset > self.end_offset else "none",
            )
            for reason, offset in damaged.items()
        ]
        found += [self._describe(one, starts) for one in breaks]
        if self._files and all(one.harm == "none" for one in found):
            found += self._misfit(files, stretches, starts)
        missing = files.missing_after(self.end_offset)
        if missing is not None and all(one.harm == "none" for one in found):
            text = f"{missing}; only the log before offset {self.end_offset} is read"
            text += ": copy the whole directory to get the rest"
            found.append(FileFinding(ReasonCode.SEGMENTS_MISSING, text, "incomplete", is_at_end=True))
        found.sort(key=lambda one: (one.harm == "none", one.is_at_end))
        self.findings = [*files.findings, *found[:FINDINGS_MAX]]

    def _choose(self, files: HeldFiles, stretches: list[Stretch], faults: list[str]) -> Stretch:
        """The stretch that leads to the latest state; an empty one if a snapshot alone is that state."""
        if self._files:
            newest = max(self._files, key=lambda one: one.offset)
            following = (stretch for stretch in stretches if stretch.follows(newest))
            return next(following, None) or Stretch(newest.offset, newest.offset)
        if stretches and stretches[0].start_offset == 0:
            return stretches[0]
        if faults:
            raise LogFileError(
                f"{faults[0]}, so no metadata can be read: use another backup, or the data directory of another "
                "controller or broker"
            )
        if stretches:
            raise LogFileError(_starts_late(files, stretches[0].start_offset, 0))
        return Stretch(Offset(0), Offset(0))

    def _describe(self, found: Break, starts: list[Offset]) -> FileFinding:
        """Turn a break in the log into a finding. `starts` are the offsets at which the log is known to continue."""
        if any(found.offset < start <= self.end_offset for start in starts):
            advice = "open a .log file instead of the directory to see earlier records"
            return FileFinding(
                ReasonCode.PAST_DAMAGED,
                f"{found.reason}; history starts at the snapshot at offset {self.start_offset}: {advice}",
                "none",
            )
        text = f"{found.reason}; only the log before offset {self.end_offset} is read, and the rest was left out"
        return FileFinding(
            ReasonCode.LOG_DAMAGED, f"{text}: another copy may have it", "incomplete", found.is_last_batch
        )

    def _misfit(self, files: HeldFiles, stretches: list[Stretch], starts: list[Offset]) -> Iterator[FileFinding]:
        """Report a log that continues past the newest snapshot but does not connect to it."""
        if starts and min(starts) > self.end_offset:
            yield FileFinding(
                ReasonCode.SEGMENTS_MISSING, _starts_late(files, min(starts), self.end_offset), "incomplete"
            )
        elif stretches and stretches[-1].end_offset > self.end_offset:
            newest, _ = self.snapshots[-1]
            # A node may crash after it has received a snapshot from a later leader, and before it has removed its log.
            is_overtaken = stretches[-1].epoch < newest.epoch
            yield FileFinding(
                ReasonCode.SNAPSHOT_MISFITS,
                f"{self._files[newest].path}: the log does not match this snapshot, so only the snapshot is read: if "
                "they are copies, take the .log and .checkpoint files from one directory at the same time",
                "none" if is_overtaken else "incomplete",
            )

    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> list[RecordBatch]:
        """See `Store.read`. This method also reads the records before `start_offset` that `next_record` finds."""
        stretch = next(one for one in self._stretches if start_offset < one.end_offset)
        return stretch.read(start_offset, end_offset, max_bytes)

    def next_record(self, offset: int) -> int:
        """The first offset from this one on whose record is intact, whether or not the state there is known."""
        starts = (one.start_offset for one in self._stretches if offset < one.end_offset)
        return max(offset, next(starts, self.end_offset))

    @property
    def snapshots(self) -> tuple[tuple[OffsetAndEpoch, int], ...]:
        """Ids and sizes in bytes, oldest first."""
        return tuple(sorted(((one, file.size) for one, file in self._files.items()), key=lambda one: one[0].offset))

    def snapshot_batches(self, snapshot_id: OffsetAndEpoch) -> Iterator[RecordBatch]:
        """See `Store.snapshot_batches`."""
        return checked_batches(self._files[snapshot_id], snapshot_id)

    def snapshot_size(self, snapshot_id: OffsetAndEpoch) -> int:
        """See `Store.snapshot_size`."""
        return self._files[snapshot_id].size

    def read_snapshot(self, snapshot_id: OffsetAndEpoch, position: int, max_bytes: int) -> bytes:
        """See `Store.read_snapshot`."""
        file = self._files[snapshot_id]
        return file.read(position, min(max_bytes, file.size - position))

    def begin_snapshot(self, snapshot_id: OffsetAndEpoch) -> "TemporarySnapshot":
        """Start to write the snapshot of the log's end. As the log does not grow, there is never another."""
        try:
            return TemporarySnapshot(snapshot_id, self._files, self._closing.enter_context(tempfile.TemporaryFile()))
        except OSError as exc:
            raise _no_room(exc) from None


def _starts_late(files: HeldFiles, start_offset: int, known_offset: int) -> str:
    return (
        f"{files.name}: the log starts at offset {start_offset}, and no snapshot has the records from offset "
        f"{known_offset} on: copy the .checkpoint files too, or read the records with yakt log"
    )


def _check_snapshots(
    files: HeldFiles, count_bytes: Callable[[int], None], *, with_past: bool
) -> tuple[dict[OffsetAndEpoch, OpenFile], dict[str, int]]:
    """The intact snapshots, and what is wrong with each of the others, with its offset. The newest are first."""
    intact: dict[OffsetAndEpoch, OpenFile] = {}
    damaged: dict[str, int] = {}
    for snapshot_id, file in reversed(files.snapshots):
        # The snapshot at offset 0 is what `kafka-storage format` has written, and no state of the log.
        if snapshot_id.offset > 0 and (with_past or not intact):
            try:
                for batch in checked_batches(file, snapshot_id):
                    count_bytes(batch.size)
                intact[snapshot_id] = file
            except StorageError as exc:
                damaged[str(exc)] = snapshot_id.offset
    return intact, damaged


@attrs.define(eq=False)
class TemporarySnapshot:
    """Like `SnapshotWriter`, but writes to an unnamed temporary file. The finished snapshot is put into `files`."""

    id: OffsetAndEpoch
    _files: dict[OffsetAndEpoch, OpenFile]
    _file: IO[bytes]

    def write(self, data: bytes) -> None:
        """Append bytes to the file. Raises StorageError."""
        try:
            self._file.write(data)
            self._file.flush()
        except OSError as exc:
            raise _no_room(exc) from None

    def sync(self) -> None:
        """Do nothing: a temporary snapshot need not survive the process."""

    def finish(self) -> SnapshotFile:
        """Make the snapshot available for reading."""
        file = OpenFile(f"the snapshot at offset {self.id.offset}", self._file.tell(), self._file.fileno())
        self._files[self.id] = file
        return _described(self.id, file)

    def abort(self) -> None:
        """Delete the file."""
        with suppress(OSError):
            self._file.close()


def _no_room(exc: OSError) -> StorageError:
    return StorageError(f"a snapshot needs a temporary file: {exc.strerror}: set TMPDIR to a directory with free space")


def _described(snapshot_id: OffsetAndEpoch, file: OpenFile) -> SnapshotFile:
    header, *control = next(checked_batches(file, snapshot_id)).control
    assert isinstance(header, SnapshotHeader)
    return SnapshotFile(snapshot_id, file.size, header.last_contained_log_timestamp, tuple(control))
