"""Keeps brokers of another lineage away from this cluster, and reports them. `yakt.raft.broker_lineage` has the rule.

Theory of operation. Every node screens a broker's fetch before the core sees it, because even a refusal from the core
names this cluster's epoch, and a broker never returns to a lower one. The fan-out needs no screening: it takes only
connections whose last fetch was served.

    the log fits ----> the fetch goes on, and the broker may register
    it is foreign ---> the fetch fails after HOLD_S, in the broker's own epoch, and the broker asks another node
    unknown ---------> the node confirms its high watermark as for a linearizable read, and judges again

A refused broker stays at its offset while this log grows and is trimmed, so its log may come to look like a prefix.
Each node therefore stores where the foreign logs end. Anybody who may fetch can forge such an entry, so an entry counts
only for that disk, in that epoch and up to that offset, and not for a broker that is registered here.
"""

import math
from collections import Counter
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from functools import partial

import attrs
import trio

from yakt.errors import CodecError, RefusedError, StorageError
from yakt.ids import Epoch, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.logger import logger
from yakt.metadata import errors
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.net.log_limiter import LogLimiter
from yakt.node.observers.shared_responses import Request
from yakt.node.replica.driver import Driver
from yakt.node.replica.refused_brokers import LOG_KEYS
from yakt.raft import broker_lineage
from yakt.raft.broker_lineage import Verdict
from yakt.raft.messages import FetchRequest
from yakt.storage.foreign_logs import ForeignLogsFile

HOLD_S = 0.3
"""How long a fetch waits before it fails. The broker sends the next one almost at once."""
FIRST_FETCH_WAIT_S = 3.0
"""How long a registration waits for its broker's first fetch. A broker reconnects within a second."""
REPORT_S = 60.0
"""A broker is reported for this long after its last fetch, which spans a restart of the broker."""
SAVE_PAUSE_S = 1.0
BROKERS_MAX = 5000
"""The most logs that are remembered. The one that has been silent for longest is forgotten first."""
NAMED_MAX = 20


@attrs.frozen
class _ForeignLog:
    """Where a foreign log ends, with the time and this node's high watermark at the broker's last fetch."""

    end: OffsetAndEpoch
    seen_at: float = -math.inf
    seen_at_offset: int = 0

    def may_end_at(self, end: OffsetAndEpoch) -> bool:
        """Whether this log can end at `end` now. A power failure at the broker may have shortened it."""
        return end.epoch == self.end.epoch and 0 < end.offset <= self.end.offset


