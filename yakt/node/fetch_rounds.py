"""Answers a queue of observers' fetches in slices, with one response for all that ask for the same.

Theory of operation. The queue is first in, first out, and an observer joins it again after each response, so every
observer has its turn once in a round. Each slice ends at the high watermark of its own moment. Between two slices, the
event loop serves everything else: votes, the fetches of voters, heartbeats, writes.

A slice is sized to take about as long as everything else took since the last one. So neither side starves, however busy
the other is, and nothing waits for observers longer than SLICE_MAX_S. Most of the cost of a response arises later, in
the task of its connection, and so it is estimated from earlier responses.
"""

from collections import deque
from collections.abc import Callable, Hashable, Iterable
from typing import Any, TypeAlias

import trio
from msgspec.structs import replace

from yakt.node.interface import Shared
from yakt.raft.core import RaftCore
from yakt.raft.messages import Error, FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse, Message

RESPONSE_MIN_S = 40e-6
RESPONSE_MAX_S = 150e-6
"""What it costs, at least and at most, to send a small response and to read the next request. With a higher
estimate, a round of thousands of brokers would outlast their timeout."""
GAP_S = 0.001
"""Tasks that resume further apart than this are not of one slice."""
BYTE_S = 0.3e-9
"""What each byte of a response adds."""
SHARE = 0.45
"""Of the time since the last slice began. A slice and its pause take less, so slices shrink when others idle."""
SHARE_OF_EACH = 0.0002
SHARE_MAX = 0.65
"""Each fetch in the queue adds to the share. Thousands of observers would otherwise learn of records much too late."""
SLICE_MIN_S = 0.002
SLICE_MAX_S = 0.025
KEPT_BYTES = 32 * 1024 * 1024
KEPT_RESPONSES = 256
"""So many bytes of records and responses are kept to be shared. Their encodings take as much again."""
KEPT_S = 5.0
"""They are dropped when nobody has fetched for this long."""

Request: TypeAlias = FetchRequest | FetchSnapshotRequest


class WaitingFetch:
    """A request, and its response once `answered` is set."""

    __slots__ = ("answered", "deadline", "request", "response")
    deadline: float
    """Until when it is parked, if it is."""
    response: Shared[Any]

    def __init__(self, request: Request) -> None:
        self.request = request
        self.answered = trio.Event()


class FetchRounds:
    """One queue. `ask_core` returns the response to a request, with its bytes.

    With `rests`, a slice is followed by a pause of about the same length. A write needs several passes of the event
    loop, and would otherwise wait for a slice in each.
    """

    def __init__(self, ask_core: Callable[[Request], Message], *, rests: bool) -> None:
        self.queue: deque[WaitingFetch] = deque()
        self._ask_core = ask_core
        self._rests = rests
        self._has_work = trio.Event()
        self._response_s = RESPONSE_MIN_S
        self._resumed_at = 0.0
        self._kept: dict[Hashable, tuple[Shared[Any], int]] = {}
        """Responses with their sizes, by what was asked. The one that was made first comes first."""
        self._kept_bytes = 0

    def add(self, fetches: Iterable[WaitingFetch]) -> None:
        """Put fetches at the end of the queue."""
        self.queue += fetches
        self._has_work.set()

    async def response_to(self, waiting: WaitingFetch) -> Shared[Any]:
        """Wait until a fetch is answered, and learn what a response costs on this machine.

        The tasks of a slice resume one after another, so the time between two is what one took to send its response.
        Reading and checking the next request takes as long again.
        """
        await waiting.answered.wait()
        last, self._resumed_at = self._resumed_at, trio.current_time()
        cost_s = 2 * (self._resumed_at - last)
        if self._resumed_at - last < GAP_S:
            self._response_s += (min(max(cost_s, RESPONSE_MIN_S), RESPONSE_MAX_S) - self._response_s) / 64
        return waiting.response

    async def run(self, core: RaftCore) -> None:
        """Answer what is queued, until cancelled."""
        began = trio.current_time()
        while True:
            if not self.queue:
                await self._wait_for_work()
            last_began, began = began, trio.current_time()
            share = min(SHARE + len(self.queue) * SHARE_OF_EACH, SHARE_MAX)
            cost_s = self._answer_slice(core, min(max((began - last_began) * share, SLICE_MIN_S), SLICE_MAX_S))
            if self._rests:
                await trio.sleep_until(began + 0.9 * min(cost_s, SLICE_MAX_S) / share)
            else:
                await trio.lowlevel.checkpoint()

    async def _wait_for_work(self) -> None:
        self._has_work = trio.Event()
        with trio.move_on_after(KEPT_S):
            await self._has_work.wait()
            return
        self._kept.clear()
        self._kept_bytes = 0
        await self._has_work.wait()

    def _answer_slice(self, core: RaftCore, allowed_s: float) -> float:
        """Returns what the slice costs."""
        committed = core.leader_high_watermark
        cost_s = 0.0
        while self.queue and cost_s < allowed_s:
            waiting = self.queue.popleft()
            request = waiting.request
            if isinstance(request, FetchRequest):
                key: Hashable = (request.epoch, request.fetch_offset, request.max_bytes)
            else:
                key = replace(request, replica=None)
            kept = self._kept.get(key) if committed is not None and request.epoch == core.epoch else None
            if kept is None or (isinstance(request, FetchRequest) and kept[0].message.high_watermark != committed):
                began = trio.current_time()
                kept = self._keep(key, self._respond(request, None if kept is None else kept[0].message, core))
                cost_s += trio.current_time() - began
            waiting.response, size = kept
            waiting.answered.set()
            cost_s += self._response_s + size * BYTE_S
        return cost_s

    def _respond(self, request: Request, outdated: FetchResponse | None, core: RaftCore) -> Any:
        """A new response. `outdated` is one to the same request, with an earlier high watermark."""
        if outdated is not None and _is_full(outdated):
            return replace(outdated, high_watermark=core.leader_high_watermark)
        return self._ask_core(replace(request, replica=None))  # the core has noted this fetch already

    def _keep(self, key: Hashable, response: FetchResponse | FetchSnapshotResponse) -> tuple[Shared[Any], int]:
        made = Shared(response), _size_of(response)
        self._drop(key)
        if response.error is Error.NONE and (isinstance(response, FetchSnapshotResponse) or not response.snapshot_id):
            self._kept[key] = made
            self._kept_bytes += made[1]
        while self._kept_bytes > KEPT_BYTES or len(self._kept) > KEPT_RESPONSES:
            self._drop(next(iter(self._kept)))
        return made

    def _drop(self, key: Hashable) -> None:
        if key in self._kept:
            self._kept_bytes -= self._kept.pop(key)[1]


def _is_full(response: FetchResponse) -> bool:
    """Whether there was no room for all committed records. Then later commits add none to it."""
    records = response.records
    assert isinstance(records, list | tuple)
    return bool(records) and records[-1].end_offset < (response.high_watermark or 0)


def _size_of(response: FetchResponse | FetchSnapshotResponse) -> int:
    if isinstance(response, FetchSnapshotResponse):
        assert isinstance(response.data, bytes)
        return len(response.data)
    assert isinstance(response.records, list | tuple)
    return sum(len(batch.body) for batch in response.records)
