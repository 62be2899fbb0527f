"""EXPLAIN of degraded and demoted brokers, and of the partitions that depend on them."""

from collections.abc import Iterator
from itertools import islice

from yakt.controller.catch_up import CATCH_UP_S
from yakt.controller.partition_change import PartitionChangeBuilder
from yakt.controller.partition_jobs import PIECE_PARTITIONS
from yakt.image.demotion import (
    KILL_ADVICE,
    degraded_brokers,
    demotion_of,
    is_demoted,
    may_serve_while_stalled,
    signs_of,
    stored_evidence,
)
from yakt.image.image import MetadataImage
from yakt.metadata.demotion import DEMOTED, Demotion, Sign
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import BrokerRow, BrokerSigns, PartitionRow
from yakt.queries.degraded import describe_signs, describe_stuck
from yakt.queries.explain.advice import Advice, Finding, Lookup, Suggestion, duration
from yakt.queries.explain.context import ExplainContext
from yakt.queries.explain.names import first_names, partition_names
from yakt.queries.explain.replicas import is_available, was_registered_by_hand
from yakt.queries.in_words import brokers


def of_broker(state: MetadataImage, context: ExplainContext, broker: BrokerRow) -> Iterator[Advice]:
    """The broker's signs and its demotion, and what to do about them."""
    signs = signs_of(state, broker.id)
    if signs is not None:
        yield from _signs(signs)
    elif followers := _lost_followers(state, broker.id):
        yield _isolation(broker.id, followers)
    if is_demoted(state, broker.id):
        yield from _demotion(state, context, broker, has_signs=signs is not None)
    elif signs is not None and context.takes_writes and context.at is None:
        yield from _why_not_demoted(state, context, signs)
    if may_serve_while_stalled(state, broker.id):
        yield from _sparing(broker.id)
    elif signs is not None or is_demoted(state, broker.id):
        yield from _leaderships(state, context, broker.id)


def of_partition(state: MetadataImage, context: ExplainContext, row: PartitionRow) -> Iterator[Advice]:
    """The degraded replicas of a partition that has a leader. Yields nothing if no replica is suspected."""
    if not context.sees_brokers:
        return
    for member in row.replicas:
        yield from slow_link(context, member)
    degraded = [signs for member in row.replicas if (signs := signs_of(state, member)) is not None]
    for signs in degraded:
        yield from _signs(signs)
        if signs.id == row.leader and may_serve_while_stalled(state, signs.id):
            yield from _sparing(signs.id)
        elif signs.id == row.leader:
            yield Finding(f"It leads {row.name}, so writes may fail, even if the replicas seem to be in sync.")
            yield from _remedy(state, context, row)
        yield Lookup(f"EXPLAIN broker/{signs.id}")
    if not degraded and _is_alone(row) and (followers := _lost_followers(state, row.leader)):
        yield _isolation(row.leader, followers)
        yield Lookup(f"EXPLAIN broker/{row.leader}")


def slow_link(context: ExplainContext, broker_id: int) -> Iterator[Finding]:
    """What to do if the broker cannot fetch a batch in time; nothing otherwise."""
    if (batch := context.stuck.get(broker_id)) is not None:
        yield Finding(f"Broker {broker_id} {describe_stuck(batch)}.")
        yield Finding("Until then, it does not know of later topics and leaders, even where it is listed as in sync.")
        yield Finding("With those timeouts, it can be fenced briefly when the active controller hangs or vanishes.")


def _signs(signs: BrokerSigns) -> Iterator[Finding]:
    return (Finding(f"Broker {signs.id} {found.text}.") for found in describe_signs(signs))


# --- from the metadata alone ------------------------------------------------------------------------------------------


def _lost_followers(state: MetadataImage, leader: int) -> list[int]:
    """The live followers that only this leader has lost, in partitions in which it is alone; empty unless several.

    The leader's idle partitions prove nothing, because a follower that has all records stays in the ISR.
    """
    short = [row for rows in state.partition_table.counts.under_replicated.values() for row in rows.values()]
    alone = (row for row in short if row.leader == leader and _is_alone(row))
    lost = {one for row in alone for one in _lagging(row) if is_available(state, row, one)}
    if len(lost) < 2 or was_registered_by_hand(state, leader):
        return []
    elsewhere = (row for row in short if row.leader not in (leader, NO_LEADER) and not lost.isdisjoint(row.replicas))
    lost -= {one for row in elsewhere for one in _lagging(row)}
    healthy = [
        one for one in sorted(lost) if signs_of(state, one) is None and _is_in_sync_elsewhere(state, one, leader)
    ]
    return healthy if len(healthy) > 1 else []


def _is_alone(row: PartitionRow) -> bool:
    return len(row.isr) == 1 and row.is_under_replicated


def _lagging(row: PartitionRow) -> list[int]:
    return [one for one in row.replicas if one not in row.isr and one not in row.adding]


def _is_in_sync_elsewhere(state: MetadataImage, follower: int, leader: int) -> bool:
    """Whether the follower shares an ISR with another replica, in a partition that `leader` does not lead."""
    rows = filter(None, map(state.partitions.get, state.partitions.keys_of(follower)))
    return any(follower in row.isr and len(row.isr) > 1 and row.leader != leader for row in rows)


