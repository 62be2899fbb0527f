"""The files of an open store, as the scrubber sees them: what each must contain, and the steps that repair them."""

import os
from collections.abc import Sequence
from contextlib import suppress
from itertools import pairwise

from yakt.ids import Offset, OffsetAndEpoch
from yakt.storage import format as fmt
from yakt.storage.damage import name_error
from yakt.storage.disk import FailStopDisk, File
from yakt.storage.high_watermark import HighWatermarkFile
from yakt.storage.recovery_point import RecoveryPointFile
from yakt.storage.room import FREE_BYTES_MIN
from yakt.storage.scrub.check import Batches, ExpectedFile
from yakt.storage.scrub.plan import DirectoryState
from yakt.storage.segments import SegmentedLog
from yakt.storage.snapshots import SnapshotFiles


class StoreFiles:
    """The files that the next start would read. Only the `why_…` methods may be called from another thread."""

    def __init__(
        self, disk: FailStopDisk, log: SegmentedLog, snapshots: SnapshotFiles, high_watermark: HighWatermarkFile
    ) -> None:
        self.system = disk.files
        self._disk, self._log, self._snapshots = disk, log, snapshots
        self._overwritten: dict[str, HighWatermarkFile | RecoveryPointFile] = {
            fmt.HIGH_WATERMARK: high_watermark,
            fmt.RECOVERY_POINT: log.point,
        }
        """The small files that are kept open and overwritten in place. The others are replaced as a whole."""

    @property
    def active_segment(self) -> str:
        """The name of the segment that is being written."""
        return self._log.segments[-1].name

    def names(self) -> list[str]:
        """The small files, and then the snapshots and segments, newest first, because a start needs those most."""
        segments = self._log.segments
        by_end = [(later.base_offset, segment.name) for segment, later in pairwise(segments)]
        by_end += [(snapshot_id.offset, fmt.snapshot_name(snapshot_id)) for snapshot_id in self._snapshots.ids]
        older = [name for _, name in sorted(by_end, reverse=True)]
        return [*self._disk.small_files, *self._overwritten, self.active_segment, *older]

    def expected(self, name: str) -> ExpectedFile | None:
        """What a file must contain now; None if the store does not have it."""
        version, last = self._disk.damage.version, name.rpartition("/")[2]
        if (data := self._disk.small_files.get(name)) is not None:
            return ExpectedFile(name, len(data), data, version(name))
        if (kept := self._overwritten.get(name)) is not None:
            return ExpectedFile(name, len(kept.contents), kept.contents, version(name), self._identity(kept.file))
        if (snapshot_id := fmt.parse_snapshot_name(last)) is not None and snapshot_id in self._snapshots:
            batches = Batches(Offset(0), (OffsetAndEpoch(snapshot_id.epoch, Offset(0)),), is_snapshot=True)
            return ExpectedFile(name, self._snapshots.size_of(snapshot_id), batches, version(name))
        base_offset = fmt.parse_segment_name(last)
        if base_offset is None or (segment := self._log.segment_at(base_offset)) is None:
            return None
        identity = self._identity(segment.file) if segment is self._log.segments[-1] else None
        return ExpectedFile(name, segment.size, Batches(base_offset, self._log.stored_epochs), version(name), identity)

    def _identity(self, file: File | None) -> object:
        with suppress(OSError):
            return None if file is None else self.system.identity(file.handle)
        return None

    def state(self, applied: OffsetAndEpoch | None) -> DirectoryState:
        """The input of `next_step`."""
        damaged, ids = self._disk.damage.unrepaired, self._snapshots.ids
        return DirectoryState(
            start_offset=self._log.start_offset,
            applied=applied,
            intact_snapshots=[one for one in ids if fmt.snapshot_name(one) not in damaged],
            damaged_snapshots=[one for one in ids if fmt.snapshot_name(one) in damaged],
            damaged_segment_ends=[
                later.base_offset for segment, later in pairwise(self._log.segments) if segment.name in damaged
            ],
            is_active_segment_damaged=self.active_segment in damaged,
            damaged_small_files=[name for name in (*self._disk.small_files, *self._overwritten) if name in damaged],
        )

    def why_no_room(self, size: int) -> str | None:
        """Return why `size` more bytes would not fit on the disk, or None."""
        try:
            space = self.system.space()
        except OSError as exc:
            return f"the free space is unknown: {name_error(exc)}"
        needed = size + FREE_BYTES_MIN
        if space.total_bytes and space.free_bytes < needed:
            return f"the repair needs {needed} bytes, and {space.free_bytes} are free: free some space"
        return None

    def why_not_writable(self) -> str | None:
        """Return why no small file could be written now, or None. A missing log directory is created again.

        A failed write ends the node, and with it the only intact copy. So this method tries first, without
        `FailStopDisk`.
        """
        if obstacle := self.why_no_room(0):
            return obstacle
        try:
            self.system.make_directory(fmt.LOG_DIRECTORY)
            for name in (fmt.LOCK + fmt.TEMPORARY, f"{fmt.LOG_DIRECTORY}/repair{fmt.TEMPORARY}"):
                self.system.close(self.system.open(name, True))
                with suppress(FileNotFoundError):  # Another thread may be trying the same.
                    self.system.unlink(name)
        except OSError as exc:
            return f"no file can be created in the data directory ({os.strerror(exc.errno or 0)}): make it writable"
        return None

    def why_not_removable(self, names: Sequence[str]) -> str | None:
        """Return why a repair could not delete or replace these files, or None.

        A file system that cannot read a file's inode cannot remove the file either, and that failure ends the node.
        """
        for name in names:
            try:
                with suppress(FileNotFoundError):
                    self.system.status(name)
            except OSError as exc:
                return f"{self.system.path(name)} cannot be removed: {name_error(exc)}; the file system needs a check"
        return None

    def roll(self) -> None:
        """Carry out `Roll`."""
        self._log.leave_active_segment()

    def rewrite(self, name: str) -> None:
        """Carry out `Rewrite`. The new file has other blocks than the old one, which may be unreadable."""
        kept = self._overwritten.get(name)
        self._disk.replace(name, self._disk.small_files[name] if kept is None else kept.contents)
        if kept is not None:
            old, kept.file = kept.file, self._disk.open(name)
            self._log.close_after_flush(old)

    def trim(self, snapshot_id: OffsetAndEpoch, now_ms: int) -> None:
        """Carry out `Trim`, after the snapshot was checked."""
        self._log.trim(snapshot_id.offset)
        self._snapshots.retire([older for older in self._snapshots.ids if older < snapshot_id], now_ms)

    def thin(self, damaged: OffsetAndEpoch) -> None:
        """Carry out `Thin`, after the later snapshot was checked."""
        self._snapshots.discard(damaged)
