"""Sends new records to all brokers that have caught up, in one loop over their sockets.

Theory of operation. A new partition leader is useless until the brokers know of it, so the time from a commit to the
last broker's socket is what clients feel. Nearly all of that time used to go into waking one Trio task for each broker
and reading its request. Here, both are taken off that path.

A broker that has caught up repeats the same Fetch with a new offset (`repeated_fetch`). Its connection's task lends the
socket to the `FanOut` and sleeps. From then on the connection is in one of two states:

    listening ---- a Fetch arrives, and there is nothing new ----> parked
    listening ---- a Fetch arrives, and there are new records ---> answered, and listening again
    parked ------- a commit, or WAIT_S without one --------------> answered, and listening again

Requests are read as they arrive, which on an ordinary day is long before the next commit. After a commit, the only work
left for each broker is to check its permission and to write bytes that all brokers share.

The loop handles only the usual case. Anything else is *handed back* to the connection's task, which deals with it as
with any request, and may lend the socket again afterwards: another request or a part of one, a Fetch that must be
refused, a change of the leader, a response that the kernel does not take at once, the end of the connection, and any
exception. So all errors, limits and timeouts are in `listener`, and one broker cannot hold up the others.
"""

from collections import OrderedDict
from collections.abc import Callable, Sequence
from typing import NamedTuple

import attrs
import trio

from yakt import budget
from yakt.kafka.dispatch import Dispatcher
from yakt.kafka.repeated_fetch import RepeatedFetch
from yakt.kafka.sockets import RECEIVE_SIZE, DirectStream
from yakt.net.readiness import READ, best_readiness
from yakt.node.interface import FETCH_WAIT_MAX_MS, ControllerService, has_news
from yakt.raft.messages import FetchRequest
from yakt.tasks import start_supervised
from yakt.wire.frame import frame_length

WAIT_S = FETCH_WAIT_MAX_MS / 1000
"""How long a Fetch is parked. Brokers that allow less are not served here, so all deadlines are in order of arrival."""
PIECE_BROKERS = 16
"""How many brokers are served before the budget is asked again. Asking for each would add a tenth to its cost."""
PIECE_BYTES = 128 * 1024
"""A piece also ends when its responses are larger than this together, because large ones take much longer."""


class HandedBack(NamedTuple):
    """Why a connection returns to its task. With none of the fields set, the client has closed it."""

    received: bytes = b""
    """Bytes that were read from the socket and have not been answered."""
    response: Sequence[bytes] = ()
    """A frame of which only the first `sent` bytes have been written."""
    sent: int = 0
    error: Exception | None = None


@attrs.define(eq=False)
class Member:
    """A connection while it is lent to the fan-out. `on_answered` is called with the time of each response."""

    stream: DirectStream
    dispatcher: Dispatcher
    expected: RepeatedFetch
    on_answered: Callable[[float], None]
    handed_back: HandedBack | None = attrs.field(init=False, default=None)
    done: trio.Event = attrs.field(init=False, factory=trio.Event)


class _Fetch(NamedTuple):
    """A request that has been read, with the high watermark and the time of that moment."""

    received: bytes
    response_header: bytes
    request: FetchRequest
    high_watermark: int | None
    read_at: float


