"""The one budget for all that a node does for its clients: who may use the event loop, and for how long.

Trio runs every task that is ready before it looks at a socket again. That is a *pass*. If thousands of clients each
have a millisecond of work, a pass takes seconds, the fetches of the voters wait as long, and the quorum takes its busy
leader for dead. So work for clients is done in pieces, and asks before each piece:

    await budget.wait(budget.BULK)

Each kind of work has a slice of every pass. A piece counts towards it until its task waits or asks again. While the
slice lasts, `wait` returns at once. Afterwards tasks stand in the line of their kind, first in, first out, for a later
pass. So a pass takes no longer than all slices and one piece of each, and no crowd delays another kind of work:
heartbeats never stand behind lists. Votes, the fetches of voters, syncs and replay do not ask.

A line wakes a few more tasks than are likely to fit, and Trio promises no order in which it runs them. If the
newest used up the slice, the oldest could be passed over again and again. So a task that runs before older ones leaves
them the time that they are expected to need. A task that does not fit returns to its own place in line. If the estimate
was too low and even the first in line did not fit, that task has its turn in the next slice, even if it is used up.

Ask *after* each wait for a socket or an event. Tasks that ask before it are all woken together, and escape the budget.

The budget belongs to the running event loop. Its clock is Trio's, so that a test can set it.
"""

import math
from bisect import bisect_left
from heapq import heappop, heappush
from itertools import count
from typing import NamedTuple

import trio
from trio.lowlevel import Abort, RaiseCancelT, Task


class Work:
    """A kind of work. After a slice it rests for `rest` times as long as it has worked, so that a write, which needs
    several passes, does not meet such a slice in each of them. For `grows`, see LATE_S."""

    def __init__(self, name: str, *, slice_s: float, rest: float = 0.0, grows: bool = False) -> None:
        self.name, self.slice_s, self.rest, self.grows = name, slice_s, rest, grows


OWN_WORK = Work("own work", slice_s=0.010)
"""The leader fences brokers and elects leaders of partitions. It shares its slice with no client."""
HEARTBEATS = Work("heartbeats", slice_s=0.020)
REQUESTS = Work("requests", slice_s=0.010)
"""Small requests are read and answered."""
BROKER_REQUESTS = Work("broker requests", slice_s=0.010)
"""Brokers register, or change their ISRs. When they start, hundreds do that together."""
COMMANDS = Work("commands", slice_s=0.020)
"""The leader decides the commands in its queue."""
FETCH_REQUESTS = Work("fetch requests", slice_s=0.006, grows=True)
"""They are read, before it is known how far behind their brokers are. Hundreds come together."""
FETCHES = Work("fetches", slice_s=0.006, rest=1.5, grows=True)
"""Brokers that have caught up get new records."""
CATCHING_UP = Work("downloads", slice_s=0.010)
"""Brokers that are behind get a large piece of the log, or of a snapshot."""
CONNECTIONS = Work("connections", slice_s=0.010)
"""Clients are accepted, shake hands for TLS, log in, and have their first small request answered."""
BULK = Work("bulk", slice_s=0.003)
"""Large requests and replies, lists, questions about the past, WHATIF."""
WATCHES = Work("watches", slice_s=0.003)
"""Changes become events. Watches that are behind always have work, so no request may stand in their queue."""
BACKGROUND = Work("background", slice_s=0.002, rest=4.0)
"""What nobody waits for: snapshots, the index of the past, freeing memory."""
KINDS = (
    OWN_WORK, HEARTBEATS, REQUESTS, BROKER_REQUESTS, COMMANDS, FETCH_REQUESTS, FETCHES, CATCHING_UP, CONNECTIONS, BULK,
    WATCHES, BACKGROUND,
)  # fmt: skip

LATE_S, LATE_SLICES_MAX = 0.25, 6
"""Once its first task has waited for so long, a kind does not rest. If it `grows`, it gets two slices in a pass for
each such time, up to a limit: brokers that wait for 2 s give up, and come back with even more work."""
PASS_S, SCALE_MIN = 0.1, 0.25
"""After a longer pass, all slices shrink in proportion, down to this share. A write needs about eight passes, and a
voter's fetch two. Passes get so long if the process is stopped in between, as by a container's limit."""
WOKEN_MIN, WOKEN_MAX = 4, 256
"""How many tasks of a line are woken for a pass. Between these bounds, it is a quarter more than have fitted lately."""
_FRONT = 1 << 62
"""Subtracted from the number of a ticket that goes before all ordinary ones."""


