"""Takes groups of writes from the leader's queue to its controller, as many as a turn has room for.

The leader's own work gets one piece in a turn, and none while a large command is decided. That alone would not keep up
with commands that place thousands of new replicas on a broker that is being fenced. So the leader is *owed* pieces for
each large turn, and the kinds of commands that made it large wait until it has had them, or has nothing more to do.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from itertools import islice
from typing import TypeAlias

from yakt.controller.active import ActiveController
from yakt.controller.partition_jobs import PIECE_PARTITIONS
from yakt.ids import Instant
from yakt.node.errors import timed_out
from yakt.node.replica.request_groups import RequestGroupState, WriteGroup
from yakt.node.replica.voter_plans import VOTER_CHANGES, RollCalls
from yakt.node.replica.write_queue import WriteQueue, kind_of
from yakt.raft.core import RaftCore

GIVEN_UP_S = 1.0
"""Before commands that have waited for so long are decided, their client must still be there."""
TURN_RECORDS = 2000
"""No further command is decided in a turn that has made so many records: that takes some 50 ms."""

# An Enum's members are slow to look up, and these are compared for every command.
QUEUED, DECIDING, DECIDED = RequestGroupState.QUEUED, RequestGroupState.DECIDING, RequestGroupState.DECIDED
UNCONFIRMED, ANSWERED = RequestGroupState.UNCONFIRMED, RequestGroupState.ANSWERED

HasTime: TypeAlias = Callable[[], bool]


class Deciding:
    """`next_ticket` returns the ticket with which a result waits until this node is confirmed as the leader."""

    def __init__(self, core: RaftCore, queue: WriteQueue, next_ticket: Callable[[], int]) -> None:
        self.roll_calls = RollCalls(core, next_ticket)
        self._core = core
        self._queue = queue
        self._next_ticket = next_ticket
        self._owed_pieces = 0
        self._large_kinds: set[type] = set()

    def note_own_piece(self) -> None:
        """The leader has done a piece of its own work."""
        self._owed_pieces = max(self._owed_pieces - 1, 0)

    def decide_queue(self, active: ActiveController, now: Instant, now_ms: int, has_time: HasTime) -> list[WriteGroup]:
        """Returns the groups that are decided now. A large command takes several turns, and its group stays the first
        in the queue meanwhile."""
        queue, groups, epoch = self._queue, self._queue.groups, self._core.epoch
        decided: list[WriteGroup] = []
        # A turn that ends a large command begins no other one, so that the leader's own work can come between them.
        was_deciding, began_at = active.is_deciding, active.end_offset
        stop_at = 0 if was_deciding else began_at + TURN_RECORDS
        self._forget_debt_if_idle(active, now)
        self.roll_calls.wait_until = Instant(0.0)
        while groups:
            group = groups[0]
            if now - group.queued_at > GIVEN_UP_S and group.state is QUEUED:
                _drop_if_given_up(group)
            if self._owed_pieces and self._must_wait(active, group):
                break
            if group.state is not ANSWERED or active.is_deciding:
                group.epoch = epoch
                if not self._decide_group(active, group, stop_at, now, now_ms, has_time):
                    break
                decided.append(group)
            queue.pop()
            if groups and not has_time():
                break
        if owed := was_deciding + 2 * (active.end_offset - began_at) // PIECE_PARTITIONS:
            touched = [*decided, *islice(groups, 1)]
            self._owed_pieces += owed
            self._large_kinds.add(kind_of(touched[0]) if was_deciding else _kind_with_most_records(touched, began_at))
            self._forget_debt_if_idle(active, now)
        if groups and not active.is_deciding and not self.roll_calls.wait_until:
            if decided or not self._must_wait(active, groups[0]):
                queue.put_last({kind_of(groups[0] if groups[0].state is DECIDING or not decided else decided[-1])})
            if self._owed_pieces:
                queue.put_last(self._large_kinds)
        return decided

    def _must_wait(self, active: ActiveController, group: WriteGroup) -> bool:
        return self._owed_pieces > 0 and not active.is_deciding and kind_of(group) in self._large_kinds

    def _forget_debt_if_idle(self, active: ActiveController, now: Instant) -> None:
        if self._large_kinds and now < active.deadline:
            self._owed_pieces, self._large_kinds = 0, set()

    def _decide_group(
        self, active: ActiveController, group: WriteGroup, stop_at: int, now: Instant, now_ms: int, has_time: HasTime
    ) -> bool:
        """Decide what is left of a group; False if that takes another turn, as it does from `stop_at` on."""
        ends, results = group.ends, group.results
        end_offset: int = active.end_offset
        for request in group.requests[len(results) :]:
            refusal = group.check(request) if group.check is not None and not active.is_deciding else None
            if refusal is None and type(request.command) in VOTER_CHANGES:
                refusal = self.roll_calls.check(request, now)
            if refusal is not None:
                results.append(refusal)
                ends.append(0)
                continue
            is_due = (end_offset < stop_at or active.is_deciding) and not self.roll_calls.wait_until
            decision = active.submit(request, now, now_ms) if is_due else None
            if decision is None:
                if group.state is not ANSWERED and (results or active.is_deciding or self.roll_calls.wait_until):
                    group.state = DECIDING
                return False
            results.append(decision.result)
            if decision.wrote:
                if decision.end_offset > end_offset + 1 and not has_time():
                    stop_at = 0  # Commands of one record are too quick to ask after each.
                end_offset = group.wait_end = decision.end_offset
                ends.append(end_offset)
            else:
                ends.append(0)
                group.wait_end = max(group.wait_end, decision.end_offset)
        if group.state is not ANSWERED:
            if 0 in ends or not ends:
                group.state = UNCONFIRMED
                group.ticket = self._next_ticket()
            else:
                group.state = DECIDED
        return True


def _kind_with_most_records(groups: Sequence[WriteGroup], offset: int) -> type:
    """Of groups that have written one after the other, from `offset` on."""
    records: Counter[type] = Counter()
    for group in groups:
        end = max((offset, *group.ends))
        records[kind_of(group)] += end - offset
        offset = end
    return records.most_common(1)[0][0]


def _drop_if_given_up(group: WriteGroup) -> None:
    """A broker whose request has timed out closes its connection, and sends the request again on another one."""
    if group.has_given_up is not None and group.has_given_up():
        group.finish([timed_out(maybe=False, message="the client hung up; nothing was applied")] * len(group.requests))
