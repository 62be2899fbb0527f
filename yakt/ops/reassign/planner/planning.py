"""Turns an assignment and goals into a plan."""

from collections import Counter
from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase
from functools import partial
from itertools import chain

from yakt.metadata.printable import printable
from yakt.ops.reassign.model import Assignment, Entry, Plan, Topic
from yakt.ops.reassign.planner.brokers import Brokers, PlanningError
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.planner.leaders import choose_leaders
from yakt.ops.reassign.planner.replicas import choose_replicas


def plan(assignment: Assignment, goals: Goals, on_progress: Callable[[str, int], None] = lambda *_: None) -> Plan:
    """The optimal plan, which does not depend on the order of the input. Raises PlanningError.

    `on_progress` is called very often, with "replicas" or "leaders", and the number of steps made for those.
    """
    brokers = Brokers(assignment.brokers, replica_counts(assignment.topics), goals)
    topics = select_topics(assignment.topics, goals.topics)
    _check_nothing_moves(topics)
    entries = []
    if any(topic.partitions for topic in topics):
        changed = choose_replicas(topics, brokers, goals, partial(on_progress, "replicas"))
        choose_leaders(topics, changed, brokers, goals, partial(on_progress, "leaders"))
        entries = [
            Entry(topic.name, number, replicas, topic.partitions[number], topic.id)
            for topic, new in zip(topics, changed, strict=True)
            for number, replicas in sorted(new.items())
        ]
    return Plan(entries, tuple(sorted(goals.drain)), assignment.cluster_id)


def replica_counts(topics: Sequence[Topic]) -> Counter[int]:
    """The number of replicas by broker id."""
    return Counter(chain.from_iterable(replicas for topic in topics for replicas in topic.partitions.values()))


def select_topics(topics: Sequence[Topic], patterns: Sequence[str] | None) -> list[Topic]:
    """The topics that match a pattern, or all, in the order of their names. Raises PlanningError if none matches."""
    if patterns is not None:
        topics = [topic for topic in topics if any(fnmatchcase(topic.name, pattern) for pattern in patterns)]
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
