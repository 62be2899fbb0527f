"""Answers a group of queries of which some have too many rows to look at without a pause."""

from collections.abc import Sequence
from math import inf

import trio

from yakt import budget
from yakt.errors import RefusedError
from yakt.image.image import MetadataImage
from yakt.metadata.answers import Result
from yakt.metadata.request import Request
from yakt.node.submissions import Submissions
from yakt.past.log_queries import in_pieces
from yakt.queries.pages import Scan
from yakt.queries.scans import MAY_SCAN, start_scan


class Scans:
    """Runs one scan at a time for each class of query, because each scan holds a copy of the keys."""

    def __init__(self, submissions: Submissions) -> None:
        self._submissions = submissions
        self._turns: dict[type, trio.Lock] = {kind: trio.Lock() for kind in MAY_SCAN}

    async def answers(
        self,
        image: MetadataImage,
        requests: Sequence[Request],
        timeout: trio.CancelScope,
        work: budget.Work = budget.BULK,
    ) -> list[Result]:
        """The results of any queries, all from the image as it is at the call.

        `timeout` limits the wait for other scans. It stands still during the scan itself, because a large state would
        otherwise be given up at every attempt.
        """
        submissions = self._submissions
        if not submissions.has_scan(image, requests):
            return submissions.answers(image, requests)

        min_isr = submissions.view.settings.min_insync_replicas
        results: dict[int, Result] = {}
        scans: dict[int, Scan] = {}
        with image.pin(for_scan=True) as pinned:
            for place, request in enumerate(requests):
                if submissions.has_scan(image, (request,)):
                    scans[place] = start_scan(pinned, request.command, submissions.viewer(request.origin), min_isr)
                else:
                    [results[place]] = submissions.answers(image, (request,))
            for place in list(scans):  # A scan that is done is dropped, and its keys with it.
                results[place] = await self._run(scans.pop(place), type(requests[place].command), timeout, work)
        return [results[place] for place in range(len(requests))]

    async def _run(self, scan: Scan, kind: type, timeout: trio.CancelScope, work: budget.Work) -> Result:
        async with self._turns[kind]:
            left_s = timeout.deadline - trio.current_time()
            timeout.deadline = inf
            try:
                await budget.wait(work)
                return await in_pieces(scan, work)
            except RefusedError as refusal:
                return refusal.with_traceback(None)
            finally:
                timeout.deadline = trio.current_time() + left_s