class Backlog(NamedTuple):
    """How many of a kind wait, and for how long the first of them has waited."""

    work: str
    waiting: int
    seconds: float


async def wait(work: Work, *, is_begun: bool = False) -> float:
    """Wait until a piece of this work may be done; returns how many seconds that took. It may be cancelled, but lets
    other tasks run only if it has to wait. Work that `is_begun` goes before that which is not."""
    queue, task = _queue_of(work), trio.lowlevel.current_task()
    if (is_begun or not queue.count or queue.last_task is task) and queue.has_time():
        queue.last_task = task
        await trio.lowlevel.checkpoint_if_cancelled()
        return 0.0
    ticket = Ticket(work)
    ticket.enqueue(at_front=is_begun)
    return await ticket.wait()


def has_time(work: Work) -> bool:
    """Whether a further piece fits into this pass. For code that cannot wait, and comes back in the next pass."""
    return _queue_of(work).has_time()


def is_anybody_waiting() -> bool:
    """Whether there is more work than time, apart from that in the background."""
    return any(_queue_of(work).count for work in KINDS if work is not BACKGROUND)


def backlogs() -> list[Backlog]:
    """What waits now, for each kind of work."""
    now, found = trio.current_time(), []
    for work in KINDS:
        queue = _queue_of(work)
        since = min((ticket.since for _, ticket in queue.tickets if ticket.task is not None), default=now)
        found.append(Backlog(work.name, queue.count, now - since))
    return found


class Ticket:
    """A task's place in a queue. A task that waits for an event and then for its turn can `wait` for both at once, if
    whoever sees the event calls `enqueue`: thousands are then not woken only to stand in line."""

    __slots__ = ("_queue", "is_first", "order", "since", "task", "woken_with")

    def __init__(self, work: Work) -> None:
        self._queue = _queue_of(work)
        self.since = math.inf
        """When it was put in line."""
        self.task: Task | None = trio.lowlevel.current_task()
        """None once the task has been cancelled."""
        self.order = 0
        """The ticket's position in the queue. The ticket with the lowest one runs first."""
        self.woken_with: list[int] = []
        """The places of the tickets that were last woken with this one and have not run yet, sorted. They share it."""
        self.is_first = False
        """Whether this ticket was the first in line when it was last woken."""

    def enqueue(self, *, at_front: bool = False) -> None:
        """Put the task in line, once. `at_front`, it stands behind only those that were put there before it."""
        if self.task is not None:
            self.since = trio.current_time()
            self._queue.count += 1
            self.order = next(self._queue.numbers) - (_FRONT if at_front else 0)
            self._queue.add(self)

    async def wait(self) -> float:
        """Wait until the task has been put in line and has its turn; returns the seconds that it has stood in line."""
        queue, was_passed_over = self._queue, False
        while True:
            await trio.lowlevel.wait_task_rescheduled(self._leave)
            older = bisect_left(self.woken_with, self.order)
            del self.woken_with[older]
            if queue.has_time(-math.inf if was_passed_over else older * queue.turn_s):
                queue.count -= 1
                queue.turns += 1
                queue.last_task, queue.woken = self.task, min(queue.woken + 0.25, WOKEN_MAX)
                return queue.asked_at - self.since
            queue.woken = max(queue.woken - 1, WOKEN_MIN)
            was_passed_over = self.is_first and queue.turns > 0
            queue.add(self)

    def _leave(self, _raise_cancel: RaiseCancelT) -> Abort:
        self.task = None
        self._queue.count -= self.since != math.inf
        return Abort.SUCCEEDED


