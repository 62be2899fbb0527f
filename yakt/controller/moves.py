"""The background work that accompanies reassignments: it lowers and restores min ISR, and ends postponed moves.

Theory of operation. While there is a move or a lowered min ISR (`move_min_isr`), the controller works in *rounds*. A
round first reads all moving partitions. It ends the moves that may end now, and notes which topics need a lowered
value. Then it stores and deletes those values. Both stages are done a piece at a time.

A round looks only at the present state. So it also covers the moves of an earlier controller or release, a new replica
that falls out of the ISR again, and a tool that deletes the value.

A move that has just begun does not wait for a round. Its value follows in the same batch, which brokers apply together.
"""

import math
from collections.abc import Callable, Mapping

from yakt.controller import eligible_leaders
from yakt.controller.decision import DecisionContext
from yakt.controller.leader_election import ElectionType, PartitionTarget
from yakt.controller.move_min_isr import inherited_minimums, may_lower, needed_value
from yakt.controller.partition_change import PartitionChangeBuilder
from yakt.controller.partition_jobs import LOOKUP_MAX, PIECE_PARTITIONS
from yakt.ids import Instant
from yakt.image.effective_configs import MIN_INSYNC_REPLICAS
from yakt.image.min_isr import Minimums
from yakt.image.partition_table import REASSIGNING
from yakt.image.state import State
from yakt.metadata.lowered_min_isr import is_lowered, lowered_value
from yakt.metadata.records import NO_LEADER, ConfigRecord, PartitionChangeRecord, Record
from yakt.metadata.rows import TOPIC_CONFIG, PartitionKey, PartitionRow, TopicRow

PAUSE_S = 1.0
"""The shortest time between two rounds."""
READS_PER_S = 20_000
"""With more moving partitions, the pause grows, so that the rounds take only some 6 % of a core."""
RECORD_COST = 5
"""Changing a topic's config takes about as long as reading this many partitions."""


