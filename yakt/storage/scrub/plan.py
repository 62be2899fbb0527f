"""Chooses the next step of a repair. Pure. The package's docstring explains the rules.

The node keeps running during a repair, so there is no list of steps: after each step, the caller asks again.
"""

from collections.abc import Sequence
from typing import TypeAlias

import msgspec

from yakt.ids import Offset, OffsetAndEpoch


class DirectoryState(msgspec.Struct, frozen=True, kw_only=True):
    """What a repair depends on. Snapshots are in ascending order."""

    start_offset: Offset
    applied: OffsetAndEpoch | None
    """The id that a snapshot of the image would have; None while none can be written."""
    intact_snapshots: Sequence[OffsetAndEpoch] = ()
    """The snapshots in which no damage has been found."""
    damaged_snapshots: Sequence[OffsetAndEpoch] = ()
    damaged_segment_ends: Sequence[Offset] = ()
    """The end offset of each damaged segment other than the active one."""
    is_active_segment_damaged: bool = False
    damaged_small_files: Sequence[str] = ()

    @property
    def intact_from(self) -> int:
        """The first offset from which the history can be kept. Of the snapshots, it needs only the one at its start."""
        start_offset: int = self.start_offset
        if any(snapshot.offset == start_offset for snapshot in self.damaged_snapshots):
            start_offset += 1
        return max([start_offset, *self.damaged_segment_ends])


class Roll(msgspec.Struct, frozen=True):
    """Start a new active segment."""


class Rewrite(msgspec.Struct, frozen=True):
    """Write a small file again."""

    name: str


class WriteSnapshot(msgspec.Struct, frozen=True):
    """Write a snapshot of the image. It replaces a damaged snapshot with the same id."""


class Trim(msgspec.Struct, frozen=True):
    """Check this snapshot. If it is intact, delete the snapshots and the log before it."""

    snapshot_id: OffsetAndEpoch


class Thin(msgspec.Struct, frozen=True):
    """Check this snapshot. If it is intact, delete the earlier one that is `damaged`, and nothing else."""

    snapshot_id: OffsetAndEpoch
    damaged: OffsetAndEpoch


Step: TypeAlias = Roll | Rewrite | WriteSnapshot | Thin | Trim


def next_step(state: DirectoryState) -> Step | None:
    """Return the next step; None if nothing is damaged, or if nothing more can be done until records are applied."""
    if state.is_active_segment_damaged:
        return Roll()
    if state.damaged_small_files:
        return Rewrite(state.damaged_small_files[0])
    if state.applied in state.damaged_snapshots:
        return WriteSnapshot()
    if not state.damaged_segment_ends and not state.damaged_snapshots:
        return None

    # The log has all that a snapshot after its start has. But starts and downloads need the newest one to be intact.
    redundant = [snapshot for snapshot in state.damaged_snapshots if snapshot.offset > state.start_offset]
    if redundant:
        if state.intact_snapshots and state.intact_snapshots[-1] > redundant[0]:
            return Thin(state.intact_snapshots[-1], redundant[0])
        if state.applied is not None and state.applied > redundant[0]:
            return WriteSnapshot()
        return None

    for snapshot in state.intact_snapshots:
        if snapshot.offset >= state.intact_from:
            return Trim(snapshot)
    if state.applied is None:
        return None
    if state.applied not in state.intact_snapshots:
        return WriteSnapshot()
    # The damaged segment ends with records that are not applied yet.
    return Trim(state.applied) if state.applied.offset > state.start_offset else None
