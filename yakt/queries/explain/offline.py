"""EXPLAIN of an offline partition: which broker must return, and what an unclean election would cost."""

from collections.abc import Iterator, Sequence

from yakt.controller.leader_election import choose_unclean
from yakt.controller.replaced_disks import emptied_replicas
from yakt.image.effective_configs import is_unclean_election_allowed
from yakt.image.image import MetadataImage
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import PartitionRow
from yakt.queries.explain.advice import Advice, Finding, Lookup, Suggestion, duration
from yakt.queries.explain.context import ExplainContext
from yakt.queries.explain.replicas import (
    DIRECTORY_OFFLINE,
    is_available,
    may_be_revived_by_hand,
    registering,
    troubles,
    unfencing,
    was_registered_by_hand,
)
from yakt.queries.in_words import brokers
from yakt.queries.isr_history import Departure


def unclean_candidates(state: MetadataImage, row: PartitionRow) -> list[int]:
    """The replicas that only an unclean election could make the leader of an offline partition, in their order.

    A broker that was registered by hand in the place of a process is left out, because it could serve no client. So
    is a replica whose disk was replaced.
    """
    if row.leader != NO_LEADER:
        return []
    excluded = (*row.isr, *row.elr, *emptied_replicas(row))
    return _serving(state, row, [one for one in row.replicas if one not in excluded])


def _serving(state: MetadataImage, row: PartitionRow, members: Sequence[int]) -> list[int]:
    available = (one for one in members if is_available(state, row, one))
    return [one for one in available if not was_registered_by_hand(state, one) or may_be_revived_by_hand(state, one)]


def explain_offline(state: MetadataImage, context: ExplainContext, row: PartitionRow) -> Iterator[Advice]:
    """The ways in which an offline partition can get a leader, the safest first."""
    if row.isr:
        was_none = "was in sync last, but it is not" if len(row.isr) == 1 else "were in sync last, but none of them is"
        yield Finding(
            "Only a replica that was in sync can lead without losing records. "
            f"{brokers(row.isr).capitalize()} {was_none} available."
        )
    elif row.elr:
        was = (
            "it was the last in sync. It is not" if len(row.elr) == 1 else "they were the last in sync. None of them is"
        )
        yield Finding(f"{brokers(row.elr).capitalize()} can lead without data loss (ELR): {was} available.")
        if row.last_known_elr:
            yield Finding(
                "A broker that returns after a crash may lack records, and is no longer eligible. If none is left, "
                f"broker {row.last_known_elr[0]}, which led last, leads again when it is back."
            )
    else:
        yield Finding("No replica is known to be in sync, so none can lead without the risk of losing records.")
    if not row.isr and not row.elr and row.last_known_elr:
        yield Finding(
            f"Broker {row.last_known_elr[0]} led last. It leads again when it is back, and the other replicas drop the "
            "records that it has lost."
        )
    awaited = row.isr or row.elr or row.last_known_elr
    for member in awaited:
        yield from _recovery(state, context, row, member)
    if len(row.isr) == 1 and len(row.replicas) > 1:
        yield unflushed(row.isr[0])
    alive, emptied = unclean_candidates(state, row), emptied_replicas(row)
    kept = [one for one in row.replicas if one not in emptied]
    if len(kept) > len(awaited) > 0 and not all(was_registered_by_hand(state, one) for one in awaited):
        yield Finding(
            "If a disk is lost for good, elect a surviving replica before you start its broker with an empty disk."
        )
    if emptied and kept:
        yield Finding(
            f"The disk of {'each of ' * (len(emptied) > 1)}{brokers(emptied)} was replaced. Such a replica is not "
            "elected unless you name it, because the other replicas would delete the records that it lacks."
        )
    if context.takes_writes:  # Elsewhere, the controller may be Kafka's, which takes the replicas in their order.
        alive.sort(key=lambda one: one in row.adding)
    if context.sees_configs(row.topic) and is_unclean_election_allowed(state, context.settings, row.topic):
        yield _automatic_election(context, row, alive, "any other replica" if emptied and kept else "any replica")
    if alive:
        yield from _unclean_election(context, row, alive)
    if set(alive) <= set(row.adding) and (absent := [one for one in kept if one not in (*awaited, *alive)]):
        yield Finding(
            f"{brokers(absent).capitalize()} may still have records of {row.name}. For an unclean election, bring "
            f"{'it' if len(absent) == 1 else 'them'} back with the same disks, and ask again."
        )
    if emptied:
        yield from _electing_emptied(context, row, _serving(state, row, emptied), kept)


