"""EXPLAIN of an offline partition: which broker must return, and what an unclean election would cost."""

from collections.abc import Iterator, Sequence
from functools import cache, partial

from yakt.controller.leader_election import choose_unclean
from yakt.controller.replaced_disks import awaited_replicas, emptied_replicas
from yakt.image.effective_configs import is_unclean_election_allowed
from yakt.image.image import MetadataImage
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import PartitionRow
from yakt.queries.explain.advice import Advice, Finding, Lookup, Suggestion, duration, election_tool
from yakt.queries.explain.best_replica import bring_back, compare_replicas
from yakt.queries.explain.context import ExplainContext
from yakt.queries.explain.names import partition_names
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
from yakt.quoting import shell_name, shell_word


def unclean_candidates(state: MetadataImage, row: PartitionRow) -> list[int]:
    """The replicas that only an unclean election could make the leader of an offline partition, in their order.

    A broker that was registered by hand in the place of a process is left out, because it could serve no client. So
    is a replica with a new directory id.
    """
    if row.leader != NO_LEADER:
        return []
    excluded = (*row.isr, *row.elr, *emptied_replicas(row))
    return _serving(state, row, [one for one in row.replicas if one not in excluded])


def _serving(state: MetadataImage, row: PartitionRow, members: Sequence[int]) -> list[int]:
    available = (one for one in members if is_available(state, row, one))
    return [one for one in available if not was_registered_by_hand(state, one) or may_be_revived_by_hand(state, one)]


def explain_offline(
    state: MetadataImage, context: ExplainContext, row: PartitionRow, replicas: Sequence[Finding]
) -> Iterator[Advice]:
    """The ways in which an offline partition can get a leader, the safest first. `replicas` has a line for each."""
    marked = emptied_replicas(row)
    barred = _barred(row)
    alive = unclean_candidates(state, row)
    if context.takes_writes:  # Elsewhere, the controller may be Kafka's, which takes the replicas in their order.
        alive.sort(key=lambda one: one in row.adding)
    automatic = []
    if _allows_unclean_election(state, context, row.topic):
        automatic.append(_automatic_election(context, row, alive, "any other replica" if barred else "any replica"))
    if context.replica_logs is not None:
        yield Finding(f"{row.name} has no leader, so it is offline.")
        yield from compare_replicas(state, row, context.replica_logs, automatic)
        return
    yield Finding(f"{row.name} has no leader, so it is offline: clients can neither write to it nor read from it.")
    if marked:
        yield _new_directory_ids(row, marked)
        yield from _asking_replicas(state, context, row)
    awaited = [one for one in awaited_replicas(row) if one not in barred]
    needs_start = all(troubles(state, row, one) and not was_registered_by_hand(state, one) for one in awaited)
    has_summary = bool(awaited) and needs_start and not marked
    if has_summary:
        was = "was" if len(awaited) == 1 else "were"
        yield Finding(f"Safest: {brokers(awaited).capitalize()} {was} in sync last. {bring_back(row, awaited)}")
        if len(row.replicas) > len(awaited):
            yield Finding("Alternative: An unclean election can lose acknowledged records for good.")
    yield from automatic
    yield from replicas
    if not has_summary:
        yield from _who_may_lead(row, barred)
    yield from _after_power_loss(state, context, row)
    for member in awaited:
        if has_summary and troubles(state, row, member) == ["it is fenced"]:
            yield Lookup(f"EXPLAIN broker/{member}")
        else:
            yield from _recovery(state, context, row, member)
    yield from _risks_of_waiting(state, row, awaited)
    # The ISR's history would recommend the last leader, because it does not show what that broker has lost.
    if alive and not _is_last_leader_held_back(state, context, row):
        yield from _unclean_election(state, context, row, alive)
    yield from _absent(state, row, awaited, alive)
    if marked and not barred and not awaited:
        yield from _electing_any(row, _serving(state, row, marked))


def before_starting(state: MetadataImage, context: ExplainContext, broker_id: int) -> Iterator[Advice]:
    """Warn if the broker's return can give an offline partition a leader that lacks records.

    After a power loss, that leader may be another broker: the last leader is elected when this one leaves the ELR.
    """
    if not context.sees_brokers:
        return
    allows_unclean_election = cache(partial(_allows_unclean_election, state, context))
    awaiting: list[PartitionRow] = []
    unclean: list[PartitionRow] = []
    offline = (row for rows in state.partition_table.counts.leaderless.values() for row in rows.values())
    for row in offline:
        if broker_id not in row.replicas or len(row.replicas) == 1:
            continue
        if broker_id in (*row.isr, *row.elr, *row.last_known_elr):
            if _risky_last_leader(state, context, row) is not None:
                awaiting.append(row)
        elif allows_unclean_election(row.topic):
            unclean.append(row)
    loss = f"starting broker {broker_id} too early can delete acknowledged records of"
    if awaiting:
        yield Finding(f"If a machine has crashed or lost power, {loss} {partition_names(context, awaiting)}.")
    if unclean:
        yield Finding(f"Unclean elections are enabled, so {loss} {partition_names(context, unclean)}.")
    if awaiting or unclean:
        yield Finding("To see which broker to start first, run yakt explain for each of these partitions.")


