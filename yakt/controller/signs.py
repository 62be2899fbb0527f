"""Finds the signs of a degraded broker: one that sends heartbeats, but does not serve.

A heartbeat proves only that one thread of a broker runs and can reach the controller. Three other things that the
controller sees say more. Each has harmless causes too, and the rules here exclude those that can be told apart.

*Stalled*: the broker has not fetched the metadata log for a session, although it did before. A broker appends what it
fetches to its disk, so it stops fetching when that disk hangs. The offset in its heartbeats would be a worse sign,
because it also stands still while a healthy broker creates thousands of partitions. The time starts again whenever a
heartbeat is late, because the whole process is then paused or cut off, which is a matter for its session. The time also
starts again while no broker fetches, because the fault is then the controller's. The next fetch ends the sign.

*Unreachable*: a port that used to accept the probes of `crashes` has failed FAILURES_MIN times in a row, while another
broker can be reached. The sign ends when the port accepts again.

*Dropped*: within REPORTS_S, two leaders have dropped the broker from an ISR. Each must have kept another follower,
which shows that the fault is not its own. A report does not count if the follower has an excuse: the partition is being
reassigned or throttled, or the follower has not yet applied the partition's last change. After the second report, the
broker must send a heartbeat, and has CONFIRM_S to rejoin, which a broker that was only paused does. Rejoining any ISR
ends the sign and clears the reports.

The evidence is not replicated, but the signs are written to the log. So every node can report them, and the next
controller keeps a sign until it sees it end. All times are read from the sessions' clock, which stands still while
this controller is paused. This module only observes; `auto_demotion` acts.
"""

import math

import attrs

from yakt.controller.crashes import CrashDetector
from yakt.controller.sessions import BrokerSession, BrokerSessions
from yakt.ids import Instant
from yakt.image.demotion import degraded_brokers
from yakt.image.partition_counts import PartitionCounts
from yakt.image.state import State
from yakt.metadata.demotion import Sign
from yakt.metadata.rows import TOPIC_CONFIG, BrokerSigns, PartitionRow

FAILURES_MIN = 7
"""With the backoff of the probes, this many failures take about 12 s."""
FAILURES_SUSPECT = 2
REPORTS_S = 60.0
CONFIRM_S = 2.0
_THROTTLED = "follower.replication.throttled.replicas"


@attrs.define
class Evidence:
    """What is known about one registration of an active broker."""

    session: BrokerSession
    fetched_at: float | None = None
    """When the broker last fetched from this controller; None if it never has."""
    excused_at: float = -math.inf
    """The last time at which the broker's silence had another explanation."""
    late_at: float = -math.inf
    """The last time at which its heartbeat was overdue."""
    reports: dict[int, float] = attrs.Factory(dict)
    """By leader, when that leader last dropped the broker."""
    reported_at: float = math.inf
    """When the second leader reported."""
    suspected_at: float = -math.inf
    """The last time at which the broker had a sign, or was on its way to being stalled or unreachable."""
    is_stalled: bool = False
    unreachable_ports: tuple[int, ...] = ()
    dropped_by: tuple[int, ...] = ()

    @property
    def heartbeat_at(self) -> float:
        """When the last heartbeat arrived."""
        return min(self.session.ends_at, self.session.overdue_at) - self.session.length_s

    def is_fetching(self, clock: float) -> bool:
        """Whether the broker has fetched within half a session."""
        return self.fetched_at is not None and clock - self.fetched_at < self.session.length_s / 2


