"""Stores a node's memory of foreign logs, and sends it to the other nodes. `yakt.raft.foreign_logs` has the rules."""

from collections.abc import Awaitable, Callable
from functools import partial

import trio

from yakt.errors import CodecError, StorageError
from yakt.ids import NodeId
from yakt.logger import logger
from yakt.metadata.by_hand import is_kafka_broker
from yakt.net.log_limiter import LogLimiter
from yakt.node.replica.driver import Driver
from yakt.raft.foreign_logs import ForeignLog, ForeignLogs, ForeignLogsReport
from yakt.storage.foreign_logs import ForeignLogsFile

SAVE_PAUSE_S = 1.0
SEND_PAUSE_S = 0.1
SEND_AGAIN_S = 5.0
"""Reports are repeated, because a link may drop one."""


class ForeignLogKeeper:
    """`keep_saving` and `keep_sending` must be running. `in_thread` runs a call that blocks on the disk."""

    def __init__(
        self,
        driver: Driver,
        file: ForeignLogsFile,
        in_thread: Callable[[Callable[[], None]], Awaitable[None]],
        size_max: int,
    ) -> None:
        self.send: Callable[[ForeignLogsReport], None] = lambda _: None
        """Sends a report to every connected node."""
        self.changed_at = driver.environment.now()
        """When the entries were loaded, or have last changed."""
        self._driver = driver
        self._file = file
        self._in_thread = in_thread
        self._applied_end = 0
        self._needs_saving = trio.Event()
        self._needs_sending = trio.Event()
        self._log_limiter = LogLimiter()
        self._logs = ForeignLogs(self.registered_at, self._on_change, size_max)
        self._logs.add(_load(file))
        file.depends_on = self._logs.depends_on
        file.on_discarded = self._logs.on_log_replaced

    def current(self) -> ForeignLogs:
        """The memory, with all reports that count by now."""
        self._logs.merge_reports(self._driver.core.quorum.log.marks)
        return self._logs

    def registered_at(self, broker_id: NodeId) -> int | None:
        """The offset of a broker's own registration. One by BROKER REGISTER says nothing about the broker's log."""
        row = self._driver.loader.image.brokers.get(broker_id)
        if row is None or not is_kafka_broker(row, self._driver.core.quorum.cluster_id):
            return None
        return row.epoch

    def receive(self, sender: NodeId, report: ForeignLogsReport) -> None:
        """Take the report of another node."""
        self._logs.on_report(sender, report)
        self._logs.merge_reports(self._driver.core.quorum.log.marks)

    def note_applied(self) -> None:
        """A batch was replayed. It may have a registration that the next batch already removes."""
        image = self._driver.loader.image
        since = self._applied_end
        self._applied_end = image.end_offset
        if self._logs.is_empty:
            return

        # The entries of leftovers stay for good, and checking a thousand would add a millisecond to every write.
        recent = image.recent_changes
        are_changes_known = recent.recording and since >= recent.start_offset
        if not are_changes_known or any(change.kind == "broker" for change in recent.since(since)):
            self._logs.remove_ended()

    def send_soon(self) -> None:
        """Repeat the report now, because a node has connected or become the leader."""
        self._needs_sending.set()

    def _on_change(self) -> None:
        self.changed_at = self._driver.environment.now()
        self._needs_saving.set()
        self._needs_sending.set()

    async def keep_sending(self) -> None:
        """Report the entries for as long as there are any."""
        while True:
            logs = self.current()
            logs.remove_ended()
            self._needs_sending = trio.Event()
            if entries := logs.entries():
                own_log = self._driver.core.quorum.log
                mark = own_log.marks.get(own_log.last_epoch, 0)
                self.send(ForeignLogsReport(own_log.last_epoch, mark, entries))
                await trio.sleep(SEND_PAUSE_S)

            with trio.move_on_after(SEND_AGAIN_S):
                await self._needs_sending.wait()

    async def keep_saving(self) -> None:
        """Store the entries whenever they have changed."""
        while True:
            await self._needs_saving.wait()
            self._needs_saving = trio.Event()
            stored = {entry.broker: (entry.end, entry.found_at) for entry in self._logs.entries()}
            try:
                await self._in_thread(partial(self._file.save, stored))
            except StorageError as exc:
                event = "cannot store which brokers have another lineage"
                self._log_limiter.log(logger.warning, "", self._driver.environment.now(), event, reason=str(exc))
                self._needs_saving.set()
            await trio.sleep(SAVE_PAUSE_S)


def _load(file: ForeignLogsFile) -> list[ForeignLog]:
    try:
        return [ForeignLog(broker, end, found_at) for broker, (end, found_at) in file.load().items()]
    except (StorageError, CodecError) as exc:
        logger.warning("cannot read which brokers had another lineage, so they are judged anew", reason=str(exc))
        return []