def _allows_unclean_election(state: MetadataImage, context: ExplainContext, topic: str) -> bool:
    return context.sees_configs(topic) and is_unclean_election_allowed(state, context.settings, topic)


def _barred(row: PartitionRow) -> Sequence[int]:
    """The replicas that are not elected because of new directory ids. Once all have one, the ids are disregarded."""
    marked = emptied_replicas(row)
    return marked if len(marked) < len(row.replicas) else []


def _new_directory_ids(row: PartitionRow, marked: Sequence[int]) -> Finding:
    text = (
        f"{brokers(marked).capitalize()} {'has' if len(marked) == 1 else 'each have'} a new directory id. Such a "
        "replica may have all its records, as after meta.properties was recreated, or none, as on a new disk."
    )
    if len(marked) < len(row.replicas):
        text += " The controller cannot tell which, so it elects that replica only if you name it."
    return Finding(text)


def _asking_replicas(state: MetadataImage, context: ExplainContext, row: PartitionRow) -> Iterator[Advice]:
    """The command that compares the replicas."""
    if context.at is not None:
        return
    serving = _serving(state, row, row.replicas)
    broker = state.brokers.get(serving[0]) if serving and context.sees_brokers else None
    address = "HOST:PORT"
    if broker is not None and broker.end_points:
        point = broker.end_points[0]
        host = f"[{point.host}]" if ":" in point.host else point.host
        address = shell_word(f"{host}:{point.port}")
    yield Finding(
        "Before any election, ask the replicas what they have. This command names the best one, and says how to elect "
        f"it: yakt explain {shell_name(row.name)} --bootstrap-server {address}"
    )


def _who_may_lead(row: PartitionRow, barred: Sequence[int]) -> Iterator[Advice]:
    """The replicas that the controller elects without a command."""
    isr = [one for one in row.isr if one not in barred]
    elr = [one for one in row.elr if one not in barred]
    last_leader = next((one for one in row.last_known_elr[:1] if one not in barred), None)
    has_barred_candidate = not set(row.elr).isdisjoint(barred)
    if isr:
        was_none = "was in sync last, but it is not" if len(isr) == 1 else "were in sync last, but none of them is"
        yield Finding(
            "Only a replica that was in sync can lead without losing records. "
            f"{brokers(isr).capitalize()} {was_none} available."
        )
    elif elr:
        was = "it was the last in sync. It is not" if len(elr) == 1 else "they were the last in sync. None of them is"
        yield Finding(f"{brokers(elr).capitalize()} may lead (ELR): {was} available.")
        if last_leader is not None and not has_barred_candidate:
            yield Finding(
                "A broker that returns after a crash may lack records, and is no longer eligible. If none is left, "
                f"broker {last_leader}, which led last, leads again when it is back."
            )
    else:
        yield Finding("No replica is known to be in sync, so none can lead without the risk of losing records.")
        if last_leader is not None and has_barred_candidate:
            yield Finding(
                f"Broker {last_leader} led last, but may have lost records in a crash. Those may still be on "
                f"{brokers(row.elr)}, so only an unclean election lets broker {last_leader} lead."
            )
        elif last_leader is not None:
            yield Finding(
                f"Broker {last_leader} led last. It leads again when it is back, and the other replicas drop the "
                "records that it has lost."
            )


def _risky_last_leader(state: MetadataImage, context: ExplainContext, row: PartitionRow) -> int | None:
    """The last leader of an offline partition, if its return can make other replicas delete what it has lost."""
    last = next(iter(row.isr or row.last_known_elr), None)
    if last is None or last in _barred(row) or row.replicas == (last,) or was_registered_by_hand(state, last):
        return None
    return None if _is_last_leader_held_back(state, context, row) else last


def _is_last_leader_held_back(state: MetadataImage, context: ExplainContext, row: PartitionRow) -> bool:
    """Whether a last leader that has crashed is certain to wait, because an eligible replica has a new directory id."""
    if set(row.elr).isdisjoint(_barred(row)):
        return False
    # Without writes, the controller may be Kafka's. Without the configs, unclean elections may be enabled.
    are_rules_known = context.takes_writes and context.sees_configs(row.topic)
    return are_rules_known and not _allows_unclean_election(state, context, row.topic)


def _after_power_loss(state: MetadataImage, context: ExplainContext, row: PartitionRow) -> Iterator[Advice]:
    """The order of steps if the last leader has lost records. With or without ELR, it is the controller's last resort.

    The controller cannot know of that loss, so these steps must come before any advice to start the broker.
    """
    last = _risky_last_leader(state, context, row)
    if last is None:
        return
    others = [one for one in row.replicas if one != last]
    yield Finding(
        f"If the machine of broker {last} has crashed or lost power, that broker may lack acknowledged records, and "
        f"the other replicas delete them when it leads. To keep them, (1) stop broker {last}, or leave it stopped; "
        f"(2) bring back {brokers(others)}; (3) if {row.name} stays offline, elect the best replica, which yakt "
        f"explain names with --bootstrap-server; (4) only then start broker {last}. Skip step 3 if that broker had "
        "been alone in the ISR for minutes before its crash, with acks=1 or min.insync.replicas=1, because the "
        "election loses all records of that time. Elect anyway if earlier acks=all records matter more."
    )


