"""Reads the batches of a log, and checks that each is intact and follows the one before it.

An incomplete batch at the end of the last file is not an error: a node that starts removes it.
"""

from collections.abc import Iterator

import attrs

from yakt.batch import LeaderChange, RecordBatch
from yakt.errors import YaktError
from yakt.ids import Epoch, Offset, OffsetAndEpoch
from yakt.logfiles.files import LogFiles, OpenFile, open_file
from yakt.storage.scan import Damage, finds_valid_batch, walk


class LogFileError(YaktError):
    """A file is damaged or contradicts another one. The message has the file, the position and the reason."""


class TornEndError(LogFileError):
    """The last batch of the last file is damaged, as a power failure can leave it. All before it is intact."""


@attrs.define
class LogFileReader:
    """Reads the segments of a log once. Its attributes describe what has been read so far."""

    files: LogFiles
    start_offset: Offset | None = None
    """None until the first batch is read."""
    end_offset: Offset = Offset(0)
    epochs: list[OffsetAndEpoch] = attrs.field(factory=list)
    """The first offset of each leader epoch."""
    batches_seen: int = 0
    unfinished: str | None = None
    """A message about an incomplete batch at the end, if there is one."""

    def batches(self, start_offset: int = 0) -> Iterator[tuple[str, RecordBatch]]:
        """Yield each batch with the path of its file. Segments that end before `start_offset` are skipped.

        Raises LogFileError and UnreadableError.
        """
        segments = list(self.files.segments)
        while len(segments) > 1 and segments[1][0] <= start_offset:
            del segments[0]
        for index, (base_offset, path) in enumerate(segments):
            try:
                with open_file(path) as file:
                    self._begin(base_offset, file.path)
                    yield from self._read(file, is_last=index + 1 == len(segments))
            except FileNotFoundError:
                if self.start_offset is None and index + 1 < len(segments):
                    continue  # a running node has removed old segments
                raise LogFileError(f"{path}: the file was removed while the log was read") from None

    def _read(self, file: OpenFile, *, is_last: bool) -> Iterator[tuple[str, RecordBatch]]:
        try:
            for position, batch in walk(file):
                self._take(batch, position, file.path)
                yield file.path, batch
        except Damage as damage:
            is_end = is_last and not finds_valid_batch(file, damage.position, self.end_offset)
            if is_end and damage.incomplete:
                self.unfinished = f"{file.path}: {damage}, which is normal after a crash and during a write"
                return
            where = f"{file.path}: byte {damage.position}, offset {self.end_offset}"
            raise (TornEndError if is_end else LogFileError)(f"{where}: {damage.reason}") from None

    def _begin(self, base_offset: Offset, path: str) -> None:
        if self.start_offset is not None and base_offset != self.end_offset:
            raise LogFileError(f"{path}: starts at offset {base_offset}, but the next offset is {self.end_offset}")
        self.end_offset = base_offset

    def _take(self, batch: RecordBatch, position: int, path: str) -> None:
        where = f"{path}: byte {position}, offset {batch.base_offset}"
        if batch.base_offset != self.end_offset:
            raise LogFileError(f"{where}: but the next offset is {self.end_offset}")
        last = self.epochs[-1].epoch if self.epochs else None
        if last is not None and batch.leader_epoch < last:
            raise LogFileError(f"{where}: leader epoch {batch.leader_epoch} after {last}")
        if batch.leader_epoch != last:
            opens = bool(batch.control) and isinstance(batch.control[0], LeaderChange)
            if not opens and (last is not None or batch.base_offset == 0):
                raise LogFileError(f"{where}: leader epoch {batch.leader_epoch} does not begin with a LeaderChange")
            self.epochs.append(OffsetAndEpoch(batch.leader_epoch, batch.base_offset))
        if self.start_offset is None:
            self.start_offset = batch.base_offset
        self.end_offset = batch.end_offset
        self.batches_seen += 1

    def epoch_at(self, offset: int) -> Epoch | None:
        """The leader epoch of the record at `offset`; None if that record was not read."""
        if self.start_offset is None or not self.start_offset <= offset < self.end_offset:
            return None
        return max(start for start in self.epochs if start.offset <= offset).epoch