def _isolation(leader: int, followers: list[int]) -> Finding:
    return Finding(
        f"Broker {leader} leads partitions that have lost all their followers, although {brokers(followers)} are in "
        f"sync elsewhere. So broker {leader} may be cut off: check its network, its inter-broker listener and its "
        "certificate first. It looks the same if all those followers hang, or are still catching up."
    )


# --- remedies ---------------------------------------------------------------------------------------------------------


def _demoting(broker_id: int) -> Suggestion:
    risk = f"A demotion loses the records with acks=1 that only broker {broker_id} has."
    return Suggestion(
        command=f"BROKER DEMOTE {broker_id}", purpose="To let other replicas lead its partitions:", risk=risk
    )


def _sparing(broker_id: int) -> Iterator[Finding]:
    """What to do about a stalled broker that may still serve."""
    yield Finding(
        f"Broker {broker_id} may still serve, so do not move its leaderships while it runs. It would not learn of "
        "that, and would go on acknowledging records with acks=1 that are then lost."
    )
    yield Finding(
        "Repair its metadata disk or its connection to the controllers. Do not stop it with SIGTERM, whose controlled "
        "shutdown would move the leaderships first. If the repair takes too long, or if writes fail, "
        f"check WHATIF DOWN brokers=[{broker_id}] and {KILL_ADVICE}."
    )


def waiting_for_catch_up(broker_id: int) -> Finding:
    """Why a demoted broker that works still leads where another replica is in sync."""
    return Finding(
        f"The controller moves a leadership of the demoted broker {broker_id} once the followers have had "
        f"{CATCH_UP_S:.0f} s to catch up. Wait for that, because an earlier election can lose records with acks=1."
    )


def _remedy(state: MetadataImage, context: ExplainContext, row: PartitionRow) -> Iterator[Advice]:
    """How to take one partition from its degraded leader."""
    if PartitionChangeBuilder(state).depose(row) is not None:
        yield _demoting(row.leader)
        return
    yield Finding(
        "No healthy replica is in sync or eligible, so no remedy is free of loss except repairing broker "
        f"{row.leader}. Demoting or stopping it does not help."
    )
    behind = [one for one in _lagging(row) if is_available(state, row, one) and signs_of(state, one) is None]
    if behind and context.takes_writes and context.at is None:
        yield Finding(
            f"To accept a loss, see in the history which of {brokers(behind)} left the ISR last, and type PARTITION "
            f"LEADER {row.name} to=ID unclean=true. The records that were written since then are lost. They include "
            "records with acks=all, unless min.insync.replicas is at least 2 and no other replica left later."
        )


def _leaderships(state: MetadataImage, context: ExplainContext, broker_id: int) -> Iterator[Advice]:
    """Whether a demotion would move the partitions that the broker leads. Only a piece of them is examined."""
    rows = filter(None, map(state.partitions.get, state.partitions.keys_of(broker_id)))
    count = state.partition_table.counts.led[broker_id]
    led = list(islice((row for row in rows if row.leader == broker_id), min(count, PIECE_PARTITIONS)))
    builder = PartitionChangeBuilder(state)
    staying = [row for row in led if builder.depose(row) is None]
    if len(staying) < len(led):
        if is_demoted(state, broker_id) and signs_of(state, broker_id) is None and context.takes_writes:
            yield waiting_for_catch_up(broker_id)
        else:
            yield _demoting(broker_id)
    if staying:
        yield Finding(
            "A demotion does not move these partitions, because no better replica can lead them without the risk of "
            f"losing records: {partition_names(context, staying)}."
        )
        yield from (Lookup(f"EXPLAIN {name}") for name in first_names(context, staying)[:1])
    if count > len(led):
        yield Finding(
            f"Only {len(led)} of its {count} leaderships were examined. A dry run of BROKER DEMOTE counts all."
        )


def _demotion(state: MetadataImage, context: ExplainContext, broker: BrokerRow, *, has_signs: bool) -> Iterator[Advice]:
    if demotion_of(state, broker.id) is Demotion.MANUAL:
        yield Finding("It is demoted: it leads only where no other replica can.")
    else:
        when = duration(context.settings.demotion_ms / 1000) if context.takes_writes else "demotion_ms"
        yield Finding(
            f"It was demoted automatically: it leads only where no other replica can, until {when} after its last "
            "sign, and until it is seen to work."
        )
    if broker.active and not has_signs:
        yield Suggestion(command=f"BROKER PROMOTE {broker.id}", purpose="Once it is fit to lead again:")


def _why_not_demoted(state: MetadataImage, context: ExplainContext, signs: BrokerSigns) -> Iterator[Finding]:
    automatic = [one for one in state.broker_ids() if demotion_of(state, one) is Demotion.AUTOMATIC]
    enabled = context.settings.demote_brokers_on.intersection(signs.names)
    if not enabled:
        why = f"demote_brokers_on does not list {' or '.join(signs.names)}"
    elif len(degraded_brokers(state)) > 1:
        why = "other brokers show signs too"
    elif enabled == {Sign.STALLED} and not stored_evidence(state, signs.id).has_stopped_copying:
        why = "nothing shows that it has stopped copying records since it stalled"
    elif automatic and enabled == {Sign.DROPPED}:
        why = f"broker {automatic[0]} already is"
    elif not context.sees_broker_configs:
        return
    elif demotion_of(state, signs.id) is Demotion.FORBIDDEN:
        why = f"it has {DEMOTED}=false"
    else:
        why = "the controller is not yet sure that it is the only broker at fault"
    yield Finding(f"It is not demoted automatically, because {why}.")
