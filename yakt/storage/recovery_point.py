"""The recovery point: how far the log is durable, and which change of the log is in progress.

The file has two slots, which are written in turns. So it can be updated once a second without a sync: after a power
failure, one of the slots is valid. Truncations and restarts of the log are announced here, durably, before they start,
and completed by the next start if the node crashes.
"""

from yakt.errors import DamagedDirectoryError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk, File
from yakt.storage.format import RecoveryPoint


class RecoveryPointFile:
    """The open file, its bytes, and the slot in force."""

    def __init__(self, file: File, contents: bytes, point: RecoveryPoint) -> None:
        self.file = file
        self.contents = contents
        self.point = point
        self.synced = Offset(0)
        """The offset in the last slot that this process has synced. A power failure leaves at least this one."""

    @classmethod
    def open(cls, disk: FailStopDisk) -> "RecoveryPointFile | None":
        """Open the file; None if there is none, as in a directory of Kafka's. Raises StorageError if it is damaged."""
        if fmt.RECOVERY_POINT not in disk.list(""):
            return None
        file = disk.open(fmt.RECOVERY_POINT)
        contents = file.read(0, 2 * fmt.SLOT_SIZE)
        point = fmt.parse_recovery_point(contents)
        if point is None:
            # No crash causes this: the file was complete when it got its name, and a write changes only one slot.
            raise DamagedDirectoryError(f"{file.path}: both slots are corrupt")
        return cls(file, contents, point)

    @classmethod
    def create(cls, disk: FailStopDisk, flushed: Offset) -> "RecoveryPointFile":
        """Create the file, durably."""
        point = RecoveryPoint(0, flushed)
        temporary = fmt.RECOVERY_POINT + fmt.TEMPORARY
        file = disk.open(temporary, create=True)
        contents = fmt.format_recovery_point(point) + b" " * (fmt.SLOT_SIZE - 1) + b"\n"
        file.append((contents,))
        file.sync()
        disk.rename(temporary, fmt.RECOVERY_POINT)
        disk.sync_directory("")
        file.name = fmt.RECOVERY_POINT
        return cls(file, contents, point)

    @property
    def path(self) -> str:
        """The full path, for messages."""
        return self.file.path

    @property
    def flushed(self) -> Offset:
        """The offset below which all records were durable, except those that an unfinished change removes."""
        return self.point.flushed

    @property
    def is_unused(self) -> bool:
        """Whether the file is still as the first start has created it, which shows that no start was completed."""
        return self.point == RecoveryPoint(0, Offset(0))

    def save(self, flushed: Offset, *, durable: bool) -> None:
        """Record how far the log is durable, and that no change is in progress. Without `durable`, there is no sync."""
        if durable or flushed != self.point.flushed:
            self._write(RecoveryPoint(self.point.sequence + 1, flushed), durable=durable)

    def intend_truncate(self, end_offset: Offset) -> None:
        """Announce that all records from `end_offset` on will be removed."""
        flushed = min(self.point.flushed, end_offset)
        self._write(RecoveryPoint(self.point.sequence + 1, flushed, truncate=end_offset), durable=True)

    def intend_restart(self, snapshot_id: OffsetAndEpoch) -> None:
        """Announce that the log will restart at the end of this snapshot."""
        self._write(RecoveryPoint(self.point.sequence + 1, snapshot_id.offset, restart=snapshot_id), durable=True)

    def close(self) -> None:
        """Close the file."""
        self.file.close()

    def _write(self, point: RecoveryPoint, *, durable: bool) -> None:
        slot, at = fmt.format_recovery_point(point), point.position
        self.file.write(at, (slot,))
        self.contents = self.contents[:at] + slot + self.contents[at + len(slot) :]
        if durable:
            self.file.sync()
            self.synced = point.flushed
        self.point = point
