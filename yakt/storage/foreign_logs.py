"""The file that says where the metadata logs of brokers of another lineage end (`yakt.raft.broker_lineage`)."""

from collections.abc import Callable

from yakt.ids import Offset
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk


class ForeignLogsFile:
    """Any Fetch can cause a write of this file, so its errors must not stop the node.

    `load` and `save` therefore each have a FailStopDisk of their own.
    """

    def __init__(self, disk: FailStopDisk) -> None:
        self.depends_on: Callable[[Offset], bool] = lambda _: False
        """Whether a truncation at this offset voids the entries, including those that are not stored yet."""
        self.on_discarded: Callable[[], None] = lambda: None
        self._disk = disk

    def load(self) -> fmt.StoredForeignLogs:
        """The end of each log. Raises StorageError or CodecError."""
        data = FailStopDisk(self._disk.files).load(fmt.FOREIGN_LOGS)
        return {} if data is None else fmt.parse_foreign_logs(data)

    def save(self, logs: fmt.StoredForeignLogs) -> None:
        """Replace the file, durably. May be called from another thread. Raises StorageError."""
        self._disk.check()
        FailStopDisk(self._disk.files).replace(fmt.FOREIGN_LOGS, fmt.format_foreign_logs(logs))

    def discard(self) -> None:
        """Delete the file, durably, before this node gives up the log to which those logs were foreign."""
        if fmt.FOREIGN_LOGS in self._disk.list(""):
            self._disk.unlink(fmt.FOREIGN_LOGS)
            self._disk.sync_directory("")
        self.on_discarded()
