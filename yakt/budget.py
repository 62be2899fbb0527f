"""A cooperative scheduler for all that a node does for its clients, with a time slice for each kind of work.

The problem. Trio runs every task that is ready before it looks at a socket again; we call that a *pass* of the event
loop. If thousands of clients each have a millisecond of work, a pass takes seconds. The fetches of the other voters
wait as long, and they elect a new leader although this one is only busy.

The rule. Work for clients is done in small *pieces*, and a task asks for permission before each piece:

    await budget.wait(budget.BULK)

Each kind of work (a `Work`) has its own *slice* of every pass, such as 3 ms for BULK. A piece is charged to the slice
from the moment `wait` returns until its task waits for anything or asks again. While the slice lasts, `wait` returns at
once if no other task is queued, or if this task did the previous piece. Otherwise the task waits in the queue of its
kind, first in, first out, for a later pass. So, apart from the refinements below, the work for clients in one pass
takes no longer than the sum of all slices plus one piece of each kind. And a crowd of one kind cannot starve another
kind: heartbeats never wait behind topic lists. Votes, the fetches of voters, syncs and replay do not ask, and run in
every pass.

Ask *after* each wait for a socket or an event. Tasks that ask before the wait are all woken together by the event, and
then run without a limit.

A slice limits a pass, not a rate. If nothing else is ready, the next pass starts immediately, so an idle node gives all
of its time to whatever is waiting. Six mechanisms refine the rule, each against one failure:

1. **Rest** (`Work.rest`). Background work, such as writing a snapshot, is always ready, so it would use the whole core,
   and every write would meet one of its slices in each of its passes. After a slice it therefore rests for four times
   as long as it has worked. Work that somebody waits for never rests, because a client would then wait for a node that
   is idle.

2. **Growth** (`Work.grows`). A broker abandons a fetch after 2 s, reconnects and asks again, which adds to the overload
   that delayed it. So once the oldest task of such a kind has waited for LATE_S, the slice of the kind is doubled, and
   it grows further with the delay, up to LATE_SLICES_MAX times its size. New connections get no such growth, because
   a crowd of them can be endless. But while they turn out to be brokers', they are *favoured* with a larger slice:
   each connected broker adds work to every pass, so the last ones would otherwise time out again and again.

3. **Scaling** (`_Budget.scale`). Slices are measured on the clock. If a container's CPU limit stops the process between
   two pieces, or work that does not ask takes long, passes become long in spite of the slices. A write needs about
   eight passes and a voter's fetch two, so long passes cause timeouts and elections. After a pass that took longer than
   PASS_S, all slices shrink in proportion. They recover gradually, or at once when the node has been idle. The slices
   add up to a little more than PASS_S, because all kinds are rarely busy together; if they are, they shrink too.

4. **Adaptive waking** (`_WaitQueue.woken`). Trio must know before a pass which tasks run in it. Waking a whole queue of
   thousands, only for most to find the slice used up, would itself take longer than the slice. So a queue wakes a few
   more tasks than have fitted recently, and one that does not fit returns to its old position. Trio runs the woken
   tasks in no particular order, so newer tasks could use up the slice again and again. To prevent that, a task that
   runs before older ones leaves them the time that they are expected to need. If the estimate was too low and even the
   oldest task did not fit, that task runs in the next slice whether or not there is time left.

5. **Started work goes first** (`is_begun`). A request has several pieces: it is read, its response is encoded, and a
   large response is written in parts. If each piece went to the back of the queue, all requests would finish late
   together, and hold their memory meanwhile. Later pieces therefore go before the requests that have not started.

6. **Gaps** (`Work.has_gaps`). A heartbeat takes about six passes at the leader, because a follower must confirm the
   leadership. During a bulk request, each of those passes would have a long piece. So after a long slice, such a kind
   skips a few passes, which take microseconds on a node that has nothing else to do. On a busy node the passes are
   long, so the gap ends with the first of them.

This module only divides the time of a pass. Five other schedulers decide what is done in that time:

- `yakt.node.replica.own_work_debt` makes the kinds of commands that wrote many records wait until the leader has done
  a matching amount of its own work, such as fencing a broker.
- `yakt.node.replica.gathering` lets the writes of several clients share one batch.
- `WriteQueue.put_last` in `yakt.node.replica.write_queue` lets the kinds of commands take turns.
- `yakt.node.observers.catch_up_slots` limits how many brokers download the log at the same time.
- `HELD_HEARTBEAT_S` in `yakt.kafka.dispatch` slows down the heartbeats of brokers that are catching up.

Each event loop has one budget, which is created on first use. It reads Trio's clock, so tests can use a virtual one.
"""

