"""Publishes the signs of degraded brokers, and decides when to demote and promote a broker automatically.

Theory of operation. Twice a second, `run` asks `signs` what the brokers show, and writes any change to the log. Unless
`demote_brokers_on` names a sign, no broker is demoted because of it. A demotion is `yakt.demoted=auto`, followed by a
job that changes the broker's partitions (`demotion.job_changes`).

The remedy helps only if one broker is at fault, and moving leaderships between sick brokers makes things worse. So a
broker is demoted only if all of this holds:

- No other broker has shown a sign, or the beginning of one, for QUIET_S. Brokers that fail together cross the threshold
  at slightly different times, and they also recover one by one. Neither the first nor the last of them is alone.
- No other broker is demoted automatically. That is in the log, so it holds across a failover.
- A sign that the previous controller has written has lasted for QUIET_S under this one.
- The operator has not set `yakt.demoted=false`. That is the remedy for a firewall that blocks only the probes, so such
  a broker does not prevent the demotion of another one merely by being unreachable.

A stalled or dropped broker is of no use as a follower either, and its leaders would wait for it until
replica.lag.time.max.ms has passed. So it also leaves the ISRs, even if it was demoted by hand. An unreachable broker
still fetches, and stays in them. The demotion ends `demotion_ms` after the last sign; a new controller counts anew.

A leader that is cut off from the other brokers sees its followers fall behind, and asks to remain alone in the ISR.
Without eligible leader replicas, nobody could then take over. So with `dropped`, that request is refused for
SHRINK_DELAY_S, in which the other leaders can report. This is safe for acks=all, because while a shrink is pending, the
high watermark waits for the whole old ISR. It also costs those producers nothing, because it applies only where a lone
leader would be under min ISR. The error is INELIGIBLE_REPLICA, the only one after which a broker asks again later. The
request itself is never taken as a sign: if both followers hang, it comes from the only healthy broker.

A leader that appended a record just before it became unreachable or stalled makes the same request, and with a short
replica.lag.time.max.ms, it does so before its sign is complete. So without `dropped`, the request is still delayed if
the leader shows the beginning of an enabled sign.
"""

import math
from collections.abc import Callable

from yakt.controller.crashes import CrashDetector
from yakt.controller.delta import MetadataDelta
from yakt.controller.partition_jobs import JobKind, PartitionJobs
from yakt.controller.sessions import BrokerSessions
from yakt.controller.signs import SignDetector
from yakt.ids import Instant
from yakt.image.demotion import degraded_brokers, demotion_of, is_demoted
from yakt.image.min_isr import Minimums
from yakt.metadata.demotion import DEMOTED, Demotion, Sign
from yakt.metadata.records import ConfigRecord, Record
from yakt.metadata.rows import BROKER_CONFIG, BrokerSigns, PartitionKey, PartitionRow
from yakt.metadata.settings import ControllerSettings
from yakt.metadata.tags import StateTag, state_record

TICK_S = 0.5
QUIET_S = 15.0
SHRINK_DELAY_S = 20.0
"""Leaders check their ISRs every half of replica.lag.time.max.ms, so by default, all of them report within 15 s."""
SHRINK_MEMORY_S = 120.0
"""A leader's request that comes this long after its first one belongs to a new incident, and is delayed again."""
DELAYS_MAX = 3
"""The most delays in a row. Otherwise a leader that asks less often than SHRINK_MEMORY_S would be refused for ever."""

Write = Callable[[list[Record], str], None]


