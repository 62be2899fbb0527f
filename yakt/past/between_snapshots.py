"""The history of files opened offline, which may include snapshots without the log between them."""

from collections.abc import AsyncGenerator, Iterator
from contextlib import aclosing
from typing import Any

from yakt.errors import RefusedError
from yakt.image.image import MetadataImage
from yakt.image.tables import Change, Table
from yakt.logfiles.store import HeldStore
from yakt.past import history_start
from yakt.past.history import History
from yakt.past.selected import Step
from yakt.queries.selection import Selection


class HeldHistory(History):
    """A history that also has the state at each snapshot before the log's start, and the differences between them."""

    _store: HeldStore

    def check(self, offset: int, key: str) -> None:
        """See `History.check`."""
        is_snapshot = any(snapshot_id.offset == offset for snapshot_id, _ in self._store.snapshots)
        if is_snapshot and key in ("at", "from", "to"):
            return
        if 0 <= offset < self.start_offset and self._store.next_record(offset) == offset:
            raise RefusedError(
                "OFFSET_COMPACTED",
                f"the state at offset {offset} is not known, because no snapshot leads to it; the records "
                "themselves are available",
                hint=f"LOG from={offset}",
                details={"oldest": self.start_offset},
            )
        super().check(offset, key)

    def describe_start(self) -> str:
        """See `History.describe_start`."""
        return history_start.describe_files(self.start_offset, self._start_ms())

    async def steps(
        self, since: int, end_offset: int, selection: Selection | None = None, *, for_words: bool = False
    ) -> AsyncGenerator[Step, None]:
        """See `History.steps`. What changed before the log's start is one step, made by comparing two snapshots."""
        if since < min(self.start_offset, end_offset):
            reached = min(self.start_offset, end_offset)
            async with self.state_at(since) as before:
                pass  # it stays as it is: a later state is loaded from a later snapshot
            async with self.state_at(reached) as after:
                changes = list(_changes_between(before, after))
            yield Step(reached - 1, after.timestamp_ms, changes, (), ends_batch=True)
            since = reached
        if since < end_offset:
            async with aclosing(super().steps(since, end_offset, selection, for_words=for_words)) as steps:
                async for step in steps:
                    yield step


def _changes_between(before: MetadataImage, after: MetadataImage) -> Iterator[Change]:
    """A change for each row of either image; those that change nothing are left to DIFF to drop."""
    offset = after.end_offset - 1
    for old, new in zip(before.tables, after.tables, strict=True):
        if new.watched:
            # Removals come first: a topic that was created again has partitions of the same names.
            for key in [*(key for key in old.items if key not in new.items), *new.items]:
                yield from _changes_of(new, key, old.get(key), new.get(key), offset)


def _changes_of(table: Table[Any, Any], key: object, old: Any, row: Any, offset: int) -> Iterator[Change]:
    if table.noun != "config":
        yield Change(offset, table, key, row, old, removed=row is None)
        return
    kept = {value.key for value in row or ()}
    for part in sorted(kept | {value.key for value in old or ()}):
        yield Change(offset, table, key, row, old, part, removed=part not in kept)