import math
from bisect import bisect_left
from collections import deque
from heapq import heappop, heappush
from itertools import count
from typing import NamedTuple

import trio
from trio.lowlevel import Abort, RaiseCancelT, Task, checkpoint_if_cancelled, current_task


class Work:
    """A kind of work, with a slice of `slice_s` seconds in each pass. `name` is shown in metrics.

    After a slice, the kind rests for `rest` times as long as it has worked. The slice of a kind that `grows` becomes
    larger while its tasks are late. A kind that `has_gaps` skips some passes after a long slice. The module's docstring
    explains all three.
    """

    def __init__(
        self, name: str, *, slice_s: float, rest: float = 0.0, grows: bool = False, has_gaps: bool = False
    ) -> None:
        self.name = name
        self.slice_s = slice_s
        self.rest = rest
        self.grows = grows
        self.has_gaps = has_gaps


OWN_WORK = Work("own work", slice_s=0.010, has_gaps=True)
"""The leader fences brokers and elects partition leaders. No client's request uses this slice."""
HEARTBEATS = Work("heartbeats", slice_s=0.020)
"""The heartbeats of brokers are read and answered."""
REQUESTS = Work("requests", slice_s=0.010)
"""Small requests are read and answered."""
BROKER_REQUESTS = Work("broker requests", slice_s=0.010)
"""Brokers register, or change their ISRs. When a cluster starts, hundreds do that together."""
COMMANDS = Work("commands", slice_s=0.020, has_gaps=True)
"""The leader decides the commands in its queue."""
FETCH_REQUESTS = Work("fetch requests", slice_s=0.006, grows=True)
"""Fetch requests are decoded. Only afterwards is it known whether a broker has caught up."""
FAN_OUT = Work("fan-out", slice_s=0.006, grows=True)
"""One loop sends new records to all brokers that have caught up and repeat their Fetch (`yakt.kafka.fan_out`)."""
FETCHES = Work("fetches", slice_s=0.006, grows=True)
"""Other fetches near the end of the log are answered, each in its own task, and so are fetches that got no slot."""
CATCHING_UP = Work("downloads", slice_s=0.010)
"""Brokers that are far behind get a large piece of the log, or of a snapshot."""
CONNECTIONS = Work("connections", slice_s=0.010)
"""Clients are accepted, do their TLS handshake, log in, and have their first small request answered."""
BULK = Work("bulk", slice_s=0.003)
"""Large requests and replies, lists, questions about the past, and WHATIF."""
WATCHES = Work("watches", slice_s=0.003)
"""Changes become events. A watch that is behind always has work, so requests must not share its queue."""
BACKGROUND = Work("background", slice_s=0.002, rest=4.0)
"""Work that nobody waits for: snapshots, the index of the past, and freeing memory."""
KINDS = (
    OWN_WORK, HEARTBEATS, REQUESTS, BROKER_REQUESTS, COMMANDS, FETCH_REQUESTS, FAN_OUT, FETCHES, CATCHING_UP,
    CONNECTIONS, BULK, WATCHES, BACKGROUND,
)  # fmt: skip

