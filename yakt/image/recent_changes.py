"""The newest changes of an image in commit order, from which FETCH, VIEW and WATCH are answered."""

from bisect import bisect_left
from collections.abc import Sequence

from yakt.image.tables import Change
from yakt.metadata import errors

CHANGES_MAX = 65_536
WEIGHT_MAX = 64 << 20
"""Roughly the bytes of old values that these changes may keep in memory."""
TRIMMED_KEPT_MS = 600_000
"""How long changes outlast their records. A short retention can delete records that a watch has yet to send."""


class RecentChanges:
    """All changes at `start_offset` and above. Older ones are dropped, a 32nd of the list at a time: some 2 ms."""

    __slots__ = ("_trimmed_at_ms", "_trimmed_end", "_weight", "changes", "recording", "start_offset")

    def __init__(self) -> None:
        self.changes: list[Change] = []
        self.start_offset = 0
        self.recording = True
        self._weight = 0
        self._trimmed_end = 0
        self._trimmed_at_ms = 0
        """When the log was seen to start at `_trimmed_end`."""

    def extend(self, changes: Sequence[Change]) -> None:
        """Add the changes that a batch made in watched tables, in commit order."""
        if not self.recording:
            return
        self.changes += changes
        for change in changes:
            self._weight += change.weight
        while len(self.changes) > CHANGES_MAX or self._weight > WEIGHT_MAX:
            self._drop(max(1, len(self.changes) // 32))

    def note_log_start(self, log_start: int, now_ms: int) -> None:
        """Drop the changes that the log has not had for TRIMMED_KEPT_MS. To be called regularly."""
        if now_ms - self._trimmed_at_ms < TRIMMED_KEPT_MS:
            return
        if count := self.position(self._trimmed_end):
            self._drop(count)
        self._trimmed_end = log_start
        self._trimmed_at_ms = now_ms

    def _drop(self, count: int) -> None:
        dropped = self.changes[:count]
        del self.changes[:count]
        self._weight -= sum([change.weight for change in dropped])
        # Some changes of the last dropped offset may remain, so this offset is no longer complete either.
        self.start_offset = dropped[-1].offset + 1

    def begin_at(self, offset: int) -> None:
        """Forget everything: the changes below `offset` are not known, as after a snapshot was loaded."""
        self.changes.clear()
        self._weight = 0
        self.start_offset = offset

    def may_have_any(self, since: int) -> bool:
        """False if it is known that nothing has changed at or after offset `since`."""
        if since < self.start_offset:
            return True
        return bool(self.changes) and self.changes[-1].offset >= since

    def position(self, since: int) -> int:
        """The index in `changes` of the first change at or after offset `since`."""
        return bisect_left(self.changes, since, key=lambda change: change.offset)

    def since(self, offset: int, count_max: int | None = None) -> Sequence[Change]:
        """A copy of the changes at or after `offset`, oldest first. Raises RefusedError (OFFSET_COMPACTED).

        At most `count_max` are returned, and more only to keep all changes of the last offset together.
        """
        if offset < self.start_offset:
            raise errors.offset_compacted(self.start_offset)
        start = self.position(offset)
        if count_max is None or start + count_max >= len(self.changes):
            return self.changes[start:]
        end = start + count_max
        while end < len(self.changes) and self.changes[end].offset == self.changes[end - 1].offset:
            end += 1
        return self.changes[start:end]
