"""Elections that the controller holds periodically: of preferred leaders, and unclean ones for offline partitions.

A round looks at all partitions that meet a condition when the round starts, a piece in each call, so that other
work gets its turn in between. What one piece changes is an operation of its own.
"""

import math
from collections.abc import Callable

from yakt.controller.decision import DecisionContext
from yakt.controller.leader_election import ANY_LEADER, ElectionType
from yakt.controller.partition_change import PartitionChangeBuilder
from yakt.controller.preferred_leaders import elect_one
from yakt.ids import Instant
from yakt.image.effective_configs import is_unclean_election_allowed
from yakt.image.partition_table import LEADERLESS, NOT_PREFERRED
from yakt.image.state import State
from yakt.metadata.records import NO_LEADER, NO_LEADER_CHANGE, PartitionChangeRecord
from yakt.metadata.rows import PartitionKey, PartitionRow
from yakt.metadata.settings import ControllerSettings

PIECE_PARTITIONS = 1000
"""Partitions looked at in one call: the most elections that Kafka's controller holds at once."""

Elect = Callable[[State, DecisionContext, PartitionRow, PartitionChangeBuilder], PartitionChangeRecord | None]


class PeriodicElection:
    """One kind of election. A round starts every `interval_s`, or never if that is infinite."""

    def __init__(self, now: Instant, interval_s: float, condition: int, elect: Elect, reason: str) -> None:
        self.reason = reason
        """The reason to write its records with."""
        self._interval_s = interval_s
        self._condition = condition
        self._elect = elect
        self._next_round_at = Instant(now + interval_s)
        self._keys: list[PartitionKey] = []
        """The partitions that the present round still has to look at, in reverse order."""
        self._next_slice_at = Instant(math.inf)

    @property
    def deadline(self) -> Instant:
        """When `advance` has something to do."""
        return min(self._next_round_at, self._next_slice_at)

    def advance(self, state: State, context: DecisionContext) -> list[PartitionChangeRecord]:
        """The changes of the next piece, if one is due."""
        now = context.now
        if now >= self._next_round_at:
            self._next_round_at = Instant(now + self._interval_s)
            if not self._keys:
                self._keys = [*reversed(state.partitions.keys_having(self._condition))]
        elif now < self._next_slice_at:
            return []
        changes: list[PartitionChangeRecord] = []
        builder = PartitionChangeBuilder(state)
        for _ in range(min(PIECE_PARTITIONS, len(self._keys))):
            row = state.partitions.get(self._keys.pop())
            change = self._elect(state, context, row, builder) if row is not None and not row.is_deleted else None
            if change is not None:
                changes.append(change)
        self._next_slice_at = now if self._keys else Instant(math.inf)
        return changes


def preferred(now: Instant, settings: ControllerSettings) -> PeriodicElection:
    """The preferred leader election: return each leadership to the first replica, if that replica can lead."""
    return PeriodicElection(
        now, settings.preferred_election_interval_s, NOT_PREFERRED, _elect_preferred, "preferred leaders lead again"
    )


def _elect_preferred(
    state: State, context: DecisionContext, row: PartitionRow, builder: PartitionChangeBuilder
) -> PartitionChangeRecord | None:
    if row.leader in (NO_LEADER, row.replicas[0]) or context.demoter.catch_ups.delays_election(row, context.now):
        return None
    if row.replicas[0] in state.stuck_brokers:
        return None  # It would not learn that it leads.
    if context.demoter.must_keep_leading(row.leader):
        return None
    return elect_one(row, builder)


def unclean(now: Instant, settings: ControllerSettings) -> PeriodicElection:
    """The unclean election: let any available replica lead an offline partition, if the topic's config allows it.

    The config may have changed after the last member of the ISR stopped. Then no other event leads to this election.
    """
    return PeriodicElection(
        now, settings.unclean_election_interval_s, LEADERLESS, _elect_unclean, "unclean election: there was no leader"
    )


def _elect_unclean(
    state: State, context: DecisionContext, row: PartitionRow, builder: PartitionChangeBuilder
) -> PartitionChangeRecord | None:
    if row.leader != NO_LEADER or not is_unclean_election_allowed(state, context.settings, row.topic):
        return None
    change = builder.build(row, ANY_LEADER, ElectionType.UNCLEAN)
    return change if change is not None and change.leader not in (NO_LEADER, NO_LEADER_CHANGE) else None
