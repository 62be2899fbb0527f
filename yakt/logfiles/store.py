"""The reading half of a node's store, on files that belong to somebody else.

The state that is served is the latest one that the files prove: the newest intact snapshot, and the stretch of the log
that follows it. The past reaches back to the start of that stretch, or to the oldest snapshot in it. Older snapshots
can still be read, each at its own offset. A snapshot that a client asks for is written to a temporary file.
"""

import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from typing import IO

import attrs

from yakt.batch import RecordBatch, SnapshotHeader
from yakt.errors import StorageError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.logfiles.files import OpenFile, UnreadableError
from yakt.logfiles.findings import Finding
from yakt.logfiles.held_files import HeldFiles
from yakt.logfiles.stretches import Break, Stretch, find_stretches
from yakt.storage.snapshots import SnapshotFile, checked_batches

BREAKS_MAX = 3
"""How many damaged places get a warning of their own."""


class HeldStore:
    """The log has the offsets `[start_offset, end_offset)`. `findings` say what is damaged or missing.

    `count_bytes` is told of each piece that is checked. Raises UnreadableError if no state can be made of the files.
    """

    def __init__(self, files: HeldFiles, closing: ExitStack, count_bytes: Callable[[int], None]) -> None:
        self._closing = closing
        self.findings = [Finding(text, "unsure") for text in files.warnings]
        stretches, breaks = find_stretches(files.segments, count_bytes)
        log_end_offset = stretches[-1].end_offset if stretches else 0
        if files.ends_with_segment and breaks:
            log_end_offset = breaks[0].offset
        self._files: dict[OffsetAndEpoch, OpenFile] = {}
        damaged: dict[str, int] = {}
        for snapshot_id, file in files.snapshots:
            # The snapshot at offset 0 is what `kafka-storage format` has written, and no state of the log.
            if snapshot_id.offset > 0 and not (files.ends_with_segment and snapshot_id.offset > log_end_offset):
                try:
                    for batch in checked_batches(file, snapshot_id):
                        count_bytes(batch.size)
                    self._files[snapshot_id] = file
                except StorageError as exc:
                    damaged[str(exc)] = snapshot_id.offset
        self._log = self._choose(files, stretches, [*damaged, *(one.reason for one in breaks if not one.is_torn_end)])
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
        """The last one in the log."""
        self.findings += [
            Finding(f"{reason}, and is left out", "incomplete" if offset > self.end_offset else "none")
            for reason, offset in damaged.items()
        ][-BREAKS_MAX:]
        self.findings += [self._describe(one) for one in breaks if not one.is_torn_end][-BREAKS_MAX:]

    def _choose(self, files: HeldFiles, stretches: list[Stretch], faults: list[str]) -> Stretch:
        """The stretch that leads to the latest state; an empty one if a snapshot alone is that state."""
        if self._files:
            newest = max(self._files, key=lambda one: one.offset)
            following = (stretch for stretch in stretches if stretch.follows(newest))
            chosen = next(following, None) or Stretch(newest.offset, newest.offset)
            if stretches and not faults and stretches[-1].end_offset > chosen.end_offset:
                self.findings.append(
                    Finding(
                        f"the log does not fit the snapshot at offset {newest.offset}, so only that is shown: if they "
                        "are copies, take both from one directory at one time",
                        "incomplete",
                    )
                )
            return chosen
        if stretches and stretches[0].start_offset == 0:
            return stretches[0]
        if faults:
            raise UnreadableError(
                f"{faults[0]}, so no metadata can be read: open another backup, or the data directory of another "
                "controller or broker"
            )
        if stretches:
            raise UnreadableError(
                f"{files.segments[0].path}: the log starts at offset {stretches[0].start_offset}, and no snapshot has "
                "what came before: copy the .checkpoint files too, or read the records with yakt log"
            )
        return Stretch(Offset(0), Offset(0))

    def _describe(self, found: Break) -> Finding:
        if found.offset >= self.end_offset:
            shown = f"only what lies before offset {self.end_offset} is shown: open another copy to see the rest"
        else:
            shown = (
                f"the past begins with the snapshot at offset {self.start_offset}: open a .log file instead of the "
                "directory to see what lies before"
            )
        return Finding(f"{found.reason}; {shown}", "incomplete" if found.offset >= self.end_offset else "none")

    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> list[RecordBatch]:
        """See `Store.read`."""
        return self._log.read(start_offset, end_offset, max_bytes)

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


@attrs.define(eq=False)
class TemporarySnapshot:
    """As `SnapshotWriter`, with a file that has no name. The finished one is put into `files`."""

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
        """It need not outlive the process."""

    def finish(self) -> SnapshotFile:
        """Let it be read."""
        file = OpenFile(f"the snapshot at offset {self.id.offset}", self._file.tell(), self._file.fileno())
        self._files[self.id] = file
        return _described(self.id, file)

    def abort(self) -> None:
        """Delete the file."""
        with suppress(OSError):
            self._file.close()


def _no_room(exc: OSError) -> StorageError:
    return StorageError(f"a snapshot needs a temporary file: {exc.strerror}: set TMPDIR to a directory with room")


def _described(snapshot_id: OffsetAndEpoch, file: OpenFile) -> SnapshotFile:
    header, *control = next(checked_batches(file, snapshot_id)).control
    assert isinstance(header, SnapshotHeader)
    return SnapshotFile(snapshot_id, file.size, header.last_contained_log_timestamp, tuple(control))
