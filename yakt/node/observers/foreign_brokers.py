"""Keeps brokers of another lineage away from this cluster, and reports them. `yakt.raft.broker_lineage` has the rule.

Theory of operation. Every node screens a broker's fetch before the core sees it, because even a refusal from the core
names this cluster's epoch, and a broker never returns to a lower one. The fan-out needs no screening: it takes only
connections whose last fetch was served.

    the log fits ----> the fetch goes on, and the broker may register
    it is foreign ---> the fetch fails after HOLD_S, in the broker's own epoch, and the broker asks another node
    unknown ---------> the node confirms its high watermark as for a linearizable read, and judges again

A log that was once foreign stays so, even when it comes to look like a prefix of this one (`yakt.raft.foreign_logs`).
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress

import attrs
import trio

from yakt.errors import RefusedError
from yakt.ids import Epoch, Instant, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.logger import logger
from yakt.metadata import errors
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.net.log_limiter import LogLimiter
from yakt.node.observers.foreign_log_keeper import ForeignLogKeeper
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
BROKERS_MAX = 5000
"""The most logs that are remembered. The oldest is forgotten first."""
NAMED_MAX = 20


@attrs.frozen
class _Refusal:
    """The time and this node's high watermark when it last refused a broker's fetch."""

    at: Instant
    high_watermark: Offset


class ForeignBrokers:
    """Screens the brokers of one node. `keep_confirming` and the tasks of `keeper` must be running.

    `confirm` waits as a linearizable read does, and `in_thread` runs a call that blocks on the disk.
    """

    def __init__(
        self,
        driver: Driver,
        file: ForeignLogsFile,
        confirm: Callable[[], Awaitable[None]],
        in_thread: Callable[[Callable[[], None]], Awaitable[None]],
    ) -> None:
        self.keeper = ForeignLogKeeper(driver, file, in_thread, BROKERS_MAX)
        self._driver = driver
        self._confirm = confirm
        self._refusals: dict[ReplicaKey, _Refusal] = {}
        self._unknown: dict[ReplicaKey, OffsetAndEpoch] = {}
        """The logs that wait for the next confirmation."""
        self._accepted: dict[int, Counter[ReplicaKey]] = {}
        """By broker id, the open connections whose last fetch has passed."""
        self._needs_confirmation = trio.Event()
        self._waiting = trio.lowlevel.ParkingLot()
        self._log_limiter = LogLimiter()

    # --- Fetches

    async def screen(self, replica: ReplicaKey, request: Request, first_end: OffsetAndEpoch | None) -> bool:
        """Whether the core may answer a broker's request. Does not wait if the broker's log fits.

        `first_end` is where that log ended when the requests on this connection began to pass, if they have.
        """
        if self._passes(replica, request, first_end):
            return True
        with trio.move_on_after(HOLD_S):
            while True:
                await self._waiting.park()
                if not self._is_refused(replica) and self._passes(replica, request, first_end):
                    return True
        return False

    def _passes(self, replica: ReplicaKey, request: Request, first_end: OffsetAndEpoch | None) -> bool:
        end = log_end_of(request)
        is_fetch = isinstance(request, FetchRequest)
        if request.cluster_id not in (None, self._driver.core.quorum.cluster_id):
            return True  # The core's refusal names no epoch.
        if not is_fetch and self._is_refused(replica):
            return False
        if end.offset < 0 or not 0 <= end.epoch <= request.epoch:
            return True  # No log ends there, and the core refuses the request.

        if self._is_remembered(replica, end, first_end):
            verdict = Verdict.FOREIGN
        else:
            verdict = self._judge(replica, end, is_confirmed=self._knows_all_commits(request.epoch))

        match verdict:
            case Verdict.FOREIGN:
                self._note_foreign(replica, end)
            case Verdict.UNKNOWN if len(self._unknown) < BROKERS_MAX:
                self._unknown[replica] = end
                self._needs_confirmation.set()
            case Verdict.FITS if is_fetch:
                self._refusals.pop(replica, None)
                self.keeper.current().on_fitting_fetch(replica)
        return verdict is Verdict.FITS

    def _is_remembered(self, replica: ReplicaKey, end: OffsetAndEpoch, first_end: OffsetAndEpoch | None) -> bool:
        logs = self.keeper.current()
        if not logs.recognizes(replica, end):
            return False
        has_fetched_its_way_there = first_end is not None and not logs.recognizes(replica, first_end)
        return not has_fetched_its_way_there and broker_lineage.applies(self._driver.core.quorum)

    def _knows_all_commits(self, brokers_epoch: Epoch) -> bool:
        """Even a deposed leader knows all that a broker can have received, unless the broker is in a later epoch."""
        core = self._driver.core
        return core.leader_high_watermark is not None and brokers_epoch <= core.epoch

    def _judge(self, replica: ReplicaKey, end: OffsetAndEpoch, *, is_confirmed: bool) -> Verdict:
        quorum = self._driver.core.quorum
        is_registered = self._driver.loader.image.brokers.get(replica.id) is not None
        return broker_lineage.judge(quorum, end, is_confirmed=is_confirmed, is_registered=is_registered)

    def _note_foreign(self, replica: ReplicaKey, end: OffsetAndEpoch) -> None:
        now = self._driver.environment.now()
        high_watermark = self._driver.high_watermark
        self.keeper.current().on_refused(replica, end, high_watermark)

        self._refusals.pop(replica, None)  # The latest refusal comes last.
        self._refusals[replica] = _Refusal(now, high_watermark)
        if len(self._refusals) > BROKERS_MAX:
            del self._refusals[next(iter(self._refusals))]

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
        if will_fetch and self._awaits_fetch(broker_id) and self.keeper.current().suspects(broker_id):
            raise errors.invalid_registration(describe_foreign([broker_id]).text)

    def _awaits_fetch(self, broker_id: int) -> bool:
        if broker_id in self._accepted or self._refused_with_id(broker_id):
            return False
        core = self._driver.core
        return core.is_leader and broker_lineage.applies(core.quorum)

    def _refused_with_id(self, broker_id: int) -> list[ReplicaKey]:
        return [replica for replica in self._refusals if replica.id == broker_id and self._is_refused(replica)]

    def _is_refused(self, replica: ReplicaKey) -> bool:
        """Whether the broker has recently shown a foreign log, and has neither been served nor registered since."""
        refusal = self._refusals.get(replica)
        if refusal is None or self._driver.environment.now() - refusal.at >= REPORT_S:
            return False
        registered_at = self.keeper.registered_at(replica.id)
        has_registered_since = registered_at is not None and registered_at >= refusal.high_watermark
        return not has_registered_since and replica not in self._accepted.get(replica.id, ())

    def refused_ids(self) -> list[int]:
        """The brokers that this node refuses now, ascending."""
        return sorted({replica.id for replica in self._refusals if self._is_refused(replica)})

    # --- Confirmations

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


def log_end_of(request: Request) -> OffsetAndEpoch:
    """Where the broker's log ends.

    A FetchSnapshot does not say. But the snapshot's id, which some leader has offered, is a committed position too.
    """
    if isinstance(request, FetchRequest):
        return OffsetAndEpoch(request.last_fetched_epoch, request.fetch_offset)
    return request.snapshot_id


def describe_foreign(broker_ids: Collection[int]) -> Reason:
    """The reason for HEALTH and the log, about at least one broker."""
    names = ", ".join(map(str, sorted(broker_ids)[:NAMED_MAX]))
    if len(broker_ids) > NAMED_MAX:
        names += f" and {len(broker_ids) - NAMED_MAX} more"
    subject = f"broker {names} has" if len(broker_ids) == 1 else f"brokers {names} have"
    return Reason(
        ReasonCode.BROKER_OTHER_LINEAGE,
        f"{subject} metadata that this cluster never committed. Such a broker is refused, because it would lose its "
        "partitions here. If the nodes run on empty or wrong disks, or on old copies such as volume snapshots, stop "
        "them and bring the real disks back. If those are gone, stop the nodes, and run `yakt snapshot restore` on the "
        "most recent metadata log of a refused broker (`yakt snapshot verify DIRECTORY` shows where a log ends). "
        "Either way deletes the topics that were created on the present disks only. If the broker is a leftover of an "
        "earlier cluster, stop it, then empty and format its log directories, which deletes its records. Only if it "
        "followed the side of a split brain that you gave up, stop it and move its directory __cluster_metadata-0 "
        "away, which deletes the partitions that this cluster does not assign to it",
    )