class ForeignBrokers:
    """What one node knows about the logs of its brokers. `keep_confirming` and `keep_saving` must be running.

    `confirm` waits as a linearizable read does, and `in_thread` runs a call that blocks on the disk.
    """

    def __init__(
        self,
        driver: Driver,
        file: ForeignLogsFile,
        confirm: Callable[[], Awaitable[None]],
        in_thread: Callable[[Callable[[], None]], Awaitable[None]],
    ) -> None:
        self._driver = driver
        self._file = file
        self._confirm = confirm
        self._in_thread = in_thread
        self._foreign = {replica: _ForeignLog(end) for replica, end in _load(file).items()}
        self._unknown: dict[ReplicaKey, OffsetAndEpoch] = {}
        """The logs that wait for the next confirmation."""
        self._accepted: dict[int, Counter[ReplicaKey]] = {}
        """By broker id, the open connections whose last fetch has passed."""
        self._needs_confirmation = trio.Event()
        self._needs_saving = trio.Event()
        self._waiting = trio.lowlevel.ParkingLot()
        self._log_limiter = LogLimiter()

    # --- Fetches

    async def screen(self, replica: ReplicaKey, request: Request) -> bool:
        """Whether the core may answer a broker's request. Does not wait if the broker's log fits."""
        if self._passes(replica, request):
            return True
        with trio.move_on_after(HOLD_S):
            while True:
                await self._waiting.park()
                if replica not in self._foreign and self._passes(replica, request):
                    return True
        return False

    def _passes(self, replica: ReplicaKey, request: Request) -> bool:
        if request.cluster_id not in (None, self._driver.core.quorum.cluster_id):
            return True  # The core's refusal names no epoch.

        if not isinstance(request, FetchRequest):
            # The request does not say where the broker's log ends. But the snapshot's id, which some leader has offered
            # to the broker, is a committed position too.
            if self._is_refused(replica):
                return False
            return self._fits(replica, request.snapshot_id, request.epoch)

        if not self._fits(replica, OffsetAndEpoch(request.last_fetched_epoch, request.fetch_offset), request.epoch):
            return False
        if self._foreign.pop(replica, None) is not None:
            self._needs_saving.set()
        return True

    def _fits(self, replica: ReplicaKey, end: OffsetAndEpoch, brokers_epoch: Epoch) -> bool:
        if end.offset < 0 or not 0 <= end.epoch <= brokers_epoch:
            return True  # No log ends there, and the core refuses the request.

        # Even a deposed leader knows all that a broker can have received, unless the broker is in a later epoch.
        core = self._driver.core
        is_confirmed = core.leader_high_watermark is not None and brokers_epoch <= core.epoch
        verdict = self._judge(replica, end, is_confirmed=is_confirmed)
        if verdict is Verdict.FOREIGN:
            self._note_foreign(replica, end)
        elif verdict is Verdict.UNKNOWN and len(self._unknown) < BROKERS_MAX:
            self._unknown[replica] = end
            self._needs_confirmation.set()
        return verdict is Verdict.FITS

    def _judge(self, replica: ReplicaKey, end: OffsetAndEpoch, *, is_confirmed: bool) -> Verdict:
        quorum = self._driver.core.quorum
        is_registered = self._driver.loader.image.brokers.get(replica.id) is not None
        known = self._foreign.get(replica)
        if known is not None and known.may_end_at(end) and not is_registered and broker_lineage.applies(quorum):
            return Verdict.FOREIGN
        return broker_lineage.judge(quorum, end, is_confirmed=is_confirmed, is_registered=is_registered)

    def _note_foreign(self, replica: ReplicaKey, end: OffsetAndEpoch) -> None:
        now = self._driver.environment.now()
        before = self._foreign.pop(replica, None)
        self._foreign[replica] = _ForeignLog(end, now, self._driver.high_watermark)
        if len(self._foreign) > BROKERS_MAX:
            del self._foreign[next(iter(self._foreign))]
        if before is None or before.end != end:
            self._needs_saving.set()

        if self._log_limiter.admit(str(replica.id % LOG_KEYS), now, replica.id) is not None:
            reason = describe_foreign([replica.id])
            logger.warning(reason.text, code=reason.code.value, broker_log_end=end.offset, broker_log_epoch=end.epoch)

    def note_accepted(self, before: ReplicaKey | None, after: ReplicaKey | None) -> None:
        """The broker whose fetches pass on one connection has changed. None stands for no broker."""
        if before is not None:
            self._accepted[before.id] -= Counter([before])
            if not self._accepted[before.id]:
                del self._accepted[before.id]
        if after is not None:
            self._accepted.setdefault(after.id, Counter())[after] += 1
            self.wake()

    def wake(self) -> None:
        """Let the waiting requests check again."""
        self._waiting.unpark_all()

    # --- Registrations

    async def check_registration(self, broker_id: int, directories: Collection[Uuid], *, will_fetch: bool) -> None:
        """See `ControllerService.check_broker_lineage`."""
        # A restarted broker knows a leader's id from its disk, so its registration can overtake its first fetch.
        with trio.move_on_after(FIRST_FETCH_WAIT_S):
            while will_fetch and self._awaits_fetch(broker_id):
                await self._waiting.park()

        # A leftover may have the id of a healthy broker. Their directories then tell the two apart.
        for replica in self._refused_with_id(broker_id):
            if broker_id not in self._accepted or replica.directory_id in directories:
                raise errors.invalid_registration(describe_foreign([broker_id]).text)

        # No fetch has come in time. A registration would cancel what an earlier fetch has shown, however long ago.
        was_foreign = any(replica.id == broker_id for replica in self._foreign)
        is_registered = self._driver.loader.image.brokers.get(broker_id) is not None
        if will_fetch and was_foreign and not is_registered and self._awaits_fetch(broker_id):
            raise errors.invalid_registration(describe_foreign([broker_id]).text)

    def _awaits_fetch(self, broker_id: int) -> bool:
        if broker_id in self._accepted or self._refused_with_id(broker_id):
            return False
        core = self._driver.core
        return core.is_leader and broker_lineage.applies(core.quorum)

    def _refused_with_id(self, broker_id: int) -> list[ReplicaKey]:
        return [replica for replica in self._foreign if replica.id == broker_id and self._is_refused(replica)]

    def _is_refused(self, replica: ReplicaKey) -> bool:
        """Whether the broker has recently shown a foreign log, and has neither been served nor registered since."""
        log = self._foreign.get(replica)
        if log is None or self._driver.environment.now() - log.seen_at >= REPORT_S:
            return False
        row = self._driver.loader.image.brokers.get(replica.id)
        has_registered_since = row is not None and row.epoch >= log.seen_at_offset
        return not has_registered_since and replica not in self._accepted.get(replica.id, ())

    def refused_ids(self) -> list[int]:
        """The brokers that this node refuses now, ascending."""
        return sorted({replica.id for replica in self._foreign if self._is_refused(replica)})

    # --- Background tasks

    async def keep_confirming(self) -> None:
        """Judge the logs that are ahead of this node's. On long links, that takes longer than a fetch may wait."""
        while True:
            await self._needs_confirmation.wait()
            self._needs_confirmation = trio.Event()
            asked = self._unknown
            self._unknown = {}

            with suppress(RefusedError):  # Without a leader the logs stay unknown, and their brokers ask again.
                await self._confirm()
                for replica, end in asked.items():
                    if self._judge(replica, end, is_confirmed=True) is Verdict.FOREIGN:
                        self._note_foreign(replica, end)
                self.wake()

    async def keep_saving(self) -> None:
        """Store the ends of the foreign logs whenever they have changed."""
        while True:
            await self._needs_saving.wait()
            self._needs_saving = trio.Event()
            ends = {replica: log.end for replica, log in self._foreign.items()}
            try:
                await self._in_thread(partial(self._file.save, ends))
            except StorageError as exc:
                event = "cannot store which brokers have another lineage"
                self._log_limiter.log(logger.warning, "", self._driver.environment.now(), event, reason=str(exc))
                self._needs_saving.set()
            await trio.sleep(SAVE_PAUSE_S)


