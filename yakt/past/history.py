"""Past states: the metadata as it was at an offset, and all changes since an offset, from the kept snapshots and log.

Both are computed by replaying the log on a scratch image: only the records that the index finds for a question
about a few entities, and all of them otherwise. There is one reader at a time, and it runs under `yakt.budget`, so
that commits are not delayed. A whole scratch image is kept for a while, because the next query is often about a
later offset and can go on from there. There is only one, its partitions are packed, and it is dropped if memory
runs short.
"""

from bisect import bisect_right
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import aclosing, asynccontextmanager, suppress
from typing import Any, Protocol
from weakref import ref

import attrs
import trio

from yakt import budget
from yakt.batch import SnapshotHeader
from yakt.errors import ReadError, RefusedError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.image import from_log
from yakt.image.from_log import SnapshotImage
from yakt.image.image import MetadataImage
from yakt.image.old_images import OldImages
from yakt.image.tables import Change, Table
from yakt.logger import logger
from yakt.metadata import errors
from yakt.metadata.codec import decode_pieces
from yakt.metadata.moments import Moment, Time
from yakt.metadata.tags import OriginReader
from yakt.past import history_start
from yakt.past.index import READ_BYTES, PastIndex
from yakt.past.memory_room import check_room
from yakt.past.pieces import PIECE_RECORDS
from yakt.past.record_times import first_at
from yakt.past.selected import SelectedReader, Step
from yakt.past.service_store import ServiceStore
from yakt.queries.selection import Selection
from yakt.storage.store import Store
from yakt.wire.batch import timestamp_ms
from yakt.wire.no_ops import NoOpRun

PIECE_CHANGES = 20_000
"""How many changes are read for a watcher before another reader may go on."""
ROOM_RECORDS = 20_000
"""Each time a scratch image has grown by this many records (a few megabytes), the free memory is checked."""
IDLE_S = 30.0
"""How long the scratch image is kept for the next query."""
QUIET_S = 2.0
QUIET_RECORDS = 1000
"""The index grows by itself only while fewer than this many records are applied in QUIET_S, so it slows no
busy node.
"""
RETRY_S = 600.0
"""How long indexing pauses after an error."""


class Present(Protocol):
    """The current state of the node whose past is being read."""

    @property
    def image(self) -> MetadataImage:
        """All that is committed and applied."""

    @property
    def end_offset(self) -> Offset:
        """Everything below is applied."""

    @property
    def old_images(self) -> OldImages:
        """Frees images that are no longer needed."""


