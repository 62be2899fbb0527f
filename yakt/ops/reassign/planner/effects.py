"""What a plan does to each broker, and what in it may surprise the operator."""

from collections import Counter
from collections.abc import Iterator

from yakt.metadata.printable import printable
from yakt.ops.reassign.model import Assignment, Plan, Replicas, name_of
from yakt.ops.reassign.planner.brokers import listed
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.planner.planning import replica_counts
from yakt.ops.reassign.planner.sized.capacity import stored_bytes
from yakt.ops.reassign.planner.sized.obstacles import Obstacles
from yakt.ops.reassign.space import Forecast
from yakt.ops.reassign.topic_patterns import matching_names

_CROWDED = 1.25
"""Warn if a broker ends up with this many times as many replicas as a broker in another rack."""


class Effects:
    """Counts by broker id, over all topics. The bytes are 0 if the source knows no sizes."""

    def __init__(self, assignment: Assignment, plan: Plan) -> None:
        storage = assignment.storage
        self.stored_before = stored_bytes(assignment, storage) if storage else Counter[int]()
        self.stored_after = self.stored_before.copy()
        self.replicas_before = replica_counts(assignment.topics)
        self.leads_before = Counter(one[0] for topic in assignment.topics for one in topic.partitions.values())
        self.leads_after = self.leads_before.copy()
        self.gets: Counter[int] = Counter()
        self.gives: Counter[int] = Counter()
        self.bytes: Counter[int] = Counter()
        """What is copied to each broker."""
        self.leader_changes = 0
        for entry in plan.entries:
            was = entry.was
            assert was is not None
            size = storage.sizes.get(name_of(entry), 0) if storage else 0
            for one in entry.replicas:
                if one not in was:
                    self.gets[one] += 1
                    self.bytes[one] += size
                    self.stored_after[one] += size
            for one in was:
                if one not in entry.replicas:
                    self.gives[one] += 1
                    self.stored_after[one] -= size
            if entry.replicas[0] != was[0]:
                self.leader_changes += 1
                self.leads_after[was[0]] -= 1
                self.leads_after[entry.replicas[0]] += 1
        self.replicas_after = self.replicas_before + self.gets - self.gives


def warnings(assignment: Assignment, goals: Goals, plan: Plan, effects: Effects) -> Iterator[str]:
    """Where the plan falls short of what the operator probably expects."""
    if goals.racks and goals.ignore_racks:
        yield "--racks has no effect together with --ignore-racks"
    names = {topic.name for topic in assignment.topics}
    for pattern in goals.topics or ():
        if not matching_names(names, [pattern]):
            yield f"no topic matches {printable(pattern)} in --topics"
    for one in sorted(goals.drain):
        if left := effects.replicas_after[one]:
            yield f"broker {one} keeps {left} of its replicas, because --topics leaves their topics out"
    for one in sorted(goals.demote):
        if left := effects.leads_after[one]:
            yield (
                f"broker {one} stays the preferred leader of {left} of its partitions: all their replicas are on "
                "demoted brokers or out of sync, or --topics leaves them out"
            )
    yield from _of_closed_brokers(assignment, goals, plan)
    yield from _of_lost_racks(assignment, goals, plan)
    if goals.balance_bytes:
        yield from Obstacles(assignment, goals, effects.stored_before, effects.stored_after, effects.bytes).warnings(
            plan
        )
    elif not goals.ignore_racks and goals.topics is None:
        yield from _of_small_racks(assignment, goals, effects)
    if (storage := assignment.storage) is not None:
        yield from Forecast(plan.entries, storage.sizes, storage.log_dirs, goals.disk_limit).warnings()
    elif goals.max_disk_use is not None:
        yield "this source has no sizes, so only apply checks --max-disk-use"


def _of_lost_racks(assignment: Assignment, goals: Goals, plan: Plan) -> Iterator[str]:
    """Partitions that end up in fewer racks. A broker whose rack is unknown is assumed to have been in another one."""
    rack_of = {one.id: one.rack for one in assignment.brokers if one.rack}
    if (count := len(set(rack_of.values()))) < 2:
        return

    def spread(replicas: Replicas) -> int:
        return min(len({rack_of.get(one, one) for one in replicas}), count)

    if narrowed := [
        one for one in plan.entries if spread(one.replicas) < min(spread(one.was or ()), len(one.replicas))
    ]:
        first = narrowed[0]
        remedy = "without --ignore-racks" if goals.ignore_racks else "when each rack has a broker that may get replicas"
        yield (
            f"{len(narrowed)} of the partitions end up in fewer racks than before, such as {first.topic}:"
            f"{first.partition} on {list(first.replicas)}, so the failure of one rack takes more of their replicas: "
            f"to avoid that, plan again {remedy}"
        )


def _of_closed_brokers(assignment: Assignment, goals: Goals, plan: Plan) -> Iterator[str]:
    staying = [one for one in assignment.brokers if one.id not in goals.drain]
    if fenced := [one.id for one in staying if one.is_fenced and one.id not in goals.avoid]:
        yield f"broker {listed(fenced)} is fenced and gets no replicas: if it is only restarting, plan again afterwards"
    if not (cordoned := {one.id for one in staying if one.is_cordoned}):
        return
    if count := sum(not cordoned.isdisjoint(entry.replicas) for entry in plan.entries):
        yield (
            f"broker {listed(cordoned)} is cordoned, but has to stay in {count} of the plan's entries, and Kafka 4.4 "
            "refuses those: uncordon it while you apply the plan"
        )
    else:
        yield (
            f"broker {listed(cordoned)} is cordoned, and Kafka 4.4 refuses any reassignment that names it: its "
            "partitions change only if they must, and then they leave it"
        )


def _of_small_racks(assignment: Assignment, goals: Goals, effects: Effects) -> Iterator[str]:
    """Racks outrank balance, so a rack with fewer brokers than the others still gets its share of the replicas."""
    closed, after = goals.drain | goals.avoid, effects.replicas_after
    usable = [one for one in assignment.brokers if not (one.id in closed or one.is_fenced or one.is_cordoned)]
    if not (receivers := [one for one in usable if one.rack and effects.gets[one.id]]):
        return
    fullest = max(receivers, key=lambda one: after[one.id])
    sizes = Counter(one.rack for one in usable)
    in_larger_racks = [one for one in usable if sizes[one.rack] > sizes[fullest.rack]]
    emptiest = min(in_larger_racks, key=lambda one: after[one.id], default=None)
    if emptiest is not None and after[fullest.id] > max(_CROWDED * after[emptiest.id], after[emptiest.id] + 1):
        yield (
            f"broker {fullest.id} ends with {after[fullest.id]} replicas and broker {emptiest.id} with "
            f"{after[emptiest.id]}, because partitions stay spread over the racks, and rack "
            f"{printable(fullest.rack or '')} has fewer brokers: check its disk space, or add a broker to that rack"
        )
