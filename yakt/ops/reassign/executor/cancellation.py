"""Chooses what `cancel` undoes."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field

from yakt.ops.brokers.admin import PartitionName
from yakt.ops.reassign.executor.states import Observation, State, state_of
from yakt.ops.reassign.model import Entry, name_of


@dataclass
class Undoing:
    """The entries of a plan, by what `cancel` has to do with them."""

    cancel: list[Entry] = field(default_factory=list)
    unsafe: list[Entry] = field(default_factory=list)
    """Running moves that have none of their old replicas in sync. Cancelling one would lose records: Kafka refuses it,
    or elects a leader uncleanly if the topic allows that."""
    reorder: list[Entry] = field(default_factory=list)
    settling: list[Entry] = field(default_factory=list)
    done: int = 0


def vital_brokers(entries: Iterable[Entry], seen: Observation) -> set[int]:
    """The brokers with old replicas in sync, in moves that have a new replica in sync as well.

    If these have just died, the ISR has only new replicas, although the metadata does not show that yet.
    """
    found: set[int] = set()
    for entry in entries:
        if state_of(entry, seen) is State.MOVING and not (isr := set(seen.partition(entry).isr)) <= set(
            entry.was or ()
        ):
            found.update(isr.intersection(entry.was or ()))
    return found


def undoing(
    entries: Iterable[Entry], seen: Observation, started: Collection[PartitionName], silent: Collection[int]
) -> Undoing:
    """Sort the entries by one observation.

    `started` are the moves that are known to have run; the order of any other partition is somebody else's choice.
    `silent` are those of the `vital_brokers` that have not answered just now.
    """
    found = Undoing()
    for entry in entries:
        state = state_of(entry, seen)
        if state is State.MOVING:
            is_safe = not set(seen.partition(entry).isr).difference(silent).isdisjoint(entry.was or ())
            (found.cancel if is_safe else found.unsafe).append(entry)
        elif state is State.SETTLING:
            found.settling.append(entry)
        elif state is State.DONE:
            found.done += 1
        elif state is State.WAITING and name_of(entry) in started and _was_reordered_by_cancelling(entry, seen):
            found.reorder.append(entry)
    return found


def _was_reordered_by_cancelling(entry: Entry, seen: Observation) -> bool:
    """Whether the old replicas are in the order that a cancellation leaves. Any other order is somebody else's choice.

    During a move, Kafka lists the target first, followed by the replicas that leave. Cancelling only removes the new
    replicas from that list, so those that were to stay come first.
    """
    replicas = seen.partition(entry).replicas
    staying = tuple(broker for broker in entry.replicas if broker in replicas)
    return replicas != entry.was and set(entry.replicas) != set(replicas) and replicas[: len(staying)] == staying