def _risks_of_waiting(state: MetadataImage, row: PartitionRow, awaited: Sequence[int]) -> Iterator[Advice]:
    """What can go wrong when the replicas return that the controller waits for."""
    if awaited and len(row.isr) == 1 and len(row.replicas) > 1 and was_registered_by_hand(state, row.isr[0]):
        yield unflushed(row.isr[0])  # For other brokers, `_after_power_loss` has said this.
    unmarked_count = len(row.replicas) - len(emptied_replicas(row))
    if unmarked_count > len(awaited) > 0 and not all(was_registered_by_hand(state, one) for one in awaited):
        yield Finding("If a disk is lost, elect a surviving replica before you replace that disk.")


def _absent(state: MetadataImage, row: PartitionRow, awaited: Sequence[int], alive: Sequence[int]) -> Iterator[Advice]:
    """The replicas that are down, where the ISR's history does not say whether they are better than the live ones."""
    has_old_candidate = not set(alive) <= set(row.adding)
    unranked = emptied_replicas(row) if has_old_candidate else row.replicas
    serving = _serving(state, row, unranked)
    if absent := [one for one in unranked if one not in (*awaited, *serving)]:
        yield Finding(
            f"{brokers(absent).capitalize()} may still have records of {row.name}. For an unclean election, bring "
            f"{'it' if len(absent) == 1 else 'them'} back with the same disks, and ask again."
        )


def _electing_any(row: PartitionRow, alive: Sequence[int]) -> Iterator[Advice]:
    """The way out if all replicas have new directory ids, and the metadata does not say which was last in sync."""
    if alive:
        yield Suggestion(
            command=f"PARTITION LEADER {row.name} to={alive[0]} unclean=true",
            purpose="Only if you know that no replica has any records:",
            risk=f"If broker {alive[0]} leads, the records that it lacks are lost for good, which may be all of them.",
            tool=election_tool(row, "unclean"),
        )


def unflushed(member: int) -> Finding:
    """What the election of the last replica in sync can lose if no other is eligible (KIP-966)."""
    return Finding(
        f"Broker {member} is the only replica in sync. If its machine fails, or loses power, it leads again after the "
        "restart, and records that were not on its disk yet are lost."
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


def _unclean_election(
    state: MetadataImage, context: ExplainContext, row: PartitionRow, alive: Sequence[int]
) -> Iterator[Advice]:
    """Suggest the live replica that was in sync most recently, or none if the log does not show which that is.

    A write with acks=all is acknowledged only when the whole ISR has it. So a replica has all such writes up to the
    moment when it left the ISR, and the one that left last has all that any other is known to have.
    """
    departures = {} if context.isr_history is None else context.isr_history.departures
    known = [one for one in alive if one in departures]
    marked = emptied_replicas(row)
    if not known:
        yield from _unknown_loss(context, alive)
        if not marked:  # Otherwise the answer has started with that command.
            yield from _asking_replicas(state, context, row)
        return
    best = max(known, key=lambda one: departures[one].offset)
    which = (
        f"Broker {best}" if len(alive) == 1 else f"Of the live replicas, broker {best} was in sync most recently: it"
    )
    yield Finding(f"{which} left the ISR {_when(context, departures[best])}.")
    for member in row.replicas:
        is_better = member in departures and departures[member].offset > departures[best].offset
        if is_better and member not in (*row.isr, *row.elr, *row.last_known_elr, *marked):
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
    purpose = "To accept this loss instead of waiting:"
    if marked:
        purpose = f"{brokers(marked).capitalize()} may still have them. Only if you have found that they are gone:"
    yield Suggestion(
        command=f"PARTITION LEADER {row.name} to={best} unclean=true",
        purpose=purpose,
        risk=risk,
        tool=election_tool(row, "unclean") if best == alive[0] else None,
    )


def _unknown_loss(context: ExplainContext, alive: Sequence[int]) -> Iterator[Advice]:
    which = brokers(alive) if len(alive) == 1 else f"any of {brokers(alive)}"
    why = "The log that this node has kept does not show"
    if context.isr_history is None:
        why = "The log could not be read in time (a larger timeout= helps) to find out"
    yield Finding(
        f"{why} when {which} was last in sync with the data that it has now. So it is unknown how many "
        "records an unclean election would lose, possibly all of them, and no replica is suggested."
    )


def _when(context: ExplainContext, departure: Departure) -> str:
    return f"at offset {departure.offset}, {duration((context.wall_ms - departure.time_ms) / 1000)} ago"
