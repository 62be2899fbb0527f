"""Chooses what `cancel` undoes. Like `apply`, it needs no memory of an earlier run."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from yakt.ops.reassign.executor.states import Observation, State, state_of
from yakt.ops.reassign.model import Entry, Replicas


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


def undoing(entries: Iterable[Entry], seen: Observation) -> Undoing:
    """Sort the entries by one observation."""
    found = Undoing()
    for entry in entries:
        state = state_of(entry, seen)
        if state is State.MOVING:
            is_safe = not set(seen.partition(entry).isr).isdisjoint(entry.was or ())
            (found.cancel if is_safe else found.unsafe).append(entry)
        elif state is State.SETTLING:
            found.settling.append(entry)
        elif state is State.DONE:
            found.done += 1
        elif state is State.WAITING and _was_reordered_by_cancelling(entry, seen.partition(entry).replicas):
            found.reorder.append(entry)
    return found


def _was_reordered_by_cancelling(entry: Entry, replicas: Replicas) -> bool:
    """Whether the old replicas are in the order that a cancellation leaves. Any other order is somebody else's choice.

    During a move, Kafka lists the target first, followed by the replicas that leave. Cancelling only removes the new
    replicas from that list, so those that were to stay come first.
    """
    staying = tuple(broker for broker in entry.replicas if broker in replicas)
    return replicas != entry.was and set(entry.replicas) != set(replicas) and replicas[: len(staying)] == staying
