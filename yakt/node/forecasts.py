"""WHATIF at one node: works out forecasts in slices, on a pinned image, and keeps the last ones for further pages."""

import time

import attrs
import msgspec
import trio

from yakt.image.access import Viewer
from yakt.metadata.answers import Answer
from yakt.metadata.limits import WHAT_IF_MS
from yakt.metadata.request import DEFAULT_OPTIONS, Options
from yakt.node.log_view import LogView
from yakt.past.history import SLICE_S
from yakt.queries import what_if
from yakt.queries.what_if import Circumstances, Forecast, Question

KEPT_MAX = 4
"""How many forecasts are kept. One with 100,000 harmed partitions takes some 10 MB."""


@attrs.define(eq=False)
class Forecasts:
    """One is worked out at a time. They are kept by the hash of the image, which a NoOp leaves as it is."""

    _view: LogView
    _turn: trio.Lock = attrs.field(init=False, factory=trio.Lock)
    _kept: dict[tuple[Question, int, int | None], Forecast] = attrs.field(init=False, factory=dict)
    """By the question without its page, the hash, and the leader; the oldest first."""

    async def answer(self, question: Question, options: Options, viewer: Viewer) -> Answer:
        """One page of the answer. Raises RefusedError."""
        if options.timeout_ms == DEFAULT_OPTIONS.timeout_ms + WHAT_IF_MS:  # that time is not for waiting for a leader
            options = msgspec.structs.replace(options, timeout_ms=DEFAULT_OPTIONS.timeout_ms)
        await self._view.confirm(options)
        async with self._turn:
            forecast, known = await self._find(question, self._view.history.offset_of(options.at_offset, "at"))
        return what_if.answer(forecast, question, known, viewer)

    async def _find(self, question: Question, offset: int) -> tuple[Forecast, Circumstances]:
        leader = self._view.leader_id
        async with self._view.history.state_at(offset) as image:
            voters = self._view.voter_ids() if image.voters is None else [voter.id for voter in image.voters.voters]
            known = Circumstances(offset, voters, self._view.history.present.skipped or image.skipped)
            key = msgspec.structs.replace(question, limit=0, after=None), image.hash, leader
            if key in self._kept:
                return self._kept[key], known
            forecast = Forecast(image, question)
            topics, state = list(image.topics.sorted_keys()), image.pin()
        # The leader's own configs in the log count for its elections. No file does, so that all nodes agree.
        settings = attrs.evolve(
            self._view.settings, node_id=-1 if leader is None else leader, unclean_leader_election=False
        )
        with state:
            began = time.perf_counter()
            for _ in forecast.work_out(state, topics, settings):
                if time.perf_counter() - began >= SLICE_S:
                    await trio.lowlevel.checkpoint()
                    began = time.perf_counter()
        if len(self._kept) >= KEPT_MAX:
            del self._kept[next(iter(self._kept))]
        self._kept[key] = forecast
        return forecast, known
