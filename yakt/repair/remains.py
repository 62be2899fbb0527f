"""What is left of a damaged log, as plain values. `yakt.repair.survey` reads them from the files. Pure."""

from itertools import pairwise

import msgspec

from yakt.batch import Voters
from yakt.ids import ZERO_UUID, Epoch, Offset, OffsetAndEpoch, Uuid
from yakt.repair.outline import Span
from yakt.storage.format import RecoveryPoint


class Extent(msgspec.Struct, kw_only=True):
    """Adjacent valid batches of one epoch, whose offsets are confirmed.

    An extent ends after about CHUNK_BYTES, so the extents are also the index by which a batch is found again.
    """

    segment: Offset
    position: int
    size: int
    start: Offset
    end: Offset
    epoch: Epoch
    first_crc: int
    opens_epoch: bool
    is_epoch_confirmed: bool = False
    """Whether two adjacent batches agree on the epoch. If not, the extent is a single batch."""

    @property
    def span(self) -> Span:
        """The offsets and the epoch."""
        return Span(self.start, self.end, self.epoch)

    def follows(self, before: "Extent") -> bool:
        """Whether a valid log can have this extent directly after `before`."""
        has_right_epoch = self.epoch > before.epoch if self.opens_epoch else self.epoch == before.epoch
        return self.start == before.end and has_right_epoch


class SegmentRemains(msgspec.Struct):
    """One segment file. Its *tail* is whatever follows its last extent."""

    base: Offset
    size: int | None
    """The size in bytes; None if the file cannot even be opened."""
    extents: list[Extent] = []
    has_read_error: bool = False
    has_batch_in_tail: bool = False
    """Whether the tail contains a valid batch, so that it is not the result of an interrupted write."""
    end_by_header: Offset | None = None
    """If the tail is exactly one damaged batch with a plausible header: the end offset in that header."""

    @property
    def end(self) -> Offset:
        """The offset at which the tail starts."""
        return self.extents[-1].end if self.extents else self.base

    @property
    def tail_bytes(self) -> int:
        """The size of the tail."""
        return (self.size or 0) - (self.extents[-1].position + self.extents[-1].size if self.extents else 0)

    @property
    def is_intact(self) -> bool:
        """Whether the file consists of valid batches in a valid order."""
        extents = self.extents
        is_in_order = all(after.follows(before) for before, after in pairwise(extents))
        is_whole = sum(extent.size for extent in extents) == self.size and not self.has_read_error
        return is_whole and is_in_order and (not extents or extents[0].start == self.base)


class Remains(msgspec.Struct, kw_only=True):
    """A data directory. A small file that is missing, corrupt or unreadable is None."""

    epoch: Epoch
    """The epoch in `quorum-state`."""
    checkpoint: tuple[OffsetAndEpoch, ...] | None = None
    recovery_point: RecoveryPoint | None = None
    high_watermark: OffsetAndEpoch | None = None
    segments: list[SegmentRemains] = []
    highest_offset: Offset = Offset(0)
    """The highest end offset of any confirmed batch, even of one that lies in the wrong place."""
    snapshots: dict[OffsetAndEpoch, int] = {}
    """The intact snapshots, with their sizes in bytes."""
    damaged_snapshots: list[OffsetAndEpoch] = []
    unreadable: list[str] = []
    """The names of the files that have given a read error."""
    marks: dict[Epoch, int] = {}
    lineage_id: Uuid = ZERO_UUID
    """The last lineage id that an intact LeaderChange record names."""
    voters: Voters | None = None
    """The last intact Voters record, which is at `voters_offset`."""
    voters_offset: Offset = Offset(-1)

    @property
    def extents(self) -> list[Extent]:
        """The extents of all segments, ascending."""
        return [extent for segment in self.segments for extent in segment.extents]

    @property
    def committed_points(self) -> list[OffsetAndEpoch]:
        """Points up to which the log is known to be committed. Even a damaged snapshot proves that by its name."""
        stored = [self.high_watermark] if self.high_watermark is not None and self.high_watermark.offset else []
        return [*self.snapshots, *self.damaged_snapshots, *stored]

    @property
    def history_start(self) -> Offset:
        """Where the log started, as far as that is known. No decision about safety depends on this."""
        first_base = self.segments[0].base if self.segments else Offset(0)
        snapshots = [one.offset for one in (*self.snapshots, *self.damaged_snapshots)]
        by_files = first_base and min((offset for offset in snapshots if offset >= first_base), default=first_base)
        named = self.checkpoint[0].offset if self.checkpoint else by_files
        return named if named in snapshots else min(named, by_files)

    @property
    def has_damaged_file(self) -> bool:
        """Whether a file is damaged in itself, regardless of the others."""
        return bool(self.unreadable or self.damaged_snapshots) or not all(one.is_intact for one in self.segments)