LATE_S = 0.25
"""A kind of work is late once its oldest task has waited for this many seconds."""
LATE_SLICES_MAX = 6
"""The most slices that a late kind gets in one pass, if it `grows`. It gets two for each LATE_S of waiting."""
FAVOURED_SLICES = 4
FAVOUR_S = 2.0
"""After a call of `favour`, a kind has FAVOURED_SLICES in each pass for this long. When 1,000 brokers connected with
mTLS, that cut their timeouts from 685 to 21, and doubled the longest write to 0.45 s."""
LONG_SLICE_S = 0.005
GAP_PASSES = 4
GAP_S = 0.015
"""A slice of LONG_SLICE_S or more is followed by a gap, which ends after GAP_PASSES or GAP_S, whichever is first."""
REST_MAX_S = 0.25
"""The longest rest. A piece seems to take seconds if the process is suspended in it, and that time was not work."""
PASS_S = 0.1
"""After a pass that took longer than this, all slices shrink in proportion."""
SCALE_MIN = 0.25
"""The smallest fraction to which slices shrink."""
WOKEN_MIN, WOKEN_MAX = 4, 256
"""The bounds of how many tasks a queue wakes for one pass."""
BUSY_CALLS = 3
"""More calls than one client causes in two passes: it has one request read, and one response written."""
_FRONT = 1 << 62
"""Subtracted from the position of a ticket that goes before all ordinary ones."""


class Backlog(NamedTuple):
    """How many tasks of one kind of work are waiting, and for how many seconds the oldest has waited."""

    work: str
    waiting: int
    seconds: float


async def wait(work: Work, *, is_begun: bool = False) -> float:
    """Wait until a piece of this work may be done, and return how many seconds that took.

    The call can always be cancelled, but it lets other tasks run only if it has to wait. A piece that continues earlier
    work (`is_begun`) goes before those that start new work.
    """
    queue, task = _queue_of(work), current_task()
    queue.recent_calls.append(queue.budget.passes)
    if (is_begun or not queue.count or queue.last_task is task) and queue.has_time():
        queue.last_task = task
        await checkpoint_if_cancelled()
        return 0.0
    ticket = Ticket(work)
    ticket.enqueue(at_front=is_begun)
    return await ticket.wait()


def has_time(work: Work) -> bool:
    """Whether another piece fits into this pass. If so, the time from now on is charged to `work`.

    This is for code that cannot await, and that tries again in the next pass. It does not respect the queue.
    """
    return _queue_of(work).has_time()


def is_busy(*works: Work) -> bool:
    """Whether `wait` was called for these kinds of work at least BUSY_CALLS times in this pass and the one before."""
    calls = 0
    for work in works:
        queue = _queue_of(work)
        calls += BUSY_CALLS - bisect_left(queue.recent_calls, queue.budget.passes - 1)
    return calls >= BUSY_CALLS


def favour(work: Work) -> None:
    """Give this work a larger slice for a while; see "Growth"."""
    _queue_of(work).favoured_until = trio.current_time() + FAVOUR_S


def is_favoured(work: Work) -> bool:
    """Whether this work has a larger slice now, and tasks that wait for it."""
    queue = _queue_of(work)
    return queue.count > 0 and trio.current_time() < queue.favoured_until


def is_anybody_waiting() -> bool:
    """Whether any task is waiting for a slice, apart from background work."""
    return any(_queue_of(work).count for work in KINDS if work is not BACKGROUND)


def backlogs() -> list[Backlog]:
    """The backlog of each kind of work at this moment."""
    now, found = trio.current_time(), []
    for work in KINDS:
        queue = _queue_of(work)
        since = min((ticket.since for _, ticket in queue.tickets if ticket.task is not None), default=now)
        found.append(Backlog(work.name, queue.count, now - since))
    return found


