"""A leader that no broker reaches hands the leadership to another voter before it fences the brokers.

Voters and brokers use different ports. With a wrong advertised address, a bad certificate or a firewall, a leader can
therefore keep its majority while no heartbeat arrives. The leader cannot tell this from the death of all brokers, but
another voter can. So if no broker has been in contact for a whole session, the leader asks a voter to take over.

Each such leader first adds itself to a list in the log (`Handovers.silent`). The list makes the voters take turns, and
limits the number of handovers to the number of voters. The last handover goes back to the first leader, so that the
death of all brokers never leaves a voter in charge that they could not reach after their restart. That leader fences
them. The next leader that hears from a broker empties the list.

Only brokers that registered at the Kafka port count. Only the expiry of sessions is postponed: fencing for any other
reason is not affected, and a restarted broker can register as soon as its original session has ended.

If running brokers reach a later leader, HEALTH names the silent leaders that they had never reached. That is a
suspicion and no proof, because a pause of all brokers looks the same.

A broker is fenced after one session, as usual, if any other broker is in contact, or if it is the only unfenced broker
and had reached this leader before. Simulated brokers, and brokers that are already fenced, never cause a handover.

A restarted broker leaves the ISRs to the brokers that are still silent, because it may have lost records in its crash.
If one of those never returns, its partitions can need an unclean election. The same happens in Kafka only if that
broker was among the last to be fenced.
"""

from collections.abc import Callable, Sequence

from yakt.controller.decision import DecisionContext
from yakt.image.state import State
from yakt.metadata.by_hand import is_kafka_broker
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.metadata.records import Record
from yakt.metadata.rows import Handovers
from yakt.metadata.tags import StateTag, state_record


class HandoverPlanner:
    """Decides about handovers during one leadership. `write` is called with records and their reason."""

    def __init__(self, context: DecisionContext, write: Callable[[list[Record], str], None]) -> None:
        self._context = context
        self._write = write
        self._successor: int | None = None
        self._end_offset = 0
        """The end of the record that counts the handover to `_successor`."""
        self._silent_since: float | None = None
        """The last contact before this leader reported silence. Only a later contact ends the silence."""

    def take_successor(self, committed_end_offset: int) -> int | None:
        """The voter to hand over to now, if any. The record is committed first, so that every later leader has it."""
        if self._successor is None or committed_end_offset < self._end_offset:
            return None
        successor, self._successor = self._successor, None
        return successor

    def run(self, state: State) -> None:
        """Call this before sessions expire. It extends the sessions of the brokers that must not be fenced yet."""
        sessions, now = self._context.sessions, self._context.now
        sessions.check(now)
        if sessions.contact_at != self._silent_since:
            self._end_silence(state)
        if sessions.first_end <= now:
            self._postpone_fencing(state)

    def _end_silence(self, state: State) -> None:
        known, me = _current(state), self._context.settings.node_id
        if known.silent or me in known.unreachable:
            # Brokers that were restarted, or were silent towards this node too, prove nothing about the other voters.
            missed = known.silent if self._context.sessions.has_running_broker and me not in known.silent else ()
            unreachable = tuple(sorted({*known.unreachable, *missed} - {me, *known.reached}))
            self._record(Handovers((), unreachable), f"a broker has reached node {me}")
            self._successor = None

    def _postpone_fencing(self, state: State) -> None:
        context = self._context
        sessions, settings, now = context.sessions, context.settings, context.now
        session_s = settings.broker_session_timeout_ms / 1000
        is_reached = sessions.contact_at is not None and sessions.clock(now) - sessions.contact_at < session_s / 2
        if is_reached or context.quorum is None:
            return
        unfenced = (row for row in state.brokers.rows() if not row.fenced and is_kafka_broker(row, settings.cluster_id))
        awaited = [session for row in unfenced if (session := sessions.get(row.id, row.epoch)) is not None]
        if sessions.contact_at is not None:
            # A firewall that cuts this leader off can make the first brokers look crashed. They count as silent too.
            has_crashed_too = sessions.crashed_session_end >= sessions.contact_at + session_s / 2
            if len(awaited) == 1 and not has_crashed_too:
                return  # A single broker that falls silent after it has reached this leader is an ordinary crash.
            # Brokers that are cut off together have sessions that end up to a heartbeat interval apart.
            sessions.extend(awaited, sessions.contact_at)
        # A session that a fetch or a delayed connection has extended delays the handover. The other brokers must not be
        # fenced meanwhile.
        sessions.extend(awaited, max(sessions.fetch_at, sessions.postponed_until - session_s))
        if not awaited or any(sessions.left_s(one.broker_id, one.epoch, now) > 0 for one in awaited):
            return
        known, me = _current(state), settings.node_id
        if len(known.silent) >= context.quorum.voter_count():
            return
        reached = known.reached if sessions.contact_at is None else (me,)
        self._record(Handovers((*known.silent, me), known.unreachable, reached), f"no broker has reached node {me}")
        self._silent_since, self._end_offset = sessions.contact_at, context.next_offset
        self._successor = _choose_successor(known, context.quorum.possible_successors(now))
        if self._successor is not None:
            sessions.extend(awaited, sessions.clock(now))  # If the handover fails, these sessions end again.

    def _record(self, handovers: Handovers, reason: str) -> None:
        self._write([state_record(StateTag(handovers=(handovers,)))], reason)


def _choose_successor(known: Handovers, candidates: Sequence[int]) -> int | None:
    """A voter that has not had its turn, or else the first leader that heard from no broker."""
    untried = [voter for voter in candidates if voter not in known.silent]
    if untried:
        return min(untried, key=lambda voter: voter in known.unreachable)
    return next((voter for voter in known.silent[:1] if voter in candidates), None)


def _current(state: State) -> Handovers:
    return state.handovers.get(0) or Handovers()


def are_brokers_silent(state: State) -> bool:
    """Whether a leader has heard from no broker for a whole session, and no leader has heard from one since."""
    return bool(_current(state).silent)


def unreached_voters(state: State, voters: Sequence[int]) -> list[Reason]:
    """HEALTH's reasons about voters that no broker reached while they led."""
    known, reasons = _current(state), []
    if not len(state.brokers):
        return []
    check = "`listen` and `advertised` in [kafka], the TLS and login settings, and the firewall"
    setting = "controller.quorum.voters"
    if silent := [_name(state, voter) for voter in voters if voter in known.silent]:
        text = (
            f"no broker has reached the active controller for a whole session, on {' or '.join(silent)}: start the "
            f"brokers, or if they are running, check that their {setting} has every voter, and on the nodes, "
            f"check {check}"
        )
        reasons.append(Reason(ReasonCode.BROKERS_SILENT, text))
    for voter in voters:
        if voter in known.unreachable:
            text = (
                f"{_name(state, voter)} handed over the leadership because no broker reached it, and the brokers then "
                f"reached another node. Either all brokers were paused or cut off at that time, or they cannot connect "
                f"to node {voter}: check its entry in the brokers' {setting}; on that node, check {check}; then test "
                f"it with QUORUM TRANSFER to={voter}"
            )
            reasons.append(Reason(ReasonCode.VOTER_UNREACHED, text))
    return reasons


def _name(state: State, voter: int) -> str:
    row = state.controllers.get(voter)
    if row is None or not row.record.end_points:
        return f"node {voter}"
    point = row.record.end_points[0]
    return f"node {voter} (advertised as {point.host}:{point.port})"