def _load(file: ForeignLogsFile) -> dict[ReplicaKey, OffsetAndEpoch]:
    try:
        return file.load()
    except (StorageError, CodecError) as exc:
        logger.warning("cannot read which brokers had another lineage, so they are judged anew", reason=str(exc))
        return {}


def describe_foreign(broker_ids: Collection[int]) -> Reason:
    """The reason for HEALTH and the log, about at least one broker."""
    names = ", ".join(map(str, sorted(broker_ids)[:NAMED_MAX]))
    if len(broker_ids) > NAMED_MAX:
        names += f" and {len(broker_ids) - NAMED_MAX} more"
    subject = f"broker {names} has" if len(broker_ids) == 1 else f"brokers {names} have"
    return Reason(
        ReasonCode.BROKER_OTHER_LINEAGE,
        f"{subject} metadata that this cluster never committed. Such a broker is refused, because it would lose its "
        "partitions here. If the nodes run on empty or wrong disks, stop them and bring the real disks back, or "
        "restore from the broker's metadata log with `yakt snapshot restore`. If the broker is a leftover of an "
        "earlier cluster, stop it, then empty and format its log directories, which deletes its records. After a split "
        "brain or a rollback of disks, move only its directory __cluster_metadata-0 away: it then keeps the partitions "
        "that this cluster knows",
    )