class History:
    """Past states of one node. It reads only what is committed and applied."""

    def __init__(self, store: ServiceStore, loader: Present) -> None:
        self._store = store
        self._loader = loader
        self._turn = trio.CapacityLimiter(1)
        self._kept: MetadataImage | None = None
        """The scratch image that the last reader left. It ends with a whole operation; see `_keep`."""
        self._index: tuple[ref[MetadataImage], PastIndex] | None = None
        self._used = trio.Event()
        self._unchecked_records = 0
        self._is_idle_work = False
        """Whether the task that has the turn is doing background work, which no client is waiting for."""

    @property
    def end_offset(self) -> Offset:
        """One past the last record that is applied."""
        return self._loader.end_offset

    @property
    def start_offset(self) -> Offset:
        """The first offset that the log still has."""
        return self._store.start_offset

    @property
    def present(self) -> MetadataImage:
        """The image as it is now. It changes in place, so it must not be used across an await."""
        return self._loader.image

    async def run(self) -> None:
        """Keep the index up to date, and drop a scratch image that is not used; until cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._index_while_quiet)
            await self._drop_unused()

    async def _index_while_quiet(self) -> None:
        is_quiet = False  # until that is known; the file is read meanwhile, so that the first question finds it
        while True:
            before, until = self.end_offset, trio.current_time() + QUIET_S
            try:
                with suppress(RefusedError, ReadError):  # What was being indexed is deleted, or awaits its repair.
                    while is_quiet and trio.current_time() < until and await self.grow_index():
                        pass
            except Exception as exc:
                logger.warning(
                    "the log history cannot be indexed, so queries about the past may be slow", reason=repr(exc)
                )
                until += RETRY_S
            try:
                with suppress(ReadError):
                    await self.save_index()
            except Exception as exc:
                logger.warning(
                    "the history index could not be saved, so it will be rebuilt after a restart", reason=repr(exc)
                )
                until += RETRY_S
            await trio.sleep_until(until)
            is_quiet = self.end_offset - before < QUIET_RECORDS and not budget.is_anybody_waiting()

    def reload_index(self) -> None:
        """A snapshot was rewritten: load the index from its file again, which compares it with the snapshots."""
        self._index = None

    async def grow_index(self) -> bool:
        """Index a little. Returns whether more may be left."""
        async with self._idle_turn() as index:
            return await index.grow(self.end_offset)

    async def save_index(self) -> None:
        """Bring the index's file up to date, if this node has one. Raises OSError."""
        async with self._idle_turn() as index:
            index.trim()
            await index.save()

    @asynccontextmanager
    async def _idle_turn(self) -> AsyncIterator[PastIndex]:
        await budget.wait(budget.BACKGROUND)
        async with self._turn:
            self._is_idle_work = True
            try:
                yield (await self._reader()).index
            finally:
                self._is_idle_work = False

    async def _pause_in_turn(self) -> None:
        """Pause within a turn. Background work becomes urgent when a query is waiting for its own turn."""
        is_background = self._is_idle_work and not self._turn.statistics().tasks_waiting
        await budget.wait(budget.BACKGROUND if is_background else budget.BULK)

    async def _reader(self) -> SelectedReader:
        """A reader for the task that has the turn. If a snapshot has replaced the log and the image, the index is
        reset.
        """
        await self._pause_in_turn()
        is_lenient = self.present.is_lenient
        if self._index is None or self._index[0]() is not self.present:
            self._index = ref(self.present), PastIndex(self._store, self._pause_in_turn, lenient=is_lenient)
        index = self._index[1]
        await index.load()
        return SelectedReader(self._store, index, is_lenient)

    async def _drop_unused(self) -> None:
        while True:
            await self._used.wait()
            self._used = trio.Event()
            with trio.move_on_after(IDLE_S):
                await self._used.wait()
                continue
            self._kept = None

    def offset_of(self, moment: Moment | None, key: str) -> int:
        """The offset of a moment that can be read; None is now. Raises as `check` does."""
        offset = self.end_offset if moment is None else self.locate(moment)
        if isinstance(moment, Time) and offset < self.start_offset:
            raise self.compacted(key, f"the log no longer reaches back to {moment}")
        self.check(offset, key)
        return offset

    def locate(self, moment: Moment) -> int:
        """The offset of a moment. For a time whose records are no longer kept, it is -1."""
        if not isinstance(moment, Time):
            return moment
        offset = first_at(self._store, moment.ms, self.end_offset)
        if offset == self.start_offset > 0 and (base := self._base(offset)) is not None:
            header = next(self._store.snapshot_batches(base)).control[0]
            if isinstance(header, SnapshotHeader) and header.last_contained_log_timestamp >= moment.ms:
                return -1
        return offset

    def check(self, offset: int, key: str) -> None:
        """Raise RefusedError for an offset that cannot be read: BAD_ARGUMENT past the end, OFFSET_COMPACTED if it is no
        longer kept. `key` names the option or argument that has the offset."""
        if offset > self.end_offset:
            raise RefusedError(
                "BAD_ARGUMENT",
                f"offset {offset} is past the end, {self.end_offset}",
                details={"key": key},
                hint="STATUS",
            )
        if offset < self.start_offset:
            raise self.compacted(key)

    def compacted(self, key: str, problem: str | None = None) -> RefusedError:
        """The refusal for an offset that is no longer kept; `key` as in `check`. `problem` starts its message."""
        hint = f"FETCH since={self.start_offset}" if key == "since" else f"{key}={self.start_offset}"
        refusal = errors.offset_compacted(self.start_offset, hint)
        message = f"{problem or refusal.message}: {self.describe_start()}"
        return RefusedError(refusal.code, message, hint=hint, details=refusal.details)

    def describe_start(self) -> str:
        """Say from which time on the changes are known, and how to get more. For a log that has lost its start."""
        was_replaced = isinstance(self._store, Store) and self._store.was_log_replaced
        return history_start.describe_node(self.start_offset, self._start_ms(), was_log_replaced=was_replaced)

    def _start_ms(self) -> int | None:
        """The time of the first kept record, or of the present state if there is no record; None if it is unknown."""
        start = self.start_offset
        if start > self.end_offset:
            return None  # A downloaded snapshot is being loaded.
        if start == self.end_offset:
            return self.present.timestamp_ms
        try:
            return timestamp_ms(self._store.read(start, Offset(start + 1), 1)[0].body)
        except ReadError:
            return None

    def start_of_span(self, end_offset: int) -> int:
        """The offset of the last snapshot below `end_offset`, or else the first that is kept."""
        base = self._base(end_offset - 1)
        return max(self.start_offset, 0 if base is None else base.offset)

    @asynccontextmanager
    async def state_at(self, end_offset: int, selection: Selection | None = None) -> AsyncIterator[MetadataImage]:
        """The state after everything below `end_offset`. It must not be used across an await. With a `selection`, it
        may lack all else. Raises as `check` does."""
        self.check(end_offset, "at")
        if end_offset == self.end_offset:
            yield self.present
            return
        async with self._turn:
            reader = await self._reader()
            self.check(end_offset, "at")  # the log may have been trimmed while another reader was at work
            if selection is not None:
                image = await reader.load(self._base(end_offset), selection)
                async for _ in reader.replay(image, end_offset, selection):
                    pass
                yield image
                return
            image = await self._scratch(end_offset)
            is_whole = image.end_offset == end_offset
            async for _ in self._replay(image, end_offset):
                pass
            if is_whole:
                self._keep(image)
            yield image

    async def steps(
        self, since: int, end_offset: int, selection: Selection | None = None, *, for_words: bool = False
    ) -> AsyncGenerator[Step, None]:
        """What the records in `[since, end_offset)` changed: everything, or at least what is selected. The caller must
        close the generator.

        `for_words` replays the rest of the last batch too, which may explain its start; implied changes may be
        missing then. Other readers wait meanwhile, so the caller must not wait for anything while it iterates. Raises
        RefusedError (OFFSET_COMPACTED).
        """
        if since >= end_offset:
            return
        async with self._turn:
            reader = await self._reader()
            if since >= self.start_offset and await reader.is_without_changes(since, end_offset):
                return
            batch_end = reader.batch_at(end_offset - 1).end_offset
            stop = batch_end if for_words else end_offset
            if selection is None and (keys := await reader.keys_between(since, end_offset)) is not None:
                selection = Selection(keys)
            if selection is None:
                image = await self._scratch(since)
                replayed = self._replay(image, stop)
            else:
                self.check(since, "since")
                image = await reader.load(self._base(since), selection)
                replayed = reader.replay(image, stop, selection)
            async with aclosing(replayed):
                async for step in replayed:
                    yield _between(step, since, end_offset)
            if selection is None and stop == batch_end:
                self._keep(image)

    async def start_of_last(self, count: int, end_offset: int) -> int:
        """An offset after which about `count` records below `end_offset` changed something; or the first that is
        kept."""
        async with self._turn:
            index = (await self._reader()).index
            while end_offset > self.start_offset:
                start = self.start_of_span(end_offset)
                for piece in reversed([piece async for piece in index.log_pieces(start, end_offset)]):
                    count -= min(piece.count, end_offset - piece.start)
                    if count <= 0:
                        return max(piece.start, start)
                end_offset = start
        return self.start_offset

    async def ranges_with_changes(self, start: int, end_offset: int) -> list[tuple[int, int]]:
        """The parts of the kept log in `[start, end_offset)` that are not runs of NoOps. Raises as `steps`."""
        async with self._turn:
            pieces = (await self._reader()).index.log_pieces(max(start, self.start_offset), end_offset)
            return [(piece.start, piece.end) async for piece in pieces]

    async def chunks(self, since: int, end_offset: int) -> AsyncGenerator[tuple[Sequence[Change], int], None]:
        """What the records in `[since, end_offset)` changed, in parts, each with the offset at which the next starts.

        Between two parts other readers may go on, so the caller may take its time. Raises RefusedError
        (OFFSET_COMPACTED), also if the log is trimmed meanwhile.
        """
        at = since
        while at < end_offset:
            found: list[Change] = []
            async with self._turn:
                image = await self._scratch(at)
                async with aclosing(self._replay(image, end_offset)) as replayed:
                    async for step in replayed:
                        found += _between(step, since, end_offset).changes
                        if step.ends_batch and len(found) >= PIECE_CHANGES:
                            break
                at = image.end_offset
                self._keep(image)
                del image
            yield _without_rows(found), at

    # --- the scratch image --------------------------------------------------------------------------------------------

    def _keep(self, image: MetadataImage) -> None:
        self._kept = image
        self._used.set()

    async def _scratch(self, at: int) -> MetadataImage:
        """An image that ends at `at`, or with the last batch before it; the caller may change it."""
        image, self._kept = self._kept, None
        if image is None or not self.start_of_span(at + 1) <= image.end_offset <= at:
            del image
            image = await self._load(at)
        async for _ in self._replay(image, at, whole=True):
            pass
        return image

    def _base(self, at: int) -> OffsetAndEpoch | None:
        """The newest kept snapshot at or below `at`."""
        snapshots = self._store.snapshots
        count = bisect_right(snapshots, at, key=lambda snapshot: snapshot[0].offset)
        return snapshots[count - 1][0] if count else None

    async def _load(self, at: int) -> MetadataImage:
        """A new image, of the last snapshot at or below `at`. Raises StorageError if that is corrupt."""
        old_images, is_lenient = self._loader.old_images, self.present.is_lenient
        while old_images.free_slice():  # the scratch image before this one
            await budget.wait(budget.BULK)
        self._unchecked_records = 0
        base = self._base(at)
        if base is None:
            image = MetadataImage(lenient=is_lenient, packed=True)
            old_images.add(image)
        else:
            loading = SnapshotImage(
                base, self._store.snapshot_batches(base), old_images, lenient=is_lenient, packed=True
            )
            while loading.load_piece():
                await self._grew(from_log.PIECE_RECORDS)
            image = loading.image
        image.recent_changes.recording = False
        return image

    async def _grew(self, records: int) -> None:
        """Note that the scratch image has grown by `records`. Raises RefusedError if the node would run short of
        memory.
        """
        self._unchecked_records += records
        if self._unchecked_records >= ROOM_RECORDS:
            self._unchecked_records = 0
            check_room()
        await budget.wait(budget.BULK)

    async def _replay(
        self, image: MetadataImage, end_offset: int, *, whole: bool = False
    ) -> AsyncGenerator[Step, None]:
        """Replay up to `end_offset`. A batch that goes beyond is replayed in part, or with `whole` not at all.

        The steps of a batch come when all of it is replayed, because its later records may explain the earlier ones.
        """
        while image.end_offset < end_offset:
            if image.end_offset < self.start_offset:  # trimmed meanwhile, or before this reader had its turn
                raise self.compacted("since")
            for batch in self._store.read_runs(Offset(image.end_offset), Offset(end_offset), READ_BYTES):
                if isinstance(batch, NoOpRun):
                    from_log.replay(image, batch)
                    await budget.wait(budget.BULK)
                    continue
                if whole and batch.end_offset > end_offset:
                    return
                if batch.control:
                    image.skip(batch.end_offset, batch.leader_epoch, batch.control)
                    continue
                origins, at, time_ms = OriginReader(), int(batch.base_offset), timestamp_ms(batch.body)
                image.batch_offset, steps = at, []
                for records, values in decode_pieces(batch.body, PIECE_RECORDS, lenient=image.is_lenient):
                    if at >= end_offset:
                        break
                    operations = origins.operations(records, at)
                    del records[max(0, end_offset - at) :]
                    changes = image.replay(
                        at, batch.leader_epoch, time_ms, records, values, goes_on=at != batch.base_offset
                    )
                    steps.append(Step(at, time_ms, changes, operations, image.end_offset == batch.end_offset))
                    at += len(records)
                    await self._grew(len(records))
                for step in steps:
                    yield step
                    await budget.wait(budget.BULK)


def _without_rows(changes: list[Change]) -> list[Change]:
    """Let changes refer to empty tables, so that a slow watcher does not keep a whole scratch image alive."""
    empty: dict[str, Table[Any, Any]] = {}
    for change in changes:
        if (noun := change.table.noun) not in empty:
            empty[noun] = Table(noun, change.table.journal, watched=True)
        change.table = empty[noun]
    return changes


def _between(step: Step, since: int, end_offset: int) -> Step:
    """The step with only the changes in `[since, end_offset)`."""
    if since <= step.base_offset and step.base_offset + len(step.operations) <= end_offset:
        return step
    return attrs.evolve(step, changes=[change for change in step.changes if since <= change.offset < end_offset])
