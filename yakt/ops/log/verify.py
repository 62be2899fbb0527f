"""`yakt log --verify`: checks a log, its snapshots, and the files beside them.

1. Each batch must be intact and follow the one before it. The files `leader-epoch-checkpoint` and `quorum-state` must
   not contradict the log.
2. The metadata image is rebuilt from the records, starting at offset 0 or at the oldest snapshot that the log
   continues. It is compared with the hashes that leaders stored in the log, and at the end of each snapshot with that.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path

import attrs
from msgspec.structs import replace

from yakt.batch import RecordBatch, Voters
from yakt.errors import CodecError, ReplayError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.image import snapshot
from yakt.image.from_log import replay
from yakt.image.image import MetadataImage
from yakt.image.row_records import with_sorted_end_points
from yakt.image.unsupported_features import feature_levels, obstacles_in, unsupported_features
from yakt.line.replies import format_value
from yakt.logfiles.files import LogFiles
from yakt.logfiles.log_reader import LogFileError, LogFileReader
from yakt.logfiles.snapshot_file import YAKT_TAGS, LoadedSnapshot, load_snapshot
from yakt.metadata.codec import decode, encode, kind_of, shown_record
from yakt.metadata.records import NoOpRecord, Record, ZkMigrationStateRecord
from yakt.metadata.tags import state_tag_of
from yakt.storage import format as fmt

DIFFERENCES_SHOWN = 3
SHOWN_MAX = 240


@attrs.frozen
class Finding:
    """A result in words, and as a kind and pairs for programs. The kind of an error is `trouble`."""

    kind: str
    text: str
    pairs: Mapping[str, object] = attrs.field(factory=dict)


def _trouble(text: str) -> Finding:
    return Finding("trouble", text, {"reason": text})


def _note(text: str) -> Finding:
    return Finding("note", text, {"text": text})


def verify(files: LogFiles) -> Iterator[Finding]:
    """Check one log, and yield each result as soon as it is known. Raises UnreadableError."""
    loaded: dict[OffsetAndEpoch, LoadedSnapshot] = {}
    for snapshot_id, path in files.snapshots:
        try:
            one = load_snapshot(path, snapshot_id)
        except FileNotFoundError:
            yield _note(f"{path}: was removed while the log was read")
            continue
        except LogFileError as trouble:
            yield _trouble(str(trouble))
            continue
        pairs = {"file": str(path), "offset": snapshot_id.offset, "epoch": snapshot_id.epoch, "records": one.count}
        if snapshot_id == fmt.BOOTSTRAP_SNAPSHOT_ID:
            yield Finding("snapshot", f"{path}: intact, {one.count} records from before the start of the log", pairs)
            continue
        loaded[snapshot_id] = one
        hashed = f"{one.image.hash:#018x}"
        yield Finding(
            "snapshot", f"{path}: intact, {one.count} records, image hash {hashed}", {**pairs, "image_hash": hashed}
        )
    if files.segments:
        yield from _Rebuild(files, loaded).run()
    else:
        yield from _check_newest(files, loaded)


def _check_newest(files: LogFiles, loaded: Mapping[OffsetAndEpoch, LoadedSnapshot]) -> Iterator[Finding]:
    """Whether a node can go on from the newest snapshot, where no records follow it."""
    if loaded:
        image = loaded[max(loaded)].image
        for problem in (*unsupported_features(feature_levels(image)), *obstacles_in(image)):
            yield _trouble(f"{files.name}: {problem}")


@attrs.define
class _Rebuild:
    """Rebuilds the image from a log, and compares it with `loaded`, the snapshots of that log."""

    files: LogFiles
    loaded: dict[OffsetAndEpoch, LoadedSnapshot]
    image: MetadataImage | None = None
    hashes: int = 0
    failed: bool = False

    def run(self) -> Iterator[Finding]:
        reader = LogFileReader(self.files)
        began: int | None = None
        try:
            for path, batch in reader.batches():
                if reader.batches_seen == 1:
                    began = self._choose_base(batch.base_offset)
                if self.image is not None and batch.end_offset > self.image.end_offset:
                    yield from self._replay(path, batch, self.image)
        except LogFileError as trouble:
            self.failed = True
            yield _trouble(str(trouble))
        yield self._describe(reader)
        if reader.unfinished is not None:
            yield _note(f"{reader.unfinished}: ignored")
        yield from self._check_other_files(reader)
        if self.failed:
            return
        if self.image is None:
            yield from _check_newest(self.files, self.loaded)
            if reader.batches_seen:
                yield _note(
                    f"{self.files.name}: the log starts at offset {reader.start_offset}, and there is no snapshot of "
                    "what was before: the image was not rebuilt"
                )
            return
        for snapshot_id in self.loaded:
            yield _note(f"{self.files.name}: snapshot {_name(snapshot_id)} ends outside of the log: not compared")
        for problem in (*unsupported_features(feature_levels(self.image)), *obstacles_in(self.image)):
            yield _trouble(f"{self.files.name}: {problem}")
        pairs = {"from": began, "to": self.image.end_offset, "hashes": self.hashes}
        hashed = f"{self.image.hash:#018x}"
        yield Finding(
            "image",
            f"{self.files.name}: image rebuilt from offsets [{began}, {self.image.end_offset}), hash {hashed}; "
            f"it agrees with {_plural(self.hashes, 'hash', 'hashes')} that leaders have stored in the log",
            {**pairs, "image_hash": hashed},
        )

    def _choose_base(self, start_offset: int) -> int | None:
        """Start with an empty image, or with the oldest snapshot that the log continues. Returns the image's end."""
        if start_offset == 0:
            self.image = MetadataImage()
        elif usable := [one for one in self.loaded if one.offset >= start_offset]:
            self.image = self.loaded.pop(min(usable, key=lambda one: one.offset)).image
        return None if self.image is None else self.image.end_offset

    def _replay(self, path: str, batch: RecordBatch, image: MetadataImage) -> Iterator[Finding]:
        """Apply one batch, and compare the image with each snapshot that ends in it."""
        borders = sorted(one for one in self.loaded if image.end_offset < one.offset <= batch.end_offset)
        agreed = image.hash_agreed_offset
        try:
            for snapshot_id in borders:
                replay(image, batch, snapshot_id.offset)
                yield from self._compare(snapshot_id, batch, image)
            replay(image, batch)
        except (CodecError, ReplayError) as exc:
            self.failed = True
            self.image = None
            for problem in unsupported_features(feature_levels(image)):  # which may explain the error
                yield _trouble(f"{self.files.name}: {problem}")
            yield _trouble(f"{path}: the batch at offset {batch.base_offset} contradicts the records before it: {exc}")
            return
        self.hashes += image.hash_agreed_offset != agreed

    def _compare(self, snapshot_id: OffsetAndEpoch, batch: RecordBatch, image: MetadataImage) -> Iterator[Finding]:
        stored = self.loaded.pop(snapshot_id)  # frees the memory
        name = f"{self.files.name}: snapshot {_name(snapshot_id)}"
        differences = list(_differences(stored, image))
        if snapshot_id.epoch != batch.leader_epoch:
            differences.insert(0, f"its epoch, which is {batch.leader_epoch} in the log")
        if not differences:
            yield Finding(
                "compared",
                f"{name} is equal to the image of the log below {snapshot_id.offset}",
                {"offset": snapshot_id.offset, "epoch": snapshot_id.epoch, "same": True},
            )
            return
        shown = "; ".join(differences[:DIFFERENCES_SHOWN])
        more = f"; and {len(differences) - DIFFERENCES_SHOWN} more" if len(differences) > DIFFERENCES_SHOWN else ""
        yield _trouble(f"{name} differs from the image of the log below {snapshot_id.offset}: {shown}{more}")

    def _describe(self, reader: LogFileReader) -> Finding:
        start, end = reader.start_offset, reader.end_offset
        if start is None:
            return Finding("log", f"{self.files.name}: the log is empty", {"batches": 0})
        first, last = reader.epochs[0].epoch, reader.epochs[-1].epoch
        which = f"epoch {first}" if first == last else f"epochs {first} to {last}"
        text = (
            f"{self.files.name}: {_plural(reader.batches_seen, 'batch', 'batches')} in "
            f"{_plural(len(self.files.segments), 'file', 'files')}, offsets [{start}, {end}), {which}: checksums, "
            f"offsets and epochs are correct{' up to the error' if self.failed else ''}"
        )
        pairs = {"start": start, "end": end, "batches": reader.batches_seen, "first_epoch": first, "last_epoch": last}
        return Finding("log", text, pairs)

    def _check_other_files(self, reader: LogFileReader) -> Iterator[Finding]:
        """Compare the log with the files beside it."""
        for name, check in ((fmt.EPOCH_CHECKPOINT, _check_epochs), (fmt.QUORUM_STATE, _check_quorum_state)):
            data = self.files.load(name)
            if data is None:
                continue
            assert self.files.directory is not None
            path = self.files.directory / Path(name).name
            try:
                complaint = check(data, reader)
            except CodecError as exc:
                complaint = str(exc)
            if complaint:
                yield _trouble(f"{path}: {complaint}")


