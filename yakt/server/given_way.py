"""Remembers that this node has given way to another lineage (`yakt.raft.trust.rules.gives_way`).

Otherwise it would lead again if it were the first to boot after a power cut, and the side that had served would stop.
The file has the form of `yakt.history`, and counts only for the lineage that it names. The operator may delete it.
"""

from pathlib import Path

import attrs

from yakt.errors import StorageError
from yakt.logger import logger
from yakt.raft.core import RaftCore
from yakt.raft.trust.rules import Finding, OwnStanding
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk
from yakt.storage.files import OsFiles

FILE = "yakt.given-way"


@attrs.define(eq=False)
class GivenWay:
    """The file in the data directory of the node with this core."""

    directory: Path
    core: RaftCore
    _is_stored: bool = attrs.field(default=False, init=False)

    def recall(self) -> None:
        """Tell a core that has not started yet. Raises StorageError."""
        path, history_id = self.directory / FILE, self.core.standing.history_id
        try:
            self._is_stored = history_id is not None and path.read_bytes() == fmt.format_history(history_id)
        except FileNotFoundError:
            return
        except OSError as exc:
            raise StorageError(f"{path}: {exc.strerror}") from exc
        if self._is_stored:
            self.core.quorum.trust.note(Finding.RIVAL_RESTORE)

    def store_if_new(self) -> None:
        """Write the file, durably, if the core has just given way."""
        trust = self.core.quorum.trust
        if trust.own is OwnStanding.SECOND_RESTORE and not self._is_stored:
            self._is_stored = True
            try:
                FailStopDisk(OsFiles(self.directory)).replace(FILE, fmt.format_history(trust.history_id))
            except StorageError as exc:
                logger.warning("after a restart, this node will not remember that it has given way", reason=str(exc))
