"""The tasks with which a running node checks its files and repairs them. `yakt.storage.scrub` explains the method.

Three tasks run side by side. One reads all files slowly. Another only compares their names and sizes, but often,
because writes that are acknowledged into a deleted segment cannot wait for the end of a pass. The third repairs what
those two and ordinary reads have found.
"""

import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from itertools import count
from typing import TypeVar, assert_never

import trio

from yakt import budget
from yakt.errors import ReadError, RefusedError
from yakt.ids import Instant
from yakt.logger import logger
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.net.log_limiter import LogLimiter
from yakt.node.snapshots import InThread, Snapshots
from yakt.storage import format as fmt
from yakt.storage.damage import DAMAGE_ERRNOS, FileDamage
from yakt.storage.disk import FileStatus
from yakt.storage.scan import HEADER_SIZE
from yakt.storage.scrub.check import ExpectedFile, begin_check, check_status
from yakt.storage.scrub.plan import Rewrite, Roll, Step, Trim, WriteSnapshot, next_step
from yakt.storage.store import Store
from yakt.tasks import ContainFailure, start_supervised

BYTES_PER_S = 128 << 10
READ_BYTES = 256 << 10
"""The size of a read. The scrubber pauses only after this much, because waking up costs more than checking."""
FILE_BYTES_MIN = 24 << 10
"""A smaller file counts as this size, for the cost of opening it."""
PIECE_BYTES = 16 << 10
"""How much is checked before other tasks may run: about 0.2 ms of work if the batches are small."""
PAUSE_S = 5.0
"""The pause between two passes."""
WATCH_S = 1.0
WATCH_ALL_EVERY = 5
"""The name and size of the active segment are checked every WATCH_S, and those of all files every fifth time."""
SETTLE_S = 0.25
"""The pause after a roll, in which the segment's last records normally commit, so that one snapshot is enough. Also the
pause after a snapshot, in which followers and brokers fetch past its end, so that they need not download it."""
RETRY_S = 1.0
STOP_S = 10.0
"""How long a repair may delay a controlled shutdown."""

FOUND = "a file is damaged"
REPAIRED = "a damaged file was repaired from memory: check the disk"
_DISPLACED = (
    "is no longer the file that this node has locked, so the data directory was moved, deleted or unmounted, and "
    "nothing is repaired: put the directory back; if only this file was deleted, restart the node"
)
_T = TypeVar("_T")


async def _in_abandoned_thread(work: Callable[[], None]) -> None:
    """A read from a failing disk may hang, and must not keep the node from stopping."""
    await trio.to_thread.run_sync(work, abandon_on_cancel=True)