def _differences(stored: LoadedSnapshot, rebuilt: MetadataImage) -> Iterator[str]:
    """The records that only one of two images has, and other differences."""
    inside, outside = (_values(image, stored.has_tags) for image in (stored.image, rebuilt))
    for values, where in ((inside - outside, "snapshot"), (outside - inside, "log")):
        for value in sorted(values):
            record = decode(value)
            yield f"only the {where} has {kind_of(record)} {_identity(record)}"
    if stored.image.kraft_version != rebuilt.kraft_version:
        yield f"kraft.version {stored.image.kraft_version}, and {rebuilt.kraft_version} in the log"
    if _voters(stored.image, stored.has_tags) != _voters(rebuilt, stored.has_tags):
        yield "the voters"
    if stored.image.hash != rebuilt.hash:
        yield f"image hash {stored.image.hash:#018x}, and {rebuilt.hash:#018x} for the log"


def _values(state: MetadataImage, has_tags: bool) -> Counter[bytes]:
    """The records that a snapshot of this state has, without YAKt's own if `has_tags` is false."""
    values = (value for group in snapshot.values_of(state) for value in group)
    if has_tags:
        return Counter(value for value in values if not _may_be_missing(decode(value)))
    records = (with_sorted_end_points(decode(value)) for value in values)
    return Counter(
        encode(replace(record, tags=tuple(pair for pair in record.tags if pair[0] < YAKT_TAGS)), state.metadata_version)
        for record in records
        if not isinstance(record, NoOpRecord | ZkMigrationStateRecord)
    )