class AutoDemoter:
    """Watches the brokers during one leadership."""

    def __init__(
        self,
        state: MetadataDelta,
        settings: ControllerSettings,
        sessions: BrokerSessions,
        jobs: PartitionJobs,
        now: Instant,
    ) -> None:
        self._state = state
        self._settings = settings
        self._sessions = sessions
        self._jobs = jobs
        self.detector = SignDetector(state, state.image.partition_table.counts, sessions)
        self.crashes: CrashDetector | None = None
        self._next_run_at = Instant(now + TICK_S)
        self._acts_from = now + QUIET_S if degraded_brokers(state) else now
        self._last_sign_at: dict[int, float] = {}
        """For each automatically demoted broker, when it last showed a sign."""
        self._leaving: int | None = None
        """The broker that is kept out of the ISRs, as long as its sign lasts."""
        self._grown: set[PartitionKey] = set()
        """Partitions whose ISR was too small for that broker to leave, and has grown since."""
        self._shrinks: dict[int, tuple[float, int]] = {}
        """By leader, when its present delay started, and how many it has had since a request was last granted."""
        for broker_id in (*state.broker_ids(), *state.closed.all_keys()):
            if demotion_of(state, broker_id) is Demotion.AUTOMATIC:
                self._last_sign_at[broker_id] = now
            if is_demoted(state, broker_id):
                jobs.add(JobKind.FINISH_DEMOTION, broker_id)
        self._has_signs = bool(state.signs.sorted_keys())

    @property
    def deadline(self) -> Instant:
        """When to call `run`; infinity while there is nothing to watch."""
        if self.detector.evidence or self._last_sign_at or self._has_signs or self.crashes is not None:
            return self._next_run_at
        return Instant(math.inf)

    # --- events -------------------------------------------------------------------------------------------------------

    def note_demotion(self, broker_id: int, now: Instant) -> None:
        """The config that demotes a broker was written: move its leaderships."""
        if not any(
            job.kind is JobKind.DEMOTE and job.broker_id == broker_id and job.keys is None for job in self._jobs
        ):
            self._jobs.add(JobKind.DEMOTE, broker_id)
        if demotion_of(self._state, broker_id) is Demotion.AUTOMATIC:
            self._last_sign_at[broker_id] = self._sessions.clock(now)

    def note_isr_change(self, before: PartitionRow, isr: tuple[int, ...], now: Instant) -> None:
        """The leader of a partition has changed its ISR."""
        self.detector.note_isr_change(before, isr, now)
        if self._leaving in before.isr and len(isr) > len(before.isr):
            self._grown.add(before.key)

    def delays_shrink(self, row: PartitionRow, now: Instant, is_dry_run: bool) -> bool:
        """Whether to refuse the request of a partition's leader to remain alone in the ISR."""
        expected = {Sign.DROPPED, *self.detector.beginning_signs(row.leader, now, self.crashes)}
        if self._settings.demote_brokers_on.isdisjoint(expected):
            return False
        active = [broker for broker in map(self._state.brokers.get, row.replicas) if broker and broker.active]
        if not 2 <= Minimums(self._state, self._settings.min_insync_replicas).of(row) < len(active):
            return False
        clock = self._sessions.clock(now)
        first_at, delays = self._shrinks.get(row.leader, (-math.inf, 0))
        if clock - first_at > SHRINK_MEMORY_S:
            first_at = clock if delays < DELAYS_MAX else clock - SHRINK_DELAY_S
            delays += 1
        is_delayed = first_at > clock - SHRINK_DELAY_S
        if not is_dry_run:
            self._shrinks[row.leader] = (first_at, delays if is_delayed else 0)
        return is_delayed

    # --- the decision -------------------------------------------------------------------------------------------------

    def run(self, now: Instant, write: Write) -> None:
        """Judge the brokers. `write` is called with the records of each operation and their reason."""
        self._next_run_at = Instant(now + TICK_S)
        clock = self._sessions.clock(now)
        found = self.detector.find_signs(now, self.crashes)
        self._publish(found, write)
        self._promote_recovered(found, clock, write)
        leaving = None
        excused = {signs.id for signs in found if self._is_known_false_alarm(signs)}
        degraded = [signs for signs in found if signs.id not in excused]
        if len(degraded) == 1 and (causes := self._causes_to_act(degraded[0], excused, clock)):
            self._demote(degraded[0].id, causes, clock, write)
            leaving = None if causes == [Sign.UNREACHABLE] else degraded[0].id
        self._leaving = leaving
        self._grown.clear()

    def _publish(self, found: list[BrokerSigns], write: Write) -> None:
        """Write the signs that have changed or ended."""
        degraded = {signs.id for signs in found}
        changed = [signs for signs in found if self._state.signs.get(signs.id) != signs]
        ended = [BrokerSigns(old.id, old.epoch) for old in self._state.signs.rows() if old.id not in degraded]
        if changed or ended:
            write([state_record(StateTag(signs=(*changed, *ended)))], "the signs of degraded brokers have changed")
        self._has_signs = bool(found)

    def _promote_recovered(self, found: list[BrokerSigns], clock: float, write: Write) -> None:
        for broker_id, last_sign_at in list(self._last_sign_at.items()):
            if demotion_of(self._state, broker_id) is not Demotion.AUTOMATIC:
                del self._last_sign_at[broker_id]
            elif any(signs.id == broker_id for signs in found):
                self._last_sign_at[broker_id] = clock
            elif clock - last_sign_at >= self._settings.demotion_ms / 1000:
                reason = f"broker {broker_id} has shown no sign for {self._settings.demotion_ms // 1000} s"
                write([ConfigRecord(BROKER_CONFIG, str(broker_id), DEMOTED, None)], reason)
                del self._last_sign_at[broker_id]

    def _is_known_false_alarm(self, signs: BrokerSigns) -> bool:
        return signs.names == [Sign.UNREACHABLE] and demotion_of(self._state, signs.id) is Demotion.FORBIDDEN

    def _causes_to_act(self, signs: BrokerSigns, excused: set[int], clock: float) -> list[Sign]:
        """The signs of the only degraded broker that may be acted on now."""
        if clock < self._acts_from or self._last_sign_at.keys() - {signs.id}:
            return []
        if demotion_of(self._state, signs.id) is Demotion.FORBIDDEN:
            return []
        others = [known for other, known in self.detector.evidence.items() if other not in (signs.id, *excused)]
        if any(clock - known.suspected_at < QUIET_S for known in others):
            return []
        enabled = self._settings.demote_brokers_on
        # A report against another broker is the beginning of a sign, unless it comes from the degraded broker itself.
        if any(known.reports.keys() - {signs.id} for known in others):
            enabled -= {Sign.DROPPED}
        return [sign for sign in signs.names if sign in enabled]

    def _demote(self, broker_id: int, causes: list[Sign], clock: float, write: Write) -> None:
        """Demote the broker unless it is demoted already, and start the job that its partitions still need."""
        is_new = not is_demoted(self._state, broker_id)
        if is_new:
            record = ConfigRecord(BROKER_CONFIG, str(broker_id), DEMOTED, Demotion.AUTOMATIC.value)
            write([record], f"broker {broker_id} is {' and '.join(causes)}")
            self._last_sign_at[broker_id] = clock
            self._shrinks.pop(broker_id, None)
        if causes == [Sign.UNREACHABLE]:
            if is_new:
                self._jobs.add(JobKind.DEMOTE, broker_id)
        elif is_new or self._leaving != broker_id:
            self._jobs.add(JobKind.LEAVE_ISRS, broker_id)
        elif self._grown:
            self._jobs.add(JobKind.LEAVE_ISRS, broker_id, keys=sorted(self._grown))
