"""Turns an assignment and goals into a plan."""

from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from itertools import chain

from yakt.metadata.printable import printable
from yakt.ops.reassign.model import Assignment, Entry, Plan, Replicas, Topic, name_of
from yakt.ops.reassign.planner.brokers import Brokers, Mask, PlanningError, members
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.planner.leaders import choose_leaders
from yakt.ops.reassign.planner.replicas import choose_replicas
from yakt.ops.reassign.planner.sized.capacity import HEADROOM
from yakt.ops.reassign.planner.sized.placing import place_by_size
from yakt.ops.reassign.space import Forecast
from yakt.ops.reassign.topic_patterns import matching_names


def plan(assignment: Assignment, goals: Goals, on_progress: Callable[[str, int], None] = lambda *_: None) -> Plan:
    """The plan, which does not depend on the order of the input. Raises PlanningError.

    `on_progress` is called very often, with "replicas", "bytes" or "leaders", and the number of steps made for those.
    """
    brokers = Brokers(assignment.brokers, replica_counts(assignment.topics), goals)
    topics = select_topics(assignment.topics, goals.topics)
    _check_nothing_moves(topics)
    if goals.balance_bytes and assignment.storage is None:
        raise PlanningError(
            "--balance-bytes needs the sizes of the partitions, but no broker has reported them: give --command-config "
            "a user who may describe the cluster, or use --balance"
        )
    entries = []
    if any(topic.partitions for topic in topics):
        changed = _choose_brokers(assignment, topics, brokers, goals, on_progress)
        choose_leaders(topics, changed, brokers, goals, partial(on_progress, "leaders"))
        entries = _entries(topics, changed)
    drain, demote = tuple(sorted(goals.drain)), tuple(sorted(goals.demote))
    demote_topics = (goals.topics or ()) if demote else ()
    return Plan(entries, drain, assignment.cluster_id, demote, demote_topics, goals.max_disk_use)


def _choose_brokers(
    assignment: Assignment,
    topics: Sequence[Topic],
    brokers: Brokers,
    goals: Goals,
    on_progress: Callable[[str, int], None],
) -> list[dict[int, Replicas]]:
    """For each topic, the new replicas of the partitions that change: by counts, and then by sizes if those matter."""
    items = choose_replicas(topics, brokers, goals, partial(on_progress, "replicas"))
    changed = _changes(topics, [{number: one.now for number, one in own.items()} for own in items], brokers)
    if (storage := assignment.storage) is None:
        return changed
    entries = _entries(topics, changed)
    forecast = partial(Forecast, sizes=storage.sizes, log_dirs=storage.log_dirs, max_use=goals.disk_limit)
    moves_bytes = any(storage.sizes.get(name_of(entry)) for entry in entries)
    if not goals.balance_bytes and (goals.balance or not moves_bytes) and not forecast(entries).stuck:
        return changed
    shortage = ""
    for limit in goals.disk_limit - HEADROOM, goals.disk_limit:
        sets = place_by_size(assignment, topics, items, brokers, goals, limit, partial(on_progress, "bytes"))
        changed = _changes(topics, sets, brokers)
        if not (outcome := forecast(_entries(topics, changed))).stuck:
            return changed
        shortage = outcome.shortage()
    raise PlanningError(
        f"{shortage}; no room was found on the other brokers that its racks allow: add a broker, free some "
        "space, or raise --max-disk-use"
    )


def _changes(topics: Sequence[Topic], sets: Sequence[dict[int, Mask]], brokers: Brokers) -> list[dict[int, Replicas]]:
    """The sets that differ from today's, as lists in which the replicas that stay keep their order."""
    changed: list[dict[int, Replicas]] = [{} for _ in topics]
    for topic, of_topic, new in zip(topics, sets, changed, strict=True):
        for number, now in of_topic.items():
            if now != (was := brokers.mask(topic.partitions[number])):
                kept = (one for one in topic.partitions[number] if now & brokers.bit_of[one])
                new[number] = (*kept, *(brokers.ids[one] for one in members(now & ~was)))
    return changed


def _entries(topics: Sequence[Topic], changed: Sequence[dict[int, Replicas]]) -> list[Entry]:
    return [
        Entry(topic.name, number, replicas, topic.partitions[number], topic.id)
        for topic, new in zip(topics, changed, strict=True)
        for number, replicas in sorted(new.items())
    ]


def replica_counts(topics: Sequence[Topic]) -> Counter[int]:
    """The number of replicas by broker id."""
    return Counter(chain.from_iterable(replicas for topic in topics for replicas in topic.partitions.values()))


def select_topics(topics: Sequence[Topic], patterns: Sequence[str] | None) -> list[Topic]:
    """The topics that match a pattern, or all, in the order of their names. Raises PlanningError if none matches."""
    if patterns is not None:
        selected = matching_names({topic.name for topic in topics}, patterns)
        topics = [topic for topic in topics if topic.name in selected]
        if not topics:
            raise PlanningError(
                f"no topic matches --topics {printable(','.join(patterns))}: it takes names, and shell patterns such "
                "as 'orders-*'"
            )
    return sorted(topics, key=lambda topic: topic.name)


def _check_nothing_moves(topics: Sequence[Topic]) -> None:
    """Refuse topics that are being reassigned. The replicas of a moving partition are the old and the new ones
    together, which no plan should preserve.
    """
    if moving := [topic for topic in topics if topic.moving]:
        raise PlanningError(
            f"partitions are being reassigned already ({sum(len(topic.moving) for topic in moving)}, such as "
            f"{printable(moving[0].name)}:{min(moving[0].moving)}): wait until they are done, cancel that "
            "reassignment, or leave their topics out with --topics"
        )