def _voters(state: MetadataImage, has_tags: bool) -> Voters | None:
    """The voters in the log, without the addresses that only YAKt knows if `has_tags` is false."""
    if state.voters is None or has_tags:
        return state.voters
    return replace(state.voters, voters=tuple(replace(voter, peer_address="") for voter in state.voters.voters))


def _may_be_missing(record: Record) -> bool:
    """Whether releases differ in keeping it: remembered requests, their clock, and the state of a migration."""
    tag = state_tag_of(record) if isinstance(record, NoOpRecord) else None
    return isinstance(record, ZkMigrationStateRecord) or (tag is not None and bool(tag.requests or tag.clock_ms))


def _identity(record: Record) -> str:
    shown = " ".join(f"{key}={format_value(value)}" for key, value in shown_record(record).items())  # type: ignore[arg-type]
    return shown if len(shown) <= SHOWN_MAX else f"{shown[:SHOWN_MAX]}…"


def _check_epochs(data: bytes, reader: LogFileReader) -> str | None:
    """Compare the epochs in `leader-epoch-checkpoint`. A running node may have begun another epoch meanwhile."""
    for start in fmt.parse_epoch_checkpoint(data):
        known = reader.epoch_at(start.offset)
        if known is not None and known != start.epoch:
            return f"epoch {start.epoch} starts at offset {start.offset}, but the record there is of epoch {known}"
    return None


def _check_quorum_state(data: bytes, reader: LogFileReader) -> str | None:
    known = fmt.parse_quorum_state(data).epoch
    if reader.epochs and reader.epochs[-1].epoch > known:
        return f"its epoch is {known}, but the log has records of epoch {reader.epochs[-1].epoch}"
    return None


def _name(snapshot_id: OffsetAndEpoch) -> str:
    return fmt.snapshot_name(OffsetAndEpoch(snapshot_id.epoch, Offset(snapshot_id.offset))).rpartition("/")[2]


def _plural(count: int, one: str, many: str) -> str:
    return f"{count} {one if count == 1 else many}"
