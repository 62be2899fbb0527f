"""The steps between the refusal of a directory and the first attempt to repair it. They use no network."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

import attrs

from yakt.errors import StorageError
from yakt.ids import NodeId
from yakt.repair import exchange
from yakt.repair.attempt import Repair
from yakt.repair.identity import StoredIdentity, identity_for_repair, is_worth_trying, may_be_damage
from yakt.repair.survey import survey
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk, FileSystem


@attrs.frozen
class RefusedDirectory:
    """A directory that `open_store` has refused, although its identity and its vote can be read."""

    files: FileSystem
    identity: StoredIdentity
    refusal: StorageError

    def complete_interrupted_repair(self) -> bool:
        """Complete the exchange that a crash has interrupted. Returns whether there was one."""
        announced = exchange.announced_exchange(self.files)
        if announced is not None:
            exchange.complete(self.files, announced)
        return announced is not None

    def begin_repair(
        self, configured: Mapping[NodeId, str], segment_bytes: int, on_read: Callable[[], None] = lambda: None
    ) -> Repair:
        """Survey the files. `configured` are the configured voters. Raises the refusal if no repair can help."""
        remains = survey(self.files, self.identity.election.epoch, on_read)
        if not is_worth_trying(remains, self.refusal):
            raise self.refusal
        return Repair(
            files=self.files,
            identity=self.identity,
            remains=remains,
            segment_bytes=segment_bytes,
            is_alone=self.identity.is_alone(remains, configured),
        )


@contextmanager
def lock_for_repair(
    files: FileSystem, refusal: StorageError, cluster_id: str, node_id: NodeId
) -> Iterator[RefusedDirectory]:
    """Hold the lock of a refused directory. Raises the refusal if it has another cause than a damaged log."""
    if not may_be_damage(refusal) or FailStopDisk(files).lock(fmt.LOCK) is not None:
        raise refusal
    try:
        identity = identity_for_repair(files, cluster_id, node_id)
        if identity is None:
            raise refusal
        yield RefusedDirectory(files, identity, refusal)
    finally:
        files.unlock()
