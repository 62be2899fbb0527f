"""Demotes and promotes brokers. A demoted broker leads only where no other replica can.

The demotion itself is one config, by which `leader_election` ranks the broker. This module moves the leaderships that
the broker has at that moment. BROKER DEMOTE does that in the same decision, so that its answer and its dry run can
count them. If the config is set in any other way, a job does it, which `auto_demotion` starts.
"""

from collections.abc import Iterable, Iterator

from yakt.controller.decision import Decision, DecisionContext, Pieces
from yakt.controller.leader_election import ANY_LEADER, ElectionType, PartitionTarget
from yakt.controller.partition_change import PartitionChangeBuilder, without
from yakt.controller.partition_jobs import PIECE_PARTITIONS, JobKind
from yakt.controller.warnings import add_warning
from yakt.image.demotion import demotion_of, is_demoted, signs_of
from yakt.image.lookups import find_broker
from yakt.image.min_isr import Minimums
from yakt.image.state import State
from yakt.metadata.answers import Pairs
from yakt.metadata.commands import DemoteBroker, PromoteBroker
from yakt.metadata.demotion import DEMOTED, Demotion, parse_demotion
from yakt.metadata.records import NO_LEADER, NO_LEADER_CHANGE, ConfigRecord, PartitionChangeRecord
from yakt.metadata.rows import BROKER_CONFIG, PartitionRow
from yakt.metadata.settings import ControllerSettings

ISR_MIN = 2
"""Removing a degraded broker never leaves fewer members than this, whatever min.insync.replicas allows."""


def demote(state: State, command: DemoteBroker, context: DecisionContext) -> Decision:
    """BROKER DEMOTE. Repeating the command moves what the broker has come to lead since."""
    broker_id = find_broker(state, command.id).id
    before = demotion_of(state, broker_id)
    pairs: Pairs = {}

    def decide() -> Pieces:
        if before is not Demotion.MANUAL:
            yield [ConfigRecord(BROKER_CONFIG, str(broker_id), DEMOTED, Demotion.MANUAL.value)]
        builder = PartitionChangeBuilder(state, also_demoted=broker_id)
        keys = list(state.partitions.keys_of(broker_id))
        moved = staying = out_of_sync = 0
        for start in range(0, len(keys), PIECE_PARTITIONS):
            if start:
                yield []
            rows = map(state.partitions.get, keys[start : start + PIECE_PARTITIONS])
            led = [row for row in rows if row is not None and row.leader == broker_id]
            changes = [change for row in led if (change := move_leadership(builder, row)) is not None]
            moved += len(changes)
            out_of_sync += sum(change.isr == (change.leader,) for change in changes)
            staying += len(led) - len(changes)
            if changes:
                yield changes
        pairs.update(moved=moved, staying=staying)
        add_warning(pairs, _costs(broker_id, before, moved, staying, out_of_sync))
        if staying:
            pairs["hint"] = f"PARTITION LIST leader={broker_id}"

    return Decision(decide(), pairs, may_split=True, is_bulk=True)


def _costs(
    broker_id: int, before: Demotion | None, moved: int, staying: int = 0, out_of_sync: int = 0
) -> Iterator[str]:
    if moved:
        yield f"Records with acks=1 that only broker {broker_id} has are lost."
    if out_of_sync:
        yield (
            f"In {out_of_sync} of the partitions, an eligible replica from outside the ISR takes over. If that replica "
            "is the one at fault, consumers can no longer read there either."
        )
    if staying:
        yield (
            f"Broker {broker_id} still leads {staying} partition{'s'[: staying != 1]}, where no other replica that is "
            f"in sync or eligible ranks higher. EXPLAIN broker/{broker_id} names them. Only an unclean election, which "
            "can lose acknowledged records, moves a partition to a replica that is out of sync."
        )
    if before is Demotion.FORBIDDEN:
        yield f"This replaces {DEMOTED}=false: set that again instead of using BROKER PROMOTE."


def promote(state: State, command: PromoteBroker, context: DecisionContext) -> Decision:
    """BROKER PROMOTE. The config outlives the registration, so an unregistered broker can be promoted too."""
    broker_id = command.id
    if not is_demoted(state, broker_id):
        find_broker(state, broker_id)
        return Decision([], {"warning": f"Broker {broker_id} is not demoted."})
    pairs: Pairs = {}
    if (signs := signs_of(state, broker_id)) is not None:
        sentences = [f"Broker {broker_id} is still {' and '.join(signs.names)}, so it may not serve what it leads."]
        if not context.settings.demote_brokers_on.isdisjoint(signs.names):
            sentences.append(f"It is demoted again, unless you type CONFIG SET broker/{broker_id} {DEMOTED}=false.")
        add_warning(pairs, sentences)
    elif state.brokers.get(broker_id) is not None:
        pairs["hint"] = f"PARTITION ELECT broker={broker_id}"
    return Decision([ConfigRecord(BROKER_CONFIG, str(broker_id), DEMOTED, None)], pairs)


def with_config(decision: Decision, name: str, text: str, context: DecisionContext) -> Decision:
    """Complete a decision that sets `yakt.demoted` to `text`, for the broker `name` or for all ("")."""
    demotion = parse_demotion(text)
    if not name or name != str(int(name)):
        add_warning(decision.pairs, [f"{DEMOTED} has no effect here: set it for one broker, as in broker/11."])
    elif demotion is None:
        add_warning(decision.pairs, [f"This value of {DEMOTED} demotes nobody: choose true, auto or false."])
    elif demotion is not Demotion.FORBIDDEN:
        add_warning(decision.pairs, _costs(int(name), None, moved=1))
        decision.then = lambda _last_offset: context.demoter.note_demotion(int(name), context.now)
    return decision


def move_leadership(
    builder: PartitionChangeBuilder, row: PartitionRow, *, may_leave_isr: bool = True
) -> PartitionChangeRecord | None:
    """The change that takes a partition from its demoted leader; None if no better replica can lead it.

    With `may_leave_isr`, an eligible leader replica may take over from a leader that is alone in the ISR.
    """
    change = builder.build(row, ANY_LEADER, ElectionType.ONLINE)
    if change is not None and change.leader not in (NO_LEADER, NO_LEADER_CHANGE, row.leader):
        return change
    return builder.hand_to_eligible(row) if may_leave_isr else None


def job_changes(
    state: State, settings: ControllerSettings, kind: JobKind, broker_id: int, rows: Iterable[PartitionRow]
) -> Iterator[PartitionChangeRecord]:
    """The changes that a job makes to these partitions of a demoted broker."""
    builder = PartitionChangeBuilder(state)
    minimums = Minimums(state, settings.min_insync_replicas)
    for row in rows:
        change = None
        if kind is JobKind.LEAVE_ISRS and broker_id in row.isr and len(row.isr) > max(ISR_MIN, minimums.of(row)):
            # Without a new leader epoch, the leader would go on waiting for a follower that was caught up a moment
            # ago, and its high watermark would stand still (Kafka's Partition.shouldWaitForReplicaToJoinIsr).
            target = PartitionTarget(without(row.isr, broker_id), begins_epoch=True)
            change = builder.build(row, target, ElectionType.ONLINE)
        elif row.leader == broker_id:
            change = move_leadership(builder, row, may_leave_isr=kind is not JobKind.FINISH_DEMOTION)
        if change is not None and change.leader != NO_LEADER:
            yield change
