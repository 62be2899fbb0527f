"""Decides what heartbeats mean for a broker: alive, fenced, or shutting down (Kafka's BrokerHeartbeatManager)."""

from enum import Enum
from itertools import chain

from msgspec import UNSET

from yakt.controller.decision import Decision, DecisionContext
from yakt.controller.handovers import are_brokers_silent
from yakt.controller.partition_change import (
    in_sync_on,
    lead_leaderless,
    leaderless_on,
    remove_broker,
    remove_broker_everywhere,
)
from yakt.controller.partition_jobs import PIECE_PARTITIONS, UNKNOWN_OFFSET, JobKind
from yakt.controller.sessions import BrokerSession
from yakt.controller.warnings import add_warning, of_heartbeat
from yakt.ids import Instant, Uuid
from yakt.image.demotion import stalled_brokers
from yakt.image.lookups import find_broker
from yakt.image.state import State
from yakt.metadata.answers import Pairs
from yakt.metadata.by_hand import is_kafka_broker
from yakt.metadata.commands import FenceBroker, HeartbeatBroker
from yakt.metadata.features import CORDONED_LEVEL
from yakt.metadata.records import BrokerRegistrationChangeRecord, Record
from yakt.metadata.request import Origin
from yakt.metadata.rows import BrokerRow, PartitionRow

CAUGHT_UP = 2**63 - 1
"""The applied offset assumed for a broker that does not report one, so that it always counts as caught up."""


class BrokerControlState(Enum):
    """The state of a broker after a heartbeat, with Kafka's names."""

    FENCED = "fenced"
    UNFENCED = "unfenced"
    CONTROLLED_SHUTDOWN = "controlled shutdown"
    SHUTDOWN_NOW = "shutdown now"


def session_ms(row: BrokerRow, context: DecisionContext) -> int:
    """How long the broker's session lasts after each heartbeat."""
    return context.settings.broker_session_timeout_ms if row.session_ms is None else row.session_ms


def open_sessions(state: State, context: DecisionContext) -> None:
    """At the start of a leadership, give every unfenced broker a full session to send its next heartbeat.

    This includes brokers that are shutting down. Without a session such a broker would never be fenced if it died.

    After a handover, the Kafka brokers have already been silent for a whole session. Their new sessions only postpone
    the fencing, and do not keep a restarted broker from registering.
    """
    follows_silence = are_brokers_silent(state)
    for row in state.brokers.rows():
        if row.fenced:
            continue
        session = context.sessions.renew(row.id, row.epoch, context.now, session_ms(row, context))
        if follows_silence and is_kafka_broker(row, context.settings.cluster_id):
            session.overdue_at = context.sessions.clock(context.now)


def fence(state: State, command: FenceBroker, context: DecisionContext) -> Decision:
    """BROKER FENCE: remove the broker from every ISR, move its leaderships, and fence it last. It also ends the
    broker's session, and lasts until the next heartbeat.

    An ISR can name a broker that is fenced already. Without eligible leader replicas, its last member stays in it. And
    if a reassignment is cancelled while no old replica is in sync, the first one becomes the ISR, whatever its state.
    """
    row = find_broker(state, command.id)
    return Decision(
        chain(remove_broker_everywhere(state, context.settings, row.id), [] if row.fenced else [[fence_record(row)]]),
        {},
        lambda _last_offset: context.sessions.end(row.id),
        may_split=True,
    )


def fence_record(row: BrokerRow) -> BrokerRegistrationChangeRecord:
    """The record that fences a broker. Its leaderships and ISR memberships must have been removed before."""
    return BrokerRegistrationChangeRecord(row.id, row.epoch, fenced=1)


def _find_registration(state: State, broker_id: int, epoch: int, context: DecisionContext) -> BrokerRow:
    """Return the broker's registration. Raises RefusedError if `epoch` differs; a later epoch is remembered for
    EXPLAIN.
    """
    row = state.brokers.get(broker_id)
    if row is not None and epoch > row.epoch:
        context.sessions.lost_epochs[broker_id] = epoch
    else:
        context.sessions.lost_epochs.pop(broker_id, None)
    return find_broker(state, broker_id, epoch)