class Scrubber:
    """Checks and repairs the files of one store. `in_thread` runs the calls that wait for the disk."""

    def __init__(self, store: Store, snapshots: Snapshots, in_thread: InThread = _in_abandoned_thread) -> None:
        self._store, self._files, self._damage = store, store.files, store.damage
        self._snapshots, self._in_thread = snapshots, in_thread
        self._wanted = trio.Event()
        self._repairing = trio.Lock()
        self._is_displaced = False
        self._bytes_since_pause = 0
        self._obstacle: str | None = None
        """Why the last attempt to repair has not finished."""
        self._repaired: list[FileDamage] = []
        """The repairs that are not logged yet."""
        self._log_limiter = LogLimiter()
        self._damage.on_found, self._damage.on_repaired = self._on_found, self._on_repaired
        snapshots.is_urgent = lambda: bool(self._damage.unrepaired)
        for damage in self._damage.unrepaired.values():
            self._on_found(damage)

    @property
    def repairs(self) -> int:
        """How many damaged files were repaired since the process started."""
        return self._damage.repairs

    def troubles(self) -> list[Reason]:
        """The reason for HEALTH, while damage is not repaired."""
        path, damaged = self._files.system.path, list(self._damage.unrepaired.values())
        if self._is_displaced:
            return [Reason(ReasonCode.LOG_DAMAGED, f"{path(fmt.LOCK)} {_DISPLACED}")]
        if not damaged:
            return []
        first, more = damaged[0], f", and {len(damaged)} files are damaged in all" if len(damaged) > 1 else ""
        text = (
            f"{path(first.name)} is damaged at byte {first.position} ({first.reason}){more}; keep this node running, "
            f"because it repairs the damage from its memory{f'; {self._obstacle}' if self._obstacle else ''}"
        )
        return [Reason(ReasonCode.LOG_DAMAGED, text)]

    async def run(self) -> None:
        """Check and repair until cancelled."""
        async with trio.open_nursery() as nursery:
            start_supervised(nursery, "scrubbing", self._keep_scrubbing)
            start_supervised(nursery, "watching the files", self._keep_watching)
            start_supervised(nursery, "repairing", self._keep_repairing)

    async def repair_before_stopping(self) -> None:
        """Look for missing files once more, and repair all known damage while the image still exists."""
        with trio.move_on_after(STOP_S), ContainFailure("repairing"):
            with trio.move_on_after(WATCH_S):
                await self.check_quickly()
            await self.repair()

    # --- finding damage ---

    async def _keep_scrubbing(self) -> None:
        while True:
            await trio.sleep(PAUSE_S)
            await self.scrub()

    async def _keep_watching(self) -> None:
        for number in count(1):
            await trio.sleep(WATCH_S)
            if number % WATCH_ALL_EVERY:
                await self.check_statuses([self._files.active_segment])
            else:
                await self.check_quickly()

    async def check_quickly(self) -> None:
        """Find the files that were deleted, replaced or emptied, without reading them all.

        An active segment that was emptied, as logrotate does it, has the right size again after the next append. But
        it then starts with zeros.
        """
        await self.check_statuses(self._files.names())
        await self._check_contents(self._files.active_segment, is_paced=False, limit=HEADER_SIZE)

    async def scrub(self) -> None:
        """Read all files once, at BYTES_PER_S."""
        self._bytes_since_pause = 0
        for name in self._files.names():
            if name not in self._damage.unrepaired and not self._is_displaced:
                await self._check_contents(name, is_paced=True)

    async def check_statuses(self, names: Sequence[str]) -> None:
        """Check that these files exist, have the right sizes, and are the ones to which the node writes."""
        files = [file for name in names if (file := self._files.expected(name)) is not None]
        statuses = await self._in_own_directory(lambda: [self._status(file.name) for file in files])
        for before, status in zip(files, statuses or (), strict=False):
            is_unchanged = isinstance(status, FileStatus) and check_status(before, before, *status) is None
            if is_unchanged or (after := self._if_same_version(before)) is None:
                continue
            if isinstance(status, OSError):
                damage = self._damage_of(status, before.name, before.damage)
            else:
                damage = check_status(before, after, *status)
            if damage is not None:
                self._damage.report(damage)

    async def _check_contents(self, name: str, *, is_paced: bool, limit: int = sys.maxsize) -> bool:
        """Read a file, up to `limit` bytes, and report its damage. Returns whether they are known to be intact."""
        if (file := self._files.expected(name)) is None:
            return False
        check, damage, end = begin_check(file), None, min(file.size, limit)
        for position in range(0, end, READ_BYTES):
            size = min(READ_BYTES, end - position)
            data = await self._in_own_directory(partial(self._read, name, position, size))
            if data is None or (now := self._if_same_version(file)) is None:
                return False
            if isinstance(data, OSError):
                if (damage := self._damage_of(data, name, check.damage)) is None:
                    return False
                break
            if isinstance(file.contents, bytes) and now.contents != file.contents:
                return False  # The node has overwritten the file in place during the read.
            for start in range(0, len(data), PIECE_BYTES):
                if start:
                    await budget.wait(budget.BACKGROUND if is_paced else budget.BULK)
                damage = damage or check.feed(data[start : start + PIECE_BYTES])
            if damage is not None or len(data) < size:
                break
            if is_paced:
                await self._pace(size)
        if self._if_same_version(file) is None:
            return False
        if damage is None and end == file.size:
            damage = check.finish()
        if damage is not None:
            self._damage.report(damage)
        return damage is None

    async def _pace(self, size: int) -> None:
        self._bytes_since_pause += max(size, FILE_BYTES_MIN)
        if self._bytes_since_pause >= READ_BYTES:
            await trio.sleep(self._bytes_since_pause / BYTES_PER_S)
            self._bytes_since_pause = 0

    def _status(self, name: str) -> FileStatus | OSError:
        try:
            return self._files.system.status(name)
        except OSError as exc:
            return exc

    def _read(self, name: str, position: int, size: int) -> bytes | OSError:
        try:
            return self._files.system.read_uncached(name, position, size)
        except OSError as exc:
            return exc

    def _if_same_version(self, before: ExpectedFile) -> ExpectedFile | None:
        """What the file must contain now; None if the node has truncated, replaced or deleted it since `before`."""
        now = self._files.expected(before.name)
        return now if now is not None and now.version is before.version else None

    def _damage_of(self, error: OSError, name: str, describe: Callable[[str], FileDamage]) -> FileDamage | None:
        if error.errno in DAMAGE_ERRNOS:
            return describe(DAMAGE_ERRNOS[error.errno])
        now, path = Instant(trio.current_time()), self._files.system.path(name)
        text = "a file cannot be checked for damage"
        self._log_limiter.log(logger.warning, "check", now, text, file=path, reason=error.strerror)
        return None

    async def _in_own_directory(self, work: Callable[[], _T]) -> _T | None:
        """Run `work` in a thread. Returns None unless the directory was this node's own both before and after it."""
        results: list[_T] = []

        def run() -> None:
            if not self._files.system.has_lost_lock(fmt.LOCK):
                result = work()
                if not self._files.system.has_lost_lock(fmt.LOCK):
                    results.append(result)

        await self._in_thread(run)
        if not results and not self._is_displaced:
            logger.warning(f"{fmt.LOCK} {_DISPLACED}", directory=self._files.system.path(""))
        self._is_displaced = not results
        return results[0] if results else None

    def _on_found(self, damage: FileDamage) -> None:
        offset = {} if damage.offset is None else {"offset": damage.offset}
        path = self._files.system.path(damage.name)
        logger.warning(FOUND, file=path, byte=damage.position, **offset, reason=damage.reason)
        self._wanted.set()

    # --- repairing ---

    def _on_repaired(self, damage: FileDamage) -> None:
        """The store calls this in the middle of a change, when the new start of the log is not known yet."""
        self._repaired.append(damage)
        self._wanted.set()

    async def _keep_repairing(self) -> None:
        while True:
            if not self._damage.unrepaired:
                await self._wanted.wait()
            self._wanted = trio.Event()
            await self.repair()
            await trio.sleep(RETRY_S if self._damage.unrepaired else SETTLE_S)

    async def repair(self) -> None:
        """Repair as much as is possible now. Raises StorageError if a write fails."""
        async with self._repairing:
            if self._damage.unrepaired:
                # Whatever has deleted one file has probably deleted others. The repair must cover them all, or it would
                # report success while acknowledged writes are still in no file.
                await self.check_statuses(self._files.names())
            obstacle, old_names = None, set(self._files.names())
            while obstacle is None and self._damage.unrepaired:
                obstacle = await self._take_step(old_names)
            if obstacle is not None and self._obstacle is None:
                logger.warning("damage cannot be repaired yet", reason=obstacle)
            self._obstacle = obstacle
            repaired, self._repaired = self._repaired, []
            for damage in repaired:
                path = self._files.system.path(damage.name)
                logger.warning(REPAIRED, file=path, history_starts_at=self._store.start_offset)

    def _next_step(self) -> Step | None:
        applied = None
        with suppress(RefusedError):
            applied = self._snapshots.applied_id()
        return next_step(self._files.state(applied))

    async def _take_step(self, old_names: set[str]) -> str | None:
        """Carry out the next step, unless the node's state changes meanwhile. Returns what prevents the repair.

        `old_names` are the files from before this attempt. If a newer snapshot is damaged too, the attempt ends, so
        that a disk that damages every file does not cause an endless loop.
        """
        step = self._next_step()
        if self._snapshots.driver.loader.image.skipped and not isinstance(step, Roll | Rewrite):
            return "the log has records that this release cannot put into a snapshot: use a newer release of YAKt"
        if step is None:
            return "the repair finishes when the last records of the log are committed, which needs a leader"
        if isinstance(step, Trim):
            name = fmt.snapshot_name(step.snapshot_id)
            if not await self._check_contents(name, is_paced=False):
                if name in old_names and name in self._damage.unrepaired:
                    old_names.remove(name)
                    return None
                return f"the snapshot {self._files.system.path(name)} could not be verified"
        size = self._snapshot_size_estimate() if isinstance(step, WriteSnapshot) else 0
        obstacle = await self._in_own_directory(partial(self._files.why_not_writable, size))
        if self._is_displaced:
            return "the data directory is not in its place"
        if obstacle is None and step == self._next_step():
            try:
                await self._carry_out(step)
            except (RefusedError, ReadError) as exc:
                return f"no snapshot can be written: {exc}"
        return obstacle

    def _snapshot_size_estimate(self) -> int:
        """A generous estimate, because a disk that fills up during the snapshot would end the node."""
        newest = self._store.newest_snapshot
        return (0 if newest is None else newest.size) + self._store.bytes_since_snapshot

    async def _carry_out(self, step: Step) -> None:
        match step:
            case Roll():
                self._files.roll()
                await trio.sleep(SETTLE_S)
            case Rewrite(name=name):
                self._files.rewrite(name)
            case WriteSnapshot():
                await self._snapshots.take()
                await trio.sleep(SETTLE_S)
            case Trim(snapshot_id=snapshot_id):
                self._files.trim(snapshot_id, self._snapshots.driver.environment.wall_ms())
                self._snapshots.note_trimmed(snapshot_id)
            case _:
                assert_never(step)