class MoveWork:
    """Schedules the rounds. `write` is called with the records of each operation and their reason."""

    def __init__(self, state: State, context: DecisionContext, write: Callable[[list[Record], str], None]) -> None:
        self._state = state
        self._context = context
        self._write = write
        self._has_lowered: dict[str, None] = {}
        """The topics that may have a lowered value."""
        self._may_inherit = bool(state.topics.all_keys())
        """Whether the next round must check every topic with a config, for the values of earlier controllers."""
        self._unread: list[PartitionKey] = []
        """The moving partitions that the present round has not read yet."""
        self._needs: dict[str, tuple[int, PartitionKey]] = {}
        """By topic, the lowest value that the present round has found, and the partition that needs it."""
        self._unsettled: list[str] = []
        """The topics whose values the present round still has to check, once it has read all partitions."""
        self._due_at = context.now if self._has_work() else Instant(math.inf)

    @property
    def deadline(self) -> Instant:
        """When `run` has something to do."""
        return Instant(0.0) if self._context.begun_moves else self._due_at

    def run(self) -> None:
        """Do the next piece. If it raises, the rest of the round is left to the next one."""
        now = self._context.now
        if self._context.begun_moves:
            self.lower_for_begun_moves()
            return

        try:
            self._continue_round()
        except Exception:
            self._unread.clear()
            self._unsettled.clear()
            self._due_at = Instant(now + PAUSE_S)
            raise
        if not self._unread and not self._unsettled:
            pause_s = max(PAUSE_S, len(self._state.partitions.keys_having(REASSIGNING)) / READS_PER_S)
            self._due_at = Instant(now + pause_s if self._has_work() else math.inf)

    def lower_for_begun_moves(self) -> None:
        """Store the values that the newest moves need, or a piece of them."""
        state = self._state
        context = self._context
        begun = context.begun_moves
        if self._due_at == math.inf:
            self._due_at = Instant(context.now + PAUSE_S)

        minimums = inherited_minimums(state, context.settings)
        values: dict[str, int] = {}
        keys: set[PartitionKey] = set()
        room = LOOKUP_MAX
        while begun and room > 0:
            row = state.partitions.get(begun.pop())
            room -= 1
            if row is None or (value := self._note_need(row, minimums)) is None:
                continue
            keys.add(row.key)

            # Another partition of the topic may need a still lower value, so only a round raises one.
            if value >= (_stored(state, row.topic) or math.inf):
                continue
            if row.topic not in values:
                room -= _cost(state, row.topic)
            values[row.topic] = min(value, values.get(row.topic, value))

        if values:
            self._store(values, begun=keys.union(begun))

    def _has_work(self) -> bool:
        return bool(self._may_inherit or self._has_lowered or self._state.partitions.keys_having(REASSIGNING))

    def _continue_round(self) -> None:
        if self._unsettled:
            self._settle_piece()
            return
        if not self._unread:
            self._unread = list(self._state.partitions.keys_having(REASSIGNING))
            self._needs = {}
        self._read_piece()
        if not self._unread:
            self._list_topics()

    def _list_topics(self) -> None:
        if self._may_inherit:
            resources = self._state.configs.all_keys()
            self._has_lowered |= {name: None for kind, name in resources if kind == TOPIC_CONFIG}
            self._may_inherit = False
        self._unsettled = [*{**self._has_lowered, **self._needs}]

    # --- the first stage: partitions

    def _read_piece(self) -> None:
        state = self._state
        minimums = inherited_minimums(state, self._context.settings)
        builder = PartitionChangeBuilder(state)
        completions: list[Record] = []
        for _ in range(min(PIECE_PARTITIONS, len(self._unread))):
            row = state.partitions.get(self._unread.pop())
            if row is None:
                continue
            if (completion := self._complete(row, builder)) is not None:
                completions.append(completion)
            else:
                self._note_need(row, minimums)
        self._write(completions, "the replicas that stay have caught up")

    def _complete(self, row: PartitionRow, builder: PartitionChangeBuilder) -> PartitionChangeRecord | None:
        """The change that ends a move which `partition_change` has postponed, if the reason for that is over."""
        if not row.removing or row.leader == NO_LEADER or not set(row.adding) <= set(row.isr):
            return None
        may_remove_leader = not self._context.demoter.catch_ups.delays_move(row, self._context.now)
        change = builder.build(row, PartitionTarget(may_remove_leader=may_remove_leader), ElectionType.ONLINE)
        is_completion = change is not None and change.removing_replicas == () and change.leader != NO_LEADER
        return change if is_completion else None

    def _note_need(self, row: PartitionRow, minimums: Minimums) -> int | None:
        """Return the value that this partition needs its topic to get, if any, and note it for the present round."""
        value = needed_value(row, minimums)
        if value is None or not may_lower(self._state, row.topic):
            return None
        need = (value, row.key)
        self._needs[row.topic] = min(need, self._needs.get(row.topic, need))
        return value

    # --- the second stage: topics

    def _settle_piece(self) -> None:
        state = self._state
        minimums = inherited_minimums(state, self._context.settings)
        values: dict[str, int | None] = {}
        room = LOOKUP_MAX
        while self._unsettled and room > 0:
            topic = self._unsettled.pop()
            stored = _stored(state, topic)
            room -= 1
            if stored is None:
                self._has_lowered.pop(topic, None)

            if topic not in self._needs:
                if stored is not None:
                    values[topic] = None
                    room -= _cost(state, topic)
                continue

            # Commands have been decided since the first stage. If they have ended the need, the next round decides.
            value, key = self._needs[topic]
            row = state.partitions.get(key)
            if value == stored or row is None or self._note_need(row, minimums) != value:
                continue
            values[topic] = value
            room -= _cost(state, topic)
        self._store(values, begun=set())

    def _store(self, values: Mapping[str, int | None], *, begun: set[PartitionKey]) -> None:
        """Write these values of topics; None deletes one. The moves of the partitions `begun` are in the same batch."""
        state = self._state
        context = self._context

        # A leader that was under the old min ISR acknowledges writes again, which its eligible replicas will lack.
        # Even a deletion can lower min ISR, if a user has changed the inherited value meanwhile.
        minimums = inherited_minimums(state, context.settings)
        stopped = [row for topic in values for row in _led_partitions(state, topic) if len(row.isr) < minimums.of(row)]
        resuming = [row for row in stopped if len(row.isr) >= (values[row.topic] or minimums.inherited(row))]
        records: list[Record] = [eligible_leaders.set_elr(row, (), ()) for row in resuming if row.elr]
        records += [_config_record(topic, value) for topic, value in values.items()]
        self._has_lowered |= dict.fromkeys(values)
        self._write(records, "min ISR is lowered only while new replicas are copied")

        # Leaders use the old value until they have fetched the new one. So a follower can still join without the
        # backlog after a fall, and must not become eligible after a rise.
        for row in resuming:
            if row.key not in begun:
                context.demoter.catch_ups.start(row, context.now)
        for topic in values:
            context.min_isr_changes.note((TOPIC_CONFIG, topic), context.next_offset - 1)


def _stored(state: State, topic: str) -> int | None:
    """The topic's lowered value; None if it has a user's value, or none."""
    text = state.config(TOPIC_CONFIG, topic, MIN_INSYNC_REPLICAS)
    return int(text) if text is not None and is_lowered(text) else None


def _config_record(topic: str, value: int | None) -> ConfigRecord:
    return ConfigRecord(TOPIC_CONFIG, topic, MIN_INSYNC_REPLICAS, None if value is None else lowered_value(value))


def _topic(state: State, name: str) -> TopicRow:
    topic = state.topics.get(name)
    assert topic is not None
    return topic


def _cost(state: State, topic: str) -> int:
    """The cost of changing a topic's value, as a number of partitions."""
    return RECORD_COST + _topic(state, topic).partitions


def _led_partitions(state: State, topic: str) -> list[PartitionRow]:
    return [row for row in state.partitions_of(_topic(state, topic)) if row.leader != NO_LEADER]