class Ticket:
    """The position of the current task in the queue of a kind of work.

    `wait` is enough for most code. A ticket is for a task that waits for an event and then for a slice: the task calls
    `Ticket.wait`, and whoever sees the event calls `enqueue`. Thousands of tasks are then not woken by the event only
    to wait again.
    """

    __slots__ = ("_queue", "is_first", "order", "since", "task", "woken_with")

    def __init__(self, work: Work) -> None:
        self._queue = _queue_of(work)
        self.since = math.inf
        """When the task started to wait for a slice; infinite until the ticket is enqueued."""
        self.task: Task | None = current_task()
        """None once the task has been cancelled."""
        self.order = 0
        """The ticket's position in the queue. The ticket with the lowest one runs first."""
        self.woken_with: list[int] = []
        """The sorted positions of the tickets that were woken for the same pass and have not run yet. All of these
        tickets share one list, and each removes itself when it runs."""
        self.is_first = False
        """Whether this ticket was the oldest in its queue when it was last woken."""

    def enqueue(self, *, at_front: bool = False, since: float | None = None) -> None:
        """Add the ticket to its queue; call this only once.

        With `at_front`, the ticket goes before all that were added without it. `since` is for a task that serves many
        clients: it is the time since which they have waited, and decides whether the work is late.
        """
        if self.task is not None:
            self.since = self._queue.budget.now() if since is None else since
            self._queue.count += 1
            self.order = next(self._queue.numbers) - (_FRONT if at_front else 0)
            self._queue.add(self)

    async def wait(self) -> float:
        """Wait until the ticket has been enqueued and its task may work. Returns the seconds spent in the queue."""
        queue, was_passed_over = self._queue, False
        while True:
            await trio.lowlevel.wait_task_rescheduled(self._leave)
            # Leave time for the older tickets that were woken too but have not run yet; see "Adaptive waking".
            older = bisect_left(self.woken_with, self.order)
            del self.woken_with[older]
            if queue.has_time(-math.inf if was_passed_over else older * queue.task_s):
                queue.count -= 1
                queue.admitted += 1
                # Each task that fits adds 0.25 and each that does not takes 1, so a quarter more are woken than fit.
                queue.last_task, queue.woken = self.task, min(queue.woken + 0.25, WOKEN_MAX)
                return queue.asked_at - self.since
            queue.woken = max(queue.woken - 1, WOKEN_MIN)
            # The oldest ticket was passed over if newer ones were admitted to this slice.
            was_passed_over = self.is_first and queue.admitted > 0
            queue.add(self)

    def _leave(self, _raise_cancel: RaiseCancelT) -> Abort:
        self.task = None
        self._queue.count -= self.since != math.inf
        return Abort.SUCCEEDED


