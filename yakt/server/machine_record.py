"""Records outside the data directory that this machine's node has had a log, and of which cluster.

If the data disk is not mounted at a later start, the record keeps the node from taking the empty directory for a new
cluster (`yakt.raft.bootstrap`). The systemd unit provides the place, in the variable YAKT_MACHINE_DIR. Without that
variable, nothing is recorded. `yakt/storage/FORMAT.md` describes the file.
"""

import os
from pathlib import Path

import attrs
import trio

from yakt.config.settings import Config
from yakt.logger import logger
from yakt.node.quorum.bootstrap_reasons import own_log_missing
from yakt.node.replica.driver import Driver
from yakt.raft.events import MachineRecordDeleted
from yakt.storage.files import sync_file, sync_path

VARIABLE = "YAKT_MACHINE_DIR"
CHECK_WITHOUT_LOG_S = 0.2
CHECK_WITH_LOG_S = 60.0
CLUSTERS_MAX = 100
"""How many ids the file keeps. A test with another cluster id must not erase the record of the real cluster."""
SIZE_MAX = 64 * 1024


@attrs.frozen
class MachineRecord:
    """The record of one node. Its methods block on the disk."""

    path: Path
    cluster_id: str

    def had_log(self) -> bool:
        """Whether the node has had a log of this cluster. A file that exists but says nothing counts as a yes."""
        cluster_ids = self._read()
        return self.cluster_id in cluster_ids if cluster_ids else self._may_exist()

    def _may_exist(self) -> bool:
        try:
            self.path.lstat()
        except (FileNotFoundError, NotADirectoryError):
            return False
        except PermissionError:
            return False  # This node cannot have written there, and such a place must not prevent the first start.
        except OSError:
            return True  # The disk has not answered the question.
        return True

    def write(self) -> None:
        """Add this cluster durably, unless the file has it already. Raises OSError."""
        earlier = self._read()
        if self.cluster_id in earlier:
            return
        kept = [*earlier, self.cluster_id][-CLUSTERS_MAX:]

        temporary = self.path.with_suffix(".tmp")
        with temporary.open("w", encoding="ascii") as file:
            file.writelines(f"{cluster_id}\n" for cluster_id in kept)
            file.flush()
            sync_file(file.fileno())
        temporary.replace(self.path)
        sync_path(self.path.parent)

    def _read(self) -> list[str]:
        """Return the recorded cluster ids; none if the file is missing, unreadable or damaged."""
        try:
            with self.path.open(encoding="ascii") as file:
                lines = file.read(SIZE_MAX).splitlines()
        except (OSError, UnicodeError):
            return []
        return [line for line in lines if line] if all(map(str.isprintable, lines)) else []


def machine_record(config: Config) -> MachineRecord | None:
    """Return the record of this node; None if the environment names no place for it."""
    directory = os.environ.get(VARIABLE)
    if not directory:
        return None
    return MachineRecord(Path(directory).absolute() / f"node-{config.node.id}.cluster-id", config.cluster.id)


async def keep_record(record: MachineRecord, driver: Driver) -> None:
    """Write the record once the node has a log, and again whenever it is gone, until cancelled."""
    if driver.core.quorum.bootstrap.is_log_missing:
        reason = own_log_missing(str(record.path))
        logger.warning(reason.text, code=reason.code.value)
    await _wait_for_log(record, driver)

    has_warned = False
    while True:
        try:
            await trio.to_thread.run_sync(record.write, abandon_on_cancel=True)
        except OSError as exc:
            if not has_warned:
                logger.warning(
                    "the cluster id cannot be recorded on this machine, so a disk that is not mounted would look like "
                    f"a new cluster: make the directory in {VARIABLE} writable for this node",
                    path=str(record.path),
                    reason=exc.strerror,
                )
            has_warned = True
        else:
            has_warned = False
        await trio.sleep(CHECK_WITH_LOG_S)


async def _wait_for_log(record: MachineRecord, driver: Driver) -> None:
    """Return when the node has a committed record on its disk. Meanwhile, tell the core if the file is deleted.

    Any other record can still vanish in a power failure on the first day, after which the node must bootstrap again.
    """
    quorum = driver.core.quorum
    while not (quorum.high_watermark and quorum.log.flushed_end):
        await trio.sleep(CHECK_WITHOUT_LOG_S)
        if not quorum.bootstrap.is_log_missing:
            continue
        if not await trio.to_thread.run_sync(record.had_log, abandon_on_cancel=True):
            logger.warning("the record of the earlier log was deleted: this node may bootstrap an empty cluster now")
            driver.take(MachineRecordDeleted())
            driver.end_turn()
