"""Answers the queries that have too many rows to look at without a pause.

A request's timeout stands still while it waits for other scans, and during its own. A large state or a burst would
otherwise be given up at every attempt. Scans of the present pin the image only when their turn has come, because each
pin costs time and memory for every write.
"""

from collections import defaultdict
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from math import inf

import attrs
import trio

from yakt import budget
from yakt.errors import RefusedError
from yakt.image.access import UNRESTRICTED, Viewer
from yakt.image.image import MetadataImage, PinnedImage
from yakt.metadata.answers import Answer, Result
from yakt.metadata.queries import FetchChanges
from yakt.metadata.request import Request
from yakt.node.submissions import Submissions
from yakt.queries import changes
from yakt.queries.pages import Scan, at_once
from yakt.queries.scans import start_scan


@attrs.define(eq=False)
class _Queue:
    lock: trio.Lock = attrs.Factory(trio.Lock)
    length: int = 0
    states: dict[tuple[bool, bool, str | None], tuple[int, Answer]] = attrs.Factory(dict)
    """By `view`, `full` and reason, the last unfiltered whole state and its end offset, for the requests that wait."""


class Scans:
    """Runs one scan at a time for each class of query and kind of work, because each scan holds a copy of the keys."""

    def __init__(self, submissions: Submissions) -> None:
        self._submissions = submissions
        self._view = submissions.view
        self._queues: defaultdict[tuple[type | str, budget.Work], _Queue] = defaultdict(_Queue)

    async def present_answers(self, requests: Sequence[Request], timeout: trio.CancelScope) -> list[Result]:
        """The results of any queries, all from one version of the image that is not older than the call."""
        image = self._view.present.image
        first_scan = next((one for one in requests if self._submissions.has_scan(image, (one,))), None)
        if first_scan is None:
            return self._submissions.answers(image, requests)

        async with self._turn(type(first_scan.command), budget.BULK, timeout):
            with self._view.present.image.pin(for_scan=True) as pinned:
                return await _finish(self._start(pinned, requests), timeout)

    async def answers(
        self, image: MetadataImage, requests: Sequence[Request], timeout: trio.CancelScope
    ) -> list[Result]:
        """The results of any queries, all from the image as it is at the call."""
        if not self._submissions.has_scan(image, requests):
            return self._submissions.answers(image, requests)

        with image.pin(for_scan=True) as pinned:
            started = self._start(pinned, requests)
            async with self._turn("pinned", budget.BULK, timeout):
                return await _finish(started, timeout)

    async def present_state(
        self, query: FetchChanges, viewer: Viewer, reason: str | None, timeout: trio.CancelScope, work: budget.Work
    ) -> Answer:
        """The whole state, not older than the call. Requests that wait together and see everything share one scan."""
        image = self._view.present.image
        if not changes.is_scan(image, FetchChanges(None, view=query.view), viewer):
            return at_once(changes.whole_state(image, query, viewer, reason))

        needed_offset = image.end_offset
        async with self._turn(FetchChanges, work, timeout) as queue:
            states = queue.states if viewer is UNRESTRICTED else {}
            end_offset, found = states.get((query.view, query.full, reason), (-1, None))
            if found is None or end_offset < needed_offset:
                with self._view.present.image.pin(for_scan=True) as pinned:
                    found = await _run(changes.whole_state(pinned, query, viewer, reason), work, timeout)
                states[query.view, query.full, reason] = pinned.end_offset, found
            return Answer(dict(found.pairs), found.rows)

    async def state_at(
        self, query: FetchChanges, viewer: Viewer, reason: str | None, end_offset: int, timeout: trio.CancelScope
    ) -> Answer:
        """The whole state below an offset. The timeout runs while the log is read. Raises RefusedError."""
        history = self._view.history
        if end_offset == history.end_offset:  # After a wait, this version might have to be rebuilt from the log.
            with history.present.pin(for_scan=True) as pinned:
                async with self._turn("pinned", budget.BULK, timeout):
                    return await _run(changes.whole_state(pinned, query, viewer, reason), budget.BULK, timeout)

        async with self._turn("past", budget.BULK, timeout), history.state_at(end_offset) as image:
            with image.pin(for_scan=True) as pinned:
                return await _run(changes.whole_state(pinned, query, viewer, reason), budget.BULK, timeout)

    def _start(self, pinned: PinnedImage, requests: Sequence[Request]) -> list[Result | Scan]:
        """For a version that was pinned just now, each request's scan, or its result if it needs none."""
        submissions, min_isr = self._submissions, self._view.settings.assumed_min_isr
        started: list[Result | Scan] = []
        for request in requests:
            if submissions.has_scan(pinned.image, (request,)):
                started.append(start_scan(pinned, request.command, submissions.viewer(request.origin), min_isr))
            else:
                started += submissions.answers(pinned.image, (request,))
        return started

    @asynccontextmanager
    async def _turn(self, kind: type | str, work: budget.Work, timeout: trio.CancelScope) -> AsyncIterator[_Queue]:
        queue = self._queues[kind, work]
        queue.length += 1
        try:
            with _standing_still(timeout):
                await queue.lock.acquire()
            try:
                yield queue
            finally:
                queue.lock.release()
        finally:
            queue.length -= 1
            if queue.length == 0:
                queue.states.clear()


async def _finish(started: list[Result | Scan], timeout: trio.CancelScope) -> list[Result]:
    results: list[Result] = []
    while started:
        one = started.pop(0)  # A scan that is done is dropped, and its keys with it.
        try:
            results.append(await _run(one, budget.BULK, timeout) if isinstance(one, Iterator) else one)
        except RefusedError as refusal:
            results.append(refusal.with_traceback(None))
    return results


async def _run(scan: Scan, work: budget.Work, timeout: trio.CancelScope) -> Answer:
    with _standing_still(timeout):
        while True:
            await budget.wait(work)
            if (found := next(scan)) is not None:
                return found


@contextmanager
def _standing_still(timeout: trio.CancelScope) -> Iterator[None]:
    left_s = timeout.deadline - trio.current_time()
    timeout.deadline = inf
    try:
        yield
    finally:
        timeout.deadline = trio.current_time() + left_s
