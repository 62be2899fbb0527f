"""Many requests at a time over one connection: they are sent together, and answered in their order."""

import math
from collections import deque
from collections.abc import Callable

import trio

from yakt.client.replies import Event, Result
from yakt.client.trio_connection import TrioConnection


class Pipeline:
    """Sends and receives while `run` does. A node that owes a reply and is silent for `silence_s` counts as lost."""

    def __init__(self, connection: TrioConnection, silence_s: float = math.inf) -> None:
        self.address = connection.address
        self._connection = connection
        self._silence_s = silence_s
        self._unsent: list[str] = []
        self._has_unsent = trio.Event()
        self._unanswered: deque[Callable[[Result | None], None]] = deque()
        self._owes_since = 0.0
        """When the node last sent something, or the oldest unanswered line was submitted."""
        self._asking = 0
        """Tasks that wait in `ask`."""
        self._is_finishing = False
        self._scope = trio.CancelScope()

    @property
    def is_lost(self) -> bool:
        """Whether nothing can be sent any more."""
        return self._scope.cancel_called

    def submit(self, line: str, on_result: Callable[[Result | None], None]) -> None:
        """Send a line; `on_result` is called with its result, or None if the connection is lost before that."""
        if not self._unanswered:
            self._owes_since = trio.current_time()
        self._unanswered.append(on_result)
        self._unsent.append(line)
        self._has_unsent.set()

    async def ask(self, line: str) -> Result | None:
        """Send a line and wait for its result; None if the connection is lost before that."""
        if self.is_lost:
            return None
        results: list[Result | None] = []
        is_over = trio.Event()

        def take(result: Result | None) -> None:
            results.append(result)
            is_over.set()

        self.submit(line, take)
        self._asking += 1
        try:
            await is_over.wait()
        finally:
            self._asking -= 1
            self._close_if_finished()
        return results[0]

    def finish(self) -> None:
        """Close the connection as soon as no task waits in `ask`. Nothing more is sent."""
        self._is_finishing = True
        self._close_if_finished()

    def _close_if_finished(self) -> None:
        if self._is_finishing and not self._asking:
            self._scope.cancel()

    async def run(self) -> None:
        """Send and receive until the connection is lost or finished."""
        try:
            with self._scope:
                async with self._connection, trio.open_nursery() as nursery:
                    nursery.start_soon(self._send)
                    nursery.start_soon(self._receive)
        finally:
            self._scope.cancel()
            unanswered, self._unanswered = self._unanswered, deque()
            for on_result in unanswered:
                on_result(None)

    async def _send(self) -> None:
        """Send all queued lines in one write. A task that is cancelled meanwhile cannot leave half a line behind."""
        try:
            while True:
                await self._has_unsent.wait()
                self._has_unsent = trio.Event()
                lines, self._unsent = self._unsent, []
                await self._connection.send(*lines)
        except OSError:
            self._scope.cancel()

    async def _receive(self) -> None:
        try:
            while True:
                start = self._owes_since if self._unanswered else trio.current_time()
                with trio.move_on_at(start + self._silence_s):
                    received = await self._connection.receive()
                    self._owes_since = trio.current_time()
                    for one in received:
                        if self._unanswered and not isinstance(one, Event):
                            self._unanswered.popleft()(one)
                if self._unanswered and trio.current_time() >= self._owes_since + self._silence_s:
                    break
        except OSError:
            pass
        self._scope.cancel()