def _electing_emptied(
    context: ExplainContext, row: PartitionRow, alive: Sequence[int], kept: Sequence[int]
) -> Iterator[Advice]:
    """The last resort: a leader whose disk was replaced. `alive` are such replicas, and `kept` are all others.

    The command is offered for pasting only if no replica has kept its disk.
    """
    if kept:
        if context.takes_writes and context.at is None:
            yield Finding(
                "Elect a replica on a new disk only if you have restored its files, or if the data of "
                f"{brokers(kept)} is gone too. That can lose all records: "
                f"PARTITION LEADER {row.name} to=ID unclean=true."
            )
        return
    yield Finding(
        "The disks of all replicas were replaced. A replica has records only if it had started to copy them, or if "
        f"you have restored its files. Compare them with kafka-log-dirs.sh --describe --topic-list {row.topic}, and "
        "elect the largest."
    )
    if not alive:
        yield Finding(f"Start {brokers(row.replicas)}, and ask again.")
        return
    yield Suggestion(
        command=f"PARTITION LEADER {row.name} to={alive[0]} unclean=true",
        purpose="If no other replica is larger:",
        risk=f"If broker {alive[0]} leads, the records that it lacks are lost for good, which may be all of them.",
        tool=election_tool(row, "unclean"),
    )


def unflushed(member: int) -> Finding:
    """What the election of the last replica in sync can lose if no other is eligible (KIP-966)."""
    return Finding(
        f"Broker {member} is the only replica in sync. If its machine fails, or loses power, it leads again after the "
        "restart, and records that were not on its disk yet are lost."
    )


def election_tool(row: PartitionRow, kind: str) -> str:
    """The command line of Kafka's tool for a preferred or an unclean election."""
    return (
        f"kafka-leader-election.sh --bootstrap-server BROKER --election-type {kind} --topic {row.topic} "
        f"--partition {row.partition}"
    )


def _recovery(state: MetadataImage, context: ExplainContext, row: PartitionRow, member: int) -> Iterator[Advice]:
    """What lets a replica that was in sync lead again."""
    broker = state.brokers.get(member)
    then = f"; then it leads {row.name}"
    if member in row.elr and row.elr + row.last_known_elr != (member, member):
        # The broker stays eligible only if it proves a clean shutdown with the epoch of its registration (KIP-966).
        then = f"{then}, unless it has crashed" if broker is not None else ", but is then no longer eligible to lead"
    if member not in row.replicas:
        yield Finding(f"Broker {member} no longer has a replica of {row.name}, so it cannot lead it.")
    elif broker is None:
        yield Finding(f"Broker {member} is not registered.")
        yield from registering(state, context, member, then)
    elif DIRECTORY_OFFLINE in troubles(state, row, member):
        yield Finding(
            f"The log directory of broker {member} that holds {row.name} is offline. Restart the broker when the "
            f"directory is available again{then}."
        )
        yield Lookup(f"EXPLAIN broker/{member}")
    elif broker.fenced:
        yield from unfencing(state, context, broker, then)
    elif broker.shutting_down:
        yield Finding(f"Broker {member} is shutting down. It must start and register again{then}.")
        yield Lookup(f"EXPLAIN broker/{member}")
    else:
        yield Finding(f"Broker {member} is available again, and the controller is about to elect it.")


