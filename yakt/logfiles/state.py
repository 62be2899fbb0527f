"""The latest state of a directory, a segment or a snapshot, with the problems that were found while reading it.

The caller chooses what findings mean: `yakt open` warns of them, and a restore refuses a state that lacks records.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from itertools import chain
from pathlib import Path

import attrs
from msgspec.structs import replace

from yakt.batch import RecordBatch
from yakt.errors import CodecError, HashMismatchError, ReplayError, StorageError
from yakt.ids import ZERO_UUID, Offset, OffsetAndEpoch, Uuid
from yakt.image import from_log
from yakt.image.image import MetadataImage
from yakt.image.old_images import OldImages
from yakt.image.unsupported_features import feature_levels, unsupported_features
from yakt.logfiles.files import LogFileError, OpenFile, as_text
from yakt.logfiles.findings import FileFinding, dropped_configs
from yakt.logfiles.held_files import HeldFiles, hold_files
from yakt.logfiles.leftovers import SnapshotCheck, drop_inherited, dropped_warnings
from yakt.logfiles.store import HeldStore
from yakt.metadata.moments import Time
from yakt.metadata.reasons import ReasonCode
from yakt.storage.format import BOOTSTRAP_SNAPSHOT_ID
from yakt.storage.snapshots import checked_batches

Report = Callable[[str, float], None]
"""A progress callback, called with the current activity and the fraction of it that is done."""


@attrs.frozen
class StateOfFiles:
    """What the files hold. Implements `yakt.past.history.Present`. The store can be read while the files are held."""

    files: HeldFiles
    store: HeldStore
    image: MetadataImage
    findings: list[FileFinding]
    old_images: OldImages = attrs.Factory(OldImages)
    snapshot_check: SnapshotCheck = attrs.Factory(SnapshotCheck)

    @property
    def end_offset(self) -> Offset:
        return Offset(self.image.end_offset)

    def voter_ids(self) -> tuple[int, ...] | None:
        """At kraft.version 0, a snapshot does not name the voters, but a backup, each leader's first record and the
        file `quorum-state` do."""
        if self.image.voters is not None:
            return tuple(sorted(voter.id for voter in self.image.voters.voters))
        change, backup = self.store.leader_change, self.files.backup
        return tuple(sorted(change.voters if change else backup.voters if backup else self.files.stored_voters)) or None

    def lineage_id(self) -> Uuid:
        """The lineage that a node would take from these files. It is zero for a snapshot alone, which names none."""
        change = self.store.leader_change
        return self.files.stored_lineage_id or (ZERO_UUID if change is None else change.lineage_id)


def open_state(path: Path, closing: ExitStack, report: Report = lambda _what, _share: None) -> StateOfFiles:
    """Check all files, and rebuild as much of the latest state as they allow. Records that are unknown or inconsistent
    are skipped. The files stay open until `closing` ends. Raises UnreadableError.
    """
    files = hold_files(path, closing)
    size = sum(file.size for _, file in (*files.segments, *files.snapshots))
    return _replay(
        files, HeldStore(files, closing, progress_counter(report, "checking the files", size)), report, lenient=True
    )


class IncompleteLogError(LogFileError):
    """The log is damaged before its end, so only the records before `end_offset` can be replayed."""

    def __init__(self, text: str, end_offset: int, reached_offset: int) -> None:
        super().__init__(text)
        self.end_offset = end_offset
        self.reached_offset = reached_offset


class UnreplayableError(LogFileError):
    """A record has a correct checksum, but cannot be decoded, or does not fit the records before it."""


def whole_state(files: HeldFiles, closing: ExitStack, *, up_to_damage: bool = False) -> StateOfFiles:
    """The latest state that a node could start from: the newest intact snapshot and the log after it. The state ends
    before the first record that needs an unsupported feature level. Raises LogFileError, and IncompleteLogError if
    more than the end of the log is missing. With `up_to_damage`, the state of such a log ends at the damage instead,
    and a record that cannot be replayed is skipped instead of raising UnreplayableError.
    """
    store = HeldStore(files, closing, lambda _size: None, with_past=False)
    for finding in store.findings:
        if finding.harm == "incomplete" and not finding.is_at_end and not up_to_damage:
            raise IncompleteLogError(finding.text, store.end_offset, store.reached_offset)
    try:
        return _replay(files, store, lambda _what, _share: None, lenient=False)
    except UnreplayableError:
        if not up_to_damage:
            raise
    return _replay(files, store, lambda _what, _share: None, lenient=True)


def load_image(path: Path) -> MetadataImage:
    """The image of `whole_state`. Raises UnreadableError."""
    with ExitStack() as closing:
        return whole_state(hold_files(path, closing), closing).image


def load_snapshot(
    parts: Sequence[OpenFile],
    snapshot_id: OffsetAndEpoch,
    count_bytes: Callable[[int], None] = lambda _size: None,
    *,
    lenient: bool = False,
) -> from_log.SnapshotImage:
    """Load a whole snapshot. Only the bootstrap snapshot of a formatted directory has several parts. Raises
    LogFileError.
    """

    def batches() -> Iterator[RecordBatch]:
        for batch in chain.from_iterable(checked_batches(file, snapshot_id) for file in parts):
            count_bytes(batch.size)
            yield batch

    loading = from_log.SnapshotImage(snapshot_id, batches(), lenient=lenient)
    try:
        while loading.load_piece():
            pass
    except StorageError as exc:
        if isinstance(exc.__cause__, ReplayError):
            raise UnreplayableError(f"{parts[0].path}: {exc.__cause__}") from None
        raise LogFileError(f"{parts[0].path}: {exc.__cause__}" if exc.__cause__ else str(exc)) from None
    return loading


def _replay(files: HeldFiles, store: HeldStore, report: Report, *, lenient: bool) -> StateOfFiles:
    image = MetadataImage(lenient=lenient)
    snapshot_check = SnapshotCheck()
    if store.snapshots:
        snapshot_id, size = store.snapshots[-1]
        file, count_bytes = dict(files.snapshots)[snapshot_id], progress_counter(report, "loading the snapshot", size)
        image = load_snapshot([file], snapshot_id, count_bytes, lenient=lenient).image
        snapshot_check = drop_inherited(files, snapshot_id, image)
    elif files.formatted and not store.end_offset:
        image = load_snapshot(files.formatted, BOOTSTRAP_SNAPSHOT_ID, lenient=lenient).image
    count_records = progress_counter(report, "replaying the log", store.end_offset - image.end_offset)
    try:
        while (start := Offset(image.end_offset)) < store.end_offset:
            for batch in store.read_runs(start, store.end_offset, 1 << 20):
                from_log.replay(image, batch)
            count_records(image.end_offset - start)
    except (CodecError, ReplayError) as exc:
        if not any(unsupported_features(feature_levels(image))):  # which would explain why the record is unknown
            error = LogFileError if isinstance(exc, HashMismatchError) else UnreplayableError
            raise error(f"{files.name}: the batch at offset {image.end_offset}: {exc}") from None
    findings = [_dated(finding, files, image) for finding in store.findings]
    findings += dropped_configs(image)
    findings += [FileFinding(ReasonCode.LEFTOVER_CONFIGS, text, "none") for text in dropped_warnings(image)]
    if image.transaction is not None:
        text = (
            f"the log ends inside a transaction of Kafka's controllers, whose {len(image.transaction)} records were "
            "ignored: a later copy of the log shows whether it was committed"
        )
        findings.append(FileFinding(ReasonCode.OPEN_TRANSACTION, text, "unsure"))
    return StateOfFiles(files, store, image, findings, snapshot_check=snapshot_check)


def _dated(finding: FileFinding, files: HeldFiles, image: MetadataImage) -> FileFinding:
    """The finding as it is displayed. If records are missing, the time of the state is added to it."""
    text = as_text(finding.text)
    if finding.harm == "incomplete" and finding not in files.findings and image.end_offset and image.timestamp_ms > 0:
        text += f". The state is as of {Time(image.timestamp_ms)}"
    return replace(finding, text=text)


def progress_counter(report: Report, what: str, total: int) -> Callable[[int], None]:
    """A function that adds to the work that is done, and reports the sum as a fraction of `total`."""
    done = 0

    def count(more: int) -> None:
        nonlocal done
        done += more
        report(what, min(1.0, done / max(1, total)))

    return count
