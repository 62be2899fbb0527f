"""Sends new records to all brokers that have caught up, in one loop over their sockets.

Theory of operation. A new partition leader is useless until the brokers know of it, so the time from a commit to the
last broker's socket is what clients feel. Waking a Trio task for each broker and reading its request would take most of
that time, so neither is done after a commit.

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

import math
from collections import deque
from collections.abc import Callable, Sequence
from typing import NamedTuple

import attrs
import msgspec
import trio

from yakt import budget
from yakt.kafka import apis
from yakt.kafka.dispatch import Dispatcher
from yakt.kafka.repeated_fetch import RepeatedFetch
from yakt.kafka.sockets import RECEIVE_SIZE, DirectStream
from yakt.net.readiness import READ, best_readiness
from yakt.node.interface import FETCH_WAIT_MAX_MS, ControllerService, Traffic, has_news
from yakt.raft.messages import FetchRequest
from yakt.tasks import start_supervised
from yakt.wire.frame import frame_length

WAIT_S = FETCH_WAIT_MAX_MS / 1000
"""How long a Fetch is parked. Brokers that allow less are not served here, so all deadlines are in order of arrival."""
PIECE_BROKERS = 16
"""How many brokers are served before the budget is asked again. One response is too cheap to ask for each."""
PIECE_BYTES = 128 * 1024
"""A piece also ends when its responses are larger than this together, because large ones take much longer."""
_ANSWERED = (apis.FETCH.name, "OK")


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
    """A connection while it is lent to the fan-out.

    `on_active` is called with the time of a response, so that the connection is not taken for idle. It returns the time
    until which it need not be called again.
    """

    stream: DirectStream
    dispatcher: Dispatcher
    expected: RepeatedFetch
    on_active: Callable[[float], float]
    known_active_until: float = attrs.field(init=False, default=-math.inf)
    parked: "_Fetch | None" = attrs.field(init=False, default=None)
    handed_back: HandedBack | None = attrs.field(init=False, default=None)
    done: trio.Event = attrs.field(init=False, factory=trio.Event)


class _Fetch(msgspec.Struct, frozen=True):
    """A request that has been read, with the leader's high watermark at that moment and the end of its wait."""

    member: Member
    received: bytes
    response_header: bytes
    request: FetchRequest
    high_watermark: int | None
    deadline: float


class FanOut:
    """The caught-up brokers of one listener. Nothing is answered unless `run` is running."""

    def __init__(self, service: ControllerService, traffic: Traffic) -> None:
        self._traffic = traffic
        self._service = service
        self._readiness = best_readiness()
        self._members: dict[int, Member] = {}
        """By file descriptor."""
        self._parked: deque[_Fetch] = deque()
        """The oldest request comes first. If that one must still wait, so must all others. The request of a member
        that has been handed back stays here until it is due, and is then skipped."""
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
            # A node without brokers does not wake this task for each commit.
            while not self._members and not self._parked:
                await self._joined.park()
            await self._work()
            # A request that is parked during this wait has a later deadline than this one.
            with trio.move_on_at(self._parked[0].deadline if self._parked else trio.current_time() + WAIT_S):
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
                    self._answer_if_parked(self._parked.popleft(), now)
                elif self._readable:
                    self._read(self._readable.pop()[0], high_watermark, now)
                else:
                    break

    def _is_oldest_due(self, high_watermark: int | None, now: float) -> bool:
        parked = self._parked
        return bool(parked) and (parked[0].high_watermark != high_watermark or parked[0].deadline <= now)

    def _answer_if_parked(self, fetch: _Fetch, now: float) -> None:
        if fetch.member.parked is not None:
            fetch.member.parked = None
            self._answer(fetch, now)

    def _read(self, fd: int, high_watermark: int | None, now: float) -> None:
        member = self._members.get(fd)
        if member is None:  # It has left since the poll.
            return
        if member.parked is not None:  # The client has hung up, or has sent a request that comes after the parked one.
            self._hand_back(member, HandedBack(member.parked.received))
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
        fetch = _Fetch(member, received, *admitted, high_watermark, now + WAIT_S)
        if has_news(fetch.request, high_watermark):
            self._answer(fetch, now)
        else:
            member.parked = fetch
            self._parked.append(fetch)

    def _answer(self, fetch: _Fetch, now: float) -> None:
        member = fetch.member
        try:
            body = member.dispatcher.answer_repetition(member.expected, fetch.request)
            if body is None:
                self._hand_back(member, HandedBack(fetch.received))
                return
            self._piece_bytes += len(body)
            head = frame_length(len(fetch.response_header) + len(body)) + fetch.response_header
            sent = member.stream.send_nowait((head, body))
        except Exception as exc:
            self._hand_back(member, HandedBack(error=exc))
            return
        self._traffic.requests[_ANSWERED] += 1
        if now >= member.known_active_until:
            member.known_active_until = member.on_active(now)
        if sent < len(head) + len(body):
            self._hand_back(member, HandedBack(response=(head, body), sent=sent))

    def _hand_back(self, member: Member, handed_back: HandedBack) -> None:
        del self._members[member.stream.fileno()]
        self._readiness.unregister(member.stream.fileno())
        member.parked, member.handed_back = None, handed_back
        member.done.set()
