"""Past states: the metadata as it was at an offset, and all changes since an offset, from the kept snapshots and log.

Both are made by replaying the log on a scratch image. There is one reader at a time, and it lets other tasks run every
few milliseconds, so that commits are not delayed. The scratch image is kept for a while, because the next query is
often about a later offset and can go on from there.
"""

import time
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import aclosing, asynccontextmanager

import attrs
import trio

from yakt.batch import SnapshotHeader
from yakt.errors import RefusedError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.image.image import MetadataImage
from yakt.image.tables import Change
from yakt.metadata import errors
from yakt.metadata.codec import decode_pieces
from yakt.metadata.moments import Moment, Time
from yakt.metadata.records import NoOpRecord, Record
from yakt.metadata.tags import OriginReader, OriginTag
from yakt.node.loader import Loader
from yakt.node.past.record_times import first_at
from yakt.node.snapshot_image import SnapshotImage
from yakt.queries.history_filter import HistoryFilter
from yakt.storage.store import Store
from yakt.wire.batch import timestamp_ms

READ_BYTES = 64 * 1024
PIECE_RECORDS = 100
"""How many records are replayed between two looks at the clock: about a millisecond of work."""
SLICE_S = 0.002
"""How long this works before other tasks run."""
CHUNK_CHANGES = 20_000
"""How many changes are read for a watcher before another reader may go on."""
IDLE_S = 30.0
"""How long the scratch image is kept for the next query."""
_NOTHING = NoOpRecord()


@attrs.frozen
class Step:
    """What some records of one batch changed, when the batch was appended, and who sent the commands."""

    base_offset: int
    time_ms: int
    changes: Sequence[Change]
    origins: Sequence[OriginTag | None]
    ends_batch: bool

    def origin(self, offset: int) -> OriginTag | None:
        """Who sent the command of the record at `offset`; None if it is not known."""
        place = offset - self.base_offset
        return self.origins[place] if 0 <= place < len(self.origins) else None