def heartbeat(state: State, command: HeartbeatBroker, context: DecisionContext) -> Decision:
    """BROKER HEARTBEAT. Records are written only if the state of the broker, or of its log directories, changes.

    Where more partitions than a piece are affected, the others are changed afterwards, as a job. A broker that shuts
    down is told to wait for that.
    """
    row = (
        find_broker(state, command.id)
        if command.epoch is None
        else _find_registration(state, command.id, command.epoch, context)
    )
    applied_offset = CAUGHT_UP if command.at is None else command.at
    is_caught_up = applied_offset >= row.registered_offset
    if command.epoch is not None and context.sessions.has_crashed(row.id, row.epoch, context.now):
        # The process sent this before it ended. A heartbeat on an open connection retracts the crash when it arrives.
        return Decision([], {"fenced": True, "caught_up": is_caught_up, "shutdown": False})
    session = context.sessions.get(row.id, row.epoch)
    shutdown_offset = None if session is None else session.shutdown_offset
    after = _next_state(state, command, row, shutdown_offset, is_caught_up, context)
    is_fenced = after in (BrokerControlState.FENCED, BrokerControlState.SHUTDOWN_NOW)
    is_shut_down = after is BrokerControlState.SHUTDOWN_NOW
    answer: Pairs = {"fenced": is_fenced, "caught_up": is_caught_up, "shutdown": is_shut_down}

    def renew_session() -> BrokerSession:
        renewed = context.sessions.renew(row.id, row.epoch, context.now, session_ms(row, context))
        renewed.applied_offset, renewed.origin = applied_offset, context.origin
        return renewed

    cordoned = _newly_cordoned(state, command, row)
    if after is BrokerControlState.UNFENCED and not row.fenced and not command.offline and cordoned is None:
        return Decision([], answer, lambda _last_offset: renew_session())

    records: list[Record] = []
    rest: list[PartitionRow] = []
    """Partitions beyond the first piece."""
    rest_kind = JobKind.LEAD
    leaves_at_once = is_shut_down or (is_fenced and not row.fenced)
    begins_shutdown = False
    failed = [directory for directory in row.directories if directory in command.offline]
    if leaves_at_once:
        records = [] if row.fenced else [fence_record(row)]
    elif after is BrokerControlState.UNFENCED and row.fenced:
        records = [BrokerRegistrationChangeRecord(row.id, row.epoch, fenced=-1)]
        rows = [one for one in leaderless_on(state, row.id) if one.directory_on(row.id) not in failed]
        # A broker that was shutting down when it was fenced must register again before it may lead.
        also_active = None if row.shutting_down else row.id
        records += lead_leaderless(state, context.settings, rows[:PIECE_PARTITIONS], also_active=also_active)
        rest = rows[PIECE_PARTITIONS:]
    elif after is BrokerControlState.CONTROLLED_SHUTDOWN and shutdown_offset is None:
        begins_shutdown = True
        if not row.shutting_down:
            records = [BrokerRegistrationChangeRecord(row.id, row.epoch, in_controlled_shutdown=1)]
        rows = in_sync_on(state, row.id)
        records += remove_broker(state, context.settings, row.id, rows[:PIECE_PARTITIONS])
        rest, rest_kind = rows[PIECE_PARTITIONS:], JobKind.SHUT_DOWN
    if failed and not (leaves_at_once or begins_shutdown):
        # Replicas in failed directories are out of sync and cannot lead (KIP-858).
        lost = [one for one in in_sync_on(state, row.id) if one.directory_on(row.id) in failed]
        records += remove_broker(state, context.settings, row.id, lost)
    left = tuple(directory for directory in row.directories if directory not in failed)
    if failed and left:
        records.append(BrokerRegistrationChangeRecord(row.id, row.epoch, log_dirs=left))
    if cordoned is not None:
        records.append(BrokerRegistrationChangeRecord(row.id, row.epoch, cordoned_log_dirs=cordoned))

    def update_session(last_offset: int) -> None:
        if is_shut_down:
            # End the session, so that a restarted broker can register at once. Kafka makes it wait for the old session
            # instead. When that session ends, the broker is fenced again, and so leaves any ISR that a cancelled
            # reassignment has put it in since.
            context.sessions.end(row.id)
            return
        renewed = renew_session()
        if rest:
            context.jobs.add(rest_kind, row.id, row.epoch, [one.key for one in rest])
        if begins_shutdown:
            renewed.shutdown_offset = UNKNOWN_OFFSET if rest else last_offset

    if leaves_at_once:
        removal = remove_broker_everywhere(state, context.settings, row.id)
        return Decision(chain(removal, filter(None, [records])), answer, update_session, may_split=True)
    return Decision(records, answer, update_session, may_split=True)


