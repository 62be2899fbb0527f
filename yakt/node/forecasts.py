"""WHATIF at one node: computes forecasts in pieces, on a pinned image, and caches the latest for further pages."""

from collections.abc import Awaitable, Callable, Hashable

import attrs
import msgspec
import trio

from yakt import budget
from yakt.errors import RefusedError
from yakt.image.access import Viewer
from yakt.metadata.answers import Answer
from yakt.metadata.limits import WHAT_IF_MS
from yakt.metadata.request import DEFAULT_OPTIONS, Options
from yakt.node.log_view import LogView
from yakt.queries import what_if
from yakt.queries.degraded import forecast_warning
from yakt.queries.quorum_outlook import Outlook, Reports, survey
from yakt.queries.what_if import Circumstances, Forecast, Question

CONFIRM_MS = 1000
KEPT_MAX = 4
"""How many forecasts are cached. A forecast with 100,000 affected partitions takes about 10 MB."""


@attrs.define(eq=False)
class Forecasts:
    """Computes one forecast at a time, and caches forecasts by the hash of the image, which a NoOp does not change.

    `voter_reports` asks the leader which voters can be relied on.
    """

    _view: LogView
    _voter_reports: Callable[[], Awaitable[Reports | None]]
    _turn: trio.Lock = attrs.field(init=False, factory=trio.Lock)
    _kept: dict[Hashable, Forecast] = attrs.field(init=False, factory=dict)
    """The cached forecasts, oldest first. The key is the question without its paging, and all other inputs."""

    async def answer(self, question: Question, options: Options, viewer: Viewer) -> Answer:
        """One page of the answer. Raises RefusedError."""
        view = self._view
        if options.timeout_ms == DEFAULT_OPTIONS.timeout_ms + WHAT_IF_MS:  # the extra time is only for computing
            options = msgspec.structs.replace(options, timeout_ms=DEFAULT_OPTIONS.timeout_ms)
        await view.confirm(options)
        is_confirmed = (options.read == "fresh" and options.min_offset is None) or await self._is_confirmed()
        # Leaving out a topic that the viewer may not see would tell whether it exists.
        visible = tuple(filter(viewer.sees_topic, question.except_topics))
        whole = msgspec.structs.replace(question, limit=0, after=None, except_topics=visible)
        async with self._turn:
            offset = view.history.offset_of(options.at_offset, "at")
            is_present = view.is_live and offset >= view.present.end_offset
            doubts = [finding.text for finding in view.findings() if finding.harm != "none"]
            if is_present and not is_confirmed:
                doubts.append("no leader confirms this state, so it may be out of date: HEALTH says why")
            try:
                forecast, quorum, skipped = await self._find(whole, offset)
            except RefusedError as refusal:
                if doubts:
                    refusal.details = {**refusal.details, "reasons": doubts}
                raise
        if is_present:  # The leader is asked last, because a forecast can take long.
            reports = await self._voter_reports()
            quorum = survey(view.present.image, view.voter_ids(), reports, is_present=True)
        known = Circumstances(offset, quorum, view.present.image.skipped or skipped, doubts, view.knows_min_isr())
        answer = what_if.answer(forecast, question, known, viewer)
        if is_present:
            answer.pairs.update(forecast_warning(view.present.image))
        return answer

    async def _is_confirmed(self) -> bool:
        """Whether a leader confirms this node's state. Even with `read=local`, only a current state is called safe."""
        try:
            await self._view.confirm(Options(timeout_ms=CONFIRM_MS + int(1000 * self._view.link_delay_s)))
        except RefusedError:
            return False
        return True

    async def _find(self, question: Question, offset: int) -> tuple[Forecast, Outlook, int]:
        """The forecast, what the log tells of the quorum, and the number of records that the state lacks."""
        leader = self._view.leader_id
        async with self._view.history.state_at(offset) as image:
            quorum, skipped = survey(image, self._view.voter_ids(), None, is_present=False), image.skipped
            completions = what_if.completions_of(image, quorum.voters)
            key = question, image.hash, tuple(image.signs.rows()), leader, completions
            if key in self._kept:
                return self._kept[key], quorum, skipped
            forecast = Forecast(image, question)
            topics, state = list(image.topics.sorted_keys()), image.pin()
        # Configs that the log has for the leader's node id apply to its elections. Configuration files are ignored, so
        # that all nodes give the same forecast.
        settings = attrs.evolve(
            self._view.settings, node_id=-1 if leader is None else leader, unclean_leader_election=False
        )
        with state:
            for _ in forecast.work_out(state, topics, settings, completions):
                await budget.wait(budget.BULK)
        if len(self._kept) >= KEPT_MAX:
            del self._kept[next(iter(self._kept))]
        self._kept[key] = forecast
        return forecast, quorum, skipped
