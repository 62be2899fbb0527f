"""The first steps of opening a data directory: check which node it belongs to, and remove leftover files."""

from collections.abc import Callable
from typing import TypeVar

from yakt.errors import CodecError, DamagedDirectoryError, StorageError
from yakt.ids import NodeId, Uuid, format_uuid
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk
from yakt.storage.format import MetaProperties

_T = TypeVar("_T")


def open_directory(disk: FailStopDisk, cluster_id: str, node_id: NodeId, random_uuid: Callable[[], Uuid]) -> Uuid:
    """Check that the directory belongs to this node, or create its files. Returns the directory id.

    `meta.properties` is written last, so if it exists, the others do, too.
    """
    path = disk.path(fmt.META_PROPERTIES)
    properties = parsed(disk, fmt.META_PROPERTIES, fmt.parse_meta_properties)
    another = "configure another directory for this node (node.data)"
    if properties is not None:
        if properties.cluster_id != cluster_id:
            raise StorageError(
                f"{path}: this directory belongs to cluster {properties.cluster_id}, but cluster.id is {cluster_id}: "
                f"{another}, or correct cluster.id"
            )
        if properties.node_id < 0 <= node_id:
            raise StorageError(f"{path}: this is the directory of yakt follow, which no node can use: {another}")
        if properties.node_id != node_id:
            raise StorageError(
                f"{path}: this directory belongs to node {properties.node_id}, but node.id is {node_id}: "
                f"{another}, or correct node.id"
            )
    elif fmt.QUORUM_STATE.rpartition("/")[2] in disk.list(fmt.LOG_DIRECTORY) or has_records(disk):
        raise DamagedDirectoryError(f"{path}: the file is missing, but there is a log")
    disk.make_directory(fmt.LOG_DIRECTORY)
    if disk.load(fmt.PARTITION_METADATA) is None:
        disk.replace(fmt.PARTITION_METADATA, fmt.format_partition_metadata())
    if properties is not None and properties.directory_id is not None:
        if _is_reserved(properties.directory_id):
            raise StorageError(f"{path}: Kafka reserves the directory.id {format_uuid(properties.directory_id)}")
        return properties.directory_id
    directory_id = random_uuid()
    while _is_reserved(directory_id) or format_uuid(directory_id).startswith("-"):
        directory_id = random_uuid()
    disk.replace(fmt.META_PROPERTIES, fmt.format_meta_properties(MetaProperties(cluster_id, node_id, directory_id)))
    return directory_id


def _is_reserved(uuid: Uuid) -> bool:
    return uuid[:8] == bytes(8) and int.from_bytes(uuid[8:], "big", signed=True) < 100


def tidy(disk: FailStopDisk) -> list[str]:
    """Remove temporary files and Kafka's mark of a clean shutdown, and restrict the other files to their owner.

    The data directory may have other files, such as `lost+found` in the root of a volume. They are left alone, and the
    directory keeps its mode then: it could be /tmp.
    """
    modes = {fmt.LOG_DIRECTORY: 0o700}
    names = disk.list("")
    if all(
        name in (fmt.LOG_DIRECTORY, fmt.REPLACED_DIRECTORY, fmt.KAFKA_LOCK) or fmt.is_own_file(name) for name in names
    ):
        modes[""] = 0o700
    for name in names:
        if fmt.is_own_file(name):
            if name.endswith(fmt.TEMPORARY):
                disk.unlink(name)
            elif name != fmt.CHECKED:  # Each start replaces that file, and no fault of it may end the start.
                modes[name] = 0o600
        elif name == fmt.CLEAN_SHUTDOWN:
            disk.unlink(name)
    for name in disk.list(fmt.LOG_DIRECTORY):
        path = f"{fmt.LOG_DIRECTORY}/{name}"
        if name.endswith(fmt.TEMPORARY):
            disk.unlink(path)
        elif not name.endswith((".checkpoint", *fmt.INDEXES)):
            modes[path] = 0o600
    notes = []
    open_to_others = [message for path, mode in modes.items() if (message := disk.restrict(path, mode))]
    if open_to_others:
        more = f" (and {len(open_to_others) - 1} more files)" if len(open_to_others) > 1 else ""
        notes.append(f"{open_to_others[0]}{more}: other users may be able to read the data")
    return notes


def kafka_indexes(disk: FailStopDisk) -> list[str]:
    """Kafka's index files. Each start removes them, so they show that Kafka has had the log since the last one."""
    return [f"{fmt.LOG_DIRECTORY}/{name}" for name in disk.list(fmt.LOG_DIRECTORY) if name.endswith(fmt.INDEXES)]


def has_records(disk: FailStopDisk) -> bool:
    """Whether a segment of the log has any bytes."""
    for name in disk.list(fmt.LOG_DIRECTORY):
        if fmt.parse_segment_name(name) is not None:
            file = disk.open(f"{fmt.LOG_DIRECTORY}/{name}")
            file.close()
            if file.size > 0:
                return True
    return False


def parsed(disk: FailStopDisk, name: str, parse: Callable[[bytes], _T]) -> _T | None:
    """The contents of a small file; None if it is missing. Raises DamagedDirectoryError."""
    data = disk.load(name)
    if data is None:
        return None
    try:
        return parse(data)
    except CodecError as exc:
        raise DamagedDirectoryError(f"{disk.path(name)}: {exc}") from None