class _WaitQueue:
    """The slice of one kind of work, and the tasks that wait for the next."""

    def __init__(self, work: Work, budget: "_Budget") -> None:
        self.tickets: list[tuple[int, Ticket]] = []
        """A heap, by `Ticket.order`."""
        self.numbers = count()
        self.turns = 0
        """How many tasks from the line have had their turn in the last slice."""
        self.turn_s = 0.0
        """How long such a turn has lately taken, on average."""
        self.count = 0
        """Tasks that wait, with those that are woken and have not run yet."""
        self.woken: float = WOKEN_MAX
        self.last_task: Task | None = None
        """The task that has its turn. It need not stand in line again while the slice lasts."""
        self.asked_at = 0.0
        self._work = work
        self._budget = budget
        self._pass = -1
        """The pass of the last slice, which is `_slice_s` long."""
        self._slice_s = self._worked_s = 0.0
        self._rests_until = self._late_at = -math.inf

    def has_time(self, reserved_s: float = 0.0) -> bool:
        """Whether more than `reserved_s` is left of the slice. If so, a piece begins."""
        budget = self._budget
        now = budget.now()
        if budget.working is not None:
            budget.working.end_piece(now)
        self.asked_at = now
        if self._pass != budget.passes:
            if now < self.next_slice_at:
                return False
            if self.turns:
                self.turn_s, self.turns = (self.turn_s + self._worked_s / self.turns) / 2, 0
            self._pass, self._slice_s, self._worked_s = budget.passes, self._work.slice_s * budget.scale, 0.0
            if self._work.grows and self.count and now >= self._late_at:
                self._slice_s *= min(2 + 2 * (now - self._late_at) / LATE_S, LATE_SLICES_MAX)
        if self._worked_s + reserved_s >= self._slice_s:
            return False
        budget.working = self
        return True

    def end_piece(self, now: float) -> None:
        self._worked_s += now - self.asked_at
        self._rests_until = now + self._worked_s * self._work.rest
        self._budget.working = None

    @property
    def next_slice_at(self) -> float:
        return min(self._rests_until, self._late_at) if self.count else self._rests_until

    def add(self, ticket: Ticket) -> None:
        if not self.tickets:
            self._late_at = ticket.since + LATE_S
            self._budget.alarm.cancel()
        heappush(self.tickets, (ticket.order, ticket))

    def wake_some(self) -> None:
        """Wake about as many tasks as fit into the next slice. Those that do not fit return to their places."""
        woken: list[int] = []
        first_since = math.inf
        while self.tickets and len(woken) < self.woken:
            _, ticket = heappop(self.tickets)
            if ticket.task is not None:
                trio.lowlevel.reschedule(ticket.task)
                ticket.woken_with, ticket.is_first = woken, not woken
                woken.append(ticket.order)
                first_since = min(first_since, ticket.since)
        self._late_at = first_since + LATE_S


class _Budget(trio.abc.Instrument):
    """Counts the passes of one event loop, wakes tasks for each, and sees when they wait again."""

    def __init__(self) -> None:
        self.now = trio.lowlevel.current_clock().current_time
        """`trio.current_time` looks for the clock at each call."""
        self.passes = 0
        self.scale = 1.0
        """The share of its slice that each kind has in this pass."""
        self._began_at = math.inf
        """When this pass began, if it has followed the last one without a pause."""
        self.queues = {work: _WaitQueue(work, self) for work in KINDS}
        self.working: _WaitQueue | None = None
        """The kind of which a piece is being done."""
        self.alarm = trio.CancelScope()

    def after_task_step(self, task: Task) -> None:
        if self.working is not None:
            self.working.end_piece(self.now())

    def before_io_wait(self, timeout: float) -> None:
        self.passes += 1
        if timeout:
            self.scale, self._began_at = 1.0, math.inf
        else:
            now = self.now()
            fitting = self.scale * PASS_S / max(now - self._began_at, PASS_S * 0.8)  # It grows by a quarter at most.
            self.scale, self._began_at = min(max(fitting, SCALE_MIN), 1.0), now

    async def run(self) -> None:
        while True:
            now, until = trio.current_time(), math.inf
            for queue in self.queues.values():
                if queue.tickets and queue.next_slice_at <= now:
                    queue.wake_some()
                if queue.tickets:
                    until = min(until, queue.next_slice_at)
            if until <= now:
                await trio.lowlevel.checkpoint()
            else:
                with trio.CancelScope(deadline=until) as self.alarm:
                    await trio.sleep_forever()


_budget = trio.lowlevel.RunVar[_Budget]("budget")


def _queue_of(work: Work) -> _WaitQueue:
    try:
        return _budget.get().queues[work]
    except LookupError:
        made = _Budget()
        _budget.set(made)
        trio.lowlevel.add_instrument(made)
        trio.lowlevel.spawn_system_task(made.run, name="budget")
        return made.queues[work]
