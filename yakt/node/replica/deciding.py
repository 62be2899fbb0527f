"""Takes groups of writes from the leader's queue to its controller, as many as a turn has room for.

A *group* is the writes that one connection has sent together, and its *kind* is the type of its first command. In the
usual turn the whole queue is decided in order of arrival, and its records become one batch. Five things end a turn
earlier, and leave the rest for the next one:

- The turn has written TURN_RECORDS, or the time slice for commands (`yakt.budget`) is used up.
- A command is large, such as a topic with 10,000 partitions. The controller decides one piece of it in each turn. Its
  group stays at the head of the queue, and no other command is decided meanwhile, because each piece relies on the
  state that the first one saw.
- A large command has just been finished. The leader's own work was blocked by it, and goes first.
- A command that changes the voters waits until the voters have answered a roll call (`voter_plans`).
- The group at the head must wait for the leader's own work (`own_work_debt`).

When groups are left over, the queue is reordered: the kind of command that was served last goes to the back, and
kinds that wait for own work go behind that. So one client's write does not wait for the ISR changes of a thousand
brokers. No connection sees its writes reordered, because it has only one group in the queue at a time.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from itertools import islice
from typing import TypeAlias

from yakt.controller.active import ActiveController
from yakt.ids import Instant
from yakt.metadata.commands import Batch
from yakt.node.errors import timed_out
from yakt.node.replica.own_work_debt import OwnWorkDebt, pieces_owed_for
from yakt.node.replica.request_groups import SPLIT_WRITES, RequestGroupState, WriteGroup
from yakt.node.replica.voter_plans import VOTER_CHANGES, RollCalls
from yakt.node.replica.write_queue import WriteQueue, kind_of
from yakt.raft.core import RaftCore

GIVEN_UP_S = 1.0
"""Commands that have waited for this long are only decided if their client is still connected."""
TURN_RECORDS = 2000
"""A turn that has written this many records, which takes about 50 ms, starts no other command."""
START_NO_COMMAND = 0
"""An offset to stop at that the log has always reached."""

# An Enum's members are slow to look up, and these are compared for every command.
QUEUED, DECIDING, DECIDED = RequestGroupState.QUEUED, RequestGroupState.DECIDING, RequestGroupState.DECIDED
UNCONFIRMED, ANSWERED = RequestGroupState.UNCONFIRMED, RequestGroupState.ANSWERED

HasTime: TypeAlias = Callable[[], bool]


class Deciding:
    """Decides the queue of one driver.

    A command that wrote no record, such as one that was refused, is only answered after a majority has confirmed that
    this node still leads. `next_ticket` asks the core for such a round of confirmation, and returns the number under
    which a group waits for it.
    """

    def __init__(self, core: RaftCore, queue: WriteQueue, next_ticket: Callable[[], int]) -> None:
        self.roll_calls = RollCalls(core, next_ticket)
        self.debt = OwnWorkDebt()
        self._core = core
        self._queue = queue
        self._next_ticket = next_ticket

    def decide_queue(self, active: ActiveController, now: Instant, now_ms: int, has_time: HasTime) -> list[WriteGroup]:
        """Decide as much of the queue as fits into this turn, and return the groups that are fully decided. A large
        command takes several turns, and its group stays at the head of the queue meanwhile."""
        queue = self._queue
        groups = queue.groups
        epoch = self._core.epoch
        start_offset = active.end_offset

        # A turn that continues a large command starts no other, because own work has been waiting for it.
        continues_large_command = active.is_deciding
        stop_at = START_NO_COMMAND if continues_large_command else start_offset + TURN_RECORDS
        self._forgive_debt_if_idle(active, now)
        self.roll_calls.wait_until = Instant(0.0)  # `check` sets it again if a roll call is still open.

        decided: list[WriteGroup] = []
        while groups:
            group = groups[0]
            if now - group.queued_at > GIVEN_UP_S and group.state is QUEUED:
                _drop_if_given_up(group)
            if self.debt.pieces and self._must_wait(active, group):
                break

            # A group that has timed out is skipped, unless its large command has started, which must be finished.
            if group.state is not ANSWERED or active.is_deciding:
                group.epoch = epoch
                if not self._decide_group(active, group, stop_at, now, now_ms, has_time):
                    break
                decided.append(group)

            queue.pop()
            if groups and not has_time():
                break

        # After many records, the kind of command that wrote them waits until own work has caught up.
        owed = pieces_owed_for(active.end_offset - start_offset, was_blocked=continues_large_command)
        if owed:
            touched = [*decided, *islice(groups, 1)]  # The head of the queue may have written a part of its records.
            debtor = kind_of(touched[0]) if continues_large_command else _kind_with_most_records(touched, start_offset)
            self.debt.incur(owed, debtor)
            self._forgive_debt_if_idle(active, now)

        # A group keeps its place at the head while its large command or its roll call is under way.
        if groups and not active.is_deciding and not self.roll_calls.wait_until:
            self._reorder_queue(active, decided)
        return decided

    def _reorder_queue(self, active: ActiveController, decided: Sequence[WriteGroup]) -> None:
        """Let other kinds of commands go first in the next turn. `decided` are the groups of this turn."""
        served_last = self._served_last(active, decided)
        if served_last is not None:
            self._queue.put_last({kind_of(served_last)})
        if self.debt.pieces:
            self._queue.put_last(self.debt.kinds)

    def _served_last(self, active: ActiveController, decided: Sequence[WriteGroup]) -> WriteGroup | None:
        """The last group that this turn has worked on, if there is one."""
        head = self._queue.groups[0]
        if decided:
            is_head_partly_decided = head.state is DECIDING
            return head if is_head_partly_decided else decided[-1]

        # No group was finished. The head has had the whole turn, unless it waits for own work.
        if self._must_wait(active, head):
            return None
        return head

    def _must_wait(self, active: ActiveController, group: WriteGroup) -> bool:
        """Whether the group waits for own work. A large command that has been started always continues."""
        return not active.is_deciding and self.debt.holds_back(kind_of(group))

    def _forgive_debt_if_idle(self, active: ActiveController, now: Instant) -> None:
        """Forgive the debt if no own work is due. The controller's deadline is when own work is next due."""
        if self.debt.kinds and now < active.deadline:
            self.debt.forgive()

    def _decide_group(
        self, active: ActiveController, group: WriteGroup, stop_at: int, now: Instant, now_ms: int, has_time: HasTime
    ) -> bool:
        """Decide the remaining commands of a group. Returns False if some are left for another turn. No command is
        started once the log has reached the offset `stop_at`."""
        ends = group.ends
        results = group.results
        end_offset: int = active.end_offset

        for request in group.requests[len(results) :]:
            # A large command was authorized before its first piece, and cannot be refused halfway.
            refusal = group.check(request) if group.check is not None and not active.is_deciding else None
            if refusal is None and type(request.command) in VOTER_CHANGES:
                refusal = self.roll_calls.check(request, now)
            if refusal is not None:
                results.append(refusal)
                ends.append(0)
                continue

            # There is no decision yet if the turn is full, a roll call is open, or the command needs more pieces.
            may_submit = (end_offset < stop_at or active.is_deciding) and not self.roll_calls.wait_until
            if type(request.command) in SPLIT_WRITES and may_submit and not active.is_deciding:
                group.starts[len(results)] = active.end_offset
            decision = active.submit(request, now, now_ms) if may_submit else None
            if decision is None:
                # Only a group that was not begun stays QUEUED, and so may still be dropped or sent to another leader.
                has_begun = results or active.is_deciding or self.roll_calls.wait_until
                if has_begun and group.state is not ANSWERED:
                    group.state = DECIDING
                return False

            results.append(decision.result)
            if decision.wrote:
                # Commands with a single record are too fast to read the clock after each one.
                if decision.end_offset > end_offset + 1 and not has_time():
                    stop_at = START_NO_COMMAND
                end_offset = group.wait_end = decision.end_offset
                ends.append(end_offset)
            else:
                # The result may rest on records that are not committed yet, so the answer waits for those.
                ends.append(0)
                group.wait_end = max(group.wait_end, decision.end_offset)
                if type(request.command) is Batch and not has_time():  # It may have had a thousand refusals.
                    stop_at = START_NO_COMMAND

        if group.state is not ANSWERED:
            # An end of 0 marks a command that wrote nothing, so no commit will prove that this node still leads.
            # The same would hold for a group without commands.
            if 0 in ends or not ends:
                group.state = UNCONFIRMED
                group.ticket = self._next_ticket()
            else:
                group.state = DECIDED
        return True


def _kind_with_most_records(groups: Sequence[WriteGroup], offset: int) -> type:
    """The kind of command that wrote most records, among groups that wrote one after the other from `offset` on."""
    records: Counter[type] = Counter()
    for group in groups:
        end = max((offset, *group.ends))
        records[kind_of(group)] += end - offset
        offset = end
    return records.most_common(1)[0][0]


def _drop_if_given_up(group: WriteGroup) -> None:
    """Drop a queued group whose client has disconnected. A broker whose request has timed out closes its connection and
    sends the request again on a new one, so deciding the old request would be wasted work."""
    if group.has_given_up is not None and group.has_given_up():
        group.finish(
            [timed_out(maybe=False, message="the client disconnected; nothing was applied")] * len(group.requests)
        )
