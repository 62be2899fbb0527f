"""Groups of requests that wait: for the log to be applied up to an offset, or for a majority to confirm the leader.

Theory of operation. Confirmations are numbered by tickets. A group takes the ticket whose confirmation the driver will
request at the end of the turn. Confirming a ticket confirms all earlier ones, and the core tracks the last requested
and the last confirmed ticket. A group with a ticket waits in `_unconfirmed`, which is sorted by ticket. Then, like any
other group, it waits for its end offset in the heap `_by_offset`. A group that times out while it waits is skipped, and
removed by `forget_answered`.
"""

import heapq
from collections import deque
from collections.abc import Callable, Iterator

from yakt.ids import Epoch
from yakt.node.replica.request_groups import ReadGroup, RequestGroup, RequestGroupState, WriteGroup
from yakt.raft.quorum import ReadTickets

UNCONFIRMED, DECIDED, ANSWERED = RequestGroupState.UNCONFIRMED, RequestGroupState.DECIDED, RequestGroupState.ANSWERED


class PendingGroups:
    """The waiting groups. This class knows neither core nor image: the driver tells it what is applied and
    confirmed."""

    def __init__(self, tickets: ReadTickets) -> None:
        self._tickets = tickets
        """The last requested and the last confirmed ticket. The core updates them."""
        self.ticket = tickets.asked
        """The last ticket that was given to a group."""
        self._confirmed_end = 0
        self._by_offset: list[tuple[int, int, RequestGroup]] = []
        """A heap of decided writes and confirmed reads. Each entry has the end offset to wait for, a sequence number
        that preserves the order of arrival, and the group."""
        self._last_number = 0
        self._unconfirmed: deque[RequestGroup] = deque()
        """Groups whose ticket is not confirmed yet, by ticket."""

    def __len__(self) -> int:
        return len(self._by_offset) + len(self._unconfirmed)

    def __iter__(self) -> Iterator[RequestGroup]:
        for _, _, group in self._by_offset:
            yield group
        yield from self._unconfirmed

    @property
    def reads_to_confirm(self) -> int:
        """How many groups of reads wait for a confirmation."""
        return sum(type(group) is ReadGroup for group in self._unconfirmed)

    def wait_for_offset(self, group: RequestGroup, end_offset: int) -> None:
        """Keep a group until everything below `end_offset` is applied."""
        self._last_number += 1
        heapq.heappush(self._by_offset, (end_offset, self._last_number, group))

    def wait_for_confirmation(self, group: RequestGroup, ticket: int) -> None:
        """Keep a group until `ticket` is confirmed."""
        group.ticket = ticket
        later: list[RequestGroup] = []
        while self._unconfirmed and self._unconfirmed[-1].ticket > ticket:
            later.append(self._unconfirmed.pop())
        self._unconfirmed.append(group)
        self._unconfirmed.extend(reversed(later))

    # --- confirmations

    def next_ticket(self) -> int:
        """The ticket of this turn: all groups of a turn wait for the same confirmation."""
        self.ticket = self._tickets.asked + 1
        return self.ticket

    @property
    def has_new_ticket(self) -> bool:
        """Whether a ticket was given out that the core has not been asked for."""
        return self.ticket > self._tickets.asked

    def confirm(self, end_offset: int) -> None:
        """Note a confirmation by the core. Every record that was committed when it was requested is below
        `end_offset`."""
        self._confirmed_end = end_offset

    # --- groups that need not wait any longer

    def ready(self, end_offset: int) -> Iterator[RequestGroup]:
        """Yield the groups that need not wait any longer, now that all records below `end_offset` are applied.

        Writes whose ticket is confirmed come first, then the groups that waited for an offset. A group that needs both
        a confirmation and an offset continues to wait for whichever is missing. For example, a read whose ticket is
        confirmed then waits for the confirmed offset.
        """
        unconfirmed = self._unconfirmed
        while unconfirmed and unconfirmed[0].ticket <= self._tickets.confirmed:
            group = unconfirmed.popleft()
            if type(group) is ReadGroup:
                self.wait_for_offset(group, max(group.wait_end, self._confirmed_end))
            elif type(group) is WriteGroup and group.state is UNCONFIRMED:
                group.state = DECIDED
                yield group
        by_offset = self._by_offset
        while by_offset and by_offset[0][0] <= end_offset:
            group = heapq.heappop(by_offset)[2]
            if group.state is ANSWERED:
                continue
            if group.state is UNCONFIRMED:
                if group.ticket > self._tickets.confirmed:
                    self.wait_for_confirmation(group, group.ticket)
                    continue
                group.state = DECIDED
            yield group

    def take_unconfirmed_writes(self) -> list[WriteGroup]:
        """Remove and return the writes that need a confirmation, which will not come: another node leads."""
        found = [group for group in self if type(group) is WriteGroup and group.state is UNCONFIRMED]
        self._keep(lambda group: not (type(group) is WriteGroup and group.state is UNCONFIRMED))
        return found

    def take_lost(self, applied: int, epoch: Epoch) -> list[WriteGroup]:
        """Remove and return the writes past `applied` that were decided before `epoch`, which the log has reached."""

        def is_lost(end: int, group: RequestGroup) -> bool:
            return type(group) is WriteGroup and end > applied and group.epoch < epoch

        lost = [group for end, _, group in self._by_offset if type(group) is WriteGroup and is_lost(end, group)]
        self._by_offset = [entry for entry in self._by_offset if not is_lost(entry[0], entry[2])]
        heapq.heapify(self._by_offset)
        return lost

    def forget_answered(self) -> None:
        """Remove the groups that were answered while they waited."""
        self._keep(lambda group: group.state is not ANSWERED)

    def _keep(self, is_kept: Callable[[RequestGroup], bool]) -> None:
        self._by_offset = [entry for entry in self._by_offset if is_kept(entry[2])]
        heapq.heapify(self._by_offset)
        self._unconfirmed = deque(group for group in self._unconfirmed if is_kept(group))
