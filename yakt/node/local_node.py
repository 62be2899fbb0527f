"""The parts of a running node that its service and its admin commands use."""

from collections.abc import Callable

import attrs
import trio

from yakt.ids import NodeId
from yakt.node.figure_history import FigureHistory
from yakt.node.forecasts import Forecasts
from yakt.node.leadership import Leadership
from yakt.node.quorum.explain import Explainer
from yakt.node.replica.driver import Driver
from yakt.node.snapshots import Snapshots
from yakt.node.source import Source
from yakt.past.history import History
from yakt.past.record_times import RecordTimes
from yakt.past.service_store import ServiceStore
from yakt.past.timeline import Timeline


@attrs.frozen(kw_only=True)
class LocalNode:
    """One node of this process."""

    node_id: NodeId
    cluster_id: str
    version: str
    """The release of YAKt that it runs."""
    driver: Driver
    store: ServiceStore
    history: History
    snapshots: Snapshots
    leadership: Leadership
    explainer: Explainer
    source: Source | None = None
    """Where the records come from if this node only reads."""
    differences: dict[NodeId, tuple[str, ...]] = attrs.field(factory=dict)
    """By node id, how another node differs from this one where it should not, in words for HEALTH."""
    certificate_troubles: Callable[[], list[str]] = list
    """Returns what is wrong with the certificate of this node, in words for HEALTH."""
    expect_peer: Callable[[NodeId, str], None] = lambda _node, _address: None
    """Lets in the node with this id for a while, if its certificate is for the host of this address."""
    started_at: float = attrs.field(factory=trio.current_time)
    times: RecordTimes = attrs.field(init=False)
    figure_history: FigureHistory = attrs.field(init=False)
    forecasts: Forecasts = attrs.field(init=False)
    timeline: Timeline = attrs.field(init=False)

    def voter_ids(self) -> tuple[int, ...] | None:
        """The voters of the quorum; None if this node only reads, and does not know them."""
        return self.driver.core.voter_ids if self.source is None else self.source.voter_ids()

    @times.default
    def _times(self) -> RecordTimes:
        return RecordTimes(self.store)

    @figure_history.default
    def _figure_history(self) -> FigureHistory:
        return FigureHistory(self.driver)

    @forecasts.default
    def _forecasts(self) -> Forecasts:
        return Forecasts(self.history, self.leadership, self.explainer.settings, self.voter_ids)

    @timeline.default
    def _timeline(self) -> Timeline:
        return Timeline(self.store, self.history)
