"""Evidence about a log in the other files of its directory. Segments that are lost from the end of a log leave no gap,
so only these files reveal them.
"""

import re
import struct
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import attrs

from yakt.batch import RecordBatch, SnapshotHeader
from yakt.errors import CodecError
from yakt.ids import Uuid
from yakt.logfiles.files import OpenFile, UnreadableError
from yakt.storage import format as fmt
from yakt.storage.scan import Damage, walk

_OF_A_SEGMENT = re.compile(r"(\d{20})\.(index|timeindex|snapshot)")
"""Kafka's two indexes have the offset of their segment. A `.snapshot` has an offset at which the log once ended."""
_WITH_A_SUFFIX = re.compile(r"(\d{20})(\.log|-\d{10}\.checkpoint)\W.*")
"""A segment or a snapshot that was compressed or set aside."""
_OF_THE_SERVER = (".deleted", ".part", fmt.TEMPORARY)
"""The suffixes that a server gives to files that are no longer, or not yet, part of its log."""
_STRAYS_MAX = 500
_INDEX_ENTRY = struct.Struct(">ii")
"""The offset of a record, counted from that of the segment, and its position."""
_INDEX_BYTES_MAX = 16 << 20


@attrs.frozen
class Trace:
    """The file `name` shows that the log has reached `offset`, and with `is_segment` that a segment began there.
    `is_stray` means that the file contains records of the log, but has a name that is not read.
    """

    name: str
    offset: int
    is_segment: bool = False
    is_stray: bool = False


def find_traces(directory: Path, names: Sequence[str]) -> Iterator[Trace]:
    """Call this before the segments are opened: a running server can only advance past what is found here."""
    for name in names:
        if found := _OF_A_SEGMENT.fullmatch(name):
            yield Trace(name, int(found[1]), is_segment=found[2] != "snapshot")
    indexes = [name for name in names if _OF_A_SEGMENT.fullmatch(name) and name.endswith(".index")]
    with suppress(OSError):
        if indexes and (last := _last_indexed(directory / max(indexes))) is not None:
            yield Trace(max(indexes), last + 1)
    epochs = Path(fmt.EPOCH_CHECKPOINT).name
    with suppress(OSError, CodecError):
        for start in fmt.parse_epoch_checkpoint(_small_file(directory / epochs))[-1:]:
            yield Trace(epochs, start.offset)
    if (election := quorum_state(directory)) is not None and election.leader_id is not None:
        yield Trace(Path(fmt.QUORUM_STATE).name, 0)
    if directory.name == fmt.LOG_DIRECTORY:
        with suppress(OSError, CodecError):
            stored = fmt.parse_high_watermark(_small_file(directory.parent / fmt.HIGH_WATERMARK))
            yield Trace(fmt.HIGH_WATERMARK, stored.offset)


def find_strays(directory: Path, names: Sequence[str]) -> Iterator[Trace]:
    """The segments and snapshots among the files that were not opened. Somebody may have set them aside on purpose, so
    they are not read."""
    for name in names[:_STRAYS_MAX]:
        if name.endswith(_OF_THE_SERVER) or _OF_A_SEGMENT.fullmatch(name):
            continue
        found = _WITH_A_SUFFIX.fullmatch(name)
        # If the original file is there too, this one may be its checksum.
        if found and not (directory / (found[1] + found[2])).exists():
            yield Trace(name, int(found[1]) + (found[2] == ".log"), is_stray=True)
        elif (first := _first_batch(directory / name)) is not None and not is_snapshot_header(first):
            yield Trace(name, first.end_offset, is_stray=True)


def _first_batch(path: Path) -> RecordBatch | None:
    with suppress(OSError, Damage, UnreadableError, StopIteration):
        if path.is_file():
            with path.open("rb") as file:
                return next(walk(OpenFile(str(path), path.stat().st_size, file.fileno())))[1]
    return None


def is_snapshot_header(batch: RecordBatch) -> bool:
    """Whether a file that starts with this batch is a snapshot."""
    return bool(batch.control) and isinstance(batch.control[0], SnapshotHeader)


def quorum_state(directory: Path) -> fmt.QuorumState | None:
    """The contents of the directory's `quorum-state` file; None if it is missing or corrupt."""
    try:
        return fmt.parse_quorum_state(_small_file(directory / Path(fmt.QUORUM_STATE).name))
    except (OSError, CodecError):
        return None


def _last_indexed(path: Path) -> int | None:
    """The offset of the last entry of one of Kafka's indexes. While Kafka runs, zeros follow that entry."""
    if not path.is_file():
        return None
    with path.open("rb") as file:
        data = file.read(_INDEX_BYTES_MAX)
    end = -(-len(data.rstrip(b"\0")) // _INDEX_ENTRY.size) * _INDEX_ENTRY.size
    if not 0 < end <= len(data):
        return None
    return int(path.stem) + int(_INDEX_ENTRY.unpack_from(data, end - _INDEX_ENTRY.size)[0])


def _small_file(path: Path) -> bytes:
    return path.read_bytes() if path.is_file() else b""  # a pipe of this name must not block


def what_is_missing(traces: Sequence[Trace], base_offsets: Sequence[int], end_offset: int) -> str | None:
    """Evidence that a log with segments at `base_offsets` continued past `end_offset`; None if there is none."""
    if strays := sorted((one.offset, one.name) for one in traces if one.is_stray and one.offset > end_offset):
        return f"{strays[0][1]} has more records, but is read only if it is unpacked and has its original name"
    if lost := sorted({one.offset for one in traces if one.is_segment and one.offset > max(base_offsets, default=-1)}):
        more = f" and {len(lost) - 1} more are" if len(lost) > 1 else " is"
        return f"the segment {lost[0]:020}.log{more} missing, though Kafka's indexes are there"
    furthest = max(traces, key=lambda one: one.offset, default=None)
    if furthest is not None and furthest.offset > end_offset:
        return f"the end of the log is missing: {furthest.name} shows that it has reached offset {furthest.offset}"
    return "all .log files are missing" if traces and not base_offsets else None


def stored_lineage_id(log_directory: Path) -> Uuid | None:
    """The lineage in the data directory that holds this log; None if there is no such file, or it is damaged."""
    if log_directory.name != fmt.LOG_DIRECTORY:
        return None
    try:
        return fmt.parse_lineage(_small_file(log_directory.parent / fmt.LINEAGE))
    except (OSError, CodecError):
        return None