def _automatic_election(context: ExplainContext, row: PartitionRow, alive: Sequence[int], which: str) -> Finding:
    """Describe the automatic unclean election: the controller elects the first live replica, but only at its periodic
    check or when a broker changes.
    """
    setting = "unclean.leader.election.enable is on for this topic"
    candidates = alive or row.adding
    if context.takes_writes and candidates and choose_unclean(row, candidates, is_requested=False) == NO_LEADER:
        return Finding(
            f"{setting}, but the replicas that the reassignment is adding may be empty, so they are elected only on "
            "request. An old replica that has kept its disk leads as soon as its broker is alive."
        )
    if not alive:
        return Finding(f"{setting}: {which} leads as soon as its broker is alive, even if it lacks records.")
    when = f"every {duration(context.settings.unclean_election_interval_s)}" if context.has_log else "periodically"
    is_old = bool(row.adding) and alive[0] not in row.adding
    return Finding(
        f"{setting}, but the controller checks for such elections only {when}. It will then elect broker {alive[0]}, "
        f"the first {'old ' * is_old}replica that is alive, even if it lacks records."
    )


def _unclean_election(context: ExplainContext, row: PartitionRow, alive: Sequence[int]) -> Iterator[Advice]:
    """Suggest the live replica that was in sync most recently, or none if the log does not show which that is.

    A write with acks=all is acknowledged only when the whole ISR has it. So a replica has all such writes up to the
    moment when it left the ISR, and the one that left last has all that any other is known to have.
    """
    is_are = "is" if len(alive) == 1 else "are"
    yield Finding(f"{brokers(alive).capitalize()} {is_are} alive, but out of sync.")
    departures = {} if context.isr_history is None else context.isr_history.departures
    known = [one for one in alive if one in departures]
    if not known:
        yield from _unknown_loss(context, row, alive)
        return
    best = max(known, key=lambda one: departures[one].offset)
    which = f"Broker {best}" if len(alive) == 1 else f"Of these, broker {best} was in sync most recently: it"
    yield Finding(f"{which} left the ISR {_when(context, departures[best])}.")
    for member in row.replicas:
        is_better = member in departures and departures[member].offset > departures[best].offset
        if is_better and member not in row.isr + row.elr + row.last_known_elr:
            yield Finding(
                f"Broker {member} is not available, but left the ISR later, "
                f"{_when(context, departures[member])}. Fewer records are lost if you can bring it back "
                "and elect it instead."
            )
    risk = (
        f"If broker {best} leads, all records that were written since it left the ISR can be lost for good, even "
        "acknowledged ones."
    )
    if best != alive[0] and not context.takes_writes:
        first = alive[: alive.index(best)]
        yield Finding(
            f"{risk} Kafka's unclean election would choose broker {alive[0]}, the first replica that is alive, and can "
            f"lose more. To get broker {best}, stop {brokers(first)} first, and ask again."
        )
    yield Suggestion(
        command=f"PARTITION LEADER {row.name} to={best} unclean=true",
        purpose="To accept this loss instead of waiting:",
        risk=risk,
        tool=election_tool(row, "unclean") if best == alive[0] else None,
    )


def _unknown_loss(context: ExplainContext, row: PartitionRow, alive: Sequence[int]) -> Iterator[Advice]:
    it = "it" if len(alive) == 1 else "any of them"
    why = "The log that this node has kept does not show"
    if not context.has_log:
        why = "Unlike yakt follow, the brokers do not report"
    elif context.isr_history is None:
        why = "The log could not be read in time (a larger timeout= helps) to find out"
    yield Finding(
        f"{why} when {it} was last in sync with the data that it has now. So it is unknown how many "
        "records an unclean election would lose, possibly all of them, and no replica is suggested."
    )
    how = f"PARTITION LEADER {row.name} to=ID unclean=true" if context.takes_writes else "an unclean election"
    yield Finding(
        f"To accept the loss, compare the replicas with kafka-log-dirs.sh --describe --topic-list {row.topic}, and "
        f"elect the one that has the most records with {how}."
    )


def _when(context: ExplainContext, departure: Departure) -> str:
    return f"at offset {departure.offset}, {duration((context.wall_ms - departure.time_ms) / 1000)} ago"
