"""A follower's data directory: which cluster it belongs to, and the logs that were set aside at gaps.

This is the directory of a node with the id -1, which neither Kafka nor `yakt serve` starts with. `before-OFFSET` in it
has the log and the snapshots that ended at OFFSET when a gap or a contradiction made the follower start over.
Those subdirectories count towards the retention limits. When a limit is reached, they are deleted first, each whole.
"""

import filecmp
import itertools
import os
import re
import shutil
from pathlib import Path

from yakt.errors import CodecError, StorageError
from yakt.logger import logger
from yakt.node.log_view import READER_ID
from yakt.storage import format as fmt
from yakt.storage.files import sync_file, sync_path

_KEPT = re.compile(r"before-[0-9]+(-[0-9]+)?")
_UNFINISHED = "yakt.unfinished"
"""A directory that is being filled or deleted."""


def stored_cluster_id(data: Path) -> str | None:
    """The cluster that was followed into this directory; None if it is new. Raises StorageError if it belongs to a
    broker, a controller or a node.
    """
    advice = "nothing was changed: specify a new directory with --data, or read this one with yakt open"
    try:
        properties = fmt.parse_meta_properties((data / fmt.META_PROPERTIES).read_bytes())
    except FileNotFoundError:
        names = [path.name for path in data.glob("*")]  # `data` may be the directory of a log itself
        if _log_files(data) or any(
            fmt.parse_segment_name(name) is not None or fmt.parse_snapshot_name(name) is not None for name in names
        ):
            raise StorageError(f"{data} has a log that yakt follow has not written; {advice}") from None
        return None
    except CodecError as exc:
        raise StorageError(f"{data / fmt.META_PROPERTIES}: {exc}; {advice}") from None
    if properties.node_id != READER_ID:
        raise StorageError(f"{data} is the directory of node {properties.node_id}; {advice}")
    return properties.cluster_id


def _log_files(data: Path) -> list[Path]:
    """The segments and snapshots, in the order of their offsets."""
    paths = (data / fmt.LOG_DIRECTORY).glob("*")
    return sorted(path for path in paths if path.suffix in (".log", ".checkpoint"))


def keep_history(data: Path, end_offset: int) -> Path:
    """Put the log and the snapshots into `before-OFFSET`, durably, unless they are there. Raises StorageError.

    The files are linked where that is possible, so a crash leaves them in one place or in both.
    """
    try:
        files = [data / fmt.META_PROPERTIES, *_log_files(data)]
        names = [str(path.relative_to(data)) for path in files]
        target = data / f"before-{end_offset}"
        for number in itertools.count(2):
            if not target.exists():
                break
            if filecmp.cmpfiles(data, target, names)[0] == names:
                return target
            target = data / f"before-{end_offset}-{number}"
        unfinished = data / _UNFINISHED
        shutil.rmtree(unfinished, ignore_errors=True)
        unfinished.mkdir(0o700)
        (unfinished / fmt.LOG_DIRECTORY).mkdir(0o700)
        for name in names:
            try:
                os.link(data / name, unfinished / name)
            except OSError:
                shutil.copy2(data / name, unfinished / name)
                with (unfinished / name).open("rb") as copy:
                    sync_file(copy.fileno())
        sync_path(unfinished / fmt.LOG_DIRECTORY)
        sync_path(unfinished)
        unfinished.rename(target)
        sync_path(data)
    except OSError as exc:
        raise StorageError(f"{data}: the log cannot be set aside: {exc.strerror}") from exc
    return target


def forget_log(data: Path) -> None:
    """Delete the log, but keep the directory's cluster id. The store must be closed. Raises OSError."""
    for name in (fmt.HIGH_WATERMARK, fmt.RECOVERY_POINT, fmt.VOTERS, fmt.LINEAGE):
        (data / name).unlink(missing_ok=True)
    sync_path(data)
    _delete(data, data / fmt.LOG_DIRECTORY)


def _delete(data: Path, directory: Path) -> None:
    shutil.rmtree(data / _UNFINISHED, ignore_errors=True)
    directory.rename(data / _UNFINISHED)
    sync_path(data)
    shutil.rmtree(data / _UNFINISHED)


def trim_histories(data: Path, bytes_max: int, oldest_s: float) -> None:
    """Delete the oldest `before-OFFSET` directories while all have more than `bytes_max` bytes, and those that were
    created before the Unix time `oldest_s`. Raises OSError.
    """
    kept = sorted((path.stat().st_mtime, path) for path in data.iterdir() if _KEPT.fullmatch(path.name))
    # A file that the live log has too is counted there.
    sizes = [sum(one.st_size for one in map(os.stat, _log_files(path)) if one.st_nlink == 1) for _, path in kept]
    for index, (made_s, path) in enumerate(kept):
        if made_s < oldest_s or sum(sizes[index:]) > max(0, bytes_max):
            _delete(data, path)
            logger.info("an earlier history is past the retention, and was deleted", path=str(path))