class FanOut:
    """The caught-up brokers of one listener. Nothing is answered unless `run` is running."""

    def __init__(self, service: ControllerService) -> None:
        self._service = service
        self._readiness = best_readiness()
        self._members: dict[int, Member] = {}
        """By file descriptor."""
        self._parked: OrderedDict[Member, _Fetch] = OrderedDict()
        """The oldest request comes first. If that one must still wait, so must all others."""
        self._readable: list[tuple[int, int]] = []
        """What the last poll has reported and has not been read yet, in reverse order."""
        self._piece_bytes = 0
        """The size of the responses in the current piece."""
        self._joined = trio.lowlevel.ParkingLot()

    async def run(self) -> None:
        """Serve the members until cancelled."""
        try:
            async with trio.open_nursery() as nursery:
                start_supervised(nursery, "fan-out of commits", self._serve_commits)
                start_supervised(nursery, "fan-out of requests", self._serve_requests)
        finally:
            for member in list(self._members.values()):
                self._hand_back(member, HandedBack())
            self._readiness.close()

    async def serve(self, member: Member) -> HandedBack:
        """Answer the repeated fetches of a connection until something else happens. If this is cancelled, a request
        may remain unanswered, so the caller must close the connection."""
        await trio.lowlevel.checkpoint_if_cancelled()  # `run` may have ended already.
        self._readiness.register(member.stream.fileno(), READ)
        self._members[member.stream.fileno()] = member
        self._joined.unpark_all()
        try:
            await member.done.wait()
        finally:
            if member.handed_back is None:
                self._hand_back(member, HandedBack())
        assert member.handed_back is not None
        return member.handed_back

    async def _serve_commits(self) -> None:
        while True:
            while not self._members:  # A node without brokers does not wake this task for each commit.
                await self._joined.park()
            await self._work()
            # A request that is parked during this wait has a later deadline than this one.
            oldest = next(iter(self._parked.values()), None)
            with trio.move_on_at((trio.current_time() if oldest is None else oldest.read_at) + WAIT_S):
                await self._service.wait_for_commit()

    async def _serve_requests(self) -> None:
        while True:
            await trio.lowlevel.wait_readable(self._readiness.fileno())
            # All requests are polled together, so that `_work` knows for how long the last of them has waited.
            self._readable = self._readable or list(reversed(self._readiness.poll(len(self._members) + 1)))
            await self._work()

    async def _work(self) -> None:
        """Answer the parked requests that are due, then read new ones. Returns only when neither is left."""
        started_at = trio.current_time()
        while self._readable or self._is_oldest_due(self._service.leader_high_watermark, trio.current_time()):
            if not budget.has_time(budget.FAN_OUT):
                ticket = budget.Ticket(budget.FAN_OUT)
                ticket.enqueue(since=started_at)
                await ticket.wait()
            high_watermark, now = self._service.leader_high_watermark, trio.current_time()
            self._piece_bytes = 0
            for _ in range(PIECE_BROKERS):
                if self._piece_bytes > PIECE_BYTES:
                    break
                if self._is_oldest_due(high_watermark, now):
                    self._answer(*self._parked.popitem(last=False), now)
                elif self._readable:
                    self._read(self._readable.pop()[0], high_watermark, now)
                else:
                    break

    def _is_oldest_due(self, high_watermark: int | None, now: float) -> bool:
        for oldest in self._parked.values():
            return oldest.high_watermark != high_watermark or oldest.read_at + WAIT_S <= now
        return False

    def _read(self, fd: int, high_watermark: int | None, now: float) -> None:
        member = self._members.get(fd)
        if member is None:  # It has left since the poll.
            return
        if (
            member in self._parked
        ):  # The client has hung up, or has sent a request that must be answered after this one.
            self._hand_back(member, HandedBack(self._parked[member].received))
            return
        try:
            received = member.stream.receive_nowait(RECEIVE_SIZE)
            if received is None:  # Only a part of a TLS record has arrived.
                return
            admitted = member.dispatcher.admit_repetition(member.expected, received)
        except Exception as exc:
            self._hand_back(member, HandedBack(error=exc))
            return
        if admitted is None:
            self._hand_back(member, HandedBack(received))
            return
        fetch = _Fetch(received, *admitted, high_watermark, now)
        if has_news(fetch.request, high_watermark):
            self._answer(member, fetch, now)
        else:
            self._parked[member] = fetch

    def _answer(self, member: Member, fetch: _Fetch, now: float) -> None:
        try:
            body = member.dispatcher.answer_repetition(member.expected, fetch.request)
            if body is None:
                self._hand_back(member, HandedBack(fetch.received))
                return
            self._piece_bytes += len(body)
            head = frame_length(len(fetch.response_header) + len(body)) + fetch.response_header
            sent = member.stream.send_nowait((head, body))
            member.on_answered(now)
        except Exception as exc:
            self._hand_back(member, HandedBack(error=exc))
            return
        if sent < len(head) + len(body):
            self._hand_back(member, HandedBack(response=(head, body), sent=sent))

    def _hand_back(self, member: Member, handed_back: HandedBack) -> None:
        del self._members[member.stream.fileno()]
        self._parked.pop(member, None)
        self._readiness.unregister(member.stream.fileno())
        member.handed_back = handed_back
        member.done.set()