class _WaitQueue:
    """The slice of one kind of work, and the tasks that wait for a later slice."""

    def __init__(self, work: Work, budget: "_Budget") -> None:
        self.tickets: list[tuple[int, Ticket]] = []
        """A heap, by `Ticket.order`."""
        self.numbers = count()
        self.recent_calls = deque([-math.inf] * BUSY_CALLS, BUSY_CALLS)
        """The numbers of the passes in which `wait` was last called, the oldest first."""
        self.admitted = 0
        """How many tasks from the queue have been admitted to the current or last slice."""
        self.task_s = 0.0
        """A moving average of how many seconds of the slice such a task uses."""
        self.count = 0
        """How many tasks are waiting, including those that have been woken and have not run yet."""
        self.woken: float = WOKEN_MAX
        """How many tasks to wake for the next slice."""
        self.last_task: Task | None = None
        """The task that was last allowed to work. It can continue without queueing while the slice lasts."""
        self.asked_at = 0.0
        """The time of the last call of `has_time`, which is when the current piece started."""
        self._work = work
        self.budget = budget
        self._pass = -1
        """The number of the pass in which the last slice started. `_worked_s` of its `_slice_s` seconds are used."""
        self._slice_s = self._worked_s = 0.0
        self.rests_until = -math.inf
        """When the next slice may start. For a kind that does not rest, that is never in the future."""
        self._gap_until = -math.inf
        self.favoured_until = -math.inf
        self._late_at = -math.inf
        """When the oldest waiting task becomes late."""

    def has_time(self, reserved_s: float = 0.0) -> bool:
        """Whether more than `reserved_s` is left of the slice. If so, a piece starts, and is timed."""
        budget = self.budget
        now = budget.now()
        if budget.working is not None:
            budget.working.end_piece(now)
        self.asked_at = now
        if self._pass != budget.passes:  # The first question in a pass starts a new slice, unless the kind is resting.
            if now < self.rests_until or (now < self._gap_until and budget.passes <= self._pass + GAP_PASSES):
                return False
            if self.admitted:
                self.task_s, self.admitted = (self.task_s + self._worked_s / self.admitted) / 2, 0
            self._pass, self._slice_s, self._worked_s = budget.passes, self._work.slice_s * budget.scale, 0.0
            if self._work.grows and self.count and now >= self._late_at:
                self._slice_s *= min(2 + 2 * (now - self._late_at) / LATE_S, LATE_SLICES_MAX)
            elif now < self.favoured_until:
                self._slice_s *= FAVOURED_SLICES
        if self._worked_s + reserved_s >= self._slice_s:
            return False
        budget.working = self
        return True

    def end_piece(self, now: float) -> None:
        """Charge the piece that has been running to the slice."""
        self._worked_s += now - self.asked_at
        if self._work.rest:
            self.rests_until = now + min(self._worked_s * self._work.rest, REST_MAX_S)
        elif self._worked_s >= LONG_SLICE_S and self._work.has_gaps:
            self._gap_until = now + GAP_S
        self.budget.working = None

    def add(self, ticket: Ticket) -> None:
        """Put a ticket at its position, and make sure that `_Budget.run` will wake it."""
        if not self.tickets:
            self._late_at = ticket.since + LATE_S
            self.budget.alarm.cancel()
        heappush(self.tickets, (ticket.order, ticket))

    def wake_some(self) -> None:
        """Wake about as many tasks as fit into the next slice. Cancelled tickets are dropped on the way."""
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
    """The queues of one event loop. As a Trio instrument, it is told when a pass starts and when a task waits again."""

    def __init__(self) -> None:
        self.now = trio.lowlevel.current_clock().current_time
        """`trio.current_time` looks for the clock at each call."""
        self.passes = 0
        self.scale = 1.0
        """The fraction of its slice that each kind has in this pass."""
        self._began_at = math.inf
        """When this pass started; infinite if the event loop was idle before it."""
        self.queues = {work: _WaitQueue(work, self) for work in KINDS}
        self.working: _WaitQueue | None = None
        """The queue to which the running piece is charged."""
        self.alarm = trio.CancelScope()
        """Cancelled to wake `run` when a queue is no longer empty."""

    def after_task_step(self, task: Task) -> None:
        if self.working is not None:
            self.working.end_piece(self.now())

    def before_io_wait(self, timeout: float) -> None:
        self.passes += 1
        if timeout:  # No task is ready, so the node is not overloaded.
            self.scale, self._began_at = 1.0, math.inf
        else:
            # The scale at which the last pass would have taken PASS_S. A short pass counts as 0.8 of PASS_S, so that
            # the scale grows by at most a quarter in each pass.
            now = self.now()
            fitting = self.scale * PASS_S / max(now - self._began_at, PASS_S * 0.8)
            self.scale, self._began_at = min(max(fitting, SCALE_MIN), 1.0), now

    async def run(self) -> None:
        """Wake some tasks of each queue in every pass, and sleep while all queues are empty or resting."""
        while True:
            now, until = trio.current_time(), math.inf
            for queue in self.queues.values():
                if queue.tickets and queue.rests_until <= now:
                    queue.wake_some()
                if queue.tickets:
                    until = min(until, queue.rests_until)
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
        created = _Budget()
        _budget.set(created)
        trio.lowlevel.add_instrument(created)
        trio.lowlevel.spawn_system_task(created.run, name="budget")
        return created.queues[work]