class History:
    """Past states of one node. It reads only what is committed and applied."""

    def __init__(self, store: Store, loader: Loader) -> None:
        self._store = store
        self._loader = loader
        self._turn = trio.CapacityLimiter(1)
        self._kept: MetadataImage | None = None
        """The scratch image that the last reader left. It ends with a whole operation; see `_keep`."""
        self._used = trio.Event()
        self._slice_began = 0.0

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
        """Drop the scratch image when it has not been used for a while; until cancelled."""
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
            refusal = self.compacted(key)
            message = f"the log no longer reaches back to {moment}: {refusal.message}"
            raise RefusedError(refusal.code, message, hint=refusal.hint, details=refusal.details)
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

    def compacted(self, key: str) -> RefusedError:
        """The refusal for an offset that is no longer kept; `key` as in `check`."""
        hint = f"FETCH since={self.start_offset}" if key == "since" else f"{key}={self.start_offset}"
        return errors.offset_compacted(self.start_offset, hint)

    def spans(self) -> list[tuple[int, int]]:
        """The kept log as ranges of offsets that begin at snapshots, oldest first. Each can be replayed on its own."""
        starts = sorted({int(self.start_offset), *(int(one.offset) for one, _ in self._store.snapshots)})
        starts = [start for start in starts if self.start_offset <= start < self.end_offset]
        ends = [*starts, int(self.end_offset)][1:]
        return list(zip(starts, ends, strict=True))

    @asynccontextmanager
    async def state_at(self, end_offset: int) -> AsyncIterator[MetadataImage]:
        """The state after everything below `end_offset`. It must not be used across an await. Raises as `check`
        does."""
        self.check(end_offset, "at")
        if end_offset == self.end_offset:
            yield self.present
            return
        async with self._turn:
            self.check(end_offset, "at")  # the log may have been trimmed while another reader was at work
            image = await self._scratch(end_offset, None)
            is_whole = image.end_offset == end_offset
            async for _ in self._replay(image, end_offset, None):
                pass
            if is_whole:
                self._keep(image)
            yield image

    async def steps(
        self, since: int, end_offset: int, about: HistoryFilter | None = None
    ) -> AsyncGenerator[Step, None]:
        """What the records in `[since, end_offset)` changed: everything, or what concerns one entity. To be closed.

        Other readers wait meanwhile, so the caller must not wait for anything while it iterates. Raises RefusedError
        (OFFSET_COMPACTED).
        """
        async with self._turn:
            image = await self._scratch(since, about)
            is_whole = True
            async with aclosing(self._replay(image, end_offset, about)) as replayed:
                async for step in replayed:
                    is_whole = step.ends_batch
                    yield _since(step, since)
            if about is None and is_whole:
                self._keep(image)

    async def chunks(self, since: int, end_offset: int) -> AsyncGenerator[tuple[Sequence[Change], int], None]:
        """What the records in `[since, end_offset)` changed, in parts, each with the offset at which the next begins.

        Between two parts other readers may go on, so the caller may take its time. Raises RefusedError
        (OFFSET_COMPACTED), also if the log is trimmed meanwhile.
        """
        at = since
        while at < end_offset:
            found: list[Change] = []
            async with self._turn:
                image = await self._scratch(at, None)
                async with aclosing(self._replay(image, end_offset, None)) as replayed:
                    async for step in replayed:
                        found += _since(step, since).changes
                        if step.ends_batch and len(found) >= CHUNK_CHANGES:
                            break
                at = image.end_offset
                self._keep(image)
            yield found, at

    # --- the scratch image --------------------------------------------------------------------------------------------

    def _keep(self, image: MetadataImage) -> None:
        self._kept = image
        self._used.set()

    async def _scratch(self, at: int, about: HistoryFilter | None) -> MetadataImage:
        """An image that ends at `at`, or with the last batch before it; the caller may change it."""
        self._slice_began = time.perf_counter()
        base = self._base(at)
        kept, self._kept = self._kept, None
        lowest = max(self.start_offset, 0 if base is None else base.offset)
        if about is None and kept is not None and lowest <= kept.end_offset <= at:
            image = kept
        else:
            del kept
            if base is None:
                image = MetadataImage(lenient=self.present.is_lenient)
                self._loader.old_images.add(image)
            else:
                image = await self._load(base, about)
            image.recent_changes.recording = False
        async for _ in self._replay(image, at, about, whole=True):
            pass
        return image

    def _base(self, at: int) -> OffsetAndEpoch | None:
        """The newest kept snapshot at or below `at`."""
        ids = [snapshot_id for snapshot_id, _ in self._store.snapshots if snapshot_id.offset <= at]
        return max(ids, default=None, key=lambda snapshot_id: snapshot_id.offset)

    async def _load(self, snapshot_id: OffsetAndEpoch, about: HistoryFilter | None) -> MetadataImage:
        """The image of a snapshot. Raises StorageError if the snapshot is damaged."""
        batches = self._store.snapshot_batches(snapshot_id)
        needs = None if about is None else about.needs
        loading = SnapshotImage(snapshot_id, batches, needs, self._loader.old_images, lenient=self.present.is_lenient)
        while loading.load_slice():
            await self.pause()
        return loading.image

    async def _replay(
        self, image: MetadataImage, end_offset: int, about: HistoryFilter | None, *, whole: bool = False
    ) -> AsyncGenerator[Step, None]:
        """Replay up to `end_offset`. A batch that goes beyond is replayed in part, or with `whole` not at all."""
        while image.end_offset < end_offset:
            if image.end_offset < self.start_offset:  # trimmed meanwhile, or before this reader had its turn
                raise self.compacted("since")
            for batch in self._store.read(Offset(image.end_offset), self.end_offset, READ_BYTES):
                if batch.base_offset >= end_offset or (whole and batch.end_offset > end_offset):
                    return
                if batch.control:
                    image.skip(batch.end_offset, batch.leader_epoch)
                    continue
                origins, at, time_ms = OriginReader(), int(batch.base_offset), timestamp_ms(batch.body)
                for records, values in decode_pieces(batch.body, PIECE_RECORDS, lenient=image.is_lenient):
                    if at >= end_offset:
                        return
                    whose = [origins.next(record) for record in records]
                    del records[max(0, end_offset - at) :]
                    wanted: Sequence[Record] = records
                    if about is not None:
                        wanted, values = [one if about.needs(one) else _NOTHING for one in records], []
                    changes = image.replay(
                        at, batch.leader_epoch, time_ms, wanted, values, goes_on=at != batch.base_offset
                    )
                    yield Step(at, time_ms, changes, whose, image.end_offset == batch.end_offset)
                    at += len(records)
                    await self.pause()

    async def pause(self) -> None:
        """Let other tasks run if this one has worked for SLICE_S."""
        if time.perf_counter() - self._slice_began >= SLICE_S:
            await trio.lowlevel.checkpoint()
            self._slice_began = time.perf_counter()


def _since(step: Step, since: int) -> Step:
    """The step without the changes below `since`."""
    if step.base_offset >= since:
        return step
    return attrs.evolve(step, changes=[change for change in step.changes if change.offset >= since])