class SignDetector:
    """Collects the evidence during one leadership. `state` has what is decided, and `counts` what is committed."""

    def __init__(self, state: State, counts: PartitionCounts, sessions: BrokerSessions) -> None:
        self._state = state
        self._counts = counts
        self._sessions = sessions
        self.evidence: dict[int, Evidence] = {}
        """By id, for the active brokers about which anything is known."""

    def inherit_signs(self) -> None:
        """Take over the signs that the previous controller has written. The brokers' sessions must be open."""
        for signs in degraded_brokers(self._state):
            if (known := self._evidence_of(signs.id)) is not None:
                known.is_stalled = signs.is_stalled
                known.unreachable_ports = signs.unreachable_ports
                known.dropped_by = signs.dropped_by

    def note_fetch(self, broker_id: int, now: Instant) -> None:
        """A request for the log or for a snapshot has arrived from this replica id."""
        known = self.evidence.get(broker_id) or self._evidence_of(broker_id)
        if known is not None:
            known.fetched_at = self._sessions.clock(now)
            known.is_stalled = False

    def note_isr_change(self, before: PartitionRow, isr: tuple[int, ...], now: Instant) -> None:
        """The leader of a partition has changed its ISR."""
        for member in isr:
            if member not in before.isr and (known := self.evidence.get(member)) is not None:
                known.reports.clear()
                known.dropped_by = ()
        dropped = [member for member in before.isr if member not in isr]
        keeps_follower = len(before.isr) - len(dropped) > 1
        if not dropped or not keeps_follower or before.adding or before.removing:
            return
        if self._state.config(TOPIC_CONFIG, before.topic, _THROTTLED):
            return
        clock = self._sessions.clock(now)
        for known in filter(None, map(self._evidence_of, dropped)):
            if not 0 <= known.session.applied_offset < before.offset:
                if before.leader not in known.reports and len(known.reports) == 1:
                    known.reported_at = clock
                known.reports[before.leader] = clock

    def find_signs(self, now: Instant, crashes: CrashDetector | None) -> list[BrokerSigns]:
        """Judge the evidence, and return the signs of all brokers. Call this several times in a session."""
        clock = self._sessions.clock(now)
        broker_ids = list(self.evidence) if crashes is None else {*self.evidence, *self._state.broker_ids()}
        brokers = list(filter(None, map(self._evidence_of, broker_ids)))
        is_anybody_fetching = any(known.is_fetching(clock) for known in brokers)
        is_anybody_reached = crashes is not None and any(
            crashes.watched_ports(one) and not crashes.failing_ports(one) for one in self.evidence
        )
        found = []
        for known in brokers:
            session = known.session
            if clock - known.heartbeat_at > session.length_s / 2:
                known.late_at = clock
            if known.late_at == clock or not is_anybody_fetching:
                known.excused_at = clock
            self._judge_fetches(known, clock)
            self._judge_ports(known, clock, crashes, is_anybody_reached)
            if known.reports or known.dropped_by:
                self._judge_reports(known, clock)
            if known.is_stalled or known.unreachable_ports or known.dropped_by:
                known.suspected_at = clock
                found.append(
                    BrokerSigns(
                        session.broker_id, session.epoch, known.is_stalled, known.unreachable_ports, known.dropped_by
                    )
                )
        return found

    def beginning_signs(self, broker_id: int, now: Instant, crashes: CrashDetector | None) -> set[Sign]:
        """Which of *stalled* and *unreachable* the broker is, or will soon be if nothing changes."""
        signs = set()
        known = self.evidence.get(broker_id)
        if known is not None and known.fetched_at is not None and not known.is_fetching(self._sessions.clock(now)):
            signs.add(Sign.STALLED)
        if crashes is not None and max(crashes.failing_ports(broker_id).values(), default=0) >= FAILURES_SUSPECT:
            signs.add(Sign.UNREACHABLE)
        return signs

    def _judge_fetches(self, known: Evidence, clock: float) -> None:
        if known.fetched_at is not None and not known.is_fetching(clock):
            known.suspected_at = clock
            known.is_stalled |= clock - max(known.fetched_at, known.excused_at) >= known.session.length_s

    def _judge_ports(
        self, known: Evidence, clock: float, crashes: CrashDetector | None, is_anybody_reached: bool
    ) -> None:
        broker_id = known.session.broker_id
        if crashes is None:
            # The first heartbeat would have started crash detection. Without it, the sign could never be seen to end.
            if known.session.origin is not None:
                known.unreachable_ports = ()
            return
        failing = crashes.failing_ports(broker_id)
        if not failing and not known.unreachable_ports:
            return
        if max(failing.values(), default=0) >= FAILURES_SUSPECT:
            known.suspected_at = clock
        ports = set(known.unreachable_ports).difference(crashes.watched_ports(broker_id))
        if is_anybody_reached and known.late_at != clock:
            ports.update(port for port, failures in failing.items() if failures >= FAILURES_MIN)
        known.unreachable_ports = tuple(sorted(ports))

    def _judge_reports(self, known: Evidence, clock: float) -> None:
        known.reports = {leader: at for leader, at in known.reports.items() if clock - at <= REPORTS_S}
        is_confirmed = (
            known.heartbeat_at > known.reported_at and clock >= max(known.reported_at, known.late_at) + CONFIRM_S
        )
        if not self._counts.out_of_sync[known.session.broker_id]:
            known.dropped_by = ()  # Its partitions were deleted or moved, so it has no ISR left to rejoin.
        elif len(known.reports) > 1 and is_confirmed and not known.dropped_by:
            known.dropped_by = tuple(sorted(known.reports)[:2])

    def _evidence_of(self, broker_id: int) -> Evidence | None:
        """The evidence about an active broker, which starts anew with each session; None for any other broker."""
        row = self._state.brokers.get(broker_id)
        session = self._sessions.get(broker_id, row.epoch) if row is not None and row.active else None
        if session is None:
            self.evidence.pop(broker_id, None)
            return None
        known = self.evidence.get(broker_id)
        if known is None or known.session is not session:
            known = self.evidence[broker_id] = Evidence(session)
        return known
