"""The file that says where the metadata logs of brokers of another lineage end (`yakt.raft.broker_lineage`)."""

from collections.abc import Mapping

from yakt.ids import OffsetAndEpoch, ReplicaKey
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk


class ForeignLogsFile:
    """Any Fetch can cause a write of this file, so its errors must not stop the node.

    Each call therefore has a FailStopDisk of its own.
    """

    def __init__(self, disk: FailStopDisk) -> None:
        self._disk = disk

    def load(self) -> dict[ReplicaKey, OffsetAndEpoch]:
        """The end of each log. Raises StorageError or CodecError."""
        data = FailStopDisk(self._disk.files).load(fmt.FOREIGN_LOGS)
        return {} if data is None else fmt.parse_foreign_logs(data)

    def save(self, ends: Mapping[ReplicaKey, OffsetAndEpoch]) -> None:
        """Replace the file, durably. May be called from another thread. Raises StorageError."""
        self._disk.check()
        FailStopDisk(self._disk.files).replace(fmt.FOREIGN_LOGS, fmt.format_foreign_logs(ends))