def note_contact(state: State, command: HeartbeatBroker, context: DecisionContext, now: Instant) -> None:
    """Note that brokers can reach this leader, if the heartbeat is that of a Kafka broker."""
    row = state.brokers.get(command.id)
    if row is not None and is_kafka_broker(row, context.settings.cluster_id):
        context.sessions.note_contact(now, is_running=not row.fenced)


def is_routine(state: State, command: HeartbeatBroker, row: BrokerRow) -> bool:
    """Whether a heartbeat says no more than that an active broker is alive, so that `keep_alive` can answer it."""
    if not row.active or command.epoch not in (None, row.epoch):
        return False
    return not (command.fence or command.shutdown or command.offline) and _newly_cordoned(state, command, row) is None


def keep_alive(state: State, command: HeartbeatBroker, origin: Origin, context: DecisionContext, now: Instant) -> Pairs:
    """Renew the session for a heartbeat that `is_routine`, and return the answer that `heartbeat` would give."""
    row = find_broker(state, command.id)
    note_contact(state, command, context, now)
    session = context.sessions.renew(row.id, row.epoch, now, session_ms(row, context))
    session.origin = origin
    session.applied_offset = CAUGHT_UP if command.at is None else command.at
    answer: Pairs = {"fenced": False, "caught_up": session.applied_offset >= row.registered_offset, "shutdown": False}
    add_warning(answer, of_heartbeat(row, command, context))
    return answer


def _newly_cordoned(state: State, command: HeartbeatBroker, row: BrokerRow) -> tuple[Uuid, ...] | None:
    """The cordoned directories that the broker names, if they have changed and this metadata.version can store them."""
    if command.cordoned is UNSET or state.metadata_version < CORDONED_LEVEL:
        return None
    return command.cordoned if set(command.cordoned) != set(row.cordoned) else None


def _next_state(
    state: State,
    command: HeartbeatBroker,
    row: BrokerRow,
    shutdown_offset: int | None,
    is_caught_up: bool,
    context: DecisionContext,
) -> BrokerControlState:
    """As BrokerHeartbeatManager.calculateNextBrokerState."""
    if row.fenced:
        if command.shutdown:
            return BrokerControlState.SHUTDOWN_NOW
        return BrokerControlState.UNFENCED if is_caught_up and not command.fence else BrokerControlState.FENCED
    if shutdown_offset is not None:
        is_known_to_all = shutdown_offset <= _lowest_applied_offset(state, context)
        if is_known_to_all and not _leads_any(state, row.id):
            return BrokerControlState.SHUTDOWN_NOW
        return BrokerControlState.CONTROLLED_SHUTDOWN
    if command.fence:
        return BrokerControlState.SHUTDOWN_NOW if command.shutdown else BrokerControlState.FENCED
    if command.shutdown:
        if _leads_any(state, row.id):
            return BrokerControlState.CONTROLLED_SHUTDOWN
        return BrokerControlState.SHUTDOWN_NOW
    return BrokerControlState.UNFENCED


def _leads_any(state: State, broker_id: int) -> bool:
    return any(row.leader == broker_id for row in state.partitions.of_broker(broker_id))


def _lowest_applied_offset(state: State, context: DecisionContext) -> int:
    """The lowest offset that an active broker has applied, or CAUGHT_UP. A stalled one would be awaited for ever."""
    stalled = stalled_brokers(state)
    awaited = (row for row in state.brokers.rows() if row.active and row.id not in stalled)
    sessions = (context.sessions.get(row.id, row.epoch) for row in awaited)
    return min((session.applied_offset for session in sessions if session is not None), default=CAUGHT_UP)
