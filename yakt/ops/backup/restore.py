"""Creates the data directory of one node of a restored cluster.

`meta.properties` is written last. A node does not start without it in a directory that has a log, so a restore that was
interrupted cannot be mistaken for a new node or for a restored one.
"""

import contextlib
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

from yakt.batch import KRaftVersion, Voter, Voters
from yakt.config.settings import Config
from yakt.errors import RefusedError, StorageError
from yakt.ids import NodeId, Uuid
from yakt.image import snapshot
from yakt.image.image import MetadataImage
from yakt.ops.backup.restored_state import RestoredState
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk, FileSystem
from yakt.storage.files import OsFiles
from yakt.storage.format import MetaProperties, QuorumState
from yakt.storage.kafka_lock import refuse_if_kafka_runs
from yakt.storage.lock import DirectoryInUseError
from yakt.storage.snapshots import SnapshotFiles
from yakt.storage.store import open_store
from yakt.wire.snapshot import SnapshotEncoder


def check_empty(directory: Path) -> None:
    """Raise RefusedError if there is anything in the directory. It need not exist."""
    refuse_if_kafka_runs(directory)  # The advice to move the directory away would be wrong then.
    try:
        found = sorted({path.name for path in directory.iterdir()} - fmt.NO_DATA)
    except FileNotFoundError:
        return
    except OSError as exc:
        raise StorageError(f"{directory}: {exc.strerror}") from exc
    if found:
        raise RefusedError(
            "DIRECTORY_NOT_EMPTY",
            f"{directory} is not empty: it has {found[0]}. Nothing was changed. A backup is restored into an empty "
            "directory: move this one away",
        )


def restore(
    image: MetadataImage,
    state: RestoredState,
    config: Config,
    random_uuid: Callable[[], Uuid],
    only_voter: Voter | None = None,
) -> None:
    """Create the data directory of the node that `config` describes. The directory must be empty.

    The snapshot names `only_voter`, or else no voters: they are then those of the configuration. Raises RefusedError
    and StorageError; then the directory is empty again.
    """
    directory = config.node.data
    check_empty(directory)
    voters = {voter.id: str(voter.address) for voter in config.cluster.voters}
    files = OsFiles(directory)
    try:
        write_directory(files, image, state, config.cluster.id, config.node.id, tuple(voters), only_voter)
    except DirectoryInUseError:
        raise
    except BaseException:
        files.check_not_replaced()
        for name in (fmt.META_PROPERTIES, fmt.LINEAGE):
            with contextlib.suppress(OSError):
                (directory / name).unlink(missing_ok=True)
                (directory / f"{name}{fmt.TEMPORARY}").unlink(missing_ok=True)
        shutil.rmtree(directory / fmt.LOG_DIRECTORY, ignore_errors=True)
        raise
    files.check_not_replaced()
    # The first start would do this too. Doing it now reports any problem while the operator is still here.
    open_store(directory, config.cluster.id, config.node.id, random_uuid, voters=voters).close()


def write_directory(
    files: FileSystem,
    image: MetadataImage,
    state: RestoredState,
    cluster_id: str,
    node_id: NodeId,
    voters: tuple[NodeId, ...],
    only_voter: Voter | None = None,
) -> None:
    """Write the files that a node needs to start with this metadata. Raises StorageError."""
    disk = FailStopDisk(files)
    disk.make_directory("")
    holder = disk.lock(fmt.LOCK)
    if holder is not None:
        raise DirectoryInUseError(f"{disk.path(fmt.LOCK)}: {holder} is using this data directory: stop it")
    try:
        disk.make_directory(fmt.LOG_DIRECTORY)
        election = QuorumState(state.epoch, None, None, None, data_version=0, voters=voters)
        disk.replace(fmt.QUORUM_STATE, fmt.format_quorum_state(election))
        disk.replace(fmt.LINEAGE, fmt.format_lineage(state.lineage_id))
        quorum = () if only_voter is None else (KRaftVersion(1), Voters((only_voter,)))
        _write_snapshot(disk, image, state, *quorum)
        # Without a directory id, the first start chooses one.
        properties = MetaProperties(cluster_id, node_id, None if only_voter is None else only_voter.directory_id)
        disk.replace(fmt.META_PROPERTIES, fmt.format_meta_properties(properties))
    finally:
        disk.unlock()


def _write_snapshot(
    disk: FailStopDisk, image: MetadataImage, state: RestoredState, *quorum: KRaftVersion | Voters
) -> None:
    writer = SnapshotFiles(disk).begin(state.snapshot_id)
    for part in snapshot_parts(image, state, *quorum):
        writer.write(part)
    writer.finish()


def snapshot_parts(image: MetadataImage, state: RestoredState, *quorum: KRaftVersion | Voters) -> Iterator[bytes]:
    """The batches of the snapshot that a new lineage starts with."""
    encoder = SnapshotEncoder(state.snapshot_id.epoch, image.timestamp_ms)
    yield encoder.header(*quorum)
    yield from map(encoder.data, snapshot.values_of(image))
    yield encoder.footer()
